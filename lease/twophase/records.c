/* SPDX-License-Identifier: Apache-2.0
 *
 * records.c -- the two stored records of two-phase commit, with their indices and invariants: the
 * reservation (a prepared transaction, with its *share*: this cell's conditions and operations) and
 * the coordinator's commit decision.
 *
 *     id            u64 coordinator | u64 epoch | u64 number
 *     reservation   id | u8 is_coordinator, holder_lost, accepted |
 *                   u64 session, request, wall_ms, instances |
 *                   u8 length and text of the coordinator's name, the principal and the label |
 *                   u64 checksum | u32 size | the share
 *     decision      id | u8 succeeded | u8 count | for each participant u64 cell, reservation
 *
 * Each row begins with RECORD_VERSION.
 */
#include "lease/twophase/internal.h"
#include "paxos/base/pure.h"

/* ------------------------------------------------------------------ indices */

static int compare_ids(const struct twophase_id *a, const struct twophase_id *b)
{
    return a->coordinator != b->coordinator
               ? tree_compare_numbers(a->coordinator, b->coordinator)
           : a->epoch != b->epoch ? tree_compare_numbers(a->epoch, b->epoch)
                                  : tree_compare_numbers(a->number, b->number);
}

static int compare_reservation(const void *id, const struct tree_link *link)
{
    return compare_ids(id, &tree_entry(link, const struct reservation, by_id)->view.id);
}

static int compare_decision(const void *id, const struct tree_link *link)
{
    return compare_ids(id, &tree_entry(link, const struct decision, by_id)->id);
}

static int compare_request(const void *view, const struct tree_link *link)
{
    const struct lease_reservation *a = view;
    const struct lease_reservation *b =
        &tree_entry(link, const struct reservation, by_request)->view;
    return a->session != b->session ? tree_compare_numbers(a->session, b->session)
                                    : tree_compare_numbers(a->request, b->request);
}

static bool has_request(const struct lease_reservation *view)
{
    return view->is_coordinator && view->session != 0;
}

/* ------------------------------------------------------------- reservations */

/* Appends the bytes to `w`, and points `bytes` at the copy. */
static void copy_to(struct writer *w, struct bytes *bytes)
{
    const uint8_t *copy = w->data + w->size;
    if (bytes->size > 0) {
        write_raw(w, bytes->data, bytes->size);
    }
    bytes->data = copy;
}

struct reservation *reservation_add(struct lease_state *l, const struct lease_reservation *view,
                                    struct vote_terms terms, bool holder_lost)
{
    const struct lease_command share = share_of(view);
    struct twophase_name names[TWOPHASE_NAMES_MAX];
    const uint32_t count = lease_names_of(&share, names);
    const size_t text =
        view->coordinator.size + view->principal.size + view->label.size + view->share.size;
    const size_t size =
        sizeof(struct reservation) + count * sizeof(struct reserved_name) + text;
    struct reservation *r = memory_allocate(l, size);
    *r = (struct reservation){.view = *view,
                              .terms = terms,
                              .checksum = content_checksum(view->share),
                              .holder_lost = holder_lost,
                              .size = size};
    struct writer w = writer_over((uint8_t *)r + size - text, text);
    copy_to(&w, &r->view.coordinator);
    copy_to(&w, &r->view.principal);
    copy_to(&w, &r->view.label);
    copy_to(&w, &r->view.share);

    tree_insert(&l->twophase.reservation_ids, &view->id, &r->by_id, compare_reservation);
    if (has_request(view)) {
        tree_insert(&l->twophase.requests, view, &r->by_request, compare_request);
    }
    reserved_names_add(l, r);
    growth_count(l, r, 1);
    l->twophase.reservations++;
    l->twophase.shares_bytes += view->share.size;
    record_added(l, &r->record, (struct record_key){RECORD_RESERVATION, view->number, 0});
    return r;
}

void reservation_unlink(struct lease_state *l, struct reservation *r)
{
    tree_remove(&l->twophase.reservation_ids, &r->by_id);
    if (has_request(&r->view)) {
        tree_remove(&l->twophase.requests, &r->by_request);
    }
    reserved_names_remove(l, r);
    growth_count(l, r, -1);
    l->twophase.reservations--;
    l->twophase.shares_bytes -= r->view.share.size;
}

struct reservation *reservation_find(const struct lease_state *l, struct twophase_id id)
{
    struct tree_link *link = tree_find(&l->twophase.reservation_ids, &id, compare_reservation);
    return link == NULL ? NULL : tree_entry(link, struct reservation, by_id);
}

