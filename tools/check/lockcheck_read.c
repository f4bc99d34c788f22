/* SPDX-License-Identifier: Apache-2.0
 *
 * lockcheck_read.c -- parses a record of calls, whose format lockcheck(1) describes.
 *
 * Unknown and missing members are errors.  If they were ignored, a typing error could lead to a
 * wrong verdict.
 */
#include "tools/check/lockcheck.h"

#include "paxos/base/hash.h"
#include "paxos/base/hash_table_malloc.h"
#include "tools/check/alloc.h"

#include <errno.h>
#include <inttypes.h>
#include <jansson.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

enum { BUCKETS_FIRST = 64 };

/* A string of the record, stored once.  Equal strings have equal numbers. */
struct word {
    struct hash_link by_text;
    uint32_t number; /* From 1. */
    char text[];
};

struct line {
    struct recording *recording;
    json_t *object;
    uint32_t number;
    size_t members; /* The number of members that were read. */
    char *error;
    size_t error_size;
    bool failed;
};

__attribute__((format(printf, 2, 3))) static void refuse(struct line *line, const char *format,
                                                         ...)
{
    if (line->failed) {
        return; /* Only the first reason is reported. */
    }
    line->failed = true;
    const int size =
        snprintf(line->error, line->error_size, "line %" PRIu32 ": ", line->number);
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(line->error + size, line->error_size - (size_t)size, format, arguments);
    va_end(arguments);
}

static uint64_t hash_of_word(const void *context, const struct hash_link *link)
{
    (void)context;
    const char *text = HASH_ELEMENT(link, const struct word, by_text)->text;
    return hash64(text, strlen(text));
}

static bool has_text(const struct hash_link *link, const void *text)
{
    return strcmp(HASH_ELEMENT(link, const struct word, by_text)->text, text) == 0;
}

static const struct word *word_of(struct recording *recording, const char *text)
{
    struct hash_table *words = &recording->words;
    const size_t size = strlen(text);
    const uint64_t hash = hash64(text, size);
    struct hash_link *link = hash_table_find(words, hash, has_text, text);
    if (link != NULL) {
        return HASH_ELEMENT(link, struct word, by_text);
    }
    const bool has_room = hash_table_reserve(words, BUCKETS_FIRST, hash_of_word, HASH_MALLOC);
    struct word *word = alloc_or_abort(has_room ? malloc(sizeof *word + size + 1) : NULL);
    memcpy(word->text, text, size + 1);
    hash_table_add(words, &word->by_text, hash);
    word->number = (uint32_t)words->count;
    return word;
}

/* ------------------------------------------------------------------ members */

static json_t *member(struct line *line, const char *key)
{
    json_t *value = json_object_get(line->object, key);
    line->members += value != NULL;
    return value;
}

static uint64_t take_number(struct line *line, const char *key, uint64_t default_value,
                            bool required)
{
    const json_t *value = member(line, key);
    if (value == NULL && !required) {
        return default_value;
    }
    if (!json_is_integer(value) || json_integer_value(value) < 0) {
        refuse(line, "\"%s\" must be a non-negative integer", key);
        return default_value;
    }
    return (uint64_t)json_integer_value(value);
}

static const char *take_text(struct line *line, const char *key, const char *default_text)
{
    const json_t *value = member(line, key);
    if (value == NULL && default_text != NULL) {
        return default_text;
    }
    if (!json_is_string(value)) {
        refuse(line, "\"%s\" must be a string", key);
        return "";
    }
    return json_string_value(value);
}

/* Returns the number of the string; 0 for null, which means that there is no file. */
static uint32_t value_of(struct line *line, const char *key, const json_t *value)
{
    if (json_is_null(value)) {
        return 0;
    }
    if (!json_is_string(value)) {
        refuse(line, "\"%s\" must be a string, or null where there is no file", key);
        return 0;
    }
    return word_of(line->recording, json_string_value(value))->number;
}

static uint32_t take_value(struct line *line, const char *key)
{
    return value_of(line, key, member(line, key));
}

static unsigned take_choice(struct line *line, const char *key, const char *text,
                            const char *const *words, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        if (words[i] != NULL && strcmp(text, words[i]) == 0) {
            return i;
        }
    }
    refuse(line, "\"%s\" can't be \"%.40s\"", key, text);
    return 0;
}

/* -------------------------------------------------------------------- lines */

