/* SPDX-License-Identifier: Apache-2.0
 *
 * folders.h -- the files that `lockctl setup` derives from a plan and its certificates.
 *
 *     cell.json       the plan
 *     settings.json   the user's fields for all configurations
 *     admin.env       the variables of the first administrator
 *     HOST/           lockd.json, ca.pem, crl.pem, replica.pem, replica.key, and the manifest
 *                     for lockd-install(8)
 *
 * Functions that return false have printed why.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_SETUP_FOLDERS_H
#define TOOLS_LOCKCTL_COMMANDS_SETUP_FOLDERS_H

#include "tools/lockctl/commands/setup/plan.h"

struct folders {
    struct setup_plan plan;
    struct cert_folder tls; /* The CA, with its revocation lists loaded. */
    const char *dir;
    json_t *settings;                              /* NULL: there are none.  Owned. */
    char files[PLAN_REPLICAS_MAX][CERT_FILE_SIZE]; /* The replicas' file names in `tls`. */
};

bool folders_path(const struct folders *f, const char *name, char ret_path[PATH_MAX]);
bool folders_read_settings(struct folders *f);
/* Writes all files, each of them atomically.  `final_path` is the absolute path that `dir` has,
 * or will have when it is complete. */
bool folders_write(const struct folders *f, const char *final_path);
/* Deletes the host's folder, unless the user has put other files into it. */
void folders_remove(const struct folders *f, const struct plan_host *host);

/* Prints a word so that a shell reads it unchanged. */
void put_shell_word(FILE *file, const char *word);

#endif
