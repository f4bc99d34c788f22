/* SPDX-License-Identifier: Apache-2.0
 *
 * tar_seal.c -- see tar_seal.h.
 */
#include "tools/lockctl/commands/tree/tar_seal.h"

#include "tools/lockctl/commands/tree/batch.h"

#include <endian.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#define FLAG "lockctl end"
#define TRAILING_FLAG "lockctl sum"
#define TRAILING_SEAL "lockctl checksum xxh3 "

enum {
    RECORD = 20 * TAR_BLOCK,
    HEADER_SUM_AT = 148,
    HEADER_SUM_SIZE = 8,
    FLAG_AT = 500, /* No tar format with the header of GNU tar uses the bytes from here on. */
    /* A seal has a mark of 32 bits there, and then the hash.  Both are big-endian. */
    HASH_AT = 504,
    /* A mark is one of these plus the header's block number, which is below 2^26. */
    MARK_WHOLE = 0x10000000,
    MARK_PARTIAL = 0x14000000,
};

enum seal_state { SEAL_MISSING, SEAL_WRONG, SEAL_RIGHT };

struct tar_seal {
    XXH3_state_t *hash;
    uint64_t size;
    uint64_t next_header; /* Reliable only among entries that lockctl wrote. */
    uint64_t text_size;   /* The bytes of the last blocks, as far as they have only text. */
    uint64_t data_end;    /* The end of the last block before those that isn't all zeros. */
    bool announced, is_partial;
    enum seal_state seal;
    uint64_t sealed_size, stated_hash; /* Unless the seal is missing. */
    /* Of the block before `data_end`.  An earlier trailing seal doesn't count: it is in the content
     * of a file that is itself an archive. */
    enum seal_state trailing_seal;
};

struct tar_seal *tar_seal_new(void)
{
    struct tar_seal *s = batch_allocate(sizeof *s);
    s->hash = batch_require(XXH3_createState());
    XXH3_64bits_reset(s->hash);
    return s;
}

void tar_seal_free(struct tar_seal *s)
{
    if (s != NULL) {
        XXH3_freeState(s->hash);
        free(s);
    }
}

/* The bytes from this header to the next one. */
static uint64_t span_of(const uint8_t header[TAR_BLOCK])
{
    char digits[TAR_SIZE_SIZE + 1] = "";
    memcpy(digits, header + TAR_SIZE_AT, TAR_SIZE_SIZE);
    const uint64_t size = (uint32_t)strtoull(digits, NULL, 8);
    return TAR_BLOCK + (size + TAR_BLOCK - 1) / TAR_BLOCK * TAR_BLOCK;
}

/* Takes the flag or the seal of the header at `s->size`.  Clears the fields of a sealed header that
 * depend on the hash. */
static void take_header(struct tar_seal *s, uint8_t header[TAR_BLOCK])
{
    uint32_t mark;
    memcpy(&mark, header + FLAG_AT, sizeof mark);
    mark = be32toh(mark) - (uint32_t)(s->size / TAR_BLOCK);
    s->next_header += span_of(header);
    if (s->size == 0) {
        s->announced = memcmp(header + FLAG_AT, FLAG, sizeof FLAG) == 0 ||
                       memcmp(header + FLAG_AT, TRAILING_FLAG, sizeof TRAILING_FLAG) == 0;
    }
    if (s->seal == SEAL_MISSING && (mark == MARK_WHOLE || mark == MARK_PARTIAL) &&
        memcmp(header + TAR_MAGIC_AT, "ustar ", strlen("ustar ")) == 0) {
        s->announced = true;
        s->seal = SEAL_WRONG;
        s->is_partial = mark == MARK_PARTIAL;
        s->sealed_size = s->next_header;
        memcpy(&s->stated_hash, header + HASH_AT, sizeof s->stated_hash);
        memset(header + HASH_AT, 0, sizeof s->stated_hash);
        memset(header + HEADER_SUM_AT, 0, HEADER_SUM_SIZE);
    }
}

static enum seal_state check_trailing_seal(const struct tar_seal *s, const uint8_t *block,
                                           size_t size)
{
    if (size < strlen(TRAILING_SEAL) || memcmp(block, TRAILING_SEAL, strlen(TRAILING_SEAL)) != 0) {
        return SEAL_MISSING;
    }
    char seal[TAR_BLOCK] = "";
    snprintf(seal, sizeof seal, TRAILING_SEAL "%016" PRIx64 "\n",
             (uint64_t)XXH3_64bits_digest(s->hash));
    return size == TAR_BLOCK && memcmp(block, seal, TAR_BLOCK) == 0 ? SEAL_RIGHT : SEAL_WRONG;
}

