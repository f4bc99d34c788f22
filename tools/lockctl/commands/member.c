/* SPDX-License-Identifier: Apache-2.0
 *
 * member.c -- lockctl member and transfer: show and change a cell's members and master.
 */
#include "libclient/shared/address/host_port.h"
#include "tools/lockctl/cli/commands.h"
#include "tools/lockctl/client/master.h"
#include "tools/lockctl/os/clock.h"

#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <string.h>

enum { ALIVE_MS = 2000 }; /* A member that sends nothing for so long is down or cut off. */
enum { LEVEL_READ_REPLICAS = 11 }; /* The format level that has them. */

/* ------------------------------------------------------------------ arguments */

/* `what` is the argument's name in the usage. */
static bool take_id(const struct lockctl *ctl, const char *what, const char *text,
                    uint64_t *ret_id)
{
    if (!parse_number(text, ret_id) || *ret_id == 0 || *ret_id > WIRE_REPLICA_MAX) {
        usage_error(ctl, "%s must be the id of a replica, a number from 1 to %d", what,
                    WIRE_REPLICA_MAX);
        return false;
    }
    return true;
}

/* Finds the usual mistakes, such as a URL, because the cell would keep such an address, and try
 * to connect to it. */
static bool take_address(const struct lockctl *ctl, const char *text)
{
    const struct host_port address = host_port_split_last(text, strlen(text));
    if (address.host_end == 0 || address.port <= 0 ||
        host_port_has_any(address, address.bracketed ? "/,; \"'" : "/,; \"'[]:")) {
        usage_error(ctl,
                    "HOST:PORT must be the address at which the other replicas reach it, as in "
                    "\"peers\", such as 10.0.0.4:7500");
        return false;
    }
    return true;
}

static struct wire_request request_of(enum operation method, uint64_t id, const char *address)
{
    return (struct wire_request){.method = method,
                                 .replica = id,
                                 .address = text_of(address),
                                 .if_generation = LEASE_ANY,
                                 .if_instance = LEASE_ANY};
}

/* ----------------------------------------------------------------------- list */

static void print_member_json(const struct wire_member *member)
{
    json_t *object =
        json_pack("{s:I, s:s%, s:b, s:b}", "id", (json_int_t)member->id, "peer", member->peer.chars,
                  member->peer.size, "learner", member->learner, "heard", member->heard);
    if (member->read_replica) {
        json_object_set_new(object, "read_replica", json_true());
    }
    if (member->client.size > 0) {
        json_object_set_new(object, "client",
                            json_stringn(member->client.chars, member->client.size));
    }
    if (member->heard) {
        json_object_set_new(object, "heard_ms_ago", json_integer((json_int_t)member->heard_ms_ago));
    }
    if (member->durable_slot > 0) {
        json_object_set_new(object, "durable_slot", json_integer((json_int_t)member->durable_slot));
        json_object_set_new(object, "behind", json_integer((json_int_t)member->behind));
    }
    json_dumpf(object, stdout, JSON_COMPACT);
    putchar('\n');
    json_decref(object);
}

static void print_member(const struct wire_member *member)
{
    char behind[24] = "-", heard[24] = "never";
    if (member->durable_slot > 0) {
        snprintf(behind, sizeof behind, "%" PRIu64, member->behind);
    }
    if (member->heard) {
        snprintf(heard, sizeof heard, "%.1f", (double)member->heard_ms_ago / 1000);
    }
    printf("%7" PRIu64 "  %-7s  %-21.*s  %-21.*s  %10s  %7s\n", member->id,
           member->read_replica ? "reader" : member->learner ? "learner" : "voter",
           width(member->peer), member->peer.chars,
           member->client.size > 0 ? width(member->client) : 1,
           member->client.size > 0 ? member->client.chars : "-",
           behind, heard);
}

static enum exit_code list(const struct lockctl *ctl, struct master *m)
{
    const struct wire_status *master = master_find(m);
    if (master == NULL) {
        return master_unreached(m);
    }
    if (ctl->output != OUTPUT_JSON) {
        printf("%7s  %-7s  %-21s  %-21s  %10s  %7s\n", "REPLICA", "IS", "PEER", "CLIENT",
               "BEHIND", "HEARD s");
    }
    for (uint32_t i = 0; i < master->members_count; i++) {
        if (ctl->output == OUTPUT_JSON) {
            print_member_json(&master->members[i]);
        } else {
            print_member(&master->members[i]);
        }
    }
    return EXIT_DONE;
}

