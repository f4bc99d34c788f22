/* SPDX-License-Identifier: Apache-2.0
 *
 * route.c -- a master's connection to the master of one other cell; route.h has the contract.
 *
 * When the other cell rejects this replica's identity (ROUTE_LOCKED_OUT), the route closes its
 * liblockd client.  The next attempt to connect creates a new client, which reads the certificates
 * and the credential again, in case an operator has repaired them.
 */
#include "lockd/cells/route.h"

#include "libclient/driver/driver.h"
#include "lockd/os/clock.h"
#include "lockd/os/trace.h"
#include "paxos/base/list.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    /* The timeout of the first attempt to connect to an endpoint.  liblockd doubles the timeout for
     * later attempts. */
    CONNECT_MS = 500,
    /* The memory that liblockd needs for each queued message, in addition to the message itself. */
    CALL_BYTES = 2048,
    /* How long a failure of TLS explains a silence.  It outlasts a round of all endpoints. */
    REFUSAL_MS = 10000,
};

/* A raw engine borrows what a request points at. */
struct raw_question {
    struct list at;
    uint32_t tag;
    char order[];
};

struct route {
    struct ev_loop *ev;
    const char *self;
    struct route_reader reader;
    uint64_t cell;
    char name[GROUP_NAME_MAX + 1];
    char endpoints[GROUP_ENDPOINTS_MAX + 1];
    /* This replica's TLS context when the route was created; NULL without TLS. If the current
     * context differs, the certificates have been reloaded. */
    struct tls_context *context;
    struct connection_tls tls;   /* The TLS settings, which `driver` borrows. */
    const char *obstacle;

    /* The liblockd client that talks to the other cell.  NULL until the first message, and after a
     * failure has closed the client; `driver` and `ready` are then unused. */
    struct engine *engine;
    struct driver driver;
    ev_io ready;

    struct list raw_questions;
    size_t queued_bytes;
    bool unflushed;
    /* The time since which queued messages have been waiting without any acknowledgement from the
     * other cell. */
    uint64_t waits_since_ms;
    /* In the state ROUTE_LOCKED_OUT: the earliest time for the next attempt to connect. */
    uint64_t retry_ms;
    enum route_state state;
    bool failed; /* A message has failed since the last route_check(). */
    char why[ROUTE_WHY_MAX];
    /* The last failure of TLS.  While one replica of the other cell is down, the engine's last
     * error is often about that replica, and hides that all others refuse this one. */
    struct {
        enum tls_fault fault;
        uint64_t at_ms;
        char error[ROUTE_WHY_MAX];
    } refusal;
};

__attribute__((format(printf, 4, 5))) static void
fail(struct route *r, uint64_t now_ms, enum route_state state, const char *format, ...)
{
    va_list arguments;
    const int size = snprintf(r->why, sizeof r->why,
                              "the cell %s can't use the cell %s: ", r->self, r->name);
    va_start(arguments, format);
    vsnprintf(r->why + size, sizeof r->why - (size_t)size, format, arguments);
    va_end(arguments);
    r->state = state;
    r->failed = true;
    r->retry_ms = now_ms + ROUTE_LOCKOUT_MS;
}

static void fail_denied(struct route *r, uint64_t now_ms, const char *detail)
{
    if (r->tls.credential != NULL) {
        fail(r, now_ms, ROUTE_LOCKED_OUT,
             "access is denied (%s); \"other_cells\" needs a new credential: lockctl "
             "credential create --file FILE lockd://%s/replica/1",
             detail, r->self);
    } else if (r->context != NULL && tls_context_is_read_only(r->context)) {
        fail(r, now_ms, ROUTE_LOCKED_OUT,
             "access is denied, because this replica's certificate is read-only; use lockctl "
             "setup --promote, or give it a voter's certificate: lockctl cert replica %s ID HOST",
             r->self);
    } else {
        fail(r, now_ms, ROUTE_LOCKED_OUT,
             "access is denied (%s); unless that cell is older than 0.4.0, it doesn't recognize "
             "this client as a replica; in \"other_cells\", use a replica's credential, or a "
             "certificate from: lockctl cert replica %s ID HOST",
             detail, r->self);
    }
}

