/* SPDX-License-Identifier: Apache-2.0
 *
 * issue.c -- see issue.h.
 */
#include "tools/lockctl/commands/setup/issue.h"

#include "libclient/shared/tls/tls.h"

#include <arpa/inet.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

enum { NAME_SIZE = 256 };

/* Parses a PEM string.  Returns NULL if it isn't a certificate. */
static X509 *parse_certificate(const json_t *pem)
{
    BIO *bio = BIO_new_mem_buf(json_string_value(pem), (int)json_string_length(pem));
    X509 *x509 = bio != NULL ? PEM_read_bio_X509(bio, NULL, NULL, NULL) : NULL;
    BIO_free(bio);
    return x509;
}

/* Adds a certificate to the list of the replica's issued certificates, and drops expired ones. */
static enum exit_code remember(const struct folders *f, struct plan_replica *r, X509 *added)
{
    enum exit_code code = EXIT_DONE;
    for (size_t i = json_array_size(r->issued); i-- > 0;) {
        X509 *x509 = parse_certificate(json_array_get(r->issued, i));
        if (x509 == NULL || certificate_has_expired(x509) || X509_cmp(x509, added) == 0) {
            json_array_remove(r->issued, i);
        }
        X509_free(x509);
    }
    BIO *bio = BIO_new(BIO_s_mem());
    char *pem = NULL;
    const long size =
        bio != NULL && PEM_write_bio_X509(bio, added) == 1 ? BIO_get_mem_data(bio, &pem) : 0;
    if (size <= 0 || json_array_append_new(r->issued, json_stringn(pem, (size_t)size)) != 0) {
        print_error(f->plan.ctl, r->host.name, "out of memory");
        code = EXIT_OTHER;
    }
    BIO_free(bio);
    return code;
}

/* The same for the replica's current certificate.  A replica that was configured by hand may also
 * have superseded ones that setup didn't issue. */
static enum exit_code remember_certificate(const struct folders *f, struct plan_replica *r)
{
    char file[CERT_FILE_SIZE];
    X509 *x509 = NULL;
    OPENSSL_STACK *earlier = NULL;
    enum exit_code code = cert_find_replica(&f->tls, f->plan.cell, r->id, file, &x509);
    if (code == EXIT_DONE && r->own != NULL &&
        !cert_folder_read_superseded(&f->tls, file, &earlier)) {
        code = EXIT_OTHER;
    }
    x509 = x509 != NULL ? x509 : OPENSSL_sk_pop(earlier);
    for (; x509 != NULL; x509 = OPENSSL_sk_pop(earlier)) {
        code = code != EXIT_DONE ? code : remember(f, r, x509);
        X509_free(x509);
    }
    OPENSSL_sk_free(earlier);
    return code;
}

enum exit_code issue_replica(struct folders *f, size_t at, int days)
{
    struct plan_replica *r = &f->plan.replicas[at];
    const char *hosts[1 + PLAN_BALANCERS_MAX + 1] = {r->host.name};
    /* With a balancer's name, a read replica's key could pose as the whole cell. */
    for (size_t i = 0; !r->read_replica && i < f->plan.balancers.count; i++) {
        hosts[1 + i] = f->plan.balancers.items[i].name;
    }
    const struct cert_replica replica = {
        .cell = f->plan.cell, .id = r->id, .hosts = hosts, .read_only = r->read_replica};
    const enum exit_code code = cert_issue_replica(&f->tls, &replica, days, f->files[at]);
    return code != EXIT_DONE ? code : remember_certificate(f, r);
}

/* Writes an alternative name as text, or "" if it is neither a host nor a URI. */
static int name_to_text(const GENERAL_NAME *name, char ret_text[NAME_SIZE])
{
    int type = 0;
    const ASN1_STRING *value = GENERAL_NAME_get0_value(name, &type);
    ret_text[0] = 0;
    if (type == GEN_DNS || type == GEN_URI) {
        snprintf(ret_text, NAME_SIZE, "%.*s", ASN1_STRING_length(value),
                 (const char *)ASN1_STRING_get0_data(value));
    } else if (type == GEN_IPADD && ASN1_STRING_length(value) % 12 == 4) {
        inet_ntop(ASN1_STRING_length(value) == 4 ? AF_INET : AF_INET6, ASN1_STRING_get0_data(value),
                  ret_text, NAME_SIZE);
    }
    return type;
}

static bool keep_names(struct folders *f, struct plan_replica *r, const X509 *x509)
{
    GENERAL_NAMES *names = X509_get_ext_d2i(x509, NID_subject_alt_name, NULL, NULL);
    char read_only[NAME_SIZE], text[NAME_SIZE];
    bool good = true;
    snprintf(read_only, sizeof read_only, TLS_READ_ONLY_URI, f->plan.cell, r->id);
    for (int i = 0; good && i < sk_GENERAL_NAME_num(names); i++) {
        if (name_to_text(sk_GENERAL_NAME_value(names, i), text) == GEN_URI) {
            r->read_replica = r->read_replica || strcmp(text, read_only) == 0;
        } else if (text[0] != 0 && !plan_is_host(text)) {
            print_error(f->plan.ctl, "warning",
                        "a renewal drops a wildcard from the certificate of replica %u; give the "
                        "names that clients use with --renew --balancer",
                        r->id);
        } else if (text[0] != 0 && strcasecmp(text, r->host.name) != 0) {
            good = plan_add_balancer(f->plan.ctl, &f->plan.balancers, text);
        }
    }
    GENERAL_NAMES_free(names);
    return good;
}

