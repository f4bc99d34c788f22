/* SPDX-License-Identifier: Apache-2.0
 *
 * internal.h -- what the files of the gateway share.
 *
 * The functions gateway_put_*() fill in a reply on the wire.
 *
 *     gateway.c   refusals, and results about nodes
 *     lock.c      sessions and their secrets, locks and their holders
 *     txn.c       transactions, quotas
 *     watch.c     events
 *     member.c    changes of the members, backups
 *     group.c     directions to other cells of a group
 *     status.c    cell.status and cell.overview
 */
#ifndef LOCKD_GATEWAY_INTERNAL_H
#define LOCKD_GATEWAY_INTERNAL_H

#include "lockd/gateway/gateway.h"

#include <string.h>

enum {
    GATEWAY_HEX_SIZE = 17, /* 64 bits in hexadecimal, with a NUL. */
    /* "/ls/<cell>/" and the path, and the number of a numbered node. */
    GATEWAY_NAME_MAX = 5 + SERVICE_CELL_MAX + LEASE_PATH_MAX + LEASE_SEQUENCE_DIGITS,
    GATEWAY_SEQUENCER_MAX = GATEWAY_NAME_MAX + 32, /* The name and ":exclusive:<token>". */
    /* Bytes of a message that names the master, or a node and the directory whose quota is
     * reached. */
    GATEWAY_MESSAGE_MAX = 2 * GATEWAY_NAME_MAX + PAXOS_ADDRESS_MAX + LEASE_PRINCIPAL_MAX + 256,
};

struct gateway {
    struct gateway_config config;
    uint64_t key[2][2]; /* For session secrets; random for each process. */
    uint32_t ids_derived; /* Sessions whose ids came from `key`, because getrandom() failed. */

    /* For the last reply or event.  Untouched pages take up no memory. */
    const char *cell; /* Follows "/ls/" in full names: the cell's name, or its group's. */
    struct wire_status status;
    struct wire_member members[PAXOS_MEMBERS_MAX];
    struct bytes warnings[GATEWAY_WARNINGS_MAX];
    struct wire_group_link group_links[GROUP_CELLS_MAX];
    struct wire_revocation_list revocation_lists[GATEWAY_REVOCATION_LISTS_MAX];
    struct wire_overview overview;
    char cell_id[GATEWAY_HEX_SIZE], digest[GATEWAY_HEX_SIZE];
    struct wire_lock locks[LEASE_LIST_MAX];
    struct wire_claim claims[LEASE_LIST_MAX];
    struct wire_claim holder;
    struct wire_quota quotas[2]; /* Of a node and its owner, or of a refusal. */
    struct wire_result results[LEASE_TXN_MAX];
    struct wire_snapshot_piece piece;
    struct bytes invalid[WIRE_INVALIDATE_MAX];
    char names[LEASE_LIST_MAX][GATEWAY_NAME_MAX]; /* Of locks, an event, or invalidations. */
    char sequencer[GATEWAY_SEQUENCER_MAX];
    char secret[WIRE_SECRET];
    char message[GATEWAY_MESSAGE_MAX];
};

static inline struct bytes gateway_text(const char *text)
{
    return (struct bytes){.chars = text == NULL ? "" : text,
                          .size = text == NULL ? 0 : strlen(text)};
}

/* `group` is that of a reply or an event. */
static inline void gateway_set_cell(struct gateway *g, const char *group)
{
    g->cell = group != NULL && group[0] != '\0' ? group : g->config.cell;
}

/* ----------------------------------------------------------- lock.c */

/* False: there are no random numbers. */
bool gateway_make_key(struct gateway *g);

/* Fields that only replies about sessions and locks have. */
void gateway_put_session(struct gateway *g, const struct service_reply *in,
                         struct wire_reply *out);
void gateway_put_acquired(struct gateway *g, const struct service_reply *in,
                          struct wire_reply *out);
void gateway_put_locks(struct gateway *g, const struct service_reply *in,
                       struct wire_reply *out);
void gateway_put_delay(struct gateway *g, const struct service_reply *in,
                       struct wire_reply *out);

/* The full name of a node, "/ls/<cell>/" and its path, which every client of the cell can
 * use. */
struct bytes gateway_name(const struct gateway *g, struct bytes path,
                          char ret_name[GATEWAY_NAME_MAX]);

/* ----------------------------------------------------------- txn.c */

void gateway_put_txn(struct gateway *g, const struct service_reply *in, struct wire_reply *out);

/* The metadata that only few nodes have. */
void gateway_put_more(struct gateway *g, const struct lease_more *more, struct wire_reply *out);
struct wire_quota gateway_quota(struct gateway *g, const struct lease_quota *quota,
                                char ret_name[GATEWAY_NAME_MAX]);

/* The name of a numbered node; empty: no node can have it. */
struct bytes gateway_numbered(const struct gateway *g, struct bytes path, uint64_t instance,
                              char ret_name[GATEWAY_NAME_MAX]);

/* Sets the message of a refusal by a limit. */
void gateway_put_exceeded(struct gateway *g, const struct service_exceeded *in,
                          struct wire_reply *out);

/* Explains refusals by a quota, by the places of a lock, or by a part of a transaction. */
void gateway_put_reason(struct gateway *g, const struct service_reply *in,
                        struct wire_reply *out);

/* --------------------------------------------------------- member.c */

void gateway_put_part(struct gateway *g, const struct service_reply *in,
                      struct wire_reply *out);
void gateway_put_not_possible(enum paxos_rc rc, struct wire_reply *out);

/* ---------------------------------------------------------- group.c */

void gateway_put_directions(const struct service_directions *in, struct wire_reply *out);

/* Explains LEASE_MOVED or LEASE_PAUSED of a reply that has directions. */
void gateway_put_detour(struct gateway *g, const struct service_reply *in,
                        struct wire_reply *out);

/* --------------------------------------------------------- status.c */

void gateway_put_status(struct gateway *g, const struct service_status *status,
                        const char *principal, struct wire_reply *out);
void gateway_put_overview(struct gateway *g, const struct wire_overview *overview,
                          struct wire_reply *out);

#endif
