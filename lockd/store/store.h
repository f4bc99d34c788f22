/* SPDX-License-Identifier: Apache-2.0
 *
 * store.h -- a replica's data on disk, and the batches in which it is written.
 *
 * The log is authoritative.  The tables are derived from it, and always hold exactly the
 * effects of slots 1 to applied_slot.  A store_batch is written in one transaction or not at
 * all.  The daemon's writer thread writes batches to SQLite, the simulator to a disk that loses
 * what was not synced.
 *
 * Each store is one SQLite connection, which only one thread at a time may use.  Any failure of
 * a write or a sync is final: the replica stops, and nothing is retried, because after a failed
 * fsync it is unknown what the disk holds.
 */
#ifndef LOCKD_STORE_STORE_H
#define LOCKD_STORE_STORE_H

#include "lease/lease.h"
#include "paxos/paxos.h"

/* The format number of a store is STORE_FORMAT + the level of the cell's members (paxos_level).
 * A build that doesn't support this number refuses the store and leaves it untouched.  So a
 * change of the format also needs a new level. */
enum { STORE_FORMAT = 5, STORE_CELL_MAX = 64 };

/* A checkpoint: the rows that have changed since the last one, and the position to which they bring
 * the tables. */
struct store_set {
    const struct lease_row *rows;
    const struct bytes *tails; /* For each row, how its value continues; NULL: no value does. */
    uint32_t rows_count;
    uint64_t applied_slot;
    uint32_t applied_position;
    uint64_t digest;                     /* Of the state at applied_slot. */
    const struct paxos_members *members; /* After applied_slot; NULL: unchanged. */
    uint64_t trim; /* Delete log rows up to min(trim, applied_slot); 0: none. */
};

struct store_batch {
    uint64_t ticket;               /* Reported when the batch is durable; 0: isn't reported. */
    const struct paxos_hard *hard; /* NULL: unchanged. */
    const struct paxos_entry *entries; /* Log rows to write; they replace existing ones. */
    uint32_t entries_count;
    uint64_t chosen_mark;            /* Never decreases; 0: unchanged. */
    const struct paxos_peers *peers; /* NULL: unchanged. */
    const struct store_set *set;     /* NULL: none. */

    /* A piece of a snapshot that is being received; NULL: none.  Pieces are stored beside the
     * state.  A first piece discards those of an earlier snapshot.
     *
     * The last piece ends the transfer.  The snapshot then becomes the state in the same
     * transaction, if all its pieces are there and intact, and if it isn't older than the
     * chosen mark.  applied_slot, digest and members are then those of the snapshot.  The
     * chosen mark is its slot, and log rows up to there are deleted.  The hard state has the
     * snapshot's members and is not stateless any more.  Identity, promise and the votes above
     * stay.  Otherwise the pieces are discarded, and nothing changes.  In both cases the store
     * takes no further batch, and the replica must start again from it. */
    const struct paxos_part *part;
};

/* ------------------------------------------------------- the SQLite store */

struct store;

/* Tells an operator how to replace a replica that must not take part any more.  `old` is its
 * id. */
#define STORE_REPLACE(old)                                                                     \
    "To replace it: `lockctl member replace " old                                              \
    " NEW HOST:PORT`, then `lockd init --join --config FILE` there, with an empty data_dir"

#define STORE_RC_MAP(X)                                                                        \
    X(STORE_OK, 0, "ok")                                                                       \
    X(STORE_MISSING, 1, "there is no store; `lockd init --config FILE` makes one")             \
    X(STORE_EXISTS, 2, "there is a store already")                                             \
    X(STORE_BUSY, 3, "another process uses the store")                                         \
    X(STORE_FORMAT_UNKNOWN, 4, "the store has a format that this build does not support")      \
    X(STORE_DAMAGED, 5, "the store is damaged")                                                \
    X(STORE_IO, 6, "reading or writing failed")                                                \
    X(STORE_MOVED, 8,                                                                          \
      "the store was copied here; `lockd adopt --config FILE` takes "                          \
      "it over if it is the newest and only copy")                                             \
    X(STORE_ENDED, 9, "the replica that this store belongs to no longer takes part")           \
    X(STORE_INCOMPLETE, 10, "the store lacks writes that were acknowledged")

