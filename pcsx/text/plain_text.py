"""Escapes user-supplied text, so that it cannot control a terminal or forge log lines."""

import re
from collections.abc import Iterable
from typing import Final
lazy import shlex

_CONTROL: Final = "\x00-\x08\x0b-\x1f\x7f-\x9f\u2028\u2029\u202a-\u202e\u2066-\u2069"
"""Control characters except tab and newline, Unicode line breaks, and bidirectional overrides."""
_UNSAFE_IN_LINE: Final = re.compile(f"[\n{_CONTROL}]")
_UNSAFE_ON_TERMINAL: Final = re.compile(f"(?!\x1b\\[(?:0|3[0-7])m)[{_CONTROL}]")
"""The colour codes that pcsx itself prints are allowed."""


def one_line(text: str) -> str:
    """Return *text* with line breaks and control characters replaced by escapes such as `\\n`."""
    return _UNSAFE_IN_LINE.sub(_escape, text)


def printable(text: str) -> str:
    """Return the multi-line *text* with control characters replaced by escapes such as `\\r`."""
    return _UNSAFE_ON_TERMINAL.sub(_escape, text)


def command_line(words: Iterable[str]) -> str:
    """Return one line that a shell splits into *words*."""
    return " ".join(map(_quoted, words))


def _quoted(word: str) -> str:
    if _UNSAFE_IN_LINE.search(word) is None:
        return shlex.quote(word)
    escaped = word.replace("\\", "\\\\").replace("'", "\\'")
    return f"$'{one_line(escaped)}'"


def _escape(match: re.Match[str]) -> str:
    code = ord(match[0])
    return f"\\u{code:04x}" if code > 0x7F else match[0].encode("unicode_escape").decode()
