/* SPDX-License-Identifier: Apache-2.0
 *
 * show.c -- the output of `lockctl group show`: the state of a group's cells, or which cell has one
 * top-level name, and advice on what the operator should do next.
 */
#include "tools/lockctl/commands/group/internal.h"

#include "lease/api/group_backup.h"
#include "tools/lockctl/output/json_members.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

enum state { UP, SEALED, JOINING, DOWN, RESTORED, REPLACED, UNKNOWN, WAITING };

static const char *const state_texts[] = {
    [UP] = "up",     [SEALED] = "sealed",     [JOINING] = "joining",
    [DOWN] = "down", [RESTORED] = "restored", [REPLACED] = "replaced",
    [UNKNOWN] = "unknown", [WAITING] = "waiting"};

struct row {
    const struct group_cell *entry; /* The cell's entry in the shard map. */
    const struct mover_cell *cell;
    enum state state;
    const char *trouble; /* Why the cell refused this client's connection, or NULL. */
    bool other_acls;
    /* The cell's status, which only show_group() requests; all zero if unknown. */
    struct remote_facts facts;
};

/* Everything that is printed about a group.  `rows` has the members first, and then the cells that
 * an unfinished map change is adding. */
struct group_view {
    /* `sealed` is the next map of an unfinished map change, or NULL.  `map` is the map in force or,
     * if there is none yet, equals `sealed`. */
    const struct group_map *map, *sealed;
    struct row rows[2 * GROUP_CELLS_MAX];
    uint32_t count;
    bool changing;
    uint64_t misplaced;
    json_t *advice; /* The JSON array that collects the advice; NULL to print advice as text. */
};

static enum state state_of(const struct mover_cell *cell)
{
    if (cell->presence == MOVER_SILENT) {
        return DOWN;
    }
    if (cell->presence != MOVER_FOREIGN && cell->report.membership == GROUP_RESTORED) {
        return RESTORED;
    }
    if (cell->presence != MOVER_PRESENT) {
        return REPLACED;
    }
    if (cell->report.membership != GROUP_MEMBER) {
        return JOINING;
    }
    return cell->is_waiting ? WAITING : cell->report.seal != 0 ? SEALED : UP;
}

static bool serves(const struct row *row)
{
    return row->state == UP || row->state == SEALED;
}

static void add_row(struct group_view *v, const struct mover *m, const struct group_cell *entry)
{
    struct row *row = &v->rows[v->count++];
    row->entry = entry;
    row->cell = mover_cell(m, entry->id);
    row->state = state_of(row->cell);
    if (row->state == DOWN && group_endpoints_detached(entry->endpoints)) {
        row->state = UNKNOWN; /* The cell couldn't be asked. */
    }
    row->other_acls = serves(row) && serves(v->rows) &&
                      row->cell->report.acls_digest != v->rows->cell->report.acls_digest;
    v->changing = v->changing || row->state == SEALED || row->state == JOINING;
    v->misplaced += row->cell->misplaced;
}

static void make_view(const struct mover *m, struct group_view *ret_view)
{
    struct group_view *v = ret_view;
    *v = (struct group_view){.map = mover_map_in_force(m), .sealed = mover_map_sealed(m)};
    v->map = v->map != NULL ? v->map : v->sealed;
    v->changing = v->sealed != NULL;
    for (uint32_t i = 0; i < v->map->cells_count; i++) {
        add_row(v, m, &v->map->cells[i]);
    }
    for (uint32_t i = 0; v->sealed != NULL && i < v->sealed->cells_count; i++) {
        if (group_cell_by_name(v->map, v->sealed->cells[i].name) == NULL) {
            add_row(v, m, &v->sealed->cells[i]);
        }
    }
}

static struct bytes name_of(const struct group_view *v, uint64_t id)
{
    const struct group_cell *cell = group_cell_by_id(v->map, id);
    return cell != NULL ? cell->name : bytes_of_text("a lost cell");
}

