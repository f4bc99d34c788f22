/* SPDX-License-Identifier: Apache-2.0
 *
 * revoke.h -- finds what a folder's revocation lists lack: the predecessors of a certificate, and
 * the entries of another copy of the lists.
 *
 * The folder's lists must be loaded, and change only in memory.  Functions that fail have printed
 * why.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_CERT_REVOKE_H
#define TOOLS_LOCKCTL_COMMANDS_CERT_REVOKE_H

#include "tools/lockctl/commands/cert/folder.h"

/* Revokes the certificates at `path`.  Their valid predecessors, which are recorded beside it or in
 * the folder, are revoked too if `superseded` is set, and otherwise cause a warning. */
bool cert_revoke_file(struct cert_folder *folder, const char *path, bool superseded);

/* Sets `*ret_count` to the number of certificates that the lists at `path` revoke, and that the
 * folder would admit.  With `merge`, first revokes those whose CA's key is in the folder. */
bool cert_count_readmitted(struct cert_folder *folder, const char *path, bool merge,
                           int *ret_count);

#endif
