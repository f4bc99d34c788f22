/* SPDX-License-Identifier: Apache-2.0
 *
 * crl.c -- see crl.h.
 */
#include "libclient/shared/tls/crl.h"

#include "libclient/shared/tls/internal.h"

#include <openssl/sha.h>
#include <stdio.h>
#include <string.h>

/* A replica entry's serial number is "lock" and the first bytes of the URI's SHA-256 digest.  It is
 * longer than the serial numbers of lockctl's certificates, and RFC 5280 allows 20 bytes. */
static const uint8_t mark[] = {'l', 'o', 'c', 'k'};
enum { SERIAL_BYTES = 20 };

ASN1_INTEGER *tls_crl_replica_serial(const char *uri)
{
    uint8_t bytes[sizeof mark + SHA256_DIGEST_LENGTH];
    ASN1_INTEGER *serial = ASN1_INTEGER_new();
    memcpy(bytes, mark, sizeof mark);
    if (serial == NULL || SHA256((const uint8_t *)uri, strlen(uri), bytes + sizeof mark) == NULL ||
        ASN1_STRING_set(serial, bytes, SERIAL_BYTES) != 1) {
        ASN1_INTEGER_free(serial);
        return NULL;
    }
    return serial;
}

bool tls_crl_is_replica_serial(const ASN1_INTEGER *serial)
{
    return ASN1_STRING_length(serial) == SERIAL_BYTES &&
           memcmp(ASN1_STRING_get0_data(serial), mark, sizeof mark) == 0;
}

bool tls_crl_is_replica_entry(const X509_REVOKED *entry)
{
    return tls_crl_is_replica_serial(X509_REVOKED_get0_serialNumber(entry));
}

bool tls_crl_has_entry(X509_CRL *crl, const X509_REVOKED *entry)
{
    X509_REVOKED *own = NULL;
    return X509_CRL_get0_by_serial(crl, &own, X509_REVOKED_get0_serialNumber(entry)) != 0 &&
           (!tls_crl_is_replica_entry(entry) ||
            ASN1_TIME_compare(X509_REVOKED_get0_revocationDate(own),
                              X509_REVOKED_get0_revocationDate(entry)) >= 0);
}

static bool has_entry_after(X509_CRL *crl, const char *uri, const X509 *certificate)
{
    ASN1_INTEGER *serial = tls_crl_replica_serial(uri);
    X509_REVOKED *entry = NULL;
    const bool found = serial != NULL && X509_CRL_get0_by_serial(crl, &entry, serial) == 1 &&
                       ASN1_TIME_compare(X509_get0_notBefore(certificate),
                                         X509_REVOKED_get0_revocationDate(entry)) < 0;
    ASN1_INTEGER_free(serial);
    return found;
}

static bool names_replica(X509_CRL *crl, X509 *certificate)
{
    static const char scheme[] = "lockd://";
    char name[TLS_NAME_MAX], all[TLS_NAME_MAX + 1];
    bool named = false;
    for (size_t at = 0; !named && tls_certificate_name(certificate, at, name); at++) {
        if (strncmp(name, scheme, strlen(scheme)) == 0) {
            snprintf(all, sizeof all, "%.*s/*", (int)(strrchr(name, '/') - name), name);
            named = has_entry_after(crl, name, certificate) ||
                    has_entry_after(crl, all, certificate);
        }
    }
    return named;
}

bool tls_crl_names(X509_CRL *crl, X509 *certificate)
{
    /* A lookup returns 2 if the certificate is valid again. */
    return X509_CRL_get0_by_cert(crl, /* ret= */ NULL, certificate) == 1 ||
           (sk_X509_REVOKED_num(X509_CRL_get_REVOKED(crl)) > 0 &&
            X509_NAME_cmp(X509_CRL_get_issuer(crl), X509_get_issuer_name(certificate)) == 0 &&
            names_replica(crl, certificate));
}

/* Other CA programs drop expired certificates from their later lists.  lockctl drops nothing, and
 * only its lists last exactly as long as their CA. */
bool tls_crl_may_be_pruned(const X509_CRL *list, const X509_CRL *other, const X509 *ca)
{
    const ASN1_TIME *end = X509_CRL_get0_nextUpdate(list);
    return (end == NULL || ca == NULL || ASN1_TIME_compare(end, X509_get0_notAfter(ca)) != 0) &&
           ASN1_TIME_compare(X509_CRL_get0_lastUpdate(list), X509_CRL_get0_lastUpdate(other)) > 0;
}
