/* SPDX-License-Identifier: Apache-2.0
 *
 * endpoints.c -- see endpoints.h.
 */
#include "libclient/engine/endpoints.h"

#include "libclient/engine/address.h"

#include <assert.h>
#include <string.h>

enum {
    SHORT_PAUSES_MS = 1500, /* Pauses are short until a search has lasted this long. */
    SHORT_PAUSE_MS_MIN = 20,
    SHORT_PAUSE_MS_MAX = 50,
    PROBE_PAUSE_MS_MIN = 5,     /* First pause before the same replica is probed again. */
    PAUSE_MS_MAX = 1000,        /* Limit of the growing pauses. */
    IGNORE_HINTS_MS = 250,      /* How long hints to a failed address are ignored. */
    IGNORE_HINTS_DOUBLINGS = 2, /* How often that time doubles with further failures. */
    NOT_FOUND = ENGINE_ENDPOINTS_MAX,
};

/* Whether the address only works on its own host. */
static bool is_loopback(const char *address)
{
    static const char *const heads[] = {"127.", "localhost:", "[::1]:", "0.0.0.0:", "[::]:"};
    for (size_t i = 0; i < sizeof heads / sizeof heads[0]; i++) {
        if (strncmp(address, heads[i], strlen(heads[i])) == 0) {
            return true;
        }
    }
    return false;
}

/* ---------------------------------------------------------------- endpoints */

static uint32_t find(const struct endpoints *all, const char *address)
{
    for (uint32_t i = 0; i < all->count; i++) {
        if (strcmp(all->endpoints[i].address, address) == 0) {
            return i;
        }
    }
    return NOT_FOUND;
}

/* NOT_FOUND: the table is full. */
static uint32_t add(struct endpoints *all, const char address[ENGINE_ADDRESS_MAX], bool given)
{
    if (all->count == ENGINE_ENDPOINTS_MAX) {
        return NOT_FOUND;
    }
    struct endpoint *e = &all->endpoints[all->count];
    *e = (struct endpoint){.given = given};
    memcpy(e->address, address, sizeof e->address);
    return all->count++;
}

/* Cuts the next endpoint off a list.  False: there is none left. */
static bool next_given(const char **at, struct bytes *ret_text)
{
    if (**at == 0) {
        return false;
    }
    const size_t size = strcspn(*at, ",");
    *ret_text = address_trim((struct bytes){.chars = *at, .size = size});
    *at += size + ((*at)[size] == ',');
    return true;
}

bool endpoints_init(struct endpoints *all, const char *endpoints, bool only_given,
                    uint64_t seed)
{
    char address[ENGINE_ADDRESS_MAX] = "";
    *all = (struct endpoints){.only_given = only_given, .random_state = seed};
    for (struct bytes text; next_given(&endpoints, &text);) {
        if (text.size > 0 && (address_read(text, address) != NULL ||
                              (find(all, address) == NOT_FOUND &&
                               add(all, address, /* given= */ true) == NOT_FOUND))) {
            return false;
        }
    }
    if (all->count == 0) {
        return false;
    }
    /* Spreads clients with the same list over all endpoints. */
    all->current = all->round_at = (uint32_t)random_between(all, 0, all->count - 1);
    return true;
}

const char *endpoints_check(const char *endpoints, uint32_t *ret_number)
{
    char address[ENGINE_ADDRESS_MAX];
    struct endpoints all;
    const char *at = endpoints, *fault = NULL;
    *ret_number = 0;
    for (struct bytes text; fault == NULL && next_given(&at, &text);) {
        ++*ret_number;
        fault = text.size > 0 ? address_read(text, address) : NULL;
    }
    if (fault == NULL) {
        *ret_number = 0;
    }
    if (fault == NULL && !endpoints_init(&all, endpoints, /* only_given= */ false, 1)) {
        fault = all.count == 0 ? "there is none; HOST[:PORT] or unix:/PATH is expected"
                               : "there are more than 32";
    }
    return fault;
}

/* Finds the endpoint for an address that the current replica has returned, and adds it if
 * it is new.  NOT_FOUND: not usable from here, not to be learned, or the table is full. */
static uint32_t learn(struct endpoints *all, struct bytes text)
{
    char address[ENGINE_ADDRESS_MAX] = "";
    const char *current = endpoints_address(all);
    if (address_is_local(text) || endpoints_is_local(all) ||
        address_read(text, address) != NULL ||
        (is_loopback(address) && !is_loopback(current))) {
        return NOT_FOUND;
    }
    const uint32_t i = find(all, address);
    return i != NOT_FOUND || all->only_given ? i : add(all, address, /* given= */ false);
}

/* ------------------------------------------------------------------ members */

