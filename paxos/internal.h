/* SPDX-License-Identifier: Apache-2.0
 *
 * internal.h -- struct paxos, and the functions that the files of this directory share.
 *
 *     paxos.c       start, events in, output out, status
 *     forming.c     founders agree on the first members
 *     joining.c     a replica joins an existing cell
 *     members.c     majorities, and changes of the members
 *     acceptor.c    promises and votes (PMS, section 2), and the master lease
 *     election.c    when to campaign; pre-vote; phase 1 as the candidate
 *     master.c      phase 2 as the master: carry forward, propose, count votes
 *     mastership.c  heartbeats, confirmation rounds, leases, handing over
 *     disk.c        write times; a master with a slow disk hands over
 *     staleness.c   how current the chosen prefix is
 *     standing.c    whether the cell has run without a long interruption
 *     learner.c     learning and fetching chosen entries
 *     stream.c      sending chosen entries to a distant read replica
 *     probe.c       finding chosen entries while there is no master
 *     snapshot.c    fetching the state, when no log has the missing entries
 *     compare.c     comparing the states of all replicas
 *     retired.c     identities that must stop for good
 *     log.c         the votes by slot, in a ring
 *     arena.c       memory for the data of entries
 *     output.c      messages, and notes for the operator
 *     invariants.c  paxos_check()
 *
 * p->now_ms is the time that the caller passed to the current call.
 */
#ifndef PAXOS_INTERNAL_H
#define PAXOS_INTERNAL_H

#include <assert.h>

#include "paxos/base/min_max.h"
#include "paxos/base/rng.h"
#include "paxos/paxos.h"

enum {
    MESSAGES_MAX = 1024,    /* For each list in one batch.  Further messages are dropped, as
                             * a network may. */
    WAITING_MAX = 1024,     /* Messages that wait for a write. */
    ENTRIES_OUT_MAX = 1024, /* Entries that the messages of one batch refer to. */
    NOTES_MAX = 64,
    ROUNDS_MAX = 64,                   /* Confirmation rounds begun and not yet confirmed. */
    RETAIN_BYTES = 1024 * 1024,        /* Applied entries stay in memory for peers that lag,
                                        * as long as all data takes no more than this. */
    UNWRITTEN_BYTES = 8 * 1024 * 1024, /* With more data in memory than this, nothing more is
                                        * fetched. */
    ARENA_ALIGN = 16,
};

static_assert(PAXOS_RING >= 4 * PAXOS_WINDOW, "the ring holds the window and a tail");

/* Blocks of any size, freed in any order.  Only paxos_advance() moves blocks, so the data
 * that a batch refers to stays where it is. */
struct arena {
    size_t capacity;
    size_t head; /* Where the next block begins. */
    size_t live; /* Bytes in live blocks. */
};

struct log_slot {
    paxos_slot slot;          /* 0: unused. */
    struct paxos_entry vote;  /* The vote, or the chosen value up to the chosen
                               * mark; slot 0: none. */
    uint64_t ticket;          /* The vote is durable when this ticket is. */
    struct paxos_entry carry; /* Phase 1: the reported vote of the highest
                               * ballot; slot 0: none. */
    uint32_t voters;          /* Master: the members that voted for `vote`, a bit
                               * for each index. */
    uint64_t sent_ms;         /* When its Accept was last sent. */
};

/* Chosen entries that the master sends to a read replica without being asked; see stream.c. */
struct stream {
    paxos_slot asked;    /* The slot of the replica's last FETCH. */
    paxos_slot next;     /* The first slot that wasn't sent yet. */
    uint64_t begun_ms;
    uint64_t send_at_ms; /* When to send the next message; 0: none is planned. */
    uint64_t until_ms;   /* The stream stops then, unless another FETCH arrives. */
};

