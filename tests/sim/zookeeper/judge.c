/* SPDX-License-Identifier: Apache-2.0
 *
 * A copy of the state applies each entry when the first replica does.  That is the true time at
 * which its commands take effect.  Each packet that leaves a replica is compared with that copy,
 * and with the list of its changes.
 */
#include "paxos/base/hash.h"
#include "paxos/base/min_max.h"
#include "paxos/codec.h"
#include "tests/sim/zookeeper/internal.h"

enum { STAT_SIZE = 68, STAT_MZXID = 8, STAT_PZXID = 60 }; /* Bytes. */

uint64_t zoo_reliance_us(uint32_t timeout_ms)
{
    return timeout_ms * WORLD_MS * 2 / 3 - (uint64_t)timeout_ms * PLAN_DRIFT_PPM / 1000;
}

/* ----------------------------------------------------------------- changes */

struct zoo_change *zoo_note_change(struct zoo *z, int64_t zxid, enum zk_event event,
                                   struct bytes path)
{
    z->changes = zoo_grow(z->changes, z->changes_count, sizeof *z->changes);
    struct zoo_change *kept = &z->changes[z->changes_count++];
    *kept = (struct zoo_change){.zxid = zxid, .event = event};
    assert(path.size < sizeof kept->path);
    memcpy(kept->path, path.data, path.size);
    return kept;
}

static void on_change(void *zoo, const struct znode_change *change)
{
    zoo_note_change(zoo, change->zxid, change->event, change->path);
}

const struct zoo_change *zoo_last_change(const struct zoo *z, const char *path,
                                         enum zoo_watch_kind kind, int64_t since, int64_t zxid)
{
    const size_t size = strlen(path);
    for (uint32_t i = z->changes_count; i > 0 && z->changes[i - 1].zxid > since; i--) {
        const struct zoo_change *change = &z->changes[i - 1];
        if (change->zxid > zxid || strncmp(change->path, path, size) != 0) {
            continue;
        }
        const bool is_itself = change->path[size] == '\0';
        if (kind == OF_CHILDREN ? change->event != ZK_DATA_CHANGED : is_itself) {
            return change;
        }
    }
    return NULL;
}

/* --------------------------------------------------------------------- log */

static void judge_write(struct zoo *z, const struct lease_command *command,
                        const struct lease_result *result)
{
    struct reader r = reader_over(command->packet);
    const uint32_t xid = read_u32(&r);
    if ((int32_t)read_u32(&r) == ZK_CONNECT) {
        return; /* The master raises a session's timeout. */
    }
    struct zoo_request *q = &z->requests[xid];
    struct zoo_connection *k = &z->connections[q->connection];
    if (q->writes_before != k->writes_applied++) {
        world_fail(&z->world, "zk-order", "xid %u is write %u of its connection, but is applied "
                   "as write %u", xid, q->writes_before + 1, k->writes_applied);
    }
    if (result->rc != LEASE_OK) {
        return;
    }
    if (z->sessions[k->session].newest > q->connection) {
        world_fail(&z->world, "zk-moved", "xid %u of connection %u takes effect after connection "
                   "%u was accepted", xid, q->connection, z->sessions[k->session].newest);
    }
    const uint32_t current = z->clients[k->client].connection;
    sometimes_if(current > q->connection && z->connections[current].is_known &&
                     !z->connections[current].is_closed,
                 zk_handshake_awaits_write);
    q->reply_hash = hash64(result->znode_reply.data, result->znode_reply.size);
    if (q->type == ZK_SET_ACL) {
        zoo_rights_applied(z, q, result->znode_reply);
    }
}

static void judge_expiry(struct zoo *z, uint64_t id)
{
    const struct zoo_session *session = &z->sessions[id];
    if (!session->is_given_up && z->world.now_us < session->promised_us) {
        world_fail(&z->world, "zk-lease", "session %" PRIu64 " expires %" PRIu64 " us too early",
                   id, session->promised_us - z->world.now_us);
    }
    for (const struct zoo_client *c = z->clients; c < z->clients + z->clients_count; c++) {
        sometimes_if(c->session == id && c->recipe.phase == HOLDING, zk_holder_expires);
    }
}

