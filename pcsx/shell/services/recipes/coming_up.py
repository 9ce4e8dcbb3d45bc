"""Wait until the services of a recipe or a file are up, and print the progress.

A service is up when its resources are running, its clones are promoted, and its health checks pass.
"""

import time
from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import suppress
from typing import Final

from pcsx.agents.invoke import unit_of_resource
from pcsx.catalog.tables import ADDRESS_AGENTS, ADDRESS_MOVERS
from pcsx.common.health import STABLE_S, ReplicaState
from pcsx.common.status_model import DaemonNode
from pcsx.errors import Failed, PcsxError, TimedOut
from pcsx.pe.model import Clone, Primitive, Role
from pcsx.protocol import GetStatus, WaitIdle
from pcsx.shell.agents.last_output import output_of_failed
from pcsx.shell.change.waiting import wait_for_wanted, wait_only_for_affected
from pcsx.shell.context import WAIT_S
from pcsx.shell.core.run import Run
from pcsx.shell.nodes.checks import try_checks
from pcsx.shell.output.running import read_now
from pcsx.shell.procedures.clients import find_moving_address, find_unreached
from pcsx.shell.services.recipes.recipe import Replicas
from pcsx.shell.sources.live import LiveSource, fail_counts
from pcsx.status.agent_health import agent_health_of

POLL_INTERVAL_S: Final = 0.5
STALL_TIMEOUT_S: Final = 120.0
"""How long an idle cluster may go without progress on promotion or checks, in seconds."""


