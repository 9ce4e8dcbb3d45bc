"""Remember which starts will fail, for the scheduler's input (`WILL_FAIL`).

A report is outdated by any change to the resources or constraints, and it omits disabled resources.
A fault must outlast both, and a reboot of its node. Otherwise a service would fail back to a broken
node just because the evidence is missing for a second.
"""

from collections.abc import Collection, Mapping
from dataclasses import replace
from typing import Final, NamedTuple

from lxml import etree

from pcsx.cib.document import Cib
from pcsx.cib.state.status import WILL_FAIL, NodeStateRecord
from pcsx.common.checksums import checksum_of
from pcsx.common.readiness_model import StartReport
from pcsx.readiness.reports import KINDS, find_failing_starts

_RATINGS: Final = f"status/node_state/transient_attributes//nvpair[@name='{WILL_FAIL}']"
_DEFINITION: Final = (
    "ancestor-or-self::*/instance_attributes | ancestor::resources/template[@id=$template]"
    " | (ancestor-or-self::* | ancestor::configuration/rsc_defaults)"
    "/meta_attributes/nvpair[@name='pcsx-reserve']"
)
"""The parameters of a primitive, and the meta attribute that turns off its checks for good."""


class KnownFault(NamedTuple):
    """The checksum of the *definition* that cannot start, and the *findings* of the node."""

    definition: str
    findings: tuple[str, ...]


KnownFaults = Mapping[tuple[str, str], KnownFault]
"""By resource and node."""


def update_known_faults(
    known: KnownFaults, cib: Cib, reports: Mapping[str, StartReport]
) -> KnownFaults:
    """Return the faults in *reports*, which must be for *cib*, and those *known* that still hold.

    A fault holds until the resource is redefined, or its own node reports other findings.
    """
    failing = find_failing_starts(reports)
    definitions = _definitions(cib, {id for id, _ in (*known, *failing)})
    faults = {
        (id, node): fault
        for (id, node), fault in known.items()
        if definitions.get(id) == fault.definition
        if node not in reports or _findings(reports[node], id) in (None, fault.findings)
    }
    return faults | {
        (id, node): KnownFault(definitions[id], _findings(reports[node], id) or ())
        for id, node in failing
        if id in definitions
    }


def _findings(report: StartReport, id: str) -> tuple[str, ...] | None:
    """Return the kinds of remarks and the missing files of *id*, or None if it was not checked.

    Some are faults only in comparison with another node, which may be the one that is lost.
    """
    kinds = [kind for kind in KINDS if id in report[kind]]
    missing = [file for file, exists in report["files"].get(id, {}).items() if not exists]
    return (*kinds, *missing) if kinds or missing or id in report["validated"] else None


def _definitions(cib: Cib, ids: Collection[str]) -> dict[str, str]:
    """Return a checksum of the agent and the parameters of each of the primitives *ids*."""
    checksums = {}
    if ids:
        for primitive in cib.tree.iterfind("configuration/resources//primitive"):
            if (id := primitive.get("id", "")) in ids:
                agent = [primitive.get(name, "").encode() for name in ("class", "provider", "type")]
                parts = primitive.xpath(_DEFINITION, template=primitive.get("template", ""))
                assert isinstance(parts, list)
                texts = (etree.tostring(part) for part in parts if isinstance(part, etree._Element))
                checksums[id] = checksum_of([*agent, *texts])
    return checksums


def with_known_faults(
    state: NodeStateRecord, known: KnownFaults, unreachable: Collection[str] = ()
) -> NodeStateRecord:
    """Return a node's *state* with the attribute `WILL_FAIL`, if it has any faults.

    *unreachable* are the virtual IPs that would start there, but not answer.
    """
    ids = sorted({id for id, node in known if node == state.uname}.union(unreachable))
    # Precomputed plans expect a lost node to keep its attributes until it is fenced, and no longer.
    if not ids or state.expected != "member":
        return state
    attributes = {**dict(state.attributes), WILL_FAIL: " ".join(ids)}
    return replace(state, attributes=tuple(sorted(attributes.items())))


def without_outdated_faults(base: Cib, new: Cib) -> Cib:
    """Return *new* without the faults of the resources that it defines differently from *base*."""
    ids = {id for pair in new.tree.iterfind(_RATINGS) for id in pair.get("value", "").split()}
    unchanged = dict(_definitions(base, ids).items() & _definitions(new, ids).items())

    def forget(tree: etree._Element) -> None:
        for pair in tree.iterfind(_RATINGS):
            pair.set(
                "value", " ".join(id for id in pair.get("value", "").split() if id in unchanged)
            )

    return new.edited(forget) if ids - unchanged.keys() else new
