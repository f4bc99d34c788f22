/* SPDX-License-Identifier: Apache-2.0
 *
 * commands.c -- see commands.h.
 */
#include "lockd/boot/commands.h"

#include "lockd/os/clock.h"
#include "lockd/boot/internal.h"
#include "lockd/boot/owner.h"
#include "lockd/boot/rival.h"

#include <stdio.h>
#include <time.h>

static bool fail(const char *error)
{
    fprintf(stderr, "lockd: %s\n", error);
    return false;
}

bool command_init(const struct config *config, const char *file, bool join)
{
    struct store_identity identity;
    char error[BOOT_ERROR_MAX];
    if (!owner_hand_over(config, error) || !boot_init(config, join, &identity, error)) {
        return fail(error);
    }
    printf("initialised replica %u of cell \"%s\" in %s, identity %016llx; ", config->replica,
           config->cell, config->data_dir, (unsigned long long)identity.identity);
    if (join) {
        printf("start it: lockd --config %s; and let it in, with the address where its peers "
               "find it: lockctl member add %u HOST:PORT, or in place of a lost replica: "
               "lockctl member replace LOST %u HOST:PORT\n",
               file, config->replica, config->replica);
    } else {
        printf("when every replica of the cell is initialised, start each: lockd --config %s\n",
               file);
    }
    return true;
}

bool command_adopt(const struct config *config, const char *file)
{
    char error[BOOT_ERROR_MAX];
    if (!owner_hand_over(config, error) || !boot_check_not_rescued(config, error)) {
        return fail(error);
    }
    const struct boot_guards guards = {.config = config};
    const struct store_companion companion = boot_companion(&guards);
    char detail[BOOT_DETAIL_MAX] = "";
    const enum store_rc rc = store_adopt(config->data_dir, &companion, detail, sizeof detail);
    if (rc != STORE_OK) {
        return fail(*detail == '\0' ? store_rc_text(rc) : detail);
    }
    printf(
        "the store in %s belongs to replica %u from now on; start it: lockd --config %s\n"
        "If the replica has run anywhere since this copy was made, don't start it: replace it with "
        "a new replica, see lockd(8).\n",
        config->data_dir, config->replica, file);
    return true;
}

/* ------------------------------------------------------------------- new cells */

static void print_time(uint64_t wall_ms)
{
    const time_t seconds = (time_t)(wall_ms / 1000);
    struct tm parts;
    char text[32] = "?";
    if (gmtime_r(&seconds, &parts) != NULL) {
        strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%SZ", &parts);
    }
    printf("%s", text);
}

static void print_credentials(const char *file, const struct boot_new_cell *new_cell)
{
    const struct boot_credentials *all = &new_cell->credentials;
    if (all->count == 0) {
        return;
    }
    if (all->are_revoked) {
        printf("Credentials: revoked all that were valid in this data (%u):\n", all->count);
    } else {
        printf("Credentials: revocations that came after this data are undone.  Valid now (%u):\n",
               all->count);
    }
    for (uint32_t i = 0; i < all->count && i < BOOT_CREDENTIALS_SHOWN; i++) {
        printf("      %016llx  %s\n", (unsigned long long)all->first[i].id,
               all->first[i].principal);
    }
    if (all->count > BOOT_CREDENTIALS_SHOWN) {
        printf("      and %u more%s\n", all->count - BOOT_CREDENTIALS_SHOWN,
               all->are_revoked ? "" : "; see: lockctl credential list");
    }
    if (all->are_revoked) {
        printf("      Issue new ones, with a certificate or at the local socket: "
               "lockctl credential create --file FILE PRINCIPAL\n");
    } else {
        printf("      Revoke again what was revoked since: lockctl credential revoke PRINCIPAL\n"
               "      Or revoke all, while this replica is stopped and the only member: lockd "
               "recover --force --revoke-credentials --config %s\n",
               file);
    }
    if (new_cell->group[0] != '\0') {
        printf("      This holds only until `lockctl group add` readmits the cell.  It then gets "
               "the credentials of a surviving cell, with their revocations, or if none survives, "
               "those of the root cell.\n");
    }
    printf("\n");
}

