/* SPDX-License-Identifier: Apache-2.0
 *
 * drive.c -- see drive.h.
 *
 * A write changes `cache` at once, and is added to the file's list of operations.  A sync
 * applies the list to `durable`, which has the contents of the disk.  A failed sync drops the
 * list without applying it, because the kernel then marks those pages as clean.
 */
#include "tests/unit/lockd/store/drive.h"

#include <errno.h>
#include <fcntl.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

enum {
    FILES_MAX = 8,
    PATH_BYTES = 512,
    ATOMIC_BYTES = 512,  /* A disk writes such a block completely or not at all. */
    SECTOR_BYTES = 4096, /* The sector size that SQLite's Unix VFS assumes. */
};

struct image {
    uint8_t *data;
    size_t size, capacity;
};

struct op {
    bool truncate;
    size_t at, size;
    uint8_t *data;
};

struct file {
    char path[PATH_BYTES]; /* "": this entry is free. */
    struct image cache, durable;
    struct op *ops;
    size_t ops_count, ops_capacity;
    size_t lost; /* A page that can't be read from the disk, counted from 1; 0: none. */
    bool dirty;  /* The file system has other contents. */
    ino_t inode; /* Of the real file; 0: there is none yet. */
    int open;    /* How often SQLite has it open. */
};

struct drive {
    struct drive *next;
    char folder[PATH_BYTES];
    struct file files[FILES_MAX];
    enum drive_mode mode;
    long fail_at, calls, syncs, reads;
    uint64_t limit;
    bool was_full; /* Since the last drive_begin(). */
};

struct open_file {
    sqlite3_file base;
    struct drive *drive;
    struct file *file;
    bool overwrites_safely; /* SQLite's psow. */
};

static struct drive *drives;
static sqlite3_vfs *real_vfs;

static void *must(void *memory)
{
    if (memory == NULL) {
        abort();
    }
    return memory;
}

/* ------------------------------------------------------------------- images */

static void resize(struct image *image, size_t size)
{
    if (size > image->capacity) {
        image->capacity = 2 * size;
        image->data = must(realloc(image->data, image->capacity));
    }
    if (size > image->size) {
        memset(image->data + image->size, 0, size - image->size);
    }
    image->size = size;
}

static void overwrite(struct image *image, size_t at, const void *data, size_t size)
{
    if (at + size > image->size) {
        resize(image, at + size);
    }
    memcpy(image->data + at, data, size);
}

static void copy_image(struct image *to, const struct image *from)
{
    resize(to, from->size);
    if (from->size > 0) {
        memcpy(to->data, from->data, from->size);
    }
}

/* -------------------------------------------------------------------- files */

static void drop_ops(struct file *file)
{
    for (size_t i = 0; i < file->ops_count; i++) {
        free(file->ops[i].data);
    }
    file->ops_count = 0;
}

static void drop_file(struct file *file)
{
    drop_ops(file);
    free(file->ops);
    free(file->cache.data);
    free(file->durable.data);
    memset(file, 0, sizeof(*file));
}

static ino_t inode_of(const char *path)
{
    struct stat stat_of;
    return stat(path, &stat_of) == 0 ? stat_of.st_ino : 0;
}

static void read_in(struct file *file)
{
    FILE *in = fopen(file->path, "rb");
    if (in == NULL) {
        file->dirty = true;
        return;
    }
    fseek(in, 0, SEEK_END);
    resize(&file->durable, (size_t)ftell(in));
    rewind(in);
    if (file->durable.size > 0 && fread(file->durable.data, file->durable.size, 1, in) != 1) {
        abort();
    }
    fclose(in);
    file->inode = inode_of(file->path);
    copy_image(&file->cache, &file->durable);
}

/* Was the real file replaced or deleted without the drive? */
static bool was_replaced(const struct file *file)
{
    return file->inode != 0 && inode_of(file->path) != file->inode;
}

static void write_out(struct file *file)
{
    if (!file->dirty || was_replaced(file)) {
        return;
    }
    FILE *out = must(fopen(file->path, "wb"));
    if (file->cache.size > 0 && fwrite(file->cache.data, file->cache.size, 1, out) != 1) {
        abort();
    }
    if (fclose(out) != 0) {
        abort();
    }
    file->inode = inode_of(file->path);
    file->dirty = false;
}

