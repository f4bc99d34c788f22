/* SPDX-License-Identifier: Apache-2.0
 *
 * origin.c -- see origin.h.
 */
#include "lockd/clients/origin.h"

#include "paxos/base/hex.h"

#include <stdio.h>
#include <string.h>

enum { VERSION = 1, FIXED_MAX = 128 /* Bytes of all fields but the texts. */ };
enum {
    FLAG_TLS = 1,
    FLAG_LOCAL = 2,
    FLAG_FORWARDS = 4,
    FLAG_CREDENTIAL = 8,
    FLAG_ZOOKEEPER = 16,
    FLAGS_ALL = 31,
};

static void append_hex(struct wire_buffer *out, const uint8_t *bytes, size_t size)
{
    char digits[256];
    for (size_t at = 0, part = 0; at < size; at += part) {
        part = size - at < sizeof digits / 2 ? size - at : sizeof digits / 2;
        hex_encode(bytes + at, part, digits);
        wire_append(out, digits, 2 * part);
    }
}

void origin_print(const struct origin *origin, struct wire_buffer *out)
{
    uint8_t head[FIXED_MAX + sizeof origin->principal + sizeof origin->address];
    struct writer w = writer_over(head, sizeof head);
    write_u8(&w, VERSION);
    write_u16(&w, origin->from);
    write_u16(&w, origin->to);
    write_u64(&w, origin->identity);
    write_u8(&w, (uint8_t)(origin->tls * FLAG_TLS | origin->local * FLAG_LOCAL |
                           origin->forwards * FLAG_FORWARDS | origin->zookeeper * FLAG_ZOOKEEPER |
                           origin->has_credential * FLAG_CREDENTIAL));
    write_bytes(&w, bytes_of(origin->principal, strlen(origin->principal)));
    write_bytes(&w, bytes_of(origin->address, strlen(origin->address)));
    write_u64(&w, origin->credential.id);
    write_raw(&w, origin->credential.hash, CREDENTIAL_HASH);
    write_u32(&w, (uint32_t)origin->certificates.size);
    assert(!w.failed);
    append_hex(out, head, w.size);
    append_hex(out, origin->certificates.data, origin->certificates.size);
    wire_append(out, "\n", 1);
}

/* The text is logged and sent to clients, so it must be printable ASCII without blanks. */
static bool read_word(struct reader *r, char *ret_text, size_t size)
{
    const struct bytes text = read_bytes(r);
    if (r->failed || text.size >= size) {
        return false;
    }
    for (size_t i = 0; i < text.size; i++) {
        if (text.data[i] <= ' ' || text.data[i] > '~') {
            return false;
        }
        ret_text[i] = (char)text.data[i];
    }
    ret_text[text.size] = '\0';
    return true;
}

bool origin_parse(struct bytes line, uint8_t *scratch, struct origin *ret_origin)
{
    struct origin o = {.from = 0};
    struct reader r = reader_over(bytes_of(scratch, line.size / 2));
    if (line.size % 2 != 0 || !hex_decode(line.chars, line.size / 2, scratch) ||
        read_u8(&r) != VERSION) {
        return false;
    }
    o.from = read_u16(&r);
    o.to = read_u16(&r);
    o.identity = read_u64(&r);
    const uint8_t flags = read_u8(&r);
    o.tls = (flags & FLAG_TLS) != 0;
    o.local = (flags & FLAG_LOCAL) != 0;
    o.forwards = (flags & FLAG_FORWARDS) != 0;
    o.zookeeper = (flags & FLAG_ZOOKEEPER) != 0;
    o.has_credential = (flags & FLAG_CREDENTIAL) != 0;
    if (flags > FLAGS_ALL || !read_word(&r, o.principal, sizeof o.principal) ||
        !read_word(&r, o.address, sizeof o.address)) {
        return false;
    }
    o.credential.id = read_u64(&r);
    const uint8_t *hash = read_raw(&r, CREDENTIAL_HASH);
    o.certificates = read_bytes(&r);
    /* Only a private port yields a credential, and only TLS a certificate. */
    if (!read_done(&r) || (o.has_credential && !o.tls && !o.local) ||
        (o.certificates.size > 0 && !o.tls) || (o.tls && o.local) ||
        (o.zookeeper && (o.local || o.has_credential))) {
        return false;
    }
    memcpy(o.credential.hash, hash, CREDENTIAL_HASH);
    *ret_origin = o;
    return true;
}

bool origin_is_from_member(const struct origin *origin, paxos_id self,
                           const struct paxos_members *members)
{
    for (uint32_t i = 0; i < members->count; i++) {
        const struct paxos_member *m = &members->member[i];
        if (m->id == origin->from) {
            return m->id != self && origin->to == self && m->identity != 0 &&
                   m->identity == origin->identity;
        }
    }
    return false;
}

bool origin_find_port(const struct origin *origin, bool link_has_tls, const struct config *config,
                      uint32_t *ret_port, char ret_detail[WIRE_DETAIL_MAX])
{
    if (origin->local && !(link_has_tls && config->local_socket_forwards)) {
        snprintf(ret_detail, WIRE_DETAIL_MAX,
                 "the master, replica %u, serves no local socket of other replicas; use the one "
                 "on its machine, or see \"local_socket_forwards\" in lockd.conf(5)",
                 config->replica);
        return false;
    }
    if (origin->tls && !link_has_tls) {
        snprintf(ret_detail, WIRE_DETAIL_MAX,
                 "a client with TLS isn't forwarded over a plain connection between replicas; "
                 "connect to the master, or see \"peer_tls\" in lockd.conf(5)");
        return false;
    }
    *ret_port = config->listeners_count;
    for (uint32_t i = 0; i < config->listeners_count && !origin->local; i++) {
        const struct config_listener *port = &config->listeners[i];
        if (port->tls.on == origin->tls && strcmp(port->principal, origin->principal) == 0 &&
            port->zookeeper == origin->zookeeper &&
            (*ret_port == config->listeners_count || port->forward == origin->forwards)) {
            *ret_port = i;
        }
    }
    snprintf(ret_detail, WIRE_DETAIL_MAX,
             "the master, replica %u, has no port like this one (principal \"%s\", %s TLS); use "
             "another port, or give all replicas the same \"%s\"",
             config->replica, origin->principal, origin->tls ? "with" : "without",
             origin->zookeeper ? "zookeeper" : "listeners");
    return origin->local || *ret_port < config->listeners_count;
}
