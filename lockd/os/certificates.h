/* SPDX-License-Identifier: Apache-2.0
 *
 * certificates.h -- the certificates of a port, and what their operator should know.
 */
#ifndef LOCKD_OS_CERTIFICATES_H
#define LOCKD_OS_CERTIFICATES_H

#include "libclient/shared/tls/tls.h"
#include "lockd/config/config.h"

enum {
    CERTIFICATES_PROBLEM_MAX = 400,
    CERTIFICATES_URI_MAX = 96,
    CERTIFICATES_WARNINGS = TLS_PROBLEMS + 4, /* Kinds of them: problems, and then expiries. */
};

/* `name` is a part of the names of the files in `data_dir` that tls_source_remember() writes.
 * NULL: `ret_error` has the reason. */
struct tls_source *certificates_open(const struct config_tls *config,
                                     const struct tls_needs *needs, const char *data_dir,
                                     const char *name, char ret_error[CONFIG_ERROR_MAX]);

/* Large files are loaded on a thread: a list of 100,000 certificates would stall the loop for
 * about as long as the master's lease lasts. */
struct certificates_load;

/* As tls_source_update(), but a later call may end the update.  `*load` is NULL at first, and
 * belongs to this source.  `now`: loads the files even if they seem unchanged. */
bool certificates_update(struct tls_source *source, struct certificates_load **load, bool now);

/* Waits for the load, and frees both.  Takes NULL for each. */
void certificates_close(struct tls_source *source, struct certificates_load *load);

/* Writes the warning of this kind, from 0.  False: there is none, or `source` is NULL. */
bool certificates_warning(const struct tls_source *source, unsigned kind, uint64_t wall_ms,
                          char ret_warning[TLS_ERROR_MAX]);

/* What a client's certificate shows. */
struct certified {
    char principal[LEASE_PRINCIPAL_MAX + 1]; /* "": the client acts as the principal of its port. */
    /* See certificates_uri(); "": the client isn't a replica. */
    char replica[CERTIFICATES_URI_MAX];
};

/* Finds the principal of the client that has this certificate.  False: it can have none;
 * `ret_error` has the reason, for the client and the log. */
bool certificates_identify(const struct config *config, const struct tls_stream *stream,
                           struct certified *ret_who, char ret_error[CERTIFICATES_PROBLEM_MAX]);

/* May this certificate use ZooKeeper's port, where every client can write?  False: `ret_error` has
 * the reason. */
bool certificates_admit_to_znodes(const struct tls_stream *stream,
                                  char ret_error[CERTIFICATES_PROBLEM_MAX]);

/* The name that the certificate of a replica must have. */
void certificates_uri(const char *cell, paxos_id replica, char ret_uri[CERTIFICATES_URI_MAX]);

#endif
