/* SPDX-License-Identifier: Apache-2.0
 *
 * fields.h -- describes a JSON object of the protocol as a table with one row for each member.
 *
 * A row ties a JSON member to a member of a C struct, which is called the record.  The rows are
 * in the order in which they are printed.  The same table drives printing (fields_print.c),
 * parsing and the size of its memory (fields_parse.c), the copy between the daemon's threads
 * (lockd/clients/message_copy.c) and the OpenRPC description (tools/dev/manual/openrpc.c).
 * Requests have a stricter parser, which is in requests/ with their tables.
 *
 *     #define WIRE_RECORD struct wire_lock
 *     static const struct wire_table wire_lock_table = WIRE_TABLE(
 *         WIRE_FIELD(TEXT, name, "name", REQUIRED, "The name of the lock's node."),
 *         WIRE_FIELD(NUMBER, places, "places", OPTIONAL, "The capacity of a semaphore."),
 *         WIRE_LIST(wire_claim, claims, "claims", REQUIRED, "Its holders and waiters."));
 *     #undef WIRE_RECORD
 *
 * Options follow a row's description: WIRE_WITH() and its like, or designated initialisers of
 * struct wire_field.
 */
#ifndef LIBCLIENT_SHARED_WIRE_FIELDS_H
#define LIBCLIENT_SHARED_WIRE_FIELDS_H

#include "libclient/shared/wire/wire.h"

#include <assert.h>

struct wire_field;
struct wire_parse;
struct wire_value;

/* ---------------------------------------------------------------------- rows */

enum wire_field_type {
    WIRE_FIELD_NUMBER, /* An unsigned integer of any width; in JSON up to WIRE_NUMBER_MAX. */
    WIRE_FIELD_HEX,    /* A uint64_t; in JSON 16 hexadecimal digits. */
    WIRE_FIELD_BOOL,
    WIRE_FIELD_ENUM,   /* An enum; in JSON one of the row's `words`. */
    WIRE_FIELD_TEXT,   /* A string view; in JSON a string. */
    WIRE_FIELD_BASE64, /* A view of bytes; in JSON base64. */
    /* A view of bytes; in JSON a string or, if the bytes aren't text, base64 in a member whose
     * name ends in "_base64". */
    WIRE_FIELD_CONTENT,
    WIRE_FIELD_OBJECT,   /* A struct that `table` describes; in JSON a nested object. */
    WIRE_FIELD_INLINE,   /* Like OBJECT, but the members belong to the enclosing JSON object. */
    WIRE_FIELD_LIST,     /* A pointer to `count` elements that `table` describes. */
    WIRE_FIELD_CONSTANT, /* Always the JSON text `constant`; it has no member in the record. */
    WIRE_FIELD_CUSTOM,   /* Printed and parsed by the row's `codec`. */
};

enum wire_presence {
    WIRE_REQUIRED, /* Always printed, and the parser refuses an object without it. */
    WIRE_LENIENT,  /* Always printed, but the parser doesn't need it: older servers omit it. */
    /* Printed only if it is set.  The row's `flag` decides that if it has one.  Otherwise a
     * value is set unless it equals `unset`, or is empty or NULL. */
    WIRE_OPTIONAL,
    WIRE_UNPARSED, /* Always printed, and ignored by the parser. */
};

/* Where a member is in its record.  `size` 0: the row has no such member. */
struct wire_location {
    uint16_t offset, size;
};

/* The JSON strings of an enum, indexed by its values.  A value without a string is printed as
 * the next one that has one, so that 0 for "not given" is printed as the default. */
struct wire_words {
    const char *const *words;
    uint32_t count;
    bool extensible; /* A newer server may send other strings, which are parsed as 0. */
};

static inline const char *wire_word_of(const struct wire_words *words, uint64_t value)
{
    assert(value < words->count);
    while (words->words[value] == NULL) {
        value++;
    }
    return words->words[value];
}

/* A message while it is being printed. */
struct wire_output {
    struct wire_buffer *buffer;
    size_t start;      /* The position in `buffer` from which `cut_at_bytes` counts. */
    uint32_t left_out; /* Elements that were cut from the lists of the current object. */
};

