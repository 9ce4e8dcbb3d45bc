"""What the fencer needs to know about the nodes' SBD readers.

SBD fences a node by writing a message (a "poison pill") to shared disks. That works only if the
target runs a *reader*, the process that polls the disks and resets its machine (`pcsx/sbd/`). Each
reader reports its disks and its wait time in a node attribute.
"""

from typing import Final

from pcsx.cib.state.sbd_report import report_in
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.ring.quorum import longest_keep_ms

_WRITE_MS: Final = 20_000
"""Time for the agent to start and to write its message."""


class SbdReaders:
    """Reads the reports of the nodes' SBD readers from *cluster_state*."""

    def __init__(self, cluster_state: ClusterState) -> None:
        self._cluster_state = cluster_state

    def options_for(self, target: str) -> dict[str, str] | None:
        """Return the SBD agent's options for *target*; None if it is known to have no reader.

        If this node has no live status of the target, the agent must find the reader's mark on the
        disks instead.
        """
        cluster_state = self._cluster_state
        id = cluster_state.id_of(target)
        node = cluster_state.node_table.nodes.get(id)
        report = None if node is None else report_in(node.attributes)
        is_known = node is not None and not node.recalled and not cluster_state.is_clean_down(id)
        # Nobody would read the message, so a successful write would not mean that the node is down.
        if report is None and is_known:
            return None
        disks = ",".join(report.disks) if report else ""
        return {"reader_disks": disks, "quorum_ms": str(longest_keep_ms(cluster_state.config))}

    @property
    def limit_ms(self) -> int:
        """Return the timeout that SBD fencing needs, in ms; 0 if no node has a reader."""
        cluster_state = self._cluster_state
        reports = (report_in(node.attributes) for node in cluster_state.node_table.nodes.values())
        wait_s = max((report.wait_s for report in reports if report), default=0)
        if not wait_s:
            return 0
        wait_ms = wait_s * 1100  # with a margin of 10 %
        return wait_ms + longest_keep_ms(cluster_state.config) + _WRITE_MS
