"""What the placeholders of usage lines stand for: kinds of objects, option names, and values.

A placeholder is a word in capitals, such as `NODE`, `SCORE` or `NAME=VALUE`. Its meaning may depend
on the command, whose first word is the noun (`resource`) and whose last is the verb (`create`).
With *may_query*, an agent may be run to get metadata that is not cached.
"""

from collections.abc import Iterator, Mapping
from typing import Final

from pcsx.cib.properties.options import CLUSTER, FENCING, META, OPERATION, Kind
from pcsx.cib.properties.options import Option as CibOption
from pcsx.common.lean import dataclass
from pcsx.shell.completion.facts import CONSTRAINTS, RESOURCES, CompletionFacts
from pcsx.shell.core.tree import CommandMatch, Path, options_of
from pcsx.shell.core.usage import Reading, UsageItem
from pcsx.shell.core.words import GLOBAL
lazy from pcsx.agents.metadata import AgentDescription, Parameter


@dataclass(frozen=True, slots=True)
class Suggestion:
    """One suggestion: the *text* that replaces the current word, and its meaning."""

    text: str
    meaning: str = ""
    ends_word: bool = True
    """Whether the word is complete; `name=` still needs a value."""


@dataclass(frozen=True, slots=True)
class CursorPosition:
    """A position in a command: the command, its arguments, and the word that is being typed.

    *reading* says which items of the usage line each argument matches.
    """

    match: CommandMatch
    reading: Reading
    words: tuple[str, ...]
    current: str

    @property
    def agent(self) -> str:
        """Return the agent that the words name, or an empty string."""
        for word, items in zip(self.words, self.reading.items_by_word, strict=True):
            if any(item.placeholder == "AGENT" for item in items):
                return word
        return ""

    @property
    def first(self) -> str:
        """Return the first word after the command."""
        return self.words[0] if self.words else ""


SCORES: Final = {
    "inf": "must",
    "-inf": "never",
    "100": "preferred",
    "-100": "avoided",
    "0": "no preference",
}
ROLES: Final = {
    "Started": "running",
    "Promoted": "running and promoted",
    "Unpromoted": "running, not promoted",
    "Stopped": "not running",
}
FIXED_CHOICES: Final[dict[str, dict[str, str]]] = {
    "BOOLEAN": {"true": "", "false": ""},
    "WHEN": {"always": "probe on every node", "never": "", "exclusive": "only on this node"},
    "POLICY": {"stop": "", "demote": "", "fence": "fence the node", "freeze": "leave it running"},
    "LEVEL": {str(n): "" for n in range(1, 10)},
    "STANDARD": {"ocf": "", "systemd": "", "stonith": "", "lsb": "", "service": ""},
    "WHAT": {
        "changed": "uncommitted changes",
        "type:primitive": "all elements of this type",
        "type:location": "all elements of this type",
    },
    "KIND": {"docker": "", "podman": ""},
    "DURATION": {"30s": "", "5m": "", "1h": "", "P1D": "a day"},
    "LIFETIME": {"PT1H": "an hour", "P1D": "a day"},
}
_COMMON_OPTIONS: Final = ("interval", "timeout", "on-fail", "role", "target-role", "is-managed")
"""Options that are suggested first."""
_IMPLIED_ATTRIBUTES: Final = frozenset(("id", "name", "interval-origin"))
"""Attributes of operations that are not suggested, as the other words of the command set them."""
OPTION_TABLES: Final = {
    "property": CLUSTER,
    "meta": META,
    "operation": OPERATION,
    "fencing": FENCING,
}
_KINDS_BY_PLACEHOLDER: Final[dict[str, tuple[str, ...]]] = {
    "RESOURCE": tuple(sorted(RESOURCES)),
    "DEVICE": ("device",),
    "DEVICES": ("device",),
    "GROUP": ("group",),
    "NODE": ("node",),
    "TARGET": ("node",),
    "TAG": ("tag",),
    "ALERT": ("alert",),
    "CONSTRAINT": tuple(sorted(CONSTRAINTS)),
}
_NAMED_KINDS: Final = (
    *sorted(RESOURCES),
    *sorted(CONSTRAINTS),
    "template",
    "tag",
    "alert",
    "role",
    "user",
    "usergroup",
    "node",
    "set",
)
_KINDS_BY_NOUN: Final[dict[str, tuple[str, ...]]] = {
    "resource": tuple(sorted(RESOURCES)),
    "stonith": ("device",),
    "constraint": tuple(sorted(CONSTRAINTS)),
    "alert": ("alert",),
    "tag": tuple(sorted(RESOURCES)),
}
KIND_WORDS: Final = {
    "RESOURCE": "resource",
    "NODE": "node",
    "TARGET": "node",
    "DEVICE": "fence device",
    "GROUP": "group",
    "TAG": "tag",
    "ALERT": "alert",
    "CONSTRAINT": "constraint",
    "ROLE": "role",
}
_CREATING_VERBS: Final = frozenset(("create", "add", "new", "set", "clone", "promotable"))
_PLACEHOLDER_HELP: Final = {
    "ID": "an id",
    "AGENT": "class:provider:type, or only the type for ocf:heartbeat",
    "NODE": "a node",
    "RESOURCE": "a resource",
    "SCORE": "a number, inf (always) or -inf (never)",
    "ROLE": "Started, Promoted, Unpromoted or Stopped",
    "FILE": "a file",
    "INTERVAL": "an interval, such as 10s or 5m",
    "DURATION": "a duration, such as 30s, 5m or PT1H",
    "OPERATION": "start, stop, monitor, promote, ...",
    "WHAT": "an id, type:KIND, tag:ID, related:ID or changed",
    "NAME": "a name",
    "EXPRESSION": "a condition",
    "DEVICES": "the fence devices of one level, separated by commas",
    "ATTRIBUTE": "the attribute to change",
    "VALUE": "its value",
    "TEXT": "free text",
}


