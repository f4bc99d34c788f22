/* SPDX-License-Identifier: Apache-2.0
 *
 * command.c -- encodes commands as bytes of the log, and decodes them.
 *
 * code_command() describes the format once, for both directions and for the size.
 *
 * A command has only one encoding: a decoded command encodes to the same bytes again. Decoding
 * checks only the form. Whether a path is valid, or a content too large, is decided when the
 * command is applied, the same on all replicas. So a client's bad name leads to a refusal, and
 * never to an entry that stops the cell. Decoding doesn't check acknowledgements either. Ranges
 * may be in any order, and a session's request with id 0 counts as already acknowledged.
 */
#include "lease/command.h"

#include "paxos/base/pure.h"

/* Functions with a coder are inlined into the three public ones, so that each of these has only
 * the code for its own direction. */
#define CODING static inline __attribute__((always_inline))

/* Sums up the size of a command; also writes it if there is a writer, or reads it if there is a
 * reader. */
struct coder {
    struct writer *writer;
    struct reader *reader;
    size_t size;
    bool malformed; /* What was read can't be a command. */
};

/* ------------------------------------------------------------------- values */

CODING uint64_t code_uint(struct coder *k, uint64_t value, size_t size)
{
    k->size += size;
    if (k->writer != NULL) {
        write_uint(k->writer, value, (unsigned)size);
    }
    return k->reader != NULL ? read_uint(k->reader, (unsigned)size) : value;
}

/* One byte, at most `max`. */
CODING unsigned code_u8(struct coder *k, unsigned value, unsigned max)
{
    assert(k->reader != NULL || value <= max);
    value = (unsigned)code_uint(k, value, 1);
    k->malformed |= value > max;
    return value;
}

/* Assigns a value that was read.  Commands that are written or measured are constant. */
#define ASSIGN(k, member, value)                                                               \
    do {                                                                                       \
        const uint64_t assigned = (value);                                                     \
        if ((k)->reader != NULL) {                                                             \
            (member) = (__typeof__(member))assigned;                                           \
        }                                                                                      \
    } while (0)

#define CODE_NUMBER(k, member) ASSIGN(k, member, code_uint(k, member, sizeof(member)))
#define CODE_U8(k, member, max) ASSIGN(k, member, code_u8(k, (unsigned)(member), max))

CODING void code_raw(struct coder *k, struct bytes *bytes, size_t size)
{
    k->size += size;
    if (k->writer != NULL) {
        write_raw(k->writer, bytes->data, size);
    }
    if (k->reader != NULL) {
        *bytes = bytes_of(read_raw(k->reader, size), size);
    }
}

CODING void code_bytes(struct coder *k, struct bytes *bytes)
{
    code_raw(k, bytes, code_uint(k, bytes->size, 4));
}

CODING void code_short_bytes(struct coder *k, struct bytes *bytes, unsigned max)
{
    code_raw(k, bytes, code_u8(k, (unsigned)bytes->size, max));
}

/* ---------------------------------------------------------------- arguments */

CODING void code_conditions(struct coder *k, struct lease_command *c)
{
    CODE_NUMBER(k, c->if_generation);
    CODE_NUMBER(k, c->if_instance);
}

CODING void code_guard(struct coder *k, struct lease_guard *guard)
{
    code_bytes(k, &guard->path);
    CODE_NUMBER(k, guard->token);
    CODE_U8(k, guard->mode, LEASE_SHARED);
    k->malformed |= (guard->token == 0) != (guard->mode == 0);
}

enum { DIRECTORY = 1, CONTENT = 2, SEQUENTIAL = 4, GUARD = 8, TTL = 16, PARENTS = 32 };

/* Returns `flags` if the command's version has the flags of LEASE_VERSION_EPHEMERAL, else 0. */
static unsigned if_ephemeral_version(const struct lease_command *c, unsigned flags)
{
    return lease_command_version(c) >= LEASE_VERSION_EPHEMERAL ? flags : 0;
}

