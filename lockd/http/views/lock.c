/* SPDX-License-Identifier: Apache-2.0
 *
 * lock.c -- /lock/NAME: one lock, with its holders, its queue, its leader's value and its timeline.
 */
#include "lockd/http/views/internal.h"

#include "lockd/core/requests/leader.h"
#include "lockd/http/views/timeline.h"
#include "paxos/base/min_max.h"

enum {
    VALUE_SHOWN = 4096,
    HANDLES_CHECKED = 256, /* Of one session on the lock. */
};

struct lock_page {
    uint64_t skip; /* Claims before this page of the queue. */
    struct lease_history_cursor cursor;
    struct timeline timeline;
};

/* -------------------------------------------------------------------- queue */

static void put_claim(const struct view *v, struct wire_buffer *b, const struct lease_claim *claim,
                      uint64_t position)
{
    struct lease_session session;
    HTML(b, "<tr><th scope=\"row\">");
    locks_put_claimant(v, b, claim);
    if (lease_session_get(v->source->state, claim->session, &session) && session.ending) {
        HTML(b, " <span class=\"tag weak\">ended by an operator</span>");
    }
    frame_put_principal(b, claim->principal);
    if (claim->held) {
        wire_printf(b, "</th><td><b>holds it</b> <small>token %" PRIu64 "</small>", claim->token);
    } else if (claim->delayed) {
        HTML(b, "</th><td><strong>has failed</strong> <small>lock-delay of ");
        html_duration(b, claim->delay_ms);
        HTML(b, "</small>");
    } else {
        wire_printf(b, "</th><td>waits <small>position %" PRIu64 "</small>", position);
    }
    wire_printf(b, "</td><td>%s</td><td>", claim->mode == LEASE_SHARED ? "shared" : "exclusive");
    put_age(v, b, claim->since_wall_ms);
    if (claim->wait_ms > 0) {
        HTML(b, " <small>of at most ");
        html_duration(b, claim->wait_ms);
        HTML(b, "</small>");
    }
    HTML(b, "</td></tr>\n");
}

static void put_queue(struct view *v, struct wire_buffer *b, const struct lease_locked_node *node)
{
    const struct lock_page *page = v->own;
    struct lease_claim claims[VIEW_ROWS];
    uint32_t count = 0;
    (void)lease_claims(v->source->state, v->name, (uint32_t)min_of(page->skip, UINT32_MAX),
                       VIEW_ROWS, claims, &count, &v->more);
    HTML(b, "<section>\n<h2>Holders and queue <small>");
    html_count(b, node->lock.held);
    if (node->places > 0) {
        wire_printf(b, " of %" PRIu32 " places taken, ", node->places);
    } else {
        HTML(b, " holding, ");
    }
    html_count(b, node->lock.waiting);
    HTML(b, " waiting</small></h2>\n");
    begin_table(b, "queue", "Session|State|Mode|For|");
    for (uint32_t i = 0; i < count; i++) {
        put_claim(v, b, &claims[i], page->skip + i + 1 - node->lock.held - node->delayed);
    }
    end_table(b);
    put_number_pager(v, b, page->skip + count);
    HTML(b, "</section>\n");
}

static void put_leader(const struct view *v, struct wire_buffer *b,
                       const struct lease_locked_node *node)
{
    uint64_t steps = 0;
    const uint64_t term = leader_token(v->source->state, v->name, &node->stat, &steps);
    if (term != 0) {
        wire_printf(b, "<section>\n<h2>The leader's value <small>term %" PRIu64 "</small></h2>\n",
                    term);
        content_put_excerpt(b, node->content, VALUE_SHOWN);
        HTML(b, "</section>\n");
    }
}

/* ----------------------------------------------------------------- timeline */

struct axis {
    uint64_t from_ms, to_ms;
};

static bool lasts(const struct timeline_turn *turn)
{
    return turn->state == TURN_WAITS || turn->state == TURN_HOLDS;
}

