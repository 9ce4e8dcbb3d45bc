"""What the lease knows about one resource that runs processes, by the way it runs them."""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Final

from pcsx.common.lease_model import LeaseGap
from pcsx.daemon.effects import LeasedResource
from pcsx.daemon.io.dbus import Bus
from pcsx.daemon.io.lease import escapes
from pcsx.daemon.io.lease.filters import FilterState, ProcessFilter, list_programs
from pcsx.daemon.io.lease.service_units import (
    InspectedUnit,
    ServiceCommand,
    UnitPlan,
    inspect_units,
    is_unit_active,
    launches_containers,
    plan_units,
)
from pcsx.daemon.io.threads import in_a_thread
from pcsx.daemon.io.unit_members import IsResource
from pcsx.system import cgroups

CHECK_MIN_S: Final = 1.0
CHECK_MAX_S: Final = 60.0
"""After a change, the interval between checks of a service doubles from the minimum to this."""
_READ_SCRIPTS_S: Final = 5.0


class CoveredService:
    """A *resource* with its *filter*. It *may_be_running* according to its last operation."""

    def __init__(self, resource: LeasedResource, filter: ProcessFilter) -> None:
        self.resource = resource
        self.filter = filter
        self.may_be_running = False
        self.has_instances = False
        """Whether a node can have several instances, each of whose stops would silence all."""
        self.has_failed = False
        """Whether the last check could not put the filter in place."""
        self.operations = 0
        """How many of its operations are running."""

        self.check_at_s = 0.0
        self._interval_s = CHECK_MIN_S
        self._escape: LeaseGap | None = None

    @property
    def is_ready(self) -> bool:
        """Whether a start would run behind the current filter, if there is no gap."""
        return self.filter.state is FilterState.ON

    def find_gap(self, network_mounts: Sequence[str]) -> LeaseGap | None:
        """Return why the end of the lease would not silence it, as far as the last check shows."""
        if self.has_instances:
            return LeaseGap.AGENT
        if self.has_failed:
            return LeaseGap.KERNEL
        return self._find_own_gap(network_mounts) or self._escape

    def _find_own_gap(self, network_mounts: Sequence[str]) -> LeaseGap | None:
        raise NotImplementedError

    async def check(self) -> None:
        """Attach the filter wherever it is missing, and look for ways around it."""
        raise NotImplementedError

    def redefine(self, resource: LeasedResource) -> None:
        """Follow a change of the parameters."""
        self.resource = resource
        self.check_soon()

    def record_stop(self) -> None:
        """Silence what is left of the last start, and forget what was known about it."""
        self.may_be_running = False
        self._escape = None
        self.filter.renew()

    def record_discard(self) -> None:
        """Prepare the next start after a discard. Whatever had escaped the filter still runs."""
        has_started = self.filter.has_started
        self.filter.renew()
        if has_started:
            self.filter.record_start()

    def check_soon(self) -> None:
        """Make the next check due, and those after it frequent."""
        self.check_at_s = 0.0
        self._interval_s = CHECK_MIN_S

    def schedule_check(self, now_s: float) -> None:
        """Set the time of the check after the one that begins *now_s*."""
        self.check_at_s = now_s + self._interval_s
        self._interval_s = min(2 * self._interval_s, CHECK_MAX_S)

    async def _look_for_escape(self, own: Sequence[Path], main_pids: Sequence[int] = ()) -> None:
        if not own:
            return

        start = self.filter.own_id
        escape = await in_a_thread(partial(escapes.find_escape, own, main_pids))
        if start != self.filter.own_id:
            return

        # A client that has launched a container may exit, so only a stop ends such a gap.
        if self._escape in (None, LeaseGap.NETWORK_FILE_SYSTEM):
            self._escape = escape


