"""The settings of a database whose replicas serve reads, and the node attribute that says which."""

from typing import Final, NamedTuple

from lxml import etree

from pcsx.values import parse_duration_ms

NAME: Final = "pcsx-reads"
"""The meta attribute that turns this on. Its value names the node attribute, even after a rename.
"""
MAX_LAG: Final = "pcsx-max-lag"
LAG_DEFAULT: Final = "10s"
LAG_MIN_MS: Final = 5000
"""A replica reports its offset every 3 s, so it would miss a much lower limit all the time."""

ATTRIBUTE_PREFIX: Final = "pcsx-reads-"
REPLICA: Final = "replica"
PRIMARY: Final = "primary"
"""The values of the node attribute. A node that must not serve reads has none."""


class ReaderSettings(NamedTuple):
    name: str
    max_lag: str

    @property
    def max_lag_ms(self) -> int:
        """The limit, or the default in place of an invalid one."""
        limit_ms = parse_duration_ms(self.max_lag) or parse_duration_ms(LAG_DEFAULT)
        return max(limit_ms or 0, LAG_MIN_MS)


def attribute_of(name: str) -> str:
    return ATTRIBUTE_PREFIX + name


def read_settings(primitive: etree._Element) -> ReaderSettings | None:
    """Return the settings of a database's *primitive*, or None if its replicas serve no reads."""
    pairs = reversed(primitive.findall("meta_attributes/nvpair"))
    meta = {pair.get("name"): pair.get("value", "") for pair in pairs}
    if not meta.get(NAME):
        return None
    return ReaderSettings(meta[NAME], meta.get(MAX_LAG) or LAG_DEFAULT)
