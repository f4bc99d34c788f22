# SPDX-License-Identifier: Apache-2.0
"""The clients for Go, Java and Node pass all scenarios of the conformance kit."""

import pathlib
import sys

from harness.drivers import LANGUAGES, command
from harness.programs import run
from harness.tap import PATIENCE, case, main

KIT = pathlib.Path(__file__).resolve().parents[3] / "tools" / "conformance"


def conforms(language):
    done = run(sys.executable, KIT, "--all", "--verbose", "--slow", PATIENCE, "--",
               *command(language), "conform", 12000, timeout=120)
    assert done.returncode == 0, done.stdout.decode()


for each in LANGUAGES:
    case(f"{each} passes all scenarios", 120)(lambda x=each: conforms(x))

main()
