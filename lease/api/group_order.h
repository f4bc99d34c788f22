/* SPDX-License-Identifier: Apache-2.0
 *
 * group_order.h -- what the mover and the cells of a group exchange.
 *
 * The *mover* (`lockctl group`) sends an order to one cell, and gets that cell's report back.
 * Orders may be lost, late or repeated, and several movers may run.  A cell that is to act
 * first gives a number in its own log, and the order to act must quote it.
 * docs/groups-protocol.md explains the protocol.
 */
#ifndef LEASE_API_GROUP_ORDER_H
#define LEASE_API_GROUP_ORDER_H

#include "lease/api/group_map.h"

enum {
    GROUP_PIECE_MAX = 256 * 1024, /* Bytes of `data` in an order or a report. */
    GROUP_MIGRATION_BYTES_MAX =
        8 * 1024 * 1024,               /* Bytes of a directory that can move, as it is sent. */
    GROUP_MIGRATION_NODES_MAX = 20000, /* Its nodes. */
    GROUP_MESSAGE_MAX = GROUP_PIECE_MAX + 1024, /* Bytes of an encoded order or report. */
    GROUP_FREEZE_MS_DEFAULT = 800,              /* After this time the master thaws a directory. */
    GROUP_FREEZE_MS_MAX = 60000,
    GROUP_ANNOUNCED_MAX = 256, /* Directories that a cell has announced at a time. */
    GROUP_ANNOUNCE_MS = 30000, /* Without any order for so long, the master withdraws them. */
};

/* O is the cell that has a directory, N the one that is to get it.  The comments name the
 * members of the order, and what `data` of the report has. */
enum group_step {
    /* Queries.  They are linearizable reads. */
    GROUP_LOOK = 1, /* Only the report. */
    GROUP_MAPS,     /* Data: the map in force or, with `amount` 1, that of the seal. */
    GROUP_NAMES,    /* Data: the placed names that exist here after `name`, each ended by '\n'.
                     * Empty: there are no more. */
    GROUP_PROBE,    /* `name`: the verdict that FREEZE would get.  UNBOUND: data is the label of
                     * a session that it waits for. */
    GROUP_READ,     /* Data: piece `amount`, from 0, of the outgoing parcel `number`. */

    /* A change of the map. */
    GROUP_SEAL,   /* `data`: the next map.  `amount`: the epoch of the newest map in force that
                   * the mover has seen.  `number`: random, to recognise a repeated order.
                   * `adopt`: the parcels whose other cell is lost.  `peer`: a lost cell, whose
                   * transactions are aborted if they are in the way. */
    GROUP_ASSIGN, /* `number`: the seal.  `data`: for each name, u64 the cell that has it | u8
                   * length, name.  If that is another cell, a copy here is deleted:
                   * in a restored cell or, with `amount` 1, in one whose backup is from before
                   * it joined. */
    GROUP_OPEN,   /* `number`: the seal.  `amount`: the highest `highest` of all cells, read
                   * with their last page of names.  `adopt`: see enum group_adopt. */

    /* A move. */
    GROUP_ANNOUNCE, /* O: holders in `name` are to bind their sessions to `peer`. */
    GROUP_WITHDRAW, /* O: ends the announcement of `name`, or all if that is empty. */
    GROUP_FREEZE, /* O: packs the announced `name`.  `amount`: ms until the master thaws it. */
    GROUP_EXPECT, /* N: `name` comes from `peer`, under its `number`.  `amount`: the epoch of
                   * O's map.  `ticket.secret`: random. */
    GROUP_PIECE,  /* N: `data` is piece `amount` for `ticket`. */
    GROUP_FULL,   /* N: all pieces for `ticket` are there.  N can't refuse after this. */
    GROUP_GIVE,   /* O: gives the frozen `number` to `peer`, which has issued `ticket`. */
    GROUP_TAKE,   /* N: O has given it.  `ticket` is the proof, so any client may send this. */
    GROUP_ACK,    /* O: N has taken `number`. */
    GROUP_THAW,   /* O: the frozen `number` stays. */
    GROUP_DROP,   /* N: drops `ticket` unless it is full. With `amount` 1 also then: O has
                   * neither frozen nor given its number. */
    GROUP_STEP_LAST = GROUP_DROP,
};

/* A parcel whose other cell is lost may be the only copy of its directory.  OPEN unpacks those
 * that these bits name, and discards the others. */
enum group_adopt { GROUP_ADOPT_OUTGOING = 1, GROUP_ADOPT_INCOMING = 2 };

/* N's number for a move.  O shows the secret to clients once it has given the directory. */
struct group_ticket {
    uint64_t number, secret;
};

