/* SPDX-License-Identifier: Apache-2.0
 *
 * owner.h -- lets the superuser work on the store of a replica that runs as another user.
 *
 * That user is the store's owner: the owner of data_dir or, if that is the superuser, of
 * store.db.  The process takes the owner's identity for files.  So all that it creates belongs
 * to the owner from the first moment, however the process ends, and a link that the owner has
 * made leads only where the owner may go anyway.
 *
 * If the owner lacks a permission for a configured path, the process keeps the superuser's
 * permissions, but refuses to write through the owner's links.
 *
 * For any other user, and for a store of the superuser, these functions do nothing.  Call them
 * before any thread is started.  False: `ret_error` has the reason.
 */
#ifndef LOCKD_BOOT_OWNER_H
#define LOCKD_BOOT_OWNER_H

#include "lockd/boot/boot.h"

/* For a replica, and for the check of its configuration.  Warns if the owner couldn't run it.
 */
bool owner_assume(const struct config *config, char ret_error[BOOT_ERROR_MAX]);

/* For a command that prepares a store.  If data_dir is missing or the superuser's, the owner of
 * the folder above it is the store's.  First gives data_dir and the superuser's files in it to
 * the owner. */
bool owner_hand_over(const struct config *config, char ret_error[BOOT_ERROR_MAX]);

#endif
