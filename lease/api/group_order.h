/* SPDX-License-Identifier: Apache-2.0
 *
 * group_order.h -- the messages with which a group's shard map is changed, and directories are
 * migrated between its cells.
 *
 * The "mover" is the program that drives both (`lockctl group`).  It sends a request, called an
 * "order", to one cell, and the cell answers with a "report" of its state.  Orders may be lost,
 * delayed or duplicated, and several movers may run at once.  This is safe because a cell begins
 * each map change or migration by issuing a number through its own log, and executes the later
 * orders only if they quote that number.  docs/internals/groups.md explains the protocol.
 */
#ifndef LEASE_API_GROUP_ORDER_H
#define LEASE_API_GROUP_ORDER_H

#include "lease/api/group_map.h"

enum {
    /* The most bytes of data in one message to or from a cell.  Larger data is sent in pieces. */
    GROUP_PIECE_MAX = 256 * 1024,
    /* A directory is "large" above this serialised size or number of nodes.  It then migrates only
     * with orders that have `large` set. */
    GROUP_MIGRATION_BYTES_MAX = 8 * 1024 * 1024,
    GROUP_MIGRATION_NODES_MAX = 20000,
    /* The most data of GROUP_READ_ACLS and GROUP_COPY_ACLS: the largest file, with its names. */
    GROUP_ACLS_DATA_MAX = GROUP_PIECE_MAX + 2048,
    /* The longest encoded message: the most data, plus fixed fields and names. */
    GROUP_MESSAGE_MAX = GROUP_ACLS_DATA_MAX + 1024,
    /* How long a migration may pause the writes to a directory before the master cancels it. */
    GROUP_FREEZE_MS_DEFAULT = 800,
    GROUP_FREEZE_MS_MAX = 60000,
    GROUP_LARGE_FREEZE_MS_MAX = 3600000,
    /* The limit on how many directories a cell may list as about to migrate.  The cell announces
     * those migrations to its clients in advance. */
    GROUP_ANNOUNCED_MAX = 256,
    /* A master cancels announced and frozen migrations if their mover has sent nothing for this
     * long.  A live mover repeats an unanswered order after 2 s. */
    GROUP_ANNOUNCE_MS = 3000,
};

/* The kinds of orders (requests from `lockctl group` to a cell).  Names in backquotes are members
 * of struct group_order. */
enum group_step {
    /* The first five are queries: linearizable reads, which don't change the replicated state. */

    /* Returns only the cell's state (struct group_report), including a hash of its ACLs. */
    GROUP_LOOK = 1,
    /* Returns the text of the cell's shard map.  With `peer`, this is the *question* by which the
     * master of that cell checks that it is still a member.  A cell that has marked `peer` answers
     * GROUP_BUSY, and voids the mark if it may. */
    GROUP_MAPS,
    /* Returns a page of the cell's top-level names, except those that every cell has (acl/ and the
     * map file). */
    GROUP_NAMES,
    /* Asks whether the directory `name` is ready to start migrating now. */
    GROUP_PROBE,
    /* Returns one piece of the serialised directory that this cell is sending in `migration`. */
    GROUP_READ,

    /* The next three steps change the shard map.  Every cell gets them in this sequence. */

    /* Stores the next map, and "seals" the cell: it creates no top-level names until GROUP_OPEN. */
    GROUP_SEAL,
    /* Records where existing top-level names are actually stored.  This is needed for each name
     * that the next map would assign to a different cell. */
    GROUP_ASSIGN,
    /* Puts the next map in force, and lets the cell create top-level names again. */
    GROUP_OPEN,

    /* The remaining steps migrate a top-level directory from a source cell to a destination. */

