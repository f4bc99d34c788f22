/* SPDX-License-Identifier: Apache-2.0
 *
 * cell.c -- starts and stops a cell for one run.
 *
 * The cell's loopback address is derived from the process id, so it doesn't collide with
 * another run or with a cell in use.  If this process ends without stopping the replicas, the
 * kernel kills them.
 */
#include "tools/lockbench/lockbench.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <jansson.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum {
    CLIENT_PORT = 7400, /* Plus the replica's number, from 1. */
    PEER_PORT = 7500,
    STOP_MS = 10000,
    SYNC_MS = 120000,
};

static void path_of(const struct cell *c, uint32_t replica, const char *what, char *ret_path)
{
    snprintf(ret_path, CELL_PATH_SIZE, "%s/%u%s", c->folder, replica, what);
}

static void host_of(char ret_host[32])
{
    const unsigned pid = (unsigned)getpid();
    snprintf(ret_host, 32, "127.%u.%u.%u", 1 + (pid >> 16) % 254, pid >> 8 & 255, pid & 255);
}

/* Searches the places, relative to this program's folder, until NULL. */
static bool find_program(const char *const *places, char ret_path[CELL_PATH_SIZE])
{
    const ssize_t size = readlink("/proc/self/exe", ret_path, CELL_PATH_SIZE - 32);
    if (size <= 0) {
        return false;
    }
    ret_path[size] = 0;
    char *name = strrchr(ret_path, '/') + 1;
    for (; *places != NULL; places++) {
        struct stat info;
        strcpy(name, *places);
        if (stat(ret_path, &info) == 0 && S_ISREG(info.st_mode) &&
            access(ret_path, X_OK) == 0) {
            return true;
        }
    }
    return false;
}

/* ----------------------------------------------------------------- start */

static bool write_config(const struct cell *c, uint32_t replica, const char *host)
{
    char path[CELL_PATH_SIZE];
    path_of(c, replica, ".json", path);
    FILE *file = fopen(path, "we");
    if (file == NULL) {
        return bench_fail("%s: %s", path, strerror(errno));
    }
    fprintf(file, "{\n    \"cell\": \"bench\",\n    \"replica\": %u,\n", replica);
    fprintf(file, "    \"data_dir\": \"%s/%u\",\n", c->folder, replica);
    if (c->io_threads > 0) { /* They serve the clients from the start. */
        fprintf(file, "    \"io_threads\": %u,\n    \"io_busy_percent\": 0,\n", c->io_threads);
    }
    if (c->tls) {
        char ca[CELL_PATH_SIZE];
        cell_tls_path(c, "ca.pem", ca);
        for (int i = 0; i < 2; i++) {
            fprintf(file,
                    "    \"%s\": {\"cert\": \"%s/tls/replica-%u.pem\", \"key\": "
                    "\"%s/tls/replica-%u.key\", \"ca\": \"%s\"},\n",
                    i == 0 ? "tls" : "peer_tls", c->folder, replica, c->folder, replica, ca);
        }
    }
    fprintf(file, "    \"listen\": \"%s:%u\",\n    \"peers\": {", host, CLIENT_PORT + replica);
    for (uint32_t i = 1; i <= c->count; i++) {
        fprintf(file, "%s\n        \"%u\": \"%s:%u\"", i > 1 ? "," : "", i, host,
                PEER_PORT + i);
    }
    fprintf(file, "\n    }\n}\n");
    const bool failed = ferror(file) != 0;
    return (fclose(file) == 0 && !failed) || bench_fail("%s: cannot be written", path);
}

/* Forks a child in which SIGINT and SIGTERM have their default effect from the start.  With
 * this program's handlers, a signal that arrives before the child executes lockd would be
 * lost. */
static pid_t fork_with_default_signals(void)
{
    sigset_t blocked, before;
    sigemptyset(&blocked);
    sigaddset(&blocked, SIGINT);
    sigaddset(&blocked, SIGTERM);
    pthread_sigmask(SIG_BLOCK, &blocked, &before);
    const pid_t pid = fork();
    if (pid == 0) {
        signal(SIGINT, SIG_DFL);
        signal(SIGTERM, SIG_DFL);
    }
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return pid;
}

/* Starts lockd, or `lockd init`, which only makes the store.  Its output is appended to the
 * replica's log. */
