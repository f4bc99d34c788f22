/* SPDX-License-Identifier: Apache-2.0
 *
 * screen.c -- see screen.h.
 */
#include "tools/lockctl/commands/top/screen.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

/* ENTER switches to the alternate screen, hides the cursor and turns off line wrapping.  LEAVE
 * undoes that. */
#define ENTER "\x1b[?1049h\x1b[?25l\x1b[?7l"
#define LEAVE "\x1b[m\x1b[?7h\x1b[?25h\x1b[?1049l"

bool screen_is_possible(void)
{
    const char *term = getenv("TERM");
    return isatty(STDOUT_FILENO) && term != NULL && *term != '\0' && strcmp(term, "dumb") != 0;
}

void screen_size(unsigned *ret_columns, unsigned *ret_rows)
{
    struct winsize size = {.ws_row = 0};
    ioctl(STDOUT_FILENO, TIOCGWINSZ, &size);
    *ret_columns = size.ws_col > 0 ? size.ws_col : 80;
    *ret_rows = size.ws_row > 0 ? size.ws_row : 24;
}

static void set_modes(const struct termios *modes)
{
    while (tcsetattr(STDIN_FILENO, TCSADRAIN, modes) != 0 && errno == EINTR) {
    }
}

void screen_begin(struct screen *s)
{
    s->has_keys = isatty(STDIN_FILENO) && tcgetattr(STDIN_FILENO, &s->before) == 0;
}

void screen_enter(const struct screen *s)
{
    if (s->has_keys) {
        struct termios modes = s->before;
        modes.c_lflag &= ~(tcflag_t)(ICANON | ECHO);
        modes.c_cc[VMIN] = 1;
        modes.c_cc[VTIME] = 0;
        set_modes(&modes);
    }
    screen_write(ENTER, sizeof ENTER - 1);
}

void screen_leave(const struct screen *s)
{
    screen_write(LEAVE, sizeof LEAVE - 1);
    if (s->has_keys) {
        set_modes(&s->before);
    }
}

bool screen_write(const char *data, size_t size)
{
    while (size > 0) {
        const ssize_t written = write(STDOUT_FILENO, data, size);
        if (written < 0 && errno != EINTR) {
            return false;
        }
        if (written > 0) {
            data += written;
            size -= (size_t)written;
        }
    }
    return true;
}
