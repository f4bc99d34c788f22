/* SPDX-License-Identifier: Apache-2.0
 *
 * check_blind.c -- see check_blind.h.
 *
 * Refusals restrict the order as much as reads do.  For example, `exists` shows that there was
 * a node.
 */
#include "tools/check/check_blind.h"

#include "paxos/base/hash.h"
#include "tools/check/alloc.h"
#include "tools/check/order_search.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

/* The ops of one name, in the order in which they began. */
struct slice {
    const struct history *h;
    const uint32_t *numbers;
    uint32_t count;
    bool *open; /* By index in `numbers`: the outcome counts as unknown. */
};

/* The state of a name, which an order_state stores. */
struct node {
    uint32_t content; /* The op that wrote it; 0: there is no node. */
    uint32_t maker;   /* The op that made the node. */
    uint32_t generation;
};

static const struct history_op *op_at(const struct history *h, uint32_t number)
{
    return &h->ops[number - 1];
}

static struct node unpack(const struct order_state *state)
{
    return (struct node){.content = (uint32_t)state->a,
                         .maker = (uint32_t)(state->b >> 32),
                         .generation = (uint32_t)state->b};
}

static struct order_state pack(const struct node *node)
{
    return (struct order_state){.a = node->content,
                                .b = (uint64_t)node->maker << 32 | node->generation};
}

static bool is_directory(const struct history *h, const struct node *node)
{
    const struct history_request *made = &op_at(h, node->maker)->request;
    return made->type == HISTORY_CREATE && made->kind == LEASE_DIRECTORY;
}

/* --------------------------------------------------------------- conditions */

/* The instance, from the answer to the op that made the node; 0: it is unknown. */
static uint64_t instance_of(const struct history *h, const struct node *node)
{
    const struct history_op *maker = op_at(h, node->maker);
    return maker->outcome == HISTORY_ANSWERED ? maker->result.stat.instance : 0;
}

/* Whether the node can be this instance; whether it can be another one.  Both are true while
 * its instance is unknown. */
static bool can_be(const struct history *h, const struct node *node, uint64_t instance)
{
    const uint64_t known = instance_of(h, node);
    return instance == HISTORY_ANY || known == 0 || known == instance;
}

static bool can_differ(const struct history *h, const struct node *node, uint64_t instance)
{
    const uint64_t known = instance_of(h, node);
    return instance != HISTORY_ANY && (known == 0 || known != instance);
}

static bool generation_holds(const struct node *node, const struct history_request *request)
{
    return request->if_generation == HISTORY_ANY || request->if_generation == node->generation;
}

/* Whether the stat in an answer can be that of this node. */
static bool is_stat_of(const struct history *h, const struct node *node,
                       const struct lease_stat *stat)
{
    const bool directory = is_directory(h, node);
    const struct bytes content = op_at(h, node->content)->request.content;
    return stat->kind == (directory ? LEASE_DIRECTORY : LEASE_FILE) &&
           can_be(h, node, stat->instance) && stat->content_generation == node->generation &&
           stat->size == content.size &&
           stat->checksum == (directory ? 0 : hash64(content.data, content.size));
}

/* ------------------------------------------------------------------ refusals */

static bool may_create(const struct history_request *request)
{
    return request->type == HISTORY_PUT && request->if_instance == HISTORY_ANY &&
           (request->if_generation == HISTORY_ANY || request->if_generation == 0);
}

/* Whether the state of this name explains the refusal.  A refusal that depends on other
 * names always passes. */
