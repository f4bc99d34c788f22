/* SPDX-License-Identifier: Apache-2.0
 *
 * History: the events of each command, their order and content, and the limits.
 */
#include <stdio.h>

#include "tests/unit/lease/support.h"

#include "paxos/base/hash.h"

enum { A = 0xa, B = 0xb, C = 0xc }; /* Sessions. */

#define X LEASE_EXCLUSIVE
#define S LEASE_SHARED

static struct lease_limits with_history(uint64_t bytes)
{
    struct lease_limits limits = LEASE_LIMITS_DEFAULT;
    limits.history_bytes = bytes;
    return limits;
}

static struct lease_state *fixture(struct heap *heap, uint64_t bytes)
{
    *heap = heap_new();
    struct lease_state *l = state_new(heap, with_history(bytes));
    must(l, open_session(A));
    must(l, open_session(B));
    must(l, open_session(C));
    return l;
}

static void finish(struct lease_state *l, struct heap *heap)
{
    lease_check(l);
    lease_free(l);
    assert_int_equal(heap->used, 0);
}

static struct lease_command with_delay(uint32_t delay_ms, struct lease_command command)
{
    command.delay_ms = delay_ms;
    return command;
}

/* ------------------------------------------------------------------- order */

/* Compares the events above `revision` as one line. Each is the revision, a character for the
 * change, the path and, for a lock, the session: "!" if it failed, "D" with a lock-delay. */
static void assert_events(const struct lease_state *l, uint64_t revision, const char *expected)
{
    static const char changes[] = " +=-agrc";
    char line[400] = "";
    struct lease_history_place place = lease_history_seek(l, revision);
    struct lease_event event;
    while (lease_history_next(l, &place, &event)) {
        char shown[64];
        snprintf(shown, sizeof shown, "%d%c%.*s", (int)event.revision, changes[event.change],
                 (int)event.path.size, (const char *)event.path.data);
        strcat(line, shown);
        if (event.session != 0) {
            snprintf(shown, sizeof shown, ":%c%s%s", (char)('a' + (char)event.session - A),
                     event.failed ? "!" : "", event.delay_ms > 0 ? "D" : "");
            strcat(line, shown);
        }
        strcat(line, " ");
    }
    assert_string_equal(line, expected);
}

static void test_order_of_events(void **state)
{
    (void)state;
    struct heap heap;
    struct lease_state *l = fixture(&heap, 100000);
    assert_events(l, 0, "");
    struct lease_command makes = acquire(A, 1, "f", X);
    makes.create = true;
    must(l, makes);
    assert_events(l, 0, "1+f 1gf:a ");
    assert_int_equal(apply(l, acquire(B, 1, "f", S)).rc, LEASE_WAITING);
    assert_int_equal(apply(l, acquire(C, 1, "f", S)).rc, LEASE_WAITING);
    assert_int_equal(apply(l, with_handle(2, try_acquire(C, 2, "f", S))).rc, LEASE_LOCKED);
    assert_events(l, 1, "2cf:b 3cf:c ");
    must(l, release(A, 2, "f", 1)); /* The lock is granted to both. */
    assert_events(l, 3, "4rf:a 4gf:b 4gf:c ");

    /* First the session's claims in order of nodes, then the abandoned nodes. */
    must(l, open_ephemeral(B, 2, "e", LEASE_DIRECTORY));
    must(l, open_ephemeral(B, 3, "e/x", LEASE_FILE));
    must(l, with_delay(9, acquire(B, 4, "", X)));
    assert_int_equal(apply(l, with_handle(2, acquire(C, 3, "f", X))).rc, LEASE_WAITING);
    must(l, release(C, 4, "f", 4));
    const uint64_t revision = lease_position(l).revision;
    must(l, expire_session(B, 0));
    assert_events(l, revision, "10r:b!D 10rf:b! 10gf:c 10-e/x 10-e ");

    /* The events of a deleted node's claims come first, and none comes after the deletion. */
    must(l, by(C, 5, delete_any("f")));
    assert_events(l, 10, "11rf:c 11-f ");
    must(l, close_session(C, 6));
    must(l, delay_over(1, 4, 0)); /* Frees the root's lock without a grant. */
    assert_events(l, 11, "");
    finish(l, &heap);
}