static unsigned options_of(const struct lease_command *c)
{
    const bool directory = c->kind == LEASE_DIRECTORY;
    const bool creates = c->type == LEASE_CMD_CREATE;
    return (c->type == LEASE_CMD_PUT && directory ? DIRECTORY : 0u) |
           (creates && directory && c->content.size > 0 ? CONTENT : 0u) |
           (c->sequential ? SEQUENTIAL : 0u) | (c->guard.path.data != NULL ? GUARD : 0u) |
           (c->ttl_ms != 0 ? TTL : 0u) | (c->parents ? PARENTS : 0u);
}

static unsigned options_allowed(const struct lease_command *c)
{
    const bool directory = c->kind == LEASE_DIRECTORY;
    const bool may_create = c->type == LEASE_CMD_PUT || c->type == LEASE_CMD_CREATE;
    return GUARD | if_ephemeral_version(c, may_create ? PARENTS : 0u) |
           (c->type == LEASE_CMD_PUT ? DIRECTORY | (directory ? 0u : (unsigned)TTL) : 0u) |
           (c->type == LEASE_CMD_CREATE ? SEQUENTIAL | (directory ? (unsigned)CONTENT : TTL)
                                        : 0u);
}

/* What only some commands have: a bit for each, then their values. */
CODING void code_options(struct coder *k, struct lease_command *c)
{
    if (lease_command_version(c) < LEASE_VERSION_TRANSACTIONS) {
        return;
    }
    const unsigned has = code_u8(k, k->reader != NULL ? 0 : options_of(c), UINT8_MAX);
    if (has == 0) {
        return;
    }
    ASSIGN(k, c->kind, (has & DIRECTORY) != 0 ? LEASE_DIRECTORY : c->kind);
    ASSIGN(k, c->sequential, (has & SEQUENTIAL) != 0);
    ASSIGN(k, c->parents, (has & PARENTS) != 0);
    k->malformed |= (has & ~options_allowed(c)) != 0;
    if ((has & CONTENT) != 0) {
        code_bytes(k, &c->content);
        k->malformed |= c->content.size == 0;
    }
    if ((has & GUARD) != 0) {
        code_guard(k, &c->guard);
    }
    if ((has & TTL) != 0) {
        CODE_NUMBER(k, c->ttl_ms);
        k->malformed |= c->ttl_ms != LEASE_TTL_NONE &&
                        (c->ttl_ms < LEASE_TTL_MS_MIN || c->ttl_ms > LEASE_TTL_MS_MAX);
    }
}

CODING void code_kind(struct coder *k, struct lease_command *c)
{
    CODE_U8(k, c->kind, LEASE_DIRECTORY);
}

CODING void code_content_of_file(struct coder *k, struct lease_command *c)
{
    if (c->kind == LEASE_FILE) {
        code_bytes(k, &c->content);
    }
}

CODING void code_acquire(struct coder *k, struct lease_command *c)
{
    enum { WAIT = 1, CREATE = 2, EPHEMERAL = 4, WITH_PARENTS = 8 };
    code_bytes(k, &c->path);
    CODE_U8(k, c->mode, LEASE_SHARED);
    k->malformed |= c->mode < LEASE_EXCLUSIVE;
    const unsigned flags =
        code_u8(k,
                (c->wait ? WAIT : 0) | (c->create ? CREATE : 0) | (c->ephemeral ? EPHEMERAL : 0) |
                    (c->parents ? WITH_PARENTS : 0),
                WAIT | CREATE | if_ephemeral_version(c, EPHEMERAL | WITH_PARENTS));
    ASSIGN(k, c->wait, (flags & WAIT) != 0);
    ASSIGN(k, c->create, (flags & CREATE) != 0);
    ASSIGN(k, c->ephemeral, (flags & EPHEMERAL) != 0);
    ASSIGN(k, c->parents, (flags & WITH_PARENTS) != 0);
    CODE_NUMBER(k, c->handle);
    CODE_NUMBER(k, c->wait_ms);
    CODE_NUMBER(k, c->delay_ms);
    CODE_NUMBER(k, c->if_instance);
    if (lease_command_version(c) >= LEASE_VERSION_TRANSACTIONS) {
        CODE_NUMBER(k, c->places);
        k->malformed |= c->places > 0 && c->mode != LEASE_SHARED;
    }
}