    /* To the source: announce that the directory `name` will migrate to the cell `peer`.  The
     * source then asks each client that holds locks in the directory to open a session at `peer`,
     * and to register that session to inherit the locks. */
    GROUP_ANNOUNCE,
    /* To the source: cancel the announced migration of `name`, or all if `name` is empty. */
    GROUP_WITHDRAW,
    /* To the source: pause writes to the announced directory `name`, serialise the directory (the
     * migration's "payload"), and issue a migration number. */
    GROUP_FREEZE,
    /* To the destination: prepare to receive `name` from the source `peer`, and issue a "ticket"
     * that identifies the transfer.  The sender chooses `ticket.secret` at random. */
    GROUP_EXPECT,
    /* To the destination: store one piece of the serialised directory for the transfer `ticket`. */
    GROUP_PIECE,
    /* To the destination: all pieces of the transfer `ticket` have been sent, so validate them.  A
     * cell that accepts this order can no longer refuse the directory. */
    GROUP_FULL,
    /* To the source: hand the directory over to the destination `peer`, which has issued `ticket`.
     * GROUP_FREEZE must have paused the directory's writes.  This order commits the migration. */
    GROUP_GIVE,
    /* To the destination: unpack the directory, and start serving it.  Any client may send this
     * order, because the source reveals `ticket` only after it has handed the directory over. */
    GROUP_TAKE,
    /* To the source: the destination has completed `migration`, so discard the stored data. */
    GROUP_ACK,
    /* To the source: cancel the uncommitted `migration`, and resume writes to the directory. */
    GROUP_THAW,
    /* To the destination: discard the data received for the transfer `ticket`. */
    GROUP_DROP,

    /* Only a cell's own master issues this order, from PAXOS_LEVEL_EPHEMERAL on.  It has read a
     * newer map without this cell from another cell, so the cell stops serving for good. */
    GROUP_GIVE_UP,

    /* Builds before PAXOS_LEVEL_ACL_COPIES refuse the remaining steps. */

    /* A query that returns one page of the cell's ACLs: acl/, and the root directory's lists. */
    GROUP_READ_ACLS,
    /* Changes the cell's ACLs to match the root cell's; see lease/group/acl_copy.h. */
    GROUP_COPY_ACLS,
    /* A query after which the master starts no cross-cell transaction and no migration for
     * a while, so that a backup can cut all cells between them. */
    GROUP_HOLD,

    /* Cells below PAXOS_LEVEL_STEPS refuse the remaining steps. */

    /* Adds lost cells to the cell's struct group_mark.  An empty list voids the mark, except for
     * its barred cells.  Each change of the mark issues a new number. */
    GROUP_MARK,
    /* Only a cell's own master issues this order, when another cell has first confirmed its
     * membership.  From then on the cell serves only with standing; see lockd/core/group/gate.h. */
    GROUP_REQUIRE_STANDING,
    /* A query by which an operator gives the cell standing. */
    GROUP_CONFIRM,
    GROUP_STEP_LAST = GROUP_CONFIRM,
};

/* Bits that select a cell's outgoing migration, its incoming one, or both.  If the other cell of a
 * migration has failed permanently, the serialised directory stored here may be the only copy.  At
 * the end of the map change, the cell unpacks ("adopts") the directories of the selected
 * migrations, and discards the others. */
enum group_adopt { GROUP_ADOPT_OUTGOING = 1, GROUP_ADOPT_INCOMING = 2 };

/* The destination cell's identifier for a migration.  The source cell reveals the secret to
 * clients only after it has handed the directory over. */
struct group_ticket {
    uint64_t number, secret;
};

/* A command or query from `lockctl group` to one cell.  `step` selects the member of the union, and
 * enum group_step says which of the common members each step uses. */
