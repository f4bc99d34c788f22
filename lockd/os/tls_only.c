/* SPDX-License-Identifier: Apache-2.0
 *
 * tls_only.c -- see tls_only.h.
 */
#include "lockd/os/tls_only.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

static const char text[] =
    "All replicas of this cell use TLS, so this one accepts no other without it.\n";

static void path_of(const char *data_dir, char ret_path[PATH_MAX])
{
    snprintf(ret_path, PATH_MAX, "%s/" TLS_ONLY_FILE, data_dir);
}

bool tls_only_read(const char *data_dir)
{
    char path[PATH_MAX];
    path_of(data_dir, path);
    return access(path, F_OK) == 0;
}

bool tls_only_write(const char *data_dir)
{
    char path[PATH_MAX];
    path_of(data_dir, path);
    const int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_NONBLOCK | O_CLOEXEC, 0600);
    if (fd < 0) {
        return false;
    }
    /* The file counts, not its content. */
    const ssize_t written = write(fd, text, strlen(text));
    (void)written;
    const bool synced = fsync(fd) == 0;
    close(fd);
    const int dir = open(data_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    const bool listed = dir >= 0 && fsync(dir) == 0;
    if (dir >= 0) {
        close(dir);
    }
    return synced && listed;
}

void tls_only_forget(const char *data_dir)
{
    char path[PATH_MAX];
    path_of(data_dir, path);
    (void)unlink(path);
}
