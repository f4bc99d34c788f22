/* SPDX-License-Identifier: Apache-2.0
 *
 * options.h -- how a command describes itself and its options, and the parser of these tables.
 *
 * Each command has a `struct command` beside its code, and one row for each option:
 *
 *     static const struct option_row top_options[] = {
 *         {"interval", .argument = "D", SETS_DURATION(struct top, interval_ms), .min = 100,
 *          .help = "refresh every D (default 2s)"},
 *         OPTIONS_END};
 *
 * parse_options() stores the argument in the command's struct, and help.c prints the row for
 * --help.  At build time, fill_templates.py reads the same rows from the source, and writes the
 * option lists of lockctl(1) and the bash completion.  So texts in these tables must be string
 * literals.
 */
#ifndef TOOLS_LOCKCTL_CLI_OPTIONS_H
#define TOOLS_LOCKCTL_CLI_OPTIONS_H

#include "tools/lockctl/lockctl.h"

#include <getopt.h>
#include <stddef.h>

enum {
    OPTIONS_MAX = 32, /* Of one command, together with the global options. */
    FORMS_MAX = 9,    /* Usage lines of one command. */
    ROW_WORDS_MAX = 5,
};

/* ------------------------------------------------------------------ the tables */

/* What the shell offers for an option's argument, besides the row's `words`. */
enum completion {
    COMPLETE_NOTHING,
    COMPLETE_FILE,
    COMPLETE_FOLDER,
    COMPLETE_NODE,
    COMPLETE_ACL,
};

/* One occurrence of an option, on the command line or in the environment. */
struct option_input {
    struct lockctl *ctl;
    const struct option_row *row;
    const char *name;     /* For messages: "--count", or the name of the variable. */
    const char *argument; /* NULL if the option takes none. */
    void *target;         /* The member that SETS_...() names, or else the command's struct. */
};

struct option_row {
    const char *name;     /* Without the hyphens; NULL if there is only a short form. */
    const char *letters;  /* The short forms, such as "rR"; may be NULL. */
    const char *argument; /* The argument's name in the help; NULL if the option takes none. */
    const char *help;     /* Begins in lower case, and has no period at its end. */
    const char *variable; /* For a global option, the environment variable that presets it. */

    /* An abbreviation means the matching option with the lowest rank.  A new option needs a
     * higher rank than released ones that begin alike, so that it never breaks a script. */
    unsigned rank;

    /* Applies the option, or prints why it is refused and returns false. */
    bool (*take)(const struct option_input *in);
    size_t offset, size; /* Of the member that SETS_...() names. */
    uint64_t min, max;   /* The range of a number, or of a duration in ms; `max` 0: no limit. */
    const char *expects; /* Replaces "a number" or "a duration" in the refusal; may be NULL. */

    const char *verbs[ROW_WORDS_MAX]; /* The verbs that accept the option; none: all do. */
    /* Options or verbs that the command refuses together with this option.  They are only for
     * the help and the completion, which also applies them in the other direction. */
    const char *excludes[ROW_WORDS_MAX];
    enum completion completes;
    const char *words; /* Arguments that the shell offers, separated by spaces; may be NULL. */

    /* If set, the row only stands for the rows of this table, which several commands share.
     * The command's struct must begin with the struct that those rows write to. */
    const struct option_row *shared;
};

/* clang-format off */
#define OPTIONS_END {.take = NULL}

/* These stand in a row instead of `.take`, if the option only sets one member of a struct.  A
 * member of an unsuitable type doesn't compile. */
#define SETS_FLAG(type, member) SETS(type, member, bool: store_flag)
#define SETS_TEXT(type, member) SETS(type, member, const char *: store_text)
#define SETS_NUMBER(type, member) SETS_INTEGER(type, member, store_number)
#define SETS_DURATION(type, member) SETS_INTEGER(type, member, store_duration)

#define SETS_INTEGER(type, member, store) \
    SETS(type, member, int: (store), uint32_t: (store), uint64_t: (store))
#define SETS(type, member, ...) \
    .take = _Generic(((type *)0)->member, __VA_ARGS__), .offset = offsetof(type, member), \
    .size = sizeof(((type *)0)->member)
/* clang-format on */

