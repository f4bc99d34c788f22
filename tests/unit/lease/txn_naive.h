/* SPDX-License-Identifier: Apache-2.0
 *
 * txn_naive.h -- a naive model of transactions, for test_txn_model.c.
 *
 * It has an array of nodes, and searches it for everything.  It executes the operations one
 * after the other on a copy of the array, and drops the copy if one is refused.
 */
#ifndef TESTS_UNIT_LEASE_TXN_NAIVE_H
#define TESTS_UNIT_LEASE_TXN_NAIVE_H

#include "tests/unit/lease/txn_commands.h"

#include <stdio.h>

enum {
    NODES_MAX = 16,
    BYTES_MAX = 24,
    PATH_CAPACITY = 128,
    WORD = 8, /* Of a content, a principal or an ACL. */
    SESSIONS = 3,
    OPERATIONS_MAX = 8,
    CONDITIONS_MAX = 3,
    EVENTS_MAX = 64,
};

static const char *const principals[] = {"", "p", "q",
                                         LEASE_ROOT}; /* Of sessions: the first. */
enum { PRINCIPALS = sizeof principals / sizeof principals[0] };

/* ------------------------------------------------------------------- model */

struct quota_model {
    uint64_t nodes, bytes; /* LEASE_QUOTA_NONE: no limit. */
};

struct node_model {
    char path[PATH_CAPACITY];
    enum lease_kind kind;
    uint64_t instance, generation, acl_generation, revision;
    char content[WORD];
    char acl[LEASE_RIGHTS][WORD];
    char owner[WORD];
    bool ephemeral;
    unsigned openers; /* A bit for each session. */
    uint64_t holder;  /* Session; 0: the lock is free. */
    uint64_t token;
    struct quota_model quota;
};

struct event_model {
    enum lease_change change;
    char path[PATH_CAPACITY];
    uint64_t instance;
    bool has_content, has_old;
    char content[WORD], old[WORD];
};

struct model {
    struct node_model node[NODES_MAX + 1]; /* The root comes first. */
    int count;
    uint64_t instances, revision;
    struct quota_model quota[PRINCIPALS];
    struct event_model event[EVENTS_MAX]; /* Of the last command. */
    int events;
};

static const struct quota_model no_quota = {LEASE_QUOTA_NONE, LEASE_QUOTA_NONE};

static inline struct node_model *find(struct model *m, const char *path)
{
    for (int i = 0; i < m->count; i++) {
        if (strcmp(m->node[i].path, path) == 0) {
            return &m->node[i];
        }
    }
    return NULL;
}

static inline void directory_of(const char *path, char *ret_directory)
{
    memmove(ret_directory, path, strlen(path) + 1); /* They may be the same. */
    char *slash = strrchr(ret_directory, '/');
    *(slash == NULL ? ret_directory : slash) = '\0';
}

static inline bool is_below(const struct node_model *node, const char *directory)
{
    const size_t size = strlen(directory);
    return strncmp(node->path, directory, size) == 0 &&
           (size == 0 ? node->path[0] != '\0' : node->path[size] == '/');
}

static inline uint64_t children(const struct model *m, const char *path)
{
    uint64_t count = 0;
    for (int i = 1; i < m->count; i++) {
        char directory[PATH_CAPACITY];
        directory_of(m->node[i].path, directory);
        count += strcmp(directory, path) == 0;
    }
    return count;
}

static inline enum lease_rc find_directory(struct model *m, const char *path,
                                           struct node_model **ret_directory)
{
    for (const char *slash = strchr(path, '/'); slash != NULL; slash = strchr(slash + 1, '/')) {
        char up[PATH_CAPACITY];
        snprintf(up, sizeof up, "%.*s", (int)(slash - path), path);
        const struct node_model *node = find(m, up);
        if (node == NULL || node->kind != LEASE_DIRECTORY) {
            return node == NULL ? LEASE_NO_PARENT : LEASE_NOT_A_DIRECTORY;
        }
    }
    char directory[PATH_CAPACITY];
    directory_of(path, directory);
    *ret_directory = find(m, directory);
    return LEASE_OK;
}

