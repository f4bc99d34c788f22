/* SPDX-License-Identifier: Apache-2.0
 *
 * Connections with TLS: requests and replies, and how many handshakes may wait for their
 * clients.
 */
#include "lockd/os/handshake_thread.h"
#include "lockd/clients/conn/internal.h"
#include "tests/unit/libclient/shared/tls/certificates.h"

#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <time.h>

#include <cmocka.h>

static uint64_t ahead_ms; /* The clocks are so much ahead. */

/* Replaces the function of the C library.  The clock of all deadlines advances by 10 us each time,
 * so the results don't depend on the machine's speed. */
int clock_gettime(clockid_t clock, struct timespec *ret_time)
{
    static long reads;
    int rc = 0;
    if (clock == CLOCK_MONOTONIC_RAW) {
        reads++;
        *ret_time = (struct timespec){.tv_sec = 1000 + reads / 100000,
                                      .tv_nsec = reads % 100000 * 10000};
    } else {
        rc = (int)syscall(SYS_clock_gettime, clock, ret_time);
    }
    ret_time->tv_sec += (time_t)(ahead_ms / 1000);
    return rc;
}

struct world {
    struct ev_loop *loop;
    struct config config;
    struct conns *conns;
    struct authority authority;
    struct tls_context *accepts, *connects;
    uint64_t last; /* Client. */
    unsigned requests, forgotten;
    char principal[LEASE_PRINCIPAL_MAX + 1]; /* Of the last certificate. */
    uint64_t client, tag; /* Of the last request. */
    char name[64];
};

struct remote {
    int fd;
    struct tls_stream *stream;
};

static void on_request(void *context, uint64_t now_ms, uint64_t client, uint64_t tag,
                       const struct wire_request *request)
{
    struct world *w = context;
    (void)now_ms;
    w->requests++;
    w->client = client;
    w->tag = tag;
    snprintf(w->name, sizeof w->name, "%.*s", (int)request->name.size, request->name.chars);
}

static void on_identified(void *context, uint64_t client, const struct certified *who)
{
    struct world *w = context;
    (void)client;
    snprintf(w->principal, sizeof w->principal, "%s", who->principal);
}

static void on_forget(void *context, uint64_t client)
{
    struct world *w = context;
    (void)client;
    w->forgotten++;
}

static void on_slow(void *context, uint64_t client, bool slow)
{
    (void)context;
    (void)client;
    (void)slow;
}

static int open_world(void **state)
{
    struct world *w = calloc(1, sizeof *w);
    struct rlimit limit;
    *state = w;
    ahead_ms = 0;
    getrlimit(RLIMIT_NOFILE, &limit);
    limit.rlim_cur = limit.rlim_max;
    setrlimit(RLIMIT_NOFILE, &limit);
    authority_open(&w->authority);
    const struct pair server =
        authority_make(&w->authority, "server", "DNS:a.example", 10, false);
    w->accepts = load(&server, NULL, NULL);
    w->connects = load(NULL, w->authority.path, NULL);
    w->loop = ev_loop_new(EVFLAG_AUTO);
    w->config = (struct config){.clients_max = 4000,
                                .requests_max = 64,
                                .output_max_bytes = 512 * 1024,
                                .buffered_max = 1u << 30,
                                .line_deadline_ms = 10000,
                                .idle_deadline_ms = 60000};
    const struct conns_handler handler = {.request = on_request,
                                          .forget = on_forget,
                                          .identified = on_identified,
                                          .slow = on_slow,
                                          .context = w};
    w->conns = conns_new(w->loop, &w->config, /* workers= */ 1, &handler);
    return w->conns == NULL;
}

static int close_world(void **state)
{
    struct world *w = *state;
    conns_free(w->conns);
    ev_loop_destroy(w->loop);
    tls_context_release(w->accepts);
    tls_context_release(w->connects);
    authority_close(&w->authority);
    free(w);
    return 0;
}

static struct remote connect_client(struct world *w)
{
    int pair[2];
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair), 0);
    struct conn_accepted accepted = {
        .fd = pair[0], .principal = "local", .tls = tls_context_share(w->accepts)};
    accepted.from.storage.ss_family = AF_INET;
    conns_accept(w->conns, ++w->last, &accepted);
    return (struct remote){.fd = pair[1],
                           .stream = tls_stream_connect(w->connects, "a.example", NULL, NULL)};
}

/* Handshakes that have begun end within the turn. */
static void turn(struct world *w)
{
    ev_run(w->loop, EVRUN_NOWAIT);
    while (w->conns->handshake_thread != NULL &&
           handshake_steps_pending(w->conns->handshake_thread) > 0) {
        ev_run(w->loop, EVRUN_ONCE);
    }
    conns_read(w->conns);
    conns_resume(w->conns);
    conns_flush(w->conns);
}

