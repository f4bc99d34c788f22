/* SPDX-License-Identifier: Apache-2.0
 *
 * Access control: what each of three principals may do, and which nodes, locks and events it
 * may see.  Each has one right.
 */
#include "tests/unit/lockd/core/watching.h"

#include "paxos/base/rng.h"

/* ---------------------------------------------------------------- principals */

enum who { READER, WRITER, CHANGER, NOBODY, ROOT, PRINCIPALS };

static const char *const principals[PRINCIPALS] = {"reader", "writer", "changer", "nobody",
                                                   LEASE_ROOT};

static struct wire_request request_by(enum who who, enum operation op, uint64_t tag,
                                      uint64_t session, const char *name)
{
    struct wire_request request = request_of(op, tag, session);
    request.caller.client = 10 + who;
    request.caller.principal = bytes_of(principals[who], strlen(principals[who]));
    request.name = bytes_of(name, strlen(name));
    return request;
}

static const struct service_reply *done_by(struct cell *cell, const struct wire_request *r)
{
    submit(cell, 0, r);
    settle(cell);
    return reply_to(cell, r->caller.tag);
}

static void put_by_root(struct cell *cell, uint64_t tag, const char *name, const char *content)
{
    struct wire_request request = request_by(ROOT, OP_NODE_PUT, tag, 0, name);
    request.content = bytes_of(content, strlen(content));
    assert_int_equal(done_by(cell, &request)->outcome, SERVICE_DONE);
}

static void make_directory(struct cell *cell, uint64_t tag, const char *name)
{
    struct wire_request request = request_by(ROOT, OP_NODE_CREATE, tag, 0, name);
    request.kind = LEASE_DIRECTORY;
    assert_int_equal(done_by(cell, &request)->outcome, SERVICE_DONE);
}

static void set_acl(struct cell *cell, uint64_t tag, const char *name, const char *read,
                    const char *write, const char *change)
{
    struct wire_request request = request_by(ROOT, OP_NODE_SET_ACL, tag, 0, name);
    request.acl[LEASE_READ] = bytes_of(read, strlen(read));
    request.acl[LEASE_WRITE] = bytes_of(write, strlen(write));
    request.acl[LEASE_CHANGE] = bytes_of(change, strlen(change));
    assert_int_equal(done_by(cell, &request)->outcome, SERVICE_DONE);
}

static void open_by(struct cell *cell, uint64_t tag, enum who who, uint64_t session)
{
    struct wire_request request = request_by(who, OP_SESSION_OPEN, tag, session, "");
    request.lease_ms = 60000;
    assert_int_equal(done_by(cell, &request)->outcome, SERVICE_DONE);
}

/* Only the reader may read "d" and all nodes below, only the writer may write them, and so
 * on.  The session of each principal is its number + 1.  Root holds the lock of "d/held". */
static struct cell *start_guarded(void)
{
    struct cell *cell = cell_start(1);
    assert_int_equal(await_master(cell), 0);
    make_directory(cell, 1, W("acl"));
    put_by_root(cell, 2, W("acl/readers"), "reader # and nobody else\n");
    put_by_root(cell, 3, W("acl/writers"), "writer\n");
    put_by_root(cell, 4, W("acl/changers"), "changer");
    make_directory(cell, 5, W("d"));
    set_acl(cell, 6, W("d"), "readers", "writers", "changers");
    put_by_root(cell, 7, W("d/f"), "x");
    for (uint32_t who = 0; who < PRINCIPALS; who++) {
        open_by(cell, 10 + who, (enum who)who, who + 1);
    }
    struct wire_request request = request_by(ROOT, OP_LOCK_ACQUIRE, 20, 5, W("d/held"));
    request.create = true;
    assert_int_equal(done_by(cell, &request)->outcome, SERVICE_DONE);
    request = request_by(ROOT, OP_NODE_OPEN, 21, 5, W("d/mayfly"));
    request.kind = LEASE_FILE;
    request.ephemeral = true;
    assert_int_equal(done_by(cell, &request)->outcome, SERVICE_DONE);
    return cell;
}

/* ---------------------------------------------------------- every operation */

