/* SPDX-License-Identifier: Apache-2.0
 *
 * claims.h -- reads locks with all their holders and waiters, however many pages these take.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_LOCKS_CLAIMS_H
#define TOOLS_LOCKCTL_COMMANDS_LOCKS_CLAIMS_H

#include "tools/lockctl/lockctl.h"

struct claim_page;

struct claim_reader {
    const struct lockctl *ctl;
    /* Receives each lock once.  If `lock->more` is set, the rest of its claims could not be
     * read. */
    void (*visit)(void *context, const struct lockd_claims *lock);
    void *context;
    bool keeps; /* Names and claims stay valid until claims_free(), not only during `visit`. */
    bool quiet; /* A failure isn't printed. */
    struct claim_page *pages; /* Private to claims.c. */
};

/* Reads one lock or, if `name` is NULL, all that have claims. */
enum exit_code claims_read(struct claim_reader *r, const char *name);
void claims_free(struct claim_reader *r);

#endif
