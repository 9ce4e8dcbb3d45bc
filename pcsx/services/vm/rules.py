"""Refuse a new definition of a guest with which its next start would lose data or be impossible.

Every command can bring one in: `vm define`, but also `apply`, `config restore` and `undo`.
"""

from collections.abc import Iterator
from contextlib import suppress
from datetime import datetime

from pcsx.change.facts import PendingChange
from pcsx.cib.document import Cib
from pcsx.errors import Finding
from pcsx.services.vm.image_rules import changed_definitions, check_images
lazy from pcsx.pe.read.guest_memory import GUEST_MEMORY
lazy from pcsx.pe.read.working_set import working_set
lazy from pcsx.services.ocf.call import ActionFailed
lazy from pcsx.services.vm.agent.definition import memory_mib
lazy from pcsx.services.vm.memory_warnings import memory_warnings


def check_guests(change: PendingChange) -> Iterator[Finding]:
    """Yield the errors in changed definitions, and warn of guests that use up the hosts' memory."""
    base = change.base
    new = change.new
    wall = change.facts.wall
    for id, old_xml, new_xml in changed_definitions(base, new):
        yield from check_images(id, old_xml, new_xml)
        yield from _check_memory(new, wall, id, old_xml, new_xml)
    sizes = "//nvpair[@name='pcsx-memory' or @name='guest-memory']"
    if change.alters_resources and new.tree.xpath(sizes):
        for id, text in memory_warnings(base, new, wall):
            yield Finding.warning("reserve", id, text, hint="pcsx status")


def _check_memory(
    cib: Cib, wall: datetime, id: str, old_xml: str, new_xml: str
) -> Iterator[Finding]:
    # The restart that applies the definition would stop a healthy guest and leave it stopped.
    size_mib = 0
    with suppress(ActionFailed):  # the agent reports an invalid definition
        size_mib = memory_mib(new_xml) if memory_mib(new_xml) > memory_mib(old_xml) else 0
    override = "//primitive[@id=$id]/utilization/nvpair[@name=$name]"
    if not size_mib or cib.tree.xpath(override, id=id, name=GUEST_MEMORY):
        return
    work = working_set(cib, wall)
    guest = next((rsc for rsc in work.sized_guests if rsc.id == id and rsc.active), None)
    if guest is None or guest.memory is None:  # the command that starts it warns instead
        return
    room_mib = [
        node.memory.free_mib + guest.memory.size_mib * (node in guest.memory.hosts)
        for node in work.nodes
        if node.memory is not None
    ]
    if room_mib and size_mib > max(room_mib):
        text = (
            f"{id} would be unable to restart, because it would need {size_mib} MiB of memory and "
            f"no host has more than {max(room_mib)} MiB available"
        )
        yield Finding.error("cannot-start", id, text, force="cannot-start")
