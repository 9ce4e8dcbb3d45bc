"""Real daemons: silent faults get their line, and a configuration is checked before its commit."""

import shutil

import pytest

from pcsx.cib.document import Cib
from pcsx.client import Client
from pcsx.errors import Severity
from pcsx.protocol import GetCib
from pcsx.shell.nodes.readiness import check_start_readiness
from tests.loopback.conftest import Daemons
from tests.loopback.witness_support import Stand, stand, until_answers
from tests.waiting import until

__all__ = ["stand"]
pytestmark = pytest.mark.slow


def must(daemons: Daemons, at: str, *words: str) -> None:
    ran = daemons.run(at, *words)
    assert ran.returncode == 0, ran.stderr


def until_shown(daemons: Daemons, at: str, *texts: str) -> None:
    def is_shown() -> bool:
        line = daemons.run(at, "status", "--check").stdout
        return all(text in line for text in texts)

    until(is_shown, 60, f"the status on {at} has {texts}", 0.5)


def test_a_dead_witness_and_a_deleted_state_are_in_the_status(daemons: Daemons, stand: Stand):
    daemons.start("n1", "n2")
    must(daemons, "n1", "cluster", "setup", "web", *daemons.words("n1", "n2"))
    must(daemons, "n1", "property", "set", "stonith-enabled=false")
    until(lambda: stand.run("token").returncode == 0, 60, "the witness runs")
    must(daemons, "n1", "quorum", "witness", "add", stand.run("token").stdout.strip())
    until_answers(daemons, "n2")
    until_shown(daemons, "n1", "Failover readiness: tolerates 1 node failure")
    stand.end()
    lost = "If n1 or n2 fails, quorum is lost: the witness cannot vote."
    until_shown(daemons, "n2", "The witness is not responding to n1 and n2", lost)
    stand.start()
    until_shown(daemons, "n1", "Failover readiness: tolerates 1 node failure")
    (log,) = daemons["n2"].log.parent.rglob("wal")
    shutil.rmtree(log.parent)
    until_shown(daemons, "n1", "The state directory of n2 was deleted", "n1 must not fail")


def test_a_long_wait_of_the_dc_is_shown_on_every_node(cluster: Daemons):
    must(cluster, "n1", "property", "set", "stonith-enabled=false")
    slow = (
        "ocf:pcsx:dummy",
        "delay=50",
        "op",
        "start",
        "timeout=60s",
        "op",
        "monitor",
        "timeout=60s",
    )
    must(cluster, "n1", "resource", "create", "slow", *slow)
    for name in ("n1", "n2", "n3"):
        until_shown(cluster, name, "Waiting for")


def test_a_configuration_is_checked_before_its_commit(cluster: Daemons, monkeypatch):
    monkeypatch.setenv("PCSX_SOCKET", cluster["n2"].socket)
    with Client() as client:
        text = client.call(GetCib())["cib"]
    resources = (
        '<resources><primitive id="good" class="ocf" provider="pcsx" type="dummy"/>'
        '<primitive id="bad" class="ocf" provider="none" type="Such"/></resources>'
    )
    new = Cib.from_bytes(text.replace("<resources/>", resources).encode())
    (finding,) = check_start_readiness(new)
    assert (finding.severity, finding.subject) == (Severity.ERROR, "bad")
    assert finding.text.startswith("bad cannot start on n1, n2 and n3: its agent ocf:none:Such")
    assert check_start_readiness(new, ["good"]) == check_start_readiness() == []
    assert "bad" not in cluster.run("n1", "status").stdout
