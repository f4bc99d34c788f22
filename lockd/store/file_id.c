/* SPDX-License-Identifier: Apache-2.0
 *
 * file_id.c -- detects that a store was copied.
 *
 * A store that was restored from a copy lacks the promises that its replica has made since.  If
 * two members of a cell lose promises, the cell can choose two values for one slot.  The other
 * members detect most of these stores (see docs/internals/membership.md), but not all, and not if
 * only few members are left.
 *
 * So the store records the inode and the creation time of its own file.  Both survive renames,
 * restarts and new device numbers, but a copy has others.  In a snapshot of a btrfs subvolume
 * the file has the same ones, but the subvolume has another UUID.  So that is recorded too.
 *
 * A copy below the file system, such as a snapshot of a virtual machine, isn't detected here,
 * because it includes all of them.  Nor is a rollback or a clone of a ZFS file system.
 */
#include "lockd/store/internal.h"
#include "lockd/store/libc.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/btrfs.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>

enum { FILE_ID_BYTES = 24 };

/* A file system without creation times counts as 0, so only the inode identifies the file. */
static bool read_file_id(const struct store *store, const char *name, uint8_t id[FILE_ID_BYTES])
{
    struct statx file;
    if (statx(store->dir, name, AT_SYMLINK_NOFOLLOW, STATX_INO | STATX_BTIME, &file) != 0) {
        return false;
    }
    const bool has_btime = (file.stx_mask & STATX_BTIME) != 0;
    struct writer w = writer_over(id, FILE_ID_BYTES);
    write_u64(&w, file.stx_ino);
    write_u64(&w, has_btime ? (uint64_t)file.stx_btime.tv_sec : 0);
    write_u64(&w, has_btime ? file.stx_btime.tv_nsec : 0);
    assert(!w.failed && w.size == FILE_ID_BYTES);
    return true;
}

/* Returns the UUID of the btrfs subvolume, or no bytes on another file system.  Linux 4.18 has
 * this call; older kernels return an error, as other file systems do.  Success can be 1. */
static struct bytes read_volume(const struct store *store,
                                struct btrfs_ioctl_get_subvol_info_args *info)
{
    const bool is_btrfs = ioctl(store->dir, (ioctl_request)BTRFS_IOC_GET_SUBVOL_INFO, info) >= 0;
    return bytes_of(info->uuid, is_btrfs ? sizeof(info->uuid) : 0);
}

bool store_file_id_put(struct store *store, const char *name)
{
    uint8_t id[FILE_ID_BYTES + BTRFS_UUID_SIZE];
    struct btrfs_ioctl_get_subvol_info_args info = {0};
    const struct bytes volume = read_volume(store, &info);
    if (!read_file_id(store, name, id) ||
        !store_meta_put(store, META_FILE_ID, bytes_of(id, FILE_ID_BYTES))) {
        return false;
    }
    if (volume.size > 0) {
        memcpy(id + FILE_ID_BYTES, volume.data, volume.size);
    }
    return store_meta_put(store, META_VOLUME, bytes_of(id, FILE_ID_BYTES + volume.size));
}

/* Is the file in the subvolume where `id` was recorded?  True if that isn't known: released
 * builds don't record the subvolume, so after one of them has adopted a copy, the record
 * belongs to another file. */
static bool is_same_volume(struct store *store, struct bytes id)
{
    uint8_t buffer[FILE_ID_BYTES + BTRFS_UUID_SIZE];
    struct bytes recorded;
    struct btrfs_ioctl_get_subvol_info_args info = {0};
    const struct bytes volume = read_volume(store, &info);
    if (store_meta_get(store, META_VOLUME, buffer, sizeof(buffer), &recorded) != STORE_OK ||
        recorded.size != sizeof(buffer) || volume.size == 0 ||
        !bytes_equal(bytes_of(buffer, FILE_ID_BYTES), id)) {
        return true;
    }
    return bytes_equal(bytes_of(buffer + FILE_ID_BYTES, BTRFS_UUID_SIZE), volume);
}

enum store_rc store_file_id_check(struct store *store)
{
    uint8_t id[FILE_ID_BYTES];
    if (!read_file_id(store, STORE_FILE, id)) {
        return store_fail(store, STORE_IO, "%s: %s", store->path, strerror(errno));
    }
    uint8_t buffer[FILE_ID_BYTES];
    struct bytes recorded;
    const enum store_rc rc =
        store_meta_get(store, META_FILE_ID, buffer, sizeof(buffer), &recorded);
    if (rc != STORE_OK || (bytes_equal(recorded, bytes_of(id, FILE_ID_BYTES)) &&
                           is_same_volume(store, recorded))) {
        return rc;
    }
    return store_fail(
        store, STORE_MOVED,
        "%s: this file was copied here.  Its replica may have promised more since the copy was "
        "made, and with an old one the cell can lose what it acknowledged.  If the replica has not "
        "run since, `lockd adopt --config FILE` takes it over; otherwise replace the replica: "
        "lockctl member replace",
        store->path);
}

enum store_rc store_adopt(const char *dir, const struct store_companion *companion,
                          char *ret_detail, size_t detail_size)
{
    struct store *store = NULL;
    enum store_rc rc = store_open(dir, STORE_ADOPT, &store, ret_detail, detail_size);
    if (rc != STORE_OK) {
        return rc;
    }
    rc = store_check_ended(store);
    if (rc == STORE_OK) {
        rc = store_write_companion(store, companion);
    }
    if (rc == STORE_OK &&
        (!store_run(store, STMT_BEGIN) || !store_file_id_put(store, STORE_FILE) ||
         !store_run(store, STMT_COMMIT))) {
        rc = store_fail_sqlite(store, "adopting");
    }
    if (rc == STORE_OK) {
        rc = store_finish(store);
    }
    if (rc != STORE_OK) {
        snprintf(ret_detail, detail_size, "%s", store_error(store));
    }
    store_close(store);
    return rc;
}
