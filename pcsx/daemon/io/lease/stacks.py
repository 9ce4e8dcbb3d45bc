"""Covers a Compose stack with a slice, in which the engine creates all of its containers."""

import asyncio
from collections.abc import Iterable, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Final

from pcsx.catalog.tables import CONTAINER_AGENTS
from pcsx.common.lease_model import LeaseGap
from pcsx.daemon.effects import LeasedResource
from pcsx.daemon.io.dbus import MANAGER, MANAGER_PATH, Bus, DbusError
from pcsx.daemon.io.lease.filters import ProcessFilter, list_programs
from pcsx.daemon.io.lease.service_units import is_unit_active
from pcsx.daemon.io.lease.services import CoveredService
from pcsx.daemon.io.threads import in_a_thread
from pcsx.services.compose.agent.lease import (
    can_use_slice,
    has_containers_outside,
    list_slices,
    locate_slice,
)
from pcsx.system import cgroups

_POLL_S: Final = 0.01
_PROPERTIES: Final = (
    ("Description", ("s", "Containers that pcsx silences while the node has no lease")),
    # Otherwise a shutdown would kill the containers before the cluster has stopped them.
    ("DefaultDependencies", ("b", False)),
)


def is_coverable_stack(resource: LeasedResource) -> bool:
    """Return whether *resource* is a stack whose containers can be put into a slice."""
    params = dict(resource.params)
    if resource.agent not in CONTAINER_AGENTS or not params.get("project"):
        return False
    return can_use_slice(params.get("engine") or "docker")


class SliceService(CoveredService):
    """A stack. Its slice has a new cgroup for each start, but always the same name.

    Compose would otherwise replace the containers at each start.
    """

    def __init__(self, resource: LeasedResource, filter: ProcessFilter) -> None:
        super().__init__(resource, filter)
        self._slice_lock = asyncio.Lock()
        self._has_filter = False
        self._has_containers_outside = False

    @property
    def _project(self) -> str:
        return dict(self.resource.params)["project"]

    @property
    def cgroup(self) -> Path:
        """The cgroup of its slice."""
        return locate_slice(self._project)

    async def renew_slice(self, bus: Bus) -> None:
        """Replace the slice if it has the filter of an earlier start. The caller sets a limit."""
        cgroup = self.cgroup
        async with self._slice_lock:
            if self.filter.own_id in list_programs(cgroup) or cgroups.is_populated(cgroup):
                return

            # Taking the old filter off instead would let the sockets of dead containers send.
            with suppress(DbusError):  # it is not loaded
                await bus.call(MANAGER_PATH, MANAGER, "StopUnit", "ss", cgroup.name, "replace")
            while await is_unit_active(bus, cgroup.name):  # noqa: ASYNC110
                await asyncio.sleep(_POLL_S)

            request = ("ssa(sv)a(sa(sv))", cgroup.name, "replace", _PROPERTIES, ())
            await bus.call(MANAGER_PATH, MANAGER, "StartTransientUnit", *request)
            while not await is_unit_active(bus, cgroup.name):  # noqa: ASYNC110
                await asyncio.sleep(_POLL_S)

            with suppress(OSError):  # `check` reports it
                self.filter.attach(cgroup)

    async def check(self) -> None:
        """See the base class. Call `renew_slice` first."""
        cgroup = self.cgroup
        async with self._slice_lock:
            # A stop may have renewed the filter since. The next check then replaces the slice.
            if cgroups.is_populated(cgroup):
                self.filter.attach(cgroup)
            self._has_filter = bool(list_programs(cgroup))

        is_outside = False
        if self.may_be_running or self.operations:
            is_outside = await in_a_thread(partial(has_containers_outside, self._project))
            await self._look_for_escape([cgroup])
        self._has_containers_outside = is_outside

    @property
    def is_ready(self) -> bool:
        """See the base class."""
        has_current = self.filter.own_id in list_programs(self.cgroup)
        return super().is_ready and (has_current or not self._has_filter)

    def record_stop(self) -> None:
        """See the base class."""
        self._has_containers_outside = False
        super().record_stop()

    def _find_own_gap(self, network_mounts: Sequence[str]) -> LeaseGap | None:
        if not self._has_filter:
            return LeaseGap.KERNEL
        if self._has_containers_outside:
            return LeaseGap.NOT_RESTARTED
        return LeaseGap.NETWORK_FILE_SYSTEM if network_mounts else None


def remove_unused_slices(stacks: Iterable[SliceService]) -> None:
    """Remove the empty slices of all other stacks, whose agents would start into an old filter."""
    for cgroup in set(list_slices()) - {stack.cgroup for stack in stacks}:
        with suppress(OSError):  # it has containers
            cgroup.rmdir()
