/* SPDX-License-Identifier: Apache-2.0
 *
 * loop_tls.c -- the certificates of all ports, and what the operator should know about them.
 *
 * Files are looked at every second, and at once after SIGHUP.  The warnings are logged when
 * they begin, and `cell.status` lists them as long as they last.
 */
#include "lockd/loop_internal.h"

#include "libclient/tls/credential.h"
#include "lockd/base/clock.h"
#include "lockd/base/tls_only.h"
#include "lockd/base/trace.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { UPDATE_S = 1 };

/* ----------------------------------------------------------------- warnings */

struct list {
    char text[LOOP_WARNINGS_MAX][LOOP_WARNING_MAX];
    uint32_t count;
};

__attribute__((format(printf, 2, 3))) static void add(struct list *list, const char *format,
                                                      ...)
{
    va_list arguments;
    if (list->count < LOOP_WARNINGS_MAX) {
        va_start(arguments, format);
        vsnprintf(list->text[list->count++], LOOP_WARNING_MAX, format, arguments);
        va_end(arguments);
    }
}

/* Clients compare the certificate with the host to which they are sent. */
static void add_name(struct list *list, const struct port *port, const char *address)
{
    char host[ADDRESS_MAX];
    uint16_t number = 0;
    if (address_split(address, host, &number) && !address_is_wildcard(address) &&
        !tls_context_has_host(tls_source_context(port->certificates), host)) {
        add(list,
            "the certificate of the port %s isn't valid for %s, which is where clients are "
            "sent",
            address, host);
    }
}

/* `field` is the one that protects the port.  False: it has no certificates. */
static bool add_state(struct list *list, const struct listener *listener,
                      const struct tls_source *certificates, const char *whom,
                      const char *field, uint64_t wall_ms)
{
    char address[ADDRESS_MAX], problem[CERTIFICATES_PROBLEM_MAX];
    listener_address(listener, address);
    if (certificates == NULL && !listener_is_local(listener)) {
        add(list,
            "the port %s for %s is unprotected: it has no TLS; see \"%s\" in lockd.conf(5)",
            address, whom, field);
    } else if (certificates != NULL && certificates_problem(certificates, wall_ms, problem)) {
        add(list, "the port %s for %s: %s", address, whom, problem);
    }
    return certificates != NULL;
}

static void add_peers(struct list *list, const struct loop *l, uint64_t wall_ms)
{
    char address[ADDRESS_MAX], missing[CERTIFICATES_PROBLEM_MAX];
    if (add_state(list, l->peer_listener, l->files->peers, "replicas", "peer_tls", wall_ms) &&
        peers_without_tls(l->peers, missing, sizeof missing)) {
        listener_address(l->peer_listener, address);
        add(list,
            "replicas may connect to the port %s without TLS until all use it; still missing: "
            "%s",
            address, missing);
    }
}

static void add_cells(struct list *list, const struct loop *l, uint64_t wall_ms)
{
    char problem[CERTIFICATES_PROBLEM_MAX];
    if (l->files->other_cells != NULL &&
        certificates_problem(l->files->other_cells, wall_ms, problem)) {
        add(list, "the connections to other cells: %s", problem);
    }
}

static void add_audit(struct list *list, const struct loop *l)
{
    char problem[AUDIT_PROBLEM_MAX];
    if (audit_problem(l->audit, problem)) {
        add(list, "%s", problem);
    }
}

static bool is_listed(const struct list *list, const char *text)
{
    for (uint32_t i = 0; i < list->count; i++) {
        if (strcmp(list->text[i], text) == 0) {
            return true;
        }
    }
    return false;
}

static void update_warnings(struct loop *l)
{
    const uint64_t wall_ms = clock_wall_ms();
    struct list *list = calloc(1, sizeof *list);
    if (list == NULL) {
        return;
    }
    for (uint32_t i = 0; i < l->config->listeners_count && l->ports[i].listener != NULL; i++) {
        const struct port *port = &l->ports[i];
        if (add_state(list, port->listener, port->certificates, "clients", "tls", wall_ms)) {
            add_name(list, port, l->addresses[i].address);
        }
    }
    add_peers(list, l, wall_ms);
    add_cells(list, l, wall_ms);
    for (uint32_t i = 0; i < list->count; i++) {
        if (l->warnings == NULL || !is_listed(l->warnings, list->text[i])) {
            trace_event(TRACE_WARN, "tls.warning", trace_text("warning", list->text[i]));
        }
    }
    add_audit(list, l); /* The audit log reports its errors itself. */
    free(l->warnings);
    l->warnings = list;
}

