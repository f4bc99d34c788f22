/* SPDX-License-Identifier: Apache-2.0
 *
 * Connections: shared notifications, slow readers, and the order in which clients are read.
 */
#include "tests/unit/lockd/clients/conn_fixture.h"

/* Three clients get own and shared bytes in different orders, and sending stops at every
 * possible point.  Each client must receive everything in order. */
static void output_survives_partial_sends(void **state)
{
    struct world *w = *state;
    static const char expected[] = "head 1 tail A\nhead 2 tail A\nprogress\nhead 3 tail B\n"
                                   "tail B\nreply\n";
    for (size_t at = 1; at <= sizeof expected; at++) {
        struct conn_shared *a = share(w, "tail A\n");
        struct conn_shared *b = share(w, "tail B\n");
        assert_non_null(a);
        assert_non_null(b);
        for (uint64_t client = 1; client <= CLIENTS; client++) {
            w->got_size[client - 1] = 0;
            conn_notify(w->conns, client, text_of("head 1 "), a);
            conn_notify(w->conns, client, text_of("head 2 "), a);
            conn_notify(w->conns, client, text_of("progress\n"), NULL);
            conn_notify(w->conns, client, text_of("head 3 "), b);
            conn_notify(w->conns, client, text_of(""), b);
            conn_notify(w->conns, client, text_of("reply\n"), NULL);
        }
        conn_shared_release(a);
        conn_shared_release(b);
        take_max = at;
        conns_flush(w->conns);
        for (unsigned turns = 0; !conns_drained(w->conns); turns++) {
            assert_true(turns < sizeof expected);
            read_clients(w);
            conns_flush(w->conns);
        }
        take_max = SIZE_MAX;
        for (int client = 0; client < CLIENTS; client++) {
            assert_true(read_client(w, client));
            assert_int_equal(w->got_size[client], sizeof expected - 1);
            assert_memory_equal(w->got[client], expected, sizeof expected - 1);
        }
    }
    assert_int_equal(w->slow, 0);
}

/* More vectors than one call can send. */
static void output_of_many_vectors(void **state)
{
    struct world *w = *state;
    enum { COUNT = 3000 };
    struct conn_shared *tail = share(w, "tail\n");
    size_t expected = 5;
    /* One without a head, so that a call ends between a head and its tail. */
    conn_notify(w->conns, 1, text_of(""), tail);
    for (unsigned i = 0; i < COUNT; i++) {
        char head[16];
        snprintf(head, sizeof head, "%u ", i);
        expected += strlen(head) + 5;
        conn_notify(w->conns, 1, text_of(head), tail);
    }
    conn_shared_release(tail);
    for (unsigned turns = 0; !conns_drained(w->conns); turns++) {
        assert_true(turns < 10);
        conns_flush(w->conns);
        read_clients(w);
    }
    assert_true(read_client(w, 0));
    assert_int_equal(w->got_size[0], expected);
    assert_memory_equal(w->got[0], "tail\n", 5);
    const char *at = w->got[0] + 5;
    for (unsigned i = 0; i < COUNT; i++) {
        char line[32];
        const int size = snprintf(line, sizeof line, "%u tail\n", i);
        assert_memory_equal(at, line, (size_t)size);
        at += size;
    }
}

/* Output is added while earlier output is being sent, until the buffers are compacted. */
static void output_added_while_sending(void **state)
{
    struct world *w = *state;
    enum { COUNT = 1000, HEAD = 600, TAIL = 6, A_TURN = 550 };
    struct conn_shared *tail = share(w, "-tail\n");
    char head[HEAD + 1];
    take_max = A_TURN;
    for (unsigned i = 0; i < COUNT; i++) {
        snprintf(head, sizeof head, "%0*u", HEAD, i);
        conn_notify(w->conns, 1, text_of(head), tail);
        conns_flush(w->conns);
        assert_true(read_client(w, 0));
    }
    conn_shared_release(tail);
    for (unsigned turns = 0; !conns_drained(w->conns); turns++) {
        assert_true(turns < COUNT);
        read_clients(w);
        conns_flush(w->conns);
        assert_true(read_client(w, 0));
    }
    assert_int_equal(w->got_size[0], COUNT * (HEAD + TAIL));
    for (unsigned i = 0; i < COUNT; i++) {
        const char *at = w->got[0] + (size_t)i * (HEAD + TAIL);
        snprintf(head, sizeof head, "%0*u", HEAD, i);
        assert_memory_equal(at, head, HEAD);
        assert_memory_equal(at + HEAD, "-tail\n", TAIL);
    }
}

