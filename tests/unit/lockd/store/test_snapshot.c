/* SPDX-License-Identifier: Apache-2.0
 *
 * test_snapshot.c -- reads snapshots from one store, and writes them to another.
 *
 * Rows have keys of one to three letters.  A model in memory has their expected contents.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "paxos/base/hash.h"
#include "paxos/base/rng.h"
#include "tests/unit/lockd/store/scene.h"

enum {
    KEYS = 300,
    SIZE_MAX_ROW = 900,
    BYTES = 4000,
    PIECES_MAX = 200,
    SEEDS = 20,
};

static char dir[SCENE_PATH], other_dir[SCENE_PATH];
static char detail[512];

/* Each row has `size` bytes with the value `fill`; size NO_ROW: there is none. */
struct model {
    uint16_t size[KEYS];
    uint8_t fill[KEYS];
};
enum { NO_ROW = 0xffff };

static int make_scene(void **state)
{
    (void)state;
    scene_make_dir(dir);
    scene_make_dir(other_dir);
    assert_int_equal(scene_init(dir, detail, sizeof(detail)), STORE_OK);
    assert_int_equal(scene_init(other_dir, detail, sizeof(detail)), STORE_OK);
    return 0;
}

static int remove_scene(void **state)
{
    (void)state;
    scene_remove_dir(dir);
    scene_remove_dir(other_dir);
    return 0;
}

static size_t key_of(uint32_t i, uint8_t key[3])
{
    key[0] = (uint8_t)('a' + i / 100);
    key[1] = (uint8_t)('a' + i / 10 % 10);
    key[2] = (uint8_t)('a' + i % 10);
    return i % 100 == 0 ? 1 : i % 10 == 0 ? 2 : 3;
}

static struct paxos_members members_of(uint64_t number, uint32_t level)
{
    struct paxos_members members = {.number = number, .level = level, .id_max = 4, .count = 1};
    members.member[0] = (struct paxos_member){.id = 4, .identity = 0x4000, .address = "a:1"};
    return members;
}

/* Changes random rows in the store and in the model. */
static void change(struct store *store, struct model *model, struct rng *rng, uint32_t count,
                   uint64_t slot)
{
    static uint8_t bytes[KEYS][3 + SIZE_MAX_ROW];
    static struct lease_row rows[KEYS];
    const struct paxos_members members = members_of(3, 1);
    for (uint32_t i = 0; i < count; i++) {
        const uint32_t which = (uint32_t)rng_below(rng, KEYS);
        const bool gone = rng_below(rng, 4) == 0;
        const uint16_t size = (uint16_t)rng_below(rng, SIZE_MAX_ROW);
        model->size[which] = gone ? NO_ROW : size;
        model->fill[which] = (uint8_t)slot;
        const size_t key_size = key_of(which, bytes[i]);
        memset(bytes[i] + 3, (int)slot, size);
        rows[i] = (struct lease_row){.key = bytes_of(bytes[i], key_size),
                                     .value = bytes_of(gone ? NULL : bytes[i] + 3, size)};
        if (gone) {
            rows[i].value.size = 0;
        }
    }
    const struct store_set set = {.rows = rows,
                                  .rows_count = count,
                                  .applied_slot = slot,
                                  .applied_position = 2,
                                  .digest = slot * 7,
                                  .members = &members};
    const struct store_batch batch = {.set = &set};
    assert_int_equal(store_write(store, &batch, 1), STORE_OK);
}

static void fill(struct store *store, struct model *model, struct rng *rng)
{
    memset(model->size, 0xff, sizeof(model->size));
    change(store, model, rng, KEYS, 10);
    change(store, model, rng, KEYS, 11);
}

/* ------------------------------------------------------------------- compare */

struct comparing {
    const struct model *model;
    uint32_t next;
};

static void skip_absent(struct comparing *c)
{
    while (c->next < KEYS && c->model->size[c->next] == NO_ROW) {
        c->next++;
    }
}

static bool compare_row(void *context, const struct lease_row *row)
{
    struct comparing *c = context;
    uint8_t key[3];
    skip_absent(c);
    assert_true(c->next < KEYS);
    assert_true(bytes_equal(row->key, bytes_of(key, key_of(c->next, key))));
    assert_int_equal(row->value.size, c->model->size[c->next]);
    for (size_t i = 0; i < row->value.size; i++) {
        assert_int_equal(row->value.data[i], c->model->fill[c->next]);
    }
    c->next++;
    return true;
}

