/* SPDX-License-Identifier: Apache-2.0
 *
 * An operator who imports a tree while clients try to connect, and then reads it back.  The first
 * import is abandoned at some point.  Each request is repeated until it is answered, and some
 * copies arrive seconds late.
 */
#include "paxos/base/min_max.h"
#include "tests/sim/zookeeper/internal.h"

#define TOP "/imported"
#define OPERATOR UINT64_MAX /* Its client number, which no connection has. */

enum {
    PIECE = 500, /* An order must fit the smallest queue. */
    MESSAGE_MAX = 800,
    REPEAT_US = 150000,
    LATE_US_MAX = 8000000,
    LATE_PERCENT = 20,
    ABANDON_PERCENT = 10, /* After each step. */
    SOURCE_ZXID = 1000,
    ABANDONED = 1, /* The ids of the imports. */
    FINISHED = 2,
};

/* In the order of a walk. */
static const struct {
    const char *path;
    uint32_t size;
} source[] = {{TOP, 0}, {TOP "/a", 5}, {TOP "/a/x", 700}, {TOP "/b", 5000}, {TOP "/c", 1}};

enum { SOURCE_COUNT = sizeof source / sizeof *source };

struct message {
    uint64_t tag;
    enum operation op;
    size_t size;
    uint8_t bytes[MESSAGE_MAX];
};

static struct bytes path_of(uint32_t node)
{
    return bytes_of(source[node].path, strlen(source[node].path));
}

static uint8_t byte_of(const struct zoo_import *im, uint32_t at)
{
    return (uint8_t)(im->id * 101 + im->node * 13 + at * 7);
}

/* ---------------------------------------------------------------- requests */

static void write_entry(const struct zoo_import *im, struct writer *w)
{
    uint8_t piece[PIECE], acl[64];
    struct writer list = writer_over(acl, sizeof acl);
    write_u32(&list, 1);
    write_u32(&list, ZK_MAY_ALL);
    zk_write_id(&list, (struct zk_id){ZK_TEXT("digest"), ZK_TEXT("owner:hash")});
    const uint32_t size = (uint32_t)min_of(PIECE, source[im->node].size - im->offset);
    for (uint32_t i = 0; i < size; i++) {
        piece[i] = byte_of(im, im->offset + i);
    }
    znode_entry_write(w, &(struct znode_entry){
                             .path = path_of(im->node),
                             .acl = bytes_of(acl, list.size),
                             .stat = {.mzxid = SOURCE_ZXID, .size = source[im->node].size},
                             .offset = im->offset,
                             .piece = bytes_of(piece, size)});
}

static void write_order(const struct zoo_import *im, struct writer *w)
{
    write_u8(w, im->phase == IMPORT_BEGINS ? ZNODE_IMPORT_BEGIN
                : im->phase == IMPORT_ADDS ? ZNODE_IMPORT_ADD
                                           : ZNODE_IMPORT_END);
    write_u64(w, im->id);
    if (im->phase == IMPORT_BEGINS) {
        znode_plan_write(w, &(struct znode_plan){.cell_zxid = im->cell_zxid,
                                                 .source_zxid = SOURCE_ZXID,
                                                 .znodes = SOURCE_COUNT});
    } else if (im->phase == IMPORT_ADDS) {
        write_entry(im, w);
    } else {
        write_u64(w, SOURCE_COUNT);
    }
}

/* A walk continues after each znode in turn. */
static void write_query(const struct zoo_import *im, struct writer *w)
{
    const struct bytes path = path_of(im->node);
    const size_t prefix = min_of(sizeof TOP, path.size);
    const struct znode_query data = {ZNODE_QUERY_DATA, im->offset, path, ZK_TEXT("")};
    const struct znode_query walk = {ZNODE_QUERY_WALK, 0, ZK_TEXT(TOP),
                                     bytes_of(path.data + prefix, path.size - prefix)};
    znode_query_write(w, im->phase == IMPORT_READS ? &data : &walk);
}

static void on_arrival(struct world *w, const struct event *event)
{
    struct message *m = event->data;
    struct replica *master = replica_master(w);
    if (master != NULL && master->state == REPLICA_UP) {
        replica_request(w, master,
                        &(struct wire_request){.caller.client = OPERATOR,
                                               .caller.tag = m->tag,
                                               .method = m->op,
                                               .caller.principal = ZK_TEXT(LEASE_ROOT),
                                               .content = bytes_of(m->bytes, m->size)});
    }
    free(m);
}

