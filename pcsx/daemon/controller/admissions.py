"""The DC's bookkeeping of nodes that join and leave.

Each run of a node's daemon is a *boot* (`state/boots.py`). The DC commits the admission of a new
boot before the node gets resources. When a node leaves cleanly, it commits the end of its boot, or
else a record of the resources that the node left running. The boot of a remote node also ends when
the node has been drained and disconnected.
"""

from collections.abc import Callable

from pcsx.daemon.controller.leased_tickets import revocations
from pcsx.daemon.ports.controller import CommitFact
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.ledger import LEFT, Admitted, BootEnded, TicketDecided
from pcsx.daemon.state.left_running import LeftRunning, covers, creation_entry, deletion_entry, read
from pcsx.daemon.state.node_states import SHUTDOWN
from pcsx.ring.transport.frames import ReachReason
from pcsx.text.released_texts import cluster_author
from pcsx.values import Now


class Admissions:
    """Proposes each admission and departure once, and tracks those that are not committed yet."""

    def __init__(
        self, cluster_state: ClusterState, has_machine_stopped: Callable[[int], bool]
    ) -> None:
        self._cluster_state = cluster_state
        self._has_machine_stopped = has_machine_stopped
        self._admitting: dict[int, int] = {}
        """By node, the boot whose admission is proposed and not yet committed."""
        self._ending: dict[int, int] = {}
        """By node, the boot whose end is proposed and not yet committed."""
        self._clearing_records: set[int] = set()
        """The nodes for which the deletion of their left-running record has been proposed."""

    @property
    def is_unsettled(self) -> bool:
        """Return whether the start or the end of a boot is proposed and not yet committed."""
        return bool(self._admitting or self._ending)

    def clear(self) -> None:
        """Forget all proposals, which may never be answered."""
        self._admitting.clear()
        self._ending.clear()
        self._clearing_records.clear()

    def entries_to_commit(self, now: Now, *, at_rest: bool) -> list[CommitFact]:
        """Return the log entries to commit: admissions of new boots, and clean departures.

        *at_rest*: the controller has no work left, so nodes that have rejoined have been probed.
        """
        cluster_state = self._cluster_state
        if not cluster_state.quorum.quorate:
            return []

        effects: list[CommitFact] = []
        for id, node in sorted(cluster_state.node_table.nodes.items()):
            boot = node.boot.counter
            if node.present and cluster_state.ledger.boots.is_admitted(id, boot):  # the common case
                self._admitting.pop(id, None)
                self._ending.pop(id, None)
                continue

            if not cluster_state.must_admit(id):
                self._admitting.pop(id, None)
            elif self._admitting.get(id) != boot:
                self._admitting[id] = boot
                effects += map(CommitFact, revocations(cluster_state, now))
                effects.append(CommitFact(Admitted(id, boot)))

            # Without fencing, an absent remote node is treated like a node that has left.
            is_lost = (
                not cluster_state.fencing
                and cluster_state.is_absent(id)
                and id in cluster_state.ledger.remotes.by_id
            )
            if is_lost and not boot:  # it has not responded since the cluster started
                boot = cluster_state.newest_boot(id)

            has_left = node.why is ReachReason.LEFT or self._is_emptied(id, at_rest=at_rest)
            if not node.present and (has_left or is_lost or self._has_ended_with_machine(id)):
                is_recorded = cluster_state.is_clean_down(id) or covers(
                    cluster_state.ledger.tickets, id, node.boot
                )
                if is_recorded:
                    self._ending.pop(id, None)
                elif self._ending.get(id) != boot:
                    self._ending[id] = boot
                    if node.left_running:
                        effects.append(CommitFact(self.left_running(id, now)))
                    else:
                        effects.append(CommitFact(BootEnded(id, boot, LEFT)))
            else:
                self._ending.pop(id, None)

        # The departure of a node whose status was forgotten must not block planning.
        for id in self._ending.keys() - cluster_state.node_table.nodes.keys():
            del self._ending[id]

        for record in read(cluster_state.ledger.tickets):
            effects += self._clear_left_running(record, now, at_rest)
        return effects

    def end_lost_guests(self, now: Now) -> list[CommitFact]:
        """Return the entries to commit, if a guest that was leaving has ended with its machine.

        Such a guest is not connected again, so nothing else would ever replace its status.
        """
        is_due = any(
            not node.present and SHUTDOWN in node.attributes and self._has_machine_stopped(id)
            for id, node in self._cluster_state.node_table.nodes.items()
        )
        return self.entries_to_commit(now, at_rest=False) if is_due else []

    def _has_ended_with_machine(self, id: int) -> bool:
        """Return whether *id* is a guest or bundle node whose status has outlived its machine.

        Only a new connection would replace that status. Until then, the scheduler would see a
        second copy of each service that has failed over, and restart it again and again.
        """
        # Missing history of the machine is no proof: the end of a boot releases all its services.
        if not self._has_machine_stopped(id):
            return False
        node = self._cluster_state.node_table.nodes[id]
        return bool(node.history.active) or SHUTDOWN in node.attributes

    def _is_emptied(self, id: int, *, at_rest: bool) -> bool:
        """Return whether *id* is a remote node that was drained, and is to stay disconnected.

        Only the end of its boot tells a restarted cluster that nothing is running there.
        """
        state = self._cluster_state
        nodes = state.node_table.nodes
        name = state.name_of(id)
        node = nodes[id]
        if not state.is_standalone_remote(name) or node.why is not ReachReason.HEARD:
            return False
        if node.boot.counter != state.newest_boot(id) or node.history.active or node.starting:
            return False
        if any(host.history.may_run(name) for host in nodes.values()):
            return False

        # A refresh erases the history of a service that is still running, but not its claim.
        claimed = (claim.resource for claim in state.ledger.claims if claim.node == id)
        if any(node.history.newest(resource) is None for resource in claimed):
            return False

        # End the boot only if the controller is idle, the end is already proposed, or all members
        # are shutting down. Otherwise the connection may start again before the end is committed.
        return (
            at_rest
            or self._ending.get(id) == node.boot.counter
            or all(SHUTDOWN in nodes[host].attributes for host in state.members if host in nodes)
        )

    def left_running(self, id: int, now: Now) -> TicketDecided:
        """Return the record, for the log, of the resources that run on *id* without its daemon."""
        node_state = self._cluster_state.node_table.nodes[id]
        running_ids = node_state.history.left_running
        records = [
            record for record in node_state.history.records() if record.resource in running_ids
        ]
        by = cluster_author(self._cluster_state.name)
        wall_s = now.wall_s
        return creation_entry(id, node_state.boot, records, by=by, wall_s=wall_s)

    def _clear_left_running(self, record: LeftRunning, now: Now, at_rest: bool) -> list[CommitFact]:
        """Delete *record* if its node's boot is over, or if the node is back and was probed."""
        cluster_state = self._cluster_state
        id = record.node
        is_over = cluster_state.ledger.boots.is_over(id, record.boot.counter)

        node_state = cluster_state.node_table.nodes.get(id)
        is_remote_back = (
            id in cluster_state.ledger.remotes.by_id
            and node_state is not None
            and node_state.present
            and node_state.boot != record.boot
        )
        is_back = id in cluster_state.members or is_remote_back

        is_obsolete = is_over or (at_rest and is_back)
        if not is_obsolete:
            self._clearing_records.discard(id)
            return []

        if id in self._clearing_records:
            return []
        self._clearing_records.add(id)
        by = cluster_author(cluster_state.name)
        return [CommitFact(deletion_entry(id, by=by, wall_s=now.wall_s))]
