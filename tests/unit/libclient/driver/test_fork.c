/* SPDX-License-Identifier: Apache-2.0
 *
 * test_fork.c -- clients of programs that fork.  The parent's client is not disturbed, and the
 * child's copy refuses every call.
 */
#include "tests/unit/libclient/driver/server.h"

#include "libclient/driver/client.h"

#include <dlfcn.h>
#include <netdb.h>
#include <semaphore.h>
#include <signal.h>
#include <sys/syscall.h>

#define F "/ls/local/f"

enum { TURNS_MAX = 1000, CHILD_S_MAX = 60 };

/* ------------------------------------------------------------------- children */

/* A child that only holds copies of all descriptors. */
struct idle_child {
    pid_t pid;
    int life; /* Closing it ends the child. */
};

static struct idle_child start_idle_child(void)
{
    int ends[2];
    assert_int_equal(pipe(ends), 0);
    const pid_t pid = fork();
    if (pid == 0) {
        char byte;
        close(ends[1]);
        _exit(read(ends[0], &byte, 1) == 0 ? 0 : 1);
    }
    assert_true(pid > 0);
    close(ends[0]);
    return (struct idle_child){.pid = pid, .life = ends[1]};
}

static void assert_child_succeeds(pid_t pid)
{
    int status = -1;
    assert_int_equal(waitpid(pid, &status, 0), pid);
    assert_int_equal(status, 0);
}

static void end_idle_child(struct idle_child child)
{
    close(child.life);
    assert_child_succeeds(child.pid);
}

/* --------------------------------------------------------------------- parents */

static void count_done(void *context, const struct lockd_answer *answer)
{
    atomic_int *count = context;
    assert_int_equal(answer->rc, LOCKD_OK);
    (*count)++;
}

static void drive(struct lockd_client *client, const atomic_int *count, int least)
{
    while (*count < least) {
        struct pollfd ready = {.fd = lockd_fd(client), .events = POLLIN};
        assert_int_equal(poll(&ready, 1, 10000), 1);
        lockd_process(client);
    }
}

static struct lockd_session *open_by_hand(struct lockd_client *client)
{
    struct lockd_session *session = NULL;
    atomic_int count = 0;
    assert_int_equal(
        lockd_session_open_async(client, NULL, 10000, count_done, &count, &session), LOCKD_OK);
    drive(client, &count, 1);
    return session;
}

static void put_by_hand(struct lockd_client *client, struct lockd_session *session)
{
    atomic_int count = 0;
    assert_int_equal(
        lockd_put_async(client, session, F, "x", 1, LOCKD_ANY, 10000, count_done, &count),
        LOCKD_OK);
    drive(client, &count, 1);
}

/* The descriptor must stop being readable once there is nothing left to do. */
static void assert_comes_to_rest(struct lockd_client *client)
{
    for (int i = 0; i < TURNS_MAX; i++) {
        struct pollfd ready = {.fd = lockd_fd(client), .events = POLLIN};
        if (poll(&ready, 1, 0) == 0) {
            return;
        }
        lockd_process(client);
    }
    fail_msg("the client still has something to do after %d turns", TURNS_MAX);
}

static void test_connection_lost_while_a_child_lives(void **state)
{
    (void)state;
    struct server s;
    server_start(&s);
    struct lockd_client *client = client_of(&s, "127.0.0.1");
    struct lockd_session *session = open_by_hand(client);
    const struct idle_child child = start_idle_child();
    s.hang_up = true;
    put_by_hand(client, session);
    assert_int_equal(s.connections, 2);
    assert_comes_to_rest(client);
    end_idle_child(child);
    lockd_client_free(client);
    server_stop(&s);
}

/* The server serves one connection at a time.  So the second client gets an answer only if the
 * first one's connection has ended. */
static void test_client_freed_while_a_child_lives(void **state)
{
    (void)state;
    struct server s;
    server_start(&s);
    struct lockd_client *client = client_of(&s, "127.0.0.1");
    (void)open_by_hand(client);
    const struct idle_child child = start_idle_child();
    lockd_client_free(client);
    client = client_of(&s, "127.0.0.1");
    (void)open_by_hand(client);
    end_idle_child(child);
    lockd_client_free(client);
    server_stop(&s);
}

/* -------------------------------------------------------------------- resolver */