static struct axis axis_of(const struct timeline_turn *turns, uint32_t count, uint64_t now_ms)
{
    struct axis axis = {.from_ms = UINT64_MAX};
    for (const struct timeline_turn *turn = turns; turn < turns + count; turn++) {
        const uint64_t times[] = {turn->asked_ms, turn->granted_ms, turn->ended_ms,
                                  lasts(turn) ? now_ms : 0};
        for (size_t i = 0; i < sizeof times / sizeof times[0]; i++) {
            axis.from_ms = times[i] == 0 ? axis.from_ms : min_of(axis.from_ms, times[i]);
            axis.to_ms = max_of(axis.to_ms, times[i]);
        }
    }
    axis.from_ms = min_of(axis.from_ms, axis.to_ms);
    return axis;
}

static double percent_of(struct axis axis, uint64_t ms)
{
    const uint64_t within = min_of(max_of(ms, axis.from_ms), axis.to_ms) - axis.from_ms;
    return 99 * (double)within / (double)max_of(1, axis.to_ms - axis.from_ms);
}

static void put_bar(struct wire_buffer *b, const char *class, double from, double to)
{
    const double visible = 0.5;
    wire_printf(b, "<line class=\"%s\" x1=\"%.2f%%\" x2=\"%.2f%%\" y1=\"50%%\" y2=\"50%%\"/>",
                class, from, to > from + visible ? to : from + visible);
}

static void put_bars(struct wire_buffer *b, const struct timeline_turn *turn, struct axis axis)
{
    enum { UNKNOWN_PERCENT = 5 }; /* The length of a wait whose end isn't known. */
    const double asked = percent_of(axis, turn->asked_ms),
                 granted = percent_of(axis, turn->granted_ms);
    const double ended = percent_of(axis, lasts(turn) ? axis.to_ms : turn->ended_ms);
    HTML(b, "<svg aria-hidden=\"true\">");
    if (turn->state == TURN_GAVE_UP) {
        put_bar(b, "line1 open", asked,
                asked + UNKNOWN_PERCENT < 100 ? asked + UNKNOWN_PERCENT : 100);
    } else if (turn->state == TURN_WAITS) {
        put_bar(b, "line1", asked, ended);
    } else {
        if (turn->asked_ms != 0 && turn->asked_ms < turn->granted_ms) {
            put_bar(b, "line1", asked, granted);
        }
        put_bar(b, "line0", granted, ended);
    }
    HTML(b, "</svg>");
}

static void put_span(struct wire_buffer *b, uint64_t from_ms, uint64_t to_ms)
{
    if (from_ms == 0) {
        HTML(b, "not known");
    } else {
        html_duration(b, to_ms > from_ms ? to_ms - from_ms : 0);
    }
}

static void put_turn(const struct view *v, struct wire_buffer *b, const struct timeline_turn *turn,
                     struct axis axis)
{
    static const char *const outcomes[] = {[TURN_WAITS] = "still waits",
                                           [TURN_GAVE_UP] = "left the queue",
                                           [TURN_HOLDS] = "still holds it",
                                           [TURN_RELEASED] = "released",
                                           [TURN_LOST] = "<strong>session expired</strong>"};
    const uint64_t now_ms = v->source->now_ms;
    const bool got_it = turn->state != TURN_WAITS && turn->state != TURN_GAVE_UP;
    HTML(b, "<tr><th scope=\"row\">");
    put_past_session(v, b, turn->session);
    frame_put_principal(b, bytes_of(turn->principal, turn->principal_size));
    HTML(b, "</th><td>");
    put_span(b, turn->state == TURN_GAVE_UP ? 0 : turn->asked_ms,
             got_it ? turn->granted_ms : now_ms);
    if (turn->asked_ms != 0) {
        HTML(b, " <small>");
        html_clock(b, turn->asked_ms);
        HTML(b, "</small>");
    }
    HTML(b, "</td><td>");
    if (got_it) {
        put_span(b, turn->granted_ms, lasts(turn) ? now_ms : turn->ended_ms);
    } else {
        HTML(b, "\xe2\x80\x93");
    }
    wire_printf(b, " <small>%s</small>", outcomes[turn->state]);
    HTML(b, "</td><td>");
    put_bars(b, turn, axis);
    HTML(b, "</td></tr>\n");
}

struct wait_search {
    uint64_t since_ms;
    bool found;
};

static void check_claim(void *context, struct bytes path, const struct lease_claim *claim)
{
    (void)path;
    struct wait_search *search = context;
    search->found |= !claim->held && claim->since_wall_ms == search->since_ms;
}

