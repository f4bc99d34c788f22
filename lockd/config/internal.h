/* SPDX-License-Identifier: Apache-2.0
 *
 * internal.h -- shared by the files that read the configuration.
 *
 *     config.c       reads the file: defaults, peers, and checks across fields
 *     fields.c       the table of fields
 *     listeners.c    ports for clients and their principals
 *     limits.c       limits of principals
 *     tls.c          certificates
 *     identities.c   which principals certificates stand for
 *     other_cells.c  how a master connects to the other cells of its group
 *     audit.c        the log of requests
 *     http.c         the port for browsers and monitoring
 *     zookeeper.c    the port for ZooKeeper's clients
 *     members.c      an object of the file, by a table of its members
 *     error.c        error messages, with their position in the file
 */
#ifndef LOCKD_CONFIG_INTERNAL_H
#define LOCKD_CONFIG_INTERNAL_H

#include <jansson.h>

#include "lockd/config/config.h"

struct source {
    const char *path;
    const char *text;
    size_t size;
    char *error; /* Of CONFIG_ERROR_MAX bytes. */
    const char *parent; /* The field that contains the "tls" being read; NULL: the top level. */
};

struct field {
    const char *name;
    bool (*read)(const struct field *field, const json_t *value, struct config *config);
    size_t offset;      /* Of the target in struct config. */
    uint64_t low, high; /* Range of a number, or of a text's length in bytes. */
    const char *expected;
    bool required;
};

/* NULL: there is no such field. */
const struct field *config_field(const char *name);

/* Returns the string if it has `low` to `high` bytes and no NUL.  NULL: it is no such string.
 */
const char *config_text(const json_t *value, size_t low, size_t high);

/* A member of an object in the file.  `read` stores the value into the struct of the object.
 * False: the value isn't as `expected`. */
struct member {
    const char *name;
    bool (*read)(const json_t *value, void *into);
    const char *expected;
};

/* Reads the members of `object`, which is the value of the top-level field `parent`. */
bool config_read_members(const struct source *source, const char *parent, const json_t *object,
                         const struct member *members, size_t count, void *into);

/* Reads all top-level fields but those that have functions of their own below. */
bool config_read_fields(const struct source *source, const json_t *root, struct config *config);

/* Writes an error message with the position of member `key` in the top-level object or, with
 * `parent`, in that object's member `parent`.  If `key` is NULL, the message has no position.
 * Returns false. */
__attribute__((format(printf, 4, 5))) bool config_refuse(const struct source *source,
                                                         const char *parent, const char *key,
                                                         const char *format, ...);

/* Reads the ports in `list`, in addition to the first one.  `list` may be NULL. */
bool config_read_listeners(const struct source *source, const json_t *list,
                           struct config *config);
bool config_check_listeners(const struct source *source, const struct config *config);

/* Reads the field `limits`.  `object` may be NULL. */
bool config_read_limits(const struct source *source, const json_t *object,
                        struct config *config);

/* Reads the value of the field `tls`, or with `for_peers` of `peer_tls`.  NULL and false mean
 * that connections are plain. */
bool config_read_tls(const struct source *source, const char *field, const json_t *value,
                     bool for_peers, struct config_tls *ret_tls);

/* Reads the object `value`, with the members "cert", "key", "ca" and "crl". */
bool config_read_tls_paths(const struct source *source, const char *field, const json_t *value,
                           struct config_tls *tls);

/* Reads the field `other_cells`, which may be NULL, after the ports. */
bool config_read_other_cells(const struct source *source, const json_t *value,
                             struct config *config);

/* Reads the field `identities`, which may be NULL. */
bool config_read_identities(const struct source *source, const json_t *map,
                            struct config *config);

/* Reads the value of the field `audit`.  NULL and false mean that requests aren't logged. */
bool config_read_audit(const struct source *source, const json_t *value,
                       struct config_audit *ret_audit);

/* Reads the value of the field `http`.  NULL and false mean that there is no such port.  Call
 * it after the field `tls` is read. */
bool config_read_http(const struct source *source, const json_t *value, struct config *config);

/* Reads the field `zookeeper`, which may be NULL, after all other ports. */
bool config_read_zookeeper(const struct source *source, const json_t *value, struct config *config);

/* Sets the default path of the local socket, which is in data_dir.  False: the path is too
 * long. */
bool config_set_default_socket(struct config *config);

#endif
