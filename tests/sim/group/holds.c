/* SPDX-License-Identifier: Apache-2.0
 *
 * The clients' sessions, locks, elections and handles, and the check of what clients rely on.
 */
#include "tests/sim/group/users.h"

enum {
    PLACES = 2,
    DELAY_MS_MAX = 3000,
    GRACE_MS_MAX = 12000,
    KEEP_US_MAX = 16000000,
    /* How long a closed session counts as recent; a mover may be stopped this long. */
    LATELY_US = 20000000,
    RELIED_MAX = USERS_MAX * USER_SEATS * SEAT_HOLDS,
};

/* ---------------------------------------------------------------- sessions */

static void on_changed(void *context, struct lockd_session *session, enum lockd_state state)
{
    const struct op *opening = context;
    struct user *u = opening->user;
    const struct group_plan *plan = &u->group->plan;
    const bool fault_free = !plan->user_faults && !plan->cell_faults && plan->losses == 0;
    world_trace(&u->group->world, WORLD_CLIENT + u->index, "session", "%s %s",
                engine_session_id(session), lockd_state_text(state));
    if ((opening->settled || fault_free) && state == LOCKD_EXPIRED && opening->over &&
        opening->rc == LOCKD_OK && !opening->seat->closing) {
        op_fail(opening, "healthy", "has opened a session that expires without any fault");
    }
}

static void open_session(struct user *u, struct seat *seat)
{
    struct group *g = u->group;
    *seat = (struct seat){.first_op = g->users->ops_count + 1,
                          .settled = g->settled,
                          .caches = group_works(g, WORK_CACHES) && draw_percent(g, 70)};
    struct op *op = op_new(u, seat, "open a session", /* n= */ NULL);
    const struct lockd_session_options options = {
        .size = sizeof options,
        .lease_ms = (uint32_t)draw_between(g, 1500, SESSION_MS_MAX),
        .grace_ms = (uint32_t)draw_between(g, 1000, GRACE_MS_MAX),
        .changed = on_changed,
        .context = op,
        .cache = seat->caches,
        .is_awaited = stalls_option(seat)};
    op_begun(op, engine_session_open(u->engine, user_now_ms(u), &options, op->timeout_ms,
                                     op_done, op, &seat->session));
}

static void close_session(struct user *u, struct seat *seat)
{
    struct op *op = op_new(u, seat, "close a session", /* n= */ NULL);
    u->closed_us = op->begun_us;
    seat->closing = op_begun(
        op, engine_session_close(seat->session, user_now_ms(u), op->timeout_ms, op_done, op));
}

bool holds_closed_lately(const struct group *g, uint32_t process)
{
    bool found = false;
    for (const struct user *u = g->users->all; u < g->users->all + g->plan.users; u++) {
        found |= u->process == process && u->closed_us + LATELY_US > g->world.now_us;
    }
    return found;
}

bool holds_close_holders(struct group *g, const struct node *n)
{
    bool found = false;
    for (struct user *u = g->users->all; u < g->users->all + g->plan.users; u++) {
        for (uint32_t i = 0; i < USER_SEATS * SEAT_HOLDS; i++) {
            struct seat *seat = &u->seats[i / SEAT_HOLDS];
            const struct hold *h = &seat->holds[i % SEAT_HOLDS];
            if (h->node == n && h->op == NULL && !seat->closing &&
                u->stopped_until_us <= g->world.now_us) {
                close_session(u, seat);
                user_settle(u);
                found = true;
            }
        }
    }
    return found;
}

/* Frees the seat's session if it has ended and the program no longer relies on its locks.
 * Returns whether the seat is empty. */
static bool free_if_ended(struct user *u, struct seat *seat)
{
    bool is_relied_on = false;
    for (const struct hold *h = seat->holds; h < seat->holds + SEAT_HOLDS; h++) {
        is_relied_on |= h->relied_until_ms > user_now_ms(u) && !h->ending;
    }
    if (seat->session != NULL && engine_session_state(seat->session) >= LOCKD_EXPIRED &&
        !is_relied_on) {
        engine_session_free(seat->session, user_now_ms(u));
        *seat = (struct seat){.session = NULL};
    }
    return seat->session == NULL;
}