enum store_rc {
#define STORE_RC_ENUM(name, value, text) name = (value),
    STORE_RC_MAP(STORE_RC_ENUM)
#undef STORE_RC_ENUM
};

const char *store_rc_text(enum store_rc rc);

/* The files to which changes of the store in `dir` are written.  Needs no open store. */
struct store_files {
    uint64_t bytes;      /* Their size together. */
    uint64_t written_ms; /* Unix time of the last write; 0: not known. */
};

struct store_files store_files(const char *dir);

/* May a member of the cell run a build before 0.4.0?  A file in `dir` keeps the answer across
 * restarts.  Opening a store that such a build ran last sets it.  False: see errno. */
bool store_has_old_builds(const char *dir);
bool store_set_old_builds(const char *dir, bool any);

/* The owner of a store; fixed by store_init(). */
struct store_identity {
    char cell[STORE_CELL_MAX]; /* The cell's name, NUL-terminated. */
    paxos_id replica;
    uint64_t identity;
};

/* Files that a new or adopted store must never be without, even after a crash.  `write` makes them
 * durable.  It is called while the folder is locked, just before the store becomes usable.  If it
 * fails, so does the operation. */
struct store_companion {
    bool (*write)(const void *context, char *ret_detail, size_t detail_size);
    const void *context;
};

/* Makes `dir` (mode 0700; its parents must exist) and in it the store of a new replica, with
 * `hard` as its hard state.  Everything is synced, including the directory.  `companion` may be
 * NULL.  STORE_EXISTS: an existing store was left untouched. */
enum store_rc store_init(const char *dir, const struct store_identity *identity,
                         const struct paxos_hard *hard, const struct store_companion *companion,
                         char *ret_detail, size_t detail_size);

/* Makes the store of a replica that starts with a state.  Like store_init(), it makes a
 * complete store or none.  `rows` visits all rows of the state, as lease_rows_all() does, and
 * `at` is their position in the log.  `old` may be NULL, or a store opened with STORE_RECOVER.
 * That is kept unchanged as `store.db.before`, with its WAL, and the new store takes its place.
 * After this, only store_close() may be called for `old`. */
struct store_state {
    void (*rows)(void *source, void (*visit)(void *context, const struct lease_row *row),
                 void *context);
    void *source;
    struct store_set at;                     /* Without rows. */
    const struct store_companion *companion; /* May be NULL. */
};
enum store_rc store_init_state(const char *dir, const struct store_identity *identity,
                               const struct paxos_hard *hard, const struct store_state *state,
                               struct store *old, char *ret_detail, size_t detail_size);

/* A new cell is made only if the clock is at most this far behind the time of its data. */
enum { STORE_CLOCK_SLACK_MS = 60000 };

/* The description that a backup contains. */
struct store_backup {
    char cell[STORE_CELL_MAX];
    uint64_t slot;
    uint32_t position;
    uint64_t digest;  /* Of its rows; lease_loaded() verifies it. */
    uint64_t made_ms; /* Unix time. */
    uint32_t level;   /* Of the cell; 0: not known. */
    char cell_id[17]; /* "": not known. */
    bool maybe_old;   /* No master confirmed that it has all writes from before it. */
};

/* Reads a file that `lockctl backup` has written.  Returns its description, and visits all rows
 * of the state in the order of their keys; of a wrapper (wrapper.h), the true ones.  If
 * the visitor returns false, this returns STORE_DAMAGED, or STORE_FORMAT_UNKNOWN if the
 * backup's level is above this build's.  `file` "-" is standard input. */
enum store_rc store_backup_read(const char *file, struct store_backup *ret_backup,
                                bool (*visit)(void *context, const struct lease_row *row),
                                void *context, char *ret_detail, size_t detail_size);

/* Accepts a store that was copied.  A store records which file it is, by inode and creation
 * time.  In another file it is a copy, and its replica may have made promises since that it
 * lacks.  So STORE_SERVE refuses it with STORE_MOVED until an operator has it adopted.
 * STORE_ENDED: it was not accepted, because its replica takes part no more.  `companion` may be
 * NULL. */
enum store_rc store_adopt(const char *dir, const struct store_companion *companion,
                          char *ret_detail, size_t detail_size);

