/* SPDX-License-Identifier: Apache-2.0
 *
 * Which new files a replica uses, and what it reports about them.
 */
#include "tests/unit/libclient/shared/tls/pki.h"

static const struct tls_needs peer = {.as_server = true, .as_client = true, .uri = URI};
static const struct tls_needs port = {.as_server = true, .host = "a.example"};
static const struct tls_needs shared = {.as_server = true, .from_ca = true};
static const struct tls_needs cells = {.as_client = true};

struct set {
    const char *own, *ca, *crl;
};

/* NULL: the files don't start. */
static struct tls_source *start(struct set set, const struct tls_needs *needs, bool remembers)
{
    char error[TLS_ERROR_MAX], memory[64];
    struct tls_files files = files_of(set.own, set.ca, set.crl);
    snprintf(memory, sizeof memory, "%s/memory", folder);
    files.memory = remembers ? memory : NULL;
    return tls_source_open(&files, needs, error);
}

static void change(struct tls_source *source, struct set set)
{
    (void)files_of(set.own, set.ca, set.crl);
    assert_true(tls_source_update(source, TLS_UPDATE_CHANGED));
}

/* The first problem, or "". */
static const char *problem_of(const struct tls_source *source)
{
    static char text[TLS_ERROR_MAX];
    for (enum tls_problem kind = 0; kind < TLS_PROBLEMS; kind++) {
        if (tls_source_problem(source, kind, text)) {
            return text;
        }
    }
    return "";
}

static bool uses(const struct tls_source *source, const char *name)
{
    return X509_cmp(SSL_CTX_get0_certificate(tls_source_context(source)->ssl),
                    named(name)->x509) == 0;
}

static const char *verdict_on(const struct tls_source *source, const char *own)
{
    struct tls_context *client = context_of(own, "root other", /* crl= */ NULL);
    const char *why = refusal_of(tls_source_context(source), client);
    tls_context_release(client);
    return why;
}

static void a_replica_refuses_the_certificates_that_its_peers_would(void **state)
{
    (void)state;
    static const struct {
        const char *own, *problem;
    } rows[] = {
        {"amy", ""},
        {"bob mid", ""},
        {"mid root bob mid bob.key", ""},
        {"bob-expired mid-expired root-expired mid bob bob.key", ""},
        {"mid ann cat low cat.key", ""},
        {"bob", "leads to no CA"},
        {"cat low", "leads to no CA"},
        {"self", "leads to no CA"},
        {"server", "needs clientAuth"},
        {"client", "needs serverAuth"},
        {"encrypts", "digitalSignature"},
        {"koblitz", "kind of key"},
        {"expired", "has expired"},
        {"bob mid-expired", "has expired"},
        {"early", "isn't valid yet"},
        {"elsewhere", "was revoked"},
        {"below-ann ann", "would be refused: "},
        {"eve", "its CA has no list"},
    };
    static const char ca[] = "root other", crl[] = "root:elsewhere";
    struct tls_context *other = context_of("ann", ca, crl);
    EACH(row, rows)
    {
        char text[TLS_ERROR_MAX];
        struct tls_source *running = start((struct set){"ann", ca, crl}, &peer, false);
        change(running, (struct set){row->own, ca, crl});
        (void)tls_source_problem(running, TLS_PROBLEM_REFUSED, text);
        struct tls_source *restarted = start((struct set){row->own, ca, crl}, &peer, false);
        assert_non_null(restarted);
        struct tls_context *own = tls_source_context(restarted);
        const bool works =
            refusal_of(own, other)[0] == '\0' && refusal_of(other, own)[0] == '\0';
        if (!fits(text, row->problem) || works != (text[0] == '\0') ||
            uses(running, "ann") == works) {
            fail_msg("%s: \"%s\", works %d", row->own, text, works);
        }
        if (!works && strcmp(row->problem, "has expired") != 0) {
            assert_true(fits(problem_of(restarted), row->problem));
        }
        tls_source_close(running);
        tls_source_close(restarted);
    }
    tls_context_release(other);
}

