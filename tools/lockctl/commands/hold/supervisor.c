/* SPDX-License-Identifier: Apache-2.0
 *
 * supervisor.c -- see supervisor.h.
 *
 * The supervisor never writes to a terminal or a pipe, because that could block it.  lockctl
 * prints all messages.
 */
#include "tools/lockctl/commands/hold/supervisor.h"

#include "paxos/base/min_max.h"
#include "tools/lockctl/commands/hold/fuse.h"
#include "tools/lockctl/commands/hold/processes.h"
#include "tools/lockctl/commands/hold/terminal.h"
#include "tools/lockctl/os/clock.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

enum {
    GRACE_MS = 10000, /* The longest time from SIGTERM to SIGKILL. */
    /* Between two rounds of SIGKILL; doubled each time up to the maximum, because the processes
     * that are left may belong to another user. */
    KILL_PAUSE_MS = 1,
    KILL_PAUSE_MS_MAX = 500,
    /* Between two searches for process groups; doubled each time up to the maximum.  A search
     * that takes N ms adds SEARCH_COST * N ms, to save CPU time. */
    SEARCH_PAUSE_MS = 20,
    SEARCH_PAUSE_MS_MAX = 1000,
    SEARCH_COST = 50,
    WAKE_AGAIN_MS = 200, /* From the first signal of the timers to the second one. */
    /* A time daemon may slow down the clocks of the timers by 8 % (steady.h).  So a timer
     * expires early, by a tenth of what exceeds this time. */
    TIMER_EXACT_MS = 1000,
    /* When this pause between two rounds of SIGKILL is reached, the supervisor ends so that the
     * kernel sends SIGHUP (terminal.h).  That is 30 ms after the first round. */
    HANG_UP_PAUSE_MS = 16,
};

struct supervisor {
    const struct supervisor_start *start;
    int lockctl; /* The socket to lockctl; -1 if lockctl has died. */
    struct child child;
    bool signalled; /* The command got a signal that ends processes. */
    bool stopping;  /* All processes got SIGTERM. */
    uint64_t stop_at_ms, kill_at_ms, end_at_ms; /* The deadlines of the lease. */
    uint64_t grace_end_ms;                      /* When SIGKILL comes even if the lease lasts. */
    uint64_t kill_pause_ms;                     /* Before the next round of SIGKILL. */
    uint64_t search_at_ms;                      /* The next search for process groups. */
    uint64_t search_pause_ms;                   /* Before the search that follows it. */
    /* `wake` and `wake_again` send SIGCONT.  A SIGSTOP drops a SIGCONT that the supervisor has
     * not taken yet, and a timer that repeats would then never fire again.  So there are two,
     * each for one signal.  If the supervisor misses both, `die` kills it before the lease
     * ends, and with it the process groups (fuse.h). */
    timer_t wake, wake_again, die;
};

/* ------------------------------------------------------------------- messages */

void supervisor_send(int socket, const struct supervisor_message *message)
{
    (void)send(socket, message, sizeof *message, MSG_NOSIGNAL | MSG_DONTWAIT);
}

void supervisor_wake_on(int socket)
{
    fcntl(socket, F_SETOWN, getpid());
    fcntl(socket, F_SETSIG, SIGCONT);
    fcntl(socket, F_SETFL, O_ASYNC);
}

static void send_message(const struct supervisor *s, enum supervisor_kind kind, int number)
{
    if (s->lockctl >= 0) {
        supervisor_send(s->lockctl, &(struct supervisor_message){.kind = kind, .number = number});
    }
}

/* ------------------------------------------------------------------- stopping */

static void stop_all(struct supervisor *s, bool lease_ends)
{
    const struct descendant *below;
    const size_t count = processes_below(getpid(), /* since= */ 0, &below);
    send_message(s, SUPERVISOR_STOPPING, lease_ends ? 1 : 0);
    s->stopping = true;
    if (s->grace_end_ms == UINT64_MAX) {
        s->grace_end_ms = clock_now_ms() + GRACE_MS;
    }
    if (count == 0 && s->child.pid > 0) {
        child_signal(&s->child, SIGTERM); /* Without /proc there is no list. */
        child_signal(&s->child, SIGCONT);
    }
    for (size_t i = 0; i < count; i++) {
        process_signal(&below[i], SIGTERM);
    }
    for (size_t i = 0; i < count; i++) {
        process_signal(&below[i], SIGCONT);
    }
    terminal_reach(TERMINAL_STOP);
    /* Groups may lose the last process that the supervisor may signal. */
    s->search_pause_ms = SEARCH_PAUSE_MS;
    s->search_at_ms = clock_now_ms() + SEARCH_PAUSE_MS;
}

