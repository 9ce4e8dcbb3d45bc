"""Execute the lines of the interactive shell and of scripts.

As in crmsh, the shell is at a level of the command tree, such as `resource`. A command runs exactly
as from a command line, except at the level `configure`: there, definitions and editing commands
change a working copy, which is committed as one transaction. At another level, `configure …` is a
transaction of its own, unless there are uncommitted changes.
"""

import shlex
import shutil
import sys
import tempfile
import textwrap
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Final

from pcsx.errors import Failed, Finding, PcsxError, Refused, did_you_mean
from pcsx.shell.base.asking import print_error
from pcsx.shell.base.called import is_called
from pcsx.shell.core.levels import LEVELS, listing
from pcsx.shell.core.overview import all_commands
from pcsx.shell.core.run import Run
from pcsx.shell.core.tree import WORDS, CommandMatch, Path, Tree
from pcsx.shell.core.words import split_leading
from pcsx.shell.crm.lexer import LogicalLine, lines
from pcsx.shell.crm.reading import READERS, read_definition
from pcsx.shell.crm.synopsis import DEFINITIONS
from pcsx.shell.editing.other_authors import follow
from pcsx.shell.invocation.runner import begin_verification, run_words
from pcsx.shell.prompt.pipes import run_piped, split_pipe
from pcsx.shell.prompt.transaction import Ask, CommandGate
lazy from pcsx.shell.compat.crm import run_with_tools
lazy from pcsx.shell.compat.host import LocalHost
lazy from pcsx.shell.crm.definition import Definition
lazy from pcsx.shell.editing.level import ConfigureLevel
lazy from pcsx.shell.editing.session import Session
lazy from pcsx.shell.foreign.crm_words import as_pcsx, translate_crm_command

UP: Final = ("up", "back", "end", "..")
QUIT: Final = ("quit", "exit", "bye")
CONFIGURE: Final[Path] = ("configure",)

Leave = Callable[[], bool]
"""Asks what to do with uncommitted changes; returns whether the level may be left."""


