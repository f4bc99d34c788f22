/* SPDX-License-Identifier: Apache-2.0
 *
 * The gateway translates transactions, guarded writes, numbered names, places and quotas.
 *
 * The transactions are applied to a real state, because their results are encoded there.
 */
#include "tests/unit/lease/support.h"
#include "tests/unit/lockd/gateway/support.h"

#include <stdio.h>

#define SESSION                                                                                \
    "\"session\":\"00000000000000ff-00112233445566778899aabbccddeeff\",\"request\":7"
#define PREFIX "/ls/a/"

struct scene {
    struct gateway *gateway;
    struct wire_memory memory;
    struct heap heap;
    struct lease_state *state;
};

static int make_scene(void **state)
{
    struct scene *s = calloc(1, sizeof *s);
    assert_non_null(s);
    s->heap = heap_new();
    s->state = state_new(&s->heap, LEASE_LIMITS_DEFAULT);
    *state = s;
    return make_gateway((void **)&s->gateway);
}

static int free_scene(void **state)
{
    struct scene *s = *state;
    gateway_free(s->gateway);
    wire_memory_free(&s->memory);
    lease_free(s->state);
    assert_int_equal(s->heap.used, 0);
    free(s);
    return 0;
}

static void parse(struct scene *s, const char *method, const char *params,
                  struct wire_request *ret_request)
{
    static char line[4096];
    struct wire_refusal refusal;
    const int size = snprintf(
        line, sizeof line, "{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"%s\",\"params\":{%s}}",
        method, params);
    if (!wire_parse_request(&s->memory, bytes_of(line, (size_t)size), ret_request, &refusal)) {
        fail_msg("%s: %s", line, refusal.detail);
    }
}

/* ------------------------------------------------------------- transactions */

static struct bytes path_of(struct bytes name)
{
    const size_t size = sizeof PREFIX - 1;
    return name.data == NULL ? name : bytes_of(name.data + size, name.size - size);
}

/* What the service makes of an operation. */
static struct lease_command operation_of(const struct wire_request *r)
{
    struct lease_command c = {.type = r->method == OP_NODE_PUT      ? LEASE_CMD_PUT
                                      : r->method == OP_NODE_CREATE ? LEASE_CMD_CREATE
                                      : r->method == OP_NODE_DELETE ? LEASE_CMD_DELETE
                                      : r->method == OP_NODE_GET    ? LEASE_CMD_GET
                                                                : LEASE_CMD_SET_ACL,
                              .path = path_of(r->name),
                              .kind = r->kind,
                              .content = r->content,
                              .if_generation = r->if_generation,
                              .if_instance = r->if_instance,
                              .sequential = r->sequential,
                              .ttl_ms = r->ttl_ms,
                              .guard = r->guard,
                              .acl = {r->acl[0], r->acl[1], r->acl[2]}};
    c.guard.path = path_of(c.guard.path);
    return c;
}

static struct bytes encode(const struct wire_txn *txn, uint8_t *parts, size_t size)
{
    struct writer w = writer_over(parts, size);
    lease_txn_body_begin(&w, txn->conditions_count, txn->then_count, txn->otherwise_count);
    for (uint32_t i = 0; i < txn->conditions_count; i++) {
        struct lease_condition condition = txn->conditions[i];
        condition.path = path_of(condition.path);
        condition.guard.path = path_of(condition.guard.path);
        lease_condition_encode(&condition, &w);
    }
    for (uint32_t i = 0; i < txn->then_count + txn->otherwise_count; i++) {
        const struct lease_command operation = operation_of(
            i < txn->then_count ? &txn->then[i] : &txn->otherwise[i - txn->then_count]);
        lease_operation_encode(&operation, &w);
    }
    assert_false(w.failed);
    return bytes_of(parts, w.size);
}

