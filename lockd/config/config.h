/* SPDX-License-Identifier: Apache-2.0
 *
 * config.h -- the configuration of a replica, read from one JSON file.
 *
 * Reading is strict.  A wrong, missing, duplicate or unknown field is an error, which names the
 * field, its position in the file and the expected value.  A daemon that doesn't start is
 * better than one that silently ignores a setting.  lockd.conf(5) describes each field.
 */
#ifndef LOCKD_CONFIG_CONFIG_H
#define LOCKD_CONFIG_CONFIG_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lease/types.h"
#include "lockd/config/address.h"
#include "lockd/store/store.h"

enum {
    CONFIG_FILE_MAX = 1024 * 1024, /* Bytes of the file. */
    CONFIG_PATH_MAX = 1024,        /* Bytes of data_dir, including its NUL. */
    CONFIG_PEERS_MAX = 7,
    CONFIG_LISTENERS_MAX = 8,
    CONFIG_LIMITS_MAX = 256,
    CONFIG_HOSTS_MAX = 16,
    CONFIG_IO_THREADS_MAX = 8,
    CONFIG_SOCKET_MAX = 108, /* Bytes of a socket's path, including its NUL: sun_path. */
    CONFIG_ERROR_MAX = 512,
    CONFIG_IDENTITIES_MAX = 256,
    CONFIG_IDENTITY_MAX = 256, /* Bytes of a certificate's name, including its NUL. */
};

struct config_peer {
    paxos_id id;
    char address[ADDRESS_MAX];
};

/* Certificates for TLS: paths of PEM files, "" for none.  lockd.conf(5) describes them. */
struct config_tls {
    bool on; /* False: connections are plain. */
    bool client_cert_optional; /* With `ca`: a client may connect without a certificate. */
    char cert[CONFIG_PATH_MAX];
    char key[CONFIG_PATH_MAX];
    char ca[CONFIG_PATH_MAX];
    char crl[CONFIG_PATH_MAX];
};

/* How a master connects to the other cells of its group; lockd.conf(5) describes it. */
struct config_other_cells {
    bool has_tls; /* False: `tls` is that of the port that the group's map names. */
    struct config_tls tls;
    char tls_name[ADDRESS_MAX];       /* Names all their replicas; "": their hosts do. */
    char credential[CONFIG_PATH_MAX]; /* The path of its file; "": none. */
};

/* The log of requests; lockd.conf(5) describes it. */
struct config_audit {
    char file[CONFIG_PATH_MAX]; /* "": there is none. */
    bool reads;                 /* Successful reads are logged, too. */
    uint32_t max_mib;           /* The file is renamed before it gets larger. */
};

/* Which visitors of the HTTP port get more than the overview. */
enum config_browse { CONFIG_BROWSE_NOBODY, CONFIG_BROWSE_IDENTIFIED, CONFIG_BROWSE_ANYONE };

/* The port for browsers and monitoring; lockd.conf(5) describes it. */
struct config_http {
    char listen[ADDRESS_MAX];                  /* "": there is none. */
    char principal[LEASE_PRINCIPAL_MAX + 1];   /* Of visitors without an identity; "": none. */
    char hosts[CONFIG_HOSTS_MAX][ADDRESS_MAX]; /* Further names of this machine. */
    uint32_t hosts_count;
    struct config_tls tls;
    enum config_browse browse;
};

/* A port for clients.  Those who don't identify themselves act as `principal`.  That can't be
 * LEASE_ROOT, which is reserved for the local socket.  If it is "", they can do nothing. */
struct config_listener {
    char listen[ADDRESS_MAX];
    char advertise[ADDRESS_MAX]; /* Its address for clients; empty: `listen`. */
    char principal[LEASE_PRINCIPAL_MAX + 1];
    bool forward; /* All its connections are forwarded to the master. */
    bool zookeeper; /* It speaks ZooKeeper's protocol.  Only the last port can. */
    bool has_tls; /* It has a setting of its own; otherwise `tls` is the first port's. */
    struct config_tls tls;
};

/* The name under which ZooKeeper's clients have limits, and appear in the audit log. */
#define CONFIG_ZOOKEEPER_PRINCIPAL "zookeeper"

/* The port for ZooKeeper's clients; lockd.conf(5) describes it. */
struct config_zookeeper {
    char listen[ADDRESS_MAX];               /* "": there is none. */
    char super_digest[CONFIG_IDENTITY_MAX]; /* The identity that has all rights; "": none. */
    bool all_words; /* Also the four-letter words that show paths or change something. */
};

/* Clients whose certificate has this name act as `principal`.  If that is "", they act as that
 * of their port.  A '*' at the beginning or end of the name stands for any text. */
struct config_identity {
    char name[CONFIG_IDENTITY_MAX];
    char principal[LEASE_PRINCIPAL_MAX + 1];
};

