/* SPDX-License-Identifier: Apache-2.0
 *
 * lanes.c -- see lanes.h.
 */
#include "lockd/core/requests/lanes.h"

#include "paxos/base/pure.h"

static uint64_t hash_lane(const void *s, const struct hash_link *link)
{
    return table_hash_pair(s, HASH_ELEMENT(link, const struct lane, by_client)->client, 0);
}

static bool is_of_client(const struct hash_link *link, const void *client)
{
    return HASH_ELEMENT(link, const struct lane, by_client)->client == *(const uint64_t *)client;
}

static struct lane *find(const struct service *s, const struct lanes *all, uint64_t client)
{
    if (all->by_client.count == 0) {
        return NULL;
    }
    struct hash_link *link =
        hash_table_find(&all->by_client, table_hash_pair(s, client, 0), is_of_client, &client);
    return link == NULL ? NULL : HASH_ELEMENT(link, struct lane, by_client);
}

static void free_lane(struct service *s, struct lanes *all, struct lane *lane)
{
    list_remove(&lane->at);
    table_remove(s, &all->by_client, &lane->by_client, hash_lane);
    module_free(s, lane, sizeof *lane);
}

void lanes_init(struct lanes *all, size_t share)
{
    all->share = share;
    list_init(&all->order);
}

bool lanes_has(const struct service *s, const struct lanes *all, uint64_t client)
{
    return find(s, all, client) != NULL;
}

void lanes_push(struct service *s, struct lanes *all, uint64_t client, struct lane_item *item)
{
    struct lane *lane = find(s, all, client);
    if (lane == NULL) {
        lane = module_new(s, sizeof *lane);
        lane->client = client;
        table_insert(s, &all->by_client, &lane->by_client, hash_lane);
        list_push_back(&all->order, &lane->at);
    }
    item->next = NULL;
    *(lane->first == NULL ? &lane->first : &lane->last->next) = item;
    lane->last = item;
}

struct lane_item *lanes_front(const struct lanes *all)
{
    return list_empty(&all->order) ? NULL : LIST_ELEMENT(all->order.next, struct lane, at)->first;
}

void lanes_pop(struct service *s, struct lanes *all, size_t cost)
{
    struct lane *lane = LIST_ELEMENT(all->order.next, struct lane, at);
    lane->first = lane->first->next;
    lane->spent += cost;
    if (lane->first == NULL) {
        free_lane(s, all, lane);
    } else if (lane->spent >= all->share) {
        lane->spent = 0;
        list_remove(&lane->at);
        list_push_back(&all->order, &lane->at);
    }
}

struct lane_item *lanes_remove(struct service *s, struct lanes *all, uint64_t client)
{
    struct lane *lane = find(s, all, client);
    struct lane_item *items = lane == NULL ? NULL : lane->first;
    if (lane != NULL) {
        free_lane(s, all, lane);
    }
    return items;
}

void lanes_end(struct service *s, struct lanes *all)
{
    table_end(s, &all->by_client);
}
