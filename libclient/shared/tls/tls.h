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
 *
 * Because streams do no I/O, client connections keep their batched system calls, and the daemon,
 * the library and the tools share this code.  The kernel's TLS isn't used, because many hosts lack
 * it.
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
    /* A stream buffers at most this much received content, until its record is complete. */
    TLS_HELD_MAX = 16 * 1024,
    TLS_FIRST_BYTE = 0x16, /* The first byte of every TLS connection. */
};

/* Frees what OpenSSL keeps for the calling thread, as the thread's exit would. */
void tls_end_thread(void);

/* ---------------------------------------------------------------- contexts */

/* Paths of PEM files.  NULL or "": none. */
struct tls_files {
    const char *cert; /* This side's certificate and its intermediate CAs, in any order. */
    const char *key;
    const char *ca;  /* Certificates of others must come from one of these CAs. */
    const char *crl; /* Revoked certificates, in addition to `ca`. */
    /* For a source: the file that tls_source_remember() writes.  Lists in that file still apply
     * if `crl` has lost them, and a chain that is less complete than the saved one is
     * reported. */
    const char *memory;
    /* For a source with `memory`, both or neither: the files in which it keeps the CAs that it has
     * dropped, and the causes of TLS_PROBLEM_UNDONE and TLS_PROBLEM_RETURNED.  Deleting the second
     * file ends these problems. */
    const char *cas, *readmitted;
};

/* When a certificate or a list is valid, in seconds of Unix time.  An `until_s` of 0 means
 * forever, or that there is no such item.  From `due_s` on, the renewal is overdue: that is the
 * last quarter of the item's life, but at most 30 days. */
struct tls_term {
    int64_t from_s, due_s, until_s;
};

/* For each kind of item, the term that is due first. */
struct tls_expiry {
    struct tls_term cert, intermediate, ca, crl;
};

struct tls_context;

/* Loads the files.  On failure it returns NULL, and `ret_error` names the file and the
 * reason. */
struct tls_context *tls_context_new(const struct tls_files *files,
                                    char ret_error[TLS_ERROR_MAX]);

/* Returns another reference to the context.  Any thread may do this. */
struct tls_context *tls_context_share(struct tls_context *context);
void tls_context_release(struct tls_context *context); /* Takes NULL. */

struct tls_expiry tls_context_expiry(const struct tls_context *context);

/* Whether this side's certificate is valid for a DNS name or a numeric address. */
bool tls_context_has_host(const struct tls_context *context, const char *host);

/* A *read-only certificate* is a replica's certificate that also has this URI.  It is for a read
 * replica, and gives access to the cell's data but no power over it. */
#define TLS_READ_ONLY_URI "lockd://%s/read-replica/%u"
bool tls_context_is_read_only(const struct tls_context *context);

/* Whether `other` trusts a CA that `context` doesn't. */
bool tls_context_lacks_a_ca(const struct tls_context *context, const struct tls_context *other);

enum { TLS_LIST_VERSIONS_MAX = 16 };

/* Which revocation list of each CA is in use.  Further CAs are left out. */
struct tls_list_versions {
    struct tls_list_version {
        uint64_t ca; /* A hash of the CA's name and key id. */
        int64_t issued_s;
        uint32_t revoked; /* Orders the lists that were issued in the same second. */
    } of[TLS_LIST_VERSIONS_MAX];
    uint32_t count;
};

/* Adds the context's lists to `versions`.  Of two lists of one CA, the older one stays. */
void tls_context_note_lists(const struct tls_context *context, struct tls_list_versions *versions);

/* ------------------------------------------------------- files that change */

/* A source loads a context, and reloads it when its files change.  Connections continue with
 * the context with which they began.  The source keeps the last certificate if others would
 * refuse the changed one for a new reason, and keeps the last CAs and lists if the changed ones
 * would cause that.  A list that revokes this side's certificate is used nevertheless.  One bad
 * file delays no revocation, renewal or drop of a CA in the others. */
struct tls_source;

/* What the other sides require of this side's certificate. */
struct tls_needs {
    bool as_server, as_client;
    bool from_ca; /* The certificate is meant to lead to `ca`, even if it comes with another
                     root. */
    /* If not "": the other sides are replicas, which require this name. */
    char uri[TLS_NAME_MAX];
    char host[TLS_NAME_MAX]; /* If not "": clients connect to this host. */
};

/* Loads the files.  If `needs` is NULL, this side's certificate isn't judged.  A certificate
 * without `uri` is refused; other flaws are only reported, because there are no better files.
 * On failure it returns NULL, with the reason in `ret_error`. */
struct tls_source *tls_source_open(const struct tls_files *files, const struct tls_needs *needs,
                                   char ret_error[TLS_ERROR_MAX]);
void tls_source_close(struct tls_source *source); /* Takes NULL. */

/* Returns a source that keeps the current context of `source` and never reloads, or NULL if out
 * of memory. */
