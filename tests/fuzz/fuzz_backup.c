/* SPDX-License-Identifier: Apache-2.0
 *
 * Backups, from the piece that lockctl receives to the rows that a restore reads.  These are the
 * rows of the piece, also if it was wrapped.  Each refusal has a message.
 *
 * Input: one byte of flags, a text ended by a 0, and the piece.  If the text isn't empty, it
 * replaces a fact in the file.  With DAMAGED, it instead overwrites bytes of the wrapper.
 */
#include "tests/fuzz/folder.h"
#include "tests/fuzz/lockctl.h"

#include <sqlite3.h>

#include "lease/loader/wrapper.h"
#include "lockd/store/store.h"
#include "paxos/base/hash.h"
#include "tools/lockctl/commands/backup/file.h"

enum { WRAPPED = 1, DAMAGED = 2, NEWER_LEVEL = 4, FACT_SHIFT = 3 };

/* Adds to a sum that doesn't depend on the order of the rows. */
static bool add_row(void *context, const struct lease_row *row)
{
    *(uint64_t *)context +=
        hash64_seeded(row->value.data, row->value.size, hash64(row->key.data, row->key.size));
    return true;
}

struct summary {
    uint64_t sum, digest;
    bool valid;      /* The rows are a state. */
    bool is_wrapper; /* A row marks them as a wrapper. */
};

static struct summary summarize(struct bytes piece)
{
    size_t used = 0;
    struct lease_state *l = lease_new(&FUZZ_ALLOCATOR(&used), &LEASE_LIMITS_DEFAULT);
    struct summary s = {.valid = true};
    for (struct reader r = reader_over(piece); read_left(&r) > 0;) {
        uint32_t level;
        const struct lease_row row = wrapper_read_row(&r);
        s.valid = s.valid && !r.failed && lease_row_load(l, &row);
        s.is_wrapper |= !r.failed && add_row(&s.sum, &row) && wrapper_begins(&row, &level);
    }
    s.digest = lease_digest(l);
    s.valid = s.valid && lease_loaded(l, /* slot= */ 1, /* position= */ 0, s.digest);
    lease_free(l);
    return s;
}

static bool write_backup(const char *path, struct bytes piece, struct backup_facts facts)
{
    char why[BACKUP_WHY_MAX] = "";
    struct backup_result result;
    struct backup_file *f = backup_begin(path, why);
    assert(f != NULL);
    facts.total = hash64(piece.data, piece.size);
    const bool written = backup_add(f, piece.data, piece.size, facts.total, why) &&
                         backup_finish(f, &facts, &result, why);
    backup_end(f);
    assert(written || is_message(why, sizeof why));
    return written;
}

static void replace_fact(const char *path, unsigned which, const char *text)
{
    static const char *const names[] = {"cell", "slot", "position", "digest", "made_ms", "level"};
    sqlite3 *db = NULL;
    char *sql = sqlite3_mprintf("UPDATE backup SET value = %Q WHERE name = %Q", text,
                                names[which % (sizeof names / sizeof *names)]);
    const bool replaced = sqlite3_open(path, &db) == SQLITE_OK &&
                          sqlite3_exec(db, sql, NULL, NULL, NULL) == SQLITE_OK;
    assert(replaced);
    sqlite3_close(db);
    sqlite3_free(sql);
}

/* Returns the sum of the rows; 0: the file is refused. */
static uint64_t read_backup(const char *path)
{
    char why[BACKUP_WHY_MAX] = "";
    struct store_backup head;
    uint64_t sum = 0;
    const bool read = store_backup_read(path, &head, add_row, &sum, why, sizeof why) == STORE_OK;
    assert(read ? memchr(head.cell, 0, sizeof head.cell) != NULL : is_message(why, sizeof why));
    return read ? sum : 0;
}

/* Each three bytes of the patch are an offset and a value. */
static void damage(struct writer *w, const char *patch)
{
    for (struct reader r = reader_over(word(patch)); read_left(&r) >= 3;) {
        const size_t at = read_u16(&r) % w->size;
        w->data[at] = read_u8(&r);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct reader r = reader_over(bytes_of(data, size));
    const uint8_t flags = read_u8(&r);
    char *change = pick_string(&r);
    struct bytes piece = pick_rest(&r);
    const struct summary summary = summarize(piece);
    const struct backup_facts facts = {.cell = "test",
                                       .slot = 1,
                                       .digest = summary.digest,
                                       .level = paxos_level + ((flags & NEWER_LEVEL) != 0)};
    const struct wrapper_source source = {.rows = piece, .digest = summary.digest};
    struct writer w = writer_over(malloc(wrapper_bound(size)), wrapper_bound(size));
    const bool wrapped = (flags & WRAPPED) != 0 && wrapper_wrap(&source, &w);
    assert(wrapped || (flags & WRAPPED) == 0 || !summary.valid);
    if (wrapped) {
        damage(&w, (flags & DAMAGED) != 0 ? change : "");
        piece = bytes_of(w.data, w.size);
    }
    const bool intact = summary.valid && !summary.is_wrapper && change[0] == 0;
    const char *path = in_folder("backup");
    const bool written = write_backup(path, piece, facts);
    if (written && change[0] != 0 && (flags & DAMAGED) == 0) {
        replace_fact(path, flags >> FACT_SHIFT, change);
    }
    const uint64_t sum = written ? read_backup(path) : 0;
    assert(!intact || sum == summary.sum);
    unlink(path);
    free(w.data);
    free(change);
    return 0;
}
