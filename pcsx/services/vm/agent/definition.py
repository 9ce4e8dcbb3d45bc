"""What the agent reads in a guest's domain XML."""

import re
from typing import Final
from xml.etree import ElementTree

from pcsx.services.ocf.call import NOT_CONFIGURED, ActionFailed

_PREFIXES: Final = "kmgtpe"


def _parse(xml: str) -> ElementTree.Element:
    try:
        domain = ElementTree.fromstring(xml)
    except ElementTree.ParseError as error:
        raise ActionFailed(f"the definition is not valid XML ({error})", NOT_CONFIGURED) from None
    if domain.tag != "domain" or not domain.findtext("name"):
        raise ActionFailed("the definition is not a libvirt domain with a name", NOT_CONFIGURED)
    return domain


def with_uuid(xml: str, uuid: str) -> str:
    """Return the domain *xml* with *uuid*. Raise `ActionFailed` if it is invalid or has another."""
    own = _parse(xml).findtext("uuid")
    if own is None:
        head, end, tail = xml.rpartition("</domain")
        return f"{head}<uuid>{uuid}</uuid>{end}{tail}"
    # The agent would not recognise the guest that it has started, and the cluster would start more.
    if re.sub(r"[\s-]", "", own.lower()) != uuid.replace("-", ""):
        raise ActionFailed(f"the definition has the UUID {own.strip()}, not {uuid}", NOT_CONFIGURED)
    return xml


def domain_name(xml: str) -> str:
    """Return the name of the guest. Raise `ActionFailed` if *xml* is invalid."""
    return _parse(xml).findtext("name", "")


def memory_mib(xml: str) -> int:
    """Return the most memory that the guest can use without hotplug; 0 if *xml* does not say."""
    domain = _parse(xml)
    cells = sum(
        _bytes(cell.get("memory", ""), cell.get("unit", ""))
        for cell in domain.iterfind("cpu/numa/cell")
    )
    sizes = (_bytes(size.text or "", size.get("unit", "")) for size in domain.iterfind("memory"))
    return -(-max((cells, *sizes)) // (1 << 20))


def _bytes(number: str, unit: str) -> int:
    """Return a size of libvirt, where `KB` is 1000 bytes, and `K` and `KiB` are 1024."""
    unit = unit.lower() or "kib"
    base = 1000 if unit[1:] == "b" else 1024
    factor: int = base ** (_PREFIXES.find(unit[0]) + 1)
    return int(number) * factor if number.strip().isdecimal() else 0
