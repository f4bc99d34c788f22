/* SPDX-License-Identifier: Apache-2.0
 *
 * global_options.c -- the options that all commands have, and their environment variables.
 *
 * The variables are applied first, so an option on the command line overrides its variable.
 */
#include "tools/lockctl/cli/options.h"

#include <stdlib.h>
#include <string.h>

enum { WORD_SIZE = 32 }; /* For a variable's value, such as "table", with its NUL. */

static bool take_output(const struct option_input *in)
{
    static const char *const words[] = {
        [OUTPUT_SIMPLE] = "simple", [OUTPUT_JSON] = "json", [OUTPUT_TABLE] = "table"};
    for (unsigned i = 0; i < sizeof words / sizeof words[0]; i++) {
        if (strcasecmp(in->argument, words[i]) == 0) {
            in->ctl->output = (enum output)i;
            return true;
        }
    }
    usage_error(in->ctl, "%s takes simple, json or table", in->name);
    return false;
}

static bool take_help(const struct option_input *in)
{
    if (in->ctl->command != NULL) {
        print_command_help(in->ctl->command);
    } else {
        print_help();
    }
    exit(EXIT_DONE);
}

static bool take_version(const struct option_input *in)
{
    (void)in;
    print_version();
    exit(EXIT_DONE);
}

const struct option_row global_options[] = {
    {"endpoints", .argument = "LIST", SETS_TEXT(struct lockctl, endpoints),
     .variable = "LOCKD_ENDPOINTS",
     .help = "the replicas as HOST[:PORT], separated by commas, or unix:PATH for a local "
             "socket; one running replica or a load balancer is enough; default 127.0.0.1:7400"},
    {"only-given", SETS_FLAG(struct lockctl, only_given), .rank = 9, .variable = "LOCKD_ONLY_GIVEN",
     .help = "connect only to the given endpoints, never to an address that a replica or a "
             "group's map reports; commands that lockctl runs inherit this"},
    {"ca", .argument = "FILE", SETS_TEXT(struct lockctl, ca), .completes = COMPLETE_FILE,
     .variable = "LOCKD_CA",
     .help = "use TLS, except on local sockets; each replica's certificate must be from a CA in "
             "this PEM file, and valid for the HOST of its endpoint"},
    {"cert", .argument = "FILE", SETS_TEXT(struct lockctl, cert), .completes = COMPLETE_FILE,
     .variable = "LOCKD_CERT", .help = "your certificate, if the cell requires one"},
    {"key", .argument = "FILE", SETS_TEXT(struct lockctl, key), .completes = COMPLETE_FILE,
     .variable = "LOCKD_KEY", .help = "the private key of your certificate"},
    {"credential", .argument = "FILE", SETS_TEXT(struct lockctl, credential),
     .completes = COMPLETE_FILE, .variable = "LOCKD_CREDENTIAL_FILE",
     .help = "authenticate with a credential from lockctl credential create; it is only sent "
             "over TLS, which needs --ca, or to a local socket"},
    {"tls-name", .argument = "NAME", SETS_TEXT(struct lockctl, tls_name), .rank = 1,
     .variable = "LOCKD_TLS_NAME",
     .help = "check the replicas' certificates against NAME instead of their HOST, for example "
             "behind a tunnel"},
    {"output", .letters = "o", .argument = "FORMAT", .take = take_output,
     .words = "simple json table", .variable = "LOCKD_OUTPUT",
     .help = "print as simple (the default), json or table; json is one object per line, with "
             "the members that the protocol defines"},
    {"timeout", .argument = "D", SETS_DURATION(struct lockctl, timeout_ms), .min = 1,
     .variable = "LOCKD_TIMEOUT",
     .help = "time limit for each exchange with the cell, default 10s; a duration is a number "
             "with ms, s, m, h or d, and means seconds without a unit"},
    {"verbose", .letters = "v", SETS_FLAG(struct lockctl, verbose), .variable = "LOCKD_VERBOSE",
     .help = "print progress to standard error"},
    {"help", .letters = "h", .take = take_help,
     .help = "print the help of lockctl, or of the given command"},
    {"version", .letters = "V", .take = take_version, .help = "print the version"},
    OPTIONS_END};

/* Copies a value into `word` without the spaces and line ends around it, which files of
 * variables may have.  Returns a value that is too long to be valid without copying it. */
static const char *trim(const char *value, char word[WORD_SIZE])
{
    static const char spaces[] = " \t\r\n";
    value += strspn(value, spaces);
    size_t size = strlen(value);
    while (size > 0 && strchr(spaces, value[size - 1]) != NULL) {
        size--;
    }
    if (size >= WORD_SIZE) {
        return value;
    }
    memcpy(word, value, size);
    word[size] = 0;
    return word;
}

static bool is_off(const char *word)
{
    return strcmp(word, "0") == 0 || strcasecmp(word, "false") == 0 ||
           strcasecmp(word, "no") == 0 || strcasecmp(word, "off") == 0;
}

bool parse_environment(struct lockctl *ctl)
{
    for (const struct option_row *row = global_options; row->take != NULL; row++) {
        char word[WORD_SIZE];
        const char *value = row->variable != NULL ? getenv(row->variable) : NULL;
        if (value != NULL && row->take != store_text) { /* A path may end in a space. */
            value = trim(value, word);
        }
        if (value == NULL || value[0] == 0 || (row->argument == NULL && is_off(value))) {
            continue;
        }
        const struct option_input in = {.ctl = ctl,
                                        .row = row,
                                        .name = row->variable,
                                        .argument = value,
                                        .target = (char *)ctl + row->offset};
        if (!row->take(&in)) {
            return false;
        }
    }
    return true;
}
