/* SPDX-License-Identifier: Apache-2.0
 *
 * metrics.c -- what /metrics shows; docs/reference/metrics.md explains it to operators.
 *
 * Nothing here is a label that users choose, such as the name of a lock: each would be another
 * time series.
 */
#include "lockd/metrics/metrics.h"

#include "lockd/core/znode/zookeeper.h"
#include "lockd/metrics/text.h"
#include "lockd/os/clock.h"
#include "lockd/os/process.h"
#include "lockd/os/trace.h"

/* What all functions below read. */
struct scrape {
    struct metrics_text text;
    const struct metrics_sources *from;
    const struct service_status *status;
    bool is_master;
};

static void gauge(struct scrape *s, const char *name, double value, const char *help)
{
    metrics_family(&s->text, METRICS_GAUGE, name, help);
    metrics_value(&s->text, value, /* labels= */ "%s", "");
}

static void counter(struct scrape *s, const char *name, double value, const char *help)
{
    metrics_family(&s->text, METRICS_COUNTER, name, help);
    metrics_value(&s->text, value, /* labels= */ "%s", "");
}

static void histogram(struct scrape *s, const char *name, const struct histogram *h,
                      const char *help)
{
    metrics_family(&s->text, METRICS_HISTOGRAM, name, help);
    metrics_histogram(&s->text, h, /* labels= */ "%s", "");
}

/* --------------------------------------------------------------------- cell */

static void put_members(struct scrape *s)
{
    const struct paxos_members *members = s->status->paxos.members;
    unsigned voters = 0, read_replicas = 0;
    for (uint32_t i = 0; i < members->count; i++) {
        voters += !members->member[i].learner;
        read_replicas += members->member[i].read_replica;
    }
    const unsigned size = members->count - read_replicas;
    gauge(s, "lockd_voters", voters, "Replicas that vote.");
    gauge(s, "lockd_learners", size - voters,
          "Replicas that are catching up and have no vote yet.");
    gauge(s, "lockd_read_replicas", read_replicas, "Read replicas, which never vote.");
    gauge(s, "lockd_read_replica", s->status->paxos.read_replica,
          "1 if this replica is a read replica.");
    gauge(s, "lockd_failures_survivable_max", size > 0 ? (size - 1) / 2 : 0,
          "How many replicas may fail if all are healthy.");
    if (s->is_master) {
        gauge(s, "lockd_failures_survivable", (double)s->status->report.survives,
              "How many more replicas may fail before the cell stops. Only the master knows.");
    }
}

static void put_peers(struct scrape *s)
{
    const struct paxos_status *paxos = &s->status->paxos;
    if (!s->is_master || paxos->peers_count == 0) {
        return;
    }
    metrics_family(&s->text, METRICS_GAUGE, "lockd_slots_behind",
                   "Chosen log entries that another replica has yet to store.");
    for (uint32_t i = 0; i < paxos->peers_count; i++) {
        const struct paxos_peer_status *peer = &paxos->peers[i];
        metrics_value(&s->text,
                      peer->durable < paxos->chosen ? (double)(paxos->chosen - peer->durable)
                                                    : 0,
                      "member=\"%u\"", peer->id);
    }
    metrics_family(&s->text, METRICS_GAUGE, "lockd_peer_silent_seconds",
                   "Time since the last message of another replica.");
    for (uint32_t i = 0; i < paxos->peers_count; i++) {
        const struct paxos_peer_status *peer = &paxos->peers[i];
        if (peer->received_ms != 0) {
            metrics_value(&s->text, (double)(s->status->now_ms - peer->received_ms) / 1000,
                          "member=\"%u\"", peer->id);
        }
    }
    metrics_family(&s->text, METRICS_HISTOGRAM, "lockd_round_trip_seconds",
                   "How long another replica takes to answer a heartbeat.");
    for (uint32_t i = 0; i < PAXOS_MEMBERS_MAX; i++) {
        const struct meter_peer *peer = &s->from->meter->peers[i];
        if (peer->id != 0) {
            metrics_histogram(&s->text, &peer->round_trips, "member=\"%u\"", peer->id);
        }
    }
}

