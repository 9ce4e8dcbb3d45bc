"""The terminal application of `pcsx monitor`, which polls the state twice a second in a thread.

`screen.py` generates the text. This module has the polling, the key bindings and their commands.
"""

import threading
from collections.abc import Callable, Sequence
from dataclasses import replace
from datetime import datetime
from typing import Any, Final

import click
from prompt_toolkit import Application
from prompt_toolkit.application import run_in_terminal
from prompt_toolkit.formatted_text import StyleAndTextTuples
from prompt_toolkit.key_binding import KeyBindings, KeyPressEvent
from prompt_toolkit.keys import Keys
from prompt_toolkit.layout import FormattedTextControl, Layout, Window
from prompt_toolkit.styles import Style

from pcsx.common.status_model import Status
from pcsx.errors import PcsxError
from pcsx.shell.invocation.runner import run_words
from pcsx.shell.monitor.screen import ScreenTarget, ScreenView, events_between, rows, targets

PERIOD_S: Final = 0.5
EVENTS_MAX: Final = 500
STYLE: Final = Style.from_dict(
    {
        "title": "bold",
        "good": "ansigreen",
        "warning": "bold",  # yellow is unreadable on white
        "critical": "ansired bold",
        "chosen": "reverse",
        "keys": "",
    }
)
ReadState = Callable[[], Status]
"""Returns the current state as `pcsx-status/1`; raises `PcsxError` if it cannot be read."""


class Monitor:
    """The live screen and its state."""

    def __init__(
        self,
        root: click.Group,
        options: list[str],
        read_state: ReadState,
        events: Sequence[str] = (),
        **terminal: Any,
    ) -> None:
        """Show the state from *read_state*. Keys run commands of *root*, preceded by *options*.

        *events* are lines about earlier events, oldest first.
        """
        self.root = root
        self.options = options
        self.read_state = read_state

        self.view = ScreenView()
        self.value: Status | None = None
        self.error = ""
        self.events: list[str] = list(events)
        self.typing: str | None = None
        """The filter text while it is being typed."""
        self.question: tuple[str, list[str]] | None = None
        """A pending yes/no question, and the command to run for yes."""

        self._done = threading.Event()
        self._refresh_lock = threading.Lock()
        self.app: Application[None] = Application(
            layout=Layout(Window(FormattedTextControl(self._text, focusable=True))),
            key_bindings=self._keys(),
            full_screen=True,
            style=STYLE,
            **terminal,
        )

    def run(self) -> None:
        """Show the screen until `q`."""
        self._refresh()
        thread = threading.Thread(target=self._poll, daemon=True)
        thread.start()
        try:
            self.app.run()
        finally:
            self._done.set()
            thread.join(PERIOD_S * 4)

    # --- reading the state

    def _poll(self) -> None:
        while not self._done.wait(PERIOD_S):
            if self._refresh():
                self.app.invalidate()

    def _refresh(self) -> bool:
        """Read the state once; return whether anything changed."""
        with self._refresh_lock:
            return self._update_state()

    def _update_state(self) -> bool:
        old_value = self.value
        old_error = self.error
        try:
            value = self.read_state()
        except PcsxError as error:
            self.error = str(error)
            return old_error != self.error

        self.error = ""
        now = datetime.now().astimezone()
        events = [f"{now:%H:%M:%S} {line}" for line in events_between(self.value, value)]
        self.events = [*self.events, *events][-EVENTS_MAX:]
        self.value = value

        # The timestamp `at` differs on every read, so it is ignored.
        old = {**old_value, "at": ""} if old_value is not None else None
        return old != {**value, "at": ""} or bool(old_error)

    # --- drawing

    def _text(self) -> StyleAndTextTuples:
        size = self.app.output.get_size()
        if self.value is None:
            return [
                ("class:critical", f"{self.error or 'The state is not known yet.'}\n"),
                ("", "Press q to quit."),
            ]

        lines = rows(
            self.value, self.events, self.view, height=size.rows, width=max(size.columns - 1, 1)
        )
        if self.error:
            lines[0] = (
                "critical",
                f"{self.error} (showing the last known state)"[: size.columns - 1],
            )
        if self.typing is not None:
            lines[-1] = ("title", f"/{self.typing}")
        if self.question is not None:
            lines[-1] = ("title", f"{self.question[0]} [y/n]")

        parts: StyleAndTextTuples = []
        for number, (style, line) in enumerate(lines):
            end = "\n" if number + 1 < len(lines) else ""
            parts.append((f"class:{style}" if style else "", line + end))
        return parts

    # --- keys

    def _target(self) -> ScreenTarget | None:
        selectable = targets(self.value, self.view) if self.value is not None else []
        return selectable[self.view.chosen] if self.view.chosen < len(selectable) else None

    def _keys(self) -> KeyBindings:
        keys = KeyBindings()

        @keys.add("c-c")
        def _stop(event: KeyPressEvent) -> None:
            event.app.exit()

        @keys.add("up")
        @keys.add("down")
        def _move(event: KeyPressEvent) -> None:
            by = -1 if event.key_sequence[0].key == "up" else 1
            count = len(targets(self.value, self.view)) if self.value is not None else 0
            self.view = self.view.moved(by, count)

        @keys.add("enter")
        @keys.add("escape", eager=True)
        @keys.add("backspace")
        @keys.add(Keys.Any)
        def _any(event: KeyPressEvent) -> None:
            self.press(event.key_sequence[0].key, event.data)

        return keys

    def press(self, key: str, text: str) -> None:
        """Handle *key*, which is part of the filter, the answer to a question, or a command."""
        if self.question is not None:
            question = self.question
            self.question = None
            if text == "y":
                self._run_command(question[1])
        elif self.typing is not None:
            self._edit_filter(key, text)
        elif text == "q":
            self.app.exit()
        elif text in ("n", "r", "e"):
            pane = {"n": "nodes", "r": "resources", "e": "events"}[text]
            self.view = self.view.toggled(pane)
        elif text == "f":
            self.view = replace(self.view, failures_only=not self.view.failures_only, chosen=0)
        elif text == "/":
            self.typing = self.view.filter
        elif text == "?":
            self._run_command(["monitor", "--help"])
        elif text in ("w", "s") or key in (Keys.Enter, Keys.ControlM):
            self._act_on_selection(text if text == "s" else "w")

    def _edit_filter(self, key: str, text: str) -> None:
        assert self.typing is not None
        if key in (Keys.Enter, Keys.ControlM, Keys.Escape):
            self.typing = None
            return
        if key in (Keys.Backspace, Keys.ControlH):
            self.typing = self.typing[:-1]
        elif text.isprintable():
            self.typing += text
        self.view = replace(self.view, filter=self.typing, chosen=0)

    def _act_on_selection(self, key: str) -> None:
        target = self._target()
        if target is None or self.value is None:
            return
        if key == "w":
            self._run_command(["why", target.name])
        elif key == "s" and target.kind == "node":
            node = next(entry for entry in self.value["nodes"] if entry["name"] == target.name)
            verb = "unstandby" if node["standby"] else "standby"
            what = "Allow resources to run again on" if node["standby"] else "Move all services off"
            self.question = (f"{what} {target.name}?", ["node", verb, target.name])

    def _run_command(self, words: list[str]) -> None:
        def run_and_pause() -> None:
            run_words(self.root, [*self.options, *words])
            click.pause("Press any key to go back.")
            self._refresh()  # the next key must see the effect of this one

        run_in_terminal(run_and_pause)
