"""Reports latent faults of this node: bad links, an unreachable witness, a failing state disk.

They cause no outage yet, but reduce redundancy. The report is a node attribute, which `pcsx status`
and failover readiness read. `OwnFaults` explains the kinds of faults, such as `narrow`.
"""

from collections.abc import Mapping
from typing import Final, Literal, NamedTuple

from pcsx.common.readiness_model import DiskFault, FaultyLink, OwnFaults
from pcsx.daemon.effects import Effect
from pcsx.daemon.ports.own_report import OwnReport
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.readiness_reports import OWN_FAULTS, encoded
from pcsx.readiness.link_quality import LinkQuality, is_link_down
from pcsx.replies import PeerStats
from pcsx.ring.port import Note, Priority, SendFrame
from pcsx.ring.ring import Ring
from pcsx.ring.transport.frames import AskStats
from pcsx.values import Now

MIN_DURATION_MS: Final = 4000
"""A fault is reported once it has lasted this long, that is, at the second check."""

_Kind = Literal["links", "narrow", "lossy", "witness", "disk"]


class _Fault(NamedTuple):
    """One fault. Its *kind* is a key of `OwnFaults`, and *link* is a link's number."""

    kind: _Kind
    peer: str = ""
    link: int = 0
    disk: DiskFault = ""


_DESCRIPTIONS: Final = {
    "disk": "the state directory {state} {disk}",
    "links": "link {link} to {peer} {state} down",
    "narrow": "link {link} to {peer} {state} losing large packets",
    "lossy": "link {link} from {peer} {state} losing packets",
}
"""The journal line for each kind of fault. The witness is logged elsewhere."""


class LocalFaults:
    """Reports the faults to all members, and logs when each begins and ends."""

    def __init__(self, cluster_state: ClusterState, ring: Ring, own_report: OwnReport) -> None:
        self._cluster_state = cluster_state
        self._ring = ring
        self._own_report = own_report
        self._since_ms: dict[_Fault, int] = {}
        """When each present fault began, including those that are too recent to report."""
        self._reported: list[_Fault] = []
        self._qualities: dict[tuple[int, int, str], LinkQuality] = {}
        """The links that are up, by peer id, the peer's restart counter, and address."""

    def check_faults(self, now: Now) -> list[Effect]:
        """Check the witness and the members' releases. This is called every few seconds.

        It also asks the heart for link statistics, which arrive in `check_links`.
        """
        state = self._cluster_state
        log = self._ring.log
        is_witness_down = log.voters.has_witness and not log.witness_reachable
        effects = self._update_faults(
            "witness", [_Fault("witness")] if is_witness_down else [], now
        )
        if len(state.members) > 1:
            return [*effects, SendFrame(AskStats())]
        return effects + self.check_links({}, now)  # no peer is left, so clear the link faults

    def check_links(self, peers: Mapping[str, PeerStats], now: Now) -> list[Effect]:
        """Find the bad links in the heartbeat statistics of the *peers*, which are by node id."""
        state = self._cluster_state
        timers = state.config.timers

        # keep only the links that are still up
        previous = self._qualities
        self._qualities = {}
        faults: dict[_Kind, list[_Fault]] = {"links": [], "narrow": [], "lossy": []}
        for id in filter(state.is_online, state.members):
            peer = state.name_of(id)
            links = peers[str(id)]["links"] if str(id) in peers else []
            for number, link in enumerate(links):
                if is_link_down(link, timers):
                    if len(links) > 1:  # losing the only link is a node failure, not a link fault
                        faults["links"].append(_Fault("links", peer, number))
                    continue

                path = (id, state.newest_boot(id), link["address"])
                quality = self._qualities[path] = previous.get(path) or LinkQuality()
                quality.observe(link, timers, now.ms)
                if quality.drops_large_packets:
                    faults["narrow"].append(_Fault("narrow", peer, number))
                if quality.is_lossy:
                    faults["lossy"].append(_Fault("lossy", peer, number))

        return [effect for key in faults for effect in self._update_faults(key, faults[key], now)]

    def record_disk_state(self, fault: DiskFault, now: Now) -> list[Effect]:
        """Record the *fault* of the state directory, or that it has none."""
        return self._update_faults("disk", [_Fault("disk", disk=fault)] if fault else [], now)

    def _update_faults(self, kind: _Kind, current: list[_Fault], now: Now) -> list[Effect]:
        """Replace the faults of this *kind* by *current*, and report those that have lasted."""
        previous = self._since_ms
        self._since_ms = {fault: since for fault, since in previous.items() if fault.kind != kind}
        self._since_ms |= {fault: previous.get(fault, now.ms) for fault in current}
        lasting = sorted(
            fault for fault, since in self._since_ms.items() if now.ms - since >= MIN_DURATION_MS
        )
        before = self._reported
        self._reported = lasting
        if lasting == before:
            return []
        begun_or_ended = set(before).symmetric_difference(lasting)
        changed = sorted(fault for fault in begun_or_ended if fault.kind in _DESCRIPTIONS)
        notes = [_note(fault, has_begun=fault in lasting) for fault in changed]
        text = encoded(_report_of(lasting)) if lasting else ""  # "" deletes the attribute
        return [*notes, *self._own_report.send({OWN_FAULTS: text}, now)]


def _report_of(faults: list[_Fault]) -> OwnFaults:
    def links(kind: _Kind) -> list[FaultyLink]:
        return [FaultyLink(fault.peer, fault.link) for fault in faults if fault.kind == kind]

    return {
        "links": links("links"),
        "narrow": links("narrow"),
        "lossy": links("lossy"),
        "witness": any(fault.kind == "witness" for fault in faults),
        "disk": next((fault.disk for fault in faults if fault.disk), ""),
    }


def _note(fault: _Fault, *, has_begun: bool) -> Note:
    state = "is" if has_begun else "is no longer"
    text = _DESCRIPTIONS[fault.kind].format(state=state, **fault._asdict())
    return Note("node", text, Priority.WARNING if has_begun else Priority.NOTICE)
