/* SPDX-License-Identifier: Apache-2.0
 *
 * twophase_workload.h -- random commands for a group, or for one cell that has all its names.
 *
 * Instances, tokens and numbered names differ between the two.  So the generator looks them up,
 * and makes corresponding commands from the same random numbers.
 */
#ifndef TESTS_UNIT_LEASE_TWOPHASE_WORKLOAD_H
#define TESTS_UNIT_LEASE_TWOPHASE_WORKLOAD_H

#include "paxos/base/rng.h"
#include "tests/unit/lease/twophase_fixture.h"

enum { SESSIONS = 3, LIST_MAX = 5, NAME_SPACE = 64, NAMES_KEPT = 64 };

struct workload {
    struct twophase_group *group;
    struct rng rng;
    uint64_t request; /* The last request id that any session has used. */
    uint64_t quotas_set;
    const char *hot; /* If not NULL, most commands use this name, and contend for its lock. */
    char only_top;   /* If not 0, all names are below this one-letter top-level name. */
    char names[NAMES_KEPT][NAME_SPACE];
    uint32_t names_count;
};

static inline uint32_t below(struct workload *w, uint32_t bound)
{
    return (uint32_t)rng_below(&w->rng, bound);
}

static inline bool one_in(struct workload *w, uint32_t count)
{
    return below(w, count) == 0;
}

#define ANY_OF(w, array) (array)[below(w, sizeof(array) / sizeof *(array))]

static inline struct cell *cell_of(const struct workload *w, const char *path)
{
    return &w->group->cell[(uint32_t)(path[0] - 'a') % w->group->count];
}

static inline const char *principal_of(uint64_t session)
{
    return session == SESSIONS ? "q" : "p";
}

/* Returns a random path, in a buffer that stays valid for the next NAMES_KEPT calls. */
static inline char *any_path(struct workload *w)
{
    static const char *const rests[] = {"",   "/f", "/f",   "/f",   "/g",     "/g",
                                        "/d", "/d", "/d/f", "/d/g", "/d/f/f", "/n"};
    char *path = w->names[w->names_count++ % NAMES_KEPT];
    const char top = (char)('a' + below(w, TOPS));
    snprintf(path, NAME_SPACE, "%c%s", w->only_top != 0 ? w->only_top : top, ANY_OF(w, rests));
    if (w->hot != NULL &&
        (w->only_top == 0 ? one_in(w, 4) : w->only_top == w->hot[0] && !one_in(w, 4))) {
        snprintf(path, NAME_SPACE, "%s", w->hot);
    }
    struct lease_child child;
    uint32_t count = 0;
    bool more;
    /* A path that ends with "/n" stands for the oldest numbered node in its directory. */
    if (strcmp(path + 1, "/n") == 0 &&
        lease_list(cell_of(w, path)->l, bytes_of(path, 1), text("n"), 1, text(LEASE_ROOT),
                   &child, &count, &more) == LEASE_OK &&
        count == 1) {
        snprintf(path + 2, NAME_SPACE - 2, "%.*s", (int)child.name.size,
                 (const char *)child.name.data);
    }
    return path;
}

static inline struct lease_stat stat_at(const struct workload *w, const char *path)
{
    return stat_of(cell_of(w, path), path);
}

/* Returns a random path, most often of a node that exists or, with `is_locked`, whose lock is
 * held. */
static inline char *likely_path(struct workload *w, bool is_locked)
{
    char *path = any_path(w);
    for (uint32_t tries = below(w, is_locked ? 24 : 6); tries > 0; tries--) {
        const struct lease_stat stat = stat_at(w, path);
        if (is_locked ? stat.lock_token != 0 : stat.instance != 0) {
            break;
        }
        w->names_count--;
        path = any_path(w);
    }
    return path;
}

static inline const char *any_content(struct workload *w)
{
    static const char *const contents[] = {"", "1", "1", "22", "4444", "88888888"};
    return ANY_OF(w, contents);
}

/* Usually returns `number`, and sometimes a number that no node has. */
static inline uint64_t mostly(struct workload *w, uint64_t number)
{
    return one_in(w, 5) || number == 0 ? 999999 : number;
}

static inline struct lease_guard any_guard(struct workload *w)
{
    const char *path = likely_path(w, /* is_locked= */ true);
    const uint64_t token = mostly(w, stat_at(w, path).lock_token);
    return guard(path, one_in(w, 2) ? 0 : token);
}

/* ------------------------------------------------------------- transactions */

