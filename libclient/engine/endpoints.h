/* SPDX-License-Identifier: Apache-2.0
 *
 * endpoints.h -- which endpoint to try next, and after what pause.
 *
 * The search goes round the known endpoints, both configured and learned ones.  If a replica
 * names the master, the client tries that address next.  This hint may be wrong, for example
 * if a follower hasn't noticed yet that its master is down.  If the address fails, the round
 * goes on, and the client ignores further hints to it for a time, or until it knows a newer
 * epoch.  That time is short at first and grows to a second.  So a master that was only
 * suspended is found again within the shortest lease.
 *
 * Members may be replaced while a program runs, until none of the configured ones is left.
 * So each list of members replaces the last one, unless it is older.  Endpoints on the list
 * are tried first, and learned endpoints that aren't on it are forgotten.  Configured
 * endpoints are never forgotten, because a name may resolve to another host later.  An
 * address that only works on its own host, such as 127.0.0.1, is learned only from a replica
 * that was reached at such an address.
 *
 * A local socket leads to one replica, and the client may have another principal there.  So
 * the client follows no hints from a replica on a local socket, and none to a local socket.
 *
 * Pauses are short at first, because a fail-over takes a fraction of a second.  They grow
 * if it takes longer.  All pauses have jitter, derived from the seed.
 *
 * The client learns the members from cell.status, every 30 to 60 s.  Members change one at a time,
 * so a list that is a minute old still leads to the cell.  Notifications would miss clients that
 * are away, KeepAlives would miss clients without a session, and DNS would add a dependency.  A
 * client that sleeps while all members are replaced has only its configured endpoints.
 */
#ifndef LIBCLIENT_ENGINE_ENDPOINTS_H
#define LIBCLIENT_ENGINE_ENDPOINTS_H

#include "libclient/engine/engine.h"

struct endpoint {
    char address[ENGINE_ADDRESS_MAX]; /* "host:port" or "unix:/path". */
    bool given;                       /* Configured by the program; never forgotten. */
    bool offered;                     /* By the group's newest map; not forgotten either. */
    bool listed;                      /* Its replica is on the newest list of members. */
    bool tried;                       /* In this round. */
    bool trial_made;                  /* In the search for the current master. */
    uint64_t reached;                 /* Id of the replica that last answered there; 0: none. */
    uint64_t member;                  /* Id of the replica last known there; 0: unknown. */
    uint32_t failures;                /* In a row. */
    bool misfit;                      /* See endpoints_set_misfit(). */
    uint64_t failed_ms;               /* When it last failed. */
    uint64_t failed_epoch;            /* Highest epoch known at that time. */
};

struct endpoints {
    uint32_t count;
    uint32_t current;  /* Index of the endpoint to use. */
    uint32_t round_at; /* Index at which the round continues after a hint. */
    uint32_t pauses;   /* Since the search began. */
    bool only_given;   /* Learn no endpoints. */
    bool only_proven;  /* The round skips the others; see endpoints_is_proven(). */
    bool searching;
    uint64_t since_ms; /* When the search began. */
    uint64_t epoch;    /* Highest epoch known. */
    uint64_t slot;     /* Applied slot of the newest list of members. */
    uint64_t random_state;
    struct endpoint endpoints[ENGINE_ENDPOINTS_MAX];
};

/* `endpoints` is "host[:port],unix:/path,...".  Blanks around an endpoint, and commas without
 * one, have no effect.  False: none, too many or malformed. */
bool endpoints_init(struct endpoints *all, const char *endpoints, bool only_given,
                    uint64_t seed);

/* What is wrong with such a list, without repeating any of it; NULL: nothing.  `ret_number` is
 * the endpoint's place in the list, from 1 on; 0: it is about all. */
const char *endpoints_check(const char *endpoints, uint32_t *ret_number);

/* Adds the endpoints that a group's map has for the cell, in place of those of an earlier map.
 * Does nothing on a local socket. */
void endpoints_offer(struct endpoints *all, const char *endpoints);

/* Whether the list has a local socket, to which no map may lead. */
bool endpoints_name_local(const char *endpoints);

/* The endpoints given so far are those of a map, not of the program. */
void endpoints_disown(struct endpoints *all);

