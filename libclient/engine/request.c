/* SPDX-License-Identifier: Apache-2.0
 *
 * request.c -- checks the program's requests, and copies them with everything that they point
 * to.
 *
 * Most requests point only to strings.  A transaction also points to its conditions, and to its
 * operations, which are requests themselves.
 *
 * The texts are listed by hand, because every call passes here, and walking the method's table
 * of parameters takes more instructions.  test_request_copy.c fails if a table has a text that
 * is missing here.
 */
#include "libclient/engine/internal.h"

#include <string.h>

#include "libclient/engine/block.h"

enum {
    NAME_MAX_BYTES = 4096,
    CONTENT_MAX_BYTES = 256 * 1024, /* Fits into a line in either encoding. */
    SESSION_BYTES = 1024,           /* What the engine adds to a line for the session. */
    /* What the engine adds to a line for `home` and `sessions` of a cross-cell transaction. */
    TWOPHASE_BYTES = 2 * NAME_MAX_BYTES + 128 * GROUP_CELLS_MAX,
};

static uint32_t operations_count(const struct wire_request *r)
{
    return r->txn.then_count + r->txn.otherwise_count;
}

/* Returns an operation of a transaction, counting through `then` and then `otherwise`. */
static const struct wire_request *operation_at(const struct wire_request *r, uint32_t i)
{
    return i < r->txn.then_count ? &r->txn.then[i] : &r->txn.otherwise[i - r->txn.then_count];
}

/* --------------------------------------------------------------------- copy */

static size_t texts_bytes(const struct wire_request *r)
{
    size_t size =
        r->name.size + r->content.size + r->after.size + r->label.size + r->guard.path.size;
    for (size_t i = 0; i < LEASE_RIGHTS; i++) {
        size += r->acl[i].size;
    }
    return size;
}

size_t request_bytes(const struct wire_request *r)
{
    size_t size = texts_bytes(r);
    if (r->method != OP_NODE_TXN) {
        return size;
    }
    for (uint32_t i = 0; i < r->txn.conditions_count; i++) {
        const struct lease_condition *c = &r->txn.conditions[i];
        size += sizeof *c + c->path.size + c->content.size + c->guard.path.size;
    }
    for (uint32_t i = 0; i < operations_count(r); i++) {
        size += sizeof *r + texts_bytes(operation_at(r, i));
    }
    return size;
}

/* Copies a text to `*at`, and points it to the copy.  An absent text (NULL) stays absent. */
static void copy_text(char **at, struct bytes *text)
{
    if (text->data != NULL) {
        memcpy(*at, text->chars, text->size);
        text->chars = *at;
        *at += text->size;
    }
}

static void copy_texts(char **at, struct wire_request *r)
{
    copy_text(at, &r->name);
    copy_text(at, &r->content);
    copy_text(at, &r->after);
    copy_text(at, &r->label);
    copy_text(at, &r->guard.path);
    for (size_t i = 0; i < LEASE_RIGHTS; i++) {
        copy_text(at, &r->acl[i]);
    }
}

static void copy_txn_elements(char **at, struct wire_request *r)
{
    const uint32_t count = operations_count(r);
    struct lease_condition *conditions =
        block_take(at, r->txn.conditions_count * sizeof *conditions);
    struct wire_request *operations = block_take(at, count * sizeof *operations);
    for (uint32_t i = 0; i < r->txn.conditions_count; i++) {
        conditions[i] = r->txn.conditions[i];
        copy_text(at, &conditions[i].path);
        copy_text(at, &conditions[i].content);
        copy_text(at, &conditions[i].guard.path);
    }
    for (uint32_t i = 0; i < count; i++) {
        operations[i] = *operation_at(r, i);
        copy_texts(at, &operations[i]);
    }
    r->txn.coordinating_name = (struct bytes){.chars = NULL}; /* The engine chooses these two. */
    r->txn.partners_count = 0;
    r->txn.conditions = conditions;
    r->txn.then = operations;
    r->txn.otherwise = operations + r->txn.then_count;
}

