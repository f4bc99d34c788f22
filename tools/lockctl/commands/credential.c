/* SPDX-License-Identifier: Apache-2.0
 *
 * credential.c -- lockctl credential, which creates, lists and revokes the credentials by which
 * clients authenticate, and lockctl whoami.
 *
 * The cell has a file acl/credentials/ID for each credential, with the principal and a hash.
 * The secret itself is only in what `create` prints.
 */
#include "libclient/shared/tls/credential.h"
#include "paxos/base/hex.h"
#include "tools/lockctl/cli/commands.h"
#include "tools/lockctl/client/master.h"
#include "tools/lockctl/commands/read.h"
#include "tools/lockctl/os/clock.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define DIRECTORY "/ls/local/acl/credentials"

enum {
    PRINCIPAL_MAX = 64,
    NAME_SIZE = sizeof DIRECTORY + 1 + CREDENTIAL_ID,
    CONTENT_MAX = PRINCIPAL_MAX + sizeof " sha256:" + (size_t)2 * CREDENTIAL_HASH,
};

static bool is_principal(const char *text)
{
    for (const char *c = text; *c != '\0'; c++) {
        if (*c <= ' ' || *c > '~' || *c == '#') {
            return false;
        }
    }
    return text[0] != '\0' && strlen(text) <= PRINCIPAL_MAX && strcmp(text, "*") != 0 &&
           strcmp(text, "root") != 0;
}

/* ---------------------------------------------------------------------- create */

/* Creates the directory of credentials if it is missing, and checks that not everyone can write
 * there.  Otherwise the cell wouldn't accept the credentials in it. */
static enum exit_code prepare(const struct lockctl *ctl)
{
    struct lockd_answer *answer = NULL;
    enum exit_code code = EXIT_DONE;
    enum lockd_rc rc = lockd_create(ctl->client, /* session= */ NULL, DIRECTORY,
                                    LOCKD_DIRECTORY, (int)ctl->timeout_ms, &answer);
    if (rc == LOCKD_OK || rc == LOCKD_E_EXISTS) {
        lockd_answer_free(answer);
        answer = NULL;
        rc = lockd_get_acl(ctl->client, DIRECTORY, /* options= */ NULL, (int)ctl->timeout_ms,
                           &answer);
    }
    if (rc == LOCKD_E_NO_NODE) {
        print_error(ctl, /* name= */ NULL,
                    "there are no access lists yet, so any client could create credentials; create "
                    "the first list as \"lockctl acl --help\" shows");
        code = EXIT_CONFLICT;
    } else if (rc != LOCKD_OK) {
        code = report_failure(ctl, DIRECTORY, rc, answer, /* creates= */ true);
    } else if (answer->acl->write[0] == '\0' ||
               strcmp(answer->acl->write, answer->acl->change) != 0) {
        print_error(ctl, /* name= */ NULL,
                    "acl/credentials must have the same list for write and change, for example: "
                    "lockctl acl set --write admins --change admins acl/credentials");
        code = EXIT_CONFLICT;
    }
    lockd_answer_free(answer);
    return code;
}

/* Writes the credential's file in the cell, and its name to `ret_name`. */
static enum exit_code store(const struct lockctl *ctl, const char *credential,
                            const char *principal, char ret_name[NAME_SIZE])
{
    struct credential_digest digest;
    char hash[2 * CREDENTIAL_HASH + 1], content[CONTENT_MAX];
    struct lockd_answer *answer = NULL;
    if (!credential_parse(credential, strlen(credential), &digest)) {
        return EXIT_OTHER;
    }
    hex_encode(digest.hash, sizeof digest.hash, hash);
    hash[sizeof hash - 1] = '\0';
    snprintf(ret_name, NAME_SIZE, DIRECTORY "/%016" PRIx64, digest.id);
    const int size = snprintf(content, sizeof content, "%s sha256:%s", principal, hash);
    const enum lockd_rc rc =
        lockd_put(ctl->client, /* session= */ NULL, ret_name, content, (size_t)size,
                  /* if_generation= */ 0, (int)ctl->timeout_ms, &answer);
    const enum exit_code code =
        rc == LOCKD_OK ? EXIT_DONE
                       : report_failure(ctl, ret_name, rc, answer, /* creates= */ true);
    lockd_answer_free(answer);
    return code;
}

/* Opens the new file `path`, which only the user may read, or standard output if `path` is
 * NULL. */
