/* SPDX-License-Identifier: Apache-2.0
 *
 * main.c -- main(), which finds the subcommand and makes its client.
 */
#include "libclient/shared/deadlock/stuck.h"
#include "libclient/driver/raw.h"
#include "tools/lockctl/cli/commands.h"
#include "tools/lockctl/client/cell_calls.h"
#include "tools/lockctl/client/once.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum {
    DEFAULT_TIMEOUT_MS = 10000,
    LABEL_SIZE = 129,
    SESSION_DIGITS = 16,
};

static const struct command *find_command(const char *name)
{
    for (size_t i = 0; i < commands_count; i++) {
        if (strcmp(commands[i]->name, name) == 0) {
            return commands[i];
        }
    }
    return NULL;
}

/* The label of sessions in the CMD of `lockctl lock`, from which lockctl locks --deadlocks
 * finds out that the outer session waits for them.  NULL: this is no such CMD, or the default
 * will do.
 */
static const char *label_within(void)
{
    static char label[LABEL_SIZE];
    char host[HOST_NAME_MAX + 1] = "";
    const char *outer = getenv("LOCKD_SESSION");
    if (outer == NULL || strlen(outer) != SESSION_DIGITS ||
        strspn(outer, "0123456789abcdef") != SESSION_DIGITS) {
        return NULL;
    }
    (void)gethostname(host, sizeof host - 1);
    const int size = snprintf(label, sizeof label, "lockctl@%s:%d" LABEL_WITHIN "%s", host,
                              (int)getpid(), outer);
    return size > 0 && (size_t)size < sizeof label ? label : NULL;
}

struct lockd_client_options client_options(const struct lockctl *ctl)
{
    return (struct lockd_client_options){.size = sizeof(struct lockd_client_options),
                                         .endpoints = ctl->endpoints,
                                         .label = ctl->label,
                                         .only_given = ctl->only_given,
                                         .ca = ctl->ca,
                                         .cert = ctl->cert,
                                         .key = ctl->key,
                                         .tls_name = ctl->tls_name,
                                         .credential = ctl->credential,
                                         .log = ctl->verbose ? print_log : NULL,
                                         .log_context = (void *)ctl};
}

void connect_client(struct lockctl *ctl)
{
    if (ctl->command->driver == DRIVER_NONE || ctl->is_offline ||
        (ctl->client != NULL && !ctl->has_new_options)) {
        return;
    }
    struct lockd_client_options options = client_options(ctl);
    options.label = options.label != NULL ? options.label : label_within();
    lockd_client_free(ctl->client);
    ctl->client = NULL;
    ctl->has_new_options = false;
    if (ctl->only_given) { /* For the commands that lockctl runs. */
        setenv("LOCKD_ONLY_GIVEN", "1", /* overwrite= */ 1);
    }
    enum lockd_rc rc = client_new_for(&options, ENGINE_COMMAND, /* notified= */ NULL,
                                      /* context= */ NULL, &ctl->client);
    if (rc == LOCKD_E_INVALID) {
        char trouble[600];
        lockd_client_check(&options, trouble, sizeof trouble);
        ctl->command = NULL; /* It is an option of lockctl itself. */
        exit((int)usage_error(ctl, "%s", trouble));
    }
    if (rc == LOCKD_OK) {
        add_tls_advice(ctl->client);
    }
    if (rc == LOCKD_OK && ctl->command->driver == DRIVER_THREAD) {
        rc = lockd_client_start(ctl->client);
    }
    if (rc != LOCKD_OK) {
        exit((int)report_failure(ctl, /* name= */ NULL, rc, /* answer= */ NULL,
                                 /* creates= */ false));
    }
}

/* `lockctl help` and `lockctl version`, which are options here, or a word that is no command.
 */
static enum exit_code run_word(const struct lockctl *ctl, const char *word,
                               const char *argument)
{
    if (strcmp(word, "version") == 0) {
        print_version();
    } else if (strcmp(word, "help") != 0) {
        return refuse_command(ctl, word);
    } else if (argument == NULL) {
        print_help();
    } else if (find_command(argument) != NULL) {
        print_command_help(find_command(argument));
    } else {
        return refuse_command(ctl, argument);
    }
    return EXIT_DONE;
}

static enum exit_code run(struct lockctl *ctl, int argc, char **argv)
{
    if (!parse_environment(ctl) || !parse_global_options(ctl, argc, argv)) {
        return EXIT_USAGE;
    }
    if (optind == argc) {
        return usage_error(ctl, "missing command");
    }
    ctl->command = find_command(argv[optind]);
    if (ctl->command == NULL) {
        return run_word(ctl, argv[optind], argv[optind + 1]);
    }
    argc -= optind;
    argv += optind;
    optind = 0; /* Restarts getopt. */
    return ctl->command->run(ctl, argc, argv);
}

/* If a standard file is closed, the next descriptor that is opened gets its number.  That would
 * be the connection to the cell, and lockctl would print into it.  So this puts /dev/null in
 * the place of a closed file, opened in the wrong mode so that reads or writes still fail. */
static void occupy_standard_files(void)
{
    for (int file = STDIN_FILENO; file <= STDERR_FILENO; file++) {
        if (fcntl(file, F_GETFD) < 0) {
            (void)open("/dev/null", file == STDIN_FILENO ? O_WRONLY : O_RDONLY);
        }
    }
}

int main(int argc, char **argv)
{
    occupy_standard_files();
    setvbuf(stderr, NULL, _IOLBF, 0); /* Keeps the lines of parallel processes apart. */
    struct lockctl ctl = {.endpoints = DEFAULT_ENDPOINTS, .timeout_ms = DEFAULT_TIMEOUT_MS};
    enum exit_code code = run(&ctl, argc, argv);
    once_end(&ctl);
    lockd_client_free(ctl.client);
    free(ctl.found_held);
    forget_log(&ctl);
    /* If lockctl can't write its output, the subcommand has failed after all. */
    if ((fflush(stdout) != 0 || ferror(stdout)) && code == EXIT_DONE) {
        fprintf(stderr, "lockctl: standard output: %s\n", strerror(errno));
        code = EXIT_OTHER;
    }
    return (int)code;
}
