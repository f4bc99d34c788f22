/* SPDX-License-Identifier: Apache-2.0
 *
 * fields.c -- the table of fields of the configuration.
 *
 * It defines how each field is read, where it is stored, and in words which values are allowed.
 * Error messages use the same words.
 */
#include "libclient/shared/nearest.h"
#include "lockd/config/internal.h"

#include <stdio.h>
#include <string.h>

/* ----------------------------------------------------------------- readers */

static void *target_of(const struct field *field, struct config *config)
{
    return (char *)config + field->offset;
}

const char *config_text(const json_t *value, size_t low, size_t high)
{
    const char *text = json_string_value(value);
    const size_t size = json_string_length(value);
    const bool good = text != NULL && strlen(text) == size && size >= low && size <= high;
    return good ? text : NULL;
}

static const char *text_of(const struct field *field, const json_t *value)
{
    return config_text(value, field->low, field->high);
}

static bool read_text(const struct field *field, const json_t *value, struct config *config)
{
    const char *text = text_of(field, value);
    if (text == NULL) {
        return false;
    }
    memcpy(target_of(field, config), text, strlen(text) + 1);
    return true;
}

static bool read_cell(const struct field *field, const json_t *value, struct config *config)
{
    const char *text = text_of(field, value);
    if (text == NULL ||
        strspn(text, "abcdefghijklmnopqrstuvwxyz0123456789-_.") != strlen(text) ||
        strcmp(text, ".") == 0 || strcmp(text, "..") == 0) {
        return false;
    }
    return read_text(field, value, config);
}

static bool read_address(const struct field *field, const json_t *value, struct config *config)
{
    const char *text = text_of(field, value);
    char host[ADDRESS_MAX];
    uint16_t port = 0;
    return text != NULL && address_split(text, host, &port) && read_text(field, value, config);
}

/* An address to which other programs connect, so its port can't be 0. */
static bool read_target(const struct field *field, const json_t *value, struct config *config)
{
    const char *text = text_of(field, value);
    char host[ADDRESS_MAX];
    uint16_t port = 0;
    return text != NULL && address_split(text, host, &port) && port != 0 &&
           read_text(field, value, config);
}

static bool number_of(const struct field *field, const json_t *value, uint64_t *ret_number)
{
    if (!json_is_integer(value) || json_integer_value(value) < 0) {
        return false;
    }
    const uint64_t number = (uint64_t)json_integer_value(value);
    if (number < field->low || number > field->high) {
        return false;
    }
    *ret_number = number;
    return true;
}

static bool read_number(const struct field *field, const json_t *value, struct config *config)
{
    uint64_t number = 0;
    if (!number_of(field, value, &number)) {
        return false;
    }
    *(uint32_t *)target_of(field, config) = (uint32_t)number;
    return true;
}

static bool read_id(const struct field *field, const json_t *value, struct config *config)
{
    uint64_t number = 0;
    if (!number_of(field, value, &number)) {
        return false;
    }
    *(paxos_id *)target_of(field, config) = (paxos_id)number;
    return true;
}

static bool read_bool(const struct field *field, const json_t *value, struct config *config)
{
    if (!json_is_boolean(value)) {
        return false;
    }
    *(bool *)target_of(field, config) = json_is_true(value);
    return true;
}

static bool read_jitter(const struct field *field, const json_t *value, struct config *config)
{
    uint64_t low = 0;
    uint64_t high = 0;
    if (json_array_size(value) != 2 || !number_of(field, json_array_get(value, 0), &low) ||
        !number_of(field, json_array_get(value, 1), &high) || low > high) {
        return false;
    }
    config->election_jitter_ms_min = (uint32_t)low;
    config->election_jitter_ms_max = (uint32_t)high;
    return true;
}

static bool read_drift(const struct field *field, const json_t *value, struct config *config)
{
    const double percent = json_number_value(value);
    /* The negated comparisons also refuse a NaN. */
    if (!json_is_number(value) || !(percent >= (double)field->low) ||
        !(percent <= (double)field->high)) {
        return false;
    }
    *(uint32_t *)target_of(field, config) = (uint32_t)(percent * 10000 + 0.5);
    return true;
}

static bool read_principal(const struct field *field, const json_t *value,
                           struct config *config)
{
    const char *text = text_of(field, value);
    return text != NULL && (text[0] == '\0' || config_is_principal(text)) &&
           read_text(field, value, config);
}

/* A file in acl/, where "credentials" is a directory. */
static bool read_list(const struct field *field, const json_t *value, struct config *config)
{
    const char *text = text_of(field, value);
    return text != NULL && config_is_principal(text) && strchr(text, '/') == NULL &&
           strcmp(text, ".") != 0 && strcmp(text, "..") != 0 &&
           strcmp(text, "credentials") != 0 && read_text(field, value, config);
}

static bool is_array(const struct field *field, const json_t *value, struct config *config)
{
    (void)field;
    (void)config;
    return json_is_array(value); /* config_read_listeners() checks the elements. */
}