/* Marks the endpoints of a member as listed.  If its address has changed, its old learned
 * endpoints stay unlisted.  If its new address isn't usable from here, they are listed as
 * before. */
static void list_member(struct endpoints *all, const struct wire_member *member)
{
    const uint32_t at = learn(all, member->client);
    if (at != NOT_FOUND) {
        all->endpoints[at].member = member->id;
    }
    for (uint32_t i = 0; i < all->count; i++) {
        struct endpoint *e = &all->endpoints[i];
        e->listed |=
            e->member == member->id && (e->given || e->offered || i == at || at == NOT_FOUND);
    }
}

static void forget_unlisted(struct endpoints *all)
{
    const uint32_t current = all->current, round_at = all->round_at;
    uint32_t remaining = 0;
    for (uint32_t i = 0; i < all->count; i++) {
        const struct endpoint *e = &all->endpoints[i];
        if (e->given || e->offered || e->listed || i == current || i == round_at) {
            all->current = i == current ? remaining : all->current;
            all->round_at = i == round_at ? remaining : all->round_at;
            all->endpoints[remaining++] = *e;
        }
    }
    all->count = remaining;
}

void endpoints_offer(struct endpoints *all, const char *endpoints)
{
    for (uint32_t i = 0; i < all->count; i++) {
        all->endpoints[i].offered = false;
    }
    forget_unlisted(all);
    for (struct bytes text; next_given(&endpoints, &text);) {
        const uint32_t i = learn(all, text);
        if (i != NOT_FOUND) {
            all->endpoints[i].offered = true;
        }
    }
}

bool endpoints_name_local(const char *endpoints)
{
    for (struct bytes text; next_given(&endpoints, &text);) {
        if (address_is_local(text)) {
            return true;
        }
    }
    return false;
}

void endpoints_disown(struct endpoints *all)
{
    for (uint32_t i = 0; i < all->count; i++) {
        all->endpoints[i].offered = all->endpoints[i].given;
        all->endpoints[i].given = false;
    }
}

void endpoints_members(struct endpoints *all, const struct wire_status *status)
{
    struct endpoint *current = &all->endpoints[all->current];
    current->member = current->reached != 0 ? current->reached : status->replica;
    /* The master's list always counts.  If the cell was recovered, its slots start at 1
     * again. */
    if (status->members_count == 0 || (!status->serving && status->slot_applied < all->slot)) {
        return;
    }
    all->slot = status->slot_applied;
    for (uint32_t i = 0; i < all->count; i++) {
        all->endpoints[i].listed = false;
    }
    for (uint32_t i = 0; i < status->members_count; i++) {
        list_member(all, &status->members[i]);
    }
    forget_unlisted(all);
}

const char *endpoints_address(const struct endpoints *all)
{
    assert(all->current < all->count);
    return all->endpoints[all->current].address;
}

bool endpoints_is_local(const struct endpoints *all)
{
    const char *address = endpoints_address(all);
    return address_is_local((struct bytes){.chars = address, .size = strlen(address)});
}

/* ------------------------------------------------------------------- pauses */

/* SplitMix64 (Steele, Lea and Flood, OOPSLA 2014). */
uint64_t random_between(struct endpoints *all, uint64_t low, uint64_t high)
{
    assert(low <= high && high - low < UINT64_MAX);
    uint64_t z = (all->random_state += UINT64_C(0x9e3779b97f4a7c15));
    z = (z ^ (z >> 30)) * UINT64_C(0xbf58476d1ce4e5b9);
    z = (z ^ (z >> 27)) * UINT64_C(0x94d049bb133111eb);
    return low + (z ^ (z >> 31)) % (high - low + 1);
}

bool endpoints_is_late(const struct endpoints *all, uint64_t now_ms)
{
    return all->searching && now_ms - all->since_ms >= SHORT_PAUSES_MS;
}

uint64_t endpoints_pause(struct endpoints *all, uint64_t now_ms)
{
    if (now_ms - all->since_ms < SHORT_PAUSES_MS) {
        return random_between(all, SHORT_PAUSE_MS_MIN, SHORT_PAUSE_MS_MAX);
    }
    all->pauses++;
    const uint64_t pause =
        all->pauses >= 5 ? (uint64_t)PAUSE_MS_MAX : (uint64_t)SHORT_PAUSE_MS_MAX << all->pauses;
    return random_between(all, pause / 2, pause);
}

/* After a master has transferred its role, the new one serves within milliseconds.  So the
 * first pauses are very short.  After a longer search the usual pauses apply. */
uint64_t endpoints_probe_pause(struct endpoints *all, uint64_t now_ms)
{
    const uint64_t lasted_ms = now_ms - all->since_ms;
    if (lasted_ms >= SHORT_PAUSE_MS_MAX) {
        return endpoints_pause(all, now_ms);
    }
    const uint64_t pause_ms =
        lasted_ms > PROBE_PAUSE_MS_MIN ? lasted_ms : (uint64_t)PROBE_PAUSE_MS_MIN;
    return random_between(all, pause_ms / 2, pause_ms);
}