def placeholder_help(placeholder: str, path: Path = ()) -> str:
    """Return a short description of the value for *placeholder*."""
    if placeholder == "ID" and path[:1] == ("configure",):
        return "the new id"
    return _PLACEHOLDER_HELP.get(placeholder, "")


def kinds_of(placeholder: str, path: Path) -> tuple[str, ...]:
    """Return the kinds of objects that *placeholder* accepts; none for a new id or free text."""
    noun = path[0] if path else ""
    verb = path[-1] if path else ""

    if noun == "configure":
        takes_names = verb in ("show", "edit", "delete", "rename", "save", "filter")
        if takes_names and placeholder in ("WHAT", "NAME"):
            return _NAMED_KINDS
        if placeholder == "NODE" and verb == "node":
            return ()
        if placeholder == "ROLE" and verb in ("acl_target", "acl_group", "user"):
            return ("role",)
        return _KINDS_BY_PLACEHOLDER.get(placeholder, ())

    if placeholder == "ROLE" and noun == "acl":
        is_new_role = verb == "create" and path[1:2] == ("role",)
        return () if is_new_role else ("role",)
    if placeholder == "OPERATION-ID":
        return ("operation",)
    if placeholder == "PERMISSION-ID":
        return ("permission",)
    if placeholder in ("TAG", "GROUP") and verb in _CREATING_VERBS:
        return ("group",) if placeholder == "GROUP" else ()
    if placeholder == "ID":
        return _kinds_of_id(path)
    return _KINDS_BY_PLACEHOLDER.get(placeholder, ())


def _kinds_of_id(path: Path) -> tuple[str, ...]:
    """Return the kinds of objects that `ID` accepts in the command *path*."""
    noun = path[0] if path else ""
    verb = path[-1] if path else ""
    if verb in ("create", "new") and noun != "tag":
        return ()
    if path[:2] == ("alert", "recipient"):
        return ("recipient",)
    if path[:2] == ("constraint", "rule"):
        return ("rule",) if verb in ("delete", "remove") else ()
    if noun == "constraint" and verb == "add":
        return ()
    if noun == "constraint" and verb == "set":
        return tuple(sorted(RESOURCES))
    if "defaults" in path:
        return ("set",) if verb != "create" else ()
    return _KINDS_BY_NOUN.get(noun, ())


def option_table_name(item: UsageItem, cursor: CursorPosition) -> str:
    """Return the name of the option table for the `name=value` argument *item*."""
    section = cursor.reading.section
    path = cursor.match.path
    match item.name_placeholder:
        case "META":
            return "meta"
        case "PROPERTY":
            return "property"
        case "OPTION" if path[:1] == ("configure",) or section == "op" or path[-1:] == ("add",):
            return "operation"
        case "PARAMETER":
            return "parameter"
        case "NAME":
            return _table_of_names(path, section)
    return ""


