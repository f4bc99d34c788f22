/* SPDX-License-Identifier: Apache-2.0
 *
 * A channel between two threads loses nothing and keeps the order.
 */
#include "lockd/os/channel.h"

#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

enum { MESSAGES = 50000 };

static void wake(void *context)
{
    (void)context;
}

/* Mostly small, and sometimes larger than a batch. */
static size_t size_of(uint32_t number)
{
    return number % 10007 == 0 ? CHANNEL_BATCH + number : 1 + number * 31 % 300;
}

static void *send_all(void *context)
{
    struct channel *c = context;
    for (uint32_t i = 0; i < MESSAGES; i++) {
        channel_begin(c);
        *(uint32_t *)channel_add(c, sizeof i) = i;
        memset(channel_add(c, size_of(i)), (int)(i & 255), size_of(i));
        /* What is taken back never arrives. */
        memset(channel_add(c, 64), 255, 64);
        channel_take_back(c, 64);
        if (i % 7 == 0 || i + 1 == MESSAGES) {
            channel_send(c);
        }
    }
    return NULL;
}

static void messages_arrive_in_order(void **state)
{
    (void)state;
    struct channel *c = channel_new(wake, NULL);
    pthread_t sender;
    assert_int_equal(pthread_create(&sender, NULL, send_all, c), 0);
    for (uint32_t next = 0; next < MESSAGES;) {
        struct batch *batch = channel_receive(c);
        if (batch == NULL) {
            continue;
        }
        assert_true(channel_unread(c) >= batch->size);
        for (; batch->read < batch->size; next++) {
            assert_int_equal(*(const uint32_t *)batch_read(batch, sizeof next), next);
            const uint8_t *data = batch_read(batch, size_of(next));
            assert_int_equal(data[0], next & 255);
            assert_int_equal(data[size_of(next) - 1], next & 255);
        }
        assert_int_equal(batch->read, batch->size);
        channel_release(c, batch);
    }
    pthread_join(sender, NULL);
    assert_int_equal(channel_unread(c), 0);
    assert_null(channel_receive(c));
    channel_free(c);
}

/* Whatever is on its way when the channel is freed is freed, too. */
static void unread_batches_are_freed(void **state)
{
    (void)state;
    struct channel *c = channel_new(wake, NULL);
    channel_send(c); /* Nothing was added. */
    assert_null(channel_receive(c));
    for (unsigned i = 0; i < 3; i++) {
        memset(channel_add(c, 8), 0, 8);
        channel_send(c);
    }
    memset(channel_add(c, 8), 0, 8);
    channel_free(c);
    channel_free(NULL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(messages_arrive_in_order),
        cmocka_unit_test(unread_batches_are_freed),
    };
    return cmocka_run_group_tests_name("channel", tests, NULL, NULL);
}