struct reservation *reservation_of_request(const struct lease_state *l, uint64_t session,
                                           uint64_t request)
{
    const struct lease_reservation key = {.session = session, .request = request};
    struct tree_link *link = tree_find(&l->twophase.requests, &key, compare_request);
    return link == NULL ? NULL : tree_entry(link, struct reservation, by_request);
}

/* ---------------------------------------------------------------- decisions */

static struct decision *decision_of(struct record *record)
{
    return record == NULL ? NULL : tree_entry(record, struct decision, record);
}

static size_t decision_size(uint32_t count)
{
    return sizeof(struct decision) + count * sizeof(struct twophase_participant);
}

struct decision *decision_add(struct lease_state *l, const struct lease_decision *view)
{
    struct decision *d = memory_allocate(l, decision_size(view->count));
    *d = (struct decision){.id = view->id, .succeeded = view->succeeded, .count = view->count};
    memcpy(d->participants, view->participants, view->count * sizeof *view->participants);
    tree_insert(&l->twophase.decision_ids, &d->id, &d->by_id, compare_decision);
    l->twophase.decisions++;
    record_added(l, &d->record, (struct record_key){RECORD_DECISION, view->number, 0});
    return d;
}

void decision_remove(struct lease_state *l, uint64_t number)
{
    struct decision *d =
        decision_of(record_find(l, (struct record_key){RECORD_DECISION, number, 0}));
    if (d != NULL) {
        tree_remove(&l->twophase.decision_ids, &d->by_id);
        l->twophase.decisions--;
        record_removed(l, &d->record);
    }
}

/* ------------------------------------------------------------------ queries */

struct lease_twophase_counts lease_twophase_counts(const struct lease_state *l)
{
    return (struct lease_twophase_counts){.reservations = l->twophase.reservations,
                                          .decisions = l->twophase.decisions};
}

bool lease_reservation_next(const struct lease_state *l, uint64_t after,
                            struct lease_reservation *ret_reservation)
{
    const struct reservation *r = reservation_after(l, after);
    if (r != NULL) {
        *ret_reservation = r->view;
    }
    return r != NULL;
}

struct lease_reserved_name lease_reserved_name(const struct lease_state *l, uint64_t number,
                                               uint32_t index)
{
    const struct reservation *r = reservation_after(l, number - 1);
    assert(r != NULL && r->view.number == number && index < r->view.names);
    return (struct lease_reserved_name){.path = r->names[index].path,
                                        .written = r->names[index].written};
}

static bool view_decision(const struct decision *d, struct lease_decision *ret_decision)
{
    if (d != NULL) {
        *ret_decision = (struct lease_decision){.number = d->record.key.id,
                                                .id = d->id,
                                                .succeeded = d->succeeded,
                                                .count = d->count,
                                                .participants = d->participants};
    }
    return d != NULL;
}

bool lease_decision_next(const struct lease_state *l, uint64_t after,
                         struct lease_decision *ret_decision)
{
    return view_decision(
        decision_of(record_from(l, (struct record_key){RECORD_DECISION, after, 1})),
        ret_decision);
}

bool lease_decision_find(const struct lease_state *l, struct twophase_id id,
                         struct lease_decision *ret_decision)
{
    const struct tree_link *link = tree_find(&l->twophase.decision_ids, &id, compare_decision);
    return view_decision(link == NULL ? NULL : tree_entry(link, const struct decision, by_id),
                         ret_decision);
}

bool twophase_coordinates_any(const struct lease_state *l)
{
    const struct reservation *r = reservation_after(l, 0);
    while (r != NULL && !r->view.is_coordinator) {
        r = reservation_after(l, r->view.number);
    }
    return r != NULL || l->twophase.decisions > 0;
}

/* --------------------------------------------------------------------- rows */

static void id_encode(struct twophase_id id, bool flag, struct writer *w)
{
    write_u8(w, RECORD_VERSION);
    write_u64(w, id.coordinator);
    write_u64(w, id.epoch);
    write_u64(w, id.number);
    write_u8(w, flag);
}

static bool id_decode(struct reader *r, struct twophase_id *ret_id, bool *ret_flag)
{
    ret_id->coordinator = read_u64(r);
    ret_id->epoch = read_u64(r);
    ret_id->number = read_u64(r);
    const uint8_t flag = read_u8(r);
    *ret_flag = flag != 0;
    return flag <= 1;
}