void request_copy(struct wire_request *ret_request, const struct wire_request *r, char *data)
{
    static_assert(_Alignof(struct wire_request) <= _Alignof(max_align_t) &&
                      sizeof(struct lease_condition) % _Alignof(struct wire_request) == 0,
                  "structs in a row are aligned");
    *ret_request = *r;
    if (r->method == OP_NODE_TXN) {
        copy_txn_elements(&data, ret_request);
    }
    copy_texts(&data, ret_request);
}

/* -------------------------------------------------------------------- check */

static bool is_name(struct bytes text)
{
    return text.size <= NAME_MAX_BYTES && wire_is_text(text);
}

enum lockd_rc check_name(const char *name)
{
    const struct bytes text = {.chars = name, .size = strlen(name)};
    return is_name(text) ? LOCKD_OK : LOCKD_E_BAD_NAME;
}

bool content_fits(size_t size)
{
    return size <= CONTENT_MAX_BYTES;
}

static enum lockd_rc check_texts(const struct wire_request *r)
{
    if (r->content.data == NULL && r->content.size > 0) {
        return invalid("content is NULL, but size isn't 0");
    }
    bool names_are_valid = is_name(r->name) && is_name(r->after) && is_name(r->guard.path);
    for (size_t i = 0; i < LEASE_RIGHTS; i++) {
        names_are_valid = names_are_valid && is_name(r->acl[i]);
    }
    if (!names_are_valid) {
        return LOCKD_E_BAD_NAME;
    }
    const bool fits = content_fits(r->content.size) || r->method == OP_GROUP_RELAY ||
                      r->method == OP_GROUP_ORDER;
    return fits ? LOCKD_OK : LOCKD_E_TOO_LARGE;
}

/* Checks that a transaction fits into a line.  JSON escapes at most double a text, and a struct
 * is larger than the JSON that is printed around its texts.  So only a large transaction must
 * be printed to find out. */
static enum lockd_rc check_length(const struct wire_request *txn)
{
    if (2 * request_bytes(txn) + SESSION_BYTES + TWOPHASE_BYTES <= WIRE_LINE_MAX) {
        return LOCKD_OK;
    }
    struct wire_buffer line = {.data = NULL};
    struct wire_request r = *txn;
    r.id = (struct bytes){.chars = "0", .size = 1};
    wire_print_request(&line, &r);
    const size_t added = SESSION_BYTES + (request_needs_twophase(txn) ? TWOPHASE_BYTES : 0);
    const bool fits = line.size + added <= WIRE_LINE_MAX;
    const bool failed = line.failed;
    wire_buffer_free(&line);
    return failed ? LOCKD_E_NO_MEMORY : fits ? LOCKD_OK : LOCKD_E_TOO_LARGE;
}

static enum lockd_rc check_txn(const struct wire_request *request)
{
    enum lockd_rc rc = LOCKD_OK;
    for (uint32_t i = 0; i < request->txn.conditions_count && rc == LOCKD_OK; i++) {
        const struct lease_condition *c = &request->txn.conditions[i];
        if (!is_name(c->path) || !is_name(c->guard.path)) {
            rc = LOCKD_E_BAD_NAME;
        } else if (!content_fits(c->content.size)) {
            rc = LOCKD_E_TOO_LARGE;
        }
    }
    for (uint32_t i = 0; i < operations_count(request) && rc == LOCKD_OK; i++) {
        rc = check_texts(operation_at(request, i));
    }
    return rc == LOCKD_OK ? check_length(request) : rc;
}

enum lockd_rc request_check(const struct wire_request *r)
{
    const enum lockd_rc rc = check_texts(r);
    return rc == LOCKD_OK && r->method == OP_NODE_TXN ? check_txn(r) : rc;
}
