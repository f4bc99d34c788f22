/* SPDX-License-Identifier: Apache-2.0
 *
 * screen.h -- takes over the terminal for a while, and then restores it.
 *
 * It uses only the few control sequences that all current terminals understand: the VT100's,
 * and xterm's alternate screen, behind which the user's text stays untouched.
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

/* Whether standard output is a terminal that can move its cursor. */
bool screen_is_possible(void);

/* Gets the terminal's size; 80 by 24 if the terminal doesn't report it. */
void screen_size(unsigned *ret_columns, unsigned *ret_rows);

/* screen_begin() saves the terminal's modes.  After screen_enter(), keys aren't echoed, and
 * arrive at once.  Call screen_enter() again after the process was stopped, and screen_leave()
 * before it stops or exits. */
void screen_begin(struct screen *s);
void screen_enter(const struct screen *s);
void screen_leave(const struct screen *s);

/* Writes all the data.  Returns false if the terminal is gone. */
bool screen_write(const char *data, size_t size);

#endif
