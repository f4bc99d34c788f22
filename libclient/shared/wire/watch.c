/* SPDX-License-Identifier: Apache-2.0
 *
 * watch.c -- parses the parameter `watches` of watch.add and watch.remove.
 */
#include "libclient/shared/wire/params.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* ------------------------------------------------------------- members of a watch */

static bool take_watch_id(struct wire_parse *p, const char *name,
                          const struct wire_value *value, struct wire_watch *w)
{
    return wire_param_positive(p, name, value, &w->watch);
}

static bool take_watch_name(struct wire_parse *p, const char *name,
                            const struct wire_value *value, struct wire_watch *w)
{
    return wire_param_text(p, name, value, &w->name);
}

static enum wire_scope scope_of(struct wire_text word)
{
    WIRE_SCOPE_MAP(WIRE_RETURN_IF_NAMED)
    return WIRE_NO_SCOPE;
}

static bool take_scope(struct wire_parse *p, const char *name, const struct wire_value *value,
                       struct wire_watch *w)
{
    struct wire_text word;
    return (wire_json_text(value, &word) && (w->scope = scope_of(word)) != WIRE_NO_SCOPE) ||
           wire_refuse(p, WIRE_INVALID_PARAMS,
                       "\"%s\" must be \"node\", \"children\" or \"subtree\"", name);
}

/* 0: unknown word. */
static uint32_t watched_of(struct wire_text word)
{
#define WATCHED_MATCH(id, bit, name)                                                           \
    if (WIRE_TEXT_IS(word, name)) {                                                            \
        return bit;                                                                            \
    }
    WIRE_WATCHED_MAP(WATCHED_MATCH)
#undef WATCHED_MATCH
    return 0;
}

static bool take_kinds(struct wire_parse *p, const char *name, const struct wire_value *value,
                       struct wire_watch *w)
{
    w->watched = 0;
    const struct wire_value *item = wire_first(value);
    for (uint32_t left = wire_count(value); left > 0; left--, item = wire_next(item)) {
        struct wire_text word;
        const uint32_t bit = wire_json_text(item, &word) ? watched_of(word) : 0;
        if (bit == 0 || (w->watched & bit) != 0) {
            return wire_refuse(p, WIRE_INVALID_PARAMS,
                               "\"%s\" must name each at most once: content, child, acl, lock, "
                               "delete, conflict",
                               name);
        }
        w->watched |= bit;
    }
    return w->watched != 0 ||
           wire_refuse(p, WIRE_INVALID_PARAMS,
                       "\"%s\" must be a list of at least one word; leave it out for all",
                       name);
}

static bool take_from(struct wire_parse *p, const char *name, const struct wire_value *value,
                      struct wire_watch *w)
{
    return wire_param_number(p, name, value, &w->from);
}

static bool take_instance(struct wire_parse *p, const char *name,
                          const struct wire_value *value, struct wire_watch *w)
{
    return wire_param_positive(p, name, value, &w->if_instance);
}

static bool take_content(struct wire_parse *p, const char *name, const struct wire_value *value,
                         struct wire_watch *w)
{
    return wire_param_bool(p, name, value, &w->content);
}

static bool take_old(struct wire_parse *p, const char *name, const struct wire_value *value,
                     struct wire_watch *w)
{
    return wire_param_bool(p, name, value, &w->old);
}

static bool take_each(struct wire_parse *p, const char *name, const struct wire_value *value,
                      struct wire_watch *w)
{
    return wire_param_bool(p, name, value, &w->each);
}

static const struct member {
    const char *name;
    bool (*take)(struct wire_parse *p, const char *name, const struct wire_value *value,
                 struct wire_watch *w);
} members[] = {
    {"watch", take_watch_id},  {"name", take_watch_name}, {"scope", take_scope},
    {"kinds", take_kinds},     {"from", take_from},       {"if_instance", take_instance},
    {"content", take_content}, {"old_content", take_old}, {"each", take_each},
};

enum { MEMBERS = sizeof members / sizeof members[0] };