/* Reads the file again if it was replaced.  The new one was synced before it got the name. */
static void refresh(struct file *file)
{
    if (was_replaced(file)) {
        drop_ops(file);
        resize(&file->cache, 0);
        resize(&file->durable, 0);
        file->dirty = false;
        file->inode = 0;
        read_in(file);
    }
}

static struct file *find_file(struct drive *drive, const char *path)
{
    for (int i = 0; i < FILES_MAX; i++) {
        if (strcmp(drive->files[i].path, path) == 0) {
            return &drive->files[i];
        }
    }
    return NULL;
}

static struct file *file_of(struct drive *drive, const char *path)
{
    struct file *file = find_file(drive, path);
    if (file == NULL) {
        file = must(find_file(drive, ""));
        snprintf(file->path, sizeof(file->path), "%s", path);
        read_in(file);
    }
    refresh(file);
    return file;
}

static void push_op(struct file *file, bool truncate, size_t at, const void *data, size_t size)
{
    if (file->ops_count == file->ops_capacity) {
        file->ops_capacity = 2 * file->ops_capacity + 16;
        file->ops = must(realloc(file->ops, file->ops_capacity * sizeof(*file->ops)));
    }
    struct op *op = &file->ops[file->ops_count++];
    *op = (struct op){.truncate = truncate, .at = at, .size = size};
    if (size > 0) {
        op->data = must(malloc(size));
        memcpy(op->data, data, size);
    }
}

/* Applies an operation to the disk.  With `rng`, only random blocks of a write. */
static void apply(struct file *file, const struct op *op, struct rng *rng)
{
    if (op->truncate) {
        resize(&file->durable, op->at);
        return;
    }
    for (size_t done = 0; done < op->size;) {
        const size_t in_sector = ATOMIC_BYTES - (op->at + done) % ATOMIC_BYTES;
        const size_t left = op->size - done;
        const size_t piece = in_sector < left ? in_sector : left;
        if (rng == NULL || rng_below(rng, 2) == 0) {
            overwrite(&file->durable, op->at + done, op->data + done, piece);
            file->lost = (op->at + done) / SECTOR_BYTES + 1 == file->lost ? 0 : file->lost;
        }
        done += piece;
    }
}

static void apply_all(struct file *file, struct rng *rng)
{
    for (size_t i = 0; i < file->ops_count; i++) {
        apply(file, &file->ops[i], rng);
    }
    drop_ops(file);
}

/* ------------------------------------------------------------------- drives */

struct drive *drive_new(const char *folder)
{
    struct drive *drive = must(calloc(1, sizeof(*drive)));
    snprintf(drive->folder, sizeof(drive->folder), "%s/", folder);
    drive->limit = UINT64_MAX;
    drive->next = drives;
    drives = drive;
    return drive;
}

void drive_free(struct drive *drive)
{
    if (drive == NULL) {
        return;
    }
    drive_forget(drive);
    struct drive **at = &drives;
    while (*at != drive) {
        at = &(*at)->next;
    }
    *at = drive->next;
    free(drive);
}

void drive_forget(struct drive *drive)
{
    for (int i = 0; i < FILES_MAX; i++) {
        drop_file(&drive->files[i]);
    }
}

void drive_begin(struct drive *drive, enum drive_mode mode, long at)
{
    drive->mode = mode;
    drive->fail_at = at;
    drive->calls = 0;
    drive->syncs = 0;
    drive->reads = 0;
    drive->was_full = false;
}

long drive_calls(const struct drive *drive)
{
    return drive->calls;
}

bool drive_hit(const struct drive *drive)
{
    const long count = drive->mode == DRIVE_CANT_READ   ? drive->reads
                       : drive->mode == DRIVE_CANT_SYNC ? drive->syncs
                                                        : drive->calls;
    return drive->was_full || (drive->mode != DRIVE_GOOD && count >= drive->fail_at);
}

void drive_limit(struct drive *drive, uint64_t bytes)
{
    drive->limit = bytes;
}

