/* SPDX-License-Identifier: Apache-2.0
 *
 * names.c -- see names.h.
 */
#include "lockd/core/base/names.h"

#include "lockd/core/base/exceeded.h"
#include "lockd/core/base/hooks.h"
#include "lockd/core/base/read_queue.h"

#include "paxos/base/pure.h"

static bool is_this_cell(const struct service *s, struct bytes word)
{
    static const char local[] = "local";
    return bytes_equal(word, bytes_of(local, sizeof local - 1)) ||
           bytes_equal(word, bytes_of(s->config.cell, strlen(s->config.cell))) ||
           hook_is_alias(s, word);
}

/* The name of a numbered node may end with a slash, before its number. */
static bool is_path(struct bytes path, bool prefix)
{
    if (prefix && path.size > 0 && path.data[path.size - 1] == '/') {
        path.size--;
    }
    return path.size == 0 ? prefix : lease_path_check(path) == LEASE_OK;
}

/* Splits /ls/<cell>/<path>.  `ret_path->data` is NULL for the root.  False: it is invalid. */
static inline bool split_name(struct bytes name, bool prefix, struct bytes *ret_cell,
                              struct bytes *ret_path)
{
    static const char names[] = "/ls/";
    const size_t names_size = sizeof names - 1;
    if (name.size < names_size || memcmp(name.data, names, names_size) != 0) {
        return false;
    }
    *ret_path = bytes_of(name.data + names_size, name.size - names_size);
    *ret_cell = group_cut(ret_path, '/');
    return ret_path->data == NULL || is_path(*ret_path, prefix);
}

bool name_path(const struct service *s, struct bytes name, bool prefix, struct bytes *ret_path)
{
    struct bytes cell, path;
    if (!split_name(name, prefix, &cell, &path) || !is_this_cell(s, cell)) {
        return false;
    }
    *ret_path = path;
    return true;
}

bool txn_first_path(const struct service *s, const struct wire_txn *txn, struct bytes *ret_path)
{
    const struct wire_request *first = txn->then_count > 0 ? txn->then : txn->otherwise;
    return name_path(s, first->name, first->sequential, ret_path);
}

bool guard_path(const struct service *s, const struct lease_guard *named,
                struct lease_guard *ret_guard)
{
    *ret_guard = *named;
    if (named->path.data == NULL) {
        return true;
    }
    if (!name_path(s, named->path, /* prefix= */ false, &ret_guard->path)) {
        return false;
    }
    if (ret_guard->path.data == NULL) {
        ret_guard->path.data = named->path.data; /* The root.  NULL would mean "no guard". */
    }
    return true;
}

struct bytes name_of_path(struct service *s, struct bytes path)
{
    static const char prefix[] = "/ls/";
    const char *cell = s->group_name[0] != '\0' ? s->group_name : s->config.cell;
    const size_t capacity = sizeof prefix + strlen(cell) + path.size;
    struct writer name = writer_over(keep_bytes(s, capacity), capacity);
    write_raw(&name, prefix, sizeof prefix - 1);
    write_raw(&name, cell, strlen(cell));
    if (path.size > 0) {
        write_u8(&name, '/');
        write_raw(&name, path.data, path.size);
    }
    return bytes_of(name.data, name.size);
}

/* ----------------------------------------------------------------- refusals */

/* Whether the name is wrong only in its cell, which a newer state may know from a group. */
static bool is_of_unknown_cell(const struct service *s, struct bytes name)
{
    struct bytes cell, path;
    return split_name(name, /* prefix= */ true, &cell, &path) && group_name_valid(cell) &&
           !is_this_cell(s, cell);
}

/* Whether this replica may refuse the name of an unknown cell from its own state, which may lag.
 * The followers of a group never may.  A present or former master may only if the request accepts
 * an old state, because its clients expect the newest. */
static bool refuses_at_once(const struct service *s, const struct wire_request *request)
{
    const bool accepts_old =
        operation_is(request->method, OP_HAS_LEVEL) && request->level >= WIRE_SEQUENTIAL;
    return s->epoch != 0 ? accepts_old : !s->in_group && (accepts_old || !s->was_master);
}

void name_refuse(struct service *s, const struct wire_request *request, struct bytes name,
                 bool quote)
{
    if (!is_of_unknown_cell(s, name) || refuses_at_once(s, request)) {
        struct service_reply *reply = reply_to(s, request, SERVICE_BAD_NAME);
        if (quote) {
            reply->refused_path = keep_copy(s, name);
            exceeded_by_name(s, name, reply);
        }
        return;
    }
    uint8_t *names;
    name.size = quote ? name.size : 0;
    struct pending_read *read = read_queue_add(s, s->now_ms, request, name.size, &names);
    if (read != NULL) {
        read->bad_name = true;
        read->path_size = (uint16_t)name.size;
        if (name.size > 0) {
            memcpy(names, name.data, name.size);
        }
    }
}
