/* SPDX-License-Identifier: Apache-2.0
 *
 * founding.c -- remembers the first administrator with which a replica has founded its cell.
 *
 * The log doesn't show whether a cell without any write was founded open, or has crashed just
 * before it got its access lists.  The first must stay open if "first_admin" is added to the
 * configuration, and the second must be closed even if the field is removed.  So the field
 * counts only while the replica is forming its cell, and a file in the store's folder keeps it.
 */
#include "lockd/boot/internal.h"

#include "lockd/os/trace.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

static const char file_name[] = "first-admin";

/* The name is durable before the replica sends its first message.  A crash in between leaves
 * the replica forming, so the next start writes the file again. */
static bool write_name(int folder, const char *name)
{
    if (*name == '\0') {
        return unlinkat(folder, file_name, /* flags= */ 0) == 0 ? fsync(folder) == 0
                                                                : errno == ENOENT;
    }
    const int fd = openat(folder, file_name,
                          O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0600);
    if (fd < 0) {
        return false;
    }
    const bool written = dprintf(fd, "%s\n", name) > 0 && fsync(fd) == 0;
    close(fd);
    return written && fsync(folder) == 0;
}

/* Leaves `name` as it is if the file is damaged. */
static void read_name(int folder, char name[LEASE_PRINCIPAL_MAX + 1])
{
    const int fd = openat(folder, file_name, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0) {
        if (errno == ENOENT) {
            *name = '\0';
        }
        return;
    }
    char line[LEASE_PRINCIPAL_MAX + 2];
    const ssize_t size = read(fd, line, sizeof line);
    close(fd);
    if (size > 0 && line[size - 1] == '\n' &&
        lease_principal_valid(bytes_of(line, (size_t)size - 1))) {
        line[size - 1] = '\0';
        memcpy(name, line, (size_t)size);
    }
}

bool boot_first_admin(const struct config *config, const struct paxos_hard *hard,
                      char ret_name[LEASE_PRINCIPAL_MAX + 1], char ret_error[BOOT_ERROR_MAX])
{
    const bool joins = hard->members.number == 0;
    const bool forms = hard->cell == 0 && hard->promised.round == 0;
    snprintf(ret_name, LEASE_PRINCIPAL_MAX + 1, "%s", joins ? "" : config->first_admin);
    const int folder = open(config->data_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    const bool good = folder >= 0 && (!forms || write_name(folder, ret_name));
    if (!good) {
        snprintf(ret_error, BOOT_ERROR_MAX, "%s/%s: %s", config->data_dir, file_name,
                 strerror(errno));
    } else if (!forms) {
        read_name(folder, ret_name);
    }
    if (folder >= 0) {
        close(folder);
    }
    return good;
}

static bool has_tls_port(const struct config *config)
{
    bool any = false;
    for (uint32_t i = 0; i < config->listeners_count; i++) {
        any = any || (config->listeners[i].tls.on && !config->listeners[i].zookeeper);
    }
    return any;
}

void boot_warn_of_rights(const struct config *config, const struct service *service)
{
    struct service_status status;
    service_status(service, /* now_ms= */ 0, &status);
    if (config->first_admin[0] != '\0' && status.open && !status.awaits_lists &&
        status.paxos.cell != 0 && !status.paxos.stateless) {
        trace_event(TRACE_WARN, "config.differs", trace_text("fields", "first_admin"),
                    trace_text("consequence",
                               "the cell stays open to every client, because the field closes "
                               "only a new cell; protect it with `lockctl acl set`"));
    }
    if (config->operators[0] != '\0' && !has_tls_port(config)) {
        trace_event(TRACE_WARN, "config.differs", trace_text("fields", "operators"),
                    trace_text("consequence", "no client is an operator, because no port has "
                                              "\"tls\""));
    }
}
