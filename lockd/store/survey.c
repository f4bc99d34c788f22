/* SPDX-License-Identifier: Apache-2.0
 *
 * survey.c -- reads a store that may be damaged, for lockdump and `lockd recover`.
 *
 * One pass over all pages finds every intact row and records the damage.  Only the addresses of the
 * rows are kept, in the order of their keys: 56 bytes for each.  A visit reads them again.
 */
#include "lockd/store/pages.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct row_address {
    uint64_t id; /* The id in `meta`, the slot in `log`, the copy in `state`. */
    uint32_t page;
    uint32_t order; /* Of discovery.  Of two rows with one key, the first one counts. */
    uint16_t cell;
    uint8_t key_size;
    uint8_t key[PAXOS_CURSOR_MAX];
};

struct array {
    void *items;
    size_t count, capacity;
};

struct survey {
    struct pages *pages;
    struct array addresses[TREE_STATE + 1]; /* struct row_address, of intact rows. */
    struct array fragments;              /* struct row_address, of damaged rows of `state`. */
    struct array gaps;                   /* struct pages_gap */
    bool has_strays[TREE_STATE + 1];     /* The tree has lost pages, whose rows were found. */
    bool lacks_root[TREE_KEYS + 1];
    bool knows_free_pages;               /* Otherwise strays may be deleted or old rows. */
    bool in_trees;                       /* The walk of the strays hasn't begun. */
    bool exhausted;
    char flaws[2][STORE_ERROR_MAX]; /* Of the file and of the WAL; empty: none. */
};

static void append(struct survey *s, struct array *array, const void *item, size_t size)
{
    if (array->count == array->capacity) {
        const size_t capacity = 2 * array->capacity + 64;
        void *grown = realloc(array->items, capacity * size);
        if (grown == NULL) {
            s->exhausted = true;
            return;
        }
        array->items = grown;
        array->capacity = capacity;
    }
    memcpy((uint8_t *)array->items + array->count++ * size, item, size);
}

/* ----------------------------------------------------------------- the pass */

static void take_row(void *context, const struct pages_row *row)
{
    struct survey *s = context;
    if (!s->in_trees && !s->knows_free_pages && !s->lacks_root[row->tree]) {
        return; /* Doubtful rows are better only than losing the whole table. */
    }
    const bool is_state = row->tree == TREE_STATE;
    struct array *array = row->intact ? &s->addresses[row->tree] : &s->fragments;
    struct row_address address = {.id = is_state ? row->number : row->id,
                                  .page = row->page,
                                  .order = (uint32_t)array->count,
                                  .cell = row->cell};
    if (is_state && row->key.size <= sizeof(address.key)) {
        address.key_size = (uint8_t)row->key.size;
        memcpy(address.key, row->key.data, row->key.size);
    }
    if (row->intact || is_state) {
        append(s, array, &address, sizeof(address));
    }
    s->has_strays[row->tree] = s->has_strays[row->tree] || !s->in_trees;
}

static void take_gap(void *context, const struct pages_gap *gap)
{
    struct survey *s = context;
    append(s, &s->gaps, gap, sizeof(*gap));
    if (gap->page == gap->tree && !gap->is_row) {
        s->lacks_root[gap->tree] = true;
    }
}

static int compare_keys(const struct row_address *a, const struct row_address *b)
{
    return a->id != b->id
               ? (a->id > b->id) - (a->id < b->id)
               : bytes_compare(bytes_of(a->key, a->key_size), bytes_of(b->key, b->key_size));
}

static int compare_addresses(const void *a, const void *b)
{
    const struct row_address *x = a, *y = b;
    const int by_key = compare_keys(x, y);
    return by_key != 0 ? by_key : (x->order > y->order) - (x->order < y->order);
}

/* A page that was written to the wrong place yields its rows twice. */
static void sort_addresses(struct array *array)
{
    struct row_address *addresses = array->items;
    if (array->count == 0) {
        return;
    }
    qsort(addresses, array->count, sizeof(*addresses), compare_addresses);
    size_t kept = 1;
    for (size_t i = 1; i < array->count; i++) {
        if (compare_keys(&addresses[kept - 1], &addresses[i]) != 0) {
            addresses[kept++] = addresses[i];
        }
    }
    array->count = kept;
}

/* Returns the copy of the state with the most rows, which counts if META_APPLIED is lost. */
static uint64_t largest_copy(const struct array *array)
{
    const struct row_address *addresses = array->items;
    uint64_t copy = 1;
    for (size_t i = 0, run = 0, most = 0; i < array->count; i++) {
        run = i > 0 && addresses[i].id == addresses[i - 1].id ? run + 1 : 1;
        if (run >= most) {
            most = run;
            copy = addresses[i].id;
        }
    }
    return copy;
}