void twophase_record_encode(const struct record *record, struct writer *w,
                            struct bytes *ret_tail)
{
    if (record->key.kind == RECORD_DECISION) {
        const struct decision *d = tree_entry(record, const struct decision, record);
        id_encode(d->id, d->succeeded, w);
        twophase_participants_encode(d->participants, d->count, w);
        return;
    }
    const struct reservation *r = tree_entry(record, const struct reservation, record);
    id_encode(r->view.id, r->view.is_coordinator, w);
    write_u8(w, r->holder_lost);
    write_u8(w, r->terms.accepted);
    write_u64(w, r->view.session);
    write_u64(w, r->view.request);
    write_u64(w, r->view.wall_ms);
    write_u64(w, r->terms.instances);
    write_short(w, r->view.coordinator);
    write_short(w, r->view.principal);
    write_short(w, r->view.label);
    write_u64(w, r->checksum);
    write_u32(w, (uint32_t)r->view.share.size);
    *ret_tail = r->view.share;
}

size_t twophase_record_size(const struct record *record)
{
    return record->key.kind == RECORD_DECISION
               ? decision_size(tree_entry(record, const struct decision, record)->count)
               : tree_entry(record, const struct reservation, record)->size;
}

static struct record *load_reservation(struct lease_state *l, uint64_t number, struct reader *r)
{
    struct lease_reservation view = {.number = number};
    const bool has_id = id_decode(r, &view.id, &view.is_coordinator);
    const uint8_t holder_lost = read_u8(r);
    struct vote_terms terms = {.accepted = read_u8(r)};
    view.session = read_u64(r);
    view.request = read_u64(r);
    view.wall_ms = read_u64(r);
    terms.instances = read_u64(r);
    view.coordinator = read_short(r);
    view.principal = read_short(r);
    view.label = read_short(r);
    const uint64_t checksum = read_u64(r);
    view.share = read_bytes(r);
    const struct lease_command share = share_of(&view);
    const bool valid =
        has_id && holder_lost <= 1 && terms.accepted <= (ACCEPTS_THEN | ACCEPTS_ELSE) &&
        read_done(r) && terms.instances >= 1 && terms.instances <= l->counters.instances &&
        group_name_valid(view.coordinator) && view.principal.size <= LEASE_PRINCIPAL_MAX &&
        view.label.size <= LEASE_LABEL_MAX && view.share.size <= TWOPHASE_SHARE_MAX &&
        checksum == content_checksum(view.share) && lease_txn_body_valid(&share) &&
        lease_share_is_sharded(&share) && reservation_find(l, view.id) == NULL &&
        !(has_request(&view) && reservation_of_request(l, view.session, view.request) != NULL);
    return valid ? &reservation_add(l, &view, terms, holder_lost != 0)->record : NULL;
}

static struct record *load_decision(struct lease_state *l, uint64_t number, struct reader *r)
{
    struct twophase_participant participants[GROUP_CELLS_MAX];
    struct lease_decision view = {.number = number, .participants = participants};
    struct lease_decision known;
    const bool valid =
        id_decode(r, &view.id, &view.succeeded) &&
        twophase_participants_decode(r, participants, &view.count) && read_done(r) &&
        view.count > 0 && !lease_decision_find(l, view.id, &known) &&
        reservation_find(l, view.id) == NULL &&
        record_find(l, (struct record_key){RECORD_RESERVATION, number, 0}) == NULL;
    return valid ? &decision_add(l, &view)->record : NULL;
}

bool twophase_record_load(struct lease_state *l, struct record_key key, struct reader *r)
{
    if (l->group == NULL || key.sub != 0 || key.id == 0 || key.id > l->group->last_number) {
        return false;
    }
    struct record *record = key.kind == RECORD_RESERVATION ? load_reservation(l, key.id, r)
                                                           : load_decision(l, key.id, r);
    if (record != NULL) {
        record_loaded(l, record);
    }
    return record != NULL;
}

/* --------------------------------------------------------------- invariants */

/* Checks the invariants of prepared transactions (L26 in lease/state/invariants.c).  Only a member
 * of a group has such transactions.  The cell serves every path that they have reserved, and no
 * migration has paused writes to those paths.  If no transaction is prepared, no space is set
 * aside. */
bool twophase_consistent(const struct lease_state *l)
{
    const struct twophase_index *twophase = &l->twophase;
    uint64_t count = 0;
    uint64_t bytes = 0;
    for (const struct reservation *r = reservation_after(l, 0); r != NULL;
         r = reservation_after(l, r->view.number)) {
        for (uint32_t i = 0; i < r->view.names; i++) {
            const struct bytes top = group_top(r->names[i].path);
            if (lease_group_placement(l, top).rc != LEASE_OK ||
                group_is_frozen(l->group, top)) {
                return false;
            }
        }
        count++;
        bytes += r->view.share.size;
    }
    return count == twophase->reservations && bytes == twophase->shares_bytes &&
           (count > 0 ? l->group->membership == GROUP_MEMBER
                      : twophase->nodes == 0 && twophase->bytes == 0 &&
                            twophase->written.root == NULL && twophase->read.root == NULL);
}
