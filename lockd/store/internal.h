/* SPDX-License-Identifier: Apache-2.0
 *
 * internal.h -- shared by the files of the SQLite store.
 *
 *     common.c          the format: schema, statements, checksums; errors
 *     lock.c            keeps a second process out
 *     init.c            makes a new store
 *     wal.c             tells damage in the WAL from a torn tail
 *     sqlite.c          opens, maintains and closes
 *     wal_checkpoint.c  orders commits, checkpoints and the clean stop
 *     witness.c         detects at a start that commits are missing
 *     watch.c           detects that the files change under a running replica
 *     pages.c           reads rows without SQLite
 *     survey.c          reads a store that may be damaged, and changes nothing
 *     vfs.c             writes the WAL with few system calls
 *     rows.c            reads and writes rows
 *     snapshot.c        reads a snapshot of the state while the state changes
 *     receive.c         replaces the state by another replica's snapshot
 *     file_id.c         detects that the store was copied
 *     scrub.c           looks for damage while the replica runs
 *     disk.c            compares the file on the disk with what was written, for scrub.c
 *     repair.c          replaces a damaged store by one without a state
 *     state.c           makes a store that starts with a state; reads backups
 *     backup*.c         read backups; lockctl links them too
 *     old_builds.c      remembers that a member may run an old build
 *     copy.c            makes the readable copy for sqlite3(1)
 */
#ifndef LOCKD_STORE_INTERNAL_H
#define LOCKD_STORE_INTERNAL_H

#include <sqlite3.h>
#include <sys/stat.h>

#include "lockd/store/store.h"
#include "paxos/codec.h"

#define STORE_FILE "store.db"
#define STORE_WAL STORE_FILE "-wal"
#define STORE_BEFORE STORE_FILE ".before" /* A store that was replaced. */
#define STORE_BEFORE_WAL STORE_BEFORE "-wal"
#define STORE_RESCUED STORE_FILE ".rescued" /* A file that was deleted; see watch.c. */
#define STORE_LOCK "store.lock"             /* See lock.c and witness.c. */
#define STORE_BALLAST "ballast"
#define STORE_SOCKET "lockd.sock"           /* The default of `local_socket`. */
#define STORE_OLD_BUILDS "old-builds"       /* See store_has_old_builds(). */
#define STORE_MAGIC "SQLite format 3"       /* The first bytes of the file. */

enum {
    STORE_APPLICATION_ID = 0x6c6f636b, /* "lock" */
    STORE_USER_VERSION = 60,           /* Offset of the format number in the file's header. */
    STORE_PAGE = 4096,
    STORE_TABLES = 3,
    STORE_IDENTITY_MAX = 10 + STORE_CELL_MAX, /* Bytes of META_IDENTITY. */
    STORE_APPLIED_MAX = 36 + PAXOS_HARD_MAX,  /* Bytes of META_APPLIED. */
    STORE_ERROR_MAX = 1024,
    STORE_SAME_TIME_MS = 50, /* The file times that one step sets differ by less. */
    WAL_HEADER = 32,
    WAL_FRAME_HEADER = 24,
    WAL_FRAME = WAL_FRAME_HEADER + STORE_PAGE,
    WAL_SECTOR = 4096, /* What SQLite's VFS for Unix assumes for every disk. */
};

/* Rows of the table `meta`.  These numbers are part of the format. */
enum store_meta {
    META_IDENTITY = 1,    /* u16 replica, u64 identity, the cell's name */
    META_INCARNATION = 2, /* u64 */
    META_HARD = 3,        /* paxos_hard_encode() */
    META_CHOSEN = 4,      /* u64 */
    META_APPLIED = 5,     /* u64 slot, u32 position, u64 digest, u64 copy, u64 rows, members */
    META_FILE_ID = 6,     /* u64 inode, u64 and u64 creation time; see file_id.c. */
    META_PEERS = 7,       /* paxos_peers_encode(); released builds neither have nor need it. */
    META_VOLUME = 8,      /* As META_FILE_ID, and the UUID of a btrfs subvolume. */
    META_STAMP = 9,       /* See witness.c; released builds ignore it. */
};

