"""A guest on this host, as libvirt and the process table show it."""

import os
import time
from collections.abc import Callable
from typing import Final

from . import qemu
from .cluster import NodeAttributes
from .conditions import GuestObservation, PauseCause
from .parameters import GuestParameters
from .virsh import Virsh

POLL_S: Final = 0.25


class LocalGuest:
    """The guest of *parameters* on this host."""

    def __init__(self, parameters: GuestParameters) -> None:
        self.parameters = parameters
        self.virsh = Virsh(parameters, parameters.hypervisor)
        self.attributes = NodeAttributes(parameters)
        self.start_marker = f"{self.attributes.state_prefix}.starting"
        """A file that exists while libvirt has not answered a request to start the guest."""
        self.disk_record = f"{self.attributes.state_prefix}.disks"
        """A file with the guest's disk images, which exists while it is known to run here."""
        self.live_name = ""
        """The name of the running domain, once `follow_disks` has read it."""

    def observe(self) -> GuestObservation:
        """Return the guest's current state."""
        pids = qemu.find_processes(self.parameters.uuid)
        state, reason = self.virsh.state(is_expected=bool(pids))
        cause = None
        if state not in ("running", "paused"):  # the process may have come or gone meanwhile
            pids = qemu.find_processes(self.parameters.uuid)
        elif pids and all(map(qemu.is_frozen, pids)):
            state = "paused"
            reason = ""
            cause = PauseCause.FROZEN
        elif reason == "I/O error" and self.virsh.is_out_of_space():
            cause = PauseCause.NO_SPACE
        is_pending = self.virsh.is_hanging and os.path.exists(self.start_marker)
        return GuestObservation(state, reason, pids, is_pending, cause)

    def observe_until(
        self, is_final: Callable[[GuestObservation], object], limit_s: float
    ) -> GuestObservation:
        """Return the first observation that *is_final*, or the last one after *limit_s*."""
        deadline = time.monotonic() + min(limit_s, self.parameters.remaining_s * 2 / 3)
        while not is_final(observation := self.observe()) and time.monotonic() < deadline:
            time.sleep(POLL_S)
        return observation
