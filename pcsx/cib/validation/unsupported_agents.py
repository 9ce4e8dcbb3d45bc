"""Resource and fence agents that do not work, or work only partly, with pcsx, and why."""

import re
from collections.abc import Mapping
from dataclasses import replace
from typing import Final

from lxml import etree

from pcsx.cib.document import Cib
from pcsx.cib.properties.attributes import transient_attributes
from pcsx.cib.state.sbd_report import ReaderReport, report_in
from pcsx.common.fence_kinds import is_plugin, is_sbd
from pcsx.common.lean import dataclass
from pcsx.errors import Finding

_CLVMD: Final = (
    "it cannot run, because LVM no longer includes clvmd; use lvmlockd and LVM-activate instead"
)
_O2CB: Final = (
    "it cannot run, because OCFS2 no longer includes ocfs2_controld; use only "
    "ocf:pacemaker:controld"
)
_STORAGE: Final = (
    "it can fence only nodes that are lost. To fence a node that is still responding, for example "
    "after a failed stop, you need a power fence device"
)
_AGENTS: Final = {
    ("ocf", "clvm"): _CLVMD,
    ("ocf", "clvmd"): _CLVMD,
    ("ocf", "cmirrord"): _CLVMD,
    ("ocf", "o2cb"): _O2CB,
    ("stonith", "fence_scsi"): _STORAGE,
    ("stonith", "fence_mpath"): _STORAGE,
}
"""The limitation of each agent, by class and type."""


@dataclass(frozen=True, slots=True)
class UnusableDevice:
    """Why a fence device cannot fence, and how to fix it."""

    why: str
    advice: str
    nodes: tuple[str, ...] = ()
    """The nodes that it cannot fence; empty: all."""

    def sentence(self, id: str) -> str:
        """Return what is wrong with the device *id*."""
        what = f"cannot fence {', '.join(self.nodes)}" if self.nodes else "cannot fence any node"
        return f"{id} {what}: {self.why}"


NO_READER: Final = UnusableDevice(
    "it only writes a message for the target's SBD daemon, and pcsx's SBD reader is not running "
    "on the target",
    "To start the SBD readers, run: pcsx stonith sbd enable device=DISK",
)
_PLUGINS: Final = {
    "apcmaster": "fence_apc", "apcmastersnmp": "fence_apc_snmp", "apcsmart": "", "baytech": "",
    "bladehpi": "fence_bladecenter", "cyclades": "", "drac3": "fence_drac", "ibmhmc": "fence_lpar",
    "ipmilan": "fence_ipmilan", "meatware": "", "null": "", "nw_rpc100s": "",
    "rcd_serial": "fence_rcd_serial", "rps10": "", "ssh": "", "suicide": "", "wti_mpc": "fence_wti",
    "wti_nps": "fence_wti",
}  # fmt: skip
"""Compiled plugins of cluster-glue, each with the fence agent for the same device, if there is one.

Types with a slash are plugins too. Of all plugins, pcsx runs `external/*`.
"""


def cannot_fence(type_: str) -> UnusableDevice | None:
    """Return why no fence device of *type_* can fence a node; None if one can."""
    if is_plugin(type_) or ("/" not in type_ and type_ not in _PLUGINS):
        return None
    agent = _PLUGINS.get(type_) or "one of the agents listed by pcsx stonith list"
    return UnusableDevice(
        f"{type_} is a cluster-glue plugin, and pcsx supports only the external/* plugins",
        f"Replace it with a device that uses {agent}.",
    )


def is_sbd_device(resource: etree._Element) -> bool:
    """Return whether a primitive or template fences through SBD disks."""
    type_ = resource.get("type", "")
    return resource.get("class") == "stonith" and is_sbd(type_, _params_of(resource))


def sbd_devices(cib: Cib) -> list[str]:
    """Return the ids of the fence devices and templates that fence through SBD disks."""
    elements = cib.tree.iter("primitive", "template")
    return [element.get("id", "") for element in elements if is_sbd_device(element)]


def reader_reports(cib: Cib) -> dict[str, ReaderReport | None]:
    """Return the report of each online member's SBD reader, or None if it has no reader.

    The reader is pcsx's replacement for the sbd daemon: it watches the disks for a fencing message.
    """
    states = cib.tree.iterfind("status/node_state[@crmd='online']")
    names = (state.get("uname", "") for state in states if state.get("remote_node") != "true")
    return {name: report_in(transient_attributes(cib, name)) for name in names}


def unusable_devices(cib: Cib) -> dict[str, UnusableDevice]:
    """Return the fence devices and their templates that cannot fence all their nodes, by id."""
    devices = {}
    for element in cib.tree.iter("primitive", "template"):
        if element.get("class") == "stonith":
            unusable = cannot_fence(element.get("type", ""))
            if is_sbd_device(element):
                unusable = _without_readers(element, reader_reports(cib))
            if unusable is not None:
                devices[element.get("id", "")] = unusable
    return devices


def _without_readers(
    device: etree._Element, reports: Mapping[str, ReaderReport | None]
) -> UnusableDevice | None:
    listed = re.findall(r"[^\s,;]+", _params_of(device).get("pcmk_host_list", ""))
    nodes = [name for name in sorted(reports) if not listed or name in listed]
    missing = tuple(name for name in nodes if reports[name] is None)
    if not missing:
        return None
    return NO_READER if len(missing) == len(reports) else replace(NO_READER, nodes=missing)


def unusable_findings(cib: Cib) -> list[Finding]:
    """Return an error for each fence device that cannot fence all its nodes."""
    code = "fence-device-unusable"
    return [
        Finding.error(code, id, device.sentence(id), hint=device.advice)
        for id, device in unusable_devices(cib).items()
    ]


def limitation_of_agent(standard: str, type_: str, params: Mapping[str, str]) -> str:
    """Return what does not work with this agent and these parameters, or ""."""
    if (standard, type_, params.get("vg_access_mode")) == ("ocf", "LVM-activate", "clvmd"):
        return _CLVMD
    if standard == "stonith" and (unusable := cannot_fence(type_)):
        return f"it cannot fence any node: {unusable.why}"
    return _AGENTS.get((standard, type_), "")


def limitation_of_resource(resource: etree._Element) -> str:
    """Return what does not work with the agent of a primitive or template, or ""."""
    return limitation_of_agent(
        resource.get("class", ""), resource.get("type", ""), _params_of(resource)
    )


def _params_of(resource: etree._Element) -> dict[str, str]:
    pairs = resource.iterfind("instance_attributes/nvpair")
    return {pair.get("name", ""): pair.get("value", "") for pair in pairs}
