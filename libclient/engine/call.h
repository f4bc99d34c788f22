/* SPDX-License-Identifier: Apache-2.0
 *
 * call.h -- requests to the cell, and the queues in which they wait to be sent.
 */
#ifndef LIBCLIENT_ENGINE_CALL_H
#define LIBCLIENT_ENGINE_CALL_H

#include <string.h>

#include "libclient/engine/answer.h"
#include "libclient/engine/engine.h"
#include "libclient/engine/timers.h"
#include "paxos/base/list.h"

/* A FIFO queue of calls.  Each session has one, so its commands enter the log in order.
 * The engine has three more:
 *
 *     common          calls without a session, and session.open
 *     replica_reads   reads that any replica may answer
 *     urgent          KeepAlives, probes and cache requests; sent before all others */
struct call_queue {
    struct list unsent;
    struct list sent;
    struct list paused;
    /* In engine->runnable, or in `bulk.waiting`, while the queue may have a call to send. */
    struct list runnable;
    struct lockd_session *session; /* NULL: a queue of the engine. */
    uint32_t in_flight;            /* Unanswered calls, without waiting acquires. */
};

enum call_state {
    CALL_IDLE = 1, /* In no list, such as a KeepAlive before the next is due. */
    CALL_UNSENT,
    CALL_SENT,
    CALL_PAUSED, /* Waits for its timer, or for the reply to its `partner`. */
};

struct call;

/* How a kind of call differs from a plain call, which only reports its result to the program.
 * If a function is NULL, the call is treated like a plain one. */
struct call_kind {
    /* The call maintains the connection, a lease, a cache or watches.  The program doesn't wait
     * for it, and a malformed reply to it ends the connection. */
    bool upkeep;
    /* The call is sent before all other calls. */
    bool urgent;
    /* The call is sent before earlier calls of its session. */
    bool overtakes;
    /* The call is retried until it succeeds, even if the program has freed the lock or
     * handle. */
    bool must_arrive;
    /* Processes any reply.  If NULL, reply.c calls `succeeded` or `failed`. */
    void (*answered)(struct call *c, uint64_t now_ms, const struct wire_reply *reply);
    void (*succeeded)(struct call *c, uint64_t now_ms, const struct wire_reply *reply);
    void (*failed)(struct call *c, uint64_t now_ms, enum lockd_rc rc,
                   const struct wire_reply *reply);
    /* Called when the call's deadline has passed. */
    void (*timed_out)(struct call *c, uint64_t now_ms);
    /* Called when the connection was lost after the request was sent. */
    void (*lost)(struct call *c, uint64_t now_ms);
    /* Called when the call ends with `rc`.  Updates the session, lock, handle or observer to
     * which the call belongs. */
    void (*ended)(struct call *c, uint64_t now_ms, enum lockd_rc rc);
};

/* A command's entry in the FIFO that orders its session's commands to one top-level name; see
 * libclient/group/name_fifo.c. */
struct name_fifo_entry {
    struct list at; /* Link in the FIFO, while the call is queued there. */
    struct name_fifo *fifo;
    struct call *call;
};

/* A request, from its submission to its result.
 *
 *     UNSENT ---sent---> SENT ---reply---> ended
 *       ^                 |  |
 *       +--- link lost ---+  +-- refused, may be retried --> PAUSED
 *       +----------------------- pause over ------------------'
 *
 * `maybe_executed` means that the cell may have executed an earlier attempt, with an outcome
 * that the client hasn't received.  If a later attempt is refused, that doesn't settle the
 * call. */
