"""One invocation of a command: its options and arguments, the configuration, messages and exit.

Every command gets a `Run`. It reads the configuration with `run.cib()`, changes it with
`run.change(edit)`, prints results with `say` and remarks with `warn` and `note`, and raises a
`PcsxError` to refuse. Results go to standard output and remarks to standard error. With `--json`,
both are in one object on standard output. Only `cli.py` ends the program.
"""

from __future__ import annotations

import json
import os
import sys
from collections.abc import Callable, Collection, Iterable
from dataclasses import replace
from datetime import datetime
from typing import TYPE_CHECKING, Any, Final, Protocol

from pcsx.errors import Conflict, Failed, Finding, NoCluster, PcsxError, Refused, Severity, clipped
from pcsx.plain_text import command_line, printable
from pcsx.redact import redacted, redacted_value, redacted_words
from pcsx.shell.core.envelope import SCHEMA, begun, ended

if TYPE_CHECKING:
    from pcsx.cib.document import Cib, Version
    from pcsx.cib.replica import Change
    from pcsx.protocol import Request
    from pcsx.shell.core.progress import WaitingLine
    from pcsx.shell.core.words import Given
    from pcsx.shell.preview.change import Difference, PlanStep

WAIT_S: Final = 3600.0
REQUEST_S: Final = 60.0
WOULD_CHANGE: Final = 2
"""The exit status of a dry run with `--exit-code` that would change something."""


class Source(Protocol):
    """The place of the configuration: the running cluster or a file."""

    live: bool
    old_schema: str
    """The original schema if the file was written for Pacemaker 1 and converted on reading."""
    doubt: str
    """Why the configuration that was read last may be out of date; empty if it was the newest."""

    def cib(self) -> Cib:
        """Return the configuration, even if it may be out of date."""

    def newest(self) -> Cib:
        """Return the configuration with all acknowledged changes, or raise `NoQuorum`."""

    def commit(
        self,
        base: Cib,
        new: Cib,
        command: str,
        *,
        wait_s: float | None = None,
        force: tuple[str, ...] = (),
        confirm_s: float | None = None,
    ) -> Version:
        """Replace the configuration *base* by *new*; changes that others made meanwhile are kept.

        With *confirm_s*, the change is undone after that many seconds unless it is confirmed.
        """

    def begin_command(self) -> None:
        """Start a new command, so that undo treats its changes separately."""

    def changes(self) -> list[Change]:
        """Return the recorded changes, newest last."""

    def settle(self, wait_s: float) -> None:
        """Wait at most *wait_s* until the cluster has carried out its configuration."""

    def call(self, request: Request, timeout_s: float | None = None) -> dict[str, Any]:
        """Return the daemon's answer to *request*; wait at most *timeout_s* for each part of it."""


