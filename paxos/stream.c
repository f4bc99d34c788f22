/* SPDX-License-Identifier: Apache-2.0
 *
 * How the master brings a distant read replica up to date.
 *
 * A FETCH gets one message of entries per round trip.  That is enough for a voter, which is near,
 * or else sets the cell's pace.  But a read replica may be 300 ms away while the cell chooses
 * thousands of slots a second, and once behind it would never catch up.
 *
 * So the master treats a read replica's FETCH as the start of a *stream*: it continues to send the
 * following entries without being asked, and then repeats the Accepts of the open slots.  From
 * there the replica follows the Accepts again.  The replica fetches as any other does.  Its FETCHes
 * keep the stream going, and one that is repeated shows a loss and rewinds the stream.
 *
 * The stream only sends CHOSEN and ACCEPT messages that the replica could have received anyway, so
 * safety doesn't depend on it.
 */
#include "paxos/internal.h"

#include "paxos/base/pure.h"

enum {
    PAUSE_MS_MIN = 4, /* Between two messages, depending on the replica's disk. */
    PAUSE_MS_MAX = 20,
    BYTES_PER_MS = 16 * 1024, /* Large messages lengthen the pause. */
    PATIENCE_MS = 500,        /* The longest round trip at which a stream works well. */
};

static bool gets_streams(const struct paxos *p, uint32_t peer)
{
    return p->role == PAXOS_MASTER && (p->read_replicas & bit(peer)) != 0;
}

bool stream_covers(struct paxos *p, uint32_t peer, paxos_slot slot)
{
    struct stream *s = &p->peer[peer].stream;
    if (!gets_streams(p, peer)) {
        return false;
    }
    /* A distant replica repeats its FETCH before the first answer can have arrived. */
    const bool lost = slot == s->asked && p->now_ms >= s->begun_ms + PATIENCE_MS;
    const bool covered = s->asked <= slot && slot < s->next && !lost;
    if (!covered) {
        *s = (struct stream){.next = slot, .begun_ms = p->now_ms};
    }
    s->asked = slot;
    s->until_ms = p->now_ms + PATIENCE_MS;
    return covered;
}

void stream_sent(struct paxos *p, uint32_t peer, const struct paxos_entry *entries, uint32_t count)
{
    struct stream *s = &p->peer[peer].stream;
    if (!gets_streams(p, peer) || entries[0].slot != s->next) {
        return;
    }
    s->next += count;
    if (s->next > p->chosen) {
        s->send_at_ms = 0;
        master_resend_to(p, peer);
        return;
    }
    size_t bytes = 0;
    for (uint32_t i = 0; i < count; i++) {
        bytes += entries[i].value.data.size;
    }
    /* The replica's ring holds four messages until its disk has written them. */
    const uint64_t disk_ms = min_of(p->peer[peer].disk_ms / 2, PAUSE_MS_MAX);
    s->send_at_ms = p->now_ms + max_of(disk_ms, PAUSE_MS_MIN) + bytes / BYTES_PER_MS;
}

/* UINT64_MAX: nothing is to be sent. */
static uint64_t due_ms(const struct paxos *p, uint32_t peer)
{
    const struct stream *s = &p->peer[peer].stream;
    const bool runs = gets_streams(p, peer) && s->send_at_ms != 0 && s->send_at_ms < s->until_ms;
    return runs ? s->send_at_ms : UINT64_MAX;
}

uint64_t stream_wake(const struct paxos *p)
{
    uint64_t wake = UINT64_MAX;
    for (uint32_t left = p->read_replicas; left != 0; left &= left - 1) {
        wake = min_of(wake, due_ms(p, (uint32_t)__builtin_ctz(left)));
    }
    return wake;
}

void stream_tick(struct paxos *p)
{
    for (uint32_t left = p->read_replicas; left != 0; left &= left - 1) {
        const uint32_t peer = (uint32_t)__builtin_ctz(left);
        if (p->now_ms >= due_ms(p, peer)) {
            /* If nothing can be sent, the replica's FETCH of this slot begins a new stream. */
            p->peer[peer].stream.send_at_ms = 0;
            (void)send_chosen_from(p, peer, p->peer[peer].stream.next);
        }
    }
}
