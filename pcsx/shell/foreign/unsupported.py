"""Stubs for commands of pcs and crmsh that pcsx does not need.

There are two kinds. If another command achieves the goal, the stub names it and exits with status
1. If the cluster does the work automatically, the stub says so, changes nothing and exits with
status 0, provided that this node is in a cluster.
"""

from collections.abc import Callable, Mapping
from typing import Final

from pcsx.change.intent import Intent
from pcsx.errors import NotSupported
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import FLAGS, IGNORED, VALUES, Command, CommandGroup
lazy from pcsx.protocol import GetStatus

ANY: Final = dict.fromkeys((*FLAGS, *VALUES), IGNORED)
"""Commands that do nothing accept every option that a script may give."""

type _Body = Callable[[Run, list[str]], None]


def register(level: CommandGroup, texts: Mapping[str, tuple[str, str]]) -> None:
    """Add commands to *level* that exit with status 1, each with the reason and the alternative."""
    for word, (reason, advice) in texts.items():
        _add_stub(level, word, _make_refusal(reason, advice), reason)


def register_no_ops(level: CommandGroup, texts: Mapping[str, str]) -> None:
    """Add no-op commands to *level* for what the cluster does automatically, with messages."""
    for word, text in texts.items():
        _add_stub(level, word, _make_no_op(text), text)


def report_no_op(run: Run, text: str) -> None:
    """Print *text*, which explains why nothing has to be done; raises if there is no cluster."""
    run.live_only("it requires a running cluster")
    run.source.call(GetStatus())
    run.mark_no_change()
    run.print(text)


def _add_stub(level: CommandGroup, word: str, body: _Body, reason: str) -> None:
    body.__doc__ = f"{reason[0].upper()}{reason[1:]}."
    *path, last = word.split()
    for part in path:
        child = level.commands.get(part)
        assert isinstance(child, CommandGroup), (level.name, part)
        level = child
    command = Command(last, body, usage="[WORD]...", options=ANY, intent=Intent.READS)
    command.hidden = True
    level.add_command(command)


def _make_refusal(reason: str, advice: str) -> _Body:
    def body(run: Run, words: list[str]) -> None:
        raise NotSupported(reason, advice)

    return body


def _make_no_op(text: str) -> _Body:
    def body(run: Run, words: list[str]) -> None:
        report_no_op(run, text)

    return body
