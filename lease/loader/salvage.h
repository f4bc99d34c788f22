/* SPDX-License-Identifier: Apache-2.0
 *
 * salvage.h -- builds a valid state from rows of which some are missing.
 *
 *     lease_salvage_new()
 *     lease_salvage_scan() for each intact row, lease_salvage_fragment() for each damaged one
 *     lease_salvage_load() for each intact row again
 *     lease_salvage_loaded(), then lease_apply_entry() for the log
 *     lease_salvage_end(), then lease_convert_to_new_cell()
 *
 * Rows come in the order of their keys.  A lost directory is created again, so that its
 * children survive.  No right is granted that the lost rows may have denied: in a cell that
 * uses ACLs, only root has rights on what stands in for a lost node.
 */
#ifndef LEASE_LOADER_SALVAGE_H
#define LEASE_LOADER_SALVAGE_H

#include "lease/lease.h"

enum lease_loss {
    LEASE_LOST_FILE,
    LEASE_LOST_DIRECTORY,   /* A directory was recreated without its content, owner and ACL
                             * names. */
    LEASE_LOST_TIMER,       /* The file doesn't expire. */
    LEASE_LOST_QUOTA,       /* A directory's quota is lost. */
    LEASE_LOST_LIST,        /* An ACL is missing; an empty one stands in for it. */
    LEASE_LOST_RIGHTS,      /* Only root has rights on the node. */
    LEASE_LOST_OWNER_QUOTA, /* This and those below have no path. */
    LEASE_LOST_COUNTERS,
    LEASE_LOST_MOVES, /* The state of unfinished migrations and changes of the group's map. */
    LEASE_LOST_MAP,   /* The cell was in a group, but serves all names as a cell of its own. */
    LEASE_LOST_ZXID,  /* The counters of the tree of znodes. */
    /* The following have the path of a znode.  A lost one has only its name if its parent isn't
     * known, and may have none. */
    LEASE_LOST_ZNODE,
    LEASE_LOST_ZNODE_PARENT, /* A znode without data and rights stands in for it. */
    LEASE_LOST_ZNODE_DATA,   /* Its data is null. */
    LEASE_LOST_ZNODE_RIGHTS, /* Its ACL grants nothing. */
};

/* `path` is borrowed, and empty for the root. */
typedef void lease_loss_report(void *context, enum lease_loss loss, struct bytes path);

struct lease_salvage;

/* `l` must be new.  lease_salvage_end() frees the result. */
struct lease_salvage *lease_salvage_new(struct lease_state *l, lease_loss_report *report,
                                        void *context);
void lease_salvage_scan(struct lease_salvage *s, const struct lease_row *row);

/* Any byte of a damaged row may be wrong.  It only helps to name what is lost. */
void lease_salvage_fragment(struct lease_salvage *s, const struct lease_row *row);
void lease_salvage_load(struct lease_salvage *s, const struct lease_row *row);

/* The rows are those of this slot and position.  `missing` rows were not loaded; UINT64_MAX: an
 * unknown number.  Returns how many of these could not be identified. */
uint64_t lease_salvage_loaded(struct lease_salvage *s, uint64_t slot, uint32_t position,
                              uint64_t missing);

/* Empties the files of all credentials.  Call it before lease_salvage_end() if deleted rows may
 * have returned, because any credential may then be a revoked one. */
void lease_salvage_revoke_credentials(struct lease_salvage *s);
void lease_salvage_end(struct lease_salvage *s);

/* Does a node name an ACL, or does the directory of ACLs exist? */
bool lease_uses_acls(const struct lease_state *l);

/* Does the ACL of some znode keep a client from reading it? */
bool lease_hides_znodes(const struct lease_state *l);

#endif
