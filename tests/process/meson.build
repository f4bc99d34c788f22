# Real daemons on loopback, hurt in real ways.  run.py starts each program, which prints TAP;
# harness/ has what they share.
subdir('chaos')
subdir('properties')

# lockd as it was one level ago: its own paxos_level comes before that of the library.
lockd_previous_exe = executable('lockd-previous', '../../lockd/main.c', 'shims/previous_level.c',
  include_directories: root, link_with: shell_lib)
lockd_before_twophase_exe = executable('lockd-before-twophase', '../../lockd/main.c',
  'shims/before_twophase.c', include_directories: root, link_with: shell_lib)
lockd_before_ending_exe = executable('lockd-before-ending', '../../lockd/main.c',
  'shims/before_ending.c', include_directories: root, link_with: shell_lib)
lockd_before_ephemeral_exe = executable('lockd-before-ephemeral', '../../lockd/main.c',
  'shims/before_ephemeral.c', include_directories: root, link_with: shell_lib)
lockd_before_acl_copies_exe = executable('lockd-before-acl-copies', '../../lockd/main.c',
  'shims/before_acl_copies.c', include_directories: root, link_with: shell_lib)
lockd_next_exe = executable('lockd-next', '../../lockd/main.c', 'shims/next_level.c',
  include_directories: root, link_with: shell_lib)
change_state_exe = executable('change_state', 'shims/change_state.c', include_directories: root,
  link_with: shell_lib)
ephemeral_exe = executable('ephemeral', 'libraries/ephemeral.c', dependencies: [lockd_dep, threads])
# For LD_PRELOAD: they must not need a sanitizer's library.
faulty_disk_lib = shared_module('faulty_disk', 'shims/faulty_disk.c', name_prefix: '',
  override_options: ['b_sanitize=none', 'b_lundef=false'])
failing_memory_lib = shared_module('failing_memory', 'shims/failing_memory.c', name_prefix: '',
  override_options: ['b_sanitize=none', 'b_lundef=false'])
ignore_case_lib = shared_module('ignore_case', 'shims/ignore_case.c', name_prefix: '',
  override_options: ['b_sanitize=none', 'b_lundef=false'])
gate_lib = shared_module('gate', 'shims/gate.c', name_prefix: '',
  override_options: ['b_sanitize=none', 'b_lundef=false'])
odd_libraries_lib = shared_module('odd_libraries', 'shims/odd_libraries.c', name_prefix: '',
  dependencies: microhttpd.partial_dependency(compile_args: true, includes: true),
  override_options: ['b_sanitize=none', 'b_lundef=false'])
paused_clock_lib = shared_module('paused_clock', 'shims/paused_clock.c', name_prefix: '',
  override_options: ['b_sanitize=none', 'b_lundef=false'])

