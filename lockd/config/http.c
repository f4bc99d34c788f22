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
    const char *text = config_text(value, 1, LEASE_PRINCIPAL_MAX);
    if (text == NULL || !config_is_principal(text)) {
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

static const struct member members[] = {
    {"listen", read_listen, "where browsers and monitoring connect: \"host:port\""},
    {"principal", read_principal,
     "the principal that the pages are made for: 1 to 64 printable characters without blanks "
     "and #, neither \"*\" nor \"root\""},
    {"hosts", read_hosts,
     "a list of up to 16 names of this machine, without ports: [\"lockd1.example.com\", ...]"},
};

bool config_read_http(const struct source *source, const json_t *value,
                      struct config_http *ret_http)
{
    *ret_http = (struct config_http){.principal = PRINCIPAL_DEFAULT};
    if (value == NULL || json_is_false(value)) {
        return true;
    }
    if (json_is_string(value)) {
        return read_listen(value, ret_http) ||
               config_refuse(source, NULL, "http", "\"http\" must be %s",
                             config_field("http")->expected);
    }
    return config_read_members(source, "http", value, members,
                               sizeof members / sizeof members[0], ret_http) &&
           (ret_http->listen[0] != '\0' ||
            config_refuse(source, NULL, "http",
                          "\"http\" must have \"listen\", where browsers and monitoring "
                          "connect: \"host:port\""));
}
