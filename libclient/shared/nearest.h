/* SPDX-License-Identifier: Apache-2.0
 *
 * nearest.h -- finds the word that a misspelt one was probably meant to be.
 *
 *     struct nearest n = {.typed = "lokc"};
 *     nearest_consider(&n, "lock");   // And all other words that would be right.
 *     if (n.word != NULL) ...         // "did you mean lock?"
 *
 * The distance is the number of letters that were inserted, left out, replaced or swapped with
 * their neighbour.  The case of letters doesn't matter, nor does _ instead of -.
 */
#ifndef LIBCLIENT_SHARED_NEAREST_H
#define LIBCLIENT_SHARED_NEAREST_H

#include "paxos/base/min_max.h"

#include <stdint.h>
#include <string.h>

enum { NEAREST_SIZE_MAX = 31 /* Longer words are never near. */ };

struct nearest {
    const char *typed;
    const char *word; /* The nearest one so far; NULL: none is near enough. */
    uint32_t distance;
};

static inline char nearest_fold(char c)
{
    return c >= 'A' && c <= 'Z' ? (char)(c - 'A' + 'a') : c == '_' ? '-' : c;
}

/* Returns the edit distance of two words, which have at most NEAREST_SIZE_MAX bytes. */
static inline uint32_t nearest_distance(const char *a, size_t a_size, const char *b,
                                        size_t b_size)
{
    /* rows[i % 3][j] is the distance of the first i bytes of `a` from the first j of `b`. */
    uint32_t rows[3][NEAREST_SIZE_MAX + 1] = {{0}};
    for (size_t j = 0; j <= b_size; j++) {
        rows[0][j] = (uint32_t)j;
    }
    for (size_t i = 1; i <= a_size; i++) {
        uint32_t *row = rows[i % 3], *above = rows[(i + 2) % 3], *swapped = rows[(i + 1) % 3];
        row[0] = (uint32_t)i;
        for (size_t j = 1; j <= b_size; j++) {
            const char x = nearest_fold(a[i - 1]), y = nearest_fold(b[j - 1]);
            row[j] =
                (uint32_t)min_of(above[j - 1] + (x != y), min_of(above[j], row[j - 1]) + 1);
            if (i > 1 && j > 1 && x == nearest_fold(b[j - 2]) &&
                nearest_fold(a[i - 2]) == y) {
                row[j] = (uint32_t)min_of(row[j], swapped[j - 2] + 1);
            }
        }
    }
    return rows[a_size % 3][b_size];
}

/* Remembers `word` if it is near enough, and nearer than the earlier words.  `word` is
 * borrowed. */
static inline void nearest_consider(struct nearest *n, const char *word)
{
    const size_t typed = strlen(n->typed), size = strlen(word);
    if (typed < 2 || typed > NEAREST_SIZE_MAX || size > NEAREST_SIZE_MAX) {
        return;
    }
    uint32_t distance = nearest_distance(n->typed, typed, word, size);
    if (distance > 1 && size > typed &&
        nearest_distance(n->typed, typed, word, typed) == 0) {
        distance = 1; /* The typed word is an abbreviation. */
    }
    if (distance <= 1 + typed / 6 && (n->word == NULL || distance < n->distance)) {
        n->word = word;
        n->distance = distance;
    }
}

#endif
