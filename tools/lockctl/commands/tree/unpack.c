/* SPDX-License-Identifier: Apache-2.0
 *
 * unpack.c -- see unpack.h.
 *
 * Each compression is a layer that reads from the one below; the lowest reads the descriptor.
 * libarchive decodes bzip2 and zstd.  It ignores the checksum of gzip and has no limit on the
 * memory of xz, so these two are decoded with their own libraries.
 */
#include "tools/lockctl/commands/tree/unpack.h"

#include "tools/lockctl/commands/tree/batch.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum {
    COMPRESSIONS_MAX = 4,      /* Nested compressions, as after a download with gzip encoding. */
    XZ_MEMORY_MAX = 256 << 20, /* xz -9 needs 65 MiB. */
    /* For xz's largest dictionary.  It takes memory only as far as the output fills it. */
    XZ_ADDRESSES_MAX = 1600 << 20,
    GZIP_WINDOW_BITS = MAX_WBITS + 16,
    GZIP_FIRST_BYTE = 0x1f,
};

/* The most bytes of each layer.  The tar archive of a full cell with the longest names has 18
 * GiB. */
#define LAYER_BYTES_MAX (UINT64_C(20) << 30)

/* Produces up to `size` bytes.  Returns 0 at the end, and less on failure. */
typedef ssize_t layer_read(struct unpack *u, uint8_t *to, size_t size);

struct unpack {
    struct unpack *below; /* Owned; NULL: this layer reads `fd`. */
    layer_read *read;
    char *why;
    int fd;
    z_stream gzip;
    lzma_stream xz;
    struct archive *archive;
    bool between_members; /* A gzip member has ended. */
    bool ended, failed;
    bool unread; /* unpack_next() has yet to return `piece`. */
    uint64_t total;
    size_t size;
    uint8_t piece[ARCHIVE_BUFFER_SIZE];
};

/* ---------------------------------------------------------------------- layers */

static ssize_t fail_damaged(const struct unpack *u, const char *how)
{
    archive_fail_damaged(u->why, how);
    return -1;
}

static ssize_t read_descriptor(struct unpack *u, uint8_t *to, size_t size)
{
    ssize_t got;
    do {
        got = read(u->fd, to, size);
    } while (got < 0 && errno == EINTR);
    if (got < 0) {
        archive_fail(u->why, "%s", strerror(errno));
    }
    return got;
}

/* Reads what follows the compressed data, beginning with these bytes.  Accepts zeros, and then
 * text. */
static ssize_t skip_trailer(struct unpack *u, const uint8_t *data, size_t size)
{
    bool in_text = false;
    ssize_t got;
    do {
        for (; !in_text && size > 0 && *data == 0; size--) {
            data++;
        }
        in_text |= size > 0;
        if (!archive_is_text(data, size)) {
            archive_fail(u->why, ARCHIVE_JOINED);
            return -1;
        }
        const void *next = NULL;
        got = unpack_next(u->below, &next);
        data = next;
        size = (size_t)got;
    } while (got > 0);
    return got;
}

/* A file may have several members, and zeros after each. */
static ssize_t read_gzip(struct unpack *u, uint8_t *to, size_t size)
{
    z_stream *z = &u->gzip;
    z->next_out = to;
    z->avail_out = (uInt)size;
    while (z->avail_out == size) {
        if (z->avail_in == 0) {
            const void *data = NULL;
            const ssize_t got = unpack_next(u->below, &data);
            if (got <= 0) {
                return got < 0 || u->between_members ? got : fail_damaged(u, "gzip: no end");
            }
            z->next_in = (Bytef *)data;
            z->avail_in = (uInt)got;
        }
        if (u->between_members && *z->next_in == 0) {
            z->next_in++;
            z->avail_in--;
            continue;
        }
        if (u->between_members && *z->next_in != GZIP_FIRST_BYTE) {
            return skip_trailer(u, z->next_in, z->avail_in);
        }
        const int result = lib.inflate(z, Z_NO_FLUSH);
        if (result != Z_OK && result != Z_STREAM_END) {
            return fail_damaged(u, "gzip: wrong data or checksum");
        }
        u->between_members = result == Z_STREAM_END;
        if (u->between_members) {
            lib.inflateReset(z);
        }
    }
    return (ssize_t)(size - z->avail_out);
}

