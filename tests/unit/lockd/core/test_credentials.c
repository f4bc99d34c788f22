/* SPDX-License-Identifier: Apache-2.0
 *
 * Credentials: which principal they stand for, and when that ends.
 */
#include "tests/unit/lockd/core/requests.h"

#define ID UINT64_C(0x1f00c4e2a9b8d7c6)
#define NAME "/ls/test/acl/credentials/1f00c4e2a9b8d7c6"
#define HASH "0102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1fff"

static const struct service_credential good = {
    .id = ID,
    .hash = {1,  2,  3,  4,  5,  6,  7,  8,  9,  10, 11, 12, 13, 14, 15, 16,
             17, 18, 19, 20, 21, 22, 23, 24, 25, 26, 27, 28, 29, 30, 31, 255},
};

static uint64_t last_tag;

static struct wire_request by_root(enum operation op, const char *name)
{
    struct wire_request request = request_of(op, ++last_tag, /* session= */ 0);
    request.caller.principal = bytes_of(LEASE_ROOT, strlen(LEASE_ROOT));
    request.name = bytes_of(name, strlen(name));
    return request;
}

static void do_it(struct cell *cell, const struct wire_request *request)
{
    submit(cell, 0, request);
    settle(cell);
    assert_int_equal(outcome_of(cell, request->caller.tag), SERVICE_DONE);
}

static void put(struct cell *cell, const char *name, const char *content)
{
    struct wire_request request = by_root(OP_NODE_PUT, name);
    request.content = bytes_of(content, strlen(content));
    do_it(cell, &request);
}

static void make_directory(struct cell *cell, const char *name)
{
    struct wire_request request = by_root(OP_NODE_CREATE, name);
    request.kind = LEASE_DIRECTORY;
    do_it(cell, &request);
}

static void protect(struct cell *cell, const char *name, const char *write, const char *change)
{
    struct wire_request request = by_root(OP_NODE_SET_ACL, name);
    request.acl[LEASE_WRITE] = bytes_of(write, strlen(write));
    request.acl[LEASE_CHANGE] = bytes_of(change, strlen(change));
    do_it(cell, &request);
}

static struct cell *start(uint32_t replicas)
{
    struct cell *cell = cell_start(replicas);
    last_tag = 0;
    assert_int_equal(await_master(cell), 0);
    make_directory(cell, "/ls/test/acl");
    put(cell, "/ls/test/acl/admins", "admin");
    put(cell, "/ls/test/acl/others", "other");
    make_directory(cell, "/ls/test/acl/credentials");
    return cell;
}

/* The principal, or "refused", or "elsewhere" if another replica must be asked. */
static const char *who(const struct cell *cell, uint32_t index,
                       const struct service_credential *credential)
{
    static char text[LEASE_PRINCIPAL_MAX + 1];
    struct service_reply reply;
    service_identify(cell->replica[index].s, credential, &reply);
    if (reply.outcome == SERVICE_NOT_MASTER) {
        return "elsewhere";
    }
    if (reply.outcome == SERVICE_REFUSED) {
        assert_true(reply.rc == LEASE_DENIED && reply.detail != NULL);
        return "refused";
    }
    memcpy(text, reply.principal.data, reply.principal.size);
    text[reply.principal.size] = '\0';
    return text;
}

static void only_protected_files_count(void **state)
{
    (void)state;
    struct cell *cell = start(1);
    struct service_credential wrong = good;
    wrong.hash[31] ^= 1;
    assert_string_equal(who(cell, 0, &good), "refused");
    put(cell, NAME, "web sha256:" HASH);
    assert_string_equal(who(cell, 0, &good), "refused");
    protect(cell, NAME, "admins", "others");
    assert_string_equal(who(cell, 0, &good), "refused");
    protect(cell, NAME, "admins", "admins");
    assert_string_equal(who(cell, 0, &good), "web");
    assert_string_equal(who(cell, 0, &wrong), "refused");
    wrong = good;
    wrong.id++;
    assert_string_equal(who(cell, 0, &wrong), "refused");
    protect(cell, NAME, "", "");
    assert_string_equal(who(cell, 0, &good), "refused");
    cell_free(cell);
}