static const struct {
    const char *what;
    enum operation op;
    const char *name;
    const char *may;  /* The initials of the principals that are not denied; root never is. */
    enum lease_rc rc; /* The result for these principals and for root. */
    bool makes;       /* The request sets `kind`, `create` and so on. */
} operations[] = {
    {"get", OP_NODE_GET, W("d/f"), "r", LEASE_OK, false},
    {"get of nothing", OP_NODE_GET, W("d/none"), "r", LEASE_NO_NODE, false},
    {"get of nothing in nothing", OP_NODE_GET, W("d/none/at/all"), "r", LEASE_NO_NODE, false},
    {"get below a file", OP_NODE_GET, W("d/f/g"), "r", LEASE_NOT_A_DIRECTORY, false},
    {"get of a directory", OP_NODE_GET, W("d"), "r", LEASE_NOT_A_FILE, false},
    {"stat", OP_NODE_STAT, W("d/f"), "r", LEASE_OK, false},
    {"stat of nothing", OP_NODE_STAT, W("d/none"), "r", LEASE_NO_NODE, false},
    {"list", OP_NODE_LIST, W("d"), "r", LEASE_OK, false},
    {"list of a file", OP_NODE_LIST, W("d/f"), "r", LEASE_NOT_A_DIRECTORY, false},
    {"list of nothing", OP_NODE_LIST, W("d/none"), "r", LEASE_NO_NODE, false},
    {"names of ACLs", OP_NODE_GET_ACL, W("d/f"), "rc", LEASE_OK, false},
    {"names of nothing's ACLs", OP_NODE_GET_ACL, W("d/none"), "rc", LEASE_NO_NODE, false},
    {"who holds", OP_LOCK_LIST, W("d/held"), "r", LEASE_OK, false},
    {"who holds nothing", OP_LOCK_LIST, W("d/none"), "r", LEASE_NO_NODE, false},
    {"check", OP_LOCK_CHECK, W("d/held"), "r", LEASE_OK, false},
    {"check of nothing", OP_LOCK_CHECK, W("d/none"), "r", LEASE_OK, false},
    {"watch", OP_WATCH_ADD, W("d/f"), "r", LEASE_OK, false},
    {"watch of nothing", OP_WATCH_ADD, W("d/none"), "r", LEASE_OK, false},
    {"put", OP_NODE_PUT, W("d/f"), "w", LEASE_OK, false},
    {"put that makes", OP_NODE_PUT, W("d/new"), "w", LEASE_OK, false},
    {"put in nothing", OP_NODE_PUT, W("d/none/new"), "w", LEASE_NO_PARENT, false},
    {"create", OP_NODE_CREATE, W("d/new"), "w", LEASE_OK, true},
    {"create of what is there", OP_NODE_CREATE, W("d/f"), "w", LEASE_EXISTS, true},
    {"delete", OP_NODE_DELETE, W("d/f"), "w", LEASE_OK, false},
    {"delete of nothing", OP_NODE_DELETE, W("d/none"), "w", LEASE_NO_NODE, false},
    {"acquire", OP_LOCK_ACQUIRE, W("d/f"), "w", LEASE_OK, false},
    {"acquire that makes", OP_LOCK_ACQUIRE, W("d/new"), "w", LEASE_OK, true},
    {"open", OP_NODE_OPEN, W("d/f"), "r", LEASE_OK, false},
    {"open that makes", OP_NODE_OPEN, W("d/new"), "w", LEASE_OK, true},
    {"open of an ephemeral node", OP_NODE_OPEN, W("d/mayfly"), "w", LEASE_OK, false},
    {"change of ACLs", OP_NODE_SET_ACL, W("d/f"), "c", LEASE_OK, false},
    {"change of nothing's ACLs", OP_NODE_SET_ACL, W("d/none"), "c", LEASE_NO_NODE, false},
};

static bool is_write(enum operation op)
{
    return op == OP_NODE_PUT || op == OP_NODE_CREATE || op == OP_NODE_DELETE ||
           op == OP_LOCK_ACQUIRE || op == OP_NODE_OPEN || op == OP_NODE_SET_ACL;
}

