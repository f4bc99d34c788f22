/* SPDX-License-Identifier: Apache-2.0
 *
 * credentials.c -- which principal a credential stands for.
 *
 * The credential with the id 1f00c4e2a9b8d7c6 is the file acl/credentials/1f00c4e2a9b8d7c6:
 *
 *     web sha256:5d3c...e1
 *
 * Whoever can write such a file can act as any principal.  In a cell without access lists, that
 * would be every client.  So a credential counts only if a list protects its file: the same one
 * must be needed to write it and to change its lists.  The directory acl/ passes its lists on
 * to the files that are made in it, and those who may write and protect access lists can give
 * themselves every right anyway.
 */
#include "lockd/core/access/credentials.h"

#include "paxos/base/hex.h"
#include "paxos/base/pure.h"

static const char directory[] = "acl/credentials/";

enum {
    ID_DIGITS = HEX_U64_DIGITS,
    DIRECTORY = sizeof directory - 1,
    PATH = DIRECTORY + ID_DIGITS,
};

struct credentials {
    uint64_t revoked[SERVICE_REVOKED_MAX];
    uint32_t revoked_count;
    uint64_t revision; /* After the last applied command. */
};

/* ----------------------------------------------------------------------- parse */

bool service_credential_parse(struct bytes content, struct bytes *ret_principal,
                              uint8_t ret_hash[SERVICE_CREDENTIAL_HASH])
{
    static const char separator[] = " sha256:";
    const size_t tail = sizeof separator - 1 + (size_t)2 * SERVICE_CREDENTIAL_HASH;
    const uint8_t *newline =
        content.size == 0 ? NULL : memchr(content.data, '\n', content.size);
    const size_t size = newline == NULL ? content.size : (size_t)(newline - content.data);
    if (size <= tail) {
        return false;
    }
    const uint8_t *at = content.data + (size - tail);
    *ret_principal = bytes_of(content.data, size - tail);
    return lease_principal_valid(*ret_principal) &&
           memcmp(at, separator, sizeof separator - 1) == 0 &&
           hex_decode((const char *)at + sizeof separator - 1, SERVICE_CREDENTIAL_HASH,
                      ret_hash);
}

/* --------------------------------------------------------------------- look up */

static void write_path(uint64_t id, uint8_t ret_path[PATH])
{
    memcpy(ret_path, directory, DIRECTORY);
    hex_encode_u64(id, (char *)ret_path + DIRECTORY);
}

static bool parse_path(struct bytes path, uint64_t *ret_id)
{
    return path.size == PATH && memcmp(path.data, directory, DIRECTORY) == 0 &&
           hex_decode_u64((const char *)path.data + DIRECTORY, ret_id);
}

static bool is_protected(const struct lease_state *l, struct bytes path)
{
    struct bytes names[LEASE_RIGHTS];
    return lease_acl(l, path, names) == LEASE_OK && names[LEASE_WRITE].size > 0 &&
           bytes_equal(names[LEASE_WRITE], names[LEASE_CHANGE]);
}

bool service_credential_at(const struct lease_state *l, struct bytes path, uint64_t *ret_id,
                           struct bytes *ret_principal)
{
    uint8_t hash[SERVICE_CREDENTIAL_HASH];
    struct lease_stat stat;
    struct bytes content;
    return parse_path(path, ret_id) && lease_get(l, path, &stat, &content) == LEASE_OK &&
           stat.kind == LEASE_FILE && !stat.ephemeral &&
           service_credential_parse(content, ret_principal, hash) && is_protected(l, path);
}

bool is_administrator(const struct service *s, struct bytes principal)
{
    const struct bytes lists = bytes_of("acl", 3);
    return is_protected(s->state, lists) &&
           lease_check_right(s->state, lists, principal, LEASE_WRITE) == LEASE_OK;
}

/* The time doesn't depend on where they differ. */
static bool same_hash(const uint8_t *a, const uint8_t *b)
{
    uint8_t difference = 0;
    for (size_t i = 0; i < SERVICE_CREDENTIAL_HASH; i++) {
        difference |= a[i] ^ b[i];
    }
    return difference == 0;
}

