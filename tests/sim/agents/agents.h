/* SPDX-License-Identifier: Apache-2.0
 *
 * agents.h -- clients with sessions, on the real client engine.
 *
 * An agent is a client process.  It has one engine, a clock that runs a little fast or
 * slow, a connection (links.h), perhaps a second one to a nearby read replica, and some seats.
 *
 * A seat is one thread's place for a session.  It opens a session, acquires locks that
 * all agents share, campaigns in elections, opens ephemeral files and directories, and
 * reads and writes through the session.  Then it closes the session, or the process is
 * stopped or killed before it does.  The process also watches nodes and observes
 * elections.
 *
 *     agents.c   starts, stops and kills processes
 *     driver.c   gives their engines connections and timers
 *     calls.c    checks how each call of the library ends
 *     seats.c    sessions, locks, elections and files
 *     claims.c   checks that the cell holds no lock that its client gave up
 *     misuse.c   calls that the library must refuse
 *     handles.c   handles
 *     watches.c    watches and observers
 *     reads.c    reads at all levels, and session caches
 *     inquiries.c  leaders and the cell's health
 *     writes.c   writes with options, and transactions
 *     orders.c   ephemeral locks, `parents` and `replace`
 *     acls.c   ACLs
 *     tool.c   an operator's tool
 *     resource.c a fenced resource that the locks protect
 */
#ifndef TESTS_SIM_AGENTS_AGENTS_H
#define TESTS_SIM_AGENTS_AGENTS_H

#include "libclient/engine/engine.h"
#include "tests/sim/links/links.h"
#include "tests/sim/world/clock.h"
#include "tools/check/history.h"

enum {
    SEATS_MAX = 3,
    SEAT_LOCKS = 2,
    SEAT_HANDLES = 2,
    AGENT_WATCHES = 3,
    AGENT_OBSERVERS = 2
};

/* A directory in which agents only ever acquire an ephemeral lock. */
#define AGENTS_UNTOUCHED "u"

struct agents;

void agents_start(struct world *w);
void agents_stop(struct world *w);

/* The log applied a put with this content, to this instance. */
void agents_written(struct world *w, struct bytes content, uint64_t instance,
                    struct history_index index);

/* The principal as which the agent connects. */
const char *agent_principal(const struct world *w, uint32_t agent);

/* Records that a replica sent a client an answer from the state at `index`. */
void reads_acknowledged(struct world *w, struct history_index index);

/* The highest index that any client had been sent before then. */
struct history_index reads_acknowledged_before(const struct world *w, uint64_t before_us);

/* A replica reported at `told_us` that its state is at most `age_ms` old.  Returns the time
 * up to which that state must be complete; 0 if clocks can't be trusted. */
uint64_t reads_as_of_us(const struct world *w, uint64_t told_us, uint64_t age_ms);

/* Checks every answer that a session could give from its cache now. */
void reads_check_cached(struct world *w);

/* Does any session have a valid cache lease? */
bool reads_any_cached(const struct world *w);

/* Adds the agents' reads to the history. */
void reads_add_to(const struct world *w, struct history *h);

/* Is it the name of an election?  Is any agent opening a handle on it? */
bool agents_elects(struct bytes path);
bool agents_opening(const struct world *w, struct bytes path);

/* Checks every session and lock that a client assumes to be valid now. */
void agents_check_validity(struct world *w);

/* Stops all processes until then; their clocks keep running. */
void agents_stop_all(struct world *w, uint64_t until_us);

/* From now on, clocks stay within the promised drift. */
void agents_heal(struct world *w);

/* From now on, no session may expire that is safe now and whose process is running. */
void agents_forbid_expiry(struct world *w);

/* Agents begin nothing more. */
void agents_calm(struct world *w);

/* Have all calls ended, except those that wait for other holders? */
bool agents_answered(struct world *w);

/* Has every watch and observer received everything that happened? */
bool agents_caught_up(struct world *w);

/* Does the program know of every lock and place in a queue that the cell has for its
 * sessions? */
bool agents_know_claims(struct world *w);

/* Closes all clients. */
void agents_quiesce(struct world *w);

/* Have all calls ended? */
bool agents_ended(const struct world *w);

/* Locks granted since the faults ended. */
uint32_t agents_granted_since_heal(const struct world *w);

/* ----------------------------------------------------- called by the links */

void agent_accepted(struct world *w, uint32_t agent, uint64_t link);
void agent_connected(struct world *w, uint32_t agent, uint64_t link);
void agent_lost(struct world *w, uint32_t agent, uint64_t link, const char *why);
void agent_refused(struct world *w, uint32_t agent, uint64_t link, const char *why);
void agent_received(struct world *w, uint32_t agent, uint64_t link, const void *data, size_t size);

/* Checks the leader in a replica's reply to a get, which the engine doesn't pass on. */
void inquiry_check_leader(struct world *w, struct bytes path, const struct service_reply *reply);

/* What was true when a replica received a request of the tool. */
struct tool_request {
    uint64_t number;  /* Of the call; 0: the request doesn't show it. */
    bool may_operate; /* False: the client certainly was no operator. */
};

/* Also sets whether the client has identified itself. */
struct tool_request tool_arrived(struct world *w, const struct replica *r,
                                 struct wire_request *request);
void tool_answered(struct world *w, const struct replica *r, struct tool_request request,
                   const struct service_reply *reply);

/* The time until which the process is stopped; 0 if it is running. */
uint64_t agent_stopped_until_us(const struct world *w, uint32_t agent);

#endif