/* The rows of `state` belong to numbered copies.  META_APPLIED has the number of the copy in
 * use.  Another copy may hold a snapshot that is being received.  A third may hold the
 * originals of rows that have changed since other replicas began to read a snapshot here.  A
 * new copy gets a number above all existing ones.  Copies that are no longer needed are
 * garbage.  They are deleted a little at a time, so that nothing ever waits for a large
 * deletion. */

#define STORE_STMT_MAP(X)                                                                      \
    X(STMT_BEGIN, "BEGIN IMMEDIATE")                                                           \
    X(STMT_COMMIT, "COMMIT")                                                                   \
    X(STMT_META_GET, "SELECT value, sum FROM meta WHERE id = ?1")                              \
    X(STMT_META_PUT, "INSERT OR REPLACE INTO meta (id, value, sum) VALUES (?1, ?2, ?3)")       \
    X(STMT_LOG_PUT, "INSERT OR REPLACE INTO log (slot, ballot, value, sum)"                    \
                    " VALUES (?1, ?2, ?3, ?4)")                                                \
    X(STMT_LOG_GET, "SELECT slot, ballot, value, sum FROM log"                                 \
                    " WHERE slot BETWEEN ?1 AND ?2 ORDER BY slot LIMIT ?3")                    \
    X(STMT_LOG_ENDS, "SELECT (SELECT min(slot) FROM log), (SELECT max(slot) FROM log)")        \
    X(STMT_LOG_COUNT, "SELECT count(*) FROM log WHERE slot BETWEEN ?1 AND ?2")                 \
    X(STMT_LOG_SIZES, "SELECT slot, length(value) FROM log WHERE slot <= ?1 ORDER BY slot")    \
    X(STMT_LOG_TRIM, "DELETE FROM log WHERE slot <= ?1")                                       \
    X(STMT_ROW_ADD, "INSERT INTO state (copy, key, value, sum) VALUES (?1, ?2, ?3, ?4)")       \
    X(STMT_ROW_CHANGE, "UPDATE state SET value = ?3, sum = ?4 WHERE copy = ?1 AND key = ?2")   \
    X(STMT_ROW_DELETE, "DELETE FROM state WHERE copy = ?1 AND key = ?2")                       \
    X(STMT_ROW_AFTER, "SELECT key, value, sum FROM state WHERE copy = ?1 AND key > ?2"         \
                      " ORDER BY key")                                                         \
    X(STMT_ORIGINAL_AFTER, "SELECT key, value, sum FROM state WHERE copy = ?1 AND key > ?2"    \
                           " ORDER BY key")                                                    \
    X(STMT_ORIGINAL_SAVE,                                                                      \
      "INSERT OR IGNORE INTO state (copy, key, value, sum) SELECT ?1, key,"                    \
      " value, sum FROM state WHERE copy = ?2 AND key = ?3")                                   \
    X(STMT_ORIGINAL_SIZE, "SELECT length(value) FROM state WHERE copy = ?1 AND key = ?2")      \
    X(STMT_ORIGINAL_NONE, "INSERT OR IGNORE INTO state (copy, key, value, sum)"                \
                          " VALUES (?1, ?2, x'', ?3)")                                         \
    X(STMT_COPY_NEXT, "SELECT min(copy) FROM state WHERE copy > ?1")                           \
    X(STMT_COPY_LAST, "SELECT max(copy) FROM state")                                           \
    X(STMT_COPY_SIZES, "SELECT key, length(value) FROM state WHERE copy = ?1 ORDER BY key")    \
    X(STMT_COPY_DELETE, "DELETE FROM state WHERE copy = ?1 AND key <= ?2")                     \
    X(STMT_META_FLIP, "UPDATE meta SET sum = ~sum")                                            \
    X(STMT_VOTES_FLIP, "UPDATE log SET sum = CASE typeof(sum) WHEN 'integer'"                  \
                       " THEN CAST(sum AS BLOB) ELSE CAST(sum AS INTEGER) END WHERE slot > ?1") \
    X(STMT_VOTES_TOUCH, "SELECT 1 FROM meta WHERE sum <> sum"                                  \
                        " UNION ALL SELECT 1 FROM log WHERE slot > ?1 AND sum <> sum")         \
    X(STMT_FREELIST, "PRAGMA freelist_count")                                                  \
    X(STMT_FORMAT, "PRAGMA user_version")