/* A message while it is being parsed. */
struct wire_input {
    char *scratch;       /* The next free byte; wire_scratch_size() tells how many are needed. */
    const char *refused; /* After a failure: the name of the missing or malformed member. */
};

/* A JSON form that none of the other types has. */
struct wire_codec {
    /* Prints the value, without the member's name. */
    void (*print)(struct wire_buffer *b, const struct wire_field *field, const void *record);
    /* Stores the value in the record.  False: the value is malformed. */
    bool (*parse)(const struct wire_value *value, const struct wire_field *field, void *record);
    const char *schema; /* The value's JSON Schema, as JSON text. */
};

#define WIRE_BASE64_SUFFIX "_base64"
enum { WIRE_KEY_MAX = 32 /* Bytes of `,"name":`. */ };

struct wire_field {
    enum wire_field_type type;
    enum wire_presence presence;
    struct wire_location member;
    uint8_t name_size;
    char key[WIRE_KEY_MAX + 1]; /* `,"name":`, padded so that it is copied at a fixed size. */
    const char *name;
    const char *doc; /* One or two sentences for the OpenRPC description. */

    /* Conditions.  A member is printed or parsed only if all that the row has hold.  While
     * parsing, the record has the values of the rows above. */
    struct wire_location with; /* Printed only if this integer, bool or pointer isn't 0. */
    bool (*when)(const void *record); /* For both printing and parsing. */
    bool (*print_when)(const void *record);
    bool (*parse_when)(const void *record, const struct wire_value *object);

    struct wire_location flag; /* A bool that the parser sets if the member is present. */
    uint64_t unset;            /* The integer or enum that stands for a missing member. */
    /* The parser's bounds for a NUMBER or HEX, for the bytes of a TEXT and for the elements of a
     * LIST.  `max` 0: no upper bound. */
    uint64_t min, max;

    const struct wire_words *words; /* ENUM. */
    const struct wire_table *table; /* OBJECT, INLINE, LIST. */
    bool by_pointer;                /* OBJECT, INLINE: the record only points to the struct. */
    struct wire_location count;     /* LIST: the number of its elements. */
    /* LIST: no further element is printed once the message is longer than this; 0: no limit. */
    uint32_t cut_at_bytes;
    bool reports_cut;               /* BOOL: print true if an earlier list was truncated. */
    const char *constant;           /* CONSTANT. */
    const struct wire_codec *codec; /* CUSTOM. */
    struct wire_location text;      /* CUSTOM: a string view that is part of the value. */

    /* Replaces wire_print_member() for this row. */
    void (*print)(struct wire_output *out, const struct wire_field *field, const void *record);

    /* The rest is only for parameters of requests. */
    bool not_in_operation; /* Refused if the method is an operation of a transaction. */
    enum lease_test test;   /* In a transaction's condition: what the member tests. */
    bool (*is_valid)(struct bytes text); /* TEXT: a further rule for the value. */
    /* Replaces wire_parse_value() for this row, and words its own refusals. */
    bool (*take)(struct wire_parse *p, const struct wire_field *field,
                 const struct wire_value *value, void *record);
    /* The refusal of a value reads `"NAME" must be ...`.  `expected` replaces the words for the
     * type there, and `hint` follows the bounds.  Both may be NULL. */
    const char *expected, *hint;
};

struct wire_table {
    const struct wire_field *fields;
    uint32_t count;
    uint32_t record_size;
    /* For lists of strings or numbers: an element is the bare value of the table's only row. */
    bool bare;
    /* No row refers to memory outside the record, so sizing and copying skip the table.
     * This only saves time; a test checks that it is true. */
    bool pointer_free;
    /* Called after the rows are parsed, for rules that concern several members.  False: the
     * object is refused. */
    bool (*finish)(struct wire_input *in, const struct wire_value *object, void *record);
    /* The unrolled printer of a WIRE_HOT_TABLE, which wire_print_members() calls; or NULL. */
    void (*print_members)(struct wire_output *out, const void *record);

