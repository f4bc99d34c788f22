/* SPDX-License-Identifier: Apache-2.0
 *
 * access.c -- read access for reads, lists of locks and events.
 *
 * lease/ checks the rights of a command when it applies the command.  Read access is checked
 * here, by the same rules and against the state that answers.  So a client that loses a right
 * sees nothing of the state in which that change is applied.
 *
 * Waiting requests and watches store the number of a principal instead of its name.  There may
 * be a principal for each client, and new ones all the time.  So from time to time all numbers
 * in use are marked, and the others are freed.
 */
#include "lockd/core/access/access.h"

#include "lease/acl_list.h"
#include "lockd/core/access/operators.h"
#include "lockd/core/base/core.h"
#include "lockd/core/base/hooks.h"
#include "lockd/core/base/names.h"

#include "paxos/base/hash.h"
#include "paxos/base/pure.h"

enum {
    ACCESS_MEMOS = 1024,      /* ACL decisions cached until the state changes. */
    ACCESS_GROWTH_MAX = 1024, /* Bytes by which a revocation may lengthen a list. */
    ACCESS_SWEEP_MIN = 1024,  /* Principals at which those in use are first counted. */
};

/* A cached decision: whether an ACL lists a principal. */
struct access_memo {
    uint64_t slot; /* Of the state in which it was made. */
    uint32_t principal;
    bool listed;
    uint8_t acl_size;
    uint8_t acl[LEASE_ACL_NAME_MAX];
};

struct principal {
    struct hash_link by_name;
    uint32_t number;
    bool used; /* Found by the last sweep. */
    uint8_t size;
    uint8_t name[LEASE_PRINCIPAL_MAX];
};

struct access {
    struct hash_table by_name;
    struct principal **principals; /* By number; NULL: the number is free. */
    size_t capacity;
    uint32_t count;     /* Numbers, free ones included. */
    uint32_t free_from; /* No lower number is free. */
    uint32_t sweep_at;  /* Free what is unused when there are so many principals. */
    struct access_memo memos[ACCESS_MEMOS];
};

/* --------------------------------------------------------------- principals */

static uint64_t hash_of_principal(const void *context, const struct hash_link *link)
{
    const struct principal *p = HASH_ELEMENT(link, const struct principal, by_name);
    return table_hash_path(context, bytes_of(p->name, p->size));
}

static bool is_principal(const struct hash_link *link, const void *key)
{
    const struct principal *p = HASH_ELEMENT(link, const struct principal, by_name);
    return bytes_equal(*(const struct bytes *)key, bytes_of(p->name, p->size));
}

void access_init(struct service *s)
{
    s->access = module_new(s, sizeof *s->access);
    s->access->sweep_at = ACCESS_SWEEP_MIN;
}

static void release(struct service *s, struct principal *p)
{
    struct access *all = s->access;
    table_remove(s, &all->by_name, &p->by_name, hash_of_principal);
    all->principals[p->number] = NULL;
    all->free_from = p->number < all->free_from ? p->number : all->free_from;
    table_free(s, p, 1, sizeof *p);
}

void access_keep(struct service *s, uint32_t principal)
{
    if (principal < s->access->count && s->access->principals[principal] != NULL) {
        s->access->principals[principal]->used = true;
    }
}

/* Costs as much as there are watches.  So the next sweep comes only when the number of
 * principals has doubled. */
static void sweep(struct service *s)
{
    struct access *all = s->access;
    hook_keep_principals(s);
    for (uint32_t i = 0; i < all->count; i++) {
        struct principal *p = all->principals[i];
        if (p != NULL && !p->used) {
            release(s, p);
        } else if (p != NULL) {
            p->used = false;
        }
    }
    memset(all->memos, 0, sizeof all->memos); /* Their numbers may stand for others now. */
    const size_t twice = 2 * all->by_name.count;
    all->sweep_at = twice > ACCESS_SWEEP_MIN ? (uint32_t)twice : ACCESS_SWEEP_MIN;
}

static uint32_t free_number(struct service *s)
{
    struct access *all = s->access;
    while (all->free_from < all->count && all->principals[all->free_from] != NULL) {
        all->free_from++;
    }
    if (all->free_from == all->count) {
        all->principals = table_grow(s, all->principals, all->count, &all->capacity,
                                     (size_t)all->count + 1, sizeof(struct principal *));
        all->principals[all->count++] = NULL;
    }
    return all->free_from;
}

uint32_t access_principal(struct service *s, struct bytes principal)
{
    struct access *all = s->access;
    assert(principal.size <= LEASE_PRINCIPAL_MAX);
    struct hash_link *found =
        hash_table_find(&all->by_name, table_hash_path(s, principal), is_principal, &principal);
    if (found != NULL) {
        return HASH_ELEMENT(found, struct principal, by_name)->number;
    }
    if (all->by_name.count >= all->sweep_at) {
        sweep(s);
    }
    struct principal *p = table_new(s, 1, sizeof *p);
    *p = (struct principal){.number = free_number(s), .size = (uint8_t)principal.size};
    if (principal.size > 0) {
        memcpy(p->name, principal.data, principal.size);
    }
    all->principals[p->number] = p;
    table_insert(s, &all->by_name, &p->by_name, hash_of_principal);
    return p->number;
}

