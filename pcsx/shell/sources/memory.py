"""A configuration in memory, for trying commands without a file or a cluster."""

from pcsx.cib.document import Cib, Version
from pcsx.errors import NoCluster
from pcsx.shell.sources.source import Source
lazy from pcsx.protocol import Request


class MemorySource(Source):
    """One configuration in memory."""

    def __init__(self, cib: Cib) -> None:
        """Start with *cib*."""
        self._cib = cib

    def cib(self) -> Cib:
        """Return the present configuration."""
        return self._cib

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

    def call[ReplyT](self, request: Request[ReplyT], timeout_s: float | None = None) -> ReplyT:
        """Raise `NoCluster`: there is no daemon to send requests to."""
        raise NoCluster(f"'{request.do}' requires a running cluster", "Nothing was done.")
