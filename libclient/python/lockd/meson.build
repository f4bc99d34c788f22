# The Python package.  Its module _native has liblockd's functions, through cffi, and runs with each
# Python from 3.9 on.
python_dir = python3.get_install_dir(pure: false) / 'lockd'
# Below /usr/local, Debian's Python looks only in a folder with its version in the name.
if python_dir == '/usr/local/lib/python3/dist-packages/lockd'
  python_dir = '/usr/local/lib/python' + python3.language_version() + '/dist-packages/lockd'
endif

python_native_lib = static_library('python_native', '../native/inbox.c', '../native/owned.c',
  dependencies: lockd_dep, pic: true, gnu_symbol_visibility: 'hidden')
python_native_source = custom_target('python_native_source',
  input: ['../native/generate.py', '../native/owned.h'], output: '_native.c',
  depend_files: files('../../lockd.h', '../../lockd_fence.h', '../native/inbox.h'),
  command: [python3, '@INPUT0@', '@OUTPUT@', '@INPUT1@', cc.cmd_array(),
            '-I' + meson.current_source_dir() / '../..'])
python_native = shared_module('_native', python_native_source,
  include_directories: include_directories('../native'), dependencies: [lockd_dep, python_dep],
  link_with: python_native_lib, name_prefix: '', name_suffix: 'abi3.so',
  c_args: ['-DPy_LIMITED_API=0x03090000', '-Wno-missing-prototypes', '-Wno-pedantic'],
  install: true, install_dir: python_dir)

# Copied next to it, so that the package can be used from the build folder.
python_package = [python_native]
foreach file : [
  '__init__.py', '_native.pyi', 'acl.py', 'acquire.py', 'calls.py', 'cell.py', 'claims.py',
  'copying.py', 'core.py', 'decorator.py', 'ephemeral.py', 'errors.py', 'exits.py', 'fence.py',
  'files.py', 'frames.py', 'grant.py', 'green.py', 'health.py', 'held.py', 'jobs.py', 'lockctl.py',
  'locks.py', 'mirror.py', 'names.py', 'operations.py', 'options.py', 'pipes.py', 'py.typed',
  'registration.py', 'request.py', 'results.py', 'session.py', 'streams.py', 'tasks.py',
  'threads.py', 'tree.py', 'unwinding.py', 'values.py', 'waiting.py', 'writes.py', 'written.py',
]
  python_package += import('fs').copyfile(file, install: true, install_dir: python_dir)
endforeach
subdir('aio')
subdir('recipes')
subdir('testing')
