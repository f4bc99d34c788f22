/* SPDX-License-Identifier: Apache-2.0
 *
 * packets.c -- cuts the input of a ZooKeeper client into packets, and sends its output.
 *
 * Such a connection begins with a four-letter word, which this replica answers, or with a
 * handshake, which must reach the master.  The two can't be confused, because letters would be the
 * length of a packet that is far too large.
 *
 * Replies come in the order of the requests, so requests need no tags and are only counted.
 */
#include "lockd/clients/conn/forward.h"

#include "lease/znode/protocol.h"
#include "lockd/os/clock.h"
#include "lockd/os/trace.h"

#include <poll.h>
#include <stdio.h>
#include <string.h>

static void describe_peer(const struct conn *c, struct conn_peer *ret_peer)
{
    const struct tls_stream *certificate = conn_certificate(c, c->port);
    *ret_peer = (struct conn_peer){.address = ""};
    conn_address(c, ret_peer->address);
    for (enum tls_spelling as = 0; certificate != NULL && as < TLS_SPELLINGS; as++) {
        tls_stream_subject(certificate, as, ret_peer->subject[as], CONN_SUBJECT_MAX);
    }
}

static void pass_on(struct conn *c, uint64_t now_ms, enum conn_packet_kind kind, struct bytes bytes)
{
    struct conns *all = c->all;
    struct conn_peer peer;
    struct conn_packet packet = {.kind = kind, .number = ++c->packets, .bytes = bytes};
    if (kind != CONN_REQUEST) {
        describe_peer(c, &peer);
        packet.peer = &peer;
    }
    c->tags.count++;
    c->tags.command_bytes += bytes.size;
    c->used_session = true;
    conn_mark_requested(c);
    conn_count_request(c, now_ms, bytes.size);
    all->requests = true;
    all->handler.packet(all->handler.context, now_ms, c->number, &packet);
}

static bool is_word(const char *data)
{
    for (size_t i = 0; i < ZK_LENGTH_SIZE; i++) {
        if (data[i] < 'a' || data[i] > 'z') {
            return false;
        }
    }
    return true;
}

/* With its argument.  Only "stmk" has one. */
static size_t word_size(const char *data)
{
    return ZK_LENGTH_SIZE + (memcmp(data, "stmk", ZK_LENGTH_SIZE) == 0 ? sizeof(uint64_t) : 0);
}

static void refuse_length(struct conn *c, uint64_t now_ms, uint32_t length)
{
    const char *reason = c->packets == 0
                             ? "it doesn't speak ZooKeeper's protocol, or uses TLS on a plain port"
                             : "a packet is larger than 1 MiB";
    char from[ADDRESS_MAX];
    conn_address(c, from);
    const bool logged = recent_was_logged_from(&c->all->refused, now_ms, from, reason);
    trace_event(logged ? TRACE_DEBUG : TRACE_WARN, "client.refused", trace_text("from", from),
                trace_text("reason", reason), trace_number("bytes", length));
    conn_end_packets(c, now_ms);
}

static bool resumes_session(struct reader r, uint32_t length)
{
    const uint8_t *packet = read_raw(&r, length);
    struct zk_connect hello;
    return packet != NULL && zk_connect_decode(bytes_of(packet, length), &hello) &&
           hello.session != 0;
}

bool conn_kill_if_abandoned(struct conn *c)
{
    struct pollfd end = {.fd = c->fd, .events = POLLRDHUP};
    const bool is_abandoned = c->resumes && poll(&end, 1, /* timeout= */ 0) == 1;
    if (is_abandoned) {
        conn_kill(c, "its client has left before the handshake was answered");
    }
    return is_abandoned;
}

size_t conn_handle_packets(struct conn *c, uint64_t now_ms, const char *data, size_t size)
{
    struct reader r = reader_over(bytes_of(data, size));
    size_t done = 0;
    while (c->state == CONN_OPEN && read_left(&r) >= ZK_LENGTH_SIZE && conn_takes_requests(c) &&
           conn_has_share(c)) {
        const uint32_t length = read_u32(&r);
        if (c->use == CONN_UNASKED && is_word(data)) {
            if (size < word_size(data)) {
                return 0;
            }
            c->use = CONN_WAITS;
            c->has_word = true;
            pass_on(c, now_ms, CONN_WORD, bytes_of(data, word_size(data)));
            return size;
        }
        c->resumes = c->packets == 0 && resumes_session(r, length);
        if (length > ZK_PACKET_MAX) {
            refuse_length(c, now_ms, length);
        } else if (conn_kill_if_abandoned(c)) {
            break;
        } else if (c->use == CONN_UNASKED) {
            conn_mark_requested(c);
            if (conn_forward_begin(c, /* is_link= */ false, now_ms) != NULL) {
                forward_hold_briefly(&c->forward->rule, now_ms);
            }
        } else if (read_raw(&r, length) != NULL) {
            pass_on(c, now_ms, c->packets == 0 ? CONN_HELLO : CONN_REQUEST,
                    bytes_of(data + done + ZK_LENGTH_SIZE, length));
            done = r.at;
        }
    }
    return c->state == CONN_OPEN ? done : size;
}

void conn_end_packets(struct conn *c, uint64_t now_ms)
{
    c->tags = (struct tag_list){.count = 0};
    if (c->state == CONN_OPEN || c->state == CONN_SHAKING) {
        conn_linger(c, now_ms);
    }
    conn_mark_dirty(c);
}

void conns_send_packets(struct conns *all, uint64_t client, const struct conn_output *output)
{
    struct conn *c = conn_find(all, client);
    if (c == NULL || c->state == CONN_LINGERING) {
        return;
    }
    if (c->has_word) {
        conn_word_send(c, output);
        return;
    }
    if (c->tags.count > 0) { /* Otherwise conn_end_packets() has been called. */
        c->tags.count -= output->answered;
        c->tags.command_bytes -= output->answered_bytes;
    }
    conn_add_output(c, output->bytes, output->continues);
    if (output->closed != NULL && c->state != CONN_DEAD) {
        trace_event(TRACE_DEBUG, "client.closing", trace_number("client", client),
                    trace_text("reason", output->closed));
        conn_end_packets(c, clock_boottime_ms());
    }
}
