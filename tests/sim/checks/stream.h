/* SPDX-License-Identifier: Apache-2.0
 *
 * stream.h -- compares the events that one watch receives with those of the log (G11).
 *
 * The model has every event of the log.  A stream is a position among those that are in the
 * watch's scope.  The watch must receive each of them once, in order, with none missing.  There
 * are two exceptions.  A coalesced event stands for several consecutive changes of one node,
 * and must state how many.  A gap skips all events up to its revision.
 *
 * There is one stream for each connection on which a master sends events (links_watch.c), and
 * one for the client's watch over all its connections and masters (watches.c).
 */
#ifndef TESTS_SIM_CHECKS_STREAM_H
#define TESTS_SIM_CHECKS_STREAM_H

#include "tests/sim/world/world.h"
#include "tools/check/model.h"
#include "tools/check/scope.h"

struct stream {
    struct scope scope;
    struct bytes principal; /* The client's.  Borrowed. */
    bool begun;             /* `start` is known. */
    uint64_t start;         /* The watch gets events above this revision. */
    uint32_t next;          /* The first event that was not received yet. */
    uint64_t revision;      /* Of the newest event received, or of a gap. */
    uint32_t hidden_from;   /* The events of `revision` begin here... */
    uint64_t hidden; /* ...and these of them, by bit, were hidden by an ACL that has changed
                      * since. */
};

/* A received event, in the model's types. */
struct received_event {
    struct lease_event event; /* `revision` is that of the newest change. */
    uint64_t first_revision;  /* That of the oldest change. */
    uint32_t count;           /* Changes that it stands for. */
    bool content, old;        /* The watch asked for the content, and for the old one. */
    bool old_gone;            /* The old content may be missing: history was trimmed. */
};

/* The watch gets all events above `revision`.  Without this call, the stream begins with the
 * first event that is received. */
void stream_begin(struct world *w, struct stream *s, uint64_t revision);

/* Fails the world unless the stream may continue with this event, or gap.  `receiver` is a name
 * for the message. */
void stream_take(struct world *w, struct stream *s, const struct received_event *told,
                 const char *receiver);
void stream_gap(struct world *w, struct stream *s, uint64_t revision, const char *receiver);

/* The oldest event up to `revision` that the watch must still receive; NULL if there is none.
 * If `path` is not NULL, only events of that node count. */
const struct lease_event *stream_owes(struct world *w, struct stream *s, uint64_t revision,
                                      const struct bytes *path);

#endif
