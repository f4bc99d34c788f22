/* SPDX-License-Identifier: Apache-2.0 */
#include "lease/state/opener.h"

#include "paxos/base/list.h"
#include "paxos/base/pure.h"

static struct node_handle key_of(const struct opener *opener)
{
    return (struct node_handle){opener->node->record.key.id, opener->handle};
}

static int compare_handle(const void *key, const struct tree_link *link)
{
    return node_handle_compare(*(const struct node_handle *)key,
                               key_of(tree_entry(link, const struct opener, by_handle)));
}

struct opener *opener_find(const struct session *session, uint64_t instance, uint64_t handle)
{
    const struct node_handle key = {instance, handle};
    struct tree_link *link = tree_find(&session->openers, &key, compare_handle);
    return link == NULL ? NULL : opener_by_handle(link);
}

struct opener *opener_first(const struct session *session)
{
    struct tree_link *link = tree_first(&session->openers);
    return link == NULL ? NULL : opener_by_handle(link);
}

struct opener *opener_new(struct lease_state *l)
{
    struct opener *opener = memory_allocate(l, sizeof *opener);
    memset(opener, 0, sizeof *opener);
    return opener;
}

void opener_release(struct lease_state *l, struct opener *opener)
{
    memory_release(l, opener, sizeof *opener);
}

void opener_link(struct lease_state *l, struct opener *opener)
{
    struct session *session = opener->session;
    const struct node_handle key = key_of(opener);
    tree_insert(&session->openers, &key, &opener->by_handle, compare_handle);
    session->openers_count++;

    LIST_THIN_PUSH_FRONT(&opener->node->openers, opener, next, link);
    l->counts.opens++;
}

void opener_open(struct lease_state *l, struct node *node, struct session *session,
                 uint64_t handle)
{
    assert(node->ephemeral);
    struct opener *opener = opener_new(l);
    opener->node = node;
    opener->session = session;
    opener->handle = handle;
    opener_link(l, opener);

    const uint64_t number = next_number(&l->counters.openers);
    l->counters_changed = true;
    record_added(l, &opener->record,
                 (struct record_key){RECORD_OPENER, node->record.key.id, number});
}

void opener_close(struct lease_state *l, struct opener *opener)
{
    struct session *session = opener->session;
    assert(session->openers_count > 0 && l->counts.opens > 0);
    tree_remove(&session->openers, &opener->by_handle);
    session->openers_count--;
    l->counts.opens--;

    LIST_THIN_REMOVE(opener, next, link);
    record_removed(l, &opener->record);
}

void node_close_openers(struct lease_state *l, struct node *node)
{
    while (node->openers != NULL) {
        opener_close(l, node->openers);
    }
}

/* u8 version | u64 session | u64 handle. */
void opener_encode(const struct opener *opener, struct writer *w)
{
    write_u8(w, RECORD_VERSION);
    write_u64(w, opener->session->record.key.id);
    write_u64(w, opener->handle);
}
