/* SPDX-License-Identifier: Apache-2.0
 *
 * cell.h -- the history of the workload for one cell, in the format of lockcheck(1).
 */
#ifndef TESTS_PROCESS_CHAOS_CELL_H
#define TESTS_PROCESS_CHAOS_CELL_H

#include "tests/process/chaos/client/client.h"

enum {
    VALUE_SIZE = 64,
    MEMBERS_SIZE = LINE_SIZE - 100,
    CALL_MS = 5000, /* Many faults last longer, so some calls time out. */
};

struct file {
    bool there;
    uint64_t generation;
    char value[VALUE_SIZE];
};

/* Call before a change; `members` are its JSON members without times and outcome.  Returns the
 * time. */
uint64_t record_start(struct worker *w, const char *members);
void record_outcome(struct worker *w, uint64_t start, const char *members, const char *outcome);
/* For "acquire", "hold" and "release". */
void record_lock(const char *op, const char *members, uint64_t start, uint64_t end);

/* Ends the process after an error that no fault explains. */
void check_usage(enum lockd_rc rc, const char *what);

/* The file's value in JSON. */
const char *quoted(char out[VALUE_SIZE + 2], const struct file *file);
void new_value(struct worker *w, struct file *file);

#endif
