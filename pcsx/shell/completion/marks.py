"""Highlight the line that is being typed: command words, unknown ids, and invalid values.

A `Mark` is one highlighted range. An error is something that the command would refuse. A warning
would be accepted, but is probably a mistake.
"""

from collections.abc import Iterator, Sequence
from enum import StrEnum

from pcsx.cib.properties.options import FENCING
from pcsx.common.lean import dataclass
from pcsx.errors import Refused
from pcsx.shell.completion.facts import CompletionFacts
from pcsx.shell.completion.places import (
    KIND_WORDS,
    OPTION_TABLES,
    CursorPosition,
    kinds_of,
    metadata_for,
    option_table_name,
)
from pcsx.shell.completion.typed import TypedLine, TypedWord, typed_lines
from pcsx.shell.core.tree import WORDS, CommandMatch, Path, Tree
from pcsx.shell.core.usage import Reading, UsageItem, grammar
from pcsx.values import parse_duration_ms


class MarkKind(StrEnum):
    """The kinds of marks."""

    COMMAND = "command"
    ERROR = "error"
    WARNING = "warning"


@dataclass(frozen=True, slots=True)
class Mark:
    """A highlighted range of the text; *why* explains an error or a warning."""

    start: int
    end: int
    kind: MarkKind
    why: str = ""


