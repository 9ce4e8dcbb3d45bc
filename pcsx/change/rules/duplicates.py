"""Refuse `requires=nothing` for storage and databases, and warn where it is not enough."""

from collections.abc import Iterator

from pcsx.change.facts import PendingChange
from pcsx.cib.document import Cib
from pcsx.cib.properties.cluster_options import cluster_options
from pcsx.errors import Finding
from pcsx.text.listing import listed
lazy from pcsx.cib.resources.duplicable import read_declarations


def check_declarations(change: PendingChange) -> Iterator[Finding]:
    """Yield findings for the resources that are newly declared as duplicable, but cannot be."""
    if change.new.tree.find("configuration//nvpair[@name='requires']") is None:
        return

    before = read_declarations(change.base)
    after = read_declarations(change.new)
    for id in sorted(after.stateful - before.stateful):
        text = f"requires=nothing would let {id} run twice, which can destroy its data"
        hint = "Storage, databases and virtual machines need fencing. Remove that meta attribute."
        yield Finding.error("duplicate-harmful", id, text, hint=hint, force="duplicate-harmful")
    if change.facts.is_live and (ids := sorted(after.ineffective - before.ineffective)):
        text = (
            f"{listed(ids)} will not fail over without quorum. Set requires=nothing on each "
            "resource or its group, and on everything that it depends on"
        )
        yield Finding.warning("duplicate-ineffective", ids[0], text)


def check_fenced_duplicates(cib: Cib) -> Iterator[Finding]:
    """Yield a warning for each service that can run twice, although *cib* has fencing on."""
    if not cluster_options(cib).fencing_enabled:
        return

    for id in sorted(read_declarations(cib).requested):
        text = f"{id} has requires=nothing, so it can run twice although fencing is on"
        hint = "If a second copy would do harm, remove that meta attribute."
        yield Finding.warning("duplicate-despite-fencing", id, text, hint=hint)
