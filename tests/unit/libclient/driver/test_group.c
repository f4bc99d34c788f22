/* SPDX-License-Identifier: Apache-2.0
 *
 * test_group.c -- the driver with a connection to each of two cells.
 */
#include "tests/unit/libclient/driver/server.h"

#include <dirent.h>

#define NEAR "/ls/local/near"
#define FAR "/ls/local/far"

struct two {
    struct server east, west;
    char map[160];
    struct lockd_client *client;
};

/* The second cell has a host name, which must be looked up. */
static void two_start(struct two *t)
{
    server_start(&t->east);
    server_start(&t->west);
    snprintf(t->map, sizeof t->map,
             "group prod\nepoch 1\ncell east 1 1 127.0.0.1:%u\ncell west 2 0 localhost:%u\n"
             "pin west far\n",
             (unsigned)t->east.port, (unsigned)t->west.port);
    t->east.name = "east";
    t->west.name = "west";
    t->east.map = t->west.map = t->map;
    t->client = client_of(&t->east, "127.0.0.1");
}

static void on_done(void *context, const struct lockd_answer *answer)
{
    *(int *)context = (int)answer->rc;
}

/* Without a timeout for poll(), the descriptor alone must show all that is due. */
static enum lockd_rc put_by_hand(struct lockd_client *client, const char *name, int timeout_ms)
{
    int rc = INT32_MAX;
    assert_int_equal(
        lockd_put_async(client, NULL, name, "x", 1, LOCKD_ANY, timeout_ms, on_done, &rc),
        LOCKD_OK);
    while (rc == INT32_MAX) {
        struct pollfd ready = {.fd = lockd_fd(client), .events = POLLIN};
        assert_in_range(lockd_timeout_ms(client), 0, timeout_ms);
        assert_int_equal(poll(&ready, 1, 20000), 1);
        lockd_process(client);
    }
    return (enum lockd_rc)rc;
}

static void one_descriptor_serves_all_cells(void **state)
{
    (void)state;
    struct two t;
    char trouble[512];
    two_start(&t);
    assert_int_equal(put_by_hand(t.client, FAR, 10000), LOCKD_OK);
    assert_int_equal(put_by_hand(t.client, NEAR, 10000), LOCKD_OK);
    assert_int_equal(t.east.puts, 1);
    assert_int_equal(t.west.puts, 1);

    server_stop(&t.west);
    (void)put_by_hand(t.client, FAR, 100); /* May be sent before the end is noticed. */
    assert_int_equal(put_by_hand(t.client, FAR, 100), LOCKD_E_UNAVAILABLE);
    lockd_client_trouble(t.client, trouble, sizeof trouble);
    assert_non_null(strstr(trouble, "localhost"));
    lockd_client_free(t.client);
    server_stop(&t.east);
}

static int count_descriptors(void)
{
    int count = 0;
    DIR *all = opendir("/proc/self/fd");
    assert_non_null(all);
    while (readdir(all) != NULL) {
        count++;
    }
    closedir(all);
    return count;
}

static void a_child_closes_only_its_own_descriptors(void **state)
{
    (void)state;
    struct two t;
    int status = -1;
    two_start(&t);
    assert_int_equal(put_by_hand(t.client, FAR, 10000), LOCKD_OK);
    pthread_mutex_lock(&t.east.serving); /* No thread allocates at the fork. */
    pthread_mutex_lock(&t.west.serving);
    const pid_t pid = fork();
    if (pid == 0) {
        const int before = count_descriptors();
        lockd_client_free(t.client);
        _exit(before - count_descriptors()); /* Epoll, timer, eventfd and two connections. */
    }
    pthread_mutex_unlock(&t.west.serving);
    pthread_mutex_unlock(&t.east.serving);
    assert_int_equal(waitpid(pid, &status, 0), pid);
    assert_true(WIFEXITED(status) && WEXITSTATUS(status) >= 5);
    assert_int_equal(put_by_hand(t.client, FAR, 10000), LOCKD_OK);
    assert_int_equal(t.west.connections, 1);
    lockd_client_free(t.client);
    server_stop(&t.west);
    server_stop(&t.east);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(one_descriptor_serves_all_cells),
        cmocka_unit_test(a_child_closes_only_its_own_descriptors),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
