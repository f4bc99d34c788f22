/* SPDX-License-Identifier: Apache-2.0
 *
 * json.c -- prints answers as JSON.
 *
 * The members have the names that docs/reference/protocol/ gives them.
 */
#include "tools/lockctl/output/json_members.h"

#include "libclient/shared/wire/text.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* ------------------------------------------------- the protocol's names of things */

static_assert((int)LOCKD_DIRECTORY == (int)LEASE_DIRECTORY &&
                  (int)LOCKD_SHARED == (int)LEASE_SHARED && (int)LOCKD_STALE == (int)WIRE_STALE &&
                  (int)LOCKD_GAP == (int)WIRE_GAP,
              "the library's enums have the numbers of the wire");

const char *kind_text(enum lockd_kind kind)
{
    return wire_kind_name((enum lease_kind)kind);
}

const char *mode_text(enum lockd_mode mode)
{
    return wire_mode_name((enum lease_mode)mode);
}

const char *level_text(enum lockd_level level)
{
    return wire_level_name((enum wire_level)level);
}

const char *change_text(enum lockd_change change)
{
    return wire_change_name((enum wire_change)change);
}

/* -------------------------------------------------------------------- values */

bool is_utf8(const char *bytes, size_t size)
{
    json_t *probe = json_stringn(bytes, size); /* NULL if it is not UTF-8. */
    json_decref(probe);
    return probe != NULL;
}

bool is_text(const char *bytes, size_t size)
{
    for (size_t i = 0; i < size; i++) {
        const unsigned char c = (unsigned char)bytes[i];
        if ((c < 0x20 && c != '\t' && c != '\n' && c != '\r') || c == 0x7f) {
            return false;
        }
    }
    return is_utf8(bytes, size);
}

void set_number(json_t *object, const char *key, uint64_t number)
{
    json_object_set_new(object, key, json_integer((json_int_t)number));
}

void set_text(json_t *object, const char *key, const char *text)
{
    json_object_set_new(object, key, json_string(text));
}

void set_true(json_t *object, const char *key)
{
    json_object_set_new(object, key, json_true());
}

static json_t *base64_of(const char *bytes, size_t size)
{
    struct wire_buffer quoted = {0};
    wire_put_base64(&quoted, bytes_of(bytes, size));
    json_t *value = quoted.failed ? NULL : json_stringn(quoted.data + 1, quoted.size - 2);
    wire_buffer_free(&quoted);
    return value;
}

void set_bytes(json_t *object, const char *key, const void *bytes, size_t size)
{
    const char *content = size > 0 ? bytes : "";
    if (is_text(content, size)) {
        json_object_set_new(object, key, json_stringn(content, size));
    } else {
        char base64_key[32];
        snprintf(base64_key, sizeof base64_key, "%s_base64", key);
        json_object_set_new(object, base64_key, base64_of(content, size));
    }
}

json_t *stat_of(const struct lockd_stat *stat)
{
    char checksum[17];
    snprintf(checksum, sizeof checksum, "%016llx", (unsigned long long)stat->checksum);
    json_t *object = json_object();
    set_text(object, "kind", kind_text(stat->kind));
    set_number(object, "instance", stat->instance);
    set_number(object, "generation", stat->generation);
    set_number(object, "lock_generation", stat->lock_generation);
    set_number(object, "acl_generation", stat->acl_generation);
    set_text(object, "checksum", checksum);
    set_number(object, "revision", stat->revision);
    set_number(object, "modified_ms", stat->modified_ms);
    set_number(object, "size", stat->size);
    if (stat->kind == LOCKD_DIRECTORY) {
        set_number(object, "children", stat->children);
    }
    if (stat->lock_token > 0) {
        set_number(object, "lock_token", stat->lock_token);
    }
    if (stat->ephemeral) {
        set_true(object, "ephemeral");
    }
    return object;
}

static json_t *claim_of(const struct lockd_claim *claim)
{
    json_t *object = json_object();
    json_object_set_new(object, "held", json_boolean(claim->held));
    if (claim->delayed) {
        set_true(object, "delayed");
    }
    set_text(object, "mode", mode_text(claim->mode));
    if (claim->places > 0) {
        set_number(object, "places", claim->places);
    }
    set_text(object, "session", claim->session);
    set_text(object, "label", claim->label);
    if (claim->held || claim->delayed) {
        set_number(object, "token", claim->token);
    }
    set_number(object, "since_ms", claim->since_ms);
    if (claim->delay_ms > 0) {
        set_number(object, "lock_delay_ms", claim->delay_ms);
    }
    if (claim->delayed) {
        set_number(object, "left_ms", claim->left_ms);
    }
    return object;
}

