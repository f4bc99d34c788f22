/* SPDX-License-Identifier: Apache-2.0
 *
 * The scenarios of the sweep.  Points are counted from SCRIPT_COUNT on.  Each point costs
 * several runs, so scenarios are as short as possible.
 */
#include "tests/sim/agents/agents_internal.h"
#include "tests/sim/experiments/sweep.h"

enum {
    LOCK = 0,
    ELECTION = NAME_ELECTIONS,
    FILE_A = 2,
    FILE_P = 7,
    FILE_B = 8,
    LEASE_MS = 12000,
    SHORT_LEASE_MS = 1000,
};

/* clang-format off */
#define DIRECTOR(...) {.lane = SCRIPT_DIRECTOR, .verb = __VA_ARGS__}
#define AGENT(number, ...) {.lane = (number), .verb = __VA_ARGS__}
#define DIRECTOR_BARRIER(at) DIRECTOR(SCRIPT_BARRIER, .number = (at))
#define AGENT_BARRIER(agent, at) AGENT(agent, SCRIPT_BARRIER, .number = (at))
#define COUNTED_FROM(at) DIRECTOR_BARRIER(at), DIRECTOR(SCRIPT_COUNT)

const struct scenario sweep_scenarios[SCENES] = {
    {"founding, one founder late", .clients = 1, .late_ms = 500, .steps = {
        DIRECTOR(SCRIPT_COUNT),
        DIRECTOR(SCRIPT_AWAIT_MASTER),
        DIRECTOR(SCRIPT_AWAIT_MASTER, .wait_ms = 300)}},
    {"the first election", .clients = 1, .steps = {
        DIRECTOR(SCRIPT_COUNT),
        DIRECTOR(SCRIPT_AWAIT_MASTER),
        AGENT(0, SCRIPT_OPEN_SESSION, .ms = LEASE_MS),
        AGENT(0, SCRIPT_PUT, .name = FILE_P)}},
    {"steady puts", .clients = 3, .steps = {
        DIRECTOR(SCRIPT_AWAIT_MASTER),
        DIRECTOR(SCRIPT_COUNT, .wait_ms = 200),
        DIRECTOR(SCRIPT_AWAIT_MASTER, .wait_ms = 1500)}},
    {"a directory and files in it, pipelined", .clients = 1, .steps = {
        AGENT(0, SCRIPT_OPEN_SESSION, .ms = LEASE_MS),
        AGENT_BARRIER(0, 1),
        COUNTED_FROM(1),
        AGENT(0, SCRIPT_MKDIR, .name = NAME_DIRECTORY, .wait_ms = 20, .async = true),
        AGENT(0, SCRIPT_PUT, .name = NAME_DIRECTORY + 1, .async = true),
        AGENT(0, SCRIPT_PUT, .name = NAME_DIRECTORY + 1, .async = true),
        AGENT(0, SCRIPT_PUT, .name = NAME_DIRECTORY + 1),
        AGENT(0, SCRIPT_GET, .name = NAME_DIRECTORY + 1),
        AGENT(0, SCRIPT_PUT, .name = NAME_DIRECTORY + 1, .wait_ms = 50)}},
    {"an election with undecided slots", .clients = 2, .pipeline_max = 8, .steps = {
        DIRECTOR(SCRIPT_AWAIT_MASTER),
        DIRECTOR(SCRIPT_COUNT, .wait_ms = 200),
        DIRECTOR(SCRIPT_BURST),
        DIRECTOR(SCRIPT_KILL_MASTER, .wait_ms = 2, .ms = 400),
        DIRECTOR(SCRIPT_AWAIT_MASTER),
        DIRECTOR(SCRIPT_AWAIT_MASTER, .wait_ms = 200)}},
    {"values carried forward over a hole", .clients = 2, .pipeline_max = 8, .steps = {
        DIRECTOR(SCRIPT_AWAIT_MASTER),
        DIRECTOR(SCRIPT_COUNT, .wait_ms = 200),
        DIRECTOR(SCRIPT_BURST),
        DIRECTOR(SCRIPT_MUTE_MASTER, .wait_ms = 1, .ms = 1),
        DIRECTOR(SCRIPT_BURST, .wait_ms = 1),
        DIRECTOR(SCRIPT_KILL_MASTER, .wait_ms = 2, .ms = 1500),
        DIRECTOR(SCRIPT_AWAIT_MASTER),
        DIRECTOR(SCRIPT_AWAIT_MASTER, .wait_ms = 200)}},
    {"a follower catches up from the log", .clients = 3, .steps = {
        DIRECTOR(SCRIPT_AWAIT_MASTER),
        DIRECTOR(SCRIPT_KILL_FOLLOWER, .wait_ms = 200, .ms = 1500),
        DIRECTOR(SCRIPT_BURST, .wait_ms = 300),
        DIRECTOR(SCRIPT_BURST, .wait_ms = 300),
        DIRECTOR(SCRIPT_COUNT, .wait_ms = 850),
        DIRECTOR(SCRIPT_AWAIT_MASTER, .wait_ms = 500)}},
    {"state is written while the log commits", .clients = 3, .pipeline_max = 4,
     .sync_us_max = 20000, .steps = {
        DIRECTOR(SCRIPT_AWAIT_MASTER),
        DIRECTOR(SCRIPT_COUNT, .wait_ms = 800),
        DIRECTOR(SCRIPT_AWAIT_MASTER, .wait_ms = 1000)}},
    {"the log is trimmed", .clients = 3, .pipeline_max = 8, .sync_us_max = 4000, .steps = {
        DIRECTOR(SCRIPT_AWAIT_MASTER),
        DIRECTOR(SCRIPT_COUNT, .wait_ms = 1900),
        DIRECTOR(SCRIPT_BURST, .wait_ms = 100),
        DIRECTOR(SCRIPT_AWAIT_MASTER, .wait_ms = 400)}},
    {"sessions open and close", .clients = 1, .steps = {
        DIRECTOR(SCRIPT_AWAIT_MASTER),
        DIRECTOR(SCRIPT_COUNT, .wait_ms = 100),
        DIRECTOR_BARRIER(1),
        AGENT_BARRIER(0, 1),
        AGENT_BARRIER(1, 1),
        AGENT(0, SCRIPT_OPEN_SESSION, .ms = LEASE_MS),
        AGENT(1, SCRIPT_OPEN_SESSION, .ms = LEASE_MS, .wait_ms = 3),
        AGENT(0, SCRIPT_CLOSE_SESSION, .wait_ms = 50),
        AGENT(1, SCRIPT_PUT, .name = FILE_A),
        AGENT(1, SCRIPT_CLOSE_SESSION),
        AGENT(0, SCRIPT_OPEN_SESSION, .ms = SHORT_LEASE_MS),
        AGENT(0, SCRIPT_CLOSE_SESSION, .wait_ms = 400)}},
    {"a lock is handed over", .clients = 1, .steps = {
        AGENT(0, SCRIPT_OPEN_SESSION, .ms = LEASE_MS),
        AGENT(1, SCRIPT_OPEN_SESSION, .ms = LEASE_MS),
        AGENT_BARRIER(0, 1),
        AGENT_BARRIER(1, 1),
        COUNTED_FROM(1),
        AGENT(0, SCRIPT_ACQUIRE, .name = LOCK, .wait_ms = 10),
        AGENT_BARRIER(0, 2),
        AGENT_BARRIER(1, 2),
        AGENT(1, SCRIPT_ACQUIRE, .name = LOCK),
        AGENT(0, SCRIPT_RELEASE, .wait_ms = 60),
        AGENT(0, SCRIPT_ACQUIRE, .name = LOCK),
        AGENT(1, SCRIPT_RELEASE, .wait_ms = 100),
        AGENT(0, SCRIPT_RELEASE, .wait_ms = 100),
        AGENT(1, SCRIPT_CAMPAIGN, .name = ELECTION, .number = 1, .wait_ms = 150)}},
    {"a holder with a lock-delay expires", .clients = 1, .steps = {
        AGENT(0, SCRIPT_OPEN_SESSION, .ms = SHORT_LEASE_MS),
        AGENT(1, SCRIPT_OPEN_SESSION, .ms = LEASE_MS),
        AGENT(0, SCRIPT_ACQUIRE, .name = LOCK, .delay_ms = 600),
        AGENT(0, SCRIPT_KILL),
        AGENT_BARRIER(0, 1),
        AGENT_BARRIER(1, 1),
        DIRECTOR_BARRIER(1),
        AGENT(1, SCRIPT_ACQUIRE, .name = LOCK),
        DIRECTOR(SCRIPT_COUNT, .wait_ms = 900),
        AGENT(1, SCRIPT_RELEASE)}},
    {"a waiter times out", .clients = 1, .steps = {
        AGENT(0, SCRIPT_OPEN_SESSION, .ms = LEASE_MS),
        AGENT(1, SCRIPT_OPEN_SESSION, .ms = LEASE_MS),
        AGENT(0, SCRIPT_ACQUIRE, .name = LOCK),
        AGENT_BARRIER(0, 1),
        AGENT_BARRIER(1, 1),
        COUNTED_FROM(1),
        AGENT(1, SCRIPT_ACQUIRE, .name = LOCK, .ms = 400, .expect = LOCKD_E_TIMEOUT),
        AGENT_BARRIER(1, 2),
        AGENT_BARRIER(0, 2),
        AGENT(0, SCRIPT_RELEASE)}},
    {"an ephemeral node has two openers", .clients = 1, .steps = {
        AGENT(0, SCRIPT_OPEN_SESSION, .ms = LEASE_MS),
        AGENT(1, SCRIPT_OPEN_SESSION, .ms = LEASE_MS),
        AGENT_BARRIER(0, 1),
        AGENT_BARRIER(1, 1),
        COUNTED_FROM(1),
        AGENT(0, SCRIPT_OPEN_NODE, .name = NAME_DIRECTORY + 2, .wait_ms = 10),
        AGENT(1, SCRIPT_OPEN_NODE, .name = NAME_DIRECTORY + 2, .wait_ms = 12),
        AGENT(0, SCRIPT_CLOSE_NODE, .wait_ms = 30),
        AGENT(1, SCRIPT_CLOSE_NODE, .wait_ms = 60),
        AGENT(0, SCRIPT_CLOSE_SESSION)}},
    {"a watch is resumed", .clients = 2, .steps = {
        AGENT(0, SCRIPT_OPEN_SESSION, .ms = LEASE_MS),
        AGENT(0, SCRIPT_WATCH, .wait_ms = 10),
        AGENT_BARRIER(0, 1),
        COUNTED_FROM(1),
        AGENT(0, SCRIPT_PUT, .name = FILE_A, .wait_ms = 10),
        AGENT(0, SCRIPT_DISCONNECT),
        AGENT(0, SCRIPT_PUT, .name = FILE_B),
        AGENT(0, SCRIPT_DISCONNECT, .wait_ms = 20),
        AGENT(0, SCRIPT_PUT, .name = FILE_B, .wait_ms = 20)}},
    {"the master is shut down", .clients = 2, .steps = {
        AGENT(0, SCRIPT_OPEN_SESSION, .ms = LEASE_MS),
        AGENT(0, SCRIPT_ACQUIRE, .name = LOCK),
        AGENT_BARRIER(0, 1),
        COUNTED_FROM(1),
        DIRECTOR(SCRIPT_SHUT_DOWN_MASTER, .wait_ms = 20, .ms = 100),
        DIRECTOR(SCRIPT_AWAIT_MASTER, .wait_ms = 50),
        AGENT(0, SCRIPT_RELEASE, .wait_ms = 30),
        DIRECTOR(SCRIPT_AWAIT_MASTER, .wait_ms = 200)}},
    {"all three restart", .clients = 1, .steps = {
        AGENT(0, SCRIPT_OPEN_SESSION, .ms = LEASE_MS),
        AGENT(0, SCRIPT_ACQUIRE, .name = LOCK, .delay_ms = 5000),
        AGENT_BARRIER(0, 1),
        COUNTED_FROM(1),
        DIRECTOR(SCRIPT_KILL_ALL, .ms = 20),
        AGENT(0, SCRIPT_PUT, .name = FILE_A, .wait_ms = 5),
        AGENT(0, SCRIPT_RELEASE)}},
    {"a deposed master returns", .clients = 2, .steps = {
        AGENT(0, SCRIPT_OPEN_SESSION, .ms = LEASE_MS),
        AGENT_BARRIER(0, 1),
        COUNTED_FROM(1),
        DIRECTOR(SCRIPT_PAUSE_MASTER, .ms = 1200),
        AGENT(0, SCRIPT_ACQUIRE, .name = LOCK),
        DIRECTOR(SCRIPT_AWAIT_MASTER, .wait_ms = 1300)}},
    {"stretched leases begin", .clients = 1, .keepalives_busy = 1, .steps = {
        AGENT(0, SCRIPT_OPEN_SESSION, .ms = LEASE_MS),
        AGENT(1, SCRIPT_OPEN_SESSION, .ms = LEASE_MS),
        AGENT(2, SCRIPT_OPEN_SESSION, .ms = LEASE_MS),
        DIRECTOR(SCRIPT_AWAIT_MASTER),
        /* The second KeepAlives return stretched leases. */
        DIRECTOR(SCRIPT_COUNT, .wait_ms = 7950),
        DIRECTOR(SCRIPT_AWAIT_MASTER, .wait_ms = 600),
        AGENT(0, SCRIPT_CAMPAIGN, .name = ELECTION, .wait_ms = 8000)}},
    {"a retry gets the stored outcome", .clients = 1, .steps = {
        AGENT(0, SCRIPT_OPEN_SESSION, .ms = LEASE_MS),
        AGENT_BARRIER(0, 1),
        COUNTED_FROM(1),
        AGENT(0, SCRIPT_PUT, .name = FILE_A, .wait_ms = 10, .async = true),
        AGENT(0, SCRIPT_DISCONNECT, .wait_ms = 2, .async = true),
        AGENT(0, SCRIPT_PUT, .name = FILE_A, .async = true),
        AGENT(0, SCRIPT_DISCONNECT, .wait_ms = 4),
        AGENT(0, SCRIPT_ACQUIRE, .name = LOCK, .async = true),
        AGENT(0, SCRIPT_DISCONNECT, .wait_ms = 3),
        AGENT(0, SCRIPT_RELEASE)}},
    {"the log is cut, and a follower takes a snapshot", .clients = 3, .pipeline_max = 8,
     .log_bytes = 2000, .steps = {
        DIRECTOR(SCRIPT_AWAIT_MASTER),
        DIRECTOR(SCRIPT_KILL_FOLLOWER, .wait_ms = 200, .ms = 3500),
        DIRECTOR(SCRIPT_BURST, .wait_ms = 500),
        DIRECTOR(SCRIPT_BURST, .wait_ms = 500),
        DIRECTOR(SCRIPT_BURST, .wait_ms = 500),
        DIRECTOR(SCRIPT_BURST, .wait_ms = 500),
        DIRECTOR(SCRIPT_COUNT, .wait_ms = 1480),
        DIRECTOR(SCRIPT_AWAIT_MASTER, .wait_ms = 400)}},
    {"a replica is added", .clients = 1, .replicas = 4, .log_bytes = 2000, .steps = {
        DIRECTOR(SCRIPT_AWAIT_MASTER),
        DIRECTOR(SCRIPT_COUNT, .wait_ms = 500),
        DIRECTOR(SCRIPT_ADD, .number = 4),
        DIRECTOR(SCRIPT_AWAIT_VOTE, .number = 4)}},
    {"a replica is removed", .clients = 1, .replicas = 4, .steps = {
        DIRECTOR(SCRIPT_AWAIT_MASTER),
        DIRECTOR(SCRIPT_ADD, .number = 4),
        DIRECTOR(SCRIPT_AWAIT_VOTE, .number = 4),
        DIRECTOR(SCRIPT_COUNT, .wait_ms = 200),
        DIRECTOR(SCRIPT_REMOVE, .number = 1),
        DIRECTOR(SCRIPT_AWAIT_MASTER, .wait_ms = 100)}},
    {"the mastership is transferred", .clients = 2, .steps = {
        AGENT(0, SCRIPT_OPEN_SESSION, .ms = LEASE_MS),
        AGENT(0, SCRIPT_ACQUIRE, .name = LOCK),
        AGENT_BARRIER(0, 1),
        COUNTED_FROM(1),
        DIRECTOR(SCRIPT_TRANSFER, .wait_ms = 20),
        DIRECTOR(SCRIPT_AWAIT_MASTER, .wait_ms = 50),
        AGENT(0, SCRIPT_RELEASE, .wait_ms = 30)}},
    /* Then no replica has the log in memory, and the slow one needs entries that the others had
     * long ago. */
    {"all three restart after a trim, one with a slow disk", .clients = 3, .pipeline_max = 8,
     .slow_ms = 800, .steps = {
        DIRECTOR(SCRIPT_AWAIT_MASTER),
        DIRECTOR(SCRIPT_KILL_ALL, .wait_ms = 3180, .ms = 20),
        DIRECTOR(SCRIPT_COUNT),
        DIRECTOR(SCRIPT_AWAIT_MASTER, .wait_ms = 200)}},
    {"one of two replicas is removed", .clients = 1, .replicas = 3, .steps = {
        DIRECTOR(SCRIPT_AWAIT_MASTER),
        DIRECTOR(SCRIPT_REMOVE, .number = 3),
        DIRECTOR(SCRIPT_COUNT, .wait_ms = 200),
        DIRECTOR(SCRIPT_REMOVE, .number = 2),
        DIRECTOR(SCRIPT_AWAIT_MASTER, .wait_ms = 100)}},
    {"transactions depend on a lock", .clients = 1, .steps = {
        AGENT(0, SCRIPT_OPEN_SESSION, .ms = LEASE_MS),
        AGENT(0, SCRIPT_ACQUIRE, .name = LOCK, .wait_ms = 1000),
        AGENT_BARRIER(0, 1),
        COUNTED_FROM(1),
        AGENT(0, SCRIPT_COMMIT, .name = FILE_P, .wait_ms = 10, .async = true),
        AGENT(0, SCRIPT_COMMIT, .name = FILE_P, .async = true),
        AGENT(0, SCRIPT_COMMIT, .name = FILE_P),
        AGENT(0, SCRIPT_RELEASE),
        AGENT(0, SCRIPT_COMMIT, .name = FILE_P, .expect = LOCKD_E_NOT_HELD)}},
    {"a lock is handed over through a load balancer", .clients = 1,
     .front = {.clients = 3, .balances = true}, .steps = {
        AGENT(0, SCRIPT_OPEN_SESSION, .ms = LEASE_MS),
        AGENT(1, SCRIPT_OPEN_SESSION, .ms = LEASE_MS),
        AGENT(0, SCRIPT_ACQUIRE, .name = LOCK),
        AGENT_BARRIER(0, 1),
        AGENT_BARRIER(1, 1),
        COUNTED_FROM(1),
        AGENT(1, SCRIPT_ACQUIRE, .name = LOCK),
        DIRECTOR(SCRIPT_TRANSFER, .wait_ms = 10),
        AGENT(0, SCRIPT_RELEASE, .wait_ms = 12)}},
};
/* clang-format on */
