/* SPDX-License-Identifier: Apache-2.0
 *
 * service.h -- one replica as a pure state machine, without I/O or a clock.
 *
 * The service owns a paxos replica and the replicated state, and joins them with the
 * clients' requests:
 *
 *     requests, messages, ticks, "durable"  -->  service_*()
 *     service_turn(now)  -->  messages to send, a batch to store, events, replies
 *     service_advance()
 *
 * The daemon's event loop calls service_turn() once per turn, after it has passed in all
 * input of that turn.  So the commands of a turn share one log entry, one transaction and
 * one sync.  The simulator calls the service in the same way.
 */
#ifndef LOCKD_CORE_SERVICE_H
#define LOCKD_CORE_SERVICE_H

#include "lease/group/group.h"
#include "lease/api/request.h"
#include "lease/lease.h"
#include "lease/twophase/twophase.h"
#include "lockd/store/store.h"
#include "lease/api/operation.h"
#include "lease/api/reports.h"
#include "paxos/paxos.h"

enum {
    SERVICE_BATCH_COMMANDS = 1024,      /* Commands in one log entry. */
    SERVICE_BATCH_BYTES = 1024 * 1024,  /* Size of those commands. */
    SERVICE_FLIGHT_BYTES = 1024 * 1024, /* At this size of the commands that are proposed and
                                         * not applied, and of the content that they return, no
                                         * more are proposed. */
    SERVICE_QUEUE_MS = 500,             /* New commands are refused when the oldest queued one
                                         * has waited this long... */
    SERVICE_QUEUE_EXTRA_MS = 1500,      /* ...or up to this much longer, for clients that were
                                         * refused before. */
    SERVICE_PROPOSE_DELAY_MS = 2,       /* How long a command may wait for others to share its
                                         * slot. */
    SERVICE_SET_BYTES = 1024 * 1024,    /* Average size of the new rows at which changes are
                                         * written to the tables.  No vote is written meanwhile. */
    SERVICE_SET_MS = 1000,              /* Changes are written after this time at the latest. */
    SERVICE_TURN_WORK = 8192,           /* Changed records at which a turn stops applying. */
    SERVICE_CELL_MAX = STORE_CELL_MAX,
    SERVICE_PROGRESS_MS = 5000,    /* Interval of the progress events for idle clients. */
    SERVICE_CREDENTIAL_HASH = 32,  /* Bytes. */
    SERVICE_REVOKED_MAX = 64,      /* Credentials that an output lists. */
    SERVICE_SESSIONS_PAGE = 250,   /* Sessions in a page of their list. */
    SERVICE_SESSION_CLAIMS = 4,    /* Claims that a page shows of each. */
    SERVICE_SUBJECT_CLAIMS = 100,  /* The same, if the request names one session. */
};

struct service_config {
    struct paxos_config paxos;
    struct lease_limits limits;
    char cell[SERVICE_CELL_MAX]; /* Name, NUL-terminated. */
    uint32_t queue_commands_max; /* Commands that wait for a slot or their outcome. */
    uint64_t queue_bytes_max;    /* Size of the commands that wait for a slot. */
    uint32_t reads_max;          /* Reads that wait for a confirmation round. */
    uint32_t watches_max;        /* Watches of all clients together. */
    uint32_t cache_lease_ms;     /* Longest time for which a client may answer reads from its
                                  * cache without a renewal; 0: clients may not cache. */
    uint64_t log_bytes;          /* How much log is retained for members that lag.  One that
                                  * lags more receives a snapshot.  0: retain all that any
                                  * member lacks. */
    uint32_t turn_work;          /* See pace.h; 0: SERVICE_TURN_WORK. */
    uint32_t cached_max;         /* Cached names of all sessions together. */
    uint32_t keepalives_busy;    /* At this rate of KeepAlives per second, leases are stretched;
                                  * 0: never. */
    bool zookeeper;              /* It serves ZooKeeper's clients; see znode/zookeeper.h. */
    bool zookeeper_replies;      /* The output also has the replies to their writes. */
    char operators[LEASE_ACL_NAME_MAX + 1];    /* The name of their ACL; "": there are none. */
    char first_admin[LEASE_PRINCIPAL_MAX + 1]; /* With whom this replica has founded its cell;
                                                * "": it has joined, or founded it open. */

    /* Called for each entry that is applied; it must not influence the service.  NULL in the
     * daemon.  The simulator's checkers use it. */
    void (*observe)(void *context, const struct paxos_entry *entry, bool in_force,
                    uint64_t digest);
    void *observe_context;
};

