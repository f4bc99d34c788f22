/* SPDX-License-Identifier: Apache-2.0
 *
 * source.c -- certificates that are loaded again when their files change.
 *
 * The files have three parts: the own certificate with its key, the CAs, and their lists.  If one
 * part is bad, the others are used without it, so that a mistake delays no revocation.
 */
#include "libclient/shared/tls/internal.h"

#include <errno.h>
#include <openssl/err.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

enum { CERT, KEY, CA, CRL, FILES, MEMORY = FILES, CAS, READMITTED, PATHS };
/* The range of pauses between attempts to load refused files.  Large files take long to
 * load. */
enum { RETRY_S_MIN = 2, RETRY_S_MAX = 60 };

/* Enough of a file's status to notice that it was changed or replaced.  All zeros if the file
 * is missing. */
struct file_version {
    uint64_t device, inode, size, changed_ns;
};

struct judged {
    struct tls_context *context; /* NULL if the files couldn't be loaded. */
    struct tls_flaws flaws;
    unsigned kept; /* The parts that don't come from the files; see struct tls_loading. */
};

struct tls_source {
    char *paths[PATHS]; /* NULL: none. */
    struct tls_needs needs;
    struct judged current;
    struct file_version used[FILES];  /* The files from which the current parts were loaded. */
    struct file_version tried[FILES]; /* The files as they were last loaded, or refused. */
    struct file_version seen[FILES];  /* The files as the last update saw them. */
    /* Why the changed files can't be used; "" if they are in use. */
    char refusal[TLS_ERROR_MAX];
    /* When the files were first refused, and when they are tried again. */
    int64_t refused_s, retry_s;
    /* Flaws that the certificate in the file `memory` didn't have, and a context with that
     * certificate; 0 and NULL if there are none. */
    unsigned suspected;
    struct tls_context *remembered;
    struct tls_history *history; /* NULL: the source keeps none. */
    bool has_readmitted_file;    /* That file was written, or should exist from an earlier run. */
    bool is_saved;               /* tls_source_remember() has nothing to write. */
    bool is_held;                /* See tls_source_follow(). */
};

struct tls_load {
    struct tls_source next; /* Borrows the paths, and has its own references to all else. */
    bool changed;           /* False if this is a retry of the same files. */
};

/* ------------------------------------------------------------------ loading */

static void look_at_files(const struct tls_source *s, struct file_version ret_versions[FILES])
{
    for (size_t i = 0; i < FILES; i++) {
        struct stat status;
        ret_versions[i] = (struct file_version){0};
        if (s->paths[i] != NULL && stat(s->paths[i], &status) == 0) {
            ret_versions[i] = (struct file_version){
                .device = status.st_dev,
                .inode = status.st_ino,
                .size = (uint64_t)status.st_size,
                .changed_ns = (uint64_t)status.st_mtim.tv_sec * 1000000000 +
                              (uint64_t)status.st_mtim.tv_nsec,
            };
        }
    }
}

static struct tls_files files_of(const struct tls_source *s)
{
    return (struct tls_files){
        .cert = s->paths[CERT], .key = s->paths[KEY], .ca = s->paths[CA], .crl = s->paths[CRL]};
}

/* Returns the revocation lists that were in use, perhaps before this start, or NULL if out of
 * memory. */
static STACK_OF(X509_CRL) * earlier_lists(const struct tls_source *s)
{
    char ignored[TLS_ERROR_MAX];
    if (s->current.context != NULL) {
        return tls_lists_all(s->current.context->lists);
    }
    STACK_OF(X509_CRL) *lists = sk_X509_CRL_new_null();
    if (lists != NULL && s->paths[MEMORY] != NULL) { /* The file may be missing, or truncated. */
        (void)tls_read_lists(s->paths[MEMORY], lists, ignored);
    }
    return lists;
}

