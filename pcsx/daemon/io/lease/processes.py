"""Keeps the lease's filter on the processes of the covered resources, and pauses or kills them.

Whatever needs systemd can be late, or fail, and then shows as a gap. A freeze, a thaw and a discard
need only the kernel, and happen in the order in which they were asked for.
"""

import asyncio
import time
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Final, Protocol

from pcsx.agents.types import ResourceAction
from pcsx.common.lease_model import LeaseGap
from pcsx.daemon.effects import LeasedResource
from pcsx.daemon.io.dbus import Bus, DbusError, Disconnected
from pcsx.daemon.io.lease import freezer
from pcsx.daemon.io.lease.deadline import SharedDeadline
from pcsx.daemon.io.lease.drop_ins import FilterDropIns
from pcsx.daemon.io.lease.escapes import read_mounts
from pcsx.daemon.io.lease.filters import (
    FilterState,
    ProcessFilter,
    find_filtered_cgroups,
    list_filter_names,
    name_filter,
)
from pcsx.daemon.io.lease.kinds import can_cover, create_service
from pcsx.daemon.io.lease.network_mounts import list_network_mounts
from pcsx.daemon.io.lease.services import (
    AgentService,
    CoveredService,
    UnitService,
    remove_empty_cgroups,
)
from pcsx.daemon.io.lease.stacks import SliceService, remove_unused_slices
from pcsx.daemon.io.threads import in_a_thread
from pcsx.services.compose.agent.lease import record_pause
from pcsx.system import cgroups

MANAGER_S: Final = 30.0
"""How long systemd may take to answer, or to reload its files."""
_UNRELATED_UNITS: Final = (".scope", ".slice", ".mount", ".device", ".target")


class ServiceManager(Protocol):
    """The daemon's connection to systemd (`units.py`)."""

    async def require_bus(self) -> Bus:
        """Return the connection, or raise `Disconnected`."""

    async def reload_manager(self, bus: Bus) -> None:
        """Have systemd read its files again."""

    def is_resource(self, unit: str) -> bool:
        """Return whether *unit* is the own unit of a resource."""


