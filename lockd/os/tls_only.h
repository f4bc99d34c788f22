/* SPDX-License-Identifier: Apache-2.0
 *
 * tls_only.h -- remembers that all replicas use TLS.
 *
 * A cell moves to TLS one replica at a time, and meanwhile accepts replicas without it.  That
 * must end for good when all have moved.  Otherwise an attacker who can change traffic would
 * only need to wait for a restart.  So the store's folder gets a small file that says so.
 */
#ifndef LOCKD_OS_TLS_ONLY_H
#define LOCKD_OS_TLS_ONLY_H

#include <stdbool.h>

#define TLS_ONLY_FILE "peers-use-tls"

bool tls_only_read(const char *data_dir);

/* False: see errno. */
bool tls_only_write(const char *data_dir);

/* For a replica that no longer uses TLS itself. */
void tls_only_forget(const char *data_dir);

#endif