/* Loads the files and finds their flaws.  For `keep`, see struct tls_loading. */
static struct judged load(const struct tls_source *s, unsigned keep, char ret_error[TLS_ERROR_MAX])
{
    const struct tls_files files = files_of(s);
    const struct tls_loading how = {.mutual = s->needs.uri[0] != '\0',
                                    .keep = keep,
                                    .current = s->current.context,
                                    .earlier = earlier_lists(s)};
    snprintf(ret_error, TLS_ERROR_MAX, "out of memory");
    struct tls_context *c =
        how.earlier != NULL ? tls_context_load(&files, &how, ret_error) : NULL;
    sk_X509_CRL_pop_free(how.earlier, X509_CRL_free);
    if (c != NULL && how.mutual &&
        !tls_certificate_has_uri(sk_X509_value(c->chain, 0), s->needs.uri, /* exact= */ true)) {
        tls_refuse(ret_error, files.cert,
                   "this certificate doesn't have the name %s as a URI in its subjectAltName, "
                   "so it would be refused",
                   s->needs.uri);
        tls_context_release(c);
        c = NULL;
    }
    struct judged judged = {.context = c, .kept = keep};
    if (c != NULL) {
        judged.flaws = tls_find_flaws(c, &s->needs);
    }
    return judged;
}

static unsigned suspicious(struct tls_flaws flaws)
{
    return flaws.rooted ? 0 : flaws.bits & TLS_FLAWS_SUSPECTED;
}

/* Takes NULL, with which the history stays. */
static void set_history(struct tls_source *s, struct tls_history *next)
{
    if (next != NULL) {
        tls_history_release(s->history);
        s->history = next;
        s->is_saved = false;
    }
}

/* Whether the operator has deleted the file that the history's warnings name. */
static bool is_accepted(const struct tls_source *s)
{
    return s->has_readmitted_file && access(s->paths[READMITTED], F_OK) != 0 && errno == ENOENT;
}

static void accept_history(struct tls_source *s)
{
    set_history(s, tls_history_accept(s->history));
    s->has_readmitted_file = false;
}

static void read_history(struct tls_source *s)
{
    s->history = tls_history_read(s->paths[CAS], s->paths[READMITTED]);
    s->has_readmitted_file = s->history != NULL && tls_history_warns(s->history);
    if (is_accepted(s)) {
        accept_history(s);
    }
}

static void use(struct tls_source *s, struct judged next)
{
    static const unsigned parts[FILES] = {
        [CERT] = TLS_KEEP_OWN, [KEY] = TLS_KEEP_OWN, [CA] = TLS_KEEP_CAS, [CRL] = TLS_KEEP_LISTS};
    if (s->history != NULL && next.context != NULL) {
        STACK_OF(X509_CRL) *earlier = earlier_lists(s);
        set_history(s, tls_history_next(s->history, earlier, next.context));
        sk_X509_CRL_pop_free(earlier, X509_CRL_free);
    }
    tls_context_release(s->current.context);
    s->current = next;
    s->is_saved = false;
    for (size_t i = 0; i < FILES; i++) {
        s->used[i] = (next.kept & parts[i]) == 0 ? s->tried[i] : s->used[i];
    }
    s->suspected &= suspicious(next.flaws);
    if (s->suspected == 0) {
        tls_context_release(s->remembered);
        s->remembered = NULL;
    }
}

/* Compares the certificate with the one in the file `memory`.  After a start, only that file
 * shows that an earlier chain was more complete. */
static void compare_with_memory(struct tls_source *s)
{
    const struct tls_files files = {.cert = s->paths[MEMORY], .ca = s->paths[CA]};
    char ignored[TLS_ERROR_MAX];
    struct tls_context *before = files.cert != NULL && suspicious(s->current.flaws) != 0
                                     ? tls_context_new(&files, ignored)
                                     : NULL;
    if (before != NULL) {
        s->suspected = suspicious(s->current.flaws) & ~tls_find_flaws(before, &s->needs).bits;
    }
    if (s->suspected != 0) {
        s->remembered = before;
    } else {
        tls_context_release(before);
    }
}

static bool have_same_issuer(const struct tls_context *one, const struct tls_context *other)
{
    return sk_X509_num(one->chain) == 0 ||
           X509_issuer_name_cmp(sk_X509_value(one->chain, 0), sk_X509_value(other->chain, 0)) ==
               0;
}

/* Returns the flaws that `next` has and the current files don't. */
static unsigned new_flaws(const struct tls_source *s, struct judged next)
{
    const unsigned untimely = TLS_FLAW_EXPIRED | TLS_FLAW_EARLY;
    unsigned had = s->current.flaws.bits;
    if ((had & untimely) != 0 && (next.flaws.bits & untimely) == 0) {
        return 0; /* No peer accepts the current certificate. */
    }
    if (!have_same_issuer(s->current.context, next.context)) {
        /* If a revocation list is missing here, peers may lack the new CA's list, too. */
        had &= ~(unsigned)TLS_FLAW_LOST;
    }
    return ((next.flaws.bits & ~(unsigned)TLS_FLAWS_SUSPECTED) | suspicious(next.flaws)) & ~had;
}

