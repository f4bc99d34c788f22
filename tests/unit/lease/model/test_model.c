/* SPDX-License-Identifier: Apache-2.0
 *
 * Compares the state machine with the model of tools/check/, over random logs.  Each workload has
 * few names and low limits, so that its commands meet each other and every refusal.
 *
 *     test_lease_model                      all workloads
 *     test_lease_model WORKLOAD FIRST LAST  these seeds of one workload
 *     test_lease_model WORKLOAD SEED        one run, and prints its commands
 */
#include "tests/unit/lease/model/run.h"

static struct lease_command next_mixed_command(struct run *run)
{
    static generator *const generators[] = {
        next_acl_command, next_quota_command,     next_timer_command,     next_lock_command,
        next_txn_command, next_ephemeral_command, next_ephemeral_command, next_crowded_command};
    return ANY(run, generators)(run);
}

static bool is_txn(const struct lease_command *command)
{
    return command->type == LEASE_CMD_TXN;
}

static bool has_parents_or_replace(const struct lease_command *command)
{
    return command->parents || command->replace;
}

static const struct workload workloads[] = {
    {"files", next_file_command, .seeds = 8, .commands = 2500,
     .limits = {.nodes = 48, .content_bytes = 2000},
     .paths = {"", "a", "a/b", "a/b/c"},
     .principals = {""},
     .at_least = {[LEASE_OK] = 2000, [LEASE_NO_NODE] = 20, [LEASE_NO_PARENT] = 20,
                  [LEASE_EXISTS] = 20, [LEASE_CONFLICT] = 20, [LEASE_STALE_INSTANCE] = 20,
                  [LEASE_NOT_EMPTY] = 20, [LEASE_NOT_A_FILE] = 20, [LEASE_NOT_A_DIRECTORY] = 20,
                  [LEASE_LIMIT] = 20, [MET_TRIMMED_HISTORY] = 8}},

    {"acls", next_acl_command, .seeds = 12, .commands = 1000,
     .limits = {.nodes = 100, .content_bytes = 2000},
     .paths = {"", "acl", "acl/a", "acl/b", "d", "d/f", "d/g", "d/d", "d/d/f", "d/d/g", "d/e",
               "d/e/f", "f", "f/f", "e", "e/f", "e/e", "e/e/f"},
     .principals = {"alice", "bob", "", LEASE_ROOT},
     .at_least = {[LEASE_OK] = 1200, [LEASE_DENIED] = 1200, [LEASE_NO_NODE] = 400,
                  [LEASE_EXISTS] = 400, [LEASE_NOT_A_DIRECTORY] = 400, [LEASE_NO_ACL] = 20}},

    {"quotas", next_quota_command, .seeds = 10, .commands = 1500,
     .limits = {.nodes = 100, .content_bytes = 2000},
     .paths = {"a", "a/b", "a/b/c", "d", "f", "a/f", "a/b/f", "a/b/c/f", "a/b/c/g"},
     .principals = {"", "alice", "bob"},
     .acl_x = "*",
     .at_least = {[LEASE_OK] = 1000, [LEASE_QUOTA] = 1000}},

    {"timers", next_timer_command, .seeds = 10, .commands = 1000,
     .limits = {.nodes = 100, .content_bytes = 2000, .sessions = 3, .claims = CLAIMS_MAX},
     .paths = {"a", "b", "c", "d"},
     .principals = {"", "", ""},
     .at_least = {[LEASE_LOCKED] = 20, [MET_EXPIRED_FILE] = 100}},

    {"locks", next_lock_command, .seeds = 12, .commands = 2500,
     .limits = {.nodes = 5, .content_bytes = 100, .sessions = 6, .claims = CLAIMS_MAX,
                .waiters = 5, .opens = 5},
     .paths = {"a", "b", "c", "d", "d/x"},
     .principals = {"", "", "", "", "", "", ""},
     .at_least = {[LEASE_OK] = 20, [LEASE_NO_NODE] = 20, [LEASE_LIMIT] = 20,
                  [LEASE_NO_SESSION] = 20, [LEASE_WAITING] = 20, [LEASE_LOCKED] = 20,
                  [LEASE_NOT_HELD] = 20, [LEASE_OWNED] = 20, [LEASE_CANCELLED] = 20,
                  [LEASE_ACKNOWLEDGED] = 20, [LEASE_OLD_EPOCH] = 20, [LEASE_LOCK_DELAY] = 20,
                  [LEASE_STALE_INSTANCE] = 20, [LEASE_EXISTS] = 20, [LEASE_NOT_EMPTY] = 20,
                  [LEASE_NO_PARENT] = 20, [LEASE_NOT_A_FILE] = 20, [LEASE_NOT_A_DIRECTORY] = 20,
                  [LEASE_OTHER_PLACES] = 20, [MET_TRIMMED_HISTORY] = 12}},

    {"transactions", next_txn_command, .seeds = 10, .commands = 2500,
     .limits = {.nodes = 16, .content_bytes = 24, .sessions = 4, .claims = CLAIMS_MAX,
                .waiters = 10, .opens = 100},
     .paths = {"", "a", "b", "a/a", "a/b", "b/a", "a/a/a", "a/a/b", "acl", "acl/a", "acl/b"},
     .principals = {"", "p", "q", LEASE_ROOT},
     .counts = is_txn,
     .at_least = {[LEASE_NO_NODE] = 1, [LEASE_NO_PARENT] = 1, [LEASE_EXISTS] = 1,
                  [LEASE_CONFLICT] = 1, [LEASE_NOT_EMPTY] = 1, [LEASE_IS_ROOT] = 1,
                  [LEASE_NOT_A_DIRECTORY] = 1, [LEASE_LIMIT] = 1, [LEASE_LOCKED] = 1,
                  [LEASE_NOT_HELD] = 1, [LEASE_DENIED] = 1, [LEASE_STALE_INSTANCE] = 1,
                  [LEASE_NO_ACL] = 1, [LEASE_QUOTA] = 1, [LEASE_NOT_A_FILE] = 1,
                  [MET_CHANGING_TXN] = 3500}},

    {"ephemeral", next_ephemeral_command, .seeds = 30, .commands = 700,
     .limits = {.nodes = 10, .content_bytes = 2000, .sessions = 100, .claims = 6, .waiters = 2,
                .opens = 3},
     .paths = {"a", "a/b", "a/b/c", "a/b/c/d", "a/b/e", "a/f", "g", "g/h"},
     .principals = {"p", "p", "q"},
     .acl_x = "p",
     .restores = true,
     .counts = has_parents_or_replace,
     .at_least = {[LEASE_OK] = 1, [LEASE_WAITING] = 1, [LEASE_NO_NODE] = 1, [LEASE_EXISTS] = 1,
                  [LEASE_LIMIT] = 1, [LEASE_QUOTA] = 1, [LEASE_STALE_INSTANCE] = 1,
                  [LEASE_LOCKED] = 1, [LEASE_DENIED] = 1, [LEASE_LOCK_DELAY] = 1,
                  [LEASE_NOT_A_FILE] = 1, [LEASE_NOT_A_DIRECTORY] = 1,
                  [MET_PERMANENT_DIRECTORY] = 31}},

    /* An entry has one step, so work is often left over. */
    {"crowded", next_crowded_command, .seeds = 30, .commands = 700,
     .limits = {.nodes = 30, .content_bytes = 2000, .sessions = 100, .claims = 12, .waiters = 12,
                .opens = 12, .steps = 1},
     .paths = {"a", "a/b", "a/b/c", "a/b/c/d", "a/b/e", "a/f", "g", "g/h"},
     .principals = {"p", "p", "q"},
     .acl_x = "p",
     .restores = true,
     .at_least = {[MET_GRANT_IN_CLEANUP] = 10, [MET_CLOSED_OPENER] = 50, [MET_DENIED_WAITER] = 3}},

    {"mixed", next_mixed_command, .seeds = 12, .commands = 1000,
     .limits = {.nodes = 14, .content_bytes = 60, .sessions = 6, .claims = 12, .waiters = 4,
                .opens = 6, .steps = 2},
     .paths = {"a", "a/b", "a/b/c", "a/f", "d", "d/x", "g", "acl/a", "acl/b"},
     .principals = {"p", "q", "alice", "", LEASE_ROOT},
     .acl_x = "p",
     .restores = true,
     .at_least = {[LEASE_WAITING] = 20, [LEASE_DENIED] = 20, [LEASE_QUOTA] = 20,
                  [LEASE_LIMIT] = 20, [LEASE_LOCK_DELAY] = 20, [MET_CHANGING_TXN] = 20,
                  [MET_EXPIRED_FILE] = 1, [MET_PERMANENT_DIRECTORY] = 20}},
};

