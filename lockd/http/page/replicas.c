/* SPDX-License-Identifier: Apache-2.0
 *
 * replicas.c -- the members of the cell, and its recent masters.
 *
 * The master knows how all members are.  Another replica knows from whom it receives messages.
 */
#include "lockd/http/page/internal.h"

#include "libclient/shared/health/health.h"

#include <inttypes.h>

enum { HOUR_MS = 60 * 60 * 1000, MANY_CHANGES = 3 };

/* A replica that isn't the master knows only its own role and which replica is the master. */
static struct bytes role_of(const struct wire_status *status, const struct wire_member *m)
{
    if (m->id == status->master) {
        return wire_word("master");
    }
    if (status->serving && health_is_silent(status, m)) {
        return wire_word("no contact");
    }
    if (m->learner) {
        return wire_word(m->read_replica ? "read replica" : "no vote yet");
    }
    if (m->id == status->replica) {
        return status->role;
    }
    return wire_word(status->serving ? "follower" : "");
}

/* The first cell of a row: number, role and address. */
static void begin_member(struct wire_buffer *b, const struct wire_status *status,
                         const struct wire_member *m)
{
    const bool silent = status->serving && health_is_silent(status, m);
    wire_printf(b, "<tr%s><th scope=\"row\">Replica %" PRIu64 " <b>",
                silent ? " class=\"bad\"" : "", m->id);
    html_text(b, role_of(status, m));
    HTML(b, "</b> <small>");
    html_name(b, m->client.size > 0 ? m->client : m->peer);
    HTML(b, "</small></th>");
}

static void put_contact(struct wire_buffer *b, const struct page *page,
                        const struct wire_member *m)
{
    const struct wire_status *status = page->status;
    const bool follows = !status->serving && status->master != 0;
    if (m->id == page_replica(page)) {
        HTML(b, "<td>this one</td>");
    } else if (m->id == status->replica) {
        HTML(b, "<td>just now</td>");
    } else if (wire_is_forming(status)) {
        HTML(b, "<td>not known</td>");
    } else if (follows && m->id != status->master) {
        HTML(b, "<td>only the master knows</td>"); /* Followers seldom talk to each other. */
    } else if (!m->heard) {
        HTML(b, "<td>none</td>");
    } else {
        HTML(b, "<td>");
        html_since(b, page->now_ms, m->heard_ms_ago);
        HTML(b, " ago</td>");
    }
}

/* What only the master knows of all members. */
static void put_condition(struct wire_buffer *b, const struct wire_member *m)
{
    if (!m->heard || m->durable_slot == 0) {
        HTML(b, "<td>not known</td><td>not known</td><td>not known</td>");
        return;
    }
    HTML(b, "<td>");
    if (m->behind <= 1) {
        HTML(b, "none"); /* The newest entry is usually on its way. */
    } else {
        html_count(b, m->behind);
        HTML(b, " entries");
    }
    wire_printf(b, "</td><td>%s ", m->low_space ? "<strong>disk nearly full</strong>," : "");
    html_duration(b, m->disk_ms);
    wire_printf(b, "</td><td>%s</td>", m->low_memory ? "<strong>short</strong>" : "enough");
}

void page_put_replicas(struct wire_buffer *b, const struct page *page)
{
    const struct wire_status *status = page->status;
    HTML(b, "<section>\n<h2>Replicas</h2>\n");
    if (status->members_count == 0) {
        HTML(b, "<p>This replica doesn't know the members of the cell yet.</p>\n</section>\n");
        return;
    }
    wire_printf(b, "<table class=\"%s\">\n", status->serving ? "replicas" : "contacts");
    HTML(b, "<thead><tr><th scope=\"col\">Replica</th><th scope=\"col\">Last message</th>");
    if (status->serving) {
        HTML(b, "<th scope=\"col\">Lag</th><th scope=\"col\">Slowest disk write</th>"
                "<th scope=\"col\">Memory</th>");
    }
    HTML(b, "</tr></thead>\n<tbody>\n");
    for (uint32_t i = 0; i < status->members_count; i++) {
        const struct wire_member *m = &status->members[i];
        begin_member(b, status, m);
        put_contact(b, page, m);
        if (status->serving) {
            put_condition(b, m);
        }
        HTML(b, "</tr>\n");
    }
    HTML(b, "</tbody>\n</table>\n</section>\n");
}

/* ---------------------------------------------------------------------- masters */

/* How often the master changed within the last hour. */
static unsigned count_recent_changes(const struct wire_overview *overview, uint64_t now_ms)
{
    unsigned changes = 0;
    for (uint32_t i = 0; i < overview->masters_count; i++) {
        /* The first master of a cell replaced no other. */
        const bool first = i + 1 == overview->masters_count && i + 1 < WIRE_OVERVIEW_MASTERS;
        const uint64_t since_ms = overview->masters[i].since_ms;
        changes += !first && since_ms != 0 && since_ms + HOUR_MS > now_ms;
    }
    return changes;
}

void page_put_masters(struct wire_buffer *b, const struct page *page)
{
    const struct wire_overview *overview = page->overview;
    if (overview == NULL || overview->masters_count == 0) {
        return;
    }
    HTML(b, "<section>\n<h2>Recent masters</h2>\n");
    const unsigned changes = count_recent_changes(overview, page->now_ms);
    if (changes >= MANY_CHANGES) {
        wire_printf(b,
                    "<p>%u changes within an hour. The log of each replica that "
                    "was the master says why, after <code>no longer master</code>.</p>\n",
                    changes);
    }
    HTML(b,
         "<table class=\"masters\">\n<thead><tr><th scope=\"col\">Master</th>"
         "<th scope=\"col\">Elected</th><th scope=\"col\">Epoch</th></tr></thead>\n<tbody>\n");
    for (uint32_t i = 0; i < overview->masters_count; i++) {
        const struct wire_overview_master *master = &overview->masters[i];
        wire_printf(b, "<tr><th scope=\"row\">Replica %" PRIu64 "</th><td>", master->replica);
        if (master->since_ms == 0) {
            HTML(b, "not known");
        } else {
            html_since(b, page->now_ms,
                       page->now_ms > master->since_ms ? page->now_ms - master->since_ms : 0);
            HTML(b, " ago");
        }
        wire_printf(b, "</td><td>%" PRIu64 "</td></tr>\n", master->epoch);
    }
    HTML(b, "</tbody>\n</table>\n</section>\n");
}
