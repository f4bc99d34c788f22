/* SPDX-License-Identifier: Apache-2.0
 *
 * parcel.h -- passes requests, replies and events, with all that they point to, to another
 * thread.
 *
 * The wire structs are packed into a channel by one thread, and unpacked by the other.  Both
 * directions of a struct are described once.  An unpacked struct points into its batch, and is
 * valid until that is released.
 */
#ifndef LOCKD_CLIENTS_PARCEL_H
#define LOCKD_CLIENTS_PARCEL_H

#include "libclient/shared/wire/wire.h"
#include "lockd/os/channel.h"

/* All but the id, which stays with the connection. */
void parcel_put_request(struct channel *to, const struct wire_request *request);
void parcel_take_request(struct batch *from, struct wire_request *ret_request);

/* The same. */
void parcel_put_reply(struct channel *to, const struct wire_reply *reply);
void parcel_take_reply(struct batch *from, struct wire_reply *ret_reply);

void parcel_put_notification(struct channel *to, const struct wire_notification *notification);
void parcel_take_notification(struct batch *from, struct wire_notification *ret_notification);

#endif
