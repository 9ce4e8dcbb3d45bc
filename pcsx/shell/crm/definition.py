"""A `Definition`: one parsed line of crm syntax, before it is applied to a configuration."""

from collections.abc import Callable
from enum import Enum, auto

from pcsx.cib.editable import Element
from pcsx.common.lean import dataclass
from pcsx.shell.crm.cursor import Cursor


class MergeMode(Enum):
    """How a definition changes the existing configuration."""

    REPLACE = auto()
    """A named element: add it, or replace the element with that name."""
    MERGE = auto()
    """A set of options: merge its values into the existing set."""
    SECTION = auto()
    """A whole section: replace the present one."""
    CHILDREN = auto()
    """The elements of a section: each replaces the one with its id, or is added at the end."""
    MONITOR = auto()
    """An operation: add it to a resource."""


@dataclass(slots=True)
class Definition:
    """A parsed element, with its CIB section, line *number*, and the ids of its member resources.

    *mode* says how it is applied. *target* is the resource that a `monitor` line adds to.
    """

    element: Element
    section: str
    number: int
    members: tuple[str, ...] = ()
    mode: MergeMode = MergeMode.REPLACE
    target: str = ""

    @property
    def name(self) -> str:
        """Return the name for messages: a node's name, otherwise the id."""
        if self.element.tag == "node":
            return self.element.get("uname")
        return self.element.id or self.target or self.section


type FindAgent = Callable[[str], tuple[str, str, str]]
"""Resolves an abbreviated agent name to class, provider and type."""

type Reader = Callable[[Cursor, FindAgent], Definition]
"""Reads a definition, starting at its keyword."""
