/* SPDX-License-Identifier: Apache-2.0
 *
 * limits.c -- how many requests and bytes a second each principal may use.
 */
#include "lockd/config/internal.h"

#include <inttypes.h>
#include <string.h>

#define REQUESTS_MAX UINT64_C(10000000)
#define BYTES_MIN UINT64_C(1000)
#define BYTES_MAX UINT64_C(100000000000)

static bool read_rate(const struct source *source, const char *principal, const char *name,
                      const json_t *value, struct config_limit *limit)
{
    const bool is_bytes = strcmp(name, "bytes") == 0;
    if (!is_bytes && strcmp(name, "requests") != 0) {
        return config_refuse(source, "limits", principal,
                             "\"%s\" of \"%s\" in \"limits\" is not a limit; the limits are "
                             "\"requests\" and \"bytes\"",
                             name, principal);
    }
    const uint64_t low = is_bytes ? BYTES_MIN : 1;
    const uint64_t high = is_bytes ? BYTES_MAX : REQUESTS_MAX;
    const json_int_t number = json_integer_value(value);
    if (!json_is_integer(value) || number < (json_int_t)low || number > (json_int_t)high) {
        return config_refuse(source, "limits", principal,
                             "\"%s\" of \"%s\" in \"limits\" must be a whole number from "
                             "%" PRIu64 " to %" PRIu64 "; leave it out for no limit",
                             name, principal, low, high);
    }
    *(is_bytes ? &limit->bytes : &limit->requests) = (uint64_t)number;
    return true;
}

static bool read_limit(const struct source *source, const char *principal, const json_t *object,
                       struct config_limit *limit)
{
    if (strcmp(principal, LEASE_ROOT) == 0) {
        return config_refuse(source, "limits", principal,
                             "\"root\" can't be in \"limits\": the principal of the local "
                             "socket has none");
    }
    if (strcmp(principal, "*") != 0 && !config_is_principal(principal)) {
        return config_refuse(source, "limits", principal,
                             "\"%.100s\" in \"limits\" must be the name of a principal, or "
                             "\"*\" for all that aren't named",
                             principal);
    }
    if (!json_is_object(object)) {
        return config_refuse(source, "limits", principal,
                             "\"%s\" in \"limits\" must be an object: "
                             "{\"requests\": ..., \"bytes\": ...}, or {} for no limits",
                             principal);
    }
    memcpy(limit->principal, principal, strlen(principal) + 1);
    const char *name = NULL;
    json_t *value = NULL;
    json_object_foreach((json_t *)object, name, value)
    {
        if (!read_rate(source, principal, name, value, limit)) {
            return false;
        }
    }
    return true;
}

bool config_read_limits(const struct source *source, const json_t *object,
                        struct config *config)
{
    if (json_object_size(object) > CONFIG_LIMITS_MAX) {
        return config_refuse(source, NULL, "limits", "\"limits\" must be %s",
                             config_field("limits")->expected);
    }
    const char *principal = NULL;
    json_t *value = NULL;
    json_object_foreach((json_t *)object, principal, value)
    {
        if (!read_limit(source, principal, value, &config->limits[config->limits_count])) {
            return false;
        }
        config->limits_count++;
    }
    return true;
}
