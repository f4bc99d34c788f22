/* SPDX-License-Identifier: Apache-2.0
 *
 * Starts a replica from a real store, as the daemon does (lockd/boot/boot.c), and checks that the
 * store has all that was reported as durable.
 */
#include "tests/sim/disk/disk_store.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "paxos/codec.h"
#include "tests/sim/cell/replica.h"
#include "tests/sim/checks/audit.h"
#include "tests/sim/disk/disk_internal.h"

enum {
    MS = 1000,
    POWER_CUT_PERCENT = 15, /* Starts with a power cut before them. */
    DIES_PERCENT = 8,       /* Starts with a power cut at one of the first ... */
    START_CALLS = 40,       /* ... so many calls to the drive. */
    DETAIL_BYTES = 512,
};

/* ------------------------------------------------------------------- reading */

static bool copy_entry(void *context, const struct paxos_entry *entry)
{
    platter_put_entry(context, entry);
    return true;
}

static bool copy_row(void *context, const struct lease_row *row)
{
    platter_put_row(context, row);
    return true;
}

/* Reads all that the daemon reads when it starts.  `ret_repairable`: only the state or the
 * chosen part of the log is damaged. */
static enum store_rc read_store(struct disk_store *s, struct disk *found, bool *ret_repairable)
{
    struct store_boot *boot = sim_allocate(sizeof *boot);
    enum store_rc rc = store_boot(s->store, boot);
    *ret_repairable = false;
    if (rc == STORE_OK) {
        found->identity = boot->identity.identity;
        found->incarnation = boot->incarnation;
        found->hard = boot->hard;
        found->peers = boot->peers;
        found->chosen_mark = boot->chosen_mark;
        found->applied_slot = boot->applied_slot;
        found->applied_position = boot->applied_position;
        found->digest = boot->digest;
        found->applied_members = boot->applied_members;
        found->log_base = boot->applied_slot + 1;
        rc = boot->hard.stateless ? STORE_OK : store_visit_rows(s->store, copy_row, found);
    }
    if (rc == STORE_OK) {
        rc = store_visit_log(s->store, found->log_base, boot->chosen_mark, UINT32_MAX,
                             copy_entry, found);
    }
    *ret_repairable = rc == STORE_DAMAGED && boot->identity.identity != 0;
    if (rc == STORE_OK) {
        rc = store_visit_log(s->store, boot->chosen_mark + 1, UINT64_MAX >> 1, UINT32_MAX,
                             copy_entry, found);
    }
    free(boot);
    return rc;
}

/* ------------------------------------------------------------------ comparing */

static bool same_hard(const struct paxos_hard *a, const struct paxos_hard *b)
{
    uint8_t room[2][PAXOS_HARD_MAX];
    struct writer first = writer_over(room[0], sizeof room[0]);
    struct writer second = writer_over(room[1], sizeof room[1]);
    paxos_hard_encode(a, &first);
    paxos_hard_encode(b, &second);
    return first.size == second.size && memcmp(room[0], room[1], first.size) == 0;
}

static bool same_peers(const struct paxos_peers *a, const struct paxos_peers *b)
{
    uint8_t room[2][PAXOS_PEERS_MAX];
    struct writer first = writer_over(room[0], sizeof room[0]);
    struct writer second = writer_over(room[1], sizeof room[1]);
    paxos_peers_encode(a, &first);
    paxos_peers_encode(b, &second);
    return first.size == second.size && memcmp(room[0], room[1], first.size) == 0;
}

/* A stateless replica doesn't use its rows. */
static bool same_rows(const struct disk *a, const struct disk *b)
{
    if (a->hard.stateless) {
        return true;
    }
    bool same = a->rows_count == b->rows_count;
    for (uint32_t i = 0; same && i < a->rows_count; i++) {
        same = bytes_equal(a->rows[i].key, b->rows[i].key) &&
               bytes_equal(a->rows[i].value, b->rows[i].value);
    }
    return same;
}

