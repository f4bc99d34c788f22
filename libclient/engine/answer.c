/* SPDX-License-Identifier: Apache-2.0
 *
 * answer.c -- see answer.h.
 */
#include "libclient/engine/answer.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "libclient/engine/block.h"
#include "libclient/engine/internal.h"
#include "libclient/shared/health/health.h"

static_assert(offsetof(struct answer, public) == 0, "lockd_answer_free() frees the block");

struct answer *answer_new(lockd_done *done, void *context)
{
    struct answer *a = calloc(1, sizeof *a);
    if (a != NULL) {
        a->done = done;
        a->context = context;
        a->public.detail = a->detail;
        a->public.name = a->public.owner = a->public.refused_part = a->public.principal = "";
        a->owners = 1;
        a->event.kind = EVENT_ANSWER;
        list_init(&a->event.at);
    }
    return a;
}

/* All pointers in an answer point into its own block. */
void lockd_answer_free(struct lockd_answer *answer)
{
    struct answer *a = (struct answer *)answer;
    if (a != NULL && __atomic_sub_fetch(&a->owners, 1, __ATOMIC_ACQ_REL) == 0) {
        free(a);
    }
}

struct lockd_answer *lockd_answer_keep(const struct lockd_answer *answer)
{
    struct answer *a = (struct answer *)answer;
    __atomic_add_fetch(&a->owners, 1, __ATOMIC_RELAXED);
    return &a->public;
}

void answer_free(struct answer *a)
{
    if (a != NULL) {
        list_remove(&a->event.at);
        lockd_answer_free(&a->public);
    }
}

void answer_detail(struct answer *a, struct bytes text)
{
    const size_t size = text.size < sizeof a->detail ? text.size : sizeof a->detail - 1;
    if (size > 0) {
        memcpy(a->detail, text.chars, size);
    }
    a->detail[size] = 0;
}

/* -------------------------------------------------------------------- fill */

static size_t claim_bytes(const struct wire_claim *claim)
{
    return sizeof(struct lockd_claim) + claim->label.size + 1 + WIRE_SESSION_ID + 1;
}

static size_t acl_bytes(const struct wire_reply *r)
{
    size_t size = sizeof(struct lockd_acl);
    for (size_t i = 0; i < LEASE_RIGHTS; i++) {
        size += r->acl[i].size + 1;
    }
    return size;
}

static size_t quota_bytes(const struct wire_quota *quota)
{
    return quota == NULL
               ? 0
               : sizeof(struct lockd_quota) + quota->name.size + 1 + quota->principal.size + 1;
}

/* An empty text is not copied. */
static size_t text_bytes(struct bytes text)
{
    return text.size > 0 ? text.size + 1 : 0;
}

static size_t results_bytes(const struct wire_reply *r)
{
    const struct lockd_answer **results = NULL;
    size_t size = r->results_count * (sizeof *results + sizeof **results);
    for (uint32_t i = 0; i < r->results_count; i++) {
        size += text_bytes(r->results[i].name);
        size += r->results[i].has_content ? r->results[i].content.size + 1 : 0;
    }
    return size;
}

/* Size of everything that the answer will point to. */
static size_t data_bytes(const struct wire_reply *r)
{
    size_t size = r->has_content ? r->content.size + 1 : 0;
    size += text_bytes(r->name) + text_bytes(r->owner) + text_bytes(r->refused_part);
    size += quota_bytes(r->quota) + quota_bytes(r->owner_quota) + results_bytes(r);
    size += text_bytes(r->principal);
    size += r->has_acl ? acl_bytes(r) : 0;
    for (uint32_t i = 0; i < r->children_count; i++) {
        size += sizeof(struct lockd_entry) + r->children[i].name.size + 1;
    }
    for (uint32_t i = 0; i < r->locks_count; i++) {
        const struct wire_lock *lock = &r->locks[i];
        size += sizeof(struct lockd_claims) + lock->name.size + 1;
        for (uint32_t j = 0; j < lock->claims_count; j++) {
            size += claim_bytes(&lock->claims[j]);
        }
    }
    return size + (r->holder != NULL ? claim_bytes(r->holder) : 0);
}

