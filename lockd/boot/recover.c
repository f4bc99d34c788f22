/* SPDX-License-Identifier: Apache-2.0
 *
 * recover.c -- makes a new cell from what is left of a lost one.
 *
 * Without a majority it is impossible to tell what the old cell has acknowledged, because the
 * lost replicas may have had more.  So the remaining state becomes the start of a *new* cell
 * with one member.  Its new id keeps all old members out, even one that returns years later and
 * would otherwise vote.  Numbers that clients still have from the old cell can't conflict with
 * those of the new one:
 *
 *     revisions, tokens, generations    continue from the Unix time in seconds x 2^21 + 2^46
 *     epochs                            continue from the Unix time in seconds, as a round
 *     sessions                          have all ended
 *     locks                             stay closed until the last old lease has run out
 *
 * docs/internals/recovery.md has the reasons.
 */
#include "lockd/boot/internal.h"

#include "lease/group/backup.h"
#include "lease/group/group.h"
#include "lease/znode/znode.h"
#include "lockd/core/access/first_admin.h"
#include "lockd/boot/owner.h"
#include "lockd/boot/rival.h"
#include "lockd/store/backup.h"
#include "paxos/base/min_max.h"

#include <dirent.h>
#include <errno.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { NEW_CELL_EPOCH_IDS = 0xffff }; /* The highest replica id that an epoch can contain. */

/* The most that first_revision() adds for the age of the data: about a year's rise of the line.
 * Data that seems older was probably written under a wrong clock. */
#define LEAD_KEPT_MAX (UINT64_C(1) << 46)

/* A cell's speed, at most.  The line rises faster, because moves skip revisions too. */
enum { CHANGES_PER_MS_MAX = 256 };

/* ------------------------------------------------------------------ the state */

struct recovery {
    const struct config *config;
    struct lease_state *state;
    uint64_t next; /* The next slot to replay. */
    /* Unix time of the newest replayed entry; without one, of the last write to the store.  For
     * a backup, the time when it was made. */
    uint64_t wall_ms;
    uint32_t level; /* A backup's format level; 0: unknown. */
    struct descent descent; /* Without the new cell. */
    bool failed;
    struct boot_options options;
    FILE *losses;
};

static bool load_row(void *context, const struct lease_row *row)
{
    struct recovery *recovery = context;
    return lease_row_load(recovery->state, row);
}

struct lease_entry boot_entry_of(const struct paxos_entry *entry)
{
    const struct paxos_value *value = &entry->value;
    return (struct lease_entry){.slot = entry->slot,
                                .epoch = value->epoch,
                                .wall_ms = value->wall_ms,
                                .self_made = paxos_is_masters_own(value->kind),
                                .commands = value->data};
}

/* Applies an entry as every replica does, but without clients to answer. */
static bool replay(void *context, const struct paxos_entry *entry)
{
    struct recovery *recovery = context;
    const struct paxos_value *value = &entry->value;
    if (entry->slot != recovery->next) {
        return false; /* Entries after a gap can't be applied. */
    }
    const struct lease_entry applied = boot_entry_of(entry);
    if (!lease_apply_entry(recovery->state, &applied, /* applied= */ NULL,
                           /* context= */ NULL)) {
        recovery->failed = true;
        return false;
    }
    recovery->wall_ms = value->wall_ms > recovery->wall_ms ? value->wall_ms : recovery->wall_ms;
    recovery->next++;
    return true;
}

static bool refuse(char ret_error[BOOT_ERROR_MAX], const struct recovery *recovery,
                   const char *why)
{
    snprintf(ret_error, BOOT_ERROR_MAX, "%s: %s", recovery->config->data_dir, why);
    return false;
}

bool boot_has_earlier_stores(const struct config *config)
{
    DIR *folder = opendir(config->data_dir);
    if (folder == NULL) {
        return false;
    }
    bool found = false;
    for (const struct dirent *entry; !found && (entry = readdir(folder)) != NULL;) {
        found = fnmatch("store.db.before.[1-9]*", entry->d_name, /* flags= */ 0) == 0;
    }
    closedir(folder);
    return found;
}