struct group_order {
    enum group_step step;
    uint64_t cell; /* The id of the cell for which it is meant.  Queries may have 0. */
    uint64_t peer; /* The id of the other cell. */
    uint64_t number;
    uint64_t amount;
    struct group_ticket ticket;
    uint8_t adopt;
    struct bytes name; /* A top-level name. */
    struct bytes data;
};

#define GROUP_VERDICT_MAP(X)                                                                   \
    X(GROUP_DONE, "done")                                                                      \
    X(GROUP_MALFORMED, "the order is malformed")                                               \
    X(GROUP_OTHER_CELL, "the order is for a cell with another id")                             \
    X(GROUP_OTHER_GROUP, "the cell belongs to another group")                                  \
    X(GROUP_NO_MEMBER, "the cell is no member of the group")                                   \
    X(GROUP_FILE_EXISTS, "the cell has a node " GROUP_FILE " of its own")                      \
    X(GROUP_OUTDATED, "another change or move has taken its place")                            \
    X(GROUP_LOCKS_CLOSED, "the cell's locks are closed after a restore")                       \
    X(GROUP_SEALED, "a change of the map is under way")                                        \
    X(GROUP_BUSY, "another move is under way")                                                 \
    X(GROUP_MISSING, "the cell doesn't have this name")                                        \
    X(GROUP_OWNED, "the cell has this name already")                                           \
    X(GROUP_UNBOUND, "a holder has no session at the new cell")                                \
    X(GROUP_TOO_LARGE, "the directory is too large to move")                                   \
    X(GROUP_NO_ROOM, "the new cell would exceed a limit or a quota")                           \
    X(GROUP_OTHER_ACLS, "the two cells have different ACLs")                                   \
    X(GROUP_OTHER_PRINCIPAL, "a holder has another principal at the new cell")                 \
    X(GROUP_RESERVED, "a transaction between cells is under way; see `lockctl status`")

enum group_verdict {
#define GROUP_VERDICT_ENUM(name, text) name,
    GROUP_VERDICT_MAP(GROUP_VERDICT_ENUM)
#undef GROUP_VERDICT_ENUM
        GROUP_VERDICT_LAST = GROUP_RESERVED,
};

enum group_membership {
    GROUP_ALONE = 0, /* No map is in force.  The cell may be sealed, to join. */
    GROUP_MEMBER,
    GROUP_FORMER,   /* It was removed, and only forwards clients. */
    GROUP_RESTORED, /* It has a member's state, and serves none of it until a map names it. */
};

enum group_phase {
    GROUP_IDLE = 0,
    GROUP_PENDING,   /* Outgoing: frozen.  Incoming: pieces are missing. */
    GROUP_COMMITTED, /* Outgoing: given.  Incoming: full. */
};

/* A cell has at most one outgoing and one incoming move. */
struct group_migration {
    enum group_phase phase;
    uint64_t peer;
    uint64_t number;            /* O's. */
    struct group_ticket ticket; /* Outgoing: only once it is given. */
    uint32_t pieces;
    struct bytes name;
};

/* The verdict on an order, and the state of the cell after it. */
struct group_report {
    enum group_verdict verdict;
    enum group_membership membership;
    bool locks_closed;
    uint64_t cell;
    uint64_t epoch;        /* Of the map in force; 0: there is none. */
    uint64_t sealed_epoch; /* Of the last seal, also if that is over; 0: there was none. */
    uint64_t seal;         /* Its number; 0: the cell isn't sealed. */
    uint64_t highest;      /* No revision or instance of this cell is above it. */
    uint64_t acls_digest;         /* LOOK: the digest of acl/, and of the root's ACL names. */
    uint64_t names_count;        /* How many placed names exist here. */
    uint64_t announced_to; /* The cell to which `announced` directories are to move. */
    uint32_t announced_count;
    struct group_migration outgoing, incoming;
    struct bytes data;
};

static inline bool group_is_query(enum group_step step)
{
    return step <= GROUP_READ;
}

static inline const char *group_step_text(enum group_step step)
{
    static const char *const texts[GROUP_STEP_LAST + 1] = {
        "",       "look", "maps",     "names",    "probe",  "read",   "seal",
        "assign", "open", "announce", "withdraw", "freeze", "expect", "piece",
        "full",   "give", "take",     "ack",      "thaw",   "drop"};
    return texts[step];
}

static inline const char *group_verdict_text(enum group_verdict verdict)
{
    static const char *const texts[] = {
#define GROUP_VERDICT_TEXT(name, text) [name] = (text),
        GROUP_VERDICT_MAP(GROUP_VERDICT_TEXT)
#undef GROUP_VERDICT_TEXT
    };
    return texts[verdict];
}

