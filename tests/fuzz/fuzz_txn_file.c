/* SPDX-License-Identifier: Apache-2.0
 *
 * The files of `lockctl txn`.  A file is accepted silently, or refused with one message.  What is
 * accepted is within the limits of a transaction, and has full names.
 *
 * Input: the file.  No path is really opened: a `content_file` that ends with "!" is missing,
 * and any other has the input as its content.
 */
#include "tests/fuzz/lockctl.h"

#include <errno.h>

static struct bytes input;

static FILE *open_input(const char *path)
{
    errno = ENOENT;
    return path[strlen(path) - 1] == '!' ? NULL
           : input.size > 0              ? fmemopen((void *)input.data, input.size, "r")
                                         : fopen("/dev/null", "r");
}

#define fopen(path, mode) open_input(path)
#include "tools/lockctl/commands/write/txn_file.c"
#include "tools/lockctl/os/input.c"

static void check_operations(const struct lockd_op *operations, size_t count)
{
    for (const struct lockd_op *op = operations; op < operations + count; op++) {
        assert(strncmp(op->name, "/ls/", 4) == 0);
        assert(op->content != NULL || op->content_size == 0);
        assert((op->acl != NULL) == (op->type == LOCKD_SET_ACL));
        assert(op->ttl_ms >= 0 || op->ttl_ms == LOCKD_FOR_EVER);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct lockctl ctl = lockctl_begin();
    struct txn_file file;
    input = bytes_of(data, size);
    const bool accepted = txn_file_read(&ctl, "folder/file", &file);
    assert(messages == !accepted);
    if (accepted) {
        const struct lockd_txn *txn = &file.txn;
        assert(txn->conditions_count + txn->then_count + txn->otherwise_count <= TXN_MAX);
        for (size_t i = 0; i < txn->conditions_count; i++) {
            assert(txn->conditions[i].name != NULL);
        }
        check_operations(txn->then, txn->then_count);
        check_operations(txn->otherwise, txn->otherwise_count);
    }
    txn_file_free(&file);
    return 0;
}
