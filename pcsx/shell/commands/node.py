"""`pcsx node`: standby, maintenance, attributes and capacities of nodes."""

import json
from collections.abc import Callable, Mapping

from pcsx.change.intent import Intent
from pcsx.cib.document import Cib
from pcsx.cib.edit import nodes, read
from pcsx.cib.objects.document import Document
from pcsx.errors import Failed, FailureCause
from pcsx.protocol import NodeInfo
from pcsx.shell.commands.resource.update import require_numbers, utilization_text
from pcsx.shell.context import WAIT_S
from pcsx.shell.core import args
from pcsx.shell.core.args import wrong_words
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
from pcsx.shell.nodes.transient import clear_overrides
from pcsx.shell.pacemaker.dialect import acts_as_crm
from pcsx.shell.procedures import migrations, rolling_commands
lazy from pcsx.change.impact.planner import PlannedOperation
lazy from pcsx.shell.agents.secrets import shown_cib
lazy from pcsx.shell.change.outage_guard import guard_operation
lazy from pcsx.shell.output.nodes import attribute_commands, nodes_object
lazy from pcsx.shell.output.running import running_on
lazy from pcsx.shell.procedures.evacuation import evacuated, keep_standby
lazy from pcsx.shell.procedures.lock import one_disruption_at_a_time
lazy from pcsx.shell.procedures.rollback import verified

command = CommandGroup(
    "node",
    """Put nodes in standby or maintenance, and set their attributes.

    \b
    Example: move all resources off a node before it is shut down
        pcsx node standby n1 --wait
    Example: list the nodes
        pcsx status nodes
    Example: add a node
        pcsx cluster node add n4
    """,
    intent=Intent.MOVES,
)


class AttributeMissing(Failed):
    """The attribute to be removed does not exist. As with pcs, the exit status is 2."""

    exit_status = 2


@command.verb(
    "attribute",
    usage="[NODE [NAME=[VALUE]...]]",
    intent=Intent.CONFIG,
    options={
        "name": "Show only this attribute.",
        "output-format": "The output format: text, cmd or json.",
        "show-secrets": "Show passwords in clear text.",
    },
)
def attribute(run: Run, words: list[str]) -> None:
    """Show or set permanent attributes of nodes; an empty value removes an attribute.

    \b
    Example:
        pcsx node attribute n1 site=A
    """
    if len(words) < 2:
        form = run.output_format
        if form == "text":
            _print_text(run, words, nodes.attributes(shown_cib(run)), "Node Attributes")
        else:
            _print_formatted(run, words, form, "attribute")
        return
    values = args.pairs(words[1:])
    current = nodes.attributes(run.cib()).get(words[0], {})
    for name, value in values.items():
        if value == "" and name not in current and not run.flag("idempotent"):
            raise AttributeMissing(f"attribute: '{name}' doesn't exist for node: '{words[0]}'")
    run.change(lambda base: nodes.set_attributes(base, words[0], values))


@command.verb(
    "utilization",
    usage="[NODE [NAME=[NUMBER]...]]",
    intent=Intent.CONFIG,
    options={
        "name": "Show only this attribute.",
        "output-format": "The output format: text, cmd or json.",
    },
)
def utilization(run: Run, words: list[str]) -> None:
    """Show or set a node's capacity (utilization attributes). Values must be integers.

    \b
    Example:
        pcsx node utilization n1 cpu=16 memory=65536
    """
    if len(words) < 2:
        if run.output_format == "text":
            _print_text(run, words, nodes.utilization(run.cib()), "Node Utilization")
        else:
            _print_formatted(run, words, run.output_format, "utilization")
        return
    values = args.pairs(words[1:])
    require_numbers(values)
    if words[0] not in read.node_names(run.cib()):
        raise _no_such_node(words[0])
    run.change(lambda base: nodes.set_utilization(base, words[0], values))


def _no_such_node(name: str) -> Failed:
    return Failed(f"Unable to find a node: {name}", cause=FailureCause.NO_SUCH_NODE)


def _print_formatted(run: Run, words: list[str], form: str, verb: str) -> None:
    """Print the nodes as the JSON of pcs, or as the commands *verb* that set their values."""
    if words and words[0] not in read.node_names(run.cib()):
        raise _no_such_node(words[0])
    configured = Document(shown_cib(run)).nodes
    chosen = [node for node in configured if not words or node.uname == words[0]]
    value = nodes_object(chosen)
    run.give(value)
    name = run.option("name")
    commands = attribute_commands(chosen, verb, name)
    run.print(json.dumps(value) if form == "json" else ";\n".join(commands))


