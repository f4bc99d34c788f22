/* SPDX-License-Identifier: Apache-2.0
 *
 * audit.c -- see audit.h.
 *
 * A reply doesn't repeat the name that was requested, so each request is remembered until then.
 */
#include "lockd/audit/audit.h"

#include "libclient/shared/tls/secret.h"
#include "libclient/shared/wire/text.h"
#include "lockd/audit/line.h"
#include "lockd/audit/writer.h"
#include "lockd/audit/zookeeper.h"
#include "lockd/os/clock.h"
#include "lockd/os/trace.h"
#include "paxos/base/hash.h"
#include "paxos/base/hash_table_malloc.h"
#include "paxos/base/list.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

enum {
    BUCKETS_FIRST = 256,
    FROM_MAX = 54,     /* Bytes of a numeric address with its port and NUL. */
    BATCH = 64 * 1024, /* Bytes of lines that are passed to the writer before the turn ends. */
};

/* Both structs are small, because with hundreds of busy clients each use is a cache miss. */
struct audited_client {
    struct hash_link link; /* In audit.clients. */
    uint64_t number;
    struct list requests;
    union {
        uint64_t backup;  /* The slot of the last snapshot that it has copied. */
        uint64_t session; /* Of a ZooKeeper client. */
    };
    char from[FROM_MAX];
    uint16_t via;
};

/* A request without a reply.  A watch.add has one of these for each watch.  The principal is the
 * one with which the request arrived: a client may identify itself before the reply. */
struct request {
    struct hash_link link; /* In audit.requests. */
    struct list of_client;
    struct audited_client *client;
    uint64_t tag;
    /* As in struct audit_entry. */
    uint64_t session, token, if_generation, if_instance;
    uint8_t method, mode, scope;
    bool ignored;   /* It gets no line, and none is missing. */
    bool is_packet; /* Its elements are a summary of zookeeper.h. */
    uint16_t principal_size, name_size, details_size; /* The first one with its NUL. */
    uint32_t elements_size;
    char text[]; /* These three, then the conditions and operations of a transaction. */
};

/* A condition or an operation of a transaction.  Its name and details follow. */
struct element {
    uint64_t if_generation, if_instance;
    uint16_t name_size, details_size;
    uint8_t section; /* The section of the transaction that has it: an index of section_names. */
    uint8_t index;
    uint8_t op; /* OP_NONE: a condition. */
};

enum { IF, THEN, ELSE };
static const char *const section_names[] = {[IF] = "if", [THEN] = "then", [ELSE] = "else"};

struct audit {
    const struct config *config;
    char cell[STORE_CELL_MAX]; /* Follows "/ls/" in names: the cell's name, or its group's. */
    bool in_group;
    struct audit_writer *writer;
    struct hash_table clients, requests;
    size_t outstanding; /* Bytes of all requests. */
    uint64_t dropped;   /* Lines that are missing before the next one. */

    struct wire_buffer lines; /* Of this turn. */
    uint64_t lines_count;
    uint64_t lines_dropped;            /* So many does the first of them report as missing. */
    char time[CLOCK_TEXT_MAX];         /* Of this turn; "": not yet known. */
    struct wire_buffer details, elements; /* Reused. */
};

/* ------------------------------------------------------------------- tables */

struct request_key {
    uint64_t client, tag;
};

static uint64_t hash_client(const void *context, const struct hash_link *link)
{
    (void)context;
    const struct audited_client *c = HASH_ELEMENT(link, struct audited_client, link);
    return hash64(&c->number, sizeof c->number);
}

static bool is_client(const struct hash_link *link, const void *number)
{
    return HASH_ELEMENT(link, struct audited_client, link)->number == *(const uint64_t *)number;
}

static uint64_t hash_request(const void *context, const struct hash_link *link)
{
    (void)context;
    const struct request *r = HASH_ELEMENT(link, struct request, link);
    const struct request_key key = {.client = r->client->number, .tag = r->tag};
    return hash64(&key, sizeof key);
}

static bool is_request(const struct hash_link *link, const void *key)
{
    const struct request *r = HASH_ELEMENT(link, struct request, link);
    const struct request_key *wanted = key;
    return r->tag == wanted->tag && r->client->number == wanted->client;
}

