"""The interactive prompt: reads lines or a pasted file; completes, highlights and explains them.

This module only connects the shell to the terminal. `complete` generates the suggestions,
`interpreter` runs the lines, and `state` reads the cluster state that the prompt shows. A mark is a
highlighted range of the input, and a draft stores uncommitted changes on disk.
"""

import os
import re
import sys
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from typing import Any, Final

from prompt_toolkit import PromptSession
from prompt_toolkit.application import get_app, run_in_terminal
from prompt_toolkit.auto_suggest import AutoSuggestFromHistory
from prompt_toolkit.completion import CompleteEvent, Completer, Completion, ThreadedCompleter
from prompt_toolkit.document import Document
from prompt_toolkit.formatted_text import StyleAndTextTuples
from prompt_toolkit.history import FileHistory, History, InMemoryHistory
from prompt_toolkit.key_binding import KeyBindings, KeyPressEvent
from prompt_toolkit.lexers import Lexer
from prompt_toolkit.output import ColorDepth
from prompt_toolkit.styles import Style

from pcsx.cib.document import Cib
from pcsx.cib.editable import unseal
from pcsx.client import socket_path
from pcsx.errors import PcsxError, TimedOut
from pcsx.shell.base import user_dirs
from pcsx.shell.base.asking import choice, print_error
from pcsx.shell.completion.complete import Advice, LineAdviser
from pcsx.shell.completion.facts import CompletionFacts
from pcsx.shell.completion.marks import Mark, Marker
from pcsx.shell.completion.reply import recent_changes
from pcsx.shell.completion.typed import is_unfinished
from pcsx.shell.core.run import Run
from pcsx.shell.core.tree import Path, Tree
from pcsx.shell.core.words import split_leading
from pcsx.shell.editing.session import Session
from pcsx.shell.invocation.runner import run_guarded
from pcsx.shell.prompt.drafts import ShellDraft, abandoned_drafts
from pcsx.shell.prompt.interpreter import CONFIGURE, Interpreter
from pcsx.shell.prompt.questions import ask_commit, ask_leave, ask_resume, show_plan
from pcsx.shell.prompt.state import ANSWER_S, PromptState, new_failures, read_prompt_state
from pcsx.shell.sources.live import LiveSource
from pcsx.text.redact import redacted_words
lazy from pcsx.shell.agents.lookup import Agents

_EOF_MAX: Final = 3
"""After this many consecutive EOFs, the terminal is assumed to be gone."""
_SETTLE_S: Final = 2.0
"""How long a commit without --wait waits for immediate failures, in seconds."""

STYLE: Final = Style.from_dict(
    {
        "prompt": "bold ansigreen",
        "prompt.maintenance": "bold ansiyellow",
        "prompt.critical": "bold ansired",
        "level": "bold",
        "command": "bold ansicyan",
        "error": "ansired underline",
        "warning": "ansiyellow underline",
        "comment": "ansibrightblack",
        "bottom-toolbar": "noreverse bg:ansiblack ansiwhite",
        "bottom-toolbar.current": "bold underline",
        "bottom-toolbar.missing": "ansiyellow",
        "bottom-toolbar.error": "ansired",
        "bottom-toolbar.warning": "ansiyellow",
        "completion-menu.completion": "bg:ansibrightblack ansiwhite",
        "completion-menu.completion.current": "bg:ansicyan ansiblack",
        "completion-menu.meta.completion": "bg:ansiblack ansiwhite",
        "completion-menu.meta.completion.current": "bg:ansicyan ansiblack",
        "auto-suggestion": "ansibrightblack",
    }
)


