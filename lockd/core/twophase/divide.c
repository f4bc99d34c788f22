/* SPDX-License-Identifier: Apache-2.0
 *
 * divide.c -- starts two-phase commit for a client's transaction, with this cell as the
 * coordinator: divides the transaction into one *share* for each cell (the conditions and
 * operations on that cell's names), and queues the START command, which prepares this cell's share.
 *
 * The master only guesses which cell serves each name; each cell verifies the guess when it applies
 * its share from its log.  Even a request that the master refuses goes through the log, because it
 * may be a retry whose outcome is already stored.
 *
 * PREPARE is sent when START is queued, so that all cells log their reservations at the same time.
 * If START waits for another transaction or for caches, or will conflict, PREPARE follows when
 * START is applied.  If all names are in this cell, START executes the transaction at once.
 */
#include "lockd/core/twophase/internal.h"

#include "lockd/core/base/names.h"
#include "lockd/core/commands/commands.h"
#include "lockd/core/group/group.h"
#include "lockd/core/twophase/hold.h"

#include "paxos/base/pure.h"

/* -------------------------------------------------------------------- names */

/* Returns whether the transaction uses several top-level names, and so may involve several cells.
 * Returns false if it uses a name that exists in every cell (the root, acl/, .group): the state
 * machine refuses to combine those with other names, so no two-phase commit is needed. */
static bool has_several_tops(const struct lease_command *txn)
{
    struct twophase_name names[TWOPHASE_NAMES_MAX];
    const uint32_t count = lease_names_of(txn, names);
    bool several = false;
    for (uint32_t i = 0; i < count; i++) {
        const struct bytes top = group_top(names[i].path);
        if (!group_is_sharded(top)) {
            return false;
        }
        several = several || !bytes_equal(top, group_top(names[0].path));
    }
    return several;
}

/* Finds the top-level name whose cell is to coordinate the transaction.  The client may choose it
 * with the request's JSON member "home"; the default is the top-level name of the first operation.
 * Returns false if the name is invalid, or exists in every cell (such as acl/). */
static bool find_coordinating_name(const struct service *s, const struct wire_txn *txn,
                                   struct bytes *ret_top)
{
    const struct wire_request *first = txn->then_count > 0 ? txn->then : txn->otherwise;
    const bool has_first = txn->then_count + txn->otherwise_count > 0;
    struct bytes path;
    if (!name_path(
            s, txn->coordinating_name.size > 0 || !has_first ? txn->coordinating_name : first->name,
            /* prefix= */ true, &path)) {
        return false;
    }
    *ret_top = group_top(path);
    return group_is_sharded(*ret_top);
}

/* The cells that a transaction involves, collected while its operations are assigned to cells.
 * Passed to voter_of() as `context`. */
struct division {
    struct service *s;
    uint64_t cells[GROUP_CELLS_MAX]; /* The cells' ids; this cell's is first. */
    uint32_t count;
    /* The top-level name that was looked up last, and the index of its cell in `cells`.
     * Consecutive operations usually have the same top-level name. */
    struct bytes top;
    uint32_t voter;
};

/* Looks up the cell that probably serves the top-level name `top`, and returns its index in the
 * array `cells` of `context`, a struct division.  Appends the cell to that array if it is new. */
static uint32_t voter_of(void *context, struct bytes top)
{
    struct division *d = context;
    if (bytes_equal(top, d->top)) {
        return d->voter;
    }
    const uint64_t cell = cells_locate(d->s, top);
    uint32_t voter = 0;
    while (voter < d->count && d->cells[voter] != cell) {
        voter++;
    }
    if (voter == d->count && voter < GROUP_CELLS_MAX) {
        d->cells[d->count++] = cell;
    }
    d->top = top;
    /* If there are too many cells, the index wraps around and selects a wrong cell.  That is safe,
     * because a cell refuses names that it doesn't serve. */
    d->voter = voter % GROUP_CELLS_MAX;
    return d->voter;
}

/* ------------------------------------------------------------------- shares */

/* Encodes the conditions and operations that belong to the cell `voter` into the buffer `room`, and
 * returns the bytes. */
static struct bytes share_for(struct service *s, const struct lease_command *txn,
                              const struct twophase_layout *layout, uint32_t voter,
                              struct owned_buffer *room)
{
    struct writer w = owned_begin(s, room, txn->txn_body.size + LEASE_TXN_MAX);
    twophase_share_encode(txn, layout, voter, &w);
    assert(!w.failed);
    return bytes_of(w.data, w.size);
}

/* Returns the PREPARE message for a participant, still without the conditions and operations.  The
 * message identifies the client: its principal, its label, and its session in that cell. */
static struct twophase_message prepare_for(const struct service *s,
                                           const struct wire_request *request,
                                           const struct coordinated_txn *coordinated,
                                           uint64_t cell)
{
    struct twophase_message m = {.step = TWOPHASE_PREPARE,
                                 .from = s->cell_id,
                                 .to = cell,
                                 .id = coordinated->id,
                                 .rank = coordinated->rank};
    /* A client is "root" only by connecting to this replica's local socket, which gives it no
     * rights in other cells.  So for root, the PREPARE carries no principal. */
    if (!group_is_word(request->caller.principal, LEASE_ROOT)) {
        m.principal = request->caller.principal;
    }
    struct lease_session session;
    if (request->session != 0 && lease_session_get(s->state, request->session, &session)) {
        m.label = session.label;
    }
    for (uint32_t i = 0; i < request->txn.partners_count; i++) {
        const struct wire_partner *partner = &request->txn.partners[i];
        if (partner->cell == cell && partner->secret.size <= LEASE_SECRET_MAX) {
            m.session = partner->session;
            lease_secret_hash(partner->secret, m.secret_hash);
        }
    }
    return m;
}

