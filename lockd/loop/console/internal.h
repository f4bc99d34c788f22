/* SPDX-License-Identifier: Apache-2.0
 *
 * internal.h -- the web console's part in the event loop.
 *
 *     console.c   the queue of visits, and their share of the loop's time
 *     visitor.c   who a visitor is, what it may open, and the audit log
 *     pages.c     collects what a page shows, and prints it
 *     briefing.c  asks the master for what only a master knows, and answers as the master
 *     cells.c     asks the other cells of the group
 */
#ifndef LOCKD_LOOP_CONSOLE_INTERNAL_H
#define LOCKD_LOOP_CONSOLE_INTERNAL_H

#include "lockd/http/views/view.h"
#include "lockd/loop/internal.h"
#include "paxos/base/list.h"

enum {
    CONSOLE_SLICE_US = 300,     /* A search yields to the clients after this time. */
    CONSOLE_SEARCH_US = 45000,  /* Of processor time, after which a search is cut short. */
    CONSOLE_SHARE_PERCENT = 5,  /* Of the loop's time, for all visitors together... */
    CONSOLE_BURST_US = 200000,  /* ...after they have used up this much. */
    CONSOLE_MASTER_MS = 500,    /* How long a page waits for the master... */
    CONSOLE_CELLS_MS = 1500,    /* ...and for other cells, which it may first have to connect to. */
};

#define CONSOLE_SIGN_IN "/sign-in"

struct console {
    struct loop *loop;
    struct list runnable; /* Visits, in the order in which they get a slice. */
    struct list waiting;  /* Visits that wait for answers. */
    struct visit *large;  /* The one whose view is large, and may search; NULL: none. */
    ev_timer timer;
    int64_t credit_us; /* Of the loop's time; below 0, visits wait. */
    uint64_t credited_us;
    uint64_t visits; /* Since the start. */

    ev_timer trend_timer;
    struct trend trend;
    struct trend_totals totals; /* At the last sample. */

    struct routes *routes; /* NULL: no other cell was asked yet. */
};

/* What another cell has answered: the lines of its replies. */
struct cell_answers {
    uint64_t cell;
    struct wire_buffer status, names;
};

/* A request for a page. */
struct visit {
    struct list at;
    struct console *console;
    uint64_t number;
    const struct http_request *request;
    struct http_answer *answer;

    char principal[LEASE_PRINCIPAL_MAX + 1];
    bool identified, can_sign_in;
    const char *heading, *refusal; /* Not NULL: the page shows only these. */
    bool is_denied;                /* The refusal concerns the visitor's identity. */
    struct view *view;             /* NULL: the overview, or a refusal. */

    uint64_t searched_us; /* Processor time. */
    uint32_t tag;     /* Of its questions; 0: its search isn't complete. */
    uint32_t awaited; /* Answers. */
    uint64_t deadline_ms;
    struct wire_buffer briefing; /* Empty: the master hasn't answered. */
    struct cell_answers cells[GROUP_CELLS_MAX];
    uint32_t cells_count;
};

/* ---------------------------------------------------------------- console.c */

/* NULL: no visit waits for an answer with this tag. */
struct visit *console_find(struct console *c, uint32_t tag);
void console_answered(struct visit *visit);

/* Counts the time since `since_us` against the console's share. */
void console_charge(struct console *c, uint64_t since_us);

/* ---------------------------------------------------------------- visitor.c */

/* Finds the visitor's principal.  If it may not open the page, sets the refusal and the status. */
void visitor_admit(struct visit *visit);
void visitor_audit(const struct visit *visit, const struct view_result *result);

/* ------------------------------------------------------------------ pages.c */

struct frame pages_frame(const struct visit *visit);

/* Searches until the time `until_us`.  Returns false when the search is complete. */
bool pages_search(struct visit *visit, uint64_t until_us);
struct view_needs pages_needs(const struct visit *visit);
void pages_print(struct visit *visit);

/* Whether the visitor can open a URL that a replica has reported for itself. */
bool pages_can_open(const struct visit *visit, struct bytes url);

/* --------------------------------------------------------------- briefing.c */

/* What the master knows, or failing that, this replica.  Zero-initialise. */
struct briefing {
    const struct wire_status *status;
    const struct wire_overview *overview; /* NULL: not asked for, or not known. */
    struct trend trend;
    uint64_t left_ms[VIEW_ROWS];
    struct wire_memory memory[2];
};

/* Returns false if no answer will come, as at the master itself. */
bool briefing_ask(const struct visit *visit, const struct view_needs *needs);

/* False: out of memory.  The result borrows from the visit.  Free it in any case. */
bool briefing_read(struct visit *visit, const struct view_needs *needs, struct briefing *briefing);
void briefing_free(struct briefing *briefing);

/* ------------------------------------------------------------------ cells.c */

/* Zero-initialise. */
struct cells_reading {
    struct view_cell cells[GROUP_CELLS_MAX];
    uint32_t count;
    struct group_report reports[GROUP_CELLS_MAX];
    struct wire_memory memory[GROUP_CELLS_MAX][2];
    uint8_t *own_names;
};

/* Returns the number of answers to wait for. */
uint32_t cells_ask(struct visit *visit, const struct view_needs *needs);

/* The result borrows from the visit. */
void cells_read(const struct visit *visit, const struct view_needs *needs,
                struct cells_reading *reading);
void cells_free(struct cells_reading *reading);

#endif
