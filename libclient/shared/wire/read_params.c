/* SPDX-License-Identifier: Apache-2.0
 *
 * read_params.c -- parameters of reads: the level, its bounds, and use of the cache.
 */
#include "libclient/shared/wire/params.h"

bool wire_take_level(struct wire_parse *p, const char *name, const struct wire_value *value)
{
    struct wire_text word;
    return (wire_json_text(value, &word) && wire_level_of(word, &p->request.level)) ||
           wire_refuse(
               p, WIRE_INVALID_PARAMS,
               "\"%s\" must be \"linearizable\", \"lease\", \"sequential\" or \"stale\"", name);
}

bool wire_take_min_revision(struct wire_parse *p, const char *name,
                            const struct wire_value *value)
{
    return wire_param_number(p, name, value, &p->request.min_revision);
}

bool wire_take_read_wait_ms(struct wire_parse *p, const char *name,
                            const struct wire_value *value)
{
    return wire_param_range(p, name, value, 0, WIRE_READ_WAIT_MS_MAX, &p->request.read_wait_ms);
}

bool wire_take_max_age_ms(struct wire_parse *p, const char *name,
                          const struct wire_value *value)
{
    uint64_t *max_age_ms = &p->request.max_age_ms;
    return (wire_json_number(value, max_age_ms) && *max_age_ms > 0 &&
            *max_age_ms <= WIRE_AGE_MS_MAX) ||
           wire_refuse(
               p, WIRE_INVALID_PARAMS,
               "\"%s\" must be an integer from 1 to %u; leave it out if any age will do", name,
               WIRE_AGE_MS_MAX);
}

bool wire_take_cache(struct wire_parse *p, const char *name, const struct wire_value *value)
{
    return wire_param_bool(p, name, value, &p->request.cache);
}

/* ------------------------------------------------------ checks across parameters */

/* Refuses a bound that the level would ignore, because the client relies on it. */
static bool check_bounds(struct wire_parse *p, const struct wire_value *params)
{
    static const struct {
        const char *name;
        bool stale; /* Also allowed with "stale". */
    } bounds[] = {{"min_revision", false}, {"wait_ms", false}, {"max_age_ms", true}};
    const enum wire_level level = p->request.level;
    for (size_t i = 0; i < sizeof bounds / sizeof bounds[0]; i++) {
        if (wire_member(params, bounds[i].name) != NULL && level != WIRE_SEQUENTIAL &&
            !(bounds[i].stale && level == WIRE_STALE)) {
            return wire_refuse(p, WIRE_INVALID_PARAMS,
                               "\"%s\" goes only with the level \"sequential\"%s",
                               bounds[i].name, bounds[i].stale ? " or \"stale\"" : "");
        }
    }
    return true;
}

bool wire_check_read(struct wire_parse *p, const struct wire_value *params)
{
    const struct wire_request *r = &p->request;
    if (r->cache && !r->has_session) {
        return wire_refuse(
            p, WIRE_INVALID_PARAMS,
            "\"cache\" goes only with \"session\": the answer goes to its cache");
    }
    if (r->cache && r->level != WIRE_LINEARIZABLE) {
        return wire_refuse(p, WIRE_INVALID_PARAMS,
                           "\"cache\" goes only with the level \"linearizable\"");
    }
    if (r->has_session && !r->cache) {
        return wire_refuse(p, WIRE_INVALID_PARAMS,
                           "\"session\" goes with a read only if \"cache\" is true");
    }
    /* Most reads have only a name: nothing to check. */
    return params == NULL || params->count <= 1 || check_bounds(p, params);
}
