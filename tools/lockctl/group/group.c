/* SPDX-License-Identifier: Apache-2.0
 *
 * group.c -- lockctl group: makes a goal for the mover of the command line.
 */
#include "tools/lockctl/group/internal.h"

#include "libclient/shared/nearest.h"
#include "tools/lockctl/os/clock.h"

#include <getopt.h>
#include <stdio.h>
#include <stdlib.h>

/* A restored cell's revisions begin at the Unix time times 2^21, which no cell can overtake. */
enum { REVISION_BITS = 21 };

enum group_option {
    ADVERTISE = 1 << 8,
    WEIGHT = 1 << 9,
    RESTORED = 1 << 10,
    LOST = 1 << 11,
    REMOVE = 1 << 12,
    MAX_PAUSE = 1 << 13,
    MAX_WAIT = 1 << 14,
    NO_SURVIVOR = 1 << 15,
    OF_MOVES = MAX_PAUSE | MAX_WAIT,
};

static const struct option options[] = {
    {"advertise", required_argument, NULL, ADVERTISE},
    {"weight", required_argument, NULL, WEIGHT},
    {"restored", no_argument, NULL, RESTORED},
    {"lost", no_argument, NULL, LOST},
    {"no-survivor", no_argument, NULL, NO_SURVIVOR},
    {"remove", no_argument, NULL, REMOVE},
    {"max-pause", required_argument, NULL, MAX_PAUSE},
    {"max-wait", required_argument, NULL, MAX_WAIT},
    OPTIONS_END,
};

struct group_command {
    const struct lockctl *ctl;
    unsigned given; /* Of enum group_option. */
    const char *advertise;
    char **arguments; /* After the verb. */
    int count;
    char *full_name; /* malloc'ed; the goal's name points into it. */
    struct remotes all;
    struct mover_goal goal;
    struct remote_facts facts[GROUP_CELLS_MAX];
    struct bytes lost_cells[GROUP_CELLS_MAX];
    struct group_cell restored_cells[GROUP_CELLS_MAX];
};

/* --------------------------------------------------------------- arguments */

static bool take_limit(const struct lockctl *ctl, const char *option, uint32_t *ret_ms)
{
    uint64_t ms = 0;
    const bool valid = take_duration(ctl, option, optarg, /* min_ms= */ 1, &ms);
    *ret_ms = (uint32_t)ms;
    return valid;
}

/* False: refused with a message. */
static bool take_option(struct group_command *c, int option)
{
    uint64_t weight = 0;
    c->given |= (unsigned)option;
    switch (option) {
    case ADVERTISE:
        c->advertise = optarg;
        return true;
    case WEIGHT:
        if (!parse_number(optarg, &weight) || weight > GROUP_WEIGHT_MAX) {
            usage_error(c->ctl, "--weight takes a number from 0 to %d", GROUP_WEIGHT_MAX);
            return false;
        }
        c->goal.has_weight = true;
        c->goal.weight = (uint32_t)weight;
        return true;
    case MAX_PAUSE:
        if (!take_limit(c->ctl, "--max-pause", &c->goal.freeze_ms)) {
            return false;
        }
        if (c->goal.freeze_ms > GROUP_FREEZE_MS_MAX) {
            usage_error(c->ctl, "--max-pause is at most %ds", GROUP_FREEZE_MS_MAX / 1000);
        }
        return c->goal.freeze_ms <= GROUP_FREEZE_MS_MAX;
    case MAX_WAIT:
        return take_limit(c->ctl, "--max-wait", &c->goal.bind_ms);
    default:
        return true;
    }
}

/* Sets the goal's name to the path below the group.  False: refused with a message. */
static bool take_path(struct group_command *c)
{
    c->full_name = full_name(c->ctl, c->arguments[0]);
    if (c->full_name == NULL) {
        return false;
    }
    const struct wire_text path = below_cell(text_of(c->full_name));
    c->goal.name = path.size == 0 ? bytes_of(NULL, 0) : bytes_of(path.data + 1, path.size - 1);
    return true;
}

/* ------------------------------------------------------------------- cells */

static struct remote *find(struct group_command *c, const char *what, const char *endpoints)
{
    /* A blank would make one host of two. */
    struct remote *r =
        endpoints[strcspn(endpoints, "\n\t ")] != 0 && strncmp(endpoints, "unix:", 5) != 0
            ? NULL
            : remote_find(&c->all, /* id= */ 0, bytes_of_text(endpoints));
    if (r == NULL) {
        usage_error(c->ctl, "%s is a list of HOST[:PORT], separated by commas", what);
    }
    return r;
}

