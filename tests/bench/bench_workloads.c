/* SPDX-License-Identifier: Apache-2.0
 *
 * bench_workloads.c -- workloads that resemble use, through a whole replica and its store.
 *
 *     bench_workloads DIR
 *
 * Creates a store in DIR, which must not exist.  One operation is one turn with a request from
 * each of 32 clients.  An acquire and its release take a turn each.  The workloads are those of
 * lockbench, but with fewer files and a fast clock, so that a short run includes checkpoints.
 */
#include "tests/bench/bench.h"

#include <inttypes.h>
#include <stdio.h>

#include "tests/bench/replica.h"

enum {
    TURNS = 64,
    TURN_MS = SERVICE_SET_MS / 32,
    FILES = 4096,
    WATCHES_EACH = 4,
    SMALL_BYTES = 256,
    LARGE_BYTES = 10000,
    OFFSETS = 64 * 1024,
};

struct client {
    uint32_t number;
    char session[128];
    uint64_t commands; /* Of the session so far. */
    char held[32];     /* The lock to release next; "": none. */
    struct wire_buffer line;
};

/* Writes a client's next request. */
typedef void workload(struct client *c);

static struct replica replica;
static struct client clients[REPLICA_CLIENTS];
static char pool[OFFSETS + LARGE_BYTES];

static uint32_t draw_below(uint32_t limit)
{
    static unsigned short state[3] = {1, 2, 3};
    return (uint32_t)(erand48(state) * limit);
}

/* -------------------------------------------------------------------- requests */

static void begin_line(struct client *c, const char *method)
{
    c->line.size = 0;
    wire_printf(&c->line, "{\"jsonrpc\":\"2.0\",\"id\":1234,\"method\":\"%s\",\"params\":{",
                method);
}

static void put(struct client *c, const char *stem, uint32_t number, int size)
{
    begin_line(c, "node.put");
    wire_printf(&c->line, "\"name\":\"/ls/local/%s-%u\",\"content\":\"%.*s\"", stem, number, size,
                pool + draw_below(OFFSETS));
}

static void begin_lock_command(struct client *c, const char *method)
{
    begin_line(c, method);
    wire_printf(&c->line,
                "\"name\":\"/ls/local/%s\",\"session\":\"%s\",\"request\":%" PRIu64
                ",\"ack\":[%" PRIu64 "]",
                c->held, c->session, c->commands + 1, c->commands);
    c->commands++;
}

static void release(struct client *c)
{
    begin_lock_command(c, "lock.release");
    wire_printf(&c->line, ",\"token\":%" PRIu64, replica.tokens[c->number]);
    c->held[0] = 0;
}

/* ------------------------------------------------------------------- workloads */

static void put_own_file(struct client *c)
{
    put(c, "own", c->number, SMALL_BYTES);
}

static void put_any_file(struct client *c)
{
    put(c, "file", draw_below(FILES), SMALL_BYTES);
}

static void order(struct client *c)
{
    static uint32_t orders;
    (void)snprintf(c->held, sizeof c->held, "order-%u", orders++);
    begin_lock_command(c, "lock.acquire");
    wire_printf(&c->line, ",\"create\":true,\"ephemeral\":true");
}

static void elect(struct client *c)
{
    (void)snprintf(c->held, sizeof c->held, "election-%u", c->number);
    begin_lock_command(c, "lock.acquire");
}

static void app(struct client *c)
{
    const uint32_t operation = draw_below(100), size = draw_below(100), file = draw_below(FILES);
    if (operation < 70) {
        begin_line(c, "node.get");
        wire_printf(&c->line, "\"name\":\"/ls/local/file-%u\"", file);
    } else if (operation < 90) {
        put(c, "file", file, size < 60 ? 100 : size < 95 ? 1000 : LARGE_BYTES);
    } else if (operation < 99) {
        order(c);
    } else {
        elect(c);
    }
}

/* ----------------------------------------------------------------------- turns */

