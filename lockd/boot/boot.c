/* SPDX-License-Identifier: Apache-2.0
 *
 * boot.c -- see boot.h.
 *
 * Loads the store in the order that service.h asks for: the rows of the tables, then the log
 * above them up to the chosen mark, then the votes above the mark.  If these parts contradict
 * each other, the start fails.  A replica that guessed its promises would endanger the whole
 * cell.
 */
#include "lockd/boot/internal.h"

#include "lockd/os/clock.h"
#include "lockd/os/headroom.h"
#include "lockd/os/large_pages.h"
#include "lockd/os/memory.h"
#include "lockd/os/trace.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

static bool is_disk_full(const char *folder)
{
    struct statvfs disk;
    return statvfs(folder, &disk) == 0 && disk.f_blocks > 0 &&
           (uint64_t)disk.f_bavail * disk.f_frsize < 1u << 20;
}

/* Without a store it doesn't count, because the next attempt would create it again. */
static bool has_ballast(const struct config *config)
{
    char path[CONFIG_PATH_MAX + 32];
    struct stat file;
    snprintf(path, sizeof path, "%s/ballast", config->data_dir);
    return boot_has_file(config, "store.db") && stat(path, &file) == 0 && file.st_size >= 16 << 20;
}

bool boot_fail_store(char ret_error[BOOT_ERROR_MAX], const struct config *config,
                     enum store_rc rc, const char *detail)
{
    const bool is_full = rc == STORE_IO && *detail != '\0' && is_disk_full(config->data_dir);
    if (is_full && !has_ballast(config)) {
        snprintf(ret_error, BOOT_ERROR_MAX, "%s; the disk is full: free some space", detail);
    } else if (is_full) {
        snprintf(
            ret_error, BOOT_ERROR_MAX,
            "%s; the disk is full: free some space, or delete %s/ballast, a file of 16 MiB kept "
            "for this, and create it again later",
            detail, config->data_dir);
    } else if (*detail != '\0') {
        snprintf(ret_error, BOOT_ERROR_MAX, "%s", detail);
    } else {
        snprintf(ret_error, BOOT_ERROR_MAX, "%s: %s", config->data_dir, store_rc_text(rc));
    }
    return false;
}

/* --------------------------------------------------------------------- init */

bool boot_random_number(uint64_t *ret_number, char ret_error[BOOT_ERROR_MAX])
{
    uint64_t number = 0;
    /* getrandom() returns up to 256 bytes completely.  0 is reserved for "unknown". */
    do {
        if (getrandom(&number, sizeof number, /* flags= */ 0) != (ssize_t)sizeof number) {
            snprintf(ret_error, BOOT_ERROR_MAX, "no random numbers: %s", strerror(errno));
            return false;
        }
    } while (number == 0);
    *ret_number = number;
    return true;
}

struct paxos_members boot_configured_members(const struct config *config, uint64_t identity,
                                             bool join)
{
    struct paxos_members members = {
        .number = join ? 0 : 1,
        .settings = {.firm = config->lease_reads, .drift_ppm = config->clock_drift_ppm},
        .level = PAXOS_LEVEL_MIN,
        .count = config->peers_count,
    };
    static_assert((int)CONFIG_PEERS_MAX <= (int)PAXOS_MEMBERS_MAX, "all founders have a place");
    for (uint32_t i = 0; i < config->peers_count; i++) {
        struct paxos_member *member = &members.member[i];
        member->id = config->peers[i].id;
        member->identity = member->id == config->replica ? identity : 0;
        memcpy(member->address, config->peers[i].address, ADDRESS_MAX);
        members.id_max = member->id > members.id_max ? member->id : members.id_max;
    }
    return members;
}

bool boot_init(const struct config *config, bool join, struct store_identity *ret_identity,
               char ret_error[BOOT_ERROR_MAX])
{
    struct store_identity identity = {.replica = config->replica};
    memcpy(identity.cell, config->cell, STORE_CELL_MAX);
    if (!boot_random_number(&identity.identity, ret_error)) {
        return false;
    }
    const struct paxos_hard hard = {
        .members = boot_configured_members(config, identity.identity, join)};
    const struct boot_guards guards = {.config = config};
    const struct store_companion companion = boot_companion(&guards);
    char detail[BOOT_DETAIL_MAX] = "";
    const enum store_rc rc =
        store_init(config->data_dir, &identity, &hard, &companion, detail, sizeof detail);
    if (rc != STORE_OK) {
        return boot_fail_store(ret_error, config, rc, detail);
    }
    *ret_identity = identity;
    return true;
}

