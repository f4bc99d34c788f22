/* SPDX-License-Identifier: Apache-2.0
 *
 * TLS between two streams in memory: files as people save them, content in any pieces, and who
 * is refused for which reason.
 */
#include "tests/unit/libclient/shared/tls/certificates.h"

#include <openssl/err.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <utime.h>

#include <cmocka.h>

enum { CONTENT_MAX = 300000 };

static struct authority authority, stranger;
static struct pair server, client;

static int open_all(void **state)
{
    (void)state;
    authority_open(&authority);
    authority_open(&stranger);
    server = authority_make(&authority, "server",
                            "DNS:a.example,IP:10.0.0.1,URI:lockd://c/replica/1", 10, false);
    client = authority_make(&authority, "client", NULL, 10, false);
    return 0;
}

static int close_all(void **state)
{
    (void)state;
    authority_close(&authority);
    authority_close(&stranger);
    return 0;
}

/* -------------------------------------------------------------------- wires */

struct end {
    struct tls_stream *stream;
    uint8_t content[CONTENT_MAX + TLS_HELD_MAX];
    size_t size;
};

/* Moves up to `most` bytes.  False: there were none. */
static bool move(struct end *from, struct end *to, size_t most)
{
    size_t size = 0;
    const void *output = tls_stream_output(from->stream, &size);
    size = size < most ? size : most;
    if (size == 0) {
        return false;
    }
    uint8_t *copy = malloc(size); /* Of the exact size, so that reading past it is noticed. */
    uint8_t *content = malloc(size + TLS_HELD_MAX);
    assert_true(copy != NULL && content != NULL);
    memcpy(copy, output, size);
    tls_stream_sent(from->stream, size);
    const size_t got = tls_stream_receive(to->stream, copy, size, content);
    assert_true(to->size + got <= sizeof to->content);
    memcpy(to->content + to->size, content, got);
    to->size += got;
    free(copy);
    free(content);
    return true;
}

static void shake(struct end *a, struct end *b, size_t most)
{
    for (bool moved = true; moved;) {
        moved = move(a, b, most);
        moved |= move(b, a, most);
    }
}

static struct end *end_of(struct tls_stream *stream)
{
    struct end *end = calloc(1, sizeof *end);
    assert_true(end != NULL && stream != NULL);
    end->stream = stream;
    return end;
}

static void free_end(struct end *end)
{
    tls_stream_free(end->stream);
    free(end);
}

/* --------------------------------------------------------------------- files */

static void write_file(const char *path, const char *before, const char *text,
                       const char *after)
{
    FILE *file = fopen(path, "we");
    assert_non_null(file);
    fprintf(file, "%s%s%s", before, text, after);
    assert_int_equal(fclose(file), 0);
}

static void read_file(const char *path, char ret_text[4096])
{
    FILE *file = fopen(path, "re");
    assert_non_null(file);
    ret_text[fread(ret_text, 1, 4095, file)] = '\0';
    fclose(file);
}

/* Writes the text with the line ends of Windows. */
static void with_crlf(const char *text, char ret_text[8192])
{
    size_t size = 0;
    for (; *text != '\0'; text++) {
        size += *text == '\n';
        ret_text[size - (*text == '\n')] = '\r';
        ret_text[size++] = *text;
    }
    ret_text[size] = '\0';
}

static void files_load_as_people_save_them(void **state)
{
    (void)state;
    char text[4096], crlf[8192], path[PATH_SIZE];
    read_file(server.cert, text);
    with_crlf(text, crlf);
    snprintf(path, sizeof path, "%s/saved.pem", authority.folder);
    const struct {
        const char *before, *text, *after;
    } saved[] = {{"", text, ""},
                 {"\xef\xbb\xbf", text, ""},
                 {"", crlf, "\r\n\r\n"},
                 {"\xef\xbb\xbf\r\n", crlf, ""},
                 {"issuer: me\n\n", text, "\nthe end"}};
    for (size_t i = 0; i < sizeof saved / sizeof saved[0]; i++) {
        write_file(path, saved[i].before, saved[i].text, saved[i].after);
        struct pair pair = server;
        strcpy(pair.cert, path);
        tls_context_release(load(&pair, authority.path, NULL));
    }
    text[strlen(text) - 1] = '\0'; /* Without a newline at its end. */
    write_file(path, "", text, "");
    tls_context_release(load(NULL, path, NULL));

    /* No way of joining files hides the second one, which has the server's certificate. */
    static const char *const joints[] = {"", "\xef\xbb\xbf", "\n\n\xef\xbb\xbf", "\r", "\n  "};
    char first[4096];
    read_file(authority.path, first);
    first[strlen(first) - 1] = '\0';
    for (size_t i = 0; i < sizeof joints / sizeof joints[0]; i++) {
        write_file(path, first, joints[i], text);
        struct pair pair = server;
        strcpy(pair.cert, path);
        tls_context_release(load(&pair, /* ca= */ NULL, /* crl= */ NULL));
    }
}

