/* SPDX-License-Identifier: Apache-2.0
 *
 * options.c -- the options of lockctl, which all subcommands share, and those of a subcommand.
 *
 * Users type lockctl's own options before the name of the subcommand or after it.  So a
 * subcommand parses its options with next_option(), which takes the others out.  If both have
 * an option of the same name, such as --timeout of `lockctl lock`, its place decides.
 *
 * Scripts can set lockctl's own options once, by environment variables.  An option on the
 * command line overrides its variable.
 *
 * No message repeats an argument, because a secret may have landed there by mistake.
 */
#include "tools/lockctl/lockctl.h"

#include "libclient/shared/nearest.h"

#include <assert.h>
#include <getopt.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { WORD_SIZE = 32 }; /* Of a variable's value, such as "table", with its NUL. */

#define GLOBAL_SHORTS "o:vV"

static const struct option global_options[] = {
    {"endpoints", required_argument, NULL, 'e'},
    {"ca", required_argument, NULL, 'a'},
    {"cert", required_argument, NULL, 'c'},
    {"key", required_argument, NULL, 'k'},
    {"credential", required_argument, NULL, 'r'},
    {"output", required_argument, NULL, 'o'},
    {"timeout", required_argument, NULL, 't'},
    {"help", no_argument, NULL, 'h'},
    {"verbose", no_argument, NULL, 'v'},
    {"version", no_argument, NULL, 'V'},
    OPTIONS_LATER,
    {"tls-name", required_argument, NULL, 'n'},
    {NULL, 0, NULL, 0},
};

/* ------------------------------------------------------------- words of options */

/* The option whose name is the first `size` bytes of `name`; NULL: there is none. */
static const struct option *find_long(const struct option *longs, const char *name, size_t size)
{
    for (const struct option *o = longs; o->name != NULL; o++) {
        if (size > 0 && strlen(o->name) == size && memcmp(o->name, name, size) == 0) {
            return o;
        }
    }
    return NULL;
}

/* The next word that getopt_long() takes for an option.  NULL: there is none. */
static const char *find_word(int argc, char **argv, bool permutes)
{
    for (int i = optind > 0 ? optind : 1; i < argc; i++) {
        if (argv[i][0] == '-' && argv[i][1] != 0) {
            return strcmp(argv[i], "--") == 0 ? NULL : argv[i];
        }
        if (!permutes) {
            return NULL;
        }
    }
    return NULL;
}

/* What a word such as --le stands for. */
struct meaning {
    const struct option *option; /* NULL: there is no such option. */
    const struct option *rival;  /* Not NULL: the word is ambiguous. */
    bool is_global;
};

/* Looks at the options from `*next` up to and including the next OPTIONS_LATER. */
static struct meaning find_abbreviated(const struct option **next, const char *name, size_t size)
{
    struct meaning found = {.option = NULL};
    for (bool more = true; more && (*next)->name != NULL; ++*next) {
        more = (*next)->name[0] != 0;
        if (strncmp((*next)->name, name, size) == 0) {
            *(found.option == NULL ? &found.option : &found.rival) = *next;
        }
    }
    return found;
}

/* A whole name goes before an abbreviation: `get --ca FILE` isn't --cache.  Then older options go
 * before later ones, and a subcommand's options before lockctl's own. */
static struct meaning find_meaning(const struct option *longs, const char *word)
{
    const struct option *tables[] = {longs, global_options};
    const char *name = word + strlen("--");
    const size_t size = strcspn(name, "=");
    for (size_t i = 0; i < 2; i++) {
        const struct option *whole = find_long(tables[i], name, size);
        if (whole != NULL) {
            return (struct meaning){.option = whole, .is_global = i == 1};
        }
    }
    struct meaning found = {.option = NULL};
    for (size_t i = 0;
         size > 0 && found.option == NULL && (tables[0]->name != NULL || tables[1]->name != NULL);
         i = 1 - i) {
        found = find_abbreviated(&tables[i], name, size);
        found.is_global = i == 1;
    }
    return found;
}

/* --------------------------------------------------------------------- refusals */

/* The option of this name of the subcommand or of lockctl itself. */
static const struct option *find_any(const struct option *longs, const char *name, size_t size)
{
    const struct option *o = find_long(longs, name, size);
    return o != NULL ? o : find_long(global_options, name, size);
}

