/* SPDX-License-Identifier: Apache-2.0
 *
 * port.c -- passes the packets of ZooKeeper's clients to the service, and its output to them.
 */
#include "lockd/loop/zookeeper/internal.h"

#include "lockd/os/clock.h"
#include "lockd/os/trace.h"

#include <stdio.h>
#include <string.h>
#include <sys/random.h>

void zookeeper_log_refusal(struct loop *l, const char *from, const char *reason)
{
    const bool logged = recent_was_logged_from(&l->zookeeper_refusals, l->polled_ms, from, reason);
    trace_event(logged ? TRACE_DEBUG : TRACE_WARN, "client.refused", trace_text("from", from),
                trace_text("principal", CONFIG_ZOOKEEPER_PRINCIPAL), trace_text("reason", reason));
}

/* ------------------------------------------------------------------- words */

/* Sends the answer, or its next piece if it is unfinished. */
static void answer_word(uint64_t client, struct word_call call)
{
    struct wire_buffer out = {.data = NULL};
    struct loop_answer *answer = call.answer;
    call.out = &out;
    zookeeper_answer_word(&call);
    answer->is_unfinished = answer->is_unfinished && !out.failed;
    answer->sent += out.size;
    const struct conn_output output = {
        .bytes = out.failed ? ZK_TEXT("There is no memory for the answer.\n")
                            : bytes_of(out.data, out.size),
        .closed = answer->is_unfinished ? NULL : "its word is answered"};
    clients_send_packets(call.l->clients, client, &output);
    wire_buffer_free(&out);
}

/* A word may take milliseconds, and any number of them can arrive together. */
static void take_word(struct loop *l, uint64_t client, const struct conn_packet *packet)
{
    const enum word_cost cost = zookeeper_word_cost(packet);
    if (cost == WORD_CHEAP) {
        struct loop_answer answer = {.sent = 0};
        answer_word(client, (struct word_call){.l = l, .packet = packet, .answer = &answer});
        return;
    }
    struct loop_words *words = &l->words[cost];
    if (words->count == LOOP_WORDS_MAX) {
        const struct conn_output output = {
            .bytes = ZK_TEXT("Too many four-letter words are waiting; try again later.\n"),
            .closed = "too many words are waiting"};
        zookeeper_log_refusal(l, packet->peer->address, output.closed);
        clients_send_packets(l->clients, client, &output);
        return;
    }
    struct loop_word *word = &words->ring[(words->first + words->count++) % LOOP_WORDS_MAX];
    *word = (struct loop_word){.client = client,
                               .masterships_lost = zookeeper_counts(l->service).masterships_lost};
    memcpy(word->letters, packet->bytes.data, sizeof word->letters);
    memcpy(word->address, packet->peer->address, sizeof word->address);
    l->words_waiting++;
}

static void serve_first_word(struct loop *l, struct loop_words *words)
{
    const struct loop_word *word = &words->ring[words->first];
    struct conn_peer peer = {.address = ""};
    memcpy(peer.address, word->address, sizeof peer.address);
    const struct conn_packet packet = {
        .kind = CONN_WORD, .bytes = bytes_of(word->letters, sizeof word->letters), .peer = &peer};
    if (!word->is_gone) {
        answer_word(word->client, (struct word_call){.l = l,
                                                     .packet = &packet,
                                                     .masterships_lost = word->masterships_lost,
                                                     .answer = &words->answer});
    }
    if (word->is_gone || !words->answer.is_unfinished) {
        words->answer = (struct loop_answer){.sent = 0};
        words->first = (words->first + 1) % LOOP_WORDS_MAX;
        words->count--;
        l->words_waiting--;
    }
}

/* The queues are served in round-robin order. */
static void answer_waiting_words(struct loop *l)
{
    const uint64_t until_ms = l->words_waiting == 0 ? 0 : clock_boottime_ms() + LOOP_TURN_MS;
    while (l->words_waiting > 0 && clock_boottime_ms() < until_ms) {
        struct loop_words *words = &l->words[l->next_words];
        l->next_words = (l->next_words + 1) % LOOP_WORD_QUEUES;
        if (words->count > 0) {
            serve_first_word(l, words);
        }
    }
}

