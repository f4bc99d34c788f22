/* SPDX-License-Identifier: Apache-2.0
 *
 * salvage.c -- `lockd recover --salvage`: reads what is left of a damaged store, and lists
 * what is lost.
 *
 * The state comes from the tables if they match their digest, else from the log if that still
 * begins with slot 1, else from the intact rows, which lease/loader/salvage.h makes valid again.
 */
#include "lockd/boot/internal.h"

#include "lease/command.h"
#include "lease/loader/salvage.h"
#include "lease/znode/znode.h"

#include <inttypes.h>

enum { TEXT_MAX = 4096 };

struct salvaging {
    struct lease_state *state;
    struct lease_salvage *salvage; /* NULL: the tables are intact. */
    FILE *out;
    uint64_t rows; /* That are intact. */
    uint64_t chosen_mark;
    bool log_damaged;
    uint64_t left_out; /* The first slot that isn't applied; 0: none. */
    uint64_t wall_ms;  /* Of the newest applied entry. */
};

static void print_damage(void *context, const char *what)
{
    fprintf(context, "Damaged: %s\n", what);
}

static void print_loss(void *context, enum lease_loss loss, struct bytes path)
{
    static const struct {
        const char *before, *after; /* The path; `after` NULL: there is none. */
    } texts[] = {
        [LEASE_LOST_FILE] = {"Lost: ", ""},
        [LEASE_LOST_DIRECTORY] = {"Lost: the directory ",
                                  "; a new one has what was readable in it"},
        [LEASE_LOST_TIMER] = {"Lost: the time to live of ", "; the file doesn't expire"},
        [LEASE_LOST_QUOTA] = {"Lost: the quota of ", ""},
        [LEASE_LOST_LIST] = {"Lost: the content of ",
                             "; it is empty, and only root may write it"},
        [LEASE_LOST_RIGHTS] = {"Closed: ",
                               "; only root has rights on it until `lockctl acl set`"},
        [LEASE_LOST_OWNER_QUOTA] = {"Lost: the quota of a principal", NULL},
        [LEASE_LOST_COUNTERS] =
            {"Lost: the cell's counters, which continue from the clock, and "
             "its settings (`lockctl settings`)",
             NULL},
        [LEASE_LOST_MOVES] = {"Lost: any directory that was moving to or from this cell", NULL},
        [LEASE_LOST_MAP] =
            {"Lost: the map of the group.  Without --group, this cell would serve every name",
             NULL},
        [LEASE_LOST_ZXID] = {"Lost: the last zxid; zxids continue above all that were used", NULL},
        [LEASE_LOST_ZNODE] = {"Lost: the znode ", ""},
        [LEASE_LOST_ZNODE_PARENT] = {"Lost: the znode ",
                                     "; a new one has its readable children, and only the super "
                                     "user has rights on it"},
        [LEASE_LOST_ZNODE_DATA] = {"Lost: the data of the znode ", "; it is null"},
        [LEASE_LOST_ZNODE_RIGHTS] = {"Closed: the znode ",
                                     "; only the super user has rights on it until `setAcl`"},
    };
    fputs(texts[loss].before, context);
    if (texts[loss].after != NULL) {
        const struct bytes shown = path.size > 0              ? path
                                   : loss == LEASE_LOST_ZNODE ? ZK_TEXT("with an unreadable name")
                                                              : ZK_TEXT("/ls/local");
        fprintf(context, "%.*s%s", (int)shown.size, (const char *)shown.data,
                texts[loss].after);
    }
    fputc('\n', context);
}

/* ------------------------------------------------------------------- tables */

static bool load_intact(void *context, const struct lease_row *row)
{
    return lease_row_load(context, row);
}

static bool scan_row(void *context, const struct lease_row *row)
{
    struct salvaging *s = context;
    s->rows++;
    lease_salvage_scan(s->salvage, row);
    return true;
}

static void scan_fragment(void *context, const struct lease_row *row)
{
    lease_salvage_fragment(context, row);
}

static bool load_row(void *context, const struct lease_row *row)
{
    lease_salvage_load(context, row);
    return true;
}

static struct lease_state *new_state(void)
{
    const struct lease_limits limits = LEASE_LIMITS_DEFAULT;
    return lease_new(&boot_allocator, &limits);
}

