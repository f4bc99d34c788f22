# SPDX-License-Identifier: Apache-2.0
"""daemon_settings.py -- the values of each setting, and rows in which all pairs of them occur.

Seeds 1 to ROWS are the rows of one covering array, the next ROWS seeds those of another, and so on.
daemon_cell.py turns a row into the configuration of each replica.
"""

import functools
import itertools
import random
import typing

ROWS = 20


class Late(typing.NamedTuple):
    """A value with which a cell may make no progress, or can't be inspected.  It applies from the
    last restart on, after which the test no longer needs either."""

    value: object
    meanwhile: object = None


SETTINGS = {  # None is the default.
    # These select a shape, which daemon_cell.py spells out.
    "tls": (None, "cert", "ca"),
    "crl": (None, True),
    "principal": (None, "", "p" * 63),
    "local_socket": (None, "elsewhere", Late("", "elsewhere")),
    "data_dir": ("absolute", "relative", "longest"),
    "peers": (1, 3),
    "cell": ("a", "c" * 63),
    "replica": (1, 65_532),  # The first id.  Another member may join the three founders.
    "advertise": (None, True),
    "listen_peer": (None, True),
    "peer_tls": (None, "ca", "crl"),
    "identities": (None, True),
    "listeners": (0, 1, 7),
    "forward": (None, "first", "further"),  # Which ports forward.  Those with TLS need peer_tls.
    "local_socket_forwards": (None, True),  # Applies only with peer_tls.
    "other_cells": (None, "plain", "credential"),
    "limits": (None, "widest", "narrow"),
    "audit": (None, "file", "reads"),
    "http": (None, "address", "object"),
    # The values of "heartbeat_ms" and "master_lease_ms", which limit each other.
    "times": (None, Late((10, 30), (10, 500)), Late((60_000, 600_000), (250, 1000))),
    # These go into the file as they are.
    "election_jitter_ms": (None, (1, 1), Late((60_000, 60_000))),
    "disk_stall_ms": (None, Late(100), 600_000),
    "snapshot_pause_ms": (None, 0, 1000),
    "clock_drift_percent": (None, 0, 20),
    "lease_reads": (None, True),
    "clients_max": (None, Late(1), 1_000_000),
    "requests_max": (None, 1, 65_536),
    "output_max_bytes": (None, 4096, 2**30),
    "line_deadline_ms": (None, Late(100), 3_600_000),
    "idle_deadline_ms": (None, Late(100), 86_400_000),
    "queue_commands_max": (None, 1, 2**24),
    "queue_max_bytes": (None, 2**20, 2**30),
    "reads_max": (None, 1, 2**24),
    "cache_lease_ms": (None, 0, Late(60_000, 20)),
    "cached_max": (None, 0, 2**24),
    "peer_queue_max_bytes": (None, 2**22, 2**30),
    "disk_reserve_mib": (None, 0, Late(2**20)),
    "memory_limit_mib": (None, Late(256), 2**24),  # With much less, it refuses to start.
    "io_uring": (None, False),
    "io_threads": (0, 1, 8),  # The default is one of 0 to 8, depending on the machine.
    "io_busy_percent": (None, 0, 100),
    "poll_us": (None, 0, 10_000),
}
VERBATIM = tuple(SETTINGS)[tuple(SETTINGS).index("times") + 1:]
INVALID = {  # The earlier setting comes first.
    (("tls", None), ("crl", True)),
    (("tls", "cert"), ("crl", True)),
    (("tls", None), ("principal", "")),
    (("local_socket", None), ("data_dir", "longest")),
}


def row_of(seed):
    array, place = divmod(seed - 1, ROWS)
    return {name: column[place] for name, column in _array(array).items()}


def in_force(row, late):
    """The row's values before or after the last restart."""
    return {name: (value.value if late else value.meanwhile) if isinstance(value, Late) else value
            for name, value in row.items()}


def valid_pairs():
    return {pair for one, other in itertools.combinations(SETTINGS, 2)
            for pair in itertools.product([(one, value) for value in SETTINGS[one]],
                                          [(other, value) for value in SETTINGS[other]])} - INVALID


@functools.cache
def _array(number):
    """Adds one column after the other.  A set of rows is a mask of bits."""
    chooser = random.Random(number)
    hardest_first = sorted(SETTINGS, key=lambda name: len(SETTINGS[name]) == 2 and name != "crl")
    for _ in range(1000):  # An array takes dozens of attempts, and some over a hundred.
        masks = {}  # (setting, value): its rows.
        if all(_add_column(chooser, name, masks) for name in hardest_first):
            return {name: [value for place in range(ROWS) for value in values
                           if masks[name, value] >> place & 1] for name, values in SETTINGS.items()}
    raise AssertionError(f"{ROWS} rows are too few for all pairs; raise ROWS")


def _add_column(chooser, name, masks):
    """Moves single rows to other values until no pair is missing or invalid.  False: it has given
    up."""
    values = SETTINGS[name]
    invalid = [[mask for key, mask in masks.items() if (key, (name, value)) in INVALID]
               for value in values]
    needed = [[mask for key, mask in masks.items() if (key, (name, value)) not in INVALID]
              for value in values]

    @functools.cache
    def faults(at, rows):
        return (sum(not rows & mask for mask in needed[at]) + (rows.bit_count() < 5)
                + sum((rows & mask).bit_count() for mask in invalid[at]))

    def faults_of(column):
        return sum(itertools.starmap(faults, enumerate(column)))

    places = chooser.sample(range(ROWS), ROWS)
    column = [sum(1 << place for place in places[at::len(values)]) for at in range(len(values))]
    for _ in range(20_000):
        if faults_of(column) == 0:
            masks.update({(name, value): rows for value, rows in zip(values, column)})
            return True
        changed = list(column)
        for _ in range(2):
            bit = 1 << chooser.randrange(ROWS)
            changed = [rows & ~bit for rows in changed]
            changed[chooser.randrange(len(values))] |= bit
        if faults_of(changed) <= faults_of(column) + (chooser.randrange(30) == 0):
            column = changed
    return False
