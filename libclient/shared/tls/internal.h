/* SPDX-License-Identifier: Apache-2.0
 *
 * internal.h -- shared by the files of TLS.
 *
 *     files.c    reads files
 *     chain.c    the own certificate and the CAs above it
 *     crl.c      the entries of one revocation list
 *     lists.c    all revocation lists together
 *     context.c  all these together, for connections
 *     flaws.c    whether others will accept the own certificate
 *     source.c   loads a context again when files change
 *     memory.c   what a source keeps across a restart
 *     history.c  notices undone revocations, and dropped CAs that return
 *     stream.c   one connection
 *     tickets.c  resumed sessions
 *     verdict.c  judges a certificate outside a handshake
 *     vouched.c  a certificate that another server has seen
 *     groups.c   the order of groups for key exchange
 *     names.c    the names in certificates
 *     why.c      reasons for failures
 */
#ifndef LIBCLIENT_SHARED_TLS_INTERNAL_H
#define LIBCLIENT_SHARED_TLS_INTERNAL_H

#include "libclient/shared/tls/tls.h"

#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <stdatomic.h>

/* Never match a host against a certificate's subject.  The subject is a name for people, and
 * CAs often let the owner choose it. */
#define TLS_HOST_FLAGS X509_CHECK_FLAG_NEVER_CHECK_SUBJECT

enum { TLS_CHAINS_MAX = 128 };

struct tls_lists;

/* Loaded certificates and lists.  Only `references` and `chains` change once the context is
 * shared. */
struct tls_context {
    atomic_uint references;
    SSL_CTX *ssl;
    BIO_METHOD *method;
    bool has_ca;
    bool mutual; /* The other sides are replicas, with the same CAs and lists. */
    struct tls_expiry expiry;
    EVP_PKEY *key;           /* NULL: none. */
    STACK_OF(X509) * bundle; /* The file `cert`. */
    STACK_OF(X509) * cas;    /* The file `ca`. */
    /* This side's certificate and the CAs above it; borrowed from `bundle` and `cas`. */
    STACK_OF(X509) * chain;
    struct tls_lists *lists;                          /* NULL: there is no file `crl`. */
    _Atomic(STACK_OF(X509) *) chains[TLS_CHAINS_MAX]; /* The clients' chains; see tickets.c. */
};

struct tls_stream {
    SSL *ssl;                 /* NULL: the stream is from tls_stream_vouched(). */
    STACK_OF(X509) * vouched; /* Its verified chain. */
    struct tls_context *context;
    /* Input that OpenSSL has not read yet.  It reads all of it before a call returns. */
    const char *received;
    size_t received_size;
    char *out;
    size_t out_size, out_sent, out_capacity;
    SSL_SESSION *ticket; /* Received by the connecting side; NULL: none. */
    char *uri;           /* The URI that the other side's certificate must have; NULL: none. */
    enum tls_state state;
    enum tls_fault fault;
    char why[TLS_WHY_MAX];
};

/* ------------------------------------------------------------------ files.c */

/* Writes "PATH: reason", clears OpenSSL's errors, and returns false. */
__attribute__((format(printf, 3, 4))) bool
tls_refuse(char ret_error[TLS_ERROR_MAX], const char *path, const char *format, ...);

/* Each of the next two functions adds at least one item to the empty stack `to`, or fails.
 * `own` is true for the file `cert`. */
bool tls_read_certificates(const char *path, bool own, STACK_OF(X509) * to,
                           char ret_error[TLS_ERROR_MAX]);
bool tls_read_lists(const char *path, STACK_OF(X509_CRL) * to, char ret_error[TLS_ERROR_MAX]);
EVP_PKEY *tls_read_key(const char *path, char ret_error[TLS_ERROR_MAX]);

/* ------------------------------------------------------------------ chain.c */

/* Builds `chain` from `key`, `bundle` and `cas`, and lets connections send it. */
bool tls_use_chain(struct tls_context *c, const struct tls_files *files,
                   char ret_error[TLS_ERROR_MAX]);

bool tls_is_root(X509 *certificate);
/* Whether two certificates have the same name and key. */
bool tls_is_same_ca(const X509 *one, const X509 *other);
bool tls_has_ca(STACK_OF(X509) * certificates, const X509 *ca);
bool tls_has_issued(const X509 *ca, X509 *certificate);

struct tls_term tls_term_between(const ASN1_TIME *from, const ASN1_TIME *until);
struct tls_term tls_term_of(const X509 *certificate);
/* Returns the term of the CA that is due first, ignoring CAs that the stack also has in a
 * renewed version. */
struct tls_term tls_term_of_cas(STACK_OF(X509) * cas);
/* Replaces `*first` with `term` if that is due earlier. */
void tls_term_note(struct tls_term *first, struct tls_term term);