def _table_of_names(path: Path, section: str) -> str:
    """Return the option table for a plain `NAME=VALUE` in *section* of the command *path*."""
    if path[:1] == ("property",):
        return "property"
    if section in ("meta", "clone", "promotable") or path[-1:] == ("meta",):
        return "meta"
    if "op" in path:
        return "operation"
    if "defaults" in path:
        return "meta"
    match path:
        case ("resource" | "stonith", "create" | "update") if not section:
            return "parameter"
    return ""


def options_in(table: Mapping[str, CibOption]) -> list[CibOption]:
    """Return the options of *table*, each once; advanced options come last."""
    unique = {option.name: option for option in table.values() if not option.internal}
    order = {name: n for n, name in enumerate(_COMMON_OPTIONS)}
    return sorted(
        (option for option in unique.values() if option.name not in _IMPLIED_ATTRIBUTES),
        key=lambda option: (option.advanced, order.get(option.name, len(order)), option.name),
    )


def describe_option(option: CibOption) -> str:
    default = f" [{option.default}]" if option.default else ""
    return f"{option.kind.value}{default}  {option.text}"


def describe_parameter(parameter: Parameter) -> str:
    star = "* " if parameter.required else ""
    default = f" [{parameter.default}]" if parameter.default else ""
    return f"{star}{parameter.type}{default}  {' '.join(parameter.shortdesc.split())}"


def parameter_values(parameter: Parameter) -> Iterator[Suggestion]:
    for choice in parameter.choices:
        yield Suggestion(choice, "the default" if choice == parameter.default else "")
    if parameter.type == "boolean" and not parameter.choices:
        yield from (Suggestion("true"), Suggestion("false"))
    elif parameter.default and not parameter.choices:
        yield Suggestion(parameter.default, "the default")


def option_values(option: CibOption) -> Iterator[Suggestion]:
    match option.kind:
        case Kind.BOOLEAN:
            values: tuple[str, ...] = ("true", "false")
        case Kind.ROLE:
            values = tuple(ROLES)
        case Kind.SCORE:
            values = ("0", "100", "1000", "INFINITY", "-INFINITY")
        case Kind.DURATION:
            values = ("10s", "30s", "60s", "5m")
        case _:
            values = option.choices
    for value in values:
        yield Suggestion(value, "the default" if value == option.default else ROLES.get(value, ""))


def metadata_for(
    cursor: CursorPosition, facts: CompletionFacts, *, may_query: bool
) -> AgentDescription | None:
    """Return the metadata of the agent that the command is about."""
    agent = cursor.agent
    if agent.startswith("@"):
        agent = facts.agent_of(agent[1:])
    if not agent and cursor.match.path[-1:] in (("update",), ("add",), ("set",)):
        agent = facts.agent_of(cursor.first.partition(".")[0])
    return facts.metadata(agent, may_query=may_query) if agent else None


def is_fence_device(cursor: CursorPosition, facts: CompletionFacts) -> bool:
    agent = cursor.agent or facts.agent_of(cursor.first)
    return cursor.match.path[:1] == ("stonith",) or agent.startswith("stonith:")


def section_words(cursor: CursorPosition) -> list[str]:
    """Return the words since the last keyword, including it."""
    words: list[str] = []
    for word, items in zip(cursor.words, cursor.reading.items_by_word, strict=True):
        if any(item.literal and not item.is_pair for item in items):
            words = []
        words.append(word)
    return words


def suggest_options(match: CommandMatch, word: str) -> Iterator[Suggestion]:
    taken = {word.partition("=")[0] for word in match.rest}
    own = [
        (name + ("=" if value else ""), text, value)
        for name, text, value in options_of(match.command)
    ]
    global_options = [
        (f"--{o.name}" + ("=" if o.value == "yes" else ""), o.text, o.value == "yes")
        for o in GLOBAL
        if len(o.name) > 1
    ]
    for name, text, value in (*own, *global_options):
        if name.startswith(word) and name.rstrip("=") not in taken:
            yield Suggestion(name, text, ends_word=not value)


def can_complete_to(text: str, word: str) -> bool:
    """Return whether *word* can be completed to *text*, as a prefix or a substring of it."""
    if text.startswith(word):
        return True
    lower_text = text.lower()
    lower_word = word.lower()
    if lower_text.startswith(lower_word):
        return True
    head, equals, value = lower_word.partition("=")
    if equals:
        return lower_text.startswith(f"{head}=") and value in lower_text
    return len(lower_word) > 1 and lower_word in lower_text
