/* SPDX-License-Identifier: Apache-2.0
 *
 * zookeeper.c -- see zookeeper.h.
 *
 * A summary is a sequence of operations: the request itself, then each part if it is a multi.
 */
#include "lockd/audit/zookeeper.h"

#include "libclient/shared/wire/text.h"

#include <assert.h>

enum { STAT_SIZE = 68 };

/* Its path follows. */
struct operation_head {
    int32_t type;
    uint32_t path_size;
    uint64_t resumed; /* ZK_CONNECT: the session that the client has named. */
};

static void add_operation(struct wire_buffer *b, const struct zk_request *q, uint64_t resumed)
{
    const struct bytes path = q->path;
    /* A client might mistake its password for the scheme. */
    const size_t size = q->type == ZK_AUTH ? 0 : wire_clip(path, AUDIT_PATH_MAX);
    const struct operation_head head = {q->type, (uint32_t)size, resumed};
    wire_append(b, &head, sizeof head);
    wire_append(b, path.chars, size);
}

bool audit_zk_summarize(struct wire_buffer *b, struct bytes packet, bool is_handshake)
{
    struct zk_request q;
    struct zk_connect hello;
    if (is_handshake) {
        add_operation(b, &(struct zk_request){.type = ZK_CONNECT},
                      zk_connect_decode(packet, &hello) ? hello.session : 0);
        return true;
    }
    if (zk_request_decode(packet, &q) != ZK_OK) {
        q = (struct zk_request){.type = q.type == ZK_CONNECT ? ZK_ERROR : q.type};
    }
    add_operation(b, &q, /* resumed= */ 0);
    struct reader r = reader_over(q.rest);
    struct zk_request operation;
    while ((q.type == ZK_MULTI || q.type == ZK_MULTI_READ) && zk_next_operation(&r, &operation)) {
        add_operation(b, &operation, /* resumed= */ 0);
    }
    return q.type != ZK_PING;
}

/* ------------------------------------------------------------------- lines */

static struct operation_head read_operation(struct reader *summary, struct bytes *ret_path)
{
    struct operation_head head;
    const uint8_t *stored = read_raw(summary, sizeof head);
    assert(stored != NULL);
    memcpy(&head, stored, sizeof head);
    *ret_path = bytes_of(read_raw(summary, head.path_size), head.path_size);
    return head;
}

/* Reads the results of a successful operation.  Those of a create replace the path, which then has
 * its number. */
static void read_results(struct reader *r, int32_t type, struct bytes *path)
{
    if (zk_is(type, ZK_CREATES)) {
        const struct bytes created = zk_read_string(r);
        *path = created;
    }
    uint32_t strings = type == ZK_GET_CHILDREN ? zk_read_count(r) : type == ZK_GET_DATA;
    for (; strings > 0 && !r->failed; strings--) {
        (void)zk_read_string(r);
    }
    if (type == ZK_CREATE2 || type == ZK_SET_DATA || type == ZK_GET_DATA) {
        (void)read_raw(r, STAT_SIZE);
    }
}

/* Of a failed multi, only the operation that has failed gets a line. */
static void write_operations(const struct audit_zk_output *out, struct audit_entry entry,
                             struct reader *summary, struct reader *results, bool logs_successes)
{
    for (; read_left(summary) > 0; entry.index++) {
        entry.zk_op = zk_type_name(read_operation(summary, &entry.path).type);
        bool logged = logs_successes;
        if (results != NULL) {
            const int32_t type = (int32_t)read_u32(results);
            (void)read_u8(results);
            const enum zk_error error = (enum zk_error)(int32_t)read_u32(results);
            entry.result = zk_error_name(error);
            if (type == ZK_ERROR) {
                (void)read_u32(results);
                logged = error != ZK_OK && error != ZK_ROLLED_BACK;
            } else {
                read_results(results, type, &entry.path);
            }
        }
        if (logged) {
            out->write(out->context, &entry);
        }
    }
}

void audit_zk_write(const struct audit_zk_output *out, struct bytes summary,
                    const struct audit_zk_reply *reply)
{
    struct reader operations = reader_over(summary);
    struct reader results = reader_over(reply == NULL ? bytes_of(NULL, 0) : reply->packet);
    struct audit_entry entry = {
        .principal = CONFIG_ZOOKEEPER_PRINCIPAL,
        .result = reply == NULL ? "disconnected" : zk_error_name(reply->error),
        .zxid = reply == NULL ? 0 : (uint64_t)reply->zxid,
        .if_generation = LEASE_ANY,
        .if_instance = LEASE_ANY,
    };
    const struct operation_head request = read_operation(&operations, &entry.path);
    const bool changes = zk_is(request.type, ZK_WRITES) || request.type == ZK_CONNECT ||
                         request.type == ZK_CLOSE_SESSION;
    const bool is_refused = reply != NULL && reply->error != ZK_OK;
    const bool logs_success = changes || (reply != NULL && out->reads);
    entry.zk_method = request.resumed != 0 ? "reconnect" : zk_type_name(request.type);
    entry.session = request.resumed != 0 ? request.resumed : out->session;
    (void)read_raw(&results, ZK_REPLY_HEAD);
    if (!is_refused && read_left(&operations) > 0) {
        write_operations(out, entry, &operations, reply == NULL ? NULL : &results, logs_success);
    } else if (is_refused || logs_success) {
        if (reply != NULL && !is_refused && zk_is(request.type, ZK_CREATES)) {
            read_results(&results, request.type, &entry.path);
        }
        out->write(out->context, &entry);
    }
}
