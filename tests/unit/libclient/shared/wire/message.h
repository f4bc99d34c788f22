/* SPDX-License-Identifier: Apache-2.0
 *
 * message.h -- prints, parses and compares requests, replies and notifications alike.
 */
#ifndef TESTS_UNIT_LIBCLIENT_SHARED_WIRE_MESSAGE_H
#define TESTS_UNIT_LIBCLIENT_SHARED_WIRE_MESSAGE_H

#include "libclient/shared/wire/requests/params.h"
#include "tests/unit/libclient/shared/wire/support.h"

struct message {
    enum { REQUEST, REPLY, NOTIFICATION } kind;
    union {
        struct wire_request request;
        struct wire_reply reply;
        struct wire_notification notification;
    } as;
};

static inline const struct wire_table *table_of(const struct message *m)
{
    return m->kind == REQUEST             ? wire_method_params(m->as.request.method)
           : m->kind == NOTIFICATION      ? wire_notice_params(m->as.notification.notice)
           : m->as.reply.error == WIRE_OK ? wire_method_result(m->as.reply.method)
                                          : &wire_error_data_table;
}

/* Replaces the content of `b`, and returns the line. */
static inline struct bytes print_line(struct wire_buffer *b, const struct message *m)
{
    b->size = 0;
    if (m->kind == REQUEST) {
        wire_print_request(b, &m->as.request);
    } else if (m->kind == REPLY) {
        wire_print_reply(b, &m->as.reply);
    } else {
        wire_print_notification(b, &m->as.notification);
    }
    return line_of(b);
}

/* Parses the line as the receiver of `like` would.  False: it was refused, with a reason, or it is
 * a notification that clients ignore. */
static inline bool parse_line(struct wire_memory *memory, const struct message *like,
                              struct bytes line, struct message *ret_message)
{
    struct wire_refusal refusal = {.detail = ""};
    struct message *m = ret_message;
    m->kind = like->kind;
    const bool parsed =
        m->kind == REQUEST ? wire_parse_request(memory, line, &m->as.request, &refusal)
        : m->kind == REPLY
            ? wire_parse_reply(memory, like->as.reply.method, line, &m->as.reply, refusal.detail)
            : wire_parse_notification(memory, line, &m->as.notification, refusal.detail);
    assert_true(parsed || refusal.detail[0] != 0);
    return parsed && (m->kind != NOTIFICATION || m->as.notification.notice != WIRE_NO_NOTICE);
}

/* ---------------------------------------------------------------- comparing */

/* Two records are compared byte for byte, so that a member counts even if no row names it.  Before
 * that, the settle_ functions compare what pointers refer to, and make the pointers equal.  These
 * functions return NULL, or the name of what differs. */
static inline const char *compare_records(const struct wire_table *table, const void *got,
                                          const void *sent);

static inline const char *settle_text(struct bytes *got, const struct bytes *sent, const char *name)
{
    const bool equal = same(*got, *sent);
    *got = *sent;
    return equal ? NULL : name;
}

static inline const char *settle_rows(const struct wire_table *table, void *got, const void *sent);

static inline const char *settle_row(const struct wire_field *f, void *got, const void *sent)
{
    void *a = wire_at(got, f->member);
    const void *b = wire_at(sent, f->member);
    if (f->with.size != 0 && (wire_load(got, f->with) == 0) != (wire_load(sent, f->with) == 0)) {
        return f->name; /* For some strings, NULL differs from "". */
    }
    if (f->type == WIRE_FIELD_TEXT || f->type == WIRE_FIELD_BASE64 ||
        f->type == WIRE_FIELD_CONTENT) {
        return settle_text(a, b, f->name);
    }
    if (f->text.size != 0) {
        return settle_text(wire_at(got, f->text), wire_at(sent, f->text), f->name);
    }
    if (f->codec == &wire_watch_cursor_codec) { /* Its parser may write the padding. */
        const size_t end = offsetof(struct watch_cursor, index) + sizeof(uint32_t);
        memcpy((char *)a + end, (const char *)b + end, f->member.size - end);
    }
    if (f->type != WIRE_FIELD_LIST && !f->by_pointer) {
        return f->table == NULL ? NULL : settle_rows(f->table, a, b);
    }
    const char *x = *(const char **)a, *y = *(const char *const *)b;
    const uint64_t count = f->by_pointer ? x != NULL : wire_load(got, f->count);
    const char *differs =
        count == (f->by_pointer ? y != NULL : wire_load(sent, f->count)) ? NULL : f->name;
    for (size_t i = 0, size = f->table->record_size; i < count && differs == NULL; i++) {
        differs = compare_records(f->table, x + i * size, y + i * size);
    }
    *(const char **)a = y;
    return differs;
}

static inline const char *settle_rows(const struct wire_table *table, void *got, const void *sent)
{
    const char *differs = NULL;
    for (uint32_t i = 0; i < table->count && differs == NULL; i++) {
        differs = settle_row(&table->fields[i], got, sent);
    }
    return differs;
}

static inline const char *compare_records(const struct wire_table *table, const void *got,
                                          const void *sent)
{
    static char where[WIRE_DETAIL_MAX];
    table = table->select != NULL ? table->select(got) : table;
    char *copy = memcpy(test_malloc(table->record_size), got, table->record_size);
    const char *differs = settle_rows(table, copy, sent);
    for (size_t at = 0; at < table->record_size && differs == NULL; at++) {
        if (copy[at] != ((const char *)sent)[at]) {
            snprintf(where, sizeof where, "byte %zu of %s", at, table->record_name);
            differs = where;
        }
    }
    test_free(copy);
    return differs;
}

/* Like compare_records(), but also with the members of the JSON-RPC envelope. */
static inline const char *compare_messages(struct message *got, const struct message *sent)
{
    const char *differs = NULL;
    if (got->kind == REQUEST) {
        differs = settle_text(&got->as.request.id, &sent->as.request.id, "id");
    } else if (got->kind == REPLY) {
        struct wire_reply *a = &got->as.reply;
        const struct wire_reply *b = &sent->as.reply;
        if (b->error != WIRE_OK && b->message.size == 0) {
            assert_text(a->message, wire_error_text(b->error));
            a->message.size = 0;
        }
        differs = settle_text(&a->id, &b->id, "id");
        differs = differs != NULL ? differs : settle_text(&a->message, &b->message, "message");
    } else if (sent->as.notification.names_count == 0) {
        got->as.notification.all = sent->as.notification.all; /* A sender needn't set it. */
    }
    return differs != NULL ? differs : compare_records(table_of(sent), &got->as, &sent->as);
}

/* The receiver of the message must get the struct that the sender had. */
static inline void assert_round_trip(const struct message *sent)
{
    struct wire_memory memory = {.root = NULL};
    struct wire_buffer b = {.data = NULL};
    struct message got;
    const struct bytes line = print_line(&b, sent);
    if (!parse_line(&memory, sent, line, &got)) {
        fail_msg("refused: %.*s", (int)line.size, line.chars);
    }
    const char *differs = compare_messages(&got, sent);
    if (differs != NULL) {
        fail_msg("%s differs after %.*s", differs, (int)line.size, line.chars);
    }
    wire_buffer_free(&b);
    wire_memory_free(&memory);
}

#endif
