/* SPDX-License-Identifier: Apache-2.0
 *
 * Packets of ZooKeeper's clients, and an operator's orders and queries, directly to the tree of
 * znodes.  Without a cell around it, this tries far more inputs than fuzz_zookeeper.c.  The state
 * keeps its invariants, its rows load again, and reads change nothing.
 *
 * Input: steps.  Each begins with a byte that selects an enum step.
 */
#include "tests/fuzz/fuzz.h"

#include "lease/znode/operator.h"

enum { STEPS_MAX = 32, EPOCH = 1, IMPORT = 1, ORDER_MAX = 16 * 1024, PIECE_UNIT = 32 };

enum step { PACKET, ORDER, QUERY, OPEN, CLOSE, BEGIN, ADD, STEPS };

#define IDENTITIES ZK_TEXT("\0\0\0\2ip\0\0\0\3::1\0\0\0\6digest\0\0\0\3u:h")
#define OPEN_ACL ZK_TEXT("\0\0\0\1\0\0\0\37\0\0\0\5world\0\0\0\6anyone")

static uint8_t answer[ZNODE_MESSAGE_MAX];

static void apply(struct lease_state *l, const struct lease_command *command)
{
    const uint64_t slot = lease_position(l).slot + 1;
    const struct lease_at at = {
        .slot = slot, .position = 1, .epoch = EPOCH, .wall_ms = 1000 * slot};
    struct lease_result result;
    lease_apply(l, &at, command, &result);
    lease_slot_done(l, slot, 1);
}

static void order(struct lease_state *l, struct bytes encoded)
{
    apply(l, &(struct lease_command){.type = LEASE_CMD_ZNODE, .packet = encoded});
}

/* ---------------------------------------------------------------- any bytes */

static void take_packet(struct lease_state *l, uint64_t session, struct bytes packet)
{
    struct zk_connect connect;
    struct zk_request request;
    (void)zk_connect_decode(packet, &connect);
    if (zk_request_decode(packet, &request) == ZK_OK && zk_is(request.type, ZK_READS)) {
        const uint64_t digest = lease_digest(l);
        struct writer w = writer_over(answer, sizeof answer);
        const enum zk_error error = znode_read(l, session, IDENTITIES, &request, &w);
        assert((error == ZK_OK || w.size == 0) && lease_digest(l) == digest);
        return;
    }
    apply(l, &(struct lease_command){.type = LEASE_CMD_ZNODE,
                                     .target.session = session,
                                     .identities = IDENTITIES,
                                     .packet = packet});
}

static void take_query(const struct lease_state *l, struct bytes encoded)
{
    struct znode_query query;
    if (znode_query_decode(encoded, &query)) {
        struct writer w = writer_over(answer, sizeof answer);
        znode_query_answer(l, &query, &w);
        assert(!w.failed && w.size >= ZNODE_STATUS_SIZE);
    }
}

/* The bytes get a block of their exact size, so that a sanitizer finds reads beyond their end. */
static void take_bytes(struct lease_state *l, enum step step, uint64_t session, struct reader *r)
{
    const struct bytes picked = pick_bytes(r, UINT8_MAX);
    uint8_t *copy = malloc(picked.size + (picked.size == 0));
    assert(copy != NULL);
    struct writer w = writer_over(copy, picked.size);
    write_raw(&w, picked.data, picked.size);
    const struct bytes bytes = bytes_of(copy, picked.size);
    if (step == PACKET) {
        take_packet(l, session, bytes);
    } else if (step == QUERY) {
        take_query(l, bytes);
    } else {
        (void)znode_order_grows(bytes);
        order(l, bytes);
    }
    free(copy);
}

/* ------------------------------------------------------ well-formed imports */

static void write_entry(struct reader *r, struct writer *w)
{
    static const char *const paths[] = {"/", "/a", "/b", "/a/a", "/zookeeper", "/zookeeper/quota"};
    static const uint8_t data[UINT8_MAX * PIECE_UNIT];
    struct znode_entry entry = {.path = word(paths[pick(r, sizeof paths / sizeof *paths)])};
    entry.acl = pick(r, 4) == 0 ? pick_bytes(r, UINT8_MAX) : OPEN_ACL;
    entry.piece = bytes_of(data, (size_t)read_u8(r) * PIECE_UNIT);
    entry.offset = (uint32_t)read_u8(r) * PIECE_UNIT;
    entry.stat.size = (uint32_t)(entry.offset + entry.piece.size + pick_number(r));
    entry.stat.czxid = entry.stat.mzxid = (int64_t)pick_number(r);
    entry.stat.pzxid = (int64_t)pick_number(r);
    entry.stat.mtime_ms = (int64_t)pick_number(r);
    entry.stat.cversion = (int32_t)pick_number(r);
    entry.stat.children = (uint32_t)pick_number(r);
    znode_entry_write(w, &entry);
}

static void take_import(struct lease_state *l, enum step step, struct reader *r)
{
    uint8_t encoded[ORDER_MAX];
    struct writer w = writer_over(encoded, sizeof encoded);
    write_u8(&w, step == BEGIN ? ZNODE_IMPORT_BEGIN : ZNODE_IMPORT_ADD);
    write_u64(&w, IMPORT);
    if (step == BEGIN) {
        znode_plan_write(&w, &(struct znode_plan){.cell_zxid = (uint64_t)znode_counts(l).zxid,
                                                  .source_zxid = pick_number(r),
                                                  .replaces = true});
    } else {
        write_entry(r, &w);
    }
    assert(!w.failed);
    order(l, bytes_of(encoded, w.size));
}

/* -------------------------------------------------------------------- steps */

/* `session` is the id of the last session, which may have ended. */
static void take_step(struct lease_state *l, uint64_t *session, struct reader *r)
{
    const enum step step = (enum step)pick(r, STEPS);
    if (step == OPEN) {
        apply(l, &(struct lease_command){.type = LEASE_CMD_SESSION_OPEN,
                                         .target.session = ++*session,
                                         .lease_ms = 5000,
                                         .principal = ZNODE_PRINCIPAL});
    } else if (step == CLOSE) {
        apply(l, &(struct lease_command){
                     .type = LEASE_CMD_SESSION_CLOSE, .session = *session, .request = 1});
    } else if (step == BEGIN || step == ADD) {
        take_import(l, step, r);
    } else {
        take_bytes(l, step, *session, r);
    }
}

static void load_row(void *copy, const struct lease_row *row)
{
    const bool loaded = lease_row_load(copy, row);
    assert(loaded);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    size_t used = 0;
    uint64_t session = 1;
    struct lease_state *l = lease_new(&FUZZ_ALLOCATOR(&used), &LEASE_LIMITS_DEFAULT);
    struct lease_state *copy = lease_new(&FUZZ_ALLOCATOR(&used), &LEASE_LIMITS_DEFAULT);
    struct reader r = reader_over(bytes_of(data, size));
    lease_begin_epoch(l, /* slot= */ 1, EPOCH);
    lease_slot_done(l, /* slot= */ 1, 0);
    for (uint32_t steps = 0; steps < STEPS_MAX && read_left(&r) > 0; steps++) {
        take_step(l, &session, &r);
    }
    lease_check(l);
    lease_rows_all(l, load_row, copy);
    const struct lease_position at = lease_position(l);
    const bool finished = lease_loaded(copy, at.slot, at.position, lease_digest(l));
    assert(finished);
    lease_free(l);
    lease_free(copy);
    assert(used == 0);
    return 0;
}
