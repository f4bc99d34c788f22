/* SPDX-License-Identifier: Apache-2.0
 *
 * archive_file.c -- see archive_file.h.
 *
 *     tar:  descriptor --> unpack --> tar_seal --> libarchive
 *     zip:  descriptor --> unpack --> spool ------> zip_check, libarchive
 *
 * libarchive only finds the entries.  It stops at the last one, so the rest is read here.
 */
#include "tools/lockctl/commands/tree/archive_file.h"

#include "lease/command.h"
#include "paxos/base/min_max.h"
#include "tools/lockctl/commands/tree/batch.h"
#include "tools/lockctl/commands/tree/tar_seal.h"
#include "tools/lockctl/commands/tree/unpack.h"
#include "tools/lockctl/commands/tree/zip_check.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum {
    HEADERS_MAX = 16 << 20, /* Bytes for one entry, which libarchive keeps in memory. */
    PADDING_MAX = 1 << 30,  /* Bytes after the last entry, which only take time. */
};

struct archive_file {
    struct archive *archive;
    struct unpack *input;
    char *why;
    bool in_entry;
    uint64_t position, next_position; /* See archive_file_position(). */
    bool has_size;  /* The entry states its size, */
    uint64_t left;  /* and this many of its bytes have yet to be returned. */
    bool exhausted; /* libarchive has returned all of the entry that it will. */
    /* For a tar archive: */
    struct tar_seal *seal; /* NULL: it is a zip archive. */
    size_t overhead, overhead_max; /* Bytes read outside contents; a limit of 0: in a content. */
    /* For a zip archive: */
    struct zip_counts expected; /* The entries that have yet to come. */
};

static bool fail_library(const struct archive_file *f)
{
    return archive_fail_damaged(f->why, lib.archive_error_string(f->archive));
}

/* ------------------------------------------------------------------------ tar */

static la_ssize_t feed_tar(struct archive *archive, void *context, const void **ret_data)
{
    struct archive_file *f = context;
    const ssize_t size = unpack_next(f->input, ret_data);
    (void)archive;
    if (size <= 0) {
        return size;
    }
    tar_seal_add(f->seal, *ret_data, (size_t)size);
    f->overhead = f->overhead_max > 0 ? f->overhead + (size_t)size : 0;
    if (f->overhead > f->overhead_max) {
        archive_fail(f->why,
                     "the headers of an entry, or the padding at the end, exceed the limit of "
                     "%zu MiB; unpack the archive, and import the folder",
                     f->overhead_max >> 20);
        return -1;
    }
    return size;
}

static bool open_tar(struct archive_file *f)
{
    f->seal = tar_seal_new();
    lib.archive_read_support_format_tar(f->archive);
    return lib.archive_read_open(f->archive, f, /* open= */ NULL, feed_tar,
                                 /* close= */ NULL) == ARCHIVE_OK ||
           archive_fail(f->why,
                        "expected a folder, or a tar or zip archive (lockctl put writes a single "
                        "file): this is damaged, has a different format, or isn't compressed with "
                        "gzip, bzip2, xz or zstd");
}

static bool finish_tar(struct archive_file *f)
{
    const int64_t entries_size = lib.archive_read_header_position(f->archive);
    /* libarchive also accepts an archive that was cut between two entries. */
    if (lib.archive_filter_bytes(f->archive, 0) <= entries_size) {
        return archive_fail_damaged(f->why, "its end is missing");
    }
    const void *data;
    ssize_t size;
    if (entries_size > 0) { /* Otherwise the input may be /dev/zero. */
        f->overhead_max = PADDING_MAX;
    }
    do {
        size = feed_tar(f->archive, f, &data);
    } while (size > 0);
    if (size == 0 && tar_seal_is_wiped(f->seal) && !unpack_is_compressed(f->input)) {
        return archive_fail_damaged(f->why, "it contains only zeros");
    }
    return size == 0 && tar_seal_check(f->seal, (uint64_t)entries_size, f->why);
}

/* ------------------------------------------------------------------------ zip */

/* Whether the input is a zip archive, which may follow a program that unpacks it.  The first
 * name in a tar archive may begin with the same bytes. */
