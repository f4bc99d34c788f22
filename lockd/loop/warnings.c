/* SPDX-License-Identifier: Apache-2.0
 *
 * warnings.c -- the warnings that `cell.status` lists for the replica's operator.
 *
 * A warning about TLS is also logged when it begins.
 */
#include "lockd/loop/internal.h"

#include "lease/znode/znode.h"
#include "lockd/os/clock.h"
#include "lockd/os/trace.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

struct warning_list {
    char text[LOOP_WARNINGS_MAX][LOOP_WARNING_MAX];
    uint32_t count;
};

__attribute__((format(printf, 2, 3))) static void add(struct warning_list *list, const char *format,
                                                      ...)
{
    va_list arguments;
    if (list->count < LOOP_WARNINGS_MAX) {
        va_start(arguments, format);
        vsnprintf(list->text[list->count++], LOOP_WARNING_MAX, format, arguments);
        va_end(arguments);
    }
}

/* `address` NULL: the certificates are for connections to other cells. */
static void add_certificates(struct warning_list *list, const struct tls_source *certificates,
                             const char *address, const char *whom)
{
    const uint64_t wall_ms = clock_wall_ms();
    char warning[TLS_ERROR_MAX];
    for (unsigned kind = 0; kind < CERTIFICATES_WARNINGS; kind++) {
        if (!certificates_warning(certificates, kind, wall_ms, warning)) {
            continue;
        }
        if (address != NULL) {
            add(list, "the port %s for %s: %s", address, whom, warning);
        } else {
            add(list, "the connections to %s: %s", whom, warning);
        }
    }
}

/* `field` is the one that protects the port. */
static void add_port(struct warning_list *list, const struct listener *listener,
                     const struct tls_source *certificates, const char *whom, const char *field)
{
    char address[ADDRESS_MAX];
    listener_address(listener, address);
    if (certificates == NULL && !listener_is_local(listener)) {
        add(list,
            "the port %s for %s is unprotected: it has no TLS; see \"%s\" in lockd.conf(5)",
            address, whom, field);
    }
    add_certificates(list, certificates, address, whom);
}

static void add_peers(struct warning_list *list, const struct loop *l)
{
    char address[ADDRESS_MAX], missing[CERTIFICATES_PROBLEM_MAX];
    add_port(list, l->peer_listener, l->files->peers, "replicas", "peer_tls");
    if (l->files->peers != NULL && peers_without_tls(l->peers, missing, sizeof missing)) {
        listener_address(l->peer_listener, address);
        add(list,
            "replicas may connect to the port %s without TLS until all use it; still missing: "
            "%s",
            address, missing);
    }
}

/* Warns of a certificate that doesn't fit the replica's role.  A read replica may need a voter's
 * certificate to forward clients, so that is only logged. */
static void add_role(struct warning_list *list, struct loop *l)
{
    struct paxos_status status;
    const char *address = l->addresses[0].address;
    char advice[LOOP_WARNING_MAX];
    paxos_status(service_paxos(l->service), l->polled_ms, &status);
    if (loop_is_read_only(l) && !status.read_replica && status.members->number > 0) {
        add(list,
            "it has a read-only certificate, but isn't a read replica, so other replicas and cells "
            "refuse it; run lockctl setup --promote %s and deliver its folder, or give it a "
            "certificate from lockctl cert replica",
            address);
    } else if (status.read_replica && l->files->peers != NULL && !loop_is_read_only(l) &&
               !l->logged_voters_key) {
        snprintf(advice, sizeof advice,
                 "this read replica has a voter's certificate, whose key can act as any client; "
                 "unless it must forward clients or will be promoted, replace it: lockctl setup "
                 "--remove %s --add-read-replica %s",
                 address, address);
        trace_event(TRACE_WARN, "tls.warning", trace_text("warning", advice));
        l->logged_voters_key = true;
    }
}

/* A refused replica never learns the members, so it can't warn of its own certificate. */
static void add_read_only_voters(struct warning_list *list, const struct loop *l)
{
    const struct paxos_members *members = &l->master.members;
    for (uint32_t i = 0; l->master.view.serving && i < members->count; i++) {
        const struct paxos_member *m = &members->member[i];
        if (!m->read_replica && peers_is_read_only(l->peers, m->id)) {
            add(list,
                "it refuses replica %u, which has a read-only certificate but was added without "
                "--read-replica; remove it, and add its host as a read replica under a new id, or "
                "make it a voter: lockctl setup --promote HOST",
                m->id);
        }
    }
}

