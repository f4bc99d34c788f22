/* SPDX-License-Identifier: Apache-2.0
 *
 * metrics.c -- what /metrics shows; docs/monitoring.md explains it to operators.
 *
 * Nothing here is a label that users choose, such as the name of a lock: each would be another
 * time series.
 */
#include "lockd/loop/internal.h"

#include "lockd/os/clock.h"
#include "lockd/os/process.h"
#include "lockd/os/trace.h"
#include "lockd/http/server.h"
#include "lockd/metrics/text.h"

/* What all functions below read. */
struct view {
    struct metrics_text text;
    const struct loop *l;
    struct service_status status;
    bool is_master;
};

static void gauge(struct view *v, const char *name, double value, const char *help)
{
    metrics_family(&v->text, METRICS_GAUGE, name, help);
    metrics_value(&v->text, value, /* labels= */ "%s", "");
}

static void counter(struct view *v, const char *name, double value, const char *help)
{
    metrics_family(&v->text, METRICS_COUNTER, name, help);
    metrics_value(&v->text, value, /* labels= */ "%s", "");
}

static void histogram(struct view *v, const char *name, const struct histogram *h,
                      const char *help)
{
    metrics_family(&v->text, METRICS_HISTOGRAM, name, help);
    metrics_histogram(&v->text, h, /* labels= */ "%s", "");
}

/* --------------------------------------------------------------------- cell */

static void put_members(struct view *v)
{
    const struct paxos_members *members = v->status.paxos.members;
    unsigned learners = 0;
    for (uint32_t i = 0; i < members->count; i++) {
        learners += members->member[i].learner;
    }
    gauge(v, "lockd_voters", members->count - learners, "Replicas that vote.");
    gauge(v, "lockd_learners", learners, "Replicas that are catching up and have no vote yet.");
    gauge(v, "lockd_failures_survivable_max", members->count > 0 ? (members->count - 1) / 2 : 0,
          "How many replicas may fail if all are healthy.");
    if (v->is_master) {
        gauge(v, "lockd_failures_survivable", v->status.survives,
              "How many more replicas may fail before the cell stops. Only the master knows.");
    }
}

static void put_peers(struct view *v)
{
    const struct paxos_status *paxos = &v->status.paxos;
    if (!v->is_master || paxos->peers_count == 0) {
        return;
    }
    metrics_family(&v->text, METRICS_GAUGE, "lockd_slots_behind",
                   "Chosen log entries that another replica has yet to store.");
    for (uint32_t i = 0; i < paxos->peers_count; i++) {
        const struct paxos_peer_status *peer = &paxos->peers[i];
        metrics_value(&v->text,
                      peer->durable < paxos->chosen ? (double)(paxos->chosen - peer->durable)
                                                    : 0,
                      "member=\"%u\"", peer->id);
    }
    metrics_family(&v->text, METRICS_GAUGE, "lockd_peer_silent_seconds",
                   "Time since the last message of another replica.");
    for (uint32_t i = 0; i < paxos->peers_count; i++) {
        const struct paxos_peer_status *peer = &paxos->peers[i];
        if (peer->received_ms != 0) {
            metrics_value(&v->text, (double)(v->status.now_ms - peer->received_ms) / 1000,
                          "member=\"%u\"", peer->id);
        }
    }
    metrics_family(&v->text, METRICS_HISTOGRAM, "lockd_round_trip_seconds",
                   "How long another replica takes to answer a heartbeat.");
    for (uint32_t i = 0; i < PAXOS_MEMBERS_MAX; i++) {
        const struct meter_peer *peer = &v->l->meter.peers[i];
        if (peer->id != 0) {
            metrics_histogram(&v->text, &peer->round_trips, "member=\"%u\"", peer->id);
        }
    }
}

