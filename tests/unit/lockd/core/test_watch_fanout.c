/* SPDX-License-Identifier: Apache-2.0
 *
 * Watches times changes: the work of each turn is limited, every watch receives each change or
 * a gap, no reply overtakes an event, and other clients don't wait.
 */
#include "tests/unit/lockd/core/watching.h"

/* The tests read the counted work.  The core has a function with the name of one of theirs. */
#define reply_to core_reply_to
#include "lockd/core/watch/watch.h"
#undef reply_to
#include "paxos/base/rng.h"

enum {
    CLIENTS_MAX = 4096,
    CHANGES_MAX = 1 << 17,
    OTHER = CLIENTS_MAX - 1, /* A client that has at most one watch. */
    WRITER = CLIENTS_MAX,    /* One that has none. */
    ANY_FILE = -1,
    TURN_STEPS_MAX = 2 * STEPS_LIVE + STEPS_NEWCOMERS + STEPS_QUEUE + 3 * STEPS_SWEEP,
    TURN_EVENTS_MAX = TURN_STEPS_MAX / (1 + STEPS_EVENT),
    TURN_BYTES_MAX = TURN_STEPS_MAX * STEP_BYTES,
};

/* A watch of the file d/NUMBER, or of all files in d. */
struct expected_watch {
    bool set;
    int file;
    uint32_t next; /* The first change that it has not passed. */
};

struct expected_client {
    struct expected_watch *watches;
    uint32_t count;
    uint32_t events, gaps, ends;
    uint32_t event_turn; /* Of its newest event. */
    uint64_t revision;   /* The highest in its events. */
};

struct fanout {
    struct cell *cell;
    struct service *s;
    uint64_t tag;
    struct {
        uint64_t revision;
        int file;
    } changes[CHANGES_MAX]; /* All of the files in d. */
    uint32_t changes_count;
    uint64_t revision; /* Up to which they are recorded. */
    struct expected_client clients[CLIENTS_MAX];
    bool filtered; /* The watches of all clients but OTHER must report nothing. */
    uint32_t turns;
    uint64_t steps;
    uint32_t seen[WATCHER_GONE + 1]; /* The states that watchers have had. */
    uint32_t delays;                 /* Turns that ended with delayed replies. */
    char listed[32];                 /* The last child in the newest list. */
};

/* ---------------------------------------------------------------- checking */

static int file_of(struct bytes path)
{
    int file = 0;
    if (path.size < 3 || memcmp(path.data, "d/", 2) != 0) {
        return ANY_FILE;
    }
    for (size_t i = 2; i < path.size; i++) {
        file = 10 * file + (path.data[i] - '0');
    }
    return file;
}

static void record_changes(struct fanout *f)
{
    const struct lease_state *l = service_state(f->s);
    struct lease_history_place place = lease_history_seek(l, f->revision);
    for (struct lease_event event; lease_history_next(l, &place, &event);) {
        f->revision = event.revision;
        if (file_of(event.path) != ANY_FILE) {
            assert_true(f->changes_count < CHANGES_MAX);
            f->changes[f->changes_count].revision = event.revision;
            f->changes[f->changes_count++].file = file_of(event.path);
        }
    }
}

/* The revision of the next change that the watch must report; UINT64_MAX: none. */
static uint64_t owed(const struct fanout *f, struct expected_watch *w)
{
    while (w->next < f->changes_count && w->file != ANY_FILE &&
           f->changes[w->next].file != w->file) {
        w->next++;
    }
    return w->set && w->next < f->changes_count ? f->changes[w->next].revision : UINT64_MAX;
}

static void skip_to(const struct fanout *f, struct expected_watch *w, uint64_t revision)
{
    for (uint32_t end = f->changes_count; w->next < end;) {
        const uint32_t middle = w->next + (end - w->next) / 2;
        if (f->changes[middle].revision <= revision) {
            w->next = middle + 1;
        } else {
            end = middle;
        }
    }
}

static void assert_reached(struct fanout *f, uint64_t client, uint64_t revision)
{
    struct expected_client *c = &f->clients[client];
    for (uint32_t i = 0; i < c->count && (!f->filtered || client == OTHER); i++) {
        assert_true(owed(f, &c->watches[i]) > revision);
    }
}

static void forget_watches(struct expected_client *c)
{
    for (uint32_t i = 0; i < c->count; i++) {
        c->watches[i].set = false;
    }
}

