/* SPDX-License-Identifier: Apache-2.0
 *
 * owner.c -- see owner.h.
 *
 * Only the ids for file access change, so the process keeps low ports and its limits.
 */
#include "lockd/boot/owner.h"

#include "lockd/boot/paths.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <limits.h>
#include <linux/capability.h>
#include <pwd.h>
#include <stdio.h>
#include <string.h>
#include <sys/fsuid.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { LINKS_MAX = 40 }; /* In one path, as for the kernel. */

/* ------------------------------------------------------------- finding the owner */

/* A path, resolved one name after the other, following only the superuser's links. */
struct walk {
    int fd;           /* Of the last file reached, which the caller closes. */
    struct stat file; /* The same file; a link if it is another user's. */
    uint32_t missing; /* Names of the path that weren't reached. */
};

static void step_to(struct walk *w, int fd)
{
    if (w->fd >= 0) {
        close(w->fd);
    }
    w->fd = fd;
    if (fstat(fd, &w->file) != 0) {
        w->file = (struct stat){0};
    }
}

/* Replaces `path` by the target of a link, followed by `rest`, which is a part of `path`. */
static bool expand_link(int link, const char *rest, char path[PATH_MAX])
{
    char target[PATH_MAX];
    const ssize_t size = readlinkat(link, "", target, sizeof target);
    if (size <= 0 || (size_t)size + 1 + strlen(rest) >= PATH_MAX) {
        return false;
    }
    memmove(path + size + 1, rest, strlen(rest) + 1);
    memcpy(path, target, (size_t)size);
    path[size] = '/';
    return true;
}

static struct walk walk_path(const char *text)
{
    const int flags = O_PATH | O_NOFOLLOW | O_CLOEXEC;
    struct walk w = {.fd = -1};
    char path[PATH_MAX];
    uint32_t links = 0;
    snprintf(path, sizeof path, "%s", text);
    step_to(&w, open(*path == '/' ? "/" : ".", flags));
    for (char *rest = path; rest != NULL;) {
        const char *name = strsep(&rest, "/");
        const int next = *name == '\0' || w.missing > 0 ? -1 : openat(w.fd, name, flags);
        struct stat file;
        if (next < 0) {
            w.missing += *name != '\0';
        } else if (fstat(next, &file) == 0 && S_ISLNK(file.st_mode) && file.st_uid == 0 &&
                   links++ < LINKS_MAX && expand_link(next, rest != NULL ? rest : "", path)) {
            close(next);
            rest = path;
            step_to(&w, *path == '/' ? open("/", flags) : openat(w.fd, ".", flags));
        } else {
            step_to(&w, next);
        }
    }
    return w;
}

/* Returns a file of the store's owner, given the walk to data_dir.  `above`: the folder above
 * data_dir counts, too. */
static struct stat find_owner(const struct walk *w, bool above)
{
    const struct stat none = {0};
    struct stat file;
    if (S_ISLNK(w->file.st_mode)) {
        return w->file; /* Otherwise its owner could direct this process to any user's files. */
    }
    if (w->missing > 0) {
        return above && w->missing == 1 ? w->file : none;
    }
    if (w->file.st_uid != 0) {
        return w->file;
    }
    if (fstatat(w->fd, "store.db", &file, AT_SYMLINK_NOFOLLOW) == 0 && file.st_uid != 0) {
        return file;
    }
    return above && fstatat(w->fd, "..", &file, /* flags= */ 0) == 0 ? file : none;
}

/* ------------------------------------------------------------------ giving files */

/* The owner can put links to any file into the folder, and swap names at any time.  So only a
 * file with one name changes hands, and by the descriptor that was checked. */
static bool give_file(int folder, const char *name, const struct stat *owner)
{
    struct stat file;
    const int fd = openat(folder, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0) {
        return false;
    }
    const bool good = fstat(fd, &file) == 0 &&
                      (file.st_uid != 0 || file.st_nlink != 1 ||
                       !(S_ISREG(file.st_mode) || S_ISSOCK(file.st_mode)) ||
                       fchownat(fd, "", owner->st_uid, owner->st_gid, AT_EMPTY_PATH) == 0);
    close(fd);
    return good;
}

