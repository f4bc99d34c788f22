/* SPDX-License-Identifier: Apache-2.0
 *
 * locks.c -- the parameters of the methods for locks, and the guards by which writes depend on
 * locks.
 */
#include "libclient/shared/wire/requests/params.h"

#define WIRE_RECORD struct wire_request

/* ---------------------------------------------------- sequencers and guards */

#define SEQUENCER_SCHEMA                                                                       \
    "{\"type\":\"string\",\"pattern\":\":(exclusive|shared):[1-9][0-9]*$\"}"

static void print_sequencer(struct wire_buffer *b, struct bytes name, enum lease_mode mode,
                            uint64_t token)
{
    wire_put_string(b, name);
    b->size -= b->failed ? 0 : 1; /* The string continues: remove its closing quote. */
    wire_printf(b, ":%s:", wire_mode_name(mode));
    wire_put_number(b, token);
    WIRE_PUT(b, "\"");
}

static void print_guard(struct wire_buffer *b, const struct wire_field *field, const void *record)
{
    const struct lease_guard *guard = wire_at(record, field->member);
    print_sequencer(b, guard->path, guard->mode, guard->token);
}

static bool parse_guard(const struct wire_value *value, const struct wire_field *field,
                        void *record)
{
    struct lease_guard *guard = wire_at(record, field->member);
    return wire_is(value, WIRE_TYPE_STRING) &&
           wire_parse_sequencer(value->text, &guard->path, &guard->mode, &guard->token);
}

const struct wire_codec wire_guard_codec = {
    .print = print_guard, .parse = parse_guard, .schema = SEQUENCER_SCHEMA};

bool wire_check_guard(struct wire_parse *p, const struct wire_value *object,
                      const char *lock_name, const char *held_name)
{
    if (wire_member(object, lock_name) == NULL) {
        return true;
    }
    if (wire_member(object, held_name) != NULL) {
        return wire_refuse(p, "send either \"%s\" or \"%s\", not both", held_name, lock_name);
    }
    /* A transaction's `session` may follow its lists, and is not parsed yet then. */
    return wire_member(p->params, "session") != NULL ||
           wire_refuse(p,
                       "\"%s\" names a lock of the request's own session; without one, send \"%s\"",
                       lock_name, held_name);
}

/* The sequencer of lock.check stands for the request's name, mode and token. */
static void print_checked(struct wire_buffer *b, const struct wire_field *field, const void *record)
{
    const struct wire_request *r = record;
    (void)field;
    print_sequencer(b, r->name, r->mode, r->token);
}

static bool parse_checked(const struct wire_value *value, const struct wire_field *field,
                          void *record)
{
    struct wire_request *r = record;
    (void)field;
    return wire_is(value, WIRE_TYPE_STRING) &&
           wire_parse_sequencer(value->text, &r->name, &r->mode, &r->token);
}

static const struct wire_codec checked_codec = {
    .print = print_checked, .parse = parse_checked, .schema = SEQUENCER_SCHEMA};

WIRE_PARAMS(OP_LOCK_CHECK, "Tells whether a lock is held in this mode under this token.",
    /* check= */ NULL,
    WIRE_FIELD(CUSTOM, token, "sequencer", REQUIRED, "NAME:MODE:TOKEN, from lock.acquire.",
               .codec = &checked_codec, .text = WIRE_AT(name),
               .expected = WIRE_EXPECTED_SEQUENCER));

/* ------------------------------------------------------ acquire and release */

static bool is_no_semaphore(const void *record)
{
    return ((const struct wire_request *)record)->places == 0;
}

/* The holders of a semaphore (`places`) always share the lock, so "mode" may be left out.  So may
 * "create", if a parameter describes the new file. */
static bool check_acquire(struct wire_parse *p, const struct wire_value *params, void *record)
{
    struct wire_request *r = record;
    r->create = r->create || r->ephemeral || r->parents;
    if (r->places == 0) {
        return true;
    }
    if (r->mode != LEASE_SHARED && wire_member(params, "mode") != NULL) {
        return wire_refuse(p, "\"places\" requires the mode \"shared\", because several "
                              "can hold the lock");
    }
    r->mode = LEASE_SHARED;
    return true;
}

