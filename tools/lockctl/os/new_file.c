/* SPDX-License-Identifier: Apache-2.0
 *
 * new_file.c -- see new_file.h.
 */
#include "tools/lockctl/os/new_file.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* The file that on_signal() deletes; NULL: none. */
static const char *volatile unfinished;

static void on_signal(int number)
{
    const char *path = unfinished;
    if (path != NULL) {
        unlink(path);
    }
    signal(number, SIG_DFL);
    raise(number);
}

static void catch_signals(void)
{
    static const int signals[] = {SIGINT,  SIGTERM, SIGHUP,  SIGQUIT, SIGPIPE,
                                  SIGALRM, SIGUSR1, SIGUSR2, SIGXCPU, SIGXFSZ};
    for (size_t i = 0; i < sizeof signals / sizeof signals[0]; i++) {
        struct sigaction before;
        /* Leaves handled and ignored signals alone; nohup(1), for example, ignores SIGHUP. */
        if (sigaction(signals[i], NULL, &before) == 0 && before.sa_handler == SIG_DFL) {
            signal(signals[i], on_signal);
        }
    }
}

bool new_file_begin(struct new_file *f, const char *path, mode_t mode)
{
    const mode_t mask = umask(0);
    umask(mask);
    *f = (struct new_file){.fd = -1, .path = strdup(path)};
    if (f->path == NULL || asprintf(&f->temporary, "%s.XXXXXX", path) < 0) {
        f->temporary = NULL;
        errno = ENOMEM;
        return false;
    }
    /* No signal may come between the file's creation and its handler. */
    sigset_t all, before;
    sigfillset(&all);
    sigprocmask(SIG_BLOCK, &all, &before);
    f->fd = mkostemp(f->temporary, O_CLOEXEC);
    if (f->fd >= 0) {
        unfinished = f->temporary;
        catch_signals();
    }
    sigprocmask(SIG_SETMASK, &before, NULL);
    if (f->fd < 0) {
        free(f->temporary);
        f->temporary = NULL;
        return false;
    }
    (void)!fchmod(f->fd, mode & ~mask); /* Some file systems, such as FAT, refuse it. */
    return true;
}

bool new_file_rename(struct new_file *f, const char *path)
{
    char *copy = strdup(path);
    if (copy != NULL) {
        free(f->path);
        f->path = copy;
    }
    return copy != NULL;
}

/* Syncs the file's folder.  Otherwise the file could lose its name if the machine fails.  Not
 * every file system can sync a folder. */
static void sync_folder(const char *path)
{
    char *copy = strdup(path);
    const int folder = copy != NULL ? open(dirname(copy), O_RDONLY | O_CLOEXEC) : -1;
    if (folder >= 0) {
        fsync(folder);
        close(folder);
    }
    free(copy);
}

bool new_file_publish(struct new_file *f)
{
    if (fsync(f->fd) != 0 || rename(f->temporary, f->path) != 0) {
        return false;
    }
    unfinished = NULL;
    free(f->temporary);
    f->temporary = NULL;
    sync_folder(f->path);
    return true;
}

void new_file_end(struct new_file *f)
{
    if (f->path != NULL && f->fd >= 0) {
        close(f->fd);
    }
    if (f->temporary != NULL) {
        unlink(f->temporary);
        unfinished = NULL;
        free(f->temporary);
    }
    free(f->path);
    *f = (struct new_file){.fd = -1};
}
