/* SPDX-License-Identifier: Apache-2.0
 *
 * group.c -- saves all cells of a group at one cut, which lockd/mover/cut.h finds.
 *
 *     read the map --> find a cut --> fetch the snapshots --> verify the files --> name the folder
 *          ^              |                  |
 *          '--------------'------------------'  the map has changed, or a snapshot is gone
 *
 * The masters send the snapshots, because only a master is sure to have reached the cut at once.
 * The cells take turns with their pieces, because a replica drops a snapshot that isn't read.
 */
#include "tools/lockctl/commands/backup/group.h"

#include "lockd/mover/cut.h"
#include "paxos/base/min_max.h"
#include "tools/lockctl/commands/backup/set.h"
#include "tools/lockctl/commands/backup/transfer.h"
#include "tools/lockctl/commands/group/remote.h"
#include "tools/lockctl/os/clock.h"
#include "tools/lockctl/output/json_members.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>

enum {
    TRANSFERS_MAX = 3, /* How often the backup begins again because a snapshot is gone. */
    NO_CELL = GROUP_CELLS_MAX,
};

struct member {
    char name[GROUP_NAME_MAX + 1];
    struct remote *remote;
    struct transfer transfer; /* It owns the file here. */
    struct backup_result result;
    char why[BACKUP_WHY_MAX]; /* Why the last request for a piece, or the report, has failed. */
};

struct group_backup {
    const struct lockctl *ctl;
    const struct group_backup_target *target;
    struct remotes remotes;
    uint64_t id, start_ms;
    uint8_t map_text[GROUP_MAP_MAX];
    struct group_map map;
    struct member members[GROUP_CELLS_MAX]; /* In the order of the map. */
    struct cut cut;
};

#define FAIL(b, code, ...) (print_error((b)->ctl, /* name= */ NULL, __VA_ARGS__), code)

/* ---------------------------------------------------------------------- queries */

static struct wire_request query_request(const struct group_order *query, struct writer w)
{
    group_order_encode(query, &w);
    assert(!w.failed);
    struct wire_request request = remote_request(OP_GROUP_QUERY);
    request.has_content = true;
    request.content = bytes_of(w.data, w.size);
    return request;
}

static enum exit_code refuse_reply(const struct group_backup *b, const struct remote *r,
                                   const struct wire_reply *reply)
{
    if (reply->error == WIRE_INVALID_PARAMS || reply->error == WIRE_METHOD_NOT_FOUND) {
        return FAIL(b, EXIT_CONFLICT,
                    "the master of the cell at %s is too old for a group backup; upgrade it, or "
                    "save each cell without --group",
                    remote_endpoints(r));
    }
    if (reply->error == WIRE_DENIED) {
        return FAIL(b, EXIT_DENIED,
                    "--group needs an operator of every cell, and the cell at %s refuses: %.*s",
                    remote_endpoints(r), width(reply->message), reply->message.chars);
    }
    return remote_refused(r, reply);
}

/* The report is valid until the cell's next reply. */
static enum exit_code read_report(const struct group_backup *b, const struct remote *r,
                                  const struct wire_reply *reply, struct group_report *ret_report)
{
    if (reply->error != WIRE_OK) {
        return refuse_reply(b, r, reply);
    }
    return group_report_decode(reply->content, ret_report)
               ? EXIT_DONE
               : FAIL(b, EXIT_OTHER,
                      "the cell at %s sent a report that this lockctl can't read; use a newer one",
                      remote_endpoints(r));
}

/* ---------------------------------------------------------------------- the map */

static void drop_files(struct group_backup *b)
{
    for (struct member *m = b->members; m < b->members + GROUP_CELLS_MAX; m++) {
        backup_end(m->transfer.file);
        m->transfer.file = NULL;
    }
}

