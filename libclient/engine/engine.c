/* SPDX-License-Identifier: Apache-2.0
 *
 * engine.c -- the lifetime of an engine, its interface to the driver, its timers and events.
 */
#include "libclient/engine/internal.h"

#include "libclient/group/all_cells.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

enum {
    COMPACT_BYTES = 64 * 1024, /* Sent bytes at which the output is compacted. */
};

/* ------------------------------------------------------------------ lifetime */

static void init(struct engine *e, const struct engine_config *config)
{
    e->config = *config;
    e->entry_engine = e;
    e->config.endpoints = NULL;
    e->config.label = NULL;
    if (config->only_cell != NULL) {
        JOIN(e->cell, config->only_cell);
        e->config.only_cell = e->cell;
    }
    call_queue_init(&e->urgent, NULL);
    call_queue_init(&e->common, NULL);
    call_queue_init(&e->replica_reads, NULL);
    call_queue_init(&e->nearby.lent, NULL);
    list_init(&e->runnable);
    bulk_init(&e->bulk);
    list_init(&e->sessions);
    list_init(&e->observers);
    watches_init(&e->watches);
    list_init(&e->events);
    for (size_t i = 0; i < ENGINE_CACHING_CHAINS; i++) {
        list_init(&e->caching[i]);
    }
}

/* Cuts a long label at a character boundary.  If it isn't valid text, the copy is empty. */
static char *copy_label(const char *label)
{
    size_t size = label == NULL ? 0 : strlen(label);
    if (size > LEASE_LABEL_MAX) {
        size = LEASE_LABEL_MAX;
        while (size > 0 && ((unsigned char)label[size] & 0xc0) == 0x80) {
            size--;
        }
    }
    if (!wire_is_text((struct bytes){.chars = label, .size = size})) {
        size = 0;
    }
    char *copy = malloc(size + 1);
    if (copy != NULL) {
        if (size > 0) {
            memcpy(copy, label, size);
        }
        copy[size] = 0;
    }
    return copy;
}

const char *engine_check_endpoints(const char *endpoints, uint32_t *ret_number)
{
    return endpoints_check(endpoints, ret_number);
}

enum lockd_rc engine_new(const struct engine_config *config, struct engine **ret_engine)
{
    if (config->endpoints == NULL || config->connect_ms == 0 ||
        config->drift_ppm >= ENGINE_DRIFT_PPM_LIMIT ||
        (config->only_cell != NULL && endpoints_name_local(config->endpoints))) {
        return LOCKD_E_INVALID;
    }
    struct engine *e = calloc(1, sizeof *e);
    if (e == NULL) {
        return LOCKD_E_NO_MEMORY;
    }
    init(e, config);
    if (!endpoints_init(&e->endpoints, config->endpoints, config->only_given, config->seed)) {
        engine_free(e);
        return LOCKD_E_INVALID;
    }
    e->label = copy_label(config->label);
    if (e->label == NULL || !link_init(e)) {
        engine_free(e);
        return LOCKD_E_NO_MEMORY;
    }
    *ret_engine = e;
    return LOCKD_OK;
}

void engine_add_subengine(struct engine *entry_engine, struct engine *e)
{
    assert(entry_engine->subengines_count < ENGINE_SUBENGINES_MAX);
    engine_set_credential(e, entry_engine->link.credential);
    e->entry_engine = entry_engine;
    entry_engine->subengines[entry_engine->subengines_count++] = e;
}

static bool is_group_entry(const struct engine *e)
{
    return e->group != NULL && e->entry_engine == e;
}

static void end_call_without_session(struct call *c, uint64_t now_ms)
{
    if (c->kind->lost != NULL) {
        c->kind->lost(c, now_ms);
    } else {
        call_end(c, now_ms, call_abandoned_rc(c, LOCKD_E_CLOSED));
    }
}