static void put_cell(struct view *v)
{
    const struct paxos_status *paxos = &v->status.paxos;
    metrics_family(&v->text, METRICS_GAUGE, "lockd_build_info",
                   "The version, cell and id of this replica.");
    metrics_value(&v->text, 1, "version=\"%s\",cell=\"%s\",member=\"%u\"", LOCKD_VERSION,
                  v->l->config->cell, v->l->config->replica);
    gauge(v, "lockd_master", v->is_master, "1 if this replica is the master and serves.");
    gauge(v, "lockd_master_known", loop_in_contact(&v->status),
          "1 if this replica is the master, or in contact with it.");
    counter(v, "lockd_master_changes_total", (double)v->l->meter.master_changes,
            "Changes of the master that this replica has seen.");
    gauge(v, "lockd_epoch", (double)v->status.position.epoch,
          "Number of the mastership. It grows with each one.");
    counter(v, "lockd_proposals_total", (double)paxos->proposals,
            "Log entries that this replica has proposed.");
    counter(v, "lockd_commits_total", (double)(paxos->chosen - v->l->first_chosen),
            "Log entries that this replica has learned to be chosen.");
    if (v->is_master || v->status.has_age) {
        gauge(v, "lockd_state_age_seconds", v->is_master ? 0 : (double)v->status.age_ms / 1000,
              "This replica has everything that was acknowledged this long ago.");
    }
    gauge(v, "lockd_group_epoch", (double)v->status.group_epoch,
          "Number of the group's map that is in force in this cell; 0: it is in no group.");
    gauge(v, "lockd_group_sealed", v->status.sealed,
          "1 while the group's map is being changed, and no top-level name can be created.");
    gauge(v, "lockd_group_restored", v->status.group_membership == GROUP_RESTORED,
          "1 while a restored cell serves no name, because its group has not added it again.");
    gauge(v, "lockd_reservations", (double)v->status.twophase.reservations,
          "Cross-cell transactions that have reserved names in this cell.");
    gauge(v, "lockd_reservation_oldest_seconds", (double)v->status.reserved_ms / 1000,
          "How long the oldest cross-cell transaction has waited for its decision.");
    gauge(v, "lockd_decisions", (double)v->status.twophase.decisions,
          "Transactions that this cell has committed, and other cells have yet to confirm.");
    put_members(v);
    put_peers(v);
}

/* ------------------------------------------------------------------ clients */

static void put_requests(struct view *v)
{
    const struct meter *m = &v->l->meter;
    metrics_family(&v->text, METRICS_COUNTER, "lockd_requests_total",
                   "Requests that were replied to, by method and outcome.");
    for (unsigned method = 0; method < METER_OPERATIONS; method++) {
        for (unsigned outcome = 0; outcome < METER_OUTCOMES; outcome++) {
            if (m->requests[method][outcome] > 0) {
                metrics_value(&v->text, (double)m->requests[method][outcome],
                              "method=\"%s\",outcome=\"%s\"",
                              method == OP_NONE ? "none"
                                                : operation_name((enum operation)method),
                              wire_error_name((enum wire_error)outcome));
            }
        }
    }
    metrics_family(&v->text, METRICS_HISTOGRAM, "lockd_request_duration_seconds",
                   "From a request's arrival to its reply. An acquire may wait for its lock.");
    for (unsigned method = OP_NONE + 1; method < METER_OPERATIONS; method++) {
        if (histogram_count(&m->durations[method]) > 0) {
            metrics_histogram(&v->text, &m->durations[method], "method=\"%s\"",
                              operation_name((enum operation)method));
        }
    }
}

static void put_clients(struct view *v)
{
    const struct meter *m = &v->l->meter;
    const struct lease_counts *counts = &v->status.counts;
    put_requests(v);
    gauge(v, "lockd_connections", (double)m->connections, "Connections of clients.");
    gauge(v, "lockd_connections_max", clients_max(v->l->clients),
          "The most client connections that this replica accepts.");
    counter(v, "lockd_connections_accepted_total", (double)m->accepted,
            "Connections ever accepted.");
    gauge(v, "lockd_sessions", (double)counts->sessions, "Sessions of the cell.");
    counter(v, "lockd_sessions_opened_total", (double)counts->sessions_opened,
            "Sessions opened.");
    counter(v, "lockd_sessions_closed_total", (double)counts->sessions_closed,
            "Sessions closed by their clients.");
    counter(v, "lockd_sessions_expired_total", (double)counts->sessions_expired,
            "Sessions that ended because no KeepAlive came.");
    gauge(v, "lockd_watches", (double)v->status.watches, "Watches set at this replica.");
    counter(v, "lockd_watch_events_total", (double)m->events, "Events sent to watches.");
    counter(v, "lockd_watch_gaps_total", (double)m->gaps,
            "Gaps that clients were told of: history no longer had their events.");
    counter(v, "lockd_cache_invalidations_total", (double)m->invalidations,
            "Lists of names that clients had to drop from their caches.");
    if (v->is_master) {
        gauge(v, "lockd_cached_names", (double)v->status.cached, "Names in clients' caches.");
    }
}

