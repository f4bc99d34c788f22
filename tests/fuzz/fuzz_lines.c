/* SPDX-License-Identifier: Apache-2.0
 *
 * The daemon's reader of client connections.  However the received bytes are split, it gets the
 * same requests and sends the same refusals as when each line is parsed alone.  Every request
 * can be printed, and parsing that gives the same request.
 *
 * Input: the received bytes, a 0, and the sizes of the pieces in which they arrive.  After the
 * last size, the first one follows again.
 */
#include "tests/fuzz/fuzz.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lockd/clients/conn/internal.h"

static struct wire_buffer seen; /* The requests that the daemon read, printed. */
static struct wire_buffer sent; /* The daemon's output. */

static struct {
    struct bytes bytes, sizes;
    size_t at, turn;
} stream;

/* Replaces the C library's function: returns the next piece of the input, and 0 at its end. */
ssize_t recv(int fd, void *data, size_t size, int flags)
{
    (void)fd;
    (void)flags;
    const size_t left = stream.bytes.size - stream.at;
    size_t piece = stream.sizes.size == 0
                       ? left
                       : 1 + (size_t)stream.sizes.data[stream.turn++ % stream.sizes.size];
    piece = piece < left ? piece : left;
    piece = piece < size ? piece : size;
    if (piece > 0) {
        memcpy(data, stream.bytes.data + stream.at, piece);
    }
    stream.at += piece;
    return (ssize_t)piece;
}

/* Replaces the C library's function: accepts all bytes. */
ssize_t sendmsg(int fd, const struct msghdr *message, int flags)
{
    (void)fd;
    (void)flags;
    size_t size = 0;
    for (size_t i = 0; i < (size_t)message->msg_iovlen; i++) {
        wire_append(&sent, message->msg_iov[i].iov_base, message->msg_iov[i].iov_len);
        size += message->msg_iov[i].iov_len;
    }
    return (ssize_t)size;
}

/* ------------------------------------------------------------ as the daemon reads */

static struct ev_loop *loop;
static struct conns *conns;

/* Requests without a reply.  With REQUESTS_MAX of them the daemon stops reading from the
 * connection.  Requests that may wait don't count, so there can be more. */
enum { REQUESTS_MAX = 3, WAITING_MAX = 100000 };
static uint64_t waiting[WAITING_MAX];
static uint32_t waiting_count;
static uint64_t connected; /* The last client. */

static void on_request(void *context, uint64_t now_ms, uint64_t client, uint64_t tag,
                       const struct wire_request *request)
{
    (void)context;
    (void)now_ms;
    (void)client;
    wire_print_request(&seen, request);
    wire_append(&seen, request->id.chars, request->id.size);
    assert(waiting_count < WAITING_MAX);
    waiting[waiting_count++] = tag;
}

/* Answers with empty replies, so that the daemon's output consists of refusals only. */
static void answer_all(void)
{
    for (uint32_t i = 0; i < waiting_count; i++) {
        struct bytes id;
        const struct wire_buffer *out = conn_reply_begin(conns, connected, waiting[i], &id);
        assert(out != NULL && id.size > 0);
        conn_reply_end(conns, connected, waiting[i]);
    }
    waiting_count = 0;
}

static void on_forget(void *context, uint64_t client)
{
    (void)context;
    (void)client;
}

static void on_slow(void *context, uint64_t client, bool slow)
{
    (void)context;
    (void)client;
    (void)slow;
}

static void open_once(void)
{
    static struct config config = {.clients_max = 1,
                                   .requests_max = REQUESTS_MAX,
                                   .output_max_bytes = 64 * 1024 * 1024,
                                   .buffered_max = 1u << 30,
                                   .line_deadline_ms = 10000,
                                   .idle_deadline_ms = 60000};
    if (loop == NULL) {
        const struct conns_handler handler = {
            .request = on_request, .forget = on_forget, .slow = on_slow};
        loop = ev_loop_new(EVFLAG_AUTO);
        conns = conns_new(loop, &config, /* workers= */ 1, &handler);
        assert(loop != NULL && conns != NULL);
        /* The master passes client.forward on like any request. */
        conns_set_master(conns, &(struct conns_master){.view = {.self = 1, .serving = true}});
    }
}

