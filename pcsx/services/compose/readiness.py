"""Check whether a node could run a Compose stack, and whether a unit loses track of a container."""

from collections.abc import Iterator, Mapping
from functools import partial
from itertools import pairwise
from typing import Final

from pcsx.agents.command_unit import Application
from pcsx.agents.invoke import unit_of_resource
from pcsx.catalog.compose import COMPOSE_AGENT
from pcsx.catalog.tables import COMMAND_AGENTS
from pcsx.readiness.drift import VARIABLES
from pcsx.readiness.machine import needs
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.readiness.machine.service_checks import ServiceChecks, ServiceInputs
from pcsx.readiness.start_checks import StartCheck
from pcsx.services.compose import launchers
from pcsx.services.compose.config import StackSettings
from pcsx.services.compose.config_stack import Stack, StackInspection, StackNeed
from pcsx.services.compose.stack_facts import (
    describe_fault,
    inspect_stack,
    is_nodes_own,
    list_config_mounts,
)

_CLIENTS: Final = ("docker", "podman", "nerdctl")
_PODMAN_VOLUMES: Final = "/var/lib/containers/storage/volumes"


def unmet_now(check: StartCheck, node: MachineFacts) -> Iterator[Unmet]:
    """Yield what *node* lacks. Images and processes come and go while no file changes."""
    if "machine" in check.skipped:
        return
    if check.agent == COMPOSE_AGENT:
        yield from _unmet_by_stack(dict(check.params), node)
    elif not check.is_clone and (unit := _read_unit(check, node)):
        yield from _unmet_by_launcher(check, unit, node)


def find_inputs(check: StartCheck, node: MachineFacts) -> ServiceInputs | None:
    """Return the files, images, ports and data of a stack or of a Quadlet unit."""
    if check.agent == COMPOSE_AGENT:
        return _find_stack_inputs(dict(check.params), node)
    if unit := _read_unit(check, node):
        return _find_podman_inputs(unit)
    return None


def _parse_settings(params: Mapping[str, str]) -> StackSettings | None:
    try:
        return StackSettings.parse(params)
    except ValueError:
        return None  # the agent's validation reports it


def _unmet_by_stack(params: Mapping[str, str], node: MachineFacts) -> Iterator[Unmet]:
    if (settings := _parse_settings(params)) is None:
        return

    inspection = inspect_stack(node, params)
    if inspection.fault is not None:
        yield describe_fault(inspection.fault, node)
        return

    assert inspection.stack is not None
    for service in inspection.stack.services:
        if service.image not in inspection.images:
            advice = f"run {settings.engine} pull {service.image}"
            if service.is_built:
                advice = f"build it on one node, and copy it with {settings.engine} save and load"
            yield Unmet(f"the image {service.image} is missing; {advice}")
        elif service.name in inspection.drifted:
            text = (
                f"the service {service.name} is running another image than {service.image}, "
                "to which the next restart or failover will switch it"
            )
            yield Unmet(text, is_risk=True)

    yield from map(partial(_describe_missing, settings.engine), inspection.missing)
    if inspection.firewall != "intact":
        yield _describe_firewall(inspection)

    # The engine would put an empty directory in the place of a missing file.
    for path in (*inspection.stack.files, *list_config_mounts(inspection.stack, node)):
        if not node.kind(path):
            yield Unmet(f"{path}, which the stack uses, does not exist", lacks=(needs.PATH, path))


def _describe_missing(engine: str, need: StackNeed) -> Unmet:
    text = f"the {need.kind} {need.name}, which the stack uses, does not exist"
    if need.kind == "device":
        return Unmet(text, lacks=(needs.PATH, need.name))
    if need.kind == "network":
        text += f"; create it as on the other nodes, with {engine} network create"
    # Another stack that starts first may create it.
    return Unmet(text, lacks=(need.kind, need.name))


def _describe_firewall(inspection: StackInspection) -> Unmet:
    text = "Docker has lost its firewall rules"
    fix = "systemctl restart docker"
    if inspection.firewall == "repairable":
        return Unmet(f"{text}, so the stack's start must first restart it", fix, is_risk=True)
    if inspection.is_running:
        return Unmet(f"{text}, which cuts off the containers; drain the node", fix, is_risk=True)
    return Unmet(f"{text}, and cannot start the stack; run {fix}")


def _find_stack_inputs(params: Mapping[str, str], node: MachineFacts) -> ServiceInputs | None:
    if (settings := _parse_settings(params)) is None:
        return None

    files = settings.own_files
    inspection = inspect_stack(node, params)
    if (stack := inspection.stack) is None:
        return ServiceInputs(files)

    versions = {f"image:{name}": image.digest for name, image in inspection.images.items()}
    # The variables can also come from files that Compose does not list, such as included ones.
    versions |= {
        f"{VARIABLES}{service.name}": service.digest for service in stack.services if service.digest
    }

    # A configuration file is often mounted without `:ro`, and must not hold the stack on its node.
    config_mounts = list_config_mounts(stack, node)
    written_paths = (path for path in inspection.written_paths if path not in config_mounts)
    return ServiceInputs(
        files=(*files, *stack.files, *config_mounts),
        versions=versions,
        # A stack that the cluster is about to adopt holds its own ports.
        listeners=() if inspection.is_running else tuple(_list_listeners(stack)),
        data_paths=tuple(filter(_may_hold_data, written_paths)),
    )


def _may_hold_data(path: str) -> bool:
    # A volume is in the engine's directory, which is otherwise the node's own.
    return path.endswith("/_data") or not is_nodes_own(path)


def _list_listeners(stack: Stack) -> Iterator[tuple[str, int]]:
    for service in stack.services:
        for port in service.ports:
            if port.protocol == "tcp" and port.first == port.last:
                yield port.address or "0.0.0.0", port.first


def _read_unit(check: StartCheck, node: MachineFacts) -> dict[str, str]:
    """Return the properties of the resource's unit; none on a node without a container engine."""
    name = unit_of_resource(check.agent, check.resource)
    if name.endswith(".service") and any(map(node.program, _CLIENTS)):
        return launchers.read_unit(node, name)
    return {}


def _unmet_by_launcher(
    check: StartCheck, unit: Mapping[str, str], node: MachineFacts
) -> Iterator[Unmet]:
    yield from launchers.check_quadlet(node, unit)

    if check.agent in COMMAND_AGENTS:
        try:
            application = Application.parse(dict(check.params))
        except ValueError:
            return  # the agent's validation reports it
        launch = launchers.find_launch(node, application.argv, application.directory)
    else:
        launch = launchers.find_unit_launch(node, unit)

    if launch := launch or launchers.find_running_launch(node, unit):
        yield Unmet(launch.text, is_risk=True)


def _find_podman_inputs(unit: Mapping[str, str]) -> ServiceInputs:
    """Return the Quadlet file, and the volumes in the unit's `podman run`."""
    data_paths = []
    for argv in launchers.list_commands(unit):
        if not argv[0].endswith("podman"):
            continue
        for option, value in pairwise(argv):
            source, _, rest = value.partition(":")
            if option in ("-v", "--volume") and rest and "ro" not in rest.split(":")[-1].split(","):
                is_path = source.startswith("/")
                data_paths.append(source if is_path else f"{_PODMAN_VOLUMES}/{source}/_data")

    files = (unit["SourcePath"],) if launchers.is_quadlet(unit) else ()
    return ServiceInputs(files, data_paths=tuple(filter(_may_hold_data, data_paths)))


CHECKS: Final = ServiceChecks(every_round=unmet_now, inputs=find_inputs)