/* What this replica knows about a member.  Its own element is used for a few fields. */
struct peer {
    uint64_t incarnation;       /* The highest one seen. */
    uint64_t received_ms;       /* When its last message arrived; 0: never. */
    paxos_slot durable;         /* Master: chosen and on its disk up to here, as
                                 * last reported. */
    paxos_slot voted;           /* Master: the highest slot that it voted for. */
    uint64_t round;             /* Master: the highest confirmation round that it answered. */
    uint64_t stamp_ms;          /* The time of that answer on its clock. */
    uint64_t stamp_incarnation; /* The incarnation that `stamp_ms` belongs to; 0:
                                 * no answer yet. */
    uint64_t parts;             /* The received parts of its promise, a bit for each. */
    paxos_slot parts_from;      /* The slot from which that promise reports votes. */
    bool agreed;                /* Founding: it has sent the same complete list as
                                 * this replica has. */
    bool gone;                  /* Its port has refused a connection since its last message. */
    bool prevoted;
    bool promised;      /* All parts of its promise have arrived. */
    bool read_wanted;   /* The caller is reading the log for it. */
    bool part_wanted;   /* The caller is reading a piece of a snapshot for it. */
    bool refusal_noted; /* The operator was told why its messages are refused. */

    /* The highest ballot and slot that this identity has ever reported.  Each later run must
     * begin with at least these.  `run_id` is that of the last run. */
    uint64_t run_id;
    struct paxos_ballot max_promised;
    paxos_slot max_slot;

    /* Its promise when the slots up to `bound_slot` were already chosen; see probe.c. */
    struct paxos_ballot bound_ballot;
    paxos_slot bound_slot;

    uint32_t level;          /* Of its build; 0: unknown. */
    uint32_t disk_ms;        /* Its slowest recent write, as last reported. */
    uint64_t answered_in_ms; /* How long it took to answer its last confirmation round. */
    uint8_t shortages;
    paxos_slot reach;      /* It awaits a snapshot and can vote up to this slot; 0: it
                            * has its state. */
    paxos_slot check_slot; /* The newest PAXOS_CHECK that it reported. */
    uint64_t check_digest; /* Of its state after `check_slot`. */
    struct stream stream;
};

/* This replica's writes since `since_ms`; see disk.c. */
struct pace {
    uint64_t since_ms;
    uint64_t fastest_ms; /* UINT64_MAX: none yet. */
    uint32_t writes;
};

/* A change of the members in progress. */
struct change {
    bool wanted; /* True until it is chosen.  Meanwhile nothing else is proposed. */
    struct paxos_members next;
    paxos_id leaving; /* This member loses its vote now, and the next change removes it. */
    paxos_slot slot;  /* Where it was proposed; 0: earlier slots are still open. */
};

/* A snapshot that is being received. */
struct receiving {
    paxos_slot slot; /* 0: none. */
    paxos_id from;
    struct paxos_cursor next; /* Where the next piece begins. */
    uint64_t ticket;          /* The last received piece is durable when this ticket is; 0:
                               * it is durable. */
    uint64_t ask_at_ms;       /* When to ask for the next piece, or to repeat that. */
    uint32_t attempts;        /* Unanswered attempts in a row. */
    uint32_t pieces;          /* Received so far. */
    bool complete;            /* It has its last piece, so the caller restarts the replica
                               * from its store. */
};

/* The digests of all replicas' states after one slot; see compare.c. */
struct comparison {
    paxos_slot slot; /* The newest PAXOS_CHECK applied here; `digest` is of the
                      * state after it. */
    uint64_t digest;
    uint64_t since_ms;
    bool judged;       /* Master: this check needs no further judgement. */
    uint64_t next_ms;  /* Master: when to propose the next PAXOS_CHECK. */
    bool has_majority; /* Master: `majority` is valid. */
    uint64_t majority; /* The digest that a majority has. */
};

/* A message that waits for a write.  A promise gets its entries only when it is sent.  They
 * are still right then: if a higher ballot was promised meanwhile, the promise is dropped. */
