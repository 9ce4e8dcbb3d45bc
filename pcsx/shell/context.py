"""`CommandContext`: the options, configuration and messages of one command invocation.

It is the base class of `Run`, which adds the ability to commit changes. Code that is given
only a `CommandContext` can read the configuration and warn, but cannot change it.
"""

import os
import sys
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from typing import Final

from pcsx.change.intent import Intent
from pcsx.errors import Failed, Finding, Refused, Severity, clipped
from pcsx.shell.sources.source import Source
from pcsx.text.plain_text import command_line, printable
from pcsx.text.redact import redacted, redacted_words
from pcsx.values import parse_duration_ms
lazy from pcsx.cib.changes.history import REMARK
lazy from pcsx.cib.document import Cib
lazy from pcsx.replies import ProgressMessage
lazy from pcsx.shell.base.envelope_model import PacemakerOrigin
lazy from pcsx.shell.base.files import write_bytes
lazy from pcsx.shell.base.progress import WaitingLine
lazy from pcsx.shell.sources import shadows
lazy from pcsx.shell.sources.file_access import open_file
lazy from pcsx.shell.sources.live import LiveSource

WAIT_S: Final = 3600.0
"""The time limit of `--wait` without a value."""
ROLLBACK_S: Final = 300.0
"""The time limit of `--rollback` without a value."""
REQUEST_S: Final = 60.0
"""The default of `--request-timeout`."""

type Given = dict[str, str | bool]
"""The options on the command line by name: the value, or True for a flag."""

type Admit = Callable[["CommandContext"], None]
"""A hook that is called before a command runs, and raises to reject it."""


