/* SPDX-License-Identifier: Apache-2.0
 *
 * raw.h -- clients that send any request of the protocol, for lockctl.  Not installed.
 *
 * A raw client connects like any other client.  The only functions of lockd.h that accept it
 * are lockd_fd(), lockd_process(), lockd_client_trouble() and lockd_client_free().  engine.h
 * has the details.
 */
#ifndef LIBCLIENT_DRIVER_RAW_H
#define LIBCLIENT_DRIVER_RAW_H

#include "libclient/engine/engine.h"
#include "libclient/shared/tls/tls.h"

/* As lockd_client_new().  `notified` may be NULL; see struct engine_config. */
enum lockd_rc client_new_for(const struct lockd_client_options *options, enum engine_use use,
                             lockd_done *notified, void *context,
                             struct lockd_client **ret_client);

/* See engine_send(). */
enum lockd_rc client_send_raw(struct lockd_client *client, const struct wire_request *request,
                              int timeout_ms, lockd_done *done, void *context);

/* See engine_is_refused().  The client need not be raw. */
bool client_is_refused(struct lockd_client *client);

/* See engine_was_turned_away().  Takes any client. */
bool client_was_turned_away(struct lockd_client *client);

/* Whether the connection that ended last had no route from this machine.  Takes any client. */
bool client_is_unroutable(struct lockd_client *client);

/* How TLS failed on the connection that ended last, or TLS_FAULT_NONE.  Takes any client. */
enum tls_fault client_tls_fault(struct lockd_client *client);

/* Makes the client append `advice(fault)` to the reason for which a connection ended, so that the
 * advice stays with that reason in every later message.  Call it before the first request. */
void client_set_tls_advice(struct lockd_client *client,
                           const char *(*advice)(enum tls_fault fault));

#endif
