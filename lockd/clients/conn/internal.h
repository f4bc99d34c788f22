/* SPDX-License-Identifier: Apache-2.0
 *
 * internal.h -- the state of a connection, shared by the files of this folder.
 *
 *     conn.c    opening, closing, deadlines
 *     room.c    room for a connection beyond clients_max
 *     buffers.c room in the buffers of all connections
 *     read.c    reading from sockets
 *     input.c   parsing lines
 *     packets.c the same for ZooKeeper's packets
 *     word.c    the answers to its four-letter words
 *     window.c  how many requests may be outstanding
 *     output.c  sending
 *     print.c   printing replies and notifications
 *     heard.c   up to when all requests are taken
 *     tls.c     TLS between the socket and the others
 *     forward.h forwarding to the master
 *
 *     DIALING, for a link
 *       |
 *     SHAKING, with TLS
 *       | handshake
 *       v      end of input             all answered and sent
 *     OPEN ------------------> ENDING ------------------------> DEAD
 *       \                                                        ^
 *        \  a line that is too long          end of input        |
 *         `----------------------> LINGERING --------------------'
 *                                            or CONN_LINGER_MS
 *
 * A socket error or a missed deadline leads from any state to DEAD.
 */
#ifndef LOCKD_CLIENTS_CONN_INTERNAL_H
#define LOCKD_CLIENTS_CONN_INTERNAL_H

#include "lockd/os/recent.h"
#include "lockd/os/sockets.h"
#include "lockd/clients/conn/conn.h"
#include "lockd/clients/tags.h"
#include "paxos/base/hash_table.h"
#include "paxos/base/list.h"

#include <stdatomic.h>
#include <sys/uio.h>

enum {
    CONN_VECTORS = 1024,   /* Buffers in one call for sending: IOV_MAX of Linux. */
    CONN_SLICE = 4096,     /* Bytes read of each connection in a batch. */
    CONN_MORE = 16 * 1024, /* Bytes read at once of one with much input. */
    CONN_SPARE_PLACES_MIN = 8, /* See room.c.  There are more if descriptors allow it. */
    CONN_SPARE_PLACES_MAX = 256,
    CONN_SPARES = 4096,    /* Unused output buffers that are retained, at most. */
    CONN_SPARE_BYTES = 16 * 1024 * 1024, /* Bytes in unused output buffers, at most. */
    CONN_POLLS = 16,       /* See heard.c. */
    CONN_MARK_REQUESTS = 1024, /* The same. */
    CONN_MARK_MS = 200,        /* The same. */
    CONN_PROBE_S = 30, /* After so much silence the kernel probes whether the client exists. */
};

/* A link has the number of its client, with this bit. */
#define CONN_LINK_BIT (UINT64_C(1) << 63)

enum conn_state { CONN_DIALING, CONN_SHAKING, CONN_OPEN, CONN_ENDING, CONN_LINGERING, CONN_DEAD };

/* What becomes of the lines that a connection receives. */
enum conn_use {
    CONN_PARSES,    /* They are requests for the handler. */
    CONN_UNASKED,   /* The listener forwards, from the first request on. */
    CONN_UNKNOWN,   /* A follower's link, whose first line is its origin. */
    CONN_DISMISSED, /* Requests are refused. */
    CONN_WAITS,     /* They stay unread until there is a way to the master. */
    CONN_RELAYS,    /* They are copied to the partner. */
};

/* Shared bytes that are sent after the first `at` bytes of the connection's own output. */
struct conn_piece {
    struct conn_shared *shared;
    size_t at;
};

