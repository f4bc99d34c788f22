/* SPDX-License-Identifier: Apache-2.0
 *
 * reports.h -- the results of cell.status, cell.overview and session.list.
 *
 * Each entry below is both a member of a C struct and a row of the table that prints, parses,
 * copies and documents it (libclient/shared/wire/fields.h explains the columns).  The daemon's
 * core fills these structs, and clients receive the same ones.  So a new member takes one entry
 * here, and the code that computes its value.  Clients also meet older servers, so a new member
 * is LENIENT or OPTIONAL.
 *
 *     FIELD(type, member, "name", presence, "description", options)
 *     OBJECT(tag, member, ...)    struct tag member;
 *     LIST(tag, member, ...)      const struct tag *member;  uint32_t member_count;
 *
 * The structs only borrow their texts and lists.
 */
#ifndef LEASE_API_REPORTS_H
#define LEASE_API_REPORTS_H

#include "lease/api/types.h"

/* The longest lists in the result of cell.overview. */
enum {
    WIRE_OVERVIEW_MAX = 100,         /* Locks, sessions or quotas. */
    WIRE_OVERVIEW_DEFAULT = 20,      /* Locks, sessions or quotas if the client sets no limit. */
    WIRE_OVERVIEW_QUEUE = 3,         /* Waiters of each lock. */
    WIRE_OVERVIEW_MASTERS = 10,      /* Changes of the master. */
    WIRE_OVERVIEW_RESERVATIONS = 16, /* Reservations of cross-cell transactions. */
    WIRE_OVERVIEW_NAMES = 8,         /* Names of each reservation. */
};

/* Turns a list of entries into the members of a struct. */
#define WIRE_MEMBERS(ENTRIES) ENTRIES(WIRE_DECLARE, WIRE_DECLARE_OBJECT, WIRE_DECLARE_LIST)
#define WIRE_DECLARE(type, member, ...) WIRE_C_TYPE_##type member;
#define WIRE_DECLARE_OBJECT(tag, member, ...) struct tag member;
#define WIRE_DECLARE_LIST(tag, member, ...)                                                    \
    const struct tag *member;                                                                  \
    uint32_t member##_count;
#define WIRE_C_TYPE_NUMBER uint64_t
#define WIRE_C_TYPE_HEX uint64_t
#define WIRE_C_TYPE_BOOL bool
#define WIRE_C_TYPE_TEXT struct bytes
#define WIRE_C_TYPE_MODE enum lease_mode

/* clang-format off */

/* --------------------------------------------------------------- cell.status */

#define WIRE_MEMBER_ENTRIES(FIELD, OBJECT, LIST) \
    FIELD(NUMBER, id, "id", REQUIRED, "The replica's id.") \
    FIELD(TEXT, peer, "peer", REQUIRED, "The replica's address for other replicas.") \
    FIELD(TEXT, client, "client", OPTIONAL, "The replica's address for clients, if known.") \
    FIELD(BOOL, heard, "heard", REQUIRED, \
          "The answering replica has received a message from this one, or is this one.") \
    FIELD(NUMBER, heard_ms_ago, "heard_ms_ago", LENIENT, \
          "The age of the last message from this replica.", WIRE_WITH(heard)) \
    FIELD(BOOL, unreachable, "unreachable", OPTIONAL, \
          "The answering replica has failed to connect to this one for some seconds.") \
    FIELD(BOOL, learner, "learner", OPTIONAL, \
          "The replica has no vote: it is catching up, or is a read replica.") \
    FIELD(BOOL, read_replica, "read_replica", OPTIONAL, \
          "The replica is a read replica: it has no vote, and gets none unless it is promoted.") \
    FIELD(NUMBER, durable_slot, "durable_slot", OPTIONAL, \
          "The last slot on the replica's disk.  The master reports this member and the " \
          "following ones for all replicas, a follower only for itself.") \
    FIELD(NUMBER, behind, "behind", LENIENT, "The number of chosen slots after durable_slot.", \
          WIRE_WITH(durable_slot)) \
    FIELD(NUMBER, disk_ms, "disk_ms", LENIENT, "The replica's longest recent disk write.", \
          WIRE_WITH(durable_slot)) \
    FIELD(BOOL, low_space, "low_space", OPTIONAL, "The replica's disk is nearly full.") \
    FIELD(BOOL, low_memory, "low_memory", OPTIONAL, "The replica has little memory left.")