bool boot_has_file(const struct config *config, const char *name)
{
    char path[CONFIG_PATH_MAX + 32];
    snprintf(path, sizeof path, "%s/%s", config->data_dir, name);
    return access(path, F_OK) == 0;
}

bool boot_read_ancestors(const struct config *config, uint64_t cell, struct ancestors *ret_file,
                         char ret_error[BOOT_ERROR_MAX])
{
    if (ancestors_read(config->data_dir, cell, ret_file)) {
        return true;
    }
    snprintf(ret_error, BOOT_ERROR_MAX,
             "%s/ancestors %s%s.  It lists the cells that earlier recoveries or restores have "
             "replaced, and keeps their replicas from granting the same locks.  If you can't "
             "repair it, make sure that those replicas never start again, and then delete this "
             "file",
             config->data_dir, errno == EBADMSG ? "is damaged" : "can't be read: ",
             errno == EBADMSG ? "" : strerror(errno));
    return false;
}

bool boot_check_not_rescued(const struct config *config, char ret_error[BOOT_ERROR_MAX])
{
    if (boot_has_file(config, "store.db") || !boot_has_file(config, "store.db.rescued")) {
        return true;
    }
    snprintf(ret_error, BOOT_ERROR_MAX,
             "%s: store.db was deleted while the replica ran, and the replica saved it as "
             "store.db.rescued.  Rename that to store.db, leave the other files in place, run "
             "`lockd adopt --config FILE`, and start the replica.  To do without its data, move "
             "store.db.rescued out of the folder instead",
             config->data_dir);
    return false;
}

/* Adds where the data may still be to the reason why this store can't be recovered.
 * `has_rows`: it has a state, although a damaged one. */
static bool suggest_other_data(const struct config *config, bool has_rows,
                               char ret_error[BOOT_ERROR_MAX])
{
    char before[CONFIG_PATH_MAX + 32];
    size_t size = strlen(ret_error);
    snprintf(before, sizeof before, "%s/store.db.before", config->data_dir);
    snprintf(ret_error + size, BOOT_ERROR_MAX - size,
             "\nUse the store of another replica, or a backup: move the files out of data_dir, and "
             "run `lockd restore BACKUP --config FILE`.");
    size = strlen(ret_error);
    if (boot_has_file(config, "store.db.rescued")) {
        snprintf(ret_error + size, BOOT_ERROR_MAX - size,
                 "  store.db.rescued in data_dir may have the data too; see lockd(8).");
        size = strlen(ret_error);
    }
    if (has_rows) {
        snprintf(ret_error + size, BOOT_ERROR_MAX - size,
                 "  If you have neither, `lockd recover --salvage --force --config FILE` makes "
                 "a cell of what can still be read, and lists what is lost.  `lockdump --copy %s "
                 "OUT` only saves it.",
                 config->data_dir);
        size = strlen(ret_error);
    }
    if (access(before, F_OK) == 0) {
        /* A repair leaves the new store without a state until others send theirs. */
        snprintf(
            ret_error + size, BOOT_ERROR_MAX - size,
            "\n%s is this replica's store from before its last repair or recovery, and may "
            "have the data.  Copy it into an empty folder, as store.db, and "
            "store.db.before-wal "
            "as store.db-wal if that exists.  Then try `lockd "
            "recover` with that folder as \"data_dir\", or `lockdump --copy`.",
            before);
    }
    if (boot_has_earlier_stores(config)) {
        size = strlen(ret_error);
        snprintf(ret_error + size, BOOT_ERROR_MAX - size,
                 "\nEach store.db.before.N in data_dir is an even earlier store.");
    }
    return false;
}

/* --------------------------------------------------------------- the new cell */

static void visit_rows(void *source, void (*visit)(void *context, const struct lease_row *row),
                       void *context)
{
    lease_rows_all(source, visit, context);
}

