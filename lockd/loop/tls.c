/* SPDX-License-Identifier: Apache-2.0
 *
 * tls.c -- the certificates of all ports.
 *
 * Files are looked at every second, and at once after SIGHUP.
 */
#include "lockd/loop/internal.h"

#include "libclient/shared/tls/credential.h"
#include "lockd/os/clock.h"
#include "lockd/os/tls_only.h"
#include "lockd/os/trace.h"

#include <arpa/inet.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { UPDATE_S = 1, TRANSFER_PAUSE_MS = 10 * 60 * 1000 };

/* --------------------------------------------------------- revocation lists */

static void note_lists(const struct tls_source *source, struct tls_list_versions *versions)
{
    if (source != NULL) {
        tls_context_note_lists(tls_source_context(source), versions);
    }
}

uint32_t loop_list_revocation_lists(const struct loop *l, struct wire_revocation_list *ret_lists)
{
    static_assert((int)TLS_LIST_VERSIONS_MAX <= (int)GATEWAY_REVOCATION_LISTS_MAX, "all fit");
    struct tls_list_versions versions = {.count = 0};
    for (uint32_t i = 0; i < l->config->listeners_count; i++) {
        note_lists(l->files->ports[i], &versions);
    }
    note_lists(l->files->peers, &versions);
    note_lists(l->files->other_cells, &versions);
    note_lists(l->files->http, &versions);
    for (uint32_t i = 0; i < versions.count; i++) {
        const struct tls_list_version *v = &versions.of[i];
        ret_lists[i] = (struct wire_revocation_list){
            .ca = v->ca,
            .issued_ms = v->issued_s > 0 ? (uint64_t)v->issued_s * 1000 : 0,
            .entries = v->revoked};
    }
    return versions.count;
}

/* ------------------------------------------------------------- certificates */

/* `address` is where clients are sent, and they compare the certificate with its host. */
static struct tls_needs needs_of_port(const struct config *config, uint32_t at,
                                      const char *address, bool to_other_cells)
{
    static_assert((int)ADDRESS_MAX <= (int)TLS_NAME_MAX, "a host fits");
    const struct config_tls *own = &config->listeners[at].tls, *peers = &config->peer_tls;
    struct tls_needs needs = {.as_server = true,
                              .as_client = to_other_cells,
                              .from_ca = peers->on && strcmp(own->cert, peers->cert) == 0 &&
                                         strcmp(own->ca, peers->ca) == 0};
    uint16_t number = 0;
    if (!address_split(address, needs.host, &number) || address_is_wildcard(address)) {
        needs.host[0] = '\0';
    }
    return needs;
}

/* Only a running replica has the addresses of its ports, and the map of its group. */
static void update_needs(struct loop *l)
{
    for (uint32_t i = 0; i < l->addresses_count; i++) {
        if (l->ports[i].certificates != NULL) {
            const struct tls_needs needs = needs_of_port(l->config, i, l->addresses[i].address,
                                                         loop_port_reaches_cells(l, i));
            tls_source_set_needs(l->ports[i].certificates, &needs);
        }
    }
}

static void remember(struct tls_source *c)
{
    if (c != NULL && !tls_source_remember(c)) {
        trace_event(TRACE_WARN, "tls.warning",
                    trace_text("warning", "no copy of the certificates and lists in data_dir"),
                    trace_text("reason", strerror(errno)));
    }
}

/* True: other certificates are in use now. */
static bool update(struct tls_source *c, struct certificates_load **load, const char *whom,
                   bool now)
{
    char warning[TLS_ERROR_MAX];
    if (c == NULL) {
        return false;
    }
    /* The reference keeps a new context from getting the same address. */
    struct tls_context *before = tls_context_share(tls_source_context(c));
    if (certificates_update(c, load, now)) {
        bool troubled = false;
        for (unsigned kind = 0; kind < CERTIFICATES_WARNINGS && !troubled; kind++) {
            troubled = certificates_warning(c, kind, clock_wall_ms(), warning);
        }
        if (*load == NULL) { /* Otherwise the next load is writing the same files. */
            remember(c);
        }
        trace_event(TRACE_INFO, "tls.loaded", trace_text("for", whom),
                    trace_text("problem", troubled ? warning : "none"));
    }
    const bool other = tls_source_context(c) != before;
    tls_context_release(before);
    return other;
}

/* Like update(), but accepts no CA file that the port for replicas has refused.  That port must
 * be updated first. */
static bool follow_peers(const struct loop *l, struct tls_source *c,
                         struct certificates_load **load, const char *whom, bool now)
{
    if (c != NULL && l->files->peers != NULL) {
        tls_source_follow(c, l->files->peers);
    }
    return update(c, load, whom, now);
}

