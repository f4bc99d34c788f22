/* SPDX-License-Identifier: Apache-2.0
 *
 * crowd.h -- counts the clients that are likely to send something soon, for clients_gather().
 *
 * A client is *active* if it sent something in the previous interval of CROWD_INTERVAL_MS.  It
 * *waits* from its input until its next output, and most clients send nothing meanwhile.  A wait
 * counts only in the interval in which it began, because an acquire may wait for hours.
 */
#ifndef LOCKD_CLIENTS_CROWD_H
#define LOCKD_CLIENTS_CROWD_H

#include <stdbool.h>
#include <stdint.h>

enum { CROWD_INTERVAL_MS = 10 };

/* Both structs begin zeroed.  A member may be freed at any time. */
struct crowd {
    uint64_t interval;
    uint32_t senders, waiting; /* In this interval. */
    uint32_t active;
};

struct crowd_member {
    uint64_t interval; /* Of its last input. */
    bool waits;
};

struct crowd_count {
    uint32_t active;
    uint32_t ready; /* The active clients, less those that wait. */
};

void crowd_on_input(struct crowd *crowd, struct crowd_member *member, uint64_t now_ms);
void crowd_on_output(struct crowd *crowd, struct crowd_member *member);
struct crowd_count crowd_count(struct crowd *crowd, uint64_t now_ms);

#endif
