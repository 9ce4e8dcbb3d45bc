"""`pcsx maintenance`: suspend the management of the whole cluster, a node or a resource."""

from collections.abc import Callable, Sequence

from pcsx.change.intent import Intent
from pcsx.cib.document import Cib
from pcsx.cib.edit import nodes, properties, resources
from pcsx.cib.editable import unseal
from pcsx.shell.change.repeated_changes import retime_repeated
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
from pcsx.shell.nodes.transient import clear_overrides
from pcsx.values import parse_bool

command = CommandGroup(
    "maintenance",
    """Turn maintenance mode on or off. Resources keep running, but are not monitored.

    \b
    Example: turn it on for at most two hours
        pcsx maintenance on --for 2h
    """,
    default="status",
)


@command.verb(
    "on",
    usage="",
    options={
        "for": "Turn off maintenance mode automatically after TIME.",
        "node": "Apply only to the specified node.",
        "resource": "Apply only to the specified resource.",
    },
)
def turn_on(run: Run, words: list[str]) -> None:
    """Turn on maintenance mode for the cluster, or for one node or resource.

    With --for TIME, maintenance mode ends automatically after that time, unless you run pcsx config
    keep. Repeating the command replaces the time limit, or removes it if --for is omitted.

    \b
    Example: put a node in maintenance for half an hour
        pcsx maintenance on --node n2 --for 30m
    """
    if run.option("for"):
        run.take({"confirmed": run.option("for")})
    edits = _edits(run, "true")
    if run.confirm_s:  # one change each, so that ending one maintenance leaves the other's timer
        for edit in edits:
            retime_repeated(run, edit)
            run.change(edit)
    else:
        for edit in edits:
            retime_repeated(run, edit)
        run.change(lambda base: _apply_edits(base, edits))
    if node := run.option("node"):
        clear_overrides(run, [node], "maintenance", on=True)


@command.verb(
    "off",
    usage="",
    options={
        "node": ("Apply only to the specified node."),
        "resource": ("Apply only to the specified resource."),
    },
)
def turn_off(run: Run, words: list[str]) -> None:
    """Turn off maintenance mode for the cluster, or for one node or resource.

    The resources are first probed on all nodes, so the cluster detects any service that you have
    moved manually. The command lists any nodes or resources that remain in maintenance because of
    their own settings. A time limit that was set with --for is cancelled.

    \b
    Example:
        pcsx maintenance off
    """
    edits = _edits(run, "")
    run.change(lambda base: _apply_edits(base, edits))
    if node := run.option("node"):
        clear_overrides(run, [node], "maintenance", on=False)
    for label in in_maintenance(run.cib()):
        run.note(f"Still in maintenance: {label}", code="still-in-maintenance", subject=label)


def _edits(run: Run, value: str) -> list[Callable[[Cib], Cib]]:
    """Return an edit for each maintenance setting that the options select."""
    node = run.option("node")
    resource = run.option("resource")
    edits: list[Callable[[Cib], Cib]] = []
    if node:
        edits.append(lambda cib: nodes.set_on_all(cib, [node], {"maintenance": value}))
    if resource:
        edits.append(lambda cib: resources.set_meta(cib, resource, {"maintenance": value}))
    if not edits:
        edits.append(lambda cib: properties.set_properties(cib, {"maintenance-mode": value}))
    return edits


def _apply_edits(cib: Cib, edits: Sequence[Callable[[Cib], Cib]]) -> Cib:
    for edit in edits:
        cib = edit(cib)
    return cib


@command.verb("status", "show", intent=Intent.READS)
def status(run: Run, words: list[str]) -> None:
    """Show whether the cluster, nodes or resources are in maintenance.

    \b
    Example:
        pcsx maintenance status
    """
    labels = in_maintenance(run.cib())
    run.give(labels)
    run.print(f"In maintenance: {', '.join(labels)}" if labels else "Nothing is in maintenance.")


def in_maintenance(cib: Cib) -> list[str]:
    """Return the cluster, nodes and resources that have their own maintenance setting on."""
    configuration = unseal(cib)
    labels = []
    for section in configuration.children:
        for element in section.walk():
            if any(
                pair.get("name") in ("maintenance", "maintenance-mode")
                and parse_bool(pair.get("value"))
                for attributes in element.children
                for pair in attributes.all("nvpair")
            ):
                labels.append(_label(element.tag, element.get("uname") or element.id))
    return labels


def _label(tag: str, name: str) -> str:
    if tag == "crm_config":
        return "the cluster"
    return f"node {name}" if tag == "node" else f"resource {name}"
