/* SPDX-License-Identifier: Apache-2.0
 *
 * root_list.c -- lists the group's root directory, by merging one page from each cell.
 *
 * The cells answer at different times.  A directory that migrates meanwhile may be in two cells'
 * pages or in none: the destination may answer before the directory arrives, and the source after
 * it has left.  So the client asks all cells in rounds, and keeps the names from all rounds.  If no
 * cell's count of migrations differs between two rounds, there was a moment between them at which
 * no directory moved to another cell.  A directory that was in transit at that moment is named in
 * the field `given` of its source cell's reply.
 *
 * If directories migrate continuously, the counts always differ, and the client stops after
 * ROUNDS_MAX rounds.  A directory is then missed only if it makes a complete migration during
 * every round.
 */
#include "libclient/engine/internal.h"
#include "libclient/group/all_cells.h"
#include "libclient/group/fanout.h"

#include <stdlib.h>

enum {
    ROUNDS_MAX = 6,
    /* The maximum number of entries in a page, the same as for a single cell. */
    ENTRIES_MAX = 1000,
    /* The number of entries in a cell's page that the merge may omit: the file with the group's
     * map, and the cell's copy of acl/. */
    LEFT_OUT_MAX = 2,
};

/* Each request carries a tag that identifies its reply.  A request for a cell's page has that
 * cell's index in the group's map as its tag; these are the remaining tags. */
enum {
    /* The tag of a stat request for a directory that is migrating between two cells. */
    TAG_GIVEN = GROUP_CELLS_MAX,
    TAG_NO_CELL, /* The tag for reporting a local failure, such as a lack of memory. */
};

#define ROOT "/ls/local"

/* The state of a request for one page of the group's root directory. */
struct root_list {
    struct fanout fanout;
    /* The engine whose cell has reported the newest map of the group; initially the one that
     * answered the program's call. */
    struct engine *first;
    struct answer *answer;
    /* The request that asks each cell for a page of its root directory.  The request's cursor
     * points into `after`. */
    struct wire_request request;
    /* The merged reply, with the log position and read level of the first cell's reply. */
    struct wire_reply result;
    uint32_t limit;
    uint32_t rounds;
    uint64_t epoch;     /* The highest map epoch in any reply. */
    /* The epoch of the group's map when the client last sent the request to all cells. */
    uint64_t map_epoch;
    /* True while the current round of requests to all cells has found no sign of a migration or a
     * new map since the previous round. */
    bool stable;
    /* Each cell's count of migrations, from its latest reply. */
    uint64_t moves[GROUP_CELLS_MAX];
    char cells[GROUP_CELLS_MAX][GROUP_NAME_MAX + 1];
    /* The name at which the merged page ends.  Beyond this name, some cell's entries may be
     * missing.  "" if the page reaches the end of the directory. */
    char last[GROUP_TOP_MAX + 1];
    /* The merged entries, sorted by name, with room for `limit` + 1.  Each entry owns its
     * name. */
    struct lease_child *entries;
    uint32_t count;
    char after[];
};

static int compare(struct bytes a, struct bytes b)
{
    return bytes_compare(a, b);
}

static struct bytes last_of(const struct root_list *l)
{
    return (struct bytes){.chars = l->last, .size = strlen(l->last)};
}

static bool is_in_page(const struct root_list *l, struct bytes name)
{
    return compare(name, l->request.after) > 0 &&
           (l->last[0] == 0 || compare(name, last_of(l)) <= 0);
}

/* ------------------------------------------------- merging the cells' entries */

static void drop_last(struct root_list *l)
{
    free((char *)l->entries[--l->count].name.chars);
}

/* Makes the merged page end no later than this name, and drops the entries after it. */
static void end_page_at(struct root_list *l, struct bytes name)
{
    if (is_in_page(l, name)) {
        copy_terminated(l->last, sizeof l->last, name.chars, name.size);
    }
    while (l->count > 0 && !is_in_page(l, l->entries[l->count - 1].name)) {
        drop_last(l);
    }
}

