/* SPDX-License-Identifier: Apache-2.0
 *
 * cell_calls.c -- see cell_calls.h.
 */
#include "tools/lockctl/client/cell_calls.h"

#include "libclient/engine/address.h"
#include "libclient/shared/health/health.h"
#include "paxos/base/min_max.h"
#include "tools/lockctl/os/clock.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>

enum { CONNECT_MS_MIN = 100 };

/* An endpoint, or the master. */
struct target {
    char address[CELL_ADDRESS_MAX];
    struct lockd_client *client; /* NULL: none yet. */
    enum { IDLE, BUSY, OVER } state;
    enum operation method;
    enum lockd_rc rc;
    bool refused, turned_away, unroutable;
    bool is_relay, is_forwarded;
    enum tls_fault fault; /* Of the last request, if that got no reply. */
    struct wire_buffer line;
    char trouble[CELL_WHY_MAX];
};

struct cell {
    const struct lockctl *ctl;
    char *endpoints; /* At which the search for the master begins; malloc'ed. */
    bool with_credential;
    struct target targets[CELL_MASTER + 1];
    size_t count, given_count;
    bool is_forbidden; /* By --only-given. */
    char detour[CELL_ADDRESS_MAX + 32];
    struct wire_memory memory; /* Of the last reply. */
    struct bytes line;     /* The last reply; points into a target. */
    cell_notified *notified;   /* NULL: notifications are dropped. */
    void *notified_context;
};

/* ---------------------------------------------------------------- endpoints */

/* Returns its number; CELL_ENDPOINTS_MAX: it is malformed, or there are too many. */
static size_t add_endpoint(struct cell *c, struct bytes text)
{
    char address[CELL_ADDRESS_MAX] = "";
    if (text.size == 0 || address_read(text, address) != NULL) {
        return CELL_ENDPOINTS_MAX;
    }
    size_t i = 0;
    while (i < c->count && strcmp(c->targets[i].address, address) != 0) {
        i++;
    }
    if (i == c->count && i < CELL_ENDPOINTS_MAX) {
        memcpy(c->targets[c->count++].address, address, sizeof address);
    }
    return i;
}

struct cell *cell_new(const struct lockctl *ctl, const char *endpoints, bool with_credential)
{
    uint32_t number;
    struct cell *c =
        engine_check_endpoints(endpoints, &number) == NULL ? calloc(1, sizeof *c) : NULL;
    if (c == NULL || (c->endpoints = strdup(endpoints)) == NULL) {
        free(c);
        return NULL;
    }
    c->ctl = ctl;
    c->with_credential = with_credential;
    for (const char *at = endpoints; *at != 0; at += strspn(at, ",")) {
        const struct bytes text = {.chars = at, .size = strcspn(at, ",")};
        (void)add_endpoint(c, address_trim(text));
        at += text.size;
    }
    c->given_count = c->count;
    return c;
}

void cell_set_from_map(struct cell *c)
{
    c->is_forbidden = c->ctl->only_given && strcmp(c->endpoints, c->ctl->endpoints) != 0;
}

static void disconnect(struct target *t)
{
    lockd_client_free(t->client);
    t->client = NULL;
}

void cell_free(struct cell *c)
{
    if (c == NULL) {
        return;
    }
    c->notified = NULL;
    for (size_t i = 0; i <= CELL_MASTER; i++) {
        disconnect(&c->targets[i]);
        wire_buffer_free(&c->targets[i].line);
    }
    wire_memory_free(&c->memory);
    free(c->endpoints);
    free(c);
}

size_t cell_endpoint_count(const struct cell *c)
{
    return c->count;
}

size_t cell_given_count(const struct cell *c)
{
    return c->given_count;
}

const char *cell_endpoint(const struct cell *c, size_t endpoint)
{
    return endpoint == CELL_MASTER ? "the master" : c->targets[endpoint].address;
}

/* The client may have more rights at a local socket, so only the user may name one. */
static size_t learn_endpoint(struct cell *c, struct bytes address)
{
    return c->ctl->only_given || address_is_local(address) ? CELL_ENDPOINTS_MAX
                                                           : add_endpoint(c, address);
}

