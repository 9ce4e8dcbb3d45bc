"""What the scheduler is told about each copy of a duplicable resource that runs more than once."""

import re
from typing import Final, NamedTuple

COPY: Final = "#copy:"
"""Prefix of the transient attribute that describes a node's copy. The resource's id follows."""

_VALUE: Final = re.compile(r"([01]) ([0-9]{1,9}) ([0-9]{1,11})")


class ServiceCopy(NamedTuple):
    """The copy of a resource on one node."""

    is_healthy: bool
    isolation: int
    """How badly its node was cut off in the last split; 0 if it kept its links and quorum."""
    started_s: int

    @classmethod
    def parse(cls, value: str) -> ServiceCopy | None:
        """Return the copy that the attribute's *value* describes; None if it is invalid."""
        match = _VALUE.fullmatch(value)
        return cls(match[1] == "1", int(match[2]), int(match[3])) if match else None

    @property
    def value(self) -> str:
        """Return the attribute's value."""
        return f"{self.is_healthy:d} {self.isolation} {self.started_s}"