uint64_t drive_used(const struct drive *drive)
{
    uint64_t used = 0;
    for (int i = 0; i < FILES_MAX; i++) {
        used += drive->files[i].cache.size;
    }
    return used;
}

uint64_t drive_room(const struct drive *drive)
{
    const uint64_t used = drive_used(drive);
    return drive->limit > used ? drive->limit - used : 0;
}

/* Returns the number of a sector that was being written, or 0. */
static size_t torn_sector(const struct file *file, struct rng *rng)
{
    if (file->ops_count == 0) {
        return 0;
    }
    const struct op *op = &file->ops[rng_below(rng, file->ops_count)];
    return op->size == 0 ? 0 : (op->at + rng_below(rng, op->size)) / SECTOR_BYTES;
}

static void tear(struct file *file, size_t sector)
{
    const size_t at = sector * SECTOR_BYTES;
    if (at > 0 && at < file->durable.size) {
        const size_t left = file->durable.size - at;
        memset(file->durable.data + at, 0xa5, left < SECTOR_BYTES ? left : SECTOR_BYTES);
    }
}

void drive_cut(struct drive *drive, struct rng *rng, enum drive_keep keep)
{
    for (int i = 0; i < FILES_MAX; i++) {
        struct file *file = &drive->files[i];
        if (file->path[0] == '\0') {
            continue;
        }
        refresh(file);
        if (file->inode == 0) { /* It was deleted, and that was synced. */
            drop_file(file);
            continue;
        }
        const size_t torn = keep == DRIVE_KEEP_TORN ? torn_sector(file, rng) : 0;
        if (keep != DRIVE_KEEP_NONE) {
            apply_all(file, keep == DRIVE_KEEP_ALL ? NULL : rng);
        }
        tear(file, torn);
        drop_ops(file);
        copy_image(&file->cache, &file->durable);
        file->dirty = true;
        write_out(file);
    }
    drive_begin(drive, DRIVE_GOOD, 0);
}

static struct file *named(const struct drive *drive, const char *name)
{
    const size_t length = strlen(drive->folder);
    for (int i = 0; i < FILES_MAX; i++) {
        const struct file *file = &drive->files[i];
        if (file->path[0] != '\0' && strcmp(file->path + length, name) == 0) {
            return (struct file *)(uintptr_t)file;
        }
    }
    return NULL;
}

const uint8_t *drive_read_disk(const struct drive *drive, const char *name, size_t *ret_size)
{
    const struct file *file = named(drive, name);
    if (file == NULL) {
        return NULL;
    }
    *ret_size = file->durable.size;
    return file->durable.data;
}

void drive_damage(struct drive *drive, const char *name, size_t at, const void *data,
                  size_t size)
{
    struct file *file = must(named(drive, name));
    overwrite(&file->durable, at, data, size);
    if (at + size <=
        file->cache.size) { /* Else the file was truncated, which the next sync will apply. */
        overwrite(&file->cache, at, data, size);
    }
    struct stat before;
    const bool exists = stat(file->path, &before) == 0;
    file->dirty = true;
    write_out(file);
    if (exists) { /* A fault of the disk doesn't change the file's time. */
        (void)utimensat(AT_FDCWD, file->path,
                        (struct timespec[]){before.st_atim, before.st_mtim}, 0);
    }
}

void drive_lose_page(struct drive *drive, const char *name, size_t page)
{
    struct file *file = must(named(drive, name));
    file->lost = page;
    memset(file->durable.data + (page - 1) * SECTOR_BYTES, 0, SECTOR_BYTES);
}

/* Finds the file that a drive has open under this descriptor. */
static const struct file *file_of_fd(int fd)
{
    struct stat stat_of;
    if (drives == NULL || fstat(fd, &stat_of) != 0) {
        return NULL;
    }
    for (const struct drive *drive = drives; drive != NULL; drive = drive->next) {
        for (int i = 0; i < FILES_MAX; i++) {
            const struct file *file = &drive->files[i];
            if (file->open > 0 && file->inode == stat_of.st_ino) {
                return file;
            }
        }
    }
    return NULL;
}

