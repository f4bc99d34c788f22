/* SPDX-License-Identifier: Apache-2.0
 *
 * identities.c -- the field `identities`: which principals certificates stand for.
 */
#include "lockd/config/internal.h"

#include <string.h>

bool config_is_principal(const char *text)
{
    return lease_principal_valid(bytes_of(text, strlen(text)));
}

/* Is it a name of printable ASCII, with at most one '*', at its beginning or end? */
static bool is_pattern(const char *text)
{
    const char *star = strchr(text, '*');
    for (const char *c = text; *c != '\0'; c++) {
        if (*c < ' ' || *c > '~') {
            return false;
        }
    }
    return text[0] != '\0' && strlen(text) < CONFIG_IDENTITY_MAX &&
           (star == NULL || ((star == text || star[1] == '\0') && strchr(star + 1, '*') == NULL));
}

bool config_read_identities(const struct source *source, const json_t *map,
                            struct config *config)
{
    const char *name = NULL;
    json_t *value = NULL;
    if (json_object_size(map) > CONFIG_IDENTITIES_MAX) {
        return config_refuse(source, NULL, "identities",
                             "\"identities\" has more than %d members; a \"*\" at the beginning or "
                             "end of a name stands for many",
                             CONFIG_IDENTITIES_MAX);
    }
    json_object_foreach((json_t *)map, name, value)
    {
        struct config_identity *identity = &config->identities[config->identities_count++];
        const char *principal = json_string_value(value);
        if (!is_pattern(name)) {
            return config_refuse(source, "identities", name,
                                 "a name in \"identities\" must be 1 to %d printable characters, "
                                 "with at most one \"*\", at the beginning or end",
                                 CONFIG_IDENTITY_MAX - 1);
        }
        if (principal == NULL || (principal[0] != '\0' && !config_is_principal(principal))) {
            return config_refuse(source, "identities", name,
                                 "the value in \"identities\" must be %s",
                                 config_field("principal")->expected);
        }
        memcpy(identity->name, name, strlen(name) + 1);
        memcpy(identity->principal, principal, strlen(principal) + 1);
    }
    return true;
}
