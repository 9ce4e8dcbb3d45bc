"""Performs the effects of the node's lease, and sees each operation on a covered resource.

A start waits until its filter is in place. A stop is reported only once the sockets that it leaves
behind are silent, because another node may start the resource as soon as it has been.
"""

import asyncio
import signal
import time
from collections.abc import Callable, Collection
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Final, NamedTuple

from pcsx.agents.outcome import GENERIC, NOT_RUNNING, OK
from pcsx.agents.types import Exit, Invocation, ResourceAction
from pcsx.catalog.model import LeaseScope
from pcsx.catalog.tables import lease_scope_of
from pcsx.common.lease_model import LeaseGap
from pcsx.daemon.effects import (
    CoverResources,
    DiscardServices,
    FreezeServices,
    LeasedResource,
    ThawServices,
)
from pcsx.daemon.events import CoverageChecked, ServicesDiscarded
from pcsx.daemon.io import units
from pcsx.daemon.io.children import boottime_ms
from pcsx.daemon.io.lease.address_coverage import AddressCoverage
from pcsx.daemon.io.lease.deadline import SharedDeadline
from pcsx.daemon.io.lease.draining import list_cgroup_ids, wait_for_delivery
from pcsx.daemon.io.lease.filters import FilterState
from pcsx.daemon.io.lease.processes import ProcessCoverage, ServiceManager
from pcsx.daemon.io.lease.reaper_timer import ReaperTimer
from pcsx.daemon.io.lease.services import AgentService, CoveredService, UnitService
from pcsx.daemon.io.lease.stacks import SliceService
from pcsx.daemon.io.started import RUNNING_CODES
from pcsx.daemon.io.threads import in_a_thread
from pcsx.system.interfaces import drop_unresolved_packets
from pcsx.system.mounts import watch_mounts

TICK_S: Final = 1.0
NEW_GAP_S: Final = 1.0
"""How long a start waits after it has found a gap, so that the log has the gap first."""
DISCARDED_S: Final = 5.0
"""How long a start waits for the processes that a discard has killed."""
CLOSE_S: Final = 2.0
"""How long the daemon's exit waits for the removal of filters."""
_DISCARDED_POLL_S: Final = 0.05

type LeaseEffect = CoverResources | FreezeServices | ThawServices | DiscardServices


class OperationPipe(NamedTuple):
    """Where operations go on to, and their exits."""

    spawn: Callable[[int, Invocation], None]
    exited: Callable[[int, Exit], None]


class _CannotStart(Exception):
    """A start must not run. The argument is the reason."""

    def to_exit(self) -> Exit:
        reason = f"ocf-exit-reason:{self}\n"
        return Exit(code=GENERIC, stderr=reason.encode(), began_ms=boottime_ms())


