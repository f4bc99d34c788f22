/* SPDX-License-Identifier: Apache-2.0
 *
 * wal.c -- tells damage in the WAL from a torn tail.
 *
 * SQLite's recovery reads frames as long as their chained checksums match.  It takes the first
 * mismatch for the end of what was written before a crash.  That is right for the transaction
 * that was being written.  But a flipped bit in the middle looks the same, and everything after
 * it would be lost silently, including promises and votes that others rely on
 * ("Protocol-Aware Recovery for Consensus-Based Storage", FAST 2018).
 *
 * The store syncs every transaction before the next one begins.  So after a crash, at most one
 * transaction has frames after the first bad one.  If two have, the first of them was synced
 * and acknowledged, and the store is damaged.  Damage in the very last transaction looks like a
 * crash here; witness.c detects it.
 *
 *     header: u32 magic, version, page size, sequence, salt 1, salt 2, sum, sum
 *     frame:  u32 page number, pages of the file after a commit or 0,
 *             salt 1, salt 2, sum, sum; then the page
 *
 * Formats and checksums: SQLite's file format, section 4.
 */
#include "lockd/store/internal.h"

#include "paxos/base/min_max.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum {
    ATOMIC_BYTES = 512,     /* An aligned block that a disk writes completely or not at all. */
    WAL_MAGIC = 0x377f0682, /* The lowest bit set: checksums over big-endian words. */
    WAL_VERSION = 3007000,
};

struct sums {
    uint32_t a, b;
};

struct scan {
    int fd;
    bool big_endian;
    struct wal_scan found;
    struct sums chain;     /* Checksum up to the last good frame. */
    bool broken;           /* A bad frame was found. */
    uint32_t transactions; /* Transactions that ended after the bad frame. */
    uint32_t format;       /* In the newest file header before the bad frame; 0: none. */
    uint32_t format_next;  /* In the newest file header so far; 0: none. */
    bool padded;           /* The next frame only fills the sector after a commit. */
    uint8_t frame[WAL_FRAME];
};

static uint32_t word(const uint8_t *at, bool big_endian)
{
    return big_endian
               ? (uint32_t)at[0] << 24 | (uint32_t)at[1] << 16 | (uint32_t)at[2] << 8 | at[3]
               : (uint32_t)at[3] << 24 | (uint32_t)at[2] << 16 | (uint32_t)at[1] << 8 | at[0];
}

static uint64_t salt_at(const uint8_t *at)
{
    return (uint64_t)word(at, true) << 32 | word(at + 4, true);
}

off_t wal_frame_at(uint32_t frame)
{
    return WAL_HEADER + (off_t)(frame - 1) * WAL_FRAME;
}

bool wal_read_salt(int fd, uint64_t *ret_salt)
{
    uint8_t header[WAL_HEADER] = {0};
    const bool read = pread(fd, header, sizeof(header), 0) == WAL_HEADER;
    *ret_salt = salt_at(header + 16);
    return read && word(header + 4, true) == WAL_VERSION;
}

uint32_t wal_frame_page(int fd, uint32_t frame, uint64_t salt)
{
    uint8_t header[WAL_FRAME_HEADER];
    return pread(fd, header, sizeof(header), wal_frame_at(frame)) == WAL_FRAME_HEADER &&
                   salt_at(header + 8) == salt
               ? word(header, true)
               : 0;
}

static struct sums sum_on(struct sums sums, const uint8_t *data, size_t size, bool big_endian)
{
    assert(size % 8 == 0);
    for (size_t i = 0; i < size; i += 8) {
        sums.a += word(data + i, big_endian) + sums.b;
        sums.b += word(data + i + 4, big_endian) + sums.a;
    }
    return sums;
}

static bool sums_match(struct sums sums, const uint8_t *at)
{
    return sums.a == word(at, true) && sums.b == word(at + 4, true);
}

/* Reads the frame at `at`.  False: there is none, or it is incomplete. */
static bool next_frame(struct scan *scan, off_t at, int *ret_errno)
{
    const ssize_t count = pread(scan->fd, scan->frame, WAL_FRAME, at);
    *ret_errno = count < 0 ? errno : 0;
    return count == WAL_FRAME;
}

/* Is the frame's header, up to the salts, in one atomic block?  If it is in two, one of them
 * may be left from an older frame, and together they would be a header that was never
 * written. */
static bool is_header_atomic(off_t at)
{
    return at % ATOMIC_BYTES <= ATOMIC_BYTES - 16;
}

/* Page 1 begins with the file's header, which has the format number.  It counts once its
 * transaction is complete. */
static void read_format(struct scan *scan)
{
    const uint8_t *frame = scan->frame;
    if (word(frame, true) == 1) {
        scan->format_next = word(frame + WAL_FRAME_HEADER + STORE_USER_VERSION, true);
    }
    if (word(frame + 4, true) != 0) {
        scan->format = scan->format_next;
    }
}

/* SQLite fills the sector after a commit with copies of its last frame (psow=0 in sqlite.c).
 * One copy is enough, because a frame is longer than a sector.  Only its part in that sector is
 * synced with the commit, so the rest may be lost without any damage. */
