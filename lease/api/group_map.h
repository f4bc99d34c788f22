/* SPDX-License-Identifier: Apache-2.0
 *
 * group_map.h -- the shard map of a group: lists its cells, and assigns each top-level name a
 * default cell.
 *
 * A group is a set of cells (replicated clusters) that share one namespace, sharded by the first
 * component of a path, the "top-level name".  Cells, clients and lockctl all compute a name's cell
 * with these functions, so the hashes are part of the stored format.  Each cell stores the map as
 * text in the file GROUP_FILE:
 *
 *     group prod
 *     epoch 7
 *     cell east 00c4f1d2a97b3e58 1 10.0.0.1:7400,10.0.0.2:7400      name, id, weight, endpoints
 *     cell west 9a3007be51c2d4f6 2 10.0.1.1:7400,10.0.1.2:7400
 *     pin west web                                                  cell, top-level name
 *
 * The epoch is the map's version number.  The first cell is the group's root cell.  A pin assigns a
 * name to a cell regardless of its hash.  Pins are sorted by the bytes of their names.
 */
#ifndef LEASE_API_GROUP_MAP_H
#define LEASE_API_GROUP_MAP_H

#include "paxos/base/bytes.h"
#include "paxos/base/hex.h"

#define GROUP_FILE ".group"

enum {
    GROUP_CELLS_MAX = 32,
    GROUP_PINS_MAX = 256,
    GROUP_WEIGHT_MAX = 100,
    GROUP_NAME_MAX = 63,        /* Longest name of a group or a cell, in bytes. */
    GROUP_TOP_MAX = 255,        /* Longest top-level name, in bytes. */
    GROUP_ENDPOINTS_MAX = 2048, /* Longest endpoint list of one cell, in bytes. */
    /* Longest map text, in bytes; enough for a map that reaches all the limits above. */
    GROUP_MAP_MAX = 192 * 1024,
};

struct group_cell {
    struct bytes name;
    uint64_t id; /* Unique id.  A cell restored from a backup keeps its name but gets a new id. */
    /* How many names hash to this cell, relative to the other cells.  With weight 0 it gets only
     * the names that are pinned to it. */
    uint32_t weight;
    struct bytes endpoints;
    uint64_t seed; /* Hash of the cell's name, for rendezvous hashing. */
};

struct group_pin {
    struct bytes name;
    uint32_t cell; /* Index of the name's cell in group_map.cells. */
};

/* A parsed map.  Its byte strings point into the map's text, which must outlive the struct. */
struct group_map {
    struct bytes name;
    uint64_t epoch;
    uint32_t cells_count, pins_count;
    struct group_cell cells[GROUP_CELLS_MAX];
    struct group_pin pins[GROUP_PINS_MAX];
};

/* ------------------------------------------------------------------- names */

/* Returns the top-level name of a path, which is its first component.  The path is relative to
 * /ls/<group>/. */
static inline struct bytes group_top(struct bytes path)
{
    const uint8_t *slash = path.size == 0 ? NULL : memchr(path.data, '/', path.size);
    return slash == NULL ? path : bytes_of(path.data, (size_t)(slash - path.data));
}

static inline bool group_is_word(struct bytes text, const char *word)
{
    return bytes_equal(text, bytes_of(word, strlen(word)));
}

/* Returns true if this top-level name is sharded, that is, stored in only one cell.  Three names
 * aren't, and exist in every cell: the root directory (empty name), acl/ and the map file. */
static inline bool group_is_sharded(struct bytes top)
{
    return top.size > 0 && !group_is_word(top, "acl") && !group_is_word(top, GROUP_FILE);
}

/* Returns true if `name` is a valid name for a group or a cell. */
static inline bool group_name_valid(struct bytes name)
{
    for (size_t i = 0; i < name.size; i++) {
        if (name.data[i] <= ' ' || name.data[i] > '~' || name.data[i] == '/') {
            return false;
        }
    }
    return name.size > 0 && name.size <= GROUP_NAME_MAX;
}