struct service;

/* All memory comes from `allocator`.  The queues for commands and linearizable reads are
 * allocated at their full size.  Other tables grow as needed. */
struct service *service_new(const struct service_config *config,
                            const struct lease_allocator *allocator);
void service_free(struct service *s);

/* `warn` is called before each order that may migrate a directory, and so take minutes to apply.
 * It must not influence the service, and may be NULL. */
void service_warn_of_stalls(struct service *s, void (*warn)(void *context), void *context);

/* Restores the service from the store.  Call service_load_row() for each row of the tables,
 * service_loaded(), service_replay() for each log entry above applied_slot up to the chosen
 * mark, then service_start() with the votes above the mark.  Each returns false when the
 * store's contents are inconsistent; the replica must stop then. */
bool service_load_row(struct service *s, const struct lease_row *row);
bool service_loaded(struct service *s, uint64_t applied_slot, uint32_t applied_position,
                    uint64_t digest);
bool service_replay(struct service *s, const struct paxos_entry *entry);
bool service_start(struct service *s, const struct paxos_restored *restored);

/* Call after service_replay() to keep a long replay from piling up changed rows.  Returns a
 * checkpoint if they are at their limit, else NULL.  Write it and call service_set_durable()
 * before the next entry. */
const struct store_set *service_replay_set(struct service *s);

/* ---------------------------------------------------------------- requests */

/* A lock and its claims: the holders first, then the waiters. */
struct service_lock {
    struct bytes path;
    uint64_t instance; /* Of the lock's node. */
    const struct lease_claim *claims;
    const uint64_t *left_ms; /* For each claim: what is left of its lock-delay; 0 if it has
                              * none. */
    uint32_t claims_count;
    bool more;
};

/* The outcomes of a request.  With SERVICE_REFUSED, `rc` has the reason. */
#define SERVICE_OUTCOME_MAP(X)                                                                 \
    X(SERVICE_DONE, "done")                                                                    \
    X(SERVICE_REFUSED, "the state refuses it; see rc")                                         \
    X(SERVICE_NOT_MASTER, "this replica is not the master; it was not executed")               \
    X(SERVICE_BAD_NAME, "the name is not valid in this cell")                                  \
    X(SERVICE_TOO_LARGE, "it exceeds a limit")                                                 \
    X(SERVICE_OVERLOADED, "too much is waiting; it was not executed")                          \
    X(SERVICE_LOW_SPACE,                                                                       \
      "disks of the cell are nearly full, `lockctl health` names them: writes that need "      \
      "space are refused until there is some, all else works")                                 \
    X(SERVICE_LOW_MEMORY,                                                                      \
      "replicas have little memory left, `lockctl health` names them: writes that need it "    \
      "are refused until there is some, all else works; delete what is not needed")            \
    X(SERVICE_TOO_OLD, "the state here is older than asked for")                               \
    X(SERVICE_NOT_POSSIBLE, "this change of the members is not possible; see members_rc")      \
    X(SERVICE_NO_STATE, "this replica has no state yet, or none to be copied now")             \
    X(SERVICE_UNKNOWN,                                                                         \
      "mastership was lost, or a retry took its place; it may or may not have "                \
      "been executed, or still wait")                                                          \
    X(SERVICE_BAD_ORDER,                                                                       \
      "the content must be an order for group.order, and a query for group.query; use the "    \
      "lockctl of this release")

enum service_outcome {
#define SERVICE_OUTCOME_ENUM(name, text) name,
    SERVICE_OUTCOME_MAP(SERVICE_OUTCOME_ENUM)
#undef SERVICE_OUTCOME_ENUM
};

struct service_status {
    /* The result of cell.status, except for the members that depend on the configuration or on
     * the client, which the gateway adds: see gateway_put_status(). */
    struct wire_status report;

    /* What the gateway, the metrics and the loop need besides. */
    struct paxos_status paxos;
    struct lease_position position;
    struct lease_counts counts;
    uint64_t digest;
    bool open;               /* No node names an ACL, so every client may do everything. */
    bool awaits_lists;       /* The new cell serves no client before it has its first ACLs. */
    uint64_t waiting_ms;     /* With `report.group_waiting`: how long this master has waited. */
    unsigned shortages;      /* Of this replica: bits of enum paxos_shortage. */
    unsigned cell_shortages; /* The shortages for which writes that need space are refused. */
    uint64_t now_ms;
};