void cell_learn(struct cell *c, const struct wire_status *status)
{
    for (uint32_t i = 0; i < status->members_count; i++) {
        (void)learn_endpoint(c, status->members[i].client);
    }
}

bool cell_add_relay(struct cell *c, size_t endpoint)
{
    if (c->count == CELL_ENDPOINTS_MAX) {
        return false;
    }
    struct target *t = &c->targets[c->count++];
    memcpy(t->address, c->targets[endpoint].address, sizeof t->address);
    t->is_relay = true;
    return true;
}

bool cell_is_relay(const struct cell *c, size_t endpoint)
{
    return c->targets[endpoint].is_relay;
}

void cell_set_forwarded(struct cell *c, size_t relay, bool forwarded)
{
    c->targets[relay].is_forwarded = forwarded;
}

void cell_drop_relays(struct cell *c)
{
    for (size_t i = c->count; i-- > c->given_count;) {
        struct target *t = &c->targets[i];
        if (t->is_relay) {
            disconnect(t);
            wire_buffer_free(&t->line);
            memmove(t, t + 1, (--c->count - i) * sizeof *t);
            c->targets[c->count] = (struct target){.client = NULL};
        }
    }
}

bool cell_is_local(const struct cell *c)
{
    return address_is_local(text_of(c->targets[0].address));
}

/* ------------------------------------------------------------------ requests */

static struct bytes content_of(const struct lockd_answer *answer)
{
    return (struct bytes){.chars = answer->content, .size = answer->content_size};
}

static void on_notified(void *context, const struct lockd_answer *answer)
{
    const struct cell *c = context;
    struct wire_notification notification = {.notice = WIRE_WATCH_END};
    struct wire_memory memory = {0};
    char detail[WIRE_DETAIL_MAX];
    if (c->notified != NULL &&
        (answer->content_size == 0 ||
         wire_parse_notification(&memory, content_of(answer), &notification, detail))) {
        c->notified(c->notified_context, &notification);
    }
    wire_memory_free(&memory);
}

static void on_done(void *context, const struct lockd_answer *answer)
{
    struct target *t = context;
    t->state = OVER;
    t->rc = answer->rc;
    if (answer->rc == LOCKD_OK) {
        wire_append(&t->line, answer->content, answer->content_size);
    } else if (answer->rc != LOCKD_E_CLOSED) {
        char trouble[CELL_WHY_MAX];
        lockd_client_trouble(t->client, trouble, sizeof trouble);
        const size_t own = strlen(t->address); /* The caller knows that address. */
        const bool named = own > 0 && strncmp(trouble, t->address, own) == 0;
        snprintf(t->trouble, sizeof t->trouble, "%s", trouble + (named ? own + 2 : 0));
        t->refused = client_is_refused(t->client);
        t->turned_away = client_was_turned_away(t->client);
        t->unroutable = client_is_unroutable(t->client);
        t->fault = t->refused ? client_tls_fault(t->client) : TLS_FAULT_NONE;
    }
}

/* The reply to the next request shows whether the connection is forwarded. */
static void on_forwarded(void *context, const struct lockd_answer *answer)
{
    (void)context;
    (void)answer;
}

static const char *advice_for(enum tls_fault fault)
{
    switch (fault) {
    case TLS_FAULT_NOT_TLS:
        return "; check the port, or leave out --ca and LOCKD_CA";
    case TLS_FAULT_UNTRUSTED:
        return "; check --ca or LOCKD_CA";
    case TLS_FAULT_WRONG_NAME:
        return "; use one of those names as the endpoint, or give --tls-name";
    case TLS_FAULT_OWN_MISSING:
        return "; give your certificate with --cert and --key, or LOCKD_CERT and LOCKD_KEY";
    case TLS_FAULT_OWN_REFUSED:
    case TLS_FAULT_OWN_EXPIRED:
        return "; ask an administrator for a new certificate";
    case TLS_FAULT_NONE:
    case TLS_FAULT_PROTOCOL:
    case TLS_FAULT_CERTIFICATE:
        break;
    }
    return "";
}

void add_tls_advice(struct lockd_client *client)
{
    client_set_tls_advice(client, advice_for);
}

