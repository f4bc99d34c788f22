/* SPDX-License-Identifier: Apache-2.0
 *
 * wire.h -- the client protocol: JSON-RPC 2.0, one message a line, as C structs.
 *
 * Both ends use it: the daemon parses requests and prints replies, clients do the reverse.
 * Parsing is strict, so that no two programs can read a line differently: only UTF-8, no
 * duplicate members, no NUL, at most WIRE_DEPTH_MAX levels.  Integers of the protocol are at
 * most WIRE_NUMBER_MAX.
 *
 * No state is kept between lines.  The result of a parse points into its `struct wire_memory`,
 * and is valid until the next parse into that or until wire_memory_reset().  Printing appends
 * to a `struct wire_buffer`, which is the connection's output buffer itself.
 */
#ifndef LIBCLIENT_SHARED_WIRE_WIRE_H
#define LIBCLIENT_SHARED_WIRE_WIRE_H

#include "lease/api/reports.h"
#include "lease/api/request.h"
#include "libclient/shared/wire/names.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
    WIRE_LINE_MAX = 768 * 1024, /* Bytes of a line with its newline. */
    WIRE_DEPTH_MAX = 16,
    WIRE_ID_MAX = 128, /* Bytes of a request id as written in JSON. */
    WIRE_DETAIL_MAX = 256,
    WIRE_SESSION_ID = 16, /* Hexadecimal digits of a session's id. */
    WIRE_SECRET = 32,     /* Hexadecimal digits of its secret. */
    WIRE_SESSION_KEY = WIRE_SESSION_ID + 1 + WIRE_SECRET, /* "ID-SECRET": member `session`. */
    WIRE_REPLICA_MAX = 65535,
    WIRE_HISTORY_MIN = 1024 * 1024, /* Bytes of history that an operator may set. */
    WIRE_HISTORY_MAX = 1024 * 1024 * 1024,
    WIRE_ADDRESS_MAX = 127, /* Bytes of a replica's address. */
    WIRE_CREDENTIAL_MAX = 128,
};

#define WIRE_NUMBER_MAX ((UINT64_C(1) << 53) - 1)

/* Output that grows.  `data` is malloc'ed; the owner of the buffer frees it with
 * wire_buffer_free().  If an allocation fails, `failed` is set, and nothing more is
 * appended. */
struct wire_buffer {
    char *data;
    size_t size;
    size_t capacity;
    bool failed;
};

void wire_buffer_free(struct wire_buffer *b);
void wire_append(struct wire_buffer *b, const void *data, size_t size);
__attribute__((format(printf, 2, 3))) void wire_printf(struct wire_buffer *b,
                                                       const char *format, ...);

/* Memory that the results of a parse point into; reused for each line.  Zero-initialise it, and
 * free it with wire_memory_free(). */
struct wire_memory {
    void *root;                /* jansson's tree; NULL if plain.c read the line. */
    struct wire_value *values; /* See value.h. */
    uint32_t values_count, values_capacity;
    char *line; /* Copy of the line. */
    size_t line_capacity;
    char *scratch; /* Decoded base64, arrays of structs and the id. */
    size_t scratch_capacity;
};

void wire_memory_reset(struct wire_memory *m);
void wire_memory_free(struct wire_memory *m);

/* Loads as much as a short line needs into the processor's cache. */
void wire_memory_prefetch(const struct wire_memory *m);

/* ---------------------------------------------------------------- requests */

/* Iterates over the names of a transaction's nodes and locks, beginning with the first operation's
 * node.  `*at` begins as 0.  A name may occur several times.  False: there is no further name. */
bool wire_txn_next_name(const struct wire_request *request, uint32_t *at, struct bytes *ret_name);

/* Parses "NAME:MODE:TOKEN".  False: it is not a sequencer. */
bool wire_parse_sequencer(struct bytes text, struct bytes *ret_name,
                          enum lease_mode *ret_mode, uint64_t *ret_token);

/* Why a line was refused.  `id` is "null" if the line has no valid id. */
struct wire_refusal {
    enum wire_error error;
    enum operation method; /* OP_NONE if the line names none. */
    char id[WIRE_ID_MAX + 1];
    char detail[WIRE_DETAIL_MAX]; /* One sentence that names the member and what to do. */
};

/* Parses one line, without its newline.  False: see `ret_refusal`. */
bool wire_parse_request(struct wire_memory *m, struct bytes line,
                        struct wire_request *ret_request, struct wire_refusal *ret_refusal);

