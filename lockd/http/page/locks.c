/* SPDX-License-Identifier: Apache-2.0
 *
 * locks.c -- the locks and sessions that matter most.
 *
 * An operator looks for what is stuck: locks for which others wait, locks that a client has
 * held for suspiciously long, and clients that don't renew their leases.
 */
#include "lockd/http/page/internal.h"

#include <inttypes.h>

/* Ends a sentence that says where the rest of a table is. */
static void put_rest(struct wire_buffer *b, const struct page *page, const char *view,
                     const char *command)
{
    if (page->frame.has_views) {
        wire_printf(b, "<a href=\"./%s\">See all</a></p>\n", view);
    } else {
        wire_printf(b, "<code>%s</code> lists all.</p>\n", command);
    }
}

/* ------------------------------------------------------------------------- locks */

static void put_holder(struct wire_buffer *b, const struct page *page,
                       const struct wire_overview_lock *lock)
{
    const struct wire_overview_claim *holder = &lock->holder;
    if (!lock->has_holder) {
        HTML(b, "<td>no client: all locks are closed for a while</td>");
        return;
    }
    HTML(b, "<td>");
    /* A holder that has failed has no page any more. */
    const struct frame unlinked = {.has_views = false};
    frame_put_session(b, holder->delayed ? &unlinked : &page->frame, holder->session,
                      holder->label);
    wire_printf(b, " %s ", holder->delayed ? "failed" : "for");
    html_since(b, page->now_ms, holder->for_ms);
    if (holder->delayed) {
        HTML(b, " ago; the lock opens after its lock-delay");
    }
    if (lock->holders > 1) {
        HTML(b, ", and ");
        html_count(b, lock->holders - 1);
        HTML(b, " more");
    }
    frame_put_principal(b, holder->principal);
    HTML(b, "</td>");
}

/* The number of waiters and, for `queue`, the first of them. */
static void put_waiters(struct wire_buffer *b, const struct page *page,
                        const struct wire_overview_lock *lock, bool queue)
{
    HTML(b, "<td>");
    if (lock->waiters == 0) {
        HTML(b, "no client");
    } else {
        html_count(b, lock->waiters);
        wire_printf(b, " client%s", lock->waiters == 1 ? "" : "s");
    }
    for (uint32_t i = 0; queue && i < lock->queue_count; i++) {
        const struct wire_overview_claim *waiter = &lock->queue[i];
        HTML(b, "<span class=\"waiter\">");
        frame_put_session(b, &page->frame, waiter->session, waiter->label);
        HTML(b, " for ");
        html_since(b, page->now_ms, waiter->for_ms);
        HTML(b, "</span>");
    }
    HTML(b, "</td>");
}

/* Appends a table of the first locks, and returns how many there are in it. */
static uint32_t put_table(struct wire_buffer *b, const struct page *page,
                          const struct wire_overview_lock *locks, uint32_t count, bool queues)
{
    HTML(b, "<table class=\"locks\">\n<thead><tr><th scope=\"col\">Lock</th>"
            "<th scope=\"col\">Held by</th><th scope=\"col\">Waiting</th></tr></thead>\n"
            "<tbody>\n");
    uint32_t shown = 0;
    while (shown < count && shown < PAGE_ROWS_MAX && !page_is_full(b)) {
        const struct wire_overview_lock *lock = &locks[shown++];
        HTML(b, "<tr><th scope=\"row\">");
        frame_put_node(b, &page->frame, "lock/", lock->name);
        HTML(b, "</th>");
        put_holder(b, page, lock);
        put_waiters(b, page, lock, queues);
        HTML(b, "</tr>\n");
    }
    HTML(b, "</tbody>\n</table>\n");
    return shown;
}

/* Do access lists hide locks or sessions?  The counts include all of them, the lists only those
 * that the page's principal may see. */
static bool is_denied(const struct page *page)
{
    const struct wire_status *status = page->status;
    const struct wire_overview *overview = page->overview;
    return overview != NULL &&
           (overview->partial || (status->locks_held > 0 && overview->held_count == 0) ||
            (status->locks_waiting > 0 && overview->awaited_count == 0));
}

/* Says that the page may lack locks and sessions, and how to change that. */
static void put_denied(struct wire_buffer *b, const struct page *page)
{
    HTML(b, "<section class=\"note\">\n"
            "<h2>Some locks and sessions are hidden from this page</h2>\n"
            "<p>Access lists protect them.");
    if (page->frame.principal != NULL) {
        HTML(b, " This page reads as the principal <code>");
        html_text(b, wire_word(page->frame.principal));
        HTML(b, "</code>: add a line with that name to the lists that may read them. "
                "<code>lockctl acl get NAME</code> prints the lists of a lock.");
    }
    HTML(b, "</p>\n</section>\n");
}

