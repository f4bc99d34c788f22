/* SPDX-License-Identifier: Apache-2.0
 *
 * output.c -- prints errors, and escapes users' bytes.
 *
 * Results go to standard output, everything else to standard error.  A message names the
 * subcommand, the node, what is wrong, and what to do about it.
 */
#include "tools/lockctl/lockctl.h"

#include "lease/api/group_map.h"
#include "libclient/driver/raw.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { TROUBLE_SIZE = 512 };

/* ------------------------------------------------------------------- errors */

/* Might a terminal interpret byte `i`?  Control characters are the bytes below 0x20, 0x7f, and
 * in UTF-8 also 0xc2 with a byte below 0xa0. */
static bool is_control(const char *bytes, size_t size, size_t i, bool utf8)
{
    const unsigned char c = (unsigned char)bytes[i];
    const unsigned char last = i > 0 ? (unsigned char)bytes[i - 1] : 0;
    const unsigned char next = i + 1 < size ? (unsigned char)bytes[i + 1] : 0;
    return c < 0x20 || c == 0x7f ||
           (c >= 0x80 && (!utf8 || (c == 0xc2 && next < 0xa0) || (last == 0xc2 && c < 0xa0)));
}

/* Prints a text to standard error, with its control characters escaped. */
static void put_clean(const char *text)
{
    const size_t size = strlen(text);
    const bool utf8 = is_utf8(text, size);
    for (size_t i = 0; i < size; i++) {
        if (is_control(text, size, i, utf8)) {
            fprintf(stderr, "\\x%02x", (unsigned char)text[i]);
        } else {
            fputc(text[i], stderr);
        }
    }
}

void put_message(const char *format, va_list arguments)
{
    char *text = NULL;
    if (vasprintf(&text, format, arguments) >= 0) {
        put_clean(text);
        free(text);
    } else {
        fputs("out of memory", stderr);
    }
}

static void put_subject(const struct lockctl *ctl, const char *name)
{
    fprintf(stderr, "lockctl: %s%s%s: ", command_name(ctl), name != NULL ? " " : "",
            name != NULL ? name : "");
}

/* May a message be printed?  While lockctl holds something, only if that doesn't block.  If
 * nothing reads standard error, the lease could end during the wait. */
static bool can_print(const struct lockctl *ctl)
{
    struct pollfd errors = {.fd = STDERR_FILENO, .events = POLLOUT};
    return !ctl->holds || poll(&errors, 1, /* timeout= */ 0) != 0;
}

static void print_message(const struct lockctl *ctl, const char *name, const char *format,
                          va_list arguments)
{
    put_subject(ctl, name);
    put_message(format, arguments);
    fputc('\n', stderr);
}

void print_error(const struct lockctl *ctl, const char *name, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    if (can_print(ctl)) {
        print_message(ctl, name, format, arguments);
    }
    va_end(arguments);
}

void print_verbose(const struct lockctl *ctl, const char *name, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    if (ctl->verbose) {
        print_message(ctl, name, format, arguments);
    }
    va_end(arguments);
}

void forget_log(struct lockctl *ctl)
{
    for (size_t i = 0; i < LOGGED_MAX; i++) {
        free(ctl->logged[i]);
        ctl->logged[i] = NULL;
    }
}

/* Was this text not printed lately?  While there is no master, the client retries many times a
 * second, and logs the reason each time. */
static bool is_new(struct lockctl *ctl, const char *text)
{
    for (size_t i = 0; i < LOGGED_MAX; i++) {
        if (ctl->logged[i] != NULL && strcmp(ctl->logged[i], text) == 0) {
            return false;
        }
    }
    free(ctl->logged[ctl->logged_next]);
    ctl->logged[ctl->logged_next] = strdup(text);
    ctl->logged_next = (ctl->logged_next + 1) % LOGGED_MAX;
    return true;
}

void print_log(void *context, enum lockd_severity severity, const char *text)
{
    struct lockctl *ctl = context;
    if (!can_print(ctl)) {
        return;
    }
    if (severity != LOCKD_DEBUG) {
        forget_log(ctl);
    } else if (!is_new(ctl, text)) {
        return;
    }
    fputs("lockctl: ", stderr);
    put_clean(text);
    fputc('\n', stderr);
}

