"""Finds the systemd units that make up a service: exactly those that its successful stop ends.

A service's *members* are its managed unit and, transitively, each unit that a member

- stops together with itself (`PartOf=`, `BindsTo=`, `PropagatesStopTo=`);
- triggers, as a socket, timer or path unit does, including each connection of `Accept=yes`;
- starts, and that requires the member in turn;
- starts for itself alone, if the member is a target or the unit has `StopWhenUnneeded=`.

Another resource's unit is never a member, nor is one that the machine or pcsx depends on. The
search does not continue through those. A unit that merely requires a member is a client of it.
"""

from collections import deque
from collections.abc import Callable, Mapping
from fnmatch import fnmatchcase
from typing import Any, Final

from pcsx.common.lean import dataclass
from pcsx.daemon.io.dbus import MANAGER, MANAGER_PATH, PROPERTIES, Bus

UNIT: Final = "org.freedesktop.systemd1.Unit"
RUNNING: Final = frozenset(("active", "reloading", "refreshing"))
CHANGING: Final = frozenset(("activating", "deactivating", "maintenance"))

_INFRASTRUCTURE: Final = (
    "pcsx.service", "pcsx-web.*", "pcsx-witness.*", "pcsx-exporter.*", "pcsx-rolling.*",
    "dbus.*", "dbus-broker.*", "ssh.*", "ssh@*", "sshd.*", "sshd@*", "getty@*", "serial-getty@*",
    "user@*", "session-*.scope", "init.scope", "-.mount", "*.slice", "*.device",
    "systemd-journald*", "systemd-logind.*", "systemd-udevd*", "systemd-timesyncd.*",
    "systemd-networkd*", "systemd-resolved*", "NetworkManager*", "networking.*",
    "docker.*", "containerd.*", "podman.*", "libvirtd*", "virtqemud*",
)  # fmt: skip
"""Units that a kill or a packet filter must spare, or it would hit others or lock everybody out."""

_PROGRAM_KINDS: Final = (".service", ".socket", ".timer", ".path")
_CGROUP_INTERFACES: Final = {
    "service": "org.freedesktop.systemd1.Service",
    "socket": "org.freedesktop.systemd1.Socket",
    "mount": "org.freedesktop.systemd1.Mount",
    "scope": "org.freedesktop.systemd1.Scope",
}
"""The D-Bus interface of each kind of unit that can have processes."""

type IsResource = Callable[[str], bool]
"""Returns whether a unit is a cluster resource's own."""


@dataclass(frozen=True, slots=True)
class MemberUnit:
    """One unit of a service, with its `ActiveState` and `SubState` at the time of the search."""

    name: str
    path: str
    """Its object on D-Bus."""
    state: str
    sub_state: str
    has_job: bool
    """Whether systemd is about to start or stop it."""
    is_transient: bool
    """Whether it exists only while it runs, like a command or the handler of one connection."""
    is_scheduled: bool
    """Whether a timer starts it, so that it is expected to exit soon."""
    needs_boot: bool
    """Whether it is enabled, and no member starts it. With a start guard, nothing would."""
    is_shared: bool
    """Whether a running unit of another resource triggers it too. The last stop then ends it."""

    @property
    def is_active(self) -> bool:
        """Return whether it is running, starting or stopping."""
        return self.state in RUNNING | CHANGING


@dataclass(frozen=True, slots=True)
class UnitCgroup:
    """The cgroup of a member *unit*. *path* is relative to the root of the cgroup file system."""

    unit: str
    path: str
    is_emptied_by_stop: bool
    """False if `KillMode=` lets processes outlive the unit."""


async def find_members(bus: Bus, unit: str, is_resource: IsResource) -> tuple[MemberUnit, ...]:
    """Return the members of the service of *unit*, beginning with *unit* itself.

    All running members are found. A stopped one is found only while systemd has it loaded, which
    it does if it is enabled or if a member refers to it. Raise `DbusError` or `Disconnected`.
    """
    return await _Search(bus, is_resource).run(unit)


