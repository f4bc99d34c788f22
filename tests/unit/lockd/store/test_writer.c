/* SPDX-License-Identifier: Apache-2.0
 *
 * test_writer.c -- the writer thread over a real store.
 */
#include <errno.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <time.h>

#include <cmocka.h>

#include "lockd/store/writer.h"
#include "paxos/base/hash.h"
#include "tests/unit/lockd/store/drive.h"
#include "tests/unit/lockd/store/scene.h"

enum { WAIT_S = 100 };

static char dir[SCENE_PATH];
static struct drive *drive; /* For `dir`. */
static struct store *store;
static struct store_writer *writer;
static struct writer_report report;

/* These replace ev_async_send() of the daemon. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t woken = PTHREAD_COND_INITIALIZER;
static unsigned wakes;

static void wake(void *context)
{
    (void)context;
    pthread_mutex_lock(&lock);
    wakes++;
    pthread_cond_signal(&woken);
    pthread_mutex_unlock(&lock);
}

/* Polls after every wake until `done`.  The test fails if there is no wake for WAIT_S. */
static void poll_until(bool (*done)(void))
{
    struct timespec until;
    clock_gettime(CLOCK_REALTIME, &until);
    until.tv_sec += WAIT_S;
    struct writer_read *reads = NULL;
    int rc = 0;
    for (;;) {
        pthread_mutex_lock(&lock);
        wakes = 0;
        pthread_mutex_unlock(&lock);
        writer_poll(writer, &report);
        struct writer_read **last = &reads;
        while (*last != NULL) {
            last = &(*last)->next;
        }
        *last = report.reads;
        report.reads = reads;
        if (done()) {
            return;
        }
        assert_int_equal(rc, 0);
        pthread_mutex_lock(&lock);
        while (wakes == 0 && rc == 0) {
            rc = pthread_cond_timedwait(&woken, &lock, &until);
        }
        pthread_mutex_unlock(&lock);
    }
}

static int start(void **state)
{
    (void)state;
    char detail[512] = "";
    scene_make_dir(dir);
    if (scene_init(dir, detail, sizeof(detail)) != STORE_OK) {
        return -1;
    }
    drive = drive_new(dir);
    store = scene_open(dir);
    writer = writer_new(store, wake, NULL);
    return writer == NULL ? -1 : 0;
}

static int finish(void **state)
{
    (void)state;
    writer_stop(writer);
    writer = NULL;
    store_close(store);
    drive_free(drive);
    scene_remove_dir(dir);
    return 0;
}

static void put_entries(uint64_t ticket, uint64_t first, uint32_t count, size_t size)
{
    uint8_t *data = malloc(count * size + 1);
    struct paxos_entry entries[64];
    for (uint32_t i = 0; i < count; i++) {
        entries[i] = scene_entry(first + i, 1, data + i * size, size);
    }
    const struct store_batch batch = {
        .ticket = ticket, .entries = entries, .entries_count = count, .chosen_mark = first - 1};
    writer_put(writer, &batch);
    memset(data, 0xee, count * size); /* It was copied. */
    free(data);
}

/* The writer borrows a set, so each slot has a static one. */
static void put_set(uint64_t applied_slot)
{
    static const struct lease_row rows[] = {
        {.key = BYTES_LITERAL("key"), .value = BYTES_LITERAL("value")},
        {.key = BYTES_LITERAL("gone"), .value = {.data = NULL}},
        {.key = BYTES_LITERAL("g"), .value = BYTES_LITERAL("")},
    };
    static struct store_set sets[1024];
    assert_true(applied_slot < 1024);
    sets[applied_slot] = (struct store_set){.rows = rows,
                                            .rows_count = 3,
                                            .applied_slot = applied_slot,
                                            .applied_position = 1,
                                            .digest = 77};
    const struct store_batch batch = {.chosen_mark = applied_slot, .set = &sets[applied_slot]};
    writer_put(writer, &batch);
}

static bool ticket_100(void)
{
    return report.ticket == 100;
}

static bool set_100(void)
{
    return report.applied_slot == 100;
}

static bool one_read(void)
{
    return report.reads != NULL;
}

static bool has_failed(void)
{
    return report.failed;
}

static bool count_entry(void *context, const struct paxos_entry *entry)
{
    uint64_t *next = context;
    uint8_t data[300];
    const struct paxos_entry expected = scene_entry(*next, 1, data, 300);
    assert_int_equal(entry->slot, expected.slot);
    assert_true(bytes_equal(entry->value.data, expected.value.data));
    (*next)++;
    return true;
}