/* A client that doesn't read is reported as slow once, and as fast when it has read half. */
static void a_slow_reader_is_reported(void **state)
{
    struct world *w = *state;
    static char bytes[1024];
    memset(bytes, 'x', sizeof bytes - 1);
    struct conn_shared *tail = share(w, bytes);
    take_max = 0;
    for (size_t size = 0; size <= CONN_EVENTS_PAUSE; size += sizeof bytes) {
        assert_int_equal(w->slow, 0);
        conn_notify(w->conns, 2, text_of("h"), tail);
    }
    conn_notify(w->conns, 2, text_of("h"), tail);
    assert_int_equal(w->slow, 1);
    conn_shared_release(tail);
    conns_flush(w->conns);
    assert_int_equal(w->fast, 0);
    take_max = CONN_EVENTS_PAUSE / 4;
    read_clients(w);
    assert_int_equal(w->fast, 0);
    for (unsigned turns = 0; !conns_drained(w->conns); turns++) {
        assert_true(turns < 100);
        read_clients(w);
        conns_flush(w->conns);
        assert_true(read_client(w, 1));
    }
    assert_int_equal(w->slow, 1);
    assert_int_equal(w->fast, 1);
    assert_int_equal(w->forgotten, 0);
}

/* Shared bytes count as unsent output of each connection.  Only the connection that exceeds the
 * limit is closed. */
static void too_much_unread_output_closes(void **state)
{
    struct world *w = *state;
    static char bytes[16 * 1024];
    memset(bytes, 'x', sizeof bytes - 1);
    struct conn_shared *tail = share(w, bytes);
    take_max = 0;
    for (size_t size = 0; size <= w->config.output_max_bytes; size += sizeof bytes) {
        assert_int_equal(w->forgotten, 0);
        conn_notify(w->conns, 2, text_of("h"), tail);
    }
    assert_int_equal(w->forgotten, 1);
    assert_false(read_client(w, 1));
    take_max = SIZE_MAX;
    conn_notify(w->conns, 2, text_of("h"), tail); /* Client 2 is gone. */
    conn_notify(w->conns, 3, text_of("h"), tail);
    conn_shared_release(tail);
    conns_flush(w->conns);
    assert_true(read_client(w, 2));
    assert_int_equal(w->got_size[2], sizeof bytes);
}

/* Events that were sent before a reply arrive before it, although only they are shared. */
static void events_precede_the_reply(void **state)
{
    struct world *w = *state;
    static const char ask[] = "{\"jsonrpc\":\"2.0\",\"id\":5,\"method\":\"cell.status\"}\n";
    assert_int_equal(write(w->fd[0], ask, sizeof ask - 1), sizeof ask - 1);
    read_clients(w);
    struct conn_shared *tail = share(w, "event\n");
    conn_notify(w->conns, 1, text_of("an "), tail);
    conn_shared_release(tail);
    struct bytes id;
    struct wire_buffer *out = conn_reply_begin(w->conns, 1, w->tag, &id);
    assert_non_null(out);
    wire_append(out, "reply\n", 6);
    conn_reply_end(w->conns, 1, w->tag);
    conns_flush(w->conns);
    assert_true(read_client(w, 0));
    assert_int_equal(w->got_size[0], 15);
    assert_memory_equal(w->got[0], "an event\nreply\n", 15);
}

/* A notification for which there was no memory closes the connection, so that the client knows
 * that it missed one. */