static bool is_moving(const struct row *row)
{
    return serves(row) && row->cell->report.outgoing.phase != GROUP_IDLE;
}

static void set_name(json_t *object, const char *key, struct bytes name)
{
    set_bytes(object, key, name.data, name.size);
}

/* ------------------------------------------------------------------ advice */

__attribute__((format(printf, 2, 3))) static void advise(const struct group_view *v,
                                                         const char *format, ...)
{
    char *text = NULL;
    va_list arguments;
    va_start(arguments, format);
    const int size = vasprintf(&text, format, arguments);
    va_end(arguments);
    if (size < 0) {
        return;
    }
    if (v->advice != NULL) {
        json_array_append_new(v->advice, json_string(text));
    } else {
        print_escaped(text, (size_t)size);
        putchar('\n');
    }
    free(text);
}

/* Counts the endpoints in `list` that also occur in `other`.  Both are comma-separated lists. */
static uint32_t count_shared(const char *list, struct bytes other)
{
    uint32_t count = 0;
    while (*list != 0) {
        const size_t size = strcspn(list, ",");
        for (size_t start = 0, end = 0; end <= other.size; end++) {
            if (end == other.size || other.data[end] == ',') {
                count += end - start == size && memcmp(other.data + start, list, size) == 0;
                start = end + 1;
            }
        }
        list += size + (list[size] == ',');
    }
    return count;
}

/* Advises updating the shard map if the cell has replicas that the map doesn't list.  Without the
 * update, new clients couldn't find the cell once all listed replicas were replaced.  Gives no
 * advice if the map lists none of the replicas' addresses, because the map's endpoints then came
 * from --advertise. */
static void advise_on_endpoints(const struct group_view *v, const struct row *row)
{
    const char *endpoints = row->facts.endpoints;
    const uint32_t shared = count_shared(endpoints, row->entry->endpoints);
    if (shared > 0 && shared < count_shared(endpoints, bytes_of_text(endpoints))) {
        advise(v, "%.*s has replicas that the map lacks; to update it: lockctl group add %s",
               SHOWN(row->entry->name), endpoints);
    }
}

static bool serves_any(const struct group_view *v)
{
    bool found = false;
    for (uint32_t i = 0; i < v->count; i++) {
        found = found || serves(&v->rows[i]) || v->rows[i].state == WAITING;
    }
    return found;
}

/* Returns the restored cell that an unfinished map change puts in a member's place, or NULL. */
static const struct group_cell *successor_of(const struct group_view *v, const struct row *row)
{
    const struct group_cell *next =
        v->sealed != NULL ? group_cell_by_name(v->sealed, row->entry->name) : NULL;
    return next != NULL && next->id != row->entry->id ? next : NULL;
}

