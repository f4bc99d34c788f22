# One replica as a pure machine.
service_sources = files(
  'core/apply.c', 'core/dispatch.c', 'core/extensions.c', 'core/service.c', 'core/shutdown.c',
  'core/start.c',
  'core/access/access.c', 'core/access/budgets.c', 'core/access/credentials.c',
  'core/access/first_admin.c', 'core/access/limits.c', 'core/access/operators.c',
  'core/access/shortage.c',
  'core/base/exceeded.c', 'core/base/memory.c', 'core/base/names.c', 'core/base/queue.c',
  'core/base/read_queue.c', 'core/base/replies.c', 'core/base/resumption.c',
  'core/cache/grants.c', 'core/cache/held.c', 'core/cache/index.c', 'core/cache/lease.c',
  'core/cache/marks.c', 'core/cache/sweep.c',
  'core/commands/backlog.c', 'core/commands/cell_clock.c', 'core/commands/commands.c',
  'core/commands/due.c', 'core/commands/stretch.c',
  'core/group/gate.c', 'core/group/group.c', 'core/group/map_check.c', 'core/group/orders.c',
  'core/group/status.c', 'core/group/timeouts.c',
  'core/replica/forward.c', 'core/replica/members.c', 'core/replica/orphan.c',
  'core/replica/pace.c', 'core/replica/snapshots.c', 'core/replica/tables.c',
  'core/replica/wrapped.c',
  'core/reports/overview.c', 'core/reports/status.c', 'core/reports/usage.c',
  'core/requests/encode.c', 'core/requests/explain.c', 'core/requests/lanes.c',
  'core/requests/leader.c', 'core/requests/read_levels.c', 'core/requests/reads.c',
  'core/requests/writes.c',
  'core/sessions/locks.c', 'core/sessions/ownership.c', 'core/sessions/session_list.c',
  'core/sessions/sessions.c', 'core/sessions/waiting.c',
  'core/twophase/cells.c', 'core/twophase/conflicts.c', 'core/twophase/coordinator.c',
  'core/twophase/decisions.c', 'core/twophase/divide.c', 'core/twophase/hold.c',
  'core/twophase/parked.c', 'core/twophase/participant.c', 'core/twophase/precedence.c',
  'core/twophase/twophase.c',
  'core/watch/budget.c', 'core/watch/cursor.c', 'core/watch/delayed.c', 'core/watch/index.c',
  'core/watch/moved.c', 'core/watch/notify.c', 'core/watch/queue.c', 'core/watch/walk.c',
  'core/watch/watcher.c', 'core/watch/watches.c',
  'core/znode/budget.c', 'core/znode/changes.c', 'core/znode/connection.c', 'core/znode/events.c',
  'core/znode/limits.c', 'core/znode/listing.c', 'core/znode/orders.c', 'core/znode/reads.c',
  'core/znode/serve.c', 'core/znode/session.c', 'core/znode/turn.c', 'core/znode/watches.c',
)
service_lib = static_library('service', service_sources,
  include_directories: root, link_with: [lease_lib, paxos_lib])

# The mover is pure, so lockctl, the simulator and unit tests link it too.
mover_lib = static_library('mover',
  'mover/change.c', 'mover/decide.c', 'mover/goal.c', 'mover/migrate.c', 'mover/mover.c',
  'mover/acls.c', 'mover/cut.c',
  'mover/names.c', 'mover/prepare.c', 'mover/settle.c', 'mover/survey.c', 'mover/target.c',
  'mover/duplicates.c', 'mover/finish.c', 'mover/lost.c', 'mover/window.c',
  include_directories: root)

# A master's routine work for its group.  It is pure too.
steward_lib = static_library('steward',
  'steward/acl_diff.c', 'steward/acl_sync.c', 'steward/acls.c', 'steward/endpoints.c',
  'steward/finish.c', 'steward/questions.c', 'steward/stalls.c', 'steward/steward.c',
  include_directories: root, link_with: [mover_lib, service_lib])

# What is on disk, and the thread that writes it.
store_sources = files(
  'store/backup.c', 'store/backup_open.c', 'store/common.c', 'store/copy.c', 'store/disk.c',
  'store/file_id.c', 'store/init.c', 'store/lock.c', 'store/old_builds.c', 'store/pages.c',
  'store/receive.c', 'store/repair.c', 'store/rows.c', 'store/scrub.c', 'store/snapshot.c',
  'store/sqlite.c', 'store/state.c', 'store/statx.c', 'store/survey.c', 'store/vfs.c',
  'store/wal.c', 'store/wal_checkpoint.c', 'store/watch.c', 'store/witness.c', 'store/writer.c',
  'store/writer_copy.c',
)
store_lib = static_library('store', store_sources,
  include_directories: root, dependencies: [sqlite, threads], link_with: [lease_lib, paxos_lib])

