/* SPDX-License-Identifier: Apache-2.0
 *
 * test_damage.c -- damaged and copied stores.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "tests/unit/lockd/store/scene.h"

static char dir[SCENE_PATH];
static char detail[512];

static int make_scene(void **state)
{
    (void)state;
    scene_make_dir(dir);
    assert_int_equal(scene_init(dir, detail, sizeof(detail)), STORE_OK);
    return 0;
}

static int remove_scene(void **state)
{
    (void)state;
    scene_remove_dir(dir);
    return 0;
}

static enum store_rc open_rc(enum store_mode mode)
{
    struct store *store = NULL;
    const enum store_rc rc = store_open(dir, mode, &store, detail, sizeof(detail));
    if (rc == STORE_OK) {
        store_close(store);
    }
    return rc;
}

static bool skip_entry(void *context, const struct paxos_entry *entry)
{
    (void)context;
    (void)entry;
    return true;
}

static bool skip_row(void *context, const struct lease_row *row)
{
    (void)context;
    (void)row;
    return true;
}

/* Reads everything that the daemon reads at its start.  `ret_stateless`: the store was
 * repaired, and has no state. */
static enum store_rc read_all(bool *ret_stateless)
{
    struct store *store = NULL;
    enum store_rc rc = store_open(dir, STORE_SERVE, &store, detail, sizeof(detail));
    struct store_boot boot = {0};
    if (rc == STORE_OK) {
        rc = store_boot(store, &boot);
    }
    if (rc == STORE_OK) {
        rc = store_visit_log(store, 1, UINT64_MAX, UINT32_MAX, skip_entry, NULL);
    }
    if (rc == STORE_OK) {
        rc = store_visit_rows(store, skip_row, NULL);
    }
    store_close(store);
    *ret_stateless = boot.hard.stateless;
    return rc;
}

enum cost {
    COSTS_IDENTITY, /* The store is refused for good. */
    COSTS_STATE,    /* store_open() repairs the store, without its state. */
    COSTS_READING,  /* Only reading the rows finds the damage. */
    COSTS_NOTHING,  /* The tables have the effects of the damaged slot, so it isn't needed. */
};

static const struct {
    const char *name;
    enum cost cost;
    const char *sql;
} damages[] = {
    {"identity", COSTS_IDENTITY,
     "UPDATE meta SET value = x'0001' || substr(value, 3, 7) || x'01' || substr(value, 11)"
     " WHERE id = 1"},
    {"incarnation", COSTS_IDENTITY, "UPDATE meta SET value = x'0000000000000000' WHERE id = 2"},
    {"hard state", COSTS_IDENTITY,
     "UPDATE meta SET value = substr(value, 1, 9) || x'07' || substr(value, 11) WHERE id = 3"},
    {"chosen mark", COSTS_IDENTITY, "UPDATE meta SET value = x'0000000000000009' WHERE id = 4"},
    {"file id", COSTS_IDENTITY, "UPDATE meta SET sum = sum + 1 WHERE id = 6"},
    {"applied", COSTS_STATE,
     "UPDATE meta SET value = substr(value, 1, 19) || x'55' WHERE id = 5"},
    {"meta sum", COSTS_IDENTITY, "UPDATE meta SET sum = sum + 1 WHERE id = 3"},
    {"meta row lost", COSTS_IDENTITY, "DELETE FROM meta WHERE id = 3"},
    {"meta rows swapped", COSTS_IDENTITY,
     "UPDATE meta SET value = (SELECT value FROM meta WHERE id = 2),"
     " sum = (SELECT sum FROM meta WHERE id = 2) WHERE id = 4"},
    {"chosen slot lost", COSTS_STATE, "DELETE FROM log WHERE slot = 4"},
    {"chosen slot and a vote lost", COSTS_IDENTITY,
     "DELETE FROM log WHERE slot = 4; UPDATE log SET sum = 0 WHERE slot = 5"},
    {"log value", COSTS_READING,
     "UPDATE log SET value = substr(value, 1, 99) || x'00' || substr(value, 101)"
     " WHERE slot = 4"},
    {"log ballot", COSTS_READING, "UPDATE log SET ballot = ballot + 65536 WHERE slot = 4"},
    {"log row in another slot", COSTS_READING, "UPDATE log SET slot = 7 WHERE slot = 2"},
    {"log value cut", COSTS_READING,
     "UPDATE log SET value = substr(value, 1, 10) WHERE slot = 4"},
    {"log value applied", COSTS_NOTHING, "UPDATE log SET sum = 0 WHERE slot = 3"},
    {"state value", COSTS_READING,
     "UPDATE state SET value = x'ff' || substr(value, 2) WHERE key = x'62'"},
    {"state key", COSTS_READING, "UPDATE state SET key = x'65' WHERE key = x'62'"},
    {"state sum", COSTS_READING, "UPDATE state SET sum = 0 WHERE key = x'62'"},
    {"schema", COSTS_IDENTITY, "CREATE TABLE other (a)"},
};