bool holds_maintain_session(struct user *u, struct seat *seat)
{
    if (free_if_ended(u, seat)) {
        open_session(u, seat);
        return false;
    }
    /* Once the lease has been renewed after the faults, they can no longer affect the
     * session. */
    seat->settled |= u->group->settled && engine_session_state(seat->session) == LOCKD_SAFE &&
                     engine_session_valid_until_ms(seat->session) > user_now_ms(u);
    if (seat->closing || engine_session_state(seat->session) == LOCKD_OPENING ||
        engine_session_state(seat->session) >= LOCKD_EXPIRED) {
        return false;
    }
    if (draw_below(u->group, 150) == 0) {
        close_session(u, seat);
    }
    return !seat->closing;
}

/* ------------------------------------------------------- locks and handles */

static void free_hold(struct user *u, struct hold *h)
{
    world_trace(&u->group->world, WORLD_CLIENT + u->index, "frees", "%s", h->node->path);
    if (h->lock != NULL) {
        engine_lock_free(h->lock, user_now_ms(u));
    }
    if (h->handle != NULL) {
        engine_handle_free(h->handle, user_now_ms(u));
    }
    *h = (struct hold){.node = NULL};
}

static void on_hold_call(struct op *op, const struct lockd_answer *answer)
{
    struct hold *h = op->hold;
    struct group *g = op->user->group;
    if (h->op != op) {
        return; /* The hold or its session was freed meanwhile. */
    }
    h->op = NULL;
    if (answer->rc == LOCKD_E_UNKNOWN && op->timeout_ms == LOCKD_FOR_EVER && !op->cancelled &&
        g->plan.starve_ppm == 0 && !op->seat->closing &&
        engine_session_state(op->seat->session) < LOCKD_EXPIRED) {
        op_fail(op, "liveness", "stops waiting although its session lives");
    }
    if (answer->rc != LOCKD_OK || h->ending) {
        free_hold(op->user, h);
        return;
    }
    h->keep_until_us = g->world.now_us + draw_below(g, KEEP_US_MAX >> draw_below(g, 6));
    h->ephemeral = h->handle != NULL && answer->stat.ephemeral;
    if (h->lock != NULL && engine_lock_held(h->lock) &&
        !node_was_held(h->node, engine_lock_token(h->lock), op->begun_us)) {
        op_fail(op, "belief", "returns a token under which the lock wasn't held");
    }
}

static struct op *new_hold_call(struct user *u, struct seat *seat, struct hold *h,
                                const char *what)
{
    h->op = op_new(u, seat, what, h->node);
    h->op->hold = h;
    h->op->ended = on_hold_call;
    return h->op;
}

static void hold_call_begun(struct op *op, enum lockd_rc rc)
{
    if (!op_begun(op, rc)) {
        free_hold(op->user, op->hold);
    }
}

static int any_wait_ms(struct group *g)
{
    const uint64_t kind = draw_below(g, 10);
    return kind < 2 ? 0 : kind < 4 ? LOCKD_FOR_EVER : (int)draw_between(g, 100, 7000);
}

/* Turns an acquire into one of an ephemeral lock, often in a directory that may be missing. */
static void make_ephemeral(struct group *g, struct hold *h, struct lockd_lock_options *options)
{
    options->ephemeral = true;
    if (options->places == 0 && draw_percent(g, 70)) {
        h->node = files_child(g, files_any_directory(g), "lock");
        options->parents = true;
    }
}

