/* SPDX-License-Identifier: Apache-2.0
 *
 * boot.h -- makes the store of a replica, and starts a replica from its store.
 */
#ifndef LOCKD_BOOT_BOOT_H
#define LOCKD_BOOT_BOOT_H

#include "lease/api/group_map.h"
#include "lockd/config/config.h"
#include "lockd/core/service.h"
#include "lockd/os/ancestors.h"
#include "lockd/store/store.h"

#include <stdio.h>

enum {
    BOOT_ERROR_MAX = 2048,
    BOOT_DETAIL_MAX = 1024,
    BOOT_WATCHES_MAX = 1000000,        /* On all connections together. */
    BOOT_KEEPALIVES_BUSY = 5000,       /* Leases are stretched from this many KeepAlives/s. */
    BOOT_LOG_BYTES = 64 * 1024 * 1024, /* Size of the log for members that have to catch up. */
    BOOT_CHECK_MS = 60000, /* Between comparisons of the members' states. */
    BOOT_MARK_LAG = 8,     /* Slots by which the stored chosen mark may lag behind votes. */
};

struct booted {
    struct store *store;
    struct service *service; /* Already started. */
    struct store_identity identity;
    struct paxos_members members;
    struct ancestors ancestors;
    uint64_t seed; /* For random numbers outside the service. */
};

/* `lockd init`: makes the store of a new replica, with a random identity.  With `join` the
 * replica will join an existing cell; otherwise it is a founding member of a new one.  False:
 * `ret_error` has one line for the operator. */
bool boot_init(const struct config *config, bool join, struct store_identity *ret_identity,
               char ret_error[BOOT_ERROR_MAX]);

/* Makes the missing parent folders of `data_dir`.  Only for `--dev`. */
bool boot_make_parents(const char *data_dir, char ret_error[BOOT_ERROR_MAX]);

enum boot_failure {
    BOOT_TROUBLE, /* A later start may succeed. */
    BOOT_MISSING, /* There is no store. */
    BOOT_FINAL,   /* It fails until an operator has acted. */
};

/* Opens the store, rebuilds the state and starts the replica. */
bool boot_open(const struct config *config, struct booted *ret_booted,
               enum boot_failure *ret_failure, char ret_error[BOOT_ERROR_MAX]);

enum { BOOT_CREDENTIALS_SHOWN = 20 };

/* The credentials that are valid in the data from which a new cell is made. */
struct boot_credentials {
    uint32_t count;
    struct {
        uint64_t id;
        char principal[LEASE_PRINCIPAL_MAX + 1]; /* Printable ASCII. */
    } first[BOOT_CREDENTIALS_SHOWN];
    bool are_revoked; /* The new cell has none of them. */
};

/* A new cell, and what it has taken over from a lost one. */
struct boot_new_cell {
    uint64_t cell;       /* Id of the new cell. */
    uint64_t slot;       /* The last slot taken over from the old cell's log. */
    uint64_t slot_known; /* Slots up to here were certainly chosen. */
    /* Unix time of the newest log entry; without one, of the last write to the store.  For a
     * backup, the time when it was made.  0: unknown. */
    uint64_t wall_ms;
    uint64_t revision;       /* The old cell's last revision. */
    uint64_t first_revision; /* The new cell's first revision. */
    uint64_t sessions;       /* Sessions that ended with the old cell. */
    uint64_t group_backup;   /* The id of the group backup that it comes from; 0: none. */
    uint32_t id_max;         /* A further replica needs a higher id. */
    uint32_t closed_ms;      /* No lock is granted for this time. */
    bool is_empty;           /* No state was left. */
    bool has_first_lists;    /* So it got those of the configured first administrator. */
    bool is_open;            /* It has no access lists. */
    char group[GROUP_NAME_MAX + 1]; /* "": it was in none. */
    struct boot_credentials credentials;
};

/* The operator's options for a new cell. */
struct boot_options {
    bool salvage;      /* Accept any damage of the store. */
    bool revoke;       /* Leave no valid credential. */
    const char *group; /* The lost cell's group, even if the data predates it; NULL: not given. */
};

/* `lockd recover`, for a cell that has lost its majority for good.  Makes a new cell from this
 * replica's store, with this replica as the only member.  `wall_ms` is the Unix time.  The new
 * cell's numbers continue from it, so that none is issued twice.
 *
 * A store that lacks only its last transactions is accepted.  `losses` gets a line per loss. */
bool boot_recover(const struct config *config, uint64_t wall_ms, struct boot_options options,
                  FILE *losses, struct boot_new_cell *ret_cell, char ret_error[BOOT_ERROR_MAX]);

/* `lockd restore`: the same from a backup, for a replica without a store. */
bool boot_restore(const struct config *config, const char *file, uint64_t wall_ms,
                  struct boot_options options, struct boot_new_cell *ret_cell,
                  char ret_error[BOOT_ERROR_MAX]);

/* Does data_dir have a store.db.before.N? */
bool boot_has_earlier_stores(const struct config *config);

/* Does data_dir have a file of this name? */
bool boot_has_file(const struct config *config, const char *name);

/* False, with the next step in `ret_error`, if store.db is missing but was rescued. */
bool boot_check_not_rescued(const struct config *config, char ret_error[BOOT_ERROR_MAX]);

/* Stops the store cleanly.  The store and the service may be NULL. */
void boot_close(struct booted *booted);

#endif
