/* SPDX-License-Identifier: Apache-2.0
 *
 * merge.c -- see merge.h.
 */
#include "tools/lockctl/commands/top/merge.h"

/* Returns an element's rank in its list.  The lowest rank comes first. */
typedef uint64_t rank_function(const void *element);

static uint64_t rank_awaited(const void *element)
{
    const struct wire_overview_lock *lock = element;
    return UINT64_MAX - (lock->queue_count > 0 ? lock->queue[0].for_ms : 0);
}

static uint64_t rank_held(const void *element)
{
    return UINT64_MAX - ((const struct wire_overview_lock *)element)->holder.for_ms;
}

static uint64_t rank_session(const void *element)
{
    return ((const struct wire_overview_session *)element)->left_ms;
}

/* Inserts an element into a sorted list, whose last element is dropped if the list is full. */
static void insert(void *list, uint32_t *count, const void *element, size_t size,
                   rank_function *rank)
{
    char *bytes = list;
    uint32_t at = *count;
    while (at > 0 && rank(bytes + (at - 1) * size) > rank(element)) {
        at--;
    }
    if (at < TOP_LIST_ASKED) {
        *count += *count < TOP_LIST_ASKED;
        memmove(bytes + (at + 1) * size, bytes + at * size, (*count - 1 - at) * size);
        memcpy(bytes + at * size, element, size);
    }
}

void top_merge_lists(struct top_data *data)
{
    struct wire_overview *all = &data->lists;
    *all = (struct wire_overview){
        .awaited = data->awaited, .held = data->held, .sessions = data->sessions};
    for (uint32_t cell = 0; cell < data->group->group.count; cell++) {
        const struct wire_overview *o = data->group->cells[cell].overview;
        if (o == NULL || !data->group->judged[cell].is_listed) {
            continue;
        }
        all->partial = all->partial || o->partial;
        for (uint32_t i = 0; i < o->awaited_count; i++) {
            insert(data->awaited, &all->awaited_count, &o->awaited[i], sizeof *o->awaited,
                   rank_awaited);
        }
        for (uint32_t i = 0; i < o->held_count; i++) {
            insert(data->held, &all->held_count, &o->held[i], sizeof *o->held, rank_held);
        }
        for (uint32_t i = 0; i < o->sessions_count; i++) {
            insert(data->sessions, &all->sessions_count, &o->sessions[i], sizeof *o->sessions,
                   rank_session);
        }
    }
}
