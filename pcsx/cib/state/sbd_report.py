"""The node attribute with which the SBD disk reader (`pcsx-sbd.service`) reports its state."""

from collections.abc import Mapping
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.values import parse_count

ATTRIBUTE: Final = "#sbd"


@dataclass(frozen=True, slots=True)
class ReaderReport:
    """The node resets within *wait_s* of a poison pill. *disks* are the watched disks' ids."""

    wait_s: int
    disks: tuple[str, ...]
    fault: str = ""
    """Why some disks cannot be read, or empty if all can."""

    def __str__(self) -> str:
        return f"{self.wait_s} {','.join(self.disks)} {self.fault}".strip()


def report_in(attributes: Mapping[str, str]) -> ReaderReport | None:
    """Return the report in a node's *attributes*, or None if no reader is running there."""
    wait, _, rest = attributes.get(ATTRIBUTE, "").partition(" ")
    disks, _, fault = rest.partition(" ")
    wait_s = parse_count(wait)
    return ReaderReport(wait_s, tuple(disks.split(",")), fault) if wait_s and disks else None
