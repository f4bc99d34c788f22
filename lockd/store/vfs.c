/* SPDX-License-Identifier: Apache-2.0
 *
 * vfs.c -- a VFS for SQLite that writes the WAL with few system calls.
 *
 * SQLite writes each frame of the WAL with two calls, one for its header of 24 bytes and one for
 * the page.  That is four calls for the smallest commit, and a hundred for a batch of many
 * commands.  A WAL checkpoint writes each page to the file, also with a call for each.
 *
 * Most of these writes are contiguous, and nothing relies on them before the next sync.  So
 * this VFS gathers them in a buffer, which it writes before any operation that needs them in
 * the file.
 *
 * Of the store's file it records checksums of all pages, for disk.c.
 *
 * A start reads the whole file twice, page by page.  For that, store_read_ahead() reads larger
 * blocks, into the buffer that otherwise gathers writes.
 *
 * Data that is in the buffer when the file is closed was never synced, and is dropped.  So
 * closing writes nothing, and the next start finds what it would find after a crash.
 *
 * Gathering is safe because a crash may drop or reorder unsynced writes anyway.  O_DIRECT for the
 * WAL, or a copy of the WAL in memory for WAL checkpoints, would gain less than 3 %.  Larger pages
 * would add bytes to small commits.
 */
#include "lockd/store/internal.h"

#include <stdlib.h>
#include <string.h>

enum {
    GATHER_BYTES = 64 * 1024, /* SQLite's Unix VFS writes less than 128 KiB at once. */
    READ_AHEAD = 0x6c6f636b,  /* Our own file controls; SQLite's have small numbers. */
};

/* An open file.  The file of the underlying VFS follows it in memory. */
struct gathering {
    sqlite3_file file;
    uint8_t *buffer;         /* Of GATHER_BYTES. */
    sqlite3_int64 at;        /* Offset of the buffer in the file. */
    size_t size;             /* Bytes in the buffer that aren't written yet. */
    size_t ahead;            /* While `size` is 0: bytes in the buffer that were read ahead. */
    sqlite3_int64 ahead_end; /* Read ahead up to this offset; 0: not at all. */
    bool is_wal;             /* Else it is the store's file. */
    struct page_sums sums; /* Of the store's file, not of the WAL. */
};

static sqlite3_vfs *real_vfs;
static sqlite3_vfs gather_vfs;

static sqlite3_file *real_of(sqlite3_file *file)
{
    return (sqlite3_file *)(void *)((struct gathering *)(void *)file + 1);
}

/* Writes the buffer.  Call this before an operation that needs its bytes in the file. */
static int flush_buffer(sqlite3_file *file, sqlite3_file **ret_real)
{
    struct gathering *g = (void *)file;
    sqlite3_file *real = real_of(file);
    const int size = (int)g->size;
    *ret_real = real;
    g->size = 0; /* After a failure too: nothing is retried. */
    return size == 0 ? SQLITE_OK : real->pMethods->xWrite(real, g->buffer, size, g->at);
}

/* ------------------------------------------------------------------ the file */

static void note_page(struct gathering *g, const void *data, int size, sqlite3_int64 at,
                      bool written)
{
    if (!g->is_wal) {
        page_sums_put(&g->sums, data, size, at, written);
    }
}

/* Takes at most a page. */
static int gather_piece(sqlite3_file *file, const void *data, int size, sqlite3_int64 at)
{
    struct gathering *g = (void *)file;
    const size_t bytes = (size_t)size;
    sqlite3_file *real;
    if (at != g->at + (sqlite3_int64)g->size || bytes > GATHER_BYTES - g->size) {
        const int rc = flush_buffer(file, &real);
        if (rc != SQLITE_OK) {
            return rc;
        }
        g->at = at;
    }
    g->ahead = 0;
    memcpy(g->buffer + g->size, data, bytes);
    g->size += bytes;
    note_page(g, data, size, at, /* written= */ true);
    return SQLITE_OK;
}

