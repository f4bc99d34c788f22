/* SPDX-License-Identifier: Apache-2.0
 *
 * folders.c -- see folders.h.
 */
#include "tools/lockctl/commands/setup/folders.h"

#include "tools/lockctl/os/new_file.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define HOST_PLACEHOLDER "@HOST@"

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

static bool text_end(const struct folders *f, struct text_file *t)
{
    const bool good =
        fflush(t->file) == 0 && !ferror(t->file) && new_file_publish(&t->new_file);
    if (!good) {
        print_error(f->plan.ctl, t->path, "%s", strerror(errno));
    }
    fclose(t->file);
    t->new_file.fd = -1;
    new_file_end(&t->new_file);
    return good;
}

/* Writes `json` to a file, and releases the reference to it.  `host` replaces HOST_PLACEHOLDER,
 * unless it is NULL. */
static bool write_json(const struct folders *f, const char *folder, const char *name,
                       json_t *json, const char *host)
{
    struct text_file t;
    char *dump = json_dumps(json, JSON_INDENT(4));
    json_decref(json);
    if (dump == NULL) {
        print_error(f->plan.ctl, name, "out of memory");
        return false;
    }
    const bool begun = text_begin(f, folder, name, &t);
    const char *rest = dump;
    for (const char *at;
         begun && host != NULL && (at = strstr(rest, HOST_PLACEHOLDER)) != NULL;) {
        fprintf(t.file, "%.*s%s", (int)(at - rest), rest, host);
        rest = at + strlen(HOST_PLACEHOLDER);
    }
    if (begun) {
        fprintf(t.file, "%s\n", rest);
    }
    free(dump);
    return begun && text_end(f, &t);
}

void put_shell_word(FILE *file, const char *word)
{
    const bool plain = strspn(word, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
                                    "0123456789_./:,@+-") == strlen(word);
    fputs(plain ? "" : "'", file);
    for (; *word != 0; word++) {
        fputs(*word == '\'' ? "'\\''" : (char[]){*word, 0}, file);
    }
    fputs(plain ? "" : "'", file);
}

/* --------------------------------------------------------------------- settings */

bool folders_read_settings(struct folders *f)
{
    static const char *const own[] = {"cell", "replica", "peers", "data_dir"};
    char path[PATH_MAX];
    json_error_t error;
    if (!folders_path(f, "settings.json", path)) {
        return false;
    }
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        const bool missing = errno == ENOENT;
        if (!missing) {
            print_error(f->plan.ctl, path, "%s", strerror(errno));
        }
        return missing;
    }
    /* Editors on Windows begin a file with a byte-order mark. */
    char bom[3];
    if (fread(bom, 1, sizeof bom, file) != sizeof bom || memcmp(bom, "\xef\xbb\xbf", 3) != 0) {
        (void)fseek(file, 0, SEEK_SET);
    }
    f->settings = json_loadf(file, JSON_REJECT_DUPLICATES, &error);
    fclose(file);
    if (f->settings == NULL) {
        print_error(f->plan.ctl, path, "line %d, column %d: %s", error.line, error.column,
                    error.text);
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

static json_t *tls_json(const char *instance)
{
    return json_pack("{s:s++, s:s++, s:s++, s:s++}",                  //
                     "cert", "/etc/lockd/", instance, "/replica.pem", //
                     "key", "/etc/lockd/", instance, "/replica.key",  //
                     "ca", "/etc/lockd/", instance, "/ca.pem",        //
                     "crl", "/etc/lockd/", instance, "/crl.pem");
}

/* Returns the replica's configuration, or NULL if out of memory. */
static json_t *config_json(const struct folders *f, const struct plan_replica *r)
{
    json_t *peers = json_object();
    int failed = 0;
    for (size_t i = 0; i < f->plan.count; i++) {
        char id[sizeof "65535"];
        snprintf(id, sizeof id, "%u", f->plan.replicas[i].id);
        failed |= json_object_set_new(
            peers, id, address_json(&f->plan.replicas[i].host, PLAN_PEER_OFFSET));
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
        {"tls", tls_json(r->instance)},
        {"peer_tls", tls_json(r->instance)},
        {"audit", json_pack("{s:s++}", "file", "/var/log/lockd/", r->instance, ".audit")},
    };
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
        failed |= json_object_set_new(config, fields[i].name, fields[i].value);
    }
    /* A credential alone identifies a client, too. */
    failed |= json_object_set_new(json_object_get(config, "tls"), "client_cert",
                                  json_string("optional"));
    if (failed != 0 ||
        (f->settings != NULL && json_object_update_recursive(config, f->settings) != 0)) {
        json_decref(config);
        return NULL;
    }
    return config;
}

/* ---------------------------------------------------------------------- folders */

static void put_endpoints(FILE *file, const struct setup_plan *plan)
{
    for (size_t i = 0; i < plan->count; i++) {
        char address[PLAN_ADDRESS_SIZE];
        fprintf(file, "%s%s", i > 0 ? "," : "",
                plan_address(&plan->replicas[i].host, 0, address));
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
    put_endpoints(t.file, &f->plan);
    fputc('\n', t.file);
    return text_end(f, &t);
}

static bool write_host(const struct folders *f, const struct plan_replica *r, const char *file)
{
    char folder[PLAN_ADDRESS_SIZE], host[PLAN_ADDRESS_SIZE], path[PATH_MAX];
    if (!folders_path(f, plan_folder(&r->host, folder), path)) {
        return false;
    }
    if (mkdir(path, S_IRWXU) != 0 && errno != EEXIST) {
        print_error(f->plan.ctl, path, "%s", strerror(errno));
        return false;
    }
    plan_address(&r->host, 0, host);
    *strrchr(host, ':') = 0;
    return cert_folder_export(&f->tls, file, path, "replica") &&
           write_json(f, folder, "lockd.json", config_json(f, r), host) &&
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
    put_endpoints(t.file, &f->plan);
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

/* The plan is written first: after a failure, --update writes the rest from it. */
bool folders_write(const struct folders *f, const char *final_path)
{
    bool good = write_json(f, ".", "cell.json", plan_to_json(&f->plan), /* host= */ NULL) &&
                (f->settings != NULL ||
                 write_json(f, ".", "settings.json", json_object(), /* host= */ NULL)) &&
                write_admin(f, final_path);
    for (size_t i = 0; good && i < f->plan.count; i++) {
        good = write_host(f, &f->plan.replicas[i], f->files[i]);
    }
    return good;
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
