/* SPDX-License-Identifier: Apache-2.0
 *
 * archive_target.c -- see archive_target.h.
 *
 *     libarchive (tar) --> buffer --> tar_seal --> libarchive (compression) --> descriptor
 */
#include "tools/lockctl/commands/tree/archive_target.h"

#include "tools/lockctl/commands/tree/batch.h"
#include "tools/lockctl/commands/tree/tar_seal.h"
#include "tools/lockctl/os/new_file.h"

#include <assert.h>
#include <endian.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

/* RFC 8878, 3.1.1: a bit in the header of a zstd frame announces a checksum after its end. */
enum { ZSTD_FLAGS_AT = 4, ZSTD_HAS_CHECKSUM = 1 << 2 };

/* Fields of a POSIX tar header. */
enum { TAR_MODE_AT = 100, TAR_TYPE_AT = 156 };

/* More than the headers and the content of any node. */
enum { ENTRY_MAX = 512 * 1024 };

struct archive_target {
    struct archive *tar;
    struct archive *compressor; /* NULL: none. */
    struct tar_seal *seal;
    struct new_file new_file; /* Unless the archive goes to standard output. */
    char *why;
    int fd;
    bool is_stdout;
    bool closed; /* Nothing more is written, so an unfinished archive gets no valid end. */
    bool finished;
    bool has_header;
    uint64_t written;
    /* libarchive 3.6 writes zstd without its checksum. */
    bool adds_checksum;
    XXH64_state_t checksum;
    size_t size;
    /* Whole entries.  The newest one stays here, because the last one gets the seal. */
    uint8_t buffer[ARCHIVE_BUFFER_SIZE + ENTRY_MAX];
};

bool archive_target_is_named(const char *path, const char **ret_filter)
{
    static const struct {
        const char *suffix, *filter;
    } known[] = {{".tar", NULL},        {".tar.gz", "gzip"}, {".tgz", "gzip"},
                 {".tar.bz2", "bzip2"}, {".tar.xz", "xz"},   {".tar.zst", "zstd"}};
    const size_t size = strlen(path);
    *ret_filter = NULL;
    for (size_t i = 0; i < sizeof known / sizeof known[0]; i++) {
        const size_t suffix_size = strlen(known[i].suffix);
        if (size > suffix_size && strcasecmp(path + size - suffix_size, known[i].suffix) == 0) {
            *ret_filter = known[i].filter;
            return true;
        }
    }
    return strcmp(path, "-") == 0;
}

/* ---------------------------------------------------------------------- bytes */

static bool fail_system(const struct archive_target *t)
{
    return archive_fail(t->why, "%s", strerror(errno));
}

static bool fail_library(const struct archive_target *t, struct archive *archive)
{
    const char *text = lib.archive_error_string(archive);
    return archive_fail(t->why, "%s", text != NULL ? text : "libarchive can't write it");
}

static bool write_all(struct archive_target *t, const uint8_t *data, size_t size)
{
    for (size_t at = 0; at < size;) {
        const ssize_t written = write(t->fd, data + at, size - at);
        if (written < 0 && errno != EINTR) {
            return fail_system(t);
        }
        at += written > 0 ? (size_t)written : 0;
    }
    t->written += size;
    return true;
}

static la_ssize_t take_compressed(struct archive *archive, void *context, const void *data,
                                  size_t size)
{
    struct archive_target *t = context;
    const uint8_t *bytes = data;
    (void)archive;
    if (t->closed) {
        return (la_ssize_t)size;
    }
    if (t->adds_checksum && t->written <= ZSTD_FLAGS_AT && t->written + size > ZSTD_FLAGS_AT) {
        const size_t at = ZSTD_FLAGS_AT - (size_t)t->written;
        const uint8_t flags = bytes[at] | ZSTD_HAS_CHECKSUM;
        t->adds_checksum = flags != bytes[at];
        return write_all(t, bytes, at) && write_all(t, &flags, 1) ? (la_ssize_t)at + 1 : -1;
    }
    return write_all(t, bytes, size) ? (la_ssize_t)size : -1;
}

