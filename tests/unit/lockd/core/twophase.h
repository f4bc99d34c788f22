/* SPDX-License-Identifier: Apache-2.0
 *
 * twophase.h -- two cells in memory whose messages a test delivers or loses one by one.
 *
 * East has d/f and west has w/f.  Both files contain "old".
 */
#ifndef TESTS_UNIT_LOCKD_CORE_TWOPHASE_H
#define TESTS_UNIT_LOCKD_CORE_TWOPHASE_H

#include "lease/twophase/twophase.h"
#include "tests/unit/lockd/core/caching.h"
#include "tests/unit/lockd/core/grouping.h"

#define EAST_FILE "/ls/g/d/f"
#define WEST_FILE "/ls/g/w/f"

enum { RELAYS_MAX = 64, RELAY_SIZE = 1024, SEVERAL_TICKS_MS = 600 };

struct relay {
    uint8_t bytes[RELAY_SIZE];
    size_t size;
};

struct scene {
    struct pair pair;
    struct cell *east, *west;
    uint64_t east_id;
    struct relay relays[RELAYS_MAX]; /* The messages in transit, the oldest first. */
    uint32_t count;
    struct received_invalidations received;
    char detail[256];            /* The detail text of the last reply that had one. */
    uint8_t results[RELAY_SIZE]; /* The transaction results of the last reply that had any. */
    size_t results_size;
    uint64_t held_tag; /* The tag of the last request that was reported as held. */
};

static inline void record_output(void *context, uint32_t index,
                                 const struct service_output *output)
{
    struct scene *scene = context;
    record_invalidations(&scene->received, index, output);
    for (uint32_t i = 0; i < output->relays_count; i++) {
        const struct bytes message = output->relays[i].message;
        assert_true(scene->count < RELAYS_MAX && message.size <= RELAY_SIZE);
        struct relay *relay = &scene->relays[scene->count++];
        memcpy(relay->bytes, message.data, message.size);
        relay->size = message.size;
    }
    if (output->held_count > 0) {
        scene->held_tag = output->held[output->held_count - 1].tag;
    }
    for (uint32_t i = 0; i < output->replies_count; i++) {
        const struct service_reply *reply = &output->replies[i];
        if (reply->detail != NULL) {
            snprintf(scene->detail, sizeof scene->detail, "%s", reply->detail);
        }
        if (reply->results.size > 0) {
            assert_true(reply->results.size <= sizeof scene->results);
            memcpy(scene->results, reply->results.data, reply->results.size);
            scene->results_size = reply->results.size;
        }
    }
}

/* ----------------------------------------------------------------- messages */

static inline struct twophase_message message_of(const struct relay *relay)
{
    struct twophase_message m;
    assert_true(twophase_message_decode(bytes_of(relay->bytes, relay->size), &m));
    return m;
}

static inline struct relay relay_of(struct twophase_message m)
{
    struct relay relay;
    struct writer w = writer_over(relay.bytes, sizeof relay.bytes);
    twophase_message_encode(&m, &w);
    assert_false(w.failed);
    relay.size = w.size;
    return relay;
}

/* Passes a message to a replica of the cell, without giving the cell a turn. */
static inline enum service_outcome relay_to(struct cell *cell, uint32_t index,
                                            const char *principal, const struct relay *relay)
{
    cell->replica[index].more = true;
    return service_relayed(cell->replica[index].s, cell->now_ms, word(principal),
                           bytes_of(relay->bytes, relay->size));
}

/* Lets the cell apply all queued commands, including those that wait to share a log entry. */
static inline void settle_delayed(struct cell *cell)
{
    settle(cell);
    pass(cell, SERVICE_PROPOSE_DELAY_MS);
}

static inline void hand_over(struct scene *scene, struct relay relay)
{
    struct cell *cell = message_of(&relay).to == scene->east_id ? scene->east : scene->west;
    assert_int_equal(relay_to(cell, await_master(cell), LEASE_ROOT, &relay), SERVICE_DONE);
    settle_delayed(cell);
}

/* Removes and returns the oldest message in transit, and asserts that it is of type `step`. */
static inline struct relay intercept(struct scene *scene, enum twophase_step step)
{
    assert_int_not_equal(scene->count, 0);
    const struct relay relay = scene->relays[0];
    memmove(scene->relays, scene->relays + 1, --scene->count * sizeof relay);
    assert_string_equal(twophase_step_text(message_of(&relay).step), twophase_step_text(step));
    return relay;
}

static inline void carry(struct scene *scene, enum twophase_step step)
{
    hand_over(scene, intercept(scene, step));
}

static inline void carry_all(struct scene *scene)
{
    while (scene->count > 0) {
        carry(scene, message_of(&scene->relays[0]).step);
    }
}

