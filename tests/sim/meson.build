# locksim: whole cells on virtual time.  tools/dev/faults/mutants.py builds it with deliberate bugs.
gateway_sources = files(
  '../../lockd/gateway/gateway.c', '../../lockd/gateway/lock.c',
  '../../lockd/gateway/member.c',
  '../../lockd/gateway/status.c', '../../lockd/gateway/txn.c',
  '../../lockd/gateway/watch.c', '../../lockd/gateway/group.c',
  '../../lockd/gateway/limit.c', '../../lockd/gateway/siphash.c',
)
piles_sources = files(
  'piles/clients.c', 'piles/kinds.c', 'piles/kinds_zookeeper.c', 'piles/meter.c',
  'piles/packets.c', 'piles/play.c',
)
simulator_sources = piles_sources + files(
  'main.c',
  'world/cases.c', 'world/plan.c', 'world/pool.c', 'world/run.c', 'world/sometimes.c',
  'world/world.c',
  'cell/build_level.c', 'cell/forwarding.c', 'cell/net.c', 'cell/replica.c', 'cell/replica_boot.c',
  'disk/disk.c', 'disk/disk_damage.c', 'disk/disk_memory.c', 'disk/disk_part.c',
  'disk/disk_store.c', 'disk/disk_store_boot.c',
  'clients/ending.c', 'clients/operator.c', 'clients/quotas.c', 'clients/requests.c',
  'clients/workload.c',
  'agents/acls.c', 'agents/agents.c', 'agents/calls.c', 'agents/claims.c', 'agents/driver.c',
  'agents/handles.c', 'agents/inquiries.c', 'agents/misuse.c', 'agents/orders.c', 'agents/reads.c',
  'agents/resource.c', 'agents/seats.c', 'agents/tool.c', 'agents/watches.c', 'agents/writes.c',
  'links/links.c', 'links/links_forward.c', 'links/links_pipe.c', 'links/links_watch.c',
  'links/wrong_server.c',
  'faults/fail_alloc.c', 'faults/nemesis.c', 'faults/nemesis_disk.c', 'faults/nemesis_loss.c',
  'faults/nemesis_net.c', 'faults/nemesis_session.c', 'faults/points.c',
  'checks/audit.c', 'checks/audit_acceptor.c', 'checks/audit_events.c', 'checks/audit_files.c',
  'checks/audit_orders.c', 'checks/audit_session.c', 'checks/blind_check.c', 'checks/call_table.c',
  'checks/damage.c', 'checks/backup.c', 'checks/epilogue.c', 'checks/stream.c',
  'checks/monitor.c', 'checks/monitor_console.c',
  'experiments/digraphs.c', 'experiments/fail_overs.c', 'experiments/latencies.c',
  'experiments/latency_cell.c', 'experiments/one_loss.c', 'experiments/probes.c',
  'experiments/script.c', 'experiments/sweep.c', 'experiments/sweep_scenarios.c',
  'group/answers.c', 'group/bank.c', 'group/cells.c', 'group/copies.c', 'group/faults.c',
  'group/cuts.c', 'group/disasters.c', 'group/disasters_checks.c',
  'group/files.c', 'group/given_up.c', 'group/holds.c', 'group/ledger.c', 'group/ledger_locks.c',
  'group/ledger_migrations.c', 'group/ledger_twophase.c', 'group/ledger_txns.c', 'group/movers.c',
  'group/ops.c', 'group/relays.c', 'group/restore.c', 'group/rounds.c', 'group/run.c',
  'group/scaling.c', 'group/tcp.c', 'group/txns.c', 'group/users.c', 'group/watchers.c',
  'group/stewards.c',
  'group/large.c', 'group/magnify.c', 'group/stalls.c',
  'piles/flood_kinds.c', 'piles/floods.c', 'piles/run.c',
  'zookeeper/clients.c', 'zookeeper/connections.c', 'zookeeper/flood.c', 'zookeeper/import.c',
  'zookeeper/judge.c', 'zookeeper/multi.c', 'zookeeper/recipe.c', 'zookeeper/rights.c',
  'zookeeper/run.c',
)
wraps = ['-Wl,--wrap=malloc', '-Wl,--wrap=calloc', '-Wl,--wrap=realloc',
         '-Wl,--wrap=directory_is_large', '-Wl,--wrap=lease_group_measure',
         '-Wl,--wrap=lease_group_pending']
locksim_exe = executable('locksim', simulator_sources, gateway_sources,
  include_directories: root, dependencies: [jansson, sqlite, argp],
  link_args: wraps,
  link_with: [check_lib, mover_lib, client_engine_lib, fence_lib, wire_lib, service_lib, store_lib,
              steward_lib, drive_lib, lease_lib, paxos_lib],
  install: true)
# Meson would let malloc() fill all memory, and the simulator takes three times as long.
test('sim', locksim_exe, args: ['--tap'], suite: 'sim', protocol: 'tap', timeout: 1200,
     env: ['UBSAN_OPTIONS=halt_on_error=1:print_stacktrace=1', 'MALLOC_PERTURB_=0'])
if get_option('zookeeper')
  test('sim-zookeeper', locksim_exe, args: ['--zookeeper', '--tap'], suite: 'sim', protocol: 'tap',
       timeout: 1200,
       env: ['UBSAN_OPTIONS=halt_on_error=1:print_stacktrace=1', 'MALLOC_PERTURB_=0'])
endif

# The core again, with a call in each basic block (piles/meter.h).  Only `tools/test.sh --part sim`
# builds it.  The optimization is fixed, because the number of blocks depends on it.
counted_lib = static_library('counted', paxos_sources, lease_sources, service_sources,
  '../../paxos/describe.c', '../../lease/describe.c',
  include_directories: root, c_args: ['-fsanitize-coverage=trace-pc', '-U_FORTIFY_SOURCE'],
  dependencies: xxhash.partial_dependency(compile_args: true, includes: true),
  override_options: 'optimization=1', build_by_default: false)
counted = declare_dependency(sources: 'piles/meter_hooks.c', link_with: counted_lib,
  link_args: '-Wl,--wrap=memcpy,--wrap=memmove,--wrap=memset')
# As libraries, the store and the steward would bring the ordinary core along.
executable('locksim-counted',
  objects: [locksim_exe.extract_all_objects(recursive: false),
            store_lib.extract_all_objects(recursive: false),
            steward_lib.extract_all_objects(recursive: false)],
  include_directories: root, dependencies: [counted, jansson, sqlite, argp, threads],
  link_args: wraps,
  link_with: [check_lib, mover_lib, client_engine_lib, fence_lib, wire_lib, drive_lib],
  build_by_default: false)
executable('test_lockd_core_piles', '../unit/lockd/core/test_piles.c',
  objects: locksim_exe.extract_objects(piles_sources),
  include_directories: root, dependencies: [counted, cmocka], build_by_default: false)