CODING void code_open(struct coder *k, struct lease_command *c)
{
    enum { EPHEMERAL = 1, WITH_PARENTS = 2, REPLACE = 4 };
    code_bytes(k, &c->path);
    code_kind(k, c); /* 0: any. */
    const unsigned flags = code_u8(k,
                                   (c->ephemeral ? EPHEMERAL : 0) |
                                       (c->parents ? WITH_PARENTS : 0) | (c->replace ? REPLACE : 0),
                                   EPHEMERAL | if_ephemeral_version(c, WITH_PARENTS | REPLACE));
    ASSIGN(k, c->ephemeral, (flags & EPHEMERAL) != 0);
    ASSIGN(k, c->parents, (flags & WITH_PARENTS) != 0);
    ASSIGN(k, c->replace, (flags & REPLACE) != 0);
    k->malformed |= c->replace && !(c->ephemeral && c->kind == LEASE_FILE);
    CODE_NUMBER(k, c->handle);
    CODE_NUMBER(k, c->if_instance);
    code_content_of_file(k, c);
}

/* A bit for each right whose name changes, then those names. */
CODING void code_acl(struct coder *k, struct lease_command *c)
{
    unsigned named = 0;
    for (int right = 0; right < LEASE_RIGHTS; right++) {
        named |= c->acl[right].data == NULL ? 0 : 1u << right;
    }
    named = code_u8(k, named, (1u << LEASE_RIGHTS) - 1);
    for (int right = 0; right < LEASE_RIGHTS; right++) {
        if ((named & 1u << right) != 0) {
            code_bytes(k, &c->acl[right]);
        }
    }
}

CODING void code_quota(struct coder *k, struct lease_command *c)
{
    const bool of_principal = code_u8(k, c->owner.data != NULL, 1) == 1;
    if (of_principal) {
        code_short_bytes(k, &c->owner, LEASE_PRINCIPAL_MAX);
    } else {
        code_bytes(k, &c->path);
    }
    CODE_NUMBER(k, c->quota_nodes);
    CODE_NUMBER(k, c->quota_bytes);
}

CODING void code_voting_over(struct coder *k, struct lease_command *c)
{
    if (lease_command_is_prompt(c)) {
        CODE_NUMBER(k, c->release.voting_over);
    }
}

CODING void code_twophase(struct coder *k, struct lease_command *c)
{
    if (c->type == LEASE_CMD_TWOPHASE_START) {
        code_bytes(k, &c->path);
        CODE_NUMBER(k, c->twophase.number);
        CODE_NUMBER(k, c->twophase.silent_cell);
        CODE_U8(k, c->twophase.refusal, LEASE_RC_LAST);
    }
    if (c->type != LEASE_CMD_TWOPHASE_STEP) {
        code_bytes(k, &c->txn_body);
    }
    code_bytes(k, c->type == LEASE_CMD_TWOPHASE_START ? &c->outline : &c->message);
}

