/* SPDX-License-Identifier: Apache-2.0
 *
 * lockbench.h -- the interfaces between the parts of lockbench.
 *
 *     lockbench.c       main(), which starts the runs
 *
 *     Workloads:
 *       load.c          clients that repeat operations
 *         work.c          which operations
 *         pace.c          when, at a fixed rate
 *         mix.c           random sizes, names, and reads or writes
 *         app.c           the mix of an application, and its watches
 *       cached.c        reads from a session's cache
 *       idle.c          sessions that do nothing
 *       failover.c      loss of the master
 *       reconnect.c     loss of the master, with many clients
 *       restart.c       restart of all replicas
 *       scale.c         a large cell
 *
 *     Settings and results:
 *       options.c       the command line
 *       option_types.c  types of options
 *       report.c        the output
 *       meter.c         CPU time and memory of processes
 *       threads.c       CPU time of their threads
 *       histogram.c     latencies
 *
 *     Shared by workloads:
 *       clients.c       many clients in one thread
 *       solo.c          one client with a thread of its own
 *       cell.c          a cell started for one run
 *       values.c        the bytes that are written
 *       fill.c          many files
 *       contents.c      files, sessions, locks, waiters, watches and writes
 *       filler.c        a process that fills the cell and keeps its sessions alive
 */
#ifndef TOOLS_LOCKBENCH_LOCKBENCH_H
#define TOOLS_LOCKBENCH_LOCKBENCH_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "libclient/lockd.h"

#define BENCH_FOLDER "/ls/local/lockbench"

/* Prints an error message.  Returns false. */
__attribute__((format(printf, 1, 2))) bool bench_fail(const char *format, ...);

/* Prints why a call failed and, if the client can't reach the cell, the reason.  Returns
 * false. */
bool bench_fail_call(const struct lockd_client *client, const char *what, enum lockd_rc rc);

/* The options of every client, but for its label. */
struct lockd_client_options bench_client_options(const char *endpoints, const char *label);

uint64_t bench_now_us(void);

/* True after SIGINT or SIGTERM: the run must clean up and end. */
bool bench_interrupted(void);

/* ----------------------------------------------------------------- settings */

enum workload {
    WORKLOAD_LOCK,
    WORKLOAD_HANDOFF, /* All clients acquire the same lock, and release it immediately. */
    WORKLOAD_PUT,
    WORKLOAD_GET,
    WORKLOAD_MIXED,  /* Reads and writes of many files. */
    WORKLOAD_ELECT,  /* Like WORKLOAD_LOCK, but the files have content. */
    WORKLOAD_APP,    /* Reads, writes, locks with new names, elections and watches. */
    WORKLOAD_CACHED, /* One client reads a file from its session's cache. */
    WORKLOAD_WATCH,  /* One client writes a file that others watch. */
    WORKLOAD_IDLE,   /* Sessions that do nothing. */
    WORKLOAD_FAILOVER,
    WORKLOAD_RECONNECT, /* All clients search for the next master. */
    WORKLOAD_RESTART,
    WORKLOAD_SCALE,
    WORKLOADS_COUNT
};

/* The signal that is sent to the master. */
enum loss { LOSS_KILL, LOSS_STOP, LOSS_TERM, LOSSES_COUNT };

/* What is new in the name of each lock.  A lock with a new name is ephemeral. */
enum fresh { FRESH_NONE, FRESH_FILE, FRESH_DIRECTORY };

/* Whether all writes have the same bytes. */
enum data { DATA_SAME, DATA_VARIED };

enum { SIZES_MAX = 16 };

/* Sizes of values.  Each is chosen with the probability share / sum of all shares. */
struct sizes {
    uint32_t count;
    struct size {
        uint32_t bytes, share;
    } of[SIZES_MAX];
};

/* The sizes of WORKLOAD_APP.  The file of an election has the largest. */
extern const struct sizes app_sizes;

/* The settings.  Each field has the name of its option.  NULL means "not given", and so does
 * 0 if the option doesn't allow it. */
struct settings {
    enum workload workload;
    uint32_t clients, connections, rate, watchers;
    enum lockd_level level;
    enum fresh fresh;
    enum data data;
    struct sizes value_bytes;
    uint32_t reads, names, hot, hot_names, seed;
    double seconds, warmup;
    uint32_t runs;
    enum loss loss;
    uint32_t deaths, trials;
    uint32_t nodes, sessions, locks, waiters, watches, writes; /* In the cell. */
    uint32_t cell, io_threads;
    const char *lockd, *dir, *endpoints, *pids;
    uint32_t tls;                /* 1: the cell that is started uses TLS. */
    const char *ca, *cert, *key, *credential; /* For a running cell with TLS. */
    enum { OUTPUT_SIMPLE, OUTPUT_JSON } output;
};

/* Reads the command line.  Ends the process with a message if it is invalid. */
void options_read(struct settings *s, int argc, char **argv);

/* The values of all options that apply to the workload, defaults included.  With these
 * options, lockbench repeats the run. */
struct json_t *options_json(const struct settings *s);

enum { PIDS_MAX = 16 };

/* Parses process ids separated by commas.  Returns how many; 0: the text is invalid. */
uint32_t options_parse_pids(const char *text, pid_t ret_pids[PIDS_MAX]);

const char *options_workload_name(enum workload workload);
const char *options_level_name(enum lockd_level level);

uint32_t sizes_largest(const struct sizes *sizes);
uint32_t sizes_mean(const struct sizes *sizes);

/* ------------------------------------------------------------------ results */

