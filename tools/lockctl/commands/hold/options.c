/* SPDX-License-Identifier: Apache-2.0
 *
 * options.c -- the command line of lock and elect, and the options that open shares.
 *
 * A message names the option and what it takes, but doesn't repeat its argument, which may be a
 * secret that was meant for a different option.
 */
#include "tools/lockctl/commands/hold/hold.h"

#include <limits.h>
#include <string.h>

enum {
    LEASE_MS_MIN = 1000,
    LEASE_MS_MAX = 60000,
    LEASE_MS_DEFAULT = 12000,
    STATUS_MAX = 255,
};

void hold_init(struct hold *h, struct lockctl *ctl, const struct hold_kind *kind, void *context)
{
    *h = (struct hold){.ctl = ctl,
                       .kind = kind,
                       .context = context,
                       .shell = {"sh", "-c"},
                       .wait_ms = LOCKD_FOR_EVER,
                       .refused_status = EXIT_AGAIN,
                       .lease_ms = LEASE_MS_DEFAULT,
                       .max_ms = UINT64_MAX,
                       .lock_options = {.size = sizeof h->lock_options,
                                        .mode = LOCKD_EXCLUSIVE,
                                        .create = true},
                       .phase = HOLD_OPENING,
                       .max_end_ms = UINT64_MAX,
                       .resume_ms = UINT64_MAX,
                       .report_running_at_ms = UINT64_MAX};
}

/* -------------------------------------------------------------------- options */

static bool check_wait(const struct hold *h)
{
    if (h->try_given && h->timeout_given) {
        usage_error(h->ctl, "--try and --timeout are mutually exclusive");
        return false;
    }
    return true;
}

static bool take_try(const struct option_input *in)
{
    struct hold *h = in->target;
    h->try_given = true;
    h->wait_ms = 0;
    return check_wait(h);
}

static bool take_wait(const struct option_input *in)
{
    struct hold *h = in->target;
    uint64_t ms = 0;
    const bool valid = take_duration(in, &ms);
    h->timeout_given = true;
    h->wait_ms = (int)ms;
    return valid && check_wait(h);
}

static bool take_shell_line(const struct option_input *in)
{
    struct hold *h = in->target;
    h->shell[2] = optarg; /* Unlike `in->argument`, it isn't const, as execvp() requires. */
    h->command = h->shell;
    return true;
}

const struct option_row hold_queue_options[] = {
    {"ephemeral", SETS_FLAG(struct hold, lock_options.ephemeral), .rank = 1,
     .help = "if the file is missing, create one that is deleted when its last holder, waiter and "
             "lock-delay are gone; use it for a lock per order, user or job"},
    {"parents", .letters = "p", SETS_FLAG(struct hold, lock_options.parents), .rank = 1,
     .help = "also create the missing directories above the file, in the same step"},
    {"try", .take = take_try, .help = "don't wait: exit 75 if the lock isn't free"},
    {"timeout", .letters = "w", .argument = "D", .take = take_wait, .excludes = {"--try"},
     .help = "wait at most D for the lock, then exit 75"},
    {"conflict-exit-code", .letters = "E", .argument = "N",
     SETS_NUMBER(struct hold, refused_status), .max = STATUS_MAX,
     .expects = "an exit status from 0 to 255",
     .help = "exit with N (0 to 255) instead of 75 if the lock isn't acquired, to distinguish "
             "that from a CMD that exits 75"},
    {"quiet", SETS_FLAG(struct hold, quiet),
     .help = "don't report the wait, or that the lock wasn't acquired; other errors are still "
             "reported"},
    {.letters = "c", .argument = "LINE", .take = take_shell_line,
     .help = "run LINE with sh(1) instead of CMD"},
    {"max-hold", .argument = "D", SETS_DURATION(struct hold, max_ms), .min = 1,
     .expects = "a duration such as 30s or 2h",
     .help = "after holding the lock for D, stop CMD and all its processes (SIGTERM, then "
             "SIGKILL 10 s later), release the lock, and exit 124"},
    {"lock-delay", .argument = "D", SETS_DURATION(struct hold, lock_options.delay_ms),
     .max = HOLD_DELAY_MS_MAX, .expects = "a duration from 0 to 60s",
     .help = "if the session expires, keep the lock closed for another D, 0 to 60s (default "
             "0), so that this host's last writes arrive before the next holder's; use it if "
             "the resource can't check tokens"},
    OPTIONS_END};

const struct option_row hold_session_options[] = {
    {"lease", .argument = "D", SETS_DURATION(struct hold, lease_ms), .min = LEASE_MS_MIN,
     .max = LEASE_MS_MAX, .expects = "a duration from 1s to 60s",
     .help = "how soon the session expires after this host dies or is cut off, 1s to 60s "
             "(default 12s); CMD is stopped 3 s earlier, or after three quarters of a lease "
             "shorter than 12s"},
    {"leave-running", SETS_FLAG(struct hold, leave_running), .rank = 1,
     .help = "release when CMD itself ends, and leave its processes running; for a CMD that "
             "starts a daemon, or leaves one behind as gpg(1) does"},
    {"while-pid", .argument = "PID", SETS_NUMBER(struct hold, while_pid), .min = 1,
     .max = INT_MAX, .expects = "a process id, such as $$",
     .help = "also release when the process PID ends, and send SIGTERM to CMD; a script that "
             "holds without a CMD passes $$"},
    OPTIONS_END};

/* ---------------------------------------------------------------- command line */

/* Parses options up to the next operand.  Returns 1 if -- has ended them, and otherwise 0.
 * Returns -1, with a message, if they are invalid. */
static int take_options(struct hold *h, int argc, char **argv)
{
    const int first = optind > 0 ? optind : 1;
    if (!parse_options(h->ctl, argc, argv, h)) {
        return -1;
    }
    return optind > first && strcmp(argv[optind - 1], "--") == 0;
}

/* Sets the command to the rest of the command line. */
static bool take_command(struct hold *h, char **rest, bool after_dashes)
{
    if (*rest == NULL && after_dashes) {
        usage_error(h->ctl, "no CMD follows --");
        return false;
    }
    if (*rest != NULL && h->command != NULL) {
        usage_error(h->ctl, "CMD and -c are mutually exclusive");
        return false;
    }
    h->command = *rest != NULL ? rest : h->command;
    return true;
}

bool hold_arguments(struct hold *h, int argc, char **argv, const char **ret_value)
{
    if (take_options(h, argc, argv) < 0) {
        return false;
    }
    if (optind == argc) {
        usage_error(h->ctl, "missing NAME");
        return false;
    }
    const char *name = argv[optind];
    if (ret_value != NULL) {
        *ret_value = ++optind < argc && strcmp(argv[optind], "--") != 0 ? argv[optind] : NULL;
        if (*ret_value == NULL) {
            usage_error(h->ctl, "missing VALUE, which observers receive while you lead");
            return false;
        }
        if (!check_value(h->ctl, *ret_value)) {
            return false;
        }
    }
    argc -= optind;
    argv += optind;
    optind = 0; /* Restarts getopt, which skips the first word. */
    const int after_dashes = take_options(h, argc, argv);
    if (after_dashes < 0 || !take_command(h, argv + optind, after_dashes == 1)) {
        return false;
    }
    if (ret_value != NULL && argv[0][0] == '-' && argv[0][1] != 0 && optind < argc &&
        after_dashes == 0) {
        usage_error(h->ctl, "VALUE must come right after NAME; if it begins with -, CMD needs --");
        return false;
    }
    h->name = full_name(h->ctl, name);
    return h->name != NULL;
}