/* A member of the cell, as the answering replica sees it. */
struct wire_member {
    WIRE_MEMBERS(WIRE_MEMBER_ENTRIES)
};

#define WIRE_GROUP_LINK_ENTRIES(FIELD, OBJECT, LIST) \
    FIELD(TEXT, cell, "cell", REQUIRED, "The other cell's name.") \
    FIELD(TEXT, state, "state", REQUIRED, \
          "One of up, silent (the cell doesn't answer), refused (an operator must act) and " \
          "stranger (a cell with another id answers).") \
    FIELD(TEXT, reason, "reason", OPTIONAL, "Why the link isn't up, and what to do about it.")

/* A master's connection to another cell of its group. */
struct wire_group_link {
    WIRE_MEMBERS(WIRE_GROUP_LINK_ENTRIES)
};

#define WIRE_REVOCATION_LIST_ENTRIES(FIELD, OBJECT, LIST) \
    FIELD(HEX, ca, "ca", REQUIRED, "A hash of the name and key id of the list's CA.") \
    FIELD(NUMBER, issued_ms, "issued_ms", REQUIRED, "The Unix time at which it was issued.") \
    FIELD(NUMBER, entries, "entries", REQUIRED, "The number of certificates on the list.")

/* The version of a CA's revocation list that a replica uses. */
struct wire_revocation_list {
    WIRE_MEMBERS(WIRE_REVOCATION_LIST_ENTRIES)
};

#define WIRE_BUDGET_ENTRIES(FIELD, OBJECT, LIST) \
    FIELD(TEXT, budget, "budget", REQUIRED, \
          "What is counted, such as connections, sessions or watches.  The name of a size ends " \
          "with _bytes.") \
    FIELD(NUMBER, used, "used", REQUIRED, "The amount that all users have together.") \
    FIELD(NUMBER, limit, "limit", REQUIRED, "The amount at which the budget is used up.") \
    FIELD(TEXT, user, "user", OPTIONAL, \
          "The principal that has the most, if the client is that principal, an operator or an " \
          "administrator.") \
    FIELD(TEXT, host, "host", OPTIONAL, "The user's host that has the most, if known.") \
    FIELD(NUMBER, user_amount, "user_amount", REQUIRED, "The amount that the user has.") \
    FIELD(BOOL, no_right, "no_right", OPTIONAL, \
          "No node gives the user any right.  Such a user with 1,000 sessions gets a further " \
          "element if it isn't the largest.")

/* Something of which all clients share a limited amount, and its largest user. */
struct wire_budget {
    WIRE_MEMBERS(WIRE_BUDGET_ENTRIES)
};

