/* SPDX-License-Identifier: Apache-2.0
 *
 * plan.c -- see plan.h.
 *
 * No host is looked up: its name may resolve only on the machines of the cell.
 */
#include "tools/lockctl/commands/setup/plan.h"

#include "libclient/shared/address/host_port.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    DEFAULT_PORT = 7400,
    PORT_MIN = 1024, /* The service may not bind lower ports. */
    PORT_MAX = UINT16_MAX - PLAN_HTTP_OFFSET,
    LABEL_MAX_BYTES = 63,
};

/* ------------------------------------------------------------------------- hosts */

/* Whether the name is a valid DNS name.  The last label must not be a number, or a mistyped
 * address would pass. */
static bool is_dns_name(const char *name)
{
    for (;;) {
        const size_t size = strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789-_");
        if (size == 0 || size > LABEL_MAX_BYTES || name[0] == '-') {
            return false;
        }
        if (name[size] != '.') {
            return name[size] == 0 && strspn(name, "0123456789") < size;
        }
        name += size + 1;
    }
}

/* Sets the host's kind, and normalises its name.  Returns false if the name can't identify a
 * machine. */
static bool classify(struct plan_host *host)
{
    struct in_addr v4;
    struct in6_addr v6;
    if (inet_pton(AF_INET, host->name, &v4) == 1) {
        const uint32_t number = ntohl(v4.s_addr);
        host->kind =
            number >> IN_CLASSA_NSHIFT == IN_LOOPBACKNET ? HOST_LOOPBACK : HOST_ADDRESS;
        return number != INADDR_ANY && !IN_MULTICAST(number) && number != INADDR_BROADCAST;
    }
    if (inet_pton(AF_INET6, host->name, &v6) == 1) {
        inet_ntop(AF_INET6, &v6, host->name, sizeof host->name);
        host->kind = IN6_IS_ADDR_LOOPBACK(&v6) ? HOST_LOOPBACK : HOST_ADDRESS;
        return !IN6_IS_ADDR_UNSPECIFIED(&v6) && !IN6_IS_ADDR_MULTICAST(&v6) &&
               !IN6_IS_ADDR_LINKLOCAL(&v6) && !IN6_IS_ADDR_V4MAPPED(&v6);
    }
    for (char *c = host->name; *c != 0; c++) {
        *c = (char)tolower((unsigned char)*c);
    }
    host->kind = strcmp(host->name, "localhost") == 0 ? HOST_LOOPBACK : HOST_NAME;
    return is_dns_name(host->name);
}

bool plan_parse_host(const struct lockctl *ctl, const char *text, struct plan_host *ret_host)
{
    const size_t size = strlen(text);
    const bool bare_v6 = text[0] != '[' && strchr(text, ':') != strrchr(text, ':');
    const struct host_port address =
        bare_v6 ? host_port_split_at(text, size, size) : host_port_split(text, size);
    const char *rest = text + address.host_end;
    *ret_host = (struct plan_host){.port = DEFAULT_PORT};
    if (!host_port_copy_host(address, ret_host->name, sizeof ret_host->name) ||
        (rest[0] != 0 && rest[0] != ':') || !classify(ret_host)) {
        /* A short text with a dot or colon is hardly a secret. */
        const bool shown = size < INET6_ADDRSTRLEN && strpbrk(text, ".:,") != NULL;
        usage_error(ctl,
                    "%s is neither a machine's address nor a DNS name of up to %d bytes; give each "
                    "as a separate argument: HOST, HOST:PORT or [IPV6]:PORT",
                    shown ? text : "a HOST", PLAN_HOST_SIZE - 1);
        return false;
    }
    const int32_t port = rest[0] == ':' ? address.port : DEFAULT_PORT;
    if (port < PORT_MIN || port > PORT_MAX) {
        usage_error(ctl, "the PORT of %s must be a number from %d to %d", ret_host->name,
                    PORT_MIN, PORT_MAX);
        return false;
    }
    ret_host->port = (uint16_t)port;
    return true;
}

const char *plan_address(const struct plan_host *host, int offset,
                         char ret_text[PLAN_ADDRESS_SIZE])
{
    const bool v6 = strchr(host->name, ':') != NULL;
    snprintf(ret_text, PLAN_ADDRESS_SIZE, v6 ? "[%.*s]:%u" : "%.*s:%u", PLAN_HOST_SIZE - 1,
             host->name, (uint16_t)(host->port + offset));
    return ret_text;
}

