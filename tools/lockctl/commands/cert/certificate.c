/* SPDX-License-Identifier: Apache-2.0
 *
 * certificate.c -- see certificate.h.
 */
#include "tools/lockctl/commands/cert/certificate.h"

#include "libclient/shared/tls/crl.h"

#include <openssl/rand.h>
#include <openssl/x509v3.h>
#include <stdio.h>

enum {
    SERIAL_BITS = 127,   /* Positive, and short enough for 20 bytes. */
    CLOCK_SKEW_S = 3600, /* Clocks of other hosts may be behind by this much. */
};

void certificate_free(struct certificate *c)
{
    X509_free(c->x509);
    EVP_PKEY_free(c->key);
    *c = (struct certificate){.x509 = NULL};
}

bool certificate_has_expired(const X509 *x509)
{
    time_t earliest = time(NULL) - CLOCK_SKEW_S;
    return X509_cmp_time(X509_get0_notAfter(x509), &earliest) < 0;
}

static bool set_serial(X509 *x509)
{
    BIGNUM *number = BN_new();
    const bool good = number != NULL &&
                      BN_rand(number, SERIAL_BITS, BN_RAND_TOP_ANY, BN_RAND_BOTTOM_ANY) == 1 &&
                      BN_to_ASN1_INTEGER(number, X509_get_serialNumber(x509)) != NULL;
    BN_free(number);
    return good;
}

static bool add_extension(X509 *x509, X509 *issuer, int id, const char *value)
{
    X509V3_CTX context;
    X509V3_set_ctx_nodb(&context);
    X509V3_set_ctx(&context, issuer, x509, /* req= */ NULL, /* crl= */ NULL, /* flags= */ 0);
    X509_EXTENSION *extension = X509V3_EXT_conf_nid(/* conf= */ NULL, &context, id, value);
    const bool good = extension != NULL && X509_add_ext(x509, extension, /* at= */ -1) == 1;
    X509_EXTENSION_free(extension);
    return good;
}

/* Makes a certificate with a new key, without extensions. */
static bool begin(const char *name, int days, struct certificate *ret_certificate)
{
    *ret_certificate = (struct certificate){.x509 = X509_new(), .key = EVP_EC_gen("P-256")};
    X509 *x509 = ret_certificate->x509;
    return x509 != NULL && ret_certificate->key != NULL &&
           X509_set_version(x509, X509_VERSION_3) == 1 && set_serial(x509) &&
           X509_gmtime_adj(X509_getm_notBefore(x509), -CLOCK_SKEW_S) != NULL &&
           X509_time_adj_ex(X509_getm_notAfter(x509), days, /* seconds= */ 0, NULL) != NULL &&
           X509_set_pubkey(x509, ret_certificate->key) == 1 &&
           X509_NAME_add_entry_by_txt(X509_get_subject_name(x509), "CN", MBSTRING_UTF8,
                                      (const unsigned char *)name, /* len= */ -1,
                                      /* loc= */ -1, /* set= */ 0) == 1;
}

bool certificate_make_ca(int days, struct certificate *ret_ca)
{
    uint8_t random[4];
    char name[32];
    if (RAND_bytes(random, sizeof random) != 1) {
        return false;
    }
    /* Each CA gets a different name, because a certificate names its CA, and a file may have
     * several CAs. */
    snprintf(name, sizeof name, "lockd CA %02x%02x%02x%02x", random[0], random[1], random[2],
             random[3]);
    const bool good =
        begin(name, days, ret_ca) &&
        X509_set_issuer_name(ret_ca->x509, X509_get_subject_name(ret_ca->x509)) == 1 &&
        add_extension(ret_ca->x509, ret_ca->x509, NID_basic_constraints, "critical,CA:TRUE") &&
        add_extension(ret_ca->x509, ret_ca->x509, NID_key_usage,
                      "critical,keyCertSign,cRLSign") &&
        add_extension(ret_ca->x509, ret_ca->x509, NID_subject_key_identifier, "hash") &&
        X509_sign(ret_ca->x509, ret_ca->key, EVP_sha256()) > 0;
    if (!good) {
        certificate_free(ret_ca);
    }
    return good;
}

