/* SPDX-License-Identifier: Apache-2.0
 *
 * config.c -- see config.h.
 */
#include "lockd/config/internal.h"

#include "libclient/shared/tls/secret.h"

#include <assert.h>
#include <errno.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* The processors that the loop and the writer leave to others. */
static uint32_t spare_processors(void)
{
    enum { BUSY = 2 };
    cpu_set_t set;
    CPU_ZERO(&set);
    const int count = sched_getaffinity(0, sizeof set, &set) == 0 ? CPU_COUNT(&set) : 0;
    return count <= BUSY                           ? 0
           : count - BUSY >= CONFIG_IO_THREADS_MAX ? CONFIG_IO_THREADS_MAX
                                                   : (uint32_t)(count - BUSY);
}

/* The limits are sized for thousands of clients on one host. */
static void set_defaults(struct config *config)
{
    *config = (struct config){
        .listeners = {{.listen = "127.0.0.1:7400", .principal = "local"}},
        .listeners_count = 1,
        .heartbeat_ms = 100,
        .master_lease_ms = 500,
        .election_jitter_ms_min = 50,
        .election_jitter_ms_max = 150,
        .clock_drift_ppm = 10000,
        .disk_stall_ms = 2000,
        .snapshot_pause_ms = 5,
        .lease_reads = false,
        .line_deadline_ms = 10000,
        .idle_deadline_ms = 60000,
        .clients_max = 20000,
        .requests_max = 64,
        .output_max_bytes = 64u << 20,
        .peer_queue_max_bytes = 64u << 20,
        .queue_commands_max = 65536,
        .queue_max_bytes = 256u << 20,
        .reads_max = 65536,
        .cache_lease_ms = 3000,
        .cached_max = 1000000,
        .disk_reserve_mib = 64,
        .buffered_max = 1u << 30,
        .io_uring = true,
        .io_threads = spare_processors(),
        .io_busy_percent = 50,
    };
}

/* ------------------------------------------------------------------- peers */

static bool parse_id(const char *text, paxos_id *ret_id)
{
    const size_t digits = strspn(text, "0123456789");
    if (digits == 0 || digits > 5 || text[digits] != '\0' || text[0] == '0') {
        return false;
    }
    const unsigned long id = strtoul(text, NULL, 10);
    if (id > UINT16_MAX) {
        return false;
    }
    *ret_id = (paxos_id)id;
    return true;
}

static void insert_peer(struct config *config, paxos_id id, const char *address)
{
    uint32_t at = config->peers_count++;
    assert(at < CONFIG_PEERS_MAX);
    for (; at > 0 && config->peers[at - 1].id > id; at--) {
        config->peers[at] = config->peers[at - 1];
    }
    config->peers[at].id = id;
    memcpy(config->peers[at].address, address, strlen(address) + 1);
}

static bool read_peer(const struct source *source, const char *key, const json_t *value,
                      struct config *config)
{
    paxos_id id = 0;
    if (!parse_id(key, &id)) {
        return config_refuse(source, "peers", key,
                             "\"%s\" in \"peers\" must be a replica id: \"1\" to \"65535\"",
                             key);
    }
    const char *address = config_text(value, 1, ADDRESS_MAX - 1);
    char host[ADDRESS_MAX];
    uint16_t port = 0;
    if (address == NULL || !address_split(address, host, &port)) {
        return config_refuse(
            source, "peers", key,
            "\"%s\" in \"peers\" must be where that replica listens for its peers: "
            "\"host:port\"",
            key);
    }
    if (port == 0 && id != config->replica) {
        return config_refuse(
            source, "peers", key,
            "\"%s\" in \"peers\" must have a port other than 0: this replica can't "
            "know which port another one picks",
            key);
    }
    for (uint32_t i = 0; i < config->peers_count; i++) {
        if (port != 0 && strcmp(config->peers[i].address, address) == 0) {
            return config_refuse(source, "peers", key,
                                 "\"%s\" in \"peers\" has the address of "
                                 "replica %u",
                                 key, config->peers[i].id);
        }
    }
    insert_peer(config, id, address);
    return true;
}

