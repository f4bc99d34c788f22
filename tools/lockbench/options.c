/* SPDX-License-Identifier: Apache-2.0
 *
 * options.c -- the command line.
 *
 * An option that doesn't apply to the workload is an error.  If it were ignored, users would
 * assume that it had an effect.
 */
#include "tools/lockbench/lockbench.h"

#include "tools/lockbench/option_types.h"

#include <argp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    EXIT_WRONG_USAGE = 64,
    CELL_REPLICAS = 3,
    CLIENTS_MAX = 100000,
    ITEMS_MAX = 10000000,
    IDLE_CLIENTS = 1000,
    SCALE_CLIENTS = 100,
    MIXED_NAMES = 1000,
    APP_NAMES = 10000,
    VALUE_MAX = 256 * 1024,
};

static const char *const workload_names[] = {
    [WORKLOAD_LOCK] = "lock",         [WORKLOAD_HANDOFF] = "handoff",
    [WORKLOAD_PUT] = "put",           [WORKLOAD_GET] = "get",
    [WORKLOAD_MIXED] = "mixed",       [WORKLOAD_CACHED] = "cached-get",
    [WORKLOAD_ELECT] = "elect",       [WORKLOAD_APP] = "app",
    [WORKLOAD_WATCH] = "watch",       [WORKLOAD_IDLE] = "idle",
    [WORKLOAD_FAILOVER] = "failover", [WORKLOAD_RECONNECT] = "reconnect",
    [WORKLOAD_RESTART] = "restart",   [WORKLOAD_SCALE] = "scale",
    NULL};
static const char *const level_names[] = {[LOCKD_LINEARIZABLE] = "linearizable",
                                          [LOCKD_LEASE] = "lease",
                                          [LOCKD_SEQUENTIAL] = "sequential",
                                          [LOCKD_STALE] = "stale",
                                          NULL};
static const char *const loss_names[] = {
    [LOSS_KILL] = "kill", [LOSS_STOP] = "stop", [LOSS_TERM] = "term", NULL};
static const char *const fresh_names[] = {
    [FRESH_NONE] = "none", [FRESH_FILE] = "file", [FRESH_DIRECTORY] = "directory", NULL};
static const char *const data_names[] = {[DATA_SAME] = "same", [DATA_VARIED] = "varied", NULL};
static const char *const tls_names[] = {"no", "yes", NULL};
static const char *const output_names[] = {"simple", "json", NULL};

const char *options_workload_name(enum workload workload)
{
    return workload_names[workload];
}

const char *options_level_name(enum lockd_level level)
{
    return level_names[level];
}

static const struct option_type
    workload_type = {option_parse_word, option_word_to_json, workload_names},
    level_type = {option_parse_word, option_word_to_json, level_names},
    loss_type = {option_parse_word, option_word_to_json, loss_names},
    fresh_type = {option_parse_word, option_word_to_json, fresh_names},
    data_type = {option_parse_word, option_word_to_json, data_names},
    output_type = {option_parse_word, option_word_to_json, output_names},
    tls_type = {option_parse_word, option_word_to_json, tls_names},
    json_flag_type = {option_parse_second_word, option_no_json, output_names};

/* --------------------------------------------------------------------- table */

#define FIELD(member) offsetof(struct settings, member)
#define BIT(name) (1U << WORKLOAD_##name)

/* Sets of workloads, named after the options that apply to them. */
enum {
    ALL = (1U << WORKLOADS_COUNT) - 1,
    RATE = BIT(LOCK) | BIT(PUT) | BIT(GET) | BIT(MIXED) | BIT(ELECT) | BIT(APP),
    CLIENTS = RATE | BIT(HANDOFF) | BIT(IDLE),
    SECONDS = CLIENTS | BIT(CACHED) | BIT(WATCH),
    DATA = BIT(PUT) | BIT(MIXED) | BIT(WATCH),
    VALUE_BYTES = DATA | BIT(GET) | BIT(ELECT) | BIT(CACHED) | BIT(RESTART),
    SEVERAL_SIZES = BIT(PUT) | BIT(MIXED) | BIT(RESTART),
    CONTENTS = RATE | BIT(SCALE),
};

