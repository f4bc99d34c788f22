/* SPDX-License-Identifier: Apache-2.0
 *
 * sample_replies.h -- replies that are written without the tables.
 *
 * The results in lease/api/reports.h need none: one entry makes both their member and their row.
 */
#ifndef TESTS_UNIT_LIBCLIENT_SHARED_WIRE_SAMPLE_REPLIES_H
#define TESTS_UNIT_LIBCLIENT_SHARED_WIRE_SAMPLE_REPLIES_H

#include "libclient/shared/wire/wire.h"

#define SECRET BYTES_LITERAL("00112233445566778899aabbccddeeff")

#define FILE_STAT                                                                              \
    {                                                                                          \
        .kind = LEASE_FILE, .instance = 4, .content_generation = 3, .lock_generation = 2,      \
        .acl_generation = 1, .checksum = 0x0123456789abcdef, .revision = WIRE_NUMBER_MAX,      \
        .modified_wall_ms = 1700000000000, .size = 5, .lock_token = 12, .ephemeral = true      \
    }
#define DIRECTORY_STAT                                                                         \
    {                                                                                          \
        .kind = LEASE_DIRECTORY, .instance = 9, .content_generation = 1, .revision = 12,       \
        .children = 42 \
    }
#define POSITION .has_position = true, .epoch = 65537, .revision = 12, .slot = 8, .position = 3

static const struct lease_child children[] = {
    {.name = BYTES_LITERAL("a\"b"), .stat = FILE_STAT},
    {.name = BYTES_LITERAL("d"), .stat = DIRECTORY_STAT},
    {.name = BYTES_LITERAL("hidden"), .stat = {.kind = LEASE_DIRECTORY}, .denied = true},
    {.name = BYTES_LITERAL("too"), .stat = {.kind = LEASE_FILE}, .denied = true},
};

static const struct wire_quota quotas[] = {
    {.name = BYTES_LITERAL("/ls/a/\"d\""),
     .nodes = 0,
     .bytes = WIRE_NUMBER_MAX,
     .used_nodes = 7,
     .used_bytes = 8},
    {.principal = BYTES_LITERAL("team-a"), .nodes = LEASE_ANY, .bytes = 0},
    {.name = BYTES_LITERAL("/ls/a"), .nodes = WIRE_NUMBER_MAX, .bytes = LEASE_ANY},
};

static const struct wire_snapshot_piece first_part = {
    .slot = 7,
    .position = 3,
    .digest = UINT64_MAX,
    .members_number = 2,
    .next = {.size = 3, .bytes = {0x00, 0x9f, 0xff}},
    .checksum = 0x0123456789abcdef,
    .data = BYTES_LITERAL("\0\xff\x80row"),
};
static const struct wire_snapshot_piece last_part = {
    .slot = 7,
    .at = {.size = PAXOS_CURSOR_MAX, .bytes = {1, 2, 3}},
    .total = 0xfedcba9876543210,
    .cell_level = 9,
    .wrapped = true,
};

static const struct wire_claim claims[] = {
    {.held = true,
     .mode = LEASE_SHARED,
     .session = 0x0123456789abcdef,
     .label = BYTES_LITERAL("a \"b\""),
     .handle = 3,
     .token = 99,
     .delay_ms = 60000,
     .since_ms = 1700000000000},
    {.held = true, .mode = LEASE_SHARED, .session = UINT64_MAX, .token = 99},
    {.delayed = true,
     .mode = LEASE_EXCLUSIVE,
     .session = 2,
     .token = 98,
     .delay_ms = 5000,
     .left_ms = 4999},
    {.mode = LEASE_EXCLUSIVE, .session = 1, .handle = WIRE_NUMBER_MAX},
    {.held = true, .mode = LEASE_SHARED, .places = LEASE_PLACES_MAX, .session = 1, .token = 7},
    {.mode = LEASE_SHARED, .places = 1, .session = 1},
};

static const struct wire_result results[] = {
    {.has_stat = true, .stat = FILE_STAT, .created = true, .name = BYTES_LITERAL("/ls/a/\"1")},
    {.has_stat = true, .stat = DIRECTORY_STAT},
    {.created = false}, /* Of a deletion, or of a missing node. */
    {.has_stat = true, .stat = FILE_STAT, .has_content = true, .content = BYTES_LITERAL("text")},
    {.has_stat = true, .stat = FILE_STAT, .has_content = true, .content = BYTES_LITERAL("\xff\0")},
    {.has_stat = true, .stat = FILE_STAT, .has_content = true, .content = BYTES_LITERAL("\n\"\n")},
    {.has_stat = true, .stat = FILE_STAT, .has_content = true},
};

