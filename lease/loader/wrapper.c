/* SPDX-License-Identifier: Apache-2.0
 *
 * wrapper.c -- see wrapper.h.
 *
 * The wrapper's rows are encoded here and not by record_encode(), because they must stay those
 * of level 3.  The carriers of a piece together hold, for each true row:
 *
 *     short key | bytes beginning of the value | u32 size of the rest | u64 stand-in
 *
 * The rest of the value is the content of that stand-in, which ends the stand-in's row.
 * Without a rest, the stand-in is left out.
 */
#include "lease/loader/wrapper.h"

#include "paxos/base/hash.h"
#include "paxos/base/pure.h"

#define WRAPPER_EPOCH (LEASE_NUMBER_MAX - 1)
#define SEAL_LABEL "lockd 0.4.0 or later can restore this"

enum {
    WRAPPER_VERSION = 1,
    SEAL_INDEX = WRAPPER_CARRIERS_MAX, /* The lowest byte of a seal's id. */
    SEAL_SIZE = 96,                    /* Bytes of a seal's key and value. */
    WORD_BYTES = 6,                    /* Carried by each end of a range. */
    RANGE_BYTES = 2 * WORD_BYTES,
    RANGES_MAX = WRAPPER_CARRIER_BYTES / RANGE_BYTES,
    HEAD_MAX = 512, /* Bytes of a key and value, without content or ranges. */
};

static_assert(RANGES_MAX <= 1280 && LEASE_CONTENT_MAX == 256 * 1024 &&
                  LEASE_COMPONENT_MAX == 255 && LEASE_PATH_MAX == 1024 && LEASE_DEPTH_MAX == 64,
              "the limits of level 3; a node beyond them must not get a stand-in");

/* ---------------------------------------------------------- rows of level 3 */

struct wrapping {
    const struct wrapper_source *source;
    struct writer *out;
    uint64_t digest;   /* The digest of the rows written so far. */
    uint32_t carriers; /* Written. */
    size_t size;
    uint8_t carried[WRAPPER_CARRIER_BYTES]; /* Bytes collected for the next carrier. */
};

static void begin_row(struct writer *w, enum record_kind kind, uint64_t id)
{
    record_key_encode((struct record_key){.kind = kind, .id = id}, w);
    write_u8(w, RECORD_VERSION);
}

/* `head` has the key and the value without `content`, as record_hash() takes them. */
static void put_row(struct wrapping *wrapping, const struct writer *head, struct bytes content)
{
    assert(!head->failed);
    const size_t size = head->size - RECORD_KEY_SIZE;
    write_short(wrapping->out, bytes_of(head->data, RECORD_KEY_SIZE));
    write_u32(wrapping->out, (uint32_t)(size + content.size));
    write_raw(wrapping->out, head->data + RECORD_KEY_SIZE, size);
    write_raw(wrapping->out, content.data, content.size);
    wrapping->digest += hash64(head->data, head->size);
}

static void put_counters(struct wrapping *wrapping, uint64_t revision)
{
    uint8_t space[HEAD_MAX];
    struct writer w = writer_over(space, sizeof space);
    begin_row(&w, RECORD_COUNTERS, /* id= */ 0);
    write_u64(&w, revision);
    write_u64(&w, LEASE_NUMBER_MAX - 1); /* instances */
    write_u64(&w, WRAPPER_EPOCH);
    write_u64(&w, WRAPPER_VERSION);         /* claims */
    write_u64(&w, wrapping->source->level); /* openers */
    write_u32(&w, 0);                       /* stretch_ms */
    write_u32(&w, 0);                       /* closed_ms */
    put_row(wrapping, &w, bytes_of(NULL, 0));
}

/* Returns the content that the stand-in has. */
static struct bytes put_stand_in(struct wrapping *wrapping, const struct node_row *node)
{
    const bool file = node->kind == LEASE_FILE;
    const struct bytes content = file ? node->content : bytes_of(NULL, 0);
    uint8_t space[HEAD_MAX];
    struct writer w = writer_over(space, sizeof space);
    begin_row(&w, RECORD_NODE, node->instance);
    write_u64(&w, node->parent);
    write_short(&w, node->name);
    write_u8(&w, node->kind);
    write_u8(&w, 0);     /* ephemeral */
    write_u64(&w, file); /* content_generation */
    write_u64(&w, 0);    /* lock_generation */
    write_u64(&w, 0);    /* acl_generation */
    write_u64(&w, node->revision);
    write_u64(&w, 0); /* modified_wall_ms */
    write_uint(&w, /* three empty names of ACLs */ 0, 3);
    write_u64(&w, file ? node->checksum : 0);
    write_u32(&w, (uint32_t)content.size);
    put_row(wrapping, &w, content);
    return content;
}

