/* SPDX-License-Identifier: Apache-2.0
 *
 * parents_fixture.h -- commands that create parents and ephemeral locks, and a cell's tree and
 * events as text.
 */
#ifndef TESTS_UNIT_LEASE_PARENTS_FIXTURE_H
#define TESTS_UNIT_LEASE_PARENTS_FIXTURE_H

#include "tests/unit/lease/twophase_scene.h"

enum { LISTING_MAX = 1024, LISTING_CHILDREN = 16 };

static inline struct lease_command with_parents(struct lease_command command)
{
    command.parents = true;
    return command;
}

/* An acquire that creates a permanent file. */
static inline struct lease_command plain_lock(uint64_t session, uint64_t request, const char *path)
{
    struct lease_command command = acquire(session, request, path, LEASE_EXCLUSIVE);
    command.create = true;
    return command;
}

static inline struct lease_command ephemeral_lock(uint64_t session, uint64_t request,
                                                  const char *path)
{
    struct lease_command command = with_parents(plain_lock(session, request, path));
    command.ephemeral = true;
    return command;
}

static inline struct lease_command replacing(uint64_t session, uint64_t request, const char *path,
                                             const char *content)
{
    struct lease_command command = open_ephemeral(session, request, path, LEASE_FILE);
    command.replace = true;
    command.content = text(content);
    return command;
}

static inline void list_below(const struct cell *cell, struct bytes path, struct writer *w)
{
    struct lease_child children[LISTING_CHILDREN];
    uint32_t count;
    bool more;
    assert_int_equal(lease_list(cell->l, path, text(""), LISTING_CHILDREN, text(LEASE_ROOT),
                                children, &count, &more),
                     LEASE_OK);
    for (uint32_t i = 0; i < count; i++) {
        write_raw(w, " ", w->size > 0);
        const size_t start = w->size;
        write_raw(w, path.data, path.size);
        write_raw(w, "/", path.size > 0);
        write_raw(w, children[i].name.data, children[i].name.size);
        const struct bytes child = bytes_of(w->data + start, w->size - start);
        write_raw(w, "~", children[i].stat.ephemeral);
        if (children[i].stat.kind == LEASE_DIRECTORY) {
            list_below(cell, child, w);
        }
    }
}

/* Asserts the paths of all nodes below `path`.  Those of ephemeral nodes end with "~". */
#define assert_below(cell, path, expected)                                                     \
    do {                                                                                       \
        char listing[LISTING_MAX] = "";                                                        \
        struct writer listed = writer_over((uint8_t *)listing, sizeof listing - 1);            \
        list_below(cell, text(path), &listed);                                                 \
        assert_string_equal(listing, expected);                                                \
    } while (0)
#define assert_tree(cell, expected) assert_below(cell, "", expected)

/* The events of the newest revision, each as a sign and a path. */
static inline const char *last_events(const struct cell *cell)
{
    static const char signs[] = {[LEASE_CREATED] = '+',     [LEASE_WRITTEN] = '=',
                                 [LEASE_DELETED] = '-',     [LEASE_ACL_CHANGED] = '!',
                                 [LEASE_GRANTED] = '[',     [LEASE_RELEASED] = ']',
                                 [LEASE_CONTENDED] = '?',   [LEASE_RELOCATED] = '>'};
    static char listing[LISTING_MAX];
    struct writer w = writer_over((uint8_t *)listing, sizeof listing - 1);
    struct lease_history_place place =
        lease_history_seek(cell->l, lease_position(cell->l).revision - 1);
    struct lease_event event;
    while (lease_history_next(cell->l, &place, &event)) {
        write_raw(&w, " ", w.size > 0);
        write_raw(&w, &signs[event.change], 1);
        write_raw(&w, event.path.data, event.path.size);
    }
    listing[w.size] = '\0';
    return listing;
}

/* A cell outside a group, with the sessions 1 to 3.  It is reloaded before each command, unless
 * that would replace its limits by the default ones. */
static inline struct cell *lone_cell(struct lease_limits limits)
{
    struct cell *cell = calloc(1, sizeof *cell);
    assert_non_null(cell);
    cell_begin(cell, /* id= */ 1, limits);
    for (uint64_t session = 1; session <= 3; session++) {
        assert_ok(cell, open_session(session));
    }
    const struct lease_limits usual = LEASE_LIMITS_DEFAULT;
    cell->reloads =
        limits.nodes == usual.nodes && limits.claims == usual.claims && limits.opens == usual.opens;
    return cell;
}

static inline void lone_cell_free(struct cell *cell)
{
    cell_end(cell);
    free(cell);
}

#endif