void service_identify(const struct service *s, const struct service_credential *credential,
                      struct service_reply *ret_reply)
{
    uint8_t path[PATH], hash[SERVICE_CREDENTIAL_HASH];
    struct lease_stat stat;
    struct bytes content, principal;
    write_path(credential->id, path);
    const enum lease_rc rc = lease_get(s->state, bytes_of(path, PATH), &stat, &content);
    const bool known = rc == LEASE_OK && stat.kind == LEASE_FILE && !stat.ephemeral &&
                       service_credential_parse(content, &principal, hash) &&
                       same_hash(hash, credential->hash);
    *ret_reply = (struct service_reply){.op = OP_CLIENT_IDENTIFY};
    if (known && is_protected(s->state, bytes_of(path, PATH))) {
        ret_reply->outcome = SERVICE_DONE;
        ret_reply->principal = principal;
    } else if (known) {
        ret_reply->outcome = SERVICE_REFUSED;
        ret_reply->rc = LEASE_DENIED;
        ret_reply->detail = "this credential has no effect, because its file in acl/credentials "
                            "is not protected: the same access list must be set for \"write\" "
                            "and \"change\"";
    } else if (s->epoch == 0) { /* It may be new, and not have arrived here. */
        ret_reply->outcome = SERVICE_NOT_MASTER;
        ret_reply->master = s->master;
    } else {
        ret_reply->outcome = SERVICE_REFUSED;
        ret_reply->rc = LEASE_DENIED;
        ret_reply->detail = "the cell doesn't have this credential; it may have been revoked";
    }
}

/* --------------------------------------------------------------------- changes */

static void note_changed(struct service *s, struct bytes path)
{
    struct credentials *all = s->credentials;
    uint64_t id = 0;
    if (!parse_path(path, &id)) {
        return;
    }
    if (all->revoked_count < SERVICE_REVOKED_MAX) {
        all->revoked[all->revoked_count] = id;
    }
    all->revoked_count += all->revoked_count <= SERVICE_REVOKED_MAX;
}

/* May the command change files that its path doesn't name?  A transaction or a copy of the root
 * cell's ACLs has several paths, and an expired file is deleted when it loses its last claim. */
static bool changes_others(const struct lease_command *command)
{
    const enum lease_command_type type = command->type;
    return (type == LEASE_CMD_GROUP && group_order_step(command->order) == GROUP_COPY_ACLS) ||
           type == LEASE_CMD_TXN || type == LEASE_CMD_NODE_OLD ||
           type == LEASE_CMD_TWOPHASE_START || type == LEASE_CMD_SESSION_CLOSE ||
           type == LEASE_CMD_SESSION_EXPIRE || type == LEASE_CMD_CANCEL ||
           type == LEASE_CMD_TIMEOUT || type == LEASE_CMD_DELAY_OVER || type == LEASE_CMD_CLEANUP;
}

static void note_events(struct service *s, uint64_t revision)
{
    if (revision <= lease_history_floor(s->state)) {
        /* History is too short for all events of the command, so any may have been changed. */
        s->credentials->revoked_count = SERVICE_REVOKED_MAX + 1;
        return;
    }
    struct lease_history_place cursor = lease_history_seek(s->state, revision - 1);
    struct lease_event event;
    while (lease_history_next(s->state, &cursor, &event) && event.revision == revision) {
        if (event.change == LEASE_WRITTEN || event.change == LEASE_DELETED ||
            event.change == LEASE_ACL_CHANGED) {
            note_changed(s, event.path);
        }
    }
}

void credentials_applied(struct service *s, const struct lease_command *command,
                         const struct lease_result *result)
{
    const uint64_t revision = lease_position(s->state).revision;
    if (!changes_others(command)) {
        if (result->rc == LEASE_OK && !result->created) {
            note_changed(s, command->path);
        }
    } else if (revision != s->credentials->revision) { /* Else the events are an earlier one's. */
        note_events(s, revision);
    }
    s->credentials->revision = revision;
}

const uint64_t *credentials_revoked(const struct service *s, uint32_t *ret_count)
{
    *ret_count = s->credentials->revoked_count;
    return s->credentials->revoked;
}

void credentials_recycle(struct service *s)
{
    s->credentials->revoked_count = 0;
}

/* ----------------------------------------------------------------------- life */

void credentials_init(struct service *s)
{
    s->credentials = module_new(s, sizeof *s->credentials);
}

void credentials_free(struct service *s)
{
    module_free(s, s->credentials, sizeof *s->credentials);
}
