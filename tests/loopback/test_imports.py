"""No process that a failover depends on waits for the disk to import a module."""

import os
import signal

from tests.loopback.conftest import Daemons
from tests.rigs import RIGS

COMMANDS = (
    "property set stonith-enabled=false",
    "resource create web ocf:pcsx:dummy --wait",
    "constraint location web rule score=10 date gt 2020-01-01",
    "status --full",
    "history",
    "why web",
    "node standby n2 --wait",
    "node unstandby n2 --wait",
    "resource cleanup web",
)


def test_running_daemons_import_nothing(daemons: Daemons, monkeypatch):
    with monkeypatch.context() as patch:
        patch.syspath_prepend(RIGS / "late_imports")
        daemons.start()

    for words in (" ".join(["cluster setup prod", *daemons.words()]), *COMMANDS):
        ran = daemons.run("n1", *words.split())
        assert ran.returncode == 0, ran.stderr

    # The supervisor reports the crash to the other nodes, and starts a new heart and brain.
    supervisor = daemons["n3"].daemon.pid
    with open(f"/proc/{supervisor}/task/{supervisor}/children") as children:
        os.kill(int(children.read().split()[0]), signal.SIGKILL)
    daemons.until("n3", "status", holds=lambda _: "restarting" in daemons["n3"].log.read_text())
    daemons.until_online("n3", 3)

    lines = [line for node in daemons.nodes.nodes for line in node.log.read_text().splitlines()]
    assert lines.count("watching imports") >= 3
    assert {line for line in lines if "late import" in line} == set()
