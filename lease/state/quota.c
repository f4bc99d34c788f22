/* SPDX-License-Identifier: Apache-2.0
 *
 * quota.c -- see quota.h.
 */
#include "lease/state/quota.h"

#include "lease/machine/machine.h"
#include "lease/twophase/internal.h"
#include "lease/znode/usage.h"
#include "paxos/base/pure.h"

/* ------------------------------------------------------------------- usage */

struct quota *quota_of(const struct lease_state *l, const struct node *directory)
{
    if (!directory->limited) {
        return NULL;
    }
    const struct record_key key = {RECORD_QUOTA, directory->record.key.id, 0};
    struct record *record = record_from(l, key);
    assert(record != NULL && record->key.id == key.id);
    return quota_of_record(record);
}

/* The next quota that counts what is in `*up`. Moves `*up` to the directory above it. */
static struct quota *next_quota(const struct lease_state *l, const struct node **up)
{
    struct quota *quota = NULL;
    while (*up != NULL && quota == NULL) {
        quota = quota_of(l, *up);
        *up = (*up)->parent;
    }
    return quota;
}

static void add(struct usage *usage, int64_t nodes, int64_t bytes)
{
    usage->nodes += (uint64_t)nodes;
    usage->bytes += (uint64_t)bytes;
}

void usage_add_above(const struct node *node, int64_t nodes, int64_t bytes)
{
    for (struct node *up = node->parent; up != NULL; up = up->parent) {
        up->nodes_below += (uint32_t)nodes;
        up->bytes_below += (uint64_t)bytes;
    }
}

void usage_add(struct lease_state *l, const struct node *node, int64_t nodes, int64_t bytes)
{
    owner_charge(l, node->acls == NULL ? NULL : node->acls->owner, nodes, bytes,
                 /* session_bytes= */ 0);
    usage_add_above(node, nodes, bytes);
}

/* ------------------------------------------------------------------ checks */

static struct usage used(const struct lease_state *l, const struct quota *quota, bool with_znodes)
{
    if (quota->directory != NULL) {
        return (struct usage){quota->directory->nodes_below, quota->directory->bytes_below};
    }
    struct usage usage = quota->owner->used;
    if (with_znodes && bytes_equal(owner_name(quota->owner), ZNODE_OWNER)) {
        const struct usage znodes = znodes_usage(l);
        add(&usage, (int64_t)znodes.nodes, (int64_t)znodes.bytes);
    }
    return usage;
}

/* What doesn't grow is allowed, even above a quota that was lowered. */
static bool fits(uint64_t before, int64_t planned, uint64_t more, uint64_t most)
{
    return more == 0 || before + (uint64_t)planned + more <= most;
}

static bool allows(const struct lease_state *l, const struct quota *quota, uint64_t nodes,
                   uint64_t bytes)
{
    struct usage taken = used(l, quota, /* with_znodes= */ l->version >= LEASE_VERSION_STEPS);
    add(&taken, (int64_t)quota->reserved.nodes, (int64_t)quota->reserved.bytes);
    return fits(taken.nodes, quota->planned_nodes, nodes, quota->most.nodes) &&
           fits(taken.bytes, quota->planned_bytes, bytes, quota->most.bytes);
}

/* The first quota that forbids it; NULL: none does. */
static const struct quota *forbidding(const struct lease_state *l, const struct node *directory,
                                      struct bytes owner, uint64_t nodes, uint64_t bytes)
{
    if (l->records[RECORD_QUOTA].root == NULL) {
        return NULL;
    }
    const struct owner *principal = owner_find(l, owner);
    if (principal != NULL && principal->quota != NULL &&
        !allows(l, principal->quota, nodes, bytes)) {
        return principal->quota;
    }
    const struct quota *quota;
    while ((quota = next_quota(l, &directory)) != NULL && allows(l, quota, nodes, bytes)) {
    }
    return quota;
}

enum lease_rc quota_check(const struct lease_state *l, const struct node *directory,
                          struct bytes owner, uint64_t nodes, uint64_t bytes)
{
    const struct quota *quota = forbidding(l, directory, owner, nodes, bytes);
    if (quota == NULL) {
        return LEASE_OK;
    }
    /* Only explains the refusal, and isn't part of the replicated state. */
    ((struct lease_state *)l)->refused_by = quota;
    return LEASE_QUOTA;
}

/* ---------------------------------------------------------------- planning */

static void plan(struct lease_state *l, struct quota *quota, int64_t nodes, int64_t bytes)
{
    if (!quota->is_planned) {
        quota->is_planned = true;
        quota->planned_next = l->planned_quotas;
        l->planned_quotas = quota;
    }
    quota->planned_nodes += nodes;
    quota->planned_bytes += bytes;
}