static void step_frame(struct scan *scan, off_t end)
{
    const uint8_t *frame = scan->frame;
    const bool ours = salt_at(frame + 8) == scan->found.salt;
    if (!scan->broken) {
        scan->chain = sum_on(scan->chain, frame, 8, scan->big_endian);
        scan->chain =
            sum_on(scan->chain, frame + WAL_FRAME_HEADER, STORE_PAGE, scan->big_endian);
        scan->broken = !ours || !sums_match(scan->chain, frame + 16);
    }
    if (!scan->broken) {
        read_format(scan);
    }
    const bool reliable = !scan->broken || is_header_atomic(end - WAL_FRAME);
    const bool commit = ours && reliable && word(frame + 4, true) != 0 && !scan->padded;
    if (scan->broken && commit) {
        scan->transactions++;
    }
    if (commit) {
        scan->found.frames_behind = (uint32_t)((end - WAL_HEADER) / WAL_FRAME);
        scan->found.frames = scan->broken ? scan->found.frames : scan->found.frames_behind;
    }
    scan->padded = commit && end % WAL_SECTOR != 0;
}

/* Reads the header.  False: it is damaged. */
static bool begin_scan(struct scan *scan, const uint8_t *header)
{
    const uint32_t magic = word(header, true);
    scan->big_endian = (magic & 1) != 0;
    scan->found.salt = salt_at(header + 16);
    scan->chain = sum_on((struct sums){0, 0}, header, 24, scan->big_endian);
    return (magic & ~UINT32_C(1)) == WAL_MAGIC && word(header + 4, true) == WAL_VERSION &&
           word(header + 8, true) == STORE_PAGE && sums_match(scan->chain, header + 24);
}

enum store_rc store_scan_wal(struct store *store, struct wal_scan *ret_scan)
{
    static const uint8_t zeros[WAL_HEADER];
    uint8_t header[WAL_HEADER + WAL_FRAME_HEADER] = {0};
    struct scan scan = {.fd = store->wal_file};
    *ret_scan = scan.found;
    const ssize_t count = scan.fd < 0 ? 0 : pread(scan.fd, header, sizeof(header), 0);
    if (count < 0) {
        return store_fail(store, STORE_IO, "%s-wal: %s", store->path, strerror(errno));
    }
    if (count < WAL_HEADER || memcmp(header, zeros, sizeof(zeros)) == 0) {
        return STORE_OK; /* The WAL was never written. */
    }
    scan.found.has_header = begin_scan(&scan, header);
    if (!scan.found.has_header) {
        scan.broken = true;
        scan.found.salt = salt_at(header + WAL_HEADER + 8); /* Of the first frame. */
    }
    int error = 0;
    for (off_t at = WAL_HEADER; next_frame(&scan, at, &error); at += WAL_FRAME) {
        step_frame(&scan, at + WAL_FRAME);
    }
    *ret_scan = scan.found;
    if (error != 0) {
        return store_fail(store, STORE_IO, "%s-wal: %s", store->path, strerror(error));
    }
    if (!scan.found.has_header) {
        return store_fail(store, STORE_DAMAGED, "%s-wal: the header is damaged", store->path);
    }
    if (scan.transactions > 1) {
        return store_fail(store, STORE_DAMAGED,
                          "%s-wal: damaged before acknowledged transactions", store->path);
    }
    return scan.format == 0 ? STORE_OK : store_check_format(store, scan.format);
}

/* -------------------------------------------------------------------- renewal */

static bool copy_up_to(int from, int to, uint64_t size)
{
    uint8_t bytes[64 * 1024];
    for (off_t at = 0;;) {
        const ssize_t count = pread(from, bytes, min_of(sizeof(bytes), size - (uint64_t)at), at);
        if (count <= 0) {
            return count == 0;
        }
        for (ssize_t done = 0; done < count;) {
            const ssize_t written = pwrite(to, bytes + done, (size_t)(count - done), at + done);
            if (written < 0) {
                return false;
            }
            done += written;
        }
        at += count;
    }
}

bool store_copy_file(const struct store *store, int from, uint64_t size, const char *name)
{
    char temporary[64];
    snprintf(temporary, sizeof(temporary), "%s.new", name);
    (void)unlinkat(store->dir, temporary, 0); /* Left by an interrupted copy. */
    const int to = openat(store->dir, temporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (to < 0) {
        return false;
    }
    const bool good = (from < 0 || copy_up_to(from, to, size)) && fsync(to) == 0;
    const int error = errno;
    close(to);
    errno = error;
    return good && renameat(store->dir, temporary, store->dir, name) == 0 &&
           fsync(store->dir) == 0;
}

enum store_rc store_renew_wal(struct store *store)
{
    /* One more frame may fill the last commit's sector. */
    const uint64_t size = (uint64_t)wal_frame_at(store->wal.frames + 2);
    const int fd = store_copy_file(store, store->wal_file, size, STORE_WAL)
                       ? open(store->wal_path, O_RDONLY | O_CREAT | O_CLOEXEC, 0600)
                       : -1;
    if (fd < 0) {
        return store_fail(store, STORE_IO, "%s-wal: it can't be written: %s", store->path,
                          strerror(errno));
    }
    if (store->wal_file >= 0) {
        close(store->wal_file);
    }
    store->wal_file = fd;
    return STORE_OK;
}
