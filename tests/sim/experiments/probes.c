/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/experiments/probes.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/cell/net.h"
#include "tests/sim/cell/replica.h"

enum {
    PROBES_MAX = 256,
    RETRY_US = 1000,          /* Without a master, and after a refusal. */
    TIMEOUT_US = 2000000,     /* Before a request is sent again.  An acquire has no timeout. */
    SESSION_LEASE_MS = 60000, /* Longer than these worlds last: probes send no KeepAlives. */
};

struct probe {
    enum probe_kind kind;
    uint32_t site;
    uint64_t local_us, think_us;
    uint64_t request;  /* Number of the operation.  Its retries have the same. */
    uint64_t attempt;  /* Number of the newest attempt, and its tag. */
    uint64_t begun_us; /* When what is under way was wanted. */
    enum operation op;
    uint64_t session; /* Of a lock; 0: none yet. */
    uint64_t token;   /* 0: not held. */
};

struct samples {
    uint64_t *us;
    uint32_t count, capacity;
};

struct probes {
    struct probe all[PROBES_MAX];
    uint32_t count;
    uint64_t begun_us;    /* Operations that began before are not measured. */
    uint64_t released_us; /* When the last holder began to release the lock. */
    struct samples samples[PROBE_KINDS];
};

static void sample(struct world *w, const struct probe *p, uint64_t since_us)
{
    struct samples *s = &w->probes->samples[p->kind];
    if (since_us < w->probes->begun_us) {
        return;
    }
    if (s->count == s->capacity) {
        s->capacity = s->capacity == 0 ? 1024 : 2 * s->capacity;
        s->us = sim_resize(s->us, s->capacity * sizeof *s->us);
    }
    s->us[s->count++] = w->now_us - since_us;
}

/* ------------------------------------------------------------------ requests */

static uint64_t delay_us(const struct world *w, const struct probe *p, uint32_t replica)
{
    return p->local_us + w->net->links[p->site][replica].slower_us;
}

const struct replica *probes_master(struct world *w)
{
    for (uint32_t i = 0; i < w->plan.replicas; i++) {
        const struct replica *r = w->replicas[i];
        struct paxos_status status = {.serving = false};
        if (replica_is_up(r)) {
            paxos_status(service_paxos(r->service), replica_now_ms(w, r), &status);
        }
        if (status.serving) {
            return r;
        }
    }
    return NULL;
}

static void on_send(struct world *w, const struct event *event);
static void on_arrive(struct world *w, const struct event *event);

static void send_at(struct world *w, const struct probe *p, uint64_t at_us)
{
    world_at(
        w, at_us,
        (struct event){.run = on_send, .a = (uint64_t)(p - w->probes->all), .b = p->attempt});
}

/* Sends the operation to the master, unless attempt `event->b` has been answered. */
static void on_send(struct world *w, const struct event *event)
{
    struct probe *p = &w->probes->all[event->a];
    const struct replica *master = probes_master(w);
    if (event->b != p->attempt) {
        return; /* That attempt has been answered. */
    }
    if (master == NULL) {
        send_at(w, p, w->now_us + RETRY_US);
        return;
    }
    p->attempt++;
    world_at(
        w, w->now_us + delay_us(w, p, master->index),
        (struct event){.run = on_arrive, .a = event->a, .b = p->attempt << 8 | master->index});
    if (p->op != OP_LOCK_ACQUIRE) {
        send_at(w, p, w->now_us + TIMEOUT_US);
    }
}

static struct wire_request request_of(const struct probe *p, uint32_t number, char name[32])
{
    snprintf(name, 32, "/ls/sim/%s%u", p->kind == PROBE_LOCK ? "lock" : "file",
             p->kind == PROBE_PUT ? number : 0);
    return (struct wire_request){
        .caller.client = PROBES_FIRST + number,
        .caller.tag = p->attempt,
        .method = p->op,
        .caller.principal = bytes_of("probe", 5),
        .name = p->op == OP_SESSION_OPEN ? bytes_of(NULL, 0) : bytes_of(name, strlen(name)),
        .kind = LEASE_FILE,
        .content = p->op == OP_NODE_PUT ? bytes_of("content", 7) : bytes_of(NULL, 0),
        .if_generation = LEASE_ANY,
        .if_instance = LEASE_ANY,
        .session = p->op == OP_SESSION_OPEN ? number + 1 : p->session,
        .secret = bytes_of("secret", 6),
        .request = p->session == 0 ? 0 : p->request,
        .ack_floor = p->session == 0 ? 0 : p->request - 1,
        .lease_ms = SESSION_LEASE_MS,
        .mode = LEASE_EXCLUSIVE,
        .wait_ms = WIRE_FOR_EVER,
        .create = p->op == OP_LOCK_ACQUIRE,
        .token = p->op == OP_LOCK_RELEASE ? p->token : 0,
    };
}