static const struct option_row {
    const char *name;
    int key; /* A letter; 0: there is no short option. */
    const char *argument;
    int group; /* In the output of --help. */
    const struct option_type *type;
    size_t field; /* Its offset in struct settings. */
    double min, max;
    uint32_t workloads; /* A set of bits. */
    const char *doc;
} rows[] = {
    {"workload", 'w', "WORKLOAD", 0, &workload_type, FIELD(workload), 0, 0, ALL,
     "The same as the argument WORKLOAD"},
    {"clients", 0, "N", 1, &number_type, FIELD(clients), 1, CLIENTS_MAX,
     CLIENTS | BIT(SCALE) | BIT(RECONNECT) | BIT(FAILOVER),
     "Number of clients, each with its own connection (default 1; idle and reconnect 1000, "
     "scale "
     "100)"},
    {"connections", 0, "N", 1, &number_type, FIELD(connections), 1, CLIENTS_MAX,
     CLIENTS | BIT(WATCH), "Share N connections among the clients"},
    {"rate", 0, "N", 1, &number_type, FIELD(rate), 1, ITEMS_MAX, RATE,
     "Start N operations per second, and measure latencies from when each was due (default: each "
     "client starts an operation when its previous one has ended)"},
    {"seconds", 0, "S", 1, &seconds_type, FIELD(seconds), 0.1, 86400, SECONDS,
     "Length of the measured window (default 10)"},
    {"warmup", 0, "S", 1, &seconds_type, FIELD(warmup), 0, 86400, SECONDS,
     "Unmeasured time before the window (default 2)"},
    {"runs", 0, "N", 1, &number_type, FIELD(runs), 1, 1000, ALL & ~BIT(SCALE),
     "Repeat the whole run N times, and print medians and extremes (default 1)"},

    {"value-bytes", 0, "B[:SHARE],..", 2, &sizes_type, FIELD(value_bytes), 0, VALUE_MAX,
     VALUE_BYTES,
     "Size of each value (default 256); put, mixed and restart accept several sizes, chosen at "
     "random in proportion to their shares"},
    {"data", 0, "same|varied", 2, &data_type, FIELD(data), 0, 0, DATA,
     "put, mixed, watch: write the same bytes each time (default), or random letters and digits"},
    {"level", 0, "LEVEL", 2, &level_type, FIELD(level), 0, 0, BIT(GET) | BIT(MIXED),
     "Consistency of reads: linearizable (default), lease, sequential or stale"},
    {"fresh", 0, "none|file|directory", 2, &fresh_type, FIELD(fresh), 0, 0, BIT(LOCK),
     "lock: each acquire creates an ephemeral file with a new name, or also its directory "
     "(default none)"},
    {"reads", 0, "PERCENT", 2, &number_type, FIELD(reads), 0, 100, BIT(MIXED),
     "mixed: share of reads among all operations (default 90)"},
    {"names", 0, "N", 2, &number_type, FIELD(names), 1, ITEMS_MAX, BIT(MIXED) | BIT(APP),
     "mixed, app: number of files (default 1000; app 10000)"},
    {"hot", 0, "PERCENT", 2, &number_type, FIELD(hot), 0, 100, BIT(MIXED),
     "mixed: share of operations that use the hot files (default 0)"},
    {"hot-names", 0, "N", 2, &number_type, FIELD(hot_names), 1, ITEMS_MAX, BIT(MIXED),
     "mixed: number of hot files (default 10)"},
    {"seed", 0, "N", 2, &number_type, FIELD(seed), 0, UINT32_MAX, SEVERAL_SIZES | BIT(APP),
     "put, mixed, app, restart: seed of the random choices (default 1)"},
    {"watchers", 0, "N", 2, &number_type, FIELD(watchers), 1, CLIENTS_MAX, BIT(WATCH),
     "watch: number of clients that watch (default 100)"},

    {"loss", 0, "kill|stop|term", 3, &loss_type, FIELD(loss), 0, 0, BIT(FAILOVER),
     "failover: signal that is sent to the master (default kill)"},
    {"deaths", 0, "N", 3, &number_type, FIELD(deaths), 1, 100, BIT(FAILOVER),
     "failover: kill N masters in a row in each trial, and add up the gaps (default 1)"},
    {"trials", 0, "N", 3, &number_type, FIELD(trials), 1, 10000, BIT(FAILOVER) | BIT(RESTART),
     "failover, restart: number of trials (default 10)"},
    {"nodes", 0, "N", 3, &number_type, FIELD(nodes), 0, ITEMS_MAX, BIT(RESTART) | CONTENTS,
     "Before the run, create N files (restart, scale: default 100000)"},
    {"sessions", 0, "N", 3, &number_type, FIELD(sessions), 0, ITEMS_MAX, CONTENTS,
     "Before the run, open N sessions (scale: default 10000)"},
    {"locks", 0, "N", 3, &number_type, FIELD(locks), 0, ITEMS_MAX, CONTENTS,
     "Before the run, acquire N locks for --sessions, at most one for each of --nodes (scale: "
     "default 10000)"},
    {"waiters", 0, "N", 3, &number_type, FIELD(waiters), 0, ITEMS_MAX, CONTENTS,
     "Before the run, add N waiters for --locks (scale: default 10000)"},
    {"watches", 0, "N", 3, &number_type, FIELD(watches), 0, ITEMS_MAX, CONTENTS,
     "Before the run, set N watches of --nodes (scale: default 100000)"},
    {"writes", 0, "N", 3, &number_type, FIELD(writes), 0, ITEMS_MAX, CONTENTS,
     "Before the run, write one more file N times (default 0)"},

    {"cell", 0, "N", 4, &number_type, FIELD(cell), 1, CELL_REPLICAS_MAX, ALL,
     "Start a cell of N replicas on loopback for each run (default 3)"},
    {"io-threads", 0, "N", 4, &number_type, FIELD(io_threads), 1, 8, ALL,
     "Let N threads of each replica serve the clients, from the start (default: as lockd "
     "chooses)"},
    {"tls", 0, "yes|no", 4, &tls_type, FIELD(tls), 0, 0, ALL,
     "Use TLS between clients and replicas, and among replicas"},
    {"lockd", 0, "PATH", 4, &text_type, FIELD(lockd), 0, 0, ALL,
     "The replicas' executable (default: the lockd beside this program)"},
    {"dir", 0, "DIR", 4, &text_type, FIELD(dir), 0, 0, ALL,
     "Folder for the files of these replicas (default $TMPDIR, or /tmp)"},
    {"endpoints", 0, "A,B,..", 5, &text_type, FIELD(endpoints), 0, 0, SECONDS,
     "Use a running cell: HOST[:PORT],..."},
    {"pids", 0, "P,Q,..", 5, &pids_type, FIELD(pids), 0, 0, SECONDS,
     "Local process ids of that cell's replicas, to measure their CPU time and memory"},

    {"ca", 0, "FILE", 5, &text_type, FIELD(ca), 0, 0, SECONDS,
     "Use TLS with that cell; see lockctl(1)"},
    {"cert", 0, "FILE", 5, &text_type, FIELD(cert), 0, 0, SECONDS,
     "The clients' certificate for TLS"},
    {"key", 0, "FILE", 5, &text_type, FIELD(key), 0, 0, SECONDS, "Its key"},
    {"credential", 0, "FILE", 5, &text_type, FIELD(credential), 0, 0, SECONDS,
     "The clients' credential"},

    {"output", 'o', "simple|json", 6, &output_type, FIELD(output), 0, 0, ALL,
     "json: print one object for each run"},
    {"json", 0, NULL, 6, &json_flag_type, FIELD(output), 0, 0, ALL,
     "The same as --output json"},
};