/* --------------------------------------------------------------- add and remove */

static bool is_added(const struct master *m, const struct wire_request *request)
{
    const struct wire_member *member =
        cell_status_member(m->cell_status.master, request->replica);
    return member != NULL && text_equals(member->peer, request->address) &&
           member->read_replica == request->read_replica;
}

static bool is_removed(const struct master *m, const struct wire_request *request)
{
    return cell_status_member(m->cell_status.master, request->replica) == NULL;
}

static void print_added(const struct lockctl *ctl, uint64_t id, const char *address,
                        bool read_replica)
{
    if (ctl->output == OUTPUT_JSON) {
        printf("{\"replica\":%" PRIu64 ",\"member\":true%s}\n", id,
               read_replica ? ",\"read_replica\":true" : "");
        return;
    }
    printf("replica %" PRIu64 " at %s is a member.  If it isn't running yet, run lockd-install\n"
           "on its machine, or with a configuration of your own:\n\n"
           "  lockd init --join --config FILE    # \"replica\": %" PRIu64 ", and the others among "
           "\"peers\"\n"
           "  lockd --config FILE\n\n"
           "%s; see: lockctl health\n",
           id, address, id,
           read_replica ? "It is a read replica, and gets no vote unless you promote it"
                        : "It becomes a voter automatically when it has caught up");
}

/* Does the master receive messages of this voter?  Waits until the next one, because the last
 * one may have come just before the replica died. */
static bool is_alive(struct master *m, uint64_t id)
{
    const uint64_t start_ms = clock_now_ms();
    for (;;) {
        const uint64_t asked_ms = clock_now_ms();
        const struct wire_status *master = master_find(m);
        const struct wire_member *member = cell_status_member(master, id);
        if (member != NULL && member->heard && asked_ms >= start_ms + member->heard_ms_ago) {
            return true;
        }
        if (member == NULL || asked_ms >= start_ms + ALIVE_MS) {
            return false;
        }
        clock_sleep_ms(ALIVE_MS / 20);
    }
}

/* An operator may replace a replica in two steps, so another member with the address of the new
 * one is no error. */
static void warn_of_address(const struct lockctl *ctl, const struct master *m,
                            uint64_t id, const char *address)
{
    const struct wire_status *master = m->cell_status.master;
    for (uint32_t i = 0; master != NULL && i < master->members_count; i++) {
        const struct wire_member *member = &master->members[i];
        if (member->id != id && text_equals(member->peer, text_of(address))) {
            print_error(ctl, /* name= */ NULL,
                        "replica %" PRIu64 " has the same address; if it is gone for good: "
                        "lockctl member remove %" PRIu64,
                        member->id, member->id);
        }
    }
}

/* An old master would only report an unknown parameter. */
static bool has_read_replicas(const struct lockctl *ctl, const struct wire_status *master)
{
    if (master->level < LEVEL_READ_REPLICAS) {
        print_error(ctl, /* name= */ NULL,
                    "read replicas need format level %d, but the cell has level %" PRIu64
                    ": some replicas run an older build; upgrade them first",
                    LEVEL_READ_REPLICAS, master->level);
    }
    return master->level >= LEVEL_READ_REPLICAS;
}

/* Refuses to add a member again as the other kind. */
static enum exit_code refuse_other_kind(const struct lockctl *ctl, const struct wire_member *member)
{
    print_error(ctl, /* name= */ NULL, "replica %" PRIu64 " is already a member, %s %" PRIu64,
                member->id,
                member->read_replica
                    ? "as a read replica; to give it a vote: lockctl member promote"
                    : "and can't become a read replica; add one with a new id, "
                      "after: lockctl member remove",
                member->id);
    return EXIT_CONFLICT;
}

/* If the replica is a member already, an interrupted call has added it.  Then this prints only
 * the instructions.  But they don't help if a store under this id was lost. */
