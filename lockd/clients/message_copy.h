/* SPDX-License-Identifier: Apache-2.0
 *
 * message_copy.h -- copies requests, replies and notifications to another thread.
 *
 * One thread packs a struct of wire.h into a channel, with the texts and lists that the
 * message's table describes, and the other thread unpacks it.  An unpacked struct points into
 * its batch, and is valid until the batch is released.  Pointers that don't belong to the
 * message's method or error are copied as they are, and must not be followed.
 */
#ifndef LOCKD_CLIENTS_MESSAGE_COPY_H
#define LOCKD_CLIENTS_MESSAGE_COPY_H

#include "libclient/shared/wire/wire.h"
#include "lockd/os/channel.h"

/* The id of a request or reply isn't copied: it stays with the connection. */
void message_pack_request(struct channel *to, const struct wire_request *request);
void message_unpack_request(struct batch *from, struct wire_request *ret_request);
void message_pack_reply(struct channel *to, const struct wire_reply *reply);
void message_unpack_reply(struct batch *from, struct wire_reply *ret_reply);

void message_pack_notification(struct channel *to, const struct wire_notification *notification);
void message_unpack_notification(struct batch *from, struct wire_notification *ret_notification);

#endif
