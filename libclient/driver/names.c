/* SPDX-License-Identifier: Apache-2.0
 *
 * names.c -- turns plain names into full ones, for a client with the option `environment`.
 *
 * The engine only sees full names.  A name that is wrong in any other way stays wrong, and the cell
 * refuses it.
 */
#include "libclient/driver/client.h"

#include <string.h>

#define LOCAL_ROOT "/ls/local"

/* `is_prefix`: a sequence number will follow, so a slash at the end has a meaning. */
static struct bytes complete(struct bytes name, bool is_prefix, struct client_name *full)
{
    const bool is_root = name.size == 0 || (name.size == 1 && name.chars[0] == '/');
    const char *root = is_root || name.chars[0] != '/' ? LOCAL_ROOT "/" : "";
    const size_t root_size = strlen(root);
    size_t size = root_size + (is_root ? 0 : name.size);
    if (size >= sizeof full->text) {
        return name; /* Too long for any cell. */
    }
    memcpy(full->text, root, root_size);
    memcpy(full->text + root_size, name.chars, size - root_size);
    size -= !is_prefix && full->text[size - 1] == '/' ? 1 : 0;
    full->text[size] = 0;
    return (struct bytes){.chars = full->text, .size = size};
}

struct bytes client_full_text(const struct lockd_client *client, struct bytes name,
                              bool is_prefix, struct client_name *full)
{
    return client->plain_names && name.data != NULL ? complete(name, is_prefix, full) : name;
}

const char *client_full_name(const struct lockd_client *client, const char *name,
                             struct client_name *full)
{
    return client->plain_names && name != NULL
               ? complete(client_text(name), /* is_prefix= */ false, full).chars
               : name;
}

const struct wire_request *client_full_request(const struct lockd_client *client,
                                               const struct wire_request *request,
                                               struct client_named_request *full)
{
    if (!client->plain_names) {
        return request;
    }
    full->request = *request;
    full->request.name = client_full_text(client, request->name, request->sequential, &full->name);
    return &full->request;
}