/* Makes a store with slots 1 to 5, of which 4 are chosen and 3 applied, and with the rows a, b
 * and c.  Everything is in one file, without a WAL. */
static void make_store(void)
{
    scene_live(dir, 6);
    struct store *store = scene_open(dir);
    const struct store_batch batch = {.chosen_mark = 4};
    assert_int_equal(store_write(store, &batch, 1), STORE_OK);
    store_close(store);
    scene_sql(dir, "store.db", "PRAGMA wal_checkpoint(TRUNCATE)");
    unlink(scene_path(dir, "store.db-wal"));
}

static void damage(const char *sql)
{
    scene_sql(dir, "store.db", sql);
    scene_sql(dir, "store.db", "PRAGMA wal_checkpoint(TRUNCATE)");
}

static void check_damage(const char *name, enum cost cost)
{
    bool stateless = false;
    enum store_rc rc = read_all(&stateless);
    const bool opens = cost == COSTS_STATE || cost == COSTS_NOTHING;
    const enum store_rc expected = opens ? STORE_OK : STORE_DAMAGED;
    if (rc != expected || stateless != (cost == COSTS_STATE)) {
        print_message("# %s: %s, %s\n", name, store_rc_text(rc), detail);
    }
    assert_int_equal(rc, expected);
    assert_true(stateless == (cost == COSTS_STATE));
    if (cost == COSTS_IDENTITY) { /* It must be refused again. */
        assert_int_equal(read_all(&stateless), STORE_DAMAGED);
    }
}

static void what_damage_costs(void **state)
{
    (void)state;
    make_store();
    char kept[SCENE_PATH];
    scene_make_dir(kept);
    scene_copy_dir(dir, kept);
    for (size_t i = 0; i < sizeof(damages) / sizeof(damages[0]); i++) {
        scene_copy_dir(kept, dir);
        damage(damages[i].sql);
        check_damage(damages[i].name, damages[i].cost);
    }
    scene_remove_dir(kept);
}

struct votes {
    uint64_t slots[8];
    uint32_t count;
};

static bool see_vote(void *context, const struct paxos_entry *entry)
{
    struct votes *votes = context;
    uint8_t data[300];
    const size_t size = entry->slot == 1 ? 0 : entry->slot < 4 ? 300 : 200;
    const struct paxos_entry written =
        scene_entry(entry->slot, entry->ballot.round, data, size);
    assert_int_equal(entry->value.checksum, written.value.checksum);
    votes->slots[votes->count++] = entry->slot;
    return true;
}

/* Promise and votes, on which others rely, survive, and so do the intact chosen slots.  The
 * state, which the others have too, is dropped.  The old file is kept. */