class CommandContext:
    """The part of an invocation that reads options and configuration, and prints messages.

    Other code may read its attributes, but changes them only through its methods.
    """

    def __init__(
        self,
        argv: Iterable[str],
        *,
        source: Source | None = None,
        is_read_only: bool = False,
        admit: Admit | None = None,
    ) -> None:
        """Start the invocation with the arguments *argv* (without the program's name).

        If *source* is given, it is used whatever the options say.
        """
        self.begin(argv)
        self._admit = admit
        self.usage = ""
        self.path: tuple[str, ...] = ()
        """The words that name the command, for messages. Decisions read `intent` instead."""
        self.arguments: list[str] = []
        """The words after those, without the options."""

        self._source: Source | None = source
        self._cib: Cib | None = None
        self._bypasses_shadow = False
        self._remark = ""
        self.is_read_only = is_read_only
        """The source is Pacemaker or its report, so nothing may be changed, and no agent run."""

        self.accepted: set[str] = set()
        """Codes of errors that do not apply, because this command removes their cause."""
        self.unprepared: set[str] = set()
        """The resources whose starts cannot be checked, because a dry run sends no files."""
        self.is_import = False
        """The change comes from a backup or another cluster, so its errors are only warnings."""

        self.findings: list[Finding] = []
        self.printed: list[str] = []
        """With `--json`, the results that would otherwise have been printed."""
        self.private: set[str] = set()
        """Names of parameters that agents declare private. Their values are redacted in output."""
        self.described: set[str] = set()
        """The agents whose metadata has already been merged into `private`."""
        self.pacemaker: PacemakerOrigin | None = None
        """Set once the command has read a cluster that Pacemaker manages."""
        self.reword: Callable[[str], str] = str
        """Adapts the commands that the output recommends to the manager of the cluster."""
        self._last_progress = ("", "")
        self._line: WaitingLine | None = None

    def begin(self, argv: Iterable[str], *, is_from_crm: bool = False) -> None:
        """Reset the arguments to *argv*, with no options parsed yet."""
        self.argv = list(argv)
        self.is_from_crm = is_from_crm
        """Whether the arguments have been translated from words that only crm knows."""
        self.words: list[str] = []
        """The arguments from the name of the command on."""
        self.intent = Intent.NONE
        self.given: Given = {"idempotent": True} if _is_idempotent() else {}

    def name_command(self, words: Iterable[str]) -> None:
        """Record the *words* from the name of the command on, with synonyms replaced."""
        self.words = list(words)

    def enter(
        self, path: Iterable[str], intent: Intent, *, usage: str = "", arguments: Iterable[str] = ()
    ) -> None:
        """Descend to the group or command *path*, whose *intent* adds to that of its parents."""
        self.path = tuple(path)
        self.intent |= intent
        self.usage = usage
        self.arguments = list(arguments)

    def admit(self) -> None:
        """Raise an error if the command that was entered must not run."""
        if self._admit is not None:
            self._admit(self)

    def record_as(self, argv: Iterable[str]) -> None:
        """Have the history show *argv* as the command line of the following changes."""
        self.argv = list(argv)

    def add_remark(self, remark: str) -> None:
        """Store a note for undo with the following changes, such as a resource's previous node."""
        self._remark = remark

    # --- options

    def take(self, given: Given) -> None:
        """Add *given* to the options."""
        self.given.update(given)

    def drop_option(self, name: str) -> str | bool | None:
        """Ignore the option from now on, and return its value if it was given."""
        return self.given.pop(name, None)

    @contextmanager
    def extra_options(self, given: Given) -> Iterator[None]:
        """Add *given* to the options until the end of the block."""
        saved = dict(self.given)
        self.take(given)
        try:
            yield
        finally:
            self.given = saved

    def flag(self, name: str) -> bool:
        """Return whether the option was given."""
        return bool(self.given.get(name))

    def option(self, name: str, default: str = "") -> str:
        """Return the value of the option, or *default*."""
        value = self.given.get(name, default)
        return value if isinstance(value, str) else default

    @property
    def file(self) -> str | None:
        """Return the file to work on (`-f` or the active shadow), or None for the live cluster."""
        if self.option("f"):
            return self.option("f")
        if self.flag("pacemaker"):
            return None

        return shadows.file_in_use(self.option("shadow"), ignores_copies=self._bypasses_shadow)

    @property
    def force(self) -> bool:
        """Return whether `--force` was given, which overrides the checks that allow it."""
        return self.flag("force")

    @property
    def as_json(self) -> bool:
        """Return whether to print one JSON object."""
        return self.flag("json")

    @property
    def wait_s(self) -> float | None:
        """Return how many seconds `--rollback` or else `--wait` allows, or None without them."""
        return self.rollback_s or self._time_limit_s("wait", WAIT_S)

    @property
    def rollback_s(self) -> float | None:
        """Return how many seconds `--rollback` allows, or None without that option."""
        if (limit_s := self._time_limit_s("rollback", ROLLBACK_S)) == 0:
            raise Failed("--rollback needs a time limit above zero")
        return limit_s

    def _time_limit_s(self, name: str, default_s: float) -> float | None:
        if (value := self.given.get(name)) is None:
            return None
        return default_s if value is True else _parse_seconds(str(value))

    @property
    def request_timeout_s(self) -> float:
        """Return how many seconds to wait for one answer."""
        text = self.option("request-timeout")
        return _parse_seconds(text) if text else REQUEST_S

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
        return _parse_seconds(text) if text else None

    @property
    def command(self) -> str:
        """Return the command line as it was typed, without passwords, for the history."""
        remark = f"{REMARK}{self._remark}" if self._remark else ""
        return command_line(["pcsx", *redacted_words(self.argv, self.private)]) + remark

    # --- the configuration

    @property
    def source(self) -> Source:
        """Return the source of the configuration; it is opened when it is first used."""
        if self._source is None:
            if self.flag("pacemaker"):  # `admit_source` has not been asked
                raise Failed("this command does not support --pacemaker")
            if self.file is not None:
                self._source = open_file(self.file)
            else:
                is_dry_run = self.flag("dry-run")
                self._source = LiveSource(
                    self.request_timeout_s, self.progress, only_asks=is_dry_run
                )
        return self._source

    def use_source(self, source: Source, *, is_read_only: bool = False) -> None:
        """Work on *source* from now on, whatever the options say."""
        self._source = source
        self._cib = None
        self.is_read_only |= is_read_only

    def bypass_shadow(self) -> None:
        """Ignore the active shadow configuration, as the commands that manage shadows do."""
        self._bypasses_shadow = True

    @property
    def is_live(self) -> bool:
        """Return whether this command works on the running pcsx cluster."""
        return self.file is None and not self.flag("pacemaker")

    def cib(self) -> Cib:
        """Return the configuration; it is read once and then cached."""
        if self._cib is None:
            self._cib = self.source.cib()
        return self._cib

    def live_only(self, what: str, *, previews: bool = False) -> None:
        """Raise `Failed` if working on a file, because *what* needs the running cluster.

        With *previews*, its dry run does not. The message for `-f` matches that of pcs.
        """
        if self.is_live or (previews and self.flag("dry-run")):
            return
        if self.flag("pacemaker"):
            hint = "To preview a node's stop or loss, run: pcsx --pacemaker simulate -R -d NODE"
            raise Failed("this command needs a cluster that pcsx manages", hint)
        if self.option("f"):
            raise Failed(f"Specified option '-f' is not supported in this command: {what}")
        raise Failed(
            f"this command cannot be used while the file {self.file} is selected: {what}",
            "That file was selected with CIB_file, CIB_shadow, --shadow or 'pcsx cib use'.",
        )

    # --- the review of changes

    def treat_as_import(self) -> None:
        """Turn the errors of the following changes into warnings, as a restore needs."""
        self.is_import = True

    def accept_error(self, code: str) -> None:
        """Do not report the error *code*, because this command removes its cause."""
        self.accepted.add(code)

    def mark_unprepared(self, ids: Iterable[str]) -> None:
        """Keep the guard from asking the nodes about the resources *ids*."""
        self.unprepared.update(ids)

    # --- other effects

    def acts(self, what: str) -> bool:
        """Return True if the caller should do *what*; in a dry run, print "Would ..." instead."""
        if self.flag("dry-run"):
            self.print(f"Would {what}.")
            return False
        return True

    def write_file(self, path: str, data: str | bytes, *, mode: int = 0o600) -> None:
        """Write *data* to the file *path*, unless this is a dry run."""
        if not self.acts(f"write {path}"):
            return

        write_bytes(path, data.encode() if isinstance(data, str) else data, mode=mode)

    # --- output

    def hide_parameters(self, names: Iterable[str], *, of_agent: str = "") -> None:
        """Redact the values of the parameters *names*, which are all that *of_agent* declares."""
        self.private.update(names)
        if of_agent:
            self.described.add(of_agent)

    def speak_of_pacemaker(self, origin: PacemakerOrigin, reword: Callable[[str], str]) -> None:
        """Mark the output as being about Pacemaker; *reword* adapts the recommended commands."""
        self.pacemaker = origin
        self.reword = reword

    def adopt_findings(self, other: CommandContext) -> None:
        """Add the warnings and notes that *other* has printed to the result."""
        self.findings += other.findings

    def print(self, text: str) -> None:
        """Print *text* as a result."""
        text = self.reword(text)
        self.end_progress()
        if self.as_json:
            self.printed.append(text)
        else:
            print(printable(text) if sys.stdout.isatty() else text)

    def warn(self, text: str, *, code: str = "note", subject: str = "", hint: str = "") -> None:
        """Print a warning."""
        self.judge([Finding.warning(code, subject, text, hint=hint)])

    def note(self, text: str, *, code: str = "note", subject: str = "") -> None:
        """Print an informational message, separate from the command's result."""
        self.judge([Finding.info(code, subject, text)])

    def done(self, text: str) -> None:
        """Print what was done, unless this is a dry run."""
        if not self.flag("dry-run"):
            self.note(text)

    def judge(self, findings: Iterable[Finding]) -> None:
        """Print the warnings and notes among *findings*, and raise `Refused` with the errors.

        With `--force`, errors that can be forced become warnings.
        """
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
        self.end_progress()
        if not self.as_json:
            prefix = "Warning: " if finding.severity is Severity.WARNING else ""
            text = redacted(self.reword(finding.text), self.private)
            print(prefix + printable(clipped(text)), file=sys.stderr)

    def progress(self, line: ProgressMessage) -> None:
        """Print one line of progress while the command waits."""
        if self.as_json:
            return
        text = printable(line.get("text") or line.get("action") or "")
        count = f"{line['done']}/{line['of']} " if "done" in line and "of" in line else ""
        # Print a repeated line only once.
        if not (text or count) or (count, text) == self._last_progress:
            return
        self._last_progress = (count, text)
        if sys.stderr.isatty():
            if self._line is None:
                self._line = WaitingLine()
            self._line.show(f"{count}{text}")
        elif "text" in line:  # without a terminal, omit individual actions
            print(text, file=sys.stderr, flush=True)

    def end_progress(self) -> None:
        """End the line that shows the progress of a wait."""
        if self._line is not None:
            self._line.end()


def _is_idempotent() -> bool:
    """Return whether `PCSX_IDEMPOTENT` turns on `--idempotent` for all commands."""
    return os.environ.get("PCSX_IDEMPOTENT", "").lower() in ("1", "true", "yes", "on")


def _parse_seconds(text: str) -> float:
    if text.isascii() and text.isdigit():
        return float(text)
    milliseconds = parse_duration_ms(text)
    if milliseconds is None:
        raise Failed(f"'{text}' is not a valid number of seconds to wait")
    return milliseconds / 1000
