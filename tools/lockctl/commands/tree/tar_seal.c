/* SPDX-License-Identifier: Apache-2.0
 *
 * tar_seal.c -- see tar_seal.h.
 */
#include "tools/lockctl/commands/tree/tar_seal.h"

#include "tools/lockctl/commands/tree/batch.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#define SEAL "lockctl checksum xxh3 "
#define FLAG "lockctl sum"

enum {
    RECORD = 20 * TAR_BLOCK,
    HEADER_SUM_AT = 148,
    HEADER_SUM_SIZE = 8,
    FLAG_AT = 500, /* No tar format with the header of GNU tar uses the bytes from here on. */
};

struct tar_seal {
    XXH3_state_t *hash;
    uint64_t size;
    uint64_t data_end; /* The end of the last block that isn't all zeros. */
    bool announced;
    /* Whether that last block begins like a seal, and whether it is the right seal.  An earlier
     * seal doesn't count: it is in the content of a file that is itself an archive. */
    bool has_seal, seal_matches;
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

static void make_seal(const struct tar_seal *s, uint8_t ret_block[TAR_BLOCK])
{
    memset(ret_block, 0, TAR_BLOCK);
    snprintf((char *)ret_block, TAR_BLOCK, SEAL "%016" PRIx64 "\n",
             (uint64_t)XXH3_64bits_digest(s->hash));
}

static void add_block(struct tar_seal *s, const uint8_t *block, size_t size)
{
    static const uint8_t zeros[TAR_BLOCK];
    if (s->size == 0 && size == TAR_BLOCK) {
        s->announced = memcmp(block + FLAG_AT, FLAG, sizeof FLAG) == 0;
    }
    s->size += size;
    if (memcmp(block, zeros, size) != 0) {
        s->data_end = s->size;
        s->has_seal = size >= strlen(SEAL) && memcmp(block, SEAL, strlen(SEAL)) == 0;
        if (s->has_seal) {
            uint8_t seal[TAR_BLOCK];
            make_seal(s, seal);
            s->seal_matches = size == TAR_BLOCK && memcmp(block, seal, TAR_BLOCK) == 0;
        }
    }
    XXH3_64bits_update(s->hash, block, size);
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

size_t tar_seal_finish(struct tar_seal *s, uint8_t ret_blocks[TAR_SEAL_MAX])
{
    const size_t padding = (s->size + TAR_BLOCK) % RECORD == 0 ? TAR_BLOCK : 0;
    memset(ret_blocks, 0, padding);
    tar_seal_add(s, ret_blocks, padding);
    make_seal(s, ret_blocks + padding);
    return padding + TAR_BLOCK;
}

bool tar_seal_is_wiped(const struct tar_seal *s)
{
    return s->data_end == 0 && s->size != (uint64_t)2 * TAR_BLOCK && s->size != RECORD;
}

const char *tar_seal_check(const struct tar_seal *s, uint64_t entries_size)
{
    if (s->data_end <= entries_size) {
        return s->announced && s->size % RECORD != 0 ? "its checksum is missing" : NULL;
    }
    if (!s->has_seal) {
        return "data follows its end, as if two archives were joined";
    }
    return s->seal_matches ? NULL : "its checksum is wrong";
}
