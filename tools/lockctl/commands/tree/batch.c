/* SPDX-License-Identifier: Apache-2.0
 *
 * batch.c -- see batch.h.
 */
#include "tools/lockctl/commands/tree/batch.h"

#include "tools/lockctl/os/clock.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

enum { PROGRESS_MS = 250 };

/* --------------------------------------------------------------------- memory */

void *batch_require(void *memory)
{
    if (memory == NULL) {
        fputs("lockctl: out of memory\n", stderr);
        _exit(EXIT_OTHER); /* Not exit(): the client's thread is still running. */
    }
    return memory;
}

void *batch_allocate(size_t size)
{
    return batch_require(calloc(1, size));
}

char *batch_join(const char *directory, const char *name)
{
    const size_t size = strlen(directory);
    char *joined = batch_allocate(size + strlen(name) + sizeof "/");
    char *end = stpcpy(joined, directory);
    if (size > 0 && *name != 0) {
        *end++ = '/';
    }
    strcpy(end, name);
    return joined;
}

/* ------------------------------------------------------------------- progress */

/* A dumb terminal can't overwrite a line. */
static bool has_progress_line(void)
{
    const char *term = getenv("TERM");
    return isatty(STDERR_FILENO) && term != NULL && strcmp(term, "dumb") != 0;
}

void batch_begin(struct node_batch *b, const struct lockctl *ctl)
{
    *b = (struct node_batch){.ctl = ctl,
                             .terminal = has_progress_line(),
                             .next_ms = clock_now_ms() + PROGRESS_MS,
                             .code = EXIT_DONE};
}

void batch_clear_progress(struct node_batch *b)
{
    if (b->width > 0) {
        fprintf(stderr, "\r%*s\r", b->width, "");
        fflush(stderr);
        b->width = 0;
    }
}

void batch_progress(struct node_batch *b, uint64_t done, uint64_t found)
{
    if (!b->terminal || clock_now_ms() < b->next_ms) {
        return;
    }
    b->next_ms = clock_now_ms() + PROGRESS_MS;
    batch_clear_progress(b);
    /* In the background, it would overwrite what the user types. */
    if (tcgetpgrp(STDERR_FILENO) != getpgrp()) {
        return;
    }
    struct winsize size = {.ws_col = 0};
    char text[100];
    snprintf(text, sizeof text, "lockctl: %s: %" PRIu64 " of %" PRIu64, command_name(b->ctl),
             done, found);
    /* A line that wraps could not be cleared. */
    const bool has_size = ioctl(STDERR_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_col > 0;
    fputc('\r', stderr); /* If the user has typed ahead, a prompt can stand there. */
    b->width = fprintf(stderr, "%.*s", has_size ? size.ws_col - 1 : 79, text);
    fflush(stderr);
}

/* ------------------------------------------------------------------- failures */

/* Counts a failure.  Returns whether it should be reported by name. */
static bool count_failure(struct node_batch *b, enum exit_code code)
{
    batch_clear_progress(b);
    if (b->code == EXIT_DONE) {
        b->code = code;
    }
    return ++b->failures <= BATCH_NAMED_MAX || b->ctl->verbose;
}

/* Whether this failure concerns only one node. */
static bool is_of_node(enum lockd_rc rc)
{
    switch ((int)rc) {
    case LOCKD_E_BAD_NAME:
    case LOCKD_E_CONFLICT:
    case LOCKD_E_DENIED:
    case LOCKD_E_EXISTS:
    case LOCKD_E_LOCKED:
    case LOCKD_E_LOCK_DELAY:
    case LOCKD_E_NO_NODE:
    case LOCKD_E_NOT_EMPTY:
    case LOCKD_E_TOO_LARGE:
    case LOCKD_E_WRONG_KIND:
        return true;
    default:
        return false;
    }
}

void batch_failed(struct node_batch *b, const char *name, enum lockd_rc rc,
                  const struct lockd_answer *answer, bool creates)
{
    if (b->stopped) {
        return; /* The calls that were under way fail for the same reason. */
    }
    batch_clear_progress(b);
    b->stopped = !is_of_node(rc);
    if (b->failures < BATCH_NAMED_MAX || b->ctl->verbose || b->stopped) {
        count_failure(b, report_failure(b->ctl, name, rc, answer, creates));
    } else {
        count_failure(b, EXIT_OTHER); /* The first failure has set the code. */
    }
}

/* Escapes what a terminal could interpret, and bytes that aren't UTF-8.  The caller frees the
 * result. */
static char *escape(const char *name)
{
    const size_t size = strlen(name);
    const bool utf8 = is_utf8(name, size);
    char *escaped = batch_allocate(4 * size + 1);
    char *end = escaped;
    for (size_t i = 0; i < size; i++) {
        const unsigned char c = (unsigned char)name[i];
        /* In UTF-8, c2 begins the control characters from U+0080 to U+009F. */
        const bool c1 = c == 0xc2 && (unsigned char)name[i + 1] < 0xa0;
        if (c < 0x20 || c == 0x7f || c == '\\' || (c >= 0x80 && !utf8) || c1) {
            end += sprintf(end, "\\x%02x", c);
        } else {
            *end++ = (char)c;
        }
        if (c1 && utf8) {
            end += sprintf(end, "\\x%02x", (unsigned char)name[++i]);
        }
    }
    return escaped;
}

void batch_refuse(struct node_batch *b, const char *name, enum exit_code code, const char *format,
                  ...)
{
    if (!count_failure(b, code)) {
        return;
    }
    char text[512];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    for (char *c = text; *c != 0; c++) {
        if (iscntrl((unsigned char)*c)) {
            *c = '?'; /* libarchive may quote a damaged archive. */
        }
    }
    char *escaped = escape(name);
    print_error(b->ctl, escaped, "%s", text);
    free(escaped);
}

enum exit_code batch_end(struct node_batch *b, bool repeat)
{
    batch_clear_progress(b);
    if (b->failures > BATCH_NAMED_MAX && !b->ctl->verbose) {
        print_error(b->ctl, /* name= */ NULL,
                    "%" PRIu64 " more failed; lockctl --verbose names them all",
                    b->failures - BATCH_NAMED_MAX);
    }
    if (b->stopped && repeat) {
        const bool late =
            b->code == EXIT_UNAVAILABLE || b->code == EXIT_UNKNOWN || b->code == EXIT_AGAIN;
        print_error(b->ctl, /* name= */ NULL,
                    "not finished; repeat the command to do the rest%s",
                    late ? " (on a slow network, with a longer --timeout)" : "");
    }
    return b->code;
}