/* False: out of memory. */
static bool add_to(struct hash_table *t, struct hash_link *link, hash_function *hash)
{
    const bool has_room = hash_table_reserve(t, BUCKETS_FIRST, hash, HASH_MALLOC);
    if (has_room) {
        hash_table_add(t, link, hash(/* context= */ NULL, link));
    }
    return has_room;
}

static struct audited_client *find_client(const struct audit *a, uint64_t number)
{
    struct hash_link *link =
        hash_table_find(&a->clients, hash64(&number, sizeof number), is_client, &number);
    return link == NULL ? NULL : HASH_ELEMENT(link, struct audited_client, link);
}

static struct request *find_request(const struct audit *a, uint64_t client, uint64_t tag)
{
    const struct request_key key = {.client = client, .tag = tag};
    struct hash_link *link =
        hash_table_find(&a->requests, hash64(&key, sizeof key), is_request, &key);
    return link == NULL ? NULL : HASH_ELEMENT(link, struct request, link);
}

static size_t size_of(const struct request *r)
{
    return sizeof *r + r->principal_size + r->name_size + r->details_size + r->elements_size;
}

static void forget_request(struct audit *a, struct request *r)
{
    hash_table_remove(&a->requests, &r->link, hash_request(NULL, &r->link));
    list_remove(&r->of_client);
    a->outstanding -= size_of(r);
    free(r);
}

/* -------------------------------------------------------------------- lines */

/* Which of them are logged is a promise of docs/operating/secure.md. */
static bool is_logged(const struct audit *a, enum operation method, enum wire_error error)
{
    if (operation_is(method, OP_IS_UPKEEP) || method == OP_CELL_STATUS ||
        method == OP_CLIENT_IDENTIFY || method == OP_CLIENT_FORWARD) {
        return error == WIRE_DENIED;
    }
    if (method == OP_GROUP_RELAY) { /* See twophase.h. */
        return error == WIRE_DENIED || error == WIRE_INVALID_PARAMS;
    }
    if (error != WIRE_OK || operation_is(method, OP_IS_COMMAND | OP_IS_ADMIN)) {
        return true;
    }
    return a->config->audit.reads && method != OP_WATCH_REMOVE;
}

static struct audit_entry entry_of(const struct request *r)
{
    const char *name = r->text + r->principal_size;
    return (struct audit_entry){
        .principal = r->text,
        .method = (enum operation)r->method,
        .name = bytes_of(name, r->name_size),
        .session = r->session,
        .mode = (enum lease_mode)r->mode,
        .scope = (enum wire_scope)r->scope,
        .token = r->token,
        .if_generation = r->if_generation,
        .if_instance = r->if_instance,
        .details = bytes_of(name + r->name_size, r->details_size),
    };
}

static void write_line(struct audit *a, const struct audited_client *from,
                       struct audit_entry *entry)
{
    if (a->time[0] == '\0') {
        clock_format(clock_wall_ms(), a->time);
    }
    entry->time = a->time;
    entry->replica = a->config->replica;
    entry->from = from->from;
    entry->via = from->via;
    entry->any_cell = a->in_group && strcmp(entry->result, wire_error_name(WIRE_BAD_NAME)) != 0;
    entry->dropped = a->dropped;
    a->lines_dropped += a->dropped;
    a->dropped = 0;
    a->lines_count++;
    const size_t before = a->lines.size;
    audit_print(&a->lines, a->cell, entry);
    assert(a->lines.size - before <= AUDIT_LINE_MAX + 6 * entry->path.size);
    if (a->lines.size >= BATCH) {
        audit_flush(a);
    }
}

/* ------------------------------------------------------------- transactions */

static void add_element(struct audit *a, struct element element, struct bytes name)
{
    name.size = wire_clip(name, AUDIT_NAME_MAX);
    element.name_size = (uint16_t)name.size;
    element.details_size = (uint16_t)a->details.size;
    wire_append(&a->elements, &element, sizeof element);
    wire_append(&a->elements, name.chars, name.size);
    wire_append(&a->elements, a->details.data, a->details.size);
    a->details.size = 0;
}

static void add_operations(struct audit *a, uint8_t section, const struct wire_request *operations,
                           uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        const struct wire_request *r = &operations[i];
        audit_print_details(&a->details, a->cell, r);
        add_element(a,
                    (struct element){.section = section,
                                     .index = (uint8_t)i,
                                     .op = (uint8_t)r->method,
                                     .if_generation = r->if_generation,
                                     .if_instance = r->if_instance},
                    r->name);
    }
}

