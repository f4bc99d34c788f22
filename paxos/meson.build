# The replicated log.
paxos_sources = files(
  'base/hash.c', 'base/shares.c',
  'acceptor.c', 'arena.c', 'codec.c', 'codec_part.c', 'compare.c', 'disk.c', 'election.c',
  'forming.c', 'invariants.c', 'joining.c', 'learner.c', 'level.c', 'log.c', 'master.c',
  'mastership.c', 'members.c', 'output.c', 'paxos.c', 'probe.c', 'retired.c', 'snapshot.c',
  'staleness.c', 'standing.c', 'stream.c',
)
paxos_lib = static_library('paxos', paxos_sources, 'describe.c',
  include_directories: root,
  dependencies: xxhash.partial_dependency(compile_args: true, includes: true))
