/* SPDX-License-Identifier: Apache-2.0
 *
 * test_locks.c -- parameters of sessions, locks and handles: which are refused, and with which
 * message.
 */
#include "tests/unit/libclient/shared/wire/support.h"

#define REQUEST(method, params)                                                                \
    "{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"" method "\",\"params\":{" params "}}"
#define ID "0123456789abcdef"
#define SECRET "00112233445566778899aabbccddeeff"
#define NAME "\"name\":\"/ls/local/l\""
#define SESSION "\"session\":\"" ID "-" SECRET "\""
/* Parameters of a command: its session and request number. */
#define COMMAND SESSION ",\"request\":7"
#define ACQUIRE(more) REQUEST("lock.acquire", NAME "," COMMAND more)
#define CHECK(sequencer) REQUEST("lock.check", "\"sequencer\":\"" sequencer "\"")
#define ACK(ranges) ACQUIRE(",\"ack\":" ranges)
#define OPEN(params) REQUEST("session.open", params)
#define KEEP(session) REQUEST("session.keepalive", "\"session\":" session)

/* 128 bytes, the most there may be. */
#define BYTES_16 "0123456789 abcde"
#define BYTES_128 BYTES_16 BYTES_16 BYTES_16 BYTES_16 BYTES_16 BYTES_16 BYTES_16 BYTES_16