/* Returns the index of the first merged entry whose name isn't less than `name`. */
static uint32_t lower_bound(const struct root_list *l, struct bytes name)
{
    uint32_t low = 0;
    for (uint32_t high = l->count; low < high;) {
        const uint32_t middle = (low + high) / 2;
        if (compare(l->entries[middle].name, name) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

/* Inserts an entry into the merged page, or updates the entry with the same name. */
static void add_entry(struct root_list *l, struct lease_child entry)
{
    if (!is_in_page(l, entry.name)) {
        return;
    }
    const uint32_t index = lower_bound(l, entry.name);
    struct lease_child *at = &l->entries[index];
    if (index < l->count && compare(at->name, entry.name) == 0) {
        at->stat = entry.stat;
        at->denied = entry.denied;
        return;
    }
    char *name = malloc(entry.name.size);
    if (name == NULL) {
        fanout_fail(&l->fanout, LOCKD_E_NO_MEMORY, TAG_NO_CELL, "out of memory");
        return;
    }
    entry.name.chars = memcpy(name, entry.name.chars, entry.name.size);
    memmove(at + 1, at, (l->count++ - index) * sizeof *at);
    *at = entry;
    if (l->count > l->limit) {
        end_page_at(l, l->entries[l->limit - 1].name);
    }
}

/* ---------------------------------------------- processing the cells' replies */

/* Sends a stat request for `given`, a migrating directory that its source cell has handed over but
 * its destination doesn't serve yet.  Neither cell lists such a directory.  The request also
 * completes the migration if it was interrupted. */
static void ask_for_given(struct root_list *l, uint64_t now_ms, struct bytes given)
{
    char top[GROUP_TOP_MAX + 1];
    char name[sizeof ROOT + sizeof top];
    copy_terminated(top, sizeof top, given.chars, given.size);
    JOIN(name, ROOT "/", top);
    const struct wire_request stat = request_for(OP_NODE_STAT, name);
    fanout_send(&l->fanout, now_ms, l->first->entry_engine, &stat, TAG_GIVEN,
                /* routed= */ true);
}

static void take_given(struct root_list *l, const struct call *c,
                       const struct wire_reply *reply)
{
    const struct bytes top = group_top_of(c->request.name);
    const struct bytes name = top;
    if (reply->error == WIRE_OK) {
        add_entry(l, (struct lease_child){.name = name, .stat = reply->stat});
    } else if (reply->error == WIRE_DENIED) {
        /* The client isn't allowed to stat the directory.  But this error shows that the directory
         * has arrived at its destination cell, so list all cells again to find it there. */
        l->stable = false;
    } else if (reply->error != WIRE_NO_NODE) {
        fanout_fail_with_reply(&l->fanout, TAG_GIVEN, reply);
    }
}

static void take_page(struct root_list *l, uint64_t now_ms, uint32_t cell,
                      const struct wire_reply *reply)
{
    for (uint32_t i = 0; i < reply->children_count; i++) {
        const struct lease_child *entry = &reply->children[i];
        const struct bytes name = entry->name;
        if (name.size > GROUP_TOP_MAX) {
            fanout_fail(&l->fanout, LOCKD_E_PROTOCOL, cell, "it lists a name that is too long");
            return;
        }
        if (group_is_sharded(name) || (cell == 0 && !group_is_word(name, GROUP_FILE))) {
            add_entry(l, *entry);
        }
    }
    if (reply->more && reply->children_count > 0) {
        end_page_at(l, reply->children[reply->children_count - 1].name);
    }
    if (reply->given.size > 0 && is_in_page(l, reply->given)) {
        ask_for_given(l, now_ms, reply->given);
    }
    l->stable = l->stable && reply->moves == l->moves[cell];
    l->moves[cell] = reply->moves;
}

static void on_replied(struct fanout *f, uint64_t now_ms, const struct call *c,
                       const struct wire_reply *reply)
{
    struct root_list *l = LIST_ELEMENT(f, struct root_list, fanout);
    if (c->fanout_tag == TAG_GIVEN) {
        take_given(l, c, reply);
    } else if (reply->error != WIRE_OK) {
        fanout_fail_with_reply(f, c->fanout_tag, reply);
    } else {
        take_page(l, now_ms, c->fanout_tag, reply);
        if (reply->group_epoch > l->epoch) {
            l->epoch = reply->group_epoch;
            l->first = c->engine;
        }
    }
}

/* -------------------------------------------- rounds of requests to all cells */

static void begin_round(struct root_list *l, uint64_t now_ms)
{
    const struct group_map *map = group_map_of(l->first);
    l->stable = map->epoch == l->map_epoch;
    l->map_epoch = map->epoch;
    l->rounds++;
    for (uint32_t i = 0; i < map->cells_count; i++) {
        const struct group_cell *cell = &map->cells[i];
        copy_terminated(l->cells[i], sizeof l->cells[i], cell->name.data, cell->name.size);
        fanout_send(&l->fanout, now_ms, group_engine_of_cell(l->first, cell), &l->request, i,
                    /* routed= */ false);
    }
}

static void finish(struct root_list *l)
{
    const struct fanout *f = &l->fanout;
    struct answer *answer = l->answer;
    enum lockd_rc rc = f->rc;
    if (rc == LOCKD_OK) {
        l->result.children = l->entries;
        l->result.children_count = l->count;
        l->result.more = l->last[0] != 0;
        answer = answer_fill(answer, rc, &l->result);
        rc = answer->public.rc;
    } else if (f->failed < GROUP_CELLS_MAX) {
        JOIN(answer->detail, "the cell ", l->cells[f->failed],
             " can't list its names: ", f->why);
    } else {
        JOIN(answer->detail, "not all cells of the group can be listed: ", f->why);
    }
    answer_report(l->first, answer, rc);
    while (l->count > 0) {
        drop_last(l);
    }
    free(l->entries);
    free(l);
}

static bool proceed(struct fanout *f, uint64_t now_ms)
{
    struct root_list *l = LIST_ELEMENT(f, struct root_list, fanout);
    const bool has_all_cells = l->map_epoch >= l->epoch;
    if (f->rc != LOCKD_OK || (has_all_cells && (l->stable || l->rounds >= ROUNDS_MAX))) {
        finish(l);
        return false;
    }
    if (fanout_has_map(f, now_ms, l->first, l->epoch)) {
        begin_round(l, now_ms);
    }
    return true;
}

static const struct fanout_kind root_list_kind = {.replied = on_replied, .proceed = proceed};

/* Allocates the state for listing the page that the request asks for.  Returns NULL if out of
 * memory. */
static struct root_list *root_list_new(const struct wire_request *r)
{
    const uint32_t limit = r->limit == 0 || r->limit > ENTRIES_MAX ? ENTRIES_MAX : r->limit;
    struct root_list *l = calloc(1, sizeof *l + r->after.size + 1);
    struct lease_child *entries = calloc(limit + 1, sizeof *entries);
    if (l == NULL || entries == NULL) {
        free(l);
        free(entries);
        return NULL;
    }
    l->entries = entries;
    l->limit = limit;
    l->request = request_for(OP_NODE_LIST, ROOT);
    l->request.level = r->level;
    l->request.max_age_ms = r->max_age_ms;
    /* Ask each cell for extra entries, because two may be dropped when the cells' listings are
     * merged: the shard map's file and the cell's copy of acl/.  If a cell's page contained only
     * these two, the program would get no name at which to start the next page. */
    l->request.limit = limit + LEFT_OUT_MAX < ENTRIES_MAX ? limit + LEFT_OUT_MAX : ENTRIES_MAX;
    if (r->after.size > 0) {
        copy_terminated(l->after, r->after.size + 1, r->after.chars, r->after.size);
        l->request.after = (struct bytes){.chars = l->after, .size = r->after.size};
    }
    return l;
}

bool root_list_take_over(struct call *c, uint64_t now_ms, const struct wire_reply *reply)
{
    if (c->request.method != OP_NODE_LIST || group_top_of(c->request.name).size > 0) {
        return false;
    }
    struct root_list *l = root_list_new(&c->request);
    if (l == NULL) {
        call_end(c, now_ms, LOCKD_E_NO_MEMORY);
        return true;
    }
    l->fanout = (struct fanout){.kind = &root_list_kind, .deadline_ms = c->deadline_ms};
    l->first = c->engine;
    l->epoch = reply->group_epoch;
    l->result = (struct wire_reply){.method = OP_NODE_LIST,
                                    .epoch = reply->epoch,
                                    .revision = reply->revision,
                                    .slot = reply->slot,
                                    .position = reply->position,
                                    .level = reply->level,
                                    .has_age = reply->has_age,
                                    .age_ms = reply->age_ms};
    l->answer = c->answer;
    c->answer = NULL;
    call_end(c, now_ms, LOCKD_OK);
    fanout_run(&l->fanout, now_ms);
    return true;
}