/* A quota as clients see it.  `name` is the full name of the quota's path; it is ignored for the
 * quota of a principal. */
static inline struct wire_quota service_wire_quota(const struct lease_quota *quota,
                                                   struct bytes name)
{
    const struct bytes no_name = {.chars = ""};
    return (struct wire_quota){
        .name = quota->principal.size > 0 ? no_name : name,
        .principal = quota->principal,
        .nodes = quota->nodes,
        .bytes = quota->bytes,
        .used_nodes = quota->used_nodes,
        .used_bytes = quota->used_bytes,
    };
}

/* What a reply has only in a group.  Members that don't apply are 0. */
struct service_directions {
    uint64_t cell;              /* LEASE_MOVED: the cell to ask... */
    struct group_ticket ticket; /* ...after a GROUP_TAKE with this ticket. */
    uint64_t bind;            /* LEASE_PAUSED, SESSION_KEEPALIVE: the cell to which the session
                               * is to be bound. */
    enum lease_pause pause;   /* LEASE_PAUSED. */
    struct lease_migrations moves; /* LIST of the root directory. */
    char cell_name[SERVICE_CELL_MAX]; /* Of `cell`; "": not known. */
    struct bytes endpoints;           /* Of `cell` or `bind`; empty: not known. */
};

enum service_limit {
    SERVICE_LIMIT_FILE,      /* Content of one file. */
    SERVICE_LIMIT_COMPONENT, /* Of a name. */
    SERVICE_LIMIT_PATH,
    SERVICE_LIMIT_DEPTH,
    SERVICE_LIMIT_READS,       /* Content that a transaction returns. */
    SERVICE_LIMIT_ENTRY_READS, /* The same for all transactions of a log entry. */
    SERVICE_LIMIT_SHARE,       /* One cell's share of a cross-cell transaction. */
    SERVICE_LIMIT_NODES,       /* Of the cell. */
    SERVICE_LIMIT_CONTENT,
    SERVICE_LIMIT_TWOPHASE_SPACE, /* Either of these, in any cell of a transaction. */
    SERVICE_LIMIT_SESSIONS,
    SERVICE_LIMIT_SESSION_SHARE, /* The rest is for smaller users. */
    SERVICE_LIMIT_NO_RIGHT,      /* The rest is for users with rights. */
    SERVICE_LIMIT_OPENS,
    SERVICE_LIMIT_CLAIMS,
    SERVICE_LIMIT_WAITERS, /* Of one lock. */
    SERVICE_LIMIT_WAITS,   /* Of one session. */
    SERVICE_LIMIT_OUTCOMES,
    SERVICE_LIMIT_RESULTS,
    SERVICE_LIMIT_WATCHES, /* Of this replica. */
    SERVICE_LIMIT_WATCH_BYTES,
    SERVICE_LIMIT_WATCH_QUEUE,
    SERVICE_LIMIT_METHOD_QUEUE, /* KeepAlives, overviews, or pieces of backups. */
    SERVICE_LIMIT_READ_QUEUE,
    SERVICE_LIMIT_COMMAND_QUEUE,
};

/* The limit that has refused a request. */
struct service_exceeded {
    enum service_limit limit;
    uint64_t value;
    uint64_t bytes; /* TWOPHASE_SPACE, COMMAND_QUEUE: they limit a size too. */
};