static void advise_on_cell(const struct group_view *v, const struct row *row)
{
    const struct bytes name = row->entry->name, endpoints = row->entry->endpoints;
    const struct group_report *report = &row->cell->report;
    if (successor_of(v, row) != NULL) {
        advise(v,
               "a restored cell is replacing %.*s, so never start the old one; if that doesn't "
               "end, repeat the command, such as: lockctl group add %.*s",
               SHOWN(name), SHOWN(successor_of(v, row)->endpoints));
    } else if (row->trouble != NULL) {
        advise(v, "%.*s may be up, but refuses this client: %s", SHOWN(name),
               row->trouble);
    } else if (row->state == DOWN || row->state == REPLACED) {
        advise(
            v,
            "%.*s %s: if it has new replicas or was restored, run 'lockctl group add ENDPOINTS'; "
            "otherwise start it; or, only if it is gone for good, give up its names: lockctl group "
            "remove %.*s --lost",
            SHOWN(name),
            row->state == DOWN ? "doesn't answer" : "has a different cell at its endpoints",
            SHOWN(name));
    } else if (row->state == RESTORED) {
        /* A single address may be a load balancer's, which the map would otherwise lose. */
        const bool is_one = memchr(endpoints.data, ',', endpoints.size) == NULL;
        advise(v,
               "%.*s was restored, and serves nothing until you run%s: lockctl group add "
               "%.*s%s%.*s",
               SHOWN(name), serves_any(v) ? "" : " this with a surviving cell as --endpoints",
               SHOWN(endpoints), is_one ? " --advertise " : "", is_one ? (int)endpoints.size : 0,
               (const char *)endpoints.data);
    } else if (row->state == WAITING) {
        advise(v,
               "%.*s was down, and waits for the other cells: start them; or, only if nobody has "
               "begun to remove or replace it: lockctl --endpoints %.*s group confirm",
               SHOWN(name), SHOWN(endpoints));
    } else if (row->other_acls) {
        advise(v, "%.*s has different ACLs from the root cell; to copy them: lockctl group move",
               SHOWN(name));
    }
    if (row->state == UP) {
        advise_on_endpoints(v, row);
    }
    if (is_moving(row)) {
        advise(v, "%.*s is moving from %.*s to %.*s; if that doesn't end: lockctl group move",
               SHOWN(report->outgoing.name), SHOWN(name),
               SHOWN(name_of(v, report->outgoing.peer)));
    } else if (serves(row) && report->announced_count > 0) {
        advise(v, "%" PRIu32 " %s about to move from %.*s to %.*s", report->announced_count,
               report->announced_count == 1 ? "name is" : "names are", SHOWN(name),
               SHOWN(name_of(v, report->announced_to)));
    }
}

static void advise_on_group(const struct group_view *v)
{
    if (group_map_detached(v->map)) {
        advise(v, "the map is from a group backup, and has no addresses; restore all cells of that "
                  "backup, and name them in one command: lockctl group add ENDPOINTS...");
        return;
    }
    bool is_readmitting = false;
    for (uint32_t i = 0; i < v->count; i++) {
        advise_on_cell(v, &v->rows[i]);
        is_readmitting = is_readmitting || successor_of(v, &v->rows[i]) != NULL;
    }
    if (is_readmitting) {
        return; /* `lockctl group move` can't finish that change. */
    }
    if (v->changing) {
        advise(
            v,
            "the map is being changed, and top-level names can't be created; if that doesn't "
            "end, repeat the command, or run: lockctl group move");
    } else if (v->misplaced > 0) {
        advise(v,
               "%" PRIu64
               " %s not in the cell that the map assigns; to move %s: lockctl group move",
               v->misplaced, v->misplaced == 1 ? "name is" : "names are",
               v->misplaced == 1 ? "it" : "them");
    }
}

/* -------------------------------------------------- showing the whole group */

static json_t *cell_json(const struct group_view *v, const struct row *row)
{
    json_t *object = json_object();
    char id[17];
    snprintf(id, sizeof id, "%016" PRIx64, row->entry->id);
    set_name(object, "name", row->entry->name);
    set_text(object, "id", id);
    json_object_set_new(object, "root", json_boolean(row == v->rows));
    set_number(object, "weight", row->entry->weight);
    set_name(object, "endpoints", row->entry->endpoints);
    set_text(object, "state", state_texts[row->state]);
    if (serves(row)) {
        set_number(object, "names", row->cell->report.names_count);
        set_number(object, "misplaced", row->cell->misplaced);
        set_number(object, "announced", row->cell->report.announced_count);
    }
    if (row->facts.reservations > 0) {
        set_number(object, "reservations", row->facts.reservations);
        set_number(object, "reserved_ms", row->facts.reserved_ms);
        set_text(object, "reserved_home", row->facts.reserved_home);
    }
    if (row->other_acls) {
        set_true(object, "other_acls");
    }
    return object;
}

