/* SPDX-License-Identifier: Apache-2.0
 *
 * types.h -- what replicas agree on, store and send each other.
 *
 * paxos.h has the functions, and names the papers PMS and PML.  codec.h encodes these types.
 *
 * Messages may be lost, duplicated, delayed and reordered.  A replica drops a message that is for
 * another identity or, except for FOUND, that doesn't come from a member of its cell.  PREVOTE_OK,
 * PROMISE, VOTE and HEARTBEAT_ACK count only between replicas whose lists of members have the same
 * number.
 */
#ifndef PAXOS_TYPES_H
#define PAXOS_TYPES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "paxos/base/bytes.h"
#include "paxos/base/cursor.h"

#define PAXOS_MUST_USE __attribute__((warn_unused_result))

typedef uint64_t paxos_slot; /* 1, 2, 3, ...; 0 means "no slot". */
typedef uint16_t paxos_id;   /* 0: none.  The id of a removed member is never reused. */

enum {
    PAXOS_MEMBERS_MAX = 8,                /* Voters, learners and read replicas together. */
    PAXOS_ADDRESS_MAX = 128,              /* With the terminating NUL. */
    PAXOS_WINDOW = 32,                    /* Slots that may be open at once. */
    PAXOS_RING = 256,                     /* Slots held in memory, with a tail
                                           * of applied ones. */
    PAXOS_VALUE_MAX = 1024 * 1024 + 4096, /* Bytes of one entry's data. */
    PAXOS_MESSAGE_ENTRIES = 64,           /* Entries in one message. */
    /* Bytes of entry data in one message, beyond its first entry. */
    PAXOS_MESSAGE_BYTES = 1024 * 1024 + 64 * 1024,
    PAXOS_PARTS_MAX = 64,  /* Messages that one promise may be split into. */
    /* Bytes of a piece of a snapshot, beyond its first row.  PAXOS_VALUE_MAX limits
     * the whole piece. */
    PAXOS_PART_BYTES = 256 * 1024,
};

/* The levels of the protocol.  A cell uses the highest level that all its members support, so
 * members can be upgraded one after the other.  A build refuses a store that was used at a
 * level that it doesn't support. */
enum {
    PAXOS_LEVEL_MIN = 1,
    PAXOS_LEVEL_DIGESTS = 2,            /* PAXOS_CHECK entries. */
    PAXOS_LEVEL_SHARED_OLD_CONTENT = 3, /* Commands of LEASE_VERSION_SHARED_OLD_CONTENT. */
    PAXOS_LEVEL_SETTINGS = 4,           /* LEASE_CMD_CONFIGURE. */
    PAXOS_LEVEL_PRINCIPALS = 5,         /* Commands of LEASE_VERSION_PRINCIPALS. */
    PAXOS_LEVEL_TRANSACTIONS = 6,       /* Commands of LEASE_VERSION_TRANSACTIONS. */
    PAXOS_LEVEL_GROUPS = 7,             /* LEASE_CMD_GROUP, LEASE_CMD_BIND. */
    PAXOS_LEVEL_TWOPHASE = 8,           /* LEASE_CMD_TWOPHASE_START, LEASE_CMD_TWOPHASE_STEP. */
    PAXOS_LEVEL_ENDING = 9,             /* LEASE_CMD_SESSION_END. */
    PAXOS_LEVEL_EPHEMERAL = 10,         /* Commands of LEASE_VERSION_EPHEMERAL. */
    PAXOS_LEVEL_FORWARDING = 11,        /* Followers' links for clients, and read replicas. */
    PAXOS_LEVEL_ACL_COPIES = 12,        /* GROUP_COPY_ACLS, and large migrations. */
    PAXOS_LEVEL_ZNODES = 13,            /* LEASE_CMD_ZNODE. */
    PAXOS_LEVEL_STEPS = 14,             /* Commands of LEASE_VERSION_STEPS. */
    PAXOS_LEVEL_NEWEST = PAXOS_LEVEL_STEPS,
};

/* The level of this build.  It is a variable so that the upgrade tests in tests/process can
 * link a lockd that supports one level less. */
extern const uint32_t paxos_level;

/* Ordered by round, then by id.  It is a struct so that the compiler refuses to compare a
 * ballot with a slot. */
struct paxos_ballot {
    uint64_t round;
    paxos_id id;
};

