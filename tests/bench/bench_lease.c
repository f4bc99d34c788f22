/* SPDX-License-Identifier: Apache-2.0
 *
 * bench_lease.c -- decoding and applying commands of the log, and writing the changes as rows
 * for the store.
 */
#include "tests/bench/bench.h"

#include "lease/lease.h"

#include <stdio.h>

enum { NAMES = 64, CONTENT = 256, COMMAND_MAX = 256 * 1024, SESSION = 7, EPOCH = 65537 };

struct state {
    struct lease_state *lease;
    uint8_t bytes[COMMAND_MAX]; /* An entry's data. */
    size_t size;
    uint32_t puts;
    uint64_t request;
    struct bytes lock; /* The path of the next lock. */
    uint64_t rows_bytes;
};

static void *allocate(void *context, size_t size)
{
    (void)context;
    return malloc(size);
}

static void release(void *context, void *memory, size_t size)
{
    (void)context;
    (void)size;
    free(memory);
}

static __attribute__((noreturn)) void exhausted(void *context)
{
    (void)context;
    abort();
}

/* Makes this command the next log entry. */
static void log_command(struct state *s, const struct lease_command *command)
{
    struct writer w = writer_over(s->bytes, sizeof s->bytes);
    lease_command_encode(command, &w);
    assert(!w.failed);
    s->size = w.size;
}

static struct lease_result apply_logged(struct state *s)
{
    struct reader r = reader_over(bytes_of(s->bytes, s->size));
    const struct lease_at at = {.slot = lease_position(s->lease).slot + 1,
                                .position = 1,
                                .epoch = EPOCH,
                                .wall_ms = 1000};
    struct lease_command command;
    struct lease_result result;
    const bool decoded = lease_command_decode(&r, &command);
    assert(decoded);
    lease_apply(s->lease, &at, &command, &result);
    lease_slot_done(s->lease, at.slot, 1);
    assert(result.rc == LEASE_OK);
    return result;
}

/* --------------------------------------------------------------------- a put */

static void log_put(void *context)
{
    static const uint8_t content[CONTENT] = {1};
    struct state *s = context;
    const char name[] = {'d', '/', (char)('0' + s->puts % NAMES)};
    s->puts++;
    log_command(s, &(struct lease_command){.type = LEASE_CMD_PUT,
                                           .principal = bytes_of("p", 1),
                                           .path = bytes_of(name, sizeof name),
                                           .content = bytes_of(content, sizeof content),
                                           .if_generation = LEASE_ANY,
                                           .if_instance = LEASE_ANY});
}

static void put(void *context)
{
    (void)apply_logged(context);
}

/* ------------------------------------------------------- a file that comes and goes */

static void log_create(void *context)
{
    static const uint8_t content[CONTENT] = {1};
    log_command(context, &(struct lease_command){.type = LEASE_CMD_CREATE,
                                                 .principal = bytes_of("p", 1),
                                                 .path = bytes_of("d/new", 5),
                                                 .kind = LEASE_FILE,
                                                 .content = bytes_of(content, sizeof content)});
}

static void create_and_delete(void *context)
{
    (void)apply_logged(context);
    log_command(context, &(struct lease_command){.type = LEASE_CMD_DELETE,
                                                 .principal = bytes_of("p", 1),
                                                 .path = bytes_of("d/new", 5),
                                                 .if_generation = LEASE_ANY,
                                                 .if_instance = LEASE_ANY});
    (void)apply_logged(context);
}

/* ----------------------------------------------------------------- its rows */

static void on_row(void *context, const struct lease_row *row)
{
    struct state *s = context;
    s->rows_bytes += row->key.size + row->value.size;
}

static void visit_rows(void *context)
{
    struct state *s = context;
    lease_rows_visit(s->lease, on_row, s);
    lease_rows_mark_stored(s->lease);
}

static void put_all(void *context)
{
    for (uint32_t i = 0; i < NAMES; i++) {
        log_put(context);
        put(context);
    }
}

/* ------------------------------------------------------------------- a lock */

static struct lease_command of_session(struct state *s, enum lease_command_type type)
{
    s->request++;
    return (struct lease_command){.type = type,
                                  .session = SESSION,
                                  .request = s->request,
                                  .ack_floor = s->request - 1,
                                  .principal = bytes_of("p", 1),
                                  .path = s->lock,
                                  .if_instance = LEASE_ANY,
                                  .mode = LEASE_EXCLUSIVE};
}

static void log_acquire(void *context)
{
    struct lease_command command = of_session(context, LEASE_CMD_ACQUIRE);
    command.create = true;
    log_command(context, &command);
}

/* Logs the acquire of an ephemeral lock with a new name, which ends with `suffix`. */
static void log_ephemeral(struct state *s, const char *suffix)
{
    static char path[32];
    const int size = snprintf(path, sizeof path, "d/%u%s", (unsigned)s->request, suffix);
    s->lock = bytes_of(path, (size_t)size);
    struct lease_command command = of_session(s, LEASE_CMD_ACQUIRE);
    command.create = command.ephemeral = true;
    command.parents = suffix[0] == '/';
    log_command(s, &command);
}

static void log_new_file(void *context)
{
    log_ephemeral(context, "");
}

static void log_new_directory(void *context)
{
    log_ephemeral(context, "/lock");
}

/* Applies an acquire and its release.  The release is encoded here because it needs the token.
 */
static void lock(void *context)
{
    struct state *s = context;
    const uint64_t token = apply_logged(s).token;
    struct lease_command command = of_session(s, LEASE_CMD_RELEASE);
    command.token = token;
    log_command(s, &command);
    (void)apply_logged(s);
}

