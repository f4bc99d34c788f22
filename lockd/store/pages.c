/* SPDX-License-Identifier: Apache-2.0
 *
 * pages.c -- see pages.h.
 *
 *     page      u8 type | u16 free block | u16 cells | u16, u8 free space |
 *               interior only: u32 last child | u16 offset of each cell
 *     interior  u32 child | varint: the child's highest id
 *     leaf      varint size | varint id | the record's first bytes | u32 first overflow page
 *     overflow  u32 next page | further bytes of the record
 *     record    varint size of the header | varint type of each column | the columns
 *
 * See sections 1.5 to 2.1 of https://www.sqlite.org/fileformat2.html.
 */
#include "lockd/store/pages.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum {
    INDEX_INTERIOR = 2,
    TABLE_INTERIOR = 5,
    INDEX_LEAF = 10,
    TABLE_LEAF = 13,
    FREELIST_AT = 32, /* In the file's header: u32 first trunk page, u32 free pages. */
    DEPTH_MAX = 20,   /* As in SQLite. */
    COLUMNS_MAX = 4,
    RECORD_MAX = 4 * PAXOS_VALUE_MAX, /* No row of a store is as large. */
    OVERFLOW_BYTES = STORE_PAGE - 4,
    LOCAL_MAX = STORE_PAGE - 35, /* Limits for the part of a record that its leaf holds. */
    LOCAL_MIN = (STORE_PAGE - 12) * 32 / 255 - 23,
};

/* The newest frame of the WAL for a page. */
struct overlay {
    uint32_t page, frame;
};

enum page_use { UNSEEN, IN_USE, FREE };

struct pages {
    int db, wal;
    uint32_t db_pages;
    struct overlay *overlays; /* By page. */
    uint32_t overlays_count;
    uint8_t *seen;   /* enum page_use, by index_of(). */
    uint8_t *record; /* RECORD_MAX bytes. */
};

/* -------------------------------------------------------------------- pages */

static int compare_pages(const void *a, const void *b)
{
    const struct overlay *x = a, *y = b;
    return (x->page > y->page) - (x->page < y->page);
}

static int compare_newest_first(const void *a, const void *b)
{
    const struct overlay *x = a, *y = b;
    return x->page != y->page ? compare_pages(a, b) : x->frame > y->frame ? -1 : 1;
}

static void read_overlays(struct pages *p, uint32_t frames, uint64_t salt)
{
    uint32_t count = 0;
    for (uint32_t frame = 1; frame <= frames; frame++) {
        const uint32_t page = wal_frame_page(p->wal, frame, salt);
        if (page != 0) {
            p->overlays[count++] = (struct overlay){.page = page, .frame = frame};
        }
    }
    qsort(p->overlays, count, sizeof(*p->overlays), compare_newest_first);
    for (uint32_t i = 0; i < count; i++) {
        if (i == 0 || p->overlays[i].page != p->overlays[p->overlays_count - 1].page) {
            p->overlays[p->overlays_count++] = p->overlays[i];
        }
    }
}

struct pages *pages_new(int db, int wal, uint32_t frames, uint64_t salt)
{
    struct stat file;
    const off_t size = db >= 0 && fstat(db, &file) == 0 ? file.st_size : 0;
    struct pages *p = malloc(sizeof(*p));
    if (p == NULL) {
        return NULL;
    }
    *p = (struct pages){.db = db, .wal = wal, .db_pages = (uint32_t)(size / STORE_PAGE)};
    p->overlays = calloc((size_t)frames + 1, sizeof(*p->overlays));
    p->seen = calloc((size_t)p->db_pages + frames + 1, sizeof(*p->seen));
    p->record = malloc(RECORD_MAX);
    if (p->overlays == NULL || p->seen == NULL || p->record == NULL) {
        pages_free(p);
        return NULL;
    }
    read_overlays(p, frames, salt);
    return p;
}

void pages_free(struct pages *p)
{
    if (p != NULL) {
        free(p->overlays);
        free(p->seen);
        free(p->record);
        free(p);
    }
}

/* Returns the page's index in `seen`, from 1 on: the file's pages, then the overlays.  0:
 * neither file has the page. */
static size_t index_of(const struct pages *p, uint32_t page)
{
    const struct overlay wanted = {.page = page};
    const struct overlay *found =
        bsearch(&wanted, p->overlays, p->overlays_count, sizeof(wanted), compare_pages);
    if (found != NULL) {
        return (size_t)p->db_pages + 1 + (size_t)(found - p->overlays);
    }
    return page <= p->db_pages ? page : 0;
}

