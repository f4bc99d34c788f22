/* SPDX-License-Identifier: Apache-2.0
 *
 * pure.h -- makes the compiler reject calls that the pure core must not make.
 *
 * Every source file of the core includes it last.  The core does no I/O, and takes time and
 * randomness only from its caller, so that simulations are deterministic.
 * tests/lint/check_purity.py checks the symbols of the object files, too, because the
 * preprocessor doesn't see everything.
 */
#ifndef PAXOS_BASE_PURE_H
#define PAXOS_BASE_PURE_H

#pragma GCC poison malloc calloc realloc free strdup
#pragma GCC poison printf fprintf sprintf fopen fwrite fread fflush
#pragma GCC poison time clock_gettime gettimeofday rand srand random getenv
#pragma GCC poison socket send recv pthread_create

#endif