#define WIRE_STATUS_ENTRIES(FIELD, OBJECT, LIST) \
    FIELD(TEXT, version, "version", REQUIRED, "The version of the replica's lockd.") \
    FIELD(TEXT, cell, "cell", REQUIRED, "The cell's name.") \
    FIELD(TEXT, cell_id, "cell_id", REQUIRED, "The cell's id: 16 hexadecimal digits.") \
    FIELD(TEXT, group, "group", OPTIONAL, "The group whose map is in force in this cell.") \
    FIELD(NUMBER, group_epoch, "group_epoch", LENIENT, "The epoch of the group's map.", \
          WIRE_WITH(group.size)) \
    FIELD(BOOL, group_sealed, "group_sealed", OPTIONAL, "The group's map is being changed.") \
    FIELD(NUMBER, group_sealed_ms, "group_sealed_ms", OPTIONAL, \
          "How long the map has been changing, at most since this replica's start.") \
    FIELD(BOOL, group_restored, "group_restored", OPTIONAL, \
          "The cell was restored, and serves no name until the group adds it again.") \
    FIELD(BOOL, group_removed, "group_removed", OPTIONAL, \
          "The cell has left its group, and only redirects clients.") \
    FIELD(BOOL, group_given_up, "group_given_up", OPTIONAL, \
          "The group has removed the cell as lost, so it only redirects clients.") \
    FIELD(BOOL, group_waiting, "group_waiting", OPTIONAL, \
          "This replica is the master, but serves only operators until another cell confirms " \
          "that the group still includes this cell.") \
    FIELD(BOOL, group_never_confirmed, "group_never_confirmed", OPTIONAL, \
          "No other cell has ever confirmed this member, so it wouldn't wait after a restart.") \
    FIELD(TEXT, group_move, "group_move", OPTIONAL, \
          "The phase of this cell's oldest unfinished move: announced, frozen or given at its " \
          "source, receiving or received at its destination.") \
    FIELD(NUMBER, group_move_ms, "group_move_ms", LENIENT, \
          "How long that move has been in its phase, at most since this replica's start.", \
          WIRE_WITH(group_move.size)) \
    FIELD(TEXT, group_move_cell, "group_move_cell", OPTIONAL, \
          "The other cell of that move, if the map lists it.") \
    LIST(wire_group_link, group_links, "group_links", OPTIONAL, \
         "From the master: its links to the other cells of the group.") \
    FIELD(NUMBER, replica, "replica", REQUIRED, "The id of the answering replica.") \
    FIELD(NUMBER, via, "via", OPTIONAL, "The replica that forwards this connection, if any.") \
    FIELD(TEXT, role, "role", REQUIRED, "One of master, follower, candidate and forming.") \
    FIELD(BOOL, serving, "serving", REQUIRED, "This replica serves clients as the master.") \
    FIELD(TEXT, orphaned, "orphaned", OPTIONAL, \
          "Why this replica, which has no master, seems to be left behind by a recovery: " \
          "other_cell (a member's place is taken by a cell with another id) or refused.") \
    FIELD(NUMBER, orphaned_by, "orphaned_by", LENIENT, \
          "The member that has another cell id, or that refuses this replica.", \
          WIRE_WITH(orphaned.size)) \
    FIELD(NUMBER, master, "master_id", OPTIONAL, "The master's id, if known.") \
    FIELD(TEXT, master_address, "master", OPTIONAL, \
          "The master's address for clients, if known.") \
    FIELD(TEXT, console, "console", OPTIONAL, \
          "The URL of this replica's web console, if it lets visitors browse.") \
    FIELD(NUMBER, epoch, "epoch", REQUIRED, "The newest epoch that this replica knows.") \
    FIELD(NUMBER, revision, "revision", REQUIRED, "The revision of this replica's state.") \
    FIELD(NUMBER, age_ms, "age_ms", OPTIONAL, \
          "This replica's state contains everything that was acknowledged this long ago.", \
          WIRE_FLAG(has_age)) \
    FIELD(NUMBER, slot_chosen, "slot_chosen", REQUIRED, "The log is chosen up to this slot.") \
    FIELD(NUMBER, slot_applied, "slot_applied", REQUIRED, "The log is applied up to this slot.") \
    FIELD(NUMBER, slot_last, "slot_last", REQUIRED, "The last slot in the log in memory.") \
    FIELD(NUMBER, slot_tables, "slot_tables", REQUIRED, \
          "The tables on disk contain the effects of all slots up to this one.") \
    FIELD(NUMBER, log_first, "log_first", REQUIRED, \
          "The first slot that is still in the log; 0 if nothing was trimmed since the start.") \
    FIELD(NUMBER, nodes, "nodes", REQUIRED, "The number of files and directories.") \
    FIELD(NUMBER, znodes, "znodes", OPTIONAL, \
          "The number of znodes that ZooKeeper's clients have created in this cell.") \
    FIELD(NUMBER, content_bytes, "content_bytes", REQUIRED, "The size of all contents.") \
    FIELD(NUMBER, memory_bytes, "memory_bytes", REQUIRED, "The memory that the state takes.") \
    FIELD(NUMBER, sessions, "sessions", LENIENT, "The number of sessions.") \
    FIELD(NUMBER, locks_held, "locks_held", LENIENT, "The number of claims that hold a lock.") \
    FIELD(NUMBER, locks_waiting, "locks_waiting", LENIENT, "The number of waiting claims.") \
    FIELD(NUMBER, locks_delayed, "locks_delayed", LENIENT, \
          "The number of failed holders whose lock-delay is running.") \
    FIELD(NUMBER, opens, "opens", LENIENT, "The number of open handles on ephemeral nodes.") \
    FIELD(NUMBER, watches, "watches", LENIENT, "The number of watches at this replica.") \
    FIELD(NUMBER, history_bytes, "history_bytes", LENIENT, "The size of the history of events.") \
    FIELD(NUMBER, history_floor, "history_floor", LENIENT, \
          "The history is complete above this revision.") \
    FIELD(NUMBER, history_max, "history_max", LENIENT, \
          "The size of the history beyond which old events are dropped.") \
    FIELD(NUMBER, cached, "cached", LENIENT, \
          "The number of names in the caches of sessions, as this master has recorded them.") \
    FIELD(NUMBER, held, "held", LENIENT, \
          "The number of commands that wait until clients drop cached names.") \
    LIST(wire_budget, budgets, "budgets", OPTIONAL, \
         "This replica's budgets.  A follower has only those of connections and memory.") \
    FIELD(NUMBER, backup_ms_ago, "backup_ms_ago", OPTIONAL, \
          "The age of the newest good backup that was reported to this replica.") \
    LIST(wire_revocation_list, revocation_lists, "revocation_lists", OPTIONAL, \
         "For each CA, the oldest revocation list that a port of this replica uses.") \
    FIELD(NUMBER, stretch_ms, "stretch_ms", OPTIONAL, \
          "The longest lease that a loaded master may grant, while leases are stretched.") \
    FIELD(NUMBER, reservations, "reservations", OPTIONAL, \
          "The number of cross-cell transactions that have reserved names in this cell.") \
    FIELD(NUMBER, reserved_ms, "reserved_ms", LENIENT, "The age of the oldest reservation.", \
          WIRE_WITH(reservations)) \
    FIELD(TEXT, reserved_home, "reserved_home", LENIENT, \
          "The name of the cell that coordinates the oldest reservation's transaction.", \
          WIRE_WITH(reservations)) \
    FIELD(NUMBER, decisions, "decisions", OPTIONAL, \
          "The number of cross-cell transactions that this cell has committed as coordinator, " \
          "and that participants have yet to confirm.") \
    FIELD(TEXT, digest, "digest", REQUIRED, \
          "The state's digest: 16 hexadecimal digits, or empty if the client may not see it.") \
    FIELD(BOOL, low_space, "low_space", REQUIRED, \
          "Writes that need space are refused, because disks are nearly full.") \
    FIELD(NUMBER, survives, "survives", OPTIONAL, \
          "From the master: how many more replicas may fail before the cell stops.", \
          WIRE_FLAG(survives_known)) \
    FIELD(BOOL, low_memory, "low_memory", OPTIONAL, \
          "Writes that need space are refused, because a replica has little memory left.") \
    FIELD(BOOL, stateless, "stateless", OPTIONAL, "This replica has no state to answer from.") \
    FIELD(NUMBER, receiving, "receiving", OPTIONAL, \
          "The slot of the snapshot that this replica is receiving.") \
    FIELD(NUMBER, closed_ms, "closed_ms", OPTIONAL, \
          "How long all locks stay closed after a restore.  The master reports the time that " \
          "is left, a follower the whole period.") \
    FIELD(BOOL, changing, "changing", OPTIONAL, "A change of the members is in progress.") \
    FIELD(NUMBER, level, "level", LENIENT, "The cell level: the features that all members have.") \
    FIELD(NUMBER, members_number, "members_number", LENIENT, \
          "A number that each change of the members increments.") \
    LIST(wire_member, members, "members", REQUIRED, "The cell's members, by ascending id.") \
    FIELD(NUMBER, retired_id, "retired_id", OPTIONAL, \
          "The highest id of a former member, if no present member has a higher id.") \
    LIST(bytes, warnings, "warnings", OPTIONAL, \
         "Sentences for this replica's operator about its connections and certificates.")

