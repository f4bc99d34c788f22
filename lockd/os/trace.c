/* SPDX-License-Identifier: Apache-2.0
 *
 * trace.c -- see trace.h.
 *
 * Any client that can connect can cause lines in the log.  So values are quoted and escaped,
 * which keeps a client from forging a line, and the number of lines is limited.
 */
#include "lockd/os/trace.h"

#include "lockd/os/clock.h"
#include "paxos/base/hex.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* The number of lines that an event has had in this second.  Events are string literals, so
 * their addresses identify them.  When the table is full, all further events share its last
 * entry. */
struct event_rate {
    const char *event;
    uint64_t second;
    uint32_t lines;
    uint64_t suppressed;
};

enum {
    RATES = 64,
    READER_MS = 50, /* How long a line waits for room in a pipe, a socket or a terminal. */
};

static enum trace_level level_shown = TRACE_INFO;
static atomic_uint_least64_t counts[TRACE_DEBUG + 1];
static struct event_rate rates[RATES];
static pthread_mutex_t rates_lock = PTHREAD_MUTEX_INITIALIZER;
static uint64_t dropped; /* Lines since the last one that was written.  Under `output_lock`. */
static pthread_mutex_t output_lock = PTHREAD_MUTEX_INITIALIZER;

const char *trace_level_name(enum trace_level level)
{
    switch (level) {
#define TRACE_LEVEL_NAME(value, name)                                                          \
    case value:                                                                                \
        return name;
        TRACE_LEVEL_MAP(TRACE_LEVEL_NAME)
#undef TRACE_LEVEL_NAME
    }
    return "?";
}

void trace_set_level(enum trace_level level)
{
    level_shown = level;
}

bool trace_level_parse(const char *name, enum trace_level *ret_level)
{
#define TRACE_LEVEL_PARSE(value, text)                                                         \
    if (strcmp(name, text) == 0) {                                                             \
        *ret_level = value;                                                                    \
        return true;                                                                           \
    }
    TRACE_LEVEL_MAP(TRACE_LEVEL_PARSE)
#undef TRACE_LEVEL_PARSE
    return false;
}

/* A line under construction.  Text that doesn't fit is left out.  The last byte is reserved for
 * the newline. */
struct line {
    char *text;
    size_t size;
};

static void put(struct line *line, char c)
{
    if (line->size < TRACE_LINE_MAX - 1) {
        line->text[line->size++] = c;
    }
}

static void put_text(struct line *line, const char *text)
{
    while (*text != '\0') {
        put(line, *text++);
    }
}

static bool is_plain(const char *text)
{
    if (*text == '\0') {
        return false;
    }
    for (; *text != '\0'; text++) {
        if (*text <= ' ' || *text > '~' || *text == '"' || *text == '=' || *text == '\\') {
            return false;
        }
    }
    return true;
}

static void put_quoted(struct line *line, const char *text)
{
    put(line, '"');
    for (; *text != '\0'; text++) {
        const unsigned char c = (unsigned char)*text;
        if (c == '"' || c == '\\') {
            put(line, '\\');
            put(line, (char)c);
        } else if (c < ' ' || c == 0x7f) {
            put_text(line, "\\x");
            put(line, hex_digit(c >> 4));
            put(line, hex_digit(c));
        } else {
            put(line, (char)c);
        }
    }
    put(line, '"');
}

static void put_field(struct line *line, const struct trace_field *field)
{
    put(line, ' ');
    put_text(line, field->key);
    put(line, '=');
    if (field->text == NULL) {
        char digits[24];
        snprintf(digits, sizeof digits, "%llu", (unsigned long long)field->number);
        put_text(line, digits);
    } else if (is_plain(field->text)) {
        put_text(line, field->text);
    } else {
        put_quoted(line, field->text);
    }
}

size_t trace_format(char text[TRACE_LINE_MAX], uint64_t wall_ms, enum trace_level level,
                    const char *event, const struct trace_field *fields)
{
    char stamp[CLOCK_TEXT_MAX], name[16];
    clock_format(wall_ms, stamp);
    snprintf(name, sizeof name, " %-5s ", trace_level_name(level));

    struct line line = {.text = text};
    put_text(&line, stamp);
    put_text(&line, name);
    put_text(&line, event);
    for (const struct trace_field *field = fields; field->key != NULL; field++) {
        put_field(&line, field);
    }
    assert(line.size < TRACE_LINE_MAX);
    line.text[line.size++] = '\n';
    return line.size;
}