async def find_cgroups(bus: Bus, members: tuple[MemberUnit, ...]) -> tuple[UnitCgroup, ...]:
    """Return the cgroups that *members* have now. Raise `DbusError` or `Disconnected`."""
    cgroups = []
    for member in members:
        interface = _CGROUP_INTERFACES.get(member.name.rpartition(".")[2])

        # A failed unit keeps its cgroup while that has processes which could not be killed.
        if interface is None or member.state == "inactive":
            continue

        if path := await bus.property(member.path, interface, "ControlGroup"):
            kill_mode = await bus.property(member.path, interface, "KillMode")
            is_emptied = kill_mode in ("control-group", "mixed")
            cgroups.append(UnitCgroup(member.name, path, is_emptied_by_stop=is_emptied))
    return tuple(cgroups)


@dataclass(frozen=True, slots=True)
class _Unit:
    """What systemd reports about a unit."""

    name: str
    aliases: frozenset[str]
    path: str
    state: str
    sub_state: str
    has_job: bool
    is_transient: bool
    stops_when_unneeded: bool
    stops: frozenset[str]
    stopped_by: frozenset[str]
    triggers: frozenset[str]
    starts: frozenset[str]
    required_by: frozenset[str]
    triggered_by: frozenset[str]
    started_by: frozenset[str]


async def _read_unit(bus: Bus, name: str) -> _Unit:
    # One call for all properties. systemd reads an unreferenced unit's files anew for each call.
    (path,) = await bus.call(MANAGER_PATH, MANAGER, "LoadUnit", "s", name)
    (reply,) = await bus.call(path, PROPERTIES, "GetAll", "s", UNIT)
    properties: Mapping[str, Any] = reply

    def units_in(*keys: str) -> frozenset[str]:
        # Older versions of systemd lack some kinds of dependency.
        return frozenset(unit for key in keys for unit in properties.get(key, ()))

    return _Unit(
        name=properties["Id"],
        aliases=units_in("Names"),
        path=path,
        state=properties["ActiveState"],
        sub_state=properties["SubState"],
        has_job=properties["Job"][0] != 0,
        is_transient=properties["Transient"],
        stops_when_unneeded=properties["StopWhenUnneeded"],
        stops=units_in("ConsistsOf", "BoundBy", "PropagatesStopTo"),
        stopped_by=units_in("PartOf", "BindsTo", "StopPropagatedFrom", "Requires", "Requisite"),
        triggers=units_in("Triggers"),
        starts=units_in("Wants", "Requires", "BindsTo", "Upholds"),
        required_by=units_in("RequiredBy", "RequisiteOf"),
        triggered_by=units_in("TriggeredBy"),
        started_by=units_in("WantedBy", "RequiredBy", "BoundBy", "UpheldBy", "TriggeredBy"),
    )


async def _list_connections(bus: Bus, socket: _Unit) -> list[str]:
    """Return the running instances that *socket* has started, if it has `Accept=yes`.

    `Triggers` would not do, because systemd drops them from it at a reload.
    """
    if not await bus.property(socket.path, _CGROUP_INTERFACES["socket"], "Accept"):
        return []

    prefix = socket.name.removesuffix(".socket").partition("@")[0]
    pattern = f"{prefix}@*.service"
    (rows,) = await bus.call(MANAGER_PATH, MANAGER, "ListUnitsByPatterns", "asas", [], [pattern])
    return [row[0] for row in rows if row[3] != "inactive"]


def is_infrastructure(name: str) -> bool:
    """Return whether the machine, or other services, depend on the unit *name*."""
    return any(fnmatchcase(name, pattern) for pattern in _INFRASTRUCTURE)