/* Whether the file has changed since its part of the current context was loaded. */
static bool is_pending(const struct tls_source *s, size_t file)
{
    return memcmp(&s->used[file], &s->tried[file], sizeof s->used[file]) != 0;
}

/* Whether `next` revokes more than `current`, drops a CA, or has a different certificate. */
static bool is_urgent(const struct tls_context *next, const struct tls_context *current)
{
    STACK_OF(X509_CRL) *lists = tls_lists_from_file(next->lists);
    bool urgent = tls_context_lacks_a_ca(next, current) ||
                  (sk_X509_num(next->chain) > 0 &&
                   X509_cmp(sk_X509_value(next->chain, 0), sk_X509_value(current->chain, 0)) != 0);
    for (int i = 0; !urgent && i < sk_X509_CRL_num(lists); i++) {
        urgent =
            tls_lists_compare(current->lists, sk_X509_CRL_value(lists, i)) != TLS_LISTS_INCLUDE;
    }
    sk_X509_CRL_pop_free(lists, X509_CRL_free);
    ERR_clear_error();
    return urgent;
}

/* Loads all parts except those in `keep`, and uses them unless that would get this side's
 * certificate refused.  CAs and lists belong together, so they are separated only if that is
 * urgent. */
static void try_keeping(struct tls_source *s, unsigned keep)
{
    const unsigned harmless =
        TLS_FLAW_LOST | ((keep & TLS_KEEP_OWN) != 0 ? TLS_FLAW_REVOKED | TLS_FLAWS_SUSPECTED : 0);
    char error[TLS_ERROR_MAX];
    const struct judged next = load(s, keep, error);
    if (next.context != NULL && (new_flaws(s, next) & ~harmless) == 0 &&
        (keep == TLS_KEEP_OWN || is_urgent(next.context, s->current.context))) {
        use(s, next);
    } else {
        tls_context_release(next.context);
    }
}

/* Uses what is good in the files, if the CAs or the lists have been refused. */
static void try_parts(struct tls_source *s)
{
    if (is_pending(s, CA) && is_pending(s, CRL) && !s->is_held) {
        try_keeping(s, TLS_KEEP_OWN | TLS_KEEP_LISTS);
    }
    if (is_pending(s, CA) && is_pending(s, CRL)) {
        try_keeping(s, TLS_KEEP_OWN | TLS_KEEP_CAS);
    }
    if ((is_pending(s, CA) || is_pending(s, CRL)) && (is_pending(s, CERT) || is_pending(s, KEY))) {
        try_keeping(s, TLS_KEEP_CAS | TLS_KEEP_LISTS);
    }
}

/* Loads the changed files, and uses them if they have no new flaw.  Returns the time from which
 * a retry may end differently. */
static int64_t try_files(struct tls_source *s)
{
    struct judged next = load(s, /* keep= */ 0, s->refusal);
    if (!s->is_held && (next.context == NULL || new_flaws(s, next) != 0) &&
        (is_pending(s, CA) || is_pending(s, CRL))) {
        try_keeping(s, TLS_KEEP_OWN); /* The current certificate may then have the same flaws. */
    }
    const bool is_good = next.context != NULL && new_flaws(s, next) == 0;
    if (is_good && !s->is_held) {
        use(s, next);
    } else if (is_good) {
        tls_refuse(s->refusal, s->paths[CA], "the port for replicas can't use this file");
        tls_context_release(next.context);
    } else if (next.context != NULL) {
        const struct tls_files files = files_of(s);
        next.flaws.bits = new_flaws(s, next);
        tls_describe_flaws(next.context, next.flaws, &files, &s->needs, s->refusal);
        tls_context_release(next.context);
    }
    try_parts(s);
    const int64_t current_s = s->current.flaws.until_s;
    return next.context != NULL && next.flaws.until_s < current_s ? next.flaws.until_s
                                                                  : current_s;
}

/* ----------------------------------------------------------------- lifetime */

/* Copies a text, unless it is NULL or "". */
static bool copy(const char *text, char **ret_copy)
{
    *ret_copy = text != NULL && text[0] != '\0' ? strdup(text) : NULL;
    return *ret_copy != NULL || text == NULL || text[0] == '\0';
}