enum {
    /* Keeps the epoch that clients see, round << 16 | id, below 2^53.  A replica that
     * reaches the limit stops. */
    PAXOS_ROUND_BITS = 37
};

/* What a slot can hold. */
enum paxos_kind {
    PAXOS_NOOP = 1,     /* Fills a hole that a new master found (PMS, section 3). */
    PAXOS_FIRST = 2,    /* A new master's own first entry. */
    PAXOS_FOUNDING = 3, /* Slot 1: cell id and members.  Also the first master's own entry. */
    PAXOS_COMMANDS = 4, /* A batch for the state machine. */
    PAXOS_MEMBERS = 5,  /* The list of members that is in force from the next slot on. */
    PAXOS_CHECK = 6,    /* All replicas compare the digests of their states after this slot. */
};

/* The value of a slot.  `epoch` is the epoch of the master that first proposed it, and stays when a
 * later master carries the value forward.  `wall_ms` is the proposer's wall clock; no decision of
 * this library depends on it.  `checksum` covers all other fields. */
struct paxos_value {
    enum paxos_kind kind;
    uint64_t epoch;
    uint64_t wall_ms;
    struct bytes data;
    uint64_t checksum;
};

/* A replica's chosen mark is the slot up to which it knows all chosen values.  Up to the mark
 * an entry is the chosen value.  Above the mark it is a vote. */
struct paxos_entry {
    paxos_slot slot;
    struct paxos_ballot ballot;
    struct paxos_value value;
};

/* A replica of the cell.  `identity` belongs to the store, not to the machine: a replica
 * that lost its disk comes back with another identity. */
struct paxos_member {
    paxos_id id;
    uint64_t identity;               /* 0: not known yet, because the cell is not formed or
                                      * the added replica has not contacted it. */
    bool learner;                    /* Has no vote.  It gets one when it has caught up, unless
                                      * it is a read replica. */
    bool read_replica;               /* A learner that never counts, not even to break a tie. */
    char address[PAXOS_ADDRESS_MAX]; /* Where peers connect to; opaque here. */
};

/* Fixed by the founding entry, and equal on all members. */
struct paxos_settings {
    bool firm;          /* Acceptors keep to a granted master lease even after a restart, so
                         * the master may answer `lease` reads. */
    uint32_t drift_ppm; /* Largest difference between the rates of any two clocks. */
};

/* The members that are in force for a range of slots.  The founding list has number 1.
 * Each change increases the number by one, and changes one member.  Number 0 is the list
 * that a joining replica was configured with: it names replicas to contact, and is never
 * used to count a majority. */
struct paxos_members {
    uint64_t number;
    struct paxos_settings settings;
    uint32_t level;  /* The highest level that all members support. */
    paxos_id id_max; /* The highest id that was ever assigned. */
    uint32_t count;
    struct paxos_member member[PAXOS_MEMBERS_MAX]; /* By ascending id. */
};

/* Why a replica stops for good. */
#define PAXOS_END_MAP(X)                                                                       \
    X(PAXOS_END_NONE, 0, "it takes part")                                                      \
    X(PAXOS_END_REMOVED, 1, "it was removed from the cell")                                    \
    X(PAXOS_END_ROLLED_BACK, 2, "its store is an old copy: it had promised or voted more")     \
    X(PAXOS_END_DAMAGED, 3, "its promise or a vote that counts was damaged")                   \
    X(PAXOS_END_DIVERGED, 4, "its state differs from that of the others")

enum paxos_end {
#define PAXOS_END_ENUM(name, value, text) name = (value),
    PAXOS_END_MAP(PAXOS_END_ENUM)
#undef PAXOS_END_ENUM
};

/* The acceptor's durable state.  It is written whole whenever any of it changed. */
struct paxos_hard {
    struct paxos_ballot promised;
    uint64_t round_max;           /* The highest round under which this store
                                   * led or tried to. */
    uint64_t cell;                /* 0 until the cell's id is known. */
    uint32_t firm_ms_max;         /* The longest firm lease ever granted; 0: none. */
    enum paxos_end end;           /* Why this identity may no longer take part. */
    bool stateless;               /* The state's tables are unusable; a snapshot
                                   * will replace them. */
    struct paxos_members members; /* Before the cell is formed: with the identities
                                   * pinned so far. */
};

/* What a member's identity has reported.  Its later runs must begin with at least that. */
struct paxos_report {
    uint64_t identity;
    uint64_t incarnation;         /* The highest one seen. */
    uint64_t run_id;              /* Of the last run; see paxos_message. */
    struct paxos_ballot promised; /* The highest ballot that it has promised. */
    paxos_slot slot;              /* The highest slot that it had on disk. */
};

