"""Refuse a change that turns a guest's disk back to another image, in the shell and `cibadmin`."""

from collections.abc import Iterator

from pcsx.catalog.vm import VM_AGENT
from pcsx.cib.document import Cib
from pcsx.cib.edit import read
from pcsx.errors import Finding
lazy from pcsx.services.vm.agent.disks import replaced_images


def changed_definitions(base: Cib, new: Cib) -> Iterator[tuple[str, str, str]]:
    """Yield the id, the old and the new definition of each guest that *new* redefines."""
    if base.sections.get("resources") == new.sections.get("resources"):
        return
    before = dict(read.parameters_of_agent(base, VM_AGENT))
    for id, params in read.parameters_of_agent(new, VM_AGENT):
        old_xml = before.get(id, {}).get("definition")
        new_xml = params.get("definition")
        if old_xml and new_xml and old_xml != new_xml:
            yield id, old_xml, new_xml


def check_images(id: str, old_xml: str, new_xml: str) -> Iterator[Finding]:
    """Yield an error for each disk of the guest *id* whose image *new_xml* replaces."""
    # A file or backup from before a snapshot or block copy has the abandoned image. Booting that
    # loses everything that was written since, and corrupts an overlay that is based on it.
    for old_image, new_image in replaced_images(old_xml, new_xml):
        text = (
            f"{id} would start from {new_image or 'an empty drive'} and lose access to the data "
            f"in its current disk image {old_image}"
        )
        hint = (
            f"After a snapshot or a disk move, get the current definition with: pcsx vm show {id}"
        )
        yield Finding.error("replaces-disk", id, text, hint=hint, force="replaces-disk")
