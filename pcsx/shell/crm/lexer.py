"""Split crm text into logical lines and words, and quote values for printing.

A backslash at the end of a line continues it, quotes may contain anything, and a line that begins
with `#` is a comment. As in shells, a backslash escapes the next character; inside double quotes
only a quote, a backslash or a newline, and inside single quotes only a newline.
"""

import re
from collections.abc import Iterator
from dataclasses import field
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.errors import Finding, Refused
from pcsx.text.saved_text import BLANKS, TYPOGRAPHIC, UNSEEN

_NEEDS_NO_QUOTES: Final = re.compile(r"[\w.\-]+", re.ASCII)


@dataclass(frozen=True, slots=True)
class LogicalLine:
    """One logical line: its words, the number of its first physical line, and comments before it.

    *raw* is the unchanged text of the line, for `xml`, which parses it differently.
    """

    words: tuple[str, ...]
    number: int
    raw: str
    comments: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class LineFinding(Finding):
    """A finding about the line *number*. *detail* is its text without that number."""

    number: int = 0
    detail: str = ""


def at_line(finding: Finding, number: int) -> LineFinding:
    """Return *finding* as one about the line *number*, instead of any line that it had."""
    detail = finding.detail if isinstance(finding, LineFinding) else finding.text
    return LineFinding(
        severity=finding.severity,
        code=finding.code,
        subject=finding.subject,
        text=f"line {number}: {detail}",
        hint=finding.hint,
        force=finding.force,
        number=number,
        detail=detail,
    )


def syntax_error(number: int, text: str) -> Refused:
    """Return the error that the line *number* cannot be parsed."""
    return Refused([at_line(Finding.error("syntax", f"line {number}", text), number)])


@dataclass(slots=True)
class _Scanner:
    text: str
    position: int = 0
    number: int = 1
    words: list[str] = field(default_factory=list)

    def peek(self, ahead: int = 0) -> str:
        index = self.position + ahead
        return self.text[index] if index < len(self.text) else ""

    def take(self) -> str:
        char = self.text[self.position]
        self.position += 1
        if char == "\n":
            self.number += 1
        return char


def lines(text: str) -> Iterator[LogicalLine]:
    """Yield the non-blank lines of *text*; raises `Refused` for an unterminated quote."""
    scan = _Scanner(text.replace("\r\n", "\n"))
    comments: list[str] = []
    while scan.position < len(scan.text):
        start = scan.position
        number = scan.number
        rest_of_line = scan.text[start : _end_of_line(scan.text, start)]
        if rest_of_line.lstrip().startswith("#"):
            comments.append(rest_of_line.strip())
            _skip(scan, start + len(rest_of_line) + 1)
            continue

        if rest_of_line.lstrip().startswith("xml ") and "<" in rest_of_line:
            words = _scan_xml(scan)
        else:
            words = tuple(_scan_words(scan, number))
        if words:
            yield LogicalLine(
                words, number, scan.text[start : scan.position].strip(), tuple(comments)
            )
            comments = []


def _end_of_line(text: str, start: int) -> int:
    end = text.find("\n", start)
    return len(text) if end < 0 else end


def _skip(scan: _Scanner, to: int) -> None:
    while scan.position < min(to, len(scan.text)):
        scan.take()


def _scan_words(scan: _Scanner, number: int) -> Iterator[str]:
    """Yield words up to the end of the logical line."""
    word: list[str] | None = None
    while scan.position < len(scan.text):
        char = scan.take()
        if char == "\n":
            break
        if char == "\\" and _skip_continuation(scan):
            char = " "
        if char in UNSEEN:
            continue
        if char == "#" and word is None and scan.peek() in ("", "\n", *BLANKS):
            _skip(scan, _end_of_line(scan.text, scan.position))  # a comment after the words
            continue

        if char in BLANKS:
            if word is not None:
                yield "".join(word)
            word = None
            continue

        word = [] if word is None else word
        # A typographic quote is an error only at the start of a word or a value.
        if char in TYPOGRAPHIC and "".join(word)[-1:] in ("", "="):
            raise syntax_error(number, f'{char} is a typographic quote; use " instead')
        if char in "\"'":
            word.append(_scan_quoted(scan, char, number))
        elif char == "\\" and scan.peek():
            word.append(scan.take())
        else:
            word.append(char)

    if word is not None:
        yield "".join(word)


def _skip_continuation(scan: _Scanner) -> bool:
    """After a backslash, skip to the next line and return True if this is a continuation.

    Whitespace between the backslash and the newline is ignored, because pasted text often has it.
    """
    end = _end_of_line(scan.text, scan.position)
    has_more_text = bool(scan.text[scan.position : end].strip())
    is_last_character = scan.position == len(scan.text)
    if has_more_text or is_last_character:
        return False
    _skip(scan, end + 1)
    return True


def _scan_quoted(scan: _Scanner, quote: str, number: int) -> str:
    text: list[str] = []
    while scan.position < len(scan.text):
        char = scan.take()
        if char == quote:
            return "".join(text)
        if char == "\\" and quote == '"' and scan.peek() in ('"', "\\"):
            text.append(scan.take())
        elif char == "\\" and scan.peek() == "\n":
            scan.take()
        else:
            text.append(char)
    raise syntax_error(number, f"unterminated quote ({quote})")


def _scan_xml(scan: _Scanner) -> tuple[str, ...]:
    """Return `xml` and the text of the element, up to the end of the logical line."""
    text: list[str] = []
    while scan.position < len(scan.text):
        char = scan.take()
        if char == "\n":
            break
        if char == "\\" and _skip_continuation(scan):
            char = "\n"
        text.append(char)
    return ("xml", "".join(text).strip().removeprefix("xml").strip())


def quote(value: str) -> str:
    """Return *value* in crm syntax, with quotes if necessary."""
    if _NEEDS_NO_QUOTES.fullmatch(value):
        return value
    return f'"{_escaped(value)}"'


def _escaped(value: str) -> str:
    chars = []
    for n, char in enumerate(value):
        after = value[n + 1] if n + 1 < len(value) else '"'  # the closing quote
        if char == '"' or (char == "\\" and after in '"\\\n'):
            chars.append("\\")
        chars.append(char)
    return "".join(chars)


def pair(name: str, value: str) -> str:
    """Return `name=value`."""
    return f"{name}={quote(value)}"
