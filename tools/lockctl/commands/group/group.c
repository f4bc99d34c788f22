/* SPDX-License-Identifier: Apache-2.0
 *
 * group.c -- the command `lockctl group`: turns its command line into a goal for the mover, the
 * state machine that changes a group's shard map and migrates directories between cells.
 */
#include "tools/lockctl/commands/group/internal.h"

#include "libclient/shared/nearest.h"
#include "tools/lockctl/cli/commands.h"
#include "tools/lockctl/os/clock.h"

#include <stdio.h>
#include <stdlib.h>

/* The line of the year 2070.  A typing error must not use up all fencing tokens. */
#define ABOVE_MAX (UINT64_C(3) << 51)

struct group_command {
    const struct lockctl *ctl;
    bool removes_pin;
    const char *advertise, *acls_from;
    char **arguments; /* The command-line arguments after the verb (create, add, ...). */
    int count;
    /* The NAME argument as an absolute path, from malloc().  `goal.name` points into it. */
    char *full_name;
    struct remotes all;
    struct mover_goal goal;
    struct remote_facts facts[GROUP_CELLS_MAX + 1]; /* The last is for --endpoints. */
    struct bytes lost_cells[GROUP_CELLS_MAX];
    struct group_cell restored_cells[GROUP_CELLS_MAX];
};

/* --------------------------------------------------------------- arguments */

static bool take_weight(const struct option_input *in)
{
    struct group_command *c = in->target;
    uint64_t weight = 0;
    c->goal.has_weight = take_number(in, &weight);
    c->goal.weight = (uint32_t)weight;
    return c->goal.has_weight;
}

static bool take_above(const struct option_input *in)
{
    struct group_command *c = in->target;
    return take_number(in, &c->goal.above);
}

static bool take_given_up(const struct option_input *in)
{
    struct group_command *c = in->target;
    if (c->goal.lost_count == GROUP_CELLS_MAX - 1) {
        usage_error(in->ctl, "a group has at most %d cells", GROUP_CELLS_MAX);
        return false;
    }
    c->lost_cells[c->goal.lost_count++] = bytes_of_text(in->argument);
    return true;
}

static const struct option_row group_options[] = {
    {"advertise", .argument = "ENDPOINTS", SETS_TEXT(struct group_command, advertise),
     .verbs = {"create", "add"},
     .help = "where clients reach the cell; the default is the client addresses that its "
             "replicas report to you"},
    {"weight", .argument = "N", .take = take_weight, .max = GROUP_WEIGHT_MAX, .verbs = {"add"},
     .help = "the cell's share of the names, 0 to 100; by default a new cell gets 1, and a "
             "member keeps its weight. With 0, the cell has only pinned names"},
    {"restored", SETS_FLAG(struct group_command, goal.restored), .verbs = {"add"},
     .help = "replace the member of the same name, although the cell's backup is from before "
             "that member joined; that member must have stopped permanently"},
    {"discard-duplicates", SETS_FLAG(struct group_command, goal.discards_duplicates),
     .verbs = {"add", "remove"},
     .help = "readmit restored cells although that deletes copies of top-level names which might "
             "be the only or the newest ones"},
    {"lost", SETS_FLAG(struct group_command, goal.lost), .verbs = {"remove"},
     .help = "the cell has stopped permanently, so give up its names"},
    {"no-survivor", SETS_FLAG(struct group_command, goal.no_survivor),
     .verbs = {"add", "remove"},
     .help = "no cell serves the group: all are lost or await readmission, including those that "
             "joined after the backups"},
    {"give-up", .argument = "CELL", .take = take_given_up, .rank = 1, .verbs = {"add"},
     .help = "also give up CELL, which is lost and has no backup, as remove --lost would; may be "
             "repeated"},
    {"acls-from", .argument = "CELL", SETS_TEXT(struct group_command, acls_from), .rank = 1,
     .verbs = {"add", "remove"},
     .help = "if the root cell is lost, keep CELL's access lists and credentials; needed if the "
             "surviving cells have different ones"},
    {"above", .argument = "TOKEN", .take = take_above, .max = ABOVE_MAX, .rank = 1,
     .verbs = {"add", "remove"},
     .help = "also raise all fencing tokens above TOKEN; needed only when cells are readmitted or "
             "given up, and lockctl health has asked for it"},
    {"remove", SETS_FLAG(struct group_command, removes_pin), .verbs = {"pin"},
     .help = "remove the pin, and move NAME to its default cell"},
    {"max-pause", .argument = "D", SETS_DURATION(struct group_command, goal.freeze_ms), .min = 1,
     .max = GROUP_LARGE_FREEZE_MS_MAX, .expects = "a duration of at least 1ms and at most 1h",
     .verbs = {"add", "remove", "move", "pin"},
     .help = "how long a move may pause the writes to its directory, up to 1h; default 800ms. A "
             "directory above 20,000 nodes or 8 MiB needs several seconds or more"},
    {"max-wait", .argument = "D", SETS_DURATION(struct group_command, goal.bind_ms), .min = 1,
     .verbs = {"add", "remove", "move", "pin"},
     .help = "how long the holders of a directory's locks and ephemeral nodes may take to open "
             "a session at the new cell; default 60s"},
    OPTIONS_END};