static enum lease_rc try(struct cell *cell, uint32_t i, enum who who, uint64_t tag,
                         enum wire_level level)
{
    const bool session =
        operations[i].op == OP_LOCK_ACQUIRE || operations[i].op == OP_NODE_OPEN;
    struct wire_request request =
        request_by(who, operations[i].op, tag, session ? who + 1 : 0, operations[i].name);
    const struct wire_watch watch = {.watch = 1,
                                     .name = request.name,
                                     .scope = WIRE_SCOPE_NODE,
                                     .watched = WIRE_WATCHED_ALL,
                                     .from = LEASE_ANY,
                                     .if_instance = LEASE_ANY};
    request.watches = &watch;
    request.watches_count = 1;
    request.create = operations[i].makes;
    request.kind = operations[i].makes || operations[i].op != OP_NODE_OPEN ? LEASE_FILE
                                                                           : (enum lease_kind)0;
    request.ephemeral = operations[i].makes;
    request.level = level;
    const struct service_reply *reply = done_by(cell, &request);
    assert_int_equal(reply->level, level == WIRE_LEASE ? WIRE_LINEARIZABLE : level);
    assert_int_equal(reply->outcome, reply->rc == LEASE_OK ? SERVICE_DONE : SERVICE_REFUSED);
    return reply->rc;
}

static void judge(struct cell *cell, uint32_t i, uint32_t who, uint64_t tag,
                  enum wire_level level)
{
    const bool may = who == ROOT || strchr(operations[i].may, principals[who][0]) != NULL;
    const enum lease_rc expected = may ? operations[i].rc : LEASE_DENIED;
    const enum lease_rc rc = try(cell, i, (enum who)who, tag, level);
    if (rc != expected) {
        fail_msg("%s by %s at level %d: %s, instead of: %s", operations[i].what,
                 principals[who], level, lease_rc_text(rc), lease_rc_text(expected));
    }
}

static void each_principal_has_its_rights(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < sizeof operations / sizeof *operations; i++) {
        for (uint32_t who = 0; who < PRINCIPALS; who++) {
            struct cell *cell = start_guarded();
            judge(cell, i, who, 100, WIRE_LINEARIZABLE);
            const enum operation op = operations[i].op;
            const bool levels = !is_write(op) && op != OP_LOCK_LIST && op != OP_LOCK_CHECK &&
                                op != OP_WATCH_ADD;
            for (uint32_t level = 1; levels && level <= WIRE_STALE; level++) {
                judge(cell, i, who, 100 + level, (enum wire_level)level);
            }
            cell_free(cell);
        }
    }
}

/* The state at the request's arrival doesn't count. */
static void rights_are_checked_when_applied(void **state)
{
    (void)state;
    struct cell *cell = start_guarded();
    struct wire_request request = request_by(ROOT, OP_NODE_PUT, 100, 0, W("acl/writers"));
    submit(cell, 0, &request);
    request = request_by(WRITER, OP_NODE_PUT, 101, 0, W("d/f"));
    submit(cell, 0, &request);
    settle(cell);
    assert_refused(cell, 101, LEASE_DENIED);

    request = request_by(ROOT, OP_NODE_PUT, 102, 0, W("acl/writers"));
    request.content = bytes_of("*", 1);
    submit(cell, 0, &request);
    request = request_by(NOBODY, OP_NODE_PUT, 103, 0, W("d/f"));
    submit(cell, 0, &request);
    settle(cell);
    assert_int_equal(outcome_of(cell, 103), SERVICE_DONE);

    /* A read is checked against the state after its round. */
    request = request_by(READER, OP_NODE_GET, 104, 0, W("d/f"));
    submit(cell, 0, &request);
    put_by_root(cell, 105, W("acl/readers"), "");
    assert_true(reply_to(cell, 104)->revision < reply_to(cell, 105)->revision ||
                reply_to(cell, 104)->rc == LEASE_DENIED);
    request.caller.tag = 106;
    submit(cell, 0, &request);
    settle(cell);
    assert_refused(cell, 106, LEASE_DENIED);
    cell_free(cell);
}

/* --------------------------------------------------------------- what is seen */

struct seen {
    char text[512];
};

/* Records lists, with "name-" for a denied node, and the names of ACLs. */
static void see(void *context, uint32_t index, const struct service_output *output)
{
    struct seen *seen = context;
    (void)index;
    for (uint32_t i = 0; i < output->replies_count; i++) {
        const struct service_reply *reply = &output->replies[i];
        size_t used = 0;
        seen->text[0] = '\0';
        for (uint32_t j = 0; j < reply->children_count; j++) {
            const struct lease_child *child = &reply->children[j];
            used += (size_t)snprintf(seen->text + used, sizeof seen->text - used, "%s%.*s%s",
                                     j == 0 ? "" : " ", (int)child->name.size,
                                     (const char *)child->name.data, child->denied ? "-" : "");
            assert_int_equal(child->stat.instance == 0, child->denied);
        }
        if (reply->op == OP_NODE_GET_ACL && reply->outcome == SERVICE_DONE) {
            snprintf(seen->text, sizeof seen->text, "%.*s %.*s %.*s", (int)reply->acl[0].size,
                     (const char *)reply->acl[0].data, (int)reply->acl[1].size,
                     (const char *)reply->acl[1].data, (int)reply->acl[2].size,
                     (const char *)reply->acl[2].data);
        }
    }
}

