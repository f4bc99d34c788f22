/* SPDX-License-Identifier: Apache-2.0
 *
 * names.c -- reads the top-level names of the cells, page by page, into a sortable list for the
 * mover (the state machine that plans migrations and map changes).
 */
#include "lockd/mover/internal.h"

#include <stdlib.h>

enum { NAME_PAGE_BYTES = 16 * 1024, COPIES_FIRST = 64 };

struct name_page {
    struct name_page *next;
    size_t used;
    uint8_t bytes[NAME_PAGE_BYTES];
};

bool copy_list_add(struct copy_list *list, struct copy copy)
{
    assert(copy.name.size > 0 && copy.name.size <= GROUP_TOP_MAX);
    if (list->count == list->capacity) {
        const size_t capacity = list->capacity == 0 ? COPIES_FIRST : 2 * list->capacity;
        struct copy *copies = realloc(list->copies, capacity * sizeof *copies);
        if (copies == NULL) {
            return false;
        }
        list->copies = copies;
        list->capacity = capacity;
    }
    if (list->pages == NULL || NAME_PAGE_BYTES - list->pages->used < copy.name.size) {
        struct name_page *page = malloc(sizeof *page);
        if (page == NULL) {
            return false;
        }
        page->next = list->pages;
        page->used = 0;
        list->pages = page;
    }
    copy.name.data = memcpy(list->pages->bytes + list->pages->used, copy.name.data, copy.name.size);
    list->pages->used += copy.name.size;
    list->copies[list->count++] = copy;
    return true;
}

static int compare_names(const void *a, const void *b)
{
    return bytes_compare(((const struct copy *)a)->name, ((const struct copy *)b)->name);
}

/* Orders by name, then by preference, then by cell.  No two elements compare equal, so the result
 * doesn't depend on the implementation of qsort().  duplicates.c explains which of two restored
 * copies is preferred. */
static int compare_copies(const void *first, const void *second)
{
    const struct copy *a = first, *b = second;
    const int order = compare_names(a, b);
    if (order != 0) {
        return order;
    }
    if (a->rank != b->rank) {
        return a->rank < b->rank ? -1 : 1;
    }
    if (a->rank == COPY_RESTORED && a->at->cell.report.epoch != b->at->cell.report.epoch) {
        return a->at->cell.report.epoch > b->at->cell.report.epoch ? -1 : 1;
    }
    if (a->rank == COPY_RESTORED && a->at->position != b->at->position) {
        return a->at->position < b->at->position ? -1 : 1;
    }
    return (a->at > b->at) - (a->at < b->at);
}

void copy_list_sort(struct copy_list *list)
{
    if (list->count > 1) {
        qsort(list->copies, list->count, sizeof *list->copies, compare_copies);
    }
}

bool copy_list_has(const struct copy_list *list, struct bytes name)
{
    const struct copy key = {.name = name};
    return list->count > 0 &&
           bsearch(&key, list->copies, list->count, sizeof key, compare_names) != NULL;
}

void copy_list_clear(struct copy_list *list)
{
    while (list->pages != NULL) {
        struct name_page *page = list->pages;
        list->pages = page->next;
        free(page);
    }
    free(list->copies);
    *list = (struct copy_list){0};
}

/* --------------------------------------------- reading names from the cells */

static void on_page(struct mover *m);

static void ask_for_page(struct mover *m, struct bytes after)
{
    if (after.size > 0) {
        memcpy(m->listing.after.data, after.data, after.size);
    }
    const struct group_order order = {.step = GROUP_NAMES,
                                      .names.after = bytes_of(m->listing.after.data, after.size),
                                      .names.instances = true};
    mover_send(m, m->listing.peers[m->listing.next], order, on_page);
}

static void list_next_cell(struct mover *m)
{
    const struct bytes only = m->listing.only;
    if (m->listing.next == m->listing.count) {
        m->listing.then(m);
    } else {
        /* The cell lists only the names that sort after a given name.  To make the list include
         * `only`, drop its last byte: the shortened name sorts before it. */
        ask_for_page(m, bytes_of(only.data, only.size == 0 ? 0 : only.size - 1));
    }
}

void mover_list(struct mover *m, struct bytes only, mover_step *then)
{
    copy_list_clear(&m->names);
    m->listing.next = 0;
    m->listing.only = only;
    m->listing.then = then;
    list_next_cell(m);
}

static enum copy_rank rank_of(const struct peer *peer)
{
    if (peer->cell.report.membership == GROUP_RESTORED || peer->is_successor) {
        return COPY_RESTORED;
    }
    return mover_is_joining(peer) ? COPY_JOINING : COPY_LIVE;
}

static void on_page(struct mover *m)
{
    struct peer *peer = m->asked;
    const struct bytes only = m->listing.only;
    if (m->report.verdict != GROUP_DONE || (peer->seal != 0 && m->report.seal != peer->seal)) {
        mover_retry_refused(m);
        return;
    }
    struct bytes last = m->order.names.after;
    for (struct bytes rest = m->report.names; rest.size > 0;) {
        struct bytes line = group_cut(&rest, '\n');
        struct copy copy = {.name = group_cut(&line, '/'), .rank = rank_of(peer), .at = peer};
        if (copy.name.size > GROUP_TOP_MAX || bytes_compare(copy.name, last) <= 0 ||
            (line.size > 0 && !group_parse_number(line, 16, &copy.instance))) {
            mover_end(m, MOVER_REFUSED, "the cell %.*s has sent a malformed list of names",
                      SHOWN(peer->cell.name));
            return;
        }
        if ((only.size == 0 || bytes_equal(copy.name, only)) && !copy_list_add(&m->names, copy)) {
            mover_out_of_memory(m);
            return;
        }
        last = copy.name;
    }
    if (m->report.names.size == 0 || (only.size > 0 && bytes_compare(last, only) >= 0)) {
        m->listing.next++;
        list_next_cell(m);
    } else {
        ask_for_page(m, last);
    }
}