/* `error` is the reason for which a connection has ended, and `fault` its kind. */
static void fail_to_connect(struct route *r, uint64_t now_ms, enum route_state state,
                            const char *error, enum tls_fault fault)
{
    if (fault == TLS_FAULT_OWN_REFUSED || fault == TLS_FAULT_OWN_EXPIRED) {
        fail(r, now_ms, state,
             "%s; give this replica a new certificate from the group's CA: lockctl cert replica "
             "%s ID HOST",
             error, r->self);
    } else if (fault == TLS_FAULT_CERTIFICATE &&
               (strstr(error, "expired") != NULL || strstr(error, "revoked") != NULL)) {
        fail(r, now_ms, state,
             "%s; give that replica a new certificate: lockctl cert replica %s ID HOST", error,
             r->name);
    } else if (fault == TLS_FAULT_WRONG_NAME) {
        fail(r, now_ms, state,
             "%s; correct \"tls_name\" in \"other_cells\", or give that replica a certificate for "
             "the missing name: lockctl cert replica %s ID HOST",
             error, r->name);
    } else if (fault == TLS_FAULT_UNTRUSTED) {
        fail(r, now_ms, state,
             "%s; all cells need the same CA, so correct \"ca\" here, or give that replica a "
             "certificate from it: lockctl cert replica %s ID HOST",
             error, r->name);
    } else if (fault == TLS_FAULT_CERTIFICATE) {
        fail(r, now_ms, state, "%s", error);
    } else {
        /* After a semicolon, the other cell's refusal has advice for users of lockctl. */
        fail(r, now_ms, state,
             "%.*s; make \"other_cells\" in lockd.conf(5) match the \"tls\" of that port",
             (int)strcspn(error, ";"), error);
    }
}

static void fail_silent(struct route *r, uint64_t now_ms)
{
    const char *error = engine_last_error(r->engine);
    if (r->refusal.fault != TLS_FAULT_NONE && now_ms - r->refusal.at_ms < REFUSAL_MS) {
        fail_to_connect(r, now_ms, ROUTE_SILENT, r->refusal.error, r->refusal.fault);
    } else if (strstr(error, "read-only certificate") != NULL) {
        fail(r, now_ms, ROUTE_SILENT,
             "no master answers (%s); if that replica is the master, use lockctl setup --promote, "
             "or give it a voter's certificate: lockctl cert replica %s ID HOST",
             error, r->name);
    } else if (strstr(error, "too many c") != NULL) {
        fail(r, now_ms, ROUTE_SILENT, "%.*s; if that lasts, raise \"clients_max\" in that cell",
             (int)strcspn(error, ";"), error);
    } else {
        fail(r, now_ms, ROUTE_SILENT, "no master answers (%s); see `lockctl group show`",
             error[0] != '\0' ? error : "no answer in time");
    }
}

/* -------------------------------------------------------------------- client */

static void close_client(struct route *r)
{
    if (r->engine == NULL) {
        return;
    }
    ev_io_stop(r->ev, &r->ready);
    driver_free(&r->driver);
    driver_use_tls(&r->driver, &(struct connection_tls){.certificates = NULL});
    driver_free_memory(&r->driver);
    engine_free(r->engine);
    r->engine = NULL;
    LIST_FOR_EACH(question, &r->raw_questions, struct raw_question, at) {
        free(question);
    }
    list_init(&r->raw_questions);
    r->queued_bytes = 0;
    r->unflushed = false;
}

/* Updates the route's state from the other cell's reply to one message.  Returns false if the
 * connection must be closed, because that cell denies this replica access or is too old for
 * cross-cell transactions. */
