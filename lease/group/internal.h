/* SPDX-License-Identifier: Apache-2.0
 *
 * internal.h -- the replicated records that a cell keeps as a member of a group (a set of cells
 * that shard one namespace), and the functions that the rest of lease/ calls.
 *
 * An "order" is a command from the "mover", the program that changes the shard map and migrates
 * directories between cells.
 *
 *     placement.c    decides which cell serves a name; links sessions across cells
 *     order.c        decodes an order, and calls the function that executes it
 *     map_change.c   the orders that change the map; the effect of a restore from backup
 *     recovery.c     the orders that mark lost cells, and that make this cell require standing
 *     migration.c    the orders that migrate a directory
 *     pack.c         serialises a directory for a migration, and removes the directory
 *     unpack.c       validates a serialised directory, and recreates the directory
 *     acl_page.c     serialises the ACLs, for another cell to copy
 *     acl_copy.c     the order that changes this cell's copy of the root cell's ACLs
 *     countdowns.c   updates the times to live and lock-delays in a serialised directory
 *     report.c       answers orders and queries
 *     records.c      creates, finds and removes the records
 *     rows.c         stores and loads the records, and checks their invariants
 *
 * `lease_state.group` is NULL in a cell that has never begun to join a group, so such a cell pays
 * only for testing that pointer.
 */
#ifndef LEASE_GROUP_INTERNAL_H
#define LEASE_GROUP_INTERNAL_H

#include "lease/group/group.h"
#include "lease/machine/machine.h"
#include "lease/state/lock.h"

enum {
    GROUP_PIECES_MAX = GROUP_MIGRATION_BYTES_MAX / GROUP_PIECE_MAX,
    /* 16 GiB.  A directory with all that the limits of a cell allow has less than 12 GiB. */
    GROUP_LARGE_PIECES_MAX = 1 << 16,
    /* When a session's request is paused or redirected, its later requests are held back so that
     * they stay in order.  The cell tracks at most this many request numbers per session for that
     * purpose, which suffices because a session can't have more requests unanswered. */
    GROUP_DEFERRED_MAX = SESSION_RANGES_MAX,
};

/* The highest revision, instance number or generation that this cell accepts from another cell.
 * The cell's counters can then still grow by 2^40 before they reach their limit. */
#define GROUP_NUMBER_MAX (LEASE_NUMBER_MAX - (UINT64_C(1) << 40))

struct top_name {
    uint8_t size;
    uint8_t text[GROUP_TOP_MAX];
};

/* The stored state of one migration of a directory.  The members are those of struct
 * group_migration, except that this struct owns the name.  The serialised directory is stored
 * separately, in `struct piece` records whose id is migration_key(). */
struct migration {
    enum group_phase phase;
    uint64_t peer;
    uint64_t number;
    struct group_ticket ticket;
    uint32_t pieces;
    struct top_name name;
};

/* The cell's sharding state: its map, its migrations, and any map change in progress.  There is one
 * such record, with the key (0, 0), and it is never deleted. */
struct group {
    struct record record;
    enum group_membership membership;
    uint64_t cell; /* This cell's id, as given in the request that began the last map change. */
    /* The last number that group_next_number() issued.  This one counter numbers the cell's map
     * changes, migrations, name records and prepared transactions. */
    uint64_t last_number;
    uint64_t sealed_epoch;
    /* The number of the map change in progress, or 0 if there is none.  It is also the id of the
     * `struct piece` that holds the next map. */
    uint64_t seal;
    /* The nonce of the request that began the last map change; it identifies a resent request. */
    uint64_t nonce;
    uint64_t relocations; /* The number of migrations and map changes so far. */
    /* The revision of the last migration or map change. */
    uint64_t relocated;
    /* The id of the cell to which the directories in `announcements` are about to migrate; 0 if
     * there are none. */
    uint64_t announced_to;
    uint32_t freeze_ms;
    struct migration outgoing, incoming;
    uint64_t acls_version; /* See lease_acls_version(). */
    bool requires_standing;
    /* `known_epoch` of the order that has sealed the cell; 0 if it isn't sealed, or that order was
     * older than LEASE_VERSION_STEPS. */
    uint64_t seal_known_epoch;
    struct group_mark mark;