static const char *const call_words[] = {
    [APPLICATION_READ] = "read", [APPLICATION_WRITE] = "write",
    [APPLICATION_CAS] = "cas",   [APPLICATION_ACQUIRE] = "acquire",
    [APPLICATION_HOLD] = "hold", [APPLICATION_ACCESS] = "access",
    [APPLICATION_TXN] = "txn",   [APPLICATION_RELEASE] = "release",
};
static const char *const outcome_words[] = {
    [APPLICATION_OK] = "ok",
    [APPLICATION_MISMATCH] = "mismatch",
    [APPLICATION_FAILED] = "failed",
    [APPLICATION_UNKNOWN] = "unknown",
};
static const char *const mode_words[] = {"exclusive", "shared"};

enum {
    CALLS = sizeof call_words / sizeof *call_words,
    OUTCOMES = sizeof outcome_words / sizeof *outcome_words,
    MODES = sizeof mode_words / sizeof *mode_words,
};

static void take_mode(struct line *line, struct application_op *op)
{
    const char *mode = take_text(line, "mode", mode_words[0]);
    const uint64_t places = take_number(line, "places", 0, /* required= */ false);
    op->shared = take_choice(line, "mode", mode, mode_words, MODES) == 1 || places > 0;
    op->places = places > UINT32_MAX ? UINT32_MAX : (uint32_t)places;
}

/* The parts of a transaction, with the names that their members have in the record. */
static const struct {
    const char *key;
    enum application_touch touch;
} part_keys[] = {{"expect", APPLICATION_EXPECTS},
                 {"read", APPLICATION_FINDS},
                 {"write", APPLICATION_LEAVES}};

enum { PART_KEYS = sizeof part_keys / sizeof *part_keys };

static void take_parts(struct line *line, struct application_op *op)
{
    json_t *objects[PART_KEYS];
    size_t count = 0;
    for (size_t i = 0; i < PART_KEYS; i++) {
        objects[i] = member(line, part_keys[i].key);
        count += json_object_size(objects[i]);
        if (objects[i] != NULL && !json_is_object(objects[i])) {
            refuse(line, "\"%s\" must be an object of names and values", part_keys[i].key);
        }
    }
    if (op->outcome == APPLICATION_UNKNOWN && json_object_size(objects[1]) > 0) {
        refuse(line, "a transaction of unknown outcome can't have \"read\" anything");
    }
    if (count == 0) {
        refuse(line, "a transaction needs a name in \"expect\", \"read\" or \"write\"");
        return;
    }
    struct application_part *parts = alloc_zeroed(count, sizeof *parts);
    op->parts = parts;
    for (size_t i = 0; i < PART_KEYS; i++) {
        const char *name = NULL;
        json_t *value = NULL;
        json_object_foreach(objects[i], name, value)
        {
            parts[op->parts_count++] = (struct application_part){
                part_keys[i].touch, word_of(line->recording, name)->text,
                value_of(line, part_keys[i].key, value)};
        }
    }
    op->name = parts[0].name;
}

static void add_op(struct recording *r, const struct application_op *op)
{
    r->ops = alloc_grow(r->ops, r->count, &r->capacity, sizeof *r->ops);
    r->ops[r->count++] = *op;
}

/* A write may depend on a lock, which becomes a call of its own. */
static void take_guard(struct line *line, const struct application_op *op)
{
    const char *lock = take_text(line, "lock", "");
    if (lock[0] != '\0') {
        struct application_op guarded = *op;
        guarded.call = APPLICATION_GUARDED;
        guarded.name = word_of(line->recording, lock)->text;
        guarded.token = take_number(line, "token", 0, /* required= */ true);
        guarded.parts = NULL;
        guarded.parts_count = 0;
        add_op(line->recording, &guarded);
    }
}

