/* SPDX-License-Identifier: Apache-2.0
 *
 * words.c -- the four-letter words, with which monitoring asks one replica about itself.
 *
 * Scripts parse these answers, so they have ZooKeeper's form.  Figures that lockd doesn't have
 * are left out.  A word needs no identity, so those that show paths or change something are off
 * unless the configuration has "all_words".
 */
#include "lockd/loop/zookeeper/internal.h"

#include "lease/session_shares.h"
#include "lockd/os/clock.h"
#include "lockd/os/process.h"
#include "lockd/os/trace.h"
#include "paxos/base/min_max.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

/* Parsers expect a date here.  It is fixed, because lockd's builds are reproducible. */
#define VERSION "3.9.4-lockd-" LOCKD_VERSION ", built on 2026-01-01 00:00 UTC"

enum { WORD_SIZE = 4, PRINT_MAX = 256, US_PER_MS = 1000 };

void word_print(const struct word_call *call, const char *format, ...)
{
    char text[PRINT_MAX];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    wire_append(call->out, text, strlen(text));
}

/* ------------------------------------------------------------------ status */

static bool is_serving(const struct loop *l)
{
    return !l->stopping && (l->master.view.serving || l->master.view.master != 0) &&
           service_gate(l->service, l->polled_ms) == SERVICE_SERVING;
}

static const char *mode(const struct loop *l)
{
    if (!l->master.view.serving) {
        return "follower";
    }
    return l->master.members.count == 1 ? "standalone" : "leader";
}

/* ZooKeeper counts the connection that asks, too. */
static uint64_t count_connections(const struct loop *l)
{
    return zookeeper_counts(l->service).connections + 1;
}

static double average_ms(const struct meter_zk_period *t)
{
    return (double)t->sum_us / (double)max_of(t->replies, 1) / US_PER_MS;
}

static void print_figures(const struct word_call *call)
{
    const struct loop *l = call->l;
    const struct meter_zk_period *t = &l->meter.zookeeper.period;
    const struct znode_counts tree = znode_counts(service_state(l->service));
    word_print(call, "Latency min/avg/max: %" PRIu64 "/%.4f/%" PRIu64 "\n",
               t->min_us / US_PER_MS, average_ms(t), t->max_us / US_PER_MS);
    word_print(call, "Received: %" PRIu64 "\nSent: %" PRIu64 "\n", t->received, t->sent);
    word_print(call, "Connections: %" PRIu64 "\nOutstanding: %" PRIu64 "\n",
               count_connections(l), zookeeper_counts(l->service).outstanding);
    word_print(call, "Zxid: 0x%" PRIx64 "\nMode: %s\nNode count: %" PRIu64 "\n",
               (uint64_t)tree.zxid, mode(l), tree.znodes);
}

static void answer_srvr(const struct word_call *call)
{
    word_print(call, "Zookeeper version: " VERSION "\n");
    print_figures(call);
}

static void answer_stat(const struct word_call *call)
{
    word_print(call, "Zookeeper version: " VERSION "\nClients:\n");
    word_list_clients(call, /* with_sessions= */ false);
    print_figures(call);
}

static void print_figure(const struct word_call *call, const char *name, uint64_t value)
{
    word_print(call, "zk_%s\t%" PRIu64 "\n", name, value);
}

/* "followers" is the name that ZooKeeper before 3.6 has for "learners".  Its "quorum_size" is the
 * number of voters, and not a majority of them. */
static void print_ensemble(const struct word_call *call)
{
    const struct loop *l = call->l;
    struct paxos_status status;
    uint64_t voters = 0, synced = 0, observers = 0, joining = 0;
    paxos_status(service_paxos(l->service), l->polled_ms, &status);
    for (uint32_t i = 0; i < status.members->count; i++) {
        const struct paxos_member *m = &status.members->member[i];
        voters += !m->learner;
        for (const struct paxos_peer_status *p = status.peers;
             p < status.peers + status.peers_count; p++) {
            if (p->id == m->id && m->id != l->config->replica && p->received_ms != 0 &&
                l->polled_ms <= p->received_ms + l->config->master_lease_ms) {
                ++*(m->read_replica ? &observers : m->learner ? &joining : &synced);
            }
        }
    }
    print_figure(call, "quorum_size", voters);
    word_print(call, "zk_peer_state\t%s - broadcast\n",
               l->master.view.serving ? "leading" : "following");
    if (l->master.view.serving) {
        print_figure(call, "followers", synced + observers + joining);
        print_figure(call, "learners", synced + observers + joining);
        print_figure(call, "synced_followers", synced);
        print_figure(call, "synced_non_voting_followers", joining);
        print_figure(call, "synced_observers", observers);
        print_figure(call, "pending_syncs", 0);
    }
}

