/* SPDX-License-Identifier: Apache-2.0
 *
 * certificates.h -- certificates for tests, in files of a temporary folder.
 */
#ifndef TESTS_UNIT_LIBCLIENT_SHARED_TLS_CERTIFICATES_H
#define TESTS_UNIT_LIBCLIENT_SHARED_TLS_CERTIFICATES_H

#include "libclient/shared/tls/tls.h"
#include "tools/lockctl/commands/cert/certificate.h"

#include <assert.h>
#include <openssl/pem.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { PATH_SIZE = 128 };

/* The paths of a certificate and its key. */
struct pair {
    char cert[PATH_SIZE], key[PATH_SIZE];
};

struct authority {
    char folder[32];
    struct certificate ca;
    char path[PATH_SIZE], crl[PATH_SIZE];
};

static inline void write_certificate(const char *path, X509 *x509)
{
    FILE *file = fopen(path, "we");
    assert(file != NULL);
    const int written = PEM_write_X509(file, x509);
    assert(written == 1 && fclose(file) == 0);
}

static inline void write_list(const struct authority *a, X509_CRL *crl)
{
    FILE *file = fopen(a->crl, "we");
    assert(file != NULL);
    const int written = PEM_write_X509_CRL(file, crl);
    assert(written == 1 && fclose(file) == 0);
}

static inline void authority_open(struct authority *a)
{
    strcpy(a->folder, "/tmp/lockd-unit-XXXXXX");
    const char *folder = mkdtemp(a->folder);
    const bool made = folder != NULL && certificate_make_ca(/* days= */ 10, &a->ca);
    assert(made);
    snprintf(a->path, sizeof a->path, "%s/ca.pem", a->folder);
    snprintf(a->crl, sizeof a->crl, "%s/crl.pem", a->folder);
    write_certificate(a->path, a->ca.x509);
    X509_CRL *crl = certificate_revoke(&a->ca, NULL, NULL);
    write_list(a, crl);
    X509_CRL_free(crl);
}

static inline void authority_close(struct authority *a)
{
    char command[64];
    snprintf(command, sizeof command, "rm -r %s", a->folder);
    const int rc = system(command);
    assert(rc == 0);
    certificate_free(&a->ca);
}

/* `names` is a value of subjectAltName, or NULL for a client. */
static inline struct pair authority_make(const struct authority *a, const char *name,
                                         const char *names, int days, bool revoked)
{
    struct pair pair;
    struct certificate made;
    const bool good = certificate_make(&a->ca, name, names, names != NULL, days, &made);
    assert(good);
    snprintf(pair.cert, sizeof pair.cert, "%s/%s.pem", a->folder, name);
    snprintf(pair.key, sizeof pair.key, "%s/%s.key", a->folder, name);
    write_certificate(pair.cert, made.x509);
    FILE *file = fopen(pair.key, "we");
    assert(file != NULL);
    const int written = PEM_write_PKCS8PrivateKey(file, made.key, NULL, NULL, 0, NULL, NULL);
    assert(written == 1 && fclose(file) == 0);
    if (revoked) {
        X509_CRL *crl = certificate_revoke(&a->ca, NULL, X509_get0_serialNumber(made.x509));
        write_list(a, crl);
        X509_CRL_free(crl);
    }
    certificate_free(&made);
    return pair;
}

/* `pair` may be NULL. */
static inline struct tls_context *load(const struct pair *pair, const char *ca, const char *crl)
{
    char error[TLS_ERROR_MAX];
    const struct tls_files files = {.cert = pair != NULL ? pair->cert : NULL,
                                    .key = pair != NULL ? pair->key : NULL,
                                    .ca = ca,
                                    .crl = crl};
    struct tls_context *context = tls_context_new(&files, error);
    if (context == NULL) {
        fprintf(stderr, "%s\n", error);
    }
    assert(context != NULL);
    return context;
}

#endif