/* Sends SIGKILL to all processes of the job.  Returns when to repeat that. */
static uint64_t kill_all(struct supervisor *s, uint64_t now)
{
    if (s->child.pid > 0) {
        child_signal(&s->child, SIGKILL);
    }
    processes_kill(/* since= */ 0, s->child.lockctl_group);
    if (terminal_reach(TERMINAL_KILL) && s->kill_pause_ms >= HANG_UP_PAUSE_MS) {
        _exit(SUPERVISOR_HUNG_UP);
    }
    s->kill_pause_ms = min_of(2 * s->kill_pause_ms, KILL_PAUSE_MS_MAX);
    return now + s->kill_pause_ms;
}

/* Whether this signal usually ends a command. */
static bool is_ending(int number)
{
    return number == SIGTERM || number == SIGINT || number == SIGHUP || number == SIGQUIT;
}

static void pass_signal(struct supervisor *s, int number)
{
    if (s->child.pid == 0) {
        if (is_ending(number)) {
            stop_all(s, /* lease_ends= */ false);
        }
    } else if (number == SIGCONT) {
        child_resume(&s->child);
    } else {
        if (!child_signal(&s->child, number) && is_ending(number)) {
            terminal_signal(s->child.pid, number == SIGQUIT ? SIGQUIT : SIGINT);
        }
        if (is_ending(number)) {
            child_signal(&s->child, SIGCONT); /* In case it is stopped. */
            s->signalled = true;
        }
    }
}

/* --------------------------------------------------------------------- events */

static void on_lockctl_died(struct supervisor *s)
{
    close(s->lockctl);
    s->lockctl = -1;
    s->stop_at_ms = 0;
    child_background(&s->child); /* A script around lockctl may continue. */
}

static void receive_messages(struct supervisor *s)
{
    struct supervisor_message message;
    while (s->lockctl >= 0) {
        const ssize_t size = recv(s->lockctl, &message, sizeof message, MSG_DONTWAIT);
        if (size == 0) {
            on_lockctl_died(s);
        } else if (size < 0) {
            return;
        } else if (message.kind == SUPERVISOR_SIGNAL) {
            pass_signal(s, message.number);
        } else {
            s->stop_at_ms = message.stop_at_ms;
            s->kill_at_ms = message.kill_at_ms;
            s->end_at_ms = message.end_at_ms;
        }
    }
}

/* Ends the supervisor.  Disarms the fuses first: their groups may be meant to keep running, or
 * their ids may belong to other groups by now. */
__attribute__((noreturn)) static void exit_supervisor(void)
{
    fuses_disarm();
    terminal_disarm();
    _exit(0);
}

static void on_command_ended(struct supervisor *s, int status)
{
    if (s->lockctl >= 0) {
        supervisor_send(s->lockctl,
                        &(struct supervisor_message){.kind = SUPERVISOR_ENDED,
                                                     .number = status,
                                                     .interrupted = s->child.interrupted,
                                                     .never_ran = s->child.never_ran});
    }
    if (s->start->leave_running && !s->stopping && s->lockctl >= 0) {
        exit_supervisor();
    }
    /* If a signal ended the command, it didn't leave the others running on purpose. */
    if (s->signalled || s->child.killed) {
        stop_all(s, /* lease_ends= */ false);
    }
}

static void report_suspended(const struct supervisor *s, int number)
{
    eventfd_t unread; /* Read first, because an eventfd adds up what is written. */
    eventfd_read(s->start->suspended, &unread);
    eventfd_write(s->start->suspended, (eventfd_t)number);
    if (s->lockctl >= 0) {
        kill(s->start->lockctl, SIGCHLD);
    }
}

/* Handles the events of child processes.  Returns false if no child is left. */
static bool handle_children(struct supervisor *s)
{
    int number;
    siginfo_t info;
    for (enum child_event event; (event = child_next(&s->child, &number)) != CHILD_NO_EVENT;) {
        if (event == CHILD_SUSPENDED) {
            report_suspended(s, number);
        } else {
            on_command_ended(s, number);
        }
    }
    return waitid(P_ALL, 0, &info, WEXITED | WNOHANG | WNOWAIT | __WALL) == 0;
}

/* ----------------------------------------------------------------------- time */

