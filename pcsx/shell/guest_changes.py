"""Refuse a new definition of a guest with which its next start would lose data or be impossible.

Every command can bring one in: `vm define`, but also `apply`, `config restore` and `undo`.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from datetime import UTC, datetime

from pcsx.cib.agents import VM_AGENT
from pcsx.cib.document import Cib
from pcsx.cib.edit import read
from pcsx.errors import Finding


def check_changed_guests(base: Cib, new: Cib) -> Iterator[Finding]:
    """Yield the errors in the definitions that differ between *base* and *new*."""
    if base.sections.get("resources") == new.sections.get("resources"):
        return
    before = dict(read.parameters_of_agent(base, VM_AGENT))
    for id, params in read.parameters_of_agent(new, VM_AGENT):
        old_xml, new_xml = before.get(id, {}).get("definition"), params.get("definition")
        if old_xml and new_xml and old_xml != new_xml:
            yield from _check_images(id, old_xml, new_xml)
            yield from _check_memory(new, id, old_xml, new_xml)


def _check_images(id: str, old_xml: str, new_xml: str) -> Iterator[Finding]:
    # A file or backup from before a snapshot or block copy has the abandoned image. Booting that
    # loses everything that was written since, and corrupts an overlay that is based on it.
    from pcsx.agents.bundled.vm.disks import replaced_images

    for old_image, new_image in replaced_images(old_xml, new_xml):
        text = (
            f"{id} would start from {new_image or 'an empty drive'} and lose access to the data "
            f"in its current disk image {old_image}"
        )
        hint = (
            f"After a snapshot or a disk move, get the current definition with: pcsx vm show {id}"
        )
        yield Finding.error("replaces-disk", id, text, hint=hint, force="replaces-disk")


def _check_memory(cib: Cib, id: str, old_xml: str, new_xml: str) -> Iterator[Finding]:
    # The restart that applies the definition would stop a healthy guest and leave it stopped.
    from pcsx.agents.bundled.vm.definition import memory_mib
    from pcsx.agents.bundled.vm.parameters import GuestError
    from pcsx.pe.read.guest_memory import GUEST_MEMORY
    from pcsx.pe.read.working_set import working_set

    size_mib = 0
    with suppress(GuestError):  # the agent reports an invalid definition
        size_mib = memory_mib(new_xml) if memory_mib(new_xml) > memory_mib(old_xml) else 0
    override = "//primitive[@id=$id]/utilization/nvpair[@name=$name]"
    if not size_mib or cib.tree.xpath(override, id=id, name=GUEST_MEMORY):
        return
    work = working_set(cib, datetime.now(UTC))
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