typedef int look_up(const char *host, const char *port, const struct addrinfo *hints,
                    struct addrinfo **ret_list);

static atomic_int names_asked;
static sem_t first_name_known;

/* Replaces the C library's function.  "cell.test" is this host.  Its first lookup blocks until
 * `first_name_known`. */
int getaddrinfo(const char *host, const char *port, const struct addrinfo *hints,
                struct addrinfo **ret_list)
{
    look_up *real = NULL;
    *(void **)&real = dlsym(RTLD_NEXT, "getaddrinfo");
    const bool is_name = strcmp(host, "cell.test") == 0;
    if (is_name && (hints->ai_flags & AI_NUMERICHOST) != 0) {
        return EAI_NONAME;
    }
    if (is_name && names_asked++ == 0) {
        sem_wait(&first_name_known);
    }
    return real(is_name ? "127.0.0.1" : host, port, hints, ret_list);
}

static int count_threads(void)
{
    char line[100];
    int count = 0;
    FILE *file = fopen("/proc/self/status", "re");
    assert_non_null(file);
    while (count == 0 && fgets(line, sizeof line, file) != NULL) {
        (void)sscanf(line, "Threads: %d", &count);
    }
    fclose(file);
    return count;
}

static void test_lookup_abandoned_while_a_child_lives(void **state)
{
    (void)state;
    struct server s;
    char endpoints[64];
    struct lockd_client *client = NULL;
    struct lockd_session *session = NULL;
    atomic_int count = 0;
    server_start(&s);
    assert_int_equal(sem_init(&first_name_known, 0, 0), 0);
    const int threads = count_threads();
    snprintf(endpoints, sizeof endpoints, "cell.test:%u", (unsigned)s.port);
    const struct lockd_client_options options = {
        .size = sizeof options, .endpoints = endpoints, .connect_ms = 50};
    assert_int_equal(lockd_client_new(&options, &client), LOCKD_OK);
    assert_int_equal(
        lockd_session_open_async(client, NULL, 10000, count_done, &count, &session), LOCKD_OK);
    while (names_asked == 0) {
        lockd_process(client);
    }
    const struct idle_child child = start_idle_child();
    drive(client, &count, 1);
    sem_post(&first_name_known);
    while (count_threads() > threads) {
        usleep(1000);
    }
    assert_comes_to_rest(client);
    end_idle_child(child);
    lockd_client_free(client);
    server_stop(&s);
    sem_destroy(&first_name_known);
}

/* ----------------------------------------------------------- calls in a child */

/* For children, where a failed cmocka assertion would continue with the next test. */
static void expect(bool is_so, int line)
{
    if (!is_so) {
        dprintf(STDERR_FILENO, "# a child fails in line %d\n", line);
        _exit(1);
    }
}

#define EXPECT(is_so) expect((is_so), __LINE__)
#define EXPECT_REFUSED(call) expect((call) == LOCKD_E_FORKED, __LINE__)

/* Like fork().  SIGALRM ends a child that hangs. */
static pid_t fork_briefly(void)
{
    const pid_t pid = fork();
    if (pid == 0) {
        sigset_t signals; /* A client's thread blocks all of them. */
        sigemptyset(&signals);
        pthread_sigmask(SIG_SETMASK, &signals, NULL);
        alarm(CHILD_S_MAX);
    }
    return pid;
}

/* A client with one object of each kind. */
struct all {
    struct lockd_client *client;
    struct lockd_session *session;
    struct lockd_lock *lock;
    struct lockd_handle *handle;
    struct lockd_watch *watch;
    struct lockd_observer *observer;
};

static void await(struct lockd_client *client, const atomic_int *count, int least)
{
    if (!client->threaded) {
        drive(client, count, least);
    }
    while (*count < least) {
        usleep(1000);
    }
}