static bool is_object(const struct field *field, const json_t *value, struct config *config)
{
    (void)field;
    (void)config;
    return json_is_object(value); /* read_peers() and others check the members. */
}

static bool is_any(const struct field *field, const json_t *value, struct config *config)
{
    (void)field;
    (void)value;
    (void)config;
    return true; /* The function for this field checks it. */
}

/* ------------------------------------------------------------------- table */

/* SQLite's paths have at most 512 bytes, with "/store.db.new-journal". */
enum { DATA_DIR_MAX = 491 };

#define INTO(member) offsetof(struct config, member)

static const struct field fields[] = {
    {"cell", read_cell, INTO(cell), 1, STORE_CELL_MAX - 1,
     "the cell's name: 1 to 63 of a-z 0-9 - _ .", true},
    {"replica", read_id, INTO(replica), 1, UINT16_MAX,
     "this replica's id: a whole number from 1 to 65535", true},
    {"data_dir", read_text, INTO(data_dir), 1, DATA_DIR_MAX,
     "the folder of this replica's store: a path of up to 491 bytes", true},
    {"peers", is_object, 0, 0, 0,
     "an object of 1 to 7 members, replica id to peer address: {\"1\": \"host:port\", ...}",
     true},
    {"listen", read_address, INTO(listeners[0].listen), 1, ADDRESS_MAX - 1,
     "where clients connect: \"host:port\"", false},
    {"advertise", read_target, INTO(listeners[0].advertise), 1, ADDRESS_MAX - 1,
     "this replica's address for clients: \"host:port\", the port not 0", false},
    {"principal", read_principal, INTO(listeners[0].principal), 0, LEASE_PRINCIPAL_MAX,
     "the principal of clients: 1 to 64 printable characters without blanks and #, neither "
     "\"*\" nor \"root\", the principal of the local socket; or \"\" for none",
     false},
    {"forward", read_bool, INTO(listeners[0].forward), 0, 0, "true or false", false},
    {"identities", is_object, 0, 0, 0,
     "an object, names in certificates to principals: {\"*.build.example.com\": "
     "\"build-hosts\", ...}",
     false},
    {"operators", read_list, INTO(operators), 1, LEASE_ACL_NAME_MAX,
     "the name of an access list, such as \"operators\" for the file acl/operators: 1 to 64 "
     "printable characters without blanks, # and /, neither \"root\" nor \"credentials\"",
     false},
    {"first_admin", read_principal, INTO(first_admin), 1, LEASE_PRINCIPAL_MAX,
     "the principal of a new cell's administrator: 1 to 64 printable characters without "
     "blanks and #, neither \"*\" nor \"root\"",
     false},
    {"listeners", is_array, 0, 0, 0,
     "a list of up to 7 further ports for clients: "
     "{\"listen\": \"host:port\", \"principal\": ..., \"advertise\": \"host:port\", "
     "\"tls\": ..., \"forward\": ...}",
     false},
    {"limits", is_object, 0, 0, 0,
     "an object of up to 256 members, principal to what it may use in a second: "
     "{\"NAME\": {\"requests\": ..., \"bytes\": ...}, \"*\": ...}",
     false},
    {"tls", is_any, 0, 0, 0,
     "false, or the paths of PEM files: "
     "{\"cert\": ..., \"key\": ..., \"ca\": ..., \"crl\": ...}",
     false},
    {"peer_tls", is_any, 0, 0, 0,
     "false, or the paths of PEM files: "
     "{\"cert\": ..., \"key\": ..., \"ca\": ..., \"crl\": ...}",
     false},
    {"other_cells", is_any, 0, 0, 0,
     "how to connect to the other cells of a group: {\"tls\": false or {\"ca\": ..., "
     "\"cert\": ..., \"key\": ..., \"crl\": ...}, \"tls_name\": HOST, \"credential\": PATH}",
     false},
    {"audit", is_any, 0, 0, 0,
     "false, or the log of requests: {\"file\": PATH, \"reads\": true or false, "
     "\"max_mib\": 1 to 1048576}",
     false},
    {"http", is_any, 0, 0, 0,
     "false, where browsers and monitoring connect: \"host:port\", or {\"listen\": "
     "\"host:port\", \"tls\": ..., \"browse\": ..., \"principal\": ..., \"hosts\": [...]}",
     false},
    {"zookeeper", is_any, 0, 0, 0,
     "false, or the port for ZooKeeper's clients: {\"listen\": \"host:port\", \"tls\": ..., "
     "\"super_digest\": ...}",
     false},
    {"local_socket", read_text, INTO(local_socket), 0, CONFIG_SOCKET_MAX - 1,
     "the path of a socket for this machine's administrator, of up to 107 bytes, or \"\" for "
     "none",
     false},
    {"local_socket_forwards", read_bool, INTO(local_socket_forwards), 0, 0, "true or false", false},
    {"listen_peer", read_address, INTO(listen_peer), 1, ADDRESS_MAX - 1,
     "where other replicas connect: \"host:port\"", false},
    {"heartbeat_ms", read_number, INTO(heartbeat_ms), 10, 60000,
     "a whole number from 10 to 60000", false},
    {"master_lease_ms", read_number, INTO(master_lease_ms), 30, 600000,
     "a whole number from 30 to 600000", false},
    {"election_jitter_ms", read_jitter, 0, 1, 60000,
     "[least, most]: two whole numbers from 1 to 60000", false},
    {"clock_drift_percent", read_drift, INTO(clock_drift_ppm), 0, 20, "a number from 0 to 20",
     false},
    {"disk_stall_ms", read_number, INTO(disk_stall_ms), 100, 600000,
     "a whole number from 100 to 600000", false},
    {"snapshot_pause_ms", read_number, INTO(snapshot_pause_ms), 0, 1000,
     "a whole number from 0 to 1000", false},
    {"lease_reads", read_bool, INTO(lease_reads), 0, 0, "true or false", false},
    {"line_deadline_ms", read_number, INTO(line_deadline_ms), 100, 3600000,
     "a whole number from 100 to 3600000", false},
    {"idle_deadline_ms", read_number, INTO(idle_deadline_ms), 100, 86400000,
     "a whole number from 100 to 86400000", false},
    {"clients_max", read_number, INTO(clients_max), 1, 1000000,
     "a whole number from 1 to 1000000", false},
    {"requests_max", read_number, INTO(requests_max), 1, 65536,
     "a whole number from 1 to 65536", false},
    {"output_max_bytes", read_number, INTO(output_max_bytes), 4096, 1u << 30,
     "a whole number from 4096 to 1073741824", false},
    {"peer_queue_max_bytes", read_number, INTO(peer_queue_max_bytes), 4u << 20, 1u << 30,
     "a whole number from 4194304 to 1073741824", false},
    {"queue_commands_max", read_number, INTO(queue_commands_max), 1, 1u << 24,
     "a whole number from 1 to 16777216", false},
    {"queue_max_bytes", read_number, INTO(queue_max_bytes), 1u << 20, 1u << 30,
     "a whole number from 1048576 to 1073741824", false},
    {"reads_max", read_number, INTO(reads_max), 1, 1u << 24,
     "a whole number from 1 to 16777216", false},
    {"cache_lease_ms", read_number, INTO(cache_lease_ms), 0, 60000,
     "a whole number from 0 to 60000", false},
    {"cached_max", read_number, INTO(cached_max), 0, 1u << 24,
     "a whole number from 0 to 16777216", false},
    {"disk_reserve_mib", read_number, INTO(disk_reserve_mib), 0, 1u << 20,
     "a whole number from 0 to 1048576", false},
    {"memory_limit_mib", read_number, INTO(memory_limit_mib), 0, 1u << 24,
     "a whole number from 0 to 16777216", false},
    {"io_uring", read_bool, INTO(io_uring), 0, 0, "true or false", false},
    {"io_threads", read_number, INTO(io_threads), 0, CONFIG_IO_THREADS_MAX,
     "a whole number from 0 to 8", false},
    {"poll_us", read_number, INTO(poll_us), 0, 10000, "a whole number from 0 to 10000", false},
    {"io_busy_percent", read_number, INTO(io_busy_percent), 0, 100,
     "a whole number from 0 to 100", false},
};