/* -------------------------------------------------------------------- locks */

static bool is_listed(void *context, struct bytes acl)
{
    (void)context;
    (void)acl;
    return true; /* A time tells nothing that a client may not know. */
}

/* For how long the oldest holder or waiter has been that; 0: there is none. */
static double longest_seconds(const struct view *v, enum lease_longest which)
{
    const struct lease_reader reader = {.is_listed = is_listed};
    struct lease_lock lock;
    bool partial = false;
    if (lease_longest(service_state(v->l->service), which, &reader, /* limit= */ 1, &lock,
                      &partial) == 0) {
        return 0;
    }
    const uint64_t now_ms = clock_wall_ms();
    const uint64_t since_ms =
        which == LEASE_LONGEST_HELD ? lock.holder.since_wall_ms : lock.waiters[0].since_wall_ms;
    return now_ms > since_ms ? (double)(now_ms - since_ms) / 1000 : 0;
}

static void put_locks(struct view *v)
{
    const struct lease_counts *counts = &v->status.counts;
    gauge(v, "lockd_locks_held", (double)counts->held, "Holders of locks.");
    gauge(v, "lockd_lock_waiters", (double)counts->waiting, "Clients that wait for a lock.");
    gauge(v, "lockd_locks_delayed", (double)counts->delayed,
          "Locks that stay closed for a while, because their holders failed.");
    gauge(v, "lockd_lock_longest_hold_seconds", longest_seconds(v, LEASE_LONGEST_HELD),
          "How long the oldest holder has had its lock.");
    gauge(v, "lockd_lock_longest_wait_seconds", longest_seconds(v, LEASE_LONGEST_AWAITED),
          "How long the first of all waiters has waited.");
    counter(v, "lockd_locks_granted_total", (double)counts->locks_granted, "Locks granted.");
    counter(v, "lockd_locks_released_total", (double)counts->locks_released, "Locks released.");
    counter(v, "lockd_locks_lost_total", (double)counts->locks_lost,
            "Locks whose holders' sessions expired.");
    histogram(v, "lockd_lock_wait_seconds", &v->l->meter.lock_waits,
              "How long clients waited for locks that they got.");
}

/* ------------------------------------------------------------------ machine */

static void put_space(struct view *v)
{
    const struct loop *l = v->l;
    gauge(v, "lockd_nodes", (double)v->status.counts.nodes, "Files and directories.");
    gauge(v, "lockd_content_bytes", (double)v->status.counts.content_bytes,
          "Bytes of all files.");
    gauge(v, "lockd_state_bytes", (double)v->status.counts.memory_bytes,
          "Memory that the cell's state takes.");
    gauge(v, "lockd_memory_limit_bytes", (double)l->headroom.limit,
          "Memory that this replica may use.");
    gauge(v, "lockd_memory_free_bytes", (double)l->headroom.free, "Memory that this replica has "
                                                                  "left.");
    gauge(v, "lockd_store_bytes", (double)store_files(l->config->data_dir).bytes,
          "Size of the store.");
    gauge(v, "lockd_last_backup_timestamp_seconds",
          (double)last_backup_ms(l->last_backup, clock_wall_ms()) / 1000,
          "When the newest good backup was made that was reported to this replica; 0: none.");
    if (l->report.free_bytes != UINT64_MAX) {
        gauge(v, "lockd_disk_free_bytes", (double)l->report.free_bytes,
              "Space that the store can still use.");
    }
    gauge(v, "lockd_disk_reserve_bytes", (double)((uint64_t)l->config->disk_reserve_mib << 20),
          "With less free space on the master, or on too many replicas, writes that need space "
          "are refused.");
    metrics_family(&v->text, METRICS_GAUGE, "lockd_writes_refused",
                   "1 while the cell refuses writes that need space, for this reason.");
    metrics_value(&v->text, (v->status.cell_shortages & PAXOS_DISK_LOW) != 0,
                  "reason=\"disk\"");
    metrics_value(&v->text, (v->status.cell_shortages & PAXOS_MEMORY_LOW) != 0,
                  "reason=\"memory\"");
    histogram(v, "lockd_disk_write_seconds", &l->report.log_commits,
              "How long the disk takes to write and sync a batch of log entries.");
}

/* What the certificates for one kind of connections have in common. */
struct use {
    const char *name;
    struct tls_term first; /* Of the one that expires first; `until_s` 0: there is none. */
    int64_t due_s;         /* The earliest of all. */
    uint32_t problems;
};

