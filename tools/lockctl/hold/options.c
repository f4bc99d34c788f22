/* SPDX-License-Identifier: Apache-2.0
 *
 * options.c -- the command line of lock and elect, and the options that open shares.
 *
 * A message names the option and what it takes, but doesn't repeat its argument, which may be a
 * secret that was meant for another place.
 */
#include "tools/lockctl/hold/hold.h"

#include <assert.h>
#include <getopt.h>
#include <limits.h>
#include <string.h>

enum {
    LEASE_MS_MIN = 1000,
    LEASE_MS_MAX = 60000,
    LEASE_MS_DEFAULT = 12000,
    DELAY_MS_MAX = 60000,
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

bool hold_duration(const struct hold *h, const char *option, const char *range, uint64_t min_ms,
                   uint64_t max_ms, uint64_t *ret_ms)
{
    const bool ok = parse_duration(optarg, ret_ms) && *ret_ms >= min_ms && *ret_ms <= max_ms;
    if (!ok) {
        usage_error(h->ctl, "%s takes a duration %s", option, range);
    }
    return ok;
}

bool hold_integer(const struct hold *h, const char *expected, uint64_t min, uint64_t max,
                  int *ret_number)
{
    uint64_t number;
    const bool ok = parse_number(optarg, &number) && number >= min && number <= max;
    if (ok) {
        *ret_number = (int)number;
    } else {
        usage_error(h->ctl, "%s", expected);
    }
    return ok;
}

static bool take_wait(struct hold *h)
{
    uint64_t ms = 0;
    h->timeout_given = true;
    const bool ok =
        hold_duration(h, "--timeout", "such as 500ms or 10s", /* min_ms= */ 0, INT_MAX, &ms);
    h->wait_ms = (int)ms;
    return ok;
}

static bool take_lease(struct hold *h)
{
    uint64_t ms = 0;
    const bool ok =
        hold_duration(h, "--lease", "from 1s to 60s", LEASE_MS_MIN, LEASE_MS_MAX, &ms);
    h->lease_ms = (uint32_t)ms;
    return ok;
}

static bool take_delay(struct hold *h)
{
    uint64_t ms = 0;
    const bool ok =
        hold_duration(h, "--lock-delay", "from 0 to 60s", /* min_ms= */ 0, DELAY_MS_MAX, &ms);
    h->lock_options.delay_ms = (uint32_t)ms;
    return ok;
}

static bool take(struct hold *h, int option)
{
    switch (option) {
    case OPTION_TRY:
        h->try_given = true;
        h->wait_ms = 0;
        return true;
    case 'w':
        return take_wait(h);
    case 'E':
        return hold_integer(h, "--conflict-exit-code takes an exit status from 0 to 255",
                            /* min= */ 0, STATUS_MAX, &h->refused_status);
    case OPTION_QUIET:
        h->quiet = true;
        return true;
    case 'c':
        h->shell[2] = optarg;
        h->command = h->shell;
        return true;
    case 'n':
        usage_error(h->ctl, "there is no option -n; --try doesn't wait for the lock");
        return false;
    case OPTION_LEASE:
        return take_lease(h);
    case OPTION_DELAY:
        return take_delay(h);
    case OPTION_MAX_HOLD:
        return hold_duration(h, "--max-hold", "such as 30s or 2h", /* min_ms= */ 1, INT_MAX,
                             &h->max_ms);
    case OPTION_LEAVE_RUNNING:
        h->leave_running = true;
        return true;
    case OPTION_WHILE_PID:
        return hold_integer(h, "--while-pid takes the number of a process, such as $$",
                            /* min= */ 1, INT_MAX, &h->while_pid);
    default:
        assert(false);
        return false;
    }
}

bool hold_option(struct hold *h, int option)
{
    if (!take(h, option)) {
        return false;
    }
    if (h->try_given && h->timeout_given) {
        usage_error(h->ctl, "--try and --timeout exclude each other");
        return false;
    }
    return true;
}

/* ---------------------------------------------------------------- command line */

/* Parses options up to the next operand.  Returns whether -- has ended them, or -1 after a
 * refusal with a message. */
static int take_options(struct hold *h, int argc, char **argv, const struct hold_syntax *syntax)
{
    const int first = optind > 0 ? optind : 1;
    int option;
    while ((option = next_option(h->ctl, argc, argv, syntax->letters, syntax->options)) != -1) {
        if (!syntax->take_option(h, option)) {
            return -1;
        }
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
        usage_error(h->ctl, "CMD and -c exclude each other");
        return false;
    }
    h->command = *rest != NULL ? rest : h->command;
    return true;
}

bool hold_arguments(struct hold *h, int argc, char **argv, const struct hold_syntax *syntax,
                    const char **ret_value)
{
    if (take_options(h, argc, argv, syntax) < 0) {
        return false;
    }
    if (optind == argc) {
        usage_error(h->ctl, "no NAME is given");
        return false;
    }
    const char *name = argv[optind];
    if (syntax->has_value) {
        *ret_value = ++optind < argc && strcmp(argv[optind], "--") != 0 ? argv[optind] : NULL;
        if (*ret_value == NULL) {
            usage_error(h->ctl, "no VALUE is given; observers receive it while you lead");
            return false;
        }
        if (!check_value(h->ctl, syntax->options, *ret_value)) {
            return false;
        }
    }
    argc -= optind;
    argv += optind;
    optind = 0; /* Restarts getopt, which skips the first word. */
    const int after_dashes = take_options(h, argc, argv, syntax);
    if (after_dashes < 0 || !take_command(h, argv + optind, after_dashes == 1)) {
        return false;
    }
    if (syntax->has_value && argv[0][0] == '-' && argv[0][1] != 0 && optind < argc &&
        after_dashes == 0) {
        usage_error(h->ctl, "VALUE stands right after NAME; if it begins with -, CMD needs --");
        return false;
    }
    h->name = full_name(h->ctl, name);
    return h->name != NULL;
}