/* --------------------------------------------------------------- placement */

/* Scrambles the bits of `x` with the finaliser of the SplitMix64 generator. */
static inline uint64_t group_mix(uint64_t x)
{
    x = (x ^ x >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
    x = (x ^ x >> 27) * UINT64_C(0x94d049bb133111eb);
    return x ^ x >> 31;
}

/* Hashes a name with 64-bit FNV-1a, followed by group_mix().  XXH3 isn't used, because the client
 * library doesn't link xxHash. */
static inline uint64_t group_hash(struct bytes name)
{
    uint64_t hash = UINT64_C(0xcbf29ce484222325);
    for (size_t i = 0; i < name.size; i++) {
        hash = (hash ^ name.data[i]) * UINT64_C(0x100000001b3);
    }
    return group_mix(hash);
}

/* Finds a top-level name's pin (its fixed assignment to a cell) by binary search.  Returns NULL if
 * the name isn't pinned. */
static inline const struct group_pin *group_find_pin(const struct group_map *map, struct bytes top)
{
    for (uint32_t low = 0, high = map->pins_count; low < high;) {
        const uint32_t middle = (low + high) / 2;
        const int order = bytes_compare(top, map->pins[middle].name);
        if (order == 0) {
            return &map->pins[middle];
        }
        low = order > 0 ? middle + 1 : low;
        high = order < 0 ? middle : high;
    }
    return NULL;
}

/* Returns the cell to which the map assigns a top-level name: the first cell if the name isn't
 * sharded, the chosen cell if the map pins the name, and otherwise the winner of rendezvous
 * hashing.
 *
 * Each cell draws one score per unit of its weight, and the highest score wins.  The usual formula
 * for weights is avoided because it needs a logarithm, which different machines may round
 * differently. */
static inline const struct group_cell *group_default_cell(const struct group_map *map,
                                                          struct bytes top)
{
    if (!group_is_sharded(top)) {
        return &map->cells[0];
    }
    const struct group_pin *pin = group_find_pin(map, top);
    if (pin != NULL) {
        return &map->cells[pin->cell];
    }
    const uint64_t hash = group_hash(top);
    const struct group_cell *winner = NULL;
    uint64_t best = 0;
    for (const struct group_cell *cell = map->cells; cell < map->cells + map->cells_count; cell++) {
        const uint64_t pair = group_mix(hash + group_mix(cell->seed));
        for (uint64_t draw = 1; draw <= cell->weight; draw++) {
            /* The constant is the increment of SplitMix64: 2^64 divided by the golden ratio. */
            const uint64_t score = group_mix(pair + draw * UINT64_C(0x9e3779b97f4a7c15));
            if (winner == NULL || score > best) {
                winner = cell;
                best = score;
            }
        }
    }
    assert(winner != NULL);
    return winner;
}

/* Returns the map's cell with this id, or NULL if there is none. */
static inline const struct group_cell *group_cell_by_id(const struct group_map *map, uint64_t id)
{
    for (uint32_t i = 0; i < map->cells_count; i++) {
        if (map->cells[i].id == id) {
            return &map->cells[i];
        }
    }
    return NULL;
}

static inline const struct group_cell *group_cell_by_name(const struct group_map *map,
                                                          struct bytes name)
{
    for (uint32_t i = 0; i < map->cells_count; i++) {
        if (bytes_equal(map->cells[i].name, name)) {
            return &map->cells[i];
        }
    }
    return NULL;
}

/* ----------------------------------------------------------------- parsing */

/* Splits off a token: returns the bytes of `*rest` before the first `end` character, and advances
 * `*rest` past that character.  Without such a character, the token is all of `*rest`. */
static inline struct bytes group_cut(struct bytes *rest, char end)
{
    const uint8_t *at = rest->size == 0 ? NULL : memchr(rest->data, end, rest->size);
    const struct bytes first = at == NULL ? *rest : bytes_of(rest->data, (size_t)(at - rest->data));
    *rest = at == NULL ? bytes_of(NULL, 0) : bytes_of(at + 1, rest->size - first.size - 1);
    return first;
}

/* Parses an unsigned number in `base` 10 or 16 (lower case).  Accepts at most 16 digits, so the
 * result can't overflow. */
static inline bool group_parse_number(struct bytes text, unsigned base, uint64_t *ret_number)
{
    *ret_number = 0;
    for (size_t i = 0; i < text.size; i++) {
        const int digit = hex_value((char)text.data[i]);
        if (digit < 0 || (unsigned)digit >= base) {
            return false;
        }
        *ret_number = *ret_number * base + (uint64_t)digit;
    }
    return text.size > 0 && text.size <= 16;
}

static inline bool group_parse_cell(struct bytes line, struct group_map *map)
{
    struct group_cell cell = {.name = group_cut(&line, ' ')};
    uint64_t weight;
    if (map->cells_count == GROUP_CELLS_MAX || !group_name_valid(cell.name) ||
        !group_parse_number(group_cut(&line, ' '), 16, &cell.id) ||
        !group_parse_number(group_cut(&line, ' '), 10, &weight) || cell.id == 0 ||
        weight > GROUP_WEIGHT_MAX || line.size == 0 || line.size > GROUP_ENDPOINTS_MAX ||
        memchr(line.data, 0, line.size) != NULL || group_cell_by_id(map, cell.id) != NULL ||
        group_cell_by_name(map, cell.name) != NULL) {
        return false;
    }
    cell.weight = (uint32_t)weight;
    cell.endpoints = line;
    cell.seed = group_hash(cell.name);
    map->cells[map->cells_count++] = cell;
    return true;
}

static inline bool group_parse_pin(struct bytes line, struct group_map *map)
{
    const struct group_cell *cell = group_cell_by_name(map, group_cut(&line, ' '));
    if (map->pins_count == GROUP_PINS_MAX || cell == NULL || line.size > GROUP_TOP_MAX ||
        !group_is_sharded(line) || group_top(line).size != line.size ||
        (map->pins_count > 0 && bytes_compare(map->pins[map->pins_count - 1].name, line) >= 0)) {
        return false;
    }
    map->pins[map->pins_count++] = (struct group_pin){line, (uint32_t)(cell - map->cells)};
    return true;
}

/* Parses the text of a map.  Returns false if it is malformed, or if all cells have weight 0. */
static inline bool group_map_parse(struct bytes text, struct group_map *ret_map)
{
    bool valid = text.size <= GROUP_MAP_MAX;
    struct bytes first = group_cut(&text, '\n');
    struct bytes second = group_cut(&text, '\n');
    /* The epoch must be below 2^53, so that a JSON number can hold it exactly. */
    valid = valid && group_is_word(group_cut(&first, ' '), "group") && group_name_valid(first) &&
            group_is_word(group_cut(&second, ' '), "epoch") &&
            group_parse_number(second, 10, &ret_map->epoch) && ret_map->epoch > 0 &&
            ret_map->epoch < UINT64_C(1) << 53;
    ret_map->name = first;
    ret_map->cells_count = ret_map->pins_count = 0;
    while (valid && text.size > 0) {
        struct bytes line = group_cut(&text, '\n');
        const struct bytes word = group_cut(&line, ' ');
        valid = group_is_word(word, "cell")
                    ? group_parse_cell(line, ret_map)
                    : group_is_word(word, "pin") && group_parse_pin(line, ret_map);
    }
    bool has_weight = false;
    for (uint32_t i = 0; i < ret_map->cells_count; i++) {
        has_weight = has_weight || ret_map->cells[i].weight > 0;
    }
    return valid && has_weight;
}

#endif
