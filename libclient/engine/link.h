/* SPDX-License-Identifier: Apache-2.0
 *
 * link.h -- the one connection to the cell; see link.c.
 */
#ifndef LIBCLIENT_ENGINE_LINK_H
#define LIBCLIENT_ENGINE_LINK_H

#include "libclient/engine/forwarding.h"
#include "libclient/engine/timers.h"
#include "libclient/shared/wire/wire.h"

struct call;
struct engine;

enum link_state {
    LINK_NONE = 1, /* No connection needed. */
    LINK_PAUSING,  /* Pauses before the next connection attempt. */
    LINK_CONNECTING,
    LINK_PROBING, /* Waits for the answer to cell.status. */
    LINK_WAITING, /* Connected; pauses before the next cell.status. */
    LINK_READY,   /* Connected to the master. */
    LINK_REPLICA, /* Connected to any replica, for reads that need no master. */
    LINK_LEAVING, /* The replica is no longer the master; waits for answers that are still due. */
};

struct link {
    enum link_state state;
    uint64_t number;
    /* The address of the replica that the engine would try after the master; "": none. */
    char spare[ENGINE_ADDRESS_MAX];
    struct timer timer;
    uint32_t failed_probes;  /* Probes on this connection that found no master. */
    uint64_t first_probe_ms; /* When the first failed probe was answered. */
    /* The master that the last failed probe named, on any connection; 0: none. */
    uint64_t named_master;
    uint64_t ready_ms;    /* When the link last became READY or REPLICA. */
    uint32_t rounds;      /* Failed attempts in a row; timeouts grow with them. */
    uint32_t short_lived; /* Connections in a row that broke soon after READY. */
    /* When the link last became READY, the master differed from the previous one. */
    bool has_new_master;
    bool answers_reads;                       /* The replica at the other end can answer reads. */
    struct call *identify;                    /* client.identify, with `credential`. */
    char credential[WIRE_CREDENTIAL_MAX + 1]; /* The client's credential; "": none. */
    struct call *probe;     /* cell.status: finds the master, checks a silent connection, lists
                             * the members. */
    uint64_t members_ms;    /* When to request the list of members again. */
    uint64_t silent_since_ms;   /* When the last probe of a silent connection began. */
    uint32_t idle_probes;       /* Answered probes in a row with no other request between. */
    uint64_t epoch;             /* The epoch of the last master with which the link was READY. */
    char cell_id[16];           /* The id of the cell, not terminated; zeros: unknown. */
    uint64_t stale_until_ms;    /* Older masters are refused until then; 0: none was met. */
    /* The epoch of the last master that the link left because it was silent; 0: none. */
    uint64_t silent_epoch;
    /* How often the timeout for silence has doubled, because the search led back to the silent
     * master. */
    uint32_t silence_doublings;
    uint64_t received_ms;       /* When bytes last arrived, or when the first unanswered request
                                 * was sent. */
    bool is_accepted;           /* The other end has accepted this connection. */
    bool waits_for_group;       /* Its last status said that the cell awaits confirmation. */
    bool was_ready;             /* This connection has been READY. */
    uint64_t dismissed_epoch;   /* Of the master whose connection was last dismissed. */
    struct forwarding forwarding;
    struct wire_buffer out;
    size_t out_sent;     /* Bytes of `out` that the socket has taken. */
    uint64_t out_before; /* Bytes sent on this connection and already removed from `out`. */
    struct wire_buffer in; /* The beginning of a line whose end hasn't arrived. */
};

bool link_init(struct engine *e);
void link_free(struct engine *e);

bool link_connected(const struct link *l);
size_t link_unsent(const struct link *l); /* In bytes. */
/* Whether the replica's last bytes were the blanks that show the progress of a long request. */
bool link_is_uploading(const struct link *l);
/* The timeout for a replica that has accepted a connection, and so isn't gone. */
uint64_t link_patient_timeout_ms(const struct engine *e);

/* Connects if there is a reason to, and sends the calls that may be sent.  Call after any
 * change. */
void link_update(struct engine *e, uint64_t now_ms);
/* Like link_update(), but without updating the other engines of a group. */
void link_update_alone(struct engine *e, uint64_t now_ms);
void link_tick(struct engine *e, uint64_t now_ms);

/* Call when a call has timed out before it was sent.  If no connection attempt has failed yet,
 * records what the link is waiting for, as the client's trouble. */
void link_explain_wait(struct engine *e);

void link_on_accepted(struct engine *e, uint64_t now_ms);
void link_on_connected(struct engine *e, uint64_t now_ms);
void link_on_lost(struct engine *e, uint64_t now_ms, const char *why);
void link_on_refused(struct engine *e, uint64_t now_ms, const char *why);

/* Call when the replica has refused a call because it isn't the master.  `master` is the
 * master's address that the replica returned, if any. */
void link_refused(struct engine *e, uint64_t now_ms, struct bytes master);
/* Call when the connection no longer leads to the master, and never will.  The link awaits the
 * replies that it can't do without, and connects to the same endpoint again. */
void link_dismissed(struct engine *e, uint64_t now_ms);
/* Call when the replica's state is too old for a read.  A different replica may have a newer
 * state. */
void link_too_old(struct engine *e, uint64_t now_ms);
/* Leaves this endpoint because it has failed, and tries the next. */
void link_leave(struct engine *e, uint64_t now_ms, const char *why);
void link_stop(struct engine *e, uint64_t now_ms);

#endif