static void on_command(void *zoo, const struct lease_at *at, const struct lease_command *command,
                       const struct lease_result *result)
{
    struct zoo *z = zoo;
    if (z->world.tracing) {
        char text[400];
        world_trace(&z->world, WORLD_ITSELF, "apply", "[%" PRIu64 ",%u] %s: %s, zxid %" PRId64,
                    at->slot, at->position, lease_command_describe(command, text, sizeof text),
                    lease_rc_text(result->rc), znode_counts(z->state).zxid);
    }
    if (command->type == LEASE_CMD_ZNODE && command->target.session != 0) {
        judge_write(z, command, result);
    } else if (command->type == LEASE_CMD_PUT) {
        zoo_flood_applied(z, command->content);
    } else if (command->type == LEASE_CMD_SESSION_EXPIRE && result->rc == LEASE_OK) {
        judge_expiry(z, command->target.session);
    } else if (command->type == LEASE_CMD_SESSION_OPEN && lease_closed_ms(z->state) != 0) {
        world_fail(&z->world, "zk-restore", "a session opens while locks are closed");
    } else if (command->type == LEASE_CMD_SESSION_OPEN && result->rc == LEASE_OK &&
               znode_counts(z->state).is_importing) {
        world_fail(&z->world, "zk-import", "a session opens during an import");
    }
    sometimes_if(command->type == LEASE_CMD_ZNODE && command->target.session == 0 &&
                     !znode_order_is_import(command->packet),
                 zk_swept);
}

void zoo_judge_adopt(struct zoo *z, struct lease_state *state)
{
    lease_free(z->state);
    z->state = state;
    z->observer = (struct znode_observer){.changed = on_change, .context = z};
    znode_observe(state, &z->observer);
}

static void apply_first(struct zoo *z, const struct paxos_entry *entry)
{
    const struct paxos_value *value = &entry->value;
    const struct lease_entry applied = {.slot = entry->slot,
                                        .epoch = value->epoch,
                                        .wall_ms = value->wall_ms,
                                        .self_made = paxos_is_masters_own(value->kind),
                                        .commands = value->data};
    struct paxos_members members;
    z->masters += applied.self_made && value->epoch > lease_position(z->state).epoch;
    if ((value->kind == PAXOS_FOUNDING &&
         !paxos_founding_decode(value->data, &z->cell_id, &members)) ||
        !lease_apply_entry(z->state, &applied, on_command, z)) {
        world_fail(&z->world, "codec", "slot %" PRIu64 " can't be decoded", entry->slot);
    }
    z->digests = zoo_grow(z->digests, entry->slot, sizeof *z->digests);
    z->digests[entry->slot] = lease_digest(z->state);
}

void zoo_judge_entry(void *zoo, const struct paxos_entry *entry, bool in_force, uint64_t digest)
{
    struct zoo *z = zoo;
    (void)in_force;
    if (entry->slot > lease_position(z->state).slot) {
        apply_first(z, entry);
    }
    if (digest != z->digests[entry->slot]) {
        world_fail(&z->world, "digest", "a replica differs after slot %" PRIu64, entry->slot);
    }
    world_mix(&z->world, digest);
}

/* ----------------------------------------------------------------- packets */

static bool session_lives(const struct zoo *z, uint64_t id)
{
    struct lease_session session;
    return lease_session_get(z->state, id, &session);
}

static void note_proof_of_life(struct zoo *z, uint64_t id)
{
    struct zoo_session *session = &z->sessions[id];
    if (!session->is_given_up && !session_lives(z, id)) {
        world_fail(&z->world, "zk-lease", "session %" PRIu64 " gets a reply after its end", id);
    }
    session->promised_us = z->world.now_us + zoo_reliance_us(session->timeout_ms);
}

static void judge_handshake(struct zoo *z, uint32_t connection, struct reader *r)
{
    struct zoo_connection *k = &z->connections[connection];
    (void)read_u32(r);
    const uint32_t timeout_ms = read_u32(r);
    const uint64_t id = read_u64(r);
    if (id == 0 ? k->session == 0 || session_lives(z, k->session)
                : k->session != 0 && k->session != id) {
        world_fail(&z->world, "zk-expiry", "the handshake of session %" PRIu64 " gets session %"
                   PRIu64, k->session, id);
    }
    sometimes_if(id == 0, zk_expiry_reported);
    if (id == 0) {
        return;
    }
    struct zoo_session *session = &z->sessions[id];
    sometimes_if(session->newest != 0 && z->connections[session->newest].replica != k->replica,
                 zk_session_moves);
    sometimes_if(z->restores > 0, zk_session_after_restore);
    k->session = id;
    k->is_accepted = true;
    session->timeout_ms = timeout_ms;
    session->newest = (uint32_t)max_of(session->newest, connection);
    note_proof_of_life(z, id);
}

