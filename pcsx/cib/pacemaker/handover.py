"""Write the CIBs for a change of the cluster manager: Pacemaker's next one, and a predicted one."""

from collections.abc import Iterable, Mapping
from copy import deepcopy
from typing import Final, NamedTuple

from lxml import etree

from pcsx.cib.changes.running_state import CLUSTER_FACTS
from pcsx.cib.document import Cib
from pcsx.cib.nodes.members import members_of
from pcsx.cib.pacemaker.takeover import with_members
from pcsx.cib.properties.attributes import with_property

FACTS_OF_PCSX: Final = (CLUSTER_FACTS | {"cluster-uuid"}) - {"cluster-name"}
"""The properties that describe pcsx. Rules can refer to the cluster's name, so that is kept."""
_PROPERTIES: Final = "configuration/crm_config/cluster_property_set/nvpair"
_ONLINE: Final = {"in_ccm": "true", "crmd": "online", "join": "member", "expected": "member"}
_OFFLINE: Final = {"in_ccm": "false", "crmd": "offline", "join": "down", "expected": "down"}
_TRANSITION_KEY: Final = "1:1:7:00000000-0000-0000-0000-000000000000"
"""Action 1 of transition 1, which expected the resource to be stopped, as every probe does."""


class ProbeResult(NamedTuple):
    """The exit code *rc* of a probe of *resource*, whose parameters have this *digest*."""

    resource: str
    agent: tuple[str, str, str]
    rc: int
    digest: str


def for_pacemaker(current: Cib, stored: Cib, schema: str) -> Cib:
    """Return the configuration of *current* as Pacemaker's next CIB, in maintenance mode.

    *stored* is the CIB that Pacemaker last had. It provides the node ids and the version.
    """
    exported, _ = with_members(with_property(current, "maintenance-mode", "true"), stored)

    def change(root: etree._Element) -> None:
        root[:] = [deepcopy(element) for element in exported.tree.iterfind("configuration")]
        etree.SubElement(root, "status")
        for pair in root.findall(_PROPERTIES):
            if pair.get("name") in FACTS_OF_PCSX and (parent := pair.getparent()) is not None:
                parent.remove(pair)
        root.set("validate-with", schema)
        # The highest version wins when nodes join. The others still have the CIB from the day of
        # the takeover, with which Pacemaker would start deleted resources.
        root.set("admin_epoch", str(stored.version.admin_epoch + 1))

    return stored.edited(change)


def with_probes(cib: Cib, probes: Mapping[str, Iterable[ProbeResult]]) -> Cib:
    """Return *cib* with a status that has only *probes*, by node. Other nodes are offline."""
    members = members_of(cib)

    def change(root: etree._Element) -> None:
        etree.strip_elements(root, "status")
        status = etree.SubElement(root, "status")
        for id, name in members:
            flags = _ONLINE if name in probes else _OFFLINE
            state = etree.SubElement(status, "node_state", {"id": id, "uname": name, **flags})
            histories = etree.SubElement(etree.SubElement(state, "lrm", id=id), "lrm_resources")
            histories.extend(map(_history_element, probes.get(name, ())))
        online_count = sum(name in probes for _, name in members)
        root.set("have-quorum", "1" if 2 * online_count > len(members) else "0")
        root.attrib.pop("dc-uuid", "")

    return cib.edited(change)


def _history_element(probe: ProbeResult) -> etree._Element:
    id = probe.resource
    rc = probe.rc
    agent = zip(("class", "provider", "type"), probe.agent, strict=True)
    history = etree.Element("lrm_resource", {key: part for key, part in agent if part}, id=id)
    operation = {
        "id": f"{id}_last_0",
        "operation": "monitor",
        "operation_key": f"{id}_monitor_0",
        "interval": "0",
        "call-id": "1",
        "op-status": "0",
        "rc-code": str(rc),
        "transition-key": _TRANSITION_KEY,
        "transition-magic": f"0:{rc};{_TRANSITION_KEY}",
        "op-digest": probe.digest,
    }
    etree.SubElement(history, "lrm_rsc_op", operation)
    return history
