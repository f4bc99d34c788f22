/* SPDX-License-Identifier: Apache-2.0
 *
 * internal.h -- the records of a group, and what the rest of lease/ calls.
 *
 *     placement.c     which cell serves a name; bindings of sessions
 *     order.c     LEASE_CMD_GROUP: finds the function for an order
 *     map_change.c    orders that change the map; the conversion of a restored cell
 *     migration.c      orders that move a directory
 *     pack.c      a directory leaves: it is packed into a parcel, and removed
 *     unpack.c    a parcel is checked, and becomes a directory
 *     report.c    reports and queries
 *     records.c   marks, bindings and pieces
 *     rows.c      their rows and invariants
 *
 * `lease.group` is NULL in a cell that was never sealed, and that is all that it pays.
 */
#ifndef LEASE_GROUP_INTERNAL_H
#define LEASE_GROUP_INTERNAL_H

#include "lease/group/group.h"
#include "lease/state/lock.h"
#include "lease/machine/machine.h"

enum {
    /* A cell goes on counting revisions while a directory is frozen.  The new cell leaves so
     * many out, so that it continues above all that clients have seen at the old one. */
    GROUP_REVISION_GAP = 1 << 20,
    GROUP_PIECES_MAX = GROUP_MIGRATION_BYTES_MAX / GROUP_PIECE_MAX,
    /* Requests that keep their order: as many as a session can have unanswered. */
    GROUP_DEFERRED_MAX = SESSION_RANGES_MAX,
};

/* Numbers from another cell must be below this, so that the counters here can go on. */
#define GROUP_NUMBER_MAX (LEASE_NUMBER_MAX - (UINT64_C(1) << 40))

struct top_name {
    uint8_t size;
    uint8_t text[GROUP_TOP_MAX];
};

/* As struct group_migration.  The key of its pieces is the number that this cell gave. */
struct migration {
    enum group_phase phase;
    uint64_t peer;
    uint64_t number;
    struct group_ticket ticket;
    uint32_t pieces;
    struct top_name name;
};

/* Key: 0, 0.  It is never deleted. */
struct group {
    struct record record;
    enum group_membership membership;
    uint64_t cell;    /* This cell's id, as of the last seal. */
    uint64_t last_number; /* The last number given to a seal, a move, a ticket or a mark. */
    uint64_t sealed_epoch;
    uint64_t seal;  /* 0: not sealed.  The next map is the piece with this number. */
    uint64_t nonce; /* Of the order that sealed. */
    uint64_t relocations; /* The number of LEASE_RELOCATED events so far. */
    uint64_t relocated;    /* The revision of the last LEASE_RELOCATED. */
    uint64_t announced_to; /* 0 if nothing is announced. */
    uint32_t freeze_ms;
    struct migration outgoing, incoming;

    /* Derived from other records. */
    struct tree overrides;     /* By name. */
    struct tree announcements; /* The same. */
    uint32_t announced_count;
    struct group_map map; /* Borrows the content of GROUP_FILE, unless the cell is ALONE. */

    struct lease_placement refusal; /* Of the last command; not replicated. */
};

/* Where a top-level name is, against the map; or that it is announced.  Key: its number, 0. */
struct name_record {
    struct record record;
    struct tree_link by_name;
    uint64_t cell; /* This cell or another; 0: the mark is an announcement. */
    uint64_t seal; /* The seal under which it was assigned; 0: it comes from a move. */
    uint8_t name_size;
    uint8_t name[];
};

/* What a session has in a group.  Key: the session's id, 0.  It ends with the session. */
struct binding {
    struct record record;
    uint64_t cell, partner; /* Both 0: it isn't bound. */
    struct lease_range
        deferred; /* Covers the requests that were paused or moved; 0, 0: none. */
};

/* A part of a parcel, or the next map.  Key: a number of the group, the index. */
struct piece {
    struct record record;
    uint64_t checksum;
    uint32_t size;
    uint8_t data[];
};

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

/* Can a placed top-level node have this name? */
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

/* ------------------------------------------------- for the rest of lease/ */

/* All but the commands need `l->group`. */

/* LEASE_OK if this cell may execute the command.  `session` is NULL for one-shot commands. */
enum lease_rc group_admit(struct lease_state *l, const struct lease_command *c,
                          const struct session *session);

/* The same for the name that a LEASE_CMD_TWOPHASE_START requires at its home. */
enum lease_rc group_admit_twophase(struct lease_state *l, const struct lease_command *c,
                                   const struct session *session);

struct lease_placement group_paused(const struct group *g, enum lease_pause why);

/* LEASE_PAUSED if a reservation forbids the command. */
struct lease_placement group_check_reservations(const struct lease_state *l,
                                                const struct lease_command *c);

/* Is the cell sealed for a map that doesn't have it? */
bool group_is_leaving(const struct lease_state *l);

/* Call for each event.  A parcel must equal its directory, so any change thaws that. */
void group_path_changed(struct lease_state *l, struct bytes path);
void binding_on_session_ended(struct lease_state *l, const struct session *session);

/* Ends the session's binding, so that no move takes its locks to a partner that isn't ending.
 * The move waits for the expiry, as for any holder that isn't bound. */
void binding_on_session_ending(struct lease_state *l, const struct session *session);

/* Call first when the state becomes that of a new cell. */
void group_restored(struct lease_state *l);

machine_execute machine_group, machine_bind;
machine_effects effects_group;