void engine_close(struct engine *e, uint64_t now_ms)
{
    if (e->closed) {
        return;
    }
    e->closed = true;
    nearby_close(e, now_ms);
    if (is_group_entry(e)) {
        group_close(e, now_ms);
    }
    watches_close(e);
    for (struct list *at = e->sessions.next; at != &e->sessions; at = at->next) {
        session_end(LIST_ELEMENT(at, struct lockd_session, at), now_ms, LOCKD_CLOSED);
    }
    struct list *const all[] = {&e->common.unsent,      &e->common.sent,
                                &e->common.paused,      &e->replica_reads.unsent,
                                &e->replica_reads.sent, &e->replica_reads.paused};
    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++) {
        while (!list_empty(all[i])) {
            end_call_without_session(LIST_ELEMENT(all[i]->next, struct call, at), now_ms);
        }
    }
    link_stop(e, now_ms);
}

static struct event_node *next_event(struct engine *e)
{
    if (list_empty(&e->events)) {
        return NULL;
    }
    struct event_node *node = LIST_ELEMENT(e->events.next, struct event_node, at);
    list_remove(&node->at);
    return node;
}

void engine_free(struct engine *e)
{
    if (e == NULL) {
        return;
    }
    if (e->link.forwarding.call != NULL) { /* Or engine_new() has failed. */
        engine_close(e, /* now_ms= */ 0);
    }
    if (is_group_entry(e)) {
        group_destroy_sessions(e);
    }
    while (!list_empty(&e->sessions)) {
        session_destroy(LIST_ELEMENT(e->sessions.next, struct lockd_session, at),
                        /* now_ms= */ 0);
    }
    while (!list_empty(&e->observers)) {
        observer_destroy(LIST_ELEMENT(e->observers.next, struct lockd_observer, at),
                         /* now_ms= */ 0);
    }
    watches_free(e);
    if (is_group_entry(e)) {
        group_free(e);
    }
    for (struct event_node *node; (node = next_event(e)) != NULL;) {
        assert(node->kind == EVENT_ANSWER || node->kind == EVENT_LOG);
        if (node->kind == EVENT_ANSWER) {
            answer_free(LIST_ELEMENT(node, struct answer, event));
        } else {
            free(LIST_ELEMENT(node, struct log_line, event));
        }
    }
    engine_free(e->nearby.engine);
    link_free(e);
    assert(e->calls_count == 0);
    slots_free(&e->slots);
    timers_free(&e->timers);
    wire_memory_free(&e->memory);
    free(e->label);
    free(e);
}

void *engine_owner(const struct engine *e)
{
    return e->config.owner;
}

/* ----------------------------------------------------------- driver interface */

const struct engine_request *engine_request(struct engine *e)
{
    const struct link *l = &e->link;
    const struct timer *first = timers_first(&e->timers);
    const bool wanted = l->state == LINK_CONNECTING || link_connected(l);
    e->request = (struct engine_request){
        .link = wanted ? l->number : 0,
        .address = wanted ? endpoints_address(&e->endpoints) : "",
        .wake_at_ms = first == NULL ? ENGINE_NEVER : first->at_ms,
        .events = !list_empty(&e->events),
    };
    if (link_connected(l) && link_unsent(l) > 0) {
        e->request.output =
            (struct bytes){.chars = l->out.data + l->out_sent, .size = link_unsent(l)};
    }
    return &e->request;
}

uint32_t engine_subengines_count(const struct engine *entry_engine)
{
    return entry_engine->subengines_count;
}

struct engine *engine_subengine(const struct engine *entry_engine, uint32_t index)
{
    assert(index < entry_engine->subengines_count);
    return entry_engine->subengines[index];
}

const char *engine_spare(const struct engine *e)
{
    const bool needed = e->live_sessions > 0 || e->watches.wanted > 0;
    return needed && e->link.spare[0] != 0 ? e->link.spare : NULL;
}

void engine_accepted(struct engine *e, uint64_t now_ms, uint64_t link)
{
    if (link == e->link.number) {
        link_on_accepted(e, now_ms);
    }
}

void engine_set_credential(struct engine *e, const char *credential)
{
    assert(strlen(credential) < sizeof e->link.credential);
    memcpy(e->link.credential, credential, strlen(credential) + 1);
    for (uint32_t i = 0; i < e->subengines_count; i++) {
        engine_set_credential(e->subengines[i], credential);
    }
}

