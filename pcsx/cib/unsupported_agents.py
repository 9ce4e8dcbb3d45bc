"""Agents that do not work on this cluster, with the reason."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from lxml import etree

from pcsx.cib.document import Cib
from pcsx.errors import Finding
from pcsx.lean import dataclass

_CLVMD: Final = "it cannot run: LVM no longer has clvmd; use lvmlockd and LVM-activate instead"
_O2CB: Final = "it cannot run: OCFS2 no longer has ocfs2_controld; use only ocf:pacemaker:controld"
_STORAGE: Final = (
    "it can only fence lost nodes: a node that still answers, as after a failed stop, needs a "
    "device that controls its power"
)
_AGENTS: Final = {
    ("ocf", "clvm"): _CLVMD,
    ("ocf", "clvmd"): _CLVMD,
    ("ocf", "cmirrord"): _CLVMD,
    ("ocf", "o2cb"): _O2CB,
    ("stonith", "fence_scsi"): _STORAGE,
    ("stonith", "fence_mpath"): _STORAGE,
}
"""The missing component for each agent, by class and type."""


@dataclass(frozen=True, slots=True)
class UnusableDevice:
    """The reason why a fence device can fence no node here, and a sentence with the remedy."""

    why: str
    advice: str


SBD: Final = UnusableDevice(
    "it only writes a message that sbd reads on the target, and sbd does not run without Corosync",
    "Replace it by a device that cuts power, or by fence_scsi; or fence by watchdogs, with three "
    "nodes or a witness: pcsx stonith sbd enable tells how.",
)
_PLUGINS: Final = {
    "apcmaster": "fence_apc", "apcmastersnmp": "fence_apc_snmp", "apcsmart": "", "baytech": "",
    "bladehpi": "fence_bladecenter", "cyclades": "", "drac3": "fence_drac", "ibmhmc": "fence_lpar",
    "ipmilan": "fence_ipmilan", "meatware": "", "null": "", "nw_rpc100s": "",
    "rcd_serial": "fence_rcd_serial", "rps10": "", "ssh": "", "suicide": "", "wti_mpc": "fence_wti",
    "wti_nps": "fence_wti", "external/drac5": "fence_drac5", "external/ec2": "fence_aws",
    "external/ipmi": "fence_ipmilan", "external/libvirt": "fence_virsh",
    "external/rackpdu": "fence_apc_snmp", "external/riloe": "fence_ilo",
    "external/vcenter": "fence_vmware_rest", "external/vmware": "fence_vmware_rest",
}  # fmt: skip
"""Plugins of cluster-glue, each with the fence agent for the same device, if there is one.

All other types with a slash are plugins too.
"""


def cannot_fence(type_: str, params: Mapping[str, str]) -> UnusableDevice | None:
    """Return why a fence device of *type_* with *params* can fence no node; None if it can."""
    if type_ == "fence_sbd" or "external/sbd" in (type_, params.get("plugin")):
        return SBD
    if "/" not in type_ and type_ not in _PLUGINS:
        return None
    agent = _PLUGINS.get(type_) or "one of the agents that pcsx stonith list shows"
    return UnusableDevice(
        f"{type_} is a plugin of cluster-glue, which pcsx does not run",
        f"Replace it by a device with {agent}.",
    )


def unusable_devices(cib: Cib) -> dict[str, UnusableDevice]:
    """Return the fence devices and their templates that can fence no node, by id."""
    return {
        element.get("id", ""): unusable
        for element in cib.tree.iter("primitive", "template")
        if element.get("class") == "stonith"
        and (unusable := cannot_fence(element.get("type", ""), _params_of(element)))
    }


def unusable_findings(cib: Cib) -> list[Finding]:
    """Return an error for each fence device that can fence no node."""
    code = "fence-device-unusable"
    return [
        Finding.error(code, id, f"{id} can fence no node: {each.why}", hint=each.advice)
        for id, each in unusable_devices(cib).items()
    ]


def limit_of(standard: str, type_: str, params: Mapping[str, str]) -> str:
    """Return what does not work with this agent and these parameters, or ""."""
    if (standard, type_, params.get("vg_access_mode")) == ("ocf", "LVM-activate", "clvmd"):
        return _CLVMD
    if standard == "stonith" and (unusable := cannot_fence(type_, params)):
        return f"it can fence no node: {unusable.why}"
    return _AGENTS.get((standard, type_), "")


def missing_for(resource: etree._Element) -> str:
    """Return what does not work with the agent of a primitive or template, or ""."""
    return limit_of(resource.get("class", ""), resource.get("type", ""), _params_of(resource))


def _params_of(resource: etree._Element) -> dict[str, str]:
    pairs = resource.iterfind("instance_attributes/nvpair")
    return {pair.get("name", ""): pair.get("value", "") for pair in pairs}
