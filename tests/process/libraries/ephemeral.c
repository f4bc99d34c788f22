/* SPDX-License-Identifier: Apache-2.0
 *
 * ephemeral.c -- uses ephemeral locks, `parents` and `replace` through liblockd, as a user's
 * program does, for test_ephemeral_library.py.
 *
 *     ephemeral SCENARIO DIRECTORY [DIRECTORY]
 *
 * The directories don't exist yet.  Where a scenario can stand a disturbance, the program prints a
 * line, and waits until the test has answered with one.
 */
#include <lockd.h>

#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { PATIENCE_MS = 60000, NAME_SIZE = 128, HOUR_MS = 3600 * 1000, CACHE_READS_MAX = 1000 };

#define CHECK(condition) check((condition), #condition, __LINE__)
#define EXPECT(call, expected) expect((call), (expected), __LINE__)
#define OK(call) EXPECT(call, LOCKD_OK)
#define OP(...) ((struct lockd_op){.size = sizeof(struct lockd_op), __VA_ARGS__})
#define LOCK(...)                                                                              \
    (&(struct lockd_lock_options){.size = sizeof(struct lockd_lock_options), __VA_ARGS__})
#define EPHEMERAL LOCK(.ephemeral = true, .parents = true)
#define REGISTRATION(text)                                                                     \
    (&(struct lockd_open_options){.size = sizeof(struct lockd_open_options),                   \
                                  .create = LOCKD_FILE, .ephemeral = true, .replace = true,    \
                                  .parents = true, .content = (text), .content_size = strlen(text)})

static struct lockd_client *client;
static struct lockd_session *one, *two;
/* `name` is TOP/a/b, and `other` is the same below the second directory. */
static const char *top, *other_top;
static char name[NAME_SIZE], other[NAME_SIZE];

/* ------------------------------------------------------------------- helpers */

static void check(bool holds, const char *condition, int line)
{
    if (!holds) {
        fprintf(stderr, "line %d: %s doesn't hold\n", line, condition);
        exit(EXIT_FAILURE);
    }
}

static void expect(enum lockd_rc rc, enum lockd_rc expected, int line)
{
    if (rc != expected) {
        fprintf(stderr, "line %d: %s\n", line,
                rc == LOCKD_E_INVALID ? lockd_invalid_reason() : lockd_strerror(rc));
        exit(EXIT_FAILURE);
    }
}

static void be_disturbed(void)
{
    CHECK(puts("disturb") >= 0 && fflush(stdout) == 0 && getchar() == '\n');
}

/* Reads through the cache of `session`, unless that is NULL. */
static bool exists_for(struct lockd_session *session, const char *node)
{
    const struct lockd_read_options options = {.size = sizeof options, .session = session};
    const enum lockd_rc rc = lockd_stat_node(client, node, &options, PATIENCE_MS, NULL);
    CHECK(rc == LOCKD_OK || rc == LOCKD_E_NO_NODE);
    return rc == LOCKD_OK;
}

static bool exists(const char *node)
{
    return exists_for(/* session= */ NULL, node);
}

static bool contains(const char *node, const char *text)
{
    struct lockd_answer *answer = NULL;
    OK(lockd_get(client, node, NULL, PATIENCE_MS, &answer));
    const bool is_equal = strcmp(answer->content, text) == 0;
    lockd_answer_free(answer);
    return is_equal;
}

/* An asynchronous call.  `answer` is set once `ended` has been posted. */
struct pending {
    sem_t ended;
    struct lockd_answer *answer;
};

static void on_done(void *context, const struct lockd_answer *answer)
{
    struct pending *p = context;
    p->answer = lockd_answer_keep(answer);
    sem_post(&p->ended);
}