/* If the lost cell's clock was ahead of this one, the data is older than it seems, by up to a
 * minute.  Returns how many changes that cell may have made in this time. */
static uint64_t hidden_changes(uint64_t written_ms, uint64_t wall_ms)
{
    const uint64_t ahead_ms = written_ms > wall_ms ? written_ms - wall_ms : 0;
    const uint64_t hidden_ms =
        GROUP_CLOCKS_DIFFER_MS_MAX - min_of(ahead_ms, GROUP_CLOCKS_DIFFER_MS_MAX);
    return hidden_ms * CHANGES_PER_MS_MAX;
}

/* A new cell starts at group_line(), because the lost cell may have joined a group after the backup
 * and been raised that far.  If the data's revision is already higher, it rises by as much as the
 * line has risen since, so that two restores of one backup start at different revisions. */
static uint64_t first_revision(const struct recovery *recovery, uint64_t wall_ms)
{
    const uint64_t revision = lease_position(recovery->state).revision;
    const uint64_t line = group_line(wall_ms), written_ms = recovery->wall_ms;
    const bool keeps_lead = revision >= line && written_ms != 0 && written_ms <= wall_ms;
    const uint64_t rise = keeps_lead ? min_of(line - group_line(written_ms), LEAD_KEPT_MAX) : 0;
    return max_of(line, revision + rise + hidden_changes(written_ms, wall_ms));
}

/* The zxid of an imported tree may be far ahead of the line, and keeps that lead.  It must not gain
 * more, because a later restore of an older backup couldn't know of that.  A backup has its date
 * from lockctl's clock, so it may be younger than it seems, but not older than its revision. */
static uint64_t first_zxid(const struct recovery *recovery, uint64_t wall_ms)
{
    const uint64_t zxid = (uint64_t)znode_counts(recovery->state).zxid;
    const uint64_t written_ms = recovery->wall_ms;
    const bool keeps_lead = written_ms != 0 && written_ms <= wall_ms;
    const uint64_t line = group_line(wall_ms);
    const uint64_t since = max_of(group_line(written_ms), lease_position(recovery->state).revision);
    const uint64_t rise = keeps_lead ? line - min_of(since, line) : 0;
    return zxid + min_of(rise, LEAD_KEPT_MAX) + hidden_changes(written_ms, wall_ms);
}

/* Turns the state into that of a new cell.  `round` is the highest known round of the old cell.
 * Returns a round above any that the old cell can have reached. */
static uint64_t start_new_cell(struct recovery *recovery, uint64_t round, uint64_t wall_ms,
                               struct boot_new_cell *ret_cell)
{
    const uint64_t seconds = wall_ms / 1000;
    const uint64_t known = lease_position(recovery->state).epoch >> 16;
    round = known > round ? known : round;
    round = seconds > round ? seconds : round;
    ret_cell->slot = lease_position(recovery->state).slot;
    ret_cell->wall_ms = recovery->wall_ms;
    ret_cell->revision = lease_position(recovery->state).revision;
    ret_cell->sessions = lease_counts(recovery->state).sessions;
    ret_cell->closed_ms = LEASE_SESSION_MS_MAX;
    znode_raise_zxid(recovery->state, first_zxid(recovery, wall_ms));
    lease_convert_to_new_cell(recovery->state, first_revision(recovery, wall_ms),
                              round << 16 | NEW_CELL_EPOCH_IDS, LEASE_SESSION_MS_MAX);
    ret_cell->first_revision = lease_position(recovery->state).revision;
    ret_cell->is_open = lease_has_no_acls(recovery->state);
    const struct group_map *map = lease_group_map(recovery->state);
    if (map != NULL) {
        memcpy(ret_cell->group, map->name.data, map->name.size);
        ret_cell->group[map->name.size] = '\0';
    }
    boot_take_credentials(recovery->state, recovery->options.revoke, wall_ms,
                          &ret_cell->credentials);
    return round;
}

