/* SPDX-License-Identifier: Apache-2.0
 *
 * loop.c -- see loop.h.
 *
 *     poll --> callbacks: lines, frames, "durable" --> service
 *      ^                                                  |
 *      '-- on_prepare: service_turn(), act on its output -'
 */
#include "lockd/loop/internal.h"

#include "lease/group/group.h"
#include "lockd/os/clock.h"
#include "lockd/os/large_pages.h"
#include "lockd/os/notify.h"
#include "lockd/os/signals.h"
#include "lockd/os/tls_only.h"
#include "lockd/os/trace.h"
#include "lockd/peers/inbound.h"
#include "paxos/base/min_max.h"
#include "paxos/describe.h"

#include <assert.h>
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* ----------------------------------------------------------------- callbacks */

static void on_client_request(void *context, uint64_t now_ms, uint64_t client,
                              uint64_t plain_tag, const struct wire_request *request)
{
    struct loop *l = context;
    const uint64_t tag = meter_stamp(plain_tag, l->now_us);
    if (request->method == OP_GROUP_RELAY) {
        loop_take_relay(l, now_ms, client, tag, request);
        return;
    }
    if (request->method == OP_CLIENT_FORWARD) {
        loop_confirm_forward(l, client, tag);
        return;
    }
    if ((l->steward != NULL && loop_take_from_replica(l, now_ms, client, tag, request)) ||
        loop_identify(l, client, tag, request)) {
        return;
    }
    const char *principal = clients_principal(l->clients, client);
    audit_request(l->audit, client, tag, principal, request);
    if (!loop_admit(l, now_ms, client, tag, principal, request)) {
        return;
    }
    struct wire_caller caller = wire_caller_of(client, tag, principal);
    /* An identity has a buffer of its own, even if it has the name of its port. */
    caller.identified = principal != clients_port_principal(l->clients, client);
    struct wire_request completed;
    gateway_request(l->gateway, request, caller, &completed);
    if (request->method == OP_MEMBER_PROMOTE) {
        completed.read_replica = peers_is_read_only(l->peers, (paxos_id)request->replica);
    }
    service_request(l->service, now_ms, &completed);
}

static void on_client_new(void *context, uint64_t client, const struct address *from)
{
    struct loop *l = context;
    l->meter.accepted++;
    l->meter.connections++;
    audit_connected(l->audit, client, from);
}

static void on_client_refused(void *context, uint64_t client, enum operation method,
                              enum wire_error error)
{
    struct loop *l = context;
    meter_reply(&l->meter, method, error, /* us= */ 0);
    audit_refused(l->audit, client, clients_principal(l->clients, client), method, error);
}

static void on_client_gone(void *context, uint64_t client)
{
    struct loop *l = context;
    l->meter.connections--;
    audit_disconnected(l->audit, client);
    service_disconnected(l->service, client);
    if (LOCKD_ZOOKEEPER) {
        loop_forget_words(l, client);
    }
}

static void on_client_slow(void *context, uint64_t client, bool slow)
{
    struct loop *l = context;
    service_slow(l->service, client, slow);
    l->client_resumed = l->client_resumed || !slow;
}

static void on_peer_message(void *context, uint64_t now_ms, const struct paxos_message *message)
{
    struct loop *l = context;
    meter_received(&l->meter, clock_boottime_us(), message);
    const enum paxos_drop drop = service_receive(l->service, now_ms, message);
    if (drop != PAXOS_DROP_NONE) {
        trace_event(TRACE_DEBUG, "paxos.dropped", trace_number("from", message->from),
                    trace_text("message", paxos_describe_message_type(message->type)),
                    trace_text("reason", paxos_describe_drop(drop)));
    }
}

static void on_peer_gone(void *context, uint64_t now_ms, paxos_id peer)
{
    struct loop *l = context;
    service_peer_gone(l->service, now_ms, peer);
}

static struct tls_context *peer_certificates(void *context)
{
    const struct loop *l = context;
    return l->files->peers == NULL ? NULL : tls_source_context(l->files->peers);
}

