"""Simulate a `Transition` on a `Cib`. Every action succeeds unless a failure is injected.

Actions take no time. The result is a new `Cib` with the state after the transition. `whatif.py`
also uses the functions here that record an operation or a failure in the status section.
"""

import re
from collections.abc import Sequence
from dataclasses import field
from datetime import datetime
from typing import Final

from lxml import etree

from pcsx.cib.document import Cib
from pcsx.common.lean import dataclass
from pcsx.pe.digests import compared_parameters, digest_of
from pcsx.pe.transition import ActionKind, GraphAction, Transition
from pcsx.values import INFINITY, count_of

_NO_UUID: Final = "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx"
_UNRECORDED_TASKS: Final = frozenset(("delete", "meta-data"))


@dataclass(frozen=True, slots=True)
class OutputLine:
    """One line of output. *listed* lines are list items, others are paragraphs."""

    text: str
    listed: bool = True


@dataclass(frozen=True, slots=True)
class Simulation:
    """The result: the CIB after the transition, the output, and errors in the input.

    *complete* is false if actions wait for each other forever.
    """

    cib: Cib
    lines: tuple[OutputLine, ...]
    errors: tuple[str, ...]
    complete: bool


def carry_out(
    cib: Cib,
    transition: Transition,
    *,
    wall: datetime,
    failures: Sequence[str] = (),
    known: frozenset[str] | None = None,
    aborts: bool = True,
) -> Simulation:
    """Return the CIB after *transition*, with results recorded at the time *wall*.

    *failures* are operations that should fail, each as `RESOURCE_TASK_INTERVAL@NODE=RC`. *known*
    are the names of resources in histories; None means all names in *cib*. Unless *aborts* is set,
    a failure holds up only the actions that depend on it.
    """
    names = _history_names(cib) if known is None else known
    simulator = _Simulator(transition, wall, failures, known=names, aborts=aborts)
    after = cib.edited(simulator.run)
    return Simulation(after, tuple(simulator.lines), tuple(simulator.errors), simulator.complete)


def _history_names(cib: Cib) -> frozenset[str]:
    return frozenset(
        name for entry in cib.tree.iterfind("status//lrm_resource") if (name := entry.get("id"))
    )


