/* SPDX-License-Identifier: Apache-2.0
 *
 * session.c -- the handshakes of ZooKeeper's clients, their leases, and the end of their sessions.
 *
 * A client takes any reply as proof that its session lives, for two thirds of the timeout.  So a
 * reply may leave only if a round was confirmed that began within the last third.  That round has
 * renewed the session here, and a later master starts a full timeout after it.  Requests start the
 * next round well before, so a busy connection never waits for one.
 */
#include "lockd/core/access/budgets.h"
#include "lockd/core/access/shortage.h"
#include "lockd/core/commands/commands.h"
#include "lockd/core/znode/internal.h"

#include "paxos/base/min_max.h"
#include "paxos/base/pure.h"

enum {
    RENEWALS = 10, /* A session is renewed at most this often within its timeout. */
    HELLO_REPLY_MAX = 64,
};

/* ---------------------------------------------------------------- sessions */

static uint64_t hash_of_session(const void *s, const struct hash_link *link)
{
    return table_hash_pair(s, HASH_ELEMENT(link, const struct zk_session, by_id)->id, 0);
}

static bool has_id(const struct hash_link *link, const void *id)
{
    return HASH_ELEMENT(link, const struct zk_session, by_id)->id == *(const uint64_t *)id;
}

static struct zk_session *find_session(const struct service *s, uint64_t id)
{
    struct hash_link *link =
        hash_table_find(&s->zookeeper->sessions, table_hash_pair(s, id, 0), has_id, &id);
    return link == NULL ? NULL : HASH_ELEMENT(link, struct zk_session, by_id);
}

static void free_if_unused(struct service *s, struct zk_session *session)
{
    if (session->connection == NULL && session->commands == 0) {
        table_remove(s, &s->zookeeper->sessions, &session->by_id, hash_of_session);
        module_free(s, session, sizeof *session);
    }
}

/* The session's older connection is closed, so that no more of its writes follow. */
static void join_session(struct service *s, struct zk_connection *c, uint64_t id)
{
    struct zk_session *session = find_session(s, id);
    if (session != NULL && session->connection != NULL) {
        zk_close(s, session->connection, "its session has moved to another connection");
        session = find_session(s, id);
    }
    if (session == NULL) {
        session = module_new(s, sizeof *session);
        session->id = id;
        table_insert(s, &s->zookeeper->sessions, &session->by_id, hash_of_session);
    }
    session->connection = c;
    c->session = session;
}

void zk_session_leave(struct service *s, struct zk_connection *c)
{
    struct zk_session *session = c->session;
    list_remove(&c->round_at);
    if (session == NULL) {
        return;
    }
    if (c->holds_lease) {
        keeper_keepalive_answered(s->keeper, session->id, /* lease_ms= */ 0, s->now_ms);
    }
    c->session = NULL;
    session->connection = NULL;
    free_if_unused(s, session);
}

void zk_sessions_drop(struct service *s)
{
    struct hash_walk walk = {.table = &s->zookeeper->sessions};
    for (struct hash_link *link; (link = hash_table_next(&walk)) != NULL;) {
        struct zk_session *session = HASH_ELEMENT(link, struct zk_session, by_id);
        session->commands = 0;
        free_if_unused(s, session);
    }
    s->zookeeper->writes = 0;
}

bool zk_queue_command(struct service *s, struct zk_connection *c, struct lease_command *command)
{
    commands_stamp(s, command);
    command->principal = command->type == LEASE_CMD_ZNODE ? bytes_of(NULL, 0) : ZNODE_PRINCIPAL;
    *(command->type == LEASE_CMD_SESSION_CLOSE ? &command->session : &command->target.session) =
        c->session->id;
    const bool queued = commands_queue_in_order(s, c->client, command);
    c->session->commands += queued;
    s->zookeeper->writes += queued && command->type == LEASE_CMD_ZNODE;
    return queued;
}

/* --------------------------------------------------------------- handshake */

/* i32 protocol version | i32 timeout | i64 session | password | u8 read-only.  All are 0 if the
 * session has expired. */