const char *plan_peer(const struct plan_replica *r, char ret_text[PLAN_ADDRESS_SIZE])
{
    return r->peer[0] != 0 ? memcpy(ret_text, r->peer, PLAN_ADDRESS_SIZE)
                           : plan_address(&r->host, PLAN_PEER_OFFSET, ret_text);
}

const char *plan_folder(const struct plan_host *host, char ret_name[PLAN_ADDRESS_SIZE])
{
    static const char *const taken[] = {"tls", "admin.env", "cell.json", "settings.json"};
    bool with_port = host->port != DEFAULT_PORT;
    for (size_t i = 0; i < sizeof taken / sizeof taken[0]; i++) {
        with_port = with_port || strcmp(host->name, taken[i]) == 0;
    }
    snprintf(ret_name, PLAN_ADDRESS_SIZE, with_port ? "%s_%u" : "%s", host->name, host->port);
    /* scp and rsync take a name with a colon for a remote file. */
    for (char *colon; (colon = strchr(ret_name, ':')) != NULL;) {
        *colon = '_';
    }
    return ret_name;
}

bool plan_same_host(const struct plan_host *one, const struct plan_host *other)
{
    return strcmp(one->name, other->name) == 0 && one->port == other->port;
}

static bool share_machine(const struct plan_host *one, const struct plan_host *other)
{
    return strcmp(one->name, other->name) == 0 ||
           (one->kind == HOST_LOOPBACK && other->kind == HOST_LOOPBACK);
}

static bool share_port(const struct plan_host *one, const struct plan_host *other)
{
    const int distance = abs(one->port - other->port);
    const bool same = strcmp(one->name, other->name) == 0 ||
                      strcmp(one->name, "localhost") == 0 ||
                      strcmp(other->name, "localhost") == 0;
    return same &&
           (distance == 0 || distance == PLAN_PEER_OFFSET || distance == PLAN_HTTP_OFFSET);
}

static bool parse_name(const char *name, struct plan_host *ret_host)
{
    *ret_host = (struct plan_host){.port = DEFAULT_PORT};
    return snprintf(ret_host->name, PLAN_HOST_SIZE, "%s", name) < PLAN_HOST_SIZE &&
           classify(ret_host);
}

bool plan_is_host(const char *name)
{
    return parse_name(name, &(struct plan_host){.port = 0});
}

bool plan_add_balancer(const struct lockctl *ctl, struct plan_balancers *list, const char *name)
{
    struct plan_host host;
    if (!parse_name(name, &host)) {
        usage_error(ctl, "--balancer takes one address or DNS name of up to %d bytes, without a "
                         "port", PLAN_HOST_SIZE - 1);
        return false;
    }
    for (size_t i = 0; i < list->count; i++) {
        if (plan_same_host(&list->items[i], &host)) {
            return true;
        }
    }
    if (list->count == PLAN_BALANCERS_MAX) {
        usage_error(ctl, "--balancer can be given at most %d times", PLAN_BALANCERS_MAX);
        return false;
    }
    list->items[list->count++] = host;
    return true;
}

/* ---------------------------------------------------------------------- replicas */

static bool fits(const struct setup_plan *plan, const struct plan_host *one,
                 const struct plan_host *other)
{
    char texts[2][PLAN_ADDRESS_SIZE];
    const char *trouble = NULL;
    if (plan_same_host(one, other)) {
        usage_error(plan->ctl, "the cell already has a replica at %s",
                    plan_address(one, 0, texts[0]));
        return false;
    }
    if ((one->kind == HOST_LOOPBACK) != (other->kind == HOST_LOOPBACK)) {
        trouble = "can't be in one cell, because other machines can't reach a loopback address";
    } else if (share_port(one, other)) {
        trouble = "need the same port; a replica uses its PORT, PORT+100 and PORT+200";
    } else if (strcmp(plan_folder(one, texts[0]), plan_folder(other, texts[1])) == 0) {
        trouble = "would have the same folder; give one of them a different PORT";
    }
    if (trouble != NULL) {
        usage_error(plan->ctl, "%s and %s %s", plan_address(one, 0, texts[0]),
                    plan_address(other, 0, texts[1]), trouble);
    }
    return trouble == NULL;
}