static void batches_become_durable_in_groups(void **state)
{
    (void)state;
    for (uint64_t i = 1; i <= 100; i++) {
        put_entries(i, i, 1, 300);
    }
    poll_until(ticket_100);
    assert_int_equal(report.batches, 100);
    assert_true(report.commits <
                100); /* Batches that queue during a sync share the next one. */
    assert_int_equal(histogram_count(&report.log_commits), report.commits);
    assert_true(report.log_commits.sum_us > 0);
    assert_int_equal(report.queued_bytes, 0);
    assert_false(writer_full(writer));
    assert_false(report.failed);
    assert_true(writer_stop(writer));
    writer = NULL;

    uint64_t next = 1;
    assert_int_equal(store_visit_log(store, 1, UINT64_MAX, 200, count_entry, &next), STORE_OK);
    assert_int_equal(next, 101);
}

static bool see_row(void *context, const struct lease_row *row)
{
    unsigned *seen = context;
    *seen += row->key.size == 3 ? 1 : row->key.size == 1 && row->value.size == 0 ? 10 : 100;
    return true;
}

static void a_written_set_is_reported(void **state)
{
    (void)state;
    for (uint64_t i = 1; i <= 100; i++) {
        put_entries(i, i, 1, 300);
    }
    put_set(100);
    poll_until(set_100);
    assert_int_equal(report.ticket, 100); /* The log rows below the set are written first. */
    assert_true(writer_stop(writer));
    writer = NULL;
    unsigned seen = 0;
    assert_int_equal(store_visit_rows(store, see_row, &seen), STORE_OK);
    assert_int_equal(seen, 11);
    struct store_boot boot;
    assert_int_equal(store_boot(store, &boot), STORE_OK);
    assert_int_equal(boot.applied_slot, 100);
    assert_int_equal(boot.digest, 77);
}

static bool no_set_queued(void)
{
    return report.sets_queued == 0;
}

/* A damaged row is written again without a new slot, so `applied_slot` doesn't show when the
 * set may be reused. */
static void a_second_set_of_one_slot_is_reported(void **state)
{
    (void)state;
    put_entries(1, 1, 1, 300);
    put_set(100);
    poll_until(set_100);
    const uint64_t commits = report.commits;
    put_set(100);
    poll_until(no_set_queued);
    assert_int_equal(report.commits, commits + 2); /* Its log part, and the set. */
}

static void stopping_writes_what_is_queued(void **state)
{
    (void)state;
    for (uint64_t i = 1; i <= 100; i++) {
        put_entries(i, i, 1, 300);
        put_set(i);
    }
    assert_true(writer_stop(writer));
    writer = NULL;
    struct store_boot boot;
    assert_int_equal(store_boot(store, &boot), STORE_OK);
    assert_int_equal(boot.log_last, 100);
    assert_int_equal(boot.applied_slot, 100);
}

static void check_read(struct writer_read *read, uint64_t slot, uint32_t count, size_t size)
{
    assert_int_equal(read->answer.slot, slot);
    assert_int_equal(read->answer.entries_count, count);
    for (uint32_t i = 0; i < count; i++) {
        uint8_t *data = malloc(size);
        const struct paxos_entry expected = scene_entry(slot + i, 1, data, size);
        assert_int_equal(read->answer.entries[i].slot, slot + i);
        assert_true(bytes_equal(read->answer.entries[i].value.data, expected.value.data));
        free(data);
    }
    writer_read_done(read);
}

static void read_one(paxos_id peer, uint64_t slot, uint64_t last, uint32_t count, size_t size)
{
    const struct paxos_wanted wanted = {.peer = peer, .slot = slot, .last = last};
    writer_read_log(writer, &wanted);
    poll_until(one_read);
    assert_int_equal(report.reads->answer.peer, peer);
    assert_null(report.reads->next);
    check_read(report.reads, slot, count, size);
}

static void reads_see_earlier_batches(void **state)
{
    (void)state;
    put_entries(1, 1, 40, 300);
    put_entries(2, 41, 40, 300);
    put_entries(3, 90, 11, 300); /* There is a gap before slot 90. */
    read_one(2, 1, 500, PAXOS_MESSAGE_ENTRIES, 300);
    read_one(3, 60, 500, 21, 300);
    read_one(3, 60, 62, 3, 300);
    read_one(2, 85, 95, 0, 300);
    read_one(2, 101, 110, 0, 300);
}

