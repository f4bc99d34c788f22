/* SPDX-License-Identifier: Apache-2.0 */
#include "lease/twophase/share.h"

#include "lease/machine/txn.h"
#include "lease/state/outcome.h"
#include "paxos/base/pure.h"

static_assert(GROUP_CELLS_MAX <= 32, "a set of voters has 32 bits");

static uint32_t elements_count(const struct twophase_layout *layout)
{
    return (uint32_t)layout->conditions + layout->then + layout->otherwise;
}

static enum lease_section section_of(const struct twophase_layout *layout, uint32_t index)
{
    return index < layout->conditions                            ? LEASE_SECTION_IF
           : index < (uint32_t)layout->conditions + layout->then ? LEASE_SECTION_THEN
                                                                 : LEASE_SECTION_ELSE;
}

static uint32_t first_of(const struct twophase_layout *layout, enum lease_section section)
{
    return (section > LEASE_SECTION_IF ? layout->conditions : 0u) +
           (section > LEASE_SECTION_THEN ? layout->then : 0u);
}

/* Returns whether item `index` of the transaction is an operation that is conditional on a lock in
 * a different cell.  The index counts both conditions and operations. */
static bool has_foreign_guard(const struct twophase_layout *layout, uint32_t index)
{
    return layout->guard_voter[index] != layout->voter[index];
}

/* Returns whether the transaction's condition or operation at `index` is sent to the cell `voter`,
 * in the given section (`if`, `then` or `else`).  An operation that requires a lock in another cell
 * is sent twice: as an operation to its own cell, and as a condition to the lock's cell. */
static bool is_in_share(const struct twophase_layout *layout, uint32_t index, uint32_t voter,
                        enum lease_section section)
{
    return layout->voter[index] == voter
               ? section_of(layout, index) == section
               : layout->guard_voter[index] == voter && section == LEASE_SECTION_IF;
}

/* ----------------------------------------------------------------- dividing */

void twophase_layout_make(const struct lease_command *txn,
                          uint32_t (*voter_of)(void *context, struct bytes top), void *context,
                          struct twophase_layout *ret_layout)
{
    struct lease_txn_reader body = lease_txn_reader_of(txn);
    struct twophase_layout *layout = ret_layout;
    *layout = (struct twophase_layout){.conditions = (uint8_t)body.conditions,
                                       .then = (uint8_t)body.then,
                                       .otherwise = (uint8_t)body.otherwise};
    for (uint32_t i = 0; i < body.conditions; i++) {
        struct lease_condition c;
        lease_next_condition(&body, &c);
        layout->voter[i] = (uint8_t)voter_of(context, group_top(lease_condition_path(&c)));
        layout->guard_voter[i] = layout->voter[i];
    }
    for (uint32_t i = body.conditions; i < elements_count(layout); i++) {
        struct lease_command c;
        lease_next_operation(&body, &c);
        const uint32_t voter = voter_of(context, group_top(c.path));
        layout->voter[i] = (uint8_t)voter;
        layout->guard_voter[i] =
            (uint8_t)(c.guard.path.data == NULL ? voter
                                                : voter_of(context, group_top(c.guard.path)));
        if (c.type != LEASE_CMD_GET) {
            layout->writers[section_of(layout, i) == LEASE_SECTION_THEN] |= UINT32_C(1)
                                                                            << voter;
        }
    }
}

static uint32_t count_in_share(const struct twophase_layout *layout, uint32_t voter,
                               enum lease_section section)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < elements_count(layout); i++) {
        count += is_in_share(layout, i, voter, section);
    }
    return count;
}

void twophase_share_encode(const struct lease_command *txn,
                           const struct twophase_layout *layout, uint32_t voter,
                           struct writer *w)
{
    lease_txn_body_begin(w, count_in_share(layout, voter, LEASE_SECTION_IF),
                         count_in_share(layout, voter, LEASE_SECTION_THEN),
                         count_in_share(layout, voter, LEASE_SECTION_ELSE));
    struct lease_txn_reader body = lease_txn_reader_of(txn);
    struct lease_condition condition;
    struct lease_command operation;
    for (uint32_t i = 0; i < body.conditions; i++) {
        lease_next_condition(&body, &condition);
        if (layout->voter[i] == voter) {
            lease_condition_encode(&condition, w);
        }
    }
    struct lease_txn_reader operations = body;
    for (uint32_t i = body.conditions; i < elements_count(layout); i++) {
        lease_next_operation(&body, &operation);
        if (is_in_share(layout, i, voter, LEASE_SECTION_IF)) {
            lease_condition_encode(
                &(struct lease_condition){.test = LEASE_IF_HELD, .guard = operation.guard}, w);
        }
    }
    for (uint32_t i = body.conditions; i < elements_count(layout); i++) {
        lease_next_operation(&operations, &operation);
        if (has_foreign_guard(layout, i)) {
            operation.guard = (struct lease_guard){0};
        }
        if (layout->voter[i] == voter) {
            lease_operation_encode(&operation, w);
        }
    }
}

