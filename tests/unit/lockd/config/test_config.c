/* SPDX-License-Identifier: Apache-2.0
 *
 * test_config.c -- reads configurations, and checks that errors name the field and its
 * position.
 */
#include "lockd/config/address.h"
#include "lockd/config/config.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#define PEERS                                                                                  \
    "\"peers\": {\"1\": \"127.0.0.1:7501\", \"2\": \"b.example:7502\", \"3\": \"[::1]:7503\"}"
/* Texts of 10, 30, 42 and 65 bytes, and a port for clients of a principal. */
#define TEXT_10 "0123456789"
#define TEXT_30 TEXT_10 TEXT_10 TEXT_10
#define TEXT_42 TEXT_30 TEXT_10 "ab"
#define TEXT_65 TEXT_30 TEXT_30 "abcde"
#define PORT(principal) "{\"listen\": \"h:1\", \"principal\": \"" principal "\"}"
#define PAIR "\"cert\": \"c\", \"key\": \"k\""
#define BASE "\"cell\": \"a\", \"replica\": 2, \"data_dir\": \"/d\", " PEERS

static bool parse(const char *text, struct config *ret_config, char *ret_error)
{
    return config_parse("f.json", text, strlen(text), ret_config, ret_error);
}

static void certificates_stand_for_principals(void **state)
{
    (void)state;
    struct config config;
    char error[CONFIG_ERROR_MAX] = "";
    assert_true(parse("{" BASE ", \"tls\": {" PAIR "}, \"principal\": \"\", \"identities\": "
                      "{\"*.build.example\": \"builders\", \"spiffe://prod/*\": \"\"}}",
                      &config, error));
    assert_string_equal(config.listeners[0].principal, "");
    assert_int_equal(config.identities_count, 2);
    assert_string_equal(config.identities[0].name, "*.build.example");
    assert_string_equal(config.identities[0].principal, "builders");
    assert_string_equal(config.identities[1].principal, "");
}

static void a_minimal_file_is_enough(void **state)
{
    (void)state;
    struct config config;
    char error[CONFIG_ERROR_MAX] = "";
    assert_true(parse("{" BASE "}", &config, error));
    assert_string_equal(config.cell, "a");
    assert_int_equal(config.replica, 2);
    assert_string_equal(config.data_dir, "/d");
    assert_int_equal(config.listeners_count, 1);
    assert_string_equal(config.listeners[0].listen, "127.0.0.1:7400");
    assert_string_equal(config.listeners[0].advertise, "");
    assert_string_equal(config.listeners[0].principal, "local");
    assert_string_equal(config.local_socket, "/d/lockd.sock");
    assert_string_equal(config.listen_peer, "b.example:7502");
    assert_int_equal(config.peers_count, 3);
    assert_int_equal(config.peers[0].id, 1);
    assert_int_equal(config.peers[2].id, 3);
    assert_string_equal(config.peers[2].address, "[::1]:7503");
    assert_int_equal(config.heartbeat_ms, 100);
    assert_int_equal(config.master_lease_ms, 500);
    assert_int_equal(config.election_jitter_ms_min, 50);
    assert_int_equal(config.election_jitter_ms_max, 150);
    assert_int_equal(config.clock_drift_ppm, 10000);
    assert_int_equal(config.disk_stall_ms, 2000);
    assert_int_equal(config.snapshot_pause_ms, 5);
    assert_int_equal(config.poll_us, 0);
    assert_false(config.lease_reads);
    assert_int_equal(config.line_deadline_ms, 10000);
    assert_int_equal(config.idle_deadline_ms, 60000);
    assert_int_equal(config.cache_lease_ms, 3000);
    assert_int_equal(config.cached_max, 1000000);
    assert_string_equal(config.audit.file, "");
    assert_true(parse("{" BASE ", \"audit\": {\"file\": \"/l\"}}", &config, error));
    assert_string_equal(config.audit.file, "/l");
    assert_false(config.audit.reads);
    assert_int_equal(config.audit.max_mib, 100);
    assert_true(parse("{" BASE ", \"audit\": false}", &config, error));
    assert_string_equal(config.audit.file, "");
}

static void zookeeper_tolerates_stalls_unless_told_otherwise(void **state)
{
    (void)state;
#define WITH_ZOOKEEPER "{" BASE ", \"zookeeper\": {\"listen\": \"127.0.0.1:2181\"}"
    static const struct {
        const char *text;
        uint32_t lease_ms, disk_ms;
    } cases[] = {{WITH_ZOOKEEPER "}", 3400, 3400},
                 {WITH_ZOOKEEPER ", \"master_lease_ms\": 500}", 500, 3400},
                 {WITH_ZOOKEEPER ", \"disk_stall_ms\": 2000}", 3400, 2000},
                 {WITH_ZOOKEEPER ", \"lease_reads\": true}", 500, 3400},
                 {"{" BASE ", \"zookeeper\": false}", 500, 2000}};
    struct config config;
    char error[CONFIG_ERROR_MAX];
    for (size_t i = 0; LOCKD_ZOOKEEPER && i < sizeof cases / sizeof cases[0]; i++) {
        assert_true(parse(cases[i].text, &config, error));
        assert_int_equal(config.master_lease_ms, cases[i].lease_ms);
        assert_int_equal(config.disk_stall_ms, cases[i].disk_ms);
    }
}