static void add_source(struct use *use, const struct tls_source *source)
{
    if (source == NULL) {
        return;
    }
    const struct tls_expiry expiry = tls_context_expiry(tls_source_context(source));
    const struct tls_term terms[] = {expiry.cert, expiry.intermediate};
    char text[TLS_ERROR_MAX];
    for (size_t i = 0; i < sizeof terms / sizeof terms[0] && terms[i].until_s != 0; i++) {
        const bool none = use->first.until_s == 0;
        use->due_s = none || terms[i].due_s < use->due_s ? terms[i].due_s : use->due_s;
        use->first = none || terms[i].until_s < use->first.until_s ? terms[i] : use->first;
    }
    /* Clients that expect another name make a wrong host harmless, and permanent. */
    for (enum tls_problem kind = 0; kind < TLS_PROBLEMS; kind++) {
        use->problems += kind != TLS_PROBLEM_HOST && tls_source_problem(source, kind, text);
    }
}

static void put_uses(struct view *v, const struct use *uses, size_t count)
{
    static const char *const families[][2] = {
        {"lockd_certificate_expiry_timestamp_seconds",
         "When the certificate for these connections expires."},
        {"lockd_certificate_renewal_timestamp_seconds", "When the renewal of that certificate "
                                                        "becomes overdue."},
        {"lockd_certificate_lifetime_seconds", "The total lifetime of that certificate."},
        {"lockd_certificate_problems",
         "Reasons why the files for these connections aren't used, or make connections fail."},
    };
    for (size_t family = 0; family < sizeof families / sizeof families[0]; family++) {
        bool begun = false;
        for (const struct use *u = uses; u < uses + count; u++) {
            const int64_t values[] = {u->first.until_s, u->due_s,
                                      u->first.until_s - u->first.from_s, u->problems};
            const bool is_problems = family + 1 == sizeof values / sizeof values[0];
            if (u->first.until_s == 0 && !(is_problems && u->problems > 0)) {
                continue;
            }
            if (!begun) {
                metrics_family(&v->text, METRICS_GAUGE, families[family][0],
                               families[family][1]);
            }
            begun = true;
            metrics_value(&v->text, (double)values[family], "use=\"%s\"", u->name);
        }
    }
}

static void put_certificates(struct view *v)
{
    struct use uses[] = {{.name = "clients"}, {.name = "peers"}, {.name = "other_cells"}};
    for (uint32_t i = 0; i < v->l->ports_count; i++) {
        add_source(&uses[0], v->l->ports[i].certificates);
    }
    add_source(&uses[1], v->l->files->peers);
    add_source(&uses[2], v->l->files->other_cells);
    put_uses(v, uses, sizeof uses / sizeof uses[0]);
    uint32_t warnings = 0;
    while (loop_warning(v->l, warnings) != NULL) {
        warnings++;
    }
    gauge(v, "lockd_warnings", warnings,
          "Warnings that lockctl health shows for this replica.");
}

static void put_process(struct view *v)
{
    struct process process;
    process_read(&process);
    metrics_family(&v->text, METRICS_COUNTER, "lockd_log_events_total",
                   "Events for the log, by level, whether it shows them or not.");
    for (enum trace_level level = TRACE_ERROR; level <= TRACE_DEBUG; level++) {
        metrics_value(&v->text, (double)trace_count(level), "level=\"%s\"",
                      trace_level_name(level));
    }
    counter(v, "process_cpu_seconds_total", process.cpu_seconds,
            "Processor time of this process.");
    gauge(v, "process_resident_memory_bytes", (double)process.resident_bytes,
          "Resident memory of this process.");
    gauge(v, "process_open_fds", (double)process.descriptors, "Open descriptors.");
    gauge(v, "process_max_fds", (double)process.descriptors_max, "Descriptors that this process "
                                                                 "may open.");
    gauge(v, "process_start_time_seconds", (double)v->l->started_wall_ms / 1000,
          "When this process started, in Unix time.");
}

void loop_put_metrics(const struct loop *l, bool openmetrics, struct wire_buffer *out)
{
    struct view v = {.text = {.out = out, .openmetrics = openmetrics}, .l = l};
    service_status(l->service, clock_boottime_ms(), &v.status);
    v.is_master = v.status.paxos.serving;
    put_cell(&v);
    put_clients(&v);
    put_locks(&v);
    put_space(&v);
    put_certificates(&v);
    put_process(&v);
    metrics_end(&v.text);
}
