/* SPDX-License-Identifier: Apache-2.0
 *
 * replica.h -- the only replica of a cell, without sockets, threads or a clock.
 *
 * Every request must succeed.  Any failure ends the program.
 */
#ifndef TESTS_BENCH_REPLICA_H
#define TESTS_BENCH_REPLICA_H

#include "lockd/clients/message_copy.h"
#include "lockd/gateway/gateway.h"

enum { REPLICA_CLIENTS = 32 }; /* Numbered from 0. */

struct replica {
    struct service *service;
    struct gateway *gateway;
    struct store *store; /* NULL: writes are discarded. */
    struct wire_memory memory;

    /* The benchmark may change these. */
    uint64_t now_ms;
    struct wire_buffer out;  /* Replies and events, of all clients. */
    struct channel *replies; /* If not NULL, replies go here instead of to `out`. */
    struct bytes reply_id;   /* Of all replies, as JSON text. */
    uint32_t answers, events, checkpoints;
    uint64_t tokens[REPLICA_CLIENTS]; /* From each client's last reply. */
};

/* Returns when the replica serves.  Creates a store in `dir`, unless that is NULL. */
void replica_start(struct replica *r, const char *dir);
void replica_stop(struct replica *r);

/* The request is valid until the next call. */
void replica_parse(struct replica *r, const char *line, struct wire_request *ret_request);
void replica_request(struct replica *r, uint32_t client, const struct wire_request *request);

/* Runs the service until it has nothing left to do.  Writes complete at once. */
void replica_settle(struct replica *r);

#endif
