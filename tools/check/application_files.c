/* SPDX-License-Identifier: Apache-2.0
 *
 * application_files.c -- see application_files.h.
 *
 * A call touches names: it expects a value there, finds one, or leaves one.  A read finds one,
 * a compare-and-set expects one and leaves another, and a transaction may do all of this with
 * many names.
 */
#include "tools/check/application_files.h"

#include "paxos/base/min_max.h"
#include "tools/check/alloc.h"
#include "tools/check/order_search.h"
#include "tools/check/value_rows.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* Stands for all values of a name that no call can observe. */
#define UNOBSERVED UINT32_MAX

/* A value that some call found or expected, and until when calls can observe it.  A time of 0
 * means that no such call exists; ORDER_NEVER means that one of them has no known end. */
struct value {
    uint32_t name; /* Its index in the group. */
    uint32_t value;
    uint64_t found_until;  /* The end of the last call that found this value. */
    uint64_t missed_until; /* The end of the last call that expected this value, but whose
                            * conditions did not hold. */
};

struct touch {
    enum application_touch touch;
    uint32_t name;  /* Its index in the group. */
    uint32_t value; /* First the application's, then its number. */
};

struct checked_call {
    const struct application_op *op;
    uint32_t group;
    struct touch *touches;
    uint32_t touches_count;
};

/* The calls on one name, or on names that transactions join.  Values are numbered from 0, so
 * that those of different names differ. */
struct name_set {
    struct checked_call *calls;
    uint32_t count;
    struct value *values; /* By number. */
    uint32_t values_count;
    uint32_t names_count;
    uint64_t *missed_until; /* By name: the highest one of all its values. */
    struct value_rows *rows;
    uint32_t *row; /* The value of each name, while a step is made. */
};

static bool is_unknown(const struct checked_call *call)
{
    return call->op->outcome == APPLICATION_UNKNOWN;
}

/* ------------------------------------------------------------------ touches */

/* Calls that were not executed, and reads of unknown outcome, show nothing. */
static bool is_of_files(const struct application_op *op)
{
    if (op->outcome == APPLICATION_FAILED) {
        return false;
    }
    switch (op->call) {
    case APPLICATION_READ:
        return op->outcome != APPLICATION_UNKNOWN;
    case APPLICATION_WRITE:
    case APPLICATION_CAS:
    case APPLICATION_TXN:
        return true;
    case APPLICATION_ACQUIRE:
    case APPLICATION_RELEASE:
    case APPLICATION_HOLD:
    case APPLICATION_ACCESS:
    case APPLICATION_GUARDED:
        break;
    }
    return false;
}

/* Returns what the call touches.  `room` has space for two. */
static const struct application_part *
parts_of(const struct application_op *op, struct application_part room[2], uint32_t *ret_count)
{
    if (op->call == APPLICATION_TXN) {
        *ret_count = op->parts_count;
        return op->parts;
    }
    uint32_t count = 0;
    if (op->call == APPLICATION_CAS) {
        room[count++] = (struct application_part){APPLICATION_EXPECTS, op->name, op->expected};
    }
    const bool reads = op->call == APPLICATION_READ;
    room[count++] = (struct application_part){reads ? APPLICATION_FINDS : APPLICATION_LEAVES,
                                              op->name, op->value};
    *ret_count = count;
    return room;
}

/* The value that the call expects of a name; NULL: it has no such condition. */
static const struct touch *expectation(const struct checked_call *call, uint32_t name)
{
    for (uint32_t i = 0; i < call->touches_count; i++) {
        const struct touch *touch = &call->touches[i];
        if (touch->touch == APPLICATION_EXPECTS && touch->name == name) {
            return touch;
        }
    }
    return NULL;
}

/* ------------------------------------------------------------------- values */

static int by_name_and_value(const void *left, const void *right)
{
    const struct value *a = left;
    const struct value *b = right;
    if (a->name != b->name) {
        return a->name < b->name ? -1 : 1;
    }
    return (a->value > b->value) - (a->value < b->value);
}

static uint32_t number_of(const struct name_set *group, uint32_t name, uint32_t value)
{
    struct value key = {.name = name, .value = value};
    const struct value *found =
        bsearch(&key, group->values, group->values_count, sizeof key, by_name_and_value);
    if (found == NULL) {
        key.value = UNOBSERVED;
        found =
            bsearch(&key, group->values, group->values_count, sizeof key, by_name_and_value);
    }
    return (uint32_t)(found - group->values);
}

