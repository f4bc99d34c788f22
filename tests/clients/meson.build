# The driver for liblockd.  tools/dev/clients.sh builds those for Go, Java and Node.
executable('driver', 'c/driver.c', dependencies: [lockd_dep, jansson, threads])
