/* SPDX-License-Identifier: Apache-2.0
 *
 * backup_open.c -- opens a backup, from a file or a pipe.
 *
 * SQLite sees only files that begin like a backup.  Its own messages don't tell a user's
 * mistakes apart, and it would create files beside a store.
 */
#include "lockd/store/backup.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* Offsets in the header of an SQLite file. */
enum {
    PAGE_SIZE_AT = 16,
    PAGES_AT = 28,
    VERSION_AT = 60,
    APPLICATION_AT = 68,
    HEADER_SIZE = 100
};

#define SQLITE_MAGIC "SQLite format 3"
#define NO_BACKUP "this is not a backup made by `lockctl backup`"

/* ------------------------------------------------------------------------ files */

int backup_open_named(const char *file, int sqlite_flags, sqlite3 **ret_db)
{
    char path[PATH_MAX + 2];
    snprintf(path, sizeof path, "%s%s", file[0] == '/' ? "" : "./", file);
    const int rc = sqlite3_open_v2(path, ret_db, sqlite_flags, NULL);
    if (rc != SQLITE_OK) {
        sqlite3_close(*ret_db);
        *ret_db = NULL;
    }
    return rc;
}

static int open_scratch_in(const char *folder, int sqlite_flags, sqlite3 **ret_db)
{
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/lockd-backup.XXXXXX", folder);
    /* SQLite needs a name to open the file.  No signal may come while it has one. */
    sigset_t all, before;
    sigfillset(&all);
    sigprocmask(SIG_BLOCK, &all, &before);
    int fd = mkostemp(path, O_CLOEXEC);
    if (fd >= 0) {
        const int rc = backup_open_named(path, sqlite_flags, ret_db);
        unlink(path);
        if (rc != SQLITE_OK) {
            close(fd);
            fd = -1;
            errno = EIO;
        }
    }
    sigprocmask(SIG_SETMASK, &before, NULL);
    return fd;
}

int backup_scratch_open(int sqlite_flags, sqlite3 **ret_db)
{
    const char *const folders[] = {getenv("TMPDIR"), "/var/tmp", "/tmp", "/dev/shm"};
    int fd = -1;
    for (size_t i = 0; fd < 0 && i < sizeof folders / sizeof folders[0]; i++) {
        if (folders[i] != NULL && folders[i][0] != '\0') {
            fd = open_scratch_in(folders[i], sqlite_flags, ret_db);
        }
    }
    return fd;
}

/* Another process may have made a standard file non-blocking. */
static bool can_retry(int fd, short event)
{
    struct pollfd wanted = {.fd = fd, .events = event};
    return errno == EINTR || (errno == EAGAIN && (poll(&wanted, 1, -1) >= 0 || errno == EINTR));
}

/* Returns less than `size` only at the end of the file; -1: see errno. */
static ssize_t read_all(int fd, uint8_t *buffer, size_t size)
{
    size_t done = 0;
    while (done < size) {
        const ssize_t got = read(fd, buffer + done, size - done);
        if (got == 0) {
            break;
        }
        if (got < 0 && !can_retry(fd, POLLIN)) {
            return -1;
        }
        done += got > 0 ? (size_t)got : 0;
    }
    return (ssize_t)done;
}

static bool write_all(int fd, const uint8_t *buffer, size_t size)
{
    for (size_t done = 0; done < size;) {
        const ssize_t put = write(fd, buffer + done, size - done);
        if (put < 0 && !can_retry(fd, POLLOUT)) {
            return false;
        }
        done += put > 0 ? (size_t)put : 0;
    }
    return true;
}

bool backup_copy(int from, int to, uint64_t size_max)
{
    uint8_t buffer[64 * 1024];
    ssize_t got = 0;
    while ((got = read_all(from, buffer, size_max < sizeof buffer ? size_max : sizeof buffer)) >
           0) {
        if (!write_all(to, buffer, (size_t)got)) {
            return false;
        }
        size_max -= (uint64_t)got;
    }
    return got == 0;
}

/* ------------------------------------------------------------------- the header */

static uint32_t number_at(const uint8_t *bytes)
{
    return (uint32_t)bytes[0] << 24 | (uint32_t)bytes[1] << 16 | (uint32_t)bytes[2] << 8 |
           bytes[3];
}

static uint64_t stated_size(const uint8_t header[HEADER_SIZE])
{
    const uint64_t page_size = number_at(header + PAGE_SIZE_AT) >> 16;
    return (page_size == 1 ? 65536 : page_size) * number_at(header + PAGES_AT);
}

/* What the file is instead of a backup; NULL: it begins like one.  The header is padded with 0.
 */