static bool read_peers(const struct source *source, const json_t *peers, struct config *config)
{
    const size_t count = json_object_size(peers);
    if (count < 1 || count > CONFIG_PEERS_MAX) {
        return config_refuse(source, NULL, "peers", "\"peers\" must be %s",
                             config_field("peers")->expected);
    }
    const char *key = NULL;
    json_t *value = NULL;
    json_object_foreach((json_t *)peers, key, value)
    {
        if (!read_peer(source, key, value, config)) {
            return false;
        }
    }
    for (uint32_t i = 0; i < config->peers_count; i++) {
        if (config->peers[i].id == config->replica) {
            if (config->listen_peer[0] == '\0') {
                memcpy(config->listen_peer, config->peers[i].address, ADDRESS_MAX);
            }
            return true;
        }
    }
    return config_refuse(source, NULL, "peers",
                         "\"peers\" must name this replica too: \"%u\" is missing",
                         config->replica);
}

/* A failover breaks the connections of ZooKeeper's clients, which makes some of them exit.  With
 * ZooKeeper, they survive a stall of three seconds.  A firm lease would also delay the failover
 * after a crash, so it stays short. */
static void tolerate_stalls(const json_t *root, struct config *config)
{
    enum { ZOOKEEPER_STALL_MS = 3400 };
    if (json_object_get(root, "master_lease_ms") == NULL && !config->lease_reads) {
        config->master_lease_ms = ZOOKEEPER_STALL_MS;
    }
    if (json_object_get(root, "disk_stall_ms") == NULL) {
        config->disk_stall_ms = ZOOKEEPER_STALL_MS;
    }
}

static bool check_relations(const struct source *source, const struct config *config)
{
    if (config->master_lease_ms <= 2 * config->heartbeat_ms) {
        return config_refuse(
            source, NULL, "master_lease_ms",
            "\"master_lease_ms\" (%u) must be more than twice \"heartbeat_ms\" (%u)",
            config->master_lease_ms, config->heartbeat_ms);
    }
    if (config->data_dir[0] != '/' && secret_path(config->data_dir) != config->data_dir) {
        return config_refuse(source, NULL, "data_dir", "\"data_dir\" is %s",
                             secret_path(config->data_dir));
    }
    for (uint32_t i = 0; i < config->peers_count; i++) {
        if (config->peers_count > 1 && address_is_wildcard(config->peers[i].address)) {
            return config_refuse(source, NULL, "peers",
                                 "\"peers\" must have an address of replica %u; %s means every "
                                 "interface, which belongs in its \"listen_peer\"",
                                 config->peers[i].id, config->peers[i].address);
        }
    }
    return config_check_listeners(source, config);
}

/* `given` is the value of "local_socket", or NULL. */
static bool set_local_socket(const struct source *source, const json_t *given,
                             struct config *config)
{
    return given != NULL || config_set_default_socket(config) ||
           config_refuse(
               source, NULL, "data_dir",
               "\"data_dir\" is too long for a socket in it, whose path may have %d bytes; "
               "set \"local_socket\" to another path",
               CONFIG_SOCKET_MAX - 1);
}

/* ------------------------------------------------------------ entry points */

/* Editors on Windows begin a file with a byte-order mark. */
static size_t size_of_bom(const char *text, size_t size)
{
    static const char bom[] = "\xef\xbb\xbf";
    return size >= 3 && memcmp(text, bom, 3) == 0 ? 3 : 0;
}

static bool is_utf16(const char *text, size_t size)
{
    return size >= 2 && (memcmp(text, "\xff\xfe", 2) == 0 || memcmp(text, "\xfe\xff", 2) == 0);
}

/* jansson quotes the word at which it stopped, which may be a part of a pasted key. */
static void drop_quoted_key(const char *text, size_t size, json_error_t *error)
{
    enum { AROUND = 128 };
    char around[2 * AROUND + 1];
    const size_t at = (size_t)error->position, from = at > AROUND ? at - AROUND : 0;
    char *quotation = strstr(error->text, " near '");
    if (quotation != NULL && from < size) {
        snprintf(around, sizeof around, "%.*s", (int)(size - from), text + from);
        *quotation = secret_is_in(around) ? '\0' : ' ';
    }
}

