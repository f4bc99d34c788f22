/* SPDX-License-Identifier: Apache-2.0
 *
 * print_reply.c -- prints replies.
 *
 * Everything is appended to the caller's buffer in one pass.  The order of members is fixed, so
 * equal replies are equal bytes.  Clients must not rely on that.
 */
#include "libclient/shared/wire/text.h"

#include <assert.h>
#include <string.h>

/* A list takes no more elements beyond this size.  The last one and the rest of the reply must
 * still fit into the line. */
enum { LIST_BYTES_MAX = WIRE_LINE_MAX - 8192 };

/* -------------------------------------------------------- parts of a result */

void wire_put_stat(struct wire_buffer *b, const struct wire_stat *stat)
{
    assert(stat->kind == WIRE_FILE || stat->kind == WIRE_DIRECTORY);
    if (stat->kind == WIRE_DIRECTORY) {
        WIRE_PUT(b, "\"stat\":{\"kind\":\"directory\"");
    } else {
        WIRE_PUT(b, "\"stat\":{\"kind\":\"file\"");
    }
    PUT_NUMBER(b, "instance", stat->instance);
    PUT_NUMBER(b, "generation", stat->generation);
    PUT_NUMBER(b, "lock_generation", stat->lock_generation);
    PUT_NUMBER(b, "acl_generation", stat->acl_generation);
    WIRE_PUT(b, ",\"checksum\":");
    wire_put_hex(b, stat->checksum);
    PUT_NUMBER(b, "revision", stat->revision);
    PUT_NUMBER(b, "modified_ms", stat->modified_ms);
    PUT_NUMBER(b, "size", stat->size);
    if (stat->kind == WIRE_DIRECTORY) {
        PUT_NUMBER(b, "children", stat->children);
    }
    if (stat->lock_token != 0) {
        PUT_NUMBER(b, "lock_token", stat->lock_token);
    }
    if (stat->ephemeral) {
        PUT_BOOL(b, "ephemeral", true);
    }
    WIRE_PUT(b, "}");
}

static void put_position(struct wire_buffer *b, const struct wire_reply *reply)
{
    wire_put_comma(b);
    WIRE_PUT(b, "\"epoch\":");
    wire_put_number(b, reply->epoch);
    PUT_NUMBER(b, "revision", reply->revision);
    WIRE_PUT(b, ",\"index\":[");
    wire_put_number(b, reply->slot);
    WIRE_PUT(b, ",");
    wire_put_number(b, reply->position);
    WIRE_PUT(b, "]");
}

/* Prints the level at which a read was answered, its age, and whether the answer may be
 * cached. */
static void put_level(struct wire_buffer *b, const struct wire_reply *reply)
{
    if (reply->level == WIRE_LINEARIZABLE) {
        WIRE_PUT(b, ",\"level\":\"linearizable\"");
    } else {
        PUT_STRING(b, "level", wire_word(wire_level_name(reply->level)));
    }
    if (reply->has_age) {
        PUT_NUMBER(b, "age_ms", reply->age_ms);
    }
    if (reply->cached) {
        PUT_NUMBER(b, "cached", reply->cache_number);
    }
}

/* What only few nodes have, or only few readers want.  It comes last. */
static void put_more_stat(struct wire_buffer *b, const struct wire_reply *reply)
{
    if (reply->owner.size > 0) {
        PUT_STRING(b, "owner", reply->owner);
    }
    if (reply->owner_quota != NULL) {
        WIRE_PUT(b, ",\"owner_quota\":");
        wire_put_quota(b, reply->owner_quota);
    }
    if (reply->ttl_ms != 0) {
        PUT_NUMBER(b, "ttl_ms", reply->ttl_ms);
    }
    if (reply->quota != NULL) {
        WIRE_PUT(b, ",\"quota\":");
        wire_put_quota(b, reply->quota);
    }
}

static void put_cache_ms(struct wire_buffer *b, const struct wire_reply *reply)
{
    if (reply->cache_ms != 0) {
        PUT_NUMBER(b, "cache_ms", reply->cache_ms);
    }
}