static void new_files_are_used_unless_they_are_worse(void **state)
{
    (void)state;
    static const struct {
        const struct tls_needs *needs;
        struct set before, after;
        const char *used, *problem;
    } rows[] = {
        {&port, {"ann", "root", NULL}, {"server", "root", NULL}, "server", ""},
        {&port, {"ann", "root", NULL}, {"client", "root", NULL}, "ann", "needs serverAuth"},
        {&port, {"ann", NULL, NULL}, {"expired", NULL, NULL}, "ann", "has expired"},
        {&port, {"ann", NULL, NULL}, {"elsewhere", NULL, NULL}, "ann", "valid for a.example"},
        {&port, {"elsewhere", NULL, NULL}, {"elsewhere", NULL, NULL}, "elsewhere", "valid for"},
        {&cells, {"ann", "other", NULL}, {"client", "other", NULL}, "client", ""},
        {&cells, {"ann", "other", NULL}, {"server", "other", NULL}, "ann", "needs clientAuth"},
        {&peer, {"ann", "root", NULL}, {"nameless", "root", NULL}, "ann", URI},
        {&peer, {"ann", "root", NULL}, {"amy ann.key", "root", NULL}, "ann", "does not match"},

        /* The CA of a port's certificate may differ from that of its clients. */
        {&port, {"ann", "other", "other:"}, {"amy", "other", "other:"}, "amy", ""},
        {&port, {"ann", "root", NULL}, {"ann", "other", NULL}, "ann", ""},
        {&port, {"ann", "root", NULL}, {"bob", "root", NULL}, "ann", "without its CAs"},
        {&port, {"ann", "root", NULL}, {"bob", "root mid", NULL}, "bob", ""},
        {&port, {"ann", "root", NULL}, {"self", "root", NULL}, "ann", "without its CAs"},
        {&port, {"ann", "root", NULL}, {"eve other", "root", NULL}, "eve", ""},
        {&shared, {"ann", "root", NULL}, {"eve other", "root", NULL}, "ann", "leads to no CA"},
        {&shared, {"ann", "root", NULL}, {"eve other", "root other", NULL}, "eve", ""},
        {&shared, {"ann", "root", "root:"}, {"eve", "other", "other:"}, "eve", ""},
        {&port, {"bob mid", NULL, NULL}, {"ben", NULL, NULL}, "bob", "without its CAs"},
        {&port, {"bob mid root", NULL, NULL}, {"ben mid", NULL, NULL}, "ben", ""},

        /* Anything is better than a certificate that has expired. */
        {&port, {"expired", "root", NULL}, {"eve", "root", NULL}, "eve", ""},
        {&peer, {"eve", "root", NULL}, {"self", "root", NULL}, "self", "leads to no CA"},

        {&peer, {"ann", "root", "root:"}, {"ann", "other", "other:"}, "ann", "old ones stay"},
        {&port, {"ann", "root", "root:"}, {"ann", "other", "root:"}, "ann", "stay"},
        {&port, {"bob", "root mid", NULL}, {"bob", "root", NULL}, "bob", "without its CAs"},
        {&peer, {"ann", "root", "root:"}, {"eve", "other", "other:"}, "eve", ""},
        {&peer, {"ann", "root", "root:"}, {"ann", "root other", "root:"}, "ann", "=other are"},
        {&peer, {"ann", "root", "root:"}, {"eve", "root other", "other:"}, "ann", "is missing"},
        {&peer, {"ann", "root", "root:"}, {"ann", "root", "root:ann"}, "ann", "was revoked"},
        {&peer, {"ann", "root", "root:"}, {"amy", "root", "root:ann"}, "amy", ""},
        {&peer,
         {"ben mid", "root", "root:"},
         {"ben mid", "root", "root:mid"},
         "ben",
         "revoked"},
        {&peer, {"ben mid", "root", "mid:"}, {"bob mid", "root", "mid:"}, "bob", ""},
        {&peer, {"ben", "root mid", "root:"}, {"bob", "root mid", "root:"}, "bob", ""},
        {&peer, {"ann", "root", NULL}, {"bob mid-crossed mid", "root", NULL}, "bob", ""},
        {&peer, {"ben", "mid", "root:"}, {"bob", "mid", "root: mid:"}, "bob", ""},
    };
    EACH(row, rows)
    {
        struct tls_source *source = start(row->before, row->needs, /* remembers= */ false);
        assert_non_null(source);
        change(source, row->after);
        if (!uses(source, row->used) || !fits(problem_of(source), row->problem)) {
            fail_msg("row %td: \"%s\"", row - rows, problem_of(source));
        }
        tls_source_close(source);
    }
    assert_null(start((struct set){"ann", "root", "other:"}, &peer, /* remembers= */ false));
}