static void a_repaired_store_keeps_promise_and_votes(void **state)
{
    (void)state;
    make_store();
    damage("UPDATE log SET sum = 0 WHERE slot = 3");
    struct store *store = scene_open(dir);
    struct store_boot before;
    assert_int_equal(store_boot(store, &before), STORE_OK);
    assert_int_equal(store_repair(dir, &store, "the digest is wrong", detail, sizeof(detail)),
                     STORE_OK);
    assert_non_null(strstr(detail, "the digest is wrong"));
    struct store_boot after;
    assert_int_equal(store_boot(store, &after), STORE_OK);
    assert_true(after.hard.stateless);
    assert_int_equal(after.identity.identity, before.identity.identity);
    assert_int_equal(after.incarnation, before.incarnation + 1);
    assert_int_equal(paxos_ballot_compare(after.hard.promised, before.hard.promised), 0);
    assert_int_equal(after.hard.cell, before.hard.cell);
    assert_int_equal(after.chosen_mark, 4);
    assert_int_equal(after.applied_slot, 0);
    struct votes votes = {.count = 0};
    assert_int_equal(store_visit_log(store, 1, INT64_MAX, UINT32_MAX, see_vote, &votes),
                     STORE_OK);
    assert_int_equal(votes.count, 4);
    assert_memory_equal(votes.slots, ((uint64_t[]){1, 2, 4, 5}), 4 * sizeof votes.slots[0]);
    store_close(store);
    assert_int_equal(access(scene_path(dir, "store.db.before"), F_OK), 0);

    /* Further damage to a chosen slot only ends what a peer can fetch. */
    damage("UPDATE log SET sum = 0 WHERE slot = 2");
    store = scene_open(dir);
    votes.count = 0;
    assert_int_equal(store_visit_log(store, 1, 4, UINT32_MAX, see_vote, &votes), STORE_OK);
    assert_int_equal(votes.count, 1);
    store_close(store);
    assert_int_equal(open_rc(STORE_SERVE), STORE_OK);
}

/* With any sector of the file overwritten by zeros, the store is repaired or refused.  It never
 * returns wrong data. */
static void a_lost_sector_is_repaired_or_refused(void **state)
{
    (void)state;
    make_store();
    char kept[SCENE_PATH];
    scene_make_dir(kept);
    scene_copy_dir(dir, kept);
    uint8_t zeros[512] = {0};
    unsigned repaired = 0, refused = 0;
    const off_t size = scene_size(dir, "store.db");
    for (off_t at = 512; at < size; at += 512) {
        scene_copy_dir(kept, dir);
        scene_poke(dir, "store.db", at, zeros, sizeof(zeros));
        bool stateless = false;
        const enum store_rc rc = read_all(&stateless);
        assert_true(rc == STORE_OK || rc == STORE_DAMAGED);
        repaired += stateless;
        refused += rc == STORE_DAMAGED;
        if (stateless) {
            struct store *store = scene_open(dir);
            struct votes votes = {.count = 0};
            assert_int_equal(store_visit_log(store, 5, INT64_MAX, UINT32_MAX, see_vote, &votes),
                             STORE_OK);
            assert_int_equal(votes.count, 1);
            store_close(store);
        }
    }
    print_message("# of %d sectors %u cost the state, %u the identity or a later read\n",
                  (int)(size / 512), repaired, refused);
    assert_true(repaired > 0 && refused > 0);
    scene_remove_dir(kept);
}

/* The root of the log, which is the third page, is overwritten by one of its other pages.  What
 * is left is a valid tree with some of the votes.  So the store must be refused, not repaired.
 */
static void a_lost_root_costs_the_identity(void **state)
{
    (void)state;
    enum { PAGE = 4096, ROOT = 2 * PAGE, LAST_CHILD_AT = ROOT + 8, VOTES = 100 };
    make_store();
    struct store *store = scene_open(dir);
    for (uint64_t slot = 5; slot < 5 + VOTES; slot++) {
        uint8_t data[300];
        const struct paxos_entry entry = scene_entry(slot, 2, data, 200);
        const struct store_batch batch = {.entries = &entry, .entries_count = 1};
        assert_int_equal(store_write(store, &batch, 1), STORE_OK);
    }
    store_close(store);
    damage(""); /* Moves all to one file. */
    off_t child = 0;
    for (off_t i = 0; i < 4; i++) {
        child = child << 8 | scene_peek(dir, "store.db", LAST_CHILD_AT + i);
    }
    assert_true(child > 3);
    uint8_t page[PAGE];
    for (off_t i = 0; i < PAGE; i++) {
        page[i] = scene_peek(dir, "store.db", (child - 1) * PAGE + i);
    }
    assert_int_equal(page[0], 13); /* A leaf. */
    scene_poke(dir, "store.db", ROOT, page, sizeof page);
    assert_int_equal(open_rc(STORE_SERVE), STORE_DAMAGED);
    assert_non_null(strstr(detail, "no longer takes part"));
}

