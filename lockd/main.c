/* SPDX-License-Identifier: Apache-2.0
 *
 * main.c -- the command line of lockd.
 */
#include "lease/api/group_map.h"
#include "libclient/shared/tls/secret.h"
#include "lockd/audit/audit.h"
#include "lockd/config/config.h"
#include "lockd/os/headroom.h"
#include "lockd/os/large_pages.h"
#include "lockd/os/notify.h"
#include "lockd/os/signals.h"
#include "lockd/os/trace.h"
#include "lockd/boot/boot.h"
#include "lockd/boot/commands.h"
#include "lockd/loop/loop.h"
#include "lockd/boot/owner.h"
#include "lockd/boot/paths.h"

#include <argp.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

/* The same exit codes as lockctl's; 64 is a usage error.  Only a service manager gets
 * EXIT_FINAL, because scripts have always got 1. */
enum { EXIT_OK = 0, EXIT_TROUBLE = 1, EXIT_USAGE = 64, EXIT_FINAL = 78 };

enum {
    OPTION_DEV = 256,
    OPTION_LISTEN,
    OPTION_DATA_DIR,
    OPTION_HTTP,
    OPTION_BROWSE,
    OPTION_ZOOKEEPER,
    OPTION_HELP,
    OPTION_CHECK,
    OPTION_LEVEL,
    OPTION_JOIN,
    OPTION_FORCE,
    OPTION_SALVAGE,
    OPTION_REVOKE,
    OPTION_GROUP
};

enum command { COMMAND_RUN, COMMAND_INIT, COMMAND_ADOPT, COMMAND_RECOVER, COMMAND_RESTORE };

static const char *const command_names[] = {
    [COMMAND_INIT] = "init",
    [COMMAND_ADOPT] = "adopt",
    [COMMAND_RECOVER] = "recover",
    [COMMAND_RESTORE] = "restore",
};

struct arguments {
    enum command command;
    bool join;
    bool force;
    struct boot_options new_cell;
    const char *backup; /* For restore. */
    bool dev;
    bool check;
    const char *config;
    const char *listen;
    const char *data_dir;
    const char *http;
    bool browse;
    const char *zookeeper;
};

const char *argp_program_version = "lockd " LOCKD_VERSION;

static const char documentation[] =
    "One replica of a lockd cell: a distributed lock and coordination service.\v`lockd init "
    "--config FILE` creates the store of a new replica, once; `lockd --config FILE` runs it until "
    "SIGTERM; `lockd --dev` runs a cell of one without any configuration.  `lockd adopt` takes "
    "over a store that was copied; `lockd recover --force` and `lockd restore BACKUP` create a new "
    "cell from what is left of a lost one.  The line replica.ready of the log has the path of the "
    "local socket, through which this machine's administrator always has access, whatever the ACLs "
    "say.  See lockd(8) and lockd.conf(5).";

static const struct argp_option options[] = {
    {"config", 'c', "FILE", 0, "the configuration of this replica", 0},
    {"check-config", OPTION_CHECK, NULL, 0, "verify the configuration, print ok, and exit", 0},
    {"dev", OPTION_DEV, NULL, 0, "a one-replica cell on loopback that initialises itself", 1},
    {"listen", OPTION_LISTEN, "HOST:PORT", 0, "with --dev: where clients connect", 1},
    {"data-dir", OPTION_DATA_DIR, "DIR", 0, "with --dev: the folder of the store", 1},
    {"http", OPTION_HTTP, "HOST:PORT", 0, "with --dev: the web console, and metrics", 1},
    {"browse", OPTION_BROWSE, NULL, 0,
     "with --http: show files, history, locks and sessions to all visitors", 1},
    {"zookeeper", OPTION_ZOOKEEPER, "HOST:PORT", 0,
     "with --dev: where ZooKeeper's clients connect", 1},
    {"join", OPTION_JOIN, NULL, 0, "with init: for a cell that exists", 1},
    {"force", OPTION_FORCE, NULL, 0, "with recover: the majority is lost for good", 1},
    {"salvage", OPTION_SALVAGE, NULL, 0,
     "with recover: use what is readable of a damaged store", 1},
    {"revoke-credentials", OPTION_REVOKE, NULL, 0,
     "with recover or restore: revoke all credentials in the new cell", 1},
    {"group", OPTION_GROUP, "NAME", 0,
     "with recover or restore: the cell was in this group, even if the data predates that", 1},
    {"log-level", OPTION_LEVEL, "LEVEL", 0, "error, warn, info (default) or debug", 2},
    {"h", OPTION_HELP, NULL, OPTION_HIDDEN, NULL, 0}, /* Short for --help, not for --http. */
    {0},
};

