# Samples of the web page, and a program that writes them for browsers.
page_samples_lib = static_library('page_samples',
  'lockd/http/samples.c', 'lockd/http/well_formed.c',
  include_directories: root, link_with: page_lib)
draw_samples_exe = executable('draw_samples', 'lockd/http/draw_samples.c',
  include_directories: root, link_with: page_samples_lib)

# One program for each source.  tests/unit/X tests the folder X of the tree.  They aren't
# optimised: with sanitizers, that would take four times as long to compile.
engine_libs = [client_engine_lib, wire_lib]
# Left to `tools/test.sh --part sanitized`, which runs all of them.
slow_unit_tests = [
  'lockd/core/access', 'lockd/core/backlog',
  'lockd/core/cache_bounds', 'lockd/core/cache_model', 'lockd/core/level',
  'lockd/core/watch_fanout', 'lockd/core/watch_model', 'tools/application_long', 'tools/check_txn',
]
foreach unit : [
  ['paxos', paxos_lib,
   ['ballot', 'codec', 'containers', 'heap_walk', 'memory', 'nearest', 'retired', 'shares']],
  ['lease', lease_lib,
   ['acl', 'acl_index', 'acl_names', 'browse', 'command',
    'group_change', 'group_map',
    'group_migration', 'group_order', 'history', 'keeper', 'leftover', 'lock',
    'longest', 'machine', 'new_cell', 'open', 'path', 'places', 'quota', 'rows',
    'ephemeral', 'parents', 'salvage', 'salvage_znodes', 'znode_import', 'znode_quota',
    'session', 'twophase', 'twophase_bounds', 'twophase_model', 'twophase_orders',
    'timer', 'tree', 'txn', 'txn_bounds', 'znode', 'znode_random', 'znode_rows']],
  ['lockd/audit', shell_lib, ['audit', 'file', 'line', 'writer']],
  ['lockd/config', shell_lib, ['config', 'other_cells']],
  ['lockd/os', shell_lib,
   ['ancestors', 'channel', 'headroom', 'large_pages', 'polling', 'shell', 'sockets']],
  ['lockd/cells', shell_lib, ['routes']],
  ['lockd/clients', shell_lib,
   ['clients', 'conn', 'conn_buffers', 'conn_forward', 'conn_window', 'crowd', 'message_copy']],
  ['lockd/gateway', shell_lib, ['gateway', 'group', 'member', 'reads', 'txn', 'watch']],
  ['lockd/core', [service_lib, lease_lib, paxos_lib],
   ['access', 'backlog', 'cache', 'cache_bounds', 'cache_commands', 'cache_lease', 'cache_model',
    'cleanup', 'credentials', 'delay', 'ending', 'exceeded', 'first_admin', 'group', 'group_cache',
    'ephemeral', 'forward', 'group_watch', 'leader', 'map_check', 'watch_cursor',
    'budgets', 'gate', 'group_times', 'orphan', 'pace', 'read_lanes', 'tables',
    'level', 'limits', 'lock', 'open', 'operators', 'overview', 'ownership',
    'queue', 'quota', 'service', 'session', 'session_list', 'twophase', 'twophase_others',
    'twophase_conflicts', 'crowds', 'shortage', 'storm', 'timers', 'txn', 'watch', 'watch_bounds',
    'watch_fanout', 'watch_model', 'wrapped']],
  ['lockd/core', [service_lib, lease_lib, paxos_lib],
   get_option('zookeeper') ? ['znode_events', 'znode_listing', 'znode_reads', 'znode_writes']
                           : []],
  ['lockd/steward', [steward_lib, lease_lib, paxos_lib], ['acl_sync']],
  ['lockd/http', shell_lib, ['host']],
  ['lockd/http', page_samples_lib, ['page']],
  ['lockd/http', [views_lib, page_samples_lib], ['timeline', 'views']],
  ['lockd/metrics', shell_lib, ['meter', 'text', 'trend']],
  ['libclient/shared/clock', clock_lib, ['pauses', 'steady']],
  ['libclient/shared/wire', wire_lib,
   ['json', 'locks', 'plain', 'reads', 'reply', 'rows', 'tables', 'text', 'trip', 'txn',
    'watch', 'wire']],
  ['libclient/shared/deadlock', deadlock_lib, ['stuck']],
  ['libclient/shared/health', health_lib, ['group', 'health']],
  ['libclient/engine', engine_libs,
   ['cache', 'cache_model', 'deletion', 'engine', 'handle', 'level', 'link', 'lock', 'model',
    'forwarding', 'nearby', 'pause', 'raw', 'request_copy', 'session', 'txn', 'watch', 'watch_model']],
  ['libclient/group', engine_libs, ['route', 'session', 'twophase', 'all_cells', 'watch']],
  ['libclient/group', engine_libs, ['stall', 'late_copy', 'stranger']],
  ['libclient/engine', engine_libs, ['cache_table']], # It includes the sources that it tests.
  ['libclient/driver', [client_driver_lib, engine_libs, fence_lib],
   ['cached', 'callbacks', 'driver', 'environment', 'fork', 'fork_gate', 'fork_stamp', 'group',
    'invalid', 'paused', 'txn']],
  ['libclient/fence', fence_lib, ['damage', 'fence', 'file']],
  ['tools', [check_lib, lease_lib, paxos_lib],
   ['application', 'application_long', 'application_txn', 'check', 'check_blind', 'check_scope',
    'check_session', 'check_txn']],
  ['tools', [], ['lockbench']],
  ['tools', [mover_lib, lease_lib, paxos_lib],
   ['mover', 'mover_backup', 'mover_duplicates', 'mover_faults', 'mover_finish',
    'mover_lost', 'mover_twophase']],
  ['lockd/steward', [steward_lib, lease_lib, paxos_lib], ['endpoints', 'left_behind']],
]
  foreach name : unit[2]
    forks = unit[0] == 'libclient/driver' and name in ['fork', 'fork_gate', 'group']
    suites = ['unit'] + (forks ? ['forks'] : [])
    suites += (unit[0] / name) in slow_unit_tests ? ['slow'] : []
    test(unit[0] / name,
         executable('test_' + (unit[0] / name).underscorify(), unit[0] / 'test_' + name + '.c',
                    include_directories: root, link_with: unit[1], dependencies: cmocka,
                    override_options: 'optimization=0'),
         suite: suites, env: test_env, protocol: 'tap', timeout: 120)
  endforeach
