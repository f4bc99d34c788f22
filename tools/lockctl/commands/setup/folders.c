/* SPDX-License-Identifier: Apache-2.0
 *
 * folders.c -- see folders.h.
 */
#include "tools/lockctl/commands/setup/folders.h"

#include "tools/lockctl/os/input.h"
#include "tools/lockctl/os/new_file.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { JSON_FILE_MAX = 16 * 1024 * 1024 }; /* Far more than lockd accepts as a configuration. */

/* ------------------------------------------------------------------------- files */

bool folders_path(const struct folders *f, const char *name, char ret_path[PATH_MAX])
{
    if (snprintf(ret_path, PATH_MAX, "%s/%s", f->dir, name) >= PATH_MAX) {
        print_error(f->plan.ctl, name, "the path is too long");
        return false;
    }
    return true;
}

/* A file that is being written. */
struct text_file {
    char path[PATH_MAX];
    struct new_file new_file;
    FILE *file;
};

/* Begins to write a file.  `folder` is "." or the folder of a host. */
static bool text_begin(const struct folders *f, const char *folder, const char *name,
                       struct text_file *t)
{
    char relative[2 * PLAN_ADDRESS_SIZE];
    snprintf(relative, sizeof relative, "%s/%s", folder, name);
    if (!folders_path(f, relative, t->path)) {
        return false;
    }
    t->file = new_file_begin(&t->new_file, t->path, S_IRUSR | S_IWUSR | S_IRGRP | S_IROTH)
                  ? fdopen(t->new_file.fd, "w")
                  : NULL;
    if (t->file == NULL) {
        print_error(f->plan.ctl, t->path, "%s", strerror(errno));
        new_file_end(&t->new_file);
    }
    return t->file != NULL;
}

/* Deletes the file unless it is published. */
static void text_close(struct text_file *t)
{
    fclose(t->file);
    t->new_file.fd = -1;
    new_file_end(&t->new_file);
}

static bool text_end(const struct folders *f, struct text_file *t)
{
    const bool good =
        fflush(t->file) == 0 && !ferror(t->file) && new_file_publish(&t->new_file);
    if (!good) {
        print_error(f->plan.ctl, t->path, "%s", strerror(errno));
    }
    text_close(t);
    return good;
}

static void put_expanded(FILE *file, const char *text, const struct plan_replica *r)
{
    char host[PLAN_ADDRESS_SIZE];
    plan_address(&r->host, 0, host);
    *strrchr(host, ':') = 0;
    while (*text != 0) {
        if (strncmp(text, FOLDERS_HOST, strlen(FOLDERS_HOST)) == 0) {
            fputs(host, file);
            text += strlen(FOLDERS_HOST);
        } else if (strncmp(text, FOLDERS_INSTANCE, strlen(FOLDERS_INSTANCE)) == 0) {
            fputs(r->instance, file);
            text += strlen(FOLDERS_INSTANCE);
        } else {
            fputc(*text++, file);
        }
    }
}

/* Writes `json` to a file, and releases the reference to it.  Fills in the placeholders for the
 * replica `r`, unless that is NULL. */
static bool write_json(const struct folders *f, const char *folder, const char *name,
                       json_t *json, const struct plan_replica *r)
{
    struct text_file t;
    char *dump = json_dumps(json, JSON_INDENT(4));
    json_decref(json);
    if (dump == NULL) {
        print_error(f->plan.ctl, name, "out of memory");
        return false;
    }
    const bool begun = text_begin(f, folder, name, &t);
    if (begun && r != NULL) {
        put_expanded(t.file, dump, r);
    }
    if (begun) {
        fprintf(t.file, "%s\n", r != NULL ? "" : dump);
    }
    free(dump);
    return begun && text_end(f, &t);
}

/* --------------------------------------------------------------------- settings */

