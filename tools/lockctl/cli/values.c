/* SPDX-License-Identifier: Apache-2.0
 *
 * values.c -- numbers and durations as arguments of options.
 */
#include "tools/lockctl/lockctl.h"

#include <ctype.h>
#include <errno.h>
#include <getopt.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

enum { DURATION_MS_MAX = INT_MAX };          /* liblockd takes timeouts as int. */
#define NUMBER_MAX ((UINT64_C(1) << 53) - 1) /* All numbers of a cell are below 2^53. */

bool parse_number(const char *text, uint64_t *ret_number)
{
    if (text[0] < '0' || text[0] > '9') {
        return false;
    }
    char *end;
    errno = 0;
    const unsigned long long number = strtoull(text, &end, 10);
    if (errno != 0 || *end != 0 || number > NUMBER_MAX) {
        return false;
    }
    *ret_number = number;
    return true;
}

bool take_number(const struct lockctl *ctl, const char *option, uint64_t min,
                 uint64_t *ret_number)
{
    const bool ok = parse_number(optarg, ret_number) && *ret_number >= min;
    if (!ok) {
        usage_error(ctl, "%s takes a number%s", option, min > 0 ? " from 1" : "");
    }
    return ok;
}

bool parse_size(const char *text, uint64_t *ret_size)
{
    static const char units[] = "kmgt";
    char *end = NULL;
    errno = 0;
    const uint64_t number = isdigit((unsigned char)*text) ? strtoull(text, &end, 10) : 0;
    if (end == NULL || errno != 0) {
        return false;
    }
    end += *end == ' ';
    const char *unit = *end == '\0' ? NULL : strchr(units, tolower((unsigned char)*end));
    const unsigned shift = unit == NULL ? 0 : 10 * (unsigned)(unit - units + 1);
    end += unit != NULL;
    *ret_size = number << shift;
    return number <= NUMBER_MAX >> shift && (*end == '\0' || strcasecmp(end, "b") == 0 ||
                                             (unit != NULL && strcasecmp(end, "ib") == 0));
}

static bool parse_ms(const char *text, double max_ms, uint64_t *ret_ms)
{
    static const struct {
        const char *unit;
        double ms;
    } units[] = {{"ms", 1},    {"", 1000},     {"s", 1000},
                 {"m", 60000}, {"h", 3600000}, {"d", 24 * 3600000}};
    const size_t digits = strspn(text, "0123456789.");
    if (digits == 0 || digits > 15) {
        return false;
    }
    char *end;
    const double number = strtod(text, &end);
    for (size_t i = 0; end == text + digits && i < sizeof units / sizeof units[0]; i++) {
        const double ms = number * units[i].ms;
        if (strcmp(end, units[i].unit) == 0 && ms <= max_ms) {
            *ret_ms = (uint64_t)(ms + 0.001); /* 1.001 * 1000 is just below 1001. */
            return true;
        }
    }
    return false;
}

bool parse_duration(const char *text, uint64_t *ret_ms)
{
    return parse_ms(text, DURATION_MS_MAX, ret_ms);
}

bool parse_long_duration(const char *text, uint64_t *ret_ms)
{
    return parse_ms(text, 3650.0 * 24 * 3600000, ret_ms);
}

bool take_duration(const struct lockctl *ctl, const char *option, const char *text,
                   uint64_t min_ms, uint64_t *ret_ms)
{
    const bool ok = parse_duration(text, ret_ms) && *ret_ms >= min_ms;
    if (!ok && min_ms > 0) {
        usage_error(
            ctl, "%s takes a duration of at least %llums and at most 24d, such as 500ms or 10s",
            option, (unsigned long long)min_ms);
    } else if (!ok) {
        usage_error(ctl, "%s takes a duration such as 500ms or 10s, of at most 24d", option);
    }
    return ok;
}
