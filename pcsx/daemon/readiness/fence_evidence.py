"""Collects and publishes this node's evidence about whether it can fence each other node.

The evidence comes from `pcsx stonith test` and from the fencer's background queries. Any member can
be ordered to fence a node, and each has its own network path to the device. So each publishes its
own results in a node attribute, and `readiness.fence_readiness` combines them. Bad results are also
stored on disk, because a restart must not turn a failed test into "checked".

The evidence about a node is discarded when its fencing configuration changes. The `basis` in a
report is the checksum of that configuration; `TargetEvidence` describes the other keys.

A restarted daemon replays its log, and so passes through old configurations. The stored evidence
is therefore kept aside until the node has *caught up* (it is online and has quorum), is used when
its `basis` matches, and is not overwritten before then.
"""

from collections.abc import Callable, Iterator, Mapping
from typing import Final

from pcsx.cib.nodes.fencing import Devices
from pcsx.common.checksums import checksum_of
from pcsx.common.readiness_model import DeviceResult, QueryResult, TargetEvidence
from pcsx.daemon.effects import Effect, WriteFenceEvidence
from pcsx.daemon.fencing.fencer import AskDevices, Fencer, FencerEvent
from pcsx.daemon.fencing.known_devices import KnownDevices
from pcsx.daemon.fencing.power_watch import BASELINE_INTERVAL_MS, cuts_power
from pcsx.daemon.ports.own_report import OwnReport
from pcsx.daemon.ports.part import CibApplied, FencingEnded, MemberPart, NewsHandler, StatusStored
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.readiness_reports import FENCE_EVIDENCE, encoded, read_fence_evidence
from pcsx.readiness.fence_results import (
    NO_RESPONSE,
    OFF,
    PASSED,
    UNLISTED,
    BackgroundQueries,
    NodeEvidence,
    result_of_test,
    without_good_results,
)
from pcsx.replies import DeviceProbe
from pcsx.ring.ring import Ring
from pcsx.values import Now, earlier

DELAY_MS: Final = 200
"""Delay from a change to the next report, so that a series of changes needs few reports."""


def fencing_checksum(known: KnownDevices, target: str) -> str:
    """Return a checksum of the levels of *target* and of the devices that can fence it."""
    devices = [known.devices.get(id) for id in known.devices_on_any_node(target)]
    settings = [(device.id, device.agent, device.params) for device in devices if device]
    return checksum_of([repr((known.devices.levels_for(target), settings)).encode()])


