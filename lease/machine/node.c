/* SPDX-License-Identifier: Apache-2.0
 *
 * node.c -- the commands that write, create and delete files and directories.
 *
 * All replicas must make the checks in the same order, because the first that fails is the
 * outcome. To change the order, the command needs a new version.
 *
 * With `parents`, a command checks all its new nodes against limits and quotas at once, so a
 * refusal creates no directory. The directories are created from the top down, at the command's
 * revision. They inherit the ACL names of the nearest existing directory, so one check of the right
 * to write there covers them all. One transaction can thus create 128 x 64 nodes, which is why the
 * master counts missing directories toward the size of a log entry.
 *
 * The parents of an ephemeral lock are *implicit* directories, which go with their last child.
 * Permanent parents would leave a directory behind for every user or order that was ever locked. An
 * implicit directory becomes permanent when a client creates it explicitly, creates a permanent
 * node in it, or gives it content, ACLs or a quota. It keeps its instance and loses its openers,
 * without an event or a new revision. Refusing ACLs and quotas there instead would make an
 * administrator's command depend on which locks are held. A directory that OPEN has created as
 * ephemeral never becomes permanent.
 *
 * Numbered names use the cell's counter of instances, so the numbers in a queue have gaps. A
 * counter in each directory, as in ZooKeeper, would be another number to store, restore and limit,
 * and would restart with the directory.
 */
#include "lease/state/acl_index.h"
#include "lease/state/history.h"
#include "lease/state/lock.h"
#include "lease/machine/machine.h"
#include "lease/state/opener.h"
#include "lease/state/outcome.h"
#include "lease/machine/plan.h"
#include "lease/state/quota.h"
#include "lease/twophase/internal.h"
#include "lease/state/timer.h"
#include "paxos/base/pure.h"

/* ----------------------------------------------------------------- changes */

static bool fits_history(struct bytes content)
{
    return content.size <= LEASE_EVENT_CONTENT_MAX;
}

/* History usually still has the overwritten content. The event then refers to it by revision
 * instead of repeating it. */
void node_write(struct lease_state *l, const struct lease_at *at, const struct lease_command *c,
                struct node *node)
{
    const struct bytes content = c->content;
    const struct bytes old = node_content(node);
    const bool keeps_old = node_has_content(node) && fits_history(old);
    node_make_permanent(l, node);
    machine_raise_revision(l);
    const bool may_refer = lease_command_version(c) >= LEASE_VERSION_SHARED_OLD_CONTENT;
    const uint64_t old_revision =
        may_refer && keeps_old ? history_content_revision(l, node) : 0;
    next_number(&node->content_generation);
    history_append(l, at, node,
                   (struct lease_event){
                       .change = LEASE_WRITTEN,
                       .generation = node->content_generation,
                       .content_size = (uint32_t)content.size,
                       .has_content = fits_history(content),
                       .content = content,
                       .has_old = keeps_old && old_revision == 0,
                       .old = old,
                       .old_revision = old_revision,
                   });
    node_set_content(l, node, content);
    node->revision = l->counters.revision;
    node->modified_wall_ms = at->wall_ms;
    record_changed(l, &node->record);
    acl_index_prepare(l, node);
    if (node->timed || c->ttl_ms != 0) {
        timer_written(l, node, c->ttl_ms);
    }
}

void node_remove(struct lease_state *l, struct node *node)
{
    if (node->timed) {
        timer_remove(l, node);
    }
    if (node->limited) {
        quota_remove(l, quota_of(l, node));
    }
    node_detach(l, node);
    record_removed(l, &node->record);
}

/* Deletes the node, with its openers and its claims, which must all be of `session`. */
static void delete_node(struct lease_state *l, const struct lease_at *at,
                        struct session *session, struct node *node)
{
    machine_raise_revision(l);
    while (node->lock != NULL) {
        struct claim *claim = node->lock->first;
        if (claim->state == CLAIM_WAITS) {
            outcome_settle(l, at, claim, LEASE_NO_NODE);
        } else if (claim->state == CLAIM_DELAYED) {
            /* The holder's session has expired between the vote on its deletion and the commit. */
            lock_note_delay_gone(l, claim);
        }
        lock_remove_claim(l, at, claim->state == CLAIM_DELAYED ? NULL : session, claim);
        if (!l->is_txn) {
            history_make_room(l);
        }
    }
    node_close_openers(l, node);
    const bool has_old = node_has_content(node) && fits_history(node_content(node));
    history_append(l, at, node,
                   (struct lease_event){
                       .change = LEASE_DELETED,
                       .failed = node->expired,
                       .has_old = has_old,
                       .old = node_content(node),
                   });
    node_remove(l, node);
}

void node_delete_if_abandoned(struct lease_state *l, const struct lease_at *at,
                              struct node *node)
{
    while (node_abandoned(node) && !reserved_node(l, node)) {
        struct node *parent = node->parent;
        delete_node(l, at, /* session= */ NULL, node);
        node = parent;
    }
}

/* ---------------------------------------------------------------- refusals */

