/* SPDX-License-Identifier: Apache-2.0
 *
 * watches.h -- watches, as the rest of the service uses them.
 */
#ifndef LOCKD_CORE_WATCH_WATCHES_H
#define LOCKD_CORE_WATCH_WATCHES_H

#include "lockd/core/base/core.h"

void watch_request(struct service *s, uint64_t now_ms, const struct wire_request *request);
void unwatch_request(struct service *s, const struct wire_request *request);

/* Sets the watches whose rounds are confirmed.  Returns the round up to which reads may be
 * answered: no read overtakes a WATCH_ADD that came before it. */
uint64_t watches_answer(struct service *s, uint64_t confirmed);

bool watches_wait(const struct service *s); /* Does any WATCH_ADD wait for its round? */
uint64_t watches_count(const struct service *s);

struct budget_report;
struct shares;
const struct shares *watches_sizes(const struct service *s); /* Bytes, by principal and client. */
void watches_report(const struct service *s, struct budget_report *report);

/* Sends events to the watches, and delays the replies that would overtake others.  Call when the
 * turn has all its replies. */
void events_notify(struct service *s);

/* Appends an event to those of this turn.  Returns its index. */
uint32_t event_add(struct service *s, const struct service_event *event);

/* The events of this turn.  Borrowed until events_recycle(). */
const struct service_event *events_of_turn(const struct service *s, uint32_t *ret_count);
void events_recycle(struct service *s);

/* Must the next turn come at once, to send more events? */
bool events_left(const struct service *s);
uint64_t events_wake_ms(const struct service *s);
void events_forget(struct service *s);

void watches_begin(struct service *s);
void watchers_lost(struct service *s);
void watches_forget(struct service *s, uint64_t client);
void watches_set_slow(struct service *s, uint64_t client, bool slow); /* See service_slow(). */
void watches_keep_principals(struct service *s); /* See access_principal(). */
void watchers_init(struct service *s);
void watchers_free(struct service *s);
void watchers_check(const struct service *s);

#endif