/* ---------------------------------------------------------------- encoding */

/* Orders are stored in the log.  Both encodings begin with this byte. */
enum { GROUP_FORMAT = 1 };

static inline void group_order_encode(const struct group_order *o, struct writer *w)
{
    write_u8(w, GROUP_FORMAT);
    write_u8(w, (uint8_t)o->step);
    write_u64(w, o->cell);
    write_u64(w, o->peer);
    write_u64(w, o->number);
    write_u64(w, o->amount);
    write_u64(w, o->ticket.number);
    write_u64(w, o->ticket.secret);
    write_u8(w, o->adopt);
    write_bytes(w, o->name);
    write_bytes(w, o->data);
}

/* Byte strings are borrowed from the input.  False: it is malformed. */
static inline bool group_order_decode(struct bytes bytes, struct group_order *ret_order)
{
    struct reader r = reader_over(bytes);
    struct group_order *o = ret_order;
    const uint8_t format = read_u8(&r);
    const uint8_t step = read_u8(&r);
    o->step = (enum group_step)step;
    o->cell = read_u64(&r);
    o->peer = read_u64(&r);
    o->number = read_u64(&r);
    o->amount = read_u64(&r);
    o->ticket.number = read_u64(&r);
    o->ticket.secret = read_u64(&r);
    o->adopt = read_u8(&r);
    o->name = read_bytes(&r);
    o->data = read_bytes(&r);
    return read_done(&r) && format == GROUP_FORMAT && step >= GROUP_LOOK &&
           step <= GROUP_STEP_LAST && o->name.size <= GROUP_TOP_MAX &&
           o->data.size <= GROUP_PIECE_MAX;
}

static inline void group_migration_encode(const struct group_migration *m, struct writer *w)
{
    write_u8(w, (uint8_t)m->phase);
    write_u64(w, m->peer);
    write_u64(w, m->number);
    write_u64(w, m->ticket.number);
    write_u64(w, m->ticket.secret);
    write_u32(w, m->pieces);
    write_bytes(w, m->name);
}

static inline bool group_migration_decode(struct reader *r, struct group_migration *ret_move)
{
    const uint8_t phase = read_u8(r);
    ret_move->phase = (enum group_phase)phase;
    ret_move->peer = read_u64(r);
    ret_move->number = read_u64(r);
    ret_move->ticket.number = read_u64(r);
    ret_move->ticket.secret = read_u64(r);
    ret_move->pieces = read_u32(r);
    ret_move->name = read_bytes(r);
    return phase <= GROUP_COMMITTED && ret_move->name.size <= GROUP_TOP_MAX &&
           (phase != GROUP_COMMITTED || ret_move->name.size > 0);
}

static inline void group_report_encode(const struct group_report *report, struct writer *w)
{
    write_u8(w, GROUP_FORMAT);
    write_u8(w, (uint8_t)report->verdict);
    write_u8(w, (uint8_t)report->membership);
    write_u8(w, report->locks_closed);
    write_u64(w, report->cell);
    write_u64(w, report->epoch);
    write_u64(w, report->sealed_epoch);
    write_u64(w, report->seal);
    write_u64(w, report->highest);
    write_u64(w, report->acls_digest);
    write_u64(w, report->names_count);
    write_u64(w, report->announced_to);
    write_u32(w, report->announced_count);
    group_migration_encode(&report->outgoing, w);
    group_migration_encode(&report->incoming, w);
    write_bytes(w, report->data);
}

static inline bool group_report_decode(struct bytes bytes, struct group_report *ret_report)
{
    struct reader r = reader_over(bytes);
    struct group_report *report = ret_report;
    const uint8_t format = read_u8(&r);
    const uint8_t verdict = read_u8(&r);
    const uint8_t membership = read_u8(&r);
    report->verdict = (enum group_verdict)verdict;
    report->membership = (enum group_membership)membership;
    report->locks_closed = read_u8(&r) != 0;
    report->cell = read_u64(&r);
    report->epoch = read_u64(&r);
    report->sealed_epoch = read_u64(&r);
    report->seal = read_u64(&r);
    report->highest = read_u64(&r);
    report->acls_digest = read_u64(&r);
    report->names_count = read_u64(&r);
    report->announced_to = read_u64(&r);
    report->announced_count = read_u32(&r);
    const bool moves = group_migration_decode(&r, &report->outgoing) &&
                       group_migration_decode(&r, &report->incoming);
    report->data = read_bytes(&r);
    return moves && read_done(&r) && format == GROUP_FORMAT && verdict <= GROUP_VERDICT_LAST &&
           membership <= GROUP_RESTORED;
}

#endif
