/* SPDX-License-Identifier: Apache-2.0
 *
 * deadlock.c -- see deadlock.h.
 *
 * The cell lists locks in pages, which come from different moments.  So a cycle in a single
 * list may never have existed: A may have released one lock before B asked for the other.
 * Therefore this file reads the complete list twice in a row, and uses only the claims that are
 * in both lists.  A claim that ends doesn't come back: the next holding has a different token,
 * and the next wait a different time.  So each claim in both lists lasted from some moment of
 * the first list to some moment of the second, and all of them existed together between the two
 * lists.  The pause between them covers a wait that ends and begins again within the same
 * millisecond.
 *
 * From a stuck session, following the waits leads into a cycle.
 */
#include "tools/lockctl/commands/locks/deadlock.h"

#include "tools/lockctl/commands/locks/claims.h"
#include "tools/lockctl/commands/locks/stuck.h"
#include "tools/lockctl/commands/tree/batch.h"
#include "tools/lockctl/os/clock.h"
#include "tools/lockctl/output/json_members.h"
#include "tools/lockctl/output/json_memory.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { PAUSE_MS = 5 };

#define NONE SIZE_MAX

/* The claims of all locks for which sessions wait. */
struct claim_list {
    struct claim_reader reader; /* Owns the claims. */
    struct listed_claim *rows;
    size_t count, capacity, locks_count;
};

struct deadlocks {
    struct listed_claim
        *rows; /* The claims that are in both lists, in the order of the second. */
    size_t count;
    struct party *parties;
    size_t parties_count;
};

static bool waits(const struct listed_claim *row)
{
    return claim_waits(row->claim);
}

/* ------------------------------------------------------------- both lists */

static void add_lock(void *context, const struct lockd_claims *lock)
{
    struct claim_list *list = context;
    /* Without a waiter, a lock blocks no session.  Waiters are the last claims. */
    if (lock->count == 0 || !claim_waits(&lock->claims[lock->count - 1])) {
        return;
    }
    if (list->count + lock->count > list->capacity) {
        list->capacity = 2 * (list->count + lock->count);
        list->rows = batch_require(realloc(list->rows, list->capacity * sizeof *list->rows));
    }
    for (size_t i = 0; i < lock->count; i++) {
        list->rows[list->count++] = (struct listed_claim){
            .name = lock->name, .claim = &lock->claims[i], .lock = list->locks_count};
    }
    list->locks_count++;
}

static enum exit_code read_list(const struct lockctl *ctl, struct claim_list *list)
{
    list->reader =
        (struct claim_reader){.ctl = ctl, .visit = add_lock, .context = list, .keeps = true};
    return claims_read(&list->reader, /* name= */ NULL);
}

static void free_list(struct claim_list *list)
{
    claims_free(&list->reader);
    free(list->rows);
}

static int compare_numbers(uint64_t a, uint64_t b)
{
    return a < b ? -1 : a > b;
}

/* Orders claims.  Two claims are equal if they are the same claim, seen twice. */
static int compare_claims(const void *a, const void *b)
{
    const struct listed_claim *x = a, *y = b;
    int order = strcmp(x->claim->session, y->claim->session);
    order = order != 0 ? order : strcmp(x->name, y->name);
    order = order != 0 ? order : compare_numbers(waits(x), waits(y));
    order = order != 0 ? order : compare_numbers(x->claim->token, y->claim->token);
    return order != 0 || !waits(x) ? order
                                   : compare_numbers(x->claim->since_ms, y->claim->since_ms);
}

/* Copies the claims of the second list that the first one has, too. */
static void join_lists(struct deadlocks *d, struct claim_list *first,
                       const struct claim_list *second)
{
    d->rows = batch_allocate((second->count + 1) * sizeof *d->rows);
    if (first->count == 0) {
        return;
    }
    qsort(first->rows, first->count, sizeof *first->rows, compare_claims);
    for (size_t i = 0; i < second->count; i++) {
        if (bsearch(&second->rows[i], first->rows, first->count, sizeof *first->rows,
                    compare_claims) != NULL) {
            d->rows[d->count++] = second->rows[i];
        }
    }
}

static int compare_sessions(const void *a, const void *b)
{
    const struct listed_claim *x = *(struct listed_claim *const *)a,
                              *y = *(struct listed_claim *const *)b;
    return strcmp(x->claim->session, y->claim->session);
}

/* Makes a party of each session, in the order of their ids. */
static void find_parties(struct deadlocks *d)
{
    struct listed_claim **sorted = batch_allocate((d->count + 1) * sizeof *sorted);
    d->parties = batch_allocate((d->count + 1) * sizeof *d->parties);
    for (size_t i = 0; i < d->count; i++) {
        sorted[i] = &d->rows[i];
    }
    qsort((void *)sorted, d->count, sizeof *sorted, compare_sessions);
    for (size_t i = 0; i < d->count; i++) {
        if (i == 0 || compare_sessions(&sorted[i - 1], &sorted[i]) != 0) {
            d->parties[d->parties_count++] = (struct party){.id = sorted[i]->claim->session,
                                                            .label = sorted[i]->claim->label};
        }
        sorted[i]->party = &d->parties[d->parties_count - 1];
    }
    free((void *)sorted);
}

