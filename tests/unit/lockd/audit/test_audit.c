/* SPDX-License-Identifier: Apache-2.0
 *
 * Which requests get a line in the audit log, and with what result.
 */
#include <stdlib.h>

/* Number of the next allocation of a text to fail, counted from now; 0: none. */
static int fail_after;

static void *failing_realloc(void *block, size_t size)
{
    return fail_after > 0 && --fail_after == 0 ? NULL : realloc(block, size);
}

#define realloc failing_realloc
#include "libclient/shared/wire/text.c"
#undef realloc

#include "lockd/audit/audit.h"
#include "tests/unit/lockd/audit/folder.h"

#include <sys/resource.h>

#define TEXT(text)                                                                             \
    {                                                                                          \
        .chars = (text), .size = sizeof(text) - 1                                               \
    }

enum { CLIENT = 7, TAG = 3 };

struct scene {
    struct folder *folder;
    struct config config;
    struct audit *audit;
};

static int make_scene(void **state)
{
    struct scene *s = calloc(1, sizeof *s);
    if (folder_make((void **)&s->folder) != 0) {
        return -1;
    }
    s->config = (struct config){.cell = "a", .replica = 1, .audit = {.max_mib = 100}};
    snprintf(s->config.audit.file, sizeof s->config.audit.file, "%s", s->folder->log);
    *state = s;
    return 0;
}

static int remove_scene(void **state)
{
    struct scene *s = *state;
    void *folder = s->folder;
    free(s);
    return folder_remove(&folder);
}

static void start(struct scene *s)
{
    char error[CONFIG_ERROR_MAX] = "";
    const struct address from = {.storage = {.ss_family = AF_UNIX}};
    s->audit = audit_new(&s->config, error);
    assert_string_equal(error, "");
    audit_connected(s->audit, CLIENT, &from);
}

/* The conditions that a parsed request has by default. */
static struct wire_request request_of(struct wire_request request)
{
    request.if_generation = request.if_generation == 0 ? LEASE_ANY : request.if_generation;
    request.if_instance = LEASE_ANY;
    request.mode = LEASE_EXCLUSIVE;
    return request;
}

static void ask(struct scene *s, uint64_t tag, struct wire_request request)
{
    request = request_of(request);
    audit_request(s->audit, CLIENT, tag, "root", &request);
}

static void answer(struct scene *s, uint64_t tag, struct wire_reply reply)
{
    audit_reply(s->audit, CLIENT, tag, &reply);
}

/* Ends the log.  The lines must be these, without time, replica, from and principal. */
static void assert_lines(struct scene *s, const char *expected)
{
    static const char head[] = "\"replica\":1,\"from\":\"local\",\"principal\":\"root\"";
    audit_free(s->audit);
    char *text = read_all(s->folder->log);
    char *found = calloc(1, strlen(text) + 1);
    char *rest = text;
    for (char *line; (line = strsep(&rest, "\n")) != NULL && *line != '\0';) {
        char *at = strstr(line, head);
        assert_non_null(at);
        strcat(found, at + sizeof head - 1);
        strcat(found, "\n");
    }
    assert_string_equal(found, expected);
    free(found);
    free(text);
}

static const struct wire_snapshot_piece piece = {.slot = 5}, later_piece = {.slot = 6};

