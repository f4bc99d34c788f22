/* SPDX-License-Identifier: Apache-2.0
 *
 * The files of a crashed replica with any damage, as lockdump and `lockd recover` read them:
 * SQLite's pages and WAL, the rows of `meta` and of the log, and the witness in store.lock.  Rows
 * and entries come in ascending order.  A store that reports no damage has all its rows.
 *
 * Input: patches.  Each has a byte for the file, one for the page, two for the offset in it, and a
 * size and the new bytes.  The size 0 cuts the file off.  Every checksum of lockd is 0.
 */
#include "tests/fuzz/folder.h"
#include "tests/fuzz/no_sums.h"

#include <fcntl.h>

#include "lockd/store/internal.h"

enum { FILES = 3, IMAGE_MAX = 64 * STORE_PAGE, ROWS = 6, PATCHES_MAX = 32, DETAIL_MAX = 1024 };

static struct image {
    const char *name;
    size_t first, step; /* Where its pages or frames begin. */
    size_t size;
    uint8_t data[IMAGE_MAX];
} images[FILES] = {{.name = STORE_FILE, .step = STORE_PAGE},
                   {.name = STORE_WAL, .first = WAL_HEADER, .step = WAL_FRAME},
                   {.name = STORE_LOCK, .step = 1}};

/* Some values need overflow pages, and together they need interior pages. */
static void write_step(struct store *store, uint8_t step)
{
    static const uint8_t filling[2 * STORE_PAGE];
    const struct bytes value = bytes_of(filling, step == 2 ? 5000 : step < 5 ? 1200 : 30);
    const uint8_t key[17] = {2, [8] = step};
    const struct lease_row row = {.key = bytes_of(key, sizeof key), .value = value};
    const struct store_set set = {.rows = &row, .rows_count = 1, .applied_slot = step};
    const struct paxos_entry entry = {.slot = step,
                                      .ballot = {1, 1},
                                      .value = {.kind = PAXOS_COMMANDS, .epoch = 1, .data = value}};
    const struct store_batch batch = {
        .entries = &entry, .entries_count = 1, .chosen_mark = step, .set = &set};
    /* The last two steps stay in the WAL. */
    const bool written = store_write(store, &batch, 1) == STORE_OK &&
                         (step != ROWS - 2 || store_settle(store) == STORE_OK);
    assert(written);
}

static void make_images(void)
{
    const struct store_identity identity = {.cell = "test", .replica = 1, .identity = 7};
    const struct paxos_hard hard = {
        .members = {.number = 1, .count = 1, .level = paxos_level, .id_max = 1,
                    .member = {{.id = 1, .identity = 7, .address = "h:1"}}}};
    struct store *store = NULL;
    char detail[DETAIL_MAX];
    const bool opened =
        store_init(in_folder(""), &identity, &hard, /* companion= */ NULL, detail, sizeof detail) ==
            STORE_OK &&
        store_open(folder, STORE_SERVE, &store, detail, sizeof detail) == STORE_OK;
    assert(opened);
    for (uint8_t step = 1; step <= ROWS; step++) {
        write_step(store, step);
    }
    store_close(store);
    for (struct image *image = images; image < images + FILES; image++) {
        const int file = open(in_folder(image->name), O_RDONLY | O_CLOEXEC);
        const ssize_t size = read(file, image->data, IMAGE_MAX);
        assert(size > 0 && size < IMAGE_MAX);
        image->size = (size_t)size;
        close(file);
    }
}

static void put(int file, struct bytes data, size_t at)
{
    const bool done = data.size > 0 ? pwrite(file, data.data, data.size, (off_t)at) > 0
                                    : ftruncate(file, (off_t)at) == 0;
    assert(done);
}

static void write_files(struct reader *r)
{
    int files[FILES];
    for (int i = 0; i < FILES; i++) {
        files[i] = open(in_folder(images[i].name), O_WRONLY | O_CLOEXEC);
        put(files[i], bytes_of(images[i].data, images[i].size), 0);
        put(files[i], word(""), images[i].size);
    }
    for (int patches = 0; patches < PATCHES_MAX && read_left(r) > 0; patches++) {
        const uint32_t i = pick(r, FILES);
        const size_t page = images[i].first + read_u8(r) * images[i].step;
        const size_t at = (page + read_u16(r) % images[i].step) % (images[i].size - images[i].first);
        put(files[i], pick_bytes(r, UINT8_MAX), at);
    }
    for (int i = 0; i < FILES; i++) {
        close(files[i]);
    }
}

struct seen {
    uint64_t rows, entries, slot;
    uint8_t key[STORE_PAGE];
    size_t key_size;
};

static bool see_row(void *context, const struct lease_row *row)
{
    struct seen *seen = context;
    assert(seen->rows++ == 0 || bytes_compare(bytes_of(seen->key, seen->key_size), row->key) < 0);
    assert(row->key.size <= sizeof seen->key);
    memcpy(seen->key, row->key.data, row->key.size);
    seen->key_size = row->key.size;
    return true;
}

static bool see_entry(void *context, const struct paxos_entry *entry)
{
    struct seen *seen = context;
    assert(entry->slot > seen->slot);
    seen->slot = entry->slot;
    seen->entries++;
    return true;
}

static void see_fragment(void *context, const struct lease_row *row)
{
    char text[256];
    (void)context;
    lease_row_describe(row, text, sizeof text);
}

static void see_damage(void *context, const char *what)
{
    (void)context;
    assert(strlen(what) > 0);
}

static void inspect(struct store *store, bool untouched)
{
    struct seen seen = {.rows = 0};
    struct store_boot boot;
    bool intact = store_boot(store, &boot) == STORE_OK;
    assert(memchr(boot.identity.cell, 0, sizeof boot.identity.cell) != NULL);
    intact &= store_visit_rows(store, see_row, &seen) == STORE_OK;
    intact &= store_visit_log(store, 1, UINT64_MAX, UINT32_MAX, see_entry, &seen) == STORE_OK;
    intact &= store_visit_damage(store, see_damage, NULL) == 0;
    intact &= store_loss(store) == STORE_LOSS_NONE;
    store_visit_fragments(store, see_fragment, NULL);
    assert(!untouched || (intact && seen.rows == ROWS && seen.entries == ROWS));
    assert(!intact || seen.rows == boot.rows);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct reader r = reader_over(bytes_of(data, size));
    struct store *store = NULL;
    char detail[DETAIL_MAX];
    if (images[0].size == 0) {
        make_images();
    }
    write_files(&r);
    if (store_open(folder, STORE_INSPECT, &store, detail, sizeof detail) == STORE_OK) {
        inspect(store, /* untouched= */ size == 0);
        store_close(store);
    } else {
        assert(size > 0 && is_message(detail, sizeof detail));
    }
    return 0;
}
