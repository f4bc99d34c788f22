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

#include "libclient/shared/deadlock/stuck.h"
#include "tools/lockctl/commands/locks/claims.h"
#include "tools/lockctl/commands/tree/batch.h"
#include "tools/lockctl/os/clock.h"
#include "tools/lockctl/output/json_members.h"
#include "tools/lockctl/output/json_memory.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { PAUSE_MS = 5 };

struct listed_claim {
    const char *name; /* The name of the lock. */
    const struct lockd_claim *claim;
    uint32_t lock; /* The lock's index, from 0. */
};

struct party_name {
    const char *id, *label;
};

/* The claims of all locks for which sessions wait. */
struct claim_list {
    struct claim_reader reader; /* Owns the claims. */
    struct listed_claim *rows;
    size_t count, capacity;
    uint32_t locks_count;
};

struct deadlocks {
    struct listed_claim *claims; /* Those that are in both lists, in the order of the second. */
    struct party_claim *rows;    /* One for each of them. */
    size_t count;
    struct party *parties;
    struct party_name *names; /* One for each party. */
    size_t parties_count;
};

static bool claim_waits(const struct lockd_claim *claim)
{
    return !claim->held && !claim->delayed;
}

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
    d->claims = batch_allocate((second->count + 1) * sizeof *d->claims);
    d->rows = batch_allocate((second->count + 1) * sizeof *d->rows);
    if (first->count == 0) {
        return;
    }
    qsort(first->rows, first->count, sizeof *first->rows, compare_claims);
    for (const struct listed_claim *row = second->rows; row < second->rows + second->count; row++) {
        if (bsearch(row, first->rows, first->count, sizeof *first->rows, compare_claims) != NULL) {
            d->claims[d->count] = *row;
            d->rows[d->count++] =
                (struct party_claim){.lock = row->lock,
                                     .places = row->claim->places,
                                     .held = row->claim->held,
                                     .waits = waits(row),
                                     .exclusive = row->claim->mode == LOCKD_EXCLUSIVE};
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
    d->names = batch_allocate((d->count + 1) * sizeof *d->names);
    for (size_t i = 0; i < d->count; i++) {
        sorted[i] = &d->claims[i];
    }
    qsort((void *)sorted, d->count, sizeof *sorted, compare_sessions);
    for (size_t i = 0; i < d->count; i++) {
        if (i == 0 || compare_sessions(&sorted[i - 1], &sorted[i]) != 0) {
            d->names[d->parties_count++] = (struct party_name){.id = sorted[i]->claim->session,
                                                               .label = sorted[i]->claim->label};
        }
        d->rows[sorted[i] - d->claims].party = &d->parties[d->parties_count - 1];
    }
    free((void *)sorted);
}

static int compare_ids(const void *id, const void *name)
{
    return strcmp(id, ((const struct party_name *)name)->id);
}

/* Links each session to the `lockctl lock` in whose CMD it runs, which its label names.  That
 * outer session isn't among the parties if it holds nothing that others want. */
static void find_outer(struct deadlocks *d)
{
    for (size_t i = 0; i < d->parties_count; i++) {
        const char *within = strstr(d->names[i].label, LABEL_WITHIN);
        const struct party_name *outer =
            within == NULL ? NULL
                           : bsearch(within + strlen(LABEL_WITHIN), d->names, d->parties_count,
                                     sizeof *d->names, compare_ids);
        d->parties[i].outer = outer == NULL ? NULL : &d->parties[outer - d->names];
    }
}

/* ------------------------------------------------------------------ output */

static void print_party(const struct deadlocks *d, const struct party *party)
{
    const struct party_name *own = &d->names[party - d->parties];
    const struct party_name *next = &d->names[stuck_next_party(party) - d->parties];
    char since[32];
    if (party->wait == NULL) {
        printf("  session %s (%s) is waiting for its CMD, which has the session %s\n", own->id,
               own->label, next->id);
        return;
    }
    const struct listed_claim *wait = &d->claims[party->wait - d->rows];
    time_text(wait->claim->since_ms, since);
    printf("  session %s (%s) has been waiting since %s for %s, which ", own->id, own->label, since,
           wait->name);
    if (next == own) {
        printf("it holds itself");
    } else {
        printf("session %s %s", next->id,
               party->blocker->held ? "holds" : "is also waiting for, and will get first");
    }
    if (wait->claim->places > 1) {
        printf("; all its %u places are taken by waiting sessions", wait->claim->places);
    }
    putchar('\n');
}

static json_t *party_json(const struct deadlocks *d, const struct party *party)
{
    const struct party_name *own = &d->names[party - d->parties];
    const struct party_name *next = &d->names[stuck_next_party(party) - d->parties];
    json_t *object = json_object();
    set_text(object, "session", own->id);
    set_text(object, "label", own->label);
    if (party->wait == NULL) {
        set_text(object, "inner", next->id);
        return object;
    }
    const struct listed_claim *wait = &d->claims[party->wait - d->rows];
    set_text(object, "waits_for", wait->name);
    set_text(object, "mode", mode_text(wait->claim->mode));
    set_number(object, "since_ms", wait->claim->since_ms);
    set_text(object, party->blocker->held ? "held_by" : "behind", next->id);
    return object;
}

static void print_cycle(const struct lockctl *ctl, const struct deadlocks *d,
                        const struct party *party, size_t length)
{
    if (ctl->output == OUTPUT_JSON) {
        json_t *object = json_object(), *sessions = json_array();
        for (size_t i = 0; i < length; i++, party = stuck_next_party(party)) {
            json_array_append_new(sessions, party_json(d, party));
        }
        json_object_set_new(object, "deadlock", sessions);
        print_line(object);
        return;
    }
    printf("deadlock of %zu session%s:\n", length, length == 1 ? "" : "s");
    for (size_t i = 0; i < length; i++, party = stuck_next_party(party)) {
        print_party(d, party);
    }
}

static void print_cycles(const struct lockctl *ctl, const struct deadlocks *d, size_t stuck)
{
    size_t in_cycles = 0, cursor = 0, length = 0;
    for (const struct party *first;
         (first = stuck_next_cycle(d->parties, d->parties_count, &cursor, &length)) != NULL;) {
        print_cycle(ctl, d, first, length);
        in_cycles += length;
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
        size_t stuck = 0;
        if (!stuck_find(d.rows, d.count, d.parties, d.parties_count, &stuck)) {
            (void)batch_require(/* memory= */ NULL);
        }
        print_cycles(ctl, &d, stuck);
        if (stuck == 0 && ctl->output != OUTPUT_JSON) {
            printf("there is no deadlock\n");
        }
        code = stuck > 0 ? EXIT_CONFLICT : EXIT_DONE;
    }
    free(d.claims);
    free(d.rows);
    free(d.names);
    free(d.parties);
    free_list(&first);
    free_list(&second);
    return code;
}