enum { ROWS_COUNT = sizeof rows / sizeof rows[0], KEY_FIRST = 256, LIST_SIZE = 256 };

static bool applies(const struct option_row *row, const struct settings *s)
{
    return (row->workloads & 1U << s->workload) != 0;
}

json_t *options_json(const struct settings *s)
{
    json_t *object = json_object();
    for (size_t i = 0; i < ROWS_COUNT; i++) {
        const struct option_row *row = &rows[i];
        const struct bounds bounds = {row->min, row->max};
        json_t *value = applies(row, s) ? row->type->to_json(row->type, bounds,
                                                             (const char *)s + row->field)
                                        : NULL;
        if (value != NULL) {
            char name[32];
            snprintf(name, sizeof name, "%s", row->name);
            for (char *dash; (dash = strchr(name, '-')) != NULL;) {
                *dash = '_';
            }
            json_object_set_new(object, name, value);
        }
    }
    return object;
}

/* -------------------------------------------------------------------- parsing */

struct parsing {
    struct settings *settings;
    bool given[ROWS_COUNT];
};

/* Joins the words whose bits are set in `which` with commas. */
static const char *list(const char *const *words, uint32_t which, char ret_text[LIST_SIZE])
{
    size_t used = 0;
    ret_text[0] = 0;
    for (unsigned i = 0; words[i] != NULL && used < LIST_SIZE; i++) {
        if ((which & 1U << i) != 0) {
            used += (size_t)snprintf(ret_text + used, LIST_SIZE - used, "%s%s",
                                     used > 0 ? ", " : "", words[i]);
        }
    }
    return ret_text;
}

