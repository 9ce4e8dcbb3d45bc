"""Ends the maintenance of an upgrade's restart if its command was killed or has given up.

An upgrade puts a node into maintenance while its daemon restarts, and *marks* it with a node
attribute that holds a deadline. After the deadline, both are removed here.

Every member does this, because in the middle of an upgrade the leader may be too old to know of it.
"""

from collections.abc import Callable, Mapping
from typing import Final

from pcsx.cib.changes.patch import diff
from pcsx.cib.edit.restarts import deadlines, without_restart
from pcsx.cib.security.subject import DAEMON, Subject
from pcsx.daemon.effects import Effect
from pcsx.daemon.ports.part import CibApplied, MemberPart, NewsHandler
from pcsx.daemon.routing.leader_requests import LeaderRequest, LeaderRequests
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.node_states import SHUTDOWN
from pcsx.protocol import Commit
from pcsx.ring.transport.frames import Boot
from pcsx.values import Now

CHECK_MS: Final = 5000


class AbandonedRestarts(MemberPart):
    """Removes the expired marks of `cib/edit/restarts.py`.

    *next_change_number* returns a number that is unique within this *boot* of the daemon.
    """

    def __init__(
        self,
        cluster_state: ClusterState,
        to_leader: LeaderRequests,
        boot: Boot,
        next_change_number: Callable[[], int],
    ) -> None:
        self._cluster_state = cluster_state
        self._to_leader = to_leader
        self._boot = boot
        self._next_change_number = next_change_number
        self._check_ms: int | None = None

    @property
    def deadline_ms(self) -> int | None:
        """Return when to look at the marks again; None if there are none."""
        return self._check_ms

    def news_handlers(self) -> Mapping[type, NewsHandler]:
        """Return the handler of a new configuration."""
        return {CibApplied: lambda _, now: self.schedule_check(now)}

    def schedule_check(self, now: Now) -> list[Effect]:
        """Check the marks soon, if there are any."""
        if self._check_ms is None and deadlines(self._cluster_state.ledger.replica.cib):
            self._check_ms = now.ms + CHECK_MS
        return []

    def tick(self, now: Now) -> list[Effect]:
        """Ask the leader to end the restarts that are overdue, of nodes that are online."""
        self._check_ms = None
        self.schedule_check(now)

        old = new = self._cluster_state.ledger.replica.cib
        for name, until_s in deadlines(old).items():
            # Without maintenance, a node whose daemon does not start would be fenced, although its
            # services are running.
            if until_s < now.wall.timestamp() and self._is_staying(name):
                new = without_restart(new, name)
        if new is old or not self._cluster_state.quorum.quorate:
            return []

        version = old.version
        client = f"restart-{self._cluster_state.me}-{self._boot.counter}"
        commit = Commit(
            base=(version.admin_epoch, version.epoch, version.num_updates),
            base_digest=old.digest,
            patch=diff(old, new).to_bytes().decode(),
            command="end the maintenance of an interrupted restart",
            client=client,
            seq=self._next_change_number(),
            force=("*",),
            exact=True,
        )
        request = LeaderRequest(commit, Subject(DAEMON).to_text(), lambda _reply, _last: [])
        return self._to_leader.ask(request, now)

    def _is_staying(self, name: str) -> bool:
        id = self._cluster_state.id_of(name)
        node = self._cluster_state.node_table.nodes.get(id)
        return node is not None and node.present and SHUTDOWN not in node.attributes
