/* SPDX-License-Identifier: Apache-2.0
 *
 * report.c -- read-only views of a cell's sharding state: the reports that answer the mover (the
 * program that drives migrations and map changes), and summaries for the daemon.
 */
#include "lease/group/internal.h"
#include "paxos/base/hash.h"
#include "paxos/base/pure.h"

/* The size of a page of top-level names.  Names are added until the page reaches or exceeds it. */
enum { NAMES_PAGE_BYTES = 64 * 1024 };

const struct node *group_acl_directory(const struct lease_state *l)
{
    return node_child(l->root, bytes_of("acl", 3));
}

static uint64_t hash_acl_names(const struct node *node, uint64_t seed)
{
    return hash64_seeded(node->acls->text, node->acls->names_size, seed);
}

uint64_t group_acls_digest(const struct lease_state *l)
{
    uint64_t digest = hash_acl_names(l->root, 0);
    const struct node *top = group_acl_directory(l);
    for (const struct node *node = top; node != NULL; node = directory_next(top, node)) {
        uint8_t path[LEASE_PATH_MAX];
        const uint64_t content = node->content_size == 0 ? 0 : node->checksum;
        digest = hash_acl_names(node, digest + content + node->kind);
        digest = hash64_seeded(path, node_path(node, path), digest);
    }
    return digest;
}

uint64_t group_names_count(const struct lease_state *l)
{
    return l->root->children_count - (group_acl_directory(l) != NULL ? 1u : 0u) -
           (node_child(l->root, group_file_name()) != NULL ? 1u : 0u);
}

struct lease_migrations lease_group_migrations(const struct lease_state *l)
{
    const struct group *g = l->group;
    if (g == NULL) {
        return (struct lease_migrations){0};
    }
    const bool handed_over = g->outgoing.phase == GROUP_COMMITTED;
    return (struct lease_migrations){.count = g->relocations,
                                     .in_transit = handed_over ? top_text(&g->outgoing.name)
                                                               : bytes_of(NULL, 0),
                                     .stale = g->membership == GROUP_RESTORED ||
                                              lease_group_is_given_up(l)};
}

struct lease_group_pending lease_group_pending(const struct lease_state *l)
{
    const struct group *g = l->group;
    if (g == NULL) {
        return (struct lease_group_pending){0};
    }
    return (struct lease_group_pending){
        .frozen = g->outgoing.phase == GROUP_PENDING ? g->outgoing.number : 0,
        .freeze_ms = g->freeze_ms,
        .frozen_pieces = g->outgoing.phase == GROUP_PENDING ? g->outgoing.pieces : 0,
        .unpack_bytes =
            (uint64_t)(GROUP_DESTINATION_COPIES - 1) * g->incoming.pieces * GROUP_PIECE_MAX,
        .announced = g->announced_count > 0,
        .may_stall = g->announced_count > 0 || g->outgoing.phase != GROUP_IDLE ||
                     g->incoming.phase != GROUP_IDLE ||
                     /* GROUP_ASSIGN removes the outdated directories of a restored cell. */
                     (g->seal != 0 && g->membership != GROUP_MEMBER),
    };
}

/* ----------------------------------------------------------------- reports */

static struct group_report report_of(const struct lease_state *l, uint64_t cell)
{
    const struct counters *counters = &l->counters;
    struct group_report report = {
        .cell = cell,
        .locks_closed = locks_closed(l),
        .highest =
            counters->revision > counters->instances ? counters->revision : counters->instances,
        .names_count = group_names_count(l),
    };
    const struct group *g = l->group;
    if (g != NULL) {
        report.membership = g->membership;
        report.epoch = g->membership == GROUP_ALONE ? 0 : g->map.epoch;
        report.sealed_epoch = g->sealed_epoch;
        report.seal = g->seal;
        report.announced_to = g->announced_to;
        report.announced_count = g->announced_count;
        report.outgoing = migration_view(&g->outgoing);
        report.incoming = migration_view(&g->incoming);
    }
    return report;
}