/* Encodes the PREPARE message for each participant, and keeps it for retransmission.  Returns false
 * if one participant's conditions and operations exceed the size limit. */
static bool encode_prepares(struct service *s, const struct wire_request *request,
                            const struct lease_command *txn,
                            struct coordinated_txn *coordinated)
{
    struct owned_buffer room = {.data = NULL};
    bool fits = true;
    for (uint32_t i = 1; i < coordinated->count && fits; i++) {
        struct voter *voter = &coordinated->voters[i];
        struct twophase_message m = prepare_for(s, request, coordinated, voter->cell);
        m.share = share_for(s, txn, &coordinated->layout, i, &room);
        fits = m.share.size <= TWOPHASE_SHARE_MAX;
        struct writer w = owned_begin(s, &voter->prepare, twophase_message_size(&m));
        twophase_message_encode(&m, &w);
        voter->prepare.size = w.size;
    }
    owned_free(s, &room);
    return fits;
}

/* ----------------------------------------------------------------- requests */

/* Returns the id of the first participant that isn't known to be reachable, or 0 if all are
 * reachable.  Sends a PING to each participant in doubt. */
static uint64_t find_silent(struct service *s, const struct coordinated_txn *coordinated)
{
    uint64_t silent = 0;
    for (uint32_t i = coordinated->count - 1; i > 0; i--) {
        silent =
            cells_try(s, coordinated->voters[i].cell) ? silent : coordinated->voters[i].cell;
    }
    return silent;
}

enum queued divide_start(struct service *s, const struct wire_request *request,
                         struct lease_command *start, struct coordinated_txn *coordinated)
{
    start->twophase.silent_cell = find_silent(s, coordinated);
    if (start->twophase.refusal == LEASE_OK &&
        (start->twophase.silent_cell != 0 || hold_pauses_transactions(s) ||
         !precedence_admits_command(s, coordinated->rank, start) ||
         !coordinator_admit(s, coordinated, start->principal))) {
        start->twophase.refusal = LEASE_PAUSED;
    }
    if (start->twophase.refusal != LEASE_OK) {
        start->txn_body = lease_empty_txn_body();
    }
    const enum queued queued = commands_queue(s, request, start);
    if (queued == QUEUE_REFUSED || start->twophase.refusal != LEASE_OK) {
        coordinator_remove(s, coordinated);
        return QUEUE_REFUSED;
    }
    return queued;
}

static void start_or_wait(struct service *s, const struct wire_request *request,
                          const struct lease_command *txn, struct lease_command *start,
                          struct coordinated_txn *coordinated)
{
    coordinated->rank = precedence_rank(s, precedence_key(s, request->caller.client, start));
    if (start->txn_body.size > TWOPHASE_SHARE_MAX ||
        !encode_prepares(s, request, txn, coordinated)) {
        start->twophase.refusal = LEASE_TOO_LARGE;
    } else if (conflicts_take(s, request, txn, start, coordinated)) {
        return;
    }
    if (divide_start(s, request, start, coordinated) == QUEUE_JOINED &&
        lease_reserved_against(s->state, start) == 0) {
        coordinator_prepare(s, coordinated);
    }
}

static void divide(struct service *s, const struct wire_request *request,
                   const struct lease_command *txn, struct lease_command *command)
{
    struct division d = {.s = s, .cells = {s->cell_id}, .count = 1};
    struct twophase_layout layout;
    twophase_layout_make(txn, voter_of, &d, &layout);
    if (d.count == 1) {
        commands_queue(s, request, command);
        return;
    }
    const struct twophase_id id = {
        .coordinator = s->cell_id, .epoch = s->epoch, .number = ++s->twophase->numbers};
    struct coordinated_txn *coordinated = coordinator_add(s, id, d.count);
    coordinated->session = txn->session;
    coordinated->request = txn->request;
    coordinated->layout = layout;
    for (uint32_t i = 0; i < d.count; i++) {
        coordinated->voters[i].cell = d.cells[i];
    }
    struct writer w = owned_begin(s, &coordinated->outline, txn->txn_body.size + LEASE_TXN_MAX);
    twophase_outline_encode(txn, &w);
    coordinated->outline.size = w.size;

    struct owned_buffer room = {.data = NULL};
    command->twophase.number = id.number;
    command->outline = owned_bytes(coordinated->outline);
    command->txn_body = share_for(s, txn, &layout, 0, &room);
    start_or_wait(s, request, txn, command, coordinated);
    owned_free(s, &room);
}

bool twophase_request(struct service *s, const struct wire_request *request,
                      const struct lease_command *txn)
{
    if (!has_several_tops(txn)) {
        return false;
    }
    struct lease_command command = *txn;
    command.type = LEASE_CMD_TWOPHASE_START;
    command.twophase.number = 0;
    command.twophase.silent_cell = 0;
    command.twophase.refusal = LEASE_OK;
    command.outline = bytes_of(NULL, 0);
    const enum service_outcome shortage = twophase_shortage(s, txn);
    if (s->level < PAXOS_LEVEL_TWOPHASE) {
        reply_to(s, request, SERVICE_NOT_POSSIBLE)->members_rc = PAXOS_OLD_LEVEL;
    } else if (!find_coordinating_name(s, &request->txn, &command.path)) {
        reply_to(s, request, SERVICE_BAD_NAME)->refused_path =
            keep_copy(s, request->txn.coordinating_name);
    } else if (!group_serves(s, command.path)) {
        /* Another cell must coordinate the transaction.  Queue the command anyway: when it is
         * applied, the client is redirected to that cell. */
        commands_queue(s, request, &command);
    } else if (shortage != SERVICE_DONE) {
        reply_to(s, request, shortage);
    } else {
        divide(s, request, txn, &command);
    }
    return true;
}
