/* SPDX-License-Identifier: Apache-2.0
 *
 * dispatch.c -- passes each request to the module that serves it.
 */
#include "lockd/core/access/operators.h"
#include "lockd/core/base/names.h"
#include "lockd/core/cache/caches.h"
#include "lockd/core/extensions.h"
#include "lockd/core/replica/members.h"
#include "lockd/core/replica/snapshots.h"
#include "lockd/core/reports/overview.h"
#include "lockd/core/requests/read_levels.h"
#include "lockd/core/requests/reads.h"
#include "lockd/core/requests/writes.h"
#include "lockd/core/sessions/sessions.h"
#include "lockd/core/watch/watches.h"

#include "paxos/base/pure.h"

/* Does the request name a node?  For some operations the name is optional. */
static bool is_named(const struct wire_request *request)
{
    return operation_is(request->method, OP_NAMES_NODE) || request->name.size > 0;
}

/* A quota is the remedy for a shortage, so only a flood of them is refused. */
static bool is_excess_quota(const struct service *s, const struct wire_request *request)
{
    enum { QUOTAS_IN_SHORTAGE_MAX = 4096 };
    return s->cell_shortages != 0 && request->sets_quota && request->owner.size > 0 &&
           lease_counts(s->state).quotas >= QUOTAS_IN_SHORTAGE_MAX &&
           !lease_has_quota(s->state, request->owner);
}

/* Proposes a change of the cell's settings.  `path` is the directory whose quota is set, if any. */
static void request_configure(struct service *s, const struct wire_request *request,
                              struct bytes path)
{
    if (!operators_admit_at_master(s, request)) {
        return;
    }
    if (s->level < PAXOS_LEVEL_SETTINGS) {
        reply_to(s, request, SERVICE_NOT_POSSIBLE)->members_rc = PAXOS_OLD_LEVEL;
    } else if (is_excess_quota(s, request)) {
        const bool is_disk = (s->cell_shortages & PAXOS_DISK_LOW) != 0;
        reply_to(s, request, is_disk ? SERVICE_LOW_SPACE : SERVICE_LOW_MEMORY);
    } else {
        write_request(s, request, path);
    }
}

/* Takes all requests but reads of nodes and locks, and numbered commands. */
static void request_other(struct service *s, uint64_t now_ms, const struct wire_request *request,
                          struct bytes path)
{
    switch ((int)request->method) {
    case OP_CELL_STATUS:
        reply_to(s, request, SERVICE_DONE);
        s->status_asked = true;
        return;
    case OP_CELL_OVERVIEW:
        overview_request(s, request);
        return;
    case OP_SESSION_OPEN:
        write_request(s, request, bytes_of(NULL, 0));
        return;
    case OP_CELL_CONFIGURE:
        request_configure(s, request, path);
        return;
    case OP_SESSION_END:
        if (operators_admit_at_master(s, request)) {
            write_request(s, request, bytes_of(NULL, 0));
        }
        return;
    case OP_SESSION_KEEPALIVE:
    case OP_CACHE_BEGIN:
        keepalive_request(s, now_ms, request);
        return;
    case OP_CACHE_ACK:
        cache_acknowledged(s, request);
        return;
    case OP_WATCH_ADD:
        watch_request(s, now_ms, request);
        return;
    case OP_WATCH_REMOVE:
        unwatch_request(s, request);
        return;
    case OP_CELL_BACKUP:
        backup_request(s, request);
        return;
    case OP_GROUP_RELAY:     /* Is answered at once: see service_relayed(). */
    case OP_CLIENT_IDENTIFY: /* Concerns the connection: see service_identify(). */
    case OP_CLIENT_FORWARD:  /* Concerns the connection: see forward.h. */
        refuse_request(s, request, LEASE_DENIED);
        return;
    default:
        assert(operation_is(request->method, OP_IS_ADMIN));
        members_request(s, request);
        return;
    }
}

void service_request(struct service *s, uint64_t now_ms, const struct wire_request *request)
{
    service_set_time(s, now_ms);
    if (s->awaits_lists && request->method != OP_CELL_STATUS) {
        reply_to(s, request, SERVICE_NOT_MASTER);
        return;
    }
    if (extensions_take_request(s, request)) {
        return;
    }
    struct bytes path = bytes_of(NULL, 0);
    if (is_named(request) && !name_path(s, request->name, request->sequential, &path)) {
        name_refuse(s, request, request->name, /* quote= */ false);
        return;
    }
    if (operation_is(request->method, OP_IS_NUMBERED)) {
        write_numbered(s, request, path);
    } else if (operation_is(request->method, OP_HAS_LEVEL) &&
               request->level != WIRE_LINEARIZABLE) {
        level_request(s, now_ms, request, path);
    } else if (operation_is(request->method, OP_IS_READ)) {
        read_request(s, now_ms, request, path);
    } else {
        request_other(s, now_ms, request, path);
    }
}