static enum exit_code add_member(struct group_backup *b, const struct group_cell *cell,
                                 struct member *m)
{
    char path[PATH_MAX], why[BACKUP_WHY_MAX];
    *m = (struct member){.remote = remote_find(&b->remotes, cell->id, cell->endpoints)};
    memcpy(m->name, cell->name.data, cell->name.size);
    if (m->remote == NULL || !backup_is_name(m->name)) {
        return FAIL(b, EXIT_OTHER, "the map has a malformed entry for the cell %s", m->name);
    }
    set_file(m->name, path);
    m->transfer.file = backup_begin(path, why);
    if (m->transfer.file == NULL) {
        return FAIL(b, EXIT_OTHER, "%s", why);
    }
    backup_leave_free(m->transfer.file, b->target->free_min);
    return EXIT_DONE;
}

/* Reads the map of this cell, and begins a file for each cell in it. */
static enum exit_code read_map(struct group_backup *b, struct remote *r)
{
    struct wire_request request = remote_request(OP_NODE_GET);
    struct wire_reply reply;
    request.name = text_of("/ls/local/" GROUP_FILE);
    enum exit_code code = remote_ask(r, &request, &reply);
    if (code != EXIT_DONE || reply.error != WIRE_OK) {
        return code != EXIT_DONE ? code : refuse_reply(b, r, &reply);
    }
    struct writer w = writer_over(b->map_text, sizeof b->map_text);
    write_raw(&w, reply.content.chars, reply.content.size);
    if (w.failed || !group_map_parse(bytes_of(w.data, w.size), &b->map)) {
        return FAIL(b, EXIT_OTHER,
                    "the cell at %s has a map that this lockctl can't read; use a newer one",
                    remote_endpoints(r));
    }
    drop_files(b);
    for (uint32_t i = 0; i < b->map.cells_count && code == EXIT_DONE; i++) {
        code = add_member(b, &b->map.cells[i], &b->members[i]);
    }
    cut_begin(&b->cut, &b->map);
    return code;
}

/* The map of a restored cell may lead to the group that it was copied from. */
static enum exit_code enter(struct group_backup *b)
{
    uint8_t room[GROUP_MESSAGE_MAX - GROUP_PIECE_MAX];
    struct remote *r = remote_find(&b->remotes, /* id= */ 0, bytes_of_text(b->ctl->endpoints));
    if (r == NULL) {
        return usage_error(b->ctl, "--endpoints must be a list of HOST[:PORT]");
    }
    struct wire_request request =
        query_request(&(struct group_order){.step = GROUP_HOLD}, writer_over(room, sizeof room));
    struct wire_reply reply;
    struct remote_facts facts;
    struct group_report report;
    enum exit_code code = remote_ask(r, &request, &reply);
    code = code != EXIT_DONE ? code : read_report(b, r, &reply, &report);
    code = code != EXIT_DONE ? code : remote_describe(r, &facts);
    if (code != EXIT_DONE) {
        return code;
    }
    if (report.membership == GROUP_ALONE) {
        return FAIL(b, EXIT_NO_NODE,
                    "the cell %s isn't in a group; to save it: lockctl backup FILE", facts.name);
    }
    if (report.membership == GROUP_RESTORED) {
        return FAIL(b, EXIT_CONFLICT,
                    "the cell %s was restored, and isn't a member yet; see: lockctl group show",
                    facts.name);
    }
    return read_map(b, r);
}

/* ---------------------------------------------------------------------- the cut */

static enum exit_code ask(struct group_backup *b, const struct cut_action *action)
{
    uint8_t room[GROUP_MESSAGE_MAX - GROUP_PIECE_MAX];
    struct remote *r = b->members[action->cell].remote;
    struct wire_request request = query_request(&action->query, writer_over(room, sizeof room));
    struct wire_reply reply;
    struct group_report report;
    const bool answered = remote_call(r, &request, clock_until_ms(action->until_ms), &reply);
    const enum exit_code code = answered ? read_report(b, r, &reply, &report) : EXIT_DONE;
    cut_answered(&b->cut, answered && code == EXIT_DONE ? &report : NULL);
    return code;
}

/* `reply` is NULL if none came. */
static void note_failure(struct member *m, const struct wire_reply *reply)
{
    if (reply == NULL) {
        snprintf(m->why, sizeof m->why, "%s", remote_trouble(m->remote));
    } else if (reply->error != WIRE_OK) {
        snprintf(m->why, sizeof m->why, "%.*s", width(reply->message), reply->message.chars);
    } else {
        snprintf(m->why, sizeof m->why, "it sends a different snapshot, as for another backup");
    }
}

