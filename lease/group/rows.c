/* SPDX-License-Identifier: Apache-2.0
 *
 * rows.c -- encodes a group's records as database rows, loads them again, and checks their
 * invariants.  Each row begins with RECORD_VERSION, followed by:
 *
 *     group     u8 membership | u64 cell, last_number, sealed_epoch, seal, nonce, relocations,
 *               relocated, announced_to | u32 freeze_ms | the outgoing and then the incoming
 *               migration, as group_migration_encode() writes them | u64 acls_version |
 *               u8 requires_standing | u64 seal_known_epoch | the mark, as group_mark_encode()
 *               writes it.  The last three are left out if all are 0, and then so is an
 *               acls_version of 0.
 *     name      u64 cell | u64 seal | u8 length, name
 *     binding   u64 cell | u64 partner | u64 first, u64 last deferred request
 *     piece     u64 checksum | u32 size | the data
 */
#include "lease/group/internal.h"
#include "paxos/base/pure.h"

#define RECORD_AS(type, record) tree_entry(record, const struct type, record)

static bool has_recovery_state(const struct group *g)
{
    return g->requires_standing || g->seal_known_epoch != 0 || g->mark.number != 0;
}

static void encode_group(const struct group *g, struct writer *w)
{
    const uint64_t numbers[] = {g->cell,  g->last_number, g->sealed_epoch, g->seal,
                                g->nonce, g->relocations, g->relocated,    g->announced_to};
    write_u8(w, (uint8_t)g->membership);
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        write_u64(w, numbers[i]);
    }
    write_u32(w, g->freeze_ms);
    const struct group_migration outgoing = migration_view(&g->outgoing);
    const struct group_migration incoming = migration_view(&g->incoming);
    group_migration_encode(&outgoing, w);
    group_migration_encode(&incoming, w);
    if (g->acls_version != 0 || has_recovery_state(g)) {
        write_u64(w, g->acls_version);
    }
    if (has_recovery_state(g)) {
        write_u8(w, g->requires_standing);
        write_u64(w, g->seal_known_epoch);
        group_mark_encode(&g->mark, w);
    }
}

void group_record_encode(const struct record *record, struct writer *w, struct bytes *ret_tail)
{
    write_u8(w, RECORD_VERSION);
    if (record->key.kind == RECORD_GROUP) {
        encode_group(RECORD_AS(group, record), w);
    } else if (record->key.kind == RECORD_NAME) {
        const struct name_record *entry = RECORD_AS(name_record, record);
        write_u64(w, entry->cell);
        write_u64(w, entry->seal);
        write_short(w, name_record_text(entry));
    } else if (record->key.kind == RECORD_BINDING) {
        const struct binding *binding = RECORD_AS(binding, record);
        write_u64(w, binding->cell);
        write_u64(w, binding->partner);
        write_u64(w, binding->deferred.first);
        write_u64(w, binding->deferred.last);
    } else {
        const struct piece *piece = RECORD_AS(piece, record);
        write_u64(w, piece->checksum);
        write_u32(w, piece->size);
        *ret_tail = bytes_of(piece->data, piece->size);
    }
}

size_t group_record_size(const struct record *record)
{
    if (record->key.kind == RECORD_NAME) {
        return sizeof(struct name_record) + RECORD_AS(name_record, record)->name_size;
    }
    if (record->key.kind == RECORD_PIECE) {
        const struct piece *piece = RECORD_AS(piece, record);
        return sizeof *piece + piece->size + piece->countdowns_count * sizeof(struct countdown);
    }
    return record->key.kind == RECORD_GROUP ? sizeof(struct group) : sizeof(struct binding);
}

/* -------------------------------------------------------------------- load */

static bool load_migration(struct reader *r, struct migration *ret_migration)
{
    struct group_migration row;
    if (!group_migration_decode(r, &row) || row.pieces > GROUP_LARGE_PIECES_MAX) {
        return false;
    }
    *ret_migration = (struct migration){.phase = row.phase,
                                        .peer = row.peer,
                                        .number = row.number,
                                        .ticket = row.ticket,
                                        .pieces = row.pieces};
    top_set(&ret_migration->name, row.name);
    return row.phase == GROUP_IDLE ? row.pieces == 0 : top_valid(row.name);
}

static bool load_recovery_state(struct reader *r, struct group *g)
{
    const uint8_t requires_standing = read_u8(r);
    g->requires_standing = requires_standing == 1;
    g->seal_known_epoch = read_u64(r);
    return requires_standing <= 1 && group_mark_decode(r, &g->mark) && has_recovery_state(g) &&
           g->mark.number <= g->last_number && (g->seal != 0 || g->seal_known_epoch == 0);
}

static bool load_optional_members(struct reader *r, struct group *g)
{
    if (read_done(r)) {
        return true;
    }
    g->acls_version = read_u64(r);
    return g->acls_version < LEASE_NUMBER_MAX &&
           (read_done(r) ? g->acls_version != 0 : load_recovery_state(r, g));
}

/* Loads `struct group` from its stored form.  Returns NULL if the stored data is invalid.  The
 * struct may then be left half filled, which is harmless because a failed load frees the whole
 * state. */