static bool still_waits(void *context, uint64_t session, uint64_t since_ms)
{
    const struct view *v = context;
    struct wait_search search = {.since_ms = since_ms};
    lease_session_claims(v->source->state, session, &v->name, HANDLES_CHECKED, check_claim,
                         &search);
    return search.found;
}

static void put_timeline(struct view *v, struct wire_buffer *b)
{
    struct timeline *t = &((struct lock_page *)v->own)->timeline;
    struct lease_claim claims[TIMELINE_CLAIMS];
    uint32_t count = 0;
    bool more = false;
    (void)lease_claims(v->source->state, v->name, /* skip= */ 0, TIMELINE_CLAIMS, claims, &count,
                       &more);
    timeline_finish(t, claims, count, still_waits, v);
    const bool shortened = timeline_shorten(t) || t->events_count == TIMELINE_EVENTS;
    const struct axis axis = axis_of(t->turns, t->turns_count, v->source->now_ms);
    HTML(b, "<section>\n<h2>Timeline</h2>\n");
    if (t->turns_count == 0) {
        HTML(b, "<p>The recent history has no holder of this lock.</p>\n");
        history_put_reach(v, b);
        HTML(b, "</section>\n");
        return;
    }
    HTML(b, "<table class=\"timeline\">\n<thead><tr><th scope=\"col\">Session</th>"
            "<th scope=\"col\"><span class=\"line1\">Waited</span></th>"
            "<th scope=\"col\"><span class=\"line0\">Held</span></th>"
            "<th scope=\"col\"><span class=\"axis\"><span>");
    put_age(v, b, axis.from_ms);
    HTML(b, " ago</span> <span>");
    if (axis.to_ms >= v->source->now_ms) {
        HTML(b, "now");
    } else {
        html_duration(b, axis.to_ms - axis.from_ms);
        HTML(b, " later");
    }
    HTML(b, "</span></span></th></tr></thead>\n<tbody>\n");
    for (uint32_t i = 0; i < t->turns_count; i++) {
        put_turn(v, b, &t->turns[i], axis);
    }
    end_table(b);
    wire_printf(b, "<p class=\"more\">%s<a href=\"", shortened ? "Some turns are left out. " : "");
    frame_put_url(b, v->frame, "history/", v->name);
    HTML(b, "?show=locks\">All events of this lock</a></p>\n</section>\n");
}

/* --------------------------------------------------------------------- view */

static bool take_event(void *context, const struct lease_event *event)
{
    struct view *v = context;
    const struct lease_reader *reader = &v->source->reader;
    v->more = reader->is_listed(reader->context, event->acl_read) &&
              !timeline_add(&((struct lock_page *)v->own)->timeline, event);
    return !v->more;
}

static void begin(struct view *v)
{
    struct lock_page *page = v->own;
    page->cursor = lease_history_cursor_after(UINT64_MAX);
    (void)view_read_number(v, v->url.after, &page->skip);
}

static bool search(struct view *v)
{
    struct lock_page *page = v->own;
    return lease_browse_history(v->source->state, &page->cursor, v->name, /* below= */ false,
                                take_event, v) &&
           !v->more;
}

static void print(struct view *v, struct wire_buffer *b)
{
    struct lease_locked_node node;
    const bool claimed = lease_locked_node(v->source->state, v->name, &node);
    v->is_cut = false; /* Only the queue has pages. */
    put_node_heading(v, b);
    if (claimed) {
        put_leader(v, b, &node);
        put_queue(v, b, &node);
    } else {
        HTML(b, "<section>\n<p>No client holds or awaits this lock.</p>\n</section>\n");
    }
    put_timeline(v, b);
    begin_commands(b);
    if (claimed && node.lock.has_holder && !node.lock.holder.delayed) {
        put_end_command(v, b,
                        node.lock.held > 1 ? "If the oldest holder hangs" : "If the holder hangs",
                        node.lock.holder.session);
    }
    put_node_command(b, "Print the holders and the queue", "locks", v->name, "");
    end_commands(b);
}

const struct view_type lock_view = {.prefix = "/lock/",
                                    .title = "Lock",
                                    .tab = FRAME_LOCKS,
                                    .method = OP_LOCK_LIST,
                                    .names_node = true,
                                    .own_size = sizeof(struct lock_page),
                                    .begin = begin,
                                    .search = search,
                                    .print = print};
