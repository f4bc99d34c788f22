/* SPDX-License-Identifier: Apache-2.0
 *
 * statx.c -- see libc.h.  It is a file of its own, so that tests can replace the function.
 */
#include "lockd/store/libc.h"

#include <sys/syscall.h>
#include <unistd.h>

#ifdef STATX_IS_OURS
int statx(int dir, const char *path, int flags, unsigned mask, struct statx *ret_file)
{
    return (int)syscall(SYS_statx, dir, path, flags, mask, ret_file);
}
#endif
