/* SPDX-License-Identifier: Apache-2.0
 *
 * no_master.c -- judges a cell without the master's status: is it down, or is that unknown?
 *
 * Monitors page on "down", so "unknown" needs evidence that the fault is on the client's side.
 * But `lockd recover` splits a cell that still serves, so only the replicas' own reports lead to
 * that advice.
 */
#include "libclient/shared/health/internal.h"

#include <inttypes.h>
#include <string.h>

/* What the answers show. */
struct evidence {
    uint32_t answered; /* Replicas, each counted once. */
    uint32_t forming;  /* Replicas of a new cell that has never served. */
    uint32_t intact;   /* Voters that have answered, and still have their store. */
    uint32_t voters;   /* Voters in the longest list of members. */
    uint32_t voters_answered;
    bool has_route; /* To any endpoint. */
    bool has_orphan; /* Orphans are in none of the counts, because they aren't members. */
    /* A replica that follows a master which hasn't answered; or NULL. */
    const struct wire_status *follower;
    /* The first endpoint that refused the client; or NULL. */
    const struct health_answer *refusal;
};

static bool has_answered(uint64_t replica, const struct health_answer *answers, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (answers[i].status != NULL && answers[i].status->replica == replica) {
            return true;
        }
    }
    return false;
}

static bool is_voter(const struct wire_status *status)
{
    for (uint32_t i = 0; i < status->members_count; i++) {
        if (status->members[i].id == status->replica) {
            return !status->members[i].learner;
        }
    }
    return false;
}

/* How long ago the replica had a message from the master that it names. */
static uint64_t silence_ms(const struct wire_status *status)
{
    for (uint32_t i = 0; i < status->members_count; i++) {
        if (status->members[i].id == status->master) {
            return status->members[i].heard_ms_ago;
        }
    }
    return 0;
}

/* A read replica of release 0.4.0 names its last master forever. */
static bool follows_master(const struct wire_status *status)
{
    return status->master != 0 && (is_voter(status) || silence_ms(status) < SILENT_MS);
}

/* Whether the endpoint is the port of a replica that has answered at its local socket. */
static bool has_answered_elsewhere(const char *endpoint, const struct health_answer *answers,
                                   size_t count)
{
    for (size_t i = 0; i < count; i++) {
        const struct wire_status *status = answers[i].status;
        for (uint32_t j = 0; status != NULL && j < status->members_count; j++) {
            const struct wire_member *m = &status->members[j];
            if (m->id == status->replica && m->client.size == strlen(endpoint) &&
                memcmp(m->client.chars, endpoint, m->client.size) == 0) {
                return true;
            }
        }
    }
    return false;
}

static struct evidence gather(const struct health_answer *answers, size_t count)
{
    struct evidence e = {.answered = 0};
    for (size_t i = 0; i < count; i++) {
        const struct wire_status *status = answers[i].status;
        if (answers[i].refused && e.refusal == NULL &&
            !has_answered_elsewhere(answers[i].endpoint, answers, count)) {
            e.refusal = &answers[i];
        }
        e.has_route = e.has_route || !answers[i].unroutable;
        e.has_orphan = e.has_orphan || health_is_orphan(status);
        if (status == NULL || answers[i].duplicate || health_is_orphan(status)) {
            continue;
        }
        const uint32_t voters = (uint32_t)health_count_voters(status);
        e.answered++;
        e.forming += wire_is_forming(status) || health_is(status->cell_id, HEALTH_NO_CELL_ID);
        e.intact += is_voter(status) && !wire_is_forming(status) && !status->stateless;
        e.voters = voters > e.voters ? voters : e.voters;
        e.voters_answered += is_voter(status);
        if (follows_master(status) && !has_answered(status->master, answers, count)) {
            e.follower = status;
        }
    }
    return e;
}

/* Whether the voters that haven't answered are enough to serve by themselves. */
static bool others_may_serve(const struct evidence *e)
{
    return e->answered == 0 || 2 * e->voters_answered < e->voters;
}

static const char *advice_of(const struct health_answer *answer)
{
    return answer->advice != NULL ? answer->advice : "";
}

