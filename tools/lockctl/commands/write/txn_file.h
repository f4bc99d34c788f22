/* SPDX-License-Identifier: Apache-2.0
 *
 * txn_file.h -- reads a transaction that people or programs have written as JSON.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_WRITE_TXN_FILE_H
#define TOOLS_LOCKCTL_COMMANDS_WRITE_TXN_FILE_H

#include "tools/lockctl/output/text.h"
#include "tools/lockctl/lockctl.h"

struct txn_file {
    struct lockd_txn txn;      /* Points into the rest. */
    struct wire_memory memory; /* Has the parsed texts. */
    char *line;
    char **texts; /* Those that the library needs with a NUL at the end. */
    size_t texts_count;
};

/* Parses the members `if`, `then` and `else` of node.txn, which docs/protocol.md describes.
 * Besides, a name without a / at its start is below /ls/local/, `create` needs no `kind` for a
 * file, and `content_file` names a file with the content.  It is relative to the folder of the
 * JSON file.
 *
 * `path` NULL: standard input.  False: refused with a message.  Free the result in any case. */
bool txn_file_read(const struct lockctl *ctl, const char *path, struct txn_file *ret_file);
void txn_file_free(struct txn_file *file);

#endif
