# What tests/process/chaos/main.py runs beside the daemons; tools/dev/faults/chaos.sh starts it all.
chaos_shim = shared_module('disk_shim', 'disk_shim.c', name_prefix: '',
  dependencies: cc.find_library('dl', required: false))
chaos_proxy_exe = executable('proxy', 'proxy.c', dependencies: ev)
chaos_client_exe = executable('chaos_client', 'client/bank.c', 'client/cell_files.c',
  'client/cell_locks.c', 'client/cell_transactions.c', 'client/client.c', 'client/group_files.c',
  'client/group_locks.c', include_directories: root, dependencies: [lockd_dep, threads])