struct conn {
    uint64_t number;
    const char *principal; /* Of its port, which outlives it. */
    uint32_t port;
    struct conns *all;
    struct hash_link by_number;
    /* Remove these nodes with list_unlink(), not list_remove(): handling one connection may close
     * the one that a LIST_FOR_EACH visits next, and the loop must continue from that one's node. */
    struct list open_at;       /* In conns.open. */
    struct list dirty_at;      /* In conns.dirty: has output to send.  DEAD: in conns.dead. */
    struct list held_at;       /* In conns.held: isn't read for now. */
    struct list no_request_at; /* In conns.without_request. */
    struct list shaking_at;    /* In conns.shaking or conns.awaited. */
    struct list unjudged_at;   /* In conns.unjudged, or empty; list_remove() is right for it. */
    struct list spare_at;      /* Likewise, in conns.spare. */
    struct list asking_at;     /* Likewise, in conns.asking. */
    uint64_t user, host;       /* Hashes that tell users and their hosts apart. */
    ev_io reader;
    ev_io writer; /* Active only while the socket accepts no more. */
    int fd;
    enum conn_state state;
    enum conn_use use;
    struct conn_forward *forward;         /* NULL: it has nothing to do with forwarding. */
    struct credential_digest *credential; /* What the client has shown; NULL: none. */
    struct tls_context *tls_context; /* With TLS: for the stream, before there is one. */
    struct tls_stream *tls;          /* NULL: plain, or the handshake has not begun. */
    struct handshake_step *step;        /* Not NULL: only another thread may use `tls`. */
    int64_t admitted_until_s;        /* The Unix time at which a certificate expires. */
    size_t sealed;                   /* Unsent bytes of the stream's output. */
    size_t sealed_bytes;             /* Its buffer for those, once a send has left some. */
    size_t record_bytes;             /* Its buffer for an unfinished record; 0: there is none. */
    bool dirty, held, no_request; /* Whether it is in these lists. */
    bool queued, awaited;         /* The same for conns.shaking and conns.awaited. */
    bool ready;                   /* In conns.ready: will be read next. */
    bool deferred;      /* Held with input that this turn has no time for. */
    bool marked;        /* It may have input from before conns.mark_ms. */
    uint32_t mark_left; /* It may have so many requests more from before then. */
    uint64_t turn;      /* conns.turn when it last took a request. */
    uint32_t taken;     /* Requests in that turn. */
    uint64_t due_us;    /* The deadline of window.c; 0: there is none. */
    bool overdue;       /* It is read although its window is full... */
    bool deep;          /* ...and although many large replies are expected. */
    bool zookeeper;     /* It carries ZooKeeper's packets, which `tags` only counts. */
    bool has_word;      /* It began with a four-letter word instead. */
    bool resumes;       /* Its next packet is a handshake for an existing session. */
    uint32_t packets;   /* How many packets it has taken. */
    bool used_session;  /* Has carried a session's requests or watches. */
    bool stranger;      /* Has no principal yet, so it stays in conns.without_request. */
    bool lacks_place;   /* It, or its link, has only a spare place... */
    bool has_asked;     /* ...and the handler's decision is under way. */
    bool slow;          /* Has much unread output, as reported to handler.slow. */
    int unread;         /* Of a slow ZooKeeper client: bytes in its socket at the last sweep. */
    bool has_replied;   /* A large reply has been sent. */
    size_t reply_bytes; /* Expected size of a reply that may be large. */

    char *in; /* Input that isn't parsed yet. */
    size_t in_size, in_capacity;
    size_t in_scanned; /* There is no newline before this offset. */
    struct wire_buffer out;
    size_t out_sent;
    struct conn_piece *pieces; /* Those from pieces_first to pieces_count are unsent. */
    size_t pieces_first, pieces_count, pieces_capacity;
    size_t shared_sent;       /* Bytes already sent of the first unsent piece. */
    size_t shared_unsent;     /* Unsent bytes in all pieces. */
    struct tag_list tags;     /* Of the outstanding requests. */
    uint64_t active_ms;       /* When bytes were last received or sent. */
    struct crowd_member in_crowd;
    /* When the unfinished line, or the handshake, began; 0: there is none. */
    uint64_t line_ms;
    uint64_t blank_ms;        /* When a blank last showed the progress of a long line. */
    uint64_t end_ms;          /* LINGERING: when it is closed. */
};