bool certificate_make(const struct certificate *ca, const char *name, const char *names,
                      bool serves, int days, struct certificate *ret_certificate)
{
    const bool begun = begin(name, days, ret_certificate);
    X509 *x509 = ret_certificate->x509;
    const bool good =
        begun && X509_set_issuer_name(x509, X509_get_subject_name(ca->x509)) == 1 &&
        add_extension(x509, ca->x509, NID_basic_constraints, "critical,CA:FALSE") &&
        add_extension(x509, ca->x509, NID_key_usage, "critical,digitalSignature") &&
        add_extension(x509, ca->x509, NID_ext_key_usage,
                      serves ? "serverAuth,clientAuth" : "clientAuth") &&
        add_extension(x509, ca->x509, NID_authority_key_identifier, "keyid") &&
        (names == NULL || add_extension(x509, ca->x509, NID_subject_alt_name, names)) &&
        X509_sign(x509, ca->key, EVP_sha256()) > 0;
    if (!good) {
        certificate_free(ret_certificate);
    }
    return good;
}

bool certificate_postpone(const struct certificate *ca, X509 *x509, time_t from_s)
{
    return ASN1_TIME_cmp_time_t(X509_get0_notBefore(x509), from_s) >= 0 ||
           (ASN1_TIME_set(X509_getm_notBefore(x509), from_s) != NULL &&
            X509_sign(x509, ca->key, EVP_sha256()) > 0);
}

/* ------------------------------------------------------------------ revocation */

static bool add_revoked(X509_CRL *crl, const ASN1_INTEGER *serial, const ASN1_TIME *date)
{
    X509_REVOKED *entry = X509_REVOKED_new();
    const bool good = entry != NULL &&
                      X509_REVOKED_set_serialNumber(entry, (ASN1_INTEGER *)serial) == 1 &&
                      X509_REVOKED_set_revocationDate(entry, (ASN1_TIME *)date) == 1 &&
                      X509_CRL_add0_revoked(crl, entry) == 1;
    if (!good) {
        X509_REVOKED_free(entry);
    }
    return good;
}

/* Adds an entry, or moves an existing one to `date` if that is later. */
static bool set_revoked(X509_CRL *crl, const ASN1_INTEGER *serial, const ASN1_TIME *date)
{
    X509_REVOKED *entry = NULL;
    if (X509_CRL_get0_by_serial(crl, &entry, serial) != 1) {
        return add_revoked(crl, serial, date);
    }
    return ASN1_TIME_compare(X509_REVOKED_get0_revocationDate(entry), date) >= 0 ||
           X509_REVOKED_set_revocationDate(entry, (ASN1_TIME *)date) == 1;
}

/* Numbers the revocation list.  RFC 5280 requires a number that grows with each list. */
static bool set_list_number(X509_CRL *crl, const X509_CRL *before)
{
    ASN1_INTEGER *number =
        before != NULL ? X509_CRL_get_ext_d2i(before, NID_crl_number, NULL, NULL) : NULL;
    const int64_t last = number != NULL ? ASN1_INTEGER_get(number) : 0;
    number = number != NULL ? number : ASN1_INTEGER_new();
    const bool good = number != NULL && ASN1_INTEGER_set_int64(number, last + 1) == 1 &&
                      X509_CRL_add1_ext_i2d(crl, NID_crl_number, number, /* crit= */ 0,
                                            X509V3_ADD_REPLACE) == 1;
    ASN1_INTEGER_free(number);
    return good;
}

