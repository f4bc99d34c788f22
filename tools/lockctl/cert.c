/* SPDX-License-Identifier: Apache-2.0
 *
 * cert.c -- lockctl cert: a small CA in a folder.
 *
 *     ca.pem ca.key crl.pem        the CA, its key, and its revocation list: cert_folder.h
 *     replica-ID.pem .key          for replicas
 *     client-NAME.pem .key         for clients
 *
 * Replicas notice changed files by themselves.
 */
#include "tools/lockctl/cert_folder.h"

#include <arpa/inet.h>
#include <errno.h>
#include <getopt.h>
#include <limits.h>
#include <openssl/err.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum {
    CA_DAYS = 3650,
    DAYS = 365,
    DAYS_MAX = 36500,
    NAME_MAX_BYTES = 64, /* Of a common name. */
    CELL_MAX_BYTES = 63,
    NAMES_MAX_BYTES = 4096,
};

struct maker {
    struct lockctl *ctl;
    struct cert_folder folder;
    int days; /* 0: the default. */
};

static enum exit_code openssl_failed(const struct maker *m, const char *what)
{
    print_error(m->ctl, what, "%s", ERR_reason_error_string(ERR_peek_last_error()));
    return EXIT_OTHER;
}

/* ------------------------------------------------------------------------- names */

static const char *const dns_characters =
    "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._*";

/* Appends a host to a value of subjectAltName.  False: refused with a message. */
static bool add_host(const struct maker *m, const char *host, char names[NAMES_MAX_BYTES])
{
    unsigned char address[sizeof(struct in6_addr)];
    const bool numeric =
        inet_pton(AF_INET, host, address) == 1 || inet_pton(AF_INET6, host, address) == 1;
    const size_t size = strlen(names);
    if (!numeric && (host[0] == 0 || strspn(host, dns_characters) != strlen(host))) {
        usage_error(m->ctl,
                    "a HOST is neither a DNS name nor an address; give it without its port");
        return false;
    }
    const int added =
        snprintf(names + size, NAMES_MAX_BYTES - size, ",%s:%s", numeric ? "IP" : "DNS", host);
    if (added < 0 || (size_t)added >= NAMES_MAX_BYTES - size) {
        usage_error(m->ctl, "there are too many hosts");
        return false;
    }
    return true;
}

static bool is_principal(const char *name)
{
    const size_t size = strlen(name);
    for (const char *c = name; *c != 0; c++) {
        if (*c <= ' ' || *c > '~' || *c == '#' || *c == '/') {
            return false;
        }
    }
    return size > 0 && size <= NAME_MAX_BYTES && name[0] != '.';
}

/* ------------------------------------------------------------------------ actions */

static void print_made(const struct maker *m, const char *name, const X509 *x509)
{
    char date[32] = "?";
    struct tm tm;
    if (ASN1_TIME_to_tm(X509_get0_notAfter(x509), &tm) == 1) {
        strftime(date, sizeof date, "%Y-%m-%d", &tm);
    }
    printf("%s/%s.pem and %s.key, valid until %s\n", m->folder.dir, name, name, date);
}

static enum exit_code make(struct maker *m, const char *file, const char *name,
                           const char *names, bool serves)
{
    struct certificate made;
    if (!cert_folder_load(&m->folder)) {
        return EXIT_OTHER;
    }
    if (!certificate_make(&m->folder.newest, name, names, serves, m->days > 0 ? m->days : DAYS,
                          &made)) {
        return openssl_failed(m, file);
    }
    const bool written = cert_folder_write(&m->folder, file, &made);
    if (written) {
        print_made(m, file, made.x509);
    }
    certificate_free(&made);
    return written ? EXIT_DONE : EXIT_OTHER;
}

static enum exit_code add_ca(struct maker *m)
{
    struct certificate ca = {.x509 = NULL};
    X509_CRL *crl = NULL;
    if (!certificate_make_ca(m->days > 0 ? m->days : CA_DAYS, &ca) ||
        (crl = certificate_revoke(&ca, NULL, NULL)) == NULL) {
        certificate_free(&ca);
        return openssl_failed(m, "ca");
    }
    if (!cert_folder_add_ca(&m->folder, ca, crl)) {
        return EXIT_OTHER;
    }
    print_made(m, "ca", ca.x509);
    return EXIT_DONE;
}

static enum exit_code make_ca(struct maker *m, char **arguments)
{
    char path[PATH_MAX];
    if (arguments[0] != NULL) {
        return usage_error(m->ctl, "ca has no argument");
    }
    if (mkdir(m->folder.dir, S_IRWXU) != 0 && errno != EEXIST) {
        print_error(m->ctl, m->folder.dir, "%s", strerror(errno));
        return EXIT_OTHER;
    }
    if (!cert_folder_path(&m->folder, "ca", ".key", path)) {
        return EXIT_OTHER;
    }
    if (access(path, F_OK) == 0) {
        print_error(m->ctl, path, "there is a CA already; to change it: lockctl cert new-ca");
        return EXIT_CONFLICT;
    }
    return add_ca(m);
}

static enum exit_code make_new_ca(struct maker *m, char **arguments)
{
    if (arguments[0] != NULL) {
        return usage_error(m->ctl, "new-ca has no argument");
    }
    if (!cert_folder_load(&m->folder) || !cert_folder_load_lists(&m->folder)) {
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
        printf("copy ca.pem and crl.pem to all machines before you replace a certificate\n");
    }
    return code;
}

