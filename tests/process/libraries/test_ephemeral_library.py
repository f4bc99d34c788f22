# SPDX-License-Identifier: Apache-2.0
"""Ephemeral locks, missing directories and replaced registrations through liblockd: in a cell,
across a fail-over, in a group, and in a cell that is too old.  ephemeral.c has the scenarios."""

import subprocess

from harness.cell import ENVIRONMENT, STEADY, Cell
from harness.group import Group
from harness.programs import BUILD, environment
from harness.protection import ADMIN
from harness.tap import PATIENCE, case, main

PROCESS = BUILD / "tests" / "process"
DISTURBED = ("hand_over", "elect", "replace")
QUIET = ("delete_under_a_waiter", "watch", "cache", "commit", "guard")


def play(endpoints, scenario, *directories, disturb=lambda: None, identity=None):
    command = ["setpriv", "--pdeathsig", "KILL", PROCESS / "ephemeral", scenario, *directories]
    variables = ENVIRONMENT if identity is None else environment(identity)
    with subprocess.Popen(command, env={**variables, "LOCKD_ENDPOINTS": endpoints}, bufsize=0,
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                          stderr=subprocess.PIPE) as program:
        try:
            while program.stdout.readline():
                disturb()
                program.stdin.write(b"\n")
            assert program.wait(20 * PATIENCE) == 0, (scenario, program.stderr.read())
        finally:
            program.kill()


@case("all scenarios pass through a follower, also if the master dies meanwhile", seconds=120)
def _():
    with Cell(**STEADY) as cell:
        cell.start()
        for scenario in QUIET + DISTURBED:
            play(cell.followers()[0].address(), scenario, scenario, f"{scenario}-2",
                 disturb=lambda: cell.master().kill())
            cell.restart_killed()


@case("all scenarios pass in a group, also if the directory moves meanwhile", seconds=120)
def _():
    with Group("east", "west") as group:
        group.form()
        for scenario in QUIET + DISTURBED:
            top = group.free_name(group["west"], scenario)
            play(group.endpoints, scenario, top, group.free_name(group["east"], scenario),
                 disturb=lambda top=top: group.ctl("group", "move", top, "east"))
        play(group.endpoints, "put", "acl/teams", identity=group.root.identity(ADMIN))
        with group["west"].client(ADMIN) as copies:
            assert copies.read("node.get", name="/ls/local/acl/teams/a/b")["content"] == ""


@case("a cell below level 10 refuses the options, and creates nothing")
def _():
    with Cell(1) as cell:
        cell.start(binary=PROCESS / "lockd-before-ephemeral")
        play(cell.endpoints, "unsupported", "old")


main()
