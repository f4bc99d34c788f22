/* SPDX-License-Identifier: Apache-2.0
 *
 * A message that is copied from one thread to another stays the same.
 */
#include "lockd/clients/message_copy.h"

#include "tests/unit/libclient/shared/wire/random_lines.h"

enum { MESSAGES = 200 /* Of each form. */ };

static void wake(void *context)
{
    (void)context;
}

static void pack(struct channel *c, struct message m)
{
    if (m.kind == REQUEST) {
        message_pack_request(c, &m.as.request);
    } else if (m.kind == REPLY) {
        m.as.reply.id = (struct bytes){.chars = NULL};
        message_pack_reply(c, &m.as.reply);
    } else {
        message_pack_notification(c, &m.as.notification);
    }
}

/* The id isn't copied, so this restores the one that all random lines have. */
static struct message unpack(struct batch *batch, const struct form *form)
{
    struct message m = form->like;
    if (m.kind == REQUEST) {
        message_unpack_request(batch, &m.as.request);
        assert_int_equal(m.as.request.id.size, 0);
        m.as.request.id = text("1");
    } else if (m.kind == REPLY) {
        message_unpack_reply(batch, &m.as.reply);
        m.as.reply.id = text("1");
    } else {
        message_unpack_notification(batch, &m.as.notification);
    }
    return m;
}

/* All messages are in one batch, so each must also end where the next one begins. */
static void copy_messages(const struct form *form)
{
    struct channel *c = channel_new(wake, NULL);
    struct wire_memory memory = {.root = NULL};
    struct wire_buffer b = {.data = NULL}, before[MESSAGES] = {{.data = NULL}};
    assert_non_null(c);
    for (size_t i = 0; i < MESSAGES;) {
        struct message m;
        if (parse_line(&memory, &form->like, random_line(&b, form), &m)) {
            print_line(&before[i++], &m);
            pack(c, m);
        }
    }
    /* A copy that still points to the original prints these bytes. */
    memset(memory.line, '?', memory.line_capacity);
    memset(memory.scratch, '?', memory.scratch_capacity);
    channel_send(c);
    struct batch *batch = channel_receive(c);
    for (size_t i = 0; i < MESSAGES; i++) {
        const struct message m = unpack(batch, form);
        if (!same(print_line(&b, &m), line_of(&before[i]))) {
            fail_msg("%.*s became %.*s", (int)before[i].size, before[i].data, (int)b.size, b.data);
        }
        wire_buffer_free(&before[i]);
    }
    assert_int_equal(batch->read, batch->size);
    channel_release(c, batch);
    channel_free(c);
    wire_buffer_free(&b);
    wire_memory_free(&memory);
}

static void messages_stay_the_same(void **state)
{
    (void)state;
    for (size_t i = 0; i < FORMS; i++) {
        copy_messages(&forms[i]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(messages_stay_the_same)};
    return cmocka_run_group_tests_name("message_copy", tests, NULL, NULL);
}