struct waiting {
    uint64_t ticket;
    struct paxos_message message;
};

/* If `round` is confirmed, then every entry that was acknowledged before `as_of_ms` is at or
 * below `slot`. */
struct age_bound {
    uint64_t round; /* 0: none. */
    paxos_slot slot;
    uint64_t as_of_ms;
};

struct staleness {
    struct paxos_ballot ballot;          /* Of the master whose rounds these are. */
    uint64_t confirmed;                  /* All its rounds up to here are confirmed. */
    struct age_bound bounds[ROUNDS_MAX]; /* By round, modulo ROUNDS_MAX. */
    struct age_bound known; /* The newest confirmed bound of any ballot; as_of_ms 0: none. */
};

struct paxos {
    struct paxos_config config;
    struct rng rng;
    uint64_t now_ms;
    bool handed_out; /* Between paxos_ready() and paxos_advance(). */

    /* Durable. */
    struct paxos_hard hard;
    bool hard_dirty;
    uint64_t hard_ticket;
    uint64_t pins_ticket; /* Founding: the identities pinned so far are durable when
                           * this ticket is. */

    /* Tickets.  The changes of the current batch get the ticket issued + 1. */
    uint64_t issued;
    uint64_t durable;
    uint64_t proposals;      /* Values proposed since the start, for metrics. */
    bool write_dirty;        /* The current batch has something to write. */
    uint64_t disk_active_ms; /* When the disk last finished a write, or was given one
                              * after being idle. */
    uint64_t disk_window_ms; /* Start of the period that disk_ms[0] covers. */
    uint32_t disk_ms[2];     /* Slowest write of the current period, and of the one before. */
    struct pace pace;
    uint8_t shortages;
    uint64_t run_id;                    /* Random; see paxos_message. */
    struct paxos_ballot start_promised; /* What the disk held at the start of this run. */
    paxos_slot start_slot;

    /* The log. */
    paxos_slot first;        /* Lowest slot still in the ring. */
    paxos_slot applied;      /* The caller has applied all slots up to here. */
    paxos_slot deferred;     /* The last slot that the caller has ever deferred. */
    paxos_slot chosen;       /* All slots up to here are chosen. */
    paxos_slot last;         /* Highest slot with a vote, at least `chosen`. */
    paxos_slot log_durable;  /* The chosen values up to here are on this replica's disk. */
    paxos_slot mark_durable; /* The chosen mark that is on this replica's disk. */
    paxos_slot mark_written; /* The chosen mark being written with `mark_ticket`. */
    uint64_t mark_ticket;    /* See `mark_written`. */
    paxos_slot mark_issued;  /* The chosen mark of the last write, `issued`. */
    paxos_slot trim;         /* On the disks of all members up to here. */
    paxos_slot members_slot; /* The members in force were chosen in this slot or
                              * an earlier one. */
    struct arena arena;

    /* Roles. */
    enum paxos_role role;
    uint32_t self;                /* This replica's index among the members. */
    uint32_t voting;              /* The members that have a vote, a bit for each index. */
    uint32_t read_replicas;       /* The read replicas, likewise. */
    bool stateless;               /* Chosen entries can't be applied until a
                                   * snapshot has come. */
    struct paxos_ballot ballot;   /* That of this replica's attempt or mastership. */
    struct paxos_ballot followed; /* That of the followed master; round 0: none known. */
    uint64_t round_seen;          /* The highest round in any refusal. */
    uint64_t election_at_ms;
    uint64_t campaigns_from_ms; /* See paxos_delay_campaigns(). */
    uint64_t campaign_until_ms;
    uint64_t resend_at_ms;
    uint64_t prevote_pause_ms; /* After the next pre-votes. */
    uint64_t tie_break_at_ms;  /* From then on the pre-vote asks the tie-breaker, too. */
    uint32_t tie_breaker;      /* The learner whose answers this attempt or mastership counts,
                                * as a bit; 0: none.  See members.c. */
    uint64_t found_at_ms;
    uint64_t report_missing_at_ms; /* Forming: when to report missing members next. */
    uint32_t backoff;              /* Failed elections in a row. */
    bool retiring;                 /* Never campaign again: shutting down, or the
                                    * identity has ended. */
    uint64_t asked_to_join;        /* The last identity reported as asking to join. */
    uint64_t left_behind_ms; /* When unknown members of this cell first sent a newer list of
                              * members.  Back to 0 when anything chosen is learned. */

