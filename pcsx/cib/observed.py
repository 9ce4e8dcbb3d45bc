"""The CIB as the account of the metrics sees it: whole, but without what could be a secret."""

from __future__ import annotations

from typing import Final

from lxml import etree

from pcsx.cib.document import Cib
from pcsx.cib.secrets import with_stars

_PARAMETERS: Final = etree.XPath(
    "configuration/*[not(self::nodes)]//instance_attributes/nvpair[@value]"
    " | configuration/alerts//recipient"
)


def observed(cib: Cib) -> Cib:
    """Return *cib* with stars for its secrets and for all that agents get: any may be private."""

    def change(root: etree._Element) -> None:
        found = _PARAMETERS(root)
        assert isinstance(found, list)
        for each in found:
            assert isinstance(each, etree._Element)
            if not each.get("name", "").startswith("pcmk_"):
                each.set("value", "********")

    return with_stars(cib).edited(change)
