/* SPDX-License-Identifier: Apache-2.0
 *
 * client.c -- the client of a process that holds a lock for longer than lockctl runs.
 *
 * Its label names this process and the minimum time, so that `lockctl locks` explains why the
 * lock is held although no command runs.
 */
#include "tools/lockctl/commands/hold/hold.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { LABEL_SIZE = 129 };

/* Makes a path absolute, because the client reads its files again after the process has left
 * its folder.  The new text is never freed. */
static void make_absolute(const char **path)
{
    char *folder = *path != NULL && **path != '/' ? getcwd(NULL, 0) : NULL, *full;
    if (folder != NULL && asprintf(&full, "%s/%s", folder, *path) >= 0) {
        *path = full;
    }
    free(folder);
}

void hold_connect_again(struct hold *h)
{
    static char label[LABEL_SIZE];
    struct lockctl *ctl = h->ctl;
    char host[HOST_NAME_MAX + 1] = "";
    (void)gethostname(host, sizeof host - 1);
    snprintf(label, sizeof label, "lockctl@%.64s:%d for at least %g s", host, (int)getpid(),
             (double)h->min_ms / 1000);
    make_absolute(&ctl->ca);
    make_absolute(&ctl->cert);
    make_absolute(&ctl->key);
    make_absolute(&ctl->credential);
    ctl->label = label;
    ctl->has_new_options = true;
    connect_client(ctl);
}
