/* SPDX-License-Identifier: Apache-2.0
 *
 * report.c -- passes the writer's reports to the service.
 */
#include "lockd/loop/internal.h"

#include "lockd/os/clock.h"
#include "lockd/os/trace.h"
#include "paxos/base/min_max.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

/* The store is unreliable now.  Nothing that relies on it may be sent any more. */
__attribute__((noreturn)) static void exit_failed(const char *reason)
{
    trace_event(TRACE_ERROR, "store.failed", trace_text("reason", reason),
                trace_text("consequence", "this replica stops"));
    _exit(1);
}

bool loop_is_short(const struct loop *l, enum paxos_shortage low, uint64_t free_bytes,
                   uint64_t reserve)
{
    const bool was_low = (l->shortages & low) != 0;
    return free_bytes < (was_low ? reserve + reserve / 4 : reserve);
}

bool loop_report_free(struct loop *l, enum paxos_shortage low, enum paxos_shortage critical,
                      uint64_t free_bytes, uint64_t reusable, uint64_t reserve)
{
    const unsigned before = l->shortages;
    const bool is_critical = free_bytes < reserve / 2;
    const unsigned exhausted = low == PAXOS_MEMORY_LOW ? PAXOS_MEMORY_EXHAUSTED : 0;
    service_set_free(l->service, low, free_bytes);
    l->shortages = (before & ~(low | critical | exhausted)) |
                   (loop_is_short(l, low, free_bytes + reusable, reserve) ? low : 0) |
                   (is_critical ? low | critical : 0) |
                   (free_bytes < reserve / 4 ? exhausted : 0);
    if (l->shortages != before) {
        service_set_shortages(l->service, l->shortages);
    }
    return ((l->shortages ^ before) & low) != 0;
}

/* A cell can't refuse to unpack a directory that it has received, or to store the lock-delays of
 * holders that fail, so that space counts as used.  They may take half of the reserve. */
void loop_check_space(struct loop *l)
{
    const uint64_t reserve = (uint64_t)l->config->disk_reserve_mib << 20;
    const uint64_t promised = l->promised_disk - min_of(l->promised_disk, reserve / 2);
    const uint64_t free_bytes = l->free_disk - min_of(l->free_disk, promised);
    if (loop_report_free(l, PAXOS_DISK_LOW, PAXOS_DISK_CRITICAL, free_bytes, /* reusable= */ 0,
                         reserve)) {
        const bool low = (l->shortages & PAXOS_DISK_LOW) != 0;
        trace_event(low ? TRACE_ERROR : TRACE_INFO, low ? "space.low" : "space.enough",
                    trace_number("free_bytes", free_bytes),
                    trace_number("reserve_bytes", reserve),
                    trace_text("growth", low ? "refused" : "allowed"));
    }
}

void loop_check_builds(struct loop *l)
{
    const bool any = peers_have_old_build(l->peers, /* if_unknown= */ l->old_builds);
    if (any != l->old_builds && !store_set_old_builds(l->config->data_dir, any)) {
        trace_event(TRACE_WARN, "store.old_builds", trace_text("reason", strerror(errno)),
                    trace_text("consequence", "the next start assumes the earlier builds"));
    }
    l->old_builds = any;
    service_set_old_builds(l->service, any);
}

static void pass_read(struct loop *l, uint64_t now_ms, const struct writer_read *read)
{
    if (read->is_part) {
        loop_check_builds(l);
        service_part_read(l->service, now_ms, &read->wanted, read->tag, &read->part);
    } else {
        service_log_read(l->service, now_ms, &read->answer);
    }
}

/* Handles damage that the writer found while it scanned the store.  A damaged row of the state
 * is written again from memory.  If memory doesn't have it, the replica starts again from its
 * store, which finds the damage and repairs what it can. */
static void handle_damage(struct loop *l, const struct store_scrub *scrub)
{
    if (!scrub->found) {
        return;
    }
    /* Each round of the writer reports it again. */
    if (strcmp(l->damage.what, scrub->what) != 0) {
        l->damage = *scrub;
        trace_event(TRACE_ERROR, "store.damaged", trace_text("what", scrub->what),
                    trace_text("consequence", scrub->fatal
                                                  ? "this replica stops"
                                                  : "none: it is rewritten, or not needed"));
    }
    if (scrub->fatal) {
        exit_failed(scrub->what);
    }
    if (scrub->state &&
        !service_row_damaged(l->service, bytes_of(scrub->key, scrub->key_size))) {
        l->restart = "a damaged row is not in memory";
    }
}

void loop_take_report(struct loop *l)
{
    l->report_due = false;
    writer_poll(l->writer, &l->report);
    struct writer_report *const report = &l->report;
    if (report->failed) {
        exit_failed(report->failure);
    }
    const uint64_t now_ms = clock_boottime_ms();
    if (report->ticket > 0) {
        service_durable(l->service, now_ms, report->ticket);
    }
    /* The service may reuse a checkpoint's memory once it is reported, so the writer must have none
     * left. */
    if (report->applied_slot > 0 && report->sets_queued == 0) {
        service_set_durable(l->service, report->applied_slot);
    }
    while (report->reads != NULL) {
        struct writer_read *read = report->reads;
        report->reads = read->next;
        pass_read(l, now_ms, read);
        writer_read_done(read);
    }
    if (report->free_bytes != UINT64_MAX) {
        l->free_disk = report->free_bytes;
        loop_check_space(l);
        service_set_wal_room(l->service, report->wal_room);
    }
    if (report->dropped_snapshot) {
        service_snapshot_dropped(l->service, now_ms);
        trace_event(TRACE_WARN, "snapshot.dropped",
                    trace_text("reason", "the disk is nearly full"),
                    trace_text("consequence", "a backup or a replica's catch-up begins again, "
                                              "and needs more free space here or fewer changes"));
    }
    handle_damage(l, &report->scrub);
    if (report->received) {
        l->restart = "installed a snapshot";
    }
    if (l->restart != NULL || (l->end != PAXOS_END_NONE && report->ticket >= l->end_ticket)) {
        ev_break(l->ev, EVBREAK_ALL);
    }
}
