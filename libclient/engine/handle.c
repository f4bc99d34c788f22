/* SPDX-License-Identifier: Apache-2.0
 *
 * handle.c -- open and close nodes, and make calls for the instance that was opened.
 *
 *             open               opened            close
 *     IDLE ---------> OPENING -----------> OPEN ----------> CLOSING
 *      ^                 |                  ^                  |
 *      +---- failed -----+                  +-- not executed --+
 *      +---- closed, unknown, or the session has ended --------+
 *
 * The cell only records the openers of ephemeral nodes.  To open any other node, the client
 * just reads its instance.  If that read finds an ephemeral node, the client sends the
 * command that opens it.
 */
#include "libclient/engine/internal.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* ------------------------------------------------------------------ handles */

static struct lockd_handle *handle_new(struct lockd_session *s, const char *name)
{
    const size_t size = strlen(name) + 1;
    struct lockd_handle *h = calloc(1, sizeof *h + size);
    if (h != NULL) {
        memcpy(h->name, name, size);
        h->session = s;
        h->state = HANDLE_IDLE;
        h->number = ++s->last_handle;
        list_init(&h->at);
        list_init(&h->open_at);
        list_push_back(&s->handles, &h->at);
    }
    return h;
}

/* Also removes the reference to the handle from its call. */
void handle_destroy(struct lockd_handle *handle)
{
    if (handle->call != NULL) {
        handle->call->handle = NULL;
    }
    location_clear(handle->session, &handle->location);
    list_remove(&handle->open_at);
    list_remove(&handle->at);
    free(handle);
}

static struct wire_request request_of(const struct lockd_handle *h, enum operation method)
{
    struct wire_request r = request_for(method, h->name);
    r.handle = h->number;
    return r;
}

/* The read of a node's instance, and the commands that open and close it. */
static const struct call_kind handle_reading, handle_opening, handle_closing;

/* Starts a call for the handle.  Takes ownership of `answer` if it succeeds. */
static enum lockd_rc begin(struct lockd_handle *h, const struct call_kind *kind,
                           const struct wire_request *request, uint64_t deadline_ms,
                           struct answer *answer)
{
    /* A read belongs to no session; handles_end() ends it with the session. */
    struct lockd_session *s = kind == &handle_reading ? NULL : h->session;
    struct call *c = call_new(h->session->engine, kind, s, request, answer);
    if (c == NULL) {
        return LOCKD_E_NO_MEMORY;
    }
    location_hint_route(h->session, &h->location, h->name);
    c->handle = h;
    h->call = c;
    h->state = kind == &handle_closing ? HANDLE_CLOSING : HANDLE_OPENING;
    call_begin(c, deadline_ms);
    return LOCKD_OK;
}

/* --------------------------------------------------------------------- open */

static enum lockd_rc check_open(const char *name, const struct lockd_open_options *o)
{
    if (name == NULL) {
        return INVALID_NULL(name);
    }
    if (o->create != 0 && o->create != LOCKD_FILE && o->create != LOCKD_DIRECTORY) {
        return invalid("options->create must be LOCKD_FILE, LOCKD_DIRECTORY or 0");
    }
    if (o->create == 0 && (o->ephemeral || o->exclusive || o->parents)) {
        return invalid(o->ephemeral   ? "options->ephemeral requires create"
                       : o->exclusive ? "options->exclusive requires create"
                                      : "options->parents requires create");
    }
    if (o->create != LOCKD_FILE && (o->replace || o->content_size > 0)) {
        return invalid(o->replace ? "options->replace requires that create is LOCKD_FILE"
                                  : "options->content requires that create is LOCKD_FILE");
    }
    if (o->replace && (o->exclusive || !o->ephemeral)) {
        return invalid(o->exclusive ? "options->replace contradicts exclusive; set only one"
                                    : "options->replace requires ephemeral");
    }
    if (o->content_size > 0 && o->content == NULL) {
        return invalid("options->content is NULL, but content_size isn't 0");
    }
    return content_fits(o->content_size) ? check_name(name) : LOCKD_E_TOO_LARGE;
}

