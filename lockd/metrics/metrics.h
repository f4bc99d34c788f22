/* SPDX-License-Identifier: Apache-2.0
 *
 * metrics.h -- prints all metrics of a replica, for /metrics.
 *
 * A new metric is one call in metrics.c, and a row in docs/reference/metrics.md.
 */
#ifndef LOCKD_METRICS_METRICS_H
#define LOCKD_METRICS_METRICS_H

#include "libclient/shared/tls/tls.h"
#include "lockd/config/config.h"
#include "lockd/core/service.h"
#include "lockd/metrics/meter.h"
#include "lockd/os/headroom.h"
#include "lockd/store/writer.h"

/* What the metrics are read from.  Everything is borrowed for one call. */
struct metrics_sources {
    const struct config *config;
    const struct service *service;
    const struct service_status *status;
    const struct meter *meter;
    const struct writer_report *report; /* The store's last report. */
    const struct headroom *headroom;
    paxos_slot first_chosen; /* The chosen mark when this replica started. */
    uint64_t started_wall_ms;
    uint64_t last_backup_wall_ms; /* 0: no backup was reported. */
    uint32_t connections_max;
    uint32_t links; /* To the master, for forwarded clients. */
    uint32_t warnings_count;
    const struct wire_group_link *group_links; /* To the other cells. */
    uint32_t group_links_count;
    bool in_contact; /* This replica is the master, or has heard from the master lately. */

    /* The certificates of each port for clients, of the port for peers, for connections to
     * other cells, and of the HTTP port.  NULL: those connections have no TLS. */
    struct tls_source *const *port_certificates; /* CONFIG_LISTENERS_MAX elements. */
    const struct tls_source *peer_certificates, *cell_certificates, *http_certificates;
};

void metrics_print(const struct metrics_sources *sources, bool openmetrics,
                   struct wire_buffer *out);

#endif