/* Other words are answered too quickly to be worth the search. */
void loop_forget_words(struct loop *l, uint64_t client)
{
    struct loop_words *words = &l->words[WORD_LONG];
    for (uint32_t i = 0; i < words->count; i++) {
        struct loop_word *word = &words->ring[(words->first + i) % LOOP_WORDS_MAX];
        word->is_gone = word->is_gone || word->client == client;
    }
}

/* ----------------------------------------------------------------- packets */

/* Ids are positive, because some clients print them as signed numbers. */
static bool make_offer(struct zookeeper_offer *offer)
{
    uint8_t random_bytes[sizeof offer->session + sizeof offer->password];
    if (getrandom(random_bytes, sizeof random_bytes, /* flags= */ 0) != sizeof random_bytes) {
        return false;
    }
    memcpy(&offer->session, random_bytes, sizeof offer->session);
    memcpy(offer->password, random_bytes + sizeof offer->session, sizeof offer->password);
    offer->session = offer->session >> 1 | 1;
    return true;
}

static void take_hello(struct loop *l, uint64_t now_ms, struct zookeeper_request request,
                       const struct conn_peer *peer)
{
    uint8_t proven[ZNODE_IDENTITIES_BYTES];
    char label[LEASE_LABEL_MAX];
    snprintf(label, sizeof label, "zookeeper client %.100s", peer->address);
    struct zookeeper_offer offer = {.label = bytes_of(label, strlen(label)),
                                    .address = bytes_of(peer->address, strlen(peer->address))};
    if (!make_offer(&offer)) {
        clients_send_packets(l->clients, request.client,
                             &(struct conn_output){.closed = "there are no random numbers"});
        return;
    }
    const bool knows_aliases = l->master.members.level >= PAXOS_LEVEL_STEPS;
    request.proven = zookeeper_prove_peer(peer, knows_aliases, proven);
    zookeeper_connect(l->service, now_ms, &request, &offer);
}

static void take_request(struct loop *l, uint64_t now_ms, struct zookeeper_request request)
{
    uint8_t proven[ZNODE_IDENTITIES_BYTES];
    struct zk_request decoded;
    if (zk_request_decode(request.packet, &decoded) == ZK_OK && decoded.type == ZK_AUTH) {
        request.proven = zookeeper_prove_auth(l->config, &decoded, proven);
    }
    zookeeper_request(l->service, now_ms, &request);
}

void loop_on_packet(void *context, uint64_t now_ms, uint64_t client,
                    const struct conn_packet *packet)
{
    struct loop *l = context;
    const struct zookeeper_request request = {
        .client = client, .tag = meter_stamp(packet->number, l->now_us), .packet = packet->bytes};
    if (packet->kind != CONN_WORD) {
        meter_zk_request(&l->meter);
        audit_zk_request(l->audit, client, request.tag, packet->bytes, packet->kind == CONN_HELLO);
    }
    switch (packet->kind) {
    case CONN_WORD:
        take_word(l, client, packet);
        return;
    case CONN_HELLO:
        take_hello(l, now_ms, request, packet->peer);
        return;
    case CONN_REQUEST:
        take_request(l, now_ms, request);
        return;
    }
}

/* ------------------------------------------------------------------ output */

void loop_send_packets(struct loop *l, const struct zookeeper_output *out)
{
    loop_log_limit(CONFIG_ZOOKEEPER_PRINCIPAL, &out->limit, "delayed_before");
    meter_zk_events(&l->meter, out->events);
    for (uint32_t i = 0; i < out->answers_count; i++) {
        const struct zookeeper_answer *answer = &out->answers[i];
        audit_zk_reply(l->audit, answer->client, answer->tag,
                       &(struct audit_zk_reply){.session = answer->session,
                                                .type = answer->type,
                                                .error = answer->error,
                                                .zxid = answer->zxid,
                                                .packet = answer->reply});
        meter_zk_reply(&l->meter, answer->type, answer->error,
                       meter_since_us(answer->tag, l->now_us));
        zookeeper_trace(l, answer);
    }
    for (uint32_t i = 0; i < out->sends_count; i++) {
        const struct zookeeper_send *send = &out->sends[i];
        const struct conn_output output = {.bytes = send->packets,
                                           .answered = send->answered,
                                           .answered_bytes = send->answered_bytes,
                                           .continues = send->continues,
                                           .closed = send->closed};
        if (send->refused != NULL) {
            zookeeper_log_refusal(l, send->refused, send->closed);
        }
        clients_send_packets(l->clients, send->client, &output);
    }
    answer_waiting_words(l);
}