void wire_print_request(struct wire_buffer *b, const struct wire_request *request);

/* ----------------------------------------------------------------- replies */

/* The tables in results.c, records.c and notification.c say what each member of the following
 * structs means in JSON, and when it is printed.  The structs of cell.status, cell.overview and
 * session.list are in lease/api/reports.h. */

/* The result of an operation of a transaction. */
struct wire_result {
    bool has_stat;
    struct lease_stat stat;
    bool created;
    bool has_content;
    struct bytes content;
    struct bytes name; /* The name of a numbered node; otherwise empty. */
};

/* A holder or waiter of a lock, or a former holder whose lock-delay runs. */
struct wire_claim {
    bool held;
    bool delayed;      /* The holder has failed, and its lock-delay runs. */
    uint64_t delay_ms; /* If held or delayed: the lock-delay. */
    uint64_t left_ms;  /* If delayed: how long the lock stays closed. */
    enum lease_mode mode;
    uint64_t places;  /* The capacity of a semaphore; 0: an ordinary lock. */
    uint64_t session; /* The session's public id. */
    struct bytes label;
    uint64_t handle;
    uint64_t token;    /* If held or delayed. */
    uint64_t since_ms; /* Unix time, for information only. */
};

/* A lock with its claims. */
struct wire_lock {
    struct bytes name;
    uint64_t instance; /* Of its node; `next` of a page that ends here. */
    /* Holders, then delayed claims, then waiters in FIFO order. */
    const struct wire_claim *claims;
    uint32_t claims_count;
    bool more; /* There are more claims than these. */
};

/* Whether the replica is the master, even if it serves only operators. */
bool wire_is_master(const struct wire_status *status);

/* Whether the replica belongs to a cell that hasn't been founded yet. */
bool wire_is_forming(const struct wire_status *status);

/* A piece of a snapshot: the result of cell.backup. */
struct wire_snapshot_piece {
    uint64_t slot, position; /* The last command that the state contains. */
    uint64_t digest;         /* Of that state. */
    uint64_t members_number;
    struct paxos_cursor at, next; /* `next` is empty in the last piece. */
    uint64_t total;                       /* Only in the last piece: the sum of all checksums. */
    uint64_t cell_level;                  /* 0: the replica is older than 0.4.0. */
    bool wrapped;                         /* The rows belong to a wrapper. */
    uint64_t checksum;                    /* Of `data`. */
    struct bytes data;
};

struct wire_reply {
    struct bytes id;   /* As JSON text. */
    enum wire_error error; /* WIRE_OK: this is a result. */

    /* Only in errors. */
    struct bytes message; /* Empty: the default message. */
    /* NOT_MASTER: the master's address for clients, or empty. */
    struct bytes master;
    uint64_t master_id;

    /* In results, and in errors that the state decided. */
    enum operation method; /* Determines which of the following members are printed. */
    bool has_position;
    uint64_t epoch, revision, slot, position;

    uint64_t retry_ms;               /* OVERLOADED: when to retry; 0: not stated. */
    uint64_t left_ms;                /* LOCK_DELAY: how long the lock stays closed. */
    const struct wire_claim *holder; /* LOCK_DELAY: the holder that failed; NULL: not known. */
    uint64_t places; /* CONFLICT: the semaphore's capacity, if the request named another. */
    /* OVERLOADED: the quota that is reached.  NODE_STAT: the directory's quota.  May be NULL. */
    const struct wire_quota *quota;
    /* NODE_TXN: the list that refused the transaction ("if", "then" or "else"; empty: none did),
     * and the index in that list.  The names are those of the JSON members. */
    struct bytes refused_part;
    uint64_t refused_place;

    bool has_stat; /* Also in CONFLICT: the node as it is. */
    struct lease_stat stat;
    bool created; /* NODE_PUT, NODE_OPEN. */
    struct bytes name; /* NODE_CREATE of a numbered node: its name; else empty, and not
                            * printed. */
    /* NODE_STAT: the principal that created the node, its quota, and the time after which the
     * file expires without a write.  Printed if known. */
    struct bytes owner;
    const struct wire_quota *owner_quota;
    uint64_t ttl_ms, ttl_left_ms;
    bool succeeded; /* NODE_TXN: all conditions held. */
    const struct wire_result *results;
    uint32_t results_count;
    bool has_content;
    /* NODE_GET.  Printed as `content`, or as `content_base64` if it is not text. */
    struct bytes content;
    const struct lease_child *children; /* NODE_LIST. */
    uint32_t children_count;
    bool more;
    const struct wire_status *status;
    const struct wire_overview *overview;
    const struct wire_sessions *sessions; /* SESSION_LIST. */

