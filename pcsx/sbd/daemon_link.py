"""The connection from the SBD reader (pcsx's `sbd watch`) to the local daemon.

It runs in a thread, because a hung daemon must not keep the reader from petting the watchdog.
"""

import contextlib
import threading
import time

from pcsx.cib.state.sbd_report import ATTRIBUTE
from pcsx.client import Client
from pcsx.errors import PcsxError
from pcsx.protocol import FenceHistory, NodeInfo, QuorumInfo, Tool
from pcsx.sbd.mailbox import clock_s

_POLL_S = 1.0
_TIMEOUT_S = 10.0


def is_daemon_running() -> bool:
    """Return whether a daemon is listening on this node."""
    try:
        Client().close()
    except PcsxError:
        return False
    return True


class DaemonLink:
    """Publishes `report` as a node attribute, and polls for quorum while `needs_quorum` is set."""

    def __init__(self) -> None:
        self.report = ""
        self.needs_quorum = False
        self.quorate_s = float("-inf")
        """When the last poll began that found this node quorate and not being fenced."""
        self.reported: str | None = None
        """The attribute's value at the last poll."""

    def start(self) -> None:
        """Start polling."""
        threading.Thread(target=self._run, name="daemon", daemon=True).start()

    def _run(self) -> None:
        while True:
            with contextlib.suppress(PcsxError, OSError), Client(timeout_s=_TIMEOUT_S) as client:
                while True:
                    self.poll(client)
                    time.sleep(_POLL_S)
            time.sleep(_POLL_S)

    def poll(self, client: Client) -> None:
        """Poll once. The attribute is reread, because a node that leaves the cluster loses it."""
        started_s = clock_s()
        report = self.report
        if self.needs_quorum and client.call(QuorumInfo(()))["quorate"]:
            cases = client.call(FenceHistory(client.call(NodeInfo())["name"]))["history"]
            # A quorate node that is being fenced must not keep its watchdog alive.
            if not any(case["verdict"] == "pending" and case["action"] != "on" for case in cases):
                self.quorate_s = started_s
        options = ("--lifetime", "reboot", "--name", ATTRIBUTE, "--quiet")
        query = client.call(Tool("crm_attribute", (*options, "--query")))
        self.reported = "" if query["status"] else query["stdout"].strip()
        if self.reported != report:
            change = ("--update", report) if report else ("--delete",)
            client.call(Tool("crm_attribute", (*options, *change)))
