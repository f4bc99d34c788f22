/* SPDX-License-Identifier: Apache-2.0
 *
 * bench_snapshot.c -- copies a large state from one store to another, while both commit.
 *
 *     bench_snapshot DIR [MIB]
 *
 * Both writers always have one vote of 300 bytes to write.  The source also gets a set of a
 * hundred rows every 50 ms.  Prints how long votes waited meanwhile.  It isn't a test, because
 * disks differ.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "lockd/store/writer.h"

enum { ROW = 3000, ROWS = 1000 };

static uint64_t now_us(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000000 + (uint64_t)now.tv_nsec / 1000;
}

static void wake(void *context)
{
    (void)context;
}

/* A store with its writer, and the longest time that a vote has waited there. */
struct end {
    const char *name;
    struct store *store;
    struct store_writer *writer;
    struct writer_report report;
    uint64_t slot, ticket, put_us, put_ticket, waited_us_max;
};

static void open_end(struct end *end, const char *dir, const char *name)
{
    char path[4096], detail[512] = "";
    snprintf(path, sizeof(path), "%s/%s", dir, name);
    const struct store_identity identity = {.cell = "bench", .replica = 1, .identity = 1};
    const struct paxos_hard hard = {
        .members = {.number = 1, .count = 1, .member = {{.id = 1, .identity = 1}}}};
    *end = (struct end){.name = name, .slot = 1000000};
    if (store_init(path, &identity, &hard, /* companion= */ NULL, detail, sizeof(detail)) !=
            STORE_OK ||
        store_open(path, STORE_SERVE, &end->store, detail, sizeof(detail)) != STORE_OK) {
        fprintf(stderr, "%s\n", detail);
        exit(1);
    }
}

static void write_rows(struct end *end, uint32_t first, uint32_t count, uint64_t slot)
{
    static uint8_t keys[ROWS][4], value[ROW];
    static struct lease_row rows[ROWS];
    memset(value, (int)slot, sizeof(value));
    for (uint32_t i = 0; i < count; i++) {
        const uint32_t key = first + i;
        for (int j = 0; j < 4; j++) {
            keys[i][j] = (uint8_t)(key >> (24 - 8 * j));
        }
        rows[i] = (struct lease_row){.key = bytes_of(keys[i], 4),
                                     .value = bytes_of(value, sizeof(value))};
    }
    const struct store_set set = {.rows = rows, .rows_count = count, .applied_slot = slot};
    const struct store_batch batch = {.set = &set};
    if (end->writer != NULL) {
        writer_put(end->writer, &batch);
    } else if (store_write(end->store, &batch, 1) != STORE_OK ||
               store_maintain(end->store, /* idle= */ false) != STORE_OK) {
        exit(1);
    }
}

/* Polls the writer.  If the last vote is durable, records how long it took, and queues
 * another. */
static void vote(struct end *end)
{
    struct writer_read *reads = end->report.reads;
    writer_poll(end->writer, &end->report);
    if (reads != NULL) {
        end->report.reads = reads;
    }
    if (end->report.failed) {
        fprintf(stderr, "%s: %s\n", end->name, end->report.failure);
        exit(1);
    }
    const uint64_t now = now_us();
    if (end->report.ticket < end->put_ticket) {
        return;
    }
    if (end->put_ticket != 0 && now - end->put_us > end->waited_us_max) {
        end->waited_us_max = now - end->put_us;
    }
    static uint8_t data[300];
    struct paxos_entry entry = {
        .slot = ++end->slot,
        .ballot = {.round = 1, .id = 1},
        .value = {.kind = PAXOS_COMMANDS, .data = bytes_of(data, sizeof(data))}};
    entry.value.checksum = paxos_value_checksum(&entry.value);
    end->put_us = now;
    end->put_ticket = ++end->ticket;
    writer_put(end->writer, &(struct store_batch){
                                .ticket = end->ticket, .entries = &entry, .entries_count = 1});
}

static void copy(struct end *from, struct end *to, uint32_t rows)
{
    struct paxos_part_wanted wanted = {.bytes = PAXOS_PART_BYTES};
    uint64_t set_us = 0, slot = rows, bytes = 0, part_ticket = 0;
    bool asked = false;
    while (!to->report.received) {
        vote(from);
        vote(to);
        if (now_us() - set_us > 50000) {
            set_us = now_us();
            write_rows(from, (uint32_t)(set_us % (rows - 100)), 100, ++slot);
        }
        if (!asked && to->report.ticket >= part_ticket) {
            writer_read_part(from->writer, &wanted, 0);
            asked = true;
        }
        if (from->report.reads != NULL) {
            struct writer_read *read = from->report.reads;
            from->report.reads = NULL;
            bytes += read->part.data.size;
            wanted.slot = read->part.slot;
            wanted.at = read->part.next;
            part_ticket = ++to->ticket;
            writer_put(to->writer,
                       &(struct store_batch){.ticket = part_ticket, .part = &read->part});
            asked = read->part.next.size == 0;
            writer_read_done(read);
        }
        usleep(200);
    }
    printf("%.0f MiB in %u rows\n", (double)bytes / 1048576, rows);
}

int main(int argc, char **argv)
{
    if (argc < 2) {
        fprintf(stderr, "usage: bench_snapshot DIR [MIB]\n");
        return 64;
    }
    const uint32_t mib = argc > 2 ? (uint32_t)strtoul(argv[2], NULL, 10) : 1024;
    const uint32_t rows = mib * 1024 / ROW * 1024 / ROWS * ROWS + ROWS;
    struct end from, to;
    open_end(&from, argv[1], "from");
    open_end(&to, argv[1], "to");
    for (uint32_t first = 0; first < rows; first += ROWS) {
        write_rows(&from, first, ROWS, first / ROWS + 1);
    }
    from.writer = writer_new(from.store, wake, NULL);
    to.writer = writer_new(to.store, wake, NULL);
    const uint64_t start = now_us();
    copy(&from, &to, rows);
    printf("%.1f s; the longest that a vote waited: %.1f ms where it was read, %.1f ms where it"
           " was written\n",
           (double)(now_us() - start) / 1e6, (double)from.waited_us_max / 1e3,
           (double)to.waited_us_max / 1e3);
    writer_stop(from.writer);
    writer_stop(to.writer);
    store_close(from.store);
    store_close(to.store);
    return 0;
}