/* Sets `c->goal.name` to the path in the first argument, without the prefix /ls/<group>/.  Returns
 * false after printing an error. */
static bool take_path(struct group_command *c)
{
    c->full_name = full_name(c->ctl, c->arguments[0]);
    if (c->full_name == NULL) {
        return false;
    }
    const struct bytes path = below_cell(text_of(c->full_name));
    c->goal.name = path.size == 0 ? bytes_of(NULL, 0) : bytes_of(path.chars + 1, path.size - 1);
    return true;
}

/* ------------------------------------------------------------------- cells */

static struct remote *find(struct group_command *c, const char *what, const char *endpoints)
{
    /* Refuse white space in the list of endpoints, except in a socket path: "a b" would be taken
     * for one host name. */
    struct remote *r =
        endpoints[strcspn(endpoints, "\n\t ")] != 0 && strncmp(endpoints, "unix:", 5) != 0
            ? NULL
            : remote_find(&c->all, /* id= */ 0, bytes_of_text(endpoints));
    if (r == NULL) {
        usage_error(c->ctl, "%s must be a list of HOST[:PORT], separated by commas", what);
    }
    return r;
}

/* Checks that the endpoints of --advertise lead to the cell that `facts` describes and to no other,
 * then stores them in `facts`.  Clients will rely on the map's endpoints, so a typo must not get
 * into it. */
static enum exit_code check_advertised(struct group_command *c, struct remote_facts *facts)
{
    struct remote_facts found;
    struct remote *r = find(c, "--advertise", c->advertise);
    const enum exit_code code = r == NULL ? EXIT_USAGE : remote_describe(r, &found);
    if (code == EXIT_DONE && found.id != facts->id) {
        print_error(c->ctl, /* name= */ NULL, "--advertise leads to the cell %s, not to %s",
                    found.name, facts->name);
        return EXIT_CONFLICT;
    }
    const char *foreign = code == EXIT_DONE ? remote_foreign_endpoint(r) : NULL;
    if (foreign != NULL) {
        print_error(c->ctl, /* name= */ NULL,
                    "--advertise has %s, which leads to a cell other than %s", foreign,
                    facts->name);
        return EXIT_CONFLICT;
    }
    snprintf(facts->endpoints, sizeof facts->endpoints, "%s", c->advertise);
    return code;
}

static enum exit_code withhold_unknown_credential(const struct lockctl *ctl, struct remote *r)
{
    struct wire_request request = remote_request(OP_CLIENT_IDENTIFY);
    struct wire_reply reply;
    const enum exit_code code = remote_ask(r, &request, &reply);
    if (code != EXIT_DONE || reply.error != WIRE_DENIED) {
        return code;
    }
    print_error(ctl, /* name= */ NULL,
                "the cell at %s doesn't know your credential; continuing without it until the "
                "cell has the group's ACLs",
                remote_endpoints(r));
    return remote_use_credential(r, /* uses= */ false) ? EXIT_DONE : EXIT_OTHER;
}

static struct group_cell cell_of(const struct remote_facts *facts)
{
    return (struct group_cell){.name = bytes_of_text(facts->name),
                               .id = facts->id,
                               .endpoints = bytes_of_text(facts->endpoints)};
}

/* The map gets the advertised addresses, because the given ones may be a tunnel that only this
 * client has.  But the user should learn if clients like this one won't find the cell. */