/* Clients will depend on these endpoints, so a slip must not get into the map. */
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
                    "--advertise has %s, which leads to another cell than %s", foreign,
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
                "the cell at %s doesn't know your credential; going on without it until the "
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

/* Asks the cell of CREATE or ADD who it is. */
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

/* The mover gets only the path, which another group may have too. */
static enum exit_code check_group_of_name(const struct group_command *c, struct remote *entry)
{
    struct wire_request request = remote_request(OP_NODE_STAT);
    struct wire_reply reply;
    request.name = text_of(c->full_name);
    request.name.size -= below_cell(request.name).size;
    const enum exit_code code = remote_ask(entry, &request, &reply);
    if (code == EXIT_DONE && reply.error == WIRE_BAD_NAME) {
        return usage_error(c->ctl, "the cell at %s is no part of %.*s; check --endpoints",
                           c->ctl->endpoints, width(request.name), request.name.data);
    }
    return code;
}

/* The cell of --endpoints is then reached there, whatever the map says.  It may be a restored
 * cell that the change must readmit. */
static enum exit_code contact_entry_cell(struct group_command *c)
{
    struct remote_facts *facts = &c->facts[GROUP_CELLS_MAX - 1];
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
    if (c->count > 1 && (c->given & (ADVERTISE | WEIGHT)) != 0) {
        return usage_error(c->ctl,
                           "--advertise and --weight are for one cell; the endpoints of one "
                           "cell are separated by commas");
    }
    c->goal.kind = MOVER_ADD;
    c->goal.restored = (c->given & RESTORED) != 0;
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
    c->goal.lost = (c->given & LOST) != 0;
    if (c->count > 1 && !c->goal.lost) {
        return usage_error(c->ctl, "only lost cells are removed together; give one CELL");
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
    const bool removes = (c->given & REMOVE) != 0;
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

static const struct group_verb {
    const char *name;
    enum exit_code (*run)(struct group_command *c);
    int least, most; /* Arguments. */
    const char *expected;
    unsigned options;
} verbs[] = {
    {"create", create, 1, 1, "the group's NAME is", ADVERTISE},
    {"add", add, 1, GROUP_CELLS_MAX - 1, "the cell's ENDPOINTS are",
     ADVERTISE | WEIGHT | RESTORED | NO_SURVIVOR | OF_MOVES},
    {"remove", remove_cell, 1, GROUP_CELLS_MAX - 1, "the name of a CELL is",
     LOST | NO_SURVIVOR | OF_MOVES},
    {"move", move, 0, 2, "NAME CELL or nothing is", OF_MOVES},
    {"pin", pin, 1, 2, "NAME CELL or --remove NAME is", REMOVE | OF_MOVES},
    {"show", show, 0, 1, "at most one NAME is", 0},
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
               : usage_error(ctl, "create, add, remove, move, pin or show is expected");
}

static enum exit_code run(struct group_command *c, const struct group_verb *verb)
{
    for (const struct option *o = options; o->name != NULL; o++) {
        if ((c->given & ~verb->options & (unsigned)o->val) != 0) {
            return usage_error(c->ctl, "%s has no option --%s", verb->name, o->name);
        }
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
    c->goal.lost_cells = c->lost_cells;
    c->goal.restored_cells = c->restored_cells;
    c->goal.no_survivor = (c->given & NO_SURVIVOR) != 0;
    c->goal.timeout_ms = (uint32_t)c->ctl->timeout_ms;
    c->goal.revision_floor = (clock_us(CLOCK_REALTIME) / 1000000 + 1) << REVISION_BITS;
    const enum exit_code code = verb->run(c);
    remotes_end(&c->all);
    return code;
}

static enum exit_code parse_and_run(struct group_command *c, struct lockctl *ctl, int argc,
                                    char **argv)
{
    for (int option; (option = next_option(ctl, argc, argv, "h", options)) != -1;) {
        if (!take_option(c, option)) {
            return EXIT_USAGE;
        }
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

enum exit_code cmd_group(struct lockctl *ctl, int argc, char **argv)
{
    struct group_command c = {.ctl = ctl};
    const enum exit_code code = parse_and_run(&c, ctl, argc, argv);
    free(c.full_name);
    return code;
}