static void a_lost_notification_closes(void **state)
{
    struct world *w = *state;
    conn_notify(w->conns, 3, (struct bytes){.chars = NULL}, NULL);
    conns_flush(w->conns);
    assert_int_equal(w->forgotten, 1);
    assert_false(read_client(w, 2));
    struct wire_buffer failed = {.failed = true};
    assert_null(conn_shared_new(w->conns, &failed));
    conn_shared_release(NULL);
}

static const char status[] = "{\"jsonrpc\":\"2.0\",\"id\":5,\"method\":\"cell.status\"}\n";
static const char get[] = "{\"jsonrpc\":\"2.0\",\"id\":5,\"method\":\"node.get\","
                          "\"params\":{\"name\":\"/ls/local/motd\"}}\n";

static void write_lines(int fd, const char *line, unsigned times)
{
    for (unsigned i = 0; i < times; i++) {
        assert_int_equal(write(fd, line, strlen(line)), strlen(line));
    }
}

static void ask(int fd, unsigned times)
{
    write_lines(fd, status, times);
}

static void send_requests(struct world *w, const char *line, unsigned times)
{
    write_lines(w->fd[0], line, times);
    read_clients(w);
    while (conns_resume(w->conns)) {
    }
}

/* Answers the last request of the first connection. */
static void answer(struct world *w, size_t bytes)
{
    static const char text[8192];
    struct bytes id;
    struct wire_buffer *out = conn_reply_begin(w->conns, 1, w->tag, &id);
    for (size_t left = bytes; left > 0;) {
        const size_t size = left < sizeof text ? left : sizeof text;
        wire_append(out, text, size);
        left -= size;
    }
    conn_reply_end(w->conns, 1, w->tag);
}

/* Fewer requests with large replies are taken.  Their size is assumed until there is one. */
static void expected_large_replies_pause_reading(void **state)
{
    struct world *w = *state;
    send_requests(w, get, 70);
    assert_int_equal(w->requests, CONN_OUTPUT_PAUSE / CONN_REPLY_ASSUMED);
    answer(w, 2 * CONN_REPLY_ASSUMED);
    conns_flush(w->conns);
    assert_false(conns_resume(w->conns));
    assert_int_equal(w->requests, CONN_OUTPUT_PAUSE / CONN_REPLY_ASSUMED);
}

/* When the service makes a request patient, a later request can be read.  The patient one may
 * wait for that. */
static void patient_requests_hold_back_no_others(void **state)
{
    struct world *w = *state;
    stop_clock(w, 0);
    send_requests(w, get, 1);
    answer(w, CONN_OUTPUT_PAUSE);
    conns_flush(w->conns);
    w->requests = 0;
    send_requests(w, status, 70); /* Their replies are small nevertheless. */
    assert_int_equal(w->requests, w->config.requests_max);
    const uint64_t last = w->tag;
    conns_extend_deadline(w->conns, /* client= */ 1, last);
    conns_extend_deadline(w->conns, 1, last);           /* No effect: it is patient already. */
    conns_extend_deadline(w->conns, 2, last);           /* No effect: another client's tag. */
    conns_extend_deadline(w->conns, CLIENTS + 1, last); /* No effect: no such client. */
    conns_flush(w->conns);
    assert_true(conns_resume(w->conns));
    assert_int_equal(w->requests, w->config.requests_max + 1);

    w->tag = last;
    answer(w, 100);
    assert_false(conns_resume(w->conns)); /* It made room earlier, so it makes none now. */
    assert_int_equal(w->requests, w->config.requests_max + 1);

    /* Without any progress, all other requests are read, too, as they may be KeepAlives. */
    conns_flush(w->conns);
    stopped_ms += CONN_OVERDUE_MS;
    assert_true(conns_resume(w->conns));
    assert_int_equal(w->requests, 70);
    send_requests(w, status, 1);
    assert_int_equal(w->requests, 71);
}

