/* SPDX-License-Identifier: Apache-2.0
 *
 * inbox.c -- see inbox.h.
 */
#include "inbox.h"

#include "paxos/base/list.h"

#include <errno.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <time.h>
#include <unistd.h>

/* How many log lines may wait for Python to fetch them. */
enum { LINES_MAX = 1000 };

struct note {
    struct list at;
    struct inbox *inbox;
    bool waits;    /* The note is in the inbox. */
    bool one_time; /* Taking the note frees it. */
    bool abandoned; /* Atomic. */
    struct news news;
    struct inbox *source; /* The inbox whose news this note announces, or NULL. */
    struct list at_source;
};

struct inbox {
    pthread_mutex_t mutex;
    sem_t arrived;
    struct list notes;
    /* Notes of other inboxes.  Those are locked after this one. */
    struct list announcers;
    int descriptor;  /* An eventfd, or -1. */
    unsigned owners; /* References: Python's, and one for each note and announcer. */
    unsigned lines;  /* Log lines that wait. */
    bool left;       /* Python has freed the inbox, and fetches nothing more. */
    bool abandoned;  /* Atomic. */
    pid_t pid;
};

/* ------------------------------------------------------------------ lifetime */

struct inbox *inbox_new(void)
{
    struct inbox *inbox = calloc(1, sizeof *inbox);
    if (inbox != NULL) {
        pthread_mutex_init(&inbox->mutex, NULL);
        sem_init(&inbox->arrived, /* pshared= */ 0, 0);
        list_init(&inbox->notes);
        list_init(&inbox->announcers);
        inbox->descriptor = -1;
        inbox->owners = 1;
        inbox->pid = getpid();
    }
    return inbox;
}

/* Unlocks the inbox.  With `owner`, also drops a reference, and frees the inbox after the last
 * one. */
static void leave(struct inbox *inbox, bool owner)
{
    inbox->owners -= owner ? 1 : 0;
    const bool last = inbox->owners == 0;
    pthread_mutex_unlock(&inbox->mutex);
    if (last) {
        if (inbox->descriptor >= 0) {
            close(inbox->descriptor);
        }
        sem_destroy(&inbox->arrived);
        pthread_mutex_destroy(&inbox->mutex);
        free(inbox);
    }
}

/* Whether this process created the inbox.  Another thread may have locked the inbox at a fork,
 * so a child leaves its copy alone. */
static bool is_ours(const struct inbox *inbox)
{
    return inbox->pid == getpid();
}

void inbox_free(struct inbox *inbox)
{
    if (inbox == NULL || !is_ours(inbox)) {
        return;
    }
    struct news news;
    pthread_mutex_lock(&inbox->mutex);
    inbox->left = true;
    pthread_mutex_unlock(&inbox->mutex);
    while (inbox_take(inbox, /* timeout_ms= */ 0, &news)) {
        news_clear(&news);
    }
    pthread_mutex_lock(&inbox->mutex);
    leave(inbox, /* owner= */ true);
}

struct note *note_new(struct inbox *inbox, uint64_t tag)
{
    struct note *note = calloc(1, sizeof *note);
    if (note != NULL) {
        note->inbox = inbox;
        note->news.tag = tag;
        pthread_mutex_lock(&inbox->mutex);
        inbox->owners++;
        pthread_mutex_unlock(&inbox->mutex);
    }
    return note;
}

void note_free(struct note *note)
{
    if (note == NULL || !is_ours(note->inbox)) {
        return;
    }
    if (note->source != NULL) {
        pthread_mutex_lock(&note->source->mutex);
        list_remove(&note->at_source);
        leave(note->source, /* owner= */ true);
    }
    struct inbox *inbox = note->inbox;
    pthread_mutex_lock(&inbox->mutex);
    if (note->waits) {
        list_remove(&note->at);
    }
    news_clear(&note->news);
    free(note);
    leave(inbox, /* owner= */ true);
}

