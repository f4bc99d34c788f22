/* SPDX-License-Identifier: Apache-2.0
 *
 * No error repeats a key that was given in place of a path.
 */
#include "libclient/shared/tls/secret.h"

#include "libclient/shared/tls/tls.h"
#include "lockd/config/config.h"

#include <openssl/evp.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

enum { TEXT_MAX = 1000, PIECE = 8 };

enum form { PEM, ESCAPED, ONE_LINE, BODY, BASE64_OF_PEM, HEX, FORMS };

/* Writes random bytes behind the header of an Ed25519 key, the shortest kind. */
static void make_key(enum form form, char ret_text[TEXT_MAX], char ret_secret[TEXT_MAX])
{
    static const char *const ends[] = {"\n", "\\n", " ", "", "\n"};
    unsigned char der[48] = {0x30, 0x2e, 2,    1,    0, 0x30, 5, 6,
                             3,    0x2b, 0x65, 0x70, 4, 0x22, 4, 0x20};
    char body[100], pem[200];
    for (size_t i = 16; i < sizeof der; i++) {
        der[i] = (unsigned char)rand();
    }
    EVP_EncodeBlock((unsigned char *)body, der, sizeof der);
    if (form == HEX) {
        for (size_t i = 0; i < sizeof der; i++) {
            sprintf(ret_text + 2 * i, "%02x", der[i]);
        }
    } else {
        snprintf(pem, sizeof pem, "-----BEGIN PRIVATE KEY-----%s%s%s-----END PRIVATE KEY-----",
                 ends[form], body, ends[form]);
        strcpy(ret_text, form == BODY ? body : pem);
    }
    if (form == BASE64_OF_PEM) {
        EVP_EncodeBlock((unsigned char *)ret_text, (unsigned char *)pem, (int)strlen(pem));
    }
    strcpy(ret_secret, form < BODY ? body : ret_text);
}

static void check_hidden(const char *error, const char *secret)
{
    for (const char *at = secret; strlen(at) >= PIECE; at++) {
        if (memmem(error, strlen(error), at, PIECE) != NULL) {
            fail_msg("\"%s\" shows a part of \"%s\"", error, secret);
        }
    }
}

static void no_error_about_a_file_shows_a_key(void **state)
{
    (void)state;
    char key[TEXT_MAX], secret[TEXT_MAX], error[TLS_ERROR_MAX];
    static struct config config;
    srand(1);
    for (int i = 0; i < 5 * FORMS; i++) {
        make_key((enum form)(i % FORMS), key, secret);
        const struct tls_files files[] = {{.cert = key, .key = key}, {.ca = key}};
        assert_null(tls_context_new(&files[i / FORMS % 2], error));
        assert_non_null(strstr(error, "looks like a key"));
        check_hidden(error, secret);
        assert_false(config_read(key, &config, error));
        check_hidden(error, secret);
    }
}

static void no_error_about_a_configuration_shows_a_key(void **state)
{
    (void)state;
    static const char *const around[][2] = {
        {"\"tls\": {\"key\": ", "}"},   {"\"tls\": {\"", "\": \"x\"}"}, {"\"", "\": 1"},
        {"\"tls\": {\"key\": \"", "}"}, {"\"tls\": \"", "\""},          {"", ""},
    };
    char key[TEXT_MAX], secret[TEXT_MAX], text[2 * TEXT_MAX], error[CONFIG_ERROR_MAX];
    static struct config config;
    srand(2);
    for (size_t i = 0; i < sizeof around / sizeof around[0] * FORMS * 20; i++) {
        const char *const *place = around[i / FORMS % (sizeof around / sizeof around[0])];
        make_key(i % FORMS, key, secret);
        snprintf(text, sizeof text,
                 "{\"cell\": \"a\", \"replica\": 1, \"data_dir\": \"d\", "
                 "\"peers\": {\"1\": \"h:1\"}, %s%s%s}",
                 place[0], key, place[1]);
        assert_false(config_parse("a.json", text, strlen(text), &config, error));
        assert_non_null(strstr(error, "a.json:"));
        check_hidden(error, secret);
    }
}

static void paths_are_shown(void **state)
{
    (void)state;
    static const char *const paths[] = {
        "",
        "tls/replica-1.key",
        "/home/Alice/Projects/MyCoolApp/Config/TLS/CaCertificate.pem",
        "/var/lib/kubelet/pods/0f6c3b1e-58a2-4c1d-9e57-3b9a7d2c41f0/volumes/secret/tls.key",
    };
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
        assert_string_equal(secret_path(paths[i]), paths[i]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(no_error_about_a_file_shows_a_key),
        cmocka_unit_test(no_error_about_a_configuration_shows_a_key),
        cmocka_unit_test(paths_are_shown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