static FILE *open_output(const struct lockctl *ctl, const char *path)
{
    const int fd = path == NULL ? dup(STDOUT_FILENO)
                                : open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    FILE *out = fd >= 0 ? fdopen(fd, "we") : NULL;
    if (out == NULL) {
        print_error(ctl, /* name= */ NULL, "%s: %s",
                    path == NULL ? "standard output" : "can't create the file",
                    strerror(errno));
    }
    return out;
}

/* Deletes a credential's file.  A lock prevents that, but no write, and an empty file matches no
 * secret. */
static enum exit_code remove_file(const struct lockctl *ctl, const char *name)
{
    struct lockd_answer *answer = NULL;
    enum lockd_rc rc = lockd_delete(ctl->client, /* session= */ NULL, name, LOCKD_ANY,
                                    (int)ctl->timeout_ms, &answer);
    if (rc == LOCKD_E_LOCKED) {
        lockd_answer_free(answer);
        answer = NULL;
        rc = lockd_put(ctl->client, /* session= */ NULL, name, "", /* size= */ 0, LOCKD_ANY,
                       (int)ctl->timeout_ms, &answer);
        if (rc == LOCKD_OK) {
            print_error(ctl, name,
                        "the credential is revoked, but its file is locked and was only emptied; "
                        "delete it later with lockctl rm");
        }
    }
    const enum exit_code code =
        rc == LOCKD_OK ? EXIT_DONE : report_failure(ctl, name, rc, answer, /* creates= */ false);
    lockd_answer_free(answer);
    return code;
}

static enum exit_code make(const struct lockctl *ctl, const char *principal, FILE *out)
{
    char credential[CREDENTIAL_TEXT + 1], name[NAME_SIZE];
    if (!credential_make(credential)) {
        print_error(ctl, /* name= */ NULL, "can't get random numbers");
        return EXIT_OTHER;
    }
    enum exit_code code = store(ctl, credential, principal, name);
    if (code == EXIT_DONE && (fprintf(out, "%s\n", credential) < 0 || fflush(out) != 0)) {
        print_error(ctl, /* name= */ NULL, "can't write the credential: %s", strerror(errno));
        remove_file(ctl, name); /* The secret is lost. */
        code = EXIT_OTHER;
    }
    return code;
}

struct create_line {
    const char *path; /* NULL: standard output. */
};

static const struct option_row new_credential_options[] = {
    {"file", .argument = "FILE", SETS_TEXT(struct create_line, path), .completes = COMPLETE_FILE,
     .help = "write the credential to the new FILE, which only you may read, instead of "
             "printing it"},
    OPTIONS_END};

static enum exit_code create_credential(struct lockctl *ctl, int argc, char **argv)
{
    struct create_line line = {.path = NULL};
    if (!parse_options(ctl, argc, argv, &line)) {
        return EXIT_USAGE;
    }
    if (argc - optind != 1 || !is_principal(argv[optind])) {
        return usage_error(ctl, "expected one PRINCIPAL: 1 to %d printable characters without "
                                "spaces and #, neither \"*\" nor \"root\"",
                           PRINCIPAL_MAX);
    }
    enum exit_code code = prepare(ctl);
    FILE *out = code == EXIT_DONE ? open_output(ctl, line.path) : NULL;
    if (out == NULL) {
        return code == EXIT_DONE ? EXIT_USAGE : code;
    }
    code = make(ctl, argv[optind], out);
    fclose(out);
    if (code != EXIT_DONE && line.path != NULL) {
        unlink(line.path);
    }
    return code;
}

/* ----------------------------------------------------------------- list, revoke */

struct credential_scan {
    const struct lockctl *ctl;
    const char *principal; /* NULL: all principals. */
    bool revoke;
    size_t count;
    enum exit_code failure;      /* EXIT_UNKNOWN if any outcome is, else the first failure. */
    char own[CREDENTIAL_ID + 1]; /* The id of the credential that lockctl uses; may be "". */
    bool has_skipped_own;
};

static void print_one(const struct credential_scan *w, const char *id, const char *principal,
                      uint64_t modified_ms)
{
    char time[32];
    time_text(modified_ms, time);
    if (w->ctl->output == OUTPUT_JSON) {
        printf("{\"id\":\"%s\",\"principal\":\"%s\",\"created_ms\":%" PRIu64 "}\n", id, principal,
               modified_ms);
        return;
    }
    if (w->ctl->output == OUTPUT_TABLE && w->count == 1) {
        printf("%-*s  %-20s  %s\n", CREDENTIAL_ID, "ID", "CREATED", "PRINCIPAL");
    }
    printf("%s  %s  %s\n", id, time, principal);
}

