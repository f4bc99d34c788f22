/* SPDX-License-Identifier: Apache-2.0
 *
 * lockctl.h -- what all folders of lockctl share.
 *
 *     cli/        main(), the list of subcommands, the option parser, help and completion
 *     commands/   the subcommands, each in a file or folder of its name, except for these:
 *       read.c      get, stat
 *       member.c    member, transfer
 *       hold/       lock, elect and open, which hold something while a command runs; check, observe
 *       locks/      locks, history
 *       tree/       ls, rm, get -r, export and import, which work on whole directories
 *       write/      put, create, mkdir, cp, mv, txn
 *     client/     sends requests to the cell, and waits for the answers
 *     output/     prints results and errors, as text or JSON
 *     os/         child processes, new files, the clock
 */
#ifndef TOOLS_LOCKCTL_LOCKCTL_H
#define TOOLS_LOCKCTL_LOCKCTL_H

#include "libclient/lockd.h"

#include <stdarg.h>
#include <stdio.h>

/* Exit codes, the same for every subcommand; lockctl(1) lists them. */
enum exit_code {
    EXIT_DONE = 0,
    EXIT_OTHER = 1,
    EXIT_USAGE = 64,       /* Also: a bad name, or content that is too large. */
    EXIT_CONFLICT = 65,    /* Conflict, locked, exists, not empty, wrong kind, stale. */
    EXIT_NO_NODE = 66,     /* Also: no such ACL. */
    EXIT_UNAVAILABLE = 69, /* No master was reached; certainly not executed. */
    EXIT_UNKNOWN = 73,     /* A write may or may not have been executed. */
    EXIT_MAYBE_OLD = 74,   /* The backup is written, but may lack the newest writes. */
    EXIT_AGAIN = 75,       /* Overloaded, not acquired in time, or no state new enough. */
    EXIT_DENIED = 77,
    EXIT_LOST = 79, /* The session or the lock was lost, or a token is not valid. */
    EXIT_ELSE = 80, /* A transaction's conditions did not hold, so its `else` was executed. */
};

enum output { OUTPUT_SIMPLE, OUTPUT_JSON, OUTPUT_TABLE };

enum {
    LOGGED_MAX = 16,
    TXN_MAX = 128, /* Conditions and operations of a transaction. */
};

#define DEFAULT_ENDPOINTS "127.0.0.1:7400"

struct lockctl {
    struct lockd_client *client;
    enum output output;
    const char *endpoints;
    /* NULL: none; see struct lockd_client_options. */
    const char *ca, *cert, *key, *tls_name, *credential;
    bool only_given;     /* Connect to no address that a cell reports. */
    const char *label;   /* Of its sessions; NULL: the default. */
    uint64_t timeout_ms; /* For each request to the cell. */
    bool timeout_given;  /* On the command line, before the subcommand. */
    const char *if_held; /* The sequencer on which writes depend; NULL: none. */
    char *found_held;    /* The same, if --if-lock found it by the lock's name. */
    struct lockd_session *session; /* See once.h; NULL: none yet. */
    bool verbose;
    bool holds;               /* It holds a lock or an open node, so no message may block. */
    char *logged[LOGGED_MAX]; /* The last debug messages, to print each only once; malloc'ed. */
    size_t logged_next;
    const struct command *command; /* The subcommand that runs; NULL before it is known. */
    const struct form *verb;       /* The form that run_verb() has chosen, or NULL. */
    uint32_t given_options;        /* Bit i is set if the subcommand's option i was given. */
    bool has_new_options;          /* Given after the client was made. */
    bool is_offline;               /* An option has made the client unnecessary. */
};

/* The name of the subcommand that runs, or "" before that is known. */
const char *command_name(const struct lockctl *ctl);

/* Whether the running command has an option of this name, which the user hasn't given. */
bool has_unused_option(const struct lockctl *ctl, const char *name);

/* How every client of lockctl connects.  The result borrows from `ctl`. */
struct lockd_client_options client_options(const struct lockctl *ctl);

/* Makes the client of the subcommand, with the options so far, unless it has one with the same.
 * Exits with a message if that fails. */
void connect_client(struct lockctl *ctl);

/* ---------------------------------------------------------------- arguments */

/* Prints what is wrong with the command line, and returns EXIT_USAGE. */
__attribute__((format(printf, 2, 3))) enum exit_code usage_error(const struct lockctl *ctl,
                                                                 const char *format, ...);

/* A number with the unit ms, s, m, h or d; without one it means seconds.  At most INT_MAX ms.
 */
