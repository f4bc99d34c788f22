/* SPDX-License-Identifier: Apache-2.0
 *
 * folder.h -- a temporary folder for targets whose parser reads files.  Nothing in it is synced.
 */
#ifndef TESTS_FUZZ_FOLDER_H
#define TESTS_FUZZ_FOLDER_H

#include "tests/fuzz/fuzz.h"

#include <ftw.h>
#include <limits.h>
#include <stdio.h>
#include <unistd.h>

static char folder[PATH_MAX / 2];

int fsync(int fd)
{
    (void)fd;
    return 0;
}

int fdatasync(int fd)
{
    return fsync(fd);
}

static int remove_one(const char *path, const struct stat *file, int kind, struct FTW *place)
{
    (void)file;
    (void)kind;
    (void)place;
    return remove(path);
}

static void remove_folder(void)
{
    (void)nftw(folder, remove_one, /* descriptors= */ 4, FTW_DEPTH | FTW_PHYS);
}

/* The first call makes the folder.  The result is valid until the next call. */
static const char *in_folder(const char *name)
{
    static char path[PATH_MAX];
    if (folder[0] == 0) {
        const char *parent = getenv("TMPDIR");
        snprintf(folder, sizeof folder, "%s/lockd-fuzz.XXXXXX", parent != NULL ? parent : "/tmp");
        const bool made = mkdtemp(folder) != NULL && atexit(remove_folder) == 0;
        assert(made);
    }
    snprintf(path, sizeof path, "%s/%s", folder, name);
    return path;
}

#endif