const char *loop_warning(const struct loop *l, uint32_t at)
{
    const uint32_t count = l->warnings != NULL ? l->warnings->count : 0;
    if (at < count) {
        return l->warnings->text[at];
    }
    uint32_t routes = 0;
    while (routes_warning(l->routes, routes) != NULL) {
        routes++;
    }
    return at < count + routes ? routes_warning(l->routes, at - count)
                               : loop_limits_warning(l, at - count - routes);
}

/* ------------------------------------------------------------- certificates */

/* True: other certificates are in use now. */
static bool update(struct tls_source *c, const char *whom, bool now)
{
    char problem[CERTIFICATES_PROBLEM_MAX];
    const struct tls_context *before = c == NULL ? NULL : tls_source_context(c);
    if (c != NULL && tls_source_update(c, now ? TLS_UPDATE_ALWAYS : TLS_UPDATE_SETTLED)) {
        const bool troubled = certificates_problem(c, clock_wall_ms(), problem);
        trace_event(TRACE_INFO, "tls.loaded", trace_text("for", whom),
                    trace_text("problem", troubled ? problem : "none"));
    }
    return c != NULL && tls_source_context(c) != before;
}

/* Ends the time in which replicas may connect without TLS, once all use it. */
static void demand_tls(struct loop *l)
{
    if (peers_all_use_tls(l->peers)) {
        const bool remembered = tls_only_write(l->config->data_dir);
        trace_event(TRACE_INFO, "tls.all_replicas",
                    trace_text("consequence", "none may connect without it any more"),
                    trace_text("until", remembered ? "this replica no longer uses it"
                                                   : strerror(errno)));
        peers_demand_tls(l->peers);
    }
}

static void update_all(struct loop *l, bool now)
{
    demand_tls(l);
    for (uint32_t i = 0; i < l->ports_count; i++) {
        struct tls_source *certificates = l->ports[i].certificates;
        if (update(certificates, l->ports[i].principal, now)) {
            clients_revoke(l->clients, i, tls_context_share(tls_source_context(certificates)));
        }
    }
    update(l->files->peers, "replicas", now);
    update(l->files->other_cells, "other cells", now);
    if (!l->stopping) {
        update_warnings(l);
    }
}

static void on_update(struct ev_loop *ev, ev_timer *timer, int events)
{
    (void)ev;
    (void)events;
    update_all(timer->data, /* now= */ false);
    loop_check_builds(timer->data);
}

void loop_reopen_files(struct loop *l)
{
    audit_reopen(l->audit);
    update_all(l, /* now= */ true);
}

static struct tls_source *open_for_peers(const struct config *config,
                                         char ret_error[CONFIG_ERROR_MAX])
{
    char uri[CERTIFICATES_URI_MAX];
    certificates_uri(config->cell, config->replica, uri);
    return certificates_open(&config->peer_tls, uri, ret_error);
}

static bool open_for_cells(const struct config_other_cells *config, struct loop_files *files,
                           char ret_error[CONFIG_ERROR_MAX])
{
    char credential[CREDENTIAL_TEXT + 1], error[CREDENTIAL_ERROR_MAX];
    if (config->credential[0] != '\0' &&
        !credential_read(config->credential, credential, error)) {
        snprintf(ret_error, CONFIG_ERROR_MAX, "\"credential\" in \"other_cells\": %s", error);
        return false;
    }
    files->other_cells =
        config->tls.on ? certificates_open(&config->tls, /* uri= */ NULL, ret_error) : NULL;
    return !config->tls.on || files->other_cells != NULL;
}

bool loop_open_certificates(const struct config *config, struct loop_files *files,
                            char ret_error[CONFIG_ERROR_MAX])
{
    for (uint32_t i = 0; i < config->listeners_count; i++) {
        const struct config_tls *tls = &config->listeners[i].tls;
        files->ports[i] = tls->on ? certificates_open(tls, /* uri= */ NULL, ret_error) : NULL;
        if (tls->on && files->ports[i] == NULL) {
            return false;
        }
    }
    if (!open_for_cells(&config->other_cells, files, ret_error)) {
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
    update_warnings(l);
}

void loop_close_files(struct loop_files *files)
{
    for (uint32_t i = 0; i < CONFIG_LISTENERS_MAX; i++) {
        tls_source_close(files->ports[i]);
    }
    tls_source_close(files->peers);
    tls_source_close(files->other_cells);
    audit_free(files->audit);
}

bool loop_check_certificates(const struct config *config, char ret_error[CONFIG_ERROR_MAX])
{
    struct loop_files files = {0};
    const bool good = loop_open_certificates(config, &files, ret_error);
    loop_close_files(&files);
    return good;
}