static void lists_show_what_may_be_read(void **state)
{
    (void)state;
    struct cell *cell = start_guarded();
    struct seen seen;
    cell->look = see;
    cell->look_context = &seen;
    struct wire_request request = request_by(WRITER, OP_NODE_LIST, 100, 0, W(""));
    request.name.size--; /* The name of the root has no final slash. */
    done_by(cell, &request);
    assert_string_equal(seen.text, "acl d-");
    request = request_by(READER, OP_NODE_LIST, 101, 0, "/ls/test");
    request.level = WIRE_STALE;
    done_by(cell, &request);
    assert_string_equal(seen.text, "acl d");

    set_acl(cell, 102, W("d/held"), "writers", "writers", "");
    request = request_by(READER, OP_NODE_LIST, 103, 0, W("d"));
    done_by(cell, &request);
    assert_string_equal(seen.text, "f held- mayfly");
    request = request_by(WRITER, OP_NODE_GET_ACL, 104, 0, W("d/held"));
    done_by(cell, &request);
    assert_string_equal(seen.text, "writers writers ");
    cell_free(cell);
}

static const char *locks_seen(struct cell *cell, enum who who, uint64_t tag)
{
    const struct wire_request request = request_by(who, OP_LOCK_LIST, tag, 0, "");
    assert_int_equal(done_by(cell, &request)->outcome, SERVICE_DONE);
    return answer_to(cell, tag)->content;
}

static void lists_show_readable_locks(void **state)
{
    (void)state;
    struct cell *cell = start_guarded();
    struct wire_request request = request_by(ROOT, OP_LOCK_ACQUIRE, 100, 5, W("open"));
    request.create = true;
    assert_int_equal(done_by(cell, &request)->outcome, SERVICE_DONE);
    assert_string_equal(locks_seen(cell, READER, 101), "d/held=1+0 open=1+0");
    assert_string_equal(locks_seen(cell, WRITER, 102), "open=1+0");
    assert_string_equal(locks_seen(cell, NOBODY, 103), "open=1+0");
    assert_string_equal(locks_seen(cell, ROOT, 104), "d/held=1+0 open=1+0");
    cell_free(cell);
}

/* A page is short if many locks are skipped, but it says where to continue. */
static void lists_skip_many_locks(void **state)
{
    (void)state;
    enum { LOCKS = 1200 };
    struct cell *cell = start_guarded();
    for (uint64_t i = 0; i < LOCKS; i++) {
        char name[32];
        snprintf(name, sizeof name, W("d/%u"), (unsigned)i);
        struct wire_request request =
            request_by(ROOT, OP_LOCK_ACQUIRE, 1000 + i, 5, i + 1 < LOCKS ? name : W("last"));
        request.create = true;
        request.ack_floor = request.request - 1;
        submit(cell, 0, &request);
        if (i % 100 == 99) {
            settle(cell);
        }
    }
    struct wire_request request = request_by(WRITER, OP_LOCK_LIST, 100, 0, "");
    const struct service_reply *page = done_by(cell, &request);
    assert_int_equal(page->locks_count, 0);
    assert_true(page->more && page->next_cursor > 0);
    request.page_cursor = page->next_cursor;
    request.caller.tag = 101;
    page = done_by(cell, &request);
    assert_int_equal(page->locks_count, 1);
    assert_false(page->more);
    assert_string_equal(answer_to(cell, 101)->content, "last=1+0");
    cell_free(cell);
}

struct refusal {
    uint64_t left_ms;
    bool named;
};

static void see_refusal(void *context, uint32_t index, const struct service_output *output)
{
    struct refusal *refusal = context;
    (void)index;
    for (uint32_t i = 0; i < output->replies_count; i++) {
        if (output->replies[i].rc == LEASE_LOCK_DELAY) {
            refusal->left_ms = output->replies[i].left_ms;
            refusal->named = output->replies[i].holder != NULL;
        }
    }
}

