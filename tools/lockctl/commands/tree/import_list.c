/* SPDX-License-Identifier: Apache-2.0
 *
 * import_list.c -- see import_list.h.
 *
 * An archive is read only once, as it may come through a pipe.  The contents of its files go to
 * a temporary file, because nothing may be written to the cell before all is checked.
 */
#include "tools/lockctl/commands/tree/import_list.h"

#include "lease/command.h"
#include "tools/lockctl/commands/tree/archive_file.h"
#include "tools/lockctl/commands/tree/folder.h"
#include "tools/lockctl/commands/tree/import_folder.h"
#include "tools/lockctl/commands/tree/walk.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* An archive that won't be imported is read only this much further, to report more of its flaws. */
#define SKIPPED_MAX (UINT64_C(1) << 30)
/* An archive is checked for repeated names at this size, and whenever its size has doubled. */
#define FIRST_CHECK_BYTES (UINT64_C(16) << 20)

static void remove_repeated(struct import_list *list);

/* ---------------------------------------------------------------------- checks */

static struct bytes bytes_of_text(const char *text)
{
    return (struct bytes){.data = (const uint8_t *)text, .size = strlen(text)};
}

/* Returns why a node of the cell can't have this name, or NULL if it can. */
static const char *check_name(const struct import_list *list, const char *path)
{
    char component[LEASE_COMPONENT_MAX + 1];
    if (path[0] == 0) {
        return "it has no name";
    }
    for (const char *at = path; at != NULL; at = strchr(at, '/')) {
        at += *at == '/';
        const size_t size = strcspn(at, "/");
        if (size > LEASE_COMPONENT_MAX) {
            return "a name in a cell has at most 255 bytes; rename it";
        }
        snprintf(component, sizeof component, "%.*s", (int)size, at);
        if (strcmp(component, "..") == 0) {
            return "its name leads out of the folder through ..";
        }
        if (lease_path_check(bytes_of_text(component)) != LEASE_OK) {
            return "the name is not UTF-8, or has control characters; rename it";
        }
    }
    char *full = batch_join(list->target, path);
    const char *in_cell = full + strlen("/ls/");
    in_cell += strcspn(in_cell, "/") + 1;
    const bool fits = lease_path_check(bytes_of_text(in_cell)) == LEASE_OK;
    free(full);
    return fits ? NULL : "a path in a cell has at most 1,024 bytes and 64 names";
}

void import_list_refuse(struct import_list *list, const char *path, const char *why)
{
    char *name = batch_join(list->source, path);
    batch_refuse(list->batch, name, EXIT_USAGE, "%s", why);
    free(name);
}

/* Reports that the rest of the source can't be read, or needn't be. */
static void stop(struct import_list *list, enum exit_code code, const char *why)
{
    batch_refuse(list->batch, list->source, code, "%s", why);
    list->batch->stopped = true;
}

/* Refuses access lists that would be imported together with other files.  The lists of another
 * cell could lock out all users of this cell. */
static bool is_foreign_acl(struct import_list *list, const char *path)
{
    char *full = batch_join(list->target, path);
    const bool foreign = name_is_root(list->target) && name_is_acl(full);
    free(full);
    if (foreign && !list->has_acl) {
        import_list_refuse(list, "acl",
                           "these would be the cell's access lists; import them separately, to "
                           "acl, or delete them");
        list->has_acl = true; /* One message is enough. */
    }
    return foreign;
}

struct import_entry *import_list_add(struct import_list *list, const char *path,
                                     enum lockd_kind kind, uint64_t size)
{
    if (kind == LOCKD_DIRECTORY &&
        (folder_is_named(path, FOLDER_PARTIAL) || strstr(path, FOLDER_PARTIAL "/") != NULL)) {
        list->is_partial = true;
        return NULL;
    }
    const char *why = check_name(list, path);
    if (why == NULL && kind == LOCKD_FILE && size > IMPORT_FILE_MAX) {
        why = "a file in a cell has at most 256 KiB";
    }
    if (why != NULL) {
        import_list_refuse(list, path, why);
        return NULL;
    }
    if (is_foreign_acl(list, path)) {
        return NULL;
    }
    list->has_git |= folder_is_named(path, IMPORT_GIT);
    list->bytes += size;
    if (list->count == IMPORT_NODES_MAX || list->bytes > IMPORT_BYTES_MAX) {
        stop(list, EXIT_USAGE, IMPORT_TOO_MANY);
        return NULL;
    }
    if (list->count == list->room) {
        list->room = list->room > 0 ? 2 * list->room : 64;
        struct import_entry *more = batch_allocate(list->room * sizeof *more);
        if (list->count > 0) {
            memcpy(more, list->entries, list->count * sizeof *more);
        }
        free(list->entries);
        list->entries = more;
    }
    struct import_entry *entry = &list->entries[list->count++];
    *entry = (struct import_entry){.path = batch_join("", path), .kind = kind, .size = size};
    batch_progress(list->batch, 0, list->count);
    return entry;
}