class UnitService(CoveredService):
    """A resource whose processes run in the systemd units of *plan*, and in their members."""

    def __init__(self, resource: LeasedResource, filter: ProcessFilter, plan: UnitPlan) -> None:
        super().__init__(resource, filter)
        self.plan = plan
        self.units: list[InspectedUnit] | None = None
        """None until systemd has answered."""
        self.former_units = frozenset[str]()
        """Stopped units that were members. systemd reports a member only while it is loaded."""
        self.contested_units = frozenset[str]()
        """Those that another resource has too. Either one's stop would silence the other's."""

        self._commands: tuple[ServiceCommand, ...] | None = None
        self._launches_containers = False

    @property
    def is_active(self) -> bool:
        """Whether any of its units was running, or about to, at the last inspection."""
        return self.units is None or any(unit.is_active for unit in self.units)

    @property
    def is_foreign(self) -> bool:
        """Whether its work is done outside of its units, so that it keeps the rules of fencing."""
        return self.plan.is_foreign or self._launches_containers

    @property
    def claimed_units(self) -> frozenset[str]:
        """The units that need a drop-in."""
        if self.is_foreign:
            return frozenset()

        units = self.units or ()
        lasting = {unit.name for unit in units if unit.is_filterable and not unit.is_transient}
        # Those of the plan are named in advance, even if they are transient.
        planned = {unit.name for unit in units if unit.is_filterable} & set(self.plan.units)
        return self.former_units | lasting | planned

    @property
    def notifying_pids(self) -> list[int]:
        """The main processes that can ask systemd for more time."""
        return [unit.main_pid for unit in self._filtered if unit.is_notifying and unit.main_pid]

    @property
    def _filtered(self) -> list[InspectedUnit]:
        if self.is_foreign:
            return []
        units = self.units or ()
        return [u for u in units if u.is_filterable and u.name not in self.contested_units]

    def has_unit(self, name: str) -> bool:
        """Return whether *name* is known to be one of its units."""
        members = (unit.name for unit in self.units or ())
        return name in (*self.plan.units, *self.former_units, *members)

    def redefine(self, resource: LeasedResource) -> None:
        """See the base class."""
        super().redefine(resource)
        self.plan = plan_units(resource) or self.plan

    async def inspect(
        self, bus: Bus, is_resource: IsResource, installed: frozenset[str], *, is_start: bool
    ) -> None:
        """Ask systemd about its units. Those in *installed* have its drop-in."""
        units = await inspect_units(bus, self.plan, is_resource)

        former = set()
        for name in sorted(installed - {unit.name for unit in units}):
            if not (is_resource(name) or await is_unit_active(bus, name)):
                former.add(name)

        # A script can change at any time, but it matters only from the next start.
        commands = (*self.plan.commands, *(command for unit in units for command in unit.commands))

        # An earlier daemon has read them. A file on a suspended volume would block the read, and
        # the timeout would take the filter off a copy that may have a successor.
        if self._commands is None and installed:
            self._commands = commands

        if is_start or commands != self._commands:
            self._launches_containers = await _read_scripts(commands)
            self._commands = commands

        self.units = units
        self.former_units = frozenset(former)

    async def check(self) -> None:
        """See the base class. Call `inspect` first."""
        running = [(unit, unit.cgroup) for unit in self._filtered if unit.cgroup is not None]
        for _, cgroup in running:
            with cgroups.ignore_removal():
                self.filter.attach(cgroup)

        main_pids = [unit.main_pid for unit, _ in running if unit.main_pid]
        await self._look_for_escape([cgroup for _, cgroup in running], main_pids)

    def list_unprotected_units(self) -> list[str]:
        """Return the running units to which systemd has not attached the filter."""
        claimed = self.claimed_units
        return [
            unit.name
            for unit in self._filtered
            if unit.name in claimed
            and unit.cgroup is not None
            and self.filter.unit_id not in list_programs(unit.cgroup)
            and cgroups.is_populated(unit.cgroup)
        ]

    def _find_own_gap(self, network_mounts: Sequence[str]) -> LeaseGap | None:
        if self.units is None:
            return LeaseGap.KERNEL
        if not self.units or len(self._filtered) < len(self.units):
            return LeaseGap.FOREIGN_PROCESSES

        accesses = [unit.access for unit in self.units if unit.access is not None]
        if any(access.can_write_to(point) for access in accesses for point in network_mounts):
            return LeaseGap.NETWORK_FILE_SYSTEM
        return None


async def _read_scripts(commands: Sequence[ServiceCommand]) -> bool:
    """Return whether *commands* launch containers, or cannot be read in time."""
    if not commands:
        return False
    with suppress(TimeoutError):
        async with asyncio.timeout(_READ_SCRIPTS_S):
            return await in_a_thread(partial(launches_containers, commands))
    return True


class AgentService(CoveredService):
    """A resource whose agent starts its server directly, and which gets a cgroup for each start.

    The cgroup is below the daemon's, so systemd treats the server as it would without a lease.
    """

    def __init__(
        self, resource: LeasedResource, filter: ProcessFilter, programs: tuple[str, ...]
    ) -> None:
        super().__init__(resource, filter)
        self._programs = programs
        self._has_stray_server = False

    @property
    def _cgroup(self) -> Path:
        own = cgroups.cgroup_of("self")
        if own is None:
            raise FileNotFoundError(0, "the daemon's cgroup is not visible")
        return own / f"{_name_cgroups(self.filter)}{self.filter.own_id}"

    def prepare_cgroup(self, *, is_start: bool) -> Path:
        """Return the filtered cgroup for the agent's next call. Raise `OSError`."""
        cgroup = self._cgroup
        cgroup.mkdir(exist_ok=True)
        self.filter.attach(cgroup)

        # An agent adopts a server that is running. Its sockets stay outside, even if it is moved.
        if is_start and not self.may_be_running:
            self.filter.record_start()
        return cgroup

    async def check(self) -> None:
        """See the base class."""
        cgroup = self.prepare_cgroup(is_start=False) if self.has_failed else self._cgroup
        is_stray = False
        if self.may_be_running and self.filter.has_started:
            is_stray = await in_a_thread(partial(escapes.has_stray_server, cgroup, self._programs))
            await self._look_for_escape([cgroup])
        self._has_stray_server = is_stray and cgroup == self._cgroup

    def record_stop(self) -> None:
        """See the base class."""
        self._has_stray_server = False
        super().record_stop()
        remove_empty_cgroups(self.filter)

    def _find_own_gap(self, network_mounts: Sequence[str]) -> LeaseGap | None:
        if network_mounts:
            return LeaseGap.NETWORK_FILE_SYSTEM
        if self._has_stray_server or (self.may_be_running and not self.filter.has_started):
            return LeaseGap.NOT_RESTARTED
        return None


def _name_cgroups(filter: ProcessFilter) -> str:
    return f"{escapes.AGENT_CGROUP_PREFIX}{filter.name}."


def remove_empty_cgroups(filter: ProcessFilter) -> None:
    """Remove the cgroups in which an agent has run behind *filter*. Their sockets keep it."""
    if (own := cgroups.cgroup_of("self")) is not None:
        for cgroup in own.glob(f"{_name_cgroups(filter)}*"):
            with suppress(OSError):  # it has processes
                cgroup.rmdir()