static bool is_zip(const struct unpack *input)
{
    static const char *const magics[] = {"PK", "MZ", "#!", "\177ELF"};
    bool found = false;
    for (size_t i = 0; i < sizeof magics / sizeof magics[0]; i++) {
        found |= unpack_has(input, /* at= */ 0, magics[i]);
    }
    return found && (unpack_has(input, /* at= */ 0, "PK\3\4") ||
                     !unpack_has(input, TAR_MAGIC_AT, "ustar"));
}

static bool copy_to_spool(struct archive_file *f, struct spool *spool)
{
    const void *data;
    ssize_t size;
    do {
        size = unpack_next(f->input, &data);
    } while (size > 0 && spool_append(spool, data, (size_t)size, f->why));
    return size == 0;
}

/* Returns the size of an input that can be read again from its start, or else 0. */
static uint64_t size_in_place(const struct archive_file *f, int fd)
{
    struct stat file;
    /* Standard input may be a file that was partly read before. */
    const bool rewound = !unpack_is_compressed(f->input) && fstat(fd, &file) == 0 &&
                         S_ISREG(file.st_mode) &&
                         lseek(fd, 0, SEEK_CUR) == (off_t)unpack_input_bytes(f->input) &&
                         lseek(fd, 0, SEEK_SET) == 0;
    return rewound ? (uint64_t)file.st_size : 0;
}

static bool open_zip(struct archive_file *f, int fd, uint64_t size)
{
    if (!zip_check(fd, size, &f->expected, f->why)) {
        return false;
    }
    lib.archive_read_support_format_zip(f->archive);
    return lib.archive_read_open_fd(f->archive, fd, ARCHIVE_BUFFER_SIZE) == ARCHIVE_OK ||
           fail_library(f);
}

static bool finish_zip(const struct archive_file *f)
{
    return (f->expected.files == 0 && f->expected.directories == 0) ||
           archive_fail_damaged(f->why, "zip: its entries differ from its central directory");
}

/* -------------------------------------------------------------------- entries */

static bool open_format(struct archive_file *f, int fd, struct spool *spool)
{
    if (is_zip(f->input)) {
        const uint64_t size = size_in_place(f, fd);
        return size > 0 ? open_zip(f, fd, size)
                        : copy_to_spool(f, spool) && open_zip(f, spool->fd, spool->size);
    }
    if (open_tar(f)) {
        return true;
    }
    /* A zip archive may follow any bytes.  That is tried only where it needs no copy. */
    tar_seal_free(f->seal);
    f->seal = NULL;
    lib.archive_read_free(f->archive);
    f->archive = batch_require(lib.archive_read_new());
    if (!open_zip(f, fd, size_in_place(f, fd))) {
        return false;
    }
    f->why[0] = 0;
    return true;
}

struct archive_file *archive_file_open(int fd, struct spool *spool, char why[ARCHIVE_WHY_MAX])
{
    struct archive_file *f = batch_allocate(sizeof *f);
    f->why = why;
    f->archive = batch_require(lib.archive_read_new());
    f->input = unpack_open(fd, why);
    if (f->input == NULL || !open_format(f, fd, spool)) {
        archive_file_free(f);
        return NULL;
    }
    return f;
}

static const char *other_text(struct archive_entry *entry)
{
    if (lib.archive_entry_hardlink(entry) != NULL) {
        return "a hard link; make the archive with tar --hard-dereference";
    }
    switch (lib.archive_entry_filetype(entry)) {
    case AE_IFREG:
    case AE_IFDIR:
        return NULL;
    case AE_IFLNK:
        return "a symbolic link; replace it with its target, as tar -h does";
    default:
        return "a device, pipe or socket; leave it out";
    }
}

/* Sets the time to live of an entry that has one. */
static void read_ttl(struct archive_entry *entry, struct archived *ret_entry)
{
    const char *name;
    const void *value;
    size_t size;
    lib.archive_entry_xattr_reset(entry);
    while (lib.archive_entry_xattr_next(entry, &name, &value, &size) == ARCHIVE_OK) {
        if (strcmp(name, ARCHIVE_TTL_ATTRIBUTE) != 0) {
            continue;
        }
        char *text = batch_require(strndup(size > 0 ? value : "", size));
        if (!parse_number(text, &ret_entry->ttl_ms) || ret_entry->ttl_ms < LEASE_TTL_MS_MIN ||
            ret_entry->ttl_ms > LEASE_TTL_MS_MAX) {
            ret_entry->other = "its attribute " ARCHIVE_TTL_ATTRIBUTE " isn't a number of "
                               "milliseconds from 1 s to 10 years; correct or remove it";
        }
        free(text);
    }
}