static void a_bad_certificate_delays_no_revocation(void **state)
{
    (void)state;
    static const char *const bad[] = {"server", "amy ann.key", "ann"};
    EACH(own, bad)
    {
        struct tls_source *source = start((struct set){"ann", "root", "root:"}, &peer, false);
        change(source, (struct set){*own, "root", "root:ann:mid"});
        assert_true(uses(source, "ann") && tls_source_is_revoked(source));
        assert_true(fits(verdict_on(source, "bob mid"), "was revoked"));
        tls_source_close(source);
    }
}

static void a_lost_list_delays_no_revocation(void **state)
{
    (void)state;
    struct tls_source *source =
        start((struct set){"ann", "root mid", "root: mid:"}, &peer, false);
    change(source, (struct set){"amy", "root mid", "mid:bob"});
    assert_true(uses(source, "amy") && fits(problem_of(source), "/CN=root is missing"));
    assert_true(fits(verdict_on(source, "bob"), "was revoked"));
    tls_source_close(source);
}

static void one_bad_file_delays_nothing_in_the_others(void **state)
{
    (void)state;
    static const struct set before = {"ann", "root other", "root: other:"};
    static const struct {
        struct set after;
        const char *used, *client, *verdict;
    } rows[] = {
        {{"ann", "other", "root:amy other:"}, "ann", "amy", "was revoked"},
        {{"ann", "other", "other:eve"}, "ann", "eve", "was revoked"},
        {{"ann", "other", "root: other: mid:bob"}, "ann", "bob mid", "was revoked"},
        {{"ann", "ann.key", "root:amy other:"}, "ann", "amy", "was revoked"},
        {{"amy", "other", "root:ann other:"}, "amy", "ann", "was revoked"},
        {{"amy", "other", "root:amy other:"}, "ann", "amy", "was revoked"},
        {{"server", "other", "root:amy other:"}, "ann", "amy", "was revoked"},
        {{"amy", "other", "other:"}, "amy", "ann", ""},
        {{"amy", "root other", "root:+forged"}, "amy", "eve", ""},
        {{"ann", "root", "root:+forged"}, "ann", "eve", "CA"},
        {{"ann", "newer", "newer:"}, "ann", "eve", ""},
    };
    EACH(row, rows)
    {
        char text[TLS_ERROR_MAX];
        struct tls_source *source = start(before, &peer, /* remembers= */ false);
        change(source, row->after);
        /* A retry finds nothing new, so tickets stay valid. */
        const struct tls_context *context = tls_source_context(source);
        assert_true(tls_source_update(source, TLS_UPDATE_ALWAYS));
        assert_ptr_equal(tls_source_context(source), context);
        const char *verdict = verdict_on(source, row->client);
        if (!uses(source, row->used) || !fits(verdict, row->verdict) ||
            !fits(problem_of(source), "old ones stay") ||
            tls_source_problem(source, TLS_PROBLEM_FLAW, text)) {
            fail_msg("row %td: \"%s\", \"%s\"", row - rows, verdict, problem_of(source));
        }
        change(source, before);
        assert_true(uses(source, "ann") && fits(problem_of(source), ""));
        tls_source_close(source);
    }
}

static void a_renewal_beside_a_bad_list_revives_no_list_of_a_dropped_ca(void **state)
{
    (void)state;
    struct tls_list_versions versions = {.count = 0};
    struct tls_source *source =
        start((struct set){"ann", "root other", "root: other:eve"}, &peer, false);
    change(source, (struct set){"ann", "root", "root:"});
    change(source, (struct set){"amy", "root", "root:+forged"});
    tls_context_note_lists(tls_source_context(source), &versions);
    assert_true(uses(source, "amy") && versions.count == 1);
    tls_source_close(source);
}