static void put_acl(struct wire_buffer *b, const struct wire_reply *reply)
{
    assert(reply->has_acl);
    WIRE_PUT(b, "\"acl\":{");
    for (unsigned i = 0; i < WIRE_RIGHTS; i++) {
        wire_put_comma(b);
        wire_put_string(b, wire_word(wire_right_name(i)));
        WIRE_PUT(b, ":");
        wire_put_string(b, reply->acl[i]);
    }
    WIRE_PUT(b, "}");
}

/* If the client may not read the child, only its name and kind are printed. */
static void put_child(struct wire_buffer *b, const struct wire_child *child)
{
    WIRE_PUT(b, "{\"name\":");
    wire_put_string(b, child->name);
    if (child->denied) {
        PUT_STRING(b, "kind", wire_word(wire_kind_name(child->stat.kind)));
        PUT_BOOL(b, "denied", true);
    } else {
        WIRE_PUT(b, ",");
        wire_put_stat(b, &child->stat);
    }
    WIRE_PUT(b, "}");
}

/* Prints as many children as fit into a line.  False: some are missing. */
static bool put_children(struct wire_buffer *b, const struct wire_reply *reply,
                         size_t line_from)
{
    WIRE_PUT(b, "\"entries\":[");
    uint32_t count = 0;
    while (count < reply->children_count && b->size - line_from <= LIST_BYTES_MAX) {
        wire_put_comma(b);
        put_child(b, &reply->children[count]);
        count++;
    }
    WIRE_PUT(b, "]");
    return count == reply->children_count;
}

static void put_moves(struct wire_buffer *b, const struct wire_reply *reply)
{
    if (reply->moves != 0) {
        PUT_NUMBER(b, "moves", reply->moves);
    }
    if (reply->given.size > 0) {
        PUT_STRING(b, "given", reply->given);
    }
}

static void put_claim(struct wire_buffer *b, const struct wire_claim *claim)
{
    if (claim->held) {
        WIRE_PUT(b, "{\"held\":true");
    } else {
        WIRE_PUT(b, "{\"held\":false");
    }
    if (claim->delayed) {
        PUT_BOOL(b, "delayed", true);
    }
    PUT_STRING(b, "mode", wire_word(wire_mode_name(claim->mode)));
    if (claim->places != 0) {
        PUT_NUMBER(b, "places", claim->places);
    }
    WIRE_PUT(b, ",\"session\":");
    wire_put_hex(b, claim->session);
    PUT_STRING(b, "label", claim->label);
    PUT_NUMBER(b, "handle", claim->handle);
    if (claim->held || claim->delayed) {
        PUT_NUMBER(b, "token", claim->token);
        if (claim->delay_ms != 0) {
            PUT_NUMBER(b, "lock_delay_ms", claim->delay_ms);
        }
    }
    if (claim->delayed) {
        PUT_NUMBER(b, "left_ms", claim->left_ms);
    }
    PUT_NUMBER(b, "since_ms", claim->since_ms);
    WIRE_PUT(b, "}");
}

/* Prints a lock with as many of its claims as fit into a line. */
static void put_lock(struct wire_buffer *b, const struct wire_lock *lock, size_t line_from)
{
    WIRE_PUT(b, "{\"name\":");
    wire_put_string(b, lock->name);
    PUT_NUMBER(b, "instance", lock->instance);
    WIRE_PUT(b, ",\"claims\":[");
    uint32_t count = 0;
    while (count < lock->claims_count && b->size - line_from <= LIST_BYTES_MAX) {
        wire_put_comma(b);
        put_claim(b, &lock->claims[count]);
        count++;
    }
    WIRE_PUT(b, "]");
    PUT_BOOL(b, "more", lock->more || count < lock->claims_count);
    WIRE_PUT(b, "}");
}

/* Prints as many locks as fit into a line.  The next page begins after the last of them. */
static void put_locks(struct wire_buffer *b, const struct wire_reply *reply, size_t line_from)
{
    WIRE_PUT(b, "\"locks\":[");
    uint32_t count = 0;
    while (count < reply->locks_count && b->size - line_from <= LIST_BYTES_MAX) {
        wire_put_comma(b);
        put_lock(b, &reply->locks[count], line_from);
        count++;
    }
    WIRE_PUT(b, "]");
    const bool all = count == reply->locks_count;
    PUT_BOOL(b, "more", reply->more || !all);
    if (reply->more || !all) {
        PUT_NUMBER(b, "next", all ? reply->next_instance : reply->locks[count - 1].instance);
    }
}