static inline void add_event(struct model *m, enum lease_change change,
                             const struct node_model *node, const struct node_model *before)
{
    assert_true(m->events < EVENTS_MAX);
    struct event_model *event = &m->event[m->events++];
    *event = (struct event_model){.change = change, .instance = node->instance};
    strcpy(event->path, node->path);
    if (change == LEASE_CREATED || change == LEASE_WRITTEN) {
        event->has_content = node->generation > 0;
        strcpy(event->content, node->content);
    }
    if (before != NULL) {
        event->has_old = before->generation > 0;
        strcpy(event->old, before->content);
    }
}

/* -------------------------------------------------------------- its limits */

static inline bool fits(const struct model *m, struct quota_model quota, const char *directory,
                        const char *owner, uint64_t nodes, uint64_t bytes)
{
    for (int i = 1; i < m->count; i++) {
        if (directory != NULL ? is_below(&m->node[i], directory)
                              : strcmp(m->node[i].owner, owner) == 0) {
            nodes += nodes > 0;
            bytes += bytes > 0 ? strlen(m->node[i].content) : 0;
        }
    }
    return nodes <= quota.nodes && bytes <= quota.bytes;
}

/* May a node below `parent` begin to exist, or grow by so many bytes? */
static inline enum lease_rc allowed(const struct model *m, const char *path, const char *owner,
                                    uint64_t nodes, uint64_t bytes)
{
    uint64_t all_bytes = bytes;
    for (int i = 0; i < m->count; i++) {
        all_bytes += strlen(m->node[i].content);
    }
    if ((nodes > 0 && m->count >= NODES_MAX) || (bytes > 0 && all_bytes > BYTES_MAX)) {
        return LEASE_LIMIT;
    }
    for (size_t i = 1; i < PRINCIPALS; i++) {
        if (strcmp(principals[i], owner) == 0 &&
            !fits(m, m->quota[i], NULL, owner, nodes, bytes)) {
            return LEASE_QUOTA;
        }
    }
    const struct node_model new = {0};
    struct node_model below = new;
    strcpy(below.path, path);
    for (int i = 0; i < m->count; i++) {
        if (is_below(&below, m->node[i].path) &&
            !fits(m, m->node[i].quota, m->node[i].path, NULL, nodes, bytes)) {
            return LEASE_QUOTA;
        }
    }
    return LEASE_OK;
}

/* ---------------------------------------------------------- its operations */

static inline struct node_model *add(struct model *m, const struct node_model *directory,
                                     const char *path, enum lease_kind kind,
                                     const char *content, const char *owner)
{
    assert_true(m->count <= NODES_MAX);
    struct node_model *node = &m->node[m->count++];
    *node = (struct node_model){.kind = kind,
                                .instance = ++m->instances,
                                .generation = kind == LEASE_FILE || content[0] != '\0',
                                .revision = m->revision + 1,
                                .quota = no_quota};
    strcpy(node->path, path);
    strcpy(node->content, content);
    strcpy(node->owner, owner);
    memcpy(node->acl, directory->acl, sizeof node->acl);
    add_event(m, LEASE_CREATED, node, NULL);
    return node;
}

static inline void drop(struct model *m, struct node_model *node)
{
    if (node->holder != 0) {
        add_event(m, LEASE_RELEASED, node, NULL);
    }
    add_event(m, LEASE_DELETED, node, node);
    *node = m->node[--m->count];
}

static inline bool is_abandoned(const struct model *m, const struct node_model *node)
{
    return node->ephemeral && node->openers == 0 && node->holder == 0 &&
           children(m, node->path) == 0;
}