static struct record *load_group(struct lease_state *l, struct record_key key, struct reader *r)
{
    const uint8_t membership = read_u8(r);
    if (key.id != 0 || membership > GROUP_RESTORED || !l->root->record.stored) {
        return NULL;
    }
    group_create(l);
    struct group *g = l->group;
    uint64_t *const numbers[] = {&g->cell,  &g->last_number, &g->sealed_epoch, &g->seal,
                                 &g->nonce, &g->relocations, &g->relocated,    &g->announced_to};
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        *numbers[i] = read_u64(r);
    }
    g->freeze_ms = read_u32(r);
    const struct node *file = node_child(l->root, group_file_name());
    const bool valid = load_migration(r, &g->outgoing) && load_migration(r, &g->incoming) &&
                       load_optional_members(r, g) && read_done(r) &&
                       (membership == GROUP_ALONE ||
                        (file != NULL && group_map_parse(node_content(file), &g->map)));
    g->membership = valid ? (enum group_membership)membership : GROUP_ALONE;
    record_changed(l, &g->record);
    return valid ? &g->record : NULL;
}

static struct record *load_name_record(struct lease_state *l, struct record_key key,
                                       struct reader *r)
{
    const struct group *g = l->group;
    const uint64_t cell = read_u64(r);
    const uint64_t seal = read_u64(r);
    const struct bytes name = read_short(r);
    const bool valid = read_done(r) && key.id >= 1 && key.id <= g->last_number && top_valid(name) &&
                       seal <= g->last_number &&
                       (cell == 0 ? announcement_find : override_find)(g, name) == NULL;
    return valid ? &name_record_add(l, key.id, name, cell, seal)->record : NULL;
}

static struct record *load_binding(struct lease_state *l, struct record_key key, struct reader *r)
{
    const uint64_t cell = read_u64(r);
    const uint64_t partner = read_u64(r);
    struct lease_range deferred = {.first = read_u64(r)};
    deferred.last = read_u64(r);
    if (!read_done(r) || session_find(l, key.id) == NULL || (cell == 0) != (partner == 0) ||
        (deferred.first == 0) != (deferred.last == 0) ||
        deferred.last - deferred.first >= GROUP_DEFERRED_MAX) {
        return NULL;
    }
    struct binding *binding = binding_ensure(l, key.id);
    binding->cell = cell;
    binding->partner = partner;
    binding->deferred = deferred;
    return &binding->record;
}

static struct record *load_piece(struct lease_state *l, struct record_key key, struct reader *r)
{
    const uint64_t checksum = read_u64(r);
    const struct bytes data = read_bytes(r);
    const bool valid = read_done(r) && key.sub < GROUP_LARGE_PIECES_MAX && data.size > 0 &&
                       data.size <= GROUP_PIECE_MAX && checksum == content_checksum(data);
    return valid ? &piece_add(l, key.id, (uint32_t)key.sub, data)->record : NULL;
}

bool group_record_load(struct lease_state *l, struct record_key key, struct reader *r)
{
    if ((key.kind == RECORD_GROUP) != (l->group == NULL) ||
        (key.kind != RECORD_PIECE && key.sub != 0)) {
        return false;
    }
    struct record *record = key.kind == RECORD_GROUP     ? load_group(l, key, r)
                            : key.kind == RECORD_NAME    ? load_name_record(l, key, r)
                            : key.kind == RECORD_BINDING ? load_binding(l, key, r)
                                                         : load_piece(l, key, r);
    if (record != NULL) {
        record_loaded(l, record);
    }
    return record != NULL;
}

/* -------------------------------------------------------------- invariants */

/* Invariant L24: every stored `struct piece` belongs to the outgoing migration, the incoming
 * migration or the next shard map, and none is missing.  Every serialised directory that may still
 * be unpacked is well formed. */
static bool pieces_consistent(const struct lease_state *l)
{
    const struct group *g = l->group;
    uint64_t count = 0;
    for (const struct record *record = record_from(l, (struct record_key){.kind = RECORD_PIECE});
         record != NULL; record = record_next(record)) {
        const struct record_key key = record->key;
        const bool used = (key.id == g->seal && key.sub == 0) ||
                          (key.id == g->outgoing.number && key.sub < g->outgoing.pieces) ||
                          (key.id == g->incoming.ticket.number && key.sub < g->incoming.pieces);
        if (!used || key.id == 0 || key.id > g->last_number) {
            return false;
        }
        count++;
    }
    struct group_map next;
    return count == (uint64_t)(g->seal != 0) + g->outgoing.pieces + g->incoming.pieces &&
           (g->seal == 0 || group_map_parse(piece_data(l, g->seal, 0), &next)) &&
           (g->outgoing.phase == GROUP_IDLE ||
            migration_check(l, &g->outgoing, /* full= */ NULL) == GROUP_DONE) &&
           (g->incoming.phase != GROUP_COMMITTED ||
            migration_check(l, &g->incoming, /* full= */ NULL) == GROUP_DONE);
}

/* Checks invariant L25.  A cell may have announced migrations only if it is a member of the group
 * and no map change is in progress.  If writes to a directory are paused for migration, the
 * directory must exist and its migration must be announced.  A directory that is migrating to this
 * cell must not exist here yet. */
static bool migrations_consistent(const struct lease_state *l)
{
    const struct group *g = l->group;
    const struct bytes leaving = top_text(&g->outgoing.name);
    return (g->announced_count == 0) == (g->announced_to == 0) &&
           (g->announced_count == 0 || (g->membership == GROUP_MEMBER && g->seal == 0)) &&
           (g->outgoing.phase != GROUP_PENDING ||
            (node_child(l->root, leaving) != NULL && announcement_find(g, leaving) != NULL)) &&
           (g->incoming.phase == GROUP_IDLE ||
            node_child(l->root, top_text(&g->incoming.name)) == NULL);
}

bool group_consistent(const struct lease_state *l)
{
    return l->group->last_number < LEASE_NUMBER_MAX &&
           l->group->relocated <= l->counters.revision && migrations_consistent(l) &&
           pieces_consistent(l);
}
