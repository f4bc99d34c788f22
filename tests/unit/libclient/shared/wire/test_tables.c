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

/* The member names of one JSON object. */
struct names {
    const char *name[NAMES_MAX];
    uint32_t count;
};

static void add_name(struct names *seen, const char *name)
{
    for (uint32_t i = 0; i < seen->count; i++) {
        if (strcmp(seen->name[i], name) == 0) {
            fail_msg("two rows are named %s", name);
        }
    }
    assert_true(seen->count < NAMES_MAX);
    seen->name[seen->count++] = name;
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
            add_name(seen, field->name);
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
        cmocka_unit_test(test_the_halves_of_an_event_make_its_notification),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
