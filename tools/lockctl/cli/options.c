/* SPDX-License-Identifier: Apache-2.0
 *
 * options.c -- parses a command line by the tables of options.h, and refuses what doesn't fit.
 *
 * Global options may stand before or after the name of the command.  If the command has an
 * option of the same name, such as --timeout of `lockctl lock`, the position decides.
 *
 * No message repeats an argument, because a secret may have landed there by mistake.
 */
#include "tools/lockctl/cli/options.h"

#include "libclient/shared/nearest.h"

#include <assert.h>
#include <ctype.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    LONG_OPTION = UCHAR_MAX + 1, /* What getopt_long() returns for any long option. */
    NAME_SIZE = 64,              /* For the name of an option with its hyphens. */
    VERBS_SIZE = 128,            /* For the list of a command's verbs. */
};

/* The options that are valid at this point of the command line. */
struct syntax {
    const struct lockctl *ctl;
    struct option_list all; /* The options of the command or verb, and then the global ones. */
    size_t own_count;       /* How many of them are not global. */
};

/* ------------------------------------------------------------- finding options */

void option_list_add(struct option_list *list, const struct option_row *table)
{
    for (const struct option_row *row = table;
         row != NULL && (row->take != NULL || row->shared != NULL); row++) {
        if (row->shared != NULL) {
            option_list_add(list, row->shared);
        } else {
            assert(list->count < OPTIONS_MAX);
            list->rows[list->count++] = row;
        }
    }
}

size_t count_forms(const struct command *command)
{
    size_t count = 0;
    while (count < FORMS_MAX && command->forms[count].operands != NULL) {
        count++;
    }
    return count;
}

static struct syntax syntax_of(const struct lockctl *ctl)
{
    struct syntax s = {.ctl = ctl};
    if (ctl->command != NULL) {
        option_list_add(&s.all, ctl->verb != NULL ? ctl->verb->options : ctl->command->options);
    }
    s.own_count = s.all.count;
    option_list_add(&s.all, global_options);
    return s;
}

static bool has_letter(const struct option_row *row, int letter)
{
    return row->letters != NULL && strchr(row->letters, letter) != NULL;
}

/* Finds the option whose full name is the first `size` bytes of `name`; NULL if there is none. */
static const struct option_row *find_named(const struct syntax *s, const char *name, size_t size)
{
    for (size_t i = 0; i < s->all.count; i++) {
        const struct option_row *row = s->all.rows[i];
        if (row->name != NULL && strlen(row->name) == size && memcmp(row->name, name, size) == 0) {
            return row;
        }
    }
    return NULL;
}

bool has_unused_option(const struct lockctl *ctl, const char *name)
{
    const struct syntax s = syntax_of(ctl);
    const struct option_row *row = find_named(&s, name, strlen(name));
    for (size_t i = 0; i < s.own_count; i++) {
        if (s.all.rows[i] == row) {
            return (ctl->given_options & UINT32_C(1) << i) == 0;
        }
    }
    return false;
}

/* What a word such as --le stands for. */
struct meaning {
    const struct option_row *row;   /* NULL: there is no such option. */
    const struct option_row *rival; /* Not NULL: the word is ambiguous. */
};

/* A full name wins over an abbreviation: `get --ca FILE` isn't --cache.  Among abbreviations the
 * lowest rank wins, and within a rank the command's options win over the global ones. */
static struct meaning find_meaning(const struct syntax *s, const char *word)
{
    const char *name = word + strlen("--");
    const size_t size = strcspn(name, "=");
    struct meaning found = {.row = find_named(s, name, size)};
    if (found.row != NULL || size == 0) {
        return found;
    }
    unsigned best = UINT_MAX;
    for (size_t i = 0; i < s->all.count; i++) {
        const struct option_row *row = s->all.rows[i];
        const unsigned order = 2 * row->rank + (i >= s->own_count);
        if (row->name != NULL && strncmp(row->name, name, size) == 0 && order <= best) {
            found.row = order < best ? row : found.row;
            found.rival = order < best ? NULL : row;
            best = order;
        }
    }
    return found;
}

