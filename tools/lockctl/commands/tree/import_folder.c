/* SPDX-License-Identifier: Apache-2.0
 *
 * import_folder.c -- see import_folder.h.
 */
#include "tools/lockctl/commands/tree/import_folder.h"

#include "tools/lockctl/commands/tree/folder.h"

#include <dirent.h>
#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* Kubernetes reserves the names of a volume that begin like this. */
#define VOLUME_PREFIX ".."

/* ---------------------------------------------------------------------- volumes */

static bool has_volume_prefix(const char *name)
{
    return strncmp(name, VOLUME_PREFIX, strlen(VOLUME_PREFIX)) == 0;
}

/* Returns the folder with the current version of a volume, which the caller frees.  Returns NULL
 * unless VOLUME_LINK is a link to a hidden folder directly in `local`. */
static char *find_version(const char *local)
{
    char *link = batch_join(local, VOLUME_LINK);
    struct stat found;
    const bool is_link = lstat(link, &found) == 0 && S_ISLNK(found.st_mode);
    char *version = is_link ? realpath(link, NULL) : NULL;
    char *volume = version != NULL ? realpath(local, NULL) : NULL;
    const char *slash = version != NULL ? strrchr(version, '/') : NULL;
    if (volume == NULL || strlen(volume) != (size_t)(slash - version) ||
        strncmp(version, volume, strlen(volume)) != 0 || !has_volume_prefix(slash + 1) ||
        lstat(version, &found) != 0 || !S_ISDIR(found.st_mode)) {
        free(version);
        version = NULL;
    }
    free(volume);
    free(link);
    return version;
}

/* Whether the child `name` of a volume, at the path `local`, is only a part of its layout. */
static bool is_layout(const char *local, const char *name)
{
    char target[PATH_MAX] = "";
    char *expected = batch_join(VOLUME_LINK, name);
    const bool is_key =
        readlink(local, target, sizeof target - 1) > 0 && strcmp(target, expected) == 0;
    free(expected);
    return is_key || has_volume_prefix(name);
}

/* ---------------------------------------------------------------------- folders */

static void add_file(struct import_list *list, const char *path, const char *local, uint64_t size)
{
    if (folder_is_named(path, FOLDER_UNFINISHED)) {
        import_list_refuse(list, path,
                           "an export to this folder was interrupted; repeat it, or delete this");
    } else if (access(local, R_OK) != 0) {
        import_list_refuse(list, path, strerror(errno));
    } else {
        struct import_entry *entry = import_list_add(list, path, LOCKD_FILE, size);
        if (entry != NULL) {
            entry->local = batch_join("", local);
        }
    }
}

static void list_folder(struct import_list *list, const char *path, const char *local);

/* Adds the file or folder `local`, whose path in the import is `path`. */
static void add_local(struct import_list *list, const char *path, const char *local)
{
    struct stat found;
    if (list->omits_git && folder_is_named(path, IMPORT_GIT)) {
        list->has_git = true;
    } else if (lstat(local, &found) != 0) {
        import_list_refuse(list, path, strerror(errno));
    } else if (S_ISDIR(found.st_mode)) {
        import_list_add(list, path, LOCKD_DIRECTORY, 0);
        list_folder(list, path, local);
    } else if (S_ISREG(found.st_mode)) {
        add_file(list, path, local, (uint64_t)found.st_size);
    } else if (S_ISLNK(found.st_mode)) {
        import_list_refuse(list, path,
                           "a symbolic link; replace it with its target, as cp -rL does");
    } else {
        import_list_refuse(list, path, "a device, pipe or socket; leave it out");
    }
}

static int is_child(const struct dirent *entry)
{
    return strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0;
}

static void list_children(struct import_list *list, const char *path, const char *local,
                          bool is_volume)
{
    struct dirent **children = NULL;
    const int count = scandir(local, &children, is_child, /* compare= */ NULL);
    if (count < 0) {
        import_list_refuse(list, path, strerror(errno));
    }
    for (int i = 0; i < count; i++) {
        const char *name = children[i]->d_name;
        char *child = batch_join(path, name), *local_child = batch_join(local, name);
        if (!list->batch->stopped && !(is_volume && is_layout(local_child, name))) {
            add_local(list, child, local_child);
        }
        free(local_child);
        free(child);
        free(children[i]);
    }
    free((void *)children);
}

/* Kubernetes and git-sync replace a link, and then delete the folder `listed` that it named.  The
 * list may therefore lack files unless the link still names that folder. */
static void check_link(struct import_list *list, const char *path, const char *link,
                       const char *listed)
{
    char *newest = realpath(link, NULL);
    if (newest == NULL || strcmp(newest, listed) != 0) {
        import_list_refuse(list, path, "it was replaced during the import; repeat the command");
    }
    free(newest);
}

/* PATH_MAX limits the depth of the recursion.  fts(3) would do, but musl lacks it. */
static void list_folder(struct import_list *list, const char *path, const char *local)
{
    char *version = find_version(local);
    list_children(list, path, local, /* is_volume= */ version != NULL);
    if (version == NULL) {
        return;
    }
    list_children(list, path, version, /* is_volume= */ false);
    char *link = batch_join(local, VOLUME_LINK);
    check_link(list, path, link, version);
    free(link);
    free(version);
}

/* Whether the folder `real`, an absolute path, is a part of a partial export.  Another user's mark,
 * as in /tmp, doesn't count. */
static bool is_below_partial(const char *real)
{
    struct stat source, mark;
    if (stat(real, &source) != 0) {
        return false;
    }
    bool found = false;
    char *above = batch_join("", real);
    for (char *slash; !found && (slash = strrchr(above, '/')) != NULL && slash != above;) {
        *slash = 0;
        char *path = batch_join(above, FOLDER_PARTIAL);
        found = lstat(path, &mark) == 0 && mark.st_uid == source.st_uid;
        free(path);
    }
    free(above);
    return found;
}

void import_folder_list(struct import_list *list)
{
    /* Links in the source's name are followed once, so that all files are from the same folder.
     * That fails if the user may not search a folder above the current one. */
    char *real = realpath(list->source, NULL);
    const bool resolved = real != NULL && access(real, F_OK) == 0;
    list_folder(list, /* path= */ "", resolved ? real : list->source);
    if (resolved) {
        check_link(list, /* path= */ "", list->source, real);
        list->is_partial |= is_below_partial(real);
    }
    free(real);
}
