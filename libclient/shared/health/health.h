/* SPDX-License-Identifier: Apache-2.0
 *
 * health.h -- what the status of a cell means, in words for its operator.
 *
 *     struct health health = {0};
 *     health_judge_replica(&health, status);
 *     printf("%s: %s\n", health_word(health.verdict), health.summary);
 *     for (uint32_t i = 0; i < health.count; i++) {
 *         // health.findings[i].replica, health.findings[i].text
 *     }
 *     health_free(&health);
 *
 * Nothing here does I/O.  `lockctl health` asks all replicas, and judges the cell.  A program
 * that has the status of only one replica judges what that replica knows: the master knows the
 * whole cell, any other only itself.
 */
#ifndef LIBCLIENT_SHARED_HEALTH_HEALTH_H
#define LIBCLIENT_SHARED_HEALTH_HEALTH_H

#include "libclient/shared/wire/wire.h"

enum {
    HEALTH_TEXT_MAX = 1024, /* Bytes of a summary or a finding, with its NUL. */
    /* A step in a group that has taken less time is in progress, and not a problem. */
    HEALTH_SETTLE_MS = 5000,
};

/* The first three verdicts are about the cell.  The others are about a replica or a client that
 * can't tell the cell's health. */
enum health_verdict {
    HEALTH_HEALTHY, /* The cell survives as many failures as its size allows. */
    /* The cell works, but survives fewer failures than its size allows, or refuses writes that
     * need space, or was restored and grants no locks or serves no names yet. */
    HEALTH_WEAK,
    HEALTH_DOWN,      /* No master serves, and nothing suggests that the client is at fault. */
    HEALTH_FORMING,   /* This replica awaits the others of a new cell. */
    HEALTH_FOLLOWER,  /* This replica follows a master, whose status has the details. */
    HEALTH_NO_MASTER, /* This replica knows no master that serves.  Others may. */
    HEALTH_UNKNOWN,   /* The client is refused or cut off, so the cell may be healthy. */
};

/* A problem, or a step that is under way. */
struct health_finding {
    uint64_t replica; /* `text` continues "replica N"; 0: it is a sentence about the cell. */
    uint32_t cell;    /* In a group's verdict: the index of the cell that it is about. */
    /* The offset in `text` of a command that helps, which extends to the end; 0: none. */
    size_t command;
    char text[HEALTH_TEXT_MAX];
};

/* Zero-initialise it before the first use, and free it with health_free().  Each
 * health_judge_*() overwrites the last result. */
struct health {
    enum health_verdict verdict;
    char summary[HEALTH_TEXT_MAX];
    struct health_finding *findings; /* malloc'ed. */
    uint32_t count, capacity;
    uint32_t group_count; /* In a cell's verdict: the first findings, which concern its group. */
    /* No replica has confirmed the verdict: it is HEALTH_UNKNOWN, or no replica has answered. */
    bool is_unconfirmed;
    bool failed; /* Findings are missing, because an allocation failed. */
};

/* An endpoint of the cell, and what came back from it. */
struct health_answer {
    const char *endpoint;
    /* NULL if the endpoint gave no answer, for the reason in `trouble`. */
    const struct wire_status *status;
    const char *trouble; /* Why there is no status, or why the status is withheld. */
    const char *advice;  /* The next step, as a continuation of `trouble`; may be NULL. */
    bool refused;       /* The replica runs, but it and the client don't accept each other. */
    bool unroutable;    /* The client's machine has no route to the endpoint. */
    bool duplicate; /* An earlier endpoint leads to the same replica. */
    bool foreign;   /* The replica and the master belong to different cells. */
    bool learned;   /* A replica has named the endpoint; the user hasn't given it. */
};

/* Judges the cell by the answers of all its endpoints.  `master` is the status of the replica
 * that serves as the master, or NULL if no master has answered. */
void health_judge_cell(struct health *h, const struct wire_status *master,
                       const struct health_answer *answers, size_t count);

/* Judges by the status of one replica, whatever its role. */
void health_judge_replica(struct health *h, const struct wire_status *status);

void health_free(struct health *h);

/* Prints a finding as one line without a newline, with the replica that it is about. */
enum { HEALTH_LINE_MAX = HEALTH_TEXT_MAX + sizeof "replica 18446744073709551615" };
void health_print_finding(const struct health_finding *finding, char ret_line[HEALTH_LINE_MAX]);

/* "healthy", "weak", "down", "forming", "follower", "no master" or "unknown". */
const char *health_word(enum health_verdict verdict);

/* Whether the replica has withheld its status.  A client without a principal gets only the
 * names, roles and members.  The version is then empty, `survives` is missing, and the counts
 * and slots are 0, whatever they really are. */
static inline bool health_is_withheld(const struct wire_status *status)
{
    return status->version.chars != NULL && status->version.size == 0;
}

/* Whether a recovery seems to have left the replica behind.  Takes NULL. */
static inline bool health_is_orphan(const struct wire_status *status)
{
    return status != NULL && status->orphaned.size > 0;
}

/* How many failures the cell's size allows.  Learners count, too: they will get a vote, and
 * until then the cell is weaker than intended.  Read replicas don't. */
uint64_t health_allowed_failures(const struct wire_status *master);

uint64_t health_count_voters(const struct wire_status *master);
uint64_t health_count_read_replicas(const struct wire_status *master);

/* Whether the master has had no contact with a member for long enough to report it as down. */
bool health_is_silent(const struct wire_status *master, const struct wire_member *m);

#endif