static void check_arguments(const struct argp_state *state, const struct arguments *arguments)
{
    if (arguments->dev == (arguments->config != NULL)) {
        argp_error(state, "either --config FILE or --dev is needed");
    } else if (!arguments->dev && (arguments->listen != NULL || arguments->data_dir != NULL ||
                                   arguments->http != NULL)) {
        argp_error(state, "--listen, --data-dir and --http require --dev; a configuration has "
                          "fields for them");
    } else if (!arguments->dev && arguments->zookeeper != NULL) {
        argp_error(state, "--zookeeper requires --dev; a configuration has a field for it");
    } else if (arguments->browse && arguments->http == NULL) {
        argp_error(state, "--browse requires --dev and --http; a configuration has \"browse\" in "
                          "\"http\"");
    } else if (arguments->command != COMMAND_RUN && (arguments->dev || arguments->check)) {
        argp_error(state, "%s requires --config FILE; --dev initialises itself",
                   command_names[arguments->command]);
    } else if (arguments->join && arguments->command != COMMAND_INIT) {
        argp_error(state, "--join is only valid with init");
    } else if (arguments->force && arguments->command != COMMAND_RECOVER) {
        argp_error(state, "--force is only valid with recover");
    } else if (arguments->new_cell.salvage && arguments->command != COMMAND_RECOVER) {
        argp_error(state, "--salvage is only valid with recover");
    } else if ((arguments->new_cell.revoke || arguments->new_cell.group != NULL) &&
               arguments->command != COMMAND_RECOVER && arguments->command != COMMAND_RESTORE) {
        argp_error(state, "%s is only valid with recover or restore",
                   arguments->new_cell.revoke ? "--revoke-credentials" : "--group");
    } else if (arguments->command == COMMAND_RESTORE && arguments->backup == NULL) {
        argp_error(state, "restore needs the file that `lockctl backup` has written");
    }
}

static void parse_command(struct argp_state *state, const char *word)
{
    struct arguments *arguments = state->input;
    if (state->arg_num == 1 && arguments->command == COMMAND_RESTORE) {
        arguments->backup = word;
        return;
    }
    for (enum command command = COMMAND_INIT; command <= COMMAND_RESTORE; command++) {
        if (state->arg_num == 0 && strcmp(word, command_names[command]) == 0) {
            arguments->command = command;
            return;
        }
    }
    argp_error(state, "\"%s\" is not a command; the commands are init, adopt, recover and restore",
               secret_path(word));
}

static error_t parse(int key, char *value, struct argp_state *state)
{
    struct arguments *arguments = state->input;
    enum trace_level level = TRACE_INFO;
    switch (key) {
    case 'c':
        arguments->config = value;
        return 0;
    case OPTION_HELP:
        argp_state_help(state, stdout, ARGP_HELP_STD_HELP);
        return 0;
    case OPTION_CHECK:
        arguments->check = true;
        return 0;
    case OPTION_DEV:
        arguments->dev = true;
        return 0;
    case OPTION_LISTEN:
        arguments->listen = value;
        return 0;
    case OPTION_DATA_DIR:
        arguments->data_dir = value;
        return 0;
    case OPTION_HTTP:
        arguments->http = value;
        return 0;
    case OPTION_BROWSE:
        arguments->browse = true;
        return 0;
    case OPTION_ZOOKEEPER:
        arguments->zookeeper = value;
        return 0;
    case OPTION_JOIN:
        arguments->join = true;
        return 0;
    case OPTION_FORCE:
        arguments->force = true;
        return 0;
    case OPTION_SALVAGE:
        arguments->new_cell.salvage = true;
        return 0;
    case OPTION_REVOKE:
        arguments->new_cell.revoke = true;
        return 0;
    case OPTION_GROUP:
        if (!group_name_valid(bytes_of(value, strlen(value)))) {
            argp_error(state, "--group needs the name that `lockctl group show` prints");
        }
        arguments->new_cell.group = value;
        return 0;
    case OPTION_LEVEL:
        if (!trace_level_parse(value, &level)) {
            argp_error(state, "--log-level %s: error, warn, info or debug is expected", value);
        }
        trace_set_level(level);
        return 0;
    case ARGP_KEY_ARG:
        parse_command(state, value);
        return 0;
    case ARGP_KEY_END:
        check_arguments(state, arguments);
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

/* Runs a subcommand.  False: it has failed, and printed the reason. */
static bool run_subcommand(const struct arguments *arguments, const struct config *config)
{
    switch (arguments->command) {
    case COMMAND_INIT:
        return command_init(config, arguments->config, arguments->join);
    case COMMAND_ADOPT:
        return command_adopt(config, arguments->config);
    case COMMAND_RECOVER:
        return command_recover(config, arguments->config, arguments->force, arguments->new_cell);
    case COMMAND_RESTORE:
        return command_restore(config, arguments->config, arguments->backup, arguments->new_cell);
    case COMMAND_RUN:
        break;
    }
    return true;
}

/* Opens the store of `--dev`, and makes it first if there is none. */
static bool open_dev(const struct config *config, struct booted *ret_booted,
                     enum boot_failure *ret_failure, char ret_error[BOOT_ERROR_MAX])
{
    struct store_identity identity;
    if (boot_open(config, ret_booted, ret_failure, ret_error)) {
        return true;
    }
    return *ret_failure == BOOT_MISSING && boot_make_parents(config->data_dir, ret_error) &&
           boot_init(config, /* join= */ false, &identity, ret_error) &&
           boot_open(config, ret_booted, ret_failure, ret_error);
}

/* The soft limit is low only for programs that use select().  Returns the hard one. */
static uint64_t raise_descriptor_limit(void)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0) {
        return RLIM_INFINITY;
    }
    limit.rlim_cur = limit.rlim_max;
    (void)setrlimit(RLIMIT_NOFILE, &limit); /* listener.c copes with few. */
    return limit.rlim_max;
}