/* Leaves this replica as the only member, under a new identity. */
static void keep_only_member(struct paxos_members *members, paxos_id replica, uint64_t identity)
{
    for (uint32_t i = 0; i < members->count; i++) {
        if (members->member[i].id == replica) {
            members->member[0] = members->member[i];
        }
    }
    members->member[0].identity = identity;
    members->member[0].learner = false;
    members->member[0].read_replica = false;
    members->number = 1;
    members->count = 1;
}

static bool make_store(const struct recovery *recovery, struct paxos_members *members,
                       uint64_t round, struct store *old, struct boot_new_cell *ret_cell,
                       char ret_error[BOOT_ERROR_MAX])
{
    struct store_identity identity = {.replica = recovery->config->replica};
    memcpy(identity.cell, recovery->config->cell, STORE_CELL_MAX);
    struct ancestors ancestors;
    if (!boot_read_ancestors(recovery->config, recovery->descent.parent, &ancestors, ret_error) ||
        !boot_random_number(&identity.identity, ret_error) ||
        !boot_random_number(&ret_cell->cell, ret_error)) {
        return false;
    }
    keep_only_member(members, identity.replica, identity.identity);
    ret_cell->id_max = members->id_max;
    const struct paxos_hard hard = {
        .round_max = round, .cell = ret_cell->cell, .members = *members};
    const struct lease_position position = lease_position(recovery->state);
    struct boot_guards guards = {.config = recovery->config, .descent = recovery->descent};
    guards.descent.cell = ret_cell->cell;
    const struct store_companion companion = boot_companion(&guards);
    const struct store_state state = {
        .rows = visit_rows,
        .source = recovery->state,
        .at = {.applied_slot = position.slot,
               .applied_position = position.position,
               .digest = lease_digest(recovery->state),
               .members = members},
        .companion = &companion,
    };
    char detail[BOOT_DETAIL_MAX] = "";
    const enum store_rc rc = store_init_state(recovery->config->data_dir, &identity, &hard,
                                              &state, old, detail, sizeof detail);
    if (rc != STORE_OK) {
        return boot_fail_store(ret_error, recovery->config, rc, detail);
    }
    /* Puts the prepared file in place.  If that fails, the start does it. */
    (void)ancestors_read(recovery->config->data_dir, ret_cell->cell, &ancestors);
    return true;
}

static bool check_clock(const struct recovery *recovery, uint64_t wall_ms,
                        char ret_error[BOOT_ERROR_MAX])
{
    return wall_ms + STORE_CLOCK_SLACK_MS >= recovery->wall_ms ||
           refuse(ret_error, recovery,
                  "this machine's clock is behind the recovered data, and the new cell's "
                  "revisions continue from the clock, so that none is issued twice; set the "
                  "clock first");
}

/* Keeps the cell from serving names that its group may have given to other cells.  `id` is the lost
 * cell's, or 0 if that is unknown. */
static bool apply_group(const struct recovery *recovery, uint64_t id,
                        char ret_error[BOOT_ERROR_MAX])
{
    const char *group = recovery->options.group;
    const struct group_map *map = lease_group_map(recovery->state);
    if (group == NULL || (map != NULL && group_is_word(map->name, group))) {
        return true;
    }
    if (strcmp(group, "local") == 0 || strcmp(group, ".") == 0 || strcmp(group, "..") == 0) {
        snprintf(ret_error, BOOT_ERROR_MAX,
                 "--group: no group can have this name; give the one that `lockctl group show` "
                 "prints at another cell");
        return false;
    }
    if (map != NULL && map->epoch > 1) { /* The first map may come from a mistyped --group. */
        snprintf(ret_error, BOOT_ERROR_MAX,
                 "--group: the data is from the group %.*s; correct the name, or omit the option",
                 (int)map->name.size, (const char *)map->name.data);
        return false;
    }
    /* After a mistyped --group, keep the lost cell's id, because the group's map lists it. */
    id = map != NULL ? map->cells[0].id : id;
    const struct config *config = recovery->config;
    const struct config_listener *port = &config->listeners[0];
    const char *address = port->advertise[0] != '\0' ? port->advertise : port->listen;
    const struct group_cell cell = {.name = bytes_of(config->cell, strlen(config->cell)),
                                    .id = max_of(id, 1),
                                    .endpoints = bytes_of(address, strlen(address))};
    return lease_group_assume(recovery->state, bytes_of(group, strlen(group)), &cell,
                              recovery->wall_ms) ||
           refuse(ret_error, recovery,
                  "the data has a node named " GROUP_FILE ", which a group needs for its map; omit "
                  "--group, keep clients away, start the cell, delete the node, and run `lockctl "
                  "--endpoints SURVIVING-CELL group add --restored THIS-CELL`");
}

