"""The core of `pcsx why`: explain a resource's placement or a node's fencing.

The scheduler is run again and its reasons are collected. Each suggested remedy is first tested in a
simulation.
"""

import contextlib
import io
import shlex
from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace
from datetime import datetime
from typing import Final

import click

from pcsx.cib.document import Cib
from pcsx.cib.nodes.fence_reach import has_only_watchdog
from pcsx.cib.nodes.fencing import devices_of
from pcsx.common.status_model import FencingSummary, HeldResource
from pcsx.errors import Failed, PcsxError, unknown
from pcsx.pe.explain.remedies import (
    Remedy,
    RemedyFinder,
    RemedyOutcome,
    compare_placements,
    planned_placement,
)
from pcsx.pe.explain.why import (
    Explainer,
    Explanation,
    Statement,
    StatementCode,
    as_lines,
    is_start_blocked,
)
from pcsx.pe.model import Bundle, Clone, Primitive, Role, WorkingSet
from pcsx.pe.read.working_set import working_set
from pcsx.pe.schedule import decide
from pcsx.pe.simulation.takeover_nodes import NODES_MAX, TakeoverFinder
from pcsx.pe.simulation.whatif import inject_events
from pcsx.pe.transition import Transition
from pcsx.shell.core.run import Run
from pcsx.shell.sources.memory import MemorySource
from pcsx.status.fencing_status import awaits_lease, fencing_explanation, fencing_hold_reason
from pcsx.status.holds import describe_hold

NOT_CONFIGURED: Final = 6
"""The exit code of an agent whose parameters are missing or invalid."""
DEEP_CHECK_LEVEL: Final = 20
"""At this OCF_CHECK_LEVEL and above, a monitor usually needs additional parameters."""
_ADVICE_MAX: Final = 4