static bool explains_refusal(const struct history *h, const struct history_op *op,
                             const struct node *node)
{
    const struct history_request *request = &op->request;
    const bool exists = node->content != 0;
    const bool directory = exists && is_directory(h, node);
    const bool puts = request->type == HISTORY_PUT;
    const bool must_create = puts && request->if_generation == 0;
    switch (op->result.rc) {
    case LEASE_NO_NODE:
        return !exists && request->type != HISTORY_CREATE && !may_create(request);
    case LEASE_NO_PARENT:
        return !exists && (puts || request->type == HISTORY_CREATE);
    case LEASE_NOT_A_DIRECTORY: /* A parent or, for a LIST, the node itself. */
        return !exists || (request->type == HISTORY_LIST && !directory);
    case LEASE_EXISTS:
        return exists && (request->type == HISTORY_CREATE || must_create);
    case LEASE_CONFLICT: /* The answer has no stat if the principal may not read the node. */
        return exists && !must_create && !(puts && directory) &&
               !generation_holds(node, request) &&
               (op->result.stat.kind == 0 || is_stat_of(h, node, &op->result.stat));
    case LEASE_STALE_INSTANCE:
        return exists && can_differ(h, node, request->if_instance);
    case LEASE_NOT_A_FILE:
        return directory && !must_create && (puts || request->type == HISTORY_GET);
    case LEASE_NOT_EMPTY:
        return directory && request->type == HISTORY_DELETE;
    case LEASE_LOCKED:
    case LEASE_LOCK_DELAY:
        return exists && request->type == HISTORY_DELETE;
    case LEASE_OK:
    case LEASE_IS_ROOT:
    case LEASE_LIMIT:
    case LEASE_BAD_PATH:
    case LEASE_TOO_LARGE:
    case LEASE_NO_SESSION:
    case LEASE_WAITING:
    case LEASE_NOT_HELD:
    case LEASE_OWNED:
    case LEASE_CANCELLED:
    case LEASE_ACKNOWLEDGED:
    case LEASE_OUTCOMES_FULL:
    case LEASE_OLD_EPOCH:
    case LEASE_DENIED:
    case LEASE_NO_ACL:
    case LEASE_OTHER_PLACES:
    case LEASE_QUOTA:
    case LEASE_MOVED:
    case LEASE_PAUSED:
    case LEASE_SEVERAL_TOP_NAMES:
        break;
    }
    return true; /* They don't depend on the state of this name. */
}

/* ------------------------------------------------------------------- effects */

/* Applies the op to `node`.  False: the state of the node doesn't allow it. */
static bool execute(const struct history *h, uint32_t number, struct node *node)
{
    const struct history_request *request = &op_at(h, number)->request;
    const bool exists = node->content != 0;
    const bool fits =
        exists ? can_be(h, node, request->if_instance) : request->if_instance == HISTORY_ANY;
    switch (request->type) {
    case HISTORY_PUT:
        if (!fits || (exists && (is_directory(h, node) || !generation_holds(node, request))) ||
            (!exists && request->if_generation != HISTORY_ANY && request->if_generation != 0)) {
            return false;
        }
        *node = (struct node){.content = number,
                              .maker = exists ? node->maker : number,
                              .generation = exists ? node->generation + 1 : 1};
        return true;
    case HISTORY_CREATE:
        if (exists) {
            return false;
        }
        *node = (struct node){.content = number,
                              .maker = number,
                              .generation = request->kind == LEASE_FILE ? 1 : 0};
        return true;
    case HISTORY_DELETE:
        if (!exists || !fits || !generation_holds(node, request)) {
            return false;
        }
        *node = (struct node){.content = 0};
        return true;
    case HISTORY_GET:
    case HISTORY_STAT:
    case HISTORY_LIST:
    case HISTORY_GET_ACL:
        return exists;
    }
    return false;
}

/* Whether the states `before` the op and after it (`node`) explain the answer. */
static bool explains_success(const struct history *h, const struct history_op *op,
                             const struct node *before, const struct node *node)
{
    const struct history_result *result = &op->result;
    switch (op->request.type) {
    case HISTORY_PUT:
        return result->created == (before->content == 0) && is_stat_of(h, node, &result->stat);
    case HISTORY_CREATE:
    case HISTORY_STAT:
        return is_stat_of(h, node, &result->stat);
    case HISTORY_GET:
        return !is_directory(h, node) && is_stat_of(h, node, &result->stat) &&
               bytes_equal(result->content, op_at(h, node->content)->request.content);
    case HISTORY_LIST:
        return is_directory(h, node);
    case HISTORY_DELETE:
    case HISTORY_GET_ACL:
        return true;
    }
    return false;
}