static pid_t spawn(const struct cell *c, uint32_t replica, bool init)
{
    char config[CELL_PATH_SIZE], log[CELL_PATH_SIZE];
    path_of(c, replica, ".json", config);
    path_of(c, replica, ".log", log);
    const pid_t parent = getpid();
    const pid_t pid = fork_with_default_signals();
    if (pid != 0) {
        return pid;
    }
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    const int output = open(log, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    if (getppid() != parent || output < 0) {
        _exit(126);
    }
    setpgid(0, 0); /* Only lockbench receives Ctrl-C; it then stops the replicas. */
    dup2(output, STDOUT_FILENO);
    dup2(output, STDERR_FILENO);
    if (init) {
        execl(c->lockd, c->lockd, "init", "--config", config, (char *)NULL);
    } else {
        execl(c->lockd, c->lockd, "--config", config, (char *)NULL);
    }
    _exit(127);
}

static bool init_store(const struct cell *c, uint32_t replica)
{
    int status = 0;
    const pid_t pid = spawn(c, replica, /* init= */ true);
    if (pid < 0 || waitpid(pid, &status, 0) != pid || status != 0) {
        return bench_fail("%s init failed; see %s/%u.log", c->lockd, c->folder, replica);
    }
    return true;
}

void cell_tls_path(const struct cell *c, const char *name, char ret_path[CELL_PATH_SIZE])
{
    snprintf(ret_path, CELL_PATH_SIZE, "%s/tls/%s", c->folder, name);
}

/* Makes a certificate with the lockctl beside this program.  `arguments` ends with NULL. */
static bool run_cert(const struct cell *c, const char *const *arguments)
{
    char folder[CELL_PATH_SIZE], lockctl[CELL_PATH_SIZE];
    const char *command[16] = {lockctl, "cert", "--dir", folder};
    size_t count = 4;
    int status = 0;
    snprintf(folder, sizeof folder, "%s/tls", c->folder);
    if (!find_program((const char *const[]){"lockctl", NULL}, lockctl)) {
        return bench_fail("lockctl was not found; --tls needs it beside lockbench");
    }
    while (*arguments != NULL) {
        command[count++] = *arguments++;
    }
    const pid_t pid = fork_with_default_signals();
    if (pid == 0) {
        dup2(open("/dev/null", O_WRONLY | O_CLOEXEC), STDOUT_FILENO);
        execv(lockctl, (char *const *)command);
        _exit(127);
    }
    return (pid > 0 && waitpid(pid, &status, 0) == pid && status == 0) ||
           bench_fail("lockctl cert failed");
}

static bool make_certificates(const struct cell *c, const char *host)
{
    bool ok = run_cert(c, (const char *const[]){"ca", NULL}) &&
              run_cert(c, (const char *const[]){"client", "bench", NULL});
    for (uint32_t i = 1; ok && i <= c->count; i++) {
        char id[16];
        snprintf(id, sizeof id, "%u", i);
        ok = run_cert(c, (const char *const[]){"replica", "bench", id, host, NULL});
    }
    return ok;
}

static bool make_folder(struct cell *c, const char *parent)
{
    const int size = snprintf(c->folder, sizeof c->folder, "%s/lockbench.XXXXXX", parent);
    if (size < 0 || (size_t)size >= sizeof c->folder || mkdtemp(c->folder) == NULL) {
        c->folder[0] = 0;
        return bench_fail("can't create a folder in %s: %s", parent, strerror(errno));
    }
    return true;
}

bool cell_start(struct cell *c, const struct settings *s, const char *lockd)
{
    char host[32];
    *c = (struct cell){
        .count = s->cell, .lockd = lockd, .io_threads = s->io_threads, .tls = s->tls > 0};
    host_of(host);
    if (!make_folder(c, s->dir) || (c->tls && !make_certificates(c, host))) {
        return false;
    }
    for (uint32_t i = 1; i <= c->count; i++) {
        const size_t used = strlen(c->endpoints);
        snprintf(c->endpoints + used, sizeof c->endpoints - used, "%s%s:%u", i > 1 ? "," : "",
                 host, CLIENT_PORT + i);
        if (!write_config(c, i, host) || !init_store(c, i)) {
            return false;
        }
    }
    for (uint32_t i = 0; i < c->count; i++) {
        if (!cell_start_replica(c, i)) {
            return false;
        }
    }
    return true;
}

bool cell_start_replica(struct cell *c, uint32_t replica)
{
    const pid_t pid = spawn(c, replica + 1, /* init= */ false);
    c->pids[replica] = pid > 0 ? pid : 0;
    return pid > 0 || bench_fail("can't start a process: %s", strerror(errno));
}

/* ------------------------------------------------------------------ stop */

/* Kills the process if it doesn't end in time. */
static void await_exit(pid_t pid, uint64_t until_us)
{
    while (waitpid(pid, NULL, WNOHANG) == 0) {
        if (bench_now_us() >= until_us) {
            kill(pid, SIGKILL);
        }
        nanosleep(&(struct timespec){.tv_nsec = 5000000}, NULL);
    }
}

static int remove_entry(const char *path, const struct stat *stat, int kind, struct FTW *at)
{
    (void)stat;
    (void)kind;
    (void)at;
    return remove(path);
}

void cell_stop(struct cell *c)
{
    const uint64_t until_us = bench_now_us() + (uint64_t)STOP_MS * 1000;
    for (uint32_t i = 0; i < c->count; i++) {
        if (c->pids[i] > 0) {
            kill(c->pids[i], SIGTERM);
        }
    }
    for (uint32_t i = 0; i < c->count; i++) {
        if (c->pids[i] > 0) {
            await_exit(c->pids[i], until_us);
            c->pids[i] = 0;
        }
    }
    if (c->folder[0] != 0 && nftw(c->folder, remove_entry, 16, FTW_DEPTH | FTW_PHYS) != 0) {
        bench_fail("can't remove %s: %s", c->folder, strerror(errno));
    }
    c->folder[0] = 0;
}

void cell_kill_replica(struct cell *c, uint32_t replica)
{
    kill(c->pids[replica], SIGKILL);
    waitpid(c->pids[replica], NULL, 0);
    c->pids[replica] = 0;
}

/* ---------------------------------------------------------------- status */

const char *cell_find_lockd(void)
{
    static char path[CELL_PATH_SIZE];
    static const char *const places[] = {"lockd", "../lockd/lockd", "../sbin/lockd", NULL};
    return find_program(places, path) ? path : NULL;
}

/* Connects to a replica's local socket, which has no TLS.  Reads time out after a second.  -1:
 * it failed. */
static int connect_to(const struct cell *c, uint32_t replica)
{
    const struct timeval timeout = {.tv_sec = 1};
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    const int size = snprintf(address.sun_path, sizeof address.sun_path, "%s/%u/lockd.sock",
                              c->folder, replica + 1);
    const int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd >= 0 && size > 0 && (size_t)size < sizeof address.sun_path &&
        setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout) == 0 &&
        connect(fd, (const struct sockaddr *)&address, sizeof address) == 0) {
        return fd;
    }
    if (fd >= 0) {
        close(fd);
    }
    return -1;
}

