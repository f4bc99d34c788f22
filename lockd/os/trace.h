/* SPDX-License-Identifier: Apache-2.0
 *
 * trace.h -- the daemon's log for its operator, with one line for each event.
 *
 *     2026-11-21T10:00:00.123Z info  peer.connected replica=2 address=127.0.0.1:7502
 *
 * Lines go to standard error, each in one write, so that journald and terminals show them
 * whole.  The time is only a label.  Each event gets at most TRACE_BURST lines per second.  If
 * more were left out, their number is logged before the next line of that event.  Nothing
 * depends on what is logged here.
 */
#ifndef LOCKD_OS_TRACE_H
#define LOCKD_OS_TRACE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
    TRACE_BURST = 20,     /* Lines of one event per second; errors have no limit. */
    TRACE_LINE_MAX = 1024 /* Bytes of a line; the rest is cut off. */
};

#define TRACE_LEVEL_MAP(X)                                                                     \
    X(TRACE_ERROR, "error")                                                                    \
    X(TRACE_WARN, "warn")                                                                      \
    X(TRACE_INFO, "info")                                                                      \
    X(TRACE_DEBUG, "debug")

enum trace_level {
#define TRACE_LEVEL_ENUM(level, name) level,
    TRACE_LEVEL_MAP(TRACE_LEVEL_ENUM)
#undef TRACE_LEVEL_ENUM
};

/* One `key=value`.  The value is `text`, quoted if necessary, or `number` if `text` is NULL. */
struct trace_field {
    const char *key;
    const char *text;
    uint64_t number;
};

static inline struct trace_field trace_text(const char *key, const char *text)
{
    return (struct trace_field){.key = key, .text = text == NULL ? "" : text};
}

static inline struct trace_field trace_number(const char *key, uint64_t number)
{
    return (struct trace_field){.key = key, .number = number};
}

/* Hides events that are less important than `level`.  The default is TRACE_INFO. */
void trace_set_level(enum trace_level level);

/* False: `name` is not a level. */
bool trace_level_parse(const char *name, enum trace_level *ret_level);

/* `event` must be a string literal. */
void trace_write(enum trace_level level, const char *event, const struct trace_field *fields);

/* trace_event(TRACE_INFO, "peer.connected", trace_number("replica", id), ...) */
#define trace_event(level, event, ...)                                                         \
    trace_write((level), (event), (const struct trace_field[]){__VA_ARGS__, {.key = NULL}})

const char *trace_level_name(enum trace_level level);

/* How many events of this level there were, shown or not. */
uint64_t trace_count(enum trace_level level);

/* Writes the line and its newline to `line`, and returns their size in bytes. */
size_t trace_format(char line[TRACE_LINE_MAX], uint64_t wall_ms, enum trace_level level,
                    const char *event, const struct trace_field *fields);

#endif