struct conns {
    struct ev_loop *loop;
    const struct config *config;
    struct conns_handler handler;
    ev_timer sweep;
    struct hash_table table; /* Connections by number, which clients don't choose. */
    struct list open; /* The connections of `table`, oldest first. */
    struct list dirty, held, dead;
    struct list closing; /* Like `dead`, but the socket of `reader` is still open. */
    uint32_t closed;     /* Sockets that this turn has closed. */
    uint32_t unmerged;   /* Closed connections whose freed memory may not be merged yet. */
    struct list without_request; /* Oldest first. */
    struct list spare;           /* Those with spare places, in the order of replacement. */
    struct list asking;          /* For conns_ask_for_places(). */
    uint32_t spare_count, spare_max;
    uint64_t overdraft_max; /* For `buffered` in this turn; 0: no connection has overdrawn. */
    uint64_t overdrawn;     /* By conns_note_growth().  If that is much, the turn stops reading. */
    bool knows_largest;     /* This turn has found the two below. */
    uint64_t largest_user, largest_host;
    /* Handshakes: with input that waits for its turn; and those that wait for their clients,
     * oldest first. */
    struct list shaking, awaited;
    uint32_t awaited_count;
    struct list unjudged;  /* Connections that recheck.c must judge again. */
    struct recent refused; /* Failed handshakes. */
    struct tls_context *revoking[CONN_PORTS_MAX]; /* See conns_revoke(); or NULL. */
    struct handshake_thread *handshake_thread; /* NULL, like `content`. */
    char *content;       /* For decrypted input; NULL: there was no connection with TLS. */
    atomic_bool is_full;          /* See conns_set_full(). */
    uint32_t replica_max;         /* config.clients_max, or fewer if descriptors are scarce. */
    uint32_t clients_max;         /* This worker's share of those. */
    bool reported_buffers;        /* The last call of handler.buffers had a user. */
    _Atomic uint64_t buffered_max; /* Bytes in the buffers of all connections. */
    struct tags *tags;
    struct wire_memory memory;
    char *read_buffer; /* CONN_READ_SIZE bytes, to read one connection. */
    char *slices;      /* CONN_SLICE bytes for each connection of a batch. */
    struct sockets *sockets;
    struct conn *ready[SOCKETS_MAX]; /* Readable; closed ones are removed. */
    uint32_t ready_count;
    struct iovec vectors[2 * CONN_VECTORS]; /* For the calls in progress. */
    size_t buffered; /* Bytes in the buffers of all connections.  Shared ones count once. */
    struct wire_buffer spares[CONN_SPARES]; /* A stack of unused output buffers. */
    uint32_t spares_count;
    size_t spares_bytes;
    size_t reply_at;  /* Offset in its buffer of the reply that is being printed. */
    struct conn_shared *event; /* The last one set; NULL: none, or there was no memory for it. */
    struct wire_buffer notice; /* The notification that is being printed. */
    uint64_t turn_ms; /* When this turn first read a client; 0: not yet. */
    uint64_t read_ms; /* When a client was last read. */
    uint64_t turn;    /* The number of this turn. */
    uint32_t taken;   /* Requests that it has taken in all. */
    uint32_t resumed; /* Those of connections that had to wait. */
    uint64_t few_ms;  /* When a client last sent at most CONN_FEW requests. */
    uint32_t deferred_count;
    uint64_t mark_ms; /* See heard.c. */
    uint32_t marked_count;
    struct crowd crowd;
    bool paused;
    uint64_t polls_ms[CONN_POLLS]; /* When the last polls began; the oldest comes next. */
    uint32_t poll, readable;       /* Next in polls_ms; connections that the last poll named. */
    uint64_t heard_ms; /* See conns_heard_ms(). */
    struct conns_master master;
    struct tls_ticket *ticket; /* For links to that master; NULL: none. */
    /* Each struct conn_forward is in one of these; only the first are stepped in a pass. */
    struct list forward_due, forward_steady;
    uint64_t forward_wake_ms; /* When the next pass is due. */
    atomic_uint links;
    bool requests; /* Requests were taken since this was last cleared. */
};

static inline size_t conn_unsent(const struct conn *c)
{
    return c->out.size - c->out_sent + c->shared_unsent + c->sealed;
}

/* Is it a link that this replica has opened?  The handler never hears of those. */
static inline bool conn_is_link(const struct conn *c)
{
    return (c->number & CONN_LINK_BIT) != 0;
}

