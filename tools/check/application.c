/* SPDX-License-Identifier: Apache-2.0
 *
 * application.c -- see application.h.
 *
 * The rules on locks are checked for one name at a time.  A call is "before" another one if it
 * ended before that one began.
 */
#include "tools/check/application.h"

#include "tools/check/alloc.h"
#include "tools/check/application_files.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct checker {
    const struct application_rules *rules;
    void (*report)(void *context, const struct application_violation *violation);
    void *context;
    struct application_verdict *verdict;
};

/* All calls of one name, in the order in which they began. */
struct slice {
    const struct application_op *ops;
    uint32_t count;
};

static int by_name_and_start(const void *left, const void *right)
{
    const struct application_op *a = left;
    const struct application_op *b = right;
    const int order = strcmp(a->name, b->name);
    if (order != 0) {
        return order;
    }
    if (a->start != b->start) {
        return a->start < b->start ? -1 : 1;
    }
    return (a->line > b->line) - (a->line < b->line);
}

static void fail(struct checker *c, const char *rule, const struct application_op *first,
                 const struct application_op *second, const char *text)
{
    struct application_violation violation = {.rule = rule};
    if (second == NULL) {
        snprintf(violation.text, sizeof violation.text, "%s: line %" PRIu32 " %s", first->name,
                 first->line, text);
    } else {
        snprintf(violation.text, sizeof violation.text,
                 "%s: line %" PRIu32 " and line %" PRIu32 ": %s", first->name, first->line,
                 second->line, text);
    }
    c->verdict->violations++;
    c->report(c->context, &violation);
}

/* ------------------------------------------------------------- linearizable */

static void report_stuck(void *context, const struct application_op *stuck)
{
    fail(context, "linearizable", stuck, NULL,
         "cannot have happened in any order of the concurrent calls");
}

/* ------------------------------------------------------------------- tokens */

static bool is_done(const struct application_op *op, enum application_call call)
{
    return op->call == call && op->outcome == APPLICATION_OK;
}

static bool is_grant(const struct application_op *op)
{
    return is_done(op, APPLICATION_ACQUIRE);
}

static bool is_grant_alone(const struct application_op *op)
{
    return is_grant(op) && !op->shared;
}

static bool is_access(const struct application_op *op)
{
    return is_done(op, APPLICATION_ACCESS);
}

static bool is_guarded(const struct application_op *op)
{
    return is_done(op, APPLICATION_GUARDED);
}

/* Whether others can have the same token. */
static bool shares_token(const struct application_op *op)
{
    return op->shared && op->places == 0;
}

/* Also true for a release after which no other holder has the token. */
static bool is_guarded_or_end(const struct application_op *op)
{
    return is_guarded(op) || (is_done(op, APPLICATION_RELEASE) && !shares_token(op));
}

/* Returns the calls of this kind in the given order.  The caller frees them. */
static const struct application_op **select_calls(struct slice slice,
                                                  bool (*is_one)(const struct application_op *),
                                                  int (*compare)(const void *, const void *),
                                                  uint32_t *ret_count)
{
    const struct application_op **calls =
        alloc_zeroed(slice.count, sizeof(struct application_op *));
    uint32_t count = 0;
    for (uint32_t i = 0; i < slice.count; i++) {
        if (is_one(&slice.ops[i])) {
            calls[count++] = &slice.ops[i];
        }
    }
    qsort(calls, count, sizeof(struct application_op *), compare);
    *ret_count = count;
    return calls;
}

static int by_end(const void *left, const void *right)
{
    const struct application_op *a = *(const struct application_op *const *)left;
    const struct application_op *b = *(const struct application_op *const *)right;
    if (a->end != b->end) {
        return a->end < b->end ? -1 : 1;
    }
    return (a->line > b->line) - (a->line < b->line);
}

/* A rule on the tokens of two calls, one before the other. */
struct token_rule {
    bool (*is_first)(const struct application_op *op);
    bool (*is_second)(const struct application_op *op);
    bool (*is_violated)(const struct application_op *before,
                        const struct application_op *after);
    const char *rule, *text;
};

/* It is enough to compare each call with the highest token of all calls before it.  False: the
 * rule is violated. */
static bool check_tokens(struct checker *c, struct slice slice, const struct token_rule *rule)
{
    uint32_t count;
    const struct application_op **ended = select_calls(slice, rule->is_first, by_end, &count);
    const struct application_op *highest = NULL;
    uint32_t next = 0;
    for (uint32_t i = 0; i < slice.count; i++) {
        const struct application_op *op = &slice.ops[i];
        if (!rule->is_second(op)) {
            continue;
        }
        for (; next < count && ended[next]->end < op->start; next++) {
            const bool replaces =
                highest == NULL || ended[next]->token > highest->token ||
                (ended[next]->token == highest->token && !shares_token(ended[next]));
            highest = replaces ? ended[next] : highest;
        }
        if (highest != NULL && rule->is_violated(highest, op)) {
            fail(c, rule->rule, highest, op, rule->text);
            free(ended);
            return false;
        }
    }
    free(ended);
    return true;
}

static bool is_older_grant(const struct application_op *before,
                           const struct application_op *after)
{
    const bool share = shares_token(before) && shares_token(after);
    return share ? after->token < before->token : after->token <= before->token;
}

static bool is_older(const struct application_op *before, const struct application_op *after)
{
    return after->token < before->token;
}

static const struct token_rule grant_rule = {
    .is_first = is_grant,
    .is_second = is_grant,
    .is_violated = is_older_grant,
    .rule = "token-order",
    .text = "the later grant does not have the higher token",
};

static const struct token_rule access_rule = {
    .is_first = is_access,
    .is_second = is_access,
    .is_violated = is_older,
    .rule = "fenced",
    .text = "the later access was accepted with the lower token",
};

