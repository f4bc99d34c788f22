/* SPDX-License-Identifier: Apache-2.0
 *
 * reservations.c -- see reservations.h.
 */
#include "tools/lockctl/commands/reservations.h"

#include "tools/lockctl/os/clock.h"

#include <inttypes.h>
#include <stdio.h>

static const char *plural(uint64_t count)
{
    return count == 1 ? "" : "s";
}

void reservations_print_counts(const struct wire_status *status)
{
    if (status->reservations > 0) {
        printf("reserved   by %" PRIu64 " transaction%s between cells, for up to %.1f s\n",
               status->reservations, plural(status->reservations),
               (double)status->reserved_ms / 1000);
    }
    if (status->decisions > 0) {
        printf("committed  %" PRIu64 " transaction%s that other cells have yet to confirm\n",
               status->decisions, plural(status->decisions));
    }
}

/* Returns the view of the replica to ask for reservations, or NULL if no replica has answered
 * or that replica has none. */
static const struct view *choose_view(const struct cell_status *s)
{
    const struct view *best = s->master != NULL ? &s->views[s->master_endpoint] : NULL;
    for (size_t i = 0; s->master == NULL && i < s->count; i++) {
        const struct view *view = &s->views[i];
        if (view->answered &&
            (best == NULL || view->status->slot_applied > best->status->slot_applied)) {
            best = view;
        }
    }
    return best != NULL && best->status->reservations > 0 ? best : NULL;
}

/* Requests the replica's overview, which is valid until the next request.  Returns NULL, with a
 * message, on failure. */
static const struct wire_overview *request_overview(struct master *m,
                                                    const struct view *view)
{
    const size_t endpoint = (size_t)(view - m->cell_status.views);
    struct wire_request request = {.method = OP_CELL_OVERVIEW,
                                   .limit = WIRE_OVERVIEW_RESERVATIONS,
                                   .if_generation = LEASE_ANY,
                                   .if_instance = LEASE_ANY};
    struct wire_reply reply;
    const bool answered =
        cell_call(m->cell, endpoint, &request,
                  clock_now_ms() + CELL_PATIENCE_MS, &reply) == CELL_ANSWERED;
    if (answered && reply.error == WIRE_OK) {
        return reply.overview;
    }
    const struct bytes why =
        answered ? reply.message : text_of(cell_trouble(m->cell, endpoint));
    fflush(stdout);
    print_error(m->ctl, /* name= */ NULL, "%s didn't list its reservations: %.*s; try again",
                cell_endpoint(m->cell, endpoint), width(why), why.chars);
    return NULL;
}

static void print_between(const char *before, struct bytes text, const char *after)
{
    fputs(before, stdout);
    print_escaped(text.chars, text.size);
    fputs(after, stdout);
}

static void print_reservation(const struct wire_reservation *r)
{
    printf("reserved for %.1f s", (double)r->for_ms / 1000);
    print_between(" until the cell ", r->home, " decides");
    if (r->principal.size > 0) {
        print_between(", principal ", r->principal, "");
    }
    if (r->label.size > 0) {
        print_between(", session ", r->label, "");
    }
    putchar('\n');
    for (uint32_t i = 0; i < r->names_count; i++) {
        print_between(r->names[i].written ? "  written  " : "  read     ", r->names[i].name,
                      "\n");
    }
    if (r->more_names > 0) {
        printf("  and %" PRIu64 " more name%s\n", r->more_names, plural(r->more_names));
    }
}

void reservations_print(struct master *m)
{
    const struct view *view = choose_view(&m->cell_status);
    const struct wire_overview *overview = view != NULL ? request_overview(m, view) : NULL;
    if (overview == NULL) {
        return;
    }
    putchar('\n');
    for (uint32_t i = 0; i < overview->reservations_count; i++) {
        print_reservation(&overview->reservations[i]);
    }
    if (overview->reservations_count < view->status->reservations) {
        const uint64_t missing = view->status->reservations - overview->reservations_count;
        printf("%" PRIu64 " reservation%s not shown: ended meanwhile, not among the oldest %d, "
               "or of names that you may not read\n",
               missing, plural(missing), WIRE_OVERVIEW_RESERVATIONS);
    }
}

json_t *reservations_json(struct master *m)
{
    const struct view *view = choose_view(&m->cell_status);
    if (view == NULL || request_overview(m, view) == NULL) {
        return NULL;
    }
    const struct bytes line = cell_reply_line(m->cell);
    json_t *root = json_loadb(line.chars, line.size, JSON_ALLOW_NUL, NULL);
    json_t *list =
        json_incref(json_object_get(json_object_get(root, "result"), "reservations"));
    json_decref(root);
    return list;
}
