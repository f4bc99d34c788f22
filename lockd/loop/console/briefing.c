/* SPDX-License-Identifier: Apache-2.0
 *
 * briefing.c -- what only the master knows: the condition of all replicas, the leases of sessions,
 * and the load.  A follower asks for it with a side message (lockd/peers/peer.h), so its console
 * shows the same as the master's.
 *
 *     question  u8 QUESTION | u32 tag | u8 wants the overview | u8 identified | bytes principal |
 *               u8 count | u64 each session
 *     briefing  u8 BRIEFING | u32 tag | bytes reply to cell.status | bytes reply to cell.overview |
 *               u8 count | u64 each lease left | u8 count | u32 each value of each sample
 *
 * Replies are lines of the client protocol.  The master believes the follower about the visitor,
 * because the briefing goes only to that follower, which has the whole state anyway.  Bytes after
 * the end of a message are ignored, so later builds can add some.
 *
 * The master, and a follower that gets no answer, read a briefing that they have written
 * themselves.
 */
#include "lockd/loop/console/internal.h"

#include "lockd/os/clock.h"

#include <string.h>

enum { QUESTION = 1, BRIEFING = 2 };

enum {
    QUESTION_MAX = 16 + LEASE_PRINCIPAL_MAX + 8 * VIEW_ROWS,
    NUMBERS_MAX = 2 + 8 * VIEW_ROWS + 4 * TREND_SAMPLES * TREND_SERIES,
};

static_assert(VIEW_ROWS <= UINT8_MAX && TREND_SAMPLES <= UINT8_MAX, "a count is one byte");

struct question {
    uint32_t tag;
    bool overview, identified;
    char principal[LEASE_PRINCIPAL_MAX + 1];
    uint64_t sessions[VIEW_ROWS];
    uint32_t sessions_count;
};

/* ---------------------------------------------------------------- questions */

static struct question question_of(const struct visit *visit, const struct view_needs *needs)
{
    struct question q = {.tag = visit->tag,
                         .overview = needs->overview,
                         .identified = visit->identified,
                         .sessions_count = needs->sessions_count};
    memcpy(q.principal, visit->principal, sizeof q.principal);
    for (uint32_t i = 0; i < needs->sessions_count; i++) {
        q.sessions[i] = needs->sessions[i];
    }
    return q;
}

bool briefing_ask(const struct visit *visit, const struct view_needs *needs)
{
    const struct loop *l = visit->console->loop;
    const struct question q = question_of(visit, needs);
    struct paxos_status status;
    uint8_t room[QUESTION_MAX];
    struct writer w = writer_over(room, sizeof room);
    write_u8(&w, QUESTION);
    write_u32(&w, q.tag);
    write_u8(&w, q.overview);
    write_u8(&w, q.identified);
    write_bytes(&w, bytes_of(q.principal, strlen(q.principal)));
    write_u8(&w, (uint8_t)q.sessions_count);
    for (uint32_t i = 0; i < q.sessions_count; i++) {
        write_u64(&w, q.sessions[i]);
    }
    assert(!w.failed);
    paxos_status(service_paxos(l->service), clock_boottime_ms(), &status);
    return status.master != 0 && status.master != l->config->replica &&
           peers_send_side(l->peers, status.master, bytes_of(w.data, w.size));
}

static bool read_question(struct reader *r, struct question *q)
{
    q->overview = read_u8(r) != 0;
    q->identified = read_u8(r) != 0;
    const struct bytes principal = read_bytes(r);
    q->sessions_count = read_u8(r);
    if (r->failed || !lease_principal_valid(principal) || q->sessions_count > VIEW_ROWS) {
        return false;
    }
    memcpy(q->principal, principal.data, principal.size);
    for (uint32_t i = 0; i < q->sessions_count; i++) {
        q->sessions[i] = read_u64(r);
    }
    return !r->failed;
}

/* ---------------------------------------------------------------- briefings */

/* `reply` NULL: the line is empty. */
static void append_reply(struct loop *l, const struct question *q,
                         const struct service_reply *reply, struct wire_buffer *b)
{
    const size_t at = b->size;
    wire_append(b, "size", sizeof(uint32_t));
    if (reply != NULL) {
        struct wire_reply wire;
        gateway_reply(l->gateway, reply, q->principal, &wire);
        if (wire.status != NULL) {
            loop_put_budgets(l, bytes_of(q->principal, strlen(q->principal)), q->identified,
                             (struct wire_status *)wire.status);
        }
        wire.id = wire_word("0");
        wire_print_reply(b, &wire);
    }
    if (!b->failed) {
        struct writer w = writer_over(b->data + at, sizeof(uint32_t));
        write_u32(&w, (uint32_t)(b->size - at - sizeof(uint32_t)));
    }
}