/* -------------------------------------------------------------------- recover */

static bool fail_reading(const struct recovery *recovery, enum store_rc rc, const char *detail,
                         char ret_error[BOOT_ERROR_MAX])
{
    (void)boot_fail_store(ret_error, recovery->config, rc, detail);
    return rc == STORE_DAMAGED
               ? suggest_other_data(recovery->config, /* has_rows= */ true, ret_error)
               : false;
}

static void print_damage(void *context, const char *what)
{
    fprintf(context, "Damaged: %s\n", what);
}

/* Reads the tables, the log and the votes above the chosen mark.  An acknowledged command may
 * exist here only as a vote. */
static bool load_intact(struct recovery *recovery, struct store *store,
                        const struct store_boot *boot, char ret_error[BOOT_ERROR_MAX])
{
    if (store_loss(store) == STORE_LOSS_MIDDLE) {
        refuse(ret_error, recovery, "store.db-wal is damaged");
        return suggest_other_data(recovery->config, /* has_rows= */ true, ret_error);
    }
    enum store_rc rc = store_visit_rows(store, load_row, recovery);
    if (rc != STORE_OK) {
        return fail_reading(recovery, rc, store_error(store), ret_error);
    }
    if (!lease_loaded(recovery->state, boot->applied_slot, boot->applied_position,
                      boot->digest)) {
        refuse(ret_error, recovery, "the tables and their digest contradict each other");
        return suggest_other_data(recovery->config, /* has_rows= */ true, ret_error);
    }
    recovery->next = boot->applied_slot + 1;
    rc = store_visit_log(store, recovery->next, UINT64_MAX, UINT32_MAX, replay, recovery);
    if (rc != STORE_OK) {
        return fail_reading(recovery, rc, store_error(store), ret_error);
    }
    if (recovery->failed || recovery->next <= boot->chosen_mark) {
        refuse(ret_error, recovery, "the log can't be replayed up to its chosen mark");
        return suggest_other_data(recovery->config, /* has_rows= */ true, ret_error);
    }
    (void)store_visit_damage(store, print_damage, recovery->losses);
    return true;
}

static bool refuse_stateless(const struct recovery *recovery, char ret_error[BOOT_ERROR_MAX])
{
    refuse(ret_error, recovery, "this store has no state");
    return suggest_other_data(recovery->config, /* has_rows= */ false, ret_error);
}

static bool load_store(struct recovery *recovery, struct store *store, struct store_boot *boot,
                       char ret_error[BOOT_ERROR_MAX])
{
    const enum store_rc rc = store_boot(store, boot);
    if (rc != STORE_OK && !recovery->options.salvage) {
        return fail_reading(recovery, rc, store_error(store), ret_error);
    }
    if ((boot->lacks & STORE_BOOT_IDENTITY) == 0 &&
        !boot_check_identity(recovery->config, boot, ret_error)) {
        return false;
    }
    /* All that a young cell has written may have been in the lost WAL. */
    const bool may_be_empty = recovery->options.salvage || store_loss(store) == STORE_LOSS_END;
    if (boot->hard.stateless || (boot->hard.cell == 0 && !may_be_empty)) {
        return refuse_stateless(recovery, ret_error);
    }
    if (recovery->options.salvage) {
        lease_free(recovery->state);
        recovery->state = boot_salvage(store, boot, recovery->losses, &recovery->wall_ms);
    } else if (!load_intact(recovery, store, boot, ret_error)) {
        return false;
    }
    if (lease_position(recovery->state).slot == 0 && !may_be_empty) {
        return refuse_stateless(recovery, ret_error);
    }
    if ((boot->lacks & STORE_BOOT_HARD) != 0) {
        boot->hard.members = (boot->lacks & STORE_BOOT_APPLIED) == 0
                                 ? boot->applied_members
                                 : (struct paxos_members){.count = 0};
    }
    if (boot->hard.members.number == 0) {
        boot->hard.members =
            boot_configured_members(recovery->config, /* identity= */ 0, /* join= */ false);
    }
    return true;
}