    /* The following members aren't stored in this record, but rebuilt from other records. */

    struct tree overrides; /* Exceptions to the shard map (struct name_record), by name. */
    /* Directories announced for migration (struct name_record), sorted by name. */
    struct tree announcements;
    uint32_t announced_count;
    /* The map in force, which points into the content of GROUP_FILE.  Invalid if `membership` is
     * GROUP_ALONE. */
    struct group_map map;

    /* Why the last command got LEASE_MOVED or LEASE_PAUSED.  Not replicated. */
    struct lease_placement refusal;
    /* No ACL node has changed after this revision.  Not replicated, so only queries may use it. */
    uint64_t acls_changed;
};

/* A record about one top-level name.  It is either a placement override, which says that the name
 * is in `cell` whatever the shard map says, or an announcement that the directory is about to
 * migrate.  Its key is (a number from group_next_number(), 0). */
struct name_record {
    struct record record;
    struct tree_link by_name;
    /* If the record says where the name is stored: the id of that cell, which may be this cell.  If
     * the record announces a migration: 0. */
    uint64_t cell;
    /* The number of the map change that wrote this placement override; 0 if a migration wrote
     * it. */
    uint64_t seal;
    uint8_t name_size;
    uint8_t name[];
};

/* The per-session state that only a cell in a group needs.  It is stored under the session's id,
 * and removed when the session ends. */
struct binding {
    struct record record;
    /* `partner` is the session in `cell` that inherits this session's locks when their directory
     * migrates there.  Both are 0 if the client has registered no such session. */
    uint64_t cell, partner;
    /* A range of request numbers that covers the session's paused and redirected requests, which
     * later requests must not overtake. {0, 0} if there are none. */
    struct lease_range deferred;
    uint64_t packed_in; /* The last migration whose payload names the session.  Not stored. */
};

/* The position of a field in a serialised directory that depends on the time: how much of a file's
 * time to live has passed, or a failed holder's lock-delay.  See countdowns.c. */
struct countdown {
    size_t offset;
    uint64_t instance; /* The key of the node. */
    uint64_t claim;    /* The number of the failed claim; 0 for a time to live. */
};

static inline size_t countdown_size(const struct countdown *countdown)
{
    return countdown->claim == 0 ? sizeof(uint64_t) : sizeof(uint32_t);
}

/* A stored block of bytes: one piece of a directory serialised for migration, or the text of the
 * next shard map.  Its key is (the number that this cell issued for the migration or map change,
 * the piece's index). */
struct piece {
    struct record record;
    uint64_t checksum;
    uint32_t size;
    /* This many structs countdown follow `data`.  They aren't stored, so a load drops them. */
    uint32_t countdowns_count;
    uint8_t data[];
};

static inline struct countdown piece_countdown(const struct piece *piece, uint32_t index)
{
    struct countdown countdown;
    memcpy(&countdown, piece->data + piece->size + index * sizeof countdown, sizeof countdown);
    return countdown;
}

static inline struct bytes top_text(const struct top_name *name)
{
    return bytes_of(name->text, name->size);
}

static inline struct group_migration migration_view(const struct migration *migration)
{
    return (struct group_migration){.phase = migration->phase,
                                    .peer = migration->peer,
                                    .number = migration->number,
                                    .ticket = migration->ticket,
                                    .pieces = migration->pieces,
                                    .name = top_text(&migration->name)};
}

static inline struct bytes name_record_text(const struct name_record *entry)
{
    return bytes_of(entry->name, entry->name_size);
}

static inline struct name_record *name_record_of(struct tree_link *link)
{
    return link == NULL ? NULL : tree_entry(link, struct name_record, by_name);
}