class FenceEvidence(MemberPart):
    """Keeps the attribute `FENCE_EVIDENCE` current. *step_fencer* passes an event to *fencer*."""

    def __init__(
        self,
        cluster_state: ClusterState,
        ring: Ring,
        fencer: Fencer,
        own_report: OwnReport,
        step_fencer: Callable[[FencerEvent, Now], list[Effect]],
    ) -> None:
        self._cluster_state = cluster_state
        self._ring = ring
        self._fencer = fencer
        self._own_report = own_report
        self._step_fencer = step_fencer

        self._evidence: dict[str, NodeEvidence] = {}
        self._stored = ""
        """The text that is on disk."""
        self._restored: Mapping[str, TargetEvidence] = {}
        """The report from before the restart, until this node has caught up with the log."""
        self._is_caught_up = False
        self._hosts = self._read_hosts()

        self._readdressed_s: dict[int, int] = {}
        """When each node last replaced all of its addresses (`moved_s`), as Unix time."""

        self._report_ms: int | None = None
        self._retry_ms: int | None = None
        """When to query the devices again that did not list their target."""
        self._has_retried = False
        self._replies: list[Callable[[], list[Effect]]] = []
        """The replies to clients that wait until the report is published."""

    def restore(self, text: str) -> None:
        """Load the evidence that was stored before the daemon restarted."""
        self._restored = read_fence_evidence.parse(text) or {}
        self._stored = text

    @property
    def deadline_ms(self) -> int | None:
        """Return when the report or the next query is due."""
        return earlier(self._report_ms, self._retry_ms)

    def news_handlers(self) -> Mapping[type, NewsHandler]:
        """Return the handlers of all events that can change the report."""
        return dict.fromkeys((CibApplied, FencingEnded, StatusStored), self.schedule_report)

    def schedule_report(self, _cause: object, now: Now) -> list[Effect]:
        """Update the report soon."""
        self._report_ms = self._report_ms or now.ms + DELAY_MS
        return []

    def record_test(self, tested: Devices, result: DeviceProbe, now: Now) -> list[Effect]:
        """Store one *result* of `pcsx stonith test` for the devices *tested*, and report it."""
        state = self._cluster_state
        known = self._fencer.known
        name = result["target"]
        device = tested.get(result["device"])
        # The result says nothing about a device that was changed while the test ran.
        if device is None or name == state.name or known.devices.get(device.id) != device:
            return []

        metadata = known.metadata_of(device.id)
        is_power_off = result["state"] == "off" and cuts_power(device, metadata, name)
        node = state.node_table.nodes.get(state.id_of(name))
        is_connected = state.is_standalone_remote(name) and node is not None and node.present
        outcome = result_of_test(
            has_answered=result["ok"],
            is_power_off=is_power_off,
            is_online=is_power_off and (is_connected or state.is_online(state.id_of(name))),
        )
        self._evidence_for(name, now).record_test(device.id, outcome, result["reason"], now.wall_s)

        # Query the device again, or an earlier fault would stay in the status for many minutes.
        if outcome == PASSED:
            self._fencer.power.query_again(device.id, name, now)

        # Refresh the node list too: the fencer does not use a device that does not list the target.
        return [*self._step_fencer(AskDevices(name), now), *self._report(now)]

    def reply_when_published(self, reply: Callable[[], list[Effect]], now: Now) -> list[Effect]:
        """Call *reply* once the results of a test, and of the lists that it refreshed, are out."""
        self._replies.append(reply)
        return self.schedule_report(None, now)

    def tick(self, now: Now) -> list[Effect]:
        """Publish the report, and query again the devices that did not list their target."""
        effects: list[Effect] = []
        if self._retry_ms is not None and now.ms >= self._retry_ms:
            self._retry_ms = None
            self._has_retried = True
            for name in [*self._evidence]:
                if any(last.result == UNLISTED for _, last in self._device_results(name)):
                    effects += self._step_fencer(AskDevices(name), now)
        self._report_ms = None
        effects += self._report(now)
        # Hold the replies until the report is complete and delivered, so that the status shows it.
        if self._fencer.known.is_querying or not self._own_report.has_arrived(FENCE_EVIDENCE):
            return effects + (self.schedule_report(None, now) if self._replies else [])
        replies = self._replies
        self._replies = []
        return effects + [effect for reply in replies for effect in reply()]

    def _report(self, now: Now) -> list[Effect]:
        """Rebuild the report from the fencer's state, publish it, and store its bad results."""
        state = self._cluster_state
        self._detect_address_changes(now)

        nodes = [(node.id, str(node.name)) for node in state.config.nodes]
        nodes += [(remote.id, remote.name) for remote in state.remotes]
        fencing_targets = {case.target for case in state.ledger.fencings.values()}
        self._evidence = {name: self._evidence_for(name, now) for _, name in nodes}

        report: dict[str, TargetEvidence] = {}
        reported_nodes = nodes if state.fencing else []
        for id, name in reported_nodes:
            target = self._evidence[name]
            results = dict(self._device_results(name))
            if name in self._restored and (readdressed_s := self._restored[name]["moved_s"]):
                self._readdressed_s.setdefault(id, readdressed_s)
            if results or id in fencing_targets or id in self._readdressed_s:
                report[name] = {
                    "basis": target.basis,
                    "since_s": target.since_s,
                    "is_changed": target.is_changed,
                    "moved_s": self._readdressed_s.get(id, 0),
                    "passed_s": target.passed_s,
                    "devices": results,
                }

            # `UNLISTED`: the device's list of nodes lacks the target. Query it until that changes.
            if any(last.result == UNLISTED for last in results.values()):
                # Only the first query is immediate. Without quorum, the restored results stay
                # unchanged, so the daemon would repeat it in a busy loop.
                is_immediate = bool(self._restored) and not self._has_retried
                self._retry_ms = self._retry_ms or now.ms + (
                    0 if is_immediate else BASELINE_INTERVAL_MS
                )

        self._is_caught_up = state.quorum.quorate and state.is_online(state.me)
        effects = self._own_report.send({FENCE_EVIDENCE: encoded(report) if report else ""}, now)
        return effects + (self._store(report) if self._is_caught_up else [])

    def _store(self, report: dict[str, TargetEvidence]) -> list[Effect]:
        """Write only the bad results of *report* to disk."""
        self._restored = {}
        bad_only = {name: without_good_results(entry) for name, entry in report.items()}
        text = encoded(bad_only) if bad_only else ""
        before = self._stored
        self._stored = text
        return [WriteFenceEvidence(text)] if text != before else []

    def _evidence_for(self, name: str, now: Now) -> NodeEvidence:
        """Return the evidence about *name*. It is reset when its fencing configuration changes."""
        basis = fencing_checksum(self._fencer.known, name)
        target = self._evidence.get(name)
        if target is None or target.basis != basis:
            if target is not None:
                self._fencer.power.schedule_power_check(now)
            # A configuration change that is replayed from the log must not clear a later fencing
            # failure.
            is_changed = target is not None and self._is_caught_up
            target = self._evidence[name] = NodeEvidence(basis, now.wall_s, is_changed)
            if (entry := self._restored.get(name)) and entry["basis"] == basis:
                target.since_s = entry["since_s"]
                target.is_changed = entry["is_changed"]
                target.passed_s = entry["passed_s"]
                target.tests = dict(entry["devices"])
        return target

    def _device_results(self, name: str) -> Iterator[tuple[str, DeviceResult]]:
        """Yield each device that this node has queried about the node *name*, with its result."""
        known = self._fencer.known
        power = self._fencer.power
        faults: dict[str, QueryResult] = {
            id: OFF if fault == "off" else NO_RESPONSE
            for id, node, fault in power.faults
            if node == name
        }
        for device in filter(None, map(known.devices.get, known.candidates(name))):
            queries = BackgroundQueries(
                is_answering=power.response_ms(device, name) is not None,
                fault=faults.get(device.id),
                covers_node=known.last_known_reach(device, name),
                needs_query=known.configured_reach(device, name) is None,
            )
            if result := self._evidence[name].update_result(device.id, queries):
                yield device.id, result

    def _read_hosts(self) -> dict[int, set[str]]:
        # Use the newest configuration: a restarted daemon replays its log, including old address
        # changes.
        nodes = self._ring.log.voters.newest.nodes
        return {node.id: {address.host for address in node.addresses} for node in nodes}

    def _detect_address_changes(self, now: Now) -> None:
        before = self._hosts
        self._hosts = self._read_hosts()
        for id, hosts in self._hosts.items():
            if id in before and hosts.isdisjoint(before[id]):
                self._readdressed_s[id] = now.wall_s