static struct lockd_stat stat_of(const struct lease_stat *s)
{
    return (struct lockd_stat){
        .kind = s->kind == LEASE_DIRECTORY ? LOCKD_DIRECTORY : LOCKD_FILE,
        .instance = s->instance,
        .generation = s->content_generation,
        .lock_generation = s->lock_generation,
        .acl_generation = s->acl_generation,
        .checksum = s->checksum,
        .revision = s->revision,
        .modified_ms = s->modified_wall_ms,
        .size = s->size,
        .children = s->children,
        .lock_token = s->lock_token,
        .ephemeral = s->ephemeral,
    };
}

static void fill_entries(struct answer *a, char **at, const struct wire_reply *r)
{
    struct lockd_entry *entries = block_take(at, r->children_count * sizeof *entries);
    for (uint32_t i = 0; i < r->children_count; i++) {
        entries[i] = (struct lockd_entry){.name = block_text(at, r->children[i].name),
                                          .stat = stat_of(&r->children[i].stat),
                                          .denied = r->children[i].denied};
    }
    a->public.entries = entries;
    a->public.entries_count = r->children_count;
}

static struct lockd_claim claim_of(char **at, const struct wire_claim *w)
{
    return (struct lockd_claim){
        .held = w->held,
        .delayed = w->delayed,
        .places = (uint16_t)w->places,
        .mode = w->mode == LEASE_SHARED ? LOCKD_SHARED : LOCKD_EXCLUSIVE,
        .session = print_session_id(block_take(at, WIRE_SESSION_ID + 1), w->session),
        .label = block_text(at, w->label),
        .token = w->token,
        .since_ms = w->since_ms,
        .delay_ms = w->delay_ms,
        .left_ms = w->left_ms,
    };
}

static void fill_locks(struct answer *a, char **at, const struct wire_reply *r)
{
    size_t claims_count = 0;
    for (uint32_t i = 0; i < r->locks_count; i++) {
        claims_count += r->locks[i].claims_count;
    }
    struct lockd_claims *locks = block_take(at, r->locks_count * sizeof *locks);
    struct lockd_claim *claims = block_take(at, claims_count * sizeof *claims);
    for (uint32_t i = 0; i < r->locks_count; i++) {
        const struct wire_lock *lock = &r->locks[i];
        for (uint32_t j = 0; j < lock->claims_count; j++) {
            claims[j] = claim_of(at, &lock->claims[j]);
        }
        locks[i] = (struct lockd_claims){.name = block_text(at, lock->name),
                                         .claims = claims,
                                         .count = lock->claims_count,
                                         .more = lock->more};
        claims += lock->claims_count;
    }
    a->public.locks = locks;
    a->public.locks_count = r->locks_count;
    a->public.next = r->next_instance;
}

/* An empty text is not in the block. */
static const char *text_of(char **at, struct bytes text)
{
    return text.size > 0 ? block_text(at, text) : "";
}

/* Each result is an answer without a block of its own. */
static void fill_results(struct answer *a, char **at, const struct wire_reply *r)
{
    const struct lockd_answer **results = block_take(at, r->results_count * sizeof *results);
    struct lockd_answer *answers = block_take(at, r->results_count * sizeof *answers);
    for (uint32_t i = 0; i < r->results_count; i++) {
        const struct wire_result *result = &r->results[i];
        answers[i] = (struct lockd_answer){
            .detail = "",
            .epoch = r->epoch,
            .revision = r->revision,
            .slot = r->slot,
            .position = r->position,
            .has_stat = result->has_stat,
            .created = result->created,
            .name = text_of(at, result->name),
            .owner = "",
            .refused_part = "",
            .principal = "",
        };
        if (result->has_stat) {
            answers[i].stat = stat_of(&result->stat);
        }
        if (result->has_content) {
            answers[i].content = block_text(at, result->content);
            answers[i].content_size = result->content.size;
        }
        results[i] = &answers[i];
    }
    a->public.results = results;
    a->public.results_count = r->results_count;
}

/* `quota` is NULL if there is none. */
static void fill_quota(struct lockd_quota *quota, char **at, const struct wire_quota *w)
{
    if (w != NULL) {
        *quota = (struct lockd_quota){.name = block_text(at, w->name),
                                      .principal = block_text(at, w->principal),
                                      .nodes = w->nodes,
                                      .bytes = w->bytes,
                                      .used_nodes = w->used_nodes,
                                      .used_bytes = w->used_bytes};
    }
}

