/* SPDX-License-Identifier: Apache-2.0
 *
 * page.c -- the document: the verdict with what to do, the figures, and how they are framed.
 */
#include "lockd/http/page/internal.h"

#include "libclient/shared/health/health.h"

#include <inttypes.h>
#include <string.h>

/* How often browsers load the page again.  If there is work to do, its effect shows sooner. */
enum { CALM_REFRESH_S = 10, ALERT_REFRESH_S = 5 };

/* How a verdict looks.  Sign and shape differ, too, because not everyone sees the colours. */
struct look {
    const char *class;
    const char *sign;
    const char *icon;     /* SVG, 16 by 16. */
    const char *findings; /* Their heading. */
};

#define TO_DO "What is wrong, and what to do"
#define TO_KNOW "Worth knowing"

#define DISC(colour) "<circle cx='8' cy='8' r='8' fill='" colour "'/>"
#define TRIANGLE(colour) "<path d='M8 0l8 16H0z' fill='" colour "'/>"
#define SQUARE(colour) "<path d='M0 0h16v16H0z' fill='" colour "'/>"
#define LINE(path) "<path d='" path "' fill='none' stroke='#fff' stroke-width='2'/>"

static const struct look looks[] = {
    [HEALTH_HEALTHY] = {"healthy", "\xe2\x9c\x93", DISC("#188038") LINE("M4 8l3 3 5-6"),
                        TO_KNOW},
    [HEALTH_WEAK] = {"weak", "!", TRIANGLE("#b06000") LINE("M8 5v6M8 12v2"), TO_DO},
    [HEALTH_DOWN] = {"down", "\xe2\x9c\x95", SQUARE("#c5221f") LINE("M4 4l8 8M12 4l-8 8"),
                     TO_DO},
    [HEALTH_FORMING] = {"neutral", "\xe2\x80\xa6", DISC("#5f6368") LINE("M3 8h2M7 8h2M11 8h2"),
                        "What it waits for"},
    [HEALTH_FOLLOWER] = {"neutral", "\xe2\x86\x92", DISC("#5f6368") LINE("M3 8h9M8 4l4 4-4 4"),
                         TO_KNOW},
    /* Clients that reach this replica find no master, either. */
    [HEALTH_NO_MASTER] = {"down", "?", SQUARE("#c5221f") LINE("M8 3v7M8 11v2"), TO_DO},
};

static bool is_calm(enum health_verdict verdict)
{
    return verdict == HEALTH_HEALTHY || verdict == HEALTH_FOLLOWER;
}

/* ------------------------------------------------------------------- the verdict */

/* Appends the icon as a URL that contains it. */
static void put_icon(struct wire_buffer *b, const char *icon)
{
    HTML(b, "data:image/svg+xml,%3Csvg%20xmlns='http://www.w3.org/2000/svg'%20"
            "viewBox='0%200%2016%2016'%3E");
    for (; *icon != '\0'; icon++) {
        const bool plain = strchr(" <>#", *icon) == NULL;
        wire_printf(b, plain ? "%c" : "%%%02X", (unsigned char)*icon);
    }
    HTML(b, "%3C/svg%3E");
}

static void put_head(struct wire_buffer *b, const struct page *page,
                     enum health_verdict verdict)
{
    frame_begin_head(b);
    if (!page->still) {
        wire_printf(b, "<meta http-equiv=\"refresh\" content=\"%d\" />\n",
                    is_calm(verdict) ? CALM_REFRESH_S : ALERT_REFRESH_S);
    }
    wire_printf(b, "<title>%s \xe2\x80\x93 ", health_word(verdict));
    html_text(b, page->status->cell);
    HTML(b, " \xe2\x80\x93 lockd</title>\n<link rel=\"icon\" href=\"");
    put_icon(b, looks[verdict].icon);
    HTML(b, "\" />\n");
    frame_begin_body(b, &page->frame, FRAME_OVERVIEW);
}