static void the_http_port_is_off_unless_configured(void **state)
{
    (void)state;
    struct config config;
    char error[CONFIG_ERROR_MAX] = "";
    static const char *const off[] = {"{" BASE "}", "{" BASE ", \"http\": false}"};
    for (size_t i = 0; i < sizeof off / sizeof off[0]; i++) {
        assert_true(parse(off[i], &config, error));
        assert_string_equal(config.http.listen, "");
    }
    assert_true(parse("{" BASE ", \"http\": \"h:76\"}", &config, error));
    assert_string_equal(config.http.listen, "h:76");
    assert_string_equal(config.http.principal, "http");
    assert_int_equal(config.http.hosts_count, 0);
    assert_true(parse("{" BASE ", \"http\": {\"listen\": \"[::]:0\", \"principal\": \"ops\", "
                      "\"hosts\": [\"a.example\", \"b\"]}}",
                      &config, error));
    assert_string_equal(config.http.listen, "[::]:0");
    assert_string_equal(config.http.principal, "ops");
    assert_int_equal(config.http.hosts_count, 2);
    assert_string_equal(config.http.hosts[1], "b");
    assert_true(!config.http.tls.on && config.http.browse == CONFIG_BROWSE_NOBODY);
}

static void a_byte_order_mark_is_skipped(void **state)
{
    (void)state;
    struct config config;
    char error[CONFIG_ERROR_MAX] = "";
    assert_true(parse("\xef\xbb\xbf{" BASE "}\r\n", &config, error));
    assert_string_equal(config.cell, "a");
    assert_false(parse("\xef\xbb\xbf{" BASE ",\n  \"hearbeat_ms\": 5}", &config, error));
    assert_non_null(strstr(error, "f.json:2:3: "));
    assert_false(parse("\xff\xfe{", &config, error));
    assert_non_null(strstr(error, "save it as UTF-8"));
}

static void all_fields_are_read(void **state)
{
    (void)state;
    struct config config;
    char error[CONFIG_ERROR_MAX] = "";
    assert_true(parse("{\"peers\": {\"30\": \"h:1\", \"4\": \"h:2\", \"5\": \"h:0\"}, "
                      "\"cell\": \"x-y_z.9\", \"replica\": 5, \"data_dir\": \"d\", "
                      "\"listen\": \"0.0.0.0:0\", \"advertise\": \"h:7\", "
                      "\"listen_peer\": \"0.0.0.0:8\", \"principal\": \"ops\", "
                      "\"heartbeat_ms\": 20, \"master_lease_ms\": 41, "
                      "\"election_jitter_ms\": [5, 6], \"clock_drift_percent\": 0.5, "
                      "\"disk_stall_ms\": 300, \"lease_reads\": true, "
                      "\"line_deadline_ms\": 200, \"idle_deadline_ms\": 300, "
                      "\"clients_max\": 9, \"requests_max\": 8, \"output_max_bytes\": 5000, "
                      "\"peer_queue_max_bytes\": 4194304, \"queue_commands_max\": 7, "
                      "\"queue_max_bytes\": 1048576, \"reads_max\": 6, "
                      "\"cache_lease_ms\": 0, \"cached_max\": 17, "
                      "\"local_socket\": \"\", \"listeners\": ["
                      "{\"listen\": \"0.0.0.0:0\", \"advertise\": \"h:8\", "
                      "\"principal\": \"build-hosts\"}, "
                      "{\"principal\": \"a@b.example/c~!\", \"listen\": \"[::1]:9\"}], "
                      "\"disk_reserve_mib\": 0, \"io_uring\": false, "
                      "\"audit\": {\"reads\": true, \"max_mib\": 5, \"file\": \"log\"}, "
                      "\"limits\": {\"ops\": {\"requests\": 10000000, \"bytes\": 1000}, "
                      "\"*\": {\"bytes\": 100000000000}, \"x@y\": {}}}",
                      &config, error));
    assert_int_equal(config.peers[0].id, 4);
    assert_int_equal(config.peers[1].id, 5);
    assert_int_equal(config.peers[2].id, 30);
    assert_string_equal(config.listen_peer, "0.0.0.0:8");
    assert_int_equal(config.listeners_count, 3);
    assert_string_equal(config.listeners[0].principal, "ops");
    assert_string_equal(config.listeners[0].advertise, "h:7");
    assert_string_equal(config.listeners[1].principal, "build-hosts");
    assert_string_equal(config.listeners[1].listen, "0.0.0.0:0");
    assert_string_equal(config.listeners[1].advertise, "h:8");
    assert_string_equal(config.listeners[2].principal, "a@b.example/c~!");
    assert_string_equal(config.listeners[2].listen, "[::1]:9");
    assert_string_equal(config.listeners[2].advertise, "");
    assert_string_equal(config.local_socket, "");
    assert_int_equal(config.cache_lease_ms, 0);
    assert_int_equal(config.cached_max, 17);
    assert_int_equal(config.election_jitter_ms_max, 6);
    assert_int_equal(config.clock_drift_ppm, 5000);
    assert_true(config.lease_reads);
    assert_int_equal(config.requests_max, 8);
    assert_int_equal(config.disk_reserve_mib, 0);
    assert_false(config.io_uring);
    assert_string_equal(config.audit.file, "log");
    assert_true(config.audit.reads);
    assert_int_equal(config.audit.max_mib, 5);
    assert_int_equal(config.limits_count, 3);
    assert_string_equal(config.limits[0].principal, "ops");
    assert_int_equal(config.limits[0].requests, 10000000);
    assert_int_equal(config.limits[0].bytes, 1000);
    assert_string_equal(config.limits[1].principal, "*");
    assert_int_equal(config.limits[1].requests, 0);
    assert_int_equal(config.limits[1].bytes, 100000000000);
    assert_string_equal(config.limits[2].principal, "x@y");
    assert_int_equal(config.limits[2].requests + config.limits[2].bytes, 0);
}

