# The program of test_liblockd.py.
callers_exe = executable('callers', 'callers.c', 'callers_steps.c',
  dependencies: [lockd_dep, threads], include_directories: root)