static void warn_of_unreachable(const struct group_command *c, const char *given,
                                const struct remote_facts *facts)
{
    if (strncmp(given, "unix:", 5) != 0 && strstr(facts->endpoints, given) == NULL &&
        !c->ctl->only_given && !remote_responds(&c->all, facts->endpoints)) {
        print_error(c->ctl, "warning",
                    "the map will list the cell %s at %s, which this client can't reach; to list "
                    "a load balancer instead: lockctl group add ADDRESS --advertise ADDRESS",
                    facts->name, facts->endpoints);
    }
}

/* Reads the id, name and client endpoints of the cell at `endpoints`, for `group create` or `group
 * add`. */
static enum exit_code describe(struct group_command *c, const char *endpoints,
                               struct remote_facts *ret_facts)
{
    struct remote *r = find(c, "ENDPOINTS", endpoints);
    enum exit_code code = r == NULL ? EXIT_USAGE : remote_describe(r, ret_facts);
    if (code == EXIT_DONE && c->advertise != NULL) {
        code = check_advertised(c, ret_facts);
    }
    if (code == EXIT_DONE && ret_facts->endpoints[0] == 0) {
        return usage_error(c->ctl,
                           "the cell %s reports no address for clients; give --advertise",
                           ret_facts->name);
    }
    if (code == EXIT_DONE && c->advertise == NULL) {
        warn_of_unreachable(c, endpoints, ret_facts);
    }
    if (code == EXIT_DONE && c->goal.kind == MOVER_ADD && c->ctl->credential != NULL) {
        code = withhold_unknown_credential(c->ctl, r);
    }
    return code;
}

static void set_goal_cell(struct mover_goal *goal, const struct remote_facts *facts)
{
    const struct group_cell cell = cell_of(facts);
    goal->cell = cell.name;
    goal->id = cell.id;
    goal->endpoints = cell.endpoints;
}

/* Checks that the prefix /ls/<group> of the NAME argument refers to the group at --endpoints.
 * Later steps ignore the prefix, so without this check they could act on a directory of the same
 * name in the wrong group. */
static enum exit_code check_group_of_name(const struct group_command *c, struct remote *entry)
{
    struct wire_request request = remote_request(OP_NODE_STAT);
    struct wire_reply reply;
    request.name = text_of(c->full_name);
    request.name.size -= below_cell(request.name).size;
    request.level = WIRE_STALE; /* A waiting cell answers no other reads. */
    const enum exit_code code = remote_ask(entry, &request, &reply);
    if (code == EXIT_DONE && reply.error == WIRE_BAD_NAME) {
        return usage_error(c->ctl, "the cell at %s isn't part of %.*s; check --endpoints",
                           c->ctl->endpoints, width(request.name), request.name.chars);
    }
    return code;
}

/* Contacts the cell at --endpoints, so that later requests reach it at that address whatever the
 * shard map says.  With --lost, the cell may have been restored from a backup, so it is also added
 * to the cells that may be readmitted to the group. */
static enum exit_code contact_entry_cell(struct group_command *c)
{
    struct remote_facts *facts = &c->facts[GROUP_CELLS_MAX];
    struct remote *r = find(c, "--endpoints", c->ctl->endpoints);
    const enum exit_code code = r == NULL ? EXIT_USAGE : remote_describe(r, facts);
    if (code == EXIT_DONE && c->goal.lost && facts->endpoints[0] != 0) {
        c->restored_cells[c->goal.restored_count++] = cell_of(facts);
    }
    return code == EXIT_DONE && c->full_name != NULL ? check_group_of_name(c, r) : code;
}

static enum exit_code drive(struct group_command *c, enum mover_goal_kind kind)
{
    c->goal.kind = kind;
    const enum exit_code code = contact_entry_cell(c);
    return code != EXIT_DONE ? code : drive_mover(&c->all, &c->goal);
}

/* ------------------------------------------------------------------- verbs */

static enum exit_code create(struct group_command *c)
{
    c->goal.kind = MOVER_CREATE;
    c->goal.group_name = bytes_of_text(c->arguments[0]);
    const enum exit_code code = describe(c, c->ctl->endpoints, &c->facts[0]);
    set_goal_cell(&c->goal, &c->facts[0]);
    return code != EXIT_DONE ? code : drive_mover(&c->all, &c->goal);
}