json_t *folders_read_json(const struct folders *f, const char *path)
{
    json_error_t error;
    size_t size = 0;
    char *text = input_read(path, JSON_FILE_MAX, &size);
    if (text == NULL) {
        print_error(f->plan.ctl, path, "%s", input_strerror(errno));
        return NULL;
    }
    /* Editors on Windows begin a file with a byte-order mark. */
    const size_t bom = size >= 3 && memcmp(text, "\xef\xbb\xbf", 3) == 0 ? 3 : 0;
    json_t *json = json_loadb(text + bom, size - bom, JSON_REJECT_DUPLICATES, &error);
    if (json == NULL && size >= 2 && (text[0] == '\xff' || text[0] == '\xfe')) {
        print_error(f->plan.ctl, path, "this is UTF-16; save it as UTF-8");
    } else if (json == NULL) {
        print_error(f->plan.ctl, path, "line %d, column %d: %s", error.line, error.column,
                    error.text);
    }
    free(text);
    return json;
}

bool folders_read_settings(struct folders *f)
{
    static const char *const own[] = {"cell", "replica", "peers", "data_dir"};
    char path[PATH_MAX];
    if (!folders_path(f, "settings.json", path)) {
        return false;
    }
    if (access(path, F_OK) != 0 && errno == ENOENT) {
        return true;
    }
    f->settings = folders_read_json(f, path);
    if (f->settings == NULL) {
        return false;
    }
    bool good = json_is_object(f->settings);
    for (size_t i = 0; i < sizeof own / sizeof own[0]; i++) {
        good = good && json_object_get(f->settings, own[i]) == NULL;
    }
    if (!good) {
        print_error(f->plan.ctl, path,
                    "expected an object with fields of lockd.conf(5), except cell, replica, peers "
                    "and data_dir");
    }
    return good;
}

/* ----------------------------------------------------------------- configuration */

static json_t *address_json(const struct plan_host *host, int offset)
{
    char text[PLAN_ADDRESS_SIZE];
    return json_string(plan_address(host, offset, text));
}

/* On its own machine, a name may resolve to 127.0.1.1, as on Debian, or to an address that NAT
 * translates.  So a host with a name listens on all interfaces, with IPv4 and IPv6. */
static json_t *listen_json(const struct plan_host *host, int offset)
{
    const struct plan_host all = {.name = "::", .port = host->port};
    return address_json(host->kind == HOST_NAME ? &all : host, offset);
}

/* Metrics need no identity, so only the replica's own machine may reach the HTTP port. */
static json_t *http_json(const struct plan_host *host)
{
    const struct plan_host loopback = {.name = "127.0.0.1", .port = host->port};
    return address_json(host->kind == HOST_LOOPBACK ? host : &loopback, PLAN_HTTP_OFFSET);
}

static json_t *tls_json(void)
{
    return json_pack("{s:s, s:s, s:s, s:s}",                                //
                     "cert", "/etc/lockd/" FOLDERS_INSTANCE "/replica.pem", //
                     "key", "/etc/lockd/" FOLDERS_INSTANCE "/replica.key",  //
                     "ca", "/etc/lockd/" FOLDERS_INSTANCE "/ca.pem",        //
                     "crl", "/etc/lockd/" FOLDERS_INSTANCE "/crl.pem");
}

json_t *folders_usual_config(const struct folders *f, const struct plan_replica *r)
{
    json_t *peers = json_object();
    int failed = 0;
    for (size_t i = 0; i < f->plan.count; i++) {
        char id[sizeof "65535"], address[PLAN_ADDRESS_SIZE];
        snprintf(id, sizeof id, "%u", f->plan.replicas[i].id);
        failed |=
            json_object_set_new(peers, id, json_string(plan_peer(&f->plan.replicas[i], address)));
    }
    json_t *config = json_pack("{s:s, s:i, s:s+, s:o}", "cell", f->plan.cell, "replica", r->id,
                               "data_dir", "/var/lib/lockd/", r->instance, "peers", peers);
    const struct {
        const char *name;
        json_t *value;
    } fields[] = {
        {"listen", listen_json(&r->host, 0)},
        {"advertise", address_json(&r->host, 0)},
        {"listen_peer", listen_json(&r->host, PLAN_PEER_OFFSET)},
        {"http", http_json(&r->host)},
        {"principal", json_string("")},
        {"first_admin", json_string(f->plan.admin)},
        {"operators", json_string("operators")},
        {"tls", tls_json()},
        {"peer_tls", tls_json()},
        {"audit", json_pack("{s:s}", "file", "/var/log/lockd/" FOLDERS_INSTANCE ".audit")},
    };
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
        failed |= json_object_set_new(config, fields[i].name, fields[i].value);
    }
    /* A credential alone identifies a client, too. */
    failed |= json_object_set_new(json_object_get(config, "tls"), "client_cert",
                                  json_string("optional"));
    if (failed != 0) {
        json_decref(config);
        return NULL;
    }
    return config;
}