/* Each exchange, and its line; the last field is for a log that has reads, too. */
static const struct {
    struct wire_request request;
    struct wire_reply reply;
    const char *line;
    const char *line_with_reads;
} exchanges[] = {
    {{.method = OP_NODE_PUT, .name = TEXT("/ls/a/f"), .content = TEXT("secret")},
     {.revision = 4},
     ",\"method\":\"node.put\",\"name\":\"/ls/a/f\",\"result\":\"ok\",\"revision\":4}\n",
     NULL},
    {{.method = OP_NODE_PUT, .name = TEXT("/ls/a/f"), .if_generation = 3},
     {.error = WIRE_CONFLICT, .revision = 4},
     ",\"method\":\"node.put\",\"name\":\"/ls/a/f\",\"result\":\"conflict\","
     "\"if_generation\":3}\n",
     NULL},
    {{.method = OP_NODE_GET, .name = TEXT("/ls/a/f")},
     {.error = WIRE_OK},
     "",
     ",\"method\":\"node.get\",\"name\":\"/ls/a/f\",\"result\":\"ok\"}\n"},
    {{.method = OP_NODE_GET, .name = TEXT("/ls/a/f")},
     {.error = WIRE_DENIED},
     ",\"method\":\"node.get\",\"name\":\"/ls/a/f\",\"result\":\"denied\"}\n",
     NULL},
    {{.method = OP_SESSION_OPEN, .label = TEXT("label")},
     {.session = 9, .secret = TEXT("secret")},
     ",\"method\":\"session.open\",\"result\":\"ok\",\"session\":\"0000000000000009\"}\n",
     NULL},
    {{.method = OP_SESSION_KEEPALIVE, .has_session = true, .session = 9},
     {.error = WIRE_OK},
     "",
     NULL},
    {{.method = OP_SESSION_KEEPALIVE, .has_session = true, .session = 9},
     {.error = WIRE_SESSION_EXPIRED},
     "",
     NULL},
    {{.method = OP_SESSION_KEEPALIVE, .has_session = true, .session = 9},
     {.error = WIRE_DENIED},
     ",\"method\":\"session.keepalive\",\"result\":\"denied\","
     "\"session\":\"0000000000000009\"}\n",
     NULL},
    {{.method = OP_LOCK_ACQUIRE, .name = TEXT("/ls/a/l"), .has_session = true, .session = 9},
     {.token = 12, .revision = 12},
     ",\"method\":\"lock.acquire\",\"name\":\"/ls/a/l\",\"result\":\"ok\","
     "\"session\":\"0000000000000009\",\"mode\":\"exclusive\",\"token\":12}\n",
     NULL},
    {{.method = OP_CELL_STATUS}, {.error = WIRE_OK}, "", NULL},
    {{.method = OP_CELL_OVERVIEW},
     {.error = WIRE_OK},
     "",
     ",\"method\":\"cell.overview\",\"result\":\"ok\"}\n"},
    {{.method = OP_WATCH_REMOVE}, {.error = WIRE_OK}, "", NULL},
    {{.method = OP_MEMBER_REMOVE, .replica = 2},
     {.members_number = 3},
     ",\"method\":\"member.remove\",\"result\":\"ok\",\"member\":2}\n",
     NULL},
    /* A backup has one line, however many pieces it has. */
    {{.method = OP_CELL_BACKUP},
     {.piece = &piece},
     ",\"method\":\"cell.backup\",\"result\":\"ok\"}\n",
     NULL},
    {{.method = OP_CELL_BACKUP}, {.piece = &piece}, "", NULL},
    {{.method = OP_CELL_BACKUP},
     {.piece = &later_piece},
     ",\"method\":\"cell.backup\",\"result\":\"ok\"}\n",
     NULL},
};

enum { EXCHANGES = sizeof exchanges / sizeof exchanges[0] };

static void each_request_has_its_line(void **state)
{
    struct scene *s = *state;
    for (unsigned reads = 0; reads < 2; reads++) {
        char expected[4096] = "";
        s->config.audit.reads = reads != 0;
        start(s);
        for (size_t i = 0; i < EXCHANGES; i++) {
            struct wire_reply reply = exchanges[i].reply;
            reply.method = exchanges[i].request.method;
            ask(s, TAG, exchanges[i].request);
            answer(s, TAG, reply);
            strcat(expected, reads != 0 && exchanges[i].line_with_reads != NULL
                                 ? exchanges[i].line_with_reads
                                 : exchanges[i].line);
        }
        audit_disconnected(s->audit, CLIENT); /* No request is left. */
        assert_lines(s, expected);
        assert_int_equal(unlink(s->folder->log), 0);
    }
}

