/* SPDX-License-Identifier: Apache-2.0
 *
 * internal.h -- shared by the files of the event loop.
 *
 *     loop.c      ports, signals, and the turns of the loop
 *     report.c    passes the writer's reports to the service
 *     memory.c    tells the service when memory is low
 *     output.c    carries out what the service decides
 *     poll.c      polls instead of sleeping while a small write is under way
 *     log.c       logs what the service reports
 *     limits.c    refuses requests beyond the limits of principals
 *     tls.c       certificates
 *     warnings.c  the warnings in the status
 *     budgets.c   the use of budgets, and who may have their reserves
 *     identity.c  who a client is
 *     forward.c   forwarded clients
 *     cells.c     messages to and from the other cells of a group
 *     rival.c     stops one of several restored copies of a cell
 *     orphan.c    keeps a cell from serving beside the one that has replaced it
 *     http.c      what the HTTP port answers
 *     console/    the web console
 *     notify.c    reports to the service manager
 */
#ifndef LOCKD_LOOP_INTERNAL_H
#define LOCKD_LOOP_INTERNAL_H

#include <ev.h>

#include "lease/znode/znode.h"
#include "libclient/shared/clock/pauses.h"
#include "lockd/audit/audit.h"
#include "lockd/cells/routes.h"
#include "lockd/clients/clients.h"
#include "lockd/core/access/budgets.h"
#include "lockd/gateway/gateway.h"
#include "lockd/http/server.h"
#include "lockd/http/stand_in.h"
#include "lockd/loop/loop.h"
#include "lockd/metrics/meter.h"
#include "lockd/os/certificates.h"
#include "lockd/os/headroom.h"
#include "lockd/os/last_backup.h"
#include "lockd/os/listener.h"
#include "lockd/os/polling.h"
#include "lockd/os/recent.h"
#include "lockd/peers/peer.h"
#include "lockd/steward/steward.h"
#include "lockd/store/writer.h"

/* A port for clients, and the principal that these act as. */
struct port {
    struct loop *loop;
    struct listener *listener;
    const char *principal;
    struct tls_source *certificates; /* NULL: the port has no TLS. */
};

enum {
    LOOP_WARNINGS_MAX = GATEWAY_WARNINGS_MAX,
    LOOP_WARNING_MAX = 512,
    LOOP_NOTIFIED_MAX = 256,
    LOOP_URL_MAX = sizeof "https:///" + ADDRESS_MAX,
    LOOP_POLL_BYTES = 1024, /* The largest entry for whose write the loop polls. */
};

enum { LOOP_TRACE_MASK = 306 }; /* ZooKeeper's default; see zookeeper/words.c. */

enum { LOOP_WORDS_MAX = 1024, LOOP_WORD_QUEUES = 3 };

/* A ring of the four-letter words that wait for their turn; see zookeeper/port.c. */
struct loop_words {
    uint32_t first, count;
    struct loop_word {
        uint64_t client;
        uint64_t masterships_lost; /* When it arrived. */
        bool is_gone;              /* Its connection has ended. */
        char letters[4];
        char address[ADDRESS_MAX];
    } ring[LOOP_WORDS_MAX];

    /* The answer to the first word, if it is written in pieces.  All zero before the first one. */
    struct loop_answer {
        bool is_unfinished;
        size_t sent;                     /* Bytes of the earlier pieces. */
        struct znode_listing ephemerals; /* Of `dump`. */
    } answer;
};

struct loop {
    struct ev_loop *ev;
    const struct config *config;
    struct service *service;
    struct store_writer *writer;
    struct gateway *gateway;
    struct clients *clients;
    struct peers *peers;
    struct http *http;                           /* NULL: there is no HTTP port. */
    struct console *console;                     /* Also without one: followers may ask. */
    char console_url[LOOP_URL_MAX];              /* See `console` in cell.status. */
    struct stand_in *stand_in;                   /* NULL: no stall was expected yet. */
    struct audit *audit;                         /* NULL: requests aren't logged. */
    struct port ports[CONFIG_LISTENERS_MAX + 1]; /* The local socket comes last. */
    uint32_t ports_count;
    struct hello_client addresses[CONFIG_LISTENERS_MAX]; /* As announced to the peers. */
    uint32_t addresses_count;
    struct listener *peer_listener;
    struct loop_files *files;
    struct routes *routes;                  /* NULL: it has sent nothing to another cell. */
    bool logged_waiting;                    /* See loop_log_waiting(). */
    bool logged_voters_key; /* That this read replica has one. */
    struct timespec config_changed; /* When the configuration file changed, as last seen. */
    bool has_moved_trust;           /* That file names other CAs or lists than those in use. */
    struct routes *map_routes;              /* NULL: it has read no other cell's map. */
    struct steward *steward;                /* NULL: the cell is in no group. */
    struct routes *steward_routes;          /* NULL: the steward calls no other cell. */
    struct warning_list *warnings;          /* Of warnings.c. */
    struct loop_limits *limits;             /* NULL: no principal has limits. */

