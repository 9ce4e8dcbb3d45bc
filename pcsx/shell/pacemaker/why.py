"""`why` for Pacemaker: find the scheduler input behind a move, a failure or a fencing."""

import re
from collections import deque
from collections.abc import Iterable, Iterator
from datetime import UTC, datetime
from itertools import chain, islice, takewhile
from typing import Final

from pcsx.cib.pacemaker.of_pacemaker import require_status
from pcsx.errors import Failed
from pcsx.pe.model import Primitive, Role, WorkingSet
from pcsx.shell.core.run import Run
from pcsx.shell.history.timeline import StateSnapshot, TimelineEntry, parse_since, sort_key
from pcsx.shell.output.running import primitives_of
from pcsx.shell.pacemaker.cluster import PacemakerCluster
from pcsx.shell.pacemaker.decisions import (
    NODES_AND_FAILURES,
    RecordedState,
    RecordedStates,
    history_patterns,
)
from pcsx.shell.pacemaker.history import actions_of, events_between
from pcsx.shell.pacemaker.local import fence_history
from pcsx.text.listing import listed

_CLOCK_SKEW_S: Final = 2
_INPUTS_PER_START: Final = 8
"""How many inputs around the time of a start are searched for its decision."""


class PacemakerQuestion:
    """Answers one question about *cluster*, as of the time *at* or the input *number*, if given."""

    def __init__(
        self, run: Run, cluster: PacemakerCluster, at: str | None, number: int | None
    ) -> None:
        require_status(cluster.cib)
        self._run = run
        self._is_local = bool(cluster.evidence.node)
        self._states = states = RecordedStates(run, cluster)
        self._until = parse_since(at, datetime.now().astimezone(), "--at") if at else None
        self._only: RecordedState | None = None
        is_single_file = not (self._is_local or states.inputs.all)
        if number is not None:
            self._only = self._load_number(number)
        elif self._until and (self._until >= cluster.wall or is_single_file):
            states.present.wall = self._until  # only rules and timeouts depend on it

    def _load_number(self, number: int) -> RecordedState:
        matches = [stored for stored in self._states.inputs.all if stored.number == number]
        matches.sort(key=lambda stored: stored.position, reverse=True)
        for state in filter(None, map(self._states.load, matches)):
            return state
        hint = self._states.describe_other_nodes()
        raise Failed(f"there is no scheduler input with the number {number}", hint)

    def _search(self, patterns: tuple[bytes, ...] = ()) -> Iterator[RecordedState]:
        return iter([self._only]) if self._only else self._states.search(self._until, patterns)

    def _latest(self) -> RecordedState:
        for state in self._search():
            return state
        raise Failed("no scheduler input is that old", self._states.describe_other_nodes())

    def _latest_with(self, name: str) -> RecordedState:
        """Return the last state with the resource *name*, which may have been deleted since."""
        latest = self._latest()
        if name and not primitives_of(latest.work, name):
            for state in self._search((re.escape(f'id="{name}"').encode(),)):
                if primitives_of(state.work, name):
                    self._until = state.wall
                    return state
        return latest

    def explain_resource(self, name: str, on: str) -> None:
        """Explain where the resource *name* is running."""
        state = self._latest()
        lines = state.plan.of_resource(name, on, advise=state is self._states.present)
        self._answer(state, [*_heading(state), *lines])

    def explain_move(self, name: str, on: str) -> None:
        """Explain the last move of the resource *name*, or of its primary."""
        latest = self._latest_with(name)
        ids = _primitive_ids(latest, name)
        lines = [*self._describe_unexplained_start(latest, ids)]
        for states in self._searches_for_move(latest, name, ids):
            state, source, target = self._find_move(latest, name, states)
            is_decision_missing = state is None and bool(source)  # it has moved, so search further
            if not is_decision_missing:
                break
        if state is None:
            lines = lines or [f"The stored scheduler inputs show no move of {name}."]
            lines += ["Its last known state:", *latest.plan.of_resource(name, on, advise=False)]
            self._answer(latest, lines)
            return
        route = f"from {listed(source)} to {listed(target)}"
        action = f"move {name} {route}" if source else f"start {name} on {listed(target)}"
        lines += _event_lines(events_between(self._states.before(state), state))
        lines += [f"{_format_time(state.wall)} Pacemaker decided to {action}.", *_heading(state)]
        lines += state.plan.of_resource(name, on, advise=False)
        self._answer(state, lines, source=source, target=target)

    def _searches_for_move(
        self, latest: RecordedState, name: str, ids: set[str]
    ) -> Iterator[Iterator[RecordedState]]:
        """Yield the states up to the last start of *name*, and all states if a clock was wrong."""
        patterns = history_patterns(ids)
        hosts = _hosts(latest.work, name)
        starts_s = [s for (_, id, node), s in latest.starts.items() if id in ids and node in hosts]
        if starts_s and not self._only and hosts == _planned_hosts(latest, name):
            until = datetime.fromtimestamp(max(starts_s) + _CLOCK_SKEW_S, UTC)
            yield self._states.search(min(until, latest.wall), patterns)
        yield self._search(patterns)

    def _find_move(
        self, latest: RecordedState, name: str, states: Iterator[RecordedState]
    ) -> tuple[RecordedState | None, list[str], list[str]]:
        """Return the state in which the last move was decided, with its source and target.

        Pacemaker often stops a resource in one transition and starts it in a later one. The cause
        is in the last input that has it on its old node, unless that node vanished without fencing.
        """
        target = _planned_hosts(latest, name)
        start = None  # the oldest state so far that plans to start it on the target
        for state in states:  # newest first
            hosts = _hosts(state.work, name)
            target = target or hosts
            if not hosts:
                planned = _planned_hosts(state, name)
                if target and planned == target:
                    start = state
                if start:
                    hosts = planned

            left = hosts - target
            entered = target - hosts
            if not (left and entered):
                continue

            is_leaving = bool(hosts - _planned_hosts(state, name))
            if is_leaving and state is self._states.present and self._states.inputs.all:
                # Prefer the stored input to the present state, if both have the same version.
                stored = next(islice(self._search(), 1, None), state)
                if stored.cib.version == state.cib.version:
                    state = stored
            decision = state if is_leaving else start
            return decision, sorted(left), sorted(entered)
        return start, [], sorted(target)

    def _describe_unexplained_start(self, latest: RecordedState, ids: set[str]) -> Iterator[str]:
        """Say where to look if another node has decided the last start of the primitives *ids*."""
        starts = [(time_s, *key) for key, time_s in latest.starts.items() if key[1] in ids]
        if not starts or self._only or any(latest.plans("stop", id) for id in ids):
            return
        # Take the last promotion if there is one, or else the last start.
        time_s, task, id, node = max(starts, key=lambda start: (start[1] == "promote", start))
        at = datetime.fromtimestamp(time_s + _CLOCK_SKEW_S, UTC)
        for state in islice(self._states.search(at), _INPUTS_PER_START):
            if state.plans(task, id) and node in _planned_hosts(state, id):
                return
            if state.wall.timestamp() < time_s - _CLOCK_SKEW_S:
                break
        verb = "promoted" if task == "promote" else "started"
        when = _format_time(datetime.fromtimestamp(time_s, UTC))
        yield f"{id} was last {verb} on {node} at {when}, but that decision is not stored here."
        yield self._states.describe_other_nodes()

    def explain_fencing(self, node: str) -> None:
        """Explain the last fencing of *node*."""
        latest = self._latest()
        present_lines = latest.plan.of_node(node)

        def is_unclean(state: RecordedState) -> bool:
            return any(member.unclean and member.name == node for member in state.work.nodes)

        history = fence_history() if self._is_local else None
        attempts = [event for event in history or () if event.target == node]
        attempts = [event for event in attempts if not self._until or event.at <= self._until][-1:]
        results = [f"{_format_time(event.at)} {event.text}." for event in attempts]
        states = self._search(NODES_AND_FAILURES)
        if (last := next(filter(is_unclean, states), None)) is None:
            missing = f"The stored scheduler inputs show no fencing of {node}."
            others = self._states.describe_other_nodes()
            self._answer(latest, [*results, missing, others, *present_lines])
            return
        # The search goes back in time, to the first of the unbroken run of unclean states.
        first = _last_of(chain([last], takewhile(is_unclean, states)))
        lines = _event_lines(events_between(self._states.before(first), first))
        lines += [*_heading(first), *first.plan.of_node(node), *results]
        limit_s = 10 * last.work.options.fencing_timeout_ms / 1000
        if attempts and (attempts[0].at - last.wall).total_seconds() > limit_s:
            lines += ["That was a later fencing.", self._states.describe_other_nodes()]
        self._answer(first, lines)

    def explain_failures(self, name: str, on: str) -> None:
        """Show the last failures of the resource *name*, or of any, and Pacemaker's response."""
        latest = self._latest_with(name)
        ids = _primitive_ids(latest, name) if name else None

        def failures_in(state: RecordedState) -> list[TimelineEntry]:
            failures = StateSnapshot.of(state.work, state.wall).failures.items()
            return [
                entry
                for (id, node, *_), entry in failures
                if (ids is None or id in ids) and on in ("", node)
            ]

        states = self._search(NODES_AND_FAILURES)
        if (last := next(filter(failures_in, states), None)) is None:
            text = f"The stored CIBs show no failure of {name or 'any resource'}."
            self._answer(latest, [text, self._states.describe_other_nodes()], failures=[])
            return
        failures = sorted(failures_in(last), key=sort_key)
        lines = _event_lines(failures)
        response = None
        if any(failure.operation.changed_s <= 0 for failure in last.work.failures):
            # An entry without a time has been given that of its CIB.
            lines = [
                f"At an unknown time, {entry.text}." if entry.at == last.wall else line
                for entry, line in zip(failures, lines, strict=True)
            ]
        # The fail count arrives just after the result, and can change the first decision.
        for state in chain([last], takewhile(lambda s: failures[-1] in failures_in(s), states)):
            if any(rsc.failed and rsc.base_id in failures[-1].about for rsc in _all(state.work)):
                response = state
                break
        if response is None:
            lines += [
                "Pacemaker's response is not stored here.",
                self._states.describe_other_nodes(),
            ]
        else:
            actions = [f"  {action.text}" for action in actions_of(response)] or ["  no action"]
            lines += [*(_heading(response) or ["Pacemaker's response:"]), *actions]
        if not failures_in(latest):
            lines.append("These failures have since been cleaned up, or have expired.")
        self._answer(response or last, lines, failures=[entry.to_json() for entry in failures])

    def _answer(self, state: RecordedState, lines: list[str], **facts: object) -> None:
        self._run.print("\n".join(lines))
        where = {} if state.number is None else {"transition": state.number, "input": state.origin}
        self._run.give({**state.plan.data, **where, "dc": state.dc, **facts})