static enum lockd_level level_of(enum wire_level level)
{
    switch (level) {
    case WIRE_LINEARIZABLE:
        return LOCKD_LINEARIZABLE;
    case WIRE_LEASE:
        return LOCKD_LEASE;
    case WIRE_SEQUENTIAL:
        return LOCKD_SEQUENTIAL;
    case WIRE_STALE:
        break;
    }
    return LOCKD_STALE;
}

static struct answer *grow(struct answer *a, size_t size)
{
    assert(!list_linked(&a->event.at));
    struct answer *grown = realloc(a, sizeof *a + size);
    if (grown != NULL) {
        grown->public.detail = grown->detail;
        list_init(&grown->event.at);
    }
    return grown;
}

struct answer *answer_fill(struct answer *a, enum lockd_rc rc, const struct wire_reply *reply)
{
    a->public.rc = rc;
    a->public.epoch = reply->epoch;
    a->public.revision = reply->revision;
    a->public.slot = reply->slot;
    a->public.position = reply->position;
    a->public.has_stat = reply->has_stat;
    a->public.created = reply->created;
    a->public.more = reply->more;
    a->public.valid = reply->valid;
    a->public.level = level_of(reply->level);
    a->public.has_age = reply->has_age;
    a->public.age_ms = reply->age_ms;
    a->public.left_ms = reply->left_ms;
    a->public.ttl_ms = reply->ttl_ms;
    a->public.ttl_left_ms = reply->ttl_left_ms;
    a->public.unsupported = rc == LOCKD_E_INVALID && wire_is_unsupported(reply);
    a->public.places = reply->places;
    a->public.succeeded = reply->succeeded;
    a->public.refused_place = reply->refused_place;
    answer_detail(a, reply->message);
    if (a->public.unsupported && reply->error == WIRE_INVALID_PARAMS) {
        char refusal[sizeof a->detail];
        JOIN(refusal, a->detail);
        JOIN(a->detail, "the cell runs an older lockd (", refusal, "); upgrade its replicas");
    }
    if (reply->has_stat) {
        a->public.stat = stat_of(&reply->stat);
    }
    const size_t size = data_bytes(reply);
    if (size == 0) {
        return a;
    }
    struct answer *grown = grow(a, size);
    if (grown == NULL) {
        const bool executed = rc == LOCKD_OK && operation_is(reply->method, OP_IS_COMMAND);
        a->public.rc = executed ? LOCKD_E_UNKNOWN : LOCKD_E_NO_MEMORY;
        return a;
    }
    char *at = grown->data;
    struct lockd_claim *holder = block_take(&at, reply->holder != NULL ? sizeof *holder : 0);
    struct lockd_acl *acl = block_take(&at, reply->has_acl ? sizeof *acl : 0);
    struct lockd_quota *quota = block_take(&at, reply->quota != NULL ? sizeof *quota : 0);
    struct lockd_quota *owner_quota =
        block_take(&at, reply->owner_quota != NULL ? sizeof *owner_quota : 0);
    fill_entries(grown, &at, reply);
    fill_locks(grown, &at, reply);
    fill_results(grown, &at, reply);
    fill_quota(quota, &at, reply->quota);
    fill_quota(owner_quota, &at, reply->owner_quota);
    grown->public.quota = reply->quota != NULL ? quota : NULL;
    grown->public.owner_quota = reply->owner_quota != NULL ? owner_quota : NULL;
    grown->public.name = text_of(&at, reply->name);
    grown->public.owner = text_of(&at, reply->owner);
    grown->public.principal = text_of(&at, reply->principal);
    grown->public.refused_part = text_of(&at, reply->refused_part);
    if (reply->holder != NULL) {
        *holder = claim_of(&at, reply->holder);
        grown->public.holder = holder;
    }
    if (reply->has_acl) {
        *acl = (struct lockd_acl){.read = block_text(&at, reply->acl[0]),
                                  .write = block_text(&at, reply->acl[1]),
                                  .change = block_text(&at, reply->acl[2])};
        grown->public.acl = acl;
    }
    if (reply->has_content) {
        grown->public.content = block_text(&at, reply->content);
        grown->public.content_size = reply->content.size;
    }
    assert(at == grown->data + size);
    return grown;
}

