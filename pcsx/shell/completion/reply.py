"""`pcsx completion reply`: suggestions for the completion scripts of bash, zsh and fish.

The scripts contain the command tree. They call this for everything that depends on the
configuration.
"""

from collections.abc import Sequence
from contextlib import suppress
from typing import Final

import click

from pcsx.errors import PcsxError
from pcsx.shell.completion.complete import LineAdviser
from pcsx.shell.completion.facts import CompletionFacts
from pcsx.shell.completion.places import Suggestion
from pcsx.shell.core.run import Run
from pcsx.shell.core.tree import Tree
from pcsx.shell.core.words import split_leading
from pcsx.shell.crm.lexer import quote
lazy from pcsx.cib.editable import unseal
lazy from pcsx.shell.agents.lookup import Agents
lazy from pcsx.shell.history.changes import history_of

CHANGES_MAX: Final = 30


def replies(root: click.Group, words: Sequence[str]) -> list[Suggestion]:
    """Return the suggestions that may replace the last of *words*.

    If the file or the cluster cannot be read, there are no suggestions and no error.
    """
    try:
        global_options, rest = split_leading(words[:-1])
    except PcsxError:
        return []
    run = Run([])
    run.take(global_options)
    facts = CompletionFacts()
    with suppress(PcsxError):
        _load_facts(facts, run)
    text = " ".join([*map(_quote_word, rest), words[-1] if words else ""])
    return list(LineAdviser(Tree(root), facts).advise((), text, may_query=True).offers)


def _load_facts(facts: CompletionFacts, run: Run) -> None:
    facts.agents = Agents(run)
    facts.changes = lambda: recent_changes(run)
    facts.load(unseal(run.cib()))


def recent_changes(run: Run) -> dict[str, str]:
    """Return the newest changes with their commands, or nothing if they cannot be read."""
    with suppress(PcsxError):
        return {
            record.name: record.change.command for record in history_of(run).newest(CHANGES_MAX)
        }
    return {}


def _quote_word(word: str) -> str:
    return word if "=" in word else quote(word)
