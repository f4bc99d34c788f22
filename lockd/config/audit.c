/* SPDX-License-Identifier: Apache-2.0
 *
 * audit.c -- the field `audit`: where requests are logged, and which.
 */
#include "lockd/config/internal.h"

#include <string.h>

enum { MAX_MIB_DEFAULT = 100, MAX_MIB_MAX = 1 << 20 };

static bool read_file(const json_t *value, void *into)
{
    struct config_audit *audit = into;
    const char *path = config_text(value, 1, CONFIG_PATH_MAX - 1);
    if (path != NULL) {
        memcpy(audit->file, path, strlen(path) + 1);
    }
    return path != NULL;
}

static bool read_reads(const json_t *value, void *into)
{
    struct config_audit *audit = into;
    audit->reads = json_is_true(value);
    return json_is_boolean(value);
}

static bool read_max(const json_t *value, void *into)
{
    struct config_audit *audit = into;
    const json_int_t number = json_integer_value(value); /* 0 if it isn't an integer. */
    if (number < 1 || number > MAX_MIB_MAX) {
        return false;
    }
    audit->max_mib = (uint32_t)number;
    return true;
}

static const struct member members[] = {
    {"file", read_file, "the path of the log, of up to 1023 bytes"},
    {"reads", read_reads, "true or false"},
    {"max_mib", read_max, "a whole number from 1 to 1048576"},
};

bool config_read_audit(const struct source *source, const json_t *value,
                       struct config_audit *ret_audit)
{
    *ret_audit = (struct config_audit){.max_mib = MAX_MIB_DEFAULT};
    if (value == NULL || json_is_false(value)) {
        return true;
    }
    if (!config_read_members(source, "audit", value, members,
                             sizeof members / sizeof members[0], ret_audit)) {
        return false;
    }
    return ret_audit->file[0] != '\0' ||
           config_refuse(source, NULL, "audit",
                         "\"audit\" must have \"file\", the path of the log");
}