static void check_event(struct fanout *f, const struct service_event *e)
{
    struct expected_client *c = &f->clients[e->client];
    if (e->kind == SERVICE_EVENT_PROGRESS) {
        assert_reached(f, e->client, e->revision);
        return;
    }
    if (e->kind == SERVICE_EVENT_END) {
        forget_watches(c);
        c->ends++;
        return;
    }
    struct expected_watch *w = &c->watches[e->watch];
    assert_true(w->set && (!f->filtered || e->client == OTHER));
    c->event_turn = f->turns;
    if (e->kind == SERVICE_EVENT_GAP) {
        skip_to(f, w, e->revision);
        c->gaps++;
        return;
    }
    assert_int_equal(owed(f, w), e->first_revision);
    for (uint32_t i = 1; i < e->count; i++) {
        w->next++;
        (void)owed(f, w);
    }
    assert_int_equal(owed(f, w), e->revision);
    assert_int_equal(f->changes[w->next++].file, file_of(e->change->path));
    c->revision = e->revision > c->revision ? e->revision : c->revision;
    c->events++;
}

static void check_reply(struct fanout *f, const struct service_reply *reply)
{
    if (reply->client < CLIENTS_MAX && operation_is(reply->op, OP_IS_READ | OP_IS_NUMBERED)) {
        assert_reached(f, reply->client, reply->revision);
    }
    if (reply->children_count > 0) {
        print_bytes(f->listed, sizeof f->listed, true,
                    reply->children[reply->children_count - 1].name);
    }
}

static void check_output(void *context, uint32_t index, const struct service_output *output)
{
    struct fanout *f = context;
    const struct watches *all = f->s->watches;
    (void)index;
    f->turns++;
    f->steps += all->steps;
    f->delays += all->delaying_count > 0;
    for (int state = 0; state <= WATCHER_GONE; state++) {
        f->seen[state] += all->states[state];
    }
    record_changes(f);
    size_t bytes = 0;
    for (uint32_t i = 0; i < output->events_count; i++) {
        const struct service_event *e = &output->events[i];
        bytes +=
            (e->content ? e->change->content.size : 0) + (e->old ? e->change->old.size : 0);
        check_event(f, e);
    }
    for (uint32_t i = 0; i < output->replies_count; i++) {
        check_reply(f, &output->replies[i]);
    }
    assert_in_range(all->steps, 0, TURN_STEPS_MAX);
    assert_in_range(output->events_count, 0, TURN_EVENTS_MAX);
    assert_in_range(bytes, 0, TURN_BYTES_MAX);
}

/* ------------------------------------------------------------------- acting */

static void step(struct fanout *f)
{
    sync_disk(f->cell, 0);
    turn(f->cell, 0);
}

/* Runs turns until the request is answered.  Returns how many. */
static uint32_t await(struct fanout *f, uint64_t tag)
{
    const uint32_t before = f->turns;
    while (answer_to(f->cell, tag) == NULL) {
        assert_true(f->turns - before < 5000);
        step(f);
    }
    return f->turns - before;
}

static uint64_t request(struct fanout *f, enum operation op, uint64_t client, const char *name,
                        const char *content)
{
    ask(f->cell, 0, op, client, ++f->tag, name, content);
    return f->tag;
}

static void execute(struct fanout *f, enum operation op, const char *name, const char *content)
{
    const uint64_t tag = request(f, op, WRITER, name, content);
    (void)await(f, tag);
    assert_int_equal(outcome_of(f->cell, tag), SERVICE_DONE);
}

static struct fanout *fanout_new(uint64_t history_bytes)
{
    struct fanout *f = calloc(1, sizeof *f);
    assert_non_null(f);
    f->cell = cell_new(1);
    f->cell->history_bytes = history_bytes;
    f->cell->bytes_max = 4 * 1024 * 1024;
    f->cell->value_max = 1024 * 1024;
    f->cell->reads_max = 1024;
    f->cell->unchecked = true;
    replica_start(f->cell, 0);
    assert_int_equal(await_master(f->cell), 0);
    f->s = f->cell->replica[0].s;
    f->cell->look = check_output;
    f->cell->look_context = f;
    execute(f, OP_NODE_CREATE, W("d"), NULL);
    return f;
}

static struct fanout *fanout_start(void)
{
    return fanout_new(64 * 1024 * 1024);
}