struct answer *answer_fill_health(struct answer *a, const struct health *health)
{
    const char **problems = NULL;
    const size_t size = sizeof(struct lockd_health) + HEALTH_TEXT_MAX +
                        health->count * (sizeof *problems + HEALTH_LINE_MAX);
    struct answer *grown = health->failed ? NULL : grow(a, size);
    if (grown == NULL) {
        a->public.rc = LOCKD_E_NO_MEMORY;
        return a;
    }
    char *at = grown->data;
    struct lockd_health *report = block_take(&at, sizeof *report);
    problems = block_take(&at, health->count * sizeof *problems);
    for (uint32_t i = 0; i < health->count; i++) {
        char *line = block_take(&at, HEALTH_LINE_MAX);
        health_print_finding(&health->findings[i], line);
        problems[i] = line;
    }
    const struct bytes summary = {.chars = health->summary, .size = strlen(health->summary)};
    *report = (struct lockd_health){
        .verdict = health->verdict == HEALTH_HEALTHY ? LOCKD_HEALTHY
                   : health->verdict == HEALTH_WEAK  ? LOCKD_WEAK
                                                     : LOCKD_WITHHELD,
        .summary = block_text(&at, summary),
        .problems = problems,
        .problems_count = health->count,
    };
    grown->public.rc = LOCKD_OK;
    grown->public.health = report;
    return grown;
}

/* -------------------------------------------------------------- cached answers */

struct answer *answer_for_cache(enum lockd_rc rc, const struct wire_reply *reply)
{
    struct answer *a = answer_new(/* done= */ NULL, /* context= */ NULL);
    if (a == NULL) {
        return NULL;
    }
    a = answer_fill(a, rc, reply);
    if (a->public.rc != rc) {
        answer_free(a);
        return NULL;
    }
    a->public.cached = true;
    a->public.owner = "";
    a->public.ttl_ms = a->public.ttl_left_ms = 0;
    a->public.quota = a->public.owner_quota = NULL;
    a->public.stat.lock_token = 0;
    a->public.stat.lock_generation = 0;
    return a;
}

struct answer *answer_copy(const struct answer *a, bool content)
{
    const bool copies_content = content && a->public.content != NULL;
    const size_t size = copies_content ? a->public.content_size + 1 : 0;
    struct answer *copy = malloc(sizeof *copy + size);
    if (copy == NULL) {
        return NULL;
    }
    copy->public = a->public;
    memcpy(copy->detail, a->detail, sizeof copy->detail);
    copy->owners = 1;
    copy->done = NULL;
    copy->context = NULL;
    copy->public.detail = copy->detail;
    copy->event.kind = EVENT_ANSWER;
    copy->public.content = NULL;
    copy->public.content_size = 0;
    list_init(&copy->event.at);
    if (copies_content) {
        memcpy(copy->data, a->public.content, size);
        copy->public.content = copy->data;
        copy->public.content_size = size - 1;
    }
    return copy;
}

void answer_set_position(struct answer *a, const struct position *now)
{
    a->public.epoch = now->epoch;
    a->public.revision = now->revision;
    a->public.slot = now->slot;
    a->public.position = now->index;
}

static bool is_at_position(const struct answer *a, const struct position *now)
{
    return a->public.slot == now->slot && a->public.position == now->index &&
           a->public.revision == now->revision;
}

/* Owners are only added under the client's mutex.  So if the cache is the only owner, it stays
 * so until it shares the answer again. */
static bool is_shared(const struct answer *a)
{
    return __atomic_load_n(&a->owners, __ATOMIC_ACQUIRE) > 1;
}

struct lockd_answer *answer_share(struct answer **entry, const struct position *now)
{
    struct answer *a = *entry;
    if (!is_at_position(a, now)) {
        if (is_shared(a)) {
            a = answer_copy(a, /* content= */ true);
            if (a == NULL) {
                return NULL;
            }
            answer_free(*entry);
            *entry = a;
        }
        answer_set_position(a, now);
    }
    __atomic_add_fetch(&a->owners, 1, __ATOMIC_RELAXED);
    return &a->public;
}

size_t answer_bytes(const struct answer *a)
{
    return a == NULL ? 0 : sizeof *a + a->public.content_size;
}
