/* SPDX-License-Identifier: Apache-2.0
 *
 * processes.c -- see processes.h.
 */
#include "tools/lockctl/commands/hold/processes.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static struct descendant list[PROCESSES_MAX];

/* --------------------------------------------------------------------- /proc */

bool processes_are_visible(void)
{
    char self[16] = "";
    return readlink("/proc/self", self, sizeof self - 1) > 0 && strtol(self, NULL, 10) == getpid();
}

/* Reads a small file of /proc.  Returns false if the process is gone. */
static bool read_file(pid_t pid, const char *name, char *text, size_t size)
{
    char path[64];
    snprintf(path, sizeof path, "/proc/%d/%s", (int)pid, name);
    const int file = processes_are_visible() ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    const ssize_t got = file >= 0 ? read(file, text, size - 1) : -1;
    if (file >= 0) {
        close(file);
    }
    text[got > 0 ? got : 0] = 0;
    return got > 0;
}

/* Finds a field of /proc/PID/stat by its number in proc(5), from 3 on.  Returns NULL if there
 * is no such field. */
static const char *stat_field(const char *text, int number)
{
    /* Field 2, the name in parentheses, may itself have parentheses and blanks. */
    const char *at = strrchr(text, ')');
    for (int field = 2; at != NULL && field < number; field++) {
        at = strchr(at + 1, ' ');
    }
    return at;
}

static bool read_stat(pid_t pid, pid_t *ret_parent, uint64_t *ret_started)
{
    char text[1024];
    if (!read_file(pid, "stat", text, sizeof text)) {
        return false;
    }
    const char *parent = stat_field(text, 4), *started = stat_field(text, 22);
    if (parent == NULL || started == NULL) {
        return false;
    }
    *ret_parent = (pid_t)strtol(parent, NULL, 10);
    *ret_started = strtoull(started, NULL, 10);
    return true;
}

uint64_t process_started(pid_t pid)
{
    pid_t parent;
    uint64_t started;
    return read_stat(pid, &parent, &started) ? started : 0;
}

void process_name(pid_t pid, char ret_name[PROCESS_NAME_MAX])
{
    if (!read_file(pid, "comm", ret_name, PROCESS_NAME_MAX)) {
        strcpy(ret_name, "?");
    }
    ret_name[strcspn(ret_name, "\n")] = 0;
    for (char *at = ret_name; *at != 0; at++) {
        if (*at < ' ' || *at > '~') {
            *at = '?';
        }
    }
}

/* Adds the children of one thread to `list`, and returns its new size. */
static size_t add_children_of_thread(pid_t parent, const char *thread, uint64_t since,
                                     size_t count)
{
    char path[300];
    char *word = NULL;
    size_t size = 0;
    snprintf(path, sizeof path, "/proc/%d/task/%s/children", (int)parent, thread);
    FILE *file = fopen(path, "re");
    while (file != NULL && count < PROCESSES_MAX && getdelim(&word, &size, ' ', file) > 0) {
        const pid_t pid = (pid_t)strtol(word, NULL, 10);
        const uint64_t started = since > 0 ? process_started(pid) : 0;
        if (pid > 0 && (started == 0 || started >= since)) {
            list[count++] = (struct descendant){.pid = pid, .parent = parent};
        }
    }
    free(word);
    if (file != NULL) {
        fclose(file);
    }
    return count;
}

static size_t add_children(pid_t parent, uint64_t since, size_t count)
{
    char path[64];
    snprintf(path, sizeof path, "/proc/%d/task", (int)parent);
    DIR *threads = opendir(path);
    for (struct dirent *entry; threads != NULL && (entry = readdir(threads)) != NULL;) {
        if (entry->d_name[0] != '.') {
            count = add_children_of_thread(parent, entry->d_name, since, count);
        }
    }
    if (threads != NULL) {
        closedir(threads);
    }
    return count;
}

size_t processes_below(pid_t root, uint64_t since, const struct descendant **ret_list)
{
    size_t count = processes_are_visible() ? add_children(root, since, 0) : 0;
    for (size_t i = 0; i < count; i++) {
        count = add_children(list[i].pid, /* since= */ 0, count);
    }
    *ret_list = list;
    return count;
}

/* ----------------------------------------------------------------- signalling */

bool process_signal(const struct descendant *process, int number)
{
    const int pidfd = (int)syscall(SYS_pidfd_open, process->pid, 0);
    if (pidfd < 0) {
        return errno == ESRCH || kill(process->pid, number) == 0 || errno != EPERM;
    }
    /* The pid still belongs to the listed process if its parent is the same, or is now this
     * process.  Some systems hide processes in /proc.  Those can't be checked, and get the
     * signal. */
    pid_t parent;
    uint64_t started;
    bool allowed = true;
    if (!read_stat(process->pid, &parent, &started) || parent == process->parent ||
        parent == getpid()) {
        allowed = syscall(SYS_pidfd_send_signal, pidfd, number, NULL, 0) == 0 || errno != EPERM;
    }
    close(pidfd);
    return allowed;
}

pid_t process_group(pid_t pid, pid_t lockctl_group)
{
    const pid_t group = getpgid(pid);
    return group > 1 && group != lockctl_group && group != getpgrp() ? group : 0;
}

size_t processes_kill(uint64_t since, pid_t lockctl_group)
{
    const struct descendant *below;
    const size_t count = processes_below(getpid(), since, &below);
    for (size_t i = 0; i < count && below[i].parent == getpid(); i++) {
        /* Only this process can reap its children, so their pids and group ids are still
         * theirs. */
        const pid_t group = process_group(below[i].pid, lockctl_group);
        if (group != 0) {
            kill(-group, SIGKILL);
        }
    }
    for (size_t i = 0; i < count; i++) {
        process_signal(&below[i], SIGKILL);
    }
    return count;
}
