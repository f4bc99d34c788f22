/* SPDX-License-Identifier: Apache-2.0
 *
 * open.c -- lockctl open: holds a node open while the user's command runs.
 */
#include "tools/lockctl/commands/hold/hold.h"

#include "tools/lockctl/cli/commands.h"

#include <stdio.h>
#include <stdlib.h>

struct opening {
    struct hold hold; /* First, for the shared options. */
    struct lockd_open_options options;
    bool created;
};

static void on_opened(void *context, const struct lockd_answer *answer)
{
    struct opening *o = context;
    struct hold *h = &o->hold;
    if (answer->rc == LOCKD_OK) {
        o->created = answer->created;
        hold_acquired(h);
    } else if (h->phase == HOLD_WAITING && answer->rc == LOCKD_E_EXISTS && o->options.replace) {
        print_error(h->ctl, h->name,
                    "it is a permanent file, and --replace takes over only ephemeral ones; delete "
                    "it with lockctl rm, or choose another name");
        hold_not_acquired(h, EXIT_CONFLICT);
    } else if (h->phase == HOLD_WAITING) {
        hold_not_acquired(
            h, (int)report_failure(h->ctl, h->name, answer->rc, answer, /* creates= */ true));
    }
}

static enum lockd_rc open_async(struct hold *h, int wait_ms)
{
    struct opening *o = h->context;
    return lockd_open_async(h->session, h->name, &o->options, wait_ms, on_opened, o,
                            &h->handle);
}

static void export_instance(const struct hold *h)
{
    char instance[24];
    snprintf(instance, sizeof instance, "%llu",
             (unsigned long long)lockd_handle_instance(h->handle));
    setenv("LOCKD_INSTANCE", instance, 1);
}

static void print_opened(const struct hold *h)
{
    const struct opening *o = h->context;
    if (h->ctl->output == OUTPUT_JSON) {
        print_json_handle(h->handle, lockd_session_id(h->session), o->created);
    } else {
        printf("%s instance %llu %s\n", h->name,
               (unsigned long long)lockd_handle_instance(h->handle),
               o->created           ? "created"
               : o->options.replace ? "replaced"
                                    : "opened");
    }
}

static bool take_directory(const struct option_input *in)
{
    struct opening *o = in->target;
    o->options.create = LOCKD_DIRECTORY;
    return true;
}

static const struct option_row open_options[] = {
    {"ephemeral", SETS_FLAG(struct opening, options.ephemeral),
     .help = "create an ephemeral node, which is deleted once no session has it open"},
    {"replace", SETS_FLAG(struct opening, options.replace), .rank = 1,
     .excludes = {"--directory", "--exclusive"},
     .help = "with --ephemeral, take over the ephemeral file if it exists: write VALUE to it, and "
             "keep it only for this session; use it to register the address of a service"},
    {"parents", .letters = "p", SETS_FLAG(struct opening, options.parents), .rank = 1,
     .help = "also create the missing directories above NAME, in the same step"},
    {"directory", .take = take_directory, .help = "create a directory instead of a file"},
    {"exclusive", SETS_FLAG(struct opening, options.exclusive),
     .help = "exit 65 if the node exists"},
    {.shared = hold_session_options},
    OPTIONS_END};

static bool check_replace(const struct opening *o)
{
    const struct lockd_open_options *options = &o->options;
    if (options->replace && !options->ephemeral) {
        usage_error(o->hold.ctl,
                    "--replace needs --ephemeral; lockctl put replaces a permanent file");
    } else if (options->replace && (options->exclusive || options->create == LOCKD_DIRECTORY)) {
        usage_error(o->hold.ctl, "--replace can't be combined with --exclusive or --directory");
    } else {
        return true;
    }
    return false;
}

static enum exit_code open_node(struct opening *o, const char *value)
{
    const struct lockctl *ctl = o->hold.ctl;
    if (value == NULL) {
        return hold_run(&o->hold);
    }
    if (o->options.create == LOCKD_DIRECTORY) {
        free(o->hold.name);
        return usage_error(ctl, "a directory takes no VALUE");
    }
    char *content = read_value(ctl, value, &o->options.content_size);
    if (content == NULL) {
        free(o->hold.name);
        return EXIT_USAGE;
    }
    o->options.content = content;
    const enum exit_code code = hold_run(&o->hold);
    free(content);
    return code;
}

static enum exit_code cmd_open(struct lockctl *ctl, int argc, char **argv)
{
    static const struct hold_kind kind = {.what = "the open node",
                                          .acquire = open_async,
                                          .export = export_instance,
                                          .print = print_opened};
    struct opening o = {.options = {.size = sizeof o.options, .create = LOCKD_FILE}};
    char *value = NULL;
    hold_init(&o.hold, ctl, &kind, &o);
    if (!parse_options(ctl, argc, argv, &o) || !check_replace(&o)) {
        return EXIT_USAGE;
    }
    if (!take_arguments(ctl, argc, argv, &o.hold.name, &value, &o.hold.command)) {
        return EXIT_USAGE;
    }
    if (value != NULL && !check_value(ctl, value)) {
        free(o.hold.name);
        return EXIT_USAGE;
    }
    o.hold.wait_ms = (int)ctl->timeout_ms;
    return open_node(&o, value);
}

const struct command open_command = {
    .name = "open",
    .run = cmd_open,
    .driver = DRIVER_COMMAND,
    .options = open_options,
    .stops_at_operand = true,
    .takes_value = true,
    .forms = {{.operands = "NAME [VALUE] [-- CMD ARG...]"}},
    .summary = "Keep a node open while CMD runs, or without CMD until a signal.",
    .text = "If the node is missing, creates a file with VALUE, which is read as for put.\n"
            "The environment of CMD has LOCKD_NAME, LOCKD_INSTANCE and LOCKD_SESSION. CMD is\n"
            "stopped before the lease ends. Signals are handled as for lock.\n"};