/* A release that leaves an ephemeral node abandoned also deletes it. */
static void test_abandoned_by_release(void **state)
{
    (void)state;
    struct heap heap;
    struct lease_state *l = fixture(&heap, 100000);
    must(l, open_ephemeral(A, 1, "e", LEASE_FILE));
    must(l, acquire(A, 2, "e", X));
    must(l, close_node(A, 3, "e", 2));
    must(l, release(A, 4, "e", 2));
    assert_events(l, 2, "3re:a 3-e ");
    finish(l, &heap);
}

/* -------------------------------------------------------------- principals */

/* Sessions of three principals. */
static struct lease_state *named_fixture(struct heap *heap)
{
    *heap = heap_new();
    struct lease_state *l = state_new(heap, with_history(100000));
    must(l, as("alice", open_session(A)));
    must(l, as("bob", open_session(B)));
    must(l, as("carol", open_session(C)));
    return l;
}

/* Compares the events of the last revision as one line: each is a character for the change, the
 * path and the principal. */
static void assert_principals(const struct lease_state *l, const char *expected)
{
    static const char changes[] = " +=-agrc";
    char line[400] = "";
    struct lease_history_place place = lease_history_seek(l, lease_position(l).revision - 1);
    struct lease_event event;
    while (lease_history_next(l, &place, &event)) {
        char shown[64];
        snprintf(shown, sizeof shown, "%c%.*s:%.*s ", changes[event.change],
                 (int)event.path.size, (const char *)event.path.data, (int)event.principal.size,
                 (const char *)event.principal.data);
        strcat(line, shown);
    }
    assert_string_equal(line, expected);
}

/* A change of a node has the principal of the command, one of a lock that of the session. */
static void test_principals(void **state)
{
    (void)state;
    struct heap heap;
    struct lease_state *l = named_fixture(&heap);
    must(l, as("dave", put("f", "1")));
    assert_principals(l, "+f:dave ");
    must(l, as("erin", put("f", "2")));
    assert_principals(l, "=f:erin ");
    must(l, put("f", "3")); /* A principal without a name, as some tests have. */
    assert_principals(l, "=f: ");
    must(l, as("dave", create("acl", LEASE_DIRECTORY, "")));
    must(l, as("dave", put("acl/x", "*")));
    must(l, as("erin", set_acl("f", "x", NULL, NULL)));
    assert_principals(l, "af:erin ");

    const uint64_t token = must(l, as("alice", acquire(A, 1, "f", X))).token;
    assert_principals(l, "gf:alice ");
    assert_int_equal(apply(l, as("bob", acquire(B, 1, "f", X))).rc, LEASE_WAITING);
    assert_principals(l, "cf:bob ");
    must(l, as("alice", release(A, 2, "f", token)));
    assert_principals(l, "rf:alice gf:bob ");
    must(l, as("bob", by(B, 2, delete_any("f"))));
    assert_principals(l, "rf:bob -f:bob ");
    finish(l, &heap);
}

/* The commands of the master have no principal. What they change has that of the session which
 * has ended or waited too long. */
static void test_principals_of_ended_sessions(void **state)
{
    (void)state;
    struct heap heap;
    struct lease_state *l = named_fixture(&heap);
    must(l, as("alice", open_ephemeral(A, 1, "e", LEASE_FILE)));
    must(l, as("alice", open_ephemeral(A, 2, "d", LEASE_FILE)));
    must(l, as("dave", put("f", "")));
    must(l, as("alice", with_delay(9, acquire(A, 3, "d", X))));
    must(l, as("alice", acquire(A, 4, "f", X)));
    assert_int_equal(apply(l, as("bob", acquire(B, 1, "f", X))).rc, LEASE_WAITING);
    must(l, expire_session(A, 0));
    assert_principals(l, "rd:alice rf:alice gf:bob -e:alice ");

    /* The session is gone, but its lock-delay kept the node. */
    must(l, delay_over(3, 1, 0));
    assert_principals(l, "-d:alice ");
    finish(l, &heap);
}

