/* SPDX-License-Identifier: Apache-2.0
 *
 * scene.h -- shared by the tests of the store: a store in a temporary folder, a script of
 * writes, and a fingerprint of the store's contents.
 */
#ifndef TESTS_UNIT_LOCKD_STORE_SCENE_H
#define TESTS_UNIT_LOCKD_STORE_SCENE_H

#include <sys/types.h>

#include "lockd/store/store.h"

enum {
    SCENE_STEPS = 14,     /* Steps of the script without snapshots. */
    SCENE_STEPS_ALL = 20, /* The last steps read a snapshot and receive another one. */
    SCENE_PATH = 256,
};

/* Makes a new folder below $TMPDIR.  `path` has room for SCENE_PATH bytes. */
void scene_make_dir(char *path);
void scene_remove_dir(const char *path);

/* The inode that the store sees for its file.  The tests change it to simulate a copy. */
extern uint64_t scene_inode;

/* Each byte of the btrfs subvolume's UUID; 0: the folder isn't on btrfs. */
extern uint8_t scene_volume;

/* Locks of folders work as for two machines on NFS: each sees only its own. */
extern bool scene_nfs;

extern bool scene_folder_sync_fails;

/* Gives store.lock the content that it had when one was last synced, as a power cut may. */
void scene_unsync_witness(const char *dir);

/* Replaces the files of `to` by those of `from`, without the large ballast file. */
void scene_copy_dir(const char *from, const char *to);

enum store_rc scene_init(const char *dir, char *ret_detail, size_t detail_size);

/* Opens the store with STORE_SERVE.  The test fails if that does. */
struct store *scene_open(const char *dir);

/* Returns an entry with `size` bytes that depend on its slot.  `data` has room for them. */
struct paxos_entry scene_entry(uint64_t slot, uint64_t round, uint8_t *data, size_t size);

/* Runs a step of the script.  Steps 0 to SCENE_STEPS - 1 write votes, promises and sets, delete
 * rows, trim the log and run checkpoints.  The steps up to SCENE_STEPS_ALL - 1 read pieces of a
 * snapshot between sets, and write the pieces of another one, with votes, until it becomes the
 * state. */
enum store_rc scene_step(struct store *store, unsigned step);

/* Opens the store, runs the first `steps` steps, and closes it. */
void scene_live(const char *dir, unsigned steps);

/* Read and change a file of the folder directly.  The path is valid until the next call. */
char *scene_path(const char *dir, const char *name);
off_t scene_size(const char *dir, const char *name);
uint8_t scene_peek(const char *dir, const char *name, off_t at);
void scene_poke(const char *dir, const char *name, off_t at, const void *data, size_t size);
void scene_flip(const char *dir, const char *name, off_t at);
void scene_sql(const char *dir, const char *name, const char *sql);

/* A hash of everything that store_boot(), store_visit_log() and store_visit_rows() return,
 * except the incarnation.  If one of them fails, returns its result. */
enum store_rc scene_fingerprint(struct store *store, uint64_t *ret_fingerprint);

#endif