static void add_elements(struct audit *a, const struct wire_request *request)
{
    for (uint32_t i = 0; i < request->txn.conditions_count; i++) {
        const struct lease_condition *c = &request->txn.conditions[i];
        audit_print_guard(&a->details, a->cell, &c->guard);
        add_element(a,
                    (struct element){.section = IF,
                                     .index = (uint8_t)i,
                                     .if_generation = LEASE_ANY,
                                     .if_instance = LEASE_ANY},
                    c->path);
    }
    add_operations(a, THEN, request->txn.then, request->txn.then_count);
    add_operations(a, ELSE, request->txn.otherwise, request->txn.otherwise_count);
}

/* Decides whether a condition or operation gets a line.  `reply` NULL: the client left before the
 * reply.  In a refused transaction only the refused element gets a line, if there is one.  In an
 * executed transaction its operations do. */
static bool is_element_logged(const struct audit *a, const struct element *element,
                              const struct wire_reply *reply)
{
    const bool writes = operation_is(element->op, OP_IS_COMMAND);
    if (reply == NULL || (reply->error != WIRE_OK && reply->refused_part.size == 0)) {
        return writes;
    }
    if (reply->error != WIRE_OK) {
        const char *name = section_names[element->section];
        return element->index == reply->refused_place &&
               wire_text_is(reply->refused_part, name, strlen(name));
    }
    return (writes || a->config->audit.reads) && element->section == (element->op == OP_NONE ? IF
                                                                      : reply->succeeded     ? THEN
                                                                                         : ELSE);
}

/* Writes a line for each element of the transaction, or one for all if no element gets one. */
static void write_txn(struct audit *a, const struct audited_client *from, const struct request *r,
                      const struct audit_entry *whole, const struct wire_reply *reply)
{
    const char *at = whole->details.chars + whole->details.size;
    const char *const end = at + r->elements_size;
    bool written = false;
    while (at < end) {
        struct element element;
        memcpy(&element, at, sizeof element);
        at += sizeof element;
        struct audit_entry entry = *whole;
        entry.name = bytes_of(at, element.name_size);
        entry.details = bytes_of(at + element.name_size, element.details_size);
        at += element.name_size + element.details_size;
        entry.section = section_names[element.section];
        entry.index = element.index;
        entry.op = (enum operation)element.op;
        entry.if_generation = element.if_generation;
        entry.if_instance = element.if_instance;
        if (reply != NULL && element.op != OP_NONE && element.index < reply->results_count &&
            reply->results[element.index].name.size > 0) {
            entry.name = reply->results[element.index].name; /* With its number. */
        }
        if (is_element_logged(a, &element, reply)) {
            write_line(a, from, &entry);
            written = true;
        }
    }
    if (!written) {
        struct audit_entry entry = *whole;
        write_line(a, from, &entry);
    }
}

struct packet_lines {
    struct audit *a;
    const struct audited_client *from;
};

static void write_packet_line(void *context, struct audit_entry *entry)
{
    const struct packet_lines *lines = context;
    write_line(lines->a, lines->from, entry);
}

static void write_packet(struct audit *a, const struct request *r,
                         const struct audit_zk_reply *reply)
{
    const struct audit_zk_output out = {.write = write_packet_line,
                                        .context = &(struct packet_lines){a, r->client},
                                        .reads = a->config->audit.reads,
                                        .session = r->client->session};
    audit_zk_write(&out, bytes_of(r->text + r->principal_size, r->elements_size), reply);
}

void audit_flush(struct audit *a)
{
    if (a == NULL || a->lines_count == 0) {
        return;
    }
    if (a->lines.failed || !audit_writer_put(a->writer, a->lines.data, a->lines.size)) {
        a->dropped += a->lines_dropped + a->lines_count;
    } else if (a->lines_dropped > 0) {
        trace_event(TRACE_WARN, "audit.dropped", trace_number("lines", a->lines_dropped),
                    trace_text("reason", "the disk of the audit log was too slow, or failed"));
    }
    a->lines.size = a->lines_count = a->lines_dropped = 0;
    a->lines.failed = false;
    a->time[0] = '\0';
}

/* ------------------------------------------------------------------ clients */

