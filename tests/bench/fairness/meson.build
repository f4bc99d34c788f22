# The noise of main.py, and of tests/process/security/test_limits.py.
fairness_noisy_exe = executable('noisy', 'noisy.c', include_directories: root,
  link_with: tls_lib)
