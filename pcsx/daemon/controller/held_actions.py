"""Probes the nodes whose claims hold back an action, and publishes what stays held.

The probes are not part of a transition, because the scheduler has already overlooked the resource
there. The DC publishes the holds in a private attribute, so that every node's status shows them.
"""

import json
from dataclasses import replace
from itertools import count
from typing import Final

from pcsx.agents.outcome import NOT_RUNNING
from pcsx.cib.state.transient import PRIVATE
from pcsx.common.lean import dataclass
from pcsx.common.status_model import HeldResource
from pcsx.daemon.controller.claim_evidence import ClaimEvidence
from pcsx.daemon.controller.hold_probes import HoldProbe, probes_for
from pcsx.daemon.controller.orders import order_of
from pcsx.daemon.ports.controller import ControllerEffect, MulticastOrder
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.messages import AttributesChanged, Orders
from pcsx.daemon.state.ownership import Claim
from pcsx.daemon.state.records import OrderId
from pcsx.pe.probing.reprobe_scopes import PURPOSE, RECONNECTS, REPROBE
from pcsx.pe.transition import GraphAction
from pcsx.ring.port import Note, Priority
from pcsx.status.holds import describe_hold
from pcsx.text.json_input import json_value
from pcsx.text.typed_json import decode
from pcsx.values import Now

CHECK_MS: Final = 1000
"""The interval at which the held actions are checked again."""
PROBE_INTERVAL_MS: Final = 10_000
FIRST_ACTION: Final = 1 << 29
"""The probes are numbered from here, so that no action of a transition has the same number."""
_ATTRIBUTE: Final = f"{PRIVATE}#held-resources"


def held_resources_of(cluster_state: ClusterState) -> list[HeldResource]:
    """Return what the DC reports as held back."""
    dc = cluster_state.node_table.nodes.get(cluster_state.dc)
    if dc is None or not cluster_state.quorum.quorate:
        return []
    try:
        return decode(list[HeldResource], json_value(dc.attributes.get(_ATTRIBUTE, "[]")))
    except ValueError:
        return []


@dataclass(slots=True)
class _Probe:
    """The last run of *wanted*. Its *order* is None once it has been answered."""

    wanted: HoldProbe
    order: OrderId | None
    sent_ms: int
    timeout_ms: int
    is_first: bool

    def is_due(self, now: Now) -> bool:
        """Return whether to repeat the probe."""
        return now.ms >= self.sent_ms + PROBE_INTERVAL_MS + (self.timeout_ms if self.order else 0)