/* The name of the option that is most like the first `size` bytes of `name`, or NULL. */
static const char *find_similar(const struct syntax *s, const char *name, size_t size)
{
    char typed[NEAREST_SIZE_MAX + 1];
    if (size > NEAREST_SIZE_MAX) {
        return NULL;
    }
    memcpy(typed, name, size);
    typed[size] = 0;
    struct nearest nearest = {.typed = typed};
    for (size_t i = 0; i < s->all.count; i++) {
        if (s->all.rows[i]->name != NULL) {
            nearest_consider(&nearest, s->all.rows[i]->name);
        }
    }
    return nearest.word;
}

/* --------------------------------------------------------------------- refusals */

const char *command_name(const struct lockctl *ctl)
{
    return ctl->command != NULL ? ctl->command->name : "";
}

enum exit_code usage_error(const struct lockctl *ctl, const char *format, ...)
{
    const char *command = command_name(ctl);
    va_list arguments;
    fprintf(stderr, "lockctl: %s%s", command, ctl->command != NULL ? ": " : "");
    va_start(arguments, format);
    put_message(format, arguments);
    va_end(arguments);
    const bool asks = format[strlen(format) - 1] == '?'; /* "did you mean ...?" */
    fprintf(stderr, "%s lockctl %s%s--help\n", asks ? " See" : "; see", command,
            ctl->command != NULL ? " " : "");
    return EXIT_USAGE;
}

bool is_word(const char *text)
{
    const size_t size = strspn(text, "abcdefghijklmnopqrstuvwxyz-");
    return size > 0 && size <= NEAREST_SIZE_MAX && (text[size] == 0 || text[size] == '=');
}

static bool takes_value(const struct lockctl *ctl)
{
    return ctl->command != NULL && ctl->command->takes_value;
}

/* Refuses an unknown option, and repeats the first `size` bytes of `shown`, which may be 0. */
static void refuse_unknown(const struct lockctl *ctl, const char *shown, size_t size)
{
    usage_error(ctl, "unknown option%s%.*s%s", size > 0 ? " " : "", (int)size, shown,
                ctl->command == NULL ? "; the options of a command follow its name"
                : takes_value(ctl)   ? "; if it is the VALUE, put -- before it"
                                     : "");
}

/* If the word is an option of another tool, names the equivalent here, and exits. */
static void refuse_habit(const struct syntax *s, const char *hyphens, const char *word,
                         size_t size)
{
    const struct option_habit *h = find_option_habit(s->ctl, word, size);
    if (h != NULL && h->here != NULL && find_named(s, h->here, strcspn(h->here, " ")) != NULL) {
        exit((int)usage_error(s->ctl, "unknown option %s%s; did you mean --%s?", hyphens, h->word,
                              h->here));
    }
    if (h != NULL && h->advice != NULL) {
        exit((int)usage_error(s->ctl, "unknown option %s%s; %s", hyphens, h->word, h->advice));
    }
}

static void refuse_long(const struct syntax *s, const char *word, bool lacks_argument)
{
    const size_t size = strcspn(word + 2, "=");
    const struct meaning meant = find_meaning(s, word);
    if (meant.row == NULL || meant.rival != NULL) {
        refuse_habit(s, "--", word + 2, size);
    }
    const char *similar = find_similar(s, word + 2, size);
    if (meant.rival != NULL) {
        usage_error(s->ctl, "--%.*s is ambiguous; did you mean --%s or --%s?", (int)size,
                    meant.row->name, meant.row->name, meant.rival->name);
    } else if (meant.row != NULL) {
        usage_error(s->ctl, "--%s %s", meant.row->name,
                    lacks_argument ? "needs an argument" : "takes no argument");
    } else if (similar != NULL) {
        usage_error(s->ctl, "unknown option; did you mean --%s?", similar);
    } else {
        refuse_unknown(s->ctl, word, !takes_value(s->ctl) && is_word(word) ? size + 2 : 0);
    }
}

static void refuse_short(const struct syntax *s, const char *word, bool lacks_argument)
{
    const char shown[] = {'-', (char)optopt};
    if (lacks_argument) {
        usage_error(s->ctl, "-%c needs an argument", optopt);
        return;
    }
    refuse_habit(s, "-", &shown[1], 1);
    const bool may_show =
        isgraph((unsigned char)optopt) && (!takes_value(s->ctl) || word[2] == 0);
    refuse_unknown(s->ctl, shown, may_show ? sizeof shown : 0);
}

