/* SPDX-License-Identifier: Apache-2.0
 *
 * txn_file.c -- see txn_file.h.
 *
 * The JSON is first completed to a request of the protocol, and then parsed as the cell would.
 * So lockctl and the cell refuse the same mistakes, in the same words.
 */
#include "tools/lockctl/commands/write/txn_file.h"

#include "tools/lockctl/commands/tree/batch.h"
#include "tools/lockctl/os/input.h"
#include "tools/lockctl/output/json_members.h"
#include "tools/lockctl/output/json_memory.h"

#include <errno.h>
#include <iconv.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { INPUT_MAX = 4 * 1024 * 1024 /* More than a request can have, in any encoding. */ };

static const char *const sections[] = {"if", "then", "else"};

/* -------------------------------------------------------------------- input */

/* The file's name for messages. */
static const char *shown(const char *path)
{
    return path != NULL ? path : "standard input";
}

static bool refuse_file(const struct lockctl *ctl, const char *path, const char *why)
{
    print_error(ctl, /* name= */ NULL, "%s: %s", shown(path), why);
    return false;
}

/* Reads a whole file.  The caller frees the result.  Returns NULL, with errno set, on
 * failure. */
static char *read_file(const char *path, size_t size_max, size_t *ret_size)
{
    char *data = input_read(path, size_max + 1, ret_size);
    if (data != NULL && *ret_size > size_max) {
        free(data);
        errno = EFBIG;
        return NULL;
    }
    return data;
}

/* Converts the text to UTF-8 without a byte-order mark.  Windows and its PowerShell save texts
 * as UTF-16 with a byte-order mark, and editors put one before UTF-8. */
static bool decode(char **text, size_t *size)
{
    const unsigned char *bytes = (const unsigned char *)*text;
    if (*size >= 3 && memcmp(bytes, "\xef\xbb\xbf", 3) == 0) {
        memmove(*text, *text + 3, *size - 3);
        *size -= 3;
        return true;
    }
    if (*size < 2 || (memcmp(bytes, "\xff\xfe", 2) != 0 && memcmp(bytes, "\xfe\xff", 2) != 0)) {
        return true;
    }
    const size_t capacity = 2 * *size;
    char *utf8 = batch_allocate(capacity), *to = utf8, *from = *text;
    size_t from_left = *size, to_left = capacity;
    iconv_t converter = iconv_open("UTF-8", "UTF-16");
    const bool ok = converter != (iconv_t)-1 &&
                    iconv(converter, &from, &from_left, &to, &to_left) != (size_t)-1;
    if (converter != (iconv_t)-1) {
        iconv_close(converter);
    }
    free(*text);
    *text = utf8;
    *size = capacity - to_left;
    return ok;
}

/* Returns a hint about the mistake that probably caused a JSON syntax error, or "". */
static const char *advice_for(const char *text, size_t size, const json_error_t *error)
{
    const size_t at =
        error->position > 0 && (size_t)error->position <= size ? (size_t)error->position : 0;
    /* jansson's position is behind the unexpected character. */
    const int last = at > 0 ? text[at - 1] : '\0';
    if (size == 0 || strspn(text, " \t\r\n") >= size) {
        return "; it is empty";
    }
    if (last == '`') {
        return "; leave out the line ``` before and after the JSON";
    }
    if (last == '/' || last == '#') {
        return "; JSON has no comments";
    }
    if (json_error_code(error) == json_error_invalid_utf8) {
        return "; save the file as UTF-8";
    }
    if (last == '\'' || (at > 0 && memmem(text, at, "\xe2\x80\x9c", 3) != NULL)) {
        return "; strings need plain double quotes";
    }
    if (last == ']' || last == '}') {
        return "; there may be an extra comma before it";
    }
    return "";
}