static struct all make_all(const struct server *s, bool threaded)
{
    const struct lockd_session_options caching = {.size = sizeof caching, .cache = true};
    struct all a = {.client = client_of(s, "127.0.0.1")};
    atomic_int count = 0;
    if (threaded) {
        assert_int_equal(lockd_client_start(a.client), LOCKD_OK);
    }
    assert_int_equal(
        lockd_session_open_async(a.client, &caching, 10000, count_done, &count, &a.session),
        LOCKD_OK);
    await(a.client, &count, 1);
    const struct lockd_read_options read = {.size = sizeof read, .session = a.session};
    assert_int_equal(
        lockd_acquire_async(a.session, F, NULL, 10000, count_done, &count, &a.lock), LOCKD_OK);
    assert_int_equal(lockd_open_async(a.session, F, NULL, 10000, count_done, &count, &a.handle),
                     LOCKD_OK);
    assert_int_equal(lockd_watch_async(a.client, F, NULL, 10000, count_done, &count, &a.watch),
                     LOCKD_OK);
    assert_int_equal(lockd_observe(a.client, F, NULL, NULL, &a.observer), LOCKD_OK);
    assert_int_equal(lockd_get_async(a.client, F, &read, 10000, count_done, &count), LOCKD_OK);
    await(a.client, &count, 5);
    assert_true(lockd_lock_held(a.lock));
    return a;
}

static void never_done(void *context, const struct lockd_answer *answer)
{
    (void)context;
    (void)answer;
    EXPECT(false);
}

static void expect_asynchronous_refused(const struct all *a)
{
    const struct lockd_read_options read = {.size = sizeof read, .session = a->session};
    const struct lockd_acl acl = {.read = ""};
    const struct lockd_op guarded = {
        .size = sizeof guarded, .type = LOCKD_PUT, .name = F, .if_lock = a->lock};
    const struct lockd_txn txn = {.size = sizeof txn, .then = &guarded, .then_count = 1};
    struct lockd_session *session = NULL;
    struct lockd_lock *lock = NULL;
    struct lockd_handle *handle = NULL;
    struct lockd_watch *watch = NULL;
    struct lockd_observer *observer = NULL;
    lockd_done *done = never_done;
    EXPECT_REFUSED(lockd_session_open_async(a->client, NULL, 1000, done, NULL, &session));
    EXPECT_REFUSED(lockd_session_close_async(a->session, 1000, done, NULL));
    EXPECT_REFUSED(lockd_acquire_async(a->session, F, NULL, 1000, done, NULL, &lock));
    EXPECT_REFUSED(lockd_acquire_cancel(a->lock));
    EXPECT_REFUSED(lockd_release_async(a->lock, 1000, done, NULL));
    EXPECT_REFUSED(lockd_check_async(a->client, F ":exclusive:7", 1000, done, NULL));
    EXPECT_REFUSED(lockd_campaign_async(a->session, F, "", 0, NULL, 1000, done, NULL, &lock));
    EXPECT_REFUSED(lockd_proclaim_async(a->lock, "", 0, 1000, done, NULL));
    EXPECT_REFUSED(lockd_resign_async(a->lock, 1000, done, NULL));
    EXPECT_REFUSED(lockd_observe(a->client, F, NULL, NULL, &observer));
    EXPECT_REFUSED(lockd_get_async(a->client, F, &read, 1000, done, NULL));
    EXPECT_REFUSED(lockd_stat_node_async(a->client, F, &read, 1000, done, NULL));
    EXPECT_REFUSED(lockd_list_async(a->client, F, NULL, 0, NULL, 1000, done, NULL));
    EXPECT_REFUSED(
        lockd_put_async(a->client, a->session, F, "", 0, LOCKD_ANY, 1000, done, NULL));
    EXPECT_REFUSED(lockd_write_async(a->client, NULL, &guarded, 1000, done, NULL));
    EXPECT_REFUSED(lockd_commit_async(a->client, a->session, &txn, 1000, done, NULL));
    EXPECT_REFUSED(lockd_create_async(a->client, NULL, F, LOCKD_FILE, 1000, done, NULL));
    EXPECT_REFUSED(lockd_delete_async(a->client, NULL, F, LOCKD_ANY, 1000, done, NULL));
    EXPECT_REFUSED(lockd_locks_async(a->client, F, 0, 1000, done, NULL));
    EXPECT_REFUSED(lockd_get_acl_async(a->client, F, NULL, 1000, done, NULL));
    EXPECT_REFUSED(lockd_set_acl_async(a->client, NULL, F, &acl, LOCKD_ANY, 1000, done, NULL));
    EXPECT_REFUSED(lockd_open_async(a->session, F, NULL, 1000, done, NULL, &handle));
    EXPECT_REFUSED(lockd_close_async(a->handle, 1000, done, NULL));
    EXPECT_REFUSED(lockd_handle_get_async(a->handle, &read, 1000, done, NULL));
    EXPECT_REFUSED(lockd_handle_stat_async(a->handle, &read, 1000, done, NULL));
    EXPECT_REFUSED(lockd_handle_put_async(a->handle, "", 0, LOCKD_ANY, 1000, done, NULL));
    EXPECT_REFUSED(lockd_handle_delete_async(a->handle, 1000, done, NULL));
    EXPECT_REFUSED(lockd_handle_acquire_async(a->handle, NULL, 1000, done, NULL, &lock));
    EXPECT_REFUSED(lockd_watch_async(a->client, F, NULL, 1000, done, NULL, &watch));
    EXPECT(session == NULL && lock == NULL && handle == NULL && watch == NULL &&
           observer == NULL);
}

