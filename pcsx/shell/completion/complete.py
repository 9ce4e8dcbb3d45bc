"""Compute completions for the command line that is being typed.

`LineAdviser.advise` looks up the command of the last line in the command tree, and matches the line
against the command's usage. It returns suggestions with their descriptions, the synopsis with the
current argument highlighted, and a line of help. It changes nothing. Only with *may_query* does it
run an agent to get metadata that is not cached.

A level is a group of commands, such as `resource`; its path is the words that lead to it.
"""

from collections.abc import Iterable, Iterator, Sequence

import click

from pcsx.cib.properties.options import CLUSTER, FENCING
from pcsx.common.lean import dataclass
from pcsx.errors import Refused
from pcsx.shell.completion.facts import CompletionFacts, KnownObject
from pcsx.shell.completion.places import (
    FIXED_CHOICES,
    OPTION_TABLES,
    SCORES,
    CursorPosition,
    Suggestion,
    can_complete_to,
    describe_option,
    describe_parameter,
    is_fence_device,
    kinds_of,
    metadata_for,
    option_table_name,
    option_values,
    options_in,
    parameter_values,
    placeholder_help,
    section_words,
    suggest_options,
)
from pcsx.shell.completion.special import SPECIAL_COMMANDS, offers
from pcsx.shell.completion.typed import TypedLine, TypedWord, typed_lines
from pcsx.shell.core.tree import WORDS, CommandMatch, Path, Tree, summary
from pcsx.shell.core.usage import UsageItem, grammar, tokens
lazy from pcsx.shell.sources import shadows


@dataclass(frozen=True, slots=True)
class Advice:
    """The completions and the help for the cursor position.

    An offer replaces the text from *start*. *missing* are the required parameters not typed yet.
    """

    offers: tuple[Suggestion, ...] = ()
    start: int = 0
    synopsis: tuple[tuple[str, bool], ...] = ()
    """The usage in parts, each with whether it is being typed now."""
    help: str = ""
    missing: tuple[str, ...] = ()


