/* SPDX-License-Identifier: Apache-2.0
 *
 * next_file.c -- generators for files and directories, their ACLs, quotas and times to live.
 */
#include "tests/unit/lease/model/run.h"

/* A replica still applies old versions from its log. */
static struct lease_command of_any_version(struct run *run, struct lease_command command)
{
    command.versions_back = (uint8_t)below(run, LEASE_COMMAND_VERSION - LEASE_VERSION_MIN + 1);
    return command;
}

/* ------------------------------------------------------------------- files */

/* One to three components out of few names, so that every path is used often. */
static const char *composed_path(struct run *run)
{
    static const char *const names[] = {"a", "b", "ab", "c"};
    const char *path = ANY(run, names);
    for (uint64_t left = below(run, 3); left > 0; left--) {
        path = run_format(run, "%s/%s", path, ANY(run, names));
    }
    return path;
}

static const char *any_content(struct run *run)
{
    char content[300] = "";
    const size_t size = below(run, one_in(run, 2) ? 40 : sizeof content);
    memset(content, 'a' + (int)below(run, 26), size);
    return run_format(run, "%s", content);
}

static uint64_t any_condition(struct run *run, uint64_t fitting)
{
    const uint64_t kind = below(run, 10);
    return kind < 1 ? below(run, 4) : kind < 3 ? fitting : LEASE_ANY;
}

struct lease_command next_file_command(struct run *run)
{
    const char *path = composed_path(run), *content = any_content(run);
    const struct model_node *node = model_find(&run->m, text(path));
    const uint64_t generation = any_condition(run, node ? node->content_generation : LEASE_ANY);
    const uint64_t instance = any_condition(run, node ? node->instance : LEASE_ANY);
    const uint64_t kind = below(run, 10);
    return of_any_version(run, kind < 2   ? create(path, LEASE_DIRECTORY, "")
                               : kind < 3 ? create(path, LEASE_FILE, content)
                               : kind < 6 ? delete_if(path, generation, instance)
                                          : put_if(path, content, generation, instance));
}

/* -------------------------------------------------------------------- ACLs */

struct lease_command next_acl_command(struct run *run)
{
    static const char *const contents[] = {"alice", "bob",    "alice\nbob", "",
                                           "*",     "list a", "list b",     "bob\nlist a"};
    static const char *const lists[] = {NULL, NULL, NULL, "", "a", "b"};
    const char *path = any_path(run), *principal = any_principal(run);
    const char *names[LEASE_RIGHTS];
    for (int right = 0; right < LEASE_RIGHTS; right++) {
        names[right] = ANY(run, lists);
    }
    /* An ACL is mostly a file, so that nodes can name it and the other ACL can include it. */
    const uint64_t kind = strncmp(path, "acl/", 4) == 0 && percent(run, 70) ? 0 : below(run, 8);
    const struct lease_command c = kind < 2   ? put(path, ANY(run, contents))
                                   : kind < 4 ? create(path, LEASE_DIRECTORY, "")
                                   : kind < 5 ? delete_any(path)
                                              : set_acl(path, names[0], names[1], names[2]);
    return of_any_version(run, as(principal, c));
}

/* ------------------------------------------------------------------ quotas */

struct lease_command any_quota(struct run *run, const char *directory, uint64_t nodes_max,
                               uint64_t bytes_max)
{
    const char *owner = one_in(run, 2) ? any_principal(run) : "";
    struct lease_command c = {.type = LEASE_CMD_SET_QUOTA, .path = text(directory)};
    if (owner[0] != '\0' && strcmp(owner, LEASE_ROOT) != 0) {
        c.path = text("");
        c.owner = text(owner);
    }
    c.quota_nodes = percent(run, 40) ? LEASE_QUOTA_NONE : below(run, nodes_max + 1);
    c.quota_bytes = percent(run, 50) ? LEASE_QUOTA_NONE : below(run, bytes_max + 1);
    return c;
}

/* A path is that of a file if it ends with f or g. */
static struct lease_command any_counted_write(struct run *run)
{
    const char *path = any_path(run);
    const bool of_file = strpbrk(path, "fg") != NULL;
    return one_in(run, 4) ? delete_any(path)
           : of_file      ? put(path, &"1234567"[below(run, 8)])
                          : create(path, LEASE_DIRECTORY, "");
}

struct lease_command next_quota_command(struct run *run)
{
    const uint64_t kind = below(run, 20);
    if (kind < 2) {
        return any_quota(run, any_path(run), /* nodes_max= */ 5, /* bytes_max= */ 24);
    }
    if (kind < 3) { /* A node's owner is stored together with the names of its ACLs. */
        const char *path = any_path(run);
        return set_acl(path, one_in(run, 2) ? "" : "x", /* write= */ NULL, /* change= */ NULL);
    }
    struct lease_command operations[5];
    const uint32_t count = one_in(run, 2) ? 1 : 1 + (uint32_t)below(run, COUNT(operations));
    for (uint32_t i = 0; i < count; i++) {
        operations[i] = any_counted_write(run);
    }
    return as(any_principal(run), count == 1 ? operations[0] : txn(NONE, operations, count, NONE));
}

/* ------------------------------------------------------- files that expire */

static struct lease_command any_timed_write(struct run *run, const char *path)
{
    static const uint64_t times[] = {0, 0, 5000, 4 * LEASE_CLOCK_STEP_MS, LEASE_TTL_NONE};
    struct lease_command c = put(path, "x");
    c.ttl_ms = ANY(run, times);
    return one_in(run, 3) ? txn(NONE, &c, 1, NONE) : c;
}

struct lease_command next_timer_command(struct run *run)
{
    const struct model *m = &run->m;
    const uint64_t client = below(run, run->clients_count), session = run->sessions[client];
    const char *path = any_path(run);
    const struct model_node *node = model_find(m, text(path));
    const uint64_t kind = below(run, 8);
    if (!model_session_lives(m, session)) {
        return run_open_session(run, client);
    }
    if (kind < 2) {
        return any_timed_write(run, path);
    }
    if (kind < 3) {
        return run_request(run, session, acquire(0, 0, path, LEASE_SHARED));
    }
    if (kind < 4 && node != NULL && node->token != 0) {
        return run_request(run, session, release(0, 0, path, node->token));
    }
    if (kind < 6) { /* Sometimes for an earlier write, or for a deleted file. */
        return (struct lease_command){
            .type = LEASE_CMD_NODE_OLD,
            .node_old.instance = node ? node->instance : m->instances,
            .node_old.generation = node ? node->content_generation - one_in(run, 4) : 1,
            .epoch = run->at.epoch};
    }
    if (kind < 7) {
        return (struct lease_command){.type = LEASE_CMD_CLOCK,
                                      .clock_ms = m->clock_ms + LEASE_CLOCK_STEP_MS,
                                      .epoch = run->at.epoch};
    }
    return delete_any(path);
}