/* Writes a carrier or seal up to its ranges.  `size`: the bytes that it carries. */
static void begin_session(const struct wrapping *wrapping, struct writer *w, uint32_t index,
                          size_t size)
{
    begin_row(w, RECORD_SESSION, ((uint64_t)wrapping->source->number + 1) << 8 | index);
    write_u32(w, 1000); /* lease_ms */
    write_u8(w, 0);     /* cache */
    write_u64(w, size); /* opened_wall_ms */
    write_u64(w, 0);    /* secret_hash */
    write_u64(w, 0);    /* secret_hash */
    write_u64(w, 0);    /* ack_floor */
    write_u16(w, (uint16_t)((size + RANGE_BYTES - 1) / RANGE_BYTES));
}

/* ---------------------------------------------------------------- carriers */

static void put_carrier(struct wrapping *wrapping)
{
    uint8_t space[HEAD_MAX + RANGES_MAX * 16];
    struct writer w = writer_over(space, sizeof space);
    begin_session(wrapping, &w, wrapping->carriers, wrapping->size);
    while (wrapping->size % RANGE_BYTES != 0) {
        wrapping->carried[wrapping->size++] = 0;
    }
    for (size_t word = 0; word < wrapping->size / WORD_BYTES; word++) {
        write_u16(&w, (uint16_t)(2 * word + 2)); /* Ranges must ascend, and must not touch. */
        write_raw(&w, wrapping->carried + word * WORD_BYTES, WORD_BYTES);
    }
    write_u16(&w, /* empty label and principal */ 0);
    put_row(wrapping, &w, bytes_of(NULL, 0));
    wrapping->carriers++;
    wrapping->size = 0;
}

static void carry(struct wrapping *wrapping, const uint8_t *data, size_t size)
{
    while (size > 0) {
        const size_t room = WRAPPER_CARRIER_BYTES - wrapping->size;
        const size_t copied = size < room ? size : room;
        memcpy(wrapping->carried + wrapping->size, data, copied);
        wrapping->size += copied;
        data += copied;
        size -= copied;
        if (copied == room) {
            put_carrier(wrapping);
        }
    }
}

/* The last `rest` bytes of the value are in the stand-in with this id. */
static void carry_row(struct wrapping *wrapping, const struct lease_row *row, size_t rest,
                      uint64_t stand_in)
{
    uint8_t space[HEAD_MAX];
    struct writer w = writer_over(space, sizeof space);
    write_short(&w, row->key);
    write_u32(&w, (uint32_t)(row->value.size - rest));
    carry(wrapping, space, w.size);
    carry(wrapping, row->value.data, row->value.size - rest);
    w = writer_over(space, sizeof space);
    write_u32(&w, (uint32_t)rest);
    if (rest > 0) {
        write_u64(&w, stand_in);
    }
    carry(wrapping, space, w.size);
}

/* ------------------------------------------------------------------- seals */

static void put_little_endian(uint8_t *at, uint64_t value)
{
    for (unsigned i = 0; i < 8; i++) {
        at[i] = (uint8_t)(value >> 8 * i);
    }
}

/* The inverse of the last step of XXH3. */
static uint64_t undo_avalanche(uint64_t hash)
{
    const uint64_t factor = UINT64_C(0x165667919e3779f9);
    uint64_t inverse = factor;
    while (inverse * factor != 1) {
        inverse *= 2 - inverse * factor; /* Newton's method, modulo 2^64. */
    }
    hash = (hash ^ hash >> 32) * inverse;
    return hash ^ hash >> 37;
}

/* Sets bytes 32 to 47, so that hash64() of the seal is `wanted`.  For 96 bytes, XXH3 adds up
 * one product for each block of 16: that of its two halves, each xored with a constant.  If the
 * second factor is 1, the first one is simply added. */
static void steer_hash(uint8_t seal[SEAL_SIZE], uint64_t wanted)
{
    const uint64_t first = UINT64_C(0xcb00c391bb52283c), second = UINT64_C(0xa32e531b8b65d088);
    put_little_endian(seal + 32, first);
    put_little_endian(seal + 40, second ^ 1);
    const uint64_t missing = undo_avalanche(wanted) - undo_avalanche(hash64(seal, SEAL_SIZE));
    put_little_endian(seal + 32, first ^ missing);
    assert(hash64(seal, SEAL_SIZE) == wanted);
}

/* The steered bytes are in `secret_hash` and `ack_floor`, which may have any value. */
static void put_seal(struct wrapping *wrapping)
{
    const struct wrapper_source *source = wrapping->source;
    uint8_t space[SEAL_SIZE];
    struct writer w = writer_over(space, sizeof space);
    begin_session(wrapping, &w, SEAL_INDEX, /* size= */ 0);
    write_short(&w, bytes_of(SEAL_LABEL, sizeof SEAL_LABEL - 1));
    write_u8(&w, /* empty principal */ 0);
    assert(w.size == SEAL_SIZE);
    steer_hash(space, (source->number == 0 ? source->digest : 0) - wrapping->digest);
    put_row(wrapping, &w, bytes_of(NULL, 0));
}

