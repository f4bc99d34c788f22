/* SPDX-License-Identifier: Apache-2.0
 *
 * record.h -- records: the unit of the digest, of the store's tables and of a snapshot.
 *
 * Code that changes a member of a record must call record_changed() before the command ends.
 * This keeps the digest and the tables equal to the state.
 *
 * The comments at node_encode() and its siblings specify the values. Their encoding and their hash
 * change together, under a new version. A new kind of record needs an encoding, a loader, a release
 * function and invariants.
 */
#ifndef LEASE_STATE_RECORD_H
#define LEASE_STATE_RECORD_H

#include "lease/lease.h"
#include "lease/state/tree.h"
#include "paxos/base/bytes.h"
#include "paxos/base/list.h"

/* The first byte of a key. Rows are loaded in order of their kinds. */
enum __attribute__((packed)) record_kind {
    RECORD_COUNTERS = 1,
    RECORD_NODE = 2,
    RECORD_SESSION = 3,
    RECORD_CLAIM = 4,
    RECORD_OUTCOME = 5,
    RECORD_OPENER = 6,
    RECORD_HISTORY = 7,
    RECORD_TIMER = 8, /* This and those below: from PAXOS_LEVEL_TRANSACTIONS on. */
    RECORD_QUOTA = 9,
    /* The remaining kinds exist from PAXOS_LEVEL_GROUPS on; see lease/group/internal.h. */
    RECORD_GROUP = 10,
    RECORD_NAME = 11,
    RECORD_BINDING = 12,
    RECORD_PIECE = 13,
    RECORD_RESERVATION = 14, /* This and the next: from PAXOS_LEVEL_TWOPHASE on; see twophase/. */
    RECORD_DECISION = 15,
    RECORD_ZNODES = 16, /* This and those below: from PAXOS_LEVEL_ZNODES on; see znode/. */
    RECORD_ZNODE_ACL = 17,
    RECORD_ZNODE_PIECE = 18,
    RECORD_ZNODE = 19,
    RECORD_KIND_LAST = RECORD_ZNODE,
};

enum {
    RECORD_KEY_SIZE = 1 + 8 + 8,
    RECORD_HEAD_MAX = 21 * 1024, /* Bytes of a value without its tail: see record_encode(). */
    RECORD_VALUE_MAX = RECORD_HEAD_MAX + LEASE_CONTENT_MAX,
};

/* The first byte of a value. Those above RECORD_VERSION are only for one kind of record, and
 * only if it has what the others lack. */
enum {
    RECORD_VERSION = 4,
    RECORD_VERSION_SETTINGS = 5,  /* Counters with settings: PAXOS_LEVEL_SETTINGS. */
    RECORD_VERSION_PRINCIPAL = 6, /* Delayed claims with principals: PAXOS_LEVEL_PRINCIPALS. */
    /* From PAXOS_LEVEL_TRANSACTIONS on: counters with a clock, nodes with an owner, directories
     * with content, claims on a semaphore, outcomes with results. */
    RECORD_VERSION_TRANSACTIONS = 7,
    RECORD_VERSION_ENDING = 8, /* Sessions that are ending: PAXOS_LEVEL_ENDING. */
    RECORD_VERSION_LEFTOVER = 9, /* Ended sessions and closed openers: PAXOS_LEVEL_STEPS. */
};

/* A kind, and two numbers whose meaning depends on it. A key is never used again after its
 * record is deleted, so a deleted row can't be mistaken for a later one. It is packed to save
 * eight bytes in each record. */
struct __attribute__((packed)) record_key {
    enum record_kind kind;
    uint64_t id;  /* Node, claim, opener, timer: the node's instance. Session, outcome: the
                   * session's id. History: the revision of the chunk's first event. Quota: see
                   * struct quota. */
    uint64_t sub; /* Claim, opener: its number. Outcome: the request id. History: how many
                   * chunks before it have events of that revision. Timer, quota: see their
                   * structs. Node: see node_instance(). Others: 0. */
};

/* Embedded in every struct that is replicated. */
struct record {
    struct tree_link by_key;   /* In lease.records[kind], until it is removed. */
    struct list dirty_at;      /* In lease_state.dirty, while `dirty`. */
    uint64_t hash;     /* The record's contribution to the digest. */
    struct record_key key;
    bool dirty;        /* Changed since the last lease_rows_mark_stored(). */
    bool stored;       /* The tables have a row of this key. */
    bool removed;      /* Stays in the dirty list until lease_rows_mark_stored(). */
    uint32_t row_size; /* Bytes of key and value. */
};

