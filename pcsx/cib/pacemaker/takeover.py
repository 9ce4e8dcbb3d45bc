"""Import the CIB of a Pacemaker cluster, and report what is kept, renamed, changed or unsupported.

Nothing is dropped silently: `take_over` returns the upgraded CIB with a report row for each
difference, and for each kind of element that is kept.
"""

import re
from collections import Counter
from collections.abc import Iterator
from copy import deepcopy
from typing import Final

from lxml import etree

from pcsx.cib.changes.patch import diff
from pcsx.cib.document import SECTIONS, Cib
from pcsx.cib.edit.properties import set_properties
from pcsx.cib.nodes.scsi_keys import use_names, with_numbered_keys
from pcsx.cib.pacemaker.upgrade import upgraded
from pcsx.cib.properties.attributes import property_of
from pcsx.cib.properties.options import CLUSTER
from pcsx.cib.validation.change_check import check_cib
from pcsx.cib.validation.unsupported_agents import is_sbd_device, limitation_of_resource
from pcsx.common.lean import dataclass
from pcsx.errors import Severity

KEPT: Final = "kept"
CHANGED: Final = "changed"
RENAMED: Final = "renamed"
IDLE: Final = "kept, no effect"
UNSUPPORTED: Final = "not supported"
FAULT: Final = "fault"

_STANDARDS: Final = frozenset(("ocf", "systemd", "lsb", "service", "stonith"))
_CLUSTER_OWNED_PROPERTIES: Final = {
    "cluster-infrastructure": "this cluster runs pcsx",
    "dc-version": "shown by pcsx --version",
    "cluster-name": "this cluster has its own name",
    "have-watchdog": (
        "pcsx feeds the watchdogs, through its SBD reader or as configured in pcsx.toml"
    ),
    "last-lrm-refresh": "only records the last cleanup, and is not needed",
}


@dataclass(frozen=True, slots=True)
class TakeoverRow:
    """A row of the import report: a part of the old cluster (*what*), its *verdict*, and why."""

    what: str
    verdict: str
    why: str = ""


def take_over(cib: Cib) -> tuple[Cib, list[TakeoverRow]]:
    """Return *cib* upgraded and without status, and the rows of the report."""
    current = upgraded(cib)
    imported = current.edited(_drop_status)
    rows = [
        *_kept_rows(imported),
        *_upgrade_rows(cib, current),
        *_ineffective_rows(imported),
        *_unsupported_rows(imported),
        *_error_rows(imported),
    ]

    if numbered := with_numbered_keys(imported.tree):
        why = (
            "uses key_value=hash, because keys derived from node IDs would differ from Pacemaker's"
        )
        rows += [
            TakeoverRow(f"{device.tag} {device.get('id')}", CHANGED, why) for device in numbered
        ]
        imported = imported.edited(use_names)

    # Its administrators expect a lost node to be powered off before anything starts elsewhere.
    is_from_pacemaker = property_of(imported, "cluster-uuid") is None
    if is_from_pacemaker and imported.tree.find(".//primitive[@class='stonith']") is not None:
        why = "set to false, so that every takeover still waits for a fence device"
        rows.append(TakeoverRow("property lease-fencing", CHANGED, why))
        imported = set_properties(imported, {"lease-fencing": "false"})

    if cib.tree.find("status/node_state") is not None:
        rows.append(TakeoverRow("status", CHANGED, "omitted; nodes are probed again"))

    return imported, rows


def _drop_status(tree: etree._Element) -> None:
    for status in tree.findall("status"):
        status[:] = []


def _kept_rows(cib: Cib) -> Iterator[TakeoverRow]:
    configuration = cib.tree.find("configuration")
    if configuration is None:
        return

    for section in configuration:
        counts = Counter(str(child.tag) for child in section)
        if not counts:
            continue
        listed = ", ".join(f"{count} {tag}" for tag, count in sorted(counts.items()))
        known = section.tag in SECTIONS
        yield TakeoverRow(
            str(section.tag), KEPT if known else IDLE, listed if known else "an unknown section"
        )


def _upgrade_rows(old: Cib, new: Cib) -> Iterator[TakeoverRow]:
    before = old.tree.get("validate-with", "none")
    after = new.tree.get("validate-with", "none")
    if before != after:
        yield TakeoverRow("schema", CHANGED, f"{before} upgraded to {after}")
    descriptions = {"+": "new, replaces an older element", "-": "removed or replaced"}
    for line in diff(old, new).summary():
        mark, _, place = line.partition(" ")
        if not place.startswith("/cib/@") and "/status" not in place:
            name, _, change = place.removeprefix("/cib/configuration/").partition("/@")
            if match := _LAST_PATH_STEP.search(name):
                name = f"{match[1]} {match[2]}"
            yield TakeoverRow(name, RENAMED, change or descriptions.get(mark, "moves"))


