# What is fed with bytes that nobody meant; docs/internals/testing.md has more.  With
# -Dfuzzer=true libFuzzer makes them up (tools/dev/faults/fuzz.sh); else each target is a plain
# test that replays what is kept in corpus/.
#
# The targets replace checksums by 0 or correct them, because an attacker can compute a checksum and
# a fuzzer can't.  tests/python/test_parsers.py covers the parsers that are written in Python.

# lockctl.h replaces the main file and the functions that print messages.
fuzz_lockctl = declare_dependency(
  link_with: [static_library('lockctl', objects: lockctl_exe.extract_all_objects(recursive: false)),
              lockctl_libs],
  link_args: '-Wl,--wrap=print_error,--wrap=usage_error,--wrap=put_message',
  dependencies: [threads, jansson, openssl, sqlite, archive_headers, dependency('dl')])

fuzz_targets = {
  'acl': {'dependencies': fuzz_lockctl, 'link_args': '-Wl,--wrap=lockd_get,--wrap=lockd_answer_free'},
  'answers': {'link_with': [page_samples_lib, wire_lib]},
  'apply': {'link_with': lease_lib},
  'archive': {'dependencies': fuzz_lockctl},
  'arguments': {'dependencies': fuzz_lockctl},
  'backup': {'link_with': store_lib, 'dependencies': fuzz_lockctl},
  'cell': {'link_with': shell_lib},
  'certificate': {'link_with': shell_lib,
                  'link_args': '-Wl,--wrap=tls_stream_name,--wrap=tls_peer_certificate'},
  'client': {'link_with': [client_engine_lib, wire_lib]},
  'config': {'link_with': shell_lib},
  'credential': {'link_with': [tls_lib, service_lib]},
  'fence': {'link_with': fence_lib},
  'history': {'link_with': [check_lib, paxos_lib], 'dependencies': jansson,
              'objects': lockcheck_exe.extract_objects('check/lockcheck_read.c')},
  'lines': {'link_with': shell_lib},
  'notify': {'link_with': shell_lib},
  'orders': {'link_with': [steward_lib, mover_lib, lease_lib]},
  'origin': {'link_with': shell_lib},
  'peer': {'link_with': paxos_lib},
  'pieces': {'link_with': shell_lib},
  'proc': {'link_with': clock_lib},
  'rows': {'link_with': lease_lib},
  'twophase': {'link_with': shell_lib},
  'store': {'link_with': store_lib},
  'text': {'link_with': [lease_lib, wire_lib]},
  'txn_file': {'dependencies': fuzz_lockctl},
  'znodes': {'link_with': lease_lib},
  'zookeeper': {'link_with': shell_lib},
  # lockctl and the client's engine have functions of the same name.
  'words': {'link_with': page_lib, 'dependencies': fuzz_lockctl,
            'objects': [lockbench_exe.extract_objects('lockbench/option_types.c'),
                        client_engine_lib.extract_objects('engine/address.c', 'engine/endpoints.c'),
                        shell_lib.extract_objects('config/address.c', 'http/host.c', 'metrics/text.c')]},
}
fuzzer = declare_dependency(link_args: '-fsanitize=fuzzer')
replay = declare_dependency(link_with: static_library('replay', 'replay.c', include_directories: root))
foreach name, parts : fuzz_targets
  program = executable('fuzz_' + name, 'fuzz_' + name + '.c', include_directories: root,
    kwargs: parts + {'dependencies': [get_option('fuzzer') ? fuzzer : replay,
                                      parts.get('dependencies', [])]})
  if not get_option('fuzzer')
    # lockctl loads libarchive at run time, and not every port has it.
    test('fuzz-' + name, program, args: meson.current_source_dir() / 'corpus' / name,
         suite: name == 'archive' ? ['fuzz', 'libarchive'] : 'fuzz', protocol: 'tap', timeout: 300)
  endif
endforeach