enum {
    HISTOGRAM_ROWS = 33,     /* One for each power of two. */
    HISTOGRAM_COLUMNS = 128, /* Buckets in each row: errors stay below 1 %. */
};

/* Counts values, like an HDR histogram: buckets for larger values are wider. */
struct histogram {
    uint64_t counts[HISTOGRAM_ROWS][HISTOGRAM_COLUMNS];
    uint64_t count;
    uint64_t max; /* Exact. */
};

void histogram_add(struct histogram *h, uint64_t value);

/* The quantile for `share`, from 0 to 1.  0 if the histogram is empty. */
uint64_t histogram_quantile(const struct histogram *h, double share);

enum {
#define COUNT_RC(name, value, text) +1
    RC_COUNT = 0 LOCKD_RC_MAP(COUNT_RC),
#undef COUNT_RC
};

/* Resources that processes used.  If server_rss_kib is 0, the other fields of the replicas
 * are unknown, too. */
struct usage {
    uint64_t server_cpu_us, client_cpu_us, server_rss_kib;
};

enum { THREADS_MAX = 256 };

/* The threads of all replicas, as far as they are known. */
struct threads {
    uint32_t count;
    struct thread {
        pid_t process, id;
        char name[16];
        uint64_t cpu_us;
    } of[THREADS_MAX];
};

struct result {
    uint64_t begun_us;           /* Start of the measured window. */
    double seconds;              /* Its length. */
    uint64_t ops;                /* Operations that succeeded in the window. */
    uint64_t failures[RC_COUNT]; /* Operations that failed in it, by enum lockd_rc. */
    uint64_t gaps;               /* Events that reported a gap in a watch. */
    uint64_t events;             /* WORKLOAD_APP: changes that watches reported. */
    uint64_t missed;             /* WORKLOAD_CACHED: cache misses, which count in `ops` too. */
    uint64_t late;               /* At a fixed rate: operations that began late. */
    uint64_t unbegun;            /* At a fixed rate: operations that were due at the end of
                                  * the window, but had not begun. */
    struct histogram latencies;  /* In microseconds. */
    struct usage before;         /* Before the window. */
    struct usage used;           /* In the window; memory at its end. */
    struct threads threads_before; /* Before the window. */
    struct threads threads;        /* In the window, busiest first. */
};

/* One run: its settings, its cell, and its result. */
struct run {
    const struct settings *settings;
    const char *endpoints;
    struct cell *cell; /* The cell started for this run; NULL: it was running already. */
    const pid_t *pids; /* The replicas' processes, if known. */
    uint32_t pids_count;
    struct result result;
};

/* The workloads.  False: it failed with a message. */
bool load_run(struct run *run);
bool cached_run(struct run *run);
bool idle_run(struct run *run);
bool failover_run(struct run *run);
bool reconnect_run(struct run *run);
bool restart_run(struct run *run);
bool scale_run(struct run *run); /* Prints its own report. */

/* Prints the settings of a run as text. */
void report_settings(const struct run *run);

/* Reports the result of a run and appends it to `runs`.  False: no operation succeeded, or
 * the output failed. */
bool report_run(const struct run *run, struct json_t *runs);

/* Prints the medians and extremes of all runs as text. */
void report_runs(const struct settings *s, const struct json_t *runs);

/* Begin and end the measured window, and store the resources used before it and in it. */
void meter_begin(struct run *run);
void meter_end(struct run *run);

void threads_read(const struct run *run, struct threads *ret_threads);

/* Subtracts the times that were read before, and sorts the busiest thread first. */
void threads_subtract(struct threads *threads, const struct threads *before);

/* The resident memory of a process; 0: it doesn't run. */
uint64_t meter_resident_bytes(pid_t pid);

/* --------------------------------------------------------------------- cell */

enum { CELL_REPLICAS_MAX = 7, CELL_PATH_SIZE = 512 };

struct cell {
    uint32_t count;
    uint32_t io_threads;           /* Of each replica; 0: its default. */
    bool tls;                      /* The certificates are in the folder `tls`. */
    const char *lockd;             /* Path of the daemon. */
    pid_t pids[CELL_REPLICAS_MAX]; /* 0: not started. */
    char folder[256];              /* All files of the cell; empty: there is no folder. */
    char endpoints[CELL_REPLICAS_MAX * 32];
};

/* Founds and starts replicas on loopback, with their files in a new folder below s->dir.
 * False: it failed with a message.  The caller must call cell_stop() in any case. */
bool cell_start(struct cell *c, const struct settings *s, const char *lockd);

/* Stops the replicas and removes the folder. */
void cell_stop(struct cell *c);

/* Searches for lockd beside this program, in the build tree and in the installation.  Returns
 * its path; NULL: there is none. */
const char *cell_find_lockd(void);

/* Writes the path of a file of the cell with TLS, such as "ca.pem". */
void cell_tls_path(const struct cell *c, const char *name, char ret_path[CELL_PATH_SIZE]);

/* The index of the replica that serves as master; -1: there is none. */
int cell_master(const struct cell *c);

/* Waits until a master serves and all replicas have applied the same slot.  If clients write
 * meanwhile, replicas may lag by some 20 ms.  False: it failed with a message. */
bool cell_await_synced(const struct cell *c);

/* Kills a replica and waits until its process is gone. */
void cell_kill_replica(struct cell *c, uint32_t replica);

/* Starts a replica that doesn't run.  False: it failed with a message. */
bool cell_start_replica(struct cell *c, uint32_t replica);

#endif
