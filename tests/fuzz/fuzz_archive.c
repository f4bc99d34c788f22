/* SPDX-License-Identifier: Apache-2.0
 *
 * Archives for `lockctl import`.  Each failure has a message.  If there is none, all names are
 * valid in a cell and stay below the target, each comes once and after its directory, and all
 * contents can be read.
 *
 * Input: the archive.  The checksums of tar headers are corrected.
 */
#include "tests/fuzz/lockctl.h"

#include <sys/mman.h>
#include <unistd.h>

#include "lease/lease.h"
#include "tools/lockctl/commands/tree/import_list.h"
#include "tools/lockctl/commands/tree/tar_seal.h"

enum { SUM_AT = 148, SUM_SIZE = 8 };

static void correct_sum(uint8_t header[TAR_BLOCK])
{
    unsigned sum = 0;
    memset(header + SUM_AT, ' ', SUM_SIZE);
    for (size_t i = 0; i < TAR_BLOCK; i++) {
        sum += header[i];
    }
    snprintf((char *)header + SUM_AT, SUM_SIZE, "%06o", sum & 0777777);
}

static int file_with(const uint8_t *data, size_t size)
{
    const int file = memfd_create("archive", MFD_CLOEXEC);
    assert(file >= 0);
    for (size_t at = 0; at < size; at += TAR_BLOCK) {
        uint8_t block[TAR_BLOCK];
        const size_t part = size - at < TAR_BLOCK ? size - at : TAR_BLOCK;
        memcpy(block, data + at, part);
        if (part == TAR_BLOCK && memcmp(block + TAR_MAGIC_AT, "ustar", 5) == 0) {
            correct_sum(block);
        }
        const ssize_t written = write(file, block, part);
        assert(written == (ssize_t)part);
    }
    return file;
}

static bool follows_its_directory(const struct import_list *list, size_t at)
{
    const struct bytes directory = lease_directory_of(word(list->entries[at].path));
    bool found = directory.size == 0;
    while (!found && at-- > 0) {
        found = list->entries[at].kind == LOCKD_DIRECTORY &&
                bytes_equal(word(list->entries[at].path), directory);
    }
    return found;
}

static void check_entry(const struct import_list *list, size_t at)
{
    static char content[IMPORT_FILE_MAX + 1];
    const struct import_entry *entry = &list->entries[at];
    size_t size = 0;
    assert(entry->path[0] != 0 && lease_path_check(word(entry->path)) == LEASE_OK);
    assert(strcmp(entry->path, "acl") != 0 && follows_its_directory(list, at));
    assert(at == 0 || strcmp(entry[-1].path, entry->path) < 0);
    const bool read = entry->kind != LOCKD_FILE || import_list_read(list, entry, content, &size);
    assert(read && size == entry->size);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct lockctl ctl = lockctl_begin();
    struct node_batch batch = {.ctl = &ctl};
    struct import_list list;
    char path[64];
    const int file = file_with(data, size);
    snprintf(path, sizeof path, "/proc/self/fd/%d", file);
    import_list_take(&list, &batch, path, "/ls/local", /* omit_git= */ false);
    assert((batch.failures > 0) == (messages > 0));
    assert(batch.code == (batch.failures > 0 ? EXIT_USAGE : EXIT_DONE));
    for (size_t i = 0; i < list.count && batch.failures == 0; i++) {
        check_entry(&list, i);
    }
    import_list_free(&list);
    close(file);
    return 0;
}
