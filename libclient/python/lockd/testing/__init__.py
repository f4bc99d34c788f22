# SPDX-License-Identifier: Apache-2.0
"""A throw-away cell for the tests of your application.

    pytest_plugins = ["lockd.testing"]           # in conftest.py

    def test_loss(lockd_cell):
        with pytest.raises(lockd.LockLost), lockd.connect().lock("report"):
            lockd_cell.expire_session("report")

Without pytest, use `with lockd.testing.TemporaryCell() as lockd_cell:`.

PYTEST_DONT_REWRITE keeps pytest from warning if a conftest.py has imported this package first.
"""

from lockd.testing.cell import TemporaryCell

__all__ = ["TemporaryCell"]

pytest_plugins = ["lockd.testing.plugin"]  # Only that module imports pytest.