/* Lets all clients catch up, and checks that they have everything. */
static void finish(struct fanout *f)
{
    f->cell->replica[0].more = true;
    settle(f->cell);
    service_check(f->s);
    for (uint64_t client = 0; client < CLIENTS_MAX; client++) {
        assert_reached(f, client, f->revision);
    }
    assert_int_equal(f->s->watches->states[WATCHER_LIVE], f->s->watches->watchers.count);
    assert_int_equal(f->s->watches->delayed_bytes, 0);
}

static void fanout_free(struct fanout *f)
{
    cell_free(f->cell);
    for (uint64_t client = 0; client < CLIENTS_MAX; client++) {
        free(f->clients[client].watches);
    }
    free(f);
}

static struct wire_watch watch_of_files(enum wire_scope scope)
{
    return watch_of(0, W("d"), scope, WIRE_WATCHED_ALL);
}

/* Sets `count` watches like `like`, in pages. */
static void add(struct fanout *f, uint64_t client, uint32_t count, struct wire_watch like)
{
    static struct wire_watch page[WIRE_WATCHES_MAX];
    struct expected_client *c = &f->clients[client];
    const size_t prefix = strlen(W(""));
    c->watches = realloc(c->watches, (c->count + count) * sizeof *c->watches);
    assert_non_null(c->watches);
    while (count > 0) {
        struct wire_request adding = request_of(OP_WATCH_ADD, ++f->tag, 0);
        adding.caller.client = client;
        adding.watches = page;
        for (; count > 0 && adding.watches_count < WIRE_WATCHES_MAX; count--) {
            like.watch = c->count++;
            page[adding.watches_count++] = like;
            c->watches[like.watch] = (struct expected_watch){
                .set = true,
                .file = file_of(bytes_of(like.name.data + prefix, like.name.size - prefix))};
            skip_to(f, &c->watches[like.watch],
                    like.from == LEASE_ANY ? f->revision : like.from);
        }
        submit(f->cell, 0, &adding);
        (void)await(f, f->tag);
        assert_int_equal(outcome_of(f->cell, f->tag), SERVICE_DONE);
        f->cell->answers_count--;
    }
}

static void add_file(struct fanout *f, uint64_t client, uint32_t count, int file, uint64_t from)
{
    char name[32];
    snprintf(name, sizeof name, W("d/%d"), file);
    struct wire_watch watch = watch_of(0, name, WIRE_SCOPE_NODE, WIRE_WATCHED_ALL);
    watch.from = from;
    add(f, client, count, watch);
}

/* Submits one transaction that writes the files from 0 on. */
static uint64_t write_together(struct fanout *f, uint64_t client, uint32_t files, size_t size)
{
    static struct wire_request writes[LEASE_TXN_MAX];
    static char names[LEASE_TXN_MAX][32];
    static const uint8_t content[LEASE_EVENT_CONTENT_MAX];
    for (uint32_t i = 0; i < files; i++) {
        snprintf(names[i], sizeof names[i], W("d/%u"), i);
        writes[i] = request_of(OP_NODE_PUT, 0, 0);
        writes[i].name = bytes_of(names[i], strlen(names[i]));
        writes[i].content = bytes_of(content, size);
    }
    struct wire_request txn = request_of(OP_NODE_TXN, ++f->tag, 0);
    txn.caller.client = client;
    txn.txn = (struct wire_txn){.then = writes, .then_count = files};
    submit(f->cell, 0, &txn);
    return f->tag;
}

/* Applies `count` writes, each with a revision of its own, in few turns. */
static void write_each(struct fanout *f, uint32_t count, uint32_t first_file, uint32_t files)
{
    const uint32_t answers = f->cell->answers_count;
    for (uint32_t i = 0; i < count; i++) {
        char name[32];
        snprintf(name, sizeof name, W("d/%u"), first_file + i % files);
        const uint64_t tag = request(f, OP_NODE_PUT, WRITER, name, "");
        if (i % 1000 == 999 || i + 1 == count) {
            (void)await(f, tag);
            f->cell->answers_count = answers;
        }
    }
}

/* OTHER watches a file outside of the fan-out's way.  Its write, and the event, take no more
 * turns than in an idle cell, except for `delay`. */
static void assert_other_is_served(struct fanout *f, uint32_t delay)
{
    const uint32_t events = f->clients[OTHER].events;
    assert_true(f->cell->replica[0].more);
    assert_in_range(await(f, request(f, OP_NODE_PUT, OTHER, W("d/9999"), "")), 1, 2 + delay);
    assert_int_equal(f->clients[OTHER].events, events + 1);
}

/* -------------------------------------------------------------------- cases */

