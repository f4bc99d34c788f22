/* SPDX-License-Identifier: Apache-2.0
 *
 * Connections: a shortage of buffers falls on its cause.
 */
#include "tests/unit/lockd/clients/conn_fixture.h"

/* Both clients begin a long line while other buffers take more than half of the limit. */
static void a_client_without_principal_gets_half_of_the_buffers(void **state)
{
    enum { LIMIT = 1024 * 1024, LINE = 4 * CONN_SMALL_BUFFER };
    static char text[LIMIT / 2];
    struct world *w = *state;
    const struct conns_handler handler = {
        .request = on_request, .forget = on_forget, .slow = on_slow, .context = w};
    conns_free(w->conns);
    w->config.buffered_max = LIMIT;
    w->conns = conns_new(w->loop, &w->config, /* workers= */ 1, &handler);
    memset(text, 'x', sizeof text - 1);
    struct conn_shared *taken = share(w, text);
    for (int i = 0; i < 2; i++) {
        int pair[2];
        assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair), 0);
        close(w->fd[i]);
        w->fd[i] = pair[1];
        conns_accept(w->conns, (uint64_t)i + 1,
                     &(struct conn_accepted){.fd = pair[0], .principal = i == 0 ? "" : "ops"});
        assert_int_equal(write(w->fd[i], text, LINE), LINE);
    }
    for (int turn = 0; turn < LINE / 1024; turn++) {
        read_clients(w);
        conns_flush(w->conns);
    }
    conn_shared_release(taken);
    assert_false(read_client(w, 0));
    assert_true(read_client(w, 1));
}

static void send_and_serve(struct world *w, int fd, const char *data, size_t size)
{
    assert_int_equal(send(fd, data, size, MSG_NOSIGNAL), size);
    for (size_t turn = 0; turn <= size / 1024; turn++) {
        read_clients(w);
        conns_flush(w->conns);
    }
}

enum { LONG_TEXT = 4 * CONN_SMALL_BUFFER };

/* `greedy` connections of one principal send `size` bytes of `input`.  Another principal then sends
 * a longer unfinished line, and must stay.  Returns how many connections were closed. */
static unsigned fill_buffers(struct world *w, int greedy, const char *input, size_t size)
{
    enum { LIMIT = 2 * 1024 * 1024, GREEDY_MAX = 256 };
    static char text[LONG_TEXT];
    const struct conns_handler handler = {
        .request = on_request, .forget = on_forget, .slow = on_slow, .context = w};
    int fd[GREEDY_MAX + 1];
    conns_free(w->conns);
    w->forgotten = 0;
    w->config.buffered_max = LIMIT;
    w->config.clients_max = GREEDY_MAX + 1;
    w->conns = conns_new(w->loop, &w->config, /* workers= */ 1, &handler);
    memset(text, 'x', sizeof text);
    for (int i = 0; i <= greedy; i++) {
        int pair[2];
        assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair), 0);
        fd[i] = pair[1];
        conns_accept(w->conns, ++w->last,
                     &(struct conn_accepted){.fd = pair[0], .principal = i < greedy ? "a" : "b"});
        if (i < greedy) {
            send_and_serve(w, fd[i], input, size - 2);
            send_and_serve(w, fd[i], input + size - 2, 2);
        }
    }
    const unsigned closed = w->forgotten;
    for (int part = 0; part < 4; part++) {
        send_and_serve(w, fd[greedy], text, sizeof text);
    }
    assert_int_equal(send(fd[greedy], text, 1, MSG_NOSIGNAL), 1);
    for (int i = 0; i <= greedy; i++) {
        close(fd[i]);
    }
    return closed;
}

static void full_buffers_close_connections_of_the_largest_user(void **state)
{
    static char text[LONG_TEXT];
    memset(text, 'x', sizeof text);
    assert_in_range(fill_buffers(*state, 64, text, sizeof text), 32, 60);
    assert_in_range(fill_buffers(*state, 256, text, CONN_SMALL_BUFFER - 400), 120, 200);
}

/* After a long line, each connection keeps the first byte of the next one. */
static void full_buffers_first_lose_their_unused_room(void **state)
{
    static char text[LONG_TEXT];
    memset(text, 'x', sizeof text);
    text[sizeof text - 2] = '\n';
    assert_int_equal(fill_buffers(*state, 64, text, sizeof text), 0);
}

/* All connections need their buffers in one turn, and the largest user's come first. */
static void the_largest_user_does_not_spend_the_overdraft_of_others(void **state)
{
    enum { GREEDY = 16, BYTES = CONN_BUFFERED_MIN / 8, FIRST = 100 };
    struct world *w = *state;
    struct conn *c = NULL;
    conns_set_buffered_max(w->conns, CONN_BUFFERED_MIN);
    for (uint64_t i = 0; i < GREEDY + 2; i++) {
        c = conn_new(w->conns, FIRST + i, dup(w->fd[0]));
        conn_set_user(c, i <= GREEDY ? "greedy" : "modest");
        conn_set_host(c, i < GREEDY ? "10.0.0.1:1" : "10.0.0.2:1");
        const bool is_open = conn_reserve_input(c, i == GREEDY ? 4 * BYTES : BYTES);
        assert_true(is_open || i < GREEDY);
        assert_true(!is_open || i != GREEDY - 1);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        IN_A_WORLD(a_client_without_principal_gets_half_of_the_buffers),
        IN_A_WORLD(full_buffers_close_connections_of_the_largest_user),
        IN_A_WORLD(full_buffers_first_lose_their_unused_room),
        IN_A_WORLD(the_largest_user_does_not_spend_the_overdraft_of_others),
    };
    return cmocka_run_group_tests_name("conn_buffers", tests, NULL, NULL);
}
