/* SPDX-License-Identifier: Apache-2.0
 *
 * budgets.c -- warns of budgets that are nearly used up, and names their largest users.
 */
#include "libclient/shared/health/internal.h"

#include <inttypes.h>
#include <stdio.h>

enum { NAME_MAX_SHOWN = 80 };

/* `what` follows the amounts.  A budget of a later release is shown by its name. */
static const struct {
    const char *budget, *what, *advice;
} texts[] = {
    {"connections", "client connections", "look for a leak, or raise clients_max"},
    {"buffer_bytes", "bytes for the buffers of connections",
     "look for clients that don't read their replies or don't finish their requests"},
    {"sessions", "sessions", "look for a leak with lockctl sessions"},
    {"memory", "bytes of memory for clients",
     "delete files, look for leaked watches or connections, or add memory"},
    {"watches", "watches", "look for a leak, or watch subtrees instead of their nodes"},
    {"zookeeper_watches", "ZooKeeper watches", "look for a leak, or use recursive watches"},
    {"zookeeper_watch_bytes", "bytes for the paths of ZooKeeper watches",
     "look for a leak, or raise queue_max_bytes"},
    {"zookeeper_buffer_bytes", "bytes for ZooKeeper's requests and replies",
     "look for clients that don't read their replies, or raise queue_max_bytes"},
};

static int width(struct bytes name)
{
    return name.size < NAME_MAX_SHOWN ? (int)name.size : NAME_MAX_SHOWN;
}

static void name_user(const struct wire_budget *b, char ret_text[HEALTH_TEXT_MAX])
{
    if (b->user.size > 0) {
        snprintf(ret_text, HEALTH_TEXT_MAX, "the principal %.*s", width(b->user), b->user.chars);
    } else {
        snprintf(ret_text, HEALTH_TEXT_MAX, "%s",
                 b->host.size > 0 ? "the clients without a known principal"
                                  : "a principal that only operators are shown");
    }
}

static void add_shortage(struct health *h, uint64_t replica, const struct wire_budget *b,
                         const char *user)
{
    struct bytes what = b->budget;
    const char *advice = "look for a leak";
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        if (health_is(b->budget, texts[i].budget)) {
            what = (struct bytes){.chars = texts[i].what, .size = strlen(texts[i].what)};
            advice = texts[i].advice;
        }
    }
    health_add(h, replica,
               "uses %" PRIu64 " of its %" PRIu64 " %.*s; the largest user, with %" PRIu64
               ", is %s%s%.*s: %s",
               b->used, b->limit, width(what), what.chars, b->user_amount, user,
               b->host.size > 0 ? ", mostly from " : "", width(b->host),
               b->host.size > 0 ? b->host.chars : "", advice);
}

void health_add_budgets(struct health *h, const struct wire_status *status)
{
    for (uint32_t i = 0; i < status->budgets_count; i++) {
        const struct wire_budget *b = &status->budgets[i];
        const bool is_first = i == 0 || !health_same_text(b->budget, b[-1].budget);
        char user[HEALTH_TEXT_MAX];
        name_user(b, user);
        if (is_first && b->limit > 0 && b->used >= b->limit - b->limit / 4) {
            add_shortage(h, status->replica, b, user);
        }
        if (b->no_right) {
            health_add(h, /* replica= */ 0,
                       "%s has %" PRIu64 " %.*s, but no right on any node: stop its program, or "
                       "revoke its certificate or credential",
                       user, b->user_amount, width(b->budget), b->budget.chars);
        }
    }
}