class Run:
    """One invocation of the program."""

    def __init__(self, argv: Iterable[str], *, source: Source | None = None) -> None:
        """Start the invocation with the arguments *argv* (without the program's name).

        If *source* is given, it is used whatever the options say.
        """
        self.begin(argv)
        self.usage = ""
        self.path: tuple[str, ...] = ()
        """The words that name the command, without its arguments."""
        self.findings: list[Finding] = []
        self.changed: bool | None = None
        self.ignores_copies = False
        """The command is about shadow configurations, so it works on the cluster behind them."""
        self.exit_status = 0
        self.accepted: set[str] = set()
        """Codes of errors that this command accepts with a warning, even without `--force`."""
        self.remark = ""
        """A remark for undo that the history stores, such as the resource's previous node."""
        self.private: set[str] = set()
        """Parameters that the agents of this command declare private."""
        self.described: set[str] = set()
        """The agents whose parameters `private` has."""
        self._text: list[str] = []
        self._last_finding = ("", "")
        self._line: WaitingLine | None = None
        self._data: Any = None
        self._source: Source | None = source
        self._cib: Cib | None = None
        self._before: Cib | None = None

    def begin(self, argv: Iterable[str]) -> None:
        """Start with the arguments *argv*; no options are read yet."""
        self.argv = list(argv)
        self.words: list[str] = []
        self.given: Given = {"idempotent": True} if _is_idempotent() else {}
        self.is_split = False

    # --- options

    def take(self, given: Given) -> None:
        """Add *given* to the options."""
        self.given.update(given)

    def native(self) -> None:
        """Note that the command parses its own options: those after its name are left alone."""
        self.is_split = True

    def flag(self, name: str) -> bool:
        """Return whether the option was given."""
        return bool(self.given.get(name))

    def option(self, name: str, default: str = "") -> str:
        """Return the value of the option, or *default*."""
        value = self.given.get(name, default)
        return value if isinstance(value, str) else default

    @property
    def file(self) -> str | None:
        """Return the file to work on, also of a shadow in use, or None for the running cluster."""
        if self.option("f"):
            return self.option("f")
        from pcsx.shell.sources import shadows

        return shadows.file_in_use(self.option("shadow"), ignores_copies=self.ignores_copies)

    @property
    def force(self) -> bool:
        """Return whether `--force` was given, which overrides the checks that allow it."""
        return self.flag("force")

    @property
    def forced(self) -> tuple[str, ...]:
        """Return the codes of errors that the daemon should accept; `*` for all, with `--force`."""
        return ("*",) if self.force else tuple(sorted(self.accepted))

    @property
    def as_json(self) -> bool:
        """Return whether to print one JSON object."""
        return self.flag("json")

    @property
    def wait_s(self) -> float | None:
        """Return how many seconds to wait for the cluster to follow a change, or None."""
        value = self.given.get("wait")
        if value is None:
            return None
        return WAIT_S if value is True else _seconds(str(value))

    @property
    def request_timeout_s(self) -> float:
        """Return how many seconds to wait for one answer."""
        text = self.option("request-timeout")
        return _seconds(text) if text else REQUEST_S

    @property
    def output_format(self) -> str:
        """Return the requested output format (`text`, `cmd`, `json`); raise `Failed` for others."""
        form = self.option("output-format") or "text"
        if form not in ("text", "cmd", "json"):
            raise Failed(
                f"Unknown value '{form}' for '--output-format' option. Supported values are: "
                "'cmd', 'json', 'text'"
            )
        return form

    @property
    def confirm_s(self) -> float | None:
        """Return after how many seconds an unconfirmed change is undone, or None for never."""
        text = self.option("confirmed")
        return _seconds(text) if text else None

    @property
    def command(self) -> str:
        """Return the command line as it was typed, without passwords, for the history."""
        from pcsx.cib.history import REMARK

        remark = f"{REMARK}{self.remark}" if self.remark else ""
        return command_line(["pcsx", *redacted_words(self.argv, self.private)]) + remark

    # --- the configuration

    @property
    def source(self) -> Source:
        """Return the source of the configuration; it is opened when it is first used."""
        if self._source is None:
            if self.file is not None:
                from pcsx.shell.sources.file import FileSource

                self._source = FileSource(self.file)
            else:
                from pcsx.shell.sources.live import LiveSource

                asks = self.flag("dry-run")
                self._source = LiveSource(self.request_timeout_s, self.progress, only_asks=asks)
        return self._source

    @property
    def is_live(self) -> bool:
        """Return whether this command works on the running cluster."""
        return self.file is None

    def cib(self) -> Cib:
        """Return the configuration, which is read only once."""
        if self._cib is None:
            self._cib = self.source.cib()
        return self._cib

    def live_only(self, what: str) -> None:
        """Refuse a file: *what* needs the running cluster. The message for `-f` is that of pcs."""
        if self.is_live:
            return
        if self.option("f"):
            raise Failed(f"Specified option '-f' is not supported in this command: {what}")
        raise Failed(
            f"this command needs the running cluster, and {self.file} is in use: {what}",
            "Commands work on that file because of CIB_file, CIB_shadow, --shadow or "
            "'pcsx cib use'.",
        )

    def change(self, edit: Callable[[Cib], Cib], *, shape: bool = False) -> bool:
        """Change the configuration by *edit* and commit it; return whether anything changed.

        *shape* also checks the schema, for content that came from outside. If there is no cluster
        to wait for, `--wait` is refused before anything is changed.
        """
        wait_s = self.wait_s
        if wait_s is not None and not self.is_live:
            raise Failed("Cannot use '-f' together with '--wait'")
        is_unread = self._cib is None
        base = self.cib()
        newest = self.source.newest() if self._doubt and not self.flag("dry-run") else base
        if is_unread:
            base = self._cib = newest
        new = edit(base)
        if new != base:
            from pcsx.shell.change_check import checked

            new = checked(self, base, new, shape=shape)
        if new == base:
            _require_same(base, newest)
        self.changed = bool(self.changed) or new != base
        if self._before is None:
            self._before = base
        if self.flag("dry-run"):
            self._cib = new
        elif new != base:
            version = self.source.commit(
                base, new, self.command,
                wait_s=wait_s, force=self.forced, confirm_s=self.confirm_s,
            )  # fmt: skip
            self._cib = new.with_version(version)
            if old := self.source.old_schema:
                self.note(
                    f"{self.file} was written for {old}; it was converted to the present schema"
                )
        return new != base

    @property
    def _doubt(self) -> str:
        """Return why the configuration that this command has read may be out of date, or ""."""
        return self.source.doubt if self._cib is not None else ""

    def require_newest(self) -> None:
        """Raise an error unless this command has read the cluster's newest configuration.

        Only then is it true that there is nothing to change.
        """
        if self._doubt:
            _require_same(self.cib(), self.source.newest())

    def _checked_end(self, error: PcsxError | None) -> PcsxError | None:
        """Return the error with which this command ends, if it has read an old configuration."""
        if isinstance(error, Refused | Failed) and self._doubt:
            self.warn(f"This node's configuration may be out of date; {self._doubt}")
        if error is None and self.changed is False:
            try:
                self.require_newest()
            except PcsxError as outdated:
                return outdated
        return error

    def change_without_wait(self, edit: Callable[[Cib], Cib]) -> bool:
        """Change the configuration by *edit* and commit it without waiting, even with `--wait`."""
        wait = self.given.pop("wait", None)
        try:
            return self.change(edit)
        finally:
            if wait is not None:
                self.given["wait"] = wait

    def reread(self) -> None:
        """Drop the cached configuration, so that it is read again."""
        self._cib = None

    def settle(self, wait_s: float | None = None) -> None:
        """Wait until the cluster has finished all actions for its configuration."""
        self.source.settle(wait_s or self.wait_s or WAIT_S)

    def where(self, id: str) -> list[str]:
        """Return the nodes on which the resource *id* runs now."""
        from pcsx.shell.output.running import nodes_of

        self.reread()
        return nodes_of(self.cib(), id)

    def expect(self, id: str, *, running: bool) -> None:
        """After `--wait`, print where *id* runs, and raise if it is not in the wanted state."""
        if self.wait_s is None or not self.is_live or self.flag("dry-run"):
            return
        from pcsx.pe.state import NO_DEVICE, TWO_WAYS_OUT
        from pcsx.shell.output.running import failed_on, lacks_fencing

        where = self.where(id)
        failed = failed_on(self.cib(), id) if running else []
        if failed:
            raise Failed(f"Resource '{id}' has failed on: {', '.join(failed)}", self._why(id))
        if running and not where:
            text = f"Resource '{id}' is not running on any node"
            if lacks_fencing(self.cib()):
                raise Failed(f"{text}: {NO_DEVICE}", TWO_WAYS_OUT)
            raise Failed(text, self._why(id))
        if where:
            self.note(f"Resource '{id}' is running on: {', '.join(where)}.")
            if not running:
                raise Failed(f"Resource '{id}' still runs on: {', '.join(where)}")
        else:
            self.note(f"Resource '{id}' is not running on any node")

    def _why(self, id: str) -> str:
        """Return the reason why *id* does not run, and the command that prints it again."""
        from pcsx.shell.preview.explain import CibExplanation

        command = f"pcsx why {id}"
        try:
            return "\n".join(
                [*CibExplanation(self.cib(), datetime.now().astimezone()).of_resource(id), command]
            )
        except PcsxError:
            return command

    # --- other effects

    def acts(self, what: str) -> bool:
        """Return whether to do *what* now; a dry run only prints that it would be done."""
        if self.flag("dry-run"):
            self.print(f"Would {what}.")
            return False
        return True

    def write_file(self, path: str, data: str | bytes, *, mode: int = 0o600) -> None:
        """Write *data* to the file *path*, unless this is a dry run."""
        if not self.acts(f"write {path}"):
            return
        from pcsx.shell.core.files import write_bytes

        write_bytes(path, data.encode() if isinstance(data, str) else data, mode=mode)

    # --- output

    def print(self, text: str) -> None:
        """Print *text* as a result."""
        self._end_line()
        if self.as_json:
            self._text.append(text)
        else:
            print(printable(text) if sys.stdout.isatty() else text)

    def give(self, value: Any) -> None:
        """Set the result that `--json` prints as `data`."""
        self._data = value

    def warn(self, text: str, *, code: str = "note", subject: str = "", hint: str = "") -> None:
        """Print a warning."""
        self.judge([Finding.warning(code, subject, text, hint=hint)])

    def note(self, text: str, *, code: str = "note", subject: str = "") -> None:
        """Print a remark about what the command does, separate from its result."""
        self.judge([Finding.info(code, subject, text)])

    def done(self, text: str) -> None:
        """Print what was done; a dry run has done nothing."""
        if not self.flag("dry-run"):
            self.note(text)

    def judge(self, findings: Iterable[Finding]) -> None:
        """Print *findings* and raise if there are errors that `--force` does not override."""
        errors = []
        for finding in findings:
            if finding.severity is Severity.ERROR and finding.force and self.force:
                finding = replace(finding, severity=Severity.WARNING, force="")
            if finding.severity is Severity.ERROR:
                errors.append(finding)
            else:
                self._print_finding(finding)
        if errors:
            raise Refused(errors)

    def _print_finding(self, finding: Finding) -> None:
        self.findings.append(finding)
        self._end_line()
        if not self.as_json:
            lead = "Warning: " if finding.severity is Severity.WARNING else ""
            print(lead + printable(clipped(redacted(finding.text, self.private))), file=sys.stderr)

    def progress(self, line: dict[str, Any]) -> None:
        """Print one line of progress while the command waits."""
        if self.as_json:
            return
        text = printable(line.get("text") or line.get("action") or "")
        count = f"{line['done']}/{line['of']} " if "done" in line and "of" in line else ""
        if (
            not (text or count) or (count, text) == self._last_finding
        ):  # print a repeated line only once
            return
        self._last_finding = (count, text)
        if sys.stderr.isatty():
            if self._line is None:
                from pcsx.shell.core.progress import WaitingLine

                self._line = WaitingLine()
            self._line.show(f"{count}{text}")
        elif "text" in line:  # without a terminal, leave out single actions
            print(text, file=sys.stderr, flush=True)

    def _end_line(self) -> None:
        if self._line is not None:
            self._line.end()

    # --- the end

    def finish(self, error: PcsxError | None) -> int:
        """Print the remaining output, including *error*, and return the exit status."""
        error = self._checked_end(error)
        self._end_line()
        status = self.exit_status if error is None else error.exit_status
        if isinstance(error, NoCluster):
            from pcsx.shell.foreign.not_running import STATUS, not_running

            if text := not_running(self.argv):
                status = STATUS
                print(f"Error: {text}", file=sys.stderr)
        if error is None and self.flag("dry-run") and self.flag("exit-code") and self.changed:
            status = WOULD_CHANGE
        if self.as_json:
            print(json.dumps(self._object(error, status), ensure_ascii=False))
        elif error is None and self.flag("dry-run") and self._before is not None:
            from pcsx.shell.preview import change

            self.print("\n".join(change.outlook_lines(*self._outlook())))
        elif error is not None:
            sys.stdout.flush()
            for line in error_lines(error, self.private):
                print(line, file=sys.stderr)
            if sys.stderr.isatty() and (codes := _codes(error)):
                print(f"More: pcsx explain {' '.join(codes)}", file=sys.stderr)
        sys.stdout.flush()
        return status

    def bug(self, text: str) -> None:
        """Report a bug in pcsx."""
        if self.as_json:
            value = {"code": "internal-error", "message": text, "hint": "", "facts": {}}
            print(json.dumps({"schema": SCHEMA, "ok": False, "error": value}))
        else:
            print(f"Error: {text}", file=sys.stderr)

    def _outlook(self) -> tuple[Difference, list[PlanStep]]:
        """Return the difference that all changes made and, in a dry run, the planned actions."""
        from pcsx.shell.preview import change

        assert self._before is not None
        after = self.cib()
        steps = []
        if self.flag("dry-run"):
            steps = change.plan(self._before, after, datetime.now().astimezone())
        from pcsx.shell.agents import private_names

        private = private_names(self, self._before, after)
        return change.difference(self._before, after, private), steps

    def _object(self, error: PcsxError | None, status: int) -> dict[str, Any]:
        whole = begun(
            exit_status=status,
            changed=False if error is not None else self.changed,
            findings=[redacted_value(finding.to_json(), self.private) for finding in self.findings],
        )
        if error is not None:
            whole["ok"] = False
            whole["error"] = redacted_value(error.to_json(), self.private)
        elif self._before is not None:
            from pcsx.shell.preview import change

            whole |= change.as_json(*self._outlook())
            whole["warnings"] = [
                redacted(finding.text, self.private)
                for finding in self.findings
                if finding.severity is Severity.WARNING
            ]
        return ended(whole, self._data, "\n".join(self._text))


