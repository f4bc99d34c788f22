# SPDX-License-Identifier: Apache-2.0
"""Builds the wheel for pip, with meson-python.

meson-python wants pyproject.toml beside the first meson.build, and writes into that folder.  So it
gets a folder with links to both and to the sources.
"""

from __future__ import annotations

import atexit
import os
import pathlib
import shutil
import sys
import sysconfig
import tempfile

# Only CPython with the GIL has the stable ABI, which the wheel's tag promises.
if sys.implementation.name != "cpython" or sysconfig.get_config_var("Py_GIL_DISABLED"):
    sys.exit("lockd needs CPython 3.9 or later with the GIL; free-threaded builds, such as "
             "python3.13t, and PyPy can't load its module.  Use a regular build of CPython.")

import mesonpy  # type: ignore[import]

HERE = pathlib.Path(__file__).resolve().parent
TREE = pathlib.Path(tempfile.mkdtemp(prefix="lockd-wheel-"))
atexit.register(shutil.rmtree, TREE, ignore_errors=True)
for source in (HERE / "pyproject.toml", *(HERE.parents[1] / name for name in (
        "LICENSE", "lease", "libclient", "meson.build", "meson_options.txt", "paxos"))):
    (TREE / source.name).symlink_to(source)
os.chdir(TREE)

# The module runs with Python 3.9 and later.  meson-python would require the version that built it.
mesonpy._WheelBuilder.tag = property(lambda builder: mesonpy._tags.Tag("cp39", "abi3"))

get_requires_for_build_wheel = mesonpy.get_requires_for_build_wheel
build_wheel = mesonpy.build_wheel


def build_sdist(*_: object) -> None:
    sys.exit("lockd has no source archive for Python; build a wheel: pip wheel ./libclient/python")
