"""`resource update`, `meta` and `utilization`."""

from collections.abc import Mapping

from pcsx.agents.names import parse_agent
from pcsx.change.intent import Intent
from pcsx.change.rules.parameters import check_changed_parameters, check_unique_parameters
from pcsx.cib.document import Cib
from pcsx.cib.edit import read, resources
from pcsx.cib.properties.attributes import with_attribute
from pcsx.errors import Finding, Refused
from pcsx.shell.agents.lookup import Agents
from pcsx.shell.commands.resource.create import refuse_guest_meta, validate_with_agent
from pcsx.shell.commands.resource.groups import check_promotable
from pcsx.shell.core import args
from pcsx.shell.core.args import wrong_words
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
from pcsx.shell.pacemaker.dialect import acts_as_crm
from pcsx.values import parse_bool
lazy from pcsx.change.rules.resources import check_operation_names


def register(level: CommandGroup) -> None:
    """Add this module's subcommands to the command group *level*."""
    level.verb(
        "update",
        usage="ID [NAME=VALUE]... [op (NAME [OPTION=VALUE]...)...]... [meta NAME=VALUE...]",
        intent=Intent.CONFIG,
        options={"agent-validation": "Have the agent validate the parameters."},
    )(update)
    level.verb("meta", usage="ID NAME=VALUE...", intent=Intent.CONFIG)(meta)
    level.verb("utilization", usage="[ID [NAME=NUMBER]...]", intent=Intent.CONFIG)(utilization)


def update(run: Run, words: list[str]) -> None:
    """Update the parameters, operations and meta attributes of a resource.

    Settings that you omit are kept, and an empty value removes a setting. If you specify options
    for an operation, they replace all options of the first operation with that name.

    \b
    Example:
        pcsx resource update vip ip=192.0.2.8 nic= op monitor interval=20s
    """
    change(run, words, kind="resource")


def _validate_promotable(run: Run, id: str, meta: Mapping[str, str]) -> None:
    """Refuse to make the clone *id* promotable if its agents cannot promote."""
    if parse_bool(meta.get("promotable", "")) and read.kind_of(run.cib(), id) == "clone":
        run.judge(check_promotable(run, id))


def _with_inherited_parameters(
    cib: Cib, id: str, parameters: Mapping[str, str], meta: Mapping[str, str]
) -> Cib:
    for name, value in parameters.items():
        cib = with_attribute(cib, id, name, value or None, "instance_attributes", of="resource")
    return resources.set_meta(cib, id, meta) if meta else cib


def change(run: Run, words: list[str], *, kind: str) -> None:
    """Update the resource that the first of *words* names. `stonith update` uses this too."""
    if len(words) < 2:
        raise args.misused(run.usage)
    id = words[0]
    rest = words[1:]
    parts = args.sections(rest, ("op", "meta"), once=("op",))
    params = args.pairs(args.flat(parts[""]))
    meta_pairs = args.pairs(args.flat(parts.get("meta")))
    ops = args.operations(args.flat(parts.get("op")))

    cib = run.cib()
    if acts_as_crm(run) and read.kind_of(cib, id) in ("clone", "master", "group"):
        # pcs would set meta attributes of a clone; `crm resource param` means parameters.
        run.change(lambda base: _with_inherited_parameters(base, id, params, meta_pairs))
        return

    refuse_guest_meta(run, id, meta_pairs)
    _validate_promotable(run, id, {**params, **meta_pairs})
    agent = read.agent_of(cib, id)
    if agent is not None:
        _validate_parameters(run, id, agent, params, kind=kind)
        validate_operation_names(run, id, [operation["name"] for operation in ops])
    run.change(lambda base: resources.update(base, id, instance=params, meta=meta_pairs, ops=ops))


