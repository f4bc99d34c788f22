/* SPDX-License-Identifier: Apache-2.0
 *
 * tls.h -- TLS above any byte stream, for both ends of a connection.
 *
 *     files --> tls_context --+--> tls_stream  <-- received bytes --> content
 *                             +--> tls_stream  <-- content --> bytes to send
 *
 * A context holds loaded certificates, and is shared by the connections that began with them.
 * A stream is the state of one connection.  It does no I/O: the caller moves its bytes.
 *
 * Names: a client checks the certificate of the server against the host that it connects to,
 * and a replica checks that of another replica against the URI of that member.  Nothing is
 * looked up backwards.
 *
 * Reasons for a failure complete a sentence about the other side, such as "its certificate has
 * expired".
 */
#ifndef LIBCLIENT_SHARED_TLS_TLS_H
#define LIBCLIENT_SHARED_TLS_TLS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
    TLS_FILE_MAX = 4 * 1024 * 1024, /* Bytes of a PEM file. */
    TLS_ERROR_MAX = 512,
    TLS_WHY_MAX = 200,
    TLS_NAMES_MAX = 120, /* Bytes of tls_stream_names(). */
    TLS_NAME_MAX = 512,  /* Bytes of a name with its NUL. */
    /* A stream holds back at most this much received content, until its record is complete. */
    TLS_HELD_MAX = 16 * 1024,
    TLS_FIRST_BYTE = 0x16, /* Of each connection that begins with TLS. */
};

/* ---------------------------------------------------------------- contexts */

/* Paths of PEM files.  NULL or "": none. */
struct tls_files {
    const char *cert; /* The own certificate and those of intermediate CAs, in any order. */
    const char *key;
    const char *ca;  /* Certificates of others must come from one of these CAs. */
    const char *crl; /* Revoked certificates, in addition to `ca`. */
    /* For a source: where tls_source_remember() writes.  Lists in that file still apply if
     * `crl` has lost them, and a chain that is less complete than the one there is reported. */
    const char *memory;
};

/* When a certificate or a list is valid, in seconds of Unix time.  `until_s` 0: forever, or
 * there is none.  From `due_s`, its renewal is overdue: that is the last quarter of its life,
 * but at most 30 days. */
struct tls_term {
    int64_t from_s, due_s, until_s;
};

/* Of each kind, the one that is due first. */
struct tls_expiry {
    struct tls_term cert, intermediate, ca, crl;
};

struct tls_context;

/* NULL: `ret_error` names the file and the reason. */
struct tls_context *tls_context_new(const struct tls_files *files,
                                    char ret_error[TLS_ERROR_MAX]);

/* Returns another reference to the context.  Any thread may do this. */
struct tls_context *tls_context_share(struct tls_context *context);
void tls_context_release(struct tls_context *context); /* Takes NULL. */

struct tls_expiry tls_context_expiry(const struct tls_context *context);

/* ------------------------------------------------------- files that change */

/* Loads a context, and again when its files change.  Connections go on with the context that
 * they began with.  The last certificate stays if others would refuse the changed one for a new
 * reason, and the last CAs and lists stay if the changed ones would cause that.  A list that
 * revokes the own certificate is used all the same. */
struct tls_source;

/* What others demand of the own certificate. */
struct tls_needs {
    bool as_server, as_client;
    bool from_ca; /* The certificate is meant to lead to `ca`, even if it comes with another
                     root. */
    char uri[TLS_NAME_MAX];  /* Not "": the others are replicas, which demand this name. */
    char host[TLS_NAME_MAX]; /* Not "": clients connect to this host. */
};

/* `needs` NULL: the own certificate isn't judged.  A certificate without `uri` is refused;
 * other flaws are only reported, because there are no better files.  NULL: `ret_error` has the
 * reason. */
struct tls_source *tls_source_open(const struct tls_files *files, const struct tls_needs *needs,
                                   char ret_error[TLS_ERROR_MAX]);
void tls_source_close(struct tls_source *source); /* Takes NULL. */

/* A source that always has the present context of `source`.  NULL: out of memory. */
struct tls_source *tls_source_copy(const struct tls_source *source);

void tls_source_set_needs(struct tls_source *source, const struct tls_needs *needs);

/* Writes the chain and the lists in use to the file `memory`.  False: see errno. */
bool tls_source_remember(const struct tls_source *source);

/* For new connections.  Borrowed; valid until the next update. */
struct tls_context *tls_source_context(const struct tls_source *source);

enum tls_problem {
    TLS_PROBLEM_REFUSED,  /* Changed files aren't used. */
    TLS_PROBLEM_FLAW,     /* Others refuse the certificate in use, or a list was lost. */
    TLS_PROBLEM_UNLISTED, /* A CA has no list, so its certificates are refused. */
    TLS_PROBLEM_HOST,     /* Only clients that expect another name accept the certificate. */
    TLS_PROBLEMS,
};

/* Describes the problem of this kind.  False: there is none.  That something has expired is
 * left to tls_context_expiry(). */