class Prompt:
    """The interactive shell in a terminal."""

    def __init__(self, tree: Tree, options: Sequence[str], **terminal: Any) -> None:
        """Work on the cluster or file in *options*; *terminal* may replace the input and output."""
        self.options = list(options)
        self.interpreter = Interpreter(tree, options, leave=self._leave)
        self.interpreter.confirm = self._confirm
        self.interpreter.ask = lambda question: choice(question, "yn", default="n") == "y"

        self.facts = CompletionFacts()
        self.adviser = LineAdviser(tree, self.facts)
        self.marker = Marker(tree, self.facts)
        self.state = PromptState()
        self._pending = 0
        self._marks_cache: tuple[tuple[Path, str, int], list[Mark]] = (((), "", 0), [])
        self._last_read: Cib | None = None

        self._connect_facts()
        self.refresh()
        self._draft = ShellDraft.new(self._target())

        self.prompt: PromptSession[str] = PromptSession(
            message=self._message,
            multiline=True,
            prompt_continuation=self._continuation,
            completer=ThreadedCompleter(ShellCompleter(self)),
            complete_while_typing=True,
            auto_suggest=AutoSuggestFromHistory(),
            lexer=ShellLexer(self),
            history=self._history(),
            bottom_toolbar=self._toolbar,
            key_bindings=bindings(self),
            style=STYLE,
            color_depth=ColorDepth.DEPTH_1_BIT if _is_colorless(self.options) else None,
            reserve_space_for_menu=7,
            **terminal,
        )

    # --- the loop

    def loop(self, *, configures: bool = False) -> int:
        """Read lines until the end; return the exit status. *configures* begins at `configure`."""
        print(self.state.greeting)
        if configures:
            self.interpreter.path = CONFIGURE
        run_guarded(Run(self.options), lambda _: self._offer_drafts())

        eof_count = 0
        while not self.interpreter.ended and eof_count < _EOF_MAX:
            try:
                self.refresh()
                text = self.prompt.prompt()
                eof_count = 0
            except KeyboardInterrupt:
                continue
            except EOFError:
                eof_count += 1
                text = "quit"
            if text.strip():
                run_guarded(Run(self.options), lambda _, text=text: self._execute(text))  # type: ignore[misc]

        if self.interpreter.pending():
            print(
                "The changes have not been committed. The shell will offer to restore them the "
                "next time you start it."
            )
        return 0

    def _execute(self, text: str) -> None:
        commits = self.interpreter.commits
        try:
            self.interpreter.do(text)
        finally:
            self._store_draft()
        if self.interpreter.commits > commits and self._new_run().is_live:
            try:
                LiveSource(ANSWER_S).settle(_SETTLE_S)
            except TimedOut:
                print("The cluster is still applying the changes. Run status to see the progress.")
            if self.interpreter.ended:
                self.refresh()

    def _target(self) -> str:
        """Return the file or the daemon that this shell works on."""
        with suppress(PcsxError):
            if (file := self._new_run().file) is not None:
                return os.path.realpath(file)
        return socket_path()

    def _offer_drafts(self) -> None:
        for draft in abandoned_drafts(self._target()):
            if ask_resume(self.interpreter, draft):
                self._draft = draft
                return

    def _store_draft(self) -> None:
        if self.interpreter.pending():
            session = self.interpreter.level.session
            self._draft.store(session.base, session.document())
        else:
            self._draft.delete()
            self._draft = ShellDraft.new(self._target())

    def refresh(self) -> None:
        """Read the state and the configuration again; report resources that have failed since."""
        run = self._new_run()
        self.state, document = read_prompt_state(run)
        if document is not None:
            if self._last_read is not None:
                for text in new_failures(self._last_read, document):
                    run.warn(text)
            self._last_read = document
        self._pending = self.interpreter.pending()
        self._marks_cache = (((), "", 0), [])
        if self.interpreter.is_open:
            self.facts.load(self.interpreter.level.session.workspace.root, self.state.nodes)
        elif document is not None:
            self.facts.load(unseal(document), self.state.nodes)

    def _new_run(self) -> Run:
        run = Run(self.options)
        run.take(split_leading(self.options)[0])
        return run

    def _connect_facts(self) -> None:
        self.facts.agents = Agents(self._new_run())
        self.facts.changes = lambda: recent_changes(self._new_run())

    def _history(self) -> History:
        """Return the history of this user's lines for this cluster, without secrets."""
        name = re.sub(r"[^\w.-]", "_", self.state.name or "none")
        path = user_dirs.directory("history") / name
        try:
            path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            path.touch(mode=0o600)
        except OSError:
            return InMemoryHistory()
        return SecretFreeHistory(str(path))

    def _confirm(self, session: Session) -> bool:
        self._store_draft()  # the changes may be in the same paste as the commit
        return ask_commit(session)

    def _leave(self) -> bool:
        self._store_draft()
        return ask_leave(self.interpreter)

    # --- display

    def marks(self, text: str) -> list[Mark]:
        """Return the marks of *text*, from a cache, since drawing asks for them several times."""
        key = (self.interpreter.path, text, self.facts.agents_known)
        if self._marks_cache[0] != key:
            self._marks_cache = (key, self.marker.marks(self.interpreter.path, text))
        return self._marks_cache[1]

    def refresh_marks(self) -> None:
        """Highlight the text again, because more agent metadata is cached now.

        prompt_toolkit caches the result of a lexer, so this installs a new lexer.
        """
        self.prompt.lexer = ShellLexer(self)

    def _message(self) -> StyleAndTextTuples:
        style = f"class:prompt.{self.state.severity}" if self.state.severity else "class:prompt"
        parts: StyleAndTextTuples = [(style, self.state.prompt)]
        level = " ".join(self.interpreter.path)
        pending = self._pending
        if level or pending:
            count = f"(+{pending})" if pending else ""
            parts.append(("class:level", f" {level or 'configure'}{count}"))
        return [*parts, ("", "> ")]

    def _continuation(self, width: int, line: int, wrapped: int) -> StyleAndTextTuples:
        return [("class:comment", "." * max(width - 1, 0) + " ")]

    def _toolbar(self) -> StyleAndTextTuples:
        app = get_app()
        text = app.current_buffer.document.text_before_cursor
        columns = app.output.get_size().columns
        path = self.interpreter.path
        advice = self.adviser.advise(path, text)
        marks = self.marks(app.current_buffer.text)
        return toolbar(advice, marks, columns)


