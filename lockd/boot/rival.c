/* SPDX-License-Identifier: Apache-2.0
 *
 * rival.c -- see rival.h.
 */
#include "lockd/boot/rival.h"

#include "libclient/shared/address/resolve.h"
#include "lockd/peers/hello.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

/* `ret_line` stays empty if there is no answer. */
static void ask(const struct addrinfo *address, char ret_line[HELLO_REFUSAL_MAX + 1])
{
    const struct timeval timeout = {.tv_sec = 1}; /* For sending, it also limits connect(). */
    const char question = HELLO_QUESTION;
    const int fd = socket(address->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return;
    }
    if (setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout) == 0 &&
        setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout) == 0 &&
        connect(fd, address->ai_addr, address->ai_addrlen) == 0 &&
        send(fd, &question, 1, MSG_NOSIGNAL) == 1) {
        const ssize_t got = recv(fd, ret_line, HELLO_REFUSAL_MAX, MSG_WAITALL);
        ret_line[got > 0 ? got : 0] = '\0';
    }
    close(fd);
}

/* This replica itself may answer, if it has taken over the host of a lost one. */
static bool is_answer(const char *line, const char *role, const struct config *config)
{
    char expected[HELLO_REFUSAL_MAX + 1];
    const size_t size = (size_t)snprintf(expected, sizeof expected, "%s %s ", role, config->cell);
    return strncmp(line, expected, size) == 0 &&
           strtoul(line + size, /* endptr= */ NULL, 10) != config->replica;
}

struct rival rival_find(const struct config *config)
{
    for (uint32_t i = 0; i < config->peers_count; i++) {
        const struct config_peer *peer = &config->peers[i];
        struct addrinfo *list = NULL;
        char line[HELLO_REFUSAL_MAX + 1] = "";
        if (peer->id == config->replica ||
            resolve_blocking(peer->address, /* flags= */ 0, &list) != 0) {
            continue;
        }
        for (const struct addrinfo *at = list; at != NULL && line[0] == '\0'; at = at->ai_next) {
            ask(at, line);
        }
        freeaddrinfo(list);
        const bool is_alone = is_answer(line, HELLO_ONLY_MEMBER, config);
        if (is_alone || is_answer(line, HELLO_MASTER, config)) {
            return (struct rival){.address = peer->address, .is_alone = is_alone};
        }
    }
    return (struct rival){.address = NULL};
}
