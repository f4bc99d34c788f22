/* SPDX-License-Identifier: Apache-2.0
 *
 * znode_fixture.h -- a state with sessions of ZooKeeper's clients, and their requests.
 */
#ifndef TESTS_UNIT_LEASE_ZNODE_FIXTURE_H
#define TESTS_UNIT_LEASE_ZNODE_FIXTURE_H

#include <stdio.h>

/* Both paxos/base/heap.h and support.h define a struct heap. */
#define heap heap_of_links
#include "lease/znode/internal.h"
#undef heap

#include "tests/unit/lease/reload.h"

#define COUNT_OF(array) (sizeof(array) / sizeof *(array))

enum { SESSION = 1 };

struct acl_entry {
    uint32_t permissions;
    const char *scheme, *id;
};

struct operation {
    int32_t type;
    const char *path;
    size_t size;    /* Of the data. */
    int32_t number; /* As in struct zk_request. */
    int64_t ttl_ms;
    const struct acl_entry *acl; /* NULL: anyone has all rights. */
    uint32_t acl_count;
};

struct fixture {
    struct heap heap;
    struct lease_state *l;
    uint64_t session;
    uint64_t wall_ms;
    struct bytes identities;
    struct reader results; /* Of the last reply, after its head. */
};

static inline void write_acl(struct writer *w, const struct acl_entry *acl, uint32_t count)
{
    write_u32(w, count);
    for (uint32_t i = 0; i < count; i++) {
        write_u32(w, acl[i].permissions);
        zk_write_id(w, (struct zk_id){text(acl[i].scheme), text(acl[i].id)});
    }
}

static inline void write_operation(struct writer *w, const struct operation *o)
{
    static const struct acl_entry open = {ZK_MAY_ALL, "world", "anyone"};
    write_bytes(w, text(o->path));
    if (zk_is(o->type, ZK_CREATES) || o->type == ZK_SET_DATA) {
        write_u32(w, (uint32_t)o->size);
        uint8_t *data = write_reserve(w, o->size);
        assert_non_null(data);
        for (size_t i = 0; i < o->size; i += 1 + i / 16) {
            data[i] = (uint8_t)(o->size + i);
        }
    }
    if (zk_is(o->type, ZK_CREATES) || o->type == ZK_SET_ACL) {
        write_acl(w, o->acl == NULL ? &open : o->acl, o->acl == NULL ? 1 : o->acl_count);
    }
    write_u32(w, (uint32_t)o->number);
    if (o->type == ZK_CREATE_TTL) {
        write_u64(w, (uint64_t)o->ttl_ms);
    }
}

/* A multi unless `count` is 1.  Valid until the next call. */
static inline struct bytes packet_of(const struct operation *operations, size_t count)
{
    static uint8_t packet[ZK_PACKET_MAX];
    struct writer w = writer_over(packet, sizeof packet);
    write_u32(&w, /* xid= */ 7);
    write_u32(&w, (uint32_t)(count == 1 ? operations->type : ZK_MULTI));
    for (size_t i = 0; i < count; i++) {
        if (count != 1) {
            zk_write_result_head(&w, operations[i].type);
        }
        write_operation(&w, &operations[i]);
    }
    if (count != 1) {
        zk_write_results_end(&w);
    }
    assert_false(w.failed);
    return bytes_of(packet, w.size);
}

static inline struct lease_command znode_command(const struct fixture *f, struct bytes packet)
{
    return (struct lease_command){.type = LEASE_CMD_ZNODE,
                                  .target.session = f->session,
                                  .identities = f->identities,
                                  .packet = packet};
}

static inline struct lease_command sweep_command(void)
{
    static const uint8_t order = ZNODE_SWEEP;
    return (struct lease_command){.type = LEASE_CMD_ZNODE, .packet = bytes_of(&order, 1)};
}

static inline struct lease_command open_znode_session(uint64_t session)
{
    struct lease_command command = open_session(session);
    command.principal = ZNODE_PRINCIPAL;
    return command;
}

static inline struct lease_result apply_at(struct lease_state *l, uint64_t wall_ms,
                                           struct lease_command command)
{
    const struct lease_at at = {
        .slot = lease_position(l).slot + 1, .position = 1, .wall_ms = wall_ms};
    struct lease_result result;
    lease_apply(l, &at, &command, &result);
    lease_slot_done(l, at.slot, 1);
    return result;
}

/* Returns the error in a reply's header, or for a multi the error of the failed operation. */
static inline enum zk_error error_of(struct reader *reply, bool is_multi)
{
    (void)read_raw(reply, ZK_REPLY_HEAD - sizeof(int32_t));
    enum zk_error error = (enum zk_error)(int32_t)read_u32(reply);
    struct reader r = *reply;
    while (is_multi && error == ZK_OK && (int32_t)read_u32(&r) == ZK_ERROR && read_u8(&r) == 0) {
        error = (enum zk_error)(int32_t)read_u32(&r);
        (void)read_u32(&r);
    }
    return error;
}

static inline enum zk_error execute_all(struct fixture *f, const struct operation *operations,
                                        size_t count)
{
    const struct lease_result result =
        apply_at(f->l, f->wall_ms, znode_command(f, packet_of(operations, count)));
    assert_int_equal(result.rc, LEASE_OK);
    lease_check(f->l);
    f->results = reader_over(result.znode_reply);
    return error_of(&f->results, count != 1);
}

#define EXECUTE(f, ...) execute_all(f, &(struct operation){__VA_ARGS__}, 1)

static inline bool exists(const struct fixture *f, const char *path)
{
    struct zk_stat stat;
    return znode_stat(f->l, text(path), &stat);
}

static inline void fixture_begin(struct fixture *f, struct lease_limits limits)
{
    *f = (struct fixture){.heap = heap_new(), .session = SESSION, .wall_ms = 1000};
    f->l = state_new(&f->heap, limits);
    must(f->l, open_znode_session(SESSION));
}

/* Also checks that the state can be loaded from its rows. */
static inline void fixture_end(struct fixture *f)
{
    reload(&f->heap, &f->l);
    lease_free(f->l);
    assert_int_equal(f->heap.used, 0);
}

#endif
