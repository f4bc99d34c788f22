/* SPDX-License-Identifier: Apache-2.0
 *
 * stretch.c -- longer leases while the master is loaded.
 *
 * If a master receives too many KeepAlives, or its turns come late, it grants longer leases.
 * Then each session sends fewer KeepAlives (Chubby, 2.8 and 4).  The next master must wait for
 * the longest lease that may have been granted.  So the ceiling for leases is replicated:
 *
 *     busy:   propose a higher ceiling --> chosen --> grant leases up to it
 *     quiet:  grant shorter leases --> all longer ones have run out --> propose a lower ceiling
 *
 * A session that asked for less than the default always gets the lease that it asked for,
 * because its failure must be detected soon.
 */
#include "lockd/core/commands/stretch.h"

#include "lockd/core/base/core.h"

#include "paxos/base/pure.h"

/* The load of the master, and the leases that it grants because of it. */
struct stretch {
    uint64_t second_ms;  /* When the second began for which load is counted. */
    uint32_t answered;   /* KeepAlives answered in this second, but not early ones. */
    uint32_t late;       /* Turns in this second that came much too late. */
    uint32_t granted_ms; /* Longest lease granted now.  It is below the ceiling while that is
                          * being lowered. */
    uint64_t longer_ms;  /* Until then a lease longer than `granted_ms` may run. */
    uint64_t busy_ms;    /* When the load last justified `granted_ms`. */
    uint64_t settled_ms; /* By then each session has received a lease of `granted_ms`. */
    bool raise;          /* Propose a higher ceiling. */
    bool proposed;       /* A new ceiling is proposed and not yet applied. */
};

enum {
    SECOND_MS = 1000,
    LATE_MS = 100,  /* A turn that comes this much later than requested counts as late. */
    LATE_TURNS = 3, /* So many late turns in a second show that the master is loaded. */
};

/* The ceiling changes by one step at a time.  0: leases are not stretched. */
static const uint32_t ceilings[] = {0, 24000, 48000, 60000};
enum { CEILINGS = sizeof ceilings / sizeof *ceilings };

static_assert(LEASE_SESSION_MS_DEFAULT == 12000 && LEASE_SESSION_MS_MAX == 60000,
              "the ceilings are twice and four times the default, and the maximum");

static uint32_t next_above(uint32_t ceiling_ms)
{
    uint32_t at = 0;
    while (at + 1 < CEILINGS && ceilings[at] <= ceiling_ms) {
        at++;
    }
    return ceilings[at];
}

static uint32_t next_below(uint32_t ceiling_ms)
{
    uint32_t at = CEILINGS - 1;
    while (at > 0 && ceilings[at] >= ceiling_ms) {
        at--;
    }
    return ceilings[at];
}

void stretch_begin(struct service *s)
{
    const uint32_t ceiling_ms = lease_stretch_ms(s->state);
    *s->stretch = (struct stretch){
        .second_ms = s->now_ms,
        .granted_ms = ceiling_ms,
        .longer_ms = s->now_ms + ceiling_ms, /* The previous master may just have granted it. */
        .busy_ms = s->now_ms,
        .settled_ms = s->now_ms,
    };
}

void stretch_late(struct service *s, uint64_t late_ms)
{
    s->stretch->late += late_ms >= LATE_MS;
}

/* --------------------------------------------------------------------- load */

/* How many KeepAlives would have been answered in this second if leases were one step shorter.
 */
static uint64_t answered_below(const struct stretch *st)
{
    const uint32_t below_ms = next_below(st->granted_ms);
    const uint64_t from_ms = st->granted_ms == 0 ? LEASE_SESSION_MS_DEFAULT : st->granted_ms;
    const uint64_t to_ms = below_ms == 0 ? LEASE_SESSION_MS_DEFAULT : below_ms;
    return st->answered * from_ms / to_ms;
}

static void judge_second(struct service *s)
{
    struct stretch *st = s->stretch;
    const uint32_t busy = s->config.keepalives_busy;
    const uint32_t ceiling_ms = lease_stretch_ms(s->state);
    const bool late = st->late >= LATE_TURNS;
    if (busy != 0 && (late || answered_below(st) >= busy / 2)) {
        st->busy_ms = s->now_ms;
    }
    if (busy != 0 && (late || st->answered >= busy)) {
        st->granted_ms = ceiling_ms; /* Don't lower the ceiling any longer. */
        st->raise = s->now_ms >= st->settled_ms && next_above(ceiling_ms) > ceiling_ms;
    } else if (st->granted_ms == ceiling_ms && s->now_ms >= st->busy_ms + ceiling_ms) {
        st->granted_ms = next_below(ceiling_ms);
        st->busy_ms = s->now_ms;
    }
}

/* While a new ceiling is under way, the load has no effect. */
static void update_second(struct service *s)
{
    struct stretch *st = s->stretch;
    if (s->now_ms < st->second_ms + SECOND_MS) {
        return;
    }
    if (!st->proposed) {
        judge_second(s);
    }
    st->second_ms = s->now_ms;
    st->answered = 0;
    st->late = 0;
}

uint32_t stretch_grant(struct service *s, uint32_t lease_ms, uint64_t left_ms)
{
    struct stretch *st = s->stretch;
    update_second(s);
    const uint32_t longest_ms = lease_granted_ms_max(s->state, lease_ms);
    const uint32_t granted_ms = st->granted_ms < longest_ms ? st->granted_ms : longest_ms;
    /* Longer leases wouldn't slow down a client that sends KeepAlives far too early.  If those
     * counted, its flood would delay the expiry of other sessions. */
    const uint32_t whole_ms = granted_ms > lease_ms ? granted_ms : lease_ms;
    st->answered += left_ms <= whole_ms - whole_ms / 8;
    if (granted_ms <= lease_ms) {
        return lease_ms;
    }
    if (st->granted_ms == lease_stretch_ms(s->state)) {
        st->longer_ms = s->now_ms + granted_ms;
    }
    return granted_ms;
}

/* ------------------------------------------------------------------- ceiling */

bool stretch_due(struct service *s, struct lease_command *ret_command)
{
    struct stretch *st = s->stretch;
    update_second(s);
    const uint32_t ceiling_ms = lease_stretch_ms(s->state);
    const bool lower = st->granted_ms < ceiling_ms && s->now_ms >= st->longer_ms;
    if (st->proposed || (!st->raise && !lower)) {
        return false;
    }
    *ret_command = (struct lease_command){
        .type = LEASE_CMD_STRETCH,
        .epoch = s->epoch,
        .stretch_ms = st->raise ? next_above(ceiling_ms) : st->granted_ms,
    };
    st->raise = false;
    st->proposed = true;
    return true;
}

void stretch_applied(struct service *s, enum lease_rc rc)
{
    struct stretch *st = s->stretch;
    if (rc != LEASE_OK) {
        return; /* Proposed in an earlier mastership. */
    }
    st->proposed = false;
    st->granted_ms = lease_stretch_ms(s->state);
    st->busy_ms = s->now_ms;
    st->settled_ms = s->now_ms + st->granted_ms / 3;
}

uint64_t stretch_wake_ms(const struct service *s)
{
    const struct stretch *st = s->stretch;
    if (st->proposed || (!st->raise && lease_stretch_ms(s->state) == 0)) {
        return UINT64_MAX;
    }
    return st->raise ? s->now_ms : st->second_ms + SECOND_MS;
}

void stretch_init(struct service *s)
{
    s->stretch = module_new(s, sizeof *s->stretch);
}

void stretch_free(struct service *s)
{
    module_free(s, s->stretch, sizeof *s->stretch);
}