static void expect_synchronous_refused(const struct all *a)
{
    const struct lockd_read_options read = {.size = sizeof read, .session = a->session};
    const struct lockd_acl acl = {.read = ""};
    const struct lockd_op guarded = {
        .size = sizeof guarded, .type = LOCKD_PUT, .name = F, .if_lock = a->lock};
    const struct lockd_txn txn = {.size = sizeof txn, .then = &guarded, .then_count = 1};
    struct lockd_session *session = NULL;
    struct lockd_lock *lock = NULL;
    struct lockd_handle *handle = NULL;
    struct lockd_watch *watch = NULL;
    struct lockd_event *event = NULL;
    struct lockd_leader *leader = NULL;
    struct lockd_answer *answer = NULL;
    bool valid = false;
    EXPECT_REFUSED(lockd_client_start(a->client));
    EXPECT_REFUSED(lockd_session_open(a->client, NULL, 1000, &session));
    EXPECT_REFUSED(lockd_session_close(a->session, 1000));
    EXPECT_REFUSED(lockd_acquire(a->session, F, NULL, 1000, &lock));
    EXPECT_REFUSED(lockd_release(a->lock, 1000));
    EXPECT_REFUSED(lockd_check(a->client, F ":exclusive:7", 1000, &valid));
    EXPECT_REFUSED(lockd_campaign(a->session, F, "", 0, NULL, 1000, &lock));
    EXPECT_REFUSED(lockd_proclaim(a->lock, "", 0, 1000));
    EXPECT_REFUSED(lockd_write(a->client, NULL, &guarded, 1000, &answer));
    EXPECT_REFUSED(lockd_commit(a->client, a->session, &txn, 1000, &answer));
    EXPECT_REFUSED(lockd_resign(a->lock, 1000));
    EXPECT_REFUSED(lockd_observer_next(a->observer, 0, &leader));
    EXPECT_REFUSED(lockd_observer_next(a->observer, LOCKD_FOR_EVER, &leader));
    EXPECT_REFUSED(lockd_get(a->client, F, &read, 1000, &answer));
    EXPECT_REFUSED(lockd_stat_node(a->client, F, &read, 1000, &answer));
    EXPECT_REFUSED(lockd_list(a->client, F, NULL, 0, NULL, 1000, &answer));
    EXPECT_REFUSED(lockd_put(a->client, a->session, F, "", 0, LOCKD_ANY, 1000, &answer));
    EXPECT_REFUSED(lockd_create(a->client, NULL, F, LOCKD_FILE, 1000, &answer));
    EXPECT_REFUSED(lockd_delete(a->client, NULL, F, LOCKD_ANY, 1000, &answer));
    EXPECT_REFUSED(lockd_locks(a->client, F, 0, 1000, &answer));
    EXPECT_REFUSED(lockd_get_acl(a->client, F, NULL, 1000, &answer));
    EXPECT_REFUSED(lockd_set_acl(a->client, NULL, F, &acl, LOCKD_ANY, 1000, &answer));
    EXPECT_REFUSED(lockd_open(a->session, F, NULL, 1000, &handle));
    EXPECT_REFUSED(lockd_close(a->handle, 1000));
    EXPECT_REFUSED(lockd_handle_get(a->handle, &read, 1000, &answer));
    EXPECT_REFUSED(lockd_handle_stat(a->handle, &read, 1000, &answer));
    EXPECT_REFUSED(lockd_handle_put(a->handle, "", 0, LOCKD_ANY, 1000, &answer));
    EXPECT_REFUSED(lockd_handle_delete(a->handle, 1000, &answer));
    EXPECT_REFUSED(lockd_handle_acquire(a->handle, NULL, 1000, &lock));
    EXPECT_REFUSED(lockd_watch(a->client, F, NULL, 1000, &watch));
    EXPECT_REFUSED(lockd_watch_next(a->watch, 0, &event));
    EXPECT_REFUSED(lockd_watch_next(a->watch, LOCKD_FOR_EVER, &event));
    EXPECT(session == NULL && lock == NULL && handle == NULL && watch == NULL &&
           event == NULL && leader == NULL && answer == NULL);
}

