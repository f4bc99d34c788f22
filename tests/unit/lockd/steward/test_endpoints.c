/* SPDX-License-Identifier: Apache-2.0
 *
 * Which endpoints a master publishes for its cell after its members have changed.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include "lockd/steward/endpoints.h"

#include <cmocka.h>

/* In a list of members, letter i is the address of replica i + 1.  '-' is no member, and '?' a
 * member whose address is unknown. */
static const char *address_of(void *context, paxos_id replica)
{
    static char address[2];
    address[0] = ((const char *)context)[replica - 1];
    return address[0] == '?' ? "" : address;
}

static void observe(struct endpoints *e, const char *letters)
{
    struct paxos_members members = {.count = 0};
    char copy[PAXOS_MEMBERS_MAX + 1];
    snprintf(copy, sizeof copy, "%s", letters);
    for (paxos_id i = 0; copy[i] != '\0'; i++) {
        if (copy[i] != '-') {
            members.member[members.count++].id = i + 1;
        }
    }
    endpoints_observe(e, &members, &(struct steward_host){.address = address_of, .context = copy});
}

static void assert_update(const struct endpoints *e, const char *listed, const char *wanted)
{
    uint8_t room[GROUP_ENDPOINTS_MAX];
    char got[GROUP_ENDPOINTS_MAX + 1];
    const struct bytes update = endpoints_update(e, bytes_of(listed, strlen(listed)), room);
    snprintf(got, sizeof got, "%.*s", (int)update.size, (const char *)update.data);
    assert_string_equal(got, wanted);
}

static void the_list_follows_the_members_and_keeps_other_addresses(void **state)
{
    (void)state;
    static const struct {
        const char *before, *now, *listed, *wanted;
    } rows[] = {
        {"abc", "abc", "c,a,b", ""},
        {"a", "abc", "a", "a,b,c"},
        {"abc", "ab-d", "a,b,c", "a,b,d"},
        {"abc", "abd", "a,b,c", "a,b,d"}, /* A member has a new address. */
        {"abc", "ab-c", "a,b,c", ""},     /* A new member has the old one's address. */
        {"abc", "ab?", "a,b,c", ""},
        {"ab?", "ab?", "a,b,c", ""},
        {"a", "-b", "a", "b"},
        {"a", "-?", "a", ""}, /* The list must never become empty. */
        {"abc", "ab-d", "balancer", ""},
        {"abc", "ab-d", "balancer,c", "balancer,a,b,d"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct endpoints e = {.count = 0};
        observe(&e, rows[i].before);
        observe(&e, rows[i].now);
        assert_update(&e, rows[i].listed, rows[i].wanted);
    }
}

static void only_the_oldest_former_addresses_are_forgotten(void **state)
{
    (void)state;
    struct endpoints e = {.count = 0};
    for (int i = 0; i <= ENDPOINTS_KNOWN_MAX; i++) {
        observe(&e, (const char[]){'z', (char)('A' + i), '\0'});
    }
    assert_update(&e, "z,A,B,C", "z,A,B,a");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_list_follows_the_members_and_keeps_other_addresses),
        cmocka_unit_test(only_the_oldest_former_addresses_are_forgotten),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
