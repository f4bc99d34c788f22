/* SPDX-License-Identifier: Apache-2.0
 *
 * credential.h -- what a client sends to show which principal it is.
 *
 *     lockd_1f00c4e2a9b8d7c6_5d3c...e1
 *           id, 16 digits    secret, 64 digits
 *
 * The id is public, and names the file in which the cell keeps the hash of the secret.  The
 * secret has 256 random bits, so nobody can guess it, and a single SHA-256 is hash enough.
 */
#ifndef LIBCLIENT_SHARED_TLS_CREDENTIAL_H
#define LIBCLIENT_SHARED_TLS_CREDENTIAL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define CREDENTIAL_PREFIX "lockd_" /* So that programs that look for secrets can find it. */

enum {
    CREDENTIAL_ID = 16,     /* Hexadecimal digits of the id. */
    CREDENTIAL_SECRET = 64, /* Hexadecimal digits of the secret. */
    CREDENTIAL_TEXT = sizeof CREDENTIAL_PREFIX - 1 + CREDENTIAL_ID + 1 + CREDENTIAL_SECRET,
    CREDENTIAL_HASH = 32, /* Bytes of the secret's hash. */
    CREDENTIAL_FILE_MAX = 4096,
    CREDENTIAL_ERROR_MAX = 320,
};

/* What identifies a credential without revealing it. */
struct credential_digest {
    uint64_t id;
    uint8_t hash[CREDENTIAL_HASH];
};

/* Generates a new credential.  Returns false if no random numbers are available. */
bool credential_make(char ret_text[CREDENTIAL_TEXT + 1]);

/* Parses a credential, in upper or lower case, into its id and hash.  Returns false if the text
 * isn't a credential. */
bool credential_parse(const char *text, size_t size, struct credential_digest *ret_digest);

/* Reads the only credential in a file.  Ignores blanks, empty lines, lines that begin with '#',
 * and byte-order marks.  On failure it returns false, and `ret_error` has the reason, but never
 * the file's content. */
bool credential_read(const char *path, char ret_text[CREDENTIAL_TEXT + 1],
                     char ret_error[CREDENTIAL_ERROR_MAX]);

#endif
