/* SPDX-License-Identifier: Apache-2.0
 *
 * context.c -- what connections share: certificates, the rules for accepting others, options.
 *
 * Files that can't be used at all are refused here, before any connection depends on them: a
 * key that doesn't match its certificate, a list whose signature is wrong, and so on.
 */
#include "libclient/shared/tls/internal.h"

#include <openssl/err.h>
#include <stdio.h>
#include <stdlib.h>

/* ------------------------------------------------------ judging the other side */

/* Whether a peer is accepted although its CA has no revocation list, because that CA also
 * issued this replica's certificate.  Otherwise a replica whose own CA never had a list would
 * refuse all replicas, and stop the cell. */
static bool is_spared(const struct tls_context *c, STACK_OF(X509) * chain)
{
    return c->mutual && sk_X509_num(chain) > 1 && sk_X509_num(c->chain) > 1 &&
           tls_is_same_ca(sk_X509_value(chain, 1), sk_X509_value(c->chain, 1));
}

int tls_find_objection(const struct tls_context *c, X509 *certificate, STACK_OF(X509) * chain)
{
    if (tls_lists_revoke(c->lists, certificate, chain)) {
        return X509_V_ERR_CERT_REVOKED;
    }
    return tls_lists_cover(c->lists, chain) || is_spared(c, chain) ? X509_V_OK
                                                                   : X509_V_ERR_UNABLE_TO_GET_CRL;
}

/* Decides for both sides of a connection whether to accept the other side's certificate.
 * OpenSSL calls it for each link of the chain, and for the certificate itself last. */
static int on_verified(int good, X509_STORE_CTX *store)
{
    SSL *ssl = X509_STORE_CTX_get_ex_data(store, SSL_get_ex_data_X509_STORE_CTX_idx());
    struct tls_stream *stream = SSL_get_app_data(ssl);
    if (good && X509_STORE_CTX_get_error_depth(store) == 0) {
        (void)ERR_set_mark(); /* A failed signature check leaves an error. */
        X509 *certificate = X509_STORE_CTX_get0_cert(store);
        int objection =
            tls_find_objection(stream->context, certificate, X509_STORE_CTX_get0_chain(store));
        if (objection == X509_V_OK && stream->uri != NULL &&
            !tls_certificate_has_uri(certificate, stream->uri, /* exact= */ true)) {
            objection = X509_V_ERR_HOSTNAME_MISMATCH;
        }
        (void)ERR_pop_to_mark();
        X509_STORE_CTX_set_error(store, objection);
        good = objection == X509_V_OK;
    }
    if (!good) {
        tls_explain_certificate(stream, store);
    }
    return good;
}

/* ------------------------------------------------------------------ loading */

static bool is_given(const char *path)
{
    return path != NULL && path[0] != '\0';
}

static bool set_options(SSL_CTX *ssl)
{
    /* A peer could otherwise demand one expensive handshake after the other. */
    (void)SSL_CTX_set_options(ssl, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION);
    return SSL_CTX_set_min_proto_version(ssl, TLS1_2_VERSION) == 1 &&
           tls_prefer_fast_groups(ssl) && tls_use_tickets(ssl) &&
           SSL_CTX_set_ciphersuites(ssl, "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:"
                                         "TLS_CHACHA20_POLY1305_SHA256") == 1;
}

static bool load_own(struct tls_context *c, const struct tls_files *files,
                     const struct tls_loading *how, char ret_error[TLS_ERROR_MAX])
{
    if ((how->keep & TLS_KEEP_OWN) != 0) {
        const struct tls_context *from = how->current;
        c->key = from->key != NULL && EVP_PKEY_up_ref(from->key) == 1 ? from->key : NULL;
        /* The chain may have intermediate CAs that only the earlier file `ca` had. */
        const int flags = X509_ADD_FLAG_UP_REF | X509_ADD_FLAG_NO_DUP;
        return X509_add_certs(c->bundle, from->bundle, flags) == 1 &&
               X509_add_certs(c->bundle, from->chain, flags) == 1;
    }
    if (is_given(files->cert) &&
        !tls_read_certificates(files->cert, /* own= */ true, c->bundle, ret_error)) {
        return false;
    }
    c->key = is_given(files->key) ? tls_read_key(files->key, ret_error) : NULL;
    return c->key != NULL || !is_given(files->key);
}

