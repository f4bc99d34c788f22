/* SPDX-License-Identifier: Apache-2.0
 *
 * quota.c -- lockctl quota: shows and sets how much a directory or a principal may have.
 */
#include "tools/lockctl/admin_request.h"

#include "tools/lockctl/clock.h"

#include <getopt.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct quota {
    const struct lockctl *ctl;
    struct admin_request request;
    char *name;            /* Of the directory, in full; malloc'ed; NULL: none. */
    const char *principal; /* NULL: none. */
    bool sets_nodes, sets_bytes;
    uint64_t nodes, bytes; /* LOCKD_ANY: no limit. */
};

/* ------------------------------------------------------------------- showing */

static bool is_wanted(const struct quota *q, const struct wire_quota *quota)
{
    if (q->principal != NULL) {
        return text_equals(quota->principal, text_of(q->principal));
    }
    return q->name == NULL ||
           (quota->principal.size == 0 &&
            text_equals(below_cell(quota->name), below_cell(text_of(q->name))));
}

/* Reads the quotas that the master lists.  NULL: failed with a message. */
static const struct wire_overview *read_quotas(struct quota *q, enum exit_code *ret_code)
{
    struct admin_request *a = &q->request;
    struct wire_request request = {.method = OP_CELL_OVERVIEW,
                                   .limit = WIRE_OVERVIEW_MAX,
                                   .if_generation = WIRE_ANY,
                                   .if_instance = WIRE_ANY};
    struct wire_reply reply;
    *ret_code = EXIT_DONE;
    if (admin_request_find_master(a) == NULL ||
        cell_call(a->cell, a->cell_status.master_endpoint, &request,
                  clock_now_ms() + q->ctl->timeout_ms, &reply) != CELL_ANSWERED) {
        *ret_code = admin_request_no_master(a);
    } else if (reply.error != WIRE_OK) {
        print_error(q->ctl, /* name= */ NULL, "%.*s", width(reply.message), reply.message.data);
        *ret_code = reply.error == WIRE_DENIED ? EXIT_DENIED : EXIT_OTHER;
    }
    return *ret_code == EXIT_DONE ? reply.overview : NULL;
}

static void print_one(const struct quota *q, const struct wire_quota *quota)
{
    char *name = strndup(quota->name.size > 0 ? quota->name.data : "", quota->name.size);
    char *principal =
        strndup(quota->principal.size > 0 ? quota->principal.data : "", quota->principal.size);
    const struct lockd_quota shown = {.name = name != NULL ? name : "",
                                      .principal = principal != NULL ? principal : "",
                                      .nodes = quota->nodes,
                                      .bytes = quota->bytes,
                                      .used_nodes = quota->used_nodes,
                                      .used_bytes = quota->used_bytes};
    if (q->ctl->output == OUTPUT_JSON) {
        print_json_quota(&shown);
    } else {
        printf("%s%s  ", shown.principal[0] != 0 ? "principal " : "",
               shown.principal[0] != 0 ? shown.principal : shown.name);
        print_quota(&shown);
        putchar('\n');
    }
    free(name);
    free(principal);
}

static enum exit_code show(struct quota *q)
{
    enum exit_code code;
    size_t count = 0;
    const struct wire_overview *overview = read_quotas(q, &code);
    for (size_t i = 0; overview != NULL && i < overview->quotas_count; i++) {
        if (is_wanted(q, &overview->quotas[i])) {
            print_one(q, &overview->quotas[i]);
            count++;
        }
    }
    if (overview != NULL && count == 0) {
        print_error(q->ctl, q->name != NULL ? q->name : q->principal,
                    "there is no quota that you may see; root sees them, on the machine of the "
                    "master%s%s: lockctl --endpoints unix:DATA_DIR/lockd.sock quota",
                    q->request.followed[0] != 0 ? " of the cell " : "", q->request.followed);
    } else if (overview != NULL && overview->quotas_count == WIRE_OVERVIEW_MAX) {
        print_error(q->ctl, /* name= */ NULL, "there may be more than the first %d",
                    WIRE_OVERVIEW_MAX);
    }
    return code;
}

/* ------------------------------------------------------------------- setting */

/* The status of the cell doesn't show it.  The same request again does no harm. */
static bool is_executed(const struct admin_request *a, const struct wire_request *request)
{
    (void)a;
    (void)request;
    return false;
}