void audit_connected(struct audit *a, uint64_t client, const struct address *from)
{
    struct audited_client *c = a == NULL ? NULL : calloc(1, sizeof *c);
    if (c == NULL) {
        return;
    }
    c->number = client;
    list_init(&c->requests);
    char address[ADDRESS_MAX] = "local";
    if (from->storage.ss_family != AF_UNIX) {
        address_format(from, address);
    }
    snprintf(c->from, sizeof c->from, "%.*s", FROM_MAX - 1, address);
    if (!add_to(&a->clients, &c->link, hash_client)) {
        free(c);
    }
}

void audit_forwarded(struct audit *a, uint64_t client, const char *from, uint16_t via)
{
    struct audited_client *c = a == NULL ? NULL : find_client(a, client);
    if (c != NULL) {
        snprintf(c->from, sizeof c->from, "%.*s", FROM_MAX - 1, from);
        c->via = via;
    }
}

void audit_disconnected(struct audit *a, uint64_t client)
{
    struct audited_client *c = a == NULL ? NULL : find_client(a, client);
    if (c == NULL) {
        return;
    }
    while (!list_empty(&c->requests)) {
        struct request *r = LIST_ELEMENT(c->requests.next, struct request, of_client);
        if (r->is_packet) {
            write_packet(a, r, /* reply= */ NULL);
        } else if (!r->ignored && operation_is(r->method, OP_IS_COMMAND | OP_IS_ADMIN)) {
            struct audit_entry entry = entry_of(r);
            entry.result = "disconnected";
            if (r->method == OP_NODE_TXN) {
                write_txn(a, c, r, &entry, /* reply= */ NULL);
            } else {
                write_line(a, c, &entry);
            }
        }
        forget_request(a, r);
    }
    hash_table_remove(&a->clients, &c->link, hash_client(NULL, &c->link));
    free(c);
}

/* ----------------------------------------------------------------- requests */

static char *append(char *at, const char *data, size_t size)
{
    if (size > 0) {
        memcpy(at, data, size);
    }
    return at + size;
}

/* Remembers the request until its reply.  `watch` NULL: it sets none.  Without memory, returns
 * NULL, and the reply counts as dropped. */
static struct request *remember(struct audit *a, struct audited_client *c, uint64_t tag,
                                const char *principal, const struct wire_request *request,
                                const struct wire_watch *watch)
{
    const bool has_mode =
        request->method == OP_LOCK_ACQUIRE || request->method == OP_LOCK_CHECK;
    const struct bytes name = watch == NULL ? request->name : watch->name;
    const size_t name_size = wire_clip(name, AUDIT_NAME_MAX);
    const size_t principal_size = strlen(principal) + 1;
    const size_t size =
        sizeof(struct request) + principal_size + name_size + a->details.size + a->elements.size;
    struct request *r = a->outstanding + size > AUDIT_OUTSTANDING_MAX ? NULL : malloc(size);
    if (r == NULL) {
        return NULL;
    }
    *r = (struct request){
        .client = c,
        .tag = tag,
        .session = request->has_session ? request->session : 0,
        .token = request->token,
        .if_generation = request->if_generation,
        .if_instance = request->if_instance,
        .method = (uint8_t)request->method,
        .mode = (uint8_t)(has_mode ? request->mode : LEASE_MODE_NONE),
        .scope = (uint8_t)(watch == NULL ? WIRE_NO_SCOPE : watch->scope),
        .principal_size = (uint16_t)principal_size,
        .name_size = (uint16_t)name_size,
        .details_size = (uint16_t)a->details.size,
        .elements_size = (uint32_t)a->elements.size,
    };
    char *end = append(r->text, principal, principal_size);
    end = append(end, name.chars, name_size);
    end = append(end, a->details.data, a->details.size);
    append(end, a->elements.data, a->elements.size);
    if (!add_to(&a->requests, &r->link, hash_request)) {
        free(r);
        return NULL;
    }
    list_push_back(&c->requests, &r->of_client);
    a->outstanding += size;
    return r;
}

void audit_request(struct audit *a, uint64_t client, uint64_t tag, const char *principal,
                   const struct wire_request *request)
{
    struct audited_client *c = a == NULL ? NULL : find_client(a, client);
    if (c == NULL) {
        return;
    }
    a->details.size = 0;
    a->details.failed = false;
    a->elements.size = 0;
    a->elements.failed = false;
    if (request->method == OP_NODE_TXN) {
        add_elements(a, request);
    } else {
        audit_print_details(&a->details, a->cell, request);
    }
    if (a->details.failed || a->elements.failed) { /* Out of memory: the line is less detailed. */
        a->details.size = a->elements.size = 0;
    }
    if (request->watches_count == 0) {
        remember(a, c, tag, principal, request, /* watch= */ NULL);
    }
    for (uint32_t i = request->watches_count; i-- > 0;) { /* The last one is found first. */
        remember(a, c, tag, principal, request, &request->watches[i]);
    }
}

