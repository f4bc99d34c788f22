/* SPDX-License-Identifier: Apache-2.0
 *
 * message.c -- encodes and decodes the messages, votes and decisions of two-phase commit.
 *
 * The same bytes travel between cells and are stored in the log, so later versions must still be
 * able to read this format.
 */
#include "lease/twophase/message.h"

#include "lease/state/record.h"
#include "paxos/base/pure.h"

enum {
    TWOPHASE_FORMAT = 1,
    /* Upper bound for the size of an encoded message, vote or decision, not counting its strings
     * and lists. */
    FIXED_MAX = 160,
};

static void ticket_encode(struct group_ticket ticket, struct writer *w)
{
    write_u64(w, ticket.number);
    write_u64(w, ticket.secret);
}

static struct group_ticket ticket_decode(struct reader *r)
{
    struct group_ticket ticket = {.number = read_u64(r)};
    ticket.secret = read_u64(r);
    return ticket;
}

/* ----------------------------------------------------------------- messages */

size_t twophase_message_size(const struct twophase_message *message)
{
    return FIXED_MAX + message->principal.size + message->label.size + message->data.size;
}

void twophase_message_encode(const struct twophase_message *message, struct writer *w)
{
    const struct twophase_message *m = message;
    const uint64_t numbers[] = {
        m->from,        m->to,      m->id.coordinator, m->id.epoch,       m->id.number,
        m->reservation, m->session, m->secret_hash[0], m->secret_hash[1], m->rank.since_ms,
        m->rank.key};
    write_u8(w, TWOPHASE_FORMAT);
    write_u8(w, (uint8_t)m->step);
    write_u8(w, m->succeeded);
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        write_u64(w, numbers[i]);
    }
    ticket_encode(m->ticket, w);
    write_short(w, m->principal);
    write_short(w, m->label);
    write_bytes(w, m->data);
}

bool twophase_message_decode(struct bytes bytes, struct twophase_message *ret_message)
{
    struct twophase_message *m = ret_message;
    uint64_t *const numbers[] = {
        &m->from,        &m->to,      &m->id.coordinator, &m->id.epoch,       &m->id.number,
        &m->reservation, &m->session, &m->secret_hash[0], &m->secret_hash[1], &m->rank.since_ms,
        &m->rank.key};
    struct reader r = reader_over(bytes);
    const uint8_t format = read_u8(&r);
    const uint8_t step = read_u8(&r);
    const uint8_t succeeded = read_u8(&r);
    m->step = (enum twophase_step)step;
    m->succeeded = succeeded != 0;
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        *numbers[i] = read_u64(&r);
    }
    m->ticket = ticket_decode(&r);
    m->principal = read_short(&r);
    m->label = read_short(&r);
    m->data = read_bytes(&r);
    return read_done(&r) && format == TWOPHASE_FORMAT && step >= TWOPHASE_PREPARE &&
           step <= TWOPHASE_STEP_LAST && succeeded <= 1 && bytes.size <= TWOPHASE_MESSAGE_MAX &&
           m->principal.size <= LEASE_PRINCIPAL_MAX && m->label.size <= LEASE_LABEL_MAX;
}

const char *twophase_step_text(enum twophase_step step)
{
    static const char *const texts[TWOPHASE_STEP_LAST + 1] = {
        "",    "prepare", "vote", "commit", "abort",  "done",
        "ask", "ping",    "pong", "take",   "decide", "forget"};
    return texts[step];
}

/* -------------------------------------------------------------------- votes */

static void branch_encode(const struct twophase_branch *branch, struct writer *w)
{
    write_u8(w, (uint8_t)branch->rc);
    write_bytes(w, branch->results);
}

static bool branch_decode(struct reader *r, struct twophase_branch *ret_branch)
{
    const uint8_t rc = read_u8(r);
    ret_branch->rc = (enum lease_rc)rc;
    ret_branch->results = read_bytes(r);
    return rc <= LEASE_RC_LAST && ret_branch->results.size <= TWOPHASE_RESULTS_MAX;
}

size_t twophase_vote_size(const struct twophase_vote *vote)
{
    return FIXED_MAX + vote->top.size + vote->then.results.size + vote->otherwise.results.size;
}

void twophase_vote_encode(const struct twophase_vote *vote, struct writer *w)
{
    write_u8(w, (uint8_t)vote->rc);
    write_u8(w, vote->outcome);
    write_u8(w, vote->pause);
    write_short(w, vote->top);
    write_u64(w, vote->cell);
    ticket_encode(vote->ticket, w);
    write_raw(w, vote->unmet, sizeof vote->unmet);
    branch_encode(&vote->then, w);
    branch_encode(&vote->otherwise, w);
}

bool twophase_vote_decode(struct bytes bytes, struct twophase_vote *ret_vote)
{
    struct reader r = reader_over(bytes);
    const uint8_t rc = read_u8(&r);
    *ret_vote = (struct twophase_vote){.rc = (enum lease_rc)rc};
    ret_vote->outcome = read_u8(&r);
    ret_vote->pause = read_u8(&r);
    ret_vote->top = read_short(&r);
    ret_vote->cell = read_u64(&r);
    ret_vote->ticket = ticket_decode(&r);
    for (size_t i = 0; i < sizeof ret_vote->unmet; i++) {
        ret_vote->unmet[i] = read_u8(&r);
    }
    return branch_decode(&r, &ret_vote->then) && branch_decode(&r, &ret_vote->otherwise) &&
           read_done(&r) && rc <= LEASE_RC_LAST;
}

/* ---------------------------------------------------------------- decisions */

size_t twophase_decision_size(const struct twophase_decision *decision)
{
    return FIXED_MAX + decision->results.size +
           decision->count * sizeof *decision->participants;
}

void twophase_participants_encode(const struct twophase_participant *participants,
                                  uint32_t count, struct writer *w)
{
    write_u8(w, (uint8_t)count);
    for (uint32_t i = 0; i < count; i++) {
        write_u64(w, participants[i].cell);
        write_u64(w, participants[i].reservation);
    }
}

bool twophase_participants_decode(struct reader *r,
                                  struct twophase_participant ret_participants[GROUP_CELLS_MAX],
                                  uint32_t *ret_count)
{
    *ret_count = read_u8(r);
    for (uint32_t i = 0; i < *ret_count && i < GROUP_CELLS_MAX; i++) {
        ret_participants[i].cell = read_u64(r);
        ret_participants[i].reservation = read_u64(r);
    }
    return *ret_count < GROUP_CELLS_MAX;
}

void twophase_decision_encode(const struct twophase_decision *decision, struct writer *w)
{
    branch_encode(&(struct twophase_branch){.rc = decision->rc, .results = decision->results},
                  w);
    twophase_participants_encode(decision->participants, decision->count, w);
}

bool twophase_decision_decode(struct bytes bytes, struct twophase_decision *ret_decision)
{
    struct reader r = reader_over(bytes);
    struct twophase_branch outcome;
    const bool valid = branch_decode(&r, &outcome);
    ret_decision->rc = outcome.rc;
    ret_decision->results = outcome.results;
    return twophase_participants_decode(&r, ret_decision->participants, &ret_decision->count) &&
           valid && read_done(&r);
}
