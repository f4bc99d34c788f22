/* SPDX-License-Identifier: Apache-2.0
 *
 * cursor.h -- a position in a snapshot, from which a peer or a client continues to read.
 *
 * Only the state machine's store interprets the bytes.
 */
#ifndef PAXOS_BASE_CURSOR_H
#define PAXOS_BASE_CURSOR_H

#include <stdint.h>

enum { PAXOS_CURSOR_MAX = 32 };

struct paxos_cursor {
    /* 0 means the start of the snapshot.  In a piece's `next` it means that no piece follows. */
    uint8_t size;
    uint8_t bytes[PAXOS_CURSOR_MAX];
};

#endif