/* Lists or revokes the credential with this id, if it belongs to the wanted principal. */
static enum exit_code visit(struct credential_scan *w, const char *id)
{
    char name[sizeof DIRECTORY + 256];
    struct lockd_answer *answer = NULL;
    enum exit_code code = EXIT_DONE;
    snprintf(name, sizeof name, DIRECTORY "/%s", id);
    const enum lockd_rc rc =
        lockd_get(w->ctl->client, name, /* options= */ NULL, (int)w->ctl->timeout_ms, &answer);
    if (rc == LOCKD_OK) {
        char principal[PRINCIPAL_MAX + 1] = "";
        const char *content = answer->content_size > 0 ? answer->content : "";
        const size_t size = strcspn(content, " \n");
        if (size <= PRINCIPAL_MAX) {
            memcpy(principal, content, size);
            principal[size] = '\0';
        }
        if (is_principal(principal) &&
            (w->principal == NULL || strcmp(principal, w->principal) == 0)) {
            code = w->revoke ? remove_file(w->ctl, name) : EXIT_DONE;
            w->count += code == EXIT_DONE;
            if (code == EXIT_DONE) {
                print_one(w, id, principal, answer->stat.modified_ms);
            }
        }
    } else if (rc != LOCKD_E_NO_NODE) { /* A missing file was revoked after it was listed. */
        code = report_failure(w->ctl, name, rc, answer, /* creates= */ false);
    }
    lockd_answer_free(answer);
    return code;
}

/* One failure must not spare the principal's other credentials, unless no master answers.  While a
 * cell of a group is down, for example, each revocation has an unknown outcome. */
static enum exit_code visit_and_continue(struct credential_scan *w, const char *id)
{
    const enum exit_code code = visit(w, id);
    if (w->failure == EXIT_DONE || code == EXIT_UNKNOWN) {
        w->failure = code;
    }
    return w->revoke && code != EXIT_UNAVAILABLE ? EXIT_DONE : code;
}

static enum exit_code visit_each(void *context, const struct lockd_entry *entry)
{
    struct credential_scan *w = context;
    if (strcmp(entry->name, w->own) == 0) {
        w->has_skipped_own = true;
        return EXIT_DONE;
    }
    return visit_and_continue(w, entry->name);
}

/* Visits lockctl's own credential last, because its revocation closes the connection. */
static enum exit_code visit_all(struct credential_scan *w)
{
    enum exit_code code = read_directory(w->ctl, DIRECTORY, /* options= */ NULL,
                                         "there are no credentials yet", visit_each, w);
    if (code == EXIT_DONE && w->has_skipped_own) {
        code = visit_and_continue(w, w->own);
    }
    return w->failure != EXIT_DONE ? w->failure : code;
}

static enum exit_code list_credentials(struct lockctl *ctl, int argc, char **argv)
{
    parse_no_options(ctl, argc, argv);
    if (argc - optind > 1) {
        return usage_error(ctl, "expected at most one PRINCIPAL");
    }
    struct credential_scan w = {.ctl = ctl, .principal = optind < argc ? argv[optind] : NULL};
    return visit_all(&w);
}

/* Copies a credential's id in lower case.  Returns false if the text isn't an id. */
static bool take_id(const char *text, char ret_id[CREDENTIAL_ID + 1])
{
    if (strlen(text) != CREDENTIAL_ID ||
        strspn(text, "0123456789abcdefABCDEF") != CREDENTIAL_ID) {
        return false;
    }
    snprintf(ret_id, CREDENTIAL_ID + 1, "%016" PRIx64, (uint64_t)strtoull(text, NULL, 16));
    return true;
}

static void find_own(struct credential_scan *w)
{
    const char *path = w->ctl->credential;
    char text[CREDENTIAL_TEXT + 1], error[CREDENTIAL_ERROR_MAX];
    struct credential_digest digest;
    struct stat file;
    /* A pipe can't be read twice. */
    if (path != NULL && stat(path, &file) == 0 && S_ISREG(file.st_mode) &&
        credential_read(path, text, error) && credential_parse(text, strlen(text), &digest)) {
        snprintf(w->own, sizeof w->own, "%016" PRIx64, digest.id);
    }
    explicit_bzero(text, sizeof text);
}