static bool same_entry(const struct paxos_entry *a, const struct paxos_entry *b)
{
    if (a == NULL || b == NULL) {
        return a == b;
    }
    return paxos_ballot_compare(a->ballot, b->ballot) == 0 &&
           a->value.checksum == b->value.checksum && bytes_equal(a->value.data, b->value.data);
}

static uint64_t mark_of(const struct disk *d)
{
    return d->chosen_mark > d->applied_slot ? d->chosen_mark : d->applied_slot;
}

/* Names the first part that differs, or returns NULL. */
static const char *difference(const struct disk *expected, const struct disk *found)
{
    if (expected->identity != found->identity) {
        return "the identity";
    }
    if (!same_hard(&expected->hard, &found->hard)) {
        return "the hard state";
    }
    /* If only this row is damaged, the replica starts without it. */
    const bool damaged = expected->store->struck && found->peers.count == 0;
    if (!damaged && !same_peers(&expected->peers, &found->peers)) {
        return "what peers had reported";
    }
    if (mark_of(expected) != mark_of(found)) {
        return "the chosen mark";
    }
    if (expected->applied_slot != found->applied_slot ||
        expected->applied_position != found->applied_position ||
        expected->digest != found->digest) {
        return "the applied position";
    }
    if (!same_rows(expected, found)) {
        return "the tables";
    }
    const paxos_slot last = disk_log_last(expected) > disk_log_last(found)
                                ? disk_log_last(expected)
                                : disk_log_last(found);
    const paxos_slot first = expected->applied_slot < expected->log_base
                                 ? expected->log_base
                                 : expected->applied_slot + 1;
    /* A stateless replica replays nothing, so a damaged chosen slot only ends the reading. */
    const bool may_lack_chosen =
        expected->hard.stateless && (expected->store->struck || expected->store->latent);
    for (paxos_slot slot = first; slot <= last; slot++) {
        const struct paxos_entry *entry = disk_log_at(found, slot);
        if (entry == NULL && may_lack_chosen && slot <= mark_of(expected)) {
            continue;
        }
        if (!same_entry(disk_log_at(expected, slot), entry)) {
            return "the log";
        }
    }
    return NULL;
}

/* A repair keeps the chosen slots that are intact.  audit_marked() checks their values. */
static void take_repaired_log(struct world *w, struct disk *d, const struct disk *found)
{
    platter_trim(d, disk_log_last(d));
    d->log_base = found->log_base;
    for (paxos_slot slot = found->log_base; slot <= disk_log_last(found); slot++) {
        if (disk_log_at(found, slot) != NULL) {
            platter_put_entry(d, disk_log_at(found, slot));
        }
    }
    audit_marked(w, d);
}

/* The store must have all that was reported as durable, with or without the transaction that
 * was interrupted.  A repaired store may lack only the state and the chosen part of the log. */
static void compare(struct world *w, struct disk *d, const struct disk *found, bool repaired)
{
    struct disk_store *s = d->store;
    if (found->incarnation <= d->incarnation) {
        world_fail(w, "store", "replica %u reuses incarnation %" PRIu64, d->index + 1,
                   found->incarnation);
    }
    if (repaired) {
        platter_drop_state(d);
    }
    const char *what = difference(d, found);
    const bool with_interrupted = what != NULL && s->interrupted != NULL;
    if (with_interrupted) {
        disk_commit(w, d, s->interrupted, UINT32_MAX);
        if (repaired) {
            platter_drop_state(d);
        }
        what = difference(d, found);
    }
    if (what != NULL) {
        world_fail(w, "store",
                   "%s in replica %u's store differs from what was reported as durable%s%s; "
                   "expected applied slot %" PRIu64 " and chosen mark %" PRIu64
                   ", found %" PRIu64 " and %" PRIu64,
                   what, d->index + 1,
                   with_interrupted ? ", with or without the interrupted transaction" : "",
                   repaired ? ", after a repair" : "", d->applied_slot, mark_of(d),
                   found->applied_slot, mark_of(found));
    }
    if (repaired) {
        take_repaired_log(w, d, found);
    }
    d->incarnation = found->incarnation;
    d->peers = found->peers;
}