static void put_master_link(struct wire_buffer *b, const struct page *page)
{
    const struct wire_status *status = page->status;
    if (status->serving || status->master == 0 || status->master == status->replica) {
        return;
    }
    if (page->master_url != NULL) {
        HTML(b, "<p><a class=\"go\" href=\"");
        html_text(b, wire_word(page->master_url));
        wire_printf(b, "\">Open the page of replica %" PRIu64 ", the master</a></p>\n",
                    status->master);
    } else if (status->master_address.size > 0) {
        wire_printf(b, "<p>Replica %" PRIu64 ", the master, serves clients at ",
                    status->master);
        html_name(b, status->master_address);
        HTML(b, ".</p>\n");
    }
}

/* What the master's verdict means for the operator, in one sentence.  NULL: the summary says
 * it. */
static const char *meaning_of(const struct wire_status *status, const struct health *health)
{
    const enum health_verdict verdict = health->verdict;
    const bool spare = status->survives > 0;
    if (verdict == HEALTH_HEALTHY && health->group_count > 0) {
        return "This cell is well, but its group needs a look.";
    }
    if (verdict == HEALTH_HEALTHY) {
        return spare ? "All is well." : "All is well, but there is no spare replica.";
    }
    if (verdict != HEALTH_WEAK) {
        return NULL;
    }
    if (!spare && health_allowed_failures(status) > 0) {
        return "It works, but it stops if one more replica fails.";
    }
    if (status->closed_ms > 0) {
        return "It works, but grants no locks yet.";
    }
    return status->low_space || status->low_memory
               ? "It works, but refuses writes that need space."
               : "It works, but not all replicas do.";
}

static void put_verdict(struct wire_buffer *b, const struct page *page,
                        const struct health *health)
{
    const struct look *look = &looks[health->verdict];
    wire_printf(b, "<header class=\"%s\" id=\"content\">\n<h1><small>Cell ", look->class);
    html_name(b, page->status->cell);
    wire_printf(b, "</small> <span aria-hidden=\"true\">%s</span> %s</h1>\n", look->sign,
                health_word(health->verdict));
    const char *meaning = meaning_of(page->status, health);
    if (meaning != NULL) {
        wire_printf(b, "<p class=\"meaning\">%s</p>\n", meaning);
    }
    wire_printf(b, "<p class=\"%s\">", meaning == NULL ? "summary meaning" : "summary");
    html_text(b, wire_word(health->summary));
    HTML(b, "</p>\n");
    put_master_link(b, page);
    if (page->status->group.size > 0) {
        HTML(b, "<p class=\"source\">Group ");
        html_name(b, page->status->group);
        wire_printf(b, ", map %" PRIu64 ". This page shows only the names in this cell.</p>\n",
                    page->status->group_epoch);
    }
    wire_printf(b, "<p class=\"source\">Replica %" PRIu64 ", ", page_replica(page));
    if (page->own != NULL) {
        wire_printf(b, "as reported by the master, replica %" PRIu64 ", ", page->status->replica);
    }
    html_clock(b, page->now_ms);
    HTML(b, ". ");
    if (page->still) {
        HTML(b, "This page is paused. <a href=\"./\">Resume refreshing</a>");
    } else {
        wire_printf(b, "Refreshed every %d&#160;s. <a href=\"?" PAGE_STILL_QUERY "\">Stop</a>",
                    is_calm(health->verdict) ? CALM_REFRESH_S : ALERT_REFRESH_S);
    }
    HTML(b, "</p>\n</header>\n<main>\n");
}

void page_put_finding(struct wire_buffer *b, const struct health_finding *finding)
{
    const struct bytes text = wire_word(finding->text);
    const size_t end = finding->command != 0 ? finding->command : text.size;
    HTML(b, "<li>");
    if (finding->replica != 0) {
        wire_printf(b, "<strong>Replica %" PRIu64 "</strong> ", finding->replica);
    }
    html_advice(b, bytes_of(text.chars, end));
    if (finding->command != 0) {
        HTML(b, "<code>");
        html_text(b, bytes_of(text.chars + end, text.size - end));
        HTML(b, "</code>");
    }
    HTML(b, "</li>\n");
}

