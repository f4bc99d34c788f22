/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/checks/backup.h"

#include <stdlib.h>

#include "lease/loader/wrapper.h"
#include "tests/sim/checks/audit.h"
#include "tests/sim/clients/operator.h"
#include "tests/sim/world/run.h"
#include "tests/sim/world/sometimes.h"

enum { BYTES_MAX = 16 * 1024 * 1024, ROWS_MAX = 65536, ASK_EVERY_MS = 200, GIVE_UP_S = 10 };

/* The state of fetching a backup.  It can be static, because a process runs one world at a
 * time. */
static struct fetch {
    uint8_t max_level;
    uint64_t tag; /* The tag of the newest request. */
    uint64_t give_up_us;
    struct paxos_part part; /* The last piece, without its data; slot 0: there is none. */
    struct writer data;     /* The data of all pieces so far. */
    bool wrapped, complete;
    size_t count;
} fetch;

static uint8_t room[BYTES_MAX];
static struct lease_row rows[ROWS_MAX]; /* Point into `room`. */

/* ------------------------------------------------------------------ fetching */

static bool is_over(struct world *w)
{
    return fetch.complete || w->now_us >= fetch.give_up_us;
}

static void on_ask(struct world *w, const struct event *event)
{
    struct replica *master = replica_master(w);
    if (is_over(w)) {
        return;
    }
    const struct wire_request request = {.caller.client = OPERATOR_CLIENT,
                                         .caller.tag = ++fetch.tag,
                                         .method = OP_CELL_BACKUP,
                                         .caller.principal =
                                             bytes_of(LEASE_ROOT, strlen(LEASE_ROOT)),
                                         .part_slot = fetch.part.slot,
                                         .part_at = fetch.part.next,
                                         .max_level = fetch.max_level,
                                         .if_generation = LEASE_ANY,
                                         .if_instance = LEASE_ANY};
    if (master != NULL && master->state == REPLICA_UP) {
        replica_request(w, master, &request);
    }
    world_at(w, w->now_us + ASK_EVERY_MS * WORLD_MS, *event);
}

void backup_reply(struct world *w, const struct service_reply *reply)
{
    if (reply->tag != fetch.tag || is_over(w)) {
        return;
    }
    if (reply->outcome != SERVICE_DONE) {
        fetch.part = (struct paxos_part){.slot = 0};
        fetch.data.size = 0;
        return;
    }
    write_raw(&fetch.data, reply->part->data.data, reply->part->data.size);
    assert(!fetch.data.failed);
    fetch.part = *reply->part;
    fetch.wrapped = reply->wrapped;
    fetch.complete = reply->part->next.size == 0;
}

/* ------------------------------------------------------------------ checking */

static int compare_rows(const void *a, const void *b)
{
    return bytes_compare(((const struct lease_row *)a)->key, ((const struct lease_row *)b)->key);
}

static struct bytes find_row(void *context, struct bytes key)
{
    const struct lease_row wanted = {.key = key};
    const struct lease_row *row = bsearch(&wanted, rows, fetch.count, sizeof *row, compare_rows);
    (void)context;
    return row == NULL ? bytes_of(NULL, 0) : row->value;
}

static bool load_row(void *context, const struct lease_row *row)
{
    return lease_row_load(context, row);
}

/* Returns whether the rows or, with `unwraps`, the rows that they wrap, are a valid state with
 * the digest of the backup's slot. */
static bool loads(struct world *w, bool unwraps)
{
    static struct unwrapper u;
    struct lease_state *l = world_new_state(w);
    u.find = find_row;
    u.visit = load_row;
    u.context = l;
    u.size = 0;
    bool good = true;
    for (size_t i = 0; good && i < fetch.count; i++) {
        good = unwraps ? wrapper_unwrap(&u, &rows[i]) : lease_row_load(l, &rows[i]);
    }
    good = good &&
           lease_loaded(l, fetch.part.slot, fetch.part.position, audit_digest(w, fetch.part.slot));
    lease_free(l);
    return good;
}

static void check(struct world *w)
{
    struct reader r = reader_over(bytes_of(room, fetch.data.size));
    while (read_left(&r) > 0 && !r.failed) {
        assert(fetch.count < ROWS_MAX);
        rows[fetch.count++] = wrapper_read_row(&r);
    }
    qsort(rows, fetch.count, sizeof *rows, compare_rows);
    uint32_t level = 0;
    if (r.failed || !loads(w, /* unwraps= */ false)) {
        world_fail(w, "backup", "a backup is not a valid state with the digest of its slot");
    }
    if (wrapper_begins(&rows[0], &level) != fetch.wrapped ||
        (fetch.wrapped && (level <= fetch.max_level || !loads(w, /* unwraps= */ true)))) {
        world_fail(w, "backup", "a wrapper is needless, or doesn't contain the state of its slot");
    }
    sometimes_if(!fetch.wrapped, backup_fetched);
    sometimes_if(fetch.wrapped, backup_wrapped);
}

void backup_play(struct world *w, uint8_t max_level)
{
    fetch = (struct fetch){.max_level = max_level,
                           .give_up_us = w->now_us + GIVE_UP_S * WORLD_SECOND,
                           .data = writer_over(room, sizeof room)};
    world_at(w, w->now_us, (struct event){.run = on_ask});
    run_until(w, is_over, 2 * GIVE_UP_S, "time stands still");
    if (fetch.complete) {
        check(w);
    }
}
