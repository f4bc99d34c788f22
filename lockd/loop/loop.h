/* SPDX-License-Identifier: Apache-2.0
 *
 * loop.h -- the daemon's event loop, which connects sockets, service and writer.
 *
 * One turn reads all available input and passes it to the service.  Then it asks the service
 * once what to do, and does it.  So all events of a turn share one log entry, one transaction
 * and one sync, and each connection gets one write.
 */
#ifndef LOCKD_LOOP_LOOP_H
#define LOCKD_LOOP_LOOP_H

#include "lockd/config/config.h"
#include "lockd/boot/boot.h"

enum {
    LOOP_ROUNDS = 8,      /* Rounds of the service in one turn, at most. */
    LOOP_TURN_MS = 2,     /* No further round starts after this time. */
    LOOP_SLOW_MS = 100,   /* A turn that takes longer is logged. */
    LOOP_STOP_MS = 2000,  /* For a clean shutdown, without the writer's last sync. */
    LOOP_NOTE_MS = 10000, /* Interval for logging the same note of paxos again. */
};

enum loop_outcome {
    LOOP_STOPPED = 0, /* Cleanly, by a signal. */
    LOOP_FAILED = 1,
    /* The state in memory is out of date, because a snapshot has replaced the one in the store,
     * or it lacks a row that is damaged there.  Start again from the store. */
    LOOP_RESTART,
    LOOP_ENDED, /* This replica can't take part again, for example because it was removed. */
};

/* What stays open after LOOP_RESTART.  A replica that runs outlasts files that can't be used,
 * so it must not depend on opening them again.  A member is NULL if it isn't configured. */
struct loop_files {
    struct tls_source *ports[CONFIG_LISTENERS_MAX], *peers, *other_cells, *http;
    struct certificates_load *port_loads[CONFIG_LISTENERS_MAX], *peers_load, *other_cells_load;
    struct certificates_load *http_load;
    struct audit *audit;
};

/* Can the configured certificates be used?  False: `ret_error` has the reason.  `warn`: also
 * prints what a replica that starts with them would warn about. */
bool loop_check_certificates(const struct config *config, bool warn,
                             char ret_error[CONFIG_ERROR_MAX]);

/* Serves until a signal arrives, or until the replica has to stop.  Then closes everything but
 * `files`, including `booted`.  `restarted`: an earlier call has opened `files`, which begin
 * empty, and printed the line "ready". */
enum loop_outcome loop_run(const struct config *config, struct booted *booted,
                           struct loop_files *files, bool restarted);

void loop_close_files(struct loop_files *files);

#endif