static void on_client_accepted(void *context, int fd, const struct address *from)
{
    const struct port *port = context;
    struct loop *l = port->loop;
    struct tls_source *certificates = port->certificates;
    const struct conn_accepted accepted = {
        .fd = fd,
        .from = *from,
        .port = (uint32_t)(port - l->ports),
        .principal = port->principal,
        .tls = certificates == NULL ? NULL
                                    : tls_context_share(tls_source_context(certificates)),
    };
    clients_accept(l->clients, &accepted);
}

static bool clients_busy(const void *context)
{
    const struct port *port = context;
    return clients_are_busy(port->loop->clients);
}

static void on_peer_accepted(void *context, int fd, const struct address *from)
{
    struct loop *l = context;
    peers_accept(l->peers, fd, from);
}

/* A client is sent to a port like its own, which is identified by the address of its principal's
 * name.  A client of the local socket may use any port, so it is sent to the replica's first
 * one. */
static const char *client_address(void *context, paxos_id replica, const char *principal)
{
    const struct loop *l = context;
    uint32_t own = 0;
    while (own < l->config->listeners_count && l->ports[own].principal != principal) {
        own++;
    }
    const bool local = own == l->config->listeners_count;
    return peers_client_address(l->peers, replica, local ? NULL : &l->addresses[own]);
}

static bool is_unreachable(void *context, paxos_id replica)
{
    const struct loop *l = context;
    return peers_is_unreachable(l->peers, replica);
}

static const char *warning(void *context, uint32_t at)
{
    return loop_warning(context, at);
}

static uint32_t group_links(void *context, struct wire_group_link *ret_links)
{
    return loop_list_group_links(context, ret_links);
}

static uint32_t revocation_lists(void *context, struct wire_revocation_list *ret_lists)
{
    return loop_list_revocation_lists(context, ret_lists);
}

static uint64_t backup_ms_ago(void *context)
{
    const struct loop *l = context;
    const uint64_t now_ms = clock_wall_ms();
    const uint64_t made_ms = last_backup_ms(l->last_backup, now_ms);
    return made_ms == 0 ? 0 : now_ms - made_ms + 1;
}

static struct wire_totals totals(void *context)
{
    const struct loop *l = context;
    const struct meter_totals all = meter_totals(&l->meter);
    return (struct wire_totals){.counted_ms = l->now_us / 1000 - l->started_ms,
                                .reads = all.reads,
                                .writes = all.writes,
                                .keepalives = all.keepalives,
                                .events = all.events};
}

/* Called on the writer's thread. */
static void wake_loop(void *context)
{
    struct loop *l = context;
    ev_async_send(l->ev, &l->report_ready);
}

static void on_report_ready(struct ev_loop *ev, ev_async *async, int events)
{
    (void)ev;
    (void)events;
    struct loop *l = async->data;
    l->report_due = true;
}

/* --------------------------------------------------------------------- turns */

/* Call it before anything that relies on this master's lease. */
static void look_for_pause(struct loop *l, uint64_t now_ms)
{
    if (pauses_look_ms(&l->pauses) > 0) {
        const bool by_counter = l->pauses.witness == PAUSES_COUNTER;
        service_paused(l->service, now_ms);
        trace_event(TRACE_WARN, "clock.doubt",
                    trace_text("witness", by_counter ? "time stamp counter" : "time of day"),
                    trace_number("witness_ms", l->pauses.witness_ms),
                    trace_number("clock_ms", l->pauses.clock_ms));
    }
}

/* Runs one round of the service.  True: it has more to do at once. */
static bool run_round(struct loop *l, uint64_t *ret_wake_at_ms)
{
    l->now_us = clock_boottime_us();
    const uint64_t now_ms = l->now_us / 1000;
    look_for_pause(l, now_ms);
    const uint64_t wall_ms = clock_wall_ms();
    loop_run_steward(l, now_ms, wall_ms);
    const struct service_output *out = service_turn(l->service, now_ms, wall_ms);
    loop_act(l, now_ms, out);
    *ret_wake_at_ms = out->wake_at_ms;
    const bool more = out->more;
    service_advance(l->service);
    return more;
}

