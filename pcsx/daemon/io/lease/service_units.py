"""Finds the systemd units of a resource, and judges whether filtering them silences it."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, Final, NamedTuple

from pcsx.agents.command_unit import Application, hook_unit_name, unit_name
from pcsx.agents.invoke import Host, unit_of_resource
from pcsx.catalog.model import ServiceAgent
from pcsx.catalog.tables import AGENTS_BY_KEY
from pcsx.common.lean import dataclass
from pcsx.daemon.effects import LeasedResource
from pcsx.daemon.io.dbus import MANAGER, MANAGER_PATH, PROPERTIES, Bus
from pcsx.daemon.io.lease.network_mounts import WriteAccess
from pcsx.daemon.io.unit_members import (
    UNIT,
    IsResource,
    MemberUnit,
    find_members,
    is_infrastructure,
)
from pcsx.errors import PcsxError
from pcsx.services.compose.launchers import find_launch
from pcsx.services.job.config import backup_hook_unit, command_unit, is_timer_name, runner_unit
from pcsx.system import cgroups
from pcsx.tools.local.local_facts import facts_of_host

_SERVICE: Final = "org.freedesktop.systemd1.Service"
_SOCKET: Final = "org.freedesktop.systemd1.Socket"
_WITHOUT_PROCESSES: Final = (".target", ".timer", ".path")
_COMMAND_KEYS: Final = ("ExecStartPre", "ExecStart", "ExecStartPost")


class ServiceCommand(NamedTuple):
    """A command that a service runs in its unit."""

    argv: tuple[str, ...]
    directory: str = ""


class UnitPlan(NamedTuple):
    """What the parameters of a resource say about its units, even before they exist."""

    units: tuple[str, ...]
    commands: tuple[ServiceCommand, ...] = ()
    is_foreign: bool = False
    """Whether it is known to start processes outside of these units."""


def plan_units(resource: LeasedResource) -> UnitPlan | None:
    """Return the units in which *resource* runs; None if it does not run in units."""
    params = dict(resource.params)
    if resource.agent[0] == "systemd":
        return UnitPlan((unit_of_resource(resource.agent, resource.id),))

    agent = AGENTS_BY_KEY.get(resource.agent)
    if agent is None:
        return None
    if agent.runs_command:
        return UnitPlan((unit_name(resource.id),), _list_application_commands(params))

    scripts = [params[name] for name in agent.script_parameters if params.get(name)]
    commands = tuple(ServiceCommand((script,), params.get("directory", "")) for script in scripts)
    if agent.is_scheduled:
        return UnitPlan(_list_job_units(resource.id, agent, params), commands)
    if agent.installs_code:
        # The migration of a stack has the engine run its containers.
        is_foreign = bool(params.get("stack") and params.get("migrate_command"))
        return UnitPlan((hook_unit_name(params.get("app", "")),), commands, is_foreign)
    return None


def _list_application_commands(params: Mapping[str, str]) -> tuple[ServiceCommand, ...]:
    with suppress(ValueError):  # it cannot start
        application = Application.parse(params)
        return (ServiceCommand(application.argv, application.directory),)
    return ()


def _list_job_units(id: str, agent: ServiceAgent, params: Mapping[str, str]) -> tuple[str, ...]:
    if is_timer_name(timer := params.get("timer", "")):
        return (runner_unit(id), timer)

    units = [runner_unit(id), command_unit(id)]
    if agent.is_backup:
        units += [backup_hook_unit(id, name) for name in agent.script_parameters]
    return tuple(units)


def launches_containers(commands: Sequence[ServiceCommand]) -> bool:
    """Return whether any of *commands* may have an engine start a container. This reads files."""
    facts = facts_of_host(Host(), queries=())
    try:
        return any(find_launch(facts, command.argv, command.directory) for command in commands)
    except PcsxError:  # a script that cannot be read could do anything
        return True


@dataclass(frozen=True, slots=True)
class InspectedUnit:
    """A member of a service that can have processes or sockets."""

    name: str
    is_filterable: bool
    """Whether all of its processes stay in its cgroup, and belong to the service."""
    is_active: bool = False
    is_transient: bool = False
    cgroup: Path | None = None
    main_pid: int = 0
    is_notifying: bool = False
    """Whether systemd accepts messages from its main process."""
    commands: tuple[ServiceCommand, ...] = ()
    access: WriteAccess | None = None
    """None for a socket."""


async def inspect_units(bus: Bus, plan: UnitPlan, is_resource: IsResource) -> list[InspectedUnit]:
    """Return the units of a service. Raise `DbusError` or `Disconnected`."""
    members: dict[str, MemberUnit] = {}
    for root in plan.units:
        members |= {member.name: member for member in await find_members(bus, root, is_resource)}

    units = []
    for member in members.values():
        if member.name.endswith(".service"):
            units.append(await _inspect_service(bus, member, members))
        elif member.name.endswith(".socket"):
            units += await _inspect_socket(bus, member)
        elif not member.name.endswith(_WITHOUT_PROCESSES):
            # The kernel does the work of a mount, and anybody can put processes into a scope.
            units.append(InspectedUnit(member.name, is_filterable=False))
    return units


async def is_unit_active(bus: Bus, unit: str) -> bool:
    """Return whether *unit* is anything but stopped."""
    (rows,) = await bus.call(MANAGER_PATH, MANAGER, "ListUnitsByPatterns", "asas", [], [unit])
    return any(row[3] not in ("inactive", "failed") for row in rows)


async def _read_properties(bus: Bus, path: str, interface: str) -> Mapping[str, Any]:
    (properties,) = await bus.call(path, PROPERTIES, "GetAll", "s", interface)
    return dict(properties)


async def _inspect_service(
    bus: Bus, member: MemberUnit, members: Mapping[str, MemberUnit]
) -> InspectedUnit:
    service = await _read_properties(bus, member.path, _SERVICE)

    is_filterable = (
        _is_private(member, service)
        # It counts as running without any process, so what it has started or changed is elsewhere.
        and not service["RemainAfterExit"]
        # PAM moves the processes into a login session.
        and not service["PAMName"]
        and not await _has_foreign_socket(bus, member, members)
    )

    directory = service["WorkingDirectory"].lstrip("!-")
    commands = [argv for key in _COMMAND_KEYS for _, argv, *_ in service[key]]
    return InspectedUnit(
        member.name,
        is_filterable,
        is_active=member.is_active or member.has_job,
        is_transient=member.is_transient,
        cgroup=_locate_cgroup(service),
        main_pid=service["MainPID"],
        is_notifying=service["NotifyAccess"] != "none",
        commands=tuple(ServiceCommand(tuple(argv), directory) for argv in commands),
        access=_read_file_access(service),
    )


async def _inspect_socket(bus: Bus, member: MemberUnit) -> list[InspectedUnit]:
    socket = await _read_properties(bus, member.path, _SOCKET)
    units = [
        InspectedUnit(
            member.name,
            _is_private(member, socket),
            is_active=member.is_active or member.has_job,
            cgroup=_locate_cgroup(socket),
        )
    ]

    # Each connection gets an instance of this template.
    if socket["Accept"]:
        prefix = member.name.removesuffix(".socket").partition("@")[0]
        template = f"{prefix}@.service"
        units.append(InspectedUnit(template, units[0].is_filterable, access=WriteAccess()))
    return units


def _is_private(member: MemberUnit, properties: Mapping[str, Any]) -> bool:
    """Return whether the cgroup of *member* has nothing that a stop of the service would spare."""
    # The filter would cut off SSH, other services' containers, or the daemon itself.
    own = cgroups.cgroup_of("self") or cgroups.ROOT
    if is_infrastructure(member.name) or member.name in own.parts or member.is_shared:
        return False
    return properties["KillMode"] in ("control-group", "mixed")


async def _has_foreign_socket(
    bus: Bus, member: MemberUnit, members: Mapping[str, MemberUnit]
) -> bool:
    """Return whether a socket unit outside the service gives it a socket on the network.

    All connections to that socket belong to the cgroup of the socket unit.
    """
    for name in await bus.property(member.path, UNIT, "TriggeredBy"):
        if name.endswith(".socket") and name not in members:
            (path,) = await bus.call(MANAGER_PATH, MANAGER, "LoadUnit", "s", name)
            listeners = await bus.property(path, _SOCKET, "Listen")
            if any(not address.startswith(("/", "@")) for _, address in listeners):
                return True
    return False


def _locate_cgroup(properties: Mapping[str, Any]) -> Path | None:
    relative = properties["ControlGroup"].strip("/")
    return cgroups.ROOT / relative if relative else None


def _read_file_access(service: Mapping[str, Any]) -> WriteAccess:
    def list_paths(*keys: str) -> tuple[str, ...]:
        return tuple(path.lstrip("-+") for key in keys for path in service[key])

    bound = tuple(source for source, *_ in service["BindPaths"])
    return WriteAccess(
        is_strict=service["ProtectSystem"] == "strict",
        writable=list_paths("ReadWritePaths") + bound,
        protected=list_paths("ReadOnlyPaths", "InaccessiblePaths"),
    )
