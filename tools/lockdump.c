/* SPDX-License-Identifier: Apache-2.0
 *
 * lockdump.c -- prints the store of a stopped replica as text.
 *
 *     lockdump DIR              everything
 *     lockdump --meta DIR       identity, members, promise and log positions
 *     lockdump --log DIR        the log, with the commands of each entry
 *     lockdump --nodes DIR      the replicated state
 *     lockdump --copy DIR OUT   writes everything to a file for sqlite3(1)
 *     lockdump BACKUP           the state in a file that `lockctl backup` has written
 *
 * It never changes DIR, and continues behind damage.
 */
#include "lease/command.h"
#include "lease/lease.h"
#include "lockd/store/store.h"
#include "paxos/describe.h"

#include <argp.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

enum {
    EXIT_OTHER = 1,
    EXIT_USAGE_ERROR = 64,
    TEXT_MAX = 4096,
    KEY_LOG = 'l',
    KEY_NODES = 'n',
    KEY_META = 'm',
    KEY_COPY = 'c',
    KEY_FROM = 0x100,
    KEY_TO,
};

const char *argp_program_version = "lockdump " LOCKD_VERSION;

struct options {
    bool log, nodes, meta, copy;
    uint64_t from, to;
    const char *dir;
    const char *out;
};

static const struct argp_option option_table[] = {
    {"meta", KEY_META, NULL, 0, "Print identity, members, promise and log positions", 0},
    {"log", KEY_LOG, NULL, 0, "Print the entries of the log", 0},
    {"nodes", KEY_NODES, NULL, 0, "Print the files and directories", 0},
    {"from", KEY_FROM, "SLOT", 0, "First slot of the log to print", 1},
    {"to", KEY_TO, "SLOT", 0, "Last slot of the log to print", 1},
    {"copy", KEY_COPY, NULL, 0, "Write everything to OUT, a new SQLite file", 2},
    {0},
};

/* ----------------------------------------------------------------- options */

static uint64_t parse_slot(const char *text, struct argp_state *state)
{
    char *end = NULL;
    const uint64_t slot = strtoull(text, &end, 10);
    if (*text < '0' || *text > '9' || *end != '\0') {
        argp_error(state, "\"%s\" is not a slot number", text);
    }
    return slot;
}

static error_t take_argument(struct options *options, char *argument, struct argp_state *state)
{
    if (options->dir == NULL) {
        options->dir = argument;
    } else if (options->copy && options->out == NULL) {
        options->out = argument;
    } else {
        argp_error(state, "too many arguments");
    }
    return 0;
}

static void check_options(struct options *options, struct argp_state *state)
{
    const bool any_part = options->log || options->nodes || options->meta;
    if (options->dir == NULL) {
        argp_error(state, "the folder is missing (data_dir of the replica)");
    }
    if (options->copy && options->out == NULL) {
        argp_error(state, "--copy needs the name of a new file after the folder");
    }
    if (options->copy && any_part) {
        argp_error(state, "--copy copies everything, and can't be combined with --meta, --log and "
                          "--nodes");
    }
    if (!any_part) {
        options->log = options->nodes = options->meta = true;
    }
}