static enum exit_code exit_code_of(enum lockd_rc rc)
{
    switch (rc) {
    case LOCKD_OK:
        return EXIT_DONE;
    case LOCKD_E_BAD_NAME:
    case LOCKD_E_TOO_LARGE:
    case LOCKD_E_INVALID:
        return EXIT_USAGE;
    case LOCKD_E_CONFLICT:
    case LOCKD_E_LOCKED:
    case LOCKD_E_EXISTS:
    case LOCKD_E_NOT_EMPTY:
    case LOCKD_E_WRONG_KIND:
    case LOCKD_E_STALE:
        return EXIT_CONFLICT;
    case LOCKD_E_NO_NODE:
    case LOCKD_E_NO_ACL:
        return EXIT_NO_NODE;
    case LOCKD_E_UNAVAILABLE:
        return EXIT_UNAVAILABLE;
    case LOCKD_E_UNKNOWN:
        return EXIT_UNKNOWN;
    case LOCKD_E_TIMEOUT:
    case LOCKD_E_OVERLOADED:
    case LOCKD_E_LOCK_DELAY:
    case LOCKD_E_TOO_OLD:
        return EXIT_AGAIN;
    case LOCKD_E_DENIED:
        return EXIT_DENIED;
    case LOCKD_E_EXPIRED:
    case LOCKD_E_NOT_HELD:
        return EXIT_LOST;
    case LOCKD_E_CANCELLED:
    case LOCKD_E_CLOSED:
    case LOCKD_E_NO_MEMORY:
    case LOCKD_E_SYSTEM:
    case LOCKD_E_PROTOCOL:
    case LOCKD_E_FORKED:
        return EXIT_OTHER;
    }
    return EXIT_OTHER;
}

const char *identity_advice(const struct lockctl *ctl)
{
    if (ctl->credential != NULL) {
        return "; check --credential, or ask an administrator for a new one";
    }
    return ctl->ca != NULL && ctl->cert == NULL
               ? "; give your certificate with --cert and --key, or a credential with --credential"
               : "";
}

const char *endpoint_advice(const struct lockctl *ctl, const char *advice)
{
    return advice[0] == 0 && strcmp(ctl->endpoints, DEFAULT_ENDPOINTS) == 0
               ? "; name the cell with --endpoints or LOCKD_ENDPOINTS"
               : advice;
}

static void put_unreached(const struct lockctl *ctl, const char *trouble, bool refused)
{
    fputs("no master has answered, so nothing was done", stderr);
    if (trouble[0] != 0) {
        fputs("; ", stderr);
        put_clean(trouble);
    }
    const char *advice = endpoint_advice(ctl, "");
    fputs(refused ? "" : advice[0] != 0 ? advice : "; see: lockctl health", stderr);
}

enum exit_code report_no_master(const struct lockctl *ctl, const char *name, const char *trouble,
                                bool refused)
{
    put_subject(ctl, name);
    put_unreached(ctl, trouble, refused);
    fputc('\n', stderr);
    return EXIT_UNAVAILABLE;
}

static void put_no_master(const struct lockctl *ctl, const struct lockd_answer *answer)
{
    if (answer != NULL && answer->epoch != 0) {
        put_clean(answer->detail); /* A master of a group has answered, with `paused`. */
        return;
    }
    char trouble[TROUBLE_SIZE];
    lockd_client_trouble(ctl->client, trouble, sizeof trouble);
    if (answer != NULL && answer->detail != NULL && answer->detail[0] != 0 &&
        strncmp(trouble, answer->detail, strlen(answer->detail)) != 0) {
        snprintf(trouble, sizeof trouble, "%s",
                 answer->detail); /* In a group it has the cell. */
    }
    put_unreached(ctl, trouble, client_is_refused(ctl->client));
}

/* Prints a name for a command that the user can paste into a shell. */
static void put_quoted(const char *name, size_t size)
{
    const bool plain = strcspn(name, " !\"#$&'()*;<>?[\\]`{|}~") >= size;
    fputs(plain ? "" : "'", stderr);
    for (size_t i = 0; i < size; i++) {
        if (name[i] == '\'') {
            fputs("'\\''", stderr);
        } else {
            fputc(name[i], stderr);
        }
    }
    fputs(plain ? "" : "'", stderr);
}

static void put_unknown(const char *name, const struct lockd_answer *answer)
{
    fputs("the outcome is unknown: no answer came, and it may or may not have been done",
          stderr);
    if (answer != NULL && answer->detail != NULL && answer->detail[0] != 0) {
        fputs(" (", stderr);
        put_clean(answer->detail);
        fputs(")", stderr);
    }
    if (name != NULL) {
        fputs("; check with: lockctl stat ", stderr);
        put_quoted(name, strlen(name));
    }
}

/* Whether the name is known to begin with /ls/local, which is valid in every cell. */
static bool is_local(const char *name)
{
    return name != NULL && (strcmp(name, "/ls/local") == 0 ||
                            strncmp(name, "/ls/local/", strlen("/ls/local/")) == 0);
}

static bool is_group_file(const char *name)
{
    const char *path = strncmp(name, "/ls/", 4) == 0 ? strchr(name + 4, '/') : NULL;
    return path != NULL && strcmp(path + 1, GROUP_FILE) == 0;
}

/* Returns the advice to let the running command create missing directories, if it can. */
static const char *parents_advice(const struct lockctl *ctl)
{
    if (strcmp(command_name(ctl), "txn") == 0) {
        return "add \"parents\": true to the operation, or ";
    }
    return has_unused_option(ctl, "parents") ? "give -p, or " : "";
}