class ComingUp:
    """Waits for the top-level resources *ids*, which the command *run* has committed.

    *find_awaited* returns what else is missing, from the states of the replicas.
    """

    def __init__(
        self,
        run: Run,
        ids: Collection[str],
        find_awaited: Callable[[Replicas], list[str]] = lambda _replicas: [],
    ) -> None:
        self._find_awaited = find_awaited
        self._replicas: Replicas = {}
        self._run = run
        self._ids = ids
        self._wait_s = run.wait_s or WAIT_S
        self._started_at_s = self._last_progress_s = time.monotonic()
        self._printed_states: dict[tuple[str, str], str] = {}
        self._instances: list[Primitive] = []
        self._fail_count = 0
        self._route_faults: list[str] = []
        """Why addresses do not point to their service. Their start succeeds regardless."""

    def wait(self, *, is_verified: bool = False) -> None:
        """Return when the service is up; raise `Failed` or `TimedOut` if it does not come up.

        If it *is_verified*, the cluster has already seen that it stays up and answers.
        """
        try:
            self._wait_until_up(is_verified=is_verified)
        except PcsxError:
            with suppress(PcsxError):  # it must not replace the error
                work = read_now(self._run.source.cib())
                for line in output_of_failed(self._run, work, self._ids):
                    self._run.note(line)
            raise

    def _wait_until_up(self, *, is_verified: bool) -> None:
        wait_only_for_affected(self._run, self._run.wanted)
        while True:
            is_idle = self._poll()
            if (is_idle and not self._unpromoted()) or self._fail_count:
                break
            self._pause_or_time_out(self._unpromoted() or ["the service is still starting"])
        wait_for_wanted(self._run, time.monotonic() - self._started_at_s)

        # Now wait for the promotions and the health checks. Any further failure is an error.
        self._poll()
        earlier_fail_count = self._fail_count
        while True:
            pending = self._unpromoted() or list(self._failing_checks())
            pending += self._find_awaited(self._replicas)
            pending += self._list_moving_addresses()
            self._poll()
            if self._fail_count > earlier_fail_count:
                raise Failed("\n".join(["the service has failed", *pending]), "pcsx status")
            if not pending:
                break
            self._pause_or_time_out(pending)

        if self._route_faults:
            raise Failed(
                "\n".join(self._route_faults), "The cluster keeps trying; see pcsx status."
            )

        if is_verified:
            return

        has_unit = any(unit_of_resource(rsc.agent, rsc.id) for rsc in self._instances)
        if self._run.changed and has_unit:
            self._require_stable()
        self._warn_if_unreached()

    def _list_moving_addresses(self) -> list[str]:
        movers = {rsc.base_id for rsc in self._instances if rsc.agent in ADDRESS_MOVERS}
        moving = find_moving_address(self._run, movers) if movers else None
        return [moving.why] if moving else []

    def _warn_if_unreached(self) -> None:
        """Report a virtual IP that only its own node can reach, as on most rented machines."""
        if any(rsc.agent[2] in ADDRESS_AGENTS for rsc in self._instances):
            ids = {rsc.base_id for rsc in self._instances}
            remaining_s = self._started_at_s + self._wait_s - time.monotonic()
            self._run.judge(find_unreached(self._run, ids, remaining_s))

    def _require_stable(self) -> None:
        """Keep watching, because a unit's start succeeds before its program has done anything."""
        until_s = time.monotonic() + STABLE_S
        fail_count = self._fail_count
        while time.monotonic() < until_s:
            time.sleep(POLL_INTERVAL_S)
            self._poll()
            if self._fail_count > fail_count:
                raise Failed("the service has exited just after its start", "pcsx status")

    def _poll(self) -> bool:
        """Read the state and print what changed; return whether the service has settled."""
        source = self._run.source
        reply = source.call(WaitIdle(int(POLL_INTERVAL_S * 1000)))
        cib = source.cib()
        is_idle = reply["rested"] or (
            isinstance(source, LiveSource) and source.is_scope_idle(reply, cib)
        )

        top_resources = (top for top in read_now(cib).resources if top.id in self._ids)
        self._instances = [
            instance for top in top_resources for instance in top.primitives() if instance.active
        ]
        self._fail_count = sum(n for id, n in fail_counts(cib).items() if id in self._ids)

        nodes = source.call(GetStatus())["nodes"]
        health = {node["name"]: node.get("agent_health", {}) for node in nodes}
        self._replicas = _list_replicas(nodes)
        self._route_faults = [
            f"{instance.id} on {node['name']}: {report.text}"
            for node in nodes
            for instance in self._instances
            if instance.agent in ADDRESS_MOVERS
            and (report := agent_health_of(node).get(instance.base_id))
            and report.severity == "critical"
        ]

        for instance in self._instances:
            id = instance.base_id
            node = instance.active[0].name
            role = "failed" if instance.failed else instance.role.name.lower()
            state = ", ".join(filter(None, (role, health.get(node, {}).get(id))))
            if self._printed_states.get((id, node)) != state and not instance.pending_task:
                self._last_progress_s = time.monotonic()
                self._printed_states[id, node] = state
                self._run.progress({"text": f"{id} on {node}: {state}"})

        if not is_idle and not self._fail_count:
            self._last_progress_s = time.monotonic()
        return is_idle

    def _unpromoted(self) -> list[str]:
        """Return a line for each clone that has fewer promoted instances than it should."""
        clones: dict[str, list[Primitive]] = {}
        for instance in self._instances:
            if (
                instance.promotable
                and instance.managed
                and instance.target_role is not Role.UNPROMOTED
            ):
                clones.setdefault(instance.base_id, []).append(instance)
        pending = []
        for id, instances in clones.items():
            top = instances[0].top
            wanted = min(len(instances), top.promoted_max) if isinstance(top, Clone) else 0
            count = sum(instance.role is Role.PROMOTED for instance in instances)
            if count < wanted:
                pending.append(f"{id} is promoted on {count} of {wanted} nodes")
        return pending

    def _failing_checks(self) -> Iterator[str]:
        self._run.reread()
        for id in sorted({instance.base_id for instance in self._instances}):
            for result in try_checks(self._run, id):
                if result.holds is False:
                    yield (
                        f"the health check {result.check} is failing on {result.node}: "
                        f"{result.answer}"
                    )

    def _pause_or_time_out(self, pending: list[str]) -> None:
        """Sleep briefly, or raise an error that lists *pending* on a timeout or a stall."""
        now_s = time.monotonic()
        hint = "The cluster is still applying the changes. To see the progress, run pcsx status."
        if now_s - self._started_at_s >= self._wait_s:
            raise TimedOut("; ".join(pending), self._wait_s, hint)
        if now_s - self._last_progress_s >= STALL_TIMEOUT_S:
            raise Failed("\n".join(pending), hint)
        time.sleep(POLL_INTERVAL_S / 5)


def _list_replicas(nodes: Iterable[DaemonNode]) -> Replicas:
    replicas: dict[str, list[ReplicaState]] = {}
    for node in nodes:
        for id, fields in node.get("health_fields", {}).items():
            replicas.setdefault(id, []).append(fields.get("replica", {}))
    return replicas
