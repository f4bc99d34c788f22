/* SPDX-License-Identifier: Apache-2.0
 *
 * locks.c -- lockctl locks: shows holders, waiters and lock-delays.
 */
#include "tools/lockctl/cli/commands.h"
#include "tools/lockctl/client/master.h"
#include "tools/lockctl/commands/locks/claims.h"
#include "tools/lockctl/commands/locks/deadlock.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static double in_seconds(uint64_t ms)
{
    return (double)ms / 1000;
}

/* The label of the claim's session, for messages. */
static const char *owner_of(const struct lockd_claim *claim)
{
    return claim->label[0] != '\0' ? claim->label : "a client without a label";
}

/* The claims of a lock that were printed so far. */
struct counts {
    size_t holders; /* Also failed ones, which keep their places during the lock-delay. */
    size_t waiters;
};

static void count_claim(struct counts *counts, const struct lockd_claim *claim)
{
    counts->holders += claim->held || claim->delayed;
    counts->waiters += !claim->held && !claim->delayed;
}

enum { MODE_SIZE = 40 };

/* "exclusive", "shared" or, for a lock with places, such as "as 2 of 3". */
static const char *mode_words(const struct counts *counts, const struct lockd_claim *claim,
                              char text[MODE_SIZE])
{
    const unsigned long long places = claim->places;
    if (places == 0) {
        return mode_text(claim->mode);
    }
    if (claim->held || claim->delayed) {
        snprintf(text, MODE_SIZE, "as %zu of %llu", counts->holders, places);
    } else {
        snprintf(text, MODE_SIZE, "for 1 of %llu", places);
    }
    return text;
}

/* `counts` includes the claim. */
static void print_claim(const struct lockd_claim *claim, const struct counts *counts)
{
    char since[32], words[MODE_SIZE];
    const char *mode = mode_words(counts, claim, words);
    time_text(claim->since_ms, since);
    if (claim->held) {
        printf("  held %s by %s, session %s, since %s, token %llu\n", mode, owner_of(claim),
               claim->session, since, (unsigned long long)claim->token);
    } else if (claim->delayed) {
        printf("  closed for %.1f s of its lock-delay of %.1f s: held %s by %s, session %s, "
               "failed %s, token %llu\n",
               in_seconds(claim->left_ms), in_seconds(claim->delay_ms), mode, owner_of(claim),
               claim->session, since, (unsigned long long)claim->token);
    } else {
        printf("  %zu. waits %s: %s, session %s, since %s\n", counts->waiters, mode,
               owner_of(claim), claim->session, since);
    }
}

static void print_claim_row(const char *name, const struct lockd_claim *claim,
                            const struct counts *counts)
{
    char since[32], token[24], delay[32] = "-", words[MODE_SIZE];
    const bool waits = !claim->held && !claim->delayed;
    const char *mode = mode_words(counts, claim, words);
    time_text(claim->since_ms, since);
    snprintf(token, sizeof token, waits ? "-" : "%llu", (unsigned long long)claim->token);
    if (claim->delayed) {
        snprintf(delay, sizeof delay, "%.1f/%.1f", in_seconds(claim->left_ms),
                 in_seconds(claim->delay_ms));
    } else if (claim->delay_ms > 0) {
        snprintf(delay, sizeof delay, "%.1f", in_seconds(claim->delay_ms));
    }
    if (waits) {
        printf("wait %-3zu", counts->waiters);
    } else {
        printf("%-8s", claim->held ? "held" : "delayed");
    }
    printf("  %-9s  %16s  %-20s  %-9s  %-16s  %-24s  %s\n",
           claim->places > 0 ? strchr(mode, ' ') + 1 : mode, token, since, delay,
           claim->session, claim->label, name);
}