static const struct {
    uint32_t clients, watches, files;
    enum wire_scope scope;
    size_t size; /* Of the content and the old content; 0: not requested. */
} shapes[] = {
    {1, 3000, LEASE_TXN_MAX, WIRE_SCOPE_SUBTREE, 0},
    {3000, 1, LEASE_TXN_MAX, WIRE_SCOPE_CHILDREN, 0},
    {60, 60, LEASE_TXN_MAX, WIRE_SCOPE_SUBTREE, 0},
    {1, 60000, 1, WIRE_SCOPE_NODE, 0},
    {4000, 15, 1, WIRE_SCOPE_NODE, 0},
    {30, 20, 64, WIRE_SCOPE_CHILDREN, LEASE_EVENT_CONTENT_MAX},
};

static void every_event_arrives_and_others_go_first(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof shapes / sizeof *shapes; i++) {
        struct fanout *f = fanout_start();
        (void)await(f, write_together(f, WRITER, shapes[i].files, shapes[i].size));
        struct wire_watch watch = watch_of_files(shapes[i].scope);
        watch.content = watch.old = shapes[i].size > 0;
        const bool of_file = shapes[i].scope == WIRE_SCOPE_NODE;
        watch.name = of_file ? bytes_of(W("d/0"), strlen(W("d/0"))) : watch.name;
        for (uint32_t client = 0; client < shapes[i].clients; client++) {
            add(f, client, shapes[i].watches, watch);
        }
        add_file(f, OTHER, 1, 9999, LEASE_ANY);
        const size_t allocated = f->cell->allocated;
        assert_int_equal(await(f, write_together(f, WRITER, shapes[i].files, shapes[i].size)),
                         2);
        assert_other_is_served(f, /* delay= */ 0);
        finish(f);
        for (uint32_t client = 0; client < shapes[i].clients; client++) {
            assert_int_equal(f->clients[client].events,
                             shapes[i].watches * (shapes[i].files + !of_file));
            assert_int_equal(f->clients[client].gaps, 0);
        }
        assert_in_range(f->cell->allocated - allocated, 0, 12 * 1024 * 1024);
        fanout_free(f);
    }
}

static void many_small_writes(void **state)
{
    (void)state;
    struct fanout *f = fanout_start();
    for (uint32_t client = 0; client < 200; client++) {
        add(f, client, 2, watch_of_files(WIRE_SCOPE_SUBTREE));
    }
    add_file(f, OTHER, 1, 9999, LEASE_ANY);
    write_each(f, 1000, 0, 10);
    assert_other_is_served(f, /* delay= */ 0);
    finish(f);
    assert_int_equal(f->clients[199].events, 2 * 1001);
    fanout_free(f);
}

/* Its ephemeral files are released and deleted in one revision. */
static void a_large_session_ends(void **state)
{
    (void)state;
    enum { FILES = 3000, SESSION = 11 };
    struct fanout *f = fanout_start();
    open_session(f->cell, 0, ++f->tag, SESSION);
    for (uint32_t i = 0; i < 2 * FILES; i++) {
        char name[32];
        snprintf(name, sizeof name, W("d/%u"), i / 2);
        struct wire_request opening = acquire_of(++f->tag, SESSION, name);
        opening.method = i % 2 == 0 ? OP_NODE_OPEN : OP_LOCK_ACQUIRE;
        opening.ephemeral = i % 2 == 0;
        opening.caller.client = WRITER;
        opening.ack_floor = f->tag - 1;
        submit(f->cell, 0, &opening);
        if (i % 200 == 199) {
            (void)await(f, f->tag);
            f->cell->answers_count = 0;
        }
    }
    for (uint32_t client = 0; client < 20; client++) {
        add(f, client, 3, watch_of_files(WIRE_SCOPE_CHILDREN));
    }
    add_file(f, OTHER, 1, 9999, LEASE_ANY);
    struct wire_request closing = request_of(OP_SESSION_CLOSE, ++f->tag, SESSION);
    closing.caller.client = WRITER;
    submit(f->cell, 0, &closing);
    (void)await(f, f->tag);
    assert_other_is_served(f, /* delay= */ 0);
    finish(f);
    assert_int_equal(f->clients[0].events, 3 * (2 * FILES + 1));
    fanout_free(f);
}

