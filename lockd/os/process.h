/* SPDX-License-Identifier: Apache-2.0
 *
 * process.h -- what this process uses of its machine, for metrics.
 */
#ifndef LOCKD_OS_PROCESS_H
#define LOCKD_OS_PROCESS_H

#include <stdint.h>

struct process {
    double cpu_seconds;
    uint64_t resident_bytes;
    uint64_t descriptors, descriptors_max;
};

/* What can't be read is 0. */
void process_read(struct process *ret_process);

#endif