/* Prints the only line on standard output, for the program that started this one.  A replica
 * with peers is ready as soon as it listens, no matter which of them leads.  A replica without
 * peers is its own master, and ready when it serves, or has to wait for its group. */
static void announce(struct loop *l)
{
    struct service_status status;
    service_status(l->service, l->polled_ms, &status);
    if (l->single && !status.paxos.serving && !l->logged_waiting) {
        return;
    }
    l->announced = true;
    char client[ADDRESS_MAX];
    char peer[ADDRESS_MAX];
    listener_address(l->ports[0].listener, client);
    listener_address(l->peer_listener, peer);
    printf("ready client=%s peer=%s", client, peer);
    char http[ADDRESS_MAX] = "";
    if (l->http != NULL) {
        http_address(l->http, http);
        printf(" http=%s", http);
    }
    if (l->config->zookeeper.listen[0] != '\0') {
        char zookeeper[ADDRESS_MAX];
        listener_address(l->ports[l->config->listeners_count - 1].listener, zookeeper);
        printf(" zookeeper=%s", zookeeper);
    }
    printf("\n");
    fflush(stdout);
    trace_event(TRACE_INFO, "replica.ready", trace_text("client", client),
                trace_text("peer", peer), trace_text("http", http),
                trace_text("io_uring", clients_use_batches(l->clients) ? "yes" : "no"),
                trace_text("local", l->config->local_socket));
    loop_notify(l);
}

static void set_wake(struct loop *l, uint64_t wake_at_ms)
{
    /* libev counts from its last return from polling, not from now. */
    const uint64_t after_ms = wake_at_ms > l->polled_ms ? wake_at_ms - l->polled_ms : 0;
    ev_timer_stop(l->ev, &l->wake);
    ev_timer_set(&l->wake, (double)after_ms / 1000.0, /* repeat= */ 0.0);
    ev_timer_start(l->ev, &l->wake);
}

static void stop_if_done(struct loop *l, uint64_t now_ms)
{
    const bool done = service_idle(l->service) && clients_drained(l->clients);
    if (done || now_ms >= l->stop_at_ms) {
        ev_break(l->ev, EVBREAK_ALL);
    }
}

/* Reading the thread's clock takes a system call, so call it at most once a millisecond.  The short
 * turns in between count as part of this one. */
static void measure_turn(struct loop *l, uint64_t now_ms)
{
    const uint64_t cpu_us = clock_thread_us();
    const uint64_t turn_us = cpu_us - l->metered_cpu_us;
    l->metered_ms = now_ms;
    l->metered_cpu_us = cpu_us;
    meter_turn(&l->meter, now_ms, turn_us);
    if (now_ms - l->polled_ms >= LOOP_SLOW_MS) {
        trace_event(TRACE_WARN, "loop.slow", trace_number("ms", now_ms - l->polled_ms),
                    trace_number("cpu_ms", turn_us / 1000));
    }
}

static void on_prepare(struct ev_loop *ev, ev_prepare *prepare, int events)
{
    (void)ev;
    (void)events;
    struct loop *l = prepare->data;
    if (l->found_nothing) {
        l->found_nothing = false;
        return;
    }
    if (l->report_due) {
        loop_take_report(l);
    }
    loop_check_members(l);
    uint64_t wake_at_ms = 0;
    bool more = true;
    l->client_resumed = false;
    clients_read(l->clients);
    clients_resume(l->clients); /* Connections that waited for this turn. */
    service_heard(l->service, clients_heard_ms(l->clients));
    const uint64_t begun_ms = clock_boottime_ms();
    for (uint32_t round = 0; more && round < LOOP_ROUNDS; round++) {
        more = run_round(l, &wake_at_ms);
        clients_pause(l->clients, writer_full(l->writer));
        more = clients_resume(l->clients) || more;
        if (clock_boottime_ms() - begun_ms >= LOOP_TURN_MS) {
            break;
        }
    }
    loop_update_master(l, l->now_us / 1000);
    clients_flush(l->clients);
    audit_flush(l->audit);
    loop_check_memory(l, clock_boottime_ms());
    loop_log_waiting(l, l->now_us / 1000);
    if (!l->announced && !l->stopping) { /* When stopping, the ports are closed. */
        announce(l);
    }

    const uint64_t now_ms = clock_boottime_ms();
    if (now_ms != l->metered_ms) {
        large_pages_merge_free_blocks();
        measure_turn(l, now_ms);
    }
    wake_at_ms = l->words_waiting > 0 ? 0 : min_of(wake_at_ms, clients_wake_ms(l->clients));
    if (l->steward != NULL) {
        wake_at_ms = min_of(wake_at_ms, steward_wake_ms(l->steward));
    }
    set_wake(l, more || l->client_resumed || clients_have_more(l->clients) ? 0 : wake_at_ms);
    if (l->stopping) {
        stop_if_done(l, now_ms);
    }
}

