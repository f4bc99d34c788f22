/* SPDX-License-Identifier: Apache-2.0
 *
 * run.c -- puts a workload's commands into entries.  Between entries it writes checkpoints, and
 * replaces the state or its twin by one that is loaded from the rows.
 */
#include "tests/unit/lease/model/run.h"

#include "lease/keeper.h"

#include <inttypes.h>
#include <stdio.h>

enum { COMMAND_MAX = 8192, CLOSED_MS = 1000, HISTORY_BYTES = 16384 };

void run_fail(const struct run *run, const char *what, struct bytes path)
{
    char command[512];
    fail_msg("%s, seed %" PRIu64 ", slot %" PRIu64 ", after %s: at \"%.*s\", expected %s",
             run->workload->name, run->seed, run->at.slot,
             lease_command_describe(&run->last, command, sizeof command), (int)path.size,
             path.size == 0 ? "" : (const char *)path.data, what);
    abort(); /* Not reached, but cmocka doesn't declare that. */
}

/* ---------------------------------------------------------- for generators */

const char *run_format(struct run *run, const char *format, ...)
{
    char string[LEASE_PATH_MAX];
    va_list arguments;
    va_start(arguments, format);
    const int size = vsnprintf(string, sizeof string, format, arguments);
    va_end(arguments);
    assert_in_range(size, 0, sizeof string - 1);
    return (const char *)history_copy(&run->memory, bytes_of(string, (size_t)size + 1)).data;
}

struct lease_command run_open_session(struct run *run, uint64_t client)
{
    assert_true(run->m.sessions_count + 1 < SESSIONS_MAX);
    if (model_counted_sessions(&run->m) < run->m.limits.sessions) {
        run->sessions[client] = run->m.sessions_count + 1;
    }
    return as(run->workload->principals[client], open_session(run->m.sessions_count + 1));
}

struct lease_command run_request(struct run *run, uint64_t session, struct lease_command command)
{
    command.principal = model_session(&run->m, session)->principal;
    command.ack_floor = one_in(run, 3) ? run->requests[session] : 0;
    return by(session, ++run->requests[session], command);
}

/* ----------------------------------------------------------------- entries */

static struct lease_result apply_to_twin(struct run *run, const struct lease_command *command)
{
    uint8_t log[COMMAND_MAX];
    struct writer w = writer_over(log, sizeof log);
    struct lease_command decoded;
    struct lease_result result;
    lease_command_encode(command, &w);
    struct reader r = reader_over(bytes_of(log, w.size));
    EXPECT(run, !w.failed && lease_command_decode(&r, &decoded), command->path);
    lease_apply(run->twin, &run->at, &decoded, &result);
    return result;
}

static void execute(struct run *run, struct lease_command command)
{
    if (run->at.position++ == 0) {
        run->at.slot++;
        run->at.wall_ms = below(run, 1u << 30);
    }
    run->last = *history_copy_command(&run->memory, &command);
    run->last.label = command.label;
    if (run->traced) {
        char line[COMMAND_MAX];
        print_message("%" PRIu64 " %s\n", run->at.slot,
                      lease_command_describe(&command, line, sizeof line));
    }
    const struct lease_result twin = apply_to_twin(run, &command);
    const struct lease_result result = compare_command(run, &run->last);
    if (run->traced) {
        print_message("    %s\n", lease_rc_text(result.rc));
    }
    assert_same_result(&result, &twin);
    EXPECT(run, bytes_equal(result.results, twin.results), command.path);
    EXPECT(run, lease_digest(run->l) == lease_digest(run->twin), command.path);
    compare_locks(run);
}

static void end_entry(struct run *run)
{
    lease_slot_done(run->l, run->at.slot, run->at.position);
    lease_slot_done(run->twin, run->at.slot, run->at.position);
    run->at.position = 0;
    lease_check(run->l);
    compare_nodes(run);
}

