"""Remove the values of secrets from texts and command lines; `is_secret` defines what is secret.

Everything that is printed for people, recorded or logged must pass through here.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator
from typing import Any, Final

from pcsx.values import is_secret

HIDDEN: Final = "********"
_HIDDEN_LEAST: Final = 4
"""Shorter values are not replaced in text, because they are part of other words."""

_VALUE: Final = r""""(?:\\.|[^"\\])*"|'[^']*'|[^\s"'<>]+"""
_PAIR: Final = re.compile(rf"([A-Za-z_][\w-]*)(=|\s+value=)({_VALUE})")
_QUOTED_PAIR: Final = re.compile(r"""(["'])([A-Za-z_][\w-]*)=(?:(?!\1).)*\1""")
"""A pair in quotes, as a shell has it: its value may contain blanks."""
_JSON: Final = re.compile(rf"""(["'])([A-Za-z_][\w.-]*)(\1\s*:\s*)({_VALUE})""")
_ELEMENT: Final = re.compile(r"""<[A-Za-z](?:=\s*+"[^"<]*+"|=\s*+'[^'<]*+'|[^<>])*+>""")
"""A start tag. The values of its attributes may contain `>`."""
_NAME: Final = re.compile(r"""\sname\s*=\s*(?:"([^"]*)"|'([^']*)')""")
_XML_VALUE: Final = re.compile(r"""(\svalue\s*=\s*)("[^"]*"|'[^']*')""")


def redacted(text: str, also: Collection[str] = ()) -> str:
    """Return *text* without the values of secrets; it finds them in `name=value`, XML and JSON.

    An `nvpair` without a name may be a secret: only its id tells which value it changes.
    """

    def pair(found: re.Match[str]) -> str:
        return f"{found[1]}{found[2]}{HIDDEN}" if is_secret(found[1], also) else found[0]

    def entry(found: re.Match[str]) -> str:
        if not is_secret(found[2], also):
            return found[0]
        return f'{found[1]}{found[2]}{found[3]}"{HIDDEN}"'

    def whole(found: re.Match[str]) -> str:
        hidden = f"{found[1]}{found[2]}={HIDDEN}{found[1]}"
        return hidden if is_secret(found[2], also) else found[0]

    def element(found: re.Match[str]) -> str:
        name = _NAME.search(found[0])
        if name is None and found[0].split(maxsplit=1)[0] != "<nvpair":
            return found[0]
        if name is not None and not is_secret(name[1] or name[2] or "", also):
            return found[0]
        return _XML_VALUE.sub(rf'\1"{HIDDEN}"', found[0])

    if "=" in text:
        text = _PAIR.sub(pair, _QUOTED_PAIR.sub(whole, _ELEMENT.sub(element, text)))
    return _JSON.sub(entry, text) if ":" in text else text


def redacted_value(value: Any) -> Any:
    """Return *value*, which consists of JSON types, with all texts in it redacted."""
    if isinstance(value, str):
        return redacted(value)
    if isinstance(value, dict):
        return {name: redacted_value(inner) for name, inner in value.items()}
    return [redacted_value(inner) for inner in value] if isinstance(value, list) else value


def redacted_command(text: str) -> str:
    """Return a recorded command line without its secrets."""
    return " ".join(redacted_words(redacted(text).split(" ")))


_VALUE_OPTIONS: Final = frozenset(
    ("-v", "-U", "-B", "--attr-value", "--update", "--update-both", "--parameter-value")
)
_NAME_OPTIONS: Final = frozenset(("-n", "-p", "--name", "--attr-name", "--set-parameter"))


def _parts(word: str) -> tuple[str, str, str]:
    """Return option, `=` and value of `--name=value`, or of `-nvalue` with an empty string."""
    if len(word) > 2 and word[:2] in _VALUE_OPTIONS | _NAME_OPTIONS:
        return word[:2], "", word[2:]
    return word.partition("=")


def redacted_words(words: Iterable[str], also: Collection[str] = ()) -> Iterator[str]:
    """Yield the words of a command line with secrets hidden.

    A value may be a separate word: `set x.password VALUE`, `-n password -v VALUE`.
    """
    before, named, hides = "", False, False
    for word in words:
        option, equals, value = _parts(word)
        if hides or (named and value and option in _VALUE_OPTIONS):
            yield f"{option}{equals}{HIDDEN}" if value and option in _VALUE_OPTIONS else HIDDEN
            before, hides = word, False
            continue
        if equals and option.isidentifier() and is_secret(option, also):
            yield f"{option}={HIDDEN}"  # the whole word, which may contain blanks
            before = word
            continue
        by_option = before in _NAME_OPTIONS or (bool(value) and option in _NAME_OPTIONS)
        name = value if by_option and value else word
        if not equals or by_option:
            secret = is_secret(name.rpartition(".")[2], also)
            named = named or (secret and by_option)
            hides = secret and not by_option and ("." in name or before == "set")
            hides = hides or (named and word in _VALUE_OPTIONS)
        yield redacted(word, also)
        before = word


def without_values(text: bytes, hidden: Iterable[str]) -> bytes:
    """Return an agent's output *text* with all *hidden* values replaced, the longest first."""
    for value in sorted(hidden, key=len, reverse=True):
        if len(value) >= _HIDDEN_LEAST:
            text = text.replace(value.encode(), HIDDEN.encode())
    return text
