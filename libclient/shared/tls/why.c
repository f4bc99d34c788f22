/* SPDX-License-Identifier: Apache-2.0
 *
 * why.c -- explains failures of TLS to the people who must repair them.
 *
 * Each text completes a sentence about the other side of the connection.  Both sides log one:
 * the side that refuses knows the cause, and the other learns it from an alert.
 */
#include "libclient/shared/tls/internal.h"

#include <openssl/err.h>
#include <stdio.h>

struct reason {
    long code;
    enum tls_fault fault;
    const char *text;
};

/* Reasons for which this side has refused the other side's certificate. */
static const struct reason refused[] = {
    {X509_V_ERR_CERT_HAS_EXPIRED, TLS_FAULT_CERTIFICATE, "its certificate has expired"},
    {X509_V_ERR_CERT_NOT_YET_VALID, TLS_FAULT_CERTIFICATE,
     "its certificate isn't valid yet; compare the clocks"},
    {X509_V_ERR_CERT_REVOKED, TLS_FAULT_CERTIFICATE,
     "its certificate was revoked, or a CA above it was"},
    {X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT, TLS_FAULT_UNTRUSTED,
     "its certificate is self-signed, and not from a CA that is trusted here"},
    {X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN, TLS_FAULT_UNTRUSTED,
     "its certificate is not from a CA that is trusted here"},
    {X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY, TLS_FAULT_UNTRUSTED,
     "its certificate is not from a CA that is trusted here"},
    {X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE, TLS_FAULT_UNTRUSTED,
     "its certificate is not from a CA that is trusted here"},
    {X509_V_ERR_UNABLE_TO_GET_CRL, TLS_FAULT_CERTIFICATE,
     "the CA of its certificate has no list in the CRL file here"},
    {X509_V_ERR_INVALID_PURPOSE, TLS_FAULT_CERTIFICATE,
     "its certificate isn't meant for this side of a connection (extended key usage)"},
};

/* Alerts with which the other side has refused this side. */
static const struct reason alerts[] = {
    {SSL_AD_CERTIFICATE_EXPIRED, TLS_FAULT_OWN_EXPIRED,
     "it refuses this side's certificate: it has expired"},
    {SSL_AD_CERTIFICATE_REVOKED, TLS_FAULT_OWN_REFUSED,
     "it refuses this side's certificate: it was revoked"},
    {SSL_AD_UNKNOWN_CA, TLS_FAULT_OWN_REFUSED,
     "it refuses this side's certificate: it doesn't trust its CA"},
    {SSL_AD_BAD_CERTIFICATE, TLS_FAULT_CERTIFICATE,
     "it refuses this side's certificate: it may not be valid yet, so compare the clocks; "
     "the other side's log has the cause"},
    {SSL_AD_CERTIFICATE_UNKNOWN, TLS_FAULT_OWN_REFUSED, "it refuses this side's certificate"},
    {SSL_AD_UNSUPPORTED_CERTIFICATE, TLS_FAULT_OWN_REFUSED,
     "it refuses this side's certificate: it isn't meant for this side of a connection"},
    {SSL_AD_CERTIFICATE_REQUIRED, TLS_FAULT_OWN_MISSING,
     "it demands a certificate, and this side sent none"},
    {SSL_AD_PROTOCOL_VERSION, TLS_FAULT_PROTOCOL,
     "it has no version of TLS in common with this side"},
    {SSL_AD_HANDSHAKE_FAILURE, TLS_FAULT_OWN_MISSING,
     "it has no cipher in common with this side, or demands a "
     "certificate that this side doesn't have"},
};

static const struct reason mistakes[] = {
    {SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE, TLS_FAULT_CERTIFICATE,
     "it gave no certificate, and one is demanded"},
    {SSL_R_WRONG_VERSION_NUMBER, TLS_FAULT_NOT_TLS, "it doesn't speak TLS"},
    {SSL_R_HTTP_REQUEST, TLS_FAULT_NOT_TLS, "it doesn't speak TLS"},
    {SSL_R_HTTPS_PROXY_REQUEST, TLS_FAULT_NOT_TLS, "it doesn't speak TLS"},
    {SSL_R_UNSUPPORTED_PROTOCOL, TLS_FAULT_PROTOCOL, "it only has versions of TLS older than 1.2"},
    {SSL_R_NO_SHARED_CIPHER, TLS_FAULT_PROTOCOL, "it has no cipher in common with this side"},
};

#define FIND(table, code) find_reason(table, sizeof(table) / sizeof *(table), code)

static const struct reason *find_reason(const struct reason *table, size_t count, long code)
{
    for (size_t i = 0; i < count; i++) {
        if (table[i].code == code) {
            return &table[i];
        }
    }
    return NULL;
}

const char *tls_refusal_text(int error)
{
    const struct reason *known = FIND(refused, error);
    return known != NULL ? known->text : X509_verify_cert_error_string(error);
}

void tls_explain_certificate(struct tls_stream *s, X509_STORE_CTX *store)
{
    const int result = X509_STORE_CTX_get_error(store);
    const struct reason *known = FIND(refused, result);
    char names[TLS_NAMES_MAX];
    if (result == X509_V_ERR_HOSTNAME_MISMATCH || result == X509_V_ERR_IP_ADDRESS_MISMATCH) {
        const char *wanted = s->uri != NULL ? s->uri : SSL_get_servername(s->ssl, 0);
        char *ip =
            wanted == NULL ? X509_VERIFY_PARAM_get1_ip_asc(SSL_get0_param(s->ssl)) : NULL;
        wanted = ip != NULL ? ip : wanted;
        snprintf(s->why, sizeof s->why, "its certificate is for %s, not for %s",
                 tls_certificate_names(X509_STORE_CTX_get_current_cert(store), names),
                 wanted != NULL ? wanted : "this name");
        OPENSSL_free(ip);
        s->fault = TLS_FAULT_WRONG_NAME;
    } else if (known != NULL) {
        snprintf(s->why, sizeof s->why, "%s", known->text);
        s->fault = known->fault;
    } else {
        snprintf(s->why, sizeof s->why, "its certificate isn't valid: %s",
                 X509_verify_cert_error_string(result));
        s->fault = TLS_FAULT_CERTIFICATE;
    }
}

void tls_explain(struct tls_stream *s, int error)
{
    const unsigned long code = ERR_peek_error();
    const int reason = ERR_GET_LIB(code) == ERR_LIB_SSL ? ERR_GET_REASON(code) : 0;
    const struct reason *known = reason > SSL_AD_REASON_OFFSET
                                     ? FIND(alerts, reason - SSL_AD_REASON_OFFSET)
                                     : FIND(mistakes, reason);
    if (reason == SSL_R_CERTIFICATE_VERIFY_FAILED) {
        /* on_verified() has written the reason. */
    } else if (known != NULL) {
        snprintf(s->why, sizeof s->why, "%s", known->text);
        s->fault = known->fault;
    } else {
        const char *text = code != 0 ? ERR_reason_error_string(code) : NULL;
        snprintf(s->why, sizeof s->why, "TLS failed: %s",
                 text != NULL                 ? text
                 : error == SSL_ERROR_SYSCALL ? "out of memory"
                                              : "unknown reason");
        s->fault = TLS_FAULT_PROTOCOL;
    }
    ERR_clear_error();
}