static ssize_t read_xz(struct unpack *u, uint8_t *to, size_t size)
{
    lzma_stream *x = &u->xz;
    x->next_out = to;
    x->avail_out = size;
    while (x->avail_out == size && !u->ended) {
        if (x->avail_in == 0) {
            const void *data = NULL;
            const ssize_t got = unpack_next(u->below, &data);
            if (got < 0) {
                return got;
            }
            x->next_in = data;
            x->avail_in = (size_t)got;
        }
        const lzma_ret result = lib.lzma_code(x, x->avail_in > 0 ? LZMA_RUN : LZMA_FINISH);
        if (result == LZMA_MEMLIMIT_ERROR || result == LZMA_MEM_ERROR ||
            (x->total_out > XZ_MEMORY_MAX && lib.lzma_memusage(x) > XZ_MEMORY_MAX)) {
            archive_fail(u->why,
                         "its compression needs more than the limit of %d MiB of memory; "
                         "decompress it first, with xz -d",
                         XZ_MEMORY_MAX >> 20);
            return -1;
        }
        if (result != LZMA_OK && result != LZMA_STREAM_END) {
            return fail_damaged(u, result == LZMA_BUF_ERROR ? "xz: no end"
                                                            : "xz: wrong data or checksum");
        }
        u->ended = result == LZMA_STREAM_END;
    }
    return (ssize_t)(size - x->avail_out);
}

/* Reports libarchive's failure to decompress.  libarchive gives zstd's memory limit the same error
 * code as damaged data, so only the text tells them apart.  The text selects nothing but the
 * advice: the archive is refused either way, and the general message quotes libarchive's. */
static bool fail_filter(const struct unpack *u)
{
    const char *text = lib.archive_error_string(u->archive);
    if (text != NULL && strstr(text, "too much memory") != NULL) {
        return archive_fail(u->why, "its compression needs more than the limit of 128 MiB of "
                                    "memory; decompress it first, with zstd -d --long=31");
    }
    return archive_fail_damaged(u->why, text);
}

static ssize_t read_filtered(struct unpack *u, uint8_t *to, size_t size)
{
    const ssize_t got = lib.archive_read_data(u->archive, to, size);
    if (got < 0) {
        fail_filter(u);
    }
    if (got != 0) {
        return got;
    }
    /* libarchive stops at the first bytes that aren't bzip2. */
    const struct unpack *below = u->below;
    const uint64_t unused = below->total - (uint64_t)lib.archive_filter_bytes(u->archive, -1);
    const size_t left = unused < below->size ? (size_t)unused : below->size;
    return skip_trailer(u, below->piece + below->size - left, left);
}

static la_ssize_t feed_filter(struct archive *archive, void *below, const void **ret_data)
{
    (void)archive;
    return unpack_next(below, ret_data);
}

static bool begin_gzip(struct unpack *u)
{
    u->read = read_gzip;
    return lib.inflateInit2_(&u->gzip, GZIP_WINDOW_BITS, ZLIB_VERSION, (int)sizeof u->gzip) ==
               Z_OK ||
           archive_fail(u->why, "out of memory");
}

static bool begin_xz(struct unpack *u)
{
    u->read = read_xz;
    return lib.lzma_stream_decoder(&u->xz, XZ_ADDRESSES_MAX, LZMA_CONCATENATED) == LZMA_OK ||
           archive_fail(u->why, "out of memory");
}

static bool begin_filter(struct unpack *u, int (*support)(struct archive *))
{
    struct archive_entry *entry;
    u->read = read_filtered;
    u->archive = batch_require(lib.archive_read_new());
    support(u->archive);
    lib.archive_read_support_format_raw(u->archive);
    return (lib.archive_read_open(u->archive, u->below, /* open= */ NULL, feed_filter,
                                  /* close= */ NULL) == ARCHIVE_OK &&
            lib.archive_read_next_header(u->archive, &entry) == ARCHIVE_OK) ||
           fail_filter(u);
}

