/* SPDX-License-Identifier: Apache-2.0
 *
 * test_tables.c -- checks what the compiler can't about the tables of requests, results,
 * errors and notifications, and holds the one hand-written printer equal to its table.
 */
#include "libclient/shared/wire/requests/params.h"
#include "tests/unit/libclient/shared/wire/sample_notifications.h"
#include "tests/unit/libclient/shared/wire/support.h"

#include <limits.h>

enum { NAMES_MAX = 128 };

/* The rows of one JSON object, and the C type of each row's record. */
struct names {
    const struct wire_field *field[NAMES_MAX];
    const char *record[NAMES_MAX];
    uint32_t count;
};

static bool is_same_member(struct wire_location a, struct wire_location b)
{
    return a.size != 0 && a.size == b.size && a.offset == b.offset;
}

/* Whether parsing one row would overwrite the other.  A condition has only one row with a test. */
static bool collide(const struct wire_field *a, const struct wire_field *b)
{
    return a->presence != WIRE_UNPARSED && b->presence != WIRE_UNPARSED &&
           (a->test == 0 || b->test == 0) &&
           (is_same_member(a->member, b->member) || is_same_member(a->flag, b->flag));
}

static void add_row(struct names *seen, const struct wire_field *field, const char *record)
{
    for (uint32_t i = 0; i < seen->count; i++) {
        const struct wire_field *other = seen->field[i];
        if (strcmp(other->name, field->name) == 0) {
            fail_msg("two rows are named %s", field->name);
        }
        if (collide(field, other) && strcmp(seen->record[i], record) == 0) {
            fail_msg("the rows %s and %s share a member", other->name, field->name);
        }
    }
    assert_true(seen->count < NAMES_MAX);
    seen->field[seen->count] = field;
    seen->record[seen->count++] = record;
}

/* Whether the row's member has the size of the row's type. */
static bool member_fits(const struct wire_field *field)
{
    const size_t size = field->member.size;
    switch (field->type) {
    case WIRE_FIELD_NUMBER: /* The parser accepts 53 bits, unless the row bounds or clips them. */
        return size == sizeof(uint64_t) ||
               (field->max != 0 && field->max >> (CHAR_BIT * size) == 0) ||
               (field->take == wire_take_clipped && size == sizeof(uint32_t));
    case WIRE_FIELD_HEX:
        return size == sizeof(uint64_t);
    case WIRE_FIELD_BOOL:
        return size == sizeof(bool);
    case WIRE_FIELD_ENUM:
        return size == sizeof(enum lease_mode);
    case WIRE_FIELD_TEXT:
    case WIRE_FIELD_BASE64:
    case WIRE_FIELD_CONTENT:
        return size == sizeof(struct bytes);
    case WIRE_FIELD_OBJECT:
    case WIRE_FIELD_INLINE:
        return size == 0 ||
               size == (field->by_pointer ? sizeof(void *) : field->table->record_size);
    case WIRE_FIELD_LIST:
        return size == sizeof(void *);
    case WIRE_FIELD_CONSTANT:
    case WIRE_FIELD_CUSTOM:
        break;
    }
    return true;
}

static bool is_pointer(const struct wire_field *field)
{
    return field->type == WIRE_FIELD_TEXT || field->type == WIRE_FIELD_BASE64 ||
           field->type == WIRE_FIELD_CONTENT || field->type == WIRE_FIELD_LIST ||
           field->by_pointer || field->text.size != 0;
}

/* Checks a table and those below it.  Returns whether any of their rows is a pointer. */
static bool check_table(const struct wire_table *table, struct names *seen)
{
    bool has_pointer = false;
    for (uint32_t i = 0; i < table->count; i++) {
        const struct wire_field *field = &table->fields[i];
        struct names nested = {.count = 0};
        if (!table->bare && !member_fits(field)) {
            fail_msg("the member of %s doesn't have the row's type", field->name);
        }
        assert_true(strlen(field->doc) > 0);
        if (field->type != WIRE_FIELD_INLINE) {
            add_row(seen, field, table->record_name);
        }
        if (field->table != NULL) {
            has_pointer |=
                check_table(field->table, field->type == WIRE_FIELD_INLINE ? seen : &nested);
        }
        has_pointer |= is_pointer(field);
        if (table->pointer_free && has_pointer) {
            fail_msg("%s has a pointer, but its table is marked pointer_free", field->name);
        }
    }
    return has_pointer;
}

static void check_message(const struct wire_table *table)
{
    check_table(table, &(struct names){.count = 0});
}

static void test_rows_match_their_structs(void **state)
{
    (void)state;
#define CHECK_PARAMS(method, ...) check_message(wire_method_params(method));
    OPERATION_MAP(CHECK_PARAMS)
#define CHECK_RESULT(method, ...) check_message(wire_method_result(method));
    OPERATION_MAP(CHECK_RESULT)
#define CHECK_NOTICE(notice, name) check_message(wire_notice_params(notice));
    WIRE_NOTICE_MAP(CHECK_NOTICE)
    check_message(&wire_error_data_table);
}

/* `caller` is the client's authenticated identity, so no parameter may reach it.  A nested struct
 * lies within its row's member, and the operations of a transaction have their methods' tables. */
static void check_caller_is_untouched(const struct wire_table *table)
{
    const size_t start = offsetof(struct wire_request, caller);
    const size_t end = start + sizeof(struct wire_caller);
    for (uint32_t i = 0; i < table->count; i++) {
        const struct wire_field *f = &table->fields[i];
        const struct wire_location all[] = {f->member, f->with, f->flag, f->count, f->text};
        for (size_t k = 0; k < sizeof all / sizeof all[0]; k++) {
            if (all[k].size != 0 && all[k].offset < end && all[k].offset + all[k].size > start) {
                fail_msg("the row %s touches the request's caller", f->name);
            }
        }
        if (f->table != NULL && f->member.size == 0) { /* More rows of the same record. */
            check_caller_is_untouched(f->table);
        }
    }
}

static void test_no_parameter_touches_the_caller(void **state)
{
    (void)state;
#define CHECK_CALLER(method, ...) check_caller_is_untouched(wire_method_params(method));
    OPERATION_MAP(CHECK_CALLER)
}

static void test_the_halves_of_an_event_make_its_notification(void **state)
{
    (void)state;
    uint32_t events = 0;
    for (size_t i = 0; i < sizeof notifications / sizeof notifications[0]; i++) {
        const struct wire_notification *n = &notifications[i];
        struct wire_buffer whole = {.data = NULL}, halves = {.data = NULL};
        if (n->notice != WIRE_WATCH_EVENT) {
            continue;
        }
        events++;
        wire_print_notification(&whole, n);
        wire_print_event_head(&halves, n->watch);
        wire_print_event_tail(&halves, &n->event);
        assert_int_equal(halves.size, whole.size);
        assert_memory_equal(halves.data, whole.data, whole.size);
        wire_buffer_free(&whole);
        wire_buffer_free(&halves);
    }
    assert_true(events > 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_rows_match_their_structs),
        cmocka_unit_test(test_no_parameter_touches_the_caller),
        cmocka_unit_test(test_the_halves_of_an_event_make_its_notification),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
