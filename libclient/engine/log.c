/* SPDX-License-Identifier: Apache-2.0
 *
 * log.c -- log lines for the program, delivered as events.
 *
 * Log lines are dropped if memory has run out, or if the program doesn't take them.
 */
#include "libclient/engine/internal.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

void join_strings(char *ret_text, size_t size, const char *const *parts)
{
    size_t used = 0;
    for (; *parts != NULL; parts++) {
        const size_t left = size - 1 - used;
        const size_t part = strlen(*parts) < left ? strlen(*parts) : left;
        memcpy(ret_text + used, *parts, part);
        used += part;
    }
    ret_text[used] = 0;
}

void log_parts(struct engine *e, enum lockd_severity severity, const char *const *parts)
{
    e = e->entry_engine;
    if (e->config.log == NULL || e->closed || e->log_lines >= ENGINE_LOG_LINES_MAX) {
        return;
    }
    struct log_line *line = calloc(1, sizeof *line + ENGINE_LOG_MAX);
    if (line == NULL) {
        return;
    }
    join_strings(line->text, ENGINE_LOG_MAX, parts);
    line->severity = severity;
    line->event.kind = EVENT_LOG;
    list_init(&line->event.at);
    event_push(e, &line->event);
    e->log_lines++;
}

enum lockd_rc engine_refuse(struct engine *e, enum lockd_rc rc, const char *limit)
{
    LOG(e, LOCKD_WARNING, "a call is refused: ", limit);
    return rc == LOCKD_E_INVALID ? invalid(limit) : rc;
}

void log_take(struct engine *e, struct log_line *line, struct engine_event *ret_event)
{
    assert(e->log_lines > 0);
    e->log_lines--;
    *ret_event = (struct engine_event){
        .logged = e->config.log, .context = e->config.log_context, .severity = line->severity};
    memcpy(ret_event->text, line->text, ENGINE_LOG_MAX);
    free(line);
}
