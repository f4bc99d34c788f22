/* SPDX-License-Identifier: Apache-2.0
 *
 * exchange.c -- one request on a connection of the HTTP port, and its reply.
 *
 *     NEW --> SEEN --> the handler answers ------------------------> the reply is queued
 *                      the handler makes a job --> WAITING --> READY --^
 */
#include "lockd/http/internal.h"

#include "lockd/http/host.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define PLAIN_TEXT "text/plain; charset=utf-8"

/* Pages show what users have named.  They run no script, and load nothing. */
#define POLICY                                                                                     \
    "default-src 'none'; img-src data:; base-uri 'none'; form-action 'self'; "                     \
    "frame-ancestors 'none'"

static struct http_connection *connection_of(const struct http_request *request)
{
    return (struct http_connection *)(void *)((char *)request -
                                              offsetof(struct http_connection, request));
}

static void free_answer(struct http_answer *answer)
{
    wire_buffer_free(&answer->body);
    wire_buffer_free(&answer->location);
}

/* ------------------------------------------------------------------ replies */

static bool add_headers(struct MHD_Response *response, const struct http_answer *answer)
{
    char policy[sizeof POLICY "; style-src 'nonce-'" + HTTP_NONCE_SIZE] = POLICY;
    if (answer->nonce[0] != '\0') {
        snprintf(policy, sizeof policy, POLICY "; style-src 'nonce-%s'", answer->nonce);
    }
    const char *const headers[][2] = {
        {"Cache-Control", "no-store"},
        {"Content-Security-Policy", policy},
        {"Cross-Origin-Resource-Policy", "same-origin"},
        {"Referrer-Policy", "no-referrer"},
        {"X-Content-Type-Options", "nosniff"},
        {"Content-Type", answer->type},
        {"Content-Disposition", answer->is_download ? "attachment" : NULL},
        {"Location", answer->location.data},
        {"Allow", answer->status == MHD_HTTP_METHOD_NOT_ALLOWED ? "GET, HEAD" : NULL},
        {"WWW-Authenticate",
         answer->status == MHD_HTTP_UNAUTHORIZED ? "Basic realm=\"lockd\"" : NULL},
    };
    bool added = true;
    for (size_t i = 0; i < sizeof headers / sizeof headers[0] && added; i++) {
        added = headers[i][1] == NULL ||
                MHD_add_response_header(response, headers[i][0], headers[i][1]) == MHD_YES;
    }
    return added;
}

/* MHD_NO ends the connection. */
static enum MHD_Result reply(struct http_connection *c)
{
    struct http_answer *answer = &c->answer;
    struct MHD_Response *response =
        answer->body.failed || answer->location.failed
            ? NULL
            : MHD_create_response_from_buffer(answer->body.size, answer->body.data,
                                              MHD_RESPMEM_MUST_FREE);
    enum MHD_Result rc = MHD_NO;
    if (response != NULL) {
        answer->body = (struct wire_buffer){.data = NULL};
        rc = add_headers(response, answer) ? MHD_queue_response(c->served, answer->status, response)
                                           : MHD_NO;
        MHD_destroy_response(response);
    }
    free_answer(answer);
    return rc;
}

static enum MHD_Result refuse(struct http_connection *c, unsigned status, const char *reason)
{
    c->answer = (struct http_answer){.status = status, .type = PLAIN_TEXT};
    wire_append(&c->answer.body, reason, strlen(reason));
    return reply(c);
}

void http_finish(const struct http_request *request)
{
    struct http_connection *c = connection_of(request);
    c->state = EXCHANGE_READY;
    MHD_resume_connection(c->served);
    http_run(c->http);
}

void exchange_abandon(struct http_connection *c)
{
    if (c->state == EXCHANGE_WAITING) {
        c->http->handler.abandon(c->answer.job);
        if (c->served != NULL) {
            MHD_resume_connection(c->served);
        }
    }
    c->state = EXCHANGE_ABANDONED;
}

void exchange_free(struct http_connection *c)
{
    free_answer(&c->answer);
    free(c->target);
}

/* ----------------------------------------------------------------- requests */

static const char *header_of(const struct http_connection *c, const char *name)
{
    return MHD_lookup_connection_value(c->served, MHD_HEADER_KIND, name);
}

const char *http_argument(const struct http_request *request, const char *name)
{
    const char *value = NULL;
    if (MHD_lookup_connection_value_n(connection_of(request)->served, MHD_GET_ARGUMENT_KIND, name,
                                      strlen(name), &value,
                                      /* value_size_ptr= */ NULL) != MHD_YES) {
        return NULL;
    }
    return value != NULL ? value : "";
}