static void on_check(struct ev_loop *ev, ev_check *check, int events)
{
    (void)ev;
    (void)events;
    struct loop *l = check->data;
    l->now_us = clock_boottime_us();
    l->polled_ms = l->now_us / 1000;
}

/* Only wakes the loop.  on_prepare() does the work. */
static void on_wake(struct ev_loop *ev, ev_timer *timer, int events)
{
    (void)ev;
    (void)timer;
    (void)events;
}

/* ------------------------------------------------------------- start and stop */

static void close_ports(struct loop *l)
{
    for (uint32_t i = 0; i < l->ports_count; i++) {
        listener_close(l->ports[i].listener);
        l->ports[i].listener = NULL;
    }
}

static void stop(struct loop *l, int signal_number)
{
    const uint64_t now_ms = clock_boottime_ms();
    if (l->stopping) {
        l->stop_at_ms = now_ms; /* The second signal: stop at once. */
        return;
    }
    trace_event(TRACE_INFO, "replica.stopping", trace_number("signal", (uint64_t)signal_number));
    l->stopping = true;
    l->stop_at_ms = now_ms + LOOP_STOP_MS;
    close_ports(l);
    clients_end_threads(l->clients);
    service_hand_over(l->service, now_ms);
    loop_notify(l);
}

static void on_signal(struct ev_loop *ev, ev_io *io, int events)
{
    (void)ev;
    (void)events;
    const int number = signals_next(io->fd);
    if (number == SIGHUP) {
        loop_reopen_files(io->data);
    } else if (number != 0) {
        stop(io->data, number);
    }
}

static void start_watchers(struct loop *l)
{
    ev_prepare_init(&l->prepare, on_prepare);
    ev_check_init(&l->check, on_check);
    ev_async_init(&l->report_ready, on_report_ready);
    ev_timer_init(&l->wake, on_wake, 0.0, 0.0);
    l->prepare.data = l->check.data = l->report_ready.data = l->wake.data = l;
    /* on_check() must record the time before any other callback of the turn. */
    ev_set_priority(&l->check, EV_MAXPRI);
    ev_prepare_start(l->ev, &l->prepare);
    ev_check_start(l->ev, &l->check);
    ev_async_start(l->ev, &l->report_ready);
    l->polled_ms = clock_boottime_ms();
    l->metered_cpu_us = clock_thread_us();
}

/* Are other replicas to send clients to this port?  Not if it forwards, and either has no address
 * or another port has its kind. */
static bool is_announced(const struct config *config, const struct config_listener *port)
{
    if (port->zookeeper) {
        return false;
    }
    for (uint32_t i = 0; i < config->listeners_count && port->forward; i++) {
        const struct config_listener *other = &config->listeners[i];
        if (!other->forward && other->tls.on == port->tls.on &&
            strcmp(other->principal, port->principal) == 0) {
            return false;
        }
    }
    return !port->forward || port->advertise[0] != '\0' || !address_is_wildcard(port->listen);
}