struct tls_source *tls_source_open(const struct tls_files *files, const struct tls_needs *needs,
                                   char ret_error[TLS_ERROR_MAX])
{
    const char *const paths[PATHS] = {files->cert,   files->key, files->ca,        files->crl,
                                      files->memory, files->cas, files->readmitted};
    struct tls_source *s = calloc(1, sizeof *s);
    bool copied = s != NULL;
    for (size_t i = 0; i < PATHS && copied; i++) {
        copied = copy(paths[i], &s->paths[i]);
    }
    snprintf(ret_error, TLS_ERROR_MAX, "out of memory");
    if (copied) {
        s->needs = needs != NULL ? *needs : (struct tls_needs){.as_server = false};
        /* Stat the files before loading them, so that a change in between is noticed later. */
        look_at_files(s, s->tried);
        memcpy(s->seen, s->tried, sizeof s->seen);
        if (s->paths[CAS] != NULL) {
            read_history(s);
        }
        use(s, load(s, /* keep= */ 0, ret_error));
    }
    if (!copied || s->current.context == NULL) {
        tls_source_close(s);
        return NULL;
    }
    compare_with_memory(s);
    return s;
}

void tls_source_close(struct tls_source *source)
{
    if (source != NULL) {
        for (size_t i = 0; i < PATHS; i++) {
            free(source->paths[i]);
        }
        tls_history_release(source->history);
        tls_context_release(source->remembered);
        tls_context_release(source->current.context);
        free(source);
    }
}

struct tls_source *tls_source_copy(const struct tls_source *source)
{
    struct tls_source *s = calloc(1, sizeof *s); /* Without paths, no file ever changes. */
    if (s != NULL) {
        s->current.context = tls_context_share(source->current.context);
    }
    return s;
}

void tls_source_set_needs(struct tls_source *source, const struct tls_needs *needs)
{
    if (needs->as_client != source->needs.as_client ||
        needs->as_server != source->needs.as_server ||
        strcmp(needs->host, source->needs.host) != 0) {
        source->needs = *needs;
        source->current.flaws = tls_find_flaws(source->current.context, needs);
    }
}

static void hold(struct tls_source *s, bool is_held)
{
    s->retry_s = s->is_held && !is_held ? 0 : s->retry_s;
    s->is_held = is_held;
}

void tls_source_follow(struct tls_source *source, const struct tls_source *peers)
{
    struct file_version versions[FILES];
    if (source->paths[CA] != NULL && strcmp(source->paths[CA], peers->paths[CA]) == 0) {
        look_at_files(peers, versions);
        hold(source, memcmp(&versions[CA], &peers->used[CA], sizeof versions[CA]) != 0);
    }
}

struct tls_load *tls_source_begin_update(struct tls_source *s, enum tls_update when)
{
    const int64_t now_s = time(NULL);
    if (now_s < s->current.flaws.found_s || now_s > s->current.flaws.until_s) {
        s->current.flaws = tls_find_flaws(s->current.context, &s->needs);
    }
    struct file_version versions[FILES];
    look_at_files(s, versions);
    const bool settled = memcmp(versions, s->seen, sizeof versions) == 0;
    const bool accepted = is_accepted(s);
    const bool changed =
        when == TLS_UPDATE_ALWAYS || accepted || memcmp(versions, s->tried, sizeof versions) != 0;
    const bool retry = s->refusal[0] != '\0' && (now_s > s->retry_s || now_s < s->refused_s);
    memcpy(s->seen, versions, sizeof versions);
    if ((!changed && !retry) || (when == TLS_UPDATE_SETTLED && !settled)) {
        return NULL;
    }
    if (accepted) {
        accept_history(s);
    }
    struct tls_load *load = malloc(sizeof *load);
    if (load != NULL) {
        *load = (struct tls_load){.next = *s, .changed = changed};
        (void)tls_history_share(s->history);
        (void)tls_context_share(s->current.context);
        load->next.remembered = s->remembered != NULL ? tls_context_share(s->remembered) : NULL;
        load->next.refused_s = changed || now_s < s->refused_s ? now_s : s->refused_s;
        memcpy(load->next.tried, versions, sizeof versions);
    }
    return load;
}

uint64_t tls_load_size(const struct tls_load *load)
{
    uint64_t size = 0;
    for (size_t i = 0; i < FILES; i++) {
        size += load->next.tried[i].size;
    }
    /* The lists in use and the undone ones are processed too. */
    static const size_t saved[] = {MEMORY, READMITTED};
    for (size_t i = 0; i < sizeof saved / sizeof saved[0]; i++) {
        struct stat status;
        const char *path = load->next.paths[saved[i]];
        size += path != NULL && stat(path, &status) == 0 ? (uint64_t)status.st_size : 0;
    }
    return size;
}

