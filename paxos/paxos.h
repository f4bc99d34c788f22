/* SPDX-License-Identifier: Apache-2.0
 *
 * paxos.h -- one replicated log, agreed on with Multi-Paxos.
 *
 * This library decides and never acts.  The caller passes an event in, takes a
 * batch of output, and carries it out:
 *
 *     event --> paxos_step() --> struct paxos --> paxos_ready() --> caller
 *                                     ^                               |
 *                                     +------- paxos_advance() <------+
 *
 * For every batch the caller must
 *
 *   1. send ready->at_once, then ready->released;
 *   2. write ready->hard, ready->written, ready->part and ready->chosen_mark to the
 *      store in one transaction, under ready->ticket;
 *   3. apply ready->chosen to the state machine, in slot order, or paxos_defer() the rest;
 *   4. read the log for ready->reads and the state's tables for ready->parts, and
 *      pass the results in as PAXOS_LOG_READ and PAXOS_PART_READ;
 *   5. if ready->end is set, stop for good once ready->ticket is on disk;
 *   6. call paxos_advance().
 *
 * Before step 6 it also asks paxos_take_peers() for a record to store.
 *
 * When the store reports a ticket durable, the caller passes in PAXOS_DURABLE with
 * that ticket.  Only this event makes the replica count its own vote, and only this
 * event moves Prepares, promises and votes to ready->released.  A promise that is
 * sent before it is durable can be lost in a crash, and then two masters can each
 * gather a majority for the same slot ("... an acceptor records its intended
 * response in stable storage before actually sending the response", Lamport, Paxos
 * Made Simple, section 2.5).
 *
 * Sources: Lamport, *Paxos Made Simple* (PMS); Chandra, Griesemer, Redstone,
 * *Paxos Made Live* (PML); Burrows, *The Chubby lock service*.  docs/internals/paxos.md and
 * docs/internals/membership.md have the main safety arguments.
 *
 * The library is deterministic: the same config, restored state and events give the
 * same output, byte for byte.  It is not thread-safe; one thread owns a replica.
 * Inputs are copied.  Outputs are borrowed, and valid until paxos_advance().
 */
#ifndef PAXOS_PAXOS_H
#define PAXOS_PAXOS_H

#include "paxos/types.h"

/* ------------------------------------------------------------------- events */

enum paxos_event_type {
    PAXOS_TICK = 1,  /* Time has passed.  Due at ready->wake_at_ms at the latest. */
    PAXOS_RECEIVE,   /* A peer's message. */
    PAXOS_DURABLE,   /* All tickets up to `ticket` are on disk. */
    PAXOS_LOG_READ,  /* The result for an element of ready->reads. */
    PAXOS_PEER_GONE, /* The peer port of `peer` refuses connections. */
    PAXOS_PART_READ, /* The result for an element of ready->parts. */
    PAXOS_HAND_OVER, /* Clean shutdown: give up the mastership and don't campaign again. */
};

struct paxos_log_read {
    paxos_id peer;                     /* From the paxos_wanted. */
    paxos_slot slot;                   /* From the paxos_wanted. */
    const struct paxos_entry *entries; /* Consecutive from `slot`.  None: the log no longer has
                                        * them. */
    uint32_t entries_count;
};

struct paxos_part_read {
    paxos_id peer; /* From the paxos_part_wanted. */
    const struct paxos_part *part;
};

struct paxos_event {
    enum paxos_event_type type;
    uint64_t now_ms; /* Monotonic. */
    union {
        const struct paxos_message *message;
        uint64_t ticket;
        struct paxos_log_read log_read;
        struct paxos_part_read part_read;
        paxos_id peer;
    };
};

/* ------------------------------------------------------------------- output */

/* Asks the caller to read log entries for `peer`, from `slot` to `last`: at most
 * PAXOS_MESSAGE_ENTRIES of them, and at most PAXOS_MESSAGE_BYTES of data beyond the first. */
struct paxos_wanted {
    paxos_id peer;
    paxos_slot slot;
    paxos_slot last;
};