void explain_wait(const struct lockctl *ctl, const struct lockd_claims *claims,
                  const char *session)
{
    char since[32], words[MODE_SIZE];
    struct counts counts = {.holders = 0};
    size_t ahead = 0;
    bool complete = !claims->more;
    for (size_t i = 0; i < claims->count; i++) {
        const struct lockd_claim *claim = &claims->claims[i];
        count_claim(&counts, claim);
        time_text(claim->since_ms, since);
        if (claim->held) {
            print_verbose(ctl, claims->name, "waiting: held %s by %s, session %s, since %s",
                          mode_words(&counts, claim, words), owner_of(claim), claim->session,
                          since);
        } else if (claim->delayed) {
            print_verbose(
                ctl, claims->name,
                "waiting: closed by a lock-delay for %.1f s more, because %s failed, session "
                "%s, at %s",
                in_seconds(claim->left_ms), owner_of(claim), claim->session, since);
        } else if (strcmp(claim->session, session) == 0) {
            if (i == 0) {
                print_verbose(
                    ctl, claims->name,
                    "waiting, although the lock is free: a restored cell grants no lock "
                    "for a while; see: lockctl health");
            }
            complete = true;
            break;
        } else {
            ahead++;
        }
    }
    if (ahead > 0) {
        print_verbose(ctl, claims->name, "waiting: %s%zu ahead of this one",
                      complete ? "" : "at least ", ahead);
    }
}

struct listing {
    const struct lockctl *ctl;
    bool any_held;
};

static void print_lock(void *context, const struct lockd_claims *lock)
{
    struct listing *l = context;
    struct counts counts = {.holders = 0};
    if (l->ctl->output == OUTPUT_JSON) {
        print_json_claims(lock);
    } else if (l->ctl->output == OUTPUT_SIMPLE) {
        printf("%s%s\n", lock->name, lock->count == 0 ? " is free" : "");
    }
    for (size_t i = 0; i < lock->count; i++) {
        l->any_held |= lock->claims[i].held;
        count_claim(&counts, &lock->claims[i]);
        if (l->ctl->output == OUTPUT_TABLE) {
            print_claim_row(lock->name, &lock->claims[i], &counts);
        } else if (l->ctl->output == OUTPUT_SIMPLE) {
            print_claim(&lock->claims[i], &counts);
        }
    }
}

/* After a restore all locks are free, but none is granted for a while. */
static void explain_closed(const struct lockctl *ctl)
{
    struct master m;
    if (!master_begin(&m, ctl)) {
        return;
    }
    const struct wire_status *master = master_find(&m);
    if (master != NULL && master->closed_ms > 0) {
        print_error(ctl, /* name= */ NULL,
                    "no lock is granted for another %.0f s, because the cell was restored",
                    in_seconds(master->closed_ms));
    }
    master_end(&m);
}

struct locks_line {
    bool deadlocks;
};

static const struct option_row locks_options[] = {
    {"deadlocks", SETS_FLAG(struct locks_line, deadlocks),
     .help = "show sessions that wait for each other in a cycle, or for themselves, among the "
             "locks that you may read; exit 65 if there are any"},
    OPTIONS_END};

static enum exit_code cmd_locks(struct lockctl *ctl, int argc, char **argv)
{
    char *name = NULL;
    struct locks_line line = {.deadlocks = false};
    if (!parse_options(ctl, argc, argv, &line)) {
        return EXIT_USAGE;
    }
    if (line.deadlocks) {
        return argc > optind
                   ? usage_error(ctl, "--deadlocks checks all locks, and takes no NAME")
                   : deadlock_print(ctl);
    }
    if (argc > optind) {
        name = take_name(ctl, argc, argv);
        if (name == NULL) {
            return EXIT_USAGE;
        }
    }
    if (ctl->output == OUTPUT_TABLE) {
        printf("%-8s  %-9s  %16s  %-20s  %-9s  %-16s  %-24s  %s\n", "STATE", "MODE", "TOKEN",
               "SINCE", "DELAY", "SESSION", "LABEL", "NAME");
    }
    struct listing listing = {.ctl = ctl};
    struct claim_reader reader = {.ctl = ctl, .visit = print_lock, .context = &listing};
    const enum exit_code code = claims_read(&reader, name);
    free(name);
    if (code == EXIT_DONE && !listing.any_held) {
        explain_closed(ctl);
    }
    return code;
}

const struct command locks_command = {
    .name = "locks",
    .run = cmd_locks,
    .driver = DRIVER_THREAD,
    .options = locks_options,
    .forms = {{.operands = "[NAME]"}, {.operands = "--deadlocks"}},
    .summary = "Show the holders and waiters of a lock, or of all locks.",
    .text = "Waiters are listed in the order in which they will get the lock. For a lock\n"
            "that is closed by a lock-delay, shows the failed holder and the time left.\n"};