/* Accessors must return the same as for a lost session. */
static void expect_nothing_held(const struct all *a)
{
    char trouble[200];
    EXPECT(lockd_session_state(a->session) == LOCKD_EXPIRED);
    EXPECT(lockd_session_valid_for_ms(a->session) == 0);
    EXPECT(lockd_session_id(a->session)[0] == 0);
    EXPECT(!lockd_lock_held(a->lock));
    EXPECT(lockd_lock_valid_for_ms(a->lock) == 0);
    EXPECT(lockd_lock_token(a->lock) == 0);
    EXPECT(lockd_lock_sequencer(a->lock)[0] == 0);
    EXPECT(lockd_lock_next(a->session, NULL) == NULL);
    EXPECT(strcmp(lockd_lock_name(a->lock), F) == 0);
    EXPECT(lockd_handle_instance(a->handle) == 0);
    EXPECT(lockd_handle_next(a->session, NULL) == NULL);
    EXPECT(strcmp(lockd_handle_name(a->handle), F) == 0);
    EXPECT(!lockd_watch_current(a->watch));
    EXPECT(lockd_watch_revision(a->watch) == 0);
    EXPECT(lockd_watch_after(a->client, NULL) == NULL);
    EXPECT(strcmp(lockd_watch_name(a->watch), F) == 0);
    EXPECT(lockd_events(a->client) == 0);
    EXPECT(lockd_timeout_ms(a->client) == -1);
    lockd_client_trouble(a->client, trouble, sizeof trouble);
    EXPECT(strcmp(trouble, lockd_strerror(LOCKD_E_FORKED)) == 0);
}

static void free_all(const struct all *a)
{
    lockd_observer_free(a->observer);
    lockd_watch_free(a->watch);
    lockd_handle_free(a->handle);
    lockd_lock_free(a->lock);
    lockd_session_free(a->session);
    lockd_client_free(a->client);
}

/* `inside`: the mutex is locked at the fork, as if another thread were in the library. */
static void use_in_a_child(bool threaded, bool inside)
{
    struct server s;
    atomic_int count = 0;
    server_start(&s);
    struct all a = make_all(&s, threaded);
    /* A client driven by hand has not sent this yet at the fork. */
    assert_int_equal(
        lockd_put_async(a.client, a.session, F, "x", 1, LOCKD_ANY, 10000, count_done, &count),
        LOCKD_OK);
    if (inside) {
        pthread_mutex_lock(&a.client->mutex);
    }
    const pid_t child = fork_briefly();
    if (child == 0) {
        lockd_process(a.client);
        expect_asynchronous_refused(&a);
        expect_synchronous_refused(&a);
        expect_nothing_held(&a);
        free_all(&a);
        _exit(0);
    }
    if (inside) {
        pthread_mutex_unlock(&a.client->mutex);
    }
    assert_child_succeeds(child);
    await(a.client, &count, 1);
    assert_true(lockd_lock_held(a.lock));
    assert_int_equal(s.puts, 1);
    assert_int_equal(s.connections, 1);
    free_all(&a);
    server_stop(&s);
}

static void test_child_of_a_threaded_client(void **state)
{
    (void)state;
    use_in_a_child(/* threaded= */ true, /* inside= */ false);
}

static void test_child_of_a_client_by_hand(void **state)
{
    (void)state;
    use_in_a_child(/* threaded= */ false, /* inside= */ false);
}

static void test_fork_with_a_thread_inside(void **state)
{
    (void)state;
    use_in_a_child(/* threaded= */ true, /* inside= */ true);
    use_in_a_child(/* threaded= */ false, /* inside= */ true);
}

