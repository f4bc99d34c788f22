/* SPDX-License-Identifier: Apache-2.0
 *
 * groups.c -- prefers the fast Diffie-Hellman groups for key exchange.
 *
 * The configuration of OpenSSL may allow only some groups for all programs of a machine, in an
 * order of its own.  With P-384, a handshake takes ten times as long as with X25519, which is
 * strong enough.  When a master is lost, ten thousand clients would wait for that.  So the
 * groups are sorted by speed here, but a forbidden group stays forbidden.  Groups that also
 * resist a quantum computer stay in front.  All others come last, among them the finite fields
 * that OpenSSL allows by default.
 *
 * OpenSSL has no function that returns the allowed groups.  It sends them in the first message
 * of a client, so this file generates and reads such a message.
 */
#include "libclient/shared/tls/internal.h"

#include <stdio.h>
#include <string.h>

enum { GROUPS_MAX = 32, NAME_SIZE = 32 };

/* Elliptic curves by their numbers in RFC 8422, the fastest first. */
static const int curves[] = {29 /* X25519 */, 23 /* P-256 */, 30 /* X448 */, 24 /* P-384 */,
                             25 /* P-521 */};
enum {
    CURVES = sizeof curves / sizeof curves[0],
    FIRST_POST_QUANTUM = 512, /* IANA has curves below 256, and finite fields below 512. */
    LAST_RANK = CURVES + 1,
};

struct groups {
    char names[GROUPS_MAX][NAME_SIZE];
    size_t ranks[GROUPS_MAX]; /* The lowest is preferred. */
    size_t count;
};

static size_t rank_of(int id)
{
    for (size_t i = 0; i < CURVES; i++) {
        if (curves[i] == id) {
            return i + 1;
        }
    }
    return id >= FIRST_POST_QUANTUM ? 0 : LAST_RANK;
}

/* Records the groups in a ClientHello.  The extension has the size of the list, and then two
 * bytes for each group. */
static int on_hello(SSL *ssl, int *alert, void *context)
{
    struct groups *groups = context;
    const unsigned char *data = NULL;
    size_t size = 0;
    (void)alert;
    if (SSL_client_hello_get0_ext(ssl, TLSEXT_TYPE_supported_groups, &data, &size) != 1) {
        return SSL_CLIENT_HELLO_ERROR;
    }
    for (size_t at = 2; at + 1 < size && groups->count < GROUPS_MAX; at += 2) {
        const int id = data[at] << 8 | data[at + 1];
        const char *name = SSL_group_to_name(ssl, TLSEXT_nid_unknown | id);
        if (name != NULL && strlen(name) < NAME_SIZE) {
            snprintf(groups->names[groups->count], NAME_SIZE, "%s", name);
            groups->ranks[groups->count++] = rank_of(id);
        }
    }
    return SSL_CLIENT_HELLO_ERROR; /* Nothing more is needed. */
}

/* Finds the groups that `context` allows: starts a handshake in memory as a client, and reads
 * that client's first message. */
static void read_allowed(SSL_CTX *context, struct groups *ret_groups)
{
    SSL_CTX *reader_context = SSL_CTX_new(TLS_server_method());
    SSL *client = SSL_new(context);
    SSL *reader = reader_context != NULL ? SSL_new(reader_context) : NULL;
    BIO *wire = BIO_new(BIO_s_mem());
    if (client != NULL && reader != NULL && wire != NULL && BIO_up_ref(wire) == 1 &&
        BIO_up_ref(wire) == 1) {
        SSL_set_bio(client, BIO_new(BIO_s_mem()), wire);
        SSL_set_bio(reader, wire, BIO_new(BIO_s_mem()));
        SSL_CTX_set_client_hello_cb(reader_context, on_hello, ret_groups);
        (void)SSL_connect(client);
        (void)SSL_accept(reader);
    }
    BIO_free(wire);
    SSL_free(client);
    SSL_free(reader);
    SSL_CTX_free(reader_context);
}

bool tls_prefer_fast_groups(SSL_CTX *context)
{
    struct groups groups = {.count = 0};
    char list[GROUPS_MAX * (NAME_SIZE + 1)] = "";
    size_t size = 0;
    read_allowed(context, &groups);
    for (size_t rank = 0; rank <= LAST_RANK; rank++) {
        for (size_t i = 0; i < groups.count; i++) {
            if (groups.ranks[i] == rank) {
                size += (size_t)snprintf(list + size, sizeof list - size, "%s%s",
                                         size > 0 ? ":" : "", groups.names[i]);
            }
        }
    }
    return size == 0 || SSL_CTX_set1_groups_list(context, list) == 1;
}
