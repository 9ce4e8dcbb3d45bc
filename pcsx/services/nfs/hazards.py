"""Warn of an export that starts after its virtual IP."""

from collections.abc import Iterator

from pcsx.catalog.tables import ADDRESS_AGENTS
from pcsx.cib.document import Cib


def find_hazards(cib: Cib) -> Iterator[tuple[str, str]]:
    """A client that reaches an NFS server without its export is told that its files are gone."""
    is_virtual_ip = " or ".join(f"@type='{agent}'" for agent in ADDRESS_AGENTS)
    ip = f"primitive[{is_virtual_ip}]"
    is_late = f"preceding-sibling::{ip} and not(following-sibling::{ip})"
    for export in cib.tree.iterfind("configuration/resources//group/primitive[@type='exportfs']"):
        if export.xpath(is_late):
            id = export.get("id", "")
            result = "clients will get stale file handles in a failover"
            yield id, f"{id} starts after the virtual IP, so {result}. Put it before that address"
