/* SPDX-License-Identifier: Apache-2.0
 *
 * operators.c -- see operators.h.
 *
 * The configuration names an access list, so a write to the cell adds or removes an operator.
 * A backup contains every file, so only administrators, who can give themselves every right
 * anyway, may decide who is on that list.  A file that another principal has made, or may
 * write, doesn't count.
 *
 * Each request is checked against the state of the replica that receives it.  A replica that
 * lags may admit a former operator, but has only data from before the revocation.
 */
#include "lockd/core/access/operators.h"

#include "paxos/base/pure.h"

enum { DENIAL_MAX = 512 };

/* '@' stands for the name of the list. */
#define NO_LIST                                                                                \
    "only root may do this, because the replica has no \"operators\" in its configuration; "   \
    "set that, or run this on the replica's machine with --endpoints unix:DATA_DIR/lockd.sock"
#define NOT_IDENTIFIED                                                                         \
    "only root and the operators on the access list @ may do this, and an operator must "      \
    "identify itself over TLS, by a certificate or a credential"
#define NOT_LISTED                                                                             \
    "only root and the operators on the access list @ may do this; an administrator can add "  \
    "your principal, which lockctl whoami prints, to acl/@"
#define NOT_GUARDED                                                                            \
    "the operators on the access list @ don't count, because principals other than "           \
    "administrators may change it: acl, acl/@ and the lists that it includes need one and the " \
    "same list for \"write\" and \"change\", and the file of that list must name both as well; " \
    "see lockctl acl get"

static_assert(sizeof NOT_GUARDED + (size_t)2 * LEASE_ACL_NAME_MAX <= DENIAL_MAX,
              "the longest text fits");

static struct bytes list_name(const struct service *s)
{
    return bytes_of(s->config.operators, strlen(s->config.operators));
}

bool is_unrestricted(const struct service *s, struct bytes principal)
{
    return lease_has_no_acls(s->state) ||
           bytes_equal(principal, bytes_of(LEASE_ROOT, strlen(LEASE_ROOT)));
}

bool service_lists_operator(const struct service *s, struct bytes principal)
{
    return lease_guarded_acl_lists(s->state, list_name(s), principal);
}

bool is_operator(const struct service *s, const struct wire_request *request)
{
    return is_unrestricted(s, request->caller.principal) ||
           (request->caller.identified && service_lists_operator(s, request->caller.principal));
}

static const char *denial_of(const struct service *s, const struct wire_request *request)
{
    if (list_name(s).size == 0) {
        return NO_LIST;
    }
    if (!request->caller.identified) {
        return NOT_IDENTIFIED;
    }
    return lease_acl_lists(s->state, list_name(s), request->caller.principal) ? NOT_GUARDED
                                                                       : NOT_LISTED;
}

/* The result lasts until the end of the turn. */
static const char *with_list_name(struct service *s, const char *text)
{
    struct writer w = writer_over(keep_bytes(s, DENIAL_MAX), DENIAL_MAX);
    for (; *text != '\0'; text++) {
        const struct bytes piece = *text == '@' ? list_name(s) : bytes_of(text, 1);
        write_raw(&w, piece.data, piece.size);
    }
    write_u8(&w, 0);
    assert(!w.failed);
    return (const char *)w.data;
}

bool operators_admit(struct service *s, const struct wire_request *request)
{
    if (is_operator(s, request)) {
        return true;
    }
    struct service_reply *reply = reply_to(s, request, SERVICE_REFUSED);
    reply->rc = LEASE_DENIED;
    reply->detail = with_list_name(s, denial_of(s, request));
    return false;
}

bool operators_admit_at_master(struct service *s, const struct wire_request *request)
{
    if (s->epoch == 0 || s->closing) {
        reply_to(s, request, SERVICE_NOT_MASTER);
        return false;
    }
    return operators_admit(s, request);
}
