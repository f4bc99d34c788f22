/* SPDX-License-Identifier: Apache-2.0
 *
 * disk.c -- compares the file on the disk with what SQLite has read and written.
 *
 * A search for damage is useless if a cache answers it, and harmful if it fills the kernel's
 * cache with pages that no request needs.  So this one reads past it, with O_DIRECT.  A
 * checksum for each page, kept in memory, shows whether the disk still has the page.
 *
 *     the disk has it                --> next page
 *     only the kernel's cache has it --> write it again, so that the disk uses another sector
 *     neither has it                 --> write again what only this replica has, from SQLite's
 *                                        cache, and search all rows for what is lost
 *
 * Only WAL checkpoints write to the file, on the same thread, and each syncs it at its end.  So
 * between two of them the disk must have every page as it was last written.
 *
 * The checksums take up to 3 MiB of memory for each GiB of the file.
 */
#include "lockd/store/internal.h"

#include "paxos/base/hash.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum {
    BLOCK_BYTES = 64 * 1024, /* One request to the disk. */
    BLOCK_PAGES = BLOCK_BYTES / STORE_PAGE,
};

/* ------------------------------------------------------------------ checksums */

/* Never 0, which stands for a page that was neither read nor written yet. */
static uint64_t sum_of(const void *page)
{
    return hash64(page, STORE_PAGE) | 1;
}

/* Makes room for this page.  False: out of memory. */
static bool reserve_sum(struct page_sums *sums, uint64_t page)
{
    if (page < sums->count) {
        return true;
    }
    const size_t count = (size_t)(page + page / 2 + 64);
    uint64_t *grown = realloc(sums->sum, count * sizeof(*grown));
    if (grown == NULL) {
        return false;
    }
    memset(grown + sums->count, 0, (count - sums->count) * sizeof(*grown));
    sums->sum = grown;
    sums->count = count;
    return true;
}

void page_sums_put(struct page_sums *sums, const void *data, int size, sqlite3_int64 at,
                   bool written)
{
    const uint64_t page = (uint64_t)at / STORE_PAGE;
    /* Without memory for its checksum, a page isn't checked. */
    if (size == STORE_PAGE && reserve_sum(sums, page) && (written || sums->sum[page] == 0)) {
        sums->sum[page] = sum_of(data);
    }
}

/* -------------------------------------------------------------------- the disk */

enum store_rc store_open_disk(struct store *store)
{
    const int flags = O_RDONLY | O_CLOEXEC;
    store->disk = openat(store->dir, STORE_FILE, flags | O_DIRECT);
    if (store->disk < 0 && errno == EINVAL) {
        store->disk = openat(store->dir, STORE_FILE, flags); /* Such as an old tmpfs. */
    }
    store->disk_block = aligned_alloc(STORE_PAGE, BLOCK_BYTES);
    return store->disk >= 0 && store->disk_block != NULL
               ? STORE_OK
               : store_fail(store, STORE_IO, "%s: %s", store->path, strerror(errno));
}

void store_close_disk(struct store *store)
{
    if (store->disk >= 0) {
        close(store->disk);
    }
    free(store->disk_block);
}

static bool disk_has(const struct store *store, uint64_t page, uint64_t sum)
{
    return pread(store->disk, store->disk_block, STORE_PAGE, (off_t)(page * STORE_PAGE)) ==
               STORE_PAGE &&
           sum_of(store->disk_block) == sum;
}

/* Writes the page again if the kernel's cache still has it.  `*ret_lost`: it doesn't.  A disk
 * that doesn't keep what it has just written has failed. */
static enum store_rc rewrite_page(struct store *store, uint64_t page, uint64_t sum,
                                  bool *ret_lost)
{
    sqlite3_file *file = NULL;
    (void)sqlite3_file_control(store->db, "main", SQLITE_FCNTL_FILE_POINTER, &file);
    const sqlite3_int64 at = (sqlite3_int64)page * STORE_PAGE;
    uint8_t data[STORE_PAGE];
    *ret_lost =
        file->pMethods->xRead(file, data, STORE_PAGE, at) != SQLITE_OK || sum_of(data) != sum;
    if (!*ret_lost && (file->pMethods->xWrite(file, data, STORE_PAGE, at) != SQLITE_OK ||
                       file->pMethods->xSync(file, SQLITE_SYNC_NORMAL) != SQLITE_OK ||
                       !disk_has(store, page, sum))) {
        store->failed = true;
        return store_fail(store, STORE_IO, "%s: the disk has lost page %llu and can't store it",
                          store->path, (unsigned long long)page + 1);
    }
    return STORE_OK;
}