static void acquire(struct user *u, struct seat *seat, struct hold *h, bool elects)
{
    struct group *g = u->group;
    char name[NAME_SIZE];
    const uint64_t kind = draw_below(g, 10);
    struct lockd_lock_options options = {
        .size = sizeof options,
        .create = true,
        .owner = h,
        .delay_ms = draw_percent(g, 50) ? 0 : (uint32_t)draw_between(g, 100, DELAY_MS_MAX)};
    if (elects) {
        h->node = files_node(g, "election");
    } else if (kind < 2) {
        h->node = files_node(g, "places");
        options.places = PLACES;
    } else {
        h->node = kind < 4 ? g->ledger->tops[TOP_LOCK].nodes[0] : files_node(g, "lock");
        options.mode = draw_percent(g, 30) ? LOCKD_SHARED : LOCKD_EXCLUSIVE;
    }
    if (!elects && draw_order(g, 70)) {
        make_ephemeral(g, h, &options);
    }
    h->elects = elects;
    h->exclusive = options.places == 0 && options.mode != LOCKD_SHARED;
    struct op *op = new_hold_call(u, seat, h, elects ? "campaign" : "acquire");
    op->timeout_ms = any_wait_ms(g);
    op->writes = elects;
    op->may_linger = elects;
    user_name(u, h->node, name);
    hold_call_begun(op, elects ? engine_campaign(seat->session, user_now_ms(u), name,
                                                 op->content, strlen(op->content), &options,
                                                 op->timeout_ms, op_done, op, &h->lock)
                               : engine_acquire(seat->session, user_now_ms(u), name, &options,
                                                op->timeout_ms, op_done, op, &h->lock));
}

static void open_handle(struct user *u, struct seat *seat, struct hold *h)
{
    struct group *g = u->group;
    char name[NAME_SIZE];
    const uint64_t kind = draw_below(g, 10);
    struct lockd_open_options options = {
        .size = sizeof options, .create = kind < 8 ? LOCKD_FILE : 0, .ephemeral = kind < 7};
    h->node = kind < 2   ? g->ledger->tops[TOP_EPHEMERAL].nodes[0]
              : kind < 7 ? files_node(g, "ephemeral")
                         : files_node(g, "b");
    struct op *op = new_hold_call(u, seat, h, "open");
    h->opened = op;
    if (options.ephemeral && draw_order(g, 50)) {
        options.replace = true;
        options.content = op->content;
        options.content_size = strlen(op->content);
        op->writes = 1;
    }
    user_name(u, h->node, name);
    hold_call_begun(op, engine_open(seat->session, user_now_ms(u), name, &options,
                                    op->timeout_ms, op_done, op, &h->handle));
}

static void end_hold(struct user *u, struct seat *seat, struct hold *h)
{
    if (draw_percent(u->group, 20)) {
        free_hold(u, h); /* The library releases or closes it in the background. */
        return;
    }
    struct op *op = new_hold_call(u, seat, h, h->lock != NULL ? "release" : "close");
    h->ending = true;
    hold_call_begun(
        op, h->lock != NULL
                ? engine_release(h->lock, user_now_ms(u), op->timeout_ms, op_done, op)
                : engine_close_handle(h->handle, user_now_ms(u), op->timeout_ms, op_done, op));
}

bool holds_choose_for_delete(struct op *op)
{
    for (struct hold *h = op->seat->holds; h < op->seat->holds + SEAT_HOLDS; h++) {
        if (h->lock != NULL && h->op == NULL && !h->elects && engine_lock_held(h->lock)) {
            /* From now on, the program relies only on the validity that the library reports. */
            h->relied_until_ms = 0;
            h->op = op;
            op->hold = h;
            return true;
        }
    }
    return false;
}

void holds_deleted(struct op *op)
{
    if (op->hold->op == op && op->seat->first_op == op->first_op) {
        /* The lock is still checked, like any other, until it is released. */
        op->hold->op = NULL;
    }
}

static void on_checked(struct op *op, const struct lockd_answer *answer)
{
    if (answer->rc == LOCKD_OK &&
        (answer->valid ? !node_was_held(op->node, op->token, op->begun_us)
                       : node_stayed_held(op->node, op->token, op->begun_us))) {
        op_fail(op, "read", "is wrong about the sequencer");
    }
}

