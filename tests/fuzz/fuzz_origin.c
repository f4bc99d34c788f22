/* SPDX-License-Identifier: Apache-2.0
 *
 * fuzz_origin.c -- the first line of a follower's link, which anyone at a plain peer port can send.
 *
 * The input is the line before its encoding.  An origin that is accepted prints as the same line,
 * and a plain link never gets a port with TLS or the local socket.
 */
#include "tests/fuzz/fuzz.h"

#include "lockd/clients/origin.h"
#include "paxos/base/hex.h"

static void check(const struct origin *origin, struct bytes line)
{
    static const struct config config = {
        .replica = 1,
        .listeners = {{.principal = "a"}, {.principal = "a", .tls = {.on = true}}},
        .listeners_count = 2,
        .local_socket_forwards = true};
    struct wire_buffer printed = {.data = NULL};
    char detail[WIRE_DETAIL_MAX];
    uint32_t port = 0;
    origin_print(origin, &printed);
    assert(printed.size == line.size + 1 && memcmp(printed.data, line.chars, line.size) == 0);
    wire_buffer_free(&printed);
    if (origin_find_port(origin, /* link_has_tls= */ false, &config, &port, detail)) {
        assert(port == 0 && !origin->has_credential && origin->certificates.size == 0);
    } else {
        assert(is_message(detail, sizeof detail) && strchr(detail, '\n') == NULL);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *digits = malloc(2 * size + 1);
    uint8_t *scratch = malloc(size + 1);
    struct origin origin;
    assert(digits != NULL && scratch != NULL);
    hex_encode(data, size, digits);
    const struct bytes line = {.chars = digits, .size = 2 * size};
    if (origin_parse(line, scratch, &origin)) {
        check(&origin, line);
    }
    free(digits);
    free(scratch);
    return 0;
}