void lease_group_report(const struct lease_state *l, uint64_t cell, enum group_verdict verdict,
                        struct writer *w)
{
    struct group_report report = report_of(l, cell);
    report.verdict = verdict;
    group_report_encode(&report, w);
    assert(!w->failed);
}

static void append_instance(const struct node *node, struct writer *w)
{
    write_u8(w, '/');
    for (int shift = 60; shift >= 0; shift -= 4) {
        write_u8(w, (uint8_t)"0123456789abcdef"[(node_instance(node) >> shift) & 15]);
    }
}

/* Appends one page of this cell's top-level names. */
static void append_names(const struct lease_state *l, const struct group_order *query,
                         struct writer *w)
{
    const size_t begin = w->size;
    for (const struct node *node = node_first_after(l->root, query->names.after);
         node != NULL && w->size - begin < NAMES_PAGE_BYTES; node = node_next(node)) {
        if (group_is_sharded(node_name(node))) {
            write_raw(w, node->name, node->name_size);
            if (query->names.instances) {
                append_instance(node, w);
            }
            write_u8(w, '\n');
        }
    }
}

/* Appends the page that `query` asks for to the encoded group_report in `w`.  The report must end
 * with an empty data field; this function fills that field and updates its length. */
static void append_page(const struct lease_state *l, const struct group_order *query,
                        struct writer *w)
{
    const size_t begin = w->size;
    if (query->step == GROUP_NAMES) {
        append_names(l, query, w);
    } else {
        acl_page_append(l, query, w);
    }
    struct writer length = writer_over(w->data + begin - sizeof(uint32_t), sizeof(uint32_t));
    write_u32(&length, (uint32_t)(w->size - begin));
}

static struct bytes map_text(const struct lease_state *l, bool next)
{
    if (next) {
        return l->group->seal == 0 ? bytes_of(NULL, 0) : piece_data(l, l->group->seal, 0);
    }
    return l->group->membership == GROUP_ALONE
               ? bytes_of(NULL, 0)
               : node_content(node_child(l->root, group_file_name()));
}

/* Answers the queries that need `l->group`, which are all but GROUP_LOOK and GROUP_NAMES.  Stores
 * a result in `report`, and returns GROUP_DONE or the reason for a refusal. */
static enum group_verdict answer(const struct lease_state *l, const struct group_order *query,
                                 struct group_report *report)
{
    if (l->group == NULL) {
        return query->step == GROUP_MAPS ? GROUP_DONE : GROUP_NO_MEMBER;
    }
    if (query->step == GROUP_MAPS) {
        report->map = map_text(l, query->maps.next);
        return GROUP_DONE;
    }
    if (query->step == GROUP_READ_ACLS) {
        return acl_page_query_valid(query) ? GROUP_DONE : GROUP_MALFORMED;
    }
    if (query->step == GROUP_PROBE) {
        return migration_probe(l, query->name, query->large, &report->unbound_label);
    }
    const struct migration *migration = &l->group->outgoing;
    if (migration->phase == GROUP_IDLE || migration->number != query->migration) {
        return GROUP_OUTDATED;
    }
    report->piece = piece_data(l, migration->number, query->read.index);
    return report->piece.size > 0 ? GROUP_DONE : GROUP_MALFORMED;
}

void lease_group_query(const struct lease_state *l, uint64_t cell, const struct group_order *query,
                       struct writer *w)
{
    struct group_report report = report_of(l, cell);
    if (!group_is_query(query->step)) {
        report.verdict = GROUP_MALFORMED;
    } else if (query->cell != 0 && query->cell != cell) {
        report.verdict = GROUP_OTHER_CELL;
    } else if (query->step == GROUP_LOOK) {
        report.acls_digest = group_acls_digest(l);
    } else if (query->step != GROUP_NAMES && query->step != GROUP_CONFIRM) {
        report.verdict = answer(l, query, &report);
    }
    group_report_encode(&report, w);
    if ((query->step == GROUP_NAMES || query->step == GROUP_READ_ACLS) &&
        report.verdict == GROUP_DONE) {
        append_page(l, query, w);
    }
    assert(!w->failed);
}