static json_t *parse(const struct lockctl *ctl, const char *path, const char *text, size_t size)
{
    json_error_t error;
    json_t *root = json_loadb(text, size, JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL, &error);
    if (root == NULL) {
        print_error(ctl, /* name= */ NULL, "%s, line %d, column %d: %s%s", shown(path),
                    error.line, error.column, error.text, advice_for(text, size, &error));
    }
    return root;
}

/* ------------------------------------------------------------------- members */

/* Replaces the item's name with the full name, and lets `create` default to a file.  Returns
 * false, with a message, if the name is invalid. */
static bool complete_item(const struct lockctl *ctl, json_t *item)
{
    const char *op = json_string_value(json_object_get(item, "op"));
    if (op != NULL && strcmp(op, "create") == 0 && json_object_get(item, "kind") == NULL) {
        set_text(item, "kind", kind_text(LOCKD_FILE));
    }
    const json_t *member = json_object_get(item, "name");
    const char *name = json_string_value(member);
    if (name == NULL || strlen(name) != json_string_length(member)) {
        return true; /* The parser refuses it. */
    }
    char *full = full_new_name(ctl, name, json_is_true(json_object_get(item, "sequential")));
    if (full != NULL) {
        json_object_set_new(item, "name", json_string(full));
        free(full);
    }
    return full != NULL;
}

/* Replaces `content_file` by the content. */
static bool take_content(const struct lockctl *ctl, const char *path, const char *section,
                         size_t at, json_t *item)
{
    const json_t *member = json_object_get(item, "content_file");
    if (member == NULL) {
        return true;
    }
    const char *name = json_string_value(member),
               *slash = path != NULL ? strrchr(path, '/') : NULL;
    char *file = NULL;
    size_t size = 0;
    if (name == NULL || json_object_get(item, "content") != NULL ||
        json_object_get(item, "content_base64") != NULL) {
        print_error(
            ctl, /* name= */ NULL,
            "%s: %s[%zu]: \"content_file\" is the name of a file, and replaces \"content\"",
            shown(path), section, at);
        return false;
    }
    if (asprintf(&file, "%.*s%s", name[0] == '/' || slash == NULL ? 0 : (int)(slash - path + 1),
                 path, name) < 0) {
        return refuse_file(ctl, path, "out of memory");
    }
    char *content = read_file(file, WIRE_LINE_MAX, &size);
    if (content == NULL) {
        print_error(ctl, /* name= */ NULL, "%s: %s[%zu]: %s: %s", shown(path), section, at, file,
                    errno == EFBIG ? "a file holds at most 256 KiB" : input_strerror(errno));
    } else {
        json_object_del(item, "content_file");
        set_bytes(item, "content", content, size);
    }
    free(content);
    free(file);
    return content != NULL;
}

/* Completes the items of all three lists.  A member of the wrong type is left for the
 * protocol's parser to refuse. */
static bool complete(const struct lockctl *ctl, const char *path, json_t *params)
{
    for (size_t i = 0; i < sizeof sections / sizeof sections[0]; i++) {
        json_t *list = json_object_get(params, sections[i]);
        for (size_t at = 0; at < json_array_size(list); at++) {
            json_t *item = json_array_get(list, at);
            if (!complete_item(ctl, item) || !take_content(ctl, path, sections[i], at, item)) {
                return false;
            }
        }
    }
    return true;
}

/* -------------------------------------------------------------------- result */

/* Copies a text, with a NUL at its end.  NULL stays NULL. */
static const char *keep_text(struct txn_file *file, struct bytes text)
{
    if (text.data == NULL) {
        return NULL;
    }
    char *copy = batch_allocate(text.size + 1);
    memcpy(copy, text.chars, text.size);
    file->texts[file->texts_count++] = copy;
    return copy;
}

static const char *keep_sequencer(struct txn_file *file, const struct lease_guard *guard)
{
    char *text = NULL;
    if (guard->path.data == NULL ||
        asprintf(&text, "%.*s:%s:%llu", (int)guard->path.size, guard->path.chars,
                 mode_text(guard->mode == LEASE_SHARED ? LOCKD_SHARED : LOCKD_EXCLUSIVE),
                 (unsigned long long)guard->token) < 0) {
        return NULL;
    }
    file->texts[file->texts_count++] = text;
    return text;
}

