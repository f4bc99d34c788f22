/* SPDX-License-Identifier: Apache-2.0
 *
 * source.c -- certificates that are loaded again when their files change.
 */
#include "libclient/tls/internal.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

enum { FILES = 4 };

/* Enough to notice that a file was changed or replaced.  All 0: there is none. */
struct file_mark {
    uint64_t device, inode, size, changed_ns;
};

struct tls_source {
    char *paths[FILES];            /* Certificate, key, CA, list of revoked ones; NULL: none. */
    char *uri;                     /* The own certificate must have it; NULL: none. */
    struct tls_context *context;   /* The last that could be loaded. */
    struct file_mark tried[FILES]; /* The files as they were last loaded, or refused. */
    struct file_mark seen[FILES];  /* The same at the last update. */
    char refusal[TLS_ERROR_MAX];   /* Why the changed files can't be used; "": they are. */
};

static void look_at_files(const struct tls_source *s, struct file_mark ret_marks[FILES])
{
    for (size_t i = 0; i < FILES; i++) {
        struct stat status;
        ret_marks[i] = (struct file_mark){0};
        if (s->paths[i] != NULL && stat(s->paths[i], &status) == 0) {
            ret_marks[i] = (struct file_mark){
                .device = status.st_dev,
                .inode = status.st_ino,
                .size = (uint64_t)status.st_size,
                .changed_ns = (uint64_t)status.st_mtim.tv_sec * 1000000000 +
                              (uint64_t)status.st_mtim.tv_nsec,
            };
        }
    }
}

static struct tls_context *load(const struct tls_source *s, char ret_error[TLS_ERROR_MAX])
{
    const struct tls_files files = {
        .cert = s->paths[0], .key = s->paths[1], .ca = s->paths[2], .crl = s->paths[3]};
    struct tls_context *context = tls_context_new(&files, ret_error);
    if (context != NULL && s->uri != NULL && !tls_context_has_uri(context, s->uri)) {
        snprintf(ret_error, TLS_ERROR_MAX,
                 "%.250s: this certificate doesn't have the name %s as a URI in its "
                 "subjectAltName, so it would be refused",
                 s->paths[0], s->uri);
        tls_context_release(context);
        return NULL;
    }
    if (context != NULL && s->context != NULL &&
        tls_context_lacks_list(context, s->context, &files, /* mutual= */ s->uri != NULL,
                               ret_error)) {
        tls_context_release(context);
        return NULL;
    }
    return context;
}

/* Copies a text, unless it is NULL or "". */
static bool copy(const char *text, char **ret_copy)
{
    *ret_copy = text != NULL && text[0] != '\0' ? strdup(text) : NULL;
    return *ret_copy != NULL || text == NULL || text[0] == '\0';
}

struct tls_source *tls_source_open(const struct tls_files *files, const char *uri,
                                   char ret_error[TLS_ERROR_MAX])
{
    struct tls_source *s = calloc(1, sizeof *s);
    snprintf(ret_error, TLS_ERROR_MAX, "out of memory");
    if (s == NULL) {
        return NULL;
    }
    const bool copied = copy(files->cert, &s->paths[0]) && copy(files->key, &s->paths[1]) &&
                        copy(files->ca, &s->paths[2]) && copy(files->crl, &s->paths[3]) &&
                        copy(uri, &s->uri);
    /* First, so that a change in the meantime is noticed later. */
    look_at_files(s, s->tried);
    memcpy(s->seen, s->tried, sizeof s->seen);
    s->context = copied ? load(s, ret_error) : NULL;
    if (s->context == NULL) {
        tls_source_close(s);
        return NULL;
    }
    return s;
}

void tls_source_close(struct tls_source *source)
{
    if (source != NULL) {
        for (size_t i = 0; i < FILES; i++) {
            free(source->paths[i]);
        }
        free(source->uri);
        tls_context_release(source->context);
        free(source);
    }
}

struct tls_source *tls_source_copy(const struct tls_source *source)
{
    struct tls_source *s = calloc(1, sizeof *s);
    bool copied = s != NULL && copy(source->uri, &s->uri);
    for (size_t i = 0; i < FILES && copied; i++) {
        copied = copy(source->paths[i], &s->paths[i]);
    }
    if (!copied) {
        tls_source_close(s);
        return NULL;
    }
    s->context = tls_context_share(source->context);
    memcpy(s->tried, source->tried, sizeof s->tried);
    memcpy(s->seen, source->seen, sizeof s->seen);
    return s;
}

struct tls_context *tls_source_context(const struct tls_source *source)
{
    return source->context;
}

const char *tls_source_refusal(const struct tls_source *source)
{
    return source->refusal;
}

bool tls_source_update(struct tls_source *source, enum tls_update when)
{
    struct file_mark marks[FILES];
    look_at_files(source, marks);
    const bool settled = memcmp(marks, source->seen, sizeof marks) == 0;
    const bool changed = memcmp(marks, source->tried, sizeof marks) != 0;
    memcpy(source->seen, marks, sizeof marks);
    if (when != TLS_UPDATE_ALWAYS && (!changed || (when == TLS_UPDATE_SETTLED && !settled))) {
        return false;
    }
    memcpy(source->tried, marks, sizeof marks);
    struct tls_context *context = load(source, source->refusal);
    if (context != NULL) {
        tls_context_release(source->context);
        source->context = context;
        source->refusal[0] = '\0';
    }
    return true;
}
