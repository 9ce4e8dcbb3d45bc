"""The CIB as the account of the metrics sees it: whole, but without what could be a secret."""

from __future__ import annotations

from lxml import etree

from pcsx.cib.secrets import put_stars


def hide_parameters(root: etree._Element) -> None:
    """Put stars for all secrets, and for all that agents get: any parameter may be private."""
    for part in root.iterfind("configuration/*"):
        for each in () if part.tag == "nodes" else part.iterfind(".//instance_attributes/nvpair"):
            if not each.get("name", "").startswith("pcmk_"):
                each.set("value", "********")
        for each in part.iter("recipient"):
            each.set("value", "********")
        put_stars(part)
    for part in root.iterfind("status/node_state/transient_attributes"):
        put_stars(part)