/* Refuses an option of another tool with what does the same here.  Returns if it is none. */
static void refuse_habit(const struct lockctl *ctl, const struct option *longs,
                         const char *hyphens, const char *word, size_t size)
{
    const struct option_habit *h = find_option_habit(ctl, word, size);
    if (h == NULL) {
        return;
    }
    if (h->here != NULL && find_any(longs, h->here, strcspn(h->here, " ")) != NULL) {
        usage_error(ctl, "there is no option %s%s; did you mean --%s?", hyphens, h->word,
                    h->here);
        exit(EXIT_USAGE);
    }
    if (h->advice != NULL) {
        usage_error(ctl, "there is no option %s%s; %s", hyphens, h->word, h->advice);
        exit(EXIT_USAGE);
    }
}

/* The option whose name is most like the first `size` bytes of `name`; NULL: none is. */
static const char *find_similar(const struct option *longs, const char *name, size_t size)
{
    char typed[NEAREST_SIZE_MAX + 1];
    if (size > NEAREST_SIZE_MAX) {
        return NULL;
    }
    memcpy(typed, name, size);
    typed[size] = 0;
    struct nearest nearest = {.typed = typed};
    for (const struct option *o = longs; o->name != NULL; o++) {
        nearest_consider(&nearest, o->name);
    }
    for (const struct option *o = global_options; o->name != NULL; o++) {
        nearest_consider(&nearest, o->name);
    }
    return nearest.word;
}

bool is_word(const char *text)
{
    const size_t size = strspn(text, "abcdefghijklmnopqrstuvwxyz-");
    return size > 0 && size <= NEAREST_SIZE_MAX && (text[size] == 0 || text[size] == '=');
}

bool check_value(const struct lockctl *ctl, const struct option *longs, const char *value)
{
    const struct option *o = strncmp(value, "--", 2) == 0
                                 ? find_any(longs, value + 2, strcspn(value + 2, "="))
                                 : NULL;
    if (o != NULL) {
        usage_error(ctl, "--%s is where VALUE is expected; options go before NAME", o->name);
    }
    return o == NULL;
}

static bool takes_value(const struct lockctl *ctl)
{
    return ctl->command != NULL && strstr(ctl->command->usage, "VALUE") != NULL;
}

/* What to do with a word that is no option at its place. */
static const char *advice(const struct lockctl *ctl)
{
    return ctl->command == NULL ? "; the options of a command follow its name"
           : takes_value(ctl)   ? "; if it is the VALUE, put -- before it"
                                : "";
}

/* Without repeating the word, which may be a VALUE. */
static void refuse_word(const struct lockctl *ctl)
{
    usage_error(ctl, "a word that begins with - is no option%s", advice(ctl));
}

__attribute__((noreturn)) static void refuse_long(const struct lockctl *ctl, int refusal,
                                                  const char *word, const struct option *longs)
{
    const size_t size = strcspn(word + 2, "=");
    const struct meaning meant = find_meaning(longs, word);
    if (meant.option == NULL || meant.rival != NULL) {
        refuse_habit(ctl, longs, "--", word + 2, size);
    }
    const char *similar = find_similar(longs, word + 2, size);
    if (meant.rival != NULL) {
        usage_error(ctl, "--%.*s is ambiguous; did you mean --%s or --%s?", (int)size,
                    meant.option->name, meant.option->name, meant.rival->name);
    } else if (meant.option != NULL) {
        usage_error(ctl, "--%s %s", meant.option->name,
                    refusal == ':' ? "needs an argument" : "takes no argument");
    } else if (similar != NULL) {
        usage_error(ctl, "there is no such option; did you mean --%s?", similar);
    } else if (!takes_value(ctl) && is_word(word)) {
        usage_error(ctl, "there is no option %.*s%s", (int)strcspn(word, "="), word,
                    advice(ctl));
    } else {
        refuse_word(ctl);
    }
    exit(EXIT_USAGE);
}

