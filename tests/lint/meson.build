# The rules of the tree that a compiler doesn't know.
python = find_program('python3')
test('layers', python,
     args: [files('check_layers.py'), meson.project_source_root()],
     suite: 'lint', protocol: 'tap')

# What the documents say that there is.
test('promises', python,
     args: [files('check_promises.py'), meson.project_source_root(), lockctl_exe],
     suite: 'lint', protocol: 'tap')

test('manual', python,
     args: [files('check_manual.py'), meson.project_source_root()],
     suite: 'lint', protocol: 'tap')

test('advice', python,
     args: [files('check_advice.py'), meson.project_source_root()],
     suite: 'lint', protocol: 'tap')

# The generator of the library's manual pages.
test('man3', python, args: ['-B', files('test_man3.py')], suite: 'lint')

# The scripts that run all other tests.
test('gate', find_program('/usr/bin/python3', 'python3'), args: ['-B', files('test_gate.py')],
     suite: 'lint', timeout: 120)

# If this fails: cp build/tools/openrpc.json docs/
if is_variable('openrpc_json')
  test('openrpc-is-current', find_program('diff'),
       args: ['-u', files('../../docs/openrpc.json'), openrpc_json], suite: 'lint')
endif

# The ABI changes only on purpose.  To change it, call the same with --rewrite.
if get_option('b_sanitize') == 'none'
  test('symbols', python,
       args: [files('check_symbols.py'), lockd_client_lib,
              files('../../libclient/lockd.symbols',
                    '../../tools/packaging/debian/liblockd0.symbols'),
              lockd_headers, manual_pages],
       suite: 'lint', protocol: 'tap')
endif

# Sanitizers and unoptimised builds leave symbols behind that aren't ours.
if get_option('b_sanitize') == 'none' and get_option('optimization') not in ['0', 'plain']
  test('purity', python,
       args: [files('check_purity.py'), paxos_lib, lease_lib, service_lib],
       suite: 'lint', protocol: 'tap')
endif
