# SPDX-License-Identifier: Apache-2.0
"""What tests on real daemons share: TAP, JSON-RPC, cells of processes.

    cell.py          Cell; shared_cell() keeps one cell for several cases
    group.py         several cells as a group
    line_proxy.py    interrupts a client at a request: Meddler calls a function first, Gate holds
                     requests back, and LosesAnswer drops the answer
    sessions.py      sessions over the bare protocol; open_doomed() makes one that expires soon
    tap.py           declares and runs cases; wait_for() waits for a state
    manual.py        finds the examples of the manual
    page.py          reads the `console` blocks of the manual
    typist.py        types those blocks into a shell
    transcripts.py   conversations with a daemon
    zookeeper.py     a client of ZooKeeper's protocol; znodes.py has what its tests share

The clients of a Cell act as an ordinary user.  cell.admin() runs lockctl as an administrator, and
cell.root() runs it at the master's local socket.  When a test program exits, it kills the processes
that it has started with ENVIRONMENT.

A case must pass on a machine that is three times slower.  Lower bounds on times are safe, because a
slow machine only adds time.  A lease that must not end during the case has to be long.  The
settings STEADY keep a master on a busy machine, and with FIRM only its exit or a handover replaces
it.
"""