/* watch/delayed.c must copy what a member points to. */
struct service_reply {
    uint64_t client;
    uint64_t tag;
    enum operation op;
    enum service_outcome outcome;
    enum lease_rc rc; /* With SERVICE_REFUSED: the reason. */
    paxos_id master;  /* With SERVICE_NOT_MASTER: the replica to ask instead; 0: unknown. */
    /* DONE, REFUSED: epoch, revision and index (slot and position) of the state that
     * answered. */
    uint64_t epoch;
    uint64_t revision;
    uint64_t slot;
    uint32_t position;
    struct lease_stat stat;             /* PUT, CREATE, GET, STAT, NODE_OPEN; also with
                                         * LEASE_CONFLICT. */
    bool created;                       /* PUT, LOCK_ACQUIRE, NODE_OPEN. */
    union {                             /* Borrowed until service_advance(). */
        struct bytes content;           /* GET. */
        struct bytes report;            /* GROUP_ORDER, GROUP_QUERY: an encoded group_report.
                                         * ZNODE_ORDER, ZNODE_QUERY: the encoded answer. */
    };
    const struct lease_child *children; /* LIST. */
    uint32_t children_count;
    bool more;                           /* LIST, LOCK_LIST. */
    const struct service_status *status; /* STATUS. */
    const struct wire_overview *overview; /* OVERVIEW. */
    const struct wire_sessions *sessions; /* SESSION_LIST. */
    uint64_t session;                    /* SESSION_OPEN.  LOCK_ACQUIRE: the session that
                                          * asked. */
    uint32_t lease_ms;                   /* SESSION_OPEN, SESSION_KEEPALIVE. */
    uint32_t cache_ms;                   /* SESSION_OPEN, SESSION_KEEPALIVE, CACHE_BEGIN: the
                                          * session's cache lease; 0: it may not answer from
                                          * its cache. */
    bool cached;                         /* GET, STAT: the client may cache the answer,
                                          * unless it has received an invalidation above
                                          * `cache_number`. */
    uint64_t cache_number;               /* With `cached`, CACHE_BEGIN: the number of the
                                          * last invalidation sent to the session. */
    enum wire_level level;            /* GET, STAT, LIST, GET_ACL: the level at which the
                                          * read was answered. */
    bool has_age;                        /* Below LINEARIZABLE: `age_ms` is known. */
    union {
        uint64_t age_ms;        /* The state contains everything acknowledged this long ago. */
        uint64_t backup_age_ms; /* BACKUP without `part`: the age of the reported backup. */
    };
    struct bytes acl[LEASE_RIGHTS];      /* GET_ACL. */
    uint64_t token;                      /* LOCK_ACQUIRE.  GET: the leader's, if requested. */
    struct bytes path;                   /* LOCK_ACQUIRE: the path of the lock, for its
                                          * sequencer. */
    enum lease_mode mode;                /* LOCK_ACQUIRE. */
    const struct service_lock *locks;    /* LOCK_LIST: at most LEASE_LIST_MAX claims in all. */
    uint32_t locks_count;
    enum paxos_rc members_rc;         /* With SERVICE_NOT_POSSIBLE: the reason. */
    uint64_t members_number;          /* MEMBER_*: the number of the
                                       * configuration now in force. */
    const struct paxos_part *part;    /* BACKUP; NULL: a report of a good backup is accepted. */
    union {
        uint64_t next_cursor; /* LOCK_LIST with `more`: `page_cursor` for the next page. */
        uint64_t cursor_cell; /* WATCH_ADD: the cell of the cursor after `revision`; 0: none. */
    };
    bool wrapped;                     /* BACKUP: `part` is a piece of a wrapper. */
    bool ending;                      /* With LEASE_NO_SESSION: an operator has ended it. */
    bool valid;                       /* LOCK_CHECK: the lock is held in this mode under this
                                       * token. */
    uint64_t retry_ms; /* With some refusals, such as LEASE_PAUSED: retry after this time;
                        * 0: a limit was reached. */
    uint64_t left_ms;                 /* LOCK_ACQUIRE refused with LEASE_LOCK_DELAY: the time
                                       * left until the lock opens. */
    const struct lease_claim *holder; /* With `left_ms`: the holder that failed.  NULL:
                                       * unknown, or the client may not see it. */
    struct bytes numbered;            /* CREATE of a numbered node: its path without the number,
                                       * which is the instance.  `data` NULL: it is none. */
    struct bytes txn_body;               /* TXN: see struct lease_txn_reader. */
    struct bytes results; /* TXN: see lease_txn_result().  Also if it was refused. */
    struct lease_origin origin;         /* STAT. */
    const struct lease_more *more_stat; /* STAT, if a quota counts the node; else NULL. */
    const struct lease_quota *quota; /* Refused with LEASE_QUOTA: the one that forbids it; NULL:
                                      * it doesn't any more. */
    const struct service_exceeded *exceeded; /* NULL: no limit is known to have refused it. */
    uint32_t places;                 /* Refused with LEASE_OTHER_PLACES: those of the lock. */
    struct bytes refused_path;       /* TXN, BAD_NAME: the name that isn't valid. */
    struct bytes principal;           /* CLIENT_IDENTIFY. */
    const char *detail;               /* REFUSED, NOT_POSSIBLE: the reason; NULL: the usual. */
    const char *group; /* Stands for the cell in full names, unless "" or NULL. */
    uint64_t group_epoch; /* Of the map in force; 0: there is none. */
    const struct service_directions *directions; /* NULL: there are none. */
};