static void contents(void **state)
{
    (void)state;
    static const struct {
        const char *content;
        const char *principal; /* NULL: refused. */
    } cases[] = {
        {"web sha256:" HASH, "web"},
        {"web sha256:" HASH "\nanything", "web"},
        {"web sha256:" HASH "\r\n", NULL},
        {"a@b.example/c~! sha256:" HASH, "a@b.example/c~!"},
        {"root sha256:" HASH, NULL},
        {"* sha256:" HASH, NULL},
        {"two words sha256:" HASH, NULL},
        {" sha256:" HASH, NULL},
        {"sha256:" HASH, NULL},
        {"web sha256:" HASH "00", NULL},
        {"web " HASH, NULL},
        {"", NULL},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct bytes principal;
        uint8_t hash[SERVICE_CREDENTIAL_HASH];
        const bool parsed = service_credential_parse(
            bytes_of(cases[i].content, strlen(cases[i].content)), &principal, hash);
        if (parsed != (cases[i].principal != NULL)) {
            fail_msg("%s", cases[i].content);
        }
        if (parsed) {
            assert_true(bytes_equal(
                principal, bytes_of(cases[i].principal, strlen(cases[i].principal))));
            assert_memory_equal(hash, good.hash, sizeof hash);
        }
    }
}

/* ------------------------------------------------------------------- revocation */

static uint64_t revoked[2 * SERVICE_REVOKED_MAX];
static uint32_t revoked_count;

static void collect(void *context, uint32_t index, const struct service_output *output)
{
    (void)context;
    (void)index;
    for (uint32_t i = 0; i < output->revoked_count && i < SERVICE_REVOKED_MAX; i++) {
        revoked[revoked_count++] = output->revoked[i];
    }
}

static void changes_are_reported(void **state)
{
    (void)state;
    struct cell *cell = start(1);
    cell->look = collect;
    revoked_count = 0;
    put(cell, NAME, "web sha256:" HASH);
    put(cell, "/ls/test/acl/credentials/other", "");
    put(cell, "/ls/test/acl/credentials/other", "x");
    put(cell, "/ls/test/acl/admins", "x");
    assert_int_equal(revoked_count, 0); /* A new credential concerns nobody. */
    protect(cell, NAME, "admins", "admins");
    put(cell, NAME, "db sha256:" HASH);
    const struct wire_request request = by_root(OP_NODE_DELETE, NAME);
    do_it(cell, &request);
    assert_int_equal(revoked_count, 3);
    for (uint32_t i = 0; i < revoked_count; i++) {
        assert_true(revoked[i] == ID);
    }
    assert_string_equal(who(cell, 0, &good), "refused");
    cell_free(cell);
}

/* Else each of them would read all events of the last change, of which there may be thousands. */
static void commands_that_change_nothing_report_nothing(void **state)
{
    (void)state;
    struct cell *cell = start(1);
    put(cell, NAME, "web sha256:" HASH);
    put(cell, NAME, "db sha256:" HASH);
    cell->look = collect;
    revoked_count = 0;
    open_session(cell, 0, ++last_tag, /* session= */ 1);
    pass(cell, 2 * LEASE);
    assert_false(session_exists(cell, 0, 1));
    assert_int_equal(revoked_count, 0);
    cell_free(cell);
}

/* A follower that has not received a new credential can't say that there is none. */
static void a_follower_refuses_nobody(void **state)
{
    (void)state;
    struct cell *cell = start(3);
    assert_string_equal(who(cell, 0, &good), "refused");
    assert_string_equal(who(cell, 1, &good), "elsewhere");
    put(cell, NAME, "web sha256:" HASH);
    protect(cell, NAME, "admins", "admins");
    pass(cell, 1000);
    assert_string_equal(who(cell, 1, &good), "web");
    cell_free(cell);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_protected_files_count),
        cmocka_unit_test(contents),
        cmocka_unit_test(changes_are_reported),
        cmocka_unit_test(commands_that_change_nothing_report_nothing),
        cmocka_unit_test(a_follower_refuses_nobody),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