static json_t *migration_json(const struct group_view *v, const struct row *row)
{
    const struct group_migration *migration = &row->cell->report.outgoing;
    json_t *object = json_object();
    set_name(object, "name", migration->name);
    set_name(object, "from", row->entry->name);
    set_name(object, "to", name_of(v, migration->peer));
    set_text(object, "phase", migration->phase == GROUP_PENDING ? "frozen" : "given");
    return object;
}

static void print_group_json(struct group_view *v)
{
    json_t *object = json_object(), *cells = json_array(), *pins = json_array(),
           *moves = json_array();
    for (const struct row *row = v->rows; row < v->rows + v->count; row++) {
        json_array_append_new(cells, cell_json(v, row));
        if (is_moving(row)) {
            json_array_append_new(moves, migration_json(v, row));
        }
    }
    for (uint32_t i = 0; i < v->map->pins_count; i++) {
        json_t *pin = json_object();
        set_name(pin, "name", v->map->pins[i].name);
        set_name(pin, "cell", v->map->cells[v->map->pins[i].cell].name);
        json_array_append_new(pins, pin);
    }
    v->advice = json_array();
    advise_on_group(v);
    set_name(object, "group", v->map->name);
    set_number(object, "epoch", v->map->epoch);
    json_object_set_new(object, "changing", json_boolean(v->changing));
    set_number(object, "misplaced", v->misplaced);
    for (const struct row *row = v->rows; row < v->rows + v->count; row++) {
        if (row->state == DOWN || row->state == UNKNOWN) {
            /* The totals "misplaced" and "moves" are incomplete, because this cell couldn't be
             * read. */
            set_true(object, "partial");
        }
    }
    json_object_set_new(object, "cells", cells);
    json_object_set_new(object, "pins", pins);
    json_object_set_new(object, "moves", moves);
    json_object_set_new(object, "advice", v->advice);
    print_line(object);
}

static void print_name(struct bytes name)
{
    print_escaped((const char *)name.data, name.size);
}

static void print_table(const struct group_view *v)
{
    int name_width = (int)strlen("CELL");
    for (const struct row *row = v->rows; row < v->rows + v->count; row++) {
        name_width =
            (int)row->entry->name.size > name_width ? (int)row->entry->name.size : name_width;
    }
    printf("%-*s  %-8s  %6s  %8s  %9s  %s\n", name_width, "CELL", "STATE", "WEIGHT", "NAMES",
           "MISPLACED", "ENDPOINTS");
    for (const struct row *row = v->rows; row < v->rows + v->count; row++) {
        printf("%-*.*s  %-8s  %6" PRIu32 "  ", name_width, SHOWN(row->entry->name),
               state_texts[row->state], row->entry->weight);
        if (serves(row)) {
            printf("%8" PRIu64 "  %9" PRIu64 "  ", row->cell->report.names_count,
                   row->cell->misplaced);
        } else {
            printf("%8s  %9s  ", "-", "-");
        }
        print_name(row->entry->endpoints);
        putchar('\n');
    }
}

static void print_reservations(const struct row *row)
{
    const struct remote_facts *facts = &row->facts;
    if (facts->reservations == 0) {
        return;
    }
    printf("%.*s has %" PRIu64 " reservation%s; the oldest has waited %.1f s for ",
           SHOWN(row->entry->name), facts->reservations, facts->reservations == 1 ? "" : "s",
           (double)facts->reserved_ms / 1000);
    print_name(bytes_of_text(facts->reserved_home));
    fputs("; see: lockctl --endpoints ", stdout);
    print_name(row->entry->endpoints);
    puts(" status");
}

static void describe_cells(struct remotes *all, struct group_view *v)
{
    for (struct row *row = v->rows; row < v->rows + v->count; row++) {
        struct remote *r = remote_find(all, row->entry->id, row->entry->endpoints);
        if (r != NULL && row->state == DOWN && remote_is_refused(r)) {
            row->state = UNKNOWN;
            row->trouble = remote_trouble(r);
        }
        if (r == NULL || !serves(row) || remote_describe(r, &row->facts) != EXIT_DONE) {
            row->facts = (struct remote_facts){.id = 0};
        }
    }
}

