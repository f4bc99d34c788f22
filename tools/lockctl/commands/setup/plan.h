/* SPDX-License-Identifier: Apache-2.0
 *
 * plan.h -- the cell that `lockctl setup` describes: its name, and its replicas with their
 * hosts.
 *
 * The plan is stored as cell.json in the cell's folder.  Functions that return false have
 * printed why.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_SETUP_PLAN_H
#define TOOLS_LOCKCTL_COMMANDS_SETUP_PLAN_H

#include "tools/lockctl/commands/cert/issue.h"

#include <jansson.h>

enum {
    PLAN_REPLICAS_MAX = 7,
    PLAN_BALANCERS_MAX = 24,
    PLAN_HOST_SIZE = 122,    /* With its port, a host must fit into a member's address. */
    PLAN_ADDRESS_SIZE = 132, /* Bytes of a host with brackets and a port. */
    PLAN_NAME_SIZE = 72,     /* Bytes of the name of a cell, a principal or an instance. */
    PLAN_PEER_OFFSET = 100,  /* From the client port to the peer port. */
    PLAN_HTTP_OFFSET = 200,
};

enum host_kind { HOST_NAME, HOST_ADDRESS, HOST_LOOPBACK };

struct plan_host {
    char name[PLAN_HOST_SIZE]; /* In lower case, or an address in its shortest form. */
    uint16_t port;             /* The client port. */
    enum host_kind kind;
};

struct plan_replica {
    struct plan_host host;
    uint16_t id;
    bool joins;                    /* The replica isn't a founder. */
    bool read_replica;             /* It gets a read-only certificate. */
    char peer[PLAN_ADDRESS_SIZE];  /* "": the host's port plus PLAN_PEER_OFFSET. */
    /* For a replica that was configured by hand: a patch with its own fields.  Owned, or NULL. */
    json_t *own;
    char instance[PLAN_NAME_SIZE]; /* Its unit is lockd@INSTANCE.  "": not chosen yet. */
    /* All unexpired certificates of the replica, as PEM strings, because its host may still
     * have one that was renewed since.  Owned. */
    json_t *issued;
};

/* The names by which clients reach any replica.  All replicas' certificates have them. */
struct plan_balancers {
    struct plan_host items[PLAN_BALANCERS_MAX];
    size_t count;
};

struct setup_plan {
    struct lockctl *ctl;
    char cell[PLAN_NAME_SIZE];
    char admin[PLAN_NAME_SIZE];
    char id[PLAN_NAME_SIZE]; /* Random; tells two cells of the same name apart. */
    char ca[PLAN_NAME_SIZE]; /* The serial number of the newest CA in the hosts' folders. */
    /* The version of the hosts' folders; grows whenever they are written. */
    json_int_t version;
    uint16_t last_id; /* The highest id that a replica has ever had. */
    struct plan_replica replicas[PLAN_REPLICAS_MAX];
    size_t count;
    /* The hosts that were removed last, oldest first.  A restore asks whether they still serve. */
    struct plan_host dropped[PLAN_REPLICAS_MAX];
    size_t dropped_count;
    struct plan_balancers balancers;
};

/* Parses HOST, HOST:PORT or [IPV6]:PORT. */
bool plan_parse_host(const struct lockctl *ctl, const char *text, struct plan_host *ret_host);
/* Formats the host, with brackets if it needs them, and with its port plus `offset`.  Returns
 * `ret_text`. */
const char *plan_address(const struct plan_host *host, int offset,
                         char ret_text[PLAN_ADDRESS_SIZE]);
/* Formats the address at which the other replicas reach this one.  Returns `ret_text`. */
const char *plan_peer(const struct plan_replica *r, char ret_text[PLAN_ADDRESS_SIZE]);
/* Writes the name of the host's folder.  Returns `ret_name`. */
const char *plan_folder(const struct plan_host *host, char ret_name[PLAN_ADDRESS_SIZE]);
bool plan_same_host(const struct plan_host *one, const struct plan_host *other);

/* Whether the name can identify a machine, which a wildcard can't. */
bool plan_is_host(const char *name);
/* Adds a DNS name or an address, unless the list has it. */
bool plan_add_balancer(const struct lockctl *ctl, struct plan_balancers *list, const char *name);

/* Adds a replica with the next id, as the last of `replicas`. */
bool plan_add(struct setup_plan *plan, const struct plan_host *host, bool joins);
/* Returns the replica of this host, or NULL. */
struct plan_replica *plan_find(struct setup_plan *plan, const struct plan_host *host);
size_t plan_count_voters(const struct plan_replica *replicas, size_t count);
/* Moves the replica of this host to `ret_replica`. */
bool plan_remove(struct setup_plan *plan, const struct plan_host *host,
                 struct plan_replica *ret_replica);
/* Names the systemd instances that have no name yet. */
void plan_name_instances(struct setup_plan *plan);

bool plan_read(struct setup_plan *plan, const char *path);
/* Returns the plan as JSON, or NULL if out of memory. */
json_t *plan_to_json(const struct setup_plan *plan);
void plan_free(struct setup_plan *plan);
void plan_free_replica(struct plan_replica *r);

#endif