static void a_port_that_waits_for_the_replicas_ca_uses_new_lists(void **state)
{
    (void)state;
    char error[TLS_ERROR_MAX];
    const struct tls_files files = files_of("ann", "root other", "root: other:");
    struct tls_source *peers = tls_source_open(&files, &peer, error);
    struct tls_source *clients = tls_source_open(&files, &port, error);
    change(peers, (struct set){"amy", "other", "root:ann other:"});
    tls_source_follow(clients, peers);
    assert_true(tls_source_update(clients, TLS_UPDATE_CHANGED));
    assert_true(uses(clients, "amy") && fits(problem_of(clients), "old ones stay"));
    assert_true(fits(verdict_on(clients, "ann"), "was revoked"));
    assert_true(fits(verdict_on(clients, "bob mid"), ""));
    tls_source_close(peers);
    tls_source_close(clients);
}

static void a_replica_entry_revokes_the_earlier_certificates_with_its_uri(void **state)
{
    (void)state;
    static const char *const rows[][2] = {
        {"amy", "was revoked"}, {"elsewhere", "was revoked"}, {"recent", ""}, {"second", ""},
        {"nameless", ""},       {"eve", ""},
    };
    struct tls_source *source =
        start((struct set){"recent", "root other", "root:+replica other:"}, &port, false);
    for (size_t i = 0; i < COUNT(rows); i++) {
        assert_true(fits(verdict_on(source, rows[i][0]), rows[i][1]));
    }
    tls_source_close(source);
}

static void a_start_compares_the_chain_with_the_last_good_one(void **state)
{
    (void)state;
    static const char *const starts[][2] = {
        {"bob mid", ""},
        {"ben", "without its CAs"},
        {"ben", "without its CAs"},
        {"eve other", ""},
        {"eve", ""},
    };
    for (size_t i = 0; i < COUNT(starts); i++) {
        struct tls_source *source =
            start((struct set){starts[i][0], "root", NULL}, &port, true);
        assert_true(fits(problem_of(source), starts[i][1]) && tls_source_remember(source));
        tls_source_close(source);
    }
    assert_int_equal(unlink(file_of("memory", "root")), 0);
}

static void a_certificate_is_used_when_its_time_comes(void **state)
{
    (void)state;
    struct made *early = named("early");
    struct tls_source *source = start((struct set){"ann", "root", NULL}, &peer, false);
    X509_free(early->x509);
    EVP_PKEY_free(early->key);
    early->from_s = 1;
    make(early);
    change(source, (struct set){"early", "root", NULL});
    for (int tries = 0; tries < 600 && !uses(source, "early"); tries++) {
        usleep(100000);
        const bool news = tls_source_update(source, TLS_UPDATE_SETTLED);
        assert_int_equal(news, uses(source, "early"));
    }
    assert_true(uses(source, "early") && fits(problem_of(source), ""));
    tls_source_close(source);
}

static void a_lost_list_lets_no_revoked_client_in_after_a_restart(void **state)
{
    (void)state;
    static const struct {
        const char *ca, *before, *after, *problem;
    } rows[] = {
        {"root mid", "root: mid:bob", "root:", "the list of the CA /CN=mid is missing"},
        {"root", "root: mid:bob", "root:", ""},
        {"root mid", "mid:bob:@1 mid:@2", "mid:@2", ""},
        {"mid other", "mid:bob other:", "other:", "is missing"},
        {"mid", "mid:bob", "mid:+delta", "is missing"},
        {"mid", "mid:+old mid:bob:+delta", "mid:+old", ""},
    };
    EACH(row, rows)
    {
        for (int restarts = 0; restarts < 3; restarts++) {
            const struct set set = {"eve", row->ca, restarts == 0 ? row->before : row->after};
            struct tls_source *source = start(set, &port, /* remembers= */ true);
            assert_true(tls_source_remember(source));
            assert_true(fits(problem_of(source), restarts == 0 ? "" : row->problem));
            assert_true(fits(verdict_on(source, "bob mid"), "was revoked"));
            assert_true(fits(verdict_on(source, "ben mid"), ""));
            tls_source_close(source);
        }
        assert_int_equal(unlink(file_of("memory", "root")), 0);
    }
}