static inline void drop_abandoned(struct model *m, const char *path)
{
    char up[PATH_CAPACITY];
    strcpy(up, path);
    struct node_model *node = find(m, up);
    while (node != NULL && is_abandoned(m, node)) {
        drop(m, node);
        directory_of(up, up);
        node = find(m, up);
    }
}

/* An operation, or a command of its own. */
struct operation {
    enum lease_command_type type;
    enum lease_kind kind;
    char path[PATH_CAPACITY];
    char content[WORD];
    char acl[LEASE_RIGHTS][WORD];
    bool names_acl[LEASE_RIGHTS];
    bool sequential;
    uint64_t if_generation, if_instance, ttl_ms;
    char guard[PATH_CAPACITY];
    bool has_guard;
    uint64_t token;
};

static inline enum lease_rc check_found(const struct operation *o,
                                        const struct node_model *node, uint64_t generation)
{
    if (o->if_instance != LEASE_ANY && o->if_instance != node->instance) {
        return LEASE_STALE_INSTANCE;
    }
    return o->if_generation != LEASE_ANY && o->if_generation != generation ? LEASE_CONFLICT
                                                                           : LEASE_OK;
}

static inline enum lease_rc model_put(struct model *m, const struct operation *o,
                                      struct node_model *node,
                                      const struct node_model *directory, const char *owner)
{
    if (node == NULL) {
        if (o->if_instance != LEASE_ANY ||
            (o->if_generation != LEASE_ANY && o->if_generation != 0)) {
            return LEASE_NO_NODE;
        }
        const enum lease_rc rc = allowed(m, o->path, owner, 1, strlen(o->content));
        if (rc == LEASE_OK) {
            add(m, directory, o->path, o->kind, o->content, owner);
        }
        return rc;
    }
    if (o->if_instance != LEASE_ANY && o->if_instance != node->instance) {
        return LEASE_STALE_INSTANCE;
    }
    if (o->if_generation == 0) {
        return LEASE_EXISTS;
    }
    if (node->kind != o->kind) {
        return node->kind == LEASE_DIRECTORY ? LEASE_NOT_A_FILE : LEASE_NOT_A_DIRECTORY;
    }
    enum lease_rc rc = check_found(o, node, node->generation);
    const size_t size = strlen(o->content), old_size = strlen(node->content);
    if (rc == LEASE_OK && size > old_size) {
        rc = allowed(m, o->path, node->owner, 0, size - old_size);
    }
    if (rc == LEASE_OK) {
        const struct node_model before = *node;
        node->generation++;
        node->revision = m->revision + 1;
        strcpy(node->content, o->content);
        add_event(m, LEASE_WRITTEN, node, &before);
    }
    return rc;
}

static inline enum lease_rc model_create(struct model *m, const struct operation *o,
                                         const char *path, const struct node_model *directory,
                                         const char *owner)
{
    if (find(m, path) != NULL) {
        return path[0] == '\0' ? LEASE_IS_ROOT : LEASE_EXISTS;
    }
    const enum lease_rc rc = allowed(m, path, owner, 1, strlen(o->content));
    if (rc == LEASE_OK) {
        add(m, directory, path, o->kind, o->content, owner);
    }
    return rc;
}

static inline enum lease_rc model_create_numbered(struct model *m, const struct operation *o,
                                                  char *ret_path, const char *owner)
{
    uint64_t instance = m->instances, step = 0;
    do {
        instance += step == 0 ? 1 : step;
        step = step == 0 ? 1 : 2 * step;
        snprintf(ret_path, PATH_CAPACITY, "%.*s%016llu", PATH_CAPACITY - 20, o->path,
                 (unsigned long long)instance);
    } while (find(m, ret_path) != NULL);
    struct node_model *directory = NULL;
    enum lease_rc rc = find_directory(m, ret_path, &directory);
    const uint64_t instances = m->instances;
    m->instances = rc == LEASE_OK ? instance - 1 : instances;
    rc = rc == LEASE_OK ? model_create(m, o, ret_path, directory, owner) : rc;
    assert_true(rc != LEASE_OK || m->instances == instance);
    return rc;
}

