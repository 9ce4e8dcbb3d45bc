"""Render the state as `ha_cluster_*` metrics, the names that ha_cluster_exporter uses.

Dashboards that were built for Pacemaker clusters then work unchanged. *value* is the JSON status.
"""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import datetime
from typing import Final

from pcsx.cib.document import Cib
from pcsx.cib.editable import Element, unseal
from pcsx.common.status_model import Status, StatusNode, StatusPrimitive, StatusResource
from pcsx.pe.model import WorkingSet
from pcsx.pe.read.failures import fail_count
from pcsx.replies import LinkStats
from pcsx.shell.monitor.metrics import Sample, family
from pcsx.values import is_secret

_PACEMAKER: Final = "ha_cluster_pacemaker_"
_COROSYNC: Final = "ha_cluster_corosync_"
_NODE_STATUS: Final = ("online", "standby", "maintenance", "pending", "unclean", "dc")
_ROLES: Final = {"Promoted": "master", "Unpromoted": "slave"}
"""Dashboards use the old names for the roles of promotable clones."""
SILENT_MS: Final = 3000
"""A link counts as down after receiving nothing for this long."""
_CTIME_FORMAT: Final = "%a %b %d %H:%M:%S %Y"


def ha_cluster_metrics(
    value: Status,
    work: WorkingSet,
    cib: Cib,
    links: Sequence[LinkStats] = (),
    expected_votes: int = 0,
) -> str:
    """Return the metrics of the state *value*, read from *work* and *cib*, and of the *links*."""
    votes = {
        "expected_votes": expected_votes,
        "highest_expected": expected_votes,
        "total_votes": value["cluster"].get("votes", 0),
        "quorum": value["cluster"].get("needed_votes", 0),
    }
    return "".join(f"{line}\n" for line in _lines(value, work, cib, links, votes))


def _lines(
    value: Status,
    work: WorkingSet,
    cib: Cib,
    links: Sequence[LinkStats],
    votes: Mapping[str, int],
) -> Iterator[str]:
    yield from family(
        f"{_PACEMAKER}nodes",
        "The status of each node.",
        (
            ({"node": node["name"], "status": status, "type": _type(node)}, 1)
            for node in value["nodes"]
            for status in _NODE_STATUS
            if node[status]
        ),
    )
    yield from family(
        f"{_PACEMAKER}resources", "The status of each resource on each node.", _resources(value)
    )

    fencing = value["cluster"]["fencing"]["required"]
    yield from family(
        f"{_PACEMAKER}stonith_enabled", "Whether fencing is enabled.", [({}, fencing)]
    )

    configuration = unseal(cib)
    yield from family(
        f"{_PACEMAKER}location_constraints",
        "The score of each location constraint.",
        _locations(configuration),
    )

    counts, thresholds = _failures(work)
    yield from family(
        f"{_PACEMAKER}fail_count", "The fail count of each resource on each node.", counts
    )
    yield from family(
        f"{_PACEMAKER}migration_threshold",
        "The migration threshold of each resource.",
        thresholds,
    )

    yield from family(
        f"{_PACEMAKER}node_attributes",
        "The attributes of each node.",
        (
            ({"node": node.name, "name": name, "value": text}, 1)
            for node in work.nodes
            for name, text in sorted(node.attrs.items())
            if not (name.startswith("#") or is_secret(name))
        ),
    )
    if changed_s := _parse_timestamp(cib.tree.get("cib-last-written", "")):
        yield from family(
            f"{_PACEMAKER}config_last_change",
            "When the configuration last changed.",
            [({}, changed_s)],
        )

    yield from family(
        f"{_COROSYNC}quorate",
        "Whether this partition has quorum.",
        [({}, value["cluster"]["quorate"])],
    )
    yield from family(
        f"{_COROSYNC}quorum_votes",
        "The number of expected votes, votes in this partition, and votes needed for quorum.",
        (({"type": name}, count) for name, count in votes.items() if count),
    )

    errors = sum(not link["reaches"] or _is_silent(link) for link in links)
    yield from family(
        f"{_COROSYNC}ring_errors",
        "The number of links to other nodes that are down.",
        [({}, errors)],
    )


def _is_silent(link: LinkStats) -> bool:
    """Return whether nothing was received over *link* for several heartbeats."""
    silent_ms = link["silent_ms"]
    return silent_ms is None or silent_ms > SILENT_MS


def _type(node: StatusNode) -> str:
    return "member" if node["type"] == "member" else "remote"


def _resources(value: Status) -> Iterator[Sample]:
    """Yield each resource once for each node and status."""
    seen = set()
    for resource, group, clone in _flatten(value["resources"]):
        statuses = [word for word in ("active", "blocked", "failed") if resource[word]]
        if resource["orphan"]:
            statuses.append("orphaned")
        role = _ROLES.get(resource["role"], resource["role"].lower())

        for node in resource["nodes"] or [""]:
            for status in statuses or [""]:
                labels = {
                    "agent": resource["agent"],
                    "clone": clone,
                    "group": group,
                    "managed": str(resource["managed"]).lower(),
                    "node": node,
                    "resource": resource["name"],
                    "role": role,
                    "status": status,
                }
                if (key := tuple(labels.values())) not in seen:
                    seen.add(key)
                    yield labels, 1


def _flatten(
    resources: Sequence[StatusResource], group: str = "", clone: str = ""
) -> Iterator[tuple[StatusPrimitive, str, str]]:
    """Yield each primitive and instance, with its group and its clone."""
    for resource in resources:
        if "children" not in resource:
            yield resource, group, clone
        elif resource["kind"] == "group":
            yield from _flatten(resource["children"], resource["id"].partition(":")[0], clone)
        else:
            yield from _flatten(resource["children"], group, resource["id"])


def _locations(configuration: Element) -> Iterator[Sample]:
    section = configuration.find("constraints")
    if section is None:
        return

    for location in section.all("rsc_location"):
        if not location.get("node"):
            continue
        score = location.get("score", "0").replace("INFINITY", "Inf")
        labels = {
            "constraint": location.id,
            "node": location.get("node"),
            "resource": location.get("rsc"),
            "role": location.get("role").lower(),
        }
        try:
            yield labels, float(score)
        except ValueError:  # a score may name an attribute
            continue


def _failures(work: WorkingSet) -> tuple[list[Sample], list[Sample]]:
    """Return the fail counts and migration thresholds of the resources that each node has run."""
    counts: dict[tuple[str, str], int] = {}
    thresholds: dict[tuple[str, str], int] = {}
    for resource in work.resources:
        for primitive in resource.primitives():
            name = primitive.id.partition(":")[0]
            for node in work.nodes:
                count = fail_count(work, primitive, node, effective=False)
                if count or primitive in node.running:
                    counts[node.name, name] = max(count, counts.get((node.name, name), 0))
                    thresholds[node.name, name] = primitive.migration_threshold
    return _samples_by_node(counts), _samples_by_node(thresholds)


def _samples_by_node(counts: Mapping[tuple[str, str], int]) -> list[Sample]:
    return [({"node": node, "resource": name}, count) for (node, name), count in counts.items()]


def _parse_timestamp(text: str) -> int:
    """Return the time *text* from a CIB, in either of its two formats, or 0 if it is invalid."""
    with suppress(ValueError):
        return int(datetime.fromisoformat(text).timestamp())
    with suppress(ValueError):
        return int(datetime.strptime(text, _CTIME_FORMAT).astimezone().timestamp())
    return 0
