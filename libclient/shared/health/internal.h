/* SPDX-License-Identifier: Apache-2.0
 *
 * internal.h -- what the sources of libclient/shared/health/ share.
 */
#ifndef LIBCLIENT_SHARED_HEALTH_INTERNAL_H
#define LIBCLIENT_SHARED_HEALTH_INTERNAL_H

#include "libclient/shared/health/group.h"

#include <string.h>

/* Thresholds for findings.  None of them affects the verdict of a cell that has a master. */
enum {
    SILENT_MS = 3000,     /* Members send several messages a second. */
    NOT_COUNTED_MS = 500, /* The default master lease: `survives` leaves out members that have
                           * been silent for longer. */
    STALLED_MS = 900,     /* A master that has been silent for this long doesn't serve. */
    BEHIND_SLOTS = 1000,
    DISK_MS = 500,
    /* A coordinator gives up after 2 s, and a fail-over takes about one more. */
    RESERVED_MS = 5000,
    /* An announced move waits for the next KeepAlive of each holder. */
    ANNOUNCED_MS = 30000,
};

#define HEALTH_NO_CELL_ID "0000000000000000" /* Until a replica has joined a cell that serves. */

/* Starts a result: sets the verdict and the summary, and clears the findings. */
__attribute__((format(printf, 3, 4))) void
health_begin(struct health *h, enum health_verdict verdict, const char *format, ...);

/* Adds a finding about a replica, or about the cell if `replica` is 0. */
__attribute__((format(printf, 3, 4))) void health_add(struct health *h, uint64_t replica,
                                                      const char *format, ...);

/* Adds a finding about the cell that ends with a command. */
void health_add_command(struct health *h, const char *text, const char *command);

/* Records that the last finding ends with a command, which follows the text `before`. */
void health_note_command(struct health *h, const char *before);

/* member.c: health_add_member() adds all findings about the cell's part in its group, and each
 * of the others one kind.  A result tells whether there was such a finding. */
void health_add_member(struct health *h, const struct wire_status *master);
bool health_add_membership(struct health *h, const struct wire_status *master);
void health_add_seal(struct health *h);
bool health_add_move(struct health *h, const struct wire_status *master);
bool health_add_reservation(struct health *h, const struct wire_status *master);
void health_add_link(struct health *h, const struct wire_status *master,
                     const struct wire_group_link *link);
void health_add_unlinked(struct health *h);

/* Returns true if another cell refuses this master, or a stranger answers in its place.  The cell
 * then can't learn that it was given up. */
bool health_is_shut_out(const struct wire_status *master);

/* Judges a cell whose master has `group_waiting`. */
void health_judge_waiting(struct health *h, const struct wire_status *master);

/* A clause for any advice to stop a cell; empty if the cell has no znodes. */
struct health_znodes {
    char text[96];
};

struct health_znodes health_describe_znodes(const struct wire_status *status);

/* health_add_progress() adds findings about a member's disk, memory and vote.
 * health_add_state() adds what only the replica itself reports: its state and its warnings. */
void health_add_progress(struct health *h, const struct wire_member *m);
void health_add_state(struct health *h, const struct wire_status *status);

/* budgets.c: adds the replica's budgets that are nearly used up, and users without any right. */
void health_add_budgets(struct health *h, const struct wire_status *status);

/* revocations.c: these add a finding if a replica may admit certificates that the other replicas
 * refuse, and if a cell may admit certificates that the other cells refuse. */
void health_add_revocations(struct health *h, const struct wire_status *status,
                            const struct health_answer *answers, size_t count);
void health_add_group_revocations(struct health *h, const struct health_group *group,
                                  const struct wire_status *master);

/* orphan.c: health_judge_orphans() gives the verdict if the user's endpoints lead to an orphan, and
 * to no cell that has continued without it.  Otherwise it does nothing, and returns false.
 * health_add_orphan() adds the cause and the next step. */
bool health_judge_orphans(struct health *h, const struct wire_status *master,
                          const struct health_answer *answers, size_t count);
void health_begin_orphan(struct health *h, enum health_verdict verdict,
                         const struct wire_status *orphan);
void health_add_orphan(struct health *h, const struct wire_status *orphan);

/* health_judge_cell() if `master` is NULL, or has withheld its status. */
void health_judge_without_master(struct health *h, const struct wire_status *master,
                                 const struct health_answer *answers, size_t count);

/* Returns the precision with which to print the text by "%.*s".  A longer text would be
 * truncated anyway. */
static inline int health_width(struct bytes text)
{
    return text.size < HEALTH_TEXT_MAX ? (int)text.size : HEALTH_TEXT_MAX;
}

static inline bool health_same_text(struct bytes a, struct bytes b)
{
    return a.size == b.size && (a.size == 0 || memcmp(a.chars, b.chars, a.size) == 0);
}

static inline bool health_is(struct bytes text, const char *word)
{
    return health_same_text(text, (struct bytes){.chars = word, .size = strlen(word)});
}

static inline bool health_link_works(const struct wire_group_link *link)
{
    return health_is(link->state, "up");
}

#endif