static void print_new_cell(const struct config *config, const char *file,
                           const struct boot_new_cell *new_cell)
{
    printf("Cell \"%s\" starts as a new cell with the id %016llx, and replica %u as its only "
           "member.\n\n"
           "Recovered: everything up to slot %llu",
           config->cell, (unsigned long long)new_cell->cell, config->replica,
           (unsigned long long)new_cell->slot);
    if (new_cell->wall_ms != 0) {
        printf(", of ");
        print_time(new_cell->wall_ms);
    }
    printf(".  What was written after that is lost.\n");
    if (new_cell->slot > new_cell->slot_known) {
        printf(
            "Slots %llu to %llu were in progress: their clients may not have been answered.\n",
            (unsigned long long)new_cell->slot_known + 1, (unsigned long long)new_cell->slot);
    }
    if (new_cell->is_open && config->first_admin[0] != '\0') {
        printf("Open: the data has no access lists, so every client may do everything, despite "
               "\"first_admin\"; protect it with `lockctl acl set`.\n");
    }
    printf(
        "Ended: all %llu sessions, with their locks, their positions in queues and their ephemeral "
        "files.\n"
        "Closed: all locks, for the first %u s in which the cell serves; holders in the old cell "
        "may assume for that long that they still hold theirs.\n"
        "Numbers: the revision went from %llu to %llu, and tokens are above all that the old cell "
        "gave out, unless those were ahead of this machine's clock.\n"
        "\n",
        (unsigned long long)new_cell->sessions, new_cell->closed_ms / 1000,
        (unsigned long long)new_cell->revision, (unsigned long long)new_cell->first_revision);
    print_credentials(file, new_cell);
    if (new_cell->group_backup != 0) {
        printf("Group: this is one cell of the group backup %016llx.  Its map has no address of "
               "the old group, and it serves no name yet.  A surviving cell can readmit it.  If "
               "none survives, restore and start the other cells of that backup, then: lockctl "
               "--endpoints THIS-CELL group add THIS-CELL OTHER-CELL...\n\n",
               (unsigned long long)new_cell->group_backup);
    } else if (new_cell->group[0] != '\0') {
        printf("Group: the cell serves no name until the group %s readmits it.  Once it runs: "
               "lockctl --endpoints SURVIVING-CELL group add THIS-CELL\n\n",
               new_cell->group);
    } else {
        printf("Single: the data is from no group, so the cell serves every name.  If it has "
               "joined a group since, its clients could become second holders of the group's "
               "locks.  Then keep this replica stopped, and run: lockd recover --force --group "
               "NAME --config %s\n\n",
               file);
    }
    printf("Next: stop what is left of the old cell; its members can't come back with their "
           "stores.\n"
           "      Start this replica's service, or: lockd --config %s\n"
           "      Give each further replica an empty data_dir, and an ID above %u in \"replica\" "
           "and \"peers\".  Then, one at a time: lockd init --join --config ITS-FILE, start it, "
           "and as an operator: lockctl member add ID HOST:PORT, with its address in \"peers\".\n"
           "      In a cell of lockctl setup, instead --remove all other hosts, and --add new "
           "ones; if this was a read replica, --promote it.\n",
           file, new_cell->id_max);
}

static bool fail_for_rival(struct rival rival)
{
    char error[BOOT_ERROR_MAX];
    snprintf(error, sizeof error,
             "the cell still has a master, according to %s, and a second cell would grant the same "
             "locks; nothing was changed.  Add this host to that cell as a new replica.  If that "
             "is a different cell with the same name, remove its address from \"peers\"",
             rival.address);
    return fail(error);
}

bool command_recover(const struct config *config, const char *file, bool force,
                     struct boot_options options)
{
    if (!force) {
        return fail(
            "recover is for a cell that has lost its majority for good.  It makes a new cell from "
            "this replica's store, with this replica as the only member.  Data that only the lost "
            "replicas had is lost, all sessions end, and the other members' stores can't be used "
            "any more.\n"
            "While a majority can still be started, start it instead: nothing is lost then, and "
            "recovering beside it would make two cells that grant the same locks.\n"
            "If several stores are left, use the one with the highest last ballot, and among those "
            "the one with the highest last slot (`lockdump --meta DIR` shows them).  A store with "
            "an empty log (0..0) shows no ballot; prefer it if its chosen slot is at least that "
            "last slot.  Then run: lockd recover --force --config FILE");
    }
    const struct rival rival = rival_find(config);
    if (rival.address != NULL) {
        return fail_for_rival(rival);
    }
    struct boot_new_cell new_cell = {0};
    char error[BOOT_ERROR_MAX];
    if (!owner_hand_over(config, error) ||
        !boot_recover(config, clock_wall_ms(), options, stdout, &new_cell, error)) {
        return fail(error);
    }
    if (new_cell.is_empty) {
        printf("Empty: no file is left, and no access list either.\n");
    }
    if (new_cell.has_first_lists) {
        printf("Rights: as in a new cell, only %s has rights.\n", config->first_admin);
    }
    print_new_cell(config, file, &new_cell);
    if (boot_has_file(config, "store.db.before")) {
        printf("The old store is kept as %s/store.db.before, with its WAL if it had one; delete it "
               "when all is well.\n",
               config->data_dir);
    } else if (boot_has_file(config, "store.db.before-wal")) {
        printf("There was no store.db.  Its WAL is kept as %s/store.db.before-wal.\n",
               config->data_dir);
    }
    if (boot_has_file(config, "store.db.rescued")) {
        printf("%s/store.db.rescued wasn't used, and may have data that the new cell lacks; see "
               "lockd(8).\n",
               config->data_dir);
    }
    if (boot_has_earlier_stores(config)) {
        printf("Stores from before earlier recoveries or repairs are kept beside it, as "
               "store.db.before.N.%s\n",
               options.salvage ? "  They may have what this salvage has lost." : "");
    }
    return true;
}

bool command_restore(const struct config *config, const char *file, const char *backup,
                     struct boot_options options)
{
    /* A cell of one comes from a restore on another host.  Beside a larger one, this may be a drill
     * with a copy of its configuration. */
    const struct rival rival = rival_find(config);
    if (rival.is_alone) {
        return fail_for_rival(rival);
    }
    struct boot_new_cell new_cell = {0};
    char error[BOOT_ERROR_MAX];
    if (!boot_restore(config, backup, clock_wall_ms(), options, &new_cell, error)) {
        return fail(error);
    }
    print_new_cell(config, file, &new_cell);
    if (rival.address != NULL) {
        fprintf(stderr,
                "lockd: warning: the old cell is still serving at %s, so its clients must never "
                "reach this one\n",
                rival.address);
    }
    return true;
}