enum store_mode {
    /* For running a replica.  Raises and syncs the incarnation.  Rewrites what a failed sync may
     * have left only in the page cache, by a TRUNCATE WAL checkpoint. */
    STORE_SERVE,
    /* For `lockd adopt`.  Like STORE_SERVE, but repairs nothing, keeps the incarnation, and
     * accepts a store that was copied or whose replica takes part no more. */
    STORE_ADOPT,
    /* For lockdump.  Changes nothing, and opens a damaged or incomplete store too. */
    STORE_INSPECT,
    /* For `lockd recover`.  Like STORE_INSPECT, but store_init_state() may replace the store.
     */
    STORE_RECOVER,
};

/* Opens the store in `dir`.  With STORE_SERVE, damage to the tables of the state or to chosen
 * rows of the log is repaired as far as this replica can alone: it starts without a state
 * (paxos_hard.stateless) but with its identity, promise and intact log, and fetches a snapshot.
 * Damage to those is final and returns STORE_DAMAGED.  STORE_INCOMPLETE leaves the files as
 * they are: the WAL is missing, cut off or doesn't belong to the file.  `ret_detail` gets one
 * sentence about a failure or a repair; else it is empty. */
enum store_rc store_open(const char *dir, enum store_mode mode, struct store **ret_store,
                         char *ret_detail, size_t detail_size);

/* For a store that is intact but inconsistent, for example if the rows of the state don't match
 * their digest.  Repairs it as store_open() does, and opens it again.  `*store` is closed and
 * replaced; on failure it is NULL. */
enum store_rc store_repair(const char *dir, struct store **store, const char *what,
                         char *ret_detail, size_t detail_size);

/* The clean stop of a store that serves: afterwards `store.db` alone is complete, and only
 * store_close() may be called.  A failure loses nothing; the stop is then like a crash. */
enum store_rc store_finish(struct store *store);

/* Writes nothing, so without store_finish() this is like a crash.  Takes NULL. */
void store_close(struct store *store);

/* The parts of a store_boot that can be damaged separately. */
enum store_boot_part {
    STORE_BOOT_IDENTITY = 1, /* With the incarnation. */
    STORE_BOOT_HARD = 2,
    STORE_BOOT_CHOSEN = 4,
    STORE_BOOT_APPLIED = 8, /* Slot, position, digest, rows and members. */
};

/* What is read when a replica starts. */
struct store_boot {
    struct paxos_members applied_members; /* After applied_slot. */
    struct store_identity identity;
    uint64_t incarnation; /* Under STORE_SERVE already raised. */
    struct paxos_hard hard;
    struct paxos_peers peers; /* Empty if the row is missing or damaged, which is no failure. */
    uint64_t chosen_mark;
    uint64_t applied_slot;
    uint32_t applied_position;
    uint64_t digest;
    uint64_t rows;      /* Of the state. */
    uint64_t log_first; /* Lowest slot in the log; 0: the log is empty. */
    uint64_t log_last;
    unsigned lacks; /* The parts that are damaged, whose fields are 0. */
};

/* With STORE_INSPECT and STORE_RECOVER, `ret_boot` has the intact parts after a failure too. */
enum store_rc store_boot(struct store *store, struct store_boot *ret_boot);

/* Visits all rows of the state in the order of their keys.  If the visitor returns false, this
 * stops and returns STORE_DAMAGED.  With STORE_INSPECT and STORE_RECOVER, this and
 * store_visit_log() leave out damaged rows and pages, and return STORE_DAMAGED at the end. */
enum store_rc store_visit_rows(struct store *store,
                         bool (*visit)(void *context, const struct lease_row *row),
                         void *context);

/* Visits the existing log rows from `first` to `last` in ascending order, at most `limit` of
 * them, and verifies their checksums.  The visitor may return false to stop, which is no
 * failure.  With STORE_SERVE the visit also stops without a failure at a damaged row whose
 * effects the tables have, because such a row counts as trimmed. */
enum store_rc store_visit_log(struct store *store, uint64_t first, uint64_t last, uint32_t limit,
                        bool (*visit)(void *context, const struct paxos_entry *entry),
                        void *context);

enum store_damage {
    STORE_DAMAGE_FILES = 1, /* Or `meta`; any row may be affected. */
    STORE_DAMAGE_LOG = 2,
    STORE_DAMAGE_STATE = 4,
};

/* The next four are for STORE_INSPECT and STORE_RECOVER.  This one visits a sentence about
 * each damaged file, page or row.  Returns where they are, as a set of enum store_damage. */