/* Sends what the client has to say.  Returns the received content. */
static size_t exchange(struct remote *r, char *content, size_t size)
{
    char received[8192], part[sizeof received + TLS_HELD_MAX];
    size_t out = 0, got = 0;
    const void *output = tls_stream_output(r->stream, &out);
    if (out > 0) {
        assert_int_equal(write(r->fd, output, out), out);
        tls_stream_sent(r->stream, out);
    }
    const ssize_t count = read(r->fd, received, sizeof received);
    if (count > 0) {
        got = tls_stream_receive(r->stream, received, (size_t)count, part);
        assert_true(got < size);
        memcpy(content, part, got);
    }
    content[got] = '\0';
    return got;
}

static void shake_hands(struct world *w, struct remote *r)
{
    char content[8192];
    for (int i = 0; i < 100 && tls_stream_state(r->stream) != TLS_READY; i++) {
        exchange(r, content, sizeof content);
        turn(w);
    }
    assert_int_equal(tls_stream_state(r->stream), TLS_READY);
}

static void close_client(struct remote *r)
{
    close(r->fd);
    tls_stream_free(r->stream);
}

static void a_request_and_its_reply_pass(void **state)
{
    struct world *w = *state;
    struct remote r = connect_client(w);
    char content[8192];
    static const char line[] = "{\"jsonrpc\":\"2.0\",\"id\":7,\"method\":\"node.get\","
                               "\"params\":{\"name\":\"/ls/a/b\"}}\n";
    shake_hands(w, &r);
    for (size_t i = 0; i < sizeof line - 1; i++) { /* A record for each byte. */
        assert_true(tls_stream_send(r.stream, line + i, 1));
        exchange(&r, content, sizeof content);
        turn(w);
    }
    assert_int_equal(w->requests, 1);
    assert_string_equal(w->name, "/ls/a/b");
    struct wire_reply reply = {.method = OP_NODE_GET, .error = WIRE_NO_NODE};
    conns_reply(w->conns, w->client, w->tag, &reply);
    turn(w);
    exchange(&r, content, sizeof content);
    assert_non_null(strstr(content, "\"id\":7"));

    /* The client ends its output, and gets a proper end in return. */
    tls_stream_end(r.stream);
    for (int i = 0; i < 5; i++) {
        exchange(&r, content, sizeof content);
        turn(w);
    }
    assert_int_equal(tls_stream_state(r.stream), TLS_ENDED);
    assert_int_equal(w->forgotten, 1);
    close_client(&r);
}

static void unsent_records_count_as_buffers(void **state)
{
    static const char text[CONN_READ_SIZE];
    const int socket_bytes = 4096;
    struct world *w = *state;
    struct remote r = connect_client(w);
    shake_hands(w, &r);
    char content[8192];
    exchange(&r, content, sizeof content);
    turn(w);
    struct conn *c = conn_find(w->conns, w->last);
    assert_int_equal(setsockopt(c->fd, SOL_SOCKET, SO_SNDBUF, &socket_bytes, sizeof(int)), 0);
    conn_append(c, text, sizeof text);
    while (c->sealed < sizeof text / 2) {
        turn(w);
    }
    assert_true(w->conns->buffered > c->out.capacity + sizeof text);
    while (conn_unsent(c) > 0) {
        assert_true(read(r.fd, content, sizeof content) > 0);
        turn(w);
    }
    assert_in_range(w->conns->buffered - w->conns->spares_bytes, 0, CONN_SMALL_BUFFER);
    close_client(&r);
}

/* The names of a certificate, and the principal that it stands for. */
static void certificates_name_principals(void **state)
{
    static const struct {
        const char *common, *names; /* NULL: no subjectAltName. */
        const char *principal;      /* "": that of the port. */
        const char *refusal;        /* NULL: accepted. */
    } cases[] = {
        {"alice", NULL, "alice", NULL},
        {"anna smith", NULL, "", "the name \\\"anna smith\\\" in this certificate can't be"},
        {"karl otto", NULL, "karl", NULL}, /* Mapped, like those that follow. */
        {"x", "DNS:Web1.Build.Example", "builders", NULL},
        {"x", "DNS:special.build.example", "special", NULL},
        {"x", "DNS:b.example,URI:spiffe://prod/web", "web", NULL},
        {"x", "DNS:b.example,URI:mailto:b", "hosts", NULL},
        {"x", "URI:spiffe://test/web", "", NULL},
        /* Owners may choose the common name, so it doesn't count beside others. */
        {"alice", "DNS:Other.test", "other.test", NULL},
        {"alice", "DNS:b.test,URI:mailto:b", "mailto:b", NULL},
        {"root", NULL, "", "the name \\\"root\\\" in this certificate can't be a principal"},
        {"*", NULL, "", "can't be a principal"},
    };
    static const struct config_identity identities[] = {
        {"karl otto", "karl"},           {"*.example", "hosts"},
        {"*.build.example", "builders"}, {"special.build.example", "special"},
        {"spiffe://prod/*", "web"},      {"spiffe://test/*", ""},
    };
    struct world *w = *state;
    memcpy(w->config.identities, identities, sizeof identities);
    w->config.identities_count = sizeof identities / sizeof identities[0];
    tls_context_release(w->accepts);
    const struct pair server =
        authority_make(&w->authority, "server", "DNS:a.example", 10, false);
    w->accepts = load(&server, w->authority.path, NULL);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const struct pair own =
            authority_make(&w->authority, cases[i].common, cases[i].names, 10, false);
        tls_context_release(w->connects);
        w->connects = load(&own, w->authority.path, NULL);
        w->principal[0] = '\0';
        struct remote r = connect_client(w);
        char content[8192];
        shake_hands(w, &r);
        for (int turns = 0; turns < 5; turns++) {
            exchange(&r, content + (turns == 0 ? 0 : strlen(content)), 4096);
            turn(w);
        }
        if (strcmp(w->principal, cases[i].principal) != 0 ||
            (cases[i].refusal == NULL) != (content[0] == '\0') ||
            (cases[i].refusal != NULL && strstr(content, cases[i].refusal) == NULL)) {
            fail_msg("%s, %s: principal \"%s\", answer %s", cases[i].common,
                     cases[i].names == NULL ? "no other name" : cases[i].names, w->principal,
                     content);
        }
        close_client(&r);
    }
}

