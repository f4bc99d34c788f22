/* SPDX-License-Identifier: Apache-2.0
 *
 * quota.c -- lockctl quota: shows and sets the limits of a directory or a principal.
 */
#include "tools/lockctl/client/master.h"

#include "tools/lockctl/cli/commands.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct quota_query {
    const struct lockctl *ctl;
    struct master master;
    char *name;            /* The directory's full name; malloc'ed; NULL: none. */
    const char *principal; /* NULL: none. */
    bool sets_nodes, sets_bytes, removes;
    uint64_t nodes, bytes; /* LOCKD_ANY: no limit. */
    struct master_cells cells;
    const char *cell; /* In a group, the cell whose quotas are shown; else "". */
    bool omits_cells; /* The other cells of the group aren't asked. */
    size_t found;
    bool is_set; /* The cell has accepted the new limits. */
};

typedef void quota_visit(struct quota_query *q, const struct wire_quota *quota);

/* ------------------------------------------------------------------- reading */

static bool is_wanted(const struct quota_query *q, const struct wire_quota *quota)
{
    if (q->principal != NULL) {
        return text_equals(quota->principal, text_of(q->principal));
    }
    return q->name == NULL ||
           (quota->principal.size == 0 &&
            text_equals(below_cell(quota->name), below_cell(text_of(q->name))));
}

static bool is_single(const struct quota_query *q)
{
    return q->name != NULL || q->principal != NULL;
}

/* Sends a request to the master, with retries until --timeout.  Prints the reason for a
 * failure. */
static enum exit_code ask(struct quota_query *q, struct wire_request request,
                          struct wire_reply *ret_reply)
{
    request.if_generation = request.if_instance = LEASE_ANY;
    const enum exit_code code = master_ask(&q->master, &request, ret_reply);
    if (code != EXIT_DONE || ret_reply->error == WIRE_OK || ret_reply->error == WIRE_NO_NODE) {
        return code;
    }
    (void)master_refused(&q->master, ret_reply);
    return ret_reply->error == WIRE_DENIED ? EXIT_DENIED : EXIT_OTHER;
}

/* Handles a quota that may be missing from the list: a master of version 0.3.0 lists only its
 * first quotas.  A directory's stat has that directory's quota. */
static enum exit_code read_unlisted(struct quota_query *q, quota_visit *visit)
{
    if (q->name == NULL) {
        print_error(q->ctl, q->principal,
                    "the answer is incomplete: this cell lists only its first %d quotas; "
                    "upgrade its replicas%s",
                    WIRE_OVERVIEW_MAX,
                    q->sets_nodes != q->sets_bytes ? ", or set both --nodes and --bytes" : "");
        /* A quota that was just set isn't undone by this. */
        return q->is_set ? EXIT_DONE : EXIT_OTHER;
    }
    struct wire_reply reply;
    const enum exit_code code =
        ask(q, (struct wire_request){.method = OP_NODE_STAT, .name = text_of(q->name)}, &reply);
    if (code == EXIT_DONE && reply.error == WIRE_OK && reply.quota != NULL) {
        q->found++;
        visit(q, reply.quota);
    }
    return code;
}

/* Visits the wanted quotas of one cell.  Prints the reason for a failure. */
static enum exit_code read_quotas(struct quota_query *q, quota_visit *visit)
{
    struct wire_request request = {.method = OP_CELL_OVERVIEW, .limit = WIRE_OVERVIEW_MAX};
    for (;;) {
        struct wire_reply reply;
        const enum exit_code code = ask(q, request, &reply);
        if (code != EXIT_DONE || reply.overview == NULL) {
            return code;
        }
        const struct wire_overview *page = reply.overview;
        for (size_t i = 0; i < page->quotas_count; i++) {
            if (is_wanted(q, &page->quotas[i])) {
                q->found++;
                visit(q, &page->quotas[i]);
            }
        }
        if (page->quotas_count < WIRE_OVERVIEW_MAX || (is_single(q) && q->found > 0)) {
            return EXIT_DONE;
        }
        if (page->quotas_next <= request.page_cursor) {
            return read_unlisted(q, visit);
        }
        request.page_cursor = page->quotas_next;
    }
}