void audit_ignore(struct audit *a, uint64_t client, uint64_t tag,
                  const struct wire_request *request)
{
    struct audited_client *c = a == NULL ? NULL : find_client(a, client);
    if (c == NULL) {
        return;
    }
    a->details.size = a->elements.size = 0;
    struct request *r = remember(a, c, tag, /* principal= */ "", request, /* watch= */ NULL);
    if (r != NULL) {
        r->ignored = true;
    }
}

/* A snapshot is copied in many pieces.  True: this is the client's first one. */
static bool begins_backup(struct audited_client *c, const struct wire_reply *reply)
{
    const uint64_t before = c->backup;
    c->backup = reply->piece->slot;
    return c->backup != before;
}

static void add_result(struct audit_entry *entry, const struct wire_reply *reply)
{
    if (reply->error != WIRE_OK) {
        entry->result = wire_error_name(reply->error);
        return;
    }
    entry->result = "ok";
    if (reply->method == OP_SESSION_OPEN) {
        entry->session = reply->session;
    } else if (reply->method == OP_LOCK_ACQUIRE) {
        entry->token = reply->token;
    } else if (reply->method == OP_GROUP_ORDER) {
        entry->verdict = audit_verdict(reply->content);
    } else if (operation_is(reply->method, OP_IS_COMMAND) &&
               (operation_is(reply->method, OP_NAMES_NODE) || reply->method == OP_NODE_TXN)) {
        entry->revision = reply->revision;
    }
    if (reply->name.size > 0) {
        entry->name = reply->name; /* With its number. */
    }
}

void audit_reply(struct audit *a, uint64_t client, uint64_t tag, const struct wire_reply *reply)
{
    struct request *r = a == NULL ? NULL : find_request(a, client, tag);
    struct audited_client *c = a == NULL ? NULL : r == NULL ? find_client(a, client) : r->client;
    if (c == NULL) {
        return;
    }
    const bool is_piece = reply->method == OP_CELL_BACKUP && reply->piece != NULL;
    const bool logged =
        is_logged(a, reply->method, reply->error) && (!is_piece || begins_backup(c, reply));
    a->dropped += logged && r == NULL;
    while (r != NULL) {
        if (logged && !r->ignored) {
            struct audit_entry entry = entry_of(r);
            add_result(&entry, reply);
            if (r->method == OP_NODE_TXN) {
                write_txn(a, c, r, &entry, reply);
            } else {
                write_line(a, c, &entry);
            }
        }
        forget_request(a, r);
        r = reply->method == OP_WATCH_ADD ? find_request(a, client, tag) : NULL;
    }
}

void audit_zk_request(struct audit *a, uint64_t client, uint64_t tag, struct bytes packet,
                      bool is_handshake)
{
    static const struct wire_request none = {.method = OP_NONE};
    struct audited_client *c = a == NULL ? NULL : find_client(a, client);
    if (c == NULL) {
        return;
    }
    a->details.size = a->elements.size = 0;
    a->elements.failed = false;
    if (audit_zk_summarize(&a->elements, packet, is_handshake) && !a->elements.failed) {
        struct request *r = remember(a, c, tag, /* principal= */ "", &none, /* watch= */ NULL);
        if (r != NULL) {
            r->is_packet = true;
        }
    }
}

void audit_zk_reply(struct audit *a, uint64_t client, uint64_t tag,
                    const struct audit_zk_reply *reply)
{
    struct audited_client *c = a == NULL || reply->type == ZK_PING ? NULL : find_client(a, client);
    if (c == NULL) {
        return;
    }
    struct request *r = find_request(a, client, tag);
    c->session = reply->session != 0 ? reply->session : c->session;
    if (r != NULL) {
        write_packet(a, r, reply);
        forget_request(a, r);
    } else {
        a->dropped += a->config->audit.reads || reply->error != ZK_OK ||
                      !zk_is(reply->type, ZK_READS);
    }
}