static void merge_values(struct name_set *group)
{
    qsort(group->values, group->values_count, sizeof *group->values, by_name_and_value);
    uint32_t kept = 0;
    for (uint32_t i = 0; i < group->values_count; i++) {
        const struct value *value = &group->values[i];
        struct value *last = kept == 0 ? NULL : &group->values[kept - 1];
        if (last == NULL || by_name_and_value(last, value) != 0) {
            group->values[kept++] = *value;
        } else {
            last->found_until = max_of(last->found_until, value->found_until);
            last->missed_until = max_of(last->missed_until, value->missed_until);
        }
    }
    group->values_count = kept;
}

static void list_values(struct name_set *group)
{
    for (uint32_t name = 0; name < group->names_count; name++) {
        group->values[group->values_count++] =
            (struct value){.name = name, .value = UNOBSERVED};
    }
    for (uint32_t i = 0; i < group->count; i++) {
        const struct checked_call *call = &group->calls[i];
        for (uint32_t k = 0; k < call->touches_count; k++) {
            const struct touch *touch = &call->touches[k];
            if (touch->touch == APPLICATION_LEAVES) {
                continue;
            }
            const bool missed = touch->touch == APPLICATION_EXPECTS &&
                                call->op->outcome == APPLICATION_MISMATCH;
            uint64_t *missed_until = &group->missed_until[touch->name];
            *missed_until = missed ? max_of(*missed_until, call->op->end) : *missed_until;
            group->values[group->values_count++] = (struct value){
                .name = touch->name,
                .value = touch->value,
                .found_until = missed ? 0 : call->op->end,
                .missed_until = missed ? call->op->end : 0,
            };
        }
    }
    merge_values(group);
}

/* Until when another call can show whether this one took effect.  It can find a value that this
 * call left, or fail to find one that this call replaced.  0: no call can. */
static uint64_t matters_until(const struct name_set *group, const struct checked_call *call)
{
    uint64_t until = 0;
    for (uint32_t i = 0; i < call->touches_count; i++) {
        const struct touch *touch = &call->touches[i];
        if (touch->touch == APPLICATION_LEAVES) {
            const struct touch *replaced = expectation(call, touch->name);
            until = max_of(until, group->values[touch->value].found_until);
            until =
                max_of(until, replaced == NULL ? group->missed_until[touch->name]
                                               : group->values[replaced->value].missed_until);
        }
    }
    return until;
}

/* Numbers the calls' values.  Omits calls of unknown outcome if no other call can show whether
 * they took effect. */
static void drop_unobserved(struct name_set *group)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < group->count; i++) {
        struct checked_call *call = &group->calls[i];
        for (uint32_t k = 0; k < call->touches_count; k++) {
            struct touch *touch = &call->touches[k];
            touch->value = number_of(group, touch->name, touch->value);
        }
        if (!is_unknown(call) || matters_until(group, call) >= call->op->start) {
            group->calls[kept++] = *call;
        }
    }
    group->count = kept;
}

/* ------------------------------------------------------------------- search */

/* Whether the row has all values of this kind that the call touches. */
static bool matches(const struct checked_call *call, enum application_touch kind,
                    const uint32_t *row)
{
    for (uint32_t i = 0; i < call->touches_count; i++) {
        const struct touch *touch = &call->touches[i];
        if (touch->touch == kind && row[touch->name] != touch->value) {
            return false;
        }
    }
    return true;
}

/* The state is the number of a row of values, in `a`. */
static bool step(const void *context, uint32_t index, const struct order_state *state,
                 struct order_state *ret_state)
{
    const struct name_set *group = context;
    const struct checked_call *call = &group->calls[index];
    uint32_t *row = group->row;
    value_rows_get(group->rows, state->a, row);
    *ret_state = *state;
    if (!matches(call, APPLICATION_FINDS, row)) {
        return false;
    }
    if (!matches(call, APPLICATION_EXPECTS, row)) {
        return call->op->outcome != APPLICATION_OK;
    }
    if (call->op->outcome == APPLICATION_MISMATCH) {
        return false;
    }
    for (uint32_t i = 0; i < call->touches_count; i++) {
        const struct touch *touch = &call->touches[i];
        if (touch->touch == APPLICATION_LEAVES) {
            row[touch->name] = touch->value;
        }
    }
    return value_rows_add(group->rows, row, &ret_state->a);
}

