/* SPDX-License-Identifier: Apache-2.0
 *
 * lockd.conf.  A refusal has a message, and leaves the result unchanged.  What is accepted has
 * what the daemon relies on: addresses that can be split, valid principals, no port for root,
 * ascending peers with this replica among them, and a lease longer than two heartbeats.
 *
 * Input: the file.  Parsing opens no path, and converts only numeric addresses.
 */
#include "tests/fuzz/fuzz.h"

#include "lockd/config/config.h"

static bool is_address(const char *text)
{
    char host[ADDRESS_MAX];
    uint16_t port;
    return address_split(text, host, &port);
}

static bool is_unprivileged(const char *principal)
{
    return principal[0] == 0 ||
           (lease_principal_valid(word(principal)) && strcmp(principal, LEASE_ROOT) != 0);
}

static void check_tls(const struct config_tls *tls)
{
    assert(!tls->on || (tls->cert[0] != 0 && tls->key[0] != 0));
}

static void check_peers(const struct config *c)
{
    bool has_self = false;
    assert(c->peers_count <= CONFIG_PEERS_MAX && is_address(c->listen_peer));
    for (uint32_t i = 0; i < c->peers_count; i++) {
        assert(c->peers[i].id > (i == 0 ? 0 : c->peers[i - 1].id));
        assert(is_address(c->peers[i].address));
        has_self |= c->peers[i].id == c->replica;
    }
    assert(has_self && (!c->peer_tls.on || c->peer_tls.ca[0] != 0));
    check_tls(&c->peer_tls);
}

static void check_clients(const struct config *c)
{
    assert(c->listeners_count >= 1 && c->listeners_count <= CONFIG_LISTENERS_MAX);
    for (uint32_t i = 0; i < c->listeners_count; i++) {
        const struct config_listener *l = &c->listeners[i];
        assert(is_address(l->listen) && (l->advertise[0] == 0 || is_address(l->advertise)));
        assert(is_unprivileged(l->principal));
        check_tls(&l->tls);
    }
    for (uint32_t i = 0; i < c->identities_count; i++) {
        assert(c->identities[i].name[0] != 0 && is_unprivileged(c->identities[i].principal));
    }
    for (uint32_t i = 0; i < c->limits_count; i++) {
        assert(strcmp(c->limits[i].principal, "*") == 0 ||
               lease_principal_valid(word(c->limits[i].principal)));
    }
    assert(c->http.listen[0] == 0 || is_address(c->http.listen));
    assert(is_unprivileged(c->http.principal) && c->http.hosts_count <= CONFIG_HOSTS_MAX);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct config config;
    char error[CONFIG_ERROR_MAX] = "";
    config.replica = 0;
    if (!config_parse("file", (const char *)data, size, &config, error)) {
        assert(is_message(error, sizeof error) && strncmp(error, "file:", 5) == 0);
        assert(config.replica == 0);
        return 0;
    }
    assert(is_message(config.cell, sizeof config.cell));
    assert(is_message(config.data_dir, sizeof config.data_dir));
    assert(config.heartbeat_ms > 0 && config.master_lease_ms > 2 * (uint64_t)config.heartbeat_ms);
    assert(config.election_jitter_ms_min <= config.election_jitter_ms_max);
    assert(config.io_threads <= CONFIG_IO_THREADS_MAX && config.requests_max > 0);
    check_peers(&config);
    check_clients(&config);
    return 0;
}