void show_group(struct remotes *all, const struct mover *m)
{
    struct group_view v;
    make_view(m, &v);
    describe_cells(all, &v);
    if (all->ctl->output == OUTPUT_JSON) {
        print_group_json(&v);
        return;
    }
    printf("group %.*s, epoch %" PRIu64 ", ", SHOWN(v.map->name), v.map->epoch);
    if (v.map->epoch == 1 && v.rows->state == RESTORED) { /* See lease_group_assume(). */
        puts("from a backup that lists no other cell");
    } else {
        printf("root cell %.*s\n", SHOWN(v.map->cells[0].name));
    }
    print_table(&v);
    for (const struct group_pin *pin = v.map->pins; pin < v.map->pins + v.map->pins_count;
         pin++) {
        print_name(pin->name);
        printf(" is pinned to %.*s\n", SHOWN(v.map->cells[pin->cell].name));
    }
    for (uint32_t i = 0; i < v.count; i++) {
        print_reservations(&v.rows[i]);
    }
    advise_on_group(&v);
}

/* --------------------------------------------------------- showing one name */

struct name_report {
    /* The name of the cell that has the top-level name; empty if no serving cell has it. */
    struct bytes cell;
    struct bytes moving_to;
    bool certain; /* The result is reliable: the name was found, or all cells could be searched. */
};

static struct name_report locate(const struct group_view *v, struct bytes name)
{
    struct name_report w = {.certain = true};
    for (const struct row *row = v->rows; row < v->rows + v->map->cells_count; row++) {
        const struct group_migration *migration = &row->cell->report.outgoing;
        w.cell = row->cell->has_name ? row->entry->name : w.cell;
        w.certain = w.certain && (serves(row) || row->state == JOINING || row->state == WAITING);
        if (is_moving(row) && bytes_equal(migration->name, name)) {
            w.moving_to = name_of(v, migration->peer);
        }
    }
    w.cell = group_is_sharded(name) ? w.cell : v->map->cells[0].name;
    w.certain = w.certain || w.cell.size > 0;
    return w;
}

void show_name(const struct lockctl *ctl, const struct mover *m, struct bytes name)
{
    struct group_view v;
    make_view(m, &v);
    const struct name_report w = locate(&v, name);
    const struct bytes default_cell = group_default_cell(v.map, name)->name;
    const bool pinned = group_find_pin(v.map, name) != NULL;
    if (ctl->output == OUTPUT_JSON) {
        json_t *object = json_object();
        set_name(object, "name", name);
        json_object_set_new(object, "cell", json_null());
        if (w.cell.size > 0) {
            set_name(object, "cell", w.cell);
        }
        set_name(object, "place", default_cell);
        json_object_set_new(object, "pinned", json_boolean(pinned));
        json_object_set_new(object, "certain", json_boolean(w.certain));
        if (w.moving_to.size > 0) {
            set_name(object, "moving_to", w.moving_to);
        }
        print_line(object);
        return;
    }
    print_name(name);
    if (!group_is_sharded(name)) {
        printf(" has a copy in every cell; clients use the copy in %.*s\n", SHOWN(default_cell));
        return;
    }
    if (w.moving_to.size > 0) {
        printf(" is moving to %.*s", SHOWN(w.moving_to));
    } else if (w.cell.size > 0) {
        printf(" is in %.*s", SHOWN(w.cell));
    } else {
        fputs(w.certain ? " doesn't exist" : " isn't in any of the cells that are serving", stdout);
    }
    if (w.moving_to.size == 0 && bytes_equal(w.cell, default_cell)) {
        printf(", where it %s\n", pinned ? "is pinned" : "belongs");
    } else {
        printf("; it %s %.*s\n", pinned ? "is pinned to" : "belongs in", SHOWN(default_cell));
    }
}
