/* SPDX-License-Identifier: Apache-2.0
 *
 * internal.h -- the sections of the page, in their order.
 *
 *     page.c          the document, the verdict, the findings and the figures
 *     replicas.c      the members, and the recent masters
 *     charts.c        the last minutes
 *     locks.c         locks and sessions
 *     quotas.c        quotas
 *     reservations.c  what cross-cell transactions have reserved
 *     frame.c         what all pages have in common
 *     style.c         how it looks
 */
#ifndef LOCKD_HTTP_PAGE_INTERNAL_H
#define LOCKD_HTTP_PAGE_INTERNAL_H

#include "lockd/http/page/html.h"
#include "lockd/http/page/page.h"

/* The parts of the style sheet; NULL ends them. */
extern const char *const page_style[];

void page_put_charts(struct wire_buffer *b, const struct page *page);
void page_put_replicas(struct wire_buffer *b, const struct page *page);
void page_put_masters(struct wire_buffer *b, const struct page *page);

void page_put_locks(struct wire_buffer *b, const struct page *page);
void page_put_sessions(struct wire_buffer *b, const struct page *page);
void page_put_quotas(struct wire_buffer *b, const struct page *page);

/* The id of the replica that serves the page. */
static inline uint64_t page_replica(const struct page *page)
{
    return (page->own != NULL ? page->own : page->status)->replica;
}

/* Appends a section that has nothing to show.  It takes one line. */
void page_put_quiet(struct wire_buffer *b, const char *heading, const char *text);

/* Is the page so large that no more rows are added? */
static inline bool page_is_full(const struct wire_buffer *b)
{
    return b->size >= PAGE_BYTES_MAX;
}

#endif