    uint64_t session; /* SESSION_OPEN: with `secret` its key. */
    struct bytes secret;
    uint64_t lease_ms; /* SESSION_OPEN, SESSION_KEEPALIVE. */
    /* SESSION_OPEN, SESSION_KEEPALIVE, CACHE_BEGIN: the cache lease.  0, and not printed:
     * none. */
    uint64_t cache_ms;
    /* NODE_GET, NODE_STAT, also with NO_NODE: the session may cache this answer. */
    bool cached;
    /* The number of the last invalidation before this reply.  Printed as `cached`, or for
     * CACHE_BEGIN as `number`. */
    uint64_t cache_number;
    /* NODE_GET, NODE_STAT, NODE_LIST, NODE_GET_ACL: the level at which the read was answered.
     * Errors that the state decided contain it only if it is not linearizable. */
    enum wire_level level;
    bool has_age;
    uint64_t age_ms; /* Printed with `level`, if known. */
    /* NODE_GET_ACL: printed as `"acl":{"read":...,"write":...,"change":...}`. */
    bool has_acl;
    struct bytes acl[LEASE_RIGHTS];
    struct watch_cursor cursor;    /* WATCH_ADD: for the watches that start now. */
    uint64_t token;                /* LOCK_ACQUIRE.  NODE_GET: the member `leader`. */
    struct bytes sequencer;    /* LOCK_ACQUIRE: "NAME:MODE:TOKEN". */
    const struct wire_lock *locks; /* LOCK_LIST: one lock with a name, a page without. */
    uint32_t locks_count;
    uint64_t next_instance;  /* LOCK_LIST without a name, if `more`: member `next`. */
    bool valid;              /* LOCK_CHECK. */
    bool ending;             /* SESSION_EXPIRED: an operator has ended it.  Printed if true. */
    uint64_t members_number; /* MEMBER_ADD, MEMBER_REMOVE, MEMBER_PROMOTE. */
    const struct wire_snapshot_piece *piece; /* CELL_BACKUP; NULL: a backup was reported. */
    /* CLIENT_IDENTIFY: the client's principal, and what determines it: "port", "certificate" or
     * "credential". */
    struct bytes principal, identity;
    bool is_operator; /* CLIENT_IDENTIFY: by the cell's list of operators. */
    uint64_t via;     /* CLIENT_FORWARD, with `master_id`: the forwarding replica; 0: none. */
    bool identified;  /* CLIENT_FORWARD: the client has a principal.  Isn't printed. */

    /* In a group.  Ids of cells are 16 hexadecimal digits.  What is 0 or empty isn't printed.
     * The report of GROUP_ORDER and GROUP_QUERY is in `content`. */
    uint64_t cell;             /* MOVED: the cell to ask. */
    uint64_t group_epoch;      /* With every position: of this cell's map. */
    struct group_ticket ticket; /* MOVED: for group.take at that cell, before the retry. */
    uint64_t bind; /* SESSION_KEEPALIVE, PAUSED: the cell to which the session is to be bound. */
    struct bytes endpoints; /* Of `cell` or `bind`, as in the map; empty: not known. */
    /* NODE_LIST of the root: a counter of the migrations to and from this cell, and a name that
     * has left this cell but may not have arrived at its destination. */
    uint64_t moves;
    struct bytes given;
};

/* Whether the reply refuses a well-formed request because the replica's build, or the cell's
 * level, is too old for it. */
bool wire_is_unsupported(const struct wire_reply *reply);

/* Appends one line with its newline. */
void wire_print_reply(struct wire_buffer *b, const struct wire_reply *reply);

/* Prints one element of the result of session.list as a JSON object. */
void wire_print_listed_session(struct wire_buffer *b, const struct wire_session *session);

/* Prints the error reply to a line that wire_parse_request() refused. */
void wire_print_refusal(struct wire_buffer *b, const struct wire_refusal *refusal);

/* Parses a line from a server as the reply to a request of `method`.  The result points into
 * `m`.  False: the line is not a valid reply, and `ret_detail` has the reason. */
bool wire_parse_reply(struct wire_memory *m, enum operation method, struct bytes line,
                      struct wire_reply *ret_reply, char ret_detail[WIRE_DETAIL_MAX]);

/* ----------------------------------------------------------- notifications */