/* -------------------------------------------------------------------- search */

static void begin_round(struct endpoints *all)
{
    for (uint32_t i = 0; i < all->count; i++) {
        all->endpoints[i].tried = false;
    }
}

void endpoints_begin(struct endpoints *all, uint64_t now_ms)
{
    if (!all->searching) {
        all->searching = true;
        all->since_ms = now_ms;
        all->pauses = 0;
        all->round_at = all->current;
        begin_round(all);
    }
}

void endpoints_note_epoch(struct endpoints *all, uint64_t epoch)
{
    if (epoch > all->epoch) {
        all->epoch = epoch;
    }
}

void endpoints_found(struct endpoints *all, uint64_t epoch)
{
    endpoints_note_epoch(all, epoch);
    all->endpoints[all->current].failures = 0;
    all->searching = false;
    endpoints_forget_misfits(all);
}

/* Lower is tried first: endpoints that worked last time, and among these the members. */
static uint32_t rank(const struct endpoint *e)
{
    return (e->failures > 0 ? 2U : 0U) + (e->listed ? 0U : 1U);
}

static bool is_proven(const struct endpoint *e)
{
    return e->given || e->offered || e->reached != 0;
}

static bool is_skipped(const struct endpoints *all, const struct endpoint *e)
{
    return all->only_proven && !is_proven(e);
}

/* NOT_FOUND: the round is over. */
static uint32_t next_of_round(const struct endpoints *all)
{
    uint32_t best = NOT_FOUND;
    for (uint32_t step = 1; step <= all->count; step++) {
        const uint32_t i = (all->round_at + step) % all->count;
        const struct endpoint *e = &all->endpoints[i];
        if (!e->tried && !is_skipped(all, e) &&
            (best == NOT_FOUND || rank(e) < rank(&all->endpoints[best]))) {
            best = i;
        }
    }
    return best;
}

const char *endpoints_successor(const struct endpoints *all)
{
    const struct endpoint *current = &all->endpoints[all->current];
    const struct endpoint *best = NULL;
    for (uint32_t step = 1; step < all->count; step++) {
        const struct endpoint *e = &all->endpoints[(all->current + step) % all->count];
        const bool same = e->member != 0 && e->member == current->member;
        if (!same && !is_skipped(all, e) && (best == NULL || rank(e) < rank(best))) {
            best = e;
        }
    }
    return best != NULL ? best->address : NULL;
}

/* A replica may be known by its name and by its address.  Both fail together. */
static void note_failure(struct endpoints *all, uint64_t now_ms)
{
    const uint64_t member = all->endpoints[all->current].member;
    for (uint32_t i = 0; i < all->count; i++) {
        struct endpoint *e = &all->endpoints[i];
        if (i == all->current || (member != 0 && e->member == member)) {
            e->failures++;
            e->failed_ms = now_ms;
            e->failed_epoch = all->epoch;
        }
    }
}

void endpoints_set_misfit(struct endpoints *all, bool misfit)
{
    all->endpoints[all->current].misfit = misfit;
}

bool endpoints_all_misfit(const struct endpoints *all)
{
    for (uint32_t i = 0; i < all->count; i++) {
        if (!all->endpoints[i].misfit) {
            return false;
        }
    }
    return true;
}

bool endpoints_other_misfit(const struct endpoints *all)
{
    bool any = false;
    for (uint32_t i = 0; i < all->count; i++) {
        any = any || all->endpoints[i].misfit;
    }
    return any && !all->endpoints[all->current].misfit;
}

void endpoints_forget_misfits(struct endpoints *all)
{
    for (uint32_t i = 0; i < all->count; i++) {
        all->endpoints[i].misfit = false;
    }
}

uint64_t endpoints_next(struct endpoints *all, uint64_t now_ms, bool failed)
{
    endpoints_begin(all, now_ms);
    all->endpoints[all->round_at].tried = true;
    /* A doubtful endpoint got little time, so the round still tries it. */
    all->endpoints[all->current].tried |= !endpoints_is_doubtful(all);
    if (failed) {
        note_failure(all, now_ms);
    }
    uint32_t next = next_of_round(all);
    const bool is_over = next == NOT_FOUND;
    if (is_over) {
        begin_round(all);
        next = next_of_round(all);
        next = next != NOT_FOUND ? next : all->current; /* All are skipped. */
    }
    all->current = all->round_at = next;
    return is_over ? endpoints_pause(all, now_ms) : 0;
}

