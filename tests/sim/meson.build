# locksim: whole cells on virtual time.  tools/dev/mutants.py builds it with deliberate bugs.
gateway_sources = files(
  '../../lockd/clients/gateway.c', '../../lockd/clients/gateway_lock.c',
  '../../lockd/clients/gateway_member.c', '../../lockd/clients/gateway_overview.c',
  '../../lockd/clients/gateway_status.c', '../../lockd/clients/gateway_txn.c',
  '../../lockd/clients/gateway_watch.c', '../../lockd/clients/gateway_group.c',
  '../../lockd/clients/gateway_limit.c', '../../lockd/clients/siphash.c',
)
group_sim_sources = files(
  'group/answers.c', 'group/bank.c', 'group/cells.c', 'group/copies.c', 'group/faults.c',
  'group/files.c', 'group/holds.c', 'group/ledger.c', 'group/ledger_locks.c',
  'group/ledger_moves.c', 'group/ledger_spans.c', 'group/ledger_txns.c', 'group/movers.c',
  'group/ops.c', 'group/relays.c', 'group/restore.c', 'group/rounds.c', 'group/run.c',
  'group/scaling.c', 'group/tcp.c', 'group/txns.c', 'group/users.c', 'group/watchers.c',
)
locksim_exe = executable('locksim',
  'acls.c', 'agents.c', 'audit.c', 'audit_acceptor.c', 'audit_events.c', 'audit_files.c',
  'audit_session.c', 'blind_check.c', 'build_level.c', 'call_table.c', 'calls.c', 'cases.c',
  'claims.c', 'damage.c', 'digraphs.c', 'disk.c', 'disk_damage.c', 'disk_memory.c',
  'disk_part.c', 'disk_store.c', 'disk_store_boot.c', 'epilogue.c', 'fail_alloc.c', 'handles.c',
  'fail_overs.c', 'latencies.c', 'latency_cell.c', 'links.c', 'links_pipe.c', 'links_watch.c', 'main.c',
  'misuse.c', 'nemesis.c', 'nemesis_disk.c', 'nemesis_loss.c', 'nemesis_net.c',
  'nemesis_session.c', 'net.c', 'one_loss.c', 'operator.c', 'plan.c', 'points.c', 'pool.c',
  'probes.c', 'quotas.c', 'reads.c', 'replica.c', 'replica_boot.c', 'requests.c', 'resource.c',
  'run.c', 'script.c', 'seats.c', 'sometimes.c', 'stream.c', 'sweep.c', 'sweep_scenarios.c',
  'watches.c', 'workload.c', 'world.c', 'writes.c', 'wrong_server.c',
  gateway_sources, group_sim_sources,
  include_directories: root, dependencies: [jansson, sqlite],
  link_args: ['-Wl,--wrap=malloc', '-Wl,--wrap=calloc', '-Wl,--wrap=realloc'],
  link_with: [check_lib, mover_lib, client_engine_lib, fence_lib, wire_lib, service_lib, store_lib,
              drive_lib, lease_lib, paxos_lib],
  install: true)
# Meson would let malloc() fill all memory, and the simulator takes three times as long.
test('sim', locksim_exe, args: ['--tap'], suite: 'sim', protocol: 'tap', timeout: 1200,
     env: ['UBSAN_OPTIONS=halt_on_error=1:print_stacktrace=1', 'MALLOC_PERTURB_=0'])