static bool step(const void *context, uint32_t place, const struct order_state *state,
                 struct order_state *ret_state)
{
    const struct slice *slice = context;
    const uint32_t number = slice->numbers[place];
    const struct history_op *op = op_at(slice->h, number);
    const struct node before = unpack(state);
    struct node node = before;
    *ret_state = *state;
    if (!slice->open[place] && op->result.rc != LEASE_OK) {
        return explains_refusal(slice->h, op, &node);
    }
    if (!execute(slice->h, number, &node)) {
        return false;
    }
    *ret_state = pack(&node);
    return slice->open[place] || explains_success(slice->h, op, &before, &node);
}

/* ---------------------------------------------------------------------- names */

/* Whether any answer shows that this op took effect.  The content identifies the op. */
static bool is_seen(const struct slice *slice, const struct history_request *request)
{
    const uint64_t checksum = hash64(request->content.data, request->content.size);
    for (uint32_t i = 0; i < slice->count; i++) {
        const struct history_op *op = op_at(slice->h, slice->numbers[i]);
        if (!slice->open[i] && op->result.stat.kind == LEASE_FILE &&
            op->result.stat.checksum == checksum) {
            return true;
        }
    }
    return false;
}

static bool same_but_content(const struct history_request *a, const struct history_request *b)
{
    return a->type == b->type && a->kind == b->kind && a->if_generation == b->if_generation &&
           a->if_instance == b->if_instance;
}

/* Marks ops of unknown outcome as interchangeable if they have the same request, apart from the
 * content, and no answer shows that they took effect. */
static void mark_alike(const struct slice *slice, struct order_op *ops)
{
    for (uint32_t i = 0; i < slice->count; i++) {
        const struct history_request *request = &op_at(slice->h, slice->numbers[i])->request;
        const bool writes_file = request->type == HISTORY_PUT || request->kind == LEASE_FILE;
        if (!slice->open[i] || (writes_file && is_seen(slice, request))) {
            continue;
        }
        ops[i].alike = i + 1;
        for (uint32_t k = 0; k < i; k++) {
            if (ops[k].alike == k + 1 &&
                same_but_content(request, &op_at(slice->h, slice->numbers[k])->request)) {
                ops[i].alike = k + 1;
                break;
            }
        }
    }
}

/* The time at which the first op that isn't checked began.  Later answers may depend on it.
 * HISTORY_NEVER: all ops are checked. */
static uint64_t cut_us(const struct slice *whole, uint32_t count_max)
{
    return whole->count <= count_max ? HISTORY_NEVER
                                     : op_at(whole->h, whole->numbers[count_max])->invoked_us;
}

/* Checks the first `count_max` ops.  `ret_stuck` is the op that no order explains; 0: none. */
static enum order_verdict check_first(const struct slice *whole, uint32_t count_max,
                                      uint64_t steps_max, uint32_t *ret_ops,
                                      uint32_t *ret_stuck)
{
    const uint64_t end_us = cut_us(whole, count_max);
    uint32_t numbers[CHECK_BLIND_OPS_MAX];
    bool open[CHECK_BLIND_OPS_MAX];
    struct order_op ops[CHECK_BLIND_OPS_MAX];
    struct slice slice = {.h = whole->h, .numbers = numbers, .open = open};
    for (uint32_t i = 0; i < whole->count && i < count_max; i++) {
        const struct history_op *op = op_at(whole->h, whole->numbers[i]);
        const bool known = op->outcome == HISTORY_ANSWERED && op->ended_us < end_us;
        if (op->outcome == HISTORY_FAILED || (!known && !history_writes(op->request.type))) {
            continue; /* It had no effect, and no order contradicts it. */
        }
        numbers[slice.count] = whole->numbers[i];
        open[slice.count] = !known;
        ops[slice.count++] = (struct order_op){
            .invoked = op->invoked_us,
            .ended = known ? op->ended_us : ORDER_NEVER,
            .observes =
                !history_writes(op->request.type) || (known && op->result.rc != LEASE_OK),
        };
    }
    mark_alike(&slice, ops);
    const struct order_model model = {.step = step, .context = &slice};
    uint32_t stuck = 0;
    const enum order_verdict verdict = order_check(ops, slice.count, &model, steps_max, &stuck);
    *ret_ops = slice.count;
    *ret_stuck = verdict == ORDER_VIOLATION ? numbers[stuck] : 0;
    return verdict;
}

