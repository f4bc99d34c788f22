/* SPDX-License-Identifier: Apache-2.0
 *
 * state.c -- makes a store that starts with a state.
 *
 * When a cell is lost, what is left of it becomes the start of a new one: a store or a backup.
 * The new store is made like any other, completely or not at all.  An existing store is kept
 * beside it, because operators do this by hand and in an emergency.
 */
#include "lockd/store/internal.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

struct row_sink {
    struct store *store;
    bool good;
};

static void put_row(void *context, const struct lease_row *row)
{
    struct row_sink *sink = context;
    sink->good = sink->good && store_row_put(sink->store, row);
}

static enum store_rc put_state(void *context, struct store *store)
{
    const struct store_state *state = context;
    struct row_sink sink = {.store = store, .good = store_run(store, STMT_BEGIN)};
    state->rows(state->source, put_row, &sink);
    if (!sink.good || !store_run(store, STMT_COMMIT)) {
        return store_fail_sqlite(store, "writing the state");
    }
    const struct store_batch batch = {.set = &state->at};
    return store_write(store, &batch, 1);
}

enum store_rc store_replace(struct store *old, const struct store_content *content)
{
    enum store_rc rc =
        old->survey != NULL ? STORE_OK : store_wal_checkpoint(old, /* truncate= */ true);
    if (rc != STORE_OK) {
        return rc;
    }
    /* That WAL is already kept with its own store, and must not be kept with this one. */
    if (store_has_replaced_wal(old) &&
        (unlinkat(old->dir, STORE_WAL, /* flags= */ 0) != 0 || fsync(old->dir) != 0)) {
        return store_fail(old, STORE_IO, "%s-wal: %s", old->path, strerror(errno));
    }
    struct store store = {.dir = old->dir, .copy = 1};
    if (asprintf(&store.path, "%s.new", old->path) < 0) {
        return store_fail(old, STORE_IO, "out of memory");
    }
    rc = store_make_file(&store, content, /* replace= */ true);
    if (rc != STORE_OK) {
        (void)store_fail(old, rc, "%s", store.error);
    }
    old->failed = true; /* Its file has another name now. */
    free(store.scratch);
    free(store.path);
    return rc;
}

enum store_rc store_init_state(const char *dir, const struct store_identity *identity,
                               const struct paxos_hard *hard, const struct store_state *state,
                               struct store *old, char *ret_detail, size_t detail_size)
{
    const struct store_content content = {.identity = identity,
                                          .hard = hard,
                                          .fill = put_state,
                                          .context = (void *)state,
                                          .companion = state->companion};
    if (old == NULL) {
        return store_make(dir, &content, ret_detail, detail_size);
    }
    const enum store_rc rc = store_replace(old, &content);
    if (rc != STORE_OK) {
        snprintf(ret_detail, detail_size, "%s", store_error(old));
    }
    return rc;
}
