/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/piles/packets.h"

#include <assert.h>

struct writer packet_begin(int32_t type)
{
    static uint8_t packet[ZK_PACKET_MAX];
    struct writer w = writer_over(packet, sizeof packet);
    write_u32(&w, 1);
    write_u32(&w, (uint32_t)type);
    return w;
}

void packet_send(struct client *c, const struct writer *w)
{
    assert(!w->failed);
    client_send_packet(c, bytes_of(w->data, w->size));
}

void packet_write_create(struct writer *w, struct bytes path, enum zk_mode mode)
{
    write_bytes(w, path);
    write_bytes(w, ZK_TEXT(""));
    write_u32(w, 1);
    write_u32(w, ZK_MAY_ALL);
    zk_write_id(w, (struct zk_id){ZK_TEXT("world"), ZK_TEXT("anyone")});
    write_u32(w, mode);
}

void packet_send_exists(struct client *c, struct bytes path)
{
    struct writer w = packet_begin(ZK_EXISTS);
    write_bytes(&w, path);
    write_u8(&w, /* watch= */ true);
    packet_send(c, &w);
}