/* A turn has limited time for reading.  A client that was not read is the first in the next. */
static void connections_wait_for_the_next_turn(void **state)
{
    struct world *w = *state;
    stop_clock(w, 2 * CONN_TURN_MS + 1);
    for (int i = 0; i < CLIENTS; i++) {
        ask(w->fd[i], 1);
    }
    read_clients(w);
    assert_int_equal(w->requests, 2);
    const uint64_t left = 1 + 2 + 3 - w->clients[0] - w->clients[1];
    ask(w->fd[w->clients[0] - 1], 1);
    read_clients(w);
    assert_int_equal(w->requests, 2);
    assert_true(conns_resume(w->conns)); /* At least one in each call, ... */
    assert_int_equal(w->requests, 3);
    assert_int_equal(w->clients[2], left);
    assert_true(conns_has_deferred(w->conns)); /* ... and the others in the next turn. */

    conns_flush(w->conns);
    assert_true(conns_resume(w->conns));
    assert_int_equal(w->clients[3], w->clients[0]);
    assert_false(conns_has_deferred(w->conns));
}

/* A client with little input needn't wait for one with much. */
static void little_input_is_read_first(void **state)
{
    struct world *w = *state;
    static char much[CONN_SMALL_INPUT + 1];
    memset(much, ' ', sizeof much);
    stop_clock(w, CONN_TURN_MS + 1);
    for (int i = 0; i < 2; i++) {
        ask(w->fd[i], 1);
        read_clients(w);
    }
    assert_int_equal(write(w->fd[2], much, sizeof much), sizeof much);
    read_clients(w);
    assert_true(conns_has_deferred(w->conns));
    ask(w->fd[0], 1);
    read_clients(w);
    assert_int_equal(w->requests, 3);
    assert_true(conns_has_deferred(w->conns));
    conns_resume(w->conns);
    assert_false(conns_has_deferred(w->conns));
}

/* A connection that waits for a turn doesn't count as behind if its client must first read its
 * output. */
static void only_readable_connections_are_behind(void **state)
{
    struct world *w = *state;
    static char much[CONN_OUTPUT_PAUSE + 1];
    memset(much, ' ', sizeof much);
    stop_clock(w, 2 * CONN_TURN_MS + 1);
    for (int i = 0; i < CLIENTS; i++) {
        ask(w->fd[i], 1);
    }
    read_clients(w);
    const uint64_t left = 1 + 2 + 3 - w->clients[0] - w->clients[1];
    assert_true(conns_has_deferred(w->conns));
    conn_notify(w->conns, left, (struct bytes){.chars = much, .size = sizeof much}, NULL);
    assert_false(conns_has_deferred(w->conns));
    assert_false(conns_resume(w->conns));
}

static unsigned count_lines(const char *text, size_t size)
{
    unsigned count = 0;
    for (size_t i = 0; i < size; i++) {
        count += text[i] == '\n';
    }
    return count;
}

/* Returns how many replies a client has received since the last call. */
static unsigned take_replies(struct world *w, int client)
{
    w->got_size[client] = 0;
    assert_true(read_client(w, client));
    return count_lines(w->got[client], w->got_size[client]);
}

/* A client whose requests are answered at once still leaves a part of each turn to others. */
static void a_turn_takes_a_share_of_each_connection(void **state)
{
    struct world *w = *state;
    enum { LINES = 10 * CONN_SHARE };
    char lines[LINES * 3 + 1] = "";
    for (unsigned i = 0; i < LINES; i++) {
        memcpy(lines + i * 3, "{}\n", 4); /* Invalid, so it is refused. */
    }
    assert_int_equal(write(w->fd[0], lines, LINES * 3), LINES * 3);
    ask(w->fd[1], 1);
    read_clients(w);
    assert_false(conns_resume(w->conns));
    assert_int_equal(w->requests, 1);
    for (unsigned turn = 0; turn < LINES / CONN_SHARE; turn++) {
        conns_flush(w->conns);
        assert_int_equal(take_replies(w, 0), CONN_SHARE);
        ask(w->fd[1], 1);
        read_clients(w);
        assert_int_equal(w->requests, 2 + turn);
        conns_resume(w->conns);
    }
    assert_false(conns_has_deferred(w->conns));
}

/* One client always has more input than is read.  Time goes on for the others, but not beyond a
 * request that waits behind that input. */
