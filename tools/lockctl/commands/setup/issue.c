/* SPDX-License-Identifier: Apache-2.0
 *
 * issue.c -- see issue.h.
 */
#include "tools/lockctl/commands/setup/issue.h"

#include <openssl/pem.h>

/* Parses a PEM string.  Returns NULL if it isn't a certificate. */
static X509 *parse_certificate(const json_t *pem)
{
    BIO *bio = BIO_new_mem_buf(json_string_value(pem), (int)json_string_length(pem));
    X509 *x509 = bio != NULL ? PEM_read_bio_X509(bio, NULL, NULL, NULL) : NULL;
    BIO_free(bio);
    return x509;
}

/* Adds the replica's current certificate to the list of its issued certificates, and drops
 * expired ones. */
static enum exit_code remember_certificate(const struct folders *f, struct plan_replica *r)
{
    char file[CERT_FILE_SIZE];
    X509 *present = NULL;
    enum exit_code code = cert_find_replica(&f->tls, f->plan.cell, r->id, file, &present);
    if (present == NULL) {
        return code;
    }
    for (size_t i = json_array_size(r->issued); i-- > 0;) {
        X509 *x509 = parse_certificate(json_array_get(r->issued, i));
        if (x509 == NULL || certificate_has_expired(x509) || X509_cmp(x509, present) == 0) {
            json_array_remove(r->issued, i);
        }
        X509_free(x509);
    }
    BIO *bio = BIO_new(BIO_s_mem());
    char *pem = NULL;
    const long size =
        bio != NULL && PEM_write_bio_X509(bio, present) == 1 ? BIO_get_mem_data(bio, &pem) : 0;
    if (size <= 0 || json_array_append_new(r->issued, json_stringn(pem, (size_t)size)) != 0) {
        print_error(f->plan.ctl, file, "out of memory");
        code = EXIT_OTHER;
    }
    BIO_free(bio);
    X509_free(present);
    return code;
}

enum exit_code issue_replica(struct folders *f, size_t at, int days)
{
    struct plan_replica *r = &f->plan.replicas[at];
    const char *hosts[1 + PLAN_BALANCERS_MAX + 1] = {r->host.name};
    for (size_t i = 0; i < f->plan.balancers.count; i++) {
        hosts[1 + i] = f->plan.balancers.items[i].name;
    }
    const enum exit_code code =
        cert_issue_replica(&f->tls, f->plan.cell, r->id, hosts, days, f->files[at]);
    return code != EXIT_DONE ? code : remember_certificate(f, r);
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
            "%s/%s.pem is missing or revoked; give it a new one with --renew, or drop the "
            "host with --remove",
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
        good = remember_certificate(f, r) == EXIT_DONE;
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