bool boot_make_parents(const char *data_dir, char ret_error[BOOT_ERROR_MAX])
{
    char path[CONFIG_PATH_MAX];
    snprintf(path, sizeof path, "%s", data_dir);
    for (char *slash = strchr(path + 1, '/'); slash != NULL; slash = strchr(slash + 1, '/')) {
        *slash = '\0';
        if (mkdir(path, 0700) != 0 && errno != EEXIST) {
            snprintf(ret_error, BOOT_ERROR_MAX, "%s: %s", path, strerror(errno));
            return false;
        }
        *slash = '/';
    }
    return true;
}

/* ------------------------------------------------------------------- memory */

/* Blocks from this size on are mapped.  ASan marks every byte that malloc() returns; for the
 * queue and the log, that would take most of the time of a start. */
enum { MAPPED_MIN = 64 << 20 };

static void *allocate(void *context, size_t size)
{
    (void)context;
    if (size < MAPPED_MIN) {
        return malloc(size);
    }
    void *memory = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    return memory == MAP_FAILED ? NULL : memory;
}

static void release(void *context, void *memory, size_t size)
{
    (void)context;
    if (size < MAPPED_MIN) {
        free(memory);
    } else {
        munmap(memory, size);
    }
}

/* A replica that skipped a change for lack of memory would differ from the others forever.  So
 * it stops instead. */
__attribute__((noreturn)) static void exhausted(void *context)
{
    (void)context;
    memory_exhausted();
}

const struct lease_allocator boot_allocator = {
    .allocate = allocate, .release = release, .exhausted = exhausted};

/* -------------------------------------------------------------------- votes */

struct votes {
    struct paxos_entry *entries;
    uint32_t count, capacity;
};

static void free_votes(struct votes *votes)
{
    for (uint32_t i = 0; i < votes->count; i++) {
        free((void *)votes->entries[i].value.data.data);
    }
    free(votes->entries);
}

/* The data of a vote is borrowed from the store until this returns, so copy it. */
static bool copy_vote(void *context, const struct paxos_entry *entry)
{
    struct votes *votes = context;
    if (votes->count == votes->capacity) {
        const uint32_t capacity = votes->capacity == 0 ? PAXOS_WINDOW : 2 * votes->capacity;
        struct paxos_entry *entries = realloc(votes->entries, capacity * sizeof entries[0]);
        if (entries == NULL) {
            exhausted(NULL);
        }
        votes->entries = entries;
        votes->capacity = capacity;
    }
    const struct bytes data = entry->value.data;
    uint8_t *copy = malloc(data.size + 1);
    if (copy == NULL) {
        exhausted(NULL);
    }
    if (data.size > 0) {
        memcpy(copy, data.data, data.size);
    }
    votes->entries[votes->count] = *entry;
    votes->entries[votes->count++].value.data = bytes_of(copy, data.size);
    return true;
}

/* ------------------------------------------------------------------ loading */

struct loading {
    struct service *service;
    uint64_t configured; /* The process may use so many bytes; 0: as many as there are. */
    uint64_t next_check; /* Memory is checked when the state has this size. */
};

/* The kernel would kill this process, again at each start, and would not say why. */
static void check_memory(struct loading *loading)
{
    const uint64_t loaded = lease_counts(service_state(loading->service)).memory_bytes;
    if (loaded < loading->next_check) {
        return;
    }
    const struct headroom h = headroom_read("", loading->configured);
    const uint64_t reserve = headroom_reserve(h.limit);
    loading->next_check = loaded + reserve / 16;
    if (h.free < reserve / 4) {
        trace_event(TRACE_ERROR, "memory.exhausted", trace_number("loaded_bytes", loaded),
                    trace_number("limit_bytes", h.limit),
                    trace_text("reason", "the state of the cell doesn't fit: give this replica "
                                         "as much memory as the others have"),
                    trace_text("consequence", "this replica stops"));
        _exit(1);
    }
}

static bool load_row(void *context, const struct lease_row *row)
{
    struct loading *loading = context;
    check_memory(loading);
    large_pages_grow_heap();
    return service_load_row(loading->service, row);
}

