# Every case of every program is a TAP line, so that what was counted is what ran.
test_env = environment({'CMOCKA_MESSAGE_OUTPUT': 'TAP'})

# cmocka 2 deprecates macros whose replacements Debian 12 lacks.
if cmocka.version().version_compare('>=2')
  cmocka = declare_dependency(dependencies: cmocka,
                              compile_args: '-DCMOCKA_DISABLE_DEPRECATION_WARNINGS')
endif

foreach folder : ['lint', 'unit', 'fuzz', 'transcripts', 'sim', 'bench', 'clients', 'process',
                  'python']
  subdir(folder)
endforeach

# This unit test links lockctl in the way that the fuzz targets do.
test('libclient/shared/address/host_port',
     executable('test_host_port', 'unit/libclient/shared/address/test_host_port.c',
                objects: shell_lib.extract_objects('config/address.c', 'http/host.c'),
                include_directories: root, dependencies: fuzz_lockctl,
                override_options: 'optimization=0'),
     suite: 'unit', env: test_env, protocol: 'tap', timeout: 120)
