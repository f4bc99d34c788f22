/* SPDX-License-Identifier: Apache-2.0
 *
 * Lets cell/forwarding.c use the agents' connections, and routes the agents behind the front.
 */
#include <string.h>

#include "tests/sim/cell/front.h"
#include "tests/sim/links/links_internal.h"

static uint64_t dial(struct world *w, uint64_t client, uint32_t master)
{
    return link_open(w, (struct agent_link){.agent = link_at(w, client)->agent,
                                            .replica = master,
                                            .client = client},
                     /* is_bound= */ false);
}

static void send_up(struct world *w, uint64_t link, struct bytes line)
{
    link_send(w, link, line.chars, line.size);
}

static void send_down(struct world *w, uint64_t link, struct bytes line)
{
    if (!link_at(w, link)->silent) {
        w->links->buffer.size = 0;
        wire_append(&w->links->buffer, line.chars, line.size);
        link_send_down(w, link);
    }
}

static void resume(struct world *w, uint64_t link)
{
    world_at(w, w->now_us,
             (struct event){.run = links_on_up, .a = link, .b = link_at(w, link)->up.arrived});
}

static void close_at_replica(struct world *w, uint64_t link)
{
    link_reset(w, link);
    links_on_replica_closed(w, &(struct event){.run = links_on_replica_closed, .a = link});
}

const struct forwarding_transport links_transport = {.dial = dial,
                                                     .send_up = send_up,
                                                     .hang_up = link_close,
                                                     .send_down = send_down,
                                                     .resume = resume,
                                                     .close = close_at_replica};

uint64_t link_dial(struct world *w, uint32_t agent, const char *address)
{
    const struct plan_front *front = &w->plan.front;
    const bool at_front = strcmp(address, LINKS_FRONT) == 0;
    const uint32_t replica = at_front ? front_choose(w, front, &w->links->front_turn)
                                      : (uint32_t)(strchr(address, 'r')[1] - '1');
    return link_open(w,
                     (struct agent_link){.agent = agent,
                                         .replica = replica,
                                         .unreachable = !at_front && plan_is_behind(front, agent)},
                     /* is_bound= */ at_front && front->forwards);
}
