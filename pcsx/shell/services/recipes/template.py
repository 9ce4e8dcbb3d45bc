"""A recipe's parameters ("values"), and the crm text into which they are substituted.

The text has `$NAME` for each value. A line that begins with `?NAME` is used only if that value is
not empty.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.errors import Finding, Refused

Values = Mapping[str, str]

SAFE_CHARACTERS: Final = r"\w./:,@%+\-"
"""Those that neither crm nor a shell interprets."""
URL: Final = rf"[{SAFE_CHARACTERS}?=&~\[\]]+"
ANY_TEXT: Final = r"(?s).*"
"""The pattern for a value that its part checks and quotes."""


@dataclass(frozen=True, slots=True)
class Value:
    """A recipe parameter: its name, its description, and its default (None if it is required)."""

    name: str
    text: str
    default: str | None = None


_ID: Final = Value("id", "the prefix of all resource ids")
_NODES: Final = Value(
    "nodes", "the nodes that can run the service, separated by commas (default: all)", ""
)


def parse_values(text: str) -> Iterator[Value]:
    """Parse lines of `name[=default]: description` into parameters."""
    for line in text.strip().splitlines():
        head, _, meaning = line.strip().partition(": ")
        word, equals, default = head.partition("=")
        yield Value(word, meaning, default if equals else None)


def service_values(text: str) -> tuple[Value, ...]:
    """Parse the parameters in *text*, and add `id` and `nodes`, which every service has."""
    parameters = tuple(parse_values(text))
    return (
        (_ID, *parameters)
        if any(value.name == "nodes" for value in parameters)
        else (_ID, *parameters, _NODES)
    )


def nodes_in(values: Values) -> list[str]:
    """Return the names in the value `nodes`; an empty list means all nodes."""
    return [name for name in values.get("nodes", "").split(",") if name]


def invalid_value(name: str, text: str, hint: str = "") -> Refused:
    """Return the error to raise for the value *name*."""
    return Refused([Finding.error("recipe-value", name, text, hint=hint)])


def choose_protection(values: Values, name: str, default: str) -> str:
    """Return the value *name*, which is *default* or `none`; raise `Refused` for any other.

    A service that `is_update` keeps its setting, so the result is empty if the value is omitted.
    """
    if values[name] not in ("", default, "none"):
        raise invalid_value(name, f"{name} must be {default} or none")
    return values[name] or ("" if values.get("is_update") else default)


def substitute(text: str, values: Values) -> str:
    """Return *text* with the *values* in place of their names."""
    return re.sub(r"\$\{?(\w+)\}?", lambda variable: values[variable[1]], text)


def filled(text: str, values: Values) -> Iterator[str]:
    """Yield the lines of *text* whose conditions hold, with the *values* substituted."""
    for line in text.strip("\n").splitlines():
        condition = re.match(r"\?(\w+) ", line)
        if condition is None:
            yield substitute(line, values)
        elif values.get(condition[1]):
            yield substitute(line[condition.end() :], values)