__attribute__((noreturn)) static void refuse_short(const struct lockctl *ctl, int refusal,
                                                   const char *word, const struct option *longs)
{
    const char letter = (char)optopt;
    if (refusal != ':') {
        refuse_habit(ctl, longs, "-", &letter, 1);
    }
    if (refusal == ':') {
        usage_error(ctl, "-%c needs an argument", letter);
    } else if (letter > ' ' && letter < 127 && (!takes_value(ctl) || word[2] == 0)) {
        usage_error(ctl, "there is no option -%c%s", letter, advice(ctl));
    } else {
        refuse_word(ctl);
    }
    exit(EXIT_USAGE);
}

/* `-timeout=5s`, as programs in Go take it, would be read as -t -i and so on. */
static void refuse_one_hyphen(const struct lockctl *ctl, const struct option *longs,
                              const char *word)
{
    if (word[0] != '-' || word[1] == '-' || strlen(word) < 4) {
        return;
    }
    const size_t size = strcspn(word + 1, "=");
    refuse_habit(ctl, longs, "-", word + 1, size);
    const struct option *o = find_any(longs, word + 1, size);
    if (o != NULL && o->val != 'h') { /* -help is -h. */
        usage_error(ctl, "there is no option -%s; did you mean --%s?", o->name, o->name);
        exit(EXIT_USAGE);
    }
}

