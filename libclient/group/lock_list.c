/* SPDX-License-Identifier: Apache-2.0
 *
 * lock_list.c -- lists all locks of a group, one cell after the other in the order of the map.
 *
 * The page cursor that the program sees has the cell's index in its high bits and that cell's
 * own cursor in the low bits, so it only increases.  A lock whose directory migrates between
 * two pages may appear in both pages, or in neither.
 */
#include "libclient/engine/internal.h"
#include "libclient/group/all_cells.h"
#include "libclient/group/fanout.h"

#include <assert.h>
#include <stdlib.h>

/* The bit position of the cell's index in a page cursor. */
enum { CELL_SHIFT = 56 };

static_assert(WIRE_NUMBER_MAX >> CELL_SHIFT == 0, "a cell's own cursor is below the index");

/* The state of a request for one page of the group's locks. */
struct lock_list {
    struct fanout fanout;
    struct engine *first; /* The engine whose cell answered the program's original call. */
    struct answer *answer;
    uint64_t epoch;
    uint32_t index, cells_count;
    uint64_t page_cursor;
    char cell[GROUP_NAME_MAX + 1];
    bool done; /* The page is complete, and `answer` holds it. */
};

void lock_list_split_cursor(struct call *c)
{
    const uint64_t index = c->request.page_cursor >> CELL_SHIFT;
    if (index > 0 && index < GROUP_CELLS_MAX) {
        c->lock_list_cell = (uint32_t)index;
        c->request.page_cursor -= index << CELL_SHIFT;
        /* The cursor points past the first cell's locks, so a separate request to another cell will
         * fetch the page.  This request is then needed only to learn the version of the group's
         * map, so it asks for as few locks as possible. */
        c->request.limit = 1;
    }
}

static void on_replied(struct fanout *f, uint64_t now_ms, const struct call *c,
                       const struct wire_reply *reply)
{
    struct lock_list *l = LIST_ELEMENT(f, struct lock_list, fanout);
    struct wire_reply page = *reply;
    (void)now_ms;
    if (reply->error != WIRE_OK) {
        fanout_fail_with_reply(f, c->fanout_tag, reply);
        return;
    }
    if (!reply->more) {
        l->index++;
        l->page_cursor = page.next_instance = 0;
    }
    page.more = l->index < l->cells_count;
    page.next_instance |= page.more ? (uint64_t)l->index << CELL_SHIFT : 0;
    l->done = reply->locks_count > 0 || reply->more || !page.more;
    if (l->done) {
        l->answer = answer_fill(l->answer, LOCKD_OK, &page);
    }
}

static void ask_cell(struct lock_list *l, uint64_t now_ms)
{
    const struct group_map *map = group_map_of(l->first);
    l->cells_count = map->cells_count;
    if (l->index >= map->cells_count) {
        /* The cursor is beyond the last cell, because a cell was removed since the previous
         * page. */
        l->done = true;
        return;
    }
    const struct group_cell *cell = &map->cells[l->index];
    struct wire_request request = request_for(OP_LOCK_LIST, /* name= */ NULL);
    request.page_cursor = l->page_cursor;
    copy_terminated(l->cell, sizeof l->cell, cell->name.data, cell->name.size);
    fanout_send(&l->fanout, now_ms, group_engine_of_cell(l->first, cell), &request, l->index,
                /* routed= */ false);
}

static bool proceed(struct fanout *f, uint64_t now_ms)
{
    struct lock_list *l = LIST_ELEMENT(f, struct lock_list, fanout);
    if (f->rc == LOCKD_OK && !l->done) {
        if (fanout_has_map(f, now_ms, l->first, l->epoch)) {
            ask_cell(l, now_ms);
        }
        return true;
    }
    if (f->rc != LOCKD_OK && f->failed != FANOUT_TAG_MAP) {
        JOIN(l->answer->detail, "the cell ", l->cell, " can't list its locks: ", f->why);
    } else if (f->rc != LOCKD_OK) {
        JOIN(l->answer->detail, "not all cells of the group can be listed: ", f->why);
    }
    answer_report(l->first, l->answer, f->rc != LOCKD_OK ? f->rc : l->answer->public.rc);
    free(l);
    return false;
}

static const struct fanout_kind lock_list_kind = {.replied = on_replied, .proceed = proceed};

bool lock_list_take_over(struct call *c, uint64_t now_ms, const struct wire_reply *reply)
{
    if (c->request.method != OP_LOCK_LIST || c->request.name.size > 0) {
        return false;
    }
    struct lock_list *l = calloc(1, sizeof *l);
    if (l == NULL) {
        call_end(c, now_ms, LOCKD_E_NO_MEMORY);
        return true;
    }
    *l = (struct lock_list){.fanout = {.kind = &lock_list_kind, .deadline_ms = c->deadline_ms},
                            .first = c->engine,
                            .answer = c->answer,
                            .epoch = reply->group_epoch,
                            .index = c->lock_list_cell,
                            .page_cursor = c->request.page_cursor};
    c->answer = NULL;
    call_end(c, now_ms, LOCKD_OK);
    fanout_run(&l->fanout, now_ms);
    return true;
}
