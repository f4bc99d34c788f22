/* SPDX-License-Identifier: Apache-2.0
 *
 * writer.h -- the thread that writes the audit log, so that the event loop never waits for its
 * disk.
 *
 *     loop:    audit_writer_put()  -->  lines that wait, up to AUDIT_WAITING_MAX bytes
 *     thread:  takes all of them   -->  file
 */
#ifndef LOCKD_AUDIT_WRITER_H
#define LOCKD_AUDIT_WRITER_H

#include "lockd/audit/file.h"

enum {
    /* Bytes of lines that wait until the thread can take them.  It may have as many already. */
    AUDIT_WAITING_MAX = 16 * 1024 * 1024,
    /* Pause after each write.  More writes would take processor time and caches from the loop.  If
     * the process is killed, the lines of this interval may be missing. */
    AUDIT_GATHER_MS = 50,
    AUDIT_RETRY_MS = 1000, /* Pause after an error. */
};

struct audit_writer;

/* NULL: the file can't be opened, or there is no memory; see `ret_reason`. */
struct audit_writer *audit_writer_new(const char *path, uint64_t bytes_max,
                                      char ret_reason[AUDIT_REASON_MAX]);

/* Writes what waits, and frees the writer.  Returns how many lines the disk has refused. */
uint64_t audit_writer_free(struct audit_writer *w);

/* Takes whole lines.  False: there is no room for them. */
bool audit_writer_put(struct audit_writer *w, const char *lines, size_t size);

/* The thread opens the path again. */
void audit_writer_reopen(struct audit_writer *w);

/* True: the last attempt to write or to open the file has failed, or the disk can't keep up. */
bool audit_writer_failing(struct audit_writer *w, char ret_reason[AUDIT_REASON_MAX]);

/* Treats the disk as full while it has less free space than this. */
void audit_writer_leave_free(struct audit_writer *w, uint64_t bytes);

#endif