struct call {
    struct list at; /* Link in the queue's list for the call's state. */
    struct timer timer;
    const struct call_kind *kind;
    struct engine *engine;
    struct call_queue *queue;
    struct lockd_session *session;   /* NULL: one-shot command, or a read. */
    struct lockd_lock *lock;         /* For ACQUIRE, RELEASE and a campaign's PUT.  NULL: the
                                      * program has freed it, or no longer waits for it. */
    /* For OPEN, CLOSE and the STAT before an open.  NULL: the program has freed the handle, or
     * no longer waits for it. */
    struct lockd_handle *handle;
    struct lockd_observer *observer; /* For an observer's GET. */
    struct list watches;             /* For WATCH_ADD: the watches in the page. */
    /* In a group: the object for which the library has made this call.  `kind` determines which
     * member is valid. */
    union {
        struct fanout *fanout;
        struct lockd_watch *searching_watch;
        struct unapplied_record *barrier_for;
    };
    uint32_t fanout_tag;             /* Tells the requests of one fan-out apart. */
    uint32_t lock_list_cell;         /* For a list of all locks: the cell in its cursor. */
    struct call *twin;               /* Links a read and its copy for a nearby replica. */
    struct call *partner;            /* Links a command and its cancellation. */
    /* Owned.  NULL if the call has no session, or deletes nothing. */
    struct deletion *deletion;
    /* For a session's command in a group: one FIFO entry for each of its top-level names.
     * Points to `only_fifo_entry` or to an owned array.  NULL for other calls. */
    struct name_fifo_entry *fifo_entries;
    uint32_t fifo_entries_count;
    struct name_fifo_entry only_fifo_entry;
    struct wire_request *wrapped; /* Owned: the plain write that is sent as a transaction. */
    /* For a lookup of a lock's cell: the group session's `binding_changes` when it began. */
    uint64_t binding_changes;
    /* For a cross-cell transaction that needs the client's other sessions: the group session's
     * `opened_count` at the oldest attempt that may still be executed.  Otherwise 0. */
    uint64_t opened_count;
    struct answer *answer; /* NULL: no result to report, or it has been reported. */
    struct wire_request request; /* Its strings and arrays are stored in `data`. */
    enum call_state state;
    uint32_t slot;        /* While SENT: index in engine->slots. */
    uint64_t wire_id;     /* The last attempt's id on the wire; 0: never sent. */
    /* While SENT: the offset at which the request's line ends in the link's output. */
    uint64_t line_end;
    /* While SENT: the size of the request's line, if it counts in `commands_due`. */
    size_t command_bytes;
    /* While SENT, for a large command: `bulk.bytes_due` just after it was sent. */
    size_t bulk_bytes_ahead;
    uint64_t sent_ms;     /* When the last attempt was sent. */
    uint64_t deadline_ms; /* When the call times out, or TIMER_NEVER. */
    /* Of an acquire that has timed out: how long it may await its outcome; 0: it hasn't. */
    uint64_t overtime_until_ms;
    uint64_t retry_ms;    /* While PAUSED: when to send it again. */
    /* For a call in the background: the log slot of its last refusal; 0: none. */
    uint64_t refused_at;
    /* In a group: the request number that the client has cancelled to retry the command under a
     * new one; 0: none.  See libclient/group/stall.c. */
    uint64_t withdrawn;
    /* In a group: the number of an earlier command to the same top-level name that got `moved`
     * while this one was unanswered; 0: none.  See libclient/group/late_copy.c. */
    uint64_t behind_moved;
    /* For a cross-cell transaction: from this time on, any `paused` counts as a stall.  0 until the
     * first `paused`.  See libclient/group/stall.c. */
    uint64_t stalls_at_ms;
    uint32_t retries;
    uint32_t refusals; /* The number of backoffs after `moved` or `paused`. */
    char *last_refusal; /* The cell's text for the last of them, or NULL.  The call owns it. */
    uint32_t hops;     /* The number of `moved` redirects since the last `paused`. */
    bool blocked;      /* While PAUSED: it waits for the group's map or in a per-name FIFO. */
    bool stepped_aside; /* In a group: it has stalled, and left its per-name FIFOs. */
    bool maybe_executed;
    bool fixed_cell; /* In a group: the call stays with its engine's cell, whatever it names. */
    bool too_old;    /* For a read: a replica refused it because its state was too
                      * old. */
    bool waits;      /* For ACQUIRE: may wait in the lock's queue, so a late reply is
                      * normal. */
    bool cancelling; /* For ACQUIRE: the lock must no longer be granted. */
    /* The program has cancelled the acquire, rather than its deadline. */
    bool cancelled_by_program;
    _Alignas(max_align_t) char data[];
};

/* Returns a request without conditions.  `name` may be NULL. */
static inline struct wire_request request_for(enum operation method, const char *name)
{
    return (struct wire_request){
        .method = method,
        .name = {.chars = name, .size = name == NULL ? 0 : strlen(name)},
        .if_generation = LEASE_ANY,
        .if_instance = LEASE_ANY,
    };
}

/* ------------------------------------------------------------------ call.c */

extern const struct call_kind call_plain;
extern const struct call_kind call_health; /* In health.c. */

/* Creates a call, with a copy of everything that `arguments` points to.  The call takes
 * ownership of `answer`.  Returns NULL, and leaves `answer` to the caller, if there are too
 * many calls or no memory. */
struct call *call_new(struct engine *e, const struct call_kind *kind,
                      struct lockd_session *session, const struct wire_request *arguments,
                      struct answer *answer);
void call_free(struct call *c); /* Takes NULL. */

void call_begin(struct call *c, uint64_t deadline_ms);
/* Makes the call UNSENT, at the end of its queue.  With `front`, the call goes before the other
 * calls in its queue, except for calls of its session that were sent earlier. */
void call_enqueue(struct call *c, bool front);
/* Writes the request to the link's output.  The call is then SENT. */
void call_send(struct call *c, uint64_t now_ms);
/* Takes the call out of its list and of the table of sent calls.  It is then IDLE. */
void call_detach(struct call *c);

/* Makes the call PAUSED until `retry_ms`.  With TIMER_NEVER, another call must end the
 * pause. */
void call_pause_until(struct call *c, uint64_t retry_ms);
/* Moves a call that no cell has executed to a different engine or session.  The call is then
 * IDLE.  Returns false if out of memory; nothing has changed then. */