struct group_order {
    enum group_step step;
    uint64_t cell;              /* The id of the receiving cell.  In a query, 0 means any cell. */
    struct bytes name;          /* The top-level directory that migrates. */
    uint64_t peer;              /* The id of the other cell of the migration. */
    uint64_t migration;         /* The number that the source cell issued for the migration. */
    struct group_ticket ticket; /* The destination cell's identifier for the migration. */
    /* GROUP_FREEZE, GROUP_TAKE: preserve all that has passed of times to live and lock-delays.  The
     * master sets this from PAXOS_LEVEL_ACL_COPIES on, whatever the sender has asked for. */
    bool exact_times;
    /* GROUP_PROBE, GROUP_FREEZE, GROUP_PIECE, GROUP_FULL: the directory may be large.  An older
     * master would log the flag unchecked, and its replicas would diverge.  So set it only for a
     * cell that has answered GROUP_PROBE with a struct group_size. */
    bool large;
    union {
        struct {
            bool next; /* Return the next map of a change in progress, not the map in force. */
        } maps;
        struct {
            struct bytes after; /* List the names that sort after this one. */
            bool instances;     /* Add each node's instance number.  Release 0.4.0 ignores this. */
        } names;
        struct {
            uint64_t index; /* Which piece of the serialised directory to return, from 0. */
        } read;
        struct {
            struct bytes map; /* The text of the next map. */
            /* A random number, by which the cell recognises a resent order; see group_nonce(). */
            uint64_t nonce;
            /* The epoch of the newest map that the sender has seen in force in any cell. */
            uint64_t known_epoch;
            /* The id of a permanently failed cell, or 0.  Cross-cell transactions that it
             * coordinates are aborted if they block the map change. */
            uint64_t lost_cell;
            /* Bits of enum group_adopt: the migrations that can never finish, because their other
             * cell has failed permanently or this cell was restored from a backup.  They don't
             * block the map change. */
            uint8_t orphans;
            /* If the change gives cells up: the number of the cell's mark, and `sealed_epoch` of
             * its report.  The cell refuses unless both are still the same.  0: no such check. */
            uint64_t mark, known_sealed_epoch;
        } seal;
        struct {
            struct bytes cells; /* The ids of the lost cells, each a u64. */
        } mark;
        struct {
            /* The number that the cell issued when this map change began (GROUP_SEAL). */
            uint64_t seal;
            /* A list of top-level names, each encoded as: u64 id of the cell that keeps it | u8
             * length, name.  If the receiving cell was restored from a backup, it deletes its
             * outdated copies of the directories that other cells keep. */
            struct bytes entries;
            /* The cell was restored from a backup made before it joined the group, so its own state
             * doesn't show that it is a restored member. */
            bool restored;
        } assign;
        struct {
            /* The number that the cell issued when this map change began (GROUP_SEAL). */
            uint64_t seal;
            /* An upper bound for the revisions and instance numbers of all cells, based on what
             * they reported during this map change.  The receiving cell raises its own counters
             * above this number. */
            uint64_t revision_floor;
            /* Bits of enum group_adopt.  If the other cell of a migration has failed permanently,
             * this cell may have the only copy of the directory.  The bits say which directories to
             * recreate from such copies: the outgoing one, the incoming one, or both. */
            uint8_t adopt;
        } open;
        struct {
            /* The master cancels the migration after this long; 0 selects the default. */
            uint64_t duration_ms;
            /* The master's free memory or disk space, whichever is less; 0 if unknown.  The master
             * sets this from PAXOS_LEVEL_STEPS on. */
            uint64_t free_bytes;
        } freeze;
        struct {
            uint64_t epoch; /* The epoch of the source's map; the destination's must be equal. */
        } expect;
        struct {
            uint64_t index;    /* This piece's position in the serialised directory, from 0. */
            struct bytes data; /* The bytes of the piece. */
        } piece;
        struct {
            /* Discard the directory even if it was received completely.  Set only once the source
             * cell is known to have ended this migration. */
            bool even_if_full;
        } drop;
        struct {
            struct bytes map; /* The text of the other cell's map. */
        } give_up;
        struct {
            /* GROUP_COPY_ACLS: the version that the receiving cell's ACLs must still have.
             * GROUP_READ_ACLS: 0, or a revision at which the sender already knows them. */
            uint64_t version;
            /* GROUP_READ_ACLS: the path after which the page begins; empty for the first page.
             * GROUP_COPY_ACLS: the changes. */
            struct bytes data;
        } acls;
        struct {
            uint64_t duration_ms; /* How long the hold lasts from now; 0 ends it. */
            bool transactions;    /* Hold transactions too, not only migrations. */
        } hold;
    };
};

