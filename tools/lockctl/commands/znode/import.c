/* SPDX-License-Identifier: Apache-2.0
 *
 * import.c -- lockctl znode import: writes a copy of ZooKeeper's tree into the cell.
 */
#include "tools/lockctl/commands/znode/internal.h"

#include "paxos/base/min_max.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>

struct import {
    struct master *master;
    const struct import_options *options;
    uint64_t id;
    struct znode_status status; /* From the last answer. */
    struct source *source;
    struct copy copy;
    uint8_t room[ZNODE_MESSAGE_MAX];
};

/* ------------------------------------------------------------------ orders */

static struct writer new_order(struct import *m, enum znode_order kind)
{
    struct writer w = writer_over(m->room, sizeof m->room);
    write_u8(&w, (uint8_t)kind);
    write_u64(&w, m->id);
    return w;
}

static enum exit_code call(struct import *m, enum operation method, const struct writer *w)
{
    struct reader rest;
    return znode_call(m->master, method, w, &m->status, &rest);
}

static enum exit_code read_status(struct import *m)
{
    struct writer w = writer_over(m->room, sizeof m->room);
    znode_query_write(&w, &(struct znode_query){.kind = ZNODE_QUERY_STAT, .path = ZK_TEXT("/")});
    return call(m, OP_ZNODE_QUERY, &w);
}

static enum exit_code begin(struct import *m)
{
    enum exit_code code = EXIT_DONE;
    while (code == EXIT_DONE && (m->status.import != m->id || m->status.znodes > ZNODE_RESERVED)) {
        struct writer w = new_order(m, ZNODE_IMPORT_BEGIN);
        znode_plan_write(&w, &(struct znode_plan){.cell_zxid = m->status.zxid,
                                                  .source_zxid = m->copy.zxid,
                                                  .znodes = m->copy.imported,
                                                  .bytes = m->copy.bytes,
                                                  .replaces = m->options->replaces});
        code = call(m, OP_ZNODE_ORDER, &w);
    }
    return code;
}

/* Appends the entry to the order in `w`.  If that is full, sends it and begins the next. */
static enum exit_code add_entry(struct import *m, struct writer *w, const struct znode_entry *entry)
{
    const struct writer before = *w;
    znode_entry_write(w, entry);
    if (!w->failed) {
        return EXIT_DONE;
    }
    const enum exit_code code = call(m, OP_ZNODE_ORDER, &before);
    *w = new_order(m, ZNODE_IMPORT_ADD);
    znode_entry_write(w, entry);
    return code;
}

static enum exit_code add_all(struct import *m)
{
    struct writer w = new_order(m, ZNODE_IMPORT_ADD);
    enum exit_code code = EXIT_DONE;
    for (size_t i = 0; i < m->copy.count && code == EXIT_DONE; i++) {
        struct znode_entry entry = m->copy.znodes[i].entry;
        size_t left = entry.piece.size;
        for (bool more = !m->copy.znodes[i].is_skipped; more && code == EXIT_DONE;) {
            entry.piece.size = min_of(left, ZNODE_ENTRY_DATA_MAX);
            code = add_entry(m, &w, &entry);
            left -= entry.piece.size;
            more = left > 0;
            if (more) {
                entry.offset += ZNODE_ENTRY_DATA_MAX;
                entry.piece.data += ZNODE_ENTRY_DATA_MAX;
            }
        }
    }
    return code == EXIT_DONE ? call(m, OP_ZNODE_ORDER, &w) : code;
}

static enum exit_code end(struct import *m)
{
    struct writer w = new_order(m, ZNODE_IMPORT_END);
    write_u64(&w, m->copy.imported);
    return call(m, OP_ZNODE_ORDER, &w);
}

/* ------------------------------------------------------------------- steps */

