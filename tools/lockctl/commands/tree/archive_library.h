/* SPDX-License-Identifier: Apache-2.0
 *
 * archive_library.h -- the functions of libarchive, zlib and liblzma that archives need.
 *
 * The libraries are loaded when the first archive is opened, because loading them takes half as
 * long as the rest of lockctl.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_TREE_ARCHIVE_LIBRARY_H
#define TOOLS_LOCKCTL_COMMANDS_TREE_ARCHIVE_LIBRARY_H

#include <archive.h>
#include <archive_entry.h>
#include <lzma.h>
#include <stdbool.h>
#include <zlib.h>

enum {
    ARCHIVE_WHY_MAX = 320,
    ARCHIVE_BUFFER_SIZE = 64 * 1024,
};

#define ARCHIVE_JOINED                                                                         \
    "data follows the archive's end, so it is damaged, or several archives were joined; "      \
    "import each archive separately, or unpack them all and import the folder"

#define LIBARCHIVE_FUNCTIONS(X)                                                                \
    X(archive_error_string)                                                                    \
    X(archive_filter_bytes)                                                                    \
    X(archive_read_new)                                                                        \
    X(archive_read_free)                                                                       \
    X(archive_read_support_format_raw)                                                         \
    X(archive_read_support_format_tar)                                                         \
    X(archive_read_support_format_zip)                                                         \
    X(archive_read_support_filter_bzip2)                                                       \
    X(archive_read_support_filter_zstd)                                                        \
    X(archive_read_open)                                                                       \
    X(archive_read_open_fd)                                                                    \
    X(archive_read_next_header)                                                                \
    X(archive_read_header_position)                                                            \
    X(archive_read_data)                                                                       \
    X(archive_read_data_skip)                                                                  \
    X(archive_write_new)                                                                       \
    X(archive_write_free)                                                                      \
    X(archive_write_set_format_gnutar)                                                         \
    X(archive_write_set_format_raw)                                                            \
    X(archive_write_set_bytes_per_block)                                                       \
    X(archive_write_set_filter_option)                                                         \
    X(archive_write_add_filter_by_name)                                                        \
    X(archive_write_open)                                                                      \
    X(archive_write_header)                                                                    \
    X(archive_write_data)                                                                      \
    X(archive_write_finish_entry)                                                              \
    X(archive_write_close)                                                                     \
    X(archive_entry_new)                                                                       \
    X(archive_entry_free)                                                                      \
    X(archive_entry_pathname)                                                                  \
    X(archive_entry_copy_pathname)                                                             \
    X(archive_entry_hardlink)                                                                  \
    X(archive_entry_filetype)                                                                  \
    X(archive_entry_set_filetype)                                                              \
    X(archive_entry_set_perm)                                                                  \
    X(archive_entry_size)                                                                      \
    X(archive_entry_size_is_set)                                                               \
    X(archive_entry_set_size)                                                                  \
    X(archive_entry_xattr_reset)                                                               \
    X(archive_entry_xattr_next)                                                                \
    X(archive_entry_set_mtime)

/* The functions of zlib and liblzma, which libarchive loads. */
#define DECODER_FUNCTIONS(X)                                                                   \
    X(inflateInit2_)                                                                           \
    X(inflate)                                                                                 \
    X(inflateReset)                                                                            \
    X(inflateEnd)                                                                              \
    X(lzma_stream_decoder)                                                                     \
    X(lzma_code)                                                                               \
    X(lzma_memusage)                                                                           \
    X(lzma_end)

#define ARCHIVE_DECLARE(name) __typeof__(name) *name;
struct archive_library {
    LIBARCHIVE_FUNCTIONS(ARCHIVE_DECLARE)
    DECODER_FUNCTIONS(ARCHIVE_DECLARE)
};
#undef ARCHIVE_DECLARE

/* Valid after archive_library_load(). */
extern struct archive_library lib;

/* Loads the libraries.  Returns false, with the reason in `why`, on failure. */
bool archive_library_load(char why[ARCHIVE_WHY_MAX]);

/* Writes a reason to `why`, and returns false.  Keeps an earlier reason, because a failure
 * passes through several layers, and the first one has the cause. */
__attribute__((format(printf, 2, 3))) bool archive_fail(char why[ARCHIVE_WHY_MAX],
                                                        const char *format, ...);

/* Like archive_fail(), for an archive that is damaged in the way that `how` describes. */
bool archive_fail_damaged(char why[ARCHIVE_WHY_MAX], const char *how);

/* Whether the bytes have no control character but white space.  Text after an archive, such as a
 * newline or a program's message, is ignored, because it can't be another archive. */
bool archive_is_text(const uint8_t *data, size_t size);

#endif
