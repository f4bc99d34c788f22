/* SPDX-License-Identifier: Apache-2.0
 *
 * fuse.c -- see fuse.h.
 */
#include "tools/lockctl/commands/hold/fuse.h"

#include "tools/lockctl/commands/hold/processes.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/socket.h>
#include <unistd.h>

enum { FUSES_MAX = 64 };

static struct fuse {
    pid_t group; /* 0: unused. */
    int ends[2];
} fuses[FUSES_MAX];

static void disarm(struct fuse *fuse)
{
    if (fuse->group == 0) {
        return;
    }
    for (int i = 0; i < 2; i++) {
        fcntl(fuse->ends[i], F_SETFL, 0);
    }
    for (int i = 0; i < 2; i++) {
        close(fuse->ends[i]);
    }
    fuse->group = 0;
}

static void arm(struct fuse *fuse, pid_t group)
{
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fuse->ends) != 0) {
        return;
    }
    fuse->group = group;
    for (int i = 0; i < 2; i++) {
        fcntl(fuse->ends[i], F_SETOWN, -group);
        fcntl(fuse->ends[i], F_SETSIG, SIGKILL);
        fcntl(fuse->ends[i], F_SETFL, O_ASYNC);
    }
}

/* Returns the fuse of a process group, or else an unused fuse, or NULL if all are in use. */
static struct fuse *find(pid_t group)
{
    struct fuse *unused = NULL;
    for (int i = 0; i < FUSES_MAX; i++) {
        if (fuses[i].group == group) {
            return &fuses[i];
        }
        if (fuses[i].group == 0) {
            unused = &fuses[i];
        }
    }
    return unused;
}

void fuses_arm(pid_t lockctl_group)
{
    const struct descendant *below;
    const size_t count = processes_below(getpid(), /* since= */ 0, &below);
    for (int i = 0; i < FUSES_MAX; i++) {
        if (fuses[i].group != 0 && kill(-fuses[i].group, 0) != 0 && errno == ESRCH) {
            disarm(&fuses[i]);
        }
    }
    for (size_t i = 0; i < count; i++) {
        const pid_t group = process_group(below[i].pid, lockctl_group);
        struct fuse *fuse = group != 0 ? find(group) : NULL;
        if (fuse != NULL && fuse->group == 0) {
            arm(fuse, group);
        }
    }
}

void fuses_disarm(void)
{
    for (int i = 0; i < FUSES_MAX; i++) {
        disarm(&fuses[i]);
    }
}
