/* SPDX-License-Identifier: Apache-2.0
 *
 * duplicates.c -- finds the top-level names that `lockctl group add` would delete from a restored
 * cell, because another cell has them too.
 *
 * While the map lists a cell, no other cell can create that cell's names.  So if the map still
 * lists the cell from which the backup was taken, a duplicate has left that cell since, and the
 * restored copy is outdated.  Otherwise the group may have given the name up and a client may have
 * created it again.  The restored cell then has the only copy of the old data.
 */
#include "tools/lockctl/commands/group/internal.h"

#include <jansson.h>
#include <stdio.h>

/* How many names are printed if the command continues.  A refusal prints all. */
enum { NAMES_SHOWN_MAX = 20 };

/* A cell that answers, and that the next map will list. */
struct candidate {
    uint64_t id;
    struct bytes name;
    struct remote *remote;
    bool awaits_readmission;
};

struct search {
    struct remotes *all;
    const struct mover *mover;
    struct candidate cells[2 * GROUP_CELLS_MAX + 1];
    uint32_t count;
    struct group_map backup_map;
};

static void add_candidate(struct search *s, uint64_t id, struct bytes name)
{
    const struct mover_cell *cell = mover_cell(s->mover, id);
    for (uint32_t i = 0; i < s->count; i++) {
        if (s->cells[i].id == id) {
            return;
        }
    }
    struct remote *r = cell != NULL && cell->presence == MOVER_PRESENT
                           ? remote_find(s->all, id, cell->endpoints)
                           : NULL;
    if (r == NULL) {
        return; /* The mover changes no map without this cell. */
    }
    /* Once a change has begun, the masters finish it even if this command stops. */
    const struct group_map *sealed = mover_map_sealed(s->mover);
    const bool is_listed = group_cell_by_id(mover_map_in_force(s->mover), id) != NULL ||
                           (sealed != NULL && group_cell_by_id(sealed, id) != NULL);
    s->cells[s->count++] = (struct candidate){
        .id = id,
        .name = name,
        .remote = r,
        .awaits_readmission = cell->report.membership == GROUP_RESTORED && !is_listed};
}

static void find_candidates(struct search *s, const struct mover_goal *goal)
{
    const struct group_map *map = mover_map_in_force(s->mover);
    add_candidate(s, goal->id, goal->cell);
    for (uint32_t i = 0; i < goal->restored_count; i++) {
        add_candidate(s, goal->restored_cells[i].id, goal->restored_cells[i].name);
    }
    for (const struct group_cell *c = map->cells; c < map->cells + map->cells_count; c++) {
        const struct mover_cell *found = mover_cell(s->mover, c->id);
        const bool is_replaced = found != NULL && found->presence == MOVER_REPLACED;
        add_candidate(s, is_replaced ? found->report.cell : c->id, c->name);
    }
}

/* The result is valid until the next request.  Prints the reason if it fails. */
static enum exit_code query(const struct search *s, const struct candidate *cell,
                            struct group_order order, struct bytes *ret_result)
{
    uint8_t encoded[GROUP_MESSAGE_MAX - GROUP_ACLS_DATA_MAX];
    struct writer w = writer_over(encoded, sizeof encoded);
    order.cell = cell->id;
    group_order_encode(&order, &w);
    assert(!w.failed);
    struct wire_request request = remote_request(OP_GROUP_QUERY);
    request.has_content = true;
    request.content = (struct wire_text){.data = (const char *)w.data, .size = w.size};

    struct wire_reply reply;
    struct group_report report;
    *ret_result = bytes_of(NULL, 0);
    const enum exit_code code = remote_ask(cell->remote, &request, &reply);
    if (code != EXIT_DONE || reply.error != WIRE_OK) {
        return code != EXIT_DONE ? code : remote_refused(cell->remote, &reply);
    }
    if (!group_report_decode(bytes_of(reply.content.data, reply.content.size), &report) ||
        report.verdict != GROUP_DONE) {
        print_error(s->all->ctl, /* name= */ NULL,
                    "can't read the names of the cell %.*s; repeat the command", SHOWN(cell->name));
        return EXIT_AGAIN;
    }
    *ret_result = report.data;
    return EXIT_DONE;
}

/* Adds the cell's top-level names to the keys of `names`.  If `among` isn't NULL, adds only those
 * that are keys of `among`. */