bool parse_duration(const char *text, uint64_t *ret_ms);
/* A decimal number below 2^53. */
bool parse_number(const char *text, uint64_t *ret_number);

/* The same, with d for days and up to ten years. */
bool parse_long_duration(const char *text, uint64_t *ret_ms);
/* A number of bytes, or of units such as K, MiB or " gb", which are powers of 1024. */
bool parse_size(const char *text, uint64_t *ret_size);

/* -------------------------------------------------------------------- names */

/* The full name for a NAME of the command line.  One without a leading / is below /ls/local/;
 * NULL stands for /ls/local itself.  malloc'ed; NULL: refused with a message. */
char *full_name(const struct lockctl *ctl, const char *text);

/* The same for a node that is created.  If the cell adds a number to the name, the last part
 * may be empty, so a slash at the end stays. */
char *full_new_name(const struct lockctl *ctl, const char *text, bool sequential);

/* The full name for the only argument after the options.  malloc'ed; NULL: refused with a
 * message. */
char *take_name(const struct lockctl *ctl, int argc, char **argv);

/* The full names for all arguments after the options, followed by NULL.  NULL: there is none, or
 * one is refused, with a message. */
char **take_full_names(const struct lockctl *ctl, int argc, char **argv);
void free_names(char **names);

/* For a command with several names: keeps the first failure in `*code`.  Returns false if the
 * other names would fail like this one, whose outcome is `outcome`. */
bool take_exit_code(enum exit_code *code, enum exit_code outcome);

/* Parses NAME [VALUE] [-- CMD ARG...] after the options.  `ret_name` is the full name,
 * malloc'ed.  The other two are NULL if they are missing on the command line.  False: refused
 * with a message. */
bool take_arguments(const struct lockctl *ctl, int argc, char **argv, char **ret_name,
                    char **ret_value, char ***ret_command);

/* The content that a VALUE stands for: itself, a file or standard input, as `lockctl put
 * --help` describes it.  malloc'ed; NULL: refused with a message. */
char *read_value(const struct lockctl *ctl, const char *value, size_t *ret_size);

/* ------------------------------------------------------------------- output */

/* Prints part of a message to standard error.  Escapes control characters, which a terminal
 * might interpret. */
__attribute__((format(printf, 1, 0))) void put_message(const char *format, va_list arguments);

/* Prints "lockctl: SUBCOMMAND NAME: " and a message to standard error.  `name` may be NULL. */
__attribute__((format(printf, 3, 4))) void
print_error(const struct lockctl *ctl, const char *name, const char *format, ...);

/* The same, but only with --verbose. */
__attribute__((format(printf, 3, 4))) void
print_verbose(const struct lockctl *ctl, const char *name, const char *format, ...);
/* The client's log callback; `context` is the struct lockctl.  The messages tell how the client
 * finds the master, or why it can't. */
void print_log(void *context, enum lockd_severity severity, const char *text);
void forget_log(struct lockctl *ctl);

/* Prints why a call failed and what to do about it, and returns the exit code.  `name` and
 * `answer` may be NULL.  `creates`: the call creates the node, so LOCKD_E_NO_NODE means that
 * its directory is missing. */
enum exit_code report_failure(const struct lockctl *ctl, const char *name, enum lockd_rc rc,
                              const struct lockd_answer *answer, bool creates);

/* Prints that no master has answered, why, and what to do.  `trouble` is the client's reason.
 * `refused`: all endpoints have refused the client, so that reason includes the next step. */
enum exit_code report_no_master(const struct lockctl *ctl, const char *name, const char *trouble,
                                bool refused);

/* These return the end of a message, which begins with "; ", or "" if they have no advice.
 * endpoint_advice() returns `advice`, unless that is "" and the user has given no endpoints.
 * identity_advice() is for a replica that hasn't accepted any principal for this client. */
const char *endpoint_advice(const struct lockctl *ctl, const char *advice);
const char *identity_advice(const struct lockctl *ctl);

/* The result to report for the opening of a session.  If its outcome is unknown, the user's own
 * request was not sent yet, so that certainly had no effect. */
static inline enum lockd_rc opening_result(enum lockd_rc rc)
{
    return rc == LOCKD_E_UNKNOWN ? LOCKD_E_UNAVAILABLE : rc;
}

/* Formats a Unix time, as "2001-02-03T04:05:06Z". */
void time_text(uint64_t unix_ms, char ret_text[32]);

