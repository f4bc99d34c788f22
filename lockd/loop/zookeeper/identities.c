/* SPDX-License-Identifier: Apache-2.0
 *
 * identities.c -- the identities that a ZooKeeper client proves.
 *
 * A password is hashed here, so it reaches neither the log nor another replica's disk.
 */
#include "lockd/loop/zookeeper/internal.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/sha.h>
#include <string.h>

enum { DIGEST_TEXT_SIZE = 28 }; /* SHA-1 in base64. */

static struct bytes text_of(const char *text)
{
    return bytes_of(text, strlen(text));
}

/* Release 0.4.0 stored subjects in OpenSSL's spelling, so that is the client's too.  Replicas of
 * that release know no aliases. */
static void prove_subject(const struct conn_peer *peer, bool knows_aliases, struct writer *w)
{
    const char *own = peer->subject[TLS_AS_JAVA], *former = peer->subject[TLS_AS_OPENSSL];
    if (*own != '\0') {
        zk_write_id(w, (struct zk_id){ZK_TEXT("x509"), text_of(own)});
    }
    if (*former != '\0' && strcmp(own, former) != 0) {
        const bool is_alias = knows_aliases && *own != '\0';
        zk_write_id(w, (struct zk_id){is_alias ? ZNODE_X509_ALIAS : ZK_TEXT("x509"),
                                      text_of(former)});
    }
}

struct bytes zookeeper_prove_peer(const struct conn_peer *peer, bool knows_aliases,
                                  uint8_t space[ZNODE_IDENTITIES_BYTES])
{
    static const char mapped[] = "::ffff:"; /* An IPv4 client of an IPv6 socket. */
    struct writer w = writer_over(space, ZNODE_IDENTITIES_BYTES);
    char host[ADDRESS_MAX];
    uint16_t port = 0;
    if (address_split(peer->address, host, &port)) {
        const bool is_mapped = strncmp(host, mapped, sizeof mapped - 1) == 0;
        host[strcspn(host, "%")] = '\0'; /* The zone of a link-local address. */
        zk_write_id(&w, (struct zk_id){ZK_TEXT("ip"),
                                       text_of(is_mapped ? host + sizeof mapped - 1 : host)});
    }
    prove_subject(peer, knows_aliases, &w);
    return bytes_of(space, w.size);
}

/* "USER:PASSWORD" proves "USER:HASH".  Any password is accepted, and only proves another hash. */
static bool prove_digest(const struct config *config, struct bytes secret, struct writer *w)
{
    const uint8_t *colon = memchr(secret.data, ':', secret.size);
    const size_t user_size = colon == NULL ? secret.size : (size_t)(colon - secret.data);
    const size_t id_size = user_size + 1 + DIGEST_TEXT_SIZE;
    uint8_t hash[SHA_DIGEST_LENGTH], text[DIGEST_TEXT_SIZE + 1];
    if (EVP_Digest(secret.data, secret.size, hash, /* size= */ NULL, EVP_sha1(), NULL) != 1) {
        return false;
    }
    EVP_EncodeBlock(text, hash, sizeof hash);
    write_bytes(w, ZK_TEXT("digest"));
    write_u32(w, (uint32_t)id_size);
    const uint8_t *id = w->data + w->size;
    write_raw(w, secret.data, user_size);
    write_u8(w, ':');
    write_raw(w, text, DIGEST_TEXT_SIZE);
    const struct bytes super = text_of(config->zookeeper.super_digest);
    if (!w->failed && id_size == super.size && CRYPTO_memcmp(id, super.data, id_size) == 0) {
        write_raw(w, ZNODE_SUPER.data, ZNODE_SUPER.size);
    }
    return !w->failed;
}

struct bytes zookeeper_prove_auth(const struct config *config, const struct zk_request *auth,
                                  uint8_t space[ZNODE_IDENTITIES_BYTES])
{
    struct writer w = writer_over(space, ZNODE_IDENTITIES_BYTES);
    const bool has_certificate = config->listeners[config->listeners_count - 1].tls.ca[0] != '\0';
    /* The connection has had its address and its certificate as identities from the start. */
    const bool accepted = bytes_equal(auth->path, ZK_TEXT("ip")) ||
                          (bytes_equal(auth->path, ZK_TEXT("x509")) && has_certificate) ||
                          (bytes_equal(auth->path, ZK_TEXT("digest")) && auth->data.data != NULL &&
                           prove_digest(config, auth->data, &w));
    return accepted ? bytes_of(space, w.size) : bytes_of(NULL, 0);
}