enum store_stmt {
#define STORE_STMT_ENUM(name, sql) name,
    STORE_STMT_MAP(STORE_STMT_ENUM)
#undef STORE_STMT_ENUM
        STORE_STMTS
};

/* Checksums of the pages that SQLite has read from the file or written to it. */
struct page_sums {
    uint64_t *sum; /* 0: not known. */
    size_t count;
};

enum scrub_table { SCRUB_META, SCRUB_LOG, SCRUB_STATE, SCRUB_DISK };

/* The position of store_scrub(). */
struct scrub {
    enum scrub_table table;
    uint64_t slot;                 /* The last slot of the log that was checked. */
    uint8_t key[PAXOS_CURSOR_MAX]; /* Key of the last row of the state that was checked. */
    uint8_t key_size;
    uint64_t page; /* The next page of the file to compare with the disk. */
    uint64_t rounds;
    uint64_t damaged_slot; /* In the log; deleted once the tables have its effects. */
};

/* The open snapshot that other replicas read.  See snapshot.c. */
struct store_snapshot {
    uint64_t originals;          /* Copy with the originals of changed rows; 0: not open. */
    struct paxos_part head;      /* The fields that all its pieces share. */
    uint32_t piece_bytes;
    uint64_t rows;               /* Rows in the snapshot. */
    struct paxos_cursor reached; /* Position of the foremost reader. */
    bool all_read;               /* That reader has read everything. */
    uint64_t reached_rows;       /* Rows up to that position. */
    uint64_t total;              /* Sum of the pieces' checksums up to there. */
    uint64_t saved_bytes;        /* Of the originals. */
    uint64_t saved_bytes_max;    /* For which the disk has room during this checkpoint. */
};

/* The snapshot that is being received.  See receive.c. */
struct store_receiving {
    uint64_t copy; /* Copy with its rows; 0: none, or a piece was bad. */
    uint64_t slot;
    struct paxos_cursor next;
    uint64_t rows;
    uint64_t bytes;
    uint64_t total;
};

/* Where a file, with or without its WAL, stands in the history of a store.  See witness.c. */
struct store_stamp {
    bool known;    /* Identity and incarnation could be read. */
    bool stamped;  /* This incarnation has written META_STAMP; else the next two are 0. */
    bool closed;   /* It has stopped cleanly. */
    bool one_page; /* All of `meta` is in its root page. */
    uint64_t generation;
    paxos_id replica;
    uint64_t identity, incarnation;
};

/* What a WAL contains.  Frames are counted from 1. */
struct wal_scan {
    bool has_header;
    uint64_t salt;          /* Differs in each generation. */
    uint32_t frames;        /* Up to the last commit that SQLite would recover. */
    uint32_t frames_behind; /* Up to the last commit of all, even behind damage. */
};

/* The files as the replica has left them.  See watch.c. */
struct store_watch {
    bool on;
    struct stat file, wal;
};

struct survey;