static enum exit_code add(struct group_command *c)
{
    if (c->count > 1 && (c->advertise != NULL || c->goal.has_weight)) {
        return usage_error(c->ctl,
                           "--advertise and --weight are for one cell; the endpoints of one "
                           "cell are separated by commas");
    }
    c->goal.kind = MOVER_ADD;
    for (int i = 0; i < c->count; i++) {
        const enum exit_code code = describe(c, c->arguments[i], &c->facts[i]);
        if (code != EXIT_DONE) {
            return code;
        }
        if (c->facts[i].id != c->facts[0].id) {
            c->restored_cells[c->goal.restored_count++] = cell_of(&c->facts[i]);
        }
    }
    set_goal_cell(&c->goal, &c->facts[0]);
    return drive(c, MOVER_ADD);
}

static enum exit_code remove_cell(struct group_command *c)
{
    if (c->count > 1 && !c->goal.lost) {
        return usage_error(c->ctl, "only lost cells can be removed together; give one CELL");
    }
    c->goal.cell = bytes_of_text(c->arguments[0]);
    for (int i = 1; i < c->count; i++) {
        c->lost_cells[c->goal.lost_count++] = bytes_of_text(c->arguments[i]);
    }
    return drive(c, MOVER_REMOVE);
}

static enum exit_code move(struct group_command *c)
{
    if (c->count == 0) {
        return drive(c, MOVER_REBALANCE);
    }
    if (c->count == 1) {
        return usage_error(c->ctl, "NAME CELL or nothing is expected after move");
    }
    c->goal.cell = bytes_of_text(c->arguments[1]);
    return take_path(c) ? drive(c, MOVER_MOVE) : EXIT_USAGE;
}

static enum exit_code pin(struct group_command *c)
{
    const bool removes = c->removes_pin;
    if (c->count != (removes ? 1 : 2)) {
        return usage_error(c->ctl, "NAME CELL or --remove NAME is expected after pin");
    }
    c->goal.cell = bytes_of_text(removes ? "" : c->arguments[1]);
    return take_path(c) ? drive(c, removes ? MOVER_UNPIN : MOVER_PIN) : EXIT_USAGE;
}

static enum exit_code show(struct group_command *c)
{
    if (c->count > 0 && !take_path(c)) {
        return EXIT_USAGE;
    }
    c->goal.name = group_top(c->goal.name);
    return drive(c, MOVER_SHOW);
}

static enum exit_code confirm(struct group_command *c)
{
    struct remote *r = find(c, "--endpoints", c->ctl->endpoints);
    return r == NULL ? EXIT_USAGE : confirm_cell(c->ctl, r);
}

static const struct group_verb {
    const char *name;
    enum exit_code (*run)(struct group_command *c);
    int least, most; /* The minimum and maximum number of arguments. */
    const char *expected;
} verbs[] = {
    {"create", create, 1, 1, "the group's NAME is"},
    {"add", add, 1, GROUP_CELLS_MAX, "the cell's ENDPOINTS are"},
    {"remove", remove_cell, 1, GROUP_CELLS_MAX - 1, "the name of a CELL is"},
    {"move", move, 0, 2, "NAME CELL or nothing is"},
    {"pin", pin, 1, 2, "NAME CELL or --remove NAME is"},
    {"show", show, 0, 1, "at most one NAME is"},
    {"confirm", confirm, 0, 0, "--endpoints selects the cell, so nothing is"},
};

static enum exit_code refuse_verb(const struct lockctl *ctl, const char *typed)
{
    static const struct {
        const char *word, *here;
    } habits[] = {
        {"balance", "move"},    {"delete", "remove"},  {"drain", "add ENDPOINTS --weight 0"},
        {"info", "show"},       {"init", "create"},    {"join", "add"},
        {"leave", "remove"},    {"list", "show"},      {"ls", "show"},
        {"mv", "move"},         {"rebalance", "move"}, {"resume", "move"},
        {"rm", "remove"},       {"status", "show"},    {"unpin", "pin --remove"},
        {"where", "show NAME"},
    };
    struct nearest nearest = {.typed = typed};
    for (size_t i = 0; i < sizeof verbs / sizeof verbs[0]; i++) {
        nearest_consider(&nearest, verbs[i].name);
    }
    const char *proposal = nearest.word;
    for (size_t i = 0; i < sizeof habits / sizeof habits[0]; i++) {
        proposal = strcmp(typed, habits[i].word) == 0 ? habits[i].here : proposal;
    }
    return proposal != NULL
               ? usage_error(ctl, "there is no such verb; did you mean group %s?", proposal)
               : expect_verb(ctl);
}