/* The system call runs no pthread_atfork() handlers. */
static void test_child_of_clone(void **state)
{
    (void)state;
    struct fork_stamp stamp, own;
    assert_true(fork_stamp_init(&stamp));
    const pid_t child = (pid_t)syscall(SYS_clone, (long)SIGCHLD, 0L, 0L, 0L, 0L);
    if (child == 0) {
        const bool right = !fork_stamp_is_set(&stamp) && fork_stamp_init(&own) &&
                           fork_stamp_is_set(&own) && !fork_stamp_is_set(&stamp);
        syscall(SYS_exit_group, right ? 0L : 1L);
    }
    assert_child_succeeds(child);
}

/* This is what the text of LOCKD_E_FORKED advises. */
static void test_child_makes_a_new_client(void **state)
{
    (void)state;
    struct server s, for_child;
    server_start(&s);
    server_start(&for_child);
    struct all a = make_all(&s, /* threaded= */ true);
    const pid_t child = fork_briefly();
    if (child == 0) {
        lockd_client_free(a.client);
        struct lockd_client *client = client_of(&for_child, "127.0.0.1");
        EXPECT(lockd_client_start(client) == LOCKD_OK);
        EXPECT(lockd_put(client, NULL, F, "x", 1, LOCKD_ANY, 10000, NULL) == LOCKD_OK);
        lockd_client_free(client);
        _exit(0);
    }
    assert_child_succeeds(child);
    assert_int_equal(for_child.puts, 1);
    free_all(&a);
    server_stop(&for_child);
    server_stop(&s);
}

/* ---------------------------------------------------------------- busy parents */

enum { WRITERS = 3, CHILDREN = 50 };

struct writing {
    struct lockd_client *client;
    atomic_bool stop;
    atomic_int puts;
};

static void *write_much(void *context)
{
    struct writing *w = context;
    while (!w->stop) {
        assert_int_equal(lockd_put(w->client, NULL, F, "x", 1, LOCKD_ANY, 10000, NULL),
                         LOCKD_OK);
        w->puts++;
    }
    return NULL;
}

/* Like a program that makes its client, then becomes a daemon, and only then uses it.  Here the
 * parent uses its copy too. */
static void test_unused_client_is_inherited(void **state)
{
    (void)state;
    struct server s;
    server_start(&s);
    struct lockd_client *client = client_of(&s, "127.0.0.1");
    const pid_t child = fork_briefly();
    if (child == 0) {
        EXPECT(lockd_events(client) == POLLIN);
        struct lockd_session *session = NULL;
        EXPECT(lockd_client_start(client) == LOCKD_OK);
        EXPECT(lockd_session_open(client, NULL, 10000, &session) == LOCKD_OK);
        EXPECT(lockd_session_close(session, 10000) == LOCKD_OK);
        lockd_client_free(client);
        _exit(0);
    }
    assert_child_succeeds(child);
    struct lockd_session *session = open_by_hand(client);
    put_by_hand(client, session);
    assert_comes_to_rest(client);
    assert_int_equal(s.connections, 2);
    lockd_client_free(client);
    server_stop(&s);
}

/* Each fork copies the client's memory at another point of its threads' work. */
static void test_children_of_a_busy_client(void **state)
{
    (void)state;
    struct server s;
    pthread_t threads[WRITERS];
    server_start(&s);
    struct all a = make_all(&s, /* threaded= */ true);
    struct writing w = {.client = a.client};
    for (int i = 0; i < WRITERS; i++) {
        assert_int_equal(pthread_create(&threads[i], NULL, write_much, &w), 0);
    }
    for (int i = 0; i < CHILDREN; i++) {
        const pid_t child = fork_briefly();
        if (child == 0) {
            EXPECT_REFUSED(lockd_put(a.client, NULL, F, "y", 1, LOCKD_ANY, 10000, NULL));
            free_all(&a);
            _exit(0);
        }
        assert_child_succeeds(child);
    }
    w.stop = true;
    for (int i = 0; i < WRITERS; i++) {
        pthread_join(threads[i], NULL);
    }
    assert_int_equal(s.puts, w.puts);
    assert_int_equal(s.connections, 1);
    free_all(&a);
    server_stop(&s);
}

/* ------------------------------------------------------- callbacks that fork */

struct forking {
    struct lockd_client *client;
    bool frees; /* The child frees the client within the callback. */
    atomic_int child;
    atomic_int done;
};

enum { ENDED_BY_EXIT = 7 };

