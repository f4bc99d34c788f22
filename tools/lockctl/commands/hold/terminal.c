/* SPDX-License-Identifier: Apache-2.0
 *
 * terminal.c -- see terminal.h.
 *
 * All signals must be blocked: a process in the background that changes the foreground would be
 * stopped, and the terminal's signals also reach this process.
 */
#include "tools/lockctl/commands/hold/terminal.h"

#include "tools/lockctl/commands/hold/processes.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <unistd.h>

enum { INTERRUPTED_MAX = 64 };

static bool leads;                         /* This process leads the command's session. */
static int master = -1, slave = -1;        /* Both sides of the terminal. */
static pid_t interrupted[INTERRUPTED_MAX]; /* The groups that got SIGINT; 0: unused. */

void terminal_begin(void)
{
    const int terminal = open("/dev/tty", O_RDWR | O_CLOEXEC | O_NOCTTY);
    if (terminal >= 0) {
        close(terminal);
    } else if (errno == ENXIO && geteuid() != 0 && access("/dev/ptmx", R_OK | W_OK) == 0) {
        leads = setsid() > 0;
        /* Scripts start background processes with these ignored, which the command inherits. */
        signal(SIGINT, SIG_DFL);
        signal(SIGQUIT, SIG_DFL);
    }
}

static bool open_terminal(void)
{
    if (slave >= 0) {
        return true;
    }
    master = posix_openpt(O_RDWR | O_NOCTTY | O_CLOEXEC);
    if (master < 0) {
        return false;
    }
    /* The leader of a session that has no terminal gets the one that it opens. */
    slave = unlockpt(master) == 0 ? ioctl(master, TIOCGPTPEER, O_RDWR | O_CLOEXEC) : -1;
    if (slave < 0) {
        close(master);
    }
    return slave >= 0;
}

/* Makes a process group the terminal's foreground, which gets its signals.  Returns false if
 * the group is in another session, or has ended. */
static bool aim_at(pid_t group)
{
    return leads && open_terminal() && tcsetpgrp(slave, group) == 0;
}

void terminal_signal(pid_t group, int number)
{
    if (aim_at(group)) {
        ioctl(master, TIOCSIG, number);
    }
}

static bool is_denied(pid_t pid)
{
    return kill(pid, 0) != 0 && errno == EPERM;
}

static void interrupt_once(pid_t group)
{
    int i = 0;
    while (i < INTERRUPTED_MAX && interrupted[i] != 0 && interrupted[i] != group) {
        i++;
    }
    if (i < INTERRUPTED_MAX && interrupted[i] == 0) {
        interrupted[i] = group;
        terminal_signal(group, SIGINT);
    }
}

bool terminal_reach(enum terminal_aim aim)
{
    const struct descendant *below;
    const size_t count = leads ? processes_below(getpid(), /* since= */ 0, &below) : 0;
    bool found = false;
    for (size_t i = 0; i < count; i++) {
        const pid_t group = is_denied(below[i].pid) ? getpgid(below[i].pid) : -1;
        if (group <= 0 || !aim_at(group)) {
            continue;
        }
        found = true;
        if (aim == TERMINAL_KILL) {
            terminal_signal(group, SIGINT);
            terminal_signal(group, SIGQUIT);
        } else if (aim == TERMINAL_STOP && is_denied(-group)) {
            interrupt_once(group);
        }
    }
    return found;
}

void terminal_disarm(void)
{
    if (slave >= 0) {
        tcsetpgrp(slave, getpgrp());
    }
}