static const struct token_rule guard_rule = {
    .is_first = is_grant_alone,
    .is_second = is_guarded,
    .is_violated = is_older,
    .rule = "guarded",
    .text = "a former holder's write succeeded after the lock was granted to another",
};

static int by_token(const void *left, const void *right)
{
    const struct application_op *a = *(const struct application_op *const *)left;
    const struct application_op *b = *(const struct application_op *const *)right;
    if (a->token != b->token) {
        return a->token < b->token ? -1 : 1;
    }
    return (a->line > b->line) - (a->line < b->line);
}

static int by_token_and_end(const void *left, const void *right)
{
    const struct application_op *a = *(const struct application_op *const *)left;
    const struct application_op *b = *(const struct application_op *const *)right;
    return a->token == b->token ? by_end(left, right) : by_token(left, right);
}

static void check_writers(struct checker *c, struct slice slice)
{
    uint32_t count;
    const struct application_op **grants = select_calls(slice, is_grant, by_token, &count);
    for (uint32_t i = 1; i < count; i++) {
        const bool same = grants[i]->token == grants[i - 1]->token;
        if (same && !(shares_token(grants[i]) && shares_token(grants[i - 1]))) {
            fail(c, "one-writer", grants[i - 1], grants[i],
                 "both were granted under the same token");
            break;
        }
    }
    free(grants);
}

static void check_released(struct checker *c, struct slice slice)
{
    uint32_t count;
    const struct application_op **calls =
        select_calls(slice, is_guarded_or_end, by_token_and_end, &count);
    const struct application_op *release = NULL; /* The first one of the last token. */
    for (uint32_t i = 0; i < count; i++) {
        const struct application_op *op = calls[i];
        const bool same = release != NULL && release->token == op->token;
        if (op->call == APPLICATION_RELEASE) {
            release = same ? release : op;
        } else if (same && release->end < op->start) {
            fail(c, "guarded", release, op, "a write succeeded after its lock was released");
            break;
        }
    }
    free(calls);
}

/* ------------------------------------------------------------------ overlap */

/* Why the two can't hold the lock at the same time; NULL: they can. */
static const char *conflict(const struct application_op *a, const struct application_op *b)
{
    return !a->shared || !b->shared ? "both assumed that they held it at the same time"
           : a->places != b->places ? "both assumed that they held it, with different places"
                                    : NULL;
}

static void check_overlap(struct checker *c, struct slice slice)
{
    const struct application_op **holders = /* Those that hold it when `op` begins. */
        alloc_zeroed(slice.count, sizeof(struct application_op *));
    uint32_t count = 0;
    const char *text = NULL;
    for (uint32_t i = 0; i < slice.count && text == NULL; i++) {
        const struct application_op *op = &slice.ops[i];
        if (!is_done(op, APPLICATION_HOLD)) {
            continue;
        }
        uint32_t kept = 0;
        for (uint32_t k = 0; k < count; k++) {
            if (holders[k]->end > op->start) {
                holders[kept++] = holders[k];
            }
        }
        count = kept;
        for (uint32_t k = 0; k < count && text == NULL; k++) {
            text = conflict(holders[k], op);
            if (text == NULL && op->places > 0 && k + 1 == op->places) {
                text = "more clients assumed that they held it at the same time than it has places";
            }
            if (text != NULL) {
                fail(c, "overlap", holders[k], op, text);
            }
        }
        holders[count++] = op;
    }
    free(holders);
}

/* ------------------------------------------------------------------ checker */

static void check_lock(struct checker *c, struct slice slice)
{
    check_tokens(c, slice, &grant_rule);
    check_writers(c, slice);
    check_tokens(c, slice, &access_rule);
    if (check_tokens(c, slice, &guard_rule)) {
        check_released(c, slice);
    }
    if (c->rules->overlap) {
        check_overlap(c, slice);
    }
}

static int by_text(const void *left, const void *right)
{
    return strcmp(*(const char *const *)left, *(const char *const *)right);
}

static uint32_t count_names(const struct application_op *ops, uint32_t count)
{
    size_t room = count;
    for (uint32_t i = 0; i < count; i++) {
        room += ops[i].parts_count;
    }
    const char **names = alloc_zeroed(room, sizeof(const char *));
    size_t used = 0;
    for (uint32_t i = 0; i < count; i++) {
        names[used++] = ops[i].name;
        for (uint32_t k = 0; k < ops[i].parts_count; k++) {
            names[used++] = ops[i].parts[k].name;
        }
    }
    qsort(names, used, sizeof(const char *), by_text);
    uint32_t different = used > 0;
    for (size_t i = 1; i < used; i++) {
        different += strcmp(names[i - 1], names[i]) != 0;
    }
    free(names);
    return different;
}

void application_check(struct application_op *ops, uint32_t count,
                       const struct application_rules *rules,
                       void (*report)(void *context,
                                      const struct application_violation *violation),
                       void *context, struct application_verdict *ret_verdict)
{
    *ret_verdict = (struct application_verdict){.names = count_names(ops, count)};
    struct checker checker = {
        .rules = rules, .report = report, .context = context, .verdict = ret_verdict};
    application_check_files(ops, count, rules->steps_max, report_stuck, &checker,
                            &ret_verdict->undecided);
    if (count > 0) {
        qsort(ops, count, sizeof *ops, by_name_and_start);
    }
    for (uint32_t first = 0, end; first < count; first = end) {
        for (end = first + 1; end < count && strcmp(ops[first].name, ops[end].name) == 0;) {
            end++;
        }
        check_lock(&checker, (struct slice){.ops = &ops[first], .count = end - first});
    }
}