class CibExplanation:
    """Explains one CIB at one point in time. `data` collects the same results for JSON."""

    def __init__(
        self,
        cib: Cib,
        wall: datetime,
        *,
        root: click.Command | None = None,
        sanitized: bool = False,
    ) -> None:
        """Run the scheduler on *cib*. *root* is the command tree, used to simulate remedies.

        *sanitized* means that secrets in *cib* may be masked, as in files from a report.
        """
        self.cib = cib
        self.wall = wall
        self.sanitized = sanitized
        context = click.get_current_context(silent=True)
        self.root = root or (context.find_root().command if context is not None else None)

        self.work, self.transition = self.decided(cib)
        self.explainer = Explainer(self.work)
        self.is_past_transition = False
        """Whether *cib* is the input of a transition that the daemon has stored."""

        self.fencing: FencingSummary | None = None
        """The state of the cluster's fencing, if a running cluster reports it."""
        self.silent: Collection[str] = ()
        """The nodes that went offline without a clean stop, if a running cluster reports them."""
        self.takeover_waits: Mapping[str, str] = {}
        """What the status says about each node that a cluster without fencing is waiting for."""
        self.holds: Collection[HeldResource] = ()
        """What the ownership record of a running cluster holds back."""
        self.start_faults: Mapping[tuple[str, str], str] = {}
        """Why a start would fail, by resource and node, if a running cluster reports it."""
        self.data: dict[str, object] = {"wall": wall.isoformat(timespec="seconds")}

    def decided(self, cib: Cib) -> tuple[WorkingSet, Transition]:
        """Return the working set of *cib* after scheduling, and the transition."""
        work = working_set(cib, self.wall, sanitized=self.sanitized)
        return work, decide(work)

    def of_node(self, name: str) -> list[str]:
        """Return the reasons why the node *name* is, or is not, being fenced."""
        node = self.work.node_of(name)
        if node is None:
            raise self._unknown_node_error(name)

        if self._awaits_lease(node.name):
            texts = [f"{node.name} is lost, and the cluster is waiting for its lease to expire."]
        else:
            texts = self.explainer.fencing(node)
            if node.unclean and self.fencing and (explanation := self._explain_fencing(node.name)):
                texts.append(explanation)

        self.data |= {"node": node.name, "texts": texts}
        return texts

    def _unknown_node_error(self, name: str) -> Failed:
        known = [node.name for node in self.work.nodes]
        return Failed(*unknown("node", name, known, "To list the nodes, run pcsx status."))

    def of_resource(self, name: str, on: str = "", *, advise: bool = True) -> list[str]:
        """Explain why the resource *name* is where it is, or not *on* a node, and how to fix it."""
        if on and self.work.node_of(on) is None:
            raise self._unknown_node_error(on)
        primitives = self.explainer.find_primitives(name)
        if not primitives:
            hint = "To list the resources, run pcsx resource status."
            raise Failed(*unknown("resource", name, self.work.by_id, hint))

        explanations = [self.explainer.explain(primitive, on) for primitive in primitives]
        takeovers = self._find_takeovers(primitives) if advise else {}
        explanations = [
            self._with_takeovers(explanation, primitive, takeovers.get(primitive.id))
            for explanation, primitive in zip(explanations, primitives, strict=True)
        ]
        lines = as_lines(explanations)

        waits = self._fencing_waits(primitives) | self._takeover_waits(primitives)
        waits |= self._ownership_waits(primitives)
        lines += [f"  {text}" for text in waits.values()]

        depends_on: list[Explanation] = []
        for other in dict.fromkeys(name for entry in explanations for name in entry.rests_on):
            if other not in {primitive.id for primitive in primitives}:
                of_dependency = [
                    self.explainer.explain(dependency)
                    for dependency in self.explainer.find_primitives(other)
                ]
                depends_on += of_dependency
                lines += ["", f"It depends on {other}:"]
                lines += [f"  {line}" for line in as_lines(of_dependency)]

        deep_check_advice = self._deep_check_advice(primitives) if advise else []
        lines += deep_check_advice
        advice = self._advice(primitives, on) if advise and not deep_check_advice else []
        for remedy, outcome in advice:
            lines += _advice_lines(remedy, outcome)

        self.data |= {
            "resource": name,
            "explanations": [_as_json(entry) for entry in explanations],
            "depends_on": [_as_json(entry) for entry in depends_on],
            "waits": waits,
            "could_take_over": takeovers,
            "deep_checks": deep_check_advice,
            "outcomes": ["" if outcome is None else outcome.text for _, outcome in advice],
            "advice": [
                {
                    "aim": remedy.aim,
                    "command": remedy.command,
                    "helps": None if outcome is None else outcome.helps,
                    "steps": {} if outcome is None else dict(outcome.steps),
                }
                for remedy, outcome in advice
            ],
        }
        return lines

    def _find_takeovers(self, primitives: list[Primitive]) -> dict[str, list[str]]:
        """For each running, uncloned primitive, return the nodes that could take it over."""
        cannot_start = [
            (rsc.id if rsc.instance is None else rsc.top.id, node)
            for id, node in self.start_faults
            for rsc in self.work.by_base_id.get(id, ())[:1]
        ]
        finder = TakeoverFinder(self.cib, self.wall, cannot_start, sanitized=self.sanitized)
        return {
            rsc.id: finder.find_nodes(rsc.id, rsc.active[0].name)
            for rsc in primitives
            if _keeps_running(rsc) and not isinstance(rsc.topmost, Clone | Bundle)
        }

    def _with_takeovers(
        self, explanation: Explanation, rsc: Primitive, takeovers: list[str] | None
    ) -> Explanation:
        """Add the nodes that could take *rsc* over, and those on which it is known not to start."""
        causes = explanation.statements
        rows = []
        is_only_node = any(cause.code is StatementCode.ONLY_NODE for cause in causes)
        if takeovers:
            limit = " include" if len(takeovers) == NODES_MAX else ""
            causes += (Statement(f"Nodes that could take over{limit}: {', '.join(takeovers)}."),)
        elif takeovers is not None and not is_only_node:
            causes += (Statement("No other node could take over."),)

        for row in explanation.nodes:
            notes = row.statements
            if fault := self.start_faults.get((rsc.base_id, row.node)):
                notes += (Statement(f"it cannot start there ({fault})"),)
            elif row.verdict == "no" and row.node in (takeovers or ()):
                notes += (Statement("this node could take over in a failover"),)
            rows.append(replace(row, statements=notes))
        return replace(explanation, statements=causes, nodes=tuple(rows))

    def _fencing_waits(self, primitives: list[Primitive]) -> dict[str, str]:
        """Return the nodes whose fencing *primitives* wait for, each with a sentence about it."""
        if not self.work.options.fencing_enabled:
            return {}
        names = dict.fromkeys(
            node.name for primitive in primitives for node in primitive.active if node.unclean
        )
        return {name: self._describe_wait(name) for name in names}

    def _describe_wait(self, name: str) -> str:
        if self._awaits_lease(name):
            return f"It is waiting for the lease of {name} to expire."
        return f"It is waiting for {name} to be fenced. {self._explain_fencing(name)}".rstrip()

    def _awaits_lease(self, name: str) -> bool:
        if not self.is_past_transition:
            return self.fencing is not None and awaits_lease(self.fencing, name)

        node = self.work.node_of(name)
        is_lost = node is not None and node.unclean and not node.online and node.connection is None
        return is_lost and has_only_watchdog(name, devices_of(self.cib))

    def _takeover_waits(self, primitives: list[Primitive]) -> dict[str, str]:
        """Return the same for nodes that cannot be fenced. They might delay any start."""
        hosts = {node.name for primitive in primitives for node in primitive.active}
        is_starting = any(rsc.assigned is not None and not rsc.active for rsc in primitives)
        return {
            name: text for name, text in self.takeover_waits.items() if is_starting or name in hosts
        }

    def _ownership_waits(self, primitives: list[Primitive]) -> dict[str, str]:
        """Return the same for nodes that have a claim to one of *primitives*."""
        names = {name for rsc in primitives for name in (rsc.id, rsc.base_id)}
        return {
            hold["node"]: f"{describe_hold([hold])}. See pcsx status."
            for hold in self.holds
            if hold["resource"] in names
        }

    def _explain_fencing(self, name: str) -> str:
        work = self.work
        is_managing = any(part.managed for top in work.resources for part in top.walk())
        hold = fencing_hold_reason(
            is_maintenance=work.options.maintenance_mode, is_managing=is_managing
        )
        fencing = self.fencing or FencingSummary(required=work.options.fencing_enabled, devices=0)
        is_online = any(node.name == name and node.online for node in work.nodes)
        return fencing_explanation(fencing, name, hold, is_online=is_online)

    def _deep_check_advice(self, primitives: list[Primitive]) -> list[str]:
        """Return advice to delete deep monitors that fail for lack of parameters."""
        lines: list[str] = []
        for primitive in primitives:
            deep = deep_checks(self.cib, primitive.base_id)
            if not deep or not any(
                failure.rsc.base_id == primitive.base_id
                and failure.operation.task == "monitor"
                and failure.exit_code == NOT_CONFIGURED
                for failure in self.work.failures
            ):
                continue
            lines.append(
                "Its in-depth monitor operations need parameters that are not set. To remove "
                "these operations:"
            )
            lines += [f"  pcsx resource op delete {id}" for id in deep]
            lines.append(f"  pcsx resource cleanup {primitive.base_id}")
        return lines

    def _advice(
        self, primitives: list[Primitive], on: str
    ) -> list[tuple[Remedy, RemedyOutcome | None]]:
        """Return the remedies with their simulated effect, preferring those that help."""
        adviser = RemedyFinder(self.explainer, self.silent)
        remedies = dict.fromkeys(
            remedy for primitive in primitives for remedy in adviser.remedies(primitive, on)
        )
        attempts: list[tuple[Remedy, RemedyOutcome | None]] = []

        # Keep only the first remedy for each command, or for each aim if it has no command.
        first_by_command = {remedy.command or remedy.aim: remedy for remedy in reversed(remedies)}
        remedies = dict.fromkeys(r for r in remedies if first_by_command[r.command or r.aim] is r)

        for remedy in list(remedies)[: 2 * _ADVICE_MAX]:
            attempts.append((remedy, self.attempt(remedy, primitives)))
            if sum(outcome is None or outcome.helps for _, outcome in attempts) >= _ADVICE_MAX:
                break

        helpful = [
            (remedy, result) for remedy, result in attempts if result is None or result.helps
        ]
        if all(p.assigned in p.active and not is_start_blocked(p) for p in primitives):
            return helpful  # it is already running, so remedies without an effect are useless
        return helpful or attempts[:_ADVICE_MAX]

    def attempt(self, remedy: Remedy, primitives: list[Primitive]) -> RemedyOutcome | None:
        """Return the effect of *remedy* on *primitives*, or None if it cannot be simulated."""
        changed = self._apply_remedy(remedy)
        if changed is None:
            return None
        work, transition = self.decided(changed)
        names = {primitive.base_id for primitive in primitives}
        after = [instance for name in sorted(names) for instance in _primitives(work, name)]
        before = [instance for name in sorted(names) for instance in _primitives(self.work, name)]
        return compare_placements(
            planned_placement(self.work, before), planned_placement(work, after), transition
        )

    def _apply_remedy(self, remedy: Remedy) -> Cib | None:
        if remedy.events is not None:
            return inject_events(self.cib, remedy.events, self.wall, start_is_fatal=True).cib
        # A command that still has a placeholder, such as NODE, cannot be run.
        fourth_word = remedy.command.split()[3:4]
        if self.root is None or any(word.isupper() for word in fourth_word):
            return None
        source = MemorySource(self.cib)
        argv = shlex.split(remedy.command)[1:]
        # No agent is run on behalf of another cluster.
        run = Run(argv, source=source, is_read_only=self.sanitized)
        try:
            with (
                contextlib.redirect_stdout(io.StringIO()),
                contextlib.redirect_stderr(io.StringIO()),
            ):
                self.root.main(argv, "pcsx", standalone_mode=False, obj=run)
        except PcsxError:
            return None
        return source.cib()