/* The reports of all other members.  Each replica stores them, so that it still recognises an
 * old copy of another's store after a restart.  An older version is true as well, because a
 * report is only a lower bound. */
struct paxos_peers {
    uint32_t count;
    struct paxos_report report[PAXOS_MEMBERS_MAX];
};

/* ---------------------------------------------------------------- snapshots */

/* A piece of the state machine's state as of one slot.  Only the state machine interprets
 * `position` and `digest`. */
struct paxos_part {
    paxos_slot slot; /* 0: no snapshot is available now; ask again later. */
    uint32_t position;
    uint64_t digest;
    struct paxos_members members; /* In force after `slot`. */
    struct paxos_cursor at;       /* Where this piece begins. */
    struct paxos_cursor next;     /* Where the next piece begins; size 0: there is none. */
    uint64_t total;               /* In the last piece: the sum of all pieces' checksums. */
    uint64_t checksum;            /* Of the data. */
    struct bytes data;            /* At most PAXOS_PART_BYTES beyond its first row. */
};

/* ----------------------------------------------------------------- messages */

enum paxos_message_type {
    PAXOS_MSG_FOUND = 1,     /* The sender's identity and members: to form a cell
                              * or to join it. */
    PAXOS_MSG_PREVOTE,       /* Asks whether the receiver would promise `ballot`. */
    PAXOS_MSG_PREVOTE_OK,    /* The sender would promise it, but has not done so. */
    PAXOS_MSG_PREPARE,       /* PMS phase 1a, for all slots from `slot` on. */
    PAXOS_MSG_PROMISE,       /* PMS phase 1b, in `parts` parts. */
    PAXOS_MSG_REJECT,        /* Refusal: see `ballot` (the promised one) and `chosen`. */
    PAXOS_MSG_ACCEPT,        /* PMS phase 2a: entries[0]. */
    PAXOS_MSG_VOTE,          /* PMS phase 2b: slot and checksum. */
    PAXOS_MSG_HEARTBEAT,     /* Renews the master lease; begins a confirmation round. */
    PAXOS_MSG_HEARTBEAT_ACK, /* The sender still follows this ballot. */
    PAXOS_MSG_FETCH,         /* Asks for the chosen entries from `slot` on.  If that is 0, it
                              * only reports `durable`.  With `confirmed` it is a probe. */
    PAXOS_MSG_CHOSEN,        /* The answer to FETCH: consecutive entries. */
    PAXOS_MSG_RELEASE,       /* The master of `ballot` gives up its lease. */
    PAXOS_MSG_FETCH_PART,    /* Asks for the piece of a snapshot that begins at piece->at.
                              * If piece->slot is 0, any snapshot will do that is no older
                              * than `chosen`. */
    PAXOS_MSG_PART,          /* The answer to FETCH_PART. */
    PAXOS_MSG_END,           /* The receiver's identity must stop for good; see `end`. */
    PAXOS_MSG_TYPES
};

/* What a replica is short of, as bits.  CRITICAL implies LOW, and EXHAUSTED implies CRITICAL. */
enum paxos_shortage {
    PAXOS_DISK_LOW = 1,
    PAXOS_DISK_CRITICAL = 2,
    PAXOS_MEMORY_LOW = 4,
    PAXOS_MEMORY_CRITICAL = 8,
    PAXOS_MEMORY_EXHAUSTED = 16, /* Builds below PAXOS_LEVEL_STEPS ignore it, and never send it. */
};

/* One struct for all types; unused fields are zero.  The fields from `from` to `level` are
 * the envelope: every frame has them, and they are checked before all others. */
struct paxos_message {
    enum paxos_message_type type;

    paxos_id from;
    paxos_id to;
    uint64_t from_identity;
    uint64_t to_identity; /* 0 only in FOUND, while the receiver's identity is unknown. */
    uint64_t cell;        /* 0 until the sender has learned the cell's id. */
    uint64_t members_number;
    uint64_t incarnation;               /* Of the sender. */
    uint64_t run_id;                    /* Random for each run of the sender.  A store that was
                                         * restored from a copy can use an incarnation twice;
                                         * this tells the two runs apart. */
    struct paxos_ballot start_promised; /* What the sender's disk held when this run began.  If
                                         * its identity has answered with more before, the store
                                         * is an old copy. */
    paxos_slot start_slot;
    uint32_t level; /* paxos_level of the sender. */