bool config_parse(const char *path, const char *text, size_t size, struct config *ret_config,
                  char ret_error[CONFIG_ERROR_MAX])
{
    if (is_utf16(text, size)) {
        snprintf(ret_error, CONFIG_ERROR_MAX, "%s: this is UTF-16; save it as UTF-8", path);
        return false;
    }
    const size_t bom = size_of_bom(text, size);
    text += bom;
    size -= bom;
    const struct source source = {.path = path, .text = text, .size = size, .error = ret_error};
    json_error_t error;
    json_t *root = json_loadb(text, size, JSON_REJECT_DUPLICATES, &error);
    if (root == NULL) {
        drop_quoted_key(text, size, &error);
        snprintf(ret_error, CONFIG_ERROR_MAX, "%s:%d:%d: %s", path, error.line, error.column,
                 error.text);
        return false;
    }
    struct config config;
    set_defaults(&config);
    bool good = json_is_object(root) || config_refuse(&source, NULL, NULL,
                                                      "the configuration must be "
                                                      "one JSON object; see lockd.conf(5)");
    good = good && config_read_fields(&source, root, &config);
    good = good && read_peers(&source, json_object_get(root, "peers"), &config);
    good = good && config_read_tls(&source, "tls", json_object_get(root, "tls"),
                                   /* for_peers= */ false, &config.listeners[0].tls);
    good = good && config_read_tls(&source, "peer_tls", json_object_get(root, "peer_tls"),
                                   /* for_peers= */ true, &config.peer_tls);
    good = good && config_read_identities(&source, json_object_get(root, "identities"), &config);
    good = good && config_read_audit(&source, json_object_get(root, "audit"), &config.audit);
    good = good && config_read_http(&source, json_object_get(root, "http"), &config);
    good = good && config_read_listeners(&source, json_object_get(root, "listeners"), &config);
    good =
        good && config_read_other_cells(&source, json_object_get(root, "other_cells"), &config);
    good = good && config_read_zookeeper(&source, json_object_get(root, "zookeeper"), &config);
    good = good && config_read_limits(&source, json_object_get(root, "limits"), &config);
    good = good && set_local_socket(&source, json_object_get(root, "local_socket"), &config);
    if (good && config.zookeeper.listen[0] != '\0') {
        tolerate_stalls(root, &config);
    }
    good = good && check_relations(&source, &config);
    json_decref(root);
    if (good) {
        *ret_config = config;
    } else if (strncmp(ret_error, path, strlen(path)) == 0) {
        secret_hide(ret_error + strlen(path), CONFIG_ERROR_MAX - strlen(path));
    }
    return good;
}

bool config_read(const char *path, struct config *ret_config, char ret_error[CONFIG_ERROR_MAX])
{
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        snprintf(ret_error, CONFIG_ERROR_MAX, "%s: %s", secret_path(path), strerror(errno));
        return false;
    }
    bool good = false;
    char *text = malloc(CONFIG_FILE_MAX + 1);
    if (text == NULL) {
        snprintf(ret_error, CONFIG_ERROR_MAX, "%s: out of memory", path);
        goto out;
    }
    const size_t size = fread(text, 1, CONFIG_FILE_MAX + 1, file);
    if (ferror(file)) {
        snprintf(ret_error, CONFIG_ERROR_MAX, "%s: %s", path, strerror(errno));
    } else if (size > CONFIG_FILE_MAX) {
        snprintf(ret_error, CONFIG_ERROR_MAX,
                 "%s: too large for a configuration (%d bytes)", path, CONFIG_FILE_MAX);
    } else {
        good = config_parse(path, text, size, ret_config, ret_error);
    }
    if (good) {
        snprintf(ret_config->path, sizeof ret_config->path, "%s", path);
    }