/* A client that may acquire the lock learns how long it stays closed.  Only a client that
 * may read the node learns which holder failed. */
static void readers_see_the_failed_holder(void **state)
{
    (void)state;
    struct cell *cell = start_guarded();
    struct refusal refusal = {0};
    struct wire_request request = request_by(ROOT, OP_SESSION_OPEN, 100, 50, "");
    request.lease_ms = LEASE;
    done_by(cell, &request);
    request = request_by(ROOT, OP_LOCK_ACQUIRE, 101, 50, W("d/f"));
    request.delay_ms = 50000;
    assert_int_equal(done_by(cell, &request)->outcome, SERVICE_DONE);
    pass(cell, LEASE + 100);
    cell->look = see_refusal;
    cell->look_context = &refusal;
    request = request_by(WRITER, OP_LOCK_ACQUIRE, 102, WRITER + 1, W("d/f"));
    done_by(cell, &request);
    assert_refused(cell, 102, LEASE_LOCK_DELAY);
    assert_true(refusal.left_ms > 40000 && !refusal.named);
    set_acl(cell, 103, W("d/f"), "", "writers", "");
    request.caller.tag = request.request = 104;
    done_by(cell, &request);
    assert_true(refusal.left_ms > 40000 && refusal.named);
    cell_free(cell);
}

/* --------------------------------------------------------------------- watches */

static void watch_by(struct watching *w, enum who who, uint64_t tag,
                     const struct wire_watch *watch)
{
    struct wire_request request = request_by(who, OP_WATCH_ADD, tag, 0, "");
    request.watches = watch;
    request.watches_count = 1;
    assert_int_equal(done_by(w->cell, &request)->outcome, SERVICE_DONE);
}

static void watch_all(struct watching *w, enum who who, uint64_t tag, uint64_t watch,
                      uint64_t from)
{
    struct wire_watch all =
        watch_of(watch, "/ls/test", WIRE_SCOPE_SUBTREE, WIRE_WATCHED_ALL);
    all.from = from;
    watch_by(w, who, tag, &all);
}

static void events_need_the_right_to_read(void **state)
{
    (void)state;
    struct watching *w = watching_new(start_guarded());
    w->base = revision_of(w, 0);
    watch_all(w, READER, 100, 1, LEASE_ANY);
    watch_all(w, WRITER, 101, 2, LEASE_ANY);
    put_by_root(w->cell, 102, W("d/f"), "y");
    expect(w, "1+1 written d/f");
    put_by_root(w->cell, 103, W("open"), "y");
    expect(w, "2+2 created open, 1+2 created open");

    /* Events are checked against the new ACL, beginning with the change of the ACL itself. */
    set_acl(w->cell, 104, W("d/f"), "writers", "", "");
    expect(w, "2+3 acl d/f");
    put_by_root(w->cell, 105, W("d/f"), "z");
    expect(w, "2+4 written d/f");

    /* A changed ACL file takes effect at once, also for earlier events. */
    put_by_root(w->cell, 106, W("acl/writers"), "reader\n");
    expect(w, "2+5 written acl/writers, 1+5 written acl/writers");
    watch_all(w, READER, 107, 3, w->base + 2);
    expect(w, "3+3 acl d/f, 3+4 written d/f, 3+5 written acl/writers");
    put_by_root(w->cell, 108, W("d/f"), "");
    expect(w, "3+6 written d/f, 1+6 written d/f");
    watching_free(w);
}

static void watch_contents(struct watching *w, enum who who, uint64_t tag, uint64_t watch)
{
    struct wire_watch file = watch_of(watch, W("f"), WIRE_SCOPE_NODE, WIRE_WATCHED_ALL);
    file.from = w->base;
    file.content = file.old = true;
    watch_by(w, who, tag, &file);
}

