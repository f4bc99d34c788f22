/* SPDX-License-Identifier: Apache-2.0
 *
 * fill.c -- makes many files, in directories of 1,000, so that no directory is large.
 */
#include "tools/lockbench/clients.h"

#include <stdio.h>

enum {
    DIRECTORY_NODES = 1000,
    BYTES_AT_ONCE = 8 * 1024 * 1024, /* Limit on the bytes of concurrent writes. */
};

const char *fill_name(const char *folder, uint32_t item, char ret_name[64])
{
    snprintf(ret_name, 64, "%s/%u/%u", folder, item / DIRECTORY_NODES, item % DIRECTORY_NODES);
    return ret_name;
}

static enum lockd_rc begin_folder(void *context, uint32_t item)
{
    struct clients *c = context;
    (void)item;
    return lockd_create_async(c->clients[0], /* session= */ NULL, BENCH_FOLDER, LOCKD_DIRECTORY,
                              CALL_TIMEOUT_MS, clients_done, c);
}

bool clients_make_folder(struct clients *c)
{
    return clients_call_all(c, "folder", 1, begin_folder, c);
}

uint32_t fill_directories(const struct fill *f)
{
    return 1 + (f->nodes + DIRECTORY_NODES - 1) / DIRECTORY_NODES;
}

enum lockd_rc fill_directory(void *context, uint32_t item)
{
    const struct fill *f = context;
    char name[64];
    if (item == 0) {
        snprintf(name, sizeof name, "%s", f->folder);
    } else {
        snprintf(name, sizeof name, "%s/%u", f->folder, item - 1);
    }
    /* All directories use one connection, so that a parent is made before its children. */
    return lockd_create_async(f->clients->clients[0], /* session= */ NULL, name,
                              LOCKD_DIRECTORY, CALL_TIMEOUT_MS, clients_done, f->clients);
}

enum lockd_rc fill_node(void *context, uint32_t item)
{
    struct fill *f = context;
    char name[64];
    const char *value = values_draw(f->pool, f->data, &f->rng);
    return lockd_put_async(clients_pick(f->clients, item), /* session= */ NULL,
                           fill_name(f->folder, item, name), value,
                           sizes_draw(f->sizes, &f->rng), LOCKD_ANY, CALL_TIMEOUT_MS,
                           clients_done, f->clients);
}

bool clients_write_all(struct clients *c, uint32_t items, uint32_t bytes,
                       clients_begin_call *begin, void *context)
{
    const uint32_t calls_max = c->calls_max, fitting = BYTES_AT_ONCE / (bytes + 1);
    c->calls_max = fitting < calls_max ? fitting : calls_max;
    const bool ok = clients_call_all(c, "nodes", items, begin, context);
    c->calls_max = calls_max;
    return ok;
}

bool fill_make(struct fill *f)
{
    return clients_call_all(f->clients, "directories", fill_directories(f), fill_directory, f) &&
           clients_write_all(f->clients, f->nodes, sizes_largest(f->sizes), fill_node, f);
}
