/* SPDX-License-Identifier: Apache-2.0
 *
 * lockctl's command line and variables, with a table of options like those of its subcommands.
 * They are accepted silently, or refused with one message.  No subcommand runs.
 *
 * Input: the values of LOCKD_OUTPUT, LOCKD_TIMEOUT and LOCKD_SEQUENCERS, and then the arguments,
 * each ended by a 0.
 */
#include "tests/fuzz/lockctl.h"

#include <setjmp.h>

static jmp_buf exited;

#define exit(code) longjmp(exited, 1 + (int)(code))
#define fprintf(file, ...) (void)snprintf(NULL, 0, __VA_ARGS__)
#include "tools/lockctl/cli/global_options.c"
#include "tools/lockctl/cli/options.c"

enum { VARIABLES = 3, ARGUMENTS_MAX = 16 };

struct line {
    const char *level, *lease;
    bool cache;
};

static bool take_subcommand(struct lockctl *ctl, int argc, char **argv)
{
    static const struct option_row options[] = {
        {"level", .letters = "l", .argument = "L", SETS_TEXT(struct line, level)},
        {"lease", .argument = "D", SETS_TEXT(struct line, lease)},
        {.shared = if_lock_options},
        {"cache", .letters = "c", SETS_FLAG(struct line, cache), .rank = 1},
        OPTIONS_END};
    static struct command subcommand;
    subcommand = (struct command){
        .name = ctl->command->name, .options = options, .takes_value = ctl->command->takes_value};
    ctl->command = &subcommand;
    struct line line = {.level = "", .lease = ""};
    optind = 0;
    if (!parse_options(ctl, argc, argv, &line)) {
        return false;
    }
    assert(line.level != NULL && line.lease != NULL);
    char *name = NULL, *value = NULL, **command = NULL;
    const bool taken = take_arguments(ctl, argc, argv, &name, &value, &command);
    free(name);
    assert(!taken || command == NULL || command[0] != NULL);
    return taken && (value == NULL || check_value(ctl, value));
}

static bool take_all(struct lockctl *ctl, int argc, char **argv)
{
    optind = 0;
    if (!parse_environment(ctl) || !parse_global_options(ctl, argc, argv)) {
        return false;
    }
    for (size_t i = 0; i < commands_count && optind < argc; i++) {
        if (strcmp(commands[i]->name, argv[optind]) == 0) {
            ctl->command = commands[i];
            return take_subcommand(ctl, argc - optind, argv + optind);
        }
    }
    return optind == argc || refuse_command(ctl, argv[optind]) == EXIT_DONE;
}

static bool is_accepted(struct lockctl *ctl, int argc, char **argv)
{
    switch (setjmp(exited)) {
    case 0:
        return take_all(ctl, argc, argv);
    case 1 + EXIT_DONE:
        return true;
    default:
        return false;
    }
}

/* setenv() would keep every value for ever. */
static char *put_variable(const char *name, char *value)
{
    char *entry = NULL;
    const bool put = asprintf(&entry, "%s=%s", name, value) > 0 && putenv(entry) == 0;
    assert(put);
    free(value);
    return entry;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char *const names[VARIABLES] = {"LOCKD_OUTPUT", "LOCKD_TIMEOUT",
                                                 "LOCKD_SEQUENCERS"};
    struct lockctl ctl = lockctl_begin();
    struct reader r = reader_over(bytes_of(data, size));
    char *variables[VARIABLES], *argv[ARGUMENTS_MAX + 1] = {"lockctl"};
    int argc = 1;
    for (int i = 0; i < VARIABLES; i++) {
        variables[i] = put_variable(names[i], pick_string(&r));
    }
    while (argc < ARGUMENTS_MAX && read_left(&r) > 0) {
        argv[argc++] = pick_string(&r);
    }
    ctl.command = NULL;
    const bool accepted = is_accepted(&ctl, argc, argv);
    assert(messages == !accepted);
    for (int i = 0; i < VARIABLES; i++) {
        unsetenv(names[i]);
        free(variables[i]);
    }
    while (argc > 1) {
        free(argv[--argc]);
    }
    free(ctl.found_held);
    return 0;
}
