"""Run the scheduler on a change before it is committed, to find out whether it would crash.

The trial covers only the changed resources and those that share constraints with them, on nodes
that run nothing. So it takes a few milliseconds in a cluster of any size.
"""

from datetime import datetime
from typing import Final

from pcsx.cib.document import Cib
from pcsx.cib.objects.document import Document
from pcsx.cib.pacemaker.upgrade import upgraded
from pcsx.cib.properties.cluster_options import cluster_options
from pcsx.cib.resources.excerpts import Sections, changed_part
from pcsx.pe.read.working_set import read
from pcsx.pe.schedule import decide

_SCHEDULED_SECTIONS: Final = ("resources", "constraints", "rsc_defaults", "op_defaults", "tags")


def needs_trial(old: Cib, new: Cib) -> bool:
    """Return whether *new* differs from *old* in more than plain attributes, alerts and ACLs."""
    before = old.sections
    changed = {tag: text for tag, text in new.sections.items() if before.get(tag) != text}
    return (
        any(tag in _SCHEDULED_SECTIONS or b"<rule" in text for tag, text in changed.items())
        or b"<utilization" in changed.get("nodes", b"")
        or ("crm_config" in changed and cluster_options(old) != cluster_options(new))
    )


def try_plan(before: Sections, after: Sections, wall: datetime) -> None:
    """Schedule the part of *after* that differs from *before*. Scheduler exceptions propagate."""
    decide(read(Document(upgraded(changed_part(before, after))), wall, devices=True))