static const char *find_mistake(const uint8_t header[HEADER_SIZE], size_t size)
{
    static const struct {
        const char *magic, *mistake;
    } others[] = {
        {"\x1f\x8b", "this is compressed with gzip; unpack it first, or pipe it in as -"},
        {"\x28\xb5\x2f\xfd",
         "this is compressed with zstd; unpack it first, or pipe it in as -"},
        {"\xfd\x37zXZ", "this is compressed with xz; unpack it first, or pipe it in as -"},
        {"BZh", "this is compressed with bzip2; unpack it first, or pipe it in as -"},
        {"\x04\x22\x4d\x18",
         "this is compressed with lz4; unpack it first, or pipe it in as -"},
        {"PK\x03\x04", "this is a zip archive; unpack it first"},
    };
    if (size == 0) {
        return "this is empty, so the backup or its copy has failed";
    }
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++) {
        if (memcmp(header, others[i].magic, strlen(others[i].magic)) == 0) {
            return others[i].mistake;
        }
    }
    if (memcmp(header, SQLITE_MAGIC, size < sizeof SQLITE_MAGIC ? size : sizeof SQLITE_MAGIC) !=
        0) {
        return NO_BACKUP;
    }
    if (size < HEADER_SIZE) {
        return "the backup is truncated within its header; copy it again";
    }
    if (memcmp(header + APPLICATION_AT, "lock", 4) == 0) {
        return NO_BACKUP ", but a replica's store; see `lockd recover` and lockdump";
    }
    return memcmp(header + APPLICATION_AT, "lkbp", 4) == 0 ? NULL
                                                           : NO_BACKUP
               ", but another SQLite file";
}

/* ------------------------------------------------------------------ open, close */

/* Without the file's name, which may be anything if the file doesn't exist. */
static enum store_rc fail(const char *what, char *ret_detail, size_t detail_size)
{
    const int error = errno;
    snprintf(ret_detail, detail_size, "%s: %s", what,
             error == EISDIR
                 ? "this is a folder; name the file in it that `lockctl backup` has "
                   "written; lockctl checks a group's folder with --group --verify"
                 : strerror(error));
    errno = error;
    return STORE_IO;
}

/* One byte beyond the stated size shows that there are too many, and ends an endless stream. */
static bool spool(struct backup_input *input, const uint8_t header[HEADER_SIZE])
{
    const int stream = input->fd;
    input->fd = backup_scratch_open(SQLITE_OPEN_READONLY, &input->db);
    const bool copied = input->fd >= 0 && write_all(input->fd, header, HEADER_SIZE) &&
                        backup_copy(stream, input->fd, input->stated_size + 1);
    const int error = errno;
    close(stream);
    errno = error;
    return copied;
}

enum store_rc backup_input_open(struct backup_input *ret_input, const char *file,
                                char *ret_detail, size_t detail_size)
{
    const bool standard = strcmp(file, "-") == 0;
    *ret_input =
        (struct backup_input){.name = standard ? "standard input" : file,
                              .fd = standard ? fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, 0)
                                             : open(file, O_RDONLY | O_CLOEXEC | O_NOCTTY)};
    struct stat found;
    if (ret_input->fd < 0 || fstat(ret_input->fd, &found) != 0) {
        return fail("the backup can't be opened", ret_detail, detail_size);
    }
    uint8_t header[HEADER_SIZE] = {0};
    const bool terminal = isatty(ret_input->fd);
    const ssize_t size = terminal ? 0 : read_all(ret_input->fd, header, sizeof header);
    if (size < 0) {
        return fail("the backup can't be read", ret_detail, detail_size);
    }
    const char *mistake = terminal ? "this is a terminal; pipe the backup in"
                                   : find_mistake(header, (size_t)size);
    if (mistake != NULL) {
        snprintf(ret_detail, detail_size, "%s: %s", ret_input->name, mistake);
        return STORE_DAMAGED;
    }
    ret_input->stated_size = stated_size(header);
    ret_input->version = number_at(header + VERSION_AT);
    const bool opened =
        !standard && S_ISREG(found.st_mode) &&
        backup_open_named(file, SQLITE_OPEN_READONLY, &ret_input->db) == SQLITE_OK;
    if (!opened && (!spool(ret_input, header) || fstat(ret_input->fd, &found) != 0)) {
        (void)fail(
            "the backup can't be copied to a scratch file; set TMPDIR to a folder with room",
            ret_detail, detail_size);
        errno = EIO;
        return STORE_IO;
    }
    ret_input->size = (uint64_t)found.st_size;
    return STORE_OK;
}

void backup_input_close(struct backup_input *input)
{
    (void)sqlite3_close(input->db);
    if (input->fd >= 0) {
        close(input->fd);
    }
    *input = (struct backup_input){.fd = -1};
}