/* --------------------------------------------------------------------- lines */

int put_json(const char *text, size_t size, void *file)
{
    for (size_t i = 0; i < size; i++) {
        if (text[i] == '\xc2' && i + 1 < size && (unsigned char)text[i + 1] < 0xa0) {
            fprintf(file, "\\u%04x", (unsigned char)text[++i]);
        } else {
            putc(text[i], file);
        }
    }
    return ferror((FILE *)file) != 0 ? -1 : 0;
}

void print_line(json_t *object)
{
    json_dump_callback(object, put_json, stdout, JSON_COMPACT);
    fputc('\n', stdout);
    json_decref(object);
}

static json_t *acl_of(const struct lockd_acl *acl)
{
    json_t *object = json_object();
    set_text(object, "read", acl->read);
    set_text(object, "write", acl->write);
    set_text(object, "change", acl->change);
    return object;
}

/* Adds the members that every answer has.  `read`: also those that only reads have. */
static void set_position(json_t *object, const struct lockd_answer *answer, bool read)
{
    if (read) {
        set_text(object, "level", level_text(answer->level));
    }
    if (read && answer->has_age) {
        set_number(object, "age_ms", answer->age_ms);
    }
    set_number(object, "epoch", answer->epoch);
    set_number(object, "revision", answer->revision);
    json_t *index = json_array();
    json_array_append_new(index, json_integer((json_int_t)answer->slot));
    json_array_append_new(index, json_integer((json_int_t)answer->position));
    json_object_set_new(object, "index", index);
}

static json_t *quota_of(const struct lockd_quota *quota)
{
    json_t *object = json_object();
    if (quota->name[0] != 0) {
        set_text(object, "name", quota->name);
    }
    if (quota->principal[0] != 0) {
        set_text(object, "principal", quota->principal);
    }
    if (quota->nodes != LOCKD_ANY) {
        set_number(object, "nodes", quota->nodes);
    }
    if (quota->bytes != LOCKD_ANY) {
        set_number(object, "bytes", quota->bytes);
    }
    set_number(object, "used_nodes", quota->used_nodes);
    set_number(object, "used_bytes", quota->used_bytes);
    return object;
}

void print_json_quota(const struct lockd_quota *quota, const char *cell, bool more)
{
    json_t *object = quota_of(quota);
    if (cell[0] != 0) {
        set_text(object, "cell", cell);
    }
    if (more) {
        json_object_set_new(object, "more", json_true());
    }
    print_line(object);
}

/* Adds what only some nodes have. */
static void set_more_stat(json_t *object, const struct lockd_answer *answer)
{
    if (answer->owner[0] != 0) {
        set_text(object, "owner", answer->owner);
    }
    if (answer->ttl_ms > 0) {
        set_number(object, "ttl_ms", answer->ttl_ms);
        set_number(object, "ttl_left_ms", ttl_left_ms(answer));
    }
    if (answer->quota != NULL) {
        json_object_set_new(object, "quota", quota_of(answer->quota));
    }
    if (answer->owner_quota != NULL) {
        json_object_set_new(object, "owner_quota", quota_of(answer->owner_quota));
    }
}

static json_t *result_of(const struct lockd_answer *answer, enum result result)
{
    json_t *object = json_object();
    if (result == RESULT_CONTENT) {
        set_bytes(object, "content", answer->content, answer->content_size);
    }
    if (result == RESULT_ACL) {
        json_object_set_new(object, "acl", acl_of(answer->acl));
    } else if (result != RESULT_DELETE && answer->has_stat) {
        json_object_set_new(object, "stat", stat_of(&answer->stat));
    }
    if (result == RESULT_STAT) {
        set_more_stat(object, answer);
    }
    if (result == RESULT_CREATE && answer->name[0] != 0) {
        set_text(object, "name", answer->name); /* With its number. */
    }
    if (result == RESULT_PUT) {
        json_object_set_new(object, "created", json_boolean(answer->created));
    }
    set_position(object, answer,
                 result == RESULT_CONTENT || result == RESULT_STAT || result == RESULT_ACL);
    return object;
}