    struct paxos_ballot ballot;   /* REJECT, and FETCH as a probe: the promised one.  Otherwise
                                   * the master's or candidate's. */
    struct paxos_ballot released; /* PREVOTE, PREPARE: the newest whose master gave up its
                                   * lease. */
    paxos_slot slot;              /* PREVOTE, PREPARE: the sender's first unchosen slot.  VOTE:
                                   * the slot voted for.  FETCH: the first slot wanted. */
    paxos_slot chosen;            /* The sender's chosen mark. */
    paxos_slot durable; /* The sender's disk has all values up to here.  HEARTBEAT_ACK:
                         * also the mark that they are chosen. */
    paxos_slot trim;              /* HEARTBEAT: on the disks of all members up to here. */
    uint64_t round;               /* HEARTBEAT, HEARTBEAT_ACK: the confirmation round.  END: the
                                   * run that must stop; 0: any. */
    uint64_t confirmed;           /* HEARTBEAT: all rounds up to this one are confirmed.  FETCH
                                   * as a probe: some member has chosen the slots up to here. */
    uint64_t stamp_ms;            /* HEARTBEAT_ACK: the sender's clock.  HEARTBEAT of a serving
                                   * master: the `stamp_ms` of the newest answer that it has
                                   * received from the receiver. */
    uint64_t stamp_incarnation;   /* HEARTBEAT: the incarnation whose clock `stamp_ms` shows; 0:
                                   * no stamp.  END: the incarnation that must stop. */
    /* VOTE: the checksum of the value voted for.  FOUND: the sender's paxos_config.terms. */
    uint64_t checksum;
    uint32_t lease_ms;            /* HEARTBEAT, ACCEPT: length of the requested master lease. */
    bool firm;                    /* HEARTBEAT, ACCEPT: as in paxos_settings. */
    uint32_t disk_ms;             /* HEARTBEAT_ACK: the sender's slowest recent write. */
    uint8_t shortages;            /* HEARTBEAT_ACK: bits of enum paxos_shortage. */
    bool awaits_snapshot;         /* HEARTBEAT_ACK, FETCH as a probe: `chosen` won't grow before
                                   * a snapshot comes. */
    paxos_slot check_slot;        /* HEARTBEAT_ACK: the newest PAXOS_CHECK applied there. */
    uint64_t check_digest;        /* HEARTBEAT_ACK: digest of the sender's state
                                   * after `check_slot`.  HEARTBEAT: the digest that
                                   * a majority has. */
    bool agreed;                  /* FOUND: all founders have agreed, and the
                                   * sender takes part. */
    bool standing;                /* HEARTBEAT, HEARTBEAT_ACK: see paxos_has_standing(). */
    enum paxos_end end;           /* END: the reason. */
    uint16_t part;                /* PROMISE: 0 to parts - 1.  RELEASE: id of the proposed
                                   * next master, or 0. */
    uint16_t parts;
    const struct paxos_members *members; /* FOUND only. */
    const struct paxos_part *piece;      /* PART.  FETCH_PART uses only its `slot` and `at`. */
    const struct paxos_entry *entries;   /* PROMISE: votes.  ACCEPT: one.
                                          * CHOSEN: chosen ones. */
    uint32_t entries_count;
};

/* ------------------------------------------------------------------ helpers */

static inline int paxos_ballot_compare(struct paxos_ballot a, struct paxos_ballot b)
{
    if (a.round != b.round) {
        return a.round < b.round ? -1 : 1;
    }
    return (a.id > b.id) - (a.id < b.id);
}

/* The number of a mastership as clients see it. */
static inline uint64_t paxos_epoch(struct paxos_ballot ballot)
{
    return ballot.round << 16 | ballot.id;
}

/* The master of an epoch. */
static inline paxos_id paxos_epoch_id(uint64_t epoch)
{
    return (paxos_id)(epoch & UINT16_MAX);
}

/* True for entries that a master makes itself rather than for clients.  What an older
 * master proposed has no effect if it is chosen after such an entry. */
static inline bool paxos_is_masters_own(enum paxos_kind kind)
{
    return kind != PAXOS_COMMANDS;
}

/* Covers kind, epoch, wall_ms and data. */
uint64_t paxos_value_checksum(const struct paxos_value *value);

#endif
