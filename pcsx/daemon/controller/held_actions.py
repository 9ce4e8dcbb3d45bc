"""Probes the nodes whose claims hold back an action, and publishes what stays held.

The probes are not part of a transition, because the scheduler has already overlooked the resource
there. The DC publishes the holds in a private attribute, so that every node's status shows them.
"""

from __future__ import annotations

import json
from dataclasses import replace
from itertools import count
from typing import Final

from pcsx.agents.outcome import NOT_RUNNING
from pcsx.cib.state.transient import PRIVATE
from pcsx.common.lean import dataclass
from pcsx.daemon.controller.claim_evidence import ClaimEvidence
from pcsx.daemon.controller.orders import order_of
from pcsx.daemon.ports.controller import ControllerEffect, MulticastOrder
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.messages import AttributesChanged, Orders
from pcsx.daemon.state.ownership import Claim, ClaimKey
from pcsx.daemon.state.records import OrderId
from pcsx.pe import GraphAction
from pcsx.pe.probing.reprobe_scopes import PURPOSE, REPROBE
from pcsx.ring.port import Note, Priority
from pcsx.status.holds import describe_hold
from pcsx.status.model import HeldResource
from pcsx.text.json_input import json_value
from pcsx.text.typed_json import decode
from pcsx.values import Now

CHECK_MS: Final = 1000
"""The interval at which the held actions are checked again."""
PROBE_INTERVAL_MS: Final = 10_000
FIRST_ACTION: Final = 1 << 29
"""The probes are numbered from here, so that no action of a transition has the same number."""
_RESOURCE_META: Final = ("clone", "globally_unique", "master_", "promoted_", "container")
"""The prefixes of the meta attributes that describe a resource, and not one of its operations."""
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
    """The last probe for *claim*. Its *order* is None once it has been answered."""

    claim: Claim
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
        self._probes: dict[ClaimKey, _Probe] = {}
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
        self._probes.clear()

    def record_answer(self, order: OrderId, *, is_declined: bool = False) -> None:
        """Record that *order* has been answered, if it is one of the probes."""
        for probe in self._probes.values():
            if probe.order == order:
                probe.order = None
                self.deadline_ms = 0
                if not is_declined:
                    self._evidence.record_probe(probe.claim)

    def advance(self, now: Now) -> list[ControllerEffect]:
        """End the holds that evidence has ended. Probe the other holders, and report them."""
        if self.deadline_ms is None or now.ms < self.deadline_ms:
            return []
        evidence = self._evidence
        effects = list[ControllerEffect]()
        holds = list[HeldResource]()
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
                effects += self._probe_if_due(action, claim, now)
                probe = self._probes.get(claim.key)
                if probe is not None and probe.is_first and probe.order is not None:
                    self.is_probing = True
                else:
                    holds.append(self._describe(claim))
        self._probes = {
            key: probe for key, probe in self._probes.items() if evidence.record.find(probe.claim)
        }
        self.deadline_ms = now.ms + CHECK_MS if self._actions else None
        return effects + self._publish(holds)

    def _probe_if_due(self, action: GraphAction, claim: Claim, now: Now) -> list[MulticastOrder]:
        state = self._cluster_state
        evidence = self._evidence
        last = self._probes.get(claim.key)
        if state.view is None or (last is not None and not last.is_due(now)):
            return []
        if not evidence.holder(claim.node).is_reachable or evidence.is_migrating(claim):
            return []
        name = state.name_of(claim.node)
        # The holder also probes with the parameters that it has started the resource with.
        meta = {key: value for key, value in action.meta if key.startswith(_RESOURCE_META)}
        if notify := action.meta_value("notify"):
            meta["notify"] = notify
        meta |= {"on_node": name, "timeout": str(action.timeout_ms), PURPOSE: REPROBE}
        probe = replace(
            action,
            id=next(self._numbers),
            task="monitor",
            key=f"{claim.resource}_monitor_0",
            resource=claim.resource,
            instance=None,
            meta=tuple(sorted(meta.items())),
            target_rc=NOT_RUNNING,
            shutdown_lock_s=None,
        )
        order = order_of(probe, state.order_term, evidence.transition)
        self._probes[claim.key] = _Probe(claim, order.id, now.ms, order.timeout_ms, last is None)
        member = state.attended.get(claim.node, claim.node)
        return [MulticastOrder(Orders(order.term, state.view.id, member, (order,)))]

    def _describe(self, claim: Claim) -> HeldResource:
        name = self._cluster_state.name_of(claim.node)
        definition = self._cluster_state.implied.get(name)
        return {
            "resource": claim.role[0],
            "role": "Promoted" if claim.promoted else "Started",
            "node": name,
            "connection": "" if definition is None else definition.resource,
            "reachable": self._evidence.holder(claim.node).is_reachable,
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
