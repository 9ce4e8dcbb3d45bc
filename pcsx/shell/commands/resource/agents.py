"""`resource standards`, `providers`, `agents`, `list` and `describe`."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from pcsx.agents.metadata import AdvisedAction, AgentDescription, Parameter
from pcsx.agents.names import AgentName
from pcsx.change.intent import Intent
from pcsx.cib.elements import RESOURCES
from pcsx.errors import Failed, PcsxError, Refused
from pcsx.shell.agents.lookup import APP_HINT, Agents
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
lazy from pcsx.cib.properties.options import FENCING


def register(level: CommandGroup) -> None:
    """Add this module's subcommands to the command group *level*."""
    level.verb("standards", intent=Intent.READS)(standards)
    level.verb("providers", intent=Intent.READS)(providers)
    level.verb("agents", usage="[STANDARD[:PROVIDER]]", intent=Intent.READS)(agents)
    level.verb(
        "list", usage="[FILTER]", intent=Intent.READS, options={"nodesc": "Omit descriptions."}
    )(list_agents)
    level.verb(
        "describe",
        usage="AGENT",
        intent=Intent.READS,
        options={"full": "Also show advanced parameters."},
    )(describe)


def standards(run: Run, words: list[str]) -> None:
    """List the standards of the locally installed agents.

    \b
    Example:
        pcsx resource standards
    """
    installed = {name.standard for name in Agents(run).names()} - {"stonith"}
    # The standard `service` covers systemd units and init scripts.
    names = sorted(installed | ({"service"} if installed & {"lsb", "systemd"} else set()))
    run.give(names)
    run.print("\n".join(names))


def providers(run: Run, words: list[str]) -> None:
    """List the providers of the installed OCF agents, or of one agent type.

    \b
    Example:
        pcsx resource providers
    """
    names = [name for name in Agents(run).names() if not words or name.type == words[0]]
    provider_names = sorted({name.provider for name in names if name.provider})
    run.give(provider_names)
    run.print("\n".join(provider_names))


def agents(run: Run, words: list[str]) -> None:
    """List agents, optionally only those of one standard or provider.

    \b
    Example:
        pcsx resource agents ocf:heartbeat
    """
    standard, _, provider = (words[0] if words else "").partition(":")
    types = sorted(
        {
            name.type
            for name in Agents(run).names()
            if name.standard != "stonith" or standard == "stonith"
            if standard in ("", name.standard) and provider in ("", name.provider)
        },
        key=str.lower,
    )
    if not types:
        what = words[0] if words else "any standard"
        raise Failed(f"No agents found for {what}")
    run.give(types)
    run.print("\n".join(types))


def list_agents(run: Run, words: list[str]) -> None:
    """List agents by their full names, with short descriptions.

    \b
    Example:
        pcsx resource list ocf:heartbeat:ip
    """
    print_agents(run, words, stonith=False)


def print_agents(run: Run, words: list[str], *, stonith: bool) -> None:
    """List the agents whose name contains the filter."""
    catalog = Agents(run)
    pattern = words[0].lower() if words else ""
    matches = [
        name
        for name in catalog.names()
        if (name.standard == "stonith") == stonith and pattern in str(name).lower()
    ]
    if not matches:
        kind = "stonith" if stonith else "resource"
        text = f"No {kind} agents match '{words[0]}'" if words else f"No {kind} agents available"
        raise Failed(text, "" if stonith else APP_HINT)

    lines = []
    for name in matches:
        shown = name.type if stonith else str(name)
        metadata = None if run.flag("nodesc") else catalog.metadata(name)
        summary = metadata.shortdesc.strip() if metadata is not None else ""
        lines.append(f"{shown} - {summary}" if summary else shown)
    run.give([str(name) for name in matches])
    run.print("\n".join(lines))


def describe(run: Run, words: list[str]) -> None:
    """Show an agent's description, parameters and recommended operations.

    \b
    Example:
        pcsx resource describe ocf:heartbeat:IPaddr2
    """
    catalog = Agents(run)
    try:
        name = catalog.resolve(words[0])
    except Refused as error:
        if not _is_resource(run, words[0]):
            raise
        hint = (
            f"{words[0]} is a resource, not an agent. To show it, run: pcsx resource config "
            f"{words[0]}"
        )
        raise Refused([replace(finding, hint=hint) for finding in error.findings]) from None
    print_agent(run, catalog, name)


