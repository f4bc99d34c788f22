# The Python package.  conftest.py gives the tests cells, and prints TAP.
python_tests = [
  'chaos', 'conformance', 'copying', 'decorator', 'delete', 'ephemeral_locks', 'errors', 'exit',
  'files', 'fork', 'green', 'group', 'inspect', 'lock_all', 'lockctl', 'locks', 'loss', 'manual',
  'mirror', 'native', 'nested', 'once', 'parsers', 'properties', 'recipes', 'register', 'session',
  'shop', 'testing', 'tree', 'types', 'watch', 'workers', 'writes', 'one_address',
  'group_trouble', 'pipes', 'signals',
]
# A child that is forked while other threads allocate may hang in AddressSanitizer, so these run
# only without it.
python_fork_tests = [
  'exit', 'fork', 'green', 'lockctl', 'register', 'shop', 'testing', 'workers',
]
# Left to `tools/test.sh --all`.
python_slow_tests = [
  'chaos', 'conformance', 'exit', 'green', 'group', 'loss', 'manual', 'mirror', 'native',
  'properties', 'recipes', 'shop', 'testing', 'workers', 'group_trouble', 'lock_all', 'types',
  'signals',
]

python_with_pytest = import('python').find_installation(modules: ['cffi', 'pytest'],
  required: false)
python_env = {'LOCKD_BUILD': meson.project_build_root()}
# Python has no sanitizer, so that of the module must be loaded before all else.  Python itself
# leaks at its end.
sanitizer = get_option('b_sanitize').contains('address') ? 'asan' : 'tsan'
python_sanitized = sanitizer == 'asan' or get_option('b_sanitize') == 'thread'
if python_sanitized
  cpu = host_machine.cpu_family()
  runtime = cc.get_id() == 'clang' ? f'clang_rt.@sanitizer@-@cpu@' : sanitizer
  python_env += {
    'LD_PRELOAD': run_command(cc, '-print-file-name=lib@0@.so'.format(runtime),
                              check: true).stdout().strip(),
    'ASAN_OPTIONS': 'detect_leaks=0:handle_sigill=1',
  }
endif
if python_with_pytest.found() and is_variable('python_native')
  foreach name : python_tests
    forks = name in python_fork_tests
    suites = ['python'] + (forks ? ['unsanitized'] : [])
    suites += name in python_slow_tests ? ['slow'] : []
    if not (forks and python_sanitized)
      test('python-' + name, python_with_pytest,
           args: [files('../process/harness/user.py'), meson.project_build_root(),
                  python_with_pytest.full_path(), '-B',
                  '-m', 'pytest', '-p', 'no:terminalreporter', '-p', 'no:cacheprovider',
                  '--capture=no', files('test_' + name + '.py')],
           depends: [lockd_exe, lockctl_exe, lockd_previous_exe, lockd_before_ephemeral_exe,
                     python_package],
           env: python_env, suite: suites, protocol: 'tap', timeout: 0)
    endif
  endforeach
endif
