/* SPDX-License-Identifier: Apache-2.0
 *
 * ownership.c -- see ownership.h.
 *
 * A busy cell grants more locks in a second than anybody can read, so the lines are limited.
 * Losses have a limit of their own, because they are rare and explain the most.
 */
#include "lockd/core/sessions/ownership.h"

#include "paxos/base/pure.h"

enum { LINES_SECOND = 20 }; /* Log lines per second, for each class. */

enum class { ROUTINE, LOSS, CLASSES };

struct ownership_text {
    uint8_t path[LEASE_PATH_MAX];
    uint8_t label[LEASE_LABEL_MAX];
    uint8_t by[LEASE_PRINCIPAL_MAX];
};

struct ownership {
    uint64_t revision; /* Events up to this revision were handled. */
    uint64_t second;
    uint32_t lines[CLASSES]; /* Lines logged in the current second. */
    uint64_t omitted[CLASSES];
    uint32_t count;
    /* The entries of the current turn. */
    struct service_ownership entries[CLASSES * LINES_SECOND];
    struct ownership_text texts[CLASSES * LINES_SECOND];      /* To which they point. */
};

static enum class class_of(enum service_ownership_kind kind) {
    return service_is_loss(kind) ? LOSS : ROUTINE;
}

/* Is there room for another line of this class in this second? */
static bool has_room(struct service *s, enum class class)
{
    struct ownership *all = s->ownership;
    const uint64_t second = s->now_ms / 1000;
    if (all->second != second) {
        all->second = second;
        memset(all->lines, 0, sizeof all->lines);
    }
    return all->lines[class] < LINES_SECOND && all->count < CLASSES * LINES_SECOND;
}

static struct bytes copy_text(uint8_t *room, struct bytes text)
{
    if (text.size > 0) {
        memcpy(room, text.data, text.size);
    }
    return bytes_of(room, text.size);
}

static void add(struct service *s, const struct service_ownership *entry)
{
    struct ownership *all = s->ownership;
    const enum class class = class_of(entry->kind);
    if (!has_room(s, class)) {
        all->omitted[class]++;
        return;
    }
    struct ownership_text *text = &all->texts[all->count];
    struct service_ownership *added = &all->entries[all->count++];
    *added = *entry;
    added->path = copy_text(text->path, entry->path);
    added->label = copy_text(text->label, entry->label);
    added->by = copy_text(text->by, entry->by);
    added->omitted = all->omitted[class];
    all->omitted[class] = 0;
    all->lines[class]++;
}

/* A cleanup may remove several sessions, and only the last one's label is known. */
static struct bytes label_of(const struct service *s, const struct lease_command *command,
                             uint64_t session)
{
    struct lease_session known;
    return lease_session_get(s->state, session, &known) ? known.label
           : command->type == LEASE_CMD_CLEANUP         ? bytes_of(NULL, 0)
                                                        : lease_ended_label(s->state);
}

/* Has the command opened or ended a session? */
static void add_session(struct service *s, const struct lease_command *command, bool was_ending)
{
    struct service_ownership entry = {.session = command->target.session, .was_ending = was_ending};
    switch ((int)command->type) {
    case LEASE_CMD_SESSION_OPEN:
        entry.kind = SERVICE_OWNER_OPENED;
        break;
    case LEASE_CMD_SESSION_CLOSE:
        entry.kind = SERVICE_OWNER_CLOSED;
        entry.session = command->session;
        break;
    case LEASE_CMD_SESSION_EXPIRE:
        entry.kind = SERVICE_OWNER_EXPIRED;
        break;
    case LEASE_CMD_SESSION_END:
        if (was_ending) {
            return;
        }
        entry.kind = SERVICE_OWNER_ENDING;
        entry.by = command->principal;
        break;
    default:
        return;
    }
    entry.label = label_of(s, command, entry.session);
    add(s, &entry);
}

/* Adds the locks that the command has granted or taken away. */
static void add_locks(struct service *s, const struct lease_command *command)
{
    struct lease_history_place cursor = lease_history_seek(s->state, s->ownership->revision);
    struct lease_event event;
    while (lease_history_next(s->state, &cursor, &event)) {
        if (event.change != LEASE_GRANTED && event.change != LEASE_RELEASED) {
            continue;
        }
        const bool granted = event.change == LEASE_GRANTED;
        add(s,
            &(struct service_ownership){
                .kind = granted        ? SERVICE_OWNER_GRANTED
                        : event.failed ? SERVICE_OWNER_LOST
                                       : SERVICE_OWNER_RELEASED,
                .session = event.session,
                .label = command->type == LEASE_CMD_GROUP && event.failed
                             ? bytes_of(NULL, 0) /* The session ended before its lock came. */
                             : label_of(s, command, event.session),
                .path = event.path,
                .mode = event.mode,
                .token = event.token,
                .delay_ms = event.delay_ms,
                .closed = command->type == LEASE_CMD_SESSION_CLOSE ||
                          (command->type == LEASE_CMD_CLEANUP && !granted && !event.failed),
            });
    }
}

static bool may_change_locks(enum lease_command_type type)
{
    return type != LEASE_CMD_PUT && type != LEASE_CMD_CREATE && type != LEASE_CMD_OPEN &&
           type != LEASE_CMD_NODE_OLD;
}

void ownership_applied(struct service *s, const struct lease_command *command,
                       const struct lease_result *result)
{
    struct ownership *all = s->ownership;
    if (result->rc == LEASE_OK) {
        add_session(s, command, result->was_ending);
    }
    if (result->revision > all->revision && may_change_locks(command->type)) {
        if (!has_room(s, ROUTINE) && !has_room(s, LOSS)) {
            all->omitted[ROUTINE]++; /* Only to read the events would cost time. */
        } else if (all->revision >= lease_history_floor(s->state)) {
            add_locks(s, command);
        }
    }
    all->revision = lease_position(s->state).revision;
}

void ownership_begin(struct service *s)
{
    s->ownership->revision = lease_position(s->state).revision;
}

const struct service_ownership *ownership_of_turn(const struct service *s, uint32_t *ret_count)
{
    *ret_count = s->ownership->count;
    return s->ownership->entries;
}

void ownership_recycle(struct service *s)
{
    s->ownership->count = 0;
}

void ownership_init(struct service *s)
{
    s->ownership = module_new(s, sizeof *s->ownership);
}

void ownership_free(struct service *s)
{
    module_free(s, s->ownership, sizeof *s->ownership);
}
