"""Update the failover forecast incrementally, reusing the results for unchanged services.

Services that no constraint connects affect each other only through load balancing, which chooses
among equally good nodes. So each set of connected services can be simulated alone, as long as its
recovery does not depend on that choice. Otherwise, the whole forecast is recomputed.

Each connected set has one checksum of its configuration and operation history. The rest of the CIB,
such as nodes, options and fence devices, is the *context*. While that is unchanged, only the sets
whose checksum has changed are simulated, on a CIB from which the others are removed.
"""

from collections.abc import Mapping
from copy import deepcopy
from datetime import datetime
from typing import Final, NamedTuple

from lxml import etree

from pcsx.cib.document import Cib
from pcsx.common.checksums import checksum_of
from pcsx.common.readiness_model import LossForecast
from pcsx.pe.incremental.components import ResourcePartition
from pcsx.readiness.competition import has_competing_services
from pcsx.readiness.forecast import DOWN_MAX, IDLE_MAX, Placement, Unfit, forecast, takeover_groups

_NEEDS_FULL_FORECAST: Final = etree.XPath(
    "boolean(configuration//*[self::date_expression or self::bundle or self::template or self::tag"
    " or self::resource_set or @id-ref or @rsc-pattern or @type='remote']"
    " | configuration/resources//nvpair[@name='remote-node' or @name='container'"
    " or @name='provides'] | configuration//utilization/nvpair[@name='guest-memory']"
    " | status/node_state/transient_attributes//nvpair[@name='pcsx-memory'])"
)
"""Matches features that make a result depend on the time, or on resources without a constraint."""
_CONTAINER_TAGS: Final = frozenset(
    (
        "cib",
        "configuration",
        "resources",
        "constraints",
        "status",
        "node_state",
        "lrm",
        "lrm_resources",
    )
)
_RESOURCE_REFERENCES: Final = ("rsc", "with-rsc", "first", "then")


class ForecastResult(NamedTuple):
    """A *forecast*, and the checksums of its `_Inputs` if parts of it can be reused."""

    forecast: LossForecast
    context: str = ""
    checksums: Mapping[str, str] = {}


def update_forecast(
    cib: Cib, wall: datetime, unfit: Unfit, previous: ForecastResult | None
) -> ForecastResult:
    """Return the `forecast` of *cib*, reusing the unchanged parts of the *previous* one."""
    # *unfit* lists the starts that would fail. With any, the choice of a node matters.
    if unfit or _NEEDS_FULL_FORECAST(cib.tree) or has_competing_services(cib):
        return ForecastResult(forecast(cib, wall, unfit))
    inputs = _Inputs(cib)
    if previous is None or previous.context != inputs.context or _is_truncated(previous.forecast):
        result = forecast(cib, wall)
    else:
        unchanged = {id for id, _ in inputs.checksums.items() & previous.checksums.items()}
        updated = forecast(inputs.without(unchanged), wall)
        result = _merge(updated, previous.forecast, unchanged, inputs.owners)
    return ForecastResult(result, inputs.context, inputs.checksums)


def _is_truncated(result: LossForecast) -> bool:
    is_long = any(len(entries) >= DOWN_MAX for entries in result["down"].values())
    return is_long or len(result["idle"]) >= IDLE_MAX or len(result["stopped"]) >= DOWN_MAX