class _Search:
    """One search for the members of a service."""

    def __init__(self, bus: Bus, is_resource: IsResource) -> None:
        self._bus = bus
        self._is_resource = is_resource
        self._units: dict[str, _Unit] = {}
        """Each unit that has been read."""
        self._members: dict[str, _Unit] = {}
        self._connections: set[str] = set()
        """The instances that the members with `Accept=yes` have started."""

    async def run(self, name: str) -> tuple[MemberUnit, ...]:
        root = await _read_unit(self._bus, name)

        # Each new member can qualify a unit that an earlier one has only started.
        additions = [root]
        while additions:
            for unit in additions:
                self._members[unit.name] = unit
                if unit.name.endswith(".socket"):
                    self._connections.update(await _list_connections(self._bus, unit))
            additions = await self._find_additions()

        shared = await self._find_shared(root)
        return tuple(self._describe(unit, shared) for unit in self._members.values())

    async def _read(self, name: str) -> _Unit:
        if name not in self._units:
            self._units[name] = await _read_unit(self._bus, name)
        return self._units[name]

    async def _find_additions(self) -> list[_Unit]:
        """Return the further units that the members so far bring into the service."""
        dependents = set(self._connections)
        started = set[str]()
        started_by_targets = set[str]()
        requiring = set[str]()
        for member in self._members.values():
            dependents |= member.stops | member.triggers
            started |= member.starts
            requiring |= member.required_by
            if member.name.endswith(".target"):
                started_by_targets |= member.starts

        dependents |= started & requiring
        helpers = {name for name in started if name.endswith(_PROGRAM_KINDS)}

        additions = []
        candidates = []
        for name in sorted((dependents | helpers) - self._members.keys()):
            if is_infrastructure(name):
                continue
            unit = await self._read(name)

            # Its own operations stop it, in the order that the cluster has chosen.
            if any(map(self._is_resource, unit.aliases)):
                continue

            # A member lists its dependents only while those are loaded, so ask the unit too.
            if name in dependents or not unit.stopped_by.isdisjoint(self._members):
                additions.append(unit)
            # A target has no processes, so its stop would otherwise end nothing.
            elif name in started_by_targets or unit.stops_when_unneeded:
                candidates.append(unit)
        return additions or self._keep_private(candidates)

    def _keep_private(self, candidates: list[_Unit]) -> list[_Unit]:
        """Return those of *candidates* that nothing outside the service starts."""
        while True:
            inside = set(self._members)
            for unit in candidates:
                inside |= {unit.name, *unit.triggers}

            private = [unit for unit in candidates if unit.started_by <= inside]
            if len(private) == len(candidates):
                return private
            candidates = private

    async def _find_shared(self, root: _Unit) -> set[str]:
        """Return the members that another running resource triggers, and all that they bring."""
        queue = deque[str]()
        for member in self._members.values():
            for name in sorted(member.triggered_by - self._members.keys()):
                if self._is_resource(name) and (await self._read(name)).state in RUNNING:
                    queue.append(member.name)

        shared = set[str]()
        while queue:
            name = queue.popleft()
            if name in self._members and name != root.name and name not in shared:
                shared.add(name)
                unit = self._members[name]
                queue.extend(unit.stops | unit.triggers | unit.starts)
        return shared

    def _describe(self, unit: _Unit, shared: set[str]) -> MemberUnit:
        timers = [name for name in unit.triggered_by if name.endswith(".timer")]
        is_enabled = any(name.endswith(".target") for name in unit.started_by)
        has_starter = any(
            unit.name in member.starts | member.triggers for member in self._members.values()
        )
        return MemberUnit(
            name=unit.name,
            path=unit.path,
            state=unit.state,
            sub_state=unit.sub_state,
            has_job=unit.has_job,
            is_transient=unit.is_transient or unit.name in self._connections,
            is_scheduled=any(name in self._members for name in timers),
            needs_boot=is_enabled and not has_starter,
            is_shared=unit.name in shared,
        )
