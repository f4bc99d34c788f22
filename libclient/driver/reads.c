/* SPDX-License-Identifier: Apache-2.0
 *
 * reads.c -- the reads of lockd.h, in a synchronous and an asynchronous form, and the fast path
 * for those that a session's cache can answer.
 *
 * The fast path locks the client, and then reads the clock to check the lease.  What the cache
 * contains under this lock was true at that time, which is during the call.  So a suspension
 * after it does no harm.
 */
#include "libclient/driver/client.h"

/* --------------------------------------------------------------------- cached */

bool client_answer_from_cache(struct lockd_session *session, const struct wire_request *request,
                              enum lockd_rc *ret_rc, struct lockd_answer **ret_answer)
{
    struct lockd_answer *answer = NULL;
    if (session == NULL || request->name.data == NULL) {
        return false;
    }
    struct lockd_client *client = client_of_session(session);
    struct client_named_request full;
    request = client_full_request(client, request, &full);
    if (!client_lock(client)) {
        return false;
    }
    const bool valid = engine_cached(session, request, &answer) &&
                       client->driver.looked_ms < engine_cache_until_ms(session);
    client_unlock(client);
    if (valid) {
        *ret_rc = answer->rc;
    }
    if (valid && ret_answer != NULL) {
        *ret_answer = answer;
    } else {
        lockd_answer_free(answer);
    }
    return valid;
}

/* -------------------------------------------------------------------- options */

static bool is_level(enum lockd_level level)
{
    return level == LOCKD_LINEARIZABLE || level == LOCKD_LEASE || level == LOCKD_SEQUENTIAL ||
           level == LOCKD_STALE;
}

static enum wire_level level_of(enum lockd_level level)
{
    switch (level) {
    case LOCKD_LINEARIZABLE:
        return WIRE_LINEARIZABLE;
    case LOCKD_LEASE:
        return WIRE_LEASE;
    case LOCKD_SEQUENTIAL:
        return WIRE_SEQUENTIAL;
    case LOCKD_STALE:
        break;
    }
    return WIRE_STALE;
}

/* Lists and names of ACLs are never cached, nor are reads that may return an old state. */
static bool may_cache(const struct wire_request *request)
{
    return request->level == WIRE_LINEARIZABLE && operation_is(request->method, OP_IS_CACHED);
}

enum lockd_rc client_read_options(struct lockd_client *client,
                                  const struct lockd_read_options *options,
                                  struct wire_request *request,
                                  struct lockd_session **ret_session)
{
    struct lockd_read_options o;
    if (!client_copy_options(&o, sizeof o, options)) {
        return INVALID_OPTIONS_SIZE;
    }
    if (!is_level(o.level)) {
        return invalid("options->level must be a value of enum lockd_level");
    }
    if (o.max_age_ms > 0 && o.level != LOCKD_SEQUENTIAL && o.level != LOCKD_STALE) {
        return invalid("options->max_age_ms requires the level LOCKD_SEQUENTIAL or LOCKD_STALE");
    }
    if (o.session != NULL && client_of_session(o.session) != client) {
        return invalid("options->session belongs to a different client");
    }
    request->level = level_of(o.level);
    request->max_age_ms = o.max_age_ms;
    request->cache = o.session != NULL && may_cache(request);
    *ret_session = request->cache ? o.session : NULL;
    return LOCKD_OK;
}

static enum lockd_rc read_async(struct lockd_client *client, struct wire_request request,
                                const struct lockd_read_options *options, int timeout_ms,
                                lockd_done *done, void *context)
{
    struct lockd_session *session = NULL;
    const enum lockd_rc rc = client_read_options(client, options, &request, &session);
    return rc != LOCKD_OK
               ? rc
               : client_execute_async(client, session, &request, timeout_ms, done, context);
}

static enum lockd_rc read_sync(struct lockd_client *client, struct wire_request request,
                               const struct lockd_read_options *options, int timeout_ms,
                               struct lockd_answer **ret_answer)
{
    struct lockd_session *session = NULL;
    client_clear_answer(ret_answer);
    enum lockd_rc rc = client_read_options(client, options, &request, &session);
    if (rc != LOCKD_OK || client_answer_from_cache(session, &request, &rc, ret_answer)) {
        return rc;
    }
    return client_execute(client, session, &request, timeout_ms, ret_answer);
}

/* ---------------------------------------------------------------------- reads */

enum lockd_rc lockd_get_async(struct lockd_client *client, const char *name,
                              const struct lockd_read_options *options, int timeout_ms,
                              lockd_done *done, void *context)
{
    return read_async(client, client_request(OP_NODE_GET, name), options, timeout_ms, done,
                      context);
}

enum lockd_rc lockd_get(struct lockd_client *client, const char *name,
                        const struct lockd_read_options *options, int timeout_ms,
                        struct lockd_answer **ret_answer)
{
    return read_sync(client, client_request(OP_NODE_GET, name), options, timeout_ms,
                     ret_answer);
}

enum lockd_rc lockd_stat_node_async(struct lockd_client *client, const char *name,
                                    const struct lockd_read_options *options, int timeout_ms,
                                    lockd_done *done, void *context)
{
    return read_async(client, client_request(OP_NODE_STAT, name), options, timeout_ms, done,
                      context);
}

enum lockd_rc lockd_stat_node(struct lockd_client *client, const char *name,
                              const struct lockd_read_options *options, int timeout_ms,
                              struct lockd_answer **ret_answer)
{
    return read_sync(client, client_request(OP_NODE_STAT, name), options, timeout_ms,
                     ret_answer);
}

static struct wire_request list_request(const char *name, const char *after, uint32_t limit)
{
    struct wire_request r = client_request(OP_NODE_LIST, name);
    r.after = client_text(after);
    r.limit = limit;
    return r;
}

enum lockd_rc lockd_list_async(struct lockd_client *client, const char *name, const char *after,
                               uint32_t limit, const struct lockd_read_options *options,
                               int timeout_ms, lockd_done *done, void *context)
{
    return read_async(client, list_request(name, after, limit), options, timeout_ms, done,
                      context);
}

enum lockd_rc lockd_list(struct lockd_client *client, const char *name, const char *after,
                         uint32_t limit, const struct lockd_read_options *options,
                         int timeout_ms, struct lockd_answer **ret_answer)
{
    return read_sync(client, list_request(name, after, limit), options, timeout_ms, ret_answer);
}

enum lockd_rc lockd_get_acl_async(struct lockd_client *client, const char *name,
                                  const struct lockd_read_options *options, int timeout_ms,
                                  lockd_done *done, void *context)
{
    return read_async(client, client_request(OP_NODE_GET_ACL, name), options, timeout_ms, done,
                      context);
}

enum lockd_rc lockd_get_acl(struct lockd_client *client, const char *name,
                            const struct lockd_read_options *options, int timeout_ms,
                            struct lockd_answer **ret_answer)
{
    return read_sync(client, client_request(OP_NODE_GET_ACL, name), options, timeout_ms,
                     ret_answer);
}