    ev_prepare prepare;
    ev_check check;
    ev_async report_ready; /* The writer has something to report. */
    ev_timer wake;         /* Set to service_output.wake_at_ms. */
    ev_timer certificates_timer; /* Looks for changed certificates. */
    uint64_t next_transfer_ms;   /* See transfer_if_invalid(). */
    ev_io signals;               /* Reads the descriptor of signals_open(). */

    struct conns_master master; /* As the connections know it. */
    struct budget_report budgets; /* Of the last status. */
    struct meter meter;
    struct last_backup *last_backup;
    paxos_slot first_chosen; /* When this replica started. */
    uint64_t started_wall_ms;
    uint64_t started_ms;
    uint64_t polled_ms; /* When the loop last returned from polling. */
    uint64_t now_us;    /* When it did so, or began the present round of the service. */
    uint64_t metered_ms, metered_cpu_us; /* When a turn was last measured, by both clocks. */
    struct pauses pauses;
    bool report_due;
    struct writer_report report; /* The last one. */
    bool client_resumed;  /* A slow client has caught up, so the service may have events for it.
                           */
    unsigned shortages;   /* Bits of enum paxos_shortage, as reported to the service. */
    uint64_t free_disk;   /* In bytes, as last measured. */
    uint64_t promised_disk; /* See loop_check_space(). */
    struct headroom headroom; /* As of the last check of memory. */
    uint64_t memory_ms;   /* When memory was last checked. */
    uint64_t memory_next; /* It is checked again when the state has this size. */
    uint64_t memory_trimmed; /* The largest size of the state since memory was last returned. */
    uint64_t memory_peak, memory_peak_free; /* Its largest size ever, and what was free then. */
    uint64_t memory_trim_ms; /* No trim of idle buffers before this time. */
    bool single;             /* The cell has no other replica. */
    bool old_builds;         /* See store_has_old_builds(). */
    bool announced;          /* The line "ready" was printed. */
    bool stopping;
    uint64_t stop_at_ms;
    const char *restart; /* Not NULL: the reason to start again from the store. */
    enum paxos_end end;  /* Not NONE: the reason for which this replica must stop. */
    uint64_t end_ticket; /* It stops once this ticket is durable. */
    ev_timer rival_timer; /* Of rival.c. */
    bool has_rival;
    bool awaits_members; /* Of orphan.c. */

    struct store_scrub damage; /* The last damage that was logged. */

    struct recent zookeeper_refusals; /* Those that were logged. */
    uint64_t zookeeper_trace_mask;
    struct loop_words words[LOOP_WORD_QUEUES]; /* See enum word_cost. */
    uint32_t words_waiting, next_words;        /* In all queues; the one to be served next. */

    struct paxos_note note; /* The last one logged. */
    uint64_t note_ms;       /* When `note` was logged. */
    uint64_t note_repeats;
    enum service_orphan_cause orphan_cause; /* According to the log. */

    ev_timer notify_timer;            /* Of notify.c. */
    char notified[LOOP_NOTIFIED_MAX]; /* What the service manager knows. */
    uint64_t notified_ms;

    ev_idle idle; /* Of poll.c; active while the loop doesn't sleep. */
    struct polling polling;
    bool found_nothing; /* The last poll had no event, and another follows at once. */
};

/* Replies to a request: counts it, logs it and sends the answer.  `tag` is the tag from
 * on_client_request() in loop.c, with the time of the request. */
void loop_reply(struct loop *l, uint64_t client, uint64_t tag, struct wire_reply *reply);

/* Take a packet of a ZooKeeper client, and send the output for such clients; see zookeeper/.  A
 * build without LOCKD_ZOOKEEPER calls neither. */
void loop_on_packet(void *context, uint64_t now_ms, uint64_t client,
                    const struct conn_packet *packet);
void loop_send_packets(struct loop *l, const struct zookeeper_output *out);
void loop_forget_words(struct loop *l, uint64_t client); /* Its connection has ended. */

/* loop_poll_for() busy-polls briefly after a lone small write.  Pass it every batch. */
void loop_poll_init(struct loop *l);
void loop_poll_for(struct loop *l, const struct store_batch *batch);

