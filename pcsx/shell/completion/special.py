"""Completion of words that are not in the configuration: changes, recipes, error codes."""

from collections.abc import Iterator, Sequence
from typing import Final

from pcsx.shell.completion.facts import RESOURCES, CompletionFacts
from pcsx.shell.completion.places import Suggestion
lazy from pcsx.shell.core.codes import all_meanings
lazy from pcsx.shell.services.recipes.catalog import RECIPES

SPECIAL_COMMANDS: Final = frozenset(("why", "undo", "redo", "history", "recipe", "explain", "demo"))
"""The commands that this module completes."""


def offers(
    path: Sequence[str], words: Sequence[str], facts: CompletionFacts
) -> Iterator[Suggestion]:
    """Yield the suggestions for the next argument after *words* of the command *path*."""
    match [*path, *words]:
        case ["why"]:
            for configured in facts.of_kinds(*RESOURCES, "node"):
                yield Suggestion(configured.id, configured.text)
        case ["undo" | "redo" | "history"]:
            for name, command in facts.changes().items():
                yield Suggestion(name, command)
            if path[0] == "history":
                yield from offers(["why"], (), facts)
        case ["recipe", "release"]:
            for configured in facts.of_kinds("clone"):
                yield Suggestion(configured.id, configured.text)
        case ["recipe", "run" | "show"]:
            for recipe in RECIPES.values():
                yield Suggestion(recipe.name, recipe.summary)
        case ["recipe", "run" | "show", name, *arguments] | [
            "recipe",
            "app" as name,
            _,
            *arguments,
        ]:
            taken = {word.partition("=")[0] for word in arguments}
            if name in RECIPES:
                for value in RECIPES[name].spec_type.user_keys().values():
                    if value.name not in taken:
                        star = "* " if value.default is None else ""
                        yield Suggestion(f"{value.name}=", f"{star}{value.text}", ends_word=False)
        case ["explain", *_]:
            for code, text in all_meanings().items():
                yield Suggestion(code, text.partition("\n")[0])
        case ["demo"]:
            yield from (Suggestion(word) for word in ("kill", "start", "status", "stop"))
        case ["demo", "kill" | "start"]:
            yield from (Suggestion(f"n{number}") for number in (1, 2, 3))