static void print_unidentified(FILE *out, uint64_t count, bool has_znodes)
{
    if (count == UINT64_MAX) {
        fprintf(out,
                "Lost: the number and the digest of the rows, so other losses may not show");
    } else if (count > 0) {
        fprintf(out, "Lost: %" PRIu64 " more row%s without a known name", count,
                count == 1 ? "" : "s");
    }
    if (count > 0) {
        fprintf(out,
                ": files, %scredentials, times to live, quotas, or only sessions and history\n",
                has_znodes ? "znodes, " : "");
    }
}

static bool load_intact_tables(struct lease_state *state, struct store *store,
                               const struct store_boot *boot)
{
    return (boot->lacks & STORE_BOOT_APPLIED) == 0 &&
           store_visit_rows(store, load_intact, state) == STORE_OK &&
           lease_loaded(state, boot->applied_slot, boot->applied_position, boot->digest);
}

static void load_rows(struct salvaging *s, struct store *store, lease_loss_report *report)
{
    s->salvage = lease_salvage_new(s->state, report, s->out);
    (void)store_visit_rows(store, scan_row, s);
    store_visit_fragments(store, scan_fragment, s->salvage);
    (void)store_visit_rows(store, load_row, s->salvage);
}

static bool apply_next(void *context, const struct paxos_entry *entry)
{
    const struct lease_entry applied = boot_entry_of(entry);
    return entry->slot == lease_position(context).slot + 1 &&
           lease_apply_entry(context, &applied, /* applied= */ NULL, /* context= */ NULL);
}

/* Does the log yield what the tables had?  Without their digest, all of it must be intact. */
static bool rebuild_tables(struct lease_state *state, struct store *store,
                           const struct store_boot *boot)
{
    const bool has_digest = (boot->lacks & STORE_BOOT_APPLIED) == 0;
    const uint64_t last = has_digest ? boot->applied_slot : UINT64_MAX;
    const bool intact =
        store_visit_log(store, 1, last, UINT32_MAX, apply_next, state) == STORE_OK;
    const uint64_t slot = lease_position(state).slot;
    return has_digest
               ? slot == last && lease_digest(state) == boot->digest
               : intact && slot > 0 && slot == boot->log_last && slot >= boot->chosen_mark;
}

static void print_rebuilt(void *context, enum lease_loss loss, struct bytes path)
{
    if ((loss == LEASE_LOST_FILE || loss == LEASE_LOST_DIRECTORY) && path.size > 0) {
        fprintf(context, "Rebuilt from the log: %.*s\n", (int)path.size,
                (const char *)path.data);
    } else if (loss >= LEASE_LOST_ZNODE && path.size > 0) {
        fprintf(context, "Rebuilt from the log: the znode %.*s\n", (int)path.size,
                (const char *)path.data);
    }
}

/* Salvages the rows only to learn which nodes the tables lack. */
static void list_rebuilt(struct store *store, FILE *out)
{
    struct salvaging s = {.state = new_state(), .out = out};
    load_rows(&s, store, print_rebuilt);
    (void)lease_salvage_loaded(s.salvage, /* slot= */ 1, /* position= */ 0, /* missing= */ 0);
    lease_salvage_end(s.salvage);
    lease_free(s.state);
    fprintf(out, "Nothing of the tables is lost, because the log has all their writes\n");
}

static void load_tables(struct salvaging *s, struct store *store, const struct store_boot *boot)
{
    s->state = new_state();
    if (load_intact_tables(s->state, store, boot)) {
        return;
    }
    lease_free(s->state);
    s->state = new_state();
    if (rebuild_tables(s->state, store, boot)) {
        list_rebuilt(store, s->out);
        return;
    }
    lease_free(s->state);
    s->state = new_state();
    load_rows(s, store, print_loss);
    const bool has_position = (boot->lacks & STORE_BOOT_APPLIED) == 0;
    uint64_t missing = UINT64_MAX;
    uint64_t slot = boot->log_last > boot->chosen_mark ? boot->log_last : boot->chosen_mark;
    if (has_position) {
        missing = boot->rows > s->rows ? boot->rows - s->rows : 0;
        slot = boot->applied_slot;
    }
    if (missing == 0) {
        fprintf(s->out,
                "Damaged: the tables don't match their digest; rows may be out of date\n");
    }
    if (!has_position) {
        fprintf(s->out, "Lost: the position of the tables in the log, and so the writes of the "
                        "last second if the replica crashed\n");
    }
    const uint64_t unidentified =
        lease_salvage_loaded(s->salvage, slot, boot->applied_position, missing);
    print_unidentified(s->out, unidentified, znode_counts(s->state).znodes > 0);
}

/* ---------------------------------------------------------------------- log */