/* While all locks are closed, an ephemeral node can have waiters only. */
static void test_principals_of_refused_waiters(void **state)
{
    (void)state;
    for (int how = 0; how < 2; how++) {
        struct heap heap;
        struct lease_state *l = named_fixture(&heap);
        must(l, as("dave", create("acl", LEASE_DIRECTORY, "")));
        must(l, as("dave", put("acl/x", "")));
        lease_convert_to_new_cell(l, 100, 0, 1000);
        must(l, as("carol", open_session(C)));
        const struct lease_stat node =
            must(l, as("carol", open_ephemeral(C, 1, "e", LEASE_FILE))).stat;
        assert_int_equal(apply(l, as("carol", acquire(C, 2, "e", X))).rc, LEASE_WAITING);
        must(l, as("carol", close_node(C, 3, "e", node.instance)));
        must(l, as("dave", set_acl("e", NULL, "x", NULL)));
        const uint64_t epoch = lease_position(l).epoch;
        must(l, how == 0 ? time_out(C, 2, epoch) : delay_over(0, 0, epoch));
        assert_principals(l, "-e:carol ");
        finish(l, &heap);
    }
}

/* Builds of older versions can't read principals, so their commands leave none behind. */
static void test_no_principals_before(void **state)
{
    (void)state;
    for (uint8_t back = LEASE_COMMAND_VERSION - LEASE_VERSION_PRINCIPALS + 1;
         back <= LEASE_COMMAND_VERSION - LEASE_VERSION_MIN; back++) {
        struct heap heap;
        struct lease_state *l = named_fixture(&heap);
        struct lease_command commands[] = {
            as("dave", put("f", "")),
            as("alice", open_ephemeral(A, 1, "e", LEASE_FILE)),
            as("alice", with_delay(9, acquire(A, 2, "e", X))),
            expire_session(A, 0),
        };
        static const char *const events[] = {"+f: ", "+e: ", "ge: ", "re: "};
        for (size_t i = 0; i < sizeof commands / sizeof commands[0]; i++) {
            commands[i].versions_back = back;
            must(l, commands[i]);
            assert_principals(l, events[i]);
        }
        /* The lock-delay began without a principal, so its end has none to name. */
        must(l, delay_over(3, 1, 0));
        assert_principals(l, "-e: ");
        must(l, as("dave", put("f", "")));
        assert_principals(l, "=f:dave ");
        finish(l, &heap);
    }
}

/* ----------------------------------------------------------------- content */

static void assert_last(const struct lease_state *l, size_t content, bool has_content,
                        size_t old, bool has_old)
{
    struct lease_history_place place = lease_history_seek(l, lease_position(l).revision - 1);
    struct lease_event event;
    assert_true(lease_history_next(l, &place, &event));
    assert_int_equal(event.content_size, content);
    assert_int_equal(event.has_content, has_content);
    assert_int_equal(event.content.size, has_content ? content : 0);
    lease_history_fetch_old(l, &event);
    assert_int_equal(event.has_old, has_old);
    assert_int_equal(event.old.size, has_old ? old : 0);
    assert_false(lease_history_next(l, &place, &event));
}

static void test_content(void **state)
{
    (void)state;
    struct heap heap;
    struct lease_state *l = fixture(&heap, 100000);
    static uint8_t content[LEASE_EVENT_CONTENT_MAX + 1];
    const size_t max = LEASE_EVENT_CONTENT_MAX;
    struct lease_command command = put("f", "");
    must(l, command);
    assert_last(l, 0, true, 0, false);
    command.content = bytes_of(content, max);
    must(l, command);
    assert_last(l, max, true, 0, true);
    must(l, command);
    assert_last(l, max, true, max, true);
    command.content.size++;
    must(l, command);
    assert_last(l, max + 1, false, max, true);
    must(l, command);
    assert_last(l, max + 1, false, max + 1, false);
    must(l, delete_any("f"));
    assert_last(l, 0, false, max + 1, false);
    must(l, create("d", LEASE_DIRECTORY, ""));
    assert_last(l, 0, false, 0, false);
    finish(l, &heap);
}

