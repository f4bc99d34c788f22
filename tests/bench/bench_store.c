/* SPDX-License-Identifier: Apache-2.0
 *
 * bench_store.c -- commits of the store, by number of entries and bytes; and checkpoints.
 *
 *     bench_store DIR [--disk]
 *
 * Creates a store in DIR, which must not exist.  With --disk it first measures a plain write
 * and fdatasync(), as a lower bound for a commit.
 */
#include "tests/bench/bench.h"

#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "lockd/store/store.h"

enum { ENTRIES_MAX = 32, BYTES_MAX = 256 * 1024, BLOCK = 8192, BLOCKS = 512 };

/* ----------------------------------------------------------------- a bare disk */

struct file {
    int fd;
    uint32_t turn;
};

static void write_block(void *context)
{
    static const uint8_t block[BLOCK] = {1};
    struct file *file = context;
    const off_t at = (off_t)(file->turn++ % BLOCKS) * BLOCK;
    if (pwrite(file->fd, block, sizeof block, at) != (ssize_t)sizeof block ||
        fdatasync(file->fd) != 0) {
        perror("bench_store");
        exit(1);
    }
}

/* Overwrites blocks of an existing file, and syncs after each. */
static void bench_disk(const char *dir)
{
    char path[4096];
    (void)snprintf(path, sizeof path, "%s/bare", dir);
    struct file file = {.fd = open(path, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600)};
    for (uint32_t i = 0; i < BLOCKS; i++) {
        write_block(&file);
    }
    bench(&(struct bench){
        .name = "disk-8-KiB", .count = 1000, .run = write_block, .context = &file});
    close(file.fd);
    unlink(path);
}

/* -------------------------------------------------------------------- commits */

struct commit {
    struct store *store;
    paxos_slot slot;
    uint32_t entries_count;
    size_t size; /* Of an entry's data. */
    struct paxos_entry entries[ENTRIES_MAX];
    uint8_t data[BYTES_MAX];
};

static void check(const struct commit *c, enum store_rc rc)
{
    if (rc != STORE_OK) {
        fprintf(stderr, "bench_store: %s\n", store_error(c->store));
        exit(1);
    }
}

/* Does what the writer thread does between two commits, and makes the next entries. */
static void make_entries(void *context)
{
    struct commit *c = context;
    check(c, store_maintain(c->store, /* idle= */ false));
    for (uint32_t i = 0; i < c->entries_count; i++) {
        uint8_t *data = c->data + i * c->size;
        c->slot++;
        memcpy(data, &c->slot, sizeof c->slot);
        c->entries[i] = (struct paxos_entry){.slot = c->slot,
                                             .ballot = {.round = 1, .id = 1},
                                             .value = {.kind = PAXOS_COMMANDS,
                                                       .epoch = 1 << 16 | 1,
                                                       .data = bytes_of(data, c->size)}};
        c->entries[i].value.checksum = paxos_value_checksum(&c->entries[i].value);
    }
}

static void commit(void *context)
{
    struct commit *c = context;
    const struct store_batch batch = {
        .entries = c->entries, .entries_count = c->entries_count, .chosen_mark = c->slot - 1};
    check(c, store_write(c->store, &batch, 1));
}

static void bench_commits(struct commit *c, const char *name, uint32_t entries_count,
                          size_t size, uint32_t count)
{
    assert(entries_count <= ENTRIES_MAX && entries_count * size <= BYTES_MAX);
    c->entries_count = entries_count;
    c->size = size;
    bench(&(struct bench){
        .name = name, .count = count, .prepare = make_entries, .run = commit, .context = c});
}

/* ----------------------------------------------------------------- checkpoints */

static void commit_some(void *context)
{
    for (uint32_t i = 0; i < 5; i++) {
        make_entries(context);
        commit(context);
    }
}

static void checkpoint(void *context)
{
    struct commit *c = context;
    check(c, store_maintain(c->store, /* idle= */ true));
}

static struct store *store_at(const char *dir)
{
    const struct store_identity identity = {.cell = "bench", .replica = 1, .identity = 1};
    const struct paxos_hard hard = {
        .members = {.number = 1, .count = 1, .member = {{.id = 1, .identity = 1}}}};
    char detail[512] = "";
    struct store *store = NULL;
    if (store_init(dir, &identity, &hard, /* companion= */ NULL, detail, sizeof detail) !=
            STORE_OK ||
        store_open(dir, STORE_SERVE, &store, detail, sizeof detail) != STORE_OK) {
        fprintf(stderr, "bench_store: %s\n", detail);
        exit(1);
    }
    return store;
}

int main(int argc, char **argv)
{
    const bool disk = argc == 3 && strcmp(argv[2], "--disk") == 0;
    if (argc != 2 && !disk) {
        fprintf(stderr, "usage: bench_store DIR [--disk]\n");
        return 64;
    }
    static struct commit c;
    c.store = store_at(argv[1]);
    if (disk) {
        bench_disk(argv[1]);
    }
    bench_commits(&c, "commit-1-entry", 1, 300, 1000);
    bench_commits(&c, "commit-32-entries", 32, 300, 200);
    bench_commits(&c, "commit-64-commands", 1, 8192, 500); /* In one entry. */
    bench_commits(&c, "commit-1024-commands", 1, BYTES_MAX, 100);
    bench(&(struct bench){.name = "checkpoint-1.3-MiB",
                          .count = 20,
                          .prepare = commit_some,
                          .run = checkpoint,
                          .context = &c});
    store_close(c.store);
    return 0;
}
