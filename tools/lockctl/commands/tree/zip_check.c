/* SPDX-License-Identifier: Apache-2.0
 *
 * zip_check.c -- see zip_check.h.  The offsets come from PKWARE's APPNOTE.TXT, section 4.3.
 */
#include "tools/lockctl/commands/tree/zip_check.h"

#include "tools/lockctl/commands/tree/import_list.h"
#include "tools/lockctl/commands/tree/tar_seal.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum {
    LOCAL_SIZE = 30,
    CENTRAL_SIZE = 46,
    END_SIZE = 22,
    END64_SIZE = 56,
    LOCATOR_SIZE = 20,
    FIELD_MAX = 0xffff, /* The longest name, extra fields, or comment. */
    EXTRA_ZIP64 = 0x0001,
    EXTRA_UNICODE_NAME = 0x7075,
    MADE_ON_DOS = 0,
    MADE_ON_UNIX = 3,
    DOS_DIRECTORY = 0x10,
    FLAG_SIZES_FOLLOW = 1 << 3, /* The local header lacks the checksum and the sizes. */
};

/* In a field of 32 bits: the value is in the extra field of zip64. */
#define IN_ZIP64 UINT32_MAX

struct zip_field {
    const uint8_t *data;
    size_t size;
};

/* A local header, or one of the central directory. */
struct header {
    uint64_t flags, method, checksum, packed_size, size;
    uint64_t local_at; /* Only in the central directory. */
    uint64_t end;      /* Where the next header of the central directory begins. */
    struct zip_field name, extra;
    uint8_t bytes[CENTRAL_SIZE + 2 * FIELD_MAX];
};

struct zip {
    int fd;
    uint64_t count;
    uint64_t central_at, central_end;
    uint64_t end;    /* Of the whole archive, with its comment. */
    uint64_t prefix; /* Bytes that the offsets leave out: a program that unpacks the archive. */
    struct header central, local;
    uint8_t tail[END64_SIZE + LOCATOR_SIZE + END_SIZE + FIELD_MAX];
};

static uint64_t number(const uint8_t *bytes, size_t size)
{
    uint64_t value = 0;
    while (size-- > 0) {
        value = value << 8 | bytes[size];
    }
    return value;
}

static bool read_at(const struct zip *z, uint64_t at, uint8_t *to, size_t size)
{
    return at <= INT64_MAX && pread(z->fd, to, size, (off_t)at) == (ssize_t)size;
}

static bool fields_equal(struct zip_field a, struct zip_field b)
{
    return a.size == b.size && memcmp(a.data, b.data, a.size) == 0;
}

/* Returns an extra field of the header, or an empty one if the header has no such field. */
static struct zip_field find_extra(const struct header *h, uint64_t id)
{
    for (size_t at = 0; at + 4 <= h->extra.size;) {
        const uint8_t *field = h->extra.data + at;
        const size_t size = (size_t)number(field + 2, 2);
        at += 4 + size;
        if (number(field, 2) == id && at <= h->extra.size) {
            return (struct zip_field){field + 4, size};
        }
    }
    return (struct zip_field){h->extra.data, 0};
}

static bool read_header(const struct zip *z, uint64_t at, bool central, struct header *h)
{
    const size_t fixed = central ? CENTRAL_SIZE : LOCAL_SIZE;
    if (!read_at(z, at, h->bytes, fixed) ||
        memcmp(h->bytes, central ? "PK\1\2" : "PK\3\4", 4) != 0) {
        return false;
    }
    const uint8_t *common = h->bytes + (central ? 8 : 6);
    h->flags = number(common, 2);
    h->method = number(common + 2, 2);
    h->checksum = number(common + 8, 4);
    h->packed_size = number(common + 12, 4);
    h->size = number(common + 16, 4);
    h->name = (struct zip_field){h->bytes + fixed, (size_t)number(common + 20, 2)};
    h->extra = (struct zip_field){h->name.data + h->name.size, (size_t)number(common + 22, 2)};
    h->local_at = central ? number(h->bytes + 42, 4) : 0;
    h->end = at + fixed + h->name.size + h->extra.size + (central ? number(common + 24, 2) : 0);
    if (!read_at(z, at + fixed, h->bytes + fixed, h->name.size + h->extra.size)) {
        return false;
    }
    const struct zip_field zip64 = find_extra(h, EXTRA_ZIP64);
    uint64_t *const values[] = {&h->size, &h->packed_size, &h->local_at};
    for (size_t i = 0, used = 0; i < sizeof values / sizeof values[0]; i++) {
        if (*values[i] == IN_ZIP64 && used + 8 <= zip64.size) {
            *values[i] = number(zip64.data + used, 8);
            used += 8;
        }
    }
    return true;
}