def _print_text(
    run: Run, words: list[str], by_node: Mapping[str, Mapping[str, str]], title: str
) -> None:
    name = run.option("name")
    if words and words[0] not in by_node:
        raise _no_such_node(words[0])
    shown: dict[str, dict[str, str]] = {}
    for node, values in by_node.items():
        if words and node != words[0]:
            continue
        kept = {key: value for key, value in sorted(values.items()) if name in ("", key)}
        if kept:
            shown[node] = kept
    run.give(shown)
    run.print(utilization_text(title, shown))


def _make_state_command(name: str, *, on: bool) -> Callable[[Run, list[str]], None]:
    def set_state(run: Run, words: list[str]) -> None:
        # The lifetime of crm's standby makes no difference to the actions.
        if words[-1:] in (["reboot"], ["forever"]) and run.is_read_only:
            words = words[:-1]
        names = _selected_nodes(run, words)
        value = "on" if on else ""
        if acts_as_crm(run) and name == "maintenance":  # crm's values, for scripts
            value = "true" if on else "off"
        run.change(lambda base: nodes.set_on_all(base, names, {name: value}))
        clear_overrides(run, names, name, on=on)
        if on and name == "standby":
            run.wanted.empty_nodes.extend(names)
            if run.is_live:
                migrations.retry_migrations(run, migrations.stuck_guests(run.cib(), hosts=names))

    return set_state


def _selected_nodes(run: Run, words: list[str]) -> list[str]:
    if run.flag("all"):
        if words:
            raise wrong_words("Cannot specify both --all and a list of nodes.")
        return list(nodes.attributes(run.cib()))
    if words:
        return list(dict.fromkeys(words))
    if not run.is_live:
        raise wrong_words("Node(s) must be specified if -f is used")
    return [str(run.source.call(NodeInfo())["name"])]


_TEXTS = {
    "standby": (
        "Put nodes in standby, which moves all resources off them.\n\nWithout --force, the command "
        "changes nothing if a service could not run on another node."
    ),
    "unstandby": "Take nodes out of standby, so that they can run resources again.",
    "maintenance": "Put nodes in maintenance. Their resources keep running, but are not monitored.",
    "unmaintenance": "Take nodes out of maintenance, so that their resources are managed again.",
}
_ALIASES = {"unstandby": ("online", "undrain", "uncordon"), "unmaintenance": ("ready",)}
"""Other names of the same commands: those of crm, and the opposites of `drain`."""

for _verb, _text in _TEXTS.items():
    _body = _make_state_command(_verb.removeprefix("un"), on=not _verb.startswith("un"))
    _body.__doc__ = (
        f"{_text}\n\nWithout NODE, this applies to the local node. With --all, it applies to "
        f"every node.\n\n\nExample:\n    pcsx node {_verb} n1 --wait"
    )
    command.verb(
        _verb,
        *_ALIASES.get(_verb, ()),
        usage="[NODE]...",
        intent=Intent.EVACUATES if _verb == "standby" else Intent.NONE,
        options={"all": "Apply to all nodes."},
    )(_body)


@command.verb("drain", usage="NODE...", options={})
def drain(run: Run, words: list[str]) -> None:
    """Put nodes in standby, and wait until all resources have moved off them.

    Without --force, the command changes nothing if a service could not run on another node.
    If a service fails there after all, the nodes leave standby again, and the service returns.

    \b
    Example:
        pcsx node drain n1 --wait=300
    Example: let the node run resources again
        pcsx node unstandby n1
    """
    run.live_only("it waits for the cluster", previews=True)
    names = list(dict.fromkeys(words))
    run.mark_no_change()

    def set_standby(base: Cib) -> Cib:
        return nodes.set_on_all(base, names, {"standby": "on"})

    with one_disruption_at_a_time(run):
        guard_operation(run, PlannedOperation(set_standby(run.cib())), evacuates=True)
        with verified(run):
            # Without a rollback, the standby stays in any case. With --confirmed, it is timed.
            if run.confirm_s or not run.verification:
                run.change(set_standby, guarded=False)
            if run.flag("dry-run"):
                clear_overrides(run, names, "standby", on=True)
                return
            with evacuated(run, names, run.wait_s or WAIT_S):
                keep_standby(run, names)

    if run.wait_s:  # making the standby permanent has started another scheduler run
        run.settle(run.wait_s)
    migrations.require_migrated(run.cib(), hosts=names)
    if remaining := [f"{id} on {name}" for name in names for id in running_on(run.cib(), name)]:
        raise Failed(f"still running: {', '.join(remaining)}", "To see why, run: pcsx why RESOURCE")

    for name in names:
        run.print(f"{name} is now in standby, with no resources running on it.")
    run.print(f"To end standby mode, run: pcsx node unstandby {' '.join(names)}")


rolling_commands.register(command)
