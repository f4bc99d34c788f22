/* SPDX-License-Identifier: Apache-2.0
 *
 * certificate.h -- makes certificates for the cell's replicas and clients, and their CA.
 *
 * All keys are on the curve P-256.  Random serial numbers make sure that no two certificates of
 * a CA have the same number, without a file that counts them.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_CERT_CERTIFICATE_H
#define TOOLS_LOCKCTL_COMMANDS_CERT_CERTIFICATE_H

#include <openssl/x509.h>
#include <stdbool.h>

/* A certificate and its private key.  {NULL, NULL}: none. */
struct certificate {
    X509 *x509;
    EVP_PKEY *key;
};

void certificate_free(struct certificate *c);

bool certificate_has_expired(const X509 *x509);

/* Creates a CA.  This function and the following ones fail only if OpenSSL has no memory or no
 * random numbers. */

bool certificate_make_ca(int days, struct certificate *ret_ca);

/* Creates a certificate that `ca` signs.  `name` is its common name, and `names` the value of
 * subjectAltName in OpenSSL's notation, or NULL.  With `serves`, the certificate is for a
 * server as well as a client. */
bool certificate_make(const struct certificate *ca, const char *name, const char *names,
                      bool serves, int days, struct certificate *ret_certificate);

/* Lets a certificate of `ca` begin no earlier than at the Unix time `from_s`. */
bool certificate_postpone(const struct certificate *ca, X509 *x509, time_t from_s);

/* Returns a new revocation list with the entries of `before`, which may be NULL, and with
 * an entry for `serial`, unless that is NULL. */
X509_CRL *certificate_revoke(const struct certificate *ca, const X509_CRL *before,
                             const ASN1_INTEGER *serial);
/* Like certificate_revoke(), but a replica entry is backdated like a new certificate.  It covers
 * the certificates of earlier seconds, and later ones needn't be postponed. */
X509_CRL *certificate_revoke_earlier(const struct certificate *ca, const X509_CRL *before,
                                     const ASN1_INTEGER *serial);
/* Returns a new revocation list with the entries of both lists.  If `other` is from a different CA,
 * only its replica entries are added. */
X509_CRL *certificate_merge(const struct certificate *ca, X509_CRL *before, X509_CRL *other);

#endif
