# The clients of commits.py.
executable('commits', 'commits.c', dependencies: [lockd_dep, threads], include_directories: root)