static void a_flood_does_not_stop_what_is_heard(void **state)
{
    struct world *w = *state;
    enum { TURNS = 2000, TURN_MS = 10, ASKED = 1000, LAG = 100, LINE = 256 };
    char garbage[4096];
    uint64_t asked_ms = 0, heard_ms = 0;
    memset(garbage, 'x', sizeof garbage);
    for (size_t at = LINE; at <= sizeof garbage; at += LINE) {
        garbage[at - 1] = '\n';
    }
    stop_clock(w, 0);
    for (unsigned turn = 0; turn < TURNS; turn++) {
        stopped_ms += TURN_MS;
        if (turn >= ASKED && asked_ms == 0) { /* As soon as the socket has room. */
            asked_ms = write(w->fd[0], status, sizeof status - 1) > 0 ? stopped_ms : 0;
        }
        while ((turn < ASKED || asked_ms != 0) &&
               write(w->fd[0], garbage, sizeof garbage) == sizeof garbage) {
        }
        conns_polling(w->conns, stopped_ms);
        read_clients(w);
        conns_resume(w->conns);
        heard_ms = conns_heard_ms(w->conns);
        assert_true(turn < LAG || heard_ms > stopped_ms - LAG * TURN_MS);
        assert_true(asked_ms == 0 || heard_ms <= asked_ms || w->requests > 0);
        conns_flush(w->conns);
        take_replies(w, 0);
    }
    assert_int_equal(w->requests, 1);
}

/* A worker's loop may be polled twice before a turn.  Two reads of one socket in a batch would
 * overwrite each other behind the unfinished line. */
static void two_polls_cause_one_read(void **state)
{
    struct world *w = *state;
    enum { LINES = 200, HALF = 10 };
    w->config.requests_max = LINES + 1;
    stop_clock(w, 0);
    assert_int_equal(write(w->fd[0], status, HALF), HALF);
    read_clients(w);
    write_lines(w->fd[0], status + HALF, 1);
    ask(w->fd[0], LINES);
    ev_run(w->loop, EVRUN_NOWAIT);
    for (unsigned turn = 0; turn < LINES; turn++) {
        read_clients(w);
        conns_resume(w->conns);
        conns_flush(w->conns);
    }
    assert_int_equal(w->requests, LINES + 1);
    assert_int_equal(take_replies(w, 0), 0); /* No line was refused. */
}

/* Requests that take long, such as large lists, don't stop it for long either. */
static void slow_requests_do_not_stop_what_is_heard(void **state)
{
    struct world *w = *state;
    static char lines[CONN_MARK_REQUESTS * (sizeof status - 1)];
    for (size_t at = 0; at < sizeof lines; at += sizeof status - 1) {
        memcpy(lines + at, status, sizeof status - 1);
    }
    w->config.requests_max = CONN_MARK_REQUESTS;
    stop_clock(w, 1);
    assert_int_equal(write(w->fd[0], lines, sizeof lines), sizeof lines);
    while (w->requests < CONN_MARK_REQUESTS) {
        conns_polling(w->conns, stopped_ms);
        read_clients(w);
        conns_resume(w->conns);
        const uint64_t heard_ms = conns_heard_ms(w->conns);
        assert_true(w->requests < 3 * CONN_MARK_MS || stopped_ms - heard_ms < 3 * CONN_MARK_MS);
        conns_flush(w->conns);
    }
}

/* A deferred connection must wait after its last request, may continue by the next turn, and then
 * stays idle.  No session would expire while it still counted as having input. */
static void a_brief_wait_does_not_stop_what_is_heard(void **state)
{
    struct world *w = *state;
    enum { LINES = CONN_SHARE + 1 };
    w->config.requests_max = LINES;
    stop_clock(w, 0);
    ask(w->fd[0], LINES);
    uint64_t heard_ms = 0;
    for (unsigned turn = 0; turn < 10; turn++) {
        conns_polling(w->conns, ++stopped_ms);
        read_clients(w);
        conns_resume(w->conns);
        heard_ms = conns_heard_ms(w->conns);
        conns_flush(w->conns);
        w->config.requests_max += w->requests == LINES; /* Makes room, as a reply would. */
    }
    assert_int_equal(w->requests, LINES);
    assert_int_equal(heard_ms, stopped_ms);
}

