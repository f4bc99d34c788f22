/* SPDX-License-Identifier: Apache-2.0
 *
 * names.c -- the names of nodes on the command line.
 *
 * No message repeats a whole argument, because a secret may have landed there by mistake.
 */
#include "tools/lockctl/lockctl.h"

#include <getopt.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define LOCAL_ROOT "/ls/local" /* The cell's root under the name that every cell has. */

enum {
    SHOWN_MAX = 64, /* A longer word in place of a name isn't repeated. */
    PART_MAX = 255, /* Bytes of a name between two slashes. */
    PARTS_MAX = 64, /* Below the name of the cell, as the next one. */
    PATH_SIZE_MAX = 1024,
};

/* is_text() allows tabs and line breaks, which a name can't have. */
static bool is_name(const char *text)
{
    return is_text(text, strlen(text)) && strpbrk(text, "\t\n\r") == NULL;
}

/* Prints why a name with a / at its start is refused.  Other tools' names begin with one. */
static void refuse_absolute(const struct lockctl *ctl, const char *text)
{
    const char *bare = text + strspn(text, "/");
    if (is_name(bare) && strlen(bare) <= SHOWN_MAX) {
        usage_error(ctl, "the name begins with /, but not with /ls/; did you mean %s?", bare);
    } else {
        usage_error(ctl, "the name begins with /, but not with /ls/");
    }
}

/* What is wrong with a full name; NULL: nothing, as far as lockctl can tell without the cell.
 */
static const char *check_name(const char *name)
{
    const char *at = name + strlen("/ls/");
    if (*at == 0) {
        return "/ls/ must be followed by the name of a cell; use / for the root of your cell";
    }
    const char *path = strchr(at, '/');
    if (path != NULL && strlen(path + 1) > PATH_SIZE_MAX) {
        return "the name is longer than 1024 bytes";
    }
    for (unsigned parts = 0;; at++, parts++) { /* The first one is the cell. */
        const size_t size = strcspn(at, "/");
        if (size == 0) {
            return "the name has two / in a row; separate its components with a single /";
        }
        if (strncmp(at, ".", size) == 0 || strncmp(at, "..", size) == 0) {
            return "a name can't have the components . and ..; all names begin at the root";
        }
        if (size > PART_MAX) {
            return "a component of the name is longer than 255 bytes";
        }
        if (parts > PARTS_MAX) {
            return "the name has more than 64 components";
        }
        at += size;
        if (*at == 0) {
            return NULL;
        }
    }
}

char *full_name(const struct lockctl *ctl, const char *text)
{
    const bool root = text == NULL || strcmp(text, "/") == 0;
    const bool bare = root || text[0] != '/';
    char *name = NULL;
    if (!root && *text == 0) {
        usage_error(ctl, "the name is empty");
        return NULL;
    }
    /* It may be a secret that has landed here, so it isn't repeated. */
    if (!root && !is_name(text)) {
        usage_error(ctl, "the name is not UTF-8, or has control characters");
        return NULL;
    }
    if (!bare && strncmp(text, "/ls/", 4) != 0 && strcmp(text, "/ls") != 0) {
        refuse_absolute(ctl, text);
        return NULL;
    }
    const char *rest = root ? "" : strcmp(text, "/ls") == 0 ? "/ls/" : text;
    if (asprintf(&name, "%s%s%s", bare ? LOCAL_ROOT : "", root || !bare ? "" : "/", rest) < 0) {
        usage_error(ctl, "out of memory");
        return NULL;
    }
    const size_t size = strlen(name);
    if (size > strlen("/ls/") && name[size - 1] == '/') {
        name[size - 1] = 0; /* As it ends directories in a shell. */
    }
    const char *fault = check_name(name);
    if (fault != NULL) {
        usage_error(ctl, "%s", fault);
        free(name);
        return NULL;
    }
    return name;
}

char *full_new_name(const struct lockctl *ctl, const char *text, bool sequential)
{
    char *name = full_name(ctl, text), *longer = NULL;
    if (name == NULL || !sequential || text[strlen(text) - 1] != '/') {
        return name;
    }
    if (asprintf(&longer, "%s/", name) < 0) {
        usage_error(ctl, "out of memory");
        longer = NULL;
    }
    free(name);
    return longer;
}

char *take_name(const struct lockctl *ctl, int argc, char **argv)
{
    if (argc - optind != 1) {
        usage_error(ctl, argc == optind ? "missing NAME" : "expected only one NAME");
        return NULL;
    }
    return full_name(ctl, argv[optind]);
}

char **take_full_names(const struct lockctl *ctl, int argc, char **argv)
{
    const size_t count = (size_t)(argc - optind);
    char **names = count > 0 ? calloc(count + 1, sizeof *names) : NULL;
    if (names == NULL) {
        usage_error(ctl, count == 0 ? "missing NAME" : "out of memory");
        return NULL;
    }
    for (size_t i = 0; i < count; i++) {
        names[i] = full_name(ctl, argv[(size_t)optind + i]);
        if (names[i] == NULL) {
            free_names(names);
            return NULL;
        }
    }
    return names;
}

void free_names(char **names)
{
    for (char **name = names; *name != NULL; name++) {
        free(*name);
    }
    free((void *)names);
}

bool take_exit_code(enum exit_code *code, enum exit_code outcome)
{
    *code = *code == EXIT_DONE ? outcome : *code;
    return outcome != EXIT_UNAVAILABLE && outcome != EXIT_UNKNOWN && outcome != EXIT_LOST;
}

bool take_arguments(const struct lockctl *ctl, int argc, char **argv, char **ret_name,
                    char **ret_value, char ***ret_command)
{
    int count = 0;
    while (optind + count < argc && strcmp(argv[optind + count], "--") != 0) {
        count++;
    }
    const bool has_command = optind + count < argc;
    if (count == 0) {
        usage_error(ctl, "missing NAME");
        return false;
    }
    if (has_command && optind + count + 1 == argc) {
        usage_error(ctl, "no CMD follows --");
        return false;
    }
    if (count > 2) {
        usage_error(ctl, "options go before NAME, and CMD after --, because a VALUE may come "
                         "first");
        return false;
    }
    *ret_value = count > 1 ? argv[optind + 1] : NULL;
    *ret_command = has_command ? &argv[optind + count + 1] : NULL;
    *ret_name = full_name(ctl, argv[optind]);
    return *ret_name != NULL;
}