struct bytes access_name(const struct service *s, uint32_t principal)
{
    assert(principal < s->access->count && s->access->principals[principal] != NULL);
    const struct principal *p = s->access->principals[principal];
    return bytes_of(p->name, p->size);
}

void access_free(struct service *s)
{
    struct access *all = s->access;
    for (uint32_t i = 0; i < all->count; i++) {
        if (all->principals[i] != NULL) {
            release(s, all->principals[i]);
        }
    }
    table_end(s, &all->by_name);
    table_free(s, all->principals, all->capacity, sizeof(struct principal *));
    module_free(s, all, sizeof *all);
}

/* -------------------------------------------------------------------- reading */

enum lease_rc access_read(const struct service *s, uint32_t principal, struct bytes path)
{
    return lease_has_no_acls(s->state)
               ? LEASE_OK
               : lease_check_right(s->state, path, access_name(s, principal), LEASE_READ);
}

enum lease_rc access_acl(const struct service *s, uint32_t principal, struct bytes path)
{
    const enum lease_rc may =
        lease_check_right(s->state, path, access_name(s, principal), LEASE_CHANGE);
    return may == LEASE_OK ? may : access_read(s, principal, path);
}

bool access_lock(const struct service *s, uint32_t principal, struct bytes path)
{
    return access_read(s, principal, path) == LEASE_OK;
}

/* ---------------------------------------------------------------- revocations */

bool access_may_revoke(const struct service *s, struct bytes principal,
                       const struct wire_request *write)
{
    struct bytes path, content;
    struct lease_stat stat;
    /* Without the right to write, the kind of refusal would tell a client about the content. */
    if (write->method != OP_NODE_PUT || !name_path(s, write->name, /* prefix= */ false, &path) ||
        !lease_is_at_or_below(path, bytes_of("acl", 3)) ||
        lease_get(s->state, path, &stat, &content) != LEASE_OK || stat.kind != LEASE_FILE ||
        lease_check_right(s->state, path, principal, LEASE_WRITE) != LEASE_OK) {
        return false;
    }
    return write->content.size <= content.size ||
           (write->content.size <= content.size + ACCESS_GROWTH_MAX &&
            lease_acl_narrows(content, write->content));
}

/* --------------------------------------------------------- cached decisions */

/* The place in the cache for a decision.  It may contain another one. */
static struct access_memo *memo_of(struct service *s, uint32_t principal, struct bytes acl)
{
    const uint64_t hash = hash64(acl.data, acl.size) + principal;
    return &s->access->memos[hash % ACCESS_MEMOS];
}

enum access_answer access_try(struct service *s, uint32_t principal, struct bytes acl,
                              int64_t *work_left)
{
    if (acl.size == 0) {
        return ACCESS_LISTED;
    }
    assert(acl.size <= LEASE_ACL_NAME_MAX);
    const uint64_t slot = lease_position(s->state).slot;
    struct access_memo *memo = memo_of(s, principal, acl);
    if (memo->slot != slot || memo->principal != principal ||
        !bytes_equal(bytes_of(memo->acl, memo->acl_size), acl)) {
        if (*work_left <= 0) {
            return ACCESS_UNKNOWN;
        }
        uint64_t work = 0;
        *memo = (struct access_memo){
            .slot = slot,
            .principal = principal,
            .acl_size = (uint8_t)acl.size,
            .listed = lease_acl_search(s->state, acl, access_name(s, principal), &work),
        };
        memcpy(memo->acl, acl.data, acl.size);
        *work_left -= (int64_t)work;
    }
    return memo->listed ? ACCESS_LISTED : ACCESS_UNLISTED;
}

bool access_listed(struct service *s, uint32_t principal, struct bytes acl)
{
    int64_t work_left = INT64_MAX;
    return access_try(s, principal, acl, &work_left) == ACCESS_LISTED;
}

/* ------------------------------------------------------------------- viewers */

struct service_viewer service_viewer(struct service *s, struct bytes principal, bool identified)
{
    const struct wire_request request =
        {.caller.principal = principal, .caller.identified = identified};
    return (struct service_viewer){.s = s,
                                   .principal = access_principal(s, principal),
                                   .is_operator = is_operator(s, &request)};
}

static bool lists_viewer(void *context, struct bytes acl)
{
    const struct service_viewer *viewer = context;
    return access_listed(viewer->s, viewer->principal, acl);
}

struct lease_reader service_reader(struct service_viewer *viewer)
{
    return (struct lease_reader){.context = viewer, .is_listed = lists_viewer};
}