/* Passes the progress of the writer to the service.  Exits the process if the disk has
 * failed. */
void loop_take_report(struct loop *l);

/* Is so little of the disk or of memory free that this replica is short of it?  A shortage
 * begins below the reserve, and ends a quarter above it, so that the state doesn't flap. */
bool loop_is_short(const struct loop *l, enum paxos_shortage low, uint64_t free_bytes,
                   uint64_t reserve);

/* Tells the service if that has changed.  Below half of the reserve, the shortage is critical.
 * Above that, `reusable` bytes count as free too.  True: the shortage has begun or ended. */
bool loop_report_free(struct loop *l, enum paxos_shortage low, enum paxos_shortage critical,
                      uint64_t free_bytes, uint64_t reusable, uint64_t reserve);
void loop_check_space(struct loop *l); /* Call when `free_disk` or `promised_disk` has changed. */

/* Tells the service and the store whether a member may run an old build.  Call regularly. */
void loop_check_builds(struct loop *l);

/* Call in each turn. */
void loop_check_memory(struct loop *l, uint64_t now_ms);
void loop_count_entries(struct loop *l, const struct store_batch *batch); /* Hastens that check. */

/* Sends messages, events and replies, queues batches and reads, and calls loop_log(). */
void loop_act(struct loop *l, uint64_t now_ms, const struct service_output *output);

/* Loads the certificates of all ports, before these are opened. */
bool loop_open_certificates(const struct config *config, struct loop_files *files,
                            char ret_error[CONFIG_ERROR_MAX]);
void loop_watch_certificates(struct loop *l); /* When all ports are open. */

/* For SIGHUP: loads the certificates, and opens the audit log again. */
void loop_reopen_files(struct loop *l);

/* The warning `at`, from 0; NULL: there are no more.  See `warnings` in cell.status. */
const char *loop_warning(const struct loop *l, uint32_t at);

/* See `revocation_lists` in struct gateway_config. */
uint32_t loop_list_revocation_lists(const struct loop *l, struct wire_revocation_list *ret_lists);

/* Call for each request.  Answers client.identify, and refuses clients without a principal.
 * False: the request is for the service. */
bool loop_identify(struct loop *l, uint64_t client, uint64_t tag,
                   const struct wire_request *request);

/* The callback `standing` of struct conns_handler. */
enum conn_standing loop_standing(void *context, uint64_t client);

/* Sets the budgets of a status, with the names that the principal or client may see.  They are
 * borrowed until the next call, event or client. */
void loop_put_budgets(struct loop *l, struct bytes principal, bool identified,
                      struct wire_status *status);
void loop_put_budgets_for(struct loop *l, uint64_t client, struct wire_status *status);

/* From now on the client acts as the principal of this credential, or as none. */
void loop_use_credential(struct loop *l, uint64_t client, const struct credential_digest *digest,
                         struct service_reply *ret_reply);

/* Call in each turn, after the service has run. */
void loop_update_master(struct loop *l, uint64_t now_ms);

/* The callbacks `link` of struct peers_handler and `forwarded` of struct conns_handler. */
void loop_on_link(void *context, int fd, const struct address *from, struct tls_context *tls);
void loop_on_forwarded(void *context, uint64_t client, const struct conn_forwarded *who);

/* Answers client.forward, which arrives here only once the connection leads to the master. */
void loop_confirm_forward(struct loop *l, uint64_t client, uint64_t tag);

/* A client of a listener that forwards is told no addresses.  It may be unable to reach them, and
 * would spend its lease trying. */
bool loop_hides_addresses(const struct loop *l, uint64_t client);

/* Adapts a reply with a status or an address to the way by which the client has come. */
void loop_adapt_reply(const struct loop *l, uint64_t client, struct wire_reply *reply);

/* Closes the connections of clients whose credentials were revoked. */
void loop_revoke(struct loop *l, const struct service_output *out);

/* Does this replica, as master, use the certificate of this port as a client of other cells? */
bool loop_port_reaches_cells(const struct loop *l, uint32_t port);

/* A replica may listen on several client ports.  Returns the index of the one that the shard map
 * lists for this cell. */
uint32_t loop_port_in_map(const struct loop *l);

/* The `access` of a struct routes_handler whose context is the loop. */
struct route_access loop_route_access(void *context);

/* Takes the request and returns true if it is a group order, a group query or a read of the map,
 * and the client has a replica's certificate that permits it.  The limits of principals and the
 * setting `identities` don't apply to such a request. */
bool loop_take_from_replica(struct loop *l, uint64_t now_ms, uint64_t client, uint64_t tag,
                            const struct wire_request *request);