/* ------------------------------------------------------------------- showing */

static void print_one(struct quota_query *q, const struct wire_quota *quota)
{
    char *name = strndup(quota->name.size > 0 ? quota->name.chars : "", quota->name.size);
    char *principal =
        strndup(quota->principal.size > 0 ? quota->principal.chars : "", quota->principal.size);
    const struct lockd_quota shown = {.name = name != NULL ? name : "",
                                      .principal = principal != NULL ? principal : "",
                                      .nodes = quota->nodes,
                                      .bytes = quota->bytes,
                                      .used_nodes = quota->used_nodes,
                                      .used_bytes = quota->used_bytes};
    if (q->ctl->output == OUTPUT_JSON) {
        print_json_quota(&shown, q->cell, q->omits_cells);
    } else {
        if (shown.principal[0] != 0) {
            printf("principal %s%s%s  ", shown.principal, q->cell[0] != 0 ? " in " : "",
                   q->cell);
        } else {
            printf("%s  ", shown.name);
        }
        print_quota(&shown);
        putchar('\n');
    }
    free(name);
    free(principal);
}

/* Shows the quotas of each listed cell, and continues after a cell that fails. */
static enum exit_code show_cells(struct quota_query *q)
{
    enum exit_code code = EXIT_DONE;
    for (uint32_t i = 0; i < q->cells.count; i++) {
        q->cell = q->name == NULL ? q->cells.all[i].name : "";
        const enum exit_code next =
            master_go_to(&q->master, &q->cells, i) ? read_quotas(q, print_one) : EXIT_OTHER;
        if (next != EXIT_DONE && i > 0) {
            print_error(q->ctl, /* name= */ NULL,
                        "the answer is incomplete: quotas of the cell %s are missing; see: "
                        "lockctl group show",
                        q->cell);
        }
        code = code == EXIT_DONE ? next : code;
    }
    return code;
}

static enum exit_code show(struct quota_query *q)
{
    const bool with_others = !is_single(q);
    enum exit_code code = master_list_cells(&q->master, with_others, &q->cells);
    if (code != EXIT_DONE) {
        return code;
    }
    q->omits_cells = q->name == NULL && q->cells.is_partial;
    q->found = 0;
    code = show_cells(q);
    if (code != EXIT_DONE && q->found > 0 && q->ctl->output == OUTPUT_JSON) {
        puts("{\"more\":true}");
    } else if (code == EXIT_DONE && q->omits_cells && !q->is_set) {
        print_error(q->ctl, /* name= */ NULL,
                    "the answer is incomplete: it has the quotas of the cell %s only; repeat the "
                    "command in the other cells; see: lockctl group show",
                    q->cell);
    }
    if (code == EXIT_DONE && q->found == 0 && !q->is_set) {
        print_error(q->ctl, q->name != NULL ? q->name : q->principal,
                    "there is no quota that you may see; operators see all that exist, and so "
                    "does root on the machine of the master%s%s: lockctl --endpoints "
                    "unix:DATA_DIR/lockd.sock quota",
                    q->master.followed[0] != 0 ? " of the cell " : "", q->master.followed);
        master_note_detour(&q->master);
    }
    return code;
}

/* ------------------------------------------------------------------- setting */

/* Keeps the current value of each limit that the command line doesn't give. */
static void keep_limits(struct quota_query *q, const struct wire_quota *quota)
{
    q->nodes = q->sets_nodes ? q->nodes : quota->nodes;
    q->bytes = q->sets_bytes ? q->bytes : quota->bytes;
}

static enum exit_code set(struct quota_query *q)
{
    const enum exit_code code =
        q->sets_nodes && q->sets_bytes ? EXIT_DONE : read_quotas(q, keep_limits);
    if (code != EXIT_DONE) {
        return code;
    }
    struct wire_request request = {.method = OP_CELL_CONFIGURE,
                                   .if_generation = LEASE_ANY,
                                   .if_instance = LEASE_ANY,
                                   .sets_quota = true,
                                   .quota_nodes = q->nodes,
                                   .quota_bytes = q->bytes};
    if (q->name != NULL) {
        request.name = text_of(q->name);
    } else {
        request.owner = text_of(q->principal);
    }
    return master_change(&q->master, &request, /* is_executed= */ NULL);
}

