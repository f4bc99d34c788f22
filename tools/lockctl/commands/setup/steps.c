/* SPDX-License-Identifier: Apache-2.0
 *
 * steps.c -- see steps.h.
 */
#include "tools/lockctl/commands/setup/steps.h"

#include <string.h>

static void put_source(const char *dir)
{
    printf("  . ");
    put_shell_word(stdout, dir);
    printf("%sadmin.env\n", dir[strlen(dir) - 1] == '/' ? "" : "/");
}

/* Ends the line of a command that admits the replica. */
static void put_newcomer(const struct plan_replica *r)
{
    char address[PLAN_ADDRESS_SIZE];
    printf(" %u ", r->id);
    put_shell_word(stdout, plan_peer(r, address));
    putchar('\n');
}

/* `lockctl member replace` keeps the kind of the replica. */
static void print_member_changes(const struct plan_change *c)
{
    for (size_t i = 0; i < c->added_count || i < c->removed_count; i++) {
        const struct plan_replica *old = i < c->removed_count ? &c->removed[i] : NULL;
        const struct plan_replica *new = i < c->added_count ? &c->added[i] : NULL;
        const char *kind = new != NULL && new->read_replica ? " --read-replica" : "";
        if (old != NULL && new != NULL && old->read_replica == new->read_replica) {
            printf("  lockctl member replace%s %u", kind, old->id);
            put_newcomer(new);
            continue;
        }
        if (old != NULL) {
            printf("  lockctl member remove %u\n", old->id);
        }
        if (new != NULL) {
            printf("  lockctl member add%s", kind);
            put_newcomer(new);
        }
    }
}

static bool changes_addresses(const struct plan_change *c)
{
    bool differs = c->added_count != c->removed_count;
    for (size_t i = 0; !differs && i < c->added_count; i++) {
        differs = !plan_same_host(&c->added[i].host, &c->removed[i].host);
    }
    return differs;
}

static void warn_of_size(const struct setup_plan *plan, const struct plan_change *c)
{
    const size_t voters = plan_count_voters(plan->replicas, plan->count);
    const size_t added = plan_count_voters(c->added, c->added_count) + (c->promoted != NULL);
    const size_t removed = plan_count_voters(c->removed, c->removed_count);
    if (voters % 2 == 0 && (c->is_new || added != removed)) {
        fflush(stdout);
        print_error(plan->ctl, "warning", "%zu voters survive no more failures than %zu", voters,
                    voters - 1);
    }
}

void steps_print(const struct setup_plan *plan, const struct plan_change *change, const char *dir)
{
    if (change->added_count + change->removed_count > 0) {
        printf("Change the cell's members, unless a recovery or restore has done that:\n");
        put_source(dir);
        print_member_changes(change);
    }
    printf("Copy each folder to its host, and run there as root:\n");
    for (size_t i = 0; i < plan->count; i++) {
        char folder[PLAN_ADDRESS_SIZE];
        printf("  lockd-install %s\n", plan_folder(&plan->replicas[i].host, folder));
    }
    printf("Then, here:\n");
    put_source(dir);
    if (change->promoted != NULL) {
        printf("  lockctl member promote %u\n", change->promoted->id);
    }
    printf("  lockctl health\n");
    if (changes_addresses(change)) {
        printf("Also update the cell's addresses in load balancers, monitoring and clients.\n");
    }
    warn_of_size(plan, change);
}

void steps_print_restore(const struct setup_plan *plan, const char *dir, const char *old_plan)
{
    char folder[PLAN_ADDRESS_SIZE];
    printf("None of the old replicas is left, so you can only restore a lost cell.  Copy the "
           "folder to its host, and run there as root:\n"
           "  lockd-install --restore BACKUP %s\n",
           plan_folder(&plan->replicas[0].host, folder));
    printf("If the cell isn't lost, deliver nothing, and undo this in %s: replace cell.json with "
           "%s, and tls/crl.pem with the copy on a host; then run lockctl setup --update.  To "
           "move a running cell, add the new hosts first, and remove the old ones later.\n",
           dir, old_plan);
}