void twophase_outline_encode(const struct lease_command *txn, struct writer *w)
{
    struct lease_txn_reader body = lease_txn_reader_of(txn);
    lease_txn_body_begin(w, body.conditions, body.then, body.otherwise);
    for (uint32_t i = 0; i < body.conditions; i++) {
        struct lease_condition condition;
        lease_next_condition(&body, &condition);
        condition.content.size = 0;
        lease_condition_encode(&condition, w);
    }
    for (uint32_t i = 0; i < body.then + body.otherwise; i++) {
        struct lease_command operation;
        lease_next_operation(&body, &operation);
        operation.content.size = 0;
        lease_operation_encode(&operation, w);
    }
}

/* ------------------------------------------------------------------ joining */

/* The reason why a transaction fails.  If several of its conditions or operations fail, this is the
 * one with the lowest index found so far. */
struct refusal {
    /* The result code of the failed condition or operation; LEASE_OK if none has failed so far. */
    enum lease_rc rc;
    uint32_t index;
};

static void note_refusal(struct refusal *first, enum lease_rc rc, uint32_t index)
{
    if (first->rc == LEASE_OK || index < first->index) {
        *first = (struct refusal){.rc = rc, .index = index};
    }
}

/* Records that the cell `voter` has refused a condition or operation.  The cell saw only its own
 * conditions and operations, so the index that it reports is translated to an index in the whole
 * transaction.  If no such index exists, records LEASE_PAUSED instead. */
static void note_refusal_of(struct refusal *first, const struct twophase_layout *layout,
                            uint32_t voter, enum lease_rc rc, struct bytes results)
{
    const struct lease_txn_result head = lease_txn_result(results);
    uint32_t index = 0;
    for (uint32_t i = 0; i < elements_count(layout) && outcome_is_storable((uint8_t)rc); i++) {
        if (is_in_share(layout, i, voter, head.refused) && index++ == head.index) {
            note_refusal(first, rc, i);
            return;
        }
    }
    *first = (struct refusal){.rc = LEASE_PAUSED};
}

static uint32_t voters_count(const struct twophase_layout *layout)
{
    uint32_t last = 0;
    for (uint32_t i = 0; i < elements_count(layout); i++) {
        last = layout->voter[i] > last ? layout->voter[i] : last;
        last = layout->guard_voter[i] > last ? layout->guard_voter[i] : last;
    }
    return last + 1;
}

/* Collects the false conditions from the cells' votes.  Sets `ret_unmet` for each false condition.
 * Also sets it for an operation that requires a lock in another cell, if that lock isn't held.
 * Returns true if all of the transaction's conditions hold. */
static bool find_unmet(const struct twophase_layout *layout, const struct twophase_vote *votes,
                       bool ret_unmet[LEASE_TXN_MAX])
{
    uint32_t next[GROUP_CELLS_MAX] = {0};
    bool succeeded = true;
    for (uint32_t i = 0; i < elements_count(layout); i++) {
        const uint32_t voter = layout->guard_voter[i];
        if (i < layout->conditions || has_foreign_guard(layout, i)) {
            const uint32_t bit = next[voter]++;
            ret_unmet[i] = (votes[voter].unmet[bit / 8] >> bit % 8 & 1) != 0;
            succeeded = succeeded && !(i < layout->conditions && ret_unmet[i]);
        }
    }
    return succeeded;
}

static const struct twophase_branch *branch_of(const struct twophase_vote *vote, bool succeeded)
{
    return succeeded ? &vote->then : &vote->otherwise;
}

/* Returns whether node metadata from another cell's vote is valid in the client protocol.  The
 * metadata is stored with the request's outcome, so an invalid value would reach the client on
 * every retry. */