unsigned store_visit_damage(const struct store *store,
                            void (*visit)(void *context, const char *what), void *context);

/* Were rows of the state read from pages that may be free?  These may be deleted or old rows. */
bool store_may_have_old_rows(const struct store *store);

/* Visits what is left of the damaged rows of the state.  Any byte of them may be wrong. */
void store_visit_fragments(struct store *store,
                           void (*visit)(void *context, const struct lease_row *row),
                           void *context);

enum store_loss {
    STORE_LOSS_NONE,
    STORE_LOSS_END,    /* The last transactions are missing; the others are consistent. */
    STORE_LOSS_MIDDLE, /* The WAL is damaged, and was read behind the damage too. */
};
enum store_loss store_loss(const struct store *store);

/* Writes `count` batches in order, as one transaction, which is synced when this returns.  Any
 * failure is final; the store must then be closed. */
enum store_rc store_write(struct store *store, const struct store_batch *batches,
                          uint32_t count);

/* Maintenance, which may be called at any time between commits.  Runs a checkpoint if the WAL
 * is larger than 1 MiB when `idle` or receiving a snapshot, otherwise 4 MiB.  Deletes a part of
 * the garbage: rows that ended snapshots have left in the tables.  When `idle`, it also shrinks
 * SQLite's cache. */
enum store_rc store_maintain(struct store *store, bool idle);

/* Are the store's files still in place?  store_write() checks that too; call this regularly for
 * a replica without writes.  A failure is final. */
enum store_rc store_watch(struct store *store);

/* May there be more garbage? */
bool store_has_garbage(const struct store *store);

/* Reads the piece of a snapshot that `wanted` names.  The state can change meanwhile, because
 * the originals of changed rows are saved while a snapshot is open.  Only one snapshot is
 * open at a time, for any number of readers.  It begins when its first piece is requested, and
 * ends with store_snapshot_end().  The part's slot is 0 if the piece isn't available: the
 * tables are too old or stateless, the snapshot has ended, or the open one doesn't meet the
 * request.  The data is borrowed until the next call.
 *
 * STORE_DAMAGED ends the snapshot.  If a single row is damaged, `ret_part->at` is its key, and
 * the row can be written again (lease_row_rewrite()).  If the size of `at` is 0, the state is
 * lost. */
enum store_rc store_part(struct store *store, const struct paxos_part_wanted *wanted,
                         struct paxos_part *ret_part);
void store_snapshot_end(struct store *store);
bool store_snapshot_open(const struct store *store);

/* Has a lack of disk space ended an unfinished snapshot, sent or received, since the last call? */
bool store_dropped_snapshot(struct store *store);

/* Checks a part of the store for damage, and starts over after the last one.  It takes about as
 * long as reading `rows` rows.  To be called between commits, as long as the replica runs. */
struct store_scrub {
    uint64_t rounds; /* Complete passes over the file. */
    bool found;      /* Damage was found; the other fields describe it. */
    bool fatal;      /* Identity, promise or a vote: the replica must stop for good. */
    bool state;      /* The row of the state with this `key`; it must be written again. */
    uint8_t key[PAXOS_CURSOR_MAX];
    uint8_t key_size;
    /* Not 0: a row of the log.  If it isn't `fatal`, it is deleted with those below it as soon
     * as the tables have their effects. */
    uint64_t slot;
    char what[128]; /* For the operator. */
};
enum store_rc store_scrub(struct store *store, uint32_t rows, struct store_scrub *ret_scrub);

/* Empties the WAL into the file, so that the next round of store_scrub() sees everything.  Does
 * nothing while space is low. */
enum store_rc store_settle(struct store *store);

/* Bytes that the store can still use: free space in the file system, and free pages in the
 * store's own file, which trimmed log rows leave behind.  0: unknown. */
uint64_t store_free_bytes(struct store *store);

/* The bytes by which the WAL could grow at the last store_free_bytes().  Free pages don't count
 * here. */
uint64_t store_wal_room(const struct store *store);

/* Writes everything to a plain SQLite file with readable columns, for sqlite3(1).
 * STORE_DAMAGED: the file has only what could be read. */
enum store_rc store_copy(struct store *store, const char *out, char *ret_detail,
                         size_t detail_size);

/* A sentence about the last failure, valid until the next call. */
const char *store_error(const struct store *store);

#endif
