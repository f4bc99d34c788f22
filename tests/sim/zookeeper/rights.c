/* SPDX-License-Identifier: Apache-2.0
 *
 * A znode whose ACL the clients keep changing.  Each client has an address of its own, and proves
 * a digest on each connection.  A read must succeed exactly if the ACL at its zxid admits it.
 */
#include "tests/sim/zookeeper/internal.h"

/* In zoo.changes, this stands for the ACL.  No znode has such a path. */
#define ACL_PATH "acl"

static void write_subject(struct writer *w, const char *scheme, const char *id)
{
    zk_write_id(w, (struct zk_id){bytes_of(scheme, strlen(scheme)), bytes_of(id, strlen(id))});
}

static void write_digest(struct writer *w, uint32_t client)
{
    char id[ZOO_PATH_MAX];
    snprintf(id, sizeof id, "user%u:hash", client);
    write_subject(w, "digest", id);
}

/* Every other client has IPv6. */
static void write_address(struct writer *w, uint32_t client, bool as_range)
{
    char id[ZOO_PATH_MAX];
    if (client % 2 == 0) {
        snprintf(id, sizeof id, "10.0.%u.%s", client, as_range ? "0/24" : "7");
    } else {
        snprintf(id, sizeof id, "fd00:%u:%s", client, as_range ? ":/32" : "0:0:0:0:0:7");
    }
    write_subject(w, "ip", id);
}

void zoo_rights_prove(uint32_t client, int32_t type, struct writer *w)
{
    if (type == ZK_AUTH) {
        write_digest(w, client);
    } else {
        write_address(w, client, /* as_range= */ false);
    }
}

uint32_t zoo_rights_write(struct zoo *z, const struct zoo_client *c, struct writer *w)
{
    const uint32_t readers = (uint32_t)rng_below(&z->rng, 1U << z->clients_count);
    write_bytes(w, ZK_TEXT(ZOO_GUARDED));
    write_u32(w, 1 + (uint32_t)__builtin_popcount(readers));
    write_u32(w, ZK_MAY_ADMIN);
    write_subject(w, "world", "anyone");
    for (uint32_t i = 0; i < z->clients_count; i++) {
        if ((readers >> i & 1) == 0) {
            continue;
        }
        write_u32(w, ZK_MAY_READ);
        if (zoo_percent(z, 50)) {
            write_address(w, i, zoo_percent(z, 50));
        } else if (i == c->index) {
            write_subject(w, "auth", "");
        } else {
            write_digest(w, i);
        }
    }
    write_u32(w, (uint32_t)ZK_ANY_VERSION);
    return readers;
}

void zoo_rights_applied(struct zoo *z, const struct zoo_request *q, struct bytes reply)
{
    struct reader r = reader_over(reply);
    (void)read_u32(&r);
    const int64_t zxid = (int64_t)read_u64(&r);
    const enum zk_error error = (enum zk_error)(int32_t)read_u32(&r);
    if (error == ZK_OK) {
        zoo_note_change(z, zxid, ZK_DATA_CHANGED, ZK_TEXT(ACL_PATH))->readers = q->readers;
    } else if (error != ZK_NO_NODE) {
        world_fail(&z->world, "zk-acl", "a valid ACL gets %s", zk_error_name(error));
    }
}

bool zoo_rights_judge(struct zoo *z, uint32_t client, int64_t zxid, enum zk_error error)
{
    const struct zoo_change *acl = zoo_last_change(z, ACL_PATH, OF_DATA, /* since= */ 0, zxid);
    const bool may = acl == NULL || (acl->readers >> client & 1) != 0;
    if (may == (error == ZK_NO_AUTH)) {
        world_fail(&z->world, "zk-acl", "client %u %s read at zxid %" PRId64 ", but gets %s",
                   client, may ? "may" : "may not", zxid, zk_error_name(error));
    }
    sometimes_if(!may, zk_read_denied);
    return may;
}
