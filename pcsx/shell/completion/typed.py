"""A lenient tokenizer for text that is still being typed; it keeps the position of each word.

`crm.lexer` reads finished text and rejects an unclosed quote. Here such a quote just continues,
because the prompt completes and highlights the word, and asks for another line.
"""

from collections.abc import Iterator

from pcsx.common.lean import dataclass


@dataclass(frozen=True, slots=True)
class TypedWord:
    """One word: its value without quotes, and its position in the text."""

    word: str
    start: int
    end: int


@dataclass(frozen=True, slots=True)
class TypedLine:
    """One logical line. *is_continued* means that it has an unclosed quote or a final backslash.

    *after_blank* is true if the text ends outside a word, so that the next character begins a new
    one.
    """

    words: tuple[TypedWord, ...]
    is_continued: bool
    after_blank: bool

    @property
    def texts(self) -> list[str]:
        """Return the words without their positions."""
        return [typed.word for typed in self.words]


def typed_lines(text: str) -> list[TypedLine]:
    """Return the logical lines of *text*; a comment is a line without words."""
    return list(_Scanner(text).lines())


def is_unfinished(text: str) -> bool:
    """Return whether the last line of *text* has an open quote or ends with a backslash."""
    lines = typed_lines(text)
    return bool(lines) and lines[-1].is_continued


class _Scanner:
    def __init__(self, text: str) -> None:
        self.text = text
        self.position = 0

    def lines(self) -> Iterator[TypedLine]:
        is_continued = False
        while self.position < len(self.text):
            end = self.text.find("\n", self.position)
            end = len(self.text) if end < 0 else end
            if self.text[self.position : end].lstrip().startswith("#"):
                self.position = end + 1
                yield TypedLine((), False, False)
            else:
                line = self.line()
                is_continued = line.is_continued
                yield line
        if not self.text or (self.text.endswith("\n") and not is_continued):
            yield TypedLine((), False, True)

    def line(self) -> TypedLine:
        words: list[TypedWord] = []
        is_continued = False
        after_blank = True

        while self.position < len(self.text):
            char = self.text[self.position]
            if char == "\n":
                self.position += 1
                return TypedLine(tuple(words), False, after_blank)
            if char == "\\" and self.text[self.position + 1 : self.position + 2] in ("\n", ""):
                self.position += 2
                is_continued = self.position >= len(self.text)
                after_blank = True
            elif char.isspace():
                self.position += 1
                is_continued = False
                after_blank = True
            else:
                word, is_continued = self.word()
                words.append(word)
                after_blank = False
        return TypedLine(tuple(words), is_continued, after_blank)

    def word(self) -> tuple[TypedWord, bool]:
        """Return the word that begins here, and whether it has an open quote."""
        start = self.position
        chars = []
        quote = ""

        while self.position < len(self.text):
            char = self.text[self.position]
            following = self.text[self.position + 1 : self.position + 2]
            if quote:
                if char == quote:
                    quote = ""
                elif char == "\\" and quote == '"' and following in ('"', "\\"):
                    chars.append(following)
                    self.position += 1
                else:
                    chars.append(char)
            elif char.isspace() or (char == "\\" and following == "\n"):
                break
            elif char in "\"'":
                quote = char
            elif char == "\\" and following in ("'", '"', "\\", " "):
                chars.append(following)
                self.position += 1
            else:
                chars.append(char)
            self.position += 1
        return TypedWord("".join(chars), start, min(self.position, len(self.text))), bool(quote)