static int compare_ids(const void *id, const void *party)
{
    return strcmp(id, ((const struct party *)party)->id);
}

/* Links each session to the `lockctl lock` in whose CMD it runs, which its label names.  That
 * outer session isn't among the parties if it holds nothing that others want. */
static void find_outer(struct deadlocks *d)
{
    for (size_t i = 0; i < d->parties_count; i++) {
        const char *within = strstr(d->parties[i].label, LABEL_WITHIN);
        if (within != NULL) {
            d->parties[i].outer = bsearch(within + strlen(LABEL_WITHIN), d->parties,
                                          d->parties_count, sizeof *d->parties, compare_ids);
        }
    }
}

/* ------------------------------------------------------------------ output */

static struct party *next_party(const struct party *party)
{
    return party->wait != NULL ? party->blocker->party : party->inner;
}

static void print_party(const struct party *party)
{
    const struct listed_claim *wait = party->wait, *blocker = party->blocker;
    const struct party *next = next_party(party);
    char since[32];
    if (wait == NULL) {
        printf("  session %s (%s) is waiting for its CMD, which has the session %s\n", party->id,
               party->label, next->id);
        return;
    }
    time_text(wait->claim->since_ms, since);
    printf("  session %s (%s) has been waiting since %s for %s, "
           "which ", party->id, party->label, since,
           wait->name);
    if (next == party) {
        printf("it holds itself");
    } else {
        printf("session %s %s", next->id,
               blocker->claim->held ? "holds" : "is also waiting for, and will get first");
    }
    if (wait->claim->places > 1) {
        printf("; all its %u places are taken by waiting sessions", wait->claim->places);
    }
    putchar('\n');
}

static json_t *party_json(const struct party *party)
{
    json_t *object = json_object();
    set_text(object, "session", party->id);
    set_text(object, "label", party->label);
    if (party->wait == NULL) {
        set_text(object, "inner", party->inner->id);
        return object;
    }
    set_text(object, "waits_for", party->wait->name);
    set_text(object, "mode", mode_text(party->wait->claim->mode));
    set_number(object, "since_ms", party->wait->claim->since_ms);
    set_text(object, party->blocker->claim->held ? "held_by" : "behind", next_party(party)->id);
    return object;
}

static void print_cycle(const struct lockctl *ctl, const struct party *first)
{
    const struct party *party = first;
    size_t count = 0;
    do {
        count++;
        party = next_party(party);
    } while (party != first);
    if (ctl->output == OUTPUT_JSON) {
        json_t *object = json_object(), *sessions = json_array();
        do {
            json_array_append_new(sessions, party_json(party));
            party = next_party(party);
        } while (party != first);
        json_object_set_new(object, "deadlock", sessions);
        print_line(object);
        return;
    }
    printf("deadlock of %zu session%s:\n", count, count == 1 ? "" : "s");
    do {
        print_party(party);
        party = next_party(party);
    } while (party != first);
}

/* Prints each cycle once.  Walks from each stuck session until it meets a session that was seen
 * before.  If a walk meets itself, that session is in a new cycle. */
static void print_cycles(const struct lockctl *ctl, const struct deadlocks *d, size_t stuck)
{
    size_t in_cycles = 0;
    for (size_t i = 0; i < d->parties_count; i++) {
        struct party *party = &d->parties[i];
        while (party->stuck && party->seen == 0) {
            party->seen = i + 1;
            party = next_party(party);
        }
        if (!party->stuck || party->seen != i + 1) {
            continue;
        }
        print_cycle(ctl, party);
        const struct party *first = party;
        do {
            in_cycles++;
            party->seen = NONE;
            party = next_party(party);
        } while (party != first);
    }
    if (ctl->output != OUTPUT_JSON && stuck > in_cycles) {
        printf("%zu more session%s for these\n", stuck - in_cycles,
               stuck - in_cycles == 1 ? " waits" : "s wait");
    }
}

enum exit_code deadlock_print(const struct lockctl *ctl)
{
    struct claim_list first = {.count = 0}, second = {.count = 0};
    struct deadlocks d = {.count = 0};
    json_require_memory();
    enum exit_code code = read_list(ctl, &first);
    if (code == EXIT_DONE) {
        clock_sleep_ms(PAUSE_MS);
        code = read_list(ctl, &second);
    }
    if (code == EXIT_DONE) {
        join_lists(&d, &first, &second);
        find_parties(&d);
        find_outer(&d);
        const size_t stuck = stuck_find(d.rows, d.count, d.parties, d.parties_count);
        print_cycles(ctl, &d, stuck);
        if (stuck == 0 && ctl->output != OUTPUT_JSON) {
            printf("there is no deadlock\n");
        }
        code = stuck > 0 ? EXIT_CONFLICT : EXIT_DONE;
    }
    free(d.rows);
    free(d.parties);
    free_list(&first);
    free_list(&second);
    return code;
}