struct replay {
    struct service *service;
    uint64_t next;               /* The slot expected next. */
    const struct store_set *set; /* To write before the next entry; NULL: none. */
    bool failed;
};

static bool replay_entry(void *context, const struct paxos_entry *entry)
{
    struct replay *replay = context;
    if (entry->slot != replay->next || !service_replay(replay->service, entry)) {
        replay->failed = true;
        return false;
    }
    replay->next++;
    replay->set = service_replay_set(replay->service);
    return replay->set == NULL;
}

/* Replays the log up to `last`, with the checkpoints that a running replica would write. */
static enum store_rc replay_log(struct store *store, struct replay *replay, uint64_t last)
{
    (void)store_free_bytes(store);
    service_set_wal_room(replay->service, store_wal_room(store));
    for (;;) {
        enum store_rc rc =
            store_visit_log(store, replay->next, last, UINT32_MAX, replay_entry, replay);
        if (rc != STORE_OK || replay->set == NULL) {
            return rc;
        }
        rc = store_write(store, &(struct store_batch){.set = replay->set}, 1);
        if (rc == STORE_OK) {
            rc = store_maintain(store, /* idle= */ false);
        }
        if (rc != STORE_OK) {
            return rc;
        }
        service_set_durable(replay->service, replay->set->applied_slot);
        replay->set = NULL;
    }
}

/* Ends the start of a replica whose promise or votes are unreliable.  Returns false. */
static bool fail_identity(char ret_error[BOOT_ERROR_MAX], const struct config *config,
                          const char *what)
{
    snprintf(ret_error, BOOT_ERROR_MAX,
             "%s.  So this replica may have forgotten what it promised, and no longer takes "
             "part.  " STORE_REPLACE("%u") ".  If the cell has no other replica: `lockd "
                                           "recover --salvage --force --config FILE`",
             what, config->replica);
    return false;
}

static struct service_config service_config_of(const struct config *config,
                                               const struct store_boot *boot, uint64_t seed)
{
    struct service_config service = {
        .paxos =
            {
                .self = config->replica,
                .identity = boot->identity.identity,
                .incarnation = boot->incarnation,
                .seed = seed,
                .now_ms = clock_boottime_ms(),
                .heartbeat_ms = config->heartbeat_ms,
                .lease_ms = config->master_lease_ms,
                .jitter_ms_min = config->election_jitter_ms_min,
                .jitter_ms_max = config->election_jitter_ms_max,
                .disk_stall_ms = config->disk_stall_ms,
                .value_max = PAXOS_VALUE_MAX,
                .part_bytes = PAXOS_PART_BYTES,
                .part_ms = config->snapshot_pause_ms,
                .check_ms = BOOT_CHECK_MS,
                .mark_lag = BOOT_MARK_LAG,
            },
        .limits = LEASE_LIMITS_DEFAULT,
        .queue_commands_max = config->queue_commands_max,
        .queue_bytes_max = config->queue_max_bytes,
        .reads_max = config->reads_max,
        .log_bytes = BOOT_LOG_BYTES,
        .watches_max = BOOT_WATCHES_MAX,
        .keepalives_busy = BOOT_KEEPALIVES_BUSY,
        .cache_lease_ms = config->cache_lease_ms,
        .cached_max = config->cached_max,
        .zookeeper = config->zookeeper.listen[0] != '\0',
        .zookeeper_replies = config->audit.file[0] != '\0',
    };
    memcpy(service.cell, config->cell, STORE_CELL_MAX);
    memcpy(service.operators, config->operators, sizeof service.operators);
    return service;
}

/* Rebuilds the state.  Returns NULL, or a description of the failure, with its code in
 * `ret_rc`. */
static const char *load(struct store *store, struct service *service, uint64_t memory_limit,
                        const struct store_boot *boot, enum store_rc *ret_rc)
{
    struct loading loading = {.service = service, .configured = memory_limit};
    *ret_rc = store_visit_rows(store, load_row, &loading);
    if (*ret_rc != STORE_OK) {
        return store_error(store);
    }
    *ret_rc = STORE_DAMAGED;
    if (!service_loaded(service, boot->applied_slot, boot->applied_position, boot->digest)) {
        return "the tables and their digest contradict each other";
    }
    struct replay replay = {.service = service, .next = boot->applied_slot + 1};
    if (boot->chosen_mark > boot->applied_slot) {
        const enum store_rc rc = replay_log(store, &replay, boot->chosen_mark);
        if (rc != STORE_OK) {
            *ret_rc = rc;
            return store_error(store);
        }
        if (replay.failed || replay.next != boot->chosen_mark + 1) {
            return "the log can't be replayed up to its chosen mark";
        }
    }
    *ret_rc = STORE_OK;
    return NULL;
}