/* A read ends where another entry like its last would exceed PAXOS_MESSAGE_BYTES. */
static void reads_are_bounded_in_bytes(void **state)
{
    (void)state;
    for (uint64_t slot = 1; slot <= 6; slot++) {
        put_entries(slot, slot, 1, 400000);
    }
    put_entries(7, 7, 1, PAXOS_VALUE_MAX);
    put_entries(8, 8, 1, 300);
    read_one(2, 1, 100, 2, 400000);
    read_one(2, 6, 100, 1, 400000);
    read_one(2, 7, 100, 1, PAXOS_VALUE_MAX);
}

static void a_full_queue_is_reported(void **state)
{
    (void)state;
    bool full = false;
    uint64_t slot = 0;
    while (!full && slot < 200) {
        slot++;
        put_entries(slot == 1 ? 1 : 0, slot, 1, 900000);
        full = writer_full(writer);
    }
    /* `full` may be false here, if the disk is fast enough. */
    put_entries(100, slot + 1, 1, 300);
    poll_until(ticket_100);
    assert_false(writer_full(writer));
}

/* Requests a piece until it is available, and returns it. */
static struct writer_read *read_part(const struct paxos_part_wanted *wanted, uint64_t tag)
{
    for (;;) {
        writer_read_part(writer, wanted, tag);
        poll_until(one_read);
        struct writer_read *read = report.reads;
        assert_true(read->is_part && read->next == NULL && read->tag == tag);
        if (read->part.slot != 0) {
            return read;
        }
        writer_read_done(read);
        nanosleep(&(struct timespec){.tv_nsec = 50000000}, NULL);
    }
}

static void pieces_are_read_after_earlier_sets(void **state)
{
    (void)state;
    put_entries(1, 1, 50, 300);
    put_set(40);
    struct paxos_part_wanted wanted = {.peer = 2, .at_least = 40, .bytes = 1};
    struct writer_read *read = read_part(&wanted, 7);
    assert_int_equal(read->part.slot, 40);
    assert_int_equal(read->wanted.peer, 2);
    assert_int_equal(read->part.data.size, 1 + 1 + 4); /* "g", empty. */
    wanted.slot = 40;
    wanted.at = read->part.next;
    writer_read_done(read);
    put_set(50);
    read = read_part(&wanted, 8);
    assert_int_equal(read->part.data.size, 1 + 3 + 4 + 5); /* "key", "value". */
    assert_int_equal(read->part.next.size, 0);
    writer_read_done(read);

    /* The open snapshot is too old for this reader.  It is replaced when it hasn't been read
     * for a while. */
    wanted = (struct paxos_part_wanted){.at_least = 50, .bytes = 1};
    read = read_part(&wanted, 9);
    assert_int_equal(read->part.slot, 50);
    writer_read_done(read);
}

static bool has_scrub(void)
{
    return report.scrub.found;
}

static void a_damaged_row_in_a_piece_is_reported(void **state)
{
    (void)state;
    put_set(1);
    assert_true(writer_stop(writer));
    store_close(store);
    drive_forget(drive);
    scene_sql(dir, "store.db",
              "PRAGMA locking_mode=EXCLUSIVE;"
              "UPDATE state SET value = x'00' WHERE key = x'6b6579'");
    store = scene_open(dir);
    writer = writer_new(store, wake, NULL);
    writer_read_part(writer, &(struct paxos_part_wanted){.bytes = 1000}, 1);
    poll_until(has_scrub);
    assert_true(report.scrub.state && !report.scrub.fatal && !report.failed);
    assert_int_equal(report.scrub.key_size, 3);
    assert_memory_equal(report.scrub.key, "key", 3);
    if (report.reads == NULL) {
        poll_until(one_read);
    }
    assert_int_equal(report.reads->part.slot, 0);
    writer_read_done(report.reads);
    put_set(2);
    struct writer_read *read =
        read_part(&(struct paxos_part_wanted){.at_least = 2, .bytes = 1000}, 2);
    assert_int_equal(read->part.next.size, 0);
    writer_read_done(read);
}

