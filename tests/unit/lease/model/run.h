/* SPDX-License-Identifier: Apache-2.0
 *
 * run.h -- a *run* applies a random log to the state machine and to the model of tools/check/, and
 * fails where they differ.
 *
 *     test_model.c       the table of workloads
 *     next_*.c           generators, which choose the next command by looking at the model
 *     run.c              entries, epochs, checkpoints, restarts and restores
 *     compare_command.c  what one command returns and reports
 *     compare_state.c    what queries return
 */
#ifndef TESTS_UNIT_LEASE_MODEL_RUN_H
#define TESTS_UNIT_LEASE_MODEL_RUN_H

#include "tests/unit/lease/txn_commands.h"

#include "paxos/base/rng.h"
#include "tools/check/model.h"

enum { PATHS_MAX = 20, CLIENTS_MAX = 7, SESSIONS_MAX = 1024, CLAIMS_MAX = 24, ROWS_MAX = 2500 };

/* Runs count each result code, and these situations. */
enum {
    MET_TRIMMED_HISTORY = LEASE_RC_LAST + 1, /* At the end of a run. */
    MET_CHANGING_TXN,
    MET_EXPIRED_FILE,
    MET_PERMANENT_DIRECTORY, /* An implicit directory became permanent. */
    MET_DENIED_WAITER,       /* It lost its right while it waited. */
    MET_GRANT_IN_CLEANUP,
    MET_CLOSED_OPENER, /* It was left over for a cleanup. */
    MET_COUNT,
};

struct run;

/* The command may borrow from `run->memory` and from the model. */
typedef struct lease_command generator(struct run *run);

struct workload {
    const char *name;
    generator *next;
    uint32_t seeds, commands; /* How many runs, and how long each is. */
    struct lease_limits limits;          /* Except for `history_bytes`. */
    const char *paths[PATHS_MAX];        /* For commands and queries. */
    const char *principals[CLIENTS_MAX]; /* One for each client. */
    const char *acl_x;                   /* Unless NULL, the first command writes it to acl/x. */
    bool restores;                       /* The state sometimes becomes that of a new cell. */

    /* How often all runs together must meet each result code and situation.  Unless `counts` is
     * NULL, it selects the commands whose result codes are counted. */
    uint32_t at_least[MET_COUNT];
    bool (*counts)(const struct lease_command *command);
};

struct run {
    const struct workload *workload;
    uint32_t paths_count, clients_count;
    uint64_t seed;
    bool traced; /* Print each command. */
    struct rng rng;
    struct history memory; /* Owns commands and rows until the run ends. */

    struct model m;
    struct heap heap;
    struct lease_state *l;
    struct lease_state *twin; /* It applies each command after encoding and decoding it. */
    struct lease_at at;       /* Of the last command; `position` is 0 between entries. */
    struct lease_command last;
    struct lease_row rows[ROWS_MAX]; /* The store, in order of the keys. */
    uint32_t rows_count;

    uint64_t sessions[CLIENTS_MAX];  /* The newest of each client, which may have ended. */
    uint64_t requests[SESSIONS_MAX]; /* The highest request id of each session. */
    uint64_t tokens[PATHS_MAX];      /* The highest that was granted for each path. */
    uint32_t *met;
};

/* Adds what the run meets to `met`. */
void run_workload(const struct workload *workload, uint64_t seed, bool traced,
                  uint32_t met[MET_COUNT]);

/* -------------------------------------------------------------- generators */

generator next_file_command, next_acl_command, next_quota_command, next_timer_command;
generator next_lock_command, next_txn_command, next_ephemeral_command, next_crowded_command;

#define COUNT(array) (sizeof(array) / sizeof *(array))
#define ANY(run, array) ((array)[below(run, COUNT(array))])

static inline uint64_t below(struct run *run, uint64_t bound)
{
    return rng_below(&run->rng, bound);
}

static inline bool percent(struct run *run, uint64_t share)
{
    return below(run, 100) < share;
}

static inline bool one_in(struct run *run, uint64_t count)
{
    return below(run, count) == 0;
}

static inline const char *any_path(struct run *run)
{
    return run->workload->paths[below(run, run->paths_count)];
}

static inline const char *any_principal(struct run *run)
{
    return run->workload->principals[below(run, run->clients_count)];
}

static inline struct lease_command at_path(struct bytes path, struct lease_command command)
{
    command.path = path;
    return command;
}

/* The string lasts until the run ends. */
__attribute__((format(printf, 2, 3))) const char *run_format(struct run *run, const char *format,
                                                             ...);

/* Returns the command that opens a new session for the client. */
struct lease_command run_open_session(struct run *run, uint64_t client);

/* Makes the command the next request of the session. */
struct lease_command run_request(struct run *run, uint64_t session, struct lease_command command);

/* Sets or removes the quota of the directory, or of a client's principal. */
struct lease_command any_quota(struct run *run, const char *directory, uint64_t nodes_max,
                               uint64_t bytes_max);

/* ------------------------------------------------------------- comparisons */

/* Fails the test with the seed, the last command, the condition and the path that it concerns. */
#define EXPECT(run, condition, path) ((condition) ? (void)0 : run_fail(run, #condition, path))
_Noreturn void run_fail(const struct run *run, const char *what, struct bytes path);

/* Applies the command to `run->l` and to the model at `run->at`, and compares its effects. */
struct lease_result compare_command(struct run *run, const struct lease_command *command);

/* Compares all events above the revision. */
void compare_history(const struct run *run, uint64_t revision);

void compare_stat(const struct run *run, const struct lease_stat *stat,
                  const struct lease_stat *expected, struct bytes path);
void compare_nodes(const struct run *run);
void compare_locks(const struct run *run);
void compare_rights(const struct run *run);
void compare_lists(struct run *run);

#endif
