/* SPDX-License-Identifier: Apache-2.0
 *
 * nodes.c -- the parameters of the methods that read, write and open nodes.
 */
#include "libclient/shared/wire/requests/params.h"

#include <assert.h>

#define WIRE_RECORD struct wire_request

/* -------------------------------------------------------------------- reads */

#define PARAMS_LEVEL                                                                           \
    WIRE_FIELD(ENUM, level, "level", OPTIONAL,                                                 \
               "How new the state must be; by default linearizable.", .words = &wire_levels,   \
               .not_in_operation = true),                                                      \
        WIRE_FIELD(NUMBER, min_revision, "min_revision", OPTIONAL,                             \
                   "With the level sequential: the state must have this revision.",            \
                   .not_in_operation = true),                                                  \
        WIRE_FIELD(NUMBER, read_wait_ms, "wait_ms", OPTIONAL,                                  \
                   "With the level sequential: how long to wait for min_revision.",            \
                   .max = WIRE_READ_WAIT_MS_MAX, .not_in_operation = true),                    \
        WIRE_FIELD(NUMBER, max_age_ms, "max_age_ms", OPTIONAL,                                 \
                   "With the levels sequential and stale: refuse an older state.", .min = 1,   \
                   .max = WIRE_AGE_MS_MAX, .hint = "; leave it out if any age will do",        \
                   .not_in_operation = true)

#define PARAMS_CACHED_READ                                                                     \
    PARAM_NAME, PARAM_SESSION(OPTIONAL), PARAM_IF_INSTANCE, PARAMS_LEVEL,                      \
        WIRE_FIELD(BOOL, cache, "cache", OPTIONAL, "The session wants to cache the answer.",   \
                   .not_in_operation = true)

/* Refuses a bound that the level would ignore, because the client relies on the bound. */
static bool check_bounds(struct wire_parse *p, const struct wire_value *params,
                         const struct wire_request *r)
{
    static const char *const sequential_only[] = {"min_revision", "wait_ms"};
    for (size_t i = 0; i < sizeof sequential_only / sizeof sequential_only[0]; i++) {
        if (wire_member(params, sequential_only[i]) != NULL) {
            return wire_refuse(p, "\"%s\" requires the level \"sequential\"",
                               sequential_only[i]);
        }
    }
    return r->max_age_ms == 0 || r->level == WIRE_STALE ||
           wire_refuse(p, "\"max_age_ms\" goes only with the level \"sequential\" or \"stale\"");
}

static bool check_read(struct wire_parse *p, const struct wire_value *params, void *record)
{
    const struct wire_request *r = record;
    if (r->cache && !r->has_session) {
        return wire_refuse(p, "\"cache\" requires \"session\": the answer goes to its cache");
    }
    if (r->cache && r->level != WIRE_LINEARIZABLE) {
        return wire_refuse(p, "\"cache\" requires the level \"linearizable\"");
    }
    if (r->cache && r->leader) {
        return wire_refuse(p, "\"leader\" can't be cached; watch the file instead");
    }
    if (r->has_session && !r->cache) {
        return wire_refuse(p, "\"session\" is allowed in a read only if \"cache\" is true");
    }
    /* Most reads have only a name, so there is no bound to look for. */
    return params->count == 1 || r->level == WIRE_SEQUENTIAL || check_bounds(p, params, r);
}

WIRE_PARAMS(OP_NODE_GET, "Reads a file, or a directory that has content.", check_read,
    PARAMS_CACHED_READ,
    WIRE_FIELD(BOOL, leader, "leader", OPTIONAL, "Also report the leader of this election.",
               .not_in_operation = true));

WIRE_PARAMS(OP_NODE_STAT, "Reads the metadata of a node.", check_read, PARAMS_CACHED_READ);

WIRE_PARAMS(OP_NODE_LIST, "Lists a directory in byte order.", check_read,
    PARAM_NAME,
    WIRE_FIELD(TEXT, after, "after", OPTIONAL, "List only the names after this one."),
    PARAM_LIMIT("The most names to list; by default and at most 1,000."),
    PARAM_IF_INSTANCE,
    PARAMS_LEVEL);