/* One usage line of a command. */
struct form {
    const char *verb;     /* Such as "set" in `lockctl acl set`; may be NULL. */
    const char *operands; /* Not NULL, but may be empty. */
    const char *help;     /* What the verb does; may be NULL. */
    /* Only for commands that use run_verb(), whose verbs parse their own options. */
    enum exit_code (*run)(struct lockctl *ctl, int argc, char **argv);
    const struct option_row *options;
};

/* What runs the client of a command. */
enum driver {
    DRIVER_THREAD,  /* A thread of the library. */
    DRIVER_COMMAND, /* The command, which calls lockd_process() or starts the thread itself. */
    DRIVER_NONE,    /* The command doesn't use the cell, so `ctl->client` is NULL. */
};

struct command {
    const char *name;
    enum exit_code (*run)(struct lockctl *ctl, int argc, char **argv);
    enum driver driver;
    const struct option_row *options; /* NULL: the command has only the global options. */
    bool stops_at_operand; /* parse_options() returns at the first operand. */
    bool takes_value;      /* An operand is a content, which may be secret or begin with -. */
    struct form forms[FORMS_MAX];
    const char *summary;      /* One line, which `lockctl --help` shows too. */
    const char *text, *notes; /* Lines that --help prints before and after the options, or NULL. */
};

extern const struct option_row global_options[];
extern const struct option_row if_lock_options[]; /* Sets `ctl->if_held`. */

/* The rows of some tables, with the shared tables expanded. */
struct option_list {
    const struct option_row *rows[OPTIONS_MAX];
    size_t count;
};

/* Appends the rows of `table`, which may be NULL. */
void option_list_add(struct option_list *list, const struct option_row *table);

/* The number of the command's usage lines. */
size_t count_forms(const struct command *command);

/* --------------------------------------------------------------------- parsing */

/* Takes the global options from the environment, and then from the words before the command.
 * Returns false after printing why one is refused. */
bool parse_environment(struct lockctl *ctl);
bool parse_global_options(struct lockctl *ctl, int argc, char **argv);

/* Applies the options of the running command or verb to `target`, and global options to `ctl`.
 * Then makes the client, and leaves `optind` at the first operand.  Returns false after printing
 * why an argument is refused.  Exits after --help, and on any other error. */
bool parse_options(struct lockctl *ctl, int argc, char **argv, void *target);

/* parse_options() for a command or verb that has no options of its own. */
void parse_no_options(struct lockctl *ctl, int argc, char **argv);

/* Runs the form of the command whose verb is the first operand. */
enum exit_code run_verb(struct lockctl *ctl, int argc, char **argv);

/* Prints which verbs the command has, and returns EXIT_USAGE. */
enum exit_code expect_verb(const struct lockctl *ctl);

/* Returns false, after printing a message, if a given option's `verbs` lack this verb. */
bool check_verb_options(const struct lockctl *ctl, const char *verb);

/* Returns false, after printing a message, if a VALUE is the name of a long option. */
bool check_value(const struct lockctl *ctl, const char *value);

/* The `take` functions behind SETS_...(). */
bool store_flag(const struct option_input *in);
bool store_text(const struct option_input *in);
bool store_number(const struct option_input *in);
bool store_duration(const struct option_input *in);

/* Parse the argument, and check it against the row's range.  They return false after printing
 * what the option takes. */
bool take_number(const struct option_input *in, uint64_t *ret_number);
bool take_duration(const struct option_input *in, uint64_t *ret_ms);

/* ------------------------------------------------------------------------ help */

void print_help(void);
void print_command_help(const struct command *command);
void print_version(void);

/* ---------------------------------------------------------------- unknown words */

/* Whether a message may repeat the text.  That is so if it has only lower-case letters and
 * hyphens before any =, as commands and options do, and secrets hardly ever. */
bool is_word(const char *text);

/* Refuses an unknown command, and suggests a similar one or says what else helps. */
enum exit_code refuse_command(const struct lockctl *ctl, const char *typed);

/* An option of another tool, which users may type from habit. */
struct option_habit {
    const char *word;    /* Without its hyphens. */
    const char *here;    /* The equivalent option, perhaps with an argument, or NULL. */
    const char *advice;  /* For commands that have no equivalent option; may be NULL. */
    const char *command; /* The only command that the habit concerns; NULL: all. */
};

/* Finds the first `size` bytes of `word` among the habits; NULL if they aren't one. */
const struct option_habit *find_option_habit(const struct lockctl *ctl, const char *word,
                                             size_t size);

#endif
