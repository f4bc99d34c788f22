/* SPDX-License-Identifier: Apache-2.0
 *
 * txn_commands.h -- constructors for transactions, guards and numbered names:
 *
 *     must(l, txn(IF(missing("a")), THEN(put("a", "1")), NONE));
 */
#ifndef TESTS_UNIT_LEASE_TXN_COMMANDS_H
#define TESTS_UNIT_LEASE_TXN_COMMANDS_H

#include "tests/unit/lease/support.h"

#define LIST(type, ...)                                                                        \
    (const type[]){__VA_ARGS__}, (uint32_t)(sizeof((const type[]){__VA_ARGS__}) / sizeof(type))
#define IF(...) LIST(struct lease_condition, __VA_ARGS__)
#define THEN(...) LIST(struct lease_command, __VA_ARGS__)
#define ELSE(...) LIST(struct lease_command, __VA_ARGS__)
#define NONE NULL, 0

enum { PARTS_SPACE = 1024 * 1024, PARTS_SPACES = 8 };

/* Its parts are borrowed: only those of the last PARTS_SPACES transactions are there. */
static inline struct lease_command txn(const struct lease_condition *conditions,
                                       uint32_t conditions_count,
                                       const struct lease_command *then, uint32_t then_count,
                                       const struct lease_command *otherwise,
                                       uint32_t otherwise_count)
{
    static uint8_t spaces[PARTS_SPACES][PARTS_SPACE];
    static unsigned next;
    struct writer w = writer_over(spaces[next++ % PARTS_SPACES], PARTS_SPACE);
    lease_txn_body_begin(&w, conditions_count, then_count, otherwise_count);
    for (uint32_t i = 0; i < conditions_count; i++) {
        lease_condition_encode(&conditions[i], &w);
    }
    for (uint32_t i = 0; i < then_count; i++) {
        lease_operation_encode(&then[i], &w);
    }
    for (uint32_t i = 0; i < otherwise_count; i++) {
        lease_operation_encode(&otherwise[i], &w);
    }
    assert_false(w.failed);
    return (struct lease_command){.type = LEASE_CMD_TXN, .txn_body = bytes_of(w.data, w.size)};
}

static inline struct lease_command get(const char *path)
{
    return (struct lease_command){
        .type = LEASE_CMD_GET, .path = text(path), .if_instance = LEASE_ANY};
}

static inline struct lease_condition condition(enum lease_test test, const char *path,
                                               uint64_t number)
{
    return (struct lease_condition){.test = test, .path = text(path), .number = number};
}

static inline struct lease_condition exists(const char *path)
{
    return condition(LEASE_IF_EXISTS, path, 0);
}

static inline struct lease_condition missing(const char *path)
{
    return condition(LEASE_IF_MISSING, path, 0);
}

/* With token 0: a lock of the command's own session. */
static inline struct lease_guard guard(const char *path, uint64_t token)
{
    return (struct lease_guard){
        .path = text(path), .token = token, .mode = token == 0 ? 0 : LEASE_EXCLUSIVE};
}

static inline struct lease_command guarded(struct lease_guard guard,
                                           struct lease_command command)
{
    command.guard = guard;
    return command;
}

static inline struct lease_command numbered(struct lease_command command)
{
    command.sequential = true;
    return command;
}

static inline struct lease_command put_directory(const char *path, const char *content)
{
    struct lease_command command = put(path, content);
    command.kind = LEASE_DIRECTORY;
    return command;
}

#endif
