/* SPDX-License-Identifier: Apache-2.0
 *
 * input.c -- see input.h.
 */
#include "tools/lockctl/os/input.h"

#include <errno.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

enum { PIPES_MAX = 256 /* More than a transaction has operations. */ };

/* Returns false if the pipe has delivered data before, but none this time. */
static bool note_pipe(const struct stat *pipe, size_t size)
{
    static struct {
        dev_t device;
        ino_t inode;
    } drained[PIPES_MAX];
    static size_t count;
    for (size_t i = 0; i < count; i++) {
        if (drained[i].device == pipe->st_dev && drained[i].inode == pipe->st_ino) {
            return size > 0;
        }
    }
    if (size > 0 && count < PIPES_MAX) {
        drained[count].device = pipe->st_dev;
        drained[count++].inode = pipe->st_ino;
    }
    return true;
}

char *input_read(const char *path, size_t size_max, size_t *ret_size)
{
    FILE *file = path != NULL ? fopen(path, "rbe") : stdin;
    if (file == NULL) {
        return NULL;
    }
    struct stat status;
    char *data = malloc(size_max);
    *ret_size = data != NULL ? fread(data, 1, size_max, file) : 0;
    int error = data == NULL || ferror(file) ? errno : 0;
    if (error == 0 && fstat(fileno(file), &status) == 0 && S_ISFIFO(status.st_mode) &&
        !note_pipe(&status, *ret_size)) {
        error = ESPIPE;
    }
    if (path != NULL) {
        fclose(file);
    }
    if (error != 0) {
        free(data);
        errno = error;
        return NULL;
    }
    return data;
}

const char *input_strerror(int error)
{
    return error == ESPIPE ? "a pipe can be read only once, so save its content in a file first"
                           : strerror(error);
}