static enum store_rc find_rows(struct store *store, struct survey *s)
{
    s->pages = pages_new(store->file, store->wal_file, store->wal.frames, store->wal.salt);
    if (s->pages == NULL) {
        return store_fail(store, STORE_IO, "out of memory");
    }
    const struct pages_visitor visitor = {.row = take_row, .gap = take_gap, .context = s};
    s->in_trees = true;
    for (enum pages_tree tree = TREE_META; tree <= TREE_KEYS; tree++) {
        (void)pages_walk(s->pages, tree, &visitor);
    }
    s->in_trees = false;
    s->knows_free_pages = pages_skip_free(s->pages);
    pages_walk_strays(s->pages, &visitor);
    if (!s->knows_free_pages && *s->flaws[0] == '\0') {
        snprintf(s->flaws[0], STORE_ERROR_MAX, "%s: the list of free pages is damaged",
                 store->path);
    }
    for (enum pages_tree tree = TREE_META; tree <= TREE_STATE; tree++) {
        sort_addresses(&s->addresses[tree]);
    }
    store->copy = largest_copy(&s->addresses[TREE_STATE]);
    return s->exhausted ? store_fail(store, STORE_IO, "out of memory") : STORE_OK;
}

/* Records damage in `ret_flaw`, and returns any other failure. */
static enum store_rc tolerate(const struct store *store, enum store_rc rc, char *ret_flaw)
{
    if (rc != STORE_DAMAGED && rc != STORE_INCOMPLETE && rc != STORE_MISSING) {
        return rc;
    }
    snprintf(ret_flaw, STORE_ERROR_MAX, "%s", store->error);
    return STORE_OK;
}

enum store_rc survey_open(struct store *store)
{
    struct survey *s = store->survey = calloc(1, sizeof(*s));
    if (s == NULL) {
        return store_fail(store, STORE_IO, "out of memory");
    }
    enum store_rc rc = store_check_header(store);
    if (rc == STORE_MISSING && store->wal_file < 0) {
        return rc;
    }
    rc = tolerate(store, rc, s->flaws[0]);
    if (rc != STORE_OK) {
        return rc;
    }
    rc = store_scan_wal(store, &store->wal);
    store->wal_damaged = rc == STORE_DAMAGED;
    if (store->wal_damaged) {
        store->wal.frames = store->wal.frames_behind;
    }
    rc = tolerate(store, rc, s->flaws[1]);
    if (rc == STORE_OK) {
        rc = store_check_complete(store);
        store->incomplete = rc == STORE_INCOMPLETE;
        rc = tolerate(store, rc, s->flaws[1]);
    }
    return rc == STORE_OK ? find_rows(store, s) : rc;
}

void survey_close(struct survey *s)
{
    if (s == NULL) {
        return;
    }
    for (enum pages_tree tree = TREE_META; tree <= TREE_STATE; tree++) {
        free(s->addresses[tree].items);
    }
    free(s->fragments.items);
    free(s->gaps.items);
    pages_free(s->pages);
    free(s);
}

/* ------------------------------------------------------------------- visits */

static bool read_again(const struct survey *s, enum pages_tree tree,
                       const struct row_address *address, struct pages_row *ret_row)
{
    return pages_row(s->pages, tree, address->page, address->cell, ret_row) &&
           ret_row->intact;
}

enum store_rc survey_meta(struct store *store, enum store_meta id, struct bytes *ret_value)
{
    const struct array *array = &store->survey->addresses[TREE_META];
    const struct row_address *addresses = array->items;
    struct pages_row row;
    for (size_t i = 0; i < array->count; i++) {
        if (addresses[i].id == id && read_again(store->survey, TREE_META, &addresses[i], &row)) {
            *ret_value = row.value;
            return STORE_OK;
        }
    }
    return store_fail(store, STORE_DAMAGED, "%s: row %d of meta is missing or damaged",
                      store->path, (int)id);
}

uint64_t survey_log_count(const struct store *store, struct store_boot *boot)
{
    const struct array *array = &store->survey->addresses[TREE_LOG];
    const struct row_address *addresses = array->items;
    uint64_t count = 0;
    for (size_t i = 0; i < array->count; i++) {
        boot->log_first = addresses[0].id;
        boot->log_last = addresses[i].id;
        count += addresses[i].id > boot->applied_slot && addresses[i].id <= boot->chosen_mark;
    }
    return count;
}

static bool is_in_log(const struct pages_gap *gap, uint64_t first, uint64_t last)
{
    return gap->tree == TREE_LOG && gap->first <= last && gap->last >= first;
}

static enum store_rc report_left_out(struct store *store, uint64_t count, const char *what)
{
    return store_fail(store, STORE_DAMAGED, "%s: %llu row%s of %s left out", store->path,
                      (unsigned long long)count, count == 1 ? "" : "s", what);
}

enum store_rc survey_visit_log(struct store *store, uint64_t first, uint64_t last,
                               uint32_t limit,
                               bool (*visit)(void *context, const struct paxos_entry *entry),
                               void *context)
{
    const struct survey *s = store->survey;
    const struct row_address *addresses = s->addresses[TREE_LOG].items;
    uint64_t left_out = 0;
    for (size_t i = 0; i < s->addresses[TREE_LOG].count && limit > 0; i++) {
        struct pages_row row;
        struct paxos_entry entry;
        if (addresses[i].id < first || addresses[i].id > last) {
            continue;
        }
        if (read_again(s, TREE_LOG, &addresses[i], &row) &&
            store_entry_decode(row.id, row.number, row.value, &entry)) {
            limit = visit(context, &entry) ? limit - 1 : 0;
        } else {
            left_out++;
        }
    }
    const struct pages_gap *gaps = s->gaps.items;
    for (size_t i = 0; i < s->gaps.count; i++) {
        if (is_in_log(&gaps[i], first, last) && !gaps[i].is_row) {
            return store_fail(store, STORE_DAMAGED, "%s: a part of the log may be left out",
                              store->path);
        }
        left_out += is_in_log(&gaps[i], first, last);
    }
    return left_out == 0 ? STORE_OK : report_left_out(store, left_out, "the log");
}