static bool take_receipt(struct route *r, uint64_t now_ms, const struct lockd_answer *answer)
{
    /* An older build refuses the kinds of questions that it doesn't know, but answers others. */
    if (answer->rc == LOCKD_OK || (answer->rc == LOCKD_E_INVALID && r->reader.answered != NULL)) {
        r->state = ROUTE_WORKS;
        r->failed = false;
        r->refusal.fault = TLS_FAULT_NONE;
    } else if (answer->rc == LOCKD_E_INVALID) {
        fail(r, now_ms, ROUTE_REFUSED, "%s", answer->detail);
    } else if (answer->rc == LOCKD_E_DENIED) {
        fail_denied(r, now_ms, answer->detail);
        return false;
    } else if (answer->rc == LOCKD_E_PROTOCOL) {
        fail(r, now_ms, ROUTE_LOCKED_OUT,
             "its replicas are too old for cross-cell transactions; upgrade them");
        return false;
    } else {
        /* The message timed out, which proves nothing about the other cell. */
        return true;
    }
    r->waits_since_ms = now_ms;
    return true;
}

/* The tag of a call is the size of its message, or the tag of its question.  Only a few questions
 * are ever pending, so their sizes don't count. */
static size_t queued_size(const struct route *r, uintptr_t tag)
{
    return CALL_BYTES + (r->reader.answered == NULL ? tag : 0);
}

/* Frees the question, and returns its tag. */
static uintptr_t end_raw_question(struct raw_question *question)
{
    const uint32_t tag = question->tag;
    list_remove(&question->at);
    free(question);
    return tag;
}

static void take_events(struct route *r, uint64_t now_ms)
{
    bool admitted = true;
    for (struct engine_event event; admitted && engine_event(r->engine, &event);) {
        const uintptr_t tag =
            r->reader.raw ? end_raw_question(event.context) : (uintptr_t)event.context;
        const struct lockd_answer *answer = event.answer;
        r->queued_bytes -= queued_size(r, tag);
        admitted = take_receipt(r, now_ms, answer);
        const bool refused = answer->rc == LOCKD_E_INVALID || !admitted;
        if (r->reader.answered != NULL && (answer->rc == LOCKD_OK || refused || r->reader.raw)) {
            r->reader.answered(r->reader.context, r->cell, (uint32_t)tag,
                               bytes_of(answer->content, answer->content_size));
        }
        lockd_answer_free(event.answer);
    }
    if (admitted && engine_is_refused(r->engine) &&
        strstr(engine_last_error(r->engine), ENGINE_STRANGER) != NULL) {
        fail(r, now_ms, ROUTE_STRANGER,
             "%s; start the right cell, or if %s was restored or has new endpoints: lockctl "
             "group add ENDPOINTS",
             engine_last_error(r->engine), r->name);
        admitted = false;
    } else if (admitted && engine_is_refused(r->engine)) {
        const char *error = engine_last_error(r->engine);
        fail_to_connect(r, now_ms, ROUTE_LOCKED_OUT, error,
                        strcmp(error, r->refusal.error) == 0 ? r->refusal.fault : TLS_FAULT_NONE);
        admitted = false;
    }
    if (!admitted) {
        close_client(r);
    }
}

static void on_ready(struct ev_loop *ev, ev_io *io, int events)
{
    (void)ev;
    (void)events;
    struct route *r = io->data;
    driver_look(&r->driver, r->engine);
    driver_turn(&r->driver, r->engine);
    const uint64_t now_ms = clock_boottime_ms();
    if (r->driver.shared.fault != TLS_FAULT_NONE) {
        r->refusal.fault = r->driver.shared.fault;
        r->refusal.at_ms = now_ms;
        snprintf(r->refusal.error, sizeof r->refusal.error, "%s", engine_last_error(r->engine));
        r->driver.shared.fault = TLS_FAULT_NONE; /* A later error may not come from the driver. */
    }
    take_events(r, now_ms);
}

