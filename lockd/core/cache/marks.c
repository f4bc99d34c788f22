/* SPDX-License-Identifier: Apache-2.0
 *
 * marks.c -- determines which names a command may change.
 *
 * lease_effects() reports the nodes that a command may change.  Each gets a mark, and the
 * sessions that have cached it are sent an invalidation.  A command may change fewer names than
 * are marked for it, but never more.
 *
 * Commands are checked against the applied state, but take effect in a later one.  The marks of
 * the commands under way show where the two may differ.
 *
 * A command that will certainly be denied changes nothing, so nothing is marked for it.
 * Otherwise a client without any rights could make all clients drop all names, as often as
 * it likes.
 *
 * Some commands don't name the nodes that they change.  One that closes a session, for example,
 * changes all nodes of the session.  While other commands of that session are under way, such a
 * command is *blind* and waits for them.
 *
 * While a change of access lists is under way, no denial is certain, so such commands do mark
 * names.  A client can prolong that state by sending them without a pause.  Reads then go to the
 * master, and stay correct.  A change below acl/ marks everything, because finding the names that
 * depend on one list would cost too much.
 */
#include "lockd/core/cache/cache.h"

#include "lockd/core/base/core.h"

#include "paxos/base/list.h"
#include "paxos/base/pure.h"

bool caches_have_unmarked_commands(const struct service *s)
{
    return s->caches->unmarked > 0 || s->caches->unmarked_slot > lease_position(s->state).slot;
}

/* -------------------------------------------------------------------- marks */

static struct mark *mark_name(struct service *s, struct intent *intent,
                              struct cached_name *name)
{
    /* If the intent has marked this name already, its mark is the first. */
    struct mark *mark = name->marks;
    if (mark != NULL && mark->intent == intent) {
        return mark;
    }
    mark = table_new(s, 1, sizeof *mark);
    *mark = (struct mark){.intent = intent, .name = name, .next = intent->marks};
    LIST_THIN_PUSH_FRONT(&name->marks, mark, name_next, name_link);
    intent->marks = mark;
    name->uses++;
    s->caches->marks_count++;
    return mark;
}

void intent_unmark(struct service *s, struct intent *intent)
{
    while (intent->marks != NULL) {
        struct mark *mark = intent->marks;
        struct cached_name *name = mark->name;
        intent->marks = mark->next;
        LIST_THIN_REMOVE(mark, name_next, name_link);
        name->existence -= mark->existence;
        name->sight -= mark->sight;
        table_free(s, mark, 1, sizeof *mark);
        s->caches->marks_count--;
        cached_name_unref(s, name);
    }
    intent->waits = 0;
}

bool mark_awaited(const struct service *s, const struct mark *mark)
{
    const struct cached_name *name = mark->name;
    if (name->awaited > 0 || name->entries != NULL) {
        return true;
    }
    if (name == s->caches->everything) {
        return s->caches->entries.count > 0;
    }
    return mark->sight && (name->awaited_absent_names > 0 || name->absent != NULL);
}

void marks_recheck(struct service *s, struct cached_name *name)
{
    for (struct mark *mark = name->marks; mark != NULL; mark = mark->name_next) {
        if (mark->waits && !mark_awaited(s, mark)) {
            mark->waits = false;
            if (--mark->intent->waits == 0) {
                intent_try_admit(s, mark->intent);
            }
        }
    }
}

struct marking {
    struct service *s;
    struct intent *intent;
};

/* May a command under way create or delete this node? */
static bool may_create_or_delete(void *context, struct bytes path)
{
    const struct marking *marking = context;
    const struct cached_name *name = cached_name_find(marking->s, path);
    return (name != NULL && name->existence > 0) ||
           marking->s->caches->everything->existence > 0 ||
           caches_have_unmarked_commands(marking->s);
}

