/* SPDX-License-Identifier: Apache-2.0
 *
 * test_environment.c -- the option `environment`: variables and plain names.
 */
#include "tests/unit/libclient/driver/server.h"

#define OPTIONS(...)                                                                           \
    (&(struct lockd_client_options){.size = sizeof(struct lockd_client_options), __VA_ARGS__})
#define KEY "-----BEGIN PRIVATE KEY-----\nMC4CAQAwBQYDK2VwBCIEI"

static int clear_variables(void **state)
{
    static const char *const names[] = {"LOCKD_ENDPOINTS", "LOCKD_CA", "LOCKD_CERT", "LOCKD_KEY",
                                        "LOCKD_TLS_NAME", "LOCKD_CREDENTIAL_FILE"};
    (void)state;
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        assert_int_equal(unsetenv(names[i]), 0);
    }
    return 0;
}

/* `beginning` NULL: the options are valid. */
static void assert_verdict(const struct lockd_client_options *options, const char *beginning)
{
    struct lockd_client *client = NULL;
    const enum lockd_rc rc = lockd_client_new(options, &client);
    lockd_client_free(client);
    assert_int_equal(rc, beginning == NULL ? LOCKD_OK : LOCKD_E_INVALID);
    if (beginning != NULL && (strncmp(lockd_invalid_reason(), beginning, strlen(beginning)) != 0 ||
                              strstr(lockd_invalid_reason(), "MC4C") != NULL)) {
        fail_msg("\"%s\" instead of \"%s...\"", lockd_invalid_reason(), beginning);
    }
}

static void test_a_bad_variable_is_named(void **state)
{
    static const struct {
        const char *variable, *value, *reason;
    } rows[] = {
        {"LOCKD_ENDPOINTS", "a,b:x", "LOCKD_ENDPOINTS: endpoint 2: the port"},
        {"LOCKD_ENDPOINTS", " ", "LOCKD_ENDPOINTS: the endpoints: there is none"},
        {"LOCKD_CA", "/nonexistent", "LOCKD_CA: /nonexistent: No such file"},
        {"LOCKD_CA", KEY, "LOCKD_CA: (not shown"},
        {"LOCKD_CERT", "c.pem", "LOCKD_CERT: cert, key and"},
        {"LOCKD_KEY", KEY, "LOCKD_KEY: cert, key and"},
        {"LOCKD_TLS_NAME", "x", "LOCKD_TLS_NAME: cert, key and"},
        {"LOCKD_CREDENTIAL_FILE", "c", "LOCKD_CREDENTIAL_FILE: a credential is only sent"},
    };
    char text[INVALID_REASON_MAX];
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        clear_variables(state);
        assert_int_equal(setenv(rows[i].variable, rows[i].value, /* overwrite= */ 1), 0);
        assert_verdict(OPTIONS(.environment = true), rows[i].reason);
        lockd_client_check(OPTIONS(.environment = true), text, sizeof text);
        assert_string_equal(text, lockd_invalid_reason());
        assert_verdict(OPTIONS(.environment = false), NULL);
        assert_int_equal(setenv(rows[i].variable, "", /* overwrite= */ 1), 0);
        assert_verdict(OPTIONS(.environment = true), NULL);
    }
}

static void test_a_member_overrides_its_variable(void **state)
{
    (void)state;
    assert_int_equal(setenv("LOCKD_ENDPOINTS", "a:x", /* overwrite= */ 1), 0);
    assert_verdict(OPTIONS(.environment = true, .endpoints = "a"), NULL);
    assert_verdict(OPTIONS(.environment = true, .endpoints = ""), "LOCKD_ENDPOINTS: ");
    assert_verdict(OPTIONS(.environment = true, .endpoints = "b:y"), "options->endpoints: ");
    assert_verdict(OPTIONS(.environment = true, .endpoints = "a", .ca = "c", .key = KEY),
                   "options->key: (not shown");
    assert_verdict(OPTIONS(.environment = true, .endpoints = "unix:/s", .credential = KEY),
                   "options->credential: the credential file: No such");
}

/* The option lies beyond the structure of earlier releases. */
static void test_an_old_program_reads_no_variable(void **state)
{
    (void)state;
    struct lockd_client_options *options = OPTIONS(.environment = true);
    options->size = offsetof(struct lockd_client_options, credential) + sizeof(const char *);
    assert_int_equal(setenv("LOCKD_ENDPOINTS", "a:x", /* overwrite= */ 1), 0);
    assert_verdict(options, NULL);
}

static void test_plain_names(void **state)
{
    (void)state;
    static const struct {
        const char *given, *full, *as_prefix;
    } rows[] = {
        {"a/b", "/ls/local/a/b", "/ls/local/a/b"},
        {"a/", "/ls/local/a", "/ls/local/a/"},
        {"", "/ls/local", "/ls/local/"},
        {"/", "/ls/local", "/ls/local/"},
        {"/ls/prod/a/", "/ls/prod/a", "/ls/prod/a/"},
        {"/a", "/a", "/a"},
    };
    const struct lockd_client plain = {.plain_names = true}, strict = {.plain_names = false};
    struct client_name full;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct bytes given = client_text(rows[i].given);
        assert_string_equal(client_full_name(&plain, rows[i].given, &full), rows[i].full);
        assert_string_equal(client_full_text(&plain, given, /* is_prefix= */ true, &full).chars,
                            rows[i].as_prefix);
        assert_ptr_equal(client_full_name(&strict, rows[i].given, &full), rows[i].given);
    }
    assert_null(client_full_name(&plain, NULL, &full));
    char name[2 * CLIENT_PATH_MAX] = "";
    for (size_t size = 1; size < sizeof name; size++) {
        name[size - 1] = 'x';
        const char *result = client_full_name(&plain, name, &full);
        assert_true(result == name ? size > CLIENT_PATH_MAX
                                   : strlen(result) == strlen("/ls/local/") + size);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_bad_variable_is_named),
        cmocka_unit_test_setup(test_a_member_overrides_its_variable, clear_variables),
        cmocka_unit_test_setup(test_an_old_program_reads_no_variable, clear_variables),
        cmocka_unit_test(test_plain_names),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