static const struct lease_condition conditions[] = {
    {.test = LEASE_IF_EXISTS, .path = TEXT("/ls/a/seen")},
    {.test = LEASE_IF_HELD, .guard = {.path = TEXT("/ls/a/l"), .mode = LEASE_SHARED, .token = 4}},
};
static const struct wire_request then_operations[] = {
    {.method = OP_NODE_PUT,
     .name = TEXT("/ls/local/f"),
     .content = TEXT("secret"),
     .if_generation = 3,
     .if_instance = LEASE_ANY},
    {.method = OP_NODE_GET,
     .name = TEXT("/ls/a/read"),
     .if_generation = LEASE_ANY,
     .if_instance = LEASE_ANY},
    {.method = OP_NODE_CREATE,
     .name = TEXT("/ls/a/q/"),
     .if_generation = LEASE_ANY,
     .if_instance = LEASE_ANY},
};
static const struct wire_request else_operations[] = {
    {.method = OP_NODE_SET_ACL,
     .name = TEXT("/ls/a/other"),
     .acl = {TEXT("ops")},
     .if_generation = LEASE_ANY,
     .if_instance = LEASE_ANY},
};
static const struct wire_result results[3] = {
    {.has_stat = true}, {.has_stat = true}, {.name = TEXT("/ls/a/q/0000000000000009")}};

#define TXN_LINE(rest) ",\"method\":\"node.txn\"," rest "}\n"
#define PUT_LINE(result)                                                                       \
    TXN_LINE("\"name\":\"/ls/a/f\"," result                                                    \
             "\"if_generation\":3,\"part\":\"then\",\"place\":0,\"op\":\"put\"")
#define ACL_LINE(result)                                                                       \
    TXN_LINE("\"name\":\"/ls/a/other\"," result                                                \
             "\"part\":\"else\",\"place\":0,\"op\":\"set_acl\",\"read\":\"ops\"")

/* Replies to the same transaction, and its lines. */
static const struct {
    struct wire_reply reply;
    const char *lines;
    const char *lines_with_reads; /* NULL: the same. */
} transactions[] = {
    {{.succeeded = true, .revision = 9, .results = results, .results_count = 3},
     PUT_LINE("\"result\":\"ok\",\"revision\":9,")
         TXN_LINE("\"name\":\"/ls/a/q/0000000000000009\",\"result\":\"ok\",\"revision\":9,"
                  "\"part\":\"then\",\"place\":2,\"op\":\"create\""),
     TXN_LINE(
         "\"name\":\"/ls/a/seen\",\"result\":\"ok\",\"revision\":9,\"part\":\"if\","
         "\"place\":0") TXN_LINE("\"result\":\"ok\",\"revision\":9,\"part\":\"if\",\"place\":1,"
                                 "\"if_held\":\"/ls/a/l:shared:4\"")
         PUT_LINE("\"result\":\"ok\",\"revision\":9,")
             TXN_LINE("\"name\":\"/ls/a/read\",\"result\":\"ok\",\"revision\":9,"
                      "\"part\":\"then\",\"place\":1,\"op\":\"get\"")
                 TXN_LINE("\"name\":\"/ls/a/q/0000000000000009\",\"result\":\"ok\","
                          "\"revision\":9,\"part\":\"then\",\"place\":2,\"op\":\"create\"")},
    /* The part that was refused, even if it only reads. */
    {{.error = WIRE_DENIED, .refused_part = TEXT("if")},
     TXN_LINE("\"name\":\"/ls/a/seen\",\"result\":\"denied\",\"part\":\"if\",\"place\":0"),
     NULL},
    {{.error = WIRE_CONFLICT, .refused_part = TEXT("then")},
     PUT_LINE("\"result\":\"conflict\","),
     NULL},
    /* All that it might have written. */
    {{.error = WIRE_UNKNOWN_OUTCOME},
     PUT_LINE("\"result\":\"unknown_outcome\",") TXN_LINE(
         "\"name\":\"/ls/a/q/\",\"result\":\"unknown_outcome\",\"part\":\"then\",\"place\":2,"
         "\"op\":\"create\"") ACL_LINE("\"result\":\"unknown_outcome\","),
     NULL},
};

