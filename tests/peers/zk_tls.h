/* SPDX-License-Identifier: Apache-2.0
 *
 * zk_tls.h -- mutual TLS for ZooKeeper's C library, which Debian builds without OpenSSL.
 */
#ifndef TESTS_PEERS_ZK_TLS_H
#define TESTS_PEERS_ZK_TLS_H

#include <stdbool.h>

/* All later connections of the process use TLS, with these PEM files.  The process exits if a
 * file is unusable or a handshake fails. */
void tls_enable(const char *ca, const char *cert, const char *key);

/* Whether OpenSSL has buffered input from the socket, which epoll therefore won't report. */
bool tls_has_input(int fd);

#endif
