/* SPDX-License-Identifier: Apache-2.0
 *
 * memory.c -- saves the chain and the revocation lists in use, so that the next start can
 * compare its files with them.
 */
#include "libclient/shared/tls/internal.h"

#include <errno.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static bool has_content(const char *path, const char *text, size_t size)
{
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return size == 0;
    }
    char *content = malloc(size + 1);
    const bool equal = content != NULL && fread(content, 1, size + 1, file) == size &&
                       (size == 0 || memcmp(content, text, size) == 0);
    free(content);
    fclose(file);
    return equal;
}

/* Replaces the file atomically.  It doesn't sync, which would stall the caller's loop; a crash
 * loses only this saved copy. */
static bool replace(const char *path, const char *text, size_t size)
{
    char *next = NULL;
    if (asprintf(&next, "%s.new", path) < 0) {
        return false;
    }
    FILE *file = fopen(next, "we");
    const bool written = file != NULL && (size == 0 || fwrite(text, size, 1, file) == 1);
    const bool good = file != NULL && fclose(file) == 0 && written && rename(next, path) == 0;
    const int error = errno;
    (void)unlink(next);
    free(next);
    errno = error;
    return good;
}

bool tls_save(const char *path, BIO *content)
{
    char *text = NULL;
    const size_t size = (size_t)BIO_get_mem_data(content, &text);
    return has_content(path, text, size) || replace(path, text, size);
}

bool tls_write_memory(const char *path, STACK_OF(X509) * chain, const struct tls_lists *lists)
{
    STACK_OF(X509_CRL) *crls = tls_lists_all(lists);
    BIO *pem = BIO_new(BIO_s_mem());
    bool good = crls != NULL && pem != NULL;
    for (int i = 0; i < sk_X509_num(chain) && good; i++) {
        good = PEM_write_bio_X509(pem, sk_X509_value(chain, i)) == 1;
    }
    for (int i = 0; i < sk_X509_CRL_num(crls) && good; i++) {
        good = PEM_write_bio_X509_CRL(pem, sk_X509_CRL_value(crls, i)) == 1;
    }
    sk_X509_CRL_pop_free(crls, X509_CRL_free);
    ERR_clear_error();
    good = good && tls_save(path, pem);
    BIO_free(pem);
    return good;
}