static struct wire_request open_request(const struct lockd_handle *h,
                                        const struct lockd_open_options *o)
{
    struct wire_request r = request_of(h, OP_NODE_OPEN);
    r.kind = o->create == LOCKD_FILE        ? LEASE_FILE
             : o->create == LOCKD_DIRECTORY ? LEASE_DIRECTORY
                                            : LEASE_KIND_NONE;
    r.ephemeral = o->ephemeral;
    r.replace = o->replace;
    r.parents = o->parents;
    r.if_instance = o->exclusive ? 0 : LEASE_ANY;
    r.has_content = o->content_size > 0;
    r.content = (struct bytes){.chars = o->content, .size = o->content_size};
    return r;
}

enum lockd_rc engine_open(struct lockd_session *session, uint64_t now_ms, const char *name,
                          const struct lockd_open_options *options, int timeout_ms,
                          lockd_done *done, void *context, struct lockd_handle **ret_handle)
{
    const struct lockd_open_options none = {.size = sizeof none};
    const struct lockd_open_options *o = options == NULL ? &none : options;
    enum lockd_rc rc = ret_handle == NULL ? INVALID_NULL(ret_handle) : check_open(name, o);
    rc = rc == LOCKD_OK ? session_check_usable(session) : rc;
    if (rc != LOCKD_OK) {
        return rc;
    }
    struct answer *answer = answer_new(done, context);
    struct lockd_handle *h = answer == NULL ? NULL : handle_new(session, name);
    if (h == NULL) {
        answer_free(answer);
        return LOCKD_E_NO_MEMORY;
    }
    const bool reads = o->create == 0;
    const struct wire_request request =
        reads ? request_of(h, OP_NODE_STAT) : open_request(h, o);
    rc = begin(h, reads ? &handle_reading : &handle_opening, &request,
               deadline_after(now_ms, timeout_ms), answer);
    if (rc != LOCKD_OK) {
        answer_free(answer);
        handle_destroy(h);
        return rc;
    }
    *ret_handle = h;
    link_update(session->engine, now_ms);
    return LOCKD_OK;
}

/* The read has found an ephemeral node, so the cell must record the opener. */
static void open_ephemeral(struct call *read, uint64_t now_ms)
{
    struct lockd_handle *h = read->handle;
    const struct lockd_open_options none = {.size = sizeof none};
    const struct wire_request request = open_request(h, &none);
    enum lockd_rc rc = session_check_usable(h->session);
    if (rc == LOCKD_OK) {
        rc = begin(h, &handle_opening, &request, read->deadline_ms, read->answer);
    }
    if (rc == LOCKD_OK) {
        read->handle = NULL; /* Both belong to the new call now. */
        read->answer = NULL;
    }
    call_end(read, now_ms, rc);
}

/* The program has freed the handle.  The call goes on as the close. */
static void become_close(struct call *c, uint64_t instance)
{
    struct wire_request close = request_for(OP_NODE_CLOSE, /* name= */ NULL);
    close.name = c->request.name;
    close.if_instance = instance;
    close.handle = c->request.handle;
    c->deadline_ms = TIMER_NEVER;
    call_become(c, &handle_closing, &close);
}

/* The handle is open, unless the program has freed it. */
static void set_open(struct call *c, uint64_t now_ms, const struct wire_reply *reply)
{
    struct lockd_handle *h = c->handle;
    if (!reply->has_stat) {
        call_reply_malformed(c, now_ms, "the reply lacks the node's stat");
        return;
    }
    if (h != NULL) {
        h->instance = reply->stat.instance;
        h->ephemeral = reply->stat.ephemeral;
        if (!h->ephemeral) {
            location_clear(h->session, &h->location);
        } else if (h->session->is_group_session) {
            location_on_granted(c);
        }
        h->state = HANDLE_OPEN;
        h->call = NULL;
        c->handle = NULL;
        list_push_back(&h->session->opened, &h->open_at);
    }
    call_end_with(c, now_ms, LOCKD_OK, reply);
}