/* A line, and a part of its refusal; NULL: it is accepted. */
static const struct {
    const char *line;
    const char *refusal;
} lines[] = {
    {OPEN(""), NULL},
    {"{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"session.open\"}", NULL},
    {OPEN("\"lease_ms\":1000"), NULL},
    {OPEN("\"lease_ms\":60000"), NULL},
    {OPEN("\"lease_ms\":999"), "\"lease_ms\" must be an integer from 1000 to 60000"},
    {OPEN("\"lease_ms\":60001"), "\"lease_ms\""},
    {OPEN("\"lease_ms\":0"), "\"lease_ms\""},
    {OPEN("\"lease_ms\":\"12s\""), "\"lease_ms\""},
    {OPEN("\"label\":\"" BYTES_128 "\""), NULL},
    {OPEN("\"label\":\"" BYTES_128 "x\""), "at most 128 bytes"},
    {OPEN("\"label\":\"a\\nb\""), "without control"},
    {OPEN("\"label\":\"a\\tb\""), "without control"},
    {OPEN("\"label\":\"\\u001b[2J\""), "without control"},
    {OPEN("\"label\":\"\\u009b2J\""), "without control"},
    {OPEN("\"label\":7"), "\"label\" must be a string"},
    {OPEN(SESSION), "session.open has no parameter \"session\""},
    {OPEN("\"request\":1"), "session.open has no parameter \"request\""},

    {KEEP("\"" ID "-" SECRET "\""), NULL},
    {REQUEST("session.keepalive", ""), "session.keepalive needs the parameter \"session\""},
    {REQUEST("session.keepalive", COMMAND), "session.keepalive has no parameter \"request\""},
    {KEEP("7"), "\"session\" must be what session.open gave"},
    {KEEP("\"\""), "\"session\" must be what session.open gave"},
    {KEEP("\"" ID "\""), "\"session\" must be what session.open gave"},
    {KEEP("\"" ID "+" SECRET "\""), "\"session\" must be what session.open gave"},
    {KEEP("\"" ID "-" SECRET "0\""), "\"session\" must be what session.open gave"},
    {KEEP("\"0123456789ABCDEF-" SECRET "\""), "\"session\" must be what session.open gave"},
    {KEEP("\"" ID "-00112233445566778899AABBCCDDEEFF\""),
     "\"session\" must be what session.open gave"},
    {KEEP("\"" ID "-0011223344556677-8899aabbccddeef\""),
     "\"session\" must be what session.open gave"},
    {KEEP("\"0000000000000000-" SECRET "\""), "\"session\" must be what session.open gave"},

    {REQUEST("session.close", COMMAND), NULL},
    {REQUEST("session.close", SESSION), "session.close needs the parameter \"request\""},

    {ACQUIRE(""), NULL},
    {ACQUIRE(",\"mode\":\"shared\",\"wait_ms\":0,\"create\":true,\"handle\":0"), NULL},
    {REQUEST("lock.acquire", NAME), "lock.acquire needs the parameter \"session\""},
    {REQUEST("lock.acquire", NAME "," SESSION), "lock.acquire needs the parameter \"request\""},
    {REQUEST("lock.acquire", COMMAND), "lock.acquire needs the parameter \"name\""},
    {REQUEST("lock.acquire", NAME "," SESSION ",\"request\":0"),
     "\"request\" must be an integer from 1"},
    {REQUEST("lock.acquire", NAME "," SESSION ",\"request\":9007199254740992"), "\"request\""},
    {ACQUIRE(",\"mode\":\"write\""), "\"exclusive\" or \"shared\""},
    {ACQUIRE(",\"wait_ms\":4294967295"), NULL},
    {ACQUIRE(",\"wait_ms\":4294967296"), "\"wait_ms\""},
    {ACQUIRE(",\"wait_ms\":null"), "leave it out to wait forever"},
    {ACQUIRE(",\"create\":1"), "\"create\" must be true or false"},
    {ACQUIRE(",\"handle\":-1"), "\"handle\""},
    {ACQUIRE(",\"token\":1"), "lock.acquire has no parameter \"token\""},
    {ACQUIRE(",\"lock_delay_ms\":60000,\"if_instance\":4"), NULL},
    {ACQUIRE(",\"lock_delay_ms\":60001"),
     "\"lock_delay_ms\" must be an integer from 0 to 60000"},
    {ACQUIRE(",\"lock_delay_ms\":true"), "\"lock_delay_ms\""},
    {ACQUIRE(",\"if_generation\":4"), "lock.acquire has no parameter \"if_generation\""},

    {ACQUIRE(",\"places\":1"), NULL},
    {ACQUIRE(",\"places\":10000,\"mode\":\"shared\""), NULL},
    {ACQUIRE(",\"places\":0"), "\"places\" must be an integer from 1 to 10000"},
    {ACQUIRE(",\"places\":10001"), "\"places\" must be an integer from 1 to 10000"},
    {ACQUIRE(",\"places\":3,\"mode\":\"exclusive\""),
     "\"places\" requires the mode \"shared\""},

    {ACK("[0]"), NULL},
    {ACK("[5,[6,6],[7,9],[11,9007199254740991]]"), NULL},
    {ACK("5"), "\"ack\" must be [floor, [first, last], ...]"},
    {ACK("[]"), "\"ack\" must be"},
    {ACK("[[1,2]]"), "\"ack\" must be"},
    {ACK("[5,6]"), "\"ack\" must be"},
    {ACK("[5,[6]]"), "\"ack\" must be"},
    {ACK("[5,[6,7,8]]"), "\"ack\" must be"},
    {ACK("[5,{\"first\":6,\"last\":7}]"), "\"ack\" must be"},
    {ACK("[5,[5,6]]"), "ascending"},
    {ACK("[5,[7,6]]"), "ascending"},
    {ACK("[5,[6,8],[8,9]]"), "ascending"},
    {ACK("[5,[8,9],[6,6]]"), "ascending"},
    {ACK("[5,[6,9007199254740992]]"), "ascending"},
    {ACK("[0,[2,2],[4,4],[6,6],[8,8],[10,10],[12,12],[14,14],[16,16],[18,18],[20,20],[22,22],"
         "[24,24],[26,26],[28,28],[30,30],[32,32]]"),
     NULL},
    {ACK("[0,[2,2],[4,4],[6,6],[8,8],[10,10],[12,12],[14,14],[16,16],[18,18],[20,20],[22,22],"
         "[24,24],[26,26],[28,28],[30,30],[32,32],[34,34]]"),
     "at most 16 ranges"},

    {REQUEST("lock.release", NAME "," COMMAND ",\"token\":3,\"handle\":1"), NULL},
    {REQUEST("lock.release", NAME "," COMMAND), "lock.release needs the parameter \"token\""},
    {REQUEST("lock.cancel", COMMAND ",\"cancel\":6"), NULL},
    {REQUEST("lock.cancel", COMMAND), "lock.cancel needs the parameter \"cancel\""},
    {REQUEST("lock.cancel", COMMAND ",\"cancel\":0"), "\"cancel\" must be an integer from 1"},
    {REQUEST("lock.cancel", COMMAND ",\"cancel\":7"), "\"cancel\" names another request"},
    {REQUEST("lock.cancel", NAME "," COMMAND ",\"cancel\":6"), "no parameter \"name\""},

    {REQUEST("lock.list", ""), NULL},
    {REQUEST("lock.list", "\"after\":3,\"limit\":5"), NULL},
    {REQUEST("lock.list", NAME ",\"skip\":3,\"limit\":5"), NULL},
    {REQUEST("lock.list", "\"after\":\"a\""), "\"after\" must be an integer"},
    {REQUEST("lock.list", NAME ",\"after\":3"), "\"after\" isn't allowed with \"name\""},
    {REQUEST("lock.list", "\"skip\":3"), "\"skip\" requires \"name\""},
    {REQUEST("lock.list", "\"name\":\"\""), "leave it out to list all locks"},
    {REQUEST("lock.list", NAME ",\"if_instance\":3"), NULL},
    {REQUEST("lock.list", "\"if_instance\":3"), "\"if_instance\" requires \"name\""},
    {REQUEST("lock.list", SESSION), "lock.list has no parameter \"session\""},

    {CHECK("/ls/local/l:exclusive:1"), NULL},
    {CHECK("/ls/local/a:shared:9:shared:9007199254740991"), NULL},
    {REQUEST("lock.check", ""), "lock.check needs the parameter \"sequencer\""},
    {REQUEST("lock.check", "\"sequencer\":1"), "NAME:MODE:TOKEN"},
    {REQUEST("lock.check", NAME), "lock.check has no parameter \"name\""},
    {REQUEST("lock.check", "\"sequencer\":\"n:shared:1\"," SESSION),
     "no parameter \"session\""},
    {CHECK(""), "NAME:MODE:TOKEN"},
    {CHECK("n"), "NAME:MODE:TOKEN"},
    {CHECK("n:shared"), "NAME:MODE:TOKEN"},
    {CHECK("shared:1"), "NAME:MODE:TOKEN"},
    {CHECK(":shared:1"), "NAME:MODE:TOKEN"},
    {CHECK("n:weak:1"), "NAME:MODE:TOKEN"},
    {CHECK("n:shared:"), "NAME:MODE:TOKEN"},
    {CHECK("n:shared:0"), "NAME:MODE:TOKEN"},
    {CHECK("n:shared:01"), "NAME:MODE:TOKEN"},
    {CHECK("n:shared:+1"), "NAME:MODE:TOKEN"},
    {CHECK("n:shared:1 "), "NAME:MODE:TOKEN"},
    {CHECK("n:shared:9007199254740992"), "NAME:MODE:TOKEN"},
    {CHECK("n:shared:90071992547409910"), "NAME:MODE:TOKEN"},

    /* Handles. */
    {REQUEST("node.open", NAME "," COMMAND), NULL},
    {REQUEST("node.open", NAME "," COMMAND ",\"create\":\"directory\",\"ephemeral\":true"),
     NULL},
    {REQUEST("node.open", NAME "," COMMAND ",\"create\":\"file\",\"content\":\"\",\"handle\":2,"
                               "\"if_instance\":0"),
     NULL},
    {REQUEST("node.open", NAME "," COMMAND ",\"ephemeral\":false"), NULL},
    {REQUEST("node.open", NAME), "node.open needs the parameter \"session\""},
    {REQUEST("node.open", NAME "," SESSION), "node.open needs the parameter \"request\""},
    {REQUEST("node.open", NAME "," COMMAND ",\"create\":true"),
     "\"create\" must be \"file\" or \"directory\""},
    {REQUEST("node.open", NAME "," COMMAND ",\"kind\":\"file\""), "no parameter \"kind\""},
    {REQUEST("node.open", NAME "," COMMAND ",\"ephemeral\":1"), "must be true or false"},
    {REQUEST("node.open", NAME "," COMMAND ",\"ephemeral\":true"),
     "\"ephemeral\" requires \"create\""},
    {REQUEST("node.open", NAME "," COMMAND ",\"content\":\"\""),
     "\"content\" requires \"create\""},
    {REQUEST("node.open", NAME "," COMMAND ",\"create\":\"directory\",\"content\":\"\""),
     "node.open makes directories without content"},
    {REQUEST("node.close", NAME "," COMMAND ",\"if_instance\":4,\"handle\":1"), NULL},
    {REQUEST("node.close", NAME "," COMMAND), "node.close needs the parameter \"if_instance\""},
    {REQUEST("node.close", NAME ",\"if_instance\":4"), "node.close needs the parameter"},

    /* Nodes: a session with a request number, or neither. */
    {REQUEST("node.put", NAME ",\"content\":\"\"," COMMAND ",\"ack\":[6]"), NULL},
    {REQUEST("node.create", NAME ",\"kind\":\"directory\"," COMMAND), NULL},
    {REQUEST("node.delete", NAME "," COMMAND), NULL},
    {REQUEST("node.put", NAME ",\"content\":\"\"," SESSION),
     "node.put with \"session\" needs the parameter \"request\""},
    {REQUEST("node.delete", NAME "," SESSION ",\"ack\":[6]"),
     "node.delete with \"session\" needs the parameter \"request\""},
    {REQUEST("node.put", NAME ",\"content\":\"\",\"request\":7"),
     "\"request\" goes only with the parameter \"session\""},
    {REQUEST("node.create", NAME ",\"kind\":\"file\",\"ack\":[0]"),
     "\"ack\" goes only with the parameter \"session\""},
    {REQUEST("node.get", NAME "," SESSION),
     "\"session\" is allowed in a read only if \"cache\" is true"},
    {REQUEST("cell.status", SESSION), "cell.status has no parameter \"session\""},
};

