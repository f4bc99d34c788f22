/* SPDX-License-Identifier: Apache-2.0
 *
 * test_request_copy.c -- holds request_copy() to the tables of parameters.
 *
 * request.c lists the texts of a request by hand, which is faster than walking a table.  A new
 * parameter that is missing there would point into the program's memory after the call returns.
 */
#include "libclient/engine/internal.h"
#include "libclient/shared/wire/requests/params.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

/* The parameters that request_copy() needn't copy.  OP_NONE stands for every method. */
static const struct {
    enum operation method;
    const char *name;
} not_copied[] = {
    /* The engine sets these parameters itself, after the copy. */
    {OP_NONE, "session"},
    {OP_NODE_TXN, "home"},
    {OP_NODE_TXN, "sessions"},
    {OP_WATCH_ADD, "watches"},
    {OP_WATCH_REMOVE, "watches"},
    {OP_CLIENT_IDENTIFY, "credential"},
    /* Only engine_send() takes these methods, and it borrows what the request points to. */
    {OP_MEMBER_ADD, "address"},
    {OP_CELL_CONFIGURE, "principal"},
    {OP_SESSION_LIST, "principal"},
};

static const char original[] = "a text of the program";

/* One request and its copy. */
struct trial {
    enum operation method;
    char *block; /* The memory of the copy's texts and lists; NULL: there is no copy yet. */
    size_t block_size;
    /* The memory of the original's lists. */
    struct wire_request lists[3 * WIRE_OP_METHODS];
    uint32_t lists_used;
};

static bool must_be_copied(enum operation method, const struct wire_field *field)
{
    for (size_t i = 0; i < sizeof not_copied / sizeof not_copied[0]; i++) {
        if ((not_copied[i].method == OP_NONE || not_copied[i].method == method) &&
            strcmp(not_copied[i].name, field->name) == 0) {
            return false;
        }
    }
    return true;
}

/* Returns the string view that the row describes; NULL: the row has none. */
static struct bytes *text_of(const struct wire_field *field, void *record)
{
    if (field->type == WIRE_FIELD_TEXT || field->type == WIRE_FIELD_BASE64 ||
        field->type == WIRE_FIELD_CONTENT) {
        return wire_at(record, field->member);
    }
    return field->text.size != 0 ? wire_at(record, field->text) : NULL;
}

/* Gives a list as many elements as a transaction has kinds of operations. */
static void fill_list(struct trial *t, const struct wire_field *field, void *record)
{
    assert_true(t->lists_used + WIRE_OP_METHODS <= sizeof t->lists / sizeof t->lists[0]);
    assert_true(field->table->record_size <= sizeof t->lists[0]);
    struct wire_request *elements = &t->lists[t->lists_used];
    t->lists_used += WIRE_OP_METHODS;
    for (size_t i = 0; i < WIRE_OP_METHODS && field->table->select != NULL; i++) {
        elements[i].method = wire_op_methods[i];
    }
    *(void **)wire_at(record, field->member) = elements;
    wire_store(record, field->count, WIRE_OP_METHODS);
}

static void expect_in_block(const struct trial *t, const struct wire_field *field, const void *data)
{
    if ((uintptr_t)data - (uintptr_t)t->block >= t->block_size) {
        fail_msg("request.c doesn't copy \"%s\" of %s", field->name, operation_name(t->method));
    }
}

/* Before the copy, sets every text and list of the record.  After it, checks them. */
static void visit(struct trial *t, const struct wire_table *table, void *record)
{
    for (uint32_t i = 0; i < table->count; i++) {
        const struct wire_field *field = &table->fields[i];
        struct bytes *text = text_of(field, record);
        if (!must_be_copied(t->method, field)) {
            continue;
        }
        if (text != NULL && t->block == NULL) {
            *text = wire_word(original);
        } else if (text != NULL) {
            expect_in_block(t, field, text->chars);
            assert_true(WIRE_TEXT_IS(*text, original));
        } else if (field->table != NULL) {
            assert_int_equal(field->type, WIRE_FIELD_LIST); /* No parameter is an object. */
            if (t->block == NULL) {
                fill_list(t, field, record);
            } else {
                expect_in_block(t, field, *(void **)wire_at(record, field->member));
            }
            char *element = *(char **)wire_at(record, field->member);
            const struct wire_table *of = field->table;
            for (size_t k = 0; k < WIRE_OP_METHODS; k++, element += of->record_size) {
                visit(t, of->select != NULL ? of->select(element) : of, element);
            }
        }
    }
}

/* test_free() fails if the copy has written beyond request_bytes(). */
static void check_method(enum operation method)
{
    struct trial t = {.method = method};
    struct wire_request request = {.method = method}, copy;
    visit(&t, wire_method_params(method), &request);
    t.block_size = request_bytes(&request);
    t.block = test_malloc(t.block_size);
    request_copy(&copy, &request, t.block);
    visit(&t, wire_method_params(method), &copy);
    test_free(t.block);
}

static void test_copies_every_text_of_every_table(void **state)
{
    (void)state;
#define CHECK_METHOD(method, ...) check_method(method);
    OPERATION_MAP(CHECK_METHOD)
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_copies_every_text_of_every_table)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
