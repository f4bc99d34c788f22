/* SPDX-License-Identifier: Apache-2.0
 *
 * random_lines.h -- writes seeded lines of the protocol, with random subsets of a table's rows.
 *
 * It knows no rules between members, so the caller drops the lines that the parser refuses.
 */
#ifndef TESTS_UNIT_LIBCLIENT_SHARED_WIRE_RANDOM_LINES_H
#define TESTS_UNIT_LIBCLIENT_SHARED_WIRE_RANDOM_LINES_H

#include "tests/unit/libclient/shared/wire/message.h"

enum { ROWS_MAX = 4096 };

/* The values for strings and codecs.  A row takes those that its own parser accepts, so only a
 * codec with a new form needs another one. */
static const char *const values[] = {
    "\"\"", "\"host:7401\"", "\"/ls/a/\\\"b\\\"/\xc3\xa4\"", "\"/ls/a:shared:7\"",
    "\"/ls/b:exclusive:9007199254740991\"", "true", "false", "0", "60000", "[3,9]",
    "[2,[4,5],[8,8]]", "[\"content\",\"lock\"]", "\"0123456789abcdeffedcba9876543210\"",
    "\"0123456789abcdef-00112233445566778899aabbccddeeff\"",
    "\"fedcba987654321000000000000000090000000000000002\"",
};
enum { VALUES = sizeof values / sizeof values[0] };

static struct rng rng = {.state = 19980501};

/* A hash table of all rows that were used. */
static struct row {
    const struct wire_field *field;
    bool fits[VALUES];
    bool came_back; /* For test_rows.c. */
} rows[ROWS_MAX];

/* Whether the parser accepts this value of the row, or this element of its list, by itself. */
static bool fits(const struct wire_field *f, struct bytes json_value)
{
    static uint64_t record[UINT16_MAX / sizeof(uint64_t)], scratch[1024];
    static struct wire_memory memory;
    static struct wire_buffer b;
    struct wire_parse p = {.memory = &memory, .input.scratch = (char *)scratch};
    struct wire_json json;
    b.size = 0;
    wire_printf(&b, "{\"v\":%.*s,\"session\":1}\n", (int)json_value.size, json_value.chars);
    assert_int_equal(wire_json_load(&memory, line_of(&b), &json, p.refusal.detail), WIRE_OK);
    p.params = json.root; /* Some elements need a request with a session. */
    const struct wire_value *value = wire_first(json.root);
    memset(record, 0, sizeof record);
    return f->type == WIRE_FIELD_LIST ? wire_take_element(&p, f->table, value, record)
           : f->take != NULL          ? f->take(&p, f, value, record)
                                      : wire_parse_value(&p.input, f, value, record);
}

static bool takes_values(const struct wire_field *f)
{
    return f->type == WIRE_FIELD_TEXT || f->type == WIRE_FIELD_CONTENT ||
           (f->type == WIRE_FIELD_CUSTOM && f->presence != WIRE_UNPARSED);
}

static struct row *row_of(const struct wire_field *f)
{
    size_t at = (uintptr_t)f / sizeof *f % ROWS_MAX;
    for (size_t tries = 0; rows[at].field != f && rows[at].field != NULL; tries++) {
        assert_true(tries < ROWS_MAX);
        at = (at + 1) % ROWS_MAX;
    }
    for (size_t i = 0; i < VALUES && rows[at].field == NULL && takes_values(f); i++) {
        rows[at].fits[i] = fits(f, text(values[i]));
    }
    rows[at].field = f;
    return &rows[at];
}

/* ------------------------------------------------------------ writing a line */

static void write_members(struct wire_buffer *b, const struct wire_table *table, bool is_operation);
static void write_value(struct wire_buffer *b, const struct wire_field *f);

static void write_element(struct wire_buffer *b, const struct wire_table *table)
{
    if (table->bare) {
        write_value(b, table->fields);
        return;
    }
    WIRE_PUT(b, "{");
    const bool is_operation = table->select != NULL;
    if (is_operation) {
        const enum operation method = wire_op_methods[rng_below(&rng, WIRE_OP_METHODS)];
        wire_printf(b, "\"op\":\"%s\"", wire_op_name(method));
        table = wire_method_params(method);
    }
    write_members(b, table, is_operation);
    WIRE_PUT(b, "}");
}

/* One refused element would lose the whole line, so an element with rules gets several tries. */
static void write_list(struct wire_buffer *b, const struct wire_field *f)
{
    WIRE_PUT(b, "[");
    for (uint64_t left = rng_between(&rng, f->min, f->min + 2); left > 0; left--) {
        wire_put_comma(b);
        const size_t start = b->size;
        unsigned tries = f->table->check != NULL ? 20 : 1;
        do {
            b->size = start;
            write_element(b, f->table);
        } while (--tries > 0 && !fits(f, bytes_of(b->data + start, b->size - start)));
    }
    WIRE_PUT(b, "]");
}