/* A client may send a long request together with the end of its handshake. */
static void a_request_may_follow_at_once(void **state)
{
    struct world *w = *state;
    struct remote r = connect_client(w);
    char content[8192];
    static char line[3 * HANDSHAKE_STEP_BYTES_MAX];
    memset(line, ' ', sizeof line);
    static const char request[] = "{\"jsonrpc\":\"2.0\",\"id\":7,\"method\":\"node.get\","
                                  "\"params\":{\"name\":\"/ls/a/b\"}}\n";
    memcpy(line + sizeof line - (sizeof request - 1), request, sizeof request - 1);
    for (int i = 0; i < 100 && tls_stream_state(r.stream) != TLS_READY; i++) {
        exchange(&r, content, sizeof content);
        turn(w);
    }
    assert_true(tls_stream_send(r.stream, line, sizeof line));
    for (int i = 0; i < 20 && w->requests == 0; i++) {
        exchange(&r, content, sizeof content);
        turn(w);
    }
    assert_int_equal(w->requests, 1);
    assert_string_equal(w->name, "/ls/a/b");
    close_client(&r);
}

static void a_plain_client_is_told_to_use_tls(void **state)
{
    struct world *w = *state;
    struct remote r = connect_client(w);
    char got[1024] = "";
    assert_int_equal(write(r.fd, "{}\n", 3), 3);
    turn(w);
    assert_true(read(r.fd, got, sizeof got - 1) > 0);
    assert_non_null(strstr(got, "this port requires TLS"));
    assert_non_null(strstr(got, "\"code\":\"denied\""));
    close_client(&r);
}

/* Only clients that have begun a handshake and stall need memory.  There is room for a new one
 * when the oldest has been silent for a second. */
static void stalled_handshakes_have_a_limit(void **state)
{
    struct world *w = *state;
    static struct remote stalled[CONN_HANDSHAKES_MAX];
    char content[8192];
    for (size_t i = 0; i < CONN_HANDSHAKES_MAX; i++) {
        stalled[i] = connect_client(w);
        exchange(&stalled[i], content, sizeof content);
    }
    for (int i = 0; i < 20000 && w->conns->awaited_count < CONN_HANDSHAKES_MAX; i++) {
        turn(w);
    }
    assert_int_equal(w->conns->awaited_count, CONN_HANDSHAKES_MAX);
    struct remote late = connect_client(w);
    exchange(&late, content, sizeof content);
    turn(w);
    turn(w);
    assert_int_equal(w->conns->awaited_count, CONN_HANDSHAKES_MAX);
    assert_false(conns_has_deferred(w->conns)); /* The loop may sleep. */
    assert_int_equal(w->forgotten, 0);
    ahead_ms = 2000;
    shake_hands(w, &late);
    assert_int_equal(w->forgotten, 1);
    for (size_t i = 0; i < CONN_HANDSHAKES_MAX; i++) {
        close_client(&stalled[i]);
    }
    close_client(&late);
}

static void a_handshake_has_a_deadline(void **state)
{
    struct world *w = *state;
    struct remote r = connect_client(w);
    for (ahead_ms = 1000; ahead_ms < 15000; ahead_ms += 1000) {
        const unsigned before = w->forgotten;
        ev_run(w->loop, EVRUN_NOWAIT);
        usleep(1000);
        turn(w);
        assert_true(before == 0 || ahead_ms > 9000);
    }
    assert_int_equal(w->forgotten, 1);
    close_client(&r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_request_and_its_reply_pass, open_world, close_world),
        cmocka_unit_test_setup_teardown(a_request_may_follow_at_once, open_world, close_world),
        cmocka_unit_test_setup_teardown(a_plain_client_is_told_to_use_tls, open_world,
                                        close_world),
        cmocka_unit_test_setup_teardown(stalled_handshakes_have_a_limit, open_world,
                                        close_world),
        cmocka_unit_test_setup_teardown(a_handshake_has_a_deadline, open_world, close_world),
        cmocka_unit_test_setup_teardown(unsent_records_count_as_buffers, open_world, close_world),
        cmocka_unit_test_setup_teardown(certificates_name_principals, open_world, close_world),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
