/* SPDX-License-Identifier: Apache-2.0
 *
 * precedence.c -- keeps spans from starving each other, or ordinary requests.
 *
 * A conflict is refused at once, so a request with many names might never find them all free.
 * Therefore a master counts the refusals of each request.  After a few, the request has a rank:
 * the time of its first refusal.  Each cell keeps the names of its best-ranked request free for
 * a moment, by refusing other spans there.  All cells compare the same ranks, so the oldest
 * request wins everywhere.  Nothing waits, and nothing here concerns safety.
 */
#include "lockd/core/twophase/internal.h"

#include "lockd/core/group.h"

#include "paxos/base/pure.h"

enum {
    RANKED_REFUSALS = 4,     /* In a row, after which a request has a rank. */
    STREAK_MS = 1000,        /* After this time without a refusal, counting begins anew. */
    STREAK_PLACES = 8,       /* In the table, of which a streak may take one. */
    FAVOUR_MS = 100,         /* How long names are kept free after the last attempt. */
    RETRY_CONFLICT_MS = 2,   /* The first backoff, and that of a request with precedence. */
    RETRY_OUTRANKED_MS = 16, /* The backoff doubles up to this. */
};

uint64_t precedence_key(const struct service *s, uint64_t client,
                        const struct lease_command *command)
{
    const struct bytes what =
        lease_command_has_parts(command) ? lease_whole_parts(command) : command->path;
    return table_hash_pair(s, client, table_hash_path(s, what));
}

/* ------------------------------------------------------------------ streaks */

static bool goes_on(const struct service *s, const struct streak *streak)
{
    return streak->count > 0 && s->now_ms - streak->last_ms < STREAK_MS;
}

static bool is_streak_of(const struct service *s, const struct streak *streak, uint64_t key)
{
    return goes_on(s, streak) && streak->rank.key == key;
}

/* The streak of this key, or else the place for it: a free one, or that of the youngest streak.
 * With only one place, two requests could displace each other for ever, and get no rank. */
static struct streak *place_of(const struct service *s, uint64_t key)
{
    struct streak *place = &s->spans->streaks[key % SPAN_STREAKS];
    for (uint32_t i = 0; i < STREAK_PLACES; i++) {
        struct streak *streak = &s->spans->streaks[(key + i) % SPAN_STREAKS];
        if (is_streak_of(s, streak, key)) {
            return streak;
        }
        if (goes_on(s, place) &&
            (!goes_on(s, streak) || streak->rank.since_ms > place->rank.since_ms)) {
            place = streak;
        }
    }
    return place;
}

struct span_rank precedence_rank(const struct service *s, uint64_t key)
{
    const struct streak *streak = place_of(s, key);
    return is_streak_of(s, streak, key) && streak->count >= RANKED_REFUSALS
               ? streak->rank
               : (struct span_rank){.key = key};
}

void precedence_served(struct service *s, uint64_t key)
{
    struct spans *all = s->spans;
    struct streak *streak = place_of(s, key);
    if (streak->rank.key == key) {
        streak->count = 0;
    }
    if (all->favourite.rank.key == key) {
        all->favourite.until_ms = 0;
    }
}

void precedence_refuse(struct service *s, uint64_t key, enum lease_pause pause,
                       struct service_reply *reply)
{
    group_direct_pause(s, pause, reply);
    /* Names that are kept free for a request that can't succeed would only block others. */
    if (pause != LEASE_PAUSE_RESERVED && pause != LEASE_PAUSE_OUTRANKED) {
        precedence_served(s, key);
        return;
    }
    struct streak *streak = place_of(s, key);
    if (!is_streak_of(s, streak, key)) {
        *streak = (struct streak){.rank = {.since_ms = s->wall_ms + 2, .key = key}};
    }
    streak->count += streak->count < RANKED_REFUSALS;
    streak->last_ms = s->now_ms;
    s->spans->streaks_until_ms = s->now_ms + STREAK_MS;
    reply->retry_ms = pause == LEASE_PAUSE_OUTRANKED ? RETRY_OUTRANKED_MS
                      : streak->count == RANKED_REFUSALS
                          ? RETRY_CONFLICT_MS
                          : (uint64_t)RETRY_CONFLICT_MS << (streak->count - 1);
}

/* ---------------------------------------------------------------- favourite */

static bool outranks(struct span_rank a, struct span_rank b)
{
    return a.since_ms != 0 &&
           (a.since_ms != b.since_ms ? a.since_ms < b.since_ms : a.key < b.key);
}

static bool is_in_the_way(const struct favourite *favourite, const struct span_name *name)
{
    const struct span_name *kept = (const void *)favourite->names.data;
    for (uint32_t i = 0; i < favourite->count; i++) {
        if ((name->use != SPAN_READS || kept[i].use != SPAN_READS) &&
            (lease_is_at_or_below(name->path, kept[i].path) ||
             lease_is_at_or_below(kept[i].path, name->path))) {
            return true;
        }
    }
    return false;
}

static void favour(struct service *s, struct span_rank rank, const struct span_name *names,
                   uint32_t count)
{
    struct favourite *favourite = &s->spans->favourite;
    size_t size = count * sizeof *names;
    for (uint32_t i = 0; i < count; i++) {
        size += names[i].path.size;
    }
    struct writer w = owned_begin(s, &favourite->names, size);
    struct span_name *kept = (void *)write_reserve(&w, count * sizeof *names);
    for (uint32_t i = 0; i < count; i++) {
        kept[i] = names[i];
        kept[i].path.data = w.data + w.size;
        write_raw(&w, names[i].path.data, names[i].path.size);
    }
    favourite->rank = rank;
    favourite->count = count;
    favourite->until_ms = s->now_ms + FAVOUR_MS;
}

bool precedence_admits(struct service *s, struct span_rank rank, const struct span_name *names,
                       uint32_t count)
{
    const struct favourite *favourite = &s->spans->favourite;
    if (s->now_ms < favourite->until_ms && favourite->rank.key != rank.key &&
        !outranks(rank, favourite->rank)) {
        uint32_t i = 0;
        while (i < count && !is_in_the_way(favourite, &names[i])) {
            i++;
        }
        return i == count;
    }
    if (rank.since_ms != 0 && count > 0) {
        favour(s, rank, names, count);
    }
    return true;
}

bool precedence_admits_command(struct service *s, struct span_rank rank,
                               const struct lease_command *command)
{
    struct span_name names[SPAN_NAMES_MAX];
    return (rank.since_ms == 0 && s->now_ms >= s->spans->favourite.until_ms) ||
           precedence_admits(s, rank, names, lease_names_of(command, names));
}
