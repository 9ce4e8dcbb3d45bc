"""The base class of the places that hold a configuration."""

# ruff: noqa: B027 (doing nothing is the default of some methods)

from abc import ABC, abstractmethod

lazy from pcsx.cib.changes.replica import Change
lazy from pcsx.cib.document import Cib, Version
lazy from pcsx.protocol import Request


class Source(ABC):
    """Where the configuration is read from and committed to: the running cluster or a file.

    By default, a source has no history, no unconfirmed changes and no actions to wait for.
    """

    live = False
    old_schema = ""
    """The original schema if the file was written for Pacemaker 1 and converted on reading."""
    doubt = ""
    """Why the configuration that was last read may be out of date; empty if it is current."""

    @abstractmethod
    def cib(self) -> Cib:
        """Return the configuration, even if it may be out of date."""

    def newest(self) -> Cib:
        """Return the configuration with all acknowledged changes, or raise `NoQuorum`."""
        return self.cib()

    @abstractmethod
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
        """Replace the configuration *base* with *new*, keeping concurrent changes of others.

        With *confirm_s*, the change is undone after that many seconds unless it is confirmed. With
        *exact*, a running cluster raises `Conflict` if anything else has changed since *base*.
        """

    def begin_command(self) -> None:
        """Start a new command, so that undo treats its changes separately."""

    def hold_changes(self) -> None:
        """Have the cluster undo this command's unconfirmed changes soon after the command ends."""

    def changes(self) -> list[Change]:
        """Return the recorded changes, newest last."""
        return []

    def settle(self, wait_s: float) -> None:
        """Wait at most *wait_s* until the cluster has no actions left to run."""

    @abstractmethod
    def call[ReplyT](self, request: Request[ReplyT], timeout_s: float | None = None) -> ReplyT:
        """Return the daemon's answer to *request*; wait at most *timeout_s* for each part of it."""
