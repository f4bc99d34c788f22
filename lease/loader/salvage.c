/* SPDX-License-Identifier: Apache-2.0
 *
 * salvage.c -- rebuilds a state from the rows that survive in a damaged store; see salvage.h.
 *
 * Each row must pass the checks of load.c, so anything missing that the row refers to is
 * replaced first: the counters, the root, the row's directory, the group's map.  A row of a
 * session that has lost other rows is refused by those checks and dropped; all sessions end
 * anyway.  History and reservations aren't loaded, because a new cell keeps neither.
 */
#include "lease/loader/salvage_internal.h"

#include "lease/group/internal.h"
#include "lease/state/history.h"
#include "paxos/base/min_max.h"
#include "paxos/base/pure.h"

struct lease_salvage *lease_salvage_new(struct lease_state *l, lease_loss_report *report,
                                        void *context)
{
    assert(l->slot == 0 && !l->counters.record.stored);
    struct lease_salvage *s = memory_allocate(l, sizeof *s);
    *s = (struct lease_salvage){.l = l, .report = report, .context = context};
    return s;
}

void salvage_report(const struct lease_salvage *s, enum lease_loss loss,
                    const struct node *node)
{
    uint8_t path[LEASE_PATH_MAX];
    s->report(s->context, loss, bytes_of(path, node == NULL ? 0 : node_path(node, path)));
}

/* Reports a file that is missing in `parent`; NULL: in an unknown directory. */
static void report_file(const struct lease_salvage *s, const struct node *parent,
                        struct bytes name)
{
    uint8_t path[LEASE_PATH_MAX + 1 + UINT8_MAX];
    size_t size = parent == NULL ? 0 : node_path(parent, path);
    if (size > 0) {
        path[size++] = '/';
    }
    if (name.size > 0) {
        memcpy(path + size, name.data, name.size);
    }
    s->report(s->context, LEASE_LOST_FILE, bytes_of(path, size + name.size));
}

/* -------------------------------------------------------------- directories */

struct bytes salvage_name(const char *word, uint64_t number, uint8_t text[SALVAGE_NAME_MAX])
{
    size_t at = SALVAGE_NAME_MAX;
    do {
        text[--at] = (uint8_t)('0' + number % 10);
        number /= 10;
    } while (number > 0);
    text[--at] = '-';
    for (size_t i = strlen(word); i > 0; i--) {
        text[--at] = (uint8_t)word[i - 1];
    }
    return bytes_of(text + at, SALVAGE_NAME_MAX - at);
}

struct node *salvage_add_node(struct lease_state *l, struct node *parent, struct bytes name,
                              enum lease_kind kind, uint64_t instance)
{
    struct node *node = node_new(l, kind, name);
    node->acls = acls_intern(l, (const struct bytes[LEASE_RIGHTS]){0}, bytes_of(NULL, 0));
    node->revision = l->counters.revision;
    node_attach(l, parent, node);
    if (kind == LEASE_FILE) {
        node->content_generation = 1;
        node_set_content(l, node, bytes_of("", 0));
    }
    const uint64_t id = instance != 0 ? instance : next_number(&l->counters.instances);
    record_added(l, &node->record, (struct record_key){.kind = RECORD_NODE, .id = id});
    record_changed(l, &l->counters.record);
    return node;
}

/* Can the node of this clue be put back into `parent`, which may be NULL? */
static bool fits(const struct lease_state *l, const struct node *parent,
                 const struct clue *clue)
{
    uint8_t path[LEASE_PATH_MAX];
    uint32_t depth = 1;
    for (const struct node *up = parent; up != NULL && up != l->root; up = up->parent) {
        depth++;
    }
    const struct bytes name = clue_name(clue);
    return parent != NULL && name.size > 0 && parent->record.key.id < clue->key.id &&
           clue->key.id <= l->counters.instances && node_child(parent, name) == NULL &&
           depth <= LEASE_DEPTH_MAX &&
           node_path(parent, path) + 1 + name.size <= LEASE_PATH_MAX;
}