endforeach

test('lease/model',
     executable('test_lease_model', 'lease/model/test_model.c', 'lease/model/run.c',
                'lease/model/compare_command.c', 'lease/model/compare_state.c',
                'lease/model/next_file.c', 'lease/model/next_lock.c', 'lease/model/next_txn.c',
                'lease/model/next_ephemeral.c',
                include_directories: root, link_with: [check_lib, lease_lib, paxos_lib],
                dependencies: cmocka, override_options: 'optimization=0'),
     suite: 'unit', env: test_env, protocol: 'tap', timeout: 300)

test('tools/backup_file',
     executable('test_tools_backup_file', 'tools/test_backup_file.c',
                '../../tools/lockctl/commands/backup/file.c', '../../tools/lockctl/os/new_file.c',
                '../../tools/lockctl/commands/backup/file_check.c',
                '../../tools/lockctl/commands/backup/file_seal.c',
                include_directories: root, link_with: [store_lib, lease_lib, paxos_lib],
                dependencies: [cmocka, sqlite], override_options: 'optimization=0'),
     suite: 'unit', env: test_env, protocol: 'tap', timeout: 120)

test('tools/processes',
     executable('test_tools_processes', 'tools/test_processes.c',
                '../../tools/lockctl/commands/hold/processes.c',
                include_directories: root, dependencies: cmocka,
                override_options: 'optimization=0'),
     suite: 'unit', env: test_env, protocol: 'tap', timeout: 120)

# It lets allocations of the engine fail.
test('libclient/engine/election',
     executable('test_libclient_engine_election', 'libclient/engine/test_election.c',
                '../sim/faults/fail_alloc.c', include_directories: root, link_with: engine_libs,
                link_args: '-Wl,--wrap=malloc,--wrap=calloc,--wrap=realloc', dependencies: cmocka,
                override_options: 'optimization=0'),
     suite: 'unit', env: test_env, protocol: 'tap', timeout: 120)

# They make certificates as `lockctl cert` does.
foreach unit : [['libclient/shared/tls', 'tls', tls_lib],
                ['libclient/shared/tls', 'lists', tls_lib],
                ['libclient/shared/tls', 'openssl', tls_lib],
                ['libclient/shared/tls', 'renewal', tls_lib],
                ['libclient/shared/tls', 'history', tls_lib],
                ['libclient/shared/tls', 'secret', shell_lib],
                ['lockd/clients', 'conn_tls', shell_lib],
                ['lockd/os', 'handshake_thread', shell_lib]]
  test(unit[0] / unit[1],
       executable('test_' + (unit[0] / unit[1]).underscorify(), unit[0] / 'test_' + unit[1] + '.c',
                  '../../tools/lockctl/commands/cert/certificate.c',
                  include_directories: root, link_with: unit[2], dependencies: [cmocka, openssl],
                  override_options: 'optimization=0'),
       suite: 'unit', env: test_env, protocol: 'tap', timeout: 120)
endforeach

# The installed header and library, from C++ where there is a compiler for it.
if not meson.is_cross_build() and add_languages('cpp', native: false, required: false)
  test('libclient/lockd_header',
       executable('test_lockd_header', 'libclient/lockd_header.cc', dependencies: lockd_dep),
       suite: 'unit')
endif

subdir('lockd/store')