static struct event_rate *rate_of(const char *event)
{
    for (size_t i = 0; i < RATES - 1; i++) {
        if (rates[i].event == NULL) {
            rates[i].event = event;
        }
        if (rates[i].event == event) {
            return &rates[i];
        }
    }
    return &rates[RATES - 1];
}

/* False: leave this line out. */
static bool admit(const char *event, uint64_t second, uint64_t *ret_suppressed)
{
    pthread_mutex_lock(&rates_lock);
    struct event_rate *rate = rate_of(event);
    if (rate->second != second) {
        rate->second = second;
        rate->lines = 0;
    }
    const bool admitted = rate->lines < TRACE_BURST;
    if (admitted) {
        rate->lines++;
        *ret_suppressed = rate->suppressed;
        rate->suppressed = 0;
    } else {
        rate->suppressed++;
    }
    pthread_mutex_unlock(&rates_lock);
    return admitted;
}

/* journald reads the priority of a line from a prefix such as `<4>`.  It names its socket in
 * JOURNAL_STREAM, which a child may inherit although its standard error goes elsewhere. */
static bool goes_to_journal(void)
{
    static atomic_int known = -1;
    if (known < 0) {
        const char *stream = getenv("JOURNAL_STREAM");
        char own[48] = "";
        struct stat stat;
        if (fstat(STDERR_FILENO, &stat) == 0) {
            snprintf(own, sizeof own, "%llu:%llu", (unsigned long long)stat.st_dev,
                     (unsigned long long)stat.st_ino);
        }
        known = stream != NULL && strcmp(stream, own) == 0;
    }
    return known > 0;
}

/* A terminal that poll() calls writable may lack room for a line.  Its O_NONBLOCK is shared with
 * the shell, so the log opens the terminal again. */
static int log_descriptor(void)
{
    static int fd = -1;
    char name[128];
    if (fd < 0 && ttyname_r(STDERR_FILENO, name, sizeof name) == 0) {
        fd = open(name, O_WRONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
    }
    fd = fd < 0 ? STDERR_FILENO : fd;
    return fd;
}

/* False: the log's reader has stopped reading.  To wait for it would stall the replica. */
static bool write_line(uint64_t wall_ms, enum trace_level level, const char *event,
                       const struct trace_field *fields)
{
    static const char priorities[][4] = {"<3>", "<4>", "<6>", "<7>"}; /* As in syslog(3). */
    char line[3 + TRACE_LINE_MAX];
    size_t size = 0;
    if (goes_to_journal()) {
        memcpy(line, priorities[level], 3);
        size = 3;
    }
    size += trace_format(line + size, wall_ms, level, event, fields);
    struct pollfd log = {.fd = log_descriptor(), .events = POLLOUT};
    for (size_t done = 0; done < size;) {
        if (poll(&log, 1, dropped > 0 ? 0 : READER_MS) == 0) {
            return false;
        }
        const ssize_t written = write(log.fd, line + done, size - done);
        if (written <= 0) {
            return errno != EAGAIN; /* If the log can't be written at all, go on serving. */
        }
        done += (size_t)written;
    }
    return true;
}

static void emit(uint64_t wall_ms, enum trace_level level, const char *event,
                 const struct trace_field *fields)
{
    pthread_mutex_lock(&output_lock);
    const struct trace_field count[] = {trace_number("lines", dropped), {.key = NULL}};
    if (dropped > 0 && write_line(wall_ms, TRACE_WARN, "log.dropped", count)) {
        dropped = 0;
    }
    if (dropped > 0 || !write_line(wall_ms, level, event, fields)) {
        dropped++;
    }
    pthread_mutex_unlock(&output_lock);
}

uint64_t trace_count(enum trace_level level)
{
    return atomic_load_explicit(&counts[level], memory_order_relaxed);
}

void trace_write(enum trace_level level, const char *event, const struct trace_field *fields)
{
    assert(event != NULL && fields != NULL);
    atomic_fetch_add_explicit(&counts[level], 1, memory_order_relaxed);
    if (level > level_shown) {
        return;
    }
    uint64_t suppressed = 0;
    if (level != TRACE_ERROR && !admit(event, clock_boottime_ms() / 1000, &suppressed)) {
        return;
    }
    const uint64_t wall_ms = clock_wall_ms();
    if (suppressed > 0) {
        emit(wall_ms, level, "log.suppressed",
             (const struct trace_field[]){
                 trace_text("event", event), trace_number("lines", suppressed), {.key = NULL}});
    }
    emit(wall_ms, level, event, fields);
}
