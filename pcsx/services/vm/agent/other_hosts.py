"""Finds a guest that was started on another host, or migrated there, without the cluster."""

import contextlib
import os
import re
from concurrent.futures import ThreadPoolExecutor
from typing import Final, NamedTuple

from pcsx.services.ocf.call import ActionFailed

from .conditions import ABSENT
from .definition import domain_name
from .guest import LocalGuest
from .virsh import QUERY_S, Virsh

_LOG_DIRECTORY: Final = "/var/log/libvirt/qemu"
_LOG_TAIL_BYTES: Final = 200


class HostSearch(NamedTuple):
    """What the other hosts reported."""

    active: str = ""
    """A host where the guest is running or paused, if there is one."""
    unchecked: str = ""
    """A host that could not be checked, and the reason. Empty if all hosts have responded."""
    is_running: bool = False
    """Whether the guest is running on one of them. During a migration, one side is paused."""


def search_other_hosts(guest: LocalGuest, query_s: float = QUERY_S) -> HostSearch:
    """Ask libvirt on every other online node for the guest, over the connection for migrations."""

    def read_state(node: str) -> str:
        virsh = Virsh(guest.parameters, guest.parameters.remote_uri(node), query_s)
        return virsh.state(is_expected=False)[0]

    peers = guest.attributes.online_peers()
    # Without the list, an empty result would look like proof that no other host has the guest.
    if peers is None:
        return HostSearch(unchecked="another host (pcsx did not report which hosts are online)")
    with ThreadPoolExecutor(max(1, len(peers))) as pool:
        states = dict(zip(peers, pool.map(read_state, peers), strict=True))
    silent = next((node for node in peers if not states[node]), "")
    return HostSearch(
        active=next((node for node in peers if states[node] not in ("", ABSENT, "shut off")), ""),
        unchecked=silent and f"{silent}, where libvirt is not responding",
        is_running="running" in states.values(),
    )


def has_exited_here(guest: LocalGuest) -> bool:
    """Return whether libvirt's log shows that the guest stopped here rather than migrated."""
    with contextlib.suppress(OSError, ActionFailed):
        path = f"{_LOG_DIRECTORY}/{domain_name(guest.parameters.definition)}.log"
        with open(path, "rb") as log:
            log.seek(max(0, os.path.getsize(path) - _LOG_TAIL_BYTES))
            return is_local_exit(log.read().decode(errors="replace"))
    return False


def is_local_exit(log: str) -> bool:
    """Return whether the last line of a guest's *log* records a crash or a shutdown."""
    return re.search(r": shutting down, reason=(crashed|shutdown|destroyed)\n\Z", log) is not None
