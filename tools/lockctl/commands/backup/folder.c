/* SPDX-License-Identifier: Apache-2.0
 *
 * folder.c -- see folder.h.
 */
#include "tools/lockctl/commands/backup/folder.h"

#include "tools/lockctl/commands/backup/file_check.h"
#include "tools/lockctl/commands/backup/set.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/fsuid.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define UNFINISHED ".lockctl-unfinished"
#define D2 "[0-9][0-9]"
#define TIME_PATTERN D2 D2 D2 D2 "T" D2 D2 D2 "Z"

enum { DIGITS_MIN = 6, DIGITS_MAX = 18, ID_DIGITS = 16 };

struct entry {
    uint64_t number;
    char name[NAME_MAX + 1];
};

/* Returns the number in the file name of a backup of this cell, or 0 for any other file.  A
 * NULL `cell_id` matches any id. */
static uint64_t number_of(const char *name, const char *cell, const char *cell_id)
{
    const size_t size = strlen(cell);
    if (strncmp(name, cell, size) != 0 || name[size] != '.') {
        return 0;
    }
    const char *number = name + size + 1;
    const size_t digits = strspn(number, "0123456789");
    if (digits < DIGITS_MIN || digits > DIGITS_MAX ||
        fnmatch("." TIME_PATTERN ".????????????????.backup", number + digits, /* flags= */ 0) !=
            0) {
        return 0;
    }
    const char *id = strchr(number + digits + 1, '.') + 1;
    return cell_id == NULL || strncmp(id, cell_id, ID_DIGITS) == 0 ? strtoull(number, NULL, 10)
                                                                   : 0;
}

/* Returns the folder's next name.  At the end, it returns NULL with errno 0. */
static const char *next_name(const struct backup_folder *f)
{
    errno = 0;
    const struct dirent *entry = readdir(f->entries);
    return entry != NULL ? entry->d_name : NULL;
}

/* Creates the folder.  Root does so as the owner of the parent folder, or the timer's user
 * couldn't write to it. */
static bool make_folder(const char *path)
{
    char copy[PATH_MAX];
    struct stat above;
    snprintf(copy, sizeof copy, "%s", path);
    if (geteuid() == 0 && stat(dirname(copy), &above) == 0) {
        (void)setfsuid(above.st_uid);
        (void)mkdir(path, 0700);
        (void)setfsuid(0);
    }
    return mkdir(path, 0700) == 0 || errno == EEXIST;
}

bool backup_folder_open(struct backup_folder *ret_folder, const char *path)
{
    struct backup_folder *f = ret_folder;
    *f = (struct backup_folder){.path = path};
    if (strlen(path) + 1 + NAME_MAX >= sizeof f->file) {
        errno = ENAMETOOLONG;
        return false;
    }
    if (!make_folder(path)) {
        return false;
    }
    f->entries = opendir(path);
    if (f->entries == NULL) {
        return false;
    }
    snprintf(f->file, sizeof f->file, "%s/" UNFINISHED, path);
    if (flock(dirfd(f->entries), LOCK_EX | LOCK_NB) != 0) {
        return errno != EWOULDBLOCK; /* Some network file systems can't lock a folder. */
    }
    for (const char *name; (name = next_name(f)) != NULL;) {
        if (fnmatch(UNFINISHED ".??????", name, /* flags= */ 0) == 0 &&
            unlinkat(dirfd(f->entries), name, /* flags= */ 0) != 0) {
            (void)set_remove(dirfd(f->entries), name);
        }
    }
    return true;
}

bool backup_folder_name(struct backup_folder *f, const struct backup_facts *facts)
{
    uint64_t last = 0;
    rewinddir(f->entries);
    for (const char *name; (name = next_name(f)) != NULL;) {
        const uint64_t number = number_of(name, facts->cell, /* cell_id= */ NULL);
        last = number > last ? number : last;
    }
    if (errno != 0) {
        return false;
    }
    const time_t seconds = (time_t)(facts->made_ms / 1000);
    struct tm utc;
    char time[32] = "", name[NAME_MAX + 1];
    strftime(time, sizeof time, "%Y%m%dT%H%M%SZ", gmtime_r(&seconds, &utc));
    snprintf(name, sizeof name, "%.63s.%0*" PRIu64 ".%s.%s.backup", facts->cell, DIGITS_MIN,
             last + 1, time, facts->cell_id);
    /* The replica has supplied the cell's name and id, so check them. */
    if (!(f->of_group || backup_is_name(facts->cell)) || !backup_is_name(facts->cell_id) ||
        number_of(name, facts->cell, facts->cell_id) != last + 1) {
        errno = EINVAL;
        return false;
    }
    const bool has_slash = f->path[strlen(f->path) - 1] == '/';
    snprintf(f->file, sizeof f->file, "%s%s%s", f->path, has_slash ? "" : "/", name);
    return true;
}

static int newest_first(const void *a, const void *b)
{
    const struct entry *x = a, *y = b;
    return x->number != y->number ? (x->number < y->number ? 1 : -1) : strcmp(y->name, x->name);
}

/* Lists the backups of the cell.  The caller frees `ret_list` in any case.  Returns false, with
 * errno set, on failure. */