/* ---------------------------------------------------------------- wrapping */

static bool wrap_row(struct wrapping *wrapping, const struct lease_row *row)
{
    struct record_key key = {.id = 0};
    const bool known = record_key_decode(row->key, &key);
    struct reader r = reader_over(row->value);
    const uint8_t version = read_u8(&r);
    size_t rest = 0;
    if (known && key.kind == RECORD_COUNTERS) {
        put_counters(wrapping, /* revision= */ read_u64(&r));
    } else if (known && key.kind == RECORD_NODE) {
        struct node_row node;
        if (!read_node_row(key, version, &r, &node)) {
            return false;
        }
        rest = put_stand_in(wrapping, &node).size;
    }
    carry_row(wrapping, row, rest, key.id);
    return !r.failed;
}

bool wrapper_wrap(const struct wrapper_source *source, struct writer *w)
{
    struct wrapping wrapping = {.source = source, .out = w};
    struct reader r = reader_over(source->rows);
    while (read_left(&r) > 0) {
        const struct lease_row row = wrapper_read_row(&r);
        if (r.failed || !wrap_row(&wrapping, &row)) {
            return false;
        }
    }
    if (wrapping.size > 0) {
        put_carrier(&wrapping);
    }
    put_seal(&wrapping);
    return !w->failed && wrapping.carriers <= WRAPPER_CARRIERS_MAX;
}

/* -------------------------------------------------------------- unwrapping */

bool wrapper_begins(const struct lease_row *row, uint32_t *ret_level)
{
    struct record_key key;
    struct reader r = reader_over(row->value);
    const uint8_t version = read_u8(&r);
    (void)read_raw(&r, /* revision and instances */ 16);
    const uint64_t epoch = read_u64(&r);
    const uint64_t wrapper_version = read_u64(&r);
    const uint64_t level = read_u64(&r);
    if (!record_key_decode(row->key, &key) || key.kind != RECORD_COUNTERS || r.failed ||
        version != RECORD_VERSION || epoch != WRAPPER_EPOCH ||
        wrapper_version != WRAPPER_VERSION) {
        return false;
    }
    *ret_level = (uint32_t)level;
    return true;
}

static bool take_carrier(struct unwrapper *u, struct bytes value)
{
    struct reader r = reader_over(value);
    (void)read_raw(&r, /* version, lease_ms and cache */ 6);
    const uint64_t size = read_u64(&r);
    (void)read_raw(&r, /* secret_hash, ack_floor and the number of ranges */ 26);
    if (size > sizeof u->carried - u->size) {
        return false;
    }
    for (size_t left = (size_t)size; left > 0 && !r.failed;) {
        const size_t copied = left < WORD_BYTES ? left : (size_t)WORD_BYTES;
        (void)read_u16(&r);
        const uint8_t *word = read_raw(&r, WORD_BYTES);
        if (word != NULL) {
            memcpy(u->carried + u->size, word, copied);
            u->size += copied;
            left -= copied;
        }
    }
    return !r.failed;
}

/* Appends the last `rest` bytes of a stand-in to the row's value. */
static bool complete_row(struct unwrapper *u, struct lease_row *row, size_t rest,
                         uint64_t stand_in)
{
    uint8_t key[RECORD_KEY_SIZE];
    struct writer w = writer_over(key, sizeof key);
    record_key_encode((struct record_key){.kind = RECORD_NODE, .id = stand_in}, &w);
    const struct bytes found = u->find(u->context, bytes_of(key, sizeof key));
    if (found.size < rest) {
        return false;
    }
    w = writer_over(u->value, sizeof u->value);
    write_raw(&w, row->value.data, row->value.size);
    write_raw(&w, found.data + found.size - rest, rest);
    row->value = bytes_of(u->value, w.size);
    return !w.failed;
}

static bool visit_carried(struct unwrapper *u)
{
    struct reader r = reader_over(bytes_of(u->carried, u->size));
    u->size = 0;
    while (read_left(&r) > 0) {
        struct lease_row row = wrapper_read_row(&r);
        const size_t rest = read_u32(&r);
        const uint64_t stand_in = rest > 0 ? read_u64(&r) : 0;
        if (r.failed || (rest > 0 && !complete_row(u, &row, rest, stand_in)) ||
            !u->visit(u->context, &row)) {
            return false;
        }
    }
    return true;
}

bool wrapper_unwrap(struct unwrapper *u, const struct lease_row *row)
{
    struct record_key key;
    if (!record_key_decode(row->key, &key) || key.kind > RECORD_SESSION) {
        return false;
    }
    if (key.kind != RECORD_SESSION) {
        return true;
    }
    return (key.id & 0xff) == SEAL_INDEX ? visit_carried(u) : take_carrier(u, row->value);
}