static inline enum lease_rc model_delete(struct model *m, const struct operation *o,
                                         struct node_model *node, uint64_t session)
{
    if (node->path[0] == '\0') {
        return LEASE_IS_ROOT;
    }
    const enum lease_rc rc = check_found(o, node, node->generation);
    if (rc != LEASE_OK) {
        return rc;
    }
    if (children(m, node->path) > 0) {
        return LEASE_NOT_EMPTY;
    }
    if (node->holder != 0 && node->holder != session) {
        return LEASE_LOCKED;
    }
    drop(m, node);
    return LEASE_OK;
}

static inline enum lease_rc model_set_acl(struct model *m, const struct operation *o,
                                          struct node_model *node)
{
    const enum lease_rc rc = check_found(o, node, node->acl_generation);
    if (rc != LEASE_OK) {
        return rc;
    }
    char acl[LEASE_RIGHTS][WORD];
    memcpy(acl, node->acl, sizeof acl);
    for (int right = 0; right < LEASE_RIGHTS; right++) {
        char file[PATH_CAPACITY];
        snprintf(file, sizeof file, "acl/%s", o->acl[right]);
        const struct node_model *list = find(m, file);
        if (o->names_acl[right] && o->acl[right][0] != '\0' &&
            (list == NULL || list->kind != LEASE_FILE)) {
            return LEASE_NO_ACL;
        }
        if (o->names_acl[right]) {
            memcpy(acl[right], o->acl[right], WORD);
        }
    }
    bool changed = false;
    for (int right = 0; right < LEASE_RIGHTS; right++) {
        changed = changed || strcmp(acl[right], node->acl[right]) != 0;
    }
    if (changed) {
        memcpy(node->acl, acl, sizeof acl);
        node->acl_generation++;
        node->revision = m->revision + 1;
        add_event(m, LEASE_ACL_CHANGED, node, NULL);
    }
    return LEASE_OK;
}

/* `ret_path` is that of the node. */
static inline enum lease_rc model_operation(struct model *m, const struct operation *o,
                                            const char *owner, uint64_t session, char *ret_path)
{
    strcpy(ret_path, o->path);
    if (o->sequential) {
        return model_create_numbered(m, o, ret_path, owner);
    }
    struct node_model *directory = NULL;
    const enum lease_rc way = find_directory(m, o->path, &directory);
    struct node_model *node = way == LEASE_OK ? find(m, o->path) : NULL;
    if (o->type == LEASE_CMD_GET) {
        return o->if_instance != LEASE_ANY && (node == NULL || node->instance != o->if_instance)
                   ? LEASE_STALE_INSTANCE
                   : LEASE_OK;
    }
    const bool creates = o->type == LEASE_CMD_PUT || o->type == LEASE_CMD_CREATE;
    const struct node_model *parent = o->path[0] == '\0' ? NULL : directory;
    if (way != LEASE_OK) {
        return way == LEASE_NO_PARENT && !creates ? LEASE_NO_NODE : way;
    }
    if (parent != NULL && parent->kind != LEASE_DIRECTORY) {
        return LEASE_NOT_A_DIRECTORY;
    }
    if (o->type == LEASE_CMD_PUT) {
        return model_put(m, o, node, directory, owner);
    }
    if (o->type == LEASE_CMD_CREATE) {
        return model_create(m, o, o->path, directory, owner);
    }
    if (node == NULL) {
        return LEASE_NO_NODE;
    }
    return o->type == LEASE_CMD_DELETE ? model_delete(m, o, node, session)
                                       : model_set_acl(m, o, node);
}

/* ------------------------------------------------------------- its rights */