static void begin_epoch(struct run *run)
{
    run->at.slot++;
    run->at.epoch += below(run, 2);
    lease_begin_epoch(run->l, run->at.slot, run->at.epoch);
    lease_begin_epoch(run->twin, run->at.slot, run->at.epoch);
    end_entry(run);
}

/* --------------------------------------------------- restarts and restores */

static void store_row(void *context, const struct lease_row *row)
{
    struct run *run = context;
    struct lease_row *at = run->rows, *end = run->rows + run->rows_count;
    while (at < end && bytes_compare(at->key, row->key) < 0) {
        at++;
    }
    const bool is_stored = at < end && bytes_equal(at->key, row->key);
    EXPECT(run, is_stored || row->value.data != NULL, text(""));
    if (is_stored) {
        memmove(at, at + 1, (size_t)(--end - at) * sizeof *at);
    }
    if (row->value.data != NULL) {
        assert_true(end < run->rows + ROWS_MAX);
        memmove(at + 1, at, (size_t)(end++ - at) * sizeof *at);
        *at = (struct lease_row){history_copy(&run->memory, row->key),
                                 history_copy(&run->memory, row->value)};
    }
    run->rows_count = (uint32_t)(end - run->rows);
}

struct row_cursor {
    const struct run *run;
    uint32_t index;
};

static void compare_row(void *context, const struct lease_row *row)
{
    struct row_cursor *cursor = context;
    EXPECT(cursor->run, cursor->index < cursor->run->rows_count, text(""));
    const struct lease_row *stored = &cursor->run->rows[cursor->index++];
    EXPECT(cursor->run,
           bytes_equal(stored->key, row->key) && bytes_equal(stored->value, row->value), text(""));
}

static void compare_rows(const struct run *run, const struct lease_state *l)
{
    struct row_cursor cursor = {.run = run};
    lease_rows_all(l, compare_row, &cursor);
    EXPECT(run, cursor.index == run->rows_count, text(""));
}

/* Only changed rows are written, so the store lacks any change that isn't marked. */
static void checkpoint(struct run *run)
{
    lease_rows_visit(run->l, store_row, run);
    lease_rows_mark_stored(run->l);
    compare_rows(run, run->l);
}

/* A new master's keeper must find every session, wait, lock-delay and timer. */
static void check_new_keeper(struct run *run, const struct lease_state *l)
{
    const struct lease_allocator allocator = heap_allocator(&run->heap);
    struct keeper *keeper = keeper_new(&allocator, /* drift_ppm= */ 0);
    keeper_begin(keeper, l, /* now_ms= */ 1000);
    keeper_check(keeper, l);
    keeper_free(keeper);
}

static void restart(struct run *run, struct lease_state **replaced)
{
    const struct lease_position at = lease_position(run->l);
    struct lease_state *l = state_new(&run->heap, run->m.limits);
    checkpoint(run);
    compare_rows(run, run->twin);
    lease_check(run->twin);
    for (uint32_t i = 0; i < run->rows_count; i++) {
        EXPECT(run, lease_row_load(l, &run->rows[i]), text(""));
    }
    EXPECT(run, lease_loaded(l, at.slot, at.position, lease_digest(run->l)), text(""));
    lease_check(l);
    check_new_keeper(run, l);
    lease_free(*replaced);
    *replaced = l;
    compare_nodes(run);
}

static void restore(struct run *run)
{
    const uint64_t floor = run->m.revision + run->m.instances;
    lease_convert_to_new_cell(run->l, floor, run->at.epoch, CLOSED_MS);
    lease_convert_to_new_cell(run->twin, floor, run->at.epoch, CLOSED_MS);
    model_new_cell(&run->m, floor, CLOSED_MS);
    run->at.slot = lease_position(run->l).slot;
    run->at.epoch = lease_position(run->l).epoch;
    run->rows_count = 0;
    lease_check(run->l);
    compare_nodes(run);
}

