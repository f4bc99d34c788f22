/* SPDX-License-Identifier: Apache-2.0 */
#include "tools/check/model.h"

#include "paxos/base/hash.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

/* -------------------------------------------------------------------- nodes */

/* The index of `path`, or that at which to insert it. */
static uint32_t lower_bound(const struct model *m, struct bytes path)
{
    uint32_t low = 0, high = m->count;
    while (low < high) {
        const uint32_t middle = low + (high - low) / 2;
        if (bytes_compare(m->nodes[middle].path, path) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

struct model_node *model_find(const struct model *m, struct bytes path)
{
    const uint32_t at = lower_bound(m, path);
    return at < m->count && bytes_equal(m->nodes[at].path, path) ? &m->nodes[at] : NULL;
}

static struct model_node *insert(struct model *m, const struct model_node *node)
{
    m->nodes = alloc_grow(m->nodes, m->count, &m->capacity, sizeof *m->nodes);
    const uint32_t at = lower_bound(m, node->path);
    memmove(&m->nodes[at + 1], &m->nodes[at], (m->count - at) * sizeof *m->nodes);
    m->nodes[at] = *node;
    m->count++;
    return &m->nodes[at];
}

static void erase(struct model *m, const struct model_node *node)
{
    const size_t at = (size_t)(node - m->nodes);
    m->count--;
    memmove(&m->nodes[at], &m->nodes[at + 1], (m->count - at) * sizeof *m->nodes);
}

struct model_node *model_find_instance(const struct model *m, uint64_t instance)
{
    for (uint32_t i = 0; i < m->count; i++) {
        if (m->nodes[i].instance == instance) {
            return &m->nodes[i];
        }
    }
    return NULL;
}

void model_start(struct model *m, const struct lease_limits *limits)
{
    m->limits = *limits;
    m->count = 0;
    m->revision = 0;
    m->version = LEASE_COMMAND_VERSION;
    m->instances = 1; /* The root. */
    insert(m, &(struct model_node){.kind = LEASE_DIRECTORY, .instance = 1});
}

void model_free(struct model *m)
{
    model_free_sessions(m);
    free(m->nodes);
    free(m->events);
    free(m->scratch);
    free(m->quotas);
    history_free(&m->kept);
    *m = (struct model){.nodes = NULL};
}

/* -------------------------------------------------------------------- paths */

struct bytes model_parent_path(struct bytes path)
{
    size_t size = path.size;
    while (size > 0 && path.data[size - 1] != '/') {
        size--;
    }
    return bytes_of(path.data, size == 0 ? 0 : size - 1);
}

enum lease_rc model_check_parents(const struct model *m, struct bytes path)
{
    for (size_t i = 0; i < path.size; i++) {
        if (path.data[i] == '/') {
            const struct model_node *node = model_find(m, bytes_of(path.data, i));
            if (node == NULL) {
                return LEASE_NO_PARENT;
            }
            if (node->kind != LEASE_DIRECTORY) {
                return LEASE_NOT_A_DIRECTORY;
            }
        }
    }
    return LEASE_OK;
}

enum lease_rc model_explain_missing(const struct model *m, struct bytes path)
{
    const enum lease_rc parents = model_check_parents(m, path);
    return parents == LEASE_NOT_A_DIRECTORY ? parents : LEASE_NO_NODE;
}

bool model_is_other(const struct model_node *node, uint64_t if_instance)
{
    return if_instance != LEASE_ANY && if_instance != node->instance;
}

/* A directory has content once it was written. */
static bool has_content(const struct model_node *node)
{
    return node->content_generation > 0;
}

/* That of the first holder; 0: there is none. */
static uint64_t lock_token(const struct model *m, const struct model_node *node)
{
    for (uint32_t i = 0; i < m->claims_count; i++) {
        const struct model_claim *claim = &m->claims[i];
        if (claim->instance == node->instance && claim->held) {
            return model_token(m, claim);
        }
    }
    return 0;
}

struct lease_stat model_stat(const struct model *m, const struct model_node *node)
{
    return (struct lease_stat){
        .kind = node->kind,
        .instance = node->instance,
        .content_generation = node->content_generation,
        .lock_generation = node->lock_generation,
        .checksum = has_content(node) ? hash64(node->content.data, node->content.size) : 0,
        .revision = node->revision,
        .modified_wall_ms = node->modified_wall_ms,
        .size = node->content.size,
        .children = node->children,
        .lock_token = lock_token(m, node),
        .ephemeral = node->ephemeral,
        .acl_generation = node->acl_generation,
    };
}

/* ------------------------------------------------------------------ changes */

void model_add_event(struct model_step *step, const struct model_node *node,
                     const struct lease_event *event)
{
    struct model *m = step->m;
    m->revision = step->revision;
    m->events = alloc_grow(m->events, m->events_count, &m->events_capacity, sizeof *m->events);
    struct model_event *happened = &m->events[m->events_count++];
    *happened = (struct model_event){.event = *event, .by = step->session};
    happened->event.revision = step->revision;
    happened->event.wall_ms = step->wall_ms;
    happened->event.path = node->path;
    happened->event.kind = node->kind;
    happened->event.instance = node->instance;
    happened->event.ephemeral = node->ephemeral;
    happened->event.acl_read = node->acl[LEASE_READ];
    if (m->version >= LEASE_VERSION_PRINCIPALS) {
        happened->event.principal =
            event->session != 0 ? model_session(m, event->session)->principal : step->cause;
    }
}

static void add_old_content(struct lease_event *event, const struct model_node *node)
{
    event->has_old = has_content(node) && node->content.size <= LEASE_EVENT_CONTENT_MAX;
    if (event->has_old) {
        event->old = node->content;
    }
}

static void add_new_content(struct lease_event *event, const struct model_node *node)
{
    event->generation = node->content_generation;
    if (has_content(node)) {
        event->content_size = (uint32_t)node->content.size;
        event->has_content = node->content.size <= LEASE_EVENT_CONTENT_MAX;
    }
    if (event->has_content) {
        event->content = node->content;
    }
}

struct model_node *model_make_node(struct model_step *step, struct bytes path,
                                   enum lease_kind kind, struct bytes content, bool ephemeral)
{
    struct model *m = step->m;
    struct lease_event event = {.change = LEASE_CREATED};
    struct model_node *parent = model_find(m, model_parent_path(path));
    assert(parent != NULL); /* Otherwise the command was refused. */
    if (!ephemeral) {
        model_make_permanent(m, parent);
    }
    parent->children++;
    event.parent = parent->instance;
    struct model_node new = {.path = path,
                             .content = content,
                             .kind = kind,
                             .instance = ++m->instances,
                             .content_generation = kind == LEASE_FILE || content.size > 0,
                             .revision = step->revision,
                             .modified_wall_ms = step->wall_ms,
                             .ephemeral = ephemeral,
                             .owner = model_owner(step)};
    memcpy(new.acl, parent->acl, sizeof new.acl);
    struct model_node *node = insert(m, &new);
    add_new_content(&event, node);
    model_add_event(step, node, &event);
    return node;
}

static uint64_t ttl_of(const struct model_step *step)
{
    return step->command != NULL ? step->command->ttl_ms : 0;
}

enum lease_rc model_write(struct model_step *step, struct model_node *node, struct bytes content)
{
    const enum lease_rc rc = model_allow_growth(step->m, node, content.size);
    if (rc != LEASE_OK) {
        return rc;
    }
    struct lease_event event = {.change = LEASE_WRITTEN};
    model_make_permanent(step->m, node);
    add_old_content(&event, node);
    node->content = content;
    node->content_generation++;
    node->revision = step->revision;
    node->modified_wall_ms = step->wall_ms;
    add_new_content(&event, node);
    model_add_event(step, node, &event);
    model_renew(node, ttl_of(step));
    return LEASE_OK;
}

void model_remove_node(struct model_step *step, const struct model_node *node)
{
    struct model *m = step->m;
    const uint64_t parent = model_find(m, model_parent_path(node->path))->instance;
    struct lease_event event = {
        .change = LEASE_DELETED, .parent = parent, .failed = node->expired};
    model_end_node_uses(step, node->instance);
    add_old_content(&event, node);
    model_add_event(step, node, &event);
    model_remove_quota(m, node->instance);
    erase(m, node);
    model_find_instance(m, parent)->children--;
    if (!step->in_txn) {
        model_remove_unused(step, parent);
    }
}

/* ----------------------------------------------------------------- commands */

static enum lease_rc make(struct model_step *step, const struct history_request *request,
                          enum lease_kind kind, struct history_result *result)
{
    const enum lease_rc rc = model_allow_new(step, request->path, request->content.size);
    if (rc != LEASE_OK) {
        return rc;
    }
    model_make_parents(step, request->path, /* implicit= */ false);
    struct model_node *node =
        model_make_node(step, request->path, kind, request->content, /* ephemeral= */ false);
    model_renew(node, ttl_of(step));
    result->stat = model_stat(step->m, node);
    return LEASE_OK;
}

static enum lease_rc check_generation(const struct model *m, const struct model_node *node,
                                      const struct history_request *request,
                                      struct history_result *result)
{
    if (request->if_generation != HISTORY_ANY &&
        request->if_generation != node->content_generation) {
        if (model_may(m, request->path, request->principal, LEASE_READ)) {
            result->stat = model_stat(m, node);
        }
        return LEASE_CONFLICT;
    }
    return LEASE_OK;
}

static enum lease_kind kind_to_put(const struct history_request *request)
{
    return request->kind == LEASE_DIRECTORY ? LEASE_DIRECTORY : LEASE_FILE;
}

static enum lease_rc put_missing(struct model_step *step, const struct history_request *request,
                                 struct history_result *result)
{
    const bool may_be_new =
        request->if_generation == HISTORY_ANY || request->if_generation == 0;
    if (!may_be_new || request->if_instance != HISTORY_ANY) {
        return LEASE_NO_NODE;
    }
    const enum lease_rc rc = make(step, request, kind_to_put(request), result);
    result->created = rc == LEASE_OK;
    return rc;
}

static enum lease_rc put(struct model_step *step, const struct history_request *request,
                         struct history_result *result)
{
    struct model *m = step->m;
    const enum lease_rc parents = model_check_way(step, request->path);
    if (parents != LEASE_OK) {
        return parents;
    }
    struct model_node *node = model_find(m, request->path);
    if (node == NULL) {
        return put_missing(step, request, result);
    }
    if (model_is_other(node, request->if_instance)) {
        return LEASE_STALE_INSTANCE;
    }
    if (request->if_generation == 0) {
        return LEASE_EXISTS;
    }
    if (node->kind != kind_to_put(request)) {
        return node->kind == LEASE_DIRECTORY ? LEASE_NOT_A_FILE : LEASE_NOT_A_DIRECTORY;
    }
    enum lease_rc rc = check_generation(m, node, request, result);
    rc = rc == LEASE_OK ? model_write(step, node, request->content) : rc;
    if (rc == LEASE_OK) {
        result->stat = model_stat(m, node);
    }
    return rc;
}

/* The path with the number of the next instance or, if there is a node already, of one that is
 * 1, 3, 7 and so on later. */
static struct bytes take_number(struct model *m, struct bytes prefix)
{
    char text[LEASE_PATH_MAX + LEASE_SEQUENCE_DIGITS + 1];
    struct bytes path;
    const uint64_t next = m->instances + 1;
    uint64_t later = 0;
    do {
        m->instances = next + later;
        later = 2 * later + 1;
        const int size = snprintf(text, sizeof text, "%.*s%016" PRIu64, (int)prefix.size,
                                  (const char *)prefix.data, m->instances);
        path = bytes_of(text, (size_t)size);
    } while (model_find(m, path) != NULL);
    m->instances--; /* The node takes it. */
    return history_copy(&m->kept, path);
}

static enum lease_rc create_numbered(struct model_step *step,
                                     const struct history_request *request,
                                     struct history_result *result)
{
    struct model *m = step->m;
    enum lease_rc parents = model_check_way(step, request->path);
    if (parents == LEASE_OK && model_missing_parents(m, request->path) > 0) {
        parents = model_allow_new(step, request->path, request->content.size);
    }
    if (parents != LEASE_OK) {
        return parents;
    }
    model_make_parents(step, request->path, /* implicit= */ false); /* They take numbers first. */
    const uint64_t instances = m->instances;
    struct history_request numbered = *request;
    numbered.path = take_number(m, request->path);
    const enum lease_rc rc = make(step, &numbered, request->kind, result);
    if (rc != LEASE_OK) {
        m->instances = instances;
    }
    return rc;
}

/* Creating a directory where an implicit one is succeeds, and keeps that one. */
static enum lease_rc adopt(struct model_step *step, struct model_node *node, struct bytes content,
                           struct history_result *result)
{
    const enum lease_rc rc = content.size > 0 ? model_write(step, node, content) : LEASE_OK;
    if (rc == LEASE_OK) {
        model_make_permanent(step->m, node);
        result->stat = model_stat(step->m, node);
    }
    return rc;
}

static enum lease_rc create(struct model_step *step, const struct history_request *request,
                            struct history_result *result)
{
    const struct model *m = step->m;
    if (step->command != NULL && step->command->sequential) {
        return create_numbered(step, request, result);
    }
    if (request->path.size == 0) {
        return LEASE_IS_ROOT;
    }
    const enum lease_rc parents = model_check_way(step, request->path);
    if (parents != LEASE_OK) {
        return parents;
    }
    struct model_node *node = model_find(m, request->path);
    if (node == NULL) {
        return make(step, request, request->kind, result);
    }
    return node->implicit && request->kind == LEASE_DIRECTORY
               ? adopt(step, node, request->content, result)
               : LEASE_EXISTS;
}

static enum lease_rc delete_node(struct model_step *step, const struct history_request *request,
                                 struct history_result *result)
{
    const struct model *m = step->m;
    if (request->path.size == 0) {
        return LEASE_IS_ROOT;
    }
    const struct model_node *node = model_find(m, request->path);
    if (node == NULL) {
        return model_explain_missing(m, request->path);
    }
    if (model_is_other(node, request->if_instance)) {
        return LEASE_STALE_INSTANCE;
    }
    const enum lease_rc rc = check_generation(m, node, request, result);
    if (rc != LEASE_OK) {
        return rc;
    }
    if (node->children > 0) {
        return LEASE_NOT_EMPTY;
    }
    if (model_claimed_by_others(m, node->instance, step->session)) {
        return LEASE_LOCKED;
    }
    model_remove_node(step, node);
    return LEASE_OK;
}

/* -------------------------------------------------------------------- reads */

static enum lease_rc look_up(const struct model *m, struct bytes path,
                             const struct model_node **ret_node)
{
    *ret_node = model_find(m, path);
    return *ret_node != NULL ? LEASE_OK : model_explain_missing(m, path);
}

static enum lease_rc get(const struct model *m, const struct history_request *request,
                         struct history_result *result)
{
    const struct model_node *node;
    const enum lease_rc rc = look_up(m, request->path, &node);
    if (rc != LEASE_OK) {
        return rc;
    }
    if (request->type == HISTORY_GET) {
        if (!has_content(node)) {
            return LEASE_NOT_A_FILE;
        }
        result->content = node->content;
    }
    result->stat = model_stat(m, node);
    return LEASE_OK;
}

/* Whether `node` is a child of `directory`.  `ret_name` is its name there. */
static bool is_child(const struct model_node *node, struct bytes directory,
                     struct bytes *ret_name)
{
    const size_t prefix = directory.size + (directory.size > 0); /* With the slash. */
    if (node->path.size == 0 || !bytes_equal(model_parent_path(node->path), directory)) {
        return false;
    }
    *ret_name = bytes_of(node->path.data + prefix, node->path.size - prefix);
    return true;
}

static struct writer scratch_of(struct model *m, size_t size)
{
    if (size > m->scratch_size) {
        m->scratch = alloc_or_abort(realloc(m->scratch, size));
        m->scratch_size = size;
    }
    return writer_over(m->scratch, size);
}

static enum lease_rc get_acl(struct model *m, const struct history_request *request,
                             struct history_result *result)
{
    const struct model_node *node;
    const enum lease_rc rc = look_up(m, request->path, &node);
    if (rc == LEASE_OK) {
        struct writer w = scratch_of(m, HISTORY_ACL_MAX);
        history_acl_encode(&w, node->acl);
        result->children = bytes_of(w.data, w.size);
    }
    return rc;
}

static enum lease_rc list(struct model *m, const struct history_request *request,
                          struct history_result *result)
{
    const struct model_node *node;
    const enum lease_rc rc = look_up(m, request->path, &node);
    if (rc != LEASE_OK) {
        return rc;
    }
    if (node->kind != LEASE_DIRECTORY) {
        return LEASE_NOT_A_DIRECTORY;
    }
    struct writer w = scratch_of(m, (size_t)request->limit * HISTORY_CHILD_MAX);
    for (uint32_t i = 0; i < m->count; i++) {
        struct bytes name;
        if (!is_child(&m->nodes[i], request->path, &name) ||
            bytes_compare(name, request->after) <= 0) {
            continue;
        }
        if (result->children_count == request->limit) {
            result->more = true;
            break;
        }
        const bool denied = !model_may(m, m->nodes[i].path, request->principal, LEASE_READ);
        const struct lease_stat stat = denied ? (struct lease_stat){.kind = m->nodes[i].kind}
                                              : model_stat(m, &m->nodes[i]);
        history_child_encode(&w, name, &stat);
        result->children_count++;
    }
    result->children = bytes_of(w.data, w.size);
    return LEASE_OK;
}

/* ------------------------------------------------------------------ execution */

/* A principal that may change the names of a node's ACLs may also read them. */
static bool may(const struct model *m, const struct history_request *request)
{
    return model_may(m, request->path, request->principal,
                     history_writes(request->type) ? LEASE_WRITE : LEASE_READ) ||
           (request->type == HISTORY_GET_ACL &&
            model_may(m, request->path, request->principal, LEASE_CHANGE));
}

void model_execute_step(struct model_step *step, const struct history_request *request,
                        struct history_result *ret_result)
{
    struct model *m = step->m;
    struct history_result result = {.rc = LEASE_OK, .revision = m->revision};
    if (step->command == NULL && !may(m, request)) {
        result.rc = LEASE_DENIED;
        *ret_result = result;
        return;
    }
    switch (request->type) {
    case HISTORY_PUT:
        result.rc = put(step, request, &result);
        break;
    case HISTORY_CREATE:
        result.rc = create(step, request, &result);
        break;
    case HISTORY_DELETE:
        result.rc = delete_node(step, request, &result);
        break;
    case HISTORY_GET:
    case HISTORY_STAT:
        result.rc = get(m, request, &result);
        break;
    case HISTORY_LIST:
        result.rc = list(m, request, &result);
        break;
    case HISTORY_GET_ACL:
        result.rc = get_acl(m, request, &result);
        break;
    }
    result.revision = m->revision;
    *ret_result = result;
}

enum lease_rc model_execute_file(struct model_step *step, struct lease_stat *ret_stat,
                                 bool *ret_created)
{
    const struct lease_command *c = step->command;
    const struct history_request request = {
        .type = c->type == LEASE_CMD_PUT      ? HISTORY_PUT
                : c->type == LEASE_CMD_CREATE ? HISTORY_CREATE
                                              : HISTORY_DELETE,
        .principal = c->principal,
        .path = c->path,
        .kind = c->kind,
        .content = c->content,
        .if_generation = c->if_generation,
        .if_instance = c->if_instance,
    };
    struct history_result result;
    model_execute_step(step, &request, &result);
    *ret_stat = result.stat;
    *ret_created = result.created;
    return result.rc;
}

void model_execute(struct model *m, const struct history_request *request, uint64_t wall_ms,
                   struct history_result *ret_result)
{
    struct model_step step = {
        .m = m, .wall_ms = wall_ms, .revision = m->revision + 1, .cause = request->principal};
    model_execute_step(&step, request, ret_result);
}

void model_execute_entry(struct model *m, const struct history_entry *entry,
                         struct history_result *ret_result)
{
    m->version = LEASE_COMMAND_VERSION - entry->versions_back;
    model_enter_slot(m, entry->index.slot);
    model_execute(m, &entry->request, entry->wall_ms, ret_result);
    m->version = LEASE_COMMAND_VERSION;
}