static void on_read(struct call *c, uint64_t now_ms, const struct wire_reply *reply)
{
    if (reply->has_stat && reply->stat.ephemeral) {
        open_ephemeral(c, now_ms);
    } else {
        set_open(c, now_ms, reply);
    }
}

static void on_opened(struct call *c, uint64_t now_ms, const struct wire_reply *reply)
{
    if (c->handle == NULL && reply->has_stat && reply->stat.ephemeral) {
        become_close(c, reply->stat.instance);
    } else {
        set_open(c, now_ms, reply);
    }
}

/* -------------------------------------------------------------------- close */

static struct wire_request close_request(const struct lockd_handle *h)
{
    struct wire_request r = request_of(h, OP_NODE_CLOSE);
    r.if_instance = h->instance;
    return r;
}

static bool is_open(const struct lockd_handle *h)
{
    return h->state == HANDLE_OPEN && session_usable(h->session);
}

static enum lockd_rc check_open_handle(const struct lockd_handle *h)
{
    const enum lockd_rc rc = session_check_usable(h->session);
    return rc == LOCKD_OK && h->state != HANDLE_OPEN
               ? invalid("handle isn't open: it was closed, or its opening has failed or not ended")
               : rc;
}

enum lockd_rc engine_close_handle(struct lockd_handle *handle, uint64_t now_ms, int timeout_ms,
                                  lockd_done *done, void *context)
{
    struct engine *e = handle->session->engine;
    enum lockd_rc rc = check_open_handle(handle);
    if (rc != LOCKD_OK) {
        return rc;
    }
    struct answer *answer = answer_new(done, context);
    if (answer == NULL) {
        return LOCKD_E_NO_MEMORY;
    }
    if (!handle->ephemeral) { /* The cell has no record of it. */
        handle->state = HANDLE_IDLE;
        list_remove(&handle->open_at);
        answer_report(e, answer, LOCKD_OK);
        return LOCKD_OK;
    }
    const struct wire_request request = close_request(handle);
    rc = begin(handle, &handle_closing, &request, deadline_after(now_ms, timeout_ms), answer);
    if (rc != LOCKD_OK) {
        answer_free(answer);
        return rc;
    }
    list_remove(&handle->open_at);
    link_update(e, now_ms);
    return LOCKD_OK;
}

/* The handle's call has ended, and the handle isn't open. */
static void on_ended(struct call *c, uint64_t now_ms, enum lockd_rc rc)
{
    struct lockd_handle *h = c->handle;
    (void)now_ms;
    (void)rc;
    if (h != NULL) {
        c->handle = NULL;
        h->call = NULL;
        h->state = HANDLE_IDLE;
        location_clear(h->session, &h->location);
    }
}

/* Whether the close has failed and the handle is still open. */
static bool stays_open(const struct call *c, enum lockd_rc rc)
{
    return c->handle != NULL && session_usable(c->handle->session) && rc != LOCKD_OK &&
           rc != LOCKD_E_UNKNOWN && rc != LOCKD_E_STALE && rc != LOCKD_E_NO_NODE;
}

static void on_close_ended(struct call *c, uint64_t now_ms, enum lockd_rc rc)
{
    struct lockd_handle *h = c->handle;
    if (stays_open(c, rc)) {
        c->handle = NULL;
        h->call = NULL;
        h->state = HANDLE_OPEN;
        list_push_back(&h->session->opened, &h->open_at);
    } else {
        on_ended(c, now_ms, rc);
    }
}

/* If the cell may have executed the command, the call goes on in the background.  It then
 * closes the node if it has opened it.  If the program has freed the handle, its close goes on
 * too. */
static void on_deadline(struct call *c, uint64_t now_ms)
{
    const enum lockd_rc rc = call_abandoned_rc(c, LOCKD_E_UNAVAILABLE);
    const bool must_close = c->handle == NULL && c->kind == &handle_closing;
    if (rc == LOCKD_E_UNKNOWN || must_close) {
        on_ended(c, now_ms, LOCKD_E_UNKNOWN);
        call_continue_in_background(c, rc);
    } else {
        call_end(c, now_ms, rc);
    }
}

