# What tests/process/fairness/main.py runs beside the daemon; tools/dev/fairness.sh starts it all.
fairness_noisy_exe = executable('noisy', 'noisy.c', include_directories: root,
  link_with: tls_lib)
