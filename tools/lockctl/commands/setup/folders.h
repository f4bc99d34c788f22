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

/* In settings, these stand for each host's name or address, and for its systemd instance. */
#define FOLDERS_HOST "@HOST@"
#define FOLDERS_INSTANCE "@INSTANCE@"

struct folders {
    struct setup_plan plan;
    struct cert_folder tls; /* The CA, with its revocation lists loaded. */
    const char *dir;
    json_t *settings;                              /* NULL: there are none.  Owned. */
    char files[PLAN_REPLICAS_MAX][CERT_FILE_SIZE]; /* The replicas' file names in `tls`. */
};

bool folders_path(const struct folders *f, const char *name, char ret_path[PATH_MAX]);
/* Returns the contents of a user's JSON file, or NULL. */
json_t *folders_read_json(const struct folders *f, const char *path);
bool folders_read_settings(struct folders *f);

/* Returns the replica's configuration without its own fields and the settings, or NULL if out of
 * memory.  Those two are merge patches (RFC 7396), in which null deletes a field. */
json_t *folders_usual_config(const struct folders *f, const struct plan_replica *r);

/* Writes all files, each of them atomically.  `final_path` is the absolute path that `dir` has,
 * or will have when it is complete. */
bool folders_write(const struct folders *f, const char *final_path);
/* Copies cell.json to a new name in the cell's folder, so that the operator can undo a change. */
bool folders_keep_plan(const struct folders *f, char ret_name[PLAN_NAME_SIZE]);
/* Deletes the host's folder, unless the user has put other files into it. */
void folders_remove(const struct folders *f, const struct plan_host *host);

#endif