def _is_resource(run: Run, id: str) -> bool:
    try:
        return any(element.get("id") == id for element in run.cib().tree.iter(*RESOURCES))
    except PcsxError:  # agents can be described without a cluster
        return False


def print_agent(run: Run, catalog: Agents, name: AgentName) -> None:
    """Print the metadata of the agent *name*."""
    metadata = catalog.metadata(name)
    if metadata is None:
        raise Refused([catalog.unknown(name)])
    run.give(agent_object(name, metadata))
    run.print(agent_text(name, metadata, full=run.flag("full")))


def agent_object(name: AgentName, metadata: AgentDescription) -> dict[str, object]:
    """Return the metadata of an agent as plain JSON."""
    return {
        "name": str(name),
        "shortdesc": metadata.shortdesc,
        "longdesc": metadata.longdesc,
        "parameters": [
            {
                "name": parameter.name,
                "type": parameter.type,
                "default": parameter.default,
                "required": parameter.required,
                "deprecated": parameter.deprecated,
                "unique": bool(parameter.unique_group),
                "choices": list(parameter.choices),
                "shortdesc": parameter.shortdesc,
                "longdesc": parameter.longdesc,
            }
            for parameter in metadata.parameters
        ],
        "actions": [
            {"name": action.name, "timeout": action.timeout, "interval": action.interval}
            for action in metadata.actions
        ],
    }


def agent_text(name: AgentName, metadata: AgentDescription, *, full: bool) -> str:
    """Return the metadata of an agent as text."""
    shown_name = name.type if name.standard == "stonith" else str(name)
    lines = [f"{shown_name} - {metadata.shortdesc}".rstrip(" -"), ""]
    if metadata.longdesc:
        lines += [metadata.longdesc, ""]

    fencing = name.standard == "stonith"
    shown = [p for p in metadata.parameters if full or not p.deprecated]
    if fencing:
        shown = [*_device_parameters(shown), *_common_fence_parameters(full=full)]
    if shown:
        lines.append(f"{'Stonith' if fencing else 'Resource'} options:")
        for parameter in sorted(shown, key=lambda p: not p.required):
            lines += _parameter_lines(parameter)

    advised = [
        action
        for action in metadata.actions
        if action.timeout or action.interval
        if action.name not in ("meta-data", "metadata", "validate-all")
    ]
    if fencing:
        advised = [AdvisedAction("monitor", interval="60s")]
    if advised:
        lines += ["", "Default operations:"]
        for action in advised:
            lines.append(f"  {action.name}:")
            lines.append(f"    interval={action.interval or '0s'}")
            if action.timeout:
                lines.append(f"    timeout={action.timeout}")
            if action.role:
                lines.append(f"    role={action.role}")
    return "\n".join(lines)


def _device_parameters(parameters: Sequence[Parameter]) -> Iterator[Parameter]:
    """Yield the parameters that users set on a device. The fencer supplies target and action."""
    for parameter in parameters:
        if parameter.name in ("plug", "port"):
            yield replace(parameter, required=False)
        elif parameter.name not in ("action", "option", "nodename", "help", "version"):
            yield parameter


def _common_fence_parameters(*, full: bool) -> Iterator[Parameter]:
    for option in FENCING.values():
        is_common = not option.name.endswith(("_action", "_timeout", "_retries", "_argument"))
        if option.name.startswith("pcmk_") and (full or is_common):
            yield Parameter(
                option.name, shortdesc=option.text, default=option.default, choices=option.choices
            )


def _parameter_lines(parameter: Parameter) -> list[str]:
    marks = ["required"] if parameter.required else []
    if parameter.unique_group:
        alone = parameter.unique and parameter.unique_group == parameter.name
        marks.append("unique" if alone else f"unique group: {parameter.unique_group}")
    if parameter.deprecated:
        marks.append("deprecated")

    head = f"  {parameter.name}" + "".join(f" ({mark})" for mark in marks)
    text = " ".join((parameter.longdesc or parameter.shortdesc).split())
    lines = [f"{head}: {text}"]
    if parameter.default:
        lines.append(f"    Default: {parameter.default}")
    if parameter.choices:
        lines.append(f"    Allowed values: {', '.join(parameter.choices)}")
    return lines