/* Recreates a lost directory at its old path or, if that isn't known, as lost-INSTANCE. */
static void add_directory(struct lease_salvage *s, uint64_t instance)
{
    struct lease_state *l = s->l;
    struct clue *clue = clue_ensure(s, (struct record_key){.kind = RECORD_NODE, .id = instance},
                                    bytes_of(NULL, 0));
    struct node *parent = clue->size == 0 ? NULL : clue_parent(s, clue);
    struct bytes name = clue_name(clue);
    uint8_t text[SALVAGE_NAME_MAX];
    if (!fits(l, parent, clue)) {
        parent = l->root;
        uint64_t number = instance;
        do {
            name = salvage_name("lost", number++, text);
        } while (node_child(parent, name) != NULL);
    }
    clue->stands_in = true;
    salvage_report(s, LEASE_LOST_DIRECTORY,
                   salvage_add_node(l, parent, name, LEASE_DIRECTORY, instance));
}

/* Creates the directory of this instance if it is lost, and first the lost ones above it. */
static void ensure_directory(struct lease_salvage *s, uint64_t instance)
{
    while (node_find_instance(s->l, instance) == NULL) {
        uint64_t highest = instance;
        const struct clue *clue = clue_find(s, highest);
        while (clue != NULL && clue->parent != 0 && clue->parent < highest &&
               node_find_instance(s->l, clue->parent) == NULL) {
            highest = clue->parent;
            clue = clue_find(s, highest);
        }
        add_directory(s, highest);
    }
}

/* --------------------------------------------------------------------- rows */

/* Even intact counters may be older than other rows, if a checkpoint was interrupted. */
static void ensure_counters(struct lease_salvage *s)
{
    struct counters *counters = &s->l->counters;
    if (s->loading) {
        return;
    }
    s->loading = true;
    if (!counters->record.stored) {
        salvage_report(s, LEASE_LOST_COUNTERS, /* node= */ NULL);
        record_loaded(s->l, &counters->record);
    }
    counters->revision = max_of(counters->revision, s->least.revision);
    counters->instances = max_of(counters->instances, s->least.instances);
    counters->claims = max_of(counters->claims, s->least.claims);
    counters->openers = max_of(counters->openers, s->least.openers);
    counters->clock_ms = max_of(counters->clock_ms, s->least.clock_ms);
    record_changed(s->l, &counters->record);
}

static void ensure_root(struct lease_salvage *s)
{
    struct node *root = s->l->root;
    if (!root->record.stored) {
        record_loaded(s->l, &root->record);
        clue_ensure(s, root->record.key, bytes_of(NULL, 0))->stands_in = true;
        salvage_report(s, LEASE_LOST_DIRECTORY, root);
    }
}

/* Recreates a lost map file from the event history.  Even an outdated map will do, because it only
 * has to keep the cell from serving until its group readmits it. */
static void ensure_map(struct lease_salvage *s)
{
    struct lease_state *l = s->l;
    struct group_map map;
    if (s->map != NULL && node_child(l->root, group_file_name()) == NULL &&
        group_map_parse(bytes_of(s->map, s->map_size), &map)) {
        struct node *file =
            salvage_add_node(l, l->root, group_file_name(), LEASE_FILE, /* instance= */ 0);
        node_set_content(l, file, bytes_of(s->map, s->map_size));
        record_changed(l, &file->record);
    }
}

static void load_node(struct lease_salvage *s, struct record_key key,
                      const struct lease_row *row)
{
    struct reader r = reader_over(row->value);
    (void)read_u8(&r);
    const uint64_t parent = read_u64(&r);
    const struct bytes name = read_short(&r);
    if (parent != 0 && parent < key.id) {
        ensure_root(s);
        ensure_directory(s, parent);
    }
    if (!lease_row_load(s->l, row) && path_component_valid(name)) {
        report_file(s, node_find_instance(s->l, parent), name);
    }
}

void lease_salvage_load(struct lease_salvage *s, const struct lease_row *row)
{
    struct record_key key;
    if (!record_key_decode(row->key, &key) || key.kind == RECORD_COUNTERS ||
        key.kind == RECORD_HISTORY || key.kind == RECORD_RESERVATION) {
        return;
    }
    ensure_counters(s);
    if (key.kind == RECORD_NODE) {
        load_node(s, key, row);
        return;
    }
    ensure_root(s);
    if (key.kind >= RECORD_ZNODES) {
        salvage_znodes_load(s, key, row);
        return;
    }
    if (key.kind == RECORD_GROUP) {
        ensure_map(s);
    }
    const bool loaded = lease_row_load(s->l, row);
    s->group_refused = s->group_refused || (!loaded && key.kind == RECORD_GROUP);
}

/* -------------------------------------------------------------------- after */