static void compare_store(struct store *store, const struct model *model)
{
    struct comparing c = {.model = model};
    assert_int_equal(store_visit_rows(store, compare_row, &c), STORE_OK);
    skip_absent(&c);
    assert_int_equal(c.next, KEYS);
}

static void compare_part(struct comparing *c, const struct paxos_part *part)
{
    struct reader r = reader_over(part->data);
    while (read_left(&r) > 0) {
        const size_t key_size = read_u8(&r);
        const uint8_t *key = read_raw(&r, key_size);
        const size_t size = read_u32(&r);
        const struct lease_row row = {.key = bytes_of(key, key_size),
                                      .value = bytes_of(read_raw(&r, size), size)};
        assert_false(r.failed);
        compare_row(c, &row);
    }
}

/* -------------------------------------------------------------------- reading */

/* A replica that reads a snapshot, and the pieces that it has received. */
struct receiver {
    struct paxos_part_wanted wanted;
    struct paxos_part pieces[PIECES_MAX];
    uint32_t count;
    bool done;
};

static void read_next(struct store *store, struct receiver *r)
{
    struct paxos_part part;
    assert_int_equal(store_part(store, &r->wanted, &part), STORE_OK);
    assert_true(part.slot > 0 && r->count < PIECES_MAX);
    assert_int_equal(part.checksum, hash64(part.data.data, part.data.size));
    assert_true(part.data.size <= BYTES + 8 + SIZE_MAX_ROW);
    uint8_t *copy = malloc(part.data.size + 1);
    memcpy(copy, part.data.data, part.data.size);
    part.data.data = copy;
    r->pieces[r->count++] = part;
    r->wanted.slot = part.slot;
    r->wanted.at = part.next;
    r->done = part.next.size == 0;
}

static void free_pieces(struct receiver *r)
{
    for (uint32_t i = 0; i < r->count; i++) {
        free((void *)(uintptr_t)r->pieces[i].data.data);
    }
    *r = (struct receiver){.count = 0};
}

static void check_pieces(const struct receiver *r, const struct model *model, uint64_t slot)
{
    struct comparing c = {.model = model};
    uint64_t total = 0;
    for (uint32_t i = 0; i < r->count; i++) {
        const struct paxos_part *part = &r->pieces[i];
        assert_int_equal(part->slot, slot);
        assert_int_equal(part->position, 2);
        assert_int_equal(part->digest, slot * 7);
        assert_int_equal(part->members.number, 3);
        total += part->checksum;
        compare_part(&c, part);
    }
    skip_absent(&c);
    assert_int_equal(c.next, KEYS);
    assert_int_equal(total, r->pieces[r->count - 1].total);
}

static void a_snapshot_does_not_change_with_the_state(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct rng rng = {.state = seed};
        struct store *store = scene_open(dir);
        static struct model model;
        struct model then;
        if (seed == 1) {
            fill(store, &model, &rng);
        }
        const uint64_t slot = 11 + seed * PIECES_MAX;
        change(store, &model, &rng, 20, slot);
        then = model;
        static struct receiver r;
        r = (struct receiver){.wanted = {.bytes = BYTES}};
        for (uint64_t at = slot + 1; !r.done; at++) {
            read_next(store, &r);
            change(store, &model, &rng, (uint32_t)rng_below(&rng, 60), at);
        }
        assert_true(r.count > 10);
        check_pieces(&r, &then, slot);
        compare_store(store, &model);
        free_pieces(&r);
        store_close(
            store); /* The snapshot is still open, which must not affect the next start. */
    }
}

static void readers_share_a_snapshot(void **state)
{
    (void)state;
    struct rng rng = {.state = 5};
    struct store *store = scene_open(dir);
    struct model model, then;
    fill(store, &model, &rng);
    then = model;
    static struct receiver first, second;
    first = (struct receiver){.wanted = {.bytes = BYTES}};
    second = first;
    for (uint64_t at = 12; !second.done; at++) {
        if (!first.done) {
            read_next(store, &first);
        }
        if (at % 2 == 0) {
            read_next(store, &second);
        }
        change(store, &model, &rng, 30, at);
    }
    check_pieces(&first, &then, 11);
    check_pieces(&second, &then, 11);

    /* A piece that was lost on its way can be read again. */
    struct paxos_part part;
    const struct paxos_part *old = &first.pieces[3];
    first.wanted.at = old->at;
    assert_int_equal(store_part(store, &first.wanted, &part), STORE_OK);
    assert_true(bytes_equal(part.data, old->data));
    free_pieces(&first);
    free_pieces(&second);
    store_close(store);
}