static void answer_mntr(const struct word_call *call)
{
    const struct loop *l = call->l;
    const struct meter_zk_period *t = &l->meter.zookeeper.period;
    const struct znode_counts tree = znode_counts(service_state(l->service));
    const struct zookeeper_counts served = zookeeper_counts(l->service);
    const struct shares *sessions = lease_session_shares(service_state(l->service));
    struct process process;
    process_read(&process);
    const struct {
        const char *name;
        uint64_t value;
    } figures[] = {
        {"max_latency", t->max_us / US_PER_MS},
        {"min_latency", t->min_us / US_PER_MS},
        {"packets_received", t->received},
        {"packets_sent", t->sent},
        {"num_alive_connections", count_connections(l)},
        {"outstanding_requests", served.outstanding},
        {"znode_count", tree.znodes},
        {"watch_count", served.watches},
        {"ephemerals_count", tree.ephemerals},
        {"approximate_data_size", tree.bytes},
        {"open_file_descriptor_count", process.descriptors},
        {"max_file_descriptor_count", process.descriptors_max},
        {"uptime", clock_boottime_ms() - l->started_ms},
        {"global_sessions", share_amount(share_find(sessions, &sessions->whole, ZNODE_PRINCIPAL))},
        {"local_sessions", 0},
    };
    word_print(call, "zk_version\t" VERSION "\nzk_server_state\t%s\nzk_avg_latency\t%.4f\n",
               mode(l), average_ms(t));
    for (size_t i = 0; i < sizeof figures / sizeof figures[0]; i++) {
        print_figure(call, figures[i].name, figures[i].value);
    }
    if (l->master.members.count > 1) {
        print_ensemble(call);
    }
}

static void answer_ruok(const struct word_call *call)
{
    word_print(call, "imok");
}

static void answer_isro(const struct word_call *call)
{
    word_print(call, "%s", is_serving(call->l) ? "rw" : "null");
}

/* "<NA>" is ZooKeeper's value for a property that isn't set. */
static void answer_envi(const struct word_call *call)
{
    word_print(call, "Environment:\nzookeeper.version=" VERSION "\nlockd.version=" LOCKD_VERSION
                     "\njava.version=<NA>\n");
}

static void answer_conf(const struct word_call *call)
{
    const struct config *config = call->l->config;
    const bool has_tls = config->listeners[config->listeners_count - 1].tls.on;
    const char *port = strrchr(config->zookeeper.listen, ':') + 1;
    word_print(call, "clientPort=%s\nsecureClientPort=%s\n", has_tls ? "-1" : port,
               has_tls ? port : "-1");
    word_print(call, "minSessionTimeout=%d\nmaxSessionTimeout=%d\nserverId=%u\n",
               ZOOKEEPER_TIMEOUT_MS_MIN, ZOOKEEPER_TIMEOUT_MS_MAX, (unsigned)config->replica);
}

static void answer_wchs(const struct word_call *call)
{
    const struct zookeeper_counts served = zookeeper_counts(call->l->service);
    word_print(
        call, "%" PRIu64 " connections watching %" PRIu64 " paths\nTotal watches:%" PRIu64 "\n",
        word_count_watchers(call), served.watched_paths, served.watches);
}

/* The store holds both the log and the state. */
static void answer_dirs(const struct word_call *call)
{
    const uint64_t bytes = store_files(call->l->config->data_dir).bytes;
    word_print(call, "datadir_size: %" PRIu64 "\nlogdir_size: %" PRIu64 "\n", bytes, bytes);
}

/* ---------------------------------------------------------------- listings */

static void answer_cons(const struct word_call *call)
{
    word_list_clients(call, /* with_sessions= */ true);
}

static void answer_wchc(const struct word_call *call)
{
    word_list_watches(call, /* by_path= */ false);
}

static void answer_wchp(const struct word_call *call)
{
    word_list_watches(call, /* by_path= */ true);
}

/* ----------------------------------------------------------------- changes */

static void answer_srst(const struct word_call *call)
{
    call->l->meter.zookeeper.period = (struct meter_zk_period){.received = 0};
    word_print(call, "Server stats reset.\n");
}

static void answer_crst(const struct word_call *call)
{
    zookeeper_reset_clients(call->l->service);
    word_print(call, "Connection stats reset.\n");
}