static void write_value(struct wire_buffer *b, const struct wire_field *f)
{
    if (takes_values(f)) {
        const struct row *row = row_of(f);
        if (memchr(row->fits, true, VALUES) == NULL) {
            fail_msg("add a value for the row \"%s\" to values[]", f->name);
        }
        size_t i;
        do {
            i = rng_below(&rng, VALUES);
        } while (!row->fits[i]);
        wire_printf(b, "%s", values[i]);
    } else if (f->type == WIRE_FIELD_NUMBER) {
        const uint64_t widest = f->member.size == sizeof(uint64_t) ? WIRE_NUMBER_MAX : UINT32_MAX;
        const uint64_t max = f->max != 0 ? f->max : widest;
        const uint64_t numbers[] = {f->min, max, rng_between(&rng, f->min, max)};
        wire_put_number(b, numbers[rng_below(&rng, 3)]);
    } else if (f->type == WIRE_FIELD_HEX) {
        wire_put_hex(b, rng_next(&rng));
    } else if (f->type == WIRE_FIELD_BOOL) { /* Another member may imply an optional one. */
        const bool truth = f->presence == WIRE_OPTIONAL || rng_below(&rng, 2) == 0;
        wire_printf(b, "%s", truth ? "true" : "false");
    } else if (f->type == WIRE_FIELD_ENUM) {
        wire_emit_word(b, f->words, rng_below(&rng, f->words->count));
    } else if (f->type == WIRE_FIELD_BASE64) {
        WIRE_PUT(b, "\"/wD+AQ==\"");
    } else if (f->type == WIRE_FIELD_OBJECT) {
        write_element(b, f->table);
    } else if (f->type == WIRE_FIELD_LIST) {
        write_list(b, f);
    } else {
        wire_printf(b, "%s", f->constant != NULL ? f->constant : "null");
    }
}

/* Some rules need few members and some need many, so each object has its own density. */
static void write_members(struct wire_buffer *b, const struct wire_table *table, bool is_operation)
{
    const uint64_t eighths = rng_between(&rng, 1, 7);
    for (uint32_t i = 0; i < table->count; i++) {
        const struct wire_field *f = &table->fields[i];
        if ((is_operation && f->not_in_operation) ||
            (f->presence != WIRE_REQUIRED && rng_below(&rng, 8) >= eighths)) {
            continue;
        }
        if (f->type == WIRE_FIELD_INLINE) {
            write_members(b, f->table, is_operation);
        } else if (f->type == WIRE_FIELD_CONTENT && rng_below(&rng, 2) == 0) {
            wire_put_comma(b);
            wire_printf(b, "\"%s" WIRE_BASE64_SUFFIX "\":\"/wD+\"", f->name);
        } else {
            wire_print_key(b, f);
            write_value(b, f);
        }
    }
}

/* A kind of line.  `head` is its envelope between the version and the table's object. */
struct form {
    const char *name, *head;
    struct message like;
};

#define REQUEST_FORM(id, name, ...)                                                            \
    {name, "\"id\":1,\"method\":\"" name "\",\"params\":", {REQUEST, .as.request.method = (id)}},
#define RESULT_FORM(id, name, ...)                                                             \
    {"result of " name, "\"id\":1,\"result\":", {REPLY, .as.reply.method = (id)}},
#define NOTICE_FORM(id, name)                                                                  \
    {name, "\"method\":\"" name "\",\"params\":", {NOTIFICATION, .as.notification.notice = (id)}},

static const struct form forms[] = {
    OPERATION_MAP(REQUEST_FORM) OPERATION_MAP(RESULT_FORM) WIRE_NOTICE_MAP(NOTICE_FORM)
    {"error", "\"id\":1,\"error\":{\"code\":-1,\"message\":\"m\",\"data\":",
     {REPLY, .as.reply = {.method = OP_NODE_PUT, .error = WIRE_DENIED}}},
};
enum { FORMS = sizeof forms / sizeof forms[0] };

/* Replaces the content of `b`, and returns the line. */
static struct bytes random_line(struct wire_buffer *b, const struct form *form)
{
    const struct wire_table *table = table_of(&form->like);
    b->size = 0;
    wire_printf(b, "{\"jsonrpc\":\"2.0\",%s", form->head);
    write_element(b, table);
    wire_printf(b, "%s}\n", table == &wire_error_data_table ? "}" : "");
    return line_of(b);
}

#endif