static uint64_t slot_of(struct store *store, struct paxos_part_wanted wanted)
{
    struct paxos_part part;
    wanted.bytes = BYTES;
    assert_int_equal(store_part(store, &wanted, &part), STORE_OK);
    return part.slot;
}

/* A client can name any position.  From one between those of pieces, the last row may be in
 * reach before the foremost reader has counted all rows. */
static void a_position_within_a_piece_is_no_damage(void **state)
{
    (void)state;
    struct store *store = scene_open(dir);
    const uint8_t value[BYTES] = {0};
    const struct lease_row rows[] = {{bytes_of("a", 1), bytes_of(value, 1)},
                                     {bytes_of("b", 1), bytes_of(value, BYTES - 100)},
                                     {bytes_of("c", 1), bytes_of(value, 200)}};
    const struct paxos_members members = members_of(3, PAXOS_LEVEL_MIN);
    const struct store_set set = {
        .rows = rows, .rows_count = 3, .applied_slot = 11, .members = &members};
    const struct store_batch batch = {.chosen_mark = 11, .set = &set};
    assert_int_equal(store_write(store, &batch, 1), STORE_OK);
    assert_int_equal(slot_of(store, (struct paxos_part_wanted){0}), 11);
    struct paxos_part_wanted wanted = {.slot = 11, .at = {.size = 1, .bytes = "a"}};
    assert_int_equal(slot_of(store, wanted), 0);
    wanted.at.bytes[0] = 'b';
    assert_int_equal(slot_of(store, wanted), 11);
    store_close(store);
}

static void an_unavailable_piece_has_slot_0(void **state)
{
    (void)state;
    struct rng rng = {.state = 6};
    struct store *store = scene_open(dir);
    struct model model;
    assert_int_equal(slot_of(store, (struct paxos_part_wanted){0}), 0); /* Nothing applied. */
    fill(store, &model, &rng);
    assert_int_equal(slot_of(store, (struct paxos_part_wanted){.at_least = 12}), 0);
    assert_int_equal(slot_of(store, (struct paxos_part_wanted){.members_number = 4}), 0);
    assert_int_equal(slot_of(store, (struct paxos_part_wanted){.slot = 11}),
                     0); /* Not begun. */
    assert_false(store_snapshot_open(store));
    const struct paxos_part_wanted good = {.at_least = 11, .members_number = 3};
    assert_int_equal(slot_of(store, good), 11);
    assert_true(store_snapshot_open(store));

    const struct paxos_part_wanted beyond = {.slot = 11, .at = {.size = 1, .bytes = "z"}};
    assert_int_equal(slot_of(store, beyond), 0);
    change(store, &model, &rng, 10, 12);
    assert_int_equal(slot_of(store, (struct paxos_part_wanted){.at_least = 12}), 0);
    assert_int_equal(slot_of(store, (struct paxos_part_wanted){.slot = 12}), 0);
    assert_int_equal(slot_of(store, (struct paxos_part_wanted){.slot = 11}), 11);
    store_snapshot_end(store);
    assert_int_equal(slot_of(store, (struct paxos_part_wanted){.slot = 11}), 0);
    assert_int_equal(slot_of(store, (struct paxos_part_wanted){.at_least = 12}), 12);

    store_snapshot_end(store);
    struct store_boot boot;
    assert_int_equal(store_boot(store, &boot), STORE_OK);
    boot.hard.stateless = true;
    const struct store_batch batch = {.hard = &boot.hard};
    assert_int_equal(store_write(store, &batch, 1), STORE_OK);
    assert_int_equal(slot_of(store, (struct paxos_part_wanted){0}), 0);
    store_close(store);
}