static void read_as_daemon(void)
{
    open_once();
    const int fd = open("/dev/null", O_RDWR | O_CLOEXEC);
    assert(fd >= 0);
    conns_accept(conns, ++connected, &(struct conn_accepted){.fd = fd, .principal = "local"});
    for (struct conn *c; (c = conn_find(conns, connected)) != NULL;) {
        /* Answers only when the daemon has stopped reading, to test that it resumes. */
        if (ev_is_active(&c->reader)) {
            conn_on_readable(loop, &c->reader, EV_READ);
        } else {
            answer_all();
        }
        conns_read(conns);
        (void)conns_resume(conns);
        conns_flush(conns);
    }
}

/* ----------------------------------------------------------------- line by line */

/* Parsing the printed request gives the same request. */
static void check_print(const struct wire_request *request)
{
    struct wire_buffer first = {.data = NULL};
    struct wire_buffer second = {.data = NULL};
    struct wire_memory memory = {.root = NULL};
    struct wire_request again;
    struct wire_refusal refusal;
    wire_print_request(&first, request);
    assert(first.size > 0 && first.data[first.size - 1] == '\n');
    const struct bytes line = {.chars = first.data, .size = first.size - 1};
    const bool parsed = wire_parse_request(&memory, line, &again, &refusal);
    assert(parsed);
    wire_print_request(&second, &again);
    assert(first.size == second.size && memcmp(first.data, second.data, first.size) == 0);
    wire_buffer_free(&first);
    wire_buffer_free(&second);
    wire_memory_free(&memory);
}

static void read_line(struct wire_memory *memory, struct bytes line,
                      struct wire_buffer *requests, struct wire_buffer *refusals)
{
    struct wire_request request;
    struct wire_refusal refusal;
    line.size -= line.size > 0 && line.chars[line.size - 1] == '\r';
    if (line.size == 0) {
        return;
    }
    if (wire_parse_request(memory, line, &request, &refusal)) {
        wire_print_request(requests, &request);
        wire_append(requests, request.id.chars, request.id.size);
        check_print(&request);
    } else {
        assert(refusal.error != WIRE_OK && refusal.detail[0] != 0);
        wire_print_refusal(refusals, &refusal);
    }
}

static void read_by_line(struct bytes bytes)
{
    struct wire_buffer requests = {.data = NULL};
    struct wire_buffer refusals = {.data = NULL};
    struct wire_memory memory = {.root = NULL};
    const char *at = (const char *)bytes.data;
    const char *end = at + bytes.size;
    for (const char *newline;
         at < end && (newline = memchr(at, '\n', (size_t)(end - at))) != NULL;
         at = newline + 1) {
        read_line(&memory, (struct bytes){.chars = at, .size = (size_t)(newline - at)},
                  &requests, &refusals);
    }
    assert(requests.size == seen.size && refusals.size == sent.size);
    assert(seen.size == 0 || memcmp(requests.data, seen.data, seen.size) == 0);
    assert(sent.size == 0 || memcmp(refusals.data, sent.data, sent.size) == 0);
    wire_buffer_free(&requests);
    wire_buffer_free(&refusals);
    wire_memory_free(&memory);
}

/* The daemon ends a connection that seems to begin TLS.  Whether it finds that within the
 * stream depends on the pieces. */
static bool may_be_tls(const uint8_t *data, size_t size)
{
    bool begins_line = true;
    for (size_t i = 0; i < size; i++) {
        if (begins_line && data[i] == TLS_FIRST_BYTE) {
            return true;
        }
        begins_line = data[i] == '\n';
    }
    return false;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const uint8_t *zero = size == 0 ? NULL : memchr(data, 0, size);
    const size_t bytes = zero == NULL ? size : (size_t)(zero - data);
    if (may_be_tls(data, bytes)) {
        return 0;
    }
    stream.bytes = bytes_of(data, bytes);
    stream.sizes = zero == NULL ? bytes_of(NULL, 0) : bytes_of(zero + 1, size - bytes - 1);
    stream.at = stream.turn = 0;
    read_as_daemon();
    read_by_line(stream.bytes);
    wire_buffer_free(&seen);
    wire_buffer_free(&sent);
    return 0;
}
