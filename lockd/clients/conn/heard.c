/* SPDX-License-Identifier: Apache-2.0
 *
 * heard.c -- up to when all requests are taken, for conns_heard_ms().
 *
 * A session may only expire if no KeepAlive was already here.  A poll names all connections that
 * are readable when it begins, unless there are many: libev has room for 64 at first, and for twice
 * as many after each poll that fills it.  epoll continues with those that it has not named yet.  So
 * after CONN_POLLS polls, all were named once.
 *
 * Connections with more input than a turn has time for are deferred, and marked.  When none of
 * them has input left, everything is taken that was here when they were marked.  Then the next
 * marks are made.  A client may always send more than is read.  So a connection is also excused
 * after CONN_MARK_REQUESTS, or with its first request after CONN_MARK_MS: a flood may delay its
 * own KeepAlives, but not the end of others' sessions.
 */
#include "lockd/clients/conn/internal.h"

enum { FEW = 32 /* So many readable connections never fill a poll. */ };

void conns_polling(struct conns *all, uint64_t now_ms)
{
    all->polls_ms[all->poll] = now_ms;
    all->poll = (all->poll + 1) % CONN_POLLS;
    all->readable = 0;
}

void conn_unmark(struct conn *c)
{
    c->all->marked_count -= c->marked;
    c->marked = false;
}

static void mark_deferred(struct conns *all)
{
    if (all->deferred_count == 0) {
        return;
    }
    LIST_FOR_EACH(c, &all->held, struct conn, held_at) {
        if (c->deferred && c->state == CONN_OPEN) {
            c->marked = true;
            c->mark_left = CONN_MARK_REQUESTS;
            all->marked_count++;
        }
    }
}

static void advance(struct conns *all, uint64_t heard_ms)
{
    all->heard_ms = heard_ms > all->heard_ms ? heard_ms : all->heard_ms;
}

uint64_t conns_heard_ms(struct conns *all)
{
    if (all->paused || all->marked_count > 0) {
        return all->heard_ms;
    }
    const uint32_t last = (all->poll + CONN_POLLS - 1) % CONN_POLLS;
    advance(all, all->mark_ms);
    all->mark_ms = all->polls_ms[all->readable < FEW ? last : all->poll];
    mark_deferred(all);
    if (all->marked_count == 0) {
        advance(all, all->mark_ms);
    }
    return all->heard_ms;
}