static void check_sequencer(struct user *u, const struct hold *h)
{
    char name[NAME_SIZE];
    struct op *op = op_new(u, /* seat= */ NULL, "check", h->node);
    op->token = engine_lock_token(h->lock);
    op->ended = on_checked;
    const struct wire_request request = {.method = OP_LOCK_CHECK,
                                         .name = user_name(u, h->node, name),
                                         .mode = h->exclusive ? LEASE_EXCLUSIVE : LEASE_SHARED,
                                         .token = op->token,
                                         .if_generation = LEASE_ANY,
                                         .if_instance = LEASE_ANY};
    op_begun(op, engine_call(u->engine, user_now_ms(u), /* session= */ NULL, &request,
                             op->timeout_ms, op_done, op));
}

static void write_through(struct user *u, struct seat *seat, struct hold *h)
{
    struct op *op = op_new(u, seat, h->elects ? "proclaim" : "put by handle", h->node);
    const struct wire_request put = {.method = OP_NODE_PUT,
                                     .has_content = true,
                                     .content = text_of_string(op->content),
                                     .if_generation = LEASE_ANY,
                                     .if_instance = LEASE_ANY};
    op->writes = 1;
    if (h->elects) {
        op->hold = h;
        op->guard = h->node;
        op->token = engine_lock_token(h->lock);
        op_begun(op, engine_proclaim(h->lock, user_now_ms(u), put.content.chars,
                                     put.content.size, op->timeout_ms, op_done, op));
    } else {
        op->if_instance = engine_handle_instance(h->handle);
        op->ended = answers_check_write;
        op_begun(op, engine_handle_call(h->handle, user_now_ms(u), &put, op->timeout_ms,
                                        op_done, op));
    }
}

void holds_act(struct user *u, struct seat *seat, enum work workload)
{
    struct group *g = u->group;
    struct hold *h = &seat->holds[draw_below(g, SEAT_HOLDS)];
    if (h->node == NULL && workload == WORK_HANDLES) {
        open_handle(u, seat, h);
    } else if (h->node == NULL) {
        acquire(u, seat, h, workload == WORK_ELECTIONS);
    } else if (h->op != NULL) {
        if (h->lock != NULL && !h->ending && draw_percent(g, 10)) {
            world_trace(&g->world, WORLD_CLIENT + u->index, "cancels", "%" PRIu64, h->op->id);
            h->op->cancelled = true;
            (void)engine_acquire_cancel(h->lock, user_now_ms(u));
        } else if (draw_percent(g, 3)) {
            h->op->may_linger = true;
            h->op->settled = false;
            free_hold(u, h);
        }
    } else if (h->keep_until_us <= g->world.now_us) {
        end_hold(u, seat, h);
    } else if (h->handle != NULL || h->elects) {
        write_through(u, seat, h);
    } else if (engine_lock_held(h->lock)) {
        check_sequencer(u, h);
    }
}

/* ------------------------------------------------------ what clients rely on */

static void check_ephemeral(const struct user *u, const struct seat *seat, const struct hold *h)
{
    const uint64_t instance = engine_handle_instance(h->handle);
    const bool taken_over =
        h->node->replaced_us >= h->opened->begun_us && h->node->replaced_by != h->opened->id;
    if (instance != 0 && engine_session_valid_until_ms(seat->session) > user_now_ms(u) &&
        !taken_over && node_now(h->node)->stat.instance != instance) {
        world_fail(&u->group->world, "belief", "`%s' is gone while client %u has it open",
                   h->node->path, u->index);
    }
}

static void check_exclusion(struct group *g, const struct hold *const *relied, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        uint32_t others = 0;
        for (uint32_t j = 0; j < count; j++) {
            others += j != i && relied[j]->node == relied[i]->node;
        }
        if ((relied[i]->exclusive && others > 0) ||
            (others >= PLACES && strstr(relied[i]->node->path, "places") != NULL)) {
            world_fail(&g->world, "exclusion", "%u clients assume that they hold `%s'",
                       others + 1, relied[i]->node->path);
        }
    }
}