/* Changes the checksums twice, because SQLite doesn't write a row that stays the same.  A vote's
 * checksum also changes its size, or SQLite would write only the page that holds the checksum. */
static bool write_twice(struct store *store, enum store_stmt which)
{
    const bool changed = store_run(store, which);
    return changed && store_run(store, which);
}

/* A failure is left to the scrubber, which finds the damage and reports it. */
void store_cache_votes(struct store *store)
{
    store_bind_u64(store, STMT_VOTES_TOUCH, 1, store->chosen_mark);
    if (!store_run(store, STMT_VOTES_TOUCH)) {
        (void)sqlite3_reset(store->stmt[STMT_VOTES_TOUCH]);
    }
}

enum store_rc store_rewrite_own(struct store *store)
{
    if (!store_has_room(store)) {
        return STORE_OK;
    }
    store_bind_u64(store, STMT_VOTES_FLIP, 1, store->chosen_mark);
    if (!store_run(store, STMT_BEGIN) || !write_twice(store, STMT_META_FLIP) ||
        !write_twice(store, STMT_VOTES_FLIP) || !store_run(store, STMT_COMMIT)) {
        store->failed = true;
        return store_fail_sqlite(store, "writing votes again");
    }
    return store_restart_wal(store, /* truncate= */ false);
}

/* Handles a page that the disk may have lost. */
static enum store_rc check_page(struct store *store, uint64_t page, struct page_sums *sums,
                                struct store_scrub *scrub, bool *ret_lost)
{
    bool lost = false;
    if (disk_has(store, page, sums->sum[page])) {
        return STORE_OK; /* Only another page of its block can't be read. */
    }
    enum store_rc rc = rewrite_page(store, page, sums->sum[page], &lost);
    if (rc == STORE_OK && lost) {
        *ret_lost = true; /* Even after a rewrite, which may have copied the damage. */
        rc = store_rewrite_own(store);
        lost = rc == STORE_OK && !disk_has(store, page, sums->sum[page]);
    }
    if (rc == STORE_OK && lost) {
        sums->sum[page] = 0; /* Its rows are searched once, and not in SQLite's cache. */
        (void)sqlite3_db_release_memory(store->db);
    } else if (rc == STORE_OK) {
        scrub->found = true;
        snprintf(scrub->what, sizeof(scrub->what), "page %llu of the file, written again",
                 (unsigned long long)page + 1);
    }
    return rc;
}

enum store_rc store_check_disk(struct store *store, struct store_scrub *scrub, bool *ret_lost)
{
    if (store->failed) {
        return STORE_IO;
    }
    struct page_sums *sums = NULL;
    (void)sqlite3_file_control(store->db, "main", STORE_PAGE_SUMS, &sums);
    const uint64_t first = store->scrub.page;
    const ssize_t count =
        pread(store->disk, store->disk_block, BLOCK_BYTES, (off_t)(first * STORE_PAGE));
    uint32_t suspects = 0;
    for (uint32_t i = 0; i < BLOCK_PAGES && first + i < sums->count; i++) {
        const uint64_t sum = sums->sum[first + i];
        const uint8_t *page = store->disk_block + (size_t)i * STORE_PAGE;
        const bool read = count >= (ssize_t)(i + 1) * STORE_PAGE;
        suspects |= (uint32_t)(sum != 0 && (!read || sum_of(page) != sum)) << i;
    }
    enum store_rc rc = STORE_OK;
    for (uint32_t i = 0; i < BLOCK_PAGES && rc == STORE_OK; i++) {
        if ((suspects >> i & 1) != 0) {
            rc = check_page(store, first + i, sums, scrub, ret_lost);
        }
    }
    const bool end = count >= 0 && count < BLOCK_BYTES;
    store->scrub.page = end ? 0 : first + BLOCK_PAGES;
    store->scrub.rounds += end && !*ret_lost; /* Else the search of all rows belongs to it. */
    return rc;
}