/* SQLite writes at most a page at once, but doesn't promise that. */
static int gather_write(sqlite3_file *file, const void *data, int size, sqlite3_int64 at)
{
    int rc = SQLITE_OK;
    for (int done = 0; done < size && rc == SQLITE_OK; done += STORE_PAGE) {
        const int piece = size - done < STORE_PAGE ? size - done : STORE_PAGE;
        rc = gather_piece(file, (const uint8_t *)data + done, piece, at + done);
    }
    return rc;
}

static int gather_close(sqlite3_file *file)
{
    struct gathering *g = (void *)file;
    free(g->buffer);
    free(g->sums.sum);
    return real_of(file)->pMethods->xClose(real_of(file));
}

/* Reads the block around the requested bytes.  False: that failed.  The caller then reads only
 * what was requested, because the failure may concern other pages of the block. */
static bool read_ahead(struct gathering *g, sqlite3_file *real, int size, sqlite3_int64 at)
{
    const sqlite3_int64 block = at - at % GATHER_BYTES;
    const sqlite3_int64 left = g->ahead_end - block;
    const int bytes = left < GATHER_BYTES ? (int)left : GATHER_BYTES;
    g->ahead = 0;
    if (at + size > block + bytes ||
        real->pMethods->xRead(real, g->buffer, bytes, block) != SQLITE_OK) {
        return false;
    }
    g->at = block;
    g->ahead = (size_t)bytes;
    return true;
}

/* Reads bytes that end in or before those that aren't written yet.  A commit leaves the end of
 * its last frame there, and writing that could make a read fail on a full disk. */
static int read_up_to_buffer(struct gathering *g, uint8_t *data, int size, sqlite3_int64 at)
{
    sqlite3_file *real = real_of(&g->file);
    const int written = at >= g->at ? 0 : at + size <= g->at ? size : (int)(g->at - at);
    if (written < size) {
        memcpy(data + written, g->buffer + (at + written - g->at), (size_t)(size - written));
    }
    return written == 0 ? SQLITE_OK : real->pMethods->xRead(real, data, written, at);
}

/* Reads from the buffer, if that has the data, or from the file. */
static int read_through(sqlite3_file *file, void *data, int size, sqlite3_int64 at)
{
    struct gathering *g = (void *)file;
    if (g->size > 0 && at + size <= g->at + (sqlite3_int64)g->size) {
        return read_up_to_buffer(g, data, size, at);
    }
    sqlite3_file *real;
    const int rc = flush_buffer(file, &real);
    if (rc != SQLITE_OK) {
        return rc;
    }
    const bool buffered = at >= g->at && at + size <= g->at + (sqlite3_int64)g->ahead;
    if (buffered || (g->ahead_end > 0 && read_ahead(g, real, size, at))) {
        memcpy(data, g->buffer + (at - g->at), (size_t)size);
        return SQLITE_OK;
    }
    return real->pMethods->xRead(real, data, size, at);
}

static int gather_read(sqlite3_file *file, void *data, int size, sqlite3_int64 at)
{
    const int rc = read_through(file, data, size, at);
    if (rc == SQLITE_OK) {
        note_page((void *)file, data, size, at, /* written= */ false);
    }
    return rc;
}

static int gather_truncate(sqlite3_file *file, sqlite3_int64 size)
{
    sqlite3_file *real;
    const int rc = flush_buffer(file, &real);
    return rc != SQLITE_OK ? rc : real->pMethods->xTruncate(real, size);
}

static int gather_sync(sqlite3_file *file, int flags)
{
    sqlite3_file *real;
    const int rc = flush_buffer(file, &real);
    return rc != SQLITE_OK ? rc : real->pMethods->xSync(real, flags);
}

static int gather_size(sqlite3_file *file, sqlite3_int64 *ret_size)
{
    sqlite3_file *real;
    const int rc = flush_buffer(file, &real);
    return rc != SQLITE_OK ? rc : real->pMethods->xFileSize(real, ret_size);
}