/* Returns a copy of the last list, or an empty one. */
static X509_CRL *begin_list(const struct certificate *ca, const X509_CRL *before)
{
    X509_CRL *crl = before != NULL ? X509_CRL_dup(before) : X509_CRL_new();
    if (crl == NULL || before != NULL) {
        return crl;
    }
    X509V3_CTX context;
    X509V3_set_ctx_nodb(&context);
    X509V3_set_ctx(&context, ca->x509, /* subject= */ NULL, /* req= */ NULL, crl,
                   /* flags= */ 0);
    X509_EXTENSION *issuer =
        X509V3_EXT_conf_nid(/* conf= */ NULL, &context, NID_authority_key_identifier, "keyid");
    const bool good = issuer != NULL && X509_CRL_set_version(crl, X509_CRL_VERSION_2) == 1 &&
                      X509_CRL_set_issuer_name(crl, X509_get_subject_name(ca->x509)) == 1 &&
                      X509_CRL_add_ext(crl, issuer, /* loc= */ -1) == 1;
    X509_EXTENSION_free(issuer);
    if (!good) {
        X509_CRL_free(crl);
        return NULL;
    }
    return crl;
}

/* The entry is dated `ahead_s` seconds from now. */
static X509_CRL *revoke_at(const struct certificate *ca, const X509_CRL *before,
                           const ASN1_INTEGER *serial, long ahead_s)
{
    ASN1_TIME *now = X509_gmtime_adj(NULL, -CLOCK_SKEW_S);
    ASN1_TIME *date = X509_gmtime_adj(NULL, ahead_s);
    X509_CRL *crl = begin_list(ca, before);
    /* The list is valid as long as the CA, because nothing renews it regularly. */
    const bool good = now != NULL && date != NULL && crl != NULL &&
                      X509_CRL_set1_lastUpdate(crl, now) == 1 &&
                      X509_CRL_set1_nextUpdate(crl, X509_get0_notAfter(ca->x509)) == 1 &&
                      (serial == NULL || set_revoked(crl, serial, date)) &&
                      set_list_number(crl, before) && X509_CRL_sort(crl) == 1 &&
                      X509_CRL_sign(crl, ca->key, EVP_sha256()) > 0;
    ASN1_TIME_free(now);
    ASN1_TIME_free(date);
    if (!good) {
        X509_CRL_free(crl);
        return NULL;
    }
    return crl;
}

X509_CRL *certificate_revoke(const struct certificate *ca, const X509_CRL *before,
                             const ASN1_INTEGER *serial)
{
    /* A replica entry must also cover a certificate of this second that isn't backdated. */
    return revoke_at(ca, before, serial,
                     serial != NULL && tls_crl_is_replica_serial(serial) ? 1 : -CLOCK_SKEW_S);
}

X509_CRL *certificate_revoke_earlier(const struct certificate *ca, const X509_CRL *before,
                                     const ASN1_INTEGER *serial)
{
    return revoke_at(ca, before, serial, -CLOCK_SKEW_S);
}

X509_CRL *certificate_merge(const struct certificate *ca, X509_CRL *before, X509_CRL *other)
{
    const STACK_OF(X509_REVOKED) *entries = X509_CRL_get_REVOKED(other);
    X509_CRL *both = X509_CRL_dup(before);
    const bool is_own = X509_CRL_verify(other, ca->key) == 1;
    bool good = both != NULL;
    for (int i = 0; good && i < sk_X509_REVOKED_num(entries); i++) {
        const X509_REVOKED *entry = sk_X509_REVOKED_value(entries, i);
        const ASN1_INTEGER *serial = X509_REVOKED_get0_serialNumber(entry);
        const ASN1_TIME *date = X509_REVOKED_get0_revocationDate(entry);
        if ((is_own || tls_crl_is_replica_entry(entry)) && !tls_crl_has_entry(before, entry)) {
            /* A lookup in `both` sorts it, which is too slow for each of many entries. */
            good = tls_crl_is_replica_entry(entry) ? set_revoked(both, serial, date)
                                                   : add_revoked(both, serial, date);
        }
    }
    /* Without a signature, a copy would be made from the encoding that lacks the new entries. */
    good = good && X509_CRL_sign(both, ca->key, EVP_sha256()) > 0;
    X509_CRL *merged = good ? certificate_revoke(ca, both, /* serial= */ NULL) : NULL;
    X509_CRL_free(both);
    return merged;
}