static enum boot_failure failure_of(enum store_rc rc)
{
    if (rc == STORE_MISSING) {
        return BOOT_MISSING;
    }
    return rc == STORE_IO || rc == STORE_BUSY ? BOOT_TROUBLE : BOOT_FINAL;
}

static bool check_kind(void *ret_keeps_members, const struct paxos_entry *entry)
{
    *(bool *)ret_keeps_members = entry->value.kind != PAXOS_MEMBERS;
    return true;
}

static bool start(const struct config *config, struct store *store, struct service *service,
                  const struct store_boot *boot, enum boot_failure *ret_failure,
                  char ret_error[BOOT_ERROR_MAX])
{
    struct paxos_restored restored = {
        .hard = boot->hard,
        .chosen =
            boot->chosen_mark > boot->applied_slot ? boot->chosen_mark : boot->applied_slot,
        .peers = boot->peers,
    };
    /* The replica can do without this entry, so a failure is left to the scrubber. */
    (void)store_visit_log(store, restored.chosen, restored.chosen, /* limit= */ 1, check_kind,
                          &restored.keeps_members);
    struct votes votes = {0};
    bool good = true;
    const enum store_rc rc = store_visit_log(store, restored.chosen + 1, UINT64_MAX >> 1,
                                             UINT32_MAX, copy_vote, &votes);
    *ret_failure = failure_of(rc);
    if (rc == STORE_DAMAGED) {
        good = fail_identity(ret_error, config, store_error(store));
    } else if (rc != STORE_OK) {
        good = boot_fail_store(ret_error, config, rc, store_error(store));
    } else {
        restored.votes = votes.entries;
        restored.votes_count = votes.count;
        good = service_start(service, &restored) ||
               fail_identity(ret_error, config,
                             "promise, votes and log of the store contradict each other");
    }
    free_votes(&votes);
    return good;
}

/* The founding entry has fixed these settings for the whole cell.  Later changes in the file
 * have no effect. */
static void warn_of_differences(const struct config *config, const struct store_boot *boot)
{
    const struct paxos_members *members = &boot->hard.members;
    if (members->settings.firm != config->lease_reads ||
        members->settings.drift_ppm != config->clock_drift_ppm) {
        trace_event(TRACE_WARN, "config.differs",
                    trace_text("fields", "lease_reads, clock_drift_percent"),
                    trace_text("consequence", "the cell keeps its initial settings"));
    }
    bool same = members->count == config->peers_count;
    for (uint32_t i = 0; same && i < members->count; i++) {
        same = members->member[i].id == config->peers[i].id;
    }
    if (!same) {
        trace_event(TRACE_WARN, "config.differs", trace_text("fields", "peers"),
                    trace_text("consequence", "the cell's log determines its members"));
    }
}

bool boot_check_identity(const struct config *config, const struct store_boot *boot,
                         char ret_error[BOOT_ERROR_MAX])
{
    if (strcmp(boot->identity.cell, config->cell) != 0 ||
        boot->identity.replica != config->replica) {
        snprintf(ret_error, BOOT_ERROR_MAX,
                 "%s: the store belongs to replica %u of cell \"%s\", the configuration is for "
                 "replica %u of cell \"%s\"; each replica needs its own \"data_dir\"",
                 config->data_dir, boot->identity.replica, boot->identity.cell, config->replica,
                 config->cell);
        return false;
    }
    return true;
}

static void log_started(const struct config *config, const struct store_boot *boot)
{
    trace_event(TRACE_INFO, "replica.started", trace_text("cell", config->cell),
                trace_number("replica", config->replica),
                trace_number("incarnation", boot->incarnation),
                trace_number("applied", boot->applied_slot),
                trace_number("chosen", boot->chosen_mark));
}

static void log_repaired(const char *what)
{
    trace_event(TRACE_ERROR, "store.mended", trace_text("damaged", what),
                trace_text("consequence", "identity, promise and votes are intact; the state is "
                                          "fetched from the other members"),
                trace_text("kept", "store.db.before, until you delete it"));
}