/* A notification that no request asked for.  The events of an output come before its
 * replies.  They are borrowed until service_advance(). */
enum service_event_kind {
    SERVICE_EVENT_CHANGE = 1, /* A node has changed. */
    SERVICE_EVENT_GAP,        /* Changes up to `revision` are not reported to this watch, so
                               * the client must read the nodes again.  Later changes follow
                               * as usual. */
    SERVICE_EVENT_PROGRESS,   /* All changes up to `revision` were reported to all watches of
                               * the client. */
    SERVICE_EVENT_END,        /* All watches of the client are gone, because this replica is
                               * no longer the master. */
    SERVICE_EVENT_INVALIDATE, /* The session must drop the cached `names`, or all names if the
                               * list is empty, and then send CACHE_ACK.  Comes before all other
                               * events of the output. */
    SERVICE_EVENT_MOVED,      /* The watch has ended, because this cell of a group doesn't serve
                               * its name. */
};

struct service_event {
    uint64_t client;
    enum service_event_kind kind;
    uint64_t watch;                   /* CHANGE, GAP, MOVED. */
    uint64_t revision;                /* CHANGE: of the newest change that the event reports. */
    uint64_t first_revision;          /* CHANGE: of the oldest change.  Several changes of a
                                       * node are coalesced when the client reads too slowly. */
    uint32_t count;                   /* CHANGE: how many changes the event reports, from 1. */
    bool more;                        /* CHANGE: further changes have the same revision. */
    bool content;                     /* CHANGE: include the new content. */
    bool old;                         /* CHANGE: include the old content. */
    const struct lease_event *change; /* CHANGE: the newest change, with the `old` content of
                                       * the oldest.  All events that report the same share
                                       * one pointer. */
    struct bytes top;                 /* GAP: this top-level name may have been in another cell of
                                       * the group; empty: the gap has another cause. */
    uint64_t cursor_cell;             /* CHANGE, GAP, PROGRESS: the cell of the cursor after this
                                       * event; 0: the event has no cursor. */
    uint32_t cursor_index;            /* With `cursor_cell`: the cursor's index in `revision`. */
    paxos_id master;                  /* END: the replica to ask instead; 0: unknown. */
    uint64_t session;                 /* INVALIDATE. */
    uint64_t number;                  /* INVALIDATE: ascending during a mastership. */
    const struct bytes *names;        /* INVALIDATE: paths below /ls/<cell>/; the root is "". */
    uint32_t names_count;             /* INVALIDATE: 0: drop all cached names. */
    const char *group;                /* As in a reply. */
};

/* Takes one request.  A later service_output has its reply, exactly once, unless
 * service_disconnected() is called for the client before.  The commands of one session enter the
 * log in the order of arrival, and so do the one-shot commands of one client.  Only a LOCK_CANCEL
 * may overtake others. */
void service_request(struct service *s, uint64_t now_ms, const struct wire_request *request);

/* Every request that had reached this replica at `heard_ms` has been passed in.  Sessions
 * expire as of that time, so that no KeepAlive on its way here comes too late.  Without this
 * call, all input of a turn counts as known. */
void service_heard(struct service *s, uint64_t heard_ms);

/* This machine may have been paused before `now_ms`, while its clock stood still.  Then this
 * replica may seem to be the master by its lease when another one has been elected. */
void service_paused(struct service *s, uint64_t now_ms);

/* Are reads at level LEASE answered without a round now?  For the simulator's checkers. */
bool service_has_lease(const struct service *s, uint64_t now_ms);

/* ------------------------------------------------------------- other cells */

/* A message of lease/twophase/message.h for the master of another cell of the group.  The service
 * tolerates its loss, delay and repetition, but is fastest if messages keep their order. */
struct service_relay {
    uint64_t cell; /* Its id.  The map of service_state() has its endpoints. */
    struct bytes message;
};

/* Takes a message from another cell, which has connected as this principal.  SERVICE_DONE: it
 * is accepted, or of no use.  SERVICE_REFUSED: the principal is neither a replica of a cell in
 * the map (lockd://CELL/replica/ID) nor an administrator.  SERVICE_NOT_POSSIBLE: this cell's
 * level is too low.  Otherwise SERVICE_NOT_MASTER or SERVICE_BAD_ORDER. */
