/* SPDX-License-Identifier: Apache-2.0
 *
 * acl.c -- the ACLs of znodes, and whom they admit.
 *
 * Each znode has a list of its own, without inheritance.  Most lists are equal, so each distinct
 * one is stored once.
 */
#include "lease/znode/internal.h"

#include "paxos/base/hash.h"
#include "paxos/base/pure.h"

struct entry {
    uint32_t permissions;
    struct zk_id subject;
};

static struct entry read_entry(struct reader *r)
{
    const uint32_t permissions = read_u32(r);
    return (struct entry){.permissions = permissions, .subject = zk_read_id(r)};
}

static bool is_anyone(struct zk_id subject)
{
    return bytes_equal(subject.scheme, ZK_TEXT("world")) &&
           bytes_equal(subject.id, ZK_TEXT("anyone"));
}

/* ------------------------------------------------------------------ rights */

/* A connection's identities, decoded once for all entries of a list. */
struct identities {
    uint32_t count;
    struct zk_id ids[ZNODE_IDENTITIES_MAX];
    uint64_t hashes[ZNODE_IDENTITIES_MAX]; /* Of each `id`. */
    struct bytes address;                  /* Of the scheme "ip"; a connection has only one. */
    bool is_super;
};

static void decode_identities(struct bytes encoded, struct identities *ret_own)
{
    ret_own->count = 0;
    ret_own->address = bytes_of(NULL, 0);
    ret_own->is_super = false;
    for (struct reader r = reader_over(encoded);
         read_left(&r) > 0 && ret_own->count < ZNODE_IDENTITIES_MAX; ret_own->count++) {
        const struct zk_id own = zk_read_id(&r);
        const bool is_alias = bytes_equal(own.scheme, ZNODE_X509_ALIAS);
        ret_own->ids[ret_own->count] = is_alias ? (struct zk_id){ZK_TEXT("x509"), own.id} : own;
        ret_own->hashes[ret_own->count] = hash64(own.id.data, own.id.size);
        ret_own->address = bytes_equal(own.scheme, ZK_TEXT("ip")) ? own.id : ret_own->address;
        ret_own->is_super = ret_own->is_super || bytes_equal(own.scheme, ZK_TEXT("super"));
    }
}

static bool has_identity(const struct identities *own, struct zk_id subject)
{
    if (bytes_equal(subject.scheme, ZK_TEXT("ip"))) {
        return znode_ip_matches(subject.id, own->address);
    }
    const uint64_t hash = hash64(subject.id.data, subject.id.size);
    for (uint32_t i = 0; i < own->count; i++) {
        if (own->hashes[i] == hash && bytes_equal(own->ids[i].id, subject.id) &&
            bytes_equal(own->ids[i].scheme, subject.scheme)) {
            return true;
        }
    }
    return false;
}

bool znode_acl_grants(struct bytes acl, struct bytes identities, unsigned permissions)
{
    struct identities own;
    struct reader r = reader_over(acl);
    decode_identities(identities, &own);
    for (uint32_t count = zk_read_count(&r); count > 0; count--) {
        const struct entry entry = read_entry(&r);
        if ((entry.permissions & permissions) != 0 &&
            (is_anyone(entry.subject) || has_identity(&own, entry.subject))) {
            return true;
        }
    }
    return own.is_super;
}

/* ----------------------------------------------------------- clients' lists */

/* "user:hash".  ZooKeeper ignores colons at the end. */
static bool is_digest(struct bytes id)
{
    size_t colons = 0;
    while (id.size > 0 && id.data[id.size - 1] == ':') {
        id.size--;
    }
    for (size_t i = 0; i < id.size; i++) {
        colons += id.data[i] == ':';
    }
    return colons == 1;
}

static bool is_valid(struct zk_id subject)
{
    if (bytes_equal(subject.scheme, ZK_TEXT("digest"))) {
        return is_digest(subject.id);
    }
    if (bytes_equal(subject.scheme, ZK_TEXT("ip"))) {
        return znode_ip_valid(subject.id);
    }
    if (bytes_equal(subject.scheme, ZK_TEXT("x509"))) {
        return memchr(subject.id.data, '=', subject.id.size) != NULL;
    }
    return is_anyone(subject);
}

static void write_entry(struct writer *w, uint32_t permissions, struct zk_id subject)
{
    write_u32(w, permissions);
    zk_write_id(w, subject);
}

/* Writes the entries that `entry` stands for, and returns their number.  0: it is invalid.  An
 * address proves no identity, so "auth" doesn't include it. */
static uint32_t resolve_entry(struct writer *w, struct entry entry, struct bytes identities)
{
    uint32_t count = 0;
    if (!bytes_equal(entry.subject.scheme, ZK_TEXT("auth"))) {
        write_entry(w, entry.permissions, entry.subject);
        return is_valid(entry.subject);
    }
    for (struct reader r = reader_over(identities); read_left(&r) > 0;) {
        const struct zk_id own = zk_read_id(&r);
        if (bytes_equal(own.scheme, ZK_TEXT("digest")) ||
            bytes_equal(own.scheme, ZK_TEXT("x509"))) {
            write_entry(w, entry.permissions, own);
            count++;
        }
    }
    return count;
}

