/* SPDX-License-Identifier: Apache-2.0
 *
 * change_state.c -- makes the state of a stopped replica differ from the others' states.
 *
 *     change_state DATA_DIR FILE changes the content of FILE, a path below /ls/CELL/
 *
 * The new state has valid checksums, as after a bit flip in memory or a bug in lockd.  So only
 * the comparison with other replicas can find the difference.
 */
#include "lease/command.h"
#include "lease/lease.h"
#include "lockd/boot/internal.h"
#include "lockd/store/store.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { ROWS_MAX = 64 };

struct rows {
    struct lease_row row[ROWS_MAX];
    uint32_t count;
};

static struct bytes copy_of(struct bytes bytes)
{
    uint8_t *copy = bytes.data == NULL ? NULL : malloc(bytes.size + 1);
    if (copy != NULL) {
        memcpy(copy, bytes.data, bytes.size);
    }
    return bytes_of(copy, bytes.size);
}

static void keep_row(void *context, const struct lease_row *row)
{
    struct rows *rows = context;
    if (rows->count < ROWS_MAX) {
        rows->row[rows->count++] =
            (struct lease_row){.key = copy_of(row->key), .value = copy_of(row->value)};
    }
}

static bool load_row(void *context, const struct lease_row *row)
{
    return lease_row_load(context, row);
}

/* Applies a write that is in no replica's log. */
static void apply_write(struct lease_state *state, const struct store_boot *boot,
                        const char *file)
{
    const struct lease_at at = {
        .slot = boot->applied_slot + 1, .position = 1, .epoch = UINT64_MAX};
    const struct lease_command put = {
        .type = LEASE_CMD_PUT,
        .principal = bytes_of(LEASE_ROOT, strlen(LEASE_ROOT)),
        .path = bytes_of(file, strlen(file)),
        .content = bytes_of("wrong", 5),
        .if_generation = LEASE_ANY,
        .if_instance = LEASE_ANY,
    };
    struct lease_result result;
    lease_apply(state, &at, &put, &result);
}

static bool differ(struct store *store, struct lease_state *state, const char *file)
{
    static struct store_boot boot;
    static struct rows rows;
    if (store_boot(store, &boot) != STORE_OK ||
        store_visit_rows(store, load_row, state) != STORE_OK ||
        !lease_loaded(state, boot.applied_slot, boot.applied_position, boot.digest)) {
        return false;
    }
    apply_write(state, &boot, file);
    lease_rows_visit(state, keep_row, &rows);
    const struct store_set set = {
        .rows = rows.row,
        .rows_count = rows.count,
        .applied_slot = boot.applied_slot,
        .applied_position = boot.applied_position,
        .digest = lease_digest(state),
    };
    return store_write(store, &(struct store_batch){.set = &set}, 1) == STORE_OK;
}

int main(int argc, char **argv)
{
    struct store *store = NULL;
    char detail[BOOT_DETAIL_MAX] = "";
    if (argc != 3 ||
        store_open(argv[1], STORE_SERVE, &store, detail, sizeof detail) != STORE_OK) {
        fprintf(stderr, "usage: differ DATA_DIR FILE; %s\n", detail);
        return 1;
    }
    const struct lease_limits limits = LEASE_LIMITS_DEFAULT;
    struct lease_state *state = lease_new(&boot_allocator, &limits);
    const bool good = differ(store, state, argv[2]);
    fprintf(stderr, "%s\n", good ? "the state was changed" : store_error(store));
    lease_free(state);
    store_close(store);
    return good ? 0 : 1;
}