static inline struct lease_condition any_condition(struct workload *w)
{
    const enum lease_test test = (enum lease_test)(LEASE_IF_EXISTS + below(w, LEASE_IF_HELD));
    if (test == LEASE_IF_HELD) {
        return (struct lease_condition){.test = test, .guard = any_guard(w)};
    }
    const char *path = likely_path(w, /* is_locked= */ test == LEASE_IF_LOCKED);
    struct lease_condition c = condition(test, path, 0);
    if (test == LEASE_IF_CONTENT) {
        c.content = text(any_content(w));
    } else if (test == LEASE_IF_GENERATION) {
        c.number = stat_at(w, path).content_generation + one_in(w, 5);
    } else if (test == LEASE_IF_INSTANCE) {
        c.number = mostly(w, stat_at(w, path).instance);
    }
    return c;
}

/* Returns a random write to `path` or, if that is NULL, to a random path. */
static inline struct lease_command any_write(struct workload *w, const char *path)
{
    static const char *const acls[] = {NULL, NULL, "", "", "", "x", "y", "missing"};
    const uint32_t choice = below(w, 10);
    char *own = choice < 5 ? any_path(w) : likely_path(w, /* is_locked= */ one_in(w, 4));
    path = path == NULL ? own : path;
    const bool is_directory = (path[1] == '\0' || strcmp(path + 1, "/d") == 0) != one_in(w, 16);
    struct lease_command c = put(path, any_content(w));
    if (choice == 3) {
        c = create(path, LEASE_FILE, any_content(w));
    } else if (choice == 4) {
        snprintf(own + 1, NAME_SPACE - 1, "/n");
        return numbered(create(own, LEASE_FILE, any_content(w)));
    } else if (choice == 9) {
        const char *read = ANY_OF(w, acls);
        return set_acl(path, read, ANY_OF(w, acls), "");
    } else if (choice >= 7) {
        return delete_any(path);
    }
    c.kind = is_directory ? LEASE_DIRECTORY : LEASE_FILE;
    c.ttl_ms = !is_directory && one_in(w, 3) ? LEASE_TTL_MS_MIN : 0;
    if (c.type == LEASE_CMD_PUT && one_in(w, 8)) {
        c.if_generation = stat_at(w, path).content_generation + one_in(w, 5);
    } else if (c.type == LEASE_CMD_PUT && one_in(w, 12)) {
        c.if_instance = mostly(w, stat_at(w, path).instance);
    }
    return c;
}

static inline void fill_list(struct workload *w, struct lease_command *list, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        /* Often reuse the previous operation's path, so that an operation sees that one's
         * effects. */
        const bool again = i > 0 && !list[i - 1].sequential && one_in(w, 3);
        const char *path = again ? (const char *)list[i - 1].path.data : NULL;
        if (one_in(w, 4)) {
            list[i] = get(path == NULL ? any_path(w) : path);
        } else {
            list[i] = any_write(w, path);
            list[i].guard = one_in(w, 10) ? any_guard(w) : list[i].guard;
        }
    }
}

/* Turns the command into a session's request that acknowledges all earlier ones. */
static inline struct lease_command from_session(struct workload *w, uint64_t session,
                                                struct lease_command c)
{
    c = as(principal_of(session), c);
    w->request++;
    return session == 0 ? c : with_ack(w->request - 1, by(session, w->request, c));
}

static inline struct lease_command any_txn(struct workload *w)
{
    struct lease_condition conditions[LIST_MAX];
    struct lease_command then[LIST_MAX], otherwise[LIST_MAX];
    const uint32_t conditions_count = below(w, 3);
    const uint32_t then_count = 1 + below(w, LIST_MAX - 1);
    const uint32_t otherwise_count = below(w, 4);
    for (uint32_t i = 0; i < conditions_count; i++) {
        conditions[i] = any_condition(w);
    }
    fill_list(w, then, then_count);
    fill_list(w, otherwise, otherwise_count);
    return from_session(
        w, below(w, SESSIONS + 1),
        txn(conditions, conditions_count, then, then_count, otherwise, otherwise_count));
}

/* ----------------------------------------------------------- other commands */

/* Ends one of the node's claims, as its client or the keeper would. */
static inline struct lease_command end_of_claim(struct workload *w, const char *path)
{
    struct lease_claim claims[2 * SESSIONS] = {{.session = 1, .request = 1}};
    uint32_t count = 0;
    bool more;
    lease_claims(cell_of(w, path)->l, text(path), 0, 2 * SESSIONS, claims, &count, &more);
    const struct lease_claim *c = &claims[below(w, 60) % (count == 0 ? 1 : count)];
    if (c->delayed) {
        return delay_over(stat_at(w, path).instance, c->number, /* epoch= */ 0);
    }
    if (!c->held && one_in(w, 2)) {
        return time_out(c->session, c->request, /* epoch= */ 0);
    }
    return from_session(w, c->session,
                        c->held ? release(0, 0, path, c->token) : cancel(0, 0, c->request));
}