/* Returns once the cell has queued the acquire: the session's calls take effect in order. */
static struct lockd_lock *queue_up(struct lockd_session *session, struct pending *p)
{
    static const char second_task;
    struct lockd_lock *lock = NULL;
    CHECK(sem_init(&p->ended, 0, 0) == 0);
    OK(lockd_acquire_async(session, name,
                           LOCK(.ephemeral = true, .parents = true, .owner = &second_task),
                           LOCKD_FOR_EVER, on_done, p, &lock));
    OK(lockd_put(client, session, name, "", 0, LOCKD_ANY, PATIENCE_MS, NULL));
    return lock;
}

static void await_grant(struct pending *p)
{
    CHECK(sem_wait(&p->ended) == 0);
    OK(p->answer->rc);
    lockd_answer_free(p->answer);
}

static void await_leader(struct lockd_observer *observer, uint64_t token, const char *value)
{
    for (bool found = false; !found;) {
        struct lockd_leader *leader = NULL;
        OK(lockd_observer_next(observer, PATIENCE_MS, &leader));
        OK(leader->rc);
        found = leader->token == token;
        CHECK(found ? strcmp(leader->value, value) == 0 : leader->token == 0);
        lockd_leader_free(leader);
    }
}

/* ----------------------------------------------------------------- scenarios */

/* The waiter gets the lock, whatever happens meanwhile.  Nothing remains, and tokens grow. */
static void hand_over(void)
{
    struct lockd_lock *first = NULL, *third = NULL;
    struct pending p;
    OK(lockd_acquire(one, name, EPHEMERAL, PATIENCE_MS, &first));
    const uint64_t first_token = lockd_lock_token(first);
    struct lockd_lock *second = queue_up(two, &p);
    be_disturbed();
    OK(lockd_release(first, PATIENCE_MS));
    await_grant(&p);
    const uint64_t second_token = lockd_lock_token(second);
    CHECK(second_token > first_token && exists(name));
    OK(lockd_release(second, PATIENCE_MS));
    CHECK(!exists(top));
    OK(lockd_acquire(one, name, EPHEMERAL, PATIENCE_MS, &third));
    CHECK(lockd_lock_token(third) > second_token);
    OK(lockd_session_close(one, PATIENCE_MS));
    CHECK(!exists(top));
}

/* The delete takes the directories with it, so the waiter must create them again. */
static void delete_under_a_waiter(void)
{
    struct lockd_lock *first = NULL;
    struct pending p;
    OK(lockd_acquire(one, name, EPHEMERAL, PATIENCE_MS, &first));
    struct lockd_lock *second = queue_up(one, &p);
    OK(lockd_delete(client, one, name, LOCKD_ANY, PATIENCE_MS, NULL));
    await_grant(&p);
    OK(lockd_release(second, PATIENCE_MS));
    CHECK(!exists(top));
}

static void elect(void)
{
    struct lockd_observer *observer = NULL;
    OK(lockd_observe(client, name, NULL, NULL, &observer));
    await_leader(observer, 0, "");
    for (int term = 0; term < 2; term++) {
        struct lockd_lock *lock = NULL;
        OK(lockd_campaign(one, name, "me", 2, EPHEMERAL, PATIENCE_MS, &lock));
        await_leader(observer, lockd_lock_token(lock), "me");
        if (term == 0) {
            be_disturbed();
        }
        OK(lockd_proclaim(lock, "we", 2, PATIENCE_MS));
        await_leader(observer, lockd_lock_token(lock), "we");
        OK(lockd_resign(lock, PATIENCE_MS));
        await_leader(observer, 0, "");
        CHECK(!exists(top));
    }
}