bool machine_stale(const struct lease_command *c, const struct node *node)
{
    return c->if_instance != LEASE_ANY &&
           (node == NULL || c->if_instance != node_instance(node));
}

static enum lease_kind kind_to_put(const struct lease_command *c)
{
    return c->kind == LEASE_DIRECTORY ? LEASE_DIRECTORY : LEASE_FILE;
}

static bool other_generation(const struct lease_command *c, const struct node *node)
{
    return c->if_generation != LEASE_ANY && c->if_generation != node->content_generation;
}

static enum lease_rc check_new(const struct lease_state *l, const struct lease_command *c,
                               const struct node_lookup *place)
{
    /* An expected instance, or a generation other than 0, is that of an existing file. */
    const bool must_exist =
        c->if_instance != LEASE_ANY || (c->if_generation != LEASE_ANY && c->if_generation != 0);
    return must_exist ? LEASE_NO_NODE : node_create_allowed(l, place, c->content.size);
}

enum lease_rc check_put(const struct lease_state *l, const struct lease_command *c,
                        const struct node_lookup *place)
{
    const struct node *node = place->node;
    if (node == NULL) {
        return check_new(l, c, place);
    }
    /* The instance comes first: generations of two instances can't be compared. */
    if (machine_stale(c, node)) {
        return LEASE_STALE_INSTANCE;
    }
    if (c->if_generation == 0) {
        return LEASE_EXISTS;
    }
    if (node->kind != kind_to_put(c)) {
        return node->kind == LEASE_DIRECTORY ? LEASE_NOT_A_FILE : LEASE_NOT_A_DIRECTORY;
    }
    if (other_generation(c, node)) {
        return LEASE_CONFLICT;
    }
    return node_size_allowed(l, node, c->content.size);
}

enum lease_rc check_create(const struct lease_state *l, const struct lease_command *c,
                           const struct node_lookup *place)
{
    if (place->node == NULL) {
        return node_create_allowed(l, place, c->content.size);
    }
    /* A client that is told that the directory exists would rely on it, although it goes with the
     * last lock.  So the CREATE succeeds, and makes the directory permanent. */
    if (place->node->implicit && c->kind == LEASE_DIRECTORY) {
        return node_size_allowed(l, place->node, c->content.size);
    }
    return place->node->parent == NULL ? LEASE_IS_ROOT : LEASE_EXISTS;
}

/* Is this a claim of `session`, which may be NULL? A delayed claim belongs to no session. */
static bool is_own(const struct claim *claim, const struct session *session)
{
    if (claim->state == CLAIM_DELAYED) {
        return false;
    }
    return session != NULL && claim->session == session->record.key.id;
}

bool claimed_by_others(const struct lease_command *c, const struct node *node,
                       const struct session *session)
{
    const struct lock *lock = node->lock;
    if (lock_claims_count(lock) > LEASE_OWN_CLAIMS_MAX &&
        lease_command_version(c) >= LEASE_VERSION_STEPS) {
        return true;
    }
    const struct claim *claim = lock == NULL ? NULL : lock->first;
    while (claim != NULL && is_own(claim, session)) {
        claim = claim->next;
    }
    return claim != NULL;
}

enum lease_rc check_delete(const struct lease_command *c, const struct session *session,
                           const struct node *node)
{
    if (node->parent == NULL) {
        return LEASE_IS_ROOT;
    }
    if (machine_stale(c, node)) {
        return LEASE_STALE_INSTANCE;
    }
    if (other_generation(c, node)) {
        return LEASE_CONFLICT;
    }
    if (node->children_count > 0) {
        return LEASE_NOT_EMPTY;
    }
    return claimed_by_others(c, node, session) ? LEASE_LOCKED : LEASE_OK;
}

/* ---------------------------------------------------------------- commands */

/* The root exists, so a PUT can't create it. */
static const struct node *create(struct lease_state *l, const struct lease_at *at,
                                 const struct lease_command *c, struct node_lookup *place,
                                 enum lease_kind kind)
{
    node_create_parents(l, at, place, NODE_PERMANENT);
    struct node *node = node_create(l, at, place, kind, /* ephemeral= */ false, c->content);
    if (c->ttl_ms != 0) {
        timer_written(l, node, c->ttl_ms);
    }
    return node;
}

enum lease_rc machine_put(struct lease_state *l, const struct lease_at *at,
                          const struct lease_command *c, struct session *session,
                          struct lease_result *ret_result)
{
    (void)session;
    if (c->content.size > LEASE_CONTENT_MAX) {
        return LEASE_TOO_LARGE;
    }
    struct node_lookup place;
    enum lease_rc rc = node_walk_to_create(l, c->path, c->parents, &place);
    if (rc != LEASE_OK) {
        return rc;
    }
    const struct node *node = place.node;
    rc = check_put(l, c, &place);
    if (rc == LEASE_OK && node == NULL) {
        node = create(l, at, c, &place, kind_to_put(c));
        ret_result->created = true;
    } else if (rc == LEASE_OK) {
        node_write(l, at, c, place.node);
    }
    if (rc == LEASE_OK || rc == LEASE_CONFLICT) {
        node_stat(node, &ret_result->stat);
    }
    return rc;
}