static bool begin_bzip2(struct unpack *u)
{
    return begin_filter(u, lib.archive_read_support_filter_bzip2);
}

static bool begin_zstd(struct unpack *u)
{
    return begin_filter(u, lib.archive_read_support_filter_zstd);
}

typedef bool layer_begin(struct unpack *u);

/* Returns the function that begins to decompress the layer's data, or NULL if they aren't
 * compressed. */
static layer_begin *find_compression(const struct unpack *u)
{
    static const struct {
        size_t at;
        const char *magic;
        layer_begin *begin;
    } known[] = {
        {0, "\x1f\x8b\x08", begin_gzip},
        {0, "\xfd\x37zXZ", begin_xz},
        {0, "\x28\xb5\x2f\xfd", begin_zstd},
        {1, "\x2a\x4d\x18", begin_zstd}, /* A skippable frame, as from pzstd. */
    };
    for (size_t i = 0; i < sizeof known / sizeof known[0]; i++) {
        if (unpack_has(u, known[i].at, known[i].magic)) {
            return known[i].begin;
        }
    }
    /* "BZh" alone could begin the first name of a tar archive. */
    return unpack_has(u, 0, "BZh") && unpack_has(u, 4, "1AY&SY") ? begin_bzip2 : NULL;
}

/* Reads the next piece. */
static bool fill(struct unpack *u)
{
    u->size = 0;
    while (u->size < sizeof u->piece && !u->ended && !u->failed) {
        const ssize_t got = u->read(u, u->piece + u->size, sizeof u->piece - u->size);
        u->failed = got < 0;
        u->ended |= got == 0;
        u->size += got > 0 ? (size_t)got : 0;
    }
    u->total += u->size;
    if (u->total > LAYER_BYTES_MAX) {
        u->failed = true;
        archive_fail(u->why, "an archive has at most 20 GiB, compressed or not; split it");
    }
    return !u->failed;
}

/* ---------------------------------------------------------------------- stream */

struct unpack *unpack_open(int fd, char why[ARCHIVE_WHY_MAX])
{
    struct unpack *u = batch_allocate(sizeof *u);
    u->read = read_descriptor;
    u->why = why;
    u->fd = fd;
    for (int compressions = 0; fill(u); compressions++) {
        layer_begin *begin = find_compression(u);
        u->unread = true;
        if (begin == NULL) {
            return u;
        }
        if (compressions == COMPRESSIONS_MAX) {
            archive_fail(why, "it is compressed more than %d times; decompress it first",
                         COMPRESSIONS_MAX);
            break;
        }
        struct unpack *above = batch_allocate(sizeof *above);
        above->below = u;
        above->why = why;
        u = above;
        if (!begin(u)) {
            break;
        }
    }
    unpack_free(u);
    return NULL;
}

void unpack_free(struct unpack *u)
{
    while (u != NULL) {
        struct unpack *below = u->below;
        if (u->read == read_gzip) {
            lib.inflateEnd(&u->gzip);
        } else if (u->read == read_xz) {
            lib.lzma_end(&u->xz);
        } else if (u->archive != NULL) {
            lib.archive_read_free(u->archive);
        }
        free(u);
        u = below;
    }
}

bool unpack_has(const struct unpack *u, size_t at, const char *magic)
{
    return u->size >= at + strlen(magic) && memcmp(u->piece + at, magic, strlen(magic)) == 0;
}

bool unpack_is_compressed(const struct unpack *u)
{
    return u->below != NULL;
}

uint64_t unpack_input_bytes(const struct unpack *u)
{
    while (u->below != NULL) {
        u = u->below;
    }
    return u->total;
}

ssize_t unpack_next(struct unpack *u, const void **ret_data)
{
    if (!u->unread && !fill(u)) {
        return -1;
    }
    u->unread = false;
    *ret_data = u->piece;
    return (ssize_t)u->size;
}