static inline bool lists(struct model *m, const char *acl, const char *principal)
{
    if (acl[0] == '\0' || strcmp(principal, LEASE_ROOT) == 0) {
        return true;
    }
    char path[PATH_CAPACITY];
    snprintf(path, sizeof path, "acl/%s", acl);
    const struct node_model *file = find(m, path);
    return file != NULL && file->kind == LEASE_FILE &&
           (strcmp(file->content, "*") == 0 ||
            (principal[0] != '\0' &&
             (strcmp(file->content, principal) == 0 || strcmp(file->content, "p\nq") == 0)));
}

static inline bool has_right(struct model *m, const char *path, const char *principal,
                             enum lease_right right)
{
    char up[PATH_CAPACITY];
    strcpy(up, path);
    const struct node_model *node = find(m, up);
    for (bool exact = true; node == NULL || (!exact && node->kind != LEASE_DIRECTORY);
         exact = false) {
        directory_of(up, up);
        node = find(m, up);
    }
    return lists(m, node->acl[right], principal);
}

static inline bool guard_allowed(struct model *m, const struct operation *o,
                                 const char *principal)
{
    return !o->has_guard || o->token == 0 ||
           (o->type == LEASE_CMD_PUT && strcmp(o->guard, o->path) == 0) ||
           has_right(m, o->guard, principal, LEASE_READ);
}

static inline bool operation_allowed(struct model *m, const struct operation *o,
                                     const char *principal)
{
    char path[PATH_CAPACITY];
    strcpy(path, o->path);
    if (o->sequential) {
        directory_of(o->path, path);
    }
    const enum lease_right right = o->type == LEASE_CMD_GET       ? LEASE_READ
                                   : o->type == LEASE_CMD_SET_ACL ? LEASE_CHANGE
                                                                  : LEASE_WRITE;
    return has_right(m, path, principal, right) && guard_allowed(m, o, principal);
}

/* Operations after a deletion need the right in the directory, too: the node may be created
 * again there. */
static inline bool recreation_allowed(struct model *m, const struct operation *list, uint32_t i,
                                      const char *principal)
{
    for (uint32_t before = 0; before < i; before++) {
        const char *deleted = list[before].path;
        const size_t size = strlen(deleted);
        if (list[before].type == LEASE_CMD_DELETE &&
            strncmp(list[i].path, deleted, size) == 0 &&
            (list[i].path[size] == '\0' || list[i].path[size] == '/')) {
            struct operation there = list[i];
            there.sequential = false;
            directory_of(deleted, there.path);
            if (!operation_allowed(m, &there, principal)) {
                return false;
            }
        }
    }
    return true;
}

static inline bool guard_holds(struct model *m, const char *path, uint64_t token,
                               uint64_t session)
{
    const struct node_model *node = find(m, path);
    return node != NULL && node->holder != 0 &&
           (token != 0 ? node->token == token : session != 0 && node->holder == session);
}

static inline bool condition_holds(struct model *m, const struct lease_condition *c,
                                   uint64_t session)
{
    char path[PATH_CAPACITY];
    const struct bytes name = c->test == LEASE_IF_HELD ? c->guard.path : c->path;
    snprintf(path, sizeof path, "%.*s", (int)name.size, (const char *)name.data);
    const struct node_model *node = find(m, path);
    switch (c->test) {
    case LEASE_IF_EXISTS:
        return node != NULL;
    case LEASE_IF_MISSING:
        return node == NULL;
    case LEASE_IF_GENERATION:
        return c->number == 0 ? node == NULL : node != NULL && node->generation == c->number;
    case LEASE_IF_INSTANCE:
        return node != NULL && node->instance == c->number;
    case LEASE_IF_CONTENT:
        return node != NULL && node->generation > 0 &&
               bytes_equal(text(node->content), c->content);
    case LEASE_IF_LOCKED:
        return node != NULL && node->holder != 0;
    case LEASE_IF_FREE:
        return node == NULL || node->holder == 0;
    case LEASE_IF_HELD:
        return guard_holds(m, path, c->guard.token, session);
    }
    fail();
    return false;
}

