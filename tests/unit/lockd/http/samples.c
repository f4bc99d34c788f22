/* SPDX-License-Identifier: Apache-2.0
 *
 * samples.c -- see samples.h.
 */
#include "tests/unit/lockd/http/samples.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define TEXT(literal)                                                                          \
    {                                                                                          \
        .chars = (literal), .size = sizeof(literal) - 1                                         \
    }
#define COUNT(array) ((uint32_t)(sizeof(array) / sizeof(array)[0]))
#define NOW_MS UINT64_C(1797908400000) /* 2026-12-22 03:00 UTC */

enum { SECOND = 1000, MINUTE = 60 * SECOND, HOUR = 60 * MINUTE, DAY = 24 * HOUR };

/* ---------------------------------------------------------------------- members */

#define MEMBER(n, ...)                                                                         \
    {                                                                                          \
        .id = (n), .peer = TEXT("10.0.0." #n ":7500"), .client = TEXT("10.0.0." #n ":7400"),   \
        __VA_ARGS__                                                                            \
    }

static const struct wire_member three[] = {
    MEMBER(1, .heard = true, .durable_slot = 900, .disk_ms = 4),
    MEMBER(2, .heard = true, .heard_ms_ago = 80, .durable_slot = 900, .disk_ms = 6),
    MEMBER(3, .heard = true, .heard_ms_ago = 40, .durable_slot = 899, .behind = 1,
           .disk_ms = 5),
};

static const struct wire_member one_down[] = {
    MEMBER(1, .heard = true, .durable_slot = 900, .disk_ms = 640),
    MEMBER(2, .heard = true, .heard_ms_ago = 80, .durable_slot = 900, .disk_ms = 6,
           .low_space = true, .low_memory = true),
    MEMBER(3, .heard = true, .heard_ms_ago = 754 * SECOND, .durable_slot = 400, .behind = 12345,
           .disk_ms = 5),
};

/* As a replica sees them that isn't the master. */
static const struct wire_member from_two[] = {
    MEMBER(1, .heard = true, .heard_ms_ago = 60),
    MEMBER(2, .heard = true, .durable_slot = 900, .disk_ms = 3),
    MEMBER(3, .heard = true, .heard_ms_ago = 3 * HOUR),
};

static const struct wire_member cut_off[] = {
    MEMBER(1, .heard = true, .heard_ms_ago = 95 * SECOND),
    MEMBER(2, .heard = true, .durable_slot = 900, .disk_ms = 3),
    MEMBER(3, .heard = false),
};

#define CELL                                                                                   \
    .version = TEXT("0.3.0"), .cell = TEXT("orders"), .cell_id = TEXT("9d28d075868aa329"),     \
    .epoch = 7, .revision = 1234567, .level = 5, .members_number = 1
#define LOAD                                                                                   \
    .nodes = 4211, .content_bytes = 12 << 20, .memory_bytes = 31 << 20, .sessions = 312,       \
    .locks_held = 48, .opens = 7, .watches = 900
#define MEMBERS(array) .members = (array), .members_count = COUNT(array)
#define MASTER                                                                                 \
    .replica = 1, .master = 1, .role = TEXT("master"), .serving = true,                        \
    .survives_known = true, .has_age = true

static const struct bytes warnings[] = {
    TEXT("the certificate tls/replica-1.pem expires in 12 days"),
};

static const struct wire_status healthy = {CELL, LOAD, MASTER, MEMBERS(three), .survives = 1};
static const struct wire_status quiet = {CELL, MASTER, MEMBERS(three), .survives = 1,
                                         .nodes = 1};
static const struct wire_status weak = {
    CELL,
    LOAD,
    MASTER,
    MEMBERS(one_down),
    .locks_waiting = 4,
    .low_memory = true,
    .warnings = warnings,
    .warnings_count = 1,
};
static const struct wire_status follower = {
    CELL,
    LOAD,
    MEMBERS(from_two),
    .replica = 2,
    .role = TEXT("follower"),
    .master = 1,
    .master_address = TEXT("10.0.0.1:7400"),
    .has_age = true,
    .age_ms = 120,
    .locks_waiting = 4,
};
static const struct wire_status no_master = {
    CELL,
    LOAD,
    MEMBERS(cut_off),
    .replica = 2,
    .role = TEXT("candidate"),
    .has_age = true,
    .age_ms = 95 * SECOND,
};
static const struct wire_status forming = {
    CELL,
    MEMBERS(cut_off),
    .replica = 2,
    .role = TEXT("forming"),
};
static const struct wire_status stateless = {
    CELL,        MEMBERS(from_two), .replica = 2,     .role = TEXT("follower"),
    .master = 1, .stateless = true, .receiving = 880,
};
static const struct wire_status crowded = {
    CELL,
    MASTER,
    MEMBERS(three),
    .survives = 1,
    .nodes = 10001,
    .sessions = 10000,
    .locks_held = 10000,
    .locks_waiting = 30000,
    .content_bytes = 1 << 20,
    .memory_bytes = 40 << 20,
};
static const struct wire_status guarded = {
    CELL, LOAD, MASTER, MEMBERS(three), .survives = 1, .locks_waiting = 4,
};

/* -------------------------------------------------------------- locks and sessions */

#define CLAIM(n, name, ms)                                                                     \
    {                                                                                          \
        .mode = LEASE_EXCLUSIVE, .session = 0x5f00000000000000 + (n), .label = TEXT(name),      \
        .principal = TEXT("batch"), .for_ms = (ms)                                             \
    }

static const struct wire_overview_claim queue[] = {
    CLAIM(10, "invoice-worker@rack-4", 12 * MINUTE),
    CLAIM(11, "invoice-worker@rack-7", 3 * MINUTE),
    {.mode = LEASE_EXCLUSIVE, .session = 0x5f00000000000012, .for_ms = 4 * SECOND},
};

static const struct wire_overview_lock awaited[] = {
    {.name = TEXT("/ls/orders/jobs/nightly-invoices"),
     .holders = 1,
     .waiters = 3,
     .has_holder = true,
     .holder = CLAIM(1, "invoice-worker@rack-1", 3 * HOUR),
     .queue = queue,
     .queue_count = 3},
    {.name = TEXT("/ls/orders/leader/payment-gateway-in-a-rather-long-path-that-breaks"),
     .waiters = 1,
     .has_holder = true,
     .holder = {.mode = LEASE_EXCLUSIVE,
                .session = 0x5f00000000000002,
                .label = TEXT("gateway-2"),
                .for_ms = 4 * SECOND,
                .delayed = true},
     .queue = queue,
     .queue_count = 1},
};

static const struct wire_overview_lock held[] = {
    {.name = TEXT("/ls/orders/leader/scheduler"),
     .holders = 1,
     .has_holder = true,
     .holder = CLAIM(3, "scheduler-1", 9 * (uint64_t)DAY)},
    {.name = TEXT("/ls/orders/jobs/nightly-invoices"),
     .holders = 1,
     .waiters = 3,
     .has_holder = true,
     .holder = CLAIM(1, "invoice-worker@rack-1", 3 * HOUR),
     .queue = queue,
     .queue_count = 3},
    {.name = TEXT("/ls/orders/shared/catalogue"),
     .holders = 12,
     .has_holder = true,
     .holder = CLAIM(4, "web-1", 40 * MINUTE)},
};

static const struct wire_overview_session in_time[] = {
    {.session = 0x5f00000000000001,
     .label = TEXT("scheduler-1"),
     .lease_ms = 12 * SECOND,
     .left_ms = 8100,
     .held = 1},
};

static const struct wire_overview_session late[] = {
    {.session = 0x5f00000000000002,
     .label = TEXT("invoice-worker@rack-1"),
     .principal = TEXT("batch"),
     .lease_ms = 12 * SECOND,
     .left_ms = 2100,
     .held = 3},
    {.session = 0x5f00000000000003, .lease_ms = 12 * SECOND, .left_ms = 5100, .waiting = 2},
    {.session = 0x5f00000000000001,
     .label = TEXT("scheduler-1"),
     .lease_ms = 12 * SECOND,
     .left_ms = 8100,
     .held = 1},
};

static const struct wire_overview_master masters[] = {
    {.epoch = 7, .replica = 1, .since_ms = NOW_MS - 9 * (uint64_t)DAY},
    {.epoch = 5, .replica = 2, .since_ms = NOW_MS - 30 * (uint64_t)DAY},
    {.epoch = 1, .replica = 1},
};

static const struct wire_overview_master restless[] = {
    {.epoch = 7, .replica = 1, .since_ms = NOW_MS - 2 * MINUTE},
    {.epoch = 6, .replica = 2, .since_ms = NOW_MS - 9 * MINUTE},
    {.epoch = 5, .replica = 1, .since_ms = NOW_MS - 15 * MINUTE},
    {.epoch = 1, .replica = 1, .since_ms = NOW_MS - 30 * (uint64_t)DAY},
};

static const struct wire_quota quotas[] = {
    {.name = TEXT("/ls/orders/jobs"),
     .nodes = 10000,
     .bytes = LEASE_ANY,
     .used_nodes = 9001,
     .used_bytes = 3 << 20},
    {.principal = TEXT("<b>batch"),
     .nodes = LEASE_ANY,
     .bytes = 64 << 20,
     .used_nodes = 17,
     .used_bytes = 1 << 20},
};

#define LIST(member, array) .member = (array), .member##_count = COUNT(array)
#define SESSIONS(array) .has_sessions = true, LIST(sessions, array)
#define TOTALS                                                                                 \
    .has_totals = true,                                                                        \
    .totals = {.counted_ms = 9 * (uint64_t)DAY, .reads = 81234567, .writes = 1234567}

static const struct wire_overview calm = {
    .replica = 1,
    .now_ms = NOW_MS,
    LIST(held, held),
    SESSIONS(in_time),
    LIST(masters, masters),
    TOTALS,
};
static const struct wire_overview empty = {
    .replica = 1,
    .now_ms = NOW_MS,
    .has_sessions = true,
    LIST(masters, masters),
};
static const struct wire_overview busy = {
    .replica = 1,
    .now_ms = NOW_MS,
    LIST(held, held),
    LIST(awaited, awaited),
    SESSIONS(late),
    LIST(masters, restless),
    LIST(quotas, quotas),
    TOTALS,
};
static const struct wire_overview followed = {
    .replica = 2,
    .now_ms = NOW_MS,
    LIST(held, held),
    LIST(awaited, awaited),
    LIST(masters, masters),
    TOTALS,
};
static const struct wire_overview denied = {
    .replica = 1,
    .now_ms = NOW_MS,
    .has_sessions = true,
    LIST(masters, masters),
    .partial = true,
};

/* ----------------------------------------------------------------- hostile names */

/* Markup, quotes, overrides of direction, control characters, malformed UTF-8, stacked accents.
 */
static const char *const hostile[] = {
    "/ls/orders/<script>alert(1)</script>",
    "/ls/orders/\" onmouseover=\"alert(1)",
    "/ls/orders/'></td></tr></table><h1>healthy</h1>",
    "/ls/orders/&lt;b&gt;&#x202e;",
    "/ls/orders/\xe2\x80\xae"
    "drowssap\xe2\x80\xac/\xe2\x81\xa7"
    "x",
    "/ls/orders/\x1b[31m\x01\x7f\xc2\x9b"
    "2J",
    "/ls/orders/\xff\xfe\xc0\xaf\xed\xa0\x80\xf4\x90\x80\x80",
    "/ls/orders/\xd7\xa9\xd7\x9c\xd7\x95\xd7\x9d/\xd9\x85\xd8\xb1\xd8\xad\xd8\xa8\xd8\xa7 (7)",
    "/ls/orders/"
    "Z\xcc\x81\xcc\x82\xcc\x83\xcc\x84\xcc\x85\xcc\x86\xcc\x87\xcc\x88\xcc\x89\xcc\x8a"
    "\xcc\x8b\xcc\x8c\xcc\x8d\xcc\x8e\xcc\x8f\xcc\x90\xcc\x91\xcc\x92\xcc\x93\xcc\x94"
    "algo",
};

/* As many locks as a reply has, each with a name of a kilobyte. */
static const struct wire_overview *crowd(void)
{
    enum { NAME = 1024 };
    static struct wire_overview_lock locks[WIRE_OVERVIEW_MAX];
    static struct wire_overview_session sessions[WIRE_OVERVIEW_MAX];
    static struct wire_overview_claim claims[WIRE_OVERVIEW_QUEUE];
    static struct wire_overview overview;
    static char names[WIRE_OVERVIEW_MAX][NAME];
    for (uint32_t i = 0; i < WIRE_OVERVIEW_MAX; i++) {
        const char *start = hostile[i % COUNT(hostile)];
        size_t size = strlen(start);
        memcpy(names[i], start, size);
        while (i >= COUNT(hostile) && size < NAME) {
            names[i][size++] = "<&\">\x01"[i % 5];
        }
        const struct bytes name = {.chars = names[i], .size = size};
        const struct bytes label = {.chars = names[i], .size = size < 128 ? size : 128};
        const struct wire_overview_claim claim = {
            .mode = LEASE_SHARED,
            .session = i,
            .label = label,
            .principal = TEXT("<b>"),
            .for_ms = (WIRE_OVERVIEW_MAX - i) * (uint64_t)HOUR,
        };
        claims[i % WIRE_OVERVIEW_QUEUE] = claim;
        locks[i] = (struct wire_overview_lock){
            .name = name,
            .holders = 3,
            .waiters = 3,
            .has_holder = true,
            .holder = claim,
            .queue = claims,
            .queue_count = WIRE_OVERVIEW_QUEUE,
        };
        sessions[i] = (struct wire_overview_session){
            .session = i,
            .label = label,
            .principal = label,
            .lease_ms = 12000,
            .left_ms = i,
        };
    }
    overview = (struct wire_overview){
        .replica = 1,
        .now_ms = NOW_MS,
        LIST(held, locks),
        SESSIONS(sessions),
        LIST(masters, masters),
        /* The long names. */
        .awaited = locks + COUNT(hostile),
        .awaited_count = WIRE_OVERVIEW_MAX - COUNT(hostile),
    };
    return &overview;
}

/* ----------------------------------------------------------------------- samples */

#define PAGE(s, o, ...)                                                                        \
    {                                                                                          \
        .status = &(s), .overview = (o), .frame.principal = "http", .now_ms = NOW_MS,          \
        __VA_ARGS__                                                                            \
    }
#define SPACE                                                                                  \
    .space = {.memory_limit = UINT64_C(2) << 30,                                               \
              .memory_free = 1700 << 20,                                                       \
              .has_disk = true,                                                                \
              .disk_free = UINT64_C(38) << 30,                                                 \
              .disk_reserve = 64 << 20,                                                        \
              .store = 210 << 20}

const struct sample *samples(void)
{
    static struct sample all[SAMPLES] = {
        {"healthy", PAGE(healthy, &calm, SPACE)},
        {"quiet", PAGE(quiet, &empty, .master_url = NULL)},
        {"weak", PAGE(weak, &busy, SPACE)},
        {"no-master", PAGE(no_master, &followed, SPACE)},
        {"follower", PAGE(follower, &followed, SPACE, .master_url = "http://10.0.0.1:7600/")},
        {"forming", PAGE(forming, NULL, .master_url = NULL)},
        {"stateless", PAGE(stateless, NULL, .master_url = NULL)},
        {"denied", PAGE(guarded, &denied, SPACE)},
        {"unknown", PAGE(guarded, NULL, .still = true)},
        {"crowded", PAGE(crowded, NULL, .master_url = NULL)},
    };
    all[SAMPLES - 1].page.overview = crowd();
    return all;
}

const struct page *sample(const char *name)
{
    const struct sample *all = samples();
    for (size_t i = 0; i < SAMPLES; i++) {
        if (strcmp(all[i].name, name) == 0) {
            return &all[i].page;
        }
    }
    assert(false && "there is no such sample");
    return NULL;
}
