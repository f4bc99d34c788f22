/* SPDX-License-Identifier: Apache-2.0
 *
 * encode.h -- turns a request into a command for lease/.
 */
#ifndef LOCKD_CORE_REQUESTS_ENCODE_H
#define LOCKD_CORE_REQUESTS_ENCODE_H

#include "lockd/core/base/core.h"

/* Does a member of the request exceed its limit?  The parser checks most limits, but simulated
 * clients bypass it. */
bool request_is_too_large(const struct wire_request *request);

/* Builds the command, except for its guard and a transaction's body.  The command borrows the
 * request's strings. */
void encode_command(const struct wire_request *request, struct bytes path,
                    struct lease_command *ret_command);

/* Encodes a transaction's conditions and operations into `ret_body`, which is valid until the
 * next call.  Returns SERVICE_DONE, or the reason why the transaction can't be proposed.  For
 * an invalid name, `ret_name` is that name. */
enum service_outcome encode_txn(struct service *s, const struct wire_request *request,
                                struct bytes *ret_body, struct bytes *ret_name);

void encode_free(struct service *s);

#endif