/* Calls that leave the same value are interchangeable if they expect the same one. Transactions
 * are not compared. */
static uint64_t alike(const struct checked_call *call)
{
    const struct touch *last = &call->touches[call->touches_count - 1];
    if (call->op->call == APPLICATION_TXN) {
        return 0;
    }
    const uint64_t expected = call->touches_count == 1 ? 0 : (uint64_t)last[-1].value + 1;
    return expected << 32 | ((uint64_t)last->value + 1);
}

static struct order_op describe(const struct name_set *group, const struct checked_call *call)
{
    bool observes = true;
    for (uint32_t i = 0; i < call->touches_count; i++) {
        observes = observes && call->touches[i].touch != APPLICATION_LEAVES;
    }
    observes = observes || call->op->outcome == APPLICATION_MISMATCH;
    const uint64_t until = is_unknown(call) ? matters_until(group, call) : ORDER_NEVER;
    return (struct order_op){
        .invoked = call->op->start,
        .ended = call->op->end,
        .observes = observes,
        .alike = observes ? 0 : alike(call),
        .matters_until = until == ORDER_NEVER ? 0 : until,
    };
}

static enum order_verdict search(struct name_set *group, uint64_t steps_max, uint32_t *ret_stuck)
{
    struct order_op *ops = alloc_zeroed(group->count, sizeof *ops);
    for (uint32_t i = 0; i < group->count; i++) {
        ops[i] = describe(group, &group->calls[i]);
    }
    for (uint32_t name = 0; name < group->names_count; name++) {
        group->row[name] = number_of(group, name, /* there is no file */ 0);
    }
    struct order_model model = {.step = step, .context = group};
    value_rows_add(group->rows, group->row, &model.first.a);
    const enum order_verdict verdict =
        order_check(ops, group->count, &model, steps_max, ret_stuck);
    free(ops);
    const bool missed_some = verdict == ORDER_VIOLATION && value_rows_full(group->rows);
    return missed_some ? ORDER_UNDECIDED : verdict;
}

/* Returns the verdict on these calls.  Changes their touches. */
static enum order_verdict check_group(struct checked_call *calls, uint32_t count,
                                      uint32_t names_count, uint64_t steps_max,
                                      const struct application_op **ret_stuck)
{
    size_t touches = 0;
    for (uint32_t i = 0; i < count; i++) {
        touches += calls[i].touches_count;
    }
    struct value_rows rows;
    value_rows_open(&rows, names_count);
    struct name_set group = {
        .calls = calls,
        .count = count,
        .values = alloc_zeroed(touches + names_count, sizeof *group.values),
        .names_count = names_count,
        .missed_until = alloc_zeroed(names_count, sizeof *group.missed_until),
        .rows = &rows,
        .row = alloc_zeroed(names_count, sizeof *group.row),
    };
    list_values(&group);
    drop_unobserved(&group);
    uint32_t stuck = 0;
    const enum order_verdict verdict = search(&group, steps_max, &stuck);
    *ret_stuck = verdict == ORDER_VIOLATION ? group.calls[stuck].op : NULL;
    value_rows_close(&rows);
    free(group.row);
    free(group.missed_until);
    free(group.values);
    return verdict;
}

/* ------------------------------------------------------------------- groups */

/* All names, sorted.  Joined names have the same root, which is one of them. */
struct names {
    const char **names;
    uint32_t *parent; /* By name: another one of its group; a root is its own. */
    uint32_t *index;  /* By name: its index in the group. */
    uint32_t *sizes;  /* By root: how many names are in the group. */
    uint32_t count;
};

static int by_text(const void *left, const void *right)
{
    return strcmp(*(const char *const *)left, *(const char *const *)right);
}

static uint32_t index_of(const struct names *names, const char *name)
{
    const char **found =
        bsearch(&name, names->names, names->count, sizeof(const char *), by_text);
    assert(found != NULL);
    return (uint32_t)(found - names->names);
}

static uint32_t root_of(const struct names *names, uint32_t name)
{
    while (names->parent[name] != name) {
        names->parent[name] = names->parent[names->parent[name]];
        name = names->parent[name];
    }
    return name;
}