static void put_awaited(struct wire_buffer *b, const struct page *page)
{
    static const char heading[] = "Locks that others wait for";
    const struct wire_overview *overview = page->overview;
    const uint64_t waiting = page->status->locks_waiting;
    if (waiting == 0) {
        page_put_quiet(b, heading, "none");
        return;
    }
    wire_printf(b, "<section>\n<h2>%s</h2>\n", heading);
    HTML(b, "<p>");
    html_count(b, waiting);
    wire_printf(b, " request%s", waiting == 1 ? " waits" : "s wait");
    if (overview != NULL && overview->awaited_count > 0) {
        HTML(b, " in all. The longest waits come first.");
        if (page->frame.has_views) {
            HTML(b, " <a href=\"./deadlocks\">Look for deadlocks</a>");
        }
        HTML(b, "</p>\n");
        if (put_table(b, page, overview->awaited, overview->awaited_count, /* queues= */ true) <
            overview->awaited_count) {
            HTML(b, "<p class=\"more\">There are more. ");
            put_rest(b, page, "locks?show=waiting", "lockctl locks");
        }
    } else {
        HTML(b, " for locks that this page can't show.</p>\n");
    }
    HTML(b, "</section>\n");
}

static void put_held(struct wire_buffer *b, const struct page *page)
{
    static const char heading[] = "Locks held for longest";
    const struct wire_overview *overview = page->overview;
    const uint64_t held = page->status->locks_held;
    if (held == 0) {
        page_put_quiet(b, heading, "none");
        return;
    }
    wire_printf(b, "<section>\n<h2>%s</h2>\n", heading);
    if (overview == NULL || overview->held_count == 0) {
        HTML(b, "<p>This page can't show ");
        html_count(b, held);
        HTML(b, " of them.</p>\n</section>\n");
        return;
    }
    const uint32_t shown = put_table(b, page, overview->held, overview->held_count,
                                     /* queues= */ false);
    if (held > shown) {
        HTML(b, "<p class=\"more\">These are the first of ");
        html_count(b, held);
        HTML(b, ". ");
        put_rest(b, page, "locks", "lockctl locks");
    }
    HTML(b, "</section>\n");
}

void page_put_locks(struct wire_buffer *b, const struct page *page)
{
    if (is_denied(page)) {
        put_denied(b, page);
    }
    put_awaited(b, page);
    put_held(b, page);
}

/* ---------------------------------------------------------------------- sessions */

/* Has the client missed a KeepAlive?  Clients renew a lease when a third of it has passed. */
static bool is_overdue(const struct wire_overview_session *session)
{
    return session->left_ms < session->lease_ms / 2;
}

static void put_session(struct wire_buffer *b, const struct page *page,
                        const struct wire_overview_session *session)
{
    HTML(b, "<tr><th scope=\"row\">");
    frame_put_session(b, &page->frame, session->session, session->label);
    frame_put_principal(b, session->principal);
    HTML(b, "</th><td>");
    html_duration(b, session->left_ms);
    HTML(b, " <small>of ");
    html_duration(b, session->lease_ms);
    HTML(b, "</small></td><td>");
    html_count(b, session->held);
    HTML(b, "</td><td>");
    html_count(b, session->waiting);
    HTML(b, "</td></tr>\n");
}

static void begin_sessions(struct wire_buffer *b, const char *heading)
{
    wire_printf(b, "<section>\n<h2>%s</h2>\n", heading);
    HTML(b, "<p>These clients have not renewed their leases in time. Are they running?</p>\n"
            "<table class=\"sessions\">\n<thead><tr><th scope=\"col\">Client</th>"
            "<th scope=\"col\">Lease left</th><th scope=\"col\">Locks held</th>"
            "<th scope=\"col\">Awaited</th></tr></thead>\n<tbody>\n");
}

void page_put_sessions(struct wire_buffer *b, const struct page *page)
{
    static const char heading[] = "Sessions about to expire";
    const struct wire_overview *overview = page->overview;
    if (overview == NULL || !overview->has_sessions) {
        return; /* Only the master knows when leases end. */
    }
    uint32_t shown = 0;
    bool more = false;
    for (uint32_t i = 0; i < overview->sessions_count; i++) {
        if (!is_overdue(&overview->sessions[i])) {
            continue;
        }
        if (shown == PAGE_ROWS_MAX || page_is_full(b)) {
            more = true;
            break;
        }
        if (shown++ == 0) {
            begin_sessions(b, heading);
        }
        put_session(b, page, &overview->sessions[i]);
    }
    if (shown > 0) {
        HTML(b, "</tbody>\n</table>\n");
        if (more) {
            HTML(b, "<p class=\"more\">There are more. ");
            put_rest(b, page, "sessions", "lockctl sessions");
        }
        HTML(b, "</section>\n");
    } else {
        page_put_quiet(b, heading, more ? "more than fit on this page" : "none");
    }
}