void news_clear(struct news *news)
{
    lockd_answer_free(news->answer);
    free(news->leader);
    free(news->text);
    news->answer = NULL;
    news->leader = NULL;
    news->text = NULL;
}

/* -------------------------------------------------------------------- taking */

static struct timespec time_after(int timeout_ms)
{
    struct timespec at;
    clock_gettime(CLOCK_MONOTONIC, &at);
    at.tv_sec += timeout_ms / 1000;
    at.tv_nsec += timeout_ms % 1000 * 1000000L;
    if (at.tv_nsec >= 1000000000L) {
        at.tv_sec++;
        at.tv_nsec -= 1000000000L;
    }
    return at;
}

/* Waits for the semaphore.  Returns false after the timeout, or if a signal has arrived. */
static bool await(sem_t *arrived, int timeout_ms, const struct timespec *until)
{
    return timeout_ms < 0    ? sem_wait(arrived) == 0
           : timeout_ms == 0 ? sem_trywait(arrived) == 0
                             : sem_clockwait(arrived, CLOCK_MONOTONIC, until) == 0;
}

int inbox_descriptor(struct inbox *inbox)
{
    inbox->descriptor = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    return inbox->descriptor;
}

/* Makes the descriptor unreadable, unless news has just arrived. */
static void reset_descriptor(struct inbox *inbox)
{
    eventfd_t count;
    pthread_mutex_lock(&inbox->mutex);
    if (list_empty(&inbox->notes)) {
        (void)eventfd_read(inbox->descriptor, &count); /* The counter may be 0 already. */
    }
    pthread_mutex_unlock(&inbox->mutex);
}

bool inbox_take(struct inbox *inbox, int timeout_ms, struct news *ret_news)
{
    const struct timespec until = time_after(timeout_ms > 0 ? timeout_ms : 0);
    struct note *note = NULL;
    /* Freeing a waiting note doesn't decrement the semaphore, so the list may be empty. */
    while (note == NULL && await(&inbox->arrived, timeout_ms, &until)) {
        pthread_mutex_lock(&inbox->mutex);
        note = LIST_FRONT(&inbox->notes, struct note, at);
        if (note == NULL) {
            pthread_mutex_unlock(&inbox->mutex);
        }
    }
    if (note == NULL) {
        if (inbox->descriptor >= 0) {
            reset_descriptor(inbox);
        }
        return false;
    }
    list_remove(&note->at);
    note->waits = false;
    *ret_news = note->news;
    note->news.answer = NULL;
    note->news.leader = NULL;
    note->news.text = NULL;
    inbox->lines -= note->news.kind == NEWS_LOG ? 1 : 0;
    const bool one_time = note->one_time;
    if (one_time) {
        free(note);
    }
    leave(inbox, /* owner= */ one_time);
    return true;
}

/* ----------------------------------------------------------------- callbacks */

/* Puts the note into its inbox, which must be locked.  Returns false if the note is there already,
 * or if Python has freed the inbox. */
static bool push(struct note *note, enum news_kind kind)
{
    struct inbox *inbox = note->inbox;
    note->news.kind = kind;
    if (note->waits || inbox->left) {
        return false;
    }
    if (inbox->descriptor >= 0 && list_empty(&inbox->notes)) {
        (void)eventfd_write(inbox->descriptor, 1); /* The counter is far from its limit. */
    }
    note->waits = true;
    list_push_back(&inbox->notes, &note->at);
    sem_post(&inbox->arrived);
    return true;
}

static void announce(struct note *announcer)
{
    pthread_mutex_lock(&announcer->inbox->mutex);
    (void)push(announcer, NEWS_READY);
    pthread_mutex_unlock(&announcer->inbox->mutex);
}

/* Like push(), and also tells the announcers of the inbox. */
static void leave_note(struct note *note, enum news_kind kind)
{
    const struct list *announcers = &note->inbox->announcers;
    if (push(note, kind)) {
        for (struct list *at = announcers->next; at != announcers; at = at->next) {
            announce(LIST_ELEMENT(at, struct note, at_source));
        }
    }
}