static bool read_page(const struct pages *p, uint32_t page, uint8_t data[STORE_PAGE])
{
    const size_t index = index_of(p, page);
    if (index > p->db_pages) {
        const off_t at = wal_frame_at(p->overlays[index - p->db_pages - 1].frame);
        return pread(p->wal, data, STORE_PAGE, at + WAL_FRAME_HEADER) == STORE_PAGE;
    }
    return index != 0 &&
           pread(p->db, data, STORE_PAGE, (off_t)(page - 1) * STORE_PAGE) == STORE_PAGE;
}

/* Reads the page from `offset` on, which may be beyond its end. */
static struct reader reader_at(const uint8_t data[STORE_PAGE], size_t offset)
{
    struct reader r = reader_over(bytes_of(data, STORE_PAGE));
    (void)read_raw(&r, offset);
    return r;
}

static uint64_t number_at(const uint8_t data[STORE_PAGE], size_t offset, unsigned bytes)
{
    struct reader r = reader_at(data, offset);
    return read_uint(&r, bytes);
}

static size_t header_size(const uint8_t data[STORE_PAGE])
{
    return data[0] == TABLE_LEAF || data[0] == INDEX_LEAF ? 8 : 12;
}

static uint16_t cells_of(const uint8_t data[STORE_PAGE])
{
    const uint64_t count = number_at(data, 3, 2);
    return (uint16_t)(count < STORE_PAGE / 4 ? count : STORE_PAGE / 4); /* No more fit. */
}

static struct reader cell_of(const uint8_t data[STORE_PAGE], uint16_t cell)
{
    const size_t offset = number_at(data, header_size(data) + 2 * (size_t)cell, 2);
    return reader_at(data, offset < header_size(data) ? STORE_PAGE : offset);
}

/* --------------------------------------------------------------------- rows */

/* Eight bytes with 7 bits each, the highest ones first, and a ninth with 8. */
static uint64_t read_varint(struct reader *r)
{
    uint64_t value = 0;
    for (unsigned i = 0; i < 8; i++) {
        const uint8_t byte = read_u8(r);
        value = value << 7 | (byte & 0x7f);
        if ((byte & 0x80) == 0) {
            return value;
        }
    }
    return value << 8 | read_u8(r);
}

/* Returns as much of the record as can be read. */
static struct bytes read_record(struct pages *p, struct reader *cell, uint64_t size)
{
    size_t have = size <= LOCAL_MAX ? size : LOCAL_MIN + (size - LOCAL_MIN) % OVERFLOW_BYTES;
    have = have <= LOCAL_MAX ? have : LOCAL_MIN;
    const uint8_t *local = read_raw(cell, have);
    if (local == NULL || size > RECORD_MAX) {
        return bytes_of(p->record, 0);
    }
    memcpy(p->record, local, have);
    uint8_t data[STORE_PAGE];
    for (uint32_t next = read_u32(cell); have < size && read_page(p, next, data);) {
        const size_t piece = size - have < OVERFLOW_BYTES ? size - have : OVERFLOW_BYTES;
        memcpy(p->record + have, data + 4, piece);
        have += piece;
        next = (uint32_t)number_at(data, 0, 4);
    }
    return bytes_of(p->record, have);
}

struct column {
    uint64_t number;
    struct bytes bytes;
};

static struct column read_column(struct reader *r, uint64_t type)
{
    enum { INTEGER_LAST = 6, ONE = 9, BYTES_FIRST = 12 };
    static const uint8_t sizes[BYTES_FIRST] = {0, 1, 2, 3, 4, 6, 8, 8};
    const uint64_t wanted = type < BYTES_FIRST ? sizes[type] : (type - BYTES_FIRST) / 2;
    const size_t size = wanted < read_left(r) ? wanted : read_left(r);
    const uint8_t *data = read_raw(r, size);
    struct column column = {.number = type == ONE, .bytes = bytes_of("", 0)};
    if (data != NULL && size > 0 && type >= BYTES_FIRST) {
        column.bytes = bytes_of(data, size);
    } else if (data != NULL && size > 0 && type <= INTEGER_LAST) {
        column.number = (data[0] & 0x80) != 0 ? UINT64_MAX : 0;
        for (size_t i = 0; i < size; i++) {
            column.number = column.number << 8 | data[i];
        }
    }
    return column;
}

