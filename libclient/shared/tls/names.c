/* SPDX-License-Identifier: Apache-2.0
 *
 * names.c -- the names in certificates.
 */
#include "libclient/shared/tls/internal.h"

#include <arpa/inet.h>
#include <fnmatch.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <string.h>

bool tls_certificate_has_uri(X509 *certificate, const char *uri, bool exact)
{
    bool found = false;
    GENERAL_NAMES *names =
        certificate == NULL
            ? NULL
            : X509_get_ext_d2i(certificate, NID_subject_alt_name, /* crit= */ NULL, NULL);
    for (int i = 0; i < sk_GENERAL_NAME_num(names) && !found; i++) {
        const GENERAL_NAME *name = sk_GENERAL_NAME_value(names, i);
        const ASN1_IA5STRING *text =
            name->type == GEN_URI ? name->d.uniformResourceIdentifier : NULL;
        const size_t size = text != NULL ? (size_t)ASN1_STRING_length(text) : 0;
        found = (exact ? size == strlen(uri) : size > strlen(uri)) &&
                memcmp(ASN1_STRING_get0_data(text), uri, strlen(uri)) == 0;
    }
    GENERAL_NAMES_free(names);
    return found;
}

bool tls_certificate_has_host(X509 *certificate, const char *host)
{
    struct in6_addr address;
    if (certificate == NULL) {
        return false;
    }
    const bool numeric =
        inet_pton(AF_INET, host, &address) == 1 || inet_pton(AF_INET6, host, &address) == 1;
    return numeric ? X509_check_ip_asc(certificate, host, /* flags= */ 0) == 1
                   : X509_check_host(certificate, host, strlen(host), TLS_HOST_FLAGS,
                                     /* peername= */ NULL) == 1;
}

/* Copies a name.  Returns false, and writes "", if the name isn't printable ASCII or is too
 * long.  A NUL within a name could make it look like a different name. */
static bool copy_name(const ASN1_STRING *text, char ret_name[TLS_NAME_MAX])
{
    const size_t size = (size_t)ASN1_STRING_length(text);
    const unsigned char *data = ASN1_STRING_get0_data(text);
    bool good = size < TLS_NAME_MAX;
    for (size_t i = 0; i < size && good; i++) {
        good = data[i] >= ' ' && data[i] <= '~';
    }
    if (good) {
        memcpy(ret_name, data, size);
    }
    ret_name[good ? size : 0] = '\0';
    return good;
}

/* Converts a DNS name to lower case, because the case of its letters has no meaning. */
static void lower_case(char *name)
{
    for (; *name != '\0'; name++) {
        if (*name >= 'A' && *name <= 'Z') {
            *name = (char)(*name - 'A' + 'a');
        }
    }
}

static void copy_common_name(X509 *certificate, char ret_name[TLS_NAME_MAX])
{
    const X509_NAME *subject = X509_get_subject_name(certificate);
    const int at = X509_NAME_get_index_by_NID(subject, NID_commonName, /* lastpos= */ -1);
    if (at >= 0) {
        copy_name(X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at)), ret_name);
    }
}

bool tls_certificate_name(X509 *certificate, size_t at, char ret_name[TLS_NAME_MAX])
{
    static const int types[] = {GEN_URI, GEN_DNS};
    size_t count = 0;
    bool found = false;
    ret_name[0] = '\0';
    if (certificate == NULL) {
        return false;
    }
    GENERAL_NAMES *names =
        X509_get_ext_d2i(certificate, NID_subject_alt_name, /* crit= */ NULL, NULL);
    for (size_t t = 0; t < sizeof types / sizeof types[0]; t++) {
        for (int i = 0; i < sk_GENERAL_NAME_num(names) && !found; i++) {
            const GENERAL_NAME *name = sk_GENERAL_NAME_value(names, i);
            if (name->type == types[t] && count++ == at) {
                copy_name(name->d.ia5, ret_name);
                if (name->type == GEN_DNS) {
                    lower_case(ret_name);
                }
                found = true;
            }
        }
    }
    GENERAL_NAMES_free(names);
    if (count == 0 && at == 0) {
        copy_common_name(certificate, ret_name);
        found = true;
    }
    return found;
}

