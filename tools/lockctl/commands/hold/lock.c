/* SPDX-License-Identifier: Apache-2.0
 *
 * lock.c -- lockctl lock, and lockctl check, which verifies a sequencer.
 *
 * lock can hold several locks at the same time.  It acquires them in the order of their names,
 * so two such commands can't deadlock.
 */
#include "paxos/base/min_max.h"
#include "tools/lockctl/cli/commands.h"
#include "tools/lockctl/commands/hold/hold.h"
#include "tools/lockctl/os/clock.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* --------------------------------------------------------------------- lock */

enum {
    ALSO_MAX = 64,
    PLACES_MAX = 10000,
};

struct locked {
    char *name; /* In full; malloc'ed, but the first one belongs to the hold. */
    struct lockd_lock *lock;
};

struct locking {
    struct hold hold; /* First, for the shared options. */
    struct locked locks[1 + ALSO_MAX];  /* NAME, then those of --also. */
    struct locked *order[1 + ALSO_MAX]; /* In which they are acquired. */
    size_t count;
    size_t held;
    bool mode_given;
};

/* The part of a full name that is the same for /ls/local/ and for the cell's own name. */
static const char *name_in_cell(const struct locked *l)
{
    const char *slash = strchr(l->name + strlen("/ls/"), '/');
    return slash != NULL ? slash : "/";
}

static int compare(const void *a, const void *b)
{
    return strcmp(name_in_cell(*(struct locked *const *)a),
                  name_in_cell(*(struct locked *const *)b));
}

static void on_lock(void *context, const struct lockd_answer *answer);

static enum lockd_rc acquire_next(struct hold *h, int wait_ms)
{
    struct locking *l = h->context;
    struct locked *next = l->order[l->held];
    h->awaited = next->name;
    return lockd_acquire_async(h->session, next->name, &h->lock_options, wait_ms, on_lock, h,
                               &next->lock);
}

static void on_lock(void *context, const struct lockd_answer *answer)
{
    struct hold *h = context;
    struct locking *l = h->context;
    if (answer->rc == LOCKD_OK && ++l->held < l->count && h->phase == HOLD_WAITING) {
        const enum lockd_rc rc = acquire_next(h, hold_wait_left_ms(h));
        if (rc != LOCKD_OK) {
            hold_not_requested(h, rc);
        }
        return;
    }
    h->lock = l->locks[0].lock;
    hold_on_lock(h, answer);
}

static void forget_locks(struct hold *h, bool all)
{
    struct locking *l = h->context;
    l->held = all ? 0 : l->held;
    for (size_t i = l->held; i < l->count; i++) {
        lockd_lock_free(l->order[i]->lock);
        l->order[i]->lock = NULL;
    }
}

/* Sets LOCKD_SEQUENCERS to all sequencers, one a line. */
static void export_locks(const struct hold *h)
{
    const struct locking *l = h->context;
    char *text = NULL;
    size_t size = 0;
    FILE *lines = open_memstream(&text, &size);
    hold_export_lock(h);
    for (size_t i = 0; lines != NULL && i < l->count; i++) {
        fprintf(lines, "%s%s", i > 0 ? "\n" : "", lockd_lock_sequencer(l->locks[i].lock));
    }
    if (lines != NULL && fclose(lines) == 0) {
        setenv("LOCKD_SEQUENCERS", text, 1);
    }
    free(text);
}

static void print_locks(const struct hold *h)
{
    const struct locking *l = h->context;
    for (size_t i = 0; i < l->count; i++) {
        hold_print_one(h, l->locks[i].name, l->locks[i].lock);
    }
}

static bool take_also(const struct option_input *in)
{
    struct locking *l = in->target;
    if (l->count > ALSO_MAX) {
        usage_error(l->hold.ctl, "--also can be given at most %d times", ALSO_MAX);
        return false;
    }
    l->locks[l->count].name = full_name(l->hold.ctl, in->argument);
    return l->locks[l->count++].name != NULL;
}

static bool take_mode(const struct option_input *in)
{
    struct locking *l = in->target;
    l->hold.lock_options.mode = in->row->letters[0] == 's' ? LOCKD_SHARED : LOCKD_EXCLUSIVE;
    l->mode_given = true;
    return true;
}

static const struct option_row lock_options[] = {
    {"shared", .letters = "s", .take = take_mode, .help = "acquire a shared lock"},
    {.letters = "x", .take = take_mode, .help = "acquire an exclusive lock (the default)"},
    /* The refusal mentions --try, because `flock -n NAME` means not to wait. */
    {"holders", .letters = "n", .argument = "N", .rank = 1,
     SETS_NUMBER(struct hold, lock_options.places), .min = 1, .max = PLACES_MAX,
     .expects = "the number of holders, from 1 to 10000; use --try to avoid waiting",
     .excludes = {"--shared", "-x"},
     .help = "use the lock as a semaphore that up to N sessions may hold at once, 1 to 10000; "
             "all of them must give the same N, or the exit status is 65"},
    {"also", .argument = "NAME", .take = take_also, .completes = COMPLETE_NODE,
     .help = "hold this lock too; may be given 64 times. The locks are acquired in an order "
             "that avoids deadlocks, and are lost and released together. CMD finds their "
             "sequencers in LOCKD_SEQUENCERS, one per line"},
    {"min-hold", .argument = "D", SETS_DURATION(struct hold, min_ms),
     .expects = "a duration such as 30s or 2h",
     .help = "hold the lock for at least D, even after CMD has ended and lockctl has returned, "
             "so that a quick cron job runs on only one host although the hosts' clocks "
             "differ"},
    {.shared = hold_queue_options},
    {.shared = hold_session_options},
    OPTIONS_END};

