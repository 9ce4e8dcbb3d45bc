"""Route the commands that are typed at the level `configure`, where a transaction is open.

A command that edits the configuration works on the working copy. A read-only command just runs. Any
other command would act on the cluster before the commit, so the user is asked first.
"""

from collections.abc import Callable

from pcsx.change.intent import Intent
from pcsx.cib.editable import unseal
from pcsx.errors import Failed, Finding
from pcsx.protocol import Request, RunAgent
from pcsx.shell.crm.workspace import Workspace
from pcsx.shell.sources.memory import MemorySource
lazy from pcsx.cib.changes.replica import Change
lazy from pcsx.review import review_change
lazy from pcsx.shell.context import CommandContext
lazy from pcsx.shell.editing.session import Session

Ask = Callable[[str], bool]


class WorkingCopySource(MemorySource):
    """The working copy as the configuration of one command; the cluster is only read."""

    def __init__(self, session: Session) -> None:
        """Start with the uncommitted configuration of *session*."""
        super().__init__(session.document())
        self._real = session.run.source
        self.live = self._real.live

    def changes(self) -> list[Change]:
        """Return the committed changes."""
        return self._real.changes()

    def call[ReplyT](self, request: Request[ReplyT], timeout_s: float | None = None) -> ReplyT:
        """Forward a read-only request or an agent's validation; refuse all others."""
        if not (request.only_reads or isinstance(request, RunAgent)):
            text = (
                "this command takes effect immediately, so it cannot be added to the working copy"
            )
            raise Failed(
                text, "Commit your changes, type 'up' to leave this level, and repeat the command."
            )
        return self._real.call(request, timeout_s)


class CommandGate:
    """Decides for one line whether it edits the working copy, just runs, or needs consent."""

    def __init__(
        self, open_session: Callable[[], Session], ask: Ask | None, file: str | None
    ) -> None:
        """The shell works on *file*, or on the cluster. *ask* asks the user; None in a script."""
        self._open_session = open_session
        self._ask = ask
        self._file = file
        self._staged: tuple[Session, WorkingCopySource] | None = None
        self._is_forced = self._is_agreed = False

    def admit(self, run: CommandContext) -> None:
        """Prepare *run* for its command, or raise `Failed` if it must not run."""
        if run.file not in (self._file, None):  # the line names a file of its own
            return
        if Intent.CONFIG in run.intent and run.file == self._file:
            self._stage(run)
        elif not (self._is_agreed or _is_harmless(run)):
            # A command that declares no intent asks too, so it cannot change the cluster unnoticed.
            self._require_consent(" ".join(run.path), run.file or "the running cluster")

    def _stage(self, run: CommandContext) -> None:
        session = self._open_session()
        for option in ("wait", "confirmed", "rollback"):
            if run.drop_option(option) is not None and option not in session.run.given:
                text = f"--{option} has no effect until you commit, so nothing was done"
                raise Failed(
                    text, f"Omit it here, and pass it to commit instead: commit --{option}"
                )
        source = WorkingCopySource(session)
        run.use_source(source)
        self._staged = (session, source)
        self._is_forced = run.force

    def _require_consent(self, command: str, target: str) -> None:
        text = f"'{command}' acts on {target} immediately, and will not be part of the next commit"
        if self._ask is None:
            raise Failed(text, "Type 'up' to leave the configure level first.")
        if not self._ask(f"{text}. Run it? [y]es [n]o"):
            raise Failed("nothing was done")
        self._is_agreed = True

    def keep_result(self, line: str) -> None:
        """Move the changes of the command *line*, which has succeeded, into the working copy."""
        if self._staged is None:
            return
        session, source = self._staged
        new = source.cib()
        if unseal(new).same(session.workspace.root):
            return
        before = _forceable_errors(session) if self._is_forced else set()
        with session.one_line(line):
            session.workspace = Workspace(unseal(new))
        if self._is_forced:  # the commit must not require --force again
            session.waived |= _forceable_errors(session) - before
        session.run.note("Added to the working copy; run commit to apply it.")


def _forceable_errors(session: Session) -> set[Finding]:
    return review_change(session.pending()._replace(is_forced=True)).overridden


def _is_harmless(run: CommandContext) -> bool:
    return run.flag("dry-run") or (Intent.READS in run.intent and not run.flag("fix"))