    /* The acceptor's side of the master lease. */
    struct paxos_ballot lease_ballot; /* The master that the lease protects. */
    uint64_t lease_incarnation;
    uint64_t lease_until_ms;
    bool lease_firm;
    struct paxos_ballot released; /* The newest ballot whose master gave up its lease. */
    uint64_t quarantine_until_ms; /* After a restart: promise nothing before. */

    /* Master. */
    bool serving;
    bool releasing;     /* Give up the mastership once all open slots are chosen. */
    paxos_id successor; /* The next master; 0: the voter with the most on disk. */
    struct change change;
    uint64_t release_by_ms;
    bool first_pending;       /* The master's own first entry still has to be proposed. */
    paxos_slot first_slot;    /* The slot of that entry; 0: not proposed yet. */
    uint64_t heartbeat_at_ms; /* When to send the next heartbeat.  Each round postpones it. */
    uint64_t upkeep_at_ms;    /* When to do periodic work.  Rounds don't postpone it, because
                               * reads may begin many. */
    uint64_t show_members_at_ms; /* When to call send_members_to_unresponsive() next. */
    uint64_t contact_ms;         /* When the newest confirmed round was sent, or the time
                                  * of the election. */
    uint64_t lease_from_ms;      /* When the newest confirmed round was sent; 0: no lease. */
    uint64_t round_begun;
    uint64_t round_confirmed;
    uint64_t round_base; /* The last round begun before this mastership. */
    bool round_wanted;
    uint64_t round_sent_ms[ROUNDS_MAX];

    /* Learner. */
    paxos_slot fetch_to;     /* A peer has chosen slots up to here. */
    paxos_id fetch_from;     /* That peer. */
    uint64_t fetch_again_ms; /* Don't fetch again before. */
    bool fetch_held;         /* The last fetch was not sent, because memory is full of data
                              * that the disk hasn't written. */

    /* Probes. */
    uint64_t probe_at_ms;
    paxos_slot chosen_elsewhere; /* The highest slot of any member's bound. */

    struct receiving receiving;
    struct comparison comparison;
    struct staleness staleness;
    uint64_t standing_until_ms; /* See paxos_has_standing(); 0 after a start. */
    struct peer peer[PAXOS_MEMBERS_MAX];
    struct paxos_peers peers;  /* As last returned by paxos_take_peers(). */
    uint64_t peers_changed_ms; /* When `peers` became outdated; UINT64_MAX: it isn't. */
    paxos_slot shown_slot;     /* What other followers were last told to be on disk here. */
    uint64_t show_at_ms;       /* When to tell them again. */

    /* Output. */
    struct paxos_ready ready;
    uint32_t waiting_first;
    uint32_t waiting_count;
    uint32_t entries_out_count;
    uint32_t written_count;
    struct paxos_wanted reads[PAXOS_MEMBERS_MAX];
    struct paxos_part_wanted parts[PAXOS_MEMBERS_MAX];
    struct paxos_part pieces[PAXOS_MEMBERS_MAX + 1]; /* Pieces to send.  The last element is
                                                      * for FETCH_PART. */
    uint32_t pieces_count;
    struct paxos_part received;
    struct paxos_note notes[NOTES_MAX];
    struct log_slot ring[PAXOS_RING];
    paxos_slot written_slots[PAXOS_RING];
    struct paxos_entry written[PAXOS_RING];
    struct paxos_entry chosen_out[PAXOS_RING];
    struct paxos_entry entries_out[ENTRIES_OUT_MAX];
    struct paxos_message at_once[MESSAGES_MAX];
    struct paxos_message released_out[MESSAGES_MAX];
    struct waiting waiting[WAITING_MAX];
    _Alignas(16) uint8_t bytes[]; /* Of the arena. */
};