/* Reads the members that depend on the call and its outcome. */
static void take_details(struct line *line, struct application_op *op)
{
    const bool done = op->outcome == APPLICATION_OK || op->outcome == APPLICATION_MISMATCH;
    switch (op->call) {
    case APPLICATION_READ:
        op->value = op->outcome == APPLICATION_OK ? take_value(line, "value") : 0;
        break;
    case APPLICATION_CAS:
        op->expected = take_value(line, "expect");
        op->value = take_value(line, "value");
        take_guard(line, op);
        break;
    case APPLICATION_WRITE:
        op->value = take_value(line, "value");
        take_guard(line, op);
        break;
    case APPLICATION_TXN:
        take_parts(line, op);
        take_guard(line, op);
        break;
    case APPLICATION_ACQUIRE:
        take_mode(line, op);
        op->token = take_number(line, "token", 0, done);
        break;
    case APPLICATION_RELEASE:
        take_mode(line, op);
        op->token = take_number(line, "token", 0, /* required= */ true);
        break;
    case APPLICATION_GUARDED: /* No line has it. */
        break;
    case APPLICATION_HOLD:
        take_mode(line, op);
        op->token = take_number(line, "token", 0, /* required= */ false);
        break;
    case APPLICATION_ACCESS:
        op->token = take_number(line, "token", 0, /* required= */ true);
        break;
    }
    const bool can_mismatch = op->call == APPLICATION_CAS || op->call == APPLICATION_TXN ||
                              op->call == APPLICATION_ACCESS;
    if (op->outcome == APPLICATION_MISMATCH && !can_mismatch) {
        refuse(line, "only \"cas\", \"txn\" and \"access\" can have the outcome \"mismatch\"");
    }
}

static void refuse_unknown(struct line *line)
{
    static const char *const known[] = {"op",     "outcome", "start", "end",   "name",
                                        "value",  "expect",  "mode",  "token", "process",
                                        "places", "lock",    "read",  "write"};
    const char *key = NULL;
    json_t *value = NULL;
    json_object_foreach(line->object, key, value)
    {
        bool found = false;
        for (size_t i = 0; i < sizeof known / sizeof *known; i++) {
            found = found || strcmp(key, known[i]) == 0;
        }
        if (!found) {
            refuse(line, "there is no member \"%.40s\"", key);
        }
    }
    refuse(line, "it has a member that this kind of call doesn't take");
}

static struct application_op take_op(struct line *line)
{
    struct application_op op = {.line = line->number};
    const char *call = take_text(line, "op", NULL);
    const char *outcome = take_text(line, "outcome", outcome_words[APPLICATION_OK]);
    op.call = (enum application_call)take_choice(line, "op", call, call_words, CALLS);
    op.outcome = (enum application_outcome)take_choice(line, "outcome", outcome, outcome_words,
                                                       OUTCOMES);
    if (op.call != APPLICATION_TXN) {
        op.name = word_of(line->recording, take_text(line, "name", NULL))->text;
    }
    op.start = take_number(line, "start", 0, /* required= */ true);
    const bool ends = op.outcome != APPLICATION_UNKNOWN;
    op.end = take_number(line, "end", 0, ends);
    if (!ends) {
        op.end = APPLICATION_NEVER;
    }
    if (op.end < op.start) {
        refuse(line, "it ends before it starts");
    }
    take_text(line, "process", ""); /* Informational. */
    if (!line->failed) {
        take_details(line, &op);
    }
    if (!line->failed && line->members != json_object_size(line->object)) {
        refuse_unknown(line);
    }
    return op;
}

static bool read_line(struct line *line, const char *text, size_t size)
{
    json_error_t why;
    line->object = json_loadb(text, size, JSON_REJECT_DUPLICATES, &why);
    line->members = 0;
    if (line->object == NULL) {
        refuse(line, "it is not JSON: %s", why.text);
    } else if (!json_is_object(line->object)) {
        refuse(line, "it is not a JSON object");
    } else {
        struct recording *r = line->recording;
        const struct application_op op = take_op(line);
        add_op(r, &op);
        r->calls++;
    }
    json_decref(line->object);
    return !line->failed;
}

static bool is_blank(const char *text, size_t size)
{
    return strspn(text, " \t\r\n") >= size;
}

bool recording_read(struct recording *recording, FILE *file, char *ret_error, size_t error_size)
{
    struct line line = {.recording = recording, .error = ret_error, .error_size = error_size};
    char *text = NULL;
    size_t room = 0;
    ssize_t size;
    bool good = true;
    while (good && (size = getline(&text, &room, file)) >= 0) {
        line.number++;
        good = is_blank(text, (size_t)size) || read_line(&line, text, (size_t)size);
    }
    if (good && ferror(file)) {
        refuse(&line, "reading failed after this line: %s", strerror(errno));
        good = false;
    }
    free(text);
    return good;
}

void recording_free(struct recording *recording)
{
    struct hash_walk walk = {.table = &recording->words};
    for (struct hash_link *link; (link = hash_table_next(&walk)) != NULL;) {
        free(HASH_ELEMENT(link, struct word, by_text));
    }
    free(recording->words.first);
    for (uint32_t i = 0; i < recording->count; i++) {
        free((void *)recording->ops[i].parts);
    }
    free(recording->ops);
    *recording = (struct recording){0};
}
