/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/disk/disk_store.h"

#include <dirent.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "lockd/store/libc.h"
#include "lockd/store/writer.h"
#include "paxos/codec.h"
#include "tests/sim/cell/replica.h"
#include "tests/sim/checks/audit.h"
#include "tests/sim/disk/disk_internal.h"

enum {
    MS = 1000,
    DETAIL_BYTES = 512,
    DRIVE_BYTES = 1 << 30,
    RESERVE_BYTES = 64 << 20, /* The daemon's default. */
};

/* ------------------------------------------------------------------ folders */

static void remove_folder(const char *folder)
{
    DIR *listing = opendir(folder);
    const struct dirent *entry;
    while (listing != NULL && (entry = readdir(listing)) != NULL) {
        unlinkat(dirfd(listing), entry->d_name, 0);
    }
    if (listing != NULL) {
        closedir(listing);
    }
    rmdir(folder);
}

static void make_folder(char *folder, size_t size)
{
    const char *base = access("/dev/shm", W_OK) == 0 ? "/dev/shm" : "/tmp";
    snprintf(folder, size, "%s/locksim-XXXXXX", base);
    if (mkdtemp(folder) == NULL) {
        perror("locksim: can't create a folder for a store");
        exit(EXIT_FAILURE);
    }
}

/* -------------------------------------------------------------------- space */

/* These functions replace those of the C library, so that stores depend on no real disk. */

static const struct drive *statvfs_drive; /* The one that fstatvfs() reports. */

int fstatvfs(int fd, struct statvfs *fs)
{
    (void)fd;
    const uint64_t free_bytes = drive_room(statvfs_drive);
    *fs = (struct statvfs){.f_frsize = 1,
                           .f_blocks = DRIVE_BYTES,
                           .f_bavail = free_bytes < DRIVE_BYTES ? free_bytes : DRIVE_BYTES};
    return 0;
}

/* Stores record their inode number, which must not differ from run to run. */
int statx(int dir, const char *restrict path, int flags, unsigned mask,
          struct statx *restrict file)
{
    if ((mask & STATX_BTIME) == 0) { /* Only the file's id has the time of its creation. */
        return (int)syscall(SYS_statx, dir, path, flags, mask, file);
    }
    *file = (struct statx){.stx_mask = mask, .stx_ino = 1};
    return 0;
}

/* Stores allocate a ballast file, which would only waste memory here. */
int posix_fallocate(int fd, off_t offset, off_t size)
{
    (void)fd;
    (void)offset;
    (void)size;
    return 0;
}

static void check_space(struct replica *r, struct disk_store *s)
{
    statvfs_drive = s->drive;
    const uint64_t limit = s->low_space ? RESERVE_BYTES + RESERVE_BYTES / 4 : RESERVE_BYTES;
    const bool low = store_free_bytes(s->store) < limit;
    if (low != s->low_space) {
        s->low_space = low;
        service_set_shortages(r->service, low ? PAXOS_DISK_LOW : 0);
    }
}

/* ------------------------------------------------------------------- damage */

/* Handles a failed call to the store, and returns false.  Without an injected fault or damage
 * no call may fail. */
static bool handle_failure(struct world *w, const struct disk *d)
{
    struct disk_store *s = d->store;
    s->failed = true;
    if (w->tracing) {
        world_trace(w, d->index + 1U, "failed", "%s", store_error(s->store));
    }
    if (!drive_hit(s->drive) && !s->struck && !s->latent) {
        world_fail(w, "store", "replica %u: %s", d->index + 1, store_error(s->store));
    }
    return false;
}

/* Rewrites a damaged row from memory.  Returns false if that isn't possible.  Then the process
 * must end, and its next start repairs the store. */
static bool repair_row(struct world *w, struct replica *r, struct bytes key)
{
    const struct disk_store *s = r->disk.store;
    if (!s->struck) {
        world_fail(w, "store", "replica %u: %s", r->index + 1, store_error(s->store));
    }
    return service_row_damaged(r->service, key);
}

/* Returns false if the process must end. */
static bool scrub_store(struct world *w, struct replica *r)
{
    struct store_scrub scrub;
    if (store_scrub(r->disk.store->store, WRITER_SCRUB_ROWS, &scrub) != STORE_OK) {
        return handle_failure(w, &r->disk);
    }
    if (scrub.found && w->tracing) {
        world_trace(w, r->index + 1U, "scrub", "damaged: %s", scrub.what);
    }
    return !scrub.fatal &&
           (!scrub.state || repair_row(w, r, bytes_of(scrub.key, scrub.key_size)));
}

