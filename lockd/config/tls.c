/* SPDX-License-Identifier: Apache-2.0
 *
 * tls.c -- the fields `tls` and `peer_tls`: paths of certificates.
 *
 * Combinations that would protect nothing are refused: the operator would think that the
 * cell is protected.
 */
#include "lockd/config/internal.h"

#include <string.h>

static char *path_of(struct config_tls *tls, const char *name)
{
    return strcmp(name, "cert") == 0  ? tls->cert
           : strcmp(name, "key") == 0 ? tls->key
           : strcmp(name, "ca") == 0  ? tls->ca
           : strcmp(name, "crl") == 0 ? tls->crl
                                      : NULL;
}

static bool check(const struct source *source, const char *field, const struct config_tls *tls,
                  bool for_peers)
{
    if (tls->cert[0] == '\0' || tls->key[0] == '\0') {
        return config_refuse(source, source->parent, field,
                             "\"%s\" must have \"cert\" and \"key\", the paths of this "
                             "replica's certificate and of its key",
                             field);
    }
    if (tls->ca[0] == '\0' && for_peers) {
        return config_refuse(source, source->parent, field,
                             "\"%s\" must have \"ca\": without it, anyone could connect as a "
                             "replica",
                             field);
    }
    if (tls->ca[0] == '\0' && tls->crl[0] != '\0') {
        return config_refuse(source, source->parent, field,
                             "\"crl\" in \"%s\" has no effect without \"ca\": then clients need "
                             "no certificate that could be revoked",
                             field);
    }
    if (tls->ca[0] == '\0' && tls->client_cert_optional) {
        return config_refuse(source, source->parent, field,
                             "\"client_cert\" in \"%s\" has no effect without \"ca\": then no "
                             "client is asked for a certificate",
                             field);
    }
    return true;
}

static bool read_client_cert(const struct source *source, const json_t *value,
                             struct config_tls *tls)
{
    const char *text = json_is_string(value) ? json_string_value(value) : "";
    tls->client_cert_optional = strcmp(text, "optional") == 0;
    return tls->client_cert_optional || strcmp(text, "required") == 0 ||
           config_refuse(source, source->parent, "tls",
                         "\"client_cert\" in \"tls\" must be \"required\" or \"optional\"");
}

bool config_read_tls_paths(const struct source *source, const char *field, const json_t *value,
                           struct config_tls *tls)
{
    const char *name = NULL;
    json_t *path = NULL;
    const bool for_clients = strcmp(field, "tls") == 0;
    json_object_foreach((json_t *)value, name, path)
    {
        if (for_clients && strcmp(name, "client_cert") == 0) {
            if (!read_client_cert(source, path, tls)) {
                return false;
            }
            continue;
        }
        char *into = path_of(tls, name);
        const char *text = config_text(path, 1, CONFIG_PATH_MAX - 1);
        if (into == NULL) {
            return config_refuse(source, source->parent, field,
                                 "\"%s\" in \"%s\" is not a known field; the fields are \"cert\", "
                                 "\"key\", %s\"ca\" and \"crl\"",
                                 name, field, for_clients ? "\"client_cert\", " : "");
        }
        if (text == NULL) {
            return config_refuse(source, source->parent, field,
                                 "\"%s\" in \"%s\" must be the path of a PEM file, of up to "
                                 "%d bytes",
                                 name, field, CONFIG_PATH_MAX - 1);
        }
        memcpy(into, text, strlen(text) + 1);
    }
    return true;
}

bool config_read_tls(const struct source *source, const char *field, const json_t *value,
                     bool for_peers, struct config_tls *ret_tls)
{
    *ret_tls = (struct config_tls){.on = json_is_object(value)};
    if (value == NULL || json_is_false(value)) {
        return true;
    }
    if (!json_is_object(value)) {
        return config_refuse(source, source->parent, field, "\"%s\" must be %s", field,
                             config_field(for_peers ? "peer_tls" : "tls")->expected);
    }
    return config_read_tls_paths(source, field, value, ret_tls) &&
           check(source, field, ret_tls, for_peers);
}