/* Asks the caller to read a piece of the state's tables for `peer`, from the snapshot as of
 * `slot`.  If `slot` is 0, the snapshot may be of any slot from `at_least` on, if its list of
 * members has at least the number `members_number`. */
struct paxos_part_wanted {
    paxos_id peer;
    paxos_slot slot;
    paxos_slot at_least;
    uint64_t members_number;
    struct paxos_cursor at;
    uint32_t bytes; /* Limit for the data beyond the first row. */
};

/* Why a master stepped down. */
#define PAXOS_DOWN_MAP(X)                                                                      \
    X(PAXOS_DOWN_OUTBID, 1, "outbid by a higher ballot")                                       \
    X(PAXOS_DOWN_NO_CONTACT, 2, "no majority answered within the lease")                       \
    X(PAXOS_DOWN_DISK, 3, "the disk is silent")                                                \
    X(PAXOS_DOWN_RELEASED, 4, "handed over")                                                   \
    X(PAXOS_DOWN_MEMBERS, 5, "the members changed while it began")                             \
    X(PAXOS_DOWN_ENDED, 6, "this replica takes part no more")

enum paxos_down {
#define PAXOS_DOWN_ENUM(name, value, text) name = (value),
    PAXOS_DOWN_MAP(PAXOS_DOWN_ENUM)
#undef PAXOS_DOWN_ENUM
};

/* Messages for the operator.  No decision depends on them, so they may be lost.  In the
 * texts {a} and {b} are numbers, {b:id} is an identity, {a:why} an enum paxos_down, and
 * {a:end} an enum paxos_end. */