/* Exits on a word such as `-timeout=5s`.  Go programs accept that, but getopt() would read it as
 * -t, -i and so on. */
static void refuse_one_hyphen(const struct syntax *s, const char *word)
{
    if (word[0] != '-' || word[1] == '-' || strlen(word) < 4) {
        return;
    }
    const size_t size = strcspn(word + 1, "=");
    refuse_habit(s, "-", word + 1, size);
    const struct option_row *row = find_named(s, word + 1, size);
    if (row != NULL && !has_letter(row, 'h')) { /* -help works, as -h. */
        exit((int)usage_error(s->ctl, "unknown option -%s; did you mean --%s?", row->name,
                              row->name));
    }
}

bool check_value(const struct lockctl *ctl, const char *value)
{
    const struct syntax s = syntax_of(ctl);
    const struct option_row *row =
        strncmp(value, "--", 2) == 0 ? find_named(&s, value + 2, strcspn(value + 2, "=")) : NULL;
    if (row != NULL) {
        usage_error(ctl, "expected VALUE but found --%s; options go before NAME", row->name);
    }
    return row == NULL;
}

/* ------------------------------------------------------------------------ parsing */

/* The next word that getopt_long() will take for an option, or "" if there is none. */
static const char *find_word(int argc, char **argv, bool stops_at_operand)
{
    for (int i = optind > 0 ? optind : 1; i < argc; i++) {
        if (argv[i][0] == '-' && argv[i][1] != 0) {
            return strcmp(argv[i], "--") == 0 ? "" : argv[i];
        }
        if (stops_at_operand) {
            break;
        }
    }
    return "";
}

/* Calls getopt_long() with all short options, but only with the long option `meant`, if any.
 * getopt_long() doesn't know about ranks, so it must not resolve abbreviations. */
static int call_getopt(const struct syntax *s, int argc, char **argv, bool stops_at_operand,
                       const struct option_row *meant)
{
    char shorts[4 * OPTIONS_MAX];
    /* With the leading colon, getopt_long() returns ':' for a missing argument. */
    char *end = stpcpy(shorts, stops_at_operand ? "+:" : ":");
    for (size_t i = 0; i < s->all.count; i++) {
        const struct option_row *row = s->all.rows[i];
        for (const char *letter = row->letters; letter != NULL && *letter != 0; letter++) {
            assert(end + sizeof "x:" <= shorts + sizeof shorts);
            *end++ = *letter;
            end = stpcpy(end, row->argument != NULL ? ":" : "");
        }
    }
    struct option longs[2] = {{.name = NULL}, {.name = NULL}};
    if (meant != NULL) {
        longs[0] = (struct option){
            .name = meant->name,
            .has_arg = meant->argument != NULL ? required_argument : no_argument,
            .val = LONG_OPTION};
    }
    opterr = 0;
    return getopt_long(argc, argv, shorts, longs, NULL);
}

/* Reads one option, and returns its index in `s->all`, or -1 after the last.  Exits on errors.
 * `ret_name` is the option's name for messages: its letter if that was typed. */
static int next_option(const struct syntax *s, int argc, char **argv, bool stops_at_operand,
                       char ret_name[NAME_SIZE])
{
    const char *word = find_word(argc, argv, stops_at_operand);
    refuse_one_hyphen(s, word);
    const bool is_long = strncmp(word, "--", 2) == 0;
    const struct meaning meant = is_long ? find_meaning(s, word) : (struct meaning){.row = NULL};
    const int option =
        call_getopt(s, argc, argv, stops_at_operand, meant.rival == NULL ? meant.row : NULL);
    if (option == '?' || option == ':') {
        (is_long ? refuse_long : refuse_short)(s, word, /* lacks_argument= */ option == ':');
        exit(EXIT_USAGE);
    }
    for (size_t i = 0; option != -1 && i < s->all.count; i++) {
        if (option == LONG_OPTION ? s->all.rows[i] == meant.row
                                  : has_letter(s->all.rows[i], option)) {
            if (option == LONG_OPTION) {
                snprintf(ret_name, NAME_SIZE, "--%s", s->all.rows[i]->name);
            } else {
                snprintf(ret_name, NAME_SIZE, "-%c", option);
            }
            return (int)i;
        }
    }
    return -1;
}