enum { FIELDS = sizeof fields / sizeof fields[0] };

const struct field *config_field(const char *name)
{
    for (size_t i = 0; i < FIELDS; i++) {
        if (strcmp(fields[i].name, name) == 0) {
            return &fields[i];
        }
    }
    return NULL;
}

static bool refuse_unknown(const struct source *source, const char *name)
{
    struct nearest nearest = {.typed = name};
    for (size_t i = 0; i < FIELDS; i++) {
        nearest_consider(&nearest, fields[i].name);
    }
    return nearest.word != NULL
               ? config_refuse(source, NULL, name,
                               "\"%s\" is not a field of the configuration; did you mean \"%s\"?",
                               name, nearest.word)
               : config_refuse(source, NULL, name,
                               "\"%s\" is not a field of the configuration; lockd.conf(5) lists "
                               "them",
                               name);
}

bool config_read_fields(const struct source *source, const json_t *root, struct config *config)
{
    const char *name = NULL;
    json_t *value = NULL;
    json_object_foreach((json_t *)root, name, value)
    {
        const struct field *field = config_field(name);
        if (field == NULL) {
            return refuse_unknown(source, name);
        }
        if (!field->read(field, value, config)) {
            return config_refuse(source, NULL, name, "\"%s\" must be %s", name,
                                 field->expected);
        }
    }
    for (size_t i = 0; i < FIELDS; i++) {
        if (fields[i].required && json_object_get(root, fields[i].name) == NULL) {
            return config_refuse(source, NULL, NULL, "\"%s\" is missing: %s", fields[i].name,
                                 fields[i].expected);
        }
    }
    return true;
}