static void put_cell(struct scrape *s)
{
    const struct paxos_status *paxos = &s->status->paxos;
    metrics_family(&s->text, METRICS_GAUGE, "lockd_build_info",
                   "The version, cell and id of this replica.");
    metrics_value(&s->text, 1, "version=\"%s\",cell=\"%s\",member=\"%u\"", LOCKD_VERSION,
                  s->from->config->cell, s->from->config->replica);
    gauge(s, "lockd_master", s->is_master, "1 if this replica is the master and serves.");
    gauge(s, "lockd_master_known", s->from->in_contact,
          "1 if this replica is the master, or in contact with it.");
    gauge(s, "lockd_orphaned", s->status->report.orphaned.size > 0,
          "1 if this replica has no master, and a peer refuses it or belongs to another cell.");
    counter(s, "lockd_master_changes_total", (double)s->from->meter->master_changes,
            "Changes of the master that this replica has seen.");
    gauge(s, "lockd_epoch", (double)s->status->position.epoch,
          "Number of the mastership. It grows with each one.");
    counter(s, "lockd_proposals_total", (double)paxos->proposals,
            "Log entries that this replica has proposed.");
    counter(s, "lockd_commits_total", (double)(paxos->chosen - s->from->first_chosen),
            "Log entries that this replica has learned to be chosen.");
    if (s->is_master || s->status->report.has_age) {
        gauge(s, "lockd_state_age_seconds",
              s->is_master ? 0 : (double)s->status->report.age_ms / 1000,
              "This replica has everything that was acknowledged this long ago.");
    }
    put_members(s);
    put_peers(s);
}

/* -------------------------------------------------------------------- group */

enum { LABEL_MAX = 2 * GROUP_NAME_MAX + 1 };

/* The name of a group or a cell is printable ASCII, but may contain quotes and backslashes. */
static const char *escape_name(struct bytes name, char ret_label[LABEL_MAX])
{
    char *at = ret_label;
    for (size_t i = 0; i < name.size && i < GROUP_NAME_MAX; i++) {
        if (name.chars[i] == '"' || name.chars[i] == '\\') {
            *at++ = '\\';
        }
        *at++ = name.chars[i];
    }
    *at = '\0';
    return ret_label;
}

static void put_group_links(struct scrape *s)
{
    char label[LABEL_MAX];
    if (!s->is_master || s->from->group_links_count == 0) {
        return;
    }
    metrics_family(&s->text, METRICS_GAUGE, "lockd_group_link_up",
                   "1 if the master's link to another cell of its group works.");
    for (uint32_t i = 0; i < s->from->group_links_count; i++) {
        const struct wire_group_link *link = &s->from->group_links[i];
        metrics_value(&s->text, link->reason.size == 0, "other_cell=\"%s\"",
                      escape_name(link->cell, label));
    }
}

static void put_group(struct scrape *s)
{
    const struct wire_status *r = &s->status->report;
    char label[LABEL_MAX];
    if (r->group.size > 0 && !r->group_removed && !r->group_given_up && !r->group_restored) {
        metrics_family(&s->text, METRICS_GAUGE, "lockd_group_info",
                       "The group of which this cell is a member.");
        metrics_value(&s->text, 1, "group=\"%s\"", escape_name(r->group, label));
    }
    gauge(s, "lockd_group_epoch", (double)r->group_epoch,
          "Number of the group's map that is in force in this cell; 0: it is in no group.");
    gauge(s, "lockd_group_sealed", r->group_sealed,
          "1 while the group's map is being changed, and no top-level name can be created.");
    gauge(s, "lockd_group_restored", r->group_restored,
          "1 while a restored cell serves no name, because its group has not added it again.");
    gauge(s, "lockd_group_waiting", r->group_waiting,
          "1 at a master that serves no client until another cell or an operator confirms it.");
    gauge(s, "lockd_group_given_up", r->group_given_up,
          "1 if the group has removed this cell as lost, so that it only redirects clients.");
    gauge(s, "lockd_group_move_oldest_seconds", (double)r->group_move_ms / 1000,
          "How long the oldest unfinished move from or to this cell has made no progress.");
    gauge(s, "lockd_reservations", (double)r->reservations,
          "Cross-cell transactions that have reserved names in this cell.");
    gauge(s, "lockd_reservation_oldest_seconds", (double)r->reserved_ms / 1000,
          "How long the oldest cross-cell transaction has waited for its decision.");
    gauge(s, "lockd_decisions", (double)r->decisions,
          "Transactions that this cell has committed, and other cells have yet to confirm.");
    put_group_links(s);
}

/* ------------------------------------------------------------------ clients */

