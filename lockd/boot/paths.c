/* SPDX-License-Identifier: Apache-2.0
 *
 * paths.c -- see paths.h.
 *
 * A field may hold a key in place of a path, so only the path of an existing file is printed.
 */
#include "lockd/boot/paths.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <pwd.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

struct path_search {
    unsigned uses;
    bool (*matches)(const struct path *path);
    struct path *path;
};

static bool try_path(const struct path_search *s, enum path_use use, const char *field,
                     const char *text, const char *suffix)
{
    *s->path = (struct path){.use = use, .field = field};
    snprintf(s->path->text, sizeof s->path->text, "%s%s", text, suffix);
    return (s->uses & use) != 0 && *text != '\0' && s->matches(s->path);
}

static bool try_tls(const struct path_search *s, const struct config_tls *tls)
{
    return tls->on && (try_path(s, PATH_READ, "cert", tls->cert, "") ||
                       try_path(s, PATH_READ, "key", tls->key, "") ||
                       try_path(s, PATH_READ, "ca", tls->ca, "") ||
                       try_path(s, PATH_READ, "crl", tls->crl, ""));
}

bool paths_find(const struct config *config, unsigned uses,
                bool (*matches)(const struct path *path), struct path *ret_path)
{
    /* Those that are opened if they exist.  All others are replaced. */
    static const char *const store_files[] = {"/store.db", "/store.db-wal",  "/store.lock",
                                              "/ballast",  "/peers-use-tls", "/last-backup",
                                              "/ancestors"};
    const struct path_search s = {.uses = uses, .matches = matches, .path = ret_path};
    bool found = false;
    for (uint32_t i = 0; i < config->listeners_count; i++) {
        found = found || try_tls(&s, &config->listeners[i].tls);
    }
    found = found || try_tls(&s, &config->peer_tls) || try_tls(&s, &config->other_cells.tls) ||
            try_tls(&s, &config->http.tls) ||
            try_path(&s, PATH_READ, "credential", config->other_cells.credential, "") ||
            try_path(&s, PATH_OUTPUT, "audit", config->audit.file, "") ||
            try_path(&s, PATH_FOLDER, "data_dir", config->data_dir, "");
    for (size_t i = 0; i < sizeof store_files / sizeof store_files[0]; i++) {
        found = found || try_path(&s, PATH_STORE, "data_dir", config->data_dir, store_files[i]);
    }
    return found || try_path(&s, PATH_OUTPUT, "local_socket", config->local_socket, "");
}

/* ------------------------------------------------------------------ permissions */

static int access_error(const char *text, int mode)
{
    return faccessat(AT_FDCWD, text, mode, AT_EACCESS) == 0 ? 0 : errno;
}

static int file_error(const struct path *path)
{
    return access_error(path->text, path->use == PATH_READ     ? R_OK
                                    : path->use == PATH_FOLDER ? R_OK | W_OK | X_OK
                                                               : R_OK | W_OK);
}

/* Returns why this process can't use the path; 0: it can, or can create the file. */
static int path_error(const struct path *path)
{
    const int error = file_error(path);
    const bool needs_folder =
        error == ENOENT ? path->use != PATH_READ : error == 0 && path->use == PATH_OUTPUT;
    struct path copy = *path;
    return needs_folder ? access_error(dirname(copy.text), W_OK | X_OK) : error;
}

bool paths_is_denied(const struct path *path)
{
    return path_error(path) == EACCES;
}

/* ----------------------------------------------------------------- explanations */

void paths_name_user(uint32_t uid, char ret_name[PATHS_USER_MAX])
{
    const struct passwd *user = getpwuid(uid);
    if (user != NULL) {
        snprintf(ret_name, PATHS_USER_MAX, "%s", user->pw_name);
    } else {
        snprintf(ret_name, PATHS_USER_MAX, "%u", uid);
    }
}

static bool is_astray(const struct path *path)
{
    const bool is_store =
        path->use == PATH_STORE && strcmp(strrchr(path->text, '/'), "/store.db") == 0;
    return path->text[0] != '/' && (is_store ? file_error(path) : path_error(path)) != 0;
}

static bool is_foreign(const struct path *path)
{
    struct stat file;
    return file_error(path) == EACCES && stat(path->text, &file) == 0 &&
           file.st_uid != geteuid();
}

static void explain_owner(const struct config *config, const struct path *path)
{
    struct stat file;
    char owner[PATHS_USER_MAX], self[PATHS_USER_MAX];
    if (stat(path->text, &file) != 0) {
        return;
    }
    paths_name_user(file.st_uid, owner);
    paths_name_user(geteuid(), self);
    fprintf(stderr, "lockd: %s belongs to the user %s, and lockd runs as %s.  ", path->text,
            owner, self);
    fprintf(stderr, "If %s is the replica's user, run as root: ", self);
    if (path->use == PATH_READ) {
        fprintf(stderr, "chgrp %u %s; chmod g+r %s\n", getegid(), path->text, path->text);
    } else {
        fprintf(stderr, "chown -R %s %s\n", self,
                path->use == PATH_OUTPUT ? path->text : config->data_dir);
    }
}

void paths_explain(const struct config *config)
{
    struct path path;
    char folder[PATH_MAX];
    if (paths_find(config, PATH_ANY, is_astray, &path) &&
        getcwd(folder, sizeof folder) != NULL) {
        fprintf(stderr,
                "lockd: \"%s\" has a relative path, which was resolved against the working "
                "directory, %s, whatever the folder of the configuration; a service needs "
                "absolute paths\n",
                path.field, folder);
    }
    if (geteuid() != 0 && paths_find(config, PATH_ANY, is_foreign, &path)) {
        explain_owner(config, &path);
    }
}