static bool take_watch(struct wire_parse *p, const struct wire_value *object,
                       struct wire_watch *ret_watch)
{
    struct wire_watch w = {.scope = WIRE_SCOPE_NODE,
                           .watched = WIRE_WATCHED_ALL,
                           .from = WIRE_ANY,
                           .if_instance = WIRE_ANY};
    if (!wire_is(object, WIRE_TYPE_OBJECT)) {
        return wire_refuse(p, WIRE_INVALID_PARAMS, "\"watches\" must be a list of objects");
    }
    const struct wire_value *value = wire_first(object);
    for (uint32_t left = object->count; left > 0; left--, value = wire_next(value)) {
        size_t i = 0;
        while (i < MEMBERS &&
               !wire_text_is(value->name, members[i].name, strlen(members[i].name))) {
            i++;
        }
        if (i == MEMBERS) {
            return wire_refuse(p, WIRE_INVALID_PARAMS, "a watch has no member \"%.*s\"",
                               wire_quoted_size(value->name), value->name.data);
        }
        if (!members[i].take(p, members[i].name, value, &w)) {
            return false;
        }
    }
    if (w.watch == 0 || w.name.data == NULL) {
        return wire_refuse(p, WIRE_INVALID_PARAMS, "a watch needs the member \"%s\"",
                           w.watch == 0 ? "watch" : "name");
    }
    if (w.if_instance != WIRE_ANY && w.scope != WIRE_SCOPE_NODE) {
        return wire_refuse(p, WIRE_INVALID_PARAMS,
                           "\"if_instance\" of a watch goes only with the scope \"node\"");
    }
    *ret_watch = w;
    return true;
}

/* ---------------------------------------------------------------- lists of watches */

/* The number of watches in the list; 0: refused. */
static uint32_t count_of(struct wire_parse *p, const char *name, const struct wire_value *value)
{
    const size_t count = wire_is(value, WIRE_TYPE_ARRAY) ? wire_count(value) : 0;
    if (count == 0 || count > WIRE_WATCHES_MAX) {
        (void)wire_refuse(p, WIRE_INVALID_PARAMS, "\"%s\" must be a list of 1 to %d", name,
                          WIRE_WATCHES_MAX);
        return 0;
    }
    return (uint32_t)count;
}

static int compare(const void *a, const void *b)
{
    const uint64_t x = *(const uint64_t *)a;
    const uint64_t y = *(const uint64_t *)b;
    return x < y ? -1 : x > y;
}

/* Sorts the numbers.  False: refused, because two are equal. */
static bool check_distinct(struct wire_parse *p, uint64_t *numbers, uint32_t count)
{
    qsort(numbers, count, sizeof *numbers, compare);
    for (uint32_t i = 1; i < count; i++) {
        if (numbers[i] == numbers[i - 1]) {
            return wire_refuse(p, WIRE_INVALID_PARAMS, "\"watches\" names watch %llu twice",
                               (unsigned long long)numbers[i]);
        }
    }
    return true;
}

/* Returns room for `size` bytes in the scratch block, after the part reserved for the id; NULL:
 * out of memory. */
static char *room_after_id(struct wire_parse *p, size_t size)
{
    static_assert(WIRE_ID_MAX % _Alignof(struct wire_watch) == 0, "what follows is aligned");
    char *scratch = wire_scratch(p->memory, WIRE_ID_MAX + size);
    if (scratch == NULL) {
        (void)wire_refuse(p, WIRE_OVERLOADED, "out of memory; not executed");
        return NULL;
    }
    return scratch + WIRE_ID_MAX;
}

bool wire_take_watches(struct wire_parse *p, const char *name, const struct wire_value *value)
{
    const uint32_t count = count_of(p, name, value);
    const size_t size = count * (sizeof(struct wire_watch) + sizeof(uint64_t));
    char *room = count == 0 ? NULL : room_after_id(p, size);
    if (room == NULL) {
        return false;
    }
    struct wire_watch *watches = (void *)room;
    uint64_t *numbers = (void *)(room + count * sizeof *watches);
    const struct wire_value *watch = wire_first(value);
    for (uint32_t i = 0; i < count; i++, watch = wire_next(watch)) {
        if (!take_watch(p, watch, &watches[i])) {
            return false;
        }
        numbers[i] = watches[i].watch;
    }
    p->request.watches = watches;
    p->request.watches_count = count;
    return check_distinct(p, numbers, count);
}

bool wire_take_unwatch(struct wire_parse *p, const char *name, const struct wire_value *value)
{
    const uint32_t count = count_of(p, name, value);
    char *room = count == 0 ? NULL : room_after_id(p, sizeof(uint64_t[2]) * count);
    if (room == NULL) {
        return false;
    }
    uint64_t *removed_watches = (void *)room;
    const struct wire_value *number = wire_first(value);
    for (uint32_t i = 0; i < count; i++, number = wire_next(number)) {
        if (!wire_json_number(number, &removed_watches[i]) || removed_watches[i] == 0) {
            return wire_refuse(p, WIRE_INVALID_PARAMS,
                               "\"%s\" must be a list of integers from 1 to 2^53 - 1", name);
        }
    }
    memcpy(removed_watches + count, removed_watches, count * sizeof *removed_watches);
    p->request.removed_watches = removed_watches;
    p->request.unwatch_count = count;
    return check_distinct(p, removed_watches + count, count);
}
