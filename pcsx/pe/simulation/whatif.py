"""Build hypothetical CIBs for simulations: change nodes, tickets, quorum or operation results.

`InjectedEvents` has the requested changes. They are made to a copy of the CIB, and each is
described by a line of output.
"""

import re
from collections.abc import Callable, Collection, Iterable, Mapping
from copy import deepcopy
from dataclasses import field
from datetime import datetime
from typing import Final

from lxml import etree

from pcsx.cib.document import Cib
from pcsx.cib.resources.removals import Removal
from pcsx.cib.state.status import KEPT_OFF, REMOVALS
from pcsx.common.lean import dataclass
from pcsx.pe.simulation.injections import InjectedEvents
from pcsx.pe.simulation.simulate import (
    OutputLine,
    child,
    count_failure,
    increase_num_updates,
    record_operation,
)
from pcsx.pe.transition import ActionKind, GraphAction

_UP_NODE_STATE: Final = (
    ("in_ccm", "true"),
    ("crmd", "online"),
    ("join", "member"),
    ("expected", "member"),
)
_DOWN_NODE_STATE: Final = (
    ("in_ccm", "false"),
    ("crmd", "offline"),
    ("join", "down"),
    ("expected", "down"),
)
_OPERATION_SPEC: Final = re.compile(r"(.+)_([^_]+|migrate_to|migrate_from)_(\d+)@([^=]+)=(-?\d+)")


@dataclass(frozen=True, slots=True)
class InjectedOperation:
    """An operation to inject, parsed."""

    resource: str
    task: str
    interval_ms: int
    node: str
    exit_code: int


def parse_operation(text: str) -> InjectedOperation | None:
    """Parse an operation to inject, or return None if it is invalid."""
    match = _OPERATION_SPEC.fullmatch(text)
    if match is None:
        return None
    resource = match[1]
    task = match[2]
    if task in ("to", "from") and resource.endswith("_migrate"):
        resource = resource.removesuffix("_migrate")
        task = f"migrate_{task}"
    return InjectedOperation(resource, task, int(match[3]), match[4], int(match[5]))


@dataclass(slots=True)
class WhatIfResult:
    """The changed CIB, with a line for each change."""

    cib: Cib
    lines: list[OutputLine] = field(default_factory=list)
    errors: list[str] = field(default_factory=list)


type DigestParameters = Callable[[InjectedOperation], Mapping[str, str]]
"""Returns the parameters with which an operation is later compared with the configuration."""


def inject_events(
    cib: Cib,
    events: InjectedEvents,
    wall: datetime,
    *,
    start_is_fatal: bool,
    compared: DigestParameters = lambda _operation: {},
) -> WhatIfResult:
    """Return *cib* with *events* applied. *compared* returns the parameters of operations."""
    changed = WhatIfResult(cib)

    def change(tree: etree._Element) -> None:
        editor = _Editor(tree, changed, wall, start_is_fatal=start_is_fatal, compared=compared)
        editor.apply(events)
        increase_num_updates(tree, editor.updates)

    changed.cib = cib.edited(change)
    return changed


def without_histories(cib: Cib) -> Cib:
    """Return *cib* as if no operation had run on any node."""

    # The histories are most of a large CIB, so they are not even copied.
    def copy(element: etree._Element) -> etree._Element:
        if element.tag not in ("cib", "status", "node_state"):
            return deepcopy(element)
        container = etree.Element(element.tag)
        container.attrib.update(element.attrib)
        container.extend(copy(inner) for inner in element if inner.tag != "lrm")
        return container

    return Cib(copy(cib.tree))


def with_bans(cib: Cib, bans: Iterable[tuple[str, str]]) -> Cib:
    """Return *cib* with a ban for each (resource, node) in *bans*."""

    def ban(tree: etree._Element) -> None:
        constraints = child(child(tree, "configuration"), "constraints")
        for number, (id, node) in enumerate(bans):
            values = {"id": f"what-if-{number}", "rsc": id, "node": node, "score": "-INFINITY"}
            etree.SubElement(constraints, "rsc_location", values)

    return cib.edited(ban)


def without_constraints(cib: Cib, ids: Collection[str]) -> Cib:
    """Return *cib* without the constraints *ids*."""

    def remove(tree: etree._Element) -> None:
        for section in tree.iterfind("configuration/constraints"):
            section[:] = [constraint for constraint in section if constraint.get("id") not in ids]

    return cib.edited(remove)


