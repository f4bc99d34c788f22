/* SPDX-License-Identifier: Apache-2.0
 *
 * group.h -- one verdict for all cells of a group, from what each cell reports.
 *
 * Some signs of trouble also appear for a moment in a healthy group, and no cell reports their
 * age: cells get a new map or new access lists one after the other, and a link is silent while the
 * other cell elects a master.  Such a sign is a *doubt*.  It becomes a finding when it has stayed
 * the same for long enough, so the caller judges repeatedly, and keeps each cell's doubts.
 */
#ifndef LIBCLIENT_SHARED_HEALTH_GROUP_H
#define LIBCLIENT_SHARED_HEALTH_GROUP_H

#include "libclient/shared/health/health.h"

enum health_state {
    HEALTH_CELL_HEALTHY,
    HEALTH_CELL_WEAK, /* By its own verdict, or because of a finding about its part in the group. */
    HEALTH_CELL_DOWN,
    HEALTH_CELL_UNKNOWN,
    HEALTH_CELL_RESTORED,
    HEALTH_CELL_WAITING, /* For another cell to confirm that it is still a member. */
    HEALTH_CELL_REPLACED, /* A different cell answers at its endpoints. */
    HEALTH_CELL_GIVEN_UP,
    HEALTH_CELL_REMOVED,
};

struct health_doubt {
    bool present;
    uint64_t value; /* A different value is a new doubt, because the cell has made progress. */
    uint64_t since_ms;
};

/* Zero-initialise it before a cell is first judged. */
struct health_doubts {
    struct health_doubt master, map, acls, links;
};

/* A cell, and what came back from it.  The pointers are borrowed. */
struct health_cell {
    const char *name;
    const char *id; /* As in cell.status. */
    bool is_listed; /* By the map.  The others were found at the client's endpoints. */
    bool is_detached; /* The client has no address for it, because the map is from a backup. */
    /* The master's status or, if none has answered, another replica's; NULL: none answered. */
    const struct wire_status *status;
    bool refused; /* A replica runs, but it and the client don't accept each other. */
    const struct health *own; /* From health_judge_cell(). */
    bool has_acls;
    uint64_t acls_digest;

    struct health_doubts doubts; /* health_judge_group() updates it. */
    enum health_state state;     /* health_judge_group() sets it. */
};

struct health_group {
    const char *name;
    uint64_t epoch;
    struct health_cell *cells; /* The root cell first. */
    uint32_t count;
    uint64_t asked_ms;   /* When the cells were asked. */
    uint64_t settled_ms; /* A doubt counts if it has been present since this time. */
};

/* The verdict is HEALTH_DOWN if a member serves no names, or else HEALTH_UNKNOWN if a member's
 * health is unknown, or else HEALTH_WEAK if any cell needs attention.  The findings are in the
 * order of the cells.  Returns false if a doubt doesn't count yet, so that asking again may change
 * the result. */
bool health_judge_group(struct health *h, const struct health_group *group);

/* Whether a judged cell's `status` is complete, and from its own master. */
bool health_cell_has_master(const struct health_cell *cell);

/* Describes a judged cell in one sentence, usually its own summary. */
const char *health_cell_summary(const struct health_cell *cell);

const char *health_state_word(enum health_state state);

#endif
