/* SPDX-License-Identifier: Apache-2.0
 *
 * archive_library.c -- see archive_library.h.
 */
#include "tools/lockctl/commands/tree/archive_library.h"

#include <dlfcn.h>
#include <locale.h>
#include <stdarg.h>
#include <stdio.h>

#define LIBRARY "libarchive.so.13"

struct archive_library lib;

bool archive_fail(char why[ARCHIVE_WHY_MAX], const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    if (why[0] == 0) {
        vsnprintf(why, ARCHIVE_WHY_MAX, format, arguments);
    }
    va_end(arguments);
    return false;
}

bool archive_fail_damaged(char why[ARCHIVE_WHY_MAX], const char *how)
{
    return archive_fail(why, "the archive is damaged or truncated (%s); copy or create it again",
                        how != NULL ? how : "it can't be decoded");
}

bool archive_is_text(const uint8_t *data, size_t size)
{
    size_t at = 0;
    while (at < size && (data[at] >= ' ' || (data[at] >= '\t' && data[at] <= '\r'))) {
        at++;
    }
    return at == size;
}

bool archive_library_load(char why[ARCHIVE_WHY_MAX])
{
#define NEEDED(name) {#name, (void **)&lib.name},
    static const struct {
        const char *name;
        void **function;
    } needed[] = {LIBARCHIVE_FUNCTIONS(NEEDED) DECODER_FUNCTIONS(NEEDED)};
    void *handle = dlopen(LIBRARY, RTLD_NOW);
    if (handle == NULL) {
        return archive_fail(why, "archives need the library " LIBRARY ", in Debian's package "
                                 "libarchive13; use a folder instead, or install it");
    }
    for (size_t i = 0; i < sizeof needed / sizeof needed[0]; i++) {
        *needed[i].function = dlsym(handle, needed[i].name);
        if (*needed[i].function == NULL) {
            return archive_fail(why, "this " LIBRARY " has no %s; install another build of it",
                                needed[i].name);
        }
    }
    /* libarchive converts names to the locale's encoding.  Names in a cell are UTF-8. */
    static locale_t utf8;
    if (utf8 == (locale_t)0) {
        utf8 = newlocale(LC_CTYPE_MASK, "C.UTF-8", (locale_t)0);
    }
    if (utf8 != (locale_t)0) {
        uselocale(utf8);
    }
    return true;
}