/* Invalid configurations, and what the error must contain: position, field and reason. */
static const struct {
    const char *text;
    const char *error;
} refusals[] = {
    {"", "f.json:1:"},
    {"[]", "one JSON object"},
    {"{\"cell\": \"a\",\n \"cell\": \"b\"}", "f.json:2:7: duplicate object key"},
    {"{" BASE ",\n  \"hearbeat_ms\": 5}", "f.json:2:3: \"hearbeat_ms\" is not a field"},
    {"{\"replica\": 1, \"data_dir\": \"/d\", " PEERS "}",
     "\"cell\" is missing: the cell's name"},
    {"{\"cell\": \"a\", \"data_dir\": \"/d\", " PEERS "}", "\"replica\" is missing"},
    {"{\"cell\": \"a\", \"replica\": 2, " PEERS "}", "\"data_dir\" is missing"},
    {"{\"cell\": \"a\", \"replica\": 2, \"data_dir\": \"/d\"}", "\"peers\" is missing"},
    {"{\"cell\": \"A\", \"replica\": 2, \"data_dir\": \"/d\", " PEERS "}",
     "f.json:1:2: \"cell\" must be"},
    {"{\"cell\": \"..\", \"replica\": 2, \"data_dir\": \"/d\", " PEERS "}", "\"cell\" must be"},
    {"{\"cell\": 7, \"replica\": 2, \"data_dir\": \"/d\", " PEERS "}", "\"cell\" must be"},
    {"{\"cell\": \"a\", \"replica\": 0, \"data_dir\": \"/d\", " PEERS "}",
     "\"replica\" must be"},
    {"{\"cell\": \"a\", \"replica\": -1, \"data_dir\": \"/d\", " PEERS "}",
     "\"replica\" must be"},
    {"{\"cell\": \"a\", \"replica\": 65536, \"data_dir\": \"/d\", " PEERS "}",
     "\"replica\" must be"},
    {"{\"cell\": \"a\", \"replica\": 1.5, \"data_dir\": \"/d\", " PEERS "}",
     "\"replica\" must be"},
    {"{\"cell\": \"a\", \"replica\": 9, \"data_dir\": \"/d\", " PEERS "}",
     "must name this replica too: \"9\" is missing"},
    {"{\"cell\": \"a\", \"replica\": 2, \"data_dir\": \"\", " PEERS "}",
     "\"data_dir\" must be"},
    {"{\"cell\": \"a\", \"replica\": 2, \"data_dir\": \"a\\u0000b\", " PEERS "}", "NUL"},
    {"{" BASE ", \"http\": 7600}", "\"http\" must be false, where browsers"},
    {"{" BASE ", \"http\": \"7600\"}", "\"http\" must be false, where browsers"},
    {"{" BASE ", \"http\": {}}", "\"http\" must have \"listen\""},
    {"{" BASE ", \"http\": {\"listen\": \"a\"}}", "\"listen\" in \"http\" must be where"},
    {"{" BASE ", \"http\": {\"principal\": \"root\"}}", "neither \"*\" nor \"root\""},
    {"{" BASE ", \"http\": {\"hosts\": [\"a:80\"]}}", "names of this machine, without ports"},
    {"{" BASE ", \"http\":\n{\"port\": 1}}",
     "f.json:2:2: \"port\" in \"http\" is not a known field; the fields are \"listen\", "
     "\"principal\", \"hosts\", \"tls\" and \"browse\""},
    {"{" BASE ", \"http\": {\"browse\": true}}", "\"nobody\", \"identified\" or \"anyone\""},
    {"{" BASE ", \"http\": {\"listen\": \"a:1\", \"browse\": \"identified\"}}",
     "only over TLS; add \"tls\""},
    {"{" BASE ", \"http\": {\"listen\": \"a:1\", \"principal\": \"\"}}",
     "only over TLS; add \"tls\""},
    {"{" BASE ", \"http\": {\"listen\": \"a:1\", \"tls\": true}}", "\"tls\", which is missing"},
    {"{" BASE ", \"tls\": false, \"http\": {\"listen\": \"a:1\",\n\"tls\": {\"cert\": \"c\"}}}",
     "f.json:2:1: \"tls\" must have \"cert\" and \"key\""},
    {"{" BASE ", \"http\": {\"listen\": \"a:1\", \"tls\": {\"cert\": \"c\", \"key\": \"k\"}, "
     "\"principal\": \"\", \"browse\": \"anyone\"}}",
     "needs a \"principal\""},
    {"{\"cell\": \"a\", \"replica\": 1, \"data_dir\": \"/d\", \"peers\": {}}",
     "\"peers\" must be an object of 1 to 7"},
    {"{\"cell\": \"a\", \"replica\": 1, \"data_dir\": \"/d\", \"peers\": []}",
     "\"peers\" must be"},
    {"{\"cell\": \"a\", \"replica\": 1, \"data_dir\": \"/d\", \"peers\": "
     "{\"1\":\"h:1\",\"2\":\"h:2\",\"3\":\"h:3\",\"4\":\"h:4\",\"5\":\"h:5\",\"6\":\"h:6\","
     "\"7\":\"h:7\",\"8\":\"h:8\"}}",
     "\"peers\" must be an object of 1 to 7"},
    {"{\"cell\": \"a\", \"replica\": 1, \"data_dir\": \"/d\", \"peers\": {\"1\": \"h:1\",\n"
     "\"replica\": \"h:2\"}}",
     "f.json:2:1: \"replica\" in \"peers\" must be a replica id"},
    {"{\"cell\": \"a\", \"replica\": 1, \"data_dir\": \"/d\", \"peers\": {\"01\": \"h:1\"}}",
     "\"01\" in \"peers\""},
    {"{\"cell\": \"a\", \"replica\": 1, \"data_dir\": \"/d\", \"peers\": {\"0\": \"h:1\"}}",
     "\"0\" in \"peers\""},
    {"{\"cell\": \"a\", \"replica\": 1, \"data_dir\": \"/d\", \"peers\": {\"70000\": \"h:1\"}}",
     "\"70000\" in \"peers\""},
    {"{\"cell\": \"a\", \"replica\": 1, \"data_dir\": \"/d\", \"peers\": "
     "{\"1\": \"h:1\", \"2\": \"h:0\"}}",
     "port other than 0"},
    {"{\"cell\": \"a\", \"replica\": 1, \"data_dir\": \"/d\", \"peers\": "
     "{\"1\": \"h:1\", \"2\": \"h:1\"}}",
     "has the address of replica 1"},
    {"{\"cell\": \"a\", \"replica\": 1, \"data_dir\": \"/d\", \"peers\": {\"1\": \"h\"}}",
     "\"host:port\""},
    {"{\"cell\": \"a\", \"replica\": 1, \"data_dir\": \"/d\", \"peers\": "
     "{\"1\": \"0.0.0.0:1\", \"2\": \"h:2\"}}",
     "\"listen_peer\""},
    {"{" BASE ", \"listen\": \"localhost\"}", "\"listen\" must be where clients connect"},
    {"{" BASE ", \"listen\": \"h:70000\"}", "\"listen\" must be"},
    {"{" BASE ", \"listen\": \"::1:80\"}", "\"listen\" must be"},
    {"{" BASE ", \"listen\": \"0.0.0.0:7400\"}", "\"advertise\" must say where"},
    {"{" BASE ", \"advertise\": \"h:0\"}", "\"advertise\" must be"},
    {"{" BASE ", \"heartbeat_ms\": \"100\"}",
     "\"heartbeat_ms\" must be a whole number from 10"},
    {"{" BASE ", \"heartbeat_ms\": -1}", "\"heartbeat_ms\" must be"},
    {"{" BASE ", \"heartbeat_ms\": 250}", "must be more than twice \"heartbeat_ms\" (250)"},
    {"{" BASE ", \"election_jitter_ms\": [150, 50]}",
     "\"election_jitter_ms\" must be [least, most]"},
    {"{" BASE ", \"election_jitter_ms\": [50]}", "\"election_jitter_ms\" must be"},
    {"{" BASE ", \"clock_drift_percent\": 21}", "\"clock_drift_percent\" must be"},
    {"{" BASE ", \"clock_drift_percent\": null}", "\"clock_drift_percent\" must be"},
    {"{" BASE ", \"lease_reads\": 1}", "\"lease_reads\" must be true or false"},
    {"{" BASE ", \"principal\": \"\"}", "no client could use the port 127.0.0.1:7400"},
    {"{" BASE ", \"identities\": []}", "\"identities\" must be an object"},
    {"{" BASE ", \"identities\": {\"a*b\": \"x\"}}", "at most one \"*\", at the beginning or"},
    {"{" BASE ", \"identities\": {\"*a*\": \"x\"}}", "at most one \"*\", at the beginning or"},
    {"{" BASE ", \"identities\": {\"\": \"x\"}}", "must be 1 to 255 printable characters"},
    {"{" BASE ", \"identities\": {\"a\": \"root\"}}", "nor \"root\""},
    {"{" BASE ", \"identities\": {\"a\": \"two words\"}}", "in \"identities\" must be the"},
    {"{" BASE ", \"identities\": {\"a\": 5}}", "in \"identities\" must be the principal"},
    {"{" BASE ", \"principal\": 5}", "\"principal\" must be"},
    {"{" BASE ", \"principal\": \"root\"}", "nor \"root\""},
    {"{" BASE ", \"principal\": \"*\"}", "neither \"*\""},
    {"{" BASE ", \"principal\": \"two words\"}", "\"principal\" must be"},
    {"{" BASE ", \"principal\": \"tab\\t\"}", "\"principal\" must be"},
    {"{" BASE ", \"principal\": \"who#ever\"}", "\"principal\" must be"},
    {"{" BASE ", \"principal\": \"m\\u00fcller\"}", "\"principal\" must be"},
    {"{" BASE ", \"principal\": \"\\u007f\"}", "\"principal\" must be"},
    {"{" BASE ", \"principal\": \"" TEXT_65 "\"}", "\"principal\" must be"},
    {"{" BASE ", \"cache_lease_ms\": 60001}", "\"cache_lease_ms\" must be"},
    {"{" BASE ", \"cache_lease_ms\": -1}", "\"cache_lease_ms\" must be"},
    {"{" BASE ", \"cached_max\": 16777217}", "\"cached_max\" must be"},
    {"{" BASE ", \"cached_max\": true}", "\"cached_max\" must be"},
    {"{" BASE ", \"local_socket\": 1}", "\"local_socket\" must be the path of a socket"},
    {"{" BASE ", \"local_socket\": null}", "\"local_socket\" must be"},
    {"{" BASE ", \"local_socket\": \"/" TEXT_65 TEXT_42 "\"}", "\"local_socket\" must be"},
    {"{\"cell\": \"a\", \"replica\": 2,\n\"data_dir\": \"/" TEXT_65 "/" TEXT_30 "\", " PEERS
     "}",
     "f.json:2:1: \"data_dir\" is too long for a socket in it, whose path may have 107 bytes"},
    {"{" BASE ",\n\"listeners\": {}}", "f.json:2:1: \"listeners\" must be a list"},
    {"{" BASE ", \"listeners\": [\"h:1\"]}", "\"listeners\" must be a list"},
    {"{" BASE ", \"listeners\": [{}]}", "\"listeners\" must have \"listen\" and \"principal\""},
    {"{" BASE ", \"listeners\": [{\"listen\": \"h:1\"}]}", "must have \"listen\" and"},
    {"{" BASE ", \"listeners\": [{\"principal\": \"x\"}]}", "must have \"listen\" and"},
    {"{" BASE ", \"listeners\": [{\"listen\": \"h\", \"principal\": \"x\"}]}",
     "\"listen\" in \"listeners\" must be where clients connect"},
    {"{" BASE ", \"listeners\": [{\"listen\": \"h:1\", \"principal\": \"root\"}]}",
     "\"principal\" in \"listeners\" must be"},
    {"{" BASE ", \"listeners\": [{\"listen\": \"h:1\", \"principal\": \"x\", "
     "\"advertise\": \"h:0\"}]}",
     "\"advertise\" in \"listeners\" must be"},
    {"{" BASE ", \"listeners\": [{\"listen\": \"h:1\", \"principal\": \"x\", "
     "\"replica\": 9}]}",
     "\"replica\" in \"listeners\" is not a field of a port"},
    {"{" BASE ", \"listeners\": [{\"listen\": \"h:1\", \"listen\": \"h:2\", "
     "\"principal\": \"x\"}]}",
     "duplicate object key"},
    {"{" BASE ", \"listeners\": [{\"listen\": \"[::]:1\", \"principal\": \"x\"}]}",
     "\"advertise\" must say where"},
    {"{" BASE ", \"listeners\": [{\"listen\": \"h:1\", \"principal\": \"local\"}]}",
     "two ports have the \"principal\" \"local\""},
    {"{" BASE ", \"listeners\": [" PORT("x") ", " PORT("y") ", " PORT("x") "]}",
     "two ports have the \"principal\" \"x\""},
    {"{" BASE ", \"limits\": []}", "\"limits\" must be an object of up to 256 members"},
    {"{" BASE ",\n\"limits\": {\"a\": 5}}",
     "f.json:2:12: \"a\" in \"limits\" must be an object"},
    {"{" BASE ", \"limits\": {\"root\": {}}}", "\"root\" can't be in \"limits\""},
    {"{" BASE ", \"limits\": {\"\": {}}}", "\"\" in \"limits\" must be the name of a"},
    {"{" BASE ", \"limits\": {\"two words\": {}}}", "\"two words\" in \"limits\" must be"},
    {"{" BASE ", \"limits\": {\"" TEXT_65 "\": {}}}", "in \"limits\" must be the name of a"},
    {"{" BASE ", \"limits\": {\"a\": {\"request\": 5}}}",
     "\"request\" of \"a\" in \"limits\" is not a limit"},
    {"{" BASE ", \"limits\": {\"a\": {\"requests\": 0}}}",
     "\"requests\" of \"a\" in \"limits\" must be a whole number from 1 to 10000000;"},
    {"{" BASE ", \"limits\": {\"a\": {\"requests\": 10000001}}}", "from 1 to 10000000;"},
    {"{" BASE ", \"limits\": {\"a\": {\"requests\": 1.5}}}", "from 1 to 10000000;"},
    {"{" BASE ", \"limits\": {\"*\": {\"bytes\": 999}}}",
     "\"bytes\" of \"*\" in \"limits\" must be a whole number from 1000 to 100000000000;"},
    {"{" BASE ",\n\"tls\": true}", "f.json:2:1: \"tls\" must be false, or the paths of PEM"},
    {"{" BASE ", \"tls\": {}}", "\"tls\" must have \"cert\" and \"key\""},
    {"{" BASE ", \"tls\": {\"cert\": \"c\"}}", "\"tls\" must have \"cert\" and \"key\""},
    {"{" BASE ", \"tls\": {" PAIR ", \"crl\": \"r\"}}",
     "\"crl\" in \"tls\" has no effect without \"ca\""},
    {"{" BASE ", \"tls\": {" PAIR ", \"Ca\": \"a\"}}", "\"Ca\" in \"tls\" is not a known field"},
    {"{" BASE ", \"tls\": {" PAIR ", \"ca\": \"\"}}", "\"ca\" in \"tls\" must be the path"},
    {"{" BASE ", \"tls\": {" PAIR ", \"client_cert\": \"optional\"}}",
     "\"client_cert\" in \"tls\" has no effect without \"ca\""},
    {"{" BASE ", \"tls\": {" PAIR ", \"ca\": \"a\", \"client_cert\": false}}",
     "\"client_cert\" in \"tls\" must be \"required\" or \"optional\""},
    {"{" BASE ", \"tls\": {" PAIR ", \"ca\": \"a\", \"client_cert\": \"optional\"}}",
     "so any client could act as \"local\"; give it \"principal\": \"\""},
    {"{" BASE ", \"peer_tls\": {" PAIR ", \"ca\": \"a\", \"client_cert\": \"optional\"}}",
     "\"client_cert\" in \"peer_tls\" is not a known field"},
    {"{" BASE ", \"tls\": {" PAIR ", \"ca\": 7}}", "\"ca\" in \"tls\" must be the path"},
    {"{" BASE ", \"peer_tls\": {" PAIR "}}",
     "\"peer_tls\" must have \"ca\": without it, anyone could connect as a replica"},
    {"{" BASE ", \"listeners\": [{\"listen\": \"h:1\", \"principal\": \"x\", \"tls\": 1}]}",
     "\"tls\" must be false, or"},
    {"{" BASE ", \"tls\": {" PAIR "}, \"listeners\": [{\"listen\": \"h:1\", "
     "\"principal\": \"local\"}]}",
     "two ports have the \"principal\" \"local\", and each uses TLS"},
    {"{" BASE ", \"tls\": {" PAIR "}, \"principal\": \"" TEXT_42 TEXT_10 TEXT_10 "ab\"}",
     "the \"principal\" of a port with TLS may have 63 characters"},
    {"{" BASE ",\n\"audit\": true}", "f.json:2:1: \"audit\" must be false, or the log"},
    {"{" BASE ", \"audit\": {}}", "\"audit\" must have \"file\""},
    {"{" BASE ", \"audit\": {\"file\": \"\"}}", "\"file\" in \"audit\" must be the path"},
    {"{" BASE ", \"audit\": {\"file\": \"l\",\n\"reads\": 1}}",
     "f.json:2:1: \"reads\" in \"audit\" must be true or false"},
    {"{" BASE ", \"audit\": {\"file\": \"l\", \"max_mib\": 0}}",
     "\"max_mib\" in \"audit\" must be a whole number from 1 to 1048576"},
    {"{" BASE ", \"audit\": {\"file\": \"l\", \"max_mib\": 1048577}}", "\"max_mib\" in"},
    {"{" BASE ", \"audit\": {\"file\": \"l\", \"max_mib\": \"9\"}}", "\"max_mib\" in"},
    {"{" BASE ", \"audit\": {\"file\": \"l\", \"max_mb\": 9}}",
     "\"max_mb\" in \"audit\" is not a known field; the fields are \"file\", \"reads\" and"},
    {"{" BASE ", \"advertise\": \"h:7\", \"listeners\": [{\"listen\": \"h:1\", "
     "\"principal\": \"x\", \"advertise\": \"h:7\"}]}",
     "two ports \"advertise\" h:7"},
    {"{" BASE ", \"listeners\": [" PORT("1") "," PORT("2") "," PORT("3") "," PORT("4") "," PORT(
         "5") "," PORT("6") "," PORT("7") "," PORT("8") "]}",
     "\"listeners\" must be a list of up to 7"},
};