static bool give_folder(const struct walk *w, const struct stat *owner)
{
    const int fd = openat(w->fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *folder = fd < 0 ? NULL : fdopendir(fd);
    if (folder == NULL) {
        if (fd >= 0) {
            close(fd);
        }
        return false;
    }
    bool good = w->file.st_uid != 0 || fchown(fd, owner->st_uid, owner->st_gid) == 0;
    for (const struct dirent *entry; (entry = readdir(folder)) != NULL;) {
        good = give_file(fd, entry->d_name, owner) && good;
    }
    closedir(folder);
    return good;
}

/* --------------------------------------------------------------- changing the ids */

/* The kernel then also suspends the capabilities that override permissions.  False: this
 * process may not change its ids. */
static bool take_ids(const struct stat *owner)
{
    const struct passwd *user = getpwuid(owner->st_uid);
    const gid_t group = owner->st_gid == 0 && user != NULL ? user->pw_gid : owner->st_gid;
    int at_parents_death = 0;
    (void)prctl(PR_GET_PDEATHSIG, &at_parents_death); /* A change of ids clears it. */
    if (user == NULL || initgroups(user->pw_name, user->pw_gid) != 0) {
        (void)setgroups(0, NULL); /* A user namespace may forbid both. */
    }
    (void)setfsgid(group);
    (void)setfsuid(owner->st_uid);
    (void)prctl(PR_SET_PDEATHSIG, at_parents_death);
    return (uid_t)setfsuid(owner->st_uid) == owner->st_uid; /* It returns the previous id. */
}

static bool resume_capabilities(void)
{
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct sets[_LINUX_CAPABILITY_U32S_3] = {0};
    if (syscall(SYS_capget, &header, sets) != 0) {
        return false;
    }
    for (size_t i = 0; i < _LINUX_CAPABILITY_U32S_3; i++) {
        sets[i].effective = sets[i].permitted;
    }
    return syscall(SYS_capset, &header, sets) == 0;
}

/* Could a user have made this path lead to a file that the user may not write? */
static bool is_diverted(const struct path *path)
{
    struct stat file;
    const struct walk w = walk_path(path->text);
    close(w.fd);
    return S_ISLNK(w.file.st_mode) ||
           (path->use != PATH_FOLDER && lstat(path->text, &file) == 0 &&
            (S_ISLNK(file.st_mode) || (file.st_uid == 0 && file.st_nlink > 1)));
}

/* `uses`: the paths that this process needs. */
static bool assume(const struct config *config, const struct stat *owner, unsigned uses,
                   char ret_error[BOOT_ERROR_MAX])
{
    struct path path;
    char name[PATHS_USER_MAX];
    paths_name_user(owner->st_uid, name);
    if (take_ids(owner)) {
        if (paths_find(config, PATH_ANY, paths_is_denied, &path)) {
            fprintf(stderr,
                    "lockd: warning: the store belongs to the user %s, but a replica can't run "
                    "as that user, which lacks a permission for %s\n",
                    name, path.text);
        }
        if (!paths_find(config, uses, paths_is_denied, &path)) {
            return true;
        }
        (void)resume_capabilities(); /* Otherwise the use of the path fails, and reports it. */
    }
    if (paths_find(config, uses & PATH_WRITTEN, is_diverted, &path)) {
        snprintf(ret_error, BOOT_ERROR_MAX,
                 "%s: this path has a link that a user may have made, and root doesn't write "
                 "through it; remove the link, or run lockd as the user %s",
                 path.text, name);
        return false;
    }
    return true;
}

bool owner_assume(const struct config *config, char ret_error[BOOT_ERROR_MAX])
{
    if (geteuid() != 0) {
        return true;
    }
    const struct walk w = walk_path(config->data_dir);
    const struct stat owner = find_owner(&w, /* above= */ false);
    close(w.fd);
    return owner.st_uid == 0 || assume(config, &owner, PATH_ANY, ret_error);
}

bool owner_hand_over(const struct config *config, char ret_error[BOOT_ERROR_MAX])
{
    if (geteuid() != 0) {
        return true;
    }
    const struct walk w = walk_path(config->data_dir);
    const struct stat owner = find_owner(&w, /* above= */ true);
    if (owner.st_uid != 0 && w.missing == 0 && S_ISDIR(w.file.st_mode) &&
        !give_folder(&w, &owner)) {
        perror("lockd: warning: files of the store still belong to root");
    }
    close(w.fd);
    if (owner.st_uid == 0 && getpwnam("lockd") != NULL) {
        fprintf(stderr,
                "lockd: warning: %s is not in a folder of the user lockd, so the store belongs "
                "to root; for the service, run: chown -R lockd: %s\n",
                config->data_dir, config->data_dir);
    }
    return owner.st_uid == 0 || assume(config, &owner, PATH_FOLDER | PATH_STORE, ret_error);
}