#define PAXOS_NOTE_MAP(X)                                                                      \
    X(PAXOS_NOTE_FOLLOWING, "following replica {a} in round {b}")                              \
    X(PAXOS_NOTE_PREVOTING, "requesting pre-votes for round {a}")                              \
    X(PAXOS_NOTE_PREPARING, "preparing round {a}")                                             \
    X(PAXOS_NOTE_LEADING, "master of round {a}, not yet serving")                              \
    X(PAXOS_NOTE_SERVING, "serving: own first entry is chosen in slot {a}")                    \
    X(PAXOS_NOTE_STEPPED_DOWN, "no longer master: {a:why}")                                    \
    X(PAXOS_NOTE_RELEASED, "handed over the mastership of round {a}")                          \
    X(PAXOS_NOTE_PINNED, "pinned replica {a} to identity {b:id}")                              \
    X(PAXOS_NOTE_FORMED, "the cell {a:id} is formed")                                          \
    X(PAXOS_NOTE_IDENTITY_REFUSED,                                                             \
      "refused replica {a}: it shows identity {b:id}, which is not the one known here; if "    \
      "its store was lost, it needs a new id: `lockctl member replace`")                       \
    X(PAXOS_NOTE_FOUNDER_LOST,                                                                 \
      "refused replica {a}: it shows identity {b:id}, which is not the one known here; if a "  \
      "store was lost, and all others are forming as well, initialise all members again")      \
    X(PAXOS_NOTE_FOUNDER_MISSED,                                                               \
      "forming: replica {a} has not confirmed yet that it knows all members; if its store is " \
      "lost, and all others are forming as well, initialise all members again")                \
    X(PAXOS_NOTE_MEMBERS_DIFFER,                                                               \
      "refused replica {a}: it was initialised with other members or settings")                \
    X(PAXOS_NOTE_TERMS_DIFFER,                                                                 \
      "refused replica {a}: it has another \"first_admin\", or only one of the two has any; "  \
      "give all founders the same, and restart them")                                          \
    X(PAXOS_NOTE_NOT_A_MEMBER,                                                                 \
      "refused by replica {a}: in its cell {b:id} this replica's id belongs to another "       \
      "store; if that is lost, `lockctl member replace` the id by a new one, and initialise "  \
      "this replica again under that with `lockd init --join`")                                \
    X(PAXOS_NOTE_OTHER_CELL, "refused replica {a}: it belongs to another cell, {b:id}")        \
    X(PAXOS_NOTE_OLD_INCARNATION,                                                              \
      "refused replica {a}: its incarnation {b} is older than one seen; its store may be an "  \
      "old copy")                                                                              \
    X(PAXOS_NOTE_DISK_STALLED, "no write has become durable for {a} ms")                       \
    X(PAXOS_NOTE_DISK_SLOW,                                                                    \
      "every write takes {a} ms or more here; replica {b} has a much faster disk and should "  \
      "lead")                                                                                  \
    X(PAXOS_NOTE_MEMBERS,                                                                      \
      "the members are now those of configuration {a}, in force from slot {b} on")             \
    X(PAXOS_NOTE_PROMOTING, "replica {a} has caught up and gets a vote")                       \
    X(PAXOS_NOTE_TIE_BREAKER, "half of the voters don't answer, so replica {a} gets a vote")   \
    X(PAXOS_NOTE_ASKS_TO_JOIN,                                                                 \
      "replica {a} asks to join, with identity {b:id}, and is no member; `lockctl member "     \
      "add` makes it one")                                                                     \
    X(PAXOS_NOTE_OLD_BUILD,                                                                    \
      "refused replica {a}: its build is too old; the cell uses level {b}")                    \
    X(PAXOS_NOTE_JOINING,                                                                      \
      "joining: no member of the cell has answered yet; is this replica added with `lockctl "  \
      "member add`?")                                                                          \
    X(PAXOS_NOTE_JOINED, "this replica belongs to the cell {b:id} now and fetches its state")  \
    X(PAXOS_NOTE_RECEIVING, "fetching a snapshot of slot {b} from replica {a}")                \
    X(PAXOS_NOTE_RECEIVED, "the snapshot of slot {b} is complete")                             \
    X(PAXOS_NOTE_ROLLED_BACK,                                                                  \
      "refused replica {a}: its store is an old copy; once it had voted in slot {b}")          \
    X(PAXOS_NOTE_ENDED, "this replica takes part no more: {a:end}")                            \
    X(PAXOS_NOTE_SAME, "all that have answered have the same state behind slot {a}")           \
    X(PAXOS_NOTE_DIGEST_OWN, "state behind slot {a}: here it is {b:id}, ...")                  \
    X(PAXOS_NOTE_DIGEST_OTHERS, "... and at a majority {b:id}")                                \
    X(PAXOS_NOTE_DIGEST_NOBODY, "... and no majority has the same")

enum paxos_note_kind {
#define PAXOS_NOTE_ENUM(name, text) name,
    PAXOS_NOTE_MAP(PAXOS_NOTE_ENUM)
#undef PAXOS_NOTE_ENUM
        PAXOS_NOTES
};

struct paxos_note {
    enum paxos_note_kind kind;
    uint64_t a, b;
};

/* One batch of output.  It is read-only, owned by the replica, and valid until
 * paxos_advance(). */
struct paxos_ready {
    const struct paxos_message *at_once;  /* These depend on no write: Accepts, heartbeats. */
    const struct paxos_message *released; /* The writes on which these depend are durable:
                                           * Prepares, promises, votes. */
    const struct paxos_hard *hard;        /* To store; NULL when unchanged. */
    const struct paxos_entry *written;    /* Log rows to store: votes, and fetched
                                           * chosen values. */
    const struct paxos_entry *chosen;     /* To apply, in slot order. */
    const struct paxos_wanted *reads;
    const struct paxos_part_wanted *parts; /* At most one for each member. */
    const struct paxos_part *part;         /* To store with the ticket, beside the state in use.
                                            * With the last piece, the snapshot replaces the
                                            * state and the members in force.  Then restart the
                                            * replica from its store. */
    const struct paxos_note *notes;
    uint32_t at_once_count;
    uint32_t released_count;
    uint32_t written_count;
    uint32_t chosen_count;
    uint32_t reads_count;
    uint32_t parts_count;
    uint32_t notes_count;
    enum paxos_end end;     /* Not PAXOS_END_NONE: this replica must stop, and log why. */
    uint64_t ticket;        /* 0 when nothing needs to become durable. */
    paxos_slot chosen_mark; /* Store it with this ticket, never earlier. */
    paxos_slot trim;        /* Log rows up to here may be deleted once the tables contain their
                             * effects. */
    uint64_t confirmed;     /* All confirmation rounds of this mastership up to this number are
                             * confirmed. */
    uint64_t wake_at_ms;    /* Pass in PAXOS_TICK no later than this. */
};