static void parse_value(struct argp_state *state, size_t index, const char *text)
{
    struct parsing *p = state->input;
    const struct option_row *row = &rows[index];
    const struct bounds bounds = {row->min, row->max};
    char words[LIST_SIZE];
    p->given[index] = true;
    if (row->type->parse(row->type, bounds, text, (char *)p->settings + row->field)) {
        return;
    }
    if (row->type->words != NULL) {
        argp_error(state, "--%s: \"%s\" isn't one of %s", row->name, text,
                   list(row->type->words, UINT32_MAX, words));
    } else if (row->max > 0) {
        argp_error(state, "--%s %s: \"%s\" is not a number from %g to %.0f", row->name,
                   row->argument, text, row->min, row->max);
    } else {
        argp_error(state, "--%s %s: \"%s\" is invalid", row->name, row->argument, text);
    }
}

static size_t index_of(const char *name)
{
    size_t index = 0;
    while (strcmp(rows[index].name, name) != 0) {
        index++;
    }
    return index;
}

/* Returns a message if the requested contents of the cell need others; NULL: they don't. */
static const char *find_missing_contents(const struct settings *s)
{
    if (s->workload == WORKLOAD_RESTART && s->nodes == 0) {
        return "restart reads a file, so --nodes can't be 0";
    }
    if (s->locks > s->nodes) {
        return "there are more --locks than --nodes";
    }
    if (s->locks > 0 && s->sessions == 0) {
        return "--locks need --sessions that hold them";
    }
    if (s->waiters > 0 && (s->locks == 0 || s->sessions < 2)) {
        return "--waiters need --locks, and --sessions that don't hold them";
    }
    if (s->watches > 0 && s->nodes == 0) {
        return "--watches need --nodes";
    }
    return NULL;
}

/* Returns a message if options contradict each other; NULL: they don't. */
static const char *find_contradiction(const struct parsing *p)
{
    const struct settings *s = p->settings;
    const uint32_t clients = s->workload == WORKLOAD_WATCH ? s->watchers + 1 : s->clients;
    if (s->endpoints != NULL &&
        (s->cell > 0 || s->io_threads > 0 || s->tls > 0 || s->lockd != NULL ||
         s->dir != NULL)) {
        return "--endpoints uses a running cell; --cell, --io-threads, --tls, --lockd and --dir "
               "start a new one";
    }
    if (s->endpoints == NULL && (s->ca != NULL || s->cert != NULL || s->key != NULL ||
                                 s->credential != NULL)) {
        return "--ca, --cert, --key and --credential need --endpoints; --tls makes certificates "
               "for a new cell";
    }
    if (s->pids != NULL && s->endpoints == NULL) {
        return "--pids needs --endpoints";
    }
    if (s->deaths > 1 && s->loss != LOSS_KILL) {
        return "--deaths needs --loss kill";
    }
    if (s->connections > clients) {
        return "there are more --connections than clients";
    }
    if (p->given[index_of("value-bytes")] && s->value_bytes.count > 1 &&
        (SEVERAL_SIZES & 1U << s->workload) == 0) {
        return "only put, mixed and restart accept several sizes for --value-bytes";
    }
    if (p->given[index_of("hot-names")] && s->hot == 0) {
        return "--hot-names needs --hot";
    }
    if (s->hot > 0 && s->hot_names >= s->names) {
        return "--hot-names must be less than --names";
    }
    return find_missing_contents(s);
}

/* Sets the defaults for the contents of the cell.  The workloads in RATE fill the cell only
 * on request, so their defaults remain 0. */
static void set_default_contents(struct parsing *p)
{
    static const struct {
        const char *name;
        uint32_t items;
    } defaults[] = {{"nodes", 100000},
                    {"sessions", 10000},
                    {"locks", 10000},
                    {"waiters", 10000},
                    {"watches", 100000}};
    const uint32_t filled = 1U << p->settings->workload & ~(uint32_t)RATE;
    for (size_t i = 0; i < sizeof defaults / sizeof defaults[0]; i++) {
        const size_t index = index_of(defaults[i].name);
        if (!p->given[index] && (rows[index].workloads & filled) != 0) {
            *(uint32_t *)((char *)p->settings + rows[index].field) = defaults[i].items;
        }
    }
}

/* Sets the defaults that depend on other options or on the environment. */
static void set_dependent_defaults(struct settings *s)
{
    const char *temporary = getenv("TMPDIR");
    if (s->clients == 0) {
        s->clients = s->workload == WORKLOAD_IDLE || s->workload == WORKLOAD_RECONNECT
                         ? IDLE_CLIENTS
                     : s->workload == WORKLOAD_SCALE ? SCALE_CLIENTS
                                                     : 1;
    }
    if (s->names == 0) {
        s->names = s->workload == WORKLOAD_APP ? APP_NAMES : MIXED_NAMES;
    }
    if (s->workload == WORKLOAD_APP) {
        s->value_bytes = app_sizes;
    }
    if (s->workload == WORKLOAD_APP || s->workload == WORKLOAD_ELECT) {
        s->data = DATA_VARIED;
    }
    if (s->endpoints == NULL && s->cell == 0) {
        s->cell = CELL_REPLICAS;
    }
    if (s->endpoints == NULL && s->dir == NULL) {
        s->dir = temporary != NULL && *temporary != 0 ? temporary : "/tmp";
    }
}