/* Does the writer's periodic checks.  `a`: replica; `b`: identity of the store. */
static void on_check(struct world *w, const struct event *event)
{
    struct replica *r = w->replicas[event->a];
    struct disk_store *s = r->disk.store;
    if (s == NULL || r->disk.identity != event->b) {
        return; /* The replica has another store now. */
    }
    if (r->state == REPLICA_UP) {
        check_space(r, s);
        if (w->now_us >= s->part_read_us + WRITER_SNAPSHOT_MS * MS) {
            store_snapshot_end(s->store);
        }
        if (!scrub_store(w, r)) {
            disk_failed(w, &r->disk);
        }
    }
    world_at(w, w->now_us + WRITER_SPACE_MS * MS, *event);
}

/* ------------------------------------------------------------------ the store */

struct disk_store *disk_store_new(struct world *w, const struct disk *d,
                                  const struct paxos_hard *hard)
{
    static bool registered;
    if (!registered) {
        drive_register();
        registered = true;
    }
    sqlite3_randomness(0, NULL); /* Resets SQLite's generator, so that runs are repeatable. */
    struct disk_store *s = sim_allocate(sizeof *s);
    *s = (struct disk_store){.rng = {.state = w->seed * PLAN_REPLICAS_MAX + d->index}};
    make_folder(s->folder, sizeof s->folder);
    s->drive = drive_new(s->folder);
    const struct store_identity identity = {
        .cell = "sim", .replica = (paxos_id)(d->index + 1), .identity = d->identity};
    char detail[DETAIL_BYTES] = "";
    if (store_init(s->folder, &identity, hard, /* companion= */ NULL, detail, sizeof detail) !=
        STORE_OK) {
        world_fail(w, "store", "can't create a store: %s", detail);
    }
    drive_forget(s->drive);
    world_at(w, 0, (struct event){.run = on_check, .a = d->index, .b = d->identity});
    return s;
}

void disk_store_free(struct disk_store *s)
{
    if (s == NULL) {
        return;
    }
    store_close(s->store);
    drive_free(s->drive);
    remove_folder(s->folder);
    disk_free_jobs(s->interrupted);
    free(s);
}

/* ----------------------------------------------------------------- writing */

static bool write_jobs(struct disk_store *s, const struct disk_job *jobs)
{
    if (jobs->kind == JOB_SET) {
        const struct store_batch batch = {.set = &jobs->set};
        return store_write(s->store, &batch, 1) == STORE_OK;
    }
    uint32_t count = 0;
    for (const struct disk_job *job = jobs; job != NULL; job = job->next) {
        count += job->kind == JOB_LOG;
    }
    if (count == 0) {
        return true;
    }
    struct store_batch *batches = sim_allocate(count * sizeof *batches);
    count = 0;
    for (const struct disk_job *job = jobs; job != NULL; job = job->next) {
        if (job->kind == JOB_LOG) {
            batches[count++] = job->batch;
        }
    }
    const bool good = store_write(s->store, batches, count) == STORE_OK;
    free(batches);
    return good;
}

/* If the store was idle for long enough, does the checkpoint that the writer would have done.
 */
static bool idle_checkpoint(struct world *w, struct disk *d)
{
    struct disk_store *s = d->store;
    return w->now_us - s->idle_since_us < WRITER_IDLE_MS * MS ||
           store_maintain(s->store, /* idle= */ true) == STORE_OK;
}

bool disk_store_write(struct world *w, struct disk *d)
{
    struct disk_store *s = d->store;
    const long before = drive_calls(s->drive);
    const bool good = idle_checkpoint(w, d) && write_jobs(s, d->writing);
    s->write_calls = drive_calls(s->drive) - before;
    return good || handle_failure(w, d);
}

/* A read of the log for a peer. */
struct reading {
    struct world *w;
    const struct disk *d;
    uint64_t next;
    uint32_t count;
};

static bool check_entry(void *context, const struct paxos_entry *entry)
{
    struct reading *reading = context;
    const struct paxos_entry *durable = disk_log_at(reading->d, entry->slot);
    if (durable != NULL && (durable->value.checksum != entry->value.checksum ||
                            paxos_ballot_compare(durable->ballot, entry->ballot) != 0 ||
                            !bytes_equal(durable->value.data, entry->value.data))) {
        world_fail(reading->w, "store", "replica %u reads a wrong entry in slot %" PRIu64,
                   reading->d->index + 1, entry->slot);
    }
    reading->next = entry->slot + 1;
    reading->count++;
    return true;
}

/* A read may end early only at a damaged slot whose effects the tables have.  The store then
 * treats the log up to this slot as trimmed. */