class LeaseEnforcer:
    """Enforces *deadline*. Without one, it only passes operations on. *begin* creates a task."""

    def __init__(
        self,
        deadline: SharedDeadline | None,
        *,
        begin: units.Spawn,
        pipe: OperationPipe,
        feed: Callable[[CoverageChecked | ServicesDiscarded], None],
        warn: Callable[[str], None],
        manager: ServiceManager,
        reaper: ReaperTimer,
        running: Collection[str] = (),
    ) -> None:
        """*running* are the instances that an earlier daemon has left running."""
        self._begin_task = begin
        self._pipe = pipe
        self._feed = feed
        self._warn = warn

        self._inherited = deadline.read() if deadline else None
        self._processes = ProcessCoverage(deadline, manager, warn, running) if deadline else None
        self._address_coverage = AddressCoverage(deadline, warn, running) if deadline else None
        self._reaper = reaper
        self._pause_lock = asyncio.Lock()
        """Keeps freezes, thaws and discards in their order."""

        self._requests = 0
        """How many `CoverResources` have not been answered."""
        self._reported: CoverageChecked | None = None
        self._cover_lock = asyncio.Lock()
        self._is_watching = False

        self._killed: dict[int, asyncio.Event] = {}
        """By the number of each operation on a covered resource."""
        self._exits: dict[int, asyncio.Future[Exit]] = {}
        """The same for those whose child is running."""
        self._uncovered: dict[int, ResourceAction] = {}
        """The other operations on resources."""

    @property
    def _addresses(self) -> AddressCoverage:
        assert self._address_coverage is not None, "only with a deadline"
        return self._address_coverage

    # --- effects ----------------------------------------------------------------------------------

    def perform(self, effect: LeaseEffect) -> None:
        """Begin to carry out *effect*."""
        processes = self._processes
        match effect:
            case CoverResources() if processes is None:
                self._feed(CoverageChecked(deadline=None))
            case DiscardServices() if processes is None:
                self._feed(ServicesDiscarded())
            case _ if processes is None:
                pass
            case CoverResources(resources):
                self._set_resources(processes, resources)
                self._begin_task(self._cover(processes))
            case FreezeServices():
                self._begin_task(self._freeze(processes))
            case ThawServices():
                self._begin_task(self._thaw(processes))
            case DiscardServices():
                self._begin_task(self._discard(processes))

    def _set_resources(
        self, processes: ProcessCoverage, resources: tuple[LeasedResource, ...]
    ) -> None:
        def select(scope: LeaseScope) -> tuple[LeasedResource, ...]:
            return tuple(each for each in resources if lease_scope_of(each.agent) is scope)

        # At once, because the next effect may be a start.
        self._requests += 1
        self._addresses.set_resources(select(LeaseScope.ADDRESS))
        processes.set_resources(select(LeaseScope.PROCESSES))

    async def _cover(self, processes: ProcessCoverage) -> None:
        async with self._cover_lock:
            # First, because the reaper of the last daemon may be about to end the services.
            await self._update_reaper(processes)
            await self._addresses.check()
            processes.read_network_mounts()
            await processes.check_due()

        # An answer to an earlier list would be taken for one to the latest.
        self._requests -= 1
        if not self._requests:
            self._reported = None
            self._report_gaps(processes)

        if not (self._is_watching or self._is_idle(processes)):
            self._is_watching = True
            self._begin_task(self._watch_services(processes))
            self._begin_task(self._sustain_pause(processes))
            self._begin_task(self._addresses.watch(partial(self._report_gaps, processes)))

    async def _update_reaper(self, processes: ProcessCoverage) -> None:
        if self._is_idle(processes):
            await self._reaper.stop()
        else:
            await self._reaper.start(self._begin_task)

    def _is_idle(self, processes: ProcessCoverage) -> bool:
        return processes.is_idle and self._addresses.is_idle

    async def _freeze(self, processes: ProcessCoverage) -> None:
        # They have passed the filters, and would leave if the link returned after the takeover.
        try:
            drop_unresolved_packets()
        except OSError as error:
            self._warn(f"cannot drop the packets that are waiting for a neighbour: {error}")

        async with self._pause_lock:
            await processes.freeze()

    async def _thaw(self, processes: ProcessCoverage) -> None:
        async with self._pause_lock:
            # A brain that wakes up must not go on with services that the reaper is ending.
            if not await self._reaper.postpone():
                return
            await processes.thaw()
        await self._addresses.announce()

    async def _discard(self, processes: ProcessCoverage) -> None:
        async with self._pause_lock:
            await processes.discard()
            await self._addresses.discard()
        self._feed(ServicesDiscarded())

    def _report_gaps(self, processes: ProcessCoverage) -> None:
        """Report the gaps if they have changed, unless an answer to `CoverResources` will."""
        if self._requests:
            return

        gaps = processes.list_gaps() | self._addresses.list_gaps()
        checked = CoverageChecked(self._inherited, tuple(sorted(gaps.items())))
        if checked != self._reported:
            self._reported = checked
            self._feed(checked)

    async def close(self) -> None:
        """Finish the last `CoverResources`, so that a node that leaves keeps no filter."""
        if self._processes is None:
            return

        with suppress(TimeoutError):
            async with asyncio.timeout(CLOSE_S), self._cover_lock:
                if self._is_idle(self._processes):
                    await self._reaper.stop()

    def on_job_ended(self, unit: str) -> None:
        """Take note that systemd has started or stopped *unit*, for whomever."""
        if self._processes is not None:
            self._processes.on_job_ended(unit)

    async def _watch_services(self, processes: ProcessCoverage) -> None:
        with watch_mounts() as have_mounts_changed:
            processes.read_network_mounts()

            while True:
                await asyncio.sleep(TICK_S)
                if have_mounts_changed():
                    processes.read_network_mounts()
                    self._report_gaps(processes)

                async with self._cover_lock:
                    await processes.check_due()
                    await self._update_reaper(processes)
                self._report_gaps(processes)

    async def _sustain_pause(self, processes: ProcessCoverage) -> None:
        # A task of its own, because the other may be waiting for systemd.
        while True:
            await asyncio.sleep(TICK_S)
            await processes.sustain()

    # --- operations -------------------------------------------------------------------------------

    def spawn(self, child: int, invocation: Invocation) -> None:
        """Pass the operation *child* on, with the filter in place if the lease covers it."""
        action = invocation.action
        processes = self._processes
        if action is None or processes is None:
            self._pipe.spawn(child, invocation)
            return

        if self._addresses.record_call(action, invocation):
            self._killed[child] = asyncio.Event()
            self._begin_task(self._call_address_agent(processes, child, invocation, action))
            return

        service = processes.services.get(action.resource)
        if service is None or service.resource.agent != action.agent:
            self._uncovered[child] = action
            if action.task == "start":
                processes.record_result(action, is_running=True)
            self._pipe.spawn(child, invocation)
            return

        service.operations += 1
        service.has_instances |= bool(action.instance)
        self._killed[child] = asyncio.Event()
        self._begin_task(self._perform_operation(processes, service, child, invocation, action))

    def kill(self, child: int) -> None:
        """Begin nothing more for *child*. If it is running, the caller must kill it too."""
        if child in self._killed:
            self._killed[child].set()

    def on_exit(self, child: int, exit: Exit) -> None:
        """Pass the exit of *child* on, once the lease has nothing more to do for it."""
        if child in self._exits:
            self._exits.pop(child).set_result(exit)
            return

        if (action := self._uncovered.pop(child, None)) and self._processes is not None:
            self._processes.record_result(action, _is_running_after(action, exit))
            self._addresses.record_result(action, _is_running_after(action, exit))
        self._pipe.exited(child, exit)

    async def _call_address_agent(
        self, processes: ProcessCoverage, child: int, invocation: Invocation, action: ResourceAction
    ) -> None:
        """Run an operation on a virtual IP whose filter is not ready yet."""
        try:
            await self._prepare_address(processes, invocation, action)
            exit = await self._run(child, invocation)
        except _CannotStart as error:
            exit = error.to_exit()
        finally:
            del self._killed[child]

        self._addresses.record_result(action, _is_running_after(action, exit))
        self._pipe.exited(child, exit)

    async def _prepare_address(
        self, processes: ProcessCoverage, invocation: Invocation, action: ResourceAction
    ) -> None:
        discards = processes.discards
        had_gap = self._reported is None or action.resource in dict(self._reported.gaps)

        try:
            await self._addresses.prepare(action, invocation)
        except OSError as error:
            raise _CannotStart(f"the lease's filter silences it ({error.strerror})") from None
        self._report_gaps(processes)

        if action.task != "start":
            return
        if not had_gap and action.resource in self._addresses.list_gaps():
            await asyncio.sleep(NEW_GAP_S)

        # A start that was ordered under an earlier lease could be a second copy.
        if discards != processes.discards:
            raise _CannotStart("the services of an earlier lease are still being stopped")

    async def _perform_operation(
        self,
        processes: ProcessCoverage,
        service: CoveredService,
        child: int,
        invocation: Invocation,
        action: ResourceAction,
    ) -> None:
        was_running = service.may_be_running
        try:
            if action.task == "stop":
                exit = await self._stop(service, child, invocation)
            else:
                prepared = await self._prepare(processes, service, child, invocation, action)
                exit = await self._run(child, prepared)
        except _CannotStart as error:
            exit = error.to_exit()
        finally:
            service.operations -= 1
            del self._killed[child]

        is_running = _is_running_after(action, exit)
        is_stopped = is_running is False and (action.task == "stop" or was_running)
        if is_stopped and not service.has_instances:
            await processes.end_start(service, is_certain=action.task == "stop")
        processes.record_result(action, is_running)

        if action.task == "start" and exit.code == OK and isinstance(service, UnitService):
            self._begin_task(processes.verify_start(service))

        # A migration may start containers in its slice next, and an adopted stack has none there.
        if isinstance(service, SliceService) and is_running != was_running:
            self._begin_task(processes.check([service]))

        # First, or the DC could learn that it is running, but not that it is running unfiltered.
        self._report_gaps(processes)
        self._pipe.exited(child, exit)

    async def _run(self, child: int, invocation: Invocation) -> Exit:
        # A start that was withdrawn meanwhile could make the service run twice.
        if self._killed[child].is_set():
            return Exit(signal=signal.SIGKILL, began_ms=boottime_ms())

        exit: asyncio.Future[Exit] = asyncio.get_running_loop().create_future()
        self._exits[child] = exit
        self._pipe.spawn(child, invocation)
        return await exit

    async def _stop(self, service: CoveredService, child: int, invocation: Invocation) -> Exit:
        """Run a stop, and let an orderly one deliver its last responses."""
        if invocation.is_urgent or service.filter.state is not FilterState.ON:
            return await self._run(child, invocation)

        cgroup_ids = await in_a_thread(partial(list_cgroup_ids, service.filter))
        exit = await self._run(child, invocation)
        if exit.code == OK and cgroup_ids:
            await in_a_thread(partial(wait_for_delivery, cgroup_ids))
        return exit

    async def _prepare(
        self,
        processes: ProcessCoverage,
        service: CoveredService,
        child: int,
        invocation: Invocation,
        action: ResourceAction,
    ) -> Invocation:
        """Return *invocation* with what it needs to run behind the filter."""
        is_start = action.task == "start"
        had_gap = self._has_reported_gap(service)
        if is_start:
            await self._wait_for_filter(processes, service, child)

        if isinstance(service, AgentService):
            try:
                cgroup = service.prepare_cgroup(is_start=is_start)
                invocation = replace(invocation, cgroup=str(cgroup))
            except OSError as error:
                processes.record_failure(service, error)

        # The other nodes would take over from it without fencing.
        if is_start and not had_gap and processes.find_gap(service.resource) is LeaseGap.KERNEL:
            raise _CannotStart("the lease's filter cannot be attached")
        return invocation

    async def _wait_for_filter(
        self, processes: ProcessCoverage, service: CoveredService, child: int
    ) -> None:
        discards = processes.discards

        # A kill has a deadline, and must not wait for systemd's answers.
        killed = self._killed[child]
        waits = (
            self._begin_task(self._prepare_start(processes, service)),
            self._begin_task(_wait_until_set(killed)),
        )
        await asyncio.wait(waits, return_when=asyncio.FIRST_COMPLETED)
        waits[1].cancel()

        # A start that was ordered under an earlier lease could be a second copy.
        if discards != processes.discards or not service.is_ready:
            raise _CannotStart("the services of an earlier lease are still being stopped")

    async def _prepare_start(self, processes: ProcessCoverage, service: CoveredService) -> None:
        until_s = time.monotonic() + DISCARDED_S
        while service.filter.state is FilterState.OFF and time.monotonic() < until_s:
            await processes.renew_discarded(service, operations_max=1)
            if service.filter.state is FilterState.OFF:
                await asyncio.sleep(_DISCARDED_POLL_S)

        had_gap = self._has_reported_gap(service)
        await processes.check([service], is_start=True)
        self._report_gaps(processes)

        # With any other new gap it still has its filter, or does not start.
        if not had_gap and processes.find_gap(service.resource) is LeaseGap.FOREIGN_PROCESSES:
            await asyncio.sleep(NEW_GAP_S)

    def _has_reported_gap(self, service: CoveredService) -> bool:
        return self._reported is not None and service.resource.id in dict(self._reported.gaps)


async def _wait_until_set(event: asyncio.Event) -> None:
    await event.wait()


def _is_running_after(action: ResourceAction, exit: Exit) -> bool | None:
    """Return whether the resource may be running after *action*; None if that does not say."""
    match action.task:
        case "start":
            return True
        case "stop" if exit.code == OK:
            return False
        case "monitor" if exit.code == NOT_RUNNING:
            return False
        case "monitor" if exit.code in RUNNING_CODES:
            return True
    return None