static void a_newer_list_releases_a_certificate(void **state)
{
    (void)state;
    static const char *const rows[][2] = {
        {"root:amy:+old", "root:"},
        {"root:amy:+early", "root:"},
        {"root:amy:@1", "root:@1"},
        {"root:amy:@1", "root:"},
        {"root:+old root:amy:+old:+delta", "root:"},
        {"root: root:amy:+old:+delta", "root: root:+delta"},
    };
    for (size_t i = 0; i < COUNT(rows); i++) {
        struct tls_source *source =
            start((struct set){"ann", "root", rows[i][0]}, &port, false);
        assert_true(fits(verdict_on(source, "amy"), "was revoked"));
        change(source, (struct set){"ann", "root", rows[i][1]});
        assert_true(fits(verdict_on(source, "amy"), "") && fits(problem_of(source), ""));
        tls_source_close(source);
    }
}

static void replicas_of_a_ca_that_never_had_a_list_accept_only_each_other(void **state)
{
    (void)state;
    const struct set set = {"eve", "root other self root-rekeyed", "root:"};
    struct tls_source *peers = start(set, &peer, /* remembers= */ false);
    struct tls_source *clients = start(set, &port, /* remembers= */ false);
    assert_true(fits(verdict_on(peers, "eve"), ""));
    assert_true(fits(verdict_on(peers, "dan"), "has no list"));
    assert_true(fits(verdict_on(clients, "eve"), "has no list"));
    tls_source_close(peers);
    tls_source_close(clients);
}

static void a_renewal_is_due_in_the_last_quarter_or_30_days(void **state)
{
    (void)state;
    static const long rows[][2] = {
        {DAY, 6 * HOUR}, {100 * DAY, 25 * DAY}, {365 * DAY, 30 * DAY}};
    for (size_t i = 0; i < COUNT(rows); i++) {
        ASN1_TIME *from = ASN1_TIME_set(NULL, DAY),
                  *until = ASN1_TIME_set(NULL, DAY + rows[i][0]);
        const struct tls_term term = tls_term_between(from, until);
        assert_int_equal(term.until_s - term.due_s, rows[i][1]);
        ASN1_TIME_free(from);
        ASN1_TIME_free(until);
    }
    /* What was renewed doesn't count. */
    struct tls_context *c = context_of("bob bob-expired mid-expired mid root-expired",
                                       "root-expired root", "root:+old root:");
    const struct tls_expiry e = tls_context_expiry(c);
    const int64_t now_s = time(NULL);
    assert_true(e.cert.due_s > now_s && e.intermediate.due_s > now_s && e.ca.due_s > now_s &&
                e.crl.due_s > now_s);
    tls_context_release(c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_replica_refuses_the_certificates_that_its_peers_would),
        cmocka_unit_test(new_files_are_used_unless_they_are_worse),
        cmocka_unit_test(a_bad_certificate_delays_no_revocation),
        cmocka_unit_test(a_lost_list_delays_no_revocation),
        cmocka_unit_test(one_bad_file_delays_nothing_in_the_others),
        cmocka_unit_test(a_renewal_beside_a_bad_list_revives_no_list_of_a_dropped_ca),
        cmocka_unit_test(a_port_that_waits_for_the_replicas_ca_uses_new_lists),
        cmocka_unit_test(a_replica_entry_revokes_the_earlier_certificates_with_its_uri),
        cmocka_unit_test(a_start_compares_the_chain_with_the_last_good_one),
        cmocka_unit_test(a_certificate_is_used_when_its_time_comes),
        cmocka_unit_test(a_lost_list_lets_no_revoked_client_in_after_a_restart),
        cmocka_unit_test(a_newer_list_releases_a_certificate),
        cmocka_unit_test(replicas_of_a_ca_that_never_had_a_list_accept_only_each_other),
        cmocka_unit_test(a_renewal_is_due_in_the_last_quarter_or_30_days),
    };
    return cmocka_run_group_tests(tests, pki_open, pki_close);
}