/* -------------------------------------------------------------------- runs */

static void between_entries(struct run *run)
{
    if (!lease_has_no_acls(run->l) || one_in(run, 10)) {
        compare_rights(run);
        compare_lists(run);
    }
    if (one_in(run, 10)) {
        const uint64_t floor = lease_history_floor(run->l);
        EXPECT(run, floor == lease_history_floor(run->twin), text(""));
        compare_history(run, rng_between(&run->rng, floor, run->m.revision));
    }
    if (one_in(run, 8)) {
        checkpoint(run);
    } else if (one_in(run, 20)) {
        restart(run, one_in(run, 2) ? &run->l : &run->twin);
    } else if (one_in(run, 5)) {
        begin_epoch(run);
    } else if (run->workload->restores && one_in(run, 200)) {
        restore(run);
    }
}

static void execute_alone(struct run *run, struct lease_command command)
{
    execute(run, command);
    end_entry(run);
}

/* When all sessions and lock-delays have ended, only a child keeps an ephemeral node, and no
 * implicit directory has a permanent child. */
static void end_all_sessions(struct run *run)
{
    const struct model *m = &run->m;
    for (uint32_t i = 0; i < m->sessions_count; i++) {
        if (!m->sessions[i].over) {
            execute_alone(run, expire_session(m->sessions[i].id, run->at.epoch));
        }
    }
    while (lease_has_leftovers(run->l)) {
        execute_alone(run,
                      (struct lease_command){.type = LEASE_CMD_CLEANUP, .epoch = run->at.epoch});
    }
    while (m->claims_count > 0) {
        EXPECT(run, m->claims[0].delayed, text(""));
        execute_alone(run, delay_over(m->claims[0].instance, m->claims[0].number, run->at.epoch));
    }
    for (const struct model_node *node = m->nodes; node < m->nodes + m->count; node++) {
        const struct model_node *parent = model_find(m, model_parent_path(node->path));
        EXPECT(run, node->ephemeral ? node->children > 0 : !parent->implicit, node->path);
    }
}

static uint32_t count_strings(const char *const *strings, uint32_t capacity)
{
    uint32_t count = 0;
    while (count < capacity && strings[count] != NULL) {
        count++;
    }
    return count;
}

void run_workload(const struct workload *workload, uint64_t seed, bool traced,
                  uint32_t met[MET_COUNT])
{
    static struct run run;
    run = (struct run){.workload = workload,
                       .paths_count = count_strings(workload->paths, PATHS_MAX),
                       .clients_count = count_strings(workload->principals, CLIENTS_MAX),
                       .seed = seed,
                       .traced = traced,
                       .rng.state = seed,
                       .heap = heap_new(),
                       .at.epoch = 10,
                       .last = put("", ""),
                       .met = met};
    struct lease_limits limits = workload->limits;
    limits.history_bytes = HISTORY_BYTES;
    run.l = state_new(&run.heap, limits);
    run.twin = state_new(&run.heap, limits);
    model_start(&run.m, &limits);
    begin_epoch(&run);
    if (workload->acl_x != NULL) {
        struct lease_command list = put("acl/x", workload->acl_x);
        list.parents = true;
        execute_alone(&run, list);
    }
    for (uint32_t left = workload->commands; left > 0; left--) {
        execute(&run, workload->next(&run));
        if (left == 1 || percent(&run, 50)) {
            end_entry(&run);
            between_entries(&run);
        }
    }
    end_all_sessions(&run);
    restart(&run, &run.l);
    met[MET_TRIMMED_HISTORY] += lease_history_floor(run.l) > 0;
    met[MET_PERMANENT_DIRECTORY] += run.m.made_permanent;
    met[MET_DENIED_WAITER] += run.m.denied_waiting;
    lease_free(run.l);
    lease_free(run.twin);
    model_free(&run.m);
    history_free(&run.memory);
    assert_int_equal(run.heap.used, 0);
}
