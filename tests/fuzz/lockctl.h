/* SPDX-License-Identifier: Apache-2.0
 *
 * lockctl.h -- for targets that link parts of lockctl: replaces cli/main.c, and counts messages.
 *
 * No client is ever made.  The linker sends calls of the functions that print to those here.
 */
#ifndef TESTS_FUZZ_LOCKCTL_H
#define TESTS_FUZZ_LOCKCTL_H

#include "tests/fuzz/fuzz.h"

#include <stdio.h>

#include "tools/lockctl/cli/commands.h"

static unsigned messages; /* Printed during this input. */

__attribute__((format(printf, 1, 0))) void __wrap_put_message(const char *format,
                                                              va_list arguments);
__attribute__((format(printf, 3, 4))) void
__wrap_print_error(const struct lockctl *ctl, const char *name, const char *format, ...);
__attribute__((format(printf, 2, 3))) enum exit_code
__wrap_usage_error(const struct lockctl *ctl, const char *format, ...);

void __wrap_put_message(const char *format, va_list arguments)
{
    const int size = vsnprintf(NULL, 0, format, arguments);
    assert(size > 0);
    messages++;
}

void __wrap_print_error(const struct lockctl *ctl, const char *name, const char *format, ...)
{
    (void)ctl;
    (void)name;
    va_list arguments;
    va_start(arguments, format);
    __wrap_put_message(format, arguments);
    va_end(arguments);
}

enum exit_code __wrap_usage_error(const struct lockctl *ctl, const char *format, ...)
{
    (void)ctl;
    va_list arguments;
    va_start(arguments, format);
    __wrap_put_message(format, arguments);
    va_end(arguments);
    return EXIT_USAGE;
}

struct lockd_client_options client_options(const struct lockctl *ctl)
{
    (void)ctl;
    return (struct lockd_client_options){0};
}

void connect_client(struct lockctl *ctl)
{
    (void)ctl;
}

void print_help(void)
{
}

void print_version(void)
{
}

void print_command_help(const struct command *command)
{
    (void)command;
}

static inline struct lockctl lockctl_begin(void)
{
    messages = 0;
    return (struct lockctl){.command = commands[0]};
}

#endif