enum service_outcome service_relayed(struct service *s, uint64_t now_ms, struct bytes principal,
                                     struct bytes message);

/* A message didn't reach this cell's master, so transactions needn't wait for its timeout.
 * `refused`: that lasts until an operator acts, so clients get an error instead of a pause.
 * `why` is for people, and is copied.  Like all events, not between a turn and its advance. */
void service_relay_failed(struct service *s, uint64_t now_ms, uint64_t cell, bool refused,
                          const char *why);

enum {
    /* The interval between reads of another cell's map.  It also limits how long a read may take,
     * and how old that cell's state may be. */
    SERVICE_MAP_READ_MS = 2000,
    /* How long a master without standing waits for what it can do without: the root cell's ACLs,
     * or a confirmation if no other cell has ever given one. */
    SERVICE_DOUBT_MS = 2000,
};

/* Whether a cell's state in its group lets it serve clients, on any port. */
enum service_gate {
    SERVICE_SERVING,
    SERVICE_WAITING,  /* The cell lacks standing, and may have been given up. */
    SERVICE_RESTORED, /* The cell was restored, and hasn't been readmitted. */
    SERVICE_GIVEN_UP,
};

enum service_gate service_gate(const struct service *s, uint64_t now_ms);

/* Takes the text of the map of the cell with the id `cell`, which was read for `reads_maps` of
 * struct service_output.  Reads that fail needn't be reported. */
void service_map_read(struct service *s, uint64_t now_ms, uint64_t cell, struct bytes map);

/* Returns true if the principal is lockd://CELL/replica/ID, as in a replica's certificate, and CELL
 * belongs to this cell's group.  Such a principal may send orders and two-phase commit messages. */
bool service_is_replica(const struct service *s, struct bytes principal);

/* The client number of the steward (lockd/steward/). */
#define SERVICE_STEWARD UINT64_MAX

/* Returns the epoch of this replica's mastership if its steward should work, and otherwise 0. */
uint64_t service_steward_epoch(const struct service *s);

bool service_has_standing(const struct service *s, uint64_t now_ms);

/* The steward calls the first whenever another cell answers that this one is a member.  It calls
 * the second if the answers to questions since `asked_ms` suffice for standing. */
void service_heard_yes(struct service *s, uint64_t now_ms);
void service_confirmed(struct service *s, uint64_t now_ms, uint64_t asked_ms);

/* Reports whether the steward is comparing the cell's ACLs with the root cell's. */
void service_set_acls_in_doubt(struct service *s, uint64_t now_ms, bool in_doubt);

/* ------------------------------------------------------------- credentials */

/* What identifies a credential: its public id, and the SHA-256 of its secret. */
struct service_credential {
    uint64_t id;
    uint8_t hash[SERVICE_CREDENTIAL_HASH];
};

/* Looks the credential up in the state as it is now, and sets outcome, rc, master, principal
 * and detail.  The principal is borrowed until the next change of the state. */
void service_identify(const struct service *s, const struct service_credential *credential,
                      struct service_reply *ret_reply);

/* Is a client that identifies itself as this principal an operator? */
bool service_lists_operator(const struct service *s, struct bytes principal);

/* Parses the file of a credential.  False: it is malformed. */
bool service_credential_parse(struct bytes content, struct bytes *ret_principal,
                              uint8_t ret_hash[SERVICE_CREDENTIAL_HASH]);

/* Is the node at `path` a credential that a client could use?  The principal is borrowed from the
 * state. */
bool service_credential_at(const struct lease_state *l, struct bytes path, uint64_t *ret_id,
                           struct bytes *ret_principal);

/* Call when the client has disconnected.  It gets no more replies or events, but its commands
 * are still executed. */
void service_disconnected(struct service *s, uint64_t client);

/* Call with true when the client leaves much of its output unread, and with false when it
 * has caught up.  In the meantime its events are delayed and coalesced.  For a ZooKeeper client,
 * each further call with true renews its session. */
void service_slow(struct service *s, uint64_t client, bool slow);

/* ------------------------------------------------------------------ events */

enum paxos_drop service_receive(struct service *s, uint64_t now_ms,
                                const struct paxos_message *message);
void service_durable(struct service *s, uint64_t now_ms, uint64_t ticket);

/* The tables on disk contain all effects up to `applied_slot`.  Unlike the rest of an output, its
 * checkpoint stays valid until this call reports it. */
void service_set_durable(struct service *s, uint64_t applied_slot);
void service_log_read(struct service *s, uint64_t now_ms, const struct paxos_log_read *answer);