/* -------------------------------------------------------------------- arena */
/* Returns NULL when there is no room.  `owner` is the slot whose vote or carry will refer
 * to the block; 0 for a block that is freed before the batch ends. */
uint8_t *arena_allocate(struct paxos *p, paxos_slot owner, size_t size);

/* Allocates a copy of `data`.  False: there is no room. */
bool arena_copy(struct paxos *p, paxos_slot owner, struct bytes data, struct bytes *ret_copy);

/* The same for a copy that is valid only until paxos_advance(), and needn't be freed. */
bool arena_copy_for_batch(struct paxos *p, struct bytes data, struct bytes *ret_copy);
void arena_free(struct paxos *p, const uint8_t *data); /* `data` may be NULL. */
void arena_reclaim(struct paxos *p);

/* ---------------------------------------------------------------------- log */

/* NULL: the slot is not in memory. */
static inline struct log_slot *log_get_mutable(struct paxos *p, paxos_slot slot)
{
    struct log_slot *at = &p->ring[slot % PAXOS_RING];
    return slot != 0 && at->slot == slot ? at : NULL;
}

static inline const struct log_slot *log_get(const struct paxos *p, paxos_slot slot)
{
    return log_get_mutable((struct paxos *)p, slot);
}

/* The same for a slot that must be in memory. */
static inline struct log_slot *log_at(struct paxos *p, paxos_slot slot)
{
    struct log_slot *at = log_get_mutable(p, slot);
    assert(at != NULL);
    return at;
}

bool log_in_reach(const struct paxos *p, paxos_slot slot);

/* True if the slot has a vote or a chosen value.  `at` may be NULL. */
static inline bool has_vote(const struct log_slot *at)
{
    return at != NULL && at->vote.slot != 0;
}

/* Stores a vote and marks it to be written.  False: no room, and nothing changed. */
bool log_vote(struct paxos *p, paxos_slot slot, struct paxos_ballot ballot,
              const struct paxos_value *value);

/* Phase 1: stores a reported vote, unless one of a higher ballot is stored.  False: no room. */
bool log_carry(struct paxos *p, const struct paxos_entry *entry);
void log_drop_carries(struct paxos *p);
void log_evict(struct paxos *p);

/* ------------------------------------------------------------------- output */
struct paxos_message message_to(const struct paxos *p, uint32_t peer,
                                enum paxos_message_type type);
void send_at_once(struct paxos *p, const struct paxos_message *message);
/* Sends it once all writes up to `ticket` are durable. */
void send_when_durable(struct paxos *p, uint64_t ticket, const struct paxos_message *message);
uint64_t ticket_now(const struct paxos *p); /* Covers all changes up to now. */
void mark_hard(struct paxos *p);
/* Sends it now, because the writes on which it depends are durable. */
void put_released(struct paxos *p, const struct paxos_message *message);
void flush_durable(struct paxos *p);
struct paxos_entry *entries_take(struct paxos *p, uint32_t count); /* NULL: none left. */
void note(struct paxos *p, enum paxos_note_kind kind, uint64_t a, uint64_t b);

/* ------------------------------------------------------------------ members */
enum { NO_PEER = PAXOS_MEMBERS_MAX };
uint32_t member_index(const struct paxos *p, paxos_id id); /* NO_PEER: not a member. */
uint32_t member_count(const struct paxos *p);
bool names_us(const struct paxos *p, const struct paxos_members *members);
/* True if there is a voter, and each has an identity, as in every list of a formed cell. */
bool voters_are_known(const struct paxos_members *members);