void engine_connected(struct engine *e, uint64_t now_ms, uint64_t link)
{
    if (link == e->link.number) {
        link_on_connected(e, now_ms);
        link_update(e, now_ms);
    }
}

static bool is_current(const struct engine *e, uint64_t link)
{
    return link == e->link.number && link_connected(&e->link);
}

void engine_lost(struct engine *e, uint64_t now_ms, uint64_t link, const char *why)
{
    if (is_current(e, link) || (link == e->link.number && e->link.state == LINK_CONNECTING)) {
        link_on_lost(e, now_ms, why);
        link_update(e, now_ms);
    }
}

void engine_refused(struct engine *e, uint64_t now_ms, uint64_t link, const char *why)
{
    if (is_current(e, link) || (link == e->link.number && e->link.state == LINK_CONNECTING)) {
        link_on_refused(e, now_ms, why);
        link_update(e, now_ms);
    }
}

void engine_sent(struct engine *e, uint64_t now_ms, uint64_t link, size_t size)
{
    struct link *l = &e->link;
    if (!is_current(e, link)) {
        return;
    }
    assert(size <= link_unsent(l));
    l->out_sent += size;
    if (l->out_sent == l->out.size || l->out_sent > COMPACT_BYTES) {
        memmove(l->out.data, l->out.data + l->out_sent, l->out.size - l->out_sent);
        l->out.size -= l->out_sent;
        l->out_before += l->out_sent;
        l->out_sent = 0;
    }
    link_update(e, now_ms);
}

void engine_received(struct engine *e, uint64_t now_ms, uint64_t link, const void *data,
                     size_t size)
{
    if (is_current(e, link)) {
        input_received(e, now_ms, data, size);
        link_update(e, now_ms);
    }
}

void engine_tick(struct engine *e, uint64_t now_ms)
{
    for (struct timer *t; (t = timers_first(&e->timers)) != NULL && t->at_ms <= now_ms;) {
        switch ((enum timer_kind)t->kind) {
        case TIMER_CALL:
            call_tick(LIST_ELEMENT(t, struct call, timer), now_ms);
            break;
        case TIMER_SESSION:
            session_tick(LIST_ELEMENT(t, struct lockd_session, timer), now_ms);
            break;
        case TIMER_LINK:
            link_tick(e, now_ms);
            break;
        case TIMER_GROUP:
            group_tick(e, now_ms);
            break;
        case TIMER_WATCH:
            watch_tick(LIST_ELEMENT(t, struct lockd_watch, timer), now_ms);
            break;
        }
    }
    link_update(e, now_ms);
}

/* Returns whether there are any. */
static bool pause_sessions(struct engine *e, uint64_t now_ms, uint64_t paused_ms, bool certain)
{
    for (struct list *at = e->sessions.next; at != &e->sessions; at = at->next) {
        session_paused(LIST_ELEMENT(at, struct lockd_session, at), now_ms, paused_ms, certain);
    }
    return e->live_sessions > 0;
}

void engine_paused(struct engine *e, uint64_t now_ms, uint64_t paused_ms, bool certain)
{
    bool has_sessions = e->live_sessions > 0;
    for (uint32_t i = 0; i < e->subengines_count; i++) {
        has_sessions |= pause_sessions(e->subengines[i], now_ms, paused_ms, certain);
    }
    if (has_sessions) {
        LOG(e, LOCKD_WARNING,
            certain ? "this machine was paused while its clock stood still"
                    : "the time of day was set forward, perhaps because this machine was "
                      "paused while its clock stood still");
    }
    (void)pause_sessions(e, now_ms, paused_ms, certain);
    link_update(e, now_ms); /* Timers wait until the input is read. */
}

/* --------------------------------------------------------------------- events */

void event_push(struct engine *e, struct event_node *node)
{
    if (!list_linked(&node->at)) {
        list_push_back(&e->entry_engine->events, &node->at);
    }
}

