/* SPDX-License-Identifier: Apache-2.0
 *
 * floor.c -- measures the latency that the machine allows for a write that a majority has
 * synced.  Prints the median in microseconds.
 *
 *     floor FOLDER SECONDS
 *
 * A client, a master and two followers are processes that parse nothing and have no state.  The
 * master sends an entry to both followers.  Each of the three writes the entry to a preallocated
 * file in FOLDER, and calls fdatasync().  The master replies to the client once its own copy and
 * one follower's are durable.
 */
#include "tests/peers/loopback.h"
#include "tests/peers/measure.h"

#include <limits.h>
#include <poll.h>
#include <stdio.h>

enum {
    FOLLOWERS = 2,
    REQUEST_BYTES = 128, /* Also of the reply. */
    ENTRY_BYTES = 300,
    ACK_BYTES = 32,
    BLOCK_BYTES = 4096,
    LOG_BYTES = 16 << 20,
};

struct log {
    int fd;
    off_t offset;
};

static void write_zeros(int fd, int bytes, off_t offset)
{
    static const char zeros[BLOCK_BYTES];
    if (check(pwrite(fd, zeros, (size_t)bytes, offset), "pwrite") != bytes) {
        errx(1, "the disk is full");
    }
}

/* Writes the whole file first, so that a later sync has no blocks to allocate. */
static struct log log_create(const char *folder)
{
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/floor.XXXXXX", folder);
    const int fd = check(mkstemp(path), folder);
    check(unlink(path), "unlink");
    for (off_t offset = 0; offset < LOG_BYTES; offset += BLOCK_BYTES) {
        write_zeros(fd, BLOCK_BYTES, offset);
    }
    check(fsync(fd), "fsync");
    return (struct log){.fd = fd};
}

static void log_append(struct log *log)
{
    write_zeros(log->fd, ENTRY_BYTES, log->offset);
    check(fdatasync(log->fd), "fdatasync");
    log->offset = (log->offset + ENTRY_BYTES) % (LOG_BYTES - BLOCK_BYTES);
}

static _Noreturn void run_follower(struct log log, int master)
{
    for (;;) {
        loopback_receive(master, ENTRY_BYTES);
        log_append(&log);
        loopback_send(master, ACK_BYTES);
    }
}

/* Waits until a follower has acknowledged all entries.  The other one may lag behind. */
static void await_follower(struct pollfd followers[FOLLOWERS], long unacknowledged[FOLLOWERS])
{
    for (bool durable = false; !durable;) {
        check(poll(followers, FOLLOWERS, /* timeout= */ -1), "poll");
        for (int i = 0; i < FOLLOWERS; i++) {
            if (followers[i].revents != 0) {
                loopback_receive(followers[i].fd, ACK_BYTES);
                unacknowledged[i]--;
                durable = durable || unacknowledged[i] == 0;
            }
        }
    }
}

static _Noreturn void run_master(struct log log, int client, struct pollfd followers[FOLLOWERS])
{
    long unacknowledged[FOLLOWERS] = {0};
    for (;;) {
        loopback_receive(client, REQUEST_BYTES);
        for (int i = 0; i < FOLLOWERS; i++) {
            loopback_send(followers[i].fd, ENTRY_BYTES);
            unacknowledged[i]++;
        }
        log_append(&log);
        await_follower(followers, unacknowledged);
        loopback_send(client, REQUEST_BYTES);
    }
}

static double run_client(int master, double duration_ms)
{
    static struct latencies latencies;
    for (const double end_ms = now_ms() + duration_ms; now_ms() < end_ms;) {
        const double start_ms = now_ms();
        loopback_send(master, REQUEST_BYTES);
        loopback_receive(master, REQUEST_BYTES);
        latencies_add(&latencies, now_ms() - start_ms);
    }
    return latencies_median_us(&latencies);
}

int main(int argc, char **argv)
{
    if (argc != 3) {
        errx(64, "usage: floor FOLDER SECONDS");
    }
    const double duration_ms = (double)number(argv[2], 1, SECONDS_MAX) * 1e3;

    struct pollfd followers[FOLLOWERS];
    int master, client;
    for (int i = 0; i < FOLLOWERS; i++) {
        const struct log log = log_create(argv[1]);
        followers[i].events = POLLIN;
        loopback_connect(&followers[i].fd, &master);
        if (fork_server()) {
            run_follower(log, master);
        }
    }
    const struct log log = log_create(argv[1]);
    loopback_connect(&master, &client);
    if (fork_server()) {
        run_master(log, client, followers);
    }
    printf("%.1f\n", run_client(master, duration_ms));
    return 0;
}