static void watch(void)
{
    const struct lockd_watch_options options = {
        .size = sizeof options,
        .scope = LOCKD_SCOPE_SUBTREE,
        .watched = LOCKD_WATCH_CONTENT | LOCKD_WATCH_LOCK | LOCKD_WATCH_DELETE};
    static const enum lockd_change changes[] = {LOCKD_CREATED, LOCKD_GRANTED, LOCKD_RELEASED,
                                                LOCKD_DELETED};
    struct lockd_watch *w = NULL;
    OK(lockd_watch(client, top, &options, PATIENCE_MS, &w));
    for (int cycle = 0; cycle < 2; cycle++) {
        struct lockd_lock *lock = NULL;
        OK(lockd_acquire(one, name, EPHEMERAL, PATIENCE_MS, &lock));
        OK(lockd_release(lock, PATIENCE_MS));
        for (size_t seen = 0; seen < sizeof changes / sizeof changes[0];) {
            struct lockd_event *event = NULL;
            OK(lockd_watch_next(w, PATIENCE_MS, &event));
            CHECK(event->ephemeral && strncmp(event->name, "/ls/", strlen("/ls/")) == 0);
            CHECK(event->kind == LOCKD_DIRECTORY || event->change == changes[seen++]);
            lockd_event_free(event);
        }
    }
}

static void fill_cache(const char *node)
{
    const struct lockd_read_options options = {.size = sizeof options, .session = two};
    bool cached = false;
    for (int reads = 0; !cached; reads++) {
        struct lockd_answer *answer = NULL;
        (void)lockd_stat_node(client, node, &options, PATIENCE_MS, &answer);
        CHECK(answer != NULL && reads < CACHE_READS_MAX);
        cached = answer->cached;
        lockd_answer_free(answer);
    }
}

/* The absence of `name` can't be cached while its directory is missing. */
static void cache(void)
{
    struct lockd_lock *lock = NULL;
    fill_cache(top);
    OK(lockd_acquire(one, name, EPHEMERAL, PATIENCE_MS, &lock));
    CHECK(exists_for(two, top) && exists_for(two, name));
    fill_cache(top);
    fill_cache(name);
    OK(lockd_release(lock, PATIENCE_MS));
    CHECK(!exists_for(two, top) && !exists_for(two, name));
    fill_cache(top);
    OK(lockd_write(client, one, &OP(.type = LOCKD_PUT, .name = name, .parents = true), PATIENCE_MS,
                   NULL));
    CHECK(exists_for(two, top) && exists_for(two, name));
}

static void replace(void)
{
    struct lockd_handle *old = NULL, *new = NULL;
    OK(lockd_open(one, name, REGISTRATION("old:1"), PATIENCE_MS, &old));
    OK(lockd_open(two, name, REGISTRATION("new:2"), PATIENCE_MS, &new));
    be_disturbed();
    EXPECT(lockd_handle_put(old, "x", 1, /* if_generation= */ 1, PATIENCE_MS, NULL),
           LOCKD_E_CONFLICT);
    OK(lockd_close(old, PATIENCE_MS));
    OK(lockd_session_close(one, PATIENCE_MS));
    CHECK(contains(name, "new:2"));
    OK(lockd_close(new, PATIENCE_MS));
    CHECK(!exists(name) && exists(top));
}

static void commit(void)
{
    const struct lockd_op then[] = {
        OP(.type = LOCKD_PUT, .name = name, .parents = true, .ttl_ms = HOUR_MS),
        OP(.type = LOCKD_CREATE, .name = other, .parents = true),
        OP(.type = LOCKD_CREATE, .name = other),
    };
    struct lockd_txn txn = {.size = sizeof txn, .then = then, .then_count = 3};
    struct lockd_answer *answer = NULL;
    EXPECT(lockd_commit(client, one, &txn, PATIENCE_MS, NULL), LOCKD_E_EXISTS);
    CHECK(!exists(top) && !exists(other_top));
    txn.then_count = 2;
    OK(lockd_commit(client, one, &txn, PATIENCE_MS, NULL));
    CHECK(exists(other));
    OK(lockd_stat_node(client, name, NULL, PATIENCE_MS, &answer));
    CHECK(answer->ttl_left_ms > HOUR_MS - PATIENCE_MS && answer->ttl_left_ms <= HOUR_MS);
    lockd_answer_free(answer);
}