static void print_result(const struct import *m)
{
    const struct lockctl *ctl = m->master->ctl;
    const struct copy *c = &m->copy;
    if (ctl->output == OUTPUT_JSON) {
        printf("{\"imported\":%" PRIu64 ",\"skipped_ephemeral\":%" PRIu64
               ",\"skipped_reserved\":%" PRIu64 ",\"zxid\":\"0x%" PRIx64 "\"}\n",
               c->imported, c->ephemerals, c->reserved, m->status.zxid);
    } else {
        printf("imported %" PRIu64 " znodes; skipped %" PRIu64 " ephemeral and %" PRIu64
               " reserved ones; the cell's zxid is 0x%" PRIx64 "\n"
               "containers and TTL znodes, if there were any, are persistent now\n",
               c->imported, c->ephemerals, c->reserved, m->status.zxid);
    }
    if (c->ephemerals > 0) {
        print_error(ctl, /* name= */ NULL,
                    "the source has ephemeral znodes, so its clients may still hold locks; stop "
                    "them before any client uses this cell");
    }
}

/* A source without znodes is probably a new ensemble, or the wrong one. */
static enum exit_code check_not_empty(const struct import *m)
{
    if (m->copy.imported > 0 || m->options->allows_empty || m->status.is_importing ||
        m->status.znodes <= ZNODE_RESERVED) {
        return EXIT_DONE;
    }
    print_error(m->master->ctl, /* name= */ NULL,
                "the source has no znode to import, so --replace would only delete the cell's "
                "znodes; check HOSTS, or give --allow-empty");
    return EXIT_USAGE;
}

/* The first session lasts until the import has begun, so a cell refuses to replace its znodes by
 * their own copy.  The last check takes a new one, because the first may expire meanwhile. */
static enum exit_code copy_tree(struct import *m)
{
    const struct lockctl *ctl = m->master->ctl;
    if (m->status.znodes > ZNODE_RESERVED && !m->status.is_importing && !m->options->replaces) {
        /* The cell would refuse, too, but only after the source is read. */
        print_error(ctl, /* name= */ NULL, "%s", znode_order_refusal(LEASE_NOT_EMPTY));
        return EXIT_CONFLICT;
    }
    enum exit_code code = source_open(ctl, m->options, &m->source);
    code = code == EXIT_DONE ? copy_read(ctl, m->source, &m->copy) : code;
    code = code == EXIT_DONE ? copy_verify(ctl, m->source, &m->copy) : code;
    code = code == EXIT_DONE ? check_not_empty(m) : code;
    code = code == EXIT_DONE ? begin(m) : code;
    source_close(m->source);
    m->source = NULL;
    code = code == EXIT_DONE ? add_all(m) : code;
    code = code == EXIT_DONE ? source_open(ctl, m->options, &m->source) : code;
    code = code == EXIT_DONE ? copy_verify(ctl, m->source, &m->copy) : code;
    source_close(m->source);
    code = code == EXIT_DONE ? end(m) : code;
    if (code == EXIT_DONE) {
        print_result(m);
    }
    return code;
}

/* Imports an empty tree in place of the unfinished one. */
static enum exit_code abort_import(struct import *m)
{
    if (!m->status.is_importing) {
        print_error(m->master->ctl, /* name= */ NULL,
                    "no import is unfinished, so nothing is deleted");
        return EXIT_CONFLICT;
    }
    const enum exit_code code = begin(m);
    return code == EXIT_DONE ? end(m) : code;
}

enum exit_code znode_import(struct master *master, const struct import_options *options)
{
    uint64_t id;
    if (getrandom(&id, sizeof id, /* flags= */ 0) != (ssize_t)sizeof id) {
        print_error(master->ctl, /* name= */ NULL, "the system has no random numbers");
        return EXIT_OTHER;
    }
    struct import *m = znode_resize(/* memory= */ NULL, sizeof *m);
    *m = (struct import){.master = master, .options = options, .id = id | 1};
    enum exit_code code = read_status(m);
    if (code == EXIT_DONE) {
        code = options->aborts ? abort_import(m) : copy_tree(m);
    }
    if (code != EXIT_DONE && m->status.is_importing) {
        print_error(master->ctl, /* name= */ NULL, UNFINISHED_IMPORT);
    }
    copy_free(&m->copy);
    free(m);
    return code;
}