/* Its requests must wait for the handler's decision; see room.c. */
static inline bool conn_awaits_place(const struct conn *c)
{
    return c->lacks_place && !c->stranger;
}

/* room.c */

enum conn_room { CONN_NO_ROOM, CONN_ROOM, CONN_SPARE_ROOM };

/* May close another connection.  With CONN_SPARE_ROOM, call conn_enter_spare() for the new one. */
enum conn_room conns_find_room(struct conns *all, bool is_local);
void conn_enter_spare(struct conn *c);
void conn_leave_spare(struct conn *c);

/* Queues the connection for conns_ask_for_places(), if it awaits a place.  That function may close
 * any connection, so don't call it during a batch of system calls. */
void conn_ask_for_place(struct conn *c);
void conns_ask_for_places(struct conns *all);

/* Logs the refusal of a new socket.  It is sent only if `is_plain`: a client that expects TLS would
 * take it for a wrong port, and wouldn't retry. */
void conns_refuse_socket(const struct conns *all, int fd, bool is_plain, const char *from);

/* buffers.c */

void conn_set_user(struct conn *c, const char *principal);
void conn_set_host(struct conn *c, const char *address);

/* Call it when the connection needs more than the buffers have left.  False: close it. */
bool conn_may_overdraw(const struct conn *c);

/* Call it instead when a buffer has grown that isn't refused: a small one, or a word's answer. */
void conns_note_growth(struct conns *all, size_t bytes);
void conns_shed_buffers(struct conns *all); /* At the end of a turn, after an overdraft. */
void conns_report_buffers(struct conns *all); /* See conns_handler.buffers. */
void conn_kill_overdrawn(struct conn *c);     /* Closes it, because the buffers are full. */

/* conn.c */

void conn_address(const struct conn *c, char ret_address[ADDRESS_MAX]); /* The client's, or "". */
void conn_log_refusal(const struct conn *c, uint64_t now_ms, const char *reason);
void conn_await_request(struct conn *c); /* Adds it to conns.without_request. */

/* Adds an open connection that isn't read yet.  NULL: out of memory, and `fd` stays open. */
struct conn *conn_new(struct conns *all, uint64_t number, int fd);

struct conn *conn_find(const struct conns *all, uint64_t client); /* NULL: it has ended. */

/* Closes the connection.  Its struct is freed only at the end of the turn, because callers may
 * still check its state. */
void conn_kill(struct conn *c, const char *reason);
void conn_hold(struct conn *c);
void conn_defer(struct conn *c); /* Continues with it in the next turn. */
void conn_drop_input(struct conn *c);
void conn_mark_requested(struct conn *c); /* Removes it from conns.without_request. */

/* Takes no more requests, sends what is left, and closes the connection when the client has had
 * time to read that. */
void conn_linger(struct conn *c, uint64_t now_ms);

/* output.c */

void conn_refuse(struct conn *c, const struct wire_refusal *refusal);

/* Refuses the request with `overloaded`, and asks the client to retry later. */
void conn_refuse_overdue(struct conn *c, const struct wire_request *request);

/* Sends an error reply that concerns no single request, and then conn_linger(). */
void conn_refuse_all(struct conn *c, uint64_t now_ms, enum wire_error error,
                     const char *detail);

/* Adds whole lines to the output.  Never closes the connection at once.  `lines` NULL: there was no
 * memory for them. */
void conn_append(struct conn *c, const char *lines, size_t size);

/* Adds output of any size, and may close the connection.  See conn_output for `continues`. */
void conn_add_output(struct conn *c, struct bytes bytes, bool continues);
void conns_send(struct conns *all); /* Sends the output of some CONN_SENDS_TURN connections. */
void conn_on_writable(struct ev_loop *loop, ev_io *io, int events);
void conn_drop_output(struct conn *c);
void conn_mark_dirty(struct conn *c);

/* Collects unsent output for one call.  Returns the number of vectors. */
size_t conn_gather(const struct conn *c, struct iovec vectors[CONN_VECTORS]);