/* Call before each turn of the service. */
void loop_run_steward(struct loop *l, uint64_t now_ms, uint64_t wall_ms);

/* Sends `out->relays`, of which there must be some. */
void loop_send_relays(struct loop *l, const struct service_output *out);

/* Starts the reads that `reads_maps` of struct service_output asks for. */
void loop_read_maps(struct loop *l);

/* Call in each turn.  Logs when this master has waited for its group for a while, and when it
 * serves again. */
void loop_log_waiting(struct loop *l, uint64_t now_ms);

/* Returns a warning if the cell's counters are over its group's line, and otherwise NULL. */
const char *loop_line_warning(const struct loop *l);

/* Returns true if a load balancer should send this replica no connections because of its group. */
bool loop_is_out_of_group(const struct loop *l, uint64_t now_ms);

/* Describes this master's link number `at` to another cell of its group; see routes_link(). */
bool loop_group_link(const struct loop *l, uint32_t at, struct route_link *ret_link);

/* Fills in all those links, at most GROUP_CELLS_MAX, and returns their number (link_status.c). */
uint32_t loop_list_group_links(const struct loop *l, struct wire_group_link *ret_links);

/* Takes and answers a group.relay.  The limits of principals don't apply. */
void loop_take_relay(struct loop *l, uint64_t now_ms, uint64_t client, uint64_t tag,
                     const struct wire_request *request);

bool loop_open_limits(struct loop *l); /* False: out of memory. */
void loop_close_limits(struct loop *l);

/* False: the principal is at its limit, and the client was told when to come back. */
bool loop_admit(struct loop *l, uint64_t now_ms, uint64_t client, uint64_t tag,
                const char *principal, const struct wire_request *request);
void loop_count_reply(struct loop *l, uint64_t now_ms, const char *principal,
                      const struct wire_reply *reply);

/* Logs the refusal if it is to be reported, with `before` under the key `count_name`. */
struct limits_refusal;
void loop_log_limit(const char *principal, const struct limits_refusal *refusal,
                    const char *count_name);

/* Which principals were refused lately; like loop_warning(), which includes these. */
const char *loop_limits_warning(const struct loop *l, uint32_t at);

/* Call when signals are blocked.  May later set `has_rival`, and end the loop. */
void loop_watch_for_rival(struct loop *l);

/* Call loop_open_orphan() before the first turn, and loop_check_members() before each.  The other
 * two are for struct peers_handler. */
void loop_open_orphan(struct loop *l, const struct ancestors *ancestors);
void loop_check_members(struct loop *l);
bool loop_on_peer_refuses(void *context, paxos_id peer);
void loop_on_ancestors(void *context, paxos_id peer, const char *line);

/* Opens the HTTP port, if there is to be one. */
bool loop_open_http(struct loop *l, char ret_error[CONFIG_ERROR_MAX]);
/* Keeps /livez succeeding during the work that follows. */
void loop_http_expect_stall(struct loop *l);

bool loop_open_console(struct loop *l);  /* False: out of memory. */
void loop_close_console(struct loop *l); /* After the HTTP port. */

/* Takes a request of the HTTP port, and answers it later.  False: the console has no such page,
 * and the client is no browser. */
bool loop_console_take(struct loop *l, const struct http_request *request,
                       struct http_answer *answer);

/* The callbacks `abandon` of struct http_handler and `side_message` of struct peers_handler. */
void loop_console_abandon(void *job);
void loop_on_side_message(void *context, paxos_id from, struct bytes message);

/* Returns the HTTP port's certificates, or the first client port's if the HTTP port has no TLS.
 * NULL: neither port has TLS.  Borrowed. */
struct tls_context *loop_http_certificates(const struct loop *l);

/* Whether this replica's certificate for its peers is read-only. */
bool loop_is_read_only(const struct loop *l);

void loop_update_warnings(struct loop *l);

/* Prints the warnings about certificates to stderr, for a replica that isn't running. */
void loop_print_warnings(const struct config *config, const struct loop_files *files);

/* Tells the other replicas and cells where the console is. */
void loop_announce_http(struct loop *l);

/* Reports to the service manager that has started this process, if there is one: at intervals
 * between start and end, and at once if called. */
void loop_notify_start(struct loop *l);
void loop_notify(struct loop *l);
void loop_notify_end(struct loop *l); /* When the loop has ended. */

/* Logs the notes of paxos, and who got or lost sessions and locks. */
void loop_log(struct loop *l, uint64_t now_ms, const struct service_output *output);

#endif
