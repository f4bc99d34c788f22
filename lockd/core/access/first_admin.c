/* SPDX-License-Identifier: Apache-2.0
 *
 * first_admin.c -- see first_admin.h.
 *
 * The cell awaits its lists as long as its revision is 0.  Until then no replica takes a request
 * other than cell.status, so nothing else can raise the revision.  Each master proposes the
 * lists once, as ordinary commands of root in one entry, which is applied whole or not at all.
 * A master serves only when the entries of earlier masters are applied or void, so the lists are
 * made exactly once.  A restored or recovered cell begins with a higher revision.
 *
 * A founder without the same first administrator would serve an open cell if it became master.
 * So paxos forms a cell only of founders with the same terms.
 */
#include "lockd/core/access/first_admin.h"

#include "lockd/core/base/core.h"

#include "paxos/base/hash.h"
#include "paxos/base/pure.h"

#define DIRECTORY "acl"
#define ADMINS "admins"

enum { ENTRY_MAX = 1024 }; /* Bytes of all commands. */

struct encoder {
    uint8_t versions_back;
    struct writer w;
    uint8_t room[ENTRY_MAX];
};

uint64_t first_admin_terms(const struct service_config *config)
{
    const size_t size = strlen(config->first_admin);
    return size == 0 ? 0 : hash64(config->first_admin, size) | 1;
}

void first_admin_refresh(struct service *s)
{
    s->awaits_lists = s->config.first_admin[0] != '\0' && !s->stateless &&
                      lease_position(s->state).revision == 0;
}

static struct bytes text(const char *string)
{
    return bytes_of(string, strlen(string));
}

static void add(struct encoder *e, struct lease_command *command)
{
    command->principal = text(LEASE_ROOT);
    command->if_generation = LEASE_ANY;
    command->if_instance = LEASE_ANY;
    command->versions_back = e->versions_back;
    lease_command_encode(command, &e->w);
}

static void add_list(struct encoder *e, const char *name, const char *entry)
{
    uint8_t path_room[sizeof DIRECTORY + LEASE_ACL_NAME_MAX], line_room[LEASE_PRINCIPAL_MAX + 1];
    struct writer path = writer_over(path_room, sizeof path_room);
    struct writer line = writer_over(line_room, sizeof line_room);
    write_raw(&path, DIRECTORY "/", sizeof DIRECTORY);
    write_raw(&path, name, strlen(name));
    write_raw(&line, entry, strlen(entry));
    write_u8(&line, '\n');
    assert(!path.failed && !line.failed);
    add(e,
        &(struct lease_command){.type = LEASE_CMD_PUT,
                                .path = bytes_of(path.data, path.size),
                                .kind = LEASE_FILE,
                                .content = bytes_of(line.data, line.size)});
}

static void add_protection(struct encoder *e, const char *path)
{
    add(e,
        &(struct lease_command){.type = LEASE_CMD_SET_ACL,
                                .path = text(path),
                                .acl = {text(ADMINS), text(ADMINS), text(ADMINS)}});
}

static struct bytes encode_lists(struct encoder *e, const char *admin, const char *operators)
{
    operators = operators[0] != '\0' ? operators : "operators";
    e->w = writer_over(e->room, sizeof e->room);
    add(e,
        &(struct lease_command){
            .type = LEASE_CMD_CREATE, .path = text(DIRECTORY), .kind = LEASE_DIRECTORY});
    add_list(e, ADMINS, admin);
    add_protection(e, DIRECTORY "/" ADMINS);
    add_protection(e, DIRECTORY);
    add_protection(e, "");
    if (!bytes_equal(text(operators), text(ADMINS))) {
        add_list(e, operators, "list " ADMINS); /* It takes the lists of its directory. */
    }
    assert(!e->w.failed);
    return bytes_of(e->w.data, e->w.size);
}

void first_admin_propose(struct service *s, uint64_t wall_ms)
{
    if (s->epoch == 0 || s->closing || s->lists_epoch == s->epoch) {
        return;
    }
    struct encoder e = {.versions_back = s->versions_back};
    const struct bytes lists = encode_lists(&e, s->config.first_admin, s->config.operators);
    paxos_slot slot;
    if (paxos_propose(s->paxos, s->now_ms, wall_ms, lists, &slot) == PAXOS_OK) {
        s->lists_epoch = s->epoch;
    }
}

void first_admin_apply(struct lease_state *l, const char *admin, const char *operators,
                       uint64_t wall_ms)
{
    struct encoder e = {.versions_back = 0};
    const struct lease_entry entry = {.slot = lease_position(l).slot + 1,
                                      .epoch = lease_position(l).epoch,
                                      .wall_ms = wall_ms,
                                      .commands = encode_lists(&e, admin, operators)};
    const bool applied = lease_apply_entry(l, &entry, /* applied= */ NULL, /* context= */ NULL);
    assert(applied && !lease_has_no_acls(l));
    (void)applied;
}