/* Reads stop at such a slot, and the next set deletes it. */
static void a_damaged_slot_counts_as_trimmed(void **state)
{
    (void)state;
    make_store();
    damage("UPDATE log SET sum = 0 WHERE slot = 2");
    struct store *store = scene_open(dir);
    struct votes seen = {.count = 0};
    assert_int_equal(store_visit_log(store, 2, 3, 2, see_vote, &seen), STORE_OK);
    assert_int_equal(seen.count, 0);
    const struct store_set set = {.applied_slot = 4, .applied_position = 1};
    const struct store_batch batch = {.set = &set};
    assert_int_equal(store_write(store, &batch, 1), STORE_OK);
    struct store_boot boot;
    assert_int_equal(store_boot(store, &boot), STORE_OK);
    assert_int_equal(boot.log_first, 3);
    store_close(store);
}

/* SQLite can't read the rest of the table then, but it has found that no page of the log is
 * lost. */
static void a_lost_page_of_the_state_costs_only_the_state(void **state)
{
    (void)state;
    enum { ROWS = 40, SIZE = 1000, PAGE = 4096 };
    make_store();
    struct store *store = scene_open(dir);
    static uint8_t value[SIZE];
    struct lease_row rows[ROWS];
    uint8_t keys[ROWS];
    memset(value, 0xee, sizeof(value));
    for (uint8_t i = 0; i < ROWS; i++) {
        keys[i] = (uint8_t)(200 + i);
        rows[i] =
            (struct lease_row){.key = bytes_of(&keys[i], 1), .value = bytes_of(value, SIZE)};
    }
    const struct store_set set = {
        .rows = rows, .rows_count = ROWS, .applied_slot = 4, .applied_position = 1};
    const struct store_batch batch = {.set = &set};
    assert_int_equal(store_write(store, &batch, 1), STORE_OK);
    store_close(store);
    scene_sql(dir, "store.db", "PRAGMA wal_checkpoint(TRUNCATE)");

    static const uint8_t zeros[PAGE];
    const off_t size = scene_size(dir, "store.db");
    unsigned found = 0;
    for (off_t at = 0; at < size && found < 5; at += PAGE) {
        found += scene_peek(dir, "store.db", at) == 13 &&
                 scene_peek(dir, "store.db", at + PAGE - 100) == 0xee;
        if (found == 5) {
            scene_poke(dir, "store.db", at, zeros, PAGE);
        }
    }
    assert_int_equal(found, 5);
    bool stateless = false;
    assert_int_equal(read_all(&stateless), STORE_OK);
    assert_true(stateless);
}

static void a_copy_is_refused_until_it_is_adopted(void **state)
{
    (void)state;
    make_store();
    scene_inode++;
    assert_int_equal(open_rc(STORE_INSPECT), STORE_OK);
    assert_int_equal(open_rc(STORE_SERVE), STORE_MOVED);
    assert_non_null(strstr(detail, "lockd adopt"));
    assert_int_equal(open_rc(STORE_SERVE), STORE_MOVED);
    assert_int_equal(store_adopt(dir, /* companion= */ NULL, detail, sizeof(detail)), STORE_OK);
    assert_int_equal(open_rc(STORE_SERVE), STORE_OK);
}

/* In a snapshot of a btrfs subvolume, files keep inode and creation time. */
static void a_snapshot_of_a_subvolume_is_refused(void **state)
{
    (void)state;
    make_store();
    scene_sql(dir, "store.db", "DELETE FROM meta WHERE id = 8"); /* As in released builds. */
    scene_volume = 7;
    assert_int_equal(open_rc(STORE_SERVE), STORE_OK);
    scene_volume = 8;
    assert_int_equal(open_rc(STORE_SERVE), STORE_MOVED);
    assert_int_equal(open_rc(STORE_INSPECT), STORE_OK);
    assert_int_equal(store_adopt(dir, /* companion= */ NULL, detail, sizeof(detail)), STORE_OK);
    assert_int_equal(open_rc(STORE_SERVE), STORE_OK);
    scene_volume = 0;
    assert_int_equal(open_rc(STORE_SERVE), STORE_OK);
}