static inline bool record_version_valid(enum record_kind kind, uint8_t version)
{
    return version == RECORD_VERSION ||
           (version == RECORD_VERSION_SETTINGS && kind == RECORD_COUNTERS) ||
           (version == RECORD_VERSION_PRINCIPAL && kind == RECORD_CLAIM) ||
           (version == RECORD_VERSION_ENDING && kind == RECORD_SESSION) ||
           (version == RECORD_VERSION_LEFTOVER &&
            (kind == RECORD_SESSION || kind == RECORD_OPENER)) ||
           (version == RECORD_VERSION_TRANSACTIONS &&
            (kind == RECORD_COUNTERS || kind == RECORD_NODE || kind == RECORD_CLAIM ||
             kind == RECORD_OUTCOME));
}

static inline struct record *record_by_key(struct tree_link *link)
{
    return link == NULL ? NULL : tree_entry(link, struct record, by_key);
}

int record_key_compare(struct record_key a, struct record_key b);
void record_key_encode(struct record_key key, struct writer *w);
__attribute__((warn_unused_result)) bool record_key_decode(struct bytes bytes,
                                                           struct record_key *ret_key);
struct record *record_find(const struct lease_state *l, struct record_key key);

/* The first record at or after the key, the last one at or before it, and the next record. All
 * are of the same kind. NULL: there is none. */
struct record *record_from(const struct lease_state *l, struct record_key key);
struct record *record_upto(const struct lease_state *l, struct record_key key);
struct record *record_next(const struct record *record);

/* Writes the value without its tail, which is a file's content or a chunk's events. `ret_tail`
 * is borrowed from the record. */
void record_encode(const struct record *record, struct writer *w, struct bytes *ret_tail);

/* Hash of key and value, and the size of both. The hash includes only the checksum of a file's
 * content or a chunk's events. So a change of metadata, or another event, doesn't cost a pass
 * over all of them. */
uint64_t record_hash(const struct record *record, uint32_t *ret_row_size);

/* Fill the struct that embeds `record` before record_added(). After record_removed() the record
 * layer owns that struct: don't use it any more. */
void record_added(struct lease_state *l, struct record *record, struct record_key key);
void record_changed(struct lease_state *l, struct record *record);
void record_removed(struct lease_state *l, struct record *record);

/* Like record_removed(), but releases the struct at once. If the record has a stored row, the
 * caller must pass its key to record_gone(). */
void record_discard(struct lease_state *l, struct record *record);

/* Makes `record` stand for a removed one whose row the next checkpoint must delete. */
void record_gone(struct lease_state *l, struct record *record, struct record_key key);

/* Call after record_added() for a record that was loaded from a row. It needn't be written. */
void record_loaded(struct lease_state *l, struct record *record);

/* Call if no store has any of the rows: the next checkpoint will contain every record. */
void record_unstore_all(struct lease_state *l);

/* Releases all records when the state is freed. */
void record_release_all(struct lease_state *l);

/* ---------------------------------------------------------------- encoding */

/* A length of one byte, then the bytes. */
static inline void write_short(struct writer *w, struct bytes bytes)
{
    assert(bytes.size <= UINT8_MAX);
    write_u8(w, (uint8_t)bytes.size);
    write_raw(w, bytes.data, bytes.size);
}

/* The bytes are borrowed from the input; none if it is too short. */
static inline struct bytes read_sized(struct reader *r, size_t size)
{
    const uint8_t *data = read_raw(r, size);
    return bytes_of(data, data == NULL ? 0 : size);
}

static inline struct bytes read_short(struct reader *r)
{
    return read_sized(r, read_u8(r));
}

/* -------------------------------------------------------------------- load */

/* A node's row, decoded and not yet checked. */
struct node_row {
    uint64_t instance;
    uint64_t parent;
    struct bytes name;
    uint8_t kind;
    uint8_t lifetime; /* enum node_lifetime. */
    uint64_t content_generation;
    uint64_t lock_generation;
    uint64_t acl_generation;
    uint64_t revision;
    uint64_t modified_wall_ms;
    struct bytes acls[LEASE_RIGHTS];
    struct bytes owner;
    uint64_t checksum;
    struct bytes content;
};

/* Decodes the rest of a node's row, after its key and version. False: it is malformed. */
bool read_node_row(struct record_key key, uint8_t version, struct reader *r,
                   struct node_row *ret_row);

/* Load the rest of a row, after its key and version. False: the row is not valid. */
bool load_session(struct lease_state *l, struct record_key key, uint8_t version,
                  struct reader *r);
bool load_claim(struct lease_state *l, struct record_key key, uint8_t version,
                struct reader *r);
bool load_outcome(struct lease_state *l, struct record_key key, uint8_t version,
                  struct reader *r);
bool load_opener(struct lease_state *l, struct record_key key, uint8_t version,
                 struct reader *r);
bool load_history(struct lease_state *l, struct record_key key, struct reader *r);
bool load_timer(struct lease_state *l, struct record_key key, struct reader *r);
bool load_quota(struct lease_state *l, struct record_key key, struct reader *r);

#endif