static void write_briefing(struct loop *l, const struct question *q, struct wire_buffer *b)
{
    static const struct trend no_trend = {.count = 0};
    const struct trend *trend = q->overview ? &l->console->trend : &no_trend;
    const uint64_t now_ms = clock_boottime_ms();
    struct service_status status;
    struct service_reply overview = {.op = OP_CELL_OVERVIEW};
    uint8_t room[NUMBERS_MAX];
    struct writer w = writer_over(room, sizeof room);
    write_u8(&w, BRIEFING);
    write_u32(&w, q->tag);
    wire_append(b, w.data, w.size);

    service_status(l->service, now_ms, &status);
    append_reply(l, q, &(struct service_reply){.op = OP_CELL_STATUS, .status = &status}, b);
    if (q->overview && !status.paxos.stateless) {
        const struct service_viewer viewer =
            service_viewer(l->service, bytes_of(q->principal, strlen(q->principal)), q->identified);
        overview.overview = service_overview(viewer, clock_wall_ms(), PAGE_ROWS_MAX + 1);
    }
    append_reply(l, q, overview.overview != NULL ? &overview : NULL, b);

    w = writer_over(room, sizeof room);
    write_u8(&w, (uint8_t)q->sessions_count);
    for (uint32_t i = 0; i < q->sessions_count; i++) {
        write_u64(&w, service_lease_left_ms(l->service, now_ms, q->sessions[i]));
    }
    write_u8(&w, (uint8_t)trend->count);
    for (uint32_t i = 0; i < trend->count * TREND_SERIES; i++) {
        write_u32(&w, trend->samples[i / TREND_SERIES][i % TREND_SERIES]);
    }
    assert(!w.failed);
    wire_append(b, w.data, w.size);
}

static struct wire_reply read_reply(struct reader *r, struct wire_memory *memory,
                                    enum operation method)
{
    const struct bytes line = read_bytes(r);
    struct wire_reply reply;
    char detail[WIRE_DETAIL_MAX];
    if (line.size == 0 || !wire_parse_reply(memory, method,
                                            bytes_of(line.data, line.size - 1),
                                            &reply, detail)) {
        return (struct wire_reply){.method = method};
    }
    return reply;
}

static bool parse(const struct wire_buffer *b, uint32_t sessions_count, struct briefing *briefing)
{
    struct reader r = reader_over(bytes_of(b->data, b->size));
    (void)read_raw(&r, 1 + sizeof(uint32_t));
    briefing->status = read_reply(&r, &briefing->memory[0], OP_CELL_STATUS).status;
    briefing->overview = read_reply(&r, &briefing->memory[1], OP_CELL_OVERVIEW).overview;
    if (read_u8(&r) != sessions_count) {
        return false;
    }
    for (uint32_t i = 0; i < sessions_count; i++) {
        briefing->left_ms[i] = read_u64(&r);
    }
    struct trend *trend = &briefing->trend;
    trend->count = read_u8(&r);
    for (uint32_t i = 0; trend->count <= TREND_SAMPLES && i < trend->count * TREND_SERIES; i++) {
        trend->samples[i / TREND_SERIES][i % TREND_SERIES] = read_u32(&r);
    }
    return !b->failed && !r.failed && trend->count <= TREND_SAMPLES && briefing->status != NULL;
}

bool briefing_read(struct visit *visit, const struct view_needs *needs, struct briefing *briefing)
{
    if (parse(&visit->briefing, needs->sessions_count, briefing) && briefing->status->serving) {
        return true;
    }
    const struct question q = question_of(visit, needs);
    wire_buffer_free(&visit->briefing);
    write_briefing(visit->console->loop, &q, &visit->briefing);
    return parse(&visit->briefing, needs->sessions_count, briefing);
}

void briefing_free(struct briefing *briefing)
{
    wire_memory_free(&briefing->memory[0]);
    wire_memory_free(&briefing->memory[1]);
}

/* ----------------------------------------------------------------- messages */

/* The answers count against the share of this replica's own visitors, but come before them. */
static void answer(struct loop *l, paxos_id to, const struct question *q)
{
    const uint64_t begun_us = clock_boottime_us();
    struct wire_buffer b = {.data = NULL};
    if (l->console->credit_us > -CONSOLE_BURST_US) {
        write_briefing(l, q, &b);
        (void)(!b.failed && peers_send_side(l->peers, to, bytes_of(b.data, b.size)));
        wire_buffer_free(&b);
    }
    console_charge(l->console, begun_us);
}

void loop_on_side_message(void *context, paxos_id from, struct bytes message)
{
    struct loop *l = context;
    struct reader r = reader_over(message);
    const uint8_t kind = read_u8(&r);
    struct question q = {.tag = read_u32(&r)};
    if (kind == QUESTION && read_question(&r, &q)) {
        answer(l, from, &q);
        return;
    }
    struct visit *visit = kind == BRIEFING && !r.failed ? console_find(l->console, q.tag) : NULL;
    if (visit != NULL && visit->briefing.size == 0) {
        wire_append(&visit->briefing, message.data, message.size);
        console_answered(visit);
    }
}
