"""Read the memory of virtualization hosts and guests, from agents' reports and from utilization.

Memory is removed from the ordinary `utilization`, because it has its own rules
(`assign/guest_memory.py`): it applies whatever `placement-strategy` is, and it never displaces a
running resource.
"""

from typing import Final

from pcsx.pe.model import GuestMemory, HostMemory, Node, Primitive, WorkingSet
from pcsx.pe.read.failed_migrations import last_operation, migration_ends
from pcsx.pe.recovery.virtual_machines import is_guest
from pcsx.values import parse_count

GUEST_MEMORY: Final = "guest-memory"
"""The utilization, in MiB, that overrides what a host or a guest reports."""
REPORTED: Final = "pcsx-memory"
"""The node attribute with the MiB that a host has for guests; with `-ID`, a guest's size."""
_VIRTUAL_DOMAIN_SIZE: Final = "hv_memory"


def read_guest_memory(work: WorkingSet) -> None:
    """Set `memory` of hosts and guests, if any host has a value.

    Call it after reading histories.
    """
    for node in work.nodes:
        total = node.utilization.pop(GUEST_MEMORY, None)
        if total is None:
            total = parse_count(node.attrs.get(REPORTED, ""))
        if total is not None:
            node.memory = HostMemory(total, total)
    has_hosts = any(node.memory for node in work.nodes)
    for top in work.resources:
        for rsc in top.primitives():
            size = rsc.utilization.pop(GUEST_MEMORY, None) if rsc.utilization else None
            if size is None and is_guest(rsc):
                size = _reported_size(work, rsc, has_hosts=has_hosts)
            if size is not None and size > 0:
                rsc.memory = GuestMemory(size, occupied_hosts(work, rsc))
                work.sized_guests.append(rsc)
                for host in rsc.memory.hosts:
                    if host.memory is not None:
                        host.memory.free_mib -= size


def _reported_size(work: WorkingSet, rsc: Primitive, *, has_hosts: bool) -> int | None:
    """Return the size from the host that runs *rsc*, or else the largest that any host reports."""
    name = f"{REPORTED}-{rsc.base_id}"
    for nodes in (rsc.active, work.nodes):
        sizes = [parse_count(node.attrs[name]) for node in nodes if name in node.attrs]
        if size := max(filter(None, sizes), default=0):
            return size
    return rsc.utilization.get(_VIRTUAL_DOMAIN_SIZE) if has_hosts else None


def occupied_hosts(work: WorkingSet, rsc: Primitive) -> list[Node]:
    """Return the hosts whose memory *rsc* may use now. During a migration, these are two."""
    hosts = list(rsc.active)
    if rsc.pending_task == "migrate_to" and rsc.pending_node is not None:
        entry = last_operation(work, rsc, rsc.pending_node)
        hosts += migration_ends(work, entry) if entry is not None else ()
    migration = work.failed_migrations.get(rsc)
    if migration is not None and not migration.is_resolved:
        hosts += migration.ends
    return list(dict.fromkeys(hosts))
