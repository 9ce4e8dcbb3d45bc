"""Queries of the CIB about agents: which ones are in use, and which operations to trace."""

from collections.abc import Mapping

from pcsx.catalog.tables import ADDRESS_AGENTS, SUCCESSORS
from pcsx.cib.document import Cib, by_sections


def virtual_ip_in(params: Mapping[str, str]) -> str:
    """Return the address in the *params* of one of the `ADDRESS_AGENTS`, or ""."""
    return next(filter(None, map(params.get, ADDRESS_AGENTS.values())), "")


def is_successor(new: tuple[str, str, str], old: tuple[str, str, str]) -> bool:
    """Return whether the agent *new* can take over a running service that *old* has started."""
    return SUCCESSORS.get(old) == new


@by_sections("resources")
def agents_of(cib: Cib) -> tuple[tuple[str, str, str], ...]:
    """Return (class, provider, type) of every primitive's agent, sorted, without duplicates.

    Templates count too, because resources can be created from them later.
    """
    configuration = cib.tree.find("configuration/resources")
    if configuration is None:
        return ()
    agents = {
        (element.get("class") or "", element.get("provider") or "", element.get("type") or "")
        for element in configuration.iter("primitive", "template")
    }
    return tuple(sorted(name for name in agents if name[0] and name[2]))


TRACE: str = "pcsx-trace"
"""The meta attribute with the names of the operations to trace."""
ALL: str = "all"


@by_sections("resources")
def traced_of(cib: Cib) -> frozenset[tuple[str, str]]:
    """Return (resource, operation) for all operations to trace; `all` means any operation.

    An agent does not receive this meta attribute, so enabling tracing restarts nothing.
    """
    traced: set[tuple[str, str]] = set()
    for pair in cib.tree.iterfind(f"configuration/resources//nvpair[@name='{TRACE}']"):
        block = pair.getparent()
        holder = block.getparent() if block is not None else None
        if holder is None:
            continue
        names = [primitive.get("id") or "" for primitive in holder.iter("primitive")]
        traced |= {(name, task) for name in names for task in (pair.get("value") or "").split()}
    return frozenset(traced)
