/* SPDX-License-Identifier: Apache-2.0
 *
 * When a checkpoint is due, what remains of it in memory, and how much of the log it trims.
 */
#include "tests/unit/lockd/core/requests.h"

enum { MIB = 1024 * 1024, LARGE = 100000, SESSION = 7 };

/* A cell, and its checkpoints since rest(). */
struct scene {
    struct cell *cell;
    uint32_t master;
    uint64_t tag;
    uint64_t checkpoints, most_bytes, most_rows;
    uint64_t last_ms[CELL_MAX];
    paxos_slot trim[CELL_MAX];
};

static void look(void *context, uint32_t index, const struct service_output *output)
{
    struct scene *s = context;
    const struct store_set *set = output->store != NULL ? output->store->set : NULL;
    if (set == NULL) {
        return;
    }
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < set->rows_count; i++) {
        bytes += set->rows[i].key.size + set->rows[i].value.size;
    }
    s->checkpoints++;
    s->most_bytes = bytes > s->most_bytes ? bytes : s->most_bytes;
    s->most_rows = set->rows_count > s->most_rows ? set->rows_count : s->most_rows;
    s->last_ms[index] = s->cell->now_ms;
    s->trim[index] = set->trim;
}

/* Waits until all changes are in the tables. */
static void rest(struct scene *s)
{
    pass(s->cell, 3 * (uint64_t)SERVICE_SET_MS);
    s->checkpoints = s->most_bytes = s->most_rows = 0;
}

static void start(struct scene *s, uint32_t replicas, uint32_t turn_work)
{
    *s = (struct scene){.cell = cell_new(replicas)};
    s->cell->turn_work = turn_work;
    s->cell->bytes_max = s->cell->value_max = MIB;
    s->cell->log_bytes = MIB;
    s->cell->unchecked = true;
    s->cell->look = look;
    s->cell->look_context = s;
    for (uint32_t i = 0; i < replicas; i++) {
        replica_start(s->cell, i);
    }
    s->master = await_master(s->cell);
    rest(s);
}

static const char *name_of(uint32_t file)
{
    static char name[32];
    snprintf(name, sizeof name, "/ls/test/%u", file);
    return name;
}

static void put_files(struct scene *s, uint32_t files, size_t size)
{
    static char content[LARGE + 1];
    memset(content, 'x', size);
    content[size] = 0;
    for (uint32_t i = 0; i < files; i++) {
        ask(s->cell, s->master, OP_NODE_PUT, 1, ++s->tag, name_of(i), content);
        settle(s->cell);
        assert_int_equal(outcome_of(s->cell, s->tag), SERVICE_DONE);
    }
}

static void lock_files(struct scene *s, uint32_t files)
{
    open_session(s->cell, s->master, ++s->tag, SESSION);
    for (uint32_t i = 0; i < files; i++) {
        acquire(s->cell, s->master, ++s->tag, SESSION, name_of(i));
        settle(s->cell);
        assert_int_equal(outcome_of(s->cell, s->tag), SERVICE_DONE);
    }
}

static void new_rows_make_small_checkpoints(void **state)
{
    (void)state;
    struct scene s;
    start(&s, 1, SERVICE_TURN_WORK);
    put_files(&s, 64, LARGE);
    assert_in_range(s.most_bytes, MIB / 2, MIB * 3 / 2 + 2 * LARGE);
    cell_free(s.cell);
}

static void locks_on_large_files_share_a_checkpoint(void **state)
{
    (void)state;
    struct scene s;
    start(&s, 1, SERVICE_TURN_WORK);
    put_files(&s, 64, LARGE);
    rest(&s);
    lock_files(&s, 64);
    pass(s.cell, SERVICE_SET_MS);
    assert_int_equal(s.checkpoints, 1);
    cell_free(s.cell);
}

static void updates_are_written_before_they_stop_the_replica(void **state)
{
    (void)state;
    struct scene s;
    start(&s, 1, SERVICE_TURN_WORK);
    put_files(&s, 100, LARGE);
    rest(&s);
    put_files(&s, 100, LARGE);
    assert_in_range(s.most_bytes, 7 * MIB, 8 * MIB - 1);
    cell_free(s.cell);
}

