/* SPDX-License-Identifier: Apache-2.0
 *
 * screen.h -- takes the whole terminal for a while, and leaves it as it was.
 *
 * It uses the few control sequences that all terminals of today understand: those of the VT100,
 * and the second screen of xterm, behind which the user's text stays untouched.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_TOP_SCREEN_H
#define TOOLS_LOCKCTL_COMMANDS_TOP_SCREEN_H

#include <stdbool.h>
#include <stddef.h>
#include <termios.h>

struct screen {
    bool has_keys; /* Standard input is the terminal, too. */
    struct termios before;
};

/* Is standard output a terminal that moves its cursor? */
bool screen_is_possible(void);

/* Columns and rows; 80 and 24 if the terminal doesn't tell. */
void screen_size(unsigned *ret_columns, unsigned *ret_rows);

/* Keys are no longer shown, and come at once.  Call screen_enter() again after the process was
 * stopped, and screen_leave() before it stops or ends. */
void screen_begin(struct screen *s);
void screen_enter(const struct screen *s);
void screen_leave(const struct screen *s);

/* Writes all of it at once.  False: the terminal is gone. */
bool screen_write(const char *data, size_t size);

#endif