def _ineffective_rows(cib: Cib) -> Iterator[TakeoverRow]:
    for pair in cib.tree.iterfind("configuration/crm_config/cluster_property_set/nvpair"):
        name = pair.get("name", "")
        if name in _CLUSTER_OWNED_PROPERTIES:
            yield TakeoverRow(f"property {name}", IDLE, _CLUSTER_OWNED_PROPERTIES[name])
        elif name not in CLUSTER:
            yield TakeoverRow(f"property {name}", IDLE, "unknown option")
    for spec in cib.tree.iter("date_spec"):
        if spec.get("moon") is not None:
            yield TakeoverRow(
                f"rule condition {spec.get('id')}", IDLE, "moon phases are not supported"
            )


def _unsupported_rows(cib: Cib) -> Iterator[TakeoverRow]:
    for element in cib.tree.iter("primitive", "template"):
        standard = element.get("class")
        if standard is not None and standard not in _STANDARDS:
            yield TakeoverRow(
                f"{element.tag} {element.get('id')}",
                UNSUPPORTED,
                f"agents of class {standard} are not supported; the resource will remain stopped",
            )
        elif missing := limitation_of_resource(element):
            yield TakeoverRow(f"{element.tag} {element.get('id')}", UNSUPPORTED, missing)
        elif is_sbd_device(element):
            why = "each node must run pcsx's SBD reader instead of sbd"
            yield TakeoverRow(f"{element.tag} {element.get('id')}", CHANGED, why)

    for bundle in cib.tree.iter("bundle"):
        if bundle.find("rkt") is not None:
            yield TakeoverRow(
                f"bundle {bundle.get('id')}", UNSUPPORTED, "rkt is not supported; use podman"
            )

    for node in cib.tree.iterfind("configuration/nodes/node"):
        if node.get("type") == "ping":
            yield TakeoverRow(
                f"node {node.get('uname')}", UNSUPPORTED, "nodes of type ping do not run resources"
            )


def unsupported_resources(cib: Cib) -> set[str]:
    """Return the ids of the primitives whose class of agent pcsx cannot run."""
    classes = {element.get("id"): element.get("class") for element in cib.tree.iter("template")}
    return {
        element.get("id", "")
        for element in cib.tree.iter("primitive")
        if (element.get("class") or classes.get(element.get("template"))) not in _STANDARDS
    }


def _error_rows(cib: Cib) -> Iterator[TakeoverRow]:
    for finding in check_cib(cib):
        if finding.severity is Severity.ERROR:
            yield TakeoverRow(finding.subject, FAULT, finding.text)
        elif finding.code == "locks-need-fencing":
            yield TakeoverRow(
                f"primitive {finding.subject}",
                UNSUPPORTED,
                finding.text.removeprefix(f"{finding.subject}: "),
            )


def with_members(imported: Cib, present: Cib) -> tuple[Cib, list[TakeoverRow]]:
    """Return the *imported* CIB with the nodes and ids of *present*, and rows for other nodes.

    Members keep their attributes and utilization from *imported*.
    """
    members = {node.get("uname"): node for node in present.tree.iterfind(_NODES)}
    rows = [
        TakeoverRow(
            f"node {node.get('uname')}", UNSUPPORTED, "not a member of this cluster; omitted"
        )
        for node in imported.tree.iterfind(_NODES)
        if node.get("uname") not in members and node.get("type") in (None, "member")
    ]

    def change(tree: etree._Element) -> None:
        nodes = tree.find("configuration/nodes")
        assert nodes is not None
        known = {node.get("uname"): node for node in nodes}
        for name, node in known.items():
            if name not in members and node.get("type") in (None, "member"):
                nodes.remove(node)
        for name, member in members.items():
            if name in known:
                known[name].set("id", member.get("id", ""))
            else:
                nodes.append(deepcopy(member))

    return imported.edited(change), rows


_LAST_PATH_STEP: Final = re.compile(r"([\w-]+)\[@id='([^']+)'\]$")
"""The last element of a path, and its id."""

_NODES: Final = "configuration/nodes/node"
