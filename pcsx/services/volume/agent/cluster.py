"""The agent's interface to pcsx: the record, the nodes' reports, requests, score and health."""

import contextlib
import re
import signal
import time
from collections.abc import Callable, Iterator
from functools import cached_property
from typing import Final

from pcsx.common.health import AgentHealth
from pcsx.services.ocf.call import ActionFailed
from pcsx.services.ocf.records import StoredRecord
from pcsx.services.ocf.tools import (
    call_tool,
    publish_attribute,
    publish_health,
    publish_score,
    read_failure_timeout_ms,
    read_lineage,
    read_node_addresses,
    wake_peers,
)
from pcsx.services.volume.integrity import IntegrityRecord, integrity_name, parse_integrity
from pcsx.services.volume.record import (
    RECORD_SET,
    NodeReport,
    VolumeRecord,
    parse_record,
    parse_report,
    record_name,
    report_name,
)

_COMMIT_S: Final = 15
"""How long a write waits for a leader. It must not take a monitor past its timeout."""
_RETRY_S: Final = 0.1


class VolumeCluster:
    """The cluster, as one call of the agent on *node* sees it."""

    def __init__(self, volume: str, resource: str, node: str) -> None:
        self._resource = resource
        self._node = node
        self._record = StoredRecord(RECORD_SET, record_name(volume))
        self._integrity = StoredRecord(RECORD_SET, integrity_name(volume))
        self._report = report_name(volume)
        self._request = (f"--node={node}", f"--name={record_name(volume)}")
        self._last_read = ""

    def read_record(self) -> VolumeRecord | None:
        """Return this node's copy of the record, which may be behind."""
        self._last_read = self._record.read()
        return parse_record(self._last_read)

    def replace_record(self, record: VolumeRecord) -> bool:
        """Commit *record* in place of the one that was read last, and return whether that worked.

        Raise `ActionFailed` without quorum.
        """
        with _time_limit(_COMMIT_S):
            is_committed = self._record.replace(self._last_read, record.text())
        if is_committed:
            self._last_read = record.text()
        return is_committed

    def read_integrity(self) -> IntegrityRecord:
        """Return this node's copy of the integrity record, which may be behind."""
        return parse_integrity(self._integrity.read())

    def revise_integrity(
        self, revision: Callable[[IntegrityRecord], IntegrityRecord], limit_s: int = _COMMIT_S
    ) -> IntegrityRecord:
        """Commit the integrity record that *revision* derives, and return the one it replaced."""
        deadline = time.monotonic() + limit_s
        while time.monotonic() < deadline:
            text = self._integrity.read()
            old = parse_integrity(text)
            new = revision(old)._replace(revision=old.revision + 1)
            with _time_limit(limit_s):
                if self._integrity.replace(text, new.text()):
                    return old
            time.sleep(_RETRY_S)
        raise ActionFailed("the volume's integrity record keeps changing")

    def has_quorum(self) -> bool:
        return call_tool("crm_node", "--quorum") == "1"

    @cached_property
    def failure_timeout_ms(self) -> int:
        """How long a node may be silent before the cluster regards it as failed."""
        return read_failure_timeout_ms()

    @cached_property
    def addresses(self) -> dict[str, str]:
        """The address of each node of the cluster, by its name."""
        return read_node_addresses()

    @cached_property
    def lineage(self) -> str:
        """The id of the cluster's log."""
        return read_lineage()

    def read_reports(self) -> dict[str, NodeReport]:
        """Return the reports of the other nodes that are online."""
        online = set(call_tool("crm_node", "--partition").split()) - {self._node}
        listing = call_tool("attrd_updater", "--query", "--all", f"--name={self._report}")
        values = re.findall(r'host="([^"]+)" value="(.*)"$', listing, re.MULTILINE)
        reports = {node: parse_report(text) for node, text in values if node in online}
        return {node: report for node, report in reports.items() if report is not None}

    def read_request(self) -> str:
        """Return what an administrator has asked of this node, or ""."""
        return call_tool("crm_attribute", *self._request, "--query", "--quiet")

    def clear_request(self) -> None:
        with _time_limit(_COMMIT_S):
            call_tool("crm_attribute", *self._request, "--delete")

    def publish_report(self, report: NodeReport) -> None:
        if publish_attribute(self._report, report.text()):
            self.wake_peers()

    def wake_peers(self) -> None:
        """Have the other instances run their monitors now, because they have something to do."""
        wake_peers()

    def publish_state(self, score: int | None, health: AgentHealth) -> None:
        """Set the promotion score, and the health that the status shows."""
        # A constraint would outweigh a missing score, and get the primary demoted in vain.
        publish_score(self._resource, "-INFINITY" if score is None else str(score))
        publish_health(self._resource, health)

    def withdraw(self) -> None:
        """Remove all that this node has published."""
        publish_score(self._resource, "")
        publish_health(self._resource, AgentHealth())
        publish_attribute(self._report, "")


@contextlib.contextmanager
def _time_limit(seconds: int) -> Iterator[None]:
    def give_up(*_: object) -> None:
        raise ActionFailed(f"the cluster has not committed a change within {seconds} s")

    signal.signal(signal.SIGALRM, give_up)
    signal.alarm(seconds)
    try:
        yield
    finally:
        signal.alarm(0)
