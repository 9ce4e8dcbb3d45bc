"""A new cluster uses its watchdogs unless it is told otherwise."""

import pytest

from pcsx.cib.properties.cluster_options import cluster_options
from tests.patching import patch_with_importers
from tests.sim.cluster import Cluster
from tests.sim.fencing.watchdog_support import WATCHDOG_MS

FOUND = {"watchdog": "/dev/sim", "driver": "i6300ESB"}


@pytest.mark.parametrize(
    ("hardware", "option", "is_used"),
    [
        ([FOUND] * 3, "", True),
        ([FOUND] * 3, "--fencing devices", False),
        ([FOUND] * 2, "", False),
        ([FOUND, FOUND, {}], "", False),
        ([FOUND, FOUND, FOUND | {"is_busy": True}], "", False),
    ],
    ids=["default", "devices", "two nodes", "missing", "busy"],
)
def test_watchdogs_are_used_if_all_of_three_nodes_have_one(
    typed, monkeypatch, hardware, option, is_used
):
    patch_with_importers(
        monkeypatch, "pcsx.shell.procedures.setup.create_cluster", lambda *_, **__: None
    )
    cluster = Cluster(1, len(hardware), watchdog_ms=WATCHDOG_MS)
    cluster.discovers_watchdogs = True
    cluster.hardware = dict(enumerate(hardware, 1))
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)

    names = " ".join(machine.name for machine in cluster.machines.values())
    ran = typed(cluster, 1, f"cluster setup sim {names} {option}")

    options = cluster_options(cluster.members()[0].member.ledger.replica.cib)
    assert (ran.status, options.fencing_enabled) == (0, True), ran.err
    assert bool(options.watchdog_timeout_ms) == is_used
    assert ("No service will start" in ran.err) != is_used