/* A limit that isn't given stays as it is. */
static enum exit_code complete(struct quota *q)
{
    enum exit_code code = EXIT_DONE;
    const struct wire_overview *overview =
        q->sets_nodes && q->sets_bytes ? NULL : read_quotas(q, &code);
    for (size_t i = 0; overview != NULL && i < overview->quotas_count; i++) {
        const struct wire_quota *quota = &overview->quotas[i];
        if (is_wanted(q, quota)) {
            q->nodes = q->sets_nodes ? q->nodes : quota->nodes;
            q->bytes = q->sets_bytes ? q->bytes : quota->bytes;
        }
    }
    return code;
}

static enum exit_code set(struct quota *q)
{
    const enum exit_code code = complete(q);
    if (code != EXIT_DONE) {
        return code;
    }
    struct wire_request request = {.method = OP_CELL_CONFIGURE,
                                   .if_generation = WIRE_ANY,
                                   .if_instance = WIRE_ANY,
                                   .sets_quota = true,
                                   .quota_nodes = q->nodes,
                                   .quota_bytes = q->bytes};
    if (q->name != NULL) {
        request.name = text_of(q->name);
    } else {
        request.principal = text_of(q->principal);
    }
    return admin_request_run(&q->request, &request, is_executed);
}

/* ------------------------------------------------------------------- command */

static bool take_limit(struct quota *q, int option)
{
    uint64_t *limit = option == 'n' ? &q->nodes : &q->bytes;
    *(option == 'n' ? &q->sets_nodes : &q->sets_bytes) = true;
    if (strcmp(optarg, "none") == 0) {
        *limit = LOCKD_ANY;
        return true;
    }
    if (option == 'n' ? parse_number(optarg, limit) : parse_size(optarg, limit)) {
        return true;
    }
    usage_error(q->ctl, option == 'n' ? "--nodes takes a number, or none"
                                      : "--bytes takes a size such as 64MiB, or none");
    return false;
}

static bool take_line(struct quota *q, int argc, char **argv)
{
    static const struct option options[] = {{"principal", required_argument, NULL, 'p'},
                                            {"nodes", required_argument, NULL, 'n'},
                                            {"bytes", required_argument, NULL, 'b'},
                                            {"remove", no_argument, NULL, 'r'},
                                            OPTIONS_END};
    struct lockctl *ctl = (struct lockctl *)q->ctl;
    bool removes = false;
    for (int option; (option = next_option(ctl, argc, argv, "h", options)) != -1;) {
        if (option == 'p') {
            q->principal = optarg;
        } else if (option == 'r') {
            removes = true;
        } else if (!take_limit(q, option)) {
            return false;
        }
    }
    if (removes && (q->sets_nodes || q->sets_bytes)) {
        usage_error(ctl, "--remove goes with neither --nodes nor --bytes");
        return false;
    }
    q->sets_nodes |= removes;
    q->sets_bytes |= removes;
    if (argc > optind && q->principal != NULL) {
        usage_error(ctl, "a quota is that of a NAME or a --principal, not of both");
        return false;
    }
    if (argc > optind) {
        q->name = take_name(ctl, argc, argv);
        return q->name != NULL;
    }
    if (q->sets_nodes && q->principal == NULL) {
        usage_error(ctl, "name the directory or the --principal that this limits");
        return false;
    }
    return true;
}

enum exit_code cmd_quota(struct lockctl *ctl, int argc, char **argv)
{
    struct quota q = {.ctl = ctl, .nodes = LOCKD_ANY, .bytes = LOCKD_ANY};
    enum exit_code code = EXIT_USAGE;
    if (take_line(&q, argc, argv)) {
        code = EXIT_OTHER;
        if (admin_request_begin(&q.request, ctl)) {
            q.request.name = q.name;
            const bool sets = q.sets_nodes || q.sets_bytes;
            const bool removes = sets && q.nodes == LOCKD_ANY && q.bytes == LOCKD_ANY;
            code = sets ? set(&q) : EXIT_DONE;
            code = code == EXIT_DONE && !removes ? show(&q) : code;
            admin_request_end(&q.request);
        }
    }
    free(q.name);
    return code;
}