/* Returns true if `name` is a valid top-level name and is sharded (stored in only one cell). */
static inline bool top_valid(struct bytes name)
{
    return path_component_valid(name) && group_is_sharded(name);
}

static inline struct bytes group_file_name(void)
{
    return bytes_of(GROUP_FILE, sizeof GROUP_FILE - 1);
}

static inline bool group_is_frozen(const struct group *g, struct bytes top)
{
    return g->outgoing.phase == GROUP_PENDING && bytes_equal(top_text(&g->outgoing.name), top);
}

/* --------------------------------------------- called by the rest of lease/ */

/* The functions in this section require `l->group` to be non-NULL, except machine_group(),
 * machine_bind(), effects_group() and group_record_load(). */

/* Decides whether this cell may execute the command now.  Returns LEASE_OK or the refusal, such as
 * LEASE_MOVED or LEASE_PAUSED.  `session` is NULL for a command outside any session. */
enum lease_rc group_admit(struct lease_state *l, const struct lease_command *c,
                          const struct session *session);

/* Like group_admit(), for the command that starts a cross-cell transaction.  Checks only `c->path`,
 * because the cell that serves this path coordinates the transaction. */
enum lease_rc group_admit_twophase(struct lease_state *l, const struct lease_command *c,
                                   const struct session *session);

struct lease_placement group_paused(const struct group *g, enum lease_pause why);

/* Checks whether a prepared cross-cell transaction has locked a path that the command needs.  The
 * result's `rc` is LEASE_PAUSED if so, and otherwise LEASE_OK. */
struct lease_placement group_check_reservations(const struct lease_state *l,
                                                const struct lease_command *c);

/* Call whenever a node changes.  If the node's directory has already been serialised for an
 * uncommitted migration, this cancels the migration, because the serialised copy is out of date. */
void group_path_changed(struct lease_state *l, struct bytes path);

/* Tracks changes of the ACL nodes.  Call for each event except lock events. */
void group_node_changed(struct lease_state *l, struct bytes path);
void binding_on_session_ended(struct lease_state *l, const struct session *session);

/* Call when an operator ends a session.  The session may have named a session in another cell to
 * inherit its locks.  This function removes that link, so that a migration can't keep the locks
 * alive.  A migration of their directory then waits until the session has expired. */
void binding_on_session_ending(struct lease_state *l, const struct session *session);

/* Stores the text of a map in the file GROUP_FILE, and parses it into `l->group->map`.  The file is
 * created without an owner and without ACLs. */
void group_write_map(struct lease_state *l, const struct lease_at *at, struct bytes text);

/* Takes the cell out of service in its group until a shard map lists it again.  Call early when a
 * new cell is built from old state, as in a restore from backup. */
void group_restored(struct lease_state *l);

machine_execute machine_group, machine_bind;
machine_effects effects_group;

/* Encode, measure and load the group's records: RECORD_GROUP, RECORD_NAME, RECORD_BINDING and
 * RECORD_PIECE. */
void group_record_encode(const struct record *record, struct writer *w, struct bytes *ret_tail);
size_t group_record_size(const struct record *record);
bool group_record_load(struct lease_state *l, struct record_key key, struct reader *r);

/* Returns true if the group's records are consistent with each other and with the tree of nodes.
 * Used at the end of a load, and by lease_check(). */
bool group_consistent(const struct lease_state *l);

/* --------------------------------------------------------------- records.c */

void group_create(struct lease_state *l);
uint64_t group_next_number(struct lease_state *l);
void top_set(struct top_name *name, struct bytes text);

/* These look up a top-level name's placement override (its exception to the shard map), and the
 * announcement of its migration.  Each returns NULL if the name has none. */
struct name_record *override_find(const struct group *g, struct bytes name);
struct name_record *announcement_find(const struct group *g, struct bytes name);

/* Adds a record with the key `number`.  If `cell` isn't 0, the record assigns `name` to that cell,
 * overriding the shard map.  If `cell` is 0, the record announces that `name` will migrate.  The
 * name must not have a record of the same kind yet. */
