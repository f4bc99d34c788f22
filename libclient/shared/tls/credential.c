/* SPDX-License-Identifier: Apache-2.0
 *
 * credential.c -- see credential.h.
 */
#include "libclient/shared/tls/credential.h"

#include "paxos/base/hex.h"

#include <errno.h>
#include <openssl/evp.h>
#include <openssl/rand.h>
#include <stdio.h>
#include <string.h>

/* ----------------------------------------------------------------------- text */

bool credential_make(char ret_text[CREDENTIAL_TEXT + 1])
{
    uint8_t id[CREDENTIAL_ID / 2], secret[CREDENTIAL_SECRET / 2];
    char *at = ret_text + strlen(CREDENTIAL_PREFIX);
    if (RAND_bytes(id, sizeof id) != 1 || RAND_priv_bytes(secret, sizeof secret) != 1) {
        return false;
    }
    memcpy(ret_text, CREDENTIAL_PREFIX, strlen(CREDENTIAL_PREFIX));
    hex_encode(id, sizeof id, at);
    at[CREDENTIAL_ID] = '_';
    hex_encode(secret, sizeof secret, at + CREDENTIAL_ID + 1);
    ret_text[CREDENTIAL_TEXT] = '\0';
    return true;
}

static char lower(char c)
{
    return (char)(c >= 'A' && c <= 'Z' ? c - 'A' + 'a' : c);
}

bool credential_parse(const char *text, size_t size, struct credential_digest *ret_digest)
{
    const size_t prefix = strlen(CREDENTIAL_PREFIX);
    char folded[CREDENTIAL_TEXT] = {0};
    uint8_t secret[CREDENTIAL_SECRET / 2];
    if (size != CREDENTIAL_TEXT) {
        return false;
    }
    for (size_t i = 0; i < size; i++) {
        folded[i] = lower(text[i]);
    }
    const char *id = folded + prefix;
    const bool is_valid = memcmp(folded, CREDENTIAL_PREFIX, prefix) == 0 &&
                          id[CREDENTIAL_ID] == '_' &&
                          hex_decode(id + CREDENTIAL_ID + 1, sizeof secret, secret) &&
                          hex_decode_u64(id, &ret_digest->id);
    OPENSSL_cleanse(folded, sizeof folded);
    return is_valid && EVP_Digest(secret, sizeof secret, ret_digest->hash, /* size= */ NULL,
                                  EVP_sha256(), /* engine= */ NULL) == 1;
}

/* ----------------------------------------------------------------------- files */

/* Writes the error and returns false.  The error omits the path, which by mistake may be the
 * credential itself. */
static bool refuse(const char *reason, char ret_error[CREDENTIAL_ERROR_MAX])
{
    snprintf(ret_error, CREDENTIAL_ERROR_MAX, "the credential file: %s", reason);
    return false;
}

/* Removes a byte-order mark and all zero bytes, and returns the new size.  A credential is
 * ASCII, so this converts it from UTF-8 or UTF-16. */
static size_t clean(char *text, size_t size)
{
    static const char *const marks[] = {"\xef\xbb\xbf", "\xff\xfe", "\xfe\xff"};
    size_t from = 0, kept = 0;
    for (size_t i = 0; i < sizeof marks / sizeof marks[0]; i++) {
        if (size >= strlen(marks[i]) && memcmp(text, marks[i], strlen(marks[i])) == 0) {
            from = strlen(marks[i]);
        }
    }
    for (; from < size; from++) {
        if (text[from] != '\0') {
            text[kept++] = text[from];
        }
    }
    text[kept] = '\0';
    return kept;
}

/* Finds the only line with content in `text`, which it modifies.  Returns false if there are
 * several such lines. */
static bool only_line(char *text, char **ret_line)
{
    static const char blanks[] = " \t\r\n\v\f";
    char *rest = NULL;
    *ret_line = NULL;
    for (char *line = strtok_r(text, "\r\n", &rest); line != NULL;
         line = strtok_r(NULL, "\r\n", &rest)) {
        line += strspn(line, blanks);
        size_t size = strlen(line);
        while (size > 0 && strchr(blanks, line[size - 1]) != NULL) {
            line[--size] = '\0';
        }
        if (size > 0 && line[0] != '#') {
            if (*ret_line != NULL) {
                return false;
            }
            *ret_line = line;
        }
    }
    return true;
}

bool credential_read(const char *path, char ret_text[CREDENTIAL_TEXT + 1],
                     char ret_error[CREDENTIAL_ERROR_MAX])
{
    char text[CREDENTIAL_FILE_MAX + 2];
    char *line = NULL;
    struct credential_digest digest;
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return refuse(strerror(errno), ret_error);
    }
    errno = 0;
    const size_t size = fread(text, 1, sizeof text - 1, file);
    const int error = ferror(file) != 0 ? errno : 0;
    fclose(file);
    if (error != 0) {
        return refuse(strerror(error), ret_error);
    }
    if (size > CREDENTIAL_FILE_MAX) {
        return refuse("it is too large to be a credential", ret_error);
    }
    clean(text, size);
    bool good = only_line(text, &line);
    if (!good) {
        refuse("it has more than one line; a file has one credential", ret_error);
    } else if (line == NULL) {
        good = refuse("there is no credential in it", ret_error);
    } else if (!credential_parse(line, strlen(line), &digest)) {
        good = refuse("this is not a credential like those that \"lockctl credential create\" "
                      "prints",
                      ret_error);
    } else {
        memcpy(ret_text, line, CREDENTIAL_TEXT + 1);
    }
    OPENSSL_cleanse(text, sizeof text);
    return good;
}