/* ------------------------------------------------------------------- command */

static bool take_limit(const struct option_input *in)
{
    struct quota_query *q = in->target;
    const bool of_nodes = strcmp(in->row->name, "nodes") == 0;
    uint64_t *limit = of_nodes ? &q->nodes : &q->bytes;
    *(of_nodes ? &q->sets_nodes : &q->sets_bytes) = true;
    if (strcmp(in->argument, "none") == 0) {
        *limit = LOCKD_ANY;
        return true;
    }
    if ((of_nodes ? parse_number : parse_size)(in->argument, limit)) {
        return true;
    }
    usage_error(q->ctl, "%s takes %s, or none", in->name, in->row->expects);
    return false;
}

static const struct option_row quota_options[] = {
    {"principal", .argument = "P", SETS_TEXT(struct quota_query, principal),
     .help = "use the quota of the principal P instead of a directory's"},
    {"nodes", .argument = "N", .take = take_limit, .expects = "a number",
     .help = "allow at most N nodes; none removes the limit"},
    {"bytes", .argument = "SIZE", .take = take_limit, .expects = "a size such as 64MiB",
     .help = "allow at most SIZE of content, such as 64MiB; none removes the limit"},
    {"remove", SETS_FLAG(struct quota_query, removes), .excludes = {"--nodes", "--bytes"},
     .help = "remove the quota"},
    OPTIONS_END};

static bool take_line(struct quota_query *q, int argc, char **argv)
{
    struct lockctl *ctl = (struct lockctl *)q->ctl;
    if (!parse_options(ctl, argc, argv, q)) {
        return false;
    }
    if (q->removes && (q->sets_nodes || q->sets_bytes)) {
        usage_error(ctl, "--remove can't be combined with --nodes or --bytes");
        return false;
    }
    q->sets_nodes |= q->removes;
    q->sets_bytes |= q->removes;
    if (argc > optind && q->principal != NULL) {
        usage_error(ctl, "give either a NAME or --principal, not both");
        return false;
    }
    if (argc > optind) {
        q->name = take_name(ctl, argc, argv);
        return q->name != NULL;
    }
    if (q->sets_nodes && q->principal == NULL) {
        usage_error(ctl, "give the directory or the --principal to limit");
        return false;
    }
    return true;
}

static enum exit_code cmd_quota(struct lockctl *ctl, int argc, char **argv)
{
    struct quota_query q = {.ctl = ctl, .nodes = LOCKD_ANY, .bytes = LOCKD_ANY};
    enum exit_code code = EXIT_USAGE;
    if (take_line(&q, argc, argv)) {
        code = EXIT_OTHER;
        if (master_begin(&q.master, ctl)) {
            q.master.name = q.name;
            const bool sets = q.sets_nodes || q.sets_bytes;
            const bool removes = sets && q.nodes == LOCKD_ANY && q.bytes == LOCKD_ANY;
            code = sets ? set(&q) : EXIT_DONE;
            q.is_set = sets;
            code = code == EXIT_DONE && !removes ? show(&q) : code;
            master_end(&q.master);
        }
    }
    free(q.name);
    return code;
}

const struct command quota_command = {
    .name = "quota",
    .run = cmd_quota,
    .driver = DRIVER_COMMAND,
    .options = quota_options,
    .forms = {{.operands = "[NAME]"}},
    .summary = "Show or set the quota of a directory or a principal.",
    .text = "The quota of the directory NAME counts all nodes below it, and the quota of a\n"
            "principal counts the nodes that it created. Without NAME or --principal, shows\n"
            "all quotas.\n",
    .notes = "A write that would exceed a quota fails with exit status 75. lockctl stat shows\n"
             "the quotas of a directory and of its owner. Needs the same rights as member.\n"};
