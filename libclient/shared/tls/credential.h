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
    CREDENTIAL_ID = 16,      /* Hexadecimal digits. */
    CREDENTIAL_SECRET = 64,  /* The same. */
    CREDENTIAL_TEXT = sizeof CREDENTIAL_PREFIX - 1 + CREDENTIAL_ID + 1 + CREDENTIAL_SECRET,
    CREDENTIAL_HASH = 32,    /* Bytes. */
    CREDENTIAL_FILE_MAX = 4096,
    CREDENTIAL_ERROR_MAX = 320,
};

/* What identifies a credential without revealing it. */
struct credential_mark {
    uint64_t id;
    uint8_t hash[CREDENTIAL_HASH];
};

/* False: there are no random numbers. */
bool credential_make(char ret_text[CREDENTIAL_TEXT + 1]);

/* False: it is none.  Letters may have any case. */
bool credential_parse(const char *text, size_t size, struct credential_mark *ret_mark);

/* Reads the only credential in a file.  Blanks, empty lines, lines that begin with '#', and what
 * editors add to files don't matter.  False: `ret_error` has the file and the reason, and never
 * its content. */
bool credential_read(const char *path, char ret_text[CREDENTIAL_TEXT + 1],
                     char ret_error[CREDENTIAL_ERROR_MAX]);

#endif