/* A young cell may have lost its first access lists together with its WAL. */
static void close_if_empty(struct recovery *recovery, uint64_t wall_ms, struct boot_new_cell *cell)
{
    const struct config *config = recovery->config;
    if (cell->is_empty && cell->is_open && config->first_admin[0] != '\0') {
        first_admin_apply(recovery->state, config->first_admin, config->operators, wall_ms);
        cell->is_open = false;
        cell->has_first_lists = true;
    }
}

/* The command has asked the addresses in "peers", but the store may know later members. */
static bool check_later_members(const struct recovery *recovery,
                                const struct paxos_members *members, char ret_error[BOOT_ERROR_MAX])
{
    const struct config *config = recovery->config;
    const paxos_id last = config->peers_count > 0 ? config->peers[config->peers_count - 1].id : 0;
    struct config later = *config;
    later.peers_count = 0;
    for (uint32_t i = 0; i < members->count && later.peers_count < CONFIG_PEERS_MAX; i++) {
        if (members->member[i].id > last) {
            struct config_peer *peer = &later.peers[later.peers_count++];
            peer->id = members->member[i].id;
            snprintf(peer->address, sizeof peer->address, "%s", members->member[i].address);
        }
    }
    const struct rival rival = rival_find(&later);
    if (rival.address != NULL) {
        snprintf(ret_error, BOOT_ERROR_MAX,
                 "the member at %s has a master, and a second cell would grant the same locks; "
                 "nothing was changed.  Start this replica instead",
                 rival.address);
    }
    return rival.address == NULL;
}

static bool recover(struct recovery *recovery, struct store *store, uint64_t written,
                    uint64_t wall_ms, struct boot_new_cell *ret_cell,
                    char ret_error[BOOT_ERROR_MAX])
{
    struct store_boot *boot = calloc(1, sizeof *boot);
    if (boot == NULL) {
        boot_allocator.exhausted(NULL);
    }
    bool good = load_store(recovery, store, boot, ret_error);
    recovery->wall_ms = recovery->wall_ms == 0 ? written : recovery->wall_ms;
    good = good && check_later_members(recovery, &boot->hard.members, ret_error);
    good = good && check_clock(recovery, wall_ms, ret_error);
    if (good && lease_position(recovery->state).slot == 0) {
        lease_slot_done(recovery->state, 1, /* commands= */ 0); /* Slot 0 has no rows. */
    }
    ret_cell->is_empty = good && lease_counts(recovery->state).nodes == 1;
    good = good && apply_group(recovery, boot->hard.cell, ret_error);
    if (good) {
        const struct paxos_hard *hard = &boot->hard;
        const uint64_t seen =
            hard->promised.round > hard->round_max ? hard->promised.round : hard->round_max;
        const uint64_t round = start_new_cell(recovery, seen, wall_ms, ret_cell);
        recovery->descent =
            (struct descent){.parent = hard->cell, .is_parent_unused = boot->incarnation == 0};
        ret_cell->slot_known = boot->chosen_mark > 0 ? boot->chosen_mark : ret_cell->slot;
        close_if_empty(recovery, wall_ms, ret_cell);
        good = make_store(recovery, &boot->hard.members, round, store, ret_cell, ret_error);
    }
    free(boot);
    return good;
}