/* Ends the time in which replicas may connect without TLS, once all use it. */
static void demand_tls(struct loop *l)
{
    if (peers_all_use_tls(l->peers)) {
        const bool remembered = tls_only_write(l->config->data_dir);
        trace_event(TRACE_INFO, "tls.all_replicas",
                    trace_text("consequence", "replicas can no longer connect without TLS"),
                    trace_text("until", remembered ? "this replica no longer uses it"
                                                   : strerror(errno)));
        peers_demand_tls(l->peers);
    }
}

bool loop_is_read_only(const struct loop *l)
{
    return l->files->peers != NULL && tls_context_is_read_only(tls_source_context(l->files->peers));
}

struct tls_context *loop_http_certificates(const struct loop *l)
{
    const struct tls_source *source = l->files->http != NULL ? l->files->http : l->files->ports[0];
    return source != NULL ? tls_source_context(source) : NULL;
}

static void update_peers(struct loop *l, bool now)
{
    struct tls_context *before = tls_context_share(tls_source_context(l->files->peers));
    const bool is_new = update(l->files->peers, &l->files->peers_load, "replicas", now);
    struct tls_context *context = tls_source_context(l->files->peers);
    /* Replicas that are all revoked, perhaps with their CA, stay together until they are
     * renewed. */
    const bool is_valid = !tls_source_is_revoked(l->files->peers);
    if (is_valid) {
        peers_revoke(l->peers, context);
    }
    /* Open connections show the certificates from before a renewal.  With them, a master that has
     * lost the new CA would stay the master, and refuse all renewed clients. */
    if (is_new && (tls_context_is_read_only(before) != tls_context_is_read_only(context) ||
                   (is_valid && tls_context_lacks_a_ca(context, before)))) {
        peers_redial(l->peers);
    }
    if (is_valid && is_new) {
        clients_revoke(l->clients, CONN_PORT_PEERS, tls_context_share(context));
    }
    tls_context_release(before);
}

static void update_all(struct loop *l, bool now)
{
    demand_tls(l);
    update_needs(l);
    if (l->files->peers != NULL) {
        update_peers(l, now);
    }
    for (uint32_t i = 0; i < l->ports_count; i++) {
        struct tls_source *certificates = l->ports[i].certificates;
        if (follow_peers(l, certificates, &l->files->port_loads[i], l->ports[i].principal, now)) {
            clients_revoke(l->clients, i, tls_context_share(tls_source_context(certificates)));
        }
    }
    follow_peers(l, l->files->other_cells, &l->files->other_cells_load, "other cells", now);
    follow_peers(l, l->files->http, &l->files->http_load, "browsers", now);
    if (l->http != NULL && loop_http_certificates(l) != NULL) {
        http_set_certificates(l->http, loop_http_certificates(l));
    }
    if (!l->stopping) {
        loop_update_warnings(l);
    }
}

static bool is_outside_its_term(const struct tls_source *source)
{
    const struct tls_term term = tls_context_expiry(tls_source_context(source)).cert;
    const int64_t now_s = (int64_t)(clock_wall_ms() / 1000);
    return term.until_s != 0 && (now_s < term.from_s || now_s >= term.until_s);
}

/* Either clients refuse this replica's certificate, or its clock is wrong and it refuses theirs.
 * The other replicas may be no better, so the mastership moves only now and then. */
static void transfer_if_invalid(struct loop *l)
{
    bool is_invalid = false;
    for (uint32_t i = 0; i < l->ports_count; i++) {
        const struct tls_source *source = l->ports[i].certificates;
        is_invalid = is_invalid || (source != NULL && is_outside_its_term(source));
    }
    const uint64_t now_ms = clock_boottime_ms();
    if (is_invalid && now_ms >= l->next_transfer_ms && service_transfer(l->service, now_ms)) {
        l->next_transfer_ms = now_ms + TRANSFER_PAUSE_MS;
        trace_event(TRACE_WARN, "tls.invalid",
                    trace_text("reason", "by this machine's clock, its certificate for clients has "
                                         "expired or isn't valid yet"),
                    trace_text("consequence", "another replica becomes the master"));
    }
}

static void on_update(struct ev_loop *ev, ev_timer *timer, int events)
{
    (void)ev;
    (void)events;
    update_all(timer->data, /* now= */ false);
    transfer_if_invalid(timer->data);
    loop_check_builds(timer->data);
}

void loop_reopen_files(struct loop *l)
{
    audit_reopen(l->audit);
    update_all(l, /* now= */ true);
}

/* "": the port announces the address of a name, which isn't looked up here. */
static const char *announced_address(const struct config_listener *port)
{
    char host[ADDRESS_MAX];
    uint16_t number = 0;
    struct in6_addr numeric;
    if (port->advertise[0] != '\0') {
        return port->advertise;
    }
    return address_split(port->listen, host, &number) &&
                   (inet_pton(AF_INET, host, &numeric) == 1 ||
                    inet_pton(AF_INET6, host, &numeric) == 1)
               ? port->listen
               : "";
}

