/* SPDX-License-Identifier: Apache-2.0
 *
 * test_trip.c -- the sample messages arrive as they were sent, and parsers survive truncated and
 * damaged ones.
 *
 * The samples name the members of the structs without the tables, so they reveal a row that names
 * the wrong member.  A new row needs no sample: test_rows.c covers all rows.
 */
#include "tests/unit/libclient/shared/wire/message.h"
#include "tests/unit/libclient/shared/wire/sample_notifications.h"
#include "tests/unit/libclient/shared/wire/sample_replies.h"
#include "tests/unit/libclient/shared/wire/sample_requests.h"

enum {
    REQUESTS = sizeof requests / sizeof requests[0],
    REPLIES = sizeof replies / sizeof replies[0],
    SAMPLES = REQUESTS + REPLIES + NOTIFICATIONS,
};

/* Replaces 0 in the table by what the parser sets for an absent parameter. */
static struct wire_request with_defaults(const struct wire_request *request)
{
    struct wire_request r = *request;
    if (r.method != OP_NODE_PUT && r.method != OP_NODE_DELETE && r.method != OP_NODE_SET_ACL) {
        r.if_generation = LEASE_ANY;
        r.if_instance = r.if_instance == 0 ? LEASE_ANY : r.if_instance;
    }
    if (r.method != OP_LOCK_ACQUIRE) {
        r.wait_ms = WIRE_FOR_EVER;
    }
    if (r.mode == LEASE_MODE_NONE) {
        r.mode = LEASE_EXCLUSIVE;
    }
    if (!r.sets_quota) {
        r.quota_nodes = r.quota_bytes = LEASE_ANY;
    }
    return r;
}

static struct message sample(size_t i)
{
    if (i < REQUESTS) {
        return (struct message){REQUEST, .as.request = with_defaults(&requests[i])};
    }
    i -= REQUESTS;
    return i < REPLIES
               ? (struct message){REPLY, .as.reply = replies[i]}
               : (struct message){NOTIFICATION, .as.notification = notifications[i - REPLIES]};
}

static void test_round_trip(void **state)
{
    (void)state;
    for (size_t i = 0; i < SAMPLES; i++) {
        const struct message sent = sample(i);
        assert_round_trip(&sent);
    }
}

/* A line that was truncated at any byte is refused. */
static void test_truncated(void **state)
{
    (void)state;
    struct wire_memory memory = {.root = NULL};
    struct wire_buffer b = {.data = NULL};
    for (size_t i = 0; i < SAMPLES; i++) {
        struct message sent = sample(i), got;
        const struct bytes line = print_line(&b, &sent);
        for (size_t cut = 0; cut < line.size; cut++) {
            assert_false(parse_line(&memory, &sent, bytes_of(line.chars, cut), &got));
        }
    }
    wire_buffer_free(&b);
    wire_memory_free(&memory);
}

/* Damaged lines are parsed or refused.  Printing the result again lets a sanitizer detect invalid
 * pointers in it. */
static void mutate_samples(size_t first, size_t count)
{
    enum { ROUNDS = 20000 };
    struct wire_memory memory = {.root = NULL};
    struct wire_buffer b = {.data = NULL}, again = {.data = NULL};
    struct rng rng = {.state = 20060411};
    unsigned accepted = 0;
    for (unsigned i = 0; i < ROUNDS; i++) {
        struct message sent = sample(first + i % count), got;
        size_t size = print_line(&b, &sent).size;
        wire_append(&b, "    ", 4); /* Room to grow. */
        mutate(&rng, b.data, &size);
        if (parse_line(&memory, &sent, bytes_of(b.data, size), &got)) {
            accepted++;
            print_line(&again, &got);
        }
    }
    /* The test is useful only if some are accepted and some refused. */
    assert_true(accepted > ROUNDS / 100 && accepted < ROUNDS / 2);
    wire_buffer_free(&again);
    wire_buffer_free(&b);
    wire_memory_free(&memory);
}

static void test_mutated(void **state)
{
    (void)state;
    mutate_samples(0, REQUESTS);
    mutate_samples(REQUESTS, REPLIES);
    mutate_samples(REQUESTS + REPLIES, NOTIFICATIONS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_round_trip),
        cmocka_unit_test(test_truncated),
        cmocka_unit_test(test_mutated),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