/* After the delete, no node of the cell names an ACL. */
static void a_closed_file_stays_closed_when_it_is_deleted(void **state)
{
    (void)state;
    uint32_t index;
    struct watching *w = start(&index);
    make_directory(w->cell, 1, W("acl"));
    put_by_root(w->cell, 2, W("acl/readers"), "reader\n");
    w->base = revision_of(w, index);
    put_by_root(w->cell, 3, W("f"), "secret");
    set_acl(w->cell, 4, W("f"), "readers", "", "");
    const struct wire_request delete = request_by(ROOT, OP_NODE_DELETE, 5, 0, W("f"));
    assert_int_equal(done_by(w->cell, &delete)->outcome, SERVICE_DONE);
    put_by_root(w->cell, 6, W("f"), "public");

    watch_contents(w, NOBODY, 7, 1);
    expect(w, "1+1 created f = <, 1+4 created f =public <");
    watch_contents(w, READER, 8, 2);
    expect(w, "2+1 created f =secret <, 2+2 acl f = <, 2+3 deleted f = <secret, "
              "2+4 created f =public <");
    watching_free(w);
}

/* Steps: "+f" writes a file, "/d" makes a directory, "-f" deletes a node, "!f" closes it to all but
 * the reader, and "?f" opens it again. */
static void take_step(struct watching *w, uint64_t tag, const char *step)
{
    char name[32];
    snprintf(name, sizeof name, W("%s"), step + 1);
    if (step[0] == '+') {
        put_by_root(w->cell, tag, name, tag == 10 ? "secret" : "other");
    } else if (step[0] == '/') {
        make_directory(w->cell, tag, name);
    } else if (step[0] == '-') {
        const struct wire_request delete = request_by(ROOT, OP_NODE_DELETE, tag, 0, name);
        assert_int_equal(done_by(w->cell, &delete)->outcome, SERVICE_DONE);
    } else {
        set_acl(w->cell, tag, name, step[0] == '!' ? "readers" : "", "", "");
    }
}

static bool receives_secret(struct watching *w, enum who who, uint64_t tag)
{
    struct wire_watch all = watch_of(tag, "/ls/local", WIRE_SCOPE_SUBTREE, WIRE_WATCHED_ALL);
    all.from = w->base;
    all.content = all.old = true;
    struct wire_request request = request_by(who, OP_WATCH_ADD, tag, 0, "");
    request.watches = &all;
    request.watches_count = 1;
    assert_int_equal(done_by(w->cell, &request)->outcome, SERVICE_DONE);
    bool found = false;
    for (; w->read < w->count; w->read++) {
        found |= strcmp(w->received[w->read].content, "secret") == 0 ||
                 strcmp(w->received[w->read].old, "secret") == 0;
    }
    return found;
}

static void earlier_contents_follow_later_lists(void **state)
{
    (void)state;
    static const struct {
        const char *steps[7]; /* After d/f was written. */
        bool is_open;
    } stories[] = {
        {{"!d/f"}, false},
        {{"+d/f", "!d/f"}, false},
        {{"!d/f", "?d/f"}, true},
        {{"!d"}, true}, /* The file itself can still be read. */
        {{"-d/f"}, true},
        {{"-d/f", "!d"}, false},
        {{"-d/f", "!d", "?d"}, true},
        {{"-d/f", "!d", "-d"}, false},
        {{"-d/f", "!d", "-d", "/d", "+d/f"}, false},
        {{"-d/f", "+d/f", "!d/f"}, false},
        {{"-d/f", "+d/f", "!d/f", "-d/f"}, false},
        {{"-d/f", "+d/f", "!d/f", "-d/f", "+d/f"}, false},
        {{"!d/f", "-d/f", "+d/f", "!d/f", "?d/f"}, false},
        {{"-d/f", "+d/g", "!d/g", "-d/g"}, true},
    };
    for (size_t i = 0; i < sizeof stories / sizeof stories[0]; i++) {
        uint32_t index;
        struct watching *w = start(&index);
        make_directory(w->cell, 1, W("acl"));
        put_by_root(w->cell, 2, W("acl/readers"), "reader\n");
        make_directory(w->cell, 3, W("d"));
        w->base = revision_of(w, index);
        take_step(w, 10, "+d/f");
        for (size_t j = 0; stories[i].steps[j] != NULL; j++) {
            take_step(w, 11 + j, stories[i].steps[j]);
        }
        if (receives_secret(w, NOBODY, 20) != stories[i].is_open ||
            !receives_secret(w, READER, 21)) {
            fail_msg("story %zu", i);
        }
        watching_free(w);
    }
}

