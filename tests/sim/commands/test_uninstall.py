"""`pcsx install-unit --remove` passes the same review as `pcsx cluster stop`."""

import pytest

from pcsx.errors import Failed
from pcsx.shell.commands import install_unit
from tests.sim.fencing.watchdog_commands_support import ENABLE, unarmed

REMOVE = "install-unit --remove"
STOPPING = "the daemon would be stopped now"


@pytest.fixture(autouse=True)
def _machine(monkeypatch):
    """End the command at its first step that would touch this machine."""

    def stop_daemon():
        raise Failed(STOPPING)

    monkeypatch.setattr("os.geteuid", lambda: 0)
    monkeypatch.setattr(install_unit, "_stop_daemon", stop_daemon)
    monkeypatch.setattr(install_unit, "_systemctl", lambda *_: 1)


@pytest.mark.slow
def test_uninstall_that_costs_quorum_needs_force(typed):
    cluster = unarmed()
    typed(cluster, 1, ENABLE)
    assert STOPPING in typed(cluster, 2, REMOVE).err
    typed(cluster, 1, "cluster stop")
    refusal = typed(cluster, 2, REMOVE).err
    assert "would stop all services on n3" in refusal and STOPPING not in refusal
    assert STOPPING in typed(cluster, 2, refusal.rpartition("run: pcsx ")[2]).err
    assert STOPPING in typed(cluster, 1, REMOVE).err
    # The packages' hook relies on this exit status.
    assert [typed(cluster, id, "cluster stop --dry-run").status for id in (1, 2)] == [0, 1]
    assert STOPPING not in typed(cluster, 1, f"--dry-run {REMOVE}").err


def test_last_node_can_be_uninstalled(typed):
    assert STOPPING in typed(unarmed(1), 1, REMOVE).err


def test_uninstall_of_a_needed_witness_needs_force(typed, monkeypatch):
    monkeypatch.setattr(install_unit, "_systemctl", lambda *_: 0)
    monkeypatch.setattr(install_unit.installing, "program", lambda: ["false"])
    cluster = unarmed(1)
    assert STOPPING not in typed(cluster, 1, REMOVE).err
    assert STOPPING in typed(cluster, 1, f"{REMOVE} --force").err