/* Requests and stores the cell's next piece.  `ret_stored` is false if the master doesn't answer,
 * or doesn't have the snapshot. */
static enum exit_code fetch_piece(struct group_backup *b, struct member *m, uint64_t wait_ms,
                                  bool *ret_stored)
{
    char why[BACKUP_WHY_MAX];
    struct wire_request request = transfer_request(&m->transfer);
    struct wire_reply reply;
    const bool answered = remote_call(m->remote, &request, wait_ms, &reply);
    *ret_stored = answered && reply.error == WIRE_OK && transfer_expects(&m->transfer, reply.piece);
    if (answered && reply.error == WIRE_DENIED) {
        return refuse_reply(b, m->remote, &reply);
    }
    note_failure(m, answered ? &reply : NULL); /* A stored piece may be too old for the cut. */
    return !*ret_stored || transfer_store(&m->transfer, reply.piece, why)
               ? EXIT_DONE
               : FAIL(b, EXIT_OTHER, "the cell %s: %s", m->name, why);
}

static enum exit_code pin(struct group_backup *b, const struct cut_action *action)
{
    struct member *m = &b->members[action->cell];
    const struct cut_note *note = &b->cut.notes[action->cell];
    m->transfer = (struct transfer){.file = m->transfer.file,
                                    .facts = {.group_backup = b->id, .activity = note->number}};
    struct backup_facts *facts = &m->transfer.facts;
    memcpy(facts->cell, m->name, sizeof m->name);
    snprintf(facts->cell_id, sizeof facts->cell_id, "%016" PRIx64, note->id);
    bool stored;
    const enum exit_code code = fetch_piece(b, m, clock_until_ms(action->until_ms), &stored);
    cut_pinned(&b->cut, stored ? facts->slot : 0);
    return code;
}

static const char *obstacle_text(enum cut_obstacle obstacle)
{
    static const char *const texts[CUT_NO_OBSTACLE + 1] = {
        [CUT_NEWER_MAP] = "keeps getting new maps; try again when `lockctl group` has finished",
        [CUT_REPLACED] = "was replaced by a cell that isn't a member; see: lockctl group show",
        [CUT_SILENT] = "has no master that answers",
        [CUT_MAP_CHANGE] = "has an unfinished change of the map; see: lockctl group show",
        [CUT_MIGRATION] = "has an unfinished move; see: lockctl group show",
        [CUT_RESERVED] = "has an undecided cross-cell transaction; see: lockctl health --group",
        [CUT_SLOW] = "is too slow; try again with a longer --timeout",
        [CUT_NO_SNAPSHOT] = "didn't begin a snapshot",
        [CUT_DISTURBED] = "has begun transactions or moves during the pause; try again",
    };
    return texts[obstacle];
}

/* Decides what follows a failed attempt.  EXIT_DONE: the next attempt. */
static enum exit_code consider(struct group_backup *b, const struct cut_action *failure,
                               uint64_t deadline_ms)
{
    const struct member *m = &b->members[failure->cell];
    const bool is_silent = failure->obstacle == CUT_SILENT;
    const char *text = obstacle_text(failure->obstacle);
    if (is_silent && remote_is_refused(m->remote)) {
        return FAIL(b, EXIT_UNAVAILABLE, "no backup was written; the cell %s: %s", m->name,
                    remote_trouble(m->remote));
    }
    if (failure->obstacle == CUT_NO_SNAPSHOT && clock_now_ms() >= deadline_ms) {
        return FAIL(b, EXIT_AGAIN,
                    "no backup was written, because the cell %s %s: %s; try again later, or with "
                    "a longer --timeout",
                    m->name, text, m->why);
    }
    if (clock_now_ms() >= deadline_ms) {
        return FAIL(b, is_silent ? EXIT_UNAVAILABLE : EXIT_AGAIN,
                    "no backup was written, because the cell %s %s%s%s", m->name, text,
                    is_silent ? ": " : "", is_silent ? remote_trouble(m->remote) : "");
    }
    print_verbose(b->ctl, /* name= */ NULL, "the cell %s %s", m->name, text);
    return failure->obstacle == CUT_NEWER_MAP ? read_map(b, m->remote) : EXIT_DONE;
}