static bool load_cas(struct tls_context *c, const char *path, const struct tls_loading *how,
                     char ret_error[TLS_ERROR_MAX])
{
    if ((how->keep & TLS_KEEP_CAS) != 0
            ? X509_add_certs(c->cas, how->current->cas, X509_ADD_FLAG_UP_REF) != 1
            : !tls_read_certificates(path, /* own= */ false, c->cas, ret_error)) {
        return false;
    }
    c->expiry.ca = tls_term_of_cas(c->cas);
    for (int i = 0; i < sk_X509_num(c->cas); i++) {
        X509 *ca = sk_X509_value(c->cas, i);
        /* A client with several certificates chooses by the list of client CAs. */
        if (X509_STORE_add_cert(SSL_CTX_get_cert_store(c->ssl), ca) != 1 ||
            SSL_CTX_add_client_CA(c->ssl, ca) != 1) {
            return tls_refuse(ret_error, path, "a certificate is not usable");
        }
    }
    return true;
}

static bool load_lists(struct tls_context *c, const struct tls_files *files,
                       const struct tls_loading *how, char ret_error[TLS_ERROR_MAX])
{
    const bool keeps = (how->keep & TLS_KEEP_LISTS) != 0;
    STACK_OF(X509_CRL) *crls =
        keeps ? tls_lists_from_file(how->current->lists) : sk_X509_CRL_new_null();
    bool forged = false;
    if (crls != NULL && (keeps || tls_read_lists(files->crl, crls, ret_error))) {
        c->lists = tls_lists_new(c, crls, how->earlier, &forged);
    }
    sk_X509_CRL_pop_free(crls, X509_CRL_free);
    c->expiry.crl = tls_lists_term(c->lists);
    /* On a client port, all lists may come from intermediate CAs that only the clients have. */
    if (forged || (c->mutual && tls_lists_are_foreign(c->lists))) {
        return tls_refuse(ret_error, files->crl, "no CA in %.100s has signed this list",
                          files->ca);
    }
    return c->lists != NULL;
}

static bool load(struct tls_context *c, const struct tls_files *files,
                 const struct tls_loading *how, char ret_error[TLS_ERROR_MAX])
{
    c->has_ca = is_given(files->ca);
    c->mutual = how->mutual;
    /* Allow `ca` to be an intermediate CA, or even the server's own certificate. */
    X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(c->ssl), X509_V_FLAG_PARTIAL_CHAIN);
    SSL_CTX_set_verify(
        c->ssl, c->has_ca ? SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT : SSL_VERIFY_NONE,
        on_verified);
    return load_own(c, files, how, ret_error) &&
           (!c->has_ca || load_cas(c, files->ca, how, ret_error)) &&
           (!is_given(files->cert) || tls_use_chain(c, files, ret_error)) &&
           (!is_given(files->crl) || load_lists(c, files, how, ret_error));
}

struct tls_context *tls_context_load(const struct tls_files *files,
                                     const struct tls_loading *how,
                                     char ret_error[TLS_ERROR_MAX])
{
    struct tls_context *c = calloc(1, sizeof *c);
    snprintf(ret_error, TLS_ERROR_MAX, "out of memory");
    if (c == NULL) {
        return NULL;
    }
    atomic_init(&c->references, 1);
    c->ssl = SSL_CTX_new(TLS_method());
    c->method = tls_bio_method();
    c->bundle = sk_X509_new_null();
    c->chain = sk_X509_new_null();
    c->cas = sk_X509_new_null();
    const bool good = c->ssl != NULL && c->method != NULL && c->bundle != NULL &&
                      c->chain != NULL && c->cas != NULL && set_options(c->ssl) &&
                      load(c, files, how, ret_error);
    ERR_clear_error();
    if (!good) {
        tls_context_release(c);
        return NULL;
    }
    ret_error[0] = '\0';
    return c;
}

struct tls_context *tls_context_new(const struct tls_files *files,
                                    char ret_error[TLS_ERROR_MAX])
{
    return tls_context_load(files, &(struct tls_loading){.mutual = false}, ret_error);
}

struct tls_context *tls_context_share(struct tls_context *context)
{
    atomic_fetch_add(&context->references, 1);
    return context;
}

bool tls_context_lacks_a_ca(const struct tls_context *context, const struct tls_context *other)
{
    bool found = true;
    for (int i = 0; found && i < sk_X509_num(other->cas); i++) {
        found = false;
        for (int k = 0; !found && k < sk_X509_num(context->cas); k++) {
            found = X509_cmp(sk_X509_value(other->cas, i), sk_X509_value(context->cas, k)) == 0;
        }
    }
    return !found;
}

void tls_context_release(struct tls_context *context)
{
    if (context != NULL && atomic_fetch_sub(&context->references, 1) == 1) {
        SSL_CTX_free(context->ssl);
        BIO_meth_free(context->method);
        tls_forget_chains(context);
        tls_lists_free(context->lists);
        sk_X509_free(context->chain);
        sk_X509_pop_free(context->bundle, X509_free);
        sk_X509_pop_free(context->cas, X509_free);
        EVP_PKEY_free(context->key);
        free(context);
    }
}

struct tls_expiry tls_context_expiry(const struct tls_context *context)
{
    return context->expiry;
}