static inline uint32_t bit(uint32_t index)
{
    return UINT32_C(1) << index;
}

/* True if `set`, a bit for each index, has a majority of the voters. */
bool is_majority(const struct paxos *p, uint32_t set);

/* Like is_majority(), but while a change is proposed, also a majority of the new voters. */
bool is_majority_throughout(const struct paxos *p, uint32_t set);

/* The learner that may break a tie among the voters, as a bit; 0: there is none. */
uint32_t find_tie_breaker(const struct paxos *p);

/* The members whose promises and votes count for this replica's ballot. */
static inline uint32_t electors(const struct paxos *p)
{
    return p->voting | p->tie_breaker;
}

/* True if `set` has a majority of electors(). */
bool is_quorum(const struct paxos *p, uint32_t set);

/* True if no master can get a value chosen without a member of `set`. */
bool meets_every_quorum(const struct paxos *p, uint32_t set);

/* Master: proposes a vote for the tie-breaker that has elected it.  False: no room. */
bool propose_tie_breaker(struct paxos *p);

/* Master: true if the member has the chosen slots on disk, except for the last PAXOS_WINDOW. */
bool has_caught_up(const struct paxos *p, uint32_t index);

/* The members, this replica included, whose last message is no older than a lease. */
uint32_t responsive_members(const struct paxos *p);

/* Begins a change of the members; none may be in progress. */
void change_begin(struct paxos *p, const struct paxos_members *next);
struct paxos_members change_draft(const struct paxos *p);

/* Master: begins changes that are due, and proposes a pending one once no slot is open. */
void members_tick(struct paxos *p);

/* False for a peer's entry that this replica could not adopt if it were chosen. */
bool entry_agrees(const struct paxos *p, const struct paxos_entry *entry);

/* Called when a PAXOS_MEMBERS entry is chosen.  Its list is in force from the next slot on. */
void members_adopt(struct paxos *p, const struct log_slot *at);
bool carries_own_removal(const struct paxos *p);
void members_set(struct paxos *p, const struct paxos_members *members);
uint32_t common_level(const struct paxos *p);

/* ------------------------------------------------------------------ joining */
/* True until a cell has let this replica join. */
static inline bool is_joining(const struct paxos *p)
{
    return p->hard.members.number == 0;
}

/* A replica that wants to join has sent FOUND to a member of the cell. */
enum paxos_drop on_joiner(struct paxos *p, const struct paxos_message *m);

/* A member of the cell has sent FOUND to a replica that wants to join. */
enum paxos_drop on_cell_members(struct paxos *p, const struct paxos_message *m);

/* Master: sends the list of members to those that don't answer.  Theirs may be outdated. */
void send_members_to_unresponsive(struct paxos *p);
void send_members_to_missing_voters(struct paxos *p);

/* True if the sender is unknown here, but belongs to this cell and sends a newer list of
 * members that includes this replica. */
bool is_left_behind(const struct paxos *p, const struct paxos_message *m);
enum paxos_drop on_left_behind(struct paxos *p, const struct paxos_message *m);

/* ------------------------------------------------------------------ retired */
void retire_identity(struct paxos *p, enum paxos_end end);
/* `run_id` 0: whichever run it is in. */
void send_end(struct paxos *p, uint32_t peer, enum paxos_end end, uint64_t incarnation,
              uint64_t run_id);
enum paxos_drop on_end(struct paxos *p, const struct paxos_message *m);

/* Returns why the message must be dropped, if the sender's store is an old copy.  Otherwise
 * records the promise and the slot that the message reports. */
enum paxos_drop check_sender_store(struct paxos *p, const struct paxos_message *m);

/* Call in each batch.  Followers report to each other what they have on disk. */
void report_to_followers(struct paxos *p);