/* Does the reply show the last change up to its zxid?  A stat is its last part. */
static bool shows_state(const struct zoo *z, const struct zoo_request *q, int64_t zxid,
                        enum zk_error error, struct bytes packet)
{
    const bool lists = q->type == ZK_GET_CHILDREN2;
    const struct zoo_change *own = zoo_last_change(z, q->path, OF_DATA, /* since= */ 0, zxid);
    if (own == NULL || own->event == ZK_DELETED) {
        return error == ZK_NO_NODE;
    }
    if (error != ZK_OK) {
        return false;
    }
    struct reader stat = reader_over(bytes_of(packet.data + packet.size - STAT_SIZE, STAT_SIZE));
    (void)read_raw(&stat, lists ? STAT_PZXID : STAT_MZXID);
    const struct zoo_change *last = lists ? zoo_last_change(z, q->path, OF_CHILDREN, 0, zxid) : own;
    return (int64_t)read_u64(&stat) == last->zxid;
}

static void judge_results(struct zoo *z, uint32_t xid, int64_t zxid, enum zk_error error,
                          struct bytes packet)
{
    const struct zoo_request *q = &z->requests[xid];
    const struct zoo_connection *k = &z->connections[q->connection];
    struct reader results = reader_over(packet);
    (void)read_raw(&results, ZK_REPLY_HEAD);
    bool is_right = error == ZK_OK;
    if (zk_is(q->type, ZK_WRITES)) {
        is_right = q->reply_hash == hash64(packet.data, packet.size);
    } else if (q->type == ZK_MULTI_READ) {
        zoo_multi_judge(z, zxid, results);
    } else if (q->type == ZK_WHO_AM_I) {
        is_right = read_u32(&results) == 2; /* The address and the digest. */
    } else if (q->type == ZK_GET_EPHEMERALS) {
        is_right = read_u32(&results) <= 1 && !results.failed; /* The recipe's znode. */
    } else if (q->type == ZK_GET_DATA && strcmp(q->path, ZOO_GUARDED) == 0) {
        is_right =
            !zoo_rights_judge(z, k->client, zxid, error) || shows_state(z, q, zxid, error, packet);
    } else if (q->path[0] != '\0' && q->type != ZK_SYNC) {
        is_right = shows_state(z, q, zxid, error, packet);
    }
    if (!is_right || zxid < k->zxid) {
        world_fail(&z->world, "zk-order", "the reply to xid %u, %s at zxid %" PRId64 " after %"
                   PRId64 ", contradicts the log", xid, zk_error_name(error), zxid, k->zxid);
    }
    if (q->type == ZK_SYNC && zxid < q->shown_zxid) {
        world_fail(&z->world, "zk-sync", "xid %u gets zxid %" PRId64 ", but a reply had shown %"
                   PRId64, xid, zxid, q->shown_zxid);
    }
    if (z->restores > 0 && zxid <= z->lost_zxid) {
        world_fail(&z->world, "zk-restore", "zxid %" PRId64 " isn't above the lost cell's %" PRId64,
                   zxid, z->lost_zxid);
    }
    sometimes_if(zxid < q->shown_zxid, zk_stale_read);
}

void zoo_judge_packet(struct zoo *z, uint32_t connection, struct bytes packet)
{
    struct zoo_connection *k = &z->connections[connection];
    struct reader r = reader_over(packet);
    if (!k->is_accepted) {
        judge_handshake(z, connection, &r);
        return;
    }
    const uint32_t xid = read_u32(&r);
    const int64_t zxid = (int64_t)read_u64(&r);
    const enum zk_error error = (enum zk_error)(int32_t)read_u32(&r);
    if (xid == (uint32_t)ZK_XID_EVENT) {
        sometimes_if(z->pace_steps != 0 && zxid > 0 && zxid < z->shown_zxid, zk_event_lags);
        return;
    }
    world_trace(&z->world, k->replica + 1, "reply", "xid %u zxid %" PRId64 " %s", xid, zxid,
                zk_error_name(error));
    if (xid != k->unanswered) {
        world_fail(&z->world, "zk-order", "xid %u is answered before xid %u", xid, k->unanswered);
    }
    note_proof_of_life(z, k->session);
    k->unanswered = z->requests[xid].next;
    const int32_t type = z->requests[xid].type;
    const bool may_overtake = type == ZK_PING || type == ZK_CLOSE_SESSION;
    sometimes_if(may_overtake && zxid == 0, zk_events_overtaken);
    if ((type == ZK_AUTH || type == ZK_SET_WATCHES || may_overtake) && error == ZK_OK &&
        zxid == 0) {
        return; /* It shows no state. */
    }
    judge_results(z, xid, zxid, error, packet);
    k->zxid = zxid;
    z->shown_zxid = zxid > z->shown_zxid ? zxid : z->shown_zxid;
}
