/* SPDX-License-Identifier: Apache-2.0
 *
 * test_rows.c -- every row of every table carries its value through the parser and the printer.
 *
 * Each random line that the parser accepts is printed again, and no member may have changed.  The
 * printer may omit members, but each row must come back at least once with a value.
 */
#include "tests/unit/libclient/shared/wire/random_lines.h"

enum { LINES_MIN = 100, TRIES_MAX = 100000 };

/* -------------------------------------------------------- comparing two lines */

/* For any values but objects. */
static bool is_equal(const struct wire_value *a, const struct wire_value *b)
{
    bool equal = a->type == b->type && wire_count(a) == wire_count(b) &&
                 (a->type != WIRE_TYPE_STRING || same(a->text, b->text)) &&
                 (a->type != WIRE_TYPE_INTEGER || a->integer == b->integer);
    const struct wire_value *x = wire_first(a), *y = wire_first(b);
    for (uint32_t left = wire_count(a); left > 0 && equal; left--) {
        equal = is_equal(x, y);
        x = wire_next(x), y = wire_next(y);
    }
    return equal;
}

/* Whether a zeroed member would be printed like this, even if the parser had dropped the value. */
static bool is_zero(const struct wire_value *v)
{
    return v->type == WIRE_TYPE_FALSE || (v->type == WIRE_TYPE_INTEGER && v->integer == 0) ||
           (v->type == WIRE_TYPE_STRING && v->text.size == 0) ||
           (v->type == WIRE_TYPE_ARRAY && v->count == 0);
}

static const struct wire_value *value_of(const struct wire_field *f,
                                         const struct wire_value *object)
{
    char base64[WIRE_KEY_MAX + sizeof WIRE_BASE64_SUFFIX];
    const struct wire_value *value = wire_member(object, f->name);
    if (value != NULL || f->type != WIRE_FIELD_CONTENT) {
        return value;
    }
    snprintf(base64, sizeof base64, "%s" WIRE_BASE64_SUFFIX, f->name);
    return wire_member(object, base64);
}

static const struct wire_table *table_of_element(const struct wire_table *table,
                                                 const struct wire_value *element)
{
    for (size_t i = 0; i < WIRE_OP_METHODS && table->select != NULL; i++) {
        if (same(wire_member(element, "op")->text, text(wire_op_name(wire_op_methods[i])))) {
            return wire_method_params(wire_op_methods[i]);
        }
    }
    return table;
}

/* Marks the rows that have come back.  Returns NULL, or a row whose value has changed. */
static const struct wire_field *compare(const struct wire_table *table,
                                        const struct wire_value *written,
                                        const struct wire_value *printed)
{
    const struct wire_field *changed = NULL;
    for (uint32_t i = 0; i < table->count && changed == NULL; i++) {
        const struct wire_field *f = &table->fields[i];
        const bool is_inline = f->type == WIRE_FIELD_INLINE;
        const struct wire_value *a = is_inline ? written : value_of(f, written);
        const struct wire_value *b = is_inline ? printed : value_of(f, printed);
        if (a == NULL || b == NULL) {
            continue;
        }
        row_of(f)->came_back |= !is_zero(b);
        if (f->table == NULL || f->table->bare) {
            changed = f->presence == WIRE_UNPARSED || is_equal(a, b) ? NULL : f;
        } else if (f->type != WIRE_FIELD_LIST) {
            changed = compare(f->table, a, b);
        } else {
            changed = wire_count(a) == wire_count(b) ? NULL : f;
            const struct wire_value *x = wire_first(a), *y = wire_first(b);
            for (uint32_t left = wire_count(a); left > 0 && changed == NULL; left--) {
                changed = compare(table_of_element(f->table, x), x, y);
                x = wire_next(x), y = wire_next(y);
            }
        }
    }
    return changed;
}

/* The object that the message's table describes. */
static const struct wire_value *object_of(struct wire_memory *memory, struct bytes line)
{
    struct wire_json json;
    char detail[WIRE_DETAIL_MAX];
    assert_int_equal(wire_json_load(memory, line, &json, detail), WIRE_OK);
    const struct wire_value *object = wire_member(json.root, "params");
    object = object != NULL ? object : wire_member(json.root, "result");
    return object != NULL ? object : wire_member(wire_member(json.root, "error"), "data");
}

/* -------------------------------------------------------------------- tests */

/* Returns a row that hasn't come back yet, or NULL. */
static const struct wire_field *missing_row(const struct wire_table *table)
{
    const struct wire_field *missing = NULL;
    for (uint32_t i = 0; i < table->count && missing == NULL; i++) {
        const struct wire_field *f = &table->fields[i];
        const bool has_rows = f->table != NULL && !f->table->bare && f->presence != WIRE_UNPARSED;
        missing = !row_of(f)->came_back ? f : has_rows ? missing_row(f->table) : NULL;
    }
    return missing;
}

static void assert_no_caller(const struct wire_request *r)
{
    static const struct wire_caller nobody;
    assert_memory_equal(&r->caller, &nobody, sizeof r->caller);
    for (uint32_t i = 0; i < r->txn.then_count; i++) {
        assert_no_caller(&r->txn.then[i]);
    }
    for (uint32_t i = 0; i < r->txn.otherwise_count; i++) {
        assert_no_caller(&r->txn.otherwise[i]);
    }
}

static void check_rows(const struct form *form)
{
    const struct wire_table *table = table_of(&form->like);
    struct wire_memory memory = {.root = NULL}, first = {.root = NULL}, second = {.root = NULL};
    struct wire_buffer in = {.data = NULL}, out = {.data = NULL};
    for (unsigned lines = 0, tries = 0; tries < TRIES_MAX; tries++) {
        struct message got;
        const struct bytes written = random_line(&in, form);
        if (!parse_line(&memory, &form->like, written, &got)) {
            continue;
        }
        const struct bytes printed = print_line(&out, &got);
        const struct wire_field *changed =
            compare(table, object_of(&first, written), object_of(&second, printed));
        if (changed != NULL) {
            fail_msg("%s: \"%s\" has changed from\n%.*s to\n%.*s", form->name, changed->name,
                     (int)in.size, in.data, (int)out.size, out.data);
        }
        if (got.kind == REQUEST) {
            assert_no_caller(&got.as.request);
        }
        /* What the printer has kept must arrive unchanged, as a struct too. */
        assert_true(parse_line(&memory, &form->like, printed, &got));
        assert_round_trip(&got);
        if (++lines >= LINES_MIN && missing_row(table) == NULL) {
            break;
        }
    }
    const struct wire_field *missing = missing_row(table);
    if (missing != NULL) {
        fail_msg("%s: the row \"%s\" never came back (%s)", form->name, missing->name,
                 missing->doc);
    }
    wire_buffer_free(&in), wire_buffer_free(&out);
    wire_memory_free(&memory), wire_memory_free(&first), wire_memory_free(&second);
}

static void test_every_row_comes_back(void **state)
{
    (void)state;
    for (size_t i = 0; i < FORMS; i++) {
        check_rows(&forms[i]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_every_row_comes_back)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