/* Starts the service from the store.  If only the state is damaged, `ret_damaged` describes
 * that; the rest of the store may still be good. */
static bool open_service(const struct config *config, struct booted *booted,
                         struct store_boot *boot, char ret_damaged[BOOT_DETAIL_MAX],
                         enum boot_failure *ret_failure, char ret_error[BOOT_ERROR_MAX])
{
    *ret_damaged = '\0';
    enum store_rc rc = store_boot(booted->store, boot);
    *ret_failure = failure_of(rc);
    if (rc != STORE_OK) {
        return boot_fail_store(ret_error, config, rc, store_error(booted->store));
    }
    if (!boot_check_identity(config, boot, ret_error) ||
        !boot_random_number(&booted->seed, ret_error)) {
        return false;
    }
    struct service_config service = service_config_of(config, boot, booted->seed);
    if (!boot_read_ancestors(config, boot->hard.cell, &booted->ancestors, ret_error) ||
        !boot_first_admin(config, &boot->hard, service.first_admin, ret_error)) {
        *ret_failure = BOOT_TROUBLE;
        return false;
    }
    booted->identity = boot->identity;
    booted->members = boot->hard.members;
    booted->service = service_new(&service, &boot_allocator);
    const char *trouble = boot->hard.stateless
                              ? NULL
                              : load(booted->store, booted->service,
                                     (uint64_t)config->memory_limit_mib << 20, boot, &rc);
    if (trouble != NULL) {
        *ret_failure = failure_of(rc);
        snprintf(ret_damaged, BOOT_DETAIL_MAX, "%s", rc == STORE_DAMAGED ? trouble : "");
        return boot_fail_store(ret_error, config, rc, trouble);
    }
    return start(config, booted->store, booted->service, boot, ret_failure, ret_error);
}

/* Like open_service(), but replaces a store whose state is damaged by one without it.  The
 * replica then fetches the state from the other members. */
static bool open_with_repair(const struct config *config, struct booted *booted,
                             enum boot_failure *ret_failure, char ret_error[BOOT_ERROR_MAX])
{
    struct store_boot *boot = calloc(1, sizeof *boot); /* Too large for the stack. */
    if (boot == NULL) {
        exhausted(NULL);
    }
    char damaged[BOOT_DETAIL_MAX];
    bool good = open_service(config, booted, boot, damaged, ret_failure, ret_error);
    if (!good && *damaged != '\0') {
        service_free(booted->service);
        booted->service = NULL;
        char detail[BOOT_DETAIL_MAX];
        const enum store_rc rc =
            store_repair(config->data_dir, &booted->store, damaged, detail, sizeof detail);
        if (rc == STORE_OK) {
            log_repaired(detail);
            good = open_service(config, booted, boot, damaged, ret_failure, ret_error);
        } else {
            *ret_failure = failure_of(rc);
            good = boot_fail_store(ret_error, config, rc, detail);
        }
    }
    if (good) {
        warn_of_differences(config, boot);
        boot_warn_of_rights(config, booted->service);
        log_started(config, boot);
    }
    free(boot);
    return good;
}

bool boot_open(const struct config *config, struct booted *ret_booted,
               enum boot_failure *ret_failure, char ret_error[BOOT_ERROR_MAX])
{
    struct booted booted = {0};
    char detail[BOOT_DETAIL_MAX] = "";
    const enum store_rc rc =
        store_open(config->data_dir, STORE_SERVE, &booted.store, detail, sizeof detail);
    *ret_failure = failure_of(rc);
    if (rc != STORE_OK) {
        return boot_fail_store(ret_error, config, rc, detail);
    }
    if (*detail != '\0') {
        log_repaired(detail);
    }
    if (!open_with_repair(config, &booted, ret_failure, ret_error)) {
        boot_close(&booted);
        return false;
    }
    *ret_booted = booted;
    return true;
}

void boot_close(struct booted *booted)
{
    service_free(booted->service);
    if (booted->store != NULL && store_finish(booted->store) != STORE_OK) {
        trace_event(TRACE_WARN, "store.unfinished",
                    trace_text("reason", store_error(booted->store)),
                    trace_text("consequence", "store.db needs store.db-wal, as after a crash"));
    }
    store_close(booted->store);
    booted->service = NULL;
    booted->store = NULL;
}