static void answer_hello(struct service *s, struct zk_connection *c)
{
    static const uint8_t no_password[ZK_PASSWORD_SIZE];
    const bool lives = c->session != NULL;
    struct writer w = zk_packet_begin(s, c, HELLO_REPLY_MAX);
    write_u32(&w, 0);
    write_u32(&w, lives ? c->timeout_ms : 0);
    write_u64(&w, lives ? c->session->id : 0);
    write_bytes(&w, bytes_of(lives ? c->password : no_password, ZK_PASSWORD_SIZE));
    if (c->has_read_only) {
        write_u8(&w, false);
    }
    c->state = ZK_SERVING;
    c->is_over = !lives;
    const struct zookeeper_answer answer = {
        .tag = c->hello_tag, .type = ZK_CONNECT, .error = lives ? ZK_OK : ZK_SESSION_EXPIRED};
    zk_reply_end(s, c, &w, answer, c->hello_size);
    if (!lives) {
        zk_refuse(s, c, "its session has expired, is from another cell, or has another password");
    }
    zk_make_ready(s, c);
}

/* A create of an earlier connection could otherwise take effect after the client has looked for
 * it, and leave a lock that no client knows of.  Commands of an earlier master are settled. */
static void resume_if_settled(struct service *s, struct zk_connection *c)
{
    if (c->state == ZK_RESUMING && !list_linked(&c->round_at) &&
        (c->session == NULL || c->session->commands == 0)) {
        answer_hello(s, c);
    }
}

static uint32_t negotiate_timeout(const struct zk_connect *hello)
{
    const uint64_t wanted_ms = hello->timeout_ms < 0 ? 0 : (uint64_t)hello->timeout_ms;
    return (uint32_t)min_of(max_of(wanted_ms, ZOOKEEPER_TIMEOUT_MS_MIN), ZOOKEEPER_TIMEOUT_MS_MAX);
}

/* See ZNODE_RESUME_SIZE.  Returns false if the command can't be queued. */
static bool queue_resumption(struct service *s, struct zk_connection *c, uint32_t timeout_ms)
{
    uint8_t packet[ZNODE_RESUME_SIZE];
    struct writer w = writer_over(packet, sizeof packet);
    write_u32(&w, 0);
    write_u32(&w, (uint32_t)ZK_CONNECT);
    write_u32(&w, timeout_ms);
    struct lease_command command = {.type = LEASE_CMD_ZNODE, .packet = bytes_of(packet, w.size)};
    return s->level >= PAXOS_LEVEL_STEPS && zk_queue_command(s, c, &command);
}

/* A session that is missing now stays so, because a client learns its id only when it is open. */
static void resume_session(struct service *s, struct zk_connection *c,
                           const struct zk_connect *hello)
{
    struct lease_session session;
    c->state = ZK_RESUMING;
    if (hello->password.size == ZK_PASSWORD_SIZE &&
        lease_session_get(s->state, hello->session, &session) && !session.ending &&
        bytes_equal(session.principal, ZNODE_PRINCIPAL) &&
        lease_session_has_secret(s->state, hello->session, hello->password)) {
        memcpy(c->password, hello->password.data, ZK_PASSWORD_SIZE);
        c->timeout_ms = negotiate_timeout(hello);
        join_session(s, c, hello->session);
        /* A client without a zxid may be a new process, which has its own xids. */
        if (c->last_zxid == 0 && (session.ack_floor != 0 || c->session->commands > 0) &&
            s->level >= PAXOS_LEVEL_STEPS && !queue_resumption(s, c, ZNODE_FORGET_XID)) {
            zk_close(s, c, "the cell is overloaded");
            return;
        }
        /* A later master waits only for the stored timeout, so the log must have a longer one
         * before the client does. */
        if (c->timeout_ms > session.lease_ms && !queue_resumption(s, c, c->timeout_ms)) {
            c->timeout_ms = session.lease_ms;
        }
    }
    zk_request_round(s, c);
}