/* ---------------------------------------------------------------- lifecycle */

enum paxos_role {
    PAXOS_FORMING, /* Waits until all founders agree, or until a cell lets it join. */
    PAXOS_FOLLOWER,
    PAXOS_PREVOTER, /* Asks whether it could win an election. */
    PAXOS_PREPARER, /* A candidate in phase 1. */
    PAXOS_MASTER,
};

#define PAXOS_RC_MAP(X)                                                                        \
    X(PAXOS_OK, 0, "ok")                                                                       \
    X(PAXOS_NOT_MASTER, 1, "not the serving master; see paxos_status()")                       \
    X(PAXOS_BUSY, 2, "the window is full; retry when a slot was chosen")                       \
    X(PAXOS_TOO_BIG, 3, "the value exceeds PAXOS_VALUE_MAX")                                   \
    X(PAXOS_CORRUPT, 4, "the restored state contradicts itself")                               \
    X(PAXOS_CHANGING, 5, "another change of the members is under way; try again in a moment")  \
    X(PAXOS_IS_MEMBER, 6, "a replica of this id is a member already")                          \
    X(PAXOS_ID_USED, 7,                                                                        \
      "this id was used before; take a higher one, as ids are never used again")               \
    X(PAXOS_NO_MEMBER, 8, "no member has this id")                                             \
    X(PAXOS_TOO_MANY, 9, "the cell has as many members as it may have")                        \
    X(PAXOS_NO_MAJORITY, 10,                                                                   \
      "too few of the remaining members are reachable; it would leave the cell without a "     \
      "majority")                                                                              \
    X(PAXOS_NO_SUCCESSOR, 11, "no other member can take over now")                             \
    X(PAXOS_IS_MASTER, 12, "a master doesn't remove itself; hand the mastership over first")   \
    X(PAXOS_OLD_LEVEL, 13, "some replicas run an older build; upgrade them first")             \
    X(PAXOS_IS_READ_REPLICA, 14, "a read replica can't be the master; promote it first")       \
    X(PAXOS_NO_READ_REPLICA, 15, "this member isn't a read replica, so it needs no promotion")

enum paxos_rc {
#define PAXOS_RC_ENUM(name, value, text) name = (value),
    PAXOS_RC_MAP(PAXOS_RC_ENUM)
#undef PAXOS_RC_ENUM
};

/* Why a message was dropped.  A drop is no failure; the caller traces it. */
#define PAXOS_DROP_MAP(X)                                                                      \
    X(PAXOS_DROP_NONE, "not dropped")                                                          \
    X(PAXOS_DROP_NOT_FOR_ME, "not addressed to this replica or identity")                      \
    X(PAXOS_DROP_UNKNOWN_SENDER, "from an identity that is no member")                         \
    X(PAXOS_DROP_OTHER_CELL, "from another cell")                                              \
    X(PAXOS_DROP_OLD_INCARNATION, "from an older incarnation than one seen")                   \
    X(PAXOS_DROP_OTHER_MEMBERS, "under another configuration number")                          \
    X(PAXOS_DROP_FORMING, "the cell is not formed here yet")                                   \
    X(PAXOS_DROP_LEASED, "a master's lease is promised")                                       \
    X(PAXOS_DROP_OLD_BALLOT, "below the promised ballot")                                      \
    X(PAXOS_DROP_BEHIND, "the candidate lacks chosen slots")                                   \
    X(PAXOS_DROP_WRONG_ROLE, "not in the role this answers")                                   \
    X(PAXOS_DROP_OTHER_BALLOT, "for another ballot than the current one")                      \
    X(PAXOS_DROP_OUT_OF_WINDOW, "the slot is outside the window")                              \
    X(PAXOS_DROP_ALREADY_CHOSEN, "the slot is chosen here")                                    \
    X(PAXOS_DROP_OTHER_VALUE, "names another value than the proposed one")                     \
    X(PAXOS_DROP_DUPLICATE, "seen before")                                                     \
    X(PAXOS_DROP_NO_ROOM, "no room for the value")                                             \
    X(PAXOS_DROP_MALFORMED, "contradicts itself")                                              \
    X(PAXOS_DROP_QUARANTINE, "restarted less than a firm lease ago")                           \
    X(PAXOS_DROP_ROLLED_BACK, "its store is older than its earlier messages")                  \
    X(PAXOS_DROP_ENDED, "this identity has been retired")                                      \
    X(PAXOS_DROP_STATELESS, "waits for a snapshot")                                            \
    X(PAXOS_DROP_OTHER_SNAPSHOT, "of another snapshot, or another piece than is awaited")

