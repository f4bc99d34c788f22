/* SPDX-License-Identifier: Apache-2.0
 *
 * Lets agents use ephemeral locks, as a program does that locks each order, and `parents` and
 * `replace`.
 *
 * The lock below AGENTS_UNTOUCHED is only ever acquired, so its directories must never become
 * permanent.  The locks below "o" and "q" share their directories with all kinds of writes.
 */
#include <string.h>

#include "tests/sim/agents/agents_internal.h"
#include "tests/sim/checks/audit.h"

static bool draws(struct world *w, uint32_t percent)
{
    return w->plan.orders && chance_percent(&w->agents->rng, percent);
}

static uint32_t any_order(struct world *w, uint32_t first)
{
    return first + (uint32_t)rng_below(&w->agents->rng, NAME_ORDERS_DIRECTORY - first);
}

uint32_t orders_vary_lock(struct world *w, uint32_t name, struct lockd_lock_options *options)
{
    if (options->places == 0 && draws(w, 60)) {
        name = any_order(w, NAME_ORDERS);
        options->ephemeral = name == NAME_UNTOUCHED || draws(w, 90);
        options->parents = draws(w, 90);
    } else {
        options->ephemeral = name != NAME_ELECTIONS && draws(w, 50);
    }
    return name;
}

uint32_t orders_vary_open(struct world *w, uint32_t name, struct lockd_open_options *options)
{
    static const char address[] = "10.0.0.7:8080";
    if (options->create == 0) {
        return name;
    }
    if (draws(w, 10)) {
        options->create = LOCKD_DIRECTORY;
        options->ephemeral = draws(w, 60);
        name = NAME_ORDERS_DIRECTORY;
    } else if (options->create == LOCKD_FILE && draws(w, 25)) {
        options->ephemeral = draws(w, 90);
        name = any_order(w, NAME_UNTOUCHED + 1);
    }
    options->parents = draws(w, 50);
    if (options->create == LOCKD_FILE && options->ephemeral && !options->exclusive &&
        draws(w, 60)) {
        options->replace = true;
        options->content = address;
        options->content_size = rng_below(&w->agents->rng, sizeof address);
    }
    return name;
}

const char *orders_any_path(struct world *w)
{
    static const char *const paths[] = {"o", "o/d", "o/d/l", "o/l", "o/d/f", "o/d/e/f"};
    return draws(w, 15) ? paths[rng_below(&w->agents->rng, sizeof paths / sizeof *paths)] : NULL;
}

bool orders_want_parents(struct world *w)
{
    return draws(w, 40);
}

const struct model_node *orders_any_litter(struct world *w)
{
    const struct model *m = audit_model(w);
    for (uint32_t i = 0; i < m->count; i++) {
        const struct model_node *node = &m->nodes[i];
        if (lease_is_at_or_below(node->path, bytes_of("o", 1)) && !node->ephemeral &&
            node->children == 0 && draws(w, 50)) {
            return node;
        }
    }
    return NULL;
}