def _primitive_ids(state: RecordedState, name: str) -> set[str]:
    if not (primitives := primitives_of(state.work, name)):
        state.plan.of_resource(name)  # raises the error, with similar names
    return {rsc.base_id for rsc in primitives}


def _all(work: WorkingSet) -> Iterator[Primitive]:
    return (rsc for top in work.resources for rsc in top.primitives())


def _hosts(work: WorkingSet, name: str) -> set[str]:
    """Return the nodes on which *name* is running; if it is promotable, as a primary."""
    serving = (r for r in primitives_of(work, name) if r.role == Role.PROMOTED or not r.promotable)
    return {node.name for rsc in serving for node in rsc.active}


def _planned_hosts(state: RecordedState, name: str) -> set[str]:
    return {
        rsc.assigned.name
        for rsc in primitives_of(state.plan.work, name)
        if rsc.assigned and rsc.next_role >= (Role.PROMOTED if rsc.promotable else Role.STARTED)
    }


def _last_of(states: Iterator[RecordedState]) -> RecordedState:
    return deque(states, maxlen=1)[0]


def _heading(state: RecordedState) -> list[str]:
    if state.number is None:
        return []
    return [f"In {state.origin}, calculated on {state.dc} at {_format_time(state.wall)}:"]


def _event_lines(events: Iterable[TimelineEntry]) -> list[str]:
    return [
        f"{_format_time(event.at)} {event.text}" + (f" (by {event.who})." if event.who else ".")
        for event in sorted(events, key=sort_key)
    ]


def _format_time(moment: datetime) -> str:
    return f"{moment.astimezone():%Y-%m-%d %H:%M:%S}"