bool plan_add(struct setup_plan *plan, const struct plan_host *host, bool joins)
{
    if (plan->count == PLAN_REPLICAS_MAX || plan->last_id == UINT16_MAX) {
        usage_error(plan->ctl, "a cell has at most %d replicas, with ids up to %d",
                    PLAN_REPLICAS_MAX, UINT16_MAX);
        return false;
    }
    for (size_t i = 0; i < plan->count; i++) {
        if (!fits(plan, &plan->replicas[i].host, host)) {
            return false;
        }
    }
    plan->replicas[plan->count++] = (struct plan_replica){
        .host = *host, .id = ++plan->last_id, .joins = joins, .issued = json_array()};
    return true;
}

struct plan_replica *plan_find(struct setup_plan *plan, const struct plan_host *host)
{
    char text[PLAN_ADDRESS_SIZE];
    for (size_t i = 0; i < plan->count; i++) {
        if (plan_same_host(&plan->replicas[i].host, host)) {
            return &plan->replicas[i];
        }
    }
    usage_error(plan->ctl, "the cell has no replica at %s; cell.json lists its hosts",
                plan_address(host, 0, text));
    return NULL;
}

size_t plan_count_voters(const struct plan_replica *replicas, size_t count)
{
    size_t voters = 0;
    for (size_t i = 0; i < count; i++) {
        voters += !replicas[i].read_replica;
    }
    return voters;
}

static void remember_dropped(struct setup_plan *plan, const struct plan_host *host)
{
    if (plan->dropped_count == PLAN_REPLICAS_MAX) {
        memmove(plan->dropped, plan->dropped + 1, --plan->dropped_count * sizeof *host);
    }
    plan->dropped[plan->dropped_count++] = *host;
}

bool plan_remove(struct setup_plan *plan, const struct plan_host *host,
                 struct plan_replica *ret_replica)
{
    struct plan_replica *r = plan_find(plan, host);
    if (r != NULL) {
        *ret_replica = *r;
        remember_dropped(plan, &r->host);
        memmove(r, r + 1, (--plan->count - (size_t)(r - plan->replicas)) * sizeof *r);
    }
    return r != NULL;
}

void plan_name_instances(struct setup_plan *plan)
{
    for (struct plan_replica *r = plan->replicas; r < plan->replicas + plan->count; r++) {
        size_t on_machine = 0;
        for (size_t i = 0; i < plan->count; i++) {
            on_machine += share_machine(&r->host, &plan->replicas[i].host);
        }
        if (r->instance[0] == 0) {
            snprintf(r->instance, sizeof r->instance, on_machine > 1 ? "%.63s-%u" : "%.63s",
                     plan->cell, r->id);
        }
    }
}

/* --------------------------------------------------------------------- cell.json */

static bool copy_name(char to[PLAN_NAME_SIZE], const char *name)
{
    return snprintf(to, PLAN_NAME_SIZE, "%s", name) < PLAN_NAME_SIZE && cert_is_principal(to);
}

static bool read_replica(struct setup_plan *plan, json_t *object, json_int_t last_id)
{
    const char *address = NULL, *instance = NULL, *peer = "";
    json_int_t id = 0;
    int joins = 0, is_read_replica = 0;
    json_t *issued = NULL, *own = NULL;
    struct plan_host host;
    if (json_unpack(object, "{s:I, s:s, s:s, s:b, s:o, s?b, s?s, s?o}", "id", &id, "host",
                    &address, "instance", &instance, "joins", &joins, "issued", &issued,
                    "read_replica", &is_read_replica, "peer", &peer, "own", &own) != 0 ||
        (own != NULL && !json_is_object(own)) || strlen(peer) >= PLAN_ADDRESS_SIZE ||
        id <= plan->last_id || id > last_id || !json_is_array(issued) ||
        strlen(instance) >= PLAN_NAME_SIZE || !plan_parse_host(plan->ctl, address, &host) ||
        !plan_add(plan, &host, joins != 0)) {
        return false;
    }
    struct plan_replica *r = &plan->replicas[plan->count - 1];
    plan->last_id = r->id = (uint16_t)id;
    r->read_replica = is_read_replica != 0;
    r->own = json_incref(own);
    snprintf(r->peer, sizeof r->peer, "%s", peer);
    snprintf(r->instance, sizeof r->instance, "%s", instance);
    return json_array_extend(r->issued, issued) == 0;
}