struct wire_status {
    WIRE_MEMBERS(WIRE_STATUS_ENTRIES)
    bool has_age, survives_known;
};

/* ------------------------------------------------------------- cell.overview */

#define WIRE_QUOTA_ENTRIES(FIELD, OBJECT, LIST) \
    FIELD(TEXT, name, "name", OPTIONAL, "The directory that the quota limits.") \
    FIELD(TEXT, principal, "principal", OPTIONAL, "The principal that the quota limits.") \
    FIELD(NUMBER, nodes, "nodes", OPTIONAL, "The limit on nodes.", .unset = LEASE_ANY) \
    FIELD(NUMBER, bytes, "bytes", OPTIONAL, "The limit on content.", .unset = LEASE_ANY) \
    FIELD(NUMBER, used_nodes, "used_nodes", REQUIRED, "The nodes that count toward the quota.") \
    FIELD(NUMBER, used_bytes, "used_bytes", REQUIRED, "The content that counts toward the quota.")

/* The quota of a directory or a principal.  node.stat and errors contain quotas too. */
struct wire_quota {
    WIRE_MEMBERS(WIRE_QUOTA_ENTRIES)
};

#define WIRE_OWNER_ENTRIES(FIELD) \
    FIELD(HEX, session, "session", REQUIRED, "The session's public id.") \
    FIELD(TEXT, label, "label", REQUIRED, "The session's label.") \
    FIELD(TEXT, principal, "principal", OPTIONAL, "The principal that opened the session.")

