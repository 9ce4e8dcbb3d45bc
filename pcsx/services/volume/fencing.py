"""Require fencing that works for volumes, and no service on them that may run twice."""

from collections.abc import Iterator, Mapping

from pcsx.change.facts import PendingChange
from pcsx.change.rules.fence_devices import find_unfenceable, list_leaseholders
from pcsx.cib.document import Cib
from pcsx.cib.nodes.fencing import devices_of
from pcsx.cib.nodes.members import members_of
from pcsx.cib.resources.duplicable import read_declarations
from pcsx.common.fencing_hardware import ENABLE_COMMAND
from pcsx.errors import Finding
from pcsx.readiness.decoding import decode_facts
from pcsx.readiness.verdict import assess_readiness
from pcsx.services.volume.configured import find_volumes
from pcsx.text.listing import listed

_HINT = f"Create a fence device with pcsx stonith create, or run: {ENABLE_COMMAND}"
_ENABLE_HINT = "The nodes' leases need no device. Run: pcsx property set stonith-enabled=true"
_PAIR_HINT = (
    "Add a witness with pcsx quorum witness add, or a fence device with pcsx stonith create."
)


def check_duplicates(change: PendingChange, users: Mapping[str, list[str]]) -> Iterator[Finding]:
    """Yield an error for each of the volumes' *users* that gets `requires=nothing`."""
    declared = read_declarations(change.new).requested - read_declarations(change.base).requested
    for id in sorted(declared & {id for ids in users.values() for id in ids}):
        text = f"requires=nothing would let {id} run twice, but its volume needs fencing"
        hint = "Remove that meta attribute."
        yield Finding.error("duplicate-harmful", id, text, hint=hint, force="duplicate-harmful")


def check_fencing(change: PendingChange, *, is_new: bool) -> Iterator[Finding]:
    """Yield an error if a volume *is_new* and lacks fencing, or if *change* turns fencing off."""
    if is_new:
        fault = _find_gap(change) or _find_failure(change)
    elif devices_of(change.base).enabled and not devices_of(change.new).enabled:
        fault = "fencing would be off", "To do without it, first run: pcsx volume release"
    else:
        return

    if fault is not None:
        cause, hint = fault
        id = find_volumes(change.new)[-1].id
        text = f"a volume needs fencing that works, but {cause}"
        yield Finding.error("volume-fencing", id, text, hint=hint, force="volume-fencing")


def _find_gap(change: PendingChange) -> tuple[str, str] | None:
    """Return what the configuration lacks, and the fix."""
    fencing = devices_of(change.new)
    members = _list_members(change.new)

    # A watchdog fences a node that has lost quorum, and in a bare pair both nodes lose it.
    has_device = fencing.enabled and fencing.devices
    if len(members) == 2 and not has_device and not change.facts.witness_addresses():
        return "these two nodes have neither a witness nor a fence device", _PAIR_HINT
    if not fencing.enabled:
        return "fencing is off", _ENABLE_HINT if list_leaseholders(change) else _HINT
    if exposed := sorted(find_unfenceable(fencing, members) - list_leaseholders(change)):
        return f"nothing can fence {listed(exposed)}", _HINT
    return None


def _find_failure(change: PendingChange) -> tuple[str, str] | None:
    """Return what the nodes have reported against the present fencing, and the fix."""
    if devices_of(change.base) != devices_of(change.new):
        return None

    readiness = assess_readiness(decode_facts(change.facts.status().get("reserve_facts")))
    failing = [rating["node"] for rating in readiness["fencing"] if rating["answer"] == "will-fail"]
    if not failing:
        return None
    return f"fencing {listed(failing)} would fail", "To see why, run: pcsx status --full"


def _list_members(cib: Cib) -> list[str]:
    return [name for _, name in members_of(cib)]