static void test_parameters(void **state)
{
    (void)state;
    struct wire_memory memory = {.root = NULL};
    for (size_t i = 0; i < sizeof lines / sizeof lines[0]; i++) {
        struct wire_request request;
        struct wire_refusal refusal = {.error = WIRE_OK};
        const char *detail = refusal.detail;
        const bool ok = wire_parse_request(&memory, text(lines[i].line), &request, &refusal);
        if (ok != (lines[i].refusal == NULL)) {
            fail_msg("%s: %s", lines[i].line, ok ? "accepted" : detail);
        }
        if (!ok) {
            assert_int_equal(refusal.error, WIRE_INVALID_PARAMS);
            if (strstr(detail, lines[i].refusal) == NULL) {
                fail_msg("%s: \"%s\" does not contain \"%s\"", lines[i].line, detail,
                         lines[i].refusal);
            }
            /* Refusals are logged, so they must not repeat the secret. */
            assert_null(strstr(detail, "0011"));
        }
    }
    wire_memory_free(&memory);
}

static void test_defaults(void **state)
{
    (void)state;
    struct wire_memory memory = {.root = NULL};
    struct wire_request r;
    struct wire_refusal refusal;
    assert_true(wire_parse_request(&memory, text(ACQUIRE("")), &r, &refusal));
    assert_true(r.has_session);
    assert_int_equal(r.session, 0x0123456789abcdef);
    assert_text(r.secret, SECRET);
    assert_int_equal(r.request, 7);
    assert_int_equal(r.mode, LEASE_EXCLUSIVE);
    assert_true(r.wait_ms == WIRE_FOR_EVER);
    assert_false(r.create);
    assert_int_equal(r.handle, 0);
    assert_int_equal(r.ack_floor, 0);
    assert_int_equal(r.acks_count, 0);
    assert_int_equal(r.places, 0);
    assert_true(wire_parse_request(&memory, text(ACQUIRE(",\"places\":2")), &r, &refusal));
    assert_int_equal(r.places, 2);
    assert_int_equal(r.mode, LEASE_SHARED);
    assert_true(wire_parse_request(&memory, text(OPEN("")), &r, &refusal));
    assert_false(r.has_session);
    assert_int_equal(r.lease_ms, 0);
    wire_memory_free(&memory);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_parameters),
        cmocka_unit_test(test_defaults),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
