"""A cursor over the words of one crm line, with errors that point to the line and the word."""

import re
from typing import Final, NoReturn

from pcsx.shell.crm.lexer import syntax_error
from pcsx.values import parse_score

ID: Final = re.compile(r"[^\W\d][\w.\-]*")
_NAME: Final = re.compile(r"[^\s=\"'<>]+")


class Cursor:
    """The words of one definition, read from left to right."""

    def __init__(self, words: tuple[str, ...], line_number: int = 1) -> None:
        """Start before the first of *words*, which are from line *line_number*."""
        self.words = words
        self.line_number = line_number
        self.position = 0

    @property
    def is_at_end(self) -> bool:
        """Return whether all words are read."""
        return self.position >= len(self.words)

    def peek(self, ahead: int = 0) -> str:
        """Return the next word, or a later one, without consuming it; "" at the end."""
        index = self.position + ahead
        return self.words[index] if index < len(self.words) else ""

    def keyword(self) -> str:
        """Return the next word in lower case, as keywords are compared."""
        return self.peek().lower()

    def take(self, what: str = "a word") -> str:
        """Return the next word and move past it; at the end, fail because *what* is missing."""
        if self.is_at_end:
            self.fail(f"expected {what}", at_end=True)
        self.position += 1
        return self.words[self.position - 1]

    def accept(self, *keywords: str) -> bool:
        """Move past the next word if it is one of *keywords*; return whether it was."""
        if not self.is_at_end and self.keyword() in keywords:
            self.position += 1
            return True
        return False

    def take_id(self, what: str = "an id") -> str:
        """Return the next word, which must be a valid id."""
        word = self.take(what)
        if not ID.fullmatch(word):
            self.back()
            self.fail(f"{word!r} is not a valid id")
        return word

    def back(self) -> None:
        """Go back by one word."""
        self.position -= 1

    def take_option(self) -> tuple[str, str] | None:
        """Return name and value if the next word is `name=value`, and move past it; else None."""
        if self.is_at_end:
            return None
        name, equals, value = self.peek().partition("=")
        if not equals or not _NAME.fullmatch(name):
            return None
        self.position += 1
        return name, value

    def is_option(self) -> bool:
        """Return whether the next word is `name=value`."""
        name, equals, _ = self.peek().partition("=")
        return bool(equals) and bool(_NAME.fullmatch(name))

    def expect_end(self) -> None:
        """Raise an error if any words are left."""
        if not self.is_at_end:
            self.fail(f"{self.peek()!r} is not expected here")

    def fail(self, text: str, *, at_end: bool = False) -> NoReturn:
        """Raise `Refused` with the line, the word and the reason."""
        near = "at the end of" if at_end else f"near {self.peek()!r} in"
        line = " ".join(self.words)
        raise syntax_error(self.line_number, f"{text}, {near}: {line}")


def normalize_score(word: str) -> str | None:
    """Return the score *word* (without its colon) as the CIB writes it, or None if invalid."""
    if parse_score(word) is None:
        return None
    body = word.lstrip("+-").lower()
    if body in ("inf", "infinity"):
        return word[: len(word) - len(body)] + "INFINITY"
    return word


def short_score(score: str) -> str:
    """Return *score* in crm syntax, where INFINITY is `inf`."""
    return score.replace("INFINITY", "inf") if score.lstrip("+-") == "INFINITY" else score
