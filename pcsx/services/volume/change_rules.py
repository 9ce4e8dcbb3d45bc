"""Refuse the changes that would leave a service on empty, sealed or outdated directories.

Every change is reviewed with this module, so the rules are loaded only if there is a volume.
"""

from collections.abc import Iterable, Iterator

from pcsx.catalog.volume import AGENT, RECORD_PREFIX
from pcsx.change.facts import PendingChange
from pcsx.cib.document import Cib
from pcsx.errors import Finding
lazy from pcsx.services.volume.configured import find_volumes
lazy from pcsx.services.volume.review import VolumeReview

_TRACES = (
    f"configuration/resources//primitive[@type='{AGENT.type}']"
    f" | configuration/crm_config//nvpair[starts-with(@name, '{RECORD_PREFIX}')]"
)


def check_volumes(change: PendingChange) -> Iterable[Finding]:
    """Return the findings on what *change* does to volumes and their services."""
    if not _concerns_volumes(change):
        return ()

    return VolumeReview(change).list_findings()


def moves_data(change: PendingChange) -> bool:
    """Return whether *change* moves a directory onto a volume, so that it cannot be reverted."""
    if not _concerns_volumes(change):
        return False

    return bool(VolumeReview(change).list_moved())


def check_node_rename(cib: Cib, node: str) -> Iterator[Finding]:
    """Refuse to rename the *node* with a volume's only current copy, which goes by its name."""
    if not cib.tree.xpath(_TRACES):
        return

    for volume in find_volumes(cib):
        if volume.record and {name.lower() for name in volume.record.current} == {node.lower()}:
            text = f"{node} has the only current copy of {volume.id}, which a rename would disown"
            hint = f"Start {node}, and wait until pcsx volume status shows two current copies."
            yield Finding.error("volume-in-use", volume.id, text, hint=hint, force="volume-in-use")


def _concerns_volumes(change: PendingChange) -> bool:
    return any(cib.tree.xpath(_TRACES) for cib in (change.base, change.new))