/* A cell's verdicts on a request: success, or the reason for a refusal, each with its message. */
#define GROUP_VERDICT_MAP(X)                                                                       \
    X(GROUP_DONE, "done")                                                                          \
    X(GROUP_MALFORMED, "the order is malformed")                                                   \
    X(GROUP_OTHER_CELL, "the order is for a different cell id")                                    \
    X(GROUP_OTHER_GROUP, "the cell belongs to another group")                                      \
    X(GROUP_NO_MEMBER, "the cell isn't a member of the group")                                     \
    X(GROUP_FILE_EXISTS, "the cell has a node " GROUP_FILE " of its own")                          \
    X(GROUP_OUTDATED, "a newer map change or move has replaced it")                                \
    X(GROUP_LOCKS_CLOSED, "the cell's locks are closed after a restore")                           \
    X(GROUP_SEALED, "a change of the map is under way")                                            \
    X(GROUP_BUSY, "another move is under way")                                                     \
    X(GROUP_MISSING, "the cell doesn't have this name")                                            \
    X(GROUP_OWNED, "the cell has this name already")                                               \
    X(GROUP_UNBOUND, "a holder has no session at the new cell")                                    \
    X(GROUP_TOO_LARGE, "the directory is too large to move")                                       \
    X(GROUP_NO_ROOM, "the new cell would exceed a limit or a quota")                               \
    X(GROUP_OTHER_ACLS, "the two cells have different ACLs")                                       \
    X(GROUP_OTHER_PRINCIPAL, "a holder has a different principal at the new cell")                 \
    X(GROUP_RESERVED, "a transaction between cells is under way; see `lockctl status`")            \
    X(GROUP_ROOT_LOCKED, "it has a lock in acl or on the root directory, and such locks can't move")

enum group_verdict {
#define GROUP_VERDICT_ENUM(name, text) name,
    GROUP_VERDICT_MAP(GROUP_VERDICT_ENUM)
#undef GROUP_VERDICT_ENUM
        GROUP_VERDICT_LAST = GROUP_ROOT_LOCKED,
};

/* A cell's relation to a group. */
enum group_membership {
    /* The cell has no map in force.  It may be in the middle of joining a group. */
    GROUP_ALONE = 0,
    /* The cell is a member, unless its own map lacks it: then the group has given it up. */
    GROUP_MEMBER,
    /* The cell was removed from the group, and only redirects clients to the members. */
    GROUP_FORMER,
    /* The cell was restored from a member's backup, and so has a new id.  It serves none of the
     * group's sharded data until the shard map lists the new id. */
    GROUP_RESTORED,
};

/* How far a migration has progressed in one of its two cells. */
enum group_phase {
    GROUP_IDLE = 0,
    /* The cell may still cancel the migration: the source has only paused writes to the directory,
     * or the destination is still receiving the directory. */
    GROUP_PENDING,
    /* The cell can't cancel the migration on its own any more: the source has handed the directory
     * over, or the destination has received and validated all of it. */
    GROUP_COMMITTED,
};

/* The state of a directory's migration in one of its two cells.  A cell has at most one outgoing
 * and one incoming migration at a time. */
struct group_migration {
    enum group_phase phase;
    uint64_t peer;   /* The id of the other cell. */
    uint64_t number; /* The migration number, which the source cell issued. */
    /* The destination cell's identifier for the migration.  At the source, it is set only in the
     * phase GROUP_COMMITTED. */
    struct group_ticket ticket;
    uint32_t pieces; /* How many pieces of the serialised directory this cell stores. */
    struct bytes name;
};