/* --------------------------------------------------------------------- archive */

/* Reports why the archive can't be read. */
static void stop_archive(struct import_list *list)
{
    stop(list, list->spool.failed ? EXIT_OTHER : EXIT_USAGE, list->why);
}

/* Returns a copy of the name without repeated slashes and "." components. */
static char *clean_name(const char *name)
{
    char *clean = batch_allocate(strlen(name) + sizeof "/");
    char *end = clean;
    while (*name != 0) {
        const size_t size = strcspn(name, "/");
        if (size > 0 && !(size == 1 && name[0] == '.')) {
            end = mempcpy(end, name, size);
            *end++ = '/';
        }
        name += size + (name[size] == '/');
    }
    if (end > clean) {
        end[-1] = 0;
    }
    return clean;
}

/* Copies a file's content to the spool file, and sets `*ret_size`.  If the file is too large,
 * it copies only the beginning.  Returns false if the import was stopped. */
static bool spool_content(struct import_list *list, struct archive_file *archive,
                          uint64_t *ret_size)
{
    char buffer[ARCHIVE_BUFFER_SIZE];
    ssize_t got = 1;
    *ret_size = 0;
    while (got > 0 && *ret_size <= IMPORT_FILE_MAX) {
        got = archive_file_content(archive, buffer, sizeof buffer);
        if (got < 0 || !spool_append(&list->spool, buffer, (size_t)got, list->why)) {
            stop_archive(list);
            return false;
        }
        *ret_size += (uint64_t)got;
    }
    return true;
}

static void add_archived_file(struct import_list *list, struct archive_file *archive,
                              const struct archived *entry, const char *path)
{
    const uint64_t offset = list->spool.size;
    uint64_t size = entry->size;
    /* After a failure nothing is imported, so no content is needed. */
    const bool is_needed = list->batch->failures == 0 && size <= IMPORT_FILE_MAX;
    if ((!entry->has_size || is_needed) && !spool_content(list, archive, &size)) {
        return;
    }
    struct import_entry *added = import_list_add(list, path, LOCKD_FILE, size);
    if (added != NULL) {
        added->offset = offset;
        added->ttl_ms = entry->ttl_ms;
    }
    if (list->batch->failures > 0) {
        list->spool.size = offset;
    }
}

static void add_archived(struct import_list *list, struct archive_file *archive,
                         const struct archived *entry)
{
    if (entry->name == NULL) {
        import_list_refuse(
            list, "", "a name in it can't be decoded; unpack the archive, and import the folder");
        return;
    }
    char *path = clean_name(entry->name);
    if (entry->name[0] == '/') {
        import_list_refuse(list, path,
                           "the name is absolute; unpack the archive, and import the folder");
    } else if (entry->other != NULL && folder_is_named(path, VOLUME_LINK)) {
        import_list_refuse(list, path,
                           "the link of a Kubernetes volume; unpack the archive, and import the "
                           "folder");
    } else if (entry->other != NULL) {
        import_list_refuse(list, path, entry->other);
    } else if (!entry->directory) {
        add_archived_file(list, archive, entry, path);
    } else if (path[0] != 0) {
        import_list_add(list, path, LOCKD_DIRECTORY, 0);
    }
    free(path);
}

static void list_archive(struct import_list *list, int fd)
{
    if (!archive_library_load(list->why) || !spool_open(&list->spool, list->why)) {
        stop(list, EXIT_OTHER, list->why);
        return;
    }
    struct archive_file *archive = archive_file_open(fd, &list->spool, list->why);
    struct archived entry;
    enum archive_file_next next = ARCHIVE_FILE_FAILED;
    uint64_t check_at = FIRST_CHECK_BYTES, flawless = 0;
    /* Entries that are refused or ignored count too, or endless input would never end. */
    for (size_t count = 0; archive != NULL && !list->batch->stopped &&
                           (next = archive_file_next(archive, &entry)) == ARCHIVE_FILE_ENTRY;
         count++) {
        const uint64_t position = archive_file_position(archive);
        flawless = list->batch->failures == 0 ? position : flawless;
        if (count > IMPORT_NODES_MAX) {
            stop(list, EXIT_USAGE, IMPORT_TOO_MANY);
            break;
        }
        add_archived(list, archive, &entry);
        const uint64_t failures = list->batch->failures;
        if (position >= check_at) {
            remove_repeated(list);
            check_at = 2 * position;
        }
        const bool has_repeats = list->batch->failures > failures;
        const bool is_long = entry.size >= SKIPPED_MAX || position - flawless >= SKIPPED_MAX ||
                             (!entry.has_size && !entry.directory);
        if ((has_repeats || (failures > 0 && is_long)) && !list->batch->stopped) {
            stop(list, EXIT_USAGE, "the rest isn't checked, because it may be very large");
        }
    }
    if (next == ARCHIVE_FILE_FAILED && !list->batch->stopped) {
        stop_archive(list);
    }
    list->is_partial |= next == ARCHIVE_FILE_OVER && archive_file_is_partial(archive);
    archive_file_free(archive);
}

