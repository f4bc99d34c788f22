/* SPDX-License-Identifier: Apache-2.0
 *
 * cert.c -- lockctl cert: a small CA in a folder.
 *
 *     ca.pem ca.key crl.pem        the CA, its key, and its revocation list: folder.h
 *     ca.dropped                   earlier CAs, which are no longer trusted
 *     replica-ID.pem .key          for replicas: issue.h
 *     client-NAME.pem .key         for clients
 *     client-NAME.superseded       the certificates that renewals have replaced; replicas too
 */
#include "tools/lockctl/commands/cert/issue.h"

#include "tools/lockctl/cli/commands.h"
#include "tools/lockctl/commands/cert/revoke.h"

#include <errno.h>
#include <fnmatch.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

struct maker {
    struct lockctl *ctl;
    struct cert_folder folder;
    int days; /* 0: the default. */
    bool superseded;
};

/* Prints which files were made if `code` is EXIT_DONE.  Returns `code`. */
static enum exit_code print_made(const struct maker *m, const char *name, enum exit_code code)
{
    char date[32] = "?";
    struct tm tm;
    X509 *x509 = NULL;
    if (code != EXIT_DONE) {
        return code;
    }
    if (cert_folder_read(&m->folder, name, &x509) && x509 != NULL &&
        ASN1_TIME_to_tm(X509_get0_notAfter(x509), &tm) == 1) {
        strftime(date, sizeof date, "%Y-%m-%d", &tm);
    }
    X509_free(x509);
    printf("%s/%s.pem and %s.key, valid until %s\n", m->folder.dir, name, name, date);
    return EXIT_DONE;
}

/* Prints how the replicas get the changed `files`.  No replica reads the folder of a cell of
 * `lockctl setup`, whose certificates are in its subfolder tls. */
static void print_delivery(const struct maker *m, const char *files)
{
    char cell[PATH_MAX], plan[PATH_MAX + sizeof "/cell.json"];
    size_t size = strlen(m->folder.dir);
    while (size > 1 && m->folder.dir[size - 1] == '/') {
        size--;
    }
    const bool has_parent = size > strlen("/tls") &&
                            memcmp(m->folder.dir + size - strlen("/tls"), "/tls", 4) == 0;
    snprintf(cell, sizeof cell, has_parent ? "%.*s" : "%.*s/..",
             (int)(has_parent ? size - strlen("/tls") : size), m->folder.dir);
    snprintf(plan, sizeof plan, "%s/cell.json", cell);
    if (access(plan, F_OK) != 0) {
        printf("This takes effect when you copy %s to all replicas, which need no restart.\n",
               files);
        return;
    }
    printf("This takes effect when all replicas have %s. For each cell that\n"
           "shares this CA, update its folders, and deliver them to all its hosts:\n"
           "  lockctl setup --dir ",
           files);
    put_shell_word(stdout, cell);
    printf(" --update\n");
}

static enum exit_code add_ca(struct maker *m)
{
    return print_made(m, "ca", cert_issue_ca(&m->folder, m->days));
}

static enum exit_code make_ca(struct maker *m, char **arguments)
{
    static const char *const files[] = {"ca.key", "ca.pem", "crl.pem"};
    char path[PATH_MAX];
    struct stat status;
    if (arguments[0] != NULL) {
        return usage_error(m->ctl, "ca takes no arguments");
    }
    if (mkdir(m->folder.dir, S_IRWXU) != 0 && errno != EEXIST) {
        print_error(m->ctl, m->folder.dir, "%s", strerror(errno));
        return EXIT_OTHER;
    }
    if (!cert_folder_lock(&m->folder)) {
        return EXIT_OTHER;
    }
    /* A CA's key is often kept elsewhere, or behind a link to a disk that isn't mounted. */
    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++) {
        if (!cert_folder_path(&m->folder, files[i], "", path)) {
            return EXIT_OTHER;
        }
        if (lstat(path, &status) == 0) {
            print_error(m->ctl, path,
                        "a CA already exists; to change it: lockctl cert new-ca");
            return EXIT_CONFLICT;
        }
    }
    return add_ca(m);
}