/* Makes attempts for --timeout.  Afterwards each file has the first piece of its snapshot. */
static enum exit_code find_cut(struct group_backup *b)
{
    const uint64_t deadline_ms = clock_now_ms() + b->ctl->timeout_ms;
    enum exit_code code = EXIT_DONE;
    while (code == EXIT_DONE) {
        const struct cut_action action = cut_next(&b->cut, clock_now_ms());
        switch (action.kind) {
        case CUT_ASK:
            code = ask(b, &action);
            break;
        case CUT_PIN:
            code = pin(b, &action);
            break;
        case CUT_WAIT:
            clock_sleep_ms((long)clock_until_ms(action.until_ms));
            break;
        case CUT_FAILED:
            code = consider(b, &action, deadline_ms);
            break;
        case CUT_DONE:
            return EXIT_DONE;
        }
    }
    return code;
}

/* -------------------------------------------------------------------- the files */

/* Fetches the remaining pieces.  `ret_lost` is the cell whose snapshot is gone, or NO_CELL. */
static enum exit_code fetch_rest(struct group_backup *b, uint32_t *ret_lost)
{
    *ret_lost = NO_CELL;
    for (bool more = true; more;) {
        more = false;
        for (uint32_t i = 0; i < b->map.cells_count; i++) {
            struct member *m = &b->members[i];
            bool stored = true;
            const enum exit_code code = m->transfer.next.size == 0
                                            ? EXIT_DONE
                                            : fetch_piece(b, m, b->ctl->timeout_ms, &stored);
            if (code != EXIT_DONE || !stored) {
                *ret_lost = i;
                return code;
            }
            more = more || m->transfer.next.size > 0;
        }
    }
    return EXIT_DONE;
}

static enum exit_code fetch(struct group_backup *b)
{
    for (unsigned tries = 1;; tries++) {
        uint32_t lost = NO_CELL;
        enum exit_code code = find_cut(b);
        code = code != EXIT_DONE ? code : fetch_rest(b, &lost);
        if (code != EXIT_DONE || lost == NO_CELL) {
            return code;
        }
        print_error(b->ctl, /* name= */ NULL,
                    "the cell %s has lost its snapshot, as when its master changes (%s); %s",
                    b->members[lost].name, b->members[lost].why,
                    tries < TRANSFERS_MAX ? "beginning again" : "no backup was written");
        if (tries == TRANSFERS_MAX) {
            return EXIT_AGAIN;
        }
    }
}

static enum exit_code finish_files(struct group_backup *b)
{
    char why[BACKUP_WHY_MAX];
    for (struct member *m = b->members; m < b->members + b->map.cells_count; m++) {
        if (!backup_finish(m->transfer.file, &m->transfer.facts, &m->result, why)) {
            return FAIL(b, EXIT_OTHER, "the cell %s: %s", m->name, why);
        }
        if (!m->result.loaded) {
            print_error(b->ctl, /* name= */ NULL,
                        "the checksums of the cell %s are right, but this lockctl is too old to "
                        "load its state; restore the backup with a lockd as new as the cell",
                        m->name);
        }
    }
    return EXIT_DONE;
}

/* Reports the good backup to each cell, for its metric.  A failure doesn't fail the backup. */
static void report_to_cells(struct group_backup *b)
{
    for (struct member *m = b->members; m < b->members + b->map.cells_count; m++) {
        struct wire_request request = remote_request(OP_CELL_BACKUP);
        struct wire_reply reply;
        request.stored_age_ms =
            (uint32_t)min_of(clock_now_ms() - b->start_ms + 1, (uint64_t)WIRE_AGE_MS_MAX);
        const bool answered = remote_call(m->remote, &request, b->ctl->timeout_ms, &reply);
        if (!answered || reply.error != WIRE_OK) {
            note_failure(m, answered ? &reply : NULL);
            print_error(b->ctl, /* name= */ NULL,
                        "the cell %s hasn't recorded this backup, so its metric shows an older "
                        "one: %s",
                        m->name, m->why);
        }
    }
}

