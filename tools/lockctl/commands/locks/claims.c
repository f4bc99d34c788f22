/* SPDX-License-Identifier: Apache-2.0
 *
 * claims.c -- see claims.h.
 */
#include "tools/lockctl/commands/locks/claims.h"

#include "tools/lockctl/commands/tree/batch.h"

#include <stdlib.h>
#include <string.h>

/* Memory that visited locks point into. */
struct claim_page {
    struct claim_page *next;
    struct lockd_answer *answer;
    struct lockd_claim *joined; /* All claims of a lock that ends on this page, or NULL. */
};

static enum lockd_rc read_page(struct claim_reader *r, const char *name, uint64_t next,
                               const struct lockd_answer **ret_answer)
{
    struct claim_page *page = batch_allocate(sizeof *page);
    page->next = r->pages;
    r->pages = page;
    const enum lockd_rc rc =
        lockd_locks(r->ctl->client, name, next, (int)r->ctl->timeout_ms, &page->answer);
    *ret_answer = page->answer;
    return rc;
}

static enum exit_code fail(const struct claim_reader *r, const char *name, enum lockd_rc rc,
                           const struct lockd_answer *answer)
{
    if (rc == LOCKD_E_NO_NODE && !r->quiet) {
        print_error(r->ctl, name,
                    "there is no such node, so the lock is free; an ephemeral lock exists only "
                    "while it is in use, and lockctl history shows its past holders");
        return EXIT_NO_NODE;
    }
    return r->quiet ? EXIT_OTHER
                    : report_failure(r->ctl, name, rc, answer, /* creates= */ false);
}

/* Visits a lock whose claims continue on further pages. */
static enum exit_code visit_long(struct claim_reader *r, struct lockd_claims lock)
{
    enum exit_code code = EXIT_DONE;
    size_t capacity = 2 * lock.count + 1;
    struct lockd_claim *joined = batch_allocate(capacity * sizeof *joined);
    memcpy(joined, lock.claims, lock.count * sizeof *joined);
    while (lock.more && code == EXIT_DONE) {
        const struct lockd_answer *page;
        const enum lockd_rc rc = read_page(r, lock.name, lock.count, &page);
        if (rc != LOCKD_OK && rc != LOCKD_E_NO_NODE) {
            code = fail(r, lock.name, rc, page);
        } else if (rc != LOCKD_OK || page->locks_count == 0 || page->locks->count == 0) {
            lock.more = false; /* The other claims have ended meanwhile. */
        } else {
            if (lock.count + page->locks->count > capacity) {
                capacity = 2 * (lock.count + page->locks->count);
                joined = batch_require(realloc(joined, capacity * sizeof *joined));
            }
            memcpy(joined + lock.count, page->locks->claims,
                   page->locks->count * sizeof *joined);
            lock.count += page->locks->count;
            lock.more = page->locks->more;
        }
    }
    lock.claims = r->pages->joined = joined;
    r->visit(r->context, &lock);
    return code;
}

enum exit_code claims_read(struct claim_reader *r, const char *name)
{
    enum exit_code code = EXIT_DONE;
    bool more = true;
    for (uint64_t next = 0; more && code == EXIT_DONE;) {
        const struct lockd_answer *page;
        const enum lockd_rc rc = read_page(r, name, next, &page);
        code = rc == LOCKD_OK ? EXIT_DONE : fail(r, name, rc, page);
        for (size_t i = 0; rc == LOCKD_OK && code == EXIT_DONE && i < page->locks_count; i++) {
            if (page->locks[i].more) {
                code = visit_long(r, page->locks[i]);
            } else {
                r->visit(r->context, &page->locks[i]);
            }
        }
        more = rc == LOCKD_OK && name == NULL && page->more && page->next > next;
        next = more ? page->next : next;
        if (!r->keeps) {
            claims_free(r);
        }
    }
    return code;
}

void claims_free(struct claim_reader *r)
{
    while (r->pages != NULL) {
        struct claim_page *page = r->pages;
        r->pages = page->next;
        lockd_answer_free(page->answer);
        free(page->joined);
        free(page);
    }
}