/* What can be repaired with a command comes first, then what concerns the whole cell. */
static int rank_of(const struct health_finding *finding)
{
    return finding->command != 0 ? 0 : finding->replica == 0 ? 1 : 2;
}

static void put_findings(struct wire_buffer *b, const struct health *health)
{
    if (health->count == 0) {
        return;
    }
    wire_printf(b, "<section class=\"findings\">\n<h2>%s</h2>\n<ul>\n",
                looks[health->verdict].findings);
    uint32_t shown = 0;
    for (int rank = 0; rank <= 2; rank++) {
        for (uint32_t i = 0; i < health->count && !page_is_full(b); i++) {
            if (rank_of(&health->findings[i]) == rank) {
                page_put_finding(b, &health->findings[i]);
                shown++;
            }
        }
    }
    HTML(b, "</ul>\n");
    if (shown < health->count) {
        wire_printf(b, "<p>%" PRIu32 " more: see <code>lockctl health</code></p>\n",
                    health->count - shown);
    }
    HTML(b, "</section>\n");
}

/* ------------------------------------------------------------------- the figures */

/* Begin and end a figure with its name. */
static void begin_figure(struct wire_buffer *b, const char *name)
{
    wire_printf(b, "<div><dt>%s</dt><dd>", name);
}

static void end_figure(struct wire_buffer *b)
{
    HTML(b, "</dd></div>\n");
}

static void put_count(struct wire_buffer *b, const char *name, uint64_t count)
{
    begin_figure(b, name);
    html_count(b, count);
    end_figure(b);
}

static void put_bytes(struct wire_buffer *b, const char *name, uint64_t bytes)
{
    begin_figure(b, name);
    html_bytes(b, bytes);
    end_figure(b);
}

/* How long the client has waited that waits for longest. */
static uint64_t longest_wait_ms(const struct wire_overview *overview)
{
    uint64_t ms = 0;
    for (uint32_t i = 0; i < overview->awaited_count; i++) {
        const struct wire_overview_lock *lock = &overview->awaited[i];
        ms = lock->queue_count > 0 && lock->queue[0].for_ms > ms ? lock->queue[0].for_ms : ms;
    }
    return ms;
}

/* The few figures that an operator asks for first. */
static void put_figures(struct wire_buffer *b, const struct page *page)
{
    const struct wire_status *status = page->status;
    HTML(b, "<dl class=\"figures\">\n");
    if (status->survives_known) {
        begin_figure(b, "Failures it survives");
        wire_printf(b, "%" PRIu64 " <small>of %" PRIu64 "</small>", status->survives,
                    health_allowed_failures(status));
        end_figure(b);
    } else {
        begin_figure(b, "Age of this state");
        if (status->has_age) {
            html_since(b, page->now_ms, status->age_ms);
        } else {
            HTML(b, "<small>not known</small>");
        }
        end_figure(b);
    }
    put_count(b, "Sessions", status->sessions);
    put_count(b, "Locks held", status->locks_held);
    begin_figure(b, "Longest wait for a lock");
    if (status->locks_waiting == 0) {
        HTML(b, "none");
    } else if (page->overview != NULL && page->overview->awaited_count > 0) {
        html_duration(b, longest_wait_ms(page->overview));
    } else {
        HTML(b, "<small>not known</small>");
    }
    end_figure(b);
    HTML(b, "</dl>\n");
}

