/* SPDX-License-Identifier: Apache-2.0
 *
 * What depends on the version and the configuration of OpenSSL.
 */
#include "libclient/shared/tls/internal.h"
#include "tools/lockctl/commands/cert/certificate.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

/* The group of a handshake in which both sides begin with these allowed ones. */
static int negotiate(const struct certificate *own, const char *allowed)
{
    SSL_CTX *context = SSL_CTX_new(TLS_method());
    assert_true(SSL_CTX_set1_groups_list(context, allowed) == 1 &&
                SSL_CTX_use_certificate(context, own->x509) == 1 &&
                SSL_CTX_use_PrivateKey(context, own->key) == 1);
    assert_true(tls_prefer_fast_groups(context));
    SSL *client = SSL_new(context), *server = SSL_new(context);
    BIO *one = NULL, *other = NULL;
    assert_int_equal(BIO_new_bio_pair(&one, 0, &other, 0), 1);
    SSL_set_bio(client, one, one);
    SSL_set_bio(server, other, other);
    for (int round = 0; round < 2; round++) {
        (void)SSL_connect(client);
        (void)SSL_accept(server);
    }
    assert_true(SSL_is_init_finished(client) && SSL_is_init_finished(server));
    const int group = (int)SSL_get_negotiated_group(client);
    SSL_free(client);
    SSL_free(server);
    SSL_CTX_free(context);
    return group;
}

static void the_fastest_allowed_group_is_negotiated(void **state)
{
    (void)state;
    static const struct {
        const char *allowed;
        int group;
    } rows[] = {
        /* The default of OpenSSL 3.0, which Debian leaves as it is. */
        {"X25519:P-256:X448:P-521:P-384:ffdhe2048:ffdhe3072:ffdhe4096:ffdhe6144:ffdhe8192",
         NID_X25519},
        {"P-384:P-521:P-256:X25519", NID_X25519},
        {"ffdhe3072:P-384:P-256", NID_X9_62_prime256v1},
        {"ffdhe2048", NID_ffdhe2048},
    };
    struct certificate own;
    assert_true(certificate_make_ca(/* days= */ 1, &own));
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        assert_int_equal(negotiate(&own, rows[i].allowed), rows[i].group);
    }
    certificate_free(&own);
}

static void buffers_are_freed_only_by_versions_that_do_it_safely(void **state)
{
    (void)state;
    static const unsigned long unsafe[] = {0x30000000, 0x300000d0, 0x30100050, 0x30200010,
                                           0x30300000};
    static const unsigned long safe[] = {0x300000e0, 0x30000130, 0x30100060, 0x30200020,
                                         0x30300010, 0x30400000, 0x40000000};
    for (size_t i = 0; i < sizeof unsafe / sizeof unsafe[0]; i++) {
        assert_false(tls_may_free_buffers(unsafe[i]));
    }
    for (size_t i = 0; i < sizeof safe / sizeof safe[0]; i++) {
        assert_true(tls_may_free_buffers(safe[i]));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_fastest_allowed_group_is_negotiated),
        cmocka_unit_test(buffers_are_freed_only_by_versions_that_do_it_safely),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