static void reserve(struct lease_state *l, struct quota *quota, int64_t nodes, int64_t bytes)
{
    (void)l;
    add(&quota->reserved, nodes, bytes);
}

/* Calls `count` for each quota that counts a node of this owner in the directory. */
static void count_in_all(struct lease_state *l, const struct node *directory,
                         struct bytes owner,
                         void (*count)(struct lease_state *, struct quota *, int64_t, int64_t),
                         int64_t nodes, int64_t bytes)
{
    if (l->records[RECORD_QUOTA].root == NULL) {
        return;
    }
    const struct owner *principal = owner_find(l, owner);
    if (principal != NULL && principal->quota != NULL) {
        count(l, principal->quota, nodes, bytes);
    }
    struct quota *quota;
    while ((quota = next_quota(l, &directory)) != NULL) {
        count(l, quota, nodes, bytes);
    }
}

void quota_plan(struct lease_state *l, const struct node *directory, struct bytes owner,
                int64_t nodes, int64_t bytes)
{
    count_in_all(l, directory, owner, plan, nodes, bytes);
}

void quota_reserve(struct lease_state *l, const struct node *directory, struct bytes owner,
                   int64_t nodes, int64_t bytes)
{
    count_in_all(l, directory, owner, reserve, nodes, bytes);
}

void quota_plan_end(struct lease_state *l)
{
    while (l->planned_quotas != NULL) {
        struct quota *quota = l->planned_quotas;
        l->planned_quotas = quota->planned_next;
        quota->planned_next = NULL;
        quota->planned_nodes = 0;
        quota->planned_bytes = 0;
        quota->is_planned = false;
    }
}

/* ----------------------------------------------------------------- records */

void quota_release(struct lease_state *l, struct quota *quota)
{
    owner_unref(l, quota->owner); /* NULL, unless the whole state is released. */
    memory_release(l, quota, sizeof *quota);
}

/* The quota is gone. Its record releases the memory. */
void quota_remove(struct lease_state *l, struct quota *quota)
{
    assert(!quota->is_planned);
    if (quota->directory != NULL) {
        quota->directory->limited = false;
    } else {
        l->counts.quotas--;
        quota->owner->quota = NULL;
        owner_unref(l, quota->owner);
        quota->owner = NULL;
    }
    record_removed(l, &quota->record);
}

static struct quota *add_quota(struct lease_state *l, struct record_key key,
                               struct node *directory, struct bytes owner, struct usage most)
{
    struct quota *quota = memory_allocate(l, sizeof *quota);
    memset(quota, 0, sizeof *quota);
    quota->most = most;
    quota->directory = directory;
    if (directory != NULL) {
        directory->limited = true;
    } else {
        quota->owner = owner_intern(l, owner);
        quota->owner->quota = quota;
        l->counts.quotas++;
    }
    record_added(l, &quota->record, key);
    return quota;
}

/* u8 version | u64 nodes | u64 bytes | u8 length, the principal or nothing. */
void quota_encode(const struct quota *quota, struct writer *w)
{
    write_u8(w, RECORD_VERSION);
    write_u64(w, quota->most.nodes);
    write_u64(w, quota->most.bytes);
    write_short(w, owner_name(quota->owner));
}

static bool is_limit(struct usage most)
{
    return most.nodes != LEASE_QUOTA_NONE || most.bytes != LEASE_QUOTA_NONE;
}

bool load_quota(struct lease_state *l, struct record_key key, struct reader *r)
{
    const struct usage most = {.nodes = read_u64(r), .bytes = read_u64(r)};
    const struct bytes owner = read_short(r);
    struct node *directory = key.sub == 1 ? NULL : node_find_instance(l, key.id);
    const bool of_directory = directory != NULL && directory->kind == LEASE_DIRECTORY &&
                              !directory->limited && key.sub > key.id &&
                              key.sub <= l->counters.instances && owner.size == 0;
    const bool of_principal = key.sub == 1 && key.id >= 1 && key.id <= l->counters.instances &&
                              lease_principal_valid(owner);
    if (!read_done(r) || !is_limit(most) || !(of_directory || of_principal)) {
        return false;
    }
    const struct owner *known = owner_find(l, owner);
    if (known != NULL && known->quota != NULL) {
        return false;
    }
    record_loaded(l, &add_quota(l, key, directory, owner, most)->record);
    return true;
}

/* ----------------------------------------------------------------- command */