enum exit_code usage_error(const struct lockctl *ctl, const char *format, ...)
{
    const char *command = ctl->command != NULL ? ctl->command->name : "";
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

/* --------------------------------------------------------------- lockctl's own options */

/* `option` is the option or the variable that has the word. */
static bool take_output(struct lockctl *ctl, const char *option, const char *word)
{
    static const char *const words[] = {
        [OUTPUT_SIMPLE] = "simple", [OUTPUT_JSON] = "json", [OUTPUT_TABLE] = "table"};
    for (unsigned i = 0; i < sizeof words / sizeof words[0]; i++) {
        if (strcasecmp(word, words[i]) == 0) {
            ctl->output = (enum output)i;
            return true;
        }
    }
    usage_error(ctl, "%s takes simple, json or table", option);
    return false;
}

static bool take_timeout(struct lockctl *ctl, const char *option, const char *word)
{
    return take_duration(ctl, option, word, /* min_ms= */ 1, &ctl->timeout_ms);
}

/* NULL: the variable is not set, or empty. */
static const char *environment(const char *name)
{
    const char *value = getenv(name);
    return value != NULL && *value != 0 ? value : NULL;
}

/* The same without blanks and line ends around the value, as files of variables may have them.
 * A value that is too long to be right stays as it is. */
static const char *environment_word(const char *name, char word[WORD_SIZE])
{
    static const char blanks[] = " \t\r\n";
    const char *value = getenv(name);
    if (value == NULL) {
        return NULL;
    }
    value += strspn(value, blanks);
    size_t size = strlen(value);
    while (size > 0 && strchr(blanks, value[size - 1]) != NULL) {
        size--;
    }
    if (size >= WORD_SIZE) {
        return value;
    }
    memcpy(word, value, size);
    word[size] = 0;
    return size > 0 ? word : NULL;
}

static bool is_off(const char *word)
{
    return strcmp(word, "0") == 0 || strcasecmp(word, "false") == 0 ||
           strcasecmp(word, "no") == 0 || strcasecmp(word, "off") == 0;
}

bool take_environment(struct lockctl *ctl)
{
    char words[3][WORD_SIZE];
    const char *endpoints = environment("LOCKD_ENDPOINTS");
    const char *output = environment_word("LOCKD_OUTPUT", words[0]);
    const char *timeout = environment_word("LOCKD_TIMEOUT", words[1]);
    const char *verbose = environment_word("LOCKD_VERBOSE", words[2]);
    ctl->verbose = verbose != NULL && !is_off(verbose);
    ctl->endpoints = endpoints != NULL ? endpoints : ctl->endpoints;
    ctl->ca = environment("LOCKD_CA");
    ctl->cert = environment("LOCKD_CERT");
    ctl->key = environment("LOCKD_KEY");
    ctl->credential = environment("LOCKD_CREDENTIAL_FILE");
    ctl->tls_name = environment("LOCKD_TLS_NAME");
    return (output == NULL || take_output(ctl, "LOCKD_OUTPUT", output)) &&
           (timeout == NULL || take_timeout(ctl, "LOCKD_TIMEOUT", timeout));
}

/* False: refused with a message. */
static bool take_global(struct lockctl *ctl, int option)
{
    switch (option) {
    case 'e':
        ctl->endpoints = optarg;
        break;
    case 'a':
        ctl->ca = optarg;
        break;
    case 'c':
        ctl->cert = optarg;
        break;
    case 'k':
        ctl->key = optarg;
        break;
    case 'r':
        ctl->credential = optarg;
        break;
    case 'n':
        ctl->tls_name = optarg;
        break;
    case 'o':
        return take_output(ctl, "--output", optarg);
    case 't':
        return take_timeout(ctl, "--timeout", optarg);
    case 'v':
        ctl->verbose = true;
        break;
    case 'h':
        print_help();
        exit(EXIT_DONE);
    case 'V':
        print_version();
        exit(EXIT_DONE);
    default:
        assert(false);
    }
    return true;
}

/* ------------------------------------------------------------------------ parsing */

/* One step of getopt_long().  `ret_global`: the option is one of lockctl itself. */
static int step(const struct lockctl *ctl, int argc, char **argv, const char *shorts,
                const struct option *longs, bool *ret_global)
{
    char all_shorts[64];
    const bool permutes = shorts[0] != '+';
    const char *word = find_word(argc, argv, permutes);
    word = word != NULL ? word : "";
    refuse_one_hyphen(ctl, longs, word);
    const bool is_long = strncmp(word, "--", 2) == 0;
    struct option meant[2] = {{.name = NULL}, {.name = NULL}};
    if (is_long) {
        const struct meaning found = find_meaning(longs, word);
        meant[0] = found.option != NULL && found.rival == NULL ? *found.option : meant[0];
        *ret_global = found.is_global && meant[0].val != 'h'; /* A subcommand has its own help. */
    }
    /* With the colon, getopt() tells a missing argument from an unknown option. */
    const int size = snprintf(all_shorts, sizeof all_shorts, "%s:%s" GLOBAL_SHORTS,
                              permutes ? "" : "+", shorts + !permutes);
    assert(size > 0 && (size_t)size < sizeof all_shorts);
    opterr = 0;
    const int option = getopt_long(argc, argv, all_shorts, meant, NULL);
    if (option == '?' || option == ':') {
        (is_long ? refuse_long : refuse_short)(ctl, option, word, longs);
    }
    if (option > 0 && !is_long) {
        *ret_global = strchr(shorts, option) == NULL;
    }
    return option;
}

int next_option(struct lockctl *ctl, int argc, char **argv, const char *shorts,
                const struct option *longs)
{
    bool is_global = false;
    int option;
    while ((option = step(ctl, argc, argv, shorts, longs, &is_global)) != -1 && is_global) {
        if (!take_global(ctl, option)) {
            exit(EXIT_USAGE);
        }
        ctl->has_new_options = true;
    }
    if (option == 'h') {
        print_command_help(ctl->command);
        exit(EXIT_DONE);
    }
    if (option == -1) {
        connect_client(ctl);
    }
    return option;
}

bool take_global_options(struct lockctl *ctl, int argc, char **argv)
{
    static const struct option none[] = {{NULL, 0, NULL, 0}};
    bool is_global = false;
    int option;
    while ((option = step(ctl, argc, argv, "+h", none, &is_global)) != -1) {
        if (!take_global(ctl, option)) {
            return false;
        }
        ctl->timeout_given |= option == 't';
    }
    return true;
}

/* ---------------------------------------------------------------- verbs and arguments */

enum exit_code run_verb(struct lockctl *ctl, int argc, char **argv, const struct verb *verbs,
                        size_t count, const char *expected)
{
    static const struct option options[] = {OPTIONS_END};
    next_option(ctl, argc, argv, "+h", options); /* Exits on --help and unknown options. */
    for (size_t i = 0; optind < argc && i < count; i++) {
        if (strcmp(argv[optind], verbs[i].name) == 0) {
            argc -= optind;
            argv += optind;
            optind = 0; /* Restarts getopt. */
            return verbs[i].run(ctl, argc, argv);
        }
    }
    return usage_error(ctl, "%s is expected", expected);
}

void take_no_options(struct lockctl *ctl, int argc, char **argv)
{
    static const struct option options[] = {OPTIONS_END};
    const int option = next_option(ctl, argc, argv, "h", options);
    assert(option == -1);
    (void)option;
}
