lockctl_completion = custom_target('lockctl-completion', input: 'lockctl.bash', output: 'lockctl',
  depfile: 'lockctl.d', command: lockctl_generate, install: true,
  install_dir: get_option('datadir') / 'bash-completion' / 'completions')
