/* SPDX-License-Identifier: Apache-2.0
 *
 * acl_sync.c -- see acl_sync.h.  A pass has a few *rounds*:
 *
 *     note the own version --> read the root's pages --> unchanged or equal: done
 *             ^                          | different
 *             +------ send the orders, unless a client may still be copying
 *
 * The root is read again after the orders, because it may have changed back in the meantime.
 *
 * The client library copies its own changes, and would report a failure if the master were faster
 * and the change took the client's right away.  So a difference is copied only once a node has
 * differed for GRACE_MS without a write to its copy.
 *
 * Pages from different states of the root could combine to a right that no state grants.  If the
 * root changes between two pages, the round therefore only deletes nodes, which is always safe.
 */
#include "lockd/steward/acl_sync.h"

#include "lockd/steward/acl_diff.h"
#include "paxos/base/hash.h"

#include <stdlib.h>

enum {
    ROUNDS_MAX = 4,
    GRACE_MS = 900,
    /* The ACLs are compared this often even if no version has changed, because a few changes have
     * no event: a copy's lock ends, the cell has room again, or a directory becomes permanent. */
    COMPARE_MS = 30000,
    /* The most bytes of entries that are read from the root cell. */
    ORIGINALS_MAX = 1024 * 1024 * 1024,
};

/* Stands for the revision of a copy that the last round has written. */
#define JUST_WRITTEN UINT64_MAX

enum phase { BEGIN_ROUND, START_COUNT, READ, COMPARE, WRITE, EQUAL, UNFINISHED };

struct acl_sync {
    enum phase phase;
    uint64_t now_ms; /* When the pass began. */
    uint32_t rounds;
    bool was_equal;    /* A pass has ended with ACL_SYNC_EQUAL. */
    bool must_copy;    /* This round copies without waiting for clients. */
    bool root_blocked; /* The cell has refused to change its root directory in this pass. */

    /* The round. */
    uint64_t root, epoch, version;
    uint64_t revision; /* The root's revision at its first page. */
    bool torn;         /* The root has changed between two pages. */
    struct acl_buffer originals, orders;
    size_t after_at, after_size; /* The last path in `originals`. */
    size_t sent;                 /* The bytes of `orders` that the cell has executed. */
    uint8_t head[ACL_CHANGES_HEAD];

    /* The copies at this own version were equal to the root's state at this revision.  A change of
     * the map, and so of the root cell, changes the version. */
    uint64_t equal_version, equal_revision, compared_ms;

    /* Sorted results of key_of() for the nodes that differed at `suspected_ms`; see suspect(). */
    struct acl_buffer suspects;
    uint64_t suspected_ms;
    /* During compare(): the keys with the copies' revisions, and with JUST_WRITTEN. */
    struct acl_buffer next_suspects, written;
};

struct acl_sync *acl_sync_create(void)
{
    struct acl_sync *sync = calloc(1, sizeof *sync);
    if (sync != NULL) {
        sync->phase = UNFINISHED;
    }
    return sync;
}

static void end_round(struct acl_sync *s, enum phase next)
{
    acl_buffer_free(&s->originals);
    acl_buffer_free(&s->orders);
    s->phase = next;
}

void acl_sync_destroy(struct acl_sync *sync)
{
    if (sync != NULL) {
        end_round(sync, UNFINISHED);
        acl_buffer_free(&sync->suspects);
        free(sync);
    }
}

void acl_sync_begin(struct acl_sync *sync, const struct lease_state *own, uint64_t now_ms)
{
    (void)own;
    const bool waits = sync->suspects.size > 0 && now_ms < sync->suspected_ms + GRACE_MS;
    end_round(sync, waits ? UNFINISHED : BEGIN_ROUND);
    sync->now_ms = now_ms;
    sync->rounds = 0;
    sync->root_blocked = false;
}

/* ----------------------------------------------------------------- reading */

static void begin_round(struct acl_sync *s, const struct lease_state *own)
{
    const struct group_map *map = lease_group_map(own);
    if (map == NULL || s->rounds++ == ROUNDS_MAX) {
        s->phase = UNFINISHED;
        return;
    }
    s->root = map->cells[0].id;
    s->epoch = map->epoch;
    s->version = lease_acls_version(own);
    s->torn = false;
    s->after_at = s->after_size = s->sent = 0;
    s->phase = s->version == 0 ? START_COUNT : READ;
}

static struct bytes last_path(const struct acl_sync *s)
{
    return bytes_of(s->after_size == 0 ? NULL : s->originals.data + s->after_at, s->after_size);
}