bool http_is_browser(const struct http_request *request)
{
    return request->accept != NULL && strstr(request->accept, "text/html") != NULL;
}

static void copy_trimmed(const char *text, char ret_secret[HTTP_SECRET_MAX])
{
    static const char blanks[] = " \t\r\n";
    text += strspn(text, blanks);
    size_t size = strlen(text);
    while (size > 0 && strchr(blanks, text[size - 1]) != NULL) {
        size--;
    }
    snprintf(ret_secret, HTTP_SECRET_MAX, "%.*s", (int)size, text);
}

bool http_secret(const struct http_request *request, char ret_secret[HTTP_SECRET_MAX])
{
    static const char bearer[] = "Bearer ";
    const struct http_connection *c = connection_of(request);
    const char *header = header_of(c, MHD_HTTP_HEADER_AUTHORIZATION);
    ret_secret[0] = '\0';
    if (header != NULL && strncasecmp(header, bearer, sizeof bearer - 1) == 0) {
        copy_trimmed(header + sizeof bearer - 1, ret_secret);
    } else if (header != NULL) {
        char *password = NULL;
        char *user = MHD_basic_auth_get_username_password(c->served, &password);
        if (user != NULL) {
            copy_trimmed(password != NULL && password[0] != '\0' ? password : user, ret_secret);
        }
        MHD_free(user);
        MHD_free(password);
    }
    return ret_secret[0] != '\0';
}

/* NULL: server.c has given up on the connection. */
static struct http_connection *own_of(struct MHD_Connection *connection)
{
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(connection, MHD_CONNECTION_INFO_SOCKET_CONTEXT);
    return info != NULL ? info->socket_context : NULL;
}

void *exchange_on_target(void *context, const char *target, struct MHD_Connection *connection)
{
    (void)context;
    struct http_connection *c = own_of(connection);
    if (c == NULL) {
        return NULL;
    }
    free(c->target);
    c->target = target == NULL ? NULL : strdup(target);
    c->state = c->target == NULL || c->state == EXCHANGE_ABANDONED ? EXCHANGE_ABANDONED
                                                                   : EXCHANGE_NEW;
    return NULL;
}

static enum MHD_Result serve(struct http_connection *c, const char *path)
{
    const struct http *h = c->http;
    c->request.path = path;
    c->request.target = c->target;
    c->request.host = header_of(c, MHD_HTTP_HEADER_HOST);
    c->request.accept = header_of(c, MHD_HTTP_HEADER_ACCEPT);
    struct tls_context *certificates = http_share_certificates(h->first);
    const bool is_allowed = http_host_allowed(h->config, certificates, h->machine, c->request.host);
    tls_context_release(certificates);
    if (!is_allowed) {
        return refuse(c, MHD_HTTP_MISDIRECTED_REQUEST,
                      "this replica doesn't recognise the host name in the address: use its IP "
                      "address, or add the name to \"hosts\" of \"http\" in its configuration; see "
                      "lockd.conf(5)\n");
    }
    if (strstr(c->target, "%00") != NULL) { /* It would end the decoded path or argument. */
        return refuse(c, MHD_HTTP_BAD_REQUEST, "an address can't contain %00\n");
    }
    c->answer = (struct http_answer){.status = MHD_HTTP_OK, .type = PLAIN_TEXT};
    c->request.tls = c->tunnel != NULL ? tunnel_stream(c->tunnel) : NULL;
    h->handler.answer(h->handler.context, &c->request, &c->answer);
    c->request.tls = NULL;
    if (c->answer.job == NULL) {
        return reply(c);
    }
    c->state = EXCHANGE_WAITING;
    MHD_suspend_connection(c->served);
    return MHD_YES;
}

enum MHD_Result exchange_on_request(void *context, struct MHD_Connection *connection,
                                    const char *path, const char *method, const char *version,
                                    const char *data, size_t *data_size, void **own)
{
    (void)context;
    (void)version;
    (void)data;
    (void)own;
    struct http_connection *c = own_of(connection);
    const bool has_body = *data_size > 0;
    *data_size = 0;
    if (c == NULL || c->target == NULL || c->state == EXCHANGE_ABANDONED) {
        return MHD_NO;
    }
    if (strcmp(method, MHD_HTTP_METHOD_GET) != 0 && strcmp(method, MHD_HTTP_METHOD_HEAD) != 0) {
        return refuse(c, MHD_HTTP_METHOD_NOT_ALLOWED, "this port is read-only: use GET\n");
    }
    if (c->state == EXCHANGE_NEW || has_body) { /* The request isn't complete yet. */
        c->state = EXCHANGE_SEEN;
        return MHD_YES;
    }
    return c->state == EXCHANGE_READY ? reply(c) : serve(c, path);
}
