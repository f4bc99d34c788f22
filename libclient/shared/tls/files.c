/* SPDX-License-Identifier: Apache-2.0
 *
 * files.c -- reads certificates, keys and revocation lists from files as people save them.
 */
#include "libclient/shared/tls/internal.h"

#include "libclient/shared/tls/secret.h"

#include <errno.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

struct content {
    BIO *bio;
    bool der;
};

bool tls_refuse(char ret_error[TLS_ERROR_MAX], const char *path, const char *format, ...)
{
    const int size = snprintf(ret_error, TLS_ERROR_MAX, "%.300s: ", secret_path(path));
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(ret_error + size, (size_t)(TLS_ERROR_MAX - size), format, arguments);
    va_end(arguments);
    ERR_clear_error();
    return false;
}

static bool begins(const char *text, const char *end, const char *beginning)
{
    return (size_t)(end - text) >= strlen(beginning) &&
           memcmp(text, beginning, strlen(beginning)) == 0;
}

/* Copies the lines of a text.  OpenSSL would silently skip a block that is indented or follows
 * a byte-order mark, and stumble over files that were joined without a newline. */
static bool write_lines(BIO *to, const char *text, const char *end)
{
    static const char bom[] = "\xef\xbb\xbf";
    bool good = true;
    while (good && text < end) {
        if (*text == ' ' || *text == '\t' || begins(text, end, bom)) {
            text += *text == bom[0] ? strlen(bom) : 1;
            continue;
        }
        const char *line = text;
        const bool last = begins(line, end, "-----END");
        do {
            text += *text != '\r' && *text != '\n';
        } while (text < end && *text != '\r' && *text != '\n' &&
                 !(last && (begins(text, end, "-----BEGIN") || begins(text, end, bom))));
        good =
            BIO_write(to, line, (int)(text - line)) == text - line && BIO_puts(to, "\n") == 1;
        text += begins(text, end, "\r");
        text += begins(text, end, "\n");
    }
    return good;
}

static bool read_bytes(const char *path, BIO *to, char ret_error[TLS_ERROR_MAX])
{
    char chunk[4096];
    size_t total = 0, size = 0;
    bool good = true;
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return tls_refuse(ret_error, path, "%s", strerror(errno));
    }
    while (good && (size = fread(chunk, 1, sizeof chunk, file)) > 0) {
        total += size;
        good = total > TLS_FILE_MAX
                   ? tls_refuse(ret_error, path, "the file is too large (at most %d bytes)",
                                TLS_FILE_MAX)
                   : BIO_write(to, chunk, (int)size) == (int)size;
    }
    if (good && ferror(file)) {
        good = tls_refuse(ret_error, path, "%s", strerror(errno));
    }
    fclose(file);
    return good;
}

/* Reads a file into `bio`, which the caller frees.  `bio` is NULL if the file can't be read. */
static struct content read_file(const char *path, char ret_error[TLS_ERROR_MAX])
{
    BIO *bytes = BIO_new(BIO_s_mem());
    char *text = NULL;
    snprintf(ret_error, TLS_ERROR_MAX, "out of memory");
    if (bytes == NULL || !read_bytes(path, bytes, ret_error)) {
        BIO_free(bytes);
        return (struct content){.bio = NULL};
    }
    const long size = BIO_get_mem_data(bytes, &text);
    /* DER begins with a sequence that has a length of one to four bytes.  No text in UTF-8
     * begins like that. */
    const bool der = size >= 2 && text[0] == 0x30 && (text[1] & 0xf8) == 0x80;
    if (der || size < 2) {
        return (struct content){.bio = bytes, .der = der};
    }
    BIO *lines = NULL;
    if (begins(text, text + size, "\xff\xfe") || begins(text, text + size, "\xfe\xff")) {
        tls_refuse(ret_error, path, "this is UTF-16; save it as UTF-8");
    } else if ((lines = BIO_new(BIO_s_mem())) != NULL &&
               !write_lines(lines, text, text + size)) {
        BIO_free(lines);
        lines = NULL;
    }
    BIO_free(bytes);
    return (struct content){.bio = lines};
}

