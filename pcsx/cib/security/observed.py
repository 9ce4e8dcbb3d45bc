"""Mask possible secrets in the CIB for the account of the metrics exporter (the "observer")."""

from __future__ import annotations

from lxml import etree

from pcsx.cib.security.secrets import put_stars


def hide_parameters(root: etree._Element) -> None:
    """Mask all secrets and all agent parameters in place, since any parameter may be private."""
    for section in root.iterfind("configuration/*"):
        if section.tag != "nodes":
            for element in section.iterfind(".//instance_attributes/nvpair"):
                if not element.get("name", "").startswith("pcmk_"):
                    element.set("value", "********")
        for element in section.iter("recipient"):
            element.set("value", "********")
        put_stars(section)
    for section in root.iterfind("status/node_state/transient_attributes"):
        put_stars(section)