static const char *why_no_session(const struct service *s)
{
    if (s->level < PAXOS_LEVEL_ZNODES) {
        return "some replicas are too old for znodes; upgrade them";
    }
    if (znode_counts(s->state).is_importing) {
        return "an import of znodes is unfinished; let `lockctl znode import` run to its end";
    }
    if (lease_closed_ms(s->state) != 0) {
        return "locks are closed after a restore, because an old holder may still be working";
    }
    if ((shortages_of(s, ZNODE_PRINCIPAL) & (PAXOS_DISK_CRITICAL | PAXOS_MEMORY_CRITICAL)) != 0) {
        return "replicas have too little disk space or memory left; see `lockctl health`";
    }
    return NULL;
}

static void open_session(struct service *s, struct zk_connection *c, const struct zk_connect *hello,
                         const struct zookeeper_offer *offer)
{
    const char *refusal = why_no_session(s);
    if (refusal != NULL) {
        zk_refuse(s, c, refusal);
        return;
    }
    c->state = ZK_OPENING;
    c->timeout_ms = negotiate_timeout(hello);
    c->confirmed_ms = s->now_ms; /* The command proves that before the first reply. */
    memcpy(c->password, offer->password, ZK_PASSWORD_SIZE);
    join_session(s, c, offer->session);
    struct lease_command command = {.type = LEASE_CMD_SESSION_OPEN,
                                    .principal = ZNODE_PRINCIPAL,
                                    .lease_ms = c->timeout_ms,
                                    .label = offer->label};
    lease_secret_hash(bytes_of(c->password, ZK_PASSWORD_SIZE), command.secret_hash);
    if (!budgets_admit_session(s, &command, /* identified= */ false)) {
        zk_refuse(s, c, "the cell has too many sessions, and the last ones are for other clients");
    } else if (zk_queue_command(s, c, &command)) {
        budgets_session_queued(s, &command);
    } else {
        zk_refuse(s, c, "the queue of commands is full");
    }
}

void zookeeper_connect(struct service *s, uint64_t now_ms, const struct zookeeper_request *request,
                       const struct zookeeper_offer *offer)
{
    service_set_time(s, now_ms);
    struct zk_connection *c = zk_connection_new(s, request->client);
    struct zk_connect hello;
    const bool decoded = zk_connect_decode(request->packet, &hello);
    c->hello_tag = request->tag;
    c->hello_size = (uint32_t)request->packet.size;
    c->has_read_only = hello.has_read_only;
    c->last_zxid = hello.last_zxid;
    struct writer address = writer_over((uint8_t *)c->address, sizeof c->address - 1);
    write_raw(&address, offer->address.data, offer->address.size);
    if (!decoded || !zk_add_identities(s, c, request->proven)) {
        zk_refuse(s, c, "its handshake is malformed");
    } else if (s->epoch == 0 || s->closing || s->awaits_lists) {
        zk_refuse(s, c, "this replica doesn't serve as the master");
    } else if (zk_gate_refusal(s) != NULL) {
        zk_refuse(s, c, zk_gate_refusal(s));
    } else if (hello.session == 0) {
        open_session(s, c, &hello, offer);
    } else {
        resume_session(s, c, &hello);
    }
}

/* ------------------------------------------------------------------ leases */

/* Longer than the timeout, because the requests within the next tenth don't renew it. */
static void renew(struct service *s, const struct zk_connection *c)
{
    keeper_keepalive_answered(s->keeper, c->session->id, c->timeout_ms + c->timeout_ms / RENEWALS,
                              s->now_ms);
}

void zk_renew_if_due(struct service *s, struct zk_connection *c)
{
    if (s->now_ms - c->confirmed_ms >= c->timeout_ms / RENEWALS && c->state != ZK_OPENING &&
        c->session != NULL && !list_linked(&c->round_at)) {
        zk_request_round(s, c);
    }
}

bool zk_may_reply(const struct service *s, const struct zk_connection *c)
{
    return s->now_ms - c->confirmed_ms < c->timeout_ms / 3 || c->is_over;
}

/* The clock doesn't show how old the rounds are, so none of them counts. */
void zookeeper_paused(struct service *s)
{
    LIST_FOR_EACH(c, &s->zookeeper->all, struct zk_connection, all_at) {
        c->confirmed_ms = s->now_ms - c->timeout_ms;
        if (list_linked(&c->round_at)) {
            zk_request_round(s, c);
        }
    }
}

