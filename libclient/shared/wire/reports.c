/* SPDX-License-Identifier: Apache-2.0
 *
 * reports.c -- turns the entries of lease/api/reports.h into tables.  The functions and limits
 * that the entries' options name are defined here.
 */
#include "libclient/shared/wire/records.h"

#include "libclient/shared/wire/value.h"

/* No lock of an overview is printed beyond this size.  The last lock and the rest of the reply
 * must still fit into the line. */
enum { LOCKS_BYTES_MAX = WIRE_LINE_MAX - 16384 };

static bool has_quotas(const void *overview, const struct wire_value *object)
{
    (void)overview;
    return wire_member(object, "quotas") != NULL;
}

static bool has_next_page(const void *sessions)
{
    return ((const struct wire_sessions *)sessions)->more;
}

bool wire_is_master(const struct wire_status *status)
{
    return status->serving || status->group_waiting;
}

bool wire_is_forming(const struct wire_status *status)
{
    return WIRE_TEXT_IS(status->role, "forming");
}

#define FIELD_ROW(...) WIRE_FIELD(__VA_ARGS__),
#define OBJECT_ROW(...) WIRE_OBJECT(__VA_ARGS__),
#define LIST_ROW(...) WIRE_LIST(__VA_ARGS__),
#define TABLE_OF(ENTRIES) WIRE_TABLE(ENTRIES(FIELD_ROW, OBJECT_ROW, LIST_ROW))

#define WIRE_RECORD struct wire_member
static const struct wire_table wire_member_table = TABLE_OF(WIRE_MEMBER_ENTRIES);
#undef WIRE_RECORD

#define WIRE_RECORD struct wire_group_link
static const struct wire_table wire_group_link_table = TABLE_OF(WIRE_GROUP_LINK_ENTRIES);
#undef WIRE_RECORD

#define WIRE_RECORD struct wire_revocation_list
static const struct wire_table wire_revocation_list_table = TABLE_OF(WIRE_REVOCATION_LIST_ENTRIES);
#undef WIRE_RECORD

#define WIRE_RECORD struct wire_budget
static const struct wire_table wire_budget_table = TABLE_OF(WIRE_BUDGET_ENTRIES);
#undef WIRE_RECORD

#define WIRE_RECORD struct wire_status
const struct wire_table wire_status_table = TABLE_OF(WIRE_STATUS_ENTRIES);
#undef WIRE_RECORD

#define WIRE_RECORD struct wire_quota
const struct wire_table wire_quota_table = TABLE_OF(WIRE_QUOTA_ENTRIES);
#undef WIRE_RECORD

#define WIRE_RECORD struct wire_overview_claim
static const struct wire_table wire_overview_claim_table =
    TABLE_OF(WIRE_OVERVIEW_CLAIM_ENTRIES);
#undef WIRE_RECORD

#define WIRE_RECORD struct wire_overview_lock
static const struct wire_table wire_overview_lock_table = TABLE_OF(WIRE_OVERVIEW_LOCK_ENTRIES);
#undef WIRE_RECORD

#define WIRE_RECORD struct wire_overview_session
static const struct wire_table wire_overview_session_table =
    TABLE_OF(WIRE_OVERVIEW_SESSION_ENTRIES);
#undef WIRE_RECORD

#define WIRE_RECORD struct wire_overview_master
static const struct wire_table wire_overview_master_table =
    TABLE_OF(WIRE_OVERVIEW_MASTER_ENTRIES);
#undef WIRE_RECORD

#define WIRE_RECORD struct wire_reserved_name
static const struct wire_table wire_reserved_name_table = TABLE_OF(WIRE_RESERVED_NAME_ENTRIES);
#undef WIRE_RECORD

#define WIRE_RECORD struct wire_reservation
static const struct wire_table wire_reservation_table = TABLE_OF(WIRE_RESERVATION_ENTRIES);
#undef WIRE_RECORD

#define WIRE_RECORD struct wire_totals
static const struct wire_table wire_totals_table = TABLE_OF(WIRE_TOTALS_ENTRIES);
#undef WIRE_RECORD

#define WIRE_RECORD struct wire_overview
const struct wire_table wire_overview_table = TABLE_OF(WIRE_OVERVIEW_ENTRIES);
#undef WIRE_RECORD

#define WIRE_RECORD struct wire_session_lock
static const struct wire_table wire_session_lock_table = TABLE_OF(WIRE_SESSION_LOCK_ENTRIES);
#undef WIRE_RECORD

#define WIRE_RECORD struct wire_session
static const struct wire_table wire_session_table = TABLE_OF(WIRE_SESSION_ENTRIES);
#undef WIRE_RECORD

#define WIRE_RECORD struct wire_sessions
const struct wire_table wire_sessions_table = TABLE_OF(WIRE_SESSIONS_ENTRIES);
#undef WIRE_RECORD

void wire_print_listed_session(struct wire_buffer *b, const struct wire_session *session)
{
    wire_print_object(b, &wire_session_table, session);
}