    /* For the OpenRPC description: the record's C type and, if the table has the parameters of a
     * method or notification, its purpose. */
    const char *record_name, *doc;

    /* The rest is only for requests. */
    const char *noun; /* Names a nested object in refusals; NULL for a method's own table. */
    /* Takes the place of `finish`, and words its own refusals. */
    bool (*check)(struct wire_parse *p, const struct wire_value *object, void *record);
    /* For a table without rows: returns the table that describes this record. */
    const struct wire_table *(*select)(const void *record);
};

/* -------------------------------------------------------- how tables are written */

/* All these macros describe the struct that WIRE_RECORD is defined as. */
#define WIRE_AT(member) {offsetof(WIRE_RECORD, member), sizeof(((WIRE_RECORD *)0)->member)}

/* A row without a member of its own: a constant, or more members of the same record.  The
 * variable arguments are the description and then the options. */
#define WIRE_ROW(type_, name_, presence_, ...)                                                 \
    {.type = WIRE_FIELD_##type_,                                                               \
     .presence = WIRE_##presence_,                                                             \
     .name_size = sizeof(name_) - 1,                                                           \
     .key = ",\"" name_ "\":",                                                                 \
     .name = name_,                                                                            \
     .doc = __VA_ARGS__}

#define WIRE_FIELD(type_, member_, name_, presence_, ...)                                      \
    WIRE_ROW(type_, name_, presence_, __VA_ARGS__, .member = WIRE_AT(member_))