void zk_request_round(struct service *s, struct zk_connection *c)
{
    list_remove(&c->round_at);
    list_push_back(&s->zookeeper->unasked, &c->round_at);
}

void zk_ask_rounds(struct service *s)
{
    struct zookeeper *z = s->zookeeper;
    uint64_t round = 0;
    if (list_empty(&z->unasked)) {
        return;
    }
    const bool serves = paxos_confirm(s->paxos, s->now_ms, /* urgent= */ true, &round) == PAXOS_OK;
    LIST_FOR_EACH(c, &z->unasked, struct zk_connection, round_at) {
        list_remove(&c->round_at);
        list_push_back(&z->confirming, &c->round_at);
        c->round = round;
        c->asked_ms = s->now_ms;
        if (!serves) {
            zk_dismiss(s, c);
        } else if (c->session != NULL && !c->holds_lease) {
            c->holds_lease = keeper_keepalive_read(s->keeper, c->session->id);
            if (!c->holds_lease) {
                zk_refuse(s, c, "its session is expiring");
            }
        }
    }
}

void zk_confirm_rounds(struct service *s, uint64_t confirmed)
{
    struct zk_connection *c;
    while ((c = LIST_FRONT(&s->zookeeper->confirming, struct zk_connection, round_at)) != NULL &&
           c->round <= confirmed) {
        list_remove(&c->round_at);
        c->confirmed_ms = c->asked_ms;
        if (c->holds_lease) {
            c->holds_lease = false;
            renew(s, c);
        }
        resume_if_settled(s, c);
        zk_make_ready(s, c);
    }
}

/* ---------------------------------------------------------------- commands */

/* Closes no connection but the session's. */
static void on_own_command(struct service *s, struct zk_connection *c,
                           const struct lease_command *command, const struct lease_result *result)
{
    if (result->rc != LEASE_OK && c->state == ZK_OPENING) {
        zk_refuse(s, c, "the cell has too many sessions");
    } else if (c->state == ZK_OPENING) {
        renew(s, c);
        answer_hello(s, c);
    } else if (result->rc != LEASE_OK ||
               (c->state == ZK_RESUMING && command->type == LEASE_CMD_SESSION_CLOSE)) {
        zk_close(s, c, "its session has ended");
    } else if (c->state == ZK_RESUMING) {
        resume_if_settled(s, c);
    } else {
        zk_answer_command(s, c, command, result);
    }
}

void zk_session_applied(struct service *s, const struct lease_command *command,
                        const struct lease_result *result)
{
    const enum lease_command_type type = command->type;
    const bool ends = type == LEASE_CMD_SESSION_EXPIRE || type == LEASE_CMD_SESSION_END;
    const bool is_own =
        type == LEASE_CMD_ZNODE || bytes_equal(command->principal, ZNODE_PRINCIPAL);
    struct zk_session *session = NULL;
    if (is_own || (ends && result->rc == LEASE_OK)) {
        session = find_session(
            s, type == LEASE_CMD_SESSION_CLOSE ? command->session : command->target.session);
    }
    if (session == NULL) {
        return;
    }
    if (result->unfinished && result->rc == LEASE_OK) {
        session->awaits_cleanup = true;
        return;
    }
    struct zk_connection *c = session->connection;
    assert(!is_own || session->commands > 0);
    session->commands -= is_own;
    s->zookeeper->writes -= type == LEASE_CMD_ZNODE;
    if (c == NULL) {
        free_if_unused(s, session);
    } else if (is_own) {
        on_own_command(s, c, command, result);
    } else {
        zk_close(s, c, "its session has ended");
    }
}

void zk_cleanup_applied(struct service *s)
{
    uint32_t count;
    const struct lease_settled *settled = lease_settled(s->state, &count);
    for (; count > 0; count--, settled++) {
        const struct zk_session *session = find_session(s, settled->session);
        if (session != NULL && session->awaits_cleanup) {
            const struct lease_command close = {.type = LEASE_CMD_SESSION_CLOSE,
                                                .session = session->id,
                                                .principal = ZNODE_PRINCIPAL};
            zk_session_applied(s, &close, &settled->result);
        }
    }
}
