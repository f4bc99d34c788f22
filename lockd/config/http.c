/* SPDX-License-Identifier: Apache-2.0
 *
 * http.c -- the field `http`: the port for browsers and monitoring.
 */
#include "lockd/config/internal.h"

#include <string.h>

#define PRINCIPAL_DEFAULT "http"

static bool read_listen(const json_t *value, void *into)
{
    struct config_http *http = into;
    const char *text = config_text(value, 1, ADDRESS_MAX - 1);
    char host[ADDRESS_MAX];
    uint16_t port = 0;
    if (text == NULL || !address_split(text, host, &port)) {
        return false;
    }
    memcpy(http->listen, text, strlen(text) + 1);
    return true;
}

static bool read_principal(const json_t *value, void *into)
{
    struct config_http *http = into;
    const char *text = config_text(value, 0, LEASE_PRINCIPAL_MAX);
    if (text == NULL || (text[0] != '\0' && !config_is_principal(text))) {
        return false;
    }
    memcpy(http->principal, text, strlen(text) + 1);
    return true;
}

/* Names only: addresses are always accepted. */
static bool read_hosts(const json_t *value, void *into)
{
    struct config_http *http = into;
    size_t at = 0;
    json_t *host = NULL;
    if (!json_is_array(value) || json_array_size(value) > CONFIG_HOSTS_MAX) {
        return false;
    }
    http->hosts_count = 0;
    json_array_foreach((json_t *)value, at, host)
    {
        const char *text = config_text(host, 1, ADDRESS_MAX - 1);
        if (text == NULL || strpbrk(text, ":/ \t\r\n") != NULL) {
            return false;
        }
        memcpy(http->hosts[http->hosts_count++], text, strlen(text) + 1);
    }
    return true;
}

/* The members of an object are read later, with messages of their own. */
static bool read_tls(const json_t *value, void *into)
{
    (void)into;
    return json_is_boolean(value) || json_is_object(value);
}

static bool read_browse(const json_t *value, void *into)
{
    static const char *const words[] = {[CONFIG_BROWSE_NOBODY] = "nobody",
                                        [CONFIG_BROWSE_IDENTIFIED] = "identified",
                                        [CONFIG_BROWSE_ANYONE] = "anyone"};
    struct config_http *http = into;
    for (size_t i = 0; json_is_string(value) && i < sizeof words / sizeof words[0]; i++) {
        if (strcmp(json_string_value(value), words[i]) == 0) {
            http->browse = (enum config_browse)i;
            return true;
        }
    }
    return false;
}

static const struct member members[] = {
    {"listen", read_listen, "where browsers and monitoring connect: \"host:port\""},
    {"principal", read_principal,
     "the principal of visitors without an identity: up to 64 printable characters without "
     "blanks and #, neither \"*\" nor \"root\""},
    {"hosts", read_hosts,
     "a list of up to 16 names of this machine, without ports: [\"lockd1.example.com\", ...]"},
    {"tls", read_tls,
     "false, true for the certificates of the top-level \"tls\", or an object like that one"},
    {"browse", read_browse,
     "which visitors may see files, history, all locks and sessions: \"nobody\", \"identified\" "
     "or \"anyone\""},
};

static bool read_certificates(const struct source *source, const json_t *value,
                              struct config *config)
{
    if (!json_is_true(value)) {
        struct source within = *source;
        within.parent = "http";
        return config_read_tls(&within, "tls", value, /* for_peers= */ false, &config->http.tls);
    }
    config->http.tls = config->listeners[0].tls;
    return config->http.tls.on ||
           config_refuse(source, "http", "tls",
                         "\"tls\": true in \"http\" uses the certificates of the top-level "
                         "\"tls\", which is missing; give an object with \"cert\" and \"key\"");
}

/* Refuses settings with which no visitor could see what they are meant to show. */
static bool check(const struct source *source, const struct config_http *http)
{
    const bool anonymous = http->principal[0] != '\0';
    if (http->listen[0] == '\0') {
        return config_refuse(source, NULL, "http",
                             "\"http\" must have \"listen\", where browsers and monitoring "
                             "connect: \"host:port\"");
    }
    if (!http->tls.on && (http->browse == CONFIG_BROWSE_IDENTIFIED || !anonymous)) {
        const char *field = anonymous ? "browse" : "principal";
        return config_refuse(source, "http", field,
                             "\"%s\" in \"http\" demands that visitors identify themselves, which "
                             "they can do only over TLS; add \"tls\" to \"http\"",
                             field);
    }
    if (http->browse == CONFIG_BROWSE_ANYONE && !anonymous) {
        return config_refuse(source, "http", "browse",
                             "\"browse\": \"anyone\" needs a \"principal\" for visitors without an "
                             "identity; name one, or use \"identified\"");
    }
    return true;
}

bool config_read_http(const struct source *source, const json_t *value, struct config *config)
{
    struct config_http *http = &config->http;
    *http = (struct config_http){.principal = PRINCIPAL_DEFAULT};
    if (value == NULL || json_is_false(value)) {
        return true;
    }
    if (json_is_string(value)) {
        return read_listen(value, http) ||
               config_refuse(source, NULL, "http", "\"http\" must be %s",
                             config_field("http")->expected);
    }
    return config_read_members(source, "http", value, members, sizeof members / sizeof members[0],
                               http) &&
           read_certificates(source, json_object_get(value, "tls"), config) && check(source, http);
}
