/* SPDX-License-Identifier: Apache-2.0
 *
 * archive_file.h -- reads a tar or zip archive, which may be compressed, and verifies it.
 *
 * Some checksums are at the very end.  So entries may be damaged until archive_file_next() has
 * returned ARCHIVE_FILE_OVER.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_TREE_ARCHIVE_FILE_H
#define TOOLS_LOCKCTL_COMMANDS_TREE_ARCHIVE_FILE_H

#include "tools/lockctl/commands/tree/spool.h"

#include <sys/types.h>

/* The extended attribute with a file's time to live, as decimal milliseconds. */
#define ARCHIVE_TTL_ATTRIBUTE "user.lockd.ttl_ms"

struct archive_file;

/* An entry of an archive. */
struct archived {
    /* The name as stored, with any bytes; valid until the next entry.  NULL if it can't be
     * decoded. */
    const char *name;
    bool directory;    /* Else it is a file, unless `other` is set. */
    const char *other; /* Why the entry can't be imported, and what to do about it. */
    bool has_size;
    uint64_t size;
    int64_t modified_ms; /* Unix time. */
    uint64_t ttl_ms;     /* A file's time to live; 0: none. */
};

/* Opens an archive, or returns NULL on failure.  Call archive_library_load() first.  A zip
 * archive that is compressed or comes through a pipe is copied to `spool`, which must be empty.
 * All functions write the reason for a failure to `why`.  `spool` and `why` must outlive the
 * result. */
struct archive_file *archive_file_open(int fd, struct spool *spool, char why[ARCHIVE_WHY_MAX]);

enum archive_file_next { ARCHIVE_FILE_ENTRY, ARCHIVE_FILE_OVER, ARCHIVE_FILE_FAILED };
enum archive_file_next archive_file_next(struct archive_file *f, struct archived *ret_entry);

/* Reads the next bytes of the entry's content.  Returns 0 at its end, and less on failure. */
ssize_t archive_file_content(struct archive_file *f, void *buffer, size_t size);

/* About how many bytes the entries before the current one have, without compression. */
uint64_t archive_file_position(const struct archive_file *f);

/* After ARCHIVE_FILE_OVER: whether lockctl export wrote the archive, and left out nodes that it
 * failed to export. */
bool archive_file_is_partial(const struct archive_file *f);

/* Frees the reader, but doesn't close the descriptor.  Takes NULL. */
void archive_file_free(struct archive_file *f);

#endif