struct store {
    sqlite3 *db;
    sqlite3_stmt *stmt[STORE_STMTS];
    int dir;              /* Locked for this process alone, like `lock`. */
    int lock;             /* The file store.lock; -1: there is none. */
    enum store_mode mode; /* STORE_SERVE for a store opened with STORE_ADOPT. */
    bool adopting;        /* Opened with STORE_ADOPT. */
    bool failed;          /* A write or a sync failed: nothing more is written. */
    uint32_t wal_frames;  /* Frames in the WAL that no checkpoint has copied. */
    uint64_t disk_free_bytes; /* Of the file system, at the last store_free_bytes(). */
    uint64_t chosen_mark; /* As stored. */
    uint64_t applied_slot;
    bool stateless; /* As at the start: no chosen slot of the log will be applied. */
    struct paxos_members applied_members;
    uint64_t log_first; /* No log row is below this slot; 0: the log is empty. */
    /* What trimming the entries that were written since the last checkpoint will cost. */
    uint64_t log_growth;
    uint64_t copy;      /* The copy of the state that is in use. */
    uint64_t rows;      /* Rows in that copy, which shows if some are missing. */
    uint64_t copy_last; /* No row belongs to a higher copy. */
    struct scrub scrub;
    bool large_cache; /* See store_size_cache(). */
    bool has_garbage; /* There may be copies to delete. */
    uint32_t passes;  /* Calls of store_maintain() that weren't idle. */
    bool received;    /* A transfer has ended: nothing more is written. */
    struct store_snapshot snapshot;
    bool dropped_snapshot; /* See store_dropped_snapshot(). */
    struct store_receiving receiving;
    int disk;            /* The store's file, for disk.c alone; -1: not open. */
    uint8_t *disk_block; /* A part of that file. */
    uint8_t *scratch;    /* The buffer of store_scratch(). */
    size_t scratch_size;
    char *path;   /* Of the SQLite file. */
    char *folder; /* As given to store_open(). */
    char *wal_path;
    int file, wal_file;  /* To read them without SQLite; -1: missing. */
    struct wal_scan wal; /* While serving: as of the last confirmed commit. */
    struct store_stamp stamp;
    bool after_old_build; /* A build before 0.4.0 ran it last. */
    bool after_deletion;  /* The folder's last change before store_lock() deleted a file. */
    bool made_lock;       /* store_lock() has created store.lock. */
    struct store_watch watch;
    struct survey *survey;        /* Instead of `db`, with STORE_INSPECT and STORE_RECOVER. */
    bool incomplete, wal_damaged; /* What the survey has found. */
    char error[STORE_ERROR_MAX];
};

/* ------------------------------------------------------------------ errors */

