/* SPDX-License-Identifier: Apache-2.0
 *
 * group_check.c -- verifies the folder of a group backup, without the cells.
 *
 * The folder needs no index: every file has the backup's id, and the map that lists all cells.
 */
#include "tools/lockctl/commands/backup/backup.h"
#include "tools/lockctl/commands/backup/group.h"
#include "tools/lockctl/commands/backup/set.h"
#include "tools/lockctl/output/json_members.h"
#include "tools/lockctl/output/json_memory.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct checked {
    struct backup_summary first;
    bool has[GROUP_CELLS_MAX]; /* By the index in the map. */
    uint64_t nodes, znodes, file_bytes;
};

static int is_backup(const struct dirent *entry)
{
    const char *suffix = strrchr(entry->d_name, '.');
    return suffix != NULL && strcmp(suffix, SET_SUFFIX) == 0;
}

static enum exit_code check_file(const struct lockctl *ctl, const char *folder, const char *name,
                                 struct checked *all)
{
    char path[PATH_MAX];
    struct backup_summary file;
    snprintf(path, sizeof path, "%s/%s", folder, name);
    const enum exit_code code = backup_verify(ctl, path, &file);
    if (code != EXIT_DONE) {
        return code;
    }
    if (file.group_backup == 0 || file.group.count == 0) {
        print_error(ctl, /* name= */ NULL,
                    "%s is a backup of a single cell, not a part of a group backup", path);
        return EXIT_CONFLICT;
    }
    if (all->first.group_backup == 0) {
        all->first = file;
    }
    if (file.group_backup != all->first.group_backup) {
        print_error(ctl, /* name= */ NULL,
                    "%s belongs to a different group backup from the file of the cell %s; the "
                    "files are consistent only as they were written together",
                    path, all->first.head.cell);
        return EXIT_CONFLICT;
    }
    for (uint32_t i = 0; i < file.group.count; i++) {
        all->has[i] = all->has[i] || strcmp(file.group.cells[i], file.head.cell) == 0;
    }
    all->nodes += file.nodes;
    all->znodes += file.znodes;
    all->file_bytes += file.file_bytes;
    return EXIT_DONE;
}

static void print_intact(const struct lockctl *ctl, const char *path, const struct checked *all)
{
    const struct backup_group *group = &all->first.group;
    char made[32], id[17];
    time_text(all->first.head.made_ms, made);
    snprintf(id, sizeof id, "%016" PRIx64, all->first.group_backup);
    if (ctl->output != OUTPUT_JSON) {
        printf("%s is intact: the group %s, epoch %" PRIu64 ", %" PRIu32 " %s, made %s, %" PRIu64
               " nodes, %" PRIu64 " bytes",
               path, group->name, group->epoch, group->count, group->count == 1 ? "cell" : "cells",
               made, all->nodes, all->file_bytes);
        end_with_znodes(all->znodes);
        return;
    }
    json_require_memory();
    json_t *object = json_object(), *cells = json_array();
    set_bytes(object, "group", group->name, strlen(group->name));
    set_number(object, "epoch", group->epoch);
    set_bytes(object, "id", id, strlen(id));
    set_number(object, "made_ms", all->first.head.made_ms);
    set_number(object, "nodes", all->nodes);
    if (all->znodes > 0) {
        set_number(object, "znodes", all->znodes);
    }
    set_number(object, "file_bytes", all->file_bytes);
    for (uint32_t i = 0; i < group->count; i++) {
        json_array_append_new(cells, json_pack("{s:s}", "cell", group->cells[i]));
    }
    json_object_set_new(object, "cells", cells);
    print_line(object);
}

enum exit_code group_backup_verify(const struct lockctl *ctl, const char *path)
{
    struct dirent **entries = NULL;
    const int count = scandir(path, &entries, is_backup, alphasort);
    if (count < 0) {
        const int error = errno;
        print_error(ctl, /* name= */ NULL, "DIRECTORY can't be read: %s", strerror(error));
        return error == ENOENT ? EXIT_NO_NODE : error == EACCES ? EXIT_DENIED : EXIT_OTHER;
    }
    struct checked all = {.nodes = 0};
    enum exit_code code = EXIT_DONE;
    for (int i = 0; i < count; i++) {
        code = code != EXIT_DONE ? code : check_file(ctl, path, entries[i]->d_name, &all);
        free(entries[i]);
    }
    free(entries);
    if (count == 0) {
        print_error(ctl, /* name= */ NULL,
                    "%s isn't a group backup: it has no file CELL" SET_SUFFIX, path);
        return EXIT_CONFLICT;
    }
    for (uint32_t i = 0; code == EXIT_DONE && i < all.first.group.count; i++) {
        if (!all.has[i]) {
            print_error(ctl, /* name= */ NULL, "%s is incomplete: it lacks the cell %s", path,
                        all.first.group.cells[i]);
            code = EXIT_CONFLICT;
        }
    }
    if (code == EXIT_DONE) {
        print_intact(ctl, path, &all);
    }
    return code;
}