enum paxos_drop {
#define PAXOS_DROP_ENUM(name, text) name,
    PAXOS_DROP_MAP(PAXOS_DROP_ENUM)
#undef PAXOS_DROP_ENUM
        PAXOS_DROPS
};

struct paxos_config {
    paxos_id self;
    uint64_t identity;    /* Of this store; never 0. */
    uint64_t incarnation; /* Increased durably before each start; from 1. */
    uint64_t seed;        /* Random, and different at each start: for jitter, a new cell's id,
                           * and paxos_message.run_id. */
    uint64_t now_ms;      /* The time of the start. */
    uint32_t heartbeat_ms;
    uint32_t lease_ms;      /* Length of the master lease. */
    uint32_t jitter_ms_min; /* Election backoff. */
    uint32_t jitter_ms_max;
    uint32_t disk_stall_ms;
    uint32_t value_max;  /* At most PAXOS_VALUE_MAX; the simulator uses less. */
    uint32_t part_bytes; /* Bytes of a piece of a snapshot; at most PAXOS_PART_BYTES. */
    uint32_t part_ms;    /* Pause between two pieces of a snapshot that is received, so that
                          * the cell isn't slowed down; 0: none. */
    uint32_t check_ms;   /* How often a master makes all replicas compare their
                          * states; 0: never. */
    uint32_t mark_lag;   /* Votes up to so many slots above the stored chosen mark are written
                          * without a newer mark; at most PAXOS_WINDOW. */
    uint64_t terms;      /* A hash of what else all founders of a cell must agree on; 0, as in
                          * builds before 0.4.0: nothing. */
};

/* What the store contained.  In a store that was only initialised, `hard.members` holds the
 * founders, with no identity but this replica's own. */
struct paxos_restored {
    struct paxos_hard hard;
    paxos_slot chosen;               /* The chosen mark.  The caller has applied
                                      * everything up to it. */
    bool keeps_members;              /* The entry in slot `chosen` is no change of the members.
                                      * False: it is one, or it isn't in the log. */
    const struct paxos_entry *votes; /* Log rows above `chosen`, in ascending order. */
    uint32_t votes_count;
    struct paxos_peers peers; /* The newest from paxos_take_peers() that was stored.  Without
                               * it, this replica misses some old copies of other stores. */
};

struct paxos;

/* The size of the block that paxos_init() needs; it must be aligned like max_align_t.  Most
 * of it is never touched in ordinary use. */
size_t paxos_size(const struct paxos_config *config);

/* Builds a replica in `block`.  Returns PAXOS_CORRUPT if the restored state is impossible.  The
 * caller must then stop using this identity. */
PAXOS_MUST_USE enum paxos_rc paxos_init(void *block, const struct paxos_config *config,
                                        const struct paxos_restored *restored,
                                        struct paxos **ret_paxos);

/* Processes one event, which is consumed in any case.  Returns why a message was dropped,
 * or PAXOS_DROP_NONE. */
