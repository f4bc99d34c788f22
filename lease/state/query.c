/* SPDX-License-Identifier: Apache-2.0
 *
 * query.c -- queries about nodes, and about the state as a whole.
 */
#include "lease/node_key.h"
#include "lease/state/quota.h"
#include "lease/state/timer.h"
#include "paxos/base/hash.h"
#include "paxos/base/pure.h"

enum { ACL_CACHE_SIZE = 64 };

struct lease_position lease_position(const struct lease_state *l)
{
    return (struct lease_position){
        .slot = l->slot,
        .position = l->position,
        .revision = l->counters.revision,
        .epoch = l->counters.epoch,
    };
}

struct lease_counts lease_counts(const struct lease_state *l)
{
    return l->counts;
}

uint64_t lease_acl_sets(const struct lease_state *l)
{
    return l->acls_named;
}

uint64_t lease_digest(const struct lease_state *l)
{
    return l->digest;
}

enum lease_rc lease_get(const struct lease_state *l, struct bytes path,
                        struct lease_stat *ret_stat, struct bytes *ret_content)
{
    struct node *node = NULL;
    const enum lease_rc rc = node_find(l, path, &node);
    if (rc == LEASE_OK) {
        node_stat(node, ret_stat);
        *ret_content = node_content(node);
    }
    return rc;
}

enum lease_rc lease_node_key(const struct lease_state *l, struct bytes path,
                             uint8_t ret_key[LEASE_NODE_KEY_SIZE])
{
    static_assert((int)LEASE_NODE_KEY_SIZE == (int)RECORD_KEY_SIZE, "a node is a record");
    struct node *node = NULL;
    const enum lease_rc rc = node_find(l, path, &node);
    if (rc == LEASE_OK) {
        struct writer w = writer_over(ret_key, LEASE_NODE_KEY_SIZE);
        record_key_encode(node->record.key, &w);
    }
    return rc;
}

uint32_t lease_missing_parents(const struct lease_state *l, struct bytes path)
{
    struct node_lookup place;
    const enum lease_rc rc =
        node_walk_to_create(l, lease_directory_of(path), /* parents= */ true, &place);
    return rc == LEASE_OK && place.node == NULL ? place.missing_count + 1 : 0;
}

enum lease_rc lease_get_stat(const struct lease_state *l, struct bytes path,
                             struct lease_stat *ret_stat, struct lease_origin *ret_origin)
{
    struct node *node = NULL;
    const enum lease_rc rc = node_find(l, path, &node);
    if (rc == LEASE_OK) {
        const struct owner *owner = node->acls->owner;
        node_stat(node, ret_stat);
        *ret_origin = (struct lease_origin){
            .owner = owner_name(owner),
            .ttl_ms = node->timed ? timer_of(l, node)->ttl_ms : 0,
            .ttl_left_ms = node->timed && !node->expired ? timer_left_ms(l, timer_of(l, node)) : 0,
            .node_key = node->record.key.id,
            .has_quota = node->limited || (owner != NULL && owner->quota != NULL),
        };
    }
    return rc;
}

enum lease_rc lease_get_more(const struct lease_state *l, struct bytes path,
                             struct lease_more *ret_more)
{
    struct node *node = NULL;
    const enum lease_rc rc = node_find(l, path, &node);
    if (rc != LEASE_OK) {
        return rc;
    }
    const struct owner *owner = node->acls->owner;
    const struct quota *quota = quota_of(l, node);
    *ret_more = (struct lease_more){
        .owner = owner_name(owner),
        .ttl_ms = node->timed ? timer_of(l, node)->ttl_ms : 0,
        .has_quota = quota != NULL,
        .has_owner_quota = owner != NULL && owner->quota != NULL,
    };
    if (quota != NULL) {
        quota_view(l, quota, &ret_more->quota);
    }
    if (ret_more->has_owner_quota) {
        quota_view(l, owner->quota, &ret_more->owner_quota);
    }
    return LEASE_OK;
}

/* Many children of a directory share an ACL, and an ACL can be long. So the results of ACL
 * checks are cached, by ACL name, while a directory is listed. Caching only the last result
 * would not do: if the children alternate between two ACLs, one page would read megabytes. */
struct viewer {
    const struct lease_state *l;
    struct bytes principal;
    struct {
        struct bytes acl;
        bool valid;
        bool denied;
    } cache[ACL_CACHE_SIZE];
};

static bool is_denied(struct viewer *viewer, const struct node *node)
{
    const struct bytes acl = acls_name(node->acls, LEASE_READ);
    const size_t at = hash64(acl.data, acl.size) % ACL_CACHE_SIZE;
    if (!viewer->cache[at].valid || !bytes_equal(viewer->cache[at].acl, acl)) {
        viewer->cache[at].valid = true;
        viewer->cache[at].acl = acl;
        viewer->cache[at].denied = !lease_acl_lists(viewer->l, acl, viewer->principal);
    }
    return viewer->cache[at].denied;
}

static void view_child(struct viewer *viewer, const struct node *node, struct lease_child *ret)
{
    *ret = (struct lease_child){.name = node_name(node), .denied = is_denied(viewer, node)};
    if (ret->denied) {
        ret->stat.kind = (enum lease_kind)node->kind;
    } else {
        node_stat(node, &ret->stat);
    }
}

enum lease_rc lease_list(const struct lease_state *l, struct bytes path, struct bytes after,
                         uint32_t limit, struct bytes principal,
                         struct lease_child *ret_children, uint32_t *ret_count, bool *ret_more)
{
    struct node *directory = NULL;
    const enum lease_rc rc = node_find(l, path, &directory);
    if (rc != LEASE_OK) {
        return rc;
    }
    if (directory->kind != LEASE_DIRECTORY) {
        return LEASE_NOT_A_DIRECTORY;
    }
    const uint32_t page = limit < LEASE_LIST_MAX ? limit : (uint32_t)LEASE_LIST_MAX;
    struct viewer viewer = {.l = l, .principal = principal};
    uint32_t count = 0;
    const struct node *node = node_first_after(directory, after);
    for (; node != NULL && count < page; node = node_next(node)) {
        view_child(&viewer, node, &ret_children[count++]);
    }
    *ret_count = count;
    *ret_more = node != NULL;
    return LEASE_OK;
}

enum lease_rc lease_acl(const struct lease_state *l, struct bytes path,
                        struct bytes ret_names[LEASE_RIGHTS])
{
    struct node *node = NULL;
    const enum lease_rc rc = node_find(l, path, &node);
    for (int right = 0; rc == LEASE_OK && right < LEASE_RIGHTS; right++) {
        ret_names[right] = acls_name(node->acls, (enum lease_right)right);
    }
    return rc;
}
