/* SPDX-License-Identifier: Apache-2.0
 *
 * folder.h -- the files of `lockctl cert`.
 *
 * ca.pem, ca.key and crl.pem each hold one item, and two while the CA changes, the newer one
 * first.  ca.pem and crl.pem may also have foreign CAs, whose keys are elsewhere; those are
 * kept.
 *
 * Each file appears complete, or not at all.  One lockctl at a time works in a folder.  Functions
 * that return false have printed why.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_CERT_FOLDER_H
#define TOOLS_LOCKCTL_COMMANDS_CERT_FOLDER_H

#include "tools/lockctl/commands/cert/certificate.h"
#include "tools/lockctl/lockctl.h"

#include <dirent.h>
#include <limits.h>
#include <stdio.h>

#define CERT_SUPERSEDED ".superseded"

enum cert_item { CERT_CERTIFICATE, CERT_KEY, CERT_LIST, CERT_ITEMS };

/* A folder of certificates.  Set `ctl` and `dir`, and zero the rest. */
struct cert_folder {
    struct lockctl *ctl;
    const char *dir;
    DIR *listing;                     /* Holds the lock.  Owned. */
    OPENSSL_STACK *items[CERT_ITEMS]; /* The contents of ca.pem, ca.key and crl.pem.  Owned. */
    struct certificate newest; /* The CA that makes certificates.  Borrowed from `items`. */
};

void cert_folder_free(struct cert_folder *folder);
bool cert_folder_path(const struct cert_folder *folder, const char *name, const char *suffix,
                      char ret_path[PATH_MAX]);

/* Waits until no other lockctl works in the folder, and sets `listing`. */
bool cert_folder_lock(struct cert_folder *folder);
/* Locks the folder, reads ca.pem and ca.key, and sets `newest`. */
bool cert_folder_load(struct cert_folder *folder);
bool cert_folder_load_lists(struct cert_folder *folder);
/* After both: fails if a file has more than was read, which a change of the CA would drop. */
bool cert_folder_check_all_read(const struct cert_folder *folder);
/* Instead of both: reads only ca.pem and crl.pem, which a host's folder has too. */
bool cert_folder_load_public(struct cert_folder *folder);

/* Appends the items of any file, which must have at least one, to `*ret_items`.  The caller frees
 * them, also on failure. */
bool cert_folder_read_items(const struct cert_folder *folder, const char *path,
                            enum cert_item kind, OPENSSL_STACK **ret_items);

/* Sets `*ret_x509` to the first certificate of NAME.pem, which the caller frees, or to NULL if
 * the file is missing or has none. */
bool cert_folder_read(const struct cert_folder *folder, const char *name, X509 **ret_x509);
/* Writes NAME.key and NAME.pem.  The certificate that this replaces stays valid, so it is kept in
 * NAME.superseded until it expires, and can still be revoked. */
bool cert_folder_write(const struct cert_folder *folder, const char *name,
                       const struct certificate *certificate);
/* Reads the certificates of NAME.superseded that haven't expired.  The file may be missing.  The
 * caller frees `*ret_items`, which starts as NULL, and its certificates. */
bool cert_folder_read_superseded(const struct cert_folder *folder, const char *name,
                                 OPENSSL_STACK **ret_items);
/* Writes what a machine needs to the folder `dir`: ca.pem, crl.pem, and the files of NAME as
 * NEW_NAME.pem and .key.  Other items in these files, such as a CA's key, are left out. */
bool cert_folder_export(const struct cert_folder *folder, const char *name, const char *dir,
                        const char *new_name);

/* Returns the CA that `newest` replaces, borrowed, or {NULL, NULL} if there is none. */
struct certificate cert_folder_old_ca(const struct cert_folder *folder);

/* Add or remove a CA, and write the CA's three files.  cert_folder_add_ca() takes ownership of
 * `ca` and `list`, even on failure. */
bool cert_folder_add_ca(struct cert_folder *folder, struct certificate ca, X509_CRL *list);
bool cert_folder_drop_ca(struct cert_folder *folder, struct certificate ca);
/* Writes the unexpired CAs that cert_folder_drop_ca() has kept in ca.dropped.  They only identify
 * replicas that have missed a change of the CA.  Each is a line of `prefix` and base64, which no
 * TLS library would trust by mistake. */
bool cert_folder_put_dropped_cas(const struct cert_folder *folder, const char *prefix, FILE *file);

/* Whether the key of the certificate's CA is here. */
bool cert_folder_has_issued(const struct cert_folder *folder, X509 *x509);
/* Adds a certificate to the list of its CA, in memory.  `path` is for messages. */
bool cert_folder_revoke(struct cert_folder *f, const char *path, X509 *revoked);
/* Like cert_folder_revoke(), but a certificate whose CA was dropped needs no revocation. */
bool cert_folder_revoke_own(struct cert_folder *folder, X509 *revoked);
/* Adds a replica entry (see crl.h) to the list of each CA whose key is here, in memory. */
bool cert_folder_revoke_replica(struct cert_folder *f, const char *uri);
/* Returns the latest date of the replica entries for `uri` in crl.pem, as a Unix time, or 0.  The
 * file may be missing or damaged. */
time_t cert_folder_revoked_until(const struct cert_folder *f, const char *uri);
/* Adds the entries of `other` to the list of its CA, in memory, if that CA's key is here.
 * Replica entries are added to the other CA's list too. */
bool cert_folder_merge_list(struct cert_folder *folder, X509_CRL *other);
bool cert_folder_is_revoked(const struct cert_folder *folder, X509 *x509);
bool cert_folder_write_lists(const struct cert_folder *folder);
/* Counts the replica entries of all lists, or their other entries. */
int cert_folder_count_revoked(const struct cert_folder *folder, bool replicas);

#endif
