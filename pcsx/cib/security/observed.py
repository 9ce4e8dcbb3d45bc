"""Mask possible secrets in the CIB for the account of the metrics exporter (the "observer")."""

from __future__ import annotations

from lxml import etree

from pcsx.cib.security.secrets import put_stars, withhold_secrets


def hide_parameters(root: etree._Element) -> None:
    """Mask all secrets, commands and agent parameters in place; any parameter may be private."""
    for section in root.iterfind("configuration/*"):
        if section.tag != "nodes":
            for element in section.iterfind(".//instance_attributes/nvpair"):
                if not element.get("name", "").startswith("pcmk_"):
                    element.set("value", "********")
        for element in section.iter("recipient"):
            element.set("value", "********")
        for engine in section.iter("docker", "podman", "rkt"):
            if engine.get("options"):
                engine.set("options", "********")
        withhold_secrets(section, (), may_read=lambda _: False)
    for section in root.iterfind("status/node_state/transient_attributes"):
        put_stars(section)