/* While SQLite has a file open, only the drive has its contents. */
ssize_t pread(int fd, void *data, size_t size, off_t at)
{
    const struct file *file = file_of_fd(fd);
    if (file == NULL) {
        return syscall(SYS_pread64, fd, data, size, at);
    }
    const size_t from = (size_t)at;
    const size_t left = from < file->durable.size ? file->durable.size - from : 0;
    const size_t count = left < size ? left : size;
    const size_t lost = (file->lost - 1) * SECTOR_BYTES;
    if (file->lost > 0 && lost >= from && lost < from + count) {
        errno = EIO;
        return -1;
    }
    if (count > 0) {
        memcpy(data, file->durable.data + from, count);
    }
    return (ssize_t)count;
}

/* ------------------------------------------------------------------- faults */

static bool fails(struct drive *drive)
{
    const long call = ++drive->calls;
    return drive->mode == DRIVE_FAILS ? call == drive->fail_at
                                      : drive->mode == DRIVE_DIES && call >= drive->fail_at;
}

static bool is_full(const struct drive *drive, const struct file *file, size_t end)
{
    return end > file->cache.size && drive->limit != UINT64_MAX &&
           drive_used(drive) + (end - file->cache.size) > drive->limit;
}

/* ------------------------------------------------------------ SQLite's files */

static struct open_file *of(sqlite3_file *file)
{
    return (struct open_file *)file;
}

static int on_close(sqlite3_file *file)
{
    write_out(of(file)->file);
    of(file)->file->open--;
    return SQLITE_OK;
}

static int on_read(sqlite3_file *file, void *data, int size, sqlite3_int64 at)
{
    struct drive *drive = of(file)->drive;
    const struct image *cache = &of(file)->file->cache;
    if (drive->mode == DRIVE_CANT_READ && ++drive->reads == drive->fail_at) {
        return SQLITE_IOERR_READ;
    }
    const size_t from = (size_t)at, wanted = (size_t)size;
    const size_t there = from >= cache->size           ? 0
                         : cache->size - from < wanted ? cache->size - from
                                                       : wanted;
    if (there > 0) {
        memcpy(data, cache->data + from, there);
    }
    memset((uint8_t *)data + there, 0, wanted - there);
    return there == wanted ? SQLITE_OK : SQLITE_IOERR_SHORT_READ;
}

/* A failed write may have written a part of its data.  Here it writes the complete blocks of
 * the first half. */
static int on_write(sqlite3_file *file, const void *data, int size, sqlite3_int64 at)
{
    struct drive *drive = of(file)->drive;
    struct file *to = of(file)->file;
    if (is_full(drive, to, (size_t)(at + size))) {
        drive->was_full = true;
        return SQLITE_FULL;
    }
    const bool failed = fails(drive);
    const sqlite3_int64 half = (at + size / 2) / ATOMIC_BYTES * ATOMIC_BYTES;
    const size_t written = !failed ? (size_t)size : half > at ? (size_t)(half - at) : 0;
    if (written > 0) {
        push_op(to, /* truncate= */ false, (size_t)at, data, written);
        overwrite(&to->cache, (size_t)at, data, written);
        to->dirty = true;
    }
    return !failed ? SQLITE_OK : drive->calls % 2 == 0 ? SQLITE_FULL : SQLITE_IOERR_WRITE;
}

static int on_truncate(sqlite3_file *file, sqlite3_int64 size)
{
    struct file *to = of(file)->file;
    if (fails(of(file)->drive)) {
        return SQLITE_IOERR_TRUNCATE;
    }
    push_op(to, /* truncate= */ true, (size_t)size, NULL, 0);
    resize(&to->cache, (size_t)size);
    to->dirty = true;
    return SQLITE_OK;
}

static int on_sync(sqlite3_file *file, int flags)
{
    (void)flags;
    struct drive *drive = of(file)->drive;
    const bool failed = fails(drive);
    drive->syncs++;
    if (failed || (drive->mode == DRIVE_CANT_SYNC && drive->syncs == drive->fail_at)) {
        if (drive->mode != DRIVE_DIES) {
            drop_ops(of(file)->file);
        }
        return SQLITE_IOERR_FSYNC;
    }
    apply_all(of(file)->file, NULL);
    return SQLITE_OK;
}

static int on_file_size(sqlite3_file *file, sqlite3_int64 *ret_size)
{
    *ret_size = (sqlite3_int64)of(file)->file->cache.size;
    return SQLITE_OK;
}

