/* SPDX-License-Identifier: Apache-2.0
 *
 * siphash.h -- SipHash-2-4, a keyed hash (Aumasson and Bernstein, 2012).
 *
 * It is for secrets, because the key can't be computed from data and its hashes.  The checksum
 * of paxos/base/hash.h is no substitute.  Its seed can be computed from eight known bytes and
 * their checksum.
 */
#ifndef LOCKD_GATEWAY_SIPHASH_H
#define LOCKD_GATEWAY_SIPHASH_H

#include <stddef.h>
#include <stdint.h>

uint64_t siphash(const void *data, size_t size, const uint64_t key[2]);

#endif