static void damage_ends_a_snapshot_and_is_reported(void **state)
{
    (void)state;
    struct rng rng = {.state = 7};
    struct store *store = scene_open(dir);
    struct model model;
    fill(store, &model, &rng);
    store_close(store);
    scene_sql(dir, "store.db",
              "UPDATE state SET value = x'00' WHERE key ="
              " (SELECT min(key) FROM state WHERE key > x'6263')");
    store = scene_open(dir);
    struct paxos_part_wanted wanted = {.bytes = BYTES};
    struct paxos_part part;
    enum store_rc rc;
    while ((rc = store_part(store, &wanted, &part)) == STORE_OK) {
        assert_int_not_equal(part.next.size, 0);
        wanted.slot = part.slot;
        wanted.at = part.next;
    }
    assert_int_equal(rc, STORE_DAMAGED);
    assert_memory_equal(part.at.bytes, "bc", 2);
    assert_false(store_snapshot_open(store));

    /* After the row was written again, a snapshot can be read completely. */
    const struct lease_row row = {.key = bytes_of(part.at.bytes, part.at.size),
                                  .value = bytes_of("new", 3)};
    const struct store_set set = {.rows = &row, .rows_count = 1, .applied_slot = 12};
    const struct store_batch batch = {.set = &set};
    assert_int_equal(store_write(store, &batch, 1), STORE_OK);
    static struct receiver r;
    r = (struct receiver){.wanted = {.bytes = BYTES}};
    while (!r.done) {
        read_next(store, &r);
    }
    free_pieces(&r);
    store_close(store);

    /* If a row is missing, its key is unknown, so the state is lost. */
    scene_sql(dir, "store.db", "DELETE FROM state WHERE key = (SELECT max(key) FROM state)");
    store = scene_open(dir);
    wanted = (struct paxos_part_wanted){.bytes = UINT32_MAX};
    assert_int_equal(store_part(store, &wanted, &part), STORE_DAMAGED);
    assert_int_equal(part.at.size, 0);
    store_close(store);
}

/* ------------------------------------------------------------------ receiving */

/* Opens a store with a state of its own, votes and a promise. */
static struct store *open_target(struct model *model)
{
    struct rng rng = {.state = 8};
    struct store *store = scene_open(other_dir);
    for (unsigned i = 0; i < 3; i++) {
        assert_int_equal(scene_step(store, i), STORE_OK); /* Votes for 1 ... 4, round 1. */
    }
    uint8_t data[2][50];
    const struct paxos_entry votes[] = {scene_entry(11, 1, data[0], 50),
                                        scene_entry(12, 1, data[1], 50)};
    const struct store_batch batch = {.entries = votes, .entries_count = 2, .chosen_mark = 3};
    assert_int_equal(store_write(store, &batch, 1), STORE_OK);
    memset(model->size, 0xff, sizeof(model->size));
    change(store, model, &rng, 50, 2);
    return store;
}

static void write_part(struct store *store, const struct paxos_part *part)
{
    const struct store_batch batch = {.ticket = 1, .part = part};
    assert_int_equal(store_write(store, &batch, 1), STORE_OK);
}

/* Deletes everything that snapshots have left in the tables. */
static void delete_garbage(struct store *store)
{
    for (uint32_t i = 0; store_has_garbage(store); i++) {
        assert_true(i < 100);
        assert_int_equal(store_maintain(store, /* idle= */ true), STORE_OK);
    }
}

static void read_snapshot(struct receiver *r, struct model *model)
{
    struct rng rng = {.state = 9};
    struct store *store = scene_open(dir);
    fill(store, model, &rng);
    *r = (struct receiver){.wanted = {.bytes = BYTES}};
    while (!r->done) {
        read_next(store, r);
    }
    store_close(store);
}

/* Writes the first pieces of a snapshot as the writer does.  Returns the size of the file. */
static off_t receive_unfinished(struct store *store, uint32_t rows_each, uint32_t value_size)
{
    static uint8_t data[PAXOS_PART_BYTES], value[PAXOS_PART_BYTES];
    struct paxos_part part = {.slot = 10};
    for (uint32_t piece = 0; piece < 24; piece++) {
        struct writer w = writer_over(data, sizeof data);
        part.at = part.next;
        for (uint32_t row = 0; row < rows_each; row++) {
            part.next = (struct paxos_cursor){
                .size = 3, .bytes = {(uint8_t)piece, (uint8_t)(row >> 8), (uint8_t)row}};
            write_u8(&w, 3);
            write_raw(&w, part.next.bytes, 3);
            write_u32(&w, value_size);
            write_raw(&w, value, value_size);
        }
        assert_false(w.failed);
        part.data = bytes_of(data, w.size);
        part.checksum = hash64(data, w.size);
        write_part(store, &part);
        assert_int_equal(store_maintain(store, /* idle= */ false), STORE_OK);
    }
    assert_int_equal(store_settle(store), STORE_OK);
    char path[SCENE_PATH + 16];
    struct stat file;
    snprintf(path, sizeof path, "%s/store.db", other_dir);
    assert_int_equal(stat(path, &file), 0);
    return file.st_size;
}