static error_t parse_option(int key, char *argument, struct argp_state *state)
{
    struct options *options = state->input;
    switch (key) {
    case KEY_LOG:
        options->log = true;
        return 0;
    case KEY_NODES:
        options->nodes = true;
        return 0;
    case KEY_META:
        options->meta = true;
        return 0;
    case KEY_COPY:
        options->copy = true;
        return 0;
    case KEY_FROM:
        options->from = parse_slot(argument, state);
        return 0;
    case KEY_TO:
        options->to = parse_slot(argument, state);
        return 0;
    case ARGP_KEY_ARG:
        return take_argument(options, argument, state);
    case ARGP_KEY_END:
        check_options(options, state);
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

/* ---------------------------------------------------------------- printing */

static bool take_ballot(void *context, const struct paxos_entry *entry)
{
    struct paxos_ballot *last = context;
    *last = entry->ballot;
    return true;
}

static void print_identity(const struct store_boot *boot)
{
    printf("cell %s", boot->identity.cell);
    if ((boot->lacks & STORE_BOOT_HARD) != 0) {
        printf("\n");
    } else if (boot->hard.cell == 0) {
        printf(" (not yet formed)\n");
    } else {
        printf(" id %016" PRIx64 "\n", boot->hard.cell);
    }
    printf("replica %u identity %016" PRIx64 " incarnation %" PRIu64 "\n",
           boot->identity.replica, boot->identity.identity, boot->incarnation);
}

static void print_promise(const struct paxos_hard *hard)
{
    printf("promised %" PRIu64 ".%u round_max %" PRIu64 " firm_ms_max %" PRIu32 "\n",
           hard->promised.round, hard->promised.id, hard->round_max, hard->firm_ms_max);
    if (hard->end != PAXOS_END_NONE) {
        printf("ended: %s\n", paxos_describe_end(hard->end));
    }
}

static void print_members(const struct paxos_hard *hard)
{
    printf("members %" PRIu64 " firm %s drift_ppm %" PRIu32 "\n", hard->members.number,
           hard->members.settings.firm ? "yes" : "no", hard->members.settings.drift_ppm);
    for (uint32_t i = 0; i < hard->members.count; i++) {
        const struct paxos_member *member = &hard->members.member[i];
        printf("member %u identity %016" PRIx64 " %s%s\n", member->id, member->identity,
               member->address, member->read_replica ? " read_replica" : "");
    }
}

/* Leaves out the lines of damaged parts.  `last`: the ballot of the last entry, which shows the
 * age of its vote. */
static void print_boot(const struct store_boot *boot, struct paxos_ballot last)
{
    const bool has_hard = (boot->lacks & STORE_BOOT_HARD) == 0;
    if ((boot->lacks & STORE_BOOT_IDENTITY) == 0) {
        print_identity(boot);
    }
    if (has_hard) {
        print_promise(&boot->hard);
    }
    if ((boot->lacks & (STORE_BOOT_CHOSEN | STORE_BOOT_APPLIED)) == 0) {
        printf("chosen %" PRIu64 " applied %" PRIu64 ":%" PRIu32 " digest %016" PRIx64 "\n",
               boot->chosen_mark, boot->applied_slot, boot->applied_position, boot->digest);
    }
    printf("log %" PRIu64 "..%" PRIu64 " last ballot %" PRIu64 ".%u\n", boot->log_first,
           boot->log_last, last.round, last.id);
    if (has_hard) {
        print_members(&boot->hard);
    }
}

static void print_commands(const struct paxos_entry *entry)
{
    char text[TEXT_MAX];
    struct reader r = reader_over(entry->value.data);
    for (unsigned position = 1; read_left(&r) > 0; position++) {
        struct lease_command command;
        if (!lease_command_decode(&r, &command)) {
            printf("    %u: can't be decoded\n", position);
            return;
        }
        printf("    %u: %s\n", position, lease_command_describe(&command, text, sizeof(text)));
    }
}

static bool print_entry(void *context, const struct paxos_entry *entry)
{
    const uint64_t *chosen_mark = context;
    char text[TEXT_MAX];
    printf("%s%s\n", paxos_describe_entry(entry, text, sizeof(text)),
           entry->slot <= *chosen_mark ? "" : " (a vote; not known to be chosen)");
    if (entry->value.kind == PAXOS_COMMANDS) {
        print_commands(entry);
    }
    return true;
}

/* A row of history is followed by its events. */
static bool print_row(void *context, const struct lease_row *row)
{
    (void)context;
    char text[TEXT_MAX];
    struct lease_event event;
    printf("%s\n", lease_row_describe(row, text, sizeof(text)));
    for (uint32_t offset = 0; lease_row_next_event(row, &offset, &event);) {
        printf("    %s\n", lease_event_describe(&event, text, sizeof(text)));
    }
    return true;
}

static void print_error(void *context, const char *what)
{
    (void)context;
    fflush(stdout);
    fprintf(stderr, "lockdump: %s\n", what);
}

static bool report(const struct store *store, enum store_rc rc)
{
    if (rc != STORE_OK) {
        print_error(/* context= */ NULL, store_error(store));
    }
    return rc == STORE_OK;
}

/* Continues after an error, because the rest may be readable.  False: there was an error. */
static bool print_store(struct store *store, const struct options *options)
{
    struct store_boot boot = {0};
    bool good = report(store, store_boot(store, &boot));
    if (options->meta) {
        struct paxos_ballot last = {0};
        good &= report(store, store_visit_log(store, boot.log_last, boot.log_last, UINT32_MAX,
                                              take_ballot, &last));
        print_boot(&boot, last);
    }
    if (options->log) {
        good &= report(store, store_visit_log(store, options->from, options->to, UINT32_MAX,
                                              print_entry, &boot.chosen_mark));
    }
    if (options->nodes) {
        good &= report(store, store_visit_rows(store, print_row, NULL));
    }
    return good;
}

static bool skip_row(void *context, const struct lease_row *row)
{
    (void)context;
    (void)row;
    return true;
}

static int print_backup(const struct options *options)
{
    struct store_backup backup;
    char detail[512] = "";
    if (options->copy) {
        fprintf(stderr, "lockdump: --copy needs a folder; sqlite3(1) opens a backup itself\n");
        return EXIT_OTHER;
    }
    if (store_backup_read(options->dir, &backup, options->nodes ? print_row : skip_row, NULL,
                          detail, sizeof(detail)) != STORE_OK) {
        fflush(stdout);
        fprintf(stderr, "lockdump: %s\nlockdump: to print a store, name its folder\n", detail);
        return EXIT_OTHER;
    }
    if (options->meta) {
        printf("backup of cell %s applied %" PRIu64 ":%" PRIu32 " digest %016" PRIx64 "\n",
               backup.cell, backup.slot, backup.position, backup.digest);
    }
    if (fflush(stdout) != 0) {
        perror("lockdump: standard output");
        return EXIT_OTHER;
    }
    return EXIT_SUCCESS;
}

static int run(const struct options *options)
{
    struct store *store = NULL;
    char detail[TEXT_MAX] = "";
    const enum store_rc rc =
        store_open(options->dir, STORE_INSPECT, &store, detail, sizeof(detail));
    if (rc != STORE_OK) {
        fprintf(stderr, "lockdump: %s\n", detail);
        if (rc == STORE_BUSY) {
            fprintf(stderr, "lockdump: stop the replica first\n");
        }
        return EXIT_OTHER;
    }
    bool good;
    if (options->copy) {
        const enum store_rc copied = store_copy(store, options->out, detail, sizeof(detail));
        good = copied == STORE_OK;
        if (!good) {
            fprintf(stderr, "lockdump: %s%s\n", detail,
                    copied == STORE_DAMAGED ? "; the copy has the rest" : "");
        }
    } else {
        good = print_store(store, options);
    }
    /* Damage in a part that wasn't requested is only reported. */
    const bool whole_log = options->log && options->from <= 1 && options->to == INT64_MAX;
    const unsigned requested = STORE_DAMAGE_FILES | (whole_log ? STORE_DAMAGE_LOG : 0) |
                               (options->nodes ? STORE_DAMAGE_STATE : 0);
    good &= (store_visit_damage(store, print_error, /* context= */ NULL) & requested) == 0;
    store_close(store);
    if (fflush(stdout) != 0 || ferror(stdout)) {
        perror("lockdump: standard output");
        good = false;
    }
    return good ? EXIT_SUCCESS : EXIT_OTHER;
}

int main(int argc, char **argv)
{
    static const struct argp argp = {
        .options = option_table,
        .parser = parse_option,
        .args_doc = "DIR\nBACKUP\n--copy DIR OUT",
        .doc = "Prints the store of a stopped replica, or a backup.\v"
               "DIR is the replica's data_dir, which lockdump never changes.  Without --meta, "
               "--log or --nodes, it prints all three.\n\n"
               "Exit codes: 0 success; 1 the store is in use, damaged or unreadable; 64 wrong "
               "usage.",
    };
    struct options options = {.from = 1, .to = INT64_MAX};
    argp_err_exit_status = EXIT_USAGE_ERROR;
    argp_parse(&argp, argc, argv, 0, NULL, &options);
    struct stat found;
    const bool is_file = stat(options.dir, &found) == 0 && S_ISREG(found.st_mode);
    return is_file ? print_backup(&options) : run(&options);
}