/* Whether the endpoint has failed since the newest known epoch began. */
static bool has_failed(const struct endpoints *all, const struct endpoint *e)
{
    return e->failures > 0 && e->failed_epoch >= all->epoch;
}

/* How long hints to a failed endpoint are ignored. */
static uint64_t ignore_hints_ms(const struct endpoint *e)
{
    const uint32_t repeated = e->failures - 1;
    const uint32_t doublings =
        repeated < IGNORE_HINTS_DOUBLINGS ? repeated : (uint32_t)IGNORE_HINTS_DOUBLINGS;
    return (uint64_t)IGNORE_HINTS_MS << doublings;
}

bool endpoints_hint(struct endpoints *all, uint64_t now_ms, struct bytes address)
{
    const uint32_t i = learn(all, address);
    if (i == NOT_FOUND || i == all->current) {
        return false;
    }
    const struct endpoint *e = &all->endpoints[i];
    if (has_failed(all, e) && now_ms - e->failed_ms < ignore_hints_ms(e)) {
        return false;
    }
    endpoints_begin(all, now_ms);
    all->current = i;
    return true;
}

bool endpoints_is_doubtful(const struct endpoints *all)
{
    return all->current != all->round_at && has_failed(all, &all->endpoints[all->current]);
}

/* -------------------------------------------------------------------- trials */

bool endpoints_is_proven(const struct endpoints *all)
{
    return is_proven(&all->endpoints[all->current]);
}

bool endpoints_is_given(const struct endpoints *all)
{
    return all->endpoints[all->current].given;
}

uint32_t endpoints_given_count(const struct endpoints *all)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < all->count; i++) {
        count += all->endpoints[i].given || all->endpoints[i].offered ? 1 : 0;
    }
    return count;
}

bool endpoints_note_reached(struct endpoints *all, uint64_t replica)
{
    struct endpoint *e = &all->endpoints[all->current];
    const bool differs = e->reached != 0 && e->reached != replica;
    e->reached = replica;
    return differs;
}

bool endpoints_is_current(const struct endpoints *all, struct bytes text)
{
    char address[ENGINE_ADDRESS_MAX] = "";
    return text.size > 0 && address_read(text, address) == NULL &&
           find(all, address) == all->current;
}

const struct endpoint *endpoints_find_other(struct endpoints *all, struct bytes address)
{
    const uint32_t i = learn(all, address);
    return i == NOT_FOUND || i == all->current ? NULL : &all->endpoints[i];
}

const struct endpoint *endpoints_find_lost(const struct endpoints *all, uint64_t replica)
{
    for (uint32_t i = 0; i < all->count; i++) {
        const struct endpoint *e = &all->endpoints[i];
        if (i != all->current && e->reached == replica && has_failed(all, e)) {
            return e;
        }
    }
    return NULL;
}

/* Lower is tried first; 0: the master isn't there.  The program may reach the master at an endpoint
 * that differs from the advertised one, such as a mapped port. */
static uint32_t trial_rank(const struct endpoint *e, bool is_advertised, uint64_t master)
{
    if (master != 0 && e->reached == master) {
        return 1;
    }
    if (is_advertised) {
        return 2;
    }
    return master != 0 && e->member == 0 && (e->given || e->offered) ? 3 : 0;
}

static uint32_t find_trial(struct endpoints *all, struct bytes address, uint64_t master)
{
    const uint32_t advertised = learn(all, address);
    uint32_t best = NOT_FOUND, best_rank = UINT32_MAX;
    for (uint32_t i = 0; i < all->count; i++) {
        const uint32_t place = trial_rank(&all->endpoints[i], i == advertised, master);
        if (i != all->current && !all->endpoints[i].trial_made && place != 0 && place < best_rank) {
            best = i;
            best_rank = place;
        }
    }
    return best;
}

bool endpoints_can_try(struct endpoints *all, struct bytes address, uint64_t master)
{
    return find_trial(all, address, master) != NOT_FOUND;
}

bool endpoints_try(struct endpoints *all, uint64_t now_ms, struct bytes address,
                   uint64_t master)
{
    const uint32_t best = find_trial(all, address, master);
    all->endpoints[all->current].trial_made = true;
    if (best == NOT_FOUND) {
        return false;
    }
    endpoints_begin(all, now_ms);
    all->round_at = all->current;
    all->current = best;
    all->endpoints[best].trial_made = true;
    return true;
}

void endpoints_end_trial(struct endpoints *all, uint64_t now_ms)
{
    struct endpoint *e = &all->endpoints[all->current];
    e->failures++;
    e->failed_ms = now_ms;
    e->failed_epoch = all->epoch;
    all->current = all->round_at;
}

void endpoints_forget_trials(struct endpoints *all)
{
    for (uint32_t i = 0; i < all->count; i++) {
        all->endpoints[i].trial_made = false;
    }
}