/* Passes a piece that service_output.parts requested, with the `wanted` and `tag` from there.
 */
void service_part_read(struct service *s, uint64_t now_ms,
                       const struct paxos_part_wanted *wanted, uint64_t tag,
                       const struct paxos_part *part);

/* Does another member run a build that can't restore a wrapper (lease/loader/wrapper.h)?  Backups
 * that begin meanwhile have the true state, because they are the way back to that build. */
void service_set_old_builds(struct service *s, bool any);

/* The row with this key was found damaged on disk.  True: the next checkpoint rewrites it.  False:
 * the state has no record for it, so the rest of the store can't be trusted either. */
bool service_row_damaged(struct service *s, struct bytes key);
void service_peer_gone(struct service *s, uint64_t now_ms, paxos_id peer);

/* The replica at this peer's address doesn't accept this one as a member of its cell, or isn't that
 * peer.  Not for a peer that is merely down or unreachable. */
void service_peer_refuses(struct service *s, paxos_id peer);

/* Delays this replica's first campaign, so that the members have time to refuse it.  Pass 0 once
 * none of them can. */
void service_await_members(struct service *s, uint64_t until_ms);

/* The cell at this peer's address names this cell as its ancestor.  That has an effect only while
 * service_may_be_replaced() is true; see orphan.h. */
void service_peer_descends(struct service *s, uint64_t now_ms, paxos_id peer);
bool service_may_be_replaced(const struct service *s, uint64_t now_ms);

enum { SERVICE_ORPHAN_MS = 20000 }; /* Far longer than an election. */

/* Whether a recovery seems to have left this replica behind; see orphan.h. */
struct service_orphan {
    enum service_orphan_cause { /* From weak to strong evidence. */
        SERVICE_ORPHAN_NONE,
        SERVICE_ORPHAN_REFUSED,
        SERVICE_ORPHAN_OTHER_CELL,
        SERVICE_ORPHAN_REPLACED,
    } cause;
    paxos_id peer;
};

struct service_orphan service_orphan(const struct service *s, uint64_t now_ms);

/* What this replica is short of, as bits of enum paxos_shortage.  Paxos reports it to the
 * peers. The master then refuses writes that need space.  It goes on opening sessions, so that
 * locks work, until a shortage is critical. */
void service_set_shortages(struct service *s, unsigned shortages);

/* How much memory (PAXOS_MEMORY_LOW) or disk space (PAXOS_DISK_LOW) this replica has left.  A mover
 * asks the master for that before it migrates a large directory. */
void service_set_free(struct service *s, enum paxos_shortage of, uint64_t free_bytes);

/* The part of the free disk space that the WAL can use, which limits the size of checkpoints. */
void service_set_wal_room(struct service *s, uint64_t free_bytes);

/* The disk has had no room for a snapshot.  The replica accepts no piece of one for a while. */
void service_snapshot_dropped(struct service *s, uint64_t now_ms);

/* Transfers the mastership to another voter.  False: this isn't the master, or no voter can take
 * over. */
bool service_transfer(struct service *s, uint64_t now_ms);

/* Begins a clean shutdown: refuses new requests, completes those that are under way and
 * hands the mastership over.  The shutdown is complete when service_idle() returns true. */
void service_hand_over(struct service *s, uint64_t now_ms);
bool service_idle(const struct service *s);

/* ------------------------------------------------------------------ output */

/* A piece of a snapshot to read and to return with service_part_read(). */
struct service_part {
    struct paxos_part_wanted wanted;
    uint64_t tag;
};

/* A command that waits until clients have dropped the cached names that it may change.  That
 * may take as long as a cache lease.  Continue to read from its connection in the meantime,
 * because the acknowledgement for which it waits may arrive there.  A transaction that has
 * waited long for another cell is reported too, perhaps repeatedly. */
struct service_held {
    uint64_t client;
    uint64_t tag;
};

/* Who got or lost a session or a lock.  The number of lines a second is limited. */
enum service_ownership_kind {
    SERVICE_OWNER_OPENED = 1, /* A session. */
    SERVICE_OWNER_CLOSED,
    SERVICE_OWNER_ENDING, /* An operator has ended it. */
    SERVICE_OWNER_EXPIRED,
    SERVICE_OWNER_GRANTED, /* A lock. */
    SERVICE_OWNER_RELEASED,
    SERVICE_OWNER_LOST, /* The holder's session expired. */
};