static bool is_read_only(X509 *certificate, char *ret_uri)
{
    char name[TLS_NAME_MAX];
    for (size_t at = 0; tls_certificate_name(certificate, at, name); at++) {
        if (fnmatch("lockd://*/read-replica/*", name, FNM_PATHNAME) == 0) {
            if (ret_uri != NULL) {
                memcpy(ret_uri, name, sizeof name);
            }
            return true;
        }
    }
    return false;
}

bool tls_stream_is_read_only(const struct tls_stream *stream, char ret_uri[TLS_NAME_MAX])
{
    return is_read_only(tls_peer_certificate(stream), ret_uri);
}

bool tls_context_is_read_only(const struct tls_context *context)
{
    return is_read_only(sk_X509_value(context->chain, 0), /* ret_uri= */ NULL);
}

bool tls_context_has_host(const struct tls_context *context, const char *host)
{
    return tls_certificate_has_host(sk_X509_value(context->chain, 0), host);
}

/* Appends a name to the list for messages.  Anyone may have put the name into a certificate, so
 * only harmless characters are copied. */
static void add_name(char names[TLS_NAMES_MAX], const char *name, size_t size)
{
    size_t at = strlen(names);
    if (at > 0 && at + 2 < TLS_NAMES_MAX) {
        names[at++] = ',';
        names[at++] = ' ';
    }
    for (size_t i = 0; i < size && at + 1 < TLS_NAMES_MAX; i++) {
        const bool printable = name[i] > ' ' && name[i] <= '~';
        names[at++] = (char)(printable ? name[i] : '?');
    }
    names[at] = '\0';
}

static void add_general_name(char names[TLS_NAMES_MAX], const GENERAL_NAME *name)
{
    char address[INET6_ADDRSTRLEN];
    if (name->type == GEN_DNS || name->type == GEN_URI || name->type == GEN_EMAIL) {
        const ASN1_IA5STRING *text = name->d.ia5;
        add_name(names, (const char *)ASN1_STRING_get0_data(text),
                 (size_t)ASN1_STRING_length(text));
    } else if (name->type == GEN_IPADD) {
        const ASN1_OCTET_STRING *bytes = name->d.iPAddress;
        const int family = ASN1_STRING_length(bytes) == 4 ? AF_INET : AF_INET6;
        if ((family == AF_INET || ASN1_STRING_length(bytes) == 16) &&
            inet_ntop(family, ASN1_STRING_get0_data(bytes), address, sizeof address) != NULL) {
            add_name(names, address, strlen(address));
        }
    }
}

const char *tls_certificate_names(X509 *certificate, char ret_names[TLS_NAMES_MAX])
{
    ret_names[0] = '\0';
    GENERAL_NAMES *names =
        certificate == NULL
            ? NULL
            : X509_get_ext_d2i(certificate, NID_subject_alt_name, /* crit= */ NULL, NULL);
    for (int i = 0; i < sk_GENERAL_NAME_num(names); i++) {
        add_general_name(ret_names, sk_GENERAL_NAME_value(names, i));
    }
    GENERAL_NAMES_free(names);
    if (ret_names[0] == '\0' && certificate != NULL) {
        char common[TLS_NAMES_MAX] = "";
        (void)X509_NAME_get_text_by_NID(X509_get_subject_name(certificate), NID_commonName,
                                        common, sizeof common);
        add_name(ret_names, common, strlen(common));
    }
    if (ret_names[0] == '\0') {
        snprintf(ret_names, TLS_NAMES_MAX, "no name");
    }
    return ret_names;
}