static void judge(struct health *h, const struct evidence *e, const struct health_answer *first)
{
    if (e->follower != NULL && e->refusal == NULL && silence_ms(e->follower) >= STALLED_MS) {
        health_begin(h, HEALTH_UNKNOWN,
                     "the master, replica %" PRIu64 ", has been silent for %.1f s, and is replaced "
                     "when its lease ends; ask again in a few seconds",
                     e->follower->master, (double)silence_ms(e->follower) / 1000);
    } else if (e->follower != NULL) {
        const struct bytes address = e->follower->master_address;
        health_begin(h, HEALTH_UNKNOWN,
                     "replica %" PRIu64 " follows a master, replica %" PRIu64
                     "%s%.*s, but this client %s; ask with other options or from another "
                     "machine, or at the master's local socket",
                     e->follower->replica, e->follower->master, address.size > 0 ? " at " : "",
                     health_width(address), address.size > 0 ? address.chars : "",
                     e->refusal != NULL ? "is refused" : "can't reach it");
    } else if (e->refusal != NULL && others_may_serve(e)) {
        health_begin(h, HEALTH_UNKNOWN,
                     "the cell may be healthy, but this client is refused at %s: %s%s",
                     e->refusal->endpoint, e->refusal->trouble, advice_of(e->refusal));
    } else if (!e->has_route) {
        health_begin(h, HEALTH_UNKNOWN,
                     "the cell may be healthy, but this machine has no route to any endpoint, or "
                     "no name service; check the endpoints and its network, or ask from another "
                     "machine");
    } else if (e->answered == 0) {
        health_begin(h, HEALTH_DOWN,
                     "no replica answers this client; check on the replicas' machines whether "
                     "they are running; if so, the cell may still serve: check the endpoints and "
                     "the network%s",
                     advice_of(first));
        h->is_unconfirmed = true;
    } else if (e->forming == e->answered) {
        health_begin(h, HEALTH_DOWN,
                     "the cell is new, and serves once all its replicas run; if they all run, "
                     "their logs show why they refuse or can't reach each other");
    } else if (2 * e->intact > e->voters) {
        health_begin(h, HEALTH_DOWN,
                     "no master serves, although a majority of the voters is running; if that "
                     "lasts longer than an election, start any replica that is down, and look in "
                     "the logs for why they can't reach each other");
    } else {
        health_begin(h, HEALTH_DOWN,
                     "no master serves, so a majority isn't connected, or an election is under "
                     "way; start the replicas that are down; only if the disks of a majority "
                     "are gone, see%s: lockd recover",
                     e->has_orphan ? ", for a replica that isn't orphaned" : "");
        if (others_may_serve(e)) {
            health_add(h, 0,
                       "only %" PRIu32 " of %" PRIu32 " voters answered; if the others are "
                       "just cut off from here, they may still serve: check on their machines",
                       e->voters_answered, e->voters);
        }
    }
}

void health_judge_without_master(struct health *h, const struct wire_status *master,
                                 const struct health_answer *answers, size_t count)
{
    for (size_t i = 0; i < count && master != NULL; i++) {
        if (answers[i].status == master) {
            health_begin(h, HEALTH_UNKNOWN,
                         "replica %" PRIu64 " serves as the master, but withholds its status: "
                         "%s%s",
                         master->replica, answers[i].trouble != NULL ? answers[i].trouble : "",
                         advice_of(&answers[i]));
            return;
        }
    }
    const struct evidence e = gather(answers, count);
    judge(h, &e, &answers[0]);
    for (size_t i = 0; i < count; i++) {
        const struct health_answer *answer = &answers[i];
        if (answer->status == NULL) {
            const bool advises = answer == e.refusal && e.follower != NULL;
            health_add(h, 0, "%s: %s%s", answer->endpoint, answer->trouble,
                       advises ? advice_of(answer) : "");
        } else if (!answer->duplicate) {
            health_add(h, answer->status->replica, "answers, as %.*s",
                       health_width(answer->status->role), answer->status->role.chars);
            health_add_state(h, answer->status);
        }
    }
}