/* Restores what members reported before this replica's restart. */
void restore_peers(struct paxos *p, const struct paxos_peers *peers);

/* ------------------------------------------------------------------ compare */
void compare_tick(struct paxos *p);
void compare_heartbeat(struct paxos *p, const struct paxos_message *m);

/* ------------------------------------------------------------------ forming */
void forming_start(struct paxos *p);
void forming_tick(struct paxos *p);
uint64_t forming_wake(const struct paxos *p);
enum paxos_drop on_found(struct paxos *p, const struct paxos_message *m);
/* True if `value` has the identities that are pinned here.  This replica must not vote for or
 * learn any other founding entry. */
bool founding_agrees(const struct paxos *p, const struct paxos_value *value);
void adopt_founding(struct paxos *p, const struct paxos_value *value);
void report_refusal(struct paxos *p, uint32_t from, enum paxos_note_kind why, uint64_t b);
bool propose_founding(struct paxos *p);

/* ----------------------------------------------------------------- acceptor */
enum paxos_drop on_prevote(struct paxos *p, const struct paxos_message *m);
enum paxos_drop on_prepare(struct paxos *p, const struct paxos_message *m);
enum paxos_drop on_accept(struct paxos *p, const struct paxos_message *m);
enum paxos_drop on_heartbeat(struct paxos *p, const struct paxos_message *m);
enum paxos_drop on_release(struct paxos *p, const struct paxos_message *m);
void send_promise(struct paxos *p, const struct waiting *w);
void lease_cut_short(struct paxos *p, paxos_id id, uint64_t incarnation);

/* ----------------------------------------------------------------- election */
void election_tick(struct paxos *p);
void schedule_election(struct paxos *p);
void postpone_election(struct paxos *p);
void hasten_election(struct paxos *p, paxos_id gone);
void become_follower(struct paxos *p);
void start_prevote(struct paxos *p);
void count_own_promise(struct paxos *p);
enum paxos_drop on_prevote_ok(struct paxos *p, const struct paxos_message *m);
enum paxos_drop on_promise(struct paxos *p, const struct paxos_message *m);
enum paxos_drop on_reject(struct paxos *p, const struct paxos_message *m);

/* ------------------------------------------------------------------- master */
void become_master(struct paxos *p);
void master_propose_first(struct paxos *p);
void master_resend(struct paxos *p);
void master_resend_to(struct paxos *p, uint32_t peer); /* The Accepts of all open slots. */
void count_own_votes(struct paxos *p);
enum paxos_drop on_vote(struct paxos *p, const struct paxos_message *m);

/* A value of this master's epoch, with its checksum. */
struct paxos_value make_value(const struct paxos *p, enum paxos_kind kind, uint64_t wall_ms,
                              struct bytes data);
bool propose_value(struct paxos *p, paxos_slot slot, const struct paxos_value *value);

/* --------------------------------------------------------------- mastership */
/* Every public function that takes the time begins with this.  It can end the mastership. */
void begin_call(struct paxos *p, uint64_t now_ms);
bool takes_proposals(const struct paxos *p);
void mastership_tick(struct paxos *p);
void mastership_start(struct paxos *p);
void begin_round(struct paxos *p);
void count_rounds(struct paxos *p);
/* When to begin the next requested round; UINT64_MAX: none is requested. */
uint64_t wanted_round_ms(const struct paxos *p);
void step_down(struct paxos *p, enum paxos_down reason);
void release_now(struct paxos *p, enum paxos_down reason);
void hand_over(struct paxos *p);
/* Takes effect once all open slots are chosen. */
void begin_release(struct paxos *p, paxos_id successor);
bool can_take_over(const struct paxos *p, uint32_t index);
enum paxos_drop on_heartbeat_ack(struct paxos *p, const struct paxos_message *m);