@dataclass(slots=True)
class _Simulator:
    """The state of one simulation: the changing CIB and the progress of the transition."""

    transition: Transition
    wall: datetime
    failures: Sequence[str]
    known: frozenset[str]
    aborts: bool
    lines: list[OutputLine] = field(default_factory=list)
    errors: list[str] = field(default_factory=list)
    complete: bool = True
    aborted: bool = False
    confirmed: set[int] = field(default_factory=set)
    failed: set[int] = field(default_factory=set)
    status: etree._Element = field(init=False)
    states: dict[str, etree._Element] = field(default_factory=dict)
    updates: int = 0
    """Number of changes to the status section."""

    def run(self, tree: etree._Element) -> None:
        """Run all actions on *tree*, in passes, until a pass runs none."""
        self.status = child(tree, "status")
        self.states = {
            state.get("uname", ""): state for state in self.status.iterfind("node_state")
        }

        present = {action.id for action in self.transition.actions}
        waiting = [
            (action, [number for number in action.inputs if number in present])
            for action in self.transition.actions
        ]

        while waiting:
            remaining = []
            for action, inputs in waiting:
                has_run = self.try_action(action, inputs)
                if not has_run:
                    remaining.append((action, inputs))
            if len(remaining) == len(waiting):
                break
            waiting = remaining

        self.complete = self.aborted or not waiting
        increase_num_updates(tree, self.updates)

    def try_action(self, action: GraphAction, inputs: list[int]) -> bool:
        """Run *action* if all its inputs are done. Return whether it ran."""
        is_urgent = action.priority >= INFINITY
        done = self.confirmed
        if not all(id in done or (is_urgent and id in self.failed) for id in inputs):
            return False
        if self.aborted and not is_urgent and action.kind is not ActionKind.PSEUDO:
            return False
        if self.perform(action):
            self.confirmed.add(action.id)
        else:
            self.failed.add(action.id)
            self.aborted = self.aborts
        return True

    def perform(self, action: GraphAction) -> bool:
        """Write the line of *action* and apply its effect. Return whether it succeeded."""
        if action.kind is ActionKind.PSEUDO:
            where = f" on {action.node}" if action.node else ""
            self.write(f"Pseudo action:   {action.key}{where}")
        elif action.task == "stonith":
            self.fence(action)
        elif action.kind is ActionKind.CRM:
            what = f" for {action.resource}" if action.resource else ""
            self.write(f"Cluster action:  {action.task}{what} on {action.node}")
        else:
            return self.perform_resource_action(action)
        return True

    def write(self, text: str) -> None:
        self.lines.append(OutputLine(text))

    def fence(self, action: GraphAction) -> None:
        operation = action.meta_value("stonith_action")
        self.write(f"Fencing {action.node} ({operation})")
        if operation != "on" and action.node:
            self.updates += 1
            state = self.state_of(action)
            for name, value in _DOWN_NODE_STATE:
                state.set(name, value)
            for name in ("lrm", "transient_attributes"):
                for old in state.findall(name):
                    state.remove(old)

    def state_of(self, action: GraphAction) -> etree._Element:
        """Return the state of the action's node. Create it if it does not exist."""
        assert action.node is not None
        if action.node not in self.states:
            self.states[action.node] = etree.SubElement(
                self.status, "node_state", id=action.node_id or action.node, uname=action.node
            )
        return self.states[action.node]

    def perform_resource_action(self, action: GraphAction) -> bool:
        name = self.name_of(action)
        interval = f"={action.interval_ms}" if _shows_interval(action) else ""
        self.write(f"Resource action: {name:<15} {action.task}{interval} on {action.node}")
        if action.task in _UNRECORDED_TASKS:
            return True
        expected = action.target_rc or 0
        state = self.state_of(action)
        result, failure_name = self.result_of(action, name, expected)
        if result != expected:
            self.lines.append(
                OutputLine(f"Pretending action {action.id} failed with rc={result}", listed=False)
            )
            self.count_failure(action, state, failure_name)
        record_operation(state, action, name=name, result=result, wall=self.wall)
        self.updates += 1
        return result == expected

    def name_of(self, action: GraphAction) -> str:
        """Return the id of the resource in the output: the one that histories use."""
        assert action.resource is not None
        if action.instance is None or action.resource in self.known:
            return action.resource
        return action.instance

    def result_of(self, action: GraphAction, name: str, expected: int) -> tuple[int, str]:
        """Return the exit code of *action*, and the name under which to count a failure."""
        for candidate in dict.fromkeys((name, action.resource or name)):
            prefix = f"{candidate}_{action.task}_{action.interval_ms}@{action.node}=".lower()
            for spec in self.failures:
                if not spec.lower().startswith(prefix):
                    continue
                if match := re.match(r"\s*[+-]?\d+", spec[len(prefix) :]):
                    return int(match[0]), candidate
                self.errors.append(
                    f"Invalid failed operation '{spec}' (result code must be integer)"
                )
                return expected, candidate
        return expected, name

    def count_failure(self, action: GraphAction, state: etree._Element, name: str) -> None:
        fatal = (action.task == "start" and self.transition.failed_start_fatal) or (
            action.task == "stop" and self.transition.failed_stop_fatal
        )
        operation = f"{name}#{action.task}_{action.interval_ms}"
        self.lines += count_failure(state, operation, fatal=fatal, wall=self.wall)


_DOWN_NODE_STATE: Final = (
    ("in_ccm", "false"),
    ("crmd", "offline"),
    ("join", "down"),
    ("expected", "down"),
)


def _shows_interval(action: GraphAction) -> bool:
    return action.interval_ms > 0 and action.task not in _UNRECORDED_TASKS


def increase_num_updates(tree: etree._Element, count: int) -> None:
    """Add *count* to the number of status updates of the CIB."""
    if count:
        tree.set("num_updates", str(_number(tree.get("num_updates", "")) + count))


def child(parent: etree._Element, tag: str, **attributes: str) -> etree._Element:
    """Return the child of *parent* with this tag and these attributes. Create it if needed."""
    for element in parent.iterfind(tag):
        if all(element.get(name) == value for name, value in attributes.items()):
            return element
    return etree.SubElement(parent, tag, attributes)