static bool fits_protocol(const struct lease_stat *stat)
{
    const uint64_t numbers = stat->instance | stat->content_generation | stat->lock_generation |
                             stat->acl_generation | stat->revision | stat->modified_wall_ms |
                             stat->size | stat->children | stat->lock_token;
    return stat->instance == 0 || (numbers < LEASE_NUMBER_MAX &&
                                   (stat->kind == LEASE_FILE || stat->kind == LEASE_DIRECTORY));
}

/* Merges the cells' results for the branch that is executed (`then` if `succeeded`, otherwise
 * `else`) into `w`, in the order of the transaction's operations.  Returns a refusal if the results
 * are malformed or too large. */
static struct refusal merge(const struct twophase_layout *layout,
                            const struct twophase_vote *votes, bool succeeded, struct writer *w)
{
    struct lease_txn_result results[GROUP_CELLS_MAX] = {{0}};
    for (uint32_t voter = 0; voter < voters_count(layout); voter++) {
        results[voter] = lease_txn_result(branch_of(&votes[voter], succeeded)->results);
    }
    const uint32_t first =
        first_of(layout, succeeded ? LEASE_SECTION_THEN : LEASE_SECTION_ELSE);
    const uint32_t count = succeeded ? layout->then : layout->otherwise;
    size_t read_bytes = 0;
    txn_write_head(w, succeeded, LEASE_SECTION_NONE, /* index= */ 0, count);
    for (uint32_t i = first; i < first + count; i++) {
        struct lease_op_result result;
        lease_next_result(&results[layout->voter[i]], &result);
        read_bytes += result.content.size;
        if (results[layout->voter[i]].reader.failed || !fits_protocol(&result.stat)) {
            return (struct refusal){.rc = LEASE_PAUSED};
        }
        if (read_bytes > LEASE_TXN_READS_MAX) {
            return (struct refusal){.rc = LEASE_TOO_LARGE, .index = i};
        }
        txn_write_result(w, &result);
    }
    return (struct refusal){.rc = LEASE_OK};
}

/* Returns the first operation that fails in the branch to be executed (`then` if `succeeded`,
 * otherwise `else`).  An operation may fail both because a lock that it requires isn't held and for
 * another reason.  The error is then LEASE_NOT_HELD, as in a single-cell transaction. */
static struct refusal check_list(const struct twophase_layout *layout,
                                 const struct twophase_vote *votes, bool succeeded,
                                 const bool unmet[LEASE_TXN_MAX])
{
    struct refusal first = {.rc = LEASE_OK};
    for (uint32_t i = layout->conditions; i < elements_count(layout); i++) {
        if (unmet[i] && (section_of(layout, i) == LEASE_SECTION_THEN) == succeeded) {
            note_refusal(&first, LEASE_NOT_HELD, i);
        }
    }
    for (uint32_t voter = 0; voter < voters_count(layout); voter++) {
        const struct twophase_branch *branch = branch_of(&votes[voter], succeeded);
        if (branch->rc != LEASE_OK) {
            note_refusal_of(&first, layout, voter, branch->rc, branch->results);
        }
    }
    return first;
}

enum lease_rc twophase_join(const struct twophase_layout *layout,
                            const struct twophase_vote *votes, struct writer *w)
{
    const struct writer empty = *w;
    struct refusal first = {.rc = LEASE_OK};
    for (uint32_t voter = 0; voter < voters_count(layout); voter++) {
        if (votes[voter].rc != LEASE_OK) {
            note_refusal_of(&first, layout, voter, votes[voter].rc,
                            votes[voter].refusal.results);
        }
    }
    /* If a cell has denied access, the conditions aren't evaluated: a client that lacks a right
     * must not learn whether they hold. */
    bool unmet[LEASE_TXN_MAX] = {false};
    const bool succeeded = first.rc == LEASE_OK && find_unmet(layout, votes, unmet);
    first = first.rc == LEASE_OK ? check_list(layout, votes, succeeded, unmet) : first;
    first = first.rc == LEASE_OK ? merge(layout, votes, succeeded, w) : first;
    if (first.rc != LEASE_OK) {
        const enum lease_section section = section_of(layout, first.index);
        *w = empty;
        txn_write_head(w, succeeded, section, first.index - first_of(layout, section), 0);
    }
    return first.rc;
}
