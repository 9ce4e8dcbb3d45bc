"""The restart with a new version, against a cluster that is a few dicts."""

from __future__ import annotations

from typing import Any

import pytest

from pcsx.errors import Failed
from pcsx.shell import restarting


class Town:
    """One node's view of a cluster; `done` has what was asked for, in order."""

    def __init__(self, *, quorate: bool = True, maintenance: bool = False, away: int = 2) -> None:
        self.done: list[str] = []
        self.quorate, self.maintenance, self.away = quorate, maintenance, away
        self.in_cluster, self.type = True, "member"
        self.outdated: list[str] = []

    def status(self) -> dict[str, Any] | None:
        is_online = "restart" not in self.done or self.away <= 0
        self.away -= "restart" in self.done
        if not self.in_cluster or (not is_online and self.away % 2):
            return None
        node = {"name": "n2", "online": is_online, "pending": False, "left_running": [],
                "maintenance": self.maintenance, "type": self.type}  # fmt: skip
        cluster = {"me": "n2", "quorate": self.quorate, "maintenance": False}
        return {"cluster": cluster, "nodes": [{"name": "n1", "online": True}, node]}

    def maintain(self, node: str, on: bool) -> None:
        self.done.append(f"{node} {'in' if on else 'out'}")

    def restart(self, back_s: float = 60) -> list[str]:
        restarting.restart(
            self.status, self.maintain, lambda: self.done.append("restart"),
            outdated=lambda: self.outdated, back_s=back_s,
        )  # fmt: skip
        return self.done


@pytest.fixture(autouse=True)
def no_wait(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(restarting, "POLL_S", 0)


def test_resources_are_left_alone_until_the_node_is_back():
    town = Town(away=5)
    assert town.restart() == ["n2 in", "restart", "n2 out"]
    assert town.away <= 0


def test_a_node_in_maintenance_stays_in_it():
    assert Town(maintenance=True).restart() == ["restart"]


@pytest.mark.parametrize("kind", ["remote", "guest"])
def test_resources_of_a_remote_node_are_left_alone_too(kind):
    town = Town()
    town.type, town.outdated = kind, ["n2", "the witness"]
    assert town.restart() == ["n2 in", "restart", "n2 out"]


def test_beside_an_old_member_a_remote_node_is_restarted_only_outside_of_maintenance():
    town = Town(maintenance=True)
    town.type, town.outdated = "remote", ["n1"]
    with pytest.raises(Failed, match="must first move off"):
        town.restart()
    town.maintenance = False
    assert town.restart() == ["restart"]


def test_a_node_in_no_cluster_is_just_restarted():
    town = Town()
    town.in_cluster = False
    assert town.restart() == ["restart"]


def test_without_quorum_the_old_daemon_runs_on():
    town = Town(quorate=False)
    with pytest.raises(Failed, match="without quorum"):
        town.restart()
    assert town.done == []


def test_a_node_that_does_not_come_back_stays_in_maintenance():
    town = Town(away=10**9)
    with pytest.raises(Failed, match="in maintenance"):
        town.restart(back_s=0.05)
    assert town.done == ["n2 in", "restart"]


def test_a_node_with_a_cluster_file_system_goes_on_with_the_old_version():
    town = Town()
    with pytest.raises(Failed, match="would be fenced after a restart") as refused:
        restarting.restart(
            town.status, town.maintain, lambda: town.done.append("restart"), holds_locks=True
        )
    assert town.done == []
    assert "pcsx node standby n2" in refused.value.hint