/* Processes the status of the replica at the current endpoint, including the list of
 * members. */
void endpoints_members(struct endpoints *all, const struct wire_status *status);

/* The address of the current endpoint. */
const char *endpoints_address(const struct endpoints *all);

/* Whether it is a local socket. */
bool endpoints_is_local(const struct endpoints *all);

/* Whether the current endpoint is only tried because of a hint, although it has failed since
 * the newest known epoch began. */
bool endpoints_is_doubtful(const struct endpoints *all);

/* Begins a search, unless one is under way. */
void endpoints_begin(struct endpoints *all, uint64_t now_ms);

/* The current endpoint is the one searched for.  Ends the search. */
void endpoints_found(struct endpoints *all, uint64_t epoch);

/* Records that a replica has applied entries of `epoch`. */
void endpoints_note_epoch(struct endpoints *all, uint64_t epoch);

/* Whether the last attempt at the current endpoint showed that it can't work until someone
 * changes a configuration, a certificate or the master.  Finding the master resets it for all
 * endpoints. */
void endpoints_set_misfit(struct endpoints *all, bool misfit);
bool endpoints_all_misfit(const struct endpoints *all);
/* Whether another endpoint is a misfit, and the current one isn't. */
bool endpoints_other_misfit(const struct endpoints *all);
void endpoints_forget_misfits(struct endpoints *all);

/* The address that is tried first if the current endpoint fails; NULL: there is no other. */
const char *endpoints_successor(const struct endpoints *all);

/* Moves on to the next endpoint.  Returns the pause before that; 0: none.  `failed`: the
 * current endpoint doesn't work.  Otherwise it works but knows no master. */
uint64_t endpoints_next(struct endpoints *all, uint64_t now_ms, bool failed);

/* The current endpoint has named `address` as the master.  True: `address` is worth trying, and
 * is now the current endpoint. */
bool endpoints_hint(struct endpoints *all, uint64_t now_ms, struct bytes address);

/* Whether the current endpoint comes from the program or a map, or has ever answered.  Any other is
 * only advertised, and may be unreachable from here. */
bool endpoints_is_proven(const struct endpoints *all);
/* Whether the current endpoint comes from the program. */
bool endpoints_is_given(const struct endpoints *all);
/* The number of endpoints that come from the program or a map. */
uint32_t endpoints_given_count(const struct endpoints *all);

/* Records which replica answers at the current endpoint.  True: a different one did before. */
bool endpoints_note_reached(struct endpoints *all, uint64_t replica);

bool endpoints_is_current(const struct endpoints *all, struct bytes address);
/* The endpoint for a hint.  NULL: it isn't usable from here, or is the current one. */
const struct endpoint *endpoints_find_other(struct endpoints *all, struct bytes address);
/* Another endpoint at which `replica` has answered, and which has failed since; NULL: none. */
const struct endpoint *endpoints_find_lost(const struct endpoints *all, uint64_t replica);

/* Begins a trial (forwarding.h): makes an endpoint current at which the replica `master` may be,
 * which advertises `address`.  Either may be unknown.  False: all such endpoints have had a trial
 * since endpoints_forget_trials(). */
bool endpoints_try(struct endpoints *all, uint64_t now_ms, struct bytes address,
                   uint64_t master);
/* Whether endpoints_try() would return true. */
bool endpoints_can_try(struct endpoints *all, struct bytes address, uint64_t master);
/* The trial has failed.  The endpoint from which it began is the current one again. */
void endpoints_end_trial(struct endpoints *all, uint64_t now_ms);
void endpoints_forget_trials(struct endpoints *all);

/* Whether the search has taken so long that its pauses grow. */
bool endpoints_is_late(const struct endpoints *all, uint64_t now_ms);

/* The pause before the next attempt. */
uint64_t endpoints_pause(struct endpoints *all, uint64_t now_ms);

/* The pause before the same replica is probed again, over the same connection. */
uint64_t endpoints_probe_pause(struct endpoints *all, uint64_t now_ms);

/* A pseudo-random number in [low, high]. */
uint64_t random_between(struct endpoints *all, uint64_t low, uint64_t high);

#endif
