/* SPDX-License-Identifier: Apache-2.0
 *
 * exceeded.h -- records in a reply which limit has refused the request, for its message.
 */
#ifndef LOCKD_CORE_BASE_EXCEEDED_H
#define LOCKD_CORE_BASE_EXCEEDED_H

#include "lockd/core/base/core.h"

void exceeded_set(struct service *s, struct service_reply *reply, enum service_limit limit,
                  uint64_t value);

/* For a limit on both a number and a size. */
void exceeded_set_both(struct service *s, struct service_reply *reply, enum service_limit limit,
                       uint64_t value, uint64_t bytes);

/* For SERVICE_OVERLOADED: the queue in which requests of this kind wait. */
void exceeded_by_queue(struct service *s, struct service_reply *reply);

/* For SERVICE_BAD_NAME.  Does nothing unless the name is too long. */
void exceeded_by_name(struct service *s, struct bytes name, struct service_reply *reply);

#endif