static enum exit_code add(const struct lockctl *ctl, struct master *m, uint64_t id,
                          const char *address, bool read_replica)
{
    struct wire_request request = request_of(OP_MEMBER_ADD, id, address);
    request.read_replica = read_replica;
    enum exit_code code = EXIT_DONE;
    if (master_find(m) == NULL) {
        return master_unreached(m);
    }
    if (read_replica && !has_read_replicas(ctl, m->cell_status.master)) {
        return EXIT_CONFLICT;
    }
    const struct wire_member *member = cell_status_member(m->cell_status.master, id);
    if (member != NULL && member->read_replica != read_replica) {
        return refuse_other_kind(ctl, member);
    }
    if (!is_added(m, &request)) {
        code = master_change(m, &request, is_added);
    } else if (!member->learner && !is_alive(m, id)) {
        print_error(
            ctl, /* name= */ NULL,
            "replica %" PRIu64 " is already a voter, but the master has no contact with it.  Start "
            "it.  If its store is lost, it can't return under this id.  Give it one that the cell "
            "has never had: lockctl member replace %" PRIu64 " NEW HOST:PORT",
            id, id);
        return EXIT_CONFLICT;
    }
    if (code == EXIT_DONE) {
        print_added(ctl, id, address, read_replica);
        fflush(stdout);
        warn_of_address(ctl, m, id, address);
    }
    return code;
}

static enum exit_code remove_member(const struct lockctl *ctl, struct master *m,
                                    uint64_t id)
{
    struct wire_request request = request_of(OP_MEMBER_REMOVE, id, "");
    const enum exit_code code = master_change(m, &request, is_removed);
    if (code == EXIT_DONE && ctl->output == OUTPUT_JSON) {
        printf("{\"replica\":%" PRIu64 ",\"member\":false}\n", id);
    } else if (code == EXIT_DONE) {
        printf("replica %" PRIu64 " is no longer a member, and its id is never used again\n",
               id);
    }
    return code;
}

static bool is_promoted(const struct master *m, const struct wire_request *request)
{
    const struct wire_member *member = cell_status_member(m->cell_status.master, request->replica);
    return member != NULL && !member->read_replica;
}

/* Succeeds for any member that isn't a read replica, so an interrupted call can be repeated. */
static enum exit_code promote(const struct lockctl *ctl, struct master *m, uint64_t id)
{
    struct wire_request request = request_of(OP_MEMBER_PROMOTE, id, "");
    if (master_find(m) == NULL) {
        return master_unreached(m);
    }
    if (!has_read_replicas(ctl, m->cell_status.master)) {
        return EXIT_CONFLICT;
    }
    const struct wire_member *member = cell_status_member(m->cell_status.master, id);
    const bool votes = member != NULL && !member->learner;
    if (member != NULL && member->read_replica && !is_alive(m, id)) {
        print_error(ctl, /* name= */ NULL,
                    "the master has no contact with replica %" PRIu64 ", so it stays a read "
                    "replica.  Start it first; see: lockctl health",
                    id);
        return EXIT_CONFLICT;
    }
    const bool done = member != NULL && is_promoted(m, &request);
    const enum exit_code code = done ? EXIT_DONE : master_change(m, &request, is_promoted);
    if (code == EXIT_DONE && ctl->output == OUTPUT_JSON) {
        printf("{\"replica\":%" PRIu64 ",\"member\":true,\"read_replica\":false}\n", id);
    } else if (code == EXIT_DONE) {
        printf("replica %" PRIu64 " %s\n", id,
               votes ? "is already a voter"
                     : "becomes a voter as soon as it has caught up; see: lockctl health");
    }
    return code;
}

/* Is there another replica of this id? */
static bool has_other(const struct wire_status *master, uint64_t id, const char *address)
{
    const struct wire_member *member = cell_status_member(master, id);
    return member != NULL && !text_equals(member->peer, text_of(address));
}

static uint64_t highest_id(const struct wire_status *master)
{
    uint64_t id = master->retired_id;
    for (uint32_t i = 0; i < master->members_count; i++) {
        id = master->members[i].id > id ? master->members[i].id : id;
    }
    return id;
}

/* Removes the dead replica before it adds the new one.  In the other order the new one's vote
 * could raise the majority that the running replicas must reach without the dead one. */