def with_removal(cib: Cib, removal: Removal) -> Cib:
    """Return *cib* with *removal* in its status section, as the DC would store it."""

    def add(tree: etree._Element) -> None:
        stored = child(child(tree, "status"), REMOVALS)
        stored.set("value", stored.get("value", "") + removal.to_text())

    return cib.edited(add)


class _Editor:
    """Changes one CIB."""

    def __init__(
        self,
        tree: etree._Element,
        changed: WhatIfResult,
        wall: datetime,
        *,
        start_is_fatal: bool,
        compared: DigestParameters,
    ) -> None:
        self.tree = tree
        self.changed = changed
        self.wall = wall
        self.start_is_fatal = start_is_fatal
        self.compared = compared
        self.configuration = child(tree, "configuration")
        self.status = child(tree, "status")
        self.updates = 0
        """Number of changes to the status section."""

    def write(self, text: str) -> None:
        self.changed.lines.append(OutputLine(text))

    def apply(self, events: InjectedEvents) -> None:
        """Apply all changes in Pacemaker's order."""
        if events.quorum is not None:
            self.write(f"Setting quorum: {events.quorum}")
            self.tree.set("have-quorum", events.quorum)
        if events.watchdog is not None:
            self.write(f"Setting watchdog: {events.watchdog}")
            self.set_option("have-watchdog", events.watchdog)

        for name in events.nodes_up:
            self.write(f"Bringing node {name} online")
            self.add_node(name)
            self.set_state(name, _UP_NODE_STATE)
        for name in events.nodes_down:
            self.write(f"Taking node {name} offline")
            state = self.set_state(name, _DOWN_NODE_STATE)
            for tag in ("lrm", "transient_attributes"):
                for old in state.findall(tag):
                    state.remove(old)
                    self.updates += 1
        for name in events.nodes_failed:
            self.write(f"Failing node {name}")
            self.set_state(name, (*_UP_NODE_STATE, ("in_ccm", "false")))

        for names, template, attribute, value in (
            (events.tickets_granted, "Granting ticket {}", "granted", "true"),
            (events.tickets_revoked, "Revoking ticket {}", "granted", "false"),
            (events.tickets_standby, "Making ticket {} standby", "standby", "true"),
            (events.tickets_activated, "Activating ticket {}", "standby", "false"),
        ):
            for name in names:
                self.write(template.format(name))
                child(child(self.status, "tickets"), "ticket_state", id=name).set(attribute, value)
                self.updates += 1

        for text in events.attributes:
            self.set_attribute(text)
        for text in events.cleaned:
            self.forget_failures(text)
        for text in events.operations:
            self.write(f"Injecting {text} into the configuration")
            self.inject(text)

    def set_option(self, name: str, value: str) -> None:
        """Set a cluster option."""
        options = child(self.configuration, "crm_config")
        for pair in options.iterfind(f".//nvpair[@name='{name}']"):
            pair.set("value", value)
            return
        block = child(options, "cluster_property_set", id="cib-bootstrap-options")
        etree.SubElement(
            block, "nvpair", id=f"cib-bootstrap-options-{name}", name=name, value=value
        )

    def add_node(self, name: str) -> None:
        """Configure the node *name* if it does not exist."""
        nodes = child(self.configuration, "nodes")
        if all(node.get("uname") != name for node in nodes):
            etree.SubElement(nodes, "node", id=name, uname=name)

    def state_of(self, name: str) -> etree._Element:
        """Return the state of the node *name*. Create it if it does not exist."""
        for state in self.status.iterfind("node_state"):
            if state.get("uname") == name:
                return state
        node_id = name
        for node in child(self.configuration, "nodes"):
            if node.get("uname") == name:
                node_id = node.get("id") or name
        self.updates += 1
        return etree.SubElement(self.status, "node_state", id=node_id, uname=name)

    def set_state(self, name: str, values: tuple[tuple[str, str], ...]) -> etree._Element:
        """Set attributes of the state of the node *name*."""
        state = self.state_of(name)
        for attribute, value in values:
            state.set(attribute, value)
        self.updates += 1
        return state

    def set_attribute(self, text: str) -> None:
        """Set a transient attribute, given as `NAME=VALUE@NODE`."""
        pair, _, node = text.rpartition("@")
        name, is_pair, value = pair.partition("=")
        if not (name and is_pair and node):
            self.changed.errors.append(f"Invalid attribute: {text} (NAME=VALUE@NODE)")
            return
        self.write(f"Setting attribute {name}={value} on {node}")
        state = self.state_of(node)
        node_id = state.get("id", "")
        block = child(
            child(state, "transient_attributes", id=node_id),
            "instance_attributes",
            id=f"status-{node_id}",
        )
        nvpair = child(block, "nvpair", name=name)
        nvpair.set("id", f"status-{node_id}-{re.sub(r'[^A-Za-z0-9_.-]', '-', name)}")
        nvpair.set("value", value)
        self.updates += 1

    def forget_failures(self, text: str) -> None:
        """Clear the failures of a resource, given as `RESOURCE` or `RESOURCE@NODE`."""
        name, _, node = text.partition("@")
        self.write(f"Clearing the failures of {name}" + (f" on {node}" if node else ""))
        for state in self.status.iterfind("node_state"):
            if node in ("", state.get("uname"), state.get("id")):
                _forget_failures(state, name)
                self.updates += 1
        for pair in list(self.status.iter("nvpair")):
            if pair.get("name") == KEPT_OFF + name.partition(":")[0]:
                _remove_element(pair)

    def inject(self, text: str) -> None:
        """Record an operation that did not run."""
        operation = parse_operation(text)
        if operation is None:
            self.changed.errors.append(f"Invalid operation spec: {text}")
            return
        agent = self.agent_of(operation.resource)
        if agent is None:
            self.changed.errors.append(f"Invalid resource name: {operation.resource}")
            return

        state = self.state_of(operation.node)
        code = operation.exit_code
        task = operation.task
        interval_ms = operation.interval_ms
        is_inactive = code == 7 and interval_ms == 0  # "not running"
        if code != 0 and not is_inactive:
            fatal = task == "stop" or (task == "start" and self.start_is_fatal)
            name = f"{operation.resource}#{task}_{interval_ms}"
            self.changed.lines += count_failure(state, name, fatal=fatal, wall=self.wall)

        params = dict(self.compared(operation))
        timeout_ms = int(params.pop("CRM_meta_timeout", "0"))
        action = GraphAction(
            id=0,
            kind=ActionKind.RSC,
            task=task,
            key=f"{operation.resource}_{task}_{interval_ms}",
            node=operation.node,
            resource=operation.resource,
            agent=agent,
            interval_ms=interval_ms,
            params=tuple(params.items()),
            timeout_ms=timeout_ms,
        )

        record_operation(state, action, name=operation.resource, result=code, wall=self.wall)
        self.updates += 1

    def agent_of(self, rsc_id: str) -> tuple[str, str, str] | None:
        """Return the agent of a resource. The id may have an instance number."""
        for name in dict.fromkeys((rsc_id, rsc_id.partition(":")[0])):
            for primitive in self.configuration.iterfind("resources//primitive"):
                if primitive.get("id") == name:
                    source = primitive
                    if template := primitive.get("template"):
                        definition = self.configuration.find(
                            f"resources/template[@id='{template}']"
                        )
                        source = definition if definition is not None else primitive
                    return (
                        source.get("class", ""),
                        source.get("provider", ""),
                        source.get("type", ""),
                    )
        return None