/* Whether libarchive's result lets the import continue.  Most warnings are about details that
 * can't be decoded, such as an owner's name.  But a pax header that libarchive ignores as
 * malformed may have the entry's name.  libarchive has no error code of its own for that case, so
 * only its message can tell.  Refusing all warnings instead would refuse intact archives. */
static bool is_harmless(const struct archive_file *f, int result)
{
    const char *text = result == ARCHIVE_WARN ? lib.archive_error_string(f->archive) : NULL;
    return result == ARCHIVE_OK ||
           (result == ARCHIVE_WARN && (text == NULL || strcasestr(text, "malformed") == NULL));
}

enum archive_file_next archive_file_next(struct archive_file *f, struct archived *ret_entry)
{
    struct archive_entry *entry;
    if (f->in_entry && lib.archive_read_data_skip(f->archive) < ARCHIVE_WARN) {
        fail_library(f);
        return ARCHIVE_FILE_FAILED;
    }
    f->overhead_max = HEADERS_MAX;
    f->overhead = 0;
    const int result = lib.archive_read_next_header(f->archive, &entry);
    if (result == ARCHIVE_EOF) {
        return (f->seal != NULL ? finish_tar(f) : finish_zip(f)) ? ARCHIVE_FILE_OVER
                                                                 : ARCHIVE_FILE_FAILED;
    }
    if (!is_harmless(f, result)) {
        fail_library(f);
        return ARCHIVE_FILE_FAILED;
    }
    f->overhead_max = 0;
    f->in_entry = true;
    *ret_entry = (struct archived){
        .name = lib.archive_entry_pathname(entry),
        .directory = lib.archive_entry_filetype(entry) == AE_IFDIR,
        .other = other_text(entry),
        .has_size = lib.archive_entry_size_is_set(entry) != 0,
        .size = (uint64_t)lib.archive_entry_size(entry),
    };
    f->has_size = ret_entry->has_size;
    f->left = ret_entry->size;
    f->exhausted = false;
    /* Holes, and the contents of a zip archive, are larger than their place in the input. */
    f->position = max_of(f->next_position, (uint64_t)lib.archive_read_header_position(f->archive));
    f->next_position = f->position + ret_entry->size;
    read_ttl(entry, ret_entry);
    if (f->seal == NULL) {
        *(ret_entry->directory ? &f->expected.directories : &f->expected.files) -= 1;
    }
    return ARCHIVE_FILE_ENTRY;
}

ssize_t archive_file_content(struct archive_file *f, void *buffer, size_t size)
{
    ssize_t got = f->exhausted ? 0 : lib.archive_read_data(f->archive, buffer, size);
    if (got < 0) {
        fail_library(f);
    }
    if (got < 0 || !f->has_size) {
        return got;
    }
    f->exhausted = got == 0;
    /* libarchive omits the hole at the end of a sparse file.  It reports truncation itself. */
    if (f->exhausted && f->seal != NULL) {
        got = (ssize_t)min_of(f->left, size);
        memset(buffer, 0, (size_t)got);
    }
    if ((uint64_t)got > f->left || (got == 0 && f->left > 0)) {
        archive_fail_damaged(f->why, "a file's content differs from its stated size");
        return -1;
    }
    f->left -= (uint64_t)got;
    return got;
}

uint64_t archive_file_position(const struct archive_file *f)
{
    return f->position;
}

bool archive_file_is_partial(const struct archive_file *f)
{
    return f->seal != NULL && tar_seal_is_partial(f->seal);
}

void archive_file_free(struct archive_file *f)
{
    if (f != NULL) {
        lib.archive_read_free(f->archive);
        unpack_free(f->input);
        tar_seal_free(f->seal);
        free(f);
    }
}