/* Does what is due, and returns when it must be called again. */
static uint64_t handle_time(struct supervisor *s)
{
    const uint64_t now = clock_now_ms();
    const uint64_t kill_at_ms = min_of(s->kill_at_ms, s->grace_end_ms);
    if (now >= s->stop_at_ms && !s->stopping) {
        stop_all(s, /* lease_ends= */ true);
    }
    if (now >= kill_at_ms) {
        return kill_all(s, now);
    }
    if (now >= s->search_at_ms) {
        fuses_arm(s->child.lockctl_group);
        terminal_reach(s->stopping ? TERMINAL_STOP : TERMINAL_ARM);
        s->search_pause_ms = min_of(2 * s->search_pause_ms, SEARCH_PAUSE_MS_MAX);
        s->search_at_ms = now + s->search_pause_ms + SEARCH_COST * (clock_now_ms() - now);
    }
    return min_of(min_of(kill_at_ms, s->search_at_ms), s->stopping ? UINT64_MAX : s->stop_at_ms);
}

static bool create_timer(timer_t *timer, clockid_t clock, int number)
{
    struct sigevent event = {.sigev_notify = SIGEV_SIGNAL, .sigev_signo = number};
    return timer_create(clock, &event, timer) == 0;
}

/* While the machine is suspended, `wake` and `wake_again` keep counting, but `die` doesn't.  So
 * the supervisor can end the command itself when the machine resumes. */
static bool create_timers(struct supervisor *s)
{
    return create_timer(&s->wake, CLOCK_BOOTTIME, SIGCONT) &&
           create_timer(&s->wake_again, CLOCK_BOOTTIME, SIGCONT) &&
           create_timer(&s->die, CLOCK_MONOTONIC, SIGKILL);
}

/* Sets a timer to `at_ms`, or stops it for UINT64_MAX. */
static void set_timer(timer_t timer, uint64_t at_ms)
{
    struct itimerspec when = {.it_value = {.tv_nsec = 0}}; /* Stops the timer. */
    if (at_ms != UINT64_MAX) {
        uint64_t in_ms = clock_until_ms(at_ms);
        in_ms -= in_ms > TIMER_EXACT_MS ? (in_ms - TIMER_EXACT_MS) / 10 : 0;
        when.it_value.tv_sec = (time_t)(in_ms / 1000);
        when.it_value.tv_nsec = (long)(in_ms % 1000) * 1000000 + 1;
    }
    timer_settime(timer, /* flags= */ 0, &when, NULL);
}

/* Waits until `at_ms`, a message or the end of a child.  Each of them causes a signal. */
static void wait_until(const struct supervisor *s, uint64_t at_ms)
{
    sigset_t all;
    sigfillset(&all);
    set_timer(s->wake, at_ms);
    set_timer(s->wake_again, at_ms + WAKE_AGAIN_MS);
    /* From `kill_at_ms` on, the supervisor must live, because it may have to kill more than
     * once. */
    set_timer(s->die,
              clock_now_ms() < s->kill_at_ms ? (s->kill_at_ms + s->end_at_ms) / 2 : UINT64_MAX);
    sigwaitinfo(&all, NULL);
}

/* ---------------------------------------------------------------------- start */

/* Renames the supervisor, so that pkill(1) and killall(1) don't find it by lockctl's name or
 * command line. */
static void change_name(const struct child_start *start)
{
    static const char name[] = "cmd-guard";
    char *first = program_invocation_name, *last = start->argv[0];
    for (char **at = start->argv; *at != NULL; at++) {
        last = *at;
    }
    const size_t size = (size_t)(last + strlen(last) - first);
    memset(first, 0, size);
    memcpy(first, name, size < sizeof name ? size : sizeof name);
    prctl(PR_SET_NAME, name);
}

void supervisor_run(const struct supervisor_start *start)
{
    struct supervisor s = {.start = start,
                           .lockctl = start->socket,
                           .stop_at_ms = start->lease.stop_at_ms,
                           .kill_at_ms = start->lease.kill_at_ms,
                           .end_at_ms = start->lease.end_at_ms,
                           .grace_end_ms = UINT64_MAX,
                           .kill_pause_ms = KILL_PAUSE_MS,
                           .search_at_ms = clock_now_ms() + SEARCH_PAUSE_MS,
                           .search_pause_ms = SEARCH_PAUSE_MS};
    terminal_begin();
    setpgid(0, 0);
    supervisor_wake_on(start->socket);
    if (prctl(PR_SET_CHILD_SUBREAPER, 1) != 0 || !create_timers(&s) ||
        !child_start(&s.child, start->command)) {
        send_message(&s, SUPERVISOR_FAILED, errno);
        _exit(0);
    }
    change_name(start->command);
    for (;;) {
        receive_messages(&s);
        if (!handle_children(&s)) {
            exit_supervisor();
        }
        wait_until(&s, handle_time(&s));
    }
}
