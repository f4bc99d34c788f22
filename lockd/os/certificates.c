/* SPDX-License-Identifier: Apache-2.0
 *
 * certificates.c -- see certificates.h.
 */
#include "lockd/os/certificates.h"

#include <assert.h>
#include <limits.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

enum { LARGE_BYTES = 64 * 1024 };

struct certificates_load {
    struct tls_load *files;
    pthread_t thread;
    atomic_bool done;
    bool again; /* Another load was demanded after this one began. */
};

void certificates_uri(const char *cell, paxos_id replica, char ret_uri[CERTIFICATES_URI_MAX])
{
    static_assert(STORE_CELL_MAX + sizeof "lockd:///replica/65535" <= CERTIFICATES_URI_MAX,
                  "the longest name fits");
    snprintf(ret_uri, CERTIFICATES_URI_MAX, "lockd://%s/replica/%u", cell, replica);
}

struct tls_source *certificates_open(const struct config_tls *config,
                                     const struct tls_needs *needs, const char *data_dir,
                                     const char *name, char ret_error[CONFIG_ERROR_MAX])
{
    static_assert((int)TLS_ERROR_MAX <= (int)CONFIG_ERROR_MAX, "it has room");
    char memory[PATH_MAX], cas[PATH_MAX], readmitted[PATH_MAX];
    snprintf(memory, sizeof memory, "%s/tls-%s.pem", data_dir, name);
    snprintf(cas, sizeof cas, "%s/tls-%s.cas", data_dir, name);
    snprintf(readmitted, sizeof readmitted, "%s/tls-%s.readmitted", data_dir, name);
    const struct tls_files files = {.cert = config->cert,
                                    .key = config->key,
                                    .ca = config->ca,
                                    .crl = config->crl,
                                    .memory = memory,
                                    .cas = cas,
                                    .readmitted = readmitted};
    return tls_source_open(&files, needs, ret_error);
}

/* -------------------------------------------------------------------- updates */

static void *run_load(void *context)
{
    struct certificates_load *load = context;
    tls_load_run(load->files);
    atomic_store(&load->done, true);
    return NULL;
}

/* NULL: there is no memory, or no thread. */
static struct certificates_load *start_load(struct tls_load *files)
{
    struct certificates_load *load = calloc(1, sizeof *load);
    sigset_t all, before;
    if (load == NULL) {
        return NULL;
    }
    load->files = files;
    sigfillset(&all); /* The loop's thread handles signals. */
    pthread_sigmask(SIG_SETMASK, &all, &before);
    if (pthread_create(&load->thread, NULL, run_load, load) != 0) {
        free(load);
        load = NULL;
    }
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return load;
}

static bool end_load(struct tls_source *source, struct certificates_load *load)
{
    struct tls_load *files = load->files;
    pthread_join(load->thread, NULL);
    free(load);
    return tls_source_end_update(source, files);
}

bool certificates_update(struct tls_source *source, struct certificates_load **load, bool now)
{
    bool news = false;
    if (*load != NULL) {
        (*load)->again |= now;
        if (!atomic_load(&(*load)->done)) {
            return false;
        }
        now = (*load)->again;
        news = end_load(source, *load);
        *load = NULL;
    }
    struct tls_load *files =
        tls_source_begin_update(source, now ? TLS_UPDATE_ALWAYS : TLS_UPDATE_SETTLED);
    if (files != NULL && tls_load_size(files) >= LARGE_BYTES) {
        *load = start_load(files);
    }
    if (files != NULL && *load == NULL) {
        tls_load_run(files);
        news |= tls_source_end_update(source, files);
    }
    return news;
}

void certificates_close(struct tls_source *source, struct certificates_load *load)
{
    if (load != NULL) {
        (void)end_load(source, load);
    }
    tls_source_close(source);
}

/* ------------------------------------------------------------------- warnings */

/* Writes that item number `at` ends soon, or has ended. */
static bool is_due(const struct tls_expiry *expiry, unsigned at, int64_t now_s,
                   char ret_warning[TLS_ERROR_MAX])
{
    const struct {
        const char *what;
        struct tls_term term;
    } items[CERTIFICATES_WARNINGS - TLS_PROBLEMS] = {
        {"the certificate", expiry->cert},
        {"the certificate of an intermediate CA", expiry->intermediate},
        {"a certificate of a CA", expiry->ca},
        {"the list of revoked certificates", expiry->crl}};
    const struct tls_term term = items[at].term;
    const time_t until = (time_t)term.until_s;
    struct tm tm;
    char date[32] = "?";
    if (term.until_s == 0 || now_s < term.due_s) {
        return false;
    }
    if (gmtime_r(&until, &tm) != NULL) {
        strftime(date, sizeof date, "%Y-%m-%d %H:%M UTC", &tm);
    }
    snprintf(ret_warning, TLS_ERROR_MAX, "%s %s on %s", items[at].what,
             term.until_s <= now_s ? "has expired" : "expires", date);
    return true;
}

