/* SPDX-License-Identifier: Apache-2.0
 *
 * hold.h -- holds a lock, a leadership or an open node while the user's command runs.
 *
 * A `struct hold_kind` has what differs between these three: how to acquire it, and what to
 * print.  The session, the command, the signals and the lease are the same.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_HOLD_HOLD_H
#define TOOLS_LOCKCTL_COMMANDS_HOLD_HOLD_H

#include "tools/lockctl/commands/hold/front.h"
#include "tools/lockctl/commands/hold/job.h"
#include "tools/lockctl/cli/options.h"
#include "tools/lockctl/client/loop.h"
#include "tools/lockctl/commands/hold/owner.h"

struct hold;
struct option;

struct hold_kind {
    const char *what; /* For messages, such as "the lock". */
    bool queues;      /* Sessions may have to wait in a queue for it. */
    /* Starts to acquire it in the open session, with `wait_ms` as the timeout.  If this returns
     * LOCKD_OK, its callback must be hold_on_lock(), or call hold_acquired() or
     * hold_not_acquired(). */
    enum lockd_rc (*acquire)(struct hold *h, int wait_ms);
    /* Sets the command's environment variables, besides LOCKD_NAME and LOCKD_SESSION. */
    void (*export)(const struct hold *h);
    /* Prints to standard output that it is held, if there is no command. */
    void (*print)(const struct hold *h);
    /* Frees the lock that wasn't acquired, and with `all` those before it, so that `acquire`
     * can request them again.  NULL: that is only `lock` of the hold. */
    void (*forget)(struct hold *h, bool all);
};

enum hold_phase {
    HOLD_OPENING, /* The session is not open yet. */
    HOLD_WAITING, /* The lock, leadership or node is not acquired yet. */
    HOLD_HELD,    /* It is held, and no command runs, or not yet. */
    HOLD_RUNNING,
    HOLD_STOPPING, /* The command got SIGTERM, because the lease ends. */
    HOLD_KEEPING,  /* lockctl has returned; it is held until --min-hold is over. */
    HOLD_CLOSING,  /* The session is being closed, which releases what it holds. */
    HOLD_OVER,
};

struct hold {
    struct lockctl *ctl;
    const struct hold_kind *kind;
    void *context;       /* For the functions of `kind`. */
    char *name;          /* In full; malloc'ed. */
    const char *awaited; /* The lock that it waits for, if that isn't `name`; else NULL. */
    char **command;      /* NULL: none. */
    char *shell[4];      /* The command of -c. */
    bool try_given, timeout_given;
    bool quiet; /* Print nothing about a wait and its end. */
    int wait_ms;
    int refused_status; /* The exit status if it isn't acquired. */
    uint32_t lease_ms;
    uint64_t min_ms, max_ms; /* How long to hold it; 0, UINT64_MAX: no such limit. */
    struct lockd_lock_options lock_options;
    bool leave_running; /* Don't wait for processes that the command leaves running. */
    pid_t while_pid;    /* Release it when this process has ended; 0: none. */

    struct lockd_session *session;
    struct lockd_lock *lock;     /* A lock or a leadership; else NULL. */
    struct lockd_handle *handle; /* An open node; else NULL. */

    /* Private to hold.c, client.c, messages.c, options.c and wait.c, but kinds may read `phase`. */
    enum hold_phase phase;
    int exit_code; /* From HOLD_CLOSING on. */
    bool was_held;
    bool warned;               /* The user was warned that no KeepAlive is answered. */
    uint32_t stop_ms, kill_ms; /* How long before the lease's end SIGTERM and SIGKILL come. */
    uint64_t began_ms;
    uint64_t turn_ms;    /* When the last wait ended. */
    uint64_t stopped_ms; /* How long lockctl itself was stopped lately; 0: it was not. */
    uint64_t min_end_ms, max_end_ms; /* When --min-hold and --max-hold are over. */
    struct loop loop;
    struct owner_watch owner;
    struct front front;
    bool told_to_end; /* This process itself got SIGTERM or SIGHUP, not only the front. */
    struct command_job job;
    int command_status;
    bool passed_stop;              /* The command got SIGTSTP, and no SIGCONT since. */
    bool command_ended;            /* Other processes of the job may be left. */
    bool max_reached;              /* The command was stopped because of --max-hold. */
    uint64_t report_running_at_ms; /* When to print which processes still run. */
    /* The wait, for wait.c: */
    bool tried_again;    /* After the timeout, to find the reason. */
    uint64_t closed_ms;  /* For how long the lock stays closed, at the last answer. */
    uint64_t look_at_ms; /* When to look what it waits for. */
    /* What is still to be explained: that the global --timeout doesn't limit the wait, and what
     * it waits for. */
    bool limit_misplaced, explains;
    uint64_t waiting_ms; /* When the wait began. */
    bool granted;        /* But too little of the lease is left to rely on it. */
    bool unanswered;     /* The cell never answered the last request. */
    bool interrupted;    /* The wait has lost a session, or its place in the queue. */
    uint64_t resume_ms;  /* When to request it again; UINT64_MAX: a call is under way. */
};