void inbox_announce(struct inbox *source, struct note *note)
{
    pthread_mutex_lock(&source->mutex);
    note->source = source;
    source->owners++;
    list_push_back(&source->announcers, &note->at_source);
    if (!list_empty(&source->notes)) {
        announce(note);
    }
    pthread_mutex_unlock(&source->mutex);
}

void note_answer(void *context, const struct lockd_answer *answer)
{
    struct note *note = context;
    struct inbox *inbox = note->inbox;
    pthread_mutex_lock(&inbox->mutex);
    const bool left = inbox->left;
    if (!left) {
        note->one_time = true;
        note->news.answer = lockd_answer_keep(answer);
        leave_note(note, NEWS_ANSWER);
    }
    pthread_mutex_unlock(&inbox->mutex);
    if (left) { /* The wait was interrupted. */
        note_free(note);
    }
}

void note_abandon(struct note *note)
{
    __atomic_store_n(&note->abandoned, true, __ATOMIC_RELEASE);
}

void inbox_abandon(struct inbox *inbox)
{
    __atomic_store_n(&inbox->abandoned, true, __ATOMIC_RELEASE);
}

bool note_is_awaited(void *context)
{
    const struct note *note = context;
    return !__atomic_load_n(&note->abandoned, __ATOMIC_ACQUIRE) &&
           !__atomic_load_n(&note->inbox->abandoned, __ATOMIC_ACQUIRE);
}

void note_state(void *context, struct lockd_session *session, enum lockd_state state)
{
    struct note *note = context;
    struct inbox *inbox = note->inbox;
    (void)session;
    (void)state;           /* Python fetches the newest state itself. */
    if (!is_ours(inbox)) { /* Python also calls this itself, to wake a thread. */
        return;
    }
    pthread_mutex_lock(&inbox->mutex);
    leave_note(note, NEWS_STATE);
    pthread_mutex_unlock(&inbox->mutex);
}

void note_ready(void *context, struct lockd_watch *watch)
{
    struct note *note = context;
    struct inbox *inbox = note->inbox;
    (void)watch;
    pthread_mutex_lock(&inbox->mutex);
    leave_note(note, NEWS_READY);
    pthread_mutex_unlock(&inbox->mutex);
}

/* Copies a report and its value into one allocation. */
static struct lockd_leader *copy_leader(const struct lockd_leader *leader)
{
    struct lockd_leader *copy = malloc(sizeof *copy + leader->size + 1);
    if (copy != NULL) {
        char *value = (char *)(copy + 1);
        *copy = *leader;
        copy->value = value;
        if (leader->size > 0) {
            memcpy(value, leader->value, leader->size);
        }
        value[leader->size] = 0;
    }
    return copy;
}

void note_leader(void *context, struct lockd_observer *observer,
                 const struct lockd_leader *leader)
{
    struct note *note = context;
    struct inbox *inbox = note->inbox;
    (void)observer;
    pthread_mutex_lock(&inbox->mutex);
    free(note->news.leader);
    note->news.leader = copy_leader(leader);
    leave_note(note, NEWS_LEADER);
    pthread_mutex_unlock(&inbox->mutex);
}

void note_log(void *context, enum lockd_severity severity, const char *text)
{
    struct inbox *inbox = ((struct note *)context)->inbox;
    struct note *line = note_new(inbox, /* tag= */ 0);
    char *copy = strdup(text);
    if (line == NULL || copy == NULL) { /* A log line may get lost. */
        note_free(line);
        free(copy);
        return;
    }
    pthread_mutex_lock(&inbox->mutex);
    line->news.text = copy;
    line->news.severity = severity;
    line->one_time = true;
    const bool room = !inbox->left && inbox->lines < LINES_MAX;
    if (room) {
        inbox->lines++;
        leave_note(line, NEWS_LOG);
    }
    pthread_mutex_unlock(&inbox->mutex);
    if (!room) {
        note_free(line);
    }
}