/* Advances time in both cells, and delivers all messages. */
static inline void run_both(struct scene *scene, uint64_t ms)
{
    for (uint64_t passed = 0; passed < ms; passed += 50) {
        pass(scene->east, 50);
        pass(scene->west, 50);
        carry_all(scene);
    }
}

/* ----------------------------------------------------------------- requests */

/* Submits a transaction that writes `content` to both names, at the cell of the first name,
 * without giving that cell a turn.  `request` supplies the tag and the session. */
static inline void submit_both(struct cell *cell, struct wire_request request,
                               const char *first, const char *second, const char *content)
{
    struct wire_request puts[2] = {about(OP_NODE_PUT, first), about(OP_NODE_PUT, second)};
    puts[0].content = word(content);
    puts[1].content = word(content);
    const struct wire_txn txn = {.then = puts, .then_count = 2};
    request.txn = txn;
    submit(cell, await_master(cell), &request);
}

/* Starts a transaction that writes both files, as request 5 of the session or without a
 * session.  Returns its tag. */
static inline uint64_t write_both(struct scene *scene, uint64_t session, const char *content)
{
    struct wire_request request = request_of(OP_NODE_TXN, next_tag(), session);
    request.request = session == 0 ? 0 : 5;
    submit_both(scene->east, request, EAST_FILE, WEST_FILE, content);
    settle_delayed(scene->east);
    return request.caller.tag;
}

/* Runs a transaction until both cells have reserved their files, and the VOTE is in transit. */
static inline uint64_t prepare_both(struct scene *scene, uint64_t session)
{
    const uint64_t tag = write_both(scene, session, "new");
    carry(scene, TWOPHASE_PREPARE);
    return tag;
}

static inline const struct lease_state *state_of(struct cell *cell)
{
    return service_state(cell->replica[await_master(cell)].s);
}

static inline uint64_t slot_of(struct cell *cell)
{
    return lease_position(state_of(cell)).slot;
}

static inline void assert_file(struct cell *cell, const char *path, const char *expected)
{
    struct lease_stat stat;
    struct bytes content;
    assert_int_equal(lease_get(state_of(cell), word(path), &stat, &content), LEASE_OK);
    assert_true(bytes_equal(content, word(expected)));
}

static inline uint64_t reserved_in(struct cell *cell)
{
    return lease_twophase_counts(state_of(cell)).reservations;
}

/* Asserts that both files have this content, and that all reservations and decisions soon end. */
static inline void assert_ended(struct scene *scene, const char *content)
{
    run_both(scene, SEVERAL_TICKS_MS);
    assert_file(scene->east, "d/f", content);
    assert_file(scene->west, "w/f", content);
    assert_int_equal(reserved_in(scene->east) + reserved_in(scene->west), 0);
    assert_int_equal(lease_twophase_counts(state_of(scene->east)).decisions, 0);
}

static inline void assert_paused(const struct cell *cell, uint64_t tag, enum lease_pause pause)
{
    assert_refused(cell, tag, LEASE_PAUSED);
    assert_int_equal(answer_to(cell, tag)->directions.pause, pause);
    assert_int_not_equal(reply_to(cell, tag)->retry_ms, 0);
}

/* --------------------------------------------------------------------- life */

/* Makes the masters known to each other: a master's first transaction is paused, and only finds
 * out that the other cell answers. */
static inline void greet(struct scene *scene)
{
    assert_paused(scene->east, write_both(scene, 0, "never"), LEASE_PAUSE_SILENT);
    assert_int_equal(reserved_in(scene->east), 0);
    carry(scene, TWOPHASE_PING);
    carry(scene, TWOPHASE_PONG);
}

static inline struct scene *scene_of(struct pair group)
{
    struct scene *scene = calloc(1, sizeof *scene);
    assert_non_null(scene);
    scene->pair = group;
    scene->east = scene->pair.east;
    scene->west = scene->pair.west;
    scene->east_id = id_of(scene->east);
    scene->received.cell = scene->west;
    change_map(&scene->pair, "pin west w\n");
    make_directory(scene->west, "/ls/g/w");
    struct cell *const cells[] = {scene->east, scene->west};
    for (int i = 0; i < 2; i++) {
        put(cells[i], await_master(cells[i]), next_tag(), i == 0 ? EAST_FILE : WEST_FILE,
            "old");
        cells[i]->look = record_output;
        cells[i]->look_context = scene;
    }
    greet(scene);
    return scene;
}

static inline struct scene *scene_start(uint32_t replicas)
{
    return scene_of(group_start(replicas));
}

static inline void scene_free(struct scene *scene)
{
    pair_free(&scene->pair);
    free(scene);
}

#endif
