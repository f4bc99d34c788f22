/* SPDX-License-Identifier: Apache-2.0
 *
 * The files of /proc and of cgroups, in which other users choose the names.  No more memory is
 * free than the limit allows, and the name of a process is printable.
 *
 * Input: the contents of the files in the order in which they are opened, each ended by a 0.
 * No path is really opened.
 */
#include "tests/fuzz/fuzz.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

static struct reader input;

static int open_next(const char *path)
{
    assert(path[0] == '/');
    if (read_left(&input) == 0) {
        return -1;
    }
    char *text = pick_string(&input);
    const int file = memfd_create("proc", MFD_CLOEXEC);
    const ssize_t written = pwrite(file, text, strlen(text), 0);
    assert(written == (ssize_t)strlen(text));
    free(text);
    return file;
}

#define open(path, flags) open_next(path)
#include "lockd/os/headroom.c"
#include "tools/lockctl/commands/hold/processes.c"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    enum { CONFIGURED = 1 << 30 };
    char name[PROCESS_NAME_MAX];
    input = reader_over(bytes_of(data, size));
    (void)process_started(getpid());
    process_name(getpid(), name);
    for (const char *at = name; *at != 0; at++) {
        assert(*at >= ' ' && *at <= '~');
    }
    const struct headroom h = headroom_read("", CONFIGURED);
    assert(h.free <= h.limit && headroom_reserve(h.limit) <= h.limit);
    return 0;
}