CODING void code_arguments(struct coder *k, struct lease_command *c)
{
    switch (c->type) {
    case LEASE_CMD_PUT:
        ASSIGN(k, c->kind, LEASE_FILE);
        code_bytes(k, &c->path);
        code_bytes(k, &c->content);
        code_conditions(k, c);
        code_options(k, c);
        return;
    case LEASE_CMD_CREATE:
        code_bytes(k, &c->path);
        code_kind(k, c);
        k->malformed |= c->kind < LEASE_FILE;
        code_content_of_file(k, c);
        code_options(k, c);
        return;
    case LEASE_CMD_DELETE:
        code_bytes(k, &c->path);
        code_conditions(k, c);
        code_options(k, c);
        return;
    case LEASE_CMD_SESSION_OPEN:
        CODE_NUMBER(k, c->target.session);
        CODE_NUMBER(k, c->secret_hash[0]);
        CODE_NUMBER(k, c->secret_hash[1]);
        CODE_NUMBER(k, c->lease_ms);
        code_short_bytes(k, &c->label, LEASE_LABEL_MAX);
        CODE_U8(k, c->cache, 1);
        return;
    case LEASE_CMD_SESSION_CLOSE:
        return;
    case LEASE_CMD_SESSION_END:
        CODE_NUMBER(k, c->target.session);
        return;
    case LEASE_CMD_SESSION_EXPIRE:
        CODE_NUMBER(k, c->target.session);
        CODE_NUMBER(k, c->epoch);
        return;
    case LEASE_CMD_ACQUIRE:
        code_acquire(k, c);
        return;
    case LEASE_CMD_RELEASE:
        code_bytes(k, &c->path);
        CODE_NUMBER(k, c->handle);
        CODE_NUMBER(k, c->token);
        code_voting_over(k, c);
        return;
    case LEASE_CMD_CANCEL:
        CODE_NUMBER(k, c->target.request);
        return;
    case LEASE_CMD_TIMEOUT:
        CODE_NUMBER(k, c->target.session);
        CODE_NUMBER(k, c->target.request);
        CODE_NUMBER(k, c->epoch);
        return;
    case LEASE_CMD_DELAY_OVER:
        CODE_NUMBER(k, c->delay_over.instance);
        CODE_NUMBER(k, c->delay_over.claim);
        CODE_NUMBER(k, c->epoch);
        return;
    case LEASE_CMD_OPEN:
        code_open(k, c);
        return;
    case LEASE_CMD_CLOSE:
        code_bytes(k, &c->path);
        CODE_NUMBER(k, c->handle);
        CODE_NUMBER(k, c->if_instance);
        k->malformed |= c->if_instance == LEASE_ANY;
        code_voting_over(k, c);
        return;
    case LEASE_CMD_STRETCH:
        CODE_NUMBER(k, c->stretch_ms);
        CODE_NUMBER(k, c->epoch);
        return;
    case LEASE_CMD_SET_ACL:
        code_bytes(k, &c->path);
        code_acl(k, c);
        code_conditions(k, c);
        code_options(k, c);
        return;
    case LEASE_CMD_CONFIGURE:
        CODE_NUMBER(k, c->history_bytes);
        return;
    case LEASE_CMD_TXN:
        code_bytes(k, &c->txn_body);
        return;
    case LEASE_CMD_GET:
        code_bytes(k, &c->path);
        CODE_NUMBER(k, c->if_instance);
        return;
    case LEASE_CMD_SET_QUOTA:
        code_quota(k, c);
        return;
    case LEASE_CMD_NODE_OLD:
        CODE_NUMBER(k, c->node_old.instance);
        CODE_NUMBER(k, c->node_old.generation);
        CODE_NUMBER(k, c->epoch);
        return;
    case LEASE_CMD_CLOCK:
        CODE_NUMBER(k, c->clock_ms);
        CODE_NUMBER(k, c->epoch);
        return;
    case LEASE_CMD_CLEANUP:
        CODE_NUMBER(k, c->epoch);
        return;
    case LEASE_CMD_GROUP:
        CODE_NUMBER(k, c->group.cell);
        code_bytes(k, &c->order);
        return;
    case LEASE_CMD_BIND:
        CODE_NUMBER(k, c->bind.cell);
        CODE_NUMBER(k, c->bind.partner);
        return;
    case LEASE_CMD_TWOPHASE_START:
    case LEASE_CMD_RESERVE:
    case LEASE_CMD_TWOPHASE_STEP:
        code_twophase(k, c);
        return;
    case LEASE_CMD_ZNODE:
        CODE_NUMBER(k, c->target.session);
        code_bytes(k, &c->identities);
        code_bytes(k, &c->packet);
        return;
    }
    k->malformed = true; /* Unknown type. */
}

/* ------------------------------------------------------------------ command */

/* SESSION_OPEN has no session yet, CONFIGURE and SESSION_END come from an operator, ZNODE has no
 * request id, and the others come from the master. */
