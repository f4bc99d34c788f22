/* SPDX-License-Identifier: Apache-2.0
 *
 * internal.h -- what the sources of libclient/shared/health/ share.
 */
#ifndef LIBCLIENT_SHARED_HEALTH_INTERNAL_H
#define LIBCLIENT_SHARED_HEALTH_INTERNAL_H

#include "libclient/shared/health/health.h"

/* Thresholds for findings.  None of them affects the verdict. */
enum {
    SILENT_MS = 3000,     /* Members send several messages a second. */
    NOT_COUNTED_MS = 500, /* The default master lease: `survives` leaves out members that have
                           * been silent for longer. */
    BEHIND_SLOTS = 1000,
    DISK_MS = 500,
    /* A coordinator gives up after 2 s, and a fail-over takes about one more. */
    RESERVED_MS = 5000,
};

/* Starts a result: sets the verdict and the summary, and clears the findings. */
__attribute__((format(printf, 3, 4))) void
health_begin(struct health *h, enum health_verdict verdict, const char *format, ...);

/* Adds a finding about a replica, or about the cell if `replica` is 0. */
__attribute__((format(printf, 3, 4))) void health_add(struct health *h, uint64_t replica,
                                                      const char *format, ...);

/* Adds a finding about the cell that ends with a command. */
void health_add_command(struct health *h, const char *text, const char *command);

/* health_add_progress() adds findings about a member's disk, memory and vote.
 * health_add_state() adds what only the replica itself reports: its state and its warnings. */
void health_add_progress(struct health *h, const struct wire_member *m);
void health_add_state(struct health *h, const struct wire_status *status);

/* health_judge_cell() if `master` is NULL, or has withheld its status. */
void health_judge_without_master(struct health *h, const struct wire_status *master,
                                 const struct health_answer *answers, size_t count);

/* Returns the precision with which to print the text by "%.*s".  A longer text would be
 * truncated anyway. */
static inline int health_width(struct wire_text text)
{
    return text.size < HEALTH_TEXT_MAX ? (int)text.size : HEALTH_TEXT_MAX;
}

#endif
