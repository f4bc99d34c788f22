/* SPDX-License-Identifier: Apache-2.0
 *
 * fork_gate.h -- makes fork() wait until no thread is in OpenSSL on this library's behalf.
 *
 * OpenSSL has process-wide locks and no fork handlers.  If a thread holds such a lock at a fork,
 * the child's first TLS connection hangs forever.  So the library calls OpenSSL only between
 * fork_gate_enter() and fork_gate_leave(), and a fork handler closes the gate.
 *
 * Neither side waits longer than FORK_GATE_MS.  Otherwise the program's own fork handlers could
 * deadlock with this one, for example by taking a mutex whose owner awaits a reply.
 */
#ifndef LIBCLIENT_DRIVER_FORK_GATE_H
#define LIBCLIENT_DRIVER_FORK_GATE_H

enum { FORK_GATE_MS = 1000 };

/* Waits while another thread forks.  Any number of threads may be inside; calls must not nest. */
void fork_gate_enter(void);
void fork_gate_leave(void);

/* Frees OpenSSL's state of the calling thread, which OpenSSL would otherwise do outside the gate
 * when the thread exits.  With glibc, every thread that has entered calls this as it exits. */
void fork_gate_end_thread(void);

#endif
