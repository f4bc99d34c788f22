# Real daemons on loopback, hurt in real ways.  Each program finds the binaries
# in its arguments and prints TAP; harness/ has what they share.
subdir('chaos')
subdir('fairness')
subdir('group_chaos')
subdir('hostile')

# lockd as it was one level ago: its own paxos_level comes before that of the library.
lockd_previous_exe = executable('lockd-previous', '../../lockd/main.c', 'previous_level.c',
  include_directories: root, link_with: shell_lib)
lockd_next_exe = executable('lockd-next', '../../lockd/main.c', 'next_level.c',
  include_directories: root, link_with: shell_lib)
change_state_exe = executable('change_state', 'change_state.c', include_directories: root,
  link_with: shell_lib)
# For LD_PRELOAD: they must not need a sanitizer's library.
faulty_disk_lib = shared_module('faulty_disk', 'faulty_disk.c', name_prefix: '',
  override_options: ['b_sanitize=none', 'b_lundef=false'])
failing_memory_lib = shared_module('failing_memory', 'failing_memory.c', name_prefix: '',
  override_options: ['b_sanitize=none', 'b_lundef=false'])
paused_clock_lib = shared_module('paused_clock', 'paused_clock.c', name_prefix: '',
  override_options: ['b_sanitize=none', 'b_lundef=false'])

# Debian's own Python first: its packages (aiorpcX) are for that one.
python = find_program('/usr/bin/python3', 'python3')
# The longest come first.  Each case has a limit of its own, so the programs have none.
process_tests = [
  'group',
  'operations', 'job', 'conformance', 'scenarios', 'upgrade', 'identity', 'lock', 'log', 'access',
  'backup_levels',
  'config', 'cache', 'founding', 'lockbench', 'lockctl_acl', 'install', 'lockctl', 'disk',
  'client_page', 'crash', 'trees', 'elect', 'endpoints', 'failover_features', 'fencing', 'fencing_sql',
  'foreign_clients', 'handover', 'hostile', 'hostile_watch', 'lockcheck', 'lockdump', 'loops',
  'operator', 'overload', 'cert', 'pause', 'protocol', 'read_levels', 'recovery', 'released',
  'archives', 'listings',
  'sessions', 'tls', 'watch', 'audit', 'limits', 'page', 'http', 'top', 'overview', 'monitoring',
  'notify', 'old_copy', 'packages', 'builds', 'slips', 'hold', 'looking',
  'any_request', 'txn', 'group_reach', 'released_spans', 'span', 'span_links',
]
# Those that ask most of connections run with threads for them.
threaded_tests = ['cache', 'hostile', 'hostile_watch', 'overload', 'protocol', 'watch']
rank = process_tests.length()
foreach name : process_tests
  test('process-' + name, python,
       args: [files('test_' + name + '.py'), lockd_exe, lockctl_exe],
       depends: [lockcheck_exe, lockdump_exe, lockd_client_lib, elect_exe, fenced_files_exe,
                 loop_exes, lockbench_exe, locksim_exe, watch_exe, lockd_previous_exe,
                 lockd_next_exe,
                 change_state_exe, failing_memory_lib, faulty_disk_lib, paused_clock_lib,
                 fairness_noisy_exe],
       suite: 'process', protocol: 'tap', timeout: 0,
       env: name in threaded_tests ? {'LOCKD_TEST_IO_THREADS': '2'} : {},
       priority: rank)
  rank += -1
endforeach

# Starts thousands of processes, each of which takes ten times as long with sanitizers.
if get_option('b_sanitize') == 'none'
  test('process-abbreviations', python,
       args: [files('test_abbreviations.py'), lockd_exe, lockctl_exe],
       depends: [lockbench_exe, lockcheck_exe, lockdump_exe, locksim_exe],
       suite: ['process', 'unsanitized'], protocol: 'tap', timeout: 0)
endif

# A preloaded library doesn't go with a sanitizer's.
if get_option('b_sanitize') == 'none'
  test('process-measuring', python, args: [files('test_measuring.py'), lockd_exe, lockctl_exe],
       depends: [lockbench_exe, trace_shim_lib], suite: ['process', 'unsanitized'],
       protocol: 'tap', timeout: 0)
endif

# Runs programs in Python, which can't load a library with sanitizers by themselves.
if get_option('b_sanitize') == 'none' and is_variable('python_native')
  test('process-recipes', python, args: [files('test_recipes.py'), lockd_exe, lockctl_exe],
       depends: python_native, suite: ['process', 'unsanitized'], protocol: 'tap', timeout: 0)
  test('process-scenarios-in-group', python,
       args: [files('test_scenarios.py'), lockd_exe, lockctl_exe, 'between the cells of a group'],
       depends: python_native, suite: ['process', 'unsanitized'], protocol: 'tap', timeout: 0)
endif
