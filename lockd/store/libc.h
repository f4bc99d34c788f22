/* SPDX-License-Identifier: Apache-2.0
 *
 * libc.h -- hides the differences between glibc and musl from the store.
 */
#ifndef LOCKD_STORE_LIBC_H
#define LOCKD_STORE_LIBC_H

#include <sys/stat.h>

#ifdef __GLIBC__
typedef unsigned long ioctl_request;
#else
typedef int ioctl_request;
#endif

#ifndef STATX_INO /* musl has statx() from 1.2.5 on. */
#define STATX_IS_OURS
#include <linux/stat.h>

int statx(int dir, const char *path, int flags, unsigned mask, struct statx *ret_file);
#endif

#endif
