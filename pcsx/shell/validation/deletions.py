"""Check that deleting an unmanaged resource does not stop it unexpectedly."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pcsx.cib.agents import VIRTUAL_DOMAIN, VM_AGENT
from pcsx.cib.cluster_options import cluster_options
from pcsx.cib.edit import read
from pcsx.cib.left_alone import left_alone
from pcsx.errors import Finding

if TYPE_CHECKING:
    from pcsx.cib.document import Cib


def check_unmanaged_deletions(base: Cib, new: Cib) -> Iterator[Finding]:
    """Yield a finding for each running, unmanaged resource that *new* deletes.

    Administrators unmanage a resource to keep it running, but that setting is deleted with it.
    This is an error for a virtual machine, whose definition may exist nowhere else.
    """
    deleted = [id for id in left_alone(base) if read.kind_of(new, id.rstrip("/")) is None]
    if not deleted or not cluster_options(new).stop_removed_resources:
        return
    from pcsx.shell.output.running import active_nodes, primitives_of, read_now

    work = read_now(base)
    for id in (id.rstrip("/") for id in deleted):
        if not (nodes := ", ".join(active_nodes(primitives_of(work, id)))):
            continue
        text = f"{id} is unmanaged, but deleting it will stop it on {nodes}"
        if read.agent_of(base, id) in (VM_AGENT, VIRTUAL_DOMAIN):
            hint = "To keep it running, first run: pcsx property set stop-orphan-resources=false"
            yield Finding.error("stops-unmanaged", id, text, hint=hint, force="stops-unmanaged")
        else:
            yield Finding.warning("stops-unmanaged", id, text)
