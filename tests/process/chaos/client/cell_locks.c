/* SPDX-License-Identifier: Apache-2.0
 *
 * cell_locks.c -- a thread that updates files on the file server of docs/examples, which is
 * fenced by its locks.  Under a shared lock it only reads.
 */
#include "tests/process/chaos/client/cell.h"

#include <arpa/inet.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum { LOCKS = 2, SERVER_PORT = 7000 };

static int think_ms =
    40; /* Longest pause between reading a file of the server and writing it. */

/* Sends a request to the file server; false: it did not answer. */
static bool ask(int server, const char *request, char *answer, size_t size)
{
    const size_t length = strlen(request);
    if (send(server, request, length, MSG_NOSIGNAL) != (ssize_t)length) {
        return false;
    }
    /* The answer fits into one segment: a line, and after it the content for a GET. */
    const ssize_t count = recv(server, answer, size - 1, 0);
    answer[count > 0 ? count : 0] = '\0';
    return count > 0 && strstr(answer, "ERROR") == NULL;
}

static int dial(void)
{
    const struct sockaddr_in address = {.sin_family = AF_INET,
                                        .sin_port = htons(SERVER_PORT),
                                        .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd >= 0 && connect(fd, (const struct sockaddr *)&address, sizeof(address)) == 0) {
        return fd;
    }
    close(fd);
    return -1;
}

static void record_access(const char *name, uint64_t token, uint64_t start, bool accepted)
{
    record_line("{\"op\":\"access\",\"name\":\"%s\",\"token\":%" PRIu64 ",\"start\":%" PRIu64
                ",\"end\":%" PRIu64 ",\"outcome\":\"%s\"}\n",
                name, token, start, now(), accepted ? "ok" : "mismatch");
}

/* Reads a file of the server and, unless `read_only`, writes a new value.  The process may be
 * paused in between.  The history has both as one compare-and-set, because no other client may
 * write between them. */
static void update_served(struct worker *w, int server, int lock, uint64_t token,
                          bool read_only)
{
    char request[LINE_SIZE], answer[LINE_SIZE], name[VALUE_SIZE], members[MEMBERS_SIZE];
    snprintf(name, sizeof(name), "/ls/local/lock%d", lock);
    snprintf(request, sizeof(request), "GET lock%d %" PRIu64 "\n", lock, token);
    const uint64_t start = now();
    if (!ask(server, request, answer, sizeof(answer))) {
        return;
    }
    record_access(name, token, start, strncmp(answer, "STALE", 5) != 0);
    if (read_only || strncmp(answer, "STALE", 5) == 0) {
        return;
    }
    const char *line_end = strchr(answer, '\n');
    struct file found = {.there = strncmp(answer, "OK", 2) == 0}, next;
    if (found.there) {
        snprintf(found.value, sizeof(found.value), "%s", line_end + 1);
    }
    rest(w, think_ms);
    new_value(w, &next);
    char old_value[VALUE_SIZE + 2];
    snprintf(members, sizeof(members),
             "\"op\":\"cas\",\"name\":\"/server/lock%d\",\"expect\":%s,\"value\":\"%s\"", lock,
             quoted(old_value, &found), next.value);
    snprintf(request, sizeof(request), "PUT lock%d %" PRIu64 " %zu\n%s", lock, token,
             strlen(next.value), next.value);
    const uint64_t asked = now();
    (void)record_start(w, members);
    const bool answered = ask(server, request, answer, sizeof(answer));
    const bool done = answered && strncmp(answer, "OK", 2) == 0;
    if (answered) {
        record_access(name, token, asked, done);
    }
    record_outcome(w, start, members, !answered ? "unknown" : done ? "ok" : "failed");
}

static void hold(struct worker *w, int server, int number)
{
    char name[VALUE_SIZE];
    const bool shared = draw(w, 4) == 0;
    struct lockd_lock *lock = NULL;
    const struct lockd_lock_options options = {.size = sizeof(options),
                                               .create = true,
                                               .mode = shared ? LOCKD_SHARED : LOCKD_EXCLUSIVE,
                                               .delay_ms = draw(w, 8) == 0 ? 500 : 0};
    snprintf(name, sizeof(name), "/ls/local/lock%d", number);
    const uint64_t start = now();
    const enum lockd_rc rc = lockd_acquire(w->session, name, &options, 20000, &lock);
    const uint64_t granted = now();
    check_usage(rc, name);
    const uint64_t token = lock == NULL ? 0 : lockd_lock_token(lock);
    if (rc == LOCKD_OK && token != 0) {
        char members[MEMBERS_SIZE];
        snprintf(members, sizeof(members),
                 "\"name\":\"%s\",\"token\":%" PRIu64 ",\"mode\":\"%s\"", name, token,
                 shared ? "shared" : "exclusive");
        record_lock("acquire", members, start, granted);
        update_served(w, server, number, token, shared);
        /* If the library still reports the lock as valid, it was held at least until `end`,
         * whatever pauses there were. */
        const uint64_t end = now();
        if (lockd_lock_valid_for_ms(lock) > 0 && lockd_lock_token(lock) == token) {
            record_lock("hold", members, granted, end);
        }
        (void)lockd_release(lock, CALL_MS);
    }
    lockd_lock_free(lock);
}

void use_locks(struct worker *w)
{
    int server = -1;
    while (!is_stopping()) {
        if (server < 0) {
            server = dial();
        }
        if (server >= 0 && has_session(w, 1000 + (uint32_t)draw(w, 3000), /* cache= */ false)) {
            hold(w, server, draw(w, LOCKS));
        }
        if (draw(w, 10) == 0 || server < 0) {
            close(server);
            server = -1;
        }
        rest(w, 20);
    }
}

/* A pause of the process then usually comes between a read and its write. */
void use_locks_slowly(struct worker *w)
{
    think_ms = 400;
    use_locks(w);
}