/* Prints why a call failed, and adds what the user can do. */
static void put_refusal(const struct lockctl *ctl, const char *name, enum lockd_rc rc,
                        const struct lockd_answer *answer, bool creates)
{
    const bool has_detail = answer != NULL && answer->detail != NULL && answer->detail[0] != 0;
    put_clean(has_detail ? answer->detail : lockd_strerror(rc));
    if (rc == LOCKD_E_NO_NODE && creates) {
        const char *slash = strrchr(name, '/');
        fprintf(stderr, "; %screate the directory with: lockctl mkdir -p ", parents_advice(ctl));
        put_quoted(name, slash != NULL ? (size_t)(slash - name) : 0);
    } else if (rc == LOCKD_E_CONFLICT && answer != NULL && answer->has_stat) {
        fprintf(stderr, ": it is %llu, at revision %llu",
                (unsigned long long)answer->stat.generation,
                (unsigned long long)answer->stat.revision);
    } else if (rc == LOCKD_E_LOCKED && name != NULL) {
        fputs("; see: lockctl locks ", stderr);
        put_quoted(name, strlen(name));
    } else if (rc == LOCKD_E_WRONG_KIND) {
        /* The cell doesn't distinguish the node from a file on the way to it. */
        fputs("; lockctl ls -l shows the kind of the node and of those above it", stderr);
    } else if (rc == LOCKD_E_NOT_EMPTY) {
        fputs("; lockctl rm -r deletes it with everything in it", stderr);
    } else if (rc == LOCKD_E_DENIED && has_detail && answer->epoch == 0) {
        /* The port has refused the client, so the request hasn't reached the cell's state. */
        fputs(identity_advice(ctl), stderr);
    } else if (rc == LOCKD_E_DENIED && name != NULL && is_group_file(name)) {
        fputs("; in a group this file is the map, which only lockctl group changes", stderr);
    } else if (rc == LOCKD_E_DENIED && name != NULL) {
        fprintf(stderr,
                "; lockctl whoami prints your principal, and an administrator can list the rights "
                "with: lockctl acl get %s%s",
                name, creates ? ", or on its directory if it doesn't exist" : "");
    } else if (rc == LOCKD_E_NO_ACL) {
        fputs("; create it first, with one principal per line; see lockctl acl --help",
              stderr);
    } else if (rc == LOCKD_E_TOO_OLD) {
        fputs("; allow a larger --max-age, or ask the master with --level linearizable",
              stderr);
    } else if (rc == LOCKD_E_BAD_NAME && !is_local(name) &&
               (answer == NULL || answer->epoch == 0)) {
        /* With an epoch, the name was valid, and a rule of groups has refused the request. */
        fputs("; /ls/ must be followed by local, by this cell's own name, which lockctl status "
              "shows, or by its group's name",
              stderr);
    } else if (rc == LOCKD_E_TOO_LARGE && !has_detail) {
        fputs("; split it", stderr);
    } else if (rc == LOCKD_E_OVERLOADED && answer != NULL && answer->quota != NULL) {
        fputs("; delete something, or ask an operator to raise it with lockctl quota", stderr);
    }
}

/* lockd_strerror() refers programmers to errno. */
static void put_system_error(int error)
{
    fprintf(stderr, "%s%s", error != 0 ? strerror(error) : "the operating system refused",
            error == EMFILE ? "; raise the limit with ulimit -n" : "");
}

enum exit_code report_failure(const struct lockctl *ctl, const char *name, enum lockd_rc rc,
                              const struct lockd_answer *answer, bool creates)
{
    const int error = errno;
    put_subject(ctl, rc == LOCKD_E_BAD_NAME ? NULL : name); /* It may be a misplaced secret. */
    if (rc == LOCKD_E_SYSTEM) {
        put_system_error(error);
    } else if (rc == LOCKD_E_UNAVAILABLE) {
        put_no_master(ctl, answer);
    } else if (rc == LOCKD_E_UNKNOWN && answer != NULL && answer->revision != 0 &&
               answer->detail[0] != 0) {
        put_clean(answer->detail); /* One cell of a group has executed it. */
    } else if (rc == LOCKD_E_UNKNOWN) {
        put_unknown(name, answer);
    } else {
        put_refusal(ctl, name, rc, answer, creates);
    }
    fputc('\n', stderr);
    return exit_code_of(rc);
}

void print_escaped(const char *bytes, size_t size)
{
    const bool utf8 = is_utf8(bytes, size);
    for (size_t i = 0; i < size; i++) {
        const unsigned char c = (unsigned char)bytes[i];
        if (c == '\n') {
            fputs("\\n", stdout);
        } else if (c == '\\') {
            fputs("\\\\", stdout);
        } else if (is_control(bytes, size, i, utf8)) {
            printf("\\x%02x", c);
        } else {
            putchar(c);
        }
    }
}

void end_with_znodes(uint64_t znodes)
{
    if (znodes > 0) {
        printf(", %" PRIu64 " znode%s", znodes, znodes == 1 ? "" : "s");
    }
    putchar('\n');
}

void put_shell_word(FILE *file, const char *word)
{
    const bool plain = strspn(word, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
                                    "0123456789_./:,@+-") == strlen(word);
    fputs(plain ? "" : "'", file);
    for (; *word != 0; word++) {
        fputs(*word == '\'' ? "'\\''" : (char[]){*word, 0}, file);
    }
    fputs(plain ? "" : "'", file);
}