static void finish_parsing(struct argp_state *state)
{
    struct parsing *p = state->input;
    char others[LIST_SIZE];
    for (size_t i = 0; i < ROWS_COUNT; i++) {
        if (p->given[i] && !applies(&rows[i], p->settings)) {
            argp_error(state, "--%s does not apply to %s, only to %s", rows[i].name,
                       workload_names[p->settings->workload],
                       list(workload_names, rows[i].workloads, others));
        }
    }
    set_default_contents(p);
    set_dependent_defaults(p->settings);
    const char *contradiction = find_contradiction(p);
    if (contradiction != NULL) {
        argp_error(state, "%s", contradiction);
    }
}

static int key_of(size_t index)
{
    return rows[index].key != 0 ? rows[index].key : KEY_FIRST + (int)index;
}

static error_t parse(int key, char *text, struct argp_state *state)
{
    if (key == ARGP_KEY_ARG) {
        parse_value(state, index_of("workload"), text);
        return 0;
    }
    if (key == ARGP_KEY_END) {
        finish_parsing(state);
        return 0;
    }
    for (size_t i = 0; i < ROWS_COUNT; i++) {
        if (key == key_of(i)) {
            parse_value(state, i, text);
            return 0;
        }
    }
    return ARGP_ERR_UNKNOWN;
}

static const struct settings defaults = {
    .watchers = 100,
    .value_bytes = {.count = 1, .of = {{.bytes = 256, .share = 1}}},
    .reads = 90,
    .hot_names = 10,
    .seed = 1,
    .seconds = 10,
    .warmup = 2,
    .runs = 1,
    .deaths = 1,
    .trials = 10,
};

static const char doc[] =
    "Measures the performance of a lockd cell.\v"
    "WORKLOAD is one of these; the default is lock:\n"
    "  lock        each client acquires and releases its own lock\n"
    "  handoff     all clients acquire the same lock and release it immediately\n"
    "  put         each client writes its own file\n"
    "  get         all clients read the same file\n"
    "  mixed       clients read and write many files\n"
    "  elect       each client locks and unlocks its own file, which has content\n"
    "  app         a mix of reads, writes, new locks, elections and watches\n"
    "  cached-get  one client reads a file from its session's cache\n"
    "  watch       one client writes a file, and all watchers are notified\n"
    "  idle        sessions send nothing but KeepAlives\n"
    "  failover    the master is lost, and one client measures the gap in service\n"
    "  reconnect   the master is lost, and all clients search for the next one\n"
    "  restart     all replicas are killed and started again\n"
    "  scale       memory of a large cell, and the loss of its master\n"
    "\n"
    "The workloads' files are in /ls/local/lockbench, and remain there.";

void options_read(struct settings *s, int argc, char **argv)
{
    /* Abbreviations that a release accepted, and that fit a later option too. */
    static const char *const kept[][2] = {{"ce", "cell"}, {"d", "dir"}, {"t", "trials"}};
    enum { KEPT = sizeof kept / sizeof kept[0] };
    struct argp_option shown[ROWS_COUNT + KEPT + 1] = {{0}};
    size_t count = 0;
    for (size_t i = 0; i < ROWS_COUNT; i++) {
        shown[count++] = (struct argp_option){.name = rows[i].name,
                                              .key = key_of(i),
                                              .arg = rows[i].argument,
                                              .doc = rows[i].doc,
                                              .group = rows[i].group};
        for (size_t k = 0; k < KEPT; k++) {
            if (strcmp(kept[k][1], rows[i].name) == 0) {
                shown[count++] =
                    (struct argp_option){.name = kept[k][0], .flags = OPTION_ALIAS | OPTION_HIDDEN};
            }
        }
    }
    const struct argp argp = {
        .options = shown, .parser = parse, .args_doc = "[WORKLOAD]", .doc = doc};
    struct parsing p = {.settings = s};
    *s = defaults;
    argp_program_version = "lockbench " LOCKD_VERSION;
    argp_err_exit_status = EXIT_WRONG_USAGE;
    argp_parse(&argp, argc, argv, 0, NULL, &p);
}