def validate_operation_names(run: Run, id: str, names: list[str]) -> None:
    """Refuse new operations in *names* that the agent of the resource *id* does not have."""
    stored = dict(read.operations_of(run.cib(), id))
    names = [name for name in names if name not in stored]
    agent = dict(read.agents_everywhere(run.cib())).get(id) if names else None
    name = parse_agent(agent) if agent is not None else None
    if name is not None and (metadata := Agents(run).metadata(name)) is not None:
        run.judge(check_operation_names(names, metadata))


def _validate_parameters(
    run: Run, id: str, agent: tuple[str, str, str], params: Mapping[str, str], *, kind: str
) -> None:
    name = parse_agent(":".join(part for part in agent if part))
    if name is None or not params:
        return
    agents = Agents(run)
    metadata = agents.metadata(name)
    if metadata is None:
        run.judge([agents.unknown(name)])
        return

    before = read.parameters(run.cib(), id)
    kind = "stonith" if name.standard == "stonith" else kind
    findings = list(check_changed_parameters(name, metadata, params, before, kind=kind))

    # Uniqueness is checked only for the groups of parameters that this command touches.
    after = {key: value for key, value in {**before, **params}.items() if value}
    others = [
        (other, values)
        for other, values in read.parameters_of_agent(run.cib(), agent)
        if other != id
    ]
    touched_groups = {
        parameter.unique_group
        for parameter in metadata.parameters
        if parameter.unique_group and parameter.name in params
    }
    unique_names = {
        parameter.name
        for parameter in metadata.parameters
        if parameter.unique_group in touched_groups
    }
    findings += check_unique_parameters(
        name, metadata, {key: after[key] for key in after if key in unique_names}, others
    )

    run.judge(findings)
    validate_with_agent(run, name, metadata, after)


def meta(run: Run, words: list[str]) -> None:
    """Set meta attributes of a resource, group or clone; an empty value removes an attribute.

    For a bundle, use pcsx resource bundle update.

    \b
    Example:
        pcsx resource meta web resource-stickiness=100 migration-threshold=
    """
    values = args.pairs(words[1:])
    if acts_as_crm(run) and values.keys() == {"maintenance"}:  # crm resource maintenance
        state = values["maintenance"]
        run.change(
            lambda base: resources.set_state(base, words[:1], "maintenance", state, force=run.force)
        )
        return
    if read.kind_of(run.cib(), words[0]) == "bundle":
        text = f"unable to find a resource/clone/group: {words[0]}"
        hint = f"pcsx resource bundle update {words[0]} meta NAME=VALUE"
        raise Refused([Finding.error("no-such-resource", words[0], text, hint=hint)])
    refuse_guest_meta(run, words[0], values)
    _validate_promotable(run, words[0], values)
    run.change(lambda base: resources.set_meta(base, words[0], values))


def utilization(run: Run, words: list[str]) -> None:
    """Show or set how much of a node's capacity a resource needs. Values must be integers.

    \b
    Example:
        pcsx resource utilization db cpu=4 memory=8192
    """
    if len(words) < 2:
        by_resource = read.utilization_of_resources(run.cib(), words[0] if words else "")
        if words and not by_resource:
            raise Refused(
                [
                    Finding.error(
                        "no-such-resource", words[0], f"Unable to find a resource: {words[0]}"
                    )
                ]
            )
        run.give(dict(by_resource))
        run.print(utilization_text("Resource Utilization", by_resource))
        return
    values = args.pairs(words[1:])
    require_numbers(values)
    run.change(lambda base: resources.set_utilization(base, words[0], values))


def utilization_text(title: str, by_owner: Mapping[str, Mapping[str, str]]) -> str:
    """Return capacities as lines of text."""
    lines = [f"{title}:"]
    for id, values in by_owner.items():
        pairs = " ".join(f"{name}={value}" for name, value in values.items())
        lines.append(f" {id}: {pairs}".rstrip())
    return "\n".join(lines)


def require_numbers(values: Mapping[str, str]) -> None:
    """Raise unless every value is a whole number or empty."""
    for name, value in values.items():
        if value and not value.lstrip("+-").isdigit():
            raise wrong_words(f"Value of utilization attribute must be integer: '{name}={value}'")
