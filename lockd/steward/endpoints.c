/* SPDX-License-Identifier: Apache-2.0
 *
 * endpoints.c -- see endpoints.h.
 */
#include "lockd/steward/endpoints.h"

/* Returns `e->count` if the address is unknown. */
static uint32_t index_of(const struct endpoints *e, struct bytes address)
{
    uint32_t i = 0;
    while (i < e->count && !group_is_word(address, e->known[i].address)) {
        i++;
    }
    return i;
}

static bool is_member(const struct paxos_members *members, paxos_id id)
{
    for (uint32_t i = 0; i < members->count; i++) {
        if (members->member[i].id == id) {
            return true;
        }
    }
    return false;
}

static void drop_oldest_former(struct endpoints *e)
{
    uint32_t i = 0;
    while (e->known[i].member != 0) {
        i++;
    }
    e->count--;
    memmove(&e->known[i], &e->known[i + 1], (e->count - i) * sizeof e->known[0]);
}

static void learn(struct endpoints *e, paxos_id member, const char *address)
{
    const size_t size = strlen(address);
    if (size == 0 || size >= PAXOS_ADDRESS_MAX) {
        return;
    }
    for (uint32_t i = 0; i < e->count; i++) {
        e->known[i].member = e->known[i].member == member ? 0 : e->known[i].member;
    }
    uint32_t at = index_of(e, bytes_of(address, size));
    if (at == ENDPOINTS_KNOWN_MAX) {
        drop_oldest_former(e);
        at = e->count;
    }
    e->count += at == e->count;
    e->known[at].member = member;
    memcpy(e->known[at].address, address, size + 1);
}

void endpoints_observe(struct endpoints *e, const struct paxos_members *members,
                       const struct steward_host *host)
{
    for (uint32_t i = 0; i < e->count; i++) {
        e->known[i].member = is_member(members, e->known[i].member) ? e->known[i].member : 0;
    }
    for (uint32_t i = 0; i < members->count; i++) {
        const paxos_id id = members->member[i].id;
        learn(e, id, host->address(host->context, id));
    }
}

static void append(struct writer *w, struct bytes address)
{
    write_raw(w, ",", w->size > 0);
    write_raw(w, address.data, address.size);
}

struct bytes endpoints_update(const struct endpoints *e, struct bytes listed,
                              uint8_t room[GROUP_ENDPOINTS_MAX])
{
    struct writer w = writer_over(room, GROUP_ENDPOINTS_MAX);
    bool is_listed[ENDPOINTS_KNOWN_MAX] = {false};
    bool lists_members = false, differs = false;
    for (struct bytes rest = listed; rest.size > 0;) {
        const struct bytes address = group_cut(&rest, ',');
        const uint32_t i = index_of(e, address);
        if (i < e->count) {
            lists_members = is_listed[i] = true;
        }
        if (i < e->count && e->known[i].member == 0) {
            differs = true;
        } else {
            append(&w, address);
        }
    }
    for (uint32_t i = 0; i < e->count; i++) {
        if (e->known[i].member != 0 && !is_listed[i]) {
            differs = true;
            append(&w, bytes_of(e->known[i].address, strlen(e->known[i].address)));
        }
    }
    return bytes_of(room, lists_members && differs && !w.failed ? w.size : 0);
}