/* Sets the target's trouble if the options don't fit its address. */
static enum lockd_rc make_client(struct cell *c, size_t endpoint)
{
    struct target *t = &c->targets[endpoint];
    struct lockd_client_options options = client_options(c->ctl);
    const bool master = endpoint == CELL_MASTER;
    if (c->is_forbidden) {
        snprintf(t->trouble, sizeof t->trouble,
                 "--only-given or LOCKD_ONLY_GIVEN forbids the endpoints in the group's map");
        return LOCKD_E_INVALID;
    }
    options.endpoints = master ? c->endpoints : t->address;
    options.credential = c->with_credential ? options.credential : NULL;
    /* A short --timeout must suffice to get past replicas that hang. */
    options.connect_ms = (uint32_t)min_of(
        c->ctl->timeout_ms / (c->count + 1) + CONNECT_MS_MIN, CELL_PATIENCE_MS);
    if (!master) { /* Only the deadline of a request limits it. */
        options.connect_ms = INT_MAX;
        options.only_given = true;
        options.log = NULL;
    }
    const enum lockd_rc rc =
        client_new_for(&options, master ? ENGINE_RAW_MASTER : ENGINE_RAW_REPLICA,
                       master ? on_notified : NULL, c, &t->client);
    if (rc == LOCKD_E_INVALID) {
        lockd_client_check(&options, t->trouble, sizeof t->trouble);
    } else if (rc == LOCKD_OK && master) {
        add_tls_advice(t->client);
    }
    return rc;
}

void cell_begin(struct cell *c, size_t endpoint, const struct wire_request *request,
                uint64_t deadline_ms)
{
    struct target *t = &c->targets[endpoint];
    t->method = request->method;
    t->line.size = 0;
    t->trouble[0] = 0;
    t->turned_away = t->unroutable = false;
    t->fault = TLS_FAULT_NONE;
    enum lockd_rc rc = t->client != NULL ? LOCKD_OK : make_client(c, endpoint);
    if (rc == LOCKD_OK) {
        static const struct wire_request forward = {.method = OP_CLIENT_FORWARD};
        const int timeout_ms = (int)min_of(clock_until_ms(deadline_ms), INT_MAX);
        lockd_process(t->client); /* The replica may have closed an idle connection. */
        if (t->is_forwarded) { /* Each time, because the connection may be a new one. */
            rc = client_send_raw(t->client, &forward, timeout_ms, on_forwarded, NULL);
        }
        rc = rc == LOCKD_OK ? client_send_raw(t->client, request, timeout_ms, on_done, t) : rc;
    }
    if (rc != LOCKD_OK && t->trouble[0] == 0) {
        snprintf(t->trouble, sizeof t->trouble, "%s",
                 rc == LOCKD_E_SYSTEM ? strerror(errno) : lockd_strerror(rc));
    }
    t->state = rc == LOCKD_OK ? BUSY : OVER;
    t->rc = LOCKD_E_UNAVAILABLE;
    t->refused = rc != LOCKD_OK;
}

size_t cell_await(struct cell *c, uint64_t until_ms)
{
    for (bool late = false;;) {
        struct pollfd ready[CELL_MASTER + 1];
        nfds_t count = 0;
        for (size_t i = 0; i <= CELL_MASTER; i++) {
            struct target *t = &c->targets[i];
            if (t->state == BUSY) {
                lockd_process(t->client);
                ready[count++] = (struct pollfd){.fd = lockd_fd(t->client), .events = POLLIN};
            }
            if (t->state == OVER) {
                return i;
            }
        }
        if (count == 0 || late) {
            return CELL_ENDPOINTS_MAX;
        }
        late = poll(ready, count, (int)min_of(clock_until_ms(until_ms), INT_MAX)) == 0;
    }
}

enum cell_outcome cell_end(struct cell *c, size_t endpoint, struct wire_reply *ret_reply)
{
    struct target *t = &c->targets[endpoint];
    if (t->state == BUSY) {
        disconnect(t);
        snprintf(t->trouble, sizeof t->trouble, "no answer in time");
    }
    t->state = IDLE;
    if (t->rc != LOCKD_OK) {
        return t->rc == LOCKD_E_UNAVAILABLE ? CELL_NOT_SENT : CELL_LOST;
    }
    c->line = (struct bytes){.chars = t->line.data, .size = t->line.size};
    wire_memory_reset(&c->memory);
    return wire_parse_reply(&c->memory, t->method, c->line, ret_reply, t->trouble)
               ? CELL_ANSWERED
               : CELL_LOST;
}