/* A port takes the certificates of the first one, unless it has a setting of its own. */
static void ports_inherit_certificates(void **state)
{
    (void)state;
    struct config config;
    char error[CONFIG_ERROR_MAX] = "";
    assert_true(parse("{" BASE ", \"tls\": {" PAIR ", \"ca\": \"a\"}, \"listeners\": ["
                      "{\"listen\": \"h:1\", \"principal\": \"x\"}, "
                      "{\"listen\": \"h:2\", \"principal\": \"local\", \"tls\": false}, "
                      "{\"listen\": \"h:3\", \"principal\": \"y\", \"tls\": "
                      "{\"cert\": \"c2\", \"key\": \"k2\"}}]}",
                      &config, error));
    assert_true(config.listeners[0].tls.on && config.listeners[1].tls.on);
    assert_string_equal(config.listeners[1].tls.ca, "a");
    assert_false(config.listeners[2].tls.on);
    assert_true(config.listeners[3].tls.on);
    assert_string_equal(config.listeners[3].tls.cert, "c2");
    assert_string_equal(config.listeners[3].tls.ca, "");
    assert_false(config.peer_tls.on);
}

static void errors_name_the_field(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof refusals / sizeof refusals[0]; i++) {
        struct config config = {.replica = 77};
        char error[CONFIG_ERROR_MAX] = "";
        const bool taken = parse(refusals[i].text, &config, error);
        if (taken || strstr(error, refusals[i].error) == NULL) {
            fail_msg("%s\n  said: %s\n  must say: %s", refusals[i].text, error,
                     refusals[i].error);
        }
        assert_int_equal(config.replica, 77); /* Unchanged. */
    }
}