def deep_checks(cib: Cib, id: str) -> list[str]:
    """Return the ids of the resource's monitors that do a deeper check than usual."""
    ids = []
    for pair in cib.tree.iterfind("configuration/resources//op//nvpair"):
        operation = next(pair.iterancestors("op"))
        owner = next(operation.iterancestors("primitive"), None)
        level = pair.get("value") or ""
        if (
            owner is not None
            and owner.get("id") == id
            and pair.get("name") == "OCF_CHECK_LEVEL"
            and level.isdigit()
            and int(level) >= DEEP_CHECK_LEVEL
        ):
            ids.append(str(operation.get("id")))
    return ids


def _keeps_running(rsc: Primitive) -> bool:
    """Return whether *rsc* is managed, runs on one node, and is planned to stay there."""
    return rsc.managed and rsc.active == [rsc.assigned] and rsc.next_role > Role.STOPPED


def _primitives(work: WorkingSet, name: str) -> list[Primitive]:
    return [p for rsc in work.by_base_id.get(name, ()) for p in rsc.primitives()]


def _advice_lines(remedy: Remedy, outcome: RemedyOutcome | None) -> Iterable[str]:
    yield f"{remedy.aim}:  {remedy.command}" if remedy.command else f"{remedy.aim}:"
    if outcome is not None:
        yield f"  Would it run then?  {outcome.text}"


def _as_json(explanation: Explanation) -> dict[str, object]:
    return {
        "resource": explanation.resource,
        "head": explanation.head,
        "texts": explanation.texts,
        "codes": [statement.code.value for statement in explanation.statements],
        "score": explanation.score,
        "nodes": [
            {"node": row.node, "verdict": row.verdict, "texts": row.texts}
            for row in explanation.nodes
        ],
        "rests_on": list(explanation.rests_on),
        "reasons": [reason.to_json() for reason in explanation.reasons],
    }