/* Reads the cell as a row of `row->tree`.  The columns are those of store_schema. */
static void read_row(struct pages *p, const uint8_t data[STORE_PAGE], struct pages_row *row)
{
    struct reader cell = cell_of(data, row->cell);
    const uint64_t size = read_varint(&cell);
    row->id = read_varint(&cell);
    const struct bytes record = read_record(p, &cell, size);
    struct reader types = reader_over(record), values = reader_over(record);
    (void)read_raw(&values, read_varint(&types));
    struct column c[COLUMNS_MAX];
    for (int i = 0; i < COLUMNS_MAX; i++) {
        c[i] = read_column(&values, read_varint(&types));
    }
    row->key = c[1].bytes;
    row->value = row->tree == TREE_META ? c[1].bytes : c[2].bytes;
    row->number = row->tree == TREE_LOG ? c[1].number : c[0].number;
    if (row->tree == TREE_META) {
        row->intact = c[2].number == store_sum_meta(row->id, row->value);
    } else if (row->tree == TREE_LOG) {
        row->intact = c[3].number == store_sum_log(row->id, row->number, row->value);
    } else if (row->key.size > PAXOS_CURSOR_MAX) {
        row->intact = false; /* No such key is written, whatever the checksum says. */
    } else {
        row->intact = c[3].number == store_sum_state(row->key, row->value) ||
                      (row->value.size == 0 && c[3].number == store_sum_missing(row->key));
    }
}

bool pages_row(struct pages *p, enum pages_tree tree, uint32_t page, uint16_t cell,
               struct pages_row *ret_row)
{
    uint8_t data[STORE_PAGE];
    if (!read_page(p, page, data)) {
        return false;
    }
    *ret_row = (struct pages_row){.tree = tree, .page = page, .cell = cell};
    read_row(p, data, ret_row);
    return true;
}

/* -------------------------------------------------------------------- trees */

static void report_gap(const struct pages_visitor *visitor, struct pages_gap gap)
{
    if (visitor->gap != NULL) {
        visitor->gap(visitor->context, &gap);
    }
}

/* `range` has the ids that the page's parent assigns to it. */
static void walk_leaf(struct pages *p, const uint8_t data[STORE_PAGE], struct pages_gap range,
                      const struct pages_visitor *visitor)
{
    bool misplaced =
        cells_of(data) == 0 && range.page != range.tree; /* Only roots are empty. */
    uint64_t next = range.first;
    for (uint16_t cell = 0; cell < cells_of(data); cell++) {
        struct pages_row row = {.tree = range.tree, .page = range.page, .cell = cell};
        read_row(p, data, &row);
        const bool in_order = row.id >= next && row.id <= range.last;
        if (!row.intact && in_order) {
            report_gap(visitor, (struct pages_gap){.tree = range.tree,
                                                   .page = range.page,
                                                   .is_row = true,
                                                   .first = row.id,
                                                   .last = row.id});
        }
        misplaced = misplaced || !in_order;
        next = in_order && row.intact ? row.id + 1 : next;
        visitor->row(visitor->context, &row);
    }
    if (misplaced) {
        report_gap(visitor, range);
    }
}

/* An interior page on the way down from the root. */
struct level {
    uint8_t data[STORE_PAGE];
    struct pages_gap range; /* `first` advances with each child. */
    uint16_t next;          /* The next child; the last one follows all cells. */
};

/* Reads the page of `level->range`, and visits it if it is a leaf.  True: it has children. */
static bool enter_page(struct pages *p, struct level *level,
                       const struct pages_visitor *visitor)
{
    const struct pages_gap range = level->range;
    const bool is_index = range.tree == TREE_KEYS;
    const size_t index = index_of(p, range.page);
    const bool is_other_root = range.page <= TREE_KEYS && range.page != range.tree;
    const bool read =
        !is_other_root && p->seen[index] == UNSEEN && read_page(p, range.page, level->data);
    const bool leaf = read && level->data[0] == (is_index ? INDEX_LEAF : TABLE_LEAF);
    const bool interior =
        read && level->data[0] == (is_index ? INDEX_INTERIOR : TABLE_INTERIOR);
    if (!leaf && !interior) {
        report_gap(visitor, range);
        return false;
    }
    p->seen[index] = IN_USE;
    level->next = 0;
    if (leaf && !is_index) {
        walk_leaf(p, level->data, range, visitor);
    }
    return interior;
}

static struct pages_gap next_child(struct level *level)
{
    struct pages_gap child = level->range;
    if (level->next == cells_of(level->data)) {
        child.page = (uint32_t)number_at(level->data, 8, 4);
    } else {
        struct reader cell = cell_of(level->data, level->next);
        child.page = read_u32(&cell);
        const uint64_t last = read_varint(&cell);
        if (last >= child.first && last < child.last) {
            child.last = last;
            level->range.first = last + 1;
        }
    }
    level->next++;
    return child;
}