static void errors_have_the_right_position(void **state)
{
    (void)state;
    struct config config;
    char error[CONFIG_ERROR_MAX] = "";
    /* The name occurs earlier as a value, and as a member of another object. */
    assert_false(
        parse("{\"cell\": \"listen\",\n\"replica\": 1, \"data_dir\": \"{\\\"listen\\\"\",\n"
              "\"peers\": {\"1\": \"h:1\"},\n   \"listen\"  : 5}",
              &config, error));
    assert_non_null(strstr(error, "f.json:4:4: \"listen\" must be"));
    assert_false(parse("{\"peers\": {\"listen\": \"h:1\"},\n\"listen\": 5}", &config, error));
    assert_non_null(strstr(error, "f.json:2:1: \"listen\" must be"));
}

/* The longest possible path of a socket is accepted, both as a default and as a setting. */
static void socket_paths_must_fit(void **state)
{
    (void)state;
    struct config config;
    char error[CONFIG_ERROR_MAX] = "";
    char text[2048];
    char folder[CONFIG_PATH_MAX] = "";
    memset(folder, 'd', CONFIG_SOCKET_MAX - sizeof "/lockd.sock");
    for (int more = 0; more < 2; more++) {
        snprintf(text, sizeof text,
                 "{\"cell\": \"a\", \"replica\": 2, \"data_dir\": \"%s\", " PEERS "}", folder);
        assert_int_equal(parse(text, &config, error), more == 0);
        assert_int_equal(config_dev(NULL, folder, NULL, &config, error), more == 0);
        folder[strlen(folder)] = 'd';
    }
    assert_non_null(strstr(error, "give a shorter one with --data-dir"));

    /* A longer data_dir is accepted if the socket is elsewhere, or if there is none. */
    snprintf(text, sizeof text,
             "{\"cell\": \"a\", \"replica\": 2, \"data_dir\": \"%s\", "
             "\"local_socket\": \"/%s%s\", " PEERS "}",
             folder, TEXT_65, TEXT_30 TEXT_10 "a");
    assert_true(parse(text, &config, error));
    assert_int_equal(strlen(config.local_socket), CONFIG_SOCKET_MAX - 1);
    snprintf(text, sizeof text,
             "{\"cell\": \"a\", \"replica\": 2, \"data_dir\": \"%s\", "
             "\"local_socket\": \"\", " PEERS "}",
             folder);
    assert_true(parse(text, &config, error));
    assert_string_equal(config.local_socket, "");
}