WIRE_PARAMS(OP_NODE_GET_ACL, "Returns the names of a node's access lists.", check_read,
    PARAM_NAME,
    PARAM_IF_INSTANCE,
    PARAMS_LEVEL);

/* ------------------------------------------------------------------- writes */

static void print_ttl(struct wire_buffer *b, const struct wire_field *field, const void *record)
{
    const uint64_t ttl_ms = wire_load(record, field->member);
    wire_put_number(b, ttl_ms == LEASE_TTL_NONE ? 0 : ttl_ms);
}

static bool parse_ttl(const struct wire_value *value, const struct wire_field *field, void *record)
{
    uint64_t ttl_ms = 0;
    if (!wire_json_number(value, &ttl_ms)) {
        return false;
    }
    wire_store(record, field->member, ttl_ms == 0 ? LEASE_TTL_NONE : ttl_ms);
    return ttl_ms == 0 || (ttl_ms >= field->min && ttl_ms <= field->max);
}

static_assert(LEASE_TTL_MS_MIN == 1000 && LEASE_TTL_MS_MAX == 315360000000, "see the schema");
static const struct wire_codec ttl_codec = {
    .print = print_ttl,
    .parse = parse_ttl,
    .schema = "{\"anyOf\":[{\"const\":0},"
              "{\"type\":\"integer\",\"minimum\":1000,\"maximum\":315360000000}]}",
};

static bool is_directory(const void *record)
{
    return ((const struct wire_request *)record)->kind == LEASE_DIRECTORY;
}

static bool guard_has_no_token(const void *record)
{
    return ((const struct wire_request *)record)->guard.token == 0;
}

#define PARAM_CONTENT(presence, doc)                                                           \
    WIRE_FIELD(CONTENT, content, "content", presence, doc, WIRE_FLAG(has_content),             \
               WIRE_WITH(has_content))

#define PARAM_TTL                                                                              \
    WIRE_FIELD(CUSTOM, ttl_ms, "ttl_ms", LENIENT,                                              \
               "Delete the file when it wasn't written for this long; 0: never.",              \
               WIRE_WITH(ttl_ms), .codec = &ttl_codec, .min = LEASE_TTL_MS_MIN,                 \
               .max = LEASE_TTL_MS_MAX, .hint = ", or 0 for a file that doesn't expire")

#define PARAMS_WRITE_GUARD                                                                     \
    PARAMS_GUARD("if_lock", "if_held", "Execute only if the request's session holds this lock.",\
                 "Execute only if the lock of this sequencer is still held.",                  \
                 guard_has_no_token, .test = 0)

#define PARAM_ACL(right, name, doc)                                                            \
    PARAM_STRING(acl[right], name, doc, .max = LEASE_ACL_NAME_MAX,                             \
                 .expected = "the name of an ACL",                                             \
                 .hint = ", or \"\" for anyone")

static bool check_write(struct wire_parse *p, const struct wire_value *params, void *record)
{
    const struct wire_request *r = record;
    if (r->kind == LEASE_DIRECTORY && r->ttl_ms != 0) {
        return wire_refuse(p, "\"ttl_ms\" applies only to files");
    }
    return (p->in_operation || wire_check_command(p)) &&
           (r->guard.path.data == NULL || wire_check_guard(p, params, "if_lock", "if_held"));
}

WIRE_PARAMS(OP_NODE_PUT, "Writes a node, or creates it.", check_write,
    PARAM_NAME,
    PARAMS_COMMAND(OPTIONAL),
    WIRE_FIELD(ENUM, kind, "kind", LENIENT, "The kind of the node; by default file.",
               .words = &wire_kinds, .print_when = is_directory),
    PARAM_CONTENT(REQUIRED, "The new content."),
    PARAM_OR_ANY(if_generation, "if_generation",
                 "Execute only if the node has this generation; 0: if it is missing."),
    PARAM_IF_INSTANCE,
    PARAMS_WRITE_GUARD,
    PARAM_TTL,
    PARAM_PARENTS);

