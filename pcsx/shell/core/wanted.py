"""The state of resources that a command asks for, which `--wait` then waits for.

By default, every resource that the command names or changes must reach its configured state:
running, stopped or deleted. The names are taken from the arguments, so a new command needs no code
for this. A command that requires more, such as a certain node, adds an `Expectation`.
"""

from itertools import takewhile
from typing import Final

from pcsx.common.lean import dataclass
lazy from pcsx.cib.document import Cib

_SECTIONS: Final = ("op", "meta", "params")
"""Keywords that end the resource names. An operation after them could be mistaken for one."""


@dataclass(frozen=True, slots=True)
class Expectation:
    """The state that a command requires of the resource or tag *id*, even if it is unmanaged.

    If *running* is None, `target-role` decides. The resource must be running on the node *on*, and
    not on the node *off*. With *promoted*, these conditions apply to the promoted role.
    """

    id: str
    running: bool | None = None
    on: str = ""
    off: str = ""
    promoted: bool = False


class WantedState:
    """Everything that one command requires of the cluster's resources."""

    def __init__(self) -> None:
        self.names: set[str] = set()
        """Resources, tags and constraints that the command names. Other words are ignored."""
        self.expectations: list[Expectation] = []
        self.empty_nodes: list[str] = []
        """Nodes on which nothing may run."""
        self.is_repeated = False
        """The command has changed nothing, but an earlier one's actions may still be running."""
        self.is_verified = False
        """The command has found that its services work, so there is nothing left to wait for."""
        self.only_warns = False
        """Only unmet expectations are errors. Scripts for pcs and crm rely on that."""
        self.before: Cib | None = None
        """The CIB before the command's first change."""

    def expect(self, id: str, *, running: bool | None) -> None:
        """Require that *id* is running or stopped; with None, as its `target-role` says."""
        self.expectations.append(Expectation(id, running))

    def start_from(self, cib: Cib) -> None:
        """Compare the result with *cib*, for a command that does not change the configuration."""
        self.before = cib

    def mark_verified(self, is_verified: bool = True) -> None:
        """Record whether the command has found that its services work."""
        self.is_verified = is_verified

    def name_arguments(self, words: list[str]) -> None:
        """Add a command's arguments *words* to the names."""
        self.names.update(takewhile(lambda word: word not in _SECTIONS, words))