/* Executes the transaction, and prints the reply as text, which the caller frees. */
static char *run(struct scene *s, const char *params)
{
    static uint8_t parts[8192];
    struct wire_request request;
    parse(s, "node.txn", params, &request);
    assert_int_equal(request.method, OP_NODE_TXN);
    const struct lease_command txn = {
        .type = LEASE_CMD_TXN,
        .principal = text("ops"),
        .txn_body = encode(&request.txn, parts, sizeof parts),
    };
    const struct lease_result result = apply(s->state, txn);
    struct wire_buffer out = {.data = NULL};
    print_reply(s->gateway,
                &(struct service_reply){.op = OP_NODE_TXN,
                                        .outcome = result.rc == LEASE_OK ? SERVICE_DONE
                                                                         : SERVICE_REFUSED,
                                        .rc = result.rc,
                                        .txn_body = txn.txn_body,
                                        .results = result.results},
                (struct bytes)BYTES_LITERAL("1"), "ops", &out);
    wire_append(&out, "", 1);
    return out.data;
}

static void expect(struct scene *s, const char *params, const char *const *words)
{
    char *reply = run(s, params);
    for (; *words != NULL; words++) {
        if (strstr(reply, *words) == NULL) {
            fail_msg("%s\n  %s\n  lacks %s", params, reply, *words);
        }
    }
    free(reply);
}

#define EXPECT(s, params, ...) expect(s, params, (const char *const[]){__VA_ARGS__, NULL})

static void results_have_what_the_operations_did(void **state)
{
    struct scene *s = *state;
    EXPECT(s,
           "\"if\":[{\"name\":\"/ls/a/f\",\"exists\":false}],\"then\":["
           "{\"op\":\"put\",\"name\":\"/ls/a/f\",\"content\":\"one\"},"
           "{\"op\":\"create\",\"name\":\"/ls/a/q\",\"kind\":\"directory\"},"
           "{\"op\":\"create\",\"name\":\"/ls/a/q/\",\"kind\":\"file\",\"sequential\":true},"
           "{\"op\":\"get\",\"name\":\"/ls/a/f\"},"
           "{\"op\":\"get\",\"name\":\"/ls/a/none\"},"
           "{\"op\":\"delete\",\"name\":\"/ls/a/f\"}],"
           "\"else\":[{\"op\":\"get\",\"name\":\"/ls/a/f\"}]",
           "\"result\":{\"succeeded\":true,\"results\":[{\"stat\":{\"kind\":\"file\","
           "\"instance\":2,",
           "\"created\":true,\"name\":\"/ls/a/q/0000000000000004\"}",
           "\"content\":\"one\"},{},"
           "{}],\"epoch\":");
    EXPECT(s,
           "\"if\":[{\"name\":\"/ls/a/f\",\"exists\":true}],"
           "\"then\":[{\"op\":\"delete\",\"name\":\"/ls/a/f\"}],\"else\":["
           "{\"op\":\"create\",\"name\":\"/ls/a/q/n-\",\"kind\":\"file\",\"sequential\":true}]",
           "\"succeeded\":false", "\"name\":\"/ls/a/q/n-0000000000000005\"");
}

static void refusals_name_part_place_and_node(void **state)
{
    struct scene *s = *state;
    EXPECT(s,
           "\"then\":[{\"op\":\"put\",\"name\":\"/ls/a/f\",\"content\":\"\"},"
           "{\"op\":\"delete\",\"name\":\"/ls/a/none\"}]",
           "\"message\":\"then[1], /ls/a/none: there is no such node\"", "\"code\":\"no_node\"",
           "\"part\":\"then\",\"place\":1,");
    EXPECT(
        s,
        "\"if\":[{\"name\":\"/ls/a/f\",\"exists\":true},{\"name\":\"/ls/a/f\",\"exists\":true}]"
        ",\"then\":[{\"op\":\"get\",\"name\":\"/ls/a/x\"}],"
        "\"else\":[{\"op\":\"get\",\"name\":\"/ls/a/y\"},"
        "{\"op\":\"put\",\"name\":\"/ls/a/d/f\",\"content\":\"\"}]",
        "\"message\":\"else[1], /ls/a/d/f: the directory that should hold it",
        "\"part\":\"else\",\"place\":1,");
    EXPECT(s,
           "\"then\":[{\"op\":\"put\",\"name\":\"/ls/a/f\",\"content\":\"\","
           "\"if_held\":\"/ls/a/lock:exclusive:3\"}]",
           "\"message\":\"then[0], /ls/a/lock: the lock on which the write depends is not held",
           "\"code\":\"not_held\"");
}