static struct group_order query_of(const struct acl_sync *s)
{
    const bool knows = s->originals.size == 0 && s->version == s->equal_version &&
                       s->now_ms < s->compared_ms + COMPARE_MS;
    return (struct group_order){.step = GROUP_READ_ACLS,
                                .acls = {knows ? s->equal_revision : 0, last_path(s)}};
}

/* Appends a page's entries to `originals`.  Returns false unless they are well formed, begin with
 * the root directory, and continue in order. */
static bool take_entries(struct acl_sync *s, struct bytes entries)
{
    const size_t begin = s->originals.size;
    acl_buffer_append(&s->originals, entries.data, entries.size);
    if (s->originals.failed || s->originals.size > ORIGINALS_MAX) {
        return false;
    }
    struct reader r = reader_over(acl_buffer_bytes(&s->originals));
    r.at = begin;
    while (!read_done(&r)) {
        const bool is_first = r.at == 0;
        struct acl_entry e;
        if (!acl_entry_decode(&r, &e) ||
            (is_first ? e.path.size > 0 || (e.flags & ACL_IS_TRANSIENT) != 0
                      : acl_path_compare(last_path(s), e.path) >= 0)) {
            return false;
        }
        s->after_at = is_first ? 0 : (size_t)(e.path.data - s->originals.data);
        s->after_size = e.path.size;
    }
    return true;
}

static void end_equal(struct acl_sync *s)
{
    acl_buffer_free(&s->suspects);
    s->was_equal = true;
    end_round(s, EQUAL);
}

static void receive_page(struct acl_sync *s, const struct group_report *report)
{
    struct acl_page page;
    const bool is_first = s->originals.size == 0;
    if (report->verdict != GROUP_DONE || report->membership != GROUP_MEMBER ||
        report->cell != s->root || report->epoch != s->epoch ||
        !acl_page_decode(report->data, &page)) {
        end_round(s, UNFINISHED);
        return;
    }
    if (is_first && page.entries.size == 0 && query_of(s).acls.version != 0) {
        s->equal_revision = page.revision; /* A new master at the root knows only recent changes. */
        end_equal(s);
    } else if ((page.entries.size == 0 && (is_first || page.has_more)) ||
               !take_entries(s, page.entries) || (page.has_more && s->after_size == 0)) {
        end_round(s, UNFINISHED);
    } else {
        s->revision = is_first ? page.revision : s->revision;
        s->torn = s->torn || page.changed > s->revision;
        s->phase = page.has_more ? READ : COMPARE;
    }
}

/* Reads all entries of this cell. */
static void read_copies(const struct lease_state *own, struct acl_buffer *ret_copies)
{
    uint8_t *room = malloc(GROUP_MESSAGE_MAX), after[LEASE_PATH_MAX];
    struct group_order query = {.step = GROUP_READ_ACLS};
    struct acl_page page = {.has_more = true};
    ret_copies->failed = room == NULL;
    while (page.has_more && !ret_copies->failed) {
        struct writer w = writer_over(room, GROUP_MESSAGE_MAX);
        struct group_report report;
        lease_group_query(own, /* cell= */ 0, &query, &w);
        if (!group_report_decode(bytes_of(room, w.size), &report) ||
            !acl_page_decode(report.data, &page)) {
            ret_copies->failed = true;
            break;
        }
        acl_buffer_append(ret_copies, page.entries.data, page.entries.size);
        struct reader r = reader_over(page.entries);
        struct acl_entry e;
        while (page.has_more && !read_done(&r) && acl_entry_decode(&r, &e)) {
            w = writer_over(after, sizeof after);
            write_raw(&w, e.path.data, e.path.size);
            query.acls.data = bytes_of(after, w.size);
        }
    }
    free(room);
}

/* --------------------------------------------------------------- comparing */

static uint64_t key_of(struct bytes path, uint64_t revision)
{
    return hash64_seeded(path.size == 0 ? (const uint8_t *)"" : path.data, path.size, revision);
}

