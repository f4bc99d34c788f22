/* SPDX-License-Identifier: Apache-2.0
 *
 * values.c -- parses numbers, sizes and durations, and stores the arguments of options.
 */
#include "tools/lockctl/cli/options.h"

#include <assert.h>
#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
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

/* ------------------------------------------------------- the arguments of options */

static bool is_in_range(const struct option_row *row, uint64_t value)
{
    return value >= row->min && (row->max == 0 || value <= row->max);
}

bool take_number(const struct option_input *in, uint64_t *ret_number)
{
    const struct option_row *row = in->row;
    if (parse_number(in->argument, ret_number) && is_in_range(row, *ret_number)) {
        return true;
    }
    if (row->expects != NULL) {
        usage_error(in->ctl, "%s takes %s", in->name, row->expects);
    } else if (row->max > 0) {
        usage_error(in->ctl, "%s takes a number from %" PRIu64 " to %" PRIu64, in->name, row->min,
                    row->max);
    } else if (row->min > 0) {
        usage_error(in->ctl, "%s takes a number of at least %" PRIu64, in->name, row->min);
    } else {
        usage_error(in->ctl, "%s takes a number", in->name);
    }
    return false;
}

bool take_duration(const struct option_input *in, uint64_t *ret_ms)
{
    const struct option_row *row = in->row;
    if (parse_duration(in->argument, ret_ms) && is_in_range(row, *ret_ms)) {
        return true;
    }
    if (row->expects != NULL) {
        usage_error(in->ctl, "%s takes %s", in->name, row->expects);
    } else {
        usage_error(in->ctl, "%s takes a duration from %" PRIu64 "ms to 24d, such as 500ms or 10s",
                    in->name, row->min);
    }
    return false;
}

bool store_flag(const struct option_input *in)
{
    *(bool *)in->target = true;
    return true;
}

bool store_text(const struct option_input *in)
{
    *(const char **)in->target = in->argument;
    return true;
}

/* The member may be an int, a uint32_t or a uint64_t.  The row's range must fit into it. */
static bool store_integer(const struct option_input *in, uint64_t value)
{
    if (in->row->size == sizeof(uint64_t)) {
        *(uint64_t *)in->target = value;
    } else {
        assert(value <= INT_MAX);
        *(uint32_t *)in->target = (uint32_t)value;
    }
    return true;
}

bool store_number(const struct option_input *in)
{
    uint64_t number = 0;
    return take_number(in, &number) && store_integer(in, number);
}

bool store_duration(const struct option_input *in)
{
    uint64_t ms = 0;
    return take_duration(in, &ms) && store_integer(in, ms);
}