/* A client may repeat a request number with another transaction, and gets the first outcome. */
static void results_of_another_transaction_are_safe(void **state)
{
    struct scene *s = *state;
    static uint8_t parts[2048];
    static const char *const firsts[] = {
        "\"then\":[{\"op\":\"get\",\"name\":\"/ls/a/f\"},{\"op\":\"get\",\"name\":\"/ls/a/f\"},"
        "{\"op\":\"put\",\"name\":\"/ls/a/f\",\"content\":\"\"}]",
        "\"then\":[{\"op\":\"get\",\"name\":\"/ls/a/f\"},{\"op\":\"get\",\"name\":\"/ls/a/f\"},"
        "{\"op\":\"delete\",\"name\":\"/ls/a/none\"}]",
    };
    char longest[LEASE_PATH_MAX + 200];
    snprintf(longest, sizeof longest,
             "\"then\":[{\"op\":\"create\",\"kind\":\"file\",\"sequential\":true,"
             "\"name\":\"/ls/a/%0*d/\"}]",
             LEASE_PATH_MAX, 0);
    for (size_t i = 0; i < 2; i++) {
        struct wire_request request;
        parse(s, "node.txn", firsts[i], &request);
        const struct lease_command first = {.type = LEASE_CMD_TXN,
                                            .txn_body = encode(&request.txn, parts, sizeof parts)};
        const struct lease_result result = apply(s->state, first);
        assert_int_equal(result.rc, i == 0 ? LEASE_OK : LEASE_NO_NODE);
        parse(s, "node.txn", longest, &request);
        struct wire_buffer out = {.data = NULL};
        print_reply(s->gateway,
                    &(struct service_reply){.op = OP_NODE_TXN,
                                            .outcome = i == 0 ? SERVICE_DONE : SERVICE_REFUSED,
                                            .rc = result.rc,
                                            .txn_body = encode(&request.txn, parts, sizeof parts),
                                            .results = result.results},
                    (struct bytes)BYTES_LITERAL("1"), "ops", &out);
        wire_append(&out, "", 1);
        assert_non_null(
            strstr(out.data, i == 0 ? "\"results\":[{},{},{\"stat\"" : "then[2]: "));
        wire_buffer_free(&out);
    }
}

/* ------------------------------------------------------------------- writes */

/* ------------------------------------------------------------------ replies */

static void expect_reply(struct scene *s, const struct service_reply *reply, const char *word)
{
    struct wire_buffer out = {.data = NULL};
    print_reply(s->gateway, reply, (struct bytes)BYTES_LITERAL("1"), "ops", &out);
    wire_append(&out, "", 1);
    if (strstr(out.data, word) == NULL) {
        fail_msg("%s\n  lacks %s", out.data, word);
    }
    wire_buffer_free(&out);
}