static bool has_key(const struct folders *f, size_t at)
{
    char path[PATH_MAX];
    return cert_folder_path(&f->tls, f->files[at], ".key", path) && access(path, F_OK) == 0;
}

enum exit_code issue_keep_replicas(struct folders *f, int days)
{
    bool usable[PLAN_REPLICAS_MAX] = {false};
    const bool has_new_names = f->plan.balancers.count > 0;
    enum exit_code code = EXIT_DONE;
    for (size_t i = 0; code == EXIT_DONE && i < f->plan.count; i++) {
        X509 *x509 = NULL;
        code = cert_find_replica(&f->tls, f->plan.cell, f->plan.replicas[i].id, f->files[i], &x509);
        if (code == EXIT_DONE && x509 == NULL) {
            print_error(f->plan.ctl, f->plan.replicas[i].host.name,
                        "setup needs the certificate that this replica uses, to keep its names and "
                        "to revoke it later; copy it, without its key, to %s/%s.pem",
                        f->tls.dir, f->files[i]);
            code = EXIT_CONFLICT;
        } else if (x509 != NULL && !keep_names(f, &f->plan.replicas[i], x509)) {
            code = EXIT_USAGE;
        }
        usable[i] = x509 != NULL && !has_new_names && has_key(f, i) &&
                    cert_folder_has_issued(&f->tls, x509) && !certificate_has_expired(x509) &&
                    !cert_folder_is_revoked(&f->tls, x509);
        X509_free(x509);
    }
    for (size_t i = 0; code == EXIT_DONE && i < f->plan.count; i++) {
        code = usable[i] ? remember_certificate(f, &f->plan.replicas[i])
                         : issue_replica(f, i, days);
    }
    return code;
}

enum exit_code issue_find_replica(struct folders *f, size_t at, bool renewed)
{
    struct plan_replica *r = &f->plan.replicas[at];
    X509 *x509 = NULL;
    enum exit_code code = cert_find_replica(&f->tls, f->plan.cell, r->id, f->files[at], &x509);
    if (code == EXIT_DONE && !renewed &&
        (x509 == NULL || cert_folder_is_revoked(&f->tls, x509))) {
        print_error(
            f->plan.ctl, r->host.name,
            "%s/%s.pem is missing or revoked; if the host has left the cell, drop it with "
            "--remove; otherwise give it a new one with --renew",
            f->tls.dir, f->files[at]);
        code = EXIT_CONFLICT;
    }
    X509_free(x509);
    return code != EXIT_DONE ? code : remember_certificate(f, r);
}

enum exit_code issue_admin(struct folders *f, int days, bool renew)
{
    char file[CERT_FILE_SIZE];
    X509 *x509 = NULL;
    const enum exit_code code = cert_find_client(&f->tls, f->plan.admin, file, &x509);
    const bool exists = x509 != NULL && !cert_folder_is_revoked(&f->tls, x509);
    const bool wanted = renew ? exists : !exists || certificate_has_expired(x509);
    X509_free(x509);
    return code == EXIT_DONE && wanted ? cert_issue_client(&f->tls, f->plan.admin, days, file)
                                       : code;
}

bool issue_revoke(struct folders *f, struct plan_replica *replicas, size_t count)
{
    bool good = true;
    for (struct plan_replica *r = replicas; good && r < replicas + count; r++) {
        good = remember_certificate(f, r) == EXIT_DONE &&
               cert_revoke_replica(&f->tls, f->plan.cell, r->id);
        for (size_t i = 0; good && i < json_array_size(r->issued); i++) {
            X509 *x509 = parse_certificate(json_array_get(r->issued, i));
            good = x509 == NULL || cert_folder_revoke_own(&f->tls, x509);
            X509_free(x509);
        }
    }
    return good && (count == 0 || cert_folder_write_lists(&f->tls));
}

bool issue_is_id_used(const struct folders *f, uint16_t id)
{
    char file[CERT_FILE_SIZE];
    X509 *x509 = NULL;
    (void)cert_find_replica(&f->tls, f->plan.cell, id, file, &x509);
    const bool used = x509 != NULL;
    X509_free(x509);
    return used;
}

void issue_name_ca(const struct folders *f, char ret_name[PLAN_NAME_SIZE])
{
    const ASN1_INTEGER *serial = X509_get0_serialNumber(f->tls.newest.x509);
    if (OPENSSL_buf2hexstr_ex(ret_name, PLAN_NAME_SIZE, NULL, ASN1_STRING_get0_data(serial),
                              (size_t)ASN1_STRING_length(serial), /* sep= */ 0) != 1) {
        snprintf(ret_name, PLAN_NAME_SIZE, "unknown");
    }
}
