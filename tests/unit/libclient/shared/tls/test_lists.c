/* SPDX-License-Identifier: Apache-2.0
 *
 * Which clients get in, for each way to arrange roots, intermediate CAs and their lists.
 */
#include "tests/unit/libclient/shared/tls/pki.h"

#define IN ""
#define REVOKED "was revoked"
#define NO_LIST "has no list"
#define UNTRUSTED "not from a CA that is trusted"
#define EXPIRED "has expired"

static const struct arrangement {
    const char *ca, *crl, *client, *verdict;
} arrangements[] = {
    {"root", "root:amy", "ann", IN},
    {"root", "root:ann", "ann", REVOKED},
    {"root", "root:ann:+der", "ann", REVOKED},
    {"root other", "root:", "eve", NO_LIST},
    {"root", "other:", "ann", NO_LIST},

    /* Dates and scopes lock nobody out, and spare nobody. */
    {"root", "root:amy:+early", "ann", IN},
    {"root", "root:ann:+early", "ann", REVOKED},
    {"root", "root:amy:+old", "ann", IN},
    {"root", "root:ann:+old", "ann", REVOKED},
    {"root", "root:amy:@1", "ann", IN},
    {"root", "root:amy:@1 root:ann:@2", "ann", REVOKED},
    {"root", "root:ann:+old root:", "ann", REVOKED},
    {"root", "root: root:ann:+early", "ann", REVOKED},

    /* The intermediate CA is trusted, with its root. */
    {"root mid", "root: mid:ben", "bob", IN},
    {"root mid", "root: mid:bob", "bob", REVOKED},
    {"mid root", "mid: root:mid", "bob", REVOKED},
    {"root mid", "root:mid mid:", "bob mid", REVOKED},
    {"root mid", "root:mid", "ann", IN},
    {"root mid", "root:side", "bob", IN},
    {"root mid", "root:mid", "bob", REVOKED},
    {"root mid", "mid:ben", "bob", IN},
    {"root mid", "mid:", "ann", NO_LIST},
    {"low mid root", "root:mid low:", "cat", REVOKED},
    {"low mid root", "root:", "cat", IN},

    /* The client sends it. */
    {"root", "root: mid:ben", "bob mid", IN},
    {"root", "root: mid:ben:bob", "bob mid", REVOKED},
    {"root", "mid: root:mid", "bob mid", REVOKED},
    {"root", "root:side", "bob mid", IN},
    {"root", "root:mid", "cat low mid", REVOKED},
    {"root", "root: mid:low", "cat mid low", REVOKED},
    {"root", "mid:ben", "bob mid", IN},
    {"root", "mid:bob", "bob mid", REVOKED},
    {"root", "root: mid:bob:+forged", "bob mid", IN},
    {"root", "mid:+forged", "bob mid", NO_LIST},

    /* Only the intermediate CA is trusted. */
    {"mid", "mid:ben", "bob", IN},
    {"mid", "mid:bob", "bob mid root", REVOKED},
    {"mid", "root:side mid:", "bob", IN},
    {"mid", "root:mid mid:", "bob", REVOKED},
    {"mid", "root:side", "bob", IN},
    {"mid", "root-rekeyed:mid mid:", "bob", IN},
    {"ann", "root:ann", "ann", REVOKED},

    /* Renewed CAs.  Ann and Dan have the same serial number. */
    {"root root-renewed root-expired", "root-renewed:amy", "ann", IN},
    {"root-renewed", "root:ann", "ann", REVOKED},
    {"root root-rekeyed", "root:ann root-rekeyed:", "dan", IN},
    {"root root-rekeyed", "root-rekeyed: root:ann", "ann", REVOKED},
    {"root-rekeyed root", "root: root-rekeyed:dan", "dan", REVOKED},
    {"root mid mid-rekeyed", "root: mid-rekeyed:bob", "bob", REVOKED},
    {"root mid mid-rekeyed", "root:mid-rekeyed", "bob", IN},

    /* Cross-signed CAs. */
    {"other", "other: mid:ben", "bob mid-crossed", IN},
    {"other", "other:mid-crossed", "bob mid-crossed mid", REVOKED},
    {"root other mid mid-crossed", "root: other:mid-crossed", "bob", REVOKED},
    {"root other mid-crossed mid", "root:mid other:", "bob", REVOKED},
    {"other", "other:root-crossed", "ann root-crossed", REVOKED},
    {"root root-crossed other", "other:root-crossed root:", "ann", IN},
    {"root-crossed other-crossed", "root:ann other:", "ann", REVOKED},
};