static int gather_lock(sqlite3_file *file, int level)
{
    return real_of(file)->pMethods->xLock(real_of(file), level);
}

static int gather_unlock(sqlite3_file *file, int level)
{
    return real_of(file)->pMethods->xUnlock(real_of(file), level);
}

static int gather_reserved(sqlite3_file *file, int *ret_reserved)
{
    return real_of(file)->pMethods->xCheckReservedLock(real_of(file), ret_reserved);
}

static int gather_control(sqlite3_file *file, int op, void *argument)
{
    struct gathering *g = (void *)file;
    if (op == READ_AHEAD) {
        const bool *on = argument;
        g->ahead = 0;
        g->ahead_end = 0;
        return *on ? gather_size(file, &g->ahead_end) : SQLITE_OK;
    }
    if (op == STORE_PAGE_SUMS) {
        *(struct page_sums **)argument = &g->sums;
        return SQLITE_OK;
    }
    return real_of(file)->pMethods->xFileControl(real_of(file), op, argument);
}

static int gather_sector(sqlite3_file *file)
{
    return real_of(file)->pMethods->xSectorSize(real_of(file));
}

static int gather_characteristics(sqlite3_file *file)
{
    return real_of(file)->pMethods->xDeviceCharacteristics(real_of(file));
}

static const sqlite3_io_methods gather_methods = {
    .iVersion = 1,
    .xClose = gather_close,
    .xRead = gather_read,
    .xWrite = gather_write,
    .xTruncate = gather_truncate,
    .xSync = gather_sync,
    .xFileSize = gather_size,
    .xLock = gather_lock,
    .xUnlock = gather_unlock,
    .xCheckReservedLock = gather_reserved,
    .xFileControl = gather_control,
    .xSectorSize = gather_sector,
    .xDeviceCharacteristics = gather_characteristics,
};

/* ------------------------------------------------------------------- the VFS */

static int gather_open(sqlite3_vfs *vfs, const char *name, sqlite3_file *file, int flags,
                       int *ret_flags)
{
    (void)vfs;
    const bool is_wal = (flags & SQLITE_OPEN_WAL) != 0;
    if (!is_wal && (flags & SQLITE_OPEN_MAIN_DB) == 0) {
        return real_vfs->xOpen(real_vfs, name, file, flags, ret_flags);
    }
    struct gathering *g = (void *)file;
    *g = (struct gathering){.buffer = malloc(GATHER_BYTES), .is_wal = is_wal};
    int rc = SQLITE_NOMEM;
    if (g->buffer != NULL) {
        rc = real_vfs->xOpen(real_vfs, name, real_of(file), flags, ret_flags);
    }
    if (rc != SQLITE_OK) {
        free(g->buffer);
        return rc;
    }
    g->file.pMethods = &gather_methods;
    return SQLITE_OK;
}

void store_read_ahead(struct store *store, bool on)
{
    /* If this fails, pages are read one by one. */
    (void)sqlite3_file_control(store->db, "main", READ_AHEAD, &on);
}

static void register_vfs(void)
{
    real_vfs = sqlite3_vfs_find(/* the default */ NULL);
    gather_vfs = *real_vfs;
    gather_vfs.pNext = NULL;
    gather_vfs.zName = "gather";
    gather_vfs.szOsFile += (int)sizeof(struct gathering);
    gather_vfs.xOpen = gather_open;
    sqlite3_vfs_register(&gather_vfs, /* makeDflt= */ 0);
}

const char *store_vfs_name(void)
{
    sqlite3_mutex *mutex = sqlite3_mutex_alloc(SQLITE_MUTEX_STATIC_APP1);
    sqlite3_mutex_enter(mutex);
    if (real_vfs == NULL) {
        register_vfs();
    }
    sqlite3_mutex_leave(mutex);
    return gather_vfs.zName;
}