/* Records that `sent` bytes of what conn_gather() returns are sent. */
void conn_mark_sent(struct conn *c, size_t sent);

/* To reply to request `tag`, print the reply with `ret_id` into the buffer that begin returns,
 * then call end.  NULL: the connection has ended. */
struct wire_buffer *conn_reply_begin(struct conns *all, uint64_t client, uint64_t tag,
                                     struct bytes *ret_id);
void conn_reply_end(struct conns *all, uint64_t client, uint64_t tag);

/* Bytes that are sent on many connections.  They are printed once, and freed when the last
 * connection has sent them.  They count once in buffered_max. */
struct conn_shared;

/* Takes ownership of the buffer's memory, and returns one reference.  NULL: out of memory; the
 * buffer is freed. */
struct conn_shared *conn_shared_new(struct conns *all, struct wire_buffer *bytes);
void conn_shared_release(struct conn_shared *shared); /* Takes NULL. */

/* Sends a notification: `head`, which is copied, followed by `shared`, which may be NULL.  If
 * head.data is NULL, there was no memory to print the notification.  The connection is then
 * closed, because a client must not miss one. */
void conn_notify(struct conns *all, uint64_t client, struct bytes head,
                 struct conn_shared *shared);

/* window.c */

void conn_limit_receive_buffer(int fd);

/* True if more requests of this connection may be taken now. */
bool conn_takes_requests(const struct conn *c);

/* True if this request of an overdue connection must be refused, to reach later ones. */
bool conn_must_refuse(const struct conn *c, enum operation method);

/* Call it in each turn in which the connection takes no requests.  It may take some then. */
void conn_check_deadline(struct conn *c, uint64_t now_ms);

/* Call these while the connection has a deadline: for each line, for each reply, and when its
 * socket is empty. */
void conn_on_taken(struct conn *c, uint64_t now_ms, size_t bytes);
void conn_on_answered(struct conn *c, bool was_command);
void conn_on_drained(struct conn *c);

/* input.c */

/* False: this turn has taken enough requests of the connection. */
bool conn_has_share(const struct conn *c);

/* Counts a request of this size towards the connection's share, and for heard.c. */
void conn_count_request(struct conn *c, uint64_t now_ms, size_t bytes);

/* Takes requests from received bytes.  If the connection has buffered input, `data` must be
 * that whole buffer. */
void conn_handle_input(struct conn *c, uint64_t now_ms, const char *data, size_t size);

void conn_refuse_long_line(struct conn *c, uint64_t now_ms);

/* Replaces the connection's buffered input with `rest`, which may be a part of it. */
void conn_buffer_rest(struct conn *c, uint64_t now_ms, const char *rest, size_t size);
bool conn_reserve_input(struct conn *c, size_t capacity); /* False: the connection is dead. */

/* Continues with the input that was buffered when the connection was held. */
void conn_handle_held(struct conn *c, uint64_t now_ms);

/* packets.c */

/* Takes the whole packets of `data`, and returns the number of bytes that it has handled. */
size_t conn_handle_packets(struct conn *c, uint64_t now_ms, const char *data, size_t size);

/* Answers no more requests, sends what is left, and then closes the connection. */
void conn_end_packets(struct conn *c, uint64_t now_ms);

/* A handshake whose client has already left would take the session from the client's new
 * connection.  Returns true if this connection had such a handshake. */
bool conn_kill_if_abandoned(struct conn *c);

/* word.c.  All but the first do nothing unless the connection has a word. */

/* Adds a piece of the answer.  The connection begins to linger when the last one is sent. */
void conn_word_send(struct conn *c, const struct conn_output *output);

/* Replaces a long unsent answer, after its current line, with a line that says so. */
void conn_word_cut(struct conn *c);

/* Does the kernel still hold a part of the answer?  After a close, any input would discard it. */
bool conn_word_is_on_its_way(const struct conn *c);

/* Call it before the socket is closed.  Makes that a reset if the answer is incomplete. */
void conn_word_end(const struct conn *c);

/* heard.c */

/* No longer waits for requests of the connection that arrived before conns.mark_ms. */
void conn_unmark(struct conn *c);

/* read.c */