static enum exit_code drop_old_ca(struct maker *m, char **arguments)
{
    if (arguments[0] != NULL) {
        return usage_error(m->ctl, "drop-old-ca has no argument");
    }
    if (!cert_folder_load(&m->folder) || !cert_folder_load_lists(&m->folder)) {
        return EXIT_OTHER;
    }
    const struct certificate old = cert_folder_old_ca(&m->folder);
    if (old.x509 == NULL) {
        print_error(m->ctl, m->folder.dir,
                    "there is no old CA; a change begins with: lockctl cert new-ca");
        return EXIT_CONFLICT;
    }
    if (!cert_folder_drop_ca(&m->folder, old)) {
        return EXIT_OTHER;
    }
    printf("%s/ca.pem and crl.pem no longer have the old CA; copy them to all machines\n",
           m->folder.dir);
    return EXIT_DONE;
}

static enum exit_code make_replica(struct maker *m, char **arguments)
{
    uint64_t id = 0;
    const char *cell = arguments[0];
    if (cell == NULL || arguments[1] == NULL || arguments[2] == NULL) {
        return usage_error(m->ctl, "replica needs CELL, ID and at least one HOST");
    }
    if (cell[0] == 0 || strlen(cell) > CELL_MAX_BYTES ||
        strspn(cell, "abcdefghijklmnopqrstuvwxyz0123456789-_.") != strlen(cell)) {
        return usage_error(m->ctl,
                           "the name of a cell has up to %d letters a-z, digits, -, _ and .",
                           CELL_MAX_BYTES);
    }
    if (!parse_number(arguments[1], &id) || id == 0 || id > UINT16_MAX) {
        return usage_error(m->ctl, "the ID of a replica is a number from 1 to %d", UINT16_MAX);
    }
    char names[NAMES_MAX_BYTES], file[32], name[NAME_MAX_BYTES + 1];
    snprintf(names, sizeof names, "URI:lockd://%s/replica/%u", cell, (unsigned)id);
    for (char **host = arguments + 2; *host != NULL; host++) {
        if (!add_host(m, *host, names)) {
            return EXIT_USAGE;
        }
    }
    snprintf(file, sizeof file, "replica-%u", (unsigned)id);
    snprintf(name, sizeof name, "replica %u of %.40s", (unsigned)id, cell);
    return make(m, file, name, names, /* serves= */ true);
}

static enum exit_code make_client(struct maker *m, char **arguments)
{
    char file[NAME_MAX_BYTES + sizeof "client-"];
    if (arguments[0] == NULL || arguments[1] != NULL || !is_principal(arguments[0])) {
        return usage_error(m->ctl, "client needs one NAME, of 1 to 64 printable characters "
                                   "without blanks, # and /");
    }
    snprintf(file, sizeof file, "client-%s", arguments[0]);
    return make(m, file, arguments[0], /* names= */ NULL, /* serves= */ false);
}

static enum exit_code revoke_files(struct maker *m, char **arguments)
{
    if (arguments[0] == NULL) {
        return usage_error(m->ctl, "revoke needs the FILE of a certificate");
    }
    bool good = cert_folder_load(&m->folder) && cert_folder_load_lists(&m->folder);
    for (char **path = arguments; good && *path != NULL; path++) {
        good = cert_folder_revoke(&m->folder, *path);
    }
    if (!good || !cert_folder_write_lists(&m->folder)) {
        return EXIT_OTHER;
    }
    const int count = cert_folder_count_revoked(&m->folder);
    printf("%s/crl.pem lists %d revoked certificate%s; replicas read it by themselves\n",
           m->folder.dir, count, count == 1 ? "" : "s");
    return EXIT_DONE;
}

static bool take_options(struct maker *m, int argc, char **argv)
{
    static const struct option options[] = {{"dir", required_argument, NULL, 'd'},
                                            {"days", required_argument, NULL, 'n'},
                                            OPTIONS_END};
    uint64_t days = 0;
    for (;;) {
        switch (next_option(m->ctl, argc, argv, "h", options)) {
        case -1:
            return true;
        case 'd':
            m->folder.dir = optarg;
            break;
        case 'n':
            if (!take_number(m->ctl, "--days", 1, &days)) {
                return false;
            }
            if (days > DAYS_MAX) {
                usage_error(m->ctl, "a certificate can be valid for %d days at most", DAYS_MAX);
                return false;
            }
            m->days = (int)days;
            break;
        default:
            return false;
        }
    }
}

enum exit_code cmd_cert(struct lockctl *ctl, int argc, char **argv)
{
    static const struct {
        const char *name;
        enum exit_code (*run)(struct maker *m, char **arguments);
    } actions[] = {{"ca", make_ca},         {"replica", make_replica},
                   {"client", make_client}, {"revoke", revoke_files},
                   {"new-ca", make_new_ca}, {"drop-old-ca", drop_old_ca}};
    struct maker m = {.ctl = ctl, .folder = {.ctl = ctl, .dir = "."}};
    if (!take_options(&m, argc, argv)) {
        return EXIT_USAGE;
    }
    for (size_t i = 0; optind < argc && i < sizeof actions / sizeof actions[0]; i++) {
        if (strcmp(argv[optind], actions[i].name) == 0) {
            const enum exit_code code = actions[i].run(&m, argv + optind + 1);
            cert_folder_free(&m.folder);
            return code;
        }
    }
    return usage_error(ctl, "ca, replica, client, revoke, new-ca or drop-old-ca is expected");
}