struct name_record *name_record_add(struct lease_state *l, uint64_t number, struct bytes name,
                                    uint64_t cell, uint64_t seal);
void override_set(struct lease_state *l, struct bytes name, uint64_t cell, uint64_t seal);

/* Removes and frees a record that name_record_add() made.  Does nothing if `entry` is NULL. */
void name_record_remove(struct lease_state *l, struct name_record *entry);

struct binding *binding_find(const struct lease_state *l, uint64_t session);
struct binding *binding_ensure(struct lease_state *l, uint64_t session);

/* Returns the id of the session in `cell` that would inherit the locks of `session` in a migration,
 * or 0 if the client has registered none there. */
uint64_t binding_partner(const struct lease_state *l, uint64_t session, uint64_t cell);

struct piece *piece_add(struct lease_state *l, uint64_t number, uint32_t index, struct bytes data);
void piece_add_with_countdowns(struct lease_state *l, uint64_t number, uint32_t index,
                               struct bytes data, const struct countdown *countdowns,
                               uint32_t count);
const struct piece *piece_find(const struct lease_state *l, uint64_t number, uint64_t index);
struct bytes piece_data(const struct lease_state *l, uint64_t number, uint64_t index);
void pieces_remove(struct lease_state *l, uint64_t number);

/* Resets the outgoing or the incoming migration to idle, and deletes its serialised directory. */
void migration_end(struct lease_state *l, struct migration *migration);

/* Returns the record id under which a migration's serialised directory is stored.  That is the
 * number that this cell issued: `number` for the outgoing migration, `ticket.number` for the
 * incoming one. */
uint64_t migration_key(const struct group *g, const struct migration *migration);

/* ------------------------------------------------------------------ orders */

/* The type of the functions that each execute one kind of struct group_order.  The caller has
 * checked that the order is addressed to this cell.  `l->group` is non-NULL, except possibly in
 * order_seal(). */
typedef enum group_verdict group_execute(struct lease_state *l, const struct lease_at *at,
                                         const struct group_order *order);
group_execute order_seal, order_assign, order_open, order_give_up;
group_execute order_announce, order_withdraw, order_freeze, order_give, order_ack, order_thaw;
group_execute order_expect, order_piece, order_full, order_take, order_drop;
group_execute order_copy_acls, order_mark, order_require_standing;
void effects_copy_acls(const struct effects_context *f, const struct group_order *order);

/* Validate a GROUP_READ_ACLS, and append the page that answers it. */
bool acl_page_query_valid(const struct group_order *query);
void acl_page_append(const struct lease_state *l, const struct group_order *query,
                     struct writer *w);

/* Checks whether the directory `name` is ready to start migrating, and returns GROUP_DONE or the
 * obstacle.  GROUP_UNBOUND means that a client holds a lock or an ephemeral node in the directory,
 * but has no session at the destination yet; `ret_label` is then the label of its session here. */
enum group_verdict migration_probe(const struct lease_state *l, struct bytes name, bool large,
                                   struct bytes *ret_label);
void announcements_withdraw_all(struct lease_state *l);

/* Records that the top-level `name` has migrated to or from this cell.  An empty `name` records a
 * change of the shard map instead.  Raises the cell's revision above `revision`, appends a
 * LEASE_RELOCATED event to the history, and ensures that new nodes get instance numbers above
 * `instances`. */
void group_relocated(struct lease_state *l, const struct lease_at *at, struct bytes name,
                     uint64_t revision, uint64_t instances);

/* Returns true if the cell is sealed for a map that gives its role as root cell to another cell. */
bool group_is_handing_root_over(const struct lease_state *l);

/* Bars the marked cells that `map` omits. */
void mark_bar_omitted(struct group_mark *mark, const struct group_map *map);

/* Returns a hash of the cell's access control lists: everything in acl/, and the names of the lists
 * that protect the root directory.  Cells with the same lists get the same hash. */
