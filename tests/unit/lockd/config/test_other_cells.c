/* SPDX-License-Identifier: Apache-2.0
 *
 * test_other_cells.c -- the field `other_cells`.
 */
#include "lockd/config/config.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#define PORT_TLS "\"tls\": {\"cert\": \"c\", \"key\": \"k\"}"
#define PORT_CA "\"tls\": {\"cert\": \"c\", \"key\": \"k\", \"ca\": \"a\"}"

static struct config config;
static char error[CONFIG_ERROR_MAX];

static bool parse(const char *fields)
{
    char text[1024];
    snprintf(text, sizeof text,
             "{\"cell\": \"a\", \"replica\": 1, \"data_dir\": \"/d\", "
             "\"peers\": {\"1\": \"127.0.0.1:7501\"},\n%s}",
             fields);
    return config_parse("f.json", text, strlen(text), &config, error);
}

static void all_members_are_read(void **state)
{
    (void)state;
    const struct config_other_cells *cells = &config.other_cells;
    assert_true(parse(PORT_CA));
    assert_false(cells->has_tls);
    assert_string_equal(cells->credential, "");

    assert_true(parse(PORT_CA ", \"other_cells\": {\"credential\": \"f\"}"));
    assert_false(cells->has_tls);
    assert_string_equal(cells->credential, "f");

    assert_true(parse(PORT_CA ", \"other_cells\": {\"tls\": false}"));
    assert_true(cells->has_tls && !cells->tls.on);

    assert_true(parse("\"other_cells\": {\"tls\": {\"ca\": \"a\"}, \"tls_name\": \"n\"}"));
    assert_true(cells->has_tls && cells->tls.on);
    assert_string_equal(cells->tls.ca, "a");
    assert_string_equal(cells->tls.cert, "");
    assert_string_equal(cells->tls_name, "n");
}

static void errors_name_the_member(void **state)
{
    (void)state;
    static const char *const rows[][2] = {
        {"\"other_cells\": true", "\"other_cells\" must be how to connect"},
        {"\"other_cells\": {\"ca\": \"a\"}", "are \"tls\", \"tls_name\" and \"credential\""},
        {"\"other_cells\": {\"tls\": true}", "\"tls\" in \"other_cells\" must be false, or"},
        {"\"other_cells\": {\"tls\": {}}", "must have \"ca\""},
        {"\"other_cells\": {\"tls\": {\"ca\": 1}}",
         "\"ca\" in \"other_cells\" must be the path"},
        {"\"other_cells\": {\"tls\": {\"ca\": \"a\", \"key\": \"k\"}}", "or neither"},
        {"\"other_cells\": {\"credential\": \"\"}", "must be the path of a credential"},
        {"\"other_cells\": {\"tls_name\": \"n\"}", "\"tls_name\" is only used with TLS"},
        {PORT_TLS ", \"other_cells\": {\"credential\": \"f\"}", "only used with TLS"},
        {PORT_CA ", \"other_cells\": {\"credential\": \"f\", \"tls\": false}",
         "only used with"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        if (parse(rows[i][0]) || strstr(error, rows[i][1]) == NULL ||
            strstr(error, "f.json:2:") == NULL) {
            fail_msg("%s: %s", rows[i][0], error);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(all_members_are_read),
        cmocka_unit_test(errors_name_the_member),
    };
    return cmocka_run_group_tests_name("config_other_cells", tests, NULL, NULL);
}