static bool open_port(struct loop *l, const struct config_listener *config,
                      char ret_error[CONFIG_ERROR_MAX])
{
    struct port *port = &l->ports[l->ports_count];
    struct hello_client *own_address = &l->addresses[l->ports_count];
    port->loop = l;
    port->principal = config->principal;
    port->certificates = l->files->ports[l->ports_count];
    port->listener = listener_open(l->ev, config->listen, on_client_accepted, port, ret_error);
    if (port->listener == NULL) {
        return false;
    }
    listener_set_busy(port->listener, clients_busy);
    listener_limit_segments(port->listener, CONN_SEGMENT_BYTES);
    l->ports_count++;
    /* No port has the principal of the local socket, so no replica looks for that one. */
    snprintf(own_address->principal, sizeof own_address->principal, "%s",
             is_announced(l->config, config) ? config->principal : LEASE_ROOT);
    own_address->tls = config->tls.on;
    if (config->advertise[0] != '\0') {
        memcpy(own_address->address, config->advertise, ADDRESS_MAX);
    } else {
        listener_address(port->listener, own_address->address);
    }
    return true;
}

static bool open_local(struct loop *l, char ret_error[CONFIG_ERROR_MAX])
{
    struct port *port = &l->ports[l->ports_count];
    *port = (struct port){.loop = l, .principal = LEASE_ROOT};
    port->listener = listener_open_local(l->ev, l->config->local_socket, on_client_accepted,
                                         port, ret_error);
    if (port->listener == NULL) {
        return false;
    }
    listener_set_busy(port->listener, clients_busy);
    l->ports_count++;
    return true;
}

static bool open_clients(struct loop *l, char ret_error[CONFIG_ERROR_MAX])
{
    const struct conns_handler handler = {.accepted = on_client_new,
                                          .request = on_client_request,
                                          .packet = LOCKD_ZOOKEEPER ? loop_on_packet : NULL,
                                          .forget = on_client_gone,
                                          .forwarded = loop_on_forwarded,
                                          .refused = on_client_refused,
                                          .slow = on_client_slow,
                                          .standing = loop_standing,
                                          .context = l};
    const struct gateway_config gateway = {.cell = l->config->cell,
                                           .self = l->config->replica,
                                           .console = l->console_url,
                                           .client_address = client_address,
                                           .is_unreachable = is_unreachable,
                                           .warning = warning,
                                           .backup_ms_ago = backup_ms_ago,
                                           .group_links = group_links,
                                           .revocation_lists = revocation_lists,
                                           .totals = totals,
                                           .context = l};
    l->last_backup = last_backup_open(l->config->data_dir);
    l->gateway = gateway_new(&gateway);
    l->clients = clients_new(l->ev, l->config, &handler);
    if (l->gateway == NULL || l->clients == NULL || l->last_backup == NULL ||
        !loop_open_limits(l) || !loop_open_console(l)) {
        snprintf(ret_error, CONFIG_ERROR_MAX, "can't serve clients: %s", strerror(errno));
        return false;
    }
    for (uint32_t i = 0; i < l->config->listeners_count; i++) {
        if (!open_port(l, &l->config->listeners[i], ret_error)) {
            return false;
        }
    }
    l->addresses_count = l->config->listeners_count;
    return l->config->local_socket[0] == '\0' || open_local(l, ret_error);
}

/* Without TLS of its own, this replica can't demand it from others. */
static bool demands_tls(const struct config *config)
{
    if (!config->peer_tls.on) {
        tls_only_forget(config->data_dir);
    }
    return config->peer_tls.on && tls_only_read(config->data_dir);
}

static bool has_master(void *context)
{
    const struct loop *l = context;
    return l->master.view.serving || l->master.view.master != 0;
}

static const char *serving_role(void *context)
{
    const struct loop *l = context;
    if (!has_master(context) || lease_in_group(service_state(l->service))) {
        return NULL;
    }
    return l->master.members.count == 1 ? HELLO_ONLY_MEMBER : HELLO_MASTER;
}

