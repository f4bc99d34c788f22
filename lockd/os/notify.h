/* SPDX-License-Identifier: Apache-2.0
 *
 * notify.h -- tells the service manager that has started this process how it is doing.
 *
 * systemd, and others with its protocol, name a datagram socket in NOTIFY_SOCKET.  A message
 * consists of lines such as READY=1; sd_notify(3) describes them.
 */
#ifndef LOCKD_OS_NOTIFY_H
#define LOCKD_OS_NOTIFY_H

#include <stdbool.h>
#include <stdint.h>

/* Does a service manager wait for messages? */
bool notify_wanted(void);

/* Never blocks.  False: the message was not sent, for example because the manager has not read
 * earlier ones yet.  Send it again later. */
bool notify_send(const char *message);

/* The manager ends this process if it receives no WATCHDOG=1 for this time.  0: it doesn't. */
uint64_t notify_watchdog_ms(void);

/* Extends the watchdog's period to an hour, until the next notify_send().  Call it before work that
 * a restart would only repeat. */
void notify_expect_stall(void);

/* How often to look for something to report, with this period of the watchdog. */
uint64_t notify_interval_ms(uint64_t watchdog_ms);

#endif