#define WIRE_OVERVIEW_CLAIM_ENTRIES(FIELD, OBJECT, LIST) \
    WIRE_OWNER_ENTRIES(FIELD) \
    FIELD(MODE, mode, "mode", REQUIRED, "The mode in which the lock is held or awaited.") \
    FIELD(NUMBER, for_ms, "for_ms", REQUIRED, "How long the session has held or waited.") \
    FIELD(BOOL, delayed, "delayed", OPTIONAL, \
          "The holder failed for_ms ago, and its lock-delay is running.")

/* A holder or waiter of a lock. */
struct wire_overview_claim {
    WIRE_MEMBERS(WIRE_OVERVIEW_CLAIM_ENTRIES)
};

#define WIRE_OVERVIEW_LOCK_ENTRIES(FIELD, OBJECT, LIST) \
    FIELD(TEXT, name, "name", REQUIRED, "The name of the lock's node.") \
    FIELD(NUMBER, holders, "holders", REQUIRED, "The number of holders.") \
    FIELD(NUMBER, waiters, "waiters", REQUIRED, "The number of waiters.") \
    OBJECT(wire_overview_claim, holder, "holder", OPTIONAL, \
           "The oldest holder or, if there is none, a failed one whose lock-delay is running.  " \
           "Missing while all locks are closed after a restore.", WIRE_FLAG(has_holder)) \
    LIST(wire_overview_claim, queue, "queue", REQUIRED, "The first waiters, in FIFO order.")

struct wire_overview_lock {
    WIRE_MEMBERS(WIRE_OVERVIEW_LOCK_ENTRIES)
    bool has_holder;
};

#define WIRE_LEASE_ENTRIES(FIELD) \
    FIELD(NUMBER, lease_ms, "lease_ms", REQUIRED, \
          "The lease that the client requested.  A loaded master may grant more.") \
    FIELD(NUMBER, left_ms, "left_ms", REQUIRED, \
          "The time until the session expires, unless it is renewed or the master changes.")