static void check_reuse(uint32_t rows_each, uint32_t value_size)
{
    struct store *store = scene_open(other_dir);
    const off_t once = receive_unfinished(store, rows_each, value_size);
    assert_in_range(receive_unfinished(store, rows_each, value_size), 0, once + once / 8);
    store_close(store);
}

static void large_rows_reuse_the_space_of_an_abandoned_snapshot(void **state)
{
    (void)state;
    check_reuse(/* rows_each= */ 1, /* value_size= */ 250000);
}

static void small_rows_reuse_the_space_of_an_abandoned_snapshot(void **state)
{
    (void)state;
    check_reuse(/* rows_each= */ 3000, /* value_size= */ 70);
}

static void a_snapshot_becomes_the_state(void **state)
{
    (void)state;
    static struct receiver r;
    struct model theirs, ours;
    read_snapshot(&r, &theirs);
    struct store *store = open_target(&ours);
    /* A transfer that was interrupted, then a complete one. */
    for (uint32_t i = 0; i < 3; i++) {
        write_part(store, &r.pieces[i]);
    }
    for (uint32_t i = 0; i < r.count; i++) {
        compare_store(store, &ours);
        write_part(store, &r.pieces[i]);
    }
    compare_store(store, &theirs);
    store_close(store);

    store = scene_open(other_dir);
    struct store_boot boot;
    assert_int_equal(store_boot(store, &boot), STORE_OK);
    assert_int_equal(boot.identity.identity, 0x1000);
    assert_int_equal(boot.hard.promised.round, 1);
    assert_int_equal(boot.hard.members.number, 3);
    assert_int_equal(boot.applied_members.number, 3);
    assert_int_equal(boot.applied_slot, 11);
    assert_int_equal(boot.applied_position, 2);
    assert_int_equal(boot.digest, 77);
    assert_int_equal(boot.chosen_mark, 11);
    assert_int_equal(boot.log_first, 12); /* Only the votes above the snapshot stay. */
    assert_int_equal(boot.log_last, 12);
    compare_store(store, &theirs);
    delete_garbage(store);
    compare_store(store, &theirs);
    store_close(store);
    scene_sql(other_dir, "store.db",
              "CREATE TABLE t (good INTEGER CHECK (good));"
              "INSERT INTO t SELECT count(DISTINCT copy) = 1 FROM state; DROP TABLE t");
    free_pieces(&r);
}

static void spoil_order(struct paxos_part *part, uint8_t *data)
{
    /* The first two keys begin with "a".  Make the second one lower than the first. */
    struct reader r = reader_over(part->data);
    read_raw(&r, read_u8(&r));
    read_raw(&r, read_u32(&r));
    data[part->data.size - read_left(&r) + 1] = 'A';
    part->checksum = hash64(data, part->data.size);
}

enum spoil {
    NOTHING,
    CHECKSUM,
    ORDER,
    PIECE_LOST,
    PIECE_TWICE,
    OTHER_SLOT,
    NEXT,
    CUT,
    TOTAL,
    OLD,
    SPOILS,
};

static void spoil(struct paxos_part *part, uint8_t *data, enum spoil how, bool last)
{
    part->checksum ^= how == CHECKSUM;
    part->slot += how == OTHER_SLOT;
    part->next.bytes[0] ^= how == NEXT;
    part->total ^= how == TOTAL && last;
    if (how == ORDER) {
        spoil_order(part, data);
    }
    if (how == CUT) {
        part->data.size--;
        part->checksum = hash64(data, part->data.size);
    }
}

