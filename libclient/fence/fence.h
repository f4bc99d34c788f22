/* SPDX-License-Identifier: Apache-2.0
 *
 * fence.h -- the parts of a fence: its disk and its file format.
 *
 * fence.c has the marks and decides.  It uses the disk only through `struct fence_disk`, so
 * that tests and the simulator can run it with a disk that fails or loses unsynced data.
 * file.c is the real disk.  text.c encodes and parses lines.
 */
#ifndef LIBCLIENT_FENCE_FENCE_H
#define LIBCLIENT_FENCE_FENCE_H

#include "libclient/lockd_fence.h"
#include "libclient/shared/invalid.h"

/* --------------------------------------------------------------------- disk */

/* One file.  The functions return LOCKD_OK, LOCKD_E_NO_MEMORY or LOCKD_E_SYSTEM.  read() also
 * returns LOCKD_E_PROTOCOL if the file can't be a fence. */
struct fence_disk {
    void *context;
    /* Reads the whole file.  The text is malloc'ed, and the caller frees it.  If there is no
     * file, `*ret_text` stays NULL. */
    enum lockd_rc (*read)(void *context, char **ret_text, size_t *ret_size);
    /* Replaces the content, atomically and durably.  After a failure the file has the old or
     * the new content.  Called before the first append. */
    enum lockd_rc (*replace)(void *context, const char *text, size_t size);
    /* Appends bytes, not yet durably.  After a failure the file may have some of them. */
    enum lockd_rc (*append)(void *context, const char *text, size_t size);
    /* Makes everything durable that was appended. */
    enum lockd_rc (*sync)(void *context);
    void (*close)(void *context);
};

/* lockd_fence_open() for any disk.  With LOCKD_OK the fence takes ownership of the disk. */
enum lockd_rc fence_open(const struct fence_disk *disk,
                         const struct lockd_fence_options *options,
                         struct lockd_fence **ret_fence);

/* -------------------------------------------------------------- file format */

/* A fence is a text file.  The fields of a line are separated by tabs:
 *
 *     lockd-fence  1  FLOOR  COUNT                CHAIN
 *     TOKEN  NAME                                 CHAIN
 *     TOKEN  NAME  FORGOTTEN                      CHAIN
 *
 * The head and the first COUNT records are written at once, from the least to the most recently
 * checked name.  Later records are appended one at a time, each synced before the next.
 * FORGOTTEN is the name whose mark was dropped to make room for NAME.
 *
 * Names are percent-encoded.  So no line contains a NUL, and a NUL shows a part that the disk
 * never wrote.  CHAIN is a checksum of everything from the head up to it.  So any change, gap
 * or wrong order is detected, except at the very end of the file. */

enum {
    FENCE_ENCODED_MAX = 3 * LOCKD_FENCE_NAME_MAX,
    FENCE_HEAD_MAX = 96,
    FENCE_LINE_MAX = 48 + 2 * FENCE_ENCODED_MAX, /* Of a record. */
};

/* The highest possible token: revisions of a cell never exceed it. */
#define FENCE_TOKEN_MAX ((UINT64_C(1) << 53) - 1)

uint64_t fence_hash(uint64_t hash, const char *data, size_t size);
#define FENCE_HASH_START UINT64_C(0xcbf29ce484222325)

/* A text being written.  The caller provides the memory; FENCE_HEAD_MAX and FENCE_LINE_MAX
 * bytes are always enough for a line. */
struct fence_text {
    char *data;
    size_t size, capacity;
    uint64_t chain;
};

void fence_put_head(struct fence_text *t, uint64_t floor, uint64_t count);
void fence_put_record(struct fence_text *t, uint64_t token, const char *name,
                      const char *forgotten); /* NULL: none. */

/* A text being read.  `chain` starts as FENCE_HASH_START. */
struct fence_reader {
    const char *data;
    size_t size, at;
    uint64_t chain;
};

struct fence_record {
    uint64_t token;
    char name[LOCKD_FENCE_NAME_MAX + 1];
    char forgotten[LOCKD_FENCE_NAME_MAX + 1]; /* "": none. */
};

/* Parse the next line.  False: it is not valid, and the reader stays before it. */
bool fence_take_head(struct fence_reader *r, uint64_t *ret_floor, uint64_t *ret_count);
bool fence_take_record(struct fence_reader *r, struct fence_record *ret_record);

/* Is the rest of the text an append that was not synced before a crash?  False: it was a
 * complete line, and is damaged. */
bool fence_torn(const struct fence_reader *r);

/* Accepts only digits, and at most FENCE_TOKEN_MAX. */
bool fence_parse_number(const char *text, size_t size, uint64_t *ret_number);

#endif