static void list_names(struct names *names, const struct checked_call *calls, uint32_t count,
                       size_t touches)
{
    *names = (struct names){.names = alloc_zeroed(touches, sizeof(const char *))};
    for (uint32_t i = 0; i < count; i++) {
        struct application_part room[2];
        uint32_t parts_count;
        const struct application_part *parts = parts_of(calls[i].op, room, &parts_count);
        for (uint32_t k = 0; k < parts_count; k++) {
            names->names[names->count++] = parts[k].name;
        }
    }
    qsort(names->names, names->count, sizeof(const char *), by_text);
    uint32_t kept = 0;
    for (uint32_t i = 0; i < names->count; i++) {
        if (kept == 0 || strcmp(names->names[kept - 1], names->names[i]) != 0) {
            names->names[kept++] = names->names[i];
        }
    }
    names->count = kept;
    names->parent = alloc_zeroed(kept, sizeof *names->parent);
    names->index = alloc_zeroed(kept, sizeof *names->index);
    names->sizes = alloc_zeroed(kept, sizeof *names->sizes);
    for (uint32_t i = 0; i < kept; i++) {
        names->parent[i] = i;
    }
}

/* Notes what each call touches, and joins the names of each transaction. */
static void list_touches(struct names *names, struct checked_call *calls, uint32_t count,
                         struct touch *touches)
{
    for (uint32_t i = 0; i < count; i++) {
        struct checked_call *call = &calls[i];
        struct application_part room[2];
        const struct application_part *parts = parts_of(call->op, room, &call->touches_count);
        call->touches = touches;
        touches += call->touches_count;
        for (uint32_t k = 0; k < call->touches_count; k++) {
            call->touches[k] =
                (struct touch){parts[k].touch, index_of(names, parts[k].name), parts[k].value};
            names->parent[root_of(names, call->touches[k].name)] =
                root_of(names, call->touches[0].name);
        }
    }
    for (uint32_t name = 0; name < names->count; name++) {
        names->index[name] = names->sizes[root_of(names, name)]++;
    }
    for (uint32_t i = 0; i < count; i++) {
        calls[i].group = root_of(names, calls[i].touches[0].name);
        for (uint32_t k = 0; k < calls[i].touches_count; k++) {
            calls[i].touches[k].name = names->index[calls[i].touches[k].name];
        }
    }
}

static int by_group_and_start(const void *left, const void *right)
{
    const struct checked_call *a = left;
    const struct checked_call *b = right;
    if (a->group != b->group) {
        return a->group < b->group ? -1 : 1;
    }
    if (a->op->start != b->op->start) {
        return a->op->start < b->op->start ? -1 : 1;
    }
    return (a->op->line > b->op->line) - (a->op->line < b->op->line);
}

void application_check_files(const struct application_op *ops, uint32_t count,
                             uint64_t steps_max,
                             void (*report)(void *context, const struct application_op *stuck),
                             void *context, uint32_t *ret_undecided_names)
{
    struct checked_call *calls = alloc_zeroed(count, sizeof *calls);
    uint32_t calls_count = 0;
    size_t touches_count = 0;
    for (uint32_t i = 0; i < count; i++) {
        if (is_of_files(&ops[i])) {
            struct application_part room[2];
            uint32_t parts_count;
            parts_of(&ops[i], room, &parts_count);
            assert(parts_count > 0);
            touches_count += parts_count;
            calls[calls_count++].op = &ops[i];
        }
    }
    struct touch *touches = alloc_zeroed(touches_count, sizeof *touches);
    struct names names;
    list_names(&names, calls, calls_count, touches_count);
    list_touches(&names, calls, calls_count, touches);
    qsort(calls, calls_count, sizeof *calls, by_group_and_start);

    *ret_undecided_names = 0;
    for (uint32_t first = 0, end; first < calls_count; first = end) {
        const uint32_t group = calls[first].group;
        for (end = first + 1; end < calls_count && calls[end].group == group;) {
            end++;
        }
        const struct application_op *stuck;
        const enum order_verdict verdict =
            check_group(&calls[first], end - first, names.sizes[group], steps_max, &stuck);
        if (verdict == ORDER_VIOLATION) {
            report(context, stuck);
        }
        *ret_undecided_names += verdict == ORDER_UNDECIDED ? names.sizes[group] : 0;
    }
    free(names.sizes);
    free(names.index);
    free(names.parent);
    free(names.names);
    free(touches);
    free(calls);
}