/* ------------------------------------------------------------------------ list */

/* Orders entries so that equal names are adjacent, and directories come before their
 * contents. */
static int compare(const void *a, const void *b)
{
    return strcmp(((const struct import_entry *)a)->path,
                  ((const struct import_entry *)b)->path);
}

static void sort(struct import_list *list)
{
    if (list->count > 0) {
        qsort(list->entries, list->count, sizeof *list->entries, compare);
    }
}

/* Adds the directories that an archive has only in the names of files.  The list is sorted, so
 * the directories that an entry shares with the one before it are already there. */
static void add_directories(struct import_list *list)
{
    const size_t count = list->count;
    for (size_t i = 0; i < count && !list->batch->stopped; i++) {
        const char *last = i > 0 ? list->entries[i - 1].path : "";
        char *path = batch_join("", list->entries[i].path);
        size_t shared = 0;
        while (path[shared] != 0 && path[shared] == last[shared]) {
            shared++;
        }
        for (char *slash = strchr(path + shared, '/'); slash != NULL;
             slash = strchr(slash + 1, '/')) {
            *slash = 0;
            import_list_add(list, path, LOCKD_DIRECTORY, 0);
            *slash = '/';
        }
        free(path);
    }
}

static void free_entry(struct import_entry *entry)
{
    free(entry->path);
    free(entry->local);
}

/* Sorts the list, removes repeated directories, and reports other names that occur twice. */
static void remove_repeated(struct import_list *list)
{
    size_t kept = 0;
    sort(list);
    for (size_t i = 0; i < list->count; i++) {
        struct import_entry *last = kept > 0 ? &list->entries[kept - 1] : NULL;
        if (last == NULL || strcmp(last->path, list->entries[i].path) != 0) {
            list->entries[kept++] = list->entries[i];
            continue;
        }
        if (last->kind != LOCKD_DIRECTORY || list->entries[i].kind != LOCKD_DIRECTORY) {
            import_list_refuse(
                list, last->path,
                "it occurs more than once; unpack the archive, and import the folder");
        }
        free_entry(&list->entries[i]);
    }
    list->count = kept;
}

void import_list_take(struct import_list *list, struct node_batch *batch, const char *source,
                      const char *target, bool omit_git)
{
    struct stat found;
    *list = (struct import_list){
        .batch = batch, .source = source, .target = target, .spool = {.fd = -1}};
    const bool is_stdin = strcmp(source, "-") == 0;
    const int fd = is_stdin ? STDIN_FILENO : open(source, O_RDONLY | O_CLOEXEC);
    if (fd < 0 || fstat(fd, &found) != 0) {
        stop(list, EXIT_USAGE,
             errno == ENOENT
                 ? "No such file or directory; the local name comes first, then NAME"
                 : strerror(errno));
    } else if (!is_stdin && S_ISDIR(found.st_mode)) {
        list->omits_git = omit_git;
        import_folder_list(list);
    } else {
        list_archive(list, fd);
        sort(list); /* Fewer directories are then added more than once. */
        add_directories(list);
    }
    if (fd > STDIN_FILENO) {
        close(fd);
    }
    remove_repeated(list);
}

const struct import_entry *import_list_find(const struct import_list *list, const char *path)
{
    const struct import_entry key = {.path = (char *)path};
    return list->count > 0 ? bsearch(&key, list->entries, list->count, sizeof key, compare) : NULL;
}

void import_list_free(struct import_list *list)
{
    for (size_t i = 0; i < list->count; i++) {
        free_entry(&list->entries[i]);
    }
    free(list->entries);
    spool_close(&list->spool);
}

/* Reads a local file.  One read(2) may return only some of it, for instance before a disk
 * error.  Returns -1, with errno set, on failure. */
static ssize_t read_file(const char *name, char *content, size_t size_max)
{
    const int file = open(name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    ssize_t size = 0, got = file < 0 ? -1 : 1;
    while (got > 0 && (size_t)size < size_max) {
        got = read(file, content + size, size_max - (size_t)size);
        size += got;
    }
    if (file >= 0) {
        close(file);
    }
    return got < 0 ? -1 : size;
}

bool import_list_read(const struct import_list *list, const struct import_entry *entry,
                      void *content, size_t *ret_size)
{
    char *name = batch_join(list->source, entry->path);
    const ssize_t size = list->spool.fd >= 0
                             ? pread(list->spool.fd, content, entry->size, (off_t)entry->offset)
                             : read_file(entry->local, content, IMPORT_FILE_MAX + 1);
    const bool ok = size >= 0 && size <= IMPORT_FILE_MAX;
    if (!ok) {
        batch_refuse(list->batch, name, EXIT_OTHER, "%s",
                     size >= 0         ? "it has grown beyond 256 KiB during the import"
                     : errno == ENOENT ? "it was deleted or replaced during the import; repeat "
                                         "the command"
                                       : strerror(errno));
    }
    free(name);
    *ret_size = ok ? (size_t)size : 0;
    return ok;
}