static void check_end(struct world *w, struct disk *d, const struct paxos_wanted *wanted,
                      const struct reading *reading)
{
    if (reading->count == PAXOS_MESSAGE_ENTRIES || reading->next > wanted->last ||
        disk_log_at(d, reading->next) == NULL) {
        return;
    }
    if (!d->store->struck || reading->next > d->applied_slot) {
        world_fail(w, "store", "replica %u can't read slot %" PRIu64, d->index + 1,
                   reading->next);
    }
    platter_trim(d, reading->next);
}

bool disk_store_after_commit(struct world *w, struct disk *d, const struct disk_job *jobs)
{
    struct disk_store *s = d->store;
    for (const struct disk_job *job = jobs; job != NULL; job = job->next) {
        if (job->kind == JOB_READ && disk_log_at(d, job->wanted.slot) != NULL) {
            struct reading reading = {.w = w, .d = d, .next = job->wanted.slot};
            if (store_visit_log(s->store, job->wanted.slot, job->wanted.last,
                                PAXOS_MESSAGE_ENTRIES, check_entry, &reading) != STORE_OK) {
                return handle_failure(w, d);
            }
            check_end(w, d, &job->wanted, &reading);
        }
    }
    if (store_maintain(s->store, /* idle= */ false) != STORE_OK) {
        return handle_failure(w, d);
    }
    s->idle_since_us = w->now_us;
    return true;
}

/* Works like the daemon's writer.  It makes a new snapshot when no replica reads the old one
 * any more, and it repairs damaged rows.  After a repair the peer must repeat its request. */
bool disk_store_part(struct world *w, struct disk *d, const struct paxos_part_wanted *wanted,
                     struct paxos_part *ret_part)
{
    struct disk_store *s = d->store;
    enum store_rc rc = store_part(s->store, wanted, ret_part);
    if (rc == STORE_OK && ret_part->slot == 0 && wanted->slot == 0 &&
        w->now_us >= s->part_read_us + WRITER_SNAPSHOT_BUSY_MS * MS) {
        store_snapshot_end(s->store);
        rc = store_part(s->store, wanted, ret_part);
    }
    if (rc == STORE_DAMAGED && ret_part->at.size > 0) {
        const struct paxos_cursor key = ret_part->at;
        *ret_part = (struct paxos_part){0};
        return repair_row(w, w->replicas[d->index], bytes_of(key.bytes, key.size));
    }
    s->part_read_us = ret_part->slot != 0 ? w->now_us : s->part_read_us;
    return rc == STORE_OK || handle_failure(w, d);
}

/* ------------------------------------------------------------------ crashes */

void disk_store_cut_power(struct disk_store *s, enum disk_fate fate)
{
    static const enum drive_keep keeps[] = {DRIVE_KEEP_NONE, DRIVE_KEEP_ALL, DRIVE_KEEP_SOME,
                                            DRIVE_KEEP_TORN};
    const enum drive_keep keep = fate != DISK_CHANCE
                                     ? DRIVE_KEEP_NONE
                                     : keeps[rng_below(&s->rng, sizeof keeps / sizeof *keeps)];
    drive_cut(s->drive, &s->rng, keep);
}

/* The call to the drive at which the transaction in progress is interrupted.  Assumes that it
 * needs as many calls as the last one.  `dark`: the machine loses power. */
static long crash_call(struct disk_store *s, enum disk_fate fate, bool dark)
{
    switch (fate) {
    case DISK_CHANCE:
        return 1 + (long)rng_below(&s->rng, (uint64_t)s->write_calls + 2);
    case DISK_THERE:
        return LONG_MAX;
    case DISK_HALF:
        return 1 + s->write_calls / 2;
    case DISK_GONE: /* A power cut also undoes late calls, since they aren't synced yet. */
        return dark && s->write_calls > 0 ? s->write_calls : 1;
    }
    return 1;
}

void disk_store_crash(struct world *w, struct disk *d)
{
    struct disk_store *s = d->store;
    if (d->writing != NULL && s->interrupted == NULL) {
        if (!s->failed) {
            drive_begin(s->drive, DRIVE_DIES,
                        crash_call(s, d->fate, w->replicas[d->index]->dark));
            (void)write_jobs(s, d->writing);
        }
        s->interrupted = d->writing;
        d->writing = NULL;
    }
    store_close(s->store);
    s->store = NULL;
    if (w->replicas[d->index]->dark) {
        disk_store_cut_power(s, d->fate);
    }
    drive_begin(s->drive, DRIVE_GOOD, 0); /* Only the process died; the drive works again. */
}