static void send_line(struct client *c)
{
    struct wire_request request;
    assert(!c->line.failed);
    replica_parse(&replica, c->line.data, &request);
    replica_request(&replica, c->number, &request);
}

static void end_line(struct client *c)
{
    wire_printf(&c->line, "}}%c", 0);
}

static void write_lines(void *context)
{
    workload *const *write = context;
    for (struct client *c = clients; c < clients + REPLICA_CLIENTS; c++) {
        if (c->held[0] != 0) {
            release(c);
        } else {
            (*write)(c);
        }
        end_line(c);
    }
}

static void turn(void *context)
{
    (void)context;
    replica.now_ms += TURN_MS;
    replica.out.size = 0;
    replica.answers = 0;
    for (uint32_t i = 0; i < REPLICA_CLIENTS; i++) {
        send_line(&clients[i]);
    }
    replica_settle(&replica);
    assert(replica.answers == REPLICA_CLIENTS && !replica.out.failed);
}

static void measure(const char *name, workload *write)
{
    /* Earlier changes must not be in this workload's checkpoints. */
    for (uint32_t ms = 0; ms <= SERVICE_SET_MS + TURN_MS; ms += TURN_MS) {
        replica.now_ms += TURN_MS;
        replica_settle(&replica);
    }
    replica.checkpoints = 0;
    bench(&(struct bench){
        .name = name, .count = TURNS, .prepare = write_lines, .run = turn, .context = &write});
    assert(replica.checkpoints > 0);
}

/* ---------------------------------------------------------------------- set up */

static void call(struct client *c)
{
    replica.out.size = 0;
    end_line(c);
    send_line(c);
    replica_settle(&replica);
}

static void open_session(struct client *c)
{
    begin_line(c, "session.open");
    wire_printf(&c->line, "\"lease_ms\":60000");
    call(c);
    wire_printf(&replica.out, "%c", 0);
    const char *member = strstr(replica.out.data, "\"session\":");
    const bool found =
        member != NULL && sscanf(member, "\"session\":\"%127[^\"]", c->session) == 1;
    assert(found);
}

static void fill(struct client *c)
{
    for (uint32_t file = c->number; file < FILES; file += REPLICA_CLIENTS) {
        put(c, "file", file, SMALL_BYTES);
        end_line(c);
        send_line(c);
    }
    put(c, "election", c->number, LARGE_BYTES);
    call(c);
}

static void watch(struct client *c)
{
    for (uint32_t i = 0; i < WATCHES_EACH; i++) {
        begin_line(c, "watch.add");
        wire_printf(&c->line, "\"watches\":[{\"watch\":%u,\"name\":\"/ls/local/file-%u\"}]", i + 1,
                    c->number * WATCHES_EACH + i);
        call(c);
    }
}

static void for_each_client(void (*step)(struct client *c))
{
    for (uint32_t i = 0; i < REPLICA_CLIENTS; i++) {
        step(&clients[i]);
    }
}

int main(int argc, char **argv)
{
    if (argc != 2) {
        fprintf(stderr, "usage: bench_workloads DIR\n");
        return 64;
    }
    for (size_t i = 0; i < sizeof pool; i++) {
        pool[i] = (char)('a' + draw_below(26));
    }
    for (uint32_t i = 0; i < REPLICA_CLIENTS; i++) {
        clients[i].number = i;
    }
    replica_start(&replica, argv[1]);
    measure("use-32-varied-values", put_own_file);
    for_each_client(fill);
    measure("use-32-many-files", put_any_file);
    for_each_client(open_session);
    measure("use-32-orders", order);
    measure("use-32-elections", elect);
    for_each_client(watch);
    measure("use-32-app", app);
    assert(replica.events > 0);

    replica_stop(&replica);
    for (uint32_t i = 0; i < REPLICA_CLIENTS; i++) {
        wire_buffer_free(&clients[i].line);
    }
    return 0;
}