/* Does the clue describe a lost node?  A lost directory is created again. */
static bool follow_node_clue(struct lease_salvage *s, struct clue *clue)
{
    if (clue->stands_in || node_find_instance(s->l, clue->key.id) != NULL) {
        return clue->stands_in;
    }
    const struct node *parent = clue_parent(s, clue);
    if (parent != NULL && node_child(parent, clue_name(clue)) != NULL) {
        return false;
    }
    if (clue->is_ephemeral) {
        return true; /* It would have ended with its sessions. */
    }
    if (clue->is_directory && fits(s->l, parent, clue)) {
        add_directory(s, clue->key.id);
        return true;
    }
    clue->is_lost = true;
    if (clue->is_name) {
        report_file(s, parent, clue_text(clue));
    } else {
        s->report(s->context, LEASE_LOST_FILE, clue_text(clue));
    }
    return parent != NULL;
}

/* Reports what is lost, and returns how many rows that explains. */
static uint64_t follow_clues(struct lease_salvage *s)
{
    uint64_t count = 0;
    for (struct clue *clue = clue_of(tree_first(&s->clues)); clue != NULL;
         clue = clue_of(tree_next(&clue->by_key))) {
        const struct record_key key = clue->key;
        const struct node *node = node_find_instance(s->l, key.id);
        if (key.kind == RECORD_QUOTA && key.sub == 1) {
            salvage_report(s, LEASE_LOST_OWNER_QUOTA, /* node= */ NULL);
        } else if (node != NULL && (key.kind == RECORD_QUOTA || key.kind == RECORD_TIMER)) {
            salvage_report(s, key.kind == RECORD_QUOTA ? LEASE_LOST_QUOTA : LEASE_LOST_TIMER,
                           node);
        }
        count += key.kind != RECORD_NODE || follow_node_clue(s, clue);
    }
    return count;
}

/* Repairs damaged group records.  A cell that may have been in a group is treated as restored from
 * a backup, so that it doesn't serve names that belong to another cell. */
static void mend_group(struct lease_salvage *s)
{
    struct lease_state *l = s->l;
    ensure_map(s);
    const struct node *file = node_child(l->root, group_file_name());
    struct group_map map;
    if (l->group == NULL && file != NULL && group_map_parse(node_content(file), &map)) {
        group_create(l);
        l->group->map = map;
        l->group->membership = GROUP_RESTORED;
    } else if (l->group == NULL || (!s->group_refused && group_consistent(l))) {
        return;
    }
    struct group *g = l->group;
    g->outgoing = g->incoming = (struct migration){.phase = GROUP_IDLE};
    g->seal = 0;
    g->relocated = g->relocated < l->counters.revision ? g->relocated : l->counters.revision;
    while (g->announced_count > 0) {
        name_record_remove(l, name_record_of(tree_first(&g->announcements)));
    }
    g->announced_to = 0;
    struct record *piece;
    while ((piece = record_from(l, (struct record_key){.kind = RECORD_PIECE})) != NULL) {
        record_removed(l, piece);
    }
    group_restored(l);
    salvage_report(s, s->group_refused ? LEASE_LOST_MAP : LEASE_LOST_MOVES, /* node= */ NULL);
}

/* Grants locks whose holders are lost, and deletes nodes whose last opener or child is. */
static void settle_nodes(struct lease_state *l)
{
    const struct lease_at at = {.slot = l->slot};
    struct record_key key = {.kind = RECORD_NODE};
    struct record *record;
    l->revision_raised = true;
    while ((record = record_from(l, key)) != NULL) {
        key.id = record->key.id + 1;
        lock_serve_queue(l, &at, node_of(record));
        l->settled_count = 0;
        l->timers_count = 0;
        history_clear(l);
    }
}

uint64_t lease_salvage_loaded(struct lease_salvage *s, uint64_t slot, uint32_t position,
                              uint64_t missing)
{
    struct lease_state *l = s->l;
    ensure_counters(s);
    ensure_root(s);
    salvage_znodes_loaded(s);
    l->slot = slot;
    l->position = position;
    const uint64_t identified = follow_clues(s);
    s->unidentified = missing == UINT64_MAX
                          ? missing
                          : missing - (identified < missing ? identified : missing);
    mend_group(s);
    salvage_close_directories(s);
    settle_nodes(l);
    s->instances = l->counters.instances;
    return s->unidentified;
}

void lease_salvage_end(struct lease_salvage *s)
{
    salvage_close_rest(s);
    salvage_znodes_close(s);
    clues_free(s);
    memory_release(s->l, s, sizeof *s);
}
