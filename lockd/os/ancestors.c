/* SPDX-License-Identifier: Apache-2.0
 *
 * ancestors.c -- see ancestors.h.
 */
#include "lockd/os/ancestors.h"

#include "paxos/base/hash.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum {
    LINE_BYTES = sizeof(struct ancestors) + ANCESTORS_ID_BYTES + 1,
    NAME_BYTES = sizeof ANCESTORS_FILE + ANCESTORS_ID_BYTES,
};

static void format_id(uint64_t cell, char ret_id[ANCESTORS_ID_BYTES])
{
    snprintf(ret_id, ANCESTORS_ID_BYTES, "%016" PRIx64, cell);
}

static void format_line(const struct ancestors *file, char ret_line[LINE_BYTES])
{
    snprintf(ret_line, LINE_BYTES, "%s %016" PRIx64 "\n", file->ids,
             hash64(file->ids, strlen(file->ids)));
}

static void name_prepared(uint64_t cell, char ret_name[NAME_BYTES])
{
    snprintf(ret_name, NAME_BYTES, ANCESTORS_FILE ".%016" PRIx64, cell);
}

static bool read_file(int dir, struct ancestors *ret_file)
{
    char line[LINE_BYTES], expected[LINE_BYTES];
    const int fd = openat(dir, ANCESTORS_FILE, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0) {
        return errno == ENOENT;
    }
    const ssize_t got = read(fd, line, sizeof line);
    const int error = got < 0 ? errno : EBADMSG;
    close(fd);
    const ssize_t size = got - ANCESTORS_ID_BYTES - 1;
    if (size > 0 && (size_t)size < sizeof ret_file->ids) {
        memcpy(ret_file->ids, line, (size_t)size);
        format_line(ret_file, expected);
        if (strlen(expected) == (size_t)got && memcmp(expected, line, (size_t)got) == 0) {
            return true;
        }
    }
    errno = error;
    return false;
}

static bool write_prepared(const char *data_dir, uint64_t cell, const struct ancestors *file)
{
    char name[NAME_BYTES], line[LINE_BYTES];
    name_prepared(cell, name);
    format_line(file, line);
    const int dir = open(data_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir < 0) {
        return false;
    }
    const int fd = openat(dir, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    const bool is_saved =
        fd >= 0 && dprintf(fd, "%s", line) > 0 && fsync(fd) == 0 && fsync(dir) == 0;
    if (fd >= 0) {
        close(fd);
    }
    close(dir);
    return is_saved;
}

static bool begins_with(const struct ancestors *file, uint64_t cell)
{
    char id[ANCESTORS_ID_BYTES];
    format_id(cell, id);
    return strncmp(file->ids, id, strlen(id)) == 0;
}

bool ancestors_read(const char *data_dir, uint64_t cell, struct ancestors *ret_file)
{
    *ret_file = (struct ancestors){0};
    const int dir = open(data_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir < 0) {
        return errno == ENOENT || errno == ENOTDIR;
    }
    char name[NAME_BYTES];
    name_prepared(cell, name);
    const bool is_current = faccessat(dir, name, F_OK, /* flags= */ 0) != 0
                                ? errno == ENOENT
                                : renameat(dir, name, dir, ANCESTORS_FILE) == 0 && fsync(dir) == 0;
    const bool is_read = is_current && read_file(dir, ret_file);
    close(dir);
    return is_read;
}

/* Forgets the oldest id if there is no room. */
static void prepend(struct ancestors *file, uint64_t cell)
{
    const struct ancestors earlier = *file;
    format_id(cell, file->ids);
    if (earlier.ids[0] != '\0') {
        file->ids[ANCESTORS_ID_BYTES - 1] = ' ';
        memcpy(file->ids + ANCESTORS_ID_BYTES, earlier.ids, ANCESTORS_BYTES - 1);
    }
}

bool ancestors_prepare(const char *data_dir, struct descent descent)
{
    struct ancestors file;
    if (!ancestors_read(data_dir, descent.parent, &file)) {
        return false;
    }
    const bool has_parent = begins_with(&file, descent.parent);
    if (has_parent && descent.is_parent_unused && strlen(file.ids) == sizeof file.ids - 1) {
        memmove(file.ids, file.ids + ANCESTORS_ID_BYTES, ANCESTORS_BYTES);
    } else if (!has_parent && descent.parent != 0) {
        prepend(&file, descent.parent);
    }
    prepend(&file, descent.cell);
    return write_prepared(data_dir, descent.cell, &file);
}

const char *ancestors_of(const struct ancestors *file, uint64_t cell)
{
    return begins_with(file, cell) ? file->ids + ANCESTORS_ID_BYTES : "";
}

bool ancestors_include(const char *line, uint64_t cell)
{
    char id[ANCESTORS_ID_BYTES];
    format_id(cell, id);
    return strstr(line, id) != NULL;
}