/* Connects another client, whose end is `ret_fd`.  True: it was accepted. */
static bool connect_client(struct world *w, sa_family_t family, int *ret_fd)
{
    int pair[2];
    struct conn_accepted accepted = {.principal = "root"};
    accepted.from.storage.ss_family = family;
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair), 0);
    accepted.fd = pair[0];
    conns_accept(w->conns, ++w->last, &accepted);
    char line[512];
    *ret_fd = pair[1];
    return read(pair[1], line, sizeof line) < 0 && errno == EAGAIN;
}

/* Returns how many replies several clients have received since the last call. */
static unsigned take_lines(const int *fd, unsigned count)
{
    static char text[64 * 1024];
    unsigned lines = 0;
    for (unsigned i = 0; i < count; i++) {
        const ssize_t got = read(fd[i], text, sizeof text);
        lines += got > 0 ? count_lines(text, (size_t)got) : 0;
    }
    return lines;
}

/* A turn takes fewer requests of busy clients while another one sends few. */
static void turns_are_short_for_those_that_send_few(void **state)
{
    struct world *w = *state;
    enum { BUSY = 8, TURNS = 6, LINES = 10 * CONN_SHARE };
    char lines[LINES * 3 + 1] = "";
    int fd[BUSY];
    for (unsigned i = 0; i < LINES; i++) {
        memcpy(lines + i * 3, "{}\n", 4);
    }
    stop_clock(w, 0);
    for (unsigned i = 0; i < BUSY; i++) {
        assert_true(connect_client(w, AF_UNIX, &fd[i]));
        assert_int_equal(write(fd[i], lines, LINES * 3), LINES * 3);
    }
    read_clients(w);
    assert_int_equal(w->requests, 0);
    for (unsigned turn = 0; turn < 2 * TURNS; turn++) {
        const bool few = turn < TURNS;
        stopped_ms += few ? 1 : CONN_FEW_MS;
        if (few) {
            ask(w->fd[0], 1);
        }
        conns_flush(w->conns);
        (void)take_lines(fd, BUSY);
        read_clients(w);
        conns_resume(w->conns);
        conns_resume(w->conns); /* No more in the same turn. */
        conns_flush(w->conns);
        assert_int_equal(take_lines(fd, BUSY), few ? CONN_TURN_REQUESTS : BUSY * CONN_SHARE);
    }
    assert_int_equal(w->requests, TURNS);
    for (unsigned i = 0; i < BUSY; i++) {
        close(fd[i]);
    }
}

/* When clients_max is reached, the local socket still accepts a limited number of clients. */
static void the_local_socket_has_spare_connections(void **state)
{
    struct world *w = *state;
    enum { SPARE = 16 };
    int fd[SPARE + 2];
    for (int i = 0; i < CLIENTS; i++) {
        ask(w->fd[i], 1);
    }
    assert_false(connect_client(w, AF_INET, &fd[SPARE]));
    for (int i = 0; i < SPARE; i++) {
        assert_true(connect_client(w, AF_UNIX, &fd[i]));
        ask(fd[i], 1);
    }
    assert_false(connect_client(w, AF_UNIX, &fd[SPARE + 1]));
    for (int i = 0; i < SPARE + 2; i++) {
        close(fd[i]);
    }
}

/* A new client replaces one without any request.  A request that was not read yet counts. */
static void a_connection_without_request_makes_room(void **state)
{
    struct world *w = *state;
    int fd;
    ask(w->fd[0], 1);
    assert_true(connect_client(w, AF_INET, &fd));
    assert_int_equal(w->forgotten, 1);
    assert_true(read_client(w, 0));
    assert_false(read_client(w, 1));
    assert_true(read_client(w, 2));
    close(fd);
}

/* The number of the crowd's sockets at which read() returns `result`. */
static uint32_t count_reads(const int *fds, uint32_t count, ssize_t result)
{
    uint32_t found = 0;
    for (uint32_t i = 0; i < count; i++) {
        char byte;
        found += read(fds[i], &byte, 1) == result;
    }
    return found;
}

