/* SPDX-License-Identifier: Apache-2.0
 *
 * status.h -- helps to fill the structs of lease/api/reports.h, which go to clients as they are.
 */
#ifndef LOCKD_CORE_REPORTS_STATUS_H
#define LOCKD_CORE_REPORTS_STATUS_H

#include "lockd/core/base/core.h"

/* The full name of a node: "/ls/", the name of the group or else of the cell, and the path.  Valid
 * until service_advance(). */
struct bytes report_name(struct service *s, struct bytes path);

/* The time from `from_ms` to `to_ms`; 0 if `from_ms` is later, because replicas' wall clocks may
 * differ. */
static inline uint64_t report_elapsed_ms(uint64_t from_ms, uint64_t to_ms)
{
    return from_ms < to_ms ? to_ms - from_ms : 0;
}

#endif