struct status {
    bool serves;      /* As the master. */
    uint64_t applied; /* The last slot that it has applied. */
};

/* Requests the status of a replica.  Returns the size of the reply, which is one line; 0: none
 * came. */
static size_t request_status(const struct cell *c, uint32_t replica, char *ret_line,
                             size_t room)
{
    static const char request[] =
        "{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"cell.status\",\"params\":{}}\n";
    size_t size = 0;
    const int fd = connect_to(c, replica);
    if (fd < 0) {
        return 0;
    }
    ssize_t got = write(fd, request, sizeof request - 1);
    while (got > 0 && size < room && (size == 0 || ret_line[size - 1] != '\n')) {
        got = read(fd, ret_line + size, room - size);
        size += got > 0 ? (size_t)got : 0;
    }
    close(fd);
    return size;
}

/* Doesn't use liblockd, which would send the request to the master.  False: the replica
 * doesn't reply. */
static bool read_status(const struct cell *c, uint32_t replica, struct status *ret_status)
{
    char line[16384];
    const size_t size =
        c->pids[replica] > 0 ? request_status(c, replica, line, sizeof line) : 0;
    json_t *reply = size > 0 ? json_loadb(line, size, JSON_DISABLE_EOF_CHECK, NULL) : NULL;
    const json_t *result = json_object_get(reply, "result");
    const char *role = json_string_value(json_object_get(result, "role"));
    const bool valid = role != NULL;
    if (valid) {
        *ret_status = (struct status){
            .serves =
                strcmp(role, "master") == 0 && json_is_true(json_object_get(result, "serving")),
            .applied = (uint64_t)json_integer_value(json_object_get(result, "slot_applied")),
        };
    }
    json_decref(reply);
    return valid;
}

int cell_master(const struct cell *c)
{
    for (uint32_t i = 0; i < c->count; i++) {
        struct status status;
        if (read_status(c, i, &status) && status.serves) {
            return (int)i;
        }
    }
    return -1;
}

/* Whether every replica replies, one serves as master, and all have applied the same slot.
 * Under load it is enough that they have applied `*slot`, the highest of the previous call. */
static bool is_synced(const struct cell *c, uint64_t *slot)
{
    uint64_t min = UINT64_MAX, max = 0;
    bool served = false;
    for (uint32_t i = 0; i < c->count; i++) {
        struct status status;
        if (!read_status(c, i, &status)) {
            return false;
        }
        served = served || status.serves;
        min = status.applied < min ? status.applied : min;
        max = status.applied > max ? status.applied : max;
    }
    const bool caught_up = min == max || min >= *slot;
    *slot = max;
    return served && caught_up;
}

bool cell_await_synced(const struct cell *c)
{
    const uint64_t until_us = bench_now_us() + (uint64_t)SYNC_MS * 1000;
    uint64_t slot = UINT64_MAX;
    while (!is_synced(c, &slot)) {
        if (bench_interrupted()) {
            return bench_fail("interrupted");
        }
        if (bench_now_us() > until_us) {
            return bench_fail("a replica has not caught up after %d s; see %s/*.log",
                              SYNC_MS / 1000, c->folder);
        }
        nanosleep(&(struct timespec){.tv_nsec = 20000000}, NULL);
    }
    return true;
}
