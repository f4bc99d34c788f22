# The lock holders of main.py.
hostile_holders_exe = executable('holders', 'holders.c', dependencies: [lockd_dep, threads])
