/* SPDX-License-Identifier: Apache-2.0
 *
 * The reason that a client gets if a follower can't forward it.
 */
#include "lockd/clients/conn/forward.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

static void on_forget(void *context, uint64_t client)
{
    (void)context;
    (void)client;
}

/* A port on this machine.  Unless it `listens`, it refuses connections. */
static int open_port(bool listens, struct address *ret_address)
{
    const int fd = socket(AF_INET, SOCK_STREAM, 0);
    struct sockaddr *address = (struct sockaddr *)&ret_address->storage;
    assert_true(address_numeric("127.0.0.1:0", ret_address));
    assert_int_equal(bind(fd, address, ret_address->size), 0);
    assert_int_equal(getsockname(fd, address, &ret_address->size), 0);
    assert_true(!listens || listen(fd, 8) == 0);
    return fd;
}

static void follow(struct conns *conns, paxos_id master, const struct address *address)
{
    const struct forward_view view = {
        .self = 1, .master = master, .supported = true, .lease_ms = 3600000};
    conns_set_master(conns, &(struct conns_master){.view = view, .address = *address});
}

static void turn(struct ev_loop *loop, struct conns *conns)
{
    ev_run(loop, EVRUN_NOWAIT);
    conns_read(conns);
    (void)conns_resume(conns);
    conns_flush(conns);
}

/* Replica 2 refuses the link.  Then `master` is the master for some turns, before the hold ends. */
static void expect_reason(paxos_id master, int turns, const char *reason)
{
    static const char request[] = "{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"client.forward\"}\n";
    static const struct config config = {.clients_max = 8,
                                         .requests_max = 64,
                                         .output_max_bytes = 512 * 1024,
                                         .buffered_max = 1u << 30,
                                         .line_deadline_ms = 3600000,
                                         .idle_deadline_ms = 3600000,
                                         .listeners_count = 1};
    struct ev_loop *loop = ev_loop_new(EVFLAG_AUTO);
    struct conns *conns =
        conns_new(loop, &config, /* workers= */ 1, &(struct conns_handler){.forget = on_forget});
    struct address dead, silent;
    const int ports[] = {open_port(/* listens= */ false, &dead),
                         open_port(/* listens= */ true, &silent)};
    int pair[2];
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair), 0);
    follow(conns, 2, &dead);
    conns_accept(conns, 1, &(struct conn_accepted){.fd = pair[0], .principal = "user"});
    assert_int_equal(write(pair[1], request, strlen(request)), strlen(request));
    const struct conn *c = conn_find(conns, 1);
    while (c->forward == NULL || c->forward->rule.failures == 0) {
        turn(loop, conns);
    }

    follow(conns, master, master == 2 ? &dead : &silent);
    for (int i = 0; i < turns; i++) {
        turn(loop, conns);
    }
    c->forward->rule.until_ms = 0;
    conn_forward_wake(conns, c->forward);
    char reply[512] = "";
    while (read(pair[1], reply, sizeof reply - 1) < 0) {
        turn(loop, conns);
    }
    assert_non_null(strstr(reply, reason));

    conns_free(conns);
    ev_loop_destroy(loop);
    close(pair[1]);
    close(ports[0]);
    close(ports[1]);
}

static void the_failure_of_the_last_link_is_the_reason(void **state)
{
    (void)state;
    expect_reason(/* master= */ 2, /* turns= */ 3, "replica 2: Connection refused");
}

static void a_new_master_is_not_blamed_for_the_old_one(void **state)
{
    (void)state;
    expect_reason(/* master= */ 3, /* turns= */ 0, "replica 3: it doesn't answer");
    expect_reason(/* master= */ 3, /* turns= */ 3, "replica 3: it doesn't answer");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_failure_of_the_last_link_is_the_reason),
        cmocka_unit_test(a_new_master_is_not_blamed_for_the_old_one),
    };
    return cmocka_run_group_tests_name("conn_forward", tests, NULL, NULL);
}