/* What the clients of a principal may use in a second. */
struct config_limit {
    char principal[LEASE_PRINCIPAL_MAX + 1]; /* "*": each one that isn't named. */
    uint64_t requests, bytes;                /* 0: no limit. */
};

struct config {
    char path[CONFIG_PATH_MAX]; /* Of the file that config_read() has read; else "". */
    char cell[STORE_CELL_MAX];
    paxos_id replica;
    char data_dir[CONFIG_PATH_MAX];
    /* The first port comes from the top-level fields `listen`, `advertise`, `principal` and
     * `tls` of the file, the others from `listeners`.  Two ports with the same principal must
     * differ in whether they use TLS or forward, so that a client that is redirected to the master
     * can use the port of its own kind there. */
    struct config_listener listeners[CONFIG_LISTENERS_MAX];
    uint32_t listeners_count;
    /* For this machine's administrator, as LEASE_ROOT.  Default: data_dir/lockd.sock.  Empty:
     * none. */
    char local_socket[CONFIG_SOCKET_MAX];
    bool local_socket_forwards; /* As master, it serves the local sockets of other replicas. */
    char listen_peer[ADDRESS_MAX]; /* For peers.  Default: its address in `peers`. */
    struct config_peer peers[CONFIG_PEERS_MAX]; /* By ascending id, including this replica. */
    uint32_t peers_count;
    struct config_tls peer_tls;
    struct config_other_cells other_cells;
    struct config_identity identities[CONFIG_IDENTITIES_MAX];
    uint32_t identities_count;
    char operators[LEASE_ACL_NAME_MAX + 1];    /* The name of an access list; "": none. */
    char first_admin[LEASE_PRINCIPAL_MAX + 1]; /* "": a new cell is open. */
    struct config_audit audit;
    struct config_http http;
    struct config_zookeeper zookeeper;
    struct config_limit limits[CONFIG_LIMITS_MAX];
    uint32_t limits_count;

    uint32_t heartbeat_ms;
    uint32_t master_lease_ms;
    uint32_t election_jitter_ms_min;
    uint32_t election_jitter_ms_max;
    uint32_t clock_drift_ppm;
    uint32_t disk_stall_ms;
    uint32_t snapshot_pause_ms; /* Between the pieces of a large snapshot that is received. */
    bool lease_reads;

    uint32_t line_deadline_ms;
    uint32_t idle_deadline_ms;
    uint32_t clients_max;
    uint32_t requests_max;         /* Outstanding on one connection. */
    uint32_t output_max_bytes;     /* Buffered for one connection. */
    uint32_t peer_queue_max_bytes; /* Buffered for one peer. */
    uint32_t queue_commands_max;   /* Commands in progress in the whole replica. */
    uint32_t queue_max_bytes;      /* Bytes of all commands that wait for a slot. */
    uint32_t reads_max;
    uint32_t cache_lease_ms;
    uint32_t cached_max;
    uint32_t disk_reserve_mib;
    uint32_t memory_limit_mib; /* Of this process; 0: what the machine and the cgroup allow. */
    uint64_t buffered_max; /* Bytes in the buffers of all clients.  Not a field of the file. */
    bool io_uring;         /* Use io_uring if the kernel allows it. */
    uint32_t io_threads;   /* For the connections of busy clients; 0: the loop serves all. */
    /* Threads begin when clients use more than this much of a processor. */
    uint32_t io_busy_percent;
    uint32_t poll_us; /* How long the loop polls after a lone small write; 0: never. */
};

/* Reads and checks the file `path`.  False: `ret_error` has the reason, and `ret_config` is
 * unchanged. */
bool config_read(const char *path, struct config *ret_config, char ret_error[CONFIG_ERROR_MAX]);

/* Can clients act as this principal?  Access lists have one a line, and the hello between
 * replicas contains principals, too. */
bool config_is_principal(const char *text);

/* Lowers what requests may buffer to a part of the memory that this process may use. */
void config_fit_memory(struct config *config, uint64_t memory_limit);

/* Lowers io_threads if there are few descriptors, which clients need more. */
void config_fit_descriptors(struct config *config, uint64_t descriptors);

/* The same for a text in memory.  `path` is only used in error messages. */
bool config_parse(const char *path, const char *text, size_t size, struct config *ret_config,
                  char ret_error[CONFIG_ERROR_MAX]);

/* The configuration of `--dev`: a cell "dev" of one replica on loopback.  `listen` NULL means
 * 127.0.0.1:7400, `data_dir` NULL ${XDG_STATE_HOME:-~/.local/state}/lockd/dev, `http` NULL no
 * port for browsers. */
bool config_dev(const char *listen, const char *data_dir, const char *http,
                struct config *ret_config, char ret_error[CONFIG_ERROR_MAX]);

/* Adds the port of `--zookeeper` to the configuration of `--dev`. */
bool config_dev_zookeeper(const char *listen, struct config *config,
                          char ret_error[CONFIG_ERROR_MAX]);

#endif