static void watches_of_other_kinds_count(void **state)
{
    (void)state;
    struct fanout *f = fanout_start();
    struct wire_watch watch = watch_of_files(WIRE_SCOPE_SUBTREE);
    watch.watched = WIRE_WATCH_ACL;
    f->filtered = true;
    add(f, 0, 10000, watch);
    add_file(f, OTHER, 1, 9999, LEASE_ANY);
    (void)await(f, write_together(f, WRITER, LEASE_TXN_MAX, 0));
    assert_other_is_served(f, /* delay= */ 0);
    finish(f);
    assert_true(f->steps > 10000 * LEASE_TXN_MAX);
    fanout_free(f);
}

/* Each file has a list of its own, with many lines and then `last`. */
static void guard_files(struct fanout *f, uint32_t files, const char *last)
{
    static char lines[LEASE_CONTENT_MAX];
    memset(lines, '\n', sizeof lines - 8);
    snprintf(lines + sizeof lines - 8, 8, "%s", last);
    execute(f, OP_NODE_CREATE, W("acl"), NULL);
    (void)await(f, write_together(f, WRITER, files, 0));
    for (uint32_t i = 0; i < files; i++) {
        char list[32], name[32];
        snprintf(list, sizeof list, W("acl/%u"), i);
        snprintf(name, sizeof name, W("d/%u"), i);
        execute(f, OP_NODE_PUT, list, lines);
        struct wire_request guarding = request_of(OP_NODE_SET_ACL, ++f->tag, 0);
        guarding.caller.client = WRITER;
        guarding.name = bytes_of(name, strlen(name));
        guarding.acl[LEASE_READ] = bytes_of(list + strlen(W("acl/")), i < 10 ? 1 : 2);
        submit(f->cell, 0, &guarding);
        (void)await(f, f->tag);
        assert_int_equal(outcome_of(f->cell, f->tag), SERVICE_DONE);
    }
    /* A write builds the index of a list.  After a load, the first check must read the list. */
    pass(f->cell, 5000);
    replica_stop(&f->cell->replica[0]);
    replica_start(f->cell, 0);
    f->s = f->cell->replica[0].s;
    assert_int_equal(await_master(f->cell), 0);
}

/* A stage reads one such list. */
static void long_access_lists_count(void **state)
{
    (void)state;
    enum { FILES = 24, STAGES = 4 };
    struct fanout *f = fanout_start();
    guard_files(f, FILES, "nobody");
    f->filtered = true;
    add(f, 0, 10, watch_of_files(WIRE_SCOPE_CHILDREN));
    (void)await(f, write_together(f, WRITER, FILES, 0));
    const uint32_t turns = f->turns;
    finish(f);
    assert_in_range(f->turns - turns, FILES / STAGES, 2 * FILES);
    fanout_free(f);
}

static void long_access_lists_refuse_no_page(void **state)
{
    (void)state;
    enum { FILES = 24 };
    struct fanout *f = fanout_start();
    guard_files(f, FILES, "p");
    char names[FILES][32];
    struct wire_watch watches[FILES];
    for (uint32_t i = 0; i < FILES; i++) {
        snprintf(names[i], sizeof names[i], W("d/%u"), i);
        watches[i] = watch_of(i, names[i], WIRE_SCOPE_NODE, WIRE_WATCHED_ALL);
    }
    struct wire_request adding = request_of(OP_WATCH_ADD, ++f->tag, 0);
    adding.watches = watches;
    adding.watches_count = FILES;
    submit(f->cell, 0, &adding);
    (void)await(f, f->tag);
    assert_int_equal(outcome_of(f->cell, f->tag), SERVICE_DONE);
    fanout_free(f);
}

static void history_is_replayed(void **state)
{
    (void)state;
    struct fanout *f = fanout_start();
    struct wire_watch watch = watch_of_files(WIRE_SCOPE_SUBTREE);
    watch.from = f->revision;
    (void)await(f, write_together(f, WRITER, LEASE_TXN_MAX, 0));
    add_file(f, OTHER, 1, 9999, LEASE_ANY);
    add(f, 0, 4000, watch);
    assert_other_is_served(f, /* delay= */ 0);
    finish(f);
    assert_int_equal(f->clients[0].events, 4000 * (LEASE_TXN_MAX + 1));
    fanout_free(f);
}

static void a_watch_joins_a_change_that_is_partly_reported(void **state)
{
    (void)state;
    enum { WATCHES = 40000 };
    struct fanout *f = fanout_start();
    const uint64_t from = f->revision;
    add_file(f, 0, WATCHES, 0, LEASE_ANY);
    execute(f, OP_NODE_PUT, W("d/0"), "");
    add_file(f, 0, 1, 0, from);
    assert_in_range(f->clients[0].events, 1, WATCHES - 1);
    finish(f);
    assert_int_equal(f->clients[0].events, WATCHES + 1);
    fanout_free(f);
}