/* ------------------------------------------------------------------ replies */

/* Prints the members of `result`.  Those that `return` have no epoch, revision and index after
 * them. */
static void put_result(struct wire_buffer *b, const struct wire_reply *reply, size_t line_from)
{
    switch (reply->method) {
    case OP_NODE_GET:
        wire_put_content(b, reply->content);
        WIRE_PUT(b, ",");
        wire_put_stat(b, &reply->stat);
        put_level(b, reply);
        break;
    case OP_NODE_STAT:
        wire_put_stat(b, &reply->stat);
        put_level(b, reply);
        break;
    case OP_NODE_GET_ACL:
        put_acl(b, reply);
        put_level(b, reply);
        break;
    case OP_NODE_LIST: {
        const bool all = put_children(b, reply, line_from);
        PUT_BOOL(b, "more", reply->more || !all);
        put_moves(b, reply);
        put_level(b, reply);
        break;
    }
    case OP_NODE_PUT:
    case OP_NODE_OPEN:
        wire_put_stat(b, &reply->stat);
        PUT_BOOL(b, "created", reply->created);
        break;
    case OP_NODE_CREATE:
    case OP_NODE_SET_ACL:
        wire_put_stat(b, &reply->stat);
        if (reply->name.size > 0) {
            PUT_STRING(b, "name", reply->name);
        }
        break;
    case OP_NODE_TXN:
        wire_put_results(b, reply);
        break;
    case OP_NODE_DELETE:
    case OP_CELL_CONFIGURE:
    case OP_SESSION_CLOSE:
    case OP_LOCK_RELEASE:
    case OP_LOCK_CANCEL:
    case OP_NODE_CLOSE:
    case OP_WATCH_ADD:
    case OP_WATCH_REMOVE:
    case OP_CACHE_ACK:
    case OP_SESSION_BIND:
    case OP_SESSION_END:
    case OP_GROUP_TAKE:
    case OP_GROUP_RELAY:
        break;
    case OP_GROUP_ORDER:
    case OP_GROUP_QUERY:
        wire_put_content(b, reply->content);
        break;
    case OP_SESSION_OPEN:
        wire_put_session(b, reply->session, reply->secret);
        WIRE_PUT(b, ",\"session_id\":");
        wire_put_hex(b, reply->session);
        PUT_NUMBER(b, "lease_ms", reply->lease_ms);
        put_cache_ms(b, reply);
        break;
    case OP_SESSION_KEEPALIVE:
        WIRE_PUT(b, "\"lease_ms\":");
        wire_put_number(b, reply->lease_ms);
        put_cache_ms(b, reply);
        break;
    case OP_CACHE_BEGIN:
        WIRE_PUT(b, "\"number\":");
        wire_put_number(b, reply->cache_number);
        put_cache_ms(b, reply);
        break;
    case OP_LOCK_ACQUIRE:
        WIRE_PUT(b, "\"token\":");
        wire_put_number(b, reply->token);
        PUT_STRING(b, "sequencer", reply->sequencer);
        break;
    case OP_LOCK_LIST:
        put_locks(b, reply, line_from);
        WIRE_PUT(b, ",\"level\":\"linearizable\"");
        break;
    case OP_SESSION_LIST:
        wire_put_sessions(b, reply->sessions);
        break;
    case OP_LOCK_CHECK:
        if (reply->valid) {
            WIRE_PUT(b, "\"valid\":true");
        } else {
            WIRE_PUT(b, "\"valid\":false");
        }
        WIRE_PUT(b, ",\"level\":\"linearizable\"");
        break;
    case OP_MEMBER_ADD:
    case OP_MEMBER_REMOVE:
        WIRE_PUT(b, "\"members_number\":");
        wire_put_number(b, reply->members_number);
        return;
    case OP_CELL_TRANSFER:
        return;
    case OP_CELL_BACKUP:
        wire_put_part(b, reply->part);
        return;
    case OP_CLIENT_IDENTIFY:
        WIRE_PUT(b, "\"principal\":");
        wire_put_string(b, reply->principal);
        PUT_STRING(b, "identity", reply->identity);
        if (reply->is_operator) {
            WIRE_PUT(b, ",\"operator\":true");
        }
        return;
    case OP_CELL_STATUS:
        /* The status contains this replica's own epoch and revision. */
        wire_put_status(b, reply->status);
        return;
    case OP_CELL_OVERVIEW:
        wire_put_overview(b, reply->overview);
        return;
    case OP_NONE:
    default:
        assert(false);
    }
    if (reply->has_position) {
        put_position(b, reply);
    }
    if (reply->group_epoch != 0 || reply->bind != 0) {
        wire_put_directions(b, reply);
    }
    if (reply->method == OP_NODE_STAT) {
        put_more_stat(b, reply);
    }
}

