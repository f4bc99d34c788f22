/* SPDX-License-Identifier: Apache-2.0
 *
 * The search for stuck sessions agrees with its definition, on random queues.
 */
#include "libclient/shared/deadlock/stuck.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { PARTIES = 7, LOCKS = 4, ROWS_MAX = LOCKS * 8 };

struct world {
    struct party parties[PARTIES];
    struct party_claim rows[ROWS_MAX];
    size_t count;
    uint64_t seed;
};

static uint32_t draw(struct world *w, uint32_t bound)
{
    w->seed = w->seed * 6364136223846793005u + 1442695040888963407u;
    return (uint32_t)(w->seed >> 33) % bound;
}

static void add_lock(struct world *w, uint32_t lock)
{
    const uint32_t places = draw(w, 4) == 0 ? 1 + draw(w, 3) : 0;
    const bool shared = places > 0 || draw(w, 2) == 0;
    const uint32_t holders = places > 0 ? places : shared ? draw(w, 4) : 1;
    const uint32_t count = holders + 1 + draw(w, 3);
    for (uint32_t i = 0; i < count; i++) {
        const bool delayed = i < holders && draw(w, 8) == 0;
        const bool is_shared = i < holders || places > 0 ? shared : draw(w, 2) == 0;
        w->rows[w->count++] = (struct party_claim){.party = &w->parties[draw(w, PARTIES)],
                                                   .lock = lock,
                                                   .places = places,
                                                   .held = i < holders && !delayed,
                                                   .waits = i >= holders,
                                                   .exclusive = !is_shared};
    }
}

static bool is_ahead(const struct party_claim *row, const struct party_claim *wait)
{
    const bool excludes = row->exclusive || wait->exclusive;
    return row < wait && row->lock == wait->lock &&
           (row->held
                ? excludes || wait->places > 0
                : excludes && row->waits && row->party != wait->party);
}

static bool has_reason(const struct world *w, const bool stuck[PARTIES], size_t party)
{
    bool found = false;
    for (size_t i = 0; i < PARTIES; i++) {
        found |= stuck[i] && w->parties[i].outer == &w->parties[party];
    }
    for (const struct party_claim *wait = w->rows; wait < w->rows + w->count; wait++) {
        uint64_t ahead = 0;
        for (const struct party_claim *row = w->rows; row < wait; row++) {
            ahead += is_ahead(row, wait) && stuck[row->party - w->parties];
        }
        found |= wait->party == &w->parties[party] && wait->waits && ahead > 0 &&
                 ahead >= wait->places;
    }
    return found;
}

static void agrees_with_the_definition(void **state)
{
    size_t worlds[2] = {0};
    (void)state;
    for (uint64_t seed = 1; seed <= 5000; seed++) {
        struct world w = {.seed = seed};
        bool stuck[PARTIES];
        for (uint32_t lock = 0, locks = 1 + draw(&w, LOCKS); lock < locks; lock++) {
            add_lock(&w, lock);
        }
        for (size_t i = 0; i < PARTIES; i++) {
            w.parties[i].outer = i > 0 && draw(&w, 6) == 0 ? &w.parties[i - 1] : NULL;
            stuck[i] = true;
        }
        for (size_t i = 0; i < (size_t)PARTIES * PARTIES; i++) {
            stuck[i % PARTIES] = has_reason(&w, stuck, i % PARTIES);
        }
        size_t count = 0;
        assert_true(stuck_find(w.rows, w.count, w.parties, PARTIES, &count));
        worlds[count > 0]++;
        for (size_t i = 0; i < PARTIES; i++) {
            const struct party *p = &w.parties[i];
            assert_int_equal(p->stuck, stuck[i]);
            assert_true(!p->stuck || (p->wait != NULL ? is_ahead(p->blocker, p->wait) &&
                                                            p->blocker->party->stuck
                                                      : p->inner->stuck));
        }
    }
    assert_true(worlds[0] > 500 && worlds[1] > 500);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(agrees_with_the_definition)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