static const struct call_kind handle_reading = {.succeeded = on_read, .ended = on_ended};
static const struct call_kind handle_opening = {
    .succeeded = on_opened, .timed_out = on_deadline, .ended = on_ended};
static const struct call_kind handle_closing = {
    .must_arrive = true, .timed_out = on_deadline, .ended = on_close_ended};

/* The program frees the handle while it is being opened. */
static void abandon_open(struct call *c, uint64_t now_ms)
{
    on_ended(c, now_ms, LOCKD_E_UNKNOWN);
    if (c->kind == &handle_reading || !call_maybe_received(c)) {
        call_end(c, now_ms, LOCKD_E_CLOSED);
    } else {
        call_continue_in_background(c, LOCKD_E_UNKNOWN);
    }
}

void engine_handle_free(struct lockd_handle *handle, uint64_t now_ms)
{
    if (handle == NULL) {
        return;
    }
    struct engine *e = handle->session->engine;
    if (handle->state == HANDLE_OPENING) {
        abandon_open(handle->call, now_ms);
    } else if (is_open(handle) && handle->ephemeral) {
        const struct wire_request request = close_request(handle);
        /* Out of memory: the node stays open until the session ends. */
        (void)begin(handle, &handle_closing, &request, TIMER_NEVER, /* answer= */ NULL);
    }
    handle_destroy(handle);
    link_update(e, now_ms);
}

void handles_end(struct lockd_session *s, uint64_t now_ms, enum lockd_rc rc)
{
    for (struct list *at = s->handles.next; at != &s->handles; at = at->next) {
        struct call *c = LIST_ELEMENT(at, struct lockd_handle, at)->call;
        if (c != NULL && c->kind == &handle_reading) {
            call_end(c, now_ms, rc);
        }
    }
}

/* ---------------------------------------------------------------------- use */

enum lockd_rc engine_handle_call(struct lockd_handle *handle, uint64_t now_ms,
                                 const struct wire_request *arguments, int timeout_ms,
                                 lockd_done *done, void *context)
{
    const enum lockd_rc rc = check_open_handle(handle);
    if (rc != LOCKD_OK) {
        return rc;
    }
    struct wire_request request = *arguments;
    request.name = (struct bytes){.chars = handle->name, .size = strlen(handle->name)};
    request.if_instance = handle->instance;
    const bool is_write = operation_is(arguments->method, OP_IS_COMMAND);
    return engine_call(handle->session->engine, now_ms,
                       is_write || arguments->cache ? handle->session : NULL, &request,
                       timeout_ms, done, context);
}

enum lockd_rc engine_handle_acquire(struct lockd_handle *handle, uint64_t now_ms,
                                    const struct lockd_lock_options *options, int timeout_ms,
                                    lockd_done *done, void *context,
                                    struct lockd_lock **ret_lock)
{
    const struct acquire_arguments arguments = {
        .name = handle->name, .if_instance = handle->instance, .options = options};
    const enum lockd_rc rc = check_open_handle(handle);
    return rc != LOCKD_OK ? rc
                          : lock_acquire(handle->session, now_ms, &arguments, timeout_ms, done,
                                         context, ret_lock);
}

/* ---------------------------------------------------------------- accessors */

struct engine *engine_of_handle(const struct lockd_handle *handle)
{
    return handle->session->engine;
}

struct lockd_session *engine_handle_session(const struct lockd_handle *handle)
{
    return handle->session;
}

const char *engine_handle_name(const struct lockd_handle *handle)
{
    return handle->name;
}

uint64_t engine_handle_instance(const struct lockd_handle *handle)
{
    return is_open(handle) ? handle->instance : 0;
}

struct lockd_handle *engine_handle_next(const struct lockd_session *session,
                                        const struct lockd_handle *handle)
{
    const struct list *next = handle == NULL ? session->opened.next : handle->open_at.next;
    const bool is_listed = handle == NULL || list_linked(&handle->open_at);
    return !is_listed || next == &session->opened
               ? NULL
               : LIST_ELEMENT(next, struct lockd_handle, open_at);
}