/* As after a fail-over.  The work is far from clients times changes. */
static void resuming_clients_share_the_search(void **state)
{
    (void)state;
    enum { CLIENTS = 400, CHANGES = 40000 };
    struct fanout *f = fanout_start();
    const uint64_t from = f->revision;
    write_each(f, CHANGES - CLIENTS, CLIENTS, 10);
    write_each(f, CLIENTS, 0, CLIENTS);
    static char names[CLIENTS][32];
    for (uint32_t client = 0; client < CLIENTS; client++) {
        snprintf(names[client], sizeof names[client], W("d/%u"), client);
        struct wire_watch watch =
            watch_of(0, names[client], WIRE_SCOPE_NODE, WIRE_WATCHED_ALL);
        watch.from = from + client;
        f->clients[client].watches = calloc(1, sizeof(struct expected_watch));
        f->clients[client].watches[0] =
            (struct expected_watch){.set = true, .file = (int)client};
        f->clients[client].count = 1;
        struct wire_request adding = request_of(OP_WATCH_ADD, ++f->tag, 0);
        adding.caller.client = client;
        adding.watches = &watch;
        adding.watches_count = 1;
        submit(f->cell, 0, &adding);
        (void)request(f, OP_NODE_GET, client, names[client], NULL);
    }
    finish(f);
    for (uint32_t client = 0; client < CLIENTS; client++) {
        assert_int_equal(f->clients[client].events, 1);
    }
    assert_int_equal(f->cell->answers_count, 1 + 2 * CLIENTS);
    assert_in_range(f->steps, CHANGES, CLIENTS * CHANGES / 5);
    fanout_free(f);
}

/* ------------------------------------------------------------------ replies */

static void a_reply_waits_and_a_keepalive_does_not(void **state)
{
    (void)state;
    struct fanout *f = fanout_start();
    open_session(f->cell, 0, ++f->tag, 11);
    execute(f, OP_NODE_PUT, W("d/9"), "before");
    add(f, 1, 5000, watch_of_files(WIRE_SCOPE_CHILDREN));
    (void)await(f, write_together(f, WRITER, 8, 0));
    const uint64_t revision = f->revision;
    const uint64_t get = request(f, OP_NODE_GET, 1, W("d/9"), NULL);
    const uint64_t list = request(f, OP_NODE_LIST, 1, W("d"), NULL);
    keepalive(f->cell, 0, ++f->tag, 11);
    assert_in_range(await(f, f->tag), 1, 2);
    execute(f, OP_NODE_DELETE, W("d/9"), NULL);
    execute(f, OP_NODE_PUT, W("d/8"), "after!");
    assert_null(answer_to(f->cell, get));

    (void)await(f, list);
    assert_string_equal(answer_to(f->cell, get)->content, "before");
    assert_string_equal(f->listed, "9");
    assert_int_equal(f->clients[1].events, 5000 * 8);
    assert_int_equal(f->clients[1].revision, revision); /* Later events follow the reply. */
    finish(f);
    assert_int_equal(f->clients[1].gaps, 0);
    fanout_free(f);
}

static void a_reply_that_waits_through_a_pause_has_no_age(void **state)
{
    (void)state;
    for (int pauses = 0; pauses < 2; pauses++) {
        struct fanout *f = fanout_start();
        add(f, 1, 5000, watch_of_files(WIRE_SCOPE_CHILDREN));
        (void)await(f, write_together(f, WRITER, 8, 0));
        struct wire_request get = request_of(OP_NODE_GET, ++f->tag, 0);
        get.caller.client = 1;
        get.name = bytes_of(W("d/0"), strlen(W("d/0")));
        get.level = WIRE_STALE;
        submit(f->cell, 0, &get);
        step(f);
        assert_null(answer_to(f->cell, get.caller.tag));
        if (pauses == 1) {
            service_paused(f->s, f->cell->now_ms);
        }
        (void)await(f, get.caller.tag);
        assert_int_equal(answer_to(f->cell, get.caller.tag)->reply.has_age, pauses == 0);
        fanout_free(f);
    }
}