enum store_rc survey_visit_rows(struct store *store,
                                bool (*visit)(void *context, const struct lease_row *row),
                                void *context)
{
    const struct array *array = &store->survey->addresses[TREE_STATE];
    const struct row_address *addresses = array->items;
    uint64_t count = 0;
    for (size_t i = 0; i < array->count; i++) {
        struct pages_row row;
        if (addresses[i].id != store->copy ||
            !read_again(store->survey, TREE_STATE, &addresses[i], &row)) {
            continue;
        }
        if (!visit(context, &(struct lease_row){.key = row.key, .value = row.value})) {
            return store_fail(store, STORE_DAMAGED, "%s: a row of state is malformed",
                              store->path);
        }
        count++;
    }
    return count >= store->rows ? STORE_OK
                                : report_left_out(store, store->rows - count, "state");
}

void store_visit_fragments(struct store *store,
                           void (*visit)(void *context, const struct lease_row *row),
                           void *context)
{
    const struct survey *s = store->survey;
    const struct row_address *addresses = s->fragments.items;
    for (size_t i = 0; i < s->fragments.count; i++) {
        struct pages_row row;
        if (addresses[i].id == store->copy &&
            pages_row(s->pages, TREE_STATE, addresses[i].page, addresses[i].cell, &row)) {
            visit(context, &(struct lease_row){.key = row.key, .value = row.value});
        }
    }
}

/* ------------------------------------------------------------------- damage */

static const char *const tree_names[] = {[TREE_META] = "the table meta",
                                         [TREE_LOG] = "the table log",
                                         [TREE_STATE] = "the table state",
                                         [TREE_KEYS] =
                                             "the index of state, which has no data,"};

static void describe_gap(const struct store *store, const struct pages_gap *gap, char *ret_text)
{
    const unsigned long long first = gap->first > 0 ? gap->first : 1, last = gap->last;
    char slots[64] = "";
    if (gap->tree == TREE_LOG && gap->is_row) {
        snprintf(slots, sizeof(slots), " (slot %llu)", first);
    } else if (gap->tree == TREE_LOG && last == INT64_MAX) {
        snprintf(slots, sizeof(slots), " (slots from %llu on)", first);
    } else if (gap->tree == TREE_LOG) {
        snprintf(slots, sizeof(slots), " (slots %llu to %llu)", first, last);
    }
    snprintf(ret_text, STORE_ERROR_MAX, "%s: %spage %u of %s is damaged%s%s", store->path,
             gap->is_row ? "a row in " : "", gap->page, tree_names[gap->tree],
             gap->is_row ? "" : " or missing", slots);
}

static unsigned damage_in(enum pages_tree tree)
{
    if (tree == TREE_META) {
        return STORE_DAMAGE_FILES;
    }
    return tree == TREE_LOG ? STORE_DAMAGE_LOG : STORE_DAMAGE_STATE;
}

unsigned store_visit_damage(const struct store *store,
                            void (*visit)(void *context, const char *what), void *context)
{
    const struct survey *s = store->survey;
    const struct pages_gap *gaps = s->gaps.items;
    char text[STORE_ERROR_MAX];
    unsigned found = 0;
    for (size_t i = 0; i < sizeof(s->flaws) / sizeof(s->flaws[0]); i++) {
        if (*s->flaws[i] != '\0') {
            visit(context, s->flaws[i]);
            found |= STORE_DAMAGE_FILES;
        }
    }
    for (size_t i = 0; i < s->gaps.count; i++) {
        describe_gap(store, &gaps[i], text);
        found |= damage_in(gaps[i].tree);
        visit(context, text);
    }
    for (enum pages_tree tree = TREE_META; tree <= TREE_STATE; tree++) {
        if (s->has_strays[tree]) {
            snprintf(text, sizeof(text),
                     "%s: rows of %s were read from pages outside its tree%s", store->path,
                     tree_names[tree],
                     s->knows_free_pages ? ""
                                         : ", and may include deleted or old ones; check "
                                           "the access lists");
            visit(context, text);
            found |= damage_in(tree);
        }
    }
    return found;
}

bool store_may_have_old_rows(const struct store *store)
{
    return store->survey->has_strays[TREE_STATE] && !store->survey->knows_free_pages;
}

enum store_loss store_loss(const struct store *store)
{
    if (store->wal_damaged && store->wal.frames > 0) {
        return STORE_LOSS_MIDDLE;
    }
    return store->incomplete || store->wal_damaged ? STORE_LOSS_END : STORE_LOSS_NONE;
}