bool call_move(struct call *c, struct engine *e, struct lockd_session *session);
/* Moves a call without a session to a different queue of its engine.  The call is then IDLE. */
void call_change_queue(struct call *c, struct call_queue *queue);
/* Makes a read linearizable, so that it goes to the master.  The call is then IDLE. */
void call_require_master(struct call *c);
/* Lets the cell forget the call's outcome.  The cell never executes the request after that, and
 * a further attempt gets a new request number. */
void call_acknowledge(struct call *c);

/* Sends the call again after a pause, which lasts at least `least_ms`. */
void call_retry(struct call *c, uint64_t now_ms);
void call_retry_after(struct call *c, uint64_t now_ms, uint64_t least_ms);
/* Continues the call as a different request, which `request` describes. */
void call_become(struct call *c, const struct call_kind *kind,
                 const struct wire_request *request);

/* Reports the result to the program, once. */
void call_report(struct call *c, enum lockd_rc rc);
/* Reports the result to the program.  The call then continues without a deadline. */
void call_continue_in_background(struct call *c, enum lockd_rc rc);
/* Ends and frees the call, and reports the result if that is still to be done. */
void call_end(struct call *c, uint64_t now_ms, enum lockd_rc rc);
void call_end_with(struct call *c, uint64_t now_ms, enum lockd_rc rc,
                   const struct wire_reply *reply);
/* The result if the call were abandoned now: `if_not_executed`, or LOCKD_E_UNKNOWN if the cell
 * may have executed it. */
enum lockd_rc call_abandoned_rc(const struct call *c, enum lockd_rc if_not_executed);

void call_set_timer(struct call *c);
void call_tick(struct call *c, uint64_t now_ms);

/* Whether the cell may have received the call. */
bool call_maybe_received(const struct call *c);
/* Whether the call may be sent again: a second execution does no harm, or the cell prevents
 * it. */
bool call_may_repeat(const struct call *c);
/* Whether the call is a read that has a consistency level. */
bool call_is_levelled(const struct call *c);
/* Whether the call is a read that any replica may answer. */
bool call_is_replica_read(const struct call *c);

/* Returns the sent call that has this id on the wire, or NULL if there is none. */
struct call *call_of_id(struct engine *e, uint64_t wire_id);

void call_queue_init(struct call_queue *queue, struct lockd_session *session);
void call_queue_wake(struct engine *e, struct call_queue *queue);
void call_queues_wake_all(struct engine *e);
void call_queues_pump(struct engine *e, uint64_t now_ms);
void call_queues_pump_replica_reads(struct engine *e, uint64_t now_ms);
/* Call after the connection is lost.  Calls that may be repeated wait for the next connection,
 * and the others end. */
void call_queues_lost(struct engine *e, uint64_t now_ms);
/* Times out the queue's unsent calls now, except for calls without a deadline. */
void call_queue_give_up(const struct call_queue *queue, uint64_t now_ms);
void call_queues_give_up(struct engine *e, uint64_t now_ms);
/* Like call_queue_give_up(), but also times out acquires without a deadline. */
void call_queue_give_up_waiting(const struct call_queue *queue, uint64_t now_ms);

/* --------------------------------------------------------------- request.c */

/* Returns the total size of the strings and arrays that the request points to. */
size_t request_bytes(const struct wire_request *r);
/* Copies the request, and stores what it points to in `data`, which must have request_bytes()
 * bytes and be aligned for any type. */
void request_copy(struct wire_request *ret_request, const struct wire_request *r, char *data);
/* Whether the cell could accept the names and sizes: LOCKD_OK, LOCKD_E_BAD_NAME,
 * LOCKD_E_TOO_LARGE or LOCKD_E_NO_MEMORY. */
enum lockd_rc request_check(const struct wire_request *r);
enum lockd_rc check_name(const char *name);
bool content_fits(size_t size);

/* ----------------------------------------------------------------- reply.c */

/* The result code for an error on the wire. */
enum lockd_rc error_rc(enum wire_error error);
/* Whether the error is the result of an ordinary call, whatever became of earlier attempts. */
bool error_is_outcome(enum wire_error error);
/* Gives the program the cell's reason for refusing the last attempt. */
void call_explain_refusal(struct call *c, struct bytes message);
/* Whether the replica refused the request because it isn't the master. */
bool error_is_not_master(enum wire_error error);
/* Whether the reply shows an older state than an earlier one.  The read must then be repeated,
 * or the program would see the state go backwards. */
bool call_is_behind(const struct call *c, const struct wire_reply *reply);
/* Treats the reply as the call's outcome. */
void call_fail(struct call *c, uint64_t now_ms, enum lockd_rc rc,
               const struct wire_reply *reply);
void call_answered(struct call *c, uint64_t now_ms, const struct wire_reply *reply);
void call_reply_malformed(struct call *c, uint64_t now_ms, const char *detail);

#endif
