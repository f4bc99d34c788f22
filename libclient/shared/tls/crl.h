/* SPDX-License-Identifier: Apache-2.0
 *
 * crl.h -- the conventions of the revocation lists that lockctl writes and replicas read.
 *
 * A *replica entry* revokes every certificate that has a replica's URI and begins before the
 * entry's date.  lockctl can thus revoke certificates that its copy of the CA's folder lacks.  The
 * entry's serial number is derived from the URI, so other programs see an ordinary entry that
 * matches no certificate.  An entry for the id `*` covers all replicas of the cell.
 */
#ifndef LIBCLIENT_SHARED_TLS_CRL_H
#define LIBCLIENT_SHARED_TLS_CRL_H

#include <openssl/x509.h>
#include <stdbool.h>

/* Returns the serial number of the replica entry for `uri`, which the caller frees, or NULL if out
 * of memory. */
ASN1_INTEGER *tls_crl_replica_serial(const char *uri);
bool tls_crl_is_replica_serial(const ASN1_INTEGER *serial);
bool tls_crl_is_replica_entry(const X509_REVOKED *entry);

/* Whether the list revokes all that an entry of another list of its CA does. */
bool tls_crl_has_entry(X509_CRL *crl, const X509_REVOKED *entry);

/* Whether an entry of either kind names the certificate.  Doesn't check the list's signature. */
bool tls_crl_names(X509_CRL *crl, X509 *certificate);

/* Whether `list` may lack entries of `other` only because their certificates have expired.  `ca`
 * has signed both lists, or is NULL if the signer is unknown. */
bool tls_crl_may_be_pruned(const X509_CRL *list, const X509_CRL *other, const X509 *ca);

#endif