static bool flush(struct archive_target *t)
{
    const size_t size = t->size;
    t->size = 0;
    if (t->compressor == NULL || size == 0) {
        return write_all(t, t->buffer, size);
    }
    if (t->adds_checksum) {
        XXH64_update(&t->checksum, t->buffer, size);
    }
    return lib.archive_write_data(t->compressor, t->buffer, size) == (ssize_t)size ||
           fail_library(t, t->compressor);
}

static la_ssize_t take_block(struct archive *archive, void *context, const void *data,
                             size_t size)
{
    struct archive_target *t = context;
    (void)archive;
    assert(size == TAR_BLOCK);
    if (t->closed) {
        return TAR_BLOCK;
    }
    if (t->size == sizeof t->buffer) {
        archive_fail(t->why, "the cell has returned a file that is too large");
        return -1;
    }
    uint8_t *block = memcpy(t->buffer + t->size, data, TAR_BLOCK);
    t->size += TAR_BLOCK;
    if (!t->has_header) {
        tar_seal_announce(block);
        t->has_header = true;
    }
    return TAR_BLOCK;
}

/* -------------------------------------------------------------------- entries */

static bool write_header(const struct archive_target *t, struct archive *archive,
                         const struct archived *entry)
{
    struct archive_entry *header = batch_require(lib.archive_entry_new());
    lib.archive_entry_copy_pathname(header, entry->name);
    lib.archive_entry_set_filetype(header, entry->directory ? AE_IFDIR : AE_IFREG);
    lib.archive_entry_set_perm(header, entry->directory ? 0755 : 0644);
    lib.archive_entry_set_size(header, (int64_t)entry->size);
    lib.archive_entry_set_mtime(header, (time_t)(entry->modified_ms / 1000), 0);
    const bool ok = lib.archive_write_header(archive, header) == ARCHIVE_OK;
    lib.archive_entry_free(header);
    return ok || fail_library(t, archive);
}

/* Writes a pax header with the time to live of the next entry.  Readers that don't know the
 * attribute skip it.  libarchive writes such headers only in its pax format, which would convert
 * the names. */
static bool write_ttl(struct archive_target *t, uint64_t ttl_ms)
{
    static const char magic[] = {'u', 's', 't', 'a', 'r', 0, '0', '0'};
    char header[TAR_BLOCK] = "PaxHeader/ttl", record[TAR_BLOCK] = "";
    /* A record begins with its own length, which always has two digits here. */
    const int size = snprintf(record, sizeof record,
                              "00 SCHILY.xattr." ARCHIVE_TTL_ATTRIBUTE "=%" PRIu64 "\n", ttl_ms);
    record[0] = (char)('0' + size / 10);
    record[1] = (char)('0' + size % 10);
    strcpy(header + TAR_MODE_AT, "0000644");
    snprintf(header + TAR_SIZE_AT, TAR_SIZE_SIZE, "%011o", (unsigned)size);
    header[TAR_TYPE_AT] = 'x';
    memcpy(header + TAR_MAGIC_AT, magic, sizeof magic);
    tar_set_header_sum((uint8_t *)header);
    return take_block(t->tar, t, header, TAR_BLOCK) == TAR_BLOCK &&
           take_block(t->tar, t, record, TAR_BLOCK) == TAR_BLOCK;
}

static bool open_writer(struct archive_target *t, struct archive *archive, int block_size,
                        archive_write_callback *take)
{
    lib.archive_write_set_bytes_per_block(archive, block_size);
    return lib.archive_write_open(archive, t, /* open= */ NULL, take, /* close= */ NULL) ==
               ARCHIVE_OK ||
           fail_library(t, archive);
}

static bool begin_compressor(struct archive_target *t, const char *filter)
{
    t->compressor = batch_require(lib.archive_write_new());
    t->adds_checksum = strcmp(filter, "zstd") == 0;
    XXH64_reset(&t->checksum, /* seed= */ 0);
    lib.archive_write_set_format_raw(t->compressor);
    if (lib.archive_write_add_filter_by_name(t->compressor, filter) != ARCHIVE_OK) {
        return fail_library(t, t->compressor);
    }
    if (strcmp(filter, "gzip") == 0) {
        lib.archive_write_set_filter_option(t->compressor, filter, "timestamp",
                                            /* value= */ NULL);
    }
    return open_writer(t, t->compressor, /* block_size= */ 0, take_compressed) &&
           write_header(t, t->compressor, &(struct archived){.name = "tar"});
}