/* The row for the subvolume is no reason to refuse a store that was fine without it. */
static void a_wrong_record_of_the_subvolume_refuses_nothing(void **state)
{
    (void)state;
    make_store();
    scene_volume = 7;
    assert_int_equal(open_rc(STORE_SERVE), STORE_OK);
    damage("UPDATE meta SET sum = sum + 1 WHERE id = 8");
    assert_int_equal(open_rc(STORE_SERVE), STORE_OK);
    /* A released build adopts a copy in another subvolume, and changes only row 6. */
    damage("INSERT INTO meta SELECT 88, value, sum FROM meta WHERE id = 8");
    scene_volume = 8;
    scene_inode++;
    assert_int_equal(store_adopt(dir, /* companion= */ NULL, detail, sizeof(detail)), STORE_OK);
    damage("REPLACE INTO meta SELECT 8, value, sum FROM meta WHERE id = 88;"
           "DELETE FROM meta WHERE id = 88");
    assert_int_equal(open_rc(STORE_SERVE), STORE_OK);
    scene_volume = 0;
}

static void an_ended_replica_does_not_start_again(void **state)
{
    (void)state;
    make_store();
    struct store *store = scene_open(dir);
    struct store_boot boot;
    assert_int_equal(store_boot(store, &boot), STORE_OK);
    boot.hard.end = PAXOS_END_REMOVED;
    const struct store_batch batch = {.hard = &boot.hard};
    assert_int_equal(store_write(store, &batch, 1), STORE_OK);
    store_close(store);
    assert_int_equal(open_rc(STORE_SERVE), STORE_ENDED);
    assert_non_null(strstr(detail, "removed from the cell"));
    assert_non_null(strstr(detail, "lockctl member replace 1 NEW"));
    assert_int_equal(open_rc(STORE_INSPECT), STORE_OK);
    scene_inode++;
    assert_int_equal(store_adopt(dir, /* companion= */ NULL, detail, sizeof(detail)), STORE_ENDED);
    assert_non_null(strstr(detail, "lockctl member replace 1 NEW"));
}

/* Scrubs until damage is found, or everything has been checked. */
static struct store_scrub scrub_all(struct store *store, uint32_t rows)
{
    struct store_scrub scrub = {.found = false};
    assert_int_equal(store_scrub(store, rows, &scrub), STORE_OK);
    const uint64_t rounds = scrub.rounds;
    for (unsigned i = 0; i < 100 && !scrub.found && scrub.rounds < rounds + 2; i++) {
        assert_int_equal(store_scrub(store, rows, &scrub), STORE_OK);
    }
    return scrub;
}

static void scrubbing_finds_damage(void **state)
{
    (void)state;
    make_store();
    char kept[SCENE_PATH];
    scene_make_dir(kept);
    scene_copy_dir(dir, kept);
    static const struct {
        const char *sql;
        bool fatal, state;
        uint64_t slot;
    } cases[] = {
        {"UPDATE state SET sum = 0 WHERE key = x'62'", false, true, 0},
        {"UPDATE log SET sum = 0 WHERE slot = 2", false, false, 2},
        {"UPDATE log SET sum = 0 WHERE slot = 5", true, false, 5},
    };
    for (uint32_t rows = 1; rows <= 100; rows *= 10) {
        for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
            scene_copy_dir(kept, dir);
            struct store *store = scene_open(dir);
            assert_false(scrub_all(store, rows).found);
            store_close(store);
            damage(cases[i].sql);
            store = scene_open(dir);
            const struct store_scrub scrub = scrub_all(store, rows);
            assert_true(scrub.found);
            assert_true(scrub.fatal == cases[i].fatal && scrub.state == cases[i].state);
            assert_int_equal(scrub.slot, cases[i].slot);
            if (scrub.state) {
                assert_int_equal(scrub.key_size, 1);
                assert_int_equal(scrub.key[0], 'b');
            }
            store_close(store);
        }
    }
    scene_remove_dir(kept);
}