/* --------------------------------------------------------------------- disk */
bool disk_is_silent(const struct paxos *p);       /* No write has finished for disk_stall_ms. */
uint32_t slowest_write_ms(const struct paxos *p); /* Among the recent writes. */
void pace_start(struct paxos *p);
void disk_answered(struct paxos *p);

/* ---------------------------------------------------------------- staleness */
void staleness_heartbeat(struct paxos *p, const struct paxos_message *m);
void staleness_confirmed(struct paxos *p); /* One of this master's rounds is confirmed. */

/* ----------------------------------------------------------------- standing */
void standing_confirmed(struct paxos *p); /* One of this master's rounds is confirmed. */
void standing_heartbeat(struct paxos *p, const struct paxos_message *m);
void standing_answered(struct paxos *p, const struct paxos_message *m);

/* ------------------------------------------------------------------ learner */
void chosen_up_to(struct paxos *p, paxos_slot slot);
void send_fetch(struct paxos *p);
void learn_mark(struct paxos *p, paxos_id from, struct paxos_ballot ballot, paxos_slot mark);
void fetch_missing(struct paxos *p, paxos_id from, paxos_slot mark);
void learner_tick(struct paxos *p);
void learner_durable(struct paxos *p);
paxos_slot known_durable(const struct paxos *p);
enum paxos_drop on_fetch(struct paxos *p, const struct paxos_message *m);
enum paxos_drop on_chosen(struct paxos *p, const struct paxos_message *m);
enum paxos_drop on_log_read(struct paxos *p, const struct paxos_log_read *answer);

/* Sends one message of chosen entries, at once or when the caller has read them. */
enum paxos_drop send_chosen_from(struct paxos *p, uint32_t peer, paxos_slot slot);

/* ------------------------------------------------------------------- stream */
/* Call for each FETCH.  True: a stream has already sent the slot, so the FETCH needs no answer. */
bool stream_covers(struct paxos *p, uint32_t peer, paxos_slot slot);
void stream_sent(struct paxos *p, uint32_t peer, const struct paxos_entry *entries, uint32_t count);
uint64_t stream_wake(const struct paxos *p);
void stream_tick(struct paxos *p);

/* -------------------------------------------------------------------- probe */
void postpone_probe(struct paxos *p);
uint64_t probe_wake(const struct paxos *p);
void probe_tick(struct paxos *p);
void on_probe(struct paxos *p, const struct paxos_message *m);

/* The sender's promise was m->ballot when the slots up to `slot` were already chosen.  This
 * replica may learn chosen slots from that. */
void take_bound(struct paxos *p, const struct paxos_message *m, paxos_slot slot);

/* ----------------------------------------------------------------- snapshot */
/* Asks `fetch_from` for a snapshot, unless another one is arriving. */
void snapshot_fetch(struct paxos *p);
void snapshot_tick(struct paxos *p);
void snapshot_durable(struct paxos *p);
uint64_t snapshot_wake(const struct paxos *p);
enum paxos_drop snapshot_read(struct paxos *p, uint32_t peer,
                              const struct paxos_part_wanted *wanted);
enum paxos_drop on_fetch_part(struct paxos *p, const struct paxos_message *m);
enum paxos_drop on_part_read(struct paxos *p, const struct paxos_part_read *answer);
enum paxos_drop on_part(struct paxos *p, const struct paxos_message *m);

/* True if the state is unusable, or a snapshot is about to replace it.  Meanwhile this replica
 * is only an acceptor: it neither learns chosen slots nor leads. */
static inline bool awaits_snapshot(const struct paxos *p)
{
    return p->stateless || p->receiving.slot != 0;
}

static inline bool ballot_equal(struct paxos_ballot a, struct paxos_ballot b)
{
    return a.round == b.round && a.id == b.id;
}

static inline bool ballot_below(struct paxos_ballot a, struct paxos_ballot b)
{
    return paxos_ballot_compare(a, b) < 0;
}

#endif