class LineAdviser:
    """Completes lines that are typed at a level of the command *tree*, using *facts*."""

    def __init__(self, tree: Tree, facts: CompletionFacts) -> None:
        """Take the tree of commands and the facts of the configuration."""
        self.tree = tree
        self.facts = facts

    # --- the line being typed

    def advise(self, path: Path, text: str, *, may_query: bool = False) -> Advice:
        """Return the advice for the end of *text*, which is typed at the level *path*."""
        lines = typed_lines(text)
        line = lines[-1] if lines else TypedLine((), False, True)
        typed = list(line.words)

        # The word at the cursor is empty after a space.
        current = TypedWord("", len(text), len(text))
        if typed and not line.after_blank:
            current = typed.pop()
        before = [part.word for part in typed]

        path = self.tree.pasted_level(path, [part.texts[0] for part in lines if part.words])
        try:
            match = self.tree.find(path, before)
        except Refused as error:
            return Advice(help=str(error))
        if match.is_level and not match.rest:
            return self._complete_command_name(path, match, before, current)

        cursor = self._cursor_position(match, current.word)
        return Advice(
            tuple(self._suggest(cursor, may_query=may_query)),
            current.start,
            tuple(_synopsis(cursor)),
            self._help(cursor, may_query=may_query),
            tuple(self._missing_parameters(cursor, may_query=may_query)),
        )

    def _cursor_position(self, match: CommandMatch, current: str) -> CursorPosition:
        words = tuple(word for word in match.rest if not word.startswith("--"))
        return CursorPosition(match, grammar(match.usage).read(words), words, current)

    def _complete_command_name(
        self, path: Path, match: CommandMatch, before: Sequence[str], current: TypedWord
    ) -> Advice:
        """Complete the name of a command or a level."""
        level = match.command
        word = current.word
        prefix = ""
        if not before and word.startswith("/"):
            prefix, _, word = word.rpartition("/")
            prefix += "/"
            try:
                above = self.tree.find((), [prefix] if prefix != "/" else [])
            except Refused:  # an abbreviation of several commands
                return Advice()
            if not above.is_level or above.rest:
                return Advice()
            match = above
            level = above.command
        assert isinstance(level, click.Group)

        offers = [
            Suggestion(prefix + name, text)
            for name, text in self.tree.words(level)
            if name.startswith(word)
        ]
        if not before and not prefix:
            offers += [
                Suggestion(name, text) for name, text in WORDS.items() if name.startswith(word)
            ]
        if word.startswith("-"):
            offers = list(suggest_options(match, word))

        help = summary(level) if not offers or not word else offers[0].meaning
        title = " ".join(match.path) or "pcsx"
        return Advice(tuple(offers), current.start, ((f"{title} ", False), ("WORD", True)), help)

    # --- suggestions

    def _suggest(self, cursor: CursorPosition, *, may_query: bool) -> Iterator[Suggestion]:
        if cursor.current.startswith("--"):
            yield from suggest_options(cursor.match, cursor.current)
            return

        seen: set[str] = set()
        if cursor.match.path[:1] and cursor.match.path[0] in SPECIAL_COMMANDS:
            for offer in offers(cursor.match.path, cursor.words, self.facts):
                if can_complete_to(offer.text, cursor.current):
                    seen.add(offer.text)
                    yield offer

        for item in sorted(cursor.reading.expected, key=_rank):
            for offer in self._suggest_for_item(item, cursor, may_query=may_query):
                if offer.text not in seen and can_complete_to(offer.text, cursor.current):
                    seen.add(offer.text)
                    yield offer

    def _suggest_for_item(
        self, item: UsageItem, cursor: CursorPosition, *, may_query: bool
    ) -> Iterator[Suggestion]:
        name, equals, _ = cursor.current.partition("=")
        if item.is_pair and equals:
            if item.literal and item.literal != name:
                return
            for value in self._suggest_values(item, name, cursor, may_query=may_query):
                yield Suggestion(f"{name}={value.text}", value.meaning)
            return

        if item.is_pair and item.literal:
            yield Suggestion(
                f"{item.literal}=", placeholder_help(item.placeholder), ends_word=False
            )
        elif item.is_pair:
            used_names = {word.partition("=")[0] for word in section_words(cursor)}
            for option_name, meaning in self._option_names(item, cursor, may_query=may_query):
                if option_name not in used_names:
                    yield Suggestion(f"{option_name}=", meaning, ends_word=False)
        elif item.literal:
            yield Suggestion(item.literal, "")
        else:
            for offer in self._suggest_for_placeholder(item, cursor, may_query=may_query):
                yield Suggestion(item.prefix_text + offer.text, offer.meaning, offer.ends_word)
            if item.prefix_text and item.placeholder not in FIXED_CHOICES:
                yield Suggestion(
                    item.prefix_text, placeholder_help(item.placeholder), ends_word=False
                )

    def _suggest_for_placeholder(
        self, item: UsageItem, cursor: CursorPosition, *, may_query: bool
    ) -> Iterator[Suggestion]:
        """Yield the suggestions for a placeholder, which the usage spells in capitals."""
        placeholder = item.placeholder
        noun = cursor.match.path[:1]
        if placeholder == "AGENT":
            yield from self._suggest_agents(cursor, may_query=may_query)
            return

        if placeholder == "SCORE":
            colon = ":" if item.text.endswith(":") else ""
            for score, text in SCORES.items():
                yield Suggestion(score + colon, text)
            return

        if placeholder in FIXED_CHOICES:
            for word, text in FIXED_CHOICES[placeholder].items():
                yield Suggestion(word, text)
        if placeholder == "OPERATION":
            yield from self._suggest_operations(cursor, may_query=may_query)
        if placeholder == "PROPERTY" or (placeholder == "NAME" and noun == ("property",)):
            for option in options_in(CLUSTER):
                yield Suggestion(option.name, describe_option(option))
        if placeholder == "COPY" or (noun == ("cib",) and placeholder == "NAME"):
            for name in shadows.names():
                yield Suggestion(name, "shadow configuration")

        for configured in self._matching_objects(item, cursor):
            if configured.id not in cursor.words[1:]:
                colon = ":" if item.text.endswith(":") else ""
                state = self.facts.nodes.get(configured.id) if configured.kind == "node" else ""
                yield Suggestion(configured.id + colon, state or configured.text)

    def _suggest_agents(self, cursor: CursorPosition, *, may_query: bool) -> Iterator[Suggestion]:
        """Yield the agents that the command can use, and in `configure` also the templates."""
        noun = cursor.match.path[:1]
        for agent in self.facts.agent_names(may_query=may_query):
            is_fence_agent = agent.standard == "stonith"
            wants_fence_agent = noun == ("stonith",)
            is_fitting = is_fence_agent == wants_fence_agent
            if is_fitting or noun == ("configure",):
                yield Suggestion(agent.type if noun == ("stonith",) else str(agent), "")
                if agent.standard == "ocf" and cursor.current and ":" not in cursor.current:
                    yield Suggestion(agent.type, str(agent))

        if noun == ("configure",):
            for configured in self.facts.of_kinds("template"):
                yield Suggestion(f"@{configured.id}", f"template of {configured.text}")

    def _suggest_operations(
        self, cursor: CursorPosition, *, may_query: bool
    ) -> Iterator[Suggestion]:
        metadata = metadata_for(cursor, self.facts, may_query=may_query)
        if metadata:
            for action in metadata.actions:
                if action.name not in ("meta-data", "metadata", "validate-all"):
                    advised = [f"timeout {action.timeout}"] if action.timeout else []
                    if action.interval:
                        advised.append(f"every {action.interval}")
                    yield Suggestion(action.name, ", ".join(advised))
        if metadata is None:
            for name in ("monitor", "start", "stop", "promote", "demote"):
                yield Suggestion(name, "")

    def _matching_objects(self, item: UsageItem, cursor: CursorPosition) -> Iterable[KnownObject]:
        """Return the configured objects that are valid for the placeholder *item*."""
        kinds = kinds_of(item.placeholder, cursor.match.path)
        objects = self.facts.of_kinds(*kinds)
        if cursor.match.path[:1] == ("configure",) and item.placeholder == "RESOURCE":
            return [
                configured
                for configured in objects
                if self._is_allowed_in(configured, cursor.match.path[-1])
            ]
        return objects

    def _is_allowed_in(self, resource: KnownObject, word: str) -> bool:
        """Return whether *resource* can be used in a crm definition with the keyword *word*."""
        match word:
            case "group" | "modgroup":
                return resource.kind == "primitive" and not resource.inside
            case "clone" | "ms" | "master":
                return resource.kind in ("primitive", "group") and not resource.inside
            case "location" | "colocation" | "order" | "rsc_ticket":
                return not resource.inside
        return True

    # --- names and values

    def _option_names(
        self, item: UsageItem, cursor: CursorPosition, *, may_query: bool
    ) -> Iterator[tuple[str, str]]:
        """Yield the names that a `name=value` argument may have here, with their meaning."""
        match option_table_name(item, cursor):
            case "parameter":
                metadata = metadata_for(cursor, self.facts, may_query=may_query)
                shown = [p for p in metadata.parameters if not p.deprecated] if metadata else []
                for parameter in sorted(shown, key=lambda p: not p.required):
                    yield parameter.name, describe_parameter(parameter)
                if is_fence_device(cursor, self.facts):
                    for option in options_in(FENCING):
                        yield option.name, describe_option(option)
            case table:
                for option in options_in(OPTION_TABLES.get(table, {})):
                    yield option.name, describe_option(option)

    def _suggest_values(
        self, item: UsageItem, name: str, cursor: CursorPosition, *, may_query: bool
    ) -> Iterator[Suggestion]:
        """Yield the values that the argument *name* may have."""
        table = option_table_name(item, cursor) if not item.literal else ""
        if table == "parameter":
            metadata = metadata_for(cursor, self.facts, may_query=may_query)
            parameter = metadata.parameter(name) if metadata else None
            if parameter is not None:
                yield from parameter_values(parameter)
                return
            table = "fencing"

        option = OPTION_TABLES.get(table, {}).get(name)
        if option is not None:
            yield from option_values(option)
            return

        plain = UsageItem(item.placeholder, placeholder=item.placeholder)
        yield from self._suggest_for_placeholder(plain, cursor, may_query=may_query)

    # --- the line of help

    def _help(self, cursor: CursorPosition, *, may_query: bool) -> str:
        name, equals, _ = cursor.current.partition("=")
        for item in cursor.reading.expected:
            if item.is_pair and equals and (not item.literal or item.literal == name):
                text = (
                    dict(self._option_names(item, cursor, may_query=may_query)).get(name)
                    if not item.literal
                    else ""
                )
                if text:
                    return f"{name}: {text}"
        expected = [item for item in cursor.reading.expected if not item.literal or item.is_pair]
        if expected and not expected[0].is_pair:
            help_text = placeholder_help(expected[0].placeholder, cursor.match.path)
            if help_text:
                return f"{expected[0].text}: {help_text}"
        return summary(cursor.match.command)

    def _missing_parameters(self, cursor: CursorPosition, *, may_query: bool) -> Iterator[str]:
        """Yield the required parameters that are not given yet."""
        if not cursor.agent or cursor.agent.startswith("@"):
            return
        metadata = metadata_for(cursor, self.facts, may_query=may_query)
        used_names = {
            word.partition("=")[0] for word in (*cursor.words, cursor.current) if "=" in word
        }
        if not metadata:
            return

        for parameter in metadata.parameters:
            known = {parameter.name, *parameter.obsoletes}
            is_target = parameter.name in ("action", "port", "plug")
            if is_target and is_fence_device(cursor, self.facts):
                continue
            if parameter.required and not parameter.deprecated and not known & used_names:
                yield parameter.name


def _rank(item: UsageItem) -> int:
    """Return the sort key of *item*: placeholders come before keywords."""
    if item.literal:
        return 3 if item.is_pair else 2
    return 1 if item.is_pair else 0


def _synopsis(cursor: CursorPosition) -> Iterator[tuple[str, bool]]:
    """Yield the usage in parts, each with whether it is being typed now."""
    yield " ".join(cursor.match.path) + " ", False
    expected = {item.text for item in cursor.reading.expected}
    name, equals, _ = cursor.current.partition("=")
    if equals:
        pairs = [item for item in cursor.reading.expected if item.is_pair]
        expected = {item.text for item in pairs if item.fits(f"{name}=")} or expected
    for item_text in _with_spaces(tokens(cursor.match.usage)):
        words = set(item_text.strip("[]()| .").split("|")) | {item_text.strip("[]()| ").rstrip(".")}
        yield item_text, bool(words & expected)


def _with_spaces(parts: Sequence[str]) -> Iterator[str]:
    for n, part in enumerate(parts):
        after = parts[n + 1] if n + 1 < len(parts) else "]"
        glue = part in ("[", "(") or after in ("]", ")", "...")
        yield part if glue else part + " "