static void refusals_name_the_limit(void **state)
{
    struct lease_quota quota = {.path = "d",
                                .path_size = 1,
                                .nodes = 7,
                                .bytes = LEASE_QUOTA_NONE,
                                .used_nodes = 7,
                                .used_bytes = 3};
    struct service_reply reply = {
        .op = OP_NODE_PUT, .outcome = SERVICE_REFUSED, .rc = LEASE_QUOTA, .quota = &quota};
    expect_reply(*state, &reply,
                 "\"message\":\"the quota of /ls/a/d is reached: 7 of 7 nodes are used\","
                 "\"data\":{\"code\":\"overloaded\"");
    expect_reply(*state, &reply,
                 "\"quota\":{\"name\":\"/ls/a/d\",\"nodes\":7,\"used_nodes\":7,"
                 "\"used_bytes\":3}");
    quota.principal = text("web");
    quota.bytes = 4;
    expect_reply(*state, &reply, "of web is reached: 7 of 7 nodes and 3 of 4 bytes are used");
    expect_reply(*state, &reply, "\"quota\":{\"principal\":\"web\",\"nodes\":7,\"bytes\":4,");
    reply.quota = NULL; /* Meanwhile there is room. */
    expect_reply(*state, &reply, "quota");

    reply = (struct service_reply){.op = OP_LOCK_ACQUIRE,
                                   .outcome = SERVICE_REFUSED,
                                   .rc = LEASE_OTHER_PLACES,
                                   .places = 3};
    expect_reply(*state, &reply, "the lock has 3 places");
    expect_reply(*state, &reply, "\"code\":\"conflict\"");
    expect_reply(*state, &reply, "\"places\":3,");
    reply.places = 0;
    expect_reply(*state, &reply, "in use without places");

    reply = (struct service_reply){
        .op = OP_NODE_TXN, .outcome = SERVICE_BAD_NAME, .refused_path = text("/ls/a//\"")};
    expect_reply(*state, &reply, "the name \\\"/ls/a//\\\"\\\" is not valid");
    char long_name[2000];
    memset(long_name, '\xc3', sizeof long_name); /* A part of it might not be UTF-8. */
    reply.refused_path = bytes_of(long_name, sizeof long_name);
    expect_reply(*state, &reply,
                 "\"a name of 2000 bytes is not valid: a path has at most 1024\"");
}

static void stat_shows_owner_quota_and_time(void **state)
{
    const struct lease_more more = {
        .owner = text("web"),
        .ttl_ms = 5000,
        .has_quota = true,
        .quota = {.path = "d", .path_size = 1, .nodes = 7, .bytes = LEASE_QUOTA_NONE},
        .has_owner_quota = true,
        .owner_quota = {.principal = text("web"), .nodes = LEASE_QUOTA_NONE, .bytes = 9},
    };
    const struct service_reply reply = {
        .op = OP_NODE_STAT, .stat = {.kind = LEASE_DIRECTORY}, .more_stat = &more};
    expect_reply(
        *state, &reply,
        "\"index\":[0,0],\"owner\":\"web\",\"owner_quota\":{\"principal\":\"web\",\"bytes\":9,"
        "\"used_nodes\":0,\"used_bytes\":0},\"ttl_ms\":5000,\"ttl_left_ms\":1,\"quota\":{\"name\":"
        "\"/ls/a/d\",\"nodes\":7,\"used_nodes\":0,\"used_bytes\":0}}");
}

static void overviews_have_quotas(void **state)
{
    const struct lease_quota of_directory = {.nodes = 7, .bytes = LEASE_QUOTA_NONE};
    const struct lease_quota of_principal = {
        .principal = text("web"), .nodes = LEASE_QUOTA_NONE, .bytes = 9};
    const struct bytes name = text("/ls/a/d");
    const struct wire_quota quotas[] = {service_wire_quota(&of_directory, name),
                                        service_wire_quota(&of_principal, name)};
    struct wire_overview overview = {.quotas = quotas, .quotas_count = 2};
    const struct service_reply reply = {.op = OP_CELL_OVERVIEW, .overview = &overview};
    expect_reply(*state, &reply,
                 "\"quotas\":[{\"name\":\"/ls/a/d\",\"nodes\":7,\"used_nodes\":0,"
                 "\"used_bytes\":0},{\"principal\":\"web\",\"bytes\":9,");
    overview.quotas_count = 0;
    expect_reply(*state, &reply, "\"masters\":[],\"awaited\"");
}

#define TEST(function) cmocka_unit_test_setup_teardown(function, make_scene, free_scene)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(results_have_what_the_operations_did),
        TEST(refusals_name_part_place_and_node),
        TEST(results_of_another_transaction_are_safe),
        TEST(refusals_name_the_limit),
        TEST(stat_shows_owner_quota_and_time),
        TEST(overviews_have_quotas),
    };
    return cmocka_run_group_tests_name("gateway_txn", tests, NULL, NULL);
}