static bool begin(struct archive_target *t, const char *path)
{
    const char *filter;
    archive_target_is_named(path, &filter);
    if (!t->is_stdout && !new_file_begin(&t->new_file, path, 0666)) {
        return fail_system(t);
    }
    /* The archive may have secrets, so it keeps the permissions of the one that it replaces. */
    struct stat old;
    if (!t->is_stdout && stat(path, &old) == 0 && S_ISREG(old.st_mode)) {
        (void)!fchown(t->new_file.fd, old.st_uid, old.st_gid);
        (void)!fchmod(t->new_file.fd, old.st_mode & 0777);
    }
    t->fd = t->is_stdout ? STDOUT_FILENO : t->new_file.fd;
    /* This format stores names as they are, and every tar reads it. */
    lib.archive_write_set_format_gnutar(t->tar);
    return (filter == NULL || begin_compressor(t, filter)) &&
           open_writer(t, t->tar, TAR_BLOCK, take_block);
}

struct archive_target *archive_target_begin(const char *path, char why[ARCHIVE_WHY_MAX])
{
    if (!archive_library_load(why)) {
        return NULL;
    }
    struct archive_target *t = batch_allocate(sizeof *t);
    t->why = why;
    t->is_stdout = strcmp(path, "-") == 0;
    t->tar = batch_require(lib.archive_write_new());
    t->seal = tar_seal_new();
    if (!begin(t, path)) {
        archive_target_end(t);
        return NULL;
    }
    return t;
}

bool archive_target_add(struct archive_target *t, const struct archived *entry,
                        const void *content)
{
    if (t->size >= ARCHIVE_BUFFER_SIZE) {
        tar_seal_add(t->seal, t->buffer, t->size);
        if (!flush(t)) {
            return false;
        }
    }
    return (entry->ttl_ms == 0 || write_ttl(t, entry->ttl_ms)) && write_header(t, t->tar, entry) &&
           (((entry->size == 0 ||
              lib.archive_write_data(t->tar, content, entry->size) == (ssize_t)entry->size) &&
             lib.archive_write_finish_entry(t->tar) == ARCHIVE_OK) ||
            fail_library(t, t->tar));
}

static bool finish_compressor(struct archive_target *t)
{
    if (lib.archive_write_close(t->compressor) != ARCHIVE_OK) {
        return fail_library(t, t->compressor);
    }
    const uint32_t checksum = htole32((uint32_t)XXH64_digest(&t->checksum));
    return !t->adds_checksum || write_all(t, (const uint8_t *)&checksum, sizeof checksum);
}

/* The end goes out in one small write.  Otherwise tar(1), which stops at the first zeros, could
 * close a pipe before the rest is in it. */
bool archive_target_finish(struct archive_target *t, bool is_partial)
{
    const size_t padding = tar_seal_finish(t->seal, t->buffer, t->size, is_partial);
    if (!flush(t) || lib.archive_write_close(t->tar) != ARCHIVE_OK) {
        return fail_library(t, t->tar);
    }
    memset(t->buffer + t->size, 0, padding);
    t->size += padding;
    t->finished = flush(t) && (t->compressor == NULL || finish_compressor(t));
    /* libarchive can return success although its last write has failed. */
    return t->finished && t->why[0] == 0 &&
           (t->is_stdout || new_file_publish(&t->new_file) || fail_system(t));
}

void archive_target_end(struct archive_target *t)
{
    if (t == NULL) {
        return;
    }
    if (t->is_stdout && !t->finished) {
        /* Cut between two entries, the archive would look complete to tar(1). */
        (void)!write(STDOUT_FILENO, "", 1);
    }
    t->closed = true;
    lib.archive_write_free(t->tar);
    lib.archive_write_free(t->compressor);
    tar_seal_free(t->seal);
    new_file_end(&t->new_file);
    free(t);
}