static inline struct lease_command any_lock_command(struct workload *w)
{
    const uint64_t session = 1 + below(w, SESSIONS);
    const char *path = likely_path(w, /* is_locked= */ one_in(w, 2));
    struct lease_command c = acquire(0, 0, path, one_in(w, 4) ? LEASE_SHARED : LEASE_EXCLUSIVE);
    c.create = path[1] != '\0';
    c.delay_ms = one_in(w, 2) ? 1000 : 0;
    return one_in(w, 2) ? from_session(w, session, c) : end_of_claim(w, path);
}

/* Returns a random command for the cell that serves `only_top`. */
static inline struct lease_command any_local_command(struct workload *w)
{
    const uint32_t choice = below(w, 18);
    const uint64_t session = 1 + below(w, SESSIONS);
    const char *path = choice < 2 ? any_path(w) : likely_path(w, /* is_locked= */ false);
    const struct lease_stat stat = stat_at(w, path);
    if (choice < 2) {
        const bool is_directory = path[1] == '\0' || strcmp(path + 1, "/d") == 0;
        return from_session(
            w, session,
            open_ephemeral(0, 0, path, is_directory ? LEASE_DIRECTORY : LEASE_FILE));
    }
    if (choice == 2) {
        return from_session(w, session, close_node(0, 0, path, mostly(w, stat.instance)));
    }
    if (choice == 3) {
        return node_old(stat);
    }
    if (choice == 4) {
        w->quotas_set++;
        const uint64_t nodes = one_in(w, 2) ? LEASE_QUOTA_NONE : below(w, 8);
        return set_quota(path, NULL, nodes, one_in(w, 2) ? LEASE_QUOTA_NONE : below(w, 24));
    }
    /* Repair a directory, so that none stays inaccessible or missing for long. */
    if (choice == 5) {
        return as(LEASE_ROOT,
                  stat.instance != 0 ? set_acl(path, "", "", "") : put_directory(path, ""));
    }
    if (choice == 6) {
        return any_txn(w);
    }
    return choice < 9 ? from_session(w, 0, any_write(w, /* path= */ NULL))
                      : any_lock_command(w);
}

/* Returns a random command that must be applied in all cells. */
static inline struct lease_command any_common_command(struct workload *w)
{
    static const char *const lists[] = {"p", "q", "p\nq", "*", "*"};
    const uint64_t session = 1 + below(w, SESSIONS);
    const char *acl = one_in(w, 2) ? "acl/x" : "acl/y";
    struct lease_session known;
    if (!lease_session_get(w->group->cell[0].l, session, &known)) {
        return as(principal_of(session), open_proven(session));
    }
    if (one_in(w, 2)) {
        return as(LEASE_ROOT, one_in(w, 4) ? delete_any(acl) : put(acl, ANY_OF(w, lists)));
    }
    return one_in(w, 3) ? from_session(w, session, close_session(0, 0))
                        : expire_session(session, /* epoch= */ 0);
}

/* ------------------------------------------------------------------ running */

/* Opens again each session that has ended. */
static inline void open_sessions(struct twophase_group *g)
{
    struct lease_session known;
    for (uint32_t i = 0; i < g->count; i++) {
        for (uint64_t session = 1; session <= SESSIONS; session++) {
            if (!lease_session_get(g->cell[i].l, session, &known)) {
                assert_ok(&g->cell[i], as(principal_of(session), open_proven(session)));
            }
        }
    }
}

/* Runs a random command other than a cross-cell transaction, and returns its outcome. */
static inline enum lease_rc run_other(struct workload *w)
{
    enum lease_rc rc = LEASE_OK;
    if (one_in(w, w->hot == NULL ? 10 : 6)) {
        const struct lease_command command = any_common_command(w);
        for (uint32_t i = 0; i < w->group->count; i++) {
            rc = run(&w->group->cell[i], command).rc;
        }
        return rc;
    }
    w->only_top =
        (char)(w->hot != NULL && !one_in(w, 4) ? (uint32_t)w->hot[0] : 'a' + below(w, TOPS));
    struct lease_command command = any_local_command(w);
    if (lease_command_is_prompt(&command) && one_in(w, 2)) {
        command.release.voting_over = LEASE_NUMBER_MAX;
    }
    rc = run(cell_of(w, &w->only_top), command).rc;
    w->only_top = 0;
    return rc;
}

static inline void workload_begin(struct workload *w, struct twophase_group *g, uint64_t seed)
{
    *w = (struct workload){.group = g, .rng = {seed}};
    open_sessions(g);
    for (uint32_t i = 0; i < g->count; i++) {
        /* Limit the history, because a short one is faster to check. */
        assert_ok(&g->cell[i],
                  ((struct lease_command){.type = LEASE_CMD_CONFIGURE, .history_bytes = 1024}));
        assert_ok(&g->cell[i], create("acl", LEASE_DIRECTORY, ""));
    }
    for (char top[] = "a"; top[0] < 'a' + TOPS; top[0]++) {
        assert_ok(cell_of(w, top), create(top, LEASE_DIRECTORY, ""));
    }
}

#endif