static void a_reply_that_waits_too_long_follows_gaps(void **state)
{
    (void)state;
    enum { WATCHES = 5000 };
    uint32_t events[2];
    for (uint32_t late = 0; late < 2; late++) {
        struct fanout *f = fanout_start();
        add(f, 1, WATCHES, watch_of_files(WIRE_SCOPE_CHILDREN));
        const uint64_t tag = write_together(f, 1, LEASE_TXN_MAX, 0);
        step(f);
        step(f);
        for (uint32_t i = 0; late && i < 10; i++) {
            f->cell->now_ms += 100;
            step(f);
        }
        (void)await(f, tag);
        assert_int_equal(outcome_of(f->cell, tag), SERVICE_DONE);
        assert_int_equal(f->clients[1].gaps, WATCHES);
        events[late] = f->clients[1].events;
        assert_in_range(events[late], WATCHES, 20 * WATCHES);
        finish(f);
        fanout_free(f);
    }
    assert_true(events[1] < events[0]);
}

static void assert_delayed_replies_end_at(size_t limit_mib, uint64_t free_mib)
{
    static char large[LEASE_CONTENT_MAX];
    memset(large, 'x', sizeof large - 1);
    struct fanout *f = fanout_start();
    add_file(f, 1, 1, 0, LEASE_ANY);
    service_slow(f->s, 1, true);
    execute(f, OP_NODE_PUT, W("d/0"), large);
    const size_t allocated = f->cell->allocated;
    const uint64_t first = f->tag + 1;
    service_set_free(f->s, PAXOS_MEMORY_LOW, free_mib << 20);
    while (f->clients[1].ends == 0) {
        assert_null(answer_to(f->cell, first));
        assert_in_range(f->cell->allocated, 0, allocated + ((limit_mib + 1) << 20));
        (void)request(f, OP_NODE_GET, 1, W("d/0"), NULL);
        step(f);
    }
    settle(f->cell);
    for (uint64_t tag = first; tag <= f->tag; tag++) {
        assert_int_equal(outcome_of(f->cell, tag), SERVICE_DONE);
    }
    assert_int_equal(status_of(f->cell, 0).report.watches, 0);

    /* The connection is still slow. */
    add_file(f, 1, 1, 0, LEASE_ANY);
    execute(f, OP_NODE_PUT, W("d/0"), "");
    assert_int_equal(f->clients[1].events, 0);
    service_slow(f->s, 1, false);
    finish(f);
    fanout_free(f);
}

static void delayed_replies_have_a_limit(void **state)
{
    (void)state;
    assert_delayed_replies_end_at(/* limit_mib= */ 24, /* free_mib= */ 1000);
    assert_delayed_replies_end_at(/* limit_mib= */ 5, /* free_mib= */ 40);
}

/* --------------------------------------------------------------------- ends */

static void watches_end_over_several_turns(void **state)
{
    (void)state;
    enum { WATCHES = 3 * FORGET_TURN };
    for (int deposed = 0; deposed < 2; deposed++) {
        struct fanout *f = fanout_start();
        add(f, 1, WATCHES, watch_of_files(WIRE_SCOPE_SUBTREE));
        const uint64_t tag = write_together(f, 1, LEASE_TXN_MAX, 0);
        step(f);
        step(f);
        if (deposed) {
            service_hand_over(f->s, f->cell->now_ms);
            (void)await(f, tag);
            assert_int_equal(outcome_of(f->cell, tag), SERVICE_DONE);
            assert_int_equal(f->clients[1].ends, 1);
        } else {
            service_disconnected(f->s, 1);
            forget_watches(&f->clients[1]);
            step(f);
        }
        assert_int_equal(status_of(f->cell, 0).report.watches, WATCHES - FORGET_TURN);
        finish(f);
        assert_int_equal(status_of(f->cell, 0).report.watches, 0);
        assert_int_equal(answer_to(f->cell, tag) != NULL, deposed);
        fanout_free(f);
    }
}

/* One watch reaches back to the floor, which then rises.  The others have missed nothing. */
static void only_a_resumed_watch_gets_the_gap(void **state)
{
    (void)state;
    struct fanout *f = fanout_new(256 * 1024);
    add_file(f, 1, 10, 7, LEASE_ANY);
    write_each(f, 6000, 0, 1);
    service_slow(f->s, 1, true);
    add_file(f, 1, 1, 8, lease_history_floor(service_state(f->s)));
    write_each(f, 1000, 0, 1);
    service_slow(f->s, 1, false);
    finish(f);
    assert_int_equal(f->clients[1].gaps, 1);
    fanout_free(f);
}

