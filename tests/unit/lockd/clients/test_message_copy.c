/* SPDX-License-Identifier: Apache-2.0
 *
 * A message that is copied from one thread to another stays the same.
 */
#include "lockd/clients/message_copy.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "tests/unit/libclient/shared/wire/sample_notifications.h"
#include "tests/unit/libclient/shared/wire/sample_replies.h"
#include "tests/unit/libclient/shared/wire/sample_requests.h"

#define COUNT(table) (sizeof(table) / sizeof((table)[0]))

static void wake(void *context)
{
    (void)context;
}

static struct channel *open_channel(void)
{
    struct channel *c = channel_new(wake, NULL);
    assert_non_null(c);
    return c;
}

/* Compares and frees what was printed. */
static void expect_same(struct wire_buffer *before, struct wire_buffer *after)
{
    assert_int_equal(after->size, before->size);
    assert_memory_equal(after->data, before->data, before->size);
    wire_buffer_free(before);
    wire_buffer_free(after);
}

/* The bounds of the program, where the samples are. */
extern const char __executable_start, _end;

/* Checks that nothing in the struct still points to the sample.  Empty texts may. */
static void expect_moved(const void *sample, const void *copy, size_t size)
{
    const uintptr_t *before = sample, *after = copy;
    for (size_t i = 0; i < size / sizeof *before; i++) {
        const bool points =
            before[i] >= (uintptr_t)&__executable_start && before[i] < (uintptr_t)&_end;
        if (points && after[i] == before[i] && *(const char *)before[i] != '\0') {
            fail_msg("word %zu still points to %.16s", i, (const char *)before[i]);
        }
    }
}

/* All messages are in one batch, so each must also end where the next one begins. */
static void requests_stay_the_same(void **state)
{
    (void)state;
    struct channel *c = open_channel();
    for (size_t i = 0; i < COUNT(requests); i++) {
        message_pack_request(c, &requests[i]);
    }
    channel_send(c);
    struct batch *batch = channel_receive(c);
    for (size_t i = 0; i < COUNT(requests); i++) {
        struct wire_request request;
        struct wire_buffer before = {.data = NULL}, after = {.data = NULL};
        message_unpack_request(batch, &request);
        assert_int_equal(request.id.size, 0);
        const struct wire_request *sent = &requests[i];
        expect_moved(sent, &request, sizeof request);
        expect_moved(sent->watches, request.watches,
                     sent->watches_count * sizeof *sent->watches);
        expect_moved(sent->txn.conditions, request.txn.conditions,
                     sent->txn.conditions_count * sizeof *sent->txn.conditions);
        expect_moved(sent->txn.then, request.txn.then,
                     sent->txn.then_count * sizeof *sent->txn.then);
        expect_moved(sent->txn.otherwise, request.txn.otherwise,
                     sent->txn.otherwise_count * sizeof *sent->txn.otherwise);
        request.id = requests[i].id;
        wire_print_request(&before, &requests[i]);
        wire_print_request(&after, &request);
        expect_same(&before, &after);
    }
    assert_int_equal(batch->read, batch->size);
    channel_release(c, batch);
    channel_free(c);
}

static void replies_stay_the_same(void **state)
{
    (void)state;
    struct channel *c = open_channel();
    for (size_t i = 0; i < COUNT(replies); i++) {
        struct wire_reply reply = replies[i];
        reply.id = (struct bytes){.chars = NULL};
        message_pack_reply(c, &reply);
    }
    channel_send(c);
    struct batch *batch = channel_receive(c);
    for (size_t i = 0; i < COUNT(replies); i++) {
        struct wire_reply reply;
        struct wire_buffer before = {.data = NULL}, after = {.data = NULL};
        message_unpack_reply(batch, &reply);
        const struct wire_reply *sent = &replies[i];
        expect_moved(sent, &reply, sizeof reply);
        expect_moved(sent->results, reply.results, sent->results_count * sizeof *sent->results);
        expect_moved(sent->quota, reply.quota, sent->quota == NULL ? 0 : sizeof *sent->quota);
        expect_moved(sent->status, reply.status,
                     sent->status == NULL ? 0 : sizeof *sent->status);
        if (sent->overview != NULL) {
            const struct wire_overview *o = sent->overview, *copy = reply.overview;
            expect_moved(o, copy, sizeof *o);
            expect_moved(o->awaited, copy->awaited, o->awaited_count * sizeof *o->awaited);
            expect_moved(o->sessions, copy->sessions, o->sessions_count * sizeof *o->sessions);
            expect_moved(o->quotas, copy->quotas, o->quotas_count * sizeof *o->quotas);
            for (uint32_t k = 0; k < o->reservations_count; k++) {
                const struct wire_reservation *r = &o->reservations[k];
                expect_moved(r->names, copy->reservations[k].names, sizeof *r->names);
                expect_moved(r, &copy->reservations[k], sizeof *r);
            }
        }
        reply.id = replies[i].id;
        wire_print_reply(&before, &replies[i]);
        wire_print_reply(&after, &reply);
        expect_same(&before, &after);
    }
    assert_int_equal(batch->read, batch->size);
    channel_release(c, batch);
    channel_free(c);
}

static void notifications_stay_the_same(void **state)
{
    (void)state;
    struct channel *c = open_channel();
    for (size_t i = 0; i < COUNT(notifications); i++) {
        message_pack_notification(c, &notifications[i]);
    }
    channel_send(c);
    struct batch *batch = channel_receive(c);
    for (size_t i = 0; i < COUNT(notifications); i++) {
        struct wire_notification notification;
        struct wire_buffer before = {.data = NULL}, after = {.data = NULL};
        message_unpack_notification(batch, &notification);
        expect_moved(&notifications[i], &notification, sizeof notification);
        wire_print_notification(&before, &notifications[i]);
        wire_print_notification(&after, &notification);
        expect_same(&before, &after);
    }
    assert_int_equal(batch->read, batch->size);
    channel_release(c, batch);
    channel_free(c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(requests_stay_the_same),
        cmocka_unit_test(replies_stay_the_same),
        cmocka_unit_test(notifications_stay_the_same),
    };
    return cmocka_run_group_tests_name("message_copy", tests, NULL, NULL);
}