/* A watch remains after its client has lost the right to read, but reports nothing. */
static void a_watch_survives_a_lost_right(void **state)
{
    (void)state;
    struct watching *w = watching_new(start_guarded());
    w->base = revision_of(w, 0);
    watch_all(w, READER, 100, 1, LEASE_ANY);
    put_by_root(w->cell, 101, W("acl/readers"), "");
    put_by_root(w->cell, 102, W("d/f"), "1");
    put_by_root(w->cell, 103, W("acl/readers"), "*");
    put_by_root(w->cell, 104, W("d/f"), "2");
    expect(w, "1+1 written acl/readers, 1+3 written acl/readers, 1+4 written d/f");
    watching_free(w);
}

/* Each client may have another principal.  Those that are gone take up no memory, and a watch
 * doesn't mistake another principal for its own. */
static void principals_come_and_go(void **state)
{
    (void)state;
    struct watching *w = watching_new(start_guarded());
    struct cell *cell = w->cell;
    size_t allocated = 0;
    const struct wire_request first = request_by(ROOT, OP_NODE_STAT, 99, 0, W("d/f"));
    assert_int_equal(done_by(cell, &first)->rc, LEASE_OK);
    w->base = revision_of(w, 0);
    watch_all(w, READER, 100, 1, LEASE_ANY);
    for (uint64_t tag = 200; tag < 3800; tag++) {
        char name[LEASE_PRINCIPAL_MAX + 1];
        const int size = snprintf(name, sizeof name, "client-%u", (unsigned)tag);
        struct wire_request request = request_by(NOBODY, OP_NODE_STAT, tag, 0, W("d/f"));
        request.caller.principal = bytes_of(name, (size_t)size);
        assert_int_equal(done_by(cell, &request)->rc, LEASE_DENIED);
        if (tag == 1210) { /* As many as there ever are. */
            allocated = cell->allocated;
        }
    }
    assert_true(cell->allocated <= allocated);
    watch_all(w, WRITER, 3801, 2, LEASE_ANY);
    put_by_root(cell, 3802, W("d/f"), "y");
    expect(w, "1+1 written d/f");
    watching_free(w);
}

/* If one name of a page may not be read, none of its watches is set. */
static void a_page_is_set_whole_or_not_at_all(void **state)
{
    (void)state;
    struct watching *w = watching_new(start_guarded());
    const struct wire_watch page[] = {
        watch_of(1, W("open"), WIRE_SCOPE_NODE, WIRE_WATCHED_ALL),
        watch_of(2, W("d/f"), WIRE_SCOPE_NODE, WIRE_WATCHED_ALL),
    };
    struct wire_request request = request_by(WRITER, OP_WATCH_ADD, 100, 0, "");
    request.watches = page;
    request.watches_count = 2;
    submit(w->cell, 0, &request);
    settle(w->cell);
    assert_refused(w->cell, 100, LEASE_DENIED);
    assert_true(reply_to(w->cell, 100)->revision > 0);
    assert_int_equal(status_of(w->cell, 0).report.watches, 0);

    /* A watch that was removed in the meantime doesn't count. */
    request.caller.tag = 101;
    submit(w->cell, 0, &request);
    remove_watch(w, 0, 10 + WRITER, 102, 2);
    settle(w->cell);
    assert_int_equal(outcome_of(w->cell, 101), SERVICE_DONE);
    assert_int_equal(status_of(w->cell, 0).report.watches, 1);
    watching_free(w);
}

/* ----------------------------------------------------------------------- model */

enum { STEPS = 300, SEEDS = 10, FILES = 6 };

struct model {
    struct watching *w;
    uint64_t revision; /* All events up to this revision were checked. */
    uint32_t read;
    uint32_t received;
    uint32_t withheld;
};

/* Does the ACL file have a line with the principal or a star? */
static bool is_listed(const struct lease_state *l, struct bytes acl, const char *principal)
{
    uint8_t path[80] = "acl/";
    if (acl.size == 0) {
        return true;
    }
    memcpy(path + 4, acl.data, acl.size);
    struct lease_stat stat;
    struct bytes content;
    if (lease_get(l, bytes_of(path, 4 + acl.size), &stat, &content) != LEASE_OK) {
        return false;
    }
    char text[64];
    snprintf(text, sizeof text, "%.*s", (int)content.size, (const char *)content.data);
    for (char *rest = text, *line; (line = strsep(&rest, "\n")) != NULL;) {
        line[strcspn(line, " ")] = '\0'; /* A comment may follow. */
        if (strcmp(line, principal) == 0 || strcmp(line, "*") == 0) {
            return true;
        }
    }
    return false;
}