static int compare_keys(const void *a, const void *b)
{
    const uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

static bool is_suspect(const struct acl_sync *s, uint64_t key)
{
    return s->suspects.size > 0 && bsearch(&key, s->suspects.data, s->suspects.size / sizeof key,
                                           sizeof key, compare_keys) != NULL;
}

static void on_difference(void *context, struct bytes path, uint64_t revision)
{
    struct acl_sync *s = context;
    const uint64_t key = key_of(path, revision), written = key_of(path, JUST_WRITTEN);
    s->must_copy = s->must_copy || is_suspect(s, key) || is_suspect(s, written);
    acl_buffer_append(&s->next_suspects, &key, sizeof key);
    acl_buffer_append(&s->written, &written, sizeof written);
}

/* Remembers the nodes that differ: if one of them still does in a later round, that round copies at
 * once.  A node that this round leaves to clients counts only until its copy is written. */
static void suspect(struct acl_sync *s)
{
    struct acl_buffer *keys = s->must_copy ? &s->written : &s->next_suspects;
    acl_buffer_free(&s->suspects);
    s->suspects = *keys;
    *keys = (struct acl_buffer){0};
    acl_buffer_free(&s->written);
    acl_buffer_free(&s->next_suspects);
    if (s->suspects.size > 0) {
        qsort(s->suspects.data, s->suspects.size / sizeof(uint64_t), sizeof(uint64_t),
              compare_keys);
    }
    s->suspected_ms = s->must_copy ? 0 : s->now_ms;
}

static bool is_partial(const struct acl_sync *s)
{
    return s->torn || s->root_blocked;
}

static void note_equal(struct acl_sync *s)
{
    s->equal_version = is_partial(s) ? 0 : s->version;
    s->equal_revision = s->revision;
    s->compared_ms = s->now_ms;
}

static void compare(struct acl_sync *s, const struct lease_state *own)
{
    struct acl_buffer copies = {0};
    read_copies(own, &copies);
    const struct acl_diff_input input = {.originals = acl_buffer_bytes(&s->originals),
                                         .copies = acl_buffer_bytes(&copies),
                                         .root = s->root,
                                         .epoch = s->epoch,
                                         .only_deletions = is_partial(s),
                                         .differs = on_difference,
                                         .context = s};
    s->must_copy = !s->was_equal;
    const bool compared = !copies.failed && acl_diff(&input, &s->orders);
    acl_buffer_free(&copies);
    suspect(s);
    s->equal_version = 0;
    if (compared && s->orders.size == 0 && !is_partial(s)) {
        note_equal(s);
        end_equal(s);
    } else if (!compared || !s->must_copy) {
        end_round(s, UNFINISHED);
    } else if (s->orders.size == 0 || s->version != lease_acls_version(own)) {
        end_round(s, s->root_blocked ? UNFINISHED : BEGIN_ROUND);
    } else {
        s->phase = WRITE;
    }
}

/* ----------------------------------------------------------------- writing */

static struct bytes next_changes(const struct acl_sync *s)
{
    struct reader r = reader_over(bytes_of(s->orders.data + s->sent, s->orders.size - s->sent));
    return read_bytes(&r);
}

static struct group_order order_of(struct acl_sync *s)
{
    struct writer w = writer_over(s->head, sizeof s->head);
    write_u64(&w, s->root);
    write_u64(&w, s->epoch);
    return (struct group_order){
        .step = GROUP_COPY_ACLS,
        .acls = {s->version, s->phase == WRITE ? next_changes(s) : bytes_of(s->head, w.size)}};
}

static void receive_written(struct acl_sync *s, enum group_verdict verdict)
{
    if (verdict != GROUP_DONE || s->phase == START_COUNT) {
        s->root_blocked = s->root_blocked || verdict == GROUP_RESERVED;
        end_round(s, BEGIN_ROUND);
        return;
    }
    s->version++;
    s->sent += sizeof(uint32_t) + next_changes(s).size;
    if (s->sent == s->orders.size) {
        note_equal(s);
        end_round(s, BEGIN_ROUND);
    }
}

/* -------------------------------------------------------------------- pass */

enum acl_sync_step acl_sync_next(struct acl_sync *sync, const struct lease_state *own,
                                 struct group_order *ret_order)
{
    if (sync->phase == COMPARE) {
        compare(sync, own);
    }
    if (sync->phase == BEGIN_ROUND) {
        begin_round(sync, own);
    }
    if (sync->phase == READ) {
        *ret_order = query_of(sync);
        return ACL_SYNC_ASK_ROOT;
    }
    if (sync->phase == START_COUNT || sync->phase == WRITE) {
        *ret_order = order_of(sync);
        return ACL_SYNC_ASK_OWN;
    }
    return sync->phase == EQUAL ? ACL_SYNC_EQUAL : ACL_SYNC_UNFINISHED;
}

void acl_sync_receive(struct acl_sync *sync, const struct group_report *report)
{
    if (report == NULL) {
        end_round(sync, UNFINISHED);
    } else if (sync->phase == READ) {
        receive_page(sync, report);
    } else if (sync->phase == START_COUNT || sync->phase == WRITE) {
        receive_written(sync, report->verdict);
    }
}
