/* SPDX-License-Identifier: Apache-2.0
 *
 * input.h -- reads a whole file, pipe or standard input that the user has named.
 */
#ifndef TOOLS_LOCKCTL_OS_INPUT_H
#define TOOLS_LOCKCTL_OS_INPUT_H

#include <stddef.h>

/* Reads up to `size_max` bytes of the file `path`, or of standard input if that is NULL.  The
 * caller frees the result.  Returns NULL, with errno set, on failure.  It fails for a pipe that is
 * empty because an earlier call has drained it, under whichever name. */
char *input_read(const char *path, size_t size_max, size_t *ret_size);

/* Like strerror(), for a failure of input_read(). */
const char *input_strerror(int error);

#endif