static void put_space(struct wire_buffer *b, const struct page *page)
{
    const struct page_space *space = &page->space;
    if (space->memory_limit == 0 && !space->has_disk && space->store == 0) {
        return;
    }
    wire_printf(b, "<section>\n<h2>Space <small>at replica %" PRIu64 "</small></h2>\n",
                page_replica(page));
    HTML(b, "<dl class=\"counts\">\n");
    if (space->memory_limit > 0) {
        begin_figure(b, "Memory free");
        html_bytes(b, space->memory_free);
        HTML(b, " <small>of ");
        html_bytes(b, space->memory_limit);
        HTML(b, "</small>");
        end_figure(b);
    }
    if (space->has_disk) {
        begin_figure(b, "Disk free");
        html_bytes(b, space->disk_free);
        HTML(b, " <small>reserve ");
        html_bytes(b, space->disk_reserve);
        HTML(b, "</small>");
        end_figure(b);
    }
    if (space->store > 0) {
        put_bytes(b, "Store on disk", space->store);
    }
    HTML(b, "</dl>\n</section>\n");
}

static void put_counts(struct wire_buffer *b, const struct page *page)
{
    const struct wire_status *status = page->status;
    const struct wire_overview *overview = page->overview;
    wire_printf(b, "<section>\n<h2>Counts <small>at replica %" PRIu64 "</small></h2>\n",
                status->replica);
    HTML(b, "<dl class=\"counts\">\n");
    put_count(b, "Files and directories", status->nodes);
    put_bytes(b, "Their content", status->content_bytes);
    put_count(b, "Clients that wait for locks", status->locks_waiting);
    put_count(b, "Locks closed after a failure", status->locks_delayed);
    put_count(b, "Watches", status->watches);
    put_bytes(b, "State in memory", status->memory_bytes);
    if (overview != NULL && overview->has_totals) {
        put_count(b, "Reads answered", overview->totals.reads);
        put_count(b, "Writes answered", overview->totals.writes);
        begin_figure(b, "Running for");
        html_since(b, page->now_ms, overview->totals.counted_ms);
        end_figure(b);
    }
    HTML(b, "</dl>\n</section>\n");
}

/* ------------------------------------------------------------------ the document */

void page_put_quiet(struct wire_buffer *b, const char *heading, const char *text)
{
    wire_printf(b, "<section class=\"quiet\">\n<h2>%s</h2>\n<p>%s</p>\n</section>\n", heading,
                text);
}

static void put_footer(struct wire_buffer *b, const struct page *page)
{
    HTML(b, "</main>\n<footer>\n<p>lockd ");
    html_text(b, page->status->version);
    HTML(b, ", cell id ");
    html_text(b, page->status->cell_id);
    wire_printf(b, ", epoch %" PRIu64 ", revision ", page->status->epoch);
    html_count(b, page->status->revision);
    if (!page->frame.has_views) {
        HTML(b, ". To see files, history, all locks and sessions here, set <code>browse</code> in "
                "<code>http</code>; see lockd.conf(5).");
    }
    HTML(b, "</p>\n</footer>\n</body>\n</html>\n");
}

void page_print(struct wire_buffer *b, const struct page *page)
{
    struct health health = {.count = 0};
    if (page->own != NULL) {
        const struct health_answer answers[] = {{.status = page->status}, {.status = page->own}};
        health_judge_cell(&health, page->status, answers, sizeof answers / sizeof answers[0]);
    } else {
        health_judge_replica(&health, page->status);
    }
    put_head(b, page, health.verdict);
    put_verdict(b, page, &health);
    put_findings(b, &health);
    /* Without a state there is nothing to count. */
    const bool has_state = !wire_is_forming(page->status) && !page->status->stateless;
    if (has_state) {
        put_figures(b, page);
    }
    page_put_replicas(b, page);
    if (has_state) {
        page_put_charts(b, page);
        page_put_locks(b, page);
        page_put_sessions(b, page);
        page_put_quotas(b, page);
        page_put_reservations(b, page);
        page_put_masters(b, page);
        put_counts(b, page);
        put_space(b, page);
    }
    put_footer(b, page);
    b->failed |= health.failed;
    health_free(&health);
}