static bool is_sessionless(enum lease_command_type type)
{
    return type == LEASE_CMD_SESSION_OPEN || type == LEASE_CMD_SESSION_EXPIRE ||
           type == LEASE_CMD_TIMEOUT || type == LEASE_CMD_DELAY_OVER ||
           type == LEASE_CMD_STRETCH || type == LEASE_CMD_CONFIGURE ||
           type == LEASE_CMD_SET_QUOTA || type == LEASE_CMD_NODE_OLD ||
           type == LEASE_CMD_CLOCK || type == LEASE_CMD_GROUP || type == LEASE_CMD_RESERVE ||
           type == LEASE_CMD_TWOPHASE_STEP || type == LEASE_CMD_SESSION_END ||
           type == LEASE_CMD_ZNODE || type == LEASE_CMD_CLEANUP;
}

/* Can a command of this version have this type? */
static bool is_known(unsigned version, enum lease_command_type type)
{
    return type != LEASE_CMD_GET && (version >= LEASE_VERSION_STEPS || type != LEASE_CMD_CLEANUP) &&
           (version >= LEASE_VERSION_TRANSACTIONS || type < LEASE_CMD_TXN);
}

CODING void code_request(struct coder *k, struct lease_command *c)
{
    CODE_NUMBER(k, c->request);
    CODE_NUMBER(k, c->ack_floor);
    CODE_U8(k, c->acks_count, LEASE_ACK_RANGES_MAX);
    for (uint32_t i = 0; i < c->acks_count && !k->malformed; i++) {
        CODE_NUMBER(k, c->acks[i].first);
        CODE_NUMBER(k, c->acks[i].last);
    }
}

/* All but the length at the beginning. */
CODING void code_command(struct coder *k, struct lease_command *c)
{
    enum { CAPS_HISTORY = 0x80 };
    const unsigned version = code_u8(k, lease_command_version(c), LEASE_COMMAND_VERSION);
    ASSIGN(k, c->versions_back, LEASE_COMMAND_VERSION - version);
    const unsigned flag = version >= LEASE_VERSION_STEPS ? CAPS_HISTORY : 0;
    const unsigned type = code_u8(k, (unsigned)c->type | (c->caps_history ? flag : 0), UINT8_MAX);
    ASSIGN(k, c->type, type & ~flag);
    ASSIGN(k, c->caps_history, (type & flag) != 0);
    CODE_NUMBER(k, c->session);
    k->malformed |= version < LEASE_VERSION_MIN || !is_known(version, c->type) ||
                    (c->session != 0 && is_sessionless(c->type));
    if (c->session != 0) {
        code_request(k, c);
    }
    code_short_bytes(k, &c->principal, LEASE_PRINCIPAL_MAX);
    if (!k->malformed) {
        code_arguments(k, c);
    }
}

size_t lease_command_size(const struct lease_command *command)
{
    struct coder k = {.size = LEASE_COMMAND_HEAD};
    code_command(&k, (struct lease_command *)command);
    return k.size;
}

void lease_command_encode(const struct lease_command *command, struct writer *w)
{
    struct coder k = {.writer = w};
    uint8_t *const length = write_reserve(w, LEASE_COMMAND_HEAD);
    code_command(&k, (struct lease_command *)command);
    assert(!k.malformed);
    assert(k.size <= UINT32_MAX);
    if (length != NULL) {
        struct writer head = writer_over(length, LEASE_COMMAND_HEAD);
        write_u32(&head, (uint32_t)k.size);
    }
}

/* ------------------------------------------------------------- transactions */

CODING void code_condition(struct coder *k, struct lease_condition *c)
{
    CODE_U8(k, c->test, LEASE_IF_HELD);
    k->malformed |= c->test < LEASE_IF_EXISTS;
    if (c->test == LEASE_IF_HELD) {
        code_guard(k, &c->guard);
        return;
    }
    code_bytes(k, &c->path);
    if (c->test == LEASE_IF_GENERATION || c->test == LEASE_IF_INSTANCE) {
        CODE_NUMBER(k, c->number);
    } else if (c->test == LEASE_IF_CONTENT) {
        code_bytes(k, &c->content);
    }
}