static enum exit_code replace(const struct lockctl *ctl, struct master *m, uint64_t old,
                              uint64_t new, const char *address, bool read_replica)
{
    const struct wire_status *master = master_find(m);
    if (master == NULL) {
        return master_unreached(m);
    }
    const struct wire_member *leaving = cell_status_member(master, old);
    const struct wire_member *coming = cell_status_member(master, new);
    if (read_replica && leaving != NULL && !leaving->read_replica) {
        print_error(ctl, /* name= */ NULL,
                    "replica %" PRIu64 " isn't a read replica, and its replacement is of the same "
                    "kind; leave out --read-replica, or use remove and add",
                    old);
        return EXIT_CONFLICT;
    }
    const struct wire_member *kind = leaving != NULL ? leaving : coming;
    const bool inherits = !read_replica && kind != NULL && kind->read_replica;
    read_replica |= inherits;
    if (leaving == NULL) {
        /* If the user mistyped the id, the dead replica is still a member. */
        print_error(ctl, /* name= */ NULL,
                    "replica %" PRIu64 " isn't a member: it was already removed, or never was one; "
                    "see: lockctl member list",
                    old);
    } else if (has_other(master, new, address)) {
        print_error(ctl, /* name= */ NULL,
                    "replica %" PRIu64 " is a member already, at a different address, so nothing "
                    "was changed; see: lockctl member list",
                    new);
        return EXIT_CONFLICT;
    } else if (coming == NULL && new <= highest_id(master)) {
        print_error(ctl, /* name= */ NULL,
                    "the new id must be above %" PRIu64 ", so nothing was changed; choose a higher "
                    "one.  With lockctl setup, set \"last_id\" in cell.json to that number, and "
                    "give the new host another id with --remove HOST --add HOST.  In the "
                    "command that setup prints, change the old id to %" PRIu64,
                    highest_id(master), old);
        return EXIT_CONFLICT;
    } else if (coming != NULL && coming->read_replica != read_replica) {
        return refuse_other_kind(ctl, coming);
    } else {
        if (inherits) {
            /* After the removal, the cell no longer has the old member's kind. */
            print_error(ctl, /* name= */ NULL,
                        "replica %" PRIu64 " will be a read replica too; if you have to repeat "
                        "this command, add --read-replica",
                        new);
        }
        if (coming != NULL) {
            print_error(ctl, "warning",
                        "replica %" PRIu64 " was a member before, so the cell shrinks from %" PRIu32
                        " to %" PRIu32 " members",
                        new, master->members_count, master->members_count - 1);
        }
        const enum exit_code code = remove_member(ctl, m, old);
        if (code != EXIT_DONE) {
            return code;
        }
        fflush(stdout);
    }
    return add(ctl, m, new, address, read_replica);
}

/* -------------------------------------------------------------------- commands */

/* Says what the verb lacks, if there is such a verb. */
static enum exit_code refuse_arguments(const struct lockctl *ctl, const char *verb)
{
    static const struct {
        const char *verb, *arguments;
    } verbs[] = {{"list", "no arguments"},
                 {"add", "ID HOST:PORT"},
                 {"promote", "one ID"},
                 {"remove", "one ID"},
                 {"replace", "OLD NEW HOST:PORT"}};
    for (size_t i = 0; i < sizeof verbs / sizeof verbs[0]; i++) {
        if (strcmp(verb, verbs[i].verb) == 0) {
            return usage_error(ctl, "expected %s after %s", verbs[i].arguments, verb);
        }
    }
    return expect_verb(ctl);
}

static enum exit_code run_member(const struct lockctl *ctl, struct master *m, int count,
                                 char **arguments, bool read_replica)
{
    const char *verb = count > 0 ? arguments[0] : "";
    uint64_t id, new;
    if (strcmp(verb, "list") == 0 && count == 1) {
        return list(ctl, m);
    }
    if (strcmp(verb, "add") == 0 && count == 3) {
        return take_id(ctl, "ID", arguments[1], &id) && take_address(ctl, arguments[2])
                   ? add(ctl, m, id, arguments[2], read_replica)
                   : EXIT_USAGE;
    }
    if (strcmp(verb, "promote") == 0 && count == 2) {
        return take_id(ctl, "ID", arguments[1], &id) ? promote(ctl, m, id) : EXIT_USAGE;
    }
    if (strcmp(verb, "remove") == 0 && count == 2) {
        return take_id(ctl, "ID", arguments[1], &id) ? remove_member(ctl, m, id) : EXIT_USAGE;
    }
    if (strcmp(verb, "replace") == 0 && count == 4) {
        if (!take_id(ctl, "OLD", arguments[1], &id) ||
            !take_id(ctl, "NEW", arguments[2], &new) || !take_address(ctl, arguments[3])) {
            return EXIT_USAGE;
        }
        return new > id ? replace(ctl, m, id, new, arguments[3], read_replica)
                        : usage_error(ctl, "the new id must be higher than any earlier one");
    }
    return refuse_arguments(ctl, verb);
}