enum paxos_drop paxos_step(struct paxos *p, const struct paxos_event *event);

/* Proposes one batch of commands and copies `data`.  PAXOS_BUSY is backpressure: retry when
 * a slot was chosen. */
PAXOS_MUST_USE enum paxos_rc paxos_propose(struct paxos *p, uint64_t now_ms, uint64_t wall_ms,
                                           struct bytes data, paxos_slot *ret_slot);

/* Returns the number of a confirmation round that begins after this call.  Reads that have
 * arrived by now may be answered once ready->confirmed reaches that number, because a majority
 * has then followed this master's ballot after the call.  An urgent round begins in this turn,
 * or shortly after one that is still running.  Otherwise the round is that of the next
 * heartbeat.  Returns PAXOS_NOT_MASTER unless this replica serves.  Numbers continue in the
 * next mastership, also past rounds that were never confirmed.  So when a mastership ends, the
 * caller must drop all requests that wait for a round. */
PAXOS_MUST_USE enum paxos_rc paxos_confirm(struct paxos *p, uint64_t now_ms, bool urgent,
                                           uint64_t *ret_round);

/* True if this replica may answer a `lease` read at `now_ms`.  Needs firm leases. */
bool paxos_lease_valid(const struct paxos *p, uint64_t now_ms);

/* --------------------------------------------------------------- membership */

enum paxos_change_type {
    PAXOS_ADD = 1,    /* A learner.  It is promoted when it has caught up. */
    PAXOS_REMOVE = 2, /* Any member but the master. */
    PAXOS_ADD_READ_REPLICA = 3, /* Needs PAXOS_LEVEL_FORWARDING. */
    PAXOS_PROMOTE = 4,          /* Turns a read replica into an ordinary learner. */
};

struct paxos_change {
    enum paxos_change_type type;
    paxos_id id;
    char address[PAXOS_ADDRESS_MAX]; /* Of a member that is added. */
    uint64_t round; /* For a removal: a confirmation round that the other voters must answer. */
};

/* Begins one change of the members.  The master refuses other proposals until the change is
 * chosen.  `ret_number` is the number that the list of members will then have.  If the
 * mastership ends before that, the change may or may not take effect.  If the result is not
 * PAXOS_OK, the change has no effect.  A voter is removed in two steps, and a new master gives
 * it its vote back if only the first was chosen.  While too few voters have answered
 * `change->round`, nothing begins, and the result is PAXOS_OK with the number 0. */
PAXOS_MUST_USE enum paxos_rc paxos_change_members(struct paxos *p, uint64_t now_ms,
                                                  const struct paxos_change *change,
                                                  uint64_t *ret_number);

/* Hands the mastership to `successor` once all open slots are chosen.  If it is 0, the voter
 * with the most entries on disk becomes master.  This replica may become master again. */
PAXOS_MUST_USE enum paxos_rc paxos_transfer(struct paxos *p, uint64_t now_ms,
                                            paxos_id successor);

/* Keeps this replica from campaigning before `until_ms`, in place of any earlier such limit.  It
 * still votes for other candidates. */
void paxos_delay_campaigns(struct paxos *p, uint64_t until_ms);

/* Reports the state machine's digest after a PAXOS_CHECK entry, once that is applied. */
void paxos_checked(struct paxos *p, paxos_slot slot, uint64_t digest);

/* Reports what this replica is short of, as bits of enum paxos_shortage.  Heartbeats pass that on
 * to the master. */
void paxos_set_shortages(struct paxos *p, unsigned shortages);

/* The caller has stored this chosen mark without a ticket, with the effects of those slots. */
void paxos_mark_stored(struct paxos *p, paxos_slot mark);

/* Reports how current the chosen prefix is here.  Every entry that any master acknowledged
 * before `ret_as_of_ms`, on this replica's clock, is at or below `ret_slot`, and all slots up
 * to `ret_slot` are chosen here.  False: nothing is known since the start.  staleness.c has the
 * argument. */
