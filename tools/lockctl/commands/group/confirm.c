/* SPDX-License-Identifier: Apache-2.0
 *
 * confirm.c -- `lockctl group confirm`: ends the wait of a cell that can't ask the other cells
 * whether it is still a member.
 */
#include "tools/lockctl/commands/group/internal.h"

#include "tools/lockctl/output/json_members.h"

#include <stdio.h>

static void print_result(const struct lockctl *ctl, const char *cell, bool was_waiting)
{
    if (ctl->output == OUTPUT_JSON) {
        json_t *object = json_object();
        set_bytes(object, "cell", cell, strlen(cell));
        json_object_set_new(object, "was_waiting", json_boolean(was_waiting));
        print_line(object);
    } else {
        printf(was_waiting ? "the cell %s serves again\n" : "the cell %s isn't waiting\n", cell);
    }
}

static enum exit_code send_confirmation(const struct lockctl *ctl, struct remote *r,
                                        const struct remote_facts *facts)
{
    uint8_t order[GROUP_MESSAGE_MAX - GROUP_PIECE_MAX];
    struct writer w = writer_over(order, sizeof order);
    group_order_encode(&(struct group_order){.step = GROUP_CONFIRM, .cell = facts->id}, &w);
    struct wire_request request = remote_request(OP_GROUP_QUERY);
    request.has_content = true;
    request.content = bytes_of(w.data, w.size);
    struct wire_reply reply;
    const enum exit_code code = remote_ask(r, &request, &reply);
    if (code != EXIT_DONE || reply.error != WIRE_OK) {
        return code != EXIT_DONE ? code : remote_refused(r, &reply);
    }
    struct group_report report;
    if (!group_report_decode(reply.content, &report) ||
        report.verdict != GROUP_DONE) {
        print_error(ctl, /* name= */ NULL,
                    "--endpoints leads to several cells; give only the waiting cell's endpoints");
        return EXIT_CONFLICT;
    }
    print_result(ctl, facts->name, /* was_waiting= */ true);
    return EXIT_DONE;
}

/* Returns why no confirmation can make the cell serve, or NULL. */
static const char *obstacle_of(const struct wire_status *status)
{
    if (status->group_given_up) {
        return "the group has given it up as lost; see lockctl health";
    }
    return status->group_restored ? "it was restored; readmit it: lockctl group add ENDPOINTS"
                                  : NULL;
}

enum exit_code confirm_cell(const struct lockctl *ctl, struct remote *r)
{
    struct remote_facts facts;
    struct wire_request request = remote_request(OP_CELL_STATUS);
    struct wire_reply reply;
    enum exit_code code = remote_describe(r, &facts);
    code = code != EXIT_DONE ? code : remote_ask(r, &request, &reply);
    if (code != EXIT_DONE || reply.error != WIRE_OK) {
        return code != EXIT_DONE ? code : remote_refused(r, &reply);
    }
    if (reply.status->group.size == 0) {
        print_error(ctl, /* name= */ NULL, "the cell %s isn't in a group, so it never waits",
                    facts.name);
        return EXIT_NO_NODE;
    }
    if (obstacle_of(reply.status) != NULL) {
        print_error(ctl, /* name= */ NULL, "the cell %s can't be confirmed, because %s", facts.name,
                    obstacle_of(reply.status));
        return EXIT_CONFLICT;
    }
    if (reply.status->group_waiting) {
        return send_confirmation(ctl, r, &facts);
    }
    print_result(ctl, facts.name, /* was_waiting= */ false);
    return EXIT_DONE;
}