/* ------------------------------------------------------------------ lists.c */

/* Combines `crls` with the lists of `earlier` (may be NULL) that none of them replaces.
 * Borrows the context's certificates.  Sets `*ret_forged` if one of `crls` has a wrong
 * signature.  Returns NULL if out of memory.  The functions below treat NULL as "there are no
 * lists". */
struct tls_lists *tls_lists_new(const struct tls_context *c, STACK_OF(X509_CRL) * crls,
                                STACK_OF(X509_CRL) * earlier, bool *ret_forged);
void tls_lists_free(struct tls_lists *l);

/* Whether the certificate, or a CA above it, is revoked.  `chain` has these CAs from index 1.
 * `certificate` and `chain` may be NULL. */
bool tls_lists_revoke(const struct tls_lists *l, X509 *certificate, STACK_OF(X509) * chain);

/* Whether some CA above the first certificate of a verified chain has a revocation list. */
bool tls_lists_cover(const struct tls_lists *l, STACK_OF(X509) * chain);
/* Whether a trusted CA, or a CA above it, has one. */
bool tls_lists_cover_ca(const struct tls_lists *l, const X509 *ca);

enum tls_comparison {
    TLS_LISTS_INCLUDE,    /* The lists have all entries of `crl`, or may have pruned them. */
    TLS_LISTS_LACK_ENTRY, /* The lists admit a certificate that `crl` revokes. */
    TLS_LISTS_LACK_CA,    /* `crl` has entries, and its CA has no list in use. */
};

enum tls_comparison tls_lists_compare(const struct tls_lists *l, X509_CRL *crl);

/* Returns a trusted CA that no list covers, or NULL. */
X509 *tls_lists_unlisted(const struct tls_lists *l);
/* Returns a CA in use whose list has vanished from the file, or NULL. */
X509 *tls_lists_lost(const struct tls_lists *l);
/* Whether the lists cover none of the CAs in use. */
bool tls_lists_are_foreign(const struct tls_lists *l);
/* Returns the term of the list that is due first. */
struct tls_term tls_lists_term(const struct tls_lists *l);

/* Returns all lists, or NULL if out of memory.  The caller frees the stack and its items. */
STACK_OF(X509_CRL) * tls_lists_all(const struct tls_lists *l);
/* The same without the lists that were carried over. */
STACK_OF(X509_CRL) * tls_lists_from_file(const struct tls_lists *l);

/* ---------------------------------------------------------------- context.c */

enum { TLS_KEEP_OWN = 1 << 0, TLS_KEEP_CAS = 1 << 1, TLS_KEEP_LISTS = 1 << 2 };

struct tls_loading {
    bool mutual;
    unsigned keep; /* The parts that come from `current`, and not from the files. */
    const struct tls_context *current;
    STACK_OF(X509_CRL) * earlier; /* Lists that were in use; may be NULL. */
};

/* Returns the error with which the lists refuse a certificate that OpenSSL has accepted, or
 * X509_V_OK.  `chain` has its CAs from index 1. */
int tls_find_objection(const struct tls_context *c, X509 *certificate, STACK_OF(X509) * chain);

struct tls_context *tls_context_load(const struct tls_files *files,
                                     const struct tls_loading *how,
                                     char ret_error[TLS_ERROR_MAX]);

/* ------------------------------------------------------------------ flaws.c */

enum {
    TLS_FLAW_EXPIRED = 1 << 0,
    TLS_FLAW_EARLY = 1 << 1,
    TLS_FLAW_REVOKED = 1 << 2,
    TLS_FLAW_NO_SERVER = 1 << 3,
    TLS_FLAW_NO_CLIENT = 1 << 4,
    TLS_FLAW_UNTRUSTED = 1 << 5,
    TLS_FLAW_UNLISTED = 1 << 6,
    TLS_FLAW_INVALID = 1 << 7,
    TLS_FLAW_KEY = 1 << 8,
    TLS_FLAW_HOST = 1 << 9,
    TLS_FLAW_LOST = 1 << 10,    /* The file `crl` has lost the list of a CA. */
    TLS_FLAW_FOREIGN = 1 << 11, /* The file `crl` has no list of a CA in use. */
    /* The next two flaws are suspicious only if the previous certificate didn't have them. */
    TLS_FLAW_OTHER_CA = 1 << 12, /* The chain doesn't lead to the CAs of the clients. */
    TLS_FLAW_ALONE = 1 << 13,    /* The chain also has no intermediate CA. */
    TLS_FLAWS_SUSPECTED = TLS_FLAW_OTHER_CA | TLS_FLAW_ALONE,
};