static void answer_gtmk(const struct word_call *call)
{
    word_print(call, "%" PRId64, (int64_t)call->l->zookeeper_trace_mask);
}

static void answer_stmk(const struct word_call *call)
{
    struct reader r = reader_over(call->packet->bytes);
    (void)read_raw(&r, WORD_SIZE);
    call->l->zookeeper_trace_mask = read_u64(&r);
    answer_gtmk(call);
}

/* The other bits of ZooKeeper's mask select messages between its servers. */
void zookeeper_trace(const struct loop *l, const struct zookeeper_answer *answer)
{
    enum { REQUESTS = 2, PINGS = 8, SESSIONS = 32 };
    const int32_t type = answer->type;
    const bool of_session = type == ZK_CONNECT || type == ZK_CLOSE_SESSION;
    const uint64_t bit = of_session ? SESSIONS : type == ZK_PING ? PINGS : REQUESTS;
    if (l->config->zookeeper.all_words && (l->zookeeper_trace_mask & bit) != 0) {
        trace_event(TRACE_DEBUG, "zookeeper.request", trace_number("client", answer->client),
                    trace_text("type", zk_type_name(type)),
                    trace_text("result", zk_error_name(answer->error)));
    }
}

/* ------------------------------------------------------------------- table */

enum {
    NEEDS_MASTER = 1, /* Without a master, the answer only reports that. */
    OPTIONAL = 2,     /* It needs "all_words". */
};

static const struct word {
    const char *letters;
    void (*answer)(const struct word_call *call);
    unsigned traits;
    enum word_cost cost;
} words[] = {
    {"ruok", answer_ruok, 0, WORD_CHEAP},
    {"isro", answer_isro, 0, WORD_CHEAP},
    {"envi", answer_envi, 0, WORD_CHEAP},
    {"conf", answer_conf, 0, WORD_CHEAP},
    {"srvr", answer_srvr, NEEDS_MASTER, WORD_CHEAP},
    {"stat", answer_stat, NEEDS_MASTER, WORD_LISTS},
    {"mntr", answer_mntr, NEEDS_MASTER, WORD_COUNTS},
    {"cons", answer_cons, NEEDS_MASTER, WORD_LISTS},
    {"wchs", answer_wchs, NEEDS_MASTER, WORD_COUNTS},
    {"wchc", answer_wchc, NEEDS_MASTER | OPTIONAL, WORD_LONG},
    {"wchp", answer_wchp, NEEDS_MASTER | OPTIONAL, WORD_LONG},
    {"dump", word_list_sessions, NEEDS_MASTER | OPTIONAL, WORD_LONG},
    {"dirs", answer_dirs, OPTIONAL, WORD_CHEAP},
    {"srst", answer_srst, OPTIONAL, WORD_CHEAP},
    {"crst", answer_crst, OPTIONAL, WORD_COUNTS},
    {"gtmk", answer_gtmk, OPTIONAL, WORD_CHEAP},
    {"stmk", answer_stmk, OPTIONAL, WORD_CHEAP},
};

static const struct word *find_word(const char *letters)
{
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        if (memcmp(words[i].letters, letters, WORD_SIZE) == 0) {
            return &words[i];
        }
    }
    return NULL;
}

enum word_cost zookeeper_word_cost(const struct conn_packet *word)
{
    const struct word *found = find_word((const char *)word->bytes.data);
    return found == NULL ? WORD_CHEAP : found->cost;
}

void zookeeper_answer_word(const struct word_call *call)
{
    const struct loop *l = call->l;
    const char *letters = (const char *)call->packet->bytes.data;
    const struct word *found = find_word(letters);
    if (found == NULL) {
        word_print(call, "%.4s is not a word that lockd answers; lockd.conf(5) lists them.\n",
                   letters);
        zookeeper_log_refusal(call->l, call->packet->peer->address, "its word is unknown");
    } else if ((found->traits & OPTIONAL) != 0 && !l->config->zookeeper.all_words) {
        /* Exporters look for the first sentence. */
        word_print(call,
                   "%.4s is not executed because it is not in the whitelist. To enable it, set "
                   "\"all_words\": true in \"zookeeper\" of lockd.conf.\n",
                   letters);
        zookeeper_log_refusal(call->l, call->packet->peer->address, "its word needs all_words");
    } else if ((found->traits & NEEDS_MASTER) != 0 && !is_serving(l) &&
               !call->answer->is_unfinished) {
        word_print(call, "This ZooKeeper instance is not currently serving requests\n");
    } else {
        found->answer(call);
    }
}
