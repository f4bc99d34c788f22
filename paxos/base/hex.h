/* SPDX-License-Identifier: Apache-2.0
 *
 * hex.h -- bytes and numbers as hexadecimal digits.
 *
 * Only lower-case digits are written and accepted, so each value has one spelling.  No function
 * writes a terminating NUL.
 */
#ifndef PAXOS_BASE_HEX_H
#define PAXOS_BASE_HEX_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { HEX_U64_DIGITS = 16 };

/* Returns the digit for the lowest four bits of `value`. */
static inline char hex_digit(uint64_t value)
{
    return "0123456789abcdef"[value & 15];
}

/* Returns the value of a digit, or -1 if `c` isn't a digit. */
static inline int hex_value(char c)
{
    if (c >= '0' && c <= '9') {
        return c - '0';
    }
    return c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
}

/* Writes two digits for each of `size` bytes. */
static inline void hex_encode(const uint8_t *bytes, size_t size, char *ret_digits)
{
    for (size_t i = 0; i < size; i++) {
        ret_digits[2 * i] = hex_digit(bytes[i] >> 4);
        ret_digits[2 * i + 1] = hex_digit(bytes[i]);
    }
}

/* Decodes `size` bytes from twice as many digits.  False: a character isn't a digit. */
static inline bool hex_decode(const char *digits, size_t size, uint8_t *ret_bytes)
{
    for (size_t i = 0; i < size; i++) {
        const int high = hex_value(digits[2 * i]), low = hex_value(digits[2 * i + 1]);
        if (high < 0 || low < 0) {
            return false;
        }
        ret_bytes[i] = (uint8_t)(high << 4 | low);
    }
    return true;
}

/* Writes a number with leading zeros. */
static inline void hex_encode_u64(uint64_t value, char ret_digits[HEX_U64_DIGITS])
{
    for (unsigned i = HEX_U64_DIGITS; i-- > 0; value >>= 4) {
        ret_digits[i] = hex_digit(value);
    }
}

/* Decodes a number from HEX_U64_DIGITS digits.  False: a character isn't a digit. */
static inline bool hex_decode_u64(const char *digits, uint64_t *ret_value)
{
    uint64_t value = 0;
    for (unsigned i = 0; i < HEX_U64_DIGITS; i++) {
        const int digit = hex_value(digits[i]);
        if (digit < 0) {
            return false;
        }
        value = value << 4 | (uint64_t)digit;
    }
    *ret_value = value;
    return true;
}

#endif