def _require_same(read: Cib, newest: Cib) -> None:
    if read.version != newest.version:
        raise Conflict(str(read.version), str(newest.version))


def _is_idempotent() -> bool:
    """Return whether `PCSX_IDEMPOTENT` makes all commands idempotent, as a script may want."""
    return os.environ.get("PCSX_IDEMPOTENT", "").lower() in ("1", "true", "yes", "on")


def error_lines(error: PcsxError, private: Collection[str] = ()) -> list[str]:
    """Return the lines that report *error* to a person: each fault, then what to do about it."""
    return [printable(redacted(line, private)) for line in _error_lines(error)]


def _error_lines(error: PcsxError) -> list[str]:
    if not isinstance(error, Refused) or not error.findings:
        lines = [f"Error: {line}" if not n else line for n, line in enumerate(_lines(str(error)))]
        return [*lines, *_lines(error.hint)]
    lines = []
    for finding in error.findings:
        if finding.severity is Severity.ERROR:
            tail = ", use --force to override" if finding.force else ""
            lines.append(f"Error: {clipped(finding.text)}{tail}")
        else:
            lines.append(f"Warning: {clipped(finding.text)}")
    return [*lines, *_lines(error.hint)]


def _codes(error: PcsxError) -> list[str]:
    """Return the error codes that say more than "refused" or "failed"."""
    if isinstance(error, Refused):
        codes = [f.code for f in error.findings if f.severity is Severity.ERROR]
    else:
        codes = [error.code]
    return [code for code in dict.fromkeys(codes) if code not in ("failed", "refused", "usage")]


def _lines(text: str) -> list[str]:
    return clipped(text).removesuffix("\n").split("\n") if text else []


def _seconds(text: str) -> float:
    if text.isascii() and text.isdigit():
        return float(text)
    from pcsx.values import parse_duration_ms

    milliseconds = parse_duration_ms(text)
    if milliseconds is None:
        raise Failed(f"'{text}' is not a valid number of seconds to wait")
    return milliseconds / 1000