static enum exit_code revoke_credentials(struct lockctl *ctl, int argc, char **argv)
{
    parse_no_options(ctl, argc, argv);
    if (argc - optind != 1) {
        return usage_error(ctl, "expected one ID or PRINCIPAL");
    }
    const char *whose = argv[optind];
    char id[CREDENTIAL_ID + 1];
    struct credential_scan w = {.ctl = ctl, .revoke = true};
    if (strncmp(whose, CREDENTIAL_PREFIX, strlen(CREDENTIAL_PREFIX)) == 0 &&
        strlen(whose) == CREDENTIAL_TEXT) {
        return usage_error(ctl, "give the id of the credential, which is the part between the "
                                "underscores, and never the whole credential");
    }
    enum exit_code code = take_id(whose, id) ? visit(&w, id) : EXIT_DONE;
    if (code == EXIT_DONE && w.count == 0) {
        w.principal = whose;
        find_own(&w);
        code = visit_all(&w);
    }
    if (code == EXIT_DONE && w.count == 0) {
        print_error(ctl, /* name= */ NULL,
                    "there is no such credential; see: lockctl credential list");
        code = EXIT_NO_NODE;
    }
    return code;
}

const struct command credential_command = {
    .name = "credential",
    .run = run_verb,
    .driver = DRIVER_THREAD,
    .stops_at_operand = true,
    .forms = {{.verb = "create", .operands = "PRINCIPAL",
               .run = create_credential, .options = new_credential_options,
               .help = "print a new credential for PRINCIPAL; the cell stores only its hash"},
              {.verb = "list", .operands = "[PRINCIPAL]", .run = list_credentials,
               .help = "print the id, creation time and principal of each credential"},
              {.verb = "revoke", .operands = "{ID | PRINCIPAL}", .run = revoke_credentials,
               .help = "revoke the credential with this ID, or all of PRINCIPAL's, and close "
                       "the connections that use them"}},
    .summary = "Create, list and revoke the credentials that authenticate clients.",
    .text = "A client sends its credential over TLS or to a local socket. Pass it to lockctl\n"
            "with --credential FILE or LOCKD_CREDENTIAL_FILE.\n",
    .notes = "You need the right to write acl/credentials, which inherits its ACLs from the\n"
             "directory acl.\n"};

/* ---------------------------------------------------------------------- whoami */

static enum exit_code ask(struct master *m)
{
    struct wire_request request = {
        .method = OP_CLIENT_IDENTIFY, .if_generation = LEASE_ANY, .if_instance = LEASE_ANY};
    struct wire_reply reply;
    /* A follower may not know a new credential yet, but a local socket has its own principal. */
    const bool local = cell_is_local(m->cell) &&
                       cell_call(m->cell, /* endpoint= */ 0, &request,
                                 clock_now_ms() + m->ctl->timeout_ms, &reply) == CELL_ANSWERED;
    const enum exit_code code = local ? EXIT_DONE : master_ask(m, &request, &reply);
    if (code != EXIT_DONE) {
        return code;
    }
    if (reply.error != WIRE_OK) {
        (void)master_refused(m, &reply);
        return reply.error == WIRE_DENIED ? EXIT_DENIED : EXIT_OTHER;
    }
    if (m->ctl->output == OUTPUT_JSON) {
        printf("{\"principal\":\"%.*s\",\"identity\":\"%.*s\"%s}\n", width(reply.principal),
               reply.principal.chars, width(reply.identity), reply.identity.chars,
               reply.is_operator ? ",\"operator\":true" : "");
    } else {
        printf("%.*s\n", width(reply.principal), reply.principal.chars);
        print_verbose(m->ctl, /* name= */ NULL, "because of the %.*s%s", width(reply.identity),
                      reply.identity.chars, reply.is_operator ? "; an operator" : "");
    }
    return EXIT_DONE;
}

static enum exit_code cmd_whoami(struct lockctl *ctl, int argc, char **argv)
{
    struct master m;
    parse_no_options(ctl, argc, argv);
    if (argc > optind) {
        return usage_error(ctl, "expected no arguments");
    }
    if (!master_begin(&m, ctl)) {
        return EXIT_OTHER;
    }
    const enum exit_code code = ask(&m);
    master_end(&m);
    return code;
}

const struct command whoami_command = {
    .name = "whoami",
    .run = cmd_whoami,
    .driver = DRIVER_COMMAND,
    .forms = {{.operands = ""}},
    .summary = "Print your principal, the name under which ACLs list you.",
    .text = "The principal comes from your credential, or else from your certificate, or\n"
            "else from the port that you connect to. With --verbose, also prints which of\n"
            "these applies, and whether you are an operator.\n"};
