/* SPDX-License-Identifier: Apache-2.0
 *
 * elect.c -- lockctl elect and observe: stand for election, and print the leaders.
 */
#include "libclient/driver/raw.h"
#include "tools/lockctl/cli/commands.h"
#include "tools/lockctl/client/loop.h"
#include "tools/lockctl/commands/hold/hold.h"
#include "tools/lockctl/os/clock.h"

#include <stdio.h>
#include <stdlib.h>

/* -------------------------------------------------------------------- elect */

struct candidate {
    struct hold hold; /* First, for the shared options. */
    char *value;
    size_t size;
};

static enum lockd_rc campaign(struct hold *h, int wait_ms)
{
    const struct candidate *c = h->context;
    return lockd_campaign_async(h->session, h->name, c->value, c->size, &h->lock_options,
                                wait_ms, hold_on_lock, h, &h->lock);
}

static const struct option_row elect_options[] = {
    {.shared = hold_queue_options},
    {.shared = hold_session_options},
    OPTIONS_END};

static enum exit_code cmd_elect(struct lockctl *ctl, int argc, char **argv)
{
    static const struct hold_kind kind = {.what = "the leadership",
                                          .queues = true,
                                          .acquire = campaign,
                                          .export = hold_export_lock,
                                          .print = hold_print_lock};
    struct candidate c = {.value = NULL};
    const char *value = NULL;
    hold_init(&c.hold, ctl, &kind, &c);
    if (!hold_arguments(&c.hold, argc, argv, &value)) {
        return EXIT_USAGE;
    }
    c.value = read_value(ctl, value, &c.size);
    if (c.value == NULL) {
        free(c.hold.name);
        return EXIT_USAGE;
    }
    const enum exit_code code = hold_run(&c.hold);
    free(c.value);
    return code;
}

const struct command elect_command = {
    .name = "elect",
    .run = cmd_elect,
    .driver = DRIVER_COMMAND,
    .options = elect_options,
    .stops_at_operand = true,
    .takes_value = true,
    .forms = {{.operands = "NAME VALUE [OPTION]... [[--] CMD ARG...]"}},
    .summary = "Be the leader while CMD runs, or without CMD until a signal.",
    .text = "Waits for the lock of the file NAME, then writes VALUE to the file as put does,\n"
            "and observers receive it. Everything else works as for lock. LOCKD_TOKEN is the\n"
            "leader's term.\n"};

/* ------------------------------------------------------------------ observe */

struct observer {
    struct lockctl *ctl;
    char *name;
    uint64_t count; /* Lines to print; 0: no limit. */
    uint64_t printed;
    enum lockd_rc error; /* Why the name can't be observed; LOCKD_OK: it can. */
};

static bool is_done(const struct observer *o)
{
    return (o->count > 0 && o->printed >= o->count) || ferror(stdout);
}

static void on_leader(void *context, struct lockd_observer *observer,
                      const struct lockd_leader *leader)
{
    struct observer *o = context;
    (void)observer;
    if (leader->rc != LOCKD_OK) {
        o->error = leader->rc;
    } else if (!is_done(o)) {
        o->printed++;
        print_json_leader(o->name, leader);
        fflush(stdout);
    }
}

/* Prints leaders until there are `count` lines, a signal comes, or observing fails. */
static enum exit_code print_leaders(struct observer *o, const struct loop *loop)
{
    const uint64_t deadline_ms = clock_now_ms() + o->ctl->timeout_ms; /* For the first one. */
    while (!is_done(o)) {
        const uint64_t wait_ms = o->printed == 0 ? clock_until_ms(deadline_ms) : UINT64_MAX;
        if (wait_ms == 0 || (o->printed == 0 && client_is_refused(o->ctl->client))) {
            return report_failure(o->ctl, o->name, LOCKD_E_UNAVAILABLE, /* answer= */ NULL,
                                  /* creates= */ false);
        }
        loop_wait(loop, wait_ms, /* client= */ true);
        if (loop_next_signal(loop) != 0) {
            return EXIT_DONE;
        }
        lockd_process(o->ctl->client);
        if (o->error != LOCKD_OK) {
            return report_failure(o->ctl, o->name, o->error, /* answer= */ NULL,
                                  /* creates= */ false);
        }
    }
    return EXIT_DONE;
}

static enum exit_code observe(struct observer *o)
{
    struct loop loop;
    struct lockd_observer *observer = NULL;
    if (!loop_begin(&loop, o->ctl, /* command= */ false)) {
        return EXIT_OTHER;
    }
    loop.needs_reader = true;
    const enum lockd_rc rc = lockd_observe(o->ctl->client, o->name, on_leader, o, &observer);
    const enum exit_code code =
        rc == LOCKD_OK
            ? print_leaders(o, &loop)
            : report_failure(o->ctl, o->name, rc, /* answer= */ NULL, /* creates= */ false);
    lockd_observer_free(observer);
    loop_end(&loop);
    return code;
}

static bool take_once(const struct option_input *in)
{
    struct observer *o = in->target;
    o->count = 1;
    return true;
}

static const struct option_row observe_options[] = {
    {"once", .take = take_once, .help = "print only the current leader"},
    {"count", .argument = "N", SETS_NUMBER(struct observer, count), .min = 1,
     .help = "stop after N lines"},
    OPTIONS_END};

static enum exit_code cmd_observe(struct lockctl *ctl, int argc, char **argv)
{
    struct observer o = {.ctl = ctl};
    if (!parse_options(ctl, argc, argv, &o)) {
        return EXIT_USAGE;
    }
    o.name = take_name(ctl, argc, argv);
    if (o.name == NULL) {
        return EXIT_USAGE;
    }
    const enum exit_code code = observe(&o);
    free(o.name);
    return code;
}

const struct command observe_command = {
    .name = "observe",
    .run = cmd_observe,
    .driver = DRIVER_COMMAND,
    .options = observe_options,
    .forms = {{.operands = "NAME"}},
    .summary = "Print the leader and each change of leader, as lines of JSON.",
    .text = "Each object has name, token (the term, or null if there is no leader), value or\n"
            "value_base64, and revision.\n"};
