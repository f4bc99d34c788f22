/* SPDX-License-Identifier: Apache-2.0
 *
 * The gateway: requests of operators, their replies, and the status of the members.
 */
#include "tests/unit/lockd/gateway/support.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

static void expect(struct gateway *g, const struct service_reply *reply, const char *line)
{
    struct wire_buffer out = {0};
    print_reply(g, reply, (struct bytes){.chars = "1", .size = 1}, "local", &out);
    wire_append(&out, "", 1);
    assert_false(out.failed);
    if (strstr(out.data, line) == NULL) {
        fail_msg("%s\n  lacks %s", out.data, line);
    }
    wire_buffer_free(&out);
}

static void results(void **state)
{
    struct service_reply reply = {.op = OP_MEMBER_ADD, .members_number = 4};
    expect(*state, &reply, "\"result\":{\"members_number\":4}}");
    reply.op = OP_MEMBER_REMOVE;
    expect(*state, &reply, "\"result\":{\"members_number\":4}}");
    reply.op = OP_CELL_TRANSFER;
    expect(*state, &reply, "\"result\":{}}");
}

static void pieces(void **state)
{
    struct paxos_part part = {.slot = 7,
                              .position = 2,
                              .digest = 0xd,
                              .members = {.number = 3},
                              .next = {.size = 2, .bytes = {0x0a, 0xf0}},
                              .total = 0x99,
                              .checksum = 0xc,
                              .data = bytes_of("\0\1\2", 3)};
    const struct service_reply reply = {.op = OP_CELL_BACKUP, .part = &part};
    expect(*state, &reply,
           "\"result\":{\"slot\":7,\"position\":2,\"digest\":\"000000000000000d\","
           "\"members_number\":3,\"at\":\"\",\"next\":\"0af0\","
           "\"checksum\":\"000000000000000c\",\"data\":\"AAEC\"}}");
    part.at = part.next;
    part.next.size = 0;
    expect(*state, &reply, "\"at\":\"0af0\",\"total\":\"0000000000000099\",\"checksum\"");
}

static void refusals(void **state)
{
    struct service_reply reply = {
        .op = OP_MEMBER_ADD, .outcome = SERVICE_NOT_POSSIBLE, .members_rc = PAXOS_ID_USED};
    expect(
        *state, &reply,
        "\"error\":{\"code\":-32000,\"message\":\"this id was used before; take a higher one, "
        "as ids are never used again\",\"data\":{\"code\":\"not_possible\",\"retry\":\"no\"}}}");
    reply.members_rc = PAXOS_CHANGING; /* A later retry can succeed. */
    expect(*state, &reply, "\"data\":{\"code\":\"overloaded\",\"retry\":\"same\"}");
    reply.outcome = SERVICE_REFUSED;
    reply.rc = LEASE_DENIED;
    expect(
        *state, &reply,
        "\"data\":{\"code\":\"denied\",\"retry\":\"no\"}}}"); /* Without a position. */
    reply.op = OP_CELL_BACKUP;
    reply.outcome = SERVICE_NO_STATE;
    expect(*state, &reply, "\"data\":{\"code\":\"unavailable\",\"retry\":\"same\",");
}

static void status(void **state)
{
    const struct paxos_members members = {
        .number = 5,
        .level = 2,
        .count = 3,
        .member = {{.id = 1, .address = "h1:7500"},
                   {.id = 2, .address = "h2:7500"},
                   {.id = 4, .address = "h4:7500", .learner = true}}};
    struct service_status all = {
        .paxos = {.role = PAXOS_MASTER,
                  .serving = true,
                  .master = 1,
                  .chosen = 90,
                  .durable = 88,
                  .disk_ms = 3,
                  .disk_stalled_ms = 700,
                  .members = &members,
                  .peers_count = 2,
                  .peers = {{.id = 2, .received_ms = 1000, .durable = 90, .disk_ms = 4},
                            {.id = 4,
                             .received_ms = 1000,
                             .durable = 40,
                             .disk_ms = 5,
                             .shortages = PAXOS_DISK_LOW | PAXOS_MEMORY_LOW}}},
        .report = {.closed_ms = 60000, .changing = true, .level = 2, .members_number = 5},
        .now_ms = 1000,
    };
    const struct service_reply reply = {.op = OP_CELL_STATUS, .status = &all};
    expect(*state, &reply,
           "\"closed_ms\":60000,\"changing\":true,\"level\":2,\"members_number\":5,");
    expect(*state, &reply,
           "{\"id\":1,\"peer\":\"h1:7500\",\"client\":\"h1:7400\",\"heard\":true,"
           "\"heard_ms_ago\":0,\"durable_slot\":88,\"behind\":2,\"disk_ms\":700}");
    expect(*state, &reply, "\"durable_slot\":90,\"behind\":0,\"disk_ms\":4}");
    expect(*state, &reply,
           "\"learner\":true,\"durable_slot\":40,\"behind\":50,\"disk_ms\":5,"
           "\"low_space\":true,\"low_memory\":true}");

    all.paxos.role = PAXOS_FOLLOWER;
    all.paxos.serving = false;
    all.report.stateless = true;
    all.report.receiving = 80;
    expect(*state, &reply, "\"stateless\":true,\"receiving\":80,");
    expect(*state, &reply, "\"heard_ms_ago\":0,\"learner\":true}"); /* The master knows more. */
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(results), cmocka_unit_test(pieces),
        cmocka_unit_test(refusals), cmocka_unit_test(status),
    };
    return cmocka_run_group_tests(tests, make_gateway, free_gateway);
}
