/* SPDX-License-Identifier: Apache-2.0
 *
 * inbox.h -- what liblockd reports, for Python to fetch.
 *
 * A callback that ran Python would wait for the interpreter's lock.  While another thread holds
 * that for long, the library couldn't send KeepAlives, and the program would lose its locks.
 * So the callbacks below only leave a note in an inbox.
 *
 * Each note belongs to one callback, and is that callback's context.  An answer uses up its
 * note.  Other notes stay until note_free(), and are in the inbox at most once: newer news
 * replaces news that wasn't fetched.
 */
#ifndef LIBCLIENT_PYTHON_NATIVE_INBOX_H
#define LIBCLIENT_PYTHON_NATIVE_INBOX_H

#include <lockd.h>

struct inbox;
struct note;

enum news_kind { NEWS_ANSWER = 1, NEWS_STATE, NEWS_READY, NEWS_LEADER, NEWS_LOG };

/* What inbox_take() returns.  Pass it to news_clear() afterwards. */
struct news {
    enum news_kind kind;
    uint64_t tag; /* The tag of the note. */
    struct lockd_answer *answer;
    struct lockd_leader *leader; /* NULL: there was no memory for it. */
    enum lockd_severity severity;
    char *text;
};

struct inbox *inbox_new(void); /* NULL: out of memory. */

/* Frees the inbox, and drops the news that wasn't fetched.  Notes that the library still has
 * stay valid.  Takes NULL. */
void inbox_free(struct inbox *inbox);

/* Takes the next news.  Waits up to `timeout_ms`, or forever if that is negative.  Returns
 * false after the timeout, or if a signal has arrived. */
bool inbox_take(struct inbox *inbox, int timeout_ms, struct news *ret_news);
void news_clear(struct news *news);

/* Returns a descriptor that becomes readable when the inbox has news, and stays so until
 * inbox_take() returns false.  It belongs to the inbox.  Call this at most once, before any note
 * exists.  Returns -1 and sets `errno` after a failure. */
int inbox_descriptor(struct inbox *inbox);

/* Leaves `note` in its own inbox whenever `source` has news, until note_free().  So one inbox with
 * a descriptor can announce the news of many.  Call it at most once for a note. */
void inbox_announce(struct inbox *source, struct note *note);

struct note *note_new(struct inbox *inbox, uint64_t tag); /* NULL: out of memory. */

/* Frees a note.  Call it only when the library no longer has the note.  Takes NULL. */
void note_free(struct note *note);

/* Record that Python no longer waits for the answer of one note, or of any note of an inbox.  The
 * answer still arrives. */
void note_abandon(struct note *note);
void inbox_abandon(struct inbox *inbox);

/* The callbacks of lockd.h.  `context` is a note. */
void note_answer(void *context, const struct lockd_answer *answer);
bool note_is_awaited(void *context);
void note_state(void *context, struct lockd_session *session, enum lockd_state state);
void note_ready(void *context, struct lockd_watch *watch);
void note_leader(void *context, struct lockd_observer *observer,
                 const struct lockd_leader *leader);
void note_log(void *context, enum lockd_severity severity, const char *text);

#endif
