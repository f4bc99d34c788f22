/* SPDX-License-Identifier: Apache-2.0
 *
 * The parsers of short texts: addresses, endpoints, names, amounts, times and HTTP headers.  Each
 * has a function here, which says what must hold.  No address is resolved.
 *
 * Input: one byte for the parser, then the text.
 */
#include "tests/fuzz/lockctl.h"

#include <arpa/inet.h>
#include <inttypes.h>

#include "lease/command.h"
#include "libclient/engine/address.h"
#include "libclient/engine/endpoints.h"
#include "lockd/http/host.h"
#include "lockd/http/page/html.h"
#include "lockd/metrics/text.h"
#include "tools/lockbench/option_types.h"

/* Their parsers are static. */
#include "tools/lockctl/commands/locks/history.c"
#include "tools/lockctl/commands/member.c"

/* An address that is accepted reads the same a second time. */
static void endpoint(struct lockctl *ctl, const char *text)
{
    char address[ENGINE_ADDRESS_MAX], again[ENGINE_ADDRESS_MAX];
    (void)ctl;
    if (address_read(wire_word(text), address) == NULL) {
        assert(strncmp(address, text, strlen(text)) == 0);
        assert(address_read(wire_word(address), again) != NULL || strcmp(again, address) == 0);
    }
}

/* A list is accepted exactly if there is no message about it. */
static void endpoint_list(struct lockctl *ctl, const char *text)
{
    static struct endpoints all;
    uint32_t number;
    (void)ctl;
    assert(endpoints_init(&all, text, /* only_given= */ false, /* seed= */ 1) ==
           (endpoints_check(text, &number) == NULL));
}

/* A replica can use the address of each member that lockctl adds. */
static void peer_address(struct lockctl *ctl, const char *text)
{
    char host[ADDRESS_MAX];
    uint16_t port;
    const bool split = address_split(text, host, &port);
    assert(!split || (host[0] != 0 && strstr(text, host) != NULL));
    const bool taken = take_address(ctl, text);
    assert(messages == !taken && (!taken || !split || port > 0));
}

/* A name that is accepted is its own full name, and one that is valid in a cell is accepted. */
static void node_name(struct lockctl *ctl, const char *text)
{
    char *name = full_name(ctl, text);
    assert(messages == (name == NULL));
    assert(name != NULL || text[0] == 0 || lease_path_check(word(text)) != LEASE_OK);
    char *again = name != NULL ? full_name(ctl, name) : NULL;
    assert(name == NULL || (again != NULL && strcmp(again, name) == 0));
    free(again);
    free(name);
}

/* Numbers stay below 2^53, and a plain number means the same to all parsers. */
static void amount(struct lockctl *ctl, const char *text)
{
    uint64_t number, size, ms, long_ms;
    (void)ctl;
    const bool is_size = parse_size(text, &size), is_long = parse_long_duration(text, &long_ms);
    assert((!is_size || size < UINT64_C(1) << 53) && (!is_long || long_ms < UINT64_C(1) << 53));
    assert(!parse_duration(text, &ms) || (ms <= INT32_MAX && is_long && long_ms == ms));
    if (parse_number(text, &number)) {
        assert(is_size && size == number && (!is_long || long_ms == number * 1000));
    }
}

/* A duration with three decimals has exactly these milliseconds. */
static void decimal_duration(struct lockctl *ctl, const char *text)
{
    struct reader r = reader_over(word(text));
    const unsigned wanted = read_u16(&r);
    char typed[32];
    uint64_t ms;
    (void)ctl;
    snprintf(typed, sizeof typed, "%u.%03us", wanted / 1000, wanted % 1000);
    assert(parse_duration(typed, &ms) && ms == wanted);
}

/* No time before 1970 wraps around to the far future, which would hide all of history. */
static void since(struct lockctl *ctl, const char *text)
{
    struct node_history h = {.ctl = ctl, .now_ms = UINT64_C(1) << 40};
    const bool taken =
        take_since(&(struct option_input){.ctl = h.ctl, .argument = text, .target = &h});
    assert(messages == !taken && h.since_ms < UINT64_C(1) << 53);
}

/* lockbench accepts only numbers within the bounds of their option. */
static void bench_option(struct lockctl *ctl, const char *text)
{
    const struct bounds bounds = {.min = 1, .max = 1000};
    uint64_t other[64];
    uint32_t number = 1;
    double seconds = 1;
    (void)ctl;
    (void)number_type.parse(&number_type, bounds, text, &number);
    (void)seconds_type.parse(&seconds_type, bounds, text, &seconds);
    (void)sizes_type.parse(&sizes_type, bounds, text, other);
    (void)pids_type.parse(&pids_type, bounds, text, other);
    assert(number >= 1 && number <= 1000 && seconds >= 1 && seconds <= 1000);
}

/* A Host header is allowed only if it begins with an address or with a name of this machine. */
static void headers(struct lockctl *ctl, const char *text)
{
    static const struct config config;
    (void)ctl;
    if (http_host_allowed(&config, NULL, "machine", text)) {
        const bool bracketed = text[0] == '[';
        char *host = strndup(text + bracketed, strcspn(text + bracketed, bracketed ? "]" : ":"));
        struct in6_addr address;
        host[strlen(host) - (host[strlen(host) - 1] == '.')] = 0;
        assert(strcasecmp(host, "machine") == 0 || strcasecmp(host, "localhost") == 0 ||
               inet_pton(strchr(host, ':') != NULL ? AF_INET6 : AF_INET, host, &address) == 1);
        free(host);
    }
    assert(!metrics_wants_openmetrics(text) || strcasestr(text, "openmetrics-text") != NULL);
}

/* No text becomes markup on the page. */
static void html(struct lockctl *ctl, const char *text)
{
    struct wire_buffer b = {.data = NULL};
    (void)ctl;
    html_text(&b, wire_word(text));
    wire_append(&b, "", 1);
    assert(strpbrk(b.data, "<>\"") == NULL && wire_is_text(wire_word(b.data)));
    wire_buffer_free(&b);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static void (*const parsers[])(struct lockctl *ctl, const char *text) = {
        endpoint,         endpoint_list, peer_address, node_name, amount,
        decimal_duration, since,         bench_option, headers,   html};
    struct lockctl ctl = lockctl_begin();
    struct reader r = reader_over(bytes_of(data, size));
    const uint32_t parser = pick(&r, sizeof parsers / sizeof *parsers);
    char *text = pick_string(&r);
    parsers[parser](&ctl, text);
    free(text);
    return 0;
}
