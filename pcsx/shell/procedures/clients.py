"""Apply the daemon's verdicts on virtual IPs (`readiness/reachability.py`) to a command."""

import time
from collections.abc import Collection
from typing import Final

from pcsx.common.health import Condition
from pcsx.common.readiness_model import AddressReach
from pcsx.errors import Finding
from pcsx.protocol import GetStatus
from pcsx.readiness.decoding import decode_facts
from pcsx.readiness.reach_ratings import describe_target, is_silent, never_reached_problem
from pcsx.readiness.reachability import BRIEF_S, RETRY_S, SLOW_MOVE_S
from pcsx.shell.change.temporary import POLL_INTERVAL_S, retry
from pcsx.shell.core.run import Run
from pcsx.shell.procedures.blockers import Blocker
from pcsx.shell.procedures.session import ProcedureSession
from pcsx.status.agent_health import agent_health_of
from pcsx.text.listing import listed

VERDICT_S: Final = BRIEF_S + 2 * RETRY_S
"""How long after its start the verdict on a listening server is in the log."""
_REPORTS_S: Final = 20
"""How long to wait for the readiness checks, which find the ports of a new service."""


def read_reachability(run: Run, ids: Collection[str]) -> tuple[dict[str, AddressReach], bool]:
    """Return the virtual IPs of the primitives *ids*, and whether that list is up to date."""
    facts = decode_facts(retry(lambda: run.source.call(GetStatus())).get("reserve_facts"))
    if facts is None:
        return {}, True

    addresses = {
        id: reach
        for id, reach in facts["reachability"].items()
        if any(resource in ids for resource in reach["resources"])
    }
    members = (node["name"] for node in facts["nodes"] if not node["remote"])
    return addresses, all(name in facts["checked"] for name in members)


def await_verdicts(run: Run, ids: Collection[str], limit_s: float) -> dict[str, AddressReach]:
    """Return the virtual IPs of *ids* once the nodes have tried them, or after *limit_s*."""
    began_s = time.monotonic()
    while True:
        addresses, is_current = read_reachability(run, ids)
        waited_s = time.monotonic() - began_s
        is_trying = any(reach["state"] == "trying" for reach in addresses.values())
        patience_s = _patience_s(addresses.values(), VERDICT_S) if is_current else _REPORTS_S
        if (is_current and not is_trying) or waited_s >= min(patience_s, limit_s):
            return addresses
        time.sleep(POLL_INTERVAL_S / 2)


def find_unreached(run: Run, ids: Collection[str], limit_s: float) -> list[Finding]:
    """Return a warning for each virtual IP of the new resources *ids* that does not answer."""
    findings = []
    for id, reach in await_verdicts(run, ids, limit_s).items():
        if reach["state"] in ("idle", "unprobed", "reached"):
            continue

        if reach["was_reached"]:
            text, hint = describe_silence(reach)
        else:
            problem = never_reached_problem(id, reach)
            text = problem["text"]
            hint = problem["next"]
        findings.append(Finding.warning("reserve", id, text, hint=hint))
    return findings


def find_moving_address(run: Run, ids: Collection[str]) -> Blocker | None:
    """Return a mover among *ids* that has started, but whose address has not arrived yet."""
    for node in retry(lambda: run.source.call(GetStatus()))["nodes"]:
        for id, health in agent_health_of(node).items():
            if id in ids and node["online"] and Condition.MOVING_ADDRESS in health.conditions:
                text = f"{id} is still moving the address to {node['name']}"
                return Blocker(text, f"pcsx why {id}")
    return None


def describe_silence(reach: AddressReach) -> Blocker:
    """Return that the virtual IP does not answer on its present node."""
    if reach["state"] == "idle":
        return Blocker(f"the services at {reach['address']} are not running on one node")
    probers = listed(reach["tried_from"]) or "the other nodes"
    return Blocker(f"{describe_target(reach)} on {reach['node']} is unreachable from {probers}")


def _patience_s(addresses: Collection[AddressReach], usual_s: float) -> float:
    is_slow = any(reach["is_slow"] for reach in addresses)
    return max(usual_s, SLOW_MOVE_S + VERDICT_S) if is_slow else usual_s


class ClientAccess:
    """The virtual IPs that answered before a change. Only these are required afterwards."""

    def __init__(self, session: ProcedureSession) -> None:
        self._session = session
        self._before: dict[str, AddressReach] = {}

    def record(self, ids: Collection[str]) -> None:
        """Note the verdicts on the virtual IPs of *ids*. Call this before the change."""
        addresses, _ = read_reachability(self._session.run, ids)
        self._before = addresses | self._before

    def patience_s(self, usual_s: float) -> float:
        """Return how long the addresses may need to answer; *usual_s* unless they move slowly."""
        return _patience_s(self._before.values(), usual_s)

    def find_blocked(self, ids: Collection[str]) -> Blocker | None:
        """Return a virtual IP of *ids* that other nodes can no longer reach."""
        # Start from the current addresses, because the change may have removed some on purpose.
        addresses, _ = read_reachability(self._session.run, ids)
        for id, reach in addresses.items():
            before = self._before.get(id)
            if before is None or reach["state"] in ("idle", "reached") or reach["is_clients_only"]:
                continue

            what = f"whether clients can reach {id}"
            if reach["state"] == "unprobed":
                self._session.warn_unchecked(what, "no other node can probe it")
            elif not before["was_reached"]:
                self._session.warn_unchecked(what, "no other node has ever reached it")
            elif is_silent(before):
                self._session.warn_unchecked(what, "it was not answering before")
            elif reach["was_reached"]:  # a new address or port has no evidence yet
                return describe_silence(reach)
        return None
