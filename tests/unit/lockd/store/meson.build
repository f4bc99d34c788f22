# The SQLite store, on a real file system and on a simulated disk that fails on request.
drive_lib = static_library('drive', 'drive.c', include_directories: root, dependencies: sqlite,
  build_by_default: false)
store_scene_lib = static_library('store_scene', 'scene.c', link_with: drive_lib,
  include_directories: root, dependencies: [cmocka, sqlite], build_by_default: false)

# Meson would let malloc() fill all memory.  ASan does that too, where it costs less.
store_env = environment({'CMOCKA_MESSAGE_OUTPUT': 'TAP', 'LOCKDUMP': lockdump_exe.full_path(),
                         'MALLOC_PERTURB_': '0'})
# `faults` fails each call to the disk in turn.
foreach name : ['store', 'damage', 'drive', 'faults', 'peers', 'scrub', 'snapshot', 'writer',
                'lockdump', 'loss', 'survey', 'wal']
  test(name, executable('test_store_' + name, 'test_' + name + '.c', include_directories: root,
                        link_with: [store_scene_lib, store_lib, lease_lib, paxos_lib],
                        dependencies: [cmocka, sqlite, threads]),
       suite: name == 'faults' ? ['store', 'exhaustive'] : 'store', env: store_env,
       protocol: 'tap', timeout: 900, depends: lockdump_exe,
       priority: name == 'faults' ? 10 : 0)
endforeach

# Measures how long votes wait while a snapshot is copied.
executable('bench_snapshot', 'bench_snapshot.c', include_directories: root, link_with: store_lib,
           dependencies: threads, build_by_default: false)