static void on_arrive(struct world *w, const struct event *event)
{
    const struct probe *p = &w->probes->all[event->a];
    struct replica *r = w->replicas[event->b & 0xff];
    char name[32];
    if (event->b >> 8 != p->attempt || !replica_is_up(r) || replica_postpone(w, r, event)) {
        return;
    }
    const struct wire_request request = request_of(p, (uint32_t)event->a, name);
    replica_request(w, r, &request);
}

/* ------------------------------------------------------------------- answers */

static void begin_op(struct world *w, struct probe *p, enum operation op, uint64_t at_us)
{
    p->op = op;
    p->request++;
    p->begun_us = at_us;
    send_at(w, p, at_us);
}

/* Holds the lock for a while, releases it, and acquires it again. */
static void continue_lock(struct world *w, struct probe *p)
{
    struct probes *all = w->probes;
    if (p->op == OP_LOCK_ACQUIRE) {
        if (p->begun_us < all->released_us) { /* Otherwise this probe did not wait for it. */
            sample(w, p, all->released_us);
        }
        begin_op(w, p, OP_LOCK_RELEASE, w->now_us + p->think_us);
        all->released_us = p->begun_us;
    } else {
        begin_op(w, p, OP_LOCK_ACQUIRE, w->now_us);
    }
}

struct answer {
    enum service_outcome outcome;
    enum lease_rc rc;
    uint64_t token, session;
};

static void on_answer(struct world *w, const struct event *event)
{
    struct probe *p = &w->probes->all[event->a];
    struct answer *answer = event->data;
    if (event->b != p->attempt) {
        free(answer);
        return;
    }
    if (answer->outcome != SERVICE_DONE) {
        /* A get may come before the first put. */
        const bool early = p->kind == PROBE_GET && answer->rc == LEASE_NO_NODE;
        if (answer->outcome == SERVICE_REFUSED && !early) {
            world_fail(w, "probe", "the request of a probe is refused: %s",
                       lease_rc_text(answer->rc));
        }
        send_at(w, p, w->now_us + RETRY_US);
        free(answer);
        return;
    }
    p->attempt++; /* Ignore further answers. */
    p->token = answer->token;
    p->session = p->op == OP_SESSION_OPEN ? answer->session : p->session;
    if (p->kind == PROBE_LOCK) {
        continue_lock(w, p);
    } else {
        sample(w, p, p->begun_us);
        begin_op(w, p, p->op, w->now_us + p->think_us);
    }
    free(answer);
}

void probes_reply(struct world *w, const struct replica *r, const struct service_reply *reply)
{
    const uint64_t number = reply->client - PROBES_FIRST;
    assert(number < w->probes->count);
    const struct probe *p = &w->probes->all[number];
    struct answer *answer = sim_allocate(sizeof *answer);
    *answer = (struct answer){.outcome = reply->outcome,
                              .rc = reply->rc,
                              .token = reply->token,
                              .session = reply->session};
    world_at(w, w->now_us + delay_us(w, p, r->index),
             (struct event){.run = on_answer, .data = answer, .a = number, .b = reply->tag});
}

/* --------------------------------------------------------------- start and result */

void probes_start(struct world *w)
{
    w->probes = sim_allocate(sizeof *w->probes);
    *w->probes = (struct probes){.count = 0};
}

void probes_stop(struct world *w)
{
    for (uint32_t i = 0; i < PROBE_KINDS; i++) {
        free(w->probes->samples[i].us);
    }
    free(w->probes);
    w->probes = NULL;
}

void probes_add(struct world *w, enum probe_kind kind, uint32_t site, uint64_t local_us,
                uint64_t think_us)
{
    static const enum operation first[] = {
        [PROBE_PUT] = OP_NODE_PUT, [PROBE_GET] = OP_NODE_GET, [PROBE_LOCK] = OP_SESSION_OPEN};
    struct probes *all = w->probes;
    assert(all->count < PROBES_MAX);
    struct probe *p = &all->all[all->count++];
    *p = (struct probe){.kind = kind, .site = site, .local_us = local_us, .think_us = think_us};
    begin_op(w, p, first[kind], w->now_us);
}

void probes_begin(struct world *w)
{
    w->probes->begun_us = w->now_us;
    for (uint32_t i = 0; i < PROBE_KINDS; i++) {
        w->probes->samples[i].count = 0;
    }
}

static int compare(const void *left, const void *right)
{
    const uint64_t a = *(const uint64_t *)left, b = *(const uint64_t *)right;
    return (a > b) - (a < b);
}

struct probes_result probes_sum_up(uint64_t *us, uint32_t count)
{
    if (count == 0) {
        return (struct probes_result){.count = 0};
    }
    qsort(us, count, sizeof *us, compare);
    return (struct probes_result){
        .count = count, .median_us = us[count / 2], .worst_us = us[count - 1]};
}

struct probes_result probes_result(struct world *w, enum probe_kind kind)
{
    const struct samples *s = &w->probes->samples[kind];
    return probes_sum_up(s->us, s->count);
}