static bool read_dropped(struct setup_plan *plan, const json_t *list)
{
    for (size_t i = 0; i < json_array_size(list); i++) {
        const char *address = json_string_value(json_array_get(list, i));
        struct plan_host host;
        if (address == NULL || !plan_parse_host(plan->ctl, address, &host)) {
            return false;
        }
        remember_dropped(plan, &host);
    }
    return list == NULL || json_is_array(list);
}

bool plan_read(struct setup_plan *plan, const char *path)
{
    json_error_t error;
    json_t *root = json_load_file(path, JSON_REJECT_DUPLICATES, &error), *replicas = NULL;
    const char *cell = NULL, *admin = NULL, *id = NULL, *ca = NULL;
    json_int_t last_id = 0;
    bool good = json_unpack(root, "{s:s, s:s, s:s, s:s, s:I, s:I, s:o}", "cell", &cell, "admin",
                            &admin, "id", &id, "ca", &ca, "version", &plan->version, "last_id",
                            &last_id, "replicas", &replicas) == 0 &&
                cert_check_cell(plan->ctl, cell) && copy_name(plan->cell, cell) &&
                copy_name(plan->admin, admin) && copy_name(plan->id, id) &&
                copy_name(plan->ca, ca) && plan->version > 0 && plan->version < INT64_MAX &&
                last_id <= UINT16_MAX && json_array_size(replicas) > 0;
    for (size_t i = 0; good && i < json_array_size(replicas); i++) {
        good = read_replica(plan, json_array_get(replicas, i), last_id);
    }
    const json_t *balancers = json_object_get(root, "balancers");
    good = good && (balancers == NULL || json_is_array(balancers));
    for (size_t i = 0; good && i < json_array_size(balancers); i++) {
        const char *name = json_string_value(json_array_get(balancers, i));
        good = name != NULL && plan_add_balancer(plan->ctl, &plan->balancers, name);
    }
    good = good && read_dropped(plan, json_object_get(root, "dropped"));
    plan->last_id = (uint16_t)last_id;
    json_decref(root);
    if (!good) {
        print_error(plan->ctl, path,
                    "lockctl setup didn't write this file; restore it from a copy");
    }
    return good;
}

/* NULL: out of memory. */
static json_t *dropped_to_json(const struct setup_plan *plan)
{
    json_t *list = json_array();
    for (size_t i = 0; i < plan->dropped_count; i++) {
        char address[PLAN_ADDRESS_SIZE];
        plan_address(&plan->dropped[i], 0, address);
        if (json_array_append_new(list, json_string(address)) != 0) {
            json_decref(list);
            return NULL;
        }
    }
    return list;
}

json_t *plan_to_json(const struct setup_plan *plan)
{
    json_t *replicas = json_array();
    for (const struct plan_replica *r = plan->replicas; r < plan->replicas + plan->count; r++) {
        char address[PLAN_ADDRESS_SIZE];
        if (json_array_append_new(
                replicas,
                json_pack("{s:i, s:s, s:s, s:b, s:b, s:s*, s:O*, s:O}", "id", r->id, "host",
                          plan_address(&r->host, 0, address), "instance", r->instance, "joins",
                          r->joins, "read_replica", r->read_replica, "peer",
                          r->peer[0] != 0 ? r->peer : NULL, "own", r->own, "issued",
                          r->issued)) != 0) {
            json_decref(replicas);
            return NULL;
        }
    }
    json_t *balancers = json_array();
    for (size_t i = 0; balancers != NULL && i < plan->balancers.count; i++) {
        if (json_array_append_new(balancers, json_string(plan->balancers.items[i].name)) != 0) {
            json_decref(balancers);
            balancers = NULL; /* So json_pack() fails. */
        }
    }
    return json_pack("{s:s, s:s, s:s, s:s, s:I, s:i, s:o, s:o, s:o}", "cell", plan->cell, "admin",
                     plan->admin, "id", plan->id, "ca", plan->ca, "version", plan->version,
                     "last_id", plan->last_id, "replicas", replicas, "dropped",
                     dropped_to_json(plan), "balancers", balancers);
}

void plan_free_replica(struct plan_replica *r)
{
    json_decref(r->issued);
    json_decref(r->own);
}

void plan_free(struct setup_plan *plan)
{
    for (size_t i = 0; i < plan->count; i++) {
        plan_free_replica(&plan->replicas[i]);
    }
}
