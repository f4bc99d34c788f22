/* SPDX-License-Identifier: Apache-2.0
 *
 * spool.c -- see spool.h.
 */
#include "tools/lockctl/commands/tree/spool.h"

#include "tools/lockctl/commands/tree/batch.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

/* The contents of a full cell, and a zip archive of them. */
#define SPOOL_BYTES_MAX (UINT64_C(16) << 30)

/* One of this many parts of the free space is left to other programs. */
enum { RESERVED_PART = 32 };

static const char *folder(void)
{
    const char *name = getenv("TMPDIR");
    return name != NULL && *name != 0 ? name : "/tmp";
}

static bool fail(struct spool *s, int error, char why[ARCHIVE_WHY_MAX])
{
    s->failed = true;
    return archive_fail(why, "can't write a copy to %s: %s; set TMPDIR to another folder",
                        folder(), strerror(error));
}

bool spool_open(struct spool *s, char why[ARCHIVE_WHY_MAX])
{
    struct statvfs disk;
    char *name = batch_join(folder(), "lockctl.XXXXXX");
    *s = (struct spool){.fd = mkstemp(name), .size_max = UINT64_MAX};
    const bool opened = s->fd >= 0 || fail(s, errno, why);
    if (opened) {
        unlink(name);
    }
    /* Some file systems don't report a size. */
    if (opened && fstatvfs(s->fd, &disk) == 0 && disk.f_blocks > 0) {
        const uint64_t room = (uint64_t)disk.f_bavail * disk.f_frsize;
        s->size_max = room - room / RESERVED_PART;
    }
    free(name);
    return opened;
}

bool spool_append(struct spool *s, const void *data, size_t size, char why[ARCHIVE_WHY_MAX])
{
    if (size > s->size_max - s->size) {
        s->failed = true;
        return archive_fail(why,
                            "its copy in %s reaches the limit of %.1f MiB, nearly all free "
                            "space there; set TMPDIR to a larger disk, or import a folder",
                            folder(), (double)s->size_max / (1 << 20));
    }
    if (s->size + size > SPOOL_BYTES_MAX) {
        return archive_fail(why, "its copy in %s reaches the limit of 16 GiB; split the import",
                            folder());
    }
    const ssize_t written = pwrite(s->fd, data, size, (off_t)s->size);
    if (written != (ssize_t)size) {
        return fail(s, written < 0 ? errno : ENOSPC, why);
    }
    s->size += size;
    return true;
}

void spool_close(struct spool *s)
{
    if (s->fd >= 0) {
        close(s->fd);
        s->fd = -1;
    }
}