def toolbar(advice: Advice, marks: Iterable[Mark], columns: int) -> StyleAndTextTuples:
    """Return two lines: the usage with the current argument marked, and a description of it."""
    parts = list(advice.synopsis)
    current = next((n for n, (_, is_current) in enumerate(parts) if is_current), len(parts))

    # Drop arguments after the command's name until the current one is visible.
    while len(parts) > 1 and sum(len(text) for text, _ in parts[: current + 2]) > columns - 4:
        parts.pop(1)
        current -= 1

    line: StyleAndTextTuples = []
    columns_left = columns - 1
    for text, is_current in parts:
        if columns_left <= 0:
            break
        line.append(("class:bottom-toolbar.current" if is_current else "", text[:columns_left]))
        columns_left -= len(text)

    problems = [mark for mark in marks if mark.why]
    if problems:
        style = f"class:bottom-toolbar.{problems[-1].kind.value}"
        line.append((style, f"\n{problems[-1].why}"[:columns]))
    elif advice.missing:
        needed = f"\nstill needed: {', '.join(advice.missing)}"
        line.append(("class:bottom-toolbar.missing", needed[:columns]))
    else:
        line.append(("", f"\n{advice.help}"[:columns]))
    return line


class SecretFreeHistory(FileHistory):
    """A history that does not store lines with secrets."""

    def store_string(self, string: str) -> None:
        """Store the line for later sessions, unless it may contain a secret."""
        if " ".join(redacted_words(string.split())) == " ".join(string.split()):
            with suppress(OSError):
                super().store_string(string)


class ShellCompleter(Completer):
    """The suggestions in the menu, with their meaning in a second column."""

    def __init__(self, app: Prompt) -> None:
        """Use the suggestions of *app*."""
        self._app = app

    def get_completions(
        self, document: Document, complete_event: CompleteEvent
    ) -> Iterable[Completion]:
        """Yield the suggestions for the position of the cursor."""
        text = document.text_before_cursor
        known = self._app.facts.agents_known
        advice = self._app.adviser.advise(self._app.interpreter.path, text, may_query=True)
        if self._app.facts.agents_known != known:
            self._app.refresh_marks()
        for offer in advice.offers:
            yield Completion(
                offer.text + (" " if offer.ends_word else ""),
                advice.start - len(text),
                display=offer.text,
                display_meta=offer.meaning,
            )