static bool list(struct backup_folder *f, const struct backup_facts *facts,
                 struct entry **ret_list, size_t *ret_count)
{
    size_t capacity = 0;
    rewinddir(f->entries);
    for (const char *name; (name = next_name(f)) != NULL;) {
        const uint64_t number = number_of(name, facts->cell, facts->cell_id);
        struct stat found;
        if (number == 0 || fstatat(dirfd(f->entries), name, &found, AT_SYMLINK_NOFOLLOW) != 0 ||
            (found.st_mode & S_IFMT) != (f->of_group ? S_IFDIR : S_IFREG)) {
            continue;
        }
        if (*ret_count == capacity) {
            capacity = 2 * capacity + 16;
            struct entry *grown = reallocarray(*ret_list, capacity, sizeof *grown);
            if (grown == NULL) {
                return false;
            }
            *ret_list = grown;
        }
        struct entry *entry = &(*ret_list)[(*ret_count)++];
        entry->number = number;
        snprintf(entry->name, sizeof entry->name, "%s", name);
    }
    return errno == 0;
}

static struct backup_origin origin_of(const struct backup_folder *f, const char *set,
                                      const char *file)
{
    char path[PATH_MAX + NAME_MAX + 1];
    struct backup_origin origin;
    snprintf(path, sizeof path, "%s/%s/%s", f->path, set, file);
    (void)backup_identify(path, &origin);
    return origin;
}

static DIR *open_set(const struct backup_folder *f, const char *set)
{
    char path[PATH_MAX + NAME_MAX + 1];
    snprintf(path, sizeof path, "%s/%s", f->path, set);
    return opendir(path);
}

/* Does the group backup `set` contain a cell that `newer` lacks?  Cells are compared by id, because
 * a new cell may have taken the name of a lost one. */
static bool has_former_cell(const struct backup_folder *f, const char *set, const char *newer)
{
    DIR *files = open_set(f, set);
    if (files == NULL) {
        return false;
    }
    bool found = false;
    for (const struct dirent *file; !found && (file = readdir(files)) != NULL;) {
        if (fnmatch("*" SET_SUFFIX, file->d_name, /* flags= */ 0) == 0) {
            const struct backup_origin old = origin_of(f, set, file->d_name);
            const struct backup_origin next = origin_of(f, newer, file->d_name);
            found = old.of_group && strcmp(old.cell_id, next.cell_id) != 0;
        }
    }
    closedir(files);
    return found;
}

/* Is `name` the file of a cell that the group backup `set` has, or derived from that file, like
 * east.backup.gz and east.backup.sha256? */
static bool is_of_a_cell(const struct backup_folder *f, const char *set, const char *name)
{
    char file[NAME_MAX + 1];
    snprintf(file, sizeof file, "%s", name);
    for (char *dot = file + strlen(file); dot != NULL; dot = strrchr(file, '.')) {
        *dot = '\0';
        if (fnmatch("*" SET_SUFFIX, file, /* flags= */ 0) == 0 &&
            origin_of(f, set, file).of_group) {
            return true;
        }
    }
    return false;
}

/* Deletes the files of the cells that `newest` or `oldest_kept` has from the group backup `set`,
 * and then the folder.  Other files stay, and so does a backup of a single cell.  That is an error
 * unless they are named like backups, because scripts rely on both results. */
static bool remove_set(const struct backup_folder *f, const char *set, const char *newest,
                       const char *oldest_kept)
{
    DIR *files = open_set(f, set);
    if (files == NULL) {
        return false;
    }
    size_t left = 0, spared = 0;
    for (const struct dirent *file; (file = readdir(files)) != NULL;) {
        const char *name = file->d_name;
        const struct backup_origin origin = origin_of(f, set, name);
        const bool is_separate = origin.cell_id[0] != '\0' && !origin.of_group;
        if (!is_separate && (is_of_a_cell(f, newest, name) || is_of_a_cell(f, oldest_kept, name))) {
            left += unlinkat(dirfd(files), name, /* flags= */ 0) != 0;
        } else if (strstr(name, SET_SUFFIX) != NULL) {
            spared++;
        } else {
            left += strcmp(name, ".") != 0 && strcmp(name, "..") != 0;
        }
    }
    closedir(files);
    return (spared > 0 && left == 0) || unlinkat(dirfd(f->entries), set, AT_REMOVEDIR) == 0;
}

bool backup_folder_trim(struct backup_folder *f, const struct backup_facts *facts,
                        uint64_t keep)
{
    assert(keep > 0);
    struct entry *entries = NULL;
    size_t count = 0;
    /* The new name must be on disk before an old file is deleted.  Not every file system can
     * sync a folder. */
    const bool listed =
        (fsync(dirfd(f->entries)) == 0 || errno == EINVAL) && list(f, facts, &entries, &count);
    int error = listed ? 0 : errno;
    if (listed && count > keep) {
        qsort(entries, count, sizeof *entries, newest_first);
        const char *oldest_kept = entries[keep - 1].name;
        for (size_t i = keep; i < count; i++) {
            if (f->of_group && has_former_cell(f, entries[i].name, oldest_kept)) {
                oldest_kept = entries[i].name;
                if (f->spared[0] == '\0') {
                    memcpy(f->spared, entries[i].name, sizeof f->spared);
                }
                continue;
            }
            const bool removed =
                f->of_group ? remove_set(f, entries[i].name, entries[0].name, oldest_kept)
                            : unlinkat(dirfd(f->entries), entries[i].name, /* flags= */ 0) == 0;
            if (!removed && errno != ENOENT) {
                error = errno;
            }
        }
    }
    free(entries);
    errno = error;
    return error == 0;
}

void backup_folder_close(struct backup_folder *f)
{
    if (f->entries != NULL) {
        closedir(f->entries);
        f->entries = NULL;
    }
}