class HeldActions:
    """The actions of the newest transition that contradict the ownership record."""

    def __init__(self, cluster_state: ClusterState, evidence: ClaimEvidence) -> None:
        self._cluster_state = cluster_state
        self._evidence = evidence
        self._actions: list[tuple[GraphAction, tuple[Claim, ...]]] = []
        self._probes: dict[tuple[str | None, bool, int], _Probe] = {}
        self._numbers = count(FIRST_ACTION)
        self._published: list[HeldResource] = []
        self.deadline_ms: int | None = 0
        self.is_plan_needed = False
        """Whether a hold has ended. The controller resets this."""
        self.is_probing = False
        """Whether a holder has not answered its first probe, which usually ends the hold."""

    def add(self, action: GraphAction, claims: tuple[Claim, ...]) -> None:
        """Hold back *action*, which needs *claims*."""
        self._actions.append((action, claims))
        self.deadline_ms = 0

    def clear(self) -> None:
        """Forget the actions, because a new transition has those that are still wanted."""
        self._actions = []
        self.deadline_ms = 0

    def forget_probes(self) -> None:
        """Forget the probes, whose orders may have been lost."""
        # A reconnection changes the membership itself. If its answer were ignored, the scheduler
        # could disconnect the node before another probe, and this would repeat without end.
        self._probes = {
            key: probe
            for key, probe in self._probes.items()
            if probe.wanted.reconnects and probe.order is not None
        }

    def record_answer(self, order: OrderId, *, is_declined: bool = False) -> None:
        """Record that *order* has been answered, if it is one of the probes."""
        for probe in self._probes.values():
            if probe.order == order:
                probe.order = None
                self.deadline_ms = 0
                if is_declined:
                    continue
                if probe.wanted.reconnects:
                    self._evidence.record_reconnection(probe.wanted.claim.node)
                else:
                    self._evidence.record_probe(probe.wanted.claim)

    def advance(self, now: Now) -> list[ControllerEffect]:
        """End the holds that evidence has ended. Probe the other holders, and report them."""
        if self.deadline_ms is None or now.ms < self.deadline_ms:
            return []

        evidence = self._evidence
        effects: list[ControllerEffect] = []
        reported: list[Claim] = []
        actions = self._actions
        self._actions = []
        self.is_probing = False

        for action, claims in actions:
            evidence.review(claims[0].role)
            conflicts = evidence.record.conflicts(claims)
            if conflicts:
                self._actions.append((action, claims))
            else:
                self.is_plan_needed = True

            for claim in conflicts:
                probes = probes_for(claim, action, self._cluster_state, evidence)
                for wanted in probes:
                    effects += self._probe_if_due(wanted, now)
                if any(map(self._awaits_first_answer, probes)):
                    self.is_probing = True
                else:
                    reported.append(claim)

        self._probes = {
            key: probe
            for key, probe in self._probes.items()
            if evidence.record.find(probe.wanted.claim)
        }
        self.deadline_ms = now.ms + CHECK_MS if self._actions else None

        # These are reported even while nothing is held, or they would only show in a failover.
        reported += [claim for claim in evidence.claims_of_removed_nodes() if claim not in reported]
        return effects + self._publish([self._describe(claim) for claim in reported])

    def _awaits_first_answer(self, wanted: HoldProbe) -> bool:
        probe = self._probes.get(wanted.key)
        return probe is not None and probe.is_first and probe.order is not None

    def _probe_if_due(self, wanted: HoldProbe, now: Now) -> list[MulticastOrder]:
        state = self._cluster_state
        last = self._probes.get(wanted.key)
        if state.view is None or (last is not None and not last.is_due(now)):
            return []

        action = wanted.action
        meta = dict(action.meta)
        meta["on_node"] = state.name_of(wanted.node)
        meta["timeout"] = str(action.timeout_ms)
        meta[PURPOSE] = REPROBE
        if wanted.reconnects:
            meta[RECONNECTS] = "true"
        probe = replace(
            action,
            id=next(self._numbers),
            task="monitor",
            key=f"{action.resource}_monitor_0",
            instance=None,
            meta=tuple(sorted(meta.items())),
            target_rc=NOT_RUNNING,
            shutdown_lock_s=None,
        )

        order = order_of(probe, state.order_term, self._evidence.transition)
        self._probes[wanted.key] = _Probe(wanted, order.id, now.ms, order.timeout_ms, last is None)
        member = state.attended.get(wanted.node, wanted.node)
        return [MulticastOrder(Orders(order.term, state.view.id, member, (order,)))]

    def _describe(self, claim: Claim) -> HeldResource:
        name = self._cluster_state.last_name_of(claim.node)
        definition = self._cluster_state.implied.get(name)
        return {
            "resource": claim.role[0],
            "role": "Promoted" if claim.promoted else "Started",
            "node": name,
            "connection": "" if definition is None else definition.resource,
            "reachable": self._evidence.holder(claim.node).is_reachable,
            "removed": not self._cluster_state.knows(claim.node),
        }

    def _publish(self, holds: list[HeldResource]) -> list[MulticastOrder | Note]:
        """Send *holds* to all nodes, unless they have them. A new view drops the attribute."""
        state = self._cluster_state
        if holds == self._published == held_resources_of(state):
            return []
        new = [hold for hold in holds if hold not in self._published]
        self._published = holds
        pairs = ((_ATTRIBUTE, json.dumps(holds) if holds else ""),)
        notes = [Note("controller", describe_hold([hold]), Priority.WARNING) for hold in new]
        return [MulticastOrder(AttributesChanged(state.me, pairs)), *notes]