struct bytes numbered_path(struct bytes path, uint64_t instance,
                           uint8_t buffer[NUMBERED_PATH_MAX])
{
    const size_t size = path.size <= LEASE_PATH_MAX ? path.size : (size_t)LEASE_PATH_MAX;
    if (size > 0) {
        memcpy(buffer, path.data, size);
    }
    for (size_t i = size + LEASE_SEQUENCE_DIGITS; i > size; i--) {
        buffer[i - 1] = (uint8_t)('0' + instance % 10);
        instance /= 10;
    }
    return bytes_of(buffer, size + LEASE_SEQUENCE_DIGITS);
}

/* The name of a numbered node ends with its instance, so the cell gives no name twice. A client
 * may have chosen such a name itself. Then a higher number is taken. */
static enum lease_rc find_number(const struct lease_state *l, const struct lease_command *c,
                                 uint8_t buffer[NUMBERED_PATH_MAX], struct node_lookup *ret_place,
                                 uint64_t *ret_instance)
{
    const struct bytes prefix = c->path;
    *ret_instance = l->counters.instances;
    enum lease_rc rc = node_walk_to_create(
        l, numbered_path(prefix, next_number(ret_instance), buffer), c->parents, ret_place);
    if (rc == LEASE_OK && ret_place->missing_count > 0) {
        *ret_instance += ret_place->missing_count; /* The directories are created first. */
        numbered_path(prefix, *ret_instance, buffer);
    }
    for (uint32_t tries = 1; rc == LEASE_OK && ret_place->node != NULL; tries++) {
        *ret_instance = number_after(*ret_instance, tries);
        numbered_path(prefix, *ret_instance, buffer); /* So `name` changes, too. */
        ret_place->node = node_child(ret_place->parent, ret_place->name);
        rc = tries < LEASE_NUMBER_TRIES_MAX ? LEASE_OK : LEASE_EXISTS;
    }
    return rc;
}

enum lease_rc machine_create(struct lease_state *l, const struct lease_at *at,
                             const struct lease_command *c, struct session *session,
                             struct lease_result *ret_result)
{
    (void)session;
    if (c->content.size > LEASE_CONTENT_MAX) {
        return LEASE_TOO_LARGE;
    }
    uint8_t buffer[NUMBERED_PATH_MAX];
    struct node_lookup place;
    uint64_t instance = 0;
    enum lease_rc rc = c->sequential ? find_number(l, c, buffer, &place, &instance)
                                     : node_walk_to_create(l, c->path, c->parents, &place);
    rc = rc == LEASE_OK ? check_create(l, c, &place) : rc;
    if (rc != LEASE_OK) {
        return rc;
    }
    if (place.node != NULL) {
        node_make_permanent(l, place.node);
        if (c->content.size > 0) {
            node_write(l, at, c, place.node);
        }
        node_stat(place.node, &ret_result->stat);
        return LEASE_OK;
    }
    if (c->sequential) {
        l->counters.instances = instance - 1 - place.missing_count;
    }
    node_stat(create(l, at, c, &place, c->kind), &ret_result->stat);
    return LEASE_OK;
}

enum lease_rc machine_delete(struct lease_state *l, const struct lease_at *at,
                             const struct lease_command *c, struct session *session,
                             struct lease_result *ret_result)
{
    struct node *node = NULL;
    enum lease_rc rc = node_find(l, c->path, &node);
    if (rc != LEASE_OK) {
        return rc;
    }
    rc = check_delete(c, session, node);
    if (rc == LEASE_LOCKED && l->twophase.executing) {
        rc = LEASE_OK; /* Its session has expired since the vote, and left delayed claims. */
    }
    if (rc == LEASE_CONFLICT) {
        node_stat(node, &ret_result->stat);
    }
    if (rc == LEASE_OK) {
        struct node *parent = node->parent;
        delete_node(l, at, session, node);
        if (!l->is_txn) {
            node_delete_if_abandoned(l, at, parent);
        }
    }
    return rc;
}

/* ----------------------------------------------------------------- effects */

bool effects_put(const struct effects_context *f, const struct lease_command *c)
{
    if (effects_may_be_missing(f, c->path)) {
        effects_add_creation(f, c);
    } else {
        effects_add_change(f, c->path, LEASE_CHANGES_NODE);
    }
    if (c->kind == LEASE_DIRECTORY) {
        effects_add_permanence(f, c->path);
    }
    return true;
}

/* The number isn't known yet. No client caches the absence of a name that ends like one. */
bool effects_create(const struct effects_context *f, const struct lease_command *c)
{
    if (c->sequential) {
        effects_add_change(f, lease_directory_of(c->path), LEASE_CHANGES_NODE);
        effects_add_change(f, c->path, LEASE_CHANGES_NODE);
        effects_add_parents(f, c);
    } else {
        effects_add_creation(f, c);
    }
    return true;
}

bool effects_delete(const struct effects_context *f, const struct lease_command *c)
{
    effects_add_deletion(f, c->path);
    return true;
}