static enum exit_code make_new_ca(struct maker *m, char **arguments)
{
    if (arguments[0] != NULL) {
        return usage_error(m->ctl, "new-ca takes no arguments");
    }
    if (!cert_folder_load(&m->folder) || !cert_folder_load_lists(&m->folder) ||
        !cert_folder_check_all_read(&m->folder)) {
        return EXIT_OTHER;
    }
    if (cert_folder_old_ca(&m->folder).x509 != NULL) {
        print_error(m->ctl, m->folder.dir,
                    "the last change of the CA isn't finished; replace all certificates, and "
                    "then: lockctl cert drop-old-ca");
        return EXIT_CONFLICT;
    }
    const enum exit_code code = add_ca(m);
    if (code == EXIT_DONE) {
        print_delivery(m, "ca.pem and crl.pem");
        printf("Also copy ca.pem to all clients, before you replace any certificate.\n");
    }
    return code;
}

/* Names the certificates in the folder that are valid only while `ca` is trusted.  Returns how
 * many of them belong to replicas. */
static int name_dependants(struct maker *m, struct certificate ca)
{
    int replicas = 0;
    for (const struct dirent *entry; (entry = readdir(m->folder.listing)) != NULL;) {
        char name[sizeof entry->d_name];
        X509 *x509 = NULL;
        const bool is_replica = fnmatch("replica-*.pem", entry->d_name, /* flags= */ 0) == 0;
        if (!is_replica && fnmatch("client-*.pem", entry->d_name, /* flags= */ 0) != 0) {
            continue;
        }
        snprintf(name, sizeof name, "%.*s", (int)(strlen(entry->d_name) - strlen(".pem")),
                 entry->d_name);
        if (cert_folder_read(&m->folder, name, &x509) && x509 != NULL &&
            X509_verify(x509, ca.key) == 1 && !certificate_has_expired(x509) &&
            !cert_folder_is_revoked(&m->folder, x509)) {
            print_error(m->ctl, entry->d_name, "it is from the old CA; renew or revoke it");
            replicas += is_replica;
        }
        X509_free(x509);
    }
    return replicas;
}

static enum exit_code drop_old_ca(struct maker *m, char **arguments)
{
    if (arguments[0] != NULL) {
        return usage_error(m->ctl, "drop-old-ca takes no arguments");
    }
    if (!cert_folder_load(&m->folder) || !cert_folder_load_lists(&m->folder) ||
        !cert_folder_check_all_read(&m->folder)) {
        return EXIT_OTHER;
    }
    const struct certificate old = cert_folder_old_ca(&m->folder);
    if (old.x509 == NULL) {
        print_error(m->ctl, m->folder.dir,
                    "there is no old CA; a change begins with: lockctl cert new-ca");
        return EXIT_CONFLICT;
    }
    if (name_dependants(m, old) > 0) {
        print_error(m->ctl, m->folder.dir, "the old CA stays, because replicas need it");
        return EXIT_CONFLICT;
    }
    if (!cert_folder_drop_ca(&m->folder, old)) {
        return EXIT_OTHER;
    }
    printf("%s/ca.pem and crl.pem no longer have the old CA\n", m->folder.dir);
    print_delivery(m, "ca.pem and crl.pem");
    printf("Also copy ca.pem to all clients.\n");
    return EXIT_DONE;
}

static enum exit_code make_member(struct maker *m, char **arguments, bool read_only)
{
    uint64_t id = 0;
    const char *cell = arguments[0];
    if (cell == NULL || arguments[1] == NULL || arguments[2] == NULL) {
        return usage_error(m->ctl, "%sreplica needs CELL, ID and at least one HOST",
                           read_only ? "read-" : "");
    }
    if (!cert_check_cell(m->ctl, cell)) {
        return EXIT_USAGE;
    }
    if (!parse_number(arguments[1], &id) || id == 0 || id > UINT16_MAX) {
        return usage_error(m->ctl, "the ID of a replica is a number from 1 to %d", UINT16_MAX);
    }
    char file[CERT_FILE_SIZE];
    const struct cert_replica replica = {.cell = cell,
                                         .id = (uint16_t)id,
                                         .hosts = (const char *const *)arguments + 2,
                                         .read_only = read_only};
    return print_made(m, file, cert_issue_replica(&m->folder, &replica, m->days, file));
}

