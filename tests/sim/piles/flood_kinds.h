/* SPDX-License-Identifier: Apache-2.0
 *
 * What the kinds of floods share with the code that plays them.
 */
#ifndef TESTS_SIM_PILES_FLOOD_KINDS_H
#define TESTS_SIM_PILES_FLOOD_KINDS_H

#include "tests/sim/piles/internal.h"

struct flood {
    const struct flood_kind *kind;
    struct client *clients;
    uint32_t count; /* Of items that were requested, including the refused ones. */
};

struct flood_kind {
    const char *name;
    uint32_t clients, principals;
    uint32_t step; /* Items that are requested together; about 256 KiB of memory. */
    void (*prepare)(struct client *first); /* May be NULL. */
    void (*add)(struct client *c, uint32_t item);
    void (*end)(struct flood *f);
    bool is_zookeeper;
};

extern const struct flood_kind flood_kinds[]; /* ZooKeeper's come last, then a row without name. */

/* Connections take memory outside of the service.  Returns false if a replica refuses one. */
bool flood_connect(void);
void flood_close_connections(void);

static inline struct client *flood_client(const struct flood *f, uint32_t item)
{
    return &f->clients[item % f->kind->clients];
}

#endif
