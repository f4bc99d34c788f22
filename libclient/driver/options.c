/* SPDX-License-Identifier: Apache-2.0
 *
 * options.c -- the options of a client: their variables, their defaults and their checks.
 */
#include "libclient/driver/options.h"

#include "libclient/driver/client.h"
#include "libclient/driver/fork_gate.h"
#include "libclient/shared/tls/secret.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#define ENDPOINTS_DEFAULT "127.0.0.1:7400"
enum { DRIFT_PPM_DEFAULT = 10000, CONNECT_MS_DEFAULT = 1000 };

/* The members that have a variable. */
enum setting { ENDPOINTS, CA, CERT, KEY, TLS_NAME, CREDENTIAL, SETTINGS };

static const struct {
    size_t offset;
    const char *member, *variable;
} settings[SETTINGS] = {
#define SETTING(member, variable)                                                              \
    {offsetof(struct lockd_client_options, member), "options->" #member, variable}
    [ENDPOINTS] = SETTING(endpoints, "LOCKD_ENDPOINTS"),
    [CA] = SETTING(ca, "LOCKD_CA"),
    [CERT] = SETTING(cert, "LOCKD_CERT"),
    [KEY] = SETTING(key, "LOCKD_KEY"),
    [TLS_NAME] = SETTING(tls_name, "LOCKD_TLS_NAME"),
    [CREDENTIAL] = SETTING(credential, "LOCKD_CREDENTIAL_FILE"),
#undef SETTING
};

/* Options while they are being checked. */
struct loading {
    struct lockd_client_options options;
    bool from_variable[SETTINGS];
    enum setting faulty;       /* SETTINGS: `fault` names the member itself. */
    char fault[TLS_ERROR_MAX]; /* "": the options are valid. */
};

static const char **value_of(struct loading *l, enum setting setting)
{
    return (const char **)((char *)&l->options + settings[setting].offset);
}

/* ---------------------------------------------------------------- completing */

static bool is_set(const char *text)
{
    return text != NULL && *text != 0;
}

/* Reads a variable that is a switch, as lockctl does. */
static bool is_on(const char *text)
{
    static const char *const off[] = {"", "0", "false", "no", "off"};
    char word[sizeof "false" + 1] = "";
    bool on = text != NULL && sscanf(text, "%6s", word) == 1;
    for (size_t i = 0; i < sizeof off / sizeof off[0]; i++) {
        on = on && strcasecmp(word, off[i]) != 0;
    }
    return on;
}

/* A setuid program must not let its caller choose the cell, or the files that it reads. */
static void read_variables(struct loading *l)
{
    for (enum setting s = 0; s < SETTINGS; s++) {
        const char **value = value_of(l, s);
        if (!is_set(*value)) {
            const char *text = secure_getenv(settings[s].variable);
            l->from_variable[s] = is_set(text);
            *value = is_set(text) ? text : NULL;
        }
    }
    l->options.only_given = l->options.only_given || is_on(secure_getenv("LOCKD_ONLY_GIVEN"));
}

static void set_defaults(struct lockd_client_options *o)
{
    o->endpoints = o->endpoints != NULL ? o->endpoints : ENDPOINTS_DEFAULT;
    o->drift_ppm = o->drift_ppm != 0 ? o->drift_ppm : (uint32_t)DRIFT_PPM_DEFAULT;
    o->connect_ms = o->connect_ms != 0 ? o->connect_ms : (uint32_t)CONNECT_MS_DEFAULT;
}

/* ------------------------------------------------------------------ checking */

/* Records the fault, with the arguments of printf().  False, as a check's result. */
#define REFUSE(l, setting, ...)                                                                \
    ((l)->faulty = (setting), snprintf((l)->fault, sizeof(l)->fault, __VA_ARGS__), false)

static bool check_endpoints(struct loading *l)
{
    uint32_t number;
    const char *fault = engine_check_endpoints(l->options.endpoints, &number);
    return fault == NULL || (number == 0 ? REFUSE(l, ENDPOINTS, "the endpoints: %s", fault)
                                         : REFUSE(l, ENDPOINTS, "endpoint %u: %s", number, fault));
}

static bool are_local(const char *endpoints)
{
    static const char between[] = ", \t\r\n\v\f";
    bool local = true;
    for (const char *at = endpoints + strspn(endpoints, between); *at != 0 && local;) {
        local = strncmp(at, ENGINE_LOCAL, strlen(ENGINE_LOCAL)) == 0;
        at += strcspn(at, ",");
        at += strspn(at, between);
    }
    return local;
}

/* Call if the file of `l->faulty` couldn't be loaded.  An earlier client may have drained it. */
static void mention_pipe(struct loading *l)
{
    struct stat found;
    const size_t used = strlen(l->fault);
    if (stat(*value_of(l, l->faulty), &found) == 0 && S_ISFIFO(found.st_mode)) {
        snprintf(l->fault + used, sizeof l->fault - used,
                 "; a pipe can be read only once, so save its content in a file first");
    }
}

static bool load_credential(struct loading *l, struct connection_tls *tls)
{
    const struct lockd_client_options *o = &l->options;
    if (o->credential != NULL && o->ca == NULL && !are_local(o->endpoints)) {
        return REFUSE(l, CREDENTIAL,
                      "a credential is only sent over TLS; also give ca, the file of the CA that "
                      "issued the replicas' certificates");
    }
    l->faulty = CREDENTIAL;
    if (o->credential == NULL) {
        return true;
    }
    fork_gate_enter();
    const bool is_read = credential_read(o->credential, tls->credential_text, l->fault);
    fork_gate_leave();
    if (!is_read) {
        mention_pipe(l);
    }
    return is_read;
}

/* Returns the file that an error of TLS begins with; CA if it begins with none. */
static enum setting faulty_file(struct loading *l)
{
    for (enum setting s = CA; s <= KEY; s++) {
        const char *path = *value_of(l, s) != NULL ? secret_path(*value_of(l, s)) : NULL;
        if (path != NULL && strncmp(l->fault, path, strlen(path)) == 0 &&
            strchr(": ", l->fault[strlen(path)]) != NULL) {
            return s;
        }
    }
    return CA;
}

static bool load_certificates(struct loading *l, struct connection_tls *tls)
{
    const struct lockd_client_options *o = &l->options;
    const struct tls_files files = {.ca = o->ca, .cert = o->cert, .key = o->key};
    const enum setting given = o->cert != NULL ? CERT : o->key != NULL ? KEY : TLS_NAME;
    if (o->ca == NULL) {
        return *value_of(l, given) == NULL ||
               REFUSE(l, given,
                      "cert, key and the name for TLS have no effect without ca, the file of the "
                      "CA that issued the replicas' certificates");
    }
    if ((o->cert == NULL) != (o->key == NULL)) {
        return REFUSE(l, given, "%s: the file of its %s is missing",
                      secret_path(*value_of(l, given)), given == CERT ? "key" : "certificate");
    }
    fork_gate_enter();
    tls->certificates = tls_source_open(&files, /* needs= */ NULL, l->fault);
    fork_gate_leave();
    if (tls->certificates == NULL) {
        l->faulty = faulty_file(l);
        mention_pipe(l);
    }
    return tls->certificates != NULL;
}

/* False: see `l->fault`. */
static bool load(const struct lockd_client_options *given, struct loading *l,
                 struct connection_tls *ret_tls)
{
    *l = (struct loading){.faulty = SETTINGS};
    *ret_tls = (struct connection_tls){.certificates = NULL};
    if (!client_copy_options(&l->options, sizeof l->options, given)) {
        return REFUSE(l, SETTINGS, "options->" CLIENT_WRONG_SIZE);
    }
    if (l->options.environment) {
        read_variables(l);
    }
    set_defaults(&l->options);
    if (l->options.drift_ppm >= ENGINE_DRIFT_PPM_LIMIT) {
        return REFUSE(l, SETTINGS, "options->drift_ppm must be less than %d",
                      ENGINE_DRIFT_PPM_LIMIT);
    }
    return check_endpoints(l) && load_credential(l, ret_tls) && load_certificates(l, ret_tls);
}

/* Writes the fault after the variable that has caused it, or else, if `with_member` is set, after
 * the member. */
static void print_fault(const struct loading *l, bool with_member, char *text, size_t size)
{
    const char *source = l->faulty == SETTINGS         ? NULL
                         : l->from_variable[l->faulty] ? settings[l->faulty].variable
                         : with_member                 ? settings[l->faulty].member
                                                       : NULL;
    snprintf(text, size, "%s%s%s", source != NULL ? source : "", source != NULL ? ": " : "",
             l->fault);
}

enum lockd_rc client_options_load(const struct lockd_client_options *given,
                                  struct lockd_client_options *ret_options,
                                  struct connection_tls *ret_tls)
{
    struct loading l;
    if (!load(given, &l, ret_tls)) {
        char reason[INVALID_REASON_MAX];
        connection_tls_free(ret_tls);
        print_fault(&l, /* with_member= */ true, reason, sizeof reason);
        return invalid(reason);
    }
    *ret_options = l.options;
    return LOCKD_OK;
}

void lockd_client_check(const struct lockd_client_options *options, char *text, size_t size)
{
    struct loading l;
    struct connection_tls tls;
    if (load(options, &l, &tls)) {
        snprintf(text, size, "%s", "");
    } else {
        print_fault(&l, /* with_member= */ false, text, size);
    }
    connection_tls_free(&tls);
}