def _forget_failures(state: etree._Element, name: str) -> None:
    """Delete the fail counts and failed operations of the resource *name* from a node's *state*."""
    base = name.partition(":")[0].lower()
    for pair in list(state.iterfind("transient_attributes//nvpair")):
        # The names are `fail-count-RESOURCE` and `last-failure-RESOURCE`, plus any `#OPERATION`.
        kind, _, rest = (pair.get("name") or "").partition("-")
        if kind in ("fail", "last") and rest.startswith(("count-", "failure-")):
            subject = rest.partition("-")[2]
            resource = subject.rpartition("#")[0] or subject
            if resource.partition(":")[0].lower() == base:
                _remove_element(pair)
    for history in list(state.iterfind("lrm/lrm_resources/lrm_resource")):
        if (history.get("id") or "").partition(":")[0].lower() != base:
            continue
        for entry in list(history):
            if _has_failed(entry):
                history.remove(entry)
        if not len(history):
            _remove_element(history)


def _has_failed(entry: etree._Element) -> bool:
    code = entry.get("rc-code", "0")
    is_probe = entry.get("operation") == "monitor" and entry.get("interval", "0") == "0"
    if is_probe:
        return code not in ("0", "7", "8")  # running, not running, promoted
    if (entry.get("id") or "").endswith("_last_failure_0"):
        return True
    if entry.get("op-status", "0") in ("2", "4"):  # timeout, error
        return True

    # The third field of the transition key is the expected exit code.
    key_fields = entry.get("transition-key", "").split(":")
    expected = [*key_fields, "", ""][2]
    return code not in (expected, "0", "8")


def _remove_element(element: etree._Element) -> None:
    parent = element.getparent()
    assert parent is not None
    parent.remove(element)