static void reads_a_file(void **state)
{
    (void)state;
    struct config config;
    char error[CONFIG_ERROR_MAX] = "";
    assert_false(config_read("/nonexistent/lockd.json", &config, error));
    assert_non_null(strstr(error, "/nonexistent/lockd.json: No such file"));

    char path[] = "/tmp/test_config_XXXXXX";
    const int fd = mkstemp(path);
    assert_true(fd >= 0);
    FILE *file = fdopen(fd, "w");
    assert_non_null(file);
    fputs("{" BASE "}", file);
    fclose(file);
    assert_true(config_read(path, &config, error));
    assert_int_equal(config.replica, 2);
    remove(path);
}

static void dev_needs_no_file(void **state)
{
    (void)state;
    struct config config;
    char error[CONFIG_ERROR_MAX] = "";
    setenv("XDG_STATE_HOME", "/state", /* overwrite= */ 1);
    setenv("HOME", "/home/u", 1);
    assert_true(config_dev(NULL, NULL, NULL, &config, error));
    assert_string_equal(config.cell, "dev");
    assert_string_equal(config.data_dir, "/state/lockd/dev");
    assert_string_equal(config.local_socket, "/state/lockd/dev/lockd.sock");
    assert_int_equal(config.listeners_count, 1);
    assert_string_equal(config.listeners[0].listen, "127.0.0.1:7400");
    assert_string_equal(config.listeners[0].principal, "local");
    assert_int_equal(config.peers_count, 1);

    setenv("XDG_STATE_HOME", "relative", 1);
    assert_true(config_dev(NULL, NULL, NULL, &config, error));
    assert_string_equal(config.data_dir, "/home/u/.local/state/lockd/dev");

    unsetenv("XDG_STATE_HOME");
    unsetenv("HOME");
    assert_false(config_dev(NULL, NULL, NULL, &config, error));
    assert_non_null(strstr(error, "--data-dir"));
    assert_true(config_dev("127.0.0.1:0", "/d", NULL, &config, error));
    assert_string_equal(config.listeners[0].listen, "127.0.0.1:0");
    assert_string_equal(config.data_dir, "/d");
    assert_false(config_dev("nowhere", "/d", NULL, &config, error));
    assert_non_null(strstr(error, "--listen nowhere"));
    assert_string_equal(config.http.listen, "");
    assert_true(config_dev(NULL, "/d", "127.0.0.1:0", &config, error));
    assert_string_equal(config.http.listen, "127.0.0.1:0");
    assert_string_equal(config.http.principal, "http");
    assert_false(config_dev(NULL, "/d", "7600", &config, error));
    assert_non_null(strstr(error, "--http 7600"));
}