static bool is_operation(enum lease_command_type type)
{
    return type == LEASE_CMD_PUT || type == LEASE_CMD_CREATE || type == LEASE_CMD_DELETE ||
           type == LEASE_CMD_SET_ACL || type == LEASE_CMD_GET;
}

CODING void code_operation(struct coder *k, struct lease_command *c)
{
    CODE_U8(k, c->type, UINT8_MAX);
    k->malformed |= !is_operation(c->type);
    if (!k->malformed) {
        code_arguments(k, c);
    }
}

void lease_txn_body_begin(struct writer *w, uint32_t conditions, uint32_t then,
                          uint32_t otherwise)
{
    assert(conditions + then + otherwise <= LEASE_TXN_MAX);
    write_u8(w, (uint8_t)conditions);
    write_u8(w, (uint8_t)then);
    write_u8(w, (uint8_t)otherwise);
}

void lease_condition_encode(const struct lease_condition *condition, struct writer *w)
{
    struct coder k = {.writer = w};
    code_condition(&k, (struct lease_condition *)condition);
    assert(!k.malformed);
}

void lease_operation_encode(const struct lease_command *operation, struct writer *w)
{
    struct coder k = {.writer = w};
    code_operation(&k, (struct lease_command *)operation);
    assert(!k.malformed);
}

struct lease_txn_reader lease_txn_reader_of(const struct lease_command *txn)
{
    struct lease_txn_reader body = {.reader = reader_over(txn->txn_body), .txn = txn};
    body.conditions = read_u8(&body.reader);
    body.then = read_u8(&body.reader);
    body.otherwise = read_u8(&body.reader);
    return body;
}

static bool next_condition(struct lease_txn_reader *body, struct lease_condition *ret_condition)
{
    struct coder k = {.reader = &body->reader};
    *ret_condition = (struct lease_condition){.test = LEASE_IF_EXISTS};
    code_condition(&k, ret_condition);
    return !k.malformed;
}

static bool next_operation(struct lease_txn_reader *body, struct lease_command *ret_operation)
{
    struct coder k = {.reader = &body->reader};
    *ret_operation = (struct lease_command){.versions_back = body->txn->versions_back,
                                            .session = body->txn->session,
                                            .request = body->txn->request,
                                            .principal = body->txn->principal,
                                            .if_generation = LEASE_ANY,
                                            .if_instance = LEASE_ANY};
    code_operation(&k, ret_operation);
    return !k.malformed;
}

void lease_next_condition(struct lease_txn_reader *body, struct lease_condition *ret_condition)
{
    const bool valid = next_condition(body, ret_condition);
    assert(valid);
    (void)valid;
}

void lease_next_operation(struct lease_txn_reader *body, struct lease_command *ret_operation)
{
    const bool valid = next_operation(body, ret_operation);
    assert(valid);
    (void)valid;
}

bool lease_txn_body_valid(const struct lease_command *txn)
{
    struct lease_txn_reader body = lease_txn_reader_of(txn);
    const uint32_t operations = body.then + body.otherwise;
    bool valid = body.conditions + operations <= LEASE_TXN_MAX;
    for (uint32_t i = 0; i < body.conditions && valid; i++) {
        struct lease_condition condition;
        valid = next_condition(&body, &condition);
    }
    for (uint32_t i = 0; i < operations && valid; i++) {
        struct lease_command operation;
        valid = next_operation(&body, &operation);
    }
    return valid && read_done(&body.reader);
}

/* Decodes in place, because a copy of the struct would cost as much as all of its members. */
bool lease_command_decode(struct reader *r, struct lease_command *ret_command)
{
    struct reader body = reader_over(read_bytes(r));
    struct coder k = {.reader = &body};
    *ret_command = (struct lease_command){.if_generation = LEASE_ANY, .if_instance = LEASE_ANY};
    code_command(&k, ret_command);
    return !r->failed && !k.malformed && read_done(&body) &&
           (!lease_command_is_txn(ret_command) || lease_txn_body_valid(ret_command));
}