void audit_refused(struct audit *a, uint64_t client, const char *principal,
                   enum operation method, enum wire_error error)
{
    struct audited_client *c = a == NULL ? NULL : find_client(a, client);
    if (c != NULL && is_logged(a, method, error)) {
        write_line(a, c,
                   &(struct audit_entry){.principal = principal,
                                         .method = method,
                                         .result = wire_error_name(error),
                                         .if_generation = LEASE_ANY,
                                         .if_instance = LEASE_ANY});
    }
}

void audit_write(struct audit *a, uint64_t client, struct audit_entry *entry)
{
    const struct audited_client *c = a == NULL ? NULL : find_client(a, client);
    if (c != NULL && (operation_is(entry->op, OP_IS_COMMAND) || a->config->audit.reads)) {
        write_line(a, c, entry);
    }
}

/* ------------------------------------------------------------- open and close */

static void refuse(const struct config *config, const char *reason,
                   char ret_error[CONFIG_ERROR_MAX])
{
    snprintf(ret_error, CONFIG_ERROR_MAX, "the audit log can't be opened: %s (%.300s)", reason,
             secret_path(config->audit.file));
}

bool audit_check(const struct config *config, char ret_error[CONFIG_ERROR_MAX])
{
    char reason[AUDIT_REASON_MAX];
    if (config->audit.file[0] == '\0' || audit_file_check(config->audit.file, reason)) {
        return true;
    }
    refuse(config, reason, ret_error);
    return false;
}

struct audit *audit_new(const struct config *config, char ret_error[CONFIG_ERROR_MAX])
{
    char reason[AUDIT_REASON_MAX] = "out of memory";
    struct audit *a = calloc(1, sizeof *a);
    if (a != NULL) {
        a->config = config;
        audit_set_group(a, "");
        a->writer =
            audit_writer_new(config->audit.file, (uint64_t)config->audit.max_mib << 20, reason);
    }
    if (a == NULL || a->writer == NULL) {
        refuse(config, reason, ret_error);
        free(a);
        return NULL;
    }
    /* Locks are logged, and continue when the cell refuses writes.  The log may grow larger than
     * the reserve, and a replica can't run on a full disk. */
    struct stat log, store;
    if (stat(config->audit.file, &log) == 0 && stat(config->data_dir, &store) == 0 &&
        log.st_dev == store.st_dev) {
        audit_writer_leave_free(a->writer, ((uint64_t)config->disk_reserve_mib << 20) / 4 * 3);
    }
    return a;
}

void audit_all_disconnected(struct audit *a)
{
    if (a == NULL) {
        return;
    }
    struct hash_walk walk = {.table = &a->clients};
    for (struct hash_link *link; (link = hash_table_next(&walk)) != NULL;) {
        audit_disconnected(a, HASH_ELEMENT(link, struct audited_client, link)->number);
    }
    audit_flush(a);
}

void audit_free(struct audit *a)
{
    if (a == NULL) {
        return;
    }
    audit_all_disconnected(a);
    const uint64_t lost = audit_writer_free(a->writer) + a->dropped;
    if (lost > 0) {
        trace_event(TRACE_ERROR, "audit.lost", trace_number("lines", lost),
                    trace_text("file", a->config->audit.file));
    }
    wire_buffer_free(&a->lines);
    wire_buffer_free(&a->details);
    wire_buffer_free(&a->elements);
    free(a->clients.first);
    free(a->requests.first);
    free(a);
}

void audit_set_group(struct audit *a, const char *group)
{
    if (a == NULL) {
        return;
    }
    a->in_group = group[0] != '\0';
    const char *cell = a->in_group ? group : a->config->cell;
    if (strcmp(a->cell, cell) != 0) {
        snprintf(a->cell, sizeof a->cell, "%s", cell);
    }
}

void audit_reopen(struct audit *a)
{
    if (a != NULL) {
        audit_writer_reopen(a->writer);
    }
}

bool audit_problem(struct audit *a, char ret_problem[AUDIT_PROBLEM_MAX])
{
    char reason[AUDIT_REASON_MAX];
    if (a == NULL) {
        return false;
    }
    const bool failing = audit_writer_failing(a->writer, reason);
    snprintf(ret_problem, AUDIT_PROBLEM_MAX,
             "the audit log can't be written: %s; %llu lines are lost so far", reason,
             (unsigned long long)a->dropped);
    return failing;
}
