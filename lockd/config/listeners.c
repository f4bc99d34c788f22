/* SPDX-License-Identifier: Apache-2.0
 *
 * listeners.c -- ports for clients, and the principals that these act as.
 *
 * Top-level fields of the file define the first port.  `listeners` defines the others, in
 * objects with fields of the same names.
 */
#include "lockd/config/internal.h"

#include <string.h>

/* Reads an element of `listeners` with the readers of the top-level fields, which store their
 * values in the first listener of `whole`. */
static bool read_listener(const struct source *source, const json_t *object,
                          struct config_listener *ret_listener)
{
    struct config whole = {0};
    const char *name = NULL;
    json_t *value = NULL;
    json_object_foreach((json_t *)object, name, value)
    {
        const bool known = strcmp(name, "listen") == 0 || strcmp(name, "advertise") == 0 ||
                           strcmp(name, "principal") == 0 || strcmp(name, "tls") == 0 ||
                           strcmp(name, "forward") == 0;
        if (!known) {
            return config_refuse(source, NULL, "listeners",
                                 "\"%s\" in \"listeners\" is not a field of a port; it has "
                                 "\"listen\", \"principal\", \"advertise\", \"tls\" and "
                                 "\"forward\"",
                                 name);
        }
        if (!config_field(name)->read(config_field(name), value, &whole)) {
            return config_refuse(source, NULL, "listeners",
                                 "\"%s\" in \"listeners\" must be %s", name,
                                 config_field(name)->expected);
        }
    }
    *ret_listener = whole.listeners[0];
    const json_t *tls = json_object_get(object, "tls");
    ret_listener->has_tls = tls != NULL;
    if (!config_read_tls(source, "tls", tls, /* for_peers= */ false, &ret_listener->tls)) {
        return false;
    }
    if (ret_listener->listen[0] == '\0' || json_object_get(object, "principal") == NULL) {
        return config_refuse(source, NULL, "listeners",
                             "each of \"listeners\" must have \"listen\" and \"principal\"");
    }
    return true;
}

bool config_read_listeners(const struct source *source, const json_t *list,
                           struct config *config)
{
    size_t at = 0;
    json_t *object = NULL;
    if (json_array_size(list) > CONFIG_LISTENERS_MAX - 1) {
        return config_refuse(source, NULL, "listeners", "\"listeners\" must be %s",
                             config_field("listeners")->expected);
    }
    json_array_foreach((json_t *)list, at, object)
    {
        if (!json_is_object(object)) {
            return config_refuse(source, NULL, "listeners", "\"listeners\" must be %s",
                                 config_field("listeners")->expected);
        }
        struct config_listener *listener = &config->listeners[config->listeners_count];
        if (!read_listener(source, object, listener)) {
            return false;
        }
        if (!listener->has_tls) {
            listener->tls = config->listeners[0].tls;
            listener->tls.client_cert_optional = false; /* This port has a principal. */
        }
        config->listeners_count++;
    }
    return true;
}

bool config_set_default_socket(struct config *config)
{
    static const char name[] = "/lockd.sock";
    const size_t size = strlen(config->data_dir);
    if (size + sizeof name > CONFIG_SOCKET_MAX) {
        return false;
    }
    memcpy(config->local_socket, config->data_dir, size);
    memcpy(config->local_socket + size, name, sizeof name);
    return true;
}

static bool check_pair(const struct source *source, const struct config_listener *one,
                       const struct config_listener *two)
{
    if (strcmp(one->principal, two->principal) == 0 && one->tls.on == two->tls.on &&
        one->forward == two->forward) {
        return config_refuse(
            source, NULL, "listeners",
            "two ports have the \"principal\" \"%s\", and %s uses TLS: clients that are sent "
            "to another replica couldn't find the right port; see \"listeners\"",
            one->principal, one->tls.on ? "each" : "none");
    }
    if (one->advertise[0] != '\0' && strcmp(one->advertise, two->advertise) == 0) {
        return config_refuse(source, NULL, "listeners",
                             "two ports \"advertise\" %s: clients sent there would "
                             "get another principal; see \"listeners\"",
                             one->advertise);
    }
    return true;
}

bool config_check_listeners(const struct source *source, const struct config *config)
{
    if (config->local_socket_forwards && !config->peer_tls.on) {
        return config_refuse(source, NULL, "local_socket_forwards",
                             "\"local_socket_forwards\" needs \"peer_tls\", because otherwise "
                             "the peer port would give the rights of root to others");
    }
    for (uint32_t i = 0; i < config->listeners_count && !config->listeners[i].zookeeper; i++) {
        const struct config_listener *listener = &config->listeners[i];
        if (config->peers_count > 1 && listener->forward && listener->tls.on &&
            !config->peer_tls.on) {
            return config_refuse(source, NULL, i == 0 ? "forward" : "listeners",
                                 "the port %s has \"forward\" and \"tls\", so it needs "
                                 "\"peer_tls\": a client with TLS is never forwarded without it",
                                 listener->listen);
        }
        if (config->peers_count > 1 && listener->advertise[0] == '\0' && !listener->forward &&
            address_is_wildcard(listener->listen)) {
            return config_refuse(
                source, NULL, i == 0 ? "listen" : "listeners",
                "\"listen\" is every interface (%s), so \"advertise\" must say where "
                "clients find this replica",
                listener->listen);
        }
        if (!listener->tls.on && listener->principal[0] == '\0') {
            return config_refuse(
                source, NULL, i == 0 ? "principal" : "listeners",
                "no client could use the port %s: it has no \"principal\", and clients can only "
                "identify themselves over \"tls\"",
                listener->listen);
        }
        if (listener->tls.client_cert_optional && listener->principal[0] != '\0') {
            return config_refuse(
                source, NULL, i == 0 ? "tls" : "listeners",
                "the port %s has \"client_cert\": \"optional\", so any client could act as "
                "\"%s\"; give it \"principal\": \"\"",
                listener->listen, listener->principal);
        }
        if (listener->tls.on && strlen(listener->principal) == LEASE_PRINCIPAL_MAX) {
            return config_refuse(source, NULL, i == 0 ? "principal" : "listeners",
                                 "the \"principal\" of a port with TLS may have %d characters",
                                 LEASE_PRINCIPAL_MAX - 1);
        }
        for (uint32_t j = 0; j < i; j++) {
            if (!check_pair(source, &config->listeners[j], listener)) {
                return false;
            }
        }
    }
    return true;
}
