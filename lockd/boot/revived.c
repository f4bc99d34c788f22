/* SPDX-License-Identifier: Apache-2.0
 *
 * revived.c -- lists and revokes the credentials that a new cell takes over from old data.
 *
 * The data can't show which of them were revoked later, so the operator must decide.
 */
#include "lockd/boot/internal.h"

#include "lease/group/group.h"
#include "lockd/core/service.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#define DIRECTORY "acl/credentials"

struct walk {
    uint8_t path[sizeof DIRECTORY + LEASE_COMPONENT_MAX]; /* Of the current file. */
    size_t name_size;
};

static struct bytes text(const char *string)
{
    return bytes_of(string, strlen(string));
}

static struct bytes path_of(const struct walk *w)
{
    return bytes_of(w->path, sizeof DIRECTORY + w->name_size);
}

/* Advances to the next child of the directory.  The current one may have been deleted. */
static bool walk_next(const struct lease_state *l, struct walk *w)
{
    uint8_t *name = w->path + sizeof DIRECTORY;
    struct lease_child child;
    uint32_t count = 0;
    bool more = false;
    if (lease_list(l, text(DIRECTORY), bytes_of(name, w->name_size), /* limit= */ 1,
                   text(LEASE_ROOT), &child, &count, &more) != LEASE_OK ||
        count == 0) {
        return false;
    }
    memcpy(w->path, DIRECTORY "/", sizeof DIRECTORY);
    memcpy(name, child.name.data, child.name.size);
    w->name_size = child.name.size;
    return true;
}

/* Executes the deletion as the command at `position` of the next entry. */
static void delete_file(struct lease_state *l, struct bytes path, uint32_t position,
                        uint64_t wall_ms)
{
    const struct lease_at at = {.slot = lease_position(l).slot + 1,
                                .position = position,
                                .epoch = lease_position(l).epoch,
                                .wall_ms = wall_ms};
    const struct lease_command command = {
        .type = LEASE_CMD_DELETE,
        .path = path,
        .principal = text(LEASE_ROOT),
        .if_generation = LEASE_ANY,
        .if_instance = LEASE_ANY,
        .versions_back = LEASE_COMMAND_VERSION - LEASE_VERSION_MIN};
    struct lease_result result;
    lease_apply(l, &at, &command, &result);
    /* A new cell has no locks or reservations, and every cell of a group stores acl/. */
    assert(result.rc == LEASE_OK);
}

void boot_take_credentials(struct lease_state *l, bool revoke, uint64_t wall_ms,
                           struct boot_credentials *ret_credentials)
{
    struct boot_credentials *all = ret_credentials;
    *all = (struct boot_credentials){.are_revoked = revoke};
    for (struct walk w = {.name_size = 0}; walk_next(l, &w);) {
        uint64_t id = 0;
        struct bytes principal;
        if (!service_credential_at(l, path_of(&w), &id, &principal)) {
            continue;
        }
        if (all->count < BOOT_CREDENTIALS_SHOWN) {
            all->first[all->count].id = id;
            memcpy(all->first[all->count].principal, principal.data, principal.size);
        }
        all->count++;
        if (revoke) {
            delete_file(l, path_of(&w), all->count, wall_ms);
        }
    }
    if (revoke && all->count > 0) {
        lease_slot_done(l, lease_position(l).slot + 1, all->count);
    }
}