static void a_slow_loop_gets_every_damaged_row(void **state)
{
    (void)state;
    put_set(1);
    assert_true(writer_stop(writer));
    store_close(store);
    drive_forget(drive);
    scene_sql(dir, "store.db", "PRAGMA locking_mode=EXCLUSIVE; UPDATE state SET sum = sum + 1");
    store = scene_open(dir);
    writer = writer_new(store, wake, NULL);
    uint8_t first[2] = {0};
    for (int i = 0; i < 2; i++) {
        usleep(200000); /* Time to find both. */
        poll_until(has_scrub);
        first[i] = report.scrub.key[0];
    }
    assert_int_equal(first[0], 'g');
    assert_int_equal(first[1], 'k');
}

static bool has_received(void)
{
    return report.received;
}

static void nothing_is_written_after_a_received_snapshot(void **state)
{
    (void)state;
    put_entries(1, 1, 3, 300);
    uint8_t data[] = {1, 'a', 0, 0, 0, 2, 'x', 'y'};
    struct paxos_part part = {.slot = 9,
                              .members = {.number = 2},
                              .checksum = hash64(data, sizeof(data)),
                              .data = bytes_of(data, sizeof(data))};
    part.total = part.checksum;
    writer_put(writer, &(struct store_batch){.ticket = 2, .part = &part});
    memset(data, 0xee, sizeof(data));
    for (uint64_t i = 3; i < 50; i++) {
        put_entries(i, 7 + i, 1, 300);
        put_set(i);
    }
    poll_until(has_received);
    assert_int_equal(report.ticket, 2);
    assert_true(writer_stop(writer));
    writer = NULL;
    store_close(store);
    store = scene_open(dir);
    struct store_boot boot;
    assert_int_equal(store_boot(store, &boot), STORE_OK);
    assert_int_equal(boot.applied_slot, 9);
    assert_int_equal(boot.hard.members.number, 2);
    assert_int_equal(boot.log_last, 0);
}

static void free_space_is_reported(void **state)
{
    (void)state;
    put_entries(100, 1, 1, 300);
    poll_until(ticket_100);
    assert_true(report.free_bytes != UINT64_MAX);
    assert_true(report.free_bytes > 0);
}

static bool nothing_queued(void)
{
    return report.queued_bytes == 0;
}

static void free_space_is_checked_again_after_much_log(void **state)
{
    (void)state;
    put_entries(1, 1, 64, WRITER_SPACE_BYTES / 64);
    poll_until(nothing_queued);
    put_entries(100, 65, 1, 300);
    poll_until(ticket_100);
    assert_true(report.space_checks >= 2);
}

static void a_failure_is_final(void **state)
{
    (void)state;
    put_entries(100, 1, 1, 300);
    poll_until(ticket_100);
    assert_true(writer_stop(writer));
    drive_begin(drive, DRIVE_DIES,
                1); /* The first sync, because there may be only one commit. */
    writer = writer_new(store, wake, NULL);
    for (uint64_t i = 2; i <= 200; i++) {
        put_entries(100 + i, i, 1, 300);
        put_set(i);
    }
    poll_until(has_failed);
    assert_true(strstr(report.failure, "writing failed") != NULL);
    const uint64_t ticket = report.ticket;
    assert_true(ticket < 300);
    put_entries(500, 300, 1, 300);
    put_set(300);
    writer_read_log(writer, &(struct paxos_wanted){.peer = 2, .slot = 1, .last = 2});
    poll_until(has_failed);
    assert_int_equal(report.ticket, ticket);
    assert_false(writer_stop(writer));
    writer = NULL;
}

static int register_vfs(void **state)
{
    (void)state;
    drive_register();
    return 0;
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, start, finish)
    const struct CMUnitTest tests[] = {
        TEST(batches_become_durable_in_groups),
        TEST(a_written_set_is_reported),
        TEST(a_second_set_of_one_slot_is_reported),
        TEST(stopping_writes_what_is_queued),
        TEST(reads_see_earlier_batches),
        TEST(reads_are_bounded_in_bytes),
        TEST(a_full_queue_is_reported),
        TEST(pieces_are_read_after_earlier_sets),
        TEST(a_damaged_row_in_a_piece_is_reported),
        TEST(a_slow_loop_gets_every_damaged_row),
        TEST(nothing_is_written_after_a_received_snapshot),
        TEST(free_space_is_reported),
        TEST(free_space_is_checked_again_after_much_log),
        TEST(a_failure_is_final),
    };
#undef TEST
    return cmocka_run_group_tests_name("writer", tests, register_vfs, NULL);
}