/* Prints `"error":{...` up to `code` in `data`.  More members of `data` may follow. */
static void put_error_head(struct wire_buffer *b, enum wire_error error,
                           struct wire_text message)
{
    assert(error != WIRE_OK);
    const int code = wire_error_code(error);
    assert(code < 0);
    WIRE_PUT(b, "\"error\":{\"code\":-");
    wire_put_number(b, (uint64_t)-code);
    PUT_STRING(b, "message", message.size > 0 ? message : wire_word(wire_error_text(error)));
    WIRE_PUT(b, ",\"data\":{\"code\":");
    wire_put_string(b, wire_word(wire_error_name(error)));
}

static void put_error(struct wire_buffer *b, const struct wire_reply *reply)
{
    put_error_head(b, reply->error, reply->message);
    if (reply->master.size > 0) {
        PUT_STRING(b, "master", reply->master);
    }
    if (reply->master_id > 0) {
        PUT_NUMBER(b, "master_id", reply->master_id);
    }
    if (reply->level != WIRE_LINEARIZABLE || reply->cached) {
        put_level(b, reply);
    }
    if (reply->has_position) {
        put_position(b, reply);
    }
    if (reply->has_stat) {
        WIRE_PUT(b, ",");
        wire_put_stat(b, &reply->stat);
    }
    if (reply->retry_ms > 0) {
        PUT_NUMBER(b, "retry_ms", reply->retry_ms);
    }
    if (reply->ending) {
        PUT_BOOL(b, "ending", true);
    }
    if (reply->error == WIRE_LOCK_DELAY) {
        PUT_NUMBER(b, "left_ms", reply->left_ms);
    }
    if (reply->holder != NULL) {
        WIRE_PUT(b, ",\"holder\":");
        put_claim(b, reply->holder);
    }
    if (reply->places != 0) {
        PUT_NUMBER(b, "places", reply->places);
    }
    if (reply->quota != NULL) {
        WIRE_PUT(b, ",\"quota\":");
        wire_put_quota(b, reply->quota);
    }
    if (reply->refused_part.size > 0) {
        PUT_STRING(b, "part", reply->refused_part);
        PUT_NUMBER(b, "place", reply->refused_place);
    }
    wire_put_directions(b, reply);
    WIRE_PUT(b, "}}");
}

static void put_reply_head(struct wire_buffer *b, struct wire_text id)
{
    assert(id.size > 0 && id.size <= WIRE_ID_MAX);
    WIRE_PUT(b, "{\"jsonrpc\":\"2.0\",\"id\":");
    wire_append(b, id.data, id.size);
    WIRE_PUT(b, ",");
}

void wire_print_reply(struct wire_buffer *b, const struct wire_reply *reply)
{
    const size_t line_from = b->size;
    put_reply_head(b, reply->id);
    if (reply->error != WIRE_OK) {
        put_error(b, reply);
    } else {
        WIRE_PUT(b, "\"result\":{");
        put_result(b, reply, line_from);
        WIRE_PUT(b, "}");
    }
    WIRE_PUT(b, "}\n");
}

void wire_print_refusal(struct wire_buffer *b, const struct wire_refusal *refusal)
{
    put_reply_head(b, wire_word(refusal->id));
    put_error_head(b, refusal->error, wire_word(refusal->detail));
    WIRE_PUT(b, "}}}\n");
}
