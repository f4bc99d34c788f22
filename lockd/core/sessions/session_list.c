/* SPDX-License-Identifier: Apache-2.0
 *
 * session_list.c -- see session_list.h.
 *
 * An operator sees all sessions.  Any other client sees those of its own principal, and of
 * their locks only the names that it may read.  A filter can leave a page empty, so only `next`
 * shows whether the list is complete.
 */
#include "lockd/core/sessions/session_list.h"

#include "lease/group/group.h"
#include "lockd/core/access/access.h"
#include "lockd/core/base/names.h"

#include "paxos/base/pure.h"

/* A page ends when its paths are this long together, so that its reply fits into a line. */
enum { PATHS_BYTES = 64 * 1024 };

struct session_page {
    struct service *s;
    const struct pending_read *read;
    const struct bytes *lock; /* NULL: any session, also one without claims. */
    struct bytes principal;
    struct wire_session *sessions;
    uint32_t count;
    uint32_t work;
    size_t paths_bytes;
    struct wire_session_lock claims[SERVICE_SUBJECT_CLAIMS]; /* Of the present session. */
    uint32_t claims_count;
};

static void add_claim(void *context, struct bytes path, const struct lease_claim *claim)
{
    struct session_page *page = context;
    page->work++;
    if (page->read->sees_all || access_lock(page->s, page->read->principal, path)) {
        page->paths_bytes += path.size;
        page->claims[page->claims_count++] =
            (struct wire_session_lock){.name = name_of_path(page->s, path),
                                       .mode = claim->mode,
                                       .delay_ms = claim->delay_ms,
                                       .held = claim->held};
    }
}

static bool is_wanted(const struct session_page *page, struct bytes principal)
{
    return (page->read->sees_all ||
            bytes_equal(principal, access_name(page->s, page->read->principal))) &&
           (page->principal.size == 0 || bytes_equal(principal, page->principal));
}

static void add_session(struct session_page *page, uint64_t id, uint32_t claims_max)
{
    struct service *s = page->s;
    struct lease_session session;
    page->work++;
    if (!lease_session_get(s->state, id, &session) || !is_wanted(page, session.principal)) {
        return;
    }
    page->claims_count = 0;
    lease_session_claims(s->state, id, page->lock, claims_max, add_claim, page);
    if (page->lock != NULL && page->claims_count == 0) {
        return;
    }
    const uint64_t renewed_ms = keeper_renewed_ms(s->keeper, id);
    const size_t size = page->claims_count * sizeof *page->claims;
    page->sessions[page->count++] = (struct wire_session){
        .session = session.id,
        .label = session.label,
        .principal = session.principal,
        .opened_ms = session.opened_wall_ms,
        .lease_ms = session.lease_ms,
        .left_ms = keeper_lease_left_ms(s->keeper, id, s->now_ms),
        .renewed_ms_ago = renewed_ms == UINT64_MAX ? LEASE_ANY : s->now_ms - renewed_ms,
        .ending = session.ending,
        .held = session.held,
        .waiting = session.waiting,
        .opens = session.opens,
        .locks = size == 0 ? NULL : memcpy(keep_bytes(s, size), page->claims, size),
        .locks_count = page->claims_count,
    };
}

/* Returns the id after which the next page begins; 0: no session is left. */
static uint64_t add_sessions(struct session_page *page, uint64_t after, uint32_t limit)
{
    for (uint64_t id; (id = lease_session_next(page->s->state, after)) != 0; after = id) {
        if (page->count == limit || page->work >= SESSION_LIST_WORK ||
            page->paths_bytes >= PATHS_BYTES) {
            return after;
        }
        add_session(page, id, SERVICE_SESSION_CLAIMS);
    }
    return 0;
}

enum lease_rc session_list_answer(struct service *s, const struct pending_read *read,
                                  struct bytes path, struct bytes principal,
                                  struct service_reply *reply, uint32_t *work)
{
    /* In a group, only the cell that serves the name knows who may read it. */
    if (read->named && !read->sees_all && lease_group_placement(s->state, path).rc == LEASE_OK &&
        !access_lock(s, read->principal, path)) {
        return LEASE_DENIED;
    }
    const uint64_t target_session = read->target_session;
    const uint32_t limit = target_session != 0                          ? 1
                           : read->limit < SERVICE_SESSIONS_PAGE ? read->limit
                                                                 : SERVICE_SESSIONS_PAGE;
    struct session_page page = {.s = s,
                                .read = read,
                                .lock = read->named ? &path : NULL,
                                .principal = principal,
                                .sessions = keep_bytes(s, limit * sizeof *page.sessions)};
    struct wire_sessions *list = keep_bytes(s, sizeof *list);
    *list = (struct wire_sessions){.sessions = page.sessions};
    if (target_session != 0) {
        add_session(&page, target_session, SERVICE_SUBJECT_CLAIMS);
    } else {
        list->next = add_sessions(&page, read->page_cursor, limit);
    }
    list->sessions_count = page.count;
    list->more = list->next != 0;
    reply->sessions = list;
    *work += page.work + limit; /* An empty page takes memory, too. */
    return LEASE_OK;
}