/* Checks that this output has, for each watcher, all events that its principal may read and
 * no others. */
static void compare(void *context, uint32_t index, const struct service_output *output)
{
    struct model *model = context;
    record_events(model->w, index, output);
    const struct lease_state *l = service_state(model->w->cell->replica[index].s);
    struct lease_history_place place = lease_history_seek(l, model->revision);
    uint32_t next[PRINCIPALS];
    for (uint32_t who = 0; who < ROOT; who++) {
        next[who] = model->read;
    }
    uint32_t expected = 0;
    struct lease_event event;
    while (lease_history_next(l, &place, &event)) {
        model->revision = event.revision;
        for (uint32_t who = 0; who < ROOT; who++) {
            if (!is_listed(l, event.acl_read, principals[who])) {
                model->withheld++;
                continue;
            }
            const struct received_event *received = NULL;
            for (; received == NULL; next[who]++) {
                assert_true(next[who] < model->w->count);
                const struct received_event *t = &model->w->received[next[who]];
                received = t->event.client == 10 + who ? t : NULL;
            }
            assert_int_equal(received->event.revision, event.revision);
            assert_int_equal(received->change, event.change);
            assert_int_equal(received->instance, event.instance);
            expected++;
        }
    }
    assert_int_equal(model->w->count - model->read, expected);
    model->received += expected;
    model->read = model->w->count;
}

static void step(struct cell *cell, struct rng *rng, uint64_t tag)
{
    static const char *const lists[] = {"reader", "writer\nreader", "*", "", "changer\nwriter"};
    static const char *const acls[] = {"", "readers", "writers", "changers", "none"};
    char name[32];
    snprintf(name, sizeof name, W("%s%u"), rng_below(rng, 2) == 0 ? "" : "d/",
             (unsigned)rng_below(rng, FILES));
    struct wire_request request = request_by(ROOT, OP_NODE_PUT, tag, 0, name);
    switch (rng_below(rng, 6)) {
    case 0: {
        const uint64_t of = 1 + rng_below(rng, 3);
        snprintf(name, sizeof name, W("acl/%s"), acls[of]);
        request.name = bytes_of(name, strlen(name));
        const char *list = lists[rng_below(rng, 5)];
        request.content = bytes_of(list, strlen(list));
        break;
    }
    case 1: {
        const char *acl = acls[rng_below(rng, 5)];
        request.method = OP_NODE_SET_ACL;
        request.acl[LEASE_READ] = bytes_of(acl, strlen(acl));
        break;
    }
    case 2:
        request.method = OP_NODE_DELETE;
        break;
    default:
        request.content = bytes_of("x", 1);
    }
    submit(cell, 0, &request);
}

static void events_match_the_model(void **state)
{
    (void)state;
    struct model model = {0};
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct rng rng = {.state = seed};
        struct watching *w = watching_new(start_guarded());
        for (uint32_t who = 0; who < ROOT; who++) {
            watch_all(w, (enum who)who, 100 + who, 1, LEASE_ANY);
        }
        model.w = w;
        model.revision = revision_of(w, 0);
        model.read = w->count;
        w->cell->look = compare;
        w->cell->look_context = &model;
        for (uint64_t i = 0; i < STEPS; i++) {
            step(w->cell, &rng, 1000 + i);
            if (rng_below(&rng, 3) == 0) {
                settle(w->cell);
            }
        }
        settle(w->cell);
        watching_free(w);
    }
    assert_true(model.received > 1000 && model.withheld > 1000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_principal_has_its_rights),
        cmocka_unit_test(rights_are_checked_when_applied),
        cmocka_unit_test(lists_show_what_may_be_read),
        cmocka_unit_test(lists_show_readable_locks),
        cmocka_unit_test(lists_skip_many_locks),
        cmocka_unit_test(readers_see_the_failed_holder),
        cmocka_unit_test(events_need_the_right_to_read),
        cmocka_unit_test(a_closed_file_stays_closed_when_it_is_deleted),
        cmocka_unit_test(earlier_contents_follow_later_lists),
        cmocka_unit_test(a_watch_survives_a_lost_right),
        cmocka_unit_test(principals_come_and_go),
        cmocka_unit_test(a_page_is_set_whole_or_not_at_all),
        cmocka_unit_test(events_match_the_model),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