struct tls_source *tls_source_copy(const struct tls_source *source);

void tls_source_set_needs(struct tls_source *source, const struct tls_needs *needs);
/* If `source` has the same `ca` as the port for replicas, its next update keeps the old CAs
 * unless that port uses the file as it is now.  Otherwise a wrong file could leave a replica the
 * master while it refuses every client. */
void tls_source_follow(struct tls_source *source, const struct tls_source *peers);

/* Writes the files `memory`, `cas` and `readmitted`.  False: it failed, and errno is set. */
bool tls_source_remember(struct tls_source *source);

/* Returns the context for new connections.  It is borrowed, and valid until the next update. */
struct tls_context *tls_source_context(const struct tls_source *source);

enum tls_problem {
    TLS_PROBLEM_REFUSED,  /* Changed files aren't used. */
    TLS_PROBLEM_FLAW,     /* Others refuse the certificate in use, or a list was lost. */
    TLS_PROBLEM_UNLISTED, /* A CA has no list, so its certificates are refused. */
    TLS_PROBLEM_HOST,     /* Only clients that expect a different name accept the certificate. */
    TLS_PROBLEM_UNDONE,   /* The lists admit certificates that earlier ones revoked. */
    TLS_PROBLEM_RETURNED, /* A CA that was dropped is trusted again. */
    TLS_PROBLEMS,
};

/* Describes the source's problem of this kind, or returns false if it has none.  Expiry is left
 * to tls_context_expiry(). */
bool tls_source_problem(const struct tls_source *source, enum tls_problem kind,
                        char ret_text[TLS_ERROR_MAX]);

/* Whether the certificate in use is revoked. */
bool tls_source_is_revoked(const struct tls_source *source);

enum tls_update {
    TLS_UPDATE_CHANGED, /* Load the files if they have changed. */
    /* Load changed files only once all have stayed the same since the last update. */
    TLS_UPDATE_SETTLED,
    TLS_UPDATE_ALWAYS,
};

/* Reloads the files as `when` says.  Returns true if there is news: changed files were loaded
 * or refused.  Refused files are retried now and then, because they may become valid, or their
 * mode may be repaired. */
bool tls_source_update(struct tls_source *source, enum tls_update when);

/* tls_source_update() in three steps, so that another thread can run the slow second step.
 * Meanwhile the source can be used, but not updated or closed. */
struct tls_load;
/* Begins an update.  Returns NULL if there is nothing to load, or no memory. */
struct tls_load *tls_source_begin_update(struct tls_source *source, enum tls_update when);
uint64_t tls_load_size(const struct tls_load *load); /* Bytes of the files that it works on. */
void tls_load_run(struct tls_load *load);
/* Ends the update, and frees `load`.  Returns what tls_source_update() would. */
bool tls_source_end_update(struct tls_source *source, struct tls_load *load);

/* ----------------------------------------------------------------- streams */

struct tls_stream;

/* Creates a stream for the accepting side, or returns NULL if out of memory.  If the context
 * has a CA, the other side must have a certificate from that CA.  The stream keeps a reference
 * to the context. */
struct tls_stream *tls_stream_accept(struct tls_context *context);

/* Lets the other side of an accepting stream present no certificate.  Call it before the
 * handshake.  A certificate that the other side does present is checked as usual. */
void tls_stream_allow_no_certificate(struct tls_stream *stream);

/* What a server gives to a client, so that its next handshake is faster.  It works only between
 * the same two contexts, so changed files on either side end all tickets. */
struct tls_ticket;
void tls_ticket_free(struct tls_ticket *ticket); /* Takes NULL. */

/* Creates a stream for the connecting side.  The other side's certificate must be valid for
 * `host`, a DNS name or a numeric address, or must have `uri`.  Exactly one of the two is NULL.
 *
 * `ticket` may be NULL.  Only the server that issued the ticket can use it, so that server's
 * certificate isn't checked again. */
struct tls_stream *tls_stream_connect(struct tls_context *context, const char *host,
                                      const char *uri, struct tls_ticket *ticket);

/* Returns the last ticket that the server issued, or NULL.  The caller frees it. */
struct tls_ticket *tls_stream_take_ticket(struct tls_stream *stream);
void tls_stream_free(struct tls_stream *stream); /* Takes NULL. */

enum tls_state {
    TLS_HANDSHAKING, /* The handshake has not ended. */
    TLS_READY,
    TLS_ENDED,  /* The other side has ended its output properly. */
    TLS_FAILED, /* See tls_stream_why().  There may be output left: the alert with the cause. */
};