# Debian's own Python first: its packages (aiorpcX) are for that one.
python = find_program('/usr/bin/python3', 'python3')
process_runner = files('run.py')
# The longest come first.  Each case has a limit of its own, so the programs have none.
# The suite `slow` is left to `tools/test.sh --part sanitized`, which runs all of them.
slow_process_tests = [
  'daemon', 'upgrade', 'group', 'group_lost', 'job', 'released', 'trees', 'packages', 'lockbench',
  'conformance', 'broken_clients', 'builds', 'scenarios', 'crash', 'liblockd', 'hostile_watch',
  'operator', 'tls_drills', 'access_drills', 'hold', 'recovery', 'looking', 'twophase_links',
  'hostile', 'lockctl_acl', 'grants', 'fencing', 'disk', 'archives', 'install', 'read_levels',
  'limits', 'handover', 'slips', 'overload', 'pause', 'notify', 'top', 'old_copy', 'listings',
  'backup_levels', 'backups', 'setup_drills', 'lockctl_users', 'lockcheck', 'monitoring',
  'released_twophase', 'diagnoses', 'read_replicas', 'publish', 'mixed_group', 'forward',
  'forward_identity', 'forward_random', 'group_backup', 'forwarded_clients', 'steward',
  'group_health', 'group_moves', 'console', 'console_group', 'zookeeper_cell', 'one_address',
  'twophase', 'files', 'acl_copies', 'cache', 'audit', 'znode_commands', 'openrpc', 'access',
  'budgets', 'read_only', 'zookeeper_habits',
  'sync', 'ending', 'operators', 'ephemeral_library', 'group_reach', 'console_access', 'setup',
  'refusals',
]
process_tests = slow_process_tests + [
  'checkpoints',
  'lock', 'tls', 'protocol', 'zookeeper_port', 'founding', 'sessions', 'zookeeper', 'lockctl',
  'identity', 'znode_limits', 'simple_client', 'scripted_cell', 'znode_metrics', 'znode_audit',
  'znode_recovery', 'znode_console', 'zookeeper_words', 'implicit', 'guides', 'rollout', 'signals',
  'odd_libraries', 'elect', 'txn', 'failover_features', 'watch', 'client_page', 'cert', 'config',
  'descriptors', 'endpoints', 'fencing_sql', 'foreign_clients', 'host_names', 'http', 'lockdump',
  'leftovers', 'log', 'loops', 'overview', 'page', 'superuser', 'interrupted',
]
process_needs = [
  lockctl_completion, lockctl_page,
  callers_exe, ephemeral_exe, lockd_install,
  lockd_exe, lockctl_exe, lockcheck_exe, lockdump_exe, lockd_client_lib, elect_exe,
  fenced_files_exe, loop_exes, lockbench_exe, locksim_exe, watch_exe, lockd_previous_exe,
  lockd_next_exe, change_state_exe, failing_memory_lib, faulty_disk_lib, paused_clock_lib,
  chaos_proxy_exe, odd_libraries_lib, ignore_case_lib,
  fairness_noisy_exe, gate_lib, lockd_before_twophase_exe, lockd_before_ending_exe,
  lockd_before_ephemeral_exe, lockd_before_acl_copies_exe,
]
rank = process_tests.length()
foreach name : process_tests
  # This test raises its priority and starts dozens of programs, which would starve other tests.  It
  # comes first, so that meson needn't wait for them to end.
  is_alone = name == 'conformance'
  test('process-' + name, python, args: [process_runner, meson.project_build_root(), name],
       suite: name in slow_process_tests ? ['process', 'slow'] : 'process',
       depends: process_needs, protocol: 'tap', timeout: 0, is_parallel: not is_alone,
       priority: is_alone ? process_tests.length() + 1 : rank)
  rank += -1
endforeach

if get_option('b_sanitize') == 'none'
  # The first starts thousands of processes, each of which takes ten times as long with
  # sanitizers.  The second preloads a library, which doesn't go with a sanitizer's.
  unsanitized_tests = {'abbreviations': ['abbreviations'], 'measuring': ['measuring']}
  # These limit a replica's memory, and a sanitizer keeps what is freed.
  unsanitized_tests += {'memory': ['memory'],
                        'move_outgrows': ['group_moves', 'outgrows the memory'],
                        'move_payload': ['group_moves', 'than it could unpack']}
  unsanitized_needs = [process_needs, trace_shim_lib]
  # Each case of these runs dozens of commands, and most wait for leases.
  foreach name : ['backup', 'budgets', 'group', 'group_absent', 'group_backup', 'group_health',
                  'group_health_lost', 'group_moves', 'group_recovery', 'group_restore',
                  'group_targets', 'health', 'links', 'members', 'recover', 'setup']
    unsanitized_tests += {'advice_' + name: ['advice_' + name]}
  endforeach
  # These run programs in Python, which can't load a library with sanitizers by themselves.
  if is_variable('python_native')
    unsanitized_tests += {'recipes': ['recipes'], 'start': ['start'], 'sites': ['sites'],
                          'haproxy': ['haproxy'],
                          'forwarded_python': ['forwarded_clients', 'Python'],
                          'scenarios-in-group': ['scenarios', 'between the cells of a group']}
    unsanitized_needs += python_package
  endif
  foreach name, arguments : unsanitized_tests
    test('process-' + name, python, args: [process_runner, meson.project_build_root(), arguments],
         depends: unsanitized_needs, suite: ['process', 'unsanitized'], protocol: 'tap',
         timeout: 0, priority: process_tests.length())
  endforeach

  # This runs dozens of replicas at once, and they must keep up with real leases.
  test('process-group_drills', python, suite: ['process', 'alone', 'slow'], protocol: 'tap',
       args: [process_runner, meson.project_build_root(), 'group_drills'],
       depends: process_needs, timeout: 0)

  # These skip their cases unless tools/dev/clients.sh has built the packages.
  foreach name : ['scenarios', 'cell', 'conformance', 'group', 'guides', 'settings']
    test('process-client_' + name, python, suite: ['clients', 'slow'], protocol: 'tap',
         args: [process_runner, meson.project_build_root(), 'client_' + name],
         depends: process_needs, timeout: 0)
  endforeach
endif