class Interpreter:
    """The state between lines: the level, and the working copy if there is one."""

    def __init__(self, tree: Tree, options: Sequence[str], *, leave: Leave | None = None) -> None:
        """Start at the root level; *options* (such as `-f FILE`) apply to every command.

        If *leave* is missing, as in a script, leaving `configure` commits the changes.
        """
        self.tree = tree
        self.options = list(options)
        self.path: Path = ()
        self.ended = False
        self.confirm: Callable[[Session], bool] | None = None
        """Shows what a commit would do and asks for confirmation; a script has none."""
        self.ask: Ask | None = None
        """Asks before a command at the level `configure` bypasses the working copy; None in a
        script.
        """
        self.commits = 0
        """How many working copies were committed."""
        self._leave = leave
        self._is_undoing = False
        """The last command undid a line, so one `undo` too many must not undo a committed change.
        """
        self._level: ConfigureLevel | None = None

    # --- the working copy

    @property
    def level(self) -> ConfigureLevel:
        """Return the `configure` level, which is opened if necessary."""
        if self._level is None:
            run = Run([*self.options, "configure"], begin_verification=begin_verification)
            run.take(split_leading(self.options)[0])
            self._level = ConfigureLevel(run, self.confirm)
        return self._level

    @property
    def is_open(self) -> bool:
        """Return whether a working copy is open."""
        return self._level is not None

    def pending(self) -> int:
        """Return the number of definitions that differ from the committed ones."""
        if self._level is None:
            return 0
        return self._level.session.count_changes()

    def drop(self) -> None:
        """Discard the working copy."""
        self._level = None

    def commit(self, words: Sequence[str] = ()) -> None:
        """Commit the working copy with the options *words*; at a prompt, ask first."""
        level = self.level
        level.run.record_as([*self.options, "configure", "commit"])
        if not level.session.changed:
            level.run.note("There is nothing to commit.")
            return
        level.commit(list(words))
        if not level.session.changed:  # otherwise the user has declined
            self.commits += 1

    def fresh_session(self) -> Session:
        """Return the working copy, merged with what others have committed so far."""
        if self._level is not None:
            follow(self._level.session)
        return self.level.session

    # --- lines

    def do(self, text: str) -> int:
        """Run the lines of *text* one by one until one fails; return its exit status."""
        try:
            parsed = list(lines(text))
        except Refused as error:
            return print_error(error)

        while parsed and not self.ended:
            batch = self._leading_definitions(parsed)
            if batch:
                del parsed[: len(batch)]
                status = self._run_reporting_errors(lambda batch=batch: self.define(batch))  # type: ignore[misc]
            else:
                line = parsed.pop(0)
                status = self._run_reporting_errors(lambda line=line: self.do_line(line))  # type: ignore[misc]
            if status:
                return status
        return 0

    def _leading_definitions(self, parsed: Sequence[LogicalLine]) -> list[LogicalLine]:
        """Return the definitions at the beginning of *parsed*, which are applied together.

        Pasted definitions are accepted on every level, because only `configure` has such lines.
        """
        batch: list[LogicalLine] = []
        for line in parsed:
            if line.words[0].lower() not in READERS or line.words[-1] == "?":
                break
            batch.append(line)
        first_words = [line.words[0] for line in batch]
        return batch if self.tree.pasted_level(self.path, first_words) == CONFIGURE else []

    def _run_reporting_errors(self, work: Callable[[], int | None]) -> int:
        try:
            return work() or 0
        except PcsxError as error:
            return print_error(error)

    def define(self, batch: Sequence[LogicalLine]) -> int:
        """Apply the definitions of *batch* to the working copy: all or none."""
        session = self.fresh_session()
        definitions: list[Definition] = []
        findings: list[Finding] = []
        for line in batch:
            try:
                definitions.append(read_definition(line, session.find_agent))
            except Refused as error:
                findings += error.findings
        if findings:
            raise Refused(findings)

        more = f" (and {len(batch) - 1} more)" if len(batch) > 1 else ""
        with session.one_line(f"{batch[0].raw}{more}"):
            session.add(definitions)
        self.path = CONFIGURE
        return 0

    def do_line(self, line: LogicalLine) -> int | None:
        """Run one line."""
        word = line.words[0]
        rest = list(line.words[1:])

        if pipe := self._pipe_of(line):
            return run_piped(lambda: self.do(pipe[0]), pipe[1])
        if word == "?" or line.words[-1] == "?":
            return self.help([w for w in line.words if w != "?"])
        if word == "help":
            return self.help(rest)
        if word in UP and not rest:
            return self.up()
        if word in QUIT and not rest:
            return self.quit()
        if word == "ls" and not rest:
            return self.list_words()
        if word == "cd":
            return self.change_level(rest)
        return self.run(line)

    def _pipe_of(self, line: LogicalLine) -> tuple[str, str] | None:
        """Return the two sides of a pipe. A bar in XML or in a comment is text."""
        if "xml" in line.words[:2] and "<" in line.raw:
            return None
        return split_pipe(line.raw) if any(w.startswith("|") for w in line.words) else None

    def run(self, line: LogicalLine) -> int | None:
        """Run the command in *line*, or change to the level that it names."""
        words = list(line.words)
        if words[0].startswith("-"):
            return self.run_program(words)
        if words == ["/"]:
            return self.go(())

        was_undoing = self._is_undoing
        self._is_undoing = False
        if words == ["undo"] and self.path == CONFIGURE and (self._has_edits() or was_undoing):
            self._is_undoing = True
            return self.undo_line()

        if is_called("crm") and (status := self._run_with_tools(words)) is not None:
            return status
        match = self.tree.find(self.path, words)
        is_unknown_here = match.path == self.path and not match.used
        if is_unknown_here:
            try:
                match = self._find_at_root(match, words)
            except Refused:
                translated = translate_crm_command([*self.path, *words])
                translated = translated or translate_crm_command(words)
                if translated is None:
                    raise
                return self.run(replace(line, words=tuple(translated)))

        return self._run_match(line, match)

    def _run_match(self, line: LogicalLine, match: CommandMatch) -> int | None:
        """Run the command of *line* that the command tree has found as *match*."""
        if match.path[:1] == CONFIGURE and match.path != CONFIGURE:
            return self.run_configure(line, match)
        if match.is_level and not match.rest and match.path != ("status",):
            return self.go(match.path)
        if match.path == ("simulate",) and self.pending():
            return self.simulate(match.rest)
        if match.path == ("cib", "use"):
            if self.pending():
                raise Failed("there are uncommitted changes", "Run commit or refresh first.")
            self.drop()

        words = [*self._command_words(match), *match.rest]
        if is_called("crm") and match.path[:1] in (("resource",), ("node",), ("maintenance",)):
            return self._run_as_crm(words)
        return self.run_program(words)

    def _run_as_crm(self, words: list[str]) -> int | None:
        """Run a command with the meaning that its *words* have in crmsh."""
        if (status := self._run_with_tools(words, is_absolute=True)) is not None:
            return status
        crm_words = as_pcsx([*(word for word in self.options if word == "--force"), *words])
        if crm_words[0].startswith("!"):  # it stands for one of Pacemaker's tools
            return self.run_program(translate_crm_command(words) or words)
        return self.run_program(crm_words)

    def _run_with_tools(self, words: list[str], *, is_absolute: bool = False) -> int | None:
        """Run a line for which crmsh calls a Pacemaker tool, as if it were the arguments of `crm`.

        Return None for any other line.
        """
        command = words if is_absolute else [*self.path, *words]
        if command[0] not in ("resource", "rsc", "node", "maintenance", "status", "st"):
            return None
        if self.path == CONFIGURE:  # a tool would change the cluster before the commit
            return None

        host = LocalHost(lambda argv: run_words(self.tree.root, argv))
        result = run_with_tools(host, self.options, command, self._file() or "")
        if result is None:
            return None

        print(result.stdout, end="", flush=True)
        print(result.stderr, end="", file=sys.stderr)
        if not self._has_edits():
            self.drop()
        return result.status

    def _has_edits(self) -> bool:
        return self._level is not None and (self._level.session.can_undo or bool(self.pending()))

    def simulate(self, words: Sequence[str]) -> int:
        """Simulate the working copy with the cluster's present status."""
        with tempfile.NamedTemporaryFile(prefix="pcsx-", suffix=".xml") as file:
            file.write(self.fresh_session().document().to_bytes())
            file.flush()
            return self.run_program(["-f", file.name, "simulate", "--run", *words])

    def undo_line(self) -> int:
        """Undo the last line that changed the working copy; the cluster is not changed."""
        run = self.level.run
        line = self.level.session.undo_line()
        if not line and not self.pending():
            raise Failed(
                "there are no more lines to undo", "To undo the cluster's last change: /undo"
            )
        if not line:
            raise Failed(
                "this line cannot be undone on its own", "Run refresh to discard all changes."
            )
        follow(self.level.session, quietly=True)
        run.note(f"Undone in the working copy: {line}")
        return 0

    def _command_words(self, match: CommandMatch) -> list[str]:
        """Return the full words of the matched command."""
        return list(match.path)

    def _find_at_root(self, match: CommandMatch, words: Sequence[str]) -> CommandMatch:
        """Retry *words* at the root, since this level has no such command; raise `Refused`."""
        if self.path:
            root = self.tree.find((), words)
            if root.used:
                return root
        names = [name for name, _ in self.tree.words(self.tree.level(self.path))]
        if words[0].lower() in READERS:
            hint = (
                "This looks like a configuration statement. To enter it, type: configure "
                f"{words[0]} ..."
            )
        else:
            hint = did_you_mean(words[:1], names)
            hint = hint or (
                "Type ls to list the commands at this level, or help for their descriptions."
            )
        where = f" at the {' '.join(self.path)} level" if self.path else ""
        text = f"unknown command '{words[0]}'{where}"
        raise Refused([Finding.error("unknown-command", words[0], text, hint=hint)])

    def run_program(self, words: Sequence[str]) -> int:
        """Run one command as from a command line; in `configure`, on the working copy."""
        argv = [*self.options, *words]
        if self.path == CONFIGURE:
            gate = CommandGate(self.fresh_session, self.ask, self._file())
            status = run_words(self.tree.root, argv, gate.admit)
            if status == 0:
                gate.keep_result(shlex.join(words))
        else:
            status = run_words(self.tree.root, argv)
        if self._has_edits():  # the command may have changed the configuration
            follow(self.level.session, quietly=True)
        else:
            self.drop()
        return status

    def _file(self) -> str | None:
        """Return the file that the shell works on, or None for the running cluster."""
        run = Run(self.options)
        run.take(split_leading(self.options)[0])
        return run.file

    def run_configure(self, line: LogicalLine, match: CommandMatch) -> int | None:
        """Run a line of the level `configure`, typed there or on another level."""
        is_outside = self.path != CONFIGURE
        pending_before = self.pending()
        word = match.path[-1]
        rest = list(match.rest)

        if word == "quit":
            return self.up()
        if word == "commit":
            self.commit(rest)
            return 0

        session = self.fresh_session()
        level = self.level
        level.run.record_as([*self.options, "configure", word, *rest])
        words = (word, *rest)
        if word == "xml":  # the lexer would remove the quotes of attributes
            words = ("xml", line.raw.partition("xml ")[2].strip())
        logical = LogicalLine(words, 1, " ".join(words), line.comments)

        with session.one_line(line.raw):
            if not level.do_command(word, rest):
                session.add([read_definition(logical, session.find_agent)])

        # At another level, the line is a transaction of its own, unless one is open already.
        if is_outside and not pending_before and self.pending():
            try:
                self.commit(["-y"])
            except PcsxError:
                if word == "edit":  # Keep the user's edits, which are too much work to retype.
                    self.path = CONFIGURE
                else:
                    self.drop()
                raise
        elif is_outside and self.pending() > pending_before:
            level.run.note("The definition was added to the uncommitted changes.")
        return 0

    # --- levels

    def go(self, path: Path) -> int:
        """Change to the level *path*; ask about uncommitted changes when `configure` is left."""
        if self.path == CONFIGURE and path != CONFIGURE and not self._confirm_leave():
            return 0
        self.path = path
        return 0

    def up(self) -> int:
        """Change to the level above."""
        if not self.path and self._leave is None:
            return self.quit()
        return self.go(self.path[:-1])

    def quit(self) -> int:
        """End the shell; ask about uncommitted changes first."""
        if self._confirm_leave():
            self.ended = True
        return 0

    def _confirm_leave(self) -> bool:
        if not self.pending():
            self._level = None
            return True
        if self._leave is None:
            self.commit()
            return True
        return self._leave()

    def change_level(self, words: Sequence[str]) -> int:
        """Change to the level in *words*: `cd ..`, `cd /resource`, `cd resource/group`."""
        path = self.path
        parts = [part for word in words for part in word.split("/") if part]
        if not words or words[0].startswith("/"):
            path = ()

        for part in parts:
            if part == "..":
                path = path[:-1]
                continue
            step = self.tree.step(self.tree.level(path), part)
            if step is None or not hasattr(step[1], "list_commands"):
                names = [name for name, _ in self.tree.words(self.tree.level(path))]
                raise Refused([Finding.no_such("unknown-level", "level", part, names)])
            path = (*path, step[0])
        return self.go(path)

    # --- help

    def list_words(self) -> int:
        """Print the commands of this level."""
        names = [name for name, _ in self.tree.words(self.tree.level(self.path))]
        width = shutil.get_terminal_size().columns
        print(textwrap.fill("  ".join(names), width, break_on_hyphens=False))
        return 0

    def help(self, words: Sequence[str]) -> int:
        """Print the help for *words*, or the commands of this level."""
        if words and words[0] in WORDS:
            print(WORDS[words[0]])
            return 0

        match = self.tree.find(self.path, words)
        if words and not match.used:
            match = self._find_at_root(match, words)
        if not match.is_level:
            return self.run_program([*self._command_words(match), "--help"])

        print(" ".join((match.command.help or "").split("\n\n")[0].split()))
        commands = self.tree.words(self.tree.level(match.path))
        if not match.path:
            print("\n".join(all_commands()))
        elif len(match.path) == 1 and match.path[0] in LEVELS:
            print("", *listing(match.path[0], dict(commands)), sep="\n")
        else:
            definitions = DEFINITIONS if match.path == CONFIGURE else ()
            _print_group("Definitions", [entry for entry in commands if entry[0] in definitions])
            _print_group("Commands", [entry for entry in commands if entry[0] not in definitions])
        if match.path == self.path:
            _print_group("Available at every level", list(WORDS.items()))
        return 0


def _print_group(title: str, commands: Sequence[tuple[str, str]]) -> None:
    if not commands:
        return
    print(f"\n{title}")
    width = max(len(name) for name, _ in commands)
    columns = shutil.get_terminal_size().columns - 1
    for name, text in commands:
        lead = f"  {name:{width}}  "
        print(textwrap.fill(text, columns, initial_indent=lead, subsequent_indent=" " * len(lead)))


def run_script(tree: Tree, options: Sequence[str], text: str, *, level: str = "") -> int:
    """Run the lines of *text*, beginning on *level*, until one fails, and return the exit status.

    Uncommitted changes are committed at the end, as crm does.
    """
    interpreter = Interpreter(tree, options)
    status = interpreter.change_level([level])
    if status == 0:
        status = interpreter.do(text)
    if status == 0 and not interpreter.ended:
        status = interpreter._run_reporting_errors(interpreter.quit)
    return status