void hold_init(struct hold *h, struct lockctl *ctl, const struct hold_kind *kind,
               void *context);

/* ------------------------------------------------------------- options.c */

enum { HOLD_DELAY_MS_MAX = 60000 }; /* The longest lock-delay. */

/* Options for a `struct hold`.  Those of the queue are for lock and elect; those of the session
 * are for open as well. */
extern const struct option_row hold_queue_options[], hold_session_options[];

/* Parses [OPTION]... NAME [VALUE] [OPTION]... [--] [CMD ARG...], and sets the name and the
 * command.  `ret_value` is NULL if the syntax has no VALUE, which may begin with a hyphen.
 * Returns false after printing why the command line is refused. */
bool hold_arguments(struct hold *h, int argc, char **argv, const char **ret_value);

/* -------------------------------------------------------------- client.c */

/* Makes another client for this process, whose label mentions --min-hold.  Exits if it can't.
 */
void hold_connect_again(struct hold *h);

/* --------------------------------------------------------------------- hold.c */

/* Acquires it, holds it while the command runs, or without one until a signal, and releases it.
 * Frees the name, the session and what it held. */
enum exit_code hold_run(struct hold *h);

/* Opens a session, in place of one that has ended. */
enum lockd_rc hold_open_session(struct hold *h, int timeout_ms);

/* Whether the last request got no answer, or the client is failing to reach a master. */
bool hold_lacks_master(const struct hold *h);

/* Closes the session, which releases all that it holds or waits for.  lockctl then exits. */
void hold_release(struct hold *h, int exit_code);

/* For how long it is certainly still held. */
uint64_t hold_valid_ms(const struct hold *h);

/* ---------------------------------------------------------------- wait.c */

/* The session is being opened.  On a terminal, hold_explain() then reports a long search. */
void hold_look_for_master(struct hold *h);
/* The session is open: acquires it. */
void hold_wait(struct hold *h);
/* A session after the first could not be opened.  False: that is an error to report. */
bool hold_not_reopened(struct hold *h, enum lockd_rc rc);
/* Continues a wait that has lost its session, or was granted while the lease was running out,
 * if that is due; hold_resume_in_ms() returns how soon it is. */
void hold_resume(struct hold *h);
uint64_t hold_resume_in_ms(const struct hold *h);
/* What is left of --timeout, for `kind->acquire`. */
int hold_wait_left_ms(const struct hold *h);

/* For `kind->acquire`: it is held now. */
void hold_acquired(struct hold *h);
/* For `kind->acquire`: it was not acquired, and lockctl must exit with `exit_code`. */
void hold_not_acquired(struct hold *h, int exit_code);
/* For `kind->acquire`: the request could not begin. */
void hold_not_requested(struct hold *h, enum lockd_rc rc);
/* The callback for a lock or a leadership, which calls one of the two. */
void hold_on_lock(void *context, const struct lockd_answer *answer);

/* Prints what it waits for, if that is due; hold_explain_in_ms() returns how soon it is. */
void hold_explain(struct hold *h);
uint64_t hold_explain_in_ms(const struct hold *h);

/* ------------------------------------------------------------ messages.c */

/* `kind->export` and `kind->print` for kinds that have a lock: its token and sequencer. */
void hold_export_lock(const struct hold *h);
void hold_print_lock(const struct hold *h);
/* The same output for any lock of the session. */
void hold_print_one(const struct hold *h, const char *name, const struct lockd_lock *lock);

/* Call it after all processes got a signal to end.  Prints which of them lockctl can't signal
 * and, after a while, which still run. */
void hold_report_signalled(struct hold *h);
/* Makes hold_report() print after a while which processes still run, if any. */
void hold_report_running_later(struct hold *h);

/* Prints which processes still run, if that is due; hold_report_in_ms() returns how soon it
 * is. */
void hold_report(struct hold *h);
uint64_t hold_report_in_ms(const struct hold *h);

#endif