/* False: the names or the options don't go together, which a message says. */
static bool prepare(struct locking *l)
{
    struct hold *h = &l->hold;
    l->locks[0].name = h->name;
    for (size_t i = 0; i < l->count; i++) {
        l->order[i] = &l->locks[i];
    }
    qsort(l->order, l->count, sizeof l->order[0], compare);
    for (size_t i = 1; i < l->count; i++) {
        if (compare(&l->order[i - 1], &l->order[i]) == 0) {
            usage_error(h->ctl, "the lock %s was given twice", l->order[i]->name);
            return false;
        }
    }
    if (h->lock_options.places > 0 && l->mode_given) {
        usage_error(h->ctl, "-n can't be combined with -s or -x");
        return false;
    }
    h->lock_options.mode = h->lock_options.places > 0 ? 0 : h->lock_options.mode;
    if (h->min_ms > h->max_ms) {
        usage_error(h->ctl, "--min-hold is longer than --max-hold");
        return false;
    }
    /* If this process is killed before the end of --min-hold, the lock-delay has to do. */
    const uint64_t delay_ms = min_of(h->min_ms, HOLD_DELAY_MS_MAX);
    if (h->lock_options.delay_ms < delay_ms) {
        h->lock_options.delay_ms = (uint32_t)delay_ms;
    }
    return true;
}

static enum exit_code cmd_lock(struct lockctl *ctl, int argc, char **argv)
{
    static const struct hold_kind kind = {.what = "the lock",
                                          .queues = true,
                                          .acquire = acquire_next,
                                          .export = export_locks,
                                          .print = print_locks,
                                          .forget = forget_locks};
    struct locking l = {.count = 1};
    enum exit_code code = EXIT_USAGE;
    hold_init(&l.hold, ctl, &kind, &l);
    if (hold_arguments(&l.hold, argc, argv, /* ret_value= */ NULL)) {
        if (prepare(&l)) {
            code = hold_run(&l.hold);
        } else {
            free(l.hold.name);
        }
    }
    for (size_t i = 1; i < l.count; i++) {
        free(l.locks[i].name);
    }
    return code;
}

const struct command lock_command = {
    .name = "lock",
    .run = cmd_lock,
    .driver = DRIVER_COMMAND,
    .options = lock_options,
    .stops_at_operand = true,
    .forms = {{.operands = "NAME [OPTION]... [[--] CMD ARG...]"}},
    .summary = "Hold a lock while CMD runs, or without CMD until a signal.",
    .text = "Creates the file NAME if it is missing, and waits for the lock indefinitely.\n"
            "CMD is the first word after NAME that isn't an option, and all later words are\n"
            "its arguments. Its environment has LOCKD_NAME, LOCKD_TOKEN, LOCKD_SEQUENCER and\n"
            "LOCKD_SESSION.\n\n"
            "lockctl releases the lock when CMD and all processes that it started have\n"
            "ended. If the cell can't be reached, or lockctl is killed, these processes are\n"
            "stopped before another client can get the lock. Without CMD, lockctl releases\n"
            "the lock on SIGINT, SIGTERM or SIGHUP. A resource should refuse fencing tokens\n"
            "lower than the highest that it has accepted.\n",
    .notes = "With -v, lockctl prints the holders and the waiters ahead of it.\n\n"
             "Exit status: that of CMD, or 128+N if signal N ended it; 126 or 127 if CMD\n"
             "can't be run; 75 not acquired in time; 79 the lock was lost, and CMD was\n"
             "stopped.\n"};

/* -------------------------------------------------------------------- check */

static enum exit_code cmd_check(struct lockctl *ctl, int argc, char **argv)
{
    parse_no_options(ctl, argc, argv);
    if (argc - optind != 1) {
        return usage_error(ctl, "expected one SEQUENCER");
    }
    const char *sequencer = argv[optind];
    bool valid = false;
    const enum lockd_rc rc = lockd_check(ctl->client, sequencer, (int)ctl->timeout_ms, &valid);
    if (rc == LOCKD_E_INVALID) {
        return usage_error(ctl, "a SEQUENCER is NAME:MODE:TOKEN, as lockctl lock prints it");
    }
    if (rc != LOCKD_OK) {
        return report_failure(ctl, /* name= */ NULL, rc, /* answer= */ NULL,
                              /* creates= */ false);
    }
    if (ctl->output == OUTPUT_JSON) {
        print_json_check(sequencer, valid);
    } else {
        printf("%s\n", valid ? "valid" : "not valid");
    }
    return valid ? EXIT_DONE : EXIT_LOST;
}

const struct command check_command = {
    .name = "check",
    .run = cmd_check,
    .driver = DRIVER_THREAD,
    .forms = {{.operands = "SEQUENCER"}},
    .summary = "Check whether a lock is still held as the sequencer states.",
    .notes = "Exit status: 0 valid; 79 not valid.\n"};