static enum lease_rc find_subject(const struct lease_state *l, const struct lease_command *c,
                                  struct node **ret_directory, struct quota **ret_quota)
{
    *ret_directory = NULL;
    *ret_quota = NULL;
    if (c->owner.data != NULL) {
        if (!lease_principal_valid(c->owner)) {
            return LEASE_BAD_PATH;
        }
        const struct owner *owner = owner_find(l, c->owner);
        *ret_quota = owner == NULL ? NULL : owner->quota;
        return LEASE_OK;
    }
    const enum lease_rc rc = node_find(l, c->path, ret_directory);
    if (rc != LEASE_OK) {
        return rc;
    }
    if ((*ret_directory)->kind != LEASE_DIRECTORY) {
        return LEASE_NOT_A_DIRECTORY;
    }
    *ret_quota = quota_of(l, *ret_directory);
    return LEASE_OK;
}

static struct record_key new_key(struct lease_state *l, const struct node *directory)
{
    const uint64_t number = next_number(&l->counters.instances);
    l->counters_changed = true;
    return directory != NULL
               ? (struct record_key){RECORD_QUOTA, directory->record.key.id, number}
               : (struct record_key){RECORD_QUOTA, number, 1};
}

void quota_import(struct lease_state *l, struct node *directory, struct usage most)
{
    add_quota(l, new_key(l, directory), directory, /* owner= */ bytes_of(NULL, 0), most);
}

enum lease_rc machine_set_quota(struct lease_state *l, const struct lease_at *at,
                                const struct lease_command *c, struct session *session,
                                struct lease_result *ret_result)
{
    (void)at;
    (void)session;
    (void)ret_result;
    struct node *directory;
    struct quota *quota;
    const enum lease_rc rc = find_subject(l, c, &directory, &quota);
    const struct usage most = {.nodes = c->quota_nodes, .bytes = c->quota_bytes};
    if (rc != LEASE_OK) {
        return rc;
    }
    if (!is_limit(most)) {
        if (quota != NULL) {
            quota_remove(l, quota);
        }
    } else if (quota != NULL) {
        quota->most = most;
        record_changed(l, &quota->record);
    } else {
        if (directory != NULL) {
            node_make_permanent(l, directory);
        }
        growth_count_all(l, -1);
        add_quota(l, new_key(l, directory), directory, c->owner, most);
        growth_count_all(l, 1);
    }
    return LEASE_OK;
}

bool effects_set_quota(const struct effects_context *f, const struct lease_command *c)
{
    if (c->owner.data == NULL) {
        effects_add_permanence(f, c->path);
    }
    return true;
}

/* ----------------------------------------------------------------- queries */

void quota_view(const struct lease_state *l, const struct quota *quota,
                struct lease_quota *ret_quota)
{
    const struct usage usage = used(l, quota, /* with_znodes= */ true);
    *ret_quota = (struct lease_quota){.nodes = quota->most.nodes,
                                      .bytes = quota->most.bytes,
                                      .used_nodes = usage.nodes,
                                      .used_bytes = usage.bytes,
                                      .principal = owner_name(quota->owner)};
    if (quota->directory != NULL) {
        ret_quota->path_size = (uint16_t)node_path(quota->directory, ret_quota->path);
    }
}

bool lease_has_quota(const struct lease_state *l, struct bytes principal)
{
    const struct owner *owner = owner_find(l, principal);
    return owner != NULL && owner->quota != NULL;
}

bool lease_quota_refusing(const struct lease_state *l, struct lease_quota *ret_quota)
{
    if (l->refused_by != NULL) {
        quota_view(l, l->refused_by, ret_quota);
    }
    return l->refused_by != NULL;
}

bool lease_quota_forbidding(const struct lease_state *l, struct bytes path,
                            struct bytes principal, uint64_t bytes,
                            struct lease_quota *ret_quota)
{
    struct node *node = NULL;
    const bool exists = node_find(l, path, &node) == LEASE_OK;
    const uint64_t more =
        exists ? (bytes > node->content_size ? bytes - node->content_size : 0) : bytes;
    struct bytes up = lease_directory_of(path);
    struct node *directory = NULL;
    while (node_find(l, up, &directory) != LEASE_OK && up.size > 0) {
        up = lease_directory_of(up);
    }
    const uint64_t nodes = exists ? 0 : 1u + lease_missing_parents(l, path);
    const struct quota *quota =
        forbidding(l, directory, exists ? owner_name(node->acls->owner) : principal, nodes, more);
    if (quota != NULL) {
        quota_view(l, quota, ret_quota);
    }
    return quota != NULL;
}

bool lease_quota_next(const struct lease_state *l, struct lease_quota *quota)
{
    const struct record_key after = {RECORD_QUOTA, quota->key[0], quota->key[1] + 1};
    struct record *record = record_from(l, after);
    if (record == NULL) {
        return false;
    }
    quota_view(l, quota_of_record(record), quota);
    quota->key[0] = record->key.id;
    quota->key[1] = record->key.sub;
    return true;
}
