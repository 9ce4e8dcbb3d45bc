"""The reader's connection to the daemon of its node, in a thread: a daemon may hang."""

from __future__ import annotations

import contextlib
import threading
import time

from pcsx.client import Client
from pcsx.errors import PcsxError
from pcsx.protocol import FenceHistory, LobbyInfo, QuorumInfo, Tool
from pcsx.sbd.mailbox import clock_s
from pcsx.sbd_report import ATTRIBUTE

_PAUSE_S = 1.0
_ANSWER_S = 10.0


def is_daemon_running() -> bool:
    """Return whether a daemon listens on this node."""
    try:
        Client().close()
    except PcsxError:
        return False
    return True


class DaemonLink:
    """Keeps the node attribute at `report`, and asks for quorum while `needs_quorum` is set."""

    def __init__(self) -> None:
        self.report = ""
        self.needs_quorum = False
        self.quorate_s = float("-inf")
        """When the last question began that found this node with quorum, and not being fenced."""
        self.reported: str | None = None
        """The attribute's value at the last question."""

    def start(self) -> None:
        """Begin to ask."""
        threading.Thread(target=self._run, name="daemon", daemon=True).start()

    def _run(self) -> None:
        while True:
            with contextlib.suppress(PcsxError, OSError), Client(timeout_s=_ANSWER_S) as client:
                while True:
                    self.ask(client)
                    time.sleep(_PAUSE_S)
            time.sleep(_PAUSE_S)

    def ask(self, client: Client) -> None:
        """Ask the daemon once. A node loses its attributes whenever it leaves the cluster."""
        began_s, report = clock_s(), self.report
        if self.needs_quorum and client.call(QuorumInfo(()))["quorate"]:
            cases = client.call(FenceHistory(client.call(LobbyInfo())["name"]))["history"]
            if not any(case["verdict"] == "pending" and case["action"] != "on" for case in cases):
                self.quorate_s = began_s
        words = ("--lifetime", "reboot", "--name", ATTRIBUTE, "--quiet")
        found = client.call(Tool("crm_attribute", (*words, "--query")))
        self.reported = "" if found["status"] else found["stdout"].strip()
        if self.reported != report:
            change = ("--update", report) if report else ("--delete",)
            client.call(Tool("crm_attribute", (*words, *change)))