void answer_report(struct engine *e, struct answer *a, enum lockd_rc rc)
{
    a->public.rc = rc;
    if (rc == LOCKD_E_UNAVAILABLE && a->detail[0] == 0) {
        const bool names_cell = e->group != NULL && e->trouble[0] != 0;
        JOIN(a->detail, names_cell ? "the cell " : "", names_cell ? e->cell : "",
             names_cell ? ": " : "", e->trouble);
    }
    if (rc == LOCKD_E_UNAVAILABLE && (e != e->entry_engine || a->public.epoch != 0) &&
        e->entry_engine->link.state == LINK_READY) {
        /* Keep the reason at the entry engine, because the subengine may stop searching now.  A
         * master's refusal is the reason too, and a synchronous call may have no other report. */
        JOIN(e->entry_engine->trouble, a->detail);
    }
    event_push(e, &a->event);
}

static void take_answer(struct answer *a, struct engine_event *ret_event)
{
    *ret_event = (struct engine_event){
        .done = a->done, .context = a->context, .caller = a->caller, .answer = &a->public};
    if (a->public.lock != NULL) {
        a->public.lock->answer = NULL;
        session_grant_taken(program_session(a->public.lock->session));
    }
}

/* A watch stays first in the queue while it has events.  So the program takes all of them
 * before any answer that arrived after the first. */
static void take_watch(struct engine *e, struct lockd_watch *w, struct engine_event *ret_event)
{
    if (w->told == NULL) {
        *ret_event =
            (struct engine_event){.ready = w->ready, .context = w->context, .watch = w};
        return;
    }
    struct client_event *event = watch_take(w);
    *ret_event = (struct engine_event){
        .told = w->told, .context = w->context, .watch = w, .happened = &event->public};
    if (!list_empty(&w->queue)) {
        list_push_front(&e->events, &w->event.at);
    }
}

static void take_leader(struct lockd_observer *o, struct engine_event *ret_event)
{
    *ret_event = (struct engine_event){.observed = o->observed,
                                       .context = o->context,
                                       .observer = o,
                                       .leader = observer_take(o)};
}

static void take_state(struct engine *e, struct lockd_session *s,
                       struct engine_event *ret_event)
{
    assert(s->unreported_count > 0);
    *ret_event = (struct engine_event){
        .changed = s->changed, .context = s->context, .session = s, .state = s->unreported[0]};
    memmove(s->unreported, s->unreported + 1, --s->unreported_count * sizeof s->unreported[0]);
    if (s->unreported_count > 0) {
        list_push_front(&e->events, &s->event.at);
    }
}

void engine_put_states_first(struct engine *e)
{
    for (struct list *at = e->sessions.next; at != &e->sessions; at = at->next) {
        struct lockd_session *s = LIST_ELEMENT(at, struct lockd_session, at);
        if (s->unreported_count > 0 && s->was_granted && session_is_in_trouble(s)) {
            s->has_overtaken = s->has_overtaken || e->events.next != &s->event.at;
            list_remove(&s->event.at);
            list_push_front(&e->events, &s->event.at);
        }
    }
}

bool engine_event(struct engine *e, struct engine_event *ret_event)
{
    struct event_node *node = next_event(e);
    if (node == NULL) {
        return false;
    }
    switch (node->kind) {
    case EVENT_ANSWER:
        take_answer(LIST_ELEMENT(node, struct answer, event), ret_event);
        break;
    case EVENT_STATE:
        take_state(e, LIST_ELEMENT(node, struct lockd_session, event), ret_event);
        break;
    case EVENT_WATCH:
        take_watch(e, LIST_ELEMENT(node, struct lockd_watch, event), ret_event);
        break;
    case EVENT_LEADER:
        take_leader(LIST_ELEMENT(node, struct lockd_observer, event), ret_event);
        break;
    case EVENT_LOG:
        log_take(e, LIST_ELEMENT(node, struct log_line, event), ret_event);
        break;
    }
    return true;
}

void engine_note_trouble(struct engine *e, const char *why)
{
    e->trouble_is_reply = false;
    /* A failure at the master's address must not hide why no follower forwards. */
    const char *refusal = e->link.forwarding.refusal;
    JOIN(e->trouble, endpoints_address(&e->endpoints), ": ", why,
         refusal[0] != 0 ? "; not forwarded: " : "", refusal);
}