out:
    free(text);
    fclose(file);
    return good;
}

void config_fit_memory(struct config *config, uint64_t memory_limit)
{
    enum { QUEUE_MIN = 1024 * 1024, BUFFERED_MIN = 4 * 1024 * 1024 };
    const uint64_t queue = memory_limit / 8 > QUEUE_MIN ? memory_limit / 8 : QUEUE_MIN;
    const uint64_t buffered = memory_limit / 4 > BUFFERED_MIN ? memory_limit / 4 : BUFFERED_MIN;
    if (config->queue_max_bytes > queue) {
        config->queue_max_bytes = (uint32_t)queue;
    }
    if (config->buffered_max > buffered) {
        config->buffered_max = buffered;
    }
}

void config_fit_descriptors(struct config *config, uint64_t descriptors)
{
    enum { FOR_EACH = 128 }; /* A thread uses a few of these itself. */
    if (config->io_threads > descriptors / FOR_EACH) {
        config->io_threads = (uint32_t)(descriptors / FOR_EACH);
    }
}

static bool default_dev_dir(char ret_path[CONFIG_PATH_MAX], char ret_error[CONFIG_ERROR_MAX])
{
    const char *state = getenv("XDG_STATE_HOME");
    const char *home = getenv("HOME");
    int size = 0;
    /* The XDG specification tells programs to ignore a relative path. */
    if (state != NULL && state[0] == '/') {
        size = snprintf(ret_path, CONFIG_PATH_MAX, "%s/lockd/dev", state);
    } else if (home != NULL && home[0] == '/') {
        size = snprintf(ret_path, CONFIG_PATH_MAX, "%s/.local/state/lockd/dev", home);
    }
    if (size <= 0 || size >= CONFIG_PATH_MAX) {
        snprintf(ret_error, CONFIG_ERROR_MAX,
                 "neither XDG_STATE_HOME nor HOME names a folder for "
                 "the store; give one with --data-dir");
        return false;
    }
    return true;
}

bool config_dev(const char *listen, const char *data_dir, const char *http,
                struct config *ret_config, char ret_error[CONFIG_ERROR_MAX])
{
    struct config config;
    set_defaults(&config);
    char host[ADDRESS_MAX];
    uint16_t port = 0;
    if (listen != NULL && !address_split(listen, host, &port)) {
        snprintf(ret_error, CONFIG_ERROR_MAX, "--listen %s: \"host:port\" is expected", listen);
        return false;
    }
    if (http != NULL && !address_split(http, host, &port)) {
        snprintf(ret_error, CONFIG_ERROR_MAX, "--http %s: \"host:port\" is expected", http);
        return false;
    }
    if (data_dir != NULL && (*data_dir == '\0' || strlen(data_dir) >= CONFIG_PATH_MAX)) {
        snprintf(ret_error, CONFIG_ERROR_MAX,
                 "--data-dir: a path of 1 to 1023 bytes is expected");
        return false;
    }
    if (data_dir != NULL) {
        memcpy(config.data_dir, data_dir, strlen(data_dir) + 1);
    } else if (!default_dev_dir(config.data_dir, ret_error)) {
        return false;
    }
    if (listen != NULL) {
        memcpy(config.listeners[0].listen, listen, strlen(listen) + 1);
    }
    (void)config_read_http(/* source= */ NULL, /* value= */ NULL, &config);
    if (http != NULL) {
        memcpy(config.http.listen, http, strlen(http) + 1);
    }
    if (!config_set_default_socket(&config)) {
        snprintf(
            ret_error, CONFIG_ERROR_MAX,
            "%.200s: the path is too long for a socket in that folder; give a shorter one with "
            "--data-dir",
            config.data_dir);
        return false;
    }
    memcpy(config.cell, "dev", sizeof "dev");
    config.replica = 1;
    insert_peer(&config, config.replica, "127.0.0.1:0");
    memcpy(config.listen_peer, "127.0.0.1:0", sizeof "127.0.0.1:0");
    *ret_config = config;
    return true;
}