static enum cell_outcome call(struct cell *c, size_t endpoint,
                              const struct wire_request *request, uint64_t deadline_ms,
                              struct wire_reply *ret_reply)
{
    cell_begin(c, endpoint, request, deadline_ms);
    (void)cell_await(c, UINT64_MAX);
    return cell_end(c, endpoint, ret_reply);
}

/* NULL: the replica doesn't answer in time, or there is no such endpoint. */
static const struct wire_status *ask_status(struct cell *c, size_t endpoint,
                                            uint64_t deadline_ms)
{
    const struct wire_request request = {.method = OP_CELL_STATUS};
    struct wire_reply reply;
    deadline_ms = min_of(deadline_ms, clock_now_ms() + CELL_PATIENCE_MS);
    return endpoint != CELL_ENDPOINTS_MAX &&
                   call(c, endpoint, &request, deadline_ms, &reply) == CELL_ANSWERED
               ? reply.status
               : NULL;
}

/* See cell_detour().  False: the master's port doesn't let this client in. */
static bool take_detour(struct cell *c, uint64_t deadline_ms)
{
    const struct wire_status *status = ask_status(c, /* endpoint= */ 0, deadline_ms);
    const size_t port =
        status != NULL ? learn_endpoint(c, status->master_address) : CELL_ENDPOINTS_MAX;
    status = ask_status(c, port, deadline_ms);
    char *address =
        status != NULL && !health_is_withheld(status) ? strdup(c->targets[port].address) : NULL;
    if (address == NULL) {
        return false;
    }
    snprintf(c->detour, sizeof c->detour, "replica %" PRIu64 " at %s", status->replica,
             address);
    disconnect(&c->targets[CELL_MASTER]);
    free(c->endpoints);
    c->endpoints = address;
    return true;
}

enum cell_outcome cell_call(struct cell *c, size_t endpoint, const struct wire_request *request,
                            uint64_t deadline_ms, struct wire_reply *ret_reply)
{
    const enum cell_outcome outcome = call(c, endpoint, request, deadline_ms, ret_reply);
    const bool at_follower = endpoint == CELL_MASTER && outcome == CELL_NOT_SENT &&
                             cell_is_refused(c, endpoint) && cell_is_local(c);
    return at_follower && c->detour[0] == 0 && take_detour(c, deadline_ms)
               ? call(c, endpoint, request, deadline_ms, ret_reply)
               : outcome;
}

struct bytes cell_reply_line(const struct cell *c)
{
    return c->line;
}

const char *cell_trouble(const struct cell *c, size_t endpoint)
{
    return c->targets[endpoint].trouble;
}

bool cell_is_refused(const struct cell *c, size_t endpoint)
{
    return c->targets[endpoint].refused;
}

bool cell_has_invalid_certificate(const struct cell *c, size_t endpoint)
{
    return c->targets[endpoint].fault == TLS_FAULT_CERTIFICATE;
}

bool cell_was_turned_away(const struct cell *c, size_t endpoint)
{
    return c->targets[endpoint].turned_away;
}

bool cell_is_unroutable(const struct cell *c, size_t endpoint)
{
    return c->targets[endpoint].unroutable;
}

const char *cell_tls_advice(const struct cell *c, size_t endpoint)
{
    return advice_for(c->targets[endpoint].fault);
}

bool cell_has_certificate_fault(const struct cell *c, size_t endpoint)
{
    const enum tls_fault fault = c->targets[endpoint].fault;
    return fault != TLS_FAULT_NONE && fault != TLS_FAULT_PROTOCOL && fault != TLS_FAULT_NOT_TLS;
}

const char *cell_detour(const struct cell *c)
{
    return c->detour;
}

void cell_set_notified(struct cell *c, cell_notified *notified, void *context)
{
    c->notified = notified;
    c->notified_context = context;
}