void engine_set_trouble(struct engine *e, const char *why)
{
    /* A replica that is down must not hide that the others don't let this client in. */
    if (e->cell[0] != 0 || !endpoints_other_misfit(&e->endpoints)) {
        engine_note_trouble(e, why);
    }
    const bool was_in_use = e->link.state == LINK_READY || e->link.state == LINK_REPLICA;
    LOG(e, was_in_use ? LOCKD_WARNING : LOCKD_DEBUG, endpoints_address(&e->endpoints), ": ",
        why);
}

void engine_note_refusal(struct engine *e, const struct wire_reply *reply)
{
    char why[ENGINE_ERROR_TEXT_MAX];
    const size_t size = reply->message.size < sizeof why ? reply->message.size : sizeof why - 1;
    /* A watch of the root becomes invalid when its cell enters a group. */
    const bool invalid_watch = reply->error == WIRE_BAD_NAME && reply->method == OP_WATCH_ADD;
    if ((reply->error == WIRE_DENIED || invalid_watch) && size > 0) {
        memcpy(why, reply->message.chars, size);
        why[size] = 0;
        engine_set_trouble(e, why);
    }
}

void engine_note_position(struct engine *e, const struct position *position)
{
    const struct position *newest = &e->newest_position;
    if (position->slot > newest->slot ||
        (position->slot == newest->slot && position->index >= newest->index)) {
        e->newest_position = *position;
    }
    engine_note_revision(e, position->revision);
}

void engine_note_revision(struct engine *e, uint64_t revision)
{
    e->newest_revision = revision > e->newest_revision ? revision : e->newest_revision;
    e->newest_position.revision = e->newest_revision; /* Cached answers return it. */
}

void engine_cell_replaced(struct engine *e)
{
    e->newest_position = (struct position){.epoch = 0};
    e->newest_revision = 0;
    for (struct list *at = e->sessions.next; at != &e->sessions; at = at->next) {
        struct lockd_session *s = LIST_ELEMENT(at, struct lockd_session, at);
        s->is_unconfirmed = true;
        session_keepalive_now(s);
    }
    watches_cell_replaced(e);
    observers_cell_replaced(e);
}

const char *engine_last_error(const struct engine *e)
{
    const char *trouble = e->group != NULL ? group_trouble(e) : NULL;
    return trouble != NULL ? trouble : e->trouble;
}

bool engine_was_turned_away(const struct engine *e)
{
    return e->trouble[0] != 0 && e->trouble_is_reply;
}

bool engine_is_refused(const struct engine *e)
{
    return e->link.state != LINK_READY && endpoints_all_misfit(&e->endpoints);
}

/* ---------------------------------------------------------------------- calls */

void engine_set_caller(struct engine *e, uint64_t caller)
{
    e->caller = caller;
}

static bool may_cache(const struct lockd_session *s, const struct wire_request *r)
{
    return s != NULL && s->wants_cache && r->level == WIRE_LINEARIZABLE &&
           operation_is(r->method, OP_IS_CACHED);
}

/* A read belongs to a session only if the session's cache may store the answer. */
static enum lockd_rc check_session(const struct lockd_session *s, const struct wire_request *r)
{
    if (r->cache && !may_cache(s, r)) {
        return invalid("options->session has no cache; open the session with cache");
    }
    if (!r->cache && s != NULL && !operation_is(r->method, OP_IS_COMMAND)) {
        return invalid("session is only for writes, and for reads that its cache may store");
    }
    return s == NULL ? LOCKD_OK : session_check_usable(s);
}

/* False: the cache has no answer. */
static bool answer_from_cache(struct lockd_session *s, uint64_t now_ms,
                              const struct wire_request *arguments, lockd_done *done,
                              void *context)
{
    struct answer *answer = cache_answer(s, now_ms, arguments);
    if (answer != NULL) {
        answer->done = done;
        answer->context = context;
        answer->caller = s->engine->caller;
        event_push(s->engine, &answer->event);
    }
    return answer != NULL;
}