static void open_client(struct route *r, uint64_t now_ms)
{
    char error[CREDENTIAL_ERROR_MAX];
    const struct engine_config config = {.endpoints = r->endpoints,
                                         .only_cell = r->name,
                                         .only_cell_id = r->cell,
                                         .connect_ms = CONNECT_MS,
                                         .seed = now_ms,
                                         .use =
                                             r->reader.raw ? ENGINE_RAW_MASTER : ENGINE_ORDINARY};
    if (r->obstacle != NULL) {
        fail(r, now_ms, ROUTE_LOCKED_OUT, "%s", r->obstacle);
        return;
    }
    if (r->tls.credential != NULL &&
        !credential_read(r->tls.credential, r->tls.credential_text, error)) {
        fail(r, now_ms, ROUTE_LOCKED_OUT,
             "%s; repair the file of \"credential\" in \"other_cells\"", error);
        return;
    }
    const enum lockd_rc rc = engine_new(&config, &r->engine);
    if (rc == LOCKD_E_INVALID) {
        fail(r, now_ms, ROUTE_LOCKED_OUT,
             "the map has malformed or local endpoints for that cell; correct them: lockctl group "
             "add ENDPOINTS");
    } else if (rc != LOCKD_OK || driver_init(&r->driver, r->engine) != LOCKD_OK) {
        fail(r, now_ms, ROUTE_SILENT, "can't open a connection: %s", strerror(errno));
        engine_free(r->engine);
        r->engine = NULL;
    } else {
        driver_use_tls(&r->driver, &r->tls);
        ev_io_init(&r->ready, on_ready, r->driver.epoll, EV_READ);
        r->ready.data = r;
        ev_io_start(r->ev, &r->ready);
    }
}

/* ------------------------------------------------------------------ lifetime */

/* Sets `*ret_copy` to a heap copy of `text`, or to NULL if `text` is empty.  Returns false if
 * memory runs out. */
static bool copy_text(const char *text, char **ret_copy)
{
    *ret_copy = text[0] != '\0' ? strdup(text) : NULL;
    return text[0] == '\0' || *ret_copy != NULL;
}

struct route *route_new(struct ev_loop *ev, const struct group_cell *cell,
                        const struct route_access *access, struct route_reader reader)
{
    struct route *r = calloc(1, sizeof *r);
    if (r == NULL) {
        return NULL;
    }
    list_init(&r->raw_questions);
    r->ev = ev;
    r->self = access->self;
    r->reader = reader;
    r->cell = cell->id;
    r->obstacle = access->obstacle;
    memcpy(r->name, cell->name.data, cell->name.size);
    memcpy(r->endpoints, cell->endpoints.data, cell->endpoints.size);
    if (access->certificates != NULL) {
        /* The connection gets its own copy of this replica's certificates, which is never reloaded.
         * When the daemon loads new certificate files, route_fits() returns false, and the whole
         * route is replaced. */
        r->tls.certificates = tls_source_copy(access->certificates);
        r->tls.shuns_read_only = true; /* It could pose as the master, and forge a map. */
        r->context = tls_context_share(tls_source_context(access->certificates));
    }
    if ((access->certificates != NULL && r->tls.certificates == NULL) ||
        !copy_text(access->tls_name, &r->tls.name) ||
        !copy_text(access->credential, &r->tls.credential)) {
        route_free(r);
        return NULL;
    }
    return r;
}

void route_free(struct route *r)
{
    close_client(r);
    connection_tls_free(&r->tls);
    tls_context_release(r->context);
    free(r);
}

bool route_fits(const struct route *r, const struct group_cell *cell,
                const struct route_access *access)
{
    const struct tls_source *certificates = access->certificates;
    return group_is_word(cell->endpoints, r->endpoints) && access->obstacle == r->obstacle &&
           r->context == (certificates != NULL ? tls_source_context(certificates) : NULL);
}

/* ------------------------------------------------------------------ messages */