/* Starting this replica again as it is would be useless. */
static int exit_final(void)
{
    return notify_wanted() ? EXIT_FINAL : EXIT_TROUBLE;
}

static int run(const struct config *config, const char *file, struct loop_files *files)
{
    struct booted booted = {0};
    char error[BOOT_ERROR_MAX];
    enum boot_failure failure = BOOT_TROUBLE;
    enum loop_outcome outcome = LOOP_STOPPED;
    (void)notify_send("STATUS=reading its store");
    while (file == NULL ? open_dev(config, &booted, &failure, error)
                        : boot_open(config, &booted, &failure, error)) {
        outcome = loop_run(config, &booted, files, /* restarted= */ outcome == LOOP_RESTART);
        if (outcome != LOOP_RESTART) {
            return outcome == LOOP_ENDED ? exit_final() : (int)outcome;
        }
        signals_without_loop();
        large_pages_trim_heap(); /* The next state may not fit the holes of the last one. */
    }
    if (failure == BOOT_MISSING && boot_check_not_rescued(config, error)) {
        fprintf(
            stderr,
            "lockd: %s: there is no store here.  For a new replica of a new cell: lockd init "
            "--config %s\nlockd: if there was one, check that its disk is mounted.  If it is "
            "lost, "
            "replica %u can't return "
            "under this id.  Give it one that the cell has never had: lockctl member replace "
            "%u NEW HOST:PORT; set \"replica\" to NEW in %s; then: lockd init --join "
            "--config %s\nlockd: if the cell has no other replica, use `lockd restore BACKUP`. "
            " "
            "Without a backup, `lockd recover --salvage --force` keeps tokens growing; in an "
            "empty "
            "folder it needs `lockd init` first\n",
            config->data_dir, file, config->replica, config->replica, file, file);
    } else {
        fprintf(stderr, "lockd: %s\n", error);
    }
    return failure == BOOT_TROUBLE ? EXIT_TROUBLE : exit_final();
}

/* Does what the arguments ask for.  Returns the exit status. */
static int act(const struct arguments *arguments, struct config *config)
{
    char error[BOOT_ERROR_MAX];
    if (!loop_check_certificates(config, /* warn= */ arguments->check, error) ||
        !audit_check(config, error)) {
        fprintf(stderr, "lockd: %s\n", error);
        return EXIT_USAGE;
    }
    if (arguments->command != COMMAND_RUN) {
        return run_subcommand(arguments, config) ? EXIT_OK : EXIT_TROUBLE;
    }
    if (!owner_assume(config, error)) {
        fprintf(stderr, "lockd: %s\n", error);
        return EXIT_USAGE;
    }
    if (arguments->check) {
        printf("ok\n");
        return EXIT_OK;
    }
    config_fit_descriptors(config, raise_descriptor_limit());
    config_fit_memory(config,
                      headroom_read("", (uint64_t)config->memory_limit_mib << 20).limit);
    struct loop_files files = {0};
    const int status = run(config, arguments->config, &files);
    loop_close_files(&files);
    return status;
}

/* Otherwise a file of the store would take the number of a closed one, and receive the log. */
static void occupy_standard_files(void)
{
    for (int file = STDIN_FILENO; file <= STDERR_FILENO; file++) {
        if (fcntl(file, F_GETFD) < 0) {
            (void)open("/dev/null", O_RDWR);
        }
    }
}

int main(int argc, char **argv)
{
    occupy_standard_files();
    struct arguments arguments = {0};
    const struct argp argp = {.options = options,
                              .parser = parse,
                              .args_doc = "[init|adopt|recover|restore BACKUP]",
                              .doc = documentation};
    argp_err_exit_status = EXIT_USAGE;
    if (argp_parse(&argp, argc, argv, 0, NULL, &arguments) != 0) {
        return EXIT_USAGE;
    }
    if (arguments.command == COMMAND_RUN && !arguments.check) {
        signals_without_loop();
    } else {
        signals_for_command();
    }
    struct config config;
    char error[CONFIG_ERROR_MAX];
    const bool read = arguments.dev ? config_dev(arguments.listen, arguments.data_dir,
                                                 arguments.http, &config, error)
                                    : config_read(arguments.config, &config, error);
    if (!read || (arguments.zookeeper != NULL &&
                  !config_dev_zookeeper(arguments.zookeeper, &config, error))) {
        fprintf(stderr, "lockd: %s\n", error);
        return EXIT_USAGE;
    }
    if (arguments.browse) {
        config.http.browse = CONFIG_BROWSE_ANYONE;
    }
    const int status = act(&arguments, &config);
    if (status != EXIT_OK) {
        paths_explain(&config);
    }
    return status;
}