/* Are all earlier commands of the session applied?  With `whole`, held ones count too. */
static bool is_settled(void *context, uint64_t session, bool whole)
{
    const struct marking *marking = context;
    const struct command_queue *queue =
        command_queue_find(marking->s, session, /* one_shot= */ false);
    const struct command_queue *own = marking->intent->queue;
    const bool follows_held = own != NULL && own->held != NULL && own->held != marking->intent;
    return (queue == NULL || queue->in_flight == 0) &&
           !caches_have_unmarked_commands(marking->s) && !(whole && follows_held);
}

static void mark_effects(const struct marking *marking, struct cached_name *name,
                         unsigned effects)
{
    struct mark *mark = mark_name(marking->s, marking->intent, name);
    if ((effects & LEASE_CHANGES_EXISTENCE) != 0) {
        name->existence += !mark->existence;
        mark->existence = true;
    }
    if ((effects & LEASE_CHANGES_VISIBILITY) != 0) {
        name->sight += !mark->sight;
        mark->sight = true;
    }
    cache_invalidate(marking->s, name);
}

static void changes(void *context, struct bytes path, unsigned effects)
{
    const struct marking *marking = context;
    mark_effects(marking, cached_name_make(marking->s, path), effects);
}

static void changes_all(void *context, unsigned effects)
{
    const struct marking *marking = context;
    mark_effects(marking, marking->s->caches->everything, effects);
}

/* May the rights at this path change before the command is applied?  They do if the node or a
 * directory above it is replaced or gets other ACLs, or if an ACL lists other principals. */
static bool is_unsettled(const struct service *s, struct bytes path)
{
    if (s->in_group && lease_reserved_near(s->state, path)) {
        return true;
    }
    for (;; path = lease_directory_of(path)) {
        const struct cached_name *name = cached_name_find(s, path);
        if (name != NULL && (name->existence > 0 || name->sight > 0)) {
            return true;
        }
        if (path.size == 0) {
            return s->caches->everything->marks != NULL || caches_have_unmarked_commands(s);
        }
    }
}

/* The same for the right to ask about a lock. */
static bool is_guard_unsettled(const struct service *s, const struct lease_guard *guard)
{
    return guard->path.data != NULL && is_unsettled(s, guard->path);
}

/* The same for all that the command names. */
static bool is_command_unsettled(const struct service *s, const struct lease_command *command)
{
    if (!lease_command_is_txn(command)) {
        return is_unsettled(s, command->path) || is_guard_unsettled(s, &command->guard);
    }
    struct lease_txn_reader body = lease_txn_reader_of(command);
    bool unsettled = false;
    for (uint32_t i = 0; i < body.conditions && !unsettled; i++) {
        struct lease_condition condition;
        lease_next_condition(&body, &condition);
        unsettled = condition.test == LEASE_IF_HELD ? is_guard_unsettled(s, &condition.guard)
                                                    : is_unsettled(s, condition.path);
    }
    for (uint32_t i = 0; i < body.then + body.otherwise && !unsettled; i++) {
        struct lease_command operation;
        lease_next_operation(&body, &operation);
        unsettled = is_unsettled(s, operation.path) || is_guard_unsettled(s, &operation.guard);
    }
    return unsettled;
}

void intent_mark(struct service *s, struct intent *intent, const struct lease_command *command)
{
    assert(intent->marks == NULL && intent->waits == 0);
    struct marking marking = {.s = s, .intent = intent};
    const struct lease_effects effects = {.context = &marking,
                                          .may_create_or_delete = may_create_or_delete,
                                          .is_settled = is_settled,
                                          .changes = changes,
                                          .changes_all = changes_all,
                                          .visits = &s->caches->visits};
    const bool is_denied = lease_check_command(s->state, command) == LEASE_DENIED &&
                           !is_command_unsettled(s, command);
    intent->blind = !is_denied && !lease_effects(s->state, command, &effects);
    for (struct mark *mark = intent->marks; mark != NULL; mark = mark->next) {
        mark->waits = mark_awaited(s, mark);
        intent->waits += mark->waits;
    }
}