bool boot_recover(const struct config *config, uint64_t wall_ms, struct boot_options options,
                  FILE *losses, struct boot_new_cell *ret_cell, char ret_error[BOOT_ERROR_MAX])
{
    if (!boot_check_not_rescued(config, ret_error)) {
        return false;
    }
    const uint64_t written_ms = store_files(config->data_dir).written_ms;
    struct store *store = NULL;
    char detail[BOOT_DETAIL_MAX] = "";
    const enum store_rc rc =
        store_open(config->data_dir, STORE_RECOVER, &store, detail, sizeof detail);
    if (rc != STORE_OK) {
        return fail_reading(&(struct recovery){.config = config}, rc, detail, ret_error);
    }
    const struct lease_limits limits = LEASE_LIMITS_DEFAULT;
    struct recovery recovery = {.config = config,
                                .state = lease_new(&boot_allocator, &limits),
                                .options = options,
                                .losses = losses};
    const bool good = recover(&recovery, store, written_ms, wall_ms, ret_cell, ret_error);
    lease_free(recovery.state);
    store_close(store);
    return good;
}

/* -------------------------------------------------------------------- restore */

static bool load_backup(struct recovery *recovery, const char *file,
                        struct boot_new_cell *ret_cell, char ret_error[BOOT_ERROR_MAX])
{
    struct store_backup backup;
    struct backup_input input;
    enum store_rc rc = backup_input_open(&input, file, ret_error, BOOT_ERROR_MAX);
    if (rc == STORE_OK) {
        rc = backup_input_read(&input, &backup, load_row, recovery, ret_error, BOOT_ERROR_MAX);
        ret_cell->group_backup = backup_input_group_id(&input);
    }
    backup_input_close(&input);
    if (rc != STORE_OK) {
        return false;
    }
    if (strcmp(backup.cell, recovery->config->cell) != 0) {
        snprintf(ret_error, BOOT_ERROR_MAX,
                 "%s: this is a backup of cell \"%s\", the configuration is for cell \"%s\"",
                 file, backup.cell, recovery->config->cell);
        return false;
    }
    if (!lease_loaded(recovery->state, backup.slot, backup.position, backup.digest)) {
        snprintf(ret_error, BOOT_ERROR_MAX,
                 "%s: the backup is damaged: its rows and their digest contradict each other",
                 file);
        return false;
    }
    if (ret_cell->group_backup != 0 && lease_group_map(recovery->state) != NULL) {
        lease_group_detach(recovery->state, ret_cell->group_backup, backup.made_ms);
    }
    recovery->wall_ms = backup.made_ms;
    recovery->level = backup.level;
    ret_cell->slot_known = backup.slot;
    recovery->descent.parent = strtoull(backup.cell_id, NULL, 16);
    return apply_group(recovery, recovery->descent.parent, ret_error);
}

bool boot_restore(const struct config *config, const char *file, uint64_t wall_ms,
                  struct boot_options options, struct boot_new_cell *ret_cell,
                  char ret_error[BOOT_ERROR_MAX])
{
    const struct lease_limits limits = LEASE_LIMITS_DEFAULT;
    struct recovery recovery = {
        .config = config, .state = lease_new(&boot_allocator, &limits), .options = options};
    bool good = load_backup(&recovery, file, ret_cell, ret_error) &&
                check_clock(&recovery, wall_ms, ret_error);
    /* Not earlier, because the backup may be readable only by the superuser. */
    good = good && owner_hand_over(config, ret_error);
    if (good) {
        struct paxos_members members =
            boot_configured_members(config, /* identity= */ 0, /* join= */ false);
        /* A lower level would apply older rules to the first commands. */
        members.level = (uint32_t)min_of(max_of(recovery.level, members.level), paxos_level);
        const uint64_t round = start_new_cell(&recovery, /* round= */ 0, wall_ms, ret_cell);
        good = make_store(&recovery, &members, round, /* old= */ NULL, ret_cell, ret_error);
    }
    lease_free(recovery.state);
    return good;
}
