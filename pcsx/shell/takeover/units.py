"""Find the systemd units that are tied to the cluster manager that is about to be replaced.

systemd stops such a unit together with that manager, whatever its maintenance mode says. And if the
unit is a resource, starting it would start the old manager again.
"""

import shlex
import socket
from collections import deque
from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import Final, NamedTuple

from pcsx.cib.document import Cib
from pcsx.common.unit_names import unit_of
from pcsx.errors import Finding, PcsxError
from pcsx.protocol import Request, RunAgent
from pcsx.shell.agents.runs import run_without_daemon
from pcsx.shell.takeover.context import AGENT, SERVICE_TIMEOUT_S, Context

_STOPPED_WITH: Final = ("Requires", "Requisite", "BindsTo", "PartOf", "StopPropagatedFrom")
"""The dependencies with which a unit stops when the other one does."""
_STARTS: Final = ("Requires", "BindsTo", "Wants", "Upholds")
"""The dependencies with which a unit starts the other one."""
_INACTIVE: Final = (["inactive"], ["failed"])

type Units = Mapping[str, Mapping[str, list[str]]]
"""For each name of a unit, the words of each of its properties."""


class Manager(NamedTuple):
    """A cluster manager's *units*, and the *prefix* of the helpers that may stop with them."""

    units: tuple[str, ...]
    prefix: str


PACEMAKER: Final = Manager(("pacemaker.service", "corosync.service", "sbd.service"), "corosync-")
PCSX: Final = Manager(("pcsx.service", "pcsx-sbd.service"), "pcsx-")


class Dependency(NamedTuple):
    """The line `KIND=TARGET` of *unit*."""

    unit: str
    kind: str
    target: str


def check_nodes(
    context: Context, nodes: Iterable[str], cib: Cib, manager: Manager
) -> Iterator[Finding]:
    """Yield an error for each unit on *nodes* that depends on *manager*, which runs *cib*."""
    managed = managed_units(cib)
    requests: list[Request] = [_request(managed, manager, node) for node in nodes]
    for request, response in context.client.calls(requests):
        assert isinstance(request, RunAgent)
        if isinstance(response, PcsxError):
            yield _unreadable(request.node, str(response))
        elif response["rc"] or response["status"]:
            yield _unreadable(request.node, response["reason"] or response["stderr"])
        else:
            yield from check_units(request.node, parse_units(response["stdout"]), managed, manager)


def check_this_node(cib: Cib, manager: Manager) -> Iterator[Finding]:
    """Like `check_nodes`, but only for this machine, and without a daemon."""
    managed = managed_units(cib)
    node = socket.gethostname()
    result = run_without_daemon(_request(managed, manager, ""))
    if result["rc"] or result["status"]:
        yield _unreadable(node, result["reason"] or result["stderr"])
    else:
        yield from check_units(node, parse_units(result["stdout"]), managed, manager)


def _request(managed: Collection[str], manager: Manager, node: str) -> RunAgent:
    params = (("managed", " ".join(managed)), ("stopped", " ".join(manager.units)))
    return RunAgent(
        agent=AGENT,
        task="show-units",
        resource="takeover",
        params=params,
        meta=(),
        timeout_ms=int(SERVICE_TIMEOUT_S * 1e3),
        node=node,
    )


def _unreadable(node: str, reason: str) -> Finding:
    text = f"cannot read the systemd units on {node}: {reason.strip()}"
    return Finding.error("takeover-unit", node, text)


def managed_units(cib: Cib) -> list[str]:
    """Return the units that are resources in *cib*. systemd also has a unit for an init script."""
    units = {
        unit_of(element.get("type", ""))
        for element in cib.tree.iter("primitive", "template")
        if element.get("class") in ("systemd", "service", "lsb")
    }
    return sorted(unit for unit in units if "/" not in unit)


def parse_units(text: str) -> Units:
    """Parse the output of `systemctl show`, which quotes the names that have a backslash."""
    units = {}
    for block in text.split("\n\n"):
        lines = (line.partition("=") for line in block.splitlines())
        properties = {
            name: shlex.split(value) if '"' in value else value.split() for name, _, value in lines
        }
        for name in (*properties.get("Id", ()), *properties.get("Names", ())):
            units[name] = properties
    return units


def check_units(
    node: str, units: Units, managed: Collection[str], manager: Manager
) -> Iterator[Finding]:
    """Yield an error for each of the *units* of *node* that depends on *manager*.

    A *managed* unit counts even where it is not running, because a failover can start it there.
    """
    resources = {units[name]["Id"][0] for name in managed if name in units}
    for name in sorted({properties["Id"][0] for properties in units.values()} - {*manager.units}):
        is_running = units[name].get("ActiveState") not in _INACTIVE
        is_helper = name.startswith(manager.prefix)
        is_relevant = name in resources or (is_running and not is_helper)
        if not is_relevant:
            continue
        if dependency := _find_dependency(units, name, _STOPPED_WITH, manager):
            yield _refusal(node, name, dependency, "would be stopped together with")
        elif name in resources and (dependency := _find_dependency(units, name, _STARTS, manager)):
            yield _refusal(node, name, dependency, "would start")


def _find_dependency(
    units: Units, first: str, kinds: Collection[str], manager: Manager
) -> Dependency | None:
    """Return the last link of a chain of dependencies of *kinds* from *first* to *manager*."""
    queue = deque([first])
    seen = {first}
    while queue:
        unit = queue.popleft()
        for kind in kinds:
            for target in units.get(unit, {}).get(kind, ()):
                if target in manager.units:
                    return Dependency(unit, kind, target)
                if target not in seen:
                    seen.add(target)
                    queue.append(target)
    return None


def _refusal(node: str, name: str, dependency: Dependency, effect: str) -> Finding:
    unit, kind, target = dependency
    owner = "it" if unit == name else f"it depends on {unit}, which"
    text = f"{name} on {node} {effect} {target}, because {owner} has {kind}={target}"
    hint = (
        f"On every node, remove {kind}={target} from the files that systemctl cat {unit} shows, "
        "and run: systemctl daemon-reload"
    )
    return Finding.error("takeover-unit", name, text, hint=hint)
