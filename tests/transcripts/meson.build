# Stories in the notation of the interface that they test: paxos/ has them, told to real
# replicas over an explicit disk and network.  To rewrite them: paxos_runner FOLDER --rewrite,
# and read the diff.
paxos_runner = executable('paxos_runner',
  'paxos_runner.c', 'paxos_commands.c', 'paxos_cluster.c', 'paxos_state.c', 'transcript.c',
  include_directories: root, link_with: paxos_lib)
test('paxos-transcripts', paxos_runner, args: [meson.current_source_dir() / 'paxos'],
  suite: 'transcripts', protocol: 'tap', timeout: 120)

# The same cell, with chance as the author.
paxos_chance = executable('paxos_chance',
  'paxos_chance.c', 'paxos_cluster.c', 'paxos_state.c', 'transcript.c',
  include_directories: root, link_with: paxos_lib)
test('paxos-chance', paxos_chance, args: ['1', '150'],
  suite: ['transcripts', 'slow'], protocol: 'tap', timeout: 120)