/* A cell's answer to a struct group_order: success or refusal, and the cell's resulting state. */
struct group_report {
    enum group_verdict verdict;
    enum group_membership membership;
    bool locks_closed;
    bool lacks_standing; /* Only in the answer to a question; never from builds before 0.5.0. */
    uint64_t cell;
    uint64_t epoch; /* The version of the cell's current map; 0 if it has none. */
    /* The epoch of the new map in the last map change that this cell began (GROUP_SEAL), even if
     * that change is over; 0 if there was none. */
    uint64_t sealed_epoch;
    /* The number that this cell gave to the map change in progress; 0 if there is none. */
    uint64_t seal;
    uint64_t highest; /* The cell's largest revision or instance number. */
    /* A hash of the cell's ACLs: the files in acl/, and the names of the lists that protect the
     * root directory.  Set only in answer to the query GROUP_LOOK. */
    uint64_t acls_digest;
    /* The number of top-level names in the cell, not counting acl/ and the map's file. */
    uint64_t names_count;
    /* The migrations that have been announced in advance: the id of their destination cell, and how
     * many directories are to migrate. */
    uint64_t announced_to;
    uint32_t announced_count;
    struct group_migration outgoing, incoming;
    /* The result of a query.  The kind of query determines which member is valid.  The result is
     * empty if the order wasn't a query. */
    union {
        struct bytes data; /* The result of any query, for code that only copies or encodes it. */
        struct bytes map;  /* GROUP_MAPS: the map's text; empty if the cell has no such map. */
        /* GROUP_LOOK: an encoded struct group_recovery.  Empty below PAXOS_LEVEL_STEPS. */
        struct bytes recovery;
        /* GROUP_NAMES: sorted names, each followed by '\n'; empty if there are no more.  With
         * `instances`, a slash and the instance number in hexadecimal come before the '\n'. */
        struct bytes names;
        /* For the query GROUP_PROBE with the verdict GROUP_UNBOUND: the label of a session that
         * delays the migration, because its client has no session at the destination cell yet. */
        struct bytes unbound_label;
        /* For GROUP_PROBE with any other verdict: an encoded struct group_size.  Empty below
         * PAXOS_LEVEL_ACL_COPIES. */
        struct bytes size;
        struct bytes piece; /* GROUP_READ: the requested piece of the serialised directory. */
    };
};

/* What a mover must know before it migrates a large directory. */
struct group_size {
    /* The directory's nodes and serialised size; 0 unless the verdict is GROUP_TOO_LARGE. */
    uint64_t nodes, bytes;
    uint64_t free_memory, free_disk; /* At the cell's master, in bytes; UINT64_MAX if unknown. */
};

/* While a large directory moves, a replica needs this many times its serialised size. */
enum group_copies { GROUP_SOURCE_COPIES = 3, GROUP_DESTINATION_COPIES = 4 };

/* Returns the memory, and the disk space, that a replica needs to move a large directory. */
static inline uint64_t group_size_room(struct group_size size, enum group_copies copies)
{
    enum { ROOM_PER_NODE = 200 };
    return copies * size.bytes + ROOM_PER_NODE * size.nodes;
}

/* Returns the time for the nodes and bytes of a large directory, at low rates. */
static inline uint64_t group_size_pause_ms(struct group_size size)
{
    enum { NODES_PER_MS = 50, BYTES_PER_MS = 8 * 1024 };
    return size.nodes / NODES_PER_MS + size.bytes / BYTES_PER_MS;
}

static inline bool group_is_query(enum group_step step)
{
    return step <= GROUP_READ || step == GROUP_READ_ACLS || step == GROUP_HOLD ||
           step == GROUP_CONFIRM;
}

static inline bool group_is_question(const struct group_order *order)
{
    return order->step == GROUP_MAPS && order->peer != 0;
}

/* Makes the nonce of a GROUP_SEAL, which is never 0.  The cell stores the nonce, so its lowest bit
 * can carry the operator's decision to a mover that finishes the change: if `gives_up` is true, all
 * members that the next map omits are lost, and their leases have expired. */