/* A struct that the table `tag_table` describes. */
#define WIRE_OBJECT(tag, member_, name_, presence_, ...)                                       \
    WIRE_FIELD(OBJECT, member_, name_, presence_, __VA_ARGS__, .table = &tag##_table)

/* A pointer to `member_count` elements, which the table `tag_table` describes. */
#define WIRE_LIST(tag, member_, name_, presence_, ...)                                         \
    WIRE_FIELD(LIST, member_, name_, presence_, __VA_ARGS__, .table = &tag##_table,            \
               .count = WIRE_AT(member_##_count))

/* The rows of another table for the same record.  If they are OPTIONAL, they are parsed only if
 * the object has the member `name_`. */
#define WIRE_INCLUDE(table_, name_, presence_, ...)                                            \
    WIRE_ROW(INLINE, name_, presence_, __VA_ARGS__, .table = &(table_))

/* The record's `cursor` of a watch, in what the server sends. */
#define WIRE_CURSOR(doc_)                                                                      \
    WIRE_FIELD(CUSTOM, cursor, "cursor", OPTIONAL, doc_, .codec = &wire_watch_cursor_codec,    \
               WIRE_WITH(cursor.cell))

/* A type for the rows above: an enum lease_mode. */
#define WIRE_FIELD_MODE WIRE_FIELD_ENUM, .words = &wire_modes

#define WIRE_WITH(member) .with = WIRE_AT(member)
#define WIRE_FLAG(member) .flag = WIRE_AT(member)

/* WIRE_ROWS() is for a table that sets further members of struct wire_table. */
#define WIRE_ROWS(...)                                                                         \
    .fields = (const struct wire_field[]){__VA_ARGS__},                                        \
    .count = sizeof((const struct wire_field[]){__VA_ARGS__}) / sizeof(struct wire_field),     \
    .record_size = sizeof(WIRE_RECORD), .record_name = WIRE_QUOTE(WIRE_RECORD)
#define WIRE_QUOTE(macro) WIRE_QUOTE_EXPANDED(macro)
#define WIRE_QUOTE_EXPANDED(words) #words
#define WIRE_TABLE(...) {WIRE_ROWS(__VA_ARGS__)}

/* Initialises a struct wire_words from `[VALUE] = "word", ...`. */
#define WIRE_WORDS(...)                                                                        \
    .words = (const char *const[]){__VA_ARGS__},                                               \
    .count = sizeof((const char *const[]){__VA_ARGS__}) / sizeof(const char *)

/* ------------------------------------------------------------- the interpreters */

/* The address of a member of the record.  As with strchr(), the caller keeps it const. */
static inline void *wire_at(const void *record, struct wire_location at)
{
    return (char *)record + at.offset;
}

/* Reads an unsigned integer, enum, bool or pointer of the record. */
static inline uint64_t wire_load(const void *record, struct wire_location at)
{
    const void *member = wire_at(record, at);
    return at.size == sizeof(uint64_t)   ? *(const uint64_t *)member
           : at.size == sizeof(uint8_t)  ? *(const uint8_t *)member
           : at.size == sizeof(uint32_t) ? *(const uint32_t *)member
                                         : *(const uint16_t *)member;
}

/* Writes an unsigned integer, enum or bool of the record. */
void wire_store(void *record, struct wire_location at, uint64_t value);

/* Prints the members of all rows whose conditions hold, without braces.  A comma precedes each
 * member unless the buffer ends with an opening brace. */
void wire_print_members(struct wire_output *out, const struct wire_table *table,
                        const void *record);

/* Prints one member with its name, whatever the row's conditions are. */
void wire_print_member(struct wire_output *out, const struct wire_field *field,
                       const void *record);

/* Prints `,"name":` for a row's own print function. */
void wire_print_key(struct wire_buffer *b, const struct wire_field *field);

/* Prints the record as a JSON object. */
void wire_print_object(struct wire_buffer *b, const struct wire_table *table,
                       const void *record);

/* The most bytes that parsing `object` takes from wire_input.scratch. */
size_t wire_scratch_size(const struct wire_table *table, const struct wire_value *object);

/* Takes `size` bytes from the scratch block, aligned for any record. */
void *wire_take_scratch(struct wire_input *in, size_t size);

/* Parses the members of `object` into a zeroed record.  Unknown members are ignored, so that a
 * newer server can add some.  Anything other than an object counts as an empty object.  False:
 * see `in->refused`. */
bool wire_parse_members(struct wire_input *in, const struct wire_table *table,
                        const struct wire_value *object, void *record);

/* Parses one value and sets the row's flag, whatever the row's conditions are.  CONTENT is
 * decoded from base64 if the value's name is longer than the row's.  False: the value is
 * malformed or out of bounds. */
bool wire_parse_value(struct wire_input *in, const struct wire_field *field,
                      const struct wire_value *value, void *record);

/* Sets `in->refused`.  Returns false, so that a parser can return the result. */
bool wire_refuse_member(struct wire_input *in, const char *name);

/* Parses the result, error data or parameters of a server's line into a zeroed record, with
 * scratch memory from `m`.  Returns WIRE_ID_MAX spare bytes of that memory for the line's id;
 * NULL: the line is refused, and `ret_detail` has the reason. */
char *wire_parse_message(struct wire_memory *m, const struct wire_table *table,
                         const struct wire_value *object, void *record,
                         char ret_detail[WIRE_DETAIL_MAX]);

/* Explains that a member of a server's line is missing or malformed.  Returns false. */
bool wire_refuse_line(const char *name, char ret_detail[WIRE_DETAIL_MAX]);

/* ------------------------------------------------- what several messages share */

extern const struct wire_words wire_kinds, wire_modes, wire_levels;

/* "ID-SECRET".  The row's member is the session's id, and its `text` is the secret. */
extern const struct wire_codec wire_session_key_codec;
extern const struct wire_codec wire_ticket_codec; /* struct group_ticket. */
/* struct paxos_cursor, of at least the row's `min` bytes. */
extern const struct wire_codec wire_snapshot_cursor_codec;
extern const struct wire_codec wire_watch_cursor_codec; /* struct watch_cursor. */

extern const struct wire_table bytes_table; /* The elements of a list of strings. */

/* ------------------------------------------------------ what the client sends */

/* The members of `params`.  The record is a struct wire_request. */
const struct wire_table *wire_method_params(enum operation method);

/* ------------------------------------------------------ what the server sends */

/* The members of `result` and of `error.data`.  The record is a struct wire_reply. */
const struct wire_table *wire_method_result(enum operation method);
extern const struct wire_table wire_error_data_table;

/* The members of `params`.  The record is a struct wire_notification. */
const struct wire_table *wire_notice_params(enum wire_notice notice);

#endif