unsigned pages_walk(struct pages *p, enum pages_tree tree, const struct pages_visitor *visitor)
{
    struct level levels[DEPTH_MAX];
    levels[0].range = (struct pages_gap){.tree = tree, .page = tree, .last = INT64_MAX};
    unsigned depth = enter_page(p, &levels[0], visitor);
    unsigned deepest = depth;
    while (depth > 0) {
        struct level *parent = &levels[depth - 1];
        if (parent->next > cells_of(parent->data)) {
            depth--;
        } else if (depth == DEPTH_MAX) {
            report_gap(visitor, next_child(parent));
        } else {
            levels[depth].range = next_child(parent);
            depth += enter_page(p, &levels[depth], visitor);
            deepest = depth > deepest ? depth : deepest;
        }
    }
    return deepest + 1;
}

/* ------------------------------------------------------------------- strays */

/* Marks the free pages.  A trunk page has the next trunk, a count, and that many free
 * pages.  False: the list is damaged. */
static bool skip_free_pages(struct pages *p)
{
    uint8_t data[STORE_PAGE];
    if (!read_page(p, 1, data) || memcmp(data, STORE_MAGIC, sizeof(STORE_MAGIC)) != 0) {
        return false;
    }
    uint32_t trunk = (uint32_t)number_at(data, FREELIST_AT, 4);
    uint64_t left = number_at(data, FREELIST_AT + 4, 4);
    while (left > 0 && p->seen[index_of(p, trunk)] == UNSEEN && read_page(p, trunk, data)) {
        p->seen[index_of(p, trunk)] = FREE;
        struct reader r = reader_at(data, 0);
        trunk = read_u32(&r);
        const uint64_t count = read_u32(&r);
        if (count >= left || count > read_left(&r) / 4) {
            return false;
        }
        for (uint64_t i = 0; i < count; i++) {
            const uint32_t page = read_u32(&r);
            if (page == 0) {
                return false;
            }
            p->seen[index_of(p, page)] = FREE;
        }
        left -= count + 1;
    }
    return left == 0 && trunk == 0;
}

/* Without the list, its trunk pages are known by their form: all their entries are pages that
 * no tree has. */
static void skip_if_trunk(struct pages *p, uint32_t page)
{
    uint8_t data[STORE_PAGE];
    if (p->seen[index_of(p, page)] == IN_USE || !read_page(p, page, data)) {
        return;
    }
    const uint32_t next = (uint32_t)number_at(data, 0, 4);
    const uint64_t count = number_at(data, 4, 4);
    bool is_trunk = (next == 0 || index_of(p, next) != 0) && count <= (STORE_PAGE - 8) / 4;
    for (size_t i = 0; i < count && is_trunk; i++) {
        const uint32_t entry = (uint32_t)number_at(data, 8 + 4 * i, 4);
        is_trunk = entry > TREE_KEYS && p->seen[index_of(p, entry)] != IN_USE;
    }
    for (size_t i = 0; i < count && is_trunk; i++) {
        p->seen[index_of(p, (uint32_t)number_at(data, 8 + 4 * i, 4))] = FREE;
    }
}

static void visit_stray(struct pages *p, uint32_t page, const struct pages_visitor *visitor)
{
    uint8_t data[STORE_PAGE];
    const size_t index = index_of(p, page);
    if (p->seen[index] != UNSEEN || !read_page(p, page, data) || data[0] != TABLE_LEAF) {
        return;
    }
    p->seen[index] = IN_USE;
    for (uint16_t cell = 0; cell < cells_of(data); cell++) {
        struct pages_row row = {.page = page, .cell = cell};
        for (enum pages_tree tree = TREE_META; tree <= TREE_STATE && !row.intact; tree++) {
            row.tree = tree;
            read_row(p, data, &row);
        }
        if (row.intact) {
            visitor->row(visitor->context, &row);
        }
    }
}

bool pages_skip_free(struct pages *p)
{
    if (skip_free_pages(p)) {
        return true;
    }
    for (uint32_t page = p->db_pages; page > TREE_KEYS; page--) {
        skip_if_trunk(p, page);
    }
    for (uint32_t i = 0; i < p->overlays_count; i++) {
        skip_if_trunk(p, p->overlays[i].page);
    }
    return false;
}

void pages_walk_strays(struct pages *p, const struct pages_visitor *visitor)
{
    for (uint32_t page = p->db_pages; page > 1; page--) {
        visit_stray(p, page, visitor);
    }
    for (uint32_t i = 0; i < p->overlays_count; i++) {
        visit_stray(p, p->overlays[i].page, visitor);
    }
}