/* Finds where the data end, should this block be the last. */
static void track_end(struct tar_seal *s, const uint8_t *block, size_t size)
{
    static const uint8_t zeros[TAR_BLOCK];
    if (archive_is_text(block, size)) {
        s->text_size += size;
        return;
    }
    const bool has_data = memcmp(block, zeros, size) != 0;
    if (has_data || s->text_size > 0) {
        s->data_end = s->size + (has_data ? size : 0);
        s->trailing_seal = check_trailing_seal(s, block, size);
    }
    s->text_size = 0;
}

static void add_block(struct tar_seal *s, const uint8_t *block, size_t size)
{
    uint8_t header[TAR_BLOCK];
    track_end(s, block, size);
    if (s->size == s->next_header && size == TAR_BLOCK) {
        block = memcpy(header, block, TAR_BLOCK);
        take_header(s, header);
    }
    XXH3_64bits_update(s->hash, block, size);
    s->size += size;
    if (s->size == s->sealed_size && XXH3_64bits_digest(s->hash) == be64toh(s->stated_hash)) {
        s->seal = SEAL_RIGHT;
    }
}

void tar_seal_add(struct tar_seal *s, const uint8_t *data, size_t size)
{
    for (size_t at = 0; at < size; at += TAR_BLOCK) {
        add_block(s, data + at, size - at < TAR_BLOCK ? size - at : TAR_BLOCK);
    }
}

void tar_seal_announce(uint8_t header[TAR_BLOCK])
{
    if (header[0] == 0) {
        return; /* The archive is empty, and this is its end. */
    }
    memcpy(header + FLAG_AT, FLAG, sizeof FLAG);
    tar_set_header_sum(header);
}

void tar_set_header_sum(uint8_t header[TAR_BLOCK])
{
    unsigned sum = 0;
    memset(header + HEADER_SUM_AT, ' ', HEADER_SUM_SIZE);
    for (size_t i = 0; i < TAR_BLOCK; i++) {
        sum += header[i];
    }
    snprintf((char *)header + HEADER_SUM_AT, HEADER_SUM_SIZE, "%06o", sum & 0777777);
}

size_t tar_seal_finish(struct tar_seal *s, uint8_t *entries, size_t size, bool is_partial)
{
    if (size == 0) {
        return 0;
    }
    size_t last = 0;
    while (last + span_of(entries + last) < size) {
        last += (size_t)span_of(entries + last);
    }
    const uint32_t mark = htobe32((is_partial ? MARK_PARTIAL : MARK_WHOLE) +
                                  (uint32_t)((s->size + last) / TAR_BLOCK));
    memcpy(entries + last + FLAG_AT, &mark, sizeof mark);
    tar_seal_add(s, entries, size);
    const uint64_t hash = htobe64(XXH3_64bits_digest(s->hash));
    memcpy(entries + last + HASH_AT, &hash, sizeof hash);
    tar_set_header_sum(entries + last);
    return (s->size + TAR_END_SIZE) % RECORD == 0 ? TAR_BLOCK : 0;
}

bool tar_seal_is_partial(const struct tar_seal *s)
{
    return s->is_partial;
}

bool tar_seal_is_wiped(const struct tar_seal *s)
{
    return s->data_end == 0 && s->size != (uint64_t)2 * TAR_BLOCK && s->size != RECORD;
}

bool tar_seal_check(const struct tar_seal *s, uint64_t entries_size, char why[ARCHIVE_WHY_MAX])
{
    const uint64_t size = s->size - s->text_size;
    const bool has_more = s->data_end > entries_size;
    const enum seal_state seal = has_more ? s->trailing_seal : s->seal;
    if (has_more && seal == SEAL_MISSING) {
        return archive_fail(why, ARCHIVE_JOINED);
    }
    if (seal == SEAL_WRONG) {
        return archive_fail_damaged(why, has_more ? "its checksum is wrong, or archives were joined"
                                                  : "its checksum is wrong");
    }
    if (seal == SEAL_MISSING && s->announced && size % RECORD != 0) {
        return archive_fail_damaged(why, "its checksum is missing");
    }
    /* Some programs end an archive with a single block of zeros. */
    return size >= entries_size + TAR_END_SIZE || (!s->announced && s->text_size == 0) ||
           archive_fail_damaged(why, "its end is missing");
}