class _Inputs:
    """The elements of a CIB, split into those of each service and the context shared by all."""

    def __init__(self, cib: Cib) -> None:
        self._tree = tree = cib.tree
        self.owners: dict[str, str] = {}
        """The id of each resource's top-level resource. Fence devices belong to the context."""
        self._owner_of: dict[etree._Element, str] = {}
        for top in tree.iterfind("configuration/resources/*"):
            inner = [*top.iter("primitive", "group", "clone", "master")]
            if all(resource.get("class") != "stonith" for resource in inner):
                self._owner_of[top] = id = top.get("id", "")
                self.owners |= {resource.get("id", ""): id for resource in inner}

        # Join the services that constraints connect, then checksum the elements of each set.
        partition = ResourcePartition()
        has_shared_constraint = False
        for constraint in tree.iterfind("configuration/constraints/*"):
            referenced = [
                self.owners.get(name)
                for name in filter(None, map(constraint.get, _RESOURCE_REFERENCES))
            ]
            if referenced and (first := referenced[0]) and all(referenced):
                self._owner_of[constraint] = first
                for other in filter(None, referenced):
                    partition.join(first, other)
            else:
                # A constraint between a service and a fence device ties that to the context.
                has_shared_constraint |= any(referenced)

        serialized: dict[str, list[bytes]] = {}
        for element, owner in self._owner_of.items():
            serialized.setdefault(partition.root(owner), []).append(etree.tostring(element))
        for state in tree.iterfind("status/node_state"):
            node = state.get("id", "").encode()
            for history in state.iterfind("lrm/lrm_resources/*"):
                if owner := self.owners.get(history.get("id", "").partition(":")[0], ""):
                    self._owner_of[history] = owner
                    serialized[partition.root(owner)] += (node, etree.tostring(history))

        checksum_by_root = {root: checksum_of(parts) for root, parts in serialized.items()}
        # Without checksums, no service counts as unchanged.
        tops = set() if has_shared_constraint else {*self.owners.values()}
        self.checksums = {top: checksum_by_root[partition.root(top)] for top in tops}

        context = self._copy_without({*self.owners.values()})
        for name in [name for name in context.attrib if name not in ("have-quorum", "dc-uuid")]:
            del context.attrib[name]  # Ignore the version numbers and the time of the last change.
        self.context = checksum_of([etree.tostring(context)])

    def without(self, services: set[str]) -> Cib:
        """Return the CIB without the top-level resources *services*."""
        return Cib(self._copy_without(services))

    def _copy_without(self, services: set[str]) -> etree._Element:
        def copy(element: etree._Element) -> etree._Element:
            if element.tag not in _CONTAINER_TAGS:
                return deepcopy(element)
            container = etree.Element(
                element.tag, {str(name): str(value) for name, value in element.items()}
            )
            container.extend(
                copy(child) for child in element if self._owner_of.get(child) not in services
            )
            return container

        return copy(self._tree)


def _merge(
    updated: LossForecast, previous: LossForecast, unchanged: set[str], owners: Mapping[str, str]
) -> LossForecast:
    """Return *updated*, plus the entries of *previous* for the *unchanged* services."""
    services: dict[Placement, list[str]] = {}
    for result in (previous, updated):
        for group in result["takeovers"]:
            if ids := [id for id in group["services"] if result is updated or id in unchanged]:
                services.setdefault((tuple(group["on"]), tuple(group["standbys"])), []).extend(ids)

    idle = {
        id: why
        for id, why in previous["idle"].items()
        if owners.get(id.partition(":")[0]) in unchanged
    }
    idle = dict([*idle.items(), *updated["idle"].items()][:IDLE_MAX])
    details = previous["idle_details"] | updated["idle_details"]

    down = {
        node: [entry for entry in previous["down"].get(node, ()) if entry["service"] in unchanged]
        + entries
        for node, entries in updated["down"].items()
    }

    dead_links = [link for link in previous["dead_links"] if link.service in unchanged]
    successors = {id: nodes for id, nodes in previous["successors"].items() if id in unchanged}
    members = {id: ids for id, ids in previous["members"].items() if id in unchanged}
    stopped = {id: kind for id, kind in previous["stopped"].items() if id in unchanged}
    return {
        **updated,
        "stopped": dict([*stopped.items(), *updated["stopped"].items()][:DOWN_MAX]),
        "barred": [bar for bar in previous["barred"] if bar.service in unchanged]
        + updated["barred"],
        "retried": [bar for bar in previous["retried"] if bar.service in unchanged]
        + updated["retried"],
        "down": {node: entries[:DOWN_MAX] for node, entries in down.items()},
        "takeovers": takeover_groups(services),
        "dead_links": dead_links + updated["dead_links"],
        "idle": idle,
        "idle_details": {id: details[id] for id in idle},
        "successors": successors | updated["successors"],
        "members": members | updated["members"],
    }