static bool open_peers(struct loop *l, const struct booted *booted,
                       char ret_error[CONFIG_ERROR_MAX])
{
    const struct peers_handler handler = {.message = on_peer_message,
                                          .side_message = loop_on_side_message,
                                          .gone = on_peer_gone,
                                          .refuses = loop_on_peer_refuses,
                                          .ancestors_of = loop_on_ancestors,
                                          .role = serving_role,
                                          .has_master = has_master,
                                          .certificates = peer_certificates,
                                          .link = loop_on_link,
                                          .context = l};
    const struct peers_config peers = {.config = l->config,
                                       .members = &booted->members,
                                       .clients = l->addresses,
                                       .clients_count = l->addresses_count,
                                       .tls_only = demands_tls(l->config),
                                       .seed = booted->seed};
    l->old_builds = store_has_old_builds(l->config->data_dir);
    l->peers = peers_new(l->ev, &peers, &handler);
    if (l->peers == NULL) {
        snprintf(ret_error, CONFIG_ERROR_MAX, "out of memory or descriptors");
        return false;
    }
    l->peer_listener =
        listener_open(l->ev, l->config->listen_peer, on_peer_accepted, l, ret_error);
    if (l->peer_listener == NULL) {
        return false;
    }
    /* A busy follower may open hundreds of links before it sends on any.  They must not compete for
     * the port's few places meanwhile. */
    listener_await_input(l->peer_listener, INBOUND_HELLO_MS / 1000);
    return true;
}

static bool open_files(const struct config *config, struct loop_files *files,
                       char ret_error[CONFIG_ERROR_MAX])
{
    const bool audits = config->audit.file[0] != '\0';
    files->audit = audits ? audit_new(config, ret_error) : NULL;
    return (!audits || files->audit != NULL) &&
           loop_open_certificates(config, files, ret_error);
}

/* libev can't return an error, such as the lack of a descriptor, and would abort. */
static void on_libev_failed(const char *what)
{
    trace_event(TRACE_ERROR, "replica.failed", trace_text("reason", strerror(errno)),
                trace_text("call", what));
    _exit(LOOP_FAILED);
}

/* Call after the ports are open, because their names may take long to resolve, and a stop must
 * not wait for that.  Call before the store's thread starts, which inherits the blocked
 * signals. */
static bool open_signals(struct loop *l, char ret_error[CONFIG_ERROR_MAX])
{
    const int signals = signals_open();
    if (signals < 0) {
        snprintf(ret_error, CONFIG_ERROR_MAX, "can't receive signals: %s", strerror(errno));
        return false;
    }
    ev_io_init(&l->signals, on_signal, signals, EV_READ);
    l->signals.data = l;
    ev_io_start(l->ev, &l->signals);
    return true;
}

/* A supervisor that took the stall for a hang would end every replica, and again at each replay. */
static void on_stall_ahead(void *context)
{
    notify_expect_stall();
    loop_http_expect_stall(context);
}

static bool open_loop(struct loop *l, const struct booted *booted,
                      char ret_error[CONFIG_ERROR_MAX])
{
    ev_set_syserr_cb(on_libev_failed);
    l->ev = ev_default_loop(EVFLAG_AUTO);
    if (l->ev == NULL) {
        snprintf(ret_error, CONFIG_ERROR_MAX, "libev has no usable backend on this system");
        return false;
    }
    start_watchers(l);
    loop_poll_init(l);
    l->audit = l->files->audit;
    if (!open_clients(l, ret_error) || !loop_open_http(l, ret_error) ||
        !open_peers(l, booted, ret_error) || !open_signals(l, ret_error)) {
        return false;
    }
    l->free_disk = store_free_bytes(booted->store); /* So that no peer counts on a full disk. */
    loop_check_space(l);
    service_set_wal_room(l->service, store_wal_room(booted->store));
    l->writer = writer_new(booted->store, wake_loop, l);
    if (l->writer == NULL) {
        snprintf(ret_error, CONFIG_ERROR_MAX, "the store's thread can't be started");
        return false;
    }
    loop_watch_certificates(l);
    loop_watch_for_rival(l);
    loop_open_orphan(l, &booted->ancestors);
    loop_notify_start(l);
    service_warn_of_stalls(l->service, on_stall_ahead, l);
    return true;
}

