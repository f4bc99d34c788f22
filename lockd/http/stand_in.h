/* SPDX-License-Identifier: Apache-2.0
 *
 * stand_in.h -- answers the HTTP port from another thread while the event loop is stalled by long
 * work that was announced.
 *
 * A liveness probe would otherwise end the replica, which would begin the same work again after
 * its restart.  A stall that wasn't announced is a hang, and gets no answer.
 */
#ifndef LOCKD_HTTP_STAND_IN_H
#define LOCKD_HTTP_STAND_IN_H

#include "lockd/http/server.h"

enum {
    STAND_IN_AFTER_MS = 2000,        /* The loop has stood still for this long ... */
    STAND_IN_UNTIL_MS = 3600 * 1000, /* ... but not for this long. */
    STAND_IN_EXPECTS_MS = 10000,     /* An announcement ends after the loop has run this long. */
};

struct stand_in;

/* `loop` serves `http`.  `answer` runs in the other thread, and must ignore its context.  NULL: out
 * of memory, descriptors or threads. */
struct stand_in *stand_in_new(struct ev_loop *loop, struct http *http,
                              http_answer_request *answer);
void stand_in_free(struct stand_in *s); /* Takes NULL. */

/* Announces work that may stall the loop. */
void stand_in_expect_stall(struct stand_in *s);

#endif
