/* SPDX-License-Identifier: Apache-2.0
 *
 * other_cells.c -- the field `other_cells`: what a master needs as a client of the other
 * cells of its group, if the certificates of its own port don't suffice.
 */
#include "lockd/config/internal.h"

#include <string.h>

static const char field[] = "other_cells";

static bool read_tls(const json_t *value, void *into)
{
    struct config_other_cells *cells = into;
    cells->has_tls = true;
    cells->tls.on = json_is_object(value);
    return cells->tls.on || json_is_false(value);
}

static bool read_credential(const json_t *value, void *into)
{
    struct config_other_cells *cells = into;
    const char *path = config_text(value, 1, CONFIG_PATH_MAX - 1);
    if (path != NULL) {
        memcpy(cells->credential, path, strlen(path) + 1);
    }
    return path != NULL;
}

static bool read_tls_name(const json_t *value, void *into)
{
    struct config_other_cells *cells = into;
    const char *name = config_text(value, 1, ADDRESS_MAX - 1);
    if (name != NULL) {
        memcpy(cells->tls_name, name, strlen(name) + 1);
    }
    return name != NULL;
}

static const struct member members[] = {
    {"tls", read_tls,
     "false, or the paths of PEM files: {\"ca\": ..., \"cert\": ..., \"key\": ..., "
     "\"crl\": ...}"},
    {"tls_name", read_tls_name, "a host name that the certificates of all replicas have"},
    {"credential", read_credential, "the path of a credential's file, of up to 1023 bytes"},
};

static bool check_tls(const struct source *source, const struct config_tls *tls)
{
    if (tls->ca[0] == '\0') {
        return config_refuse(source, field, "tls",
                             "\"tls\" in \"%s\" must have \"ca\", to check the certificates of "
                             "the other cells",
                             field);
    }
    if ((tls->cert[0] == '\0') != (tls->key[0] == '\0')) {
        return config_refuse(
            source, field, "tls",
            "\"tls\" in \"%s\" must have both \"cert\" and \"key\", or neither", field);
    }
    return true;
}

static bool can_use_tls(const struct config *config)
{
    if (config->other_cells.has_tls) {
        return config->other_cells.tls.on;
    }
    for (uint32_t i = 0; i < config->listeners_count; i++) {
        if (config->listeners[i].tls.ca[0] != '\0') {
            return true;
        }
    }
    return false;
}

bool config_read_other_cells(const struct source *source, const json_t *value,
                             struct config *config)
{
    struct config_other_cells *cells = &config->other_cells;
    if (value == NULL) {
        return true;
    }
    if (!config_read_members(source, field, value, members, sizeof members / sizeof members[0],
                             cells)) {
        return false;
    }
    if (cells->tls.on &&
        (!config_read_tls_paths(source, field, json_object_get(value, "tls"), &cells->tls) ||
         !check_tls(source, &cells->tls))) {
        return false;
    }
    const char *needs_tls = cells->credential[0] != '\0' ? "credential"
                            : cells->tls_name[0] != '\0' ? "tls_name"
                                                         : NULL;
    if (needs_tls != NULL && !can_use_tls(config)) {
        return config_refuse(source, field, needs_tls,
                             "\"%s\" is only used with TLS, so \"%s\" must have \"tls\" with "
                             "\"ca\"",
                             needs_tls, field);
    }
    return true;
}
