"""A Pacemaker cluster, running or recorded, as a source that can only be read."""

from collections.abc import Callable
from typing import Final

from pcsx.cib.document import Cib, Version
from pcsx.errors import Failed
from pcsx.shell.pacemaker.evidence import Evidence
from pcsx.shell.sources.source import Source
lazy from pcsx.protocol import Request

_HINT: Final = "To see what a change would do, add --dry-run. To make it, use pcs or crm."


def refuse_change() -> Failed:
    """Return the error for a command that would change something."""
    return Failed("pcsx only reads a Pacemaker cluster and its reports", _HINT)


class PacemakerSource(Source):
    """The `Source` whose evidence *read* returns. It is called when that is first needed."""

    def __init__(self, read: Callable[[], Evidence]) -> None:
        self._read = read
        self._evidence: Evidence | None = None

    @property
    def evidence(self) -> Evidence:
        """The evidence that was last read."""
        self._evidence = self._evidence or self._read()
        return self._evidence

    def cib(self) -> Cib:
        """Return the newest CIB. A running cluster is queried again."""
        if self._evidence is not None and self._evidence.node:
            self._evidence = None
        return self.evidence.cib

    def commit(
        self,
        base: Cib,
        new: Cib,
        command: str,
        *,
        force: tuple[str, ...] = (),
        confirm_s: float | None = None,
        exact: bool = False,
    ) -> Version:
        """Refuse the change."""
        raise refuse_change()

    def call[ReplyT](self, request: Request[ReplyT], timeout_s: float | None = None) -> ReplyT:
        """Raise `Failed`, as there is no daemon."""
        raise Failed("this command needs a cluster that pcsx manages")
