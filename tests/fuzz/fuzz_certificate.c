/* SPDX-License-Identifier: Apache-2.0
 *
 * The names in a client's certificate, and the patterns of `identities`.  A client gets the
 * principal of a pattern exactly if one of its names matches.  Else it is refused or gets a valid
 * principal, which is never root.  A read-only certificate is never a replica's.  Names for
 * messages are printable.
 *
 * Input: a pattern ended by a 0, the size of the common name and that name, and then the
 * extension subjectAltName in DER.
 */
#include "tests/fuzz/fuzz.h"

#include <fnmatch.h>
#include <openssl/err.h>
#include <openssl/x509v3.h>

#include "libclient/shared/tls/internal.h"
#include "lockd/os/certificates.h"

#define MAPPED "mapped"

static X509 *certificate;

bool __wrap_tls_stream_name(const struct tls_stream *stream, size_t at, char *ret_name);
bool __wrap_tls_stream_name(const struct tls_stream *stream, size_t at, char *ret_name)
{
    (void)stream;
    return tls_certificate_name(certificate, at, ret_name);
}

X509 *__wrap_tls_peer_certificate(const struct tls_stream *stream);
X509 *__wrap_tls_peer_certificate(const struct tls_stream *stream)
{
    (void)stream;
    return certificate;
}

static void make_certificate(struct bytes common, struct bytes extension)
{
    ASN1_OCTET_STRING *der = ASN1_OCTET_STRING_new();
    certificate = X509_new();
    ASN1_OCTET_STRING_set(der, extension.data, (int)extension.size);
    X509_EXTENSION *names = X509_EXTENSION_create_by_NID(NULL, NID_subject_alt_name, 0, der);
    const bool made = X509_add_ext(certificate, names, /* at= */ -1) == 1 &&
                      (common.size == 0 ||
                       X509_NAME_add_entry_by_NID(X509_get_subject_name(certificate),
                                                  NID_commonName, V_ASN1_UTF8STRING, common.data,
                                                  (int)common.size, /* at= */ -1, 0) == 1);
    assert(made);
    X509_EXTENSION_free(names);
    ASN1_OCTET_STRING_free(der);
}

static bool is_printable(const char *text)
{
    while (*text >= ' ' && *text <= '~') {
        text++;
    }
    return *text == 0;
}

static bool has_matching_name(const char *pattern)
{
    char name[TLS_NAME_MAX], glob[2 * CONFIG_IDENTITY_MAX], *end = glob;
    bool found = false;
    for (const char *at = pattern; *at != 0; at++) {
        *end = '\\';
        end += *at != '*';
        *end++ = *at;
    }
    *end = 0;
    for (size_t at = 0; tls_certificate_name(certificate, at, name); at++) {
        assert(is_printable(name));
        found |= name[0] != 0 && fnmatch(glob, name, /* flags= */ 0) == 0;
    }
    return found;
}

static void identify(const struct config *config)
{
    struct certified who;
    char error[CERTIFICATES_PROBLEM_MAX] = "";
    const bool known = certificates_identify(config, /* stream= */ NULL, &who, error);
    assert(known ? config_is_principal(who.principal) && strcmp(who.principal, LEASE_ROOT) != 0
                 : is_message(error, sizeof error) && is_printable(error));
    if (tls_stream_is_read_only(/* stream= */ NULL, /* ret_uri= */ NULL)) {
        assert(who.replica[0] == 0);
    } else if (config->identities_count == 1) {
        const bool mapped = known && strcmp(who.principal, MAPPED) == 0;
        assert(mapped == has_matching_name(config->identities[0].name) ||
               has_matching_name(MAPPED));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct config config;
    char text[1024], error[CONFIG_ERROR_MAX], names[TLS_NAMES_MAX];
    struct reader r = reader_over(bytes_of(data, size));
    char *pattern = pick_string(&r);
    const struct bytes common = pick_bytes(&r, UINT8_MAX);
    make_certificate(common, pick_rest(&r));
    snprintf(text, sizeof text,
             "{\"cell\": \"c\", \"replica\": 1, \"data_dir\": \"/d\", \"peers\": {\"1\": \"h:1\"},"
             "\"tls\": {\"cert\": \"/c\", \"key\": \"/k\", \"ca\": \"/a\"},"
             "\"identities\": {\"%.300s\": \"" MAPPED "\"}}",
             pattern);
    if (strchr(pattern, '"') == NULL && config_parse("f", text, strlen(text), &config, error)) {
        identify(&config);
    }
    assert(is_printable(tls_certificate_names(certificate, names)) && names[0] != 0);
    (void)tls_certificate_has_uri(certificate, "lockd://c/", /* whole= */ false);
    X509_free(certificate);
    ERR_clear_error();
    free(pattern);
    return 0;
}
