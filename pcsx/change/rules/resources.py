"""Check new and changed resources against their agents, as `resource create` and `update` do."""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Final, NamedTuple

from pcsx.agents.metadata import AgentDescription
from pcsx.agents.names import AgentName, parse_agent
from pcsx.change.facts import AgentCatalog
from pcsx.change.rules.parameters import (
    TARGET_REFUSED,
    allowed_parameters,
    check_changed_parameters,
    check_new_parameters,
    check_unique_parameters,
    is_systemd_target,
)
from pcsx.cib.document import Cib
from pcsx.cib.edit import operations
from pcsx.cib.edit.read import agents_everywhere, every_parameter
from pcsx.cib.properties.options import OPERATION
from pcsx.cib.resources.health_checks import CHECKER_AGENT
from pcsx.cib.resources.resource_structure import promotables
from pcsx.errors import Finding, did_you_mean

_ALWAYS_VALID: Final = ("start", "stop", "monitor")
"""Operations that some agents implement without listing them."""
_OPERATION_OPTIONS: Final = (*OPERATION, operations.CHECK_LEVEL, "depth")
"""In crm syntax, any other option after `op` is stored as a parameter of that operation."""


class _Primitive(NamedTuple):
    """The parts of a primitive, including inherited ones, that are checked against its agent."""

    agent: str
    parameters: Mapping[str, str]
    pairs: frozenset[tuple[str, str]]
    """The parameters of all its sets, including those that another set overrides."""
    operations: frozenset[str]
    operation_parameters: frozenset[str]
    is_promoted: bool


def check_changed_resources(old: Cib, new: Cib, agents: AgentCatalog) -> Iterator[Finding]:
    """Yield the findings for the primitives that *new* adds or changes."""
    before = _primitives(old)
    after = _primitives(new)
    vanished = [primitive for id, primitive in before.items() if id not in after]
    for id, primitive in after.items():
        previous = before.get(id)
        if previous is None and primitive in vanished:  # it was renamed
            vanished.remove(primitive)
        elif previous != primitive and primitive.agent != ":".join(CHECKER_AGENT):
            if previous is not None and previous.agent != primitive.agent:
                previous = None
            for finding in _check_primitive(id, previous, after, agents):
                force = finding.code if finding.force or finding.code == "parameter-empty" else ""
                yield replace(finding, subject=id, text=f"{id}: {finding.text}", force=force)


def _primitives(cib: Cib) -> dict[str, _Primitive]:
    section = cib.tree.find("configuration/resources")
    if section is None:
        return {}

    elements = {element.get("id"): element for element in section.iter("primitive", "template")}
    promotable = set(promotables(section))

    primitives = {}
    for id, agent in agents_everywhere(cib):
        if (element := elements.get(id)) is None:
            continue
        template = elements.get(element.get("template", ""))
        sources = [element] if template is None else [element, template]
        ops = [op for source in sources for op in source.iterfind("operations/op[@name]")]
        parameters = every_parameter(cib, id)
        own_pairs = {
            (pair.get("name", ""), pair.get("value", ""))
            for pair in element.iterfind("instance_attributes/nvpair[@name][@value]")
        }

        primitives[id] = _Primitive(
            agent,
            parameters,
            pairs=frozenset(own_pairs | parameters.items()),
            operations=frozenset(op.get("name", "") for op in ops),
            operation_parameters=frozenset(
                pair.get("name", "")
                for op in ops
                if len(op)
                for pair in op.iterfind("instance_attributes/nvpair[@name]")
            ),
            # The other members of a promotable group only start and stop.
            is_promoted=id in promotable and next(element.iterancestors("group"), None) is None,
        )
    return primitives


