/* SPDX-License-Identifier: Apache-2.0
 *
 * The decoders for messages between replicas and for records of their stores: frames, hellos,
 * hard states, founding entries, values and known peers.  Whatever a decoder accepts can be
 * encoded.  Decoding and encoding that again gives the same bytes.
 *
 * Input: one byte for the decoder, then the bytes to decode.  Every checksum is 0.
 */
#include "tests/fuzz/fuzz.h"
#include "tests/fuzz/no_sums.h"

#include "lockd/peers/hello.h"
#include "paxos/codec.h"

/* The first encoding, and the one after decoding that. */
struct round_trip {
    uint8_t *data[2];
    struct writer w[2];
};

static struct round_trip round_trip_begin(size_t room)
{
    struct round_trip t;
    for (int i = 0; i < 2; i++) {
        t.data[i] = malloc(room);
        assert(t.data[i] != NULL);
        t.w[i] = writer_over(t.data[i], room);
    }
    return t;
}

static struct bytes round_trip_first(const struct round_trip *t)
{
    assert(!t->w[0].failed);
    return bytes_of(t->data[0], t->w[0].size);
}

static void round_trip_end(struct round_trip *t)
{
    assert(!t->w[1].failed);
    assert(bytes_equal(round_trip_first(t), bytes_of(t->data[1], t->w[1].size)));
    free(t->data[0]);
    free(t->data[1]);
}

static void frame(struct bytes input)
{
    static struct paxos_decoded decoded;
    static struct paxos_decoded again;
    size_t size = 0;
    const enum paxos_decode rc = paxos_frame_decode(input, &decoded, &size);
    if (rc == PAXOS_DECODE_MORE) {
        assert(size > input.size && size <= PAXOS_FRAME_MAX + PAXOS_FRAME_HEAD);
    }
    if (rc != PAXOS_DECODED) {
        return;
    }
    assert(size <= input.size && size == paxos_frame_size(&decoded.message));
    struct round_trip t = round_trip_begin(size);
    paxos_frame_encode(&decoded.message, &t.w[0]);
    const enum paxos_decode decoded_again =
        paxos_frame_decode(round_trip_first(&t), &again, &size);
    assert(decoded_again == PAXOS_DECODED);
    paxos_frame_encode(&again.message, &t.w[1]);
    round_trip_end(&t);
}

static void hello(struct bytes input)
{
    struct hello decoded;
    size_t size = 0;
    if (hello_decode(input, &decoded, &size) != HELLO_DECODED) {
        return;
    }
    assert(size <= input.size);
    struct round_trip t = round_trip_begin(HELLO_MAX);
    hello_encode(&decoded, &t.w[0]);
    const enum hello_decode decoded_again = hello_decode(round_trip_first(&t), &decoded, &size);
    assert(decoded_again == HELLO_DECODED);
    hello_encode(&decoded, &t.w[1]);
    round_trip_end(&t);
}

static void hard(struct bytes input)
{
    struct paxos_hard decoded;
    if (!paxos_hard_decode(input, &decoded)) {
        return;
    }
    assert(decoded.end <= PAXOS_END_DIVERGED);
    struct round_trip t = round_trip_begin(PAXOS_HARD_MAX);
    paxos_hard_encode(&decoded, &t.w[0]);
    const bool decoded_again = paxos_hard_decode(round_trip_first(&t), &decoded);
    assert(decoded_again);
    paxos_hard_encode(&decoded, &t.w[1]);
    round_trip_end(&t);
}

static void founding(struct bytes input)
{
    uint64_t cell = 0;
    struct paxos_members members;
    if (!paxos_founding_decode(input, &cell, &members)) {
        return;
    }
    struct round_trip t = round_trip_begin(PAXOS_HARD_MAX);
    paxos_founding_encode(cell, &members, &t.w[0]);
    const bool decoded_again = paxos_founding_decode(round_trip_first(&t), &cell, &members);
    assert(decoded_again);
    paxos_founding_encode(cell, &members, &t.w[1]);
    round_trip_end(&t);
}

static void value(struct bytes input)
{
    struct reader r = reader_over(input);
    struct paxos_value decoded;
    if (!paxos_value_decode(&r, &decoded)) {
        return;
    }
    struct round_trip t = round_trip_begin(paxos_value_size(&decoded));
    paxos_value_encode(&decoded, &t.w[0]);
    r = reader_over(round_trip_first(&t));
    const bool decoded_again = paxos_value_decode(&r, &decoded) && read_done(&r);
    assert(decoded_again);
    paxos_value_encode(&decoded, &t.w[1]);
    round_trip_end(&t);
}

static void peers(struct bytes input)
{
    struct paxos_peers decoded;
    if (!paxos_peers_decode(input, &decoded)) {
        return;
    }
    struct round_trip t = round_trip_begin(input.size + PAXOS_HARD_MAX);
    paxos_peers_encode(&decoded, &t.w[0]);
    const bool decoded_again = paxos_peers_decode(round_trip_first(&t), &decoded);
    assert(decoded_again);
    paxos_peers_encode(&decoded, &t.w[1]);
    round_trip_end(&t);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static void (*const pieces[])(struct bytes input) = {frame, hello, hard, founding, value};
    if (size > 0 && data[0] == UINT8_MAX) {
        peers(bytes_of(data + 1, size - 1));
    } else if (size > 0) {
        pieces[data[0] % (sizeof pieces / sizeof *pieces)](bytes_of(data + 1, size - 1));
    }
    return 0;
}
