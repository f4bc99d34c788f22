/* SPDX-License-Identifier: Apache-2.0
 *
 * The gateway in a group: names, directions to other cells, and orders.
 */
#include "tests/unit/lockd/gateway/support.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#define TEXT(literal)                                                                          \
    {                                                                                          \
        .data = (const uint8_t *)(literal), .size = sizeof(literal) - 1                        \
    }
#define REFUSED(reason) .outcome = SERVICE_REFUSED, .rc = (reason), .group_epoch = 7

static const struct service_directions moved = {
    .cell = 0xab, .ticket = {.number = 1, .secret = 0xff}, .cell_name = "west"};
static const struct service_directions unbound = {.bind = 0xab, .pause = LEASE_PAUSE_UNBOUND};
static const struct service_directions sealed = {.pause = LEASE_PAUSE_SEALED};
static const struct service_directions restored = {.pause = LEASE_PAUSE_RESTORED};
static const struct service_directions listed = {.moves = {.count = 3, .in_transit = TEXT("web")}};

static const struct {
    struct service_reply reply;
    const char *excerpt;
} replies[] = {
    {{.op = OP_NODE_GET, REFUSED(LEASE_MOVED), .directions = &moved},
     "\"cell\":\"00000000000000ab\",\"group_epoch\":7,"
     "\"ticket\":\"000000000000000100000000000000ff\",\"retry\":\"new\","},
    {{.op = OP_NODE_GET, REFUSED(LEASE_MOVED), .directions = &moved}, "the cell west of"},
    {{.op = OP_LOCK_ACQUIRE, REFUSED(LEASE_PAUSED), .directions = &unbound, .retry_ms = 10},
     "\"retry_ms\":10,\"bind\":\"00000000000000ab\",\"group_epoch\":7,\"retry\":\"same\"}"},
    {{.op = OP_NODE_PUT, REFUSED(LEASE_PAUSED), .directions = &sealed}, "`lockctl health --group`"},
    {{.op = OP_NODE_PUT, REFUSED(LEASE_PAUSED), .directions = &restored}, "`lockctl group add`"},
    {{.op = OP_NODE_TXN, REFUSED(LEASE_SEVERAL_TOP_NAMES)},
     "a request of their own\",\"data\":{\"code\":\"bad_name\""},
    {{.op = OP_NODE_PUT, REFUSED(LEASE_SEVERAL_TOP_NAMES)}, "send it as a transaction"},
    {{.op = OP_NODE_CREATE, REFUSED(LEASE_SEVERAL_TOP_NAMES)},
     "a numbered name can't be top-level"},
    {{.op = OP_WATCH_ADD, REFUSED(LEASE_SEVERAL_TOP_NAMES)}, "watch each top-level directory"},
    {{.op = OP_SESSION_KEEPALIVE, .directions = &unbound}, "\"bind\":\"00000000000000ab\"}"},
    {{.op = OP_NODE_LIST, .directions = &listed}, "\"moves\":3,\"given\":\"web\""},
    {{.op = OP_NODE_DELETE, .group_epoch = 7}, "\"index\":[0,0],\"group_epoch\":7}"},
    {{.op = OP_LOCK_ACQUIRE, .group = "g", .path = TEXT("l")}, "\"/ls/g/l:exclusive:0\""},
    {{.op = OP_LOCK_ACQUIRE, .group = "", .path = TEXT("l")}, "\"/ls/a/l:exclusive:0\""},
    {{.op = OP_NODE_CREATE, .group = "g", .numbered = TEXT("d/")}, "\"/ls/g/d/00000000"},
    {{.op = OP_GROUP_ORDER, .content = TEXT("\1\2\3")}, "{\"content_base64\":\"AQID\","},
    {{.op = OP_GROUP_QUERY, .outcome = SERVICE_BAD_ORDER}, "\"invalid_params\""},
    {{.op = OP_GROUP_TAKE, .outcome = SERVICE_NOT_POSSIBLE, .detail = "why"},
     "\"why\",\"data\":{\"code\":\"not_possible\","},
};

static const struct bytes names[] = {TEXT("d/f")};
static const struct lease_event written = {
    .change = LEASE_WRITTEN, .kind = LEASE_FILE, .path = TEXT("d/f")};

static const struct {
    struct service_event event;
    const char *excerpt;
} events[] = {
    {{.kind = SERVICE_EVENT_MOVED, .watch = 2, .revision = 9},
     "\"watch\":2,\"event\":{\"kind\":\"moved\",\"revision\":9}"},
    {{.kind = SERVICE_EVENT_GAP, .revision = 9, .group = "g", .top = TEXT("d")},
     "{\"kind\":\"gap\",\"revision\":9,\"name\":\"/ls/g/d\"}"},
    {{.kind = SERVICE_EVENT_CHANGE, .count = 1, .change = &written, .group = "g"},
     "\"/ls/g/d/f\""},
    {{.kind = SERVICE_EVENT_INVALIDATE, .names = names, .names_count = 1, .group = "g"},
     "[\"/ls/g/d/f\"]"},
};

static void expect_excerpt(struct wire_buffer *out, const char *excerpt)
{
    wire_append(out, "", 1);
    assert_false(out->failed);
    if (strstr(out->data, excerpt) == NULL) {
        fail_msg("%s\n  lacks %s", out->data, excerpt);
    }
    wire_buffer_free(out);
}

static void replies_and_events(void **state)
{
    for (size_t i = 0; i < sizeof replies / sizeof replies[0]; i++) {
        struct wire_buffer out = {0};
        print_reply(*state, &replies[i].reply, (struct bytes){.chars = "1", .size = 1},
                    "local", &out);
        expect_excerpt(&out, replies[i].excerpt);
    }
    for (size_t i = 0; i < sizeof events / sizeof events[0]; i++) {
        struct wire_buffer out = {0};
        print_event(*state, &events[i].event, "local", &out);
        expect_excerpt(&out, events[i].excerpt);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(replies_and_events, make_gateway, free_gateway),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