static bool trusts_other_files(const struct config_tls *used, const struct config_tls *next)
{
    return used->on && next->on &&
           (strcmp(used->ca, next->ca) != 0 || strcmp(used->crl, next->crl) != 0);
}

/* Whether the configuration file now names other CAs or revocation lists. */
static bool has_moved_trust(const struct config *used)
{
    char ignored[CONFIG_ERROR_MAX];
    struct config *next = malloc(sizeof *next);
    const bool is_read = next != NULL && config_read(used->path, next, ignored);
    bool moved = is_read && (trusts_other_files(&used->peer_tls, &next->peer_tls) ||
                             trusts_other_files(&used->other_cells.tls, &next->other_cells.tls) ||
                             trusts_other_files(&used->http.tls, &next->http.tls));
    for (uint32_t i = 0; is_read && i < used->listeners_count && i < next->listeners_count; i++) {
        moved = moved || trusts_other_files(&used->listeners[i].tls, &next->listeners[i].tls);
    }
    free(next);
    return moved;
}

/* Warns that a restart is needed.  Reads the configuration file only when it has changed. */
static void add_restart(struct warning_list *list, struct loop *l)
{
    struct stat status;
    if (stat(l->config->path, &status) == 0 && S_ISREG(status.st_mode) &&
        memcmp(&status.st_ctim, &l->config_changed, sizeof status.st_ctim) != 0) {
        l->config_changed = status.st_ctim;
        l->has_moved_trust = has_moved_trust(l->config);
    }
    if (l->has_moved_trust) {
        add(list, "its configuration now names other files in \"ca\" or \"crl\", and revocations "
                  "in those have no effect yet; restart it");
    }
}

static void add_audit(struct warning_list *list, const struct loop *l)
{
    char problem[AUDIT_PROBLEM_MAX];
    if (audit_problem(l->audit, problem)) {
        add(list, "%s", problem);
    }
}

static void add_import(struct warning_list *list, const struct loop *l)
{
    if (l->master.view.serving && znode_counts(service_state(l->service)).is_importing) {
        add(list, "an import of znodes is unfinished, so ZooKeeper's clients are refused; if it is "
                  "no longer running, repeat it, or empty the tree: lockctl znode import --abort");
    }
}

static bool is_listed(const struct warning_list *list, const char *text)
{
    for (uint32_t i = 0; i < list->count; i++) {
        if (strcmp(list->text[i], text) == 0) {
            return true;
        }
    }
    return false;
}

void loop_update_warnings(struct loop *l)
{
    struct warning_list *list = calloc(1, sizeof *list);
    if (list == NULL) {
        return;
    }
    for (uint32_t i = 0; i < l->config->listeners_count && l->ports[i].listener != NULL; i++) {
        add_port(list, l->ports[i].listener, l->ports[i].certificates, "clients", "tls");
    }
    add_peers(list, l);
    add_restart(list, l);
    add_role(list, l);
    add_read_only_voters(list, l);
    add_certificates(list, l->files->other_cells, /* address= */ NULL, "other cells");
    add_certificates(list, l->files->http, l->config->http.listen, "browsers");
    for (uint32_t i = 0; i < list->count; i++) {
        if (l->warnings == NULL || !is_listed(l->warnings, list->text[i])) {
            trace_event(TRACE_WARN, "tls.warning", trace_text("warning", list->text[i]));
        }
    }
    add_audit(list, l); /* The audit log reports its errors itself. */
    add_import(list, l);
    free(l->warnings);
    l->warnings = list;
}

const char *loop_warning(const struct loop *l, uint32_t at)
{
    const uint32_t count = l->warnings != NULL ? l->warnings->count : 0;
    const char *line = loop_line_warning(l);
    if (line != NULL && at-- == 0) {
        return line;
    }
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

void loop_print_warnings(const struct config *config, const struct loop_files *files)
{
    struct warning_list list = {.count = 0};
    for (uint32_t i = 0; i < config->listeners_count; i++) {
        add_certificates(&list, files->ports[i], config->listeners[i].listen, "clients");
    }
    add_certificates(&list, files->peers, config->listen_peer, "replicas");
    add_certificates(&list, files->other_cells, /* address= */ NULL, "other cells");
    add_certificates(&list, files->http, config->http.listen, "browsers");
    for (uint32_t i = 0; i < list.count; i++) {
        fprintf(stderr, "lockd: warning: %s\n", list.text[i]);
    }
}
