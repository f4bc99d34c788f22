/* SPDX-License-Identifier: Apache-2.0
 *
 * signals.h -- the signals of a replica, from its start to its exit.
 *
 * A replica has no event loop while it reads its store, which it does at the start and after
 * each snapshot.  Then SIGTERM and SIGINT end it at once, with status 0, and SIGHUP waits.  While
 * there is a loop, all three are blocked, and the loop reads them from a descriptor.  So no signal
 * ever has its default action, and none is lost between two loops.
 */
#ifndef LOCKD_OS_SIGNALS_H
#define LOCKD_OS_SIGNALS_H

#include <stdbool.h>

/* Call before any thread is started, and again when a loop has ended and another will follow. */
void signals_without_loop(void);

/* For a process that runs no replica.  SIGTERM and SIGINT end it as by default, but also if it
 * was started with them blocked, or is process 1 of a container, where its status is 128 plus
 * the signal's number. */
void signals_for_command(void);

/* Blocks the signals.  Returns a descriptor for signals_next(), which the caller closes, or -1
 * and sets errno. */
int signals_open(void);

/* Takes a signal and returns its number; 0: none is pending. */
int signals_next(int fd);

/* Is SIGTERM or SIGINT pending? */
bool signals_stop_pending(void);

#endif
