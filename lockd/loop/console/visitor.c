/* SPDX-License-Identifier: Apache-2.0
 *
 * visitor.c -- who a visitor of the web console is, and which pages it may open.
 *
 * Like a client, a visitor gets its principal from its credential, else from its certificate, else
 * from the port.  A browser sends the credential as the password of HTTP's basic authentication.
 * So the replica keeps no login state, and judges each request again.
 */
#include "lockd/loop/console/internal.h"

#include "lease/znode/operator.h"
#include "libclient/shared/tls/credential.h"
#include "lockd/os/trace.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#define CAME_BACK "signed-in" /* An argument: the browser comes from the page that signs in. */
#define HOW_TO_SIGN_IN                                                                             \
    "Load this page again, leave the user name empty, and enter a credential as the password. An " \
    "administrator makes one with <code>lockctl credential create PRINCIPAL</code>."

/* Clients count from 1 on, and never get this far. */
#define AUDIT_FIRST_VISITOR (UINT64_C(1) << 62)

static void refuse(struct visit *visit, unsigned status, const char *heading, const char *refusal)
{
    if (visit->refusal == NULL) {
        visit->answer->status = status;
        visit->heading = heading;
        visit->refusal = refusal;
    }
}

/* A visitor whose identity is refused doesn't fall back to the port's principal. */
static void refuse_identity(struct visit *visit, unsigned status, const char *heading,
                            const char *refusal)
{
    visit->principal[0] = '\0';
    visit->identified = false;
    refuse(visit, status, heading, refusal);
}

static void use_certificate(struct visit *visit, const struct tls_stream *tls)
{
    const struct loop *l = visit->console->loop;
    const struct config_tls *config = &l->config->http.tls;
    char name[TLS_NAME_MAX], error[CERTIFICATES_PROBLEM_MAX];
    struct certified who;
    if (!tls_stream_name(tls, 0, name)) {
        if (config->ca[0] != '\0' && !config->client_cert_optional) {
            visit->can_sign_in = false;
            refuse_identity(visit, 403, "This console needs a client certificate",
                            "Import one from the cell's CA into your browser. An operator can "
                            "instead allow credentials alone, with <code>\"client_cert\": "
                            "\"optional\"</code> in lockd.conf(5).");
        }
    } else if (tls_stream_judge(tls, tls_source_context(l->files->http)).refusal != NULL) {
        refuse_identity(visit, 403, "Your certificate is no longer valid",
                        "It has been revoked, has expired, or is from a CA that was dropped. Ask "
                        "an administrator for a new one.");
    } else if (!certificates_identify(l->config, tls, &who, error)) {
        refuse_identity(visit, 403, "Your certificate names no principal",
                        "An operator can give it one, with <code>identities</code> in "
                        "lockd.conf(5).");
    } else if (who.principal[0] != '\0') {
        memcpy(visit->principal, who.principal, sizeof visit->principal);
        visit->identified = true;
    }
}

static void use_credential(struct visit *visit, const char *secret)
{
    struct credential_digest digest;
    if (!credential_parse(secret, strlen(secret), &digest)) {
        refuse_identity(visit, 401, "This isn't a credential",
                        "A credential begins with <code>" CREDENTIAL_PREFIX
                        "</code>. " HOW_TO_SIGN_IN);
        return;
    }
    struct service_credential credential = {.id = digest.id};
    struct service_reply reply;
    memcpy(credential.hash, digest.hash, sizeof credential.hash);
    service_identify(visit->console->loop->service, &credential, &reply);
    if (reply.outcome != SERVICE_DONE) {
        refuse_identity(visit, 401, "This credential isn't valid",
                        "It was revoked, or has yet to reach this replica, or the cell has no "
                        "access lists. <code>lockctl --credential FILE whoami</code> tells "
                        "which. " HOW_TO_SIGN_IN);
        return;
    }
    snprintf(visit->principal, sizeof visit->principal, "%.*s", (int)reply.principal.size,
             (const char *)reply.principal.data);
    visit->identified = true;
}

/* A proxy in front of a plain port may pass on passwords of its own, which are ignored. */
static void admit_plain(struct visit *visit, const char *secret)
{
    const struct http_request *request = visit->request;
    if (strncasecmp(secret, CREDENTIAL_PREFIX, strlen(CREDENTIAL_PREFIX)) == 0) {
        trace_event(TRACE_WARN, "client.credential_exposed", trace_text("port", "HTTP"));
        refuse_identity(visit, 403, "Credentials are accepted only over TLS",
                        "Others may have read this one, so revoke it with <code>lockctl "
                        "credential revoke</code>.");
    } else if (visit->console->loop->config->http.tls.on) {
        const bool has_url = request->host != NULL && request->target[0] == '/';
        if (has_url) {
            wire_printf(&visit->answer->location, "https://%s%s%c", request->host, request->target,
                        '\0');
        }
        refuse_identity(visit, has_url ? 307 : 403, "This console needs TLS",
                        "Begin the address with <code>https://</code>.");
    }
}

/* A browser sends a password unasked only below the directory that has asked for it.  So it is
 * asked at the top, and then comes back.  One that comes back without the password, as it does if
 * the password is part of the URL, is asked where it is. */