/* ------------------------------------------------------------------- chance */

static void remove_some(struct fanout *f, struct rng *rng, uint64_t client)
{
    struct expected_client *c = &f->clients[client];
    uint64_t ids[WIRE_WATCHES_MAX];
    struct wire_request removing = request_of(OP_WATCH_REMOVE, ++f->tag, 0);
    removing.caller.client = client;
    removing.removed_watches = ids;
    for (uint64_t id = rng_below(rng, c->count + 1);
         id < c->count && removing.unwatch_count < WIRE_WATCHES_MAX; id++) {
        ids[removing.unwatch_count++] = id;
        c->watches[id].set = false;
    }
    submit(f->cell, 0, &removing);
}

static void act(struct fanout *f, struct rng *rng, uint32_t clients)
{
    const uint64_t client = rng_below(rng, clients);
    const uint32_t many = 1 + (uint32_t)rng_below(rng, rng_below(rng, 4) == 0 ? 1000 : 3);
    const uint64_t back = rng_below(rng, 2) == 0 ? rng_below(rng, 3) : rng_below(rng, 9000);
    const uint64_t from = back < f->revision ? f->revision - back : f->revision;
    struct wire_watch watch = watch_of_files(WIRE_SCOPE_CHILDREN);
    watch.from = f->revision - (back < 3 && back < f->revision ? back : 0);
    switch (rng_below(rng, 12)) {
    case 0:
        add(f, client, 1 + many / 30, watch);
        break;
    case 1:
    case 2:
        add_file(f, client, many, (int)rng_below(rng, 20), from);
        break;
    case 3:
        remove_some(f, rng, client);
        break;
    case 4:
        (void)write_together(f, client, 1 + (uint32_t)rng_below(rng, LEASE_TXN_MAX), 0);
        break;
    case 5:
        write_each(f, 1 + (uint32_t)rng_below(rng, 700), 100, 2);
        break;
    case 6:
    case 7:
        (void)request(f, OP_NODE_GET, client, W("d/0"), NULL);
        break;
    case 8:
        service_slow(f->s, client, rng_below(rng, 3) == 0);
        break;
    case 9:
        f->cell->now_ms += rng_below(rng, 400);
        step(f);
        break;
    default:
        step(f);
    }
}

static void by_chance(void **state)
{
    (void)state;
    uint32_t seen[WATCHER_GONE + 1] = {0};
    uint32_t delays = 0, gaps = 0;
    for (uint64_t seed = 1; seed <= 6; seed++) {
        struct rng rng = {seed};
        const uint32_t clients = seed % 2 == 0 ? 3 : 24;
        struct fanout *f = fanout_new(seed % 3 == 0 ? 200 * 1024 : 8 * 1024 * 1024);
        for (uint32_t i = 0; i < 300; i++) {
            act(f, &rng, clients);
            if (i % 16 == 0) {
                service_check(f->s);
            }
        }
        for (uint32_t client = 0; client < clients; client++) {
            service_slow(f->s, client, false);
            gaps += f->clients[client].gaps;
        }
        finish(f);
        for (int at = 0; at <= WATCHER_GONE; at++) {
            seen[at] += f->seen[at];
        }
        delays += f->delays;
        fanout_free(f);
    }
    assert_true(seen[WATCHER_QUEUED] > 0 && seen[WATCHER_PAUSED] > 0 && delays > 0 && gaps > 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_event_arrives_and_others_go_first),
        cmocka_unit_test(many_small_writes),
        cmocka_unit_test(a_large_session_ends),
        cmocka_unit_test(watches_of_other_kinds_count),
        cmocka_unit_test(long_access_lists_count),
        cmocka_unit_test(long_access_lists_refuse_no_page),
        cmocka_unit_test(history_is_replayed),
        cmocka_unit_test(a_watch_joins_a_change_that_is_partly_reported),
        cmocka_unit_test(resuming_clients_share_the_search),
        cmocka_unit_test(a_reply_waits_and_a_keepalive_does_not),
        cmocka_unit_test(a_reply_that_waits_through_a_pause_has_no_age),
        cmocka_unit_test(a_reply_that_waits_too_long_follows_gaps),
        cmocka_unit_test(delayed_replies_have_a_limit),
        cmocka_unit_test(watches_end_over_several_turns),
        cmocka_unit_test(only_a_resumed_watch_gets_the_gap),
        cmocka_unit_test(by_chance),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
