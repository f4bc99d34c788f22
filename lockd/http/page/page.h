/* SPDX-License-Identifier: Apache-2.0
 *
 * page.h -- the overview: the first page of the web console, which shows a cell to its operator.
 *
 * It is read on a phone at night, so the verdict comes first, then what to do, and then the
 * details.  The page has no script and loads nothing.
 *
 * The functions are pure.  All texts from outside, such as names and labels, are escaped.
 */
#ifndef LOCKD_HTTP_PAGE_PAGE_H
#define LOCKD_HTTP_PAGE_PAGE_H

#include "lockd/http/page/frame.h"
#include "lockd/metrics/trend.h"

/* The page links to itself with this query, for readers who want it to stand still. */
#define PAGE_STILL_QUERY "still"

enum {
    PAGE_ROWS_MAX = 10,          /* Of each table.  One more in the overview: it is cut. */
    PAGE_BYTES_MAX = 160 * 1024, /* No row begins beyond it; a row has at most 20 KiB. */
};

/* Bytes that this replica may use, and what is left of them. */
struct page_space {
    uint64_t memory_limit, memory_free; /* `memory_limit` 0: not known. */
    bool has_disk;                      /* The next two are known. */
    uint64_t disk_free,
        disk_reserve; /* Below the reserve, writes that need space are refused. */
    uint64_t store;   /* Size of the store's files; 0: not known. */
};

struct page {
    struct frame frame;
    /* These three come from the master if it has answered, and otherwise from this replica. */
    const struct wire_status *status;
    const struct wire_overview *overview; /* NULL: not known. */
    const struct trend *trend;            /* NULL: not known. */
    const struct wire_status *own;        /* Of this replica; NULL: `status` is. */
    const char *master_url;               /* Of the master's page; NULL: not known. */
    uint64_t now_ms;                      /* Unix time. */
    struct page_space space;
    bool still; /* The page doesn't refresh itself; see PAGE_STILL_QUERY. */
};

/* Appends the page. */
void page_print(struct wire_buffer *b, const struct page *page);

/* Appends the section on reserved names, if there are any. */
void page_put_reservations(struct wire_buffer *b, const struct page *page);

/* Appends an item of a list. */
struct health_finding;
void page_put_finding(struct wire_buffer *b, const struct health_finding *finding);

#endif