bool tls_source_problem(const struct tls_source *source, enum tls_problem kind,
                        char ret_text[TLS_ERROR_MAX]);

/* Is the certificate in use revoked? */
bool tls_source_is_revoked(const struct tls_source *source);

enum tls_update {
    TLS_UPDATE_CHANGED, /* Load the files if they have changed. */
    TLS_UPDATE_SETTLED, /* The same, but not while others of them may still change. */
    TLS_UPDATE_ALWAYS,
};

/* True: the files were loaded, or can't be; this is new.  Files that weren't used are tried
 * again now and then, because their time may come, or their mode be repaired. */
bool tls_source_update(struct tls_source *source, enum tls_update when);

/* The same in three steps, of which another thread may run the slow second one.  Meanwhile the
 * source can be used, but not updated or closed. */
struct tls_load;
/* NULL: there is nothing to load, or no memory. */
struct tls_load *tls_source_begin_update(struct tls_source *source, enum tls_update when);
uint64_t tls_load_size(const struct tls_load *load); /* Bytes of its files. */
void tls_load_run(struct tls_load *load);
bool tls_source_end_update(struct tls_source *source, struct tls_load *load); /* Frees it. */

/* ----------------------------------------------------------------- streams */

struct tls_stream;

/* The accepting side.  If the context has a CA, the other side must have a certificate from it.
 * NULL: out of memory.  The stream keeps a reference to the context. */
struct tls_stream *tls_stream_accept(struct tls_context *context);

/* Before the handshake of an accepting stream: the other side may have no certificate.  One
 * that it does present is checked as usual. */
void tls_stream_allow_no_certificate(struct tls_stream *stream);

/* What a server gives to a client, so that its next handshake is faster.  It works only between
 * the same two contexts, so changed files on either side end all tickets. */
struct tls_ticket;
void tls_ticket_free(struct tls_ticket *ticket); /* Takes NULL. */

/* The connecting side.  The other side's certificate must be valid for `host`, a DNS name or a
 * numeric address, or have `uri`; the other of both is NULL.
 *
 * `ticket` may be NULL.  Only the server that gave it can use it, so its certificate isn't
 * checked again. */
struct tls_stream *tls_stream_connect(struct tls_context *context, const char *host,
                                      const char *uri, struct tls_ticket *ticket);

/* Returns the last ticket that the server gave; NULL: none.  The caller frees it. */
struct tls_ticket *tls_stream_take_ticket(struct tls_stream *stream);
void tls_stream_free(struct tls_stream *stream); /* Takes NULL. */

enum tls_state {
    TLS_SHAKING, /* The handshake has not ended. */
    TLS_READY,
    TLS_ENDED,  /* The other side has ended its output properly. */
    TLS_FAILED, /* See tls_stream_why().  There may be output left: the alert with the cause. */
};

enum tls_state tls_stream_state(const struct tls_stream *stream);
const char *tls_stream_why(const struct tls_stream *stream); /* FAILED; else "". */

/* Takes `size` received bytes, and writes their content to `ret_content`, which has room for
 * `size` + TLS_HELD_MAX bytes.  Returns the number of bytes written.  May add output. */
size_t tls_stream_receive(struct tls_stream *stream, const void *received, size_t size,
                          void *ret_content);

/* READY or ENDED: adds `size` bytes of content to the output.  False: the stream has failed, or
 * its handshake has not ended. */
bool tls_stream_send(struct tls_stream *stream, const void *content, size_t size);

/* Adds the proper end to the output. */
void tls_stream_end(struct tls_stream *stream);

/* The output: bytes for the other side that were not removed yet. */
const void *tls_stream_output(const struct tls_stream *stream, size_t *ret_size);
void tls_stream_sent(struct tls_stream *stream, size_t size); /* Removes the first `size`. */

/* Frees about 35 KiB until the stream is used again. */
void tls_stream_trim(struct tls_stream *stream);

/* READY or ENDED: does the other side's certificate have this URI, or one that begins so? */
bool tls_stream_has_uri(const struct tls_stream *stream, const char *uri);
bool tls_stream_has_uri_below(const struct tls_stream *stream, const char *beginning);

/* READY or ENDED: writes the name number `at`, from 0, by which the other side's certificate
 * identifies its owner: the URIs and then the DNS names among its subject alternative names, or
 * only if there are none, the common name.  DNS names are in lower case.  A name that isn't
 * printable ASCII, or is longer than TLS_NAME_MAX, is "".  False: there are no more. */
bool tls_stream_name(const struct tls_stream *stream, size_t at, char ret_name[TLS_NAME_MAX]);

/* READY or ENDED: do the revocation lists of `context` name the certificate of the other side,
 * or one of the CAs between? */
bool tls_stream_is_revoked(const struct tls_stream *stream, const struct tls_context *context);

/* Lists the names in the other side's certificate, for messages. */
const char *tls_stream_names(const struct tls_stream *stream, char ret_names[TLS_NAMES_MAX]);

#endif