/* Whether the last read failed only because the file had ended. */
static bool at_end(struct content file, bool was_empty)
{
    const bool end =
        file.der ? was_empty : ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE;
    ERR_clear_error();
    return end;
}

bool tls_read_certificates(const char *path, bool own, STACK_OF(X509) * to,
                           char ret_error[TLS_ERROR_MAX])
{
    const struct content file = read_file(path, ret_error);
    bool good = file.bio != NULL, empty = false;
    while (good) {
        empty = BIO_eof(file.bio);
        X509 *certificate = file.der ? d2i_X509_bio(file.bio, NULL)
                            : own    ? PEM_read_bio_X509_AUX(file.bio, NULL, NULL, NULL)
                                     : PEM_read_bio_X509(file.bio, NULL, NULL, NULL);
        if (certificate == NULL) {
            break;
        }
        /* Makes OpenSSL evaluate the extensions now.  At the first handshake, several threads
         * could do that at once, which not all versions expect (openssl#32609). */
        (void)X509_check_purpose(certificate, /* id= */ -1, /* ca= */ 0);
        good = X509_add_cert(to, certificate, X509_ADD_FLAG_UP_REF | X509_ADD_FLAG_NO_DUP) == 1;
        X509_free(certificate);
    }
    BIO_free(file.bio);
    if (good && !at_end(file, empty)) {
        return tls_refuse(ret_error, path, "%s certificate is damaged",
                          own && sk_X509_num(to) == 0 ? "its" : "a");
    }
    return good && (sk_X509_num(to) > 0 ||
                    tls_refuse(ret_error, path, "there is no certificate in PEM format in it"));
}

bool tls_read_lists(const char *path, STACK_OF(X509_CRL) * to, char ret_error[TLS_ERROR_MAX])
{
    const struct content file = read_file(path, ret_error);
    bool good = file.bio != NULL, empty = false;
    while (good) {
        empty = BIO_eof(file.bio);
        X509_CRL *crl = file.der ? d2i_X509_CRL_bio(file.bio, NULL)
                                 : PEM_read_bio_X509_CRL(file.bio, NULL, NULL, NULL);
        if (crl == NULL) {
            break;
        }
        good = sk_X509_CRL_push(to, crl) > 0;
        if (!good) {
            X509_CRL_free(crl);
        }
    }
    BIO_free(file.bio);
    if (good && !at_end(file, empty)) {
        return tls_refuse(ret_error, path, "a list of revoked certificates is damaged");
    }
    return good && (sk_X509_CRL_num(to) > 0 ||
                    tls_refuse(ret_error, path,
                               "there is no list of revoked certificates (CRL) in it"));
}

/* A passphrase callback that always fails.  Without it, OpenSSL would ask for the passphrase on
 * the terminal. */
static int has_no_passphrase(char *buffer, int size, int writing, void *context)
{
    (void)buffer;
    (void)size;
    (void)writing;
    *(bool *)context = true;
    return -1;
}

EVP_PKEY *tls_read_key(const char *path, char ret_error[TLS_ERROR_MAX])
{
    bool encrypted = false;
    const struct content file = read_file(path, ret_error);
    if (file.bio == NULL) {
        return NULL;
    }
    EVP_PKEY *key =
        file.der ? d2i_PrivateKey_bio(file.bio, NULL)
                 : PEM_read_bio_PrivateKey(file.bio, NULL, has_no_passphrase, &encrypted);
    BIO_free(file.bio);
    if (key == NULL) {
        tls_refuse(ret_error, path,
                   encrypted ? "the key is encrypted; give it without a passphrase, and "
                               "protect the file with its permissions"
                             : "there is no valid private key in PEM format in it");
    }
    return key;
}