/* Applies a merge patch, which may be NULL.  Returns false if out of memory. */
static bool merge(json_t *object, json_t *patch)
{
    const char *name = NULL;
    json_t *value = NULL;
    bool good = object != NULL;
    json_object_foreach(patch, name, value) {
        json_t *before = json_object_get(object, name);
        if (json_is_null(value)) {
            json_object_del(object, name);
        } else if (json_is_object(before) && json_is_object(value)) {
            good = good && merge(before, value);
        } else {
            good = good && json_object_set_new(object, name, json_deep_copy(value)) == 0;
        }
    }
    return good;
}

static json_t *config_json(const struct folders *f, const struct plan_replica *r)
{
    json_t *config = folders_usual_config(f, r);
    if (!merge(config, r->own) || !merge(config, f->settings)) {
        json_decref(config);
        return NULL;
    }
    return config;
}

/* ---------------------------------------------------------------------- folders */

static void put_endpoints(FILE *file, const struct setup_plan *plan, bool only_voters)
{
    const char *separator = "";
    for (const struct plan_replica *r = plan->replicas; r < plan->replicas + plan->count; r++) {
        char address[PLAN_ADDRESS_SIZE];
        if (!only_voters || !r->read_replica) {
            fprintf(file, "%s%s", separator, plan_address(&r->host, 0, address));
            separator = ",";
        }
    }
}

/* Writes each certificate that a removal would revoke as a line of base64. */
static void put_issued(FILE *file, const struct plan_replica *r)
{
    for (size_t i = 0; i < json_array_size(r->issued); i++) {
        const char *pem = json_string_value(json_array_get(r->issued, i));
        const char *c = pem != NULL ? strchr(pem, '\n') : NULL;
        fputs("issued=", file);
        for (; c != NULL && *c != '-' && *c != 0; c++) {
            if (*c != '\n') {
                fputc(*c, file);
            }
        }
        fputc('\n', file);
    }
}

static bool write_manifest(const struct folders *f, const char *folder,
                           const struct plan_replica *r)
{
    char address[PLAN_ADDRESS_SIZE];
    struct text_file t;
    if (!text_begin(f, folder, "manifest", &t)) {
        return false;
    }
    fprintf(t.file,
            "# For lockd-install(8).\n"
            "cell=%s\nsetup=%s\nversion=%" JSON_INTEGER_FORMAT "\n"
            "replica=%u\ninstance=%s\njoins=%s\nendpoint=%s\nendpoints=",
            f->plan.cell, f->plan.id, f->plan.version, r->id, r->instance,
            r->joins ? "yes" : "no", plan_address(&r->host, 0, address));
    put_endpoints(t.file, &f->plan, /* only_voters= */ false);
    fprintf(t.file, "\nlast_id=%u\n", f->plan.last_id);
    for (size_t i = 0; i < f->plan.dropped_count; i++) {
        fprintf(t.file, "dropped=%s\n", plan_address(&f->plan.dropped[i], 0, address));
    }
    if (r->read_replica) {
        fputs("read_replica=yes\n", t.file);
    }
    if (r->own != NULL) {
        fputs("existing=yes\n", t.file);
        put_issued(t.file, r);
    }
    if (!cert_folder_put_dropped_cas(&f->tls, "dropped_ca=", t.file)) {
        text_close(&t);
        return false;
    }
    return text_end(f, &t);
}

static bool write_host(const struct folders *f, const struct plan_replica *r, const char *file)
{
    char folder[PLAN_ADDRESS_SIZE], path[PATH_MAX];
    if (!folders_path(f, plan_folder(&r->host, folder), path)) {
        return false;
    }
    if (mkdir(path, S_IRWXU) != 0 && errno != EEXIST) {
        print_error(f->plan.ctl, path, "%s", strerror(errno));
        return false;
    }
    return cert_folder_export(&f->tls, file, path, "replica") &&
           write_json(f, folder, "lockd.json", config_json(f, r), r) &&
           write_manifest(f, folder, r);
}

