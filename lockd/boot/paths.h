/* SPDX-License-Identifier: Apache-2.0
 *
 * paths.h -- the files that a configuration makes a replica use, and why it can't use one.
 */
#ifndef LOCKD_BOOT_PATHS_H
#define LOCKD_BOOT_PATHS_H

#include "lockd/config/config.h"

enum { PATHS_NAME_MAX = 32, PATHS_USER_MAX = 64 };

enum path_use {
    PATH_READ = 1,   /* A certificate, a key or a credential. */
    PATH_FOLDER = 2, /* data_dir. */
    PATH_STORE = 4,  /* A file in data_dir. */
    PATH_OUTPUT = 8, /* The audit log, or the local socket. */
    PATH_WRITTEN = PATH_FOLDER | PATH_STORE | PATH_OUTPUT,
    PATH_ANY = PATH_READ | PATH_WRITTEN,
};

struct path {
    enum path_use use;
    const char *field; /* Of the configuration. */
    char text[CONFIG_PATH_MAX + PATHS_NAME_MAX];
};

/* Finds the first path that has one of the `uses` and matches.  False: there is none. */
bool paths_find(const struct config *config, unsigned uses,
                bool (*matches)(const struct path *path), struct path *ret_path);

/* Does this process lack a permission that it needs for the path? */
bool paths_is_denied(const struct path *path);

/* Call after a failure.  Prints the causes that the failed call couldn't name to standard
 * error: a relative path that leads nowhere, and a file of another user. */
void paths_explain(const struct config *config);

/* The name of a user, or the number if it has none. */
void paths_name_user(uint32_t uid, char ret_name[PATHS_USER_MAX]);

#endif
