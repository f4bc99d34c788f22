/* SPDX-License-Identifier: Apache-2.0
 *
 * secret.c -- see secret.h.
 */
#include "libclient/shared/tls/secret.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum {
    BASE64_MIN = 40, /* The shortest keys have 32 bytes, which are 43 characters. */
    /* Capitals among BASE64_MIN characters.  Random bytes give 16, and the header of a key
     * more. */
    CAPITALS_MIN = 12,
    SLASHES_MAX = 3,
    HEX_MIN = 64,
    /* Digits, and also letters, among HEX_MIN characters.  Random bytes give 40 and 24. */
    MIXED_MIN = 8,
};

#define CAPITALS "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
#define DIGITS "0123456789"
#define SMALL "abcdefghijklmnopqrstuvwxyz"

static const char hidden[] = "(not shown: it looks like a key, not like the path of a file)";

/* Counts how many of the first `size` characters are in `set`.  Stops at the end of the
 * text. */
static size_t count(const char *text, size_t size, const char *set)
{
    size_t found = 0;
    for (size_t i = 0; i < size && text[i] != '\0'; i++) {
        found += strchr(set, text[i]) != NULL;
    }
    return found;
}

static bool begins_secret(const char *text)
{
    static const char pem[] = "-----BEGIN";
    return strncmp(text, pem, strlen(pem)) == 0 ||
           (count(text, HEX_MIN, DIGITS "abcdefABCDEF") == HEX_MIN &&
            count(text, HEX_MIN, DIGITS) >= MIXED_MIN &&
            count(text, HEX_MIN, DIGITS) <= HEX_MIN - MIXED_MIN) ||
           (count(text, BASE64_MIN, CAPITALS SMALL DIGITS "+/-_%") == BASE64_MIN &&
            count(text, BASE64_MIN, CAPITALS) >= CAPITALS_MIN &&
            count(text, BASE64_MIN, SMALL) > 0 && count(text, BASE64_MIN, "/") <= SLASHES_MAX);
}

/* Returns the offset of the first secret, or the length of the text if there is none. */
static size_t find(const char *text)
{
    size_t at = 0;
    while (text[at] != '\0' && !begins_secret(text + at)) {
        at++;
    }
    return at;
}

bool secret_is_in(const char *text)
{
    return text[find(text)] != '\0';
}

const char *secret_path(const char *path)
{
    const int error = errno;
    const bool hide = secret_is_in(path) && access(path, F_OK) != 0;
    errno = error;
    return hide ? hidden : path;
}

void secret_hide(char *message, size_t size)
{
    size_t at = find(message);
    if (message[at] != '\0') {
        while (at > 0 && message[at - 1] != ' ') {
            at--;
        }
        snprintf(message + at, size - at, "%s", hidden);
    }
}