bool paxos_staleness(const struct paxos *p, uint64_t *ret_as_of_ms, paxos_slot *ret_slot);

/* *Standing* is a grant of the caller that lasts as long as the cell keeps running.  It is kept
 * only in memory.  Heartbeats and their answers pass it on, so it survives fail-overs and rolling
 * restarts.  It ends when all voters have stopped, or after PAXOS_STANDING_MS in which no master
 * had a majority.  Both times are on this replica's clock, and may be in the past. */
enum { PAXOS_STANDING_MS = 20000 };
void paxos_grant_standing(struct paxos *p, uint64_t as_of_ms);
bool paxos_has_standing(const struct paxos *p, uint64_t at_ms);

/* For a message from a read replica that isn't trusted.  Returns false if the message must be
 * dropped.  Otherwise it can only acknowledge or ask for data, and can't teach the receiver
 * anything about the log or the members. */
bool paxos_disarm(struct paxos_message *m);

const struct paxos_ready *paxos_ready(struct paxos *p);
void paxos_advance(struct paxos *p);

/* The caller applies only the first `count` of ready->chosen, and ready->chosen_count becomes
 * that.  The next batch has the others again.  They stay in memory meanwhile, so a replica that
 * defers many stops proposing, campaigning, fetching and voting.  It still sends and answers
 * heartbeats.  Take another batch after the last deferred entry, because that makes room. */
void paxos_defer(struct paxos *p, uint32_t count);

/* Returns what other members have reported, if that should be stored now; else NULL.  Nothing
 * waits for that write, and it may be lost.  With `at_once` every change is returned.  Pass
 * that if the caller is about to write anyway, but at most about once a second.  Otherwise a
 * change is returned after some seconds.  Valid until the next call. */
const struct paxos_peers *paxos_take_peers(struct paxos *p, bool at_once);

/* Asserts the invariants of paxos/invariants.c.  Callable between any two other calls. */
void paxos_check(const struct paxos *p);

/* ------------------------------------------------------------------ reports */

struct paxos_peer_status {
    paxos_id id;
    uint64_t identity;
    uint64_t received_ms; /* When its last message arrived; 0: never. */
    paxos_slot durable;   /* Chosen and on its disk up to here, as last reported; 0 unless this
                           * is the master. */
    uint32_t disk_ms;     /* Its slowest recent write, as last reported to this
                           * replica as master. */
    uint8_t shortages;    /* Bits of enum paxos_shortage, as last reported to this
                           * replica as master. */
    bool awaits_snapshot; /* It has reported that too, so it can vote for only a few slots. */
};

struct paxos_status {
    enum paxos_role role;
    bool serving; /* This replica is master, and has applied its own first entry. */
    bool handing_over;
    paxos_id master;            /* The master that this replica follows, or itself;
                                 * 0: none known. */
    struct paxos_ballot ballot; /* The master's, or that of this replica's own attempt. */
    struct paxos_ballot promised;
    uint64_t epoch; /* Of `ballot`. */
    uint64_t cell;
    paxos_slot chosen;  /* All slots up to here are chosen. */
    paxos_slot last;    /* Highest slot with a vote. */
    paxos_slot durable; /* Chosen and on this replica's disk up to here. */
    uint64_t proposals; /* Entries that this replica has proposed since its start. */
    uint32_t quorum;
    uint64_t disk_stalled_ms; /* Age of the oldest write not yet durable. */
    uint32_t disk_ms;         /* The slowest recent write. */
    bool learner;             /* This replica has no vote. */
    bool read_replica;        /* It is a learner that gets no vote by catching up. */
    bool stateless;           /* It has no usable state and needs a snapshot. */
    paxos_slot receiving;     /* The slot of the snapshot that is being received; 0: none. */
    bool changing;            /* A change of the members is in progress. */
    const struct paxos_members *members;
    uint32_t peers_count; /* All members but this replica. */
    struct paxos_peer_status peers[PAXOS_MEMBERS_MAX];
};

void paxos_status(const struct paxos *p, uint64_t now_ms, struct paxos_status *ret_status);

#endif