static void threads_need_descriptors(void **state)
{
    (void)state;
    struct config config = {.io_threads = 4};
    config_fit_descriptors(&config, 1024);
    assert_int_equal(config.io_threads, 4);
    config_fit_descriptors(&config, 300);
    assert_int_equal(config.io_threads, 2);
    config_fit_descriptors(&config, 40);
    assert_int_equal(config.io_threads, 0);
}

static void addresses(void **state)
{
    (void)state;
    static const struct {
        const char *text;
        const char *host; /* NULL: it is refused. */
        uint16_t port;
        bool numeric;
    } cases[] = {
        {"127.0.0.1:7400", "127.0.0.1", 7400, true},
        {"[::1]:0", "::1", 0, true},
        {"host.example:65535", "host.example", 65535, false},
        {"host:65536", NULL, 0, false},
        {"host:", NULL, 0, false},
        {":80", NULL, 0, false},
        {"host", NULL, 0, false},
        {"host:-1", NULL, 0, false},
        {"host: 1", NULL, 0, false},
        {"ho st:1", NULL, 0, false},
        {"[]:1", NULL, 0, false},
        {"[::1:1", NULL, 0, false},
        {"", NULL, 0, false},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        char host[ADDRESS_MAX] = "";
        uint16_t port = 0;
        struct address address;
        assert_int_equal(address_split(cases[i].text, host, &port), cases[i].host != NULL);
        if (cases[i].host != NULL) {
            assert_string_equal(host, cases[i].host);
            assert_int_equal(port, cases[i].port);
        }
        assert_int_equal(address_numeric(cases[i].text, &address), cases[i].numeric);
        if (cases[i].numeric) {
            char text[ADDRESS_MAX];
            address_format(&address, text);
            assert_string_equal(text, cases[i].text);
        }
    }
    assert_true(address_is_wildcard("0.0.0.0:1"));
    assert_true(address_is_wildcard("[::]:1"));
    assert_false(address_is_wildcard("127.0.0.1:1"));
    assert_false(address_is_wildcard("name:1"));
}