/* The kind of a failure, for programs.  tls_stream_why() has the details, for people. */
enum tls_fault {
    TLS_FAULT_NONE,
    TLS_FAULT_PROTOCOL,    /* Any failure that isn't caused by a certificate, except: */
    TLS_FAULT_NOT_TLS,     /* The other side doesn't speak TLS. */
    TLS_FAULT_CERTIFICATE, /* Any failure that is caused by a certificate, except: */
    TLS_FAULT_UNTRUSTED,   /* The other side's certificate is from a CA that isn't trusted. */
    TLS_FAULT_WRONG_NAME,  /* The other side's certificate is for a different name. */
    TLS_FAULT_OWN_MISSING, /* The other side requires a certificate, and this side has none. */
    TLS_FAULT_OWN_REFUSED, /* The other side won't ever accept this side's certificate, except: */
    TLS_FAULT_OWN_EXPIRED, /* The other side refuses this side's certificate as expired. */
};

enum tls_state tls_stream_state(const struct tls_stream *stream);
/* The reason in the state FAILED; otherwise "". */
const char *tls_stream_why(const struct tls_stream *stream);
/* The kind of failure in the state FAILED. */
enum tls_fault tls_stream_fault(const struct tls_stream *stream);

/* Takes `size` received bytes, and writes their content to `ret_content`, which has room for
 * `size` + TLS_HELD_MAX bytes.  Returns the number of bytes written.  May add output. */
size_t tls_stream_receive(struct tls_stream *stream, const void *received, size_t size,
                          void *ret_content);

/* Adds `size` bytes of content to the output of a stream that is READY or ENDED.  Returns false
 * if the stream has failed, or its handshake has not ended. */
bool tls_stream_send(struct tls_stream *stream, const void *content, size_t size);

/* Adds TLS's closing alert to the output. */
void tls_stream_end(struct tls_stream *stream);

/* The output: bytes for the other side that were not removed yet. */
const void *tls_stream_output(const struct tls_stream *stream, size_t *ret_size);
void tls_stream_sent(struct tls_stream *stream, size_t size); /* Removes the first `size`. */

/* Has it received only a part of a record? */
bool tls_stream_holds_input(const struct tls_stream *stream);

/* Frees about 35 KiB of buffers until the stream is used again. */
void tls_stream_trim(struct tls_stream *stream);

/* For a stream that is READY or ENDED: whether the other side's certificate has this URI or,
 * for the second function, a longer URI with this beginning. */
bool tls_stream_has_uri(const struct tls_stream *stream, const char *uri);
bool tls_stream_has_uri_below(const struct tls_stream *stream, const char *beginning);

/* For a stream that is READY or ENDED: if the other side has a read-only certificate, writes the
 * URI that marks it, and returns true.  `ret_uri` may be NULL. */
bool tls_stream_is_read_only(const struct tls_stream *stream, char ret_uri[TLS_NAME_MAX]);

/* For a stream that is READY or ENDED: writes the name with the index `at` by which the other
 * side's certificate identifies its owner.  The names are the URIs and then the DNS names among
 * its subject alternative names or, only if there are none, the common name.  DNS names are in
 * lower case.  A name that isn't printable ASCII, or is longer than TLS_NAME_MAX, is "".
 * Returns false if there are no more names. */
bool tls_stream_name(const struct tls_stream *stream, size_t at, char ret_name[TLS_NAME_MAX]);

enum tls_spelling { TLS_AS_JAVA, TLS_AS_OPENSSL, TLS_SPELLINGS };

/* Writes the subject of the other side's certificate as in RFC 2253, with UTF-8 unescaped.  It is
 * "" if there is no certificate, or if `size` bytes are too few. */
void tls_stream_subject(const struct tls_stream *stream, enum tls_spelling spelling,
                        char *ret_subject, size_t size);

struct tls_verdict {
    const char *refusal; /* A constant that gives the reason; NULL: the certificate is accepted. */
    int64_t until_s;     /* The Unix time at which its chain expires; INT64_MAX: it has none. */
};

/* For a stream that is READY or ENDED: judges the other side's certificate as a new handshake with
 * `context` would.  This checks signatures only if the chain has expired or lost a trusted CA.
 *
 * For a replica whose own certificate has expired, its peers' certificates age no further.  So
 * replicas whose certificates expire together keep their quorum until they are renewed. */
struct tls_verdict tls_stream_judge(const struct tls_stream *stream,
                                    const struct tls_context *context);

/* Lists the names in the other side's certificate, for messages. */
const char *tls_stream_names(const struct tls_stream *stream, char ret_names[TLS_NAMES_MAX]);

/* For a stream that is READY or ENDED: returns the other side's certificate and its intermediate
 * CAs in DER, or no bytes if it has none.  The caller frees them.  False: out of memory. */
bool tls_stream_export(const struct tls_stream *stream, uint8_t **ret_bytes, size_t *ret_size);

/* Judges a client's certificate that another server has exported, as an accepting stream of
 * `context` would.  The result is READY or FAILED, and carries no bytes: it only tells the reason
 * and the names, and can be judged again.  NULL: out of memory. */
struct tls_stream *tls_stream_vouched(struct tls_context *context, const uint8_t *bytes,
                                      size_t size);

#endif