static enum exit_code run(struct group_command *c, const struct group_verb *verb)
{
    if (!check_verb_options(c->ctl, verb->name)) {
        return EXIT_USAGE;
    }
    if (c->count < verb->least || c->count > verb->most) {
        return usage_error(c->ctl, "%s expected after %s", verb->expected, verb->name);
    }
    if (c->advertise != NULL && strstr(c->advertise, "unix:/") != NULL) {
        return usage_error(c->ctl,
                           "--advertise takes addresses that all clients can reach, not a "
                           "local socket");
    }
    remotes_begin(&c->all, c->ctl);
    c->goal.entry = bytes_of_text(c->ctl->endpoints);
    c->goal.acls_from = bytes_of_text(c->acls_from != NULL ? c->acls_from : "");
    c->goal.lost_cells = c->lost_cells;
    c->goal.restored_cells = c->restored_cells;
    c->goal.timeout_ms = (uint32_t)c->ctl->timeout_ms;
    const enum exit_code code = verb->run(c);
    remotes_end(&c->all);
    return code;
}

static enum exit_code parse_and_run(struct group_command *c, struct lockctl *ctl, int argc,
                                    char **argv)
{
    if (!parse_options(ctl, argc, argv, c)) {
        return EXIT_USAGE;
    }
    const char *typed = optind < argc ? argv[optind] : "";
    for (size_t i = 0; i < sizeof verbs / sizeof verbs[0]; i++) {
        if (strcmp(typed, verbs[i].name) == 0) {
            c->arguments = argv + optind + 1;
            c->count = argc - optind - 1;
            return run(c, &verbs[i]);
        }
    }
    return refuse_verb(ctl, typed);
}

static enum exit_code cmd_group(struct lockctl *ctl, int argc, char **argv)
{
    struct group_command c = {.ctl = ctl};
    const enum exit_code code = parse_and_run(&c, ctl, argc, argv);
    free(c.full_name);
    return code;
}

const struct command group_command = {
    .name = "group",
    .run = cmd_group,
    .driver = DRIVER_COMMAND,
    .options = group_options,
    .forms = {{.verb = "create", .operands = "NAME",
               .help = "make the cell of --endpoints the root of a new group, keeping its data"},
              {.verb = "add", .operands = "ENDPOINTS...",
               .help = "add the cell at ENDPOINTS, readmit a restored cell, or change a "
                       "member's weight or endpoints; then move all names to their default "
                       "cells"},
              {.verb = "remove", .operands = "CELL...",
               .help = "move a cell's names to the other cells, and take it out of the group"},
              {.verb = "move", .operands = "[NAME CELL]",
               .help = "move NAME to CELL; without arguments, finish interrupted work, copy the "
                       "root cell's ACLs to all cells, and move all names to their default "
                       "cells"},
              {.verb = "pin", .operands = "{NAME CELL | --remove NAME}",
               .help = "make CELL the default cell of NAME, and move NAME there"},
              {.verb = "show", .operands = "[NAME]",
               .help = "print the cells and any pending work; with NAME, print its current and "
                       "its default cell"},
              {.verb = "confirm", .operands = "",
               .help = "let the cell of --endpoints serve again after a restart, although it "
                       "can't ask the other cells; only if nobody has removed or replaced it"}},
    .summary = "Shard one namespace over several cells, and move names among them.",
    .text = "Each top-level name is stored in one cell, together with everything below it.\n"
            "Its locks, handles and watches move with it. --endpoints may name any cell of\n"
            "the group. If one of these commands is interrupted, run it again to finish it.\n",
    .notes = "With ACLs, you must be on the list that the directory acl names for both write\n"
             "and change, and you must have the same principal in all cells.\n\n"
             "Exit status: 65 refused; 66 no such group, cell or name; 69 a cell doesn't\n"
             "answer; 75 some names could not be moved, or another lockctl group is running.\n"};