/* History has each content once. An event refers to the old content by revision, or includes it
 * if the earlier event may soon be deleted. */
static void test_old_content_by_revision(void **state)
{
    (void)state;
    struct heap heap;
    struct lease_state *l = fixture(&heap, 100000);
    struct lease_command repeating = put("f", "4");
    repeating.versions_back = LEASE_COMMAND_VERSION - LEASE_VERSION_MIN;
    must(l, create("acl", LEASE_DIRECTORY, ""));
    must(l, put("acl/readers", "*"));
    const struct {
        struct lease_command command;
        bool elsewhere;
        const char *old;
    } cases[] = {
        {put("f", "1"), false, NULL}, /* Creates the file. */
        {put("f", "2"), true, "1"},
        {put("f", "3"), true, "2"},
        {repeating, false, "3"},
        {put("f", "5"), true, "4"},
        {set_acl("f", "readers", NULL, NULL), false, NULL},
        {put("f", "6"), false, "5"}, /* The last change was not a write. */
        {put("f", "7"), false, "6"},
        {delete_any("f"), false, "7"},
        {put("f", "8"), false, NULL}, /* A new instance. */
        {put("f", "9"), true, "8"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        must(l, cases[i].command);
        struct lease_history_place place =
            lease_history_seek(l, lease_position(l).revision - 1);
        struct lease_event event;
        assert_true(lease_history_next(l, &place, &event));
        assert_int_equal(event.old_revision != 0, cases[i].elsewhere);
        assert_int_equal(event.has_old, cases[i].old != NULL && !cases[i].elsewhere);
        lease_history_fetch_old(l, &event);
        assert_int_equal(event.has_old, cases[i].old != NULL);
        assert_true(cases[i].old == NULL || bytes_equal(event.old, text(cases[i].old)));
    }
    finish(l, &heap);
}

/* The event of a rarely written file includes the old content, because the earlier event is too
 * old. If the referred event is deleted later, the old content is missing. */
static void test_old_content_deleted(void **state)
{
    (void)state;
    struct heap heap;
    struct lease_state *l = fixture(&heap, 40000);
    must(l, put("seldom", "1"));
    must(l, put("often", "1"));
    for (int i = 0; i < 300; i++) {
        must(l, put("often", "2"));
        assert_last(l, 1, true, 1, true);
    }
    must(l, put("seldom", "2"));
    assert_last(l, 1, true, 1, true);
    struct lease_event event;
    struct lease_history_place place = lease_history_seek(l, lease_position(l).revision - 1);
    assert_true(lease_history_next(l, &place, &event));
    assert_int_equal(event.old_revision, 0);

    while (lease_history_floor(l) < 2) {
        must(l, put("often", "3"));
    }
    place = lease_history_seek(l, lease_history_floor(l));
    assert_true(lease_history_next(l, &place, &event));
    assert_true(event.old_revision != 0);
    lease_history_fetch_old(l, &event);
    assert_false(event.has_old);
    finish(l, &heap);
}

/* ------------------------------------------------------------------ bounds */

static void test_floor(void **state)
{
    (void)state;
    struct heap heap;
    struct lease_state *l = fixture(&heap, 20000);
    assert_int_equal(lease_history_floor(l), 0);
    static uint8_t content[LEASE_EVENT_CONTENT_MAX];
    struct lease_command command = put("f", "");
    uint64_t floor = 0;
    for (size_t i = 0; i < 300; i++) {
        command.content = bytes_of(content, i % 50 == 0 ? sizeof content : i);
        must(l, command);
        lease_check(l);
        assert_true(lease_history_floor(l) >= floor);
        floor = lease_history_floor(l);
        /* History has each revision above the floor once. */
        struct lease_history_place place = lease_history_seek(l, floor);
        struct lease_event event;
        uint64_t revision = floor;
        while (lease_history_next(l, &place, &event)) {
            assert_int_equal(event.revision, ++revision);
        }
        assert_int_equal(revision, lease_position(l).revision);
    }
    assert_true(floor > 200 && floor < 300);
    assert_true(lease_counts(l).history_bytes > 20000 - 8 * 1024 - 5000);
    finish(l, &heap);
}

/* An operator can change the size of history.  It shrinks at once. */
static void test_configured_size(void **state)
{
    (void)state;
    struct heap heap;
    struct lease_state *l = fixture(&heap, 20000);
    struct lease_command configure = {.type = LEASE_CMD_CONFIGURE, .history_bytes = 50000};
    const uint64_t digest = lease_digest(l);
    must(l, configure);
    assert_int_equal(lease_history_bytes_max(l), 50000);
    assert_int_not_equal(lease_digest(l), digest);
    for (int i = 0; i < 1000; i++) {
        must(l, put("f", "some content"));
    }
    assert_in_range(lease_counts(l).history_bytes, 50000 - 13 * 1024, 50000);
    configure.history_bytes = 10000;
    must(l, configure);
    assert_in_range(lease_counts(l).history_bytes, 0, 10000);
    assert_int_equal(lease_position(l).revision, 1000); /* It is no change of a node. */
    configure.history_bytes = 0;
    must(l, configure);
    assert_int_equal(lease_history_bytes_max(l), 20000);
    assert_int_not_equal(lease_digest(l), digest);
    finish(l, &heap);
}

/* History grows at most to the next MiB while replicas lack space, and doesn't shrink. */
static void test_capped(void **state)
{
    (void)state;
    enum { MIB = 1024 * 1024 };
    static char content[4000];
    memset(content, 'x', sizeof content - 1);
    struct heap heap;
    struct lease_state *l = fixture(&heap, 4 * MIB);
    struct lease_command write = put("f", content);
    while (lease_counts(l).history_bytes <= MIB) {
        must(l, write);
    }
    for (int i = 0; i < 1200; i++) {
        write.caps_history = i < 600;
        must(l, write);
        if (i == 599) {
            assert_in_range(lease_counts(l).history_bytes, 2 * MIB - 13 * 1024, 2 * MIB);
        }
    }
    assert_in_range(lease_counts(l).history_bytes, 3 * MIB, 4 * MIB);
    finish(l, &heap);
}

/* With a limit of 0 bytes, there is no history. */
static void test_no_history(void **state)
{
    (void)state;
    struct heap heap;
    struct lease_state *l = fixture(&heap, 0);
    must(l, put("f", "x"));
    assert_int_equal(lease_history_floor(l), 1);
    assert_events(l, 1, "");
    must(l, put("f", "y"));
    assert_int_equal(lease_counts(l).history_bytes, 0);
    finish(l, &heap);
}

/* Loads the rows of one state into another. */
struct rows {
    size_t count, left_out;
    struct lease_state *to;
    bool ok;
    bool refused; /* A row was refused, before lease_loaded(). */
};

static void load_row(void *context, const struct lease_row *row)
{
    struct rows *rows = context;
    if (rows->count++ != rows->left_out && rows->ok) {
        rows->ok = lease_row_load(rows->to, row);
        rows->refused = !rows->ok;
    }
}

static bool loads(const struct lease_state *l, struct heap *heap, uint64_t bytes,
                  size_t left_out, struct rows *ret_rows)
{
    struct rows rows = {
        .left_out = left_out, .to = state_new(heap, with_history(bytes)), .ok = true};
    lease_rows_all(l, load_row, &rows);
    const struct lease_position position = lease_position(l);
    if (rows.ok) {
        rows.ok = lease_loaded(rows.to, position.slot, position.position, lease_digest(l));
    }
    if (rows.ok) {
        lease_check(rows.to);
        assert_int_equal(lease_history_floor(rows.to), lease_history_floor(l));
    }
    lease_free(rows.to);
    *ret_rows = rows;
    return rows.ok;
}

/* A command with more events than fit into a chunk: they continue in the next chunks. When the
 * first of these is deleted, the revision is incomplete. */
static void test_one_large_command(void **state)
{
    (void)state;
    struct heap heap;
    struct lease_state *l = fixture(&heap, 30000);
    enum { LOCKS = 400 };
    must(l, put("f", ""));
    for (uint64_t i = 1; i <= LOCKS; i++) {
        must(l, with_handle(i, with_ack(i - 1, acquire(A, i, "f", S))));
    }
    const uint64_t revision = lease_position(l).revision;
    must(l, close_session(A, LOCKS + 1));
    assert_true(lease_history_floor(l) < revision);
    struct lease_history_place place = lease_history_seek(l, revision);
    struct lease_event event;
    unsigned count = 0;
    while (lease_history_next(l, &place, &event)) {
        assert_int_equal(event.revision, revision + 1);
        assert_int_equal(event.change, LEASE_RELEASED);
        count++;
    }
    assert_int_equal(count, LOCKS);

    /* Loading detects a missing chunk. */
    struct rows rows, some;
    assert_true(loads(l, &heap, 30000, SIZE_MAX, &rows));
    for (size_t i = 0; i < rows.count; i++) {
        assert_false(loads(l, &heap, 30000, i, &some));
    }
    assert_false(loads(l, &heap, 30000, rows.count - 2, &some));
    assert_true(some.refused);
    assert_false(loads(l, &heap, 30000, rows.count - 1, &some));
    assert_false(some.refused); /* Only lease_loaded() detects a missing last chunk. */

    /* When its first chunk is deleted, the floor rises to the revision itself. */
    bool split = false;
    for (int i = 0; i < 300 && !split; i++) {
        must(l, put("f", ""));
        lease_check(l);
        split = lease_history_floor(l) == revision + 1;
        assert_true(split || lease_history_floor(l) <= revision);
    }
    assert_true(split);
    place = lease_history_seek(l, revision + 1);
    assert_true(lease_history_next(l, &place, &event));
    assert_int_equal(event.revision, revision + 2);
    assert_true(loads(l, &heap, 30000, SIZE_MAX, &rows));
    finish(l, &heap);
}

/* Events are appended to chunks, without an allocation for each. */
static void test_allocations(void **state)
{
    (void)state;
    struct heap heap;
    struct lease_state *l = fixture(&heap, 1 << 20);
    must(l, put("f", "0123456789"));
    const size_t before = heap.allocations;
    for (int i = 0; i < 1000; i++) {
        must(l, put("f", "9876543210"));
    }
    const size_t chunks = lease_counts(l).history_bytes / (8 * 1024 - 100) + 1;
    assert_in_range(heap.allocations - before, 1, chunks);
    finish(l, &heap);
}

/* Loads a state after changing a byte of the last event, and cutting off its end, with a
 * correct checksum. */
struct changed_event {
    struct lease_state *to;
    const uint32_t *ends; /* Of the events. */
    size_t count;
    uint32_t at; /* In the event. */
    uint8_t byte;
    uint8_t cut; /* Bytes. */
    bool ok;
};

static void load_changed(void *context, const struct lease_row *row)
{
    enum { HEAD = 1 + 8 + 4 };
    struct changed_event *changed = context;
    uint8_t value[1024];
    size_t size = row->value.size;
    assert_true(size <= sizeof value);
    memcpy(value, row->value.data, size);
    if (row->key.data[0] == 7) {
        value[HEAD + changed->ends[changed->count - 2] + changed->at] = changed->byte;
        size -= changed->cut;
        uint64_t checksum = 0;
        uint32_t from = 0;
        for (size_t i = 0; i < changed->count; i++) {
            const uint32_t end =
                i + 1 < changed->count ? changed->ends[i] : (uint32_t)size - HEAD;
            checksum = hash64_seeded(value + HEAD + from, end - from, checksum);
            from = end;
        }
        struct writer w = writer_over(value + 1, HEAD - 1);
        write_u64(&w, checksum);
        write_u32(&w, (uint32_t)size - HEAD);
    }
    const struct lease_row copy = {row->key, bytes_of(value, size)};
    changed->ok = changed->ok && lease_row_load(changed->to, &copy);
}

/* An event with an invalid ACL name or principal is refused. */
static void test_invalid_names(void **state)
{
    (void)state;
    struct heap heap;
    struct lease_state *l = fixture(&heap, 1 << 20);
    char long_name[LEASE_PRINCIPAL_MAX + 1];
    memset(long_name, 'p', LEASE_PRINCIPAL_MAX);
    long_name[LEASE_PRINCIPAL_MAX] = '\0';
    must(l, create("acl", LEASE_DIRECTORY, ""));
    must(l, put("acl/a", ""));
    must(l, as(long_name, set_acl("", "a", NULL, NULL))); /* The path of the root is empty. */
    uint32_t ends[8];
    size_t count = 0;
    struct lease_history_place place = lease_history_seek(l, 0);
    struct lease_event event;
    while (lease_history_next(l, &place, &event)) {
        assert_true(count < 8);
        ends[count++] = place.offset;
    }
    assert_true(bytes_equal(event.acl_read, text("a")));
    enum { ACL = 1 + 1 + 8 + 8 + 8 + 2 + 1, PRINCIPAL_SIZE = ACL + 1, FLAGS = 1 };
    const struct {
        uint32_t at;
        uint8_t byte, cut;
        bool ok;
    } cases[] = {
        {ACL, 'a', 0, true},
        {ACL, 'b', 0, true},
        {ACL, '/', 0, false},
        {ACL, '.', 0, false},
        {ACL, 0x1b, 0, false},
        {PRINCIPAL_SIZE, LEASE_PRINCIPAL_MAX - 1, 1, true},
        {PRINCIPAL_SIZE, LEASE_PRINCIPAL_MAX - 1, 0, false},
        {PRINCIPAL_SIZE, LEASE_PRINCIPAL_MAX + 1, 0, false},
        {PRINCIPAL_SIZE, 1, LEASE_PRINCIPAL_MAX - 1, true},
        {PRINCIPAL_SIZE, 0, LEASE_PRINCIPAL_MAX, false}, /* Without one, the flag isn't set. */
        {FLAGS, 1, LEASE_PRINCIPAL_MAX + 1, true},
        {FLAGS, 1, 0, false},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct changed_event changed = {.to = state_new(&heap, with_history(1 << 20)),
                                        .ends = ends,
                                        .count = count,
                                        .at = cases[i].at,
                                        .byte = cases[i].byte,
                                        .cut = cases[i].cut,
                                        .ok = true};
        lease_rows_all(l, load_changed, &changed);
        if (changed.ok != cases[i].ok) {
            fail_msg("case %zu", i);
        }
        lease_free(changed.to);
    }
    finish(l, &heap);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_order_of_events),
        cmocka_unit_test(test_abandoned_by_release),
        cmocka_unit_test(test_principals),
        cmocka_unit_test(test_principals_of_ended_sessions),
        cmocka_unit_test(test_principals_of_refused_waiters),
        cmocka_unit_test(test_no_principals_before),
        cmocka_unit_test(test_content),
        cmocka_unit_test(test_old_content_by_revision),
        cmocka_unit_test(test_old_content_deleted),
        cmocka_unit_test(test_floor),
        cmocka_unit_test(test_configured_size),
        cmocka_unit_test(test_capped),
        cmocka_unit_test(test_no_history),
        cmocka_unit_test(test_one_large_command),
        cmocka_unit_test(test_allocations),
        cmocka_unit_test(test_invalid_names),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