/* -------------------------------------------------------------------- start */

/* The start has failed.  After a power cut or an injected fault the replica tries again.  If
 * the store is damaged, or the replica has written that it ended, it never starts again. */
static void handle_failed_start(struct world *w, struct disk *d, enum store_rc rc,
                                const char *detail)
{
    struct disk_store *s = d->store;
    struct replica *r = w->replicas[d->index];
    if (w->tracing) {
        world_trace(w, d->index + 1U, "refused", "%s: %s", store_rc_text(rc), detail);
    }
    const bool injected = drive_hit(s->drive);
    store_close(s->store);
    s->store = NULL;
    if (!injected && !s->struck && rc != STORE_ENDED) {
        world_fail(w, "store", "replica %u can't start: %s", d->index + 1, detail);
    }
    if (!injected) { /* The store may have lost votes or promises. */
        replica_retire(w, r);
        return;
    }
    disk_store_cut_power(s, DISK_CHANCE);
    replica_boot_later(w, r, rng_between(&s->rng, 1 * MS, 500 * MS));
}

/* Opens the store and reads it.  If only the state is damaged, repairs the store, which drops
 * the state. */
static enum store_rc open_or_repair(struct disk_store *s, struct disk *found,
                                    bool *ret_repaired, char detail[DETAIL_BYTES])
{
    bool repairable;
    enum store_rc rc = store_open(s->folder, STORE_SERVE, &s->store, detail, DETAIL_BYTES);
    if (rc != STORE_OK) {
        return rc;
    }
    *ret_repaired = *detail != '\0';
    rc = read_store(s, found, &repairable);
    if (rc != STORE_OK && repairable) {
        char what[DETAIL_BYTES];
        snprintf(what, sizeof what, "%s", store_error(s->store));
        rc = store_repair(s->folder, &s->store, what, detail, DETAIL_BYTES);
        if (rc != STORE_OK) {
            return rc;
        }
        *ret_repaired = true;
        const uint32_t index = found->index;
        platter_free(found);
        *found = (struct disk){.index = index};
        rc = read_store(s, found, &repairable);
    }
    if (rc != STORE_OK) {
        snprintf(detail, DETAIL_BYTES, "%s", store_error(s->store));
    }
    return rc;
}

bool disk_store_boot(struct world *w, struct disk *d)
{
    struct disk_store *s = d->store;
    if (!w->healed && chance_percent(&s->rng, POWER_CUT_PERCENT)) {
        disk_store_cut_power(s, d->fate);
    }
    if (!w->healed && chance_percent(&s->rng, DIES_PERCENT)) {
        drive_begin(s->drive, DRIVE_DIES, 1 + (long)rng_below(&s->rng, START_CALLS));
    }
    struct disk found = {.index = d->index};
    char detail[DETAIL_BYTES] = "";
    bool repaired = false;
    const enum store_rc rc = open_or_repair(s, &found, &repaired, detail);
    if (rc == STORE_OK) {
        drive_begin(s->drive, DRIVE_GOOD, 0);
        if (repaired && w->tracing) {
            world_trace(w, d->index + 1U, "mended", "%s", detail);
        }
        if (repaired && !s->struck && !s->latent) {
            world_fail(w, "store", "replica %u repairs a store that wasn't damaged: %s",
                       d->index + 1, detail);
        }
        compare(w, d, &found, repaired);
        platter_free_parts(d);
        disk_free_jobs(s->interrupted);
        s->interrupted = NULL;
        s->latent = (s->struck || s->latent) && !repaired;
        s->failed = s->low_space = s->struck = false;
        s->write_calls = 0;
        s->idle_since_us = s->part_read_us = w->now_us;
    } else {
        handle_failed_start(w, d, rc, detail);
    }
    platter_free(&found);
    return rc == STORE_OK;
}