static bool headers_agree(const struct header *central, const struct header *local)
{
    const struct zip_field unicode[] = {find_extra(central, EXTRA_UNICODE_NAME),
                                        find_extra(local, EXTRA_UNICODE_NAME)};
    return fields_equal(central->name, local->name) && central->method == local->method &&
           (unicode[0].size == 0 || unicode[1].size == 0 ||
            fields_equal(unicode[0], unicode[1])) &&
           ((local->flags & FLAG_SIZES_FOLLOW) != 0 ||
            (central->checksum == local->checksum && central->size == local->size &&
             central->packed_size == local->packed_size)) &&
           /* libarchive doesn't verify the checksum of an entry without data. */
           (central->packed_size > 0 || (central->size == 0 && central->checksum == 0));
}

/* Finds the central directory by the record at the archive's end. */
static bool read_end(struct zip *z, uint64_t size)
{
    const size_t tail_size = size < sizeof z->tail ? (size_t)size : sizeof z->tail;
    if (tail_size < END_SIZE || !read_at(z, size - tail_size, z->tail, tail_size)) {
        return false;
    }
    size_t at = tail_size - END_SIZE;
    while (memcmp(z->tail + at, "PK\5\6", 4) != 0) {
        if (at-- == 0) {
            return false;
        }
    }
    const uint8_t *end = z->tail + at;
    if (at + END_SIZE + number(end + 20, 2) > tail_size) {
        return false;
    }
    z->end = size - tail_size + at + END_SIZE + number(end + 20, 2);
    const bool zip64 = at >= END64_SIZE + LOCATOR_SIZE &&
                       memcmp(end - LOCATOR_SIZE, "PK\6\7", 4) == 0 &&
                       memcmp(end - LOCATOR_SIZE - END64_SIZE, "PK\6\6", 4) == 0;
    at -= zip64 ? END64_SIZE + LOCATOR_SIZE : 0;
    end = z->tail + at;
    const uint64_t central_size = zip64 ? number(end + 40, 8) : number(end + 12, 4);
    const uint64_t offset = zip64 ? number(end + 48, 8) : number(end + 16, 4);
    z->count = zip64 ? number(end + 32, 8) : number(end + 10, 2);
    z->central_end = size - tail_size + at;
    z->central_at = z->central_end - central_size;
    z->prefix = z->central_at - offset;
    return central_size <= z->central_end && offset <= z->central_at;
}

/* Whether another archive, whose entries libarchive would skip, precedes or follows this one. */
static bool is_joined(struct zip *z)
{
    uint8_t magic[5];
    return (z->prefix > 0 && read_header(z, /* at= */ 0, /* central= */ false, &z->local)) ||
           (read_at(z, z->end, magic, 3) && memcmp(magic, "\x1f\x8b\x08", 3) == 0) ||
           (read_at(z, z->end + TAR_MAGIC_AT, magic, 5) && memcmp(magic, "ustar", 5) == 0);
}

/* Some programs mark a directory only by the attributes of Unix or DOS. */
static bool is_directory(const struct header *central)
{
    const uint8_t last = central->name.size > 0 ? central->extra.data[-1] : 0;
    const uint8_t made_on = central->bytes[5];
    const uint64_t attributes = number(central->bytes + 38, 4);
    return last == '/' || last == '\\' ||
           (central->size == 0 && ((made_on == MADE_ON_UNIX && S_ISDIR(attributes >> 16)) ||
                                   (made_on == MADE_ON_DOS && (attributes & DOS_DIRECTORY) != 0)));
}

static bool check_headers(struct zip *z, struct zip_counts *counts, char why[ARCHIVE_WHY_MAX])
{
    const struct header *central = &z->central;
    uint64_t at = z->central_at, count = 0;
    if (is_joined(z)) {
        return archive_fail(why, ARCHIVE_JOINED);
    }
    for (; at < z->central_end; at = central->end) {
        if (!read_header(z, at, /* central= */ true, &z->central) ||
            !read_header(z, z->prefix + central->local_at, /* central= */ false, &z->local) ||
            !headers_agree(central, &z->local)) {
            return archive_fail_damaged(why, "zip: the two copies of a header differ");
        }
        /* libarchive would keep them all in memory before it returns the first. */
        if (++count > IMPORT_NODES_MAX) {
            return archive_fail(why, IMPORT_TOO_MANY);
        }
        *(is_directory(central) ? &counts->directories : &counts->files) += 1;
    }
    /* Without zip64, some programs store only the lowest 16 bits of a larger number. */
    const bool counted =
        count == z->count ||
        (count > FIELD_MAX && (z->count == FIELD_MAX || z->count == (count & FIELD_MAX)));
    return (at == z->central_end && counted) ||
           archive_fail_damaged(why, "zip: its central directory is incomplete");
}

bool zip_check(int fd, uint64_t size, struct zip_counts *ret_counts, char why[ARCHIVE_WHY_MAX])
{
    struct zip *z = batch_allocate(sizeof *z);
    z->fd = fd;
    *ret_counts = (struct zip_counts){.files = 0};
    const bool ok = read_end(z, size)
                        ? check_headers(z, ret_counts, why)
                        : archive_fail(why, "expected a folder, or a tar or zip archive (lockctl "
                                            "put writes a single file): this isn't a zip archive, "
                                            "or is damaged or truncated");
    free(z);
    return ok;
}