static bool write_admin(const struct folders *f, const char *final_path)
{
    static const struct {
        const char *variable, *suffix;
    } files[] = {{"LOCKD_CERT", "pem"}, {"LOCKD_KEY", "key"}};
    struct text_file t;
    if (!text_begin(f, ".", "admin.env", &t)) {
        return false;
    }
    fprintf(t.file,
            "# Source this file to act as %s in the cell %s.\n"
            "# If this folder has moved, first run in it: lockctl setup --update\n"
            "export LOCKD_ENDPOINTS='",
            f->plan.admin, f->plan.cell);
    put_endpoints(t.file, &f->plan, /* only_voters= */ true);
    fputs("'\nexport LOCKD_CA=", t.file);
    put_shell_word(t.file, final_path);
    fputs("/tls/ca.pem\n", t.file);
    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++) {
        fprintf(t.file, "export %s=", files[i].variable);
        put_shell_word(t.file, final_path);
        fputs("/tls/client-", t.file);
        put_shell_word(t.file, f->plan.admin);
        fprintf(t.file, ".%s\n", files[i].suffix);
    }
    fputs("unset LOCKD_CREDENTIAL_FILE LOCKD_TLS_NAME\n", t.file);
    return text_end(f, &t);
}

/* The settings belong to the user, so they are written only if they are missing. */
static bool write_settings(const struct folders *f)
{
    char path[PATH_MAX];
    return folders_path(f, "settings.json", path) &&
           (access(path, F_OK) == 0 ||
            write_json(f, ".", "settings.json",
                       f->settings != NULL ? json_incref(f->settings) : json_object(),
                       /* r= */ NULL));
}

/* A user may have overwritten settings.json, instead of adding to it. */
static void warn_of_lost_fields(const struct folders *f, const struct plan_replica *r)
{
    char folder[PLAN_ADDRESS_SIZE], path[PATH_MAX + 2 * PLAN_ADDRESS_SIZE];
    snprintf(path, sizeof path, "%s/%s/lockd.json", f->dir, plan_folder(&r->host, folder));
    json_t *before = json_load_file(path, /* flags= */ 0, /* error= */ NULL);
    json_t *config = config_json(f, r), *value = NULL;
    const char *name = NULL;
    json_object_foreach(before, name, value) {
        if (config != NULL && json_object_get(config, name) == NULL &&
            json_object_get(f->settings, name) == NULL) {
            char *text = json_dumps(value, JSON_ENCODE_ANY);
            print_error(f->plan.ctl, "warning",
                        "the hosts lose \"%s\": %s; if you still want it, put it back into "
                        "settings.json, and use --update before you deliver",
                        name, text != NULL ? text : "");
            free(text);
        }
    }
    json_decref(config);
    json_decref(before);
}

/* The plan is written first: after a failure, --update writes the rest from it. */
bool folders_write(const struct folders *f, const char *final_path)
{
    warn_of_lost_fields(f, f->plan.replicas);
    bool good = write_json(f, ".", "cell.json", plan_to_json(&f->plan), /* r= */ NULL) &&
                write_settings(f) && write_admin(f, final_path);
    for (size_t i = 0; good && i < f->plan.count; i++) {
        good = write_host(f, &f->plan.replicas[i], f->files[i]);
    }
    return good;
}

bool folders_keep_plan(const struct folders *f, char ret_name[PLAN_NAME_SIZE])
{
    char path[PATH_MAX];
    snprintf(ret_name, PLAN_NAME_SIZE, "cell.json.%" JSON_INTEGER_FORMAT, f->plan.version);
    json_t *plan = folders_path(f, "cell.json", path) ? folders_read_json(f, path) : NULL;
    return plan != NULL && write_json(f, ".", ret_name, plan, /* r= */ NULL);
}

void folders_remove(const struct folders *f, const struct plan_host *host)
{
    static const char *const names[] = {"manifest",    "lockd.json",  "ca.pem", "crl.pem",
                                        "replica.pem", "replica.key", ""};
    char folder[PLAN_ADDRESS_SIZE], relative[2 * PLAN_ADDRESS_SIZE], path[PATH_MAX];
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        snprintf(relative, sizeof relative, "%s/%s", plan_folder(host, folder), names[i]);
        if (folders_path(f, relative, path)) {
            (void)remove(path);
        }
    }
}