static void each_operation_of_a_transaction_has_its_line(void **state)
{
    struct scene *s = *state;
    const struct wire_request request = {.method = OP_NODE_TXN,
                                         .txn.conditions = conditions,
                                         .txn.conditions_count = 2,
                                         .txn.then = then_operations,
                                         .txn.then_count = 3,
                                         .txn.otherwise = else_operations,
                                         .txn.otherwise_count = 1};
    for (unsigned reads = 0; reads < 2; reads++) {
        s->config.audit.reads = reads != 0;
        for (size_t i = 0; i < sizeof transactions / sizeof transactions[0]; i++) {
            struct wire_reply reply = transactions[i].reply;
            reply.method = OP_NODE_TXN;
            start(s);
            ask(s, TAG, request);
            answer(s, TAG, reply);
            audit_disconnected(s->audit, CLIENT);
            assert_lines(s, reads != 0 && transactions[i].lines_with_reads != NULL
                                ? transactions[i].lines_with_reads
                                : transactions[i].lines);
            assert_int_equal(unlink(s->folder->log), 0);
        }
    }
}

/* One that only reads has a line of its own, because it is a command. */
static void a_transaction_without_writes_has_a_line(void **state)
{
    struct scene *s = *state;
    start(s);
    ask(s, 1,
        (struct wire_request){
            .method = OP_NODE_TXN, .txn.then = then_operations + 1, .txn.then_count = 1});
    answer(s, 1, (struct wire_reply){.method = OP_NODE_TXN, .succeeded = true, .revision = 9});
    ask(s, 2,
        (struct wire_request){
            .method = OP_NODE_TXN, .txn.otherwise = else_operations, .txn.otherwise_count = 1});
    audit_disconnected(s->audit, CLIENT);
    assert_lines(s, TXN_LINE("\"result\":\"ok\",\"revision\":9")
                        ACL_LINE("\"result\":\"disconnected\","));
}

/* Half a member would make the line invalid. */
static void without_memory_a_line_has_no_details(void **state)
{
    struct scene *s = *state;
    char name[1000];
    memset(name, '\x01', sizeof name);
    const struct wire_request delete = {
        .method = OP_NODE_DELETE,
        .name = TEXT("/ls/a/f"),
        .if_generation = LEASE_ANY,
        .if_instance = LEASE_ANY,
        .guard = {.path = {.chars = name, .size = sizeof name}},
    };
    start(s);
    fail_after = 2;
    ask(s, 1, delete);
    answer(s, 1, (struct wire_reply){.method = OP_NODE_DELETE, .revision = 4});
    fail_after = 1;
    ask(s, 2,
        (struct wire_request){.method = OP_NODE_TXN, .txn.then = &delete, .txn.then_count = 1});
    assert_int_equal(fail_after, 0);
    answer(s, 2, (struct wire_reply){.method = OP_NODE_TXN, .succeeded = true, .revision = 5});
    assert_lines(s, ",\"method\":\"node.delete\",\"name\":\"/ls/a/f\",\"result\":\"ok\","
                    "\"revision\":4}\n" TXN_LINE("\"result\":\"ok\",\"revision\":5"));
}

static void each_watched_name_has_its_line(void **state)
{
    struct scene *s = *state;
    static const struct wire_watch watches[] = {
        {.watch = 1, .name = TEXT("/ls/a/x"), .scope = WIRE_SCOPE_NODE},
        {.watch = 2, .name = TEXT("/ls/local"), .scope = WIRE_SCOPE_SUBTREE},
    };
    const struct wire_request request = {
        .method = OP_WATCH_ADD, .watches = watches, .watches_count = 2};
    start(s);
    ask(s, 1, request);
    ask(s, 2, request);
    answer(s, 2, (struct wire_reply){.method = OP_WATCH_ADD, .error = WIRE_DENIED});
    answer(s, 1, (struct wire_reply){.method = OP_WATCH_ADD});
    assert_lines(s, ",\"method\":\"watch.add\",\"name\":\"/ls/a/x\",\"result\":\"denied\","
                    "\"scope\":\"node\"}\n"
                    ",\"method\":\"watch.add\",\"name\":\"/ls/a\",\"result\":\"denied\","
                    "\"scope\":\"subtree\"}\n");
}

