/* SPDX-License-Identifier: Apache-2.0
 *
 * existing.c -- see existing.h.
 */
#include "tools/lockctl/commands/setup/existing.h"

#include <string.h>

struct original {
    const char *path;
    json_t *config; /* Owned. */
    json_int_t id;
};

static const char *text_in(const json_t *object, const char *name)
{
    const char *text = json_string_value(json_object_get(object, name));
    return text != NULL ? text : "";
}

/* ----------------------------------------------------------------------- reading */

static bool read_original(const struct folders *f, struct original *o)
{
    const char *trouble = NULL;
    o->config = folders_read_json(f, o->path);
    if (o->config == NULL) {
        return false;
    }
    o->id = json_integer_value(json_object_get(o->config, "replica"));
    if (o->id < 1 || o->id > UINT16_MAX || *text_in(o->config, "cell") == 0) {
        trouble = "this isn't the configuration of a replica; see lockd.conf(5)";
    } else if (*text_in(o->config, "data_dir") != '/') {
        trouble = "\"data_dir\" must be an absolute path; change it on the replica's host too";
    } else if (!json_is_object(json_object_get(o->config, "peer_tls")) ||
               !json_is_object(json_object_get(o->config, "tls"))) {
        trouble = "lockctl setup needs \"tls\" and \"peer_tls\"; first follow \"Move a running "
                  "cell to TLS\" in docs/operating/tls.md";
    }
    if (trouble != NULL) {
        print_error(f->plan.ctl, o->path, "%s", trouble);
    }
    return trouble == NULL;
}

static int compare_ids(const void *a, const void *b)
{
    return (int)(((const struct original *)a)->id - ((const struct original *)b)->id);
}

/* Checks that there is exactly one configuration for each replica of one cell. */
static bool check_complete(const struct folders *f, const struct original *all, size_t count)
{
    char id[sizeof "65535"];
    for (const struct original *o = all; o < all + count; o++) {
        if (o > all && (o->id == o[-1].id ||
                        strcmp(text_in(o->config, "cell"), text_in(all->config, "cell")) != 0)) {
            print_error(f->plan.ctl, o->path, "it and %s aren't for two replicas of one cell",
                        o[-1].path);
            return false;
        }
        const json_t *peers = json_object_get(o->config, "peers");
        size_t named = 0;
        for (size_t i = 0; i < count; i++) {
            snprintf(id, sizeof id, "%u", (uint16_t)all[i].id);
            named += *text_in(peers, id) != 0;
        }
        if (named != count || json_object_size(peers) != count) {
            print_error(f->plan.ctl, o->path,
                        "its \"peers\" aren't the replicas whose files you gave; give one file for "
                        "each replica of lockctl member list, and name just these in \"peers\"");
            return false;
        }
    }
    return true;
}

/* The packages' unit lockd@NAME may write only to /var/lib/lockd/NAME, unless it was edited.  It
 * reads /etc/lockd/NAME.json. */
static bool name_instance(const struct folders *f, const struct original *o, struct plan_replica *r)
{
    static const char stores[] = "/var/lib/lockd/";
    const char *store = strstr(text_in(o->config, "data_dir"), stores);
    const char *file = strrchr(o->path, '/') != NULL ? strrchr(o->path, '/') + 1 : o->path;
    const char *suffix = strrchr(file, '.');
    const char *name = store != NULL ? store + strlen(stores) : file;
    const size_t size = store != NULL    ? strcspn(name, "/")
                        : suffix != NULL ? (size_t)(suffix - file)
                                         : strlen(file);
    if (size == 0 || size > CERT_CELL_MAX_BYTES || name[0] == '.' ||
        strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789-_.") < size) {
        print_error(f->plan.ctl, o->path,
                    "name this file as on its host, /etc/lockd/NAME.json, where NAME has only a-z, "
                    "digits, -, _ and .");
        return false;
    }
    snprintf(r->instance, sizeof r->instance, "%.*s", (int)size, name);
    return true;
}