static struct lockd_condition condition_of(struct txn_file *file,
                                           const struct lease_condition *c)
{
    static const enum lockd_test tests[] = {[LEASE_IF_EXISTS] = LOCKD_IF_EXISTS,
                                            [LEASE_IF_MISSING] = LOCKD_IF_MISSING,
                                            [LEASE_IF_GENERATION] = LOCKD_IF_GENERATION,
                                            [LEASE_IF_INSTANCE] = LOCKD_IF_INSTANCE,
                                            [LEASE_IF_CONTENT] = LOCKD_IF_CONTENT,
                                            [LEASE_IF_LOCKED] = LOCKD_IF_LOCKED,
                                            [LEASE_IF_FREE] = LOCKD_IF_FREE,
                                            [LEASE_IF_HELD] = LOCKD_IF_HELD};
    return (struct lockd_condition){.size = sizeof(struct lockd_condition),
                                    .test = tests[c->test],
                                    .name = c->test == LEASE_IF_HELD
                                                ? keep_sequencer(file, &c->guard)
                                                : keep_text(file, c->path),
                                    .number = c->number,
                                    .content = c->content.chars,
                                    .content_size = c->content.size};
}

/* To the library, 0 means any instance.  In a request it matches none, like the highest number. */
static uint64_t instance_of(const struct wire_request *r)
{
    return r->if_instance == LEASE_ANY ? 0 : r->if_instance == 0 ? WIRE_NUMBER_MAX : r->if_instance;
}

static struct lockd_op operation_of(struct txn_file *file, const struct wire_request *r)
{
    struct lockd_op op = {.size = sizeof op,
                          .type = r->method == OP_NODE_PUT       ? LOCKD_PUT
                                  : r->method == OP_NODE_CREATE  ? LOCKD_CREATE
                                  : r->method == OP_NODE_DELETE  ? LOCKD_DELETE
                                  : r->method == OP_NODE_SET_ACL ? LOCKD_SET_ACL
                                                                 : LOCKD_GET,
                          .name = keep_text(file, r->name),
                          .content = r->has_content ? r->content.chars : NULL,
                          .content_size = r->has_content ? r->content.size : 0,
                          .generation_given = r->if_generation != LEASE_ANY,
                          .if_generation = r->if_generation != LEASE_ANY ? r->if_generation : 0,
                          .if_instance = instance_of(r),
                          .if_held = keep_sequencer(file, &r->guard),
                          .ttl_ms =
                              r->ttl_ms == LEASE_TTL_NONE ? LOCKD_FOR_EVER : (int64_t)r->ttl_ms,
                          .sequential = r->sequential,
                          .parents = r->parents};
    if (r->method == OP_NODE_PUT || r->method == OP_NODE_CREATE) {
        op.kind = r->kind == LEASE_DIRECTORY ? LOCKD_DIRECTORY : LOCKD_FILE;
    }
    if (r->method == OP_NODE_SET_ACL) {
        struct lockd_acl *acl = batch_allocate(sizeof *acl);
        file->texts[file->texts_count++] = (char *)acl;
        *acl = (struct lockd_acl){.read = keep_text(file, r->acl[0]),
                                  .write = keep_text(file, r->acl[1]),
                                  .change = keep_text(file, r->acl[2])};
        op.acl = acl;
    }
    return op;
}

static const struct lockd_op *operations_of(struct txn_file *file,
                                            const struct wire_request *requests, size_t count)
{
    struct lockd_op *operations = batch_allocate((count + 1) * sizeof *operations);
    file->texts[file->texts_count++] = (char *)operations;
    for (size_t i = 0; i < count; i++) {
        operations[i] = operation_of(file, &requests[i]);
    }
    return operations;
}