/* For records of the kinds from RECORD_GROUP on. */
void group_record_encode(const struct record *record, struct writer *w, struct bytes *ret_tail);
size_t group_record_size(const struct record *record);
bool group_record_load(struct lease_state *l, struct record_key key, struct reader *r);

/* Do the records fit each other and the nodes?  For the end of a load, and for lease_check().
 */
bool group_consistent(const struct lease_state *l);

/* --------------------------------------------------------------- records.c */

void group_create(struct lease_state *l);
uint64_t group_next_number(struct lease_state *l);
void top_set(struct top_name *name, struct bytes text);

/* `tree` is `overrides` or `announced`.  NULL: there is none. */
struct name_record *override_find(const struct group *g, struct bytes name);
struct name_record *announcement_find(const struct group *g, struct bytes name);

/* Adds a mark under this key, or an announcement if `cell` is 0.  The name must have none. */
struct name_record *name_record_add(struct lease_state *l, uint64_t number, struct bytes name,
                                    uint64_t cell, uint64_t seal);
void override_set(struct lease_state *l, struct bytes name, uint64_t cell, uint64_t seal);
void name_record_remove(struct lease_state *l, struct name_record *entry); /* Takes NULL. */

struct binding *binding_find(const struct lease_state *l, uint64_t session);
struct binding *binding_ensure(struct lease_state *l, uint64_t session);

/* The session's partner at this cell; 0: it isn't bound to it. */
uint64_t binding_partner(const struct lease_state *l, uint64_t session, uint64_t cell);

struct piece *piece_add(struct lease_state *l, uint64_t number, uint32_t index,
                        struct bytes data);
struct bytes piece_data(const struct lease_state *l, uint64_t number, uint64_t index);
void pieces_remove(struct lease_state *l, uint64_t number);

/* Ends the outgoing or the incoming move, and removes its pieces. */
void migration_end(struct lease_state *l, struct migration *migration);
uint64_t migration_key(const struct group *g, const struct migration *migration);

/* ------------------------------------------------------------------ orders */

/* Executes an order that is meant for this cell.  All but SEAL need `l->group`. */
typedef enum group_verdict group_execute(struct lease_state *l, const struct lease_at *at,
                                         const struct group_order *order);
group_execute order_seal, order_assign, order_open;
group_execute order_announce, order_withdraw, order_freeze, order_give, order_ack, order_thaw;
group_execute order_expect, order_piece, order_full, order_take, order_drop;

/* migration.c: FREEZE's verdict. With GROUP_UNBOUND, `ret_label` is a holder's. */
enum group_verdict migration_probe(const struct lease_state *l, struct bytes name,
                                   struct bytes *ret_label);
void announcements_withdraw_all(struct lease_state *l);

/* order.c: appends LEASE_RELOCATED, at a revision above `revision`.  New nodes then get
 * instances above `instances`. */
void group_relocated(struct lease_state *l, const struct lease_at *at, struct bytes name,
                     uint64_t revision, uint64_t instances);

/* report.c */
uint64_t group_acls_digest(const struct lease_state *l);
uint64_t group_names_count(const struct lease_state *l);

/* ----------------------------------------------------------------- parcels */

/* A parcel is a head, and the nodes of one top-level name: each before its children, and these
 * in the order of their names.
 *
 *     head     u8 MIGRATION_FORMAT | u64 O's number | u64 revision | u64 instances |
 *              u64 digest of the ACLs
 *     node     u8 depth, from 0 | u8 length, name | u8 kind | u8 ephemeral | u64 instance |
 *              u64 content, lock and ACL generation | u64 revision | u64 modified_wall_ms |
 *              u8 length, name of each ACL and of the owner | u32 size, content |
 *              u64 ttl_ms, 0: no timer | u64 how much of it has passed | u8 expired |
 *              u64 nodes, u64 bytes of its quota | u32 count, claims | u32 count, openers
 *     claim    u8 mode | u32 places | u64 token | u64 since_wall_ms | u32 delay_ms |
 *              u8 length, label | holder
 *     opener   holder
 *     holder   u64 partner session, 0: it has failed | u64 handle | u8 length, principal
 *
 * The old cell gives the parcel only while its revision is below that of the head. */
enum { MIGRATION_FORMAT = 1 };

struct migration_header {
    uint64_t number, revision, instances, acls;
};

/* pack.c: can the directory be packed for the cell `peer`?  DONE, TOO_LARGE or UNBOUND. */
enum group_verdict migration_measure(const struct lease_state *l, const struct node *top,
                                     uint64_t peer, size_t *ret_size, struct bytes *ret_label);

/* Packs it into the pieces of the outgoing move, which has its number and peer. */
void migration_pack(struct lease_state *l, const struct node *top);

/* Deletes the directory without any event.  Its waiters end with LEASE_MOVED. */
void directory_remove(struct lease_state *l, const struct lease_at *at, struct node *top);

/* The next node of a walk over `top` and all below it, parents first; NULL: the end. */
const struct node *directory_next(const struct node *top, const struct node *node);

/* unpack.c */
bool migration_read_header(struct reader *r, struct migration_header *ret_header);

/* Is the parcel well formed?  With `must_fit`, the limits, ACLs and sessions of this cell must
 * also allow it. */
enum group_verdict migration_check(const struct lease_state *l, const struct migration *migration,
                                   bool must_fit);

/* Creates the directory from a parcel that was checked, and reports that in history.  `orphan`:
 * a cell that is lost may have changed it since. */
void migration_unpack(struct lease_state *l, const struct lease_at *at,
                      const struct migration *migration, bool orphan);

#endif