/* Stops the writer first, because it uses the store, and its wake-ups need the loop.  False:
 * the last write failed. */
static bool close_loop(struct loop *l)
{
    const bool written = l->writer == NULL || writer_stop(l->writer);
    close_ports(l);
    listener_close(l->peer_listener);
    service_warn_of_stalls(l->service, /* warn= */ NULL, /* context= */ NULL);
    stand_in_free(l->stand_in);
    http_close(l->http);
    loop_close_console(l);
    clients_free(l->clients);
    audit_all_disconnected(l->audit);
    peers_free(l->peers);
    routes_free(l->routes);
    routes_free(l->map_routes);
    routes_free(l->steward_routes);
    steward_destroy(l->steward);
    gateway_free(l->gateway);
    last_backup_close(l->last_backup);
    loop_close_limits(l);
    free(l->warnings);
    if (l->ev != NULL) {
        ev_loop_destroy(l->ev);
    }
    if (l->signals.fd >= 0) {
        close(l->signals.fd);
    }
    return written;
}

static void log_end(const struct loop *l)
{
    trace_event(TRACE_ERROR, "replica.ended", trace_text("reason", paxos_describe_end(l->end)),
                trace_text("help", l->end == PAXOS_END_DIVERGED
                                       ? "if a majority agrees on a state, the next start "
                                         "fetches it; otherwise see `recover` in lockd(8)"
                                       : "replace this replica with `lockctl member replace`"));
}

static paxos_slot chosen_by(const struct service *s)
{
    struct service_status status;
    service_status(s, clock_boottime_ms(), &status);
    return status.paxos.chosen;
}

enum loop_outcome loop_run(const struct config *config, struct booted *booted,
                           struct loop_files *files, bool restarted)
{
    struct loop l = {.config = config,
                     .files = files,
                     .signals = {.fd = -1},
                     .service = booted->service,
                     .single = booted->members.count == 1 && booted->members.number != 0,
                     .announced = restarted,
                     .started_wall_ms = clock_wall_ms(),
                     .first_chosen = chosen_by(booted->service),
                     .started_ms = clock_boottime_ms(),
                     .zookeeper_trace_mask = LOOP_TRACE_MASK,
                     .report = {.free_bytes = UINT64_MAX}};
    char error[CONFIG_ERROR_MAX] = "";
    const bool opened =
        (restarted || open_files(config, files, error)) && open_loop(&l, booted, error);
    if (opened) {
        for (uint32_t i = 0; i < l.ports_count; i++) {
            listener_start(l.ports[i].listener);
        }
        listener_start(l.peer_listener);
        if (l.http != NULL) {
            http_start(l.http);
        }
        peers_start(l.peers);
        ev_run(l.ev, /* flags= */ 0);
        clients_flush(l.clients);
    } else {
        trace_event(TRACE_ERROR, "replica.failed", trace_text("reason", error));
    }
    if (l.stopping || signals_stop_pending()) {
        l.restart = NULL;
    }
    loop_notify_end(&l);
    const bool written = close_loop(&l);
    if (!written) {
        trace_event(TRACE_ERROR, "store.failed", trace_text("reason", "the last write"));
    } else if (l.restart != NULL) {
        trace_event(TRACE_INFO, "replica.anew", trace_number("replica", config->replica),
                    trace_text("reason", l.restart),
                    trace_text("next", "it restarts from its store, in this process"));
    } else if (opened) {
        trace_event(TRACE_INFO, "replica.stopped", trace_number("replica", config->replica));
    }
    if (l.end != PAXOS_END_NONE) {
        log_end(&l);
    }
    boot_close(booted);
    if (l.has_rival || (l.end != PAXOS_END_NONE && l.end != PAXOS_END_DIVERGED)) {
        return LOOP_ENDED;
    }
    if (!opened || !written || l.end != PAXOS_END_NONE) {
        return LOOP_FAILED;
    }
    return l.restart != NULL ? LOOP_RESTART : LOOP_STOPPED;
}