#define WIRE_CLAIM_COUNT_ENTRIES(FIELD) \
    FIELD(NUMBER, held, "held", REQUIRED, "The number of locks that the session holds.") \
    FIELD(NUMBER, waiting, "waiting", REQUIRED, "The number of locks that the session awaits.")

#define WIRE_OVERVIEW_SESSION_ENTRIES(FIELD, OBJECT, LIST) \
    WIRE_OWNER_ENTRIES(FIELD) WIRE_LEASE_ENTRIES(FIELD) WIRE_CLAIM_COUNT_ENTRIES(FIELD)

struct wire_overview_session {
    WIRE_MEMBERS(WIRE_OVERVIEW_SESSION_ENTRIES)
};

#define WIRE_OVERVIEW_MASTER_ENTRIES(FIELD, OBJECT, LIST) \
    FIELD(NUMBER, epoch, "epoch", REQUIRED, "The master's epoch.") \
    FIELD(NUMBER, replica, "replica", REQUIRED, "The master's id.") \
    FIELD(NUMBER, since_ms, "since_ms", REQUIRED, \
          "The Unix time at which the replica became master; 0 if not known.")

/* A change of the master, as the answering replica found it in the log. */
struct wire_overview_master {
    WIRE_MEMBERS(WIRE_OVERVIEW_MASTER_ENTRIES)
};

#define WIRE_RESERVED_NAME_ENTRIES(FIELD, OBJECT, LIST) \
    FIELD(TEXT, name, "name", REQUIRED, "The name of the reserved node.") \
    FIELD(BOOL, written, "written", REQUIRED, \
          "The transaction may change the node; otherwise it only reads the node.")

struct wire_reserved_name {
    WIRE_MEMBERS(WIRE_RESERVED_NAME_ENTRIES)
};

#define WIRE_RESERVATION_ENTRIES(FIELD, OBJECT, LIST) \
    FIELD(TEXT, home, "home", REQUIRED, "The name of the cell that coordinates the transaction.") \
    FIELD(NUMBER, for_ms, "for_ms", REQUIRED, "How long the names have been reserved.") \
    FIELD(TEXT, label, "label", REQUIRED, "The label of the client's session, or empty.") \
    FIELD(TEXT, principal, "principal", OPTIONAL, "The client's principal, if known.") \
    LIST(wire_reserved_name, names, "names", REQUIRED, \
         "The first reserved names that the client may read.") \
    FIELD(NUMBER, more_names, "more_names", OPTIONAL, "The number of names that aren't listed.")

/* The names that a cross-cell transaction holds in this cell until it is decided. */
struct wire_reservation {
    WIRE_MEMBERS(WIRE_RESERVATION_ENTRIES)
};

#define WIRE_TOTALS_ENTRIES(FIELD, OBJECT, LIST) \
    FIELD(NUMBER, counted_ms, "counted_ms", REQUIRED, "The time since the replica's start.") \
    FIELD(NUMBER, reads, "reads", REQUIRED, "The number of reads answered.") \
    FIELD(NUMBER, writes, "writes", REQUIRED, "The number of commands answered.") \
    FIELD(NUMBER, keepalives, "keepalives", REQUIRED, "The number of KeepAlives answered.") \
    FIELD(NUMBER, events, "events", REQUIRED, "The number of events sent.")

struct wire_totals {
    WIRE_MEMBERS(WIRE_TOTALS_ENTRIES)
};

