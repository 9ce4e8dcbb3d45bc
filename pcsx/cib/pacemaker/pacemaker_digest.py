"""Digests of XML as `cibadmin --md5-sum` prints them, for scripts that compare configurations."""

from typing import Final

from lxml import etree

from pcsx.common.checksums import md5_of
from pcsx.errors import Finding, Refused
from pcsx.values import count_of

_ORIGIN: Final = frozenset(
    ("cib-last-written", "crm-debug-origin", "update-client", "update-origin", "update-user")
)
"""Attributes that say who changed a CIB and when. The versioned digest omits them."""
_FIRST_VERSIONED: Final = (3, 0, 5)
"""The first feature set that uses the versioned digest."""
_ESCAPED: Final = str.maketrans(
    {
        "&": "&amp;",
        "<": "&lt;",
        ">": "&gt;",
        '"': "&quot;",
        "'": "&apos;",
        "\n": "\\n",
        "\r": "\\r",
        "\t": "    ",
    }
)


def digest_of(text: str, *, versioned: bool) -> str:
    """Return the MD5 digest of the XML *text*. With *versioned*, as its feature set does."""
    parser = etree.XMLParser(encoding="utf-8", resolve_entities=False, no_network=True)
    try:
        root = etree.fromstring(text.strip().encode(), parser)
    except etree.XMLSyntaxError as error:
        raise Refused([Finding.error("cib-not-xml", "", f"invalid XML: {error}")]) from None
    is_newer = versioned and _version(str(root.get("crm_feature_set") or "")) >= _FIRST_VERSIONED
    written = _serialize(root, _ORIGIN) if is_newer else f" {_serialize(root, frozenset())}\n"
    return md5_of(written.encode())


def _version(text: str) -> tuple[int, ...]:
    return tuple(count_of(part) for part in text.split(".") if part.isdecimal())


def _serialize(element: etree._Element, without: frozenset[str]) -> str:
    """Return *element* as XML without blanks and text between its elements."""
    if not isinstance(element.tag, str):
        return str(etree.tostring(element, encoding="unicode", with_tail=False))
    pairs = "".join(
        f' {name!s}="{str(value).translate(_ESCAPED)}"'
        for name, value in element.attrib.items()
        if name not in without
    )
    inner = "".join(_serialize(child, without) for child in element)
    return f"<{element.tag}{pairs}>{inner}</{element.tag}>" if inner else f"<{element.tag}{pairs}/>"
