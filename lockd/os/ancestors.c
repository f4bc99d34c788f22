/* SPDX-License-Identifier: Apache-2.0
 *
 * ancestors.c -- see ancestors.h.
 */
#include "lockd/os/ancestors.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum { FILE_BYTES = ANCESTORS_ID_BYTES + ANCESTORS_BYTES };

static void format_id(uint64_t cell, char ret_id[ANCESTORS_ID_BYTES])
{
    snprintf(ret_id, ANCESTORS_ID_BYTES, "%016" PRIx64, cell);
}

/* False: the file exists, but is unreadable or damaged. */
static bool read_file(const char *data_dir, char ret_line[FILE_BYTES])
{
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/ancestors", data_dir);
    const int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    const bool is_missing = fd < 0 && errno == ENOENT;
    const ssize_t got = fd >= 0 ? read(fd, ret_line, FILE_BYTES - 1) : 0;
    if (fd >= 0) {
        close(fd);
    }
    ret_line[got > 0 ? got : 0] = '\0';
    ret_line[strspn(ret_line, "0123456789abcdef ")] = '\0';
    return is_missing || strlen(ret_line) >= ANCESTORS_ID_BYTES;
}

bool ancestors_add(const char *data_dir, uint64_t cell, uint64_t parent)
{
    char earlier[FILE_BYTES], own[ANCESTORS_ID_BYTES], added[ANCESTORS_ID_BYTES];
    char line[2 * ANCESTORS_ID_BYTES + FILE_BYTES];
    (void)read_file(data_dir, earlier);
    format_id(cell, own);
    format_id(parent, added);
    if (parent == 0 || strncmp(earlier, added, strlen(added)) == 0) {
        snprintf(line, sizeof line, "%s %s", own, earlier);
    } else {
        snprintf(line, sizeof line, "%s %s %s", own, added, earlier);
    }

    const int dir = open(data_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir < 0) {
        return false;
    }
    const int fd =
        openat(dir, "ancestors", O_WRONLY | O_CREAT | O_TRUNC | O_NONBLOCK | O_CLOEXEC, 0600);
    const bool is_saved = fd >= 0 && dprintf(fd, "%.*s\n", FILE_BYTES - 1, line) > 0 &&
                          fsync(fd) == 0 && fsync(dir) == 0;
    if (fd >= 0) {
        close(fd);
    }
    close(dir);
    return is_saved;
}

bool ancestors_read(const char *data_dir, uint64_t cell, char ret_line[ANCESTORS_BYTES])
{
    char line[FILE_BYTES], own[ANCESTORS_ID_BYTES];
    const bool is_intact = read_file(data_dir, line);
    format_id(cell, own);
    const bool is_own = strlen(line) >= ANCESTORS_ID_BYTES && strncmp(line, own, strlen(own)) == 0;
    snprintf(ret_line, ANCESTORS_BYTES, "%s", is_own ? line + ANCESTORS_ID_BYTES : "");
    return is_intact;
}

bool ancestors_include(const char *line, uint64_t cell)
{
    char id[ANCESTORS_ID_BYTES];
    format_id(cell, id);
    return strstr(line, id) != NULL;
}