static void ipv4_clients_of_an_ipv6_port_are_ipv4(void **state)
{
    (void)state;
    struct address address;
    char text[ADDRESS_MAX];
    assert_true(address_numeric("[::ffff:192.0.2.1]:80", &address));
    address_format(&address, text);
    assert_string_equal(text, "192.0.2.1:80");
    assert_false(address_is_loopback(&address));
    assert_true(address_numeric("[::ffff:127.0.0.1]:80", &address));
    assert_true(address_is_loopback(&address));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_minimal_file_is_enough),
        cmocka_unit_test(zookeeper_tolerates_stalls_unless_told_otherwise),
        cmocka_unit_test(certificates_stand_for_principals),
        cmocka_unit_test(the_http_port_is_off_unless_configured),
        cmocka_unit_test(a_byte_order_mark_is_skipped),
        cmocka_unit_test(all_fields_are_read),
        cmocka_unit_test(errors_name_the_field),
        cmocka_unit_test(errors_have_the_right_position),
        cmocka_unit_test(socket_paths_must_fit),
        cmocka_unit_test(reads_a_file),
        cmocka_unit_test(ipv4_clients_of_an_ipv6_port_are_ipv4),
        cmocka_unit_test(dev_needs_no_file),
        cmocka_unit_test(threads_need_descriptors),
        cmocka_unit_test(ports_inherit_certificates),
        cmocka_unit_test(addresses),
    };
    return cmocka_run_group_tests_name("config", tests, NULL, NULL);
}
