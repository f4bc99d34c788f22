/* SPDX-License-Identifier: Apache-2.0
 *
 * archive_library.c -- see archive_library.h.
 */
#include "tools/lockctl/tree/archive_library.h"

#include <dlfcn.h>
#include <locale.h>
#include <stdarg.h>
#include <stdio.h>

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
    return archive_fail(why, "the archive is damaged or truncated (%s); copy or make it again",
                        how != NULL ? how : "it can't be decoded");
}

/* Debian's libarchive13 depends on the packages of the other two libraries. */
static bool load(const char *library, const char *name, void *ret_function,
                 char why[ARCHIVE_WHY_MAX])
{
    void *handle = dlopen(library, RTLD_NOW);
    if (handle == NULL) {
        return archive_fail(why,
                            "archives need the library %s, which Debian's package libarchive13 "
                            "installs; use a folder instead, or install it",
                            library);
    }
    void *function = dlsym(handle, name);
    *(void **)ret_function = function;
    return function != NULL ||
           archive_fail(why, "this %s is too old: it has no %s", library, name);
}

bool archive_library_load(char why[ARCHIVE_WHY_MAX])
{
#define OF_LIBARCHIVE(name) {"libarchive.so.13", #name, (void *)&lib.name},
#define OF_ZLIB(name) {"libz.so.1", #name, (void *)&lib.name},
#define OF_LIBLZMA(name) {"liblzma.so.5", #name, (void *)&lib.name},
    static const struct {
        const char *library, *name;
        void *function;
    } needed[] = {LIBARCHIVE_FUNCTIONS(OF_LIBARCHIVE) ZLIB_FUNCTIONS(OF_ZLIB)
                      LIBLZMA_FUNCTIONS(OF_LIBLZMA)};
    for (size_t i = 0; i < sizeof needed / sizeof needed[0]; i++) {
        if (!load(needed[i].library, needed[i].name, needed[i].function, why)) {
            return false;
        }
    }
    /* libarchive converts names to the locale's encoding.  Names in a cell are UTF-8. */
    static locale_t utf8;
    utf8 = newlocale(LC_CTYPE_MASK, "C.UTF-8", (locale_t)0);
    if (utf8 != (locale_t)0) {
        uselocale(utf8);
    }
    return true;
}