/* Notifications, which a server sends without a request:
 *
 *     {"jsonrpc":"2.0","method":"watch.event","params":{"watch":7,"event":{...}}}
 *     {"jsonrpc":"2.0","method":"watch.progress","params":{"revision":9}}
 *     {"jsonrpc":"2.0","method":"watch.end","params":{"code":"not_master","master":"h:p",...}}
 *     {"jsonrpc":"2.0","method":"cache.invalidate","params":{"session":"...","number":4,
 *                                                            "names":["/ls/c/x",...]}}
 *
 * cache.invalidate has "all":true in place of "names" if it concerns all names, or more than
 * fit into a line. */
struct wire_event {
    enum wire_change change; /* In JSON `kind`: "created", ..., "gap". */
    uint64_t revision;
    uint64_t first_revision; /* Printed, with `count`, if `count` is above 1. */
    uint64_t count;          /* How many changes the event stands for. */
    /* A gap has a name only if a migration has caused it: the top-level name.  A gap and
     * MOVED_AWAY have none of the following. */
    struct bytes name;
    enum lease_kind kind;     /* In JSON `node_kind`. */
    uint64_t instance;
    uint64_t modified_ms; /* Unix time, for information only. */
    uint64_t generation;  /* CREATED, WRITTEN; 0 for a directory without content. */
    uint64_t size;        /* CREATED, WRITTEN, of the content. */
    bool ephemeral;       /* Printed when true. */
    bool more;            /* Further changes have the same revision.  Printed when true. */
    uint64_t session;     /* GRANTED, RELEASED, CONTENDED: 16 hexadecimal digits. */
    enum lease_mode mode;  /* GRANTED, RELEASED, CONTENDED. */
    uint64_t token;       /* GRANTED, RELEASED. */
    bool failed;          /* RELEASED: the session expired.  DELETED: the file expired.  Printed
                           * when true. */
    uint64_t delay_ms;    /* RELEASED, if `failed`: `lock_delay_ms`; 0 is not printed. */
    /* The watch asked for content.  Without has_content, `"content_omitted":true` is
     * printed. */
    bool wants_content;
    bool has_content;
    struct bytes content;
    /* The same for the old content: `old_content`, `old_content_base64` or
     * `old_content_omitted`. */
    bool wants_old;
    bool has_old;
    struct bytes old;
    struct bytes principal; /* Printed unless empty. */
    struct watch_cursor cursor; /* After this event, if the watch requested cursors. */
};

struct wire_notification {
    enum wire_notice notice;
    uint64_t watch;          /* EVENT. */
    struct wire_event event; /* EVENT. */
    uint64_t revision;       /* PROGRESS. */
    /* PROGRESS: for all watches of the connection, unless one of them may be further. */
    struct watch_cursor cursor;
    struct bytes master; /* END: the master's address for clients, or empty. */
    uint64_t master_id;
    uint64_t session;              /* INVALIDATE: public id; in JSON 16 hexadecimal digits. */
    uint64_t number;               /* INVALIDATE. */
    const struct bytes *names; /* INVALIDATE: whole names. */
    uint32_t names_count;          /* INVALIDATE; 0: all names. */
    bool all;                      /* INVALIDATE: all names; a printer needn't set it. */
};

/* Print the two halves of a watch.event line.  The head names the watch; the tail has the event
 * and ends with the newline. */
void wire_print_event_head(struct wire_buffer *b, uint64_t watch);
void wire_print_event_tail(struct wire_buffer *b, const struct wire_event *event);

/* Prints a whole notification of any kind. */
void wire_print_notification(struct wire_buffer *b, const struct wire_notification *n);

/* Parses a line without an id from a server.  False: it is not a valid notification.  The
 * notice of an unknown method is WIRE_NO_NOTICE: ignore it. */
bool wire_parse_notification(struct wire_memory *m, struct bytes line,
                             struct wire_notification *ret_notification,
                             char ret_detail[WIRE_DETAIL_MAX]);

/* ------------------------------------------------------------------- names */

const char *wire_notice_name(enum wire_notice notice);
const char *wire_scope_name(enum wire_scope scope);
const char *wire_level_name(enum wire_level level);
const char *wire_change_name(enum wire_change change);
const char *wire_error_name(enum wire_error error);
const char *wire_error_text(enum wire_error error);
int wire_error_code(enum wire_error error);

/* May these bytes be sent as a JSON string?  They must be UTF-8 without control characters
 * other than tab, CR and LF. */
bool wire_is_text(struct bytes bytes);

#endif