static bool add_replica(struct folders *f, const struct original *o)
{
    const char *advertise = text_in(o->config, "advertise"), *listen = text_in(o->config, "listen");
    char id[sizeof "65535"];
    struct plan_host host;
    const char *address = *advertise != 0 ? advertise : *listen != 0 ? listen : "127.0.0.1";
    f->plan.last_id = (uint16_t)(o->id - 1);
    if (!plan_parse_host(f->plan.ctl, address, &host) ||
        !plan_add(&f->plan, &host, /* joins= */ false)) {
        return false;
    }
    struct plan_replica *r = &f->plan.replicas[f->plan.count - 1];
    snprintf(id, sizeof id, "%u", r->id);
    snprintf(r->peer, sizeof r->peer, "%s", text_in(json_object_get(o->config, "peers"), id));
    return name_instance(f, o, r);
}

/* ------------------------------------------------------------------- differences */

/* Replaces the paths in `old`, a value of "peer_tls", by those in `new`.  A port with that CA
 * gets the new revocation list, or else it would ignore revocations. */
static void move_paths(json_t *value, const json_t *old, const json_t *new)
{
    const char *name = NULL;
    json_t *member = NULL;
    size_t i = 0;
    json_array_foreach(value, i, member) {
        move_paths(member, old, new);
    }
    json_object_foreach(value, name, member) {
        if (json_object_get(new, name) != NULL && json_equal(member, json_object_get(old, name))) {
            json_string_set(member, text_in(new, name));
        }
        move_paths(member, old, new);
    }
    if (json_equal(json_object_get(value, "ca"), json_object_get(new, "ca"))) {
        json_object_set_new(value, "crl", json_string(text_in(new, "crl")));
    }
}

/* Returns the merge patch that turns the object `from` into the object `to`. */
static json_t *difference(json_t *from, json_t *to)
{
    json_t *patch = json_object(), *value = NULL;
    const char *name = NULL;
    json_object_foreach(from, name, value) {
        if (json_object_get(to, name) == NULL) {
            json_object_set_new(patch, name, json_null());
        }
    }
    json_object_foreach(to, name, value) {
        json_t *before = json_object_get(from, name);
        if (!json_equal(before, value)) {
            json_object_set_new(patch, name,
                                json_is_object(before) && json_is_object(value)
                                    ? difference(before, value)
                                    : json_deep_copy(value));
        }
    }
    return patch;
}

/* Whether a port has a certificate or a CA file of its own, besides those in `managed`. */
static bool has_other_files(json_t *value, const json_t *managed)
{
    const char *name = NULL;
    json_t *member = NULL;
    size_t i = 0;
    bool found = false;
    json_array_foreach(value, i, member) {
        found = found || has_other_files(member, managed);
    }
    json_object_foreach(value, name, member) {
        const bool is_file = strcmp(name, "ca") == 0 || strcmp(name, "cert") == 0;
        found = found || has_other_files(member, managed) ||
                (is_file && !json_equal(member, json_object_get(managed, name)));
    }
    return found;
}

static json_t *own_fields(const struct folders *f, const struct plan_replica *r, json_t *config)
{
    json_t *usual = folders_usual_config(f, r);
    json_t *old = json_deep_copy(json_object_get(config, "peer_tls"));
    move_paths(config, old, json_object_get(usual, "peer_tls"));
    json_t *own = usual != NULL && old != NULL ? difference(usual, config) : NULL;
    json_object_del(own, "peers");
    json_decref(old);
    json_decref(usual);
    return own;
}

/* Replaces the host in addresses by the placeholder. */
static void generalise(json_t *value, const struct plan_host *host)
{
    char address[PLAN_ADDRESS_SIZE], text[2 * PLAN_ADDRESS_SIZE];
    const char *name = NULL, *string = json_string_value(value);
    json_t *member = NULL;
    size_t i = 0;
    plan_address(host, 0, address);
    const size_t size = (size_t)(strrchr(address, ':') - address);
    if (string != NULL && strncmp(string, address, size + 1) == 0) {
        snprintf(text, sizeof text, FOLDERS_HOST "%s", string + size);
        json_string_set(value, text);
    }
    json_array_foreach(value, i, member) {
        generalise(member, host);
    }
    json_object_foreach(value, name, member) {
        generalise(member, host);
    }
}

static bool is_common(const struct setup_plan *plan, const char *name)
{
    bool same = true;
    for (size_t i = 1; i < plan->count; i++) {
        same = same && json_equal(json_object_get(plan->replicas[0].own, name),
                                  json_object_get(plan->replicas[i].own, name));
    }
    return same;
}