static void on_repeat(struct world *w, const struct event *event)
{
    struct zoo *z = zoo_of(w);
    const struct zoo_import *im = &z->import;
    if (im->phase == IMPORT_DONE || event->a != im->step) {
        return;
    }
    const bool is_order = im->phase <= IMPORT_ENDS;
    struct message *m = sim_allocate(sizeof *m);
    struct writer bytes = writer_over(m->bytes, sizeof m->bytes);
    (is_order ? write_order : write_query)(im, &bytes);
    assert(!bytes.failed);
    m->tag = im->step;
    m->op = is_order ? OP_ZNODE_ORDER : OP_ZNODE_QUERY;
    m->size = bytes.size;
    const bool is_late = !w->healed && zoo_percent(z, LATE_PERCENT);
    world_at(w, w->now_us + (is_late ? rng_below(&z->rng, LATE_US_MAX) : 0),
             (struct event){.run = on_arrival, .data = m});
    world_at(w, w->now_us + REPEAT_US, *event);
}

static void next_step(struct zoo *z)
{
    world_at(&z->world, z->world.now_us, (struct event){.run = on_repeat, .a = ++z->import.step});
}

/* ----------------------------------------------------------------- replies */

static void expect(struct zoo *z, bool holds, const char *what)
{
    if (!holds) {
        world_fail(&z->world, "zk-import", "%s, at byte %u of %s", what, z->import.offset,
                   source[z->import.node].path);
    }
}

/* Continues with the next znode after `size` more bytes, and with the next phase after the last. */
static void advance(struct zoo_import *im, uint32_t size)
{
    im->offset += size;
    if (im->offset >= source[im->node].size) {
        im->offset = 0;
        im->node = (im->node + 1) % SOURCE_COUNT;
        im->phase += im->node == 0;
    }
}

static void take_status(struct zoo *z, struct znode_status status)
{
    struct zoo_import *im = &z->import;
    if (im->phase == IMPORT_BEGINS && im->id == ABANDONED && status.import == im->id) {
        zoo_clients_start(z);
    }
    im->cell_zxid = status.zxid;
    if (im->phase == IMPORT_ADDS) {
        advance(im, PIECE);
    } else if (status.import == im->id) {
        im->phase++;
    }
    if (im->id == ABANDONED && im->phase > IMPORT_BEGINS &&
        (im->phase == IMPORT_ENDS || zoo_percent(z, ABANDON_PERCENT))) {
        *im = (struct zoo_import){.id = FINISHED, .phase = IMPORT_BEGINS, .step = im->step};
    }
}

static void take_page(struct zoo *z, struct reader *r)
{
    struct zoo_import *im = &z->import;
    (void)read_u8(r);
    (void)read_u64(r);
    const struct zk_stat stat = zk_read_stat(r);
    (void)read_bytes(r);
    (void)read_u8(r);
    expect(z, !r->failed && stat.mzxid == SOURCE_ZXID, "a znode is missing");
    if (im->phase == IMPORT_WALKS) {
        for (uint32_t node = im->node + 1; node < SOURCE_COUNT; node++) {
            const struct bytes path = path_of(node);
            const struct bytes name = bytes_of(path.data + sizeof TOP, path.size - sizeof TOP);
            expect(z, bytes_equal(read_bytes(r), name), "a walk omits a znode");
        }
        expect(z, read_done(r), "a walk finds a further znode");
        advance(im, source[im->node].size);
        return;
    }
    const uint32_t size = (uint32_t)min_of(read_left(r), PIECE);
    expect(z, stat.size == source[im->node].size && (size > 0 || stat.size == 0),
           "the size differs");
    for (uint32_t i = 0; i < size; i++) {
        expect(z, read_u8(r) == byte_of(im, im->offset + i), "the data differs");
    }
    advance(im, size);
}

void zoo_import_reply(struct zoo *z, const struct service_reply *reply)
{
    sometimes_if(reply->rc == LEASE_CANCELLED, zk_import_order_late);
    if (reply->tag != z->import.step) {
        return;
    }
    expect(z, reply->rc == LEASE_OK, "an order is refused");
    if (reply->outcome == SERVICE_DONE) {
        struct reader r = reader_over(reply->report);
        const struct znode_status status = znode_status_read(&r);
        z->import.phase <= IMPORT_ENDS ? take_status(z, status) : take_page(z, &r);
        next_step(z);
    }
}

/* -------------------------------------------------------------------- life */

void zoo_import_start(struct zoo *z)
{
    z->import = (struct zoo_import){.id = ABANDONED, .phase = IMPORT_BEGINS};
    next_step(z);
}

void zoo_import_read_again(struct zoo *z)
{
    z->import.phase = IMPORT_READS;
    next_step(z);
}