class ShellLexer(Lexer):
    """Colours for commands, errors and warnings."""

    def __init__(self, app: Prompt) -> None:
        """Use the marks of *app*."""
        self._app = app

    def lex_document(self, document: Document) -> Callable[[int], StyleAndTextTuples]:
        """Return the function that returns the styled parts of each line."""
        text = document.text
        marks = self._app.marks(text)
        starts = [0]
        for line in document.lines:
            starts.append(starts[-1] + len(line) + 1)

        def line_of(number: int) -> StyleAndTextTuples:
            if number >= len(document.lines):
                return []
            line = document.lines[number]
            start = starts[number]
            return styled(line, start, marks)

        return line_of


def styled(line: str, start: int, marks: Sequence[Mark]) -> StyleAndTextTuples:
    """Return *line*, which begins at *start* in the text, split into parts by the marks."""
    if line.lstrip().startswith("#"):
        return [("class:comment", line)]
    parts: StyleAndTextTuples = []
    position = 0
    for mark in marks:
        begin = max(mark.start - start, position)
        end = min(mark.end - start, len(line))
        if begin >= end:
            continue
        parts += [("", line[position:begin]), (f"class:{mark.kind.value}", line[begin:end])]
        position = end
    return [*parts, ("", line[position:])]


def bindings(app: Prompt) -> KeyBindings:
    """Return the shell's own key bindings."""
    keys = KeyBindings()

    @keys.add("enter")
    def _enter(event: KeyPressEvent) -> None:
        buffer = event.current_buffer
        if buffer.complete_state is not None and buffer.complete_state.current_completion:
            buffer.complete_state = None
        elif is_unfinished(buffer.text):
            buffer.insert_text("\n")
        else:
            buffer.validate_and_handle()

    @keys.add("?")
    def _question(event: KeyPressEvent) -> None:
        buffer = event.current_buffer
        before = buffer.document.text_before_cursor
        if before.strip() and not before.endswith(" "):
            buffer.insert_text("?")
        else:
            _run_above_prompt(lambda: app.interpreter.do(f"{before} ?"))

    def words(event: KeyPressEvent) -> str:
        return event.current_buffer.document.text_before_cursor.strip()

    @keys.add("f1")
    def _help(event: KeyPressEvent) -> None:
        before = words(event)
        _run_above_prompt(lambda: app.interpreter.do(f"{before} ?"))

    @keys.add("f2")
    def _agent(event: KeyPressEvent) -> None:
        agent = next((word for word in words(event).split() if ":" in word), "")
        if agent:
            noun = "stonith" if agent.startswith("stonith:") else "resource"
            _run_above_prompt(lambda: app.interpreter.run_program([noun, "describe", agent]))

    @keys.add("f3")
    def _diff(event: KeyPressEvent) -> None:
        _run_above_prompt(lambda: app.interpreter.do("/configure diff"))

    @keys.add("f4")
    def _plan(event: KeyPressEvent) -> None:
        _run_above_prompt(lambda: show_plan(app.interpreter.level.session))

    @keys.add("f5")
    def _status(event: KeyPressEvent) -> None:
        _run_above_prompt(lambda: app.interpreter.run_program(["status"]))

    @keys.add("f8")
    def _edit(event: KeyPressEvent) -> None:
        event.current_buffer.open_in_editor()

    return keys


def _run_above_prompt(work: Callable[[], object]) -> None:
    """Run *work*, which prints text, above the prompt."""

    def run_and_report() -> None:
        try:
            work()
        except PcsxError as error:
            print_error(error)

    run_in_terminal(run_and_report)


def _is_colorless(options: Sequence[str]) -> bool:
    """Return whether to print without colours."""
    if os.environ.get("CLICOLOR_FORCE"):
        return False
    return "--no-color" in options or bool(os.environ.get("NO_COLOR")) or not sys.stdout.isatty()