WIRE_PARAMS(OP_NODE_CREATE, "Creates a file or directory that must not exist yet.", check_write,
    PARAM_NAME,
    PARAMS_COMMAND(OPTIONAL),
    WIRE_FIELD(ENUM, kind, "kind", REQUIRED, "The kind of the node.", .words = &wire_kinds),
    PARAM_CONTENT(OPTIONAL, "The first content."),
    PARAMS_WRITE_GUARD,
    PARAM_TTL,
    WIRE_FIELD(BOOL, sequential, "sequential", OPTIONAL,
               "Append a number to the name that the cell never uses again."),
    PARAM_PARENTS);

WIRE_PARAMS(OP_NODE_DELETE, "Deletes a file or an empty directory.", check_write,
    PARAM_NAME,
    PARAMS_COMMAND(OPTIONAL),
    PARAM_OR_ANY(if_generation, "if_generation", "Execute only if the node has this generation."),
    PARAM_IF_INSTANCE,
    PARAMS_WRITE_GUARD);

WIRE_PARAMS(OP_NODE_SET_ACL, "Changes the names of a node's access lists.", check_write,
    PARAM_NAME,
    PARAMS_COMMAND(OPTIONAL),
    PARAM_ACL(0, "read", "The list of those who may read; \"\": anyone."),
    PARAM_ACL(1, "write", "The list of those who may write and lock; \"\": anyone."),
    PARAM_ACL(2, "change", "The list of those who may change these names; \"\": anyone."),
    PARAM_OR_ANY(if_generation, "if_generation",
                 "Execute only if the node has this acl_generation."),
    PARAM_IF_INSTANCE,
    PARAMS_WRITE_GUARD);

/* ------------------------------------------------------------------ handles */

static bool check_open(struct wire_parse *p, const struct wire_value *params, void *record)
{
    const struct wire_request *r = record;
    (void)params;
    if (r->kind == LEASE_DIRECTORY && r->has_content) {
        return wire_refuse(
            p, "node.open makes directories without content; write it with node.put");
    }
    if (r->replace && (r->kind != LEASE_FILE || !r->ephemeral)) {
        return wire_refuse(p, "\"replace\" requires \"ephemeral\", and \"file\" as \"create\"");
    }
    return r->kind != LEASE_KIND_NONE || !(r->ephemeral || r->has_content || r->parents) ||
           wire_refuse(p, "\"%s\" requires \"create\": it describes the new node",
                       r->ephemeral ? "ephemeral" : r->parents ? "parents" : "content");
}

WIRE_PARAMS(OP_NODE_OPEN, "Opens a node in a session, and may create it.", check_open,
    PARAM_NAME,
    PARAMS_COMMAND(REQUIRED),
    WIRE_FIELD(ENUM, kind, "create", OPTIONAL, "Create a missing node, of this kind.",
               .words = &wire_kinds),
    WIRE_FIELD(BOOL, ephemeral, "ephemeral", OPTIONAL,
               "With create: the new node is deleted when no session uses it any more."),
    PARAM_CONTENT(OPTIONAL, "With create: the content of the new file."),
    WIRE_FIELD(BOOL, replace, "replace", OPTIONAL,
               "With ephemeral: take over an existing ephemeral file, and write the content."),
    PARAM_PARENTS,
    PARAM_IF_INSTANCE,
    PARAM_HANDLE);

WIRE_PARAMS(OP_NODE_CLOSE, "Closes a node that the session has open.", /* check= */ NULL,
    PARAM_NAME,
    PARAMS_COMMAND(REQUIRED),
    WIRE_FIELD(NUMBER, if_instance, "if_instance", REQUIRED, "The instance that was opened."),
    PARAM_HANDLE);
