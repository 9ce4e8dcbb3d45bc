"""Warn of a file system on a directory that the node cannot do without."""

from collections.abc import Iterator
from typing import Final

from pcsx.cib.document import Cib

_SYSTEM_DIRECTORIES: Final = ("", "/boot", "/etc", "/run", "/usr", "/var", "/var/lib")


def find_hazards(cib: Cib) -> Iterator[tuple[str, str]]:
    """Yield the id of each such resource, and the warning."""
    for mount in cib.tree.iterfind("configuration/resources//primitive[@type='Filesystem']"):
        for pair in mount.iterfind("instance_attributes/nvpair[@name='directory'][@value]"):
            id = mount.get("id", "")
            directory = pair.get("value", "")
            if directory and directory.rstrip("/") in _SYSTEM_DIRECTORIES:
                result = f"stopping {id} will cause the node to be fenced"
                yield id, f"{directory} is a system directory, so {result}"