#define WIRE_OVERVIEW_ENTRIES(FIELD, OBJECT, LIST) \
    FIELD(NUMBER, replica, "replica", REQUIRED, "The id of the answering replica.") \
    FIELD(NUMBER, now_ms, "now_ms", REQUIRED, "The replica's Unix time, for information only.") \
    LIST(wire_overview_master, masters, "masters", REQUIRED, \
         "The latest changes of the master, the newest first.") \
    OBJECT(wire_totals, totals, "totals", OPTIONAL, \
           "The replica's work since its start.  For rates, subtract two overviews.", \
           WIRE_FLAG(has_totals)) \
    LIST(wire_overview_session, sessions, "sessions", OPTIONAL, \
         "From the master: the sessions whose leases end next, in that order.", \
         WIRE_FLAG(has_sessions)) \
    LIST(wire_quota, quotas, "quotas", OPTIONAL, "For operators: the first quotas.") \
    FIELD(NUMBER, quotas_next, "quotas_next", OPTIONAL, \
          "If the list of quotas is full: the parameter quotas_after for the next page.", \
          WIRE_WITH(quotas_count), .parse_when = has_quotas) \
    LIST(wire_reservation, reservations, "reservations", OPTIONAL, \
         "The oldest reservations of cross-cell transactions, the oldest first.") \
    LIST(wire_overview_lock, awaited, "awaited", REQUIRED, \
         "Locks that have waiters, the longest wait first.", .cut_at_bytes = LOCKS_BYTES_MAX) \
    LIST(wire_overview_lock, held, "held", REQUIRED, \
         "Locks that are held, the longest-held first.", .cut_at_bytes = LOCKS_BYTES_MAX) \
    FIELD(BOOL, partial, "partial", OPTIONAL, \
          "The lists may be incomplete: the search ended early, or the line is full.", \
          .reports_cut = true)

/* What an operator looks at first.  It has only what the client may read. */
struct wire_overview {
    WIRE_MEMBERS(WIRE_OVERVIEW_ENTRIES)
    bool has_totals, has_sessions;
};

/* -------------------------------------------------------------- session.list */

#define WIRE_SESSION_LOCK_ENTRIES(FIELD, OBJECT, LIST) \
    FIELD(TEXT, name, "name", REQUIRED, "The name of the lock's node.") \
    FIELD(BOOL, held, "held", REQUIRED, "The session holds the lock; otherwise it waits.") \
    FIELD(MODE, mode, "mode", REQUIRED, "The mode in which the lock is held or awaited.") \
    FIELD(NUMBER, delay_ms, "lock_delay_ms", OPTIONAL, "The holder's lock-delay.")

/* A lock that a session holds or awaits. */
struct wire_session_lock {
    WIRE_MEMBERS(WIRE_SESSION_LOCK_ENTRIES)
};

#define WIRE_SESSION_ENTRIES(FIELD, OBJECT, LIST) \
    FIELD(HEX, session, "session", REQUIRED, "The session's public id.") \
    FIELD(TEXT, label, "label", REQUIRED, "The session's label.") \
    FIELD(TEXT, principal, "principal", REQUIRED, "The principal that opened the session.") \
    FIELD(NUMBER, opened_ms, "opened_ms", REQUIRED, \
          "The Unix time at which the session was opened, for information only.") \
    WIRE_LEASE_ENTRIES(FIELD) \
    FIELD(NUMBER, renewed_ms_ago, "renewed_ms_ago", OPTIONAL, \
          "How long ago this master renewed the lease, if it has.", .unset = LEASE_ANY) \
    FIELD(BOOL, ending, "ending", REQUIRED, "An operator has ended the session.") \
    WIRE_CLAIM_COUNT_ENTRIES(FIELD) \
    FIELD(NUMBER, opens, "opens", REQUIRED, "The number of open handles on ephemeral nodes.") \
    LIST(wire_session_lock, locks, "locks", REQUIRED, \
         "The session's first locks that the client may see.")

struct wire_session {
    WIRE_MEMBERS(WIRE_SESSION_ENTRIES)
};

#define WIRE_SESSIONS_ENTRIES(FIELD, OBJECT, LIST) \
    LIST(wire_session, sessions, "sessions", REQUIRED, "Sessions, in the order of their ids.") \
    FIELD(BOOL, more, "more", REQUIRED, "Another page follows.") \
    FIELD(HEX, next, "next", REQUIRED, "The parameter after for the next page.", \
          .when = has_next_page)

/* One page of session.list. */
struct wire_sessions {
    WIRE_MEMBERS(WIRE_SESSIONS_ENTRIES)
};

/* clang-format on */

#endif
