/* SPDX-License-Identifier: Apache-2.0
 *
 * A pair of znodes that only multis change, and always together.  Some multis fail halfway.  A
 * client that reads both znodes at once must find them alike.
 */
#include "tests/sim/zookeeper/internal.h"

#define TWIN "/q"

enum { FAILING_PERCENT = 30, SCRATCH_PERCENT = 20 };

static void write_head(struct writer *w, int32_t type, bool is_end)
{
    write_u32(w, (uint32_t)type);
    write_u8(w, is_end);
    write_u32(w, (uint32_t)ZK_ERROR);
}

static void write_operation(struct zoo *z, int32_t type, const char *path, struct writer *w)
{
    write_head(w, type, /* is_end= */ false);
    zoo_write_arguments(z, type, path, /* number= */ 0, w);
}

static void write_changes(struct zoo *z, struct writer *w)
{
    static const int32_t types[] = {ZK_CREATE, ZK_CREATE2, ZK_SET_DATA, ZK_SET_DATA, ZK_DELETE};
    const int32_t type = types[rng_below(&z->rng, sizeof types / sizeof *types)];
    write_operation(z, type, ZOO_PAIR, w);
    if (zoo_percent(z, SCRATCH_PERCENT)) {
        write_operation(z, ZK_CREATE, ZOO_PAIR "/scratch", w);
        write_operation(z, ZK_DELETE, ZOO_PAIR "/scratch", w);
    }
    if (zoo_percent(z, FAILING_PERCENT)) {
        write_operation(z, ZK_CHECK, "/missing", w);
    }
    write_operation(z, type, TWIN, w);
}

void zoo_multi_write(struct zoo *z, int32_t type, struct writer *w)
{
    if (type == ZK_MULTI) {
        write_changes(z, w);
    } else {
        write_operation(z, ZK_GET_DATA, ZOO_PAIR, w);
        write_operation(z, ZK_GET_DATA, TWIN, w);
    }
    write_head(w, ZK_ERROR, /* is_end= */ true);
}

/* The stat is all zero if the znode doesn't exist. */
static struct zk_stat read_result(struct reader *r)
{
    const int32_t type = (int32_t)read_u32(r);
    (void)read_u8(r);
    (void)read_u32(r);
    if (type == ZK_ERROR) {
        (void)read_u32(r);
        return (struct zk_stat){.czxid = 0};
    }
    (void)read_bytes(r);
    return zk_read_stat(r);
}

void zoo_multi_judge(struct zoo *z, int64_t zxid, struct reader results)
{
    const struct zk_stat one = read_result(&results), twin = read_result(&results);
    const struct zoo_change *last = zoo_last_change(z, ZOO_PAIR, OF_DATA, /* since= */ 0, zxid);
    const int64_t changed = last == NULL || last->event == ZK_DELETED ? 0 : last->zxid;
    if (results.failed || one.czxid != twin.czxid || one.version != twin.version ||
        one.mzxid != changed || twin.mzxid != changed || one.children != 0) {
        world_fail(&z->world, "zk-multi", "at zxid %" PRId64 " the pair has the versions %d and %d "
                   "of the zxids %" PRId64 " and %" PRId64 ", but has changed at %" PRId64, zxid,
                   one.version, twin.version, one.mzxid, twin.mzxid, changed);
    }
}