static inline uint64_t group_nonce(uint64_t random, bool gives_up)
{
    return (random | 3) - gives_up;
}

static inline bool group_nonce_gives_up(uint64_t nonce)
{
    return (nonce & 3) == 2;
}

static inline const char *group_step_text(enum group_step step)
{
    static const char *const texts[GROUP_STEP_LAST + 1] = {
        "",       "look", "maps",     "names",    "probe",  "read",   "seal",
        "assign", "open", "announce", "withdraw", "freeze", "expect", "piece",
        "full",   "give", "take",     "ack",      "thaw",   "drop",   "give-up",
        "read-acls", "copy-acls", "hold", "mark", "require-standing", "confirm"};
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

/* The version byte with which an encoded group_order or group_report begins.  A group_order is
 * stored in the log, so its old encodings must stay readable. */
enum { GROUP_FORMAT = 1 };

/* A struct group_order as it is encoded: every kind of order has the same fields, and unused ones
 * are 0.  Only the codec and debugging output use this form. */
struct group_raw_order {
    enum group_step step;
    uint64_t cell, peer, number, amount;
    struct group_ticket ticket;
    uint8_t flags;
    struct bytes name, data;
};

/* Bits of `flags` in the orders of a migration. */
enum { GROUP_FLAG_LARGE = 1, GROUP_FLAG_EXACT_TIMES = 2 };

/* Bits in a report.  Builds before 0.5.0 read any bit as the first, but ask no questions. */
enum { GROUP_FLAG_CLOSED = 1, GROUP_FLAG_NO_STANDING = 2 };

static inline struct group_raw_order group_order_to_raw(const struct group_order *o)
{
    struct group_raw_order raw = {.step = o->step,
                                  .cell = o->cell,
                                  .peer = o->peer,
                                  .number = o->migration,
                                  .ticket = o->ticket,
                                  .name = o->name};
    if (o->step == GROUP_MAPS) {
        raw.amount = o->maps.next;
    } else if (o->step == GROUP_NAMES) {
        raw.name = o->names.after;
        raw.amount = o->names.instances;
    } else if (o->step == GROUP_READ) {
        raw.amount = o->read.index;
    } else if (o->step == GROUP_SEAL) {
        raw.peer = o->seal.lost_cell;
        raw.number = o->seal.nonce;
        raw.amount = o->seal.known_epoch;
        raw.flags = o->seal.orphans;
        raw.data = o->seal.map;
        raw.ticket = (struct group_ticket){o->seal.mark, o->seal.known_sealed_epoch};
    } else if (o->step == GROUP_MARK) {
        raw.data = o->mark.cells;
    } else if (o->step == GROUP_ASSIGN) {
        raw.number = o->assign.seal;
        raw.amount = o->assign.restored;
        raw.data = o->assign.entries;
    } else if (o->step == GROUP_OPEN) {
        raw.number = o->open.seal;
        raw.amount = o->open.revision_floor;
        raw.flags = o->open.adopt;
    } else if (o->step == GROUP_FREEZE || o->step == GROUP_PROBE) {
        raw.amount = o->freeze.duration_ms;
        raw.number = o->freeze.free_bytes;
    } else if (o->step == GROUP_EXPECT) {
        raw.amount = o->expect.epoch;
    } else if (o->step == GROUP_PIECE) {
        raw.amount = o->piece.index;
        raw.data = o->piece.data;
    } else if (o->step == GROUP_DROP) {
        raw.amount = o->drop.even_if_full;
    } else if (o->step == GROUP_GIVE_UP) {
        raw.data = o->give_up.map;
    } else if (o->step == GROUP_READ_ACLS || o->step == GROUP_COPY_ACLS) {
        raw.amount = o->acls.version;
        raw.data = o->acls.data;
    } else if (o->step == GROUP_HOLD) {
        raw.amount = o->hold.duration_ms;
        raw.flags = o->hold.transactions;
    }
    raw.flags |= (o->exact_times ? GROUP_FLAG_EXACT_TIMES : 0) | (o->large ? GROUP_FLAG_LARGE : 0);
    return raw;
}

/* Converts the encoded form into a struct group_order.  Always fills in the members outside the
 * union, although each step uses only some of them; see enum group_step. */
static inline struct group_order group_order_from_raw(const struct group_raw_order *raw)
{
    struct group_order o = {.step = raw->step,
                            .cell = raw->cell,
                            .name = raw->name,
                            .peer = raw->peer,
                            .migration = raw->number,
                            .ticket = raw->ticket};
    if (o.step == GROUP_MAPS) {
        o.maps.next = raw->amount != 0;
    } else if (o.step == GROUP_NAMES) {
        o.names.after = raw->name;
        o.names.instances = raw->amount != 0;
    } else if (o.step == GROUP_READ) {
        o.read.index = raw->amount;
    } else if (o.step == GROUP_SEAL) {
        o.seal.lost_cell = raw->peer;
        o.seal.nonce = raw->number;
        o.seal.known_epoch = raw->amount;
        o.seal.orphans = raw->flags;
        o.seal.map = raw->data;
        o.seal.mark = raw->ticket.number;
        o.seal.known_sealed_epoch = raw->ticket.secret;
    } else if (o.step == GROUP_MARK) {
        o.mark.cells = raw->data;
    } else if (o.step == GROUP_ASSIGN) {
        o.assign.seal = raw->number;
        o.assign.restored = raw->amount == 1;
        o.assign.entries = raw->data;
    } else if (o.step == GROUP_OPEN) {
        o.open.seal = raw->number;
        o.open.revision_floor = raw->amount;
        o.open.adopt = raw->flags;
    } else if (o.step == GROUP_FREEZE || o.step == GROUP_PROBE) {
        o.freeze.duration_ms = raw->amount;
        o.freeze.free_bytes = raw->number;
    } else if (o.step == GROUP_EXPECT) {
        o.expect.epoch = raw->amount;
    } else if (o.step == GROUP_PIECE) {
        o.piece.index = raw->amount;
        o.piece.data = raw->data;
    } else if (o.step == GROUP_DROP) {
        o.drop.even_if_full = raw->amount != 0;
    } else if (o.step == GROUP_GIVE_UP) {
        o.give_up.map = raw->data;
    } else if (o.step == GROUP_READ_ACLS || o.step == GROUP_COPY_ACLS) {
        o.acls.version = raw->amount;
        o.acls.data = raw->data;
    } else if (o.step == GROUP_HOLD) {
        o.hold.duration_ms = raw->amount;
        o.hold.transactions = raw->flags == 1;
    }
    o.exact_times = (o.step == GROUP_FREEZE || o.step == GROUP_TAKE) &&
                    (raw->flags & GROUP_FLAG_EXACT_TIMES) != 0;
    o.large = (o.step == GROUP_PROBE || o.step == GROUP_FREEZE || o.step == GROUP_PIECE ||
               o.step == GROUP_FULL) &&
              (raw->flags & GROUP_FLAG_LARGE) != 0;
    return o;
}

static inline void group_order_encode(const struct group_order *order, struct writer *w)
{
    const struct group_raw_order raw = group_order_to_raw(order);
    write_u8(w, GROUP_FORMAT);
    write_u8(w, (uint8_t)raw.step);
    write_u64(w, raw.cell);
    write_u64(w, raw.peer);
    write_u64(w, raw.number);
    write_u64(w, raw.amount);
    write_u64(w, raw.ticket.number);
    write_u64(w, raw.ticket.secret);
    write_u8(w, raw.flags);
    write_bytes(w, raw.name);
    write_bytes(w, raw.data);
}

/* Decodes `bytes`, into which `*ret_order` then points.  Returns false if they are malformed. */
static inline bool group_order_decode(struct bytes bytes, struct group_order *ret_order)
{
    struct reader r = reader_over(bytes);
    const uint8_t format = read_u8(&r);
    const uint8_t step = read_u8(&r);
    struct group_raw_order raw = {.step = (enum group_step)step};
    raw.cell = read_u64(&r);
    raw.peer = read_u64(&r);
    raw.number = read_u64(&r);
    raw.amount = read_u64(&r);
    raw.ticket.number = read_u64(&r);
    raw.ticket.secret = read_u64(&r);
    raw.flags = read_u8(&r);
    raw.name = read_bytes(&r);
    raw.data = read_bytes(&r);
    *ret_order = group_order_from_raw(&raw);
    return read_done(&r) && format == GROUP_FORMAT && step >= GROUP_LOOK &&
           step <= GROUP_STEP_LAST && raw.name.size <= GROUP_TOP_MAX &&
           raw.data.size <= (step == GROUP_COPY_ACLS ? GROUP_ACLS_DATA_MAX : GROUP_PIECE_MAX);
}

/* Returns the step (the kind) of an encoded order, or 0 if it is malformed. */
static inline enum group_step group_order_step(struct bytes encoded)
{
    struct group_order order;
    return group_order_decode(encoded, &order) ? order.step : (enum group_step)0;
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

static inline bool group_migration_decode(struct reader *r, struct group_migration *ret_migration)
{
    const uint8_t phase = read_u8(r);
    ret_migration->phase = (enum group_phase)phase;
    ret_migration->peer = read_u64(r);
    ret_migration->number = read_u64(r);
    ret_migration->ticket.number = read_u64(r);
    ret_migration->ticket.secret = read_u64(r);
    ret_migration->pieces = read_u32(r);
    ret_migration->name = read_bytes(r);
    return phase <= GROUP_COMMITTED && ret_migration->name.size <= GROUP_TOP_MAX &&
           (phase != GROUP_COMMITTED || ret_migration->name.size > 0);
}

static inline void group_size_encode(const struct group_size *size, struct writer *w)
{
    write_u64(w, size->nodes);
    write_u64(w, size->bytes);
    write_u64(w, size->free_memory);
    write_u64(w, size->free_disk);
}

static inline bool group_size_decode(struct bytes bytes, struct group_size *ret_size)
{
    struct reader r = reader_over(bytes);
    ret_size->nodes = read_u64(&r);
    ret_size->bytes = read_u64(&r);
    ret_size->free_memory = read_u64(&r);
    ret_size->free_disk = read_u64(&r);
    return !r.failed;
}

static inline void group_report_encode(const struct group_report *report, struct writer *w)
{
    write_u8(w, GROUP_FORMAT);
    write_u8(w, (uint8_t)report->verdict);
    write_u8(w, (uint8_t)report->membership);
    write_u8(w, (uint8_t)((report->locks_closed ? GROUP_FLAG_CLOSED : 0) |
                          (report->lacks_standing ? GROUP_FLAG_NO_STANDING : 0)));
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
    const uint8_t flags = read_u8(&r);
    report->locks_closed = (flags & GROUP_FLAG_CLOSED) != 0;
    report->lacks_standing = (flags & GROUP_FLAG_NO_STANDING) != 0;
    report->cell = read_u64(&r);
    report->epoch = read_u64(&r);
    report->sealed_epoch = read_u64(&r);
    report->seal = read_u64(&r);
    report->highest = read_u64(&r);
    report->acls_digest = read_u64(&r);
    report->names_count = read_u64(&r);
    report->announced_to = read_u64(&r);
    report->announced_count = read_u32(&r);
    const bool valid = group_migration_decode(&r, &report->outgoing) &&
                       group_migration_decode(&r, &report->incoming);
    report->data = read_bytes(&r);
    return valid && read_done(&r) && format == GROUP_FORMAT && verdict <= GROUP_VERDICT_LAST &&
           membership <= GROUP_RESTORED;
}

#endif