static void wrong_files_are_named_with_the_reason(void **state)
{
    (void)state;
    char key[4096], text[4096], path[PATH_SIZE], encrypted[PATH_SIZE];
    read_file(server.key, key);
    read_file(server.cert, text);
    snprintf(path, sizeof path, "%s/wrong.pem", authority.folder);
    snprintf(encrypted, sizeof encrypted, "%s/encrypted.key", authority.folder);
    text[200] = '!';
    write_file(path, "", text, "");
    EVP_PKEY *secret = EVP_EC_gen("P-256");
    FILE *file = fopen(encrypted, "we");
    assert_non_null(file);
    assert_int_equal(
        PEM_write_PKCS8PrivateKey(file, secret, EVP_aes_128_cbc(), "pass", 4, NULL, NULL), 1);
    fclose(file);
    EVP_PKEY_free(secret);
    const struct {
        struct tls_files files;
        const char *error;
    } rows[] = {
        {{.cert = "/none/x.pem", .key = server.key}, "/none/x.pem: No such file"},
        {{.cert = server.key, .key = server.key}, "no certificate in PEM format"},
        {{.cert = path, .key = server.key}, "wrong.pem: its certificate is damaged"},
        {{.cert = server.cert, .key = server.cert}, "no valid private key in PEM format"},
        {{.cert = server.cert, .key = client.key}, "does not match the certificate"},
        {{.cert = server.cert, .key = encrypted}, "the key is encrypted"},
        {{.ca = server.key}, "no certificate in PEM format"},
        {{.ca = path}, "damaged"},
        {{.ca = "/"}, "/: "},
        {{.ca = authority.path, .crl = authority.path}, "no list of revoked certificates"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        char error[TLS_ERROR_MAX];
        struct tls_context *context = tls_context_new(&rows[i].files, error);
        if (context != NULL || strstr(error, rows[i].error) == NULL) {
            fail_msg("row %zu: \"%s\" lacks \"%s\"", i, error, rows[i].error);
        }
    }
    write_file(path, "\xff\xfe-", "", "");
    char error[TLS_ERROR_MAX];
    assert_null(tls_context_new(&(struct tls_files){.ca = path}, error));
    assert_non_null(strstr(error, "this is UTF-16"));
}

static void changed_files_are_loaded_and_broken_ones_are_not(void **state)
{
    (void)state;
    char error[TLS_ERROR_MAX], text[4096];
    const struct tls_files files = {
        .cert = server.cert, .key = server.key, .ca = authority.path};
    struct tls_source *source =
        tls_source_open(&files, &(struct tls_needs){.uri = "lockd://c/replica/1"}, error);
    assert_non_null(source);
    assert_null(
        tls_source_open(&files, &(struct tls_needs){.uri = "lockd://c/replica/10"}, error));
    assert_non_null(strstr(error, "lockd://c/replica/10"));
    struct tls_context *first = tls_source_context(source);
    assert_false(tls_source_update(source, TLS_UPDATE_CHANGED));

    read_file(server.cert, text);
    write_file(server.cert, "", "broken", "");
    assert_false(tls_source_update(source, TLS_UPDATE_SETTLED)); /* It may still change. */
    assert_true(tls_source_update(source, TLS_UPDATE_SETTLED));
    assert_true(tls_source_problem(source, TLS_PROBLEM_REFUSED, error));
    assert_non_null(strstr(error, "server.pem: "));
    assert_ptr_equal(tls_source_context(source), first);
    assert_false(tls_source_update(source, TLS_UPDATE_CHANGED)); /* Once is enough. */

    write_file(server.cert, text, "", "\n");
    assert_true(tls_source_update(source, TLS_UPDATE_CHANGED));
    assert_false(tls_source_problem(source, TLS_PROBLEM_REFUSED, error));
    assert_ptr_not_equal(tls_source_context(source), first);
    tls_source_close(source);
}

/* ------------------------------------------------------------------- streams */

static void content_arrives_whole_in_any_pieces(void **state)
{
    (void)state;
    struct tls_context *accepts = load(&server, authority.path, authority.crl);
    struct tls_context *connects = load(&client, authority.path, NULL);
    static uint8_t sent[CONTENT_MAX];
    for (unsigned seed = 1; seed <= 12; seed++) {
        srand(seed);
        struct end *a = end_of(tls_stream_accept(accepts));
        struct end *c = end_of(tls_stream_connect(connects, "10.0.0.1", NULL, NULL));
        shake(c, a, seed % 4 == 0 ? 1 : 1 + (size_t)rand() % 2000);
        assert_int_equal(tls_stream_state(a->stream), TLS_READY);
        assert_int_equal(tls_stream_state(c->stream), TLS_READY);
        size_t size = 0;
        while (size < CONTENT_MAX / 2) {
            const size_t part = (size_t)rand() % (seed % 2 == 0 ? 40000 : 300) + 1;
            for (size_t i = 0; i < part; i++) {
                sent[size + i] = (uint8_t)rand();
            }
            assert_true(tls_stream_send(c->stream, sent + size, part));
            size += part;
            while (rand() % 3 != 0 && move(c, a, (size_t)rand() % 20000 + 1)) {
            }
        }
        shake(c, a, 7000);
        assert_int_equal(a->size, size);
        assert_memory_equal(a->content, sent, size);
        tls_stream_trim(a->stream);
        assert_true(tls_stream_send(a->stream, "bye", 3));
        tls_stream_end(a->stream);
        shake(a, c, SIZE_MAX);
        assert_memory_equal(c->content, "bye", 3);
        assert_int_equal(tls_stream_state(c->stream), TLS_ENDED);
        free_end(a);
        free_end(c);
    }
    tls_context_release(accepts);
    tls_context_release(connects);
}

static void each_refusal_has_a_reason_on_both_sides(void **state)
{
    (void)state;
    const struct pair old = authority_make(&authority, "old", NULL, -1, false);
    const struct pair revoked = authority_make(&authority, "revoked", NULL, 10, true);
    const struct pair expired =
        authority_make(&authority, "expired", "DNS:a.example", -1, false);
    const struct pair foreign = authority_make(&stranger, "foreign", NULL, 10, false);
    const struct {
        const struct pair *server, *client;
        const char *ca; /* That the client trusts. */
        const char *host, *uri;
        const char *at_server, *at_client;
    } rows[] = {
        {&server, &client, authority.path, "b.example", NULL, "it refuses this side's certificate",
         "its certificate is for a.example, 10.0.0.1, lockd://c/replica/1, not for b.example"},
        {&server, &client, authority.path, "10.0.0.2", NULL, "it refuses", "not for 10.0.0.2"},
        {&server, &client, authority.path, "server", NULL, "it refuses", "not for server"},
        {&server, &client, authority.path, NULL, "lockd://c/replica/2", "it refuses",
         "not for lockd://c/replica/2"},
        {&client, &client, authority.path, "client", NULL, "it refuses",
         "isn't meant for this side"},
        {&expired, &client, authority.path, "a.example", NULL, "it has expired", "has expired"},
        {&server, &client, stranger.path, "a.example", NULL, "doesn't trust its CA",
         "not from a CA that is trusted here"},
        {&server, NULL, authority.path, "a.example", NULL, "it gave no certificate",
         "it demands a certificate"},
        {&server, &old, authority.path, "a.example", NULL, "has expired", "it has expired"},
        {&server, &revoked, authority.path, "a.example", NULL, "was revoked", "it was revoked"},
        {&server, &foreign, authority.path, "a.example", NULL, "not from a CA that is trusted here",
         "doesn't trust its CA"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct tls_context *accepts = load(rows[i].server, authority.path, authority.crl);
        struct tls_context *connects = load(rows[i].client, rows[i].ca, NULL);
        struct end *a = end_of(tls_stream_accept(accepts));
        struct end *c = end_of(tls_stream_connect(connects, rows[i].host, rows[i].uri, NULL));
        ERR_put_error(ERR_LIB_USER, 0, 1, "", 0); /* The program's, not ours. */
        shake(c, a, SIZE_MAX);
        if (tls_stream_state(a->stream) != TLS_FAILED ||
            tls_stream_state(c->stream) != TLS_FAILED ||
            strstr(tls_stream_why(a->stream), rows[i].at_server) == NULL ||
            strstr(tls_stream_why(c->stream), rows[i].at_client) == NULL) {
            fail_msg("row %zu: \"%s\" and \"%s\"", i, tls_stream_why(a->stream),
                     tls_stream_why(c->stream));
        }
        free_end(a);
        free_end(c);
        tls_context_release(accepts);
        tls_context_release(connects);
    }
}

/* Returns the ticket that the client got; NULL: it used `ticket`, which is still good. */
static struct tls_ticket *connect_with(struct tls_context *accepts,
                                       struct tls_context *connects, struct tls_ticket *ticket)
{
    struct end *a = end_of(tls_stream_accept(accepts));
    struct end *c = end_of(tls_stream_connect(connects, "a.example", NULL, ticket));
    shake(c, a, SIZE_MAX);
    assert_int_equal(tls_stream_state(c->stream), TLS_READY);
    assert_false(tls_stream_has_uri_below(a->stream, "lockd://"));
    char names[TLS_NAMES_MAX];
    assert_string_equal(tls_stream_names(a->stream, names), "client");
    struct tls_ticket *next = tls_stream_take_ticket(c->stream);
    free_end(a);
    free_end(c);
    return next;
}

static void a_ticket_is_good_for_its_context_only(void **state)
{
    (void)state;
    struct tls_context *accepts = load(&server, authority.path, NULL);
    struct tls_context *later = load(&server, authority.path, NULL);
    struct tls_context *connects = load(&client, authority.path, NULL);
    struct tls_ticket *ticket = connect_with(accepts, connects, NULL);
    assert_non_null(ticket);
    assert_null(connect_with(accepts, connects, ticket));
    assert_null(connect_with(accepts, connects, ticket));
    struct tls_ticket *next = connect_with(later, connects, ticket);
    assert_non_null(next);
    tls_ticket_free(next);
    tls_context_release(connects); /* The client's files have changed. */
    connects = load(&client, authority.path, NULL);
    next = connect_with(accepts, connects, ticket);
    assert_non_null(next);
    tls_ticket_free(next);
    tls_ticket_free(ticket);
    tls_context_release(accepts);
    tls_context_release(later);
    tls_context_release(connects);
}

static void noise_ends_a_stream(void **state)
{
    (void)state;
    struct tls_context *accepts = load(&server, NULL, NULL);
    for (unsigned seed = 1; seed <= 200; seed++) {
        srand(seed);
        uint8_t noise[600], content[sizeof noise + TLS_HELD_MAX];
        struct end *a = end_of(tls_stream_accept(accepts));
        struct tls_context *connects = load(NULL, authority.path, NULL);
        struct end *c = end_of(tls_stream_connect(connects, "a.example", NULL, NULL));
        size_t size = 0;
        memcpy(noise, tls_stream_output(c->stream, &size), 250);
        noise[(size_t)rand() % 250] ^= (uint8_t)(1 + rand() % 255);
        (void)tls_stream_receive(a->stream, noise, 250, content);
        for (size_t i = 0; i < sizeof noise; i++) {
            noise[i] = (uint8_t)rand();
        }
        for (int i = 0; i < 60; i++) { /* More than a record can hold. */
            (void)tls_stream_receive(a->stream, noise, sizeof noise, content);
        }
        assert_int_equal(tls_stream_state(a->stream), TLS_FAILED);
        assert_false(tls_stream_send(a->stream, "x", 1));
        free_end(a);
        free_end(c);
        tls_context_release(connects);
    }
    tls_context_release(accepts);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(files_load_as_people_save_them),
        cmocka_unit_test(wrong_files_are_named_with_the_reason),
        cmocka_unit_test(changed_files_are_loaded_and_broken_ones_are_not),
        cmocka_unit_test(content_arrives_whole_in_any_pieces),
        cmocka_unit_test(each_refusal_has_a_reason_on_both_sides),
        cmocka_unit_test(a_ticket_is_good_for_its_context_only),
        cmocka_unit_test(noise_ends_a_stream),
    };
    return cmocka_run_group_tests(tests, open_all, close_all);
}
