"""A configuration in memory, for trying commands without a file or a cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pcsx.cib.document import Cib, Version
from pcsx.errors import NoCluster

if TYPE_CHECKING:
    from pcsx.cib.changes.replica import Change
    from pcsx.protocol import ReplyT, Request


class MemorySource:
    """One configuration in memory."""

    live: bool = False
    old_schema = ""
    doubt = ""

    def __init__(self, cib: Cib) -> None:
        """Start with *cib*."""
        self._cib = cib

    def cib(self) -> Cib:
        """Return the present configuration."""
        return self._cib

    newest = cib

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
        """Replace the configuration by *new*."""
        self._cib = new
        return new.version

    def begin_command(self) -> None:
        """Do nothing: a configuration in memory has no history."""

    def hold_changes(self) -> None:
        """Do nothing: a configuration in memory has no unconfirmed changes."""

    def changes(self) -> list[Change]:
        """Return nothing: a configuration in memory has no history."""
        return []

    def settle(self, wait_s: float) -> None:
        """Do nothing: there is no running cluster to wait for."""

    def call(self, request: Request[ReplyT], timeout_s: float | None = None) -> ReplyT:
        """Raise `NoCluster`: there is no daemon to send requests to."""
        raise NoCluster(f"'{request.do}' requires a running cluster", "Nothing was done.")