def _check_primitive(
    id: str, previous: _Primitive | None, primitives: Mapping[str, _Primitive], agents: AgentCatalog
) -> Iterator[Finding]:
    """Yield the findings for the primitive *id*; *previous* is None if it or its agent is new."""
    primitive = primitives[id]
    has_new_parameters = previous is None or previous.pairs != primitive.pairs
    name = parse_agent(primitive.agent)
    metadata = agents.metadata(name) if name is not None else None
    if name is None or metadata is None:
        # Without metadata, a mistyped parameter would go unnoticed and still restart the service.
        if has_new_parameters:
            text = f"the agent {primitive.agent} is not installed on this node"
            if name is not None and is_systemd_target(name):
                text = TARGET_REFUSED
            hint = agents.unknown(name).hint if name is not None else ""
            yield Finding.error("agent-unknown", id, text, hint=hint, force="agent-unknown")
        return

    if has_new_parameters:
        yield from dict.fromkeys(_check_parameters(name, metadata, previous, primitive))
        yield from _check_unique(name, metadata, id, previous, primitives)

    unchanged = previous or _Primitive(
        agent="",
        parameters={},
        pairs=frozenset(),
        operations=frozenset(),
        operation_parameters=frozenset(),
        is_promoted=False,
    )
    yield from check_operation_names(sorted(primitive.operations - unchanged.operations), metadata)

    valid = {*_OPERATION_OPTIONS, *allowed_parameters(name, metadata)}
    for option in sorted(primitive.operation_parameters - unchanged.operation_parameters - valid):
        text = f"{option} is neither an operation option nor a parameter of {name}"
        hint = did_you_mean([option], valid, 1)
        yield Finding.error("operation-option", id, text, hint=hint, force="operation-option")

    if primitive.is_promoted and not unchanged.is_promoted and not metadata.has_action("promote"):
        text = f"the agent {name} does not support promotion"
        if metadata.declares_promotability:
            yield Finding.error("not-promotable", id, text, force="not-promotable")
        else:
            yield Finding.warning("not-promotable", id, text)


def check_operation_names(names: list[str], metadata: AgentDescription) -> Iterator[Finding]:
    """Yield an error for each of *names* that is not an operation of the agent."""
    known = [action.name for action in metadata.actions]
    for name in dict.fromkeys(names):
        if name not in _ALWAYS_VALID:
            yield from operations.faults([{"name": name}], known)


def _check_parameters(
    name: AgentName, metadata: AgentDescription, previous: _Primitive | None, primitive: _Primitive
) -> Iterator[Finding]:
    kind = "stonith" if name.standard == "stonith" else "resource"
    before = previous.parameters if previous is not None else {}
    added = sorted(primitive.pairs - (previous.pairs if previous is not None else frozenset()))
    changed = {key: value for key, value in added if primitive.parameters.get(key) == value}
    if previous is None:
        yield from check_new_parameters(name, metadata, primitive.parameters, kind=kind)
    else:
        removed = dict.fromkeys(before.keys() - primitive.parameters.keys(), "")
        yield from check_changed_parameters(name, metadata, changed | removed, before, kind=kind)
    for key, value in added:
        if not value:  # typically from an undefined variable in a templating tool
            yield Finding.error("parameter-empty", key, f"{key} cannot be empty")
        elif key not in changed and key in allowed_parameters(name, metadata):
            yield from check_changed_parameters(name, metadata, {key: value}, before, kind=kind)


def _check_unique(
    name: AgentName,
    metadata: AgentDescription,
    id: str,
    previous: _Primitive | None,
    primitives: Mapping[str, _Primitive],
) -> Iterator[Finding]:
    """Yield an error if a changed parameter must be unique, and another resource has its value."""
    primitive = primitives[id]
    before = previous.parameters if previous is not None else {}

    groups = {
        parameter.unique_group
        for parameter in metadata.parameters
        if primitive.parameters.get(parameter.name) != before.get(parameter.name)
    }
    values = {
        parameter.name: primitive.parameters[parameter.name]
        for parameter in metadata.parameters
        if parameter.unique_group
        and parameter.unique_group in groups
        and parameter.name in primitive.parameters
    }

    if values:
        sample = next(iter(values))
        others = (
            (other_id, other.parameters)
            for other_id, other in primitives.items()
            if other.agent == primitive.agent
            and other_id != id
            and (len(values) > 1 or other.parameters.get(sample) == values[sample])
        )
        yield from check_unique_parameters(name, metadata, values, others)