/* Moves the fields that all replicas have in common to the settings. */
static void share_fields(struct folders *f)
{
    static const char *const personal[] = {"data_dir", "listen", "advertise", "listen_peer"};
    struct setup_plan *plan = &f->plan;
    json_t *all = json_object(), *value = NULL;
    const char *name = NULL;
    for (size_t i = 0; i < plan->count; i++) {
        generalise(plan->replicas[i].own, &plan->replicas[i].host);
        json_object_update(all, plan->replicas[i].own);
    }
    for (size_t i = 0; i < sizeof personal / sizeof personal[0]; i++) {
        json_object_del(all, personal[i]);
    }
    json_object_foreach(all, name, value) {
        if (!is_common(plan, name)) {
            print_error(plan->ctl, "warning",
                        "\"%s\" differs between the replicas; each keeps its own, but a host that "
                        "you add later gets it only from settings.json",
                        name);
        } else if (json_object_set(f->settings, name, value) == 0) {
            for (size_t i = 0; i < plan->count; i++) {
                json_object_del(plan->replicas[i].own, name);
            }
        }
    }
    json_decref(all);
}

/* -------------------------------------------------------------------------- plan */

static enum exit_code fill_plan(struct folders *f, const struct original *all, size_t count)
{
    struct setup_plan *plan = &f->plan;
    if (!cert_check_cell(plan->ctl, text_in(all->config, "cell"))) {
        return EXIT_USAGE;
    }
    snprintf(plan->cell, sizeof plan->cell, "%s", text_in(all->config, "cell"));
    if (plan->admin[0] == 0) {
        snprintf(plan->admin, sizeof plan->admin, "%s", text_in(all->config, "first_admin"));
    }
    if (!cert_is_principal(plan->admin)) {
        return usage_error(plan->ctl, "name an administrator of the cell with --admin");
    }
    for (size_t i = 0; i < count; i++) {
        if (!add_replica(f, &all[i])) {
            return EXIT_USAGE;
        }
    }
    bool good = (f->settings = json_object()) != NULL;
    for (size_t i = 0; good && i < count; i++) {
        json_t *own = own_fields(f, &plan->replicas[i], all[i].config);
        good = (plan->replicas[i].own = own) != NULL;
        if (has_other_files(all[i].config, json_object_get(all[i].config, "peer_tls"))) {
            print_error(plan->ctl, "warning",
                        "%s: a port has other TLS files than \"peer_tls\", so revocations and "
                        "renewals won't reach it; update those files yourself, or give the port "
                        "the paths of \"peer_tls\" in this file and start over",
                        all[i].path);
        }
    }
    if (!good) {
        print_error(plan->ctl, /* name= */ NULL, "out of memory");
        return EXIT_OTHER;
    }
    share_fields(f);
    if (json_is_null(json_object_get(f->settings, "operators"))) {
        print_error(plan->ctl, "warning",
                    "the cell has no \"operators\", so with access lists only root may change its "
                    "members; set \"operators\": \"admins\" in settings.json, and use --update");
    }
    return EXIT_DONE;
}

enum exit_code existing_read(struct folders *f, char **paths)
{
    struct original all[PLAN_REPLICAS_MAX];
    size_t count = 0;
    bool good = true;
    for (; good && paths[count] != NULL && count < PLAN_REPLICAS_MAX; count++) {
        all[count] = (struct original){.path = paths[count]};
        good = cert_check_path(f->plan.ctl, "--existing", paths[count]) &&
               read_original(f, &all[count]);
    }
    enum exit_code code = EXIT_OTHER;
    if (good && (count == 0 || paths[count] != NULL)) {
        code = usage_error(f->plan.ctl, "--existing needs the configuration of each replica, 1 to "
                                        "%d files", PLAN_REPLICAS_MAX);
    } else if (good) {
        qsort(all, count, sizeof all[0], compare_ids);
        code = check_complete(f, all, count) ? fill_plan(f, all, count) : EXIT_OTHER;
    }
    for (size_t i = 0; i < count; i++) {
        json_decref(all[i].config);
    }
    return code;
}
