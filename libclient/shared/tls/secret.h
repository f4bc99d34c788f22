/* SPDX-License-Identifier: Apache-2.0
 *
 * secret.h -- keeps keys out of messages.
 *
 * A template or the secret of a CI system easily puts a key where the path of its file belongs.
 * An error that repeated the "path" would put the key into a log.
 */
#ifndef LIBCLIENT_SHARED_TLS_SECRET_H
#define LIBCLIENT_SHARED_TLS_SECRET_H

#include <stdbool.h>
#include <stddef.h>

/* Whether the text contains something that looks like a key or a credential: PEM, base64 or
 * hexadecimal.  An unusual path may look like that too, so use this only to choose the words of
 * a message. */
bool secret_is_in(const char *text);

/* Returns `path` for a message, or a fixed text if it looks like a key and no such file exists.
 * Keeps errno. */
const char *secret_path(const char *path);

/* Replaces the rest of a message, from the first word that looks like a key.  `size` is the
 * size of the message's buffer. */
void secret_hide(char *message, size_t size);

#endif