static void updates_do_not_wait_while_memory_is_low(void **state)
{
    (void)state;
    struct scene s;
    start(&s, 1, SERVICE_TURN_WORK);
    put_files(&s, 64, LARGE);
    rest(&s);
    service_set_shortages(s.cell->replica[0].s, PAXOS_MEMORY_LOW);
    lock_files(&s, 64);
    assert_in_range(s.most_bytes, MIB / 2, MIB * 3 / 2 + 2 * LARGE);
    cell_free(s.cell);
}

static void the_number_of_updates_is_limited(void **state)
{
    (void)state;
    enum { WORK = 64 };
    struct scene s;
    start(&s, 1, WORK);
    put_files(&s, 3 * WORK, 1);
    rest(&s);
    put_files(&s, 3 * WORK, 1);
    assert_in_range(s.most_rows, WORK / 2, WORK + 2); /* With new chunks of history. */
    cell_free(s.cell);
}

static void an_idle_replica_keeps_no_copy(void **state)
{
    (void)state;
    struct scene s;
    start(&s, 1, SERVICE_TURN_WORK);
    put_files(&s, 64, LARGE);
    rest(&s);
    const size_t before = s.cell->allocated;
    put_files(&s, 64, LARGE);
    rest(&s);
    assert_in_range(s.cell->allocated, 0, before + LARGE);
    cell_free(s.cell);
}

static void followers_write_at_different_times(void **state)
{
    (void)state;
    struct scene s;
    start(&s, 3, SERVICE_TURN_WORK);
    uint32_t apart = 0;
    for (uint32_t i = 0; i < 20; i++) {
        put_files(&s, 1, 1);
        rest(&s);
        const uint64_t one = s.last_ms[(s.master + 1) % 3], other = s.last_ms[(s.master + 2) % 3];
        apart += one > other + 20 || other > one + 20;
    }
    assert_in_range(apart, 12, 20);
    cell_free(s.cell);
}

/* Lets the master read a piece for a follower, which may then be down while the log outgrows its
 * limit.  Returns whether the master has kept the log after that snapshot. */
static bool keeps_log_for_snapshot(bool is_down, uint64_t free_mib, unsigned shortages)
{
    struct scene s;
    start(&s, 3, SERVICE_TURN_WORK);
    const uint32_t follower = (s.master + 1) % 3;
    struct service *master = s.cell->replica[s.master].s;
    if (is_down) {
        replica_stop(&s.cell->replica[follower]);
    }
    const struct paxos_part_wanted wanted = {.peer = 9}; /* No member gets the piece. */
    const struct paxos_part part = {.slot = lease_position(service_state(master)).slot};
    service_part_read(master, s.cell->now_ms, &wanted, /* tag= */ 0, &part);
    put_files(&s, 2 * PAXOS_WINDOW, LARGE);
    service_set_free(master, PAXOS_DISK_LOW, free_mib * MIB);
    service_set_shortages(master, shortages);
    rest(&s);
    cell_free(s.cell);
    return s.trim[s.master] <= part.slot;
}

static void the_log_after_a_snapshot_is_kept_while_it_is_needed_and_fits(void **state)
{
    (void)state;
    assert_true(keeps_log_for_snapshot(/* is_down= */ true, 1000, /* shortages= */ 0));
    assert_false(keeps_log_for_snapshot(/* is_down= */ false, 1000, /* shortages= */ 0));
    assert_false(keeps_log_for_snapshot(/* is_down= */ true, 100, /* shortages= */ 0));
    assert_false(keeps_log_for_snapshot(/* is_down= */ true, 1000, PAXOS_DISK_LOW));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(new_rows_make_small_checkpoints),
        cmocka_unit_test(locks_on_large_files_share_a_checkpoint),
        cmocka_unit_test(updates_are_written_before_they_stop_the_replica),
        cmocka_unit_test(updates_do_not_wait_while_memory_is_low),
        cmocka_unit_test(the_number_of_updates_is_limited),
        cmocka_unit_test(an_idle_replica_keeps_no_copy),
        cmocka_unit_test(followers_write_at_different_times),
        cmocka_unit_test(the_log_after_a_snapshot_is_kept_while_it_is_needed_and_fits),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