static void ask_to_sign_in(struct visit *visit)
{
    const struct frame frame = pages_frame(visit);
    struct wire_buffer *location = &visit->answer->location;
    const bool redirects = frame.depth > 0 && http_is_browser(visit->request) &&
                           http_argument(visit->request, CAME_BACK) == NULL;
    if (redirects) {
        frame_put_url(location, &frame, "sign-in?to=", wire_word(visit->request->target + 1));
        wire_append(location, "", 1);
    }
    refuse(visit, redirects ? 303 : 401, "Sign in to see this page", HOW_TO_SIGN_IN);
}

/* The URL is relative, so it can't lead to another site. */
static void return_from_sign_in(struct visit *visit)
{
    const char *to = http_argument(visit->request, "to");
    for (const char *c = to; c != NULL && *c != '\0'; c++) {
        to = *c > ' ' && *c <= '~' ? to : NULL;
    }
    if (to != NULL) {
        wire_printf(&visit->answer->location, "./%s%c" CAME_BACK "%c", to,
                    strchr(to, '?') != NULL ? '&' : '?', '\0');
    } else {
        wire_append(&visit->answer->location, "./", sizeof "./");
    }
    refuse(visit, 303, "You are signed in", "Continue with the overview.");
}

static void admit_to_page(struct visit *visit)
{
    const struct config_http *config = &visit->console->loop->config->http;
    const char *path = visit->request->path;
    const bool signs_in = strcmp(path, CONSOLE_SIGN_IN) == 0, browses = view_exists(path);
    if (!browses && !signs_in && strcmp(path, "/") != 0) {
        refuse(
            visit, 404, "There is no such page",
            "To see a node, open <code>/files/NAME</code>, <code>/history/NAME</code> or "
            "<code>/lock/NAME</code>. To see a session, open <code>/session/ID</code>. "
            "Monitoring uses <code>/metrics</code>, <code>/livez</code>, <code>/readyz</code> and "
            "<code>/masterz</code>.");
    } else if (browses && config->browse == CONFIG_BROWSE_NOBODY) {
        refuse(visit, 403, "This replica shows only its overview",
               "To show files, history, all locks and sessions, an operator must set "
               "<code>browse</code> in <code>http</code>; see lockd.conf(5). For <code>lockd "
               "--dev</code>, add <code>--browse</code>.");
    } else if (signs_in && !config->tls.on) {
        refuse(visit, 403, "Signing in needs TLS",
               "An operator must set <code>tls</code> in <code>http</code>; see lockd.conf(5).");
    } else if (!visit->identified && (signs_in || visit->principal[0] == '\0' ||
                                      (browses && config->browse == CONFIG_BROWSE_IDENTIFIED))) {
        ask_to_sign_in(visit);
    } else if (signs_in) {
        return_from_sign_in(visit);
    }
}

void visitor_admit(struct visit *visit)
{
    const struct config_http *config = &visit->console->loop->config->http;
    const struct tls_stream *tls = visit->request->tls;
    char secret[HTTP_SECRET_MAX];
    const bool has_secret = http_secret(visit->request, secret);
    memcpy(visit->principal, config->principal, sizeof visit->principal);
    visit->can_sign_in = tls != NULL;
    if (tls == NULL) {
        admit_plain(visit, secret);
    } else {
        use_certificate(visit, tls);
    }
    if (tls != NULL && has_secret && visit->refusal == NULL) {
        use_credential(visit, secret);
    }
    visit->is_denied = visit->answer->status >= 400;
    if (visit->refusal == NULL) {
        admit_to_page(visit);
    }
    explicit_bzero(secret, sizeof secret);
}

void visitor_audit(const struct visit *visit, const struct view_result *result)
{
    struct audit *audit = visit->console->loop->audit;
    const uint64_t client = AUDIT_FIRST_VISITOR + visit->number;
    char name[sizeof "/ls/local/" + LEASE_PATH_MAX] = "";
    if (result->has_path) {
        snprintf(name, sizeof name, "/ls/local%s%.*s", result->path.size > 0 ? "/" : "",
                 (int)result->path.size, (const char *)result->path.data);
    }
    uint8_t query[HTTP_REQUEST_MAX + 64];
    struct writer w = writer_over(query, sizeof query);
    if (result->method == OP_ZNODE_QUERY) {
        znode_query_write(&w,
                          &(struct znode_query){.kind = ZNODE_QUERY_DATA, .path = result->znode});
    }
    const struct wire_request request = {.method = result->method,
                                         .name = wire_word(name),
                                         .content = bytes_of(query, w.size),
                                         .if_generation = LEASE_ANY,
                                         .if_instance = LEASE_ANY};
    const struct wire_reply reply = {
        .method = result->method, .error = result->status < 400 ? WIRE_OK : WIRE_DENIED};
    if (result->status < 400 || result->status == 401 || result->status == 403) {
        audit_connected(audit, client, &visit->request->from);
        audit_request(audit, client, /* tag= */ 0, visit->principal, &request);
        audit_reply(audit, client, /* tag= */ 0, &reply);
        audit_disconnected(audit, client);
    }
}
