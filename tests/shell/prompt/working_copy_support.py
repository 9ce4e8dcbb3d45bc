"""Helpers that `test_working_copy.py` shares with other tests."""

from pcsx import cli
from pcsx.shell.core.tree import Tree
from pcsx.shell.prompt.interpreter import Interpreter
from pcsx.shell.prompt.questions import ask_commit, ask_leave
from tests.shell.support import Ran


class Person:
    """A person at the prompt. An answer may be a function: it acts, then returns the answer."""

    def __init__(self, options, capture, monkeypatch):
        self.capture = capture
        self.monkeypatch = monkeypatch
        self.interpreter = Interpreter(
            Tree(cli.root), options, leave=lambda: ask_leave(self.interpreter)
        )
        self.interpreter.confirm = ask_commit

    def __call__(self, text, *answers):
        return self.answers(lambda: self.interpreter.do(text), *answers)

    def answers(self, work, *answers):
        left = list(answers)

        def answer(question):
            print(question)
            given = left.pop(0)
            return given() if callable(given) else given

        self.monkeypatch.setattr("builtins.input", answer)
        self.capture()
        status = work()
        assert not left
        return Ran(status, *self.capture())

    def pending(self):
        return self.interpreter.pending()
