/* SPDX-License-Identifier: Apache-2.0
 *
 * message_copy.c -- see message_copy.h.
 *
 * A packed message is the struct, followed by everything that it points to, in the order of the
 * rows of its table.  One walk over the table serves both directions:
 *
 *     pack       appends the memory that a pointer refers to
 *     unpack     sets the pointer to that memory in the batch
 */
#include "lockd/clients/message_copy.h"

#include "libclient/shared/wire/fields.h"

#include <assert.h>
#include <string.h>

struct walk {
    struct channel *to;
    struct batch *from; /* NULL: pack. */
};

/* `pointer` is the address of a pointer to `size` bytes. */
static void walk_bytes(const struct walk *w, void *pointer, size_t size)
{
    void **data = pointer;
    if (size == 0) {
        return;
    }
    if (w->from == NULL) {
        memcpy(channel_add(w->to, size), *data, size);
    } else {
        *data = batch_read(w->from, size);
    }
}

static void walk_text(const struct walk *w, const struct bytes *text)
{
    walk_bytes(w, (void *)&text->chars, text->size);
}

static void walk_table(const struct walk *w, const struct wire_table *table, const void *record);

/* `pointer` is the address of a pointer to `count` records. */
static void walk_records(const struct walk *w, const struct wire_table *table, void *pointer,
                         size_t count)
{
    walk_bytes(w, pointer, count * table->record_size);
    for (size_t i = 0; i < count && !table->pointer_free; i++) {
        const void *record = *(const char **)pointer + i * table->record_size;
        walk_table(w, table->select != NULL ? table->select(record) : table, record);
    }
}

/* Visits every pointer that the table describes, whatever the rows' conditions are. */
static void walk_table(const struct walk *w, const struct wire_table *table, const void *record)
{
    for (uint32_t row = 0; row < table->count; row++) {
        const struct wire_field *field = &table->fields[row];
        if (field->type == WIRE_FIELD_TEXT || field->type == WIRE_FIELD_BASE64 ||
            field->type == WIRE_FIELD_CONTENT) {
            walk_text(w, wire_at(record, field->member));
        } else if (field->table == NULL) {
            if (field->text.size != 0) {
                walk_text(w, wire_at(record, field->text));
            }
        } else if (field->type == WIRE_FIELD_LIST || field->by_pointer) {
            walk_records(w, field->table, wire_at(record, field->member),
                         field->by_pointer ? wire_load(record, field->member) != 0
                                           : wire_load(record, field->count));
        } else if (!field->table->pointer_free) {
            walk_table(w, field->table, wire_at(record, field->member));
        }
    }
}

/* Most fields of a request or reply are 0.  So only the words that aren't are written, after a
 * mask that tells which these are.  That halves the memory that one processor fetches from the
 * other. */
enum { WORD = sizeof(uint64_t), MASK_BITS = 64, GROUP = 4 };

/* Copies the words that aren't 0 to `*at` on, and returns a bit for each. */
static inline uint64_t put_words(uint64_t **at, const uint64_t *words, size_t count)
{
    uint64_t bits = 0;
    for (size_t i = 0; i < count; i++) {
        const uint64_t set = words[i] != 0;
        **at = words[i];
        *at += set;
        bits |= set << i;
    }
    return bits;
}

/* Inline, so that the loops are unrolled for each struct's size. */
static inline __attribute__((always_inline)) void put_struct(struct channel *to, const void *data,
                                                             size_t size)
{
    const uint64_t *words = data;
    const size_t count = size / WORD, masks = (count + MASK_BITS - 1) / MASK_BITS;
    uint64_t *mask = channel_add(to, (masks + count) * WORD);
    uint64_t *at = mask + masks;
    const uint64_t *end = at + count;
#pragma GCC unroll 2
    for (size_t i = 0; i < masks; i++) {
        const size_t from = i * MASK_BITS;
        const size_t left = count - from < MASK_BITS ? count - from : MASK_BITS;
        const uint64_t *group = &words[from];
        size_t bit = 0;
        uint64_t bits = 0;
#pragma GCC unroll 16
        for (; bit + GROUP <= left; bit += GROUP, group += GROUP) {
            if ((group[0] | group[1] | group[2] | group[3]) != 0) {
                bits |= put_words(&at, group, GROUP) << bit;
            }
        }
        if (bit < left) {
            bits |= put_words(&at, group, left - bit) << bit;
        }
        mask[i] = bits;
    }
    channel_take_back(to, (size_t)(end - at) * WORD);
}

static void take_struct(struct batch *from, void *ret_data, size_t size)
{
    uint64_t *words = ret_data;
    const size_t count = size / WORD, masks = (count + MASK_BITS - 1) / MASK_BITS;
    const uint64_t *mask = batch_read(from, masks * WORD);
    const uint64_t *first = mask + masks, *next = first;
    memset(ret_data, 0, size);
    for (size_t i = 0; i < masks; i++) {
        for (uint64_t left = mask[i]; left != 0; left &= left - 1) {
            words[i * MASK_BITS + (size_t)__builtin_ctzll(left)] = *next++;
        }
    }
    batch_read(from, (size_t)(next - first) * WORD);
}

/* ----------------------------------------------------------------- requests */

static_assert(sizeof(struct wire_request) % WORD == 0 &&
                  sizeof(struct wire_reply) % WORD == 0 &&
                  sizeof(struct wire_notification) % WORD == 0,
              "they consist of whole words");

void message_pack_request(struct channel *to, const struct wire_request *request)
{
    put_struct(to, request, sizeof *request);
    walk_table(&(struct walk){.to = to}, wire_method_params(request->method), request);
}

void message_unpack_request(struct batch *from, struct wire_request *ret_request)
{
    take_struct(from, ret_request, sizeof *ret_request);
    ret_request->id = (struct bytes){.chars = NULL};
    walk_table(&(struct walk){.from = from}, wire_method_params(ret_request->method), ret_request);
}

/* ------------------------------------------------------------------ replies */

static void walk_reply(const struct walk *w, const struct wire_reply *reply)
{
    if (reply->error == WIRE_OK) {
        walk_table(w, wire_method_result(reply->method), reply);
    } else {
        walk_text(w, &reply->message);
        walk_table(w, &wire_error_data_table, reply);
    }
}

void message_pack_reply(struct channel *to, const struct wire_reply *reply)
{
    assert(reply->id.size == 0);
    put_struct(to, reply, sizeof *reply);
    walk_reply(&(struct walk){.to = to}, reply);
}

void message_unpack_reply(struct batch *from, struct wire_reply *ret_reply)
{
    take_struct(from, ret_reply, sizeof *ret_reply);
    walk_reply(&(struct walk){.from = from}, ret_reply);
}

/* ------------------------------------------------------------ notifications */

void message_pack_notification(struct channel *to, const struct wire_notification *notification)
{
    put_struct(to, notification, sizeof *notification);
    walk_table(&(struct walk){.to = to}, wire_notice_params(notification->notice), notification);
}

void message_unpack_notification(struct batch *from, struct wire_notification *ret_notification)
{
    take_struct(from, ret_notification, sizeof *ret_notification);
    walk_table(&(struct walk){.from = from}, wire_notice_params(ret_notification->notice),
               ret_notification);
}
