/* SPDX-License-Identifier: Apache-2.0
 *
 * watches.c -- the parameters of watch.add and watch.remove.
 */
#include "libclient/shared/wire/requests/params.h"

#include <inttypes.h>
#include <stdlib.h>

/* ------------------------------------------------------------------ a watch */

static void print_kinds(struct wire_buffer *b, const struct wire_field *field, const void *record)
{
    const uint64_t watched = wire_load(record, field->member);
    assert(watched != 0);
    WIRE_PUT(b, "[");
#define PRINT_KIND(id, bit, word)                                                              \
    if ((watched & (bit)) != 0) {                                                              \
        wire_put_comma(b);                                                                     \
        WIRE_PUT(b, "\"" word "\"");                                                           \
    }
    WIRE_WATCHED_MAP(PRINT_KIND)
#undef PRINT_KIND
    WIRE_PUT(b, "]");
}

/* Returns the bit of enum wire_watched that `value` names; 0: it names none. */
static uint32_t kind_of(const struct wire_value *value)
{
#define MATCH_KIND(id, bit, word)                                                              \
    if (wire_is(value, WIRE_TYPE_STRING) && WIRE_TEXT_IS(value->text, word)) {                 \
        return bit;                                                                            \
    }
    WIRE_WATCHED_MAP(MATCH_KIND)
#undef MATCH_KIND
    return 0;
}

/* For lists of all kinds.  Each word has a separator before it. */
#define KIND_IN_TEXT(id, bit, word) ", " word
#define KIND_IN_SCHEMA(id, bit, word) "{\"const\":\"" word "\"},"

static bool take_kinds(struct wire_parse *p, const struct wire_field *field,
                       const struct wire_value *value, void *record)
{
    struct wire_watch *w = record;
    const struct wire_value *element = wire_first(value);
    for (uint32_t left = wire_count(value); left > 0; left--, element = wire_next(element)) {
        const uint32_t bit = kind_of(element);
        if (bit == 0 || (w->watched & bit) != 0) {
            return wire_refuse(p, "\"%s\" must name each at most once: %s", field->name,
                               &WIRE_WATCHED_MAP(KIND_IN_TEXT)[strlen(", ")]);
        }
        w->watched |= bit;
    }
    return w->watched != 0 || wire_refuse_value(p, field);
}

/* The schema `false` matches nothing; it only follows the last comma. */
static const struct wire_codec kinds_codec = {
    .print = print_kinds,
    .schema = "{\"type\":\"array\",\"minItems\":1,\"uniqueItems\":true,"
              "\"items\":{\"anyOf\":[" WIRE_WATCHED_MAP(KIND_IN_SCHEMA) "false]}}",
};

static bool omits_kinds(const void *record)
{
    return ((const struct wire_watch *)record)->watched != WIRE_WATCHED_ALL;
}

static bool check_watch(struct wire_parse *p, const struct wire_value *object, void *record)
{
    const struct wire_watch *w = record;
    (void)object;
    return w->if_instance == LEASE_ANY || w->scope == WIRE_SCOPE_NODE ||
           wire_refuse(p, "\"if_instance\" of a watch requires the scope \"node\"");
}

#define SCOPE_WORD(id, word) [id] = (word),
static const struct wire_words scopes = {WIRE_WORDS(WIRE_SCOPE_MAP(SCOPE_WORD))};

#define WIRE_RECORD struct wire_watch
static const struct wire_table wire_watch_table = {.noun = "a watch", .check = check_watch,
    WIRE_ROWS(
    WIRE_FIELD(NUMBER, watch, "watch", REQUIRED,
               "The watch's number on this connection; it replaces a watch of the same number.",
               .min = 1),
    WIRE_FIELD(TEXT, name, "name", REQUIRED, "The name of a node, which may be missing."),
    WIRE_FIELD(ENUM, scope, "scope", OPTIONAL, "The nodes to watch; by default only the named one.",
               .words = &scopes, .unset = WIRE_SCOPE_NODE),
    WIRE_FIELD(CUSTOM, watched, "kinds", LENIENT, "The kinds of changes to report; by default all.",
               .unset = WIRE_WATCHED_ALL, .print_when = omits_kinds, .codec = &kinds_codec,
               .take = take_kinds, .expected = "a list of at least one word",
               .hint = "; leave it out for all"),
    PARAM_OR_ANY(from, "from", "Report the changes after this revision; by default from now on."),
    WIRE_FIELD(CUSTOM, cursor, "cursor", OPTIONAL,
               "Requests cursors.  Unless it is empty, the watch resumes here and ignores from.",
               .codec = &wire_watch_cursor_codec, WIRE_FLAG(has_cursor),
               .expected = "a cursor that a watch has received, or \"\" for a new watch"),
    PARAM_OR_ANY(if_instance, "if_instance", "With the scope node: report only this instance.",
                 .min = 1),
    WIRE_FIELD(BOOL, content, "content", OPTIONAL, "Events include the content written."),
    WIRE_FIELD(BOOL, old, "old_content", OPTIONAL, "Events include the previous content."),
    WIRE_FIELD(BOOL, each, "each", OPTIONAL, "Never combine several changes in one event."))};
#undef WIRE_RECORD

/* --------------------------------------------------------- lists of watches */

struct watch_number {
    uint64_t watch;
};

#define WIRE_RECORD struct watch_number
static const struct wire_table watch_number_table = {.bare = true, .pointer_free = true, WIRE_ROWS(
    WIRE_FIELD(NUMBER, watch, "watches", REQUIRED, "The number of a watch.", .min = 1,
               .expected = "a list of integers from 1 to 2^53 - 1"))};
#undef WIRE_RECORD

static int compare_numbers(const void *a, const void *b)
{
    const uint64_t x = *(const uint64_t *)a;
    const uint64_t y = *(const uint64_t *)b;
    return x < y ? -1 : x > y;
}

/* Parses either list of watches, and refuses a number that occurs twice. */
static bool take_watches(struct wire_parse *p, const struct wire_field *field,
                         const struct wire_value *value, void *record)
{
    if (!wire_take_list(p, field, value, record, wire_take_element)) {
        return false;
    }
    const struct wire_request *r = record;
    const uint32_t count = wire_count(value);
    uint64_t numbers[WIRE_WATCHES_MAX] = {0};
    for (uint32_t i = 0; i < count; i++) {
        numbers[i] = r->method == OP_WATCH_ADD ? r->watches[i].watch : r->removed_watches[i];
    }
    qsort(numbers, count, sizeof numbers[0], compare_numbers);
    for (uint32_t i = 1; i < count; i++) {
        if (numbers[i] == numbers[i - 1]) {
            return wire_refuse(p, "\"watches\" names watch %" PRIu64 " twice", numbers[i]);
        }
    }
    return true;
}

#define WIRE_RECORD struct wire_request

WIRE_PARAMS(OP_WATCH_ADD, "Sets watches on this connection: all of them or none.",
    /* check= */ NULL,
    WIRE_LIST(wire_watch, watches, "watches", REQUIRED, "The watches to set.", .min = 1,
              .max = WIRE_WATCHES_MAX, .take = take_watches));

WIRE_PARAMS(OP_WATCH_REMOVE, "Removes watches from this connection.", /* check= */ NULL,
    WIRE_FIELD(LIST, removed_watches, "watches", REQUIRED, "The numbers of the watches.",
               .table = &watch_number_table, .count = WIRE_AT(unwatch_count), .min = 1,
               .max = WIRE_WATCHES_MAX, .take = take_watches));
