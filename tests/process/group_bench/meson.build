# The clients of tools/dev/bench-group.sh.
executable('commits', 'commits.c', dependencies: [lockd_dep, threads], include_directories: root)
