/* SPDX-License-Identifier: Apache-2.0
 *
 * lock.c -- lockctl lock, and lockctl check, which verifies a sequencer.
 *
 * lock can hold several locks at the same time.  It acquires them in the order of their names,
 * so two such commands can't deadlock.
 */
#include "tools/lockctl/os/clock.h"
#include "paxos/base/min_max.h"
#include "tools/lockctl/hold/hold.h"

#include <getopt.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* --------------------------------------------------------------------- lock */

enum {
    ALSO_MAX = 64,
    DELAY_MS_MAX = 60000,
    PLACES_MAX = 10000,
    OPTION_ALSO = OPTION_OF_KIND,
    OPTION_MIN_HOLD,
};

struct locked {
    char *name; /* In full; malloc'ed, but the first one belongs to the hold. */
    struct lockd_lock *lock;
};

struct locking {
    struct hold hold;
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

static bool take_also(struct locking *l)
{
    if (l->count > ALSO_MAX) {
        usage_error(l->hold.ctl, "--also can be given %d times at most", ALSO_MAX);
        return false;
    }
    l->locks[l->count].name = full_name(l->hold.ctl, optarg);
    return l->locks[l->count++].name != NULL;
}

/* `flock -n` doesn't wait, so this may be followed by NAME. */
static bool take_holders(struct hold *h)
{
    int places = 0;
    const bool ok = hold_integer(h,
                                 "-n takes how many may hold the lock, from 1 to 10000; --try "
                                 "doesn't wait for it",
                                 /* min= */ 1, PLACES_MAX, &places);
    h->lock_options.places = (uint64_t)places;
    return ok;
}

static bool take_lock_option(struct hold *h, int option)
{
    struct locking *l = h->context;
    switch (option) {
    case 's':
    case 'x':
        h->lock_options.mode = option == 's' ? LOCKD_SHARED : LOCKD_EXCLUSIVE;
        l->mode_given = true;
        return true;
    case 'n':
        return take_holders(h);
    case OPTION_ALSO:
        return take_also(h->context);
    case OPTION_MIN_HOLD:
        return hold_duration(h, "--min-hold", "such as 30s or 2h", /* min_ms= */ 0, INT_MAX,
                             &h->min_ms);
    default:
        return hold_option(h, option);
    }
}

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
            usage_error(h->ctl, "the lock %s is given twice", l->order[i]->name);
            return false;
        }
    }
    if (h->lock_options.places > 0 && l->mode_given) {
        usage_error(h->ctl, "-n and the modes -s and -x exclude each other");
        return false;
    }
    h->lock_options.mode = h->lock_options.places > 0 ? 0 : h->lock_options.mode;
    if (h->min_ms > h->max_ms) {
        usage_error(h->ctl, "--min-hold is longer than --max-hold");
        return false;
    }
    /* If this process is killed before the end of --min-hold, the lock-delay has to do. */
    const uint64_t delay_ms = min_of(h->min_ms, DELAY_MS_MAX);
    if (h->lock_options.delay_ms < delay_ms) {
        h->lock_options.delay_ms = (uint32_t)delay_ms;
    }
    return true;
}

enum exit_code cmd_lock(struct lockctl *ctl, int argc, char **argv)
{
    static const struct hold_kind kind = {.what = "the lock",
                                          .queues = true,
                                          .acquire = acquire_next,
                                          .export = export_locks,
                                          .print = print_locks,
                                          .forget = forget_locks};
    static const struct option options[] = {
        {"shared", no_argument, NULL, 's'},
        {"also", required_argument, NULL, OPTION_ALSO},
        {"min-hold", required_argument, NULL, OPTION_MIN_HOLD},
        HOLD_OPTION_TRY,
        HOLD_OPTION_TIMEOUT,
        HOLD_OPTION_STATUS,
        HOLD_OPTION_QUIET,
        HOLD_OPTION_LEASE,
        HOLD_OPTION_DELAY,
        HOLD_OPTION_MAX_HOLD,
        HOLD_OPTION_WHILE_PID,
        OPTIONS_LATER,
        HOLD_OPTION_LEAVE_RUNNING,
        {"holders", required_argument, NULL, 'n'},
        OPTIONS_END};
    static const struct hold_syntax syntax = {
        .letters = "+sx" HOLD_LETTERS, .options = options, .take_option = take_lock_option};
    struct locking l = {.count = 1};
    enum exit_code code = EXIT_USAGE;
    hold_init(&l.hold, ctl, &kind, &l);
    if (hold_arguments(&l.hold, argc, argv, &syntax, /* ret_value= */ NULL)) {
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

/* -------------------------------------------------------------------- check */

enum exit_code cmd_check(struct lockctl *ctl, int argc, char **argv)
{
    take_no_options(ctl, argc, argv);
    if (argc - optind != 1) {
        return usage_error(ctl, "one SEQUENCER is expected");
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