/* Sets the text that store_error() returns, and returns `rc`. */
enum store_rc store_fail(struct store *store, enum store_rc rc, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* The same with SQLite's message about its last call.  `doing` is the start of the sentence,
 * such as "reading the log". */
enum store_rc store_fail_sqlite(struct store *store, const char *doing);

/* ------------------------------------------------------------------ format */

/* The statements that create the tables, in order. */
extern const char *const store_schema[STORE_TABLES];

/* Returns the path `dir`/store.db followed by `suffix`.  The caller frees it.  NULL: out of
 * memory. */
char *store_path(const char *dir, const char *suffix);

/* Opens `dir` and locks the store in it.  `make`: there is none yet.  STORE_BUSY: another
 * process has the lock.  In lock.c. */
enum store_rc store_lock(struct store *store, const char *dir, bool make);
void store_unlock(struct store *store); /* Also after a failed store_lock(). */

/* Returns STORE_FORMAT_UNKNOWN if this build doesn't support the format. */
enum store_rc store_check_format(struct store *store, uint32_t format);

/* Is this a store, in a supported format?  Uses only read(2), because SQLite may write to any
 * file that it opens. */
enum store_rc store_check_header(struct store *store);

/* Returns STORE_DAMAGED if recovery would drop an acknowledged transaction from the WAL, and
 * STORE_FORMAT_UNKNOWN if the WAL has a newer header with an unsupported format.  In wal.c,
 * like the next four. */
enum store_rc store_scan_wal(struct store *store, struct wal_scan *ret_scan);

off_t wal_frame_at(uint32_t frame);
bool wal_read_salt(int fd, uint64_t *ret_salt);

/* Returns the page that a frame contains; 0: there is no such frame with this salt. */
uint32_t wal_frame_page(int fd, uint32_t frame, uint64_t salt);

/* Gives the store's folder a synced copy of up to `size` bytes of a file, atomically.  `from` -1:
 * an empty file. */
bool store_copy_file(const struct store *store, int from, uint64_t size, const char *name);

/* Replaces the WAL by a synced copy, or makes an empty one, and syncs the folder.  In wal.c.
 *
 * After a failed sync, the page cache has frames that the disk lacks, and no later sync writes
 * them.  If a checkpoint copied such frames into the file and power failed halfway, the file
 * would have pages that nothing can repair.
 *
 * The copy ends after the last commit.  The rest may be a transaction that has filled the disk.
 *
 * SQLite makes a missing WAL itself, but ignores a failed sync of the folder.  After a power
 * cut the WAL could then be gone, and all commits with it. */
enum store_rc store_renew_wal(struct store *store);

/* Is the schema exactly what store_init() creates? */
enum store_rc store_check_schema(struct store *store);

enum store_rc store_prepare(struct store *store);
void store_finalize(struct store *store);

/* The initial contents of a new file. */
struct store_content {
    const struct store_identity *identity;
    const struct paxos_hard *hard;
    uint64_t incarnation; /* The last one used. */
    /* Writes further contents; NULL: there are none. */
    enum store_rc (*fill)(void *context, struct store *store);
    void *context;
    const struct store_companion *companion; /* NULL: there is none. */
};

/* Does nothing if `companion` is NULL. */
enum store_rc store_write_companion(struct store *store, const struct store_companion *companion);

/* Makes `dir` and in it a complete store, or none. */
enum store_rc store_make(const char *dir, const struct store_content *content, char *ret_detail,
                         size_t detail_size);

/* The same in the folder that `store` has locked.  The path of `store` must be that of
 * `store.db.new`.  With `replace`, the existing store is kept as `store.db.before`, with its
 * WAL, and an earlier one of that name as `store.db.before.N`. */
enum store_rc store_make_file(struct store *store, const struct store_content *content,
                              bool replace);

/* Has a crash left the WAL of a replaced store beside the new one?  In init.c. */
bool store_has_replaced_wal(const struct store *store);

/* Replaces `old`, which is open, by a new file.  `old` must then be closed without another
 * write.  In state.c. */
enum store_rc store_replace(struct store *old, const struct store_content *content);

/* Is there space for a checkpoint, and for the WAL to grow again?  In sqlite.c. */
bool store_has_room(struct store *store);

/* How many bytes of optional rows one transaction may add, without taking the space that the
 * replica needs to keep running. */
uint64_t store_spare_bytes(struct store *store);

/* Can a piece of a snapshot be written into free pages, or into space that the WAL doesn't need? */
bool store_may_grow(struct store *store);

/* Makes SQLite's cache large, for checkpoints with many rows, or small again. */
void store_size_cache(struct store *store, bool large);

/* Returns the name of the VFS that writes the WAL with few system calls.  The first call
 * registers it on top of the VFS that is the default at that time.  In vfs.c. */
const char *store_vfs_name(void);

/* File control of that VFS: returns the `struct page_sums *` of the store's file. */
enum { STORE_PAGE_SUMS = 0x6c6f636c };

/* Records a page that was read or written.  Ignores other sizes. */
void page_sums_put(struct page_sums *sums, const void *data, int size, sqlite3_int64 at,
                   bool written);

/* Compares the next part of the file with the disk, and repairs the disk where it can.
 * `*ret_lost`: a page is lost, so all rows must be searched.  In disk.c. */
enum store_rc store_check_disk(struct store *store, struct store_scrub *scrub, bool *ret_lost);

/* Reads the promise and the open votes into SQLite's cache, from which store_check_disk() can write
 * them again.  Call it after writing or reading many rows, whose pages displace them. */
void store_cache_votes(struct store *store);

/* Writes the promise and the votes again.  No other replica has them, but SQLite's cache should
 * have their pages.  While space is low, it does nothing, because a write that fails would be
 * final. */
enum store_rc store_rewrite_own(struct store *store);

enum store_rc store_open_disk(struct store *store);
void store_close_disk(struct store *store);

/* While this is on, the store's file is read in blocks of many pages, to read whole tables
 * faster.  It must be off otherwise, because a search for damage has to read from the disk
 * itself. */
void store_read_ahead(struct store *store, bool on);

/* Records the identity of the file `name`, as part of the current transaction.  In file_id.c,
 * like the next one. */
bool store_file_id_put(struct store *store, const char *name);
enum store_rc store_file_id_check(struct store *store); /* STORE_MOVED: it was copied. */

/* STORE_ENDED: the replica no longer takes part.  In sqlite.c. */
enum store_rc store_check_ended(struct store *store);

/* Returns STORE_DAMAGED if the log has rows that don't have the form of log rows.  Then a page of
 * another table has overwritten a page of the log, and votes may be missing unnoticed.  In
 * repair.c. */
enum store_rc store_check_log_rows(struct store *store);

/* Replaces the damaged file by a new one with its identity, promise and votes but without a
 * state.  Fails if one of those is damaged.  `store` must then be closed and opened again.
 * store_error() describes the damage, before and after this call.  In repair.c. */
enum store_rc store_repair_file(struct store *store);

/* The replica can't be trusted any more, and must be replaced.  Adds that to store_error(), and
 * returns STORE_DAMAGED.  In repair.c. */
enum store_rc store_fail_for_good(struct store *store);

/* The same for STORE_INCOMPLETE, where the right files may still exist. */
enum store_rc store_fail_incomplete(struct store *store);

/* Returns a buffer of at least `size` bytes, which keeps its contents from call to call.  NULL:
 * out of memory. */
uint8_t *store_scratch(struct store *store, size_t size);

/* ------------------------------------------------------------ wal_checkpoint.c */

/* Call after a commit, before it is reported as durable.  A failure is final. */
enum store_rc store_confirm(struct store *store);

/* Copies the whole WAL into the file and syncs that.  With `truncate`, the WAL is then
 * truncated to 0 bytes.  The next commit must be that of a stamp. */
enum store_rc store_wal_checkpoint(struct store *store, bool truncate);

/* Adds store->stamp to the first transaction of a WAL, and commits that. */
enum store_rc store_commit_stamp(struct store *store);

/* Runs a checkpoint, and begins the next generation of the WAL.  A failure is final. */
enum store_rc store_restart_wal(struct store *store, bool truncate);

/* --------------------------------------------------------------- witness.c */

/* Sets store->stamp.  STORE_INCOMPLETE: acknowledged commits are missing.  If the WAL doesn't
 * belong to the file, store->wal.frames is then 0. */
enum store_rc store_check_complete(struct store *store);

/* Reads the stamp of the file, with this many frames of the WAL on top. */
struct store_stamp store_stamp_read(const struct store *store, uint32_t frames);
bool store_stamp_put(struct store *store);

/* Returns why a WAL with this stamp can't belong to the file; NULL: it can. */
const char *store_stamp_mismatch(const struct store_stamp *file, const struct store_stamp *wal);

/* Records store->stamp and store->wal, which must be durable.  `copying`: a WAL checkpoint
 * begins. */
enum store_rc store_witness_put(struct store *store, bool copying, bool sync);

/* ----------------------------------------------------------------- watch.c */

/* Accepts the files as they are.  Until the first call, the next two check nothing. */
enum store_rc store_watch_reset(struct store *store);

/* Is the WAL long enough?  Call this before a commit, which would extend it again. */
enum store_rc store_watch_length(struct store *store);

/* Are the file and the WAL in place, with their contents?  Call this outside of transactions.
 */
enum store_rc store_watch_files(struct store *store);

/* ---------------------------------------------------------------- survey.c */

enum store_rc survey_open(struct store *store);
void survey_close(struct survey *s); /* Takes NULL. */

/* The value is borrowed until the next row is read. */
enum store_rc survey_meta(struct store *store, enum store_meta id, struct bytes *ret_value);

/* Sets the ends of the log in `boot`.  Returns how many of the slots to be replayed it has. */
uint64_t survey_log_count(const struct store *store, struct store_boot *boot);

/* As store_visit_log() and store_visit_rows(). */
enum store_rc survey_visit_log(struct store *store, uint64_t first, uint64_t last,
                               uint32_t limit,
                               bool (*visit)(void *context, const struct paxos_entry *entry),
                               void *context);
enum store_rc survey_visit_rows(struct store *store,
                                bool (*visit)(void *context, const struct lease_row *row),
                                void *context);

/* -------------------------------------------------------------- statements */

/* Runs a statement that returns no rows, and resets it. */
bool store_run(struct store *store, enum store_stmt which);

/* Bind a value.  Empty bytes are bound as an empty blob, not as NULL, which is another
 * value. */
void store_bind_u64(struct store *store, enum store_stmt which, int index, uint64_t value);
void store_bind_bytes(struct store *store, enum store_stmt which, int index,
                      struct bytes value);

/* Column `index` of the statement's current row.  Bytes are borrowed until the next step, and
 * never NULL. */
uint64_t store_column_u64(sqlite3_stmt *stmt, int index);
struct bytes store_column_bytes(sqlite3_stmt *stmt, int index);

/* -------------------------------------------------------------------- rows */

/* The checksum that a row must have in `sum`.  It covers the table, the key and the value, so
 * that a row in the place of another one is detected too. */
uint64_t store_sum_meta(uint64_t id, struct bytes value);
uint64_t store_sum_log(uint64_t slot, uint64_t ballot, struct bytes value);
uint64_t store_sum_state(struct bytes key, struct bytes value);
uint64_t store_sum_missing(struct bytes key); /* An original: the key had no row. */

/* Decodes the columns of a log row.  False: they are malformed. */
bool store_entry_decode(uint64_t slot, uint64_t ballot, struct bytes value,
                        struct paxos_entry *ret_entry);

/* Compares keys in the order of SQLite, as bytes_compare() does. */
int store_cursor_compare(const struct paxos_cursor *a, const struct paxos_cursor *b);

bool store_meta_put(struct store *store, enum store_meta id, struct bytes value);

/* Also changes the format number if the members' level has changed. */
bool store_hard_put(struct store *store, const struct paxos_hard *hard);
enum store_rc store_hard_get(struct store *store, struct paxos_hard *ret_hard);

/* Never lowers the mark. */
bool store_chosen_put(struct store *store, uint64_t mark);

/* Reads the part of store_boot() that no other replica can restore: identity, incarnation, hard
 * state and chosen mark. */
enum store_rc store_boot_own(struct store *store, struct store_boot *boot);

/* Stores the position of the copy in use, and the members there (NULL: unchanged).  Ignores the
 * set's rows. */
bool store_applied_put(struct store *store, const struct store_set *at);

/* Writes a row to the copy in use.  A row without a value is deleted. */
bool store_row_put(struct store *store, const struct lease_row *row);

/* Adds a new row to any copy, without counting it. */
bool store_row_add(struct store *store, uint64_t copy, const struct lease_row *row);

/* Measures the room for originals.  Call this before the first row of a checkpoint. */
void store_limit_originals(struct store *store);

/* Saves a row in use for the open snapshot, if there is one.  Call this before the row
 * changes.  Ends the snapshot if the disk has no room for further originals. */
bool store_save_original(struct store *store, struct bytes key);

/* Writes a received piece.  With the last one, the snapshot may become the state. */
bool store_receive(struct store *store, const struct paxos_part *part);

/* Deletes a part of the garbage, in a transaction of its own. */
bool store_delete_garbage(struct store *store);

/* Copies the row's value to `buffer`.  STORE_DAMAGED: the row is missing, too large, or doesn't
 * match its checksum. */
enum store_rc store_meta_get(struct store *store, enum store_meta id, void *buffer, size_t size,
                             struct bytes *ret_value);

#endif