class Marker:
    """Highlights lines that are typed at a level of the command *tree*, using *facts*."""

    def __init__(self, tree: Tree, facts: CompletionFacts) -> None:
        """Take the tree of commands and the facts of the configuration."""
        self.tree = tree
        self.facts = facts

    def marks(self, path: Path, text: str) -> list[Mark]:
        """Return the marked words of *text*, except the one that is being typed."""
        lines = typed_lines(text)
        # The second word of an earlier line may be an id that it defines, as in `primitive ID`.
        new_ids = {line.texts[1] for line in lines[:-1] if len(line.words) > 1}
        first_words = [line.texts[0] for line in lines if line.words]
        path = self.tree.pasted_level(path, first_words)
        marks: list[Mark] = []
        for number, line in enumerate(lines):
            is_typing = number == len(lines) - 1 and not line.after_blank
            marks += self._line_marks(path, line, new_ids, is_last_word_incomplete=is_typing)
        return marks

    def _line_marks(
        self, path: Path, line: TypedLine, new_ids: set[str], *, is_last_word_incomplete: bool
    ) -> Iterator[Mark]:
        typed = list(line.words)
        if not typed or typed[0].word in (*WORDS, "?", "..", "back", "end", "exit", "bye"):
            return

        try:
            match = self.tree.find(path, line.texts)
        except Refused as error:
            if len(typed) > 1 or not is_last_word_incomplete:
                yield Mark(typed[0].start, typed[0].end, MarkKind.ERROR, str(error))
            return

        for typed_word in typed[: match.used]:
            yield Mark(typed_word.start, typed_word.end, MarkKind.COMMAND)
        rest = typed[len(typed) - len(match.rest) :] if match.rest else []

        if match.is_level:
            is_being_typed = is_last_word_incomplete and len(rest) == 1
            if rest and not rest[0].word.startswith("-") and not is_being_typed:
                why = f"unknown command '{rest[0].word}'"
                if match.path:
                    why += f" at the {' '.join(match.path)} level"
                yield Mark(rest[0].start, rest[0].end, MarkKind.ERROR, why)
            return

        yield from self._argument_marks(
            match, rest, new_ids, is_last_word_incomplete=is_last_word_incomplete
        )

    def _argument_marks(
        self,
        match: CommandMatch,
        rest: Sequence[TypedWord],
        new_ids: set[str],
        *,
        is_last_word_incomplete: bool,
    ) -> Iterator[Mark]:
        positional = [typed_word for typed_word in rest if not typed_word.word.startswith("--")]
        words = tuple(typed_word.word for typed_word in positional)
        reading = grammar(match.usage).read(words)
        cursor = CursorPosition(match, reading, words, "")

        for number, (typed_word, items) in enumerate(
            zip(positional, reading.items_by_word, strict=True)
        ):
            if is_last_word_incomplete and number == len(positional) - 1:
                return
            before = CursorPosition(
                match,
                Reading(reading.items_by_word[:number], (), False),
                words[:number],
                typed_word.word,
            )
            if not items:
                if match.path[:1] == ("configure",) and match.usage:
                    why = f"'{typed_word.word}' is not expected here"
                    yield Mark(typed_word.start, typed_word.end, MarkKind.ERROR, why)
                continue

            # A word that the usage line allows in several places is wrong only if it fits none.
            problems = [
                self._check_argument(item, typed_word.word, before, cursor, new_ids)
                for item in items
            ]
            if all(problems):
                problem = problems[0]
                assert problem is not None
                yield Mark(typed_word.start, typed_word.end, *problem)

    def _check_argument(
        self,
        item: UsageItem,
        word: str,
        before: CursorPosition,
        full_command: CursorPosition,
        new_ids: set[str],
    ) -> tuple[MarkKind, str] | None:
        """Return the problem with *word* as a value for the usage *item*, or None."""
        if item.literal and not item.is_pair:
            return None
        if item.is_pair:
            return self._check_pair(item, word, before)

        kinds = kinds_of(item.placeholder, before.match.path)
        word = word.removeprefix(item.prefix_text)
        id = word.partition(":")[0] if "[:" in item.text or item.text.endswith(":") else word
        if not kinds or not id[:1].isalpha() or id in new_ids:
            return None

        configured = self.facts.objects.get(id)
        if configured is None and id not in self.facts.nodes:
            return MarkKind.ERROR, f"{KIND_WORDS.get(item.placeholder, 'id')} '{id}' does not exist"
        if configured is not None and configured.kind not in kinds:
            return MarkKind.ERROR, f"'{id}' is a {configured.kind}"
        return None

    def _check_pair(
        self, item: UsageItem, word: str, cursor: CursorPosition
    ) -> tuple[MarkKind, str] | None:
        name, _, value = word.partition("=")
        if item.literal or not value or name.startswith("$"):
            return None

        table_name = option_table_name(item, cursor)
        if table_name == "parameter":
            metadata = metadata_for(cursor, self.facts, may_query=False)
            if metadata is None:
                return None
            known = {p.name for p in metadata.parameters}
            known |= {old for p in metadata.parameters for old in p.obsoletes}
            if name not in known and name not in FENCING and not name.startswith("trace_"):
                return MarkKind.ERROR, f"{cursor.agent} has no parameter '{name}'"
            return None

        table = OPTION_TABLES.get(table_name)
        option = table.get(name) if table else None
        if table and option is None and table_name in ("property", "operation"):
            return MarkKind.WARNING, f"'{name}' is not a known option here"
        if option is not None and not option.accepts(value):
            return MarkKind.WARNING, f"'{value}' is not a valid {option.kind.value} for {name}"
        if table_name == "operation" and name == "timeout":
            return self._check_timeout(value, cursor)
        return None

    def _check_timeout(self, value: str, cursor: CursorPosition) -> tuple[MarkKind, str] | None:
        """Return a warning if the timeout is shorter than the agent recommends."""
        metadata = metadata_for(cursor, self.facts, may_query=False)
        operation = ""  # the last one that was named before the cursor
        for word, items in zip(cursor.words, cursor.reading.items_by_word, strict=True):
            if any(item.placeholder == "OPERATION" for item in items):
                operation = word

        action = metadata.action(operation) if metadata else None
        timeout_ms = parse_duration_ms(value)
        if action is None or action.timeout_ms is None or timeout_ms is None:
            return None
        if timeout_ms < action.timeout_ms:
            advised = action.timeout
            return MarkKind.WARNING, f"{cursor.agent} recommends at least {advised} for {operation}"
        return None