/* Halves the number of ops until the search doesn't exceed its limit. */
static bool check_name(const struct slice *whole, const struct check_blind_rules *rules,
                       struct check_blind_counts *counts, struct check_violation *ret_violation)
{
    uint32_t count = whole->count < CHECK_BLIND_OPS_MAX ? whole->count : CHECK_BLIND_OPS_MAX;
    uint32_t ops = 0;
    uint32_t stuck = 0;
    enum order_verdict verdict = check_first(whole, count, rules->steps_max, &ops, &stuck);
    while (verdict == ORDER_UNDECIDED && count >= 2 * CHECK_BLIND_OPS_MIN) {
        count /= 2;
        verdict = check_first(whole, count, rules->steps_max, &ops, &stuck);
    }
    counts->names++;
    counts->ops += verdict == ORDER_UNDECIDED ? 0 : ops;
    counts->undecided += verdict == ORDER_UNDECIDED;
    if (verdict == ORDER_VIOLATION) {
        const struct history_request *request = &op_at(whole->h, stuck)->request;
        ret_violation->rule = "blind";
        snprintf(ret_violation->text, sizeof ret_violation->text,
                 "op %" PRIu32 " (%s %.*s) can't have had this answer, in whatever order",
                 stuck, history_type_name(request->type), (int)request->path.size,
                 (const char *)request->path.data);
    }
    return verdict != ORDER_VIOLATION;
}

/* By name, then by the time of invocation.  For qsort_r(). */
static int by_name(const void *left, const void *right, void *context)
{
    const struct history *h = context;
    const uint32_t x = *(const uint32_t *)left;
    const uint32_t y = *(const uint32_t *)right;
    const struct history_op *a = op_at(h, x);
    const struct history_op *b = op_at(h, y);
    const int order = bytes_compare(a->request.path, b->request.path);
    if (order != 0) {
        return order;
    }
    return a->invoked_us != b->invoked_us ? (a->invoked_us < b->invoked_us ? -1 : 1)
                                          : (x > y) - (x < y);
}

bool history_check_blind(const struct history *h, const struct check_blind_rules *rules,
                         struct check_blind_counts *counts,
                         struct check_violation *ret_violation)
{
    uint32_t *numbers = alloc_zeroed(h->ops_count, sizeof *numbers);
    for (uint32_t i = 0; i < h->ops_count; i++) {
        numbers[i] = i + 1;
    }
    qsort_r(numbers, h->ops_count, sizeof *numbers, by_name, (void *)(uintptr_t)h);
    bool good = true;
    for (uint32_t first = 0, end; good && first < h->ops_count; first = end) {
        const struct bytes path = op_at(h, numbers[first])->request.path;
        for (end = first + 1;
             end < h->ops_count && bytes_equal(path, op_at(h, numbers[end])->request.path);) {
            end++;
        }
        /* Skip the root, which no op makes. */
        if (path.size > 0 && (rules->shared == NULL || !rules->shared(path))) {
            const struct slice slice = {
                .h = h, .numbers = &numbers[first], .count = end - first};
            good = check_name(&slice, rules, counts, ret_violation);
        }
    }
    free(numbers);
    return good;
}