static void a_bad_snapshot_changes_nothing(void **state)
{
    (void)state;
    static struct receiver r;
    struct model theirs, ours;
    read_snapshot(&r, &theirs);
    store_close(open_target(&ours));
    char kept[SCENE_PATH];
    scene_make_dir(kept);
    scene_copy_dir(other_dir, kept);
    for (enum spoil how = NOTHING; how < SPOILS; how++) {
        scene_copy_dir(kept, other_dir);
        struct store *store = scene_open(other_dir);
        if (how == OLD) {
            uint8_t data[10][20];
            struct paxos_entry entries[10];
            for (uint32_t i = 0; i < 10; i++) {
                entries[i] = scene_entry(3 + i, 1, data[i], 20);
            }
            const struct store_batch batch = {
                .entries = entries, .entries_count = 10, .chosen_mark = 12};
            assert_int_equal(store_write(store, &batch, 1), STORE_OK);
        }
        for (uint32_t i = 0; i < r.count; i++) {
            struct paxos_part part = r.pieces[i];
            uint8_t *data = malloc(part.data.size);
            memcpy(data, part.data.data, part.data.size);
            part.data.data = data;
            if (i == 3 || (how == TOTAL && i == r.count - 1)) {
                spoil(&part, data, how, i == r.count - 1);
            }
            if (i != 3 || how != PIECE_LOST) {
                write_part(store, &part);
            }
            if (i == 3 && how == PIECE_TWICE) {
                write_part(store, &part);
            }
            free(data);
        }
        store_close(store);
        store = scene_open(other_dir);
        compare_store(store, how == NOTHING ? &theirs : &ours);
        delete_garbage(store);
        compare_store(store, how == NOTHING ? &theirs : &ours);
        store_close(store);
    }
    scene_remove_dir(kept);
    free_pieces(&r);
}

/* -------------------------------------------------------------------- formats */

static void write_level(struct store *store, uint32_t level)
{
    struct store_boot boot;
    assert_int_equal(store_boot(store, &boot), STORE_OK);
    boot.hard.members.level = level;
    const struct store_batch batch = {.hard = &boot.hard};
    assert_int_equal(store_write(store, &batch, 1), STORE_OK);
}

/* A build refuses a store whose level it doesn't support, even if only the WAL has the header
 * with that level. */
static void a_level_too_high_is_refused_in_the_file_and_the_wal(void **state)
{
    (void)state;
    struct store *store = scene_open(dir);
    write_level(store, paxos_level);
    store_close(store);
    store = scene_open(dir);
    write_level(store, paxos_level + 1);
    store_close(store);
    assert_int_equal(scene_peek(dir, "store.db", 63), STORE_FORMAT + paxos_level);
    char kept[SCENE_PATH];
    scene_make_dir(kept);
    scene_copy_dir(dir, kept);
    for (int i = 0; i < 2; i++) {
        assert_int_equal(store_open(dir, STORE_SERVE, &store, detail, sizeof(detail)),
                         STORE_FORMAT_UNKNOWN);
        assert_int_equal(store_open(dir, STORE_INSPECT, &store, detail, sizeof(detail)),
                         STORE_FORMAT_UNKNOWN);
        char command[5 * SCENE_PATH];
        snprintf(command, sizeof(command),
                 "cmp %s/store.db %s/store.db && cmp %s/store.db-wal %s/store.db-wal", dir,
                 kept, dir, kept);
        assert_int_equal(i == 0 ? system(command) : 0, 0); /* Untouched. */
        scene_sql(dir, "store.db", "PRAGMA wal_checkpoint(TRUNCATE)");
        assert_int_equal(scene_peek(dir, "store.db", 63), STORE_FORMAT + paxos_level + 1);
    }
    scene_remove_dir(kept);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, make_scene, remove_scene)
    const struct CMUnitTest tests[] = {
        TEST(a_snapshot_does_not_change_with_the_state),
        TEST(readers_share_a_snapshot),
        TEST(a_position_within_a_piece_is_no_damage),
        TEST(an_unavailable_piece_has_slot_0),
        TEST(damage_ends_a_snapshot_and_is_reported),
        TEST(a_snapshot_becomes_the_state),
        TEST(large_rows_reuse_the_space_of_an_abandoned_snapshot),
        TEST(small_rows_reuse_the_space_of_an_abandoned_snapshot),
        TEST(a_bad_snapshot_changes_nothing),
        TEST(a_level_too_high_is_refused_in_the_file_and_the_wal),
    };
#undef TEST
    return cmocka_run_group_tests_name("snapshot", tests, NULL, NULL);
}