static void a_client_that_leaves_has_unanswered_commands(void **state)
{
    struct scene *s = *state;
    s->config.audit.reads = true;
    start(s);
    ask(s, 1, (struct wire_request){.method = OP_NODE_DELETE, .name = TEXT("/ls/a/f")});
    ask(s, 2, (struct wire_request){.method = OP_NODE_GET, .name = TEXT("/ls/a/f")});
    ask(s, 3, (struct wire_request){.method = OP_CELL_TRANSFER, .replica = 2});
    audit_disconnected(s->audit, CLIENT);
    audit_disconnected(s->audit, CLIENT);
    answer(s, 1, (struct wire_reply){.method = OP_NODE_DELETE}); /* It was on its way. */
    assert_lines(s, ",\"method\":\"node.delete\",\"name\":\"/ls/a/f\","
                    "\"result\":\"disconnected\"}\n"
                    ",\"method\":\"cell.transfer\",\"result\":\"disconnected\",\"to\":2}\n");
}

/* A client may identify itself while requests are outstanding. */
static void each_request_has_its_own_principal(void **state)
{
    struct scene *s = *state;
    static const char *const principals[] = {"one", "", "two"};
    const struct wire_request request =
        request_of((struct wire_request){.method = OP_NODE_PUT});
    start(s);
    for (uint64_t tag = 1; tag <= 3; tag++) {
        audit_request(s->audit, CLIENT, tag, principals[tag - 1], &request);
    }
    for (uint64_t tag = 1; tag <= 3; tag++) {
        answer(s, tag, (struct wire_reply){.method = OP_NODE_PUT, .revision = tag});
    }
    audit_free(s->audit);
    char *text = read_all(s->folder->log);
    const char *at = strstr(text, "\"principal\":\"one\",\"method\":\"node.put\",\"result\":"
                                  "\"ok\",\"revision\":1}\n");
    assert_non_null(at);
    at = strstr(
        at, "\"from\":\"local\",\"method\":\"node.put\",\"result\":\"ok\",\"revision\":2}\n");
    assert_non_null(at);
    assert_non_null(strstr(at, "\"principal\":\"two\",\"method\":\"node.put\",\"result\":"
                               "\"ok\",\"revision\":3}\n"));
    free(text);
}

static void a_refused_line_is_logged(void **state)
{
    struct scene *s = *state;
    start(s);
    audit_refused(s->audit, CLIENT, "root", OP_NONE, WIRE_PARSE_ERROR);
    audit_refused(s->audit, CLIENT, "root", OP_NODE_PUT, WIRE_INVALID_PARAMS);
    audit_refused(s->audit, CLIENT, "root", OP_SESSION_KEEPALIVE, WIRE_OVERLOADED);
    audit_refused(s->audit, CLIENT + 1, "root", OP_NODE_PUT, WIRE_INVALID_PARAMS);
    assert_lines(s, ",\"result\":\"parse_error\"}\n"
                    ",\"method\":\"node.put\",\"result\":\"invalid_params\"}\n");
}

/* Makes `count` requests with long lines. */
static void make_long_lines(struct scene *s, unsigned count)
{
    char name[2000];
    memset(name, '\x01', sizeof name);
    for (unsigned i = 0; i < count; i++) {
        ask(s, TAG,
            (struct wire_request){.method = OP_NODE_PUT,
                                  .name = {.chars = name, .size = sizeof name}});
        answer(s, TAG, (struct wire_reply){.method = OP_NODE_PUT, .error = WIRE_BAD_NAME});
    }
    audit_flush(s->audit);
}

static void limit_files(rlim_t bytes)
{
    struct rlimit limit;
    assert_int_equal(getrlimit(RLIMIT_FSIZE, &limit), 0);
    limit.rlim_cur = bytes;
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &limit), 0);
}

static void await_problem(struct scene *s, const char *expected)
{
    char problem[AUDIT_PROBLEM_MAX] = "";
    for (unsigned i = 0; i < 10000; i++) {
        const bool troubled = audit_problem(s->audit, problem);
        if (troubled == (expected != NULL) &&
            (expected == NULL || strstr(problem, expected) != NULL)) {
            return;
        }
        usleep(1000);
    }
    fail_msg("\"%s\" instead of \"%s\"", problem, expected);
}