static uint64_t first_seed, last_seed; /* From the arguments; 0: the workload's own seeds. */

static void test_workload(void **state)
{
    const struct workload *w = *state;
    const bool chosen = first_seed != 0;
    uint32_t met[MET_COUNT] = {0};
    for (uint64_t seed = chosen ? first_seed : 1; seed <= (chosen ? last_seed : w->seeds); seed++) {
        run_workload(w, seed, /* traced= */ chosen && first_seed == last_seed, met);
    }
    for (int i = 0; !chosen && i < MET_COUNT; i++) {
        if (met[i] < w->at_least[i]) {
            fail_msg("at_least[%d] (%s) is %u, but the runs met it %u times", i,
                     i <= LEASE_RC_LAST ? lease_rc_text((enum lease_rc)i) : "a situation",
                     w->at_least[i], met[i]);
        }
    }
}

int main(int argc, char **argv)
{
    struct CMUnitTest tests[COUNT(workloads)];
    for (size_t i = 0; i < COUNT(workloads); i++) {
        tests[i] = (struct CMUnitTest){.name = workloads[i].name,
                                       .test_func = test_workload,
                                       .initial_state = (void *)&workloads[i]};
    }
    if (argc > 1) {
        cmocka_set_test_filter(argv[1]);
    }
    first_seed = argc > 2 ? strtoull(argv[2], NULL, 10) : 0;
    last_seed = argc > 3 ? strtoull(argv[3], NULL, 10) : first_seed;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