static void a_turn_sends_to_and_closes_only_some_of_a_crowd(void **state)
{
    struct world *w = *state;
    enum { CROWD = CONN_SENDS_TURN + 10, FIRST = 100 };
    static int fds[CROWD];
    struct rlimit limit;
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &limit), 0);
    limit.rlim_cur = 2 * CROWD + 100;
    if (setrlimit(RLIMIT_NOFILE, &limit) != 0) {
        skip();
    }
    for (uint32_t i = 0; i < CROWD; i++) {
        int pair[2];
        assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair), 0);
        fds[i] = pair[1];
        assert_non_null(conn_new(w->conns, FIRST + i, pair[0]));
        conn_notify(w->conns, FIRST + i, text_of("\n"), NULL);
    }
    conns_flush(w->conns);
    assert_int_equal(count_reads(fds, CROWD, 1), CONN_SENDS_TURN);
    assert_int_equal(conns_wake_ms(w->conns), 0);
    conns_flush(w->conns);
    assert_int_equal(count_reads(fds, CROWD, 1), 10);

    for (uint32_t i = 0; i < CROWD; i++) {
        conn_kill(conn_find(w->conns, FIRST + i), "a test");
    }
    assert_int_equal(w->forgotten, CROWD);
    assert_int_equal(count_reads(fds, CROWD, 0), CONN_CLOSES_TURN);
    assert_non_null(conn_new(w->conns, FIRST, dup(fds[0]))); /* It takes the place of one. */
    assert_int_equal(count_reads(fds, CROWD, 0), CONN_CLOSES_TURN + 1);
    while (conns_wake_ms(w->conns) == 0) {
        conns_flush(w->conns);
    }
    assert_int_equal(count_reads(fds, CROWD, 0), CROWD);
    for (uint32_t i = 0; i < CROWD; i++) {
        close(fds[i]);
    }
}

/* With io_uring, if the kernel has it.  Then sendmsg() above isn't used. */
#define TOGETHER(test)                                                                         \
    {                                                                                          \
#test "_together", test, open_together, close_world, NULL                              \
    }

int main(void)
{
    const struct CMUnitTest tests[] = {
        IN_A_WORLD(output_survives_partial_sends),
        IN_A_WORLD(output_of_many_vectors),
        IN_A_WORLD(output_added_while_sending),
        IN_A_WORLD(a_slow_reader_is_reported),
        IN_A_WORLD(too_much_unread_output_closes),
        IN_A_WORLD(events_precede_the_reply),
        IN_A_WORLD(a_lost_notification_closes),
        IN_A_WORLD(patient_requests_hold_back_no_others),
        IN_A_WORLD(the_local_socket_has_spare_connections),
        IN_A_WORLD(a_connection_without_request_makes_room),
        IN_A_WORLD(expected_large_replies_pause_reading),
        IN_A_WORLD(connections_wait_for_the_next_turn),
        IN_A_WORLD(little_input_is_read_first),
        IN_A_WORLD(only_readable_connections_are_behind),
        IN_A_WORLD(a_turn_takes_a_share_of_each_connection),
        IN_A_WORLD(a_flood_does_not_stop_what_is_heard),
        IN_A_WORLD(a_brief_wait_does_not_stop_what_is_heard),
        IN_A_WORLD(slow_requests_do_not_stop_what_is_heard),
        IN_A_WORLD(two_polls_cause_one_read),
        IN_A_WORLD(turns_are_short_for_those_that_send_few),
        IN_A_WORLD(a_turn_sends_to_and_closes_only_some_of_a_crowd),
        TOGETHER(output_of_many_vectors),
        TOGETHER(events_precede_the_reply),
        TOGETHER(a_lost_notification_closes),
        TOGETHER(a_connection_without_request_makes_room),
        TOGETHER(expected_large_replies_pause_reading),
        TOGETHER(connections_wait_for_the_next_turn),
        TOGETHER(only_readable_connections_are_behind),
    };
    return cmocka_run_group_tests_name("conn", tests, NULL, NULL);
}
