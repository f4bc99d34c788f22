/* SPDX-License-Identifier: Apache-2.0
 *
 * Credentials: the text that a client sends, the file in which it keeps that, and the file of
 * the cell.  What is accepted must be what the same functions would write.
 *
 * Input: the text.
 */
#include "tests/fuzz/fuzz.h"

#include <ctype.h>
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

#include "libclient/shared/tls/credential.h"
#include "lockd/core/service.h"

static void put_hex(const uint8_t *bytes, size_t count, char *to)
{
    for (size_t i = 0; i < count; i++) {
        snprintf(to + 2 * i, 3, "%02x", bytes[i]);
    }
}

static void check_text(const char *text, size_t size)
{
    struct credential_digest digest;
    if (!credential_parse(text, size, &digest)) {
        return;
    }
    char head[CREDENTIAL_TEXT + 1];
    const int head_size =
        snprintf(head, sizeof head, CREDENTIAL_PREFIX "%016llx_", (unsigned long long)digest.id);
    assert(size == CREDENTIAL_TEXT);
    for (size_t i = 0; i < size; i++) {
        const char c = (char)tolower((unsigned char)text[i]);
        assert(i < (size_t)head_size ? c == head[i] : isxdigit((unsigned char)c) != 0);
    }
}

/* A credential with anything around it that doesn't matter is read, and nothing else. */
static void check_file(const uint8_t *data, size_t size)
{
    char path[64], text[CREDENTIAL_TEXT + 1], error[CREDENTIAL_ERROR_MAX] = "";
    struct credential_digest digest;
    const int file = memfd_create("credential", MFD_CLOEXEC);
    assert(file >= 0);
    const ssize_t written = write(file, data, size);
    assert(written == (ssize_t)size);
    snprintf(path, sizeof path, "/proc/self/fd/%d", file);
    if (credential_read(path, text, error)) {
        assert(credential_parse(text, strlen(text), &digest) && error[0] == '\0');
    } else {
        assert(error[0] != '\0' && strstr(error, path) == NULL);
    }
    close(file);
}

static void check_stored(struct bytes content)
{
    struct bytes principal;
    uint8_t hash[SERVICE_CREDENTIAL_HASH];
    char digits[2 * SERVICE_CREDENTIAL_HASH + 1], line[LEASE_PRINCIPAL_MAX + 80];
    if (!service_credential_parse(content, &principal, hash)) {
        return;
    }
    put_hex(hash, sizeof hash, digits);
    const int size = snprintf(line, sizeof line, "%.*s sha256:%s", (int)principal.size,
                              principal.data, digits);
    assert(principal.size > 0 && memchr(principal.data, ' ', principal.size) == NULL);
    assert((size_t)size <= content.size && memcmp(line, content.data, (size_t)size) == 0);
    assert((size_t)size == content.size || content.data[size] == '\n');
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    check_text((const char *)data, size);
    check_stored(bytes_of(data, size));
    check_file(data, size);
    return 0;
}
