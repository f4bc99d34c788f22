/* SPDX-License-Identifier: Apache-2.0
 *
 * large_pages.h -- keeps the state of a large cell in large pages.
 *
 * It consists of millions of small allocations.  In pages of 4 KiB, a quarter of the time of a
 * start goes into page faults and address translation.  The kernel uses pages of 2 MiB only
 * where 2 MiB exist before they are touched, but the C library extends its heap in steps of
 * 128 KiB.  So a large heap grows in larger steps here.  A small one doesn't, because large
 * pages would only double its size.
 *
 * The C library's own setting isn't used: it does nothing where the kernel's setting is `always`,
 * and takes effect only when a process begins.  jemalloc would double the memory of an idle
 * replica.
 */
#ifndef LOCKD_OS_LARGE_PAGES_H
#define LOCKD_OS_LARGE_PAGES_H

/* Call this often while the state grows.  It is cheap.  Does nothing if the operator has set
 * GLIBC_TUNABLES, or has limited the size of the data or of the address space. */
void large_pages_grow_heap(void);

/* Returns free memory to the kernel, which takes long if there is much. */
void large_pages_trim_heap(void);

/* The same, unless the heap is large or the operator has set GLIBC_TUNABLES.  Call this now and
 * then.  Otherwise each thread's arena keeps the size of its highest peak, and a small replica
 * seems to leak. */
void large_pages_trim_small_heap(void);

/* glibc merges all small freed blocks at the next large allocation.  If many turns have freed
 * blocks without one, that takes longer than they did.  This is such an allocation, in the
 * arena of the calling thread. */
void large_pages_merge_free_blocks(void);

#endif