static enum lockd_rc call_engine(struct route *r, struct wire_request request, uintptr_t tag)
{
    if (!r->reader.raw) {
        return engine_call(r->engine, driver_now_ms(), /* session= */ NULL, &request,
                           ROUTE_MESSAGE_MS, /* done= */ NULL, (void *)tag);
    }
    struct raw_question *question = malloc(sizeof *question + request.content.size);
    if (question == NULL) {
        return LOCKD_E_NO_MEMORY;
    }
    question->tag = (uint32_t)tag;
    list_push_back(&r->raw_questions, &question->at);
    if (request.content.size > 0) {
        request.content.chars =
            memcpy(question->order, request.content.chars, request.content.size);
    }
    const enum lockd_rc rc = engine_send(r->engine, driver_now_ms(), &request, ROUTE_MESSAGE_MS,
                                         /* done= */ NULL, question);
    if (rc != LOCKD_OK) {
        (void)end_raw_question(question);
    }
    return rc;
}

static void call(struct route *r, uint64_t now_ms, const struct wire_request *request,
                 uintptr_t tag)
{
    const size_t bytes = queued_size(r, tag);
    if (r->engine == NULL && now_ms >= r->retry_ms) {
        open_client(r, now_ms);
    }
    if (r->engine == NULL) {
        r->failed = true;
        return;
    }
    if (r->queued_bytes + bytes > ROUTE_QUEUE_BYTES || call_engine(r, *request, tag) != LOCKD_OK) {
        trace_event(TRACE_WARN, "relay.dropped", trace_text("cell", r->name),
                    trace_number("queued_bytes", r->queued_bytes));
        return;
    }
    r->waits_since_ms = r->queued_bytes == 0 ? now_ms : r->waits_since_ms;
    r->queued_bytes += bytes;
    r->unflushed = true;
}

void route_send(struct route *r, uint64_t now_ms, struct bytes message)
{
    const struct wire_request request = {
        .method = OP_GROUP_RELAY,
        .has_content = true,
        .content = message,
        .if_generation = LEASE_ANY,
        .if_instance = LEASE_ANY,
    };
    call(r, now_ms, &request, message.size);
}

void route_ask(struct route *r, uint64_t now_ms, const struct route_question *question)
{
    static const char map[] = "/ls/local/" GROUP_FILE;
    struct wire_request request = {
        .method = question->method, .if_generation = LEASE_ANY, .if_instance = LEASE_ANY};
    if (question->method == OP_NODE_GET) {
        request.name = (struct bytes){.chars = map, .size = sizeof map - 1};
        request.level = WIRE_STALE;
        request.max_age_ms = question->max_age_ms;
    } else if (question->method != OP_CELL_STATUS) {
        request.has_content = true;
        request.content = question->order;
    }
    call(r, now_ms, &request, question->tag);
}

void route_flush(struct route *r, uint64_t now_ms)
{
    if (!r->unflushed) {
        return;
    }
    r->unflushed = false;
    driver_apply(&r->driver, r->engine);
    /* The service can't take an answer within its turn, so route_check() delivers answers. */
    if (r->reader.answered == NULL) {
        take_events(r, now_ms);
    }
}

/* ----------------------------------------------------------------- failures */

void route_heard(struct route *r)
{
    if (r->state == ROUTE_REFUSED) {
        r->state = ROUTE_WORKS;
        r->failed = false;
    }
}

bool route_check(struct route *r, uint64_t now_ms)
{
    if (r->reader.answered != NULL && r->engine != NULL) {
        take_events(r, now_ms);
    }
    if (r->queued_bytes > 0 && now_ms - r->waits_since_ms >= ROUTE_SILENT_MS) {
        fail_silent(r, now_ms);
        r->waits_since_ms = now_ms;
    }
    const bool failed = r->failed;
    r->failed = false;
    return failed;
}

enum route_state route_state(const struct route *r)
{
    return r->state;
}

const char *route_why(const struct route *r)
{
    return r->why;
}
