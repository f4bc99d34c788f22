/* SPDX-License-Identifier: Apache-2.0
 *
 * countdowns.c -- lets times to live and lock-delays continue in a migration's destination cell.
 *
 * The replicated state doesn't record how long a lock-delay has run, and records the age of a file
 * only to within many seconds.  So the stored payload has safe but loose values, and a directory
 * that moved often enough would keep its files and lock-delays forever.
 *
 * The source's master has the exact deadlines in its keeper, and writes them into each piece that
 * it returns for GROUP_READ.  The destination's replicas all get that copy through their log.  Each
 * value was true at some time after GROUP_FREEZE, so pieces from different masters may be mixed,
 * and nothing ends early.  Only the time from GROUP_READ to GROUP_TAKE isn't counted.
 */
#include "lease/group/internal.h"
#include "lease/keeper.h"
#include "lease/state/timer.h"
#include "paxos/base/min_max.h"
#include "paxos/base/pure.h"

/* The keeper counts whole milliseconds, so it may be ahead by this much. */
enum { ROUNDING_MS = 1 };

static void update_timer(const struct lease_state *l, const struct keeper *k, uint64_t now_ms,
                         const struct countdown *countdown, uint8_t *field)
{
    const struct node *node = node_find_instance(l, countdown->instance);
    if (node == NULL || !node->timed) {
        return;
    }
    const uint64_t ttl_ms = timer_of(l, node)->ttl_ms;
    const uint64_t left_ms =
        node->expired ? 0 : keeper_timer_left_ms(k, countdown->instance, now_ms);
    if (left_ms < ttl_ms) {
        struct writer w = writer_over(field, countdown_size(countdown));
        write_u64(&w, ttl_ms - left_ms - ROUNDING_MS);
    }
}

static void update_delay(const struct keeper *k, uint64_t now_ms,
                         const struct countdown *countdown, uint8_t *field)
{
    struct reader r = reader_over(bytes_of(field, countdown_size(countdown)));
    const uint64_t delay_ms = read_u32(&r);
    const uint64_t left_ms = keeper_delay_rest_ms(k, countdown->instance, countdown->claim, now_ms);
    struct writer w = writer_over(field, countdown_size(countdown));
    write_u32(&w, (uint32_t)min_of(delay_ms, left_ms + ROUNDING_MS));
}

void lease_group_update_piece(const struct lease_state *l, const struct keeper *k, uint64_t now_ms,
                              uint64_t index, uint8_t *data)
{
    const struct migration *migration = &l->group->outgoing;
    if (migration->phase != GROUP_PENDING) {
        return; /* The keeper's deadlines have ended with the handover. */
    }
    const struct piece *piece = piece_find(l, migration->number, index);
    for (uint32_t i = 0; i < piece->countdowns_count; i++) {
        const struct countdown countdown = piece_countdown(piece, i);
        if (countdown.claim == 0) {
            update_timer(l, k, now_ms, &countdown, data + countdown.offset);
        } else {
            update_delay(k, now_ms, &countdown, data + countdown.offset);
        }
    }
}