/* With a bit flipped anywhere in the file, the store never returns wrong data. */
static void a_flipped_byte_is_never_returned(void **state)
{
    (void)state;
    scene_live(dir, 6);
    struct store *store = scene_open(dir);
    uint64_t expected = 0;
    assert_int_equal(scene_fingerprint(store, &expected), STORE_OK);
    store_close(store);
    /* Move everything to one file. */
    scene_sql(dir, "store.db", "PRAGMA wal_checkpoint(TRUNCATE)");
    unlink(scene_path(dir, "store.db-wal"));

    unsigned caught = 0;
    const off_t size = scene_size(dir, "store.db");
    for (off_t at = 100; at < size; at += 7) {
        scene_flip(dir, "store.db", at);
        store = NULL;
        if (store_open(dir, STORE_INSPECT, &store, detail, sizeof(detail)) != STORE_OK) {
            caught++;
        } else {
            uint64_t fingerprint = 0;
            const bool read = scene_fingerprint(store, &fingerprint) == STORE_OK;
            caught += !read;
            assert_true(!read || fingerprint == expected);
        }
        store_close(store);
        scene_flip(dir, "store.db", at);
    }
    assert_true(caught > 20);
}

enum { FRAME = 4096 + 24 };

/* Returns the number of frames that have been written to the WAL. */
static unsigned frames_in_wal(void)
{
    unsigned count = 0;
    const off_t size = scene_size(dir, "store.db-wal");
    for (off_t at = 32; at + FRAME <= size && scene_peek(dir, "store.db-wal", at + 3) != 0;
         at += FRAME) {
        count++;
    }
    return count;
}

static void damage_in_the_wal_is_not_taken_for_a_torn_tail(void **state)
{
    (void)state;
    scene_live(dir, 6);
    char kept[SCENE_PATH];
    scene_make_dir(kept);
    scene_copy_dir(dir, kept);
    const unsigned frames = frames_in_wal();
    assert_true(frames > 8);

    /* Damage before the last transaction, which has at least a frame and its padding. */
    for (unsigned i = 0; i + 6 < frames; i++) {
        scene_copy_dir(kept, dir);
        scene_flip(dir, "store.db-wal", 32 + (off_t)i * FRAME + 24 + 50);
        assert_int_equal(open_rc(STORE_SERVE), STORE_DAMAGED);
        assert_non_null(strstr(detail, "acknowledged"));
        struct store *store = NULL;
        assert_int_equal(store_open(dir, STORE_INSPECT, &store, detail, sizeof(detail)),
                         STORE_OK);
        assert_int_equal(store_loss(store), STORE_LOSS_MIDDLE);
        store_close(store);
    }
    for (off_t at = 0; at < 32; at += 4) {
        scene_copy_dir(kept, dir);
        scene_flip(dir, "store.db-wal", at);
        assert_int_equal(open_rc(STORE_SERVE), STORE_DAMAGED);
    }
    /* Only the witness tells damage in the last transaction from a crash while it was written.
     */
    scene_copy_dir(kept, dir);
    scene_flip(dir, "store.db-wal", 32 + (off_t)(frames - 2) * FRAME + 24 + 50);
    assert_int_equal(open_rc(STORE_SERVE), STORE_INCOMPLETE);
    unlink(scene_path(dir, "store.lock"));
    assert_int_equal(open_rc(STORE_SERVE), STORE_OK);
    scene_remove_dir(kept);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, make_scene, remove_scene)
    const struct CMUnitTest tests[] = {
        TEST(what_damage_costs),
        TEST(a_repaired_store_keeps_promise_and_votes),
        TEST(a_lost_sector_is_repaired_or_refused),
        TEST(a_lost_root_costs_the_identity),
        TEST(a_damaged_slot_counts_as_trimmed),
        TEST(a_lost_page_of_the_state_costs_only_the_state),
        TEST(a_copy_is_refused_until_it_is_adopted),
        TEST(a_snapshot_of_a_subvolume_is_refused),
        TEST(a_wrong_record_of_the_subvolume_refuses_nothing),
        TEST(an_ended_replica_does_not_start_again),
        TEST(scrubbing_finds_damage),
        TEST(a_flipped_byte_is_never_returned),
        TEST(damage_in_the_wal_is_not_taken_for_a_torn_tail),
    };
#undef TEST
    return cmocka_run_group_tests_name("damage", tests, NULL, NULL);
}