/* The distinct entries of a list, in a hash table with open addressing. */
struct entry_set {
    uint32_t count;
    struct entry entries[ZNODE_ACL_ENTRIES_MAX];
    uint8_t places[2 * ZNODE_ACL_ENTRIES_MAX]; /* 1 + an index into `entries`; 0: free. */
};

static_assert(ZNODE_ACL_ENTRIES_MAX <= UINT8_MAX, "a place holds 1 + an index");

/* False: the set has the entry already. */
static bool add_entry(struct entry_set *set, struct entry entry)
{
    size_t at = (hash64(entry.subject.id.data, entry.subject.id.size) + entry.permissions) %
                sizeof set->places;
    for (; set->places[at] != 0; at = (at + 1) % sizeof set->places) {
        const struct entry *other = &set->entries[set->places[at] - 1];
        if (other->permissions == entry.permissions &&
            bytes_equal(other->subject.scheme, entry.subject.scheme) &&
            bytes_equal(other->subject.id, entry.subject.id)) {
            return false;
        }
    }
    set->entries[set->count++] = entry;
    set->places[at] = (uint8_t)set->count;
    return true;
}

bool znode_acl_resolve(struct znodes *z, struct bytes requested, struct bytes identities,
                       struct bytes *ret_list)
{
    struct reader r = reader_over(requested);
    struct writer w = writer_over(z->list, sizeof z->list);
    struct writer head = writer_over(write_reserve(&w, sizeof(uint32_t)), sizeof(uint32_t));
    const uint32_t count = zk_read_count(&r);
    struct entry_set seen; /* Its entries are too large to clear for each create. */
    seen.count = 0;
    memset(seen.places, 0, sizeof seen.places);
    uint32_t resolved = 0;
    bool valid = count > 0 && count <= ZNODE_ACL_ENTRIES_MAX;
    for (uint32_t i = 0; i < count && valid; i++) {
        const struct entry entry = read_entry(&r);
        if (add_entry(&seen, entry)) {
            const uint32_t added = resolve_entry(&w, entry, identities);
            resolved += added;
            valid = added > 0 && resolved <= ZNODE_ACL_ENTRIES_MAX && !w.failed;
        }
    }
    write_u32(&head, resolved);
    *ret_list = bytes_of(w.data, w.size);
    return valid;
}

bool znode_acl_well_formed(struct bytes list)
{
    struct reader r = reader_over(list);
    const uint32_t count = zk_read_count(&r);
    for (uint32_t i = 0; i < count && !r.failed; i++) {
        (void)read_entry(&r);
    }
    return read_done(&r) && count > 0 && count <= ZNODE_ACL_ENTRIES_MAX &&
           list.size <= ZNODE_ACL_MAX;
}

bool znode_acl_supported(struct bytes list)
{
    struct reader r = reader_over(list);
    uint32_t count = zk_read_count(&r);
    while (count > 0 && is_valid(read_entry(&r).subject)) {
        count--;
    }
    return count == 0;
}

/* ------------------------------------------------------------ stored lists */

static int compare_list(const void *list, const struct tree_link *link)
{
    return bytes_compare(*(const struct bytes *)list,
                         znode_acl_list(tree_entry(link, const struct znode_acl, by_list)));
}

struct znode_acl *znode_acl_find(const struct znodes *z, struct bytes list)
{
    struct tree_link *link = tree_find(&z->acls, &list, compare_list);
    return link == NULL ? NULL : tree_entry(link, struct znode_acl, by_list);
}

struct znode_acl *znode_acl_add(struct lease_state *l, uint64_t number, struct bytes list)
{
    if (znode_acl_find(l->znodes, list) != NULL) {
        return NULL;
    }
    struct znode_acl *acl = memory_allocate(l, sizeof *acl + list.size);
    *acl = (struct znode_acl){.size = (uint32_t)list.size};
    memcpy(acl->list, list.data, list.size);
    tree_insert(&l->znodes->acls, &list, &acl->by_list, compare_list);
    l->znodes->bytes += list.size;
    record_added(l, &acl->record, (struct record_key){.kind = RECORD_ZNODE_ACL, .id = number});
    return acl;
}

struct znode_acl *znode_acl_share(struct lease_state *l, struct bytes list)
{
    struct znode_acl *acl = znode_acl_find(l->znodes, list);
    if (acl == NULL) {
        acl = znode_acl_add(l, next_number(&l->znodes->numbers), list);
    }
    acl->users++;
    return acl;
}

void znode_acl_unshare(struct lease_state *l, struct znode_acl *acl)
{
    assert(acl->users > 0);
    if (--acl->users == 0) {
        tree_remove(&l->znodes->acls, &acl->by_list);
        l->znodes->bytes -= acl->size;
        record_removed(l, &acl->record);
    }
}