uint64_t group_acls_digest(const struct lease_state *l);
uint64_t group_names_count(const struct lease_state *l);
const struct node *group_acl_directory(const struct lease_state *l); /* NULL if there is none. */

/* ------------------------------------------------------- migration payloads */

/* A migration's payload is a serialised top-level directory: a header, followed by the nodes in
 * depth-first order, with parents first and siblings sorted by name.
 *
 *     header   u8 MIGRATION_FORMAT | u64 migration number | u64 revision | u64 instances |
 *              u64 digest of the ACLs
 *     node     u8 depth, from 0 | u8 length, name | u8 kind | u8 ephemeral | u64 instance |
 *              u64 content, lock and ACL generation | u64 revision | u64 modified_wall_ms |
 *              u8 length, name of each ACL and of the owner | u32 size, content |
 *              u64 ttl_ms, 0: no timer | u64 ms of the TTL that have passed | u8 expired |
 *              u64 nodes, u64 bytes of its quota | u32 count, claims | u32 count, openers
 *     claim    u8 mode | u32 places | u64 token | u64 since_wall_ms | u32 delay_ms |
 *              u8 length, label | holder
 *     opener   holder
 *     holder   u64 session at the destination, 0: the holder has failed | u64 handle |
 *              u8 length, principal
 *
 * The destination cell raises its counters above the header's `revision` and `instances`.  The
 * source cell hands the directory over only while its own revision is below the header's. */
enum { MIGRATION_FORMAT = 1 };

struct migration_header {
    uint64_t number, revision, instances, acls;
};

/* Returns true if the directory `top` exceeds GROUP_MIGRATION_NODES_MAX or
 * GROUP_MIGRATION_BYTES_MAX.  Looks at no more nodes than that. */
bool directory_is_large(const struct lease_state *l, const struct node *top);

/* Returns a session that holds a lock or an ephemeral node in the directory `top`, but has no
 * session in the cell `peer` yet to inherit it; NULL if there is none. */
const struct session *directory_find_unbound(const struct lease_state *l, const struct node *top,
                                             uint64_t peer, bool large);

/* Returns true if a directory is frozen, and its payload names the session as a holder.  Packing
 * notes that in the bindings; call the second function to do so again after a load. */
bool migration_has_holder(const struct lease_state *l, uint64_t session);
void migration_mark_holders(struct lease_state *l);

/* Serialises the directory `top`, and stores the bytes for the outgoing migration, whose `number`
 * and `peer` must already be set.  `freeze` is the order GROUP_FREEZE. */
void migration_pack(struct lease_state *l, const struct node *top,
                    const struct group_order *freeze);

/* Deletes the directory `top` and everything below it, without generating watch events.  Requests
 * that wait for a lock in it fail with LEASE_MOVED. */
void directory_remove(struct lease_state *l, const struct lease_at *at, struct node *top);

/* Returns the node after `node` in a depth-first walk (parents first) of the subtree `top`, or NULL
 * at the end. */
const struct node *directory_next(const struct node *top, const struct node *node);

/* Decodes the header of a serialised directory.  Returns false if the header is malformed. */
bool migration_read_header(struct reader *r, struct migration_header *ret_header);

/* Validates the serialised directory that a migration has stored, and returns GROUP_DONE if it is
 * well formed.  `full` is NULL or the order GROUP_FULL.  With the order, also checks that this cell
 * has room for the directory, the same ACLs as the source, and the same principal for each lock
 * holder. */
enum group_verdict migration_check(const struct lease_state *l, const struct migration *migration,
                                   const struct group_order *full);

/* Recreates a migration's directory from its serialised form, which migration_check() must have
 * accepted, and records the arrival in the event history. `orphan` means that the migration's other
 * cell is lost, and may have changed the directory after it was serialised.  `exact_times` is as in
 * struct group_order. */
void migration_unpack(struct lease_state *l, const struct lease_at *at,
                      const struct migration *migration, bool orphan, bool exact_times);

#endif
