# What the hot paths cost, one by one: tests/bench/bench-check.sh counts their instructions.
# Without valgrind, they print times.
bench_replica_lib = static_library('bench_replica', 'replica.c', include_directories: root,
                                   link_with: shell_lib, dependencies: jansson)
benches = {
  'engine': [bench_replica_lib, client_engine_lib],
  'json': [wire_lib],
  'lease': [lease_lib],
  'paxos': [paxos_lib],
  'peer': [paxos_lib],
  'request': [bench_replica_lib],
  'store': [store_lib],
  'workloads': [bench_replica_lib],
}
foreach name, libraries : benches
  executable('bench_' + name, 'bench_' + name + '.c', 'bench.c',
             include_directories: root,
             link_with: libraries, dependencies: jansson)
endforeach

subdir('fairness')
subdir('group')
subdir('hostile')

# For timeline.py, which preloads it.
trace_shim_lib = shared_module('trace_shim', 'trace_shim.c', name_prefix: '',
  dependencies: sqlite.partial_dependency(compile_args: true),
  override_options: ['b_sanitize=none', 'b_lundef=false'])
