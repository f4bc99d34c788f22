/* SPDX-License-Identifier: Apache-2.0
 *
 * internal.h -- shared by the files of this folder.
 */
#ifndef LOCKD_BOOT_INTERNAL_H
#define LOCKD_BOOT_INTERNAL_H

#include "lockd/boot/boot.h"

/* Writes `detail` to `ret_error` or, if that is empty, the text of `rc`.  Returns false. */
bool boot_fail_store(char ret_error[BOOT_ERROR_MAX], const struct config *config,
                     enum store_rc rc, const char *detail);

/* Returns a random number other than 0.  False: `ret_error` has the reason. */
bool boot_random_number(uint64_t *ret_number, char ret_error[BOOT_ERROR_MAX]);

/* Returns the members that the configuration lists.  Only this replica's `identity` is known.
 * They found the cell.  With `join` they only help to find an existing one. */
struct paxos_members boot_configured_members(const struct config *config, uint64_t identity,
                                             bool join);

/* Does the store belong to the configured cell and replica? */
bool boot_check_identity(const struct config *config, const struct store_boot *boot,
                         char ret_error[BOOT_ERROR_MAX]);

struct lease_entry boot_entry_of(const struct paxos_entry *entry);

/* Returns the state that can be made of a damaged store, which the caller frees.  Prints a line
 * to `out` for each loss.  `ret_wall_ms`: of the newest applied entry; 0: there is none. */
struct lease_state *boot_salvage(struct store *store, const struct store_boot *boot, FILE *out,
                                 uint64_t *ret_wall_ms);

/* Uses malloc(), and ends the process when memory runs out. */
extern const struct lease_allocator boot_allocator;

struct boot_guards {
    const struct config *config;
    struct descent descent; /* All 0, unless the store is the first of a recovered cell. */
};

/* Returns what writes the guards of a new or adopted store.  It borrows `guards`. */
struct store_companion boot_companion(const struct boot_guards *guards);

/* Fails if the file is damaged or unreadable, because an old majority could then return
 * unnoticed.  `cell` is as for ancestors_read(). */
bool boot_read_ancestors(const struct config *config, uint64_t cell, struct ancestors *ret_file,
                         char ret_error[BOOT_ERROR_MAX]);

/* The first administrator with which this replica founds its cell, or has founded it; "" if
 * there is none. */
bool boot_first_admin(const struct config *config, const struct paxos_hard *hard,
                      char ret_name[LEASE_PRINCIPAL_MAX + 1], char ret_error[BOOT_ERROR_MAX]);

/* Logs a warning if "first_admin" or "operators" is set in vain. */
void boot_warn_of_rights(const struct config *config, const struct service *service);

/* revived.c: lists the valid credentials of a state that lease_convert_to_new_cell() has just
 * converted.  With `revoke`, also deletes them, as the state's next entry. */
void boot_take_credentials(struct lease_state *l, bool revoke, uint64_t wall_ms,
                           struct boot_credentials *ret_credentials);

#endif