/* No locking is needed, because the store locks its folder before SQLite opens any file. */
static int on_lock(sqlite3_file *file, int level)
{
    (void)file;
    (void)level;
    return SQLITE_OK;
}

static int on_check_lock(sqlite3_file *file, int *ret_locked)
{
    (void)file;
    *ret_locked = 0;
    return SQLITE_OK;
}

/* The store verifies that its file isn't mapped. */
static int on_control(sqlite3_file *file, int op, void *argument)
{
    (void)file;
    if (op != SQLITE_FCNTL_MMAP_SIZE) {
        return SQLITE_NOTFOUND;
    }
    *(sqlite3_int64 *)argument = 0;
    return SQLITE_OK;
}

static int on_sector_size(sqlite3_file *file)
{
    (void)file;
    return SECTOR_BYTES;
}

static int on_characteristics(sqlite3_file *file)
{
    return of(file)->overwrites_safely ? SQLITE_IOCAP_POWERSAFE_OVERWRITE : 0;
}

static const sqlite3_io_methods methods = {
    .iVersion = 1, /* Without shared memory and mapping. */
    .xClose = on_close,
    .xRead = on_read,
    .xWrite = on_write,
    .xTruncate = on_truncate,
    .xSync = on_sync,
    .xFileSize = on_file_size,
    .xLock = on_lock,
    .xUnlock = on_lock,
    .xCheckReservedLock = on_check_lock,
    .xFileControl = on_control,
    .xSectorSize = on_sector_size,
    .xDeviceCharacteristics = on_characteristics,
};

/* ---------------------------------------------------------------------- vfs */

static struct drive *drive_of(const char *path)
{
    struct drive *drive = drives;
    while (drive != NULL && strncmp(path, drive->folder, strlen(drive->folder)) != 0) {
        drive = drive->next;
    }
    return drive;
}

static int vfs_open(sqlite3_vfs *vfs, const char *name, sqlite3_file *file, int flags,
                    int *ret_flags)
{
    (void)vfs;
    struct drive *drive = name == NULL ? NULL : drive_of(name);
    if (drive == NULL) {
        return real_vfs->xOpen(real_vfs, name, file, flags, ret_flags);
    }
    file->pMethods = NULL;
    if (fails(drive)) {
        return SQLITE_CANTOPEN;
    }
    const bool safe = sqlite3_uri_boolean((flags & SQLITE_OPEN_URI) != 0 ? name : NULL, "psow",
                                          /* bDefault= */ 1) != 0;
    *of(file) = (struct open_file){.base.pMethods = &methods,
                                   .drive = drive,
                                   .file = file_of(drive, name),
                                   .overwrites_safely = safe};
    write_out(of(file)->file); /* Creates the real file. */
    of(file)->file->open++;
    if (ret_flags != NULL) {
        *ret_flags = flags;
    }
    return SQLITE_OK;
}

static int vfs_delete(sqlite3_vfs *vfs, const char *name, int sync_dir)
{
    (void)vfs;
    struct drive *drive = drive_of(name);
    if (drive != NULL) {
        if (fails(drive)) {
            return SQLITE_IOERR_DELETE;
        }
        drop_file(file_of(drive, name));
    }
    return real_vfs->xDelete(real_vfs, name, sync_dir);
}

/* Makes all runs the same. */
static int vfs_randomness(sqlite3_vfs *vfs, int size, char *data)
{
    (void)vfs;
    memset(data, 0x5a, (size_t)size);
    return size;
}

void drive_register(void)
{
    static sqlite3_vfs vfs;
    sqlite3_initialize();
    real_vfs = sqlite3_vfs_find(NULL);
    vfs = *real_vfs;
    vfs.pNext = NULL;
    vfs.zName = "drive";
    if (vfs.szOsFile < (int)sizeof(struct open_file)) {
        vfs.szOsFile = (int)sizeof(struct open_file);
    }
    vfs.xOpen = vfs_open;
    vfs.xDelete = vfs_delete;
    vfs.xRandomness = vfs_randomness;
    sqlite3_vfs_register(&vfs, /* makeDflt= */ 1);
}
