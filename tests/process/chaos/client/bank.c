/* SPDX-License-Identifier: Apache-2.0
 *
 * bank.c -- the chaos client's transactions between cells: transfers and audits.
 *
 * Each directory is an account, and its `counter` the balance.  A transfer also creates a
 * numbered receipt in the `log` of each of its accounts.  So the receipts show afterwards
 * whether it was executed everywhere, and only once, even if its client was killed.
 */
#include "tests/process/chaos/client/client.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    LEGS_MAX = 3, /* Accounts of a transfer. */
    ACQUIRE_MS = 100,
};

struct leg {
    int directory;
    int amount;
    char name[NAME_SIZE], receipt[NAME_SIZE], balance[24];
};

struct transfer {
    char id[48];
    struct leg legs[LEGS_MAX];
    size_t count;
    struct lockd_condition conditions[LEGS_MAX + 1];
    struct lockd_op then[2 * LEGS_MAX]; /* The balance and the receipt of each leg. */
};

/* Different accounts, and amounts whose sum is 0. */
static void draw_legs(struct worker *w, struct transfer *t)
{
    int directory = draw(w, w->directories), sum = 0;
    snprintf(t->id, sizeof(t->id), "%d.%d.%" PRIu64, w->process, w->number, ++w->written);
    t->count = 2 + (size_t)draw(w, LEGS_MAX - 1);
    for (size_t i = 0; i < t->count; i++) {
        t->legs[i].directory = directory;
        t->legs[i].amount = i + 1 < t->count ? 1 + draw(w, 50) : -sum;
        sum += t->legs[i].amount;
        directory = (directory + 1 + draw(w, w->directories / LEGS_MAX)) % w->directories;
    }
}

/* Reads a balance, and records its generation.  NULL: that failed. */
static struct lockd_answer *read_balance(struct worker *w, const struct leg *leg)
{
    const struct lockd_read_options options = {.size = sizeof(options),
                                               .session = w->caches ? w->session : NULL};
    struct lockd_answer *answer = NULL;
    const uint64_t start = now();
    const enum lockd_rc rc = lockd_get(w->client, leg->name, &options, TIMEOUT_MS, &answer);
    record("balance", leg->directory, start, now(), rc, "-",
           rc == LOCKD_OK ? answer->stat.generation : 0);
    if (rc != LOCKD_OK) {
        lockd_answer_free(answer);
        return NULL;
    }
    return answer;
}

static bool prepare_leg(struct worker *w, struct transfer *t, size_t i)
{
    struct leg *leg = &t->legs[i];
    char node[80];
    name_in(leg->name, leg->directory, "counter");
    struct lockd_answer *answer = read_balance(w, leg);
    if (answer == NULL) {
        return false;
    }
    snprintf(leg->balance, sizeof(leg->balance), "%ld",
             strtol(answer->content, NULL, 10) + leg->amount);
    snprintf(node, sizeof(node), "log/%s_%zu_%d_", t->id, t->count, leg->amount);
    t->conditions[i] = (struct lockd_condition){.size = sizeof(t->conditions[i]),
                                                .test = LOCKD_IF_GENERATION,
                                                .name = leg->name,
                                                .number = answer->stat.generation};
    t->then[2 * i] = (struct lockd_op){.size = sizeof(t->then[0]),
                                       .type = LOCKD_PUT,
                                       .name = leg->name,
                                       .content = leg->balance,
                                       .content_size = strlen(leg->balance)};
    t->then[2 * i + 1] = (struct lockd_op){.size = sizeof(t->then[0]),
                                           .type = LOCKD_CREATE,
                                           .name = name_in(leg->receipt, leg->directory, node),
                                           .sequential = true};
    lockd_answer_free(answer);
    return true;
}

/* `lock` is a further condition; NULL: none. */
static void transfer_under(struct worker *w, const struct lockd_lock *lock)
{
    struct transfer t = {.count = 0};
    draw_legs(w, &t);
    for (size_t i = 0; i < t.count; i++) {
        if (!prepare_leg(w, &t, i)) {
            return;
        }
    }
    t.conditions[t.count] = (struct lockd_condition){
        .size = sizeof(t.conditions[0]), .test = LOCKD_IF_LOCK, .lock = lock};
    const struct lockd_txn txn = {.size = sizeof(txn),
                                  .conditions = t.conditions,
                                  .conditions_count = t.count + (lock != NULL),
                                  .then = t.then,
                                  .then_count = 2 * t.count};
    struct lockd_answer *answer = NULL;
    const uint64_t start = now();
    const enum lockd_rc rc = lockd_commit(w->client, w->session, &txn, TIMEOUT_MS, &answer);
    const uint64_t end = now();
    const bool executed = rc == LOCKD_OK && answer->succeeded;
    record(lock != NULL ? "guarded" : "transfer", t.legs[0].directory, start, end, rc, t.id,
           executed);
    if (rc != LOCKD_OK && answer != NULL) {
        fprintf(stderr, "%" PRIu64 " transfer %s: %s\n", end, t.id, answer->detail);
    }
    for (size_t i = 0; executed && i < t.count; i++) {
        record("booked", t.legs[i].directory, start, end, rc, t.id,
               answer->results[2 * i]->stat.generation);
    }
    lockd_answer_free(answer);
    if (executed) {
        /* Other cells than the coordinator may apply the transfer only after the answer. */
        lockd_answer_free(read_balance(w, &t.legs[draw(w, (int)t.count)]));
    }
}

void transfer(struct worker *w)
{
    if (has_session(w, w->lease_ms, w->caches)) {
        transfer_under(w, /* lock= */ NULL);
        rest(w, 40);
    }
}

void transfer_cached(struct worker *w)
{
    w->caches = true;
    transfer(w);
}

/* The lock may be in any cell. */
void transfer_guarded(struct worker *w)
{
    char name[NAME_SIZE];
    const struct lockd_lock_options options = {.size = sizeof(options), .create = true};
    struct lockd_lock *lock = NULL;
    if (!has_session(w, w->lease_ms, /* cache= */ false)) {
        return;
    }
    if (lockd_acquire(w->session, name_in(name, draw(w, w->directories), "guard"), &options,
                      ACQUIRE_MS, &lock) == LOCKD_OK) {
        transfer_under(w, lock);
        lockd_release(lock, TIMEOUT_MS);
    }
    lockd_lock_free(lock);
    rest(w, 40);
}

void audit(struct worker *w)
{
    static char names[DIRECTORIES_MAX][NAME_SIZE]; /* A process has one auditor. */
    static struct lockd_op gets[DIRECTORIES_MAX];
    for (int i = 0; i < w->directories; i++) {
        gets[i] = (struct lockd_op){.size = sizeof(gets[i]),
                                    .type = LOCKD_GET,
                                    .name = name_in(names[i], i, "counter")};
    }
    const struct lockd_txn txn = {
        .size = sizeof(txn), .then = gets, .then_count = (size_t)w->directories};
    struct lockd_answer *answer = NULL;
    const uint64_t start = now();
    const enum lockd_rc rc =
        lockd_commit(w->client, /* session= */ NULL, &txn, TIMEOUT_MS, &answer);
    long sum = 0;
    for (size_t i = 0; rc == LOCKD_OK && i < answer->results_count; i++) {
        sum += strtol(answer->results[i]->content, NULL, 10);
    }
    record("audit", 0, start, now(), rc, "-", (uint64_t)sum);
    lockd_answer_free(answer);
    rest(w, 600);
}