static void handshakes_follow_the_lists(void **state)
{
    (void)state;
    EACH(row, arrangements)
    {
        struct tls_context *server = context_of("self", row->ca, row->crl);
        struct tls_context *client = context_of(row->client, "self", /* crl= */ NULL);
        const char *why = refusal_of(server, client);
        if (!fits(why, row->verdict)) {
            fail_msg("%s | %s | %s: \"%s\"", row->ca, row->crl, row->client, why);
        }
        tls_context_release(server);
        tls_context_release(client);
    }
}

/* The client connects and resumes while the server trusts `ca`, and has no lists. */
static void check_open_connections(const char *ca, const struct arrangement *row, int version)
{
    struct tls_context *before = context_of("self", ca, /* crl= */ NULL);
    struct tls_context *after = context_of("self", row->ca, row->crl);
    struct tls_context *client = context_of(row->client, "self", /* crl= */ NULL);
    struct tls_ticket *ticket = NULL;
    assert_int_equal(SSL_CTX_set_max_proto_version(client->ssl, version), 1);
    for (int resumed = 0; resumed < 2; resumed++) {
        struct tls_stream *stream = meet(before, client, &ticket);
        assert_int_equal(tls_stream_state(stream), TLS_READY);
        assert_int_equal(SSL_session_reused(stream->ssl), resumed);
        const char *refusal = tls_stream_judge(stream, after).refusal;
        if (!fits(refusal != NULL ? refusal : "", row->verdict)) {
            fail_msg("%s | %s | %s, resumed %d", row->ca, row->crl, row->client, resumed);
        }
        tls_stream_free(stream);
    }
    struct tls_stream *stream = meet(after, client, &ticket);
    assert_true(fits(tls_stream_why(stream), row->verdict));
    tls_stream_free(stream);
    tls_ticket_free(ticket);
    tls_context_release(before);
    tls_context_release(after);
    tls_context_release(client);
}

static void open_and_resumed_connections_follow_them_too(void **state)
{
    (void)state;
    EACH(row, arrangements)
    {
        check_open_connections(row->ca, row, TLS1_3_VERSION);
        if (strchr(row->client, ' ') != NULL) { /* The ticket doesn't have the CAs. */
            check_open_connections(row->ca, row, TLS1_2_VERSION);
        }
    }
}

static void open_connections_follow_a_change_of_the_cas(void **state)
{
    (void)state;
    static const struct {
        const char *before;
        struct arrangement after;
    } changes[] = {
        {"root", {"root other", NULL, "ann", IN}},
        {"root other", {"other", NULL, "eve", IN}},
        {"root other", {"other", NULL, "ann", UNTRUSTED}},
        {"root other", {"other", "other:", "bob mid", UNTRUSTED}},
        {"root", {"root-rekeyed", NULL, "ann", UNTRUSTED}},
        {"root", {"root-renewed", NULL, "bob mid", IN}},
        {"root", {"root-renewed", "root:bob mid:bob", "bob mid", REVOKED}},
        {"root", {"root-expired", NULL, "ann", EXPIRED}},
        {"root", {"root-crossed other", NULL, "ann", IN}},
        {"root", {"mid", NULL, "bob mid", IN}},
        {"root mid", {"root", NULL, "bob", UNTRUSTED}},
        {"ann amy", {"amy", NULL, "ann", UNTRUSTED}},
    };
    EACH(change, changes)
    {
        check_open_connections(change->before, &change->after, TLS1_3_VERSION);
    }
}

static void a_verdict_lasts_until_the_first_certificate_of_the_chain_expires(void **state)
{
    (void)state;
    struct tls_context *server = context_of("self", "root", /* crl= */ NULL);
    struct tls_context *client = context_of("bob mid-brief", "self", /* crl= */ NULL);
    struct tls_ticket *ticket = NULL;
    for (int resumed = 0; resumed < 2; resumed++) {
        struct tls_stream *stream = meet(server, client, &ticket);
        assert_int_equal(tls_stream_judge(stream, server).until_s,
                         tls_term_of(named("mid-brief")->x509).until_s);
        tls_stream_free(stream);
    }
    tls_ticket_free(ticket);
    tls_context_release(server);
    tls_context_release(client);
}

static void a_wrong_signature_of_a_known_ca_is_an_error(void **state)
{
    (void)state;
    char error[TLS_ERROR_MAX];
    const struct tls_files files = files_of("self", "root mid", "root: mid:bob:+forged");
    assert_null(tls_context_new(&files, error));
    assert_true(fits(error, "has signed this list"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(handshakes_follow_the_lists),
        cmocka_unit_test(open_and_resumed_connections_follow_them_too),
        cmocka_unit_test(open_connections_follow_a_change_of_the_cas),
        cmocka_unit_test(a_verdict_lasts_until_the_first_certificate_of_the_chain_expires),
        cmocka_unit_test(a_wrong_signature_of_a_known_ca_is_an_error),
    };
    return cmocka_run_group_tests(tests, pki_open, pki_close);
}