struct tls_flaws {
    unsigned bits;
    int error;                /* With TLS_FLAW_INVALID, OpenSSL's reason. */
    bool rooted;              /* The files have the whole chain, up to a root. */
    int64_t found_s, until_s; /* The verdict holds between these times. */
};

struct tls_flaws tls_find_flaws(const struct tls_context *c, const struct tls_needs *needs);

/* Describes one of the flaws.  There must be at least one. */
void tls_describe_flaws(const struct tls_context *c, struct tls_flaws flaws,
                        const struct tls_files *files, const struct tls_needs *needs,
                        char ret_text[TLS_ERROR_MAX]);

/* ---------------------------------------------------------------- history.c */

struct tls_history;

/* The next three functions return a new history, or NULL if out of memory. */

/* Missing or damaged files give a history with the items that can be read. */
struct tls_history *tls_history_read(const char *cas, const char *readmitted);
/* The history after `c` has replaced a context with the lists `earlier`. */
struct tls_history *tls_history_next(const struct tls_history *before,
                                     STACK_OF(X509_CRL) * earlier, const struct tls_context *c);
/* The history without the causes of its warnings. */
struct tls_history *tls_history_accept(const struct tls_history *before);

struct tls_history *tls_history_share(struct tls_history *h); /* Takes NULL. */
void tls_history_release(struct tls_history *h);              /* Takes NULL. */

/* Returns false, with errno set, on failure. */
bool tls_history_write(const struct tls_history *h, const char *cas, const char *readmitted);

bool tls_history_warns(const struct tls_history *h);
/* Describes the problem of this kind, if there is one. */
void tls_history_describe(const struct tls_history *h, enum tls_problem kind,
                          const char *readmitted, char ret_text[TLS_ERROR_MAX]);

/* ---------------------------------------------------------------- tickets.c */

/* Lets accepting streams issue tickets, and connecting streams keep them.  Returns false if out
 * of memory. */
bool tls_use_tickets(SSL_CTX *context);
void tls_offer_ticket(struct tls_stream *stream, struct tls_ticket *ticket); /* Takes NULL. */

/* Returns a stack that has, from index 1, the CAs above the other side's certificate, even if
 * an accepting stream has resumed a session.  The stack is borrowed.  Returns NULL if the CAs
 * are not known. */
STACK_OF(X509) * tls_verified_chain(const struct tls_stream *stream);
void tls_forget_chains(struct tls_context *context);

/* ------------------------------------------------------------------- others */

/* memory.c: writes the content of a memory BIO to a file, unless the file already has that
 * content.  This function and the next return false, with errno set, on failure. */
bool tls_save(const char *path, BIO *content);
/* memory.c: saves the chain and the lists as a PEM file. */
bool tls_write_memory(const char *path, STACK_OF(X509) * chain, const struct tls_lists *lists);

/* stream.c: returns the method by which OpenSSL reads and writes a stream, or NULL if out of
 * memory. */
BIO_METHOD *tls_bio_method(void);

/* stream.c: returns the other side's certificate, borrowed, or NULL. */
X509 *tls_peer_certificate(const struct tls_stream *stream);

/* stream.c: whether SSL_free_buffers() of this version, 3.0 or later, keeps a buffer that holds
 * an incomplete record (CVE-2024-4741). */
bool tls_may_free_buffers(unsigned long version);

/* verdict.c: verifies the other side's certificate as a handshake at the time `now_s` would, except
 * for its names.  `sent` has the certificates that came with it.  Returns X509_V_OK and the
 * verified chain, which the caller frees, or an error and NULL. */
int tls_verify(const struct tls_context *c, X509 *certificate, STACK_OF(X509) * sent,
               bool is_client, int64_t now_s, STACK_OF(X509) * *ret_chain);

/* groups.c: sorts the allowed key exchange groups by speed.  Returns false if out of memory. */
bool tls_prefer_fast_groups(SSL_CTX *context);

/* names.c */
/* Whether the certificate has the URI `uri`.  Without `exact`, whether it has a longer URI that
 * begins with `uri`. */
bool tls_certificate_has_uri(X509 *certificate, const char *uri, bool exact);
bool tls_certificate_has_host(X509 *certificate, const char *host);
bool tls_certificate_name(X509 *certificate, size_t at, char ret_name[TLS_NAME_MAX]);
const char *tls_certificate_names(X509 *certificate, char ret_names[TLS_NAMES_MAX]);

/* why.c: returns a constant that explains an error of tls_verify(). */
const char *tls_refusal_text(int error);

/* why.c: records in the stream why the certificate that OpenSSL is checking is refused. */
void tls_explain_certificate(struct tls_stream *stream, X509_STORE_CTX *store);

/* why.c: explains the last failure that OpenSSL has reported, and clears its errors. */
void tls_explain(struct tls_stream *stream, int error);

#endif