/* Returns the current time, and records it as that of a read. */
uint64_t conns_read_at(struct conns *all);
bool conns_turn_is_over(const struct conns *all); /* No time is left for reading clients. */

/* `got` is the number of bytes received at `at`, 0 at the end of input, or a negative errno. */
void conn_on_received(struct conn *c, char *at, ssize_t got);

void conn_read(struct conn *c);
void conn_unready(struct conn *c); /* Removes it from conns.ready. */
void conn_on_readable(struct ev_loop *loop, ev_io *io, int events);

/* tls.c */

/* Prepares a new connection for TLS.  False: out of memory or descriptors. */
bool conn_tls_begin(struct conn *c, struct tls_context *context, uint64_t now_ms);
void conn_tls_free(struct conn *c);

/* Begins the handshake of a link, with its tls_context.  The master must have `uri`. */
void conn_tls_connect(struct conn *c, const char *uri, struct tls_ticket *ticket, uint64_t now_ms);

/* Queues a handshake that has input. */
void conn_tls_queue(struct conn *c);

/* Gives queued handshakes to the thread, as far as that has room. */
void conns_shake_hands(struct conns *all);

/* The other side has ended its output, or TLS has failed, while the socket may still be open. */
bool conn_tls_is_over(const struct conn *c);

/* Decrypts `size` received bytes to where plain input would be: after the unfinished line, or
 * into a shared buffer.  Returns the size of the content, which may be 0, or -EAGAIN if there is
 * none yet; `*ret_at` is its place. */
ssize_t conn_tls_open(struct conn *c, const char *sealed, size_t size, char **ret_at);

/* Encrypts output, if none is left that is encrypted already, and returns it.  Kills the
 * connection if TLS has failed. */
struct iovec conn_tls_seal(struct conn *c);
void conn_tls_sent(struct conn *c, size_t size);

/* Before the end of the connection: adds the proper end of TLS to its output.  False: it was
 * added before, or the connection is plain. */
bool conn_tls_end(struct conn *c);

/* forward.c */

enum conn_verdict {
    CONN_FOR_HANDLER,
    CONN_HANDLED,
    CONN_NOT_YET, /* The line must stay in the input. */
};

/* Call it for client.forward and client.identify, and for each request unless `use` is PARSES. */
enum conn_verdict conn_forward_request(struct conn *c, uint64_t now_ms,
                                       const struct wire_request *request);
void conn_forward_end(struct conn *c, const char *reason); /* For conn_kill(), with `forward`. */
void conns_forward(struct conns *all); /* Takes the steps that are due. */
bool conns_forward_drained(const struct conns *all);
void conns_forward_free(struct conns *all); /* After all connections have ended. */

/* link.c */

void conn_link_connected(struct conn *link); /* Or has failed to connect. */
void conn_link_send_origin(struct conn *link);
void conn_link_drained(struct conn *link); /* All its output is sent. */
bool conn_has_partner(const struct conn *c); /* A client has a link, or a link a client. */
bool conn_may_relay(const struct conn *c);   /* It has a partner, and that has room. */

/* Copies the whole lines of `input`, whose first `scanned` bytes have no newline, to the partner.
 * Returns their size. */
size_t conn_relay(struct conn *c, uint64_t now_ms, struct bytes input, size_t scanned);
void conn_relay_end_of_input(struct conn *c); /* Of a client that has a partner. */

/* admit.c */

void conn_take_origin(struct conn *c, uint64_t now_ms, struct bytes line);
void conn_mark_identified(struct conn *c); /* The client has a principal now. */

/* recheck.c */

/* The connection's certificate that the files of `port` judge; NULL: none.  A forwarded connection
 * has two: the follower's and the client's. */
const struct tls_stream *conn_certificate(const struct conn *c, uint32_t port);

/* Closes the connection, and returns false, unless a new one like it would be admitted. */
bool conn_judge(struct conn *c);

/* Queues the connection for conns_judge() if it may have lost its admission without a reload. */
void conn_recheck(struct conn *c, int64_t wall_s);

/* Judges the queued connections, for a limited time. */
void conns_judge(struct conns *all);

#endif