static const struct wire_lock locks[] = {
    {.name = BYTES_LITERAL("/ls/a/one"), .instance = 4, .claims = claims, .claims_count = 6},
    {.name = BYTES_LITERAL("/ls/a"), .instance = 5, .claims = claims, .claims_count = 1,
     .more = true},
    {.name = BYTES_LITERAL("/ls/a/none"), .instance = WIRE_NUMBER_MAX},
};

#define ANSWER(method_) .id = BYTES_LITERAL("1"), .method = (method_)

static const struct wire_reply replies[] = {
    {ANSWER(OP_SESSION_CLOSE), POSITION},
    {ANSWER(OP_LOCK_ACQUIRE), POSITION, .token = 17,
     .sequencer = BYTES_LITERAL("/ls/a/\"l\":exclusive:17")},
    {ANSWER(OP_LOCK_RELEASE), POSITION},
    {ANSWER(OP_LOCK_CANCEL), POSITION},
    {ANSWER(OP_LOCK_LIST), POSITION, .locks = locks, .locks_count = 3, .more = true,
     .next_instance = 77},
    {ANSWER(OP_NODE_GET), POSITION, .has_stat = true, .stat = FILE_STAT, .has_content = true,
     .content = BYTES_LITERAL("hello")},
    {ANSWER(OP_NODE_PUT), POSITION, .has_stat = true, .stat = FILE_STAT, .created = true},
    {ANSWER(OP_NODE_CREATE), POSITION, .has_stat = true, .stat = DIRECTORY_STAT},
    {ANSWER(OP_NODE_DELETE), POSITION},
    {ANSWER(OP_NODE_LIST), POSITION, .children = children, .children_count = 4, .more = true},
    {ANSWER(OP_NODE_OPEN), POSITION, .has_stat = true, .stat = FILE_STAT, .created = true},
    {ANSWER(OP_NODE_CLOSE), POSITION},
    {ANSWER(OP_LOCK_CHECK), POSITION, .valid = true},
    {ANSWER(OP_WATCH_ADD), POSITION},
    {ANSWER(OP_WATCH_REMOVE), POSITION},
    {ANSWER(OP_NODE_GET), POSITION, .has_stat = true, .stat = FILE_STAT, .has_content = true,
     .cached = true, .cache_number = WIRE_NUMBER_MAX},
    {ANSWER(OP_NODE_STAT), POSITION, .has_stat = true, .stat = DIRECTORY_STAT, .cached = true},
    {ANSWER(OP_NODE_LIST), POSITION, .level = WIRE_STALE, .has_age = true, .age_ms = 1234},
    {ANSWER(OP_NODE_GET_ACL), POSITION, .level = WIRE_SEQUENTIAL, .has_acl = true,
     .acl = {BYTES_LITERAL(""), BYTES_LITERAL("a\"b"), BYTES_LITERAL("\xc3\xa9")}},
    {ANSWER(OP_NODE_SET_ACL), POSITION, .has_stat = true, .stat = FILE_STAT},
    {ANSWER(OP_SESSION_OPEN), POSITION, .session = 1, .secret = SECRET, .lease_ms = 12000,
     .cache_ms = 3000},
    {ANSWER(OP_SESSION_KEEPALIVE), POSITION, .lease_ms = 1000, .cache_ms = 1000},
    {ANSWER(OP_CACHE_BEGIN), POSITION, .cache_ms = 3000, .cache_number = 9},
    {ANSWER(OP_CACHE_ACK)},
    {ANSWER(OP_MEMBER_ADD), .members_number = 5},
    {ANSWER(OP_MEMBER_PROMOTE), .members_number = 6},
    {ANSWER(OP_MEMBER_REMOVE), .members_number = WIRE_NUMBER_MAX},
    {ANSWER(OP_CELL_TRANSFER)},
    {ANSWER(OP_CELL_BACKUP), .piece = &first_part},
    {ANSWER(OP_CELL_BACKUP), .piece = &last_part},
    {ANSWER(OP_CELL_BACKUP)},
    {ANSWER(OP_NODE_CREATE), POSITION, .has_stat = true, .stat = FILE_STAT,
     .name = BYTES_LITERAL("/ls/a/0000000000000004")},
    {ANSWER(OP_NODE_STAT), POSITION, .has_stat = true, .stat = DIRECTORY_STAT,
     .owner = BYTES_LITERAL("team-a"), .owner_quota = &quotas[1], .quota = &quotas[0]},
    {ANSWER(OP_NODE_STAT), POSITION, .has_stat = true, .stat = FILE_STAT,
     .ttl_ms = LEASE_TTL_MS_MAX},
    {ANSWER(OP_NODE_TXN), POSITION, .succeeded = true, .results = results,
     .results_count = sizeof results / sizeof results[0]},
    {ANSWER(OP_SESSION_KEEPALIVE), POSITION, .lease_ms = 1000, .bind = 0xab, .group_epoch = 7},
    {ANSWER(OP_NODE_LIST), POSITION, .group_epoch = 7, .moves = 3, .given = BYTES_LITERAL("web")},
    {ANSWER(OP_SESSION_BIND), POSITION},
    {ANSWER(OP_SESSION_END), POSITION},
    {ANSWER(OP_CLIENT_FORWARD), .master_id = 1, .via = 2},
    {ANSWER(OP_GROUP_RELAY)},
    {ANSWER(OP_GROUP_TAKE), POSITION, .group_epoch = 1},
    {ANSWER(OP_GROUP_ORDER), POSITION, .has_content = true, .content = BYTES_LITERAL("\1\0")},
    {ANSWER(OP_GROUP_QUERY), POSITION, .has_content = true, .content = BYTES_LITERAL("\1\2")},
    {ANSWER(OP_ZNODE_ORDER), POSITION, .has_content = true, .content = BYTES_LITERAL("\0\1")},
    {ANSWER(OP_ZNODE_QUERY), POSITION, .has_content = true, .content = BYTES_LITERAL("\0\2")},
    {ANSWER(OP_LOCK_ACQUIRE), .error = WIRE_LOCKED, POSITION},
    {ANSWER(OP_LOCK_RELEASE), .error = WIRE_NOT_HELD, POSITION},
    {ANSWER(OP_LOCK_ACQUIRE), .error = WIRE_CANCELLED, POSITION},
    {ANSWER(OP_NODE_GET), .error = WIRE_NOT_MASTER, .master = BYTES_LITERAL("127.0.0.1:7401"),
     .master_id = 2},
    {.id = BYTES_LITERAL("\"q\""), .method = OP_NODE_PUT, .error = WIRE_CONFLICT, POSITION,
     .has_stat = true, .stat = FILE_STAT, .message = BYTES_LITERAL("mind the \"gap\"\n")},
    {.id = BYTES_LITERAL("null"), .method = OP_NODE_PUT, .error = WIRE_NO_NODE, POSITION},
    {ANSWER(OP_LOCK_ACQUIRE), .error = WIRE_LOCK_DELAY, POSITION, .left_ms = 4999,
     .holder = &claims[2]},
    {ANSWER(OP_NODE_STAT), .error = WIRE_NO_NODE, POSITION, .cached = true, .cache_number = 4},
    {ANSWER(OP_NODE_GET), .error = WIRE_DENIED, POSITION, .level = WIRE_SEQUENTIAL,
     .has_age = true},
    {ANSWER(OP_NODE_STAT), .error = WIRE_NO_NODE, .level = WIRE_LEASE},
    {ANSWER(OP_NODE_SET_ACL), .error = WIRE_NO_ACL, POSITION},
    {ANSWER(OP_NODE_GET), .error = WIRE_TOO_OLD, .level = WIRE_STALE},
    {ANSWER(OP_MEMBER_REMOVE), .error = WIRE_NOT_POSSIBLE},
    {ANSWER(OP_NODE_PUT), .error = WIRE_OVERLOADED, POSITION, .quota = &quotas[1]},
    {ANSWER(OP_LOCK_ACQUIRE), .error = WIRE_CONFLICT, POSITION, .places = 3},
    {ANSWER(OP_NODE_TXN), .error = WIRE_OVERLOADED, POSITION, .quota = &quotas[2],
     .refused_part = BYTES_LITERAL("else"), .refused_place = 127},
    {ANSWER(OP_NODE_TXN), .error = WIRE_DENIED, POSITION, .refused_part = BYTES_LITERAL("if")},
    {ANSWER(OP_NODE_PUT), .error = WIRE_MOVED, POSITION, .cell = UINT64_MAX, .group_epoch = 7,
     .ticket = {.number = UINT64_MAX, .secret = 1}},
    {ANSWER(OP_LOCK_ACQUIRE), .error = WIRE_PAUSED, POSITION, .bind = 1, .group_epoch = 7,
     .retry_ms = 10},
    {ANSWER(OP_SESSION_KEEPALIVE), .error = WIRE_SESSION_EXPIRED,
     .message = BYTES_LITERAL("ended"), POSITION, .ending = true},
};

#endif