/* ------------------------------------------------------------ transactions */

struct transaction {
    struct lease_condition condition[CONDITIONS_MAX];
    char condition_path[CONDITIONS_MAX][PATH_CAPACITY];
    uint32_t conditions;
    struct operation operation[2][OPERATIONS_MAX]; /* If all hold, and otherwise. */
    uint32_t operations[2];
    const char *principal;
    uint64_t session;
};

/* What the model expects. */
struct expected {
    enum lease_rc rc;
    bool succeeded;
    enum lease_section part; /* That was refused. */
    uint32_t place;
    struct node_model node[OPERATIONS_MAX]; /* After each operation; instance 0: none. */
    uint64_t children[OPERATIONS_MAX];
    bool created[OPERATIONS_MAX];
};

static inline struct expected refusal(enum lease_rc rc, bool succeeded, enum lease_section part,
                                      uint32_t place)
{
    return (struct expected){.rc = rc, .succeeded = succeeded, .part = part, .place = place};
}

static inline enum lease_rc execute(struct model *m, struct model *before,
                                    const struct operation *o, const struct transaction *t,
                                    uint32_t i, struct expected *expected)
{
    if (o->has_guard && !guard_holds(before, o->guard, o->token, t->session)) {
        return LEASE_NOT_HELD;
    }
    char path[PATH_CAPACITY];
    const int count = m->count;
    const enum lease_rc rc = model_operation(m, o, t->principal, t->session, path);
    const struct node_model *node = o->type == LEASE_CMD_DELETE ? NULL : find(m, path);
    if (rc == LEASE_OK && node != NULL) {
        expected->node[i] = *node;
        expected->children[i] = children(m, path);
        expected->created[i] = m->count > count;
    }
    return rc;
}

static inline struct expected model_txn(struct model *m, const struct transaction *t)
{
    static struct model copy;
    m->events = 0;
    for (uint32_t i = 0; i < t->conditions; i++) {
        const struct lease_condition *c = &t->condition[i];
        if ((c->test != LEASE_IF_HELD || c->guard.token != 0) &&
            !has_right(m, t->condition_path[i], t->principal, LEASE_READ)) {
            return refusal(LEASE_DENIED, false, LEASE_SECTION_IF, i);
        }
    }
    for (uint32_t list = 0; list < 2; list++) {
        for (uint32_t i = 0; i < t->operations[list]; i++) {
            if (!operation_allowed(m, &t->operation[list][i], t->principal) ||
                !recreation_allowed(m, t->operation[list], i, t->principal)) {
                return refusal(LEASE_DENIED, false,
                               list == 0 ? LEASE_SECTION_THEN : LEASE_SECTION_ELSE, i);
            }
        }
    }
    bool succeeded = true;
    for (uint32_t i = 0; i < t->conditions; i++) {
        succeeded = condition_holds(m, &t->condition[i], t->session) && succeeded;
    }
    const uint32_t list = succeeded ? 0 : 1;
    struct expected expected = {.succeeded = succeeded};
    copy = *m;
    for (uint32_t i = 0; i < t->operations[list]; i++) {
        const enum lease_rc rc = execute(&copy, m, &t->operation[list][i], t, i, &expected);
        if (rc != LEASE_OK) {
            return refusal(rc, succeeded, succeeded ? LEASE_SECTION_THEN : LEASE_SECTION_ELSE, i);
        }
    }
    for (uint32_t i = 0; i < t->operations[list]; i++) {
        if (t->operation[list][i].type == LEASE_CMD_DELETE) {
            char directory[PATH_CAPACITY];
            directory_of(t->operation[list][i].path, directory);
            drop_abandoned(&copy, directory);
        }
    }
    copy.revision += copy.events > 0;
    *m = copy;
    return expected;
}

#endif