static struct tls_source *open_for_port(const struct config *config, uint32_t at,
                                        char ret_error[CONFIG_ERROR_MAX])
{
    const struct config_listener *port = &config->listeners[at];
    const struct tls_needs needs =
        needs_of_port(config, at, announced_address(port), /* to_other_cells= */ false);
    char name[32];
    snprintf(name, sizeof name, "port-%u", at + 1);
    return certificates_open(&port->tls, &needs, config->data_dir, name, ret_error);
}

static struct tls_source *open_for_peers(const struct config *config,
                                         char ret_error[CONFIG_ERROR_MAX])
{
    struct tls_needs needs = {.as_server = true, .as_client = true};
    certificates_uri(config->cell, config->replica, needs.uri);
    return certificates_open(&config->peer_tls, &needs, config->data_dir, "peers", ret_error);
}

static bool open_for_cells(const struct config *config, struct loop_files *files,
                           char ret_error[CONFIG_ERROR_MAX])
{
    static const struct tls_needs needs = {.as_client = true};
    const struct config_other_cells *cells = &config->other_cells;
    char credential[CREDENTIAL_TEXT + 1], error[CREDENTIAL_ERROR_MAX];
    if (cells->credential[0] != '\0' &&
        !credential_read(cells->credential, credential, error)) {
        snprintf(ret_error, CONFIG_ERROR_MAX, "\"credential\" in \"other_cells\": %s", error);
        return false;
    }
    files->other_cells = cells->tls.on
                             ? certificates_open(&cells->tls, &needs, config->data_dir,
                                                 "cells", ret_error)
                             : NULL;
    return !cells->tls.on || files->other_cells != NULL;
}

/* Browsers may use any of the machine's names, so the certificate's hosts aren't judged. */
static bool open_for_http(const struct config *config, struct loop_files *files,
                          char ret_error[CONFIG_ERROR_MAX])
{
    static const struct tls_needs needs = {.as_server = true};
    const struct config_tls *tls = &config->http.tls;
    files->http = tls->on
                      ? certificates_open(tls, &needs, config->data_dir, "http", ret_error)
                      : NULL;
    return !tls->on || files->http != NULL;
}

bool loop_open_certificates(const struct config *config, struct loop_files *files,
                            char ret_error[CONFIG_ERROR_MAX])
{
    for (uint32_t i = 0; i < config->listeners_count; i++) {
        const bool on = config->listeners[i].tls.on;
        files->ports[i] = on ? open_for_port(config, i, ret_error) : NULL;
        if (on && files->ports[i] == NULL) {
            return false;
        }
    }
    if (!open_for_cells(config, files, ret_error) || !open_for_http(config, files, ret_error)) {
        return false;
    }
    if (config->peer_tls.on) {
        files->peers = open_for_peers(config, ret_error);
        return files->peers != NULL;
    }
    return true;
}

void loop_watch_certificates(struct loop *l)
{
    ev_timer_init(&l->certificates_timer, on_update, UPDATE_S, UPDATE_S);
    l->certificates_timer.data = l;
    ev_timer_start(l->ev, &l->certificates_timer);
    for (uint32_t i = 0; i < CONFIG_LISTENERS_MAX; i++) {
        struct tls_source *certificates = l->files->ports[i];
        remember(certificates);
        if (certificates != NULL) {
            clients_revoke(l->clients, i, tls_context_share(tls_source_context(certificates)));
        }
    }
    if (l->files->peers != NULL) {
        clients_revoke(l->clients, CONN_PORT_PEERS,
                       tls_context_share(tls_source_context(l->files->peers)));
    }
    remember(l->files->peers);
    remember(l->files->other_cells);
    remember(l->files->http);
    update_needs(l);
    loop_update_warnings(l);
}

void loop_close_files(struct loop_files *files)
{
    for (uint32_t i = 0; i < CONFIG_LISTENERS_MAX; i++) {
        certificates_close(files->ports[i], files->port_loads[i]);
    }
    certificates_close(files->peers, files->peers_load);
    certificates_close(files->other_cells, files->other_cells_load);
    certificates_close(files->http, files->http_load);
    audit_free(files->audit);
}

bool loop_check_certificates(const struct config *config, bool warn,
                             char ret_error[CONFIG_ERROR_MAX])
{
    struct loop_files files = {0};
    const bool good = loop_open_certificates(config, &files, ret_error);
    if (good && warn) {
        loop_print_warnings(config, &files);
    }
    loop_close_files(&files);
    return good;
}