/* Checks that a lock or ephemeral node exists if its client relies on it.  Returns whether the
 * client currently relies on a lock. */
static bool check_hold(const struct user *u, const struct seat *seat, struct hold *h)
{
    if (h->ephemeral && !h->ending) {
        check_ephemeral(u, seat, h);
    }
    if (h->lock == NULL || h->ending) {
        return false;
    }
    if (engine_lock_valid_until_ms(h->lock) > h->relied_until_ms) {
        h->relied_until_ms = engine_lock_valid_until_ms(h->lock);
        h->token = engine_lock_token(h->lock);
    }
    if (h->relied_until_ms <= user_now_ms(u)) {
        return false;
    }
    if (!node_is_held_by(h->node, h->token, u->process)) {
        world_fail(&u->group->world, "belief",
                   "client %u assumes that it holds `%s' with token %" PRIu64 ", but doesn't",
                   u->index, h->node->path, h->token);
    }
    return true;
}

void holds_check(struct group *g)
{
    const struct hold *relied[RELIED_MAX];
    uint32_t count = 0;
    for (struct user *u = g->users->all; u < g->users->all + g->plan.users; u++) {
        for (struct seat *s = u->seats; s < u->seats + USER_SEATS; s++) {
            /* A program relies on nothing while it closes its session or its machine is paused.
             */
            const bool relies = s->session != NULL && !s->closing && !u->clock.frozen;
            for (uint32_t i = 0; i < SEAT_HOLDS; i++) {
                if (!relies) {
                    s->holds[i].relied_until_ms = 0;
                } else if (check_hold(u, s, &s->holds[i])) {
                    relied[count++] = &s->holds[i];
                }
            }
        }
    }
    check_exclusion(g, relied, count);
}

/* ----------------------------------------------------------- the end of a run */

static void for_each_session(struct group *g, void (*act)(struct user *u, struct seat *seat))
{
    for (struct user *u = g->users->all; u < g->users->all + g->plan.users; u++) {
        for (struct seat *s = u->seats; s < u->seats + USER_SEATS; s++) {
            if (!free_if_ended(u, s) && !s->closing) {
                act(u, s);
            }
        }
        if (u->engine != NULL) {
            user_settle(u);
        }
    }
}

/* Releases the session's locks and closes its handles.  Waiting acquires stay, so each must be
 * granted its lock eventually. */
static void end_holds(struct user *u, struct seat *seat)
{
    for (struct hold *h = seat->holds; h < seat->holds + SEAT_HOLDS; h++) {
        if (h->node != NULL && h->op == NULL) {
            end_hold(u, seat, h);
        }
    }
}

const char *holds_give_up(struct group *g)
{
    static char text[128];
    for_each_session(g, end_holds);
    for (const struct top *t = g->ledger->tops; t < g->ledger->tops + TOPS; t++) {
        for (uint32_t i = 0; i < t->nodes_count; i++) {
            const struct node *n = t->nodes[i];
            if (node_holders(n) + n->waiters > 0 || node_now(n)->stat.ephemeral ||
                node_now(n)->ttl_ms != 0) {
                snprintf(text, sizeof text, "`%s' is still claimed or open, or hasn't expired",
                         n->path);
                return text;
            }
        }
    }
    return ops_open(g);
}

const char *holds_close_sessions(struct group *g)
{
    for_each_session(g, close_session);
    for (const struct cell *c = g->cells; c < g->cells + g->plan.cells; c++) {
        const struct lease_counts counts = lease_counts(c->state);
        if (c->fate == CELL_ALIVE && counts.sessions + counts.delayed > 0) {
            return "a cell still has a session or a lock-delay";
        }
    }
    return ops_open(g);
}