# The web console's overview, as a function of what the replica reports.
page_lib = static_library('page',
  'http/page/charts.c', 'http/page/frame.c',
  'http/page/html.c', 'http/page/locks.c', 'http/page/page.c', 'http/page/quotas.c',
  'http/page/replicas.c', 'http/page/reservations.c', 'http/page/style.c',
  include_directories: root, link_with: [health_lib, wire_lib])

# Its other pages, as functions of the replicated state.
views_lib = static_library('views',
  'http/views/content.c', 'http/views/deadlocks.c', 'http/views/denied.c', 'http/views/diff.c',
  'http/views/files.c',
  'http/views/group.c', 'http/views/history.c', 'http/views/lock.c', 'http/views/locks.c',
  'http/views/parts.c', 'http/views/sessions.c', 'http/views/timeline.c', 'http/views/view.c',
  'http/views/znodes.c',
  include_directories: root, dependencies: jansson,
  link_with: [deadlock_lib, page_lib, service_lib])

# The shell around them: whatever touches a socket, a clock or the configuration.
shell_lib = static_library('shell',
  'audit/audit.c', 'audit/file.c', 'audit/line.c', 'audit/twophase.c', 'audit/writer.c',
  'audit/zookeeper.c',
  'boot/boot.c', 'boot/commands.c', 'boot/founding.c', 'boot/guards.c', 'boot/owner.c',
  'boot/paths.c', 'boot/recover.c', 'boot/revived.c', 'boot/rival.c', 'boot/salvage.c',
  'cells/route.c', 'cells/routes.c',
  'clients/balance.c', 'clients/clients.c', 'clients/crowd.c', 'clients/identities.c',
  'clients/message_copy.c', 'clients/origin.c', 'clients/output.c', 'clients/tags.c',
  'clients/thread.c',
  'clients/conn/admit.c', 'clients/conn/conn.c', 'clients/conn/forward.c', 'clients/conn/heard.c',
  'clients/conn/input.c', 'clients/conn/link.c', 'clients/conn/output.c', 'clients/conn/packets.c',
  'clients/conn/print.c', 'clients/conn/read.c', 'clients/conn/recheck.c', 'clients/conn/tls.c',
  'clients/conn/window.c', 'clients/conn/word.c',
  'clients/conn/buffers.c', 'clients/conn/room.c', 'clients/places.c', 'loop/budgets.c',
  'config/address.c', 'config/audit.c', 'config/config.c', 'config/error.c', 'config/fields.c',
  'config/http.c', 'config/identities.c', 'config/limits.c', 'config/listeners.c',
  'config/members.c', 'config/other_cells.c', 'config/tls.c', 'config/zookeeper.c',
  'gateway/gateway.c', 'gateway/group.c', 'gateway/limit.c', 'gateway/lock.c', 'gateway/member.c',
  'gateway/siphash.c', 'gateway/status.c', 'gateway/txn.c', 'gateway/watch.c',
  'http/exchange.c', 'http/host.c', 'http/server.c', 'http/stand_in.c', 'http/tunnel.c',
  'loop/console/briefing.c', 'loop/console/cells.c', 'loop/console/console.c',
  'loop/console/pages.c', 'loop/console/visitor.c',
  'loop/link_status.c', 'loop/orphan.c', 'loop/rival.c',
  'loop/cells.c', 'loop/http.c', 'loop/identity.c', 'loop/limits.c', 'loop/log.c', 'loop/loop.c',
  'loop/memory.c', 'loop/notify.c', 'loop/output.c', 'loop/poll.c', 'loop/report.c',
  'loop/forward.c', 'loop/steward.c', 'loop/tls.c', 'loop/warnings.c',
  'loop/zookeeper/identities.c', 'loop/zookeeper/port.c', 'loop/zookeeper/words.c',
  'loop/zookeeper/listings.c',
  'metrics/meter.c', 'metrics/metrics.c', 'metrics/text.c', 'metrics/trend.c',
  'os/ancestors.c', 'os/certificates.c', 'os/channel.c', 'os/clock.c', 'os/handshake_thread.c',
  'os/headroom.c',
  'os/large_pages.c', 'os/last_backup.c', 'os/listener.c', 'os/memory.c', 'os/notify.c',
  'os/polling.c', 'os/process.c', 'os/recent.c', 'os/resolve.c', 'os/signals.c', 'os/sockets.c',
  'os/tls_only.c', 'os/trace.c', 'os/wakeup.c',
  'peers/hello.c', 'peers/inbound.c', 'peers/inquiry.c', 'peers/peer.c', 'peers/peer_link.c',
  uring.found() ? 'os/uring.c' : 'os/uring_none.c',
  include_directories: root, dependencies: [argp, ev, jansson, microhttpd, openssl, threads, uring],
  link_with: [views_lib, service_lib, store_lib, lease_lib, paxos_lib, wire_lib, clock_lib,
              resolve_lib, steward_lib, tls_lib, client_driver_lib, client_engine_lib])
lockd_exe = executable('lockd', 'main.c', include_directories: root, link_with: shell_lib,
  install: true)
