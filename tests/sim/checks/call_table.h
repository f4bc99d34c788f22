/* SPDX-License-Identifier: Apache-2.0
 *
 * call_table.h -- counts calls by their outcome and by the faults around them.
 *
 * Each call of the client library and each operation of a plain client is counted when it
 * ends.  It counts once for each class of faults that was active within the last second, or
 * under "none".  An empty cell means that the run did not test this case.  Cells that can't
 * be filled are printed with the reason.
 */
#ifndef TESTS_SIM_CHECKS_CALL_TABLE_H
#define TESTS_SIM_CHECKS_CALL_TABLE_H

#include "tests/sim/world/world.h"

#define TABLE_CALL_MAP(X)                                                                      \
    X(SESSION_OPEN, "session open")                                                            \
    X(SESSION_CLOSE, "session close")                                                          \
    X(ACQUIRE, "acquire")                                                                      \
    X(CAMPAIGN, "campaign")                                                                    \
    X(RELEASE, "release")                                                                      \
    X(PROCLAIM, "proclaim")                                                                    \
    X(CHECK, "check a sequencer")                                                              \
    X(OPEN, "open a handle")                                                                   \
    X(CLOSE, "close a handle")                                                                 \
    X(HANDLE_READ, "read by handle")                                                           \
    X(HANDLE_PUT, "put by handle")                                                             \
    X(HANDLE_DELETE, "delete by handle")                                                       \
    X(WATCH, "watch")                                                                          \
    X(NAMES, "create, delete, list locks")                                                     \
    X(SESSION_PUT, "put in a session")                                                         \
    X(SESSION_GET, "get in a session")                                                         \
    X(READ, "read at any level")                                                               \
    X(WRITE, "write with options")                                                             \
    X(COMMIT, "commit a transaction")                                                          \
    X(RIGHTS, "set ACLs")                                                                      \
    X(PUT, "put")                                                                              \
    X(CREATE, "create")                                                                        \
    X(DELETE, "delete")                                                                        \
    X(GET, "get")                                                                              \
    X(STAT, "stat")                                                                            \
    X(LIST, "list")

enum table_call {
#define TABLE_ENUM(name, text) TABLE_##name,
    TABLE_CALL_MAP(TABLE_ENUM)
#undef TABLE_ENUM
        TABLE_CALLS
};

enum table_outcome {
    TABLE_OK,
    TABLE_REFUSED, /* Certainly not executed: refused, or no master was found. */
    TABLE_UNKNOWN,
    TABLE_OUTCOMES,
};

enum table_class {
    TABLE_NETWORK,
    TABLE_PROCESS,
    TABLE_TIME,
    TABLE_DISK,
    TABLE_NONE,
    TABLE_CLASSES,
};

enum { TABLE_CELLS = TABLE_CALLS * TABLE_OUTCOMES * TABLE_CLASSES };

/* By table_cell(); counted in this process since table_reset(). */
extern uint32_t table_counts[TABLE_CELLS];

static inline uint32_t table_cell(enum table_call call, enum table_outcome outcome,
                                  enum table_class class)
{
    return ((uint32_t)call * TABLE_OUTCOMES + (uint32_t)outcome) * TABLE_CLASSES +
           (uint32_t) class;
}

void table_reset(void);

/* A fault begins.  Its class counts as active for a second. */
void table_fault_begun(const struct world *w, enum fault fault);
void table_class_active(const struct world *w, enum table_class class);

void table_ended(const struct world *w, enum table_call call, enum table_outcome outcome);

/* Prints the counts as a Markdown table.  Returns how many cells are empty, apart from those
 * that can't be filled. */
uint32_t table_print(const uint64_t counts[TABLE_CELLS]);

#endif
