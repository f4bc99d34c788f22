/* SPDX-License-Identifier: Apache-2.0
 *
 * revocations.c -- finds the replicas and cells that have missed a revocation or the end of a CA.
 */
#include "libclient/shared/health/internal.h"

#include <inttypes.h>

enum lag { LAG_NONE, LAG_LIST, LAG_CA };

static const struct wire_revocation_list *find_list(const struct wire_status *status, uint64_t ca)
{
    for (uint32_t i = 0; i < status->revocation_lists_count; i++) {
        if (status->revocation_lists[i].ca == ca) {
            return &status->revocation_lists[i];
        }
    }
    return NULL;
}

/* Returns why the replica may admit a certificate that `other` refuses.  Replicas without a common
 * CA prove nothing: they may serve different clients, or one's lockd may report no lists. */
static enum lag lag_behind(const struct wire_status *status, const struct wire_status *other)
{
    uint32_t common = 0;
    for (uint32_t i = 0; i < status->revocation_lists_count; i++) {
        const struct wire_revocation_list *own = &status->revocation_lists[i];
        const struct wire_revocation_list *list = find_list(other, own->ca);
        if (list != NULL && (own->issued_ms != list->issued_ms ? own->issued_ms < list->issued_ms
                                                               : own->entries < list->entries)) {
            return LAG_LIST;
        }
        common += list != NULL;
    }
    return common > 0 && common < status->revocation_lists_count ? LAG_CA : LAG_NONE;
}

void health_add_revocations(struct health *h, const struct wire_status *status,
                            const struct health_answer *answers, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        const struct wire_status *other = answers[i].status;
        const enum lag lag = other != NULL && !answers[i].foreign ? lag_behind(status, other)
                                                                  : LAG_NONE;
        if (lag == LAG_LIST) {
            health_add(h, status->replica,
                       "has an older revocation list than replica %" PRIu64 ", and may admit "
                       "revoked certificates: deliver its folder of lockctl setup again, or copy "
                       "the current crl.pem to its host",
                       other->replica);
            return;
        }
        if (lag == LAG_CA) {
            health_add(h, status->replica,
                       "trusts a CA that replica %" PRIu64 " doesn't, so one of them may have "
                       "missed a step of a CA change: deliver the current files to both hosts",
                       other->replica);
            return;
        }
    }
}

void health_add_group_revocations(struct health *h, const struct health_group *group,
                                  const struct wire_status *master)
{
    for (const struct health_cell *c = group->cells; c < group->cells + group->count; c++) {
        const enum lag lag =
            c->is_listed && c->status != NULL ? lag_behind(master, c->status) : LAG_NONE;
        if (lag == LAG_CA) {
            health_add(h, 0,
                       "it trusts a CA that the cell %s doesn't; unless you intend that, one of "
                       "them has missed a step of a CA change: run lockctl setup --update for both "
                       "and deliver their folders, or copy the current files to their hosts",
                       c->name);
            return;
        }
        if (lag == LAG_LIST) {
            health_add(h, 0,
                       "it has an older revocation list than the cell %s, and may admit revoked "
                       "certificates: run lockctl setup --update for it and deliver its folders, "
                       "or copy the current crl.pem to its hosts",
                       c->name);
            return;
        }
    }
}