static void end_at_once(void)
{
    _exit(ENDED_BY_EXIT);
}

static void fork_when_done(void *context, const struct lockd_answer *answer)
{
    struct forking *f = context;
    (void)answer;
    f->child = fork_briefly();
    if (f->child == 0) {
        EXPECT(atexit(end_at_once) == 0); /* Don't flush the parent's output again. */
        if (f->frees) {
            lockd_client_free(f->client);
        }
    }
    f->done++;
}

static void put_and_fork(struct all *a, struct forking *f)
{
    f->client = a->client;
    assert_int_equal(
        lockd_put_async(a->client, a->session, F, "x", 1, LOCKD_ANY, 10000, fork_when_done, f),
        LOCKD_OK);
    await(a->client, &f->done, 1);
}

static void test_callback_by_hand_forks(void **state)
{
    (void)state;
    struct server s;
    server_start(&s);
    struct all a = make_all(&s, /* threaded= */ false);
    for (int frees = 0; frees <= 1; frees++) {
        struct forking f = {.frees = frees == 1};
        put_and_fork(&a, &f);
        if (f.child == 0) {
            if (!f.frees) {
                EXPECT_REFUSED(lockd_acquire_cancel(a.lock));
                free_all(&a);
            }
            _exit(0);
        }
        assert_child_succeeds(f.child);
    }
    assert_int_equal(s.connections, 1);
    free_all(&a);
    server_stop(&s);
}

/* In the child, the client's thread is the only one.  It ends, and the process with it. */
static void test_callback_of_a_thread_forks(void **state)
{
    (void)state;
    struct server s;
    server_start(&s);
    struct all a = make_all(&s, /* threaded= */ true);
    for (int frees = 0; frees <= 1; frees++) {
        struct forking f = {.frees = frees == 1};
        int status = -1;
        put_and_fork(&a, &f);
        assert_int_equal(waitpid(f.child, &status, 0), f.child);
        assert_true(WIFEXITED(status));
        assert_int_equal(WEXITSTATUS(status), ENDED_BY_EXIT);
    }
    assert_int_equal(s.connections, 1);
    free_all(&a);
    server_stop(&s);
}

static void test_child_frees_a_cached_answer(void **state)
{
    (void)state;
    struct server s;
    struct lockd_answer *answer = NULL;
    server_start(&s);
    struct lockd_client *client = client_of(&s, "127.0.0.1");
    assert_int_equal(lockd_client_start(client), LOCKD_OK);
    const struct lockd_session_options caching = {.size = sizeof caching, .cache = true};
    struct lockd_session *session = NULL;
    assert_int_equal(lockd_session_open(client, &caching, 5000, &session), LOCKD_OK);
    const struct lockd_read_options options = {.size = sizeof options, .session = session};
    assert_int_equal(lockd_get(client, F, &options, 5000, NULL), LOCKD_OK);
    assert_int_equal(lockd_get(client, F, &options, 5000, &answer), LOCKD_OK);
    const pid_t child = fork();
    if (child == 0) {
        lockd_client_abandon(client);
        const bool same = strcmp(answer->content, "hello") == 0;
        lockd_answer_free(answer);
        _exit(same ? 0 : 1);
    }
    int status = -1;
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
    assert_string_equal(answer->content, "hello");
    lockd_answer_free(answer);
    assert_int_equal(lockd_get(client, F, &options, 5000, NULL), LOCKD_OK);
    lockd_client_free(client);
    server_stop(&s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_child_of_a_threaded_client),
        cmocka_unit_test(test_child_of_a_client_by_hand),
        cmocka_unit_test(test_fork_with_a_thread_inside),
        cmocka_unit_test(test_child_of_clone),
        cmocka_unit_test(test_child_makes_a_new_client),
        cmocka_unit_test(test_unused_client_is_inherited),
        cmocka_unit_test(test_children_of_a_busy_client),
        cmocka_unit_test(test_callback_by_hand_forks),
        cmocka_unit_test(test_callback_of_a_thread_forks),
        cmocka_unit_test(test_connection_lost_while_a_child_lives),
        cmocka_unit_test(test_client_freed_while_a_child_lives),
        cmocka_unit_test(test_lookup_abandoned_while_a_child_lives),
        cmocka_unit_test(test_child_frees_a_cached_answer),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