void tls_load_run(struct tls_load *load)
{
    struct tls_source *s = &load->next;
    const int64_t now_s = time(NULL);
    const int64_t change_s = try_files(s), waited_s = now_s - s->refused_s + RETRY_S_MIN;
    s->retry_s = now_s + (waited_s < RETRY_S_MAX ? waited_s : RETRY_S_MAX);
    s->retry_s = change_s < s->retry_s ? change_s : s->retry_s;
    /* Saving is slow too, so it belongs in this step. */
    if (s->paths[MEMORY] != NULL) {
        (void)tls_source_remember(s);
    }
}

bool tls_source_end_update(struct tls_source *s, struct tls_load *load)
{
    const bool news = load->changed || load->next.current.context != s->current.context;
    tls_source_set_needs(&load->next, &s->needs); /* The needs may have changed meanwhile. */
    hold(&load->next, s->is_held);
    tls_history_release(s->history);
    tls_context_release(s->remembered);
    tls_context_release(s->current.context);
    *s = load->next;
    free(load);
    return news;
}

bool tls_source_update(struct tls_source *s, enum tls_update when)
{
    struct tls_load *load = tls_source_begin_update(s, when);
    if (load == NULL) {
        return false;
    }
    tls_load_run(load);
    return tls_source_end_update(s, load);
}

bool tls_source_remember(struct tls_source *s)
{
    const struct tls_context *c = s->current.context;
    if (s->is_saved) {
        return true;
    }
    s->has_readmitted_file = false;
    /* The history comes first, because until then only `memory` shows what the lists have lost. */
    if (s->history != NULL && !tls_history_write(s->history, s->paths[CAS], s->paths[READMITTED])) {
        return false;
    }
    s->has_readmitted_file = s->history != NULL && tls_history_warns(s->history);
    s->is_saved = tls_write_memory(
        s->paths[MEMORY], s->remembered != NULL ? s->remembered->chain : c->chain, c->lists);
    return s->is_saved;
}

/* ---------------------------------------------------------------- questions */

struct tls_context *tls_source_context(const struct tls_source *source)
{
    return source->current.context;
}

bool tls_source_is_revoked(const struct tls_source *source)
{
    return (source->current.flaws.bits & TLS_FLAW_REVOKED) != 0;
}

bool tls_source_problem(const struct tls_source *s, enum tls_problem kind,
                        char ret_text[TLS_ERROR_MAX])
{
    const struct tls_files files = files_of(s);
    const struct tls_context *c = s->current.context;
    const X509 *unlisted = kind == TLS_PROBLEM_UNLISTED ? tls_lists_unlisted(c->lists) : NULL;
    struct tls_flaws flaws = s->current.flaws;
    char name[TLS_NAMES_MAX] = "";
    /* The lists in the file may not be meant for the CAs that were kept. */
    const unsigned others = TLS_FLAW_HOST | TLS_FLAW_EXPIRED | TLS_FLAWS_SUSPECTED |
                            (is_pending(s, CA) ? TLS_FLAW_LOST : 0);
    flaws.bits &= kind == TLS_PROBLEM_HOST   ? TLS_FLAW_HOST
                  : kind == TLS_PROBLEM_FLAW ? ~others | s->suspected
                                             : 0;
    ret_text[0] = '\0';
    if (kind == TLS_PROBLEM_REFUSED && s->refusal[0] != '\0') {
        snprintf(ret_text, TLS_ERROR_MAX,
                 "the changed files can't be used, so the old ones stay: %.450s", s->refusal);
    } else if (unlisted != NULL) {
        X509_NAME_oneline(X509_get_subject_name(unlisted), name, sizeof name);
        snprintf(ret_text, TLS_ERROR_MAX,
                 "all certificates of the CA %s are refused, because it has no list in \"crl\"; "
                 "remove it from \"ca\", or add its list if you mean to admit all that it issues",
                 name);
    } else if (flaws.bits != 0) {
        tls_describe_flaws(c, flaws, &files, &s->needs, ret_text);
    } else if (s->history != NULL) {
        tls_history_describe(s->history, kind, s->paths[READMITTED], ret_text);
    }
    return ret_text[0] != '\0';
}