static void print_result(const struct group_backup *b)
{
    const uint32_t count = b->map.cells_count;
    const char *path = b->target->path;
    if (b->ctl->output != OUTPUT_JSON) {
        printf("%s contains the group %.*s, epoch %" PRIu64 ", %" PRIu32 " %s; cross-cell "
               "transactions paused for %" PRIu64 " ms\n",
               path, (int)b->map.name.size, (const char *)b->map.name.data, b->map.epoch, count,
               count == 1 ? "cell" : "cells", b->cut.paused_ms);
        return;
    }
    char id[17];
    snprintf(id, sizeof id, "%016" PRIx64, b->id);
    json_t *object = json_object(), *cells = json_array();
    set_bytes(object, "group", b->map.name.data, b->map.name.size);
    set_number(object, "epoch", b->map.epoch);
    set_bytes(object, "id", id, strlen(id));
    set_number(object, "paused_ms", b->cut.paused_ms);
    json_object_set_new(object, "directory",
                        is_utf8(path, strlen(path)) ? json_string(path) : json_null());
    for (const struct member *m = b->members; m < b->members + count; m++) {
        const struct backup_facts *facts = &m->transfer.facts;
        json_t *cell = json_pack("{s:s, s:s}", "cell", facts->cell, "cell_id", facts->cell_id);
        set_number(cell, "slot", facts->slot);
        set_number(cell, "revision", m->result.revision);
        set_number(cell, "rows", m->result.rows);
        set_number(cell, "bytes", m->transfer.bytes);
        json_array_append_new(cells, cell);
    }
    json_object_set_new(object, "cells", cells);
    print_line(object);
}

static enum exit_code publish(struct group_backup *b)
{
    const struct group_backup_target *target = b->target;
    struct backup_facts facts = b->members[0].transfer.facts;
    snprintf(facts.cell, sizeof facts.cell, "%.*s", (int)b->map.name.size,
             (const char *)b->map.name.data);
    if ((target->folder != NULL && !backup_folder_name(target->folder, &facts)) ||
        !set_publish(target->path)) {
        return FAIL(b, EXIT_OTHER, "the backup can't be named: %s", strerror(errno));
    }
    print_result(b);
    report_to_cells(b);
    if (target->folder == NULL) {
        return EXIT_DONE;
    }
    if (!backup_folder_trim(target->folder, &facts, target->keep)) {
        return FAIL(b, EXIT_OTHER, "the backup is written, but older ones can't be deleted: %s",
                    strerror(errno));
    }
    if (target->folder->spared[0] != '\0') {
        print_error(b->ctl, target->folder->spared,
                    "kept, because it is the last backup of a cell that was removed or replaced; "
                    "move or delete it when you don't need that cell's data here");
    }
    return EXIT_DONE;
}

static enum exit_code make(struct group_backup *b)
{
    if (getrandom(&b->id, sizeof b->id, /* flags= */ 0) != (ssize_t)sizeof b->id) {
        return FAIL(b, EXIT_OTHER, "can't get random numbers: %s", strerror(errno));
    }
    b->id |= 1;
    if (!set_begin(b->target->path)) {
        return FAIL(b, EXIT_OTHER, "DIRECTORY can't be created: %s",
                    errno == EEXIST   ? "it exists; give a new name, or use --keep N"
                    : errno == ENOENT ? "No such file or directory; create its parent first"
                                      : strerror(errno));
    }
    enum exit_code code = enter(b);
    code = code != EXIT_DONE ? code : fetch(b);
    code = code != EXIT_DONE ? code : finish_files(b);
    return code != EXIT_DONE ? code : publish(b);
}

enum exit_code group_backup_make(const struct lockctl *ctl,
                                 const struct group_backup_target *target)
{
    struct group_backup *b = calloc(1, sizeof *b);
    if (b == NULL) {
        print_error(ctl, /* name= */ NULL, "out of memory");
        return EXIT_OTHER;
    }
    b->ctl = ctl;
    b->target = target;
    b->start_ms = clock_now_ms();
    remotes_begin(&b->remotes, ctl);
    const enum exit_code code = make(b);
    drop_files(b);
    set_end();
    remotes_end(&b->remotes);
    free(b);
    return code;
}