/* Lines about losses have a limit of their own. */
static inline bool service_is_loss(enum service_ownership_kind kind)
{
    return kind == SERVICE_OWNER_ENDING || kind == SERVICE_OWNER_EXPIRED ||
           kind == SERVICE_OWNER_LOST;
}

struct service_ownership {
    enum service_ownership_kind kind;
    uint64_t session;
    struct bytes label; /* Of the session. */
    struct bytes by;    /* ENDING: the operator's principal. */
    struct bytes path;  /* Locks only, like all below. */
    enum lease_mode mode;
    uint64_t token;
    uint32_t delay_ms; /* LOST: the lock-delay that began. */
    bool closed;       /* RELEASED: because its session closed. */
    bool was_ending;   /* EXPIRED: because an operator has ended it. */
    uint64_t omitted;  /* So many similar ones were left out before this one. */
};

struct zookeeper_output; /* In znode/zookeeper.h. */

struct service_output {
    const struct paxos_message *at_once; /* Send these first, then `released`. */
    const struct paxos_message *released;
    uint32_t at_once_count;
    uint32_t released_count;
    const struct store_batch *store;  /* NULL: nothing to write. */
    const struct paxos_wanted *reads; /* Log entries to read, for peers that lag. */
    uint32_t reads_count;
    const struct service_part *parts; /* Snapshot pieces to read, for peers and backups. */
    uint32_t parts_count;
    const struct paxos_members *members; /* The new members, to connect to; NULL: unchanged. */
    enum paxos_end end;                  /* Not NONE: this replica must stop once `store` is
                                          * on disk, and report the reason. */
    const struct service_event *events;  /* Send these before the replies. */
    uint32_t events_count;
    const struct service_reply *replies;
    uint32_t replies_count;
    const struct service_held *held; /* Commands held since the last output.  Some may
                                      * already be answered in this one. */
    uint32_t held_count;
    const struct paxos_note *notes;
    uint32_t notes_count;
    const struct service_ownership *ownership;
    uint32_t ownership_count;
    const uint64_t *revoked; /* The ids of credentials that were changed or deleted. */
    uint32_t revoked_count;  /* More than SERVICE_REVOKED_MAX: any may have been. */
    const char *group;       /* As in a reply. */
    const struct service_relay *relays; /* Send these before the replies. */
    uint32_t relays_count;
    bool reads_maps; /* Read the map of each other cell of the group, for service_map_read(). */
    const struct zookeeper_output *zookeeper; /* NULL unless the service has such clients. */
    uint64_t wake_at_ms; /* Call service_turn() no later than this. */
    bool more;           /* Work is left over: call service_turn() again at once. */
};

/* Proposes the queued commands, applies chosen entries, and answers all requests that can be
 * answered.  `wall_ms` is the wall clock, stored with the proposed entries.  The output is
 * borrowed until service_advance(), which must follow. */
const struct service_output *service_turn(struct service *s, uint64_t now_ms, uint64_t wall_ms);
void service_advance(struct service *s);

/* For `cell.status`, traces and the simulator's checkers.  `now_ms` may be earlier than the last
 * event, whose time counts then. */
void service_status(const struct service *s, uint64_t now_ms,
                    struct service_status *ret_status);

/* A visitor of the web console.  Valid until the next event or service_viewer(). */
struct service_viewer {
    struct service *s;
    uint32_t principal;
    bool is_operator;
};

/* Call these between service_advance() and the next turn.  `identified`: as in a request. */
struct service_viewer service_viewer(struct service *s, struct bytes principal, bool identified);
struct lease_reader service_reader(struct service_viewer *viewer); /* Borrows the viewer. */

/* What the viewer may see, with at most `limit` elements in each list; 0: the default.  Borrowed
 * until the next event or call. */
const struct wire_overview *service_overview(struct service_viewer viewer, uint64_t wall_ms,
                                             uint32_t limit);

/* What is left of a session's lease; LEASE_ANY: not known, because this replica isn't the master,
 * or the session has ended. */
uint64_t service_lease_left_ms(const struct service *s, uint64_t now_ms, uint64_t session);

const struct lease_state *service_state(const struct service *s);
const struct paxos *service_paxos(const struct service *s);
const char *service_outcome_text(enum service_outcome outcome);

/* Asserts the invariants of the service, of paxos and of the replicated state.  For tests. */
void service_check(const struct service *s);

#endif
