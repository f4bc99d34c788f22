/* SPDX-License-Identifier: Apache-2.0
 *
 * piles.h -- workloads that pile up many things of one kind, and then end them all at once.
 *
 * kinds.c has a row for each kind.  The simulator (run.c) and a property test
 * (tests/unit/lockd/core/test_piles.c) are the hosts that play them.  The checks are:
 *
 *     work      no turn of a replica exceeds METER_WORK_MAX                     (G17)
 *     memory    no turn allocates more than METER_BYTES_MAX, and no replica needs more
 *               than PILES_EXTRA_BYTES_MAX beyond the piles to end them         (G17)
 *     pile      the cell accepts the piles, and they are gone in the end
 *     close     a session's close is answered only when its pile is gone
 *     fairness  a read doesn't wait for all the large reads of another client
 *     secret    a credential never identifies a client that has another secret
 *     digest    replicas have equal states at equal slots                       (G1)
 */
#ifndef TESTS_SIM_PILES_PILES_H
#define TESTS_SIM_PILES_PILES_H

#include "lockd/core/service.h"
#include "tests/sim/piles/meter.h"

enum {
    PILES_MAX = 4, /* At the same time. */
    PILES_EXTRA_BYTES_MAX = 24 << 20,
};

struct pile_order {
    uint32_t kind;    /* Below piles_kinds(). */
    uint32_t percent; /* Of the kind's usual size. */
};

struct piles_result {
    struct meter_cost piling, ending; /* Of the longest turns. */
    uint64_t extra_bytes;             /* That the ending has needed beyond the piles. */
};

uint32_t piles_kinds(void);
const char *piles_kind_name(uint32_t kind);

/* Sets the daemon's limits, except for a short history. */
void piles_configure(struct service_config *config);

/* Builds the piles, ends them together, and waits until all sessions have expired. */
struct piles_result piles_play(const struct pile_order *orders, uint32_t count);

/* Fails if the result exceeds a bound. */
void piles_judge(const struct piles_result *result);
const char *piles_describe(const struct piles_result *result, char *text, size_t size);

/* The host passes on the output of each turn. */
void piles_reply(const struct service_reply *reply);
void piles_event(const struct service_event *event);
void piles_zookeeper(const struct zookeeper_output *output);

/* ---------------------------------------------------------- the host defines these */

enum piles_moment {
    PILES_EMPTY,  /* A master serves. */
    PILES_BUILT,  /* Their ending is due in a few seconds. */
    PILES_ENDING, /* Its first entries are applied. */
    PILES_GONE,
};

/* The host may inject a fault. */
void host_reached(enum piles_moment moment);

/* Runs the replicas for a millisecond. */
void host_pass(void);
uint64_t host_now_ms(void);

/* The service that serves, or NULL. */
const struct service *host_master(void);

/* Enclose each call that gives the master input.  Its next turn is in host_pass(). */
struct service *host_begin_input(void);
void host_end_input(void);

/* NULL: there are fewer replicas. */
struct meter *host_meter(uint32_t index);

_Noreturn void host_fail(const char *check, const char *text);

#endif