static enum exit_code make_replica(struct maker *m, char **arguments)
{
    return make_member(m, arguments, /* read_only= */ false);
}

static enum exit_code make_read_replica(struct maker *m, char **arguments)
{
    return make_member(m, arguments, /* read_only= */ true);
}

static enum exit_code make_client(struct maker *m, char **arguments)
{
    char file[CERT_FILE_SIZE];
    if (arguments[0] == NULL || arguments[1] != NULL || !cert_is_principal(arguments[0])) {
        return usage_error(m->ctl, "client needs one NAME, of 1 to 64 printable characters without "
                                   "spaces, # and /");
    }
    return print_made(m, file, cert_issue_client(&m->folder, arguments[0], m->days, file));
}

static enum exit_code write_lists(const struct maker *m)
{
    if (!cert_folder_write_lists(&m->folder)) {
        return EXIT_OTHER;
    }
    const int count = cert_folder_count_revoked(&m->folder, /* replicas= */ false);
    const bool has_replicas = cert_folder_count_revoked(&m->folder, /* replicas= */ true) > 0;
    printf("%s/crl.pem lists %d revoked certificate%s%s\n", m->folder.dir, count,
           count == 1 ? "" : "s", has_replicas ? ", and revokes replicas by name" : "");
    print_delivery(m, "crl.pem");
    return EXIT_DONE;
}

/* Revokes the replica of a URI lockd://CELL/replica/ID, or all replicas if the ID is a star. */
static bool revoke_uri(struct maker *m, const char *uri)
{
    char cell[CERT_CELL_MAX_BYTES + 1] = "";
    int end = 0;
    uint64_t id = 0;
    (void)sscanf(uri, "lockd://%63[^/]/replica/%n", cell, &end);
    if (end > 0 && strcmp(uri + end, "*") == 0) {
        return cert_check_cell(m->ctl, cell) && cert_revoke_cell(&m->folder, cell);
    }
    if (end == 0 || !parse_number(uri + end, &id) || id == 0 || id > UINT16_MAX) {
        print_error(m->ctl, uri, "a replica's URI has the form lockd://CELL/replica/ID");
        return false;
    }
    return cert_check_cell(m->ctl, cell) && cert_revoke_replica(&m->folder, cell, (uint16_t)id);
}

static enum exit_code revoke_files(struct maker *m, char **arguments)
{
    if (arguments[0] == NULL) {
        return usage_error(m->ctl, "revoke needs the FILE of a certificate");
    }
    for (char **path = arguments; *path != NULL; path++) {
        if (!cert_check_path(m->ctl, "revoke", *path)) {
            return EXIT_USAGE;
        }
    }
    bool good = cert_folder_load(&m->folder) && cert_folder_load_lists(&m->folder);
    for (char **path = arguments; good && *path != NULL; path++) {
        good = strncmp(*path, "lockd://", strlen("lockd://")) == 0
                   ? revoke_uri(m, *path)
                   : cert_revoke_file(&m->folder, *path, m->superseded);
    }
    return good ? write_lists(m) : EXIT_OTHER;
}

static enum exit_code compare_lists(struct maker *m, char **arguments, bool merge)
{
    const char *verb = merge ? "merge-crl" : "check-crl";
    struct cert_folder *f = &m->folder;
    int count = 0;
    if (arguments[0] == NULL || arguments[1] != NULL) {
        return usage_error(m->ctl, "%s needs one FILE, a copy of crl.pem", verb);
    }
    if (!cert_check_path(m->ctl, verb, arguments[0])) {
        return EXIT_USAGE;
    }
    if (!(merge ? cert_folder_load(f) && cert_folder_load_lists(f) : cert_folder_load_public(f)) ||
        !cert_count_readmitted(f, arguments[0], merge, &count)) {
        return EXIT_OTHER;
    }
    if (count > 0) {
        print_error(m->ctl, arguments[0], "%s/crl.pem lacks %d of its revocations; %s", f->dir,
                    count,
                    merge ? "their CA's key isn't here, so first put that CA's newest list there"
                          : "add them with: lockctl cert merge-crl");
        return EXIT_CONFLICT;
    }
    return merge ? write_lists(m) : EXIT_DONE;
}