/* The error is in the reply's head, or in the results of a multi, which then all are errors. */
static bool is_znode_error(struct bytes reply)
{
    struct reader r = reader_over(reply);
    (void)read_raw(&r, ZK_REPLY_HEAD - sizeof(int32_t));
    if (read_u32(&r) != ZK_OK) {
        return true;
    }
    return read_u32(&r) == (uint32_t)ZK_ERROR && read_u8(&r) == 0 && !r.failed;
}

/* The old cell may have executed a command that fails without the lost rows. */
static void check_result(void *context, const struct lease_at *at,
                         const struct lease_command *command, const struct lease_result *result)
{
    const struct salvaging *s = context;
    char text[TEXT_MAX];
    const bool refused = result->rc != LEASE_OK ||
                         (command->type == LEASE_CMD_ZNODE && command->target.session != 0 &&
                          is_znode_error(result->znode_reply));
    if (refused && (s->salvage != NULL || s->log_damaged)) {
        fprintf(s->out, "Refused, perhaps because of a loss: slot %" PRIu64 ", %s\n", at->slot,
                lease_command_describe(command, text, sizeof text));
    }
}

/* Skips the missing slots before `slot`.  False: the later ones must not be applied either. */
static bool skip_gap(struct salvaging *s, uint64_t slot)
{
    uint64_t next = lease_position(s->state).slot + 1;
    if (next == slot) {
        return true;
    }
    /* A hole among the votes isn't damage.  A lost entry may have restricted access to what a later
     * one writes. */
    if ((!s->log_damaged && next > s->chosen_mark) || lease_uses_acls(s->state) ||
        lease_hides_znodes(s->state)) {
        return false;
    }
    fprintf(s->out, "Lost: the writes in slots %" PRIu64 " to %" PRIu64 " of the log\n", next,
            slot - 1);
    for (; next < slot; next++) {
        lease_slot_done(s->state, next, /* commands= */ 0);
    }
    return true;
}

static void print_commands(const struct salvaging *s, const struct paxos_entry *entry)
{
    struct reader r = reader_over(entry->value.data);
    struct lease_command command;
    char text[TEXT_MAX];
    while (entry->value.kind == PAXOS_COMMANDS && read_left(&r) > 0 &&
           lease_command_decode(&r, &command)) {
        fprintf(s->out, "Lost: slot %" PRIu64 ", behind a gap in the log, %s\n", entry->slot,
                lease_command_describe(&command, text, sizeof text));
    }
}

static bool replay(void *context, const struct paxos_entry *entry)
{
    struct salvaging *s = context;
    if (s->left_out != 0 || !skip_gap(s, entry->slot)) {
        s->left_out = lease_position(s->state).slot + 1;
        print_commands(s, entry);
        return true;
    }
    const struct lease_entry applied = boot_entry_of(entry);
    if (!lease_apply_entry(s->state, &applied, check_result, s)) {
        fprintf(s->out, "Lost: the end of slot %" PRIu64 ", which is malformed\n", entry->slot);
        lease_slot_done(s->state, entry->slot, /* commands= */ 0);
    }
    s->wall_ms = applied.wall_ms > s->wall_ms ? applied.wall_ms : s->wall_ms;
    return true;
}

static bool skip_entry(void *context, const struct paxos_entry *entry)
{
    (void)context;
    (void)entry;
    return false;
}

struct lease_state *boot_salvage(struct store *store, const struct store_boot *boot, FILE *out,
                                 uint64_t *ret_wall_ms)
{
    struct salvaging s = {.out = out, .chosen_mark = boot->chosen_mark};
    (void)store_visit_damage(store, print_damage, out);
    load_tables(&s, store, boot);
    const uint64_t first = lease_position(s.state).slot + 1;
    s.log_damaged =
        store_visit_log(store, first, UINT64_MAX, UINT32_MAX, skip_entry, NULL) != STORE_OK;
    (void)store_visit_log(store, first, UINT64_MAX, UINT32_MAX, replay, &s);
    const uint64_t last = lease_position(s.state).slot;
    if (s.log_damaged || s.left_out != 0 || last < boot->chosen_mark) {
        fprintf(out, "Lost: any writes from slot %" PRIu64 " of the log on\n", last + 1);
    }
    if (s.salvage != NULL) {
        if (store_may_have_old_rows(store)) {
            lease_salvage_revoke_credentials(s.salvage);
        }
        lease_salvage_end(s.salvage);
    }
    lease_check(s.state);
    *ret_wall_ms = s.wall_ms;
    return s.state;
}