static bool apply_option(struct lockctl *ctl, const struct option_row *row, const char *name,
                         void *target)
{
    return row->take(&(struct option_input){.ctl = ctl,
                                            .row = row,
                                            .name = name,
                                            .argument = row->argument != NULL ? optarg : NULL,
                                            .target = (char *)target + row->offset});
}

bool parse_global_options(struct lockctl *ctl, int argc, char **argv)
{
    const struct syntax s = syntax_of(ctl);
    char name[NAME_SIZE];
    for (int i; (i = next_option(&s, argc, argv, /* stops_at_operand= */ true, name)) >= 0;) {
        if (!apply_option(ctl, s.all.rows[i], name, ctl)) {
            return false;
        }
        ctl->timeout_given |= s.all.rows[i]->offset == offsetof(struct lockctl, timeout_ms);
    }
    return true;
}

/* A second value normally replaces the first.  For a condition, such as --if-lock, that would
 * silently drop a safeguard. */
static bool replaces_condition(const struct option_row *row, const char *earlier)
{
    return earlier != NULL && row->argument != NULL && row->name != NULL &&
           strncmp(row->name, "if-", strlen("if-")) == 0 && strcmp(earlier, optarg) != 0;
}

bool parse_options(struct lockctl *ctl, int argc, char **argv, void *target)
{
    const char *arguments[OPTIONS_MAX] = {NULL};
    const struct syntax s = syntax_of(ctl);
    const bool stops = ctl->verb == NULL && ctl->command->stops_at_operand;
    char name[NAME_SIZE];
    for (int i; (i = next_option(&s, argc, argv, stops, name)) >= 0;) {
        if (replaces_condition(s.all.rows[i], arguments[i])) {
            usage_error(ctl, "%s is given twice; for several conditions, use lockctl txn", name);
            return false;
        }
        arguments[i] = optarg;
        if ((size_t)i < s.own_count) {
            ctl->given_options |= UINT32_C(1) << i;
            if (!apply_option(ctl, s.all.rows[i], name, target)) {
                return false;
            }
        } else if (apply_option(ctl, s.all.rows[i], name, ctl)) {
            ctl->has_new_options = true;
        } else {
            exit(EXIT_USAGE);
        }
    }
    connect_client(ctl);
    return true;
}

void parse_no_options(struct lockctl *ctl, int argc, char **argv)
{
    const struct syntax s = syntax_of(ctl);
    assert(s.own_count == 0);
    (void)parse_options(ctl, argc, argv, /* target= */ ctl);
}

/* -------------------------------------------------------------------------- verbs */

enum exit_code expect_verb(const struct lockctl *ctl)
{
    char verbs[VERBS_SIZE] = "";
    const size_t count = count_forms(ctl->command);
    for (size_t i = 0; i < count; i++) {
        const size_t size = strlen(verbs);
        snprintf(verbs + size, sizeof verbs - size, "%s%s",
                 i == 0          ? ""
                 : i + 1 < count ? ", "
                                 : " or ",
                 ctl->command->forms[i].verb);
    }
    return usage_error(ctl, "expected %s", verbs);
}

enum exit_code run_verb(struct lockctl *ctl, int argc, char **argv)
{
    parse_no_options(ctl, argc, argv);
    for (size_t i = 0; optind < argc && i < count_forms(ctl->command); i++) {
        if (strcmp(argv[optind], ctl->command->forms[i].verb) == 0) {
            ctl->verb = &ctl->command->forms[i];
            argc -= optind;
            argv += optind;
            optind = 0; /* Restarts getopt. */
            return ctl->verb->run(ctl, argc, argv);
        }
    }
    return expect_verb(ctl);
}

bool check_verb_options(const struct lockctl *ctl, const char *verb)
{
    const struct syntax s = syntax_of(ctl);
    for (size_t i = 0; i < s.own_count; i++) {
        const struct option_row *row = s.all.rows[i];
        bool fits = row->verbs[0] == NULL || (ctl->given_options & UINT32_C(1) << i) == 0;
        for (size_t k = 0; k < ROW_WORDS_MAX && row->verbs[k] != NULL; k++) {
            fits |= strcmp(row->verbs[k], verb) == 0;
        }
        if (!fits) {
            usage_error(ctl, "%s has no option --%s", verb, row->name);
            return false;
        }
    }
    return true;
}