static void translate(struct txn_file *file, const struct wire_request *request)
{
    enum { TEXTS = 6 }; /* Allocations for one operation. */
    struct lockd_condition *conditions =
        batch_allocate((request->txn.conditions_count + 1) * sizeof *conditions);
    file->texts = batch_allocate((size_t)(LEASE_TXN_MAX + 1) * TEXTS * sizeof *file->texts);
    file->texts[file->texts_count++] = (char *)conditions;
    for (size_t i = 0; i < request->txn.conditions_count; i++) {
        conditions[i] = condition_of(file, &request->txn.conditions[i]);
    }
    file->txn = (struct lockd_txn){
        .size = sizeof file->txn,
        .conditions = conditions,
        .conditions_count = request->txn.conditions_count,
        .then = operations_of(file, request->txn.then, request->txn.then_count),
        .then_count = request->txn.then_count,
        .otherwise = operations_of(file, request->txn.otherwise, request->txn.otherwise_count),
        .otherwise_count = request->txn.otherwise_count};
}

/* Whether an element of the lists refers to a lock of the request's session. */
static bool names_own_lock(const json_t *params)
{
    static const char *const lists[] = {"if", "then", "else"};
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        const json_t *list = json_object_get(params, lists[i]);
        for (size_t k = 0; k < json_array_size(list); k++) {
            if (json_object_get(json_array_get(list, k), i == 0 ? "lock" : "if_lock") != NULL) {
                return true;
            }
        }
    }
    return false;
}

/* Wraps the parameters in a request, which can be parsed. */
static bool parse_request(const struct lockctl *ctl, const char *path, json_t *params,
                          struct txn_file *file)
{
    struct wire_request request;
    struct wire_refusal refusal;
    json_t *object = json_object();
    set_text(object, "jsonrpc", "2.0");
    set_number(object, "id", 1);
    set_text(object, "method", "node.txn");
    json_object_set(object, "params", params);
    file->line = json_dumps(object, JSON_COMPACT);
    json_decref(object);
    if (!wire_parse_request(&file->memory, text_of(file->line), &request, &refusal)) {
        print_error(ctl, /* name= */ NULL, "%s: %s%s", shown(path), refusal.detail,
                    names_own_lock(params) ? "; lockctl txn has no session, so give the lock's "
                                             "sequencer, which is $LOCKD_SEQUENCER in the CMD of "
                                             "lockctl lock"
                                           : "");
        return false;
    }
    translate(file, &request);
    return true;
}

/* Returns the parameters, even if the file has a complete request. */
static json_t *params_of(json_t *root)
{
    json_t *params = json_object_get(root, "params");
    return json_object_get(root, "method") != NULL && params != NULL ? params : root;
}

bool txn_file_read(const struct lockctl *ctl, const char *path, struct txn_file *ret_file)
{
    size_t size = 0;
    *ret_file = (struct txn_file){.line = NULL};
    char *text = read_file(path, INPUT_MAX, &size);
    if (text == NULL) {
        return refuse_file(ctl, path,
                           errno == EFBIG ? "it is larger than 4 MiB, and a request may have at "
                                            "most 768 KiB; split the transaction"
                                          : strerror(errno));
    }
    const bool decoded = decode(&text, &size) || refuse_file(ctl, path, "it is damaged UTF-16");
    json_t *root = decoded ? parse(ctl, path, text, size) : NULL;
    json_t *params = params_of(root);
    const bool is_object = json_is_object(params);
    if (root != NULL && !is_object) {
        refuse_file(ctl, path, "it must be an object with \"if\", \"then\" and \"else\"");
    }
    const bool ok =
        is_object && complete(ctl, path, params) && parse_request(ctl, path, params, ret_file);
    json_decref(root);
    free(text);
    return ok;
}

void txn_file_free(struct txn_file *file)
{
    for (size_t i = 0; i < file->texts_count; i++) {
        free(file->texts[i]);
    }
    free((void *)file->texts);
    free(file->line);
    wire_memory_free(&file->memory);
}