def count_failure(
    state: etree._Element, operation: str, *, fatal: bool, wall: datetime
) -> list[OutputLine]:
    """Increase the fail count of *operation* (`RESOURCE#TASK_INTERVAL`) in a node's *state*."""
    node_id = state.get("id", "")
    attributes = child(
        child(state, "transient_attributes", id=node_id),
        "instance_attributes",
        id=f"status-{node_id}",
    )
    old = _value_of(attributes, f"fail-count-{operation}")
    count = "INFINITY" if fatal or old == "INFINITY" else str(_number(old) + 1)
    lines = []
    for name, value in (
        (f"fail-count-{operation}", count),
        (f"last-failure-{operation}", str(int(wall.timestamp()))),
    ):
        pair = child(attributes, "nvpair", name=name)
        pair.set("id", f"status-{node_id}-{re.sub(r'[^A-Za-z0-9_.-]', '-', name)}")
        pair.set("value", value)
        lines.append(OutputLine(f"Injecting attribute {name}={value} into /node_state '{node_id}'"))
    return lines


def _value_of(attributes: etree._Element, name: str) -> str:
    for pair in attributes.iterfind("nvpair"):
        if pair.get("name") == name:
            return pair.get("value", "")
    return ""


def record_operation(
    state: etree._Element, action: GraphAction, *, name: str, result: int, wall: datetime
) -> None:
    """Add the *result* of *action* to the histories in a node's *state*.

    It is added to the history called *name*, or else to that with the resource's id. If both are
    missing, a history is created.
    """
    assert action.resource is not None
    history = _history_of(state, action, name)
    expected = action.target_rc or 0
    failed = result != expected
    call_id = 1 + max((_number(op.get("call-id", "")) for op in history), default=0)
    task = "start" if action.task in ("reload", "reload-agent") else action.task
    for entry_id in _entry_ids(action, task, failed=failed):
        entry = child(history, "lrm_rsc_op", id=entry_id)
        # The digest of an earlier run would make the parameters seem to have changed again.
        entry.attrib.pop("op-restart-digest", "")
        for key, value in _entry_attributes(action, task, call_id, result, wall).items():
            entry.set(key, value)
        entry.set("exit-reason", "User-injected result" if failed else "")


def _history_of(state: etree._Element, action: GraphAction, name: str) -> etree._Element:
    node_id = state.get("id", "")
    lrm = state.find("lrm")
    if lrm is None:
        lrm = etree.SubElement(state, "lrm", id=node_id)
    histories = child(lrm, "lrm_resources")
    by_id = {history.get("id"): history for history in histories.iterfind("lrm_resource")}
    for candidate in (name, action.resource):
        if candidate in by_id:
            return by_id[candidate]
    standard, provider, kind = action.agent or ("", "", "")
    assert action.resource is not None
    history = etree.SubElement(histories, "lrm_resource", id=action.resource)
    history.set("class", standard)
    if provider:
        history.set("provider", provider)
    history.set("type", kind)
    return history


def _entry_ids(action: GraphAction, task: str, *, failed: bool) -> list[str]:
    name = action.resource
    if action.task == "notify":
        kind = action.meta_value("notify_type")
        return [f"{name}_{kind}_notify_{action.meta_value('notify_operation')}_0"]
    if action.task in ("migrate_to", "migrate_from"):
        return [f"{name}_{action.task}_0"]
    if failed:
        last = [f"{name}_last_0"] if action.interval_ms == 0 else []
        return [f"{name}_last_failure_0", *last]
    if action.interval_ms > 0:
        return [f"{name}_{task}_{action.interval_ms}"]
    return [f"{name}_last_0"]


def _entry_attributes(
    action: GraphAction, task: str, call_id: int, result: int, wall: datetime
) -> dict[str, str]:
    key = f"{call_id}:-1:{action.target_rc or 0}:{_NO_UUID}"
    compared = compared_parameters(
        dict(action.params), interval_ms=action.interval_ms, timeout_ms=action.timeout_ms
    )

    entry = {
        "operation": task,
        "operation_key": f"{action.resource}_{task}_{action.interval_ms}",
        "transition-key": key,
        "transition-magic": f"0:{result};{key}",
        "call-id": str(call_id),
        "rc-code": str(result),
        "op-status": "0",
        "interval": str(action.interval_ms),
        "on_node": action.node or "",
        "last-rc-change": str(int(wall.timestamp())),
        "exec-time": "0",
        "queue-time": "0",
        "op-digest": digest_of(compared),
    }

    for name in ("migrate_source", "migrate_target"):
        if value := action.meta_value(name):
            entry[name] = value
    return entry


def _number(text: str) -> int:
    return count_of(text)
