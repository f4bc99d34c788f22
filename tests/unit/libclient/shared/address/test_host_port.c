/* SPDX-License-Identifier: Apache-2.0
 *
 * Which texts each reader of HOST:PORT accepts.  They differ, and configurations, command lines
 * and clients of released versions depend on it.
 *
 * Prints TAP itself, because cmocka and lockctl both have a print_error().
 */
#include "tests/fuzz/lockctl.h"

#include "libclient/engine/address.h"
#include "libclient/shared/wire/text.h"
#include "lockd/http/host.h"
#include "tools/lockctl/commands/setup/plan.h"

#include "tools/lockctl/commands/member.c" /* take_address() is static. */

static bool configuration_accepts(const char *text)
{
    char host[ADDRESS_MAX];
    uint16_t port;
    return address_split(text, host, &port);
}

static bool endpoint_accepts(const char *text)
{
    char address[ENGINE_ADDRESS_MAX];
    return address_read(wire_word(text), address) == NULL;
}

static bool member_add_accepts(const char *text)
{
    struct wire_memory memory = {0};
    struct wire_buffer line = {0};
    struct wire_request request;
    struct wire_refusal refusal;
    WIRE_PUT(&line, "{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"member.add\","
                    "\"params\":{\"replica\":4,\"address\":");
    wire_put_string(&line, wire_word(text));
    WIRE_PUT(&line, "}}");
    const bool accepted =
        wire_parse_request(&memory, bytes_of(line.data, line.size), &request, &refusal);
    wire_buffer_free(&line);
    wire_memory_free(&memory);
    return accepted;
}

int main(void)
{
    /* A letter means that this reader accepts the text: the daemon's configuration (c), a client's
     * endpoints (e), the method member.add (m), lockctl member add (l), lockctl setup (s), and the
     * HTTP header Host on a machine called "a" (h). */
    static const struct {
        const char *readers, *text;
    } rows[] = {
        {"cemlsh", "a:7400"},
        {"cemlsh", "10.0.0.1:7400"},
        {"cemlsh", "[::1]:7400"},
        {"cemlsh", "[a]:7400"},
        {"ceml-h", "a.:7400"},
        {"------", ""},
        {"------", ":7400"},
        {"-e--sh", "a"},
        {"-e--sh", "[::1]"},
        {"-----h", "a:"},
        {"c----h", "a:0"},
        {"ceml-h", "a:80"},
        {"ceml-h", "a:65535"},
        {"-----h", "a:65536"},
        {"cemlsh", "a:07400"},
        {"--mlsh", "a:007400"},
        {"-----h", "a:+7400"},
        {"-----h", "a:7400x"},
        {"-----h", "[::1]7400"},
        {"--m---", "[::1:7400"},
        {"--m-s-", "::1"},
        {"--m-s-", "::1:7400"},
        {"--m--h", "a:1:7400"},
        {"c-ml--", "[a:1]:7400"},
        {"--ml--", "[]:7400"},
        {"--m---", "a]:7400"},
        {"------", "a b:7400"},
        {"------", "a/b:7400"},
        {"cem---", "a,b:7400"},
        {"c-m---", "a;b:7400"},
        {"c-m---", "a'b:7400"},
        {"--m---", "a\"b:7400"},
        {"-eml--", "a\\b:7400"},
        {"---l--", "\xc3\xa4:7400"},
    };
    static const struct config config;
    const struct lockctl ctl = lockctl_begin();
    const size_t count = sizeof rows / sizeof rows[0];
    int failures = 0;
    printf("1..%zu\n", count);
    for (size_t i = 0; i < count; i++) {
        const char *text = rows[i].text;
        struct plan_host host;
        const char readers[] = {configuration_accepts(text) ? 'c' : '-',
                                endpoint_accepts(text) ? 'e' : '-',
                                member_add_accepts(text) ? 'm' : '-',
                                take_address(&ctl, text) ? 'l' : '-',
                                plan_parse_host(&ctl, text, &host) ? 's' : '-',
                                http_host_allowed(&config, NULL, "a", text) ? 'h' : '-',
                                '\0'};
        const bool ok = strcmp(readers, rows[i].readers) == 0;
        printf("%s %zu - %s accept %s\n", ok ? "ok" : "not ok", i + 1, readers, text);
        failures += !ok;
    }
    return failures > 0;
}