/* Adds up how many lines there are, and how many are reported as missing. */
static unsigned long count_lines(const char *path)
{
    unsigned long count = 0;
    char *text = read_all(path);
    for (const char *at = text; (at = strchr(at, '\n')) != NULL; at++) {
        count++;
    }
    for (const char *at = text; (at = strstr(at, "\"dropped\":")) != NULL; at++) {
        count += strtoul(at + strlen("\"dropped\":"), NULL, 10);
    }
    free(text);
    return count;
}

static void dropped_lines_are_counted(void **state)
{
    enum { LINES = 6000, MORE = 10 }; /* Of 6.6 KB: more than the writer's two buffers hold. */
    struct scene *s = *state;
    start(s);
    limit_files(100);
    make_long_lines(s, 1);
    await_problem(s, "File too large; 0 lines are lost");
    make_long_lines(s, LINES);
    await_problem(s, "File too large; 3");
    limit_files(RLIM_INFINITY);
    await_problem(s, NULL);
    make_long_lines(s, MORE);
    audit_free(s->audit);
    assert_int_equal(count_lines(s->folder->log), 1 + LINES + MORE);
}

static void outstanding_requests_are_limited(void **state)
{
    /* The last ones have small names, and take what the others leave. */
    enum { NAME = 1000, LARGE = AUDIT_OUTSTANDING_MAX / NAME, GETS = LARGE + 20 };
    static const char name[NAME];
    struct scene *s = *state;
    start(s);
    for (uint64_t tag = 1; tag <= GETS; tag++) {
        const struct bytes text = {.chars = name, .size = tag <= LARGE ? NAME : 1};
        ask(s, tag, (struct wire_request){.method = OP_NODE_GET, .name = text});
    }
    for (unsigned i = 0; i < 2; i++) {
        ask(s, GETS + 1, (struct wire_request){.method = OP_NODE_PUT, .name = TEXT("/ls/a/f")});
        answer(s, GETS + 1, (struct wire_reply){.method = OP_NODE_PUT});
        for (uint64_t tag = 1; tag <= GETS; tag++) {
            answer(s, tag, (struct wire_reply){.method = OP_NODE_GET});
        }
    }
    assert_lines(s, ",\"method\":\"node.put\",\"name\":\"/ls/a/f\",\"result\":\"ok\","
                    "\"dropped\":1}\n");
}

static void nothing_happens_without_a_log(void **state)
{
    struct scene *s = *state;
    char text[CONFIG_ERROR_MAX] = "";
    s->audit = NULL;
    ask(s, 1, (struct wire_request){.method = OP_NODE_DELETE, .name = TEXT("/ls/a/f")});
    answer(s, 1, (struct wire_reply){.method = OP_NODE_DELETE});
    audit_disconnected(s->audit, CLIENT);
    audit_flush(s->audit);
    audit_reopen(s->audit);
    assert_false(audit_problem(s->audit, text));
    audit_free(s->audit);
    s->config.audit.file[0] = '\0';
    assert_true(audit_check(&s->config, text));
    snprintf(s->config.audit.file, sizeof s->config.audit.file, "/nowhere/log");
    assert_false(audit_check(&s->config, text));
    assert_non_null(strstr(text, "the audit log can't be opened: "));
    assert_non_null(strstr(text, "No such file or directory (/nowhere/log)"));
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, make_scene, remove_scene)

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(each_request_has_its_line),
        CASE(each_operation_of_a_transaction_has_its_line),
        CASE(a_transaction_without_writes_has_a_line),
        CASE(without_memory_a_line_has_no_details),
        CASE(each_watched_name_has_its_line),
        CASE(a_client_that_leaves_has_unanswered_commands),
        CASE(each_request_has_its_own_principal),
        CASE(a_refused_line_is_logged),
        CASE(dropped_lines_are_counted),
        CASE(outstanding_requests_are_limited),
        CASE(nothing_happens_without_a_log),
    };
    return cmocka_run_group_tests_name("audit", tests, NULL, NULL);
}