static void put_requests(struct scrape *s)
{
    const struct meter *m = s->from->meter;
    metrics_family(&s->text, METRICS_COUNTER, "lockd_requests_total",
                   "Requests that were replied to, by method and outcome.");
    for (unsigned method = 0; method < METER_OPERATIONS; method++) {
        for (unsigned outcome = 0; outcome < METER_OUTCOMES; outcome++) {
            if (m->requests[method][outcome] > 0) {
                metrics_value(&s->text, (double)m->requests[method][outcome],
                              "method=\"%s\",outcome=\"%s\"",
                              method == OP_NONE ? "none"
                                                : operation_name((enum operation)method),
                              wire_error_name((enum wire_error)outcome));
            }
        }
    }
    metrics_family(&s->text, METRICS_HISTOGRAM, "lockd_request_duration_seconds",
                   "From a request's arrival to its reply. An acquire may wait for its lock.");
    for (unsigned method = OP_NONE + 1; method < METER_OPERATIONS; method++) {
        if (histogram_count(&m->durations[method]) > 0) {
            metrics_histogram(&s->text, &m->durations[method], "method=\"%s\"",
                              operation_name((enum operation)method));
        }
    }
}

static void put_clients(struct scrape *s)
{
    const struct meter *m = s->from->meter;
    const struct lease_counts *counts = &s->status->counts;
    put_requests(s);
    gauge(s, "lockd_connections", (double)(m->connections + s->from->links),
          "Connections of clients, and those to the master for forwarded clients.");
    gauge(s, "lockd_connections_forwarded", s->from->links,
          "Clients that this replica forwards to the master.");
    gauge(s, "lockd_connections_max", s->from->connections_max,
          "The most client connections that this replica accepts.");
    counter(s, "lockd_connections_accepted_total", (double)m->accepted,
            "Connections ever accepted.");
    gauge(s, "lockd_sessions", (double)counts->sessions, "Sessions of the cell.");
    counter(s, "lockd_sessions_opened_total", (double)counts->sessions_opened,
            "Sessions opened.");
    counter(s, "lockd_sessions_closed_total", (double)counts->sessions_closed,
            "Sessions closed by their clients.");
    counter(s, "lockd_sessions_expired_total", (double)counts->sessions_expired,
            "Sessions that ended because no KeepAlive came.");
    gauge(s, "lockd_watches", (double)s->status->report.watches,
          "Watches set at this replica.");
    counter(s, "lockd_watch_events_total", (double)m->events, "Events sent to watches.");
    counter(s, "lockd_watch_gaps_total", (double)m->gaps,
            "Gaps that clients were told of: history no longer had their events.");
    counter(s, "lockd_cache_invalidations_total", (double)m->invalidations,
            "Lists of names that clients had to drop from their caches.");
    if (s->is_master) {
        gauge(s, "lockd_cached_names", (double)s->status->report.cached,
              "Names in clients' caches.");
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
static double longest_seconds(const struct scrape *s, enum lease_longest which)
{
    const struct lease_reader reader = {.is_listed = is_listed};
    struct lease_lock lock;
    bool partial = false;
    if (lease_longest(service_state(s->from->service), which, &reader, /* limit= */ 1, &lock,
                      &partial) == 0) {
        return 0;
    }
    const uint64_t now_ms = clock_wall_ms();
    const uint64_t since_ms =
        which == LEASE_LONGEST_HELD ? lock.holder.since_wall_ms : lock.waiters[0].since_wall_ms;
    return now_ms > since_ms ? (double)(now_ms - since_ms) / 1000 : 0;
}

static void put_locks(struct scrape *s)
{
    const struct lease_counts *counts = &s->status->counts;
    gauge(s, "lockd_locks_held", (double)counts->held, "Holders of locks.");
    gauge(s, "lockd_lock_waiters", (double)counts->waiting, "Clients that wait for a lock.");
    gauge(s, "lockd_locks_delayed", (double)counts->delayed,
          "Locks that stay closed for a while, because their holders failed.");
    gauge(s, "lockd_lock_longest_hold_seconds", longest_seconds(s, LEASE_LONGEST_HELD),
          "How long the oldest holder has had its lock.");
    gauge(s, "lockd_lock_longest_wait_seconds", longest_seconds(s, LEASE_LONGEST_AWAITED),
          "How long the first of all waiters has waited.");
    counter(s, "lockd_locks_granted_total", (double)counts->locks_granted, "Locks granted.");
    counter(s, "lockd_locks_released_total", (double)counts->locks_released, "Locks released.");
    counter(s, "lockd_locks_lost_total", (double)counts->locks_lost,
            "Locks whose holders' sessions expired.");
    histogram(s, "lockd_lock_wait_seconds", &s->from->meter->lock_waits,
              "How long clients waited for locks that they got.");
}

/* ------------------------------------------------------------------- znodes */

static void put_zookeeper_requests(struct scrape *s)
{
    const struct meter_zk_type *types = s->from->meter->zookeeper.types;
    metrics_family(&s->text, METRICS_COUNTER, "lockd_zookeeper_requests_total",
                   "Requests of ZooKeeper's clients that were replied to, by method and outcome.");
    for (unsigned i = 0; i < METER_ZK_TYPES; i++) {
        for (unsigned at = 0; at < METER_ZK_OUTCOMES && types[i].outcomes[at].count > 0; at++) {
            metrics_value(&s->text, (double)types[i].outcomes[at].count,
                          "method=\"%s\",outcome=\"%s\"", zk_type_name(meter_zk_type_at(i)),
                          zk_error_name(types[i].outcomes[at].error));
        }
    }
    metrics_family(&s->text, METRICS_HISTOGRAM, "lockd_zookeeper_request_duration_seconds",
                   "From the arrival of a ZooKeeper client's request to its reply.");
    for (unsigned i = 0; i < METER_ZK_TYPES; i++) {
        if (types[i].outcomes[0].count > 0) {
            metrics_histogram(&s->text, &types[i].durations, "method=\"%s\"",
                              zk_type_name(meter_zk_type_at(i)));
        }
    }
}

static void put_znodes(struct scrape *s)
{
    const bool has_port = s->from->config->zookeeper.listen[0] != '\0';
    const struct znode_counts tree = znode_counts(service_state(s->from->service));
    if (has_port || tree.znodes > 0) {
        gauge(s, "lockd_znodes", (double)tree.znodes, "Znodes of the cell.");
        gauge(s, "lockd_znodes_ephemeral", (double)tree.ephemerals, "Ephemeral znodes.");
        gauge(s, "lockd_znode_bytes", (double)tree.bytes, "Bytes of their names, data and ACLs.");
        gauge(s, "lockd_zxid", (double)tree.zxid, "Number of the last change of znodes.");
    }
    if (LOCKD_ZOOKEEPER && has_port) {
        const struct meter_zookeeper *m = &s->from->meter->zookeeper;
        const struct zookeeper_counts now = zookeeper_counts(s->from->service);
        put_zookeeper_requests(s);
        counter(s, "lockd_zookeeper_packets_received_total", (double)m->received,
                "Handshakes and requests of ZooKeeper's clients.");
        counter(s, "lockd_zookeeper_packets_sent_total", (double)m->sent,
                "Replies and events for ZooKeeper's clients.");
        gauge(s, "lockd_zookeeper_connections", (double)now.connections,
              "ZooKeeper's clients that this replica serves as the master.");
        gauge(s, "lockd_zookeeper_requests_outstanding", (double)now.outstanding,
              "Their requests that have no reply yet.");
        gauge(s, "lockd_zookeeper_watches", (double)now.watches,
              "Pairs of a connection and a path that it watches.");
        gauge(s, "lockd_zookeeper_watched_paths", (double)now.watched_paths,
              "Paths that have a watch.");
    }
}

/* ------------------------------------------------------------------ machine */

static void put_space(struct scrape *s)
{
    const struct metrics_sources *from = s->from;
    gauge(s, "lockd_nodes", (double)s->status->counts.nodes, "Files and directories.");
    gauge(s, "lockd_content_bytes", (double)s->status->counts.content_bytes,
          "Bytes of all files.");
    gauge(s, "lockd_state_bytes", (double)s->status->counts.memory_bytes,
          "Memory that the cell's state takes.");
    gauge(s, "lockd_memory_limit_bytes", (double)from->headroom->limit,
          "Memory that this replica may use.");
    gauge(s, "lockd_memory_free_bytes", (double)from->headroom->free,
          "Memory that this replica has left.");
    gauge(s, "lockd_store_bytes", (double)store_files(from->config->data_dir).bytes,
          "Size of the store.");
    gauge(s, "lockd_last_backup_timestamp_seconds",
          (double)from->last_backup_wall_ms / 1000,
          "When the newest good backup was made that was reported to this replica; 0: none.");
    if (from->report->free_bytes != UINT64_MAX) {
        gauge(s, "lockd_disk_free_bytes", (double)from->report->free_bytes,
              "Space that the store can still use.");
    }
    gauge(s, "lockd_disk_reserve_bytes", (double)((uint64_t)from->config->disk_reserve_mib << 20),
          "With less free space on the master, or on too many replicas, writes that need space "
          "are refused.");
    metrics_family(&s->text, METRICS_GAUGE, "lockd_writes_refused",
                   "1 while the cell refuses writes that need space, for this reason.");
    metrics_value(&s->text, (s->status->cell_shortages & PAXOS_DISK_LOW) != 0,
                  "reason=\"disk\"");
    metrics_value(&s->text, (s->status->cell_shortages & PAXOS_MEMORY_LOW) != 0,
                  "reason=\"memory\"");
    histogram(s, "lockd_disk_write_seconds", &from->report->log_commits,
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

static void put_uses(struct scrape *s, const struct use *uses, size_t count)
{
    static const char *const families[][2] = {
        {"lockd_certificate_expiry_timestamp_seconds",
         "When the certificate for these connections expires."},
        {"lockd_certificate_renewal_timestamp_seconds",
         "When the renewal of that certificate becomes overdue."},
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
                metrics_family(&s->text, METRICS_GAUGE, families[family][0],
                               families[family][1]);
            }
            begun = true;
            metrics_value(&s->text, (double)values[family], "use=\"%s\"", u->name);
        }
    }
}

static void put_certificates(struct scrape *s)
{
    struct use uses[] = {
        {.name = "clients"}, {.name = "peers"}, {.name = "other_cells"}, {.name = "http"}};
    for (uint32_t i = 0; i < CONFIG_LISTENERS_MAX; i++) {
        add_source(&uses[0], s->from->port_certificates[i]);
    }
    add_source(&uses[1], s->from->peer_certificates);
    add_source(&uses[2], s->from->cell_certificates);
    add_source(&uses[3], s->from->http_certificates);
    put_uses(s, uses, sizeof uses / sizeof uses[0]);
    gauge(s, "lockd_warnings", s->from->warnings_count,
          "Warnings that lockctl health shows for this replica.");
}

static void put_process(struct scrape *s)
{
    struct process process;
    process_read(&process);
    metrics_family(&s->text, METRICS_COUNTER, "lockd_log_events_total",
                   "Events for the log, by level, whether it shows them or not.");
    for (enum trace_level level = TRACE_ERROR; level <= TRACE_DEBUG; level++) {
        metrics_value(&s->text, (double)trace_count(level), "level=\"%s\"",
                      trace_level_name(level));
    }
    metrics_family(&s->text, METRICS_GAUGE, "lockd_longest_turn_seconds",
                   "Processor time of the event loop's longest turn in the window.");
    static const uint32_t windows[] = {3, METER_TURN_SECONDS};
    for (size_t i = 0; i < sizeof windows / sizeof *windows; i++) {
        const uint64_t us = meter_longest_turn_us(s->from->meter, s->status->now_ms, windows[i]);
        metrics_value(&s->text, (double)us / 1e6, "window=\"%us\"", windows[i]);
    }
    counter(s, "process_cpu_seconds_total", process.cpu_seconds,
            "Processor time of this process.");
    gauge(s, "process_resident_memory_bytes", (double)process.resident_bytes,
          "Resident memory of this process.");
    gauge(s, "process_open_fds", (double)process.descriptors, "Open descriptors.");
    gauge(s, "process_max_fds", (double)process.descriptors_max,
          "Descriptors that this process may open.");
    gauge(s, "process_start_time_seconds", (double)s->from->started_wall_ms / 1000,
          "When this process started, in Unix time.");
}

void metrics_print(const struct metrics_sources *sources, bool openmetrics,
                   struct wire_buffer *out)
{
    struct scrape s = {.text = {.out = out, .openmetrics = openmetrics},
                       .from = sources,
                       .status = sources->status,
                       .is_master = sources->status->paxos.serving};
    put_cell(&s);
    put_group(&s);
    put_clients(&s);
    put_locks(&s);
    put_znodes(&s);
    put_space(&s);
    put_certificates(&s);
    put_process(&s);
    metrics_end(&s.text);
}