class ProcessCoverage:
    """The filters that read *deadline*. *warn* gets the reason for each new gap of the kernel."""

    def __init__(
        self,
        deadline: SharedDeadline,
        manager: ServiceManager,
        warn: Callable[[str], None],
        running: Collection[str],
    ) -> None:
        """*running* are the instances that an earlier daemon has left running."""
        self._deadline = deadline
        self._manager = manager
        self._warn = warn
        self._running = set(running)

        self._resources: Sequence[LeasedResource] = ()
        self.services: dict[str, CoveredService] = {}
        """By the id of the resource. One that is missing here has a gap."""
        self._unknown: set[str] = set()
        """The resources whose processes cannot be found."""
        self._filters: dict[str, ProcessFilter] = {}
        """All that are pinned, by name, including those of resources that are no longer covered."""
        for name in list_filter_names(deadline):
            self._open_filter(name)

        self._drop_ins = FilterDropIns()
        self._drop_ins_lock = asyncio.Lock()
        self._needs_reload = bool(self._drop_ins.installed)
        """Whether systemd may not have read the drop-ins. An earlier daemon may have died first."""
        self._network_mounts: list[str] = []
        self._ignores_drop_ins = False

        self._freezer_lock = asyncio.Lock()
        self.is_frozen = freezer.has_frozen_processes(list(self._filters.values()))
        self.discards = 0
        """How many discards have begun."""

    @property
    def is_idle(self) -> bool:
        """Whether there is no filter, and none is wanted."""
        return not (self._resources or self._filters)

    # --- coverage ---------------------------------------------------------------------------------

    def set_resources(self, resources: Sequence[LeasedResource]) -> None:
        """Cover *resources* from the next `check` or start on."""
        self._resources = resources
        previous = self.services
        self.services = {}
        self._unknown = {resource.id for resource in resources if not can_cover(resource)}

        for resource in resources:
            if resource.id in self._unknown:
                continue

            service = previous.get(resource.id)
            if service is None or service.resource != resource:
                service = self._create_service(resource, service)
            if service is not None:
                self.services[resource.id] = service

    def _create_service(
        self, resource: LeasedResource, previous: CoveredService | None
    ) -> CoveredService | None:
        name = name_filter(resource.id)
        filter = self._filters.get(name) or self._open_filter(name)
        if filter is None:
            return None

        # The operations that are running refer to the service that exists.
        if previous is not None and previous.resource.agent == resource.agent:
            previous.redefine(resource)
            return previous

        service = create_service(resource, filter)
        instances = [id for id in self._running if id.partition(":")[0] == resource.id]
        service.may_be_running = bool(instances)
        service.has_instances = any(":" in id for id in instances)
        return service

    def _open_filter(self, name: str) -> ProcessFilter | None:
        try:
            self._filters[name] = ProcessFilter(self._deadline, name)
        except OSError as error:
            self._warn(f"the lease cannot cover {name}, as it has no filter ({error.strerror})")
        return self._filters.get(name)

    def record_result(self, action: ResourceAction, is_running: bool | None) -> None:
        """Record whether a resource is running after *action*, even if it is not covered yet."""
        if is_running is None:
            return

        instance = f"{action.resource}:{action.instance}".removesuffix(":")
        if is_running:
            self._running.add(instance)
        else:
            self._running.discard(instance)

        service = self.services.get(action.resource)
        if service is None:
            return
        if is_running != service.may_be_running:
            service.check_soon()
        elif is_running and isinstance(service, AgentService):
            service.check_at_s = 0.0  # somebody may have restarted its server by hand
        service.may_be_running = is_running

    def list_gaps(self) -> dict[str, LeaseGap]:
        """Return the gaps of the covered resources, by id."""
        gaps = {resource.id: self.find_gap(resource) for resource in self._resources}
        return {id: gap for id, gap in gaps.items() if gap is not None}

    def find_gap(self, resource: LeasedResource) -> LeaseGap | None:
        """Return why the end of the lease would not silence *resource*."""
        service = self.services.get(resource.id)
        if service is None:
            is_unknown = resource.id in self._unknown
            return LeaseGap.FOREIGN_PROCESSES if is_unknown else LeaseGap.KERNEL
        if self._ignores_drop_ins and isinstance(service, UnitService):
            return LeaseGap.KERNEL
        return service.find_gap(self._network_mounts)

    def read_network_mounts(self) -> None:
        """Take note of the machine's mounts."""
        mounts = list_network_mounts(read_mounts())
        if mounts != self._network_mounts:
            for service in self.services.values():
                service.check_soon()
        self._network_mounts = mounts

    def on_job_ended(self, unit: str) -> None:
        """Check the services soon that the start or stop of *unit* may have changed."""
        services = self._list_unit_services()
        owners = [service for service in services if service.has_unit(unit)]

        # It may be a member that systemd did not have loaded.
        if not (owners or unit.endswith(_UNRELATED_UNITS) or self._manager.is_resource(unit)):
            for service in services:
                if service.is_active:
                    service.check_at_s = 0.0

        for service in owners:
            service.check_soon()

    async def check_due(self) -> None:
        """Check the services whose time has come, and release the filters that none has."""
        now_s = time.monotonic()
        due = [service for service in self.services.values() if service.check_at_s <= now_s]
        for service in due:
            service.schedule_check(now_s)

        await self.check(due)
        self._release_unused()

    async def check(self, services: Sequence[CoveredService], *, is_start: bool = False) -> None:
        """Put the filter on what *services* are running now, and on all that they will start."""
        inspected = [service for service in services if await self._inspect(service, is_start)]
        is_installed = await self._install_drop_ins()

        for service in inspected:
            try:
                await service.check()
            except OSError as error:
                self.record_failure(service, error)
            else:
                service.has_failed = isinstance(service, UnitService) and not is_installed

    def record_failure(self, service: CoveredService, reason: object) -> None:
        """Give *service* a gap, until a check succeeds."""
        if not service.has_failed:
            self._warn(f"the lease cannot cover {service.resource.id} ({reason})")
        service.has_failed = True

    async def verify_start(self, service: UnitService) -> None:
        """Check that systemd has attached the filter to the units that it has just started."""
        start = service.filter.unit_id
        await self.check([service])

        # During a reload, systemd detaches it for a moment.
        for _ in range(3):
            if start != service.filter.unit_id or service.has_failed:
                return
            if not (units := service.list_unprotected_units()):
                return
            await asyncio.sleep(1)

        self._warn(f"the lease cannot cover units, as systemd has started {units[0]} unfiltered")
        self._ignores_drop_ins = True

    def _list_unit_services(self) -> list[UnitService]:
        return [service for service in self.services.values() if isinstance(service, UnitService)]

    def _list_stacks(self) -> list[SliceService]:
        return [service for service in self.services.values() if isinstance(service, SliceService)]

    async def _inspect(self, service: CoveredService, is_start: bool) -> bool:
        """Return whether the units of *service*, if it has any, are up to date."""
        if isinstance(service, AgentService):
            return True

        installed = self._drop_ins.list_units(service.filter.unit_pin)
        try:
            async with asyncio.timeout(MANAGER_S):
                bus = await self._manager.require_bus()
                if isinstance(service, UnitService):
                    is_resource = self._manager.is_resource
                    await service.inspect(bus, is_resource, installed, is_start=is_start)
                elif isinstance(service, SliceService):
                    await service.renew_slice(bus)
        except TimeoutError, Disconnected:
            service.check_soon()  # what is known stays true while systemd is executed again
            return False
        except DbusError as error:  # for example, the name of its unit is invalid
            self.record_failure(service, str(error))
            return False
        return True

    # --- the drop-ins -----------------------------------------------------------------------------

    async def _install_drop_ins(self) -> bool:
        """Return whether systemd has read the drop-ins that the services need."""
        async with self._drop_ins_lock:
            previous = dict(self._drop_ins.installed)
            wanted = self._choose_drop_ins()
            self._needs_reload |= wanted != previous
            if not self._needs_reload:
                return True

            try:
                self._drop_ins.update(wanted)
                async with asyncio.timeout(MANAGER_S):
                    await self._manager.reload_manager(await self._manager.require_bus())
                self._needs_reload = False
            except OSError, DbusError, Disconnected:  # TimeoutError is an OSError
                return False
            finally:
                self._detach_from(previous.items() - self._drop_ins.installed.items())
            return True

    def _choose_drop_ins(self) -> dict[str, Path]:
        services = self._list_unit_services()
        claims = Counter(unit for service in services for unit in service.claimed_units)

        # Until systemd has answered, a service keeps what it has. So does one that is frozen.
        kept = {service.filter.unit_pin for service in services if service.units is None}
        if self.is_frozen:
            kept |= {filter.unit_pin for filter in self._list_unused_filters()}
        wanted = {unit: pin for unit, pin in self._drop_ins.installed.items() if pin in kept}

        for service in services:
            units = service.claimed_units
            service.contested_units = frozenset(unit for unit in units if claims[unit] > 1)
            wanted |= dict.fromkeys(units - service.contested_units, service.filter.unit_pin)
        return wanted

    def _detach_from(self, former: Iterable[tuple[str, Path]]) -> None:
        """Take a filter off the running units that have left its service, or a stop would hit."""
        former = list(former)
        for filter in self._filters.values():
            units = {unit for unit, pin in former if pin == filter.unit_pin}

            # One that has been discarded stays silent.
            if units and filter.state is not FilterState.OFF:
                for cgroup in find_filtered_cgroups([filter]):
                    if cgroup.name in units:
                        cgroups.set_frozen(cgroup, frozen=False)
                        with suppress(OSError):  # systemd has just detached its own program
                            filter.detach(cgroup)

    def _list_unused_filters(self) -> list[ProcessFilter]:
        used = {service.filter.name for service in self.services.values()}
        return [filter for name, filter in self._filters.items() if name not in used]

    def _release_unused(self) -> None:
        """Let the resources that are no longer covered run without a lease."""
        # Whether frozen processes may ever send again is decided by a thaw or a discard.
        if self.is_frozen:
            return

        for filter in self._list_unused_filters():
            # A unit whose settings refer to a missing program could not even be stopped.
            if not (self._needs_reload or self._drop_ins.list_units(filter.unit_pin)):
                filter.bypass()
                filter.remove()
                del self._filters[filter.name]
                remove_empty_cgroups(filter)
                remove_unused_slices(self._list_stacks())

    # --- the pause --------------------------------------------------------------------------------

    async def freeze(self) -> None:
        """Freeze all filtered processes, including those that have started since the last call."""
        async with self._freezer_lock:
            self.is_frozen = True
            await self._freeze_now()

    async def _freeze_now(self) -> None:
        self._excuse_pause()
        await in_a_thread(partial(freezer.freeze_processes, list(self._filters.values())))

    def _excuse_pause(self) -> None:
        """Keep systemd and the container engine from taking the pause for a failure."""
        services = self._list_unit_services()
        freezer.extend_timeouts(pid for service in services for pid in service.notifying_pids)

        if self._list_stacks():
            record_pause()

    async def thaw(self) -> None:
        """Let the frozen processes go on."""
        async with self._freezer_lock:
            if self.is_frozen:
                self._excuse_pause()
            await in_a_thread(partial(freezer.thaw_processes, list(self._filters.values())))
            self.is_frozen = False

    async def discard(self) -> None:
        """Silence all that has ever run behind a filter, for good, and kill its processes."""
        async with self._freezer_lock:
            self.discards += 1
            filters = list(self._filters.values())
            for filter in filters:
                filter.switch_off()

            await in_a_thread(partial(freezer.kill_filtered_processes, filters))
            self.is_frozen = False

        for service in self.services.values():
            service.check_soon()

    async def sustain(self) -> None:
        """Apply the last freeze or discard to what systemd has started since. Call it often."""
        async with self._freezer_lock:
            if self.is_frozen:
                await self._freeze_now()

        for service in list(self.services.values()):
            # The commands of a stop must run, and a start from before the discard must stay silent.
            if service.filter.state is FilterState.OFF and not service.operations:
                await self.renew_discarded(service, operations_max=0)

    async def renew_discarded(self, service: CoveredService, *, operations_max: int) -> None:
        """Give the discarded *service* a new switch, if nothing of it is left or can come back."""
        discards = self.discards
        if await in_a_thread(partial(freezer.kill_filtered_processes, [service.filter])):
            return

        # A unit with `Restart=` has no process for a moment, and would return as a second copy.
        is_inspected = await self._inspect(service, is_start=False)
        if not is_inspected or (isinstance(service, UnitService) and service.is_active):
            return

        is_undisturbed = discards == self.discards and service.operations <= operations_max
        if is_undisturbed and service.filter.state is FilterState.OFF:
            self._renew(service, service.record_discard)
            service.check_soon()

    async def end_start(self, service: CoveredService, *, is_certain: bool) -> None:
        """Silence what *service* has left behind. Only a stop *is_certain* to have ended it all."""
        if not is_certain:
            # Other members may be running, or an administrator may be starting it again.
            filtered = await in_a_thread(partial(find_filtered_cgroups, [service.filter]))
            if any(map(cgroups.is_populated, filtered)):
                return
            if service.filter.state is FilterState.OFF:
                return
        self._renew(service, service.record_stop)

    def _renew(self, service: CoveredService, renew: Callable[[], None]) -> None:
        # Its filter may have been released while the operation was running.
        if self._filters.get(service.filter.name) is not service.filter:
            return

        try:
            renew()
        except OSError as error:
            self.record_failure(service, error)
