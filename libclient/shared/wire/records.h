/* SPDX-License-Identifier: Apache-2.0
 *
 * records.h -- the tables of the structs that results and errors contain.  `wire_x_table`
 * describes `struct wire_x`.  Private to libclient/shared/wire/.
 */
#ifndef LIBCLIENT_SHARED_WIRE_RECORDS_H
#define LIBCLIENT_SHARED_WIRE_RECORDS_H

#include "libclient/shared/wire/fields.h"

/* A list takes no more elements beyond this size.  The last element and the rest of the reply
 * must still fit into the line. */
enum { WIRE_LIST_BYTES_MAX = WIRE_LINE_MAX - 8192 };

/* records.c */
extern const struct wire_table wire_stat_table, wire_child_table, wire_result_table,
    wire_claim_table, wire_lock_table, wire_snapshot_piece_table;

/* reports.c */
extern const struct wire_table wire_status_table, wire_quota_table, wire_overview_table,
    wire_sessions_table;

/* The members of an error that tell a client how to continue; see retry.c. */
extern const struct wire_table wire_retry_table;

#endif