enum lockd_rc engine_call(struct engine *e, uint64_t now_ms, struct lockd_session *session,
                          const struct wire_request *arguments, int timeout_ms,
                          lockd_done *done, void *context)
{
    enum lockd_rc rc = e->closed ? LOCKD_E_CLOSED : check_session(session, arguments);
    rc = rc == LOCKD_OK ? request_check(arguments) : rc;
    if (rc == LOCKD_E_BAD_NAME) {
        return engine_refuse(e, rc, "a name must be UTF-8 text, and a path has at most 1024 bytes");
    }
    if (rc != LOCKD_OK) {
        return rc;
    }
    if (arguments->cache && answer_from_cache(session, now_ms, arguments, done, context)) {
        return LOCKD_OK;
    }
    if (e->config.only_given) {
        group_expect(e, now_ms, arguments);
    }
    const struct call_kind *kind = arguments->method == OP_NODE_TXN      ? &call_txn
                                   : arguments->method == OP_CELL_STATUS ? &call_health
                                                                         : &call_plain;
    struct answer *answer = answer_new(done, context);
    struct call *c = answer == NULL ? NULL : call_new(e, kind, session, arguments, answer);
    if (c == NULL) {
        answer_free(answer);
        return e->calls_count < ENGINE_CALLS_MAX
                   ? LOCKD_E_NO_MEMORY
                   : engine_refuse(e, LOCKD_E_OVERLOADED,
                                   "a client has at most 1048576 unfinished calls; wait for "
                                   "answers");
    }
    if (session != NULL && !deletion_prepare(c)) {
        call_free(c);
        return LOCKD_E_NO_MEMORY;
    }
    if (arguments->page_cursor > WIRE_NUMBER_MAX) {
        lock_list_split_cursor(c);
    }
    call_begin(c, deadline_after(now_ms, timeout_ms));
    link_update(e, now_ms);
    return LOCKD_OK;
}

/* ---------------------------------------------------------------------- check */

static size_t length(const struct list *head)
{
    size_t count = 0;
    for (const struct list *at = head->next; at != head; at = at->next) {
        count++;
    }
    return count;
}

/* Returns the number of sent calls. */
static size_t call_queue_check(const struct engine *e, const struct call_queue *queue)
{
    size_t without_waits = 0;
    for (const struct list *at = queue->sent.next; at != &queue->sent; at = at->next) {
        const struct call *c = LIST_ELEMENT(at, struct call, at);
        assert(c->state == CALL_SENT && c->queue == queue);
        assert(e->slots.items[c->slot] == c);
        without_waits += c->waits ? 0 : 1;
    }
    assert(without_waits == queue->in_flight);
    return length(&queue->sent);
}

void engine_check(const struct engine *e)
{
    size_t sent = call_queue_check(e, &e->urgent) + call_queue_check(e, &e->common) +
                  call_queue_check(e, &e->replica_reads);
    size_t alive = 0;
    for (const struct list *at = e->sessions.next; at != &e->sessions; at = at->next) {
        const struct lockd_session *s = LIST_ELEMENT(at, struct lockd_session, at);
        sent += call_queue_check(e, &s->queue);
        alive += session_alive(s) ? 1 : 0;
        cache_table_check(&s->cache.table);
        if (session_alive(s) && s->state != LOCKD_OPENING) {
            /* Otherwise nothing would renew or expire it. */
            assert(timer_set(&s->timer));
        }
        if (!session_alive(s)) {
            assert(s->valid_until_ms == 0 && s->opening == NULL && s->closing == NULL);
            assert(list_empty(&s->queue.unsent) && list_empty(&s->queue.paused));
            assert(s->cache.table.names.count == 0 && engine_cache_until_ms(s) == 0);
        }
    }
    for (uint32_t i = 0; i < e->subengines_count; i++) {
        engine_check(e->subengines[i]);
    }
    watches_check(e);
    assert(alive == e->live_sessions);
    assert(length(&e->sessions) == e->sessions_count);
    assert(sent == e->in_flight);
    assert(slots_used(&e->slots) == sent);
    if (!link_connected(&e->link)) {
        assert(sent == 0);
    }
}