struct member_options {
    bool read_replica;
};

static const struct option_row member_options[] = {
    {"read-replica", SETS_FLAG(struct member_options, read_replica), .verbs = {"add", "replace"},
     .help = "the new replica gets no vote, unless it is promoted"},
    OPTIONS_END};

static enum exit_code cmd_member(struct lockctl *ctl, int argc, char **argv)
{
    struct master m;
    struct member_options options = {.read_replica = false};
    if (!parse_options(ctl, argc, argv, &options) ||
        (argc > optind && !check_verb_options(ctl, argv[optind]))) {
        return EXIT_USAGE;
    }
    if (!master_begin(&m, ctl)) {
        return EXIT_OTHER;
    }
    const enum exit_code code =
        run_member(ctl, &m, argc - optind, argv + optind, options.read_replica);
    master_end(&m);
    return code;
}

const struct command member_command = {
    .name = "member",
    .run = cmd_member,
    .driver = DRIVER_COMMAND,
    .options = member_options,
    .forms = {{.verb = "list", .operands = ""},
              {.verb = "add", .operands = "ID HOST:PORT"},
              {.verb = "promote", .operands = "ID"},
              {.verb = "remove", .operands = "ID"},
              {.verb = "replace", .operands = "OLD NEW HOST:PORT"}},
    .summary = "Show, add, promote, remove and replace the cell's replicas.",
    .text = "HOST:PORT is the address at which its peers reach the new replica. The replica\n"
            "first catches up, and then becomes a voter automatically. Ids are never reused:\n"
            "a replica that has lost its disk comes back under a higher id. If one of these\n"
            "commands is interrupted, run it again to finish it.\n\n"
            "A read replica answers weak reads and forwards clients, but never counts\n"
            "toward a majority. promote makes it a voter, and replace keeps the kind.\n\n"
            "In a cell with ACLs you must be an operator; see \"operators\" in lockd.conf(5).\n"
            "Alternatively, act as root on the master's machine, as the user that runs\n"
            "lockd:\n\n"
            "  lockctl --endpoints unix:DATA_DIR/lockd.sock member ...\n"};

/* -------------------------------------------------------------------- transfer */

static bool is_successor(const struct master *m, uint64_t to, uint64_t master)
{
    return to != 0 ? master == to : master != m->first_master;
}

static bool is_transferred(const struct master *m, const struct wire_request *request)
{
    return is_successor(m, request->replica, m->cell_status.master->replica);
}

static enum exit_code transfer(const struct lockctl *ctl, struct master *m, uint64_t to)
{
    struct wire_request request = request_of(OP_CELL_TRANSFER, to, "");
    const struct wire_status *status = master_find(m);
    if (status != NULL && !is_transferred(m, &request)) {
        const enum exit_code code = master_change(m, &request, is_transferred);
        if (code != EXIT_DONE) {
            return code;
        }
        status = master_find_successor(m);
    }
    if (status == NULL) {
        return master_unreached(m);
    }
    const uint64_t master = status->serving ? status->replica : status->master;
    if (ctl->output == OUTPUT_JSON) {
        printf("{\"master_id\":%" PRIu64 ",\"epoch\":%" PRIu64 "}\n", master, status->epoch);
    } else {
        printf("replica %" PRIu64 " is the master, epoch %" PRIu64 "\n", master, status->epoch);
    }
    return is_successor(m, to, master) ? EXIT_DONE : EXIT_AGAIN;
}

static enum exit_code cmd_transfer(struct lockctl *ctl, int argc, char **argv)
{
    struct master m;
    uint64_t to = 0;
    parse_no_options(ctl, argc, argv);
    if (argc - optind > 1) {
        return usage_error(ctl, "expected at most one ID");
    }
    if (argc > optind && !take_id(ctl, "ID", argv[optind], &to)) {
        return EXIT_USAGE;
    }
    if (!master_begin(&m, ctl)) {
        return EXIT_OTHER;
    }
    const enum exit_code code = transfer(ctl, &m, to);
    master_end(&m);
    return code;
}

const struct command transfer_command = {
    .name = "transfer",
    .run = cmd_transfer,
    .driver = DRIVER_COMMAND,
    .forms = {{.operands = "[ID]"}},
    .summary = "Make replica ID the master, or else the most up-to-date follower.",
    .text = "Use it before maintenance on the master's machine. Needs the same rights as\n"
            "member.\n"};