static enum exit_code read_names(const struct search *s, const struct candidate *cell,
                                 const json_t *among, json_t *names)
{
    char last[GROUP_TOP_MAX + 1] = "";
    for (;;) {
        const struct group_order order = {.step = GROUP_NAMES, .names.after = bytes_of_text(last)};
        struct bytes page;
        const enum exit_code code = query(s, cell, order, &page);
        if (page.size == 0) {
            return code;
        }
        while (page.size > 0) {
            const struct bytes name = group_cut(&page, '\n');
            snprintf(last, sizeof last, "%.*s", SHOWN(name));
            if (among == NULL || json_object_get(among, last) != NULL) {
                json_object_set_new_nocheck(names, last, json_null());
            }
        }
    }
}

static enum exit_code find_duplicates(const struct search *s, const struct candidate *restored,
                                      json_t *duplicates)
{
    json_t *own = json_object();
    enum exit_code code = read_names(s, restored, /* among= */ NULL, own);
    for (uint32_t i = 0; i < s->count && code == EXIT_DONE; i++) {
        if (&s->cells[i] != restored) {
            code = read_names(s, &s->cells[i], own, duplicates);
        }
    }
    json_decref(own);
    return code;
}

static void print_duplicates(const struct lockctl *ctl, const struct candidate *restored,
                             json_t *duplicates, size_t limit)
{
    void *at = json_object_iter(duplicates);
    for (size_t i = 0; at != NULL && i < limit; i++, at = json_object_iter_next(duplicates, at)) {
        print_error(ctl, json_object_iter_key(at),
                    "both the restored cell %.*s and another cell have this name",
                    SHOWN(restored->name));
    }
}

/* Returns true if the group's map lists the cell that had this name in the map `text`. */
static bool is_still_member(struct search *s, struct bytes text, struct bytes name)
{
    const struct group_cell *origin =
        group_map_parse(text, &s->backup_map) ? group_cell_by_name(&s->backup_map, name) : NULL;
    return origin != NULL && group_cell_by_id(mover_map_in_force(s->mover), origin->id) != NULL;
}

static enum exit_code check_cell(struct search *s, const struct candidate *restored,
                                 bool may_discard, bool announces)
{
    const struct lockctl *ctl = s->all->ctl;
    struct bytes map;
    enum exit_code code = query(s, restored, (struct group_order){.step = GROUP_MAPS}, &map);
    may_discard = may_discard || is_still_member(s, map, restored->name);
    if (code != EXIT_DONE || (may_discard && !announces)) {
        return code;
    }
    json_t *duplicates = json_object();
    code = find_duplicates(s, restored, duplicates);
    const size_t count = code == EXIT_DONE ? json_object_size(duplicates) : 0;
    if (count > 0 && may_discard) {
        print_duplicates(ctl, restored, duplicates, NAMES_SHOWN_MAX);
        print_error(ctl, /* name= */ NULL,
                    "keeping one copy of %zu such %s, a surviving cell's if there is one, and "
                    "deleting the others",
                    count, count == 1 ? "name" : "names");
    } else if (count > 0) {
        print_duplicates(ctl, restored, duplicates, SIZE_MAX);
        print_error(ctl, /* name= */ NULL,
                    "the cell %.*s wasn't added: that would delete its data under these names, "
                    "which may be the only copy. To keep the data, save the group's copies with "
                    "lockctl export, delete them with lockctl rm -r, and repeat the command. To "
                    "delete the data, add --discard-duplicates",
                    SHOWN(restored->name));
        code = EXIT_CONFLICT;
    }
    json_decref(duplicates);
    return code;
}

enum exit_code check_duplicates(struct remotes *all, const struct mover *m,
                                const struct mover_goal *goal, bool may_discard, bool announces)
{
    if (mover_map_in_force(m) == NULL) {
        return EXIT_DONE;
    }
    struct search s = {.all = all, .mover = m};
    enum exit_code code = EXIT_DONE;
    find_candidates(&s, goal);
    for (uint32_t i = 0; i < s.count && code == EXIT_DONE; i++) {
        if (s.cells[i].awaits_readmission) {
            code = check_cell(&s, &s.cells[i], may_discard, announces);
        }
    }
    return code;
}