/* In a group, a write that depends on a lock in another cell becomes a transaction. */
static void guard(void)
{
    struct lockd_lock *lock = NULL;
    OK(lockd_acquire(one, name, EPHEMERAL, PATIENCE_MS, &lock));
    OK(lockd_write(client, one,
                   &OP(.type = LOCKD_PUT, .name = other, .parents = true, .if_lock = lock),
                   PATIENCE_MS, NULL));
    OK(lockd_release(lock, PATIENCE_MS));
    CHECK(exists(other) && !exists(top));
}

static void put(void)
{
    OK(lockd_write(client, one, &OP(.type = LOCKD_PUT, .name = name, .parents = true), PATIENCE_MS,
                   NULL));
}

/* For a cell below level 10. */
static void unsupported(void)
{
    const struct lockd_op op = OP(.type = LOCKD_PUT, .name = top, .parents = true);
    const struct lockd_txn txn = {.size = sizeof txn, .then = &op, .then_count = 1};
    struct lockd_answer *answers[3] = {NULL};
    struct lockd_handle *handle = NULL;
    struct lockd_lock *lock = NULL;
    struct pending p;
    CHECK(sem_init(&p.ended, 0, 0) == 0);
    EXPECT(lockd_write(client, one, &op, PATIENCE_MS, &answers[0]), LOCKD_E_INVALID);
    EXPECT(lockd_commit(client, one, &txn, PATIENCE_MS, &answers[1]), LOCKD_E_INVALID);
    OK(lockd_acquire_async(one, top, LOCK(.ephemeral = true), LOCKD_FOR_EVER, on_done, &p, NULL));
    CHECK(sem_wait(&p.ended) == 0);
    answers[2] = p.answer;
    for (size_t i = 0; i < sizeof answers / sizeof answers[0]; i++) {
        CHECK(answers[i]->rc == LOCKD_E_INVALID && answers[i]->unsupported);
        lockd_answer_free(answers[i]);
    }
    EXPECT(lockd_open(one, top, REGISTRATION("x"), PATIENCE_MS, &handle), LOCKD_E_INVALID);
    EXPECT(lockd_campaign(one, top, "x", 1, EPHEMERAL, PATIENCE_MS, &lock), LOCKD_E_INVALID);
    CHECK(strstr(lockd_invalid_reason(), "upgrade") != NULL && !exists(top));
    OK(lockd_acquire(one, top, LOCK(.create = true), PATIENCE_MS, &lock));
}

int main(int argc, char **argv)
{
#define SCENARIO(function) {#function, function}
    static const struct {
        const char *name;
        void (*run)(void);
    } scenarios[] = {SCENARIO(hand_over), SCENARIO(delete_under_a_waiter), SCENARIO(elect),
                     SCENARIO(watch),     SCENARIO(cache), SCENARIO(replace), SCENARIO(commit),
                     SCENARIO(guard),     SCENARIO(put),   SCENARIO(unsupported)};
    const struct lockd_client_options options = {.size = sizeof options, .environment = true};
    CHECK(argc == 3 || argc == 4);
    const struct lockd_session_options of_two = {.size = sizeof of_two,
                                                 .cache = strcmp(argv[1], "cache") == 0};
    const struct lockd_session_options of_one = {.size = sizeof of_one};
    top = argv[2];
    other_top = argv[argc - 1];
    snprintf(name, sizeof name, "%s/a/b", top);
    snprintf(other, sizeof other, "%s/a/b", other_top);
    OK(lockd_client_new(&options, &client));
    OK(lockd_client_start(client));
    OK(lockd_session_open(client, &of_one, PATIENCE_MS, &one));
    OK(lockd_session_open(client, &of_two, PATIENCE_MS, &two));
    for (size_t i = 0; i < sizeof scenarios / sizeof scenarios[0]; i++) {
        if (strcmp(argv[1], scenarios[i].name) == 0) {
            scenarios[i].run();
            lockd_client_free(client);
            return EXIT_SUCCESS;
        }
    }
    fprintf(stderr, "there is no scenario %s\n", argv[1]);
    return EXIT_FAILURE;
}
