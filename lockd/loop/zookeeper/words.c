/* SPDX-License-Identifier: Apache-2.0
 *
 * words.c -- the four-letter words, with which monitoring asks one replica about itself.
 */
#include "lockd/loop/zookeeper/internal.h"

#include "libclient/shared/wire/text.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

void zookeeper_answer_word(struct loop *l, const struct conn_packet *word, struct wire_buffer *out)
{
    char text[512];
    const struct znode_counts tree = znode_counts(service_state(l->service));
    if (bytes_equal(word->bytes, ZK_TEXT("ruok"))) {
        snprintf(text, sizeof text, "imok");
    } else if (bytes_equal(word->bytes, ZK_TEXT("envi"))) {
        snprintf(text, sizeof text, "Environment:\nzookeeper.version=3.9.4-lockd\n");
    } else if (!l->master.view.serving && l->master.view.master == 0) {
        snprintf(text, sizeof text, "This ZooKeeper instance is not currently serving requests\n");
    } else {
        snprintf(text, sizeof text,
                 "Zookeeper version: 3.9.4-lockd, built on 2026-01-01 00:00 UTC\n"
                 "Zxid: 0x%" PRIx64 "\nMode: %s\nNode count: %" PRIu64 "\n",
                 (uint64_t)tree.zxid,
                 l->single ? "standalone" : l->master.view.serving ? "leader" : "follower",
                 tree.znodes);
    }
    wire_append(out, text, strlen(text));
}