static enum exit_code check_lists(struct maker *m, char **arguments)
{
    return compare_lists(m, arguments, /* merge= */ false);
}

static enum exit_code merge_lists(struct maker *m, char **arguments)
{
    return compare_lists(m, arguments, /* merge= */ true);
}

static const struct option_row cert_options[] = {
    {"dir", .argument = "DIR", .take = cert_take_folder,
     .offset = offsetof(struct maker, folder.dir), .completes = COMPLETE_FOLDER,
     .help = "the folder of all files (default: the current folder)"},
    {"days", .argument = "N", SETS_NUMBER(struct maker, days), .min = 1, .max = CERT_DAYS_MAX,
     .help = "how many days a new certificate is valid (default 365, or 3650 for a CA)"},
    {"superseded", SETS_FLAG(struct maker, superseded), .verbs = {"revoke"},
     .help = "also revoke the earlier certificates that renewals of each FILE have replaced"},
    OPTIONS_END};

static enum exit_code cmd_cert(struct lockctl *ctl, int argc, char **argv)
{
    static const struct {
        const char *name;
        enum exit_code (*run)(struct maker *m, char **arguments);
    } actions[] = {{"ca", make_ca},         {"replica", make_replica},
                   {"client", make_client}, {"revoke", revoke_files},
                   {"new-ca", make_new_ca}, {"drop-old-ca", drop_old_ca},
                   {"check-crl", check_lists}, {"merge-crl", merge_lists},
                   {"read-replica", make_read_replica}};
    struct maker m = {.ctl = ctl, .folder = {.ctl = ctl, .dir = "."}};
    if (!parse_options(ctl, argc, argv, &m)) {
        return EXIT_USAGE;
    }
    for (size_t i = 0; optind < argc && i < sizeof actions / sizeof actions[0]; i++) {
        if (strcmp(argv[optind], actions[i].name) == 0) {
            const enum exit_code code = check_verb_options(ctl, actions[i].name)
                                            ? actions[i].run(&m, argv + optind + 1)
                                            : EXIT_USAGE;
            cert_folder_free(&m.folder);
            return code;
        }
    }
    return expect_verb(ctl);
}

const struct command cert_command = {
    .name = "cert",
    .run = cmd_cert,
    .driver = DRIVER_NONE,
    .options = cert_options,
    .forms = {{.verb = "ca", .operands = "",
               .help = "create ca.pem, its key ca.key, which only this command needs, and "
                       "crl.pem, the list of revoked certificates"},
              {.verb = "replica", .operands = "CELL ID HOST...",
               .help = "create replica-ID.pem and .key, for \"tls\" and \"peer_tls\" in "
                       "lockd.conf(5), or replica-ID-CELL.pem and .key if another cell has "
                       "those names; each HOST is a name or address by which clients reach the "
                       "replica, including that of a load balancer"},
              {.verb = "read-replica", .operands = "CELL ID HOST...",
               .help = "like replica, but the certificate is read-only: its replica receives all "
                       "data, but can't vote, forward clients or change a group"},
              {.verb = "client", .operands = "NAME",
               .help = "create client-NAME.pem and .key, for lockctl --cert and --key"},
              {.verb = "revoke", .operands = "FILE...",
               .help = "add certificates to crl.pem; lockd://CELL/replica/ID stands for all "
                       "that this replica has had, and the ID * for all replicas of a lost cell"},
              {.verb = "new-ca", .operands = "",
               .help = "add a second CA to ca.pem, ca.key and crl.pem; it signs all later "
                       "certificates, and those of the old CA stay valid"},
              {.verb = "drop-old-ca", .operands = "",
               .help = "remove the old CA from these files, once all its certificates are "
                       "replaced"},
              {.verb = "check-crl", .operands = "FILE",
               .help = "exit with 65 if FILE, another copy of crl.pem, revokes a certificate "
                       "that ca.pem and crl.pem admit; needs no key"},
              {.verb = "merge-crl", .operands = "FILE",
               .help = "add the revocations of FILE, another copy of crl.pem, to crl.pem"}},
    .summary = "Create a CA, and certificates for replicas and clients.",
    .text = "Doesn't use the cell.\n",
    .notes = "To renew a certificate, run the same command again. Replicas need no restart,\n"
             "but you must copy the changed files to them.\n"};