WIRE_PARAMS(OP_LOCK_ACQUIRE, "Acquires a lock; answered when it is granted or the wait ends.",
    check_acquire,
    PARAM_NAME,
    PARAMS_COMMAND(REQUIRED),
    WIRE_FIELD(MODE, mode, "mode", OPTIONAL, "How to hold the lock; by default exclusive.",
               .print_when = is_no_semaphore),
    WIRE_FIELD(NUMBER, wait_ms, "wait_ms", OPTIONAL,
               "How long to wait; 0: not at all; by default forever.", .unset = WIRE_FOR_EVER,
               .max = WIRE_WAIT_MS_MAX, .hint = "; 0 is a try; leave it out to wait forever"),
    WIRE_FIELD(BOOL, create, "create", OPTIONAL, "Create a missing node, as an empty file."),
    WIRE_FIELD(BOOL, ephemeral, "ephemeral", OPTIONAL,
               "Create a missing node as a file that is deleted when its lock is no longer used."),
    PARAM_PARENTS,
    WIRE_FIELD(NUMBER, places, "places", OPTIONAL,
               "Makes the lock a semaphore with this many holders at most.", .min = 1,
               .max = LEASE_PLACES_MAX),
    WIRE_FIELD(NUMBER, delay_ms, "lock_delay_ms", OPTIONAL,
               "How long the lock stays closed if the session expires; by default 0.",
               .max = LEASE_DELAY_MS_MAX),
    PARAM_HANDLE,
    PARAM_IF_INSTANCE);

WIRE_PARAMS(OP_LOCK_RELEASE, "Releases a lock.", /* check= */ NULL,
    PARAM_NAME,
    PARAMS_COMMAND(REQUIRED),
    PARAM_HANDLE,
    WIRE_FIELD(NUMBER, token, "token", REQUIRED, "The fencing token that lock.acquire returned."));

static bool check_cancel(struct wire_parse *p, const struct wire_value *params, void *record)
{
    const struct wire_request *r = record;
    (void)params;
    return r->cancel != r->request ||
           wire_refuse(p, "\"cancel\" names another request, not this one");
}

WIRE_PARAMS(OP_LOCK_CANCEL, "Cancels a waiting acquire, or a command that hasn't arrived yet.",
    check_cancel,
    PARAMS_COMMAND(REQUIRED),
    WIRE_FIELD(NUMBER, cancel, "cancel", REQUIRED, "`request` of the command to cancel.",
               .min = 1));

/* ------------------------------------------------------------------ listing */

static bool check_list(struct wire_parse *p, const struct wire_value *params, void *record)
{
    const struct wire_request *r = record;
    (void)params;
    if (r->name.size > 0) {
        return r->page_cursor == 0 ||
               wire_refuse(p, "\"after\" isn't allowed with \"name\"; use \"skip\"");
    }
    if (r->name.data != NULL) {
        return wire_refuse(p, "\"name\" is empty; leave it out to list all locks");
    }
    if (r->if_instance != LEASE_ANY) {
        return wire_refuse(p, "\"if_instance\" requires \"name\"");
    }
    return r->skip == 0 ||
           wire_refuse(p, "\"skip\" requires \"name\"; without a name, use \"after\"");
}

WIRE_PARAMS(OP_LOCK_LIST, "Lists the holders and waiters of one lock or of all.", check_list,
            WIRE_FIELD(TEXT, name, "name", OPTIONAL, "List only this lock."),
            WIRE_FIELD(NUMBER, page_cursor, "after", OPTIONAL,
                       "Without name: `next` of the previous page.", .min = 1),
            WIRE_FIELD(NUMBER, skip, "skip", OPTIONAL, "With name: how many claims to skip.",
                       .take = wire_take_clipped),
            PARAM_LIMIT("The most claims to list; by default and at most 1,000."),
            PARAM_IF_INSTANCE);
