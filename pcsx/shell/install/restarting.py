"""Restart a node's daemon with a new version while all services keep running.

The node is in maintenance during the restart, so the daemon leaves its resources running when it
stops, and no other node takes them over. The new daemon probes them. Nodes restart one at a time
(`cib/edit/restarts.py`), and only if the others keep quorum (`restart_blockers.py`).
"""

import contextlib
import time
from collections.abc import Callable
from datetime import UTC, datetime
from typing import Final

from pcsx.cib.document import Cib
from pcsx.cib.edit import restarts
from pcsx.common.releases import OLDEST_LEVEL
from pcsx.common.status_model import Status, node_named
from pcsx.errors import Conflict, Failed, NoCluster, NoQuorum, TimedOut
from pcsx.pe.read.working_set import working_set
from pcsx.protocol import GetStatus, RingStatus
from pcsx.shell.install.restart_blockers import (
    RETRY,
    RestartBlocker,
    maintenance_blocker,
    quorum_blocker,
    read_outlook,
    remote_blocker,
    turn_blocker,
)
from pcsx.shell.sources.live import LiveSource
from pcsx.status.build import status_object

REJOIN_TIMEOUT_S: Final = 300
"""How long to wait for the node to be online again with the new daemon, in seconds."""
TURN_TIMEOUT_S: Final = 600
"""How long to wait while other nodes restart, in seconds."""
SETTLE_TIMEOUT_S: Final = 30
"""How long to wait for an election or a change of votes, in seconds."""
POLL_S: Final = 0.5


class DaemonRestart:
    """One restart of the daemon behind *source*, which *restart_daemon* carries out.

    *holds_locks*: the kernel's lock manager (DLM) is in use. *is_busy_remote*: this is a remote
    node, and its daemon has started resources. *report* prints what the restart is waiting for.
    """

    def __init__(
        self,
        source: LiveSource,
        restart_daemon: Callable[[], None],
        report: Callable[[str], None],
        *,
        holds_locks: bool = False,
        is_busy_remote: bool = False,
    ) -> None:
        self._source = source
        self._restart_daemon = restart_daemon
        self._report = report
        self._holds_locks = holds_locks
        self._is_busy_remote = is_busy_remote
        self._name = ""
        """This node's name, once the daemon has reported it."""

    def run(self) -> None:
        """Restart the daemon. Raise `Failed` if that is put off, or if the node stays offline."""
        try:
            self._require_recent_cluster()
            self._status()
        except NoCluster:
            if not self._is_busy_remote:
                self._restart_daemon()
                return
        self._take_turn()
        self._restart_daemon()
        self._end_turn()

    def _require_recent_cluster(self) -> None:
        # The other nodes would reject the new daemon, which would then stop its services.
        if self._source.call(RingStatus())["feature"]["level"] < OLDEST_LEVEL:
            release = f"pcsx 0.{OLDEST_LEVEL}.0"
            why = f"not all nodes have been upgraded to {release}"
            raise _put_off(RestartBlocker(why, f"Install {release} on all nodes first."))

    def _status(self) -> Status:
        live = self._source.call(GetStatus())
        self._name = live["cluster"]["me"]
        return status_object(Cib.from_bytes(live["cib"].encode()), live, datetime.now(UTC))[0]

    # --- before the restart

    def _take_turn(self) -> None:
        """Mark this node as restarting and put it in maintenance, as soon as that is safe."""
        began = last_queued = time.monotonic()
        reported = ""
        while (blocker := self._try_turn()) is not None:
            now = time.monotonic()
            if blocker.is_queued:
                last_queued = now
            # The short limit for other obstacles runs only while no other node is restarting.
            is_overdue = now > min(began + TURN_TIMEOUT_S, last_queued + SETTLE_TIMEOUT_S)
            if is_overdue or not blocker.is_brief:
                raise _put_off(blocker)

            if blocker.is_queued and blocker.why != reported:
                self._report(f"Waiting, because {blocker.why}.")
                reported = blocker.why
            time.sleep(POLL_S)

    def _try_turn(self) -> RestartBlocker | None:
        try:
            base = self._source.cib()
            status = self._status()
            if blocker := self._find_blocker(status, base):
                return blocker
            until_s = int(time.time()) + REJOIN_TIMEOUT_S
            self._commit(base, restarts.with_restart(base, self._name, until_s))
        except (Conflict, NoQuorum, NoCluster) as error:
            hint = f"Check pcsx status, and then run: {RETRY}"
            return RestartBlocker(str(error), hint, is_brief=True)
        return None

    def _find_blocker(self, status: Status, cib: Cib) -> RestartBlocker | None:
        name = self._name
        cluster = status["cluster"]
        if self._holds_locks:
            return RestartBlocker(
                f"{name} has a cluster file system mounted and would be fenced after a restart",
                f"Drain the node before the restart: pcsx node standby {name}; {RETRY}; "
                f"pcsx node unstandby {name}",
            )
        if blocker := turn_blocker(restarts.deadlines(cib), name, time.time()):
            return blocker
        if not cluster["quorate"]:
            return RestartBlocker(
                "a restart without quorum would stop this node's resources",
                f"Restart the daemon when the cluster has quorum: {RETRY}",
                is_brief=cluster["votes"] >= cluster["needed_votes"],
            )

        work = working_set(cib, datetime.now(UTC))
        if not restarts.has_maintenance(cib, name) and (
            blocker := maintenance_blocker(self._source, work, name)
        ):
            return blocker
        if _is_remote(status, name):
            return None

        # Without fencing, a remote node stops its resources when quorum is lost, in any mode.
        is_frozen = cluster["maintenance"] and (
            cluster["fencing"]["required"]
            or not any(node["online"] and node["type"] != "member" for node in status["nodes"])
        )
        blocker = quorum_blocker(read_outlook(self._source, name), name, is_frozen=is_frozen)
        return blocker or remote_blocker(work, name)

    def _commit(self, base: Cib, new: Cib) -> None:
        # Without `exact`, two nodes that have both found nobody restarting would both go ahead.
        if new != base:
            self._source.commit(base, new, RETRY, force=("*",), exact=True)

    # --- after the restart

    def _end_turn(self) -> None:
        """Wait until this node is online, and end its maintenance."""
        name = self._name
        deadline = time.monotonic() + REJOIN_TIMEOUT_S
        while time.monotonic() < deadline:
            with contextlib.suppress(Conflict, Failed, NoCluster, NoQuorum, TimedOut):
                if _is_online(self._status(), name):
                    base = self._source.newest()
                    self._commit(base, restarts.without_restart(base, name))
                    return
            time.sleep(POLL_S)
        raise Failed(
            f"{name} is still not online {REJOIN_TIMEOUT_S} s after the restart; it remains in "
            "maintenance until it is, and its resources are not being monitored",
            "To see why, run: journalctl -u pcsx",
        )


def _put_off(blocker: RestartBlocker) -> Failed:
    opening = "the daemon was not restarted and is still running the old version"
    return Failed(f"{opening}, because {blocker.why}", blocker.hint)


def _is_remote(status: Status, name: str) -> bool:
    return any(node["name"] == name and node["type"] != "member" for node in status["nodes"])


def _is_online(status: Status, name: str) -> bool:
    node = node_named(status, name)
    if node is None or not status["cluster"]["quorate"]:
        return False
    return node["online"] and not node["pending"] and not node.get("left_running")
