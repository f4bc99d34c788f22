/* SPDX-License-Identifier: Apache-2.0
 *
 * guards.c -- writes the files that keep strangers and old replicas away from a new store.
 */
#include "lockd/boot/internal.h"

#include "lockd/os/tls_only.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

static bool write_guards(const void *context, char *ret_detail, size_t detail_size)
{
    const struct boot_guards *guards = context;
    const char *dir = guards->config->data_dir;
    const char *failed = NULL;
    /* The store is new, and so is everything that can connect to it. */
    if (guards->config->peer_tls.on && !tls_only_read(dir) && !tls_only_write(dir)) {
        failed = TLS_ONLY_FILE;
    } else if (guards->descent.cell != 0 && !ancestors_prepare(dir, guards->descent)) {
        failed = ANCESTORS_FILE;
    }
    if (failed != NULL) {
        snprintf(ret_detail, detail_size, "%s/%s can't be written: %s", dir, failed,
                 strerror(errno));
    }
    return failed == NULL;
}

struct store_companion boot_companion(const struct boot_guards *guards)
{
    return (struct store_companion){.write = write_guards, .context = guards};
}