void print_json_result(const struct lockd_answer *answer, enum result result)
{
    print_line(result_of(answer, result));
}

void print_json_named(const struct lockd_answer *answer, enum result result, const char *name)
{
    json_t *object = json_object();
    if (name != NULL) {
        set_text(object, "name", name);
    }
    json_object_update_new(object, result_of(answer, result));
    print_line(object);
}

/* The members that an operation would have by itself, as far as node.txn returns them. */
static json_t *operation_result_of(const struct lockd_answer *result)
{
    json_t *object = json_object();
    if (result->has_stat) {
        json_object_set_new(object, "stat", stat_of(&result->stat));
    }
    if (result->created) {
        set_true(object, "created");
    }
    if (result->name[0] != 0) {
        set_text(object, "name", result->name);
    }
    if (result->content != NULL) {
        set_bytes(object, "content", result->content, result->content_size);
    }
    return object;
}

void print_json_results(const struct lockd_answer *answer)
{
    json_t *object = json_object();
    json_t *results = json_array();
    for (size_t i = 0; i < answer->results_count; i++) {
        json_array_append_new(results, operation_result_of(answer->results[i]));
    }
    json_object_set_new(object, "succeeded", json_boolean(answer->succeeded));
    json_object_set_new(object, "results", results);
    set_position(object, answer, /* read= */ false);
    print_line(object);
}

void print_json_read(const struct lockd_answer *answer, const char *error, uint64_t asked_us,
                     uint64_t took_us)
{
    json_t *object = NULL;
    if (error == NULL) {
        object = result_of(answer, RESULT_CONTENT);
    } else {
        object = json_object();
        set_text(object, "error", error);
        set_position(object, answer, /* read= */ true);
    }
    json_object_set_new(object, "cached", json_boolean(answer->cached));
    set_number(object, "asked_us", asked_us);
    set_number(object, "took_us", took_us);
    print_line(object);
}

void print_json_entry(const struct lockd_entry *entry)
{
    json_t *object = json_object();
    set_text(object, "name", entry->name);
    if (entry->denied) {
        set_text(object, "kind", kind_text(entry->stat.kind));
        set_true(object, "denied");
    } else {
        json_object_set_new(object, "stat", stat_of(&entry->stat));
    }
    print_line(object);
}

void print_json_claims(const struct lockd_claims *claims)
{
    json_t *object = json_object();
    json_t *array = json_array();
    for (size_t i = 0; i < claims->count; i++) {
        json_array_append_new(array, claim_of(&claims->claims[i]));
    }
    set_text(object, "name", claims->name);
    json_object_set_new(object, "claims", array);
    json_object_set_new(object, "more", json_boolean(claims->more));
    print_line(object);
}

void print_json_lock(const struct lockd_lock *lock, const char *session)
{
    json_t *object = json_object();
    set_text(object, "name", lockd_lock_name(lock));
    set_number(object, "token", lockd_lock_token(lock));
    set_text(object, "sequencer", lockd_lock_sequencer(lock));
    set_text(object, "session", session);
    print_line(object);
}

void print_json_handle(const struct lockd_handle *handle, const char *session, bool created)
{
    json_t *object = json_object();
    set_text(object, "name", lockd_handle_name(handle));
    set_number(object, "instance", lockd_handle_instance(handle));
    json_object_set_new(object, "created", json_boolean(created));
    set_text(object, "session", session);
    print_line(object);
}

void print_json_check(const char *sequencer, bool valid)
{
    json_t *object = json_object();
    set_text(object, "sequencer", sequencer);
    json_object_set_new(object, "valid", json_boolean(valid));
    print_line(object);
}

void print_json_leader(const char *name, const struct lockd_leader *leader)
{
    json_t *object = json_object();
    set_text(object, "name", name);
    if (leader->token > 0) {
        set_number(object, "token", leader->token);
        set_bytes(object, "value", leader->value, leader->size);
    } else {
        json_object_set_new(object, "token", json_null());
        json_object_set_new(object, "value", json_null());
    }
    set_number(object, "revision", leader->revision);
    print_line(object);
}
