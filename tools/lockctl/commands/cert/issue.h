/* SPDX-License-Identifier: Apache-2.0
 *
 * issue.h -- makes and renews the certificates of a folder, for `lockctl cert` and `setup`.
 *
 * A subject's files are replaced only by files of the same subject.  A replica's files are
 * named replica-ID, or replica-ID-CELL if a replica of another cell has that name.  A client's
 * files are named client-NAME.  Files that aren't from the folder's CA are kept as FILE.old.
 *
 * Functions that fail have printed why.  `days` 0 means the default.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_CERT_ISSUE_H
#define TOOLS_LOCKCTL_COMMANDS_CERT_ISSUE_H

#include "tools/lockctl/commands/cert/folder.h"

#include "tools/lockctl/cli/options.h"

enum {
    CERT_CELL_MAX_BYTES = 63,
    CERT_FILE_SIZE = 96, /* Bytes of a subject's file name without its suffix, with the NUL. */
};

bool cert_is_principal(const char *name);
bool cert_check_cell(const struct lockctl *ctl, const char *name);
/* Refuses a key that was given instead of a path, without repeating the key.  `what` names the
 * argument. */
bool cert_check_path(const struct lockctl *ctl, const char *what, const char *path);
/* Stores the argument of an option that names a folder, if cert_check_path() accepts it. */
bool cert_take_folder(const struct option_input *in);

enum { CERT_DAYS_MAX = 36500 }; /* The longest validity of a certificate. */

/* Adds a CA, which issues all further certificates. */
enum exit_code cert_issue_ca(struct cert_folder *folder, int days);

struct cert_replica {
    const char *cell;
    uint16_t id;
    const char *const *hosts; /* Ends with NULL. */
    bool read_only;           /* See TLS_READ_ONLY_URI. */
};

/* Issue or renew a certificate.  Both functions load the folder if necessary. */
enum exit_code cert_issue_replica(struct cert_folder *folder, const struct cert_replica *replica,
                                  int days, char ret_file[CERT_FILE_SIZE]);
enum exit_code cert_issue_client(struct cert_folder *folder, const char *name, int days,
                                 char ret_file[CERT_FILE_SIZE]);

/* Find the name of a subject's files, and its certificate, which the caller frees.  `*ret_x509`
 * is NULL if the subject has no certificate yet.  EXIT_CONFLICT means that the name belongs to
 * another subject. */
enum exit_code cert_find_replica(const struct cert_folder *folder, const char *cell,
                                 uint16_t id, char ret_file[CERT_FILE_SIZE], X509 **ret_x509);
enum exit_code cert_find_client(const struct cert_folder *folder, const char *name,
                                char ret_file[CERT_FILE_SIZE], X509 **ret_x509);

/* Revokes all certificates that the replica has had so far, even unknown ones, in memory.  Replicas
 * before 0.5.0 ignore this. */
bool cert_revoke_replica(struct cert_folder *folder, const char *cell, uint16_t id);
/* The same for the certificates that lockctl has made for any replica of the cell, before this
 * second. */
bool cert_revoke_cell(struct cert_folder *folder, const char *cell);

#endif