/* The header of a table of nodes, and a row. */
void print_row_header(void);
void print_row(const struct lockd_stat *stat, const char *name);
/* The row of a node that the client may not read. */
void print_denied_row(enum lockd_kind kind, const char *name);

/* How long the file of this stat has left if it isn't written again. */
uint64_t ttl_left_ms(const struct lockd_answer *answer);

/* All metadata of a node, one line each. */
void print_stat(const struct lockd_answer *answer, const char *name);
/* "7 of 100 nodes, 12 of 4096 bytes" */
void print_quota(const struct lockd_quota *quota);

/* Prints a node's generation and revision after a change, for use in later subcommands. */
void print_change(const struct lockctl *ctl, const struct lockd_answer *answer,
                  const char *name);

/* Prints what a transaction has done. */
void print_results(const struct lockctl *ctl, const struct lockd_txn *txn,
                   const struct lockd_answer *answer);
/* As report_failure(), for a transaction.  Names the node that has refused it. */
enum exit_code report_refused(const struct lockctl *ctl, const struct lockd_txn *txn,
                              enum lockd_rc rc, const struct lockd_answer *answer);

/* Prints bytes on one line, with the backslash and non-printable ones escaped as in C. */
void print_escaped(const char *bytes, size_t size);

/* Ends a line about a cell's size with its number of znodes, if it has any. */
void end_with_znodes(uint64_t znodes);

/* Prints a word so that a shell reads it unchanged. */
void put_shell_word(FILE *file, const char *word);

/* With --verbose, prints what a waiting session waits for: the holders of the lock, a
 * lock-delay, or earlier waiters. */
void explain_wait(const struct lockctl *ctl, const struct lockd_claims *claims,
                  const char *session);

/* ------------------------------------------------------------------- JSON */

/* The protocol's names, such as "file", "exclusive", "linearizable" and "created". */
const char *kind_text(enum lockd_kind kind);
const char *mode_text(enum lockd_mode mode);
const char *level_text(enum lockd_level level);
const char *change_text(enum lockd_change change);

/* Prints an answer as one object on one line.  It has the members that docs/reference/protocol/
 * lists for the `result` of that method. */
enum result {
    RESULT_CONTENT,
    RESULT_STAT,
    RESULT_ACL,
    RESULT_PUT,
    RESULT_CREATE,
    RESULT_DELETE,
    RESULT_SET_ACL,
};
void print_json_result(const struct lockd_answer *answer, enum result result);
/* The same with the member `name`, unless that is NULL. */
void print_json_named(const struct lockd_answer *answer, enum result result, const char *name);

/* A limit and how much of it is used.  `cell` "": left out.  `more`: other cells of the group
 * may have quotas that aren't listed. */
void print_json_quota(const struct lockd_quota *quota, const char *cell, bool more);

/* The result of node.txn. */
void print_json_results(const struct lockd_answer *answer);

/* One of repeated reads of a file: `error` or, if that is NULL, the content.  The object also
 * has when the read began (Unix time), how long it took, and whether the cache answered. */
void print_json_read(const struct lockd_answer *answer, const char *error, uint64_t asked_us,
                     uint64_t took_us);

/* Who is on an access list. */
struct acl_lists;
void print_json_acl_lists(const struct acl_lists *lists);

/* One object per line, so that a program can process a long list as it arrives. */
void print_json_entry(const struct lockd_entry *entry);
void print_json_claims(const struct lockd_claims *claims);

/* A lock that was just acquired. */
void print_json_lock(const struct lockd_lock *lock, const char *session);

/* A node that was just opened. */
void print_json_handle(const struct lockd_handle *handle, const char *session, bool created);

void print_json_check(const char *sequencer, bool valid);
void print_json_leader(const char *name, const struct lockd_leader *leader);

/* An event as one line without its newline; malloc'ed.  NULL: out of memory.  `content` and
 * `old`: the watch asked for the new or the old content, so the object has it or notes that the
 * cell omitted it. */
char *json_event(const struct lockd_event *event, bool content, bool old);

/* A past change.  `end` is the release of a lock that was granted, or NULL, and `label` that of
 * the session or NULL. */
void print_json_past(const struct lockd_event *event, const struct lockd_event *end,
                     uint64_t waited_ms, const char *label);
/* Older changes, up to revision `floor`, are gone.  `begins_ms`: Unix time; 0: not known. */
void print_json_past_begin(uint64_t floor, uint64_t begins_ms);

bool is_utf8(const char *bytes, size_t size);
/* UTF-8 without control characters other than tab, CR and LF. */
bool is_text(const char *bytes, size_t size);

#endif