bool certificates_warning(const struct tls_source *source, unsigned kind, uint64_t wall_ms,
                          char ret_warning[TLS_ERROR_MAX])
{
    assert(kind < CERTIFICATES_WARNINGS);
    if (source == NULL) {
        return false;
    }
    const struct tls_expiry expiry = tls_context_expiry(tls_source_context(source));
    return kind < TLS_PROBLEMS
               ? tls_source_problem(source, (enum tls_problem)kind, ret_warning)
               : is_due(&expiry, kind - TLS_PROBLEMS, (int64_t)(wall_ms / 1000), ret_warning);
}

/* ----------------------------------------------------------------- principals */

static bool matches(const char *pattern, const char *name)
{
    const size_t fixed = strlen(pattern) - 1; /* Without the '*'. */
    const size_t size = strlen(name);
    if (pattern[0] == '*') {
        return size >= fixed && strcmp(name + (size - fixed), pattern + 1) == 0;
    }
    return pattern[fixed] == '*' ? strncmp(name, pattern, fixed) == 0
                                 : strcmp(name, pattern) == 0;
}

/* The entry that fits the name best: the name itself, or else the longest with a '*'. */
static const struct config_identity *find_identity(const struct config *config,
                                                   const char *name)
{
    const struct config_identity *best = NULL;
    for (uint32_t i = 0; i < config->identities_count; i++) {
        const struct config_identity *identity = &config->identities[i];
        if (strcmp(identity->name, name) == 0) {
            return identity;
        }
        if (matches(identity->name, name) &&
            (best == NULL || strlen(identity->name) > strlen(best->name))) {
            best = identity;
        }
    }
    return best;
}

static bool is_replica(const char *name)
{
    return matches("lockd://*", name) && strstr(name, "/replica/") != NULL &&
           strlen(name) < CERTIFICATES_URI_MAX;
}

bool certificates_admit_to_znodes(const struct tls_stream *stream,
                                  char ret_error[CERTIFICATES_PROBLEM_MAX])
{
    snprintf(ret_error, CERTIFICATES_PROBLEM_MAX, "it has the certificate of a read replica");
    return !tls_stream_is_read_only(stream, /* ret_uri= */ NULL);
}

bool certificates_identify(const struct config *config, const struct tls_stream *stream,
                           struct certified *ret_who, char ret_error[CERTIFICATES_PROBLEM_MAX])
{
    char name[TLS_NAME_MAX], first[TLS_NAME_MAX] = "";
    const struct config_identity *identity = NULL;
    *ret_who = (struct certified){.principal = ""};
    /* The other names of a read-only certificate would give it the rights of a replica. */
    const bool is_read_only = tls_stream_is_read_only(stream, first);
    if (is_read_only) {
        identity = find_identity(config, first);
    }
    for (size_t at = 0; !is_read_only && tls_stream_name(stream, at, name); at++) {
        if (identity == NULL && name[0] != '\0') {
            identity = find_identity(config, name);
        }
        if (first[0] == '\0') {
            memcpy(first, name, sizeof first);
        }
        if (ret_who->replica[0] == '\0' && is_replica(name)) {
            memcpy(ret_who->replica, name, strlen(name) + 1);
        }
    }
    if (identity != NULL) {
        memcpy(ret_who->principal, identity->principal, sizeof identity->principal);
        return true;
    }
    if (is_read_only || is_replica(first)) {
        first[LEASE_PRINCIPAL_MAX] = '\0'; /* A cell with a long name must reach others, too. */
    }
    if (!config_is_principal(first)) {
        snprintf(ret_error, CERTIFICATES_PROBLEM_MAX,
                 "the name \"%.150s\" in this certificate can't be a principal; \"identities\" in "
                 "lockd.conf can give it one",
                 first);
        return false;
    }
    memcpy(ret_who->principal, first, strlen(first) + 1);
    return true;
}
