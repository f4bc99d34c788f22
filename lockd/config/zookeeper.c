/* SPDX-License-Identifier: Apache-2.0
 *
 * zookeeper.c -- the port for ZooKeeper's clients.
 *
 * It becomes the last of the listeners, and so gets their certificates, limits and forwarding.
 */
#include "lockd/config/internal.h"

#include <stdio.h>
#include <string.h>

#define NOT_BUILT "this lockd was built without ZooKeeper's protocol (-Dzookeeper=false)"

enum { DIGEST_SIZE = 28 }; /* SHA-1 in base64. */

static bool read_listen(const json_t *value, void *into)
{
    struct config_zookeeper *zookeeper = into;
    const char *text = config_text(value, 1, ADDRESS_MAX - 1);
    char host[ADDRESS_MAX];
    uint16_t port = 0;
    if (text == NULL || !address_split(text, host, &port)) {
        return false;
    }
    snprintf(zookeeper->listen, sizeof zookeeper->listen, "%s", text);
    return true;
}

static bool read_tls(const json_t *value, void *into)
{
    (void)into;
    return json_is_boolean(value) || json_is_object(value);
}

static bool read_super_digest(const json_t *value, void *into)
{
    struct config_zookeeper *zookeeper = into;
    const char *text = config_text(value, 1, sizeof zookeeper->super_digest - 1);
    const char *colon = text == NULL ? NULL : strchr(text, ':');
    if (colon == NULL || strlen(colon + 1) != DIGEST_SIZE || colon[DIGEST_SIZE] != '=') {
        return false;
    }
    snprintf(zookeeper->super_digest, sizeof zookeeper->super_digest, "%s", text);
    return true;
}

static bool read_all_words(const json_t *value, void *into)
{
    struct config_zookeeper *zookeeper = into;
    zookeeper->all_words = json_is_true(value);
    return json_is_boolean(value);
}

static const struct member members[] = {
    {"listen", read_listen, "where ZooKeeper's clients connect: \"host:port\""},
    {"tls", read_tls,
     "false, true for the certificates of the top-level \"tls\", or an object like that one"},
    {"super_digest", read_super_digest,
     "\"USER:HASH\", where HASH is the SHA-1 of \"USER:PASSWORD\" in base64"},
    {"all_words", read_all_words, "true or false"},
};

static struct config_listener *add_listener(struct config *config)
{
    struct config_listener *port = &config->listeners[config->listeners_count++];
    *port = (struct config_listener){
        .principal = CONFIG_ZOOKEEPER_PRINCIPAL, .forward = true, .zookeeper = true};
    memcpy(port->listen, config->zookeeper.listen, sizeof port->listen);
    return port;
}

static bool read_certificates(const struct source *source, const json_t *value,
                              const struct config *config, struct config_tls *ret_tls)
{
    struct source within = *source;
    within.parent = "zookeeper";
    if (json_is_true(value)) {
        *ret_tls = config->listeners[0].tls;
        ret_tls->client_cert_optional = false; /* A client needs no identity to use this port. */
    } else if (!config_read_tls(&within, "tls", value, /* for_peers= */ false, ret_tls)) {
        return false;
    }
    if (json_is_true(value) && !ret_tls->on) {
        return config_refuse(source, "zookeeper", "tls",
                             "\"tls\": true in \"zookeeper\" uses the certificates of the "
                             "top-level \"tls\", which is missing; give an object with \"cert\" "
                             "and \"key\"");
    }
    return !ret_tls->on || config->peers_count <= 1 || config->peer_tls.on ||
           config_refuse(source, "zookeeper", "tls",
                         "\"tls\" in \"zookeeper\" needs \"peer_tls\": followers forward these "
                         "clients, and never forward a client with TLS without it");
}

bool config_read_zookeeper(const struct source *source, const json_t *value, struct config *config)
{
    if (value == NULL || json_is_false(value)) {
        return true;
    }
    if (!LOCKD_ZOOKEEPER) {
        return config_refuse(source, NULL, "zookeeper", NOT_BUILT "; remove \"zookeeper\"");
    }
    if (!config_read_members(source, "zookeeper", value, members,
                             sizeof members / sizeof members[0], &config->zookeeper)) {
        return false;
    }
    if (config->zookeeper.listen[0] == '\0') {
        return config_refuse(source, NULL, "zookeeper",
                             "\"zookeeper\" must have \"listen\", where ZooKeeper's clients "
                             "connect: \"host:port\"");
    }
    if (config->listeners_count == CONFIG_LISTENERS_MAX) {
        return config_refuse(source, NULL, "zookeeper",
                             "\"zookeeper\" takes one of the %d ports for clients; remove one of "
                             "\"listeners\"",
                             CONFIG_LISTENERS_MAX);
    }
    return read_certificates(source, json_object_get(value, "tls"), config,
                             &add_listener(config)->tls);
}

bool config_dev_zookeeper(const char *listen, struct config *config,
                          char ret_error[CONFIG_ERROR_MAX])
{
    char host[ADDRESS_MAX];
    uint16_t port = 0;
    if (!LOCKD_ZOOKEEPER || !address_split(listen, host, &port)) {
        snprintf(ret_error, CONFIG_ERROR_MAX, "--zookeeper %.200s: %s", listen,
                 LOCKD_ZOOKEEPER ? "\"host:port\" is expected" : NOT_BUILT);
        return false;
    }
    snprintf(config->zookeeper.listen, sizeof config->zookeeper.listen, "%s", listen);
    add_listener(config);
    return true;
}
