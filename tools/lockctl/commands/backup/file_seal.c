/* SPDX-License-Identifier: Apache-2.0
 *
 * file_seal.c -- see file_seal.h.
 */
#include "tools/lockctl/commands/backup/file_seal.h"

#include "paxos/base/hash.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define PREFIX "xxh3:"

enum { PAGE = 4096, CHUNK = 16 * PAGE, SEAL_SIZE = sizeof BACKUP_SEAL_BLANK - 1 };

struct seal {
    off_t at; /* The seal's offset; 0 if the file has none. */
    char right[SEAL_SIZE + 1];
    char found[SEAL_SIZE];
};

/* Records the seal that is in the file's first chunk, and replaces it there with the blank. */
static void take_out(char *chunk, size_t size, struct seal *seal)
{
    char *at = size < PAGE + PAGE ? NULL : memmem(chunk + PAGE, PAGE, PREFIX, strlen(PREFIX));
    if (at != NULL && at + SEAL_SIZE <= chunk + size) {
        seal->at = at - chunk;
        memcpy(seal->found, at, SEAL_SIZE);
        memcpy(at, BACKUP_SEAL_BLANK, SEAL_SIZE);
    }
}

/* Computes the file's seal.  The hash of each chunk is the seed of the next.  Returns false,
 * with errno set, on failure. */
static bool compute(int fd, struct seal *ret_seal)
{
    char chunk[CHUNK];
    uint64_t hash = 0;
    *ret_seal = (struct seal){.at = 0};
    ssize_t size = 0;
    for (off_t at = 0; (size = pread(fd, chunk, sizeof chunk, at)) > 0; at += size) {
        if (at == 0) {
            take_out(chunk, (size_t)size, ret_seal);
        }
        hash = hash64_seeded(chunk, (size_t)size, hash);
    }
    snprintf(ret_seal->right, sizeof ret_seal->right, PREFIX "%016" PRIx64, hash);
    return size == 0;
}

bool backup_seal_write(int fd)
{
    struct seal seal;
    if (!compute(fd, &seal)) {
        return false;
    }
    errno = EIO;
    return seal.at != 0 && pwrite(fd, seal.right, SEAL_SIZE, seal.at) == SEAL_SIZE;
}

enum backup_seal backup_seal_check(int fd)
{
    struct seal seal;
    if (!compute(fd, &seal)) {
        return SEAL_UNREADABLE;
    }
    if (seal.at == 0) {
        return SEAL_ABSENT;
    }
    return memcmp(seal.found, seal.right, SEAL_SIZE) == 0 ? SEAL_INTACT : SEAL_BROKEN;
}