/* ------------------------------------------------- an operator's look at many locks */

enum { LOCKS = 10000, LOCKS_SHOWN = 100 };

static void hold_many(struct state *s)
{
    for (uint32_t i = 0; i < LOCKS; i++) {
        char name[16];
        struct lease_command command = of_session(s, LEASE_CMD_ACQUIRE);
        command.path = bytes_of(name, (size_t)snprintf(name, sizeof name, "d/lock%u", i));
        command.create = true;
        log_command(s, &command);
        (void)apply_logged(s);
    }
}

static bool is_listed(void *context, struct bytes acl)
{
    (void)context;
    (void)acl;
    return true;
}

static void find_longest(void *context)
{
    static struct lease_lock locks[LOCKS_SHOWN];
    const struct state *s = context;
    const struct lease_reader reader = {.is_listed = is_listed};
    bool partial = false;
    const uint32_t count =
        lease_longest(s->lease, LEASE_LONGEST_HELD, &reader, LOCKS_SHOWN, locks, &partial);
    assert(count == LOCKS_SHOWN);
}

/* -------------------------------------------------- a transaction at its limits */

enum { DEEP = 2 * (LEASE_DEPTH_MAX - 1), DEEP_NAME = DEEP + 3 };

/* A file as deep as one may be: "t/t/.../t/000". */
static struct bytes deep_name(uint32_t i, char name[DEEP_NAME])
{
    for (int at = 0; at < DEEP; at += 2) {
        memcpy(name + at, "t/", 2);
    }
    for (int at = DEEP_NAME - 1; at >= DEEP; at--) {
        name[at] = (char)('0' + i % 10);
        i /= 10;
    }
    return bytes_of(name, DEEP_NAME);
}

static void log_txn(void *context)
{
    static uint8_t parts[COMMAND_MAX / 2];
    char name[DEEP_NAME];
    struct writer w = writer_over(parts, sizeof parts);
    lease_txn_body_begin(&w, 0, LEASE_TXN_MAX, 0);
    for (uint32_t i = 0; i < LEASE_TXN_MAX; i++) {
        lease_operation_encode(&(struct lease_command){.type = LEASE_CMD_PUT,
                                                       .path = deep_name(i, name),
                                                       .content = bytes_of("1", 1),
                                                       .if_generation = LEASE_ANY,
                                                       .if_instance = LEASE_ANY},
                               &w);
    }
    assert(!w.failed);
    log_command(context, &(struct lease_command){.type = LEASE_CMD_TXN,
                                                 .principal = bytes_of("p", 1),
                                                 .txn_body = bytes_of(parts, w.size)});
}

static void make_deep_directories(struct state *s)
{
    char name[DEEP_NAME];
    for (size_t size = 1; size < DEEP; size += 2) {
        log_command(s, &(struct lease_command){.type = LEASE_CMD_CREATE,
                                               .principal = bytes_of("p", 1),
                                               .path = bytes_of(deep_name(0, name).data, size),
                                               .kind = LEASE_DIRECTORY});
        (void)apply_logged(s);
    }
}

static void begin(struct state *s)
{
    const struct lease_allocator allocator = {allocate, release, exhausted, NULL};
    s->lock = bytes_of("lock", 4);
    s->lease = lease_new(&allocator, &LEASE_LIMITS_DEFAULT);
    lease_begin_epoch(s->lease, 1, EPOCH);
    lease_slot_done(s->lease, 1, 0);
    log_command(s, &(struct lease_command){.type = LEASE_CMD_CREATE,
                                           .principal = bytes_of("p", 1),
                                           .path = bytes_of("d", 1),
                                           .kind = LEASE_DIRECTORY});
    (void)apply_logged(s);
    log_command(s, &(struct lease_command){.type = LEASE_CMD_SESSION_OPEN,
                                           .target.session = SESSION,
                                           .principal = bytes_of("p", 1),
                                           .lease_ms = LEASE_SESSION_MS_DEFAULT});
    (void)apply_logged(s);
}

int main(void)
{
    static struct state state;
    begin(&state);
    bench(&(struct bench){
        .name = "lease-put", .count = 5000, .prepare = log_put, .run = put, .context = &state});
    bench(&(struct bench){.name = "lease-create-delete",
                          .count = 5000,
                          .prepare = log_create,
                          .run = create_and_delete,
                          .context = &state});
    bench(&(struct bench){.name = "lease-acquire-release",
                          .count = 5000,
                          .prepare = log_acquire,
                          .run = lock,
                          .context = &state});
    bench(&(struct bench){.name = "lease-rows-of-64-puts",
                          .count = 100,
                          .prepare = put_all,
                          .run = visit_rows,
                          .context = &state});
    make_deep_directories(&state);
    bench(&(struct bench){.name = "lease-txn-of-128-puts",
                          .count = 50,
                          .prepare = log_txn,
                          .run = put,
                          .context = &state});
    bench(&(struct bench){.name = "lease-ephemeral-lock",
                          .count = 5000,
                          .prepare = log_new_file,
                          .run = lock,
                          .context = &state});
    bench(&(struct bench){.name = "lease-ephemeral-parents",
                          .count = 5000,
                          .prepare = log_new_directory,
                          .run = lock,
                          .context = &state});
    hold_many(&state);
    bench(&(struct bench){
        .name = "lease-longest-of-10000", .count = 50, .run = find_longest, .context = &state});
    lease_free(state.lease);
    return 0;
}
